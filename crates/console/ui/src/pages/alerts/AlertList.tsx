import { beganAt, firingAlerts, linkId, type Alert } from '~/api/alerts';
import { useAnswer, type Answer } from '~/api/answer';
import { Loaded } from '~/components/Loaded';
import { ServiceName, Tag } from '~/components/marks';
import { formatAgo } from '~/format/time';
import { scopeOfLabels, useScope } from '~/query/service';
import { t } from '~/state/language';
import { SECOND } from '~/state/range';
import { pageLink } from '~/state/route';
import './alerts.css';

export const ALERT_POLL = { refetchInterval: 10 * SECOND };

/** An alert without an environment concerns all environments. */
export function useAlerts(): Answer<Alert[]> {
  const { env } = useScope();
  return useAnswer(
    ['alerts', env],
    async (call) => {
      const alerts = await firingAlerts(call);
      return alerts.filter(
        ({ labels }) => env === undefined || (labels.environment ?? env) === env,
      );
    },
    ALERT_POLL,
  );
}

export function alertTitle(alert: Alert): string {
  return alert.annotations.title ?? alert.labels.alertname ?? t('Alert', '알림');
}

export function AlertState({ alert }: { alert: Alert }) {
  if (alert.status.silencedBy.length > 0) return <Tag>{t('Silenced', '알림 꺼짐')}</Tag>;
  if (alert.status.state === 'suppressed') return <Tag>{t('Inhibited', '억제됨')}</Tag>;
  return alert.labels.severity === 'warning' ? (
    <Tag tone="warn">{t('Warning', '경고')}</Tag>
  ) : (
    <Tag tone="bad">{t('Firing', '발생')}</Tag>
  );
}

export function AlertList({ answer, limit }: { answer: Answer<Alert[]>; limit: number }) {
  return (
    <Loaded
      answer={answer}
      empty={<span className="good">{t('No alert is firing.', '발생 중인 알림이 없습니다.')}</span>}
    >
      {(alerts) =>
        alerts.slice(0, limit).map((alert) => <AlertRow key={alert.fingerprint} alert={alert} />)
      }
    </Loaded>
  );
}

function AlertRow({ alert }: { alert: Alert }) {
  const { service } = scopeOfLabels(alert.labels);
  const { summary, cause, exception, log_line: line } = alert.annotations;
  const details = [alert.labels.span_name, exception ?? line, summary].filter(Boolean).join(' · ');
  return (
    <a
      className={`alert-row ${alert.status.state}`}
      href={pageLink(['alerts', linkId(alert) ?? alert.fingerprint])}
      data-row
    >
      <span className="line">
        <AlertState alert={alert} />
        <span className="strong clip">{alertTitle(alert)}</span>
        {service && <ServiceName name={service} />}
        <span className="muted desktop-only">{alert.labels.environment}</span>
        <span className="muted" style={{ marginLeft: 'auto', whiteSpace: 'nowrap' }}>
          {formatAgo(beganAt(alert))}
        </span>
      </span>
      <span className="muted clip">{details}</span>
      {cause && (
        <span className="cause">
          {t('Likely cause', '추정 원인')}: {cause.split('\n')[0]}
        </span>
      )}
    </a>
  );
}
