//! The progress of inbound replication, which includes the GTIDs of other servers that the volume has.
//!
//! Invariant: every commit of the applier has whole source transactions and the progress after them. Every command
//! also rewrites the progress row, so no transaction commits after a command has changed the source.

use node_api::replication::LogCoordinates;
use node_binlog::GtidSet;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::index_prefix;
use node_store_api::row_store::{Key, LockWait, ReadMode, StoreTxn};
use node_tables::catalog_rows::{decode, encode_with_format};
use node_tables::definition::EVENT_RUNS_TABLE_ID;
use node_tables::format_versions::REPLICATION;
use serde::{Deserialize, Serialize};

use crate::{Head, TransactionFingerprint};

/// The progress is not a catalog row, so that a commit of the applier does not invalidate cached plans.
fn progress_key() -> Key {
    index_prefix(EVENT_RUNS_TABLE_ID, 1).into()
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Progress {
    /// Counts the changes of this row and of the source's. An applier commits only on the revision that it knows.
    pub revision: u64,
    /// The server to which `applied` refers, or empty before the first connection.
    pub source_uuid: String,
    pub applied: LogCoordinates,
    pub gtids: GtidSet,
    /// The transactions after `applied` that this clone already has.
    pub cloned: Vec<TransactionFingerprint>,
    /// Whether `applied` has started at the clone's origin, so that the clone has no other transactions than `cloned`.
    #[serde(default)]
    pub follows_origin: bool,
    /// The next transaction is a CREATE TABLE ... SELECT whose table exists, but has no rows yet.
    pub has_created_table: bool,
    pub skips_next: bool,
}

impl Progress {
    pub fn read(txn: &mut dyn StoreTxn) -> SqlResult<Self> {
        txn.get(&progress_key(), ReadMode::Snapshot)?.map_or_else(|| Ok(Self::default()), |row| decode(&row))
    }

    pub fn lock(txn: &mut dyn StoreTxn, wait: LockWait) -> SqlResult<Self> {
        txn.lock(&progress_key(), wait)?.map_or_else(|| Ok(Self::default()), |row| decode(&row))
    }

    /// Stores this progress as the next revision. Fails with 1317 if the row has changed since it was read.
    pub fn write(&self, txn: &mut dyn StoreTxn, wait: LockWait) -> SqlResult<()> {
        if Self::lock(txn, wait)?.revision != self.revision {
            return Err(SqlError::interrupted());
        }
        let next = Self { revision: self.revision + 1, ..self.clone() };
        Ok(txn.put(progress_key(), encode_with_format(REPLICATION, next.revision, &next)?)?)
    }
}

/// Records that the volume has other servers' transactions that the log lacks, so that a reader must have them already.
/// Call this in the transaction that stores `applied` as the progress's GTIDs.
///
/// The other GTIDs are forgotten. If the log has any of those, its history ends, as with MySQL's RESET MASTER. A reader
/// that starts from `gtid_executed` would otherwise get their transactions again.
pub fn add_unlogged_gtids(
    txn: &mut dyn StoreTxn,
    wait: LockWait,
    added: &GtidSet,
    applied: &GtidSet,
) -> SqlResult<()> {
    let Some(mut head) = Head::lock_latest(txn, wait)? else { return Ok(()) };
    head.unlogged_gtids = head.unlogged_gtids.union(added).intersection(applied);
    if !head.current.next_file().previous_replicated_gtids.is_subset(applied) {
        // `BinaryLog::complete_switch` starts the next history.
        (head.is_open, head.generation) = (false, 0);
    }
    head.write(txn)
}
