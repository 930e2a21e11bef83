//! A transaction's commit: its dependencies, its proposal and the handling of the outcome.

use std::ops::ControlFlow;

use node_core::ids::{StreamPosition, TxnId, VersionVector};
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::quorum::ClusterMode;
use node_core::txn::ReadCheck;
use node_core::{locked_keys, purge};
use node_store_api::row_store::StoreError;

use super::conflicts::base_heights;
use super::txn::EngineTxn;
use super::{CommitError, Proposal};

impl EngineTxn {
    /// Returns a version vector that includes every row version the transaction has read, and at which the
    /// versions it has locked are still the newest. Storage nodes rely on this and check only later versions
    /// for conflicts.
    pub(super) fn compute_dependencies(&mut self) -> Result<VersionVector, StoreError> {
        loop {
            let read_positions = std::mem::take(&mut self.read_positions);
            for (writer_slot, StreamPosition { epoch, seq }) in read_positions.iter() {
                self.wait_until_applied(TxnId { writer_slot, epoch, seq })?;
            }
            let deps = (*self.engine.snapshots.latest_vector()).clone();
            // Check for conflicts after reading `deps`: a transaction is notified of changes to its locked rows
            // before those changes become visible in `deps`.
            self.ensure_active()?;
            // The read check of a parent row may just have moved to a version that `deps` does not include.
            if deps.covers(&self.read_positions) {
                return Ok(deps);
            }
        }
    }

    fn build_proposal(&mut self, deps: VersionVector, read_ranges: Vec<ReadCheck>) -> Proposal {
        let mode = self.engine.config.mode;
        if self.validates_all_reads() {
            // At SERIALIZABLE, the duplicate check of an INSERT is a read like any other.
            self.locked.values_mut().for_each(|locked| locked.check = true);
        }
        let (mut writes, mut checks) =
            locked_keys::build_write_set(&mut self.locked, self.write_set.take(), mode);
        if self.engine.cache.read().is_purging() {
            purge::use_purge_floor_as_base(&mut writes, &mut checks, &deps);
        }
        checks.extend(read_ranges);
        Proposal { ticket: 0, deps, writes, checks, bulk: None }
    }

    pub(super) fn try_commit(&mut self) -> Result<(), StoreError> {
        self.ensure_active()?;
        if self.write_set.is_empty() {
            if !is_injected(InjectedBug::AnswerPrecedesGroup) {
                self.await_groups()?;
            }
            return self.commit_without_writes();
        }
        if self.has_for_update_locks {
            self.rewrite_locked_rows()?;
        }
        self.with_outbox_entries(|txn| {
            if !txn.commit_in_group()? {
                while txn.propose()?.is_continue() {}
            }
            Ok(())
        })
    }

    /// Proposes the transaction once. Returns `Continue` if it was rejected and should be proposed again.
    fn propose(&mut self) -> Result<ControlFlow<()>, StoreError> {
        let read_ranges = self.read_ranges();
        let deps = self.compute_dependencies()?;
        let saved = self.save_for_retry();
        let proposal = self.build_proposal(deps, read_ranges);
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
            ClusterMode::MultiMaster => base_heights(&proposal.writes),
            ClusterMode::SingleMaster => Vec::new(),
        };
        match self.volume.commit(proposal) {
            Ok(_) => Ok(ControlFlow::Break(())),
            Err(CommitError::Conflict(detail)) => {
                if let Some(saved) = saved
                    && self.prepare_retry(saved)?
                {
                    return Ok(ControlFlow::Continue(()));
                }
                self.engine.conflicts.record(bases, self.options.single_statement);
                Err(self.abort_with_conflict(detail))
            }
            Err(CommitError::Unavailable(reason)) => Err(StoreError::Unavailable { reason }),
            Err(CommitError::Unknown(reason)) => Err(StoreError::OutcomeUnknown { reason }),
            Err(CommitError::Fenced) => Err(StoreError::ReadOnly),
        }
    }
}
