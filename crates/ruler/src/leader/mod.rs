//! The work that only one ruler may do. That ruler holds a lease, and keeps it until it stops or
//! becomes unreachable. Meta refuses the writes of a ruler that has lost the lease.

mod deliver;
mod external;
mod health;
mod investigate;
mod plan;
mod probes;
mod publish;
mod sweep;
mod troubles;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_alerting::Config;
use bonghwa_cluster::seam;
use bonghwa_model::TenantId;
use bonghwa_protocol::v1::{self, command::Kind};
use parking_lot::Mutex;

use crate::error::Result;
use crate::metrics;
use crate::ruler::{Shared, WORK};
use crate::store::LEADER;

const LEASE: &str = "rules/leader";
const SECOND: Duration = Duration::from_secs(1);

/// What the leader's tasks share.
struct Leader {
    shared: Arc<Shared>,
    /// The last valid configuration of the receivers. It applies to all tenants without their own
    /// configuration.
    config: Mutex<Option<Arc<Config>>>,
    /// The last error of each integration, and its time.
    troubles: Mutex<BTreeMap<(TenantId, String), (String, i64)>>,
}

/// Acts as the leader whenever no other ruler does, until this ruler stops.
pub(crate) async fn run(shared: Arc<Shared>, config: Option<Arc<Config>>) {
    let leader = Arc::new(Leader {
        shared,
        config: Mutex::new(config),
        troubles: Mutex::default(),
    });
    let (mut standby, mut complaints) = (publish::Publisher::default(), Complaints::default());
    while !leader.shared.is_stopping() {
        // Reload the receivers on standby too, so that they are up to date when this ruler becomes
        // the leader.
        standby.follow_receivers(&leader).await;
        if leader.is_eligible()
            && leader.is_vacant()
            && complaints.note("alarms wait", leader.acquire().await)
        {
            leader.lead().await;
        }
        seam::sleep(SECOND / 2).await;
    }
}

impl Leader {
    async fn lead(self: &Arc<Self>) {
        tracing::info!("this ruler leads: it publishes the rule files and sends the notifications");
        metrics::LEADER.set(1);
        let mut tasks = external::start(self);
        tasks.extend([
            seam::spawn(self.clone().keep_house()),
            seam::spawn(investigate::run(self.clone())),
            seam::spawn(probes::run(self.shared.clone())),
        ]);
        deliver::run(self).await;
        drop(tasks);
        metrics::LEADER.set(0);
        // Give up the leadership. Both calls have no effect if another ruler already holds the
        // lease.
        let _ = self.write(vec![LEADER.remove("")]).await;
        let release = v1::ReleaseLease {
            name: LEASE.into(),
            holder: self.shared.store.node,
        };
        let _ = self.shared.store.execute(Kind::ReleaseLease(release)).await;
    }

    /// Reloads changed files, checks Bonghwa's own health, and removes expired records.
    async fn keep_house(self: Arc<Self>) {
        let (mut publisher, mut complaints) =
            (publish::Publisher::default(), <[Complaints; 2]>::default());
        let mut undecodable = Vec::new();
        for round in 0u64.. {
            complaints[0].note(
                "the rule files are not published",
                publisher.follow(&self).await,
            );
            let catalog = self.shared.store.view.current();
            if round.is_multiple_of(60) {
                undecodable = health::undecodable_records(&catalog);
            }
            let known = health::Known {
                files: publisher.problems(),
                troubles: health::troubles(&self),
                undecodable: undecodable.clone(),
            };
            let mut records = health::check(&self.shared.options.site, &catalog, known);
            records.extend(sweep::orphans(&catalog));
            if round.is_multiple_of(60) {
                records.extend(sweep::expired(&catalog));
            }
            complaints[1].note(
                "alerts about Bonghwa are not stored",
                self.write(records).await,
            );
            seam::sleep(SECOND).await;
        }
    }

    /// Returns whether this ruler may lead. Without a configuration it would remove the other
    /// rulers' rules, so it then leads only if it is alone.
    fn is_eligible(&self) -> bool {
        let Shared { options, store, .. } = &*self.shared;
        options.has_work()
            || store
                .view
                .current()
                .nodes()
                .all(|node| node.id == store.node || !node.has_role(WORK.role))
    }

    /// Returns whether no other ruler leads.
    fn is_vacant(&self) -> bool {
        let catalog = self.shared.store.view.current();
        let other = LEADER
            .get(&catalog, "")
            .filter(|leader| *leader != self.shared.store.node);
        other.is_none_or(|leader| {
            catalog
                .active_nodes(WORK.role)
                .all(|node| node.id != leader)
        })
    }

    fn goes_on(&self) -> bool {
        !self.shared.is_stopping() && self.is_eligible() && self.is_vacant()
    }

    async fn acquire(&self) -> Result<()> {
        let store = &self.shared.store;
        // Try an empty write before taking the lease. It fails without side effects while the
        // cluster has older nodes.
        store.confirm("").await?;
        store
            .execute(Kind::AcquireLease(v1::AcquireLease {
                name: LEASE.into(),
                holder: store.node,
            }))
            .await?;
        self.write(vec![LEADER.put("", &store.node)]).await
    }

    async fn write(&self, records: Vec<v1::Record>) -> Result<()> {
        self.shared.store.write(LEASE, records).await
    }

    /// Records the result of an external call. A failure becomes an alert.
    fn report(&self, tenant: TenantId, subject: &str, trouble: Option<String>) {
        let (mut troubles, key) = (self.troubles.lock(), (tenant, subject.to_owned()));
        match trouble {
            Some(trouble) => troubles.insert(key, (trouble, crate::now())),
            None => troubles.remove(&key),
        };
    }
}

/// Logs an error only once, even if it recurs in every iteration of a loop.
#[derive(Default)]
struct Complaints(Option<String>);

impl Complaints {
    /// Logs the error if it is new. Returns whether the result is `Ok`.
    fn note(&mut self, what: &str, result: Result<(), impl std::fmt::Display>) -> bool {
        let error = result.err().map(|error| error.to_string());
        if let Some(error) = error
            .as_ref()
            .filter(|error| self.0.as_ref() != Some(*error))
        {
            tracing::warn!("{what}: {error}");
        }
        self.0 = error;
        self.0.is_none()
    }
}
