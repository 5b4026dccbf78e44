// Renews the pictures of docs/console.md.
import { fileURLToPath } from 'node:url';
import { link, loaded, open, painted, test } from './console';
import { api } from './stack/telemetry';

test.use({ viewport: { width: 1280, height: 760 } });

test('pictures', async ({ page }) => {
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
  await picture('home');
  await link(page, 'Send data').click();
  await picture('send');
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
});
