//! The parts of a vote that search the commits which a proposal has not seen: seals and parent checks (RFC 9),
//! and read ranges (RFC 18). If some of those commits are unavailable, the node rejects the proposal.

use super::conflict_detection::BaseScope;
use super::{Acceptor, AcceptorRowReader, conflict_detection};
use crate::ids::TxnOutcome;
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::parent_checks::{is_parent_check, removes_parent};
use crate::read_ranges::{ReadRanges, is_phantom_for};
use crate::txn::{SharedTxn, Txn};

/// Returns whether the transaction is large, and its keys are not loaded.
fn is_summary(txn: &Txn) -> bool {
    txn.bulk.is_some() && txn.writes.is_empty()
}

/// A vote on a small transaction reads at most this many bytes of transaction records from the row store, and as
/// many of bulk payloads. A large transaction's `deps` are as old as its upload, so its vote may read as much as
/// its own payload's size.
const RECORDS_BYTES_MAX: u64 = 4 << 20;

impl Acceptor {
    /// Returns whether a committed transaction that `txn` has not seen may have checked a key that `txn`
    /// seals.
    pub(super) fn violates_seal(&self, txn: &Txn, rows: &mut dyn AcceptorRowReader) -> bool {
        if !conflict_detection::seals_any_key(txn) || is_injected(InjectedBug::SealIgnored) {
            return false;
        }
        // A summary does not include the read checks.
        let orphan = |child: &SharedTxn| is_summary(child) || conflict_detection::breaks_seal(child, txn);
        self.has_unseen_commit(txn, orphan, rows)
    }

    /// Returns whether all newer versions of the keys of `txn` are updates of rows on which it has parent checks.
    pub(super) fn has_only_parent_updates(&self, txn: &Txn, rows: &mut dyn AcceptorRowReader) -> bool {
        let is_removal = |writer: &SharedTxn| {
            removes_parent(writer, txn) && !is_injected(InjectedBug::ParentRemovalIgnored)
        };
        txn.checks.iter().any(|check| is_parent_check(check.base))
            && !self.has_stale_base_version(txn, BaseScope::Exact, rows)
            && !self.has_unseen_commit(txn, is_removal, rows)
    }

    /// Returns whether a committed transaction that `txn` has not seen may have written into one of the read
    /// ranges of `txn`.
    pub(super) fn has_stale_range(&self, txn: &Txn, rows: &mut dyn AcceptorRowReader) -> bool {
        if ReadRanges::of(&txn.checks).is_empty() || is_injected(InjectedBug::RangeIgnoresCommits) {
            return false;
        }
        self.has_unseen_commit(txn, |writer| is_phantom_for(writer, txn), rows)
    }

    /// Returns whether `condition` may hold for a commit that `txn` has not seen. If it holds for the summary of a
    /// large commit, the commit's keys decide.
    fn has_unseen_commit(
        &self,
        txn: &Txn,
        condition: impl Fn(&SharedTxn) -> bool,
        rows: &mut dyn AcceptorRowReader,
    ) -> bool {
        if self.has_unapplied_commit(|other| !txn.deps.sees(other.id) && condition(other)) {
            return true;
        }
        let mut bytes_left = txn.bulk.as_ref().map_or(0, |bulk| bulk.bytes).max(RECORDS_BYTES_MAX);
        let Some(recent) = rows.records_since(&txn.deps, bytes_left) else { return true };
        recent.iter().filter(|other| condition(other)).any(|other| match &other.bulk {
            Some(bulk) if is_summary(other) && bulk.bytes <= bytes_left => {
                bytes_left -= bulk.bytes;
                rows.load_large_txn(other).is_none_or(|loaded| condition(&loaded))
            }
            _ => true,
        })
    }

    /// Returns whether `condition` holds for a committed transaction that is not in the row store yet.
    fn has_unapplied_commit(&self, condition: impl Fn(&SharedTxn) -> bool) -> bool {
        let mut commits = self.ordering.ahead().filter(|(_, outcome, _)| *outcome == TxnOutcome::Commit);
        commits.any(|(.., body)| body.as_ref().is_some_and(&condition))
            || self.unapplied.iter().any(condition)
    }
}
