import { expect, test } from 'vitest';
import { formatValue } from './units';

test.each([
  [1536, 'bytes', '1.5 KiB'],
  [2, 'kbytes', '2 KiB'],
  [1500, 'Bps', '1.5 kB/s'],
  [0.0123, 's', '12.3 ms'],
  [0, 's', '0 s'],
  [90_000, 'ms', '1.5 min'],
  [0.256, 'percentunit', '25.6%'],
  [-12_345, 'short', '-12.3K'],
  [12_345, 'none', '12345'],
  [1, 'bool_on_off', 'On'],
  [3, 'apples', '3 apples'],
  [NaN, 's', '–'],
])('%d in %s is %s', (value, unit, text) => {
  expect(formatValue(value, unit)).toBe(text);
});
