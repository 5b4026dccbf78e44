import { expect, test } from 'vitest';
import { rowsFrame, rowsOf, seriesFrame, type Frame } from './frames';
import { transform } from './transformations';

const A = rowsFrame('A', [
  { job: 'x', a: 1 },
  { job: 'y', a: 2 },
]);
const B = rowsFrame('B', [{ job: 'y', b: 5 }]);
const SERIES = seriesFrame('A', { labels: { job: 'x' }, points: [[0, 1]] });

const CASES: [id: string, options: object, frames: Frame[], rows: object[]][] = [
  [
    'merge',
    {},
    [A, B],
    [
      { job: 'x', a: 1, b: null },
      { job: 'y', a: 2, b: 5 },
    ],
  ],
  [
    'joinByField',
    { byField: 'job', mode: 'inner' },
    [A, A, B],
    [{ job: 'y', 'a 1': 2, 'a 2': 2, b: 5 }],
  ],
  ['seriesToRows', {}, [SERIES], [{ Time: 0, Metric: 'x', Value: 1 }]],
  ['organize', { excludeByName: { job: true }, renameByName: { b: 'c' } }, [B], [{ c: 5 }]],
  [
    'sortBy',
    { sort: [{ field: 'a', desc: true }] },
    [A],
    [
      { job: 'y', a: 2 },
      { job: 'x', a: 1 },
    ],
  ],
  [
    'groupBy',
    {
      fields: {
        job: { operation: 'groupby' },
        b: { operation: 'aggregate', aggregations: ['sum'] },
      },
    },
    [B],
    [{ job: 'y', 'b (sum)': 5 }],
  ],
  ['filterFieldsByName', { include: { pattern: 'j.*' } }, [B], [{ job: 'y' }]],
  ['labelsToFields', {}, [SERIES], [{ Time: 0, Value: 1, job: 'x' }]],
  ['renameByRegex', { regex: 'j(.*)', renamePattern: '$1' }, [B], [{ ob: 'y', b: 5 }]],
  [
    'calculateField',
    { mode: 'binary', binary: { left: 'b', operator: '/', right: '2' }, replaceFields: true },
    [B],
    [{ 'b / 2': 2.5 }],
  ],
];

test.each(CASES)('%s', (id, options, frames, rows) => {
  expect(
    transform(frames, [{ id, options }])
      .flatMap(rowsOf)
      .map((row) => Object.fromEntries(row)),
  ).toEqual(rows);
});
