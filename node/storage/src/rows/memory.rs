//! The newest rows, in memory: what decided transactions wrote since the store was last written to.
//!
//! Values are parts of the records in which they came. The store gets the newest version of a key when a *flush* is
//! due, once, in the order of keys, however often the key has changed meanwhile; after a crash the accept log has all
//! of it. Reads look here first and then at the store; of two versions the higher one counts, so that it does not matter
//! how far a flush is.

use std::collections::{BTreeMap, btree_map};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use fjall::{Database, Snapshot};
use node_core::ids::{Epoch, Key, Position, Seat, Seq, TxnId, Vector, Ver};
use node_core::instances::is_read;
use node_core::storable;
use node_core::txn::{SharedTxn, Txn, Write};
use node_core::wire::RowVersion;
use node_locks::RwLock;
use smallvec::SmallVec;

use super::aside::Aside;
use super::version_bytes;

/// Writes applied at once: those who read wait for no more.
const WRITES_AT_ONCE: usize = 4096;
/// What a row costs beside its bytes.
const ROW_BYTES: usize = 200;

/// Versions of one key, newest first, without gaps in between.
pub(super) type Chain = SmallVec<[RowVersion; 1]>;

/// Rows and records of some transactions.
#[derive(Default)]
pub(super) struct Table {
    pub(super) rows: BTreeMap<Key, Chain>,
    /// Large ones only name their changes.
    pub(super) txns: BTreeMap<TxnId, SharedTxn>,
}

/// What a flush writes.
#[derive(Clone)]
pub(super) struct Frozen {
    pub(super) table: Arc<Table>,
    /// Everything up to here is in the store afterwards.
    pub(super) applied: Vector,
}

#[derive(Default)]
struct Inner {
    applied: Vector,
    /// The store has nothing newer, but for what is being flushed.
    stored: Vector,
    complete_from: Vector,
    retained_from: Vec<(Seat, Position)>,
    young: Table,
    /// On their way to the store; older than the young ones.
    flushed: Option<Frozen>,
    bytes: usize,
    copying: bool,
    /// The store has only garbage from the first to the last key, whatever it shows.
    dropping: Option<(Key, Key)>,
    /// What the store does not take.
    aside: Aside,
}

impl Inner {
    fn tables(&self) -> impl Iterator<Item = &Table> {
        std::iter::once(&self.young).chain(self.flushed.as_ref().map(|frozen| &*frozen.table))
    }
}

/// Where the newest version of a key is.
pub(super) enum Latest {
    /// In memory.
    Here(Ver),
    /// In the store, and seen by the snapshot that was given.
    Known,
    /// In the store, if anywhere.
    Stored,
}

/// Some rows of a range, with the state of the store that belongs to them.
pub(super) struct Part {
    pub(super) at: Vector,
    pub(super) complete_from: Vector,
    pub(super) copying: bool,
    pub(super) dropping: Option<(Key, Key)>,
    pub(super) snapshot: Snapshot,
    /// In the order of the read.
    pub(super) rows: Vec<(Key, Chain)>,
    /// Where the part ends, if it is not the whole range: the first key that it leaves out; of one that is read
    /// backwards, the last key that it includes.
    pub(super) border: Option<Key>,
}

/// Clones share it.
#[derive(Clone, Default)]
pub(super) struct Memory(Arc<RwLock<Inner>>);

impl Memory {
    /// Begins with what the store says of itself.
    pub(super) fn begin(&self, applied: Vector, complete_from: Vector, retained_from: Vec<(Seat, Position)>) {
        let (stored, mut inner) = (applied.clone(), self.0.write());
        let aside = inner.aside.clone();
        *inner = Inner { applied, stored, complete_from, retained_from, aside, ..Inner::default() };
    }
    /// What was decided and the store does not take.
    pub(super) fn aside(&self) -> Aside {
        self.0.read().aside.clone()
    }
    pub(super) fn applied(&self) -> Vector {
        self.0.read().applied.clone()
    }
    pub(super) fn complete_from(&self) -> Vector {
        self.0.read().complete_from.clone()
    }
    pub(super) fn retained_from(&self) -> Vec<(Seat, Position)> {
        self.0.read().retained_from.clone()
    }
    /// What has come since the last flush, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.0.read().bytes
    }

    // ---- changes ----

    /// Puts transactions in; with the last one everything up to `applied` is. `low`: no snapshot older than this is read
    /// any more.
    pub(super) fn apply(&self, txns: &[&SharedTxn], applied: &Vector, low: &Vector) {
        let mut inner = self.0.write();
        let mut writes = 0;
        for txn in txns {
            // Those of a large one have come before it: see `put_unseen`.
            for write in txn.writes.iter().filter(|_| txn.bulk.is_none()) {
                inner.put(write, txn.id, low);
                writes += 1;
                if writes % WRITES_AT_ONCE == 0 {
                    inner = self.0.pass(inner);
                }
            }
            inner.young.txns.insert(txn.id, record(txn));
        }
        inner.applied.join(applied);
        inner.complete_from.join(low);
    }
    /// Puts some of a transaction's changes in that nobody sees yet: [`Memory::apply`] follows once all are here.
    pub(super) fn put_unseen(&self, txn: TxnId, writes: &[Write], low: &Vector) {
        for writes in writes.chunks(WRITES_AT_ONCE) {
            let mut inner = self.0.write();
            writes.iter().for_each(|write| inner.put(write, txn, low));
        }
    }
    /// As if nobody had asked whether the store takes it.
    #[cfg(test)]
    pub(super) fn put_unasked(&self, key: Key, version: RowVersion) {
        self.0.write().young.rows.entry(key).or_default().insert(0, version);
    }
    /// Rows are being copied: the store may have newer ones than come here.
    pub(super) fn set_copying(&self, copying: bool) {
        self.0.write().copying = copying;
    }
    pub(super) fn is_copying(&self) -> bool {
        self.0.read().copying
    }
    pub(super) fn set_dropping(&self, range: Option<(Key, Key)>) {
        self.0.write().dropping = range;
    }
    pub(super) fn dropping(&self) -> Option<(Key, Key)> {
        self.0.read().dropping.clone()
    }
    /// Looks at what has come since the last flush began. Only for the writer: nobody else waits for the lock then.
    pub(super) fn with_young<T>(&self, look: impl FnOnce(&Table) -> T) -> T {
        look(&self.0.read().young)
    }
    pub(super) fn set_retained_from(&self, retained_from: Vec<(Seat, Position)>) {
        self.0.write().retained_from = retained_from;
    }
    pub(super) fn complete(&self, from: &Vector) {
        self.0.write().complete_from.join(from);
    }

    // ---- flushes ----

    /// What is to be written to the store: everything (true), or the same again if a flush has failed.
    pub(super) fn freeze(&self) -> (Frozen, bool) {
        let mut inner = self.0.write();
        if let Some(frozen) = &inner.flushed {
            return (frozen.clone(), false);
        }
        let frozen =
            Frozen { table: Arc::new(std::mem::take(&mut inner.young)), applied: inner.applied.clone() };
        inner.flushed = Some(frozen.clone());
        inner.bytes = 0;
        (frozen, true)
    }
    /// Whether a flush has begun and not ended.
    pub(super) fn is_flushing(&self) -> bool {
        self.0.read().flushed.is_some()
    }
    /// It is in the store.
    pub(super) fn thaw(&self) {
        let mut inner = self.0.write();
        if let Some(frozen) = inner.flushed.take() {
            inner.stored.join(&frozen.applied);
        }
    }
    /// The store gets this transaction past the memory.
    pub(super) fn set_stored(&self, txn: TxnId) {
        self.0.write().stored.advance(txn.seat, txn.position());
    }

    // ---- reads ----

    /// The newest version of a key, if it is here.
    pub(super) fn latest(&self, key: &Key, known: &Vector) -> Latest {
        let inner = self.0.read();
        let mut versions =
            inner.tables().filter_map(|table| table.rows.get(key)).flatten().map(|have| have.ver);
        match versions.find(|ver| inner.applied.sees(ver.txn)) {
            Some(ver) => Latest::Here(ver),
            None if !known.is_empty() && known.covers(&inner.stored) && !inner.copying => Latest::Known,
            None => Latest::Stored,
        }
    }
    pub(super) fn txn(&self, txn: TxnId) -> Option<SharedTxn> {
        self.0.read().tables().find_map(|table| table.txns.get(&txn)).cloned()
    }
    /// What was committed after `known`, if all of it is here with its changes.
    pub(super) fn since(&self, known: &Vector) -> Option<Vec<SharedTxn>> {
        let inner = self.0.read();
        if inner.copying || !known.covers(&inner.stored) {
            return None;
        }
        let seats: SmallVec<[Seat; 8]> = inner.applied.iter().map(|(seat, _)| seat).collect();
        let after = |seat: &Seat| {
            let Position { epoch, seq } = known.get(*seat);
            let last = TxnId { seat: *seat, epoch: Epoch(u64::MAX), seq: Seq(u64::MAX) };
            (Bound::Excluded(TxnId { seat: *seat, epoch, seq }), Bound::Included(last))
        };
        let new =
            inner.tables().flat_map(|table| seats.iter().flat_map(|seat| table.txns.range(after(seat))));
        new.map(|(_, txn)| txn).map(|txn| txn.bulk.is_none().then(|| txn.clone())).collect()
    }
    /// Records of a seat's transactions after one position, up to another.
    pub(super) fn txns(&self, seat: Seat, after: Position, to: Position) -> Vec<SharedTxn> {
        let id = |position: Position| TxnId { seat, epoch: position.epoch, seq: position.seq };
        let range = (Bound::Excluded(id(after)), Bound::Included(id(to)));
        let inner = self.0.read();
        let mut tables: Vec<&Table> = inner.tables().collect();
        tables.reverse();
        tables.into_iter().flat_map(|table| table.txns.range(range)).map(|(_, txn)| txn.clone()).collect()
    }
    /// Rows of a range, about so many bytes of them.
    pub(super) fn part(
        &self,
        db: &Database,
        (start, end): (&Key, Option<&Key>),
        reverse: bool,
        bytes_max: usize,
    ) -> Part {
        let inner = self.0.read();
        let mut part = Part {
            at: inner.applied.clone(),
            complete_from: inner.complete_from.clone(),
            copying: inner.copying,
            dropping: inner.dropping.clone(),
            snapshot: db.snapshot(),
            rows: Vec::new(),
            border: None,
        };
        let bounds = (Bound::Included(start), end.map_or(Bound::Unbounded, Bound::Excluded));
        // The newer one first, each with the row that it gives next.
        let mut tables: SmallVec<[_; 2]> = inner
            .tables()
            .map(|table| {
                let mut rows = table.rows.range::<Key, _>(bounds);
                (step(&mut rows, reverse), rows)
            })
            .collect();
        let mut bytes = 0;
        loop {
            let next = tables.iter().filter_map(|(next, _)| next.map(|(key, _)| key));
            let Some(first) = (if reverse { next.max() } else { next.min() }) else { return part };
            if bytes >= bytes_max && !part.rows.is_empty() {
                part.border = match reverse {
                    false => Some(first.clone()),
                    true => part.rows.last().map(|(key, _)| key.clone()),
                };
                return part;
            }
            let mut chain = Chain::new();
            for (next, rows) in &mut tables {
                if let Some((_, versions)) = next.filter(|(key, _)| *key == first) {
                    chain.extend(versions.iter().filter(|version| part.at.sees(version.ver.txn)).cloned());
                    *next = step(rows, reverse);
                }
            }
            if !chain.is_empty() {
                bytes += first.len() + chain.iter().map(version_bytes).sum::<usize>();
                part.rows.push((first.clone(), chain));
            }
        }
    }
}

fn step<'a>(rows: &mut btree_map::Range<'a, Key, Chain>, reverse: bool) -> Option<(&'a Key, &'a Chain)> {
    if reverse { rows.next_back() } else { rows.next() }
}

/// What is kept for peers and subscribers: a large transaction's changes are where its name says.
fn record(txn: &SharedTxn) -> SharedTxn {
    if txn.bulk.is_none() || txn.writes.is_empty() {
        return txn.clone();
    }
    let (writes, checks) = (Vec::new(), Vec::new());
    Arc::new(Txn { id: txn.id, deps: txn.deps.clone(), writes, checks, bulk: txn.bulk.clone() })
}

impl Inner {
    fn put(&mut self, write: &Write, txn: TxnId, low: &Vector) {
        if !storable::takes(write) {
            return self.aside.leave(txn, &write.key);
        }
        let version = RowVersion { ver: write.version(txn), value: write.value.clone() };
        self.bytes += write.key.len() + write.value.as_ref().map_or(0, Bytes::len) + ROW_BYTES;
        let chain = self.young.rows.entry(write.key.clone()).or_default();
        if chain.first().is_some_and(|have| have.ver.height >= version.ver.height) {
            return;
        }
        if !is_read(low, txn) {
            chain.clear();
        } else if let Some(oldest) = chain.iter().position(|have| low.sees(have.ver.txn)) {
            chain.truncate(oldest + 1);
        }
        chain.insert(0, version);
    }
}
