import { Button, TextInput } from '@mantine/core';
import { useInterval } from '@mantine/hooks';
import { useState } from 'react';
import type { Alert } from '~/api/alerts';
import { Card } from '~/components/Card';
import { DataTable, numberColumn } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { FailureShare, ServiceName, SparkBars, Tag } from '~/components/marks';
import { PageHead } from '~/components/PageHead';
import { formatCount, formatSeconds, formatValue } from '~/format/units';
import {
  isInScope,
  PARTS,
  scopeOfLabels,
  serviceKey,
  serviceLink,
  useScope,
} from '~/query/service';
import { t } from '~/state/language';
import { MINUTE, useRange } from '~/state/range';
import { pageLink, refresh } from '~/state/route';
import { AlertList, useAlerts } from '../alerts/AlertList';
import { failureShare, useServices, useTrends, type ServiceSummary } from './services';

const ALERTS_ON_HOME = 4;

/** A smaller change of the p95 is noise. */
const NOTABLE_CHANGE = 0.2;

export function HomePage() {
  const scope = useScope();
  const alerts = useAlerts();
  const services = useServices(scope);
  const [search, setSearch] = useState('');
  useInterval(() => document.hidden || services.isFetching || refresh(), MINUTE, {
    autoInvoke: true,
  });

  const count = alerts.data?.value.length ?? 0;
  const noData = (
    <>
      <h3>
        {t(
          'No service has sent data in this time range',
          '이 기간에 데이터를 보낸 서비스가 없습니다',
        )}
      </h3>
      <p>
        {t(
          'Point an OpenTelemetry agent at this server. Its service appears here within seconds.',
          'OpenTelemetry 에이전트를 이 서버에 연결하세요. 몇 초 안에 서비스가 나타납니다.',
        )}
      </p>
      <Button component="a" variant="filled" href={pageLink(['send'])}>
        {t('Send data', '데이터 보내기')}
      </Button>
    </>
  );
  return (
    <>
      <PageHead title={t('Home', '홈')} />
      <Card
        title={t('Firing alerts', '발생 중인 알림')}
        actions={
          count > ALERTS_ON_HOME && (
            <Button component="a" href={pageLink(['alerts'])}>
              {t(`Show all ${count}`, `${count}개 모두 보기`)}
            </Button>
          )
        }
      >
        <AlertList answer={alerts} limit={ALERTS_ON_HOME} />
      </Card>
      <Card
        title={t('Services, worst first', '서비스 (문제가 큰 순)')}
        actions={
          <TextInput
            size="xs"
            w={150}
            data-search
            aria-label={t('Find a service', '서비스 찾기')}
            placeholder={t('Find a service', '서비스 찾기')}
            value={search}
            onChange={(event) => setSearch(event.currentTarget.value)}
          />
        }
      >
        <Loaded answer={services} height={200} empty={noData}>
          {(all) => (
            <ServiceTable
              services={all.filter(({ service }) =>
                service.toLowerCase().includes(search.toLowerCase()),
              )}
              alerts={alerts.data?.value ?? []}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

function ServiceTable({ services, alerts }: { services: ServiceSummary[]; alerts: Alert[] }) {
  const range = useRange();
  const trends = useTrends(useScope()).data?.value;
  const minutes = (range.to - range.from) / MINUTE;

  const alertScopes = alerts
    .filter(({ status }) => status.state === 'active')
    .map(({ labels }) => scopeOfLabels(labels));
  const rows = services
    .map((service) => ({
      ...service,
      alerts: alertScopes.filter((scope) => scope.service && isInScope(service, scope)).length,
    }))
    .sort((a, b) => Math.sign(b.alerts) - Math.sign(a.alerts));

  return (
    <DataTable<(typeof rows)[number]>
      rows={rows}
      link={(row) => serviceLink(row.scope)}
      columns={[
        {
          title: t('Service', '서비스'),
          kind: 'main',
          sortBy: (row) => row.service,
          cell: (row) => (
            <span className="line strong">
              <ServiceName name={row.service} />
              {PARTS.map((part) => row.scope[part] && <Tag key={part}>{row[part]}</Tag>)}
              {row.alerts > 0 && (
                <Tag tone="bad">
                  {t(row.alerts === 1 ? '1 alert' : `${row.alerts} alerts`, `알림 ${row.alerts}`)}
                </Tag>
              )}
            </span>
          ),
        },
        {
          title: t('Requests over time', '요청 추이'),
          desktopOnly: true,
          cell: (row) => {
            const trend = trends?.get(serviceKey(row));
            return <SparkBars values={trend?.requests ?? [0]} failed={trend?.failed} />;
          },
        },
        numberColumn(
          t('Rate', '요청률'),
          (row) => row.requests / minutes,
          (rate) => (rate > 0 ? formatValue(rate, 'reqpm') : '–'),
          true,
        ),
        numberColumn(t('Failed', '실패율'), failureShare, (share, row) =>
          row.requests > 0 ? <FailureShare share={share} /> : '–',
        ),
        numberColumn('p95', (row) => row.p95 ?? NaN, formatSeconds),
        numberColumn(
          t('p95 change', 'p95 변화'),
          (row) => (row.p95 ?? NaN) / (row.earlierP95 ?? NaN) - 1,
          (change) => <Change change={change} />,
          true,
        ),
        numberColumn(t('Error logs', '오류 로그'), (row) => row.errorLines, formatCount, true),
      ]}
    />
  );
}

function Change({ change }: { change: number }) {
  if (!Number.isFinite(change)) return <span className="muted">–</span>;
  return (
    <span
      className={Math.abs(change) < NOTABLE_CHANGE ? 'muted' : 'strong'}
      title={t('Against the period before', '직전 기간 대비')}
    >
      {change > 0 ? '▲' : '▼'} {formatValue(Math.abs(change), 'percentunit', 0)}
    </span>
  );
}
