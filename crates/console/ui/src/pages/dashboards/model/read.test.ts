import { expect, test } from 'vitest';
import { sectionsOf, withNewPanel } from './layout';
import { readDashboard } from './read';
import { metricNames } from './report';
import { panelOfQuery } from './targets';

const OLD = {
  rows: [
    { title: 'A', showTitle: true, panels: [{ span: 8 }, { span: 6, own: 1 }] },
    { title: 'B', collapse: true, panels: [{}] },
  ],
};

test('old rows become a grid, and keep unknown keys', () => {
  const [, first, second] = sectionsOf(readDashboard(OLD));
  expect(first?.panels).toMatchObject([
    { gridPos: { x: 0, y: 1, w: 16 } },
    { gridPos: { x: 0, y: 8, w: 12 }, own: 1 },
  ]);
  expect(second).toMatchObject({ row: { collapsed: true }, panels: [{}] });
});

test('a new panel leaves the others in their rows', () => {
  const grown = withNewPanel(
    readDashboard(OLD),
    panelOfQuery({ language: 'promql', text: 'up' }, 'New'),
  );
  expect(sectionsOf(grown).map(({ panels }) => panels.length)).toEqual([1, 2, 1]);
});

test.each([null, [], 7, { title: 'x' }])('%j is no dashboard', (json) => {
  expect(() => readDashboard(json)).toThrow('not a Grafana dashboard');
});

test('the report finds the metrics of an expression', () => {
  expect(
    metricNames(
      'sum by (job) (rate(a_total{x="}"}[$i] offset 5m)) / on (job) group_left b:c or ${p}_d > 1e3',
    ),
  ).toEqual(['a_total', 'b:c']);
});
