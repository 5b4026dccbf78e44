// Flow 1: from the alarm to the failing span and its logs. All tests run behind a path prefix.
import type { Locator, Page } from '@playwright/test';
import { card, DESKTOP, expect, link, open, PHONE, test } from './console';
import { api } from './stack/telemetry';

async function followAlarm(page: Page, activate: (target: Locator) => Promise<void>) {
  await open(page, '', { from: 'now-15m' });
  await activate(page.getByRole('link', { name: / cart .*product\.id = flag/ }).first());
  await expect(page.getByRole('heading', { name: 'Likely cause' })).toBeInViewport();
  await activate(link(page, 'Open cart'));
  await activate(page.getByRole('link', { name: 'POST /cart/{user}/items' }));
  await activate(
    card(page, 'Traces').getByRole('row').filter({ hasText: 'no price' }).first().getByRole('link'),
  );

  await expect(card(page, 'Selected span')).toContainText('POST /cart/{user}/items');
  await expect(card(page, 'Selected span')).toContainText('flag');
  await expect(page.getByRole('button', { name: /ERROR no price for an item/ })).toBeInViewport();
  expect(page.url()).toContain('from=now-15m&env=demo');
}

for (const viewport of [DESKTOP, PHONE]) {
  test(`four clicks lead to the failing span at ${viewport.width} px`, async ({ page }) => {
    await page.setViewportSize(viewport);
    await followAlarm(page, (target) => target.click());
  });
}

test('the keyboard alone leads to the failing span', async ({ page }) => {
  await followAlarm(page, async (target) => {
    await expect(target).toBeVisible();
    for (let presses = 0; presses < 40; presses++) {
      await page.keyboard.press('Tab');
      if (await target.evaluate((element) => element === document.activeElement)) break;
    }
    await expect(target).toBeFocused();
    await page.keyboard.press('Enter');
  });
});

test("the id in a message's link opens the alert", async ({ page }) => {
  const [alert] = await api<{ generatorURL: string }[]>(
    '/api/v2/alerts?filter=service="cart"&filter=alertname="ErrorLogs"',
  );
  await open(page, `alerts/${alert!.generatorURL.split('/').at(-1)}`);
  await expect(page.getByRole('heading', { name: 'Error logs: cart' })).toBeVisible();

  await open(page, 'alerts/ended');
  await expect(page.getByRole('heading', { name: 'This alert is not firing' })).toBeVisible();
});
