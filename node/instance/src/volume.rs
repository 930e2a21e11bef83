//! The instance's side of the volume: one thread with one runtime talks to all storage nodes.
//!
//! [`VolumeHandle`] is what SQL threads call (through [`Volume`]); each call is a command to the thread and a
//! wait for its answer, which never comes once the thread has ended. What the instance does is decided by
//! `node_core::instance`: [`driver`] tells it what happens and does what it says, [`links`] keeps the connections, and
//! [`gather`] has commits leave together. [`follow`] shows how a single one is decided.
//!
//! Everything that is queued is taken in one go, so that proposals, votes and decisions travel in batches.

mod driver;
mod faults;
mod follow;
mod gather;
mod late;
mod links;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use node_core::coordinator::Proposal;
use node_core::ids::{Position, Seat, TxnId, Vector};
use node_core::instance::{Ask, Askers};
use node_core::txn::{BULK_BYTES_MIN, BulkRecord, changes_bytes};
use node_core::wire::{Block, ReadBlock};
use node_sql::store::StoreError;
use tokio::sync::{mpsc, oneshot, watch};

use crate::engine::KILL_POLL;
use crate::realism::{Realism, Wanted};
use crate::volume_api::{CommitError, Volume};
pub(crate) use faults::Disks;

pub use driver::start;
pub use follow::Followed;
use follow::Following;
pub use node_core::instance::Status as VolumeStatus;

/// How long a commit waits for its outcome, a large one while nothing more of it reaches the storage nodes.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(20);
/// More than this is given back to the system by a thread of its own.
const FREED_AT_ONCE: usize = 4 << 20;
/// How long a read waits for rows or for the present.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub struct VolumeCounters {
    pub committed: AtomicU64,
    /// Transactions refused because another won.
    pub conflicts: AtomicU64,
    /// Proposals made again after an undecided rival stood in the way.
    pub reproposed: AtomicU64,
    /// Questions for the present asked.
    pub read_indexes: AtomicU64,
    pub blocks: AtomicU64,
    /// How long commits took, in microseconds.
    pub commit_us: AtomicU64,
}

/// Those who wait for the thread's answers.
struct Sessions;

impl Askers for Sessions {
    type Commit = SyncSender<Result<TxnId, CommitError>>;
    type Present = SyncSender<Result<Vector, String>>;
    type Rows = SyncSender<Result<Block, String>>;
    type HandOver = SyncSender<()>;
}

/// What the thread tells everybody without being asked.
struct Told {
    counters: VolumeCounters,
    following: Following,
    started: Instant,
    /// Until when reads may be served, in milliseconds since `started`.
    reads_until: AtomicU64,
    /// Until when what is applied is the present, whatever others write.
    present_until: AtomicU64,
    /// The promotion tier.
    tier: AtomicU8,
    realism: Wanted,
}

impl Told {
    fn is_before(&self, until: &AtomicU64) -> bool {
        self.started.elapsed().as_millis() < u128::from(until.load(Ordering::Acquire))
    }
}

/// What SQL threads hold of the volume.
pub struct VolumeHandle {
    asks: mpsc::UnboundedSender<Ask<Sessions>>,
    status: watch::Receiver<VolumeStatus>,
    told: Arc<Told>,
    /// For faults of storage nodes, as this instance meets them.
    pub(crate) disks: Disks,
    /// How many storage nodes there are.
    pub(crate) nodes: usize,
}

impl VolumeHandle {
    /// What the thread last said.
    pub fn status(&self) -> watch::Receiver<VolumeStatus> {
        self.status.clone()
    }
    pub fn counters(&self) -> &VolumeCounters {
        &self.told.counters
    }
    /// How the next write of this instance is decided.
    pub fn next_write(&self) -> oneshot::Receiver<Followed> {
        self.told.following.next()
    }
    /// When this instance had applied a seat's transactions up to there, if it still knows.
    pub fn arrival(&self, seat: Seat, position: Position) -> Option<SystemTime> {
        self.told.following.arrival(seat, position)
    }
    /// Its promotion tier from now on, 0 to 15.
    pub fn set_tier(&self, tier: u8) {
        self.told.tier.store(tier, Ordering::Relaxed);
    }
    /// How slow failovers and this replica are to be from now on.
    pub(crate) fn set_realism(&self, realism: &Realism) {
        self.told.realism.set(realism);
    }
    /// Finishes what is in flight, bounded by the timeout, and gives the seat up. Unless it is `for_good`, the
    /// instance may become the writer again when nobody else does.
    pub fn hand_over(&self, for_good: bool, timeout: Duration) {
        let _ = self.ask(|asker| Ask::HandOver { for_good, asker }).recv_timeout(timeout);
    }
    /// The writer resigns now: follows it, or leaves its seat to another instance.
    pub fn successor(&self, me: bool) {
        // If the thread has ended, this instance takes no seat anyway.
        let _ = self.asks.send(Ask::Successor { me });
    }
    fn ask<T>(&self, make: impl FnOnce(SyncSender<T>) -> Ask<Sessions>) -> Receiver<T> {
        let (asker, answer) = sync_channel(1);
        // If the thread has ended, the asker is dropped here, and there will be no answer.
        let _ = self.asks.send(make(asker));
        answer
    }
}

/// Bytes that the volume's thread lets go of. To free a gibibyte takes a good part of a second of processor
/// time, and on a busy machine the writer lost its lease over that: so another thread does it.
struct FreedAside(Bytes);

impl AsRef<[u8]> for FreedAside {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for FreedAside {
    fn drop(&mut self) {
        let bytes = std::mem::take(&mut self.0);
        if bytes.len() > FREED_AT_ONCE {
            // If there can be no thread it is done here.
            drop(std::thread::Builder::new().name("free".to_owned()).spawn(move || drop(bytes)));
        }
    }
}

impl Volume for VolumeHandle {
    fn read_block(&self, request: ReadBlock) -> Result<Block, StoreError> {
        self.told.counters.blocks.fetch_add(1, Ordering::Relaxed);
        // Without a limit: the thread knows whether the rows are on their way.
        let answer = self.ask(|asker| Ask::Rows(request, asker)).recv();
        let answer = answer.unwrap_or_else(|_| Err("no storage node answered the read".to_owned()));
        answer.map_err(|reason| StoreError::Unavailable { reason })
    }
    fn commit(&self, mut proposal: Proposal) -> Result<TxnId, CommitError> {
        let begun = Instant::now();
        // Here and not in the volume's thread: it takes as long as the transaction is large.
        if changes_bytes(&proposal.writes, &proposal.checks) > BULK_BYTES_MIN {
            let record = BulkRecord::new(&proposal.writes, &proposal.checks);
            proposal.bulk = Some(BulkRecord { bytes: Bytes::from_owner(FreedAside(record.bytes)), ..record });
            (proposal.writes, proposal.checks) = (Vec::new(), Vec::new());
        }
        // Without a limit: the thread knows whether a large one still gets on.
        let answer = self.ask(|asker| Ask::Commit(proposal, asker)).recv();
        if matches!(answer, Ok(Ok(_))) {
            let took = u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX);
            self.told.counters.commit_us.fetch_add(took, Ordering::Relaxed);
        }
        answer.unwrap_or_else(|_| Err(CommitError::Unknown("the instance is stopping".into())))
    }
    fn read_index(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        if self.told.is_before(&self.told.present_until) {
            return Ok(());
        }
        self.barrier(killed)
    }
    fn barrier(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        self.told.counters.read_indexes.fetch_add(1, Ordering::Relaxed);
        let answer = self.ask(Ask::Present);
        let deadline = Instant::now() + READ_TIMEOUT;
        loop {
            let reason = match answer.recv_timeout(KILL_POLL) {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(reason)) => reason,
                Err(_) if killed.load(Ordering::Relaxed) => return Err(StoreError::Killed),
                Err(RecvTimeoutError::Timeout) if Instant::now() < deadline => continue,
                Err(_) => "no read quorum of storage nodes answered".to_owned(),
            };
            return Err(StoreError::Unavailable { reason });
        }
    }
    fn lease_valid(&self) -> bool {
        self.told.is_before(&self.told.reads_until)
    }
}
