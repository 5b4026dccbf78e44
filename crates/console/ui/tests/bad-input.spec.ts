import { button, card, expect, link, loaded, open, test, withOwnServer } from './console';
import { startProxy } from './stack/proxy';
import { startServer } from './stack/server';
import { api, attributes, nanos, resource, sendLogs } from './stack/telemetry';

withOwnServer();

test('an empty server leads to Send data, which sees the first line arrive', async ({ page }) => {
  await open(page, '', { tenant: 'new' });
  await page.getByRole('main').getByRole('link', { name: 'Send data' }).click();
  await expect(page.getByText(/ENDPOINT=http:.*\/tools\/bonghwa/)).toBeVisible();
  await expect(card(page, 'Logs')).toContainText('Waiting');
  await sendLogs('first', ['hello'], 'new');
  await expect(card(page, 'Logs')).toContainText('first');
});

test('names with quotes and markup stay text, and a line of 256 KiB opens', async ({ page }) => {
  const service = `it's "<b>/\\ 주문 #?%`;
  await sendLogs(service, ['a.b* "'.padEnd(256 * 1024, 'x')], 'odd');
  await open(page, '', { tenant: 'odd' });
  await link(page, service).click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(service);
  await loaded(page);
  await page.getByRole('main').getByRole('link', { name: 'Logs', exact: true }).click();
  await page.getByRole('textbox', { name: 'Search the logs' }).fill('a.b* "xx');
  await button(page, 'Search').click();
  await loaded(page);
  await page.locator('.log-row').click();
  await expect(page.getByRole('dialog')).toContainText('Only the start is shown');
});

test('1,000 services and 10,000 series are cut, and the page says so', async ({ page }) => {
  const timeUnixNano = nanos(Date.now() - 60_000);
  const resourceLogs = Array.from({ length: 1000 }, (_, at) => ({
    resource: resource(`service-${at}`),
    scopeLogs: [{ logRecords: [{ timeUnixNano }] }],
  }));
  await api('/v1/logs', { resourceLogs }, 'many');
  await open(page, '', { tenant: 'many' });
  await expect(button(page, 'Show more (950 hidden)')).toBeVisible();
  await page.getByLabel('Find a service').fill('service-999');
  await expect(link(page, 'service-999')).toBeVisible();

  const dataPoints = Array.from({ length: 10_000 }, (_, at) => ({
    timeUnixNano,
    asDouble: at,
    attributes: attributes({ id: String(at) }),
  }));
  await api(
    '/v1/metrics',
    {
      resourceMetrics: [{ scopeMetrics: [{ metrics: [{ name: 'wide', gauge: { dataPoints } }] }] }],
    },
    'many',
  );
  await open(page, 'explore', { tenant: 'many', q: 'wide' });
  await expect(page.getByText('Only 100 of 10,000 series are drawn')).toBeVisible();
});

test('typed text outlives a reload and a server that goes away', async ({ page }) => {
  const server = await startServer();
  const proxy = await startProxy(server.url);
  const editor = page.getByRole('textbox', { name: 'PromQL query' });
  try {
    await page.goto(`${proxy.consoleUrl}#/explore`);
    await editor.fill('vector(2)');
    await page.reload();
    await expect(editor).toHaveText('vector(2)');
    await server.stop();
    await button(page, 'Run').click();
    await expect(page.getByText('The server cannot be reached')).toBeVisible();
    await expect(editor).toHaveText('vector(2)');
  } finally {
    proxy.stop();
    await server.stop();
  }
});
