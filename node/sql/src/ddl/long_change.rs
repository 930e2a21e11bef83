//! Changes of a table that take longer than a transaction.
//!
//! Meanwhile the table can be read and not written, and a *pending* row says what has been written for the change so far.
//! The last transaction removes that row and makes the change true. If whoever is at it dies before, the next writer, or
//! the next one who wants the table, throws away what was written: then the table is as it was.

use node_sql_catalog::catalog::{TableDef, TableState};
use node_sql_catalog::catalog_rows::{
    Garbage, Pending, decode, encode, pending_key, pending_range, scan_all, table_key,
};
use node_sql_catalog::plan::TableName;
use node_sql_catalog::store::{Key, ReadMode, StoreTxn};
use node_sql_types::error::{SqlError, SqlResult};

use super::{Definer, definition, discard, write_table};

impl Definer<'_> {
    /// Has the statement wait while somebody else is at a long change of the table.
    pub(super) fn refuse_pending(&self, table: &TableDef) -> SqlResult<()> {
        if table.state == TableState::Public { Ok(()) } else { Err(SqlError::being_changed(table.id)) }
    }

    /// What is to be thrown away if this instance dies.
    pub(super) fn pending(&self, table: &TableDef, unfinished: &[Garbage]) -> Pending {
        let (first, more) = unfinished.split_first().unwrap_or((&Garbage::NONE, &[]));
        Pending {
            database: table.database.clone(),
            table: table.stored_name().to_owned(),
            owner: self.host.server_id(),
            run: self.host.reign(),
            unfinished: first.clone(),
            more: more.to_vec(),
            made: false,
        }
    }

    /// Makes a table read-only and says what is to be thrown away if this instance dies. Its rows may be read once this is
    /// committed and [`Definer::barrier`] has returned.
    pub(super) fn begin_long_change(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &mut TableDef,
        unfinished: &[Garbage],
    ) -> SqlResult<()> {
        self.engine.context.instance.changing.lock().insert(table.id);
        self.changing.push(table.id);
        txn.put(pending_key(table.id), encode(1, &self.pending(table, unfinished))?)?;
        table.state = TableState::ReadOnly;
        table.version += 1;
        write_table(txn, table)
    }

    /// The change is done: unless others have taken this instance for dead and thrown away what it made.
    pub(super) fn end_long_change(&self, txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<()> {
        let row = txn.lock(&pending_key(table.id), self.wait)?;
        let pending: Option<Pending> = row.map(|row| decode(&row)).transpose()?;
        let own = (self.host.server_id(), self.host.reign());
        if pending.is_none_or(|pending| (pending.owner, pending.run) != own) {
            return Err(SqlError::stale_definition());
        }
        Ok(txn.delete(pending_key(table.id))?)
    }

    /// Makes a table read-only, and waits until all its rows are visible.
    pub(super) fn freeze(&mut self, name: &TableName) -> SqlResult<TableDef> {
        let table = self.transaction(|definer, txn| {
            let mut table = definer.lock_table(txn, name)?;
            definer.refuse_pending(&table)?;
            definer.begin_long_change(txn, &mut table, &[])?;
            Ok(table)
        })?;
        self.barrier().inspect_err(|_| self.cancel_long_change(name))?;
        Ok(table)
    }

    /// Makes a table writable again after this session's long change has failed.
    pub(super) fn cancel_long_change(&mut self, name: &TableName) {
        if let Err(error) = self.undo(name, true) {
            tracing::warn!(%error, ?name, "the table stays read-only until the next statement that writes it");
        }
    }

    /// Whether whoever changes the table is gone.
    pub(super) fn abandoned(&self, pending: &Pending) -> bool {
        !self.host.reigns(&pending.owner, pending.run)
    }

    /// The same of a table; a session of this instance may have ended without being able to put it back.
    fn left_behind(&self, table: u32, pending: &Pending) -> bool {
        let own = (&pending.owner, pending.run) == (&self.host.server_id(), self.host.reign());
        self.abandoned(pending) || own && !self.engine.context.instance.changing.lock().contains(&table)
    }

    /// Whether a table can be written again: nobody changes it, or whoever did is gone and it is put back, and it has today's
    /// form.
    pub(crate) fn is_free(&mut self, table: u32) -> SqlResult<bool> {
        let key = pending_key(table);
        let row = self.transaction(|_, txn| Ok(txn.get(&key, ReadMode::Present)?))?;
        let Some(row) = row else {
            return match self.outdated()?.into_iter().find(|other| other.id == table) {
                Some(table) if self.store.writable() => self.upgrade(&table),
                outdated => Ok(outdated.is_none()),
            };
        };
        if !self.left_behind(table, &decode(&row)?) {
            return Ok(false);
        }
        self.undo_pending(&key, false)?;
        Ok(true)
    }

    /// Puts every table back that somebody has left read-only who is gone.
    pub(crate) fn undo_abandoned(&mut self) -> SqlResult<()> {
        let rows = self.transaction(|_, txn| scan_all(txn, &pending_range(), ReadMode::Present))?;
        for (key, row) in rows {
            let pending: Pending = decode(&row)?;
            if self.abandoned(&pending) {
                tracing::info!(pending.database, pending.table, "an unfinished change of a table is undone");
                self.undo_pending(&key, false)?;
            }
        }
        Ok(())
    }

    /// Puts a table back whose long change an instance that has died, or this session (`own`), could not end.
    pub(super) fn undo(&mut self, name: &TableName, own: bool) -> SqlResult<()> {
        let key = table_key(&name.database, &name.table);
        let table = self.transaction(|_, txn| definition(txn.get(&key, ReadMode::Present)?, name))?;
        if table.state == TableState::ReadOnly {
            self.undo_pending(&pending_key(table.id), own)
        } else {
            Ok(())
        }
    }

    /// A table that this session has made does not get its rows.
    pub(crate) fn discard_unfilled(&mut self, table: u32) -> SqlResult<()> {
        self.undo_pending(&pending_key(table), true)
    }

    fn undo_pending(&mut self, key: &Key, own: bool) -> SqlResult<()> {
        let undone = self.transaction(|definer, txn| {
            let Some(row) = txn.lock(key, definer.wait)? else { return Ok(false) };
            let pending: Pending = decode(&row)?;
            let definition = table_key(&pending.database, &pending.table);
            let table: Option<TableDef> =
                txn.lock(&definition, definer.wait)?.map(|row| decode(&row)).transpose()?;
            let table = table.filter(|table| pending_key(table.id) == *key);
            let own =
                own && (&pending.owner, pending.run) == (&definer.host.server_id(), definer.host.reign());
            let left = |table: &TableDef| own || definer.left_behind(table.id, &pending);
            match &table {
                Some(table) if !left(table) => return Err(SqlError::being_changed(table.id)),
                None if !own && !definer.abandoned(&pending) => return Ok(false),
                _ => {}
            }
            for unfinished in pending.unfinished() {
                discard(txn, unfinished.table, unfinished.index)?;
            }
            txn.delete(key.clone())?;
            match table {
                Some(table) if pending.made => {
                    discard(txn, table.id, None)?;
                    txn.delete(definition)?;
                }
                Some(mut table) => {
                    table.state = TableState::Public;
                    // One more than what the change would have been: plans may have been made for that.
                    table.version += 2;
                    write_table(txn, &table)?;
                }
                None => {}
            }
            Ok(true)
        })?;
        self.garbage |= undone;
        Ok(())
    }
}
