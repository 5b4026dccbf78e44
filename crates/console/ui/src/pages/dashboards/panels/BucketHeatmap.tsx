import { Heatmap } from '~/components/heatmap/Heatmap';
import { formatValue } from '~/format/units';
import type { PanelProps } from './props';

const MAX_ROWS = 100;

/** One row for each series. The buckets of a Prometheus histogram include those below them. */
export function BucketHeatmap({ panel, data }: PanelProps) {
  const series = data.frames
    .flatMap(({ fields }) => {
      const times = fields.find(({ type }) => type === 'time')?.values ?? [];
      return fields
        .filter(({ type }) => type === 'number')
        .map(({ name, labels, values }) => ({
          name,
          bound: Number((labels?.le ?? labels?.__bucket ?? name).replace('Inf', 'Infinity')),
          byTime: new Map(values.map((value, at) => [Number(times[at]), Number(value) || 0])),
        }));
    })
    .sort((a, b) => b.bound - a.bound)
    .slice(0, MAX_ROWS);

  const isCumulative = panel.targets?.some(({ format }) => format === 'heatmap');
  const unit =
    panel.options?.yAxis?.unit ?? (panel as { yAxis?: { format?: string } }).yAxis?.format;
  const times = [...new Set(series.flatMap(({ byTime }) => [...byTime.keys()]))].sort(
    (a, b) => a - b,
  );
  const rows = series.map(({ name, bound, byTime }, at) => ({
    label: Number.isNaN(bound) ? name : formatValue(bound, unit),
    counts: times.map(
      (time) => (byTime.get(time) ?? 0) - ((isCumulative && series[at + 1]?.byTime.get(time)) || 0),
    ),
  }));
  return <Heatmap label={panel.title} rows={rows} times={times} />;
}
