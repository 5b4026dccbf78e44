// Sends OTLP to the tests' server.
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { required } from './server';

export async function api<T>(path: string, body?: unknown, tenant = 'default'): Promise<T> {
  const headers = { 'content-type': 'application/json', 'X-Scope-OrgID': tenant };
  const answer = await fetch(required('SERVER_URL') + path, {
    method: body ? 'POST' : 'GET',
    headers,
    body: JSON.stringify(body),
  });
  const text = await answer.text();
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${text}`);
  return JSON.parse(text || 'null') as T;
}

export const nanos = (ms: number) => String(BigInt(Math.round(ms * 1000)) * 1000n);

export const attributes = (values: Record<string, string>) =>
  Object.entries(values).map(([key, stringValue]) => ({ key, value: { stringValue } }));

export const resource = (service: string, others = {}) => ({
  attributes: attributes({ 'service.name': service, ...others }),
});

export function sendLogs(service: string, bodies: string[], tenant?: string) {
  const first = Date.now() - 1;
  const logRecords = bodies.map((stringValue, at) => ({
    timeUnixNano: nanos(first - at / 1000),
    severityNumber: 9,
    body: { stringValue },
  }));
  return api(
    '/v1/logs',
    { resourceLogs: [{ resource: resource(service), scopeLogs: [{ logRecords }] }] },
    tenant,
  );
}

/** Replays what a real agent sent, with its times moved so that it has just ended. */
export async function replay(name: string, tenant: string) {
  const text = gunzipSync(
    readFileSync(
      new URL(`../../../../../tests/story/team/recordings/${name}.json.gz`, import.meta.url),
    ),
  ).toString();
  const times = /(UnixNano":\s*")(\d{19})/g;
  const end = [...text.matchAll(times)].reduce(
    (latest, [, , time = '']) => (time > latest ? time : latest),
    '',
  );
  const shift = BigInt(nanos(Date.now() - 1000)) - BigInt(end);
  const moved = JSON.parse(
    text.replace(times, (_, key: string, time: string) => key + (BigInt(time) + shift)),
  ) as Exports | { exports: Exports };
  for (const [path, body] of Array.isArray(moved) ? moved : moved.exports)
    await api(path, body, tenant);
}

type Exports = [path: string, body: unknown][];
