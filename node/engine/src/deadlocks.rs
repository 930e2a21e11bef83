//! A transaction's weight as a deadlock victim, and its report of the deadlock.
//!
//! InnoDB rolls back the transaction with the smallest sum of row changes and lock structures. It has one such
//! structure for each kind of lock on each page. Borealis has no pages, so it counts one for each index.

use node_core::ids::Key;
use node_core::locks::LockMode;
use node_core::locks::messages::LockTarget;
use node_sql_catalog::storage::encoding::index_of_key;
use node_sql_catalog::storage::row_store::{RowLock, StoreError};

use super::txn::EngineTxn;

/// The locks that InnoDB would keep in one structure, if they have the same index and mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockGroup {
    Table,
    Record,
    NextKey,
    Gap,
}

/// A transaction's lock groups, each with its table and index, and whether it is exclusive.
#[derive(Debug, Default)]
pub(super) struct LockGroups(Vec<((u32, u32), LockGroup, bool)>);

impl LockGroups {
    pub(super) fn add(&mut self, key: &Key, group: LockGroup, mode: LockMode) {
        let Some((table, index)) = index_of_key(key) else { return };
        let is_table = group == LockGroup::Table;
        let entry = ((table, if is_table { 0 } else { index }), group, mode != LockMode::Shared);
        // An exclusive intention lock includes the shared one.
        if !(self.0.contains(&entry) || is_table && self.0.contains(&(entry.0, group, true))) {
            self.0.push(entry);
        }
    }
}

impl EngineTxn {
    pub(super) fn weight(&self) -> u64 {
        self.write_set.row_changes() + self.lock_groups.0.len() as u64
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
