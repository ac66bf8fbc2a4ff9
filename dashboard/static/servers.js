// The view of a cluster that `dfs server` runs: one line for each machine, rack by rack, and the tokens
// with which others join. It judges nothing.

import { get, post, put } from './api.js';
import { dataNodeTone, isEncrypted, isSilent, words } from './cluster.js';
import { h, ask, badge, button, card, empty, fullness, link, name, note, sentence, sub, table, trouble } from './dom.js';
import { day, known, moment, plural, size } from './format.js';
import { Loaded, after, has, joinedServers, redraw, state } from './state.js';

const protocols = new Map([['s3', 'S3'], ['webdav', 'WebDAV'], ['sftp', 'SFTP']]);

export const condition = ({ datanode: n, namenode }) => n
  ? [n.state === 'unknown' && namenode && !namenode.reachable ? badge('bad', 'no response') : badge(dataNodeTone(n), n.state),
    n.maintenance_until && sub(`in maintenance until ${moment(n.maintenance_until)}`), trouble(n.reason && words(n.reason)), trouble(n.unreachable)]
  : badge('plain', 'no DataNode');

export function vote({ namenode: n, datanode, votes }) {
  if (!n) return 'none';
  return [badge(!n.reachable ? 'bad' : n.role === 'leader' ? 'accent' : 'plain', votes ? n.role : 'joining'), trouble(n.reachable ? n.problem : datanode?.state !== 'unknown' && 'no response')]; // or else condition says so
}

// reported shows a list of what a server says of itself. An old or silent one says nothing.
const reported = (list, view) => ({ datanode }) => datanode?.server ? datanode.server[list]?.map(item => view(item, datanode)) ?? 'none' : 'unknown';

const gatewayBadge = ({ protocol, problem }, node) => badge(isSilent(node) ? 'plain' : problem ? 'bad' : 'good', protocols.get(protocol) ?? protocol);
const gateway = (g, node) => h('div.gateway', gatewayBadge(g, node), ' ', h('span.note', name(g.url)), !isSilent(node) && trouble(g.problem));

export const gateways = reported('gateways', gateway);

function certificate({ file, not_after, managed }) {
  return h('div', known(not_after) ? ['until ', h('time', { datetime: not_after }, day(not_after))] : 'unreadable', sub(managed ? 'renews itself' : name(file)));
}

function certificateTrouble(server) {
  const finding = state.status.findings?.find(f => f.subject === server.name && f.cause.startsWith('certificate_'));
  return trouble(finding && words(finding.cause));
}

export const certificates = server => [reported('certificates', certificate)(server), certificateTrouble(server)];

export const version = s => s.datanode?.version || s.namenode?.version || '–';

const machineOf = server => state.status.machines?.find(m => m.name === server.name);
const mayStopBadge = machine => !machine ? '–' : machine.may_stop ? badge('good', 'yes') : badge('busy', 'no');

export function mayStop(server) {
  const machine = machineOf(server);
  return [mayStopBadge(machine), machine?.obstacle && sub(sentence(machine.obstacle))];
}

// The cells of a server's line are short. Its own page has the rest.

function diskSummary({ datanode: node }) {
  if (!node?.capacity) return '–';
  const all = node.disks ?? [], ailing = all.filter(d => d.reason);
  const methods = new Set(all.map(d => isEncrypted(d.encryption) && d.encryption.method));
  const encrypted = all.length > 0 && !methods.has(false) && `, encrypted with ${[...methods].join(' and ')}`;
  return [
    h('div.usage', fullness(node.capacity - node.free, node.capacity, 'Used'), sub(`${size(node.free)} free of ${size(node.capacity)}`, all.length > 1 && ` on ${all.length} disks`, encrypted)),
    trouble(all.length > 1 && ailing.length > 0 && `${plural(ailing.length, 'disk')}: ${[...new Set(ailing.map(d => words(d.reason)))].join(', ')}`),
  ];
}

function gatewaySummary(server) {
  const node = server.datanode, failing = node?.server?.gateways?.filter(g => g.problem) ?? [];
  return [
    h('div.chips', reported('gateways', gatewayBadge)(server)),
    trouble(failing.length > 0 && !isSilent(node) && `${failing.map(g => protocols.get(g.protocol)).join(', ')}: not serving`),
    certificateTrouble(server),
  ];
}

const columns = () => [
  ['Server', s => [h('a', { href: link('server', { name: s.name }) }, h('strong', name(s.name))), ' ', s.host !== s.name && h('span.note.host', s.host)], 'lead'],
  ['State', condition],
  ['Vote', vote],
  ['Disks', diskSummary, 'long'],
  ['Gateways', gatewaySummary, 'detail'],
  ['Version', version, 'detail'],
  ...(state.status.machines ? [['May stop', s => mayStopBadge(machineOf(s)), 'detail']] : []),
];

// rackHeading says how a rack is, and what its loss would do.
function rackHeading(rackName) {
  const rack = state.status.racks?.find(r => r.name === rackName);
  const verdict = rack && (rack.down ? badge('bad', 'down') : rack.keeps_quorum && rack.keeps_files ? badge('good', 'safe to lose') : badge('busy', 'needed'));
  return [h('strong', rackName ? ['Rack ', name(rackName)] : 'No rack'), ' ', verdict, ' ', rack && h('span.note', rack.loss)];
}

// serverTable has a group of lines for each rack. The servers come in that order.
function serverTable(shown, inRacks) {
  const list = table(columns(), shown, s => s.name), rows = [...list.tBodies[0].rows];
  list.classList.add('machines');
  if (!inRacks) return list;
  list.tBodies[0].remove();
  for (const rack of new Set(shown.map(s => s.rack ?? ''))) {
    const heading = h('tr.rack', h('th', { scope: 'rowgroup', colspan: list.tHead.rows[0].cells.length }, rackHeading(rack)));
    list.append(h('tbody', { 'data-key': `rack ${rack}` }, heading, rows.filter((_, i) => (shown[i].rack ?? '') === rack)));
  }
  return list;
}

// matches tells whether a server has each word of the filter in what its line says of it. A word
// like rack:a names one rack, and not also rack:ab.
function matches(server, filter) {
  const { name, host, rack, datanode, namenode } = server;
  const text = [name, host, rack, datanode?.state, datanode?.reason, datanode?.maintenance_until && 'maintenance', namenode?.role, server.votes && 'voter', version(server)];
  const hasWord = word => word.startsWith('rack:') ? word === 'rack:' || word === `rack:${rack?.toLowerCase()}` : text.some(part => part && part.toLowerCase().includes(word));
  return filter.toLowerCase().split(/\s+/).every(hasWord);
}

export const periods = [[900, '15 minutes'], [3600, '1 hour'], [4 * 3600, '4 hours'], [86400, '1 day'], [7 * 86400, '7 days']];

async function addServer(tokens) {
  const made = await ask({
    title: 'Add a server', confirm: 'Make a join token',
    text: sentence('A join token gives its holder the secret of the cluster, so a key is not enough to make one. Enter that secret, or run `dfs admin token` on a server.'),
    fields: [
      { name: 'secret', label: 'Secret of the cluster', type: 'password', required: true, hint: 'From the file "secret" in the directory of a server. It is used once, and not stored.' },
      { name: 'seconds', label: 'Valid for', options: periods, value: 3600 },
    ],
    act: ({ secret, seconds }) => put('tokens', { seconds }, secret),
  });
  if (!made) return;
  tokens.load();
  await ask({
    title: 'Join token', confirm: 'Done',
    text: sentence(`Run \`dfs server --join TOKEN\` on each new machine, until ${moment(made.expires)}. The token is shown only now.`),
    fields: [{ name: 'made', label: 'Token', value: made.token, rows: 5, readonly: true }],
  });
}

function tokenCard(tokens) {
  const revoke = ({ id }) => ask({
    title: 'Revoke the token?', text: 'Servers that have joined with it stay in the cluster.', confirm: 'Revoke', danger: true, act: () => post('tokens/revoke', { id }),
  }).then(after(tokens, 'The token is revoked.'));
  return (tokens.error || tokens.value?.length > 0) && card('Join tokens', null, tokens.show(all => h('div.tokens', table([
    ['ID', t => h('code', t.id), 'lead'],
    ['Expires', t => moment(t.expires)],
    ['Actions', t => button('Revoke', () => revoke(t)), 'actions'],
  ], all, t => t.id))));
}

export function servers() {
  const tokens = new Loaded(() => get('tokens'));
  if (has('admin')) tokens.load();
  let filter = '';
  const oninput = event => { filter = event.target.value; redraw(); };
  return () => {
    const all = joinedServers(), { machines, level, encryption_required: encrypted } = state.status;
    if (!all.length) return empty('This cluster runs separate daemons. ', h('a', { href: '#nodes' }, 'Nodes'), ' shows them.');
    const shown = all.filter(s => matches(s, filter));
    const tools = [
      sub(`The cluster is at feature level ${level}${encrypted ? ' and requires encryption at rest' : ''}`),
      h('input', { type: 'search', 'aria-label': 'Filter the servers', placeholder: 'Filter', oninput }),
      has('admin') && button('Add a server', () => addServer(tokens), '.primary'),
    ];
    return [
      card('Machines', tools, shown.length ? serverTable(shown, all.some(s => s.rack)) : empty('No server has that text.'),
        shown.length > 0 && shown.length < all.length && note(`${shown.length} of ${all.length} servers are shown.`),
        machines && note('"May stop" holds for one server at a time, while all others keep running. The page of a server says why not.')),
      tokenCard(tokens),
    ];
  };
}
