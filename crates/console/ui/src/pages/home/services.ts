// The list of services, from all three signals.
import { useRangeAnswer } from '~/api/answer';
import type { Call } from '~/api/client';
import { sql } from '~/api/sql';
import { groupInto } from '~/format/group';
import { sqlTime } from '~/query/quote';
import { PARTS, SERVICE_COLUMNS, serviceKey, type Scope, type Service } from '~/query/service';
import { binSql, COUNT_FAILED, percentileSql, requestsSql, rowsSql } from '~/query/spans';
import { stepFor, stepStarts, type Range } from '~/state/range';

export interface ServiceSummary extends Service {
  /** Names only the parts that tell this service from others of its name. */
  scope: Scope;
  requests: number;
  failed: number;
  errorLines: number;
  p95?: number;
  /** The p95 of the same length of time, just before the range. */
  earlierP95?: number;
}

export interface Trend {
  requests: number[];
  failed: number[];
}

/** The p95 of fewer requests is only their slowest one, and no base for a comparison. */
const MIN_REQUESTS_FOR_P95 = 50;

export function useServices(scope: Scope) {
  return useRangeAnswer(['services', scope], (call, range) => loadServices(call, scope, range));
}

/** Loads the bars of the list on their own, so that the list does not wait for them. */
export function useTrends(scope: Scope) {
  return useRangeAnswer(['trends', scope], async (call, range) => {
    const step = stepFor(range, 30);
    const starts = stepStarts(range, step);
    const rows = await sql<Service & { time: string; requests: number; failed: number }>(
      call,
      `SELECT ${SERVICE_COLUMNS}, ${binSql('start_time', step)} AS time, count(*) AS requests,
        ${COUNT_FAILED} AS failed ${requestsSql({ scope }, range)} GROUP BY 1, 2, 3, 4, 5`,
    );

    const trends = new Map<string, Trend>();
    for (const row of rows) {
      const trend = trends.get(serviceKey(row)) ?? {
        requests: starts.map(() => 0),
        failed: starts.map(() => 0),
      };
      const at = starts.indexOf(Date.parse(row.time));
      trend.requests[at] = row.requests;
      trend.failed[at] = row.failed;
      trends.set(serviceKey(row), trend);
    }
    return trends;
  });
}

export function failureShare({ failed, requests }: { failed: number; requests: number }): number {
  return requests > 0 ? failed / requests : 0;
}

async function loadServices(call: Call, scope: Scope, range: Range): Promise<ServiceSummary[]> {
  const withEarlier = { from: Math.max(0, 2 * range.from - range.to), to: range.to };
  const [requests, logs, heartbeats] = await Promise.all([
    sql<Service & { is_current: boolean; requests: number; failed: number; p95: number }>(
      call,
      `SELECT ${SERVICE_COLUMNS}, start_time >= ${sqlTime(range.from)} AS is_current,
        count(*) AS requests, ${COUNT_FAILED} AS failed, ${percentileSql(0.95)} AS p95
      ${requestsSql({ scope }, withEarlier)} GROUP BY 1, 2, 3, 4, 5`,
    ),
    sql<Service & { errors: number }>(
      call,
      `SELECT ${SERVICE_COLUMNS}, count(*) FILTER (WHERE severity_number >= 17) AS errors
      ${rowsSql('logs', scope, range)} GROUP BY 1, 2, 3, 4`,
    ),
    sql<Service>(
      call,
      `SELECT DISTINCT ${SERVICE_COLUMNS} ${rowsSql('metrics', scope, range, "name = 'up'")}`,
    ),
  ]);

  const summaries = new Map<string, ServiceSummary>();
  function summaryOf({ service, env, cluster, namespace }: Service): ServiceSummary {
    const fresh = {
      service,
      env,
      cluster,
      namespace,
      scope: { service },
      requests: 0,
      failed: 0,
      errorLines: 0,
    };
    if (!summaries.has(serviceKey(fresh))) summaries.set(serviceKey(fresh), fresh);
    return summaries.get(serviceKey(fresh))!;
  }
  for (const row of requests) {
    Object.assign(
      summaryOf(row),
      row.is_current
        ? { requests: row.requests, failed: row.failed, p95: row.p95 }
        : { earlierP95: row.requests >= MIN_REQUESTS_FOR_P95 ? row.p95 : undefined },
    );
  }
  for (const row of logs) summaryOf(row).errorLines = row.errors;
  heartbeats.forEach(summaryOf);

  const all = [...summaries.values()].filter(({ service }) => service);
  for (const namesakes of groupInto(all, ({ service }) => service).values()) {
    const differing = PARTS.filter((part) =>
      namesakes.some((other) => other[part] !== namesakes[0]![part]),
    );
    for (const summary of namesakes)
      for (const part of differing) summary.scope[part] = summary[part];
  }
  return all.sort(
    (a, b) =>
      failureShare(b) - failureShare(a) ||
      b.errorLines - a.errorLines ||
      (b.p95 ?? 0) - (a.p95 ?? 0),
  );
}
