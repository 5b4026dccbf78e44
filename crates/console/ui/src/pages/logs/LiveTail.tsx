// New lines as they arrive. The list holds a fixed number, so it can run for days.
import { useEffect, useRef, useState } from 'react';
import { ApiError, hasStatus, openSocket } from '~/api/client';
import { nanosOf, readLines, searchLines, type LogLine, type Stream } from '~/api/loki';
import { Card } from '~/components/Card';
import { Empty, Failure, Note } from '~/components/Loaded';
import type { FieldFilter } from '~/components/logs/LogDrawer';
import { LogList } from '~/components/logs/LogList';
import { Tag } from '~/components/marks';
import { formatCount } from '~/format/units';
import { t } from '~/state/language';
import { MINUTE } from '~/state/range';

interface Message {
  streams?: Stream[];
  dropped_entries?: unknown[] | null;
  dropped_count?: number;
}

const MAX_LINES = 5000;
const PAINT_INTERVAL = 250;
const RECONNECT_DELAY = 2000;

export function LiveTail({ query, onFilter }: { query: string; onFilter: FieldFilter }) {
  const [isScrolled, setScrolled] = useState(false);
  const { lines, dropped, isConnected, error } = useTail(query, isScrolled);
  const state = !isConnected ? (
    <Tag tone="warn">{t('Connecting', '연결 중')}</Tag>
  ) : isScrolled ? (
    <Tag>{t('Paused: scroll to the top to go on', '일시 정지: 맨 위로 스크롤하면 계속됩니다')}</Tag>
  ) : (
    <Tag tone="good">{t('Live', '실시간')}</Tag>
  );

  return (
    <Card
      title={t('Newest lines first', '최신 로그부터 표시')}
      actions={<span role="status">{state}</span>}
    >
      <Failure error={error} />
      {dropped > 0 && (
        <Note>
          {t(
            `At least ${formatCount(dropped)} lines came too fast, and were left out. Narrow the search.`,
            `로그가 너무 빨라 최소 ${formatCount(dropped)}줄을 건너뛰었습니다. 검색 범위를 좁히세요.`,
          )}
        </Note>
      )}
      {lines.length === 0 ? (
        <Empty>{t('Waiting for lines…', '로그를 기다리는 중…')}</Empty>
      ) : (
        <LogList
          lines={lines}
          maxHeight="max(340px, 100dvh - 230px)"
          onFilter={onFilter}
          onScrolled={setScrolled}
        />
      )}
    </Card>
  );
}

function useTail(query: string, isPaused: boolean) {
  const buffer = useRef({ lines: [] as LogLine[], dropped: 0 });
  const [shown, setShown] = useState({ lines: [] as LogLine[], dropped: 0 });
  const [isConnected, setConnected] = useState(false);
  const [error, setError] = useState<Error | null>(null);

  useEffect(() => {
    if (isPaused) return;
    const timer = setInterval(() => setShown(buffer.current), PAINT_INTERVAL);
    return () => clearInterval(timer);
  }, [isPaused]);

  useEffect(() => {
    const stop = new AbortController();
    let socket: WebSocket | undefined;

    async function connect() {
      // A browser hides why a WebSocket was refused, so a plain search checks the query first.
      try {
        await searchLines(
          { signal: stop.signal },
          query,
          { from: Date.now() - 1, to: Date.now() },
          { limit: 1 },
        );
      } catch (failure) {
        if (failure instanceof ApiError) setError(failure);
        if (!hasStatus(failure, 400, 403)) reconnect();
        return;
      }
      if (stop.signal.aborted) return;

      const newest = buffer.current.lines[0];
      socket = openSocket('loki/api/v1/tail', {
        query,
        limit: newest ? MAX_LINES : 100,
        start: newest ? String(BigInt(newest.nanos) + 1n) : nanosOf(Date.now() - 5 * MINUTE),
      });
      socket.onopen = () => {
        setConnected(true);
        setError(null);
      };
      socket.onclose = reconnect;
      socket.onmessage = (event: MessageEvent<string>) => {
        const message = JSON.parse(event.data) as Message;
        buffer.current = {
          lines: readLines(message.streams ?? [])
            .concat(buffer.current.lines)
            .slice(0, MAX_LINES),
          dropped:
            buffer.current.dropped +
            (message.dropped_count ?? message.dropped_entries?.length ?? 0),
        };
      };
    }
    function reconnect() {
      if (stop.signal.aborted) return;
      setConnected(false);
      setTimeout(() => void connect(), RECONNECT_DELAY);
    }

    void connect();
    return () => {
      stop.abort();
      socket?.close();
    };
  }, [query]);

  return { ...shown, isConnected, error };
}
