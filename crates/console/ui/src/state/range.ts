// The time range that all pages share.
import { useMemo } from 'react';
import { now, setParams, useParams } from './route';
import { useStore } from './store';

/** Unix milliseconds. */
export interface Range {
  from: number;
  to: number;
}

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
export const DEFAULT_FROM = 'now-1h';

const UNITS: Record<string, number> = {
  ms: 1,
  s: SECOND,
  m: MINUTE,
  h: HOUR,
  d: DAY,
  w: 7 * DAY,
  M: 30 * DAY,
  y: 365 * DAY,
};
const STEPS = '1s 2s 5s 10s 15s 30s 1m 2m 5m 10m 15m 30m 1h 2h 3h 6h 12h'
  .split(' ')
  .map((step) => parseDuration(step)!);
const LATEST_TIME = Date.UTC(2200, 0);

/** Reads a duration such as `5m`, in milliseconds. */
export function parseDuration(text: string): number | undefined {
  const [, count, unit = ''] = /^(\d+)([a-zM]+)$/.exec(text) ?? [];
  const size = Object.hasOwn(UNITS, unit) ? UNITS[unit] : undefined;
  return size && Number(count) * size;
}

/** Reads `now`, `now-1h`, Unix milliseconds or an ISO date. */
export function parseTime(text: string, nowMs: number): number | undefined {
  let time = /^\d+$/.test(text) ? Number(text) : Date.parse(text);
  if (text === 'now') time = nowMs;
  if (text.startsWith('now-')) time = nowMs - (parseDuration(text.slice(4)) ?? NaN);
  return time >= 0 && time < LATEST_TIME ? time : undefined;
}

/** An invalid range becomes the last hour. */
export function resolveRange(fromText: string, toText: string, nowMs: number): Range {
  const to = parseTime(toText, nowMs) ?? nowMs;
  const from = parseTime(fromText, nowMs);
  return { from: from !== undefined && from < to ? from : to - HOUR, to };
}

export function useRange(): Range {
  const params = useParams();
  const nowMs = useStore(now);
  const from = params.get('from') ?? DEFAULT_FROM;
  const to = params.get('to') ?? 'now';
  return useMemo(() => resolveRange(from, to, nowMs), [from, to, nowMs]);
}

export function zoomTo(range: Range) {
  setParams({ from: Math.floor(range.from), to: Math.ceil(range.to) });
}

/** Returns a round step in milliseconds that gives at most this many points. */
export function stepFor(range: Range, points: number): number {
  const least = (range.to - range.from) / points;
  return STEPS.find((step) => step >= least) ?? Math.ceil(least / DAY) * DAY;
}

/** Returns the start of each step that overlaps the range. */
export function stepStarts(range: Range, step: number): number[] {
  const first = Math.floor(range.from / step) * step;
  return Array.from({ length: Math.ceil((range.to - first) / step) }, (_, at) => first + at * step);
}
