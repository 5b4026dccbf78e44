import { expect, test } from 'vitest';
import type { Point } from '~/api/series';
import { align } from './align';

const series = (points: Point[], style = {}) => ({ name: '', color: '', points, ...style });

test('stacks add up on each side of zero', () => {
  const { heights } = align([
    series([[0, 1]], { stack: 'A' }),
    series([[0, 2]], { stack: 'A' }),
    series([[0, 4]], { stack: 'A', negative: true }),
  ]);
  expect(heights).toEqual([[1], [3], [-4]]);
});

test('a long pause and an infinite value break the line', () => {
  const { values } = align([
    series([
      [0, 1],
      [1, Infinity],
      [2, 1],
      [9, 1],
    ]),
  ]);
  expect(values).toEqual([[1, null, 1, null, 1]]);
});
