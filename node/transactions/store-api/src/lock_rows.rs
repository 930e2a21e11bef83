//! Keys of the rows that hold the cluster's locks.
//!
//! The rows belong to an internal table instead of the catalog, so that taking a lock does not invalidate
//! cached query plans.

use crate::keys::{index_prefix, index_range, prefix_range};
use crate::row_store::{Key, KeyRange};

const LOCKS_TABLE_ID: u32 = node_core::txn::LOCKS_TABLE;

const KIND_NAMED_QUEUE: u32 = 0;
const KIND_TABLE_QUEUE: u32 = 1;
const KIND_FENCE: u32 = 2;
const KIND_PARTICIPANT: u32 = 3;
const KIND_KILL: u32 = 4;

/// Returns whether a key belongs to the internal table of cluster locks.
pub fn is_lock_key(key: &[u8]) -> bool {
    key.starts_with(&LOCKS_TABLE_ID.to_be_bytes())
}

/// Returns whether the inclusive range from `first` to `last` may contain a lock row.
pub(crate) fn overlaps_lock_rows(first: &[u8], last: &[u8]) -> bool {
    *first < (LOCKS_TABLE_ID + 1).to_be_bytes()[..] && *last >= LOCKS_TABLE_ID.to_be_bytes()[..]
}

fn lock_key(kind: u32, suffix: &[u8]) -> Key {
    let mut key = index_prefix(LOCKS_TABLE_ID, kind);
    key.extend_from_slice(suffix);
    key.into()
}

pub fn named_queue_key(name: &str) -> Key {
    lock_key(KIND_NAMED_QUEUE, name.as_bytes())
}
pub fn named_queues_range() -> KeyRange {
    index_range(LOCKS_TABLE_ID, KIND_NAMED_QUEUE)
}
/// Returns the key of the single queue that holds all table lock requests.
pub fn table_queue_key() -> Key {
    lock_key(KIND_TABLE_QUEUE, &[])
}

pub fn fence_key(ordinal: u16) -> Key {
    lock_key(KIND_FENCE, &ordinal.to_be_bytes())
}
pub fn participant_key(ordinal: u16) -> Key {
    lock_key(KIND_PARTICIPANT, &ordinal.to_be_bytes())
}
pub fn participants_range() -> KeyRange {
    index_range(LOCKS_TABLE_ID, KIND_PARTICIPANT)
}
pub fn kill_key(ordinal: u16, id: u64) -> Key {
    lock_key(KIND_KILL, &[&ordinal.to_be_bytes()[..], &id.to_be_bytes()].concat())
}
/// Returns the key range of the KILL requests that are addressed to one instance.
pub fn kills_range(ordinal: u16) -> KeyRange {
    prefix_range(lock_key(KIND_KILL, &ordinal.to_be_bytes()).to_vec())
}
