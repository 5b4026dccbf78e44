//! Counts the requests of each endpoint as their spans arrive. So a check reads only the new spans,
//! and keeps a bounded number of endpoints.

use std::collections::BTreeMap;

use bonghwa_alerting::{clip, rfc3339};
use bonghwa_model::Signal;
use bonghwa_query::Positions;

use super::Check;
use crate::MINUTE;
use crate::error::Result;
use crate::rows::Row;
use crate::service::Service;

/// Fewer failed or slow requests in a window raise no alert.
pub(super) const MIN_BAD: usize = 5;
const MIN_REQUESTS: usize = 10;
/// When spans are sought by time, longer requests are missed. This covers the common timeout of
/// five minutes.
const LONGEST_REQUEST: i64 = 6 * MINUTE;
/// A sender's clock may be far ahead. Its requests count as if they ended this much from now.
const MAX_AHEAD: i64 = 5 * MINUTE;
/// Durations that differ by less than this factor may share a bucket.
const PRECISION: f64 = 1.02;
/// Requests leave the window in this many steps.
const SLOTS: i64 = 8;

const MAX_PER_SERVICE: usize = 300;
const MAX_PER_TENANT: usize = 3_000;
const MAX_SERVICES: usize = 2_000;
/// The endpoint that stands for all endpoints of a service that found no room.
const OTHER: &str = "(other endpoints)";

/// The requests of one tenant in the window.
#[derive(Default)]
pub(super) struct Traffic {
    /// `None` while the spans must be sought by time.
    positions: Option<Positions>,
    /// The requests by service, by endpoint, and by the slot in which they ended.
    services: BTreeMap<Service, BTreeMap<String, BTreeMap<i64, Endpoint>>>,
    endpoint_count: usize,
}

/// The requests of one endpoint in some time.
#[derive(Default)]
pub(super) struct Endpoint {
    pub requests: usize,
    pub failed: usize,
    pub first_failure: Option<i64>,
    /// The requests that a caller waits for, the shortest first. Consumed messages are not among
    /// them.
    buckets: BTreeMap<i64, Bucket>,
}

/// Requests of nearly the same duration.
struct Bucket {
    /// The duration of the shortest one, in seconds.
    seconds: f64,
    requests: usize,
    first: i64,
    last: i64,
}

impl Traffic {
    /// Counts the new requests, and forgets the old ones. Returns whether some spans are out of
    /// reach.
    pub async fn read(&mut self, check: &Check<'_>) -> Result<bool> {
        let window = check.pack.request_window();
        let slot = window / SLOTS;
        let start = check.now - window;
        self.forget_before(start / slot);

        // If the read fails halfway, the positions stay unknown, and the next one starts over.
        let positions = self.positions.take();
        let mut rows = check
            .reader
            .arrivals(Signal::Traces, positions.as_ref())
            .await?;
        let mut condition = format!("end_time > '{}'", rfc3339(start));
        if positions.is_none() || rows.has_gap {
            if rows.has_gap {
                rows = check.reader.arrivals(Signal::Traces, None).await?;
            }
            *self = Traffic::default();
            // Blocks are pruned by the start of spans.
            condition += &format!(" AND start_time > '{}'", rfc3339(start - LONGEST_REQUEST));
        }

        if !rows.is_empty() {
            let query = query(&condition, slot, check.now + MAX_AHEAD);
            let mut count = |row: Row<'_>| {
                let name = clip(row.text("name")?, 500);
                self.add(
                    Service::of_row(row)?,
                    name,
                    row.int("slot")?,
                    &requests_of(row)?,
                );
                Ok(())
            };
            check
                .reader
                .each_row(&query, Some(&rows), &mut count)
                .await?;
        }
        self.positions = Some(rows.positions);
        Ok(rows.is_partial)
    }

    /// Returns the endpoints that had requests in the window.
    pub fn endpoints(&self) -> BTreeMap<(Service, String), Endpoint> {
        let mut all = BTreeMap::new();
        for (service, endpoints) in &self.services {
            for (name, slots) in endpoints {
                let mut total = Endpoint::default();
                slots.values().for_each(|slot| total.add(slot));
                all.insert((service.clone(), name.clone()), total);
            }
        }
        all
    }

    fn add(&mut self, service: Service, mut name: String, slot: i64, requests: &Endpoint) {
        if self.services.len() >= MAX_SERVICES && !self.services.contains_key(&service) {
            return;
        }
        let endpoints = self.services.entry(service).or_default();
        let is_full = endpoints.len() >= MAX_PER_SERVICE || self.endpoint_count >= MAX_PER_TENANT;
        if is_full && !endpoints.contains_key(&name) {
            name = OTHER.into();
        }
        self.endpoint_count += usize::from(!endpoints.contains_key(&name));
        endpoints
            .entry(name)
            .or_default()
            .entry(slot)
            .or_default()
            .add(requests);
    }

    fn forget_before(&mut self, first_slot: i64) {
        self.services.retain(|_, endpoints| {
            endpoints.retain(|_, slots| {
                slots.retain(|slot, _| *slot >= first_slot);
                !slots.is_empty()
            });
            !endpoints.is_empty()
        });
        self.endpoint_count = self.services.values().map(BTreeMap::len).sum();
    }
}

/// A request counts when it ends. Busy endpoints come first, so that they get the free places.
fn query(condition: &str, slot: i64, latest_end: i64) -> String {
    format!(
        "SELECT {}, name, kind = 'server' AS is_served, \
           CAST(ln(greatest(duration_ns / 1e6, 1.0)) / ln({PRECISION}) AS BIGINT) AS bucket, \
           least(CAST(end_time AS BIGINT) / 1000000, {latest_end}) / {slot} AS slot, \
           count(*) AS requests, count(*) FILTER (WHERE status_code = 'error') AS failed, \
           min(start_time) FILTER (WHERE status_code = 'error') AS first_failure, \
           min(duration_ns) AS shortest, min(start_time) AS earliest, max(start_time) AS latest \
         FROM spans WHERE kind IN ('server', 'consumer') AND {condition} \
         GROUP BY 1, 2, 3, 4, 5, 6, 7, 8 ORDER BY requests DESC",
        Service::sql_columns(),
    )
}

fn requests_of(row: Row<'_>) -> Result<Endpoint> {
    let mut endpoint = Endpoint {
        requests: row.count("requests")?,
        failed: row.count("failed")?,
        first_failure: row.optional_time("first_failure")?,
        buckets: BTreeMap::new(),
    };
    if row.flag("is_served")? {
        let bucket = Bucket {
            seconds: row.int("shortest")? as f64 / 1e9,
            requests: endpoint.requests,
            first: row.time("earliest")?,
            last: row.time("latest")?,
        };
        endpoint.buckets.insert(row.int("bucket")?, bucket);
    }
    Ok(endpoint)
}

impl Endpoint {
    fn add(&mut self, other: &Endpoint) {
        self.requests += other.requests;
        self.failed += other.failed;
        self.first_failure = [self.first_failure, other.first_failure]
            .into_iter()
            .flatten()
            .min();
        for (index, new) in &other.buckets {
            let bucket = self.buckets.entry(*index).or_insert(Bucket {
                requests: 0,
                ..*new
            });
            bucket.seconds = bucket.seconds.min(new.seconds);
            bucket.requests += new.requests;
            bucket.first = bucket.first.min(new.first);
            bucket.last = bucket.last.max(new.last);
        }
    }

    pub fn served(&self) -> usize {
        self.buckets.values().map(|bucket| bucket.requests).sum()
    }

    /// Returns the duration of a real request, at most 2 % below the true 95th percentile.
    pub fn p95(&self) -> Option<f64> {
        let rank = (self.served() * 95).div_ceil(100);
        let mut passed = 0;
        let bucket = self.buckets.values().find(|bucket| {
            passed += bucket.requests;
            passed >= rank
        });
        bucket.map(|bucket| bucket.seconds)
    }

    /// Returns when the slow requests began, if there are enough over a long enough time. A process
    /// that has just started is slow only for a moment.
    pub fn slow_since(&self, limit: f64, window: i64) -> Option<i64> {
        let slow = self
            .buckets
            .values()
            .filter(|bucket| bucket.seconds > limit);
        let first = slow.clone().map(|bucket| bucket.first).min()?;
        let last = slow.clone().map(|bucket| bucket.last).max()?;
        let count: usize = slow.map(|bucket| bucket.requests).sum();

        let is_enough = count >= MIN_BAD && self.served() >= MIN_REQUESTS;
        (is_enough && last - first >= window / 4 && self.p95()? > limit).then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_slowness_of_the_true_p95_counts() {
        // Each bucket has seconds, requests, and the time between its first and last request.
        for (buckets, p95, is_slow) in [
            ([(0.6, 97, 100), (1.1, 3, 100)], 0.6, false),
            ([(0.6, 970, 100), (1.1, 30, 100)], 0.6, false),
            ([(0.1, 10, 100), (3.0, 2, 100)], 3.0, false),
            ([(0.1, 20, 100), (3.0, 8, 5)], 3.0, false),
            ([(0.6, 94, 100), (1.1, 6, 100)], 1.1, true),
        ] {
            let bucket = |(seconds, requests, last)| Bucket {
                seconds,
                requests,
                first: 0,
                last,
            };
            let endpoint = Endpoint {
                buckets: (0..).zip(buckets.map(bucket)).collect(),
                ..Endpoint::default()
            };
            assert_eq!(endpoint.p95(), Some(p95));
            assert_eq!(
                endpoint.slow_since(1.0, 120).is_some(),
                is_slow,
                "{buckets:?}"
            );
        }
    }

    #[test]
    fn names_with_ids_share_one_endpoint_and_leave_room_again() {
        let service = |name: String| Service {
            name,
            ..Service::default()
        };
        let failure = Endpoint {
            requests: 1,
            failed: 1,
            ..Endpoint::default()
        };
        for (services, kept) in [(1, MAX_PER_SERVICE + 1), (20, MAX_PER_TENANT + 20)] {
            let mut traffic = Traffic::default();
            for n in 0..10_000 {
                traffic.add(
                    service((n % services).to_string()),
                    format!("/{n}"),
                    0,
                    &failure,
                );
            }
            let endpoints = traffic.endpoints();
            assert_eq!(endpoints.len(), kept);
            assert_eq!(
                endpoints.values().map(|own| own.failed).sum::<usize>(),
                10_000
            );

            traffic.forget_before(1);
            traffic.add(service("0".into()), "/pay".into(), 1, &failure);
            let names = traffic.endpoints().into_keys().map(|(_, name)| name);
            assert_eq!(Vec::from_iter(names), ["/pay"]);
        }
    }
}
