//! The volume thread's event loop. It feeds events to the instance state machine ([`node_core::instance`])
//! and performs the resulting actions in order.
//!
//! Each batch handles the queued storage node replies, session requests and timers. The resulting requests
//! are sent at its end, in one frame per node or instance.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use futures::FutureExt;
use node_core::coordinator::{Millis, Proposal};
use node_core::ids::{Incarnation, StorageId, TxnOutcome, WriterSlot};
use node_core::instance::{
    self, InstanceAction, InstanceEvent, InstanceStateMachine, LogLevel, RoundSharing, SessionRequest,
};
use node_core::quorum::{ClusterMode, Quorum};
use node_core::wire::{CachedEncoding, ChangeFeedItem, PeerIdentity, Reply, Request, Vote, Wire, WireWriter};
use node_engine::{COMMIT_TIMEOUT, Engine};
use node_fault_rules::rules::FaultRuleSet;
use node_storage::transport::Sender;
use node_tables::catalog_rows::{decode, fault_rules_key, replica_fault_key};
use node_tables::format_versions;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::apply_delay::{DelayedReply, DelayedReplyQueue};
use super::direct_connections::DirectConnections;
use super::direct_links::{DirectConnectionEvent, DirectLinkTasks};
use super::faults::{DiskFaults, ReplicaFaults};
use super::group_commit::GroupCommit;
use super::id_announcements::IdAnnouncements;
use super::links::{EVENTS_MAX, StorageLinkConfig, StorageLinkEvent, maintain_link};
use super::quorum_loss_logger::QuorumLossLogger;
use super::shared_runtime::SharedRuntime;
use super::write_trace::{WriteTraceRegistry, WriteTracer};
use super::{CommitWaiter, READ_TIMEOUT, SessionChannels, VolumeCounters, VolumeHandle, VolumeSharedState};
use crate::role::InstanceConfig;
use crate::simulated_delays::SharedSimulatedDelays;

/// Time limit for handling one batch of events.
const BATCH_TIME_MAX: Duration = Duration::from_millis(20);
const BUSY_INTERVAL: Duration = Duration::from_millis(5);
const IDLE_INTERVAL: Duration = Duration::from_millis(250);
/// Minimum interval between updates of a multi-master writer's status.
const STATUS_INTERVAL: Duration = Duration::from_millis(10);
/// How often the event loop runs while commits are queued for group commit.
const GROUP_COMMIT_INTERVAL: Duration = Duration::from_millis(1);

/// A storage node connection and its send buffer.
struct StorageConnection {
    generation: u64,
    /// The negotiated wire version.
    version: u8,
    sender: Sender<Request>,
    out: BytesMut,
}

struct VolumeDriver {
    name: String,
    /// The promotion tier last sent to the storage nodes.
    tier: u8,
    mode: ClusterMode,
    /// The writer slot in multi-master mode.
    writer_slot: WriterSlot,
    zone: Option<String>,
    requests: mpsc::UnboundedReceiver<SessionRequest<SessionChannels>>,
    status: watch::Sender<instance::VolumeStatus>,
    shared: Arc<VolumeSharedState>,
    stop: CancellationToken,
    engine: Arc<Engine>,
    machine: InstanceStateMachine<SessionChannels>,
    /// Indexed by storage node id.
    connections: Vec<Option<StorageConnection>>,
    direct: DirectConnections,
    direct_tasks: DirectLinkTasks,
    direct_events: mpsc::Receiver<DirectConnectionEvent>,
    disk_faults: DiskFaults,
    /// Reusable buffer for the state machine's actions.
    actions: Vec<InstanceAction<SessionChannels>>,
    replica_faults: ReplicaFaults,
    delayed: DelayedReplyQueue,
    tracer: WriteTracer,
    quorum_log: QuorumLossLogger,
    status_published: Instant,
    is_status_outdated: bool,
}

/// Starts the thread that communicates with the storage nodes and passes their updates to the engine. It runs
/// until its stop token is cancelled.
pub fn start(
    config: &InstanceConfig,
    incarnation: Incarnation,
    quorum: Quorum,
    engine: Arc<Engine>,
    stop: CancellationToken,
) -> std::io::Result<(Arc<VolumeHandle>, std::thread::JoinHandle<()>)> {
    let (request_sender, requests) = mpsc::unbounded_channel();
    let (status, status_out) = watch::channel(instance::VolumeStatus::default());
    let runtime = Arc::new(tokio::runtime::Builder::new_current_thread().enable_all().build()?);
    let shared = Arc::new(VolumeSharedState {
        runtime: SharedRuntime::new(&runtime),
        counters: VolumeCounters::default(),
        traces: WriteTraceRegistry::default(),
        id_announcements: IdAnnouncements::default(),
        started: Instant::now(),
        reads_until: AtomicU64::new(u64::MAX),
        read_lease_until: AtomicU64::new(0),
        volume_id: AtomicU64::new(0),
        tier: AtomicU8::new(config.tier),
        realism: SharedSimulatedDelays::default(),
        has_failed: watch::Sender::new(false),
    });
    let handle = VolumeHandle {
        requests: request_sender,
        status: status_out,
        shared: shared.clone(),
        is_single_master: config.mode == ClusterMode::SingleMaster,
        disk_faults: DiskFaults::default(),
        nodes: config.storage.len(),
    };
    let milliseconds = |time: Duration| Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX);
    let machine = instance::StateMachineConfig {
        incarnation,
        name: config.name.clone(),
        ordinal: config.ordinal,
        quorum,
        commit_timeout: milliseconds(COMMIT_TIMEOUT),
        read_timeout: milliseconds(READ_TIMEOUT),
    };
    let links = links(config, incarnation, &handle.disk_faults);
    let (direct_events_in, direct_events) = mpsc::channel(EVENTS_MAX);
    let writer_slot = WriterSlot(config.ordinal);
    let certificates = config.certificates.clone();
    let driver = VolumeDriver {
        direct: DirectConnections::default(),
        direct_tasks: DirectLinkTasks::new(
            (incarnation, writer_slot),
            certificates,
            direct_events_in,
            stop.clone(),
        ),
        direct_events,
        disk_faults: handle.disk_faults.clone(),
        writer_slot,
        machine: InstanceStateMachine::new(machine),
        connections: config.storage.iter().map(|_| None).collect(),
        actions: Vec::new(),
        replica_faults: ReplicaFaults::default(),
        delayed: DelayedReplyQueue::default(),
        tracer: WriteTracer::default(),
        quorum_log: QuorumLossLogger::new(quorum),
        status_published: Instant::now(),
        is_status_outdated: false,
        name: config.name.clone(),
        tier: config.tier,
        mode: config.mode,
        zone: config.zone.clone(),
        requests,
        status,
        shared,
        stop,
        engine,
    };
    let thread = std::thread::Builder::new().name("volume".to_owned());
    let shared = driver.shared.clone();
    let run = move || {
        let task = runtime.spawn(async {
            // Without the driver, sessions would read under leases that nothing revokes, and the exit would look clean.
            if AssertUnwindSafe(driver.run_loop(links)).catch_unwind().await.is_err() {
                std::process::abort();
            }
        });
        shared.runtime.run(&runtime, task);
    };
    Ok((Arc::new(handle), thread.spawn(run)?))
}

fn peer(config: &InstanceConfig, incarnation: Incarnation) -> PeerIdentity {
    PeerIdentity::Instance {
        name: config.name.clone(),
        ordinal: config.ordinal,
        tier: config.tier,
        incarnation,
    }
}

fn links(config: &InstanceConfig, incarnation: Incarnation, disks: &DiskFaults) -> Vec<StorageLinkConfig> {
    let peer = peer(config, incarnation);
    let link = |(node, address): (u8, &String)| StorageLinkConfig {
        node: StorageId(node),
        address: address.clone(),
        peer: peer.clone(),
        cluster: config.cluster.clone(),
        disk_faults: disks.clone(),
        certificates: config.certificates.clone(),
    };
    (0..).zip(&config.storage).map(link).collect()
}

impl VolumeDriver {
    async fn run_loop(mut self, configs: Vec<StorageLinkConfig>) {
        let (events_in, mut events) = mpsc::channel(EVENTS_MAX);
        let stop = self.stop.clone();
        let links = tokio_util::task::TaskTracker::new();
        if self.mode == ClusterMode::MultiMaster {
            self.direct_tasks.listen(configs.iter().map(|config| config.address.clone()).collect());
        }
        for config in configs {
            links.spawn(maintain_link(config, events_in.clone(), stop.clone()));
        }
        links.close();
        let mut link_events = VecDeque::new();
        let mut queued_requests = VecDeque::new();
        let mut commits = VecDeque::new();
        let mut group_commit = GroupCommit::new(self.shared.started);
        let (mut stopped, mut timer) = (pin!(stop.cancelled()), pin!(tokio::time::sleep(Duration::ZERO)));
        loop {
            // Moving the timer to an earlier time costs system calls, so an earlier deadline is left in place.
            // If the timer fires too early, the result is only an empty batch.
            let due = tokio::time::Instant::now() + self.time_to_next_batch(!commits.is_empty());
            if timer.is_elapsed() || due < timer.deadline() {
                timer.as_mut().reset(due);
            }
            let mut direct_event = None;
            if link_events.is_empty() && queued_requests.is_empty() {
                tokio::select! {
                    biased;
                    () = &mut stopped => break,
                    event = events.recv() => link_events.extend(event),
                    event = self.direct_events.recv() => direct_event = event,
                    request = self.requests.recv() => queued_requests.extend(request),
                    () = &mut timer => {}
                }
            } else {
                // Yield, because the tasks that serve the storage node connections run on this thread too.
                tokio::task::yield_now().await;
                if stop.is_cancelled() {
                    break;
                }
            }
            // Bound the queue, so that a slow thread applies backpressure to the storage nodes.
            while link_events.len() < EVENTS_MAX
                && let Ok(event) = events.try_recv()
            {
                link_events.push_back(event);
            }
            while let Ok(request) = self.requests.try_recv() {
                queued_requests.push_back(request);
            }
            // Limit the time spent on one batch of events, because heartbeats are sent only at its end. Under
            // load, the remaining events wait for the next batch.
            let end = Instant::now() + BATCH_TIME_MAX;
            self.handle_direct_events(direct_event, end);
            while let Some(event) = link_events.pop_front() {
                self.handle_link_event(event);
                if Instant::now() >= end {
                    break;
                }
            }
            self.deliver_delayed();
            while let Some(request) = queued_requests.pop_front() {
                match request {
                    SessionRequest::Commit(Proposal { bulk: None, .. }, _) => commits.push_back(request),
                    // Submit the commits that arrived before the step-down request.
                    SessionRequest::StepDown { .. } => {
                        commits
                            .drain(..)
                            .for_each(|commit| self.handle_event(InstanceEvent::Request(commit)));
                        self.handle_event(InstanceEvent::Request(request));
                    }
                    request => self.handle_event(InstanceEvent::Request(request)),
                }
                if Instant::now() >= end {
                    break;
                }
            }
            group_commit.scale = self.machine.gather_scale();
            if group_commit.should_send(commits.len(), self.machine.proposed_count(), Instant::now()) {
                commits.drain(..).for_each(|commit| self.handle_event(InstanceEvent::Request(commit)));
            }
            self.end_batch();
        }
        for node in (0..).map(StorageId).take(self.connections.len()) {
            self.handle_event(InstanceEvent::NodeDown(node));
        }
        links.wait().await;
    }

    /// Returns the time after which a batch must run even if no event arrives.
    fn time_to_next_batch(&self, has_queued_commits: bool) -> Duration {
        let interval = match self.machine.is_busy() {
            _ if has_queued_commits => GROUP_COMMIT_INTERVAL,
            true => BUSY_INTERVAL,
            false if self.is_status_outdated => STATUS_INTERVAL,
            false => IDLE_INTERVAL,
        };
        let due = self.machine.next_deadline().map(|at| at.saturating_sub(self.shared.started.elapsed()));
        due.into_iter().chain(self.time_to_next_delayed()).fold(interval, Duration::min)
    }

    /// Handles `first` and the queued events of the direct connections, until the time `end`.
    fn handle_direct_events(&mut self, mut first: Option<DirectConnectionEvent>, end: Instant) {
        if self.mode == ClusterMode::SingleMaster {
            return;
        }
        // A simulated disk fault and a write trace apply to this instance's own connections to storage.
        let has_disk_fault = self.disk_faults.is_active();
        let needs_own_round = has_disk_fault || self.shared.traces.is_requested();
        self.machine.set_round_sharing(if needs_own_round {
            RoundSharing::Never
        } else {
            RoundSharing::UnderLoad
        });
        while let Some(event) = first.take().or_else(|| self.direct_events.try_recv().ok()) {
            self.shared.id_announcements.on_event(&event, &self.engine);
            // Direct commits would bypass a simulated disk fault. When their messages are dropped, the other
            // instances fall back to the path through the storage nodes.
            if !has_disk_fault || !matches!(event, DirectConnectionEvent::Messages { .. }) {
                for event in self.direct.on_event(event) {
                    self.handle_event(InstanceEvent::DirectLink(event));
                }
            }
            if Instant::now() >= end {
                break;
            }
        }
    }

    fn handle_link_event(&mut self, event: StorageLinkEvent) {
        match event {
            StorageLinkEvent::Up { node, generation, sender, zone, volume_id } => {
                self.shared.volume_id.store(volume_id, Ordering::Release);
                let near = self.zone.as_ref() == Some(&zone);
                self.connections[usize::from(node.0)] = Some(StorageConnection {
                    generation,
                    version: sender.version(),
                    sender,
                    out: BytesMut::new(),
                });
                self.perform_action(InstanceAction::Send(node, self.attributes_request()));
                self.handle_event(InstanceEvent::NodeUp { node, near });
            }
            StorageLinkEvent::Down { node, generation, connection } => {
                if self.is_current_connection(node, generation) {
                    self.handle_event(InstanceEvent::NodeDown(node));
                }
                // Close the connection only after the state machine has handled the disconnect, because
                // closing makes the storage node release this instance's lease.
                drop(connection);
            }
            StorageLinkEvent::Replies { node, generation, replies } => {
                if self.is_current_connection(node, generation) {
                    let at_once = self.delayed.is_empty() && self.simulated_lag().is_zero();
                    for reply in replies {
                        if let Reply::Voted { txn, vote } = &reply {
                            self.tracer.on_vote(node, *txn, *vote == Vote::Accept);
                        }
                        let reply = match at_once {
                            true => Some(reply),
                            false => self.delayed.delay(node, generation, reply, Instant::now()),
                        };
                        if let Some(reply) = reply {
                            self.handle_event(InstanceEvent::NodeReply(node, reply));
                        }
                    }
                }
            }
        }
    }

    /// Returns the simulated replica lag. It is zero for the writer, and for an instance that may be promoted
    /// next and must be up to date.
    fn simulated_lag(&self) -> Duration {
        let lag = self.shared.realism.lag();
        if lag.is_zero() {
            return lag;
        }
        let status = self.status.borrow();
        let follows = status.writer_slot.is_none() && !status.acquiring && status.writer.is_some();
        if follows && self.mode == ClusterMode::SingleMaster { lag } else { Duration::ZERO }
    }

    /// Returns the time until the next delayed reply is due.
    fn time_to_next_delayed(&self) -> Option<Duration> {
        if self.delayed.is_empty() {
            None
        } else {
            self.delayed.time_until_next_due(self.simulated_lag(), Instant::now())
        }
    }

    fn deliver_delayed(&mut self) {
        if self.delayed.is_empty() {
            return;
        }
        let (lag, now) = (self.simulated_lag(), Instant::now());
        while let Some(DelayedReply { node, generation, reply, .. }) = self.delayed.pop_due(lag, now) {
            if self.is_current_connection(node, generation) {
                self.handle_event(InstanceEvent::NodeReply(node, reply));
            }
        }
    }

    fn is_current_connection(&self, node: StorageId, generation: u64) -> bool {
        let connection = self.connections[usize::from(node.0)].as_ref();
        connection.is_some_and(|connection| connection.generation == generation)
    }

    fn handle_event(&mut self, event: InstanceEvent<SessionChannels>) {
        let mut actions = std::mem::take(&mut self.actions);
        self.machine.step(event, self.shared.started.elapsed(), &mut actions);
        for action in actions.drain(..) {
            self.perform_action(action);
        }
        self.actions = actions;
    }

    fn perform_action(&mut self, action: InstanceAction<SessionChannels>) {
        match action {
            InstanceAction::Send(node, request) => {
                let Some(connection) = &mut self.connections[usize::from(node.0)] else { return };
                match request {
                    // Ignore a send error: the connection's own task reports that it has closed.
                    Request::Piece { .. } => drop(connection.sender.send_bulk(&request)),
                    request => {
                        request.put(&mut WireWriter::with_version(&mut connection.out, connection.version));
                    }
                }
            }
            InstanceAction::Broadcast(request) => {
                if let Request::Propose(txn) = &request
                    && (self.mode == ClusterMode::SingleMaster || txn.id.writer_slot == self.writer_slot)
                {
                    self.tracer.on_proposed(&self.shared.traces, txn);
                }
                let mut request = CachedEncoding::new(&request);
                for connection in self.connections.iter_mut().flatten() {
                    connection.out.extend_from_slice(&request.encode_for_version(connection.version));
                }
            }
            InstanceAction::SendToInstance(to, message) => self.direct.queue(to, &message),
            InstanceAction::Dial(targets) => self.direct_tasks.dial(targets),
            InstanceAction::Decided(txn, outcome) => {
                self.tracer.on_decided(&self.shared.traces, txn, outcome == TxnOutcome::Commit);
            }
            InstanceAction::Close(node) => {
                if let Some(connection) = self.connections[usize::from(node.0)].take() {
                    connection.sender.close();
                }
            }
            InstanceAction::Apply(items) => {
                let catalog = self.engine.catalog_version();
                self.engine.apply(&items);
                self.shared.traces.record_applied(&items);
                let is_replica =
                    self.mode == ClusterMode::SingleMaster && self.machine.writer_slot().is_none();
                if is_replica && self.shared.realism.batches_feed() {
                    self.shared.runtime.poll_if_busy();
                }
                if self.engine.catalog_version() != catalog {
                    self.follow_fault_requests(&items);
                }
            }
            InstanceAction::Reset(at) => self.engine.reset(&at),
            // The cluster-wide oldest snapshot is irrelevant here: the engine keeps old row versions only for
            // its own snapshots.
            InstanceAction::LowWater(_) => {}
            InstanceAction::UndecidedCommits(exist) => self.engine.set_has_undecided_commits(exist),
            InstanceAction::ExpireSnapshots(through) => self.engine.expire_snapshots(&through),
            InstanceAction::Purging => self.engine.begin_purging(),
            InstanceAction::ReadsUntil(until) => self.shared.reads_until.store(until, Ordering::Release),
            InstanceAction::ReadLeaseUntil(until) => {
                self.shared.read_lease_until.store(until, Ordering::Release)
            }
            InstanceAction::WriterSlot(Some(stream)) => self.engine.set_writer_slot(Some(stream.writer_slot)),
            InstanceAction::WriterSlot(None) => self.engine.fence(),
            InstanceAction::Respond(response) => self.respond(response),
            InstanceAction::Log(LogLevel::Info, message, details) => info!(details, "{message}"),
            InstanceAction::Log(LogLevel::Warn, message, details) => warn!(details, "{message}"),
        }
    }

    /// Sends a response to its session, which may have stopped waiting.
    fn respond(&self, response: instance::SessionResponse<SessionChannels>) {
        match response {
            instance::SessionResponse::Commit(session, result) => {
                if result.is_ok() {
                    self.shared.counters.committed.fetch_add(1, Ordering::Relaxed);
                }
                match session {
                    CommitWaiter::Thread(session) => drop(session.send(result)),
                    CommitWaiter::Runtime(session) => drop(session.send(result)),
                }
            }
            instance::SessionResponse::ReadIndex(session, result) => drop(session.send(result)),
            instance::SessionResponse::BlockRead(session, result) => drop(session.send(result)),
            instance::SessionResponse::StepDown(session) => drop(session.send(())),
        }
    }

    /// Starts and ends the simulated faults that the catalog changes request.
    fn follow_fault_requests(&mut self, items: &[ChangeFeedItem]) {
        let transactions = items.iter().filter_map(|item| match item {
            ChangeFeedItem::Commit(txn) => Some(txn),
            ChangeFeedItem::Advance { .. } => None,
        });
        for write in transactions.flat_map(|txn| &txn.writes) {
            if write.key == replica_fault_key() {
                self.replica_faults.on_row(write.height(), write.value.as_ref(), &self.name);
            } else if write.key == fault_rules_key()
                && write
                    .value
                    .as_ref()
                    .is_some_and(|row| decode::<FaultRuleSet>(row).is_ok_and(|set| set.rules.is_empty()))
            {
                self.disk_faults.clear();
            }
        }
    }

    /// Returns the request that sends this instance's attributes after the handshake.
    fn attributes_request(&self) -> Request {
        Request::InstanceAttributes { tier: self.tier, reads: format_versions::MAX_SUPPORTED }
    }

    /// Broadcasts the promotion tier if it has changed.
    fn sync_promotion_tier(&mut self) {
        let now = self.shared.tier.load(Ordering::Relaxed);
        if std::mem::replace(&mut self.tier, now) != now {
            self.perform_action(InstanceAction::Broadcast(self.attributes_request()));
        }
    }

    fn end_batch(&mut self) {
        self.sync_promotion_tier();
        let (min_ms, max_ms) = self.shared.realism.failover();
        self.machine.set_failover_delay(min_ms, max_ms);
        if let Some(request) = self.replica_faults.poll(self.machine.applied(), &self.name) {
            self.handle_event(InstanceEvent::Request(request));
        }
        if self.replica_faults.is_failing() {
            self.handle_event(InstanceEvent::SuspendFeed);
        }
        let low = self.engine.low_water_mark();
        self.handle_event(InstanceEvent::EndOfBatch { low: low.clone() });
        self.send_queued();
        self.engine.purge(&low);
        let counters = &self.shared.counters;
        counters.reproposed.store(self.machine.reproposal_count(), Ordering::Relaxed);
        counters.relayed.store(self.machine.relayed_count(), Ordering::Relaxed);
        counters.direct_links.store(self.machine.direct_link_count() as u64, Ordering::Relaxed);
        self.publish_status();
    }

    fn publish_status(&mut self) {
        // The status describes every instance, and with many writers each instance runs a batch for every commit.
        let is_writer = self.machine.writer_slot().is_some() && self.status.borrow().writer_slot.is_some();
        self.is_status_outdated = self.mode == ClusterMode::MultiMaster
            && is_writer
            && self.status_published.elapsed() < STATUS_INTERVAL;
        if self.is_status_outdated {
            return;
        }
        self.status_published = Instant::now();
        let status = self.machine.status();
        self.quorum_log.update(status.nodes_up);
        if status.has_failed != self.status.borrow().has_failed {
            self.shared.has_failed.send_replace(status.has_failed);
        }
        self.status.send_if_modified(|old| {
            let changed = *old != status;
            *old = status;
            changed
        });
    }

    fn send_queued(&mut self) {
        let mut frames = self.direct.send_queued();
        for one in self.connections.iter_mut().flatten().filter(|one| !one.out.is_empty()) {
            let bytes = one.out.split();
            // Ignore a send error: the connection's own task reports that it has closed. Unsent requests are
            // repeated on the next connection.
            let _ = one.sender.send_encoded(one.version, &bytes);
            frames += 1;
        }
        self.shared.counters.frames_sent.fetch_add(frames, Ordering::Relaxed);
    }
}
