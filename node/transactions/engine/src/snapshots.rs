//! Tracks the open read snapshots, and the version vector of applied transactions at which new snapshots
//! read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use node_core::cache::ActiveSnapshots;
use node_core::ids::{TxnId, VersionVector};
use node_locks::runtime;
use node_locks::{Condvar, Mutex};

use super::KILL_POLL;

/// An open read snapshot. It must be passed to [`SnapshotRegistry::release`] when it is no longer needed.
#[derive(Debug)]
pub(super) struct OpenSnapshot {
    generation: u64,
    pub(super) vector: Arc<VersionVector>,
}

#[derive(Debug, Default)]
struct SnapshotRegistryState {
    published: Arc<VersionVector>,
    /// Incremented whenever the version vector for new snapshots advances. Snapshots of the same generation
    /// share one entry in `open`.
    generation: u64,
    open: BTreeMap<u64, (Arc<VersionVector>, usize)>,
}

/// The read snapshots of one instance. Each snapshot sees every transaction that earlier snapshots see.
#[derive(Debug, Default)]
pub(super) struct SnapshotRegistry {
    inner: Mutex<SnapshotRegistryState>,
    /// Notified whenever the version vector for new snapshots advances.
    advanced: Condvar,
    /// The snapshots of earlier generations have expired.
    oldest_valid: AtomicU64,
}

impl SnapshotRegistry {
    pub(super) fn take(&self) -> OpenSnapshot {
        let mut inner = self.inner.lock();
        let SnapshotRegistryState { published, generation, open } = &mut *inner;
        open.entry(*generation).or_insert_with(|| (published.clone(), 0)).1 += 1;
        OpenSnapshot { generation: *generation, vector: published.clone() }
    }

    /// Opens a snapshot once more.
    pub(super) fn share(&self, snapshot: &OpenSnapshot) -> OpenSnapshot {
        if let Some(entry) = self.inner.lock().open.get_mut(&snapshot.generation) {
            entry.1 += 1;
        }
        OpenSnapshot { generation: snapshot.generation, vector: snapshot.vector.clone() }
    }

    pub(super) fn release(&self, snapshot: OpenSnapshot) {
        let mut inner = self.inner.lock();
        if let Some(entry) = inner.open.get_mut(&snapshot.generation) {
            entry.1 -= 1;
            if entry.1 == 0 {
                inner.open.remove(&snapshot.generation);
            }
        }
    }

    /// Makes the transactions in `applied` visible to new snapshots. It must include every transaction that
    /// is already visible.
    pub(super) fn publish(&self, applied: &VersionVector) {
        let mut inner = self.inner.lock();
        if *inner.published != *applied {
            inner.published = Arc::new(applied.clone());
            inner.generation += 1;
            self.advanced.notify_all();
        }
    }

    /// Waits until the transaction is visible to new snapshots. Returns false on a timeout or kill.
    pub(super) fn wait_until_visible(&self, txn: TxnId, wait: Duration, killed: &AtomicBool) -> bool {
        let mut inner = self.inner.lock();
        if inner.published.sees(txn) {
            return true;
        }
        let deadline = runtime::now() + wait;
        while !inner.published.sees(txn) {
            let now = runtime::now();
            if now >= deadline || killed.load(Ordering::Relaxed) {
                return false;
            }
            inner = self.advanced.wait_until(inner, deadline.min(now + KILL_POLL)).0;
        }
        true
    }

    /// Sets the version vector for new snapshots after replication from storage has restarted at a new
    /// position. Open snapshots are discarded, because storage may no longer have their row versions. Their
    /// transactions detect the restart before they use what they read.
    pub(super) fn reset(&self, applied: &VersionVector) {
        let mut inner = self.inner.lock();
        inner.open.clear();
        inner.published = Arc::new(applied.clone());
        inner.generation += 1;
        self.advanced.notify_all();
    }

    /// Discards the open snapshots that `through` covers, unless a new snapshot would be the same.
    pub(super) fn expire(&self, through: &VersionVector) {
        let mut inner = self.inner.lock();
        let current = inner.generation;
        while let Some(oldest) = inner.open.first_entry()
            && *oldest.key() < current
            && through.covers(&oldest.get().0)
        {
            self.oldest_valid.store(oldest.remove_entry().0 + 1, Ordering::SeqCst);
        }
    }

    pub(super) fn has_expired(&self, snapshot: Option<&OpenSnapshot>) -> bool {
        matches!(snapshot, Some(snapshot) if snapshot.generation < self.oldest_valid.load(Ordering::SeqCst))
    }

    /// Returns the version vector at which a new snapshot would read.
    pub(super) fn latest_vector(&self) -> Arc<VersionVector> {
        self.inner.lock().published.clone()
    }

    /// Returns the version vector of the oldest open snapshot, or that of a new snapshot if none is open.
    pub(super) fn low_water_mark(&self) -> Arc<VersionVector> {
        let inner = self.inner.lock();
        inner.open.first_key_value().map_or(&inner.published, |(_, entry)| &entry.0).clone()
    }

    /// Returns all snapshots that may still be read.
    pub(super) fn horizon(&self) -> ActiveSnapshots {
        let inner = self.inner.lock();
        let open = inner.open.values().map(|entry| entry.0.clone());
        ActiveSnapshots::new(open.chain([inner.published.clone()]).collect())
    }

    /// Returns the number of distinct open snapshots.
    pub(super) fn len(&self) -> usize {
        self.inner.lock().open.len()
    }
}

#[cfg(test)]
mod tests {
    use node_core::ids::{Epoch, Seq, StreamPosition, WriterSlot};

    use super::*;

    fn at(seq: u64) -> VersionVector {
        let mut vector = VersionVector::new();
        vector.advance(WriterSlot(0), StreamPosition { epoch: Epoch(1), seq: Seq(seq) });
        vector
    }

    #[test]
    fn oldest_open_snapshot_is_the_low_water_mark() {
        let snapshots = SnapshotRegistry::default();
        snapshots.publish(&at(1));
        let (first, second) = (snapshots.take(), snapshots.take());
        snapshots.publish(&at(5));
        let third = snapshots.take();
        assert_eq!(*snapshots.low_water_mark(), at(1));
        snapshots.release(first);
        assert_eq!(*snapshots.low_water_mark(), at(1));
        snapshots.release(second);
        assert_eq!(*snapshots.low_water_mark(), at(5));
        snapshots.publish(&at(9));
        assert_eq!((*snapshots.low_water_mark()).clone(), at(5));
        snapshots.release(third);
        assert_eq!((*snapshots.low_water_mark()).clone(), at(9));
        assert_eq!(snapshots.len(), 0);
    }

    #[test]
    fn reset_discards_open_snapshots_from_the_low_water_mark() {
        let snapshots = SnapshotRegistry::default();
        snapshots.publish(&at(1));
        let old = snapshots.take();
        snapshots.reset(&at(5));
        assert_eq!(*snapshots.low_water_mark(), at(5));
        let new = snapshots.take();
        snapshots.release(old);
        snapshots.publish(&at(9));
        assert_eq!(*snapshots.low_water_mark(), at(5));
        snapshots.release(new);
        assert_eq!(*snapshots.low_water_mark(), at(9));
    }
}
