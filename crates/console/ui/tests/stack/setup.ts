// Starts one server for all tests. The demo's shop fills its default tenant, and breaks the cart.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { startProxy } from './proxy';
import { freeAddresses, required, startServer } from './server';

const SHOP = fileURLToPath(new URL('../../../../../tests/demo/shop.py', import.meta.url));

export default async function setup() {
  const [chat] = (await freeAddresses(1)) as [string];
  const ruler = {
    telegram: { api_url: `http://${chat}`, chat_id: '1', bot_token_file: 'token' },
    // The shop's alert must outlast the tests, and its end must raise no other alert.
    pack: {
      error_window: '30m',
      overrides: [{ environment: 'demo', disable: ['ServiceDown', 'RequestsStopped'] }],
    },
  };
  // The external URL gives alerts a link with their id. Nothing opens it.
  const server = await startServer(
    { external_url: 'https://bonghwa.example', ruler },
    { token: '1:test' },
  );
  try {
    const flags = {
      api: server.url,
      'otlp-grpc': server.otlpGrpc,
      'otlp-http': `http://${server.otlpHttp}`,
      chat,
      visits: process.env.CONSOLE_VISITS ?? 600,
    };
    await promisify(execFile)(required('BONGHWA_PYTHON'), [
      '-B',
      SHOP,
      ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
    ]);
  } catch (error) {
    await server.stop();
    throw error;
  }

  // The shop has ended. Without a chat, the server would raise an alert about its deliveries.
  const telegram = createServer((_, answer) =>
    answer.end('{"ok":true,"result":{"message_id":1,"chat":{"id":1}}}'),
  );
  await once(telegram.listen(Number(chat.split(':')[1]), '127.0.0.1'), 'listening');
  const proxy = await startProxy(server.url);
  process.env.CONSOLE_URL = proxy.consoleUrl;
  process.env.SERVER_URL = server.url;

  return async () => {
    proxy.stop();
    telegram.close().closeAllConnections();
    await server.stop();
  };
}
