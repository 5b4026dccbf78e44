import { useRangeAnswer } from '~/api/answer';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import { DataTable } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { firstAttribute, type Scope } from '~/query/service';
import { rowsSql } from '~/query/spans';
import { t } from '~/state/language';
import { useRange } from '~/state/range';
import { OPERATION_COLUMNS, operationColumns, type Operation } from './operations';

/** The attributes that name the other side of a call, in new and in old conventions. */
const PEER = firstAttribute('attributes', [
  'peer.service',
  'db.system.name',
  'db.system',
  'messaging.system',
  'server.address',
  'net.peer.name',
]);

export function Calls({ scope }: { scope: Scope }) {
  const spans = rowsSql('spans', scope, useRange(), "kind IN ('client', 'producer')");
  const text = `SELECT ${PEER} AS peer, name, ${OPERATION_COLUMNS}\n${spans}\nGROUP BY 1, 2 ORDER BY total DESC LIMIT 200`;
  const answer = useRangeAnswer(['calls', scope], (call) =>
    sql<Operation & { peer: string }>(call, text),
  );
  return (
    <Card
      title={t('Calls to databases and services', '데이터베이스 및 서비스 호출')}
      query={{ language: 'sql', text }}
    >
      <Loaded
        answer={answer}
        empty={t('It made no calls in this time range.', '이 기간에 호출이 없습니다.')}
      >
        {(rows) => (
          <DataTable
            rows={rows}
            pageSize={8}
            columns={[
              {
                title: t('Call', '호출'),
                kind: 'main',
                cell: (row) => (
                  <span title={`${row.peer} ${row.name}`}>
                    <b>{row.peer}</b> {row.name}
                  </span>
                ),
              },
              ...operationColumns(rows).slice(0, -1),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
