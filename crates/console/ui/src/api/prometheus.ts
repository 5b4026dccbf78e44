import { t } from '~/state/language';
import type { Range } from '~/state/range';
import { requestJson, type Call, type Fields } from './client';
import { readSeries, type Labels, type Series, type SeriesData } from './series';

export type Metadata = Record<string, { type: string; help: string; unit: string }[]>;

export function inSeconds(range: Range): Fields {
  return { start: range.from / 1000, end: range.to / 1000 };
}

export async function promRange(
  call: Call,
  query: string,
  range: Range,
  step: number,
): Promise<Series[]> {
  // Aligned steps can come from the results cache.
  const aligned = { from: Math.floor(range.from / step) * step, to: range.to };
  const form = { query, ...inSeconds(aligned), step: step / 1000 };
  const data = await load<SeriesData>(call, 'query_range', { form });
  if (data.resultType === 'matrix' && data.result.some((series) => 'histograms' in series)) {
    call.notes?.push(
      t(
        'Native histograms are not drawn. Use histogram_quantile().',
        '네이티브 히스토그램은 그리지 않습니다. histogram_quantile()을 사용하세요.',
      ),
    );
  }
  return readSeries(data);
}

export async function promInstant(call: Call, query: string, time: number): Promise<Series[]> {
  return readSeries(await load(call, 'query', { form: { query, time: time / 1000 } }));
}

export function labelNames(call: Call, range: Range, selector?: string): Promise<string[]> {
  return load(call, 'labels', { form: { ...inSeconds(range), 'match[]': selector } });
}

export function labelValues(
  call: Call,
  label: string,
  range: Range,
  selector?: string,
): Promise<string[]> {
  const params = { ...inSeconds(range), 'match[]': selector };
  return load(call, `label/${encodeURIComponent(label)}/values`, { params });
}

export function matchingSeries(call: Call, selector: string, range: Range): Promise<Labels[]> {
  return load(call, 'series', { form: { ...inSeconds(range), 'match[]': selector } });
}

export function metricMetadata(call: Call): Promise<Metadata> {
  return load(call, 'metadata', {});
}

/** Returns the number of series for the most frequent values of a label. */
export async function seriesCounts(call: Call, label: string, range: Range) {
  interface Counts {
    series_count_total: number;
    labels: { cardinality: { label_value: string; series_count: number }[] }[];
  }
  const params = { 'label_names[]': label, limit: 100, ...inSeconds(range) };
  const counts = await requestJson<Counts>(call, 'api/v1/cardinality/label_values', { params });
  return { total: counts.series_count_total, values: counts.labels[0]?.cardinality ?? [] };
}

async function load<T>(
  call: Call,
  path: string,
  options: { form?: Fields; params?: Fields },
): Promise<T> {
  const answer = await requestJson<{ data: T; warnings?: string[] }>(
    call,
    `api/v1/${path}`,
    options,
  );
  call.notes?.push(...(answer.warnings ?? []));
  return answer.data;
}
