//! A transaction's weight as a deadlock victim, and its report of the deadlock.
//!
//! InnoDB rolls back the transaction with the smallest sum of row changes and lock structures. It has one such
//! structure for each kind of lock on each page. Borealis has no pages, so it counts one for each index.

use node_core::ids::Key;
use node_core::locks::LockMode;
use node_core::locks::messages::LockTarget;
use node_store_api::keys::{index_of_key, is_row_key};
use node_store_api::log_rows::is_log_key;
use node_store_api::row_store::{RowLock, StoreError};

use super::txn::EngineTxn;

/// The locks that InnoDB would keep in one structure, if they have the same index and mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockGroup {
    Record,
    NextKey,
    Gap,
}

/// The lock structures that InnoDB would have for a transaction.
#[derive(Debug, Default)]
pub(super) struct LockGroups {
    /// Each intention lock's table, and whether it is exclusive.
    tables: Vec<(u32, bool)>,
    /// Each group with its table and index, and whether it is exclusive.
    groups: Vec<((u32, u32), LockGroup, bool)>,
    /// Whether the latest request was exclusive. The gap locks that follow it have the same mode.
    is_exclusive: bool,
}

impl LockGroups {
    pub(super) fn add_intention(&mut self, table: u32, is_exclusive: bool) {
        self.is_exclusive = is_exclusive;
        // An exclusive intention lock includes the shared one.
        if !self.tables.iter().any(|(other, held)| *other == table && *held >= is_exclusive) {
            self.tables.push((table, is_exclusive));
        }
    }

    pub(super) fn add_request(&mut self, key: &Key, mode: LockMode) {
        if let Some((table, _)) = index_of_key(key).filter(|_| !is_log_key(key)) {
            self.add_intention(table, mode != LockMode::Shared);
        }
    }

    pub(super) fn add(&mut self, key: &Key, group: LockGroup, mode: LockMode) {
        let entry = index_of_key(key).map(|index| (index, group, mode != LockMode::Shared));
        self.groups.extend(entry.filter(|entry| !self.groups.contains(entry)));
    }

    /// Counts the lock on a row, or on an index entry and the gap before it.
    pub(super) fn add_record(&mut self, key: &Key, mode: LockMode) {
        self.add(key, if is_row_key(key) { LockGroup::Record } else { LockGroup::NextKey }, mode);
    }

    /// Counts a gap lock. InnoDB locks the last gap of an index with a next-key lock on the supremum.
    pub(super) fn add_gap(&mut self, key: &Key, is_last: bool) {
        let mode = if self.is_exclusive { LockMode::Exclusive } else { LockMode::Shared };
        self.add(key, if is_last { LockGroup::NextKey } else { LockGroup::Gap }, mode);
    }
}

impl EngineTxn {
    pub(super) fn weight(&self) -> u64 {
        self.write_set.row_changes() + (self.lock_groups.tables.len() + self.lock_groups.groups.len()) as u64
    }

    /// Reports the deadlock that the request for `refused` was part of, and rolls the transaction back.
    pub(super) fn abort_as_deadlock_victim(&mut self, refused: Option<LockTarget>) -> StoreError {
        let refused = match refused {
            Some(LockTarget::Key { key, mode }) => Some((key, mode)),
            Some(LockTarget::Range { start, .. }) => Some((start, LockMode::Exclusive)),
            Some(LockTarget::Gap(_)) | None => None,
        };
        if let (Some(log), Some((key, mode))) = (&self.options.deadlock_log, refused) {
            let open = match self.options.cluster_row_locks {
                true => self.engine.list_cluster_transactions(),
                false => self.engine.lock_manager.list(),
            };
            let lock = RowLock {
                key,
                exclusive: mode != LockMode::Shared,
                granted: false,
                gap: mode == LockMode::Insert,
            };
            log.record(open, self.options.connection, lock);
        }
        self.abort(StoreError::Deadlock)
    }
}
