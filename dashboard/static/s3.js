// The dialogs that hand out access over S3: a link to an object, and a key for an application.

import { get, post } from './api.js';
import { h, ask, base, choices, copyable, field, join, name, note, sentence } from './dom.js';
import { moment } from './format.js';
import { Loaded, attempt, has, say, state } from './state.js';

// usualEndpoint is a guess, for a cluster that does not know the gateway of a bucket.
const usualEndpoint = () => `${location.protocol}//${location.hostname}:${!location.port || location.port === '8000' ? 9100 : Number(location.port) + 3}`;

// findS3 resolves to {endpoint, region, ca, known, typed, seconds_left, remember}. What the viewer has typed, such as the
// address of a load balancer, counts for as long as the cluster's own answer stays the same.
async function findS3(path) {
  const cluster = await get('s3', { path });
  const item = `s3 address ${cluster.endpoint} ${cluster.region}`;
  const typed = JSON.parse(localStorage.getItem(item));
  return {
    ...cluster, endpoint: cluster.endpoint || usualEndpoint(), ...typed, known: Boolean(cluster.endpoint), typed: Boolean(typed),
    remember({ endpoint, region }) {
      if (endpoint === cluster.endpoint && region === cluster.region) localStorage.removeItem(item);
      else localStorage.setItem(item, JSON.stringify({ endpoint, region }));
    },
  };
}

// certificateNote offers the cluster's CA, without which clients refuse the gateway. Another address may have another certificate.
const certificateNote = (s3, advice) => s3.ca && s3.endpoint.startsWith('https:') && note(
  s3.known && !s3.typed ? "This address has a certificate from the cluster's own CA. " : "This address may have a certificate from the cluster's own CA. ",
  sentence(advice), ' ', h('a', { href: `data:application/x-pem-file,${encodeURIComponent(s3.ca)}`, download: 'ca.pem' }, 'Download ca.pem'));
const downloadAdvice = 'Browsers warn of that, and programs need the CA, as in `curl --cacert ca.pem`.';

const unknownEndpoint = 'The cluster does not know its S3 gateway: check this address.';

// lifetimes leaves out those that would outlast the viewer's sign-in, with which a link ends.
function lifetimes(left = Infinity) {
  const all = [[900, '15 minutes'], [3600, '1 hour'], [86400, '24 hours'], [604800, '7 days']];
  const holding = all.filter(([seconds]) => seconds <= left);
  return holding.length === all.length ? all : [...holding, [left, `Until your sign-in ends, ${moment(state.identity.temporary.expires)}`]];
}

// share shows a link at once, and signs it anew with each change of the form.
export async function share(path, key, version) {
  const s3 = await findS3(path);
  const options = lifetimes(s3.seconds_left);
  const [seconds] = options.findLast(([length]) => length <= 86400);
  const result = h('div');
  let turns = 0, edited = false, accepted;
  const sign = async values => {
    const turn = ++turns;
    accepted = null;
    result.querySelector('textarea')?.replaceChildren(); // so that the old link is not copied meanwhile
    const { url, failure } = await post('presign', { path, key, version, ...values }).catch(error => ({ failure: error.message }));
    if (turn !== turns) return;
    accepted = url && values;
    result.replaceChildren(url ? copyable({ name: 'link', label: 'Link', value: url, rows: 4 }) : h('p.failure', { role: 'alert' }, failure));
  };
  const oninput = ({ currentTarget: form }) => {
    edited = true;
    sign(Object.fromEntries(['seconds', 'endpoint', 'region'].map(input => [input, form.elements[input].value])));
  };
  await sign({ seconds, endpoint: s3.endpoint, region: s3.region });
  await ask({
    title: ['Share ', name(base(key))], confirm: 'Done', oninput,
    text: `Whoever has the link can download this, until it expires or ${state.identity.temporary ? 'you log out' : 'your key is renewed'}.`,
    fields: [
      choices({ name: 'seconds', label: 'Valid for', options, value: seconds }),
      result,
      certificateNote(s3, downloadAdvice),
      h('details', { open: !s3.known || s3.typed }, h('summary', 'Address and region'),
        field({ name: 'endpoint', label: 'Address of S3, as the recipient reaches it', value: s3.endpoint, hint: !s3.known && unknownEndpoint }),
        field({ name: 'region', label: 'Region', value: s3.region })),
    ].filter(Boolean),
  });
  if (edited && accepted) s3.remember(accepted);
}

export const shareButton = (path, key, label) => h('button', { type: 'button', 'aria-label': `Share ${label}`, onclick: () => attempt(() => share(path, key)) }, 'Share');

// sharing is for the pages of files. It returns the function that draws the button for a path, or for a name in
// it, if that is an object. A snapshot has no objects, and a name with ~s3~ is not its key.
export function sharing(path) {
  const found = new Loaded(() => get('bucket/of', { path }));
  found.load();
  return rest => {
    const key = [found.value?.key, rest].filter(Boolean).join('/');
    return found.value?.bucket && key && !/(^|\/)(\.snapshot\/|~s3~)/.test(key) && shareButton(found.value.bucket, key, rest ?? base(key));
  };
}

export async function showPublicAddress(path) {
  const s3 = await findS3(path);
  await ask({
    title: 'The bucket is public', confirm: 'Done', text: 'Each object is at this address, followed by its key.',
    fields: [copyable({ name: 'address', label: 'Address', value: `${s3.endpoint}/${base(path)}/`, hint: !s3.known && unknownEndpoint }), certificateNote(s3, downloadAdvice)].filter(Boolean),
  });
}

const showCredentials = (s3, key, text, ...more) => ask({
  title: `S3 credentials of ${key.id}`, text, confirm: 'Done',
  fields: [
    copyable({ name: 'endpoint', label: 'Endpoint', value: s3.endpoint, hint: !s3.known && unknownEndpoint }),
    copyable({ name: 'region', label: 'Region', value: s3.region }),
    copyable({ name: 'access', label: 'Access key ID', value: key.access_key }),
    copyable({ name: 'secret', label: 'Secret access key', value: key.secret }),
    ...more,
    certificateNote(s3, 'The application needs the CA, as in `AWS_CA_BUNDLE=ca.pem`.'),
  ].filter(Boolean),
});

export async function showForS3(id) {
  const [s3, key] = await Promise.all([findS3(), post('keys/reveal', { id })]);
  await showCredentials(s3, key, 'They have all the grants of the key, and do not expire.',
    copyable({ name: 'key', label: 'The key itself', value: key.key, rows: 3, hint: 'For the dashboard, the command line, WebDAV and SFTP. S3 takes it as the secret, too.' }));
}

const expiries = [[1, '24 hours'], [30, '30 days'], [90, '90 days'], [365, '1 year']];
const shownOnce = key => `They expire at ${moment(key.expires)}. Copy the secret now: it is shown only this once.`;

// renewExpiring replaces the access key pair of a key that expires. It calls renewed as soon as that is done.
export async function renewExpiring(id, expires, renewed) {
  const s3 = await findS3();
  const options = Date.parse(expires) > Date.now() ? [[0, `As before, at ${moment(expires)}`], ...expiries] : expiries;
  const key = await ask({
    title: `Renew ${id}?`, text: 'Its application gets a new secret. All earlier secrets of this key stop working.', confirm: 'Renew', danger: true,
    fields: [choices({ name: 'days', label: 'Expires', value: options[0][0], options })],
    act: ({ days }) => post('keys/renew', { id, days }),
  });
  if (!key) return;
  renewed();
  await showCredentials(s3, key, shownOnce(key));
}

// firstBuckets resolves to the paths of those that the viewer owns in a page of buckets, and to whether there are more.
async function firstBuckets() {
  const { rows, path, next } = await get('buckets');
  return { paths: rows.filter(row => row.owned).map(row => join(path, row.name)), more: Boolean(next) };
}

// applicationKey takes a bucket to tick, or null. It calls created as soon as there is a key.
export async function applicationKey(bucket, created) {
  const [s3, { paths, more }] = await Promise.all([findS3(bucket), firstBuckets()]);
  const buckets = [...new Set([bucket, ...paths])].filter(Boolean);
  if (!buckets.length) return say('There is no bucket that your key owns. A key for an application needs one.', 'busy');
  const key = await ask({
    title: 'Key for an application', confirm: 'Create the key',
    fields: [
      { name: 'id', label: 'Name', required: true, hint: 'Letters, digits, dots and hyphens, like shop' },
      choices({
        name: 'bucket', label: 'Buckets', several: true, value: bucket, options: buckets.map(path => [path, name(base(path))]),
        hint: more && 'For a bucket that is not listed, use this button on its page.',
      }),
      choices({ name: 'right', label: 'Rights', value: 'write', options: [['write', 'Read, write and delete'], ['read', 'Read only'], ['add', 'Only add new objects']] }),
      has('admin') ? choices({ name: 'days', label: 'Expires after', value: 0, options: [...expiries, [0, 'Never']] })
        : note('The key works until it is removed. Only an administrator can create one that expires.'),
    ],
    act: (values, form) => post('keys/application', { ...values, bucket: form.getAll('bucket') }),
  });
  if (!key) return;
  created?.();
  await showCredentials(s3, key, key.expires ? shownOnce(key) : 'Keys shows them again, under "S3 credentials".');
}
