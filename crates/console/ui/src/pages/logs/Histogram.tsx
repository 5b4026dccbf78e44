import { useRangeAnswer } from '~/api/answer';
import { logRange } from '~/api/loki';
import type { Point } from '~/api/series';
import { Card } from '~/components/Card';
import { Chart } from '~/components/chart/Chart';
import { labelled } from '~/components/chart/labelled';
import { Loaded } from '~/components/Loaded';
import { formatCount, formatSeconds } from '~/format/units';
import { t } from '~/state/language';
import { stepFor, stepStarts, useRange } from '~/state/range';

/** From the bottom of a bar to its top. */
const LEVELS = ['fatal', 'critical', 'error', 'warn', 'info', 'debug', 'trace', 'unknown'];

export function Histogram({ query }: { query: string }) {
  const range = useRange();
  const step = stepFor(range, 90);
  const text = `sum by (detected_level) (count_over_time(${query} | drop __error__, __error_details__ [${step / 1000}s]))`;

  const answer = useRangeAnswer(['histogram', query], async (call) => {
    const series = (await logRange(call, text, range, step)).map(({ labels, points }) => {
      // A point counts the step before it, and its bar stands in the middle of that step.
      const counts = new Map(points);
      return {
        labels,
        points: stepStarts(range, step).map((start): Point => [
          start + step / 2,
          counts.get(start + step) ?? 0,
        ]),
      };
    });
    return labelled(series, { draw: 'bars', stack: 'levels' }).sort(
      (a, b) => LEVELS.indexOf(a.name) - LEVELS.indexOf(b.name),
    );
  });

  const total = formatCount(
    (answer.data?.value ?? [])
      .flatMap(({ points }) => points)
      .reduce((sum, [, count]) => sum + count, 0),
  );
  const title = t(
    `Lines per ${formatSeconds(step / 1000)}`,
    `로그 수 (${formatSeconds(step / 1000)} 간격)`,
  );
  return (
    <Card
      title={title}
      query={{ language: 'logql', text }}
      actions={
        answer.data && (
          <span className="muted">{t(`About ${total} in all`, `총 약 ${total}줄`)}</span>
        )
      }
    >
      <Loaded answer={answer} height={110} empty={t('No lines', '로그 없음')}>
        {(series) => <Chart label={title} series={series} range={range} height={100} />}
      </Loaded>
    </Card>
  );
}
