//! The replicated state and its command dispatch. Every meta node applies the same commands in the
//! same order and must reach the same state. So this code must not depend on clocks, random numbers
//! or hash map order.

use std::collections::BTreeMap;

use bonghwa_cluster::Catalog;
use bonghwa_model::Signal;
use bonghwa_protocol::v1;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;

use crate::names::PartitionName;
use crate::reject::{Done, Verdict, invalid};

/// The catalog, plus the state that only meta needs.
#[derive(Clone, Debug, Default)]
pub struct State {
    pub(crate) catalog: Catalog,
    /// The last partition number assigned for each signal, even if that partition was removed.
    pub(crate) last_number: [u64; 3],
    /// The last flush of each partition, used to recognize a retry.
    pub(crate) last_flush: BTreeMap<String, LastFlush>,
    /// The holder of each lease. A lease is free if its holder is not active.
    pub(crate) leases: BTreeMap<String, u64>,
    /// The last id given to a delete.
    pub(crate) last_delete: u64,
}

/// Identifies a committed flush.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LastFlush {
    pub from: u64,
    pub to: u64,
    pub paths: Vec<String>,
}

/// The effect of a command.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// The response for the caller.
    pub result: v1::CommandResult,
    /// The change for the watchers, if any.
    pub change: Option<v1::Change>,
}

impl State {
    /// Returns the catalog.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Applies one command. A rejected command changes nothing. An accepted one creates the next
    /// version if it changes anything. Only `RestoreState` jumps to a version of its own.
    pub fn apply(&mut self, command: &v1::Command) -> Applied {
        let verdict = match &command.kind {
            Some(Kind::RegisterNode(c)) => self.register_node(c),
            Some(Kind::CreatePartition(c)) => self.create_partition(c),
            Some(Kind::SealPartition(c)) => self.seal_partition(c),
            Some(Kind::RemovePartition(c)) => self.remove_partition(c),
            Some(Kind::CommitFlush(c)) => self.commit_flush(c),
            Some(Kind::RestoreCatalog(c)) => self.restore_catalog(c),
            Some(Kind::ActivatePartition(c)) => self.activate_partition(c),
            Some(Kind::SetNodeState(c)) => self.set_node_state(c),
            Some(Kind::SetNodeDrain(c)) => self.set_node_drain(c),
            Some(Kind::RemoveNode(c)) => self.remove_node(c),
            Some(Kind::AcquireLease(c)) => self.acquire_lease(c),
            Some(Kind::ReleaseLease(c)) => self.release_lease(c),
            Some(Kind::CommitCompaction(c)) => self.commit_compaction(c),
            Some(Kind::CreateDelete(c)) => self.create_delete(c),
            Some(Kind::RemoveDelete(c)) => self.remove_delete(c),
            Some(Kind::CollectGarbage(c)) => self.collect_garbage(c),
            Some(Kind::SetTenantLimits(c)) => self.set_tenant_limits(c),
            Some(Kind::ElectReplica(c)) => self.elect_replica(c),
            Some(Kind::WriteRecords(c)) => self.write_records(c),
            Some(Kind::TakeName(c)) => self.take_name(c),
            Some(Kind::RestoreState(c)) => self.restore_state(c).map(|restored| {
                *self = restored;
                Done::default()
            }),
            None => Err(invalid("kind is missing: name a command")),
        };
        self.conclude(verdict)
    }

    fn conclude(&mut self, verdict: Verdict) -> Applied {
        let Done { change, outcome } = match verdict {
            Ok(done) => done,
            Err(rejection) => Done {
                change: None,
                outcome: Some(Outcome::Rejection(rejection)),
            },
        };
        if let Some(change) = &change {
            let next = self.catalog.version().saturating_add(1);
            match self.catalog.apply(next, change) {
                Ok(catalog) => self.catalog = catalog,
                // Only a non-consecutive version is rejected, which can happen only at `u64::MAX`.
                Err(error) => tracing::error!(%error, "the catalog takes no more changes"),
            }
        }
        Applied {
            result: v1::CommandResult {
                version: self.catalog.version(),
                outcome,
            },
            change,
        }
    }

    pub(crate) fn last_number_mut(&mut self, signal: Signal) -> &mut u64 {
        &mut self.last_number[signal as usize]
    }

    /// Returns whether a partition with this name existed and was removed.
    pub(crate) fn is_removed(&self, name: PartitionName) -> bool {
        name.number <= self.last_number[name.signal as usize]
            && self.catalog.partition(&name.to_string()).is_none()
    }
}
