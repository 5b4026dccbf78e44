//! Builds a plan. It moves as much work as it can into the leaves, where it is done series by
//! series.

use std::sync::Arc;

use super::{Grid, Leaf, MapKind, Node, Read, Steps, Window};
use crate::eval::fold::Usage;
use crate::eval::group::{Aggregation, GroupBy};
use crate::eval::maps::Map;
use crate::{AggregateOp, Error, Grouping, Matcher, Params, Selection, Span, Type, Windows};

/// A parsed query of any language.
pub trait Compile {
    /// Returns the query as it was written. Spans point into this text.
    fn text(&self) -> &str;

    /// Returns the type of the query's answer.
    fn value_type(&self) -> Type;

    /// Returns whether the query can be split by steps: each step's result is independent of the
    /// other steps.
    fn is_divisible(&self) -> bool;

    /// Adds the query's selectors to the builder as leaves, and returns the tree of operations on
    /// their results.
    fn compile(&self, builder: &mut Builder, grid: Grid) -> Result<Compiled, Error>;
}

/// A query's tree of operations, with the properties that the compiler of its language must supply.
pub struct Compiled {
    /// The node that gives the answer.
    pub root: Node,
    /// Whether the query sorts an instant answer itself.
    pub is_ordered: bool,
    /// How far the alignment of subqueries can shift the time range that a selector reads, in
    /// milliseconds.
    pub slack_ms: i64,
    /// The number of expressions in the query, or `None` if that number does not predict the
    /// query's cost.
    pub size: Option<u64>,
}

/// The leaves of a plan that is being compiled.
pub struct Builder {
    /// The query's times and limits.
    pub params: Params,
    /// The selectors that were added to the plan so far.
    pub leaves: Vec<Leaf>,
    /// The query's resource usage. Constant vectors are computed during compilation, and count
    /// against the limits.
    pub(crate) usage: Usage,
}

impl Builder {
    /// Adds a selector, and returns its number. Each step looks back for `range_ms`.
    pub fn add_leaf(
        &mut self,
        matchers: Vec<Matcher>,
        span: Span,
        window: Window,
        read: Read,
        range_ms: i64,
    ) -> usize {
        let (min_ms, max_ms) = window.bounds();
        let (step_ms, changes_only) = (window.grid.step, read.takes_changes());
        let selection = Selection {
            matchers,
            min_ms,
            max_ms,
            step_ms,
            range_ms,
            windows: Windows::of(&window),
            changes_only,
            starts: read.takes_starts(),
            ends: matches!(read, Read::Latest | Read::Time | Read::InfoTime),
            span,
        };
        self.leaves.push(Leaf {
            selection,
            window,
            read,
            drop_name: false,
            finds_resets: false,
            maps: vec![],
            group: None,
        });
        self.leaves.len() - 1
    }

    /// Returns the node as a leaf, if it is a leaf whose folds can still apply more operations.
    fn open_leaf(&mut self, node: &Node) -> Option<&mut Leaf> {
        let Node::Leaf(leaf) = node else { return None };
        self.leaves
            .get_mut(*leaf)
            .filter(|leaf| leaf.group.is_none() && !matches!(leaf.read, Read::Raw))
    }

    /// Evaluates scalar nodes, if they need no series.
    pub fn free(&self, nodes: &[Node], grid: &Grid) -> Result<Option<Vec<Steps>>, Error> {
        nodes
            .iter()
            .map(|node| node.free(grid, &self.usage))
            .collect()
    }

    /// Builds a node that applies an operation to each value of its input.
    pub fn map(
        &mut self,
        kind: MapKind,
        params: Vec<Node>,
        keep_name: bool,
        span: Span,
        node: Node,
        grid: Grid,
    ) -> Result<Node, Error> {
        if let Some(steps) = self.free(&params, &grid)?
            && let Some(leaf) = self.open_leaf(&node)
        {
            leaf.maps.push(Map {
                kind,
                params: steps,
                keep_name,
                span,
            });
            return Ok(node);
        }
        Ok(Node::Map {
            kind,
            params,
            keep_name,
            span,
            node: Box::new(node),
        })
    }

    /// Builds a node that aggregates an input node. The spans locate the whole aggregation and its
    /// input in the query text.
    pub fn aggregate(
        &mut self,
        op: AggregateOp,
        grouping: &Grouping,
        param: Option<(Box<Node>, Span)>,
        (whole, span): (Span, Span),
        node: Node,
    ) -> Node {
        let aggregation = Arc::new(Aggregation {
            op,
            by: GroupBy::new(grouping),
            span,
        });
        if Aggregation::folds(op)
            && let Some(leaf) = self.open_leaf(&node)
        {
            leaf.group = Some(aggregation);
            return node;
        }
        Node::Aggregate {
            aggregation,
            param,
            whole,
            node: Box::new(node),
        }
    }
}
