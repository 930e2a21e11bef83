//! The simulated cluster and its main loop.
//!
//! A run has three phases. First, clients work while faults are injected. Then all faults are healed, and
//! every writer must make progress within a time limit. Finally, the clients stop, the cluster becomes
//! quiescent, and the final state is checked.

mod fault_injection;
mod final_checks;
mod scripted_faults;
mod updates;

use std::collections::BTreeMap;
use std::rc::Rc;

use node_core::injected_bugs;
use node_core::instance::RoundSharing;
use node_core::quorum::{ClusterMode, Quorum};
use node_core::wire::WIRE_VERSION;
use node_tables::catalog_rows::next_table_id_key;

use crate::Random;
use crate::archive::SimArchiver;
use crate::checkpoints::{SimBaseBackup, VolumeCheckpoint};
use crate::context::SimContext;
use crate::faults::{FaultRates, SimBug};
use crate::instance::{SimInstance, Workload};
use crate::net::{IncarnationId, MS, Micros, ProcessId, SimConnection, SimEvent, SimNetwork};
use crate::oracle::{Oracle, SimReport};
use crate::storage::SimStorageNode;
use crate::traffic::TrafficCounter;

pub use updates::UpdateClient;

/// Time limit for every writer to commit after all faults have ended.
const PROGRESS_TIMEOUT: Micros = 10_000 * MS;
/// How long clients continue after recovery. No transaction may fail for lack of storage in this phase.
const HEALTHY_PHASE_MS: u64 = 300;
/// Time limit for the cluster to become quiescent after the clients have stopped.
const QUIESCENCE_TIMEOUT: Micros = 20_000 * MS;
/// Interval at which random faults may be injected.
const FAULT_TICK_INTERVAL: Micros = 20 * MS;

#[derive(Clone, Copy, Debug)]
pub struct SimConfig {
    /// Number of storage nodes: 1, 3 or 6.
    pub nodes: usize,
    pub instances: usize,
    pub mode: ClusterMode,
    pub faults: FaultRates,
    pub injected_bug: SimBug,
    /// If set, every transaction is treated as large: its writes are uploaded before the commit, in fragments
    /// of this size.
    pub fragment_bytes: Option<usize>,
    /// Whether some transactions write keys that no storage node can store.
    pub invalid_keys: bool,
    /// Clients also write and read tables that others alter, truncate and drop, which leaves dead key ranges.
    pub schema_changes: bool,
    /// Clients also lock ranges and run SERIALIZABLE transactions.
    pub range_reads: bool,
    /// When multi-master writers send their proposals through another instance.
    pub round_sharing: RoundSharing,
    /// Many clients update a few rows with autocommit statements.
    pub hot_rows: bool,
    /// Each instance has its own rows, between those of the others. Without faults, no transaction may lose a conflict.
    pub disjoint_keys: bool,
    /// With `disjoint_keys`, each instance inserts the children of the rows that the next instance updates.
    pub shared_parents: bool,
    /// Clients also increment counters under row locks, XA, named locks and table locks.
    pub counters: bool,
    /// Writes are logged, and every instance reads the binary log.
    pub binary_log: bool,
    /// In multi-master mode, `borealis_row_locks = CLUSTER`.
    pub cluster_row_locks: bool,
    /// Some processes run the previous release. A restart may upgrade or downgrade a process.
    pub mixed_versions: bool,
    /// How long clients work while faults are injected.
    pub duration_ms: u64,
    /// Whether consistent copies of the rows (checkpoints for base backups) are requested at random times.
    pub checkpoints: bool,
    /// Whether an archiver records the decided transactions for point-in-time recovery.
    pub archive: bool,
    /// Print every message.
    pub trace: bool,
}

impl SimConfig {
    /// Returns a configuration without faults.
    pub fn fault_free(nodes: usize, instances: usize, mode: ClusterMode) -> SimConfig {
        let (faults, injected_bug) = (FaultRates::default(), SimBug::None);
        SimConfig {
            nodes,
            instances,
            mode,
            faults,
            injected_bug,
            fragment_bytes: None,
            invalid_keys: false,
            schema_changes: false,
            range_reads: false,
            round_sharing: RoundSharing::UnderLoad,
            hot_rows: false,
            disjoint_keys: false,
            shared_parents: false,
            counters: false,
            binary_log: false,
            cluster_row_locks: false,
            mixed_versions: false,
            duration_ms: 0,
            checkpoints: false,
            archive: false,
            trace: false,
        }
    }
    /// Derives a random configuration from a seed.
    pub fn random(seed: u64) -> SimConfig {
        let mut random = Random::new(seed ^ 0x5eed);
        let mode = if random.chance(60) { ClusterMode::MultiMaster } else { ClusterMode::SingleMaster };
        let nodes = if random.chance(50) { 3 } else { 6 };
        let instances = random.between(1, 3) as usize;
        // Enable each fault type in only some runs, so that runs differ qualitatively.
        let mut some = |most: u64| if random.chance(45) { 1 + random.below(most) } else { 0 };
        let mut faults = FaultRates {
            message_loss: some(15),
            message_duplication: some(10),
            message_delay: some(30),
            node_crash: some(40),
            blackout: some(6),
            instance_crash: some(25),
            instance_shutdown: some(15),
            partition: some(80),
            connection_reset: some(40),
            slow_disk: some(20),
            full_disk: some(15),
            bit_rot: some(6),
            lost_disk: some(4),
            clock_jump: some(20),
            pause: some(20),
            cpu_starvation: some(10),
            slow_link: some(20),
            long_outage: 0,
        };
        let milliseconds = random.between(1_000, 5_000);
        let invalid_keys = random.chance(10);
        let mixed_versions = random.chance(30);
        let schema_changes = random.chance(30);
        let range_reads = random.chance(40);
        let round_sharing = if random.chance(60) { RoundSharing::Always } else { RoundSharing::UnderLoad };
        let hot_rows = random.chance(10);
        let has_outages = !hot_rows && random.chance(8);
        faults.long_outage = if has_outages { 6 } else { 0 };
        let milliseconds = if has_outages { milliseconds + 6_000 } else { milliseconds };
        SimConfig {
            faults,
            // Clients of hot rows pause only briefly, so a shorter run has as many transactions.
            duration_ms: if hot_rows { milliseconds / 3 } else { milliseconds },
            invalid_keys,
            mixed_versions,
            schema_changes,
            binary_log: seed % 7 == 6,
            round_sharing,
            range_reads,
            hot_rows,
            counters: has_outages || random.chance(25),
            cluster_row_locks: random.chance(25),
            ..SimConfig::fault_free(nodes, instances, mode)
        }
    }
}

impl SimConfig {
    fn processes(&self) -> Vec<ProcessId> {
        (0..self.nodes).map(ProcessId::Node).chain((0..self.instances).map(ProcessId::Instance)).collect()
    }
}

/// Returns the process that must be running to handle the event.
fn event_target(event: &SimEvent) -> Option<ProcessId> {
    match event {
        SimEvent::Deliver(envelope) => Some(envelope.to),
        SimEvent::Node(incarnation_id, _)
        | SimEvent::InstanceTick(incarnation_id)
        | SimEvent::Connect { instance: incarnation_id, .. }
        | SimEvent::DirectLinkDown { instance: incarnation_id, .. }
        | SimEvent::Thread { instance: incarnation_id, .. } => Some(incarnation_id.process),
        SimEvent::InstanceDisconnected(link) => Some(ProcessId::Instance(link.instance)),
        SimEvent::NodeDisconnected { link, .. } => Some(ProcessId::Node(link.node)),
        SimEvent::InjectFaults
        | SimEvent::NodeStart(_)
        | SimEvent::NodeLeaves(_)
        | SimEvent::InstanceStart(_)
        | SimEvent::Resume(_) => None,
    }
}

/// A whole cluster, simulated in one thread.
pub struct Simulation {
    pub(crate) setup: SimConfig,
    quorum: Quorum,
    pub(crate) context: SimContext,
    pub(crate) nodes: Vec<SimStorageNode>,
    instances: Vec<Option<SimInstance>>,
    next_incarnation: u64,
    /// Nodes whose log is damaged but that have not detected it yet.
    corrupted_nodes: Vec<usize>,
    /// Processes that are not running at present, and their deferred events.
    suspended: BTreeMap<ProcessId, SuspendedProcess>,
    /// Processes that are starved of CPU: when the starvation ends, and the longest scheduling delay.
    cpu_starved: BTreeMap<ProcessId, (Micros, Micros)>,
    /// The random generator that decides when checkpoints are requested. It is separate from the main
    /// generator, so that the rest of the run is the same as without checkpoints.
    pub(crate) checkpoints: Option<Random>,
    pub(crate) archiver: Option<SimArchiver>,
}

/// A process that is paused or waiting for the CPU.
#[derive(Default)]
struct SuspendedProcess {
    until: Micros,
    /// Events that arrived during the suspension, in order.
    deferred_events: Vec<SimEvent>,
}

impl Simulation {
    /// Starts storage nodes with empty disks, which form a volume, and the instances.
    pub fn new(seed: u64, setup: SimConfig) -> Simulation {
        Simulation::with_wire_version(seed, setup, WIRE_VERSION)
    }

    /// Like [`Simulation::new`], but all processes support at most this wire version.
    pub fn with_wire_version(seed: u64, setup: SimConfig, version: u8) -> Simulation {
        Simulation::build(seed, setup, version, None)
    }

    /// Like [`Simulation::new`], but the disks start with the rows of a checkpoint from another simulation.
    pub fn from_checkpoint(seed: u64, setup: SimConfig, checkpoint: VolumeCheckpoint) -> Simulation {
        Simulation::build(seed, setup, WIRE_VERSION, Some(Rc::new(checkpoint)))
    }

    fn build(seed: u64, setup: SimConfig, version: u8, base_backup: Option<SimBaseBackup>) -> Simulation {
        let quorum = Quorum::new(setup.nodes, setup.mode).expect("the tests use supported volume sizes");
        let mut random = Random::new(seed);
        let mut workload = Workload::new(&mut random);
        if setup.hot_rows && setup.fragment_bytes.is_none() {
            workload.concentrate_on_hot_rows();
        }
        if let Some(bytes) = setup.fragment_bytes {
            workload.bulk_bytes = Some((0, bytes));
        }
        if setup.disjoint_keys {
            workload.divide_rows_among(setup.instances as u64);
        }
        workload.shared_parents = setup.shared_parents;
        workload.invalid_keys = setup.invalid_keys;
        workload.schema_changes = setup.schema_changes;
        workload.range_reads = setup.range_reads;
        workload.unique_rows = setup.binary_log;
        // A restored volume starts a new log, which a replica applies to the checkpoint's rows.
        workload.binary_log = setup.binary_log && !setup.checkpoints && !setup.archive;
        // A restored cluster would reuse the incarnation numbers in the lock rows.
        workload.counters = setup.counters && !setup.checkpoints && !setup.archive;
        workload.cluster_row_locks = setup.cluster_row_locks && setup.mode == ClusterMode::MultiMaster;
        workload.idle_transactions = setup.faults.long_outage > 0;
        if let Some(checkpoint) = &base_backup {
            (workload.lists, workload.padding_rows) = checkpoint.shape;
            workload.awaits_log = workload.binary_log && checkpoint.rows.contains_key(&next_table_id_key());
        }
        let mut context = SimContext {
            now: 1_000 * MS,
            random,
            net: SimNetwork::new(setup.faults),
            traffic: TrafficCounter::default(),
            oracle: Oracle::new(setup.nodes, setup.mode, workload),
            injected_bug: setup.injected_bug,
            round_sharing: setup.round_sharing,
            trace: setup.trace,
            mixed_versions: setup.mixed_versions.then(|| Random::new(seed ^ 0x0dd)),
            versions: setup.processes().into_iter().map(|process| (process, version)).collect(),
        };
        context.net.one_queue = setup.injected_bug == SimBug::HeartbeatBehindBulk;
        context.log(|| format!("{setup:?}"));
        let nodes = (0..setup.nodes).map(|index| SimStorageNode::new(index, quorum, &mut context)).collect();
        let instances = (0..setup.instances).map(|_| None).collect();
        let mut simulation = Simulation {
            setup,
            quorum,
            context,
            nodes,
            instances,
            next_incarnation: 1,
            corrupted_nodes: Vec::new(),
            suspended: BTreeMap::new(),
            cpu_starved: BTreeMap::new(),
            checkpoints: setup.checkpoints.then(|| Random::new(seed ^ 0x0c07)),
            archiver: setup.archive.then(|| SimArchiver::new(seed)),
        };
        if let Some(checkpoint) = &base_backup {
            simulation.context.oracle.bootstrap_from(checkpoint);
            simulation.nodes.iter_mut().for_each(|node| node.base_backup = Some(checkpoint.clone()));
        }
        for node in &mut simulation.nodes {
            node.start(&mut simulation.context);
        }
        for index in 0..setup.instances {
            simulation.start_instance(index);
        }
        simulation.context.net.schedule(simulation.context.now + FAULT_TICK_INTERVAL, SimEvent::InjectFaults);
        simulation
    }

    /// Runs the simulation to the end. Panics if an invariant is violated.
    pub fn run(self) -> SimReport {
        self.run_with_checkpoint().0
    }

    /// Like [`Simulation::run`], but also returns the last checkpoint that was taken.
    pub fn run_with_checkpoint(mut self) -> (SimReport, Option<VolumeCheckpoint>) {
        let _bug_guard = match self.setup.injected_bug {
            SimBug::Core(bug) => Some(injected_bugs::inject(bug)),
            _ => None,
        };
        self.run_for(self.setup.duration_ms);
        let report = self.heal_and_check();
        (report, self.context.oracle.last_checkpoint.take())
    }

    /// Advances the simulation by this many milliseconds.
    pub fn run_for(&mut self, milliseconds: u64) {
        let end = self.context.now + milliseconds * MS;
        self.run_until(end, |_| false);
    }

    /// Advances the simulation until `end` or until the condition holds. Returns whether it holds.
    fn run_until(&mut self, end: Micros, condition: impl Fn(&Simulation) -> bool) -> bool {
        self.run_until_polling(10 * MS, end, condition)
    }

    /// Like [`Simulation::run_until`], but evaluates the condition at the given interval.
    fn run_until_polling(
        &mut self,
        every: Micros,
        end: Micros,
        condition: impl Fn(&Simulation) -> bool,
    ) -> bool {
        let mut looked = self.context.now;
        while let Some((at, event)) = self.context.net.pop() {
            if at > end {
                // Requeue the event, so that it is handled when the simulation continues.
                self.context.net.schedule(at, event);
                self.context.now = end;
                return condition(self);
            }
            self.context.now = at;
            self.dispatch(event);
            if at >= looked + every {
                looked = at;
                if condition(self) {
                    return true;
                }
            }
        }
        unreachable!("a storage node's housekeeping never ends")
    }

    fn dispatch(&mut self, event: SimEvent) {
        let Some(process) = event_target(&event) else { return self.handle_event(event) };
        let until = self.suspended_until(process);
        let waiting = self.suspended.entry(process).or_default();
        if until <= self.context.now && waiting.deferred_events.is_empty() {
            self.handle_event(event);
            return self.yield_cpu(process);
        }
        if waiting.deferred_events.is_empty() {
            self.context.net.schedule(until, SimEvent::Resume(process));
        }
        waiting.deferred_events.push(event);
    }

    /// Returns until when a process is paused or waiting for the CPU.
    fn suspended_until(&self, process: ProcessId) -> Micros {
        let paused = match process {
            ProcessId::Instance(index) => self.instances[index].as_ref().map_or(0, |one| one.paused_until),
            ProcessId::Node(_) => 0,
        };
        self.suspended.get(&process).map_or(0, |waiting| waiting.until).max(paused)
    }

    /// Resumes a process and handles its deferred events in order, unless it is still suspended.
    fn resume(&mut self, process: ProcessId) {
        let until = self.suspended_until(process);
        if until > self.context.now {
            return self.context.net.schedule(until, SimEvent::Resume(process));
        }
        let waiting = self.suspended.entry(process).or_default();
        for event in std::mem::take(&mut waiting.deferred_events) {
            self.handle_event(event);
        }
        self.yield_cpu(process);
    }

    /// Suspends a process for a random time after it has run, if it is starved of CPU.
    fn yield_cpu(&mut self, process: ProcessId) {
        let Some((until, longest)) = self.cpu_starved.get(&process).copied() else { return };
        if until <= self.context.now {
            self.cpu_starved.remove(&process);
            return;
        }
        let pause = self.context.random.below(longest);
        self.suspended.entry(process).or_default().until = self.context.now + pause;
    }

    fn handle_event(&mut self, event: SimEvent) {
        match event {
            SimEvent::Deliver(envelope) => match envelope.to {
                ProcessId::Node(node) => self.nodes[node].receive(*envelope, &mut self.context),
                ProcessId::Instance(index) => {
                    if let Some(instance) = &mut self.instances[index] {
                        instance.enter(&mut self.context, |instance, context| {
                            instance.receive(*envelope, context)
                        });
                    }
                }
            },
            SimEvent::Node(node, act) => self.with_node(node, act),
            SimEvent::NodeDisconnected { link, ended } => {
                self.nodes[link.node].on_disconnect(link, ended, &mut self.context);
            }
            SimEvent::InstanceTick(incarnation_id) => self.with_instance(incarnation_id, SimInstance::tick),
            SimEvent::Connect { instance, node } => {
                self.with_instance(instance, |instance, context| instance.connect(node, context));
            }
            SimEvent::InstanceDisconnected(link) => {
                if let Some(instance) = &mut self.instances[link.instance] {
                    instance
                        .enter(&mut self.context, |instance, context| instance.on_disconnect(link, context));
                }
            }
            SimEvent::DirectLinkDown { instance, other } => {
                self.with_instance(instance, |instance, context| {
                    instance.on_direct_link_down(other, context)
                });
            }
            SimEvent::Thread { instance, thread } => {
                self.with_instance(instance, |instance, context| instance.run_thread(thread, context));
            }
            SimEvent::InjectFaults => self.inject_random_faults(),
            SimEvent::NodeStart(node) => self.start_node(node),
            SimEvent::NodeLeaves(incarnation_id) => self.restart_for_readmission(incarnation_id),
            SimEvent::InstanceStart(index) => self.start_instance(index),
            SimEvent::Resume(process) => self.resume(process),
        }
    }

    fn with_node(
        &mut self,
        incarnation_id: IncarnationId,
        act: impl FnOnce(&mut SimStorageNode, &mut SimContext),
    ) {
        let ProcessId::Node(index) = incarnation_id.process else { return };
        let node = &mut self.nodes[index];
        if node.incarnation == incarnation_id.incarnation && node.live.is_some() {
            act(node, &mut self.context);
        }
    }

    fn with_instance(
        &mut self,
        incarnation_id: IncarnationId,
        act: impl FnOnce(&mut SimInstance, &mut SimContext),
    ) {
        let ProcessId::Instance(index) = incarnation_id.process else { return };
        if let Some(instance) =
            self.instances[index].as_mut().filter(|one| one.incarnation == incarnation_id.incarnation)
        {
            instance.enter(&mut self.context, act);
        }
    }

    // ---- starting and stopping processes ----

    /// Starts a storage node unless it is already running.
    pub fn start_node(&mut self, index: usize) {
        if self.nodes[index].live.is_none() {
            self.corrupted_nodes.retain(|corrupted_nodes| *corrupted_nodes != index);
            self.nodes[index].start(&mut self.context);
        }
    }

    fn start_instance(&mut self, index: usize) {
        if self.instances[index].is_some() {
            return;
        }
        let run = self.next_incarnation;
        self.next_incarnation += 1;
        self.context.oracle.history.instances.push(format!("instance {index}, incarnation {run}"));
        self.instances[index] = Some(SimInstance::start(index, run, self.quorum, &mut self.context));
    }

    fn restart_for_readmission(&mut self, incarnation_id: IncarnationId) {
        let ProcessId::Node(index) = incarnation_id.process else { return };
        if self.nodes[index].incarnation == incarnation_id.incarnation && self.nodes[index].live.is_some() {
            self.nodes[index].mark_lost("no peer retains the history that it missed", &mut self.context);
            self.crash_node(index, false);
            self.context.net.schedule(self.context.now + 300 * MS, SimEvent::NodeStart(index));
        }
    }

    /// Crashes a storage node's process, or its host if `power` is set. It stays down until
    /// [`Simulation::start_node`].
    pub fn crash_node(&mut self, index: usize, power: bool) {
        self.nodes[index].crash(power, &mut self.context);
        self.suspended.remove(&ProcessId::Node(index));
        self.notify_node_down(index);
    }

    /// Breaks all connections to a storage node. Each peer notices once no partition prevents that.
    fn notify_node_down(&mut self, index: usize) {
        for link in self.links().into_iter().filter(|link| link.node == index) {
            self.break_connection(link, self.context.now);
        }
        for node in self.nodes.iter_mut().filter(|node| node.index != index) {
            node.peer_down(index, &mut self.context);
        }
    }

    fn links(&self) -> Vec<SimConnection> {
        self.instances.iter().flatten().flat_map(SimInstance::links).collect()
    }

    fn break_connection(&mut self, link: SimConnection, at: Micros) {
        self.context.net.break_connection(link, at, &mut self.context.random);
    }

    /// Makes a storage node see a connection as closed before the instance notices.
    fn disconnect_at_node(&mut self, link: SimConnection) {
        self.context.net.schedule(self.context.now, SimEvent::NodeDisconnected { link, ended: false });
    }

    fn stop_instance(&mut self, index: usize) {
        let Some(mut instance) = self.instances[index].take() else { return };
        self.suspended.remove(&ProcessId::Instance(index));
        instance.abandon_sessions(&mut self.context);
        instance.close_lock_links(&mut self.context);
        instance.break_direct_links(&mut self.context);
        self.context.log(|| format!("instance {index}, incarnation {}, has exited", instance.incarnation));
        let SimContext { net, now, random, .. } = &mut self.context;
        for link in instance.links() {
            net.close_from_instance(link, *now, random);
        }
    }
}
