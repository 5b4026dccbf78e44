//! Alerts about Bonghwa itself. They need no query, so they also work while the ingesters are down.

use std::collections::{BTreeMap, BTreeSet};

use bonghwa_alerting::{Labels, Site, annotation};
use bonghwa_cluster::Catalog;
use bonghwa_model::TenantId;
use bonghwa_protocol::v1::{self, NodeState};

use super::Leader;
use crate::active::{Active, Timing};
use crate::alert_key::{AlertKey, AlertKeys, RaisedBy};
use crate::rules::link_runbook;
use crate::store::{ALERTS, ERROR_GROUPS, GROUPS, SILENCES, STATUS, put_alert, tenant_of};
use crate::{MINUTE, now};

pub(super) const ALERT: &str = "BonghwaUnhealthy";
/// An integration's last error is forgotten after this time, if the integration is not used again.
const TROUBLE_LASTS: i64 = 15 * MINUTE;

/// A problem's tenant, its source, and a message.
pub(super) type Problem = (TenantId, String, String);

/// The problems that are not looked up in the catalog each time.
#[derive(Default)]
pub(super) struct Known {
    /// The invalid files, each with its first mistake.
    pub files: BTreeMap<String, String>,
    pub troubles: Vec<Problem>,
    pub undecodable: Vec<Problem>,
}

/// Returns the recent failures of external calls.
pub(super) fn troubles(leader: &Leader) -> Vec<Problem> {
    let mut troubles = leader.troubles.lock();
    troubles.retain(|_, (_, time)| now() - *time < TROUBLE_LASTS);
    troubles
        .iter()
        .map(|((tenant, name), (text, _))| (tenant.clone(), name.clone(), text.clone()))
        .collect()
}

/// Returns the writes that update Bonghwa's own alerts to match its current problems.
pub(super) fn check(site: &Site, catalog: &Catalog, known: Known) -> Vec<v1::Record> {
    let Known {
        files,
        troubles,
        undecodable,
    } = known;
    let now = now();
    let files = files
        .into_iter()
        .map(|(file, problem)| (TenantId::default_tenant(), file, problem))
        .collect();
    // Some problems must last a while before they fire, so that a half-saved file or a restart
    // raises no alert.
    let kinds: [super::troubles::Kind; 6] = [
        (
            "record",
            site.locale.pick(
                "A stored record cannot be read",
                "저장된 레코드를 읽을 수 없습니다",
            ),
            "warning",
            0,
            undecodable,
        ),
        (
            "block",
            site.locale.pick("A block is damaged", "블록 손상"),
            "warning",
            0,
            damaged_blocks(catalog),
        ),
        (
            "file",
            site.locale
                .pick("A file has a mistake", "파일에 오류가 있습니다"),
            "warning",
            2000,
            files,
        ),
        (
            "receiver",
            site.locale.pick("Notifications fail", "알림 전송 실패"),
            "warning",
            MINUTE,
            troubles,
        ),
        (
            "rule",
            site.locale.pick("A rule fails", "규칙 평가 실패"),
            "warning",
            MINUTE,
            failing_rules(catalog),
        ),
        (
            "node",
            site.locale.pick("A node is lost", "노드 응답 없음"),
            "critical",
            MINUTE,
            lost_nodes(catalog),
        ),
    ];
    let alarmed = ALERTS
        .raw(catalog, "")
        .map(|(key, _)| key)
        .filter(|key| AlertKey::source_of(key) == Some(RaisedBy::Health));
    let alarmed: Vec<TenantId> = alarmed.map(tenant_of).collect();
    let mut records = Vec::new();
    let noted = super::troubles::kinds(catalog, site.locale, now);
    for (kind, title, severity, hold, problems) in kinds.into_iter().chain(noted) {
        let alert = |(_, subject, summary): &Problem| {
            let labels = [
                ("alertname", ALERT),
                ("service", "bonghwa"),
                ("severity", severity),
                (kind, subject),
            ];
            let mut annotations = Labels::from([
                (annotation::TITLE.into(), title.into()),
                ("summary".into(), summary.clone()),
            ]);
            annotations.extend(link_runbook(ALERT, site));
            (
                labels
                    .map(|(name, value)| (name.into(), value.into()))
                    .into(),
                ("1".into(), annotations),
            )
        };
        for tenant in
            BTreeSet::from_iter(problems.iter().map(|(tenant, ..)| tenant).chain(&alarmed))
        {
            let keys = AlertKeys::health(tenant, kind);
            let found = problems
                .iter()
                .filter(|(of, ..)| of == tenant)
                .map(alert)
                .collect();
            let mut active =
                Active::restore(ALERTS.under(catalog, keys.prefix()).map(|(_, alert)| alert));
            let changed = active.update(
                found,
                false,
                Timing {
                    hold,
                    keep_firing: 0,
                },
                now,
            );
            records.extend(
                changed
                    .iter()
                    .map(|alert| put_alert(&keys.with_id(&alert.id), alert)),
            );
        }
    }
    records
}

/// Returns the first record of each table that the ruler has to skip.
pub(super) fn undecodable_records(catalog: &Catalog) -> Vec<Problem> {
    let tables = [
        ALERTS.undecodable(catalog),
        SILENCES.undecodable(catalog),
        GROUPS.undecodable(catalog),
        ERROR_GROUPS.undecodable(catalog),
    ];
    let first = tables
        .into_iter()
        .filter_map(|records| records.into_iter().next());
    let problem = |(key, error): (String, String)| {
        let tenant = tenant_of(key.split_once('/').map_or("", |(_, rest)| rest));
        (tenant, key, error)
    };
    first.map(problem).collect()
}

/// Returns the first failing rule of each group.
fn failing_rules(catalog: &Catalog) -> Vec<Problem> {
    let failing = STATUS.under(catalog, "").filter_map(|(key, status)| {
        let (at, error) = status
            .rules
            .into_iter()
            .enumerate()
            .find_map(|(at, (_, error))| Some((at, error?)))?;
        let group = GROUPS.get(catalog, key)?;
        Some((
            tenant_of(key),
            format!("{}: {}", group.namespace, group.spec.rules.get(at)?.name()),
            error,
        ))
    });
    failing.collect()
}

/// Finds unreachable nodes that store data or were the last of their role. Other nodes are ignored,
/// because every deployment replaces them.
fn lost_nodes(catalog: &Catalog) -> Vec<Problem> {
    let silent = catalog
        .nodes()
        .filter(|node| matches!(node.state(), NodeState::Unreachable | NodeState::Lost));
    let missed = silent.filter(|node| {
        node.has_role("meta")
            || catalog
                .all_partitions()
                .any(|partition| partition.replicas.contains(&node.id))
            || node
                .role_names()
                .any(|role| catalog.active_nodes(role).next().is_none())
    });
    let roles = |node: &v1::Node| {
        format!(
            "{} ({})",
            node.address,
            Vec::from_iter(node.role_names()).join(", ")
        )
    };
    missed
        .map(|node| {
            // The alert goes on under the same name while a new disk takes over.
            let name = node.former_name().unwrap_or(&node.name);
            (TenantId::default_tenant(), name.to_owned(), roles(node))
        })
        .collect()
}

fn damaged_blocks(catalog: &Catalog) -> Vec<Problem> {
    catalog
        .damaged_blocks()
        .map(|(path, what)| (TenantId::default_tenant(), path.into(), what.into()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::store::{self, with_records};

    #[test]
    fn an_alert_that_does_not_decode_raises_an_alert_until_it_is_gone() {
        let key = "bank/group/rule/7";
        let damaged = v1::Record {
            value: r#"{"active_at":"noon"}"#.into(),
            ..ALERTS.remove(key)
        };
        let checked = |catalog: Catalog| {
            let known = Known {
                undecodable: undecodable_records(&catalog),
                ..Known::default()
            };
            with_records(&catalog, check(&Site::default(), &catalog, known))
        };

        let catalog = checked(with_records(&Catalog::default(), vec![damaged]));
        let [(_, alert)] = &store::alerts(&catalog, "bank/")[..] else {
            panic!("the tenant has not exactly one alert");
        };
        assert!(alert.is_firing(now()));
        assert_eq!(alert.label("alertname"), ALERT);
        assert_eq!(alert.label("record"), "alert/bank/group/rule/7");
        assert!(alert.summary().contains("noon"), "{}", alert.summary());

        let catalog = checked(with_records(&catalog, vec![ALERTS.remove(key)]));
        assert!(store::alerts(&catalog, "bank/")[0].1.ends_at.is_some());
    }
}
