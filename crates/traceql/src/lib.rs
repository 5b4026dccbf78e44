//! Parses and evaluates TraceQL. This crate uses no I/O, clocks or async code.
//!
//! [`Query::parse`] parses a query and lists the [`Field`]s that it reads. [`Query::candidates`]
//! returns a filter on single spans, which the caller uses to decide which traces to load.
//! [`Query::spansets`] then evaluates the query on a whole [`Trace`]. For a metrics query, a
//! [`Collector`] turns the selected spans into series.

mod collector;
mod compare;
mod expr;
mod field;
mod metrics;
mod series;
mod spansets;
mod syntax;
mod trace;
mod value;

pub use collector::{Collector, Measure};
pub use expr::{Expr, Values};
pub use field::{Field, INTRINSICS, Intrinsic, Scope};
pub use series::{Exemplar, typed_labels};
pub use spansets::Spanset;
pub use syntax::Query;
pub use trace::{Span, Trace};
pub use value::{Type, Value};
