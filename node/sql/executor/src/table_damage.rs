//! Finds tables whose live keys are scheduled for deletion.
//!
//! Up to release 0.2.0, a schema change could be published after it had been rolled back. The table's rows, or the
//! entries of one index, then have a pending deletion or a dead range marker. Some of those keys may be gone already,
//! and the storage nodes discard every key under a marker, however new it is. Such a table therefore refuses writes
//! until a rebuild has given it a new ID. It stays readable, so that its remaining rows can be saved.

use node_core::dead_ranges::marker_key;
use node_error_codes::ER_CRASHED_ON_USAGE;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::{index_prefix, prefix_range, table_range};
use node_store_api::row_store::{KeyRange, ReadMode, StoreTxn};
use node_tables::catalog_rows::{pending_deletion_key, scan_all};
use node_tables::definition::TableDef;

/// The live keys of a table that are scheduled for deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TableDamage {
    Rows,
    /// The entries of the index with this name. The rows are intact.
    Index(String),
}

impl TableDamage {
    /// Reads `txn`'s snapshot, because garbage collection replaces a pending deletion with a marker.
    pub(crate) fn find(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<Option<Self>> {
        if table.view.is_some() || table.temporary.is_some() {
            return Ok(None);
        }
        let (id, prefix) = (table.id, table_range(table.id).start);
        let pending =
            KeyRange { start: pending_deletion_key(id, None), end: Some(pending_deletion_key(id + 1, None)) };
        let mut found = scan_all(txn, &pending, ReadMode::Snapshot)?;
        found.extend(scan_all(txn, &prefix_range(marker_key(&prefix).to_vec()), ReadMode::Snapshot)?);
        let is_deleted = |index: Option<u32>, prefix: &[u8]| {
            found.iter().any(|(key, _)| *key == pending_deletion_key(id, index) || *key == marker_key(prefix))
        };
        if is_deleted(None, &prefix) {
            return Ok(Some(Self::Rows));
        }
        let index =
            table.indexes.iter().find(|index| is_deleted(Some(index.id), &index_prefix(id, index.id)));
        Ok(index.map(|index| Self::Index(index.name.clone())))
    }

    /// Says what has happened and how to repair the table.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Rows => "An earlier release has scheduled its rows for deletion, so rows may be missing. \
                Restore it from a backup, or keep the remaining rows with ALTER TABLE ... FORCE"
                .to_owned(),
            Self::Index(name) => format!(
                "An earlier release has scheduled its index '{name}' for deletion, so queries may miss rows. \
                Run ALTER TABLE ... FORCE"
            ),
        }
    }

    /// Returns error 1194, for a write that depends on the table.
    pub(crate) fn to_error(&self, table: &TableDef) -> SqlError {
        let (name, reason) = (&table.name, self.describe());
        SqlError::new(
            ER_CRASHED_ON_USAGE,
            format!("Table '{name}' is marked as crashed and should be repaired. {reason}"),
        )
    }
}
