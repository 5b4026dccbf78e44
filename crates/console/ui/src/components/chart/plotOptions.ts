// Translates a chart's series into uPlot's options.
import uPlot from 'uplot';
import { translucent } from '~/format/colors';
import { formatTick } from '~/format/time';
import { formatValue } from '~/format/units';
import type { Range } from '~/state/range';
import type { ChartSeries } from './align';

export interface Limits {
  min?: number;
  max?: number;
  /** A value that the axis must reach. */ include?: number;
}

const FONT = '11px Inter, system-ui, sans-serif';
const BINARY_STEPS = Array.from({ length: 64 }, (_, at) => 2 ** (at - 4));
const CHARACTER_WIDTH = 6.6;

export function plotOptions(
  series: ChartSeries[],
  range: Range,
  limits: Limits,
  isDark: boolean,
): Omit<uPlot.Options, 'width' | 'height'> {
  const axis = {
    stroke: isDark ? '#a8a5a0' : '#645f58',
    font: FONT,
    ticks: { show: false },
    gap: 4,
  };
  const grid = { stroke: isDark ? '#2a2a2e' : '#eeece8', width: 1 };

  const valueAxes = [false, true].flatMap((isRight): uPlot.Axis[] => {
    const first = series.find((each) => Boolean(each.rightAxis) === isRight);
    if (!first) return [];
    const unit = first.stackAsShare ? 'percentunit' : first.unit;
    return [
      {
        ...axis,
        scale: isRight ? 'right' : 'y',
        side: isRight ? 1 : 3,
        space: 32,
        ...(/^(bytes|binBps)$/.test(unit ?? '') && { incrs: BINARY_STEPS }),
        grid: { ...grid, show: !isRight },
        values: (_, ticks) => tickLabels(ticks, unit),
        size: (_, labels) =>
          12 + CHARACTER_WIDTH * Math.max(2, ...(labels ?? []).map((label) => label.length)),
      },
    ];
  });

  const startsAtZero = series.some((each) => each.draw === 'bars' || each.stack !== undefined);
  return {
    ms: 1,
    padding: [10, 14, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: true, y: false, setScale: false } },
    scales: {
      x: { range: [range.from, range.to] },
      y: {
        range: (_, low, high) => valueRange(startsAtZero ? Math.min(0, low) : low, high, limits),
      },
      right: { range: (_, low, high) => valueRange(low, high, {}) },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 70,
        grid: { show: false },
        values: (_, ticks, _axis, _space, distance) =>
          ticks.map((tick) => formatTick(tick, distance)),
      },
      ...valueAxes,
    ],
    series: [{}, ...series.map(seriesOptions)],
  };
}

function valueRange(
  low: number | null,
  high: number | null,
  { min, max, include }: Limits,
): [number, number] {
  const least = Math.min(low ?? 0, include ?? Infinity);
  const most = Math.max(high ?? 1, include ?? -Infinity);
  const margin = (most - (min ?? least) || Math.abs(most) || 10) * 0.1;
  return [min ?? (least >= 0 ? Math.max(0, least - margin) : least - margin), max ?? most + margin];
}

/** Adds decimals until the labels differ. */
function tickLabels(ticks: number[], unit?: string): string[] {
  const candidates = [undefined, 2, 4].map((decimals) =>
    ticks.map((tick) => formatValue(tick, unit, decimals)),
  );
  return candidates.find((labels) => new Set(labels).size === labels.length) ?? candidates[0]!;
}

function seriesOptions(series: ChartSeries): uPlot.Series {
  const common = { scale: series.rightAxis ? 'right' : 'y', stroke: series.color };
  if (series.draw === 'bars') {
    return {
      ...common,
      width: 0,
      fill: series.color,
      points: { show: false },
      paths: uPlot.paths.bars!({ size: [0.85, 40] }),
    };
  }
  if (series.draw === 'points')
    return { ...common, paths: () => null, points: { show: true, size: 5, fill: series.color } };
  return {
    ...common,
    width: series.lineWidth ?? 1.5,
    dash: series.dashed ? [6, 4] : undefined,
    fill: series.fill ? translucent(series.color, series.fill) : undefined,
    points: { show: false, size: 4, fill: series.color, filter: lonePoints },
  };
}

/** A value without neighbours has no line, so it needs a dot. */
function lonePoints(plot: uPlot, index: number): number[] | null {
  const values = Array.from(plot.data[index]!);
  const lone = values.flatMap((value, at) =>
    value != null && values[at - 1] == null && values[at + 1] == null ? [at] : [],
  );
  return lone.length > 0 ? lone : null;
}
