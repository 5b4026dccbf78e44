// The transformations that make one frame out of several.
import { compareValues } from '~/components/DataTable';
import { groupInto } from '~/format/group';
import { frameOfRows, rowsOf, type Field, type Frame, type Value } from './frames';

/** Rows that agree in the fields that all frames share become one row. */
export function merge(frames: Frame[]): Frame[] {
  const filled = frames.filter((frame) => frame.fields.some(({ values }) => values.length > 0));
  if (filled.length < 2) return filled;
  const fields = [
    ...new Map(
      filled.flatMap((frame) => frame.fields).map((field) => [field.name, field]),
    ).values(),
  ];
  const shared = fields.filter(({ name }) =>
    filled.every((frame) => frame.fields.some((field) => field.name === name)),
  );

  const merged: Map<string, Value>[] = [];
  const byKey = new Map<string, Map<string, Value>>();
  for (const row of filled.flatMap(rowsOf)) {
    const key = JSON.stringify(shared.map(({ name }) => row.get(name)));
    const earlier = byKey.get(key);
    if (
      earlier &&
      [...row].every(([name, value]) => !earlier.has(name) || earlier.get(name) === value)
    ) {
      row.forEach((value, name) => earlier.set(name, value));
    } else {
      byKey.set(key, row);
      merged.push(row);
    }
  }
  return [frameOfRows(filled[0]!.refId, fields, merged)];
}

export function joinByField(
  frames: Frame[],
  { byField, mode }: { byField?: string; mode?: string },
): Frame[] {
  const keyOf = (frame: Frame) =>
    frame.fields.find((field) => (byField ? field.name === byField : field.type === 'time'));
  const joinable = frames.filter(keyOf);
  if (joinable.length < 2) return joinable.length === 1 ? joinable : frames;

  const positions = joinable.map(
    (frame) => new Map(keyOf(frame)!.values.map((value, at) => [value, at])),
  );
  const keys = [...new Set(positions.flatMap((each) => [...each.keys()]))]
    .filter((key) => mode !== 'inner' || positions.every((each) => each.has(key)))
    .sort((a, b) => compareValues(a ?? '', b ?? ''));
  const fields = joinable.flatMap((frame, index) =>
    frame.fields
      .filter((field) => field !== keyOf(frame))
      .map((field) => ({
        ...field,
        values: keys.map((key) => field.values[positions[index]!.get(key) ?? -1] ?? null),
      })),
  );
  return [
    {
      refId: joinable[0]!.refId,
      fields: [{ ...keyOf(joinable[0]!)!, values: keys }, ...numberNamesakes(fields)],
    },
  ];
}

export function seriesToRows(frames: Frame[]): Frame[] {
  const rows = frames.flatMap(({ fields }) => {
    const times = fields.find(({ type }) => type === 'time')?.values ?? [];
    return fields
      .filter(({ type }) => type === 'number')
      .flatMap(({ name, values }) =>
        values.map((value, at) => ({ time: times[at] ?? null, name, value })),
      );
  });
  rows.sort((a, b) => Number(b.time) - Number(a.time));
  const fields: Field[] = [
    { name: 'Time', type: 'time', values: rows.map(({ time }) => time) },
    { name: 'Metric', type: 'string', values: rows.map(({ name }) => name) },
    { name: 'Value', type: 'number', values: rows.map(({ value }) => value) },
  ];
  return [{ refId: frames[0]?.refId ?? 'A', fields }];
}

/** Grafana calls two fields of one name "job 1" and "job 2". */
function numberNamesakes(fields: Field[]): Field[] {
  const byName = groupInto(fields, ({ name }) => name);
  return fields.map((field) => {
    const namesakes = byName.get(field.name)!;
    return namesakes.length > 1
      ? { ...field, name: `${field.name} ${namesakes.indexOf(field) + 1}` }
      : field;
  });
}
