import { expect, test } from 'vitest';
import { buildLogQuery, fieldFilter, patternFilter } from './logQuery';

test.each([
  ['a.b "c d" -e', '{service_name=~".+"} |~ "(?i)a\\\\.b" |~ "(?i)c d" !~ "(?i)e"'],
  ['{"id":1', '{service_name=~".+"} |~ "(?i)\\\\{\\"id\\":1"'],
  ['{app="a"} | json', '{app="a"} | json'],
])('%s', (search, query) => {
  expect(buildLogQuery(search, {}, [])).toBe(query);
});

test('filters and the scope become stages', () => {
  const filters = [fieldFilter('a.b', '="', false), patternFilter('x <_>', true), 'broken"'];
  expect(buildLogQuery('', { service: '"', namespace: 'n' }, filters)).toBe(
    '{service_name="\\""} | service_namespace="n" | a_b!="=\\"" |> "x <_>"',
  );
});
