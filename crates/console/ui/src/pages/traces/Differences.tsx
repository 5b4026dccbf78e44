import { useRangeAnswer } from '~/api/answer';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import { DataTable, numberColumn } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { Meter } from '~/components/marks';
import { formatShare } from '~/format/units';
import { requestsSql, type RequestFilter } from '~/query/spans';
import { t } from '~/state/language';
import { compareSamples, type Sample } from './compare';

const SAMPLE_SIZE = 500;
const MAX_VALUE_LENGTH = 100;

export function Differences({
  filter,
  conditions,
}: {
  filter: RequestFilter;
  conditions: string[];
}) {
  const answer = useRangeAnswer(['differences', filter, conditions], async (call, range) => {
    // Span ids are random, so the lowest ids are a fair sample.
    async function sample(condition: string): Promise<Sample[]> {
      const rows = await sql<{ name: string; attributes: Sample; resource: Sample }>(
        call,
        `SELECT name, attributes, resource, span_id ${requestsSql(filter, range, condition)}
        ORDER BY span_id LIMIT ${SAMPLE_SIZE}`,
      );
      return rows.map(({ name, attributes, resource }) => ({ name, ...resource, ...attributes }));
    }
    const isSelected = conditions.join(' AND ');
    const [selected, others] = await Promise.all([
      sample(isSelected),
      sample(`NOT (${isSelected})`),
    ]);
    return compareSamples(selected, others);
  });

  return (
    <Card
      title={t('What sets them apart', '선택한 요청의 특징')}
      actions={
        <span className="muted">
          {t(`Samples of up to ${SAMPLE_SIZE}`, `최대 ${SAMPLE_SIZE}개 표본`)}
        </span>
      }
    >
      <Loaded
        answer={answer}
        empty={t(
          'No attribute sets these requests apart.',
          '이 요청들을 구분하는 속성이 없습니다.',
        )}
      >
        {(differences) => (
          <DataTable<(typeof differences)[number]>
            rows={differences}
            pageSize={12}
            columns={[
              {
                title: t('Attribute', '속성'),
                kind: 'main',
                style: { whiteSpace: 'normal', overflowWrap: 'anywhere' },
                cell: ({ name, value }) => (
                  <span title={`${name} = ${value}`}>
                    <span className="muted">{name} =</span>{' '}
                    <b>{value.slice(0, MAX_VALUE_LENGTH)}</b>
                  </span>
                ),
              },
              numberColumn(
                t('Selected', '선택'),
                (row) => row.selected,
                (share) => (
                  <>
                    {formatShare(share)}
                    <Meter share={share} />
                  </>
                ),
              ),
              numberColumn(t('Others', '나머지'), (row) => row.others, formatShare),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
