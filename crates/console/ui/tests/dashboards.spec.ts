// Flows 3 and 4, and the built-in dashboards.
import { readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { button, card, checkAccessibility, expect, link, loaded, open, test } from './console';
import { api } from './stack/telemetry';

const fixture = (name: string) =>
  readFileSync(new URL(`dashboards/${name}.json`, import.meta.url), 'utf8');

async function drop(page: Page, text: string) {
  const dataTransfer = await page.evaluateHandle((content) => {
    const transfer = new DataTransfer();
    transfer.items.add(new File([content], 'dashboard.json'));
    return transfer;
  }, text);
  await page.locator('.drop-zone').dispatchEvent('drop', { dataTransfer });
}

async function valueOf(query: string): Promise<string> {
  const { data } = await api<{ data: { result: { value: [number, string] }[] } }>(
    `/api/v1/query?query=${encodeURIComponent(query)}`,
  );
  return data.result[0]!.value[1];
}

test.use({ viewport: { width: 1440, height: 1500 } });

test('a query goes onto a new dashboard, which is then edited and deleted', async ({ page }) => {
  await open(page, 'explore', { q: 'sum by (product_id) (shop_stock)' });
  await button(page, 'Add to a dashboard').click();
  await page.getByLabel('Panel title').fill('Stock');
  await page.getByLabel('Dashboard title').fill('Shop');
  await button(page, 'Add the panel').click();
  await expect(card(page, 'Stock').getByRole('button', { name: 'kettle' })).toBeVisible();

  await button(page, 'Edit').click();
  await button(page, 'Edit: Stock').click();
  await page.getByLabel('Type', { exact: true }).selectOption('bargauge');
  await checkAccessibility(page);
  await button(page, 'Done').click();
  await page.reload();
  await button(page, 'Save').click();
  await expect(button(page, 'Edit')).toBeVisible();
  await page.reload();
  await expect(card(page, 'Stock').locator('.bar-gauge')).toContainText('kettle');

  await button(page, 'Delete').click();
  await button(page, 'Delete for good').click();
  await expect(link(page, 'Bonghwa: logs')).toBeVisible();
  await loaded(page);
  await expect(link(page, 'Shop')).toHaveCount(0);
});

test("repeats, overrides and transformations show the API's values", async ({ page }, {
  project,
}) => {
  await open(page, 'dashboards');
  await drop(page, fixture('modern'));
  await expect(card(page, 'Report')).toContainText('The panel type "worldmap" is not supported.');
  await expect(card(page, 'Report')).toContainText(
    'http_server_requests_seconds_countTry http_server_request_duration_seconds_count',
  );
  const stock = await valueOf('last_over_time(shop_stock{product_id="kettle"}[1h])');
  await expect(card(page, 'Stock of kettle')).toContainText(`${stock} items`);
  await expect(card(page, 'Stock of drum')).toBeVisible();
  await expect(card(page, 'Products').getByRole('row', { name: /kettle/ })).toHaveText(
    `kettle${stock}${2 * Number(stock)}.0 EUR`,
  );
  await expect(card(page, 'Notes').getByRole('link')).toHaveText(['safe']);
  await loaded(page);
  await page.screenshot({ path: `${project.outputDir}/pages/imported-modern.png` });
  await checkAccessibility(page);

  await button(page, 'Save').click();
  await expect(button(page, 'Edit')).toBeVisible();
  expect(await api('/api/v1/dashboards/modern')).toMatchObject({
    dashboard: { unknownKey: 'kept' },
  });
});

test("the old rows show the API's values", async ({ page }) => {
  await open(page, 'dashboards');
  await drop(page, fixture('old-rows'));
  await expect(card(page, 'Report')).toContainText('2 of 2 panels');
  const stock = await valueOf('sum(last_over_time(shop_stock[1h]))');
  await expect(card(page, 'Total')).toContainText(stock);
  await button(page, 'Details 1').click();
  await expect(card(page, 'History').getByRole('row', { name: /stock/ })).toHaveText(
    `stock${stock}`,
  );
});

test('a broken dashboard and one of 20 MB each get a reason', async ({ page }) => {
  await open(page, 'dashboards');
  await drop(page, '{"panels": [');
  await expect(page.getByText('This is not valid JSON')).toBeVisible();

  const panels = [
    null,
    { type: 'graph', yaxes: 7 },
    { type: 'text', title: 'Sound', options: { content: 'still drawn' } },
  ];
  const buffer = Buffer.from(JSON.stringify({ panels, padding: 'x'.repeat(20e6) }));
  await page
    .getByLabel('Dashboard file')
    .setInputFiles({ name: 'large.json', mimeType: 'application/json', buffer });
  await expect(card(page, 'Report')).toContainText('Its options are broken.');
  await expect(card(page, 'Sound')).toContainText('still drawn');
  await button(page, 'Save').click();
  await expect(page.getByText('the server stores at most 4 MiB')).toBeVisible();
});

test('the built-in dashboards are supported, and those of the shop have data', async ({ page }, {
  project,
}) => {
  for (const name of ['services', 'logs', 'overview', 'jvm', 'resources', 'server']) {
    await open(page, `dashboards/bonghwa-${name}`, { from: 'now-15m' });
    await button(page, 'Report').click();
    await expect(card(page, 'Report')).toContainText(/(\d+) of \1 panels/);
    await loaded(page);
    await page.screenshot({ path: `${project.outputDir}/pages/built-in-${name}.png` });
    if (name === 'logs' || name === 'overview')
      await expect(page.getByText('No data', { exact: true })).toHaveCount(0);
  }
});
