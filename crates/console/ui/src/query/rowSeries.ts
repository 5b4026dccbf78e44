// Reads SQL rows as time series: one time column, text columns as labels, and numbers as values.
import type { Labels, Series } from '~/api/series';
import type { SqlRow } from '~/api/sql';

export interface ColumnRoles {
  time?: string;
  labels: string[];
  values: string[];
}

export function isTimestamp(value: unknown): value is string {
  return typeof value === 'string' && /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)?$/.test(value);
}

/** The server's times are UTC, also if they name no zone. */
export function parseTimestamp(text: string): number {
  return Date.parse(/(Z|[+-]\d\d:\d\d)$/.test(text) ? text : `${text}Z`);
}

export function columnRoles(rows: SqlRow[]): ColumnRoles {
  const roles: ColumnRoles = { labels: [], values: [] };
  for (const name of Object.keys(rows[0] ?? {})) {
    const example = rows.find((row) => row[name] != null)?.[name];
    if (typeof example === 'number') roles.values.push(name);
    else if (roles.time === undefined && isTimestamp(example)) roles.time = name;
    else roles.labels.push(name);
  }
  return roles;
}

/** Rows without a time column get the time `fallbackTime`. */
export function rowSeries(rows: SqlRow[], roles: ColumnRoles, fallbackTime = 0): Series[] {
  const all = new Map<string, Series>();
  for (const row of rows) {
    const time = roles.time === undefined ? fallbackTime : parseTimestamp(String(row[roles.time]));
    for (const column of roles.values) {
      const value = row[column];
      if (typeof value !== 'number' || Number.isNaN(time)) continue;

      const labels: Labels = Object.fromEntries(
        roles.labels.map((name) => [name, cellText(row[name])]),
      );
      if (roles.values.length > 1 || roles.labels.length === 0) labels.__name__ = column;
      const key = JSON.stringify(labels);
      if (!all.has(key)) all.set(key, { labels, points: [] });
      all.get(key)!.points.push([time, value]);
    }
  }
  for (const series of all.values()) series.points.sort((a, b) => a[0] - b[0]);
  return [...all.values()];
}

export function cellText(value: unknown): string {
  if (value == null) return '';
  return typeof value === 'string' ? value : JSON.stringify(value);
}
