//! The commands that bring back a lost catalog.

use std::collections::BTreeSet;

use bonghwa_protocol::v1;

use crate::names::PartitionName;
use crate::reject::{Done, Verdict, conflict, invalid};
use crate::state::State;

impl State {
    /// Returns the state that replaces this one. Only an empty state can be replaced.
    pub(crate) fn restore_state(&self, command: &v1::RestoreState) -> Result<State, v1::Rejection> {
        if self.catalog.version() > 0 {
            return Err(conflict(
                "the catalog is in use: restore only into a new meta",
            ));
        }
        State::decode(command.state.clone()).map_err(|error| invalid(error.to_string()))
    }

    pub(crate) fn restore_catalog(&mut self, command: &v1::RestoreCatalog) -> Verdict {
        let count = self.catalog.block_count();
        if count > 0 {
            return Err(conflict(format!(
                "the catalog has {count} blocks: restore only into a new meta, before anything is flushed"
            )));
        }
        let mut numbers = self.last_number;
        let mut names = BTreeSet::new();
        for partition in &command.partitions {
            let name: PartitionName =
                partition
                    .name
                    .parse()
                    .map_err(|e: crate::names::NotAPartitionName| {
                        invalid(format!("partitions has a name that is wrong: {e}"))
                    })?;
            if partition.model_signal() != Ok(name.signal) {
                return Err(invalid(format!(
                    "partition {name} has the signal {:?}: its name asks for {}",
                    partition.signal(),
                    name.signal
                )));
            }
            // Positions of the existing log would be confused with those of the lost log, and its
            // records would count as flushed.
            if self.catalog.partition(&partition.name).is_some() {
                return Err(conflict(format!(
                    "partition {name} exists already: restore into a new meta, before any ingester joins"
                )));
            }
            if !names.insert(partition.name.as_str()) {
                return Err(invalid(format!(
                    "partitions has {name} twice: list each once"
                )));
            }
            let last = &mut numbers[name.signal as usize];
            *last = name.number.max(*last);
        }
        let mut paths = BTreeSet::new();
        for block in &command.blocks {
            if block.path.is_empty() || !paths.insert(block.path.as_str()) {
                return Err(invalid(format!(
                    "blocks has the path {:?} twice or empty: list each once",
                    block.path
                )));
            }
        }
        self.last_number = numbers;
        // A new delete must not reuse an id that blocks record as applied.
        let carried_out = command
            .blocks
            .iter()
            .map(|block| block.deletes_through)
            .max();
        self.last_delete = self.last_delete.max(carried_out.unwrap_or(0));
        let v1::RestoreCatalog { partitions, blocks } = command.clone();
        let change = v1::Change {
            partitions,
            blocks,
            ..Default::default()
        };
        Ok(Done {
            change: Some(change),
            outcome: None,
        })
    }
}
