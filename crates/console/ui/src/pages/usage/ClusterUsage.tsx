// The parts of Usage that only an operator may see.
import { useAnswer } from '~/api/answer';
import { loadRing, nodeCounters } from '~/api/cluster';
import { Card } from '~/components/Card';
import { DataTable, numberColumn } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { formatCount, formatValue } from '~/format/units';
import { t } from '~/state/language';

export function Rejected() {
  const answer = useAnswer(['rejected'], async (call) =>
    (await nodeCounters(call)).filter(
      ({ name, value }) => name === 'bonghwa_distributor_discarded_items_total' && value > 0,
    ),
  );
  return (
    <Card title={t('Rejected by this node, since its start', '이 노드가 시작된 뒤 거부한 데이터')}>
      <Loaded answer={answer} empty={t('Nothing was rejected.', '거부된 데이터가 없습니다.')}>
        {(rows) => (
          <DataTable<(typeof rows)[number]>
            rows={rows}
            columns={[
              {
                title: t('Reason', '이유'),
                kind: 'main',
                cell: ({ labels }) => labels.reason?.replaceAll('_', ' '),
              },
              { title: t('Signal', '신호'), cell: ({ labels }) => labels.signal },
              { title: t('Tenant', '테넌트'), cell: ({ labels }) => labels.tenant },
              numberColumn(t('Records', '건수'), (row) => row.value, formatCount),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function Nodes() {
  const answer = useAnswer(['ring'], loadRing);
  return (
    <Card title={t('Nodes', '노드')}>
      <Loaded answer={answer}>
        {({ nodes, partitions }) => (
          <DataTable<(typeof nodes)[number]>
            rows={nodes}
            columns={[
              { title: t('Node', '노드'), cell: (node) => node.name },
              {
                title: t('State', '상태'),
                cell: (node) => (
                  <Tag tone={node.state === 'active' ? 'good' : 'warn'}>{node.state}</Tag>
                ),
              },
              {
                title: t('Roles', '역할'),
                kind: 'main',
                desktopOnly: true,
                cell: (node) => <span title={node.roles.join(', ')}>{node.roles.join(', ')}</span>,
              },
              numberColumn(
                t('In memory', '메모리 내 데이터'),
                (node) =>
                  partitions.reduce(
                    (sum, { leader, head_bytes = 0 }) =>
                      sum + (leader === node.name ? head_bytes : 0),
                    0,
                  ),
                (bytes) => formatValue(bytes, 'bytes'),
              ),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
