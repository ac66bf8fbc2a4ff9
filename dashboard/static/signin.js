// Sign-in at an OpenID provider: the authorization code flow with PKCE. All that is pending stays in
// this tab, so any NameNode can finish what another has begun.

import { get, put } from './api.js';

const callbackPath = '/ui/callback';

const base64url = bytes => btoa(String.fromCharCode(...new Uint8Array(bytes))).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

export const providers = async () => (await get('signin/providers')).providers ?? [];

// askAgain has the provider ask for the account until a sign-in succeeds, in every tab. Else its
// session would sign in whoever has just logged out.
export const askAgain = () => localStorage.setItem('logged-out', 'true');

// withPrompt uses "login", which all OpenID providers must support. Google knows only
// "select_account", which others ignore or refuse.
function withPrompt(address) {
  const url = new URL(address);
  url.searchParams.set('prompt', url.hostname === 'accounts.google.com' ? 'select_account' : 'login');
  return url;
}

// leave goes to a provider. The ttl is in seconds, 0 for the default. The present view is returned to.
export async function leave(provider, ttl) {
  const pending = { provider, ttl, view: location.hash, state: random(), nonce: random(), verifier: random() };
  const challenge = base64url(await crypto.subtle.digest('SHA-256', new TextEncoder().encode(pending.verifier)));
  const { url } = await put('signin/authorize', {}, JSON.stringify({ provider, state: pending.state, nonce: pending.nonce, challenge, ttl_seconds: ttl }));
  if (!/^https?:\/\//i.test(url)) throw new Error(`The provider ${provider} names no web page to sign in at.`);
  sessionStorage.setItem('signin', JSON.stringify(pending));
  location.assign(localStorage.getItem('logged-out') ? withPrompt(url) : url);
}

export const isBack = () => location.pathname === callbackPath;

// finish takes the response of the provider out of the address bar and the history, and resolves to
// {credential, user, expires}.
export async function finish() {
  const response = new URLSearchParams(location.search);
  const pending = JSON.parse(sessionStorage.getItem('signin'));
  sessionStorage.removeItem('signin');
  history.replaceState(null, '', `/${pending?.view ?? ''}`);
  // Anybody can make a link that leads here, so nothing of it is used or shown before this.
  if (!pending || response.get('state') !== pending.state) throw new Error('This sign-in was not started in this tab, or is over. Sign in again.');
  const { provider, verifier, nonce, ttl } = pending;
  if (response.has('error')) {
    const reason = [response.get('error'), response.get('error_description')].filter(Boolean).join(': ');
    throw new Error(`The provider ${provider} has refused the sign-in (${reason.slice(0, 300)}).`);
  }
  if (!response.get('code')) throw new Error(`The provider ${provider} has sent no code. Sign in again.`);
  const issued = await put('signin/redeem', {}, JSON.stringify({ provider, code: response.get('code'), issuer: response.get('iss') ?? undefined, verifier, nonce, ttl_seconds: ttl }));
  localStorage.removeItem('logged-out');
  return issued;
}
