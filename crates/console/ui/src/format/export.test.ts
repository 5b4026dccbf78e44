import { expect, test } from 'vitest';
import { safeUrl, toCsv } from './export';

test.each(['=1+1', '+1', '-1', '@SUM(A1)', '\t1', ' =1'])(
  '%j is no formula in a CSV file',
  (text) => {
    expect(toCsv([[text]])).toBe(`"'${text}"\r\n`);
  },
);

test('numbers stay numbers, and quotes are doubled', () => {
  expect(toCsv([[-1, 'a "b",\nc']])).toBe('-1,"a ""b"",\nc"\r\n');
});

test.each([
  'javascript:alert(1)',
  ' JavaScript:1',
  'java\nscript:1',
  'data:text/html,x',
  '//example.com',
])('%j is no link', (url) => {
  expect(safeUrl(url)).toBeUndefined();
});
