//! Answers TraceQL and the other searches of Tempo's API.
//!
//! `scan` reads the spans that pass a filter, one `part` at a time. `columns` and `spans` give
//! their fields. `traces` loads the whole traces of the `candidates` of a query. `search`,
//! `metrics` and `tags` build the answers from spans or traces.

mod candidates;
mod columns;
pub(crate) mod metrics;
mod part;
mod scan;
pub(crate) mod search;
mod spans;
pub(crate) mod tags;
mod traces;
