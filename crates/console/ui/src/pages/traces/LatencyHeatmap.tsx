// Requests by time and duration. Each row is twice as slow as the one below, and failures are on top.
import { useRangeAnswer } from '~/api/answer';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import { Heatmap, type Box, type HeatmapRow } from '~/components/heatmap/Heatmap';
import { Loaded } from '~/components/Loaded';
import { FAILURE_COLOR, paletteColor } from '~/format/colors';
import { formatValue } from '~/format/units';
import { binSql, COUNT_FAILED, requestsSql, type RequestFilter } from '~/query/spans';
import { t } from '~/state/language';
import { stepFor, stepStarts, useRange } from '~/state/range';
import { pageLink, setParams } from '~/state/route';
import { selectionParams, selectionSql, type Selection } from './selection';

interface Cell {
  time: string;
  bucket: number;
  requests: number;
  failed: number;
}

/** Bucket n holds the durations from 2^n ms. This bucket holds all below 1 ms. */
const FASTEST_BUCKET = -1;
const HEIGHT = 260;

export function LatencyHeatmap({
  filter,
  selection,
}: {
  filter: RequestFilter;
  selection: Selection;
}) {
  const range = useRange();
  const step = stepFor(range, 90);
  const text = `SELECT ${binSql('start_time', step)} AS time,
  floor(log2(greatest(duration_ns / 1e6, ${2 ** FASTEST_BUCKET}))) AS bucket,
  count(*) AS requests, ${COUNT_FAILED} AS failed\n${requestsSql(filter, range)}\nGROUP BY 1, 2`;
  const answer = useRangeAnswer(['heatmap', filter], (call) => sql<Cell>(call, text));

  const hint = (
    <span className="muted">
      {t(
        'Drag a box to see what sets its requests apart',
        '영역을 드래그하면 그 요청들의 특징을 보여 줍니다',
      )}
    </span>
  );
  const empty = (
    <p>
      {t('No requests in this time range.', '이 기간에 요청이 없습니다.')}{' '}
      <a href={pageLink(['send'])}>{t('Send traces', '트레이스 보내기')}</a>
    </p>
  );
  return (
    <Card title={t('Latency', '응답 시간')} actions={hint} query={{ language: 'sql', text }}>
      <Loaded answer={answer} height={HEIGHT} empty={empty}>
        {(cells) => (
          <Grid cells={cells} times={stepStarts(range, step)} step={step} selection={selection} />
        )}
      </Loaded>
    </Card>
  );
}

function Grid({
  cells,
  times,
  step,
  selection,
}: {
  cells: Cell[];
  times: number[];
  step: number;
  selection: Selection;
}) {
  const slowest = Math.max(6, ...cells.map(({ bucket }) => bucket));
  const rowOf = (bucket: number) => Math.max(1, 1 + slowest - Math.max(FASTEST_BUCKET, bucket));
  const bucketOf = (row: number) => 1 + slowest - row;
  const columnOf = (time: number) => Math.floor((time - times[0]!) / step);

  const rows: HeatmapRow[] = [
    { label: t('Failed', '실패'), color: FAILURE_COLOR, counts: times.map(() => 0) },
  ];
  for (let bucket = slowest; bucket >= FASTEST_BUCKET; bucket--) {
    const label = bucket === FASTEST_BUCKET ? '< 1 ms' : formatValue(2 ** bucket, 'ms', 0);
    rows.push({ label, color: paletteColor(0), counts: times.map(() => 0) });
  }
  for (const { time, bucket, requests, failed } of cells) {
    const column = columnOf(Date.parse(time));
    if (column < 0 || column >= times.length) continue;
    rows[0]!.counts[column]! += failed;
    rows[rowOf(bucket)]!.counts[column]! += requests;
  }

  function select({ top, bottom, left, right }: Box) {
    setParams(
      selectionParams({
        since: times[left],
        until: times[right]! + step,
        failed: bottom === 0,
        min: bottom > 0 && bucketOf(bottom) > FASTEST_BUCKET ? 2 ** bucketOf(bottom) : undefined,
        max: top > 1 ? 2 ** (bucketOf(top) + 1) : undefined,
      }),
    );
  }
  const { since, until, min = 0, max = Infinity, failed } = selection;
  const box = {
    left: since === undefined ? 0 : columnOf(since),
    right: until === undefined ? times.length - 1 : columnOf(until - 1),
    top: failed ? 0 : rowOf(Math.ceil(Math.log2(max)) - 1),
    bottom: failed ? 0 : rowOf(Math.floor(Math.log2(min))),
  };
  const hasBox =
    selectionSql(selection).length > 0 && box.left <= box.right && box.top <= box.bottom;
  return (
    <Heatmap
      label={t('Requests by time and duration', '시각과 소요 시간별 요청')}
      rows={rows}
      times={times}
      height={HEIGHT}
      box={hasBox ? box : undefined}
      onSelect={select}
    />
  );
}
