// Signing in and out. The session is a cookie that scripts cannot read.
import { queryClient } from './answer';
import { caller, loadCaller } from './caller';
import { connection, request, requestJson, serverUrl } from './client';

const RETURN_KEY = 'bonghwa-return-to';

export function signInMethods(): Promise<{ oidc: boolean }> {
  return requestJson({}, 'auth/methods');
}

/** Without a user name, the secret is a token. */
export async function signIn(username: string, secret: string) {
  const authorization = username ? `Basic ${base64(`${username}:${secret}`)}` : bearer(secret);
  await request({}, 'auth/sign-in', { method: 'POST', headers: { authorization } });
  await resume();
}

/** Goes on after a sign-in, here or in another tab. Fails if there is none. */
export async function resume() {
  const before = caller.get()?.caller;
  const found = await loadCaller();
  if (before && found.caller !== before) return forgetUser();
  connection.set('up');
  void queryClient.invalidateQueries();
}

/** A failure shows in the state of the connection. */
export async function signOut() {
  await request({}, 'auth/sign-out', { method: 'POST' });
  forgetUser();
}

/** The drafts and the answers on the page belong to the user who leaves. */
function forgetUser() {
  sessionStorage.clear();
  location.reload();
}

export function leaveForProvider() {
  sessionStorage.setItem(RETURN_KEY, location.hash);
  location.assign(serverUrl('auth/oidc/begin'));
}

/** Restores the page that was open before the provider's. Returns the code of a failed sign-in. */
function returnFromProvider(): string | null {
  const failure = new URLSearchParams(location.search).get('sign-in');
  const hash = sessionStorage.getItem(RETURN_KEY);
  sessionStorage.removeItem(RETURN_KEY);
  if (failure || hash)
    history.replaceState(null, '', location.pathname + (location.hash || (hash ?? '')));
  return failure;
}

export const providerFailure = returnFromProvider();

/** A token is ASCII. Other text would make `fetch` throw, so it goes as a wrong token. */
function bearer(token: string): string {
  return `Bearer ${token.trim().replace(/[^!-~]/g, ' ')}`;
}

function base64(text: string): string {
  return btoa(String.fromCodePoint(...new TextEncoder().encode(text)));
}
