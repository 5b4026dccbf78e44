import { useRangeAnswer } from '~/api/answer';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import { DataTable } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { scopeParams, type Scope } from '~/query/service';
import { requestsSql } from '~/query/spans';
import { t } from '~/state/language';
import { useRange } from '~/state/range';
import { pageLink, useParams } from '~/state/route';
import { OPERATION_COLUMNS, operationColumns, type Operation } from './operations';

export function Endpoints({ scope }: { scope: Scope }) {
  const params = useParams();
  const text = `SELECT name, ${OPERATION_COLUMNS}\n${requestsSql({ scope }, useRange())}\nGROUP BY 1 ORDER BY total DESC LIMIT 500`;
  const answer = useRangeAnswer(['endpoints', scope], (call) => sql<Operation>(call, text));

  // The reader may come from an alert about one endpoint. That endpoint goes first.
  const isAlerted = (row: Operation) => row.name === params.get('alerted');
  const { service = '', ...parts } = scope;
  const link = (row: Operation) =>
    pageLink(['services', service, row.name], {
      ...scopeParams(parts),
      order: params.get('order') ?? undefined,
    });

  return (
    <Card
      title={t('Endpoints, by total time', '엔드포인트 (총 시간 순)')}
      query={{ language: 'sql', text }}
    >
      <Loaded
        answer={answer}
        empty={t(
          'No endpoints. They appear when the service sends traces.',
          '엔드포인트가 없습니다. 서비스가 트레이스를 보내면 나타납니다.',
        )}
      >
        {(rows) => (
          <DataTable
            rows={rows.toSorted((a, b) => Number(isAlerted(b)) - Number(isAlerted(a)))}
            link={link}
            pageSize={12}
            columns={[
              {
                title: t('Endpoint', '엔드포인트'),
                kind: 'main',
                sortBy: (row) => row.name,
                cell: (row) => (
                  <span className="line">
                    <span className="clip strong">{row.name || '–'}</span>
                    {isAlerted(row) && <Tag tone="bad">{t('Alert', '알림')}</Tag>}
                  </span>
                ),
              },
              ...operationColumns(rows),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
