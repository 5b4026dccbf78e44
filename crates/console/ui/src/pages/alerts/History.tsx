// When alerts fired, from the series `ALERTS` that rules write.
import { useRangeAnswer } from '~/api/answer';
import { promRange } from '~/api/prometheus';
import { Card } from '~/components/Card';
import { percentOf } from '~/components/chart/Chart';
import { DataTable } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { ServiceName } from '~/components/marks';
import { formatMinute, formatMoment } from '~/format/time';
import { isInScope, scopeOfLabels, serviceLink, useScope } from '~/query/service';
import { t } from '~/state/language';
import { MINUTE, stepFor, useRange } from '~/state/range';
import { pageLink } from '~/state/route';
import { periodsWhere } from './periods';

export function History() {
  const range = useRange();
  const { env } = useScope();
  const step = Math.max(MINUTE, stepFor(range, 300));
  const text = `max without (alertstate, error_group) (max_over_time(ALERTS{alertstate="firing"}[${step / 1000}s]))`;

  const answer = useRangeAnswer(['alert-history', env], async (call) => {
    const series = await promRange(call, text, { from: range.from, to: range.to + step }, step);
    return series
      .map(({ labels, points }) => {
        // A point covers the step before it.
        const periods = periodsWhere(points, step, () => true).map(({ from, to }) => ({
          from: from - step,
          to: Math.min(to, range.to),
        }));
        return { labels, scope: scopeOfLabels(labels), periods, last: periods.at(-1)! };
      })
      .filter(({ scope, last }) => last && isInScope(scope, { env: scope.env && env }))
      .sort((a, b) => b.last.from - a.last.from);
  });

  return (
    <Card
      title={t('Alerts in this time range', '이 기간의 알림')}
      query={{ language: 'promql', text }}
    >
      <Loaded
        answer={answer}
        empty={t('No alert fired in this time range.', '이 기간에 발생한 알림이 없습니다.')}
      >
        {(rows) => (
          <DataTable
            rows={rows}
            link={({ scope, last }) =>
              scope.service
                ? serviceLink(scope, { from: last.from - 30 * MINUTE, to: last.to + 10 * MINUTE })
                : pageLink(['rules'])
            }
            columns={[
              {
                title: t('Alert', '알림'),
                kind: 'main',
                cell: ({ labels }) => (
                  <>
                    <b>{labels.alertname}</b> <span className="muted">{labels.span_name}</span>
                  </>
                ),
              },
              {
                title: t('Service', '서비스'),
                cell: ({ scope }) => scope.service && <ServiceName name={scope.service} />,
              },
              {
                title: t('Last fired', '마지막 발생'),
                cell: ({ last }) =>
                  `${formatMoment(last.from, formatMinute)} – ${formatMinute(last.to)}`,
              },
              {
                title: t('Over time', '추이'),
                desktopOnly: true,
                cell: ({ periods }) => (
                  <svg
                    width={320}
                    height={12}
                    display="block"
                    style={{ background: 'var(--sunken)' }}
                    aria-hidden
                  >
                    {periods.map(({ from, to }) => (
                      <line
                        key={from}
                        x1={percentOf(from, range)}
                        x2={percentOf(to, range)}
                        y1={6}
                        y2={6}
                        stroke="var(--bad)"
                        strokeWidth={12}
                      />
                    ))}
                  </svg>
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
