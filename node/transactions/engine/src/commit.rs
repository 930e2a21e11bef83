//! A transaction's commit: its dependencies, its proposal and the handling of the outcome.

use std::ops::ControlFlow;

use node_core::ids::{StreamPosition, TxnId, VersionVector};
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::quorum::ClusterMode;
use node_core::txn::ReadCheck;
use node_core::{locked_keys, purge};
use node_store_api::row_store::{LockWait, StoreError, StoreTxn};

use super::conflicts::base_heights;
use super::outbox::LoggedTxn;
use super::txn::EngineTxn;
use super::write_set::WriteSet;
use super::{CommitError, Proposal};

impl EngineTxn {
    /// Returns a version vector that includes every row version the transaction has read, and at which the
    /// versions it has locked are still the newest. Storage nodes rely on this and check only later versions
    /// for conflicts.
    pub(super) fn compute_dependencies(&mut self) -> Result<VersionVector, StoreError> {
        for (writer_slot, StreamPosition { epoch, seq }) in std::mem::take(&mut self.read_positions).iter() {
            self.wait_until_applied(TxnId { writer_slot, epoch, seq })?;
        }
        let deps = (*self.engine.snapshots.latest_vector()).clone();
        // Check for conflicts after reading `deps`: a transaction is notified of changes to its locked rows
        // before those changes become visible in `deps`.
        self.ensure_no_conflict()?;
        Ok(deps)
    }

    fn build_proposal(&mut self, deps: VersionVector, read_ranges: Vec<ReadCheck>) -> Proposal {
        let mode = self.engine.config.mode;
        if self.validates_all_reads() {
            // At SERIALIZABLE, the duplicate check of an INSERT is a read like any other.
            self.locked.values_mut().for_each(|locked| locked.check = true);
        }
        let (changes, loaded) = self.write_set.take_with_loaded();
        let (mut writes, mut checks) = locked_keys::build_write_set(&self.locked, changes, loaded, mode);
        if self.engine.cache.read().is_purging() {
            purge::use_purge_floor_as_base(&mut writes, &mut checks, &deps);
            self.use_parent_checks(&mut checks);
        }
        checks.extend(read_ranges);
        Proposal { ticket: 0, deps, writes, checks, bulk: None }
    }

    pub(super) fn try_commit(&mut self) -> Result<(), StoreError> {
        self.ensure_no_conflict()?;
        if !self.write_set.has_changes() {
            if !is_injected(InjectedBug::AnswerPrecedesGroup) {
                self.await_groups()?;
            }
            return self.commit_without_writes();
        }
        if self.has_for_update_locks {
            self.rewrite_locked_rows()?;
        }
        // A raised key may have changed since the snapshot.
        self.options.snapshot_isolation = false;
        for (key, value) in std::mem::take(&mut self.raised_at_commit) {
            let old = self.lock(&key, LockWait::UpTo(self.options.lock_wait))?;
            if old.is_none_or(|old| old < value) {
                self.put(key, value)?;
            }
        }
        if self.has_parent_rows() {
            // Each proposal can depend on newer versions of the parents, so it needs its own rank in the binary log.
            let unstamped = self.finish_journal();
            return self.commit_writes(&unstamped);
        }
        self.with_outbox_entries(|txn| txn.commit_writes(&[]))
    }

    /// A transaction with `unstamped` entries must be one that cannot join a commit group.
    fn commit_writes(&mut self, unstamped: &[LoggedTxn]) -> Result<(), StoreError> {
        if !self.commit_in_group()? {
            while self.propose(unstamped)?.is_continue() {}
        }
        Ok(())
    }

    /// Fails with the cause of a rejection, if the commit that won can be found. A single statement does not wait for
    /// that commit, because its client sees no error.
    fn await_winner(&mut self) -> Result<(), StoreError> {
        if self.engine.config.mode == ClusterMode::SingleMaster {
            return Ok(());
        }
        self.ensure_active()?;
        if !self.options.single_statement && self.volume.barrier(&self.options.killed).is_ok() {
            self.ensure_no_conflict()?;
        }
        Ok(())
    }

    /// Proposes the transaction once. Returns `Continue` if it was rejected and should be proposed again.
    fn propose(&mut self, unstamped: &[LoggedTxn]) -> Result<ControlFlow<()>, StoreError> {
        let read_ranges = self.read_ranges();
        let deps = self.compute_dependencies_with_parents()?;
        let saved = self.save_for_retry().map(|saved| (saved, deps.clone()));
        self.with_stamped_entries(unstamped, |txn| {
            let proposal = txn.build_proposal(deps, read_ranges);
            txn.send_proposal(proposal, saved)
        })
    }

    fn send_proposal(
        &mut self,
        proposal: Proposal,
        saved: Option<(WriteSet, VersionVector)>,
    ) -> Result<ControlFlow<()>, StoreError> {
        if proposal.writes.is_empty() {
            return self.commit_without_writes().map(ControlFlow::Break);
        }
        if !self.engine.is_writer() {
            return Err(StoreError::ReadOnly);
        }
        // No more reads follow, so release the snapshot. The locks stay until the outcome is known.
        if let Some(snapshot) = self.snapshot.take() {
            self.engine.snapshots.release(snapshot);
        }

        let bases = match self.engine.config.mode {
            ClusterMode::MultiMaster if saved.is_none() => base_heights(&proposal.writes),
            // A transaction that can be proposed again looks for the winner itself.
            ClusterMode::MultiMaster | ClusterMode::SingleMaster => Vec::new(),
        };
        match self.volume.commit(proposal) {
            Ok(_) => Ok(ControlFlow::Break(())),
            Err(CommitError::Conflict(detail)) => {
                match saved {
                    Some((saved, deps)) => {
                        if self.prepare_retry(saved, &deps)? {
                            return Ok(ControlFlow::Continue(()));
                        }
                    }
                    None => self.await_winner()?,
                }
                Err(self.lose_vote(detail, bases))
            }
            Err(CommitError::Unavailable(reason)) => Err(StoreError::Unavailable { reason }),
            Err(CommitError::Unknown(reason)) => Err(StoreError::OutcomeUnknown { reason }),
            Err(CommitError::Fenced) => Err(StoreError::ReadOnly),
        }
    }
}
