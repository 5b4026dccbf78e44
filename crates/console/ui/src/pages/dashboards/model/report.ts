// What the console cannot draw of a dashboard.
import { TRANSFORMATIONS } from '../data/transformations';
import { allPanels } from './layout';
import { modernPanel } from './legacy';
import { targetQuery } from './targets';
import type { Dashboard, Panel } from './types';
import { t } from '~/state/language';

export const PANEL_TYPES = [
  'timeseries',
  'stat',
  'gauge',
  'bargauge',
  'table',
  'heatmap',
  'piechart',
  'logs',
  'text',
  'nodeGraph',
] as const;

export type PanelType = (typeof PANEL_TYPES)[number];

export interface Report {
  panels: number;
  drawable: number;
  problems: { title: string; problem: string }[];
  metrics: string[];
}

const PROMQL_WORDS = new Set(
  'and or unless bool offset default by without on ignoring group_left group_right atan2 inf nan keep_metric_names'.split(
    ' ',
  ),
);

export function isDrawable(type: string): type is PanelType {
  return (PANEL_TYPES as readonly string[]).includes(type);
}

export function inspect(dashboard: Dashboard): Report {
  const panels = allPanels(dashboard);
  const problems = panels.map((panel) =>
    problemsOf(panel).map((problem) => ({ title: panel.title || `#${panel.id}`, problem })),
  );
  const queries = panels.flatMap((panel) =>
    (panel.targets ?? []).map((target) => targetQuery(panel, target)),
  );
  const metrics = queries.flatMap((query) =>
    query?.language === 'promql' ? metricNames(query.text) : [],
  );
  return {
    panels: panels.length,
    drawable: problems.filter((found) => found.length === 0).length,
    problems: problems.flat(),
    metrics: [...new Set(metrics)].sort(),
  };
}

/** Returns the metrics that an expression names. Names with a variable in them are left out. */
export function metricNames(expression: string): string[] {
  const bare = expression
    .replace(/"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|`[^`]*`|#.*/g, '')
    .replace(/\$\{[^}]*\}|\[\[\w+\]\]/g, '$$variable')
    .replace(/\{[^}]*\}|\[[^\]]*\]/g, ' ')
    .replace(/\b(by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)/gi, ' ');
  const words = [...bare.matchAll(/([\w:$.]+)(\s*\()?/g)]
    .filter(([, , isCall]) => !isCall)
    .map(([, word = '']) => word);
  return words.filter(
    (word) => /^[a-zA-Z_:][\w:]*$/.test(word) && !PROMQL_WORDS.has(word.toLowerCase()),
  );
}

function problemsOf(stored: Panel): string[] {
  let panel: Panel;
  try {
    panel = modernPanel(stored);
  } catch {
    return [t('Its options are broken.', '옵션이 손상되었습니다.')];
  }
  if (!isDrawable(panel.type)) return [unsupportedType(panel.type)];

  const problems = (panel.transformations ?? [])
    .filter(({ id, disabled }) => !disabled && !TRANSFORMATIONS.has(id))
    .map(({ id }) => t(`The transformation "${id}" is skipped.`, `"${id}" 변환은 건너뜁니다.`));
  const targets = panel.type === 'text' || panel.type === 'nodeGraph' ? [] : (panel.targets ?? []);
  if (targets.some((target) => !target.hide && !targetQuery(panel, target)))
    problems.push(unsupportedQuery());
  return problems;
}

export function unsupportedType(type: string): string {
  return t(`The panel type "${type}" is not supported.`, `"${type}" 패널은 지원하지 않습니다.`);
}

export function unsupportedQuery(): string {
  return t(
    'A query is not PromQL, LogQL, TraceQL or SQL.',
    'PromQL, LogQL, TraceQL, SQL이 아닌 쿼리가 있습니다.',
  );
}
