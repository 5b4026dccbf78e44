import { useMemo } from 'react';
import { useRangeAnswer } from '~/api/answer';
import { labelValues } from '~/api/prometheus';
import { Card } from '~/components/Card';
import { Loaded } from '~/components/Loaded';
import { Properties } from '~/components/Properties';
import { t } from '~/state/language';
import { inspect } from './model/report';
import type { Dashboard } from './model/types';

const MAX_LISTED = 100;

/** Micrometer and OpenTelemetry's Java agent measure the same things under different names. */
const AGENT_NAMES: [RegExp, string][] = [
  [/^http_server_requests_seconds/, 'http_server_request_duration_seconds'],
  [/^jvm_memory_max_bytes$/, 'jvm_memory_limit_bytes'],
  [/^jvm_threads_(live|states|daemon)(_threads)?$/, 'jvm_thread_count'],
  [/^jvm_gc_pause_seconds/, 'jvm_gc_duration_seconds'],
  [/^jvm_classes_loaded(_classes)?$/, 'jvm_class_count'],
  [/^process_cpu_usage$/, 'jvm_cpu_recent_utilization_ratio'],
  [/^system_cpu_count$/, 'jvm_cpu_count'],
];

export function ImportReport({ dashboard }: { dashboard: Dashboard }) {
  const { panels, drawable, problems, metrics } = useMemo(() => inspect(dashboard), [dashboard]);
  const stored = useRangeAnswer(
    ['metric-names'],
    async (call, range) => new Set(await labelValues(call, '__name__', range)),
  );
  return (
    <Card title={t('Report', '가져오기 보고서')}>
      <div className="padded stack" style={{ maxHeight: 280, overflow: 'auto' }} tabIndex={0}>
        <p className={drawable === panels ? 'good strong' : 'strong'}>
          {t(
            `${drawable} of ${panels} panels are fully supported.`,
            `패널 ${panels}개 중 ${drawable}개를 완전히 지원합니다.`,
          )}
        </p>
        {problems.length > 0 && (
          <Properties
            entries={problems
              .slice(0, MAX_LISTED)
              .map(({ title, problem }, at) => [`${at + 1}. ${title}`, problem])}
          />
        )}
        {problems.length > MAX_LISTED && <p className="muted">+{problems.length - MAX_LISTED}</p>}
        <Loaded answer={stored} height={20}>
          {(names) => (
            <MissingMetrics missing={metrics.filter((name) => !names.has(name))} stored={names} />
          )}
        </Loaded>
      </div>
    </Card>
  );
}

function MissingMetrics({ missing, stored }: { missing: string[]; stored: Set<string> }) {
  if (missing.length === 0) return null;
  function hint(name: string) {
    const other = AGENT_NAMES.map(([pattern, replacement]) =>
      name.replace(pattern, replacement),
    ).find((each) => stored.has(each));
    return other
      ? t(`Try ${other}, OpenTelemetry's name for it.`, `OpenTelemetry에서는 ${other}입니다.`)
      : '';
  }
  return (
    <>
      <p className="strong">
        {t(
          `Metrics without data in this time range: ${missing.length}`,
          `이 기간에 데이터가 없는 메트릭: ${missing.length}개`,
        )}
      </p>
      <Properties entries={missing.slice(0, MAX_LISTED).map((name) => [name, hint(name)])} />
    </>
  );
}
