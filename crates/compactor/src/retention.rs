//! How long rows are kept. [`size`] limits the bytes of all blocks. [`history`] delays a stricter
//! setting, so that a mistake can be undone.

pub(crate) mod history;
pub(crate) mod size;

use std::collections::BTreeMap;
use std::time::Duration;

use bonghwa_block::Removal;
use bonghwa_model::Signal;
use bonghwa_protocol::v1;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use crate::options::nanos;

/// How long rows are kept, by signal and tenant. Logs can also have rules per stream.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Retention {
    /// The retention for tenants without an override.
    pub default: SignalRetention,
    /// Overrides by tenant. A signal without a value uses the default.
    pub tenants: BTreeMap<String, SignalRetention>,
    /// Overrides for selected log records.
    pub streams: Vec<StreamRetention>,
    /// The limit for the bytes of all blocks.
    pub max_bytes: Option<u64>,
    /// The bytes to keep free on the disk of a store in a directory.
    pub min_free_bytes: Option<u64>,
    /// Settings that were replaced a short time ago. Whatever one of them keeps is kept.
    pub earlier: Vec<Retention>,
}

/// How long the rows of each signal are kept. `None` means the default in an override, and forever
/// otherwise.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct SignalRetention {
    /// How long log records are kept.
    pub logs: Option<Duration>,
    /// How long metric samples are kept.
    pub metrics: Option<Duration>,
    /// How long spans are kept, counted from their start time.
    pub traces: Option<Duration>,
}

impl SignalRetention {
    fn of(&self, signal: Signal) -> Option<Duration> {
        match signal {
            Signal::Logs => self.logs,
            Signal::Metrics => self.metrics,
            Signal::Traces => self.traces,
        }
    }
}

/// How long certain log records are kept, longer or shorter than the others.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamRetention {
    /// The tenant, or `None` for all tenants.
    pub tenant: Option<String>,
    /// Selects log records by service, attributes and severity. A `max_severity` of 8 selects DEBUG
    /// and below.
    pub selector: v1::Selector,
    /// The retention period. If several rules match a record, the longest wins.
    pub keep: Duration,
}

/// A retention rule that removes only some rows of a block.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    pub keep: i64,
    selector: v1::Selector,
    unless: Vec<v1::Selector>,
    /// Identifies this version of the rule, so that blocks can record that it was applied.
    pub fingerprint: u64,
}

impl Rule {
    fn new(keep: Duration, selector: v1::Selector, unless: Vec<v1::Selector>) -> Self {
        let mut bytes = (keep.as_nanos() as u64).to_le_bytes().to_vec();
        bytes.extend(selector.encode_length_delimited_to_vec());
        unless
            .iter()
            .for_each(|selector| bytes.extend(selector.encode_length_delimited_to_vec()));
        Rule {
            keep: nanos(keep),
            selector,
            unless,
            fingerprint: xxh3_64(&bytes),
        }
    }

    /// Selects the rows that have expired at `now`.
    pub fn removal(&self, now: i64) -> Removal {
        Removal {
            id: Removal::OF_ALL,
            selector: self.selector.clone(),
            min_time: i64::MIN,
            max_time: now.saturating_sub(self.keep).saturating_sub(1),
            unless: self.unless.clone(),
        }
    }
}

impl Retention {
    fn general(&self, tenant: &str, signal: Signal) -> Option<Duration> {
        self.tenants
            .get(tenant)
            .and_then(|own| own.of(signal))
            .or(self.default.of(signal))
    }

    fn streams<'a>(
        &'a self,
        tenant: &'a str,
        signal: Signal,
    ) -> impl Iterator<Item = &'a StreamRetention> {
        let of_tenant =
            move |s: &&StreamRetention| s.tenant.as_deref().is_none_or(|named| named == tenant);
        self.streams
            .iter()
            .filter(move |_| signal == Signal::Logs)
            .filter(of_tenant)
    }

    /// Returns the longest retention of any rule, in nanoseconds. `None` if some rows are kept
    /// forever.
    pub fn longest(&self, tenant: &str, signal: Signal) -> Option<i64> {
        let general = self.general(tenant, signal)?;
        let streams = self.streams(tenant, signal).map(|s| s.keep);
        let own = nanos(streams.fold(general, Duration::max));
        self.earlier.iter().try_fold(own, |longest, earlier| {
            Some(longest.max(earlier.longest(tenant, signal)?))
        })
    }

    /// Returns the most lenient `max_bytes` of this setting and the earlier ones.
    fn max_bytes(&self) -> Option<u64> {
        let mut earlier = self.earlier.iter();
        earlier.try_fold(self.max_bytes?, |most, one| Some(most.max(one.max_bytes?)))
    }

    /// Returns the most lenient `min_free_bytes` of this setting and the earlier ones.
    fn min_free_bytes(&self) -> Option<u64> {
        let earlier = self.earlier.iter().map(|one| one.min_free_bytes);
        earlier.fold(self.min_free_bytes, Option::min)
    }

    /// Returns the rules that remove only some rows of a block.
    pub(crate) fn rules(&self, tenant: &str, signal: Signal) -> Vec<Rule> {
        let own = self.own_rules(tenant, signal);
        let fingerprint = |rule: &Rule| rule.fingerprint;
        let agrees = |earlier: &Retention| {
            let rules = earlier.own_rules(tenant, signal);
            rules
                .iter()
                .map(fingerprint)
                .eq(own.iter().map(fingerprint))
        };
        if self.earlier.iter().all(agrees) {
            return own;
        }
        // Only the rows that are past the longest retention have expired under every setting.
        let longest = self
            .longest(tenant, signal)
            .map(|keep| Duration::from_nanos(keep as u64));
        Vec::from_iter(longest.map(|keep| Rule::new(keep, v1::Selector::default(), Vec::new())))
    }

    /// Returns the rules of this setting, without regard to earlier ones.
    fn own_rules(&self, tenant: &str, signal: Signal) -> Vec<Rule> {
        let streams: Vec<&StreamRetention> = self.streams(tenant, signal).collect();
        let longer = |keep: Duration| -> Vec<v1::Selector> {
            streams
                .iter()
                .filter(|other| other.keep > keep)
                .map(|other| other.selector.clone())
                .collect()
        };
        let of_streams = streams
            .iter()
            .map(|s| Rule::new(s.keep, s.selector.clone(), longer(s.keep)));
        let mut rules: Vec<Rule> = of_streams.collect();
        if let Some(general) = self.general(tenant, signal) {
            // A stream's own rule always wins. Only longer rules need an exception, since shorter
            // ones have already removed their rows.
            rules.push(Rule::new(general, v1::Selector::default(), longer(general)));
        }
        rules
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3600;

    fn days(days: u64) -> Duration {
        Duration::from_secs(days * DAY)
    }

    fn stream(tenant: Option<&str>, service: &str, keep: u64) -> StreamRetention {
        let selector = v1::Selector {
            service: service.into(),
            ..Default::default()
        };
        StreamRetention {
            tenant: tenant.map(str::to_owned),
            selector,
            keep: days(keep),
        }
    }

    #[test]
    fn the_longest_rule_ends_a_block() {
        let retention = Retention {
            default: SignalRetention {
                logs: Some(days(30)),
                traces: Some(days(7)),
                metrics: None,
            },
            tenants: BTreeMap::from([(
                "a".into(),
                SignalRetention {
                    logs: Some(days(3)),
                    ..Default::default()
                },
            )]),
            streams: vec![stream(Some("b"), "audit", 365), stream(None, "chatty", 1)],
            ..Default::default()
        };
        for (tenant, signal, expected) in [
            ("a", Signal::Logs, Some(3)),
            ("a", Signal::Traces, Some(7)),
            ("a", Signal::Metrics, None),
            ("b", Signal::Logs, Some(365)),
            ("c", Signal::Logs, Some(30)),
        ] {
            let expected = expected.map(|d| nanos(days(d)));
            assert_eq!(
                retention.longest(tenant, signal),
                expected,
                "{tenant} {signal}"
            );
        }
    }

    #[test]
    fn whatever_an_earlier_setting_keeps_is_kept() {
        let setting = |logs: u64, streams, max_bytes, min_free_bytes| Retention {
            default: SignalRetention {
                logs: Some(days(logs)),
                traces: Some(days(7)),
                metrics: None,
            },
            streams,
            max_bytes,
            min_free_bytes,
            ..Default::default()
        };
        let mut now = setting(3, vec![stream(None, "chatty", 1)], Some(10), Some(9));
        now.earlier = vec![setting(30, vec![], Some(50), Some(5))];
        let kept = |now: &Retention, signal| {
            Vec::from_iter(
                now.rules("a", signal)
                    .iter()
                    .map(|rule| rule.keep / nanos(days(1))),
            )
        };
        assert_eq!(kept(&now, Signal::Logs), [30]);
        assert_eq!(kept(&now, Signal::Traces), [7]);
        assert_eq!((now.max_bytes(), now.min_free_bytes()), (Some(50), Some(5)));

        now.earlier.push(Retention::default());
        assert!(kept(&now, Signal::Logs).is_empty() && now.longest("a", Signal::Logs).is_none());
        assert_eq!((now.max_bytes(), now.min_free_bytes()), (None, None));
    }

    #[test]
    fn a_stream_that_is_kept_longer_is_spared() {
        let retention = Retention {
            default: SignalRetention {
                logs: Some(days(30)),
                ..Default::default()
            },
            streams: vec![stream(None, "audit", 365), stream(None, "chatty", 1)],
            ..Default::default()
        };
        let rules = retention.rules("a", Signal::Logs);
        let said: Vec<(i64, &str, Vec<&str>)> = rules
            .iter()
            .map(|r| {
                (
                    r.keep / nanos(days(1)),
                    r.selector.service.as_str(),
                    r.unless.iter().map(|s| s.service.as_str()).collect(),
                )
            })
            .collect();
        assert_eq!(
            said,
            [
                (365, "audit", vec![]),
                (1, "chatty", vec!["audit"]),
                (30, "", vec!["audit"])
            ]
        );
        let changed = Retention {
            streams: vec![stream(None, "audit", 366)],
            ..retention
        };
        assert_ne!(
            rules[0].fingerprint,
            changed.rules("a", Signal::Logs)[0].fingerprint
        );
        assert!(changed.rules("a", Signal::Traces).is_empty());
    }
}
