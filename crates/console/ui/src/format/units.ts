// Prints numbers with Grafana's units. Any other unit becomes a suffix.
import { formatAgo, formatDateTime } from './time';

type Scale = [size: number, suffix: string][];

const powers = (base: number, suffixes: string[]): Scale =>
  suffixes.map((suffix, at) => [base ** at, suffix]);
const prefixed = (base: number, prefixes: string[], unit: string) =>
  powers(
    base,
    prefixes.map((prefix) => ` ${prefix}${unit}`),
  );
const binary = (unit: string) => prefixed(1024, ['', 'Ki', 'Mi', 'Gi', 'Ti', 'Pi'], unit);
const decimal = (unit: string) => prefixed(1000, ['', 'k', 'M', 'G', 'T', 'P'], unit);
const counted = (unit: string) =>
  powers(
    1000,
    ['', 'K', 'M', 'B', 'T'].map((size) => size + unit),
  );

const TIME: Scale = [
  [1e-9, ' ns'],
  [1e-6, ' µs'],
  [1e-3, ' ms'],
  [1, ' s'],
  [60, ' min'],
  [3600, ' h'],
  [86_400, ' d'],
  [31_536_000, ' y'],
];

/** Each unit's scale, and the factor that turns a value into the scale's base unit. */
const UNITS = new Map<string, [Scale, number?]>(
  Object.entries({
    none: [[[1, '']]],
    short: [counted('')],
    percent: [[[1, '%']]],
    percentunit: [[[1, '%']], 100],
    bytes: [binary('B')],
    kbytes: [binary('B'), 1024],
    mbytes: [binary('B'), 1024 ** 2],
    gbytes: [binary('B'), 1024 ** 3],
    decbytes: [decimal('B')],
    deckbytes: [decimal('B'), 1e3],
    decmbytes: [decimal('B'), 1e6],
    decgbytes: [decimal('B'), 1e9],
    bits: [binary('b')],
    decbits: [decimal('b')],
    Bps: [decimal('B/s')],
    KBs: [decimal('B/s'), 1e3],
    MBs: [decimal('B/s'), 1e6],
    binBps: [binary('B/s')],
    KiBs: [binary('B/s'), 1024],
    MiBs: [binary('B/s'), 1024 ** 2],
    bps: [decimal('b/s')],
    Kbits: [decimal('b/s'), 1e3],
    Mbits: [decimal('b/s'), 1e6],
    binbps: [binary('b/s')],
    ns: [TIME, 1e-9],
    µs: [TIME, 1e-6],
    ms: [TIME, 1e-3],
    s: [TIME],
    m: [TIME, 60],
    h: [TIME, 3600],
    d: [TIME, 86_400],
    dtdurations: [TIME],
    dtdurationms: [TIME, 1e-3],
    dthms: [TIME],
    reqps: [counted(' req/s')],
    reqpm: [counted(' req/min')],
    ops: [counted(' ops/s')],
    opm: [counted(' ops/min')],
    cps: [counted('/s')],
    rps: [counted(' rd/s')],
    wps: [counted(' wr/s')],
    iops: [counted(' io/s')],
    pps: [counted(' p/s')],
    hertz: [decimal('Hz')],
    watt: [decimal('W')],
    volt: [decimal('V')],
    celsius: [[[1, ' °C']]],
  } satisfies Record<string, [Scale, number?]>),
);

const BOOLEANS = new Map([
  ['bool', ['False', 'True']],
  ['bool_yes_no', ['No', 'Yes']],
  ['bool_on_off', ['Off', 'On']],
]);

export function formatValue(
  value: number | null | undefined,
  unit = 'short',
  decimals?: number,
): string {
  if (value == null || Number.isNaN(value)) return '–';
  if (!Number.isFinite(value)) return value > 0 ? '∞' : '-∞';
  if (unit === 'dateTimeFromNow') return formatAgo(value);
  if (unit.startsWith('dateTime')) return formatDateTime(value);
  if (unit.startsWith('prefix:'))
    return unit.slice('prefix:'.length) + formatNumber(value, decimals);
  const words = BOOLEANS.get(unit);
  if (words) return words[value ? 1 : 0]!;

  const known = UNITS.get(unit || 'none');
  if (!known) return `${formatNumber(value, decimals)} ${unit.replace(/^suffix:\s*/, '')}`;
  const [scale, factor = 1] = known;
  const base = value * factor;
  const [size, suffix] = scale.findLast(([least]) => least <= Math.abs(base || 1)) ?? scale[0]!;
  return formatNumber(base / size, decimals) + suffix;
}

export function formatCount(count: number): string {
  return count.toLocaleString('en');
}

export function formatSeconds(seconds: number | null | undefined): string {
  return formatValue(seconds, 's');
}

export function formatShare(share: number): string {
  return formatValue(
    share,
    'percentunit',
    share > 0.001 && share < 0.0995 ? 1 : share >= 0.0995 ? 0 : undefined,
  );
}

/** Without `decimals`, it keeps three significant digits, and all digits before the point. */
function formatNumber(value: number, decimals?: number): string {
  if (typeof decimals === 'number' && decimals >= 0) return value.toFixed(Math.min(decimals, 20));
  return String(Math.abs(value) >= 100 ? Math.round(value) : Number(value.toPrecision(3)));
}
