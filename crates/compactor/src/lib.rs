//! The compactor merges many small blocks into a few large ones per tenant. It also removes deleted
//! and expired rows, and deletes unused objects from the store.
//!
//! First, [`plan()`] chooses the blocks to merge from the catalog. A lease in meta assigns the job
//! to one compactor. `job` merges each tenant's rows window by window ([`bonghwa_block::Merge`]),
//! counts them, and uploads the new blocks. One command swaps the blocks in the catalog, which
//! checks the counts again. `garbage` deletes the old objects once no query can be reading them. A
//! failure leaves the catalog unchanged. It may leave orphan objects, which are deleted once they
//! are old enough.

mod admin;
mod compactor;
mod deletes;
mod error;
mod garbage;
mod job;
mod lease;
mod metrics;
mod options;
mod orphans;
mod output;
mod plan;
mod report;
mod retention;
mod scrub;
mod storage;

pub use admin::router;
pub use compactor::Compactor;
pub use error::CompactorError;
pub use options::CompactorOptions;
pub use plan::{Job, Work, plan};
pub use report::RunReport;
pub use retention::{Retention, SignalRetention, StreamRetention};
pub use storage::Storage;
