//! Simulates an instance. It runs the production state machine ([`node_core::instance`]), transaction
//! engine and cluster locks, with simulated time, connections and clients.
//!
//! Each instance has its own clock, which drifts and can jump forwards. The instance works in ticks, and gets
//! none while it is paused.

mod binary_log;
mod counters;
mod direct_links;
mod lock_host;
mod lock_links;
mod replica;
mod schema_changes;
mod schema_clients;
mod schema_tables;
mod session;
mod statements;
mod threads;
mod unique_rows;
mod volume;
mod workload;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use node_coordination::CoordinationState;
use node_coordination::cluster_locks::ClusterLockAgent;
use node_core::coordinator::Millis;
use node_core::ids::{BulkPayloadId, Incarnation, TxnOutcome, TxnStreamId, VersionVector};
use node_core::instance::{
    InstanceAction, InstanceEvent as Happening, InstanceStateMachine, SessionRequest, SessionResponse,
    StateMachineConfig,
};
use node_core::membership::DiskGenerations;
use node_core::quorum::{ClusterMode, Quorum};
use node_core::wire::{Membership, PeerIdentity, Reply, Request};
use node_engine::{Engine, EngineConfig, EngineStore};
use node_tables::format_versions::MAX_SUPPORTED;

use crate::context::SimContext;
use crate::net::{
    CONNECTIONS_PER_INCARNATION, Envelope, IncarnationId, MS, MessageBody, Micros, ProcessId, SimConnection,
    SimEvent, incarnation_of,
};
use crate::storage::storage_id;
use direct_links::SimDirectLinks;
use lock_links::SimLockLinks;
use session::SimSession;
use threads::SimThreads;
use volume::{SimReplyHandles, SimVolume};

pub(crate) use binary_log::ReceivedEvents;
pub(crate) use counters::{Protection, check_counters};
pub(crate) use replica::ReplicaRows;
pub(crate) use schema_tables::check_final_tables;
pub(crate) use workload::{Workload, decode_all_lists, parent_key};

/// Percentage of ticks in which the cache is purged.
const PURGE_PERCENT: u64 = 10;
const BUSY_TICK_INTERVAL: Micros = 5 * MS;
const IDLE_TICK_INTERVAL: Micros = 250 * MS;
/// The commit and read timeouts are shorter than in production, so that they expire within a simulation.
const COMMIT_TIMEOUT_MS: Millis = 4_000;
const READ_TIMEOUT_MS: Millis = 3_000;
const LEASE_WAIT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// An instance's local clock, which drifts and can jump forwards.
pub(crate) struct InstanceClock {
    started_at: Micros,
    /// Local microseconds per 1,000 simulated microseconds.
    rate: u64,
    pub(crate) jumped: Micros,
}

impl InstanceClock {
    /// Returns the simulated time in which this clock advances by at least `length`.
    fn simulated_length(&self, length: Duration) -> Micros {
        length.as_micros() as Micros * 1_000 / self.rate + 1
    }
    fn time(&self, now: Micros) -> Duration {
        Duration::from_micros((now - self.started_at) * self.rate / 1_000 + self.jumped)
    }
}

/// A connection to a storage node. The handshake may still be in progress.
struct StorageConnection {
    generation: u64,
    greeted: bool,
    records: BTreeMap<BulkPayloadId, PayloadTransfer>,
}

/// Progress of uploading a large transaction's data on one connection.
#[derive(Default)]
struct PayloadTransfer {
    /// How many bytes the storage node has confirmed.
    acknowledged_bytes: u64,
    /// How many bytes have been sent, as counted since the storage node was last asked how many it has.
    sent_bytes: u64,
}

impl StorageConnection {
    /// Updates the upload progress if the reply concerns the data of a large transaction.
    fn track_reply(&mut self, reply: &Reply) {
        match reply {
            Reply::Held { record, upto } => {
                self.records.entry(*record).or_default().acknowledged_bytes = *upto
            }
            Reply::Unheld { record, .. } | Reply::Lacks(record) => drop(self.records.remove(record)),
            _ => {}
        }
    }
    /// Asserts that a large transaction's data is resent only after the storage node has been asked how many
    /// bytes it has.
    fn assert_not_resent(&mut self, request: &Request) {
        let Request::Piece { record, from, bytes, .. } = request else { return };
        let sent = self.records.entry(*record).or_default();
        if bytes.is_empty() {
            return sent.sent_bytes = sent.acknowledged_bytes;
        }
        assert!(
            *from >= sent.sent_bytes,
            "{record:?} is resent from offset {from}, although {} bytes were already sent",
            sent.sent_bytes
        );
        sent.sent_bytes = from + bytes.len() as u64;
    }
}

/// One incarnation of a simulated instance.
pub(crate) struct SimInstance {
    pub(crate) index: usize,
    pub(crate) incarnation: u64,
    pub(crate) clock: InstanceClock,
    machine: InstanceStateMachine<SimReplyHandles>,
    /// Requests from sessions, queued until the next tick.
    queued_requests: Vec<SessionRequest<SimReplyHandles>>,
    mode: ClusterMode,
    threads: SimThreads,
    lock_links: SimLockLinks,
    lock_agent: Option<ClusterLockAgent>,
    /// The state that the sessions of the SQL layer share, if the workload needs it.
    coordination: Option<Arc<CoordinationState>>,
    /// The number of counter clients, schema change clients and log readers that have not stopped.
    background_clients: usize,
    /// Whether gap locks hold against all writers.
    validates_ranges: bool,
    reads_until: Millis,
    linearizable_until: Millis,
    /// The disk generations that each storage node has reported. A node's disk generation increases whenever
    /// its disk is replaced.
    reported_generations: Vec<DiskGenerations>,
    connections: Vec<Option<StorageConnection>>,
    direct: SimDirectLinks,
    generation: u64,
    /// Whether the instance has given up the writer role permanently.
    pub(crate) stepped_down: bool,
    tick_at: Micros,
    pub(crate) paused_until: Micros,
    pub(crate) engine: Arc<Engine>,
    pub(crate) sessions: Vec<SimSession>,
    /// How far the instance has applied the decided transactions, as tracked by the oracle.
    followed: VersionVector,
    /// Whether the instance is shutting down, so that its sessions start no new transactions.
    pub(crate) shutting_down: bool,
}

fn promotion_tier(index: usize) -> u8 {
    (index % 2) as u8
}

impl SimInstance {
    /// Starts or restarts the instance's process, which connects to the storage nodes and opens its clients'
    /// sessions.
    pub(crate) fn start(index: usize, run: u64, quorum: Quorum, context: &mut SimContext) -> SimInstance {
        let nodes = quorum.nodes();
        let Workload { sessions, cache_bytes, bulk_bytes, .. } = context.oracle.workload;
        let config = StateMachineConfig {
            incarnation: Incarnation(run),
            name: format!("i-{index}"),
            ordinal: index as u16,
            quorum,
            commit_timeout: COMMIT_TIMEOUT_MS,
            read_timeout: READ_TIMEOUT_MS,
        };
        let pieces = bulk_bytes.map_or(1, |(_, pieces)| pieces);
        let rate = context.random.between(990, 1_010);
        let threads = SimThreads::new(context.random.next_u64());
        let _scheduler = threads.install();
        let engine = Engine::new(EngineConfig {
            lease_wait: LEASE_WAIT_TIMEOUT,
            commit_timeout: Duration::from_millis(COMMIT_TIMEOUT_MS),
            activation_wait: LEASE_WAIT_TIMEOUT,
            ..EngineConfig::new(quorum.mode(), index as u16, cache_bytes)
        });
        let mut instance = SimInstance {
            index,
            incarnation: run,
            clock: InstanceClock { started_at: context.now, rate, jumped: 5_000 * MS },
            machine: InstanceStateMachine::new(config).with_fragment_bytes(pieces),
            queued_requests: Vec::new(),
            mode: quorum.mode(),
            threads,
            lock_links: SimLockLinks::default(),
            lock_agent: None,
            coordination: None,
            background_clients: 0,
            validates_ranges: quorum.mode() == ClusterMode::SingleMaster,
            reads_until: Millis::MAX,
            linearizable_until: 0,
            reported_generations: vec![DiskGenerations::default(); nodes],
            connections: (0..nodes).map(|_| None).collect(),
            direct: SimDirectLinks::default(),
            generation: run * CONNECTIONS_PER_INCARNATION,
            stepped_down: false,
            tick_at: Micros::MAX,
            paused_until: 0,
            engine: Arc::new(engine),
            sessions: (0..sessions).map(|_| SimSession::default()).collect(),
            followed: VersionVector::new(),
            shutting_down: false,
        };
        let incarnation_id = instance.incarnation_id();
        context.choose_wire_version(incarnation_id.process);
        instance.machine.set_round_sharing(context.round_sharing);
        instance.listen(context);
        for node in 0..nodes {
            let at = context.now + context.random.below(5 * MS);
            context.net.schedule(at, SimEvent::Connect { instance: incarnation_id, node });
        }
        context.log(|| format!("instance {index} starts as incarnation {run}"));
        instance.enter(context, SimInstance::start_threads);
        instance.schedule_tick_soon(context);
        instance
    }
    fn start_threads(&mut self, context: &mut SimContext) {
        let Workload { counters, schema_changes, binary_log, cluster_row_locks, .. } =
            context.oracle.workload;
        self.start_sessions();
        if cluster_row_locks {
            self.start_lock_client();
        }
        if binary_log {
            (0..2).for_each(|_| self.start_log_reader());
        }
        if counters {
            let state = self.start_cluster_locks();
            self.start_counter_clients(&state, cluster_row_locks);
        }
        if context.oracle.workload.awaits_log {
            self.start_restore_cleanup();
        }
        if schema_changes {
            self.start_schema_clients(context.oracle.workload.pause);
        }
    }
    fn store(&self, session: Option<usize>) -> EngineStore {
        EngineStore::new(self.engine.clone(), Arc::new(SimVolume { session }))
    }
    fn has_released_everything(&self) -> bool {
        let stats = self.engine.stats();
        stats.locked_keys + stats.lock_waiters + stats.snapshots == 0
    }
    pub(crate) fn incarnation_id(&self) -> IncarnationId {
        IncarnationId { process: ProcessId::Instance(self.index), incarnation: self.incarnation }
    }
    /// Returns the ID of the transaction stream (writer slot and epoch) to which the instance can write, if
    /// it is a writer.
    pub(crate) fn writable_stream(&self) -> Option<TxnStreamId> {
        self.machine.writer_slot()
    }
    /// Stops scheduling the instance for a while.
    pub(crate) fn pause(&mut self, milliseconds: u64, context: &SimContext) {
        self.paused_until = self.paused_until.max(context.now + milliseconds * MS);
        context.log(|| format!("instance {} is paused for {milliseconds} ms", self.index));
    }
    /// Returns the connections to storage nodes. Those still in the handshake are included, because the
    /// node's handshake reply may have arrived without being read yet.
    pub(crate) fn links(&self) -> Vec<SimConnection> {
        let link = |node: usize| {
            let generation = self.connections[node].as_ref()?.generation;
            Some(SimConnection { instance: self.index, node, generation })
        };
        (0..self.connections.len()).filter_map(link).collect()
    }
    /// Returns whether no request or transaction is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        !self.machine.is_busy()
            && self.background_clients == 0
            && self.queued_requests.is_empty()
            && self.sessions.iter().all(SimSession::is_idle)
    }
    /// Describes the work in progress, for debugging a stalled simulation.
    pub(crate) fn describe(&self) -> String {
        let busy: Vec<_> = self.sessions.iter().filter_map(|session| session.txn.as_ref()).collect();
        format!(
            "instance {} run {} {} sessions {busy:?}",
            self.index,
            self.incarnation,
            self.machine.describe()
        )
    }

    /// Schedules a tick ahead of all other events.
    pub(crate) fn schedule_tick_soon(&mut self, context: &mut SimContext) {
        self.tick_at(context.now + 20, context);
    }
    fn tick_at(&mut self, at: Micros, context: &mut SimContext) {
        if self.tick_at > at {
            self.tick_at = at;
            context.net.schedule(at, SimEvent::InstanceTick(self.incarnation_id()));
        }
    }
    /// Passes the queued session requests and the current time to the state machine. Replies from storage
    /// nodes are handled on arrival instead.
    pub(crate) fn tick(&mut self, context: &mut SimContext) {
        if context.now < self.tick_at {
            return; // This tick was superseded by one scheduled for an earlier time.
        }
        self.tick_at = Micros::MAX;
        for ask in std::mem::take(&mut self.queued_requests) {
            self.step(Happening::Request(ask), context);
        }
        let low = self.engine.low_water_mark();
        // Purge tombstones from the cache only in some ticks, so that for a deleted key some writers find a
        // tombstone and others find nothing.
        if context.random.chance(PURGE_PERCENT) {
            self.engine.purge(&low);
        }
        self.step(Happening::EndOfBatch { low }, context);
        self.dial(context);

        assert_eq!(
            *self.machine.applied(),
            self.engine.applied(),
            "the state machine and the engine disagree about the applied position"
        );
        let pause = if self.machine.is_busy() { BUSY_TICK_INTERVAL } else { IDLE_TICK_INTERVAL };
        let time = self.clock.time(context.now);
        let until_deadline =
            self.machine.next_deadline().map(|at| at.saturating_sub(time).as_micros() as Micros + 1);
        self.tick_at(context.now + until_deadline.map_or(pause, |until| until.min(pause)), context);
    }

    // ---- connections ----

    /// Opens a connection to the storage node unless one is established.
    pub(crate) fn connect(&mut self, node: usize, context: &mut SimContext) {
        if self.connections[node].as_ref().is_some_and(|connection| connection.greeted) {
            return;
        }
        let again = context.now + context.random.between(100, 400) * MS;
        context.net.schedule(again, SimEvent::Connect { instance: self.incarnation_id(), node });
        let (here, there) = (ProcessId::Instance(self.index), ProcessId::Node(node));
        let cut = |from, to| context.net.partitioned_until(from, to, context.now).is_some();
        if cut(here, there) || cut(there, here) {
            return; // The handshake fails unless messages pass in both directions.
        }
        self.generation += 1;
        let (generation, greeted, records) = (self.generation, false, BTreeMap::new());
        self.connections[node] = Some(StorageConnection { generation, greeted, records });
        let peer = PeerIdentity::Instance {
            name: format!("i-{}", self.index),
            ordinal: self.index as u16,
            tier: promotion_tier(self.index),
            incarnation: Incarnation(self.incarnation),
        };
        let request = Request::Hello { peer, cluster: "sim".to_owned() };
        self.send_on_connection(node, self.generation, request, context);
    }

    pub(crate) fn on_disconnect(
        &mut self,
        SimConnection { node, generation, .. }: SimConnection,
        context: &mut SimContext,
    ) {
        match self.connections[node].as_ref().filter(|connection| connection.generation == generation) {
            Some(StorageConnection { greeted: true, .. }) => {
                self.step(Happening::NodeDown(storage_id(node)), context)
            }
            // The next connection attempt is already scheduled.
            Some(StorageConnection { greeted: false, .. }) => self.close(node, context),
            None => {}
        }
    }

    fn close(&mut self, node: usize, context: &mut SimContext) {
        let Some(connection) = self.connections[node].take() else { return };
        let link = SimConnection { instance: self.index, node, generation: connection.generation };
        context.net.close_from_instance(link, context.now, &mut context.random);
        if connection.greeted {
            context
                .net
                .schedule(context.now + 40 * MS, SimEvent::Connect { instance: self.incarnation_id(), node });
            self.schedule_tick_soon(context);
        }
    }

    pub(crate) fn receive(&mut self, envelope: Envelope, context: &mut SimContext) {
        let ProcessId::Node(node) = envelope.from.process else {
            return self.receive_from_instance(envelope, context);
        };
        if incarnation_of(envelope.generation) != self.incarnation {
            return;
        }
        if let MessageBody::Lock(message) = envelope.body {
            return self.on_lock_message(node, Some(envelope.generation), message);
        }
        let bound = crate::net::requires_ordering(&envelope.body);
        let MessageBody::Reply(mut reply) = envelope.body else { return };
        let of = self.connections[node].as_mut().filter(|one| one.generation == envelope.generation);
        if let (Reply::Index { lease, .. }, None) = (&mut reply, &of) {
            *lease = 0; // A real connection would not deliver anything after it was closed.
        }
        if let Reply::Welcome { membership, .. } = &reply {
            if let (Membership::Member(_), Some(StorageConnection { greeted: greeted @ false, .. })) =
                (membership, of)
            {
                *greeted = true;
                self.send(
                    node,
                    Request::InstanceAttributes { tier: promotion_tier(self.index), reads: MAX_SUPPORTED },
                    context,
                );
                self.step(Happening::NodeUp { node: storage_id(node), near: false }, context);
            }
            return self.schedule_tick_soon(context);
        }
        if bound && !of.is_some_and(|connection| connection.greeted) {
            return;
        }
        self.connections[node].iter_mut().for_each(|connection| connection.track_reply(&reply));
        let uncounted = matches!(
            reply,
            Reply::Block(_) | Reply::Blocks(_) | Reply::ReadRefused { .. } | Reply::Index { .. }
        );
        if self.reported_generations[node].join(&envelope.disk_generations) != envelope.disk_generations
            && !bound
            && !uncounted
        {
            return; // Drop this outdated reply. A real connection delivers in order, so it would have arrived before the newer ones.
        }
        if self.reported_generations[node].join(&envelope.disk_generations) != self.reported_generations[node]
        {
            self.reported_generations[node] = envelope.disk_generations;
            self.step(
                Happening::NodeReply(storage_id(node), Reply::Generations(envelope.disk_generations)),
                context,
            );
        }
        context.oracle.observe_reply(&reply);
        self.step(Happening::NodeReply(storage_id(node), reply), context);
        self.schedule_tick_soon(context);
    }

    fn send(&mut self, node: usize, request: Request, context: &mut SimContext) {
        if let Some(connection) = self.connections[node].as_mut().filter(|connection| connection.greeted) {
            connection.assert_not_resent(&request);
            let generation = connection.generation;
            self.send_on_connection(node, generation, request, context);
        }
    }

    fn send_on_connection(&self, node: usize, generation: u64, request: Request, context: &mut SimContext) {
        let body = MessageBody::Request(request);
        let (to, under) = (ProcessId::Node(node), DiskGenerations::default());
        context.send(Envelope { from: self.incarnation_id(), to, generation, disk_generations: under, body });
    }

    // ---- state machine ----

    /// Queues a request for the state machine and schedules a tick.
    fn queue_request(&mut self, ask: SessionRequest<SimReplyHandles>, context: &mut SimContext) {
        self.queued_requests.push(ask);
        self.schedule_tick_soon(context);
    }
    /// Finishes in-flight commits and gives up the writer role, permanently if the instance is shutting down.
    pub(crate) fn step_down(&mut self, context: &mut SimContext) {
        self.queue_request(
            SessionRequest::StepDown { permanent: self.shutting_down, requester: self.shutting_down },
            context,
        );
    }
    /// Returns whether the writer's lease allows serving reads now.
    fn is_lease_valid(&self, context: &SimContext) -> bool {
        self.clock.time(context.now).as_millis() < u128::from(self.reads_until)
    }

    /// Returns whether the instance holds a read lease, which makes its local reads linearizable even though
    /// other instances write.
    fn has_read_lease(&self, context: &SimContext) -> bool {
        self.clock.time(context.now).as_millis() < u128::from(self.linearizable_until)
    }

    fn step(&mut self, event: Happening<SimReplyHandles>, context: &mut SimContext) {
        let mut actions = Vec::new();
        self.machine.step(event, self.clock.time(context.now), &mut actions);
        for action in actions {
            self.perform_action(action, context);
        }
    }

    fn perform_action(&mut self, action: InstanceAction<SimReplyHandles>, context: &mut SimContext) {
        match action {
            InstanceAction::Send(node, request) => {
                context.oracle.observe_request(&request);
                self.send(usize::from(node.0), request, context);
            }
            InstanceAction::Broadcast(request) => {
                context.oracle.observe_request(&request);
                for node in 0..self.connections.len() {
                    self.send(node, request.clone(), context);
                }
            }
            InstanceAction::SendToInstance(to, message) => {
                context.oracle.observe_instance_message(&message);
                self.send_to_instance(to, message, context);
            }
            InstanceAction::Dial(targets) => self.direct.targets = targets,
            InstanceAction::Decided(txn, outcome) => context.oracle.record_decision(txn, outcome),
            InstanceAction::Close(node) => self.close(usize::from(node.0), context),
            InstanceAction::Apply(items) => {
                context.oracle.check_applied_txns(&mut self.followed, &items);
                self.engine.apply(&items);
            }
            InstanceAction::Reset(at) => {
                self.engine.reset(&at);
                self.followed.join(&at);
            }
            InstanceAction::LowWater(_) => {}
            InstanceAction::UndecidedCommits(exist) => self.engine.set_has_undecided_commits(exist),
            InstanceAction::ExpireSnapshots(through) => self.engine.expire_snapshots(&through),
            InstanceAction::Purging => {
                self.engine.begin_purging();
                self.validates_ranges = true;
            }
            InstanceAction::ReadsUntil(until) => self.reads_until = until,
            InstanceAction::ReadLeaseUntil(until) => self.linearizable_until = until,
            InstanceAction::WriterSlot(Some(stream)) => {
                context.oracle.counts.writer_slots_acquired += 1;
                self.engine.set_writer_slot(Some(stream.writer_slot));
            }
            InstanceAction::WriterSlot(None) => self.engine.fence(),
            InstanceAction::Respond(SessionResponse::Commit(session, result)) => {
                if let Ok(txn) = &result {
                    context.oracle.record_decision(*txn, TxnOutcome::Commit);
                    context.oracle.acknowledged.advance(txn.writer_slot, txn.position());
                }
                session.send(result);
            }
            InstanceAction::Respond(SessionResponse::ReadIndex(session, result)) => session.send(result),
            InstanceAction::Respond(SessionResponse::BlockRead(session, result)) => session.send(result),
            InstanceAction::Respond(SessionResponse::StepDown(permanent)) => self.stepped_down |= permanent,
            InstanceAction::Log(_, what, details) => {
                context.log(|| format!("instance {}: {what}: {details}", self.index));
            }
        }
    }
}

impl Drop for SimInstance {
    fn drop(&mut self) {
        let _scheduler = self.threads.install();
        // On a fenced engine, the release of a cluster lock fails without waiting.
        self.engine.fence();
        self.threads.abort();
    }
}
