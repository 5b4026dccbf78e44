import type { Range } from '~/state/range';
import { hasStatus, requestJson, type Call, type Fields } from './client';
import type { Labels, Series } from './series';

export interface AnyValue {
  stringValue?: string;
  intValue?: string | number;
  doubleValue?: number;
  boolValue?: boolean;
  bytesValue?: string;
  arrayValue?: { values?: AnyValue[] };
  kvlistValue?: { values?: Attribute[] };
}

export interface Attribute {
  key: string;
  value?: AnyValue;
}

export interface OtlpSpan {
  spanId: string;
  parentSpanId?: string;
  name?: string;
  kind?: number;
  startTimeUnixNano?: string;
  endTimeUnixNano?: string;
  attributes?: Attribute[];
  status?: { code?: number; message?: string };
  events?: { name?: string; timeUnixNano?: string; attributes?: Attribute[] }[];
  links?: { traceId: string; spanId: string }[];
}

export interface OtlpTrace {
  resourceSpans: { resource?: { attributes?: Attribute[] }; scopeSpans: { spans: OtlpSpan[] }[] }[];
}

export interface TraceSummary {
  traceID: string;
  rootServiceName?: string;
  rootTraceName?: string;
  startTimeUnixNano: string;
  durationMs?: number;
  serviceStats?: Record<string, { spanCount: number; errorCount?: number }>;
}

export interface Dependency {
  parent: string;
  child: string;
  callCount: number;
}

export function attributeLabels(attributes: Attribute[] = []): Labels {
  return Object.fromEntries(attributes.map(({ key, value }) => [key, valueText(value)]));
}

/** Returns `null` if no span of the trace is stored. */
export async function loadTrace(call: Call, id: string): Promise<OtlpTrace | null> {
  try {
    return await requestJson<OtlpTrace>(call, `api/traces/${encodeURIComponent(id)}`);
  } catch (error) {
    if (hasStatus(error, 404)) return null;
    throw error;
  }
}

export async function searchTraces(
  call: Call,
  q: string,
  range: Range,
  limit: number,
): Promise<TraceSummary[]> {
  const params = { q, limit, spss: 1, ...inWholeSeconds(range) };
  return (
    (await requestJson<{ traces?: TraceSummary[] }>(call, 'api/search', { params })).traces ?? []
  );
}

export async function traceRange(
  call: Call,
  q: string,
  range: Range,
  step: number,
): Promise<Series[]> {
  interface Answer {
    series?: { labels?: Attribute[]; samples?: { timestampMs: string; value?: number }[] }[];
  }
  const params = { q, step: `${step / 1000}s`, exemplars: 0, ...inWholeSeconds(range) };
  const answer = await requestJson<Answer>(call, 'api/metrics/query_range', { params });
  return (answer.series ?? []).map(({ labels, samples = [] }) => ({
    labels: attributeLabels(labels),
    points: samples.map((sample) => [Number(sample.timestampMs), Number(sample.value ?? 0)]),
  }));
}

/** Returns attribute names with their scope, as TraceQL writes them. */
export async function traceAttributes(call: Call, range: Range): Promise<string[]> {
  const answer = await requestJson<{ scopes: { name: string; tags: string[] }[] }>(
    call,
    'api/v2/search/tags',
    { params: inWholeSeconds(range) },
  );
  return answer.scopes.flatMap(({ name, tags }) =>
    tags.map((tag) => (name === 'intrinsic' ? tag : `${name}.${tag}`)),
  );
}

export async function traceAttributeValues(
  call: Call,
  name: string,
  range: Range,
): Promise<string[]> {
  const path = `api/v2/search/tag/${encodeURIComponent(name)}/values`;
  const answer = await requestJson<{ tagValues?: { value: string }[] }>(call, path, {
    params: { ...inWholeSeconds(range), limit: 200 },
  });
  return (answer.tagValues ?? []).map(({ value }) => value);
}

export async function serviceDependencies(call: Call, range: Range): Promise<Dependency[]> {
  const params = { endTs: range.to, lookback: range.to - range.from };
  return (await requestJson<{ data: Dependency[] }>(call, 'jaeger/api/dependencies', { params }))
    .data;
}

function inWholeSeconds(range: Range): Fields {
  return { start: Math.floor(range.from / 1000), end: Math.ceil(range.to / 1000) };
}

function valueText(value: AnyValue = {}): string {
  if (value.arrayValue) return `[${(value.arrayValue.values ?? []).map(valueText).join(', ')}]`;
  if (value.kvlistValue) return JSON.stringify(attributeLabels(value.kvlistValue.values));
  return String(
    value.stringValue ??
      value.intValue ??
      value.doubleValue ??
      value.boolValue ??
      value.bytesValue ??
      '',
  );
}
