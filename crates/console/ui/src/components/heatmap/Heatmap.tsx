// Counts by time and bucket. Dragging selects a box of cells.
import { useState, type PointerEvent } from 'react';
import { ACCENT_COLOR } from '~/format/colors';
import { formatMinute, formatMoment, formatClock } from '~/format/time';
import { formatValue } from '~/format/units';
import { MINUTE } from '~/state/range';
import './heatmap.css';

export interface HeatmapRow {
  label: string;
  counts: number[];
  color?: string;
}

/** The indexes of the first and last row and column. */
export interface Box {
  top: number;
  bottom: number;
  left: number;
  right: number;
}

interface Props {
  label: string;
  rows: HeatmapRow[];
  times: number[];
  height?: number;
  box?: Box;
  onSelect?: (box: Box) => void;
}

interface Cell {
  row: number;
  column: number;
}

const MAX_ROW_LABELS = 16;
const TIME_LABELS = 4;

export function Heatmap({ label, rows, times, height, box, onSelect }: Props) {
  const [drag, setDrag] = useState<[Cell, Cell]>();
  const highest = rows.reduce((most, row) => Math.max(most, ...row.counts), 0);
  const shownBox = drag ? boxBetween(...drag) : box;
  const labelStride = Math.ceil(rows.length / MAX_ROW_LABELS);
  const clock = (times[1] ?? Infinity) - (times[0] ?? 0) < MINUTE ? formatClock : formatMinute;

  function cellAt(event: PointerEvent): Cell {
    const area = event.currentTarget.getBoundingClientRect();
    const index = (share: number, count: number) =>
      Math.max(0, Math.min(count - 1, Math.floor(share * count)));
    return {
      row: index((event.clientY - area.top) / area.height, rows.length),
      column: index((event.clientX - area.left) / area.width, times.length),
    };
  }
  const dragging = onSelect && {
    onPointerDown(event: PointerEvent) {
      event.currentTarget.setPointerCapture(event.pointerId);
      setDrag([cellAt(event), cellAt(event)]);
    },
    onPointerMove: (event: PointerEvent) => drag && setDrag([drag[0], cellAt(event)]),
    onPointerUp(event: PointerEvent) {
      if (drag) onSelect(boxBetween(drag[0], cellAt(event)));
      setDrag(undefined);
    },
    onPointerCancel: () => setDrag(undefined),
  };

  return (
    <div className="heatmap" style={height ? { height, flex: 'none' } : undefined}>
      <div className="heatmap-labels">
        {rows.map((row, at) => (
          <span key={at}>{at % labelStride === 0 && row.label}</span>
        ))}
      </div>
      <svg
        role="img"
        aria-label={label}
        className={onSelect && 'selectable'}
        viewBox={`0 0 ${times.length} ${rows.length}`}
        preserveAspectRatio="none"
        {...dragging}
      >
        {rows.map((row, y) =>
          row.counts.map(
            (count, x) =>
              count > 0 && (
                <rect
                  key={x}
                  x={x + 0.04}
                  y={y + 0.05}
                  width={0.92}
                  height={0.9}
                  fill={row.color ?? ACCENT_COLOR}
                  opacity={0.3 + 0.7 * Math.sqrt(count / highest)}
                >
                  <title>{`${formatMoment(times[x]!, clock)} · ${row.label} · ${formatValue(count)}`}</title>
                </rect>
              ),
          ),
        )}
        {shownBox && (
          <rect
            className="heatmap-box"
            x={shownBox.left}
            y={shownBox.top}
            width={shownBox.right - shownBox.left + 1}
            height={shownBox.bottom - shownBox.top + 1}
          />
        )}
      </svg>
      <div className="heatmap-times">
        {Array.from({ length: TIME_LABELS }, (_, at) => (
          <span key={at}>
            {formatMoment(
              times[Math.round((at * (times.length - 1)) / (TIME_LABELS - 1))] ?? 0,
              clock,
            )}
          </span>
        ))}
      </div>
    </div>
  );
}

function boxBetween(a: Cell, b: Cell): Box {
  return {
    top: Math.min(a.row, b.row),
    bottom: Math.max(a.row, b.row),
    left: Math.min(a.column, b.column),
    right: Math.max(a.column, b.column),
  };
}
