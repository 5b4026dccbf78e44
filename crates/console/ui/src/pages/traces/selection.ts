// The requests that the reader has selected in the heatmap, or with the fields beside it.
import { sqlTime } from '~/query/quote';
import { IS_FAILED } from '~/query/spans';
import { parseTime } from '~/state/range';
import type { Params } from '~/state/route';

export interface Selection {
  since?: number;
  until?: number;
  /** Milliseconds. */
  min?: number;
  max?: number;
  failed?: boolean;
}

export function readSelection(params: URLSearchParams): Selection {
  const time = (name: string) => parseTime(params.get(name) ?? '', 0);
  const duration = (name: string) => {
    const value = Number(params.get(name));
    return value > 0 && Number.isFinite(value) ? value : undefined;
  };
  return {
    since: time('since'),
    until: time('until'),
    min: duration('min'),
    max: duration('max'),
    failed: params.has('failed'),
  };
}

export function selectionParams({ since, until, min, max, failed }: Selection): Params {
  return { since, until, min, max, failed: failed ? 1 : undefined };
}

export function selectionSql({ since, until, min, max, failed }: Selection): string[] {
  const conditions = [];
  if (since !== undefined) conditions.push(`start_time >= ${sqlTime(since)}`);
  if (until !== undefined) conditions.push(`start_time < ${sqlTime(until)}`);
  if (min !== undefined) conditions.push(`duration_ns >= ${min * 1e6}`);
  if (max !== undefined) conditions.push(`duration_ns < ${max * 1e6}`);
  if (failed) conditions.push(IS_FAILED);
  return conditions;
}
