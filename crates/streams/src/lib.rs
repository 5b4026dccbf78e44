//! Presents stored log records as Loki's streams, and runs LogQL on their columns. It reads nothing
//! itself.
//!
//! [`Keys`] maps label names to columns. A [`Search`] is the plan of a log query: a predicate for
//! pruning, and filters that each drop rows from a [`Table`]. The caller loads each filter's
//! columns only for the rows that are left.

mod cells;
mod delete;
mod keys;
mod labels;
mod level;
mod search;
mod table;

use bonghwa_block::Column;

pub use cells::Classes;
pub use delete::delete_query;
pub use keys::Keys;
pub use search::{Outcomes, Search};
pub use table::Table;

/// The column with a log record's timestamp.
pub const TIME: Column = Column::Base("time");
/// The column with a log record's body.
pub const BODY: Column = Column::Base("body");
/// The column with a log record's service name.
pub const SERVICE: Column = Column::Base("service_name");
/// The label `detected_level`. It is not stored: [`Table::add_levels`] computes it.
pub const LEVEL: Column = Column::Base("detected_level");

const RESOURCE: Column = Column::Base("resource");
const ATTRIBUTES: Column = Column::Base("attributes");
const SCOPE: Column = Column::Base("scope_attributes");
