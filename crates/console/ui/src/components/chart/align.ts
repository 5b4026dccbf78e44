// Puts series on one time axis, as uPlot needs them.
import type { Point } from '~/api/series';

export interface ChartSeries {
  name: string;
  points: Point[];
  color: string;
  unit?: string;
  decimals?: number;
  draw?: 'line' | 'bars' | 'points';
  /** The opacity of the area under the line, from 0 to 1. */
  fill?: number;
  lineWidth?: number;
  dashed?: boolean;
  /** Series with the same name here are stacked. */
  stack?: string;
  /** A stack is scaled to 100 %. */
  stackAsShare?: boolean;
  negative?: boolean;
  rightAxis?: boolean;
  hideInLegend?: boolean;
}

type Values = (number | null)[];

export interface Aligned {
  times: number[];
  /** The values as they were measured. */
  values: Values[];
  /** The values after stacking and mirroring. */
  heights: Values[];
}

export function align(series: ChartSeries[]): Aligned {
  const times = withGaps(
    [...new Set(series.flatMap(({ points }) => points.map(([time]) => time)))].sort(
      (a, b) => a - b,
    ),
  );
  const values = series.map(({ points }) => {
    const byTime = new Map(points.filter(([, value]) => Number.isFinite(value)));
    return times.map((time) => byTime.get(time) ?? null);
  });

  const totals = new Map<string, number[]>();
  const stackOf = ({ stack, negative, rightAxis }: ChartSeries) =>
    `${stack}/${!negative}/${!rightAxis}`;
  const stacked = series.map((each, index) => {
    if (each.stack === undefined) return values[index]!;
    const total = totals.get(stackOf(each)) ?? times.map(() => 0);
    totals.set(stackOf(each), total);
    return values[index]!.map((value, at) => (value === null ? null : (total[at]! += value)));
  });

  const heights = series.map((each, index) => {
    const total = each.stackAsShare ? totals.get(stackOf(each)) : undefined;
    const sign = each.negative ? -1 : 1;
    return stacked[index]!.map((value, at) =>
      value === null ? null : (sign * value) / (total?.[at] || 1),
    );
  });
  return { times, values, heights };
}

/** Adds a time without values to each long pause, so that lines do not bridge it. */
function withGaps(times: number[]): number[] {
  const pauses = times.slice(1).map((time, at) => time - times[at]!);
  const usual = pauses.toSorted((a, b) => a - b)[Math.floor((pauses.length - 1) / 2)] ?? 0;
  return times.flatMap((time, at) =>
    (pauses[at] ?? 0) > 2.5 * usual ? [time, time + usual] : [time],
  );
}
