//! Schema changes that span several transactions.
//!
//! During such a change the table is read-only, and a catalog row called the *pending* row lists the key
//! ranges that the change writes. The last transaction deletes the pending row and stores the new definition.
//! If the instance crashes before that, the next writer, or the next session that needs the table, discards
//! those keys and restores the old definition.

use node_core::liveness::InstanceHealth;
use node_sql_catalog::catalog::{TableDef, TableState};
use node_sql_catalog::plan::TableName;
use node_sql_catalog::storage::catalog_rows::{
    KeysPendingDeletion, PendingDdl, decode, encode, pending_ddl_key, pending_ddl_range, scan_all, table_key,
};
use node_sql_catalog::storage::row_store::{Key, ReadMode, StoreTxn};
use node_sql_types::error::{SqlError, SqlResult};

use super::{DdlExecutor, decode_table_definition, mark_keys_for_garbage_collection, write_table};

impl DdlExecutor<'_> {
    /// Makes the statement wait while another schema change of the table is in progress.
    pub(super) fn wait_if_schema_change_pending(&self, table: &TableDef) -> SqlResult<()> {
        if table.state == TableState::Public { Ok(()) } else { Err(SqlError::ddl_wait_timeout(table.id)) }
    }

    /// Builds the catalog record of an unfinished schema change. It lists the keys to discard if this
    /// instance crashes.
    pub(super) fn pending_ddl_record(
        &self,
        table: &TableDef,
        unfinished: &[KeysPendingDeletion],
    ) -> PendingDdl {
        let (first, more) = unfinished.split_first().unwrap_or((&KeysPendingDeletion::NONE, &[]));
        PendingDdl {
            database: table.database.clone(),
            table: table.stored_name().to_owned(),
            owner: self.host.server_id(),
            writer_term: self.host.writer_term(),
            unfinished: first.clone(),
            more_unfinished: more.to_vec(),
            created_table: false,
        }
    }

    /// Makes a table read-only and records in the catalog that a schema change is in progress. The change may
    /// read the table's rows once this transaction has committed and
    /// [`DdlExecutor::wait_for_earlier_commits`] has returned.
    pub(super) fn begin_schema_change(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &mut TableDef,
        unfinished: &[KeysPendingDeletion],
    ) -> SqlResult<()> {
        self.engine.context.instance.tables_in_ddl.lock().insert(table.id);
        self.changing_tables.push(table.id);
        txn.put(pending_ddl_key(table.id), encode(1, &self.pending_ddl_record(table, unfinished))?)?;
        table.state = TableState::ReadOnly;
        table.version += 1;
        write_table(txn, table)
    }

    /// Deletes the catalog record of a schema change in progress. Fails if another instance has concluded
    /// that this instance crashed, and has rolled the change back.
    pub(super) fn end_schema_change(&self, txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<()> {
        let row = txn.lock(&pending_ddl_key(table.id), self.wait)?;
        let pending: Option<PendingDdl> = row.map(|row| decode(&row)).transpose()?;
        let own = (self.host.server_id(), self.host.writer_term());
        if pending.is_none_or(|pending| (pending.owner, pending.writer_term) != own) {
            return Err(SqlError::stale_definition());
        }
        Ok(txn.delete(pending_ddl_key(table.id))?)
    }

    /// Makes a table read-only, and waits until all its committed rows are visible on this instance.
    pub(super) fn freeze_table(&mut self, name: &TableName) -> SqlResult<TableDef> {
        let table = self.transaction(|executor, txn| {
            let mut table = executor.lock_table(txn, name)?;
            executor.wait_if_schema_change_pending(&table)?;
            executor.begin_schema_change(txn, &mut table, &[])?;
            Ok(table)
        })?;
        self.wait_for_earlier_commits().inspect_err(|_| self.cancel_schema_change(name))?;
        Ok(table)
    }

    /// Makes a table writable again after this session's schema change has failed.
    pub(super) fn cancel_schema_change(&mut self, name: &TableName) {
        // The KILL that has stopped the change must not stop its rollback too.
        let killed = std::mem::take(&mut self.options.killed);
        let result = self.roll_back_change(name, true);
        self.options.killed = killed;
        if let Err(error) = result {
            tracing::warn!(%error, ?name, "cannot roll back a failed schema change; the table stays read-only until a later attempt succeeds");
        }
    }

    /// Returns whether the instance that started a schema change is no longer the active writer.
    pub(super) fn is_abandoned(&self, pending: &PendingDdl) -> bool {
        self.host.writer_health(&pending.owner, pending.writer_term) >= InstanceHealth::Failed
    }

    /// Returns whether an unfinished schema change has lost its owner: either its instance is no longer the
    /// active writer, or its session on this instance ended without rolling it back.
    fn is_orphaned(&self, table: u32, pending: &PendingDdl) -> bool {
        let own = (&pending.owner, pending.writer_term) == (&self.host.server_id(), self.host.writer_term());
        self.is_abandoned(pending)
            || own && !self.engine.context.instance.tables_in_ddl.lock().contains(&table)
    }

    /// Tries to make a table writable by rolling back an abandoned change or upgrading its storage format.
    /// Returns false if the table is still not writable.
    pub(crate) fn try_make_writable(&mut self, table: u32) -> SqlResult<bool> {
        let key = pending_ddl_key(table);
        let row = self.transaction(|_, txn| Ok(txn.get(&key, ReadMode::Latest)?))?;
        let Some(row) = row else {
            return match self
                .outdated_tables()?
                .into_iter()
                .find(|other| other.id == table && other.needs_index_rebuild())
            {
                Some(table) if self.store.is_writable() => self.upgrade_table(&table),
                outdated => Ok(outdated.is_none()),
            };
        };
        if !self.is_orphaned(table, &decode(&row)?) {
            return Ok(false);
        }
        self.roll_back_pending_ddl(&key, false)?;
        Ok(true)
    }

    /// Rolls back every schema change that a failed instance left unfinished.
    pub(crate) fn roll_back_abandoned_changes(&mut self) -> SqlResult<()> {
        let rows = self.transaction(|_, txn| scan_all(txn, &pending_ddl_range(), ReadMode::Latest))?;
        for (key, row) in rows {
            let pending: PendingDdl = decode(&row)?;
            if self.is_abandoned(&pending) {
                tracing::info!(pending.database, pending.table, "rolling back an unfinished schema change");
                self.roll_back_pending_ddl(&key, false)?;
            }
        }
        Ok(())
    }

    /// Rolls back a table's unfinished schema change. The change must belong to a failed instance or, if
    /// `own` is set, to this session.
    pub(super) fn roll_back_change(&mut self, name: &TableName, own: bool) -> SqlResult<()> {
        let key = table_key(&name.database, &name.table);
        let table =
            self.transaction(|_, txn| decode_table_definition(txn.get(&key, ReadMode::Latest)?, name))?;
        if table.state == TableState::ReadOnly {
            self.roll_back_pending_ddl(&pending_ddl_key(table.id), own)
        } else {
            Ok(())
        }
    }

    /// Rolls back a table's unfinished schema change, if there is one. Fails if a session is still working on
    /// the change.
    pub(crate) fn roll_back_orphaned_change(&mut self, table: u32) -> SqlResult<()> {
        self.roll_back_pending_ddl(&pending_ddl_key(table), false)
    }

    /// Drops a table that this session created with CREATE TABLE ... SELECT but could not fill.
    pub(crate) fn drop_unfilled_table(&mut self, table: u32) -> SqlResult<()> {
        self.roll_back_pending_ddl(&pending_ddl_key(table), true)
    }

    fn roll_back_pending_ddl(&mut self, key: &Key, own: bool) -> SqlResult<()> {
        let undone = self.transaction(|executor, txn| {
            let Some(row) = txn.lock(key, executor.wait)? else { return Ok(false) };
            let pending: PendingDdl = decode(&row)?;
            let definition = table_key(&pending.database, &pending.table);
            let table: Option<TableDef> =
                txn.lock(&definition, executor.wait)?.map(|row| decode(&row)).transpose()?;
            let table = table.filter(|table| pending_ddl_key(table.id) == *key);
            let own = own
                && (&pending.owner, pending.writer_term)
                    == (&executor.host.server_id(), executor.host.writer_term());
            let left = |table: &TableDef| own || executor.is_orphaned(table.id, &pending);
            match &table {
                Some(table) if !left(table) => return Err(SqlError::ddl_wait_timeout(table.id)),
                None if !own && !executor.is_abandoned(&pending) => return Ok(false),
                _ => {}
            }
            for unfinished in pending.unfinished() {
                mark_keys_for_garbage_collection(txn, unfinished.table, unfinished.index)?;
            }
            txn.delete(key.clone())?;
            match table {
                Some(table) if pending.created_table => {
                    mark_keys_for_garbage_collection(txn, table.id, None)?;
                    txn.delete(definition)?;
                }
                Some(mut table) => {
                    table.state = TableState::Public;
                    // Skip the version number that the changed definition would have had, because query plans
                    // may already be cached under that number.
                    table.version += 2;
                    write_table(txn, &table)?;
                }
                None => {}
            }
            Ok(true)
        })?;
        self.has_garbage |= undone;
        Ok(())
    }
}
