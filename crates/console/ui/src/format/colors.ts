// Colours of data. Red is only for what fails, and each colour works on light and on dark.

export const FAILURE_COLOR = '#e5484d';
export const ACCENT_COLOR = '#f0791f';

const PALETTE = [
  '#3e83e0',
  '#1fa382',
  '#9b6bdf',
  '#c9961a',
  '#22a3c4',
  '#c765b8',
  '#74a32e',
  '#6a72e6',
  '#a9805b',
  '#4fae5c',
  '#5d93a6',
  '#b088c9',
];

const LEVEL_COLORS = new Map(
  Object.entries({
    fatal: '#b3262c',
    critical: '#b3262c',
    error: FAILURE_COLOR,
    warn: '#d9a514',
    info: '#5b93d6',
    debug: '#9299a3',
    trace: '#b0b5bc',
  }),
);

export function paletteColor(index: number): string {
  return PALETTE[index % PALETTE.length]!;
}

/** A service's colour depends only on its name, so it is the same on every page. */
export function serviceColor(name: string): string {
  let hash = 7;
  for (const character of name) hash = (hash * 37 + character.codePointAt(0)!) % 1_000_003;
  return paletteColor(hash);
}

export function levelColor(level: string): string {
  return LEVEL_COLORS.get(level) ?? '#9299a3';
}

/** Series of one service or of one log level get that colour. Others get the next colour. */
export function seriesColor(labels: Record<string, string>, index: number): string {
  const [[name, value] = ['', ''], ...others] = Object.entries(labels);
  if (others.length === 0 && /^(resource\.)?service([._]name)?$/.test(name))
    return serviceColor(value);
  return others.length === 0 && name === 'detected_level' ? levelColor(value) : paletteColor(index);
}

export function translucent(color: string, opacity: number): string {
  return `color-mix(in srgb, ${color} ${Math.round(opacity * 100)}%, transparent)`;
}
