// Tables of columns, as Grafana's transformations and overrides expect them.
import { seriesName, type Labels, type Series } from '~/api/series';
import type { SqlRow } from '~/api/sql';
import { cellText, columnRoles, parseTimestamp } from '~/query/rowSeries';

export type Value = number | string | null;

export interface Field {
  name: string;
  type: 'time' | 'number' | 'string';
  values: Value[];
  labels?: Labels;
}

export interface Frame {
  refId: string;
  fields: Field[];
}

export function rowCount(frame: Frame): number {
  return frame.fields[0]?.values.length ?? 0;
}

export function legendName(labels: Labels, format?: string): string {
  if (!format || format === '__auto') return seriesName(labels);
  return (
    format.replace(/\{\{\s*(.+?)\s*\}\}/g, (_, label: string) => labels[label] ?? '').trim() ||
    seriesName(labels)
  );
}

export function seriesFrame(
  refId: string,
  { labels, points }: Series,
  legendFormat?: string,
): Frame {
  return {
    refId,
    fields: [
      { name: 'Time', type: 'time', values: points.map(([time]) => time) },
      {
        name: legendName(labels, legendFormat),
        type: 'number',
        values: points.map(([, value]) => value),
        labels,
      },
    ],
  };
}

/** Grafana's format "table": a row for each sample, and a column for each label. */
export function tableFrame(refId: string, series: Series[], valueName: string): Frame {
  const samples = series.flatMap(({ labels, points }) =>
    points.map(([time, value]) => ({ labels, time, value })),
  );
  const names = [...new Set(series.flatMap(({ labels }) => Object.keys(labels)))].sort();
  return {
    refId,
    fields: [
      { name: 'Time', type: 'time', values: samples.map(({ time }) => time) },
      ...names.map((name): Field => ({
        name,
        type: 'string',
        values: samples.map(({ labels }) => labels[name] ?? ''),
      })),
      { name: valueName, type: 'number', values: samples.map(({ value }) => value) },
    ],
  };
}

export function rowsFrame(refId: string, rows: SqlRow[]): Frame {
  const roles = columnRoles(rows);
  const fields = Object.keys(rows[0] ?? {}).map((name): Field => {
    const type = name === roles.time ? 'time' : roles.values.includes(name) ? 'number' : 'string';
    const read = (value: unknown) =>
      type === 'time'
        ? parseTimestamp(String(value))
        : typeof value === 'number'
          ? value
          : cellText(value);
    return { name, type, values: rows.map((row) => (row[name] == null ? null : read(row[name]))) };
  });
  return { refId, fields };
}

/** Builds a frame from rows that map a field's name to its value. */
export function frameOfRows(refId: string, fields: Field[], rows: Map<string, Value>[]): Frame {
  return {
    refId,
    fields: fields.map((field) => ({
      ...field,
      values: rows.map((row) => row.get(field.name) ?? null),
    })),
  };
}

export function rowsOf(frame: Frame): Map<string, Value>[] {
  return Array.from(
    { length: rowCount(frame) },
    (_, at) => new Map(frame.fields.map(({ name, values }) => [name, values[at] ?? null])),
  );
}
