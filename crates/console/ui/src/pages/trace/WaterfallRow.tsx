import { IconAlertCircleFilled, IconChevronDown, IconChevronRight } from '@tabler/icons-react';
import { lineLabel } from '~/api/loki';
import { lineText } from '~/components/logs/message';
import { Dot, Tag } from '~/components/marks';
import { FAILURE_COLOR, levelColor, serviceColor } from '~/format/colors';
import { formatCount, formatSeconds } from '~/format/units';
import { t } from '~/state/language';
import type { Trace } from './model';
import type { Row } from './rows';

interface Props {
  row: Row;
  trace: Trace;
  position: { top: number; height: number };
  isSelected: boolean;
  isMatch: boolean;
  isCollapsed: boolean;
  isFoldable: boolean;
  onToggle: () => void;
  onOpen: () => void;
}

/** Deeper spans are not indented further, so the indent never hides a name. */
const MAX_INDENT = 8;
const MAX_CRITICAL_PIECES = 50;

export function WaterfallRow({
  row,
  trace,
  position,
  isSelected,
  isMatch,
  isCollapsed,
  isFoldable,
  onToggle,
  onOpen,
}: Props) {
  const { span } = row;
  const indent = (
    <span
      className="waterfall-indent"
      style={{ width: `calc(${Math.min(span.depth, MAX_INDENT)} * var(--indent))` }}
    />
  );
  const className = `waterfall-row ${isSelected ? 'selected' : ''}`;

  if (row.kind === 'log') {
    const level = lineLabel(row.line, 'detected_level');
    const { message, fields } = lineText(row.line);
    return (
      <div className={className} style={position}>
        {indent}
        <button
          className="plain waterfall-log clip mono"
          data-row
          style={{ borderColor: levelColor(level) }}
          onClick={onOpen}
        >
          <span className={level === 'error' ? 'bad' : 'muted'}>{level.toUpperCase()}</span>{' '}
          {message} <span className="muted">{fields}</span>
        </button>
      </div>
    );
  }

  const end = row.kind === 'repeat' ? row.end : span.end;
  const total = trace.duration || 1;
  const place = (from: number, to: number) => ({
    left: `${(100 * from) / total}%`,
    width: `${(100 * (to - from)) / total}%`,
  });
  const Chevron = isCollapsed ? IconChevronRight : IconChevronDown;
  return (
    <div className={className} style={position} onClick={onOpen}>
      <div className="waterfall-name">
        {indent}
        {row.kind === 'span' && isFoldable ? (
          <button
            className="plain waterfall-toggle"
            aria-expanded={!isCollapsed}
            aria-label={t(`Spans under ${span.name}`, `${span.name}의 하위 스팬`)}
            onClick={(event) => {
              event.stopPropagation();
              onToggle();
            }}
          >
            <Chevron size={14} />
          </button>
        ) : (
          <span className="waterfall-toggle" />
        )}
        <button
          className="plain line grow"
          data-row
          aria-current={isSelected}
          title={`${span.service}: ${span.name}`}
        >
          <Dot color={serviceColor(span.service)} />
          {span.failed && (
            <IconAlertCircleFilled
              size={14}
              className="bad"
              role="img"
              aria-label={t('Failed', '실패')}
              style={{ flex: 'none' }}
            />
          )}
          {span.depth > MAX_INDENT && <Tag>{span.depth}</Tag>}
          <span className="clip">
            {span.service !== span.parent?.service && <b>{span.service} </b>}
            {isMatch ? <mark>{span.name}</mark> : span.name}
          </span>
          {row.kind === 'repeat' && <Tag tone="warn">× {formatCount(row.count)}</Tag>}
          {row.kind === 'span' && isCollapsed && span.descendants > 0 && (
            <Tag>+{formatCount(span.descendants)}</Tag>
          )}
        </button>
      </div>
      <span className="waterfall-duration muted">{formatSeconds(end - span.start)}</span>
      <div className="waterfall-track">
        <span
          className="waterfall-bar"
          style={{
            ...place(span.start, end),
            background: span.failed ? FAILURE_COLOR : serviceColor(span.service),
          }}
        />
        {row.kind === 'span' &&
          span.critical
            .slice(0, MAX_CRITICAL_PIECES)
            .map(([from, to]) => (
              <span key={from} className="waterfall-critical" style={place(from, to)} />
            ))}
      </div>
    </div>
  );
}
