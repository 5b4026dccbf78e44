// Every request to the server passes through this module.
import { t } from '~/state/language';
import { route } from '~/state/route';
import { createStore } from '~/state/store';

/** The context of one view's requests. `notes` collects the reasons why an answer is incomplete. */
export interface Call {
  signal?: AbortSignal;
  notes?: string[];
}

export type Fields = Record<string, string | number | undefined>;

interface Options {
  method?: 'GET' | 'POST' | 'PUT' | 'DELETE';
  params?: Fields;
  /** A form has no limit on its length, unlike a URL. */
  form?: Fields;
  json?: unknown;
  yaml?: string;
  headers?: Record<string, string>;
}

export class ApiError extends Error {
  /** The HTTP status, or 0 if the server gave no answer. */
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export const connection = createStore<'up' | 'down' | 'signed-out'>('up');

/** The tenant to use if the URL names none. It is the caller's first tenant. */
export const defaultTenant = createStore('');

export function currentTenant(): string {
  return route.get().params.get('tenant') || defaultTenant.get();
}

/** The API lies one level above the console, wherever a proxy has put both. */
export function serverUrl(path: string, params: Fields = {}): URL {
  const url = new URL(`../${path}`, location.href);
  url.search = encodeFields(params).toString();
  return url;
}

export async function request(call: Call, path: string, options: Options = {}): Promise<Response> {
  const headers = new Headers({ accept: 'application/json', ...options.headers });
  // With this header, a 401 does not make the browser ask for a password itself.
  headers.set('X-Requested-With', 'XMLHttpRequest');
  if (currentTenant()) headers.set('X-Scope-OrgID', currentTenant());
  if (options.json !== undefined) headers.set('content-type', 'application/json');
  if (options.yaml !== undefined) headers.set('content-type', 'application/yaml');
  const body = options.form
    ? encodeFields(options.form)
    : (options.yaml ?? JSON.stringify(options.json));
  const method = options.method ?? (body === undefined ? 'GET' : 'POST');

  let response: Response;
  try {
    response = await fetch(serverUrl(path, options.params), {
      method,
      headers,
      body,
      signal: call.signal,
      redirect: 'manual',
    });
  } catch (error) {
    throw call.signal?.aborted ? error : serverIsDown();
  }
  // A proxy answers 502 for a server that is gone.
  if (response.status === 502) throw serverIsDown();
  // No API redirects. A proxy does, to its own sign-in.
  if (response.type === 'opaqueredirect') {
    connection.set('signed-out');
    throw new ApiError(401, t('The proxy asks for a sign-in.', '프록시가 로그인을 요구합니다.'));
  }
  if (response.status === 401) connection.set('signed-out');
  if (!response.ok) throw new ApiError(response.status, await errorText(response));

  const missing = response.headers.get('x-bonghwa-partial');
  if (missing)
    call.notes?.push(
      t(`This answer may be incomplete: ${missing}`, `결과가 일부 빠졌을 수 있습니다: ${missing}`),
    );
  return response;
}

export async function requestJson<T>(call: Call, path: string, options?: Options): Promise<T> {
  const response = await request(call, path, options);
  return (await response.json()) as T;
}

/** A browser cannot set headers on a WebSocket, so the tenant is a parameter. */
export function openSocket(path: string, params: Fields): WebSocket {
  const url = serverUrl(path, { ...params, tenant: currentTenant() || undefined });
  url.protocol = url.protocol.replace('http', 'ws');
  return new WebSocket(url);
}

export function hasStatus(error: unknown, ...statuses: number[]): boolean {
  return error instanceof ApiError && statuses.includes(error.status);
}

function serverIsDown(): ApiError {
  connection.set('down');
  return new ApiError(0, t('The server does not answer.', '서버가 응답하지 않습니다.'));
}

function encodeFields(fields: Fields): URLSearchParams {
  const given = Object.entries(fields).filter(([, value]) => value !== undefined);
  return new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
}

/** Some APIs report an error as JSON, and others as plain text. */
async function errorText(response: Response): Promise<string> {
  const text = (await response.text()).trim() || `HTTP ${response.status}`;
  try {
    const parsed = JSON.parse(text) as string | { error?: string };
    return typeof parsed === 'string' ? parsed : (parsed.error ?? text);
  } catch {
    return text;
  }
}
