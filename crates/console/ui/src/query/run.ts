// Runs a query in any of the four languages.
import type { Call } from '~/api/client';
import { logInstant, logRange, searchLines, type LogLine } from '~/api/loki';
import { promInstant, promRange } from '~/api/prometheus';
import type { Series } from '~/api/series';
import { sql, type SqlRow } from '~/api/sql';
import { searchTraces, traceRange, type TraceSummary } from '~/api/tempo';
import { t } from '~/state/language';
import type { Range } from '~/state/range';
import { pageLink } from '~/state/route';
import { embeddable } from './quote';
import { binSql, timeSql } from './spans';

export const LANGUAGE_NAMES = { promql: 'PromQL', logql: 'LogQL', traceql: 'TraceQL', sql: 'SQL' };

export type QueryLanguage = keyof typeof LANGUAGE_NAMES;

export interface Query {
  language: QueryLanguage;
  text: string;
}

export type QueryResult =
  | { kind: 'series'; series: Series[] }
  | { kind: 'lines'; lines: LogLine[] }
  | { kind: 'traces'; traces: TraceSummary[] }
  | { kind: 'rows'; rows: SqlRow[] };

const MAX_LINES = 1000;
const MAX_TRACES = 100;
const MAX_ROWS = 100_000;

export function readLanguage(text: string | null): QueryLanguage {
  return text !== null && Object.hasOwn(LANGUAGE_NAMES, text) ? (text as QueryLanguage) : 'promql';
}

export function queryLink(page: string[], query: Query): string {
  return pageLink(page, { lang: query.language, q: query.text });
}

/** Returns whether a query finds lines or traces, as opposed to numbers. */
export function isSearch({ language, text }: Query): boolean {
  if (language === 'logql') return /^(\s|#.*\n)*\{/.test(text);
  const withoutStrings = text.replace(/"(?:[^"\\]|\\.)*"|`[^`]*`/g, '');
  return language === 'traceql' && !/\|\s*(rate|\w+_over_time|compare)\s*\(/.test(withoutStrings);
}

/** Replaces Grafana's macros `$__timeFilter(column)` and `$__timeGroup(column)`. */
export function expandSqlMacros(
  text: string,
  filter: (column: string) => string,
  group: (column: string) => string,
): string {
  return text
    .replace(/\$__timeFilter\(\s*(\w+)\s*\)/g, (_, column: string) => `(${filter(column)})`)
    .replace(/\$__timeGroup\(\s*(\w+)\s*\)/g, (_, column: string) => group(column));
}

/** Without a step, a metric query is evaluated only at the end of the range. */
export async function runQuery(
  call: Call,
  query: Query,
  range: Range,
  step?: number,
): Promise<QueryResult> {
  const { language, text } = query;
  const wholeRange = Math.ceil((range.to - range.from) / 1000) * 1000;

  if (language === 'sql') {
    const expanded = expandSqlMacros(
      text,
      (column) => timeSql(column, range),
      (column) => binSql(column, step ?? wholeRange),
    );
    const rows = await sql(call, withRowLimit(expanded));
    noteLimit(call, rows.length, MAX_ROWS);
    return { kind: 'rows', rows };
  }
  if (isSearch(query) && language === 'logql') {
    const { lines } = await searchLines(call, text, range, { limit: MAX_LINES });
    noteLimit(call, lines.length, MAX_LINES);
    return { kind: 'lines', lines };
  }
  if (isSearch(query)) {
    const traces = await searchTraces(call, text, range, MAX_TRACES);
    noteLimit(call, traces.length, MAX_TRACES);
    return { kind: 'traces', traces };
  }

  if (language === 'traceql')
    return { kind: 'series', series: await traceRange(call, text, range, step ?? wholeRange) };
  const [overRange, atInstant] =
    language === 'logql' ? [logRange, logInstant] : [promRange, promInstant];
  const series = await (step
    ? overRange(call, text, range, step)
    : atInstant(call, text, range.to));
  return { kind: 'series', series };
}

/** Keeps `SELECT * FROM logs` from filling the tab's memory. */
function withRowLimit(text: string): string {
  const needsLimit = /^\s*(select|with)\b/i.test(text) && !/\b(limit|fetch)\b/i.test(text);
  return needsLimit ? `${embeddable(text)}\nLIMIT ${MAX_ROWS}` : text;
}

function noteLimit(call: Call, count: number, limit: number) {
  const shown = limit.toLocaleString('en');
  if (count === limit)
    call.notes?.push(
      t(`The answer is cut at ${shown} results.`, `결과를 ${shown}개까지만 표시합니다.`),
    );
}
