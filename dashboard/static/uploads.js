// Uploads, one after the other. They go on while the viewer looks at other views.

import { get, pause, upload } from './api.js';
import { h, ask, bar, button, iconButton, join, name, sub } from './dom.js';
import { count, plural, size } from './format.js';
import { redraw } from './state.js';

let waiting = []; // of {dir, rest, path, file, sent}; the first is under way, and has abort
let failed = []; // of {path, message}
let stored = 0;

// enqueue takes [path from dir on, File] pairs.
export function enqueue(dir, files) {
  const idle = !waiting.length;
  waiting = waiting.concat(files.map(([rest, file]) => ({ dir, rest, path: join(dir, rest), file, sent: 0 })));
  if (idle) work();
}

async function work() {
  for (let item; (item = waiting[0]); waiting.shift()) {
    redraw();
    await send(item).then(() => stored++, error => failed.push({ path: item.path, message: error.message }));
  }
  dispatchEvent(new Event('uploaded'));
  redraw();
}

async function send(item) {
  const { dir, rest, path, file } = item;
  item.abort = new AbortController();
  // A refusal would come only when the browser has sent much of the file. Who may not list just tries.
  const overwrite = await get('list', { path: dir, prefix: rest }).then(page => page.rows[0]?.name === rest, () => false);
  if (overwrite && !await ask({ title: 'Replace the file?', text: [name(path), ' exists. Its current content will be lost permanently.'], confirm: 'Replace', danger: true, act() {} })) {
    throw new Error('It exists, and was left as it is.');
  }
  for (let tries = 1; ; tries++) {
    if (item.abort.signal.aborted) throw new Error('Cancelled.');
    try {
      return await upload({ path, overwrite }, file, sent => { item.sent = sent; redraw(); }, item.abort.signal);
    } catch (error) {
      if (error.code !== 'unreachable' || tries === 3) throw error;
      await pause(2000); // the page turns to another NameNode meanwhile
    }
  }
}

function cancel() {
  waiting.splice(1);
  waiting[0]?.abort.abort();
}

function clear() {
  failed = [];
  stored = 0;
  redraw();
}

// dropped returns the files of a drop as pairs for enqueue, those in directories included.
export async function dropped(transfer) {
  const pairs = [];
  const visit = async entry => {
    if (entry.isFile) return pairs.push([entry.fullPath.slice(1), await new Promise((...settle) => entry.file(...settle))]);
    const reader = entry.createReader();
    for (let some; (some = await new Promise((...settle) => reader.readEntries(...settle))).length;) for (const child of some) await visit(child);
  };
  // The items are gone after the first await.
  for (const item of [...transfer.items].filter(item => item.kind === 'file').map(item => item.webkitGetAsEntry() ?? item.getAsFile())) {
    if (item instanceof File) pairs.push([item.name, item]);
    else await visit(item);
  }
  return pairs;
}

export function uploads() {
  const [now] = waiting;
  if (!now && !stored && !failed.length) return h('div');
  return h('section.card.uploads', { 'aria-label': 'Uploads', 'data-done': !now },
    h('div.card-head',
      h('strong', { role: 'status' }, now ? `Uploading, ${count(waiting.length)} to go` : `${plural(stored, 'file')} uploaded${failed.length ? `, ${count(failed.length)} not` : ''}`),
      now ? button('Cancel', cancel, '.quiet') : iconButton('close', 'Dismiss the uploads', clear)),
    now && h('div', name(now.path), bar(now.sent, now.file.size, 'Sent'), sub(`${size(now.sent)} of ${size(now.file.size)}`)),
    failed.slice(-3).map(({ path, message }) => h('div', name(path), h('span.sub.trouble', message))));
}

addEventListener('logout', () => { cancel(); clear(); });
addEventListener('beforeunload', event => { if (waiting.length) event.preventDefault(); });
