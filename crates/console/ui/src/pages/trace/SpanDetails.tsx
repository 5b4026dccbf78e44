import { attributeLabels, type OtlpSpan } from '~/api/tempo';
import { Card } from '~/components/Card';
import { CodeBlock } from '~/components/CodeBlock';
import { Properties } from '~/components/Properties';
import { formatSeconds, formatShare } from '~/format/units';
import { serviceLink } from '~/query/service';
import { t } from '~/state/language';
import { pageLink } from '~/state/route';
import { criticalSeconds, type Span, type Trace } from './model';

const KINDS = ['unspecified', 'internal', 'server', 'client', 'producer', 'consumer'];

export function SpanDetails({ span, trace }: { span: Span; trace: Trace }) {
  const { attributes = [], events = [], links = [], kind = 0, status } = span.source;
  const critical = criticalSeconds(span);
  // The Java agent leaves the status without a message.
  const exception = attributeLabels(
    events.findLast(({ name }) => name === 'exception')?.attributes,
  );
  const reason = status?.message || exception['exception.message'] || exception['exception.type'];
  return (
    <Card title={t('Selected span', '선택한 스팬')}>
      <div className="padded stack span-details" tabIndex={0}>
        <h3 className="figure wrap">{span.name}</h3>
        {span.failed && (
          <div className="failure">{reason || t('This span failed.', '실패한 스팬입니다.')}</div>
        )}
        <Properties
          entries={[
            [
              t('Service', '서비스'),
              <a key="service" className="link" href={serviceLink({ service: span.service })}>
                {span.service}
              </a>,
            ],
            [t('Duration', '소요 시간'), formatSeconds(span.end - span.start)],
            [
              t('On the critical path', '임계 경로 시간'),
              `${formatSeconds(critical)} (${formatShare(critical / (trace.duration || 1))})`,
            ],
            [t('Starts at', '시작 시점'), `+${formatSeconds(span.start)}`],
            [t('Kind', '종류'), KINDS[kind]],
            [t('Span id', '스팬 ID'), span.id],
          ]}
        />
        {attributes.length > 0 && <h3>{t('Attributes', '속성')}</h3>}
        <Properties entries={Object.entries(attributeLabels(attributes))} />
        {events.map((event, at) => (
          <SpanEvent key={at} event={event} traceStartMs={trace.startMs} />
        ))}
        {links.map(({ traceId, spanId }, at) => (
          <a key={at} className="link wrap" href={pageLink(['traces', traceId], { span: spanId })}>
            {t('Linked trace', '연결된 트레이스')} {traceId}
          </a>
        ))}
        <h3>{t('Resource', '리소스')}</h3>
        <Properties entries={Object.entries(span.resource)} />
      </div>
    </Card>
  );
}

function SpanEvent({
  event,
  traceStartMs,
}: {
  event: NonNullable<OtlpSpan['events']>[number];
  traceStartMs: number;
}) {
  const { 'exception.stacktrace': stack, ...attributes } = attributeLabels(event.attributes);
  const offset = Math.max(0, Number(event.timeUnixNano) / 1e9 - traceStartMs / 1000);
  return (
    <>
      <h3 className="wrap">
        {t('Event', '이벤트')}: {event.name} <span className="muted">+{formatSeconds(offset)}</span>
      </h3>
      <Properties entries={Object.entries(attributes)} />
      {stack && <CodeBlock text={stack} />}
    </>
  );
}
