// The dialogs that hand out access over S3: a link to an object, and a key for an application.

import { get, post } from './api.js';
import { h, ask, base, choices, copyable, field, join, name, note } from './dom.js';
import { moment } from './format.js';
import { has, say, state } from './state.js';

// usualEndpoint is a guess, for a cluster that does not know the gateway of a bucket.
const usualEndpoint = () => `${location.protocol}//${location.hostname}:${!location.port || location.port === '8000' ? 9100 : Number(location.port) + 3}`;

// findS3 resolves to {endpoint, region, known, seconds_left, remember}. What the viewer has typed, such as the
// address of a load balancer, counts for as long as the cluster's own answer stays the same.
async function findS3(path) {
  const cluster = await get('s3', { path });
  const item = `s3 ${cluster.endpoint} ${cluster.region}`;
  const typed = JSON.parse(localStorage.getItem(item));
  return {
    ...cluster, endpoint: cluster.endpoint || (localStorage.getItem('endpoint') ?? usualEndpoint()), ...typed, known: Boolean(cluster.endpoint), typed: Boolean(typed),
    remember({ endpoint, region }) {
      if (!endpoint || endpoint === cluster.endpoint && region === cluster.region) localStorage.removeItem(item);
      else localStorage.setItem(item, JSON.stringify({ endpoint, region }));
    },
  };
}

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
  let turns = 0;
  const sign = async values => {
    const turn = ++turns;
    result.querySelector('textarea')?.replaceChildren(); // so that the old link is not copied meanwhile
    const { url, failure } = await post('presign', { path, key, version, ...values }).catch(error => ({ failure: error.message }));
    if (turn !== turns) return;
    result.replaceChildren(url ? copyable({ name: 'link', label: 'Link', value: url, rows: 4 }) : h('p.failure', { role: 'alert' }, failure));
  };
  const oninput = ({ currentTarget: form }) => {
    const values = Object.fromEntries(['seconds', 'endpoint', 'region'].map(input => [input, form.elements[input].value]));
    s3.remember(values);
    sign(values);
  };
  await sign({ seconds, endpoint: s3.endpoint, region: s3.region });
  await ask({
    title: ['Share ', name(base(key))], confirm: 'Done', oninput,
    text: `Whoever has the link can download this, until it expires or ${state.identity.temporary ? 'you log out' : 'your key is renewed'}.`,
    fields: [
      choices({ name: 'seconds', label: 'Valid for', options, value: seconds }),
      result,
      h('details', { open: !s3.known || s3.typed }, h('summary', 'Address and region'),
        field({ name: 'endpoint', label: 'Address of S3, as the recipient reaches it', value: s3.endpoint, hint: !s3.known && unknownEndpoint }),
        field({ name: 'region', label: 'Region', value: s3.region })),
    ],
  });
}

export async function showPublicAddress(path) {
  const s3 = await findS3(path);
  await ask({
    title: 'The bucket is public', confirm: 'Done', text: 'Each object is at this address, followed by its key.',
    fields: [copyable({ name: 'address', label: 'Address', value: `${s3.endpoint}/${base(path)}/`, hint: !s3.known && unknownEndpoint })],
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
  ],
});

export async function showForS3(id) {
  const [s3, key] = await Promise.all([findS3(), post('keys/reveal', { id })]);
  await showCredentials(s3, key, 'They have all the grants of the key, and do not expire.',
    copyable({ name: 'key', label: 'The key itself', value: key.key, rows: 3, hint: 'For the dashboard, the command line, WebDAV and SFTP. S3 takes it as the secret, too.' }));
}

// firstBuckets resolves to the paths of a page of buckets, and to whether there are more.
async function firstBuckets() {
  const { rows, path, next } = await get('buckets');
  return { paths: rows.map(row => join(path, row.name)), more: Boolean(next) };
}

// applicationKey takes a bucket to tick, or null. It calls created as soon as there is a key.
export async function applicationKey(bucket, created) {
  const [s3, { paths, more }] = await Promise.all([findS3(bucket), firstBuckets()]);
  const buckets = [...new Set([bucket, ...paths])].filter(Boolean);
  if (!buckets.length) return say('There is no bucket that your key may see. A key for an application needs one.', 'busy');
  const key = await ask({
    title: 'Key for an application', confirm: 'Create the key',
    fields: [
      { name: 'id', label: 'Name', required: true, hint: 'Letters, digits, dots and hyphens, like shop' },
      choices({
        name: 'bucket', label: 'Buckets', several: true, value: bucket, options: buckets.map(path => [path, name(base(path))]),
        hint: more && 'For a bucket that is not listed, use this button on its page.',
      }),
      choices({ name: 'right', label: 'Rights', value: 'write', options: [['write', 'Read, write and delete'], ['read', 'Read only'], ['add', 'Only add new objects']] }),
      has('admin') ? choices({ name: 'days', label: 'Expires after', value: 0, options: [[1, '24 hours'], [30, '30 days'], [90, '90 days'], [365, '1 year'], [0, 'Never']] })
        : note('The key works until it is removed. Only an administrator can create one that expires.'),
    ],
    act: (values, form) => post('keys/application', { ...values, bucket: form.getAll('bucket') }),
  });
  if (!key) return;
  created?.();
  await showCredentials(s3, key, key.expires ? `They expire at ${moment(key.expires)}. Copy the secret now: it is shown only this once.` : 'Keys shows them again, under "S3 credentials".');
}
