//! The parts of a vote that search the commits which a proposal has not seen: seals (RFC 9) and read ranges
//! (RFC 18). If some of those commits are unavailable, the node rejects the proposal.

use super::{Acceptor, AcceptorRowReader, conflict_detection};
use crate::ids::TxnOutcome;
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::read_ranges::{ReadRanges, is_phantom_for};
use crate::txn::{SharedTxn, Txn};

/// A vote on a small transaction reads at most this many bytes of transaction records from the row store. A
/// large transaction's `deps` are as old as its upload, so its vote may read as much as its payload's size.
const RECORDS_BYTES_MAX: u64 = 4 << 20;

impl Acceptor {
    /// Returns whether a committed transaction that `txn` has not seen may have checked a key that `txn`
    /// seals.
    pub(super) fn violates_seal(&self, txn: &Txn, rows: &mut dyn AcceptorRowReader) -> bool {
        if !conflict_detection::seals_any_key(txn) || is_injected(InjectedBug::SealIgnored) {
            return false;
        }
        let orphan = |child: &SharedTxn| conflict_detection::breaks_seal(child, txn);
        self.has_unapplied_commit(orphan)
            || rows.applied_since(&txn.deps).is_none_or(|recent| recent.iter().any(orphan))
    }

    /// Returns whether a committed transaction that `txn` has not seen may have written into one of the read
    /// ranges of `txn`.
    pub(super) fn has_stale_range(&self, txn: &Txn, rows: &mut dyn AcceptorRowReader) -> bool {
        if ReadRanges::of(&txn.checks).is_empty() || is_injected(InjectedBug::RangeIgnoresCommits) {
            return false;
        }
        let phantom = |writer: &SharedTxn| is_phantom_for(writer, txn);
        let bytes_max = txn.bulk.as_ref().map_or(0, |bulk| bulk.bytes).max(RECORDS_BYTES_MAX);
        self.has_unapplied_commit(phantom)
            || rows.records_since(&txn.deps, bytes_max).is_none_or(|recent| recent.iter().any(phantom))
    }

    /// Returns whether `condition` holds for a committed transaction that is not in the row store yet.
    fn has_unapplied_commit(&self, condition: impl Fn(&SharedTxn) -> bool) -> bool {
        let mut commits = self.ordering.ahead().filter(|(_, outcome, _)| *outcome == TxnOutcome::Commit);
        commits.any(|(.., body)| body.as_ref().is_some_and(&condition))
            || self.unapplied.iter().any(condition)
    }
}
