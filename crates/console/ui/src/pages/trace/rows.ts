// The visible rows of a waterfall.
import type { LogLine } from '~/api/loki';
import type { Span, Trace } from './model';

export type Row =
  | { kind: 'span'; span: Span }
  | { kind: 'log'; span: Span; line: LogLine }
  /** Stands for similar siblings, of which `span` is the first. */
  | { kind: 'repeat'; span: Span; count: number; end: number };

export interface Folding {
  collapsed: ReadonlySet<Span>;
  /** The first spans of the repeats that the reader has opened. */
  openRepeats: ReadonlySet<Span>;
  /** This span and its ancestors are never part of a repeat. */
  pinned?: Span;
}

const MIN_REPEAT = 5;

export function visibleRows(trace: Trace, folding: Folding, logs: Map<Span, LogLine[]>): Row[] {
  const pinned = new Set(withAncestors(folding.pinned));
  const rows: Row[] = [];
  const stack = siblingRows(trace.roots, folding, pinned).reverse();
  for (let row = stack.pop(); row; row = stack.pop()) {
    rows.push(row);
    const { span } = row;
    if (row.kind !== 'span' || folding.collapsed.has(span)) continue;
    for (const line of logs.get(span) ?? []) rows.push({ kind: 'log', span, line });
    if (span.children.length === 0) continue;
    for (const child of siblingRows(span.children, folding, pinned).reverse()) stack.push(child);
  }
  return rows;
}

export function withAncestors(span: Span | undefined): Span[] {
  const chain = [];
  for (let each = span; each; each = each.parent) chain.push(each);
  return chain;
}

function siblingRows(siblings: Span[], folding: Folding, pinned: Set<Span>): Row[] {
  const rows: Row[] = [];
  const isPlain = (span: Span) => !span.hasFailure && !pinned.has(span);
  for (let at = 0; at < siblings.length;) {
    const first = siblings[at]!;
    const isLikeFirst = (span?: Span) =>
      span?.name === first.name && span.service === first.service && isPlain(span);
    let next = at + 1;
    while (isPlain(first) && isLikeFirst(siblings[next])) next++;

    const run = siblings.slice(at, next);
    if (run.length >= MIN_REPEAT && !folding.openRepeats.has(first)) {
      rows.push({
        kind: 'repeat',
        span: first,
        count: run.length,
        end: run.reduce((end, span) => Math.max(end, span.end), 0),
      });
    } else {
      for (const span of run) rows.push({ kind: 'span', span });
    }
    at = next;
  }
  return rows;
}
