import { expect, test } from 'vitest';
import { errorPosition } from './errorPosition';

test.each([
  ['SELECT 1\nFROM x y z', 'found: z at Line: 2, Column: 10', 18],
  ['🔥 x', 'parse error at line 1, col 6: syntax error', 3],
  ['🔥 x', 'found: x at Line: 1, Column: 3', 3],
  ['sum(', 'invalid parameter "query": 1:99: parse error', 4],
  ['SELECT foo FROM logs', 'there is no column "foo". Attributes', 7],
  ['up', 'the query timed out', undefined],
])('%j with %j', (query, message, position) => {
  expect(errorPosition(query, message)).toBe(position);
});
