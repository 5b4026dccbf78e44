import { Button, TextInput } from '@mantine/core';
import { useVirtualizer } from '@tanstack/react-virtual';
import { useDeferredValue, useEffect, useEffectEvent, useMemo, useRef, useState } from 'react';
import type { LogLine } from '~/api/loki';
import { Card } from '~/components/Card';
import { LogDrawer } from '~/components/logs/LogDrawer';
import { formatCount, formatSeconds } from '~/format/units';
import { t } from '~/state/language';
import { replaceParams } from '~/state/route';
import { Minimap } from './Minimap';
import type { Span, Trace } from './model';
import { visibleRows, withAncestors, type Folding } from './rows';
import { WaterfallRow } from './WaterfallRow';

const ROW_HEIGHT = 28;

export function Waterfall({
  trace,
  logs,
  selected,
}: {
  trace: Trace;
  logs: Map<Span, LogLine[]>;
  selected: Span;
}) {
  const scroller = useRef<HTMLDivElement>(null);
  const [folding, setFolding] = useState<Folding>({
    collapsed: new Set(),
    openRepeats: new Set(),
    pinned: selected,
  });
  const [openLine, setOpenLine] = useState<LogLine>();
  const [search, setSearch] = useState('');

  const rows = useMemo(() => visibleRows(trace, folding, logs), [trace, folding, logs]);
  const needle = useDeferredValue(search.trim().toLowerCase());
  const matches = useMemo(
    () => new Set(needle ? trace.spans.filter((span) => mentions(span, needle)) : []),
    [trace, needle],
  );
  const list = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => ROW_HEIGHT,
    overscan: 6,
  });

  // Log rows arrive later, and push the pinned span down.
  const scrollToPinned = useEffectEvent(() => {
    const index = rows.findIndex((row) => row.kind === 'span' && row.span === folding.pinned);
    if (index >= 0)
      scroller.current?.scrollTo({ top: index * ROW_HEIGHT - scroller.current.clientHeight / 2 });
  });
  useEffect(() => scrollToPinned(), [folding.pinned, logs]);

  function reveal(span: Span) {
    const ancestors = new Set(withAncestors(span));
    setFolding({
      ...folding,
      pinned: span,
      collapsed: new Set([...folding.collapsed].filter((each) => !ancestors.has(each))),
    });
    replaceParams({ span: span.id });
  }
  function revealNextMatch() {
    const all = [...matches];
    const next = all[(all.indexOf(selected) + 1) % all.length];
    if (next) reveal(next);
  }
  function toggle(span: Span, part: 'collapsed' | 'openRepeats') {
    const changed = new Set(folding[part]);
    if (!changed.delete(span)) changed.add(span);
    setFolding({ ...folding, [part]: changed });
  }

  const isFolded = folding.collapsed.size > 0;
  const toggleAll = () =>
    setFolding({
      ...folding,
      collapsed: new Set(isFolded ? [] : trace.roots.flatMap((root) => root.children)),
    });
  const found = formatCount(matches.size);
  const actions = (
    <>
      {needle && (
        <span className="muted" role="status">
          {t(`${found} found`, `${found}개 찾음`)}
        </span>
      )}
      <TextInput
        size="xs"
        w={150}
        data-search
        aria-label={t('Find a span', '스팬 찾기')}
        placeholder={t('Find a span', '스팬 찾기')}
        value={search}
        onChange={(event) => setSearch(event.currentTarget.value)}
        onKeyDown={(event) =>
          event.key === 'Enter' && !event.nativeEvent.isComposing && revealNextMatch()
        }
      />
      <Button onClick={toggleAll}>{isFolded ? t('Unfold', '펼치기') : t('Fold', '접기')}</Button>
    </>
  );

  return (
    <Card title={t('Spans and logs', '스팬과 로그')} actions={actions}>
      <div className="waterfall-head">
        <span className="muted desktop-only">
          <span className="critical-key" /> {t('Critical path', '임계 경로')}
        </span>
        <div>
          <Minimap trace={trace} onPick={reveal} />
          <div className="waterfall-ticks muted">
            <span>0</span>
            <span>{formatSeconds(trace.duration / 2)}</span>
            <span>{formatSeconds(trace.duration)}</span>
          </div>
        </div>
      </div>
      <div ref={scroller} className="waterfall">
        <div style={{ height: list.getTotalSize(), position: 'relative' }}>
          {list.getVirtualItems().map(({ index, start }) => {
            const row = rows[index]!;
            return (
              <WaterfallRow
                key={index}
                row={row}
                trace={trace}
                position={{ top: start, height: ROW_HEIGHT }}
                isSelected={row.kind !== 'repeat' && row.span === selected}
                isMatch={matches.has(row.span)}
                isCollapsed={folding.collapsed.has(row.span)}
                isFoldable={row.span.children.length > 0 || logs.has(row.span)}
                onToggle={() => toggle(row.span, 'collapsed')}
                onOpen={() => {
                  if (row.kind === 'log') setOpenLine(row.line);
                  else if (row.kind === 'repeat') toggle(row.span, 'openRepeats');
                  else replaceParams({ span: row.span.id });
                }}
              />
            );
          })}
        </div>
      </div>
      {openLine && <LogDrawer line={openLine} onClose={() => setOpenLine(undefined)} />}
    </Card>
  );
}

function mentions(span: Span, needle: string): boolean {
  const values = (span.source.attributes ?? []).map(
    ({ value }) => value?.stringValue ?? value?.intValue ?? '',
  );
  return [span.service, span.name, span.id, span.source.status?.message, ...values]
    .join(' ')
    .toLowerCase()
    .includes(needle);
}
