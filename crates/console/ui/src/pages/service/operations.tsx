// The columns that the tables of endpoints and of calls share.
import { numberColumn, type Column } from '~/components/DataTable';
import { FailureShare, Meter } from '~/components/marks';
import { formatCount, formatSeconds } from '~/format/units';
import { COUNT_FAILED, percentileSql } from '~/query/spans';
import { t } from '~/state/language';

export interface Operation {
  name: string;
  requests: number;
  failed: number;
  p95: number;
  total: number;
}

export const OPERATION_COLUMNS = `count(*) AS requests, ${COUNT_FAILED} AS failed,
  ${percentileSql(0.95)} AS p95, sum(duration_ns / 1e9) AS total`;

export function operationColumns<Row extends Operation>(rows: Row[]): Column<Row>[] {
  const sum = rows.reduce((seconds, row) => seconds + row.total, 0) || 1;
  return [
    numberColumn(t('Count', '횟수'), (row) => row.requests, formatCount, true),
    numberColumn(
      t('Failed', '실패율'),
      (row) => row.failed / row.requests,
      (share) => <FailureShare share={share} />,
    ),
    numberColumn('p95', (row) => row.p95, formatSeconds),
    numberColumn(
      t('Total time', '총 시간'),
      (row) => row.total,
      (total) => (
        <>
          {formatSeconds(total)}
          <Meter share={total / sum} />
        </>
      ),
      true,
    ),
  ];
}
