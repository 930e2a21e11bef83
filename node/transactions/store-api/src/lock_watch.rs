//! Notifies lock waiters when an instance applies a commit that changed lock rows.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use node_core::txn::Txn;
use node_locks::{Condvar, Mutex};

use crate::lock_rows::{is_lock_key, named_queue_key, overlaps_lock_rows};

/// A version number for a group of rows. It is odd while a change to them is being made visible.
#[derive(Default)]
pub struct RowWatch {
    version: AtomicU64,
    mutex: Mutex<()>,
    changed: Condvar,
}

impl RowWatch {
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::SeqCst)
    }

    /// Waits until the version differs from `seen`, for at most `timeout`.
    pub fn wait(&self, seen: u64, timeout: Duration) {
        let guard = self.mutex.lock();
        if self.version() == seen {
            drop(self.changed.wait_for(guard, timeout));
        }
    }

    fn begin_change(&self) -> RowChangeGuard<'_> {
        self.version.fetch_add(1, Ordering::SeqCst);
        RowChangeGuard(self)
    }
}

/// Completes a change of the watched rows when it is dropped.
struct RowChangeGuard<'a>(&'a RowWatch);

impl Drop for RowChangeGuard<'_> {
    fn drop(&mut self) {
        self.0.version.fetch_add(1, Ordering::SeqCst);
        let _guard = self.0.mutex.lock();
        self.0.changed.notify_all();
    }
}

/// Tracks changes to an instance's lock rows. The instance's engine reports them, from one thread at a time.
#[derive(Default)]
pub struct LockRowWatches {
    /// The queues of named locks.
    pub named: RowWatch,
    /// All other lock rows, most of which belong to table locks.
    pub tables: RowWatch,
}

impl std::fmt::Debug for LockRowWatches {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("LockRowWatches").finish_non_exhaustive()
    }
}

impl LockRowWatches {
    /// Reports commits that are about to become visible to new snapshots. Drop the result once they are.
    #[must_use]
    pub fn begin_publishing<'a>(&self, commits: impl Iterator<Item = &'a Txn>) -> impl Sized {
        let (mut named, mut tables) = (false, false);
        for commit in commits {
            for write in commit.writes.iter().filter(|write| is_lock_key(&write.key)) {
                *if write.key.starts_with(&named_queue_key("")) { &mut named } else { &mut tables } = true;
            }
            let mut ranges = commit.bulk.iter().flat_map(|bulk| &bulk.ranges);
            if ranges.any(|range| overlaps_lock_rows(&range.first, &range.last)) {
                (named, tables) = (true, true);
            }
        }
        (named.then(|| self.named.begin_change()), tables.then(|| self.tables.begin_change()))
    }

    /// Reports that the instance is about to skip commits. Drop the result once it has.
    #[must_use]
    pub fn begin_reset(&self) -> impl Sized {
        (self.named.begin_change(), self.tables.begin_change())
    }
}
