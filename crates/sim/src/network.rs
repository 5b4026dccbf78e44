//! The simulated network between the nodes. A call can be delayed, lost or blocked, or its target
//! can be down.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_seam::{self as seam, Process};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use crate::dice;
use crate::roles::Servers;
use crate::trace::Trace;

/// The connect timeout, equal to the product's default.
const CONNECT: Duration = Duration::from_secs(2);
/// The timeout of a silent connection: twice the product's keep-alive interval.
const SILENCE: Duration = Duration::from_secs(10);

/// How a call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallError {
    /// No connection could be made, so the call was not executed.
    Unreachable,
    /// The connection broke: the call may have been executed.
    Broken,
}

/// The network's latency and loss.
#[derive(Clone, Copy, Debug)]
pub struct Weather {
    /// The minimum and maximum latency.
    pub latency: (Duration, Duration),
    /// The fraction of messages whose latency is multiplied by ten.
    pub stragglers: f64,
    /// The fraction of messages whose connection breaks.
    pub loss: f64,
}

impl Default for Weather {
    fn default() -> Self {
        Weather {
            latency: (Duration::from_millis(1), Duration::from_millis(4)),
            stragglers: 0.005,
            loss: 0.0,
        }
    }
}

/// The network of a run. Nodes are known by their names; an address is a name with a port.
pub struct Network {
    state: Mutex<State>,
    trace: Arc<Trace>,
}

#[derive(Default)]
struct State {
    sites: BTreeMap<String, Site>,
    weather: Weather,
    /// The blocked links, as sender and receiver.
    cut: BTreeSet<(String, String)>,
}

/// A running process and the services that other nodes can call on it.
#[derive(Clone)]
struct Site {
    process: Arc<Process>,
    servers: Arc<Servers>,
}

/// Returns the node name in an address.
pub fn host_of(address: &str) -> &str {
    address.split_once(':').map_or(address, |(host, _)| host)
}

impl Network {
    /// Creates a network without nodes.
    pub fn new(trace: Arc<Trace>) -> Arc<Self> {
        Arc::new(Network {
            state: Mutex::default(),
            trace,
        })
    }

    /// Registers a process to receive calls under a name.
    pub fn attach(&self, name: &str, process: Arc<Process>, servers: Arc<Servers>) {
        self.state
            .lock()
            .sites
            .insert(name.to_owned(), Site { process, servers });
    }

    /// Unregisters the process with this name.
    pub fn detach(&self, name: &str) {
        self.state.lock().sites.remove(name);
    }

    /// Returns a node's services, if the node is running.
    pub fn servers(&self, name: &str) -> Option<Arc<Servers>> {
        self.state
            .lock()
            .sites
            .get(name)
            .map(|site| site.servers.clone())
    }

    /// Blocks all messages from one node to another.
    pub fn cut(&self, from: &str, to: &str) {
        self.state
            .lock()
            .cut
            .insert((from.to_owned(), to.to_owned()));
    }

    /// Undoes one [`cut`](Self::cut).
    pub fn mend(&self, from: &str, to: &str) {
        self.state
            .lock()
            .cut
            .remove(&(from.to_owned(), to.to_owned()));
    }

    /// Unblocks all links.
    pub fn mend_all(&self) {
        self.state.lock().cut.clear();
    }

    /// Sets latency and loss.
    pub fn set_weather(&self, weather: Weather) {
        self.state.lock().weather = weather;
    }

    /// Returns whether the link from one node to another is blocked.
    pub fn is_cut(&self, from: &str, to: &str) -> bool {
        self.state
            .lock()
            .cut
            .contains(&(from.to_owned(), to.to_owned()))
    }

    /// Simulates the delivery of one message. Returns false if it is lost.
    pub async fn travel(&self, from: &str, to: &str) -> bool {
        if from == to {
            return true;
        }
        let weather = self.state.lock().weather;
        let mut time = dice::between(weather.latency.0, weather.latency.1);
        if dice::chance(weather.stragglers) {
            time *= 10;
        }
        seam::sleep(time).await;
        let lost = weather.loss > 0.0 && dice::chance(weather.loss);
        !lost && !self.is_cut(from, to)
    }

    /// Runs `serve` in the target node's process, and returns its response.
    pub async fn call<T, F, Fut>(&self, from: &str, to: &str, serve: F) -> Result<T, CallError>
    where
        T: Send + 'static,
        F: FnOnce(Arc<Servers>) -> Fut + Send + 'static,
        Fut: Future<Output = T> + Send + 'static,
    {
        if !self.travel(from, to).await {
            seam::sleep(CONNECT).await;
            return Err(CallError::Unreachable);
        }
        let Some(site) = self.state.lock().sites.get(to).cloned() else {
            return Err(CallError::Unreachable);
        };
        self.trace.tick(from, to, 0);
        let (answer, answered) = oneshot::channel();
        let handler = site.process.start(async move {
            // Ignore a failure to send the response, because the caller may have stopped waiting.
            let _ = answer.send(serve(site.servers).await);
        });
        let mut hang_up = HangUp {
            network: self,
            from,
            to,
            handler: Some(handler.abort_handle()),
        };
        let answer = answered.await;
        hang_up.handler = None;
        let arrived = self.travel(to, from).await;
        self.trace.tick(to, from, arrived.into());
        match answer {
            Ok(answer) if arrived => Ok(answer),
            Ok(_) => {
                seam::sleep(SILENCE).await;
                Err(CallError::Broken)
            }
            Err(_) => Err(CallError::Broken),
        }
    }
}

/// Aborts the server's request handler when the caller drops the call, as HTTP/2 does. If the link
/// to the server is blocked, the handler keeps running.
struct HangUp<'a> {
    network: &'a Network,
    from: &'a str,
    to: &'a str,
    handler: Option<AbortHandle>,
}

impl Drop for HangUp<'_> {
    fn drop(&mut self) {
        if let Some(handler) = self.handler.take()
            && !self.network.is_cut(self.from, self.to)
        {
            handler.abort();
        }
    }
}
