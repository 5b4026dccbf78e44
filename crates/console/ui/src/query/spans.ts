// SQL over requests. It reads the stored spans, so it works with span metrics off.
import type { Range } from '~/state/range';
import { sqlString, sqlTime } from './quote';
import { scopeSql, type Scope } from './service';

export const IS_FAILED = "status_code = 'error'";
export const COUNT_FAILED = `count(*) FILTER (WHERE ${IS_FAILED})`;

export interface RequestFilter {
  scope: Scope;
  endpoint?: string;
}

export function timeSql(column: string, range: Range): string {
  return `${column} >= ${sqlTime(range.from)} AND ${column} < ${sqlTime(range.to)}`;
}

export function binSql(column: string, step: number): string {
  return `date_bin(INTERVAL '${Math.round(step / 1000)} seconds', ${column})`;
}

/** A percentile of the duration, in seconds. */
export function percentileSql(share: number): string {
  return `approx_percentile_cont(duration_ns / 1e9, ${share})`;
}

export function rowsSql(
  table: 'logs' | 'spans' | 'metrics',
  scope: Scope,
  range: Range,
  ...conditions: string[]
): string {
  const time = timeSql(table === 'spans' ? 'start_time' : 'time', range);
  return `FROM ${table}\nWHERE ${[time, ...scopeSql(scope), ...conditions].join('\n  AND ')}`;
}

/** Returns the FROM and WHERE clauses for the requests that services answered. */
export function requestsSql(
  { scope, endpoint }: RequestFilter,
  range: Range,
  ...conditions: string[]
): string {
  const named = endpoint === undefined ? [] : [`name = ${sqlString(endpoint)}`];
  return rowsSql('spans', scope, range, "kind IN ('server', 'consumer')", ...named, ...conditions);
}
