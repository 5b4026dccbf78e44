// Log lines, one a row. Only the rows in view exist in the page.
import { useVirtualizer } from '@tanstack/react-virtual';
import { memo, useRef, useState, type CSSProperties, type ReactNode } from 'react';
import { lineLabel, type LogLine } from '~/api/loki';
import { levelColor } from '~/format/colors';
import { formatMoment, formatPreciseClock } from '~/format/time';
import { isSelectingText } from '../DataTable';
import { ServiceName } from '../marks';
import { LogDrawer, type FieldFilter } from './LogDrawer';
import './logs.css';
import { lineText } from './message';

interface Props {
  lines: LogLine[];
  maxHeight?: CSSProperties['maxHeight'];
  onFilter?: FieldFilter;
  /** Called when the reader scrolls away from the first row, and back to it. */
  onScrolled?: (isScrolled: boolean) => void;
  footer?: ReactNode;
}

const ROW_HEIGHT = 26;

export function LogList({ lines, maxHeight, onFilter, onScrolled, footer }: Props) {
  const scroller = useRef<HTMLDivElement>(null);
  const [opened, setOpened] = useState<LogLine>();
  const rows = useVirtualizer({
    count: lines.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => ROW_HEIGHT,
    overscan: 6,
  });

  return (
    <>
      <div
        ref={scroller}
        className="log-list"
        style={{ maxHeight }}
        onScroll={(event) => onScrolled?.(event.currentTarget.scrollTop > 0)}
      >
        <div style={{ height: rows.getTotalSize(), position: 'relative' }}>
          {rows.getVirtualItems().map(({ index, start }) => (
            <LogRow
              key={index}
              line={lines[index]!}
              top={start}
              isOpen={lines[index] === opened}
              onOpen={setOpened}
            />
          ))}
        </div>
        {footer}
      </div>
      {opened && (
        <LogDrawer line={opened} onFilter={onFilter} onClose={() => setOpened(undefined)} />
      )}
    </>
  );
}

interface RowProps {
  line: LogLine;
  top: number;
  isOpen: boolean;
  onOpen: (line: LogLine) => void;
}

const LogRow = memo(function LogRow({ line, top, isOpen, onOpen }: RowProps) {
  const level = lineLabel(line, 'detected_level');
  const { message, fields } = lineText(line);
  return (
    // A real button would not let the reader select its text.
    <div
      role="button"
      tabIndex={0}
      data-row
      className="log-row"
      aria-expanded={isOpen}
      style={{ top, height: ROW_HEIGHT, borderLeftColor: levelColor(level) }}
      onClick={() => isSelectingText() || onOpen(line)}
      onKeyDown={(event) => {
        if (event.code !== 'Enter' && event.code !== 'Space') return;
        event.preventDefault();
        onOpen(line);
      }}
    >
      <span className="muted">{formatMoment(line.time, formatPreciseClock)}</span>
      <span
        className={`log-level desktop-only ${/error|fatal|critical/.test(level) ? 'bad' : 'muted'}`}
      >
        {level === 'unknown' ? '' : level}
      </span>
      <span className="log-service desktop-only">
        <ServiceName name={lineLabel(line, 'service_name')} />
      </span>
      <span className="clip grow">
        {message} <span className="muted">{fields}</span>
      </span>
    </div>
  );
});
