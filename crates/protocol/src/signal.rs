//! Converts signals between the model and protobuf.

use bonghwa_model::Signal;

use crate::v1;

/// The error for a signal number that is missing or unknown to this build.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "signal has the number {0}: name one of 1 (logs), 2 (metrics) and 3 (traces), or upgrade this node"
)]
pub struct UnknownSignal(pub i32);

impl From<Signal> for v1::Signal {
    fn from(signal: Signal) -> Self {
        match signal {
            Signal::Logs => v1::Signal::Logs,
            Signal::Metrics => v1::Signal::Metrics,
            Signal::Traces => v1::Signal::Traces,
        }
    }
}

impl TryFrom<v1::Signal> for Signal {
    type Error = UnknownSignal;

    fn try_from(signal: v1::Signal) -> Result<Self, UnknownSignal> {
        match signal {
            v1::Signal::Unspecified => Err(UnknownSignal(0)),
            v1::Signal::Logs => Ok(Signal::Logs),
            v1::Signal::Metrics => Ok(Signal::Metrics),
            v1::Signal::Traces => Ok(Signal::Traces),
        }
    }
}

impl v1::Block {
    /// Returns the block's signal as the model's type.
    pub fn model_signal(&self) -> Result<Signal, UnknownSignal> {
        known(self.signal)
    }
}

impl v1::Node {
    /// Returns the node's state. A missing state (from an older release) or an unknown one (from a
    /// newer release) counts as active.
    pub fn effective_state(&self) -> v1::NodeState {
        match self.state() {
            v1::NodeState::Unspecified => v1::NodeState::Active,
            state => state,
        }
    }

    /// Returns whether the node runs this role.
    pub fn has_role(&self, role: &str) -> bool {
        self.roles.iter().any(|r| r == role)
    }

    /// Returns the name that this node gets when another disk takes its name.
    pub fn retired_name(&self) -> String {
        format!("{}~{:x}", self.name, self.id)
    }

    /// Returns the name that this node had, if another disk has taken it.
    pub fn former_name(&self) -> Option<&str> {
        self.name.strip_suffix(&format!("~{:x}", self.id))
    }
}

impl v1::Partition {
    /// Returns the partition's signal as the model's type.
    pub fn model_signal(&self) -> Result<Signal, UnknownSignal> {
        known(self.signal)
    }
}

impl v1::CreatePartition {
    /// Returns the requested signal as the model's type.
    pub fn model_signal(&self) -> Result<Signal, UnknownSignal> {
        known(self.signal)
    }
}

impl v1::Delete {
    /// Returns the rows' signal as the model's type.
    pub fn model_signal(&self) -> Result<Signal, UnknownSignal> {
        known(self.signal)
    }
}

impl v1::Selector {
    /// The maximum number of series per selector. Every node keeps the open deletes in memory.
    pub const MOST_SERIES: usize = 10_000;

    /// Creates a selector for the series with these ids.
    pub fn of_series(identities: impl IntoIterator<Item = u128>) -> Self {
        let bytes = |id: u128| bytes::Bytes::copy_from_slice(&id.to_be_bytes());
        let mut series: Vec<bytes::Bytes> = identities.into_iter().map(bytes).collect();
        series.sort_unstable();
        series.dedup();
        v1::Selector {
            series,
            attributes: vec![v1::AttributeMatch::guard()],
            ..Default::default()
        }
    }
}

impl v1::AttributeMatch {
    /// Returns an attribute that no row has. Series selectors include it, so that a release that
    /// ignores `series` deletes nothing.
    pub fn guard() -> Self {
        v1::AttributeMatch {
            key: "bonghwa.series".into(),
            value: "\u{1}".into(),
            ..Default::default()
        }
    }
}

fn known(number: i32) -> Result<Signal, UnknownSignal> {
    v1::Signal::try_from(number)
        .map_err(|_| UnknownSignal(number))?
        .try_into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn signals_round_trip() {
        for signal in Signal::ALL {
            assert_eq!(Signal::try_from(v1::Signal::from(signal)).unwrap(), signal);
            assert_eq!(known(v1::Signal::from(signal) as i32), Ok(signal));
        }
        assert_eq!(known(0), Err(UnknownSignal(0)));
        assert_eq!(known(9), Err(UnknownSignal(9)));
    }
}
