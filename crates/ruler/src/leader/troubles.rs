//! The troubles that other roles have noted in the catalog, as problems for Bonghwa's own alerts.

use bonghwa_alerting::Locale;
use bonghwa_cluster::{Catalog, Trouble};
use bonghwa_model::TenantId;
use bonghwa_protocol::v1::NodeState;

use super::health::Problem;
use crate::MINUTE;

/// One kind of alert: its label, title and severity, how long its problems must last in
/// milliseconds, and its problems.
pub(super) type Kind = (&'static str, &'static str, &'static str, i64, Vec<Problem>);

/// Each trouble's severity and titles. Most have lasted a while before they are noted.
const TROUBLES: [(Trouble, &str, i64, &str, &str); 7] = [
    (
        Trouble::Flushes,
        "critical",
        0,
        "Flushes fail",
        "플러시 실패",
    ),
    (
        Trouble::Writes,
        "critical",
        0,
        "Writes are rejected",
        "쓰기 요청 거부",
    ),
    (
        Trouble::Disk,
        "warning",
        0,
        "A disk is filling up",
        "디스크 공간 부족",
    ),
    (
        Trouble::Replicas,
        "warning",
        2 * MINUTE,
        "A replica is missing",
        "복제본 누락",
    ),
    (
        Trouble::Compaction,
        "warning",
        0,
        "Compaction is behind",
        "컴팩션 지연",
    ),
    (
        Trouble::Clock,
        "warning",
        MINUTE,
        "A clock is wrong",
        "시계 오차",
    ),
    (
        Trouble::Objects,
        "warning",
        0,
        "The bucket has unknown blocks",
        "버킷에 알 수 없는 블록이 있습니다",
    ),
];

/// Returns every kind, also those without problems, so that their alerts end.
pub(super) fn kinds(catalog: &Catalog, locale: Locale, now: i64) -> Vec<Kind> {
    let mut kinds = Vec::new();
    for (trouble, severity, hold, english, korean) in TROUBLES {
        // A silent node cannot take back its note, and has an alert of its own.
        let notes = catalog
            .troubles(trouble)
            .filter(|(subject, _)| !is_silent(catalog, subject));
        let problems = notes.map(|(subject, message)| problem(subject, message.into()));
        let title = locale.pick(english, korean);
        kinds.push((trouble.as_str(), title, severity, hold, problems.collect()));
    }

    let title = locale.pick("The backup is too old", "백업이 오래되었습니다");
    kinds.push((
        "backup",
        title,
        "warning",
        MINUTE,
        Vec::from_iter(old_backup(catalog, now)),
    ));
    kinds
}

fn is_silent(catalog: &Catalog, name: &str) -> bool {
    let node = catalog.node_named(name);
    node.is_some_and(|node| matches!(node.state(), NodeState::Unreachable | NodeState::Lost))
}

fn problem(subject: &str, message: String) -> Problem {
    (TenantId::default_tenant(), subject.into(), message)
}

fn old_backup(catalog: &Catalog, now: i64) -> Option<Problem> {
    const MILLISECOND: i64 = 1_000_000;
    let claim = catalog.bucket_claim()?;
    let time = bonghwa_alerting::rfc3339(claim.backed_up_at / MILLISECOND);
    let message =
        format!("Meta has not backed itself up since {time}. The log of its leader has the error.");
    (claim.backup_overdue_at / MILLISECOND < now).then(|| problem("meta", message))
}

#[cfg(test)]
mod tests {
    use bonghwa_protocol::v1;

    use super::*;

    #[test]
    fn notes_of_running_nodes_and_an_overdue_backup_are_problems() {
        let node = |id, name: &str, state: NodeState| v1::Node {
            id,
            name: name.into(),
            state: state.into(),
            ..Default::default()
        };
        let claim = v1::BucketClaim {
            backup_overdue_at: 5_000_000_000,
            ..Default::default()
        };
        let catalog = Catalog::from_snapshot(&v1::Snapshot {
            nodes: vec![
                node(1, "a", NodeState::Active),
                node(2, "b", NodeState::Lost),
            ],
            records: vec![
                Trouble::Flushes.note("a", Some("no store".into())),
                Trouble::Flushes.note("b", Some("no store".into())),
                Catalog::bucket_claim_note(&claim),
            ],
            ..Default::default()
        });
        let subjects = |now| {
            let kinds = kinds(&catalog, Locale::default(), now).into_iter();
            let of_kind = |(label, .., problems): Kind| {
                problems
                    .into_iter()
                    .map(move |(_, subject, _)| format!("{label}={subject}"))
            };
            Vec::from_iter(kinds.flat_map(of_kind))
        };
        assert_eq!(subjects(4_000), ["flushes=a"]);
        assert_eq!(subjects(6_000), ["flushes=a", "backup=meta"]);
    }
}
