// What the page knows, and the parts of views that ask for more.

import { get } from './api.js';
import { h, button, empty } from './dom.js';

export const noHistory = () => ({ events: [], traffic: [], servers: [], usage: [] });

export const state = {
  identity: null, // of the viewer; null before the login
  news: null, // the latest
  status: null, // the latest that came, which is old while news has an error
  servers: [], // of that status; none for separate daemons
  history: noHistory(),
  message: null, // {text, tone} of what was just done
  view: {}, // what the open one lets others do: reload(), and uploadTarget() for dropped files
};

// joinedServers returns the servers with their nodes of the status, which may be undefined.
export const joinedServers = () => state.servers.map(server => ({
  ...server,
  datanode: state.status.datanodes?.find(n => n.id === server.datanode),
  namenode: state.status.namenodes?.find(n => n.id === server.namenode),
}));

// redraw asks for the page to be drawn again, once for all that changes in a frame.
export const redraw = () => dispatchEvent(new Event('redraw'));

// learn takes in news. Histories overlap, and a new leader may know less than the page does.
export function learn(news) {
  state.news = news;
  if (news.status) Object.assign(state, { status: news.status, servers: news.servers ?? [] });
  // Only a leader hears heartbeats. Without one, a DataNode that has died since would stay up.
  if (!news.status?.leader) for (const node of state.status?.datanodes ?? []) node.state = 'unknown';
  for (const [list, most] of Object.entries(news.history ? { events: 1000, traffic: 360, servers: 7200, usage: 168 } : {})) {
    const all = new Map([...state.history[list], ...news.history[list] ?? []].map(item => [item.time + (item.message ?? item.server ?? ''), item]));
    state.history[list] = [...all.values()].sort((a, b) => Date.parse(a.time) - Date.parse(b.time)).slice(-most);
  }
}

export const has = grant => !state.identity.key || (state.identity.key.grants ?? []).some(own => own === 'admin' || own.split(':')[0] === grant);

export function say(text, tone = 'good') {
  const message = state.message = { text, tone };
  redraw();
  if (tone !== 'bad') setTimeout(() => { if (state.message === message) dismiss(); }, 6000);
}

export function dismiss() {
  state.message = null;
  redraw();
}

// after is for the end of a dialog that changes what a view has loaded.
export const after = (loaded, text) => done => { if (done) { say(text); loaded.load(); } };

// attempt does something that has no dialog to show its failure in.
export const attempt = work => work().catch(error => say(error.message, 'bad'));

// Loaded is an answer that a view waits for. Of several loads the last one counts.
export class Loaded {
  #loads = 0;

  constructor(fetch) {
    this.fetch = fetch;
  }

  async load() {
    const turn = ++this.#loads;
    this.busy = true;
    redraw();
    const outcome = await this.fetch().then(value => ({ value, error: null }), error => ({ value: null, error }));
    if (turn === this.#loads) Object.assign(this, outcome, { busy: false });
    redraw();
  }

  show(view) {
    if (this.error) return h('div.empty', h('p.failure', { role: 'alert' }, this.error.message), button('Try again', () => this.load()));
    return this.value ? view(this.value) : h('p.empty', { 'aria-busy': 'true' }, 'Loading…');
  }
}

// Pages is a list of which the page holds a hundred rows at a time, however long it is.
export class Pages extends Loaded {
  constructor(route, query) {
    super(() => get(this.route, { ...this.query, after: this.cursors.at(-1) }));
    this.begin(route, query);
  }

  begin(route, query) {
    Object.assign(this, { route, query, cursors: [''] });
    this.load();
  }

  // load goes back from a last page that has lost its rows.
  async load() {
    await super.load();
    if (this.busy || this.value?.rows.length !== 0 || this.value.next || this.cursors.length === 1) return;
    this.cursors.pop();
    this.value = null;
    await this.load();
  }

  rows(nothing, view) {
    return this.show(({ rows, next }) => [
      rows.length ? view(rows) : empty(nothing),
      pager(`Page ${this.cursors.length}`, this.cursors.length > 1 && (() => this.#turn(() => this.cursors.pop())), next && (() => this.#turn(() => this.cursors.push(next)))),
    ]);
  }

  #turn(move) {
    if (this.busy) return;
    move();
    super.load(); // the rest of a search may have no match
  }
}

export function pager(label, previous, next) {
  const step = (text, onclick) => h('button', { type: 'button', onclick: onclick || null, 'aria-disabled': !onclick && 'true' }, text);
  return Boolean(previous || next) && h('div.pager', step('Previous', previous), h('span', label), step('Next', next));
}
