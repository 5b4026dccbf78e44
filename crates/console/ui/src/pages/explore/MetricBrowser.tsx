import { TextInput } from '@mantine/core';
import { useState } from 'react';
import { useRangeAnswer } from '~/api/answer';
import { labelValues, metricMetadata } from '~/api/prometheus';
import { DataTable } from '~/components/DataTable';
import { Loaded } from '~/components/Loaded';
import { DetailDrawer } from '~/components/overlays';
import { metricSelector } from '~/query/quote';
import { t } from '~/state/language';

export function MetricBrowser({
  onChoose,
  onClose,
}: {
  onChoose: (text: string) => void;
  onClose: () => void;
}) {
  const [search, setSearch] = useState('');
  const answer = useRangeAnswer(['metric-browser'], async (call, range) => {
    const [names, metadata] = await Promise.all([
      labelValues(call, '__name__', range),
      metricMetadata(call),
    ]);
    return names.map((name) => ({
      name,
      ...(metadata[name] ?? metadata[name.replace(/_(bucket|sum|count)$/, '')])?.[0],
    }));
  });
  const words = search.toLowerCase().split(/[\s.]+/);

  return (
    <DetailDrawer title={t('Metrics', '메트릭')} onClose={onClose}>
      <TextInput
        data-autofocus
        aria-label={t('Find a metric', '메트릭 찾기')}
        placeholder={t('Find a metric', '메트릭 찾기')}
        value={search}
        onChange={(event) => setSearch(event.currentTarget.value)}
      />
      <Loaded
        answer={answer}
        empty={t('No metrics in this time range.', '이 기간에 메트릭이 없습니다.')}
      >
        {(metrics) => (
          <DataTable
            rows={metrics.filter(({ name, help }) =>
              words.every((word) => `${name} ${help ?? ''}`.toLowerCase().includes(word)),
            )}
            columns={[
              {
                title: t('Metric', '메트릭'),
                kind: 'main',
                style: { width: '100%' },
                cell: ({ name, type, help }) => (
                  <button
                    className="plain"
                    style={{ width: '100%', minHeight: 24 }}
                    onClick={() => onChoose(firstQuery(name, type))}
                  >
                    <div className="mono clip">{name}</div>
                    <div className="muted clip">{help}</div>
                  </button>
                ),
              },
              { title: t('Type', '종류'), cell: ({ type }) => type },
            ]}
          />
        )}
      </Loaded>
    </DetailDrawer>
  );
}

/** Returns the query that shows a metric of this type best. */
function firstQuery(name: string, type?: string): string {
  const selector = metricSelector(name);
  if (name.endsWith('_bucket'))
    return `histogram_quantile(0.95, sum by (le, job) (rate(${selector}[5m])))`;
  const isCounter = type === 'counter' || type === 'histogram' || name.endsWith('_total');
  return isCounter ? `sum by (job) (rate(${selector}[5m]))` : selector;
}
