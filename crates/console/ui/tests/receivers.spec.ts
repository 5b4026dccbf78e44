// A test message, and the error of a delivery.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { button, card, checkAccessibility, expect, link, test } from './console';
import { startProxy } from './stack/proxy';
import { startServer } from './stack/server';

test("a test message arrives, or the page shows the provider's refusal", async ({ page }, {
  project,
}) => {
  let isInChat = false;
  let received = '';
  const telegram = createServer((request, answer) => {
    void text(request).then((body) => {
      if (!isInChat) {
        const refusal = { ok: false, error_code: 400, description: 'Bad Request: chat not found' };
        return answer.writeHead(400).end(JSON.stringify(refusal));
      }
      received += body;
      return answer.end('{"ok":true,"result":{"message_id":1,"chat":{"id":1}}}');
    });
  });
  await once(telegram.listen(0, '127.0.0.1'), 'listening');
  const api_url = `http://127.0.0.1:${(telegram.address() as AddressInfo).port}`;
  const ruler = { telegram: { api_url, chat_id: '1', bot_token_file: 'token' } };
  const server = await startServer({ ruler }, { token: '1:test' });
  const proxy = await startProxy(server.url);
  try {
    // The ruler publishes its receivers soon after the start.
    const receivers = async () => (await fetch(`${server.url}/api/v2/receivers`)).text();
    await expect.poll(receivers).toContain('telegram');
    await page.goto(`${proxy.consoleUrl}#/receivers`);
    await button(page, 'Send a test message').click();
    await expect(page.getByText('The test is on its way to telegram.')).toBeVisible();
    await expect(card(page, 'Delivery errors')).toContainText('chat not found');
    await checkAccessibility(page);
    await page.screenshot({ path: `${project.outputDir}/pages/delivery-error.png` });

    await link(page, 'Firing').click();
    await link(page, 'See why').click();
    isInChat = true;
    await page.getByRole('textbox', { name: 'Service' }).fill('cart');
    await button(page, 'Send a test message').click();
    await expect.poll(() => received).toContain('Nothing is wrong');
    await expect(card(page, 'Delivery errors')).toContainText('No delivery is failing');
  } finally {
    proxy.stop();
    await server.stop();
    telegram.close().closeAllConnections();
  }
});
