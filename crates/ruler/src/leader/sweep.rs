//! Finds the records that nothing needs any more.

use std::cmp::Reverse;
use std::collections::HashSet;

use bonghwa_alerting::Alert;
use bonghwa_cluster::Catalog;
use bonghwa_protocol::v1;

use crate::alert_key::{AlertKey, RaisedBy};
use crate::store::{
    ALERTS, DECISIONS, ERROR_GROUPS, EVIDENCE, GROUPS, HISTORY, SILENCES, STATUS, put_alert,
};
use crate::{DAY, errors, now, room};

/// How long alerts and silences are kept after they end, in milliseconds.
const KEPT: i64 = 7 * DAY;
/// The maximum total size of the ended alerts that are kept, in bytes.
const HISTORY_BYTES: usize = 2 << 20;

/// Ends the alerts of groups that were removed.
pub(super) fn orphans(catalog: &Catalog) -> Vec<v1::Record> {
    let is_gone = |group: &str| !GROUPS.has(catalog, group);
    let is_orphan = |key: &str| matches!(AlertKey::source_of(key), Some(RaisedBy::Rule { group, .. }) if is_gone(group));
    let alerts = ALERTS
        .raw(catalog, "")
        .filter(|(key, _)| is_orphan(key))
        .filter_map(|(key, _)| {
            let alert = ALERTS
                .get(catalog, key)
                .filter(|alert| alert.ends_at.is_none())?;
            Some(put_alert(
                key,
                &Alert {
                    ends_at: Some(now()),
                    ..alert
                },
            ))
        });
    alerts
        .chain(
            STATUS
                .raw(catalog, "")
                .filter(|(key, _)| is_gone(key))
                .map(|(key, _)| STATUS.remove(key)),
        )
        .collect()
}

/// Removes old alerts, silences and error groups, and the investigation results of deleted alerts.
pub(super) fn expired(catalog: &Catalog) -> Vec<v1::Record> {
    let oldest = now() - KEPT;
    let ends = |key| {
        HISTORY
            .get(catalog, key)
            .and_then(|alert| alert.ends_at)
            .unwrap_or(0)
    };
    let mut history: Vec<_> = HISTORY
        .raw(catalog, "")
        .map(|(key, value)| (Reverse(ends(key)), key, value.len()))
        .collect();
    history.sort();
    let mut bytes = 0;
    history.retain(|(Reverse(end), _, size)| {
        bytes += size;
        *end < oldest || bytes > HISTORY_BYTES
    });
    let ids: HashSet<&str> = ALERTS
        .raw(catalog, "")
        .filter_map(|(key, _)| Some(AlertKey::parse(key)?.id))
        .collect();
    let evidence = EVIDENCE
        .raw(catalog, "")
        .filter(|(id, _)| !ids.contains(id))
        .map(|(id, _)| EVIDENCE.remove(id));
    let silences = SILENCES
        .under(catalog, "")
        .filter(|(_, s)| s.ends_at < oldest)
        .map(|(key, _)| SILENCES.remove(key));
    // The watcher forgets its groups itself. This finds those that no watcher follows any more.
    let forgotten = now() - errors::KEPT - DAY;
    let error_groups = ERROR_GROUPS
        .under(catalog, "")
        .filter(|(_, group)| group.last_seen < forgotten)
        .flat_map(|(key, _)| [ERROR_GROUPS.remove(key), DECISIONS.remove(key)]);
    history
        .into_iter()
        .map(|(_, key, _)| HISTORY.remove(key))
        .chain(evidence)
        .chain(silences)
        .chain(room::excess_silences(catalog, now()))
        .chain(error_groups)
        .collect()
}
