//! Erases the sample of a group when its log record or span is gone. A user who deletes a line
//! with a password expects that no copy stays.

use std::collections::BTreeSet;
use std::time::Duration;

use bonghwa_cluster::{Catalog, seam};
use bonghwa_model::Signal;
use bonghwa_protocol::v1;

use super::occurrence::LONGEST_SPAN;
use super::{ErrorGroup, Groups, Occurrence, Sample, read_period};
use crate::data::Reader;
use crate::{MINUTE, TimeRange};

/// New errors wait while a sample is looked up, so a pass looks up few, for a short time.
const PER_PASS: usize = 3;
const PATIENCE: Duration = Duration::from_secs(2);
/// A sample is sought among this many errors of its millisecond.
const MAX_READ: usize = 10_000;

/// Decides which samples to look up.
#[derive(Default)]
pub(crate) struct DeletedSamples {
    last_delete: u64,
    /// The ids of the groups whose samples wait for a look-up.
    suspects: BTreeSet<String>,
    /// The group that the rotation chose last, and when.
    rotation: (String, i64),
}

impl DeletedSamples {
    pub async fn erase(
        &mut self,
        groups: &mut Groups,
        reader: &Reader,
        catalog: &Catalog,
        now: i64,
    ) {
        let known = self.last_delete;
        for delete in catalog.deletes().filter(|delete| delete.id > known) {
            self.last_delete = self.last_delete.max(delete.id);
            if reader.reads(&delete.tenant) {
                let covered = groups.iter().filter(|group| may_cover(delete, group));
                self.suspects.extend(covered.map(|group| group.id.clone()));
            }
        }
        self.rotate(groups, now);

        for _ in 0..PER_PASS {
            let Some(id) = self.suspects.pop_first() else {
                return;
            };
            let Some(group) = groups.get(&id).filter(|group| !group.sample.is_erased()) else {
                continue;
            };
            match is_stored(group, reader).await {
                Some(true) => {}
                Some(false) => groups.erase_sample(&id),
                // The rotation comes back to this group.
                None => return,
            }
        }
    }

    /// Chooses one more group each minute. That finds the rows that retention has removed, and
    /// deletes that began and ended while no ruler ran.
    fn rotate(&mut self, groups: &Groups, now: i64) {
        let (last, at) = &self.rotation;
        if now - at < MINUTE {
            return;
        }
        let next = groups
            .iter()
            .find(|group| group.id > *last && !group.sample.is_erased());
        let id = next.map(|group| group.id.clone());
        self.suspects.extend(id.clone());
        self.rotation = (id.unwrap_or_default(), now);
    }
}

fn may_cover(delete: &v1::Delete, group: &ErrorGroup) -> bool {
    let service = delete
        .selector
        .as_ref()
        .map_or("", |selector| &selector.service);
    let times = delete.min_time / 1_000_000..=delete.max_time / 1_000_000 + LONGEST_SPAN;
    delete
        .model_signal()
        .is_ok_and(|signal| signal != Signal::Metrics)
        && times.contains(&group.sample.time)
        && (service.is_empty() || service == group.service.name || group.is_overflow)
}

/// Returns whether queries still find a group's sample, or `None` if that cannot be said now.
async fn is_stored(group: &ErrorGroup, reader: &Reader) -> Option<bool> {
    let mut is_found = false;
    let mut note = |error: Occurrence| is_found |= Sample::of(&error) == group.sample;
    let rows = group.service.rows();
    let read = read_period(
        reader,
        &rows,
        TimeRange::at(group.sample.time),
        MAX_READ,
        &mut note,
    );
    let is_partial = seam::timeout(PATIENCE, read).await.ok()?.ok()?;
    (is_found || !is_partial).then_some(is_found)
}
