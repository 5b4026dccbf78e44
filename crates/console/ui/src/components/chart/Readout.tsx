import { createPortal } from 'react-dom';
import { formatDateTime } from '~/format/time';
import { formatValue } from '~/format/units';
import { Dot } from '../marks';
import type { Aligned, ChartSeries } from './align';

interface Props {
  series: ChartSeries[];
  aligned: Aligned;
  index: number;
  x: number;
  y: number;
}

const MAX_ROWS = 10;

/** The largest values at the pointer's time. */
export function Readout({ series, aligned, index, x, y }: Props) {
  const rows = series
    .flatMap((each, at) => {
      const value = aligned.values[at]?.[index];
      return value == null ? [] : [{ ...each, value }];
    })
    .sort((a, b) => b.value - a.value);
  if (rows.length === 0) return null;

  const horizontal = x > innerWidth / 2 ? { right: innerWidth - x + 14 } : { left: x + 14 };
  const vertical = y > innerHeight / 2 ? { bottom: innerHeight - y } : { top: y };
  return createPortal(
    <div className="chart-readout" style={{ ...horizontal, ...vertical }} aria-hidden>
      <div className="muted">{formatDateTime(aligned.times[index]!)}</div>
      {rows.slice(0, MAX_ROWS).map(({ name, color, value, unit, decimals }, at) => (
        <div key={at} className="line">
          <Dot color={color} />
          <span className="clip" style={{ flex: 'auto' }}>
            {name}
          </span>
          <b>{formatValue(value, unit, decimals)}</b>
        </div>
      ))}
      {rows.length > MAX_ROWS && <div className="muted">+{rows.length - MAX_ROWS}</div>}
    </div>,
    document.body,
  );
}
