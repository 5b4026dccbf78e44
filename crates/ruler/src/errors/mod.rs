//! Error groups. `occurrence` reads errors from logs and spans, and `duplicates` finds those that
//! report one failure twice. `groups` sorts them into the groups of a tenant, and each `group`
//! decides when it is worth a message. `deleted` erases the samples of rows that are gone.

mod deleted;
mod duplicates;
mod group;
mod groups;
mod occurrence;

pub(crate) use deleted::DeletedSamples;
pub(crate) use duplicates::Duplicates;
pub(crate) use group::{Decision, ErrorGroup, Pass, Reason, Sample, State};
pub(crate) use groups::{Groups, KEPT, OVERFLOW};
pub(crate) use occurrence::{Occurrence, error_line, read_period, read_signal};

/// The label with the id of an alert's error group.
pub(crate) const GROUP_LABEL: &str = "error_group";
