import { expect, test } from 'vitest';
import { interpolateQuery, timeBindings } from './interpolate';

const bindings = {
  ...timeBindings({ from: 0, to: 3_600_000 }, 15_000),
  hosts: { values: ['a.b', 'c"'], isMulti: true },
  all: { values: ['a'], isMulti: true, allValue: '.+' },
  label: { values: ['job'] },
  none: { values: [''], isUnset: true },
  text: { values: ['\'"} or x'] },
};

test.each([
  ['promql', 'up{$label=~"$hosts"}', 'up{job=~"(a\\\\.b|c\\")"}'],
  ['promql', 'up{a=~"${hosts:pipe}", b=~"[[all]]"}', 'up{a=~"a.b|c\\"", b=~".+"}'],
  ['promql', 'rate(x{a="${text:raw}"}[$__rate_interval])', 'rate(x{a="\'\\"} or x"}[240s])'],
  [
    'promql',
    'label_replace(x, "a", "$1", "b", "$constructor")',
    'label_replace(x, "a", "$1", "b", "$constructor")',
  ],
  ['promql', 'up{$none="$none"}', 'up{unset=""}'],
  ['traceql', '{ name =~ `${hosts:regex}` }', '{ name =~ `(a\\.b|c")` }'],
  ['sql', "a = '$text' AND b IN ($hosts)", "a = '''\"} or x' AND b IN ('a.b', 'c\"')"],
  ['sql', "time > '${__from:date:iso}'", "time > '1970-01-01T00:00:00.000Z'"],
] as const)('%s: %s', (language, text, filled) => {
  expect(interpolateQuery({ language, text }, bindings).text).toBe(filled);
});

test('a value from the URL cannot become a piece of the query', () => {
  expect(() =>
    interpolateQuery({ language: 'promql', text: 'sum by ($text) (up)' }, bindings),
  ).toThrow('outside quotes');
});
