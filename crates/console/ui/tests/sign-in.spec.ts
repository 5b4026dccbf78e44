// Passwords, tokens, a real OpenID Connect provider, and a proxy's header.
import { expect, test as withOtherSites, type Page } from '@playwright/test';
import { button, checkAccessibility, link, loaded, PHONE, test } from './console';
import { CLIENT, startProvider } from './stack/provider';
import { PREFIX, startProxy } from './stack/proxy';
import { freeAddresses, startServer } from './stack/server';

const READER =
  '{ name: reader, username: 독자, password: "pass:암호", tenants: [shop], rights: [read] }';
const OTHERS = [
  '{ name: agent, token: secret-of-the-agent, tenants: "*", rights: [write] }',
  '{ name: banker, token: secret-of-the-banker, tenants: [bank], rights: [read] }',
  '{ name: developers, group: developers, tenants: [shop], rights: [read, alerts] }',
  '{ name: owner, user: owner@shop.example, tenants: "*", rights: [read] }',
];
const callers = (entries: string[]) => `callers: [${entries.join(', ')}]`;

let server: Awaited<ReturnType<typeof startServer>>;
let proxy: Awaited<ReturnType<typeof startProxy>>;
let provider: Awaited<ReturnType<typeof startProvider>>;

test.beforeAll(async () => {
  const [address] = (await freeAddresses(1)) as [string];
  const redirect_url = `http://${address}${PREFIX}/auth/oidc/callback`;
  provider = await startProvider(redirect_url);
  const auth = {
    enabled: true,
    file: 'callers.yaml',
    oidc: { issuer: provider.issuer, redirect_url, ...CLIENT },
    proxy: { addresses: ['127.0.0.1'], groups_header: 'X-Forwarded-Groups' },
  };
  server = await startServer({ auth }, { 'callers.yaml': callers([READER, ...OTHERS]) });
  proxy = await startProxy(server.url, Number(address.split(':')[1]));
  await send('shop', 'cart');
  await send('bank', 'ledger');
});

test.afterAll(async () => {
  proxy.stop();
  provider.stop();
  await server.stop();
});

async function send(tenant: string, service: string) {
  const stream = { service_name: service };
  const answer = await fetch(`${server.url}/loki/api/v1/push`, {
    method: 'POST',
    headers: {
      authorization: 'Bearer secret-of-the-agent',
      'content-type': 'application/json',
      'X-Scope-OrgID': tenant,
    },
    body: JSON.stringify({ streams: [{ stream, values: [[`${Date.now()}000000`, service]] }] }),
  });
  expect(answer.ok).toBe(true);
}

async function signIn(page: Page, username: string, secret: string) {
  await page.getByLabel('User name').fill(username);
  await page.getByLabel('Password or token').fill(secret);
  await button(page, 'Sign in').click();
}

test('a password opens only its tenant, also for a live tail, until the sign-out', async ({
  page,
}, { project }) => {
  const refusal = page.waitForResponse(/whoami/);
  await page.goto(proxy.consoleUrl);
  expect(await (await refusal).headerValue('www-authenticate')).not.toContain('Basic');
  await signIn(page, '독자', 'wrong');
  await expect(page.getByRole('alert')).toContainText('not valid');
  await checkAccessibility(page);
  await page.screenshot({ path: `${project.outputDir}/pages/sign-in.png` });

  await signIn(page, '독자', 'pass:암호');
  await expect(link(page, 'cart')).toBeVisible();
  await loaded(page);
  await expect(link(page, 'ledger')).toHaveCount(0);
  expect(await page.evaluate(() => document.cookie)).toBe('');

  await page.goto(`${proxy.consoleUrl}#/?tenant=bank`);
  await expect(page.getByText('which caller reader may not use').first()).toBeVisible();
  await page.goto(`${proxy.consoleUrl}#/logs?view=live`);
  await expect(page.getByText('Live', { exact: true })).toBeVisible();
  await send('shop', 'tailed');
  await expect(page.locator('.log-row').filter({ hasText: 'tailed' })).toBeVisible();

  await button(page, 'Settings').click();
  await button(page, 'Sign out').click();
  await expect(page.getByRole('heading', { name: 'Sign in to Bonghwa' })).toBeVisible();
});

test('a removed caller is signed out, and the page keeps what was typed', async ({ page }, {
  project,
}) => {
  const editor = page.getByRole('textbox', { name: 'PromQL query' });
  await page.setViewportSize(PHONE);
  await page.goto(`${proxy.consoleUrl}#/explore`);
  await signIn(page, '독자', 'pass:암호');
  await editor.fill('vector(1)');
  await expect(button(page, 'Add to a dashboard')).toHaveCount(0);

  server.write('callers.yaml', callers(OTHERS));
  const status = async () =>
    (await page.request.get(`${proxy.consoleUrl}../api/v1/whoami`)).status();
  await expect.poll(status).toBe(401);
  await button(page, 'Run').click();
  await expect(page.getByRole('dialog', { name: 'Your sign-in has ended' })).toBeVisible();
  await checkAccessibility(page);
  await page.screenshot({ path: `${project.outputDir}/pages/sign-in-ended.png` });

  server.write('callers.yaml', callers([READER.replace('암호', 'new'), ...OTHERS]));
  const headers = { authorization: `Basic ${Buffer.from('독자:pass:new').toString('base64')}` };
  await expect
    .poll(async () => (await fetch(`${server.url}/api/v1/whoami`, { headers })).status)
    .toBe(200);
  await signIn(page, '독자', 'pass:new');
  await expect(page.getByRole('heading', { name: '1 result' })).toBeVisible();
  await expect(editor).toHaveText('vector(1)');

  // Another user gets the page without the first one's draft.
  await editor.fill('vector(2)');
  await page.context().clearCookies();
  await button(page, 'Refresh').click();
  await signIn(page, '', 'secret-of-the-banker');
  await expect(editor).toHaveText('vector(1)');
});

withOtherSites('a group at the provider leads back to the page that was open', async ({ page }) => {
  await page.goto(`${proxy.consoleUrl}#/explore?q=vector(1)`);
  await button(page, 'Use single sign-on').click();
  await link(page, 'developer').click();
  await expect(page.getByRole('heading', { name: '1 result' })).toBeVisible();
  await expect(button(page, 'Add to a dashboard')).toBeVisible();
  await expect(page.getByRole('banner')).toContainText('shop');
  await button(page, 'Settings').click();
  await expect(page.getByText('Signed in as developer@shop.example')).toBeVisible();
});

withOtherSites('a sign-in that fails at the provider says why', async ({ page }) => {
  await page.goto(proxy.consoleUrl);
  await button(page, 'Use single sign-on').click();
  await link(page, 'cancel').click();
  await expect(page.getByRole('alert')).toContainText('The provider did not sign you in');

  // The browser has begun a sign-in, but this answer belongs to another.
  await page.goto(`${proxy.consoleUrl}../auth/oidc/callback?code=a&state=b`);
  await expect(page.getByRole('alert')).toContainText('began at another address');

  await button(page, 'Use single sign-on').click();
  await link(page, 'unverified').click();
  await expect(page.getByRole('alert')).toContainText('Your account has no access');
});

test("a proxy's user needs no sign-in, and a stranger is told so", async ({ page }) => {
  await page.setExtraHTTPHeaders({ 'X-Forwarded-User': 'guest' });
  await page.goto(proxy.consoleUrl);
  await expect(page.getByRole('alert')).toContainText('user guest has no access');

  await page.setExtraHTTPHeaders({
    'X-Forwarded-User': 'guest',
    'X-Forwarded-Groups': 'staff,developers',
  });
  await page.reload();
  await expect(link(page, 'cart')).toBeVisible();
  await button(page, 'Settings').click();
  await expect(page.getByText('Signed in as guest')).toBeVisible();
  await expect(button(page, 'Sign out')).toHaveCount(0);

  // The proxy's own session ends.
  await page.route(/\/(api|auth)\//, (route) =>
    route.fulfill({ status: 302, headers: { location: provider.issuer } }),
  );
  await button(page, 'Refresh').click();
  await expect(button(page, 'Reload to sign in')).toBeVisible();
});
