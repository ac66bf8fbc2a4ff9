// Deletions, downloads and removals of servers. They go on while the viewer looks at other views, and a failure stays
// on the page, object by object, until it is dismissed.

import { download, failure, isPassing, pause, post, stream } from './api.js';
import { h, button, iconButton, name, sub } from './dom.js';
import { count, plural } from './format.js';
import { redraw, state } from './state.js';

const mostShown = 1000; // failures of one job

let shown = []; // of {title(), failed, running, stop}
let session = new AbortController();

export const failures = failed => failed.length > 0 && h('ul.failures', { tabindex: 0, 'aria-label': 'Failures' },
  failed.slice(0, mostShown).map(({ key, version, message }) => h('li', key && name(key), version && sub(`version ${version}`), h('span.sub.trouble', message))),
  failed.length > mostShown && h('li', `and ${count(failed.length - mostShown)} more`));

export const unknown = n => n ? `, ${count(n)} not known` : '';

export function showFailures(title, failed) {
  shown.push({ title: () => title, failed });
  redraw();
}

// startDownload takes the request for a link. The browser shows the progress, and the page what has failed.
export function startDownload(label, askForLink) {
  const { signal } = session;
  download(askForLink, signal).catch(error => [{ message: error.message }]).then(failed => {
    if (failed.length && !signal.aborted) showFailures([name(label), ' is not downloaded'], failed);
  });
}

// startDeletion takes an iterable of {key, version, bypass, uncounted}, which may be asynchronous and may fail.
export async function startDeletion(path, noun, deletions) {
  let deleted = 0, refused = 0, doubted = 0, ending = '';
  const job = {
    failed: [], running: true,
    stop() { ending = '; stopped before the end'; },
    title: () => `${job.running ? 'Deleting: ' : ''}${plural(deleted, noun)} deleted${refused ? `, ${count(refused)} not` : ''}${unknown(doubted)}${ending}`,
  };
  shown = [...shown.filter(other => other.running || other.failed.length), job];
  redraw();
  try {
    for await (const { uncounted, ...deletion } of deletions) {
      if (ending) break;
      try {
        await post('object/delete', { path, ...deletion });
        if (!uncounted) deleted++;
      } catch (error) {
        if (isPassing(error)) doubted++;
        else refused++;
        job.failed.push({ ...deletion, message: isPassing(error) ? 'It may or may not be deleted: the cluster has not confirmed it.' : error.message });
        if (doubted) job.stop(); // the rest would only wait
      }
      redraw();
    }
  } catch (error) {
    job.stop();
    job.failed.push({ message: `The objects cannot be listed: ${error.message}` });
  }
  job.running = false;
  state.view.reload?.();
  redraw();
}

const removals = new Map(); // the jobs that run, by server

export const isBeingRemoved = server => removals.has(server);
export const stopRemoval = server => removals.get(server)?.stop();

// startRemoval resolves once the removal has begun, and rejects if it is refused before that.
export const startRemoval = (server, lose) => new Promise((begun, refused) => {
  const stopped = new AbortController();
  let step = '';
  const job = { failed: [], running: true, stop: () => stopped.abort(), title: () => `Removing ${server}: ${step}` };
  const tell = text => {
    if (!step) shown.push(job);
    step = text;
    begun();
    redraw();
  };
  removals.set(server, job);
  followRemoval({ name: server, lose }, stopped.signal, tell).then(() => {
    tell('done');
    job.title = () => `${server} is removed. Disable its service and empty its directories, which hold the secret of the cluster.`;
  }, error => {
    if (!step) return refused(error);
    job.title = () => `${server} is not removed${stopped.signal.aborted ? ': stopped before the end' : ''}`;
    if (!stopped.signal.aborted) job.failed.push({ message: error.message });
  }).finally(() => {
    job.running = false;
    removals.delete(server);
    redraw();
  });
});

// followRemoval takes a removal up again when the NameNode that carries it out goes.
async function followRemoval(query, stop, tell) {
  let begun = false;
  const take = ({ step, done, error }) => {
    if (error) throw failure(error);
    begun = true;
    if (step) tell(step);
    return done;
  };
  for (let resumed = false; ; resumed = true) {
    try {
      if (await stream('POST', 'server/remove', query, stop, take)) return;
    } catch (error) {
      if (resumed && error.code === 'not_found') return; // it has ended meanwhile
      if (stop.aborted || !begun || !['unreachable', 'unavailable'].includes(error.code)) throw error;
    }
    tell('waiting for the cluster');
    await pause(2000);
  }
}

function dismiss(job) {
  shown = shown.filter(other => other !== job);
  redraw();
}

export const jobs = () => h('div', shown.map(job => h('div.card.job', { 'data-done': !job.running, 'data-failed': job.failed.length > 0 },
  h('div.card-head',
    h('strong', { role: 'status' }, job.title()),
    job.running ? button('Stop', job.stop, '.quiet') : iconButton('close', 'Dismiss', () => dismiss(job))),
  failures(job.failed))));

addEventListener('logout', () => {
  session.abort();
  session = new AbortController();
  for (const job of shown) job.stop?.();
  shown = [];
});
addEventListener('beforeunload', event => { if (shown.some(job => job.running)) event.preventDefault(); });
