//! Permits limit how many queries run at once. They are shared fairly, so that no tenant can starve
//! another.
//!
//! A released permit goes to the tenant with the fewest running queries. On a tie, the least
//! recently served tenant wins. So no tenant gets more than its share while others wait. Running
//! queries are never preempted, and may all belong to one tenant. A few extra permits are therefore
//! reserved for tenants with no running query.
//!
//! The spare permits come on top of `query.concurrent`.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::sync::{Arc, LazyLock};

use bonghwa_model::{TenantId, TenantLabels};
use parking_lot::Mutex;
use prometheus::{IntGauge, IntGaugeVec, opts};
use tokio::sync::oneshot;

use crate::QueryError;

/// The maximum number of waiting queries per tenant. Further queries are refused at once.
const MOST_WAITING: usize = 800;
/// For this many permits, one extra permit is reserved for tenants with no running query.
const KEPT_OF: usize = 4;

static WAITING: LazyLock<IntGaugeVec> = LazyLock::new(|| {
    let opts = opts!(
        "bonghwa_queries_waiting",
        "Queries that wait for a turn, by tenant"
    );
    match IntGaugeVec::new(opts, &["tenant"]) {
        Ok(metric) => {
            // Registration fails only for a duplicate name, and only this file uses these names.
            let _ = prometheus::register(Box::new(metric.clone()));
            metric
        }
        Err(error) => unreachable!("metric names are constants of this file: {error}"),
    }
});

static RUNNING: LazyLock<IntGauge> = LazyLock::new(|| {
    match IntGauge::with_opts(opts!("bonghwa_queries_running", "Queries that run now")) {
        Ok(gauge) => {
            let _ = prometheus::register(Box::new(gauge.clone()));
            gauge
        }
        Err(error) => unreachable!("metric names are constants of this file: {error}"),
    }
});

/// The permits of one engine.
pub(crate) struct Permits {
    /// The maximum number of concurrent queries, across all tenants.
    most: usize,
    /// Extra permits, reserved for tenants with no running query.
    kept: usize,
    labels: TenantLabels,
    line: Mutex<Line>,
}

#[derive(Default)]
struct Line {
    running: usize,
    /// Tenants with a running or waiting query.
    tenants: HashMap<TenantId, Tenant>,
    /// A logical clock. It advances when a query arrives or a permit is granted.
    count: u64,
}

struct Tenant {
    running: usize,
    /// When the tenant last got a permit, or else when it arrived.
    last: u64,
    waiting: VecDeque<Waiter>,
}

struct Waiter {
    number: u64,
    permit: oneshot::Sender<Permit>,
}

/// Allows one query to run. Dropping the permit releases it.
pub(crate) struct Permit {
    permits: Arc<Permits>,
    tenant: TenantId,
}

impl fmt::Debug for Permit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Permit")
            .field("tenant", &self.tenant)
            .finish_non_exhaustive()
    }
}

/// A granted permit, and the channel to the query that waits for it.
type Given = (oneshot::Sender<Permit>, Permit);

impl Permits {
    /// Allows `most` concurrent queries, but at least one.
    pub(crate) fn new(most: usize) -> Arc<Self> {
        let most = most.max(1);
        Arc::new(Permits {
            most,
            kept: most.div_ceil(KEPT_OF),
            labels: TenantLabels::default(),
            line: Mutex::default(),
        })
    }

    /// Returns the maximum number of concurrent queries, across all tenants.
    pub(crate) fn most(&self) -> usize {
        self.most
    }

    /// Waits for a permit. Fails at once if the tenant has too many waiting queries.
    pub(crate) async fn take(self: &Arc<Self>, tenant: &TenantId) -> Result<Permit, QueryError> {
        let (sender, permit) = oneshot::channel();
        let number = self.line_up(tenant, sender)?;
        let _place = Place {
            permits: self,
            tenant,
            number,
        };
        // The sender stays in the queue until it is used.
        permit
            .await
            .map_err(|_| QueryError::Internal("a query lost its place in the line".into()))
    }

    fn line_up(
        self: &Arc<Self>,
        tenant: &TenantId,
        permit: oneshot::Sender<Permit>,
    ) -> Result<u64, QueryError> {
        let mut line = self.line.lock();
        line.count += 1;
        let number = line.count;
        let of_tenant = line
            .tenants
            .entry(tenant.clone())
            .or_insert_with(|| Tenant {
                running: 0,
                last: number,
                waiting: VecDeque::new(),
            });
        if of_tenant.waiting.len() >= MOST_WAITING {
            return Err(QueryError::Queue {
                tenant: tenant.to_string(),
                waiting: MOST_WAITING,
            });
        }
        of_tenant.waiting.push_back(Waiter { number, permit });
        self.count_waiting(tenant, 1);
        let given = self.give(&mut line);
        drop(line);
        send(given);
        Ok(number)
    }

    /// Grants the free permits to the next waiting queries.
    fn give(self: &Arc<Self>, line: &mut Line) -> Vec<Given> {
        let mut given = Vec::new();
        loop {
            let waiting = line
                .tenants
                .iter_mut()
                .filter(|(_, tenant)| !tenant.waiting.is_empty());
            let Some((id, tenant)) =
                waiting.min_by_key(|(_, tenant)| (tenant.running, tenant.last))
            else {
                break;
            };
            let most = if tenant.running == 0 {
                self.most + self.kept
            } else {
                self.most
            };
            if line.running >= most {
                break;
            }
            let Some(waiter) = tenant.waiting.pop_front() else {
                break;
            };
            line.running += 1;
            line.count += 1;
            tenant.running += 1;
            tenant.last = line.count;
            self.count_waiting(id, -1);
            RUNNING.inc();
            given.push((
                waiter.permit,
                Permit {
                    permits: self.clone(),
                    tenant: id.clone(),
                },
            ));
        }
        given
    }

    fn count_waiting(&self, tenant: &TenantId, by: i64) {
        WAITING
            .with_label_values(&[&self.labels.of(tenant)])
            .add(by);
    }
}

/// Must be called without the lock: a permit whose receiver is gone is released, and that takes the
/// lock.
fn send(given: Vec<Given>) {
    for (sender, permit) in given {
        let _ = sender.send(permit);
    }
}

impl Line {
    fn forget_if_idle(&mut self, id: &TenantId) {
        if self
            .tenants
            .get(id)
            .is_some_and(|tenant| tenant.running == 0 && tenant.waiting.is_empty())
        {
            self.tenants.remove(id);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut line = self.permits.line.lock();
        line.running -= 1;
        RUNNING.dec();
        if let Some(tenant) = line.tenants.get_mut(&self.tenant) {
            tenant.running -= 1;
        }
        line.forget_if_idle(&self.tenant);
        let given = self.permits.give(&mut line);
        drop(line);
        send(given);
    }
}

/// A query's place in the queue. Dropping it removes the query from the queue.
struct Place<'a> {
    permits: &'a Permits,
    tenant: &'a TenantId,
    number: u64,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut line = self.permits.line.lock();
        let Some(tenant) = line.tenants.get_mut(self.tenant) else {
            return;
        };
        // The queue is sorted by number.
        let Ok(at) = tenant
            .waiting
            .binary_search_by_key(&self.number, |waiter| waiter.number)
        else {
            return;
        };
        tenant.waiting.remove(at);
        self.permits.count_waiting(self.tenant, -1);
        line.forget_if_idle(self.tenant);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use bonghwa_cluster::seam;
    use futures::FutureExt;
    use futures::future::BoxFuture;

    use super::*;

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).unwrap()
    }

    type Waits = BoxFuture<'static, Result<Permit, QueryError>>;

    /// Queues one query for each listed tenant, in order.
    fn line_up(permits: &Arc<Permits>, tenants: &str) -> Vec<(char, Waits)> {
        let take = |name: char| {
            let (permits, tenant) = (permits.clone(), tenant(&name.to_string()));
            let mut waits = async move { permits.take(&tenant).await }.boxed();
            // The first poll queues the query. If it gets a permit at once, it keeps the permit.
            match waits.as_mut().now_or_never() {
                Some(permit) => (name, futures::future::ready(permit).boxed()),
                None => (name, waits),
            }
        };
        tenants.chars().map(take).collect()
    }

    /// Removes and returns the queries that have got a permit.
    fn begun(waits: &mut Vec<(char, Waits)>) -> (String, Vec<Permit>) {
        let mut names = String::new();
        let mut permits = Vec::new();
        waits.retain_mut(|(name, wait)| match wait.as_mut().now_or_never() {
            Some(permit) => {
                names.push(*name);
                permits.push(permit.unwrap());
                false
            }
            None => true,
        });
        (names, permits)
    }

    #[tokio::test]
    async fn a_lone_tenant_has_all_turns_in_the_order_of_arrival() {
        let permits = Permits::new(4);
        let mut waits = line_up(&permits, "aaaaaa");
        let (names, mut running) = begun(&mut waits);
        assert_eq!(names, "aaaa", "and not those that are kept for others");
        running.pop();
        assert_eq!(begun(&mut waits).0, "a");
    }

    #[tokio::test]
    async fn the_first_query_of_a_tenant_does_not_wait_for_anothers() {
        let permits = Permits::new(8);
        let mut waits = line_up(&permits, &"a".repeat(50));
        let (_, running) = begun(&mut waits);
        assert_eq!(running.len(), 8);
        let mut others = line_up(&permits, "bbcd");
        let (names, kept) = begun(&mut others);
        assert_eq!(
            names, "bc",
            "a query of each, as far as the two that are kept go"
        );
        assert_eq!(
            begun(&mut others).0,
            "",
            "a second of b is for a turn that all may have"
        );
        drop(kept);
        assert_eq!(begun(&mut others).0, "bd", "none of them ran any more");
        drop(running);
        assert_eq!(begun(&mut waits).0, "aaaaaaaa");
    }

    #[tokio::test]
    async fn turns_go_to_those_who_run_the_fewest_and_else_go_round() {
        let permits = Permits::new(3);
        let mut waits = line_up(&permits, "aaa");
        let (_, running) = begun(&mut waits);
        let mut waits = line_up(&permits, "aaabbbccc");
        let (first, kept) = begun(&mut waits);
        assert_eq!(first, "b", "the one that is kept");
        let mut order = first;
        let mut running: VecDeque<Permit> = running.into_iter().chain(kept).collect();
        for _ in 0..12 {
            // The oldest query ends.
            running.pop_front();
            let (names, begun) = begun(&mut waits);
            order.push_str(&names);
            running.extend(begun);
        }
        assert_eq!(
            order, "bcabcabca",
            "a waits until others have as few, then they go round"
        );
    }

    #[tokio::test]
    async fn whoever_leaves_the_line_takes_no_turn() {
        let permits = Permits::new(1);
        let mut waits = line_up(&permits, "a");
        let (_, running) = begun(&mut waits);
        let mut waits = line_up(&permits, "aab");
        let (names, kept) = begun(&mut waits);
        assert_eq!(names, "b");
        drop(waits.remove(0));
        drop((running, kept));
        assert_eq!(begun(&mut waits).0, "a");
        assert!(
            waits.is_empty() && permits.line.lock().tenants.is_empty(),
            "nothing is left behind"
        );
        assert_eq!(permits.line.lock().running, 0);
    }

    #[tokio::test]
    async fn a_line_has_an_end() {
        let permits = Permits::new(1);
        let mut waits = line_up(&permits, "a");
        let _running = begun(&mut waits);
        let waits = line_up(&permits, &"a".repeat(MOST_WAITING));
        let refused = permits
            .take(&tenant("a"))
            .now_or_never()
            .unwrap()
            .err()
            .unwrap();
        assert_eq!(
            refused,
            QueryError::Queue {
                tenant: "a".into(),
                waiting: MOST_WAITING
            }
        );
        assert!(
            permits.take(&tenant("b")).now_or_never().is_some(),
            "another tenant's line is its own"
        );
        drop(waits);
        assert!(
            permits.take(&tenant("a")).now_or_never().is_none(),
            "there is room to wait again"
        );
    }

    /// Two tenants send many queries that take ten seconds each. A third tenant sends one every few
    /// seconds.
    #[tokio::test(start_paused = true)]
    async fn floods_keep_nobody_waiting_for_long() {
        let permits = Permits::new(8);
        let query = |name: &'static str, takes: u64| {
            let permits = permits.clone();
            seam::spawn(async move {
                let asked = seam::now();
                let permit = permits.take(&tenant(name)).await.unwrap();
                let waited = asked.elapsed();
                seam::sleep(Duration::from_secs(takes)).await;
                drop(permit);
                waited
            })
        };
        let flood: Vec<_> = (0..400)
            .flat_map(|_| [query("a", 10), query("c", 10)])
            .collect();
        let mut longest = Duration::ZERO;
        for _ in 0..60 {
            seam::sleep(Duration::from_secs(3)).await;
            longest = longest.max(query("b", 1).join().await.unwrap());
        }
        assert_eq!(
            longest,
            Duration::ZERO,
            "a tenant that asks one thing at a time never waits for the others"
        );

        let mut waited = [Duration::ZERO; 2];
        for (at, task) in flood.into_iter().enumerate() {
            waited[at % 2] += task.join().await.unwrap();
        }
        let share = waited[0].as_secs_f64() / waited[1].as_secs_f64();
        assert!(
            (0.95..1.05).contains(&share),
            "the two that flood wait alike: {waited:?}"
        );
    }
}
