//! An in-memory volume for several engines, with row versions, first-committer-wins votes, a feed that the
//! test delivers explicitly, and block reads of any size.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use node_core::ids::{BulkPayloadId, Epoch, Incarnation, Key, Seq, TxnId, VersionVector, WriterSlot};
use node_core::quorum::ClusterMode;
use node_core::txn::{BulkPayload, BulkPayloadRef, SharedTxn, Txn};
use node_core::wire::{BlockRequest, ChangeFeedItem, RowBlock, RowVersion, RowVersions};
use node_engine::{CommitError, Proposal, Volume};
use node_engine::{Engine, EngineConfig, EngineStore};
use node_locks::{Condvar, Mutex, MutexGuard};
use node_store_api::row_store::{RowStore, StoreError, StoreTxn, TransactionSizeLimit, TxnOptions};

/// The committed data that all test instances share.
#[derive(Default)]
pub(crate) struct FakeVolume {
    state: Mutex<FakeVolumeState>,
}

#[derive(Default)]
struct FakeVolumeState {
    /// Oldest version first.
    rows: BTreeMap<Key, Vec<RowVersion>>,
    log: Vec<SharedTxn>,
    seqs: BTreeMap<WriterSlot, u64>,
}

impl FakeVolumeState {
    fn latest(&self, key: &Key) -> Option<node_core::ids::KeyVersion> {
        self.rows.get(key).and_then(|chain| chain.last()).map(|version| version.ver)
    }
    fn vector(&self) -> VersionVector {
        let mut vector = VersionVector::new();
        for (writer_slot, seq) in &self.seqs {
            vector.advance(
                *writer_slot,
                TxnId { writer_slot: *writer_slot, epoch: Epoch(1), seq: Seq(*seq) }.position(),
            );
        }
        vector
    }
}

/// One instance's connection to the fake volume.
pub(crate) struct FakeVolumeClient {
    shared: Arc<FakeVolume>,
    writer_slot: WriterSlot,
    engine: OnceLock<Arc<Engine>>,
    delivered: Mutex<usize>,
    pub(crate) reads: AtomicU64,
    pub(crate) lease: AtomicBool,
    pub(crate) fenced: AtomicBool,
    pub(crate) proposals: Mutex<Vec<Proposal>>,
    /// Block reads wait while this gate is closed.
    gate: (Mutex<bool>, Condvar),
    pub(crate) waiting_reads: AtomicUsize,
    /// Makes the next commit return an unknown outcome.
    pub(crate) next_outcome_unknown: AtomicBool,
    /// The number of upcoming proposals to reject as if undecided transactions blocked them.
    pub(crate) blocked_proposals: AtomicUsize,
    late: Mutex<Option<Proposal>>,
    /// Whether commits wait before their vote, and the error with which the next commit fails.
    held_commits: (Mutex<(bool, Option<CommitError>)>, Condvar),
}

impl FakeVolumeClient {
    /// Delivers all decided transactions to the engine.
    pub(crate) fn deliver(&self) {
        let mut delivered = self.delivered.lock();
        let items: Vec<ChangeFeedItem> =
            self.shared.state.lock().log[*delivered..].iter().cloned().map(ChangeFeedItem::Commit).collect();
        *delivered += items.len();
        self.engine.get().expect("the engine is attached").apply(&items);
    }
    /// Commits a proposal and delivers it. A `large` transaction is delivered without its writes.
    fn decide(&self, mut state: MutexGuard<'_, FakeVolumeState>, proposal: Proposal, large: bool) -> TxnId {
        let seq = state.seqs.entry(self.writer_slot).or_default();
        *seq += 1;
        let id = TxnId { writer_slot: self.writer_slot, epoch: Epoch(1), seq: Seq(*seq) };
        let Proposal { deps, mut writes, checks, .. } = proposal;
        for write in &writes {
            let version = RowVersion { ver: write.version(id), value: write.value.clone() };
            state.rows.entry(write.key.clone()).or_default().push(version);
        }
        let bulk = large.then(|| {
            let BulkPayload { bytes, ranges, .. } = BulkPayload::new(&std::mem::take(&mut writes), &checks);
            let record = BulkPayloadId { incarnation: Incarnation(1), number: 1 };
            Arc::new(BulkPayloadRef { record, bytes: bytes.len() as u64, ranges })
        });
        state.log.push(Arc::new(Txn { id, deps, writes, checks, bulk }));
        drop(state);
        self.deliver();
        id
    }
    /// Commits the proposal whose outcome was unknown, as a large transaction.
    pub(crate) fn commit_late(&self) {
        let late = self.late.lock().take().expect("there is one");
        self.decide(self.shared.state.lock(), late, true);
    }
    /// Aborts transactions of a third writer. Only this instance learns of that.
    pub(crate) fn observe_aborts(&self, writer_slot: WriterSlot, count: u64) {
        self.shared.state.lock().seqs.insert(writer_slot, count);
        let to = TxnId { writer_slot, epoch: Epoch(1), seq: Seq(count) }.position();
        self.engine
            .get()
            .expect("the engine is attached")
            .apply(&[ChangeFeedItem::Advance { writer_slot, to }]);
    }
    pub(crate) fn hold_commits(&self) {
        self.held_commits.0.lock().0 = true;
    }
    /// Lets commits proceed. The first one fails with `error`, if there is one.
    pub(crate) fn release_commits(&self, error: Option<CommitError>) {
        *self.held_commits.0.lock() = (false, error);
        self.held_commits.1.notify_all();
    }
    pub(crate) fn close_gate(&self) {
        *self.gate.0.lock() = true;
    }
    pub(crate) fn open_gate(&self) {
        *self.gate.0.lock() = false;
        self.gate.1.notify_all();
    }
}

fn read_block(state: &FakeVolumeState, request: &BlockRequest) -> RowBlock {
    let (mut start, mut end) = (request.start.clone(), request.end.clone());
    let mut rows = Vec::new();
    let mut bytes = 0;
    let upper = request.end.clone().map_or(Bound::Unbounded, Bound::Excluded);
    let all = state.rows.range((Bound::Included(request.start.clone()), upper));
    let all: Box<dyn Iterator<Item = _>> = if request.reverse { Box::new(all.rev()) } else { Box::new(all) };
    for (key, chain) in all {
        if bytes >= request.bytes_max as usize {
            if !request.reverse {
                end = Some(key.clone());
            }
            break;
        }
        let mut versions = Vec::new();
        for version in chain.iter().rev() {
            bytes += 64 + version.value.as_ref().map_or(0, Bytes::len);
            versions.push(version.clone());
            if request.from.sees(version.ver.txn) {
                break;
            }
        }
        if request.reverse {
            start = key.clone();
        }
        rows.push(RowVersions { key: key.clone(), versions: versions.into() });
    }
    if request.reverse {
        rows.reverse();
        if bytes < request.bytes_max as usize {
            start = request.start.clone();
        }
    }
    RowBlock { id: 0, start, end, rows: rows.into_iter().collect(), at: state.vector(), purged: false }
}

impl Volume for FakeVolumeClient {
    fn read_blocks(&self, request: BlockRequest) -> Result<Vec<RowBlock>, StoreError> {
        self.reads.fetch_add(1, Ordering::SeqCst);
        self.waiting_reads.fetch_add(1, Ordering::SeqCst);
        let mut closed = self.gate.0.lock();
        while *closed {
            let late;
            (closed, late) = self.gate.1.wait_for(closed, Duration::from_secs(20));
            if late {
                return Err(StoreError::Unavailable { reason: "the gate stayed closed".into() });
            }
        }
        drop(closed);
        let state = self.shared.state.lock();
        let at = state.vector();
        assert!(at.covers(&request.at_least) && at.covers(&request.from));
        Ok(request.parts().map(|part| read_block(&state, &part)).collect())
    }

    fn commit(&self, proposal: Proposal) -> Result<TxnId, CommitError> {
        if self.fenced.load(Ordering::SeqCst) {
            return Err(CommitError::Fenced);
        }
        self.proposals.lock().push(proposal.clone());
        let mut held = self.held_commits.0.lock();
        while held.0 {
            held = self.held_commits.1.wait(held);
        }
        if let Some(error) = held.1.take() {
            return Err(error);
        }
        drop(held);
        if self.blocked_proposals.load(Ordering::SeqCst) > 0 {
            self.blocked_proposals.fetch_sub(1, Ordering::SeqCst);
            return Err(CommitError::Conflict("blocked by a concurrent transaction".to_owned()));
        }
        let state = self.shared.state.lock();
        assert!(state.vector().covers(&proposal.deps));
        assert!(proposal.writes.is_sorted_by(|a, b| a.key < b.key) && !proposal.writes.is_empty());
        let mut needed = proposal.writes.iter().map(|write| (&write.key, write.base));
        let stale = needed.find(|(key, base)| state.latest(key) != *base);
        let stale = stale.or(proposal
            .checks
            .iter()
            .map(|check| (&check.key, check.base))
            .find(|(key, base)| state.latest(key) != *base));
        if let Some((key, _)) = stale {
            return Err(CommitError::Conflict(format!("{key:?} is stale")));
        }
        if self.next_outcome_unknown.swap(false, Ordering::SeqCst) {
            *self.late.lock() = Some(proposal);
            return Err(CommitError::Unknown("no response from storage".to_owned()));
        }
        // Keep the state locked, so that no other commit happens between the vote and the decision.
        Ok(self.decide(state, proposal, false))
    }

    fn read_index(&self, _: &AtomicBool) -> Result<(), StoreError> {
        self.deliver();
        Ok(())
    }

    fn barrier(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        self.read_index(killed)
    }

    fn is_lease_valid(&self) -> bool {
        self.lease.load(Ordering::SeqCst)
    }
}

/// An instance's memory limit for open transactions.
pub(crate) const TRANSACTIONS_BYTES: usize = 32 << 20;

/// A test instance with its engine, row store and volume client.
#[derive(Clone)]
pub(crate) struct TestInstance {
    pub(crate) engine: Arc<Engine>,
    pub(crate) store: EngineStore,
    pub(crate) link: Arc<FakeVolumeClient>,
}

impl FakeVolume {
    pub(crate) fn new() -> Arc<FakeVolume> {
        Arc::new(FakeVolume::default())
    }

    /// Creates another instance that writes from the given writer slot.
    pub(crate) fn instance(
        self: &Arc<Self>,
        mode: ClusterMode,
        writer_slot: u16,
        cache_bytes: usize,
    ) -> TestInstance {
        let mut config = EngineConfig::new(mode, writer_slot, cache_bytes);
        config.activation_wait = Duration::ZERO;
        config.lease_wait = Duration::from_millis(200);
        config.transactions_bytes = TRANSACTIONS_BYTES;
        config.memory_bytes = 5 * TRANSACTIONS_BYTES / 2;
        let link = Arc::new(FakeVolumeClient {
            shared: self.clone(),
            writer_slot: WriterSlot(writer_slot),
            engine: OnceLock::new(),
            delivered: Mutex::new(0),
            reads: AtomicU64::new(0),
            lease: AtomicBool::new(true),
            fenced: AtomicBool::new(false),
            proposals: Mutex::new(Vec::new()),
            gate: (Mutex::new(false), Condvar::new()),
            waiting_reads: AtomicUsize::new(0),
            next_outcome_unknown: AtomicBool::new(false),
            blocked_proposals: AtomicUsize::new(0),
            late: Mutex::new(None),
            held_commits: (Mutex::new((false, None)), Condvar::new()),
        });
        let engine = Arc::new(Engine::new(config));
        assert!(link.engine.set(engine.clone()).is_ok(), "set once");
        engine.set_writer_slot(Some(WriterSlot(writer_slot)));
        link.deliver();
        TestInstance { store: EngineStore::new(engine.clone(), link.clone()), engine, link }
    }
}

impl TestInstance {
    pub(crate) fn begin(&self) -> Box<dyn StoreTxn> {
        self.store.begin(options())
    }
    pub(crate) fn begin_with(&self, change: impl FnOnce(&mut TxnOptions)) -> Box<dyn StoreTxn> {
        let mut options = options();
        change(&mut options);
        self.store.begin(options)
    }
    /// Writes one key in its own transaction.
    pub(crate) fn put(&self, key: &Key, value: &str) {
        let mut txn = self.begin();
        txn.put(key.clone(), Bytes::copy_from_slice(value.as_bytes())).expect("it may write");
        txn.commit().expect("there is no other writer");
    }
}

pub(crate) fn options() -> TxnOptions {
    TxnOptions {
        lock_wait: Duration::from_secs(20),
        limit: TransactionSizeLimit::new(1 << 30),
        ..TxnOptions::default()
    }
}

/// Returns a key of table 1.
pub(crate) fn key(n: u32) -> Key {
    let mut bytes = vec![0, 0, 0, 1, 0, 0, 0, 1];
    bytes.extend(n.to_be_bytes());
    bytes.into()
}

pub(crate) fn value(text: &str) -> Option<Bytes> {
    Some(Bytes::copy_from_slice(text.as_bytes()))
}
