//! The state behind the replicated log: decodes entries, applies them, feeds the watchers.

use std::sync::Arc;

use bonghwa_protocol::v1;
use bonghwa_replog::{BoxError, Payload, Snapshot, StateMachine};
use bytes::{BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::watch;

use crate::feed::{Feed, HistoryLimits};
use crate::state::State;
use crate::{MetaError, reject};

/// The version of an entry, its first byte.
const ENTRY_VERSION: u8 = 1;

pub(crate) struct Machine {
    inner: Mutex<Inner>,
    feed: Arc<Feed>,
    /// Publishes the last applied position to waiters.
    positions: watch::Sender<u64>,
}

struct Inner {
    state: State,
    /// The last position applied.
    position: u64,
    /// The position of an entry that this build cannot read. From there on, the state differs from
    /// other nodes and must not be stored or served.
    unreadable: Option<u64>,
}

/// Encodes a command as a log entry.
pub(crate) fn entry(command: v1::Command) -> Payload {
    let mut bytes = BytesMut::with_capacity(1 + command.encoded_len());
    bytes.put_u8(ENTRY_VERSION);
    bytes.put(command.encode_to_vec().as_slice());
    Payload::with_decoded(bytes, Arc::new(command))
}

/// Decodes an entry's command. Returns `None` if only a newer release knows it.
fn command(payload: &Payload) -> Option<Arc<v1::Command>> {
    if let Some(decoded) = &payload.decoded
        && let Ok(command) = decoded.clone().downcast::<v1::Command>()
    {
        return Some(command);
    }
    let (version, bytes) = payload.bytes.split_first()?;
    if *version > ENTRY_VERSION {
        return None;
    }
    // An unknown command kind decodes to `None`.
    v1::Command::decode(bytes)
        .ok()
        .filter(|command| command.kind.is_some())
        .map(Arc::new)
}

impl Machine {
    pub(crate) fn new(limits: HistoryLimits) -> Arc<Self> {
        let inner = Inner {
            state: State::default(),
            position: 0,
            unreadable: None,
        };
        Arc::new(Machine {
            inner: Mutex::new(inner),
            feed: Arc::new(Feed::new(limits)),
            positions: watch::Sender::new(0),
        })
    }

    pub(crate) fn feed(&self) -> &Arc<Feed> {
        &self.feed
    }

    pub(crate) fn positions(&self) -> watch::Receiver<u64> {
        self.positions.subscribe()
    }

    /// Returns a copy of the state.
    pub(crate) fn state(&self) -> Result<State, MetaError> {
        let inner = self.inner.lock();
        inner.check()?;
        Ok(inner.state.clone())
    }

    /// Fails if the state has diverged from the other nodes.
    pub(crate) fn check(&self) -> Result<(), MetaError> {
        self.inner.lock().check()
    }
}

impl Inner {
    fn check(&self) -> Result<(), MetaError> {
        self.unreadable
            .map_or(Ok(()), |position| Err(MetaError::UnknownCommand(position)))
    }
}

impl StateMachine for Machine {
    fn apply(&self, position: u64, payload: &Payload) -> Bytes {
        let mut inner = self.inner.lock();
        inner.position = position;
        self.positions.send_replace(position);
        let command = command(payload).filter(|_| inner.unreadable.is_none());
        let Some(command) = command else {
            let first = *inner.unreadable.get_or_insert(position);
            let error = MetaError::UnknownCommand(first);
            tracing::error!(%error, position, "an entry is not applied");
            let rejection =
                v1::command_result::Outcome::Rejection(reject::invalid(error.to_string()));
            let result = v1::CommandResult {
                version: inner.state.catalog().version(),
                outcome: Some(rejection),
            };
            return result.encode_to_vec().into();
        };
        let applied = inner.state.apply(&command);
        if let Some(change) = applied.change {
            // Publish the change under the lock, so that a restore cannot run between applying and
            // publishing it.
            self.feed.push(inner.state.catalog().clone(), change);
        } else if applied.result.version != self.feed.version() {
            self.feed.replace(inner.state.catalog().clone());
        }
        applied.result.encode_to_vec().into()
    }

    fn snapshot(&self) -> Result<Snapshot, BoxError> {
        let (state, position) = {
            let inner = self.inner.lock();
            inner.check()?;
            (inner.state.clone(), inner.position)
        };
        Ok(Snapshot {
            position,
            data: state.encode(),
        })
    }

    fn restore(&self, position: u64, data: Bytes) -> Result<(), BoxError> {
        let state = State::decode(data)?;
        let mut inner = self.inner.lock();
        self.feed.replace(state.catalog().clone());
        self.positions.send_replace(position);
        *inner = Inner {
            state,
            position,
            unreadable: None,
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn machine() -> Arc<Machine> {
        Machine::new(HistoryLimits {
            changes: 10,
            bytes: 1000,
        })
    }

    fn register() -> v1::Command {
        let node = v1::Node {
            name: "a".into(),
            address: "a:1".into(),
            ..Default::default()
        };
        v1::Command {
            kind: Some(v1::command::Kind::RegisterNode(v1::RegisterNode {
                node: Some(node),
                previous_incarnation: 0,
            })),
        }
    }

    #[test]
    fn an_entry_means_the_same_decoded_and_as_bytes() {
        let (here, there) = (machine(), machine());
        let sent = entry(register());
        let answer = here.apply(5, &sent);
        assert_eq!(there.apply(5, &Payload::new(sent.bytes)), answer);
        assert_eq!(here.snapshot().unwrap(), there.snapshot().unwrap());
        assert_eq!(here.snapshot().unwrap().position, 5);
        assert_eq!(here.feed().version(), 1);

        let restored = machine();
        restored.restore(5, here.snapshot().unwrap().data).unwrap();
        assert_eq!(restored.snapshot().unwrap(), here.snapshot().unwrap());
        assert_eq!(
            (restored.feed().version(), *restored.positions().borrow()),
            (1, 5)
        );
    }

    /// During a rolling upgrade, an older node must not serve a state that has diverged.
    #[test]
    fn what_only_a_newer_release_knows_stops_the_node() {
        // Field 100 of the command, length-delimited.
        let unknown_kind = [ENTRY_VERSION, 0xa2, 0x06, 0];
        let newer_entry = [ENTRY_VERSION + 1, 0];
        for bytes in [&unknown_kind[..], &newer_entry[..]] {
            let machine = machine();
            machine.apply(1, &entry(register()));
            assert!(machine.check().is_ok());
            machine.apply(2, &Payload::new(bytes.to_vec()));
            machine.apply(3, &entry(register()));
            assert!(matches!(machine.check(), Err(MetaError::UnknownCommand(2))));
            assert!(machine.snapshot().is_err());
        }
    }
}
