// Uploads, one after the other. They go on while the viewer looks at other views.
//
// A target says where files go: {route, query(rest, file), nameOf(rest), exists(rest), replacing}.
// Rest is the path of a file below the target, and replacing tells what becomes of one that exists.

import { pause, upload } from './api.js';
import { h, ask, bar, button, icon, iconButton, name, sub } from './dom.js';
import { count, plural, size } from './format.js';
import { failures } from './jobs.js';
import { attempt, redraw, state } from './state.js';

let waiting = []; // of {batch, rest, path, file, sent}; the first is under way, and has abort
let failed = []; // of {key, message, item}
let stored = 0, skipped = 0;

// enqueue takes [rest, File] pairs. They form a batch, which may get one answer for all files that exist.
function enqueue(target, files) {
  const batch = { target, answer: '' };
  append(files.map(([rest, file]) => ({ batch, rest, path: target.nameOf(rest), file, sent: 0 })));
}

function append(items) {
  const idle = !waiting.length;
  waiting = waiting.concat(items);
  if (idle) work();
}

function retry() {
  const items = failed.map(({ item }) => ({ ...item, sent: 0 }));
  failed = [];
  append(items);
}

export function uploadButtons() {
  const onchange = ({ target: chooser }) => {
    enqueue(state.view.uploadTarget(), [...chooser.files].map(file => [file.webkitRelativePath || file.name, file]));
    chooser.value = '';
  };
  const open = id => () => document.getElementById(id).click();
  return [
    button('Upload folder', open('folder-chooser')),
    button([icon('upload'), 'Upload'], open('chooser'), '.primary'),
    h('input', { id: 'folder-chooser', type: 'file', webkitdirectory: true, hidden: true, onchange }),
    h('input', { id: 'chooser', type: 'file', multiple: true, hidden: true, onchange }),
  ];
}

async function work() {
  for (let item; (item = waiting[0]); waiting.shift()) {
    redraw();
    await send(item).then(sent => sent ? stored++ : skipped++, error => failed.push({ key: item.path, message: error.message, item }));
    if (!state.identity) clear(); // a logout has cancelled it, and the next viewer must not get the file
  }
  state.view.reload?.();
  redraw();
}

async function mayReplace({ batch, path }) {
  const answer = batch.answer || await ask({
    title: 'Replace the file?', text: [name(path), ` exists. ${batch.target.replacing}`], confirm: 'Replace', cancel: 'Skip', danger: true,
    others: waiting[1]?.batch === batch ? ['Skip all', 'Replace all'] : [], act() {},
  });
  if (typeof answer === 'string') batch.answer = answer;
  return answer === true || answer === 'Replace all';
}

// send resolves to false if the viewer keeps the file that exists.
async function send(item) {
  const { batch: { target }, rest, file } = item;
  item.abort = new AbortController();
  // A refusal would come only when the browser has sent much of the file.
  const overwrite = await target.exists(rest);
  if (overwrite && !await mayReplace(item)) return false;
  for (let tries = 1; ; tries++) {
    if (item.abort.signal.aborted) throw new Error('Cancelled.');
    try {
      await upload(target.route, { ...target.query(rest, file), overwrite }, file, sent => { item.sent = sent; redraw(); }, item.abort.signal);
      return true;
    } catch (error) {
      if (error.code !== 'unreachable' || tries === 3) throw error;
      await pause(2000); // the page turns to another NameNode meanwhile
    }
  }
}

function cancel() {
  failed = failed.concat(waiting.splice(1).map(item => ({ key: item.path, message: 'Cancelled.', item })));
  waiting[0]?.abort.abort();
}

function clear() {
  failed = [];
  stored = skipped = 0;
  redraw();
}

// dropped returns the files of a drop as pairs for enqueue, those in directories included.
async function dropped(transfer) {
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
  if (!now && !stored && !skipped && !failed.length) return h('div');
  return h('section.card.uploads', { 'aria-label': 'Uploads', 'data-done': !now },
    h('div.card-head',
      h('strong', { role: 'status' }, now ? `Uploading, ${count(waiting.length)} to go` : `${plural(stored, 'file')} uploaded${skipped ? `, ${count(skipped)} skipped` : ''}${failed.length ? `, ${count(failed.length)} not` : ''}`),
      now ? button('Cancel', cancel, '.quiet') : h('div.tools', failed.length > 0 && button('Try again', retry), iconButton('close', 'Dismiss the uploads', clear))),
    now && h('div', name(now.path), bar(now.sent, now.file.size, 'Sent'), sub(`${size(now.sent)} of ${size(now.file.size)}`)),
    failures(failed));
}

addEventListener('dragover', event => {
  event.preventDefault(); // or a drop beside the list would open the file in the place of the page
  const takesDrops = Boolean(state.view.uploadTarget?.());
  event.dataTransfer.dropEffect = takesDrops ? 'copy' : 'none';
  document.body.classList.toggle('dragging', takesDrops);
});
addEventListener('dragleave', event => { if (!event.relatedTarget) document.body.classList.remove('dragging'); });
addEventListener('drop', event => {
  event.preventDefault();
  document.body.classList.remove('dragging');
  const target = state.view.uploadTarget?.();
  if (target) attempt(async () => enqueue(target, await dropped(event.dataTransfer)));
});
addEventListener('logout', () => { cancel(); clear(); });
addEventListener('beforeunload', event => { if (waiting.length) event.preventDefault(); });
