//! Evaluates queries over time series, for any language, without I/O, clocks or async.
//!
//! ```text
//! plan::Compile -> Evaluation::new -> selections()        what to read from storage
//!                                  -> fold(i).push(..)    one fold per thread, series in any order
//!                                  -> finish(folds)       Answer
//! ```
//!
//! A fold turns each series into its values at the query's steps. Under an aggregation it adds them
//! to their group at once. So memory grows with series x steps, or groups x steps, and not with the
//! samples.
//!
//! - [`plan`]: the target that a language compiles to.
//! - [`Labels`], [`Matcher`]: name and select series.
//! - [`Histogram`]: native histograms and their arithmetic.
//! - [`Part`], [`Parts`]: some steps of an answer. [`Encoder`] and [`Decoder`] send them between
//!   nodes.
//! - [`FoldEncoder`], [`FoldDecoder`]: send folds between nodes.
//! - [`number`]: formats values as Prometheus does.

mod error;
mod eval;
mod functions;
mod histogram;
mod labels;
mod matcher;
pub mod number;
mod operators;
mod plain;
pub mod plan;
mod quote;
pub mod re2;
mod span;

pub use error::{Error, ParseError};
pub use eval::{
    Annotations, Answer, DecodeError, Decoder, Encoder, Evaluation, Fold, FoldDecoder, FoldEncoder,
    Keeps, Limits, Memory, Params, Part, Parts, Point, STALE_BITS, Sample, Selection, Series,
    SeriesPoints, Start, Stats, Value, Windows, float_op,
};
pub use functions::{Function, Signature};
pub use histogram::{Bucket, CUSTOM_BUCKETS, Histogram, Incompatible, Joined, ResetHint};
pub use labels::{Labels, LabelsBuilder, METRIC_NAME, is_label_name, is_metadata};
pub use matcher::{MatchOp, Matcher, ValuePart, anchored_regex, unanchored_regex};
pub use operators::{AggregateOp, BinaryOp, Card, Grouping, Matching, Type, Widening};
pub use quote::{quote, quoted_label, unquote};
pub use span::Span;
