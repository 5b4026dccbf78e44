// Prints times in the reader's zone.
import { language } from '~/state/language';
import { DAY, HOUR, MINUTE, SECOND } from '~/state/range';

const pad = (value: number, digits = 2) => String(value).padStart(digits, '0');

export function formatMinute(time: number): string {
  const date = new Date(time);
  return `${pad(date.getHours())}:${pad(date.getMinutes())}`;
}

export function formatClock(time: number): string {
  return `${formatMinute(time)}:${pad(new Date(time).getSeconds())}`;
}

export function formatPreciseClock(time: number): string {
  return `${formatClock(time)}.${pad(new Date(time).getMilliseconds(), 3)}`;
}

export function formatDay(time: number): string {
  const date = new Date(time);
  return `${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
}

export function formatDateTime(time: number): string {
  return `${new Date(time).getFullYear()}-${formatDay(time)} ${formatClock(time)}`;
}

/** Leaves out the day if it is today. */
export function formatMoment(time: number, clock = formatClock): string {
  const isToday = new Date(time).toDateString() === new Date().toDateString();
  return isToday ? clock(time) : `${formatDay(time)} ${clock(time)}`;
}

/** Prints an axis label, as exactly as the distance between labels requires. */
export function formatTick(time: number, distance: number): string {
  if (distance >= DAY || (distance >= HOUR && formatMinute(time) === '00:00'))
    return formatDay(time);
  return distance >= MINUTE ? formatMinute(time) : formatClock(time);
}

export function formatAgo(time: number): string {
  const units = [
    [DAY, 'day'],
    [HOUR, 'hour'],
    [MINUTE, 'minute'],
    [SECOND, 'second'],
  ] as const;
  const distance = time - Date.now();
  const [size, unit] = units.find(([least]) => Math.abs(distance) >= least) ?? units[3];
  const words = new Intl.RelativeTimeFormat(language.get(), { style: 'short' });
  return Number.isFinite(distance) ? words.format(Math.trunc(distance / size), unit) : '–';
}
