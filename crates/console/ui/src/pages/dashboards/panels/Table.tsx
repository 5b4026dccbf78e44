import type { CSSProperties } from 'react';
import { DataTable, type Column } from '~/components/DataTable';
import { Meter } from '~/components/marks';
import { translucent } from '~/format/colors';
import { safeUrl } from '~/format/export';
import { reduce } from '~/format/reduce';
import { pageLink } from '~/state/route';
import {
  display,
  fieldBindings,
  shareOfLimits,
  type ShownField,
  type ShownFrame,
} from '../data/display';
import { rowCount } from '../data/frames';
import { sortBy } from '../data/transformations';
import { interpolateText, type Bindings } from '../model/interpolate';
import type { PanelProps } from './props';
import { readable } from './values';

const MAX_FRAMES = 20;

/** Frames that no transformation has joined stand below each other. */
export function Table({ panel, data, bindings }: PanelProps) {
  const [order] = panel.options?.sortBy ?? [];
  const tables = data.frames.slice(0, MAX_FRAMES).map((unsorted, at) => {
    const frame = {
      ...unsorted,
      fields: sortBy(unsorted, {
        sort: [{ field: order?.displayName, desc: order?.desc }],
      }) as ShownField[],
    };
    const shown = frame.fields.filter(
      ({ config }) => !config.custom?.hidden && !config.custom?.hideFrom?.viz,
    );
    return (
      <DataTable
        key={at}
        rows={[...Array(rowCount(frame)).keys()]}
        columns={shown.map((field) => columnOf(field, frame, bindings))}
      />
    );
  });
  const hidden = data.frames.length - MAX_FRAMES;
  return (
    <div>
      {tables}
      {hidden > 0 && <p className="padded muted">+{hidden}</p>}
    </div>
  );
}

function columnOf(field: ShownField, frame: ShownFrame, bindings: Bindings): Column<number> {
  const { width, align, cellOptions, displayMode } = field.config.custom ?? {};
  const style = cellOptions?.type ?? displayMode ?? '';
  const highest = reduce(field.values, 'max') ?? 1;

  function cell(row: number) {
    const value = field.values[row];
    const { text, color } = display(value, field);
    const link = linkOf(field, frame, row, text, bindings);
    const look: CSSProperties = {};
    if (style === 'color-text') look.color = readable(color);
    if (style.startsWith('color-background') && color)
      Object.assign(look, {
        background: translucent(color, 0.25),
        padding: '3px 8px',
        borderRadius: 4,
      });
    return (
      <span style={look} title={text.slice(0, 1000)}>
        {link ? (
          <a className="link" href={link} rel="noreferrer">
            {text}
          </a>
        ) : (
          text.slice(0, 1000)
        )}
        {/gauge|basic/.test(style) && (
          <Meter share={shareOfLimits(Number(value), field.config, highest)} color={color} />
        )}
      </span>
    );
  }
  return {
    title: field.name,
    kind: field.type === 'number' ? 'numeric' : undefined,
    style: {
      width,
      textAlign: align === 'left' || align === 'center' || align === 'right' ? align : undefined,
    },
    sortBy: (row) => field.values[row] ?? '',
    cell,
  };
}

function linkOf(
  field: ShownField,
  frame: ShownFrame,
  row: number,
  text: string,
  bindings: Bindings,
): string | undefined {
  if (field.name === 'trace_id' && field.values[row]) return pageLink(['traces', text]);
  const template = field.config.links?.[0]?.url;
  if (typeof template !== 'string') return undefined;

  const cells = frame.fields.map(({ name, values }) => [
    `__data.fields.${name}`,
    { values: [String(values[row] ?? '')] },
  ]);
  const own = {
    '__value.raw': { values: [String(field.values[row])] },
    '__value.text': { values: [text] },
  };
  const url = interpolateText(
    template,
    { ...bindings, ...fieldBindings(field), ...own, ...(Object.fromEntries(cells) as Bindings) },
    encodeURIComponent,
  );
  // Grafana's link to another dashboard is `/d/UID/title?var-name=value`.
  return safeUrl(url.replace(/^\/?d\/([\w-]+)[^?]*/, '#/dashboards/$1'));
}
