//! Metrics as Prometheus' series, from blocks and tails: which series matchers select, their labels
//! and their samples.
//!
//! Each row has an [`identity`], which the [`cache`] stores by id and by [`granule`]. [`read()`]
//! visits each [`block`] and [`tail`], and reads only the samples that the [`conditions`] select.
//! If rows may be deleted, it reads whole batches. [`gather`] builds the series, or passes them to
//! a [`sink`] that keeps only names or counts. Several queriers may each read a slice of the
//! series. [`heartbeat`] and [`replaced`] handle instances that fell silent.

mod block;
mod cache;
mod columns;
mod conditions;
mod distribution;
mod exemplars;
mod gather;
mod granule;
mod heartbeat;
mod identities;
mod identity;
mod labels;
mod metadata;
mod metrics;
mod read;
mod replaced;
mod sink;
mod tail;

pub(crate) use cache::SeriesCache;
pub(crate) use exemplars::exemplars;
pub use exemplars::{Exemplar, Exemplars};
pub(crate) use gather::INFO_EVERY;
pub use heartbeat::PushUp;
pub(crate) use identities::identities;
pub(crate) use labels::TARGET_INFO;
pub use labels::{MetricsOptions, Promoted};
pub use metadata::Metadata;
pub(crate) use metadata::metadata;
pub(crate) use read::{Reading, Taken, Wanted, read};
pub use sink::Counts;
pub(crate) use sink::{Asked, Sink, TenantSink};
