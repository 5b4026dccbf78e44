import { Button } from '@mantine/core';
import { useMemo } from 'react';
import { seriesName, type Series } from '~/api/series';
import type { SqlRow } from '~/api/sql';
import { Card } from '~/components/Card';
import { Chart } from '~/components/chart/Chart';
import { labelled } from '~/components/chart/labelled';
import { DataTable, numberColumn, type Column } from '~/components/DataTable';
import { Empty } from '~/components/Loaded';
import { LogList } from '~/components/logs/LogList';
import { TraceTable } from '~/components/TraceTable';
import { downloadCsv } from '~/format/export';
import { reduce } from '~/format/reduce';
import { formatDateTime } from '~/format/time';
import { formatCount, formatValue } from '~/format/units';
import { cellText, columnRoles, isTimestamp, parseTimestamp, rowSeries } from '~/query/rowSeries';
import type { QueryResult } from '~/query/run';
import { t } from '~/state/language';
import { useRange } from '~/state/range';
import { pageLink } from '~/state/route';
import { exportLines } from '../logs/Lines';

const MAX_CELL_LENGTH = 1000;

/** Rows with more label columns than this are records, and no time series. */
const MAX_LABEL_COLUMNS = 3;

export function Result({ result }: { result: QueryResult }) {
  const items = { series: [], lines: [], traces: [], rows: [], ...result }[result.kind];
  if (items.length === 0)
    return (
      <div className="card">
        <Empty>
          {t('The query found nothing in this time range.', '이 기간에는 결과가 없습니다.')}
        </Empty>
      </div>
    );

  const count = formatCount(items.length);
  const title = t(items.length === 1 ? '1 result' : `${count} results`, `결과 ${count}개`);
  return (
    <Card
      title={title}
      actions={
        result.kind !== 'traces' && (
          <Button onClick={() => exportResult(result)}>{t('Export CSV', 'CSV 내보내기')}</Button>
        )
      }
    >
      {result.kind === 'series' && <SeriesResult series={result.series} />}
      {result.kind === 'lines' && <LogList lines={result.lines} maxHeight="65dvh" />}
      {result.kind === 'traces' && <TraceTable traces={result.traces} />}
      {result.kind === 'rows' && <RowsResult rows={result.rows} />}
    </Card>
  );
}

function SeriesChart({ series }: { series: Series[] }) {
  const chartSeries = useMemo(() => labelled(series), [series]);
  return <Chart label={t('Result', '결과')} series={chartSeries} range={useRange()} height={260} />;
}

function SeriesResult({ series }: { series: Series[] }) {
  const column = (title: string, calculation: string, desktopOnly = true) =>
    numberColumn<Series>(
      title,
      ({ points }) =>
        reduce(
          points.map(([, value]) => value),
          calculation,
        ) ?? NaN,
      (value) => formatValue(value),
      desktopOnly,
    );
  return (
    <>
      <SeriesChart series={series} />
      <DataTable
        rows={series}
        columns={[
          {
            title: t('Series', '시계열'),
            kind: 'main',
            style: { width: '100%' },
            cell: ({ labels }) => <code title={seriesName(labels)}>{seriesName(labels)}</code>,
          },
          column(t('Min', '최소'), 'min'),
          column(t('Mean', '평균'), 'mean'),
          column(t('Max', '최대'), 'max'),
          column(t('Last', '마지막'), 'last', false),
        ]}
      />
    </>
  );
}

function RowsResult({ rows }: { rows: SqlRow[] }) {
  const roles = useMemo(() => columnRoles(rows), [rows]);
  const series = useMemo(
    () => (roles.time && roles.labels.length <= MAX_LABEL_COLUMNS ? rowSeries(rows, roles) : []),
    [rows, roles],
  );
  const columns = Object.keys(rows[0]!).map((name): Column<SqlRow> => ({
    title: name,
    kind: roles.values.includes(name) ? 'numeric' : undefined,
    sortBy: (row) => (typeof row[name] === 'number' ? row[name] : cellText(row[name])),
    cell: (row) => <Cell name={name} value={row[name]} />,
  }));
  return (
    <>
      {series.length > 0 && <SeriesChart series={series} />}
      <DataTable rows={rows} columns={columns} />
    </>
  );
}

function Cell({ name, value }: { name: string; value: unknown }) {
  if (value == null) return <span className="muted">NULL</span>;
  if (isTimestamp(value)) return <span title={value}>{formatDateTime(parseTimestamp(value))}</span>;
  const text = cellText(value).slice(0, MAX_CELL_LENGTH);
  return name === 'trace_id' ? (
    <a className="link mono" href={pageLink(['traces', text])}>
      {text}
    </a>
  ) : (
    <span title={text}>{text}</span>
  );
}

function exportResult(result: QueryResult) {
  if (result.kind === 'lines') exportLines(result.lines);
  if (result.kind === 'series') {
    const rows = result.series.flatMap(({ labels, points }) =>
      points.map(([time, value]) => [new Date(time).toISOString(), seriesName(labels), value]),
    );
    downloadCsv('series.csv', [['time', 'series', 'value'], ...rows]);
  }
  if (result.kind === 'rows') {
    const names = Object.keys(result.rows[0]!);
    const rows = result.rows.map((row) =>
      names.map((name) => (typeof row[name] === 'number' ? row[name] : cellText(row[name]))),
    );
    downloadCsv('rows.csv', [names, ...rows]);
  }
}
