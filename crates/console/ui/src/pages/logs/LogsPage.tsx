import { Button, TextInput } from '@mantine/core';
import { IconPlayerPause, IconPlayerPlay, IconSearch } from '@tabler/icons-react';
import { useState } from 'react';
import { PageHead } from '~/components/PageHead';
import { Tabs } from '~/components/Tabs';
import { queryLink } from '~/query/run';
import { useScope } from '~/query/service';
import { useDraft } from '~/state/draft';
import { t } from '~/state/language';
import { changedLink, refresh, setParams, useParams } from '~/state/route';
import { FilterChip, ServiceSelect } from '../home/ServiceSelect';
import { FieldRail } from './FieldRail';
import { Histogram } from './Histogram';
import { Lines, useLines } from './Lines';
import { LiveTail } from './LiveTail';
import { buildLogQuery, fieldFilter, patternFilter, type LogFilter } from './logQuery';
import './logsPage.css';
import { Patterns } from './Patterns';

export function LogsPage() {
  const params = useParams();
  const search = params.get('q') ?? '';
  const filters = params.getAll('filter');
  const view = params.get('view') ?? 'lines';
  const isLive = view === 'live';
  const query = buildLogQuery(search, useScope(), filters);
  const [showsFields, setShowsFields] = useState(false);
  const lines = useLines(query, !isLive);

  const addFilter = (filter: LogFilter) =>
    setParams({ filter: [...new Set([...filters, filter])], view: isLive ? view : undefined });
  const filterField = (name: string, value: string, include: boolean) =>
    addFilter(fieldFilter(name, value, include));
  function toggleLive() {
    refresh();
    setParams({ view: isLive ? undefined : 'live' });
  }

  const tabs = [
    { id: 'lines', title: t('Lines', '로그'), link: changedLink({ view: undefined }) },
    { id: 'patterns', title: t('Patterns', '패턴'), link: changedLink({ view: 'patterns' }) },
  ];
  return (
    <>
      <PageHead title={t('Logs', '로그')}>
        <Button
          component="a"
          href={queryLink(['rules', 'new'], { language: 'logql', text: query })}
        >
          {t('Alert on this', '알림 만들기')}
        </Button>
        <Button
          variant={isLive ? 'filled' : 'default'}
          aria-pressed={isLive}
          leftSection={isLive ? <IconPlayerPause size={14} /> : <IconPlayerPlay size={14} />}
          onClick={toggleLive}
        >
          {t('Live tail', '실시간 보기')}
        </Button>
      </PageHead>
      <div className="row">
        <SearchField search={search} />
        <ServiceSelect />
        {!isLive && (
          <Button
            className="phone-only"
            aria-expanded={showsFields}
            onClick={() => setShowsFields(!showsFields)}
          >
            {t('Fields', '필드')}
          </Button>
        )}
        {filters.map((filter) => (
          <FilterChip
            key={filter}
            text={filter}
            onRemove={() => setParams({ filter: filters.filter((other) => other !== filter) })}
          />
        ))}
      </div>
      {isLive ? (
        <LiveTail key={query} query={query} onFilter={filterField} />
      ) : (
        <div className="logs-layout">
          <div className={showsFields ? undefined : 'desktop-only'}>
            {!lines.error && (
              <FieldRail
                query={query}
                lines={lines.data?.pages[0]?.lines ?? []}
                onFilter={filterField}
              />
            )}
          </div>
          <div className="stack">
            {!lines.error && <Histogram query={query} />}
            <div className="card">
              <Tabs label={t('View', '보기')} current={view} tabs={tabs} />
              {view === 'patterns' ? (
                <Patterns
                  query={query}
                  onFilter={(pattern, include) => addFilter(patternFilter(pattern, include))}
                />
              ) : (
                <Lines key={query} query={query} pages={lines} onFilter={filterField} />
              )}
            </div>
          </div>
        </div>
      )}
    </>
  );
}

function SearchField({ search }: { search: string }) {
  const [draft, setDraft] = useDraft<string>(`logs:${search}`);

  function submit() {
    setDraft(undefined);
    refresh();
    setParams({ q: (draft ?? search) || undefined });
  }
  return (
    <form role="search" className="line" style={{ flex: '1 1 340px' }} action={submit}>
      <TextInput
        size="xs"
        className="grow"
        data-search
        leftSection={<IconSearch size={14} />}
        aria-label={t('Search the logs', '로그 검색')}
        placeholder={t(
          'Words, "a phrase", -without, or {LogQL}',
          '단어, "구절", -제외할 단어 또는 {LogQL}',
        )}
        value={draft ?? search}
        onChange={(event) => setDraft(event.currentTarget.value)}
      />
      <Button type="submit">{t('Search', '검색')}</Button>
    </form>
  );
}
