import { expect, test } from 'vitest';
import { DAY, HOUR, MINUTE, resolveRange, stepFor } from './range';

const NOW = 100 * DAY;

test.each([
  ['now-15m', 'now', NOW - 15 * MINUTE, NOW],
  ['1000', '2000', 1000, 2000],
  ['now-1constructor', 'nonsense', NOW - HOUR, NOW],
  ['now', 'now-1d', NOW - DAY - HOUR, NOW - DAY],
  ['now-1h', '99999999999999999999', NOW - HOUR, NOW],
])('from %s to %s', (fromText, toText, from, to) => {
  expect(resolveRange(fromText, toText, NOW)).toEqual({ from, to });
});

test('steps are round', () => {
  expect(stepFor({ from: 0, to: HOUR }, 90)).toBe(MINUTE);
  expect(stepFor({ from: 0, to: 100 * DAY }, 60)).toBe(2 * DAY);
});
