// Time series, as all four languages return them.

export type Labels = Record<string, string>;

/** Unix milliseconds, and a value. */
export type Point = [time: number, value: number];

export interface Series {
  labels: Labels;
  points: Point[];
}

type Sample = [seconds: number, value: string];

/** The `data` of an answer from Prometheus' or Loki's API. */
export type SeriesData =
  | {
      resultType: 'matrix' | 'vector';
      result: { metric: Labels; values?: Sample[]; value?: Sample }[];
    }
  | { resultType: 'scalar' | 'string'; result: Sample };

export function readSeries(data: SeriesData): Series[] {
  if (data.resultType === 'matrix' || data.resultType === 'vector') {
    return data.result.map(({ metric, values, value }) => ({
      labels: metric,
      points: (values ?? (value ? [value] : [])).map(readSample),
    }));
  }
  return [{ labels: {}, points: [readSample(data.result as Sample)] }];
}

export function seriesName({ __name__: name = '', ...labels }: Labels): string {
  const entries = Object.entries(labels);
  if (entries.length === 0) return name || 'value';
  if (entries.length === 1 && !name) return entries[0]![1];
  return `${name}{${entries.map(([key, value]) => `${key}="${value}"`).join(', ')}}`;
}

/** Continues each series with the later points of the series that has the same labels. */
export function withLaterPoints(earlier: Series[], later: Series[]): Series[] {
  const joined = new Map<string, Series>();
  for (const { labels, points } of [...earlier, ...later]) {
    const key = JSON.stringify(Object.entries(labels).sort());
    const known = joined.get(key)?.points ?? [];
    const last = known.at(-1)?.[0] ?? -Infinity;
    joined.set(key, { labels, points: [...known, ...points.filter(([time]) => time > last)] });
  }
  return [...joined.values()];
}

function readSample([seconds, value]: Sample): Point {
  return [Math.round(seconds * 1000), Number(value.replace('Inf', 'Infinity'))];
}
