// The view of one server, with what an administrator does to it.

import { post } from './api.js';
import { serverCharts } from './charts.js';
import { eventList, findings, isEncrypted, isSilent, scrub, words } from './cluster.js';
import { h, ask, badge, bar, button, card, empty, facts, fullness, name, sentence, sub, table, trouble } from './dom.js';
import { ago, count, size } from './format.js';
import { isBeingRemoved, startRemoval, stopRemoval } from './jobs.js';
import { certificates, condition, gateways, mayStop, periods, version, vote } from './servers.js';
import { attempt, has, joinedServers, say, state } from './state.js';

const sayIfDone = text => done => done && say(text);
const isLeaving = node => ['draining', 'drained'].includes(node?.service);

function startMaintenance(server) {
  const obstacle = state.status.machines?.find(m => m.name === server.name)?.obstacle;
  return ask({
    title: `Maintenance of ${server.name}`, confirm: 'Start maintenance',
    text: ['While it is down, repair waits for it, except for chunks with no margin left. This does not stop the server.', trouble(obstacle && sentence(`It may not stop now: ${obstacle}`))],
    fields: [{ name: 'seconds', label: 'For', options: periods, value: 3600 }],
    act: ({ seconds }) => post('server/maintenance', { name: server.name, seconds }),
  }).then(sayIfDone(`${server.name} is in maintenance.`));
}

const endMaintenance = server => attempt(async () => {
  await post('server/maintenance/end', { name: server.name });
  say(`The maintenance of ${server.name} has ended.`);
});

// Only the pages of members may call the cluster, so this one would be cut off half way.
// The port of a server without a vote is not known, so its host must tell it from the others.
const servedThePage = ({ namenode, host }) => namenode
  ? new URL(namenode.url).host === location.host
  : [host, `[${host}]`].includes(location.hostname) && joinedServers().filter(s => s.host === host).length === 1;

function refuseRemoval(server) {
  const other = state.status.namenodes.find(n => n.reachable && n.id !== server.namenode?.id);
  const address = other && `${location.protocol}//${new URL(other.url).host}/`;
  return ask({
    title: `${server.name} has served this page`, confirm: 'Close',
    text: other ? ['To remove it, open the dashboard of another server, such as ', h('a', { href: address + location.hash }, address), '.'] : 'No other voter responds, so it cannot be removed.',
  });
}

function remove(server) {
  if (servedThePage(server)) return refuseRemoval(server);
  const down = server.datanode?.state === 'down';
  const lose = { name: 'lose', label: 'Chunks that may be lost', type: 'number', min: 0, hint: 'Leave this empty. If it has the last replica of any chunk, the removal is refused and says of how many.' };
  return ask({
    title: `Remove ${server.name}?`, confirm: 'Remove the server', danger: true, fields: down ? [lose] : [],
    text: `${down ? 'It is down, so it cannot be drained. It' : 'Its chunks are copied to the other servers. Then it'} loses its vote and is locked out for good. Keep this tab open until the end.`,
    act: values => startRemoval(server.name, values.lose),
  });
}

const keep = server => attempt(async () => {
  stopRemoval(server.name);
  await post('server/keep', { name: server.name });
  say(`${server.name} is back in service.`);
});

function serverButtons(server) {
  const node = server.datanode;
  return [
    node?.maintenance_until && button('End maintenance', () => endMaintenance(server)),
    node && !node.maintenance_until && !isLeaving(node) && button('Maintenance', () => startMaintenance(server)),
    isLeaving(node) && button('Return to service', () => keep(server)),
    !isBeingRemoved(server.name) && button('Remove server', () => remove(server)),
  ];
}

const addDisk = server => ask({
  title: `Add a disk to ${server.name}`, confirm: 'Add the disk',
  fields: [
    { name: 'dir', label: 'Directory', required: true, placeholder: '/disk2/dfs', hint: "It must exist on that machine, be empty, and belong to the server's user." },
    { name: 'kind', label: 'Kind', options: [['', 'As the kernel says'], [':ssd', 'SSD'], [':hdd', 'Hard disk']] },
  ],
  act: ({ dir, kind }) => post('disks/add', { name: server.name, dir: dir.trim() + kind }),
}).then(sayIfDone('The disk is in service.'));

function removeDisk(server, disk) {
  const force = { name: 'force', label: 'If it cannot be read, and chunks have no live replica', options: [['', 'Keep the disk'], ['true', 'Remove it, and give them up']] };
  return ask({
    title: 'Remove the disk?', confirm: 'Remove the disk', danger: true, fields: disk.reason ? [force] : [],
    text: ['The chunks of ', name(disk.dir), ` move to the other disks of ${server.name}, which then stops using it. A disk that cannot be read is removed at once.`],
    act: values => post('disks/remove', { name: server.name, dir: disk.dir, force: values.force }),
  }).then(done => done && say(done.state === 'removed' ? 'The disk is removed.' : 'The disk is being drained, and is removed when it is empty.'));
}

const keepDisk = (server, disk) => attempt(async () => {
  await post('disks/add', { name: server.name, dir: disk.dir });
  say('The disk is in service.');
});

function diskState(node, disk) {
  if (isSilent(node)) return badge('plain', 'unknown');
  if (disk.loading) return [badge('busy', 'loading'), sub(`${disk.loaded_percent ?? 0}% done`)];
  if (disk.draining) return [badge('busy', 'draining'), trouble(disk.reason && words(disk.reason)), trouble(disk.drain_problem)];
  return disk.reason ? badge('bad', words(disk.reason)) : badge('good', 'ok');
}

function atRest(encryption) {
  if (!encryption?.method) return 'unknown';
  if (!isEncrypted(encryption)) return badge('plain', 'not encrypted');
  return [badge('good', encryption.method), encryption.key && sub('key ', encryption.key), trouble(encryption.key_on_same_disk && 'the key is on the same disk')];
}

const diskUsage = d => [
  d.reason ? bar(d.capacity - d.free, d.capacity, 'Used', 'bad') : fullness(d.capacity - d.free, d.capacity, 'Used'),
  sub(`${size(d.free)} free of ${size(d.capacity)}; chunks take ${size(d.used)}`),
];

function diskCard(server) {
  const node = server.datanode, all = node?.disks ?? [];
  const changeable = has('admin') && all.length > 0 && !isSilent(node);
  const action = d => d.draining && !d.reason ? button('Keep', () => keepDisk(server, d)) : button('Remove', () => removeDisk(server, d));
  return card('Disks', changeable && button('Add a disk', () => addDisk(server)), !all.length ? empty('No leader has heard of its disks.') : table([
    ['Directory', d => [h('strong', name(d.dir)), d.kind && sub(d.kind.toUpperCase())], 'lead'],
    ['State', d => diskState(node, d)],
    ['Usage', diskUsage, 'wide'],
    ['Chunks', d => d.kind ? count(d.chunks ?? 0) : '–', 'number'],
    ['Encryption', d => atRest(d.encryption), 'long'],
    ...(changeable ? [['Actions', action, 'actions']] : []),
  ], all, d => d.dir));
}

function summary(server) {
  const node = server.datanode, { time } = state.status;
  const endpoints = facts([
    ['Gateways', gateways(server)],
    ['Certificates', certificates(server)],
    ...(node?.server ? [['Directory', [h('div', name(node.server.dir)), atRest(node.server.encryption)]]] : []),
  ]);
  endpoints.classList.add('endpoints');
  return h('section.card', facts([
    ['State', condition(server)], ['Vote', vote(server)], ['May stop', mayStop(server)],
    ['Address', [server.host, node?.rack && sub('rack ', name(node.rack))]], ['Version', version(server)],
    ...(node ? [['Heartbeat', ago(node.last_heartbeat, time)], ['Scrub', scrub(node, time)]] : []),
  ]), endpoints);
}

export const server = query => () => {
  const wanted = query.get('name') ?? '';
  const found = joinedServers().find(s => s.name === wanted);
  const toolbar = h('div.toolbar',
    h('nav.crumbs', { 'aria-label': 'Path' }, h('ol', h('li', h('a', { href: '#servers' }, 'All servers')), h('li', h('span', { 'aria-current': 'location' }, name(wanted))))),
    h('div.tools', found && has('admin') && serverButtons(found)));
  if (!found) return [toolbar, empty('The cluster has no server of that name.')];
  const isAboutIt = ({ subject }) => Boolean(subject) && (subject === found.name || subject === found.namenode?.id);
  const isAboutItsRack = ({ cause, subject }) => ['rack_down', 'datanode_silent'].includes(cause) && subject === found.rack;
  const concernsIt = item => isAboutIt(item) || isAboutItsRack(item);
  return [
    toolbar,
    summary(found),
    findings(state.status.findings?.filter(concernsIt)),
    diskCard(found),
    serverCharts(found.name),
    card('Latest events', null, eventList(state.history.events.filter(concernsIt).slice(-10))),
  ];
};
