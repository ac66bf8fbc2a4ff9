// The views of S3: the buckets, one bucket with its settings, and the versions of an object.

import { get, post, put } from './api.js';
import { h, ask, badge, button, card, empty, facts, icon, join, link, name, note, parentOf, sub, table } from './dom.js';
import { day, moment, plural, size } from './format.js';
import { Loaded, Pages, say } from './state.js';

const base = path => path.slice(path.lastIndexOf('/') + 1);
const days = (name, label, hint) => ({ name, label, hint, type: 'number', min: 1, max: 36500 });
const after = (loaded, text) => done => { if (done) { say(text); loaded.load(); } };

const versioning = config => config.versioning ? badge(config.versioning === 'enabled' ? 'good' : 'busy', config.versioning) : 'off';

function objectLock({ object_lock, default_retention: r }) {
  if (!object_lock) return 'off';
  return [badge('good', 'enabled'), r?.mode && sub(`${r.mode} for ${r.years ? plural(r.years, 'year') : plural(r.days, 'day')}`)];
}

// trail leads from the buckets to each prefix of a key.
function trail(path, key) {
  const parts = key.match(/[^/]*\/|[^/]+$/g) ?? [];
  const steps = [
    ['Buckets', link('buckets', { path: parentOf(path) })], [base(path), link('bucket', { path })],
    ...parts.map((part, i) => [part.replace(/(.)\/$/s, '$1'), link('bucket', { path, prefix: parts.slice(0, i + 1).join('') })]),
  ];
  return h('nav.crumbs', { 'aria-label': 'Path' }, h('ol', steps.map(([text, href], i) =>
    h('li', i === steps.length - 1 ? h('span', { 'aria-current': 'location' }, name(text)) : h('a', { href }, name(text))))));
}

export function buckets(query) {
  const path = query.get('path') || '/s3';
  const pages = new Pages('buckets', { path });
  const create = () => ask({
    title: 'New bucket', confirm: 'Create the bucket', fields: [{ name: 'name', label: 'Name', required: true, hint: '3 to 63 lower-case letters, digits, dots and hyphens' }],
    act: values => post('buckets', { path, name: values.name }),
  }).then(after(pages, 'The bucket is created.'));
  const elsewhere = () => ask({
    title: 'Directory of the buckets', confirm: 'Show', fields: [{ name: 'path', label: 'Directory', value: path, required: true, hint: 'The --s3-root of the gateways' }],
    act: values => { location.hash = link('buckets', values); },
  });
  return () => card(`In ${path}`, [button('Other directory', elsewhere), button('New bucket', create, '.primary')], pages.rows('There is no bucket that your key may see.', rows => table([
    ['Name', b => h('a.entry', { href: link('bucket', { path: join(path, b.name) }), 'data-type': 'directory' }, icon('buckets'), name(b.name)), 'lead'],
    ['Versioning', b => b.config ? versioning(b.config) : '–'],
    ['Object lock', b => b.config ? objectLock(b.config) : '–'],
  ], rows, b => b.name)));
}

// effects says in words all that a lifecycle rule does.
const effects = r => [
  r.days && `Objects expire after ${plural(r.days, 'day')}.`,
  r.date && `Objects expire from ${day(r.date * 1000)} on.`,
  r.noncurrent_days && `Earlier versions are deleted after ${plural(r.noncurrent_days, 'day')}${r.newer_noncurrent_versions ? `, except for the newest ${r.newer_noncurrent_versions}` : ''}.`,
  r.expired_delete_marker && 'Delete markers without versions are removed.',
  r.upload_days && `Unfinished uploads are aborted after ${plural(r.upload_days, 'day')}.`,
].filter(Boolean).join(' ');

const scope = r => [
  r.prefix ? name(r.prefix) : 'all keys', r.tags && sub('with the tags ', name(r.tags)),
  r.min_size > 0 && sub(`from ${size(r.min_size)}`), r.size_below > 0 && sub(`below ${size(r.size_below)}`),
];

function settingsOf(path) {
  const settings = new Loaded(() => get('bucket', { path }));
  const change = (text, dialog) => () => ask(dialog).then(after(settings, text));
  const switchVersioning = enabled => change(`Versioning is ${enabled ? 'enabled' : 'suspended'}.`, {
    title: `${enabled ? 'Enable' : 'Suspend'} versioning?`, confirm: enabled ? 'Enable' : 'Suspend',
    text: enabled ? 'What is replaced or deleted is kept as an earlier version, and uses space until a lifecycle rule removes it.' : 'Existing versions stay. Later writes replace each other.',
    act: () => post('bucket/versioning', { path, enabled }),
  });
  const lock = ({ default_retention: r = {} }) => change('Object lock is set.', {
    title: 'Set object lock', text: 'Object lock cannot be turned off again. In compliance mode nobody can delete a version before its time, not even an administrator.', confirm: 'Set the lock', danger: true,
    fields: [
      { name: 'mode', label: 'Default retention of new versions', value: r.mode ?? '', options: [['', 'None'], ['governance', 'Governance'], ['compliance', 'Compliance']] },
      { ...days('days', 'Days'), value: r.days ?? (r.years && 365 * r.years) },
    ],
    act: values => post('bucket/lock', { path, ...values }),
  });
  const addRule = change('The rule is added.', {
    title: 'New lifecycle rule', text: 'It applies to what is there already, too. Leave empty what it should not do.', confirm: 'Add the rule',
    fields: [
      { name: 'id', label: 'Name', required: true }, { name: 'prefix', label: 'Prefix of the keys', hint: 'Empty for the whole bucket' },
      days('days', 'Days until an object expires', 'Without versioning it is then deleted permanently.'),
      days('noncurrent_days', 'Days until an earlier version is deleted'), days('upload_days', 'Days until an unfinished upload is aborted'),
    ],
    act: values => post('bucket/rules', { path, ...values }),
  });
  const removeRule = rule => change('The rule is removed.', {
    title: 'Remove the rule?', text: effects(rule), confirm: 'Remove the rule', act: () => post('bucket/rules/remove', { path, rule: JSON.stringify(rule) }),
  });
  const editPolicy = policy => change('The policy is saved.', {
    title: 'Bucket policy', confirm: 'Save the policy', fields: [{ name: 'policy', label: 'JSON, as for S3', rows: 12, value: policy, hint: 'An empty text removes the policy.' }],
    act: values => put('bucket/policy', { path }, values.policy),
  });
  settings.load();
  return () => settings.show(({ config, lifecycle, policy, no_policy }) => [
    card('Protection', [
      config.versioning !== 'enabled' ? button('Enable versioning', switchVersioning(true)) : !config.object_lock && button('Suspend versioning', switchVersioning(false)),
      config.versioning === 'enabled' && button('Set object lock', lock(config)),
    ], facts([['Versioning', versioning(config)], ['Object lock', objectLock(config)]])),
    card('Lifecycle', button('New rule', addRule), lifecycle?.length ? table([
      ['Rule', r => [h('strong', name(r.id ?? 'unnamed')), r.disabled && [' ', badge('plain', 'disabled')]], 'lead'],
      ['For', scope],
      ['Effect', effects, 'wide'],
      ['Actions', r => button('Remove', removeRule(r)), 'actions'],
    ], lifecycle, JSON.stringify) : empty('Nothing expires.')),
    card('Policy', !no_policy && button('Edit the policy', editPolicy(policy)), policy
      ? h('pre.preview', { tabindex: 0, role: 'region', 'aria-label': 'Text of the policy' }, policy)
      : empty(no_policy ?? 'There is none, so the grants of each key decide.')),
  ]);
}

export function bucket(query) {
  const path = query.get('path') ?? '', prefix = query.get('prefix') ?? '';
  const pages = new Pages('objects', { path, prefix });
  const settings = !prefix && settingsOf(path);
  const toggle = () => pages.begin('objects', { path, prefix, deleted: !pages.query.deleted });
  const entry = o => h('a.entry', { href: o.prefix ? link('bucket', { path, prefix: o.key }) : link('object', { path, key: o.key }), 'data-type': o.prefix ? 'directory' : 'file' },
    icon(o.prefix ? 'directory' : 'file'), name(o.key.slice(prefix.length) || o.key));
  return () => [
    h('div.toolbar', trail(path, prefix), h('div.tools',
      h('a.button', { href: link('files', { path }) }, 'As files'), h('a.button', { href: link('storage', { path }) }, 'Storage policy'))),
    card('Objects', button(pages.query.deleted ? 'Hide deleted' : 'Show deleted', toggle), pages.rows('There is no object here.', rows => table([
      ['Key', o => [entry(o), o.delete_marker && [' ', badge('plain', 'deleted')]], 'lead'],
      ['Size', o => !o.prefix && !o.delete_marker && size(o.size), 'number'],
      ['Changed', o => !o.prefix && moment(o.mtime), 'number'],
    ], rows, o => o.key))),
    settings && settings(),
  ];
}

// usualEndpoint is where the server that serves this page has S3.
const usualEndpoint = () => `${location.protocol}//${location.hostname}:${!location.port || location.port === '8000' ? 9100 : Number(location.port) + 3}`;

async function share(path, { key, version_id, latest }) {
  const made = await ask({
    title: 'Create a link', confirm: 'Create the link', text: 'Whoever has the link can download this with your rights, until it expires or your key is renewed.',
    fields: [
      { name: 'seconds', label: 'Valid for', value: '86400', options: [['900', '15 minutes'], ['3600', '1 hour'], ['86400', '1 day'], ['604800', '7 days']] },
      { name: 'endpoint', label: 'Address of the S3 gateway', value: localStorage.getItem('endpoint') ?? usualEndpoint(), required: true },
      { name: 'region', label: 'Region', value: localStorage.getItem('region') ?? 'us-east-1', required: true },
    ],
    act: async values => {
      const answer = await post('presign', { path, key, version: !latest && version_id, ...values });
      for (const setting of ['endpoint', 'region']) localStorage.setItem(setting, values[setting]);
      return answer;
    },
  });
  if (made) await ask({ title: 'The link', confirm: 'Done', fields: [{ name: 'link', label: 'Presigned URL', value: made.url, rows: 7, readonly: true }] });
}

export function object(query) {
  const path = query.get('path') ?? '', key = query.get('key') ?? '';
  const pages = new Pages('versions', { path, key });
  const restore = v => ask({
    title: 'Restore this version?', text: `A copy of the version of ${moment(v.mtime)} becomes the current one.`, confirm: 'Restore',
    act: () => post('versions/restore', { path, key, version: v.version_id }),
  }).then(after(pages, 'The version is restored.'));
  const locks = ({ lock }) => h('div.chips', lock.mode && badge('plain', `${lock.mode} until ${day(lock.until)}`), lock.hold && badge('busy', 'legal hold'), !lock.mode && !lock.hold && 'none');
  return () => [
    h('div.toolbar', trail(path, key)),
    card('Versions, newest first', null, pages.rows('There is no such object.', rows => table([
      ['Version', v => [h('code', v.version_id), ' ', v.latest && badge('good', 'current'), ' ', v.delete_marker && badge('plain', 'delete marker')], 'lead'],
      ['Size', v => !v.delete_marker && size(v.size), 'number'],
      ['Written', v => moment(v.mtime)],
      ['Lock', v => !v.delete_marker && locks(v), 'wide'],
      ['Actions', v => !v.delete_marker && [!v.latest && button('Restore', () => restore(v)), button('Link', () => share(path, v))], 'actions'],
    ], rows, v => v.version_id)), note('A link to the current version follows later changes of the object.')),
  ];
}
