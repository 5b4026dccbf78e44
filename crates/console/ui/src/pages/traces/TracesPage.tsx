import { Button, Checkbox, SegmentedControl, TextInput } from '@mantine/core';
import { Card } from '~/components/Card';
import { PageHead } from '~/components/PageHead';
import { orderChoices, readOrder, RequestTable } from '~/components/RequestTable';
import { queryLink } from '~/query/run';
import { useScope } from '~/query/service';
import { t } from '~/state/language';
import { replaceParams, setParams, useParams } from '~/state/route';
import { FilterChip, ServiceSelect } from '../home/ServiceSelect';
import { Differences } from './Differences';
import { LatencyHeatmap } from './LatencyHeatmap';
import { readSelection, selectionParams, selectionSql } from './selection';

export function TracesPage() {
  const params = useParams();
  const filter = { scope: useScope(), endpoint: params.get('endpoint') ?? undefined };
  const selection = readSelection(params);
  const conditions = selectionSql(selection);
  const hasSelection = conditions.length > 0;
  const order = readOrder(params.get('order'), hasSelection ? 'slowest' : 'newest');

  return (
    <>
      <PageHead title={t('Traces', '트레이스')}>
        <Button
          component="a"
          href={queryLink(['explore'], { language: 'traceql', text: '{ status = error }' })}
        >
          {t('Search with TraceQL', 'TraceQL로 검색')}
        </Button>
      </PageHead>
      <div className="row">
        <ServiceSelect />
        {filter.endpoint !== undefined && (
          <FilterChip text={filter.endpoint} onRemove={() => setParams({ endpoint: undefined })} />
        )}
        <TextInput
          key={selection.min}
          size="xs"
          w={150}
          type="number"
          leftSection="≥"
          rightSection="ms"
          min={0}
          step="any"
          aria-label={t('Slower than, in ms', '최소 소요 시간 (ms)')}
          placeholder={t('Duration', '소요 시간')}
          defaultValue={selection.min}
          onBlur={(event) => replaceParams({ min: event.currentTarget.value || undefined })}
          onKeyDown={(event) => event.key === 'Enter' && event.currentTarget.blur()}
        />
        <Checkbox
          label={t('Only failed', '실패만')}
          checked={selection.failed}
          onChange={(event) => setParams({ failed: event.currentTarget.checked ? 1 : undefined })}
        />
        {hasSelection && (
          <Button onClick={() => setParams(selectionParams({}))}>
            {t('Clear the selection', '선택 해제')}
          </Button>
        )}
      </div>
      <LatencyHeatmap filter={filter} selection={selection} />
      <div className="columns two">
        {hasSelection && <Differences filter={filter} conditions={conditions} />}
        <Card
          title={hasSelection ? t('Selected requests', '선택한 요청') : t('Requests', '요청')}
          actions={
            <SegmentedControl
              size="xs"
              aria-label={t('Order', '정렬')}
              data={orderChoices()}
              value={order}
              onChange={(value) => replaceParams({ order: value })}
            />
          }
        >
          <RequestTable filter={filter} order={order} conditions={conditions} />
        </Card>
      </div>
    </>
  );
}
