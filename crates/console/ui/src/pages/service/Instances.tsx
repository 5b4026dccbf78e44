import { useRangeAnswer } from '~/api/answer';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import { DataTable, numberColumn } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { FailureShare } from '~/components/marks';
import { formatAgo } from '~/format/time';
import { firstAttribute, type Scope } from '~/query/service';
import { COUNT_FAILED, requestsSql } from '~/query/spans';
import { t } from '~/state/language';
import { useRange } from '~/state/range';

interface Instance {
  instance: string;
  version: string;
  requests: number;
  failed: number;
  last_seen: string;
}

export const INSTANCE = firstAttribute('resource', [
  'k8s.pod.name',
  'service.instance.id',
  'host.name',
]);

export function Instances({ scope }: { scope: Scope }) {
  const text = `SELECT ${INSTANCE} AS instance, ${firstAttribute('resource', ['service.version'])} AS version,
  count(*) AS requests, ${COUNT_FAILED} AS failed, max(start_time) AS last_seen
${requestsSql({ scope }, useRange())}\nGROUP BY 1, 2 ORDER BY last_seen DESC LIMIT 200`;
  const answer = useRangeAnswer(['instances', scope], (call) => sql<Instance>(call, text));
  return (
    <Card title={t('Instances', '인스턴스')} query={{ language: 'sql', text }}>
      <Loaded
        answer={answer}
        empty={t(
          'No instance answered a request in this time range.',
          '이 기간에 요청을 처리한 인스턴스가 없습니다.',
        )}
      >
        {(rows) => (
          <DataTable<Instance>
            rows={rows}
            pageSize={8}
            columns={[
              {
                title: t('Instance', '인스턴스'),
                kind: 'main',
                cell: (row) => <span title={row.instance}>{row.instance || '–'}</span>,
              },
              { title: t('Version', '버전'), cell: (row) => row.version || '–' },
              numberColumn(
                t('Failed', '실패율'),
                (row) => row.failed / row.requests,
                (share) => <FailureShare share={share} />,
              ),
              numberColumn(
                t('Last request', '마지막 요청'),
                (row) => Date.parse(row.last_seen),
                formatAgo,
                true,
              ),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
