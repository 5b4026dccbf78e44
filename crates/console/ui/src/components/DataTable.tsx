import { Button } from '@mantine/core';
import { useState, type CSSProperties, type MouseEvent, type ReactNode } from 'react';
import { formatCount } from '~/format/units';
import { t } from '~/state/language';
import { navigate } from '~/state/route';

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ReactNode;
  sortBy?: (row: Row) => number | string;
  /** `main` takes the spare width, and cuts long text. */
  kind?: 'main' | 'numeric';
  desktopOnly?: boolean;
  style?: CSSProperties;
}

interface Props<Row> {
  rows: Row[];
  columns: Column<Row>[];
  /** Makes the first cell a link, and the whole row a target for clicks. */
  link?: (row: Row) => string;
  pageSize?: number;
}

export function DataTable<Row>({ rows, columns, link, pageSize = 50 }: Props<Row>) {
  const [order, setOrder] = useState<{ column: number; sign: number }>();
  const [limit, setLimit] = useState(pageSize);

  const sortBy = order && columns[order.column]?.sortBy;
  const sorted = sortBy
    ? rows.toSorted((a, b) => order.sign * compareValues(sortBy(a), sortBy(b)))
    : rows;
  const classOf = (column: Column<Row>) =>
    `${column.kind ?? ''} ${column.desktopOnly ? 'desktop-only' : ''}`;
  const toggleOrder = (column: number) =>
    setOrder({ column, sign: order?.column === column ? -order.sign : -1 });
  const hidden = formatCount(rows.length - limit);

  return (
    <div className="table-scroll" tabIndex={link ? undefined : 0}>
      <table className="table">
        <thead>
          <tr>
            {columns.map((column, at) => {
              const sign = order?.column === at ? order.sign : 0;
              return (
                <th
                  key={at}
                  className={classOf(column)}
                  style={column.style}
                  aria-sort={sign ? (sign > 0 ? 'ascending' : 'descending') : undefined}
                >
                  {column.sortBy ? (
                    <button className="plain" onClick={() => toggleOrder(at)}>
                      {column.title}
                      {sign !== 0 && (sign > 0 ? ' ↑' : ' ↓')}
                    </button>
                  ) : (
                    column.title
                  )}
                </th>
              );
            })}
          </tr>
        </thead>
        <tbody>
          {sorted.slice(0, limit).map((row, index) => (
            <tr
              key={index}
              className={link && 'linked'}
              onClick={link && ((event) => isPlainClick(event) && navigate(link(row)))}
            >
              {columns.map((column, at) => (
                <td key={at} className={classOf(column)} style={column.style}>
                  {link && at === 0 ? (
                    <a href={link(row)} data-row>
                      {column.cell(row)}
                    </a>
                  ) : (
                    column.cell(row)
                  )}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length > limit && (
        <Button m={8} onClick={() => setLimit(limit * 4)}>
          {t(`Show more (${hidden} hidden)`, `더 보기 (${hidden}개 남음)`)}
        </Button>
      )}
    </div>
  );
}

/** A right-aligned column that sorts by its number. */
export function numberColumn<Row>(
  title: string,
  value: (row: Row) => number,
  format: (value: number, row: Row) => ReactNode,
  desktopOnly = false,
): Column<Row> {
  return {
    title,
    kind: 'numeric',
    sortBy: value,
    cell: (row) => format(value(row), row),
    desktopOnly,
  };
}

export function compareValues(a: number | string, b: number | string): number {
  if (typeof a === 'number' && typeof b === 'number') return (a || 0) - (b || 0);
  return String(a).localeCompare(String(b), 'en', { numeric: true });
}

export function isSelectingText(): boolean {
  return Boolean(window.getSelection()?.toString());
}

function isPlainClick(event: MouseEvent): boolean {
  return !isSelectingText() && !(event.target as Element).closest('a, button');
}
