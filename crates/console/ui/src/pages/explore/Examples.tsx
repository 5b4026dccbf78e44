import { Card } from '~/components/Card';
import type { QueryLanguage } from '~/query/run';
import { t } from '~/state/language';

function examples(): Record<QueryLanguage, [title: string, text: string][]> {
  return {
    promql: [
      [t('Which services send metrics?', '메트릭을 보내는 서비스는?'), 'max by (job) (up)'],
      [
        t('Requests a second', '초당 요청 수'),
        'sum by (job) (rate(http_server_request_duration_seconds_count[5m]))',
      ],
      [
        t('Latency, p95', '응답 시간 p95'),
        'histogram_quantile(0.95, sum by (le, job) (rate(http_server_request_duration_seconds_bucket[5m])))',
      ],
    ],
    logql: [
      [t('Error lines', '오류 로그'), '{service_name=~".+"} | detected_level="error"'],
      [
        t('Lines a second', '초당 로그 수'),
        'sum by (service_name) (rate({service_name=~".+"}[5m]))',
      ],
    ],
    traceql: [
      [t('Slow requests', '느린 요청'), '{ kind = server && duration > 1s }'],
      [
        t('Failures a second', '초당 실패 수'),
        '{ status = error } | rate() by (resource.service.name)',
      ],
    ],
    sql: [
      [
        t('The newest errors', '최근 오류'),
        'SELECT time, service_name, body, trace_id FROM logs\nWHERE $__timeFilter(time) AND severity_number >= 17\nORDER BY time DESC LIMIT 100',
      ],
      [
        t('Failed spans over time', '실패한 스팬 추이'),
        "SELECT $__timeGroup(start_time) AS step, service_name, count(*) AS value\nFROM spans WHERE $__timeFilter(start_time) AND status_code = 'error'\nGROUP BY 1, 2",
      ],
    ],
  };
}

export function Examples({
  language,
  onChoose,
}: {
  language: QueryLanguage;
  onChoose: (text: string) => void;
}) {
  return (
    <Card title={t('Start from an example', '예시로 시작하기')}>
      {examples()[language].map(([title, text]) => (
        <button
          key={text}
          className="plain alert-row"
          style={{ padding: '9px 14px', borderTop: '1px solid var(--line)' }}
          data-row
          onClick={() => onChoose(text)}
        >
          <span className="strong">{title}</span>
          <code className="muted wrap">{text}</code>
        </button>
      ))}
    </Card>
  );
}
