import { useMemo } from 'react';
import type { Point } from '~/api/series';
import type { ChartSeries } from '~/components/chart/align';
import { Chart } from '~/components/chart/Chart';
import { seriesColor } from '~/format/colors';
import { fixedColor, type ShownFrame } from '../data/display';
import type { PanelProps } from './props';

export function TimeSeries({ panel, data }: PanelProps) {
  const series = useMemo(() => chartSeries(data.frames), [data]);
  const { showLegend = true, displayMode, calcs = [] } = panel.options?.legend ?? {};
  const { min, max } = panel.fieldConfig?.defaults ?? {};
  const hasOwnScale = series.some(({ stackAsShare }) => stackAsShare);
  return (
    <Chart
      label={panel.title}
      series={series}
      range={data.range}
      legend={showLegend && displayMode !== 'hidden' && calcs}
      min={series.some(({ negative }) => negative) ? undefined : (min ?? undefined)}
      max={hasOwnScale ? 1 : (max ?? undefined)}
    />
  );
}

function chartSeries(frames: ShownFrame[]): ChartSeries[] {
  const drawn = frames.flatMap(({ fields }) => {
    const times = fields.find(({ type }) => type === 'time')?.values;
    return times
      ? fields
          .filter(({ type, config }) => type === 'number' && !config.custom?.hideFrom?.viz)
          .map((field) => ({ field, times }))
      : [];
  });
  return drawn.map(({ field: { name, values, labels = {}, config }, times }, index) => {
    const {
      drawStyle,
      fillOpacity = 0,
      lineWidth,
      lineStyle,
      stacking,
      transform,
      axisPlacement,
      hideFrom,
    } = config.custom ?? {};
    return {
      name,
      points: values.map((value, at): Point => [Number(times[at]), Number(value ?? NaN)]),
      color: fixedColor(config) ?? seriesColor(labels, index),
      unit: config.unit,
      decimals: config.decimals,
      draw: drawStyle === 'bars' || drawStyle === 'points' ? drawStyle : 'line',
      fill: fillOpacity / 100,
      lineWidth,
      dashed: lineStyle?.fill === 'dash' || lineStyle?.fill === 'dot',
      stack:
        stacking?.mode === 'normal' || stacking?.mode === 'percent'
          ? stacking.group || 'A'
          : undefined,
      stackAsShare: stacking?.mode === 'percent',
      negative: transform === 'negative-Y',
      rightAxis: axisPlacement === 'right',
      hideInLegend: hideFrom?.legend,
    };
  });
}
