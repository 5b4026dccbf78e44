//! Answers queries from blocks and tails, in one consistent view. [`Engine`] is the entry.
//!
//! | Module | Job |
//! |---|---|
//! | [`admission`] | permits, time limits and memory |
//! | [`storage`] | views, pruning and scans |
//! | [`sql`] | SQL over `logs`, `spans` and `metrics` |
//! | [`range`] | steps, results cache and sharing, for any language of time series |
//! | [`mod@prometheus`] | metrics as series, and PromQL |
//! | [`loki`] | logs as streams, and LogQL |
//! | [`tempo`] | searches in spans, and TraceQL |
//! | [`trace`] | a trace by its id |
//! | [`distributed`] | the other queriers, and SQL plans that they share |

mod admission;
mod distributed;
mod engine;
mod error;
mod loki;
mod prometheus;
mod range;
mod sql;
mod storage;
mod tempo;
mod trace;

#[cfg(test)]
mod tests;

pub use admission::answer::MetricsAnswer;
pub use admission::delivery::AnswerMemory;
pub use distributed::{Peers, WorkerDoor};
pub use engine::{Engine, EngineOptions, SeriesLimits, SqlAnswer, TraceAnswer, TracesAnswer};
pub use error::{QueryError, printable};
pub use loki::counts::{Count, CountBy, CountsQuery, LineCounts, Listed};
pub use loki::lines::{Direction, LinesQuery};
pub use loki::live::Round;
pub use loki::scan::{Read, Scanned};
pub use prometheus::api::{Cardinality, MetadataByName, SeriesQuery};
pub use prometheus::samples::SeriesSamples;
pub use prometheus::series::{
    Counts, Exemplar, Exemplars, Metadata, MetricsOptions, Promoted, PushUp,
};
pub use range::results_cache::Caching;
pub use range::tenants::of_tenant;
pub use sql::statement::{MAX_QUERY_BYTES, check_sql};
pub use sql::types::shown::Mixed;
pub use storage::arrivals::{Arrivals, Positions};
pub use tempo::metrics::SpanNotes;
pub use tempo::search::{FoundTrace, FoundTraces, TraceOrder, TraceSearch};
pub use tempo::tags::{TagQuery, Tags};
