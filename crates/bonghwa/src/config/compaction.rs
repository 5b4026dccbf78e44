//! The compactor's sections: compaction and retention.

use std::collections::BTreeMap;
use std::time::Duration;

use bonghwa_compactor::{CompactorOptions, Retention, SignalRetention, StreamRetention};
use bonghwa_protocol::v1;
use serde::{Deserialize, Serialize};

use super::Budget;
use crate::units::{AutoSize, Size, Time};

/// The compactor.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Compaction {
    /// Time between two compaction runs.
    pub interval: Time,
    /// The time window of each compaction level, starting at level 1. A block never crosses a
    /// window boundary of its level. Each window must be a multiple of the previous one.
    pub windows: Vec<Time>,
    /// How long the compactor waits for late records after a window ends, before it compacts the
    /// window.
    pub settle: Time,
    /// Memory limit for one compaction job. `auto`: at most 256MiB.
    pub memory_bytes: AutoSize,
    /// Maximum number of compaction jobs that run at once on this node.
    pub concurrency: usize,
    /// Objects that compaction replaced are deleted after this time. It must be longer than any
    /// query takes.
    pub grace: Time,
    /// Uploads that were never committed are deleted when they are this old.
    pub orphan_age: Time,
    /// Every block is read and verified once in this time; 0: never.
    pub scrub_period: Time,
}

/// How long rows are kept. A time of 0 keeps them for ever.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Keep {
    /// Retention for tenants that have no entry in `retention.tenants`.
    pub default: KeepSignals,
    /// Retention by tenant name. An omitted signal uses `retention.default`.
    pub tenants: BTreeMap<String, KeepTenant>,
    /// Rules that give matching log records their own retention. If several rules match, the
    /// longest retention applies.
    pub streams: Vec<KeepStream>,
    /// The oldest blocks are removed while all blocks together are larger than this. 0: no limit.
    pub max_bytes: Size,
    /// The oldest blocks are removed while their disk has less free space than this. It needs an
    /// `object_store` in a directory. 0: no limit.
    pub min_free_bytes: Size,
    /// A stricter retention starts to delete only after this time. Until then, the earlier setting
    /// undoes the change.
    pub undo_period: Time,
}

/// Retention per signal. 0: forever.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct KeepSignals {
    /// How long log records are kept. 0: forever.
    pub logs: Time,
    /// How long metric samples are kept. 0: forever.
    pub metrics: Time,
    /// How long spans are kept. 0: forever.
    pub traces: Time,
}

/// The retention of one tenant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeepTenant {
    /// How long the tenant's log records are kept. 0: forever. If omitted, `retention.default`
    /// applies.
    pub logs: Option<Time>,
    /// How long the tenant's metric samples are kept. 0: forever. If omitted, `retention.default`
    /// applies.
    pub metrics: Option<Time>,
    /// How long the tenant's spans are kept. 0: forever. If omitted, `retention.default` applies.
    pub traces: Option<Time>,
}

/// A retention rule for selected log records.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeepStream {
    /// The tenant that the rule applies to. If omitted, it applies to all tenants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The service that the rule applies to. If omitted, it applies to all services.
    #[serde(default)]
    pub service: String,
    /// Attributes that a log record or its resource must have to match the rule.
    #[serde(default)]
    pub attributes: BTreeMap<String, String>,
    /// The lowest severity number that matches the rule. 0: no lower bound.
    #[serde(default)]
    pub min_severity: u32,
    /// The highest severity number that matches the rule, for example 8 for DEBUG and below. 0: no
    /// upper bound.
    #[serde(default)]
    pub max_severity: u32,
    /// How long matching log records are kept. 0: forever.
    pub keep: Time,
}

impl Default for Compaction {
    fn default() -> Self {
        let options = CompactorOptions::default();
        Compaction {
            interval: Time(options.interval),
            windows: options.windows.into_iter().map(Time).collect(),
            settle: Time(options.settle),
            memory_bytes: AutoSize(None),
            concurrency: options.concurrency,
            grace: Time(options.grace),
            orphan_age: Time(options.orphan_age),
            scrub_period: Time(options.scrub_period),
        }
    }
}

impl Default for Keep {
    fn default() -> Self {
        Keep {
            default: KeepSignals::default(),
            tenants: BTreeMap::new(),
            streams: Vec::new(),
            max_bytes: Size(0),
            min_free_bytes: Size(0),
            undo_period: Time(Duration::from_secs(24 * 3600)),
        }
    }
}

impl Default for KeepSignals {
    fn default() -> Self {
        let forever = Time(Duration::ZERO);
        KeepSignals {
            logs: forever,
            metrics: forever,
            traces: forever,
        }
    }
}

impl Compaction {
    /// Returns the role's options.
    pub(super) fn options(&self, keep: &Keep, budget: &Budget) -> CompactorOptions {
        CompactorOptions {
            interval: self.interval.0,
            windows: self.windows.iter().map(|window| window.0).collect(),
            settle: self.settle.0,
            memory_bytes: budget.compaction_job,
            concurrency: self.concurrency,
            grace: self.grace.0,
            orphan_age: self.orphan_age.0,
            scrub_period: self.scrub_period.0,
            retention: keep.retention(),
            undo_period: keep.undo_period.0,
            ..CompactorOptions::default()
        }
    }
}

impl Keep {
    /// How long rows are kept.
    pub fn retention(&self) -> Retention {
        let some = |time: Time| (!time.0.is_zero()).then_some(time.0);
        let KeepSignals {
            logs,
            metrics,
            traces,
        } = self.default;
        let default = SignalRetention {
            logs: some(logs),
            metrics: some(metrics),
            traces: some(traces),
        };
        let tenant = |keep: &KeepTenant| SignalRetention {
            // A tenant's own retention of "forever" is longer than any default.
            logs: keep.logs.map(or_ever),
            metrics: keep.metrics.map(or_ever),
            traces: keep.traces.map(or_ever),
        };
        let tenants = self
            .tenants
            .iter()
            .map(|(name, keep)| (name.clone(), tenant(keep)))
            .collect();
        Retention {
            default,
            tenants,
            streams: self.streams.iter().map(KeepStream::rule).collect(),
            max_bytes: Some(self.max_bytes.0 as u64).filter(|bytes| *bytes > 0),
            min_free_bytes: Some(self.min_free_bytes.0 as u64).filter(|bytes| *bytes > 0),
            earlier: Vec::new(),
        }
    }

    /// Returns every configured time with its key.
    pub(super) fn times(&self) -> Vec<(String, Time)> {
        let KeepSignals {
            logs,
            metrics,
            traces,
        } = self.default;
        let mut sections = vec![("default".to_owned(), [logs, metrics, traces].map(Some))];
        for (name, own) in &self.tenants {
            let times = [own.logs, own.metrics, own.traces];
            sections.push((format!("tenants.{name}"), times));
        }
        let mut all = Vec::new();
        for (section, times) in sections {
            for (signal, time) in ["logs", "metrics", "traces"].into_iter().zip(times) {
                all.extend(time.map(|time| (format!("retention.{section}.{signal}"), time)));
            }
        }
        for (at, stream) in self.streams.iter().enumerate() {
            all.push((format!("retention.streams[{at}].keep"), stream.keep));
        }
        all
    }
}

fn or_ever(time: Time) -> Duration {
    if time.0.is_zero() {
        Duration::MAX
    } else {
        time.0
    }
}

impl KeepStream {
    fn rule(&self) -> StreamRetention {
        let attributes = self
            .attributes
            .iter()
            .map(|(key, value)| v1::AttributeMatch {
                scope: v1::AttributeScope::Unspecified.into(),
                key: key.clone(),
                value: value.clone(),
            });
        let selector = v1::Selector {
            service: self.service.clone(),
            attributes: attributes.collect(),
            min_severity: self.min_severity,
            max_severity: self.max_severity,
            ..Default::default()
        };
        StreamRetention {
            tenant: self.tenant.clone(),
            selector,
            keep: or_ever(self.keep),
        }
    }
}
