// A field's settings after overrides, and the text and colour of its values.
import { formatDateTime } from '~/format/time';
import { formatValue } from '~/format/units';
import { interpolateText, readRegex, type Bindings } from '../model/interpolate';
import type { FieldConfig, Mapping, MappingResult, Override, Panel } from '../model/types';
import type { Field, Frame, Value } from './frames';

export interface ShownField extends Field {
  config: FieldConfig;
}

export interface ShownFrame {
  refId: string;
  fields: ShownField[];
}

const NAMED_COLORS = new Map(
  Object.entries({
    green: '#2f9e5f',
    red: '#e5484d',
    orange: '#e07a1f',
    yellow: '#c9961a',
    blue: '#3e83e0',
    purple: '#9b6bdf',
  }),
);

export function configure(frames: Frame[], panel: Panel, bindings: Bindings): ShownFrame[] {
  const { defaults = {}, overrides = [] } = panel.fieldConfig ?? {};
  return frames.map(({ refId, fields }) => ({
    refId,
    fields: fields.map((field) => {
      let config: FieldConfig =
        field.type === 'number' ? defaults : { ...defaults, displayName: undefined };
      for (const { matcher, properties = [] } of overrides) {
        if (!matches(matcher, field, refId)) continue;
        for (const { id, value } of properties) {
          config = id.startsWith('custom.')
            ? { ...config, custom: { ...config.custom, [id.slice('custom.'.length)]: value } }
            : { ...config, [id]: value };
        }
      }
      const name = config.displayName
        ? interpolateText(config.displayName, { ...bindings, ...fieldBindings(field) })
        : field.name;
      return { ...field, name, config };
    }),
  }));
}

export function fieldBindings({ name, labels = {} }: Field): Bindings {
  const entries = Object.entries(labels).map(([label, value]) => [
    `__field.labels.${label}`,
    { values: [value] },
  ]);
  return {
    '__field.name': { values: [name] },
    '__series.name': { values: [name] },
    ...(Object.fromEntries(entries) as Bindings),
  };
}

export function display(
  value: Value | undefined,
  { type, config }: Pick<ShownField, 'type' | 'config'>,
): { text: string; color?: string } {
  const mapped = (config.mappings ?? [])
    .map((mapping) => mappingResult(mapping, value ?? null))
    .find(Boolean);
  const color =
    cssColor(mapped?.color) ??
    fixedColor(config) ??
    (typeof value === 'number' ? thresholdColor(value, config) : undefined);
  if (mapped?.text) return { text: String(mapped.text), color };
  if (value == null) return { text: String(config.noValue ?? '–'), color };
  if (typeof value === 'string') return { text: value, color };
  return {
    text:
      type === 'time'
        ? formatDateTime(value)
        : formatValue(value, config.unit ?? 'none', config.decimals),
    color,
  };
}

export function fixedColor({ color }: FieldConfig): string | undefined {
  return color?.mode === 'fixed' || color?.mode === 'shades'
    ? cssColor(color.fixedColor)
    : undefined;
}

/** Returns how far a value lies between the field's limits, from 0 to 1. */
export function shareOfLimits(value: number, config: FieldConfig, highest: number): number {
  const min = config.min ?? 0;
  const max =
    config.max ?? (config.unit === 'percent' ? 100 : config.unit === 'percentunit' ? 1 : highest);
  return Math.max(0, Math.min(1, (value - min) / (max - min) || 0));
}

function matches({ id, options }: Override['matcher'] = {}, field: Field, refId: string): boolean {
  if (typeof options === 'object')
    return (
      id === 'byNames' &&
      Boolean(options?.names?.includes(field.name)) !== (options?.mode === 'exclude')
    );
  if (id === 'byName') return options === field.name;
  if (id === 'byRegexp') return readRegex(options ?? '').test(field.name);
  if (id === 'byFrameRefID') return options === refId;
  return id === 'byType' && options === field.type;
}

function mappingResult(mapping: Mapping, value: Value): MappingResult | undefined {
  if (mapping.type === 'value')
    return Object.hasOwn(mapping.options, String(value))
      ? mapping.options[String(value)]
      : undefined;
  const { from, to, pattern = '', match = '', result } = mapping.options ?? {};
  const applies = {
    range: () =>
      typeof value === 'number' && value >= (from ?? -Infinity) && value <= (to ?? Infinity),
    regex: () => value !== null && readRegex(pattern).test(String(value)),
    special: () =>
      (value === null && match.includes('null')) ||
      (Number.isNaN(value) && match.includes('nan')) ||
      (value === '' && match === 'empty'),
  }[mapping.type];
  return applies?.() ? result : undefined;
}

function thresholdColor(value: number, config: FieldConfig): string | undefined {
  const { mode, steps = [] } = config.thresholds ?? {};
  const compared = mode === 'percentage' ? 100 * shareOfLimits(value, config, 100) : value;
  return cssColor(
    (steps.findLast((step) => compared >= (step.value ?? -Infinity)) ?? steps[0])?.color,
  );
}

/** Accepts only plain colours, because the value goes into a style. */
function cssColor(color: string | undefined): string | undefined {
  if (typeof color !== 'string') return undefined;
  return /^(#[\da-f]{3,8}|rgba?\([\d\s.,]+\))$/i.test(color)
    ? color
    : NAMED_COLORS.get(color.split('-').at(-1)!);
}
