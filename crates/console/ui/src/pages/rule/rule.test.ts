import { expect, test } from 'vitest';
import type { Point } from '~/api/series';
import { MINUTE } from '~/state/range';
import {
  firingPeriods,
  metricQuery,
  previewSummary,
  ruleExpression,
  type RuleSettings,
} from './rule';

const settings: RuleSettings = {
  name: 'A',
  operator: '>',
  threshold: 1e-7,
  forMinutes: 1,
  severity: 'warning',
  summary: '',
};

test('the threshold applies to the whole query', () => {
  expect(ruleExpression({ language: 'promql', text: 'a or b # note' }, settings)).toBe(
    '(a or b # note\n) > 0.0000001',
  );
  expect(
    ruleExpression(metricQuery({ language: 'traceql', text: '{ name = "| rate()" }' }), settings),
  ).toContain('| count_over_time()');
});

test('an SQL rule has no time among its labels', () => {
  const query = { language: 'sql', text: 'SELECT $__timeGroup(time) t, s, n FROM x' } as const;
  expect(ruleExpression(query, settings, { time: 't', labels: ['s'], values: ['n'] })).toBe(
    'SELECT "s" AS "s", "n" AS value FROM (SELECT now() t, s, n FROM x) WHERE "n" > 0.0000001',
  );
});

test('a rule fires only after its duration, and a gap starts it again', () => {
  const points = [
    [0, 1],
    [1, 0],
    [2, 1],
    [3, 1],
    [4, 1],
    [9, 1],
  ].map(([minute = 0, value = 0]): Point => [minute * MINUTE, value]);
  expect(firingPeriods(points, MINUTE, settings)).toEqual([{ from: 3 * MINUTE, to: 4 * MINUTE }]);
});

test('the preview fills in the value and the labels', () => {
  expect(previewSummary('{{ $labels.a_b }}: {{ $value | humanize }}', { 'a.b': '$&' }, '5')).toBe(
    '$&: 5',
  );
});
