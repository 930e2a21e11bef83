//! The stored source and the applier's progress.
//!
//! Invariant: every commit of the applier has whole source transactions and the progress after them. Every command
//! also rewrites the progress row, so no transaction commits after a command has changed the source.

use node_api::replication::{LogCoordinates, ReplicationError, SourceConnection};
use node_binlog::GtidSet;
use node_binlog_store::TransactionFingerprint;
use node_sql_catalog::context::InstanceState;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::index_prefix;
use node_store_api::row_store::{Key, LockWait, ReadMode, StoreTxn};
use node_tables::catalog_rows::{decode, encode_with_format, replication_source_key};
use node_tables::format_versions::REPLICATION;
use serde::{Deserialize, Serialize};

use crate::events::EVENT_RUNS_TABLE_ID;

/// The progress is not a catalog row, so that a commit of the applier does not invalidate cached plans.
fn progress_key() -> Key {
    index_prefix(EVENT_RUNS_TABLE_ID, 1).into()
}

/// Returns `@@server_uuid`, which a clone, a restore and a backtrack change.
pub(crate) fn volume_id(instance: &InstanceState) -> String {
    instance.variables.log_settings(0).source.to_string()
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SourceRecord {
    pub(crate) connection: SourceConnection,
    pub(crate) uses_gtids: bool,
    /// The volume on which replication was started. A copy of that volume does not replicate until it is told to.
    pub(crate) started_on: Option<String>,
    /// The volume whose manifest has set this source.
    pub(crate) manifest_of: Option<String>,
    /// Why replication has stopped.
    pub(crate) error: Option<ReplicationError>,
    /// The progress's revision at the last command, so that a stop and a start in quick succession are noticed.
    pub(crate) revision: u64,
}

impl SourceRecord {
    pub(crate) fn read(txn: &mut dyn StoreTxn, mode: ReadMode) -> SqlResult<Option<Self>> {
        txn.get(&replication_source_key(), mode)?.as_deref().map(decode).transpose()
    }

    pub(crate) fn write(record: Option<&Self>, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        match record {
            Some(record) => txn.put(replication_source_key(), encode_with_format(REPLICATION, 0, record)?)?,
            None => txn.delete(replication_source_key())?,
        }
        Ok(())
    }

    pub(crate) fn is_started(&self, instance: &InstanceState) -> bool {
        self.started_on.as_ref().is_some_and(|volume| *volume == volume_id(instance))
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// Counts the changes of this row and of the source's. An applier commits only on the revision that it knows.
    pub(crate) revision: u64,
    /// The server to which `applied` refers, or empty before the first connection.
    pub(crate) source_uuid: String,
    pub(crate) applied: LogCoordinates,
    pub(crate) gtids: GtidSet,
    /// The transactions after `applied` that this clone already has.
    pub(crate) cloned: Vec<TransactionFingerprint>,
    /// The next transaction is a CREATE TABLE ... SELECT whose table exists, but has no rows yet.
    pub(crate) has_created_table: bool,
    pub(crate) skips_next: bool,
}

impl Progress {
    pub(crate) fn read(txn: &mut dyn StoreTxn) -> SqlResult<Self> {
        txn.get(&progress_key(), ReadMode::Snapshot)?.map_or_else(|| Ok(Self::default()), |row| decode(&row))
    }

    pub(crate) fn lock(txn: &mut dyn StoreTxn, wait: LockWait) -> SqlResult<Self> {
        txn.lock(&progress_key(), wait)?.map_or_else(|| Ok(Self::default()), |row| decode(&row))
    }

    /// Stores this progress as the next revision. Fails with 1317 if the row has changed since it was read.
    pub(crate) fn write(&self, txn: &mut dyn StoreTxn, wait: LockWait) -> SqlResult<()> {
        if Self::lock(txn, wait)?.revision != self.revision {
            return Err(SqlError::interrupted());
        }
        let next = Self { revision: self.revision + 1, ..self.clone() };
        Ok(txn.put(progress_key(), encode_with_format(REPLICATION, next.revision, &next)?)?)
    }
}
