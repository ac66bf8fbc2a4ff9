// An OpenID provider for signin_test.go: node provider.mjs ISSUER REDIRECT_URI CLIENT_SECRET
// POST /rotate replaces its signing key, and POST /sessions turns its sessions on or off. Its accounts have no passwords.

import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import Provider from 'oidc-provider';

const [issuer, redirectURI, clientSecret] = process.argv.slice(2);

const accounts = {
  analyst: { preferred_username: 'analyst', groups: ['analysts', 'R&D <Berlin>'] },
  operator: { preferred_username: 'operator', groups: ['operators'] },
  visitor: { preferred_username: 'visitor', groups: ['<img src=x onerror=window.ran=1>'] },
};

let keepsSessions = false;

function newProvider() {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const provider = new Provider(issuer, {
    clients: [{ client_id: 'dfs', client_secret: clientSecret, redirect_uris: [redirectURI] }],
    jwks: { keys: [{ ...privateKey.export({ format: 'jwk' }), kid: randomUUID() }] },
    cookies: { keys: [randomUUID()], long: { sameSite: 'lax' } },
    claims: { profile: ['preferred_username'], groups: ['groups'] },
    conformIdTokenClaims: true, // so only UserInfo has those
    pkce: { required: () => true },
    features: { devInteractions: { enabled: false } }, // their pages load a font from the internet
    findAccount: (_, id) => accounts[id] && { accountId: id, claims: () => ({ sub: id, ...accounts[id] }) },
  });

  // Without a session, each login asks who it is.
  provider.use(async (ctx, next) => {
    if (!keepsSessions) ctx.req.headers.cookie = (ctx.req.headers.cookie ?? '').split('; ').filter(cookie => !cookie.startsWith('_session')).join('; ');
    await next();
  });
  return provider;
}

let provider = newProvider();

const form = `<!DOCTYPE html><title>Provider</title><link rel="icon" href="data:,"><h1>The provider</h1>
<form>${[...Object.keys(accounts), 'cancel'].map(id => `<button name="account" value="${id}">${id}</button>`).join(' ')}</form>`;

async function interact(request, response) {
  const accountId = new URL(request.url, issuer).searchParams.get('account');
  if (!accountId) return response.setHeader('Content-Type', 'text/html').end(form);
  if (accountId === 'cancel') {
    return provider.interactionFinished(request, response, { error: 'access_denied', error_description: 'The user has <b>cancelled</b>' });
  }
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

function serve(request, response) {
  if (request.url.startsWith('/interaction/')) return interact(request, response);
  if (request.url === '/sessions') keepsSessions = !keepsSessions;
  else if (request.url === '/rotate') provider = newProvider();
  else return provider.callback()(request, response);
  return response.end();
}

const { hostname, port } = new URL(issuer);
createServer({ keepAliveTimeout: 0 }, serve).listen(port, hostname); // it closes no connection that is about to be used
