import { expect, test } from 'vitest';
import { buildTrace, criticalSeconds, focusSpan } from './model';
import { visibleRows } from './rows';

type Entry = [id: string, parent: string, start: number, end: number, code?: number];

function traceOf(entries: Entry[]) {
  const spans = entries.map(([spanId, parentSpanId, start, end, code]) => ({
    spanId,
    parentSpanId,
    name: spanId[0],
    startTimeUnixNano: `${start}000000000`,
    endTimeUnixNano: `${end}000000000`,
    status: { code },
  }));
  return buildTrace({ resourceSpans: [{ scopeSpans: [{ spans }] }] });
}

test('the critical path skips a child that runs beside a longer one', () => {
  const trace = traceOf([
    ['root', '', 0, 10],
    ['check', 'root', 0, 2],
    ['audit', 'root', 3, 5],
    ['pay', 'root', 2, 9],
  ]);
  expect(Object.fromEntries(trace.spans.map((span) => [span.id, criticalSeconds(span)]))).toEqual({
    root: 1,
    check: 2,
    audit: 0,
    pay: 7,
  });
  expect(focusSpan(trace)?.id).toBe('pay');
});

test('orphans, cycles and deep chains keep all their spans', () => {
  expect(
    traceOf([
      ['a', 'b', 0, 1],
      ['b', 'a', 1, 2],
      ['c', 'c', 2, 1],
      ['d', 'gone', 0, 1],
    ]).spans,
  ).toHaveLength(4);
  const chain = traceOf(
    Array.from({ length: 20_000 }, (_, at): Entry => [`s${at}`, `s${at - 1}`, 0, 1]),
  );
  expect(chain.roots[0]?.descendants).toBe(19_999);
});

test('repeated siblings fold, but never hide a failure', () => {
  const queries = Array.from({ length: 8 }, (_, at): Entry => [
    `q${at}`,
    'root',
    at,
    at + 1,
    at === 6 ? 2 : 0,
  ]);
  const trace = traceOf([['root', '', 0, 9], ...queries]);
  const rows = visibleRows(trace, { collapsed: new Set(), openRepeats: new Set() }, new Map());
  expect(rows.map(({ kind, span }) => `${kind} ${span.id}`)).toEqual([
    'span root',
    'repeat q0',
    'span q6',
    'span q7',
  ]);
  expect(focusSpan(trace)?.id).toBe('q6');
});
