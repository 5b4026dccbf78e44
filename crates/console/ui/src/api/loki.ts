import type { Range } from '~/state/range';
import { requestJson, type Call, type Fields } from './client';
import { readSeries, type Labels, type Series, type SeriesData } from './series';

export interface LogLine {
  /** Tells lines apart within this tab. */
  key: number;
  /** Unix nanoseconds, which a number cannot hold exactly. */
  nanos: string;
  time: number;
  body: string;
  stream: Labels;
  metadata: Labels;
}

export interface Stream {
  stream: Labels;
  values: [string, string, { structuredMetadata?: Labels; parsed?: Labels }?][];
}

export interface LinePage {
  lines: LogLine[];
  cursor?: string;
}

export interface Pattern {
  pattern: string;
  level: string;
  samples: [number, number][];
}

export const ALL_STREAMS = '{service_name=~".+"}';

let nextKey = 0;

export function lineLabel(line: LogLine, name: string): string {
  return line.stream[name] ?? line.metadata[name] ?? '';
}

/** Returns the lines of all streams, the newest first. */
export function readLines(streams: Stream[]): LogLine[] {
  const lines = streams.flatMap(({ stream, values }) =>
    values.map(([nanos, body, extra]) => ({
      key: nextKey++,
      nanos,
      time: Number(nanos) / 1e6,
      body,
      stream,
      metadata: { ...extra?.structuredMetadata, ...extra?.parsed },
    })),
  );
  return lines.sort((a, b) => b.time - a.time);
}

export async function searchLines(
  call: Call,
  query: string,
  range: Range,
  page: { limit: number; cursor?: string; direction?: 'forward' },
): Promise<LinePage> {
  const answer = await load<{ result: Stream[] }>(call, 'query_range', {
    query,
    ...inNanos(range),
    ...page,
  });
  return { lines: readLines(answer.data.result), cursor: answer.cursor };
}

export async function logRange(
  call: Call,
  query: string,
  range: Range,
  step: number,
): Promise<Series[]> {
  // A point counts the lines before it, so the last point must lie at or after the range's end.
  const aligned = {
    from: Math.ceil(range.from / step) * step,
    to: Math.ceil(range.to / step) * step,
  };
  const answer = await load<SeriesData>(call, 'query_range', {
    query,
    ...inNanos(aligned),
    step: step / 1000,
  });
  return readSeries(answer.data);
}

export async function logInstant(call: Call, query: string, time: number): Promise<Series[]> {
  return readSeries((await load<SeriesData>(call, 'query', { query, time: nanosOf(time) })).data);
}

export async function logPatterns(
  call: Call,
  query: string,
  range: Range,
  step: number,
): Promise<Pattern[]> {
  return (await load<Pattern[]>(call, 'patterns', { query, ...inNanos(range), step: step / 1000 }))
    .data;
}

export async function logLabels(call: Call, range: Range): Promise<string[]> {
  return (await load<string[] | undefined>(call, 'labels', inNanos(range))).data ?? [];
}

export async function logLabelValues(
  call: Call,
  label: string,
  range: Range,
  query?: string,
): Promise<string[]> {
  const path = `label/${encodeURIComponent(label)}/values`;
  return (await load<string[] | undefined>(call, path, { query, ...inNanos(range) })).data ?? [];
}

export async function logBytesByService(call: Call, range: Range): Promise<Series[]> {
  const form = { query: ALL_STREAMS, targetLabels: 'service_name', limit: 1000, ...inNanos(range) };
  return readSeries((await load<SeriesData>(call, 'index/volume', form)).data);
}

export function nanosOf(time: number): string {
  return `${Math.floor(time)}000000`;
}

function inNanos(range: Range): Fields {
  return { start: nanosOf(range.from), end: nanosOf(range.to) };
}

async function load<T>(call: Call, path: string, form: Fields) {
  const headers = { 'X-Loki-Response-Encoding-Flags': 'categorize-labels' };
  const answer = await requestJson<{ data: T; cursor?: string; warnings?: string[] }>(
    call,
    `loki/api/v1/${path}`,
    { form, headers },
  );
  call.notes?.push(...(answer.warnings ?? []));
  return answer;
}
