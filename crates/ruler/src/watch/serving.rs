//! Tells services that take requests or messages from batch jobs.

use std::collections::HashMap;

use super::Check;
use crate::error::Result;
use crate::service::Service;
use crate::{HOUR, MINUTE, TimeRange};

/// A row may become visible this long after its time.
pub(super) const SETTLE: i64 = 15_000;

/// Whether each service has served requests, and when that was checked.
#[derive(Default)]
pub(super) struct Serving(HashMap<Service, (bool, i64)>);

impl Serving {
    /// Returns whether a service took requests or messages lately. If the spans cannot be read, the
    /// answer is yes, so that no outage is missed.
    pub async fn has_served(
        &mut self,
        service: &Service,
        heard_at: i64,
        check: &Check<'_>,
    ) -> bool {
        let now = check.now;
        match self.0.get(service) {
            Some((true, _)) => return true,
            Some((false, at)) if *at > heard_at + SETTLE || now - at < MINUTE => return false,
            _ => {}
        }
        let Ok(serves) = served_since(service, now - 2 * HOUR, check).await else {
            return true;
        };
        self.0.insert(service.clone(), (serves, now));
        serves
    }

    pub fn retain(&mut self, keeps: impl Fn(&Service) -> bool) {
        self.0.retain(|service, _| keeps(service));
    }
}

pub(super) async fn served_since(service: &Service, since: i64, check: &Check<'_>) -> Result<bool> {
    let time = TimeRange::new(since, check.now + MINUTE);
    let spans = service.rows().during("start_time", time);
    let query = format!(
        "SELECT start_time FROM spans WHERE {spans} AND kind IN ('server', 'consumer') LIMIT 1"
    );
    Ok(!check.reader.select(&query, |_| Ok(())).await?.is_empty())
}
