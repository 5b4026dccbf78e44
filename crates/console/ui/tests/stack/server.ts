// A real server process, on ports that the system picks.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from '@playwright/test';

export function required(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`Set ${name}. The README says to what.`);
  return value;
}

export async function freeAddresses(count: number): Promise<string[]> {
  const listeners = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(listeners.map((listener) => once(listener, 'listening')));
  const addresses = listeners.map((listener) => `127.0.0.1:${(listener.address() as AddressInfo).port}`);
  await Promise.all(listeners.map((listener) => once(listener.close(), 'close')));
  return addresses;
}

/** `settings` become environment variables. `files` are written, and their paths become settings. */
export async function startServer(settings: Record<string, string>, files: Record<string, string>) {
  const directory = mkdtempSync(join(tmpdir(), 'bonghwa-console-'));
  const [http, grpc, otlpGrpc, otlpHttp] = (await freeAddresses(4)) as [string, string, string, string];
  const url = `http://${http}`;
  const env: NodeJS.ProcessEnv = { PATH: process.env.PATH, BONGHWA_EXTERNAL_URL: url, ...settings };
  for (const [name, text] of Object.entries(files)) {
    env[name] = join(directory, name);
    writeFileSync(env[name], text);
  }

  const flags = { 'data-dir': join(directory, 'data'), 'http-listen': http, 'grpc-listen': grpc, 'otlp-grpc-listen': otlpGrpc, 'otlp-http-listen': otlpHttp };
  const logPath = join(directory, 'log');
  const log = openSync(logPath, 'w');
  const child = spawn(required('BONGHWA_BIN'), ['serve', ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)], { env, stdio: ['ignore', log, log] });
  const ended = once(child, 'exit');
  async function stop() {
    child.kill('SIGKILL');
    await ended;
    rmSync(directory, { recursive: true, force: true });
  }

  const isReady = () => fetch(`${url}/ready`).then(({ ok }) => ok, () => false);
  try {
    await expect.poll(async () => child.exitCode !== null || (await isReady()), { timeout: 90_000 }).toBe(true);
    if (child.exitCode !== null) throw new Error(`The server ended:\n${readFileSync(logPath, 'utf8')}`);
  } catch (error) {
    await stop();
    throw error;
  }
  return { url, otlpGrpc, otlpHttp, stop };
}
