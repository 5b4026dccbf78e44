//! Answers LogQL and the other reads of Loki's API.
//!
//! `scan` reads blocks and tails in batches, and `rows` filters each batch. The remaining rows go
//! to `lines` for log queries, to `metric` for metric queries, or to `counts` for counting streams
//! and patterns. `live` runs live tails.

pub(crate) mod counts;
pub(crate) mod lines;
pub(crate) mod live;
pub(crate) mod metric;
mod rows;
pub(crate) mod scan;
