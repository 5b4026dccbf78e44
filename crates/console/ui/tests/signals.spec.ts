// Errors, Logs and Traces.
import { readFileSync } from 'node:fs';
import { button, card, checkAccessibility, expect, link, loaded, open, test } from './console';
import { replay, sendLogs } from './stack/telemetry';

test('an error shows its stack, and can be resolved', async ({ page }) => {
  await open(page, 'errors', { service: 'payment' });
  await page.getByRole('link', { name: /NullPointerException/ }).click();
  await expect(page.getByRole('dialog')).toContainText('at shop.payment.Charges.charge');
  await checkAccessibility(page);
  await button(page, 'Resolve').click();
  await button(page, 'Reopen').click();
  await expect(button(page, 'Resolve')).toBeVisible();
});

test('logs are searched by words, narrowed by fields and patterns, and lead to their trace', async ({
  page,
}) => {
  const rows = page.locator('.log-row');
  await open(page, 'logs');
  await loaded(page);
  await page.keyboard.press('/');
  await page.keyboard.type('ITEM -price');
  await page.keyboard.press('Enter');
  await expect(rows.first()).toContainText('item added product=');
  await button(page, 'Only service_name = cart').click();
  await link(page, 'Patterns').click();
  await page.getByRole('button', { name: /^Only .*kettle/ }).click();
  await loaded(page);
  await expect(rows.first()).toContainText('kettle');
  await expect(rows.filter({ hasNotText: 'kettle' })).toHaveCount(0);

  await rows.first().getByText('item added').selectText();
  await rows.first().dispatchEvent('click');
  await expect(page.getByRole('dialog')).toHaveCount(0);
  await page.keyboard.press('j');
  await page.keyboard.press('Enter');
  await button(page, 'Surrounding lines').click();
  await expect(page.locator('.surrounding-lines [aria-current=true]')).toContainText('item added');
  await link(page, 'Open the trace').click();
  await expect(card(page, 'Selected span')).toContainText('kettle');
});

test('a live tail shows new lines, and an export keeps formulas as text', async ({ page }) => {
  await open(page, 'logs', { service: 'tailed', view: 'live' });
  await expect(page.getByText('Live', { exact: true })).toBeVisible();
  await sendLogs('tailed', ['=1+1 <img src=x onerror=alert(1)>']);
  await expect(page.locator('.log-row')).toContainText('<img src=x');

  await button(page, 'Live tail').click();
  const download = page.waitForEvent('download');
  await button(page, 'Export CSV').click();
  expect(readFileSync(await (await download).path(), 'utf8')).toContain(`"'=1+1 `);
});

test('a box in the heatmap names what sets its requests apart', async ({ page }) => {
  await open(page, 'traces', { service: 'cart' });
  await loaded(page);
  const area = (await page
    .getByRole('img', { name: 'Requests by time and duration' })
    .boundingBox())!;
  await page.mouse.move(area.x + area.width / 2, area.y + 3);
  await page.mouse.down();
  await page.mouse.move(area.x + area.width, area.y + 3);
  await page.mouse.up();
  await expect(card(page, 'What sets them apart')).toContainText('product.id = flag');
  await expect(card(page, 'Selected requests')).toContainText('no price');
});

test('the pages show what real Java, Python and Node agents sent', async ({ page }, {
  project,
}) => {
  const tenant = 'team';
  const picture = (name: string) =>
    page.screenshot({ path: `${project.outputDir}/pages/recorded-${name}.png`, fullPage: true });
  for (const service of ['orders', 'billing', 'search']) {
    await replay(`${service}-traffic`, tenant);
    await open(page, `services/${service}`, { tenant, from: 'now-5m', order: 'failed' });
    await loaded(page);
    await picture(service);
    await card(page, 'Endpoints, by total time')
      .getByRole('row')
      .filter({ has: page.locator('.bad') })
      .first()
      .getByRole('link')
      .click();
    await card(page, 'Traces').getByRole('row').nth(1).getByRole('link').click();
    await expect(card(page, 'Selected span').locator('.failure')).toBeVisible();
    await expect(card(page, 'Selected span')).not.toContainText('This span failed.');
    await loaded(page);
    await picture(`${service}-trace`);
  }
});
