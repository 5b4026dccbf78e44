import { useRangeAnswer } from '~/api/answer';
import { logPatterns } from '~/api/loki';
import { DataTable, numberColumn } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { FilterButtons } from '~/components/logs/LogDrawer';
import { Dot, SparkBars } from '~/components/marks';
import { levelColor } from '~/format/colors';
import { formatCount } from '~/format/units';
import { t } from '~/state/language';
import { stepFor, stepStarts } from '~/state/range';

/** Above this many lines, the server counts patterns in a sample. */
const SAMPLED_ABOVE = 200_000;

export function Patterns({
  query,
  onFilter,
}: {
  query: string;
  onFilter: (pattern: string, include: boolean) => void;
}) {
  const answer = useRangeAnswer(['patterns', query], async (call, range) => {
    const step = stepFor(range, 30);
    const rows = (await logPatterns(call, query, range, step)).map(
      ({ pattern, level, samples }) => {
        const trend = stepStarts(range, step).map(() => 0);
        for (const [seconds, count] of samples) {
          const at = Math.round((seconds * 1000 - range.from) / step);
          trend[Math.max(0, Math.min(trend.length - 1, at))]! += count;
        }
        return { pattern, level, trend, count: trend.reduce((a, b) => a + b, 0) };
      },
    );
    if (rows.reduce((sum, row) => sum + row.count, 0) > SAMPLED_ABOVE)
      call.notes?.push(t('The counts are estimated from a sample.', '표본으로 추정한 값입니다.'));
    return rows.sort((a, b) => b.count - a.count);
  });

  return (
    <Loaded answer={answer} height={300} empty={t('No line matches.', '일치하는 로그가 없습니다.')}>
      {(rows) => (
        <DataTable<(typeof rows)[number]>
          rows={rows}
          columns={[
            {
              title: t('Pattern', '패턴'),
              kind: 'main',
              style: { width: '100%' },
              cell: (row) => (
                <span className="line" title={`${row.level}: ${row.pattern}`}>
                  <Dot color={levelColor(row.level)} />
                  <code className="clip">{row.pattern}</code>
                </span>
              ),
            },
            {
              title: t('Over time', '추이'),
              desktopOnly: true,
              cell: (row) => <SparkBars values={row.trend} />,
            },
            numberColumn(t('Lines', '줄 수'), (row) => row.count, formatCount),
            {
              title: t('Filter', '필터'),
              cell: (row) => (
                <FilterButtons
                  subject={row.pattern}
                  onChoose={(include) => onFilter(row.pattern, include)}
                />
              ),
            },
          ]}
        />
      )}
    </Loaded>
  );
}
