//! Decides whether the transactions that reach the driver fit on the disk, and claims their space until they are applied.
//!
//! Refusing is always safe, because to the protocol it is a lost message. A transaction that the node already holds is
//! never refused, and neither is a ballot of a recovery, so every transaction can still be decided.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_core::ids::{TxnId, VersionVector};
use node_core::txn::{Txn, frees_space, may_use_last_reserve};

use crate::disk_budget::{DiskBudget, DiskClaim, DiskHeadroom, stored_txn_bytes};

/// A transaction also needs room in the accept log, where a new segment repeats it and leaves as much space again.
const LOG_FACTOR: u64 = 3;
/// The disk is measured again when this fraction of the reserve has been claimed.
const MEASURE_DIVISOR: u64 = 16;

pub(crate) struct DiskAdmission {
    budget: Arc<DiskBudget>,
    headroom: DiskHeadroom,
    claims: BTreeMap<TxnId, u64>,
    /// The bytes claimed since the last measurement. `headroom` already lacks them.
    claimed: u64,
    is_space_low: bool,
}

impl DiskAdmission {
    pub(crate) fn new(budget: Arc<DiskBudget>) -> DiskAdmission {
        DiskAdmission {
            headroom: budget.measure(),
            budget,
            claims: BTreeMap::new(),
            claimed: 0,
            is_space_low: false,
        }
    }

    /// Releases the claims of the transactions that are applied or aborted, and measures the disk. The accept
    /// log no longer repeats the transactions up to `ordered`.
    pub(crate) fn measure(&mut self, ordered: &VersionVector, applied: &VersionVector) -> DiskHeadroom {
        self.claims.retain(|txn, _| !applied.sees(*txn));
        let (mut queued, mut unordered) = (0, 0);
        for (txn, bytes) in &self.claims {
            match ordered.sees(*txn) {
                true => queued += bytes / LOG_FACTOR,
                false => unordered += bytes,
            }
        }
        self.budget.set_claim(DiskClaim::Queued, queued);
        self.budget.set_claim(DiskClaim::Votes, unordered);
        (self.headroom, self.claimed) = (self.budget.measure(), 0);
        self.is_space_low = self.headroom.available < 2 * self.headroom.reserve || self.budget.has_shortage();
        self.headroom
    }

    pub(crate) fn is_space_low(&self) -> bool {
        self.is_space_low
    }

    pub(crate) fn is_measurement_due(&self) -> bool {
        self.claimed > self.headroom.reserve / MEASURE_DIVISOR
    }

    /// Returns whether the node may vote on a transaction.
    pub(crate) fn admit_proposal(&mut self, txn: &Txn) -> bool {
        if self.claims.contains_key(&txn.id) {
            return true;
        }
        let (bytes, headroom) = (LOG_FACTOR * stored_txn_bytes(txn), self.headroom);
        // The writes are classified only on a full disk.
        let fits = headroom.available >= bytes + headroom.reserve
            || headroom.available >= bytes + headroom.deletion_floor() && frees_space(&txn.writes)
            || headroom.available >= bytes + headroom.last_floor() && may_use_last_reserve(&txn.writes);
        self.record(txn.id, fits, bytes)
    }

    /// Returns whether the node may store a transaction that a write quorum has accepted without it. The oldest one
    /// may use the space of later transactions, which cannot be applied without it.
    pub(crate) fn admit_missed(&mut self, txn: &Txn, is_oldest: bool) -> bool {
        if self.claims.contains_key(&txn.id) {
            return true;
        }
        let (bytes, headroom) = (LOG_FACTOR * stored_txn_bytes(txn), self.headroom);
        let available = if is_oldest { headroom.available_to_commits } else { headroom.available };
        let fits = available >= bytes + headroom.catch_up_floor()
            || available >= bytes + headroom.last_floor() && may_use_last_reserve(&txn.writes);
        self.record(txn.id, fits, bytes)
    }

    fn record(&mut self, txn: TxnId, fits: bool, bytes: u64) -> bool {
        if fits {
            self.claims.insert(txn, bytes);
            self.headroom.available = self.headroom.available.saturating_sub(bytes);
            self.claimed += bytes;
        } else {
            self.budget.record_shortage();
            self.is_space_low = true;
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use node_core::ids::{Epoch, Seq, WriterSlot};
    use node_core::txn::{PENDING_DELETION_PREFIX, Write};

    use super::*;

    fn txn(seq: u64, key: &[u8], value_bytes: Option<usize>) -> Txn {
        let value = value_bytes.map(|bytes| vec![0; bytes].into());
        let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq) };
        Txn { id, writes: vec![Write { key: key.to_vec().into(), base: None, value }], ..Txn::default() }
    }

    #[test]
    fn inserts_leave_room_for_deletions_and_those_for_a_drop() {
        let mut admission = DiskAdmission::new(Arc::new(DiskBudget::new(Path::new("/no such disk"))));
        let free = 2 << 20;
        admission.headroom =
            DiskHeadroom { free, available: free, available_to_commits: free, reserve: 1 << 20 };
        let mut seqs = 1..;
        let mut admitted = |key: &[u8], value_bytes| {
            seqs.by_ref().take_while(|seq| admission.admit_proposal(&txn(*seq, key, value_bytes))).count()
        };
        assert_eq!(admitted(b"row", Some(50_000)), 3);
        assert!(admitted(b"row", None) > 500);
        assert_eq!(admitted(b"row", Some(1)) + admitted(b"\0\0\0\0table", Some(1)), 0);
        assert!(admitted(&PENDING_DELETION_PREFIX, Some(1)) > 500);
        assert!(admission.admit_proposal(&txn(1, b"row", Some(50_000))), "a repeated proposal has its space");
        assert!(
            admission.admit_missed(&txn(9_000, b"row", Some(50_000)), true),
            "later votes do not block a commit"
        );
        assert!(!admission.admit_missed(&txn(9_001, b"row", Some(1)), false));
        assert!(!admission.admit_missed(&txn(9_002, b"row", Some(350_000)), true));
    }
}
