import { useAnswer } from '~/api/answer';
import { caller } from '~/api/caller';
import { currentTenant, serverUrl } from '~/api/client';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import { CodeBlock } from '~/components/CodeBlock';
import { Loaded } from '~/components/Loaded';
import { ServiceName, Tag } from '~/components/marks';
import { PageHead } from '~/components/PageHead';
import { Tabs } from '~/components/Tabs';
import { formatAgo } from '~/format/time';
import { serviceLink } from '~/query/service';
import { rowsSql } from '~/query/spans';
import { t } from '~/state/language';
import { MINUTE, SECOND } from '~/state/range';
import { changedLink, useParams } from '~/state/route';
import { snippets } from './snippets';

/** The server writes these metrics itself, so they do not show that a sender works. */
const NOT_DERIVED = [
  "name !~ '^(ALERTS|traces_spanmetrics_|traces_service_graph_)'",
  "service_name <> 'prometheus.metadata'",
];

export function SendPage() {
  const chosen = useParams().get('with');
  const headers: Record<string, string> = {};
  if (currentTenant()) headers['X-Scope-OrgID'] = currentTenant();
  if (caller.get()?.authentication) headers.Authorization = 'Bearer YOUR_TOKEN';
  const all = snippets(serverUrl('').href.replace(/\/$/, ''), headers);
  const snippet = all.find(({ id }) => id === chosen) ?? all[0]!;

  return (
    <>
      <PageHead title={t('Send data', '데이터 보내기')} />
      <Card
        title={t(
          '1. Start your service with these settings',
          '1. 다음 설정으로 서비스를 시작하세요',
        )}
      >
        <div className="padded stack">
          <Tabs
            label={t('Sender', '보내는 방법')}
            current={snippet.id}
            tabs={all.map(({ id, title }) => ({ id, title, link: changedLink({ with: id }) }))}
          />
          <CodeBlock text={snippet.text} />
          <p className="muted">
            {t(
              'This is the address at which your browser reaches the server. By default, the server also takes OTLP on the ports 4317 (gRPC) and 4318 (HTTP).',
              '브라우저가 접속한 서버 주소입니다. 서버는 기본적으로 4317(gRPC), 4318(HTTP) 포트에서도 OTLP를 받습니다.',
            )}
          </p>
        </div>
      </Card>
      <h2>{t('2. Watch the data arrive', '2. 데이터가 들어오는지 확인하세요')}</h2>
      <div className="columns">
        <SignalCheck table="logs" title={t('Logs', '로그')} />
        <SignalCheck table="spans" title={t('Traces', '트레이스')} />
        <SignalCheck table="metrics" title={t('Metrics', '메트릭')} />
      </div>
    </>
  );
}

function SignalCheck({ table, title }: { table: 'logs' | 'spans' | 'metrics'; title: string }) {
  const answer = useAnswer(
    ['arrivals', table],
    (call) => {
      // A sender's clock may be ahead.
      const recent = { from: Date.now() - 5 * MINUTE, to: Date.now() + 5 * MINUTE };
      return sql<{ service_name: string; newest: string }>(
        call,
        `SELECT service_name, max(${table === 'spans' ? 'start_time' : 'time'}) AS newest
      ${rowsSql(table, {}, recent, ...(table === 'metrics' ? NOT_DERIVED : []))} GROUP BY 1 ORDER BY 2 DESC LIMIT 8`,
      );
    },
    { refetchInterval: 3 * SECOND },
  );

  const state = answer.data?.value.length ? (
    <Tag tone="good">{t('Arriving', '수신 중')}</Tag>
  ) : (
    <Tag>{t('Waiting', '대기 중')}</Tag>
  );
  return (
    <Card title={title} actions={<span role="status">{state}</span>}>
      <Loaded
        answer={answer}
        empty={t(
          'Nothing in the last 5 minutes. This page keeps checking.',
          '최근 5분 동안 받은 데이터가 없습니다. 계속 확인합니다.',
        )}
      >
        {(rows) => (
          <div className="padded">
            {rows.map(({ service_name: service, newest }) => (
              <a
                key={service}
                className="line"
                style={{ justifyContent: 'space-between', minHeight: 26 }}
                href={serviceLink({ service })}
              >
                <ServiceName name={service} />
                <span className="muted">{formatAgo(Date.parse(newest))}</span>
              </a>
            ))}
          </div>
        )}
      </Loaded>
    </Card>
  );
}
