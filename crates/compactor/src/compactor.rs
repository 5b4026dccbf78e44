//! The compactor role: performs one run after another until its handle is dropped.

use std::sync::Arc;

use bonghwa_cluster::{ClusterView, seam};
use bonghwa_protocol::MetaClient;
use futures::{StreamExt, stream};
use tokio::sync::Mutex;

use crate::garbage::Garbage;
use crate::job::Worker;
use crate::lease::Commands;
use crate::options::nanos;
use crate::retention::{history, size};
use crate::scrub::Scrub;
use crate::{
    CompactorError, CompactorOptions, Job, RunReport, Storage, deletes, metrics, orphans, plan,
};

/// The maximum number of planning rounds per run. Flushed blocks become small blocks, and those
/// become larger ones.
const ROUNDS: usize = 8;

/// The compactor of one node.
pub struct Compactor {
    commands: Commands,
    storage: Storage,
    options: CompactorOptions,
    /// Whether the catalog had blocks when this compactor started.
    had_blocks: bool,
    /// Locked during a run.
    running: Mutex<Running>,
}

#[derive(Default)]
struct Running {
    /// The time of the last search for orphans, in Unix nanoseconds.
    searched: Option<i64>,
    garbage: Garbage,
}

impl Compactor {
    /// Creates a node's compactor. The node must be registered, because its leases depend on its
    /// state. `view` must follow the same meta. Fails if the options conflict.
    pub fn new(
        node: u64,
        meta: Arc<dyn MetaClient>,
        view: Arc<ClusterView>,
        storage: Storage,
        options: CompactorOptions,
    ) -> Result<Arc<Self>, String> {
        options.check()?;
        let commands = Commands { meta, view, node };
        Ok(Arc::new(Compactor {
            had_blocks: commands.view.current().block_count() > 0,
            commands,
            storage,
            options,
            running: Mutex::default(),
        }))
    }

    /// Runs compaction repeatedly until the future is dropped.
    pub async fn run(self: Arc<Self>) {
        futures::future::join(self.compact(), self.scrub().run()).await;
    }

    fn scrub(&self) -> Scrub<'_> {
        Scrub {
            commands: &self.commands,
            storage: &self.storage,
            options: &self.options,
        }
    }

    async fn compact(&self) {
        loop {
            seam::sleep(seam::jitter(self.options.interval)).await;
            let report = self.run_once(seam::unix_nanos()).await;
            if report != RunReport::default() {
                tracing::info!(?report, "a run of the compactor");
            }
        }
    }

    /// Does all work that is due at `now` (Unix nanoseconds). Concurrent calls run one at a time.
    pub async fn run_once(&self, now: i64) -> RunReport {
        let mut running = self.running.lock().await;
        let mut report = RunReport::default();
        let in_force = CompactorOptions {
            retention: history::in_force(&self.commands, &self.options, self.had_blocks, now).await,
            ..self.options.clone()
        };
        for _ in 0..ROUNDS {
            let jobs = plan(&self.commands.view.current(), &in_force, now);
            metrics::PLANNED.set(jobs.len() as i64);
            if jobs.is_empty() {
                break;
            }
            let done = self.round(jobs, &in_force, now).await;
            let went_on = done.jobs > 0;
            report.add(done);
            if !went_on {
                break;
            }
        }
        self.limit_size(&in_force, now, &mut report).await;
        let (commands, storage, options) = (&self.commands, &self.storage, &self.options);
        let closed = deletes::close(commands).await;
        report.deletes_closed = counted(&mut report, "closing deletes", closed);
        let collected = running
            .garbage
            .collect(commands, storage, options, now)
            .await;
        report.garbage_deleted = counted(&mut report, "deleting replaced objects", collected);
        metrics::GARBAGE.inc_by(report.garbage_deleted);
        if running
            .searched
            .is_none_or(|last| now.saturating_sub(last) >= nanos(options.orphan_interval))
        {
            let found = orphans::search(commands, storage, options, now).await;
            // Also after a failure: a long listing in every run would hold up compaction.
            running.searched = Some(now);
            report.orphans_deleted = counted(&mut report, "searching for orphans", found);
            metrics::ORPHANS.inc_by(report.orphans_deleted);
        }
        report
    }

    /// Applies the retention by size. It comes after the merges, because they shrink the blocks.
    async fn limit_size(&self, options: &CompactorOptions, now: i64, report: &mut RunReport) {
        let jobs = size::over_limit(&self.commands.view.current(), options);
        report.add(self.round(jobs, options, now).await);
        match size::short_of_space(&self.commands.view.current(), &self.storage, options).await {
            Ok(jobs) => report.add(self.round(jobs, options, now).await),
            Err(error) => {
                counted(report, "keeping space free", Err(error));
            }
        }
    }

    async fn round(&self, jobs: Vec<Job>, options: &CompactorOptions, now: i64) -> RunReport {
        let worker = Worker {
            commands: &self.commands,
            storage: &self.storage,
            options,
            now,
        };
        let running = jobs.into_iter().map(|job| {
            let worker = &worker;
            async move {
                let started = seam::now();
                let done = worker.run(&job).await;
                if let Some(path) = done.as_ref().err().and_then(CompactorError::unreadable) {
                    self.scrub().check(path).await;
                }
                metrics::JOB_SECONDS.observe(started.elapsed().as_secs_f64());
                (job, done)
            }
        });
        // Collect the futures before running them, so that the closure need not live any longer.
        let running: Vec<_> = running.collect();
        let mut done = stream::iter(running).buffer_unordered(self.options.concurrency.max(1));
        let mut report = RunReport::default();
        while let Some((job, result)) = done.next().await {
            let outcome = match &result {
                Ok(done) if done.skipped > 0 => "skipped",
                Ok(_) => "ok",
                Err(_) => "error",
            };
            metrics::JOBS
                .with_label_values(&[job.work.as_str(), outcome])
                .inc();
            match result {
                Ok(done) => {
                    metrics::BYTES_REMOVED.inc_by(done.bytes_removed);
                    metrics::BYTES_ADDED.inc_by(done.bytes_added);
                    metrics::ITEMS_DROPPED.inc_by(done.items_dropped);
                    report.add(done);
                }
                Err(error) => {
                    let blocks = job.blocks.len();
                    tracing::warn!(lease = job.lease, work = job.work.as_str(), blocks, %error, "a job failed");
                    report.errors.push(format!("{}: {error}", job.lease));
                }
            }
        }
        report
    }

    pub(crate) fn commands(&self) -> &Commands {
        &self.commands
    }
}

fn counted(report: &mut RunReport, what: &str, result: Result<u64, CompactorError>) -> u64 {
    result.unwrap_or_else(|error| {
        tracing::warn!(%error, "{what} failed");
        report.errors.push(format!("{what}: {error}"));
        0
    })
}
