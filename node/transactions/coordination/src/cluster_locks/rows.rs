//! Values of the rows that hold the cluster's locks.

use std::collections::BTreeSet;

use node_sql_types::error::SqlResult;
use node_store_api::row_store::{Key, LockWait, ReadMode, StoreTxn};
use node_tables::catalog_rows::{decode, encode_with_format};
use node_tables::format_versions;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{InstanceProcess, UPDATE_TIMEOUT};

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
