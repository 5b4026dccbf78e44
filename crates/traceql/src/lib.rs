//! TraceQL, without I/O, clocks or async.
//!
//! [`Query::parse`] lists the [`Field`]s that a query reads. Its [`Query::candidates`] filter tests one span alone, and
//! finds the traces worth loading. [`Query::spansets`] then evaluates a whole [`Trace`]. For a metrics query, a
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
