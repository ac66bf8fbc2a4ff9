// The view of a directory's storage policy, and of what it saves.

import { get, post } from './api.js';
import { h, ask, badge, button, card, crumbs, facts, icon, join, link, name, note, sentence, sub, table } from './dom.js';
import { inWords, plural, size } from './format.js';
import { Loaded, Pages, say } from './state.js';

const hints = { redundancy: 'Replicas, like 3, or an erasure code, like 4+2', 'encode-after': 'How long a file must be unchanged before it is coded, like 24h' };
const tones = { converting: 'busy', not_due: 'plain', blocked: 'bad' };
const reasons = { // in the place of the cluster's, which advise commands
  replication: 'a file, a version, a snapshot or the trash still wants more replicas of these chunks than the code survives',
  datanodes_down: 'the policy needs more servers than the cluster has running',
};
const brief = value => value.replace(/(\dh)0m0s$|(\dm)0s$/, '$1$2'); // Go writes 24h as 24h0m0s

export function storage(query) {
  const path = query.get('path') || '/';
  const policy = new Loaded(() => get('storage', { path }));
  const below = new Pages('list', { path, directories: true });
  const saved = done => { if (done) { say('The policy is set.'); policy.load(); } };
  const edit = ({ settings }) => ask({
    title: 'Set the storage policy', text: ['Of ', name(path), ' and all below it. The cluster converts the files in the background.'], confirm: 'Set it',
    fields: settings.map(s => ({ name: s.name, label: s.name, value: brief(s.value), required: true, hint: hints[s.name] })),
    act: values => {
      const set = settings.filter(s => values[s.name] !== brief(s.value)).map(s => `${s.name}=${values[s.name]}`);
      return set.length > 0 && post('storage', { path, set }).then(({ weaker }) => ({ set, weaker }));
    },
  }).then(outcome => !outcome.weaker ? outcome : ask({
    title: 'Lower the redundancy?', text: ['Files in ', name(path), ' would survive the loss of fewer servers than they do now.'], confirm: 'Lower it', danger: true,
    act: () => post('storage', { path, set: outcome.set, weaker: true }),
  })).then(saved);
  const inherit = () => ask({
    title: 'Inherit the storage policy?', text: [name(path), ' loses its own settings.'], confirm: 'Inherit', act: () => post('storage', { path, inherit: true }),
  }).then(saved);
  const source = s => s.default ? 'default' : s.source === policy.value.path ? 'set here' : ['from ', name(s.source ?? 'above')];
  policy.load();
  return () => [
    h('div.toolbar', crumbs('storage', path)),
    policy.error?.code === 'not_found' && below.value ? note('Open one of your directories to see its policy.') : policy.show(p => [
      card('Policy', p.may_set && [p.settings.some(s => s.source === p.path) && button('Inherit', inherit), button('Set the policy', () => edit(p), '.primary')], facts([
        ...p.settings.map(s => [s.name, [h('span.figure', inWords(s.value)), sub(source(s))]]),
        [`in use on ${plural(p.datanodes, 'DataNode')}`, [h('span.figure', p.in_use), sub(`a large file takes ${+p.cost.toFixed(2)} times its size`)]],
      ])),
      card('Savings', null, facts([
        ['Files', p.bytes + p.saved_by_compression + p.saved_by_dedup], ['Erasure-coded', p.coded_bytes], ['On disks', p.stored_bytes],
        ['Saved by coding', p.coded_bytes && Math.max(0, p.bytes * p.replication - p.stored_bytes)],
        ['Saved by compression', p.saved_by_compression * p.replication], ['Saved by dedup', p.saved_by_dedup * p.replication],
      ].map(([term, bytes]) => [term, h('span.figure', size(bytes))])), note(`Savings are bytes on disks, against ${plural(p.replication, 'plain replica')}.`)),
      p.waiting?.length > 0 && card('Not in that form yet', null, table([
        ['Why', w => sentence(reasons[w.cause] ?? w.reason), 'lead'], ['State', w => badge(tones[w.state], w.state.replace('_', ' '))], ['Size', w => size(w.bytes), 'number'],
      ], p.waiting, w => w.cause)),
    ]),
    card('Directories in it', null, below.rows('There is none.', rows => table([
      ['Name', e => h('a.entry', { href: link('storage', { path: join(path, e.name) }), 'data-type': 'directory' }, icon('directory'), name(e.name)), 'lead'],
    ], rows, e => e.name))),
  ];
}
