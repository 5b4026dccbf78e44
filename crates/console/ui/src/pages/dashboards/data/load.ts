// Runs the queries of one panel.
import type { Call } from '~/api/client';
import type { LogLine } from '~/api/loki';
import type { TraceSummary } from '~/api/tempo';
import { columnRoles, rowSeries } from '~/query/rowSeries';
import { runQuery, type Query } from '~/query/run';
import { parseDuration, SECOND, stepFor, type Range } from '~/state/range';
import {
  interpolateQuery,
  interpolateText,
  timeBindings,
  type Bindings,
} from '../model/interpolate';
import { unsupportedQuery } from '../model/report';
import { targetQuery } from '../model/targets';
import type { Panel, Target } from '../model/types';
import { configure, type ShownFrame } from './display';
import { rowsFrame, seriesFrame, tableFrame, type Frame } from './frames';
import { transform } from './transformations';

export interface PanelData {
  range: Range;
  frames: ShownFrame[];
  lines: LogLine[];
  traces: TraceSummary[];
  queries: Query[];
}

const MAX_POINTS = 240;
const MAX_HEATMAP_POINTS = 60;

export async function loadPanel(
  call: Call,
  panel: Panel,
  variables: Bindings,
  pageRange: Range,
): Promise<PanelData> {
  const duration = (text?: string | null) =>
    parseDuration(interpolateText(text ?? '', variables).replace(/^(>|now-)/, ''));
  const ownLength = duration(panel.timeFrom);
  const range = ownLength ? { from: pageRange.to - ownLength, to: pageRange.to } : pageRange;
  const points = Math.min(
    panel.maxDataPoints || Infinity,
    panel.type === 'heatmap' ? MAX_HEATMAP_POINTS : MAX_POINTS,
  );
  const targets = (panel.targets ?? []).filter((target) => !target.hide);

  async function loadTarget(target: Target) {
    const template = targetQuery(panel, target);
    if (!template) call.notes?.push(unsupportedQuery());
    if (!template?.text.trim()) return [];

    const step = Math.max(
      stepFor(range, points),
      duration(target.interval || panel.interval) ?? SECOND,
    );
    const isInstant = (target.instant && !target.range) || target.queryType === 'instant';
    const query = interpolateQuery(template, {
      ...timeBindings(range, isInstant ? range.to - range.from : step),
      ...variables,
    });
    return [
      { target, query, result: await runQuery(call, query, range, isInstant ? undefined : step) },
    ];
  }
  const answers = (await Promise.all(targets.map(loadTarget))).flat();

  const frames = answers.flatMap(
    ({ target: { refId = 'A', format, legendFormat }, result }): Frame[] => {
      const legend = legendFormat && interpolateText(legendFormat, variables);
      if (result.kind === 'rows') {
        const roles = columnRoles(result.rows);
        const isOverTime = panel.type !== 'table' && roles.time !== undefined;
        return isOverTime
          ? rowSeries(result.rows, roles).map((series) => seriesFrame(refId, series, legend))
          : [rowsFrame(refId, result.rows)];
      }
      if (result.kind !== 'series') return [];
      if (format === 'table')
        return [tableFrame(refId, result.series, targets.length > 1 ? `Value #${refId}` : 'Value')];
      return result.series.map((series) => seriesFrame(refId, series, legend));
    },
  );
  return {
    range,
    frames: configure(transform(frames, panel.transformations ?? []), panel, variables),
    lines: answers.flatMap(({ result }) => (result.kind === 'lines' ? result.lines : [])),
    traces: answers.flatMap(({ result }) => (result.kind === 'traces' ? result.traces : [])),
    queries: answers.map(({ query }) => query),
  };
}
