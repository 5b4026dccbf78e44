// A real OpenID Connect provider. Only its page for choosing an account is ours.
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import Provider from 'oidc-provider';

const MANY_GROUPS = Array.from({ length: 500 }, (_, at) => `department-${at}`);
const ACCOUNTS: Record<string, object> = {
  developer: {
    email: 'developer@shop.example',
    email_verified: true,
    groups: [...MANY_GROUPS, 'developers'],
  },
  unverified: { email: 'owner@shop.example', email_verified: false, groups: [] },
};

export const CLIENT = { client_id: 'bonghwa', client_secret: 'a secret/with+signs' };

/** `localhost` is another site than the console's `127.0.0.1`, as a provider is in real use. */
export async function startProvider(redirectUrl: string) {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const issuer = `http://localhost:${(server.address() as AddressInfo).port}`;
  const provider = new Provider(issuer, {
    clients: [{ ...CLIENT, redirect_uris: [redirectUrl] }],
    claims: { email: ['email', 'email_verified'], profile: ['groups'] },
    features: { devInteractions: { enabled: false } },
    pkce: { required: () => true },
    findAccount: (_, accountId) => ({
      accountId,
      claims: () => ({ sub: accountId, ...ACCOUNTS[accountId] }),
    }),
  });

  const protocol = provider.callback();
  server.on('request', (request, response) => {
    if (request.url?.startsWith('/interaction/')) void interact(provider, request, response);
    else void protocol(request, response);
  });
  return { issuer, stop: () => server.close().closeAllConnections() };
}

async function interact(provider: Provider, request: IncomingMessage, response: ServerResponse) {
  const accountId = new URL(request.url!, provider.issuer).searchParams.get('account');
  if (accountId === null) {
    const names = [...Object.keys(ACCOUNTS), 'cancel'];
    const links = names.map((name) => `<a href="?account=${name}">${name}</a>`);
    response.writeHead(200, { 'content-type': 'text/html' }).end(links.join(' '));
    return;
  }
  if (accountId === 'cancel')
    return provider.interactionFinished(request, response, { error: 'access_denied' });

  const grant = new provider.Grant({ accountId, clientId: CLIENT.client_id });
  grant.addOIDCScope('openid email profile');
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  return provider.interactionFinished(request, response, result);
}
