//! Feature levels. Nodes write a new command or format only after every node of the cluster can
//! read it.
//!
//! | Level | Adds |
//! |---|---|
//! | 0 | release dbd358c |
//! | 1 | `WriteRecords`, and version 3 of meta's snapshots; variants in the plans that queriers share; LogQL deletes |
//! | 2 | `TakeName`, and changes of meta's members |
//!
//! A node registers its level as one more entry of its `roles`. A field of its own would not work:
//! a meta node of level 0 drops fields that it does not know, and its catalog would then differ
//! from the catalogs of the others.

use crate::v1;

/// The highest feature level that this build supports.
pub const OWN: u32 = MEMBERSHIP;
/// The feature level that adds records in meta.
pub const RECORDS: u32 = 1;
/// The feature level from which queriers support variant columns.
pub const VARIANTS: u32 = 1;
/// The feature level from which nodes evaluate deletes that are written in LogQL.
pub const LOGQL_DELETES: u32 = 1;
/// The feature level from which a new disk can replace a lost one, and meta's members can change.
pub const MEMBERSHIP: u32 = 2;

const PREFIX: &str = "level-";

/// Returns the entry of `roles` that registers this build's feature level.
pub fn as_role() -> String {
    format!("{PREFIX}{OWN}")
}

impl v1::Node {
    /// Returns the highest feature level that the node supports.
    pub fn feature_level(&self) -> u32 {
        self.roles
            .iter()
            .find_map(|role| role.strip_prefix(PREFIX)?.parse().ok())
            .unwrap_or(0)
    }

    /// Returns the node's roles, as `--target` names them.
    pub fn role_names(&self) -> impl Iterator<Item = &str> {
        self.roles
            .iter()
            .map(String::as_str)
            .filter(|role| !role.starts_with(PREFIX))
    }
}

impl v1::Command {
    /// Returns the feature level that a node needs to read this command.
    pub fn feature_level(&self) -> u32 {
        match &self.kind {
            Some(v1::command::Kind::WriteRecords(_)) => RECORDS,
            Some(v1::command::Kind::TakeName(_)) => MEMBERSHIP,
            Some(v1::command::Kind::CreateDelete(v1::CreateDelete {
                delete: Some(delete),
            })) => delete.feature_level(),
            _ => 0,
        }
    }
}

impl v1::Delete {
    /// Returns the feature level that a node needs to carry out this delete.
    pub fn feature_level(&self) -> u32 {
        if self
            .selector
            .as_ref()
            .is_some_and(|selector| !selector.logql.is_empty())
        {
            LOGQL_DELETES
        } else {
            0
        }
    }
}
