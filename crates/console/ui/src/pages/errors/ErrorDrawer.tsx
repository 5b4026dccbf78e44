import { Button } from '@mantine/core';
import { useAnswer, useChange } from '~/api/answer';
import { may } from '~/api/caller';
import type { Call } from '~/api/client';
import { setErrorState, type ErrorGroup, type ErrorState } from '~/api/errors';
import { sql } from '~/api/sql';
import { CodeBlock } from '~/components/CodeBlock';
import { Failure, Loaded } from '~/components/Loaded';
import { rowText } from '~/components/logs/message';
import { DetailDrawer } from '~/components/overlays';
import { Properties } from '~/components/Properties';
import { formatDateTime } from '~/format/time';
import { formatCount } from '~/format/units';
import { sqlString } from '~/query/quote';
import { scopeOfLabels, scopeParams, serviceLink, type Scope } from '~/query/service';
import { rowsSql } from '~/query/spans';
import { t } from '~/state/language';
import { MINUTE } from '~/state/range';
import { pageLink, setParams } from '~/state/route';

type Attributes = Record<string, string | undefined> | null;

export function errorScope({
  service,
  environment,
  cluster,
  service_namespace,
}: ErrorGroup): Scope {
  return scopeOfLabels({ service, environment, cluster, service_namespace });
}

export function errorTitle({ sample }: ErrorGroup): string {
  // The package of a Java class would push the message out of view.
  const type = sample.exception_type.split('.').at(-1);
  return (
    [type, sample.exception_message].filter(Boolean).join(': ') ||
    rowText(sample.line).message ||
    t('Other errors', '기타 오류')
  );
}

export function ErrorDrawer({ group }: { group: ErrorGroup }) {
  const decide = useChange(
    (state: ErrorState) => setErrorState(group.id, state),
    ['errors', 'alerts'],
  );
  const stack = useAnswer(['stack', group.id], (call) => loadStack(call, group));
  const { sample } = group;
  const time = Date.parse(sample.time);
  const decision = (state: ErrorState, title: string) =>
    group.state !== state && (
      <Button disabled={decide.isPending} onClick={() => decide.mutate(state)}>
        {title}
      </Button>
    );

  return (
    <DetailDrawer title={errorTitle(group)} onClose={() => setParams({ group: undefined })}>
      <div className="row">
        {sample.trace_id && (
          <Button component="a" variant="filled" href={pageLink(['traces', sample.trace_id])}>
            {t('Example trace', '예시 트레이스')}
          </Button>
        )}
        <Button
          component="a"
          href={pageLink(['logs'], {
            ...scopeParams(errorScope(group)),
            from: time - 5 * MINUTE,
            to: time + 1000,
          })}
        >
          {t('Logs at that time', '당시 로그')}
        </Button>
        {may('alerts') && (
          <>
            {decision('resolved', t('Resolve', '해결'))}
            {decision('ignored', t('Ignore', '무시'))}
            {decision('open', t('Reopen', '다시 열기'))}
          </>
        )}
      </div>
      <Failure error={decide.error} />
      <Properties
        entries={[
          [
            t('Service', '서비스'),
            <a key="service" className="link" href={serviceLink(errorScope(group))}>
              {[group.service, group.environment, group.cluster].filter(Boolean).join(' · ')}
            </a>,
          ],
          [t('Count', '횟수'), formatCount(group.count)],
          [t('First seen', '처음 발생'), formatDateTime(Date.parse(group.first_seen))],
          [t('Last seen', '마지막 발생'), formatDateTime(Date.parse(group.last_seen))],
          [t('Versions', '버전'), group.versions.join(', ') || '–'],
          [t('Frame', '프레임'), sample.frame || '–'],
        ]}
      />
      {sample.line && <CodeBlock text={sample.line} />}
      <Loaded answer={stack}>{(text) => text && <CodeBlock text={text} />}</Loaded>
    </DetailDrawer>
  );
}

/** A group stores only a short sample. The whole stack is in the logs or spans of that moment. */
async function loadStack(call: Call, group: ErrorGroup): Promise<string> {
  const { time, trace_id: traceId, exception_type: type } = group.sample;
  if (!type) return '';
  const moment = Date.parse(time);
  const scope = errorScope(group);
  const inTrace = traceId ? [`trace_id = ${sqlString(traceId)}`] : [];
  const [lines, spans] = await Promise.all([
    sql<{ body: string | null; attributes: Attributes }>(
      call,
      `SELECT body, attributes ${rowsSql('logs', scope, { from: moment - 1000, to: moment + 1000 }, ...inTrace)} LIMIT 200`,
    ),
    sql<{ events: { attributes?: Attributes }[] | null }>(
      call,
      `SELECT events ${rowsSql('spans', scope, { from: moment - 10 * MINUTE, to: moment + 1000 }, "status_code = 'error'", ...inTrace)} LIMIT 50`,
    ),
  ]);

  const candidates = [
    ...[...lines, ...spans.flatMap(({ events }) => events ?? [])].map(
      ({ attributes }) => attributes?.['exception.stacktrace'],
    ),
    ...lines.map(({ body }) => (body?.includes('\n') ? body : undefined)),
  ];
  return (
    candidates.find((text) => typeof text === 'string' && text.includes(type.split('.').at(-1)!)) ??
    ''
  );
}
