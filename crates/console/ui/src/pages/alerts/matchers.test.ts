import { expect, test } from 'vitest';
import { parseMatchers, printMatcher } from './matchers';

test('a printed matcher reads back', () => {
  const matcher = { name: 'span_name', value: 'GET "a"\n=~', isRegex: false, isEqual: false };
  expect(parseMatchers(printMatcher(matcher))).toEqual([matcher]);
});

test('a line without an operator is an error', () => {
  expect(() => parseMatchers('orders')).toThrow('name="value"');
});
