// The views of how the cluster is. They judge nothing: words and advice are those of `dfs status`.

import { get } from './api.js';
import { h, badge, bar, button, card, empty, facts, fullness, link, name, note, sentence, sub, table, trouble } from './dom.js';
import { ago, clock, count, day, duration, known, plural, size } from './format.js';
import { Loaded, has, joinedServers, pager, redraw, state } from './state.js';
import { requestsChart, throughputChart } from './charts.js';

export const states = {
  healthy: { word: 'Healthy', tone: 'good' },
  repairing: { word: 'Repairing', tone: 'busy' },
  at_risk: { word: 'At risk', tone: 'bad' },
  no_quorum: { word: 'No quorum', tone: 'bad' },
};

export const words = text => text.replaceAll('_', ' ');
const more = (view, text) => h('a', { href: `#${view}` }, text);

// findings leaves out those that the finding about a dead server includes.
export function findings(all) {
  const shown = (all ?? []).filter(f => !f.part_of);
  return shown.length > 0 && card('What to do', null, h('ul.findings', shown.map(f => {
    const { word, tone } = f.state === 'healthy' ? { word: 'Notice', tone: 'plain' } : states[f.state];
    return h('li', { 'data-key': `${f.cause} ${f.subject}`, 'data-cause': f.cause, 'data-subject': f.subject, 'data-headline': f.reason === state.news?.status?.reason },
      badge(tone, word),
      h('div', h('p.reason', sentence(f.reason)), f.advice?.map(advice => h('p.advice', sentence(advice)))));
  })), !has('admin') && note('This advice is for an administrator: your key does not have the admin grant. Pass it on to whoever runs the cluster.'));
}

const tile = (label, value, ...rest) => h('section.card.tile', h('h2', label), h('p.figure', value), rest);

function room({ capacity: c, time }) {
  const coded = c.redundancy?.includes('+');
  let pace = 'No growth has been measured yet.';
  if (known(c.full_at)) pace = `At ${size(c.raw_per_day)} a day it is full in ${duration((Date.parse(c.full_at) - Date.parse(time)) / 1000)}, on ${day(c.full_at)}.`;
  else if (c.raw_per_day < 0) pace = `It has shrunk by ${size(-c.raw_per_day)} a day.`;
  return h('section.card.tile.wide', h('h2', 'Free space'),
    h('p.figure', size(c.redundancy ? c.fits : c.usable_free), h('small', coded ? ` as ${c.redundancy}` : ` at ${plural(Number(c.redundancy ?? c.replication), 'replica')}`)),
    fullness(c.raw - c.raw_free, c.raw, 'Disk usage'),
    note(`Chunks take ${size(c.raw_used)} of ${size(c.raw)} on the disks; ${size(c.raw_free)} are free. ${pace}`));
}

// offsiteCopy says whether file data would survive the loss of the site. Namespace backups hold none.
function offsiteCopy({ offsite }) {
  const copies = (offsite ?? []).filter(c => c.point && c.target !== '(none)');
  const whole = copies.filter(c => c.dir === '/' && !c.gaps?.count).map(c => c.lag_seconds);
  if (whole.length) return `Off-site copy ${duration(Math.min(...whole))} old`;
  return copies.length ? 'Off-site copy of some directories only' : 'No off-site copy of file data';
}

const offsite = ({ offsite }) => offsite?.length > 0 && card('Off-site copies', null, table([
  ['Directory', c => h('strong', c.dir), 'lead'],
  ['Target', c => c.target],
  ['Interval', c => c.interval_seconds ? duration(c.interval_seconds) : 'none'],
  ['Lag', c => c.point ? duration(c.lag_seconds) : `no restore point after ${duration(c.lag_seconds)}`],
], offsite, c => `${c.dir} ${c.target}`));

export const dataNodeTone = n => n.state === 'down' ? 'bad' : n.state === 'up' && n.writable ? 'good' : ['drained', 'unknown'].includes(n.state) ? 'plain' : 'busy';
export const isSilent = n => ['down', 'suspect', 'unknown'].includes(n.state);
const dots = (all, tone) => h('div.dots', { 'aria-hidden': 'true' }, all.map(n => h('span', { 'data-tone': tone(n), title: n.id })));

export const overview = () => () => {
  const { status, history } = state;
  const nameNodes = status.namenodes ?? [], dataNodes = status.datanodes ?? [];
  const of = (some, all) => [count(some.length), h('small', ` of ${count(all.length)} up`)];
  const servers = joinedServers(), voters = servers.filter(s => s.votes).map(s => s.namenode);
  const deciding = servers.length ? voters : nameNodes;
  const leader = servers.find(s => s.namenode?.id === status.leader)?.name ?? status.leader;
  const machines = servers.length ? servers.map(s => s.datanode).filter(Boolean) : dataNodes;
  const heard = Boolean(state.news.status), led = heard && Boolean(status.leader);
  const busy = (status.queues ?? []).filter(q => q.chunks > 0);
  return [
    findings(status.findings),
    h('div.tiles',
      room(status),
      tile('Stored', size(status.totals.bytes), note(plural(status.totals.names, 'name'), h('br'), plural(status.totals.chunks, 'chunk'), h('br'), more('protection', offsiteCopy(status)))),
      tile(servers.length ? 'Voters' : 'NameNodes', heard ? of(deciding.filter(n => n.reachable), deciding) : 'Unknown', dots(deciding, n => !heard ? 'plain' : n.reachable ? 'good' : 'bad'),
        heard && note(led ? `${leader} is the leader` : 'No leader')),
      tile(servers.length ? 'Servers' : 'DataNodes', led ? of(dataNodes.filter(n => !isSilent(n)), dataNodes) : 'Unknown', dots(machines, dataNodeTone),
        note(led ? `${count(dataNodes.filter(n => n.writable && n.state === 'up').length)} accept writes` : 'Only a leader knows which are up'))),
    busy.length > 0 && queues(busy),
    offsite(status),
    h('div.charts', throughputChart(history.traffic), requestsChart(history.traffic)),
    card('Latest events', more('events', 'All events'), eventList(history.events.slice(-5))),
  ];
};

export const natural = new Intl.Collator('en', { numeric: true }).compare;
const byRack = (a, b) => natural(a.rack, b.rack) || natural(a.id, b.id);

export const nodes = () => () => {
  const { namenodes, datanodes, time, level } = state.status;
  const said = cell => n => n.reachable ? cell(n) : '–';
  const skew = n => trouble(Math.abs(n.clock_offset_seconds) >= 1 && `clock ${duration(Math.abs(n.clock_offset_seconds))} ${n.clock_offset_seconds > 0 ? 'ahead' : 'behind'}`);
  return [
    card('NameNodes', sub(`The cluster is at feature level ${level}`), table([
      ['Node', n => [h('strong', n.id), sub(n.url), encryptedNote(n), trouble(n.problem), skew(n)], 'lead'],
      ['Role', n => n.reachable ? badge(n.role === 'leader' ? 'accent' : 'plain', n.role) : badge('bad', 'no response')],
      ['Term', said(n => count(n.term)), 'number'],
      ['Applied', said(n => count(n.applied_index)), 'number'],
      ['Lag', said(n => count(n.lag)), 'number'],
      ['Version', said(n => n.version)],
      ['Level', said(n => count(n.level)), 'number'],
      ['Free', said(n => n.meta_full ? badge('bad', 'full') : size(n.meta_free)), 'number'],
      ['Snapshot', said(n => ago(n.snapshot_at, time))],
      ['Backup', said(n => [n.backup.interval_seconds ? ago(n.backup.at, time) : 'none', trouble(n.backup.failure)])],
    ], namenodes ?? [], n => n.id)),
    card('DataNodes', null, datanodes?.length ? table([
      ['Node', n => [h('strong', n.id), sub(n.url), trouble(n.unreachable), skew(n)], 'lead'],
      ['State', n => [badge(dataNodeTone(n), n.state), n.healed && sub('fully re-replicated'), trouble(n.reason && words(n.reason))]],
      ['Rack', n => n.rack || '–'],
      ['Disks', disks, 'wide'],
      ['Chunks', n => [count(n.chunks), trouble(n.quarantined > 0 && `${count(n.quarantined)} damaged`)], 'number'],
      ['Heartbeat', n => ago(n.last_heartbeat, time), 'number'],
      ['Scrub', n => scrub(n, time)],
      ['Version', n => n.version || '–'],
    ], datanodes.toSorted(byRack), n => n.id) : empty('No DataNode has registered yet.')),
  ];
};

export const isEncrypted = encryption => ['fscrypt', 'dm-crypt'].includes(encryption?.method);
const encryptedNote = ({ encryption }) => isEncrypted(encryption) && sub(`encrypted with ${encryption.method}`);

// disks shows how full each is, also with what is not ours.
const disks = node => (node.disks?.length ? node.disks : [node]).map(d => h('div.disk',
  d.reason ? bar(d.capacity - d.free, d.capacity, 'Used', 'bad') : fullness(d.capacity - d.free, d.capacity, 'Used'),
  sub(`${size(d.free)} free of ${size(d.capacity)}`, d.dir && d.reason && h('span.trouble', ` · ${words(d.reason)}`)),
  d.dir && (node.disks.length > 1 || d.reason) && sub(d.dir),
  encryptedNote(d)));

export function scrub({ scrub, chunks }, now) {
  if (!known(scrub.started)) return '–';
  if (scrub.done) return ['done', sub(`started ${ago(scrub.started, now)}`)];
  return [bar(scrub.chunks, chunks, 'Scrubbed'), sub(`${count(scrub.chunks)} of ${count(chunks)}`)];
}

const queues = all => card('Queues', null, all.length ? table([
  ['Work', q => h('strong', q.name[0].toUpperCase() + q.name.slice(1)), 'lead'],
  ['Chunks left', q => count(q.chunks), 'number'],
  ['Per second', q => count(q.per_second), 'number'],
  ['Time left', q => !q.chunks ? 'idle' : q.seconds_left ? duration(q.seconds_left) : 'not known yet', 'number'],
], all, q => q.name) : empty('Only a leader has queues.'));

export function problems() {
  let first = 0;
  const report = new Loaded(() => get('fsck').finally(() => { first = 0; }));
  const turn = by => () => { first += by; redraw(); };
  const chunkTable = ({ problems, truncated, chunks }) => !problems?.length ? empty(`All ${plural(chunks, 'chunk')} are healthy.`) : [
    table([
      ['Files', p => [p.files?.map(path => h('a.block', { href: link('file', { path }) }, name(path))), sub(`chunk ${p.chunk}`)], 'lead'],
      ['Problem', p => badge(p.kind === 'missing' || p.stuck ? 'bad' : 'busy', words(p.kind))],
      ['Replicas', p => [`${p.live?.length ?? 0} of ${p.wanted}`, sub(p.live?.join(', ')), p.lost?.length > 0 && h('span.sub.trouble', `lost on ${p.lost.join(', ')}`)]],
      ['What is being done', p => sentence(p.action), 'wide'],
    ], problems.slice(first, first + 100), p => `${p.chunk} ${p.kind}`),
    pager(`From ${first + 1} of ${count(problems.length)}`, first > 0 && turn(-100), first + 100 < problems.length && turn(100)),
    truncated && note('These are the worst; there are more.'),
  ];
  return () => {
    const { status } = state, c = status.chunks;
    return [
      findings(status.findings),
      card('Chunks', null, c.surveyed ? facts([
        ['Missing', c.missing], ['Under-replicated', c.under_replicated], ['Damaged', c.corrupt], [status.disk_margin === undefined ? 'On too few racks' : 'On too few racks, servers or disks', c.misplaced],
        ['Draining', c.draining], ['Over-replicated', c.over_replicated], ['Retained after restore', c.kept_aside],
        ...(status.margin >= 0 && status.margin !== null ? [['Spare DataNodes of the weakest chunk', status.margin]] : []),
        ...(status.disk_margin >= 0 ? [['Spare disks of the weakest chunk', status.disk_margin]] : []),
      ].map(([term, n]) => [term, h('span.figure', count(n))])) : empty('The leader has not counted them yet.'),
        c.surveyed && status.margin > 0 && note('Spares keep data from being lost. To keep working, the cluster also needs a majority of its voters.')),
      queues(status.queues ?? []),
      card('Affected files', has('admin') && button(report.value ? 'Check again' : 'Check all files', () => report.busy || report.load()),
        report.busy || report.value || report.error ? report.show(chunkTable) : empty(sentence(has('admin')
          ? 'The leader scans every chunk for this, as for `dfs fsck`, so it runs only on request.'
          : 'Listing the files needs a key with the `admin` grant.'))),
    ];
  };
}

const eventTone = e => e.kind === 'ended' ? 'good' : e.kind === 'began' ? (e.state === 'healthy' ? 'plain' : states[e.state]?.tone) : e.kind === 'elected' || e.kind === 'automatic' ? 'accent' : 'plain';

export const eventList = all => !all.length ? empty('Nothing has happened yet.') : h('ol.events', all.toReversed().map(e => h('li',
  h('time', { datetime: e.time }, `${day(e.time)} ${clock(e.time)}`), badge(eventTone(e), e.kind), h('span', sentence(e.message)))));

export function events() {
  let text = '';
  const oninput = event => { text = event.target.value.toLowerCase(); redraw(); };
  return () => {
    const found = state.history.events.filter(e => `${e.kind} ${e.subject ?? ''} ${e.message}`.toLowerCase().includes(text));
    return card('Newest first', h('input', { type: 'search', 'aria-label': 'Filter the events', placeholder: 'Filter', oninput }),
      text && !found.length ? empty('No event has that text.') : eventList(found.slice(-200)),
      found.length > 200 && note(`${count(found.length - 200)} older ones are left out; the filter finds them.`));
  };
}
