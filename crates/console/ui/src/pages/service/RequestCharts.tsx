// Rate, failures and latency of requests, with a mark at each new version.
import { useRangeAnswer } from '~/api/answer';
import type { Call } from '~/api/client';
import type { Point } from '~/api/series';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import type { ChartSeries } from '~/components/chart/align';
import { Chart } from '~/components/chart/Chart';
import { Loaded } from '~/components/Loaded';
import { FAILURE_COLOR, paletteColor, serviceColor } from '~/format/colors';
import { firstAttribute, type Scope } from '~/query/service';
import {
  binSql,
  COUNT_FAILED,
  percentileSql,
  requestsSql,
  type RequestFilter,
} from '~/query/spans';
import { t } from '~/state/language';
import { MINUTE, stepFor, stepStarts, useRange, type Range } from '~/state/range';
import './service.css';

interface Bin {
  time: string;
  requests: number;
  failed: number;
  p50: number;
  p95: number;
  p99: number;
}

const HEIGHT = 150;
const MAX_MARKS = 8;

export function RequestCharts({ filter }: { filter: RequestFilter }) {
  const range = useRange();
  const step = stepFor(range, 60);
  const select = (columns: string) =>
    `SELECT ${binSql('start_time', step)} AS time,\n  ${columns}\n${requestsSql(filter, range)}\nGROUP BY 1 ORDER BY 1`;
  const columns = {
    rate: 'count(*) AS requests',
    failures: `${COUNT_FAILED} AS failed`,
    latency: [50, 95, 99].map((rank) => `${percentileSql(rank / 100)} AS p${rank}`).join(',\n  '),
  };

  const marks = useRangeAnswer(['versions', filter.scope], (call) =>
    loadVersionMarks(call, filter.scope, range),
  ).data?.value;
  const answer = useRangeAnswer(['request-charts', filter], async (call) => {
    const bins = await sql<Bin>(call, select(Object.values(columns).join(', ')));
    return bins.length > 0 ? [chartSeries(bins, range, step, filter.scope.service ?? '')] : [];
  });

  const titles = {
    rate: t('Requests', '요청'),
    failures: t('Failed requests', '실패한 요청'),
    latency: t('Latency', '응답 시간'),
  };
  return (
    <div className="request-charts">
      {(['rate', 'failures', 'latency'] as const).map((chart) => (
        <Card
          key={chart}
          title={titles[chart]}
          query={{ language: 'sql', text: select(columns[chart]) }}
        >
          <Loaded
            answer={answer}
            height={HEIGHT}
            empty={t(
              'No server or consumer spans in this time range.',
              '이 기간에 서버 또는 컨슈머 스팬이 없습니다.',
            )}
          >
            {([series]) => (
              <Chart
                label={titles[chart]}
                series={series![chart]}
                range={range}
                height={HEIGHT}
                min={0}
                include={chart === 'failures' ? 0.01 : undefined}
                marks={marks}
              />
            )}
          </Loaded>
        </Card>
      ))}
    </div>
  );
}

function chartSeries(bins: Bin[], range: Range, step: number, service: string) {
  const byTime = new Map(bins.map((bin) => [Date.parse(bin.time), bin]));
  // The first and the last step lie only partly in the range.
  const steps = stepStarts(range, step).map((start) => {
    const from = Math.max(start, range.from);
    const to = Math.min(start + step, range.to);
    return {
      middle: (from + to) / 2,
      minutes: Math.max(to - from, step / 4) / MINUTE,
      bin: byTime.get(start),
    };
  });
  const points = (value: (bin: Bin, minutes: number) => number, missing = NaN) =>
    steps.map(({ middle, minutes, bin }): Point => [middle, bin ? value(bin, minutes) : missing]);

  return {
    rate: [
      {
        name: t('Rate', '요청률'),
        unit: 'reqpm',
        color: serviceColor(service),
        fill: 0.12,
        points: points((bin, minutes) => bin.requests / minutes, 0),
      },
    ],
    failures: [
      {
        name: t('Share of requests', '실패율'),
        unit: 'percentunit',
        color: FAILURE_COLOR,
        fill: 0.12,
        points: points((bin) => bin.failed / bin.requests),
      },
    ],
    latency: (['p50', 'p95', 'p99'] as const).map((name, at) => ({
      name,
      unit: 's',
      color: paletteColor(at),
      points: points((bin) => bin[name]),
    })),
  } satisfies Record<string, ChartSeries[]>;
}

async function loadVersionMarks(call: Call, scope: Scope, range: Range) {
  const versions = await sql<{ version: string; first_seen: string }>(
    call,
    `SELECT ${firstAttribute('resource', ['service.version'])} AS version, min(start_time) AS first_seen
    ${requestsSql({ scope }, range)} GROUP BY 1 ORDER BY 2`,
  );
  // The oldest version was not released in this range, as far as the range can tell.
  return versions
    .slice(1)
    .slice(-MAX_MARKS)
    .map(({ version, first_seen }) => ({ time: Date.parse(first_seen), text: version }));
}
