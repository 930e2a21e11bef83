//! Makes gap locks and SERIALIZABLE hold across the instances of a multi-master cluster
//! (`docs/rfcs/0018-range-validation.md`).
//!
//! Until a transaction commits, a commit of another instance that writes into one of its gap locks dooms it.
//! The proposal then carries the gap locks as read ranges, and the storage nodes test them against the
//! commits that this instance has not applied. A SERIALIZABLE transaction without writes has no proposal, so
//! it waits for those commits instead.

use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::quorum::ClusterMode;
use node_core::txn::ReadCheck;
use node_locks::runtime;
use node_sql_types::isolation::IsolationLevel;
use node_store_api::row_store::StoreError;

use super::Engine;
use super::txn::EngineTxn;

impl Engine {
    /// Returns whether every storage node validates read ranges. Releases that do not are the releases
    /// without purging, and those can no longer vote once purging has started.
    ///
    /// A new volume starts purging shortly after its first instance connects, so an instance that has only
    /// just become a writer waits for that.
    pub(super) fn are_read_ranges_enabled(&self) -> bool {
        let (mutex, started) = &self.purging_started;
        let mut guard = mutex.lock();
        while !self.cache.read().is_purging() {
            let deadline = self.writer_since.get().map(|since| *since + self.config.activation_wait);
            let Some(deadline) = deadline.filter(|deadline| runtime::now() < *deadline) else { return false };
            guard = started.wait_until(guard, deadline).0;
        }
        true
    }
}

impl EngineTxn {
    /// Returns whether the transaction is SERIALIZABLE in a multi-master cluster.
    pub(super) fn validates_all_reads(&self) -> bool {
        self.engine.config.mode == ClusterMode::MultiMaster
            && self.options.requested_isolation == IsolationLevel::Serializable
    }

    /// Returns whether the transaction's gap locks apply to other instances.
    pub(super) fn has_cluster_gap_locks(&self) -> bool {
        self.engine.config.mode == ClusterMode::MultiMaster && self.uses_gap_locks()
    }

    /// Returns whether the transaction holds gap locks that its commit must validate.
    pub(super) fn has_read_ranges(&self) -> bool {
        self.gap_lock_count > 0 && self.has_cluster_gap_locks()
    }

    /// Returns the read checks that carry the transaction's gap locks to the storage nodes.
    pub(super) fn read_ranges(&self) -> Vec<ReadCheck> {
        match &self.owner {
            Some((owner, _)) if self.has_read_ranges() && self.engine.are_read_ranges_enabled() => {
                self.engine.lock_manager.read_ranges(*owner)
            }
            _ => Vec::new(),
        }
    }

    /// Commits a transaction that writes nothing. At SERIALIZABLE, everything that it has read must still be
    /// current after this instance has applied all commits so far, including unacknowledged ones.
    pub(super) fn commit_without_writes(&mut self) -> Result<(), StoreError> {
        if !self.validates_all_reads() || self.owner.is_none() {
            return Ok(());
        }
        match is_injected(InjectedBug::ReaderTrustsLease) {
            true => self.volume.read_index(&self.options.killed)?,
            false => self.volume.barrier(&self.options.killed)?,
        }
        self.compute_dependencies_with_parents().map(drop)
    }
}
