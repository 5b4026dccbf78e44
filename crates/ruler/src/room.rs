//! Shares meta's room among the tenants, so that no tenant and no flood of minor alerts blocks an
//! urgent one.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bonghwa_alerting::Alert;
use bonghwa_cluster::Catalog;
use bonghwa_model::TenantId;
use bonghwa_protocol::v1;

use crate::alert_key::{AlertKey, RaisedBy};
use crate::error::{Result, RulerError};
use crate::store::{ALERTS, GROUPS, SILENCES, tenant_of};

const ALERTS_OF_TENANT: usize = 12 << 20;
const ALERTS_OF_ALL: usize = 20 << 20;
const SILENCES_OF_TENANT: usize = 1 << 20;
/// Above this size, the ended silences of any tenant make room.
const SILENCES_OF_ALL: usize = 4 << 20;
const GROUPS_OF_TENANT: usize = 4 << 20;

/// The room for one tenant's new alerts.
pub(crate) struct AlertRoom<'a> {
    catalog: &'a Catalog,
    tenant: &'a str,
    /// The bytes of each tenant's alerts.
    used: BTreeMap<&'a str, usize>,
    /// The alerts that can be displaced, by tenant. The first to go is at the end.
    candidates: BTreeMap<&'a str, Vec<Candidate<'a>>>,
    /// The most urgent rank that has found no room.
    refused: Option<u8>,
    /// The writes that remove the displaced alerts.
    pub displaced: Vec<v1::Record>,
}

struct Candidate<'a> {
    key: &'a str,
    bytes: usize,
    rank: u8,
}

impl<'a> AlertRoom<'a> {
    pub fn new(catalog: &'a Catalog, tenant: &'a TenantId) -> Self {
        let mut used = BTreeMap::from([(tenant.as_str(), 0)]);
        for (key, value) in ALERTS.raw(catalog, "") {
            let owner = AlertKey::parse(key).map_or("", |key| key.tenant);
            *used.entry(owner).or_default() += key.len() + value.len();
        }
        AlertRoom {
            catalog,
            tenant: tenant.as_str(),
            used,
            candidates: BTreeMap::new(),
            refused: None,
            displaced: Vec::new(),
        }
    }

    /// Returns whether a new alert may be stored. It displaces other alerts if it must.
    pub fn admit(&mut self, alert: &Alert, record: &v1::Record) -> bool {
        let rank = alert.rank();
        if self.refused.is_some_and(|refused| refused <= rank) {
            return false;
        }

        let before = (self.used.clone(), self.displaced.len());
        *self.used.entry(self.tenant).or_default() += record.key.len() + record.value.len();
        while self.is_tenant_full() || self.used.values().sum::<usize>() > ALERTS_OF_ALL {
            if !self.displace_one(rank) {
                // The alerts that were chosen stay, because their room does not suffice.
                self.used = before.0;
                self.displaced.truncate(before.1);
                self.refused = Some(rank);
                return false;
            }
        }
        true
    }

    fn is_tenant_full(&self) -> bool {
        self.used[self.tenant] > ALERTS_OF_TENANT
    }

    /// Removes a less urgent alert of the tenant. If the room of all tenants is full, it first
    /// tries the tenants that use more of it. They also give up equally urgent alerts.
    fn displace_one(&mut self, rank: u8) -> bool {
        let own = self.used[self.tenant];
        let mut larger = Vec::from_iter(self.used.iter().map(|(tenant, used)| (*tenant, *used)));
        larger.retain(|(_, used)| *used > own && !self.is_tenant_full());
        larger.sort_by_key(|(_, used)| Reverse(*used));

        let others = larger.into_iter().map(|(tenant, _)| (tenant, rank));
        for (tenant, min_rank) in others.chain([(self.tenant, rank + 1)]) {
            let stored = self.candidates.entry(tenant);
            let stored = stored.or_insert_with(|| candidates(self.catalog, tenant));
            if let Some(alert) = stored.pop_if(|alert| alert.rank >= min_rank) {
                *self.used.entry(tenant).or_default() -= alert.bytes;
                self.displaced.push(ALERTS.remove(alert.key));
                return true;
            }
        }
        false
    }
}

/// Sorts a tenant's alerts so that the least urgent is last. At equal urgency, pending alerts go
/// before firing ones, and new ones before old ones.
fn candidates<'a>(catalog: &'a Catalog, tenant: &str) -> Vec<Candidate<'a>> {
    let mut all = Vec::new();
    for (key, value) in ALERTS.raw(catalog, &format!("{tenant}/")) {
        if AlertKey::source_of(key) != Some(RaisedBy::Health)
            && let Some(alert) = ALERTS.get(catalog, key)
        {
            let rank = alert.rank();
            let bytes = key.len() + value.len();
            let order = (rank, alert.fired_at.is_none(), alert.active_at);
            all.push((order, Candidate { key, bytes, rank }));
        }
    }
    all.sort_by_key(|(order, _)| *order);
    all.into_iter().map(|(_, alert)| alert).collect()
}

/// Returns the writes that store a silence. The tenant's ended silences make room for it.
pub(crate) fn for_silence(
    catalog: &Catalog,
    tenant: &TenantId,
    record: v1::Record,
    now: i64,
) -> Result<Vec<v1::Record>> {
    let prefix = format!("{tenant}/");
    let used = SILENCES.bytes_with(catalog, &prefix, &record);
    let (mut records, used) = remove_ended(catalog, &prefix, used, SILENCES_OF_TENANT, now);
    if used > SILENCES_OF_TENANT.max(SILENCES.bytes(catalog, &prefix)) {
        return Err(RulerError::NoRoom {
            what: "silences",
            bytes: SILENCES_OF_TENANT,
        });
    }
    records.push(record);
    Ok(records)
}

/// Returns the writes that remove ended silences, while all tenants together have too many.
pub(crate) fn excess_silences(catalog: &Catalog, now: i64) -> Vec<v1::Record> {
    remove_ended(
        catalog,
        "",
        SILENCES.bytes(catalog, ""),
        SILENCES_OF_ALL,
        now,
    )
    .0
}

/// Removes the silences that ended first, until `used` is within the limit. Also returns the bytes
/// that are left.
fn remove_ended(
    catalog: &Catalog,
    prefix: &str,
    mut used: usize,
    limit: usize,
    now: i64,
) -> (Vec<v1::Record>, usize) {
    let mut ended = Vec::new();
    for (key, value) in SILENCES.raw(catalog, prefix).filter(|_| used > limit) {
        if let Some(silence) = SILENCES.get(catalog, key).filter(|old| old.ends_at <= now) {
            ended.push((Reverse(silence.ends_at), key, value.len()));
        }
    }
    ended.sort();

    let mut records = Vec::new();
    while let Some((_, key, bytes)) = ended.pop_if(|_| used > limit) {
        used = used.saturating_sub(key.len() + bytes);
        records.push(SILENCES.remove(key));
    }
    (records, used)
}

/// Checks that a tenant may store a rule group that came over HTTP.
pub(crate) fn for_group(catalog: &Catalog, key: &str, record: &v1::Record) -> Result<()> {
    let prefix = format!("{}/", tenant_of(key));
    let limit = GROUPS_OF_TENANT.max(GROUPS.bytes(catalog, &prefix));
    if GROUPS.bytes_with(catalog, &prefix, record) > limit {
        return Err(RulerError::NoRoom {
            what: "rule groups",
            bytes: GROUPS_OF_TENANT,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bonghwa_alerting::Silence;

    use super::*;
    use crate::store::with_records;

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).unwrap()
    }

    /// Returns an alert of slightly less than a MiB.
    fn alert(tenant: &str, severity: &str, number: usize) -> (Alert, v1::Record) {
        let mut alert = Alert::new([("severity".into(), severity.into())].into(), 0);
        alert.value = "x".repeat((1 << 20) - 1000);
        let record = ALERTS.put(&format!("{tenant}/group/{severity}/{number}"), &alert);
        (alert, record)
    }

    #[test]
    fn an_urgent_alert_displaces_a_minor_one() {
        let full = [("a", "info", 1), ("a", "warning", 11)];
        let shared = [("a", "warning", 12), ("b", "warning", 7), ("b", "info", 1)];
        for (stored, (name, severity), displaced) in [
            (&full[..], ("a", "critical"), Some("a/group/info/")),
            (&full, ("a", "warning"), Some("a/group/info/")),
            (&full, ("a", "info"), None),
            (&full, ("b", "info"), Some("")),
            (&shared, ("c", "warning"), Some("a/group/warning/")),
            (&shared, ("c", "info"), Some("b/group/info/")),
            (&shared, ("a", "warning"), None),
        ] {
            let records = stored.iter().flat_map(|(tenant, severity, count)| {
                (0..*count).map(|number| alert(tenant, severity, number).1)
            });
            let catalog = with_records(&Catalog::default(), records.collect());
            let tenant = tenant(name);
            let mut room = AlertRoom::new(&catalog, &tenant);

            let (new, record) = alert(name, severity, 99);
            let is_admitted = room.admit(&new, &record);
            let keys = room
                .displaced
                .iter()
                .map(|record| &record.key["alert/".len()..]);
            let keys = String::from_iter(keys.map(|key| key.trim_end_matches(char::is_numeric)));
            assert_eq!(
                is_admitted.then_some(&*keys),
                displaced,
                "{name} {severity}"
            );
        }
    }

    /// Returns a silence of 400 KB.
    fn silence(key: &str, ends_at: i64) -> v1::Record {
        let comment = "x".repeat(400_000);
        SILENCES.put(
            key,
            &Silence {
                ends_at,
                comment,
                ..Silence::default()
            },
        )
    }

    #[test]
    fn each_tenant_has_its_room_for_silences_and_ended_ones_give_way() {
        let stored = vec![silence("a/1", 20), silence("a/2", 10)];
        let catalog = with_records(&Catalog::default(), stored);
        let written = |key: &str, now| {
            let records = for_silence(&catalog, &tenant_of(key), silence(key, 99), now).ok()?;
            Some(Vec::from_iter(records.into_iter().map(|record| record.key)).join(" "))
        };
        assert_eq!(written("a/3", 0), None);
        assert_eq!(written("a/1", 0).unwrap(), "silence/a/1");
        assert_eq!(written("b/3", 0).unwrap(), "silence/b/3");
        assert_eq!(written("a/3", 30).unwrap(), "silence/a/2 silence/a/3");
    }

    #[test]
    fn the_ended_silences_of_many_tenants_are_removed() {
        let stored = (0..12).map(|n| silence(&format!("t{n}/1"), n));
        let catalog = with_records(&Catalog::default(), stored.collect());
        assert_eq!(excess_silences(&catalog, 0).len(), 1);
        assert_eq!(excess_silences(&catalog, 99).len(), 2);
    }

    #[test]
    fn each_tenant_has_its_room_for_rule_groups() {
        let group = |key| v1::Record {
            value: vec![b' '; 3 << 20].into(),
            ..GROUPS.remove(key)
        };
        let catalog = with_records(&Catalog::default(), vec![group("a/1")]);
        for (key, fits) in [("a/1", true), ("a/2", false), ("b/2", true)] {
            assert_eq!(for_group(&catalog, key, &group(key)).is_ok(), fits, "{key}");
        }
    }
}
