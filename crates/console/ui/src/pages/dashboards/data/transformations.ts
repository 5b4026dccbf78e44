// Grafana's transformations, under Grafana's ids and options.
import { compareValues } from '~/components/DataTable';
import { groupInto } from '~/format/group';
import { reduce } from '~/format/reduce';
import { readRegex } from '../model/interpolate';
import type { Transformation } from '../model/types';
import { rowCount, rowsOf, type Field, type Frame } from './frames';
import { joinByField, merge, seriesToRows } from './joins';

type Transform = (frames: Frame[], options: never) => Frame[];

const eachFrame =
  <Options>(change: (frame: Frame, options: Options) => Field[]) =>
  (frames: Frame[], options: Options) =>
    frames.map((frame) => ({ ...frame, fields: change(frame, options) }));

export const TRANSFORMATIONS = new Map<string, Transform>(
  Object.entries({
    // Rows with a time are already split into series when they are loaded.
    prepareTimeSeries: (frames: Frame[]) => frames,
    merge,
    joinByField,
    seriesToColumns: joinByField,
    seriesToRows,
    calculateField,
    organize: eachFrame(organize),
    sortBy: eachFrame(sortBy),
    groupBy: eachFrame(groupBy),
    filterFieldsByName: eachFrame(filterFieldsByName),
    labelsToFields: eachFrame(labelsToFields),
    renameByRegex: eachFrame(renameByRegex),
  }),
);

/** An unknown transformation is skipped. The dashboard's report names it. */
export function transform(frames: Frame[], transformations: Transformation[]): Frame[] {
  let result = frames;
  for (const { id, disabled, options = {} } of transformations) {
    if (!disabled) result = TRANSFORMATIONS.get(id)?.(result, options as never) ?? result;
  }
  return result;
}

interface Organize {
  excludeByName?: Record<string, boolean>;
  includeByName?: Record<string, boolean>;
  indexByName?: Record<string, number>;
  renameByName?: Record<string, string>;
}

function organize(
  { fields }: Frame,
  { excludeByName = {}, includeByName = {}, indexByName = {}, renameByName = {} }: Organize,
): Field[] {
  const includesAll = Object.keys(includeByName).length === 0;
  const rank = ({ name }: Field) => indexByName[name] ?? Number.MAX_SAFE_INTEGER;
  return fields
    .filter(({ name }) => !excludeByName[name] && (includesAll || includeByName[name]))
    .sort((a, b) => rank(a) - rank(b))
    .map((field) => ({ ...field, name: renameByName[field.name] || field.name }));
}

export function sortBy(
  { fields }: Frame,
  { sort = [] }: { sort?: { field?: string; desc?: boolean }[] },
): Field[] {
  const key = fields.find(({ name }) => name === sort[0]?.field)?.values;
  if (!key) return fields;
  const sign = sort[0]?.desc ? -1 : 1;
  const order = [...key.keys()].sort(
    (a, b) => sign * compareValues(key[a] ?? -Infinity, key[b] ?? -Infinity),
  );
  return fields.map((field) => ({ ...field, values: order.map((at) => field.values[at] ?? null) }));
}

function groupBy(
  frame: Frame,
  {
    fields: roles = {},
  }: { fields?: Record<string, { operation?: string | null; aggregations?: string[] }> },
): Field[] {
  const withOperation = (operation: string) =>
    frame.fields.filter(({ name }) => roles[name]?.operation === operation);
  const keys = withOperation('groupby');
  if (keys.length === 0) return frame.fields;

  const groups = [
    ...groupInto(rowsOf(frame), (row) =>
      JSON.stringify(keys.map(({ name }) => row.get(name))),
    ).values(),
  ];
  const aggregates = withOperation('aggregate').flatMap(({ name, type }) =>
    (roles[name]?.aggregations ?? []).map((calculation): Field => ({
      name: `${name} (${calculation})`,
      type: calculation === 'count' ? 'number' : type,
      values: groups.map((rows) => {
        const values = rows.map((row) => row.get(name));
        return (
          reduce(values, calculation) ?? values.at(calculation.startsWith('first') ? 0 : -1) ?? null
        );
      }),
    })),
  );
  return [
    ...keys.map((key) => ({ ...key, values: groups.map(([row]) => row?.get(key.name) ?? null) })),
    ...aggregates,
  ];
}

interface Names {
  names?: string[];
  pattern?: string;
}

function filterFieldsByName(
  { fields }: Frame,
  { include, exclude }: { include?: Names; exclude?: Names },
): Field[] {
  const matches = (name: string, { names, pattern }: Names = {}) =>
    names?.includes(name) || (pattern && readRegex(pattern).test(name));
  const includesAll = !include?.names?.length && !include?.pattern;
  return fields.filter(
    ({ name }) => (includesAll || matches(name, include)) && !matches(name, exclude),
  );
}

function labelsToFields(
  frame: Frame,
  { keepLabels, valueLabel }: { keepLabels?: string[]; valueLabel?: string },
): Field[] {
  return frame.fields.flatMap(({ labels, ...field }): Field[] => {
    if (!labels) return [field];
    const kept = Object.entries(labels).filter(
      ([name]) =>
        name !== valueLabel && name !== '__name__' && (!keepLabels || keepLabels.includes(name)),
    );
    const name = (valueLabel && labels[valueLabel]) || labels.__name__ || 'Value';
    return [
      { ...field, name },
      ...kept.map(([label, value]): Field => ({
        name: label,
        type: 'string',
        values: Array<string>(rowCount(frame)).fill(value),
      })),
    ];
  });
}

function renameByRegex(
  { fields }: Frame,
  { regex = '', renamePattern = '' }: { regex?: string; renamePattern?: string },
): Field[] {
  return fields.map((field) => ({
    ...field,
    name: field.name.replace(readRegex(regex), renamePattern),
  }));
}

type Operand = string | { fixed?: string; matcher?: { options?: string } };

interface Calculation {
  mode?: string;
  alias?: string;
  replaceFields?: boolean;
  binary?: { left?: Operand; right?: Operand; operator?: string };
  reduce?: { reducer?: string; include?: string[] };
}

function calculateField(
  frames: Frame[],
  { mode, alias, replaceFields, binary = {}, reduce: row = {} }: Calculation,
): Frame[] {
  const nameOf = (operand: Operand = '') =>
    typeof operand === 'string' ? operand : (operand.fixed ?? operand.matcher?.options ?? '');
  const { operator = '+' } = binary;
  const [left, right] = [nameOf(binary.left), nameOf(binary.right)];

  return joinByField(frames, {}).map((frame) => {
    const numbers = frame.fields.filter(
      ({ name, type }) => type === 'number' && (!row.include?.length || row.include.includes(name)),
    );
    const values = rowsOf(frame).map((cells) => {
      if (mode !== 'binary')
        return (
          reduce(
            numbers.map(({ name }) => cells.get(name)),
            row.reducer ?? 'sum',
          ) ?? null
        );
      const [a, b] = [left, right].map((name) =>
        cells.has(name) ? Number(cells.get(name) ?? NaN) : Number(name),
      ) as [number, number];
      return { '+': a + b, '-': a - b, '*': a * b, '/': a / b }[operator] ?? null;
    });
    const name = alias || (mode === 'binary' ? `${left} ${operator} ${right}` : 'Total');
    const kept = frame.fields.filter(({ type }) => !replaceFields || type === 'time');
    return { ...frame, fields: [...kept, { name, type: 'number', values }] };
  });
}
