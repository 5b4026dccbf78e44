// A reverse proxy that serves the server under a path prefix, and nothing outside it.
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer, request, type ServerResponse } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { basename, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const DIST = fileURLToPath(new URL('../../../dist', import.meta.url));

export const PREFIX = '/tools/bonghwa';
const TYPES: Record<string, string> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.woff2': 'font/woff2',
  '.svg': 'image/svg+xml',
};
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self' 'unsafe-inline'",
  "img-src 'self' data:",
  "font-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'self'",
  "frame-ancestors 'none'",
].join('; ');

export async function startProxy(serverUrl: string, ownPort = 0) {
  const { hostname, port } = new URL(serverUrl);
  const proxy = createServer((incoming, outgoing) => {
    if (!incoming.url?.startsWith(`${PREFIX}/`)) return void outgoing.writeHead(404).end();
    const path = incoming.url.slice(PREFIX.length);
    if (process.env.CONSOLE_FROM_DIST === '1' && path.startsWith('/ui/'))
      return serveBuiltFile(path, outgoing);

    const forwarded = request(
      { hostname, port, path, method: incoming.method, headers: incoming.headers, agent: false },
      (answer) => {
        answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers));
      },
    );
    forwarded.on('error', () =>
      outgoing.headersSent ? outgoing.destroy() : outgoing.writeHead(502).end(),
    );
    outgoing.on('close', () => forwarded.destroy());
    incoming.pipe(forwarded);
  });

  proxy.on('upgrade', (incoming, socket) => {
    const upstream = connect(Number(port), hostname);
    const headers = Object.entries(incoming.headers).map(
      ([name, value]) => `${name}: ${value}\r\n`,
    );
    upstream.write(`GET ${incoming.url?.slice(PREFIX.length)} HTTP/1.1\r\n${headers.join('')}\r\n`);
    socket.pipe(upstream).pipe(socket);
    socket.on('error', () => upstream.destroy());
    upstream.on('error', () => socket.destroy());
  });

  await once(proxy.listen(ownPort, '127.0.0.1'), 'listening');
  return {
    consoleUrl: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${PREFIX}/ui/`,
    stop: () => proxy.close().closeAllConnections(),
  };
}

function serveBuiltFile(path: string, outgoing: ServerResponse) {
  const isAsset = path.startsWith('/ui/assets/');
  const file = isAsset ? join(DIST, 'assets', basename(path)) : join(DIST, 'index.html');
  if (!existsSync(file)) return void outgoing.writeHead(404).end();
  outgoing.writeHead(200, {
    'content-type': TYPES[extname(file)],
    'content-security-policy': POLICY,
    'cache-control': isAsset ? 'max-age=3600, immutable' : 'no-cache',
  });
  outgoing.end(readFileSync(file));
}
