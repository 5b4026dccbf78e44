//! The command that writes records: small values that roles keep in the catalog.

use bonghwa_protocol::{level, v1};

use crate::reject::{Done, Verdict, conflict, invalid};
use crate::state::State;

/// The size limit for all records. Every node keeps them in memory, and a snapshot's first message
/// carries them.
const MAX_BYTES: usize = 48 << 20;
/// A smaller maximum for writes without a lease, which come from HTTP callers. It leaves room for
/// rule alerts.
const MAX_BYTES_WITHOUT_LEASE: usize = MAX_BYTES / 2;

impl State {
    pub(crate) fn write_records(&mut self, command: &v1::WriteRecords) -> Verdict {
        let v1::WriteRecords {
            records,
            lease,
            holder,
        } = command;
        if !lease.is_empty() && self.leases.get(lease) != Some(holder) {
            return Err(conflict(format!(
                "node {holder} does not hold the lease {lease}: another node took over"
            )));
        }
        if records.is_empty() {
            return Ok(Done::default());
        }
        let change = v1::Change {
            records: records.clone(),
            feature_level: level::RECORDS,
            ..Default::default()
        };
        let limit = if lease.is_empty() {
            MAX_BYTES_WITHOUT_LEASE
        } else {
            MAX_BYTES
        };
        let after = self.catalog.records().with(records).bytes();
        if after > limit.max(self.catalog.records().bytes()) {
            return Err(invalid(format!(
                "alerts, silences and rules would take more than {} MiB in meta: remove some, or narrow the \
                 rules that raise many alerts",
                limit >> 20
            )));
        }
        Ok(Done {
            change: Some(change),
            outcome: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use v1::command::Kind;

    use super::*;

    /// Returns whether meta accepts the write.
    fn write(state: &mut State, lease: &str, holder: u64, key: &str, bytes: usize) -> bool {
        let records = vec![v1::Record {
            key: key.into(),
            value: vec![1; bytes].into(),
        }];
        let kind = Kind::WriteRecords(v1::WriteRecords {
            records,
            lease: lease.into(),
            holder,
        });
        state
            .apply(&v1::Command { kind: Some(kind) })
            .result
            .outcome
            .is_none()
    }

    #[test]
    fn records_are_fenced_bounded_and_stored() {
        let mut state = State::default();
        state.leases.insert("l".into(), 1);
        assert!(!write(&mut state, "l", 2, "a", 1));
        assert_eq!(
            state.encode()[0],
            2,
            "release dbd358c reads a state without records"
        );
        assert!(!write(&mut state, "", 0, "big", 30 << 20));
        assert!(write(&mut state, "l", 1, "big", 30 << 20) && write(&mut state, "l", 1, "a", 3));
        assert!(!write(&mut state, "l", 1, "more", 30 << 20));
        assert!(write(&mut state, "", 0, "big", 0));
        assert_eq!(state.encode()[0], 3);
        let read = State::decode(state.encode()).unwrap().catalog;
        assert_eq!((read.records().bytes(), read.feature_level()), (4, 1));
        assert_eq!(read.records().get("a").unwrap()[..], [1, 1, 1]);
    }
}
