// A trace as a tree. Nothing here recurses, because a trace may be thousands of spans deep.
import type { Labels } from '~/api/series';
import { attributeLabels, type OtlpSpan, type OtlpTrace } from '~/api/tempo';

export interface Span {
  id: string;
  name: string;
  service: string;
  /** Seconds since the start of the trace. */
  start: number;
  end: number;
  failed: boolean;
  depth: number;
  parent?: Span;
  children: Span[];
  /** The number of spans below this one. */
  descendants: number;
  /** Whether this span or one below it failed. */
  hasFailure: boolean;
  /** The periods in which the trace waited for this span itself. */
  critical: [start: number, end: number][];
  resource: Labels;
  source: OtlpSpan;
}

export interface Trace {
  /** Parents come before their children, and siblings are in the order of their start. */
  spans: Span[];
  roots: Span[];
  byId: Map<string, Span>;
  startMs: number;
  duration: number;
}

const STATUS_ERROR = 2;

export function buildTrace(otlp: OtlpTrace): Trace {
  const { spans: unordered, startMs } = readSpans(otlp);
  const byId = new Map(unordered.map((span) => [span.id, span]));
  for (const span of unordered) {
    span.parent = byId.get(span.source.parentSpanId ?? '');
    span.parent?.children.push(span);
  }

  // A span whose parent is missing counts as a root. So does the first span of a cycle.
  const visited = new Set<Span>();
  const roots: Span[] = [];
  for (const root of [...unordered.filter((span) => !span.parent), ...unordered]) {
    if (visited.has(root)) continue;
    root.parent?.children.splice(root.parent.children.indexOf(root), 1);
    root.parent = undefined;
    roots.push(root);
    for (const stack = [root]; stack.length > 0;) {
      const span = stack.pop()!;
      visited.add(span);
      span.depth = span.parent ? span.parent.depth + 1 : 0;
      for (const child of span.children.toReversed()) stack.push(child);
    }
  }

  const spans = [...visited];
  for (const { parent, descendants, hasFailure } of spans.toReversed()) {
    if (!parent) continue;
    parent.descendants += descendants + 1;
    parent.hasFailure ||= hasFailure;
  }
  if (roots.length > 0)
    markCriticalPath(roots.reduce((a, b) => (b.end - b.start > a.end - a.start ? b : a)));
  return {
    spans,
    roots,
    byId,
    startMs,
    duration: spans.reduce((end, span) => Math.max(end, span.end), 0),
  };
}

export function criticalSeconds(span: Span): number {
  return span.critical.reduce((sum, [start, end]) => sum + end - start, 0);
}

/** Returns the span to look at first: the deepest failure, or the one that the trace waited for most. */
export function focusSpan({ spans }: Trace): Span | undefined {
  const failed = spans.filter((span) => span.failed);
  if (failed.length > 0) return failed.reduce((a, b) => (b.depth > a.depth ? b : a));
  return spans.length > 0
    ? spans.reduce((a, b) => (criticalSeconds(b) > criticalSeconds(a) ? b : a))
    : undefined;
}

/** Returns the spans in the order of their start. */
function readSpans(otlp: OtlpTrace): { spans: Span[]; startMs: number } {
  const entries = otlp.resourceSpans.flatMap(({ resource, scopeSpans }) => {
    const labels = attributeLabels(resource?.attributes);
    return scopeSpans.flatMap(({ spans }) =>
      spans.map((source) => ({ source, labels, nanos: BigInt(source.startTimeUnixNano ?? 0) })),
    );
  });
  const first = entries.reduce(
    (least, { nanos }) => (nanos < least ? nanos : least),
    entries[0]?.nanos ?? 0n,
  );

  const spans = entries.map(({ source, labels, nanos }): Span => {
    const start = Number(nanos - first) / 1e9;
    const failed = source.status?.code === STATUS_ERROR;
    return {
      id: source.spanId,
      name: source.name ?? '',
      service: labels['service.name'] ?? 'unknown_service',
      start,
      end: Math.max(start, Number(BigInt(source.endTimeUnixNano ?? 0) - first) / 1e9),
      failed,
      hasFailure: failed,
      depth: 0,
      parent: undefined,
      children: [],
      descendants: 0,
      critical: [],
      resource: labels,
      source,
    };
  });
  return { spans: spans.sort((a, b) => a.start - b.start), startMs: Number(first) / 1e6 };
}

/** Walks back from a span's end. At each moment, the span waits for the child that ends last. */
function markCriticalPath(root: Span) {
  for (const stack = [{ span: root, from: root.start, to: root.end }]; stack.length > 0;) {
    const { span, from, to } = stack.pop()!;
    let cursor = to;
    for (const child of span.children.toSorted((a, b) => b.end - a.end)) {
      const childStart = Math.max(child.start, from);
      const childEnd = Math.min(child.end, cursor);
      if (childStart >= childEnd) continue;
      if (childEnd < cursor) span.critical.push([childEnd, cursor]);
      stack.push({ span: child, from: childStart, to: childEnd });
      cursor = childStart;
    }
    if (from < cursor) span.critical.push([from, cursor]);
  }
}
