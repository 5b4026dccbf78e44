//! Remembers the retention settings of the last day in meta, so that a stricter setting deletes
//! nothing until it has stood for the undo period.
//!
//! A cluster that never had a retention has no record. So if there are blocks but no record, the
//! earlier setting counts as "forever".

use std::collections::BTreeMap;
use std::time::Duration;

use bonghwa_cluster::Catalog;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::{level, v1};
use prost::Message;

use super::{Retention, SignalRetention, StreamRetention};
use crate::lease::Commands;
use crate::options::nanos;
use crate::{CompactorError, CompactorOptions};

/// The record's key. A new format needs a new key.
const KEY: &str = "retention/v1";
const LEASE: &str = "compaction/retention";

/// The record's value.
#[derive(Clone, PartialEq, Message)]
struct History {
    #[prost(message, required, tag = "1")]
    current: Setting,
    #[prost(message, repeated, tag = "2")]
    earlier: Vec<Replaced>,
}

#[derive(Clone, PartialEq, Message)]
struct Replaced {
    #[prost(message, required, tag = "1")]
    setting: Setting,
    /// When the setting was replaced, in Unix nanoseconds.
    #[prost(int64, tag = "2")]
    at: i64,
}

/// A [`Retention`] as it is stored. Times are nanoseconds.
#[derive(Clone, PartialEq, Message)]
struct Setting {
    #[prost(message, required, tag = "1")]
    default: Times,
    #[prost(btree_map = "string, message", tag = "2")]
    tenants: BTreeMap<String, Times>,
    #[prost(message, repeated, tag = "3")]
    streams: Vec<Stream>,
    #[prost(uint64, optional, tag = "4")]
    max_bytes: Option<u64>,
    #[prost(uint64, optional, tag = "5")]
    min_free_bytes: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Times {
    #[prost(int64, optional, tag = "1")]
    logs: Option<i64>,
    #[prost(int64, optional, tag = "2")]
    metrics: Option<i64>,
    #[prost(int64, optional, tag = "3")]
    traces: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
struct Stream {
    #[prost(string, optional, tag = "1")]
    tenant: Option<String>,
    #[prost(message, required, tag = "2")]
    selector: v1::Selector,
    #[prost(int64, tag = "3")]
    keep: i64,
}

/// Returns the configured retention with the earlier settings that still count, and records a
/// change. `had_blocks` says whether there were blocks when this compactor started.
pub(crate) async fn in_force(
    commands: &Commands,
    options: &CompactorOptions,
    had_blocks: bool,
    now: i64,
) -> Retention {
    let configured = Setting::from(&options.retention);
    let catalog = commands.view.current();
    let stored = History::read(&catalog);
    let before = stored.clone().unwrap_or_else(|| History {
        current: if had_blocks {
            Setting::default()
        } else {
            configured.clone()
        },
        earlier: Vec::new(),
    });
    let has_changed = before.current != configured;
    let history = before.after(configured, now, nanos(options.undo_period));

    // If this fails, the next run sees the change again, and the undo period starts anew.
    if history != stored.unwrap_or_default()
        && catalog.all_read(level::RECORDS)
        && let Err(error) = write(commands, &history).await
    {
        tracing::warn!(%error, "the retention setting is not recorded yet");
    }
    if has_changed && !history.earlier.is_empty() {
        tracing::info!(
            "the retention has changed: for {} s, whatever the earlier setting kept is still kept \
             (retention.undo_period)",
            options.undo_period.as_secs()
        );
    }
    let earlier = history.earlier.into_iter();
    Retention {
        earlier: earlier.map(|replaced| replaced.setting.into()).collect(),
        ..options.retention.clone()
    }
}

/// Writes under a lease, because callers' silences can fill the space for writes without one.
async fn write(commands: &Commands, history: &History) -> Result<(), CompactorError> {
    if commands.acquire(LEASE).await?.is_none() {
        return Ok(());
    }
    let record = v1::Record {
        key: KEY.into(),
        value: history.encode_to_vec().into(),
    };
    let written = commands
        .run(Kind::WriteRecords(v1::WriteRecords {
            records: vec![record],
            lease: LEASE.into(),
            holder: commands.node,
        }))
        .await;
    commands.release(LEASE).await;
    let result = written?.map_err(|rejection| CompactorError::Refused {
        command: "WriteRecords",
        message: rejection.message,
    })?;
    commands.follow(result.version).await.map(drop)
}

impl History {
    fn read(catalog: &Catalog) -> Option<History> {
        let bytes = catalog.records().get(KEY)?;
        Some(History::decode(&bytes[..]).unwrap_or_else(|error| {
            tracing::warn!(%error, "the earlier retention cannot be read, and counts as forever");
            History::default()
        }))
    }

    /// Returns the history at `now`, with `configured` as the current setting.
    fn after(mut self, configured: Setting, now: i64, undo_period: i64) -> History {
        let setting = std::mem::replace(&mut self.current, configured);
        self.earlier.push(Replaced { setting, at: now });
        self.earlier.retain(|replaced| {
            replaced.setting != self.current && now.saturating_sub(replaced.at).max(0) < undo_period
        });
        self
    }
}

impl From<&Retention> for Setting {
    fn from(retention: &Retention) -> Self {
        let times = |own: &SignalRetention| Times {
            logs: own.logs.map(nanos),
            metrics: own.metrics.map(nanos),
            traces: own.traces.map(nanos),
        };
        let stream = |own: &StreamRetention| Stream {
            tenant: own.tenant.clone(),
            selector: own.selector.clone(),
            keep: nanos(own.keep),
        };
        let tenants = retention.tenants.iter();
        Setting {
            default: times(&retention.default),
            tenants: tenants
                .map(|(name, own)| (name.clone(), times(own)))
                .collect(),
            streams: retention.streams.iter().map(stream).collect(),
            max_bytes: retention.max_bytes,
            min_free_bytes: retention.min_free_bytes,
        }
    }
}

impl From<Setting> for Retention {
    fn from(setting: Setting) -> Self {
        let duration = |nanos: i64| match nanos {
            ..0 | i64::MAX => Duration::MAX,
            _ => Duration::from_nanos(nanos as u64),
        };
        let times = |own: Times| SignalRetention {
            logs: own.logs.map(duration),
            metrics: own.metrics.map(duration),
            traces: own.traces.map(duration),
        };
        let stream = |own: Stream| StreamRetention {
            tenant: own.tenant,
            selector: own.selector,
            keep: duration(own.keep),
        };
        let tenants = setting.tenants.into_iter();
        Retention {
            default: times(setting.default),
            tenants: tenants.map(|(name, own)| (name, times(own))).collect(),
            streams: setting.streams.into_iter().map(stream).collect(),
            max_bytes: setting.max_bytes,
            min_free_bytes: setting.min_free_bytes,
            earlier: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_reads_back() {
        let times = SignalRetention {
            logs: Some(Duration::from_secs(1)),
            metrics: Some(Duration::MAX),
            traces: None,
        };
        let retention = Retention {
            default: times,
            tenants: [("a".into(), times), ("b".into(), Default::default())].into(),
            streams: vec![StreamRetention {
                tenant: Some("a".into()),
                selector: v1::Selector {
                    max_severity: 8,
                    ..Default::default()
                },
                keep: Duration::from_secs(2),
            }],
            max_bytes: Some(3),
            min_free_bytes: Some(4),
            earlier: Vec::new(),
        };
        let bytes = Setting::from(&retention).encode_to_vec();
        assert_eq!(
            Retention::from(Setting::decode(&bytes[..]).unwrap()),
            retention
        );
    }

    #[test]
    fn each_replaced_setting_counts_for_the_undo_period() {
        let mut history = History::default();
        for (now, configured, earlier) in [
            (0, Some(1), &[None][..]),
            (5, Some(2), &[None, Some(1)]),
            (9, Some(2), &[None, Some(1)]),
            (10, Some(2), &[Some(1)]),
            (11, Some(1), &[Some(2)]),
            (21, Some(1), &[]),
        ] {
            let setting = Setting {
                max_bytes: configured,
                ..Setting::default()
            };
            history = history.after(setting, now, 10);
            let found = Vec::from_iter(history.earlier.iter().map(|one| one.setting.max_bytes));
            assert_eq!(found, earlier, "at {now}");
        }
    }
}
