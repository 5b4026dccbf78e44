// A chart over time. Dragging across it zooms the shared time range.
import { useComputedColorScheme } from '@mantine/core';
import { useElementSize, useMergedRef } from '@mantine/hooks';
import { useEffect, useMemo, useRef, useState, type ReactNode } from 'react';
import { createPortal } from 'react-dom';
import uPlot from 'uplot';
import { formatCount } from '~/format/units';
import { t } from '~/state/language';
import { zoomTo, type Range } from '~/state/range';
import { Note } from '../Loaded';
import { align, type ChartSeries } from './align';
import './chart.css';
import { Legend } from './Legend';
import { plotOptions, type Limits } from './plotOptions';
import { Readout } from './Readout';

interface Props extends Limits {
  label: string;
  series: ChartSeries[];
  range: Range;
  /** Without a height, the chart fills its parent. */
  height?: number;
  /** The calculations of a legend table. `false` hides the legend. */
  legend?: string[] | false;
  marks?: { time: number; text: string }[];
  /** Drawn over the plot area, for the given limits of the value axis. */
  overlay?: (axis: { min: number; max: number }) => ReactNode;
  zoomable?: boolean;
}

const MAX_SERIES = 100;

export function Chart({
  label,
  series,
  range,
  height,
  legend = [],
  marks = [],
  overlay,
  zoomable = true,
  min,
  max,
  include,
}: Props) {
  const parent = useRef<HTMLDivElement>(null);
  const { ref: measure, width: plotWidth, height: plotHeight } = useElementSize<HTMLDivElement>();
  const ref = useMergedRef(parent, measure);
  const isDark = useComputedColorScheme() === 'dark';
  const [isolated, setIsolated] = useState<string>();
  const [drawn, setDrawn] = useState<{ area: HTMLElement; min: number; max: number }>();
  const [cursor, setCursor] = useState<{ index: number; x: number; y: number }>();

  const listed = useMemo(() => series.slice(0, MAX_SERIES), [series]);
  const shown = useMemo(() => {
    const chosen = listed.filter(({ name }) => name === isolated);
    return chosen.length > 0 ? chosen : listed;
  }, [listed, isolated]);
  const aligned = useMemo(() => align(shown), [shown]);

  useEffect(() => {
    if (!parent.current || plotWidth === 0 || plotHeight === 0) return;
    const hooks: uPlot.Hooks.Arrays = {
      ready: [
        ({ over, scales }) =>
          setDrawn({ area: over, min: scales.y?.min ?? 0, max: scales.y?.max ?? 1 }),
      ],
      setCursor: [
        ({ cursor: { idx, left = 0, top = 0 }, rect }) =>
          setCursor(
            idx == null ? undefined : { index: idx, x: rect.left + left, y: rect.top + top },
          ),
      ],
      setSelect: [
        (plot) => {
          const { left, width } = plot.select;
          if (zoomable && width > 5)
            zoomTo({ from: plot.posToVal(left, 'x'), to: plot.posToVal(left + width, 'x') });
        },
      ],
    };
    // The top of a stack is drawn first, so that the lower series cover it.
    const options = plotOptions(shown.toReversed(), range, { min, max, include }, isDark);
    const plot = new uPlot(
      { ...options, width: plotWidth, height: plotHeight, hooks },
      [aligned.times, ...aligned.heights.toReversed()],
      parent.current,
    );
    return () => plot.destroy();
  }, [shown, aligned, range, min, max, include, isDark, zoomable, plotWidth, plotHeight]);

  const total = formatCount(series.length);
  return (
    <div className="chart">
      {series.length > MAX_SERIES && (
        <Note>
          {t(
            `Only ${MAX_SERIES} of ${total} series are drawn. Aggregate them, or use topk().`,
            `시계열 ${total}개 중 ${MAX_SERIES}개만 그립니다. 집계하거나 topk()를 사용하세요.`,
          )}
        </Note>
      )}
      <div
        ref={ref}
        className="chart-plot"
        role="group"
        aria-label={label}
        style={height ? { height, flex: 'none' } : undefined}
      />
      {drawn &&
        createPortal(
          <>
            {marks.map(({ time, text }) => (
              <div
                key={`${time} ${text}`}
                className="chart-mark"
                style={{ left: percentOf(time, range) }}
              >
                <span>{text}</span>
              </div>
            ))}
            {overlay?.(drawn)}
          </>,
          drawn.area,
        )}
      {cursor && <Readout series={shown} aligned={aligned} {...cursor} />}
      {legend && (
        <Legend series={listed} calculations={legend} isolated={isolated} onIsolate={setIsolated} />
      )}
    </div>
  );
}

export function percentOf(time: number, range: Range): string {
  return `${(100 * (time - range.from)) / (range.to - range.from)}%`;
}
