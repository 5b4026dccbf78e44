//! A simulated process: a set of tasks that are killed together and share their own wall clock.
//!
//! A task inherits the process of the task that spawned it. Processes exist only in simulations.

use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::task::{Context, Poll};

use parking_lot::Mutex;
use pin_project_lite::pin_project;
use tokio::task::{AbortHandle, JoinHandle};

thread_local! {
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
}

/// One process of a simulated cluster.
#[derive(Debug, Default)]
pub struct Process {
    tasks: Mutex<Tasks>,
    dead: AtomicBool,
    /// How far the process's wall clock is ahead of the simulation's, in nanoseconds.
    clock_error: AtomicI64,
}

#[derive(Debug, Default)]
struct Tasks {
    handles: Vec<AbortHandle>,
    /// When the list `handles` reaches this length, the handles of finished tasks are removed to
    /// limit its growth.
    prune_at: usize,
}

impl Process {
    /// Creates a process with no tasks, whose wall clock shows the simulation's exact time.
    pub fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Returns the simulated process that the calling task belongs to, if any.
    pub fn current() -> Option<Arc<Process>> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Starts a task of this process on the current Tokio runtime. If the process was killed, the
    /// task is aborted.
    pub fn start<F>(self: &Arc<Self>, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        #[allow(clippy::disallowed_methods)]
        // This crate wraps `tokio::spawn` for all other crates.
        let handle = tokio::spawn(InProcess {
            future: Some(future),
            process: self.clone(),
        });
        if self.is_dead() {
            handle.abort();
            return handle;
        }
        let mut tasks = self.tasks.lock();
        if tasks.handles.len() >= tasks.prune_at {
            tasks.handles.retain(|task| !task.is_finished());
            tasks.prune_at = tasks.handles.len() * 2 + 64;
        }
        tasks.handles.push(handle.abort_handle());
        handle
    }

    /// Aborts all tasks of the process at once, as a power cut would. None of them is polled again.
    pub fn kill(&self) {
        self.dead.store(true, Ordering::Relaxed);
        let tasks = std::mem::take(&mut self.tasks.lock().handles);
        tasks.iter().for_each(AbortHandle::abort);
    }

    /// Returns whether the process was killed.
    pub fn is_dead(&self) -> bool {
        self.dead.load(Ordering::Relaxed)
    }

    /// Sets how far the process's wall clock is ahead, in nanoseconds. A negative value puts it
    /// behind.
    pub fn set_clock_error(&self, nanos: i64) {
        self.clock_error.store(nanos, Ordering::Relaxed);
    }

    pub(crate) fn clock_error(&self) -> i64 {
        self.clock_error.load(Ordering::Relaxed)
    }
}

pin_project! {
    /// Wraps a future so that its simulated process is the current process whenever the future is
    /// polled or dropped.
    #[derive(Debug)]
    pub struct InProcess<F> {
        #[pin]
        future: Option<F>,
        process: Arc<Process>,
    }

    impl<F> PinnedDrop for InProcess<F> {
        fn drop(this: Pin<&mut Self>) {
            // Tasks spawned while the future is dropped also belong to the process.
            let mut this = this.project();
            let _entered = Entered::enter(this.process.clone());
            this.future.set(None);
        }
    }
}

impl<F: Future> Future for InProcess<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _entered = Entered::enter(this.process.clone());
        match this.future.as_pin_mut() {
            Some(future) => future.poll(cx),
            // This case cannot happen: only the wrapper's destructor sets `future` to `None`.
            None => Poll::Pending,
        }
    }
}

/// A guard that sets the thread's current process. Dropping it restores the previous process, even
/// during a panic.
struct Entered {
    before: Option<Arc<Process>>,
}

impl Entered {
    fn enter(process: Arc<Process>) -> Self {
        Entered {
            before: CURRENT.replace(Some(process)),
        }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.before.take());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;
    use std::time::Duration;

    use super::*;
    use crate::{simulate, sleep, spawn, unix_nanos};

    #[tokio::test(start_paused = true)]
    async fn a_killed_process_takes_no_further_step() {
        let _simulation = simulate(1, 0);
        let steps = Arc::new(AtomicU32::new(0));
        let process = Process::new();
        let counted = steps.clone();
        let _main = process.start(async move {
            // Killing the process must also stop this task, although it is detached and was spawned
            // by another task.
            spawn(async move {
                loop {
                    counted.fetch_add(1, Ordering::Relaxed);
                    sleep(Duration::from_secs(1)).await;
                }
            })
            .detach();
            std::future::pending::<()>().await;
        });
        sleep(Duration::from_millis(3500)).await;
        assert_eq!(steps.load(Ordering::Relaxed), 4);
        process.kill();
        sleep(Duration::from_secs(60)).await;
        assert_eq!(steps.load(Ordering::Relaxed), 4);
        assert!(process.start(async {}).await.is_err());
        // The killed task has dropped its reference to the counter.
        assert_eq!(Arc::strong_count(&steps), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_has_its_own_wall_clock() {
        let _simulation = simulate(1, 5_000);
        let process = Process::new();
        process.set_clock_error(-2_000);
        let read =
            process.start(async { (unix_nanos(), spawn(async { unix_nanos() }).join().await) });
        assert_eq!(read.await.unwrap(), (3_000, Some(3_000)));
        assert_eq!(unix_nanos(), 5_000);
    }
}
