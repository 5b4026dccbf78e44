import type { TraceSummary } from '~/api/tempo';
import { formatMoment } from '~/format/time';
import { formatCount, formatValue } from '~/format/units';
import { t } from '~/state/language';
import { pageLink } from '~/state/route';
import { DataTable, numberColumn } from './DataTable';
import { ServiceName } from './marks';

/** The traces that a TraceQL search found. */
export function TraceTable({ traces }: { traces: TraceSummary[] }) {
  const sum = (trace: TraceSummary, key: 'spanCount' | 'errorCount') =>
    Object.values(trace.serviceStats ?? {}).reduce((total, stats) => total + (stats[key] ?? 0), 0);
  return (
    <DataTable<TraceSummary>
      rows={traces}
      link={({ traceID }) => pageLink(['traces', traceID])}
      columns={[
        {
          title: t('Time', '시각'),
          cell: (trace) => formatMoment(Number(trace.startTimeUnixNano) / 1e6),
        },
        {
          title: t('Service', '서비스'),
          desktopOnly: true,
          cell: (trace) => <ServiceName name={trace.rootServiceName ?? ''} />,
        },
        { title: t('Root span', '루트 스팬'), kind: 'main', cell: (trace) => trace.rootTraceName },
        numberColumn(t('Spans', '스팬'), (trace) => sum(trace, 'spanCount'), formatCount, true),
        numberColumn(
          t('Failed', '실패'),
          (trace) => sum(trace, 'errorCount'),
          (count) => <span className={count > 0 ? 'bad' : 'muted'}>{count}</span>,
          true,
        ),
        numberColumn(
          t('Duration', '소요 시간'),
          (trace) => trace.durationMs ?? 0,
          (ms) => (ms > 0 ? formatValue(ms, 'ms') : '< 1 ms'),
        ),
      ]}
    />
  );
}
