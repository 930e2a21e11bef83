//! A log of recent write conflicts with other instances, for diagnostics: which key was affected and which
//! writer won.
//!
//! If the storage nodes reject a commit before the winner has arrived, the conflict is logged when it arrives. A
//! conflict whose winner is never found is only counted.
//!
//! Only the transactions of clients and scheduled events are logged and counted. The server retries its own, such as
//! those with which several writers store the cluster's settings when they start, and no application sees them fail.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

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

/// Number of conflicts kept, and of rejected statements that wait for their winner with at most `KEYS_MAX` keys each.
const CONFLICTS_MAX: usize = 100;
const KEYS_MAX: usize = 16;
/// A commit that arrives later than this after a rejection is not taken for its cause.
const WINNER_TIMEOUT: Duration = Duration::from_secs(5);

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

/// A statement that the storage nodes have rejected, and whose winner has not arrived.
#[derive(Debug)]
struct Rejection {
    at: Instant,
    connection: u64,
    /// The keys among which to look for the winner's write.
    candidates: BaseVersionNumbers,
}

#[derive(Debug, Default)]
pub(super) struct ConflictLog {
    entries: Mutex<VecDeque<WriteConflict>>,
    rejections: Mutex<VecDeque<Rejection>>,
    /// Also counts the conflicts that have no entry, because their cause is unknown or is a hidden row.
    total: AtomicU64,
}

impl ConflictLog {
    /// Logs a conflict and returns its number.
    fn add(&self, cause: ConflictCause, connection: u64, single_statement: bool) -> u64 {
        let mut entries = self.entries.lock();
        let number = entries.back().map_or(0, |last| last.number) + 1;
        if entries.len() == CONFLICTS_MAX {
            entries.pop_front();
        }
        let ConflictCause { kind, key, winner } = cause;
        let (at, winner) = (runtime::system_time(), winner.map(|writer_slot| writer_slot.0));
        entries.push_back(WriteConflict { number, at, connection, single_statement, kind, key, winner });
        number
    }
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
        let number = (is_shown && !self.is_internal()).then(|| {
            self.engine.conflicts.add(cause, self.options.connection, self.options.single_statement)
        });
        self.request_turn();
        self.abort(StoreError::Conflict { detail, number })
    }

    /// Rolls back a transaction that the storage nodes have rejected. A single statement has not waited for the winner,
    /// so its conflict is logged if another instance turns out to have replaced one of the `candidates`.
    pub(super) fn lose_vote(&mut self, detail: String, mut candidates: BaseVersionNumbers) -> StoreError {
        candidates.retain(|(key, _)| !is_catalog_key(key) && !is_internal_key(key));
        if self.options.single_statement && !self.is_internal() && !candidates.is_empty() {
            let mut rejections = self.engine.conflicts.rejections.lock();
            if rejections.len() == CONFLICTS_MAX {
                rejections.pop_front();
            }
            rejections.push_back(Rejection {
                at: runtime::now(),
                connection: self.options.connection,
                candidates,
            });
            drop(rejections);
            self.engine.find_winners();
        }
        self.request_turn();
        self.abort(StoreError::conflict(detail))
    }
}

impl Engine {
    /// Returns how many transactions of clients and scheduled events a conflict has rolled back.
    pub fn conflict_count(&self) -> u64 {
        self.conflicts.total.load(Ordering::Relaxed)
    }

    /// Returns the recent conflicts with a number above `after`.
    pub fn conflicts(&self, after: u64) -> Vec<WriteConflict> {
        self.conflicts.entries.lock().iter().filter(|conflict| conflict.number > after).cloned().collect()
    }

    /// Logs the rejected statements whose winner is in the cache. Call this after applying commits.
    pub(super) fn find_winners(&self) {
        let mut rejections = self.conflicts.rejections.lock();
        if rejections.is_empty() {
            return;
        }
        let cache = self.cache.read();
        let newer_version = |(key, height): &(Key, Height)| match cache.get(key, ReadView::Newest) {
            CacheLookup::Hit(Some(now)) if now.ver.height > *height => {
                Some((key.clone(), self.other_writer(now.ver.txn)))
            }
            _ => None,
        };
        rejections.retain(|rejection| {
            if runtime::elapsed(rejection.at) > WINNER_TIMEOUT {
                return false;
            }
            let Some((key, winner)) = rejection.candidates.iter().find_map(newer_version) else {
                return true;
            };
            // If this instance has written the row since, the statement had lost for another reason.
            if winner.is_some() {
                self.conflicts.add(
                    ConflictCause::new(ConflictKind::Row, &key, winner),
                    rejection.connection,
                    true,
                );
            }
            false
        });
    }
}
