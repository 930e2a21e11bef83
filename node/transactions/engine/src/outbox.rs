//! Adds a transaction's binary log events to its commit (`docs/rfcs/0024-binary-log.md`).

use std::collections::BTreeSet;

use node_binlog::{Change, Origin, TransactionHeader};
use node_core::ids::VersionVector;
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_core::locked_keys::record_lock;
use node_core::locks::LockMode;
use node_core::quorum::ClusterMode;
use node_core::txn::SharedTxn;
use node_locks::runtime;
use node_store_api::outbox::{self, JOURNAL_BYTES_MAX, Stamp};
use node_store_api::row_store::StoreError;

use super::is_catalog_key;
use super::txn::EngineTxn;

/// One transaction of the binary log: its header and its events.
pub(super) type LoggedTxn = (TransactionHeader, Vec<u8>);

/// Numbers the outbox entries of this process.
#[derive(Debug, Default)]
pub(super) struct OutboxCounter {
    process: Option<u64>,
    next: u64,
    /// The first counter of each commit that has not returned.
    in_flight: BTreeSet<u64>,
    /// The dependencies of all applied commits. They can be ahead of the applied position, because an instance
    /// that is catching up learns of aborted transactions and new epochs late.
    dependencies: VersionVector,
}

impl OutboxCounter {
    pub(super) fn on_commits(&mut self, commits: &[&SharedTxn]) {
        commits.iter().for_each(|txn| self.dependencies.join(&txn.deps));
    }
}

impl EngineTxn {
    pub(super) fn add_to_journal(&mut self, origin: Origin, change: &Change<'_>) -> Result<(), StoreError> {
        self.journal.push(origin, change, self.write_set.savepoint().0);
        if self.journal.bytes() > JOURNAL_BYTES_MAX {
            return Err(StoreError::TooLarge { limit: JOURNAL_BYTES_MAX });
        }
        self.enforce_size_limits(0)
    }

    /// Runs `commit` with the journal added to the write set.
    pub(super) fn with_outbox_entries(
        &mut self,
        commit: fn(&mut Self) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let transactions = self.finish_journal();
        if !transactions.is_empty() {
            // This waits until the instance has applied everything that the transaction has read.
            self.compute_dependencies()?;
        }
        self.with_stamped_entries(&transactions, commit)
    }

    /// Takes the journal's transactions.
    pub(super) fn finish_journal(&mut self) -> Vec<LoggedTxn> {
        if self.journal.is_empty() {
            return Vec::new();
        }
        self.keep_tombstones();
        std::mem::take(&mut self.journal).finish().collect()
    }

    /// Runs `commit` with outbox entries that follow every commit which the instance has applied.
    pub(super) fn with_stamped_entries<T>(
        &mut self,
        transactions: &[LoggedTxn],
        commit: impl FnOnce(&mut Self) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if transactions.is_empty() {
            return commit(self);
        }
        let (first, floor) = self.reserve_stamps(transactions.len() as u64);
        for (counter, (header, events)) in (first.counter..).zip(transactions) {
            for (key, value) in outbox::rows(Stamp { counter, ..first }, floor, *header, events) {
                // No other transaction knows this key, so it needs neither a lock nor a read.
                record_lock(&mut self.locked, &key, LockMode::Exclusive, false, None);
                self.locked_key_bytes += key.len();
                self.write_set.set(key, Some(value));
            }
        }
        let result = commit(self);
        self.engine.outbox.lock().in_flight.remove(&first.counter);
        result
    }

    /// Makes the commit write the keys that are absent before and after it, but that a replica uses in between:
    /// those that the transaction has inserted and deleted again, and the sealed ones. The log orders two
    /// transactions only if one has seen the other, which a write of the same key forces. With a single writer, the
    /// locks do that.
    fn keep_tombstones(&mut self) {
        if self.engine.config.mode == ClusterMode::SingleMaster
            || is_injected(InjectedBug::LogIgnoresTransientKeys)
        {
            return;
        }
        for key in self.write_set.overwritten_keys().filter(|key| !is_catalog_key(key)) {
            self.locked.get_mut(key).expect("a written key is locked").needs_tombstone = true;
        }
        for (_, held) in self.locked.iter_mut().filter(|(key, held)| held.sealed && !is_catalog_key(key)) {
            held.needs_tombstone = true;
        }
    }

    /// Returns the first stamp, and the lowest counter that is in flight.
    fn reserve_stamps(&self, count: u64) -> (Stamp, u64) {
        let mut state = self.engine.outbox.lock();
        let process = *state.process.get_or_insert_with(|| runtime::random_u64() >> 1);
        let counter = state.next;
        state.next += count;
        state.in_flight.insert(counter);
        // The rank is read under the mutex, so that it never falls as the counter rises.
        state.dependencies.join(&self.engine.snapshots.latest_vector());
        let rank = match is_injected(InjectedBug::LogIgnoresDependencies) {
            true => (0, 0),
            false => outbox::rank(&state.dependencies),
        };
        let floor = state.in_flight.first().filter(|_| !is_injected(InjectedBug::LogSkipsSlowCommit));
        (Stamp { rank, process, counter }, floor.copied().unwrap_or(counter))
    }
}
