import { expect, test } from 'vitest';
import { compareSamples } from './compare';

test('only common values that the others lack are named', () => {
  const selected = [
    { card: 'amex', zone: 'a', id: 1 },
    { card: 'amex', zone: 'a', id: 2 },
  ];
  expect(compareSamples(selected, [{ card: 'visa', zone: 'a' }])).toEqual([
    { name: 'card', value: 'amex', selected: 1, others: 0 },
  ]);
  expect(compareSamples(selected, [])).toEqual([]);
});
