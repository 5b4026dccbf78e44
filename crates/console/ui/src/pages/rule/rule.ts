// Turns any query and a threshold into an alerting rule.
import { stringify } from 'yaml';
import type { Labels, Point } from '~/api/series';
import { embeddable, labelName, sqlName } from '~/query/quote';
import type { ColumnRoles } from '~/query/rowSeries';
import { expandSqlMacros, isSearch, type Query } from '~/query/run';
import { MINUTE, type Range } from '~/state/range';
import { periodsWhere } from '../alerts/periods';

export interface RuleSettings {
  name: string;
  operator: '>' | '<';
  threshold: number;
  forMinutes: number;
  severity: string;
  summary: string;
}

/** The server evaluates TraceQL rules over five minutes. Counts of lines and rows use the same. */
export const WINDOW = 5 * MINUTE;

/** A search becomes the number of its results, for each service. */
export function metricQuery(query: Query): Query {
  if (!isSearch(query)) return query;
  const search = embeddable(query.text);
  const text =
    query.language === 'logql'
      ? `sum by (service_name) (count_over_time(${search} [5m]))`
      : `${search} | count_over_time() by (resource.service.name)`;
  return { ...query, text };
}

/** `columns` describes the result of an SQL query. */
export function ruleExpression(
  { language, text }: Query,
  { operator, threshold }: RuleSettings,
  columns?: ColumnRoles,
): string {
  const condition = `${operator} ${threshold.toLocaleString('en', { useGrouping: false, maximumFractionDigits: 20 })}`;
  if (language === 'traceql') return `${embeddable(text)} ${condition}`;
  if (language !== 'sql') return `(${embeddable(text)}) ${condition}`;

  // All rows of the window fall into one step.
  const recent = expandSqlMacros(
    text,
    (column) => `${column} > now() - INTERVAL '5 minutes'`,
    () => 'now()',
  );
  const value = sqlName(columns ? valueColumn(columns) : 'value');
  const selected = [
    ...(columns?.labels ?? []).map((name) => `${sqlName(name)} AS ${sqlName(labelName(name))}`),
    `${value} AS value`,
  ];
  return `SELECT ${selected.join(', ')} FROM (${embeddable(recent)}) WHERE ${value} ${condition}`;
}

/** Follows the server: the column `value`, or else the last numeric column. */
export function valueColumn({ values }: ColumnRoles): string {
  return values.includes('value') ? 'value' : (values.at(-1) ?? 'value');
}

export function ruleGroup(query: Query, settings: RuleSettings, columns?: ColumnRoles) {
  const { name, forMinutes, severity, summary } = settings;
  const rule = {
    alert: name,
    expr: ruleExpression(query, settings, columns),
    for: `${forMinutes}m`,
    labels: { severity },
    annotations: { summary },
  };
  return { name, language: query.language, rules: [rule] };
}

export function toYaml(value: unknown): string {
  return stringify(value, { lineWidth: 0 });
}

/** Returns the periods in which the rule would have fired for one series. */
export function firingPeriods(
  points: Point[],
  step: number,
  { operator, threshold, forMinutes }: RuleSettings,
): Range[] {
  return periodsWhere(points, step, (value) =>
    operator === '>' ? value > threshold : value < threshold,
  )
    .map(({ from, to }) => ({ from: from + forMinutes * MINUTE, to }))
    .filter(({ from, to }) => from <= to);
}

/** Fills in `$value` and `$labels`. The server runs the rest of a template. */
export function previewSummary(summary: string, labels: Labels, value: string): string {
  const byRuleName = new Map(Object.entries(labels).map(([name, text]) => [labelName(name), text]));
  return summary.replace(
    /\{\{\s*\$(?:value(?:\s*\|\s*humanize)?|labels\.(\w+))\s*\}\}/g,
    (_, name?: string) => (name ? (byRuleName.get(name) ?? '') : value),
  );
}
