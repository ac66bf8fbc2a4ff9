// The views of who may do what: keys and temporary credentials.

import { post } from './api.js';
import { h, ask, badge, button, card, copyable, facts, iconButton, link, name, note, sub, table } from './dom.js';
import { moment } from './format.js';
import { applicationKey, renewExpiring, showForS3 } from './s3.js';
import { Pages, after, attempt, has, say, state } from './state.js';

const grantsField = () => ({
  name: 'grants', label: 'Grants, one per line', rows: 3, required: true,
  hint: has('admin') ? 'Like write:/home/alice. There are read:PATH, add:PATH, write:PATH, own:PATH, backup:PATH, all-users, metrics and admin.'
    : 'You can give read:PATH, add:PATH and write:PATH, for paths that you own.',
});
const lines = text => text.split('\n').map(line => line.trim()).filter(Boolean);

const fixedChip = grant => h('span.chip.fixed', name(grant)); // of a rule, which `dfs admin oidc` changes, or the last admin's

const isLockedIn = k => k.last_admin && k.id === state.identity.key.id;

// imported lists the access keys that 'dfs admin key import' has brought, if there are any.
function imported() {
  const pages = new Pages('credentials', {});
  const remove = ({ id }) => ask({
    title: 'Remove the access key?', text: [name(id), ' stops working at once.'], confirm: 'Remove', danger: true, act: () => post('credentials/remove', { id }),
  }).then(done => done && pages.load());
  const show = () => (pages.error || pages.value?.rows.length > 0 || pages.cursors.length > 1) && card('Imported access keys', null, pages.rows('There are no more.', rows => table([
    ['Access key ID', c => [h('strong', name(c.id)), c.session_policy && sub('has a policy of its own'), c.lost && badge('bad', 'has to be imported again')], 'lead'],
    ['Stands for', c => c.key],
    ['Expires', c => moment(c.expires) || 'never'],
    ['Actions', c => button('Remove', () => remove(c)), 'actions'],
  ], rows, c => c.id)));
  return { show, load: () => pages.load() };
}

// origin tells where a federated user comes from. All of it is the provider's text.
const origin = ({ provider, sub: subject, groups, name: fullName, email, email_verified: verified, last_login: login }) => [
  fullName && sub(name(fullName)),
  email && sub(name(email), !verified && ' (not verified)'),
  sub(`signs in with ${provider} as `, name(subject)),
  groups?.length > 0 && sub('groups: ', groups.map((group, i) => [i > 0 && ', ', name(group)])),
  login && sub('last login: ', moment(login)),
];

export function keys() {
  const accessKeys = has('admin') && imported();
  const pages = new Pages('keys', {});
  const reload = () => { pages.load(); if (accessKeys) accessKeys.load(); };
  const changed = async change => {
    if (!change) return;
    if (change.unreached?.length) say(`${change.unreached.join(', ')} will get this change when they are back.`, 'busy');
    if (change.warnings?.length) say(`Warning: ${change.warnings.join('; ')}.`, 'busy');
    reload();
    if (change.key) {
      await ask({
        title: `The key of ${change.id}`, text: `Give it to its user. In S3 it is the secret access key, and the access key ID is ${change.id}.`, confirm: 'Done',
        fields: [copyable({ name: 'made', label: 'Key', value: change.key, rows: 5 })],
      });
    }
  };
  const change = dialog => () => ask(dialog).then(changed);
  const add = change({
    title: 'New key', confirm: 'Create the key',
    fields: [{ name: 'id', label: 'Name', required: true }, grantsField(), { name: 'root', label: 'Root', hint: 'The directory that its holder sees as /. Leave it empty for the whole tree.' }],
    act: ({ id, grants, root }) => post('keys', { id, grant: lines(grants), root }),
  });
  const chip = ({ id }, grant) => h('span.chip', name(grant), iconButton('close', `Revoke ${grant} from ${id}`, change({
    title: 'Revoke the grant?', text: [`${id} loses `, name(grant), '.'], confirm: 'Revoke', danger: true, act: () => post('keys/revoke', { id, grant }),
  })));
  const toggle = ({ id, disabled }) => disabled
    ? button('Enable', change({ title: `Enable ${id}?`, text: 'It works again, with the grants that it has.', confirm: 'Enable', act: () => post('keys/enable', { id }) }))
    : button('Disable', change({
      title: `Disable ${id}?`, text: 'It stops working until you enable it, and so do its credentials and the keys that are listed as created by it.', confirm: 'Disable', danger: true, act: () => post('keys/disable', { id }),
    }));
  const userActions = ({ id, disabled, last_admin }) => [
    h('a.button', { href: link('credentials', { key: id }) }, 'Credentials'),
    !isLockedIn({ id, last_admin }) && toggle({ id, disabled }),
    !isLockedIn({ id, last_admin }) && button('Remove', change({
      title: `Remove ${id}?`, text: 'Its credentials end, and so do the keys that are listed as created by it. The user can sign in again: to prevent that, disable it instead.',
      confirm: 'Remove', danger: true, act: () => post('keys/remove', { id }),
    })),
  ];
  const renew = ({ id, expires }) => expires ? () => attempt(() => renewExpiring(id, expires, reload)) : change({
    title: `Renew ${id}?`, confirm: 'Renew', danger: true, act: () => post('keys/renew', { id }),
    text: 'Its holder gets a new key. The old one stops working, and so do all its S3 credentials, also imported ones. Keys that it has created stay valid.',
  });
  const keyActions = ({ id, disabled, expires, last_admin }) => [
    button('Grant', change({ title: `Add grants to ${id}`, confirm: 'Grant', fields: [grantsField()], act: ({ grants }) => post('keys/grant', { id, grant: lines(grants) }) })),
    id !== 'anonymous' && [
      !expires && button('S3 credentials', () => attempt(() => showForS3(id))),
      button('Renew', renew({ id, expires })),
    ],
    id !== 'anonymous' && !isLockedIn({ id, last_admin }) && [
      toggle({ id, disabled }),
      button('Remove', change({ title: `Remove ${id}?`, text: 'It stops working, and so do the keys that it created.', confirm: 'Remove', danger: true, act: () => post('keys/remove', { id }) })),
    ],
  ];
  const onsubmit = event => {
    event.preventDefault();
    pages.begin('keys', { text: new FormData(event.target).get('text') });
  };
  const search = () => h('form.search', { role: 'search', onsubmit },
    h('input', { type: 'search', name: 'text', 'aria-label': 'Key, name or address', placeholder: 'Key, name or address', autocomplete: 'off', autocapitalize: 'off' }),
    h('button', { type: 'submit' }, 'Find'));
  const nothing = () => pages.query.text ? 'No key, name or address has that text.' : 'Your key may not manage any key.';
  return () => [card('Keys and their grants', [button('New key', add), button('Key for an application', () => attempt(() => applicationKey(null, reload)), '.primary')], search(), pages.rows(nothing(), rows => table([
    ['Name', k => [
      h('strong', name(k.id)), k.id === 'anonymous' && sub('applies to everyone'), k.maker && sub(`created by ${k.maker}`), k.user && origin(k.user),
      k.access_key && sub('access key ID ', name(k.access_key)),
      k.expires && sub(`${Date.parse(k.expires) < Date.now() ? 'expired' : 'expires'} ${moment(k.expires)}`), isLockedIn(k) && sub('the last admin key, which has to stay'),
      k.lost && badge('bad', 'has to be renewed'), k.disabled && h('div', badge('bad', 'disabled')),
    ], 'lead'],
    ['Grants', k => [
      k.grants?.length ? h('div.chips', k.grants.map(grant => k.user || grant === 'admin' && isLockedIn(k) ? fixedChip(grant) : chip(k, grant))) : 'none',
      k.credential_grants && sub('running credentials also have: ', name(k.credential_grants.join(' ')), k.more_credential_grants && ' and more'),
    ], 'wide'],
    ['Root', k => name(k.root || '/')],
    ['Actions', k => k.user ? userActions(k) : keyActions(k), 'actions'],
  ], rows, k => k.id))), accessKeys && accessKeys.show()];
}

export function credentials(query) {
  const { key, user, temporary } = state.identity;
  const of = query.get('key');
  const pages = new Pages('temporary', { key: of });
  const end = ({ id }) => ask({
    title: 'End the credential?', text: `${id} stops working at once.`, confirm: 'End it', danger: true, act: () => post('temporary/end', { id }),
  }).then(after(pages, 'The credential has ended.'));
  const use = c => [c.login ? 'login' : 'S3 only', c.session_name && sub(name(c.session_name)), c.session_policy && sub('has a session policy')];
  return () => [
    !of && user && card('You', null, facts([
      ['User', [name(key.id), origin(user)]],
      ['Grants', h('div.chips', (key.grants ?? []).map(fixedChip))],
    ])),
    card(of ? `Temporary credentials of ${of}` : 'Temporary credentials', user && h('a.button', { href: '#/cli-login' }, 'Get one for the command line'), pages.rows('There are none.', rows => table([
      ['ID', c => [h('code', c.id), c.id === temporary?.id && [' ', badge('good', 'this tab')]], 'lead'],
      ['Acts as', c => name(c.key)],
      ['For', use],
      ['Issued', c => moment(c.created)],
      ['Expires', c => moment(c.expires)],
      ['Actions', c => c.id !== temporary?.id && button('End', () => end(c)), 'actions'],
    ], rows, c => c.id))),
    note('Each sign-in with a provider gets one, and so does each call of STS.'),
  ];
}
