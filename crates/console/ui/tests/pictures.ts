// Renews the pictures of docs/console.md.
import { fileURLToPath } from 'node:url';
import { loaded, open, painted, test } from './console';
import { api } from './stack/telemetry';

test.use({ viewport: { width: 1280, height: 760 } });

test('pictures', async ({ page }) => {
  test.slow();
  async function picture(name: string) {
    await loaded(page);
    await page.mouse.move(0, 0);
    await painted(page);
    await page.screenshot({
      path: fileURLToPath(
        new URL(`../../../../docs/pictures/console-${name}.png`, import.meta.url),
      ),
    });
  }

  await open(page, '');
  await page.locator('td svg path[d^=M]').first().waitFor({ state: 'attached' });
  await picture('home');

  await open(page, 'services/payment');
  await picture('service');

  const query =
    "SELECT trace_id FROM spans WHERE status_message = 'the risk score is null' LIMIT 1";
  const [span] = await api<{ trace_id: string }[]>('/api/v1/sql', { query });
  await open(page, `traces/${span!.trace_id}`);
  await picture('trace');
  await open(page, 'rules/new', {
    lang: 'logql',
    q: '{service_name="payment"} | detected_level="error"',
  });
  await picture('rule');
  await open(page, 'send');
  await picture('send');
});
