// Bringing back the deleted objects of a versioned bucket.

import { get, post } from './api.js';
import { h, ask, name } from './dom.js';
import { count, moment, plural, size } from './format.js';
import { showFailures } from './jobs.js';
import { Loaded, attempt, say, state } from './state.js';

// tellRestored shows the outcome of a restore of many files.
export function tellRestored({ restored, refused, failed, others, files }, noun) {
  const back = files ? plural(files, 'file') : plural(restored, noun);
  const rest = others ? ` The trash still has ${plural(others, 'other item')} from there.` : '';
  if (refused || others) showFailures(`${back} restored${refused ? `, ${count(refused)} not` : ''}.${rest}`, failed);
  else say(restored ? `${back} restored.` : 'Nothing was left to restore.');
}

const amount = ({ objects, bytes }) => `${plural(objects, 'object')}, ${size(bytes)}`;

// undelete asks, and brings back a key or all below a prefix; prepare runs just before that. It resolves
// to null, without a dialog, if nothing is deleted there.
export async function undelete(path, key, prepare) {
  const { last, all } = await get('objects/deleted', { path, key });
  if (!all.objects) return null;
  const options = [[last.since, `Deleted last: ${amount(last)}`], [all.since, `Ever deleted: ${amount(all)}`]];
  const choice = last.objects < all.objects;
  return ask({
    title: 'Restore what was deleted?', confirm: 'Restore',
    text: [h('strong.block', name(key || path), !choice && `: ${amount(all)}`), 'Each object gets its last version back. Objects that exist stay as they are.'],
    fields: choice ? [{ name: 'since', label: 'What to restore', value: last.since, options, hint: `The last deletion began at ${moment(last.since)}.` }] : [],
    act: async ({ since = all.since }) => {
      await prepare?.();
      tellRestored(await post('objects/undelete', { path, key, since }), 'object');
    },
  });
}

export function undeleteButton(text, path, key, label) {
  const onclick = () => attempt(async () => {
    if (await undelete(path, key) === null) say('No deleted object has a version here.');
    state.view.reload?.();
  });
  return h('button', { type: 'button', 'aria-label': label, onclick }, text);
}

// deletedBelow counts the deleted objects of a folder that has no current ones: once for each load of the folder.
export function deletedBelow(path, prefix) {
  const found = new Loaded(() => get('objects/deleted', { path, key: prefix }));
  const any = () => found.value?.all.objects > 0;
  let countedFor;
  const show = folder => {
    if (countedFor !== folder) found.load();
    countedFor = folder;
    return h('span.sub', { 'aria-busy': found.busy && 'true' }, found.error?.message ?? (any() && `No current objects. Deleted: ${amount(found.value.all)}.`));
  };
  return { any, show };
}
