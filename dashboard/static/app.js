// The frame of the page: login, navigation, the headline, and the view that the URL names. A view
// is a function of the query behind "#name?" that returns the function which draws it.

import * as api from './api.js';
import * as signin from './signin.js';
import { h, draw, icon, iconButton, button, link, sentence, empty } from './dom.js';
import { clock, moment } from './format.js';
import { state, learn, noHistory, has, redraw, say, dismiss } from './state.js';
import { commandLine, entrance, findProviders, isForCommandLine, login, report } from './login.js';
import { overview, nodes, problems, events, states } from './cluster.js';
import { servers } from './servers.js';
import { server } from './server.js';
import { settings } from './settings.js';
import { protection } from './protection.js';
import { charts } from './charts.js';
import { files, file } from './files.js';
import { snapshots } from './snapshots.js';
import { trash } from './trash.js';
import { buckets } from './buckets.js';
import { bucket, object } from './objects.js';
import { storage } from './storage.js';
import { credentials, keys } from './access.js';
import { quotas } from './usage.js';
import { jobs } from './jobs.js';
import { isUploading, uploads } from './uploads.js';

const watches = () => has('metrics') || Boolean(state.status);
const anybody = () => true;

// A view is listed for those who can use it, or lies under one that is. Its ID is its URL.
const views = {
  overview: { title: 'Overview', open: overview, listed: watches, live: true },
  problems: { title: 'Problems', open: problems, listed: watches, live: true },
  protection: { title: 'Protection', open: protection, listed: watches, live: true },
  servers: { title: 'Servers', open: servers, listed: () => state.servers.length > 0, live: true },
  server: { title: 'Server', open: server, under: 'servers', live: true },
  nodes: { title: 'Nodes', open: nodes, listed: () => Boolean(state.status), live: true },
  charts: { title: 'Charts', open: charts, listed: watches, live: true },
  events: { title: 'Events', open: events, listed: watches, live: true },
  settings: { title: 'Settings', open: settings, listed: watches },
  files: { title: 'Files', open: files, listed: anybody, icon: 'directory' },
  file: { title: 'File', open: file, under: 'files' },
  snapshots: { title: 'Snapshots', open: snapshots, under: 'files' },
  trash: { title: 'Trash', open: trash, listed: anybody },
  buckets: { title: 'Buckets', open: buckets, listed: anybody },
  bucket: { title: 'Bucket', open: bucket, under: 'buckets' },
  object: { title: 'Object', open: object, under: 'buckets' },
  storage: { title: 'Policies', open: storage, listed: anybody },
  quotas: { title: 'Usage and quotas', open: quotas, listed: anybody, icon: 'storage' },
  keys: { title: 'Keys', open: keys, listed: () => Boolean(state.identity.key) && has('own') },
  credentials: { title: 'Credentials', open: credentials, listed: () => Boolean(state.identity.key) },
};

// The entries of the menu, by group. The views of one are its tabs, and without a title it has
// that of the first. The tabs of an entry with byPath stay at the same directory.
const menu = {
  Cluster: [{ tabs: ['overview', 'problems', 'protection'] }, { tabs: ['servers', 'nodes'] }, { title: 'Activity', tabs: ['charts', 'events'] }, { tabs: ['settings'] }],
  Data: [{ tabs: ['files', 'trash'] }, { tabs: ['buckets'] }, { title: 'Storage', tabs: ['quotas', 'storage'], byPath: true }],
  Access: [{ tabs: ['keys', 'credentials'] }],
};

const root = document.getElementById('app');
let current; // {id, key, query, show}
let following;
let frame = 0;

const showsViews = () => Boolean(state.identity && current) && !isForCommandLine();

function navigate() {
  if (!isForCommandLine()) entrance.issued = null;
  if (!state.identity || isForCommandLine()) {
    state.view = {};
    findProviders();
    return render();
  }
  const [, wanted, query] = /^#?([^?]*)\??(.*)$/s.exec(location.hash);
  const id = Object.hasOwn(views, wanted) ? wanted : watches() ? 'overview' : 'files';
  state.view = {};
  const parameters = new URLSearchParams(query);
  current = { id, key: location.hash, query: parameters, show: views[id].open(parameters) };
  render();
}

function render() {
  frame = 0;
  draw(root, showsViews() ? page() : isForCommandLine() ? commandLine() : login(useKey));
  document.title = showsViews() ? `${verdict().word} · ${views[current.id].title} · DFS-Go` : 'Log in · DFS-Go';
}

// verdict is the headline: the cluster's own word, or else what the page can tell.
function verdict() {
  const { news, status } = state;
  if (!news) return { state: 'connecting', tone: 'plain', word: 'Connecting', reason: 'Requesting the status of the cluster.' };
  if (news.status) return { state: status.state, ...states[status.state], reason: status.reason };
  const old = status ? ` The figures shown are from ${clock(status.time)}.` : '';
  if (news.error?.code === 'unreachable') {
    return { state: 'unreachable', tone: 'bad', word: 'No response', reason: `${unreachable()} The page keeps trying.${old}` };
  }
  if (news.error) return { state: 'unknown', tone: 'bad', word: 'Unknown', reason: `The NameNode at ${api.through()} cannot report the status: ${news.error.message}.${old}` };
  if (!news.led) return { state: 'no_quorum', ...states.no_quorum, reason: 'There is no leader, so files cannot be read or changed. Tell an administrator.' };
  return { state: 'connected', tone: 'plain', word: 'Connected', reason: 'The status of the cluster needs a key with the `metrics` grant.' };
}

// unreachable claims nothing of NameNodes that the page does not know, or whose certificate the browser refuses.
function unreachable() {
  const hosts = api.candidates().map(origin => new URL(origin).host);
  return hosts.length === 1 ? `${hosts[0]} does not respond, and this page knows no other address. If the cluster has more servers, open the dashboard of another.`
    : `This browser reaches none of ${hosts.join(', ')}. Open another one in a new tab, since the browser may not trust its certificate, or run \`dfs status\` there.`;
}

function headline() {
  const { state: id, tone, word, reason } = verdict();
  // Who may not see the status is told only of trouble, and of the grant on a page that needs it.
  const hidden = ['connecting', 'connected'].includes(id) && !watches() && !views[current.id].live;
  return h('section.headline', { id: 'headline', hidden, 'data-state': id, 'data-tone': tone, 'data-large': current.id === 'overview', 'aria-label': 'State of the cluster' },
    h('span.mark', icon(tone)),
    h('div', h('p.word', { role: 'status' }, word, state.status?.open && h('span.badge', { 'data-tone': 'bad' }, 'OPEN')), h('p.reason', sentence(reason))));
}

const listedTabs = entry => entry.tabs.filter(id => views[id].listed());

function menuGroup([title, entries]) {
  const links = entries.filter(entry => listedTabs(entry).length > 0).map(entry => {
    const [first] = listedTabs(entry);
    const open = entry.tabs.includes(views[current.id].under ?? current.id);
    return h('a', { href: `#${first}`, 'aria-current': open && 'page' }, icon(views[first].icon ?? first), entry.title ?? views[first].title);
  });
  return links.length > 0 && [h('p.group', title), links];
}

function heading() {
  const entry = Object.values(menu).flat().find(({ tabs }) => tabs.includes(current.id));
  const tabs = entry ? listedTabs(entry) : [];
  const path = entry?.byPath && current.query.get('path');
  const tab = id => h('a', { href: path ? link(id, { path }) : `#${id}`, 'aria-current': id === current.id && 'page' }, views[id].title);
  return h('div.heading',
    h('h1', { tabindex: -1 }, entry?.title ?? views[current.id].title),
    tabs.length > 1 && h('nav.tabs', { 'aria-label': 'Tabs' }, tabs.map(tab)));
}

function page() {
  const view = views[current.id];
  const { identity, status, news, message } = state;
  return h('div.page', { 'data-key': 'page' },
    button('Skip to the content', focusContent, '.skip'),
    h('header.side',
      h('div.brand', h('img', { src: '/ui/icon.svg', alt: '', width: 26, height: 26 }), 'DFS-Go'),
      h('nav', { 'aria-label': 'Views' }, Object.entries(menu).map(menuGroup)),
      h('div.viewer',
        h('span.who', { title: identity.key?.id }, identity.key?.id ?? 'No key needed'),
        iconButton('theme', 'Switch between light and dark', switchTheme),
        identity.key && button('Log out', leave, '.quiet'))),
    h('main',
      headline(),
      heading(),
      h('p.note.old', Boolean(view.live && status && !(news.status && news.led)) && 'No leader has confirmed these figures: they may be stale.'),
      h('div.view', { 'data-key': current.key, 'data-view': current.id }, view.live && !status ? waiting() : current.show()),
      h('p.note.through', { 'data-through': api.through() }, `Through ${api.through()}`, news?.status && ` · as of ${clock(status.time)} · cluster ${status.cluster_id.slice(0, 8)}`,
        identity.temporary && ` · signed in until ${moment(identity.temporary.expires)}`),
      h('div.notices', uploads(), jobs(),
        h('div', { role: 'status' }, message && h('div.toast', { 'data-tone': message.tone }, h('span', message.text), iconButton('close', 'Dismiss', dismiss))))));
}

const waiting = () => state.news ? empty('There is nothing to show: the line above says why.') : h('p.empty', { 'aria-busy': 'true' }, 'Loading…');
const focusContent = () => root.querySelector('h1').focus({ preventScroll: true });

function useKey(text) {
  api.key.set(text);
  return begin();
}

// begin finds out who the viewer is. It tries so many times while no NameNode can tell.
async function begin(tries = 1) {
  try {
    const session = await api.session();
    state.identity = session.login ? null : session.identity;
    entrance.signInURL = session.sign_in_url ?? '';
    if (state.identity && !isForCommandLine()) report('');
  } catch (error) {
    if (tries > 1 && ['unavailable', 'unreachable'].includes(error.code)) return api.pause(500).then(() => begin(tries - 1));
    report('', error.message);
    if (error.code === 'unauthenticated' && api.key.get()) {
      api.key.forget();
      return begin(); // to learn where to sign in
    }
  }
  navigate();
  follow();
}

// comeBack finishes a sign-in at a provider.
async function comeBack() {
  report('Signing in…');
  try {
    const issued = await signin.finish();
    if (isForCommandLine()) Object.assign(entrance, { issued, progress: '' });
    else api.key.set(issued.credential);
    await begin(20); // this NameNode may not have heard of the credential yet
  } catch (error) {
    await begin();
    const failure = error.code ? `The sign-in has failed: ${error.message}` : error.message;
    if (state.identity && !isForCommandLine()) say(failure, 'bad');
    else report('', failure);
  }
}

const isForgotten = () => document.hidden && !isUploading();

// follow listens only while somebody can see the page, or an upload may need another NameNode: news cost the cluster work.
function follow() {
  following?.abort();
  if (!state.identity) return;
  following = new AbortController();
  if (isForgotten()) return api.watchMembers(following.signal);
  api.follow(news => {
    if (news.error?.code === 'unauthenticated') return expel(news.error.message);
    learn(news);
    redraw();
    if (isForgotten()) follow();
  }, following.signal);
}

// leave is the viewer's own logout, which ends a temporary credential in the cluster, too.
async function leave() {
  const { temporary } = state.identity;
  const ended = temporary && api.post('logout');
  logOut('/');
  if (!ended) return report('');
  signin.askAgain();
  try {
    report('Logging out…');
    await ended;
    report('You are logged out of the cluster, but not of your provider. The next sign-in asks for the account.');
  } catch (error) {
    if (error.code === 'unauthenticated') return report(''); // it had ended already
    report('', `This tab has forgotten your credential, but it may stay valid until ${moment(temporary.expires)}: ${error.message}`);
  }
}

// expel is for a viewer whom the cluster refuses. Who signs in again gets the same view.
function expel(why) {
  const { temporary } = state.identity;
  logOut(temporary ? `/${location.hash}` : '/');
  report('', temporary ? `Your sign-in has ended: ${why}` : why);
}

// logOut leaves nothing of what the key has seen for the next one.
function logOut(address) {
  api.key.forget();
  following?.abort();
  // The cluster was secured since the page was loaded: a reload leads to HTTPS before anybody types a key.
  if (location.protocol === 'http:' && !isSecureContext) return location.reload();
  // Who renews their own key is logged out by that, and still has to see the new one.
  document.querySelector('dialog:not(:has([name=made], [type=submit][aria-disabled]))')?.close();
  dispatchEvent(new Event('logout'));
  Object.assign(state, { identity: null, news: null, status: null, servers: [], message: null, view: {}, history: noHistory() });
  history.replaceState(null, '', address);
  navigate();
}

function switchTheme() {
  const { style } = document.documentElement;
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  style.colorScheme = style.colorScheme ? '' : system === 'dark' ? 'light' : 'dark';
  localStorage.setItem('theme', style.colorScheme);
}

document.documentElement.style.colorScheme = localStorage.getItem('theme') ?? '';
addEventListener('redraw', () => { frame ||= requestAnimationFrame(render); });
addEventListener('hashchange', () => {
  navigate();
  scrollTo(0, 0);
  if (showsViews()) focusContent();
});
document.addEventListener('visibilitychange', follow);
if (signin.isBack()) comeBack();
else begin();
