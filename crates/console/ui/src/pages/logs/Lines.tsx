import { Button } from '@mantine/core';
import { useInfiniteQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { currentTenant } from '~/api/client';
import { lineLabel, searchLines, type LogLine } from '~/api/loki';
import { Empty, Failure, Loading, Note } from '~/components/Loaded';
import type { FieldFilter } from '~/components/logs/LogDrawer';
import { LogList } from '~/components/logs/LogList';
import { downloadCsv } from '~/format/export';
import { formatCount } from '~/format/units';
import { errorPosition } from '~/query/errorPosition';
import { t } from '~/state/language';
import { useRange } from '~/state/range';
import { pageLink } from '~/state/route';

/** The first page is small, so that it comes fast. Together they are 100,000 lines. */
const PAGE_SIZES = [500, 4500, 15_000, 40_000, 40_000];

export function useLines(query: string, enabled: boolean) {
  const range = useRange();
  return useInfiniteQuery({
    queryKey: ['lines', query, range, currentTenant()],
    enabled,
    gcTime: 0,
    initialPageParam: { limit: PAGE_SIZES[0]!, cursor: undefined as string | undefined },
    queryFn: async ({ signal, pageParam }) => {
      const notes: string[] = [];
      return { ...(await searchLines({ signal, notes }, query, range, pageParam)), notes };
    },
    getNextPageParam: ({ cursor }, pages) => {
      const limit = PAGE_SIZES[pages.length];
      return cursor && limit ? { cursor, limit } : undefined;
    },
  });
}

export function Lines({
  query,
  pages,
  onFilter,
}: {
  query: string;
  pages: ReturnType<typeof useLines>;
  onFilter: FieldFilter;
}) {
  const loaded = pages.data?.pages;
  const lines = useMemo(() => loaded?.flatMap((page) => page.lines) ?? [], [loaded]);
  if (!loaded)
    return pages.error ? (
      <QueryFailure query={query} error={pages.error} />
    ) : (
      <Loading height={300} />
    );

  const notes = [...new Set(loaded.flatMap((page) => page.notes))].map((note) => (
    <Note key={note}>{note}</Note>
  ));
  if (lines.length === 0) {
    return (
      <>
        {notes}
        <Empty>
          <p>
            {t(
              'No line matches. Widen the time range, remove a filter, or',
              '일치하는 로그가 없습니다. 기간을 넓히거나 필터를 지우세요. 또는',
            )}{' '}
            <a href={pageLink(['send'])}>{t('send logs', '로그 보내기')}</a>
          </p>
        </Empty>
      </>
    );
  }

  const count = formatCount(lines.length);
  return (
    <>
      {notes}
      <Failure error={pages.error} />
      <div className="row list-status">
        <span className="grow" role="status">
          {loaded.at(-1)?.cursor
            ? t(`The newest ${count} lines`, `최신 ${count}줄`)
            : t(lines.length === 1 ? '1 line' : `${count} lines`, `${count}줄`)}
        </span>
        {pages.hasNextPage && (
          <Button loading={pages.isFetchingNextPage} onClick={() => void pages.fetchNextPage()}>
            {t('Load more', '더 불러오기')}
          </Button>
        )}
        <Button onClick={() => exportLines(lines)}>{t('Export CSV', 'CSV 내보내기')}</Button>
      </div>
      <LogList lines={lines} maxHeight="max(340px, 100dvh - 440px)" onFilter={onFilter} />
    </>
  );
}

function QueryFailure({ query, error }: { query: string; error: Error }) {
  const at = errorPosition(query, error.message);
  return (
    <div className="padded stack">
      <Failure error={error} />
      {at !== undefined && (
        <code className="wrap">
          {query.slice(0, at)}
          <mark>{query[at] ?? '␣'}</mark>
          {query.slice(at + 1)}
        </code>
      )}
    </div>
  );
}

export function exportLines(lines: LogLine[]) {
  const labels = ['service_name', 'detected_level', 'trace_id'];
  const rows = lines.map((line) => [
    new Date(line.time).toISOString(),
    ...labels.map((name) => lineLabel(line, name)),
    line.body,
  ]);
  downloadCsv('logs.csv', [['time', ...labels, 'body'], ...rows]);
}
