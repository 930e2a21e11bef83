//! Creating, dropping and truncating tables, and the check that orders writes with all schema changes.

use bytes::Bytes;
use node_coordination::table_locks::MetadataLockKey;
use node_error_codes::ER_CANT_CREATE_TABLE;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_store_api::row_store::{LockWait, ReadMode, StoreError, StoreTxn};
use node_tables::catalog_rows::{
    KeysPendingDeletion, PendingDdl, decode, definition_key, encode, matches_table_version,
    next_table_id_key, pending_ddl_key, table_key, temporary_table_key, write_table,
};
use node_tables::definition::{FIRST_TABLE_ID, TableDef, TableState};

use crate::garbage_collection::queue_for_deletion;
use crate::identity::owner_record;
use crate::{CatalogSession, RunningChange};

/// The tables of the volume have IDs below this one.
pub const TABLE_ID_LIMIT: u32 = 0x7800_0000;

/// Decodes a table's catalog row. Fails with 1146 if there is none.
pub fn decode_table_definition(row: Option<Bytes>, name: &TableName) -> SqlResult<TableDef> {
    decode(&row.ok_or_else(|| SqlError::no_such_table(&name.database, &name.table))?)
}

/// Makes the statement wait and retry if another schema change has the table.
pub fn check_not_changing(table: &TableDef) -> SqlResult<()> {
    if table.state == TableState::Public { Ok(()) } else { Err(SqlError::ddl_wait_timeout(table.id)) }
}

/// Lets a transaction commit only if the table still has this definition. If `must_wait` is set, instead makes the
/// statement wait until the table is writable, and retry.
pub fn check_definition_at_commit(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    must_wait: bool,
) -> SqlResult<()> {
    let key = definition_key(table);
    if !txn.get(&key, ReadMode::Latest)?.is_some_and(|row| matches_table_version(&row, table)) {
        return Err(SqlError::stale_definition());
    }
    if must_wait {
        return Err(SqlError::ddl_wait_timeout(table.id));
    }
    Ok(txn.add_read_check(&key)?)
}

/// Drops a table or view whose definition the transaction has locked.
pub fn drop_table(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<()> {
    // Earlier releases could leave a table read-only without a pending row. It must be possible to drop it.
    if table.state != TableState::Public && txn.get(&pending_ddl_key(table.id), ReadMode::Latest)?.is_some() {
        return Err(SqlError::ddl_wait_timeout(table.id));
    }
    remove_table(txn, table)
}

pub(crate) fn remove_table(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<()> {
    queue_for_deletion(txn, &KeysPendingDeletion { table: table.id, index: None })?;
    if let Some(stored) = &table.temporary {
        txn.delete(temporary_table_key(&table.database, stored))?;
    }
    Ok(txn.delete(definition_key(table))?)
}

/// Empties a locked table by giving it a new ID, so that the statement need not wait for the old rows to be deleted.
pub fn truncate_table(txn: &mut dyn StoreTxn, table: TableDef, new_id: u32) -> SqlResult<()> {
    check_not_changing(&table)?;
    queue_for_deletion(txn, &KeysPendingDeletion { table: table.id, index: None })?;
    write_table(txn, &TableDef { id: new_id, auto_increment: None, version: table.version + 1, ..table })
}

impl CatalogSession<'_> {
    /// Reads the latest definition of a table or view.
    pub fn read_definition(&self, name: &TableName) -> SqlResult<TableDef> {
        let key = table_key(&name.database, &name.table);
        self.transaction(|txn| decode_table_definition(txn.get(&key, ReadMode::Latest)?, name))
    }

    /// Locks a stored name, and returns the latest definition under it. Open transactions that have written the table,
    /// or have followed a foreign key to it, hold a shared lock on the definition.
    pub fn lock_definition(
        &self,
        txn: &mut dyn StoreTxn,
        database: &str,
        table: &str,
    ) -> SqlResult<Option<TableDef>> {
        let key = table_key(database, table);
        let row = match txn.lock(&key, LockWait::NoWait) {
            Err(StoreError::LockTimeout) => {
                let _wait_state = self.instance.table_locks.register_ddl_wait(self.options.connection);
                let _wait = self.locks.register_definition_wait(MetadataLockKey::table(database, table));
                txn.lock(&key, self.definition_wait)?
            }
            row => row?,
        };
        row.map(|row| decode(&row)).transpose()
    }

    /// Locks and returns the latest definition of a base table. Makes the statement wait and retry if another schema
    /// change has the table.
    pub fn lock_table(&self, txn: &mut dyn StoreTxn, name: &TableName) -> SqlResult<TableDef> {
        let table = self.lock_definition(txn, &name.database, &name.table)?;
        let table = table.ok_or_else(|| SqlError::no_such_table(&name.database, &name.table))?;
        if table.view.is_some() {
            return Err(SqlError::wrong_object_type(&name.database, &name.table, "BASE TABLE"));
        }
        check_not_changing(&table).map(|()| table)
    }

    /// Returns a table ID that has never been used.
    pub fn allocate_table_id(&self, txn: &mut dyn StoreTxn) -> SqlResult<u32> {
        let key = next_table_id_key();
        let row = txn.lock(&key, self.wait)?;
        // The binary log adds a suffix.
        let (next, suffix) = match row.as_deref().map(<[u8]>::split_first_chunk) {
            None => (FIRST_TABLE_ID, &[][..]),
            Some(Some((id, suffix))) => (u32::from_be_bytes(*id), suffix),
            Some(None) => return Err(SqlError::internal("a catalog row is corrupt")),
        };
        if next >= TABLE_ID_LIMIT {
            return Err(SqlError::new(
                ER_CANT_CREATE_TABLE,
                "Can't create table: the cluster has used all of its table IDs",
            ));
        }
        txn.put(key, [&(next + 1).to_be_bytes(), suffix].concat().into())?;
        Ok(next)
    }

    /// Stores the definition of a new table, whose name the transaction has locked. For CREATE TABLE ... SELECT,
    /// `filled_by` is the change that will insert the rows. The table then stays hidden until
    /// [`Self::publish_filled_table`], and a rollback drops it.
    pub fn create_table(
        &self,
        txn: &mut dyn StoreTxn,
        mut table: TableDef,
        filled_by: Option<&RunningChange>,
    ) -> SqlResult<()> {
        (table.state, table.version) = (TableState::Public, 1);
        if let Some(stored) = &table.temporary {
            let keys = KeysPendingDeletion { table: table.id, index: None };
            let owner = owner_record(self.instance, &table, &[keys]);
            txn.put(temporary_table_key(&table.database, stored), encode(1, &owner)?)?;
        } else if let Some(change) = filled_by {
            let pending = PendingDdl { created_table: true, ..owner_record(self.instance, &table, &[]) };
            change.write_pending_row(txn, table.id, pending)?;
            table.state = TableState::Unfilled;
        }
        write_table(txn, &table)
    }

    /// Makes a table visible in the transaction that has filled it. Fails with 1412 if the change was rolled back.
    pub fn publish_filled_table(
        &self,
        txn: &mut dyn StoreTxn,
        change: &RunningChange,
        table: &TableDef,
    ) -> SqlResult<()> {
        change.delete_pending_row(txn, table.id, self.wait)?;
        let row = txn.lock(&definition_key(table), self.wait)?;
        if !row.is_some_and(|row| matches_table_version(&row, table)) {
            return Err(SqlError::stale_definition());
        }
        write_table(txn, &TableDef { state: TableState::Public, version: table.version + 1, ..table.clone() })
    }
}
