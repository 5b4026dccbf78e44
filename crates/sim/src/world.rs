//! The state of a simulation run: the nodes and their disks, the network, the object store, and the
//! ids of the telemetry records that were sent and acked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bonghwa_cluster::node_id;
use bonghwa_ingester::IngesterOptions;
use bonghwa_replog::MemoryDisk;
use bonghwa_seam::{self as seam, Process};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use crate::bugs::Bug;
use crate::dice;
use crate::ledger::Ledger;
use crate::member::Incarnations;
use crate::network::Network;
use crate::objects::SimStore;
use crate::roles::{self, Machine, Role, Servers, Surroundings};
use crate::trace::Trace;

/// The minimum and maximum delay before a process that exited is restarted.
const RESTART_PAUSE: (Duration, Duration) =
    (Duration::from_millis(200), Duration::from_millis(2000));
/// How long a process may take to shut down cleanly before it is killed.
const STOP_PATIENCE: Duration = Duration::from_secs(30);

/// The simulated cluster and its environment.
pub struct World {
    /// The events of the run.
    pub trace: Arc<Trace>,
    /// The simulated network.
    pub network: Arc<Network>,
    /// The object store.
    pub objects: Arc<SimStore>,
    /// The sent and acked records.
    pub ledger: Ledger,
    /// The bug that the simulation injects into the product.
    pub bug: Bug,
    around: Surroundings,
    nodes: Mutex<BTreeMap<String, Node>>,
    violations: Mutex<Vec<String>>,
    violated: Notify,
    stale_reads: AtomicUsize,
    exits: mpsc::UnboundedSender<Exit>,
}

/// The settings of the roles.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The names of the meta nodes.
    pub metas: Vec<String>,
    /// The ingester's options, which decide when heads are flushed.
    pub ingester: IngesterOptions,
    /// The time after which a silent node counts as lost.
    pub lost_after: Duration,
    /// Whether blocks are compacted.
    pub compacts: bool,
}

struct Node {
    machine: Machine,
    process: Option<Arc<Process>>,
    /// How many times the node has started.
    life: u64,
    /// Whether the node stays down after its process ends.
    held: bool,
    clock_error: i64,
}

/// Reports that a process exited with an error, rather than being stopped by the simulation.
struct Exit {
    name: String,
    life: u64,
    reason: String,
}

impl World {
    /// Creates a simulated cluster without nodes, and spawns the task that restarts processes after
    /// they exit.
    pub fn new(settings: Settings, bug: Bug, print: bool) -> Arc<Self> {
        let trace = Arc::new(Trace::new(print));
        let network = Network::new(trace.clone());
        let objects = SimStore::new(trace.clone());
        let Settings {
            metas,
            ingester,
            lost_after,
            compacts,
        } = settings;
        let around = Surroundings {
            network: network.clone(),
            objects: objects.clone(),
            metas,
            ingester,
            lost_after,
            compacts,
            bug,
        };
        let (exits, ended) = mpsc::unbounded_channel();
        let world = Arc::new(World {
            trace,
            network,
            objects,
            ledger: Ledger::default(),
            bug,
            around,
            nodes: Mutex::default(),
            violations: Mutex::default(),
            violated: Notify::new(),
            stale_reads: AtomicUsize::new(0),
            exits,
        });
        seam::spawn(supervise(world.clone(), ended)).detach();
        world
    }

    /// Adds a machine with an empty disk and starts it.
    pub fn add(&self, name: &str, role: Role, zone: &str) {
        self.add_with_id(name, role, zone, node_id(name));
    }

    /// Gives a machine an empty disk, and starts it again under the same name.
    pub fn replace_disk(&self, name: &str) {
        let Some(old) = self.machine(name) else {
            return;
        };
        self.lose(name);
        self.add_with_id(
            name,
            old.role,
            &old.zone,
            node_id(&format!("{name}/{}", old.id)),
        );
    }

    /// Returns the parts of a node that survive a restart.
    pub fn machine(&self, name: &str) -> Option<Machine> {
        self.nodes.lock().get(name).map(|node| node.machine.clone())
    }

    /// Starts a node again from a copy of its data directory.
    pub fn restore(&self, copy: Machine) {
        let name = copy.name.clone();
        self.crash(&name, true);
        if let Some(node) = self.nodes.lock().get_mut(&name) {
            node.machine = copy;
        }
        self.trace
            .line(format!("{name} is restored from an old copy"));
        self.start(&name);
    }

    /// Returns the id of the disk that a machine has now.
    pub fn id(&self, name: &str) -> Option<u64> {
        self.nodes.lock().get(name).map(|node| node.machine.id)
    }

    fn add_with_id(&self, name: &str, role: Role, zone: &str, id: u64) {
        let disk = MemoryDisk::new();
        disk.set_sync_time(Duration::from_millis(1), Duration::from_millis(6));
        disk.set_lying(self.bug == Bug::LyingDisk && role == Role::Ingester);
        let (name, zone) = (name.to_owned(), zone.to_owned());
        let machine = Machine {
            id,
            role,
            name: name.clone(),
            zone,
            disk,
            incarnations: Incarnations::default(),
        };
        let node = Node {
            machine,
            process: None,
            life: 0,
            held: false,
            clock_error: 0,
        };
        self.nodes.lock().insert(name.clone(), node);
        self.start(&name);
    }

    /// Returns the names of the nodes of a role.
    pub fn names(&self, role: Role) -> Vec<String> {
        self.nodes
            .lock()
            .iter()
            .filter(|(_, node)| node.machine.role == role)
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Returns the names of all nodes.
    pub fn all_names(&self) -> Vec<String> {
        self.nodes.lock().keys().cloned().collect()
    }

    /// Returns the names of the nodes of a zone.
    pub fn in_zone(&self, zone: &str) -> Vec<String> {
        self.nodes
            .lock()
            .iter()
            .filter(|(_, node)| node.machine.zone == zone)
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Returns a node's disk.
    pub fn disk(&self, name: &str) -> Option<Arc<MemoryDisk>> {
        self.nodes
            .lock()
            .get(name)
            .map(|node| node.machine.disk.clone())
    }

    /// Starts a node's process, unless it is already running.
    pub fn start(&self, name: &str) {
        let mut nodes = self.nodes.lock();
        let Some(node) = nodes.get_mut(name).filter(|node| node.process.is_none()) else {
            return;
        };
        let process = Process::new();
        process.set_clock_error(node.clock_error);
        node.process = Some(process.clone());
        node.life += 1;
        node.held = false;
        let servers = Arc::new(Servers::default());
        self.network.attach(name, process.clone(), servers.clone());
        let (around, exits) = (self.around.clone(), self.exits.clone());
        let (machine, life) = (node.machine.clone(), node.life);
        let name = name.to_owned();
        self.trace.line(format!("{name} starts"));
        drop(process.start(async move {
            let reason = match roles::open(machine, &around, &servers).await {
                Ok(()) => servers.failed().await.to_string(),
                Err(error) => format!("{error:#}"),
            };
            // Ignore the error: reporting the exit fails only after the simulation run has ended.
            let _ = exits.send(Exit { name, life, reason });
        }));
    }

    /// Crashes a node's process. Unsynced data may be lost. With `hold`, the node stays down until
    /// it is started.
    pub fn crash(&self, name: &str, hold: bool) {
        let mut nodes = self.nodes.lock();
        let Some(node) = nodes.get_mut(name) else {
            return;
        };
        node.held = hold;
        let Some(process) = node.process.take() else {
            return;
        };
        process.kill();
        self.network.detach(name);
        let unsynced = node.machine.disk.unsynced_writes();
        let kept = dice::below(unsynced as u64 + 1) as usize;
        node.machine.disk.crash(kept);
        self.trace.line(format!(
            "{name} crashes, {kept} of {unsynced} unsynced writes survive"
        ));
    }

    /// Ends a node's process as SIGTERM does; it stays down until it is started.
    pub async fn stop(&self, name: &str) {
        let running = {
            let mut nodes = self.nodes.lock();
            let Some(node) = nodes.get_mut(name) else {
                return;
            };
            node.held = true;
            node.process.clone()
        };
        let (Some(process), Some(servers)) = (running, self.network.servers(name)) else {
            return;
        };
        self.trace.line(format!("{name} is told to stop"));
        let closing = process.start(async move { servers.close().await });
        if seam::timeout(STOP_PATIENCE, closing).await.is_err() {
            self.trace
                .line(format!("{name} does not stop in time and is killed"));
        }
        self.crash(name, true);
    }

    /// Removes a machine and its disk permanently.
    pub fn lose(&self, name: &str) {
        self.crash(name, true);
        self.nodes.lock().remove(name);
        self.trace.line(format!("{name} is lost for good"));
    }

    /// Sets by how many nanoseconds a node's wall clock is wrong.
    pub fn set_clock_error(&self, name: &str, nanos: i64) {
        let mut nodes = self.nodes.lock();
        let Some(node) = nodes.get_mut(name) else {
            return;
        };
        node.clock_error = nanos;
        if let Some(process) = &node.process {
            process.set_clock_error(nanos);
        }
    }

    /// Records a violated invariant.
    pub fn violation(&self, what: String) {
        self.trace.line(format!("VIOLATION: {what}"));
        self.violations.lock().push(what);
        self.violated.notify_one();
    }

    /// Waits for the first violation.
    pub async fn violated(&self) {
        self.violated.notified().await;
    }

    /// Records a query that missed records because of a stale catalog.
    pub fn stale_read(&self, what: String) {
        self.trace.line(format!("stale read: {what}"));
        self.stale_reads.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of queries that missed records because of a stale catalog.
    pub fn stale_reads(&self) -> usize {
        self.stale_reads.load(Ordering::Relaxed)
    }

    /// Returns the violations so far.
    pub fn violations(&self) -> Vec<String> {
        self.violations.lock().clone()
    }
}

/// Restarts processes that exited by themselves, as an orchestrator such as Kubernetes does.
async fn supervise(world: Arc<World>, mut ended: mpsc::UnboundedReceiver<Exit>) {
    while let Some(Exit { name, life, reason }) = ended.recv().await {
        let held = match world.nodes.lock().get(&name) {
            Some(node) if node.life == life && node.process.is_some() => node.held,
            _ => continue,
        };
        world.trace.line(format!("{name} ends: {reason}"));
        world.crash(&name, held);
        if !held {
            let world = world.clone();
            seam::spawn(async move {
                seam::sleep(dice::between(RESTART_PAUSE.0, RESTART_PAUSE.1)).await;
                let held = world.nodes.lock().get(&name).is_none_or(|node| node.held);
                if !held {
                    world.start(&name);
                }
            })
            .detach();
        }
    }
}
