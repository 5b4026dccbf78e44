import { seriesName, type Series } from '~/api/series';
import { seriesColor } from '~/format/colors';
import type { ChartSeries } from './align';

/** Names and colours series by their labels. */
export function labelled(series: Series[], style: Partial<ChartSeries> = {}): ChartSeries[] {
  return series.map(({ labels, points }, at) => ({
    name: seriesName(labels),
    color: seriesColor(labels, at),
    points,
    ...style,
  }));
}
