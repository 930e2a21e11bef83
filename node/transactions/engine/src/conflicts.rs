//! A log of recent write conflicts with other instances, for diagnostics: which key was affected and which
//! writer won.
//!
//! If the storage nodes reject a commit before the winner has arrived, the winner is looked up on demand.
//!
//! Only the transactions of clients and scheduled events are logged and counted. The server retries its own, such as
//! those with which several writers store the cluster's settings when they start, and no application sees them fail.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

use node_core::cache::{CacheLookup, ReadView};
use node_core::ids::{Height, Key, WriterSlot};
use node_core::purge::is_purge_floor_version;
use node_core::txn::Write;
use node_locks::Mutex;
use node_locks::runtime;
use node_store_api::lock_rows::is_lock_key;
use node_store_api::log_rows::LOG_TABLE;
use node_store_api::row_store::{ConflictKind, StoreError, WriteConflict};

use super::txn::EngineTxn;
use super::{Engine, is_catalog_key};

/// Number of conflicts kept. Each has at most `KEYS_MAX` keys.
const CONFLICTS_MAX: usize = 100;
const KEYS_MAX: usize = 16;

/// The keys that a transaction wrote, each with the version number that it replaced.
pub(super) type BaseVersionNumbers = Vec<(Key, Height)>;

/// The commit of another instance with which a transaction conflicts.
#[derive(Clone, Debug)]
pub(super) struct ConflictCause {
    pub(super) kind: ConflictKind,
    pub(super) key: Key,
    pub(super) winner: Option<WriterSlot>,
}

impl ConflictCause {
    pub(super) fn new(kind: ConflictKind, key: &[u8], winner: Option<WriterSlot>) -> ConflictCause {
        let kind = if is_catalog_key(key) { ConflictKind::Definition } else { kind };
        ConflictCause { kind, key: Key::copy_from_slice(key), winner }
    }
}

#[derive(Debug)]
struct ConflictEntry {
    conflict: WriteConflict,
    /// The keys among which to look for the winner's write, if the winner is unknown.
    candidates: BaseVersionNumbers,
}

#[derive(Debug, Default)]
pub(super) struct ConflictLog {
    entries: Mutex<VecDeque<ConflictEntry>>,
    /// Also counts the conflicts that have no entry, because their cause is unknown or is a hidden row.
    total: AtomicU64,
}

/// Returns the written keys and the version numbers that they replace, to be logged if the transaction loses
/// a conflict.
pub(super) fn base_heights(writes: &[Write]) -> BaseVersionNumbers {
    let before =
        |write: &Write| Height(if is_purge_floor_version(write.base) { 0 } else { write.height().0 - 1 });
    writes.iter().take(KEYS_MAX).map(|write| (write.key.clone(), before(write))).collect()
}

/// Returns whether the key belongs to a hidden table, or to index 0 of a table, which records used AUTO_INCREMENT values.
fn is_internal_key(key: &[u8]) -> bool {
    is_lock_key(key)
        || key.starts_with(&LOG_TABLE.to_be_bytes())
        || !is_catalog_key(key) && key.get(4..6) == Some(&[0, 0])
}

impl EngineTxn {
    /// The server's own sessions and tasks have no connection ID.
    fn is_internal(&self) -> bool {
        self.options.connection == 0
    }

    /// Counts a transaction that is about to be aborted, if the reason is a conflict.
    pub(super) fn count_conflict(&self, reason: &StoreError) {
        if matches!(reason, StoreError::Conflict { .. }) && self.abort_reason.is_none() && !self.is_internal()
        {
            self.engine.conflicts.total.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Rolls the transaction back, and logs the cause.
    pub(super) fn lose_conflict(&mut self, cause: ConflictCause) -> StoreError {
        let detail = format!("another instance has committed first ({:?})", cause.kind);
        // Sessions retry their own changes of the catalog.
        let is_shown = !is_internal_key(&cause.key)
            && (cause.kind != ConflictKind::Definition || self.write_set.get(&cause.key).is_none());
        let number = if is_shown { self.log_conflict(cause, Vec::new()) } else { None };
        self.request_turn();
        self.abort(StoreError::Conflict { detail, number })
    }

    /// Rolls back a transaction that the storage nodes have rejected. One of `bases` is probably the cause.
    pub(super) fn lose_vote(&mut self, detail: String, mut bases: BaseVersionNumbers) -> StoreError {
        bases.retain(|(key, _)| !is_catalog_key(key) && !is_internal_key(key));
        let cause = bases.first().map(|(key, _)| ConflictCause::new(ConflictKind::Row, key, None));
        let number = cause.and_then(|cause| self.log_conflict(cause, bases));
        self.request_turn();
        self.abort(StoreError::Conflict { detail, number })
    }

    fn log_conflict(&self, cause: ConflictCause, candidates: BaseVersionNumbers) -> Option<u64> {
        if self.is_internal() {
            return None;
        }
        let mut entries = self.engine.conflicts.entries.lock();
        let number = entries.back().map_or(0, |last| last.conflict.number) + 1;
        if entries.len() == CONFLICTS_MAX {
            entries.pop_front();
        }
        let conflict = WriteConflict {
            number,
            at: runtime::system_time(),
            connection: self.options.connection,
            single_statement: self.options.single_statement,
            kind: cause.kind,
            key: cause.key,
            winner: cause.winner.map(|writer_slot| writer_slot.0),
        };
        entries.push_back(ConflictEntry { conflict, candidates });
        Some(number)
    }
}

impl Engine {
    /// Returns how many transactions of clients and scheduled events a conflict has rolled back.
    pub fn conflict_count(&self) -> u64 {
        self.conflicts.total.load(Ordering::Relaxed)
    }

    /// Returns the recent conflicts with a number above `after`.
    pub fn conflicts(&self, after: u64) -> Vec<WriteConflict> {
        let mut entries = self.conflicts.entries.lock();
        let cache = self.cache.read();
        let overwritten = |(key, height): &(Key, Height)| match cache.get(key, ReadView::Newest) {
            CacheLookup::Hit(Some(now)) if now.ver.height > *height => {
                Some((key.clone(), Some(self.other_writer(now.ver.txn)?.0)))
            }
            _ => None,
        };
        let resolved = |ConflictEntry { conflict, candidates }: &mut ConflictEntry| {
            if let Some(found) = candidates.iter().find_map(overwritten) {
                (conflict.key, conflict.winner) = found;
                candidates.clear();
            }
            conflict.clone()
        };
        entries.iter_mut().filter(|entry| entry.conflict.number > after).map(resolved).collect()
    }
}
