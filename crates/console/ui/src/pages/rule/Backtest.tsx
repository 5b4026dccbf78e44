import { useMemo, type PointerEvent } from 'react';
import { Card } from '~/components/Card';
import { Chart, percentOf } from '~/components/chart/Chart';
import { labelled } from '~/components/chart/labelled';
import { Empty } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { formatMinute, formatMoment } from '~/format/time';
import { formatCount, formatSeconds, formatValue } from '~/format/units';
import { t } from '~/state/language';
import type { History } from './history';
import { firingPeriods, previewSummary, type RuleSettings } from './rule';

interface Props {
  history: History;
  settings: RuleSettings;
}

const MAX_BANDS = 300;

/** The history with a threshold that can be dragged, and the periods in which the rule fires. */
export function Backtest({
  history,
  settings,
  onThreshold,
}: Props & { onThreshold: (value: number) => void }) {
  const { step } = history;
  const series = useMemo(() => labelled(history.series), [history]);
  // A young server has less history than was asked for.
  const range = useMemo(() => {
    const first = history.series.reduce(
      (time, { points }) => Math.min(time, points[0]?.[0] ?? time),
      history.range.to,
    );
    return { from: first - history.step, to: history.range.to + history.step };
  }, [history]);
  if (series.length === 0)
    return (
      <Empty>
        {t(
          'The query found nothing in this period, so the rule would not have fired.',
          '이 기간에는 결과가 없어 알림이 발생하지 않았을 것입니다.',
        )}
      </Empty>
    );

  const firings = firingsOf(history, settings);
  const count = formatCount(firings.length);
  const latest = firings[0]
    ? formatMoment(Math.min(firings[0].from, history.range.to), formatMinute)
    : '';

  function overlay({ min, max }: { min: number; max: number }) {
    function drag(event: PointerEvent<HTMLElement>) {
      if (!event.currentTarget.hasPointerCapture(event.pointerId)) return;
      const area = event.currentTarget.parentElement!.getBoundingClientRect();
      const share = Math.max(0, Math.min(1, (area.bottom - event.clientY) / area.height));
      onThreshold(Number((min + share * (max - min)).toPrecision(3)));
    }
    const height = Math.max(0, Math.min(1, (settings.threshold - min) / (max - min)));
    return (
      <>
        {firings.slice(0, MAX_BANDS).map(({ from, to }, at) => (
          <div
            key={at}
            className="firing-band"
            style={{
              left: percentOf(from - step / 2, range),
              width: percentOf(range.from + to - from + step, range),
            }}
          />
        ))}
        <div
          className="threshold"
          style={{ bottom: `${height * 100}%` }}
          onPointerMove={drag}
          onPointerDown={(event) => {
            event.preventDefault();
            event.currentTarget.setPointerCapture(event.pointerId);
          }}
        >
          <span>
            ↕ {settings.operator} {formatValue(settings.threshold)}
          </span>
        </div>
      </>
    );
  }

  return (
    <>
      <p className="padded" role="status">
        <b>
          {firings.length === 0
            ? t('It would not have fired.', '알림이 발생하지 않았을 것입니다.')
            : t(
                `It would have fired ${firings.length === 1 ? 'once' : `${count} times`}, last at ${latest}.`,
                `알림이 ${count}번 발생했을 것입니다. 마지막은 ${latest}입니다.`,
              )}
        </b>{' '}
        <span className="muted">
          {t(
            `Checked every ${formatSeconds(step / 1000)}. Drag the line to change the threshold.`,
            `${formatSeconds(step / 1000)} 간격으로 확인했습니다. 선을 끌어 임계값을 바꾸세요.`,
          )}
        </span>
      </p>
      <Chart
        label={t('History of the value', '값의 추이')}
        series={series}
        range={range}
        height={230}
        include={0}
        zoomable={false}
        overlay={overlay}
      />
    </>
  );
}

export function MessagePreview({ history, settings }: Props) {
  const [latest] = firingsOf(history, settings);
  const { __name__: _metric, ...labels } = latest?.series.labels ?? history.series[0]?.labels ?? {};
  const value =
    latest?.series.points.find(([time]) => time >= latest.from)?.[1] ?? settings.threshold;
  return (
    <Card title={t('What the message would say', '메시지 미리 보기')}>
      <div className="padded stack tight wrap">
        <span className="line">
          <Tag tone={settings.severity === 'critical' ? 'bad' : 'warn'}>{settings.severity}</Tag>
          <b>{settings.name}</b>
        </span>
        <span className="muted">{Object.values(labels).join(' · ')}</span>
        <span>{previewSummary(settings.summary, labels, formatValue(value))}</span>
      </div>
    </Card>
  );
}

/** The newest first. */
function firingsOf({ series: all, step }: History, settings: RuleSettings) {
  return all
    .flatMap((series) =>
      firingPeriods(series.points, step, settings).map((period) => ({ ...period, series })),
    )
    .sort((a, b) => b.from - a.from);
}
