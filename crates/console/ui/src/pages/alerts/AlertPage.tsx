// One alert: its cause first, then the way to the service and to an example trace.
import { Button } from '@mantine/core';
import { useState } from 'react';
import { beganAt, firingAlerts, linkId, type Alert } from '~/api/alerts';
import { useAnswer } from '~/api/answer';
import { may } from '~/api/caller';
import { serverUrl } from '~/api/client';
import { Card } from '~/components/Card';
import { CodeBlock } from '~/components/CodeBlock';
import { Empty, Loaded } from '~/components/Loaded';
import { PageHead } from '~/components/PageHead';
import { Properties } from '~/components/Properties';
import { safeUrl } from '~/format/export';
import { formatAgo, formatMoment } from '~/format/time';
import { scopeOfLabels, scopeParams, serviceLink } from '~/query/service';
import { t } from '~/state/language';
import { MINUTE, useRange } from '~/state/range';
import { pageLink, useParams } from '~/state/route';
import { RecentErrorLines } from '../service/RecentErrorLines';
import { RequestCharts } from '../service/RequestCharts';
import { ALERT_POLL, AlertState, alertTitle } from './AlertList';
import { SilenceDialog } from './SilenceDialog';

export function AlertPage({ id }: { id: string }) {
  const answer = useAnswer(['alerts', 'all'], firingAlerts, ALERT_POLL);
  return (
    <Loaded answer={answer} height={300}>
      {(alerts) => {
        const alert = alerts.find((each) => linkId(each) === id || each.fingerprint === id);
        return alert ? <FiringAlert alert={alert} /> : <EndedAlert id={id} />;
      }}
    </Loaded>
  );
}

function FiringAlert({ alert }: { alert: Alert }) {
  const [isSilencing, setSilencing] = useState(false);
  const range = useRange();
  const hasChosenRange = useParams().has('from');
  const scope = scopeOfLabels(alert.labels);
  const {
    summary,
    description,
    cause,
    exception,
    frame,
    log_line: line,
    trace_id: traceId,
    investigate,
  } = alert.annotations;
  const began = beganAt(alert);
  const runbook = safeUrl(alert.annotations.runbook_url);

  // The next pages must show the start of the problem, and list the requests that it is about.
  const wider = !hasChosenRange && began < range.from ? { from: began - 15 * MINUTE } : {};
  const order = investigate === 'latency' ? 'slowest' : 'failed';
  const evidence = [exception, frame, line].filter(Boolean).join('\n');

  return (
    <>
      <PageHead
        parent={{ title: t('Alerts', '알림'), link: pageLink(['alerts']) }}
        title={[alertTitle(alert), scope.service].filter(Boolean).join(': ')}
        details={
          <>
            <AlertState alert={alert} />
            <span className="muted">
              {t(`since ${formatMoment(began)}`, `${formatMoment(began)}부터`)} · {formatAgo(began)}
            </span>
          </>
        }
      />
      {cause && (
        <div className="cause-box">
          <h2>{t('Likely cause', '추정 원인')}</h2>
          {cause.split('\n').map((each) => (
            <p key={each}>{each}</p>
          ))}
        </div>
      )}
      <p className="wrap">
        {[alert.labels.span_name, summary, description].filter(Boolean).join(' · ')}
      </p>
      <div className="row">
        {scope.service && (
          <Button
            component="a"
            variant="filled"
            data-row
            href={serviceLink(scope, { ...wider, order, alerted: alert.labels.span_name })}
          >
            {t(`Open ${scope.service}`, `${scope.service} 열기`)}
          </Button>
        )}
        {traceId && (
          <Button component="a" href={pageLink(['traces', traceId], wider)}>
            {t('Example trace', '예시 트레이스')}
          </Button>
        )}
        {scope.service && (
          <Button component="a" href={pageLink(['logs'], { ...scopeParams(scope), ...wider })}>
            {t('Logs', '로그')}
          </Button>
        )}
        {alert.labels.error_group && (
          <Button component="a" href={pageLink(['errors'], { group: alert.labels.error_group })}>
            {t('Error group', '오류 그룹')}
          </Button>
        )}
        {runbook && (
          <Button component="a" href={runbook} target="_blank" rel="noreferrer">
            {t('Runbook', '런북')}
          </Button>
        )}
        {alert.status.silencedBy.length > 0 ? (
          <Button component="a" href={pageLink(['silences'])}>
            {t('Show the silence', '알림 끄기 설정 보기')}
          </Button>
        ) : (
          may('alerts') && (
            <Button onClick={() => setSilencing(true)}>{t('Silence', '알림 끄기')}</Button>
          )
        )}
      </div>
      {scope.service && <RequestCharts filter={{ scope, endpoint: alert.labels.span_name }} />}
      <div className="columns two">
        {scope.service && <RecentErrorLines scope={scope} />}
        <Card title={t('Details', '세부 정보')}>
          <div className="padded stack">
            {evidence && <CodeBlock text={evidence} />}
            <Properties
              entries={[
                ...Object.entries(alert.labels),
                [t('Sent to', '수신처'), alert.receivers.map(({ name }) => name).join(', ') || '–'],
              ]}
            />
          </div>
        </Card>
      </div>
      {isSilencing && <SilenceDialog labels={alert.labels} onClose={() => setSilencing(false)} />}
    </>
  );
}

function EndedAlert({ id }: { id: string }) {
  // A fingerprint has 16 digits. Only the id from a message has a page on the server.
  const hasRecord = !/^[\da-f]{16}$/.test(id);
  return (
    <>
      <PageHead
        parent={{ title: t('Alerts', '알림'), link: pageLink(['alerts']) }}
        title={t('This alert is not firing', '발생 중인 알림이 아닙니다')}
      />
      <Empty>
        <p>
          {t(
            'It has ended, or it belongs to another tenant.',
            '이미 끝났거나 다른 테넌트의 알림입니다.',
          )}
        </p>
        <div className="row">
          {hasRecord && (
            <Button component="a" href={serverUrl(`alerts/${encodeURIComponent(id)}`).href}>
              {t('Open its record', '기록 열기')}
            </Button>
          )}
          <Button component="a" href={pageLink(['history'])}>
            {t('Show the history', '이력 보기')}
          </Button>
        </div>
      </Empty>
    </>
  );
}
