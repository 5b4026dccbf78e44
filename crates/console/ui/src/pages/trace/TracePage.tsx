import { useMemo } from 'react';
import { useAnswer } from '~/api/answer';
import { ALL_STREAMS, lineLabel, searchLines, type LogLine } from '~/api/loki';
import { loadTrace } from '~/api/tempo';
import { Empty, Failure, Loaded, Note } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { PageHead } from '~/components/PageHead';
import { groupInto } from '~/format/group';
import { formatDateTime } from '~/format/time';
import { formatCount, formatSeconds } from '~/format/units';
import { quoted } from '~/query/quote';
import { t } from '~/state/language';
import { MINUTE } from '~/state/range';
import { pageLink, useParams } from '~/state/route';
import { buildTrace, focusSpan, type Span, type Trace } from './model';
import { SpanDetails } from './SpanDetails';
import './trace.css';
import { Waterfall } from './Waterfall';

const MAX_LINES = 2000;

export function TracePage({ id }: { id: string }) {
  const answer = useAnswer(['trace', id], async (call) => {
    const otlp = await loadTrace(call, id);
    return otlp && buildTrace(otlp);
  });
  return (
    <Loaded answer={answer} height={300}>
      {(trace) =>
        trace?.spans.length ? (
          <TraceView id={id} trace={trace} />
        ) : (
          <>
            <PageHead title={t('This trace is not stored', '저장되지 않은 트레이스입니다')} />
            <Empty>
              <p>
                {t(
                  'It may not have been sampled, or its spans have not arrived yet.',
                  '샘플링되지 않았거나 스팬이 아직 도착하지 않았을 수 있습니다.',
                )}
              </p>
              <a className="link" href={pageLink(['logs'], { filter: `trace_id=${id}` })}>
                {t('Search its logs', '이 트레이스의 로그 검색')}
              </a>
            </Empty>
          </>
        )
      }
    </Loaded>
  );
}

function TraceView({ id, trace }: { id: string; trace: Trace }) {
  const root = trace.roots[0]!;
  const focus = useMemo(() => focusSpan(trace)!, [trace]);
  const selected = trace.byId.get(useParams().get('span') ?? '') ?? focus;

  const logAnswer = useAnswer(['trace-logs', id], (call) => {
    const range = {
      from: Math.max(0, trace.startMs - MINUTE),
      to: trace.startMs + trace.duration * 1000 + 5 * MINUTE,
    };
    const query = `${ALL_STREAMS} | trace_id=${quoted(id.toLowerCase().padStart(32, '0'))}`;
    return searchLines(call, query, range, { limit: MAX_LINES, direction: 'forward' });
  });
  const lines = logAnswer.data?.value.lines;
  // A line whose span is not stored stands under the root.
  const logs = useMemo(
    (): Map<Span, LogLine[]> =>
      groupInto(
        lines?.toReversed() ?? [],
        (line) => trace.byId.get(lineLabel(line, 'span_id')) ?? root,
      ),
    [lines, trace, root],
  );

  const spanCount = formatCount(trace.spans.length);
  return (
    <>
      <PageHead
        parent={{ title: t('Traces', '트레이스'), link: pageLink(['traces']) }}
        title={`${root.service}: ${root.name}`}
        details={
          trace.roots.some((span) => span.hasFailure) && <Tag tone="bad">{t('Failed', '실패')}</Tag>
        }
      />
      <p className="muted wrap">
        {formatSeconds(trace.duration)} · {t(`${spanCount} spans`, `스팬 ${spanCount}개`)} ·{' '}
        {formatDateTime(trace.startMs)} · <code>{id}</code>
      </p>
      {trace.roots.some((span) => span.source.parentSpanId) && (
        <Note>
          {t(
            'Some spans have a parent that is not stored.',
            '일부 스팬의 부모 스팬이 저장되어 있지 않습니다.',
          )}
        </Note>
      )}
      {lines?.length === MAX_LINES && (
        <Note>
          {t(
            `Only the first ${MAX_LINES} log lines are shown.`,
            `처음 ${MAX_LINES}개의 로그만 표시합니다.`,
          )}
        </Note>
      )}
      {logAnswer.data?.notes.map((note) => (
        <Note key={note}>{note}</Note>
      ))}
      <Failure error={logAnswer.error} />
      <div className="trace-layout">
        <Waterfall trace={trace} logs={logs} selected={selected} />
        <SpanDetails span={selected} trace={trace} />
      </div>
    </>
  );
}
