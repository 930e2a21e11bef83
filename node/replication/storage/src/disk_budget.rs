//! Accounts for the disk space that a storage node has promised but not yet used (`docs/rfcs/0004-storage-node-disks.md`).
//!
//! A thread that accepts data *claims* the space that it will take in the row store. Everything optional, such as a vote or a
//! compaction, uses only the *available* space, which is the free space minus all claims.
//!
//! Invariant: a claim is released only after its data has been written, or after another claim has replaced it.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use node_core::txn::Txn;
use node_locks::Mutex;

use crate::disk;

/// Upper bound for the version, lengths and filter bits that an SSTable stores with a row.
const ROW_OVERHEAD_BYTES: u64 = 32;
/// An SSTable's index repeats one key for each block of this size.
const BLOCK_BYTES: u64 = 4 << 10;
/// Space counts as low for this long after something did not fit.
const SHORTAGE_DURATION: Duration = Duration::from_secs(5);

/// Estimates the size of a row in an SSTable, without compression.
pub(crate) fn stored_row_bytes(key_bytes: usize, value_bytes: u64) -> u64 {
    let row = (key_bytes as u64 + ROW_OVERHEAD_BYTES).saturating_add(value_bytes);
    row.saturating_add(row / 64 + key_bytes as u64 * row.min(BLOCK_BYTES) / BLOCK_BYTES)
}

/// Estimates the size of a transaction's record and rows. The rows of a bulk payload have their own claim.
pub(crate) fn stored_txn_bytes(txn: &Txn) -> u64 {
    let record = match &txn.bulk {
        Some(bulk) => bulk.ranges.iter().map(|range| (range.first.len() + range.last.len()) as u64).sum(),
        None => {
            let rows = txn.writes.iter().map(|write| {
                stored_row_bytes(write.key.len(), write.value.as_ref().map_or(0, |value| value.len() as u64))
            });
            2 * rows.sum::<u64>()
                + txn.checks.iter().map(|check| stored_row_bytes(check.key.len(), 0)).sum::<u64>()
        }
    };
    record + 4 * ROW_OVERHEAD_BYTES
}

/// The data for which space is claimed.
#[derive(Clone, Copy)]
pub(crate) enum DiskClaim {
    /// Transactions that are undecided, or wait for an earlier one.
    Votes,
    /// Bulk payloads whose transactions are not yet queued for the row store.
    Uploads,
    /// Transactions that are queued for the row store.
    Queued,
    /// Bulk payloads whose rows are not yet durable.
    Payloads,
    Memtable,
}

#[derive(Default)]
struct DiskClaims {
    bytes: [u64; 5],
    /// The part of the claims of `Payloads` and `Memtable` that a running flush has already written.
    written: u64,
    shortage_at: Option<Instant>,
}

impl DiskClaims {
    fn sum(&self, claims: [DiskClaim; 2]) -> u64 {
        self.bytes[claims[0] as usize].saturating_add(self.bytes[claims[1] as usize])
    }
    fn flushable(&self) -> u64 {
        self.sum([DiskClaim::Payloads, DiskClaim::Memtable])
    }
}

/// One measurement of a disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskHeadroom {
    pub(crate) free: u64,
    /// The free space minus all claims.
    pub(crate) available: u64,
    /// The free space minus the claims of the transactions that can be applied. A missed transaction may use this space, because
    /// the later transactions cannot be applied without it.
    pub(crate) available_to_commits: u64,
    /// The node refuses ordinary writes that would leave less available space than this.
    pub(crate) reserve: u64,
}

impl DiskHeadroom {
    /// Returns the available space that a `DELETE` or a new catalog row must leave.
    pub(crate) fn deletion_floor(&self) -> u64 {
        self.reserve / 2
    }
    /// Returns the available space that a missed transaction or an overdue compaction must leave.
    pub(crate) fn catch_up_floor(&self) -> u64 {
        self.reserve / 4
    }
    /// Returns the available space that a `DROP` or a running compaction must leave, for the row store's metadata.
    pub(crate) fn last_floor(&self) -> u64 {
        self.reserve / 8
    }
}

/// The claims on one disk, shared by the threads of a storage node.
pub(crate) struct DiskBudget {
    dir: PathBuf,
    claims: Mutex<DiskClaims>,
    is_compaction_overdue: AtomicBool,
}

impl DiskBudget {
    pub(crate) fn new(dir: &Path) -> DiskBudget {
        DiskBudget { dir: dir.to_owned(), claims: Mutex::default(), is_compaction_overdue: false.into() }
    }

    /// Measures the disk with one system call. If its free space is unknown, everything fits, and a write may fail.
    pub(crate) fn measure(&self) -> DiskHeadroom {
        // The claims are read first, so that data which is written meanwhile counts twice instead of not at all.
        let (committed, undecided) = {
            let claims = self.claims.lock();
            let unwritten = claims.flushable().saturating_sub(claims.written);
            let committed = unwritten.saturating_add(claims.bytes[DiskClaim::Queued as usize]);
            (committed, claims.sum([DiskClaim::Votes, DiskClaim::Uploads]))
        };
        let (free, reserve) =
            disk::space(&self.dir).map_or((u64::MAX / 2, 0), |space| (space.free, space.reserve()));
        let available_to_commits = free.saturating_sub(committed);
        DiskHeadroom {
            free,
            available: available_to_commits.saturating_sub(undecided),
            available_to_commits,
            reserve,
        }
    }

    pub(crate) fn set_claim(&self, claim: DiskClaim, bytes: u64) {
        let mut claims = self.claims.lock();
        let before = claims.flushable();
        claims.bytes[claim as usize] = bytes;
        claims.written = claims.written.saturating_sub(before.saturating_sub(claims.flushable()));
    }

    /// Records that a flush has written claimed rows, which would otherwise count twice until it ends.
    pub(crate) fn record_written(&self, bytes: u64) {
        let mut claims = self.claims.lock();
        claims.written = (claims.written + bytes).min(claims.flushable());
    }

    /// Records that the running flush has failed, and will be repeated.
    pub(crate) fn forget_written(&self) {
        self.claims.lock().written = 0;
    }

    /// Records that something did not fit, so that space is reclaimed sooner.
    pub(crate) fn record_shortage(&self) {
        self.claims.lock().shortage_at = Some(Instant::now());
    }

    pub(crate) fn has_shortage(&self) -> bool {
        self.claims.lock().shortage_at.is_some_and(|at| at.elapsed() < SHORTAGE_DURATION)
    }

    /// Records whether a tree has so many unmerged files that it must get no more until its compaction fits.
    pub(crate) fn set_compaction_overdue(&self, is_overdue: bool) {
        self.is_compaction_overdue.store(is_overdue, Ordering::Relaxed);
    }

    pub(crate) fn is_compaction_overdue(&self) -> bool {
        self.is_compaction_overdue.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claimed_space_is_unavailable_until_it_is_written() {
        let budget = DiskBudget::new(Path::new("/no such disk"));
        let claimed = || {
            let DiskHeadroom { free, available, available_to_commits, .. } = budget.measure();
            (free - available, free - available_to_commits)
        };
        budget.set_claim(DiskClaim::Uploads, 1);
        budget.set_claim(DiskClaim::Memtable, 20);
        budget.set_claim(DiskClaim::Payloads, 300);
        assert_eq!(claimed(), (321, 320));
        budget.record_written(20);
        budget.set_claim(DiskClaim::Memtable, 0);
        assert_eq!(claimed(), (301, 300));
        budget.record_written(1_000);
        assert_eq!(claimed(), (1, 0));
        budget.forget_written();
        assert_eq!(claimed(), (301, 300));
    }
}
