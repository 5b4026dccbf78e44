// Translates the options of Grafana's old panels for drawing. The stored JSON stays as it was.
import type { FieldConfig, Mapping, Override, Panel } from './types';

interface Axis {
  format?: string;
  min?: string | number | null;
  max?: string | number | null;
}

interface SeriesStyle {
  bars?: boolean;
  lines?: boolean;
  points?: boolean;
  fill?: number;
  linewidth?: number;
  dashes?: boolean;
  stack?: boolean | string;
  color?: string;
  transform?: string;
  yaxis?: number;
}

interface Graph extends SeriesStyle {
  percentage?: boolean;
  decimals?: number;
  yaxes?: Axis[];
  legend?: Record<string, boolean>;
  aliasColors?: Record<string, string>;
  seriesOverrides?: (SeriesStyle & { alias?: string })[];
}

interface SingleStat {
  format?: string;
  decimals?: number;
  valueName?: string;
  postfix?: string;
  thresholds?: string;
  colors?: string[];
  colorValue?: boolean;
  colorBackground?: boolean;
  sparkline?: { show?: boolean };
  gauge?: { show?: boolean; minValue?: number; maxValue?: number };
  valueMaps?: { value: string; text: string }[];
}

interface OldTable {
  styles?: { pattern?: string; alias?: string; type?: string; unit?: string; decimals?: number }[];
}

export function modernPanel(panel: Panel): Panel {
  if (panel.type === 'graph') return fromGraph(panel);
  if (panel.type === 'singlestat') return fromSingleStat(panel);
  if (panel.type === 'table-old' || (panel.type === 'table' && 'styles' in panel))
    return fromOldTable(panel);
  if (panel.type === 'grafana-piechart-panel') return { ...panel, type: 'piechart' };
  if (panel.type === 'text' && !panel.options?.content)
    return { ...panel, options: { content: (panel as { content?: string }).content } };
  return panel;
}

function fromGraph(panel: Panel & Graph): Panel {
  const [left, right] = panel.yaxes ?? [];
  const limit = (value: Axis['min']) => (value == null || value === '' ? undefined : Number(value));
  const { legend = {} } = panel;
  const calculations = {
    min: 'min',
    max: 'max',
    avg: 'mean',
    current: 'lastNotNull',
    total: 'sum',
  };

  const colors = Object.entries(panel.aliasColors ?? {}).map(([alias, color]) => ({
    alias,
    color,
  }));
  const overrides = [...colors, ...(panel.seriesOverrides ?? [])].map(
    ({ alias = '', ...style }: SeriesStyle & { alias?: string }) =>
      override(alias, {
        ...Object.fromEntries(
          Object.entries(customOf(style)).map(([key, value]) => [`custom.${key}`, value]),
        ),
        color: style.color && { mode: 'fixed', fixedColor: style.color },
        unit: style.yaxis === 2 ? right?.format : undefined,
      }),
  );
  const custom = {
    ...customOf(panel),
    ...(panel.stack && panel.percentage && { stacking: { mode: 'percent' } }),
  };
  return {
    ...panel,
    type: 'timeseries',
    fieldConfig: {
      defaults: {
        unit: left?.format,
        min: limit(left?.min),
        max: limit(left?.max),
        decimals: panel.decimals,
        custom,
      },
      overrides,
    },
    options: {
      legend: {
        showLegend: legend.show !== false,
        calcs: Object.entries(calculations)
          .filter(([old]) => legend.values && legend[old])
          .map(([, name]) => name),
      },
    },
  };
}

function customOf(style: SeriesStyle): NonNullable<FieldConfig['custom']> {
  return {
    drawStyle: style.bars ? 'bars' : style.lines ? 'line' : style.points ? 'points' : undefined,
    fillOpacity: style.fill === undefined ? undefined : style.fill * 10,
    lineWidth: style.linewidth,
    lineStyle: style.dashes ? { fill: 'dash' } : undefined,
    stacking:
      style.stack === undefined
        ? undefined
        : {
            mode: style.stack ? 'normal' : 'none',
            group: style.stack === true ? 'A' : String(style.stack),
          },
    transform: style.transform,
    axisPlacement: style.yaxis === 2 ? 'right' : undefined,
  };
}

function fromSingleStat(panel: Panel & SingleStat): Panel {
  const limits = [
    null,
    ...(panel.thresholds ? String(panel.thresholds).split(',').map(Number) : []),
  ];
  const steps = limits.map((value, at) => ({ value, color: panel.colors?.[at] ?? 'green' }));
  const mappings = (panel.valueMaps ?? []).map(({ value, text }): Mapping =>
    value === 'null'
      ? { type: 'special', options: { match: 'null', result: { text } } }
      : { type: 'value', options: { [value]: { text } } },
  );
  const unit =
    panel.postfix && (panel.format ?? 'none') === 'none' ? `suffix:${panel.postfix}` : panel.format;
  return {
    ...panel,
    type: panel.gauge?.show ? 'gauge' : 'stat',
    fieldConfig: {
      defaults: {
        unit,
        decimals: panel.decimals,
        min: panel.gauge?.minValue,
        max: panel.gauge?.maxValue,
        thresholds: { steps },
        mappings,
      },
    },
    options: {
      reduceOptions: { calcs: [panel.valueName ?? 'avg'] },
      textMode: panel.valueName === 'name' ? 'name' : 'auto',
      colorMode: panel.colorValue || panel.colorBackground ? 'value' : 'none',
      graphMode: panel.sparkline?.show ? 'area' : 'none',
    },
  };
}

function fromOldTable(panel: Panel & OldTable): Panel {
  // The first matching style won, but the last matching override wins.
  const overrides = (panel.styles ?? [])
    .toReversed()
    .map(({ pattern = '', alias, type, unit, decimals }) =>
      override(pattern, {
        displayName: alias || undefined,
        unit,
        decimals,
        'custom.hidden': type === 'hidden',
      }),
    );
  return {
    ...panel,
    type: 'table',
    fieldConfig: { overrides },
    transformations: panel.transformations ?? [{ id: 'merge' }],
  };
}

function override(pattern: string, values: Record<string, unknown>): Override {
  return {
    matcher: { id: pattern.startsWith('/') ? 'byRegexp' : 'byName', options: pattern },
    properties: Object.entries(values)
      .filter(([, value]) => value != null)
      .map(([id, value]) => ({ id, value })),
  };
}
