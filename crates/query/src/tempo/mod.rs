//! Answers TraceQL and the other searches of Tempo's API.
//!
//! `scan` reads the spans that pass a filter, and `columns` gives their fields. `traces` loads the whole traces of such
//! spans, newest first. `search`, `metrics` and `tags` build the answers from these two.

mod columns;
pub(crate) mod metrics;
mod scan;
pub(crate) mod search;
pub(crate) mod tags;
mod traces;
