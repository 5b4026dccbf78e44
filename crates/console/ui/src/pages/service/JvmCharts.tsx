// The metrics of OpenTelemetry's Java agent. SQL can select them by the whole identity of a service.
import { useRangeAnswer } from '~/api/answer';
import { sql } from '~/api/sql';
import { Card } from '~/components/Card';
import { Chart } from '~/components/chart/Chart';
import { labelled } from '~/components/chart/labelled';
import { Loaded } from '~/components/Loaded';
import { rowSeries } from '~/query/rowSeries';
import type { Scope } from '~/query/service';
import { binSql, rowsSql } from '~/query/spans';
import { t } from '~/state/language';
import { MINUTE, stepFor, useRange } from '~/state/range';
import { INSTANCE } from './Instances';

export function JvmCharts({ scope }: { scope: Scope }) {
  return (
    <div className="columns">
      <JvmChart
        scope={scope}
        title={t('JVM heap', 'JVM 힙')}
        unit="bytes"
        condition="name = 'jvm.memory.used' AND attributes['jvm.memory.type'] = 'heap'"
      />
      <JvmChart
        scope={scope}
        title="JVM CPU"
        unit="percentunit"
        condition="name = 'jvm.cpu.recent_utilization'"
      />
      <JvmChart
        scope={scope}
        title={t('JVM threads', 'JVM 스레드')}
        unit="short"
        condition="name = 'jvm.thread.count'"
      />
    </div>
  );
}

function JvmChart({
  scope,
  title,
  unit,
  condition,
}: {
  scope: Scope;
  title: string;
  unit: string;
  condition: string;
}) {
  const range = useRange();
  const text = `SELECT ${binSql('time', Math.max(MINUTE, stepFor(range, 60)))} AS step, instance, avg(total) AS value FROM (
SELECT time, ${INSTANCE} AS instance, sum(value) AS total\n${rowsSql('metrics', scope, range, condition)}\nGROUP BY 1, 2
) GROUP BY 1, 2`;
  const answer = useRangeAnswer(['jvm', scope, condition], async (call) =>
    labelled(
      rowSeries(await sql(call, text), { time: 'step', labels: ['instance'], values: ['value'] }),
      { unit },
    ),
  );

  // Most services are no JVM, so the card appears only with data or a failure.
  if (!answer.data?.value.length && !answer.error) return null;
  return (
    <Card title={title} query={{ language: 'sql', text }}>
      <Loaded answer={answer}>
        {(series) => <Chart label={title} series={series} range={range} height={130} min={0} />}
      </Loaded>
    </Card>
  );
}
