//! Which tenants have data. The catalog knows the tenants of blocks, and the ingesters know the
//! tenants of heads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_model::{Signal, TenantId};
use bonghwa_protocol::IngesterClient;
use parking_lot::Mutex;

use crate::{ClusterView, seam};

/// How often the ingesters are asked for their tenants. A new tenant's first alarm may be delayed
/// by this much.
const POLL: Duration = Duration::from_secs(1);

/// The tenants that have data, as one node knows them.
pub struct StoredTenants {
    view: Arc<ClusterView>,
    ingesters: Arc<dyn IngesterClient>,
    /// The tenants seen in heads. The set only grows, so an unreachable ingester does not make a
    /// tenant vanish.
    in_heads: Mutex<BTreeSet<(Signal, TenantId)>>,
}

impl StoredTenants {
    /// Asks the ingesters for their tenants once, then keeps polling while the task lives.
    pub async fn follow(
        view: Arc<ClusterView>,
        ingesters: Arc<dyn IngesterClient>,
    ) -> (Arc<Self>, seam::Task) {
        let tenants = Arc::new(StoredTenants {
            view,
            ingesters,
            in_heads: Mutex::default(),
        });
        // An unreachable ingester must not delay startup.
        let _ = seam::timeout(POLL, tenants.poll()).await;
        let polled = tenants.clone();
        let task = seam::spawn(async move {
            loop {
                seam::sleep(POLL).await;
                polled.poll().await;
            }
        });
        (tenants, task)
    }

    /// Returns the tenants that have data of one of these signals.
    pub fn with(&self, signals: &[Signal]) -> BTreeSet<TenantId> {
        let (catalog, in_heads) = (self.view.current(), self.in_heads.lock());
        let in_heads = in_heads
            .iter()
            .filter(|(signal, _)| signals.contains(signal))
            .map(|(_, tenant)| tenant);
        signals
            .iter()
            .flat_map(|signal| catalog.tenants(*signal))
            .chain(in_heads)
            .cloned()
            .collect()
    }

    async fn poll(&self) {
        let partitions = self.ingesters.status().await.unwrap_or_default();
        let catalog = self.view.current();
        for status in partitions {
            let Some(Ok(signal)) = catalog
                .partition(&status.partition)
                .map(|p| p.model_signal())
            else {
                continue;
            };
            let tenants = status
                .tenants
                .iter()
                .filter_map(|name| TenantId::new(name).ok());
            self.in_heads
                .lock()
                .extend(tenants.map(|tenant| (signal, tenant)));
        }
    }
}
