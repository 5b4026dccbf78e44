import type { Point } from '~/api/series';
import type { Range } from '~/state/range';

/** Returns the runs of consecutive steps whose value meets a condition. */
export function periodsWhere(
  points: Point[],
  step: number,
  holds: (value: number) => boolean,
): Range[] {
  const periods: Range[] = [];
  for (const [time, value] of points) {
    if (!holds(value)) continue;
    const last = periods.at(-1);
    if (last && time - last.to <= step) last.to = time;
    else periods.push({ from: time, to: time });
  }
  return periods;
}
