// Elements and the parts that all views are made of. Text only ever becomes a text node, so no
// name of a file can become markup.

const svgTags = new Set(['svg', 'path', 'line']);
const handlers = ['onclick', 'onsubmit', 'oninput', 'onchange', 'oncancel', 'onpointermove', 'onpointerleave'];

// h makes an element. Its tag may have classes: 'p.note.small'. Attributes and children that are
// false or absent are left out. A style is set through the CSSOM, which the policy allows.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = svgTags.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  if (classes.length) element.classList.add(...classes);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (value === false || value == null) continue;
    if (handlers.includes(name)) element[name] = tag === 'button' && name === 'onclick' ? oneAtATime(value) : value;
    else if (name === 'style') element.style.cssText = value;
    else element.setAttribute(name, value === true ? '' : value);
  }
  element.append(...present(children));
  return element;
}

const acting = new WeakSet(); // of buttons

// oneAtATime ignores a button until the promise that its last click has returned is settled.
const oneAtATime = act => async event => {
  const pressed = event.currentTarget;
  if (acting.has(pressed)) return;
  acting.add(pressed);
  try {
    await act(event);
  } finally {
    acting.delete(pressed);
  }
};

// The second click of a double click would act again, or on whatever has taken the place of its target.
addEventListener('click', event => {
  if (event.detail < 2 || !event.target.closest('a, button') || event.target.closest('.pager')) return;
  event.preventDefault();
  event.stopPropagation();
}, { capture: true });

const present = children => children.flat(Infinity).filter(child => child !== false && child != null && child !== '');

// draw makes parent show children and touches only what differs, so that focus, selection and
// what is being typed outlive the news of every two seconds.
export function draw(parent, ...children) {
  const fresh = present(children).map(child => child instanceof Node ? child : new Text(child));
  const old = [...parent.childNodes];
  fresh.forEach((node, i) => old[i] ? patch(old[i], node) : parent.append(node));
  old.slice(fresh.length).forEach(node => node.remove());
}

function patch(old, fresh) {
  // An element with another data-key is another thing: its button must not inherit the focus.
  if (old.nodeName !== fresh.nodeName || old.dataset?.key !== fresh.dataset?.key) return old.replaceWith(fresh);
  if (old instanceof Text) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) === value) continue;
    if (name === 'style') old.style.cssText = fresh.style.cssText;
    else old.setAttribute(name, value);
  }
  for (const name of handlers) old[name] = fresh[name];
  if (old.type === 'checkbox') old.checked = fresh.checked; // after a click the attribute no longer counts
  draw(old, [...fresh.childNodes]);
}

const icons = {
  overview: 'M3 12h4l3-8 4 16 3-8h4',
  servers: 'M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01',
  nodes: 'M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4',
  charts: 'M4 4v16h16M8 15l4-5 3 3 5-6',
  settings: 'M4 7h9M17 7h3M4 17h3M11 17h9M15 5a2 2 0 1 0 0 4 2 2 0 0 0 0-4M9 15a2 2 0 1 0 0 4 2 2 0 0 0 0-4',
  directory: 'M3 5h6l2 3h10v11H3z',
  file: 'M6 3h8l5 5v13H6zM14 3v5h5',
  symlink: 'M5 19v-5a4 4 0 0 1 4-4h10M15 6l4 4-4 4',
  trash: 'M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13',
  keys: 'M8 12a4 4 0 1 0 0 8 4 4 0 0 0 0-8M11 13l9-9M17 7l3 3',
  credentials: 'M3 6h18v13H3zM9 10a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3M6.5 16h5M15 11h3M15 14h3',
  buckets: 'M4 6c0-3 16-3 16 0l-2 13c0 2-12 2-12 0zM4 6c0 3 16 3 16 0',
  storage: 'M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5',
  download: 'M12 4v11M7 11l5 5 5-5M5 20h14',
  upload: 'M12 16V5M7 9l5-5 5 5M5 20h14',
  rename: 'M4 20l1-5L16 4l4 4L9 19zM14 6l4 4',
  theme: 'M20 14A8 8 0 1 1 10 4a7 7 0 0 0 10 10',
  close: 'M6 6l12 12M18 6 6 18',
  good: 'M5 12.5l4.5 4.5L19 7.5',
  busy: 'M20 12a8 8 0 1 1-2.5-5.8M20 4v4.5h-4.5',
  bad: 'M12 5v9M12 19h.01',
  plain: 'M12 19v-8M12 6h.01',
};

export const icon = name => h('svg.icon', { viewBox: '0 0 24 24', 'aria-hidden': 'true' }, h('path', { d: icons[name] }));

// name shows what users have named. It cannot turn the text around it, and a character that
// would turn its own, as in a program that poses as a picture, is written out. So are control characters.
export const name = text => h('bdi', text.replace(/[\0-\x08\v-\x1f\x7f\u202a-\u202e\u2066-\u2069]/g, c => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`));

// sentence shows what stands between backticks as code.
export const sentence = text => text.split('`').map((part, i) => i % 2 ? h('code', part) : part);

export const badge = (tone, text) => h('span.badge', { 'data-tone': tone }, text);
export const note = (...text) => h('p.note', text);
export const empty = (...text) => h('p.empty', text);
export const sub = (...text) => h('span.sub', text);
export const trouble = text => text && h('span.sub.trouble', text);
export const button = (label, onclick, kind = '') => h(`button${kind}`, { type: 'button', onclick }, label);
export const iconButton = (symbol, label, onclick) => h('button.quiet.square', { type: 'button', onclick, 'aria-label': label, title: label }, icon(symbol));

export const checkbox = (label, checked, onchange) => h('input', { type: 'checkbox', 'aria-label': label, checked, onchange });

export const card = (title, tools, ...content) =>
  h('section.card', { 'data-key': title }, h('div.card-head', h('h2', title), tools && h('div.tools', tools)), content);

export function bar(part, whole, label, tone = 'accent') {
  const percent = whole > 0 ? Math.min(100, Math.max(0, 100 * part / whole)) : 0;
  return h('div.bar', { role: 'img', 'aria-label': `${label}: ${Math.round(percent)}%`, 'data-tone': tone }, h('div', { style: `width:${percent.toFixed(1)}%` }));
}

// fullness is a bar that warns.
export const fullness = (part, whole, label) => bar(part, whole, label, part >= 0.95 * whole ? 'bad' : part >= 0.8 * whole ? 'busy' : 'accent');

// table takes columns of [title, cell of a row, class], and becomes a list of cards on a phone.
export function table(columns, rows, key) {
  return h('table',
    h('thead', h('tr', columns.map(([title, , kind]) => h('th', { scope: 'col', class: kind }, kind === 'actions' || kind === 'pick' ? h('span.unseen', title) : title)))),
    h('tbody', rows.map(row => h('tr', { 'data-key': key(row) },
      columns.map(([title, cell, kind]) => h('td', { class: kind, 'data-label': title }, cell(row)))))));
}

export const facts = pairs => h('dl.facts', pairs.map(([term, value]) => h('div', h('dt', term), h('dd', value))));

export const link = (view, query = {}) => `#${view}?${new URLSearchParams(query)}`;
export const join = (dir, rest) => `${dir === '/' ? '' : dir}/${rest}`;
export const base = path => path.slice(path.lastIndexOf('/') + 1);
export const parentOf = path => path.slice(0, path.lastIndexOf('/')) || '/';

// crumbs leads to each directory above path in a view.
export function crumbs(view, path, top = 'All files') {
  const names = path.split('/').filter(Boolean);
  const steps = [[top, '/'], ...names.map((step, i) => [step, `/${names.slice(0, i + 1).join('/')}`])];
  return h('nav.crumbs', { 'aria-label': 'Path' }, h('ol', steps.map(([text, to], i) => h('li', i === names.length
    ? h('span', { 'aria-current': 'location' }, name(text))
    : h('a', { href: link(text === '.snapshot' ? 'snapshots' : view, { path: text === '.snapshot' ? parentOf(to) : to }) }, name(text))))));
}

// ask opens a dialog, which stays open and shows why when act fails. Fields are elements, or
// {name, label, hint, options, ...attributes}. Act gets their values, and the FormData for those that
// have several. It resolves to what act returns, or to false. Others are labels of more buttons, each
// of which resolves to its label.
export function ask({ title, text, fields = [], confirm, cancel = 'Cancel', others = [], danger, act, oninput }) {
  return new Promise(resolve => {
    const failure = h('p.failure', { role: 'alert' });
    let outcome = false;
    const submit = h(danger ? 'button.danger' : 'button.primary', { type: 'submit' }, confirm);
    const onsubmit = async event => {
      event.preventDefault();
      if (submit.ariaDisabled) return;
      submit.ariaDisabled = 'true';
      try {
        const form = new FormData(event.target);
        outcome = await act?.(Object.fromEntries(form), form) ?? true;
        dialog.close();
      } catch (error) {
        draw(failure, error.message);
        submit.ariaDisabled = null;
      }
    };
    const other = label => button(label, () => { outcome = label; dialog.close(); });
    const dialog = h('dialog', { 'aria-labelledby': 'dialog-title' }, h('form', { onsubmit, oninput },
      h('h2', { id: 'dialog-title' }, title), text && h('p', text), fields.map(f => f.constructor === Object ? field(f) : f), failure,
      h('div.tools', act && button(cancel, () => submit.ariaDisabled || dialog.close()), others.map(other), submit)));
    // What has been sent cannot be taken back, so its outcome is waited for.
    dialog.addEventListener('cancel', event => submit.ariaDisabled && event.preventDefault());
    dialog.addEventListener('close', () => { dialog.remove(); resolve(outcome); });
    document.body.append(dialog);
    dialog.showModal();
    dialog.querySelector('input, textarea')?.select();
  });
}

export function field({ label, hint, rows, options, ...attributes }) {
  const common = { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', ...attributes };
  const control = options ? h('select', { name: attributes.name }, options.map(([value, text]) => h('option', { value, selected: value === attributes.value }, text)))
    : rows ? h('textarea', { rows, ...common }, attributes.value) : h('input', common);
  return h('label.field', h('span', label), control, hint && sub(hint));
}

// choices shows all options at once, so that each takes one click. They are [value, text] pairs.
export const choices = ({ name: group, label, options, value, several, hint }) => h('fieldset.choices', h('legend', label),
  h('div', options.map(([option, text]) => h('label', h('input', { type: several ? 'checkbox' : 'radio', name: group, value: option, checked: option === value }), text))),
  hint && sub(hint));

// copyable is a read-only field with a button that copies it.
export function copyable(attributes) {
  const shown = field({ ...attributes, readonly: true });
  const control = shown.querySelector('input, textarea');
  const copy = async ({ currentTarget: pressed }) => {
    control.select();
    // A page that came over plain HTTP has no navigator.clipboard.
    const copied = await navigator.clipboard?.writeText(control.value).then(() => true, () => false) || document.execCommand('copy');
    draw(pressed, copied ? 'Copied' : 'Copy it yourself');
    setTimeout(() => draw(pressed, 'Copy'), 3000);
  };
  return h('div.copyable', shown, h('button', { type: 'button', onclick: copy, 'aria-label': `Copy: ${attributes.label}`, 'aria-live': 'polite' }, 'Copy'));
}
