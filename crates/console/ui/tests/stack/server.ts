// A real server process, on ports that the system picks.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect } from '@playwright/test';

export function required(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`Set ${name}. The README says to what.`);
  return value;
}

export async function freeAddresses(count: number): Promise<string[]> {
  const listeners = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(listeners.map((listener) => once(listener, 'listening')));
  const addresses = listeners.map(
    (listener) => `127.0.0.1:${(listener.address() as AddressInfo).port}`,
  );
  await Promise.all(listeners.map((listener) => once(listener.close(), 'close')));
  return addresses;
}

/** The server runs in a directory with `files`, so that `config` can name them. */
export async function startServer(config: object = {}, files: Record<string, string> = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'bonghwa-console-'));
  const [http, grpc, otlpGrpc, otlpHttp] = (await freeAddresses(4)) as [
    string,
    string,
    string,
    string,
  ];
  const url = `http://${http}`;
  const write = (name: string, text: string) => writeFileSync(join(directory, name), text);
  for (const [name, text] of Object.entries({ ...files, 'config.yaml': JSON.stringify(config) })) {
    write(name, text);
  }

  const flags = {
    config: 'config.yaml',
    'data-dir': 'data',
    'http-listen': http,
    'grpc-listen': grpc,
    'otlp-grpc-listen': otlpGrpc,
    'otlp-http-listen': otlpHttp,
  };
  const logPath = join(directory, 'log');
  const log = openSync(logPath, 'w');
  const child = spawn(
    resolve(required('BONGHWA_BIN')),
    ['serve', ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)],
    { cwd: directory, env: {}, stdio: ['ignore', log, log] },
  );
  const ended = once(child, 'exit');
  async function stop() {
    child.kill('SIGKILL');
    await ended;
    rmSync(directory, { recursive: true, force: true });
  }

  const isReady = () =>
    fetch(`${url}/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  try {
    await expect
      .poll(async () => child.exitCode !== null || (await isReady()), { timeout: 90_000 })
      .toBe(true);
    if (child.exitCode !== null)
      throw new Error(`The server ended:\n${readFileSync(logPath, 'utf8')}`);
  } catch (error) {
    await stop();
    throw error;
  }
  return { url, otlpGrpc, otlpHttp, write, stop };
}
