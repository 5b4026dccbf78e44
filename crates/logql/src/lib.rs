//! LogQL, without I/O, clocks or async.
//!
//! [`Query::parse`] gives a [`Selector`] or a [`Metric`]. A selector's [`Pipeline`] filters and
//! changes one [`Line`] at a time. A metric compiles to a plan of `timeseries`, and each of its
//! [`Range`]s turns lines into [`Samples`]. [`errors`] tells which lines report the same error.

mod compile;
pub mod errors;
mod fields;
mod filter;
pub mod json;
mod line;
pub mod logfmt;
mod metric;
pub mod needles;
mod pattern;
mod pipeline;
mod samples;
mod shape;
mod syntax;

pub use fields::{Field, Fields};
pub use filter::LineFilter;
pub use line::{Category, EXTRACTED, LabelSet, Line, Wanted, push_label_name};
pub use metric::{Measure, Metric, Range};
pub use pipeline::{Pipeline, Pushdown};
pub use samples::{Buckets, Merge, Samples};
pub use shape::Shape;
pub use syntax::{Query, Selector, duration_seconds, formatted};
