//! Performance budgets. Bonghwa should reach each aim, and must reach each floor.

use bonghwa_testkit::Signal;
use serde::Serialize;

/// The target value (aim) and the worst acceptable value (floor) of one measurement.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Budget {
    pub aim: f64,
    pub floor: Option<f64>,
    /// Whether higher or lower values are better.
    pub better: Better,
}

#[derive(Clone, Copy, Debug, Serialize, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum Better {
    More,
    Less,
}

impl Budget {
    /// Returns whether `figure` is at least as good as `limit`.
    pub fn keeps(&self, limit: f64, figure: f64) -> bool {
        match self.better {
            Better::More => figure >= limit,
            Better::Less => figure <= limit,
        }
    }
}

/// The budget for ingested items per CPU-second. Each request is acked after its fsync.
pub fn ingest(signal: Signal) -> Budget {
    let (aim, floor) = match signal {
        Signal::Logs => (500_000.0, 200_000.0),
        Signal::Traces => (300_000.0, 120_000.0),
        Signal::Metrics => (1_200_000.0, 400_000.0),
    };
    Budget {
        aim,
        floor: Some(floor),
        better: Better::More,
    }
}

/// Bytes per item in flushed blocks, indexes included. The aims for spans and metrics are
/// for compacted blocks.
pub fn storage(signal: Signal) -> Budget {
    let (aim, floor) = match signal {
        Signal::Logs => (52.0, Some(60.0)),
        Signal::Traces => (30.0, Some(55.0)),
        Signal::Metrics => (2.0, None),
    };
    Budget {
        aim,
        floor,
        better: Better::Less,
    }
}

/// The budget for the memory of an idle server that runs all roles, in MB.
pub fn idle_memory() -> Budget {
    Budget {
        aim: 100.0,
        floor: Some(150.0),
        better: Better::Less,
    }
}
