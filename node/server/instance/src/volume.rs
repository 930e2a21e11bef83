//! The instance's volume client: one thread with its own runtime communicates with all storage nodes.
//!
//! SQL threads call [`VolumeHandle`] through the [`Volume`] trait. Each call sends a request to the thread
//! and waits for the response; none arrives once the thread has exited. `node_core::instance` makes the
//! decisions. [`driver`] feeds it events and performs its actions, [`links`] maintains the connections
//! to the storage nodes and [`direct_links`] those to the other instances,
//! [`group_commit`] batches commits, and [`write_trace`] records how a single commit is decided.
//!
//! The thread drains its queues in one pass, so that proposals, votes and decisions are sent in batches. A session that
//! commits alone does this work itself ([`shared_runtime`]).

mod apply_delay;
mod direct_connections;
mod direct_links;
mod driver;
mod faults;
mod group_commit;
mod id_announcements;
mod links;
mod quorum_loss_logger;
mod shared_runtime;
mod write_trace;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use node_core::coordinator::Proposal;
use node_core::ids::{StreamPosition, TxnId, VersionVector, WriterSlot};
use node_core::instance::{ReplyHandleTypes, SessionRequest};
use node_core::txn::{BULK_BYTES_MIN, BulkPayload, estimated_encoded_size};
use node_core::wire::{BlockRequest, ReservedIds, RowBlock};
use node_engine::{CommitError, KILL_POLL, Volume};
use node_store_api::row_store::{StoreError, WriterIds};
use tokio::sync::{mpsc, oneshot, watch};

use crate::simulated_delays::{SharedSimulatedDelays, SimulatedDelays};
use crate::stats::LatencyHistogram;
use id_announcements::IdAnnouncements;
use shared_runtime::SharedRuntime;
use write_trace::WriteTraceRegistry;

pub(crate) use faults::DiskFaults;

pub use driver::start;
pub use node_core::instance::VolumeStatus;
pub use write_trace::WriteTrace;

/// Buffers larger than this are freed on a separate thread.
const INLINE_FREE_BYTES_MAX: usize = 4 << 20;
/// Timeout for reading rows, or the latest committed positions, from the storage nodes.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub struct VolumeCounters {
    pub committed: AtomicU64,
    /// Committed transactions that shared the proposal of an earlier transaction.
    pub merged: AtomicU64,
    /// Commits that were retried after a conflict with a transaction whose outcome was not yet known.
    pub reproposed: AtomicU64,
    /// Proposals that were sent through another instance, in a voting round shared with other writers.
    pub relayed: AtomicU64,
    /// Number of other instances to which a direct connection is known to work.
    pub direct_links: AtomicU64,
    /// Frames sent to storage nodes and other instances, except for those with bulk data.
    pub frames_sent: AtomicU64,
    /// Requests for the storage nodes' latest committed positions, sent for linearizable reads.
    pub read_indexes: AtomicU64,
    pub blocks: AtomicU64,
    /// The durations of successful commits.
    pub commit_latency: LatencyHistogram,
}

/// Where a session waits for the outcome of its commit.
enum CommitWaiter {
    Thread(SyncSender<Result<TxnId, CommitError>>),
    /// The session runs the volume's tasks meanwhile.
    Runtime(oneshot::Sender<Result<TxnId, CommitError>>),
}

/// The channel types on which sessions wait for the volume thread's responses.
struct SessionChannels;

impl ReplyHandleTypes for SessionChannels {
    type Commit = CommitWaiter;
    type ReadIndex = SyncSender<Result<VersionVector, String>>;
    type BlockRead = SyncSender<Result<Vec<RowBlock>, String>>;
    type StepDown = SyncSender<()>;
}

/// State shared between the volume thread and the SQL threads.
struct VolumeSharedState {
    runtime: SharedRuntime,
    counters: VolumeCounters,
    traces: WriteTraceRegistry,
    id_announcements: IdAnnouncements,
    started: Instant,
    /// The time until which the instance may serve reads, in milliseconds since `started`.
    reads_until: AtomicU64,
    /// When the multi-master read lease expires, in milliseconds since `started`. Until then, local reads are
    /// linearizable.
    read_lease_until: AtomicU64,
    /// The random ID that the storage nodes chose when they formed the volume. Set by the first connection.
    volume_id: AtomicU64,
    /// The promotion tier.
    tier: AtomicU8,
    realism: SharedSimulatedDelays,
    has_failed: watch::Sender<bool>,
}

impl VolumeSharedState {
    fn is_before_deadline(&self, until: &AtomicU64) -> bool {
        self.started.elapsed().as_millis() < u128::from(until.load(Ordering::Acquire))
    }
}

/// The SQL threads' handle to the volume thread.
pub struct VolumeHandle {
    requests: mpsc::UnboundedSender<SessionRequest<SessionChannels>>,
    status: watch::Receiver<VolumeStatus>,
    shared: Arc<VolumeSharedState>,
    /// In multi-master mode, the other writers' commits wait for this instance, so its thread must always be ready.
    is_single_master: bool,
    /// Simulated storage node faults, which affect only this instance.
    pub(crate) disk_faults: DiskFaults,
    /// Number of storage nodes.
    pub(crate) nodes: usize,
}

impl VolumeHandle {
    /// Subscribes to the volume's status.
    pub fn status(&self) -> watch::Receiver<VolumeStatus> {
        self.status.clone()
    }
    /// Subscribes to [`VolumeStatus::has_failed`] alone, which rarely changes.
    pub(crate) fn has_failed(&self) -> watch::Receiver<bool> {
        self.shared.has_failed.subscribe()
    }
    pub fn counters(&self) -> &VolumeCounters {
        &self.shared.counters
    }
    /// Returns `@@server_uuid`: the volume's ID as a version 8 UUID. A clone or a restored cluster has its own
    /// volume, and so its own UUID. The ID is known once a storage node is connected.
    pub fn server_uuid(&self) -> String {
        let id = self.shared.volume_id.load(Ordering::Acquire);
        format!("{:08x}-{:04x}-8000-8000-{:012x}", id >> 32, (id >> 16) & 0xffff, id & 0xffff)
    }
    /// Traces the votes and the decision of this instance's next write.
    pub fn trace_next_write(&self) -> oneshot::Receiver<WriteTrace> {
        self.shared.traces.subscribe()
    }
    /// Returns when this instance applied one writer's transactions up to `position`, if that time is still
    /// recorded.
    pub fn apply_time(&self, writer_slot: WriterSlot, position: StreamPosition) -> Option<SystemTime> {
        self.shared.traces.apply_time(writer_slot, position)
    }
    /// Sets the instance's promotion tier, 0 to 15.
    pub fn set_tier(&self, tier: u8) {
        self.shared.tier.store(tier, Ordering::Relaxed);
    }
    /// Sets the simulated failover time and replica lag.
    pub(crate) fn set_simulated_delays(&self, realism: &SimulatedDelays) {
        self.shared.realism.set(realism);
    }
    /// Finishes in-flight commits and gives up the writer role, waiting at most `timeout`. Unless `permanent`
    /// is set, the instance may become the writer again if no other does.
    pub fn step_down(&self, permanent: bool, timeout: Duration) {
        let _ = self
            .send_request(|requester| SessionRequest::StepDown { permanent, requester })
            .recv_timeout(timeout);
    }
    /// Notifies the volume thread that the writer is stepping down, and whether this instance is the
    /// designated successor.
    pub fn announce_successor(&self, me: bool) {
        // If the thread has exited, this instance cannot become the writer anyway.
        let _ = self.requests.send(SessionRequest::Successor { me });
        self.shared.runtime.wake_thread();
    }
    fn wait_for_read_index(
        &self,
        killed: &AtomicBool,
        is_unneeded: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        self.shared.counters.read_indexes.fetch_add(1, Ordering::Relaxed);
        let response = self.send_request(SessionRequest::ReadIndex);
        // The volume thread times out first, because it knows the reason.
        let deadline = Instant::now() + READ_TIMEOUT + Duration::from_secs(1);
        loop {
            let reason = match response.recv_timeout(KILL_POLL) {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(reason)) => reason,
                Err(_) if is_unneeded() => return Ok(()),
                Err(_) if killed.load(Ordering::Relaxed) => return Err(StoreError::Killed),
                Err(RecvTimeoutError::Timeout) if Instant::now() < deadline => continue,
                Err(_) => "no read quorum of storage nodes answered".to_owned(),
            };
            return Err(StoreError::Unavailable { reason });
        }
    }
    fn send_request<T>(
        &self,
        build: impl FnOnce(SyncSender<T>) -> SessionRequest<SessionChannels>,
    ) -> Receiver<T> {
        let (requester, response) = sync_channel(1);
        // If the thread has exited, the sender is dropped here and the receiver gets an error.
        let _ = self.requests.send(build(requester));
        self.shared.runtime.wake_thread();
        response
    }
}

/// A buffer that is freed on another thread if it is large. Freeing a gibibyte takes a large fraction of a
/// second of CPU time, which on a busy host can cost the writer its lease.
struct BackgroundDropBuffer(Bytes);

impl AsRef<[u8]> for BackgroundDropBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for BackgroundDropBuffer {
    fn drop(&mut self) {
        let bytes = std::mem::take(&mut self.0);
        if bytes.len() > INLINE_FREE_BYTES_MAX {
            // If no thread can be spawned, the buffer is freed here.
            drop(std::thread::Builder::new().name("free".to_owned()).spawn(move || drop(bytes)));
        }
    }
}

impl Volume for VolumeHandle {
    fn read_blocks(&self, request: BlockRequest) -> Result<Vec<RowBlock>, StoreError> {
        self.shared.counters.blocks.fetch_add(1, Ordering::Relaxed);
        // No timeout here: the volume thread enforces the read timeout, and extends it while the rows are
        // being applied.
        let response = self.send_request(|requester| SessionRequest::BlockRead(request, requester)).recv();
        let response = response.unwrap_or_else(|_| Err("no storage node answered the read".to_owned()));
        response.map_err(|reason| StoreError::Unavailable { reason })
    }
    fn commit(&self, mut proposal: Proposal) -> Result<TxnId, CommitError> {
        let begun = Instant::now();
        // Encode a large transaction's changes on the session's thread, because encoding takes time
        // proportional to their size and would stall the volume thread.
        if estimated_encoded_size(&proposal.writes, &proposal.checks) > BULK_BYTES_MIN {
            let record = BulkPayload::new(&proposal.writes, &proposal.checks);
            proposal.bulk =
                Some(BulkPayload { bytes: Bytes::from_owner(BackgroundDropBuffer(record.bytes)), ..record });
            (proposal.writes, proposal.checks) = (Vec::new(), Vec::new());
        }
        // No timeout here: the volume thread enforces the commit timeout, and extends it while the upload of
        // a large transaction makes progress.
        let commit = self.shared.runtime.begin_commit(self.is_single_master && proposal.bulk.is_none());
        let response = match commit.runtime() {
            Some(runtime) => {
                let (requester, response) = oneshot::channel();
                let request = SessionRequest::Commit(proposal, CommitWaiter::Runtime(requester));
                runtime.block_on(async {
                    // Inside the runtime, waking the driver's task needs no system call.
                    let _ = self.requests.send(request);
                    response.await.ok()
                })
            }
            None => {
                let request = |requester| SessionRequest::Commit(proposal, CommitWaiter::Thread(requester));
                self.send_request(request).recv().ok()
            }
        };
        if matches!(response, Some(Ok(_))) {
            self.shared.counters.commit_latency.record(begun.elapsed(), 1);
        }
        response.unwrap_or_else(|| Err(CommitError::Unknown("the instance is stopping".into())))
    }
    fn count_merged_commits(&self, count: usize, latency: Duration) {
        let (counters, count) = (&self.shared.counters, count as u64);
        counters.committed.fetch_add(count, Ordering::Relaxed);
        counters.merged.fetch_add(count, Ordering::Relaxed);
        counters.commit_latency.record(latency, count);
    }
    fn announce_reserved_ids(&self, reserved: ReservedIds) -> Vec<WriterIds> {
        self.shared.id_announcements.announce(reserved)
    }
    fn read_index(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        let has_lease = || self.shared.is_before_deadline(&self.shared.read_lease_until);
        if has_lease() { Ok(()) } else { self.wait_for_read_index(killed, &has_lease) }
    }
    fn barrier(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        self.wait_for_read_index(killed, &|| false)
    }
    fn is_lease_valid(&self) -> bool {
        self.shared.is_before_deadline(&self.shared.reads_until)
    }
}
