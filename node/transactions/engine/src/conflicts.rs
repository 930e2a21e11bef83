//! A log of recent write conflicts with other instances, for diagnostics: which row was affected and which
//! writer won.
//!
//! The winner is looked up on demand, because its commit may arrive after the rejection.

use std::collections::VecDeque;
use std::time::SystemTime;

use bytes::Bytes;
use node_core::cache::{CacheLookup, ReadView};
use node_core::ids::{Height, Key, WriterSlot};
use node_core::purge::is_purge_floor_version;
use node_core::txn::Write;
use node_locks::Mutex;
use node_locks::runtime;
use node_store_api::lock_rows::is_lock_key;

use super::{Engine, is_catalog_key};

/// Number of conflicts kept. Each has at most `KEYS_MAX` keys.
const CONFLICTS_MAX: usize = 50;
const KEYS_MAX: usize = 16;

/// The keys that a transaction wrote, each with the version number that it replaced.
pub(super) type BaseVersionNumbers = Vec<(Key, Height)>;

#[derive(Debug)]
struct ConflictEntry {
    at: SystemTime,
    bases: BaseVersionNumbers,
    single_statement: bool,
}

#[derive(Debug, Default)]
pub(super) struct ConflictLog(Mutex<(u64, VecDeque<ConflictEntry>)>);

/// A transaction of this instance that lost a write conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteConflict {
    /// Sequence number of the conflict, starting at 1.
    pub number: u64,
    pub at: SystemTime,
    /// Whether the transaction was a single statement, which is retried automatically.
    pub single_statement: bool,
    pub key: Key,
    /// The writer slot that overwrote the key and the value it wrote, or `None` until that commit arrives.
    pub winner: Option<(WriterSlot, Option<Bytes>)>,
}

/// Returns the written keys and the version numbers that they replace, to be logged if the transaction loses
/// a conflict.
pub(super) fn base_heights(writes: &[Write]) -> BaseVersionNumbers {
    let before =
        |write: &Write| Height(if is_purge_floor_version(write.base) { 0 } else { write.height().0 - 1 });
    writes.iter().take(KEYS_MAX).map(|write| (write.key.clone(), before(write))).collect()
}

/// Returns whether the key belongs to index 0 of its table, which records used AUTO_INCREMENT values.
fn is_auto_increment_key(key: &[u8]) -> bool {
    key.get(4..6) == Some(&[0, 0])
}

impl ConflictLog {
    /// Logs a conflict. Catalog keys, lock rows and AUTO_INCREMENT records are omitted, because they are not
    /// user-visible rows.
    pub(super) fn record(&self, mut bases: BaseVersionNumbers, single_statement: bool) {
        bases.retain(|(key, _)| !is_catalog_key(key) && !is_lock_key(key) && !is_auto_increment_key(key));
        if bases.is_empty() {
            return;
        }
        let mut entries = self.0.lock();
        entries.0 += 1;
        if entries.1.len() == CONFLICTS_MAX {
            entries.1.pop_front();
        }
        entries.1.push_back(ConflictEntry { at: runtime::system_time(), bases, single_statement });
    }
}

impl Engine {
    /// Returns the recent conflicts with a number above `after`.
    pub fn conflicts(&self, after: u64) -> Vec<WriteConflict> {
        let entries = self.conflicts.0.lock();
        let first = entries.0 - entries.1.len() as u64 + 1;
        let new = (first..).zip(&entries.1).filter(|(number, _)| *number > after);
        let cache = self.cache.read();
        new.filter_map(|(number, entries)| {
            let overwritten =
                entries.bases.iter().find_map(|(key, height)| match cache.get(key, ReadView::Newest) {
                    CacheLookup::Hit(Some(now)) if now.ver.height > *height => {
                        Some((key, Some((now.ver.txn.writer_slot, now.value.clone()))))
                    }
                    _ => None,
                });
            let (key, winner) = overwritten.or_else(|| Some((&entries.bases.first()?.0, None)))?;
            Some(WriteConflict {
                number,
                at: entries.at,
                single_statement: entries.single_statement,
                key: key.clone(),
                winner,
            })
        })
        .collect()
    }
}
