//! The error groups of a tenant, within limits.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bonghwa_cluster::Catalog;
use bonghwa_model::TenantId;
use bonghwa_protocol::v1;

use super::group::REOPEN_WINDOWS;
use super::occurrence::group_id;
use super::{Duplicates, ErrorGroup, Occurrence, Pass, State};
use crate::DAY;
use crate::service::Service;
use crate::store::{DECISIONS, ERROR_GROUPS};

/// The label that marks the alert of an overflow group.
pub(crate) const OVERFLOW: &str = "overflow";

const MAX_PER_SERVICE: usize = 200;
/// Further places for errors with a frame of the application. So lines that vary in a plain word
/// cannot hide a new exception.
const RESERVED_FOR_STACKS: usize = 50;
const MAX_PER_TENANT: usize = 2_000;
/// When the groups of all tenants take this much of meta, each tenant may still have a few.
const MAX_BYTES: usize = 8 << 20;
const MIN_PER_TENANT: usize = 20;
const MAX_ALIASES: usize = 4;
/// A group is forgotten after this time without an error.
pub(crate) const KEPT: i64 = 30 * DAY;

#[derive(Default)]
pub(crate) struct Groups {
    by_id: BTreeMap<String, ErrorGroup>,
    aliases: HashMap<String, String>,
    sizes: HashMap<Service, usize>,
    duplicates: Duplicates,
    limit: usize,
    /// The groups that differ from their stored copy. Removed groups are among them.
    changed: BTreeSet<String>,
    /// Whether a change must be stored at once.
    pub is_urgent: bool,
}

impl Groups {
    /// Loads a tenant's groups. `away` is the time since errors were last read.
    pub fn load(catalog: &Catalog, tenant: &TenantId, away: i64, now: i64) -> Self {
        let mut groups = Groups {
            limit: MAX_PER_TENANT,
            ..Groups::default()
        };
        for mut group in ERROR_GROUPS.of(catalog, tenant) {
            group.skip(away, now);
            groups.insert(group);
        }
        groups.changed.clear();
        groups.is_urgent = false;
        groups
    }

    pub fn iter(&self) -> impl Iterator<Item = &ErrorGroup> {
        self.by_id.values()
    }

    pub fn get(&self, id: &str) -> Option<&ErrorGroup> {
        self.by_id
            .get(self.aliases.get(id).map_or(id, String::as_str))
    }

    pub fn changes(&self) -> usize {
        self.changed.len()
    }

    /// Stops the growth of this tenant's groups while meta is short of room.
    pub fn check_room(&mut self, catalog: &Catalog) {
        let bytes: usize = ERROR_GROUPS
            .raw(catalog, "")
            .map(|(_, value)| value.len())
            .sum();
        self.limit = match bytes < MAX_BYTES {
            true => MAX_PER_TENANT,
            false => self.by_id.len().clamp(MIN_PER_TENANT, MAX_PER_TENANT),
        };
    }

    /// Counts an error in its group, unless its failure was already counted.
    pub fn count(&mut self, error: &Occurrence, pass: Pass) {
        if let Some(earlier) = self.duplicates.check(error) {
            if earlier.is_same_exception {
                self.add_alias(&earlier.id, &error.id);
            }
            return;
        }

        let id = match self.get(&error.id) {
            Some(group) => group.id.clone(),
            None => self.create(error),
        };
        if let Some(group) = self.by_id.get_mut(&id) {
            group.count(error, pass);
            self.changed.insert(id);
        }
    }

    /// Notes an error that was counted before a restart, so that its other reports do not count.
    pub fn remember(&mut self, error: &Occurrence) {
        self.duplicates.check(error);
    }

    /// Removes the texts of a group's sample. Its next error replaces them.
    pub fn erase_sample(&mut self, id: &str) {
        if let Some(group) = self.by_id.get_mut(id) {
            group.sample.erase();
            self.changed.insert(id.to_owned());
            self.is_urgent = true;
        }
    }

    /// Returns whether errors of this service may have been counted in an overflow group.
    pub fn overflows(&self, service: &Service) -> bool {
        let owners = [service, &Service::default()];
        owners
            .iter()
            .any(|owner| self.by_id.contains_key(&group_id(owner, OVERFLOW)))
    }

    /// Lets each group act on its new errors and on users' decisions, and forgets old groups.
    pub fn advance(
        &mut self,
        catalog: &Catalog,
        tenant: &TenantId,
        pass_of: impl Fn(&Service) -> Pass,
    ) {
        let prefix = format!("{tenant}/");
        let decisions = DECISIONS.under(catalog, &prefix);
        let decisions =
            HashMap::from_iter(decisions.map(|(key, value)| (&key[prefix.len()..], value)));
        self.advance_with(&decisions, pass_of);
    }

    fn advance_with(
        &mut self,
        decisions: &HashMap<&str, super::Decision>,
        pass_of: impl Fn(&Service) -> Pass,
    ) {
        let alerts = |group: &ErrorGroup| (group.firing().is_some(), group.surging().is_some());
        let mut flooded = BTreeSet::new();
        for (id, group) in &mut self.by_id {
            let before = alerts(group);
            let is_decided = decisions
                .get(&**id)
                .is_some_and(|decision| group.decide(*decision));
            group.advance(pass_of(&group.service));

            if is_decided || alerts(group) != before {
                self.changed.insert(id.clone());
                self.is_urgent = true;
            }
            if group.is_overflow && group.firing().is_some() {
                flooded.insert(group.service.clone());
            }
        }

        // After a flood, its errors make room. During one, each free place would send a message.
        let is_expired = |group: &&ErrorGroup| {
            let pass = pass_of(&group.service);
            let is_crowded = self.size(&group.service) >= MAX_PER_SERVICE / 2
                && !flooded.contains(&group.service);
            let is_noise = is_crowded && group.count == 1 && group.state == State::Open;
            let kept = if is_noise {
                REOPEN_WINDOWS * pass.window
            } else {
                KEPT
            };
            group.firing().is_none() && pass.now - group.last_seen > kept
        };
        let expired = Vec::from_iter(self.iter().filter(is_expired).map(|group| group.id.clone()));
        expired.iter().for_each(|id| self.remove(id));
    }

    /// Returns the writes that store all changes.
    pub fn take_records(&mut self, tenant: &TenantId) -> Vec<v1::Record> {
        self.is_urgent = false;
        let mut records = Vec::new();
        for id in std::mem::take(&mut self.changed) {
            let key = format!("{tenant}/{id}");
            match self.by_id.get(&id) {
                Some(group) => records.push(ERROR_GROUPS.put(&key, group)),
                None => records.extend([ERROR_GROUPS.remove(&key), DECISIONS.remove(&key)]),
            }
        }
        records
    }

    fn size(&self, service: &Service) -> usize {
        self.sizes.get(service).copied().unwrap_or(0)
    }

    /// Finds a place for a new kind of error, and returns the id of its group.
    fn create(&mut self, error: &Occurrence) -> String {
        let service = &error.service;
        let size = self.size(service);
        let overflow = group_id(service, OVERFLOW);
        let limit = match error.signature.frame {
            Some(_) => MAX_PER_SERVICE + RESERVED_FOR_STACKS,
            None => MAX_PER_SERVICE,
        };
        if size < limit && self.make_room(size) {
            self.insert(ErrorGroup::new(error.id.clone(), service.clone(), error));
            return error.id.clone();
        }

        // A service with few groups shares the tenant's overflow. There may be a million such.
        let is_small = size < MAX_PER_SERVICE / 10 && !self.by_id.contains_key(&overflow);
        let owner = if is_small {
            Service::default()
        } else {
            service.clone()
        };
        let id = group_id(&owner, OVERFLOW);
        if !self.by_id.contains_key(&id) {
            let mut group = ErrorGroup::new(id.clone(), owner, error);
            group.is_overflow = true;
            self.insert(group);
        }
        id
    }

    /// Returns whether a service with `size` groups may have one more. In a full tenant, a service
    /// with more than twice as many groups loses its oldest one.
    fn make_room(&mut self, size: usize) -> bool {
        if self.by_id.len() < self.limit {
            return true;
        }
        let largest = self
            .sizes
            .iter()
            .max_by_key(|(service, size)| (**size, *service));
        let Some((largest, _)) = largest.filter(|(_, most)| **most > 2 * size + 1) else {
            return false;
        };
        let own = self
            .iter()
            .filter(|group| group.service == *largest && !group.is_overflow);
        let oldest = own.min_by_key(|group| (group.state == State::Ignored, group.last_seen));
        let Some(id) = oldest.map(|group| group.id.clone()) else {
            return false;
        };
        self.remove(&id);
        true
    }

    fn add_alias(&mut self, id: &str, alias: &str) {
        let id = self.get(id).map(|group| group.id.clone());
        if self.get(alias).is_none()
            && let Some(group) = id.and_then(|id| self.by_id.get_mut(&id))
            && group.aliases.len() < MAX_ALIASES
        {
            group.aliases.push(alias.to_owned());
            self.aliases.insert(alias.to_owned(), group.id.clone());
            self.changed.insert(group.id.clone());
        }
    }

    fn insert(&mut self, group: ErrorGroup) {
        let aliases = group.aliases.iter();
        self.aliases
            .extend(aliases.map(|alias| (alias.clone(), group.id.clone())));
        *self.sizes.entry(group.service.clone()).or_default() += 1;
        self.changed.insert(group.id.clone());
        self.is_urgent = true;
        self.by_id.insert(group.id.clone(), group);
    }

    fn remove(&mut self, id: &str) {
        let Some(group) = self.by_id.remove(id) else {
            return;
        };
        for alias in &group.aliases {
            self.aliases.remove(alias);
        }
        match self.size(&group.service) {
            0 | 1 => self.sizes.remove(&group.service),
            size => self.sizes.insert(group.service, size - 1),
        };
        self.changed.insert(group.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{HOUR, MINUTE};

    fn pass(now: i64) -> Pass {
        Pass {
            now,
            window: 5 * MINUTE,
            known_before: None,
            is_partial: false,
        }
    }

    /// Spells a number with letters, which no pattern masks.
    fn word(number: usize) -> String {
        number
            .to_string()
            .bytes()
            .map(|digit| char::from(digit - b'0' + b'g'))
            .collect()
    }

    fn flood(groups: &mut Groups, services: usize, errors: usize) {
        for n in 0..errors {
            let error = Occurrence::line(&word(n % services), &word(n), DAY);
            groups.count(&error, pass(DAY));
        }
        groups.advance_with(&HashMap::new(), |_| pass(DAY));
    }

    fn empty() -> Groups {
        Groups {
            limit: MAX_PER_TENANT,
            ..Groups::default()
        }
    }

    #[test]
    fn a_flood_overflows_and_another_service_still_gets_through() {
        for (services, overflows) in [(1, 1), (12, 12)] {
            let mut groups = empty();
            flood(&mut groups, services, 5_000);
            assert_eq!(
                groups.iter().filter(|group| group.is_overflow).count(),
                overflows
            );
            assert!(groups.iter().count() <= MAX_PER_TENANT + overflows);
            assert_eq!(groups.iter().map(|group| group.count).sum::<u64>(), 5_000);

            let other = Occurrence::line("calm", "no disk", DAY);
            groups.count(&other, pass(DAY));
            groups.advance_with(&HashMap::new(), |_| pass(DAY));
            assert!(groups.get(&other.id).unwrap().firing().is_some());
        }
    }

    #[test]
    fn a_flood_of_lines_does_not_hide_a_new_exception() {
        let mut groups = empty();
        flood(&mut groups, 1, 300);

        let stack = "java.lang.IllegalStateException: no\n\tat shop.Orders.save(Orders.java:7)";
        let exception = Occurrence::line(&word(0), stack, DAY);
        groups.count(&exception, pass(DAY));
        groups.advance_with(&HashMap::new(), |_| pass(DAY));
        assert!(groups.get(&exception.id).unwrap().firing().is_some());
    }

    #[test]
    fn countless_services_share_one_overflow() {
        let mut groups = empty();
        flood(&mut groups, 2_200, 2_200);
        assert_eq!(groups.iter().count(), MAX_PER_TENANT + 1);
    }

    #[test]
    fn a_service_has_room_again_after_a_flood() {
        let mut groups = empty();
        flood(&mut groups, 1, 300);
        groups.advance_with(&HashMap::new(), |_| pass(DAY + 2 * HOUR));
        assert!(Vec::from_iter(groups.iter().map(|group| group.is_overflow)) == [true]);
    }

    /// Plays seconds in which each error has its own type and trace. The ids in the types have
    /// letters, which no pattern masks.
    fn flood_of_types(seconds: i64, per_second: usize) {
        let tenant = TenantId::default_tenant();
        let mut groups = empty();
        let mut stored = Catalog::default();
        let mut alerted = BTreeSet::new();
        let mut number = 0;
        for now in (0..seconds).map(|second| DAY + second * 1000) {
            for _ in 0..per_second {
                number += 1;
                let stack = format!("a.Failure_{}: no\n\tat a.B.c(B.java:1)", word(number));
                let mut error = Occurrence::line("flood", &stack, now);
                error.trace_id = number.to_string();
                groups.count(&error, pass(now));
            }
            groups.advance_with(&HashMap::new(), |_| pass(now));
            let firing = groups.iter().filter(|group| group.firing().is_some());
            alerted.extend(firing.map(|group| group.id.clone()));
            stored = crate::store::with_records(&stored, groups.take_records(&tenant));
        }

        let own = MAX_PER_SERVICE + RESERVED_FOR_STACKS;
        assert_eq!((groups.iter().count(), alerted.len()), (own + 1, own + 1));
        assert!(stored.records().bytes() < 300_000);
        assert!(groups.duplicates.requests() <= 10_000);
        let overflow = groups.iter().find(|group| group.is_overflow).unwrap();
        assert_eq!(overflow.count as usize, number - own);
        assert!(overflow.firing().is_some());

        let now = DAY + seconds * 1000;
        let other = Occurrence::line("calm", "no disk", now);
        groups.count(&other, pass(now));
        groups.advance_with(&HashMap::new(), |_| pass(now));
        assert!(groups.get(&other.id).unwrap().firing().is_some());
    }

    #[test]
    fn ids_in_every_type_stay_within_the_limits() {
        flood_of_types(10, 1_100);
    }

    #[test]
    #[ignore = "tier slow"]
    fn a_million_different_errors_in_an_hour_stay_within_the_limits() {
        flood_of_types(3_600, 278);
    }
}
