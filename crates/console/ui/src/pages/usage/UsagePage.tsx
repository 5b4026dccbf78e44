import { useRangeAnswer } from '~/api/answer';
import { maySeeCluster } from '~/api/caller';
import type { Call } from '~/api/client';
import { logBytesByService } from '~/api/loki';
import { seriesCounts } from '~/api/prometheus';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import { Chart } from '~/components/chart/Chart';
import { labelled } from '~/components/chart/labelled';
import { DataTable, numberColumn } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { Meter, ServiceName } from '~/components/marks';
import { PageHead } from '~/components/PageHead';
import { formatCount, formatSeconds, formatValue } from '~/format/units';
import { metricSelector } from '~/query/quote';
import { rowSeries } from '~/query/rowSeries';
import { queryLink } from '~/query/run';
import { serviceLink } from '~/query/service';
import { binSql, rowsSql } from '~/query/spans';
import { t } from '~/state/language';
import { stepFor, useRange, type Range } from '~/state/range';
import { Nodes, Rejected } from './ClusterUsage';

interface ServiceUsage {
  service: string;
  lines: number;
  spans: number;
  series: number;
  logBytes: number;
}

const nothing = () => t('No data in this time range.', '이 기간에 데이터가 없습니다.');

export function UsagePage() {
  return (
    <>
      <PageHead
        title={t('Usage', '사용량')}
        details={<span className="muted">{t('All environments', '모든 환경')}</span>}
      />
      <div className="columns">
        <Growth table="logs" title={t('Log lines', '로그')} />
        <Growth table="spans" title={t('Spans', '스팬')} />
        <Growth table="metrics" title={t('Metric samples', '메트릭 샘플')} />
      </div>
      <ByService />
      <div className="columns two">
        <LargestMetrics />
        {maySeeCluster() && (
          <div className="stack">
            <Rejected />
            <Nodes />
          </div>
        )}
      </div>
    </>
  );
}

function Growth({ table, title }: { table: 'logs' | 'spans' | 'metrics'; title: string }) {
  const range = useRange();
  const step = stepFor(range, 60);
  const text = `SELECT ${binSql(table === 'spans' ? 'start_time' : 'time', step)} AS step, count(*) AS records\n${rowsSql(table, {}, range)}\nGROUP BY 1`;
  const answer = useRangeAnswer(['growth', table], async (call) =>
    labelled(rowSeries(await sql(call, text), { time: 'step', labels: [], values: ['records'] }), {
      draw: 'bars',
    }),
  );
  return (
    <Card title={`${title} / ${formatSeconds(step / 1000)}`} query={{ language: 'sql', text }}>
      <Loaded answer={answer} height={130} empty={nothing()}>
        {(series) => (
          <Chart label={title} series={series} range={range} height={130} legend={false} />
        )}
      </Loaded>
    </Card>
  );
}

function ByService() {
  const answer = useRangeAnswer(['usage'], loadUsage);
  return (
    <Card title={t('By service', '서비스별')}>
      <Loaded answer={answer} empty={nothing()}>
        {(rows) => {
          const column = (
            title: string,
            key: Exclude<keyof ServiceUsage, 'service'>,
            unit: string,
            desktopOnly = false,
          ) => {
            const total = rows.reduce((sum, row) => sum + row[key], 0) || 1;
            return numberColumn<ServiceUsage>(
              title,
              (row) => row[key],
              (value) => (
                <>
                  {formatValue(value, unit)}
                  <Meter share={value / total} />
                </>
              ),
              desktopOnly,
            );
          };
          return (
            <DataTable
              rows={rows}
              pageSize={20}
              link={({ service }) => serviceLink({ service })}
              columns={[
                {
                  title: t('Service', '서비스'),
                  kind: 'main',
                  sortBy: (row) => row.service,
                  cell: (row) => <ServiceName name={row.service} />,
                },
                column(t('Log lines', '로그 줄 수'), 'lines', 'short', true),
                column(t('Log text', '로그 크기'), 'logBytes', 'bytes'),
                column(t('Spans', '스팬'), 'spans', 'short'),
                column(t('Series', '시계열'), 'series', 'short'),
              ]}
            />
          );
        }}
      </Loaded>
    </Card>
  );
}

function LargestMetrics() {
  const answer = useRangeAnswer(
    ['largest-metrics'],
    async (call, range) => (await seriesCounts(call, '__name__', range)).values,
  );
  return (
    <Card title={t('Metrics with the most series', '시계열이 많은 메트릭')}>
      <Loaded answer={answer} empty={nothing()}>
        {(rows) => (
          <DataTable<(typeof rows)[number]>
            rows={rows}
            pageSize={10}
            link={(row) =>
              queryLink(['explore'], { language: 'promql', text: metricSelector(row.label_value) })
            }
            columns={[
              {
                title: t('Metric', '메트릭'),
                kind: 'main',
                style: { width: '100%' },
                cell: (row) => <code>{row.label_value}</code>,
              },
              numberColumn(t('Series', '시계열'), (row) => row.series_count, formatCount),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

async function loadUsage(call: Call, range: Range): Promise<ServiceUsage[]> {
  const count = (table: 'logs' | 'spans') =>
    sql<{ service_name: string; records: number }>(
      call,
      `SELECT service_name, count(*) AS records ${rowsSql(table, {}, range)} GROUP BY 1`,
    );
  const [logs, spans, bytes, jobs] = await Promise.all([
    count('logs'),
    count('spans'),
    logBytesByService(call, range),
    seriesCounts(call, 'job', range),
  ]);

  const usage = new Map<string, ServiceUsage>();
  function of(service = ''): ServiceUsage {
    if (!usage.has(service))
      usage.set(service, { service, lines: 0, spans: 0, series: 0, logBytes: 0 });
    return usage.get(service)!;
  }
  for (const row of logs) of(row.service_name).lines = row.records;
  for (const row of spans) of(row.service_name).spans = row.records;
  for (const { labels, points } of bytes) of(labels.service_name).logBytes = points[0]?.[1] ?? 0;
  // A job is `namespace/name`, unless the name itself has a slash.
  for (const { label_value: job, series_count } of jobs.values)
    of(usage.has(job) ? job : job.replace(/^[^/]*\//, '')).series += series_count;
  return [...usage.values()]
    .filter(({ service }) => service)
    .sort((a, b) => b.lines + b.spans - a.lines - a.spans);
}
