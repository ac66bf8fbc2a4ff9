// The view of a cluster that `dfs server` runs: one row for each machine. It judges nothing.

import { dataNodeTone, disks, words } from './cluster.js';
import { h, badge, card, empty, name, note, sentence, sub, table, trouble } from './dom.js';
import { day, known } from './format.js';
import { joinedServers, state } from './state.js';

const protocols = new Map([['s3', 'S3'], ['webdav', 'WebDAV'], ['sftp', 'SFTP']]);

const condition = ({ datanode: n }) => n
  ? [badge(dataNodeTone(n), n.state), trouble(n.reason && words(n.reason)), trouble(n.unreachable)]
  : badge('plain', 'no DataNode');

function vote({ namenode: n, votes }) {
  if (!n) return 'none';
  return [badge(!n.reachable ? 'bad' : n.role === 'leader' ? 'accent' : 'plain', votes ? n.role : 'joining'), trouble(n.reachable ? n.problem : 'no response')];
}

// reported shows a list of what a server says of itself. An old or silent one says nothing.
const reported = (list, view) => ({ datanode }) => datanode?.server ? datanode.server[list]?.map(item => view(item, datanode)) ?? 'none' : 'unknown';

function gateway({ protocol, url, problem }, node) {
  const silent = node.state === 'down' || node.state === 'suspect'; // its report is old
  return h('div.gateway', badge(silent ? 'plain' : problem ? 'bad' : 'good', protocols.get(protocol) ?? protocol), ' ', h('span.note', name(url)), !silent && trouble(problem));
}

function certificate({ file, not_after, managed }) {
  return h('div', known(not_after) ? ['until ', h('time', { datetime: not_after }, day(not_after))] : 'unreadable', sub(managed ? 'renews itself' : name(file)));
}

function certificates(server) {
  const finding = state.status.findings?.find(f => f.subject === server.name && f.cause.startsWith('certificate_'));
  return [reported('certificates', certificate)(server), trouble(finding && words(finding.cause))];
}

function mayStop(server) {
  const machine = state.status.machines.find(m => m.name === server.name);
  if (!machine) return '–';
  return machine.may_stop ? badge('good', 'yes') : [badge('busy', 'no'), sub(sentence(machine.obstacle))];
}

export const servers = () => () => {
  const all = joinedServers(), judged = Boolean(state.status.machines);
  if (!all.length) return empty('This cluster runs separate daemons. ', h('a', { href: '#nodes' }, 'Nodes'), ' shows them.');
  return card('Machines', sub(`The cluster is at feature level ${state.status.level}`), table([
    ['Server', s => [h('strong', name(s.name)), sub(s.host)], 'lead'],
    ['State', condition],
    ['Vote', vote],
    ['Disks', s => s.datanode?.capacity ? disks(s.datanode) : '–', 'long'],
    ['Gateways', reported('gateways', gateway), 'long'],
    ['Certificates', certificates, 'long'],
    ['Version', s => s.datanode?.version || s.namenode?.version || '–'],
    ...(judged ? [['May stop', mayStop, 'long']] : []),
  ], all, s => s.name), judged && note('"May stop" holds for one server at a time, while all others keep running.'));
};
