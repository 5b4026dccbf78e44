//! The spans of one trace, arranged as a tree.

use std::sync::Arc;

use foldhash::HashMap;

use crate::{Field, Intrinsic, Value};

/// A span, with the values of the fields that a query reads.
#[derive(Clone, Debug, Default)]
#[allow(missing_docs)]
pub struct Span {
    pub id: u64,
    /// The id of the parent span, or 0 for a root span.
    pub parent_id: u64,
    /// The start in Unix nanoseconds.
    pub start: i64,
    /// The duration in nanoseconds.
    pub duration: i64,
    pub name: Arc<str>,
    pub service: Arc<str>,
    pub is_error: bool,
    /// One value for each of [`crate::Query::fields`]. A field that needs the whole trace is nil
    /// here.
    pub values: Vec<Value<'static>>,
}

/// The spans of a trace in depth-first order, so that the descendants of a span directly follow it.
#[derive(Debug)]
pub struct Trace {
    /// The spans. Siblings are sorted by their start.
    pub spans: Vec<Span>,
    /// The start of the earliest span, in Unix nanoseconds.
    pub start: i64,
    /// The time from the start of the trace to the latest end of any span, in nanoseconds.
    pub duration: i64,
    pub(crate) nodes: Vec<Node>,
}

/// A span's place in the tree. Positions refer to [`Trace::spans`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Node {
    pub parent: Option<usize>,
    /// The position after the span's last descendant.
    pub end: usize,
    children: usize,
    /// The depth in the tree, which is 0 for a root span. It is `None` if the span does not descend
    /// from a root span.
    depth: Option<usize>,
}

impl Trace {
    /// Builds the tree of spans. A span whose parent is missing starts a separate tree. If parent
    /// links form a cycle, one link is ignored.
    pub fn new(mut all: Vec<Span>) -> Self {
        all.sort_by(|a, b| {
            (a.start, a.id, &a.service, &a.name).cmp(&(b.start, b.id, &b.service, &b.name))
        });
        // Remove duplicates, because a client may send the same span again in another batch.
        all.dedup_by(|a, b| {
            (a.start, a.id, a.duration, &a.service) == (b.start, b.id, b.duration, &b.service)
        });
        let start = all.first().map_or(0, |span| span.start);
        let end = all
            .iter()
            .map(|span| span.start.saturating_add(span.duration))
            .fold(start, i64::max);
        let mut children = HashMap::from_iter(all.iter().map(|span| (span.id, Vec::new())));
        let mut tops = Vec::new();
        for (at, span) in all.iter().enumerate() {
            children
                .get_mut(&span.parent_id)
                .filter(|_| span.parent_id != 0)
                .unwrap_or(&mut tops)
                .push(at);
        }
        tops.sort_by_key(|at| all[*at].parent_id != 0);
        // Visit the top-level spans first, and then all unvisited spans. No top-level span leads to
        // a span in a cycle.
        let mut stack = Vec::from_iter(
            tops.into_iter()
                .chain(0..all.len())
                .rev()
                .map(|at| (at, None::<usize>)),
        );
        let mut waiting = Vec::from_iter(all.into_iter().map(Some));
        let (mut spans, mut nodes) = (Vec::new(), Vec::<Node>::new());
        while let Some((at, parent)) = stack.pop() {
            let Some(span) = waiting[at].take() else {
                continue;
            };
            stack.extend(
                children
                    .remove(&span.id)
                    .into_iter()
                    .flatten()
                    .rev()
                    .map(|child| (child, Some(spans.len()))),
            );
            let depth = parent.map_or((span.parent_id == 0).then_some(0), |parent| {
                Some(nodes[parent].depth? + 1)
            });
            nodes.push(Node {
                parent,
                end: spans.len() + 1,
                children: 0,
                depth,
            });
            spans.push(span);
        }
        for at in (0..nodes.len()).rev() {
            if let Node {
                parent: Some(parent),
                end,
                ..
            } = nodes[at]
            {
                nodes[parent].end = nodes[parent].end.max(end);
                nodes[parent].children += 1;
            }
        }
        Trace {
            spans,
            start,
            duration: end.saturating_sub(start),
            nodes,
        }
    }

    /// Returns the earliest span that has no parent id.
    pub fn root(&self) -> Option<&Span> {
        self.spans.first().filter(|span| span.parent_id == 0)
    }

    /// Returns the position of a span's parent in [`Trace::spans`].
    pub fn parent(&self, span: usize) -> Option<usize> {
        self.nodes[span].parent
    }

    /// Returns the value of one field of one span. `span` is an index into [`Trace::spans`], and
    /// `field` is an index into `fields`.
    pub fn value(&self, fields: &[Field], span: usize, field: usize) -> Value<'_> {
        let Node {
            parent,
            end,
            children,
            depth,
        } = self.nodes[span];
        // A depth-first walk numbers each span when it enters it (left) and when it leaves it
        // (right). As in Tempo, these nested-set numbers are 0 for a span that does not descend
        // from a root span.
        let left = |at: usize| {
            self.nodes[at]
                .depth
                .map_or(0, |depth| (2 * at + 1 - depth) as i64)
        };
        match fields[field] {
            Field::Parent(own) => {
                parent.map_or(Value::Nil, |parent| self.value(fields, parent, own))
            }
            Field::Intrinsic(Intrinsic::ChildCount) => Value::Int(children as i64),
            Field::Intrinsic(Intrinsic::TraceDuration) => Value::Duration(self.duration),
            Field::Intrinsic(Intrinsic::RootName) => {
                Value::Text(self.root().map_or("", |root| &root.name).into())
            }
            Field::Intrinsic(Intrinsic::RootService) => {
                Value::Text(self.root().map_or("", |root| &root.service).into())
            }
            Field::Intrinsic(Intrinsic::NestedLeft) => Value::Int(left(span)),
            Field::Intrinsic(Intrinsic::NestedRight) => {
                Value::Int(depth.map_or(0, |_| left(span) + 2 * (end - span) as i64 - 1))
            }
            Field::Intrinsic(Intrinsic::NestedParent) => {
                Value::Int(depth.map_or(0, |_| parent.map_or(-1, left)))
            }
            _ => self.spans[span].values[field].borrowed(),
        }
    }
}
