//! Keys and values of the rows that hold the cluster's locks.
//!
//! The rows belong to an internal table instead of the catalog, so that taking a lock does not invalidate
//! cached query plans.

use std::collections::BTreeSet;

use node_sql_types::error::SqlResult;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{InstanceProcess, UPDATE_TIMEOUT};
use crate::storage::catalog_rows::{decode, encode_with_format};
use crate::storage::encoding::{index_prefix, index_range, prefix_range};
use crate::storage::format_versions;
use crate::storage::row_store::{Key, KeyRange, LockWait, ReadMode, StoreTxn};

const LOCKS_TABLE_ID: u32 = 2;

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
pub(super) fn overlaps_lock_rows(first: &[u8], last: &[u8]) -> bool {
    *first < (LOCKS_TABLE_ID + 1).to_be_bytes()[..] && *last >= LOCKS_TABLE_ID.to_be_bytes()[..]
}

fn lock_key(kind: u32, suffix: &[u8]) -> Key {
    let mut key = index_prefix(LOCKS_TABLE_ID, kind);
    key.extend_from_slice(suffix);
    key.into()
}

pub(super) fn named_queue_key(name: &str) -> Key {
    lock_key(KIND_NAMED_QUEUE, name.as_bytes())
}
pub(super) fn named_queues_range() -> KeyRange {
    index_range(LOCKS_TABLE_ID, KIND_NAMED_QUEUE)
}
/// Returns the key of the single queue that holds all table lock requests.
pub(super) fn table_queue_key() -> Key {
    lock_key(KIND_TABLE_QUEUE, &[])
}
pub(super) fn fence_key(ordinal: u16) -> Key {
    lock_key(KIND_FENCE, &ordinal.to_be_bytes())
}
pub(super) fn participant_key(ordinal: u16) -> Key {
    lock_key(KIND_PARTICIPANT, &ordinal.to_be_bytes())
}
pub(super) fn participants_range() -> KeyRange {
    index_range(LOCKS_TABLE_ID, KIND_PARTICIPANT)
}
pub(super) fn kill_key(ordinal: u16, id: u64) -> Key {
    lock_key(KIND_KILL, &[&ordinal.to_be_bytes()[..], &id.to_be_bytes()].concat())
}
/// Returns the key range of the KILL requests that are addressed to one instance.
pub(super) fn kills_range(ordinal: u16) -> KeyRange {
    prefix_range(lock_key(KIND_KILL, &ordinal.to_be_bytes()).to_vec())
}

/// Validates the lock requests of one instance process. Deleting or replacing the row revokes them all.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct FenceRow {
    pub(super) process: InstanceProcess,
    /// A random number that the process copies into each of its lock requests.
    pub(super) token: u64,
}

/// Registers an instance process as a participant. A table lock is granted only after each participant has acknowledged
/// it or has been fenced.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ParticipantRow {
    pub(super) process: InstanceProcess,
    /// The IDs of the table lock requests that the process enforces on its sessions.
    pub(super) acknowledged: BTreeSet<u64>,
}

pub(super) fn read_row<T: DeserializeOwned>(
    txn: &mut dyn StoreTxn,
    key: &Key,
    mode: ReadMode,
) -> SqlResult<Option<T>> {
    txn.get(key, mode)?.as_deref().map(decode).transpose()
}

/// Locks a row, whether or not it exists, and reads its latest version.
pub(super) fn lock_row<T: DeserializeOwned>(txn: &mut dyn StoreTxn, key: &Key) -> SqlResult<Option<T>> {
    txn.lock(key, LockWait::UpTo(UPDATE_TIMEOUT))?.as_deref().map(decode).transpose()
}

/// Reads the latest version of a row, and makes the commit fail if the row is changed, created or deleted.
pub(super) fn read_checked<T: DeserializeOwned>(txn: &mut dyn StoreTxn, key: &Key) -> SqlResult<Option<T>> {
    if let Some(row) = read_row(txn, key, ReadMode::Share)? {
        return Ok(Some(row));
    }
    // Under READ COMMITTED, a locking read leaves no read check on an absent key.
    txn.add_read_check(key)?;
    read_row(txn, key, ReadMode::Latest)
}

pub(super) fn write_row<T: Serialize>(txn: &mut dyn StoreTxn, key: Key, value: &T) -> SqlResult<()> {
    Ok(txn.put(key, encode_with_format(format_versions::CLUSTER_LOCKS, 0, value)?)?)
}
