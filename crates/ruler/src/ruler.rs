//! The ruler role: its tasks and their shared state.

use std::sync::Arc;

use bonghwa_cluster::seam;
use bonghwa_cluster::shards::{Shards, Work};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::Result;
use crate::{Data, RulerOptions, Sink, Store, leader, metrics, scheduler};

/// Describes how the rule groups are divided among the rulers.
pub(crate) const WORK: Work = Work {
    role: "ruler",
    name: "rules",
    report: |count| metrics::SHARDS.set(count.into()),
};

/// What the tasks of one ruler share.
pub(crate) struct Shared {
    pub options: RulerOptions,
    pub store: Store,
    pub data: Data,
    pub sink: Arc<dyn Sink>,
    pub stopping: watch::Sender<bool>,
}

/// The ruler of one node.
pub struct Ruler {
    shared: Arc<Shared>,
    task: Mutex<Option<seam::Task>>,
}

impl Ruler {
    /// Starts a ruler. Its receivers must be readable now, and its rule directory must exist.
    pub fn start(
        options: RulerOptions,
        store: Store,
        data: Data,
        sink: Arc<dyn Sink>,
    ) -> Result<Self> {
        let config = options
            .receivers
            .as_ref()
            .map(|receivers| receivers.load())
            .transpose()?
            .map(Arc::new);
        options
            .rules
            .as_deref()
            .map(crate::rule_files)
            .transpose()?;
        let shared = Arc::new(Shared {
            options,
            store,
            data,
            sink,
            stopping: watch::Sender::new(false),
        });
        let ruler = shared.clone();
        let task = seam::spawn(async move {
            if !ruler.wait_for_work().await {
                return;
            }
            let Store { node, meta, view } = ruler.store.clone();
            let shards = Arc::new(Shards::new(WORK, node, meta, view, ruler.options.patience));
            let tasks = [
                seam::spawn(scheduler::run(ruler.clone(), shards.owned())),
                seam::spawn(shards.clone().run()),
            ];
            leader::run(ruler, config).await;
            futures::future::join_all(tasks.map(seam::Task::stop)).await;
            shards.give_up().await;
        });
        Ok(Ruler {
            shared,
            task: Mutex::new(Some(task)),
        })
    }

    /// Finishes the notifications that are being sent, and lets another ruler take over at once.
    pub async fn stop(&self) {
        self.shared.stopping.send_replace(true);
        let task = self.task.lock().take();
        if let Some(task) = task {
            // Limit the wait, because meta or a notification provider may hang. Meta frees the
            // leases anyway once this node is unreachable.
            let _ = seam::timeout(self.shared.options.patience, task.join()).await;
        }
    }
}

impl Shared {
    /// Waits until the ruler has work. Returns false if it is stopped first. An idle ruler writes
    /// nothing, so it does not raise the cluster's feature level.
    async fn wait_for_work(&self) -> bool {
        let (mut versions, mut stopping) = (self.store.view.versions(), self.stopping.subscribe());
        tokio::select! {
            _ = versions.wait_for(|_| self.options.has_work() || self.store.view.current().records().bytes() > 0) => true,
            _ = stopping.wait_for(|stopping| *stopping) => false,
        }
    }

    pub fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }
}
