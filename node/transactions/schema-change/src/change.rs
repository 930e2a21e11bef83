//! Changes of existing tables, which take effect together or not at all.
//!
//! A change that depends on rows needs several transactions. The first makes its tables read-only, and gives each a
//! *pending* row that lists the keys which the change is about to write. The last deletes the pending rows and stores
//! the new definitions. In between, a rollback can discard those keys and make the tables writable again.

use node_error_codes::ER_TOO_MANY_KEYS;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ForeignKey;
use node_store_api::row_store::StoreTxn;
use node_tables::catalog_rows::{KeysPendingDeletion, write_table};
use node_tables::definition::{IndexDef, TableDef, TableState};

use crate::definitions::check_not_changing;
use crate::garbage_collection::queue_for_deletion;
use crate::identity::owner_record;
use crate::{CatalogSession, RunningChange};

/// What a change does to one table.
#[derive(Clone, Debug)]
pub struct TableChange {
    /// The definition that the change has locked.
    pub old: TableDef,
    /// The definition to publish, or `None` for a table that only has to stay unchanged, such as the parent table of
    /// a new foreign key. A new table ID means that the rows are copied.
    pub new: Option<TableDef>,
}

impl TableChange {
    /// Returns the keys that the change must write before it can publish the new definition.
    fn unfinished_keys(&self) -> Vec<KeysPendingDeletion> {
        self.new.as_ref().map_or_else(Vec::new, |new| keys_only_in(new, &self.old))
    }
}

/// The result of [`ChangeSteps::plan`].
pub struct ChangePlan {
    /// The tables, each at most once.
    pub tables: Vec<TableChange>,
    /// Whether the change depends on the rows even if it builds no table or index.
    pub reads_rows: bool,
}

/// The parts of a change that depend on the statement. A step that gets a transaction may be repeated.
pub trait ChangeSteps {
    /// Locks the tables with [`CatalogSession::lock_table`], and computes their new definitions.
    fn plan(&mut self, txn: &mut dyn StoreTxn) -> SqlResult<ChangePlan>;
    /// Copies and validates rows, and builds indexes. The tables are read-only, and all their rows are visible.
    fn prepare(&mut self, session: &CatalogSession<'_>, tables: &[TableChange]) -> SqlResult<()>;
    /// Completes a table's new definition and updates what depends on it, just before it replaces `current`.
    fn adjust(&mut self, _txn: &mut dyn StoreTxn, _current: &TableDef, _new: &mut TableDef) -> SqlResult<()> {
        Ok(())
    }
    /// Ends the transaction in which the change takes effect.
    fn finish(&mut self, _txn: &mut dyn StoreTxn) -> SqlResult<()> {
        Ok(())
    }
}

impl CatalogSession<'_> {
    /// Runs a change. Afterwards there may be garbage to collect, whatever the result.
    ///
    /// # Errors
    ///
    /// The error asks for a retry if another change has one of the tables, or has rolled this one back. If the change
    /// could not roll itself back, [`Self::roll_back_orphan`] must do so later for each of the tables.
    pub fn change_tables(&self, steps: &mut dyn ChangeSteps) -> SqlResult<()> {
        let change = RunningChange::new(self.instance);
        let Some(tables) = self.transaction(|txn| self.begin_change(txn, &change, steps))? else {
            return Ok(());
        };
        let ids = || tables.iter().map(|table| table.old.id);
        let claimed = CatalogSession { claim: Some(change.claim(ids())), ..self.clone() };
        let prepared = self.wait_for_earlier_commits().and_then(|()| steps.prepare(&claimed, &tables));
        if let Err(error) = prepared {
            // After a rollback the rows can change, so an error such as a duplicate may not be real.
            let was_lost = self.cancel(&change, ids());
            return Err(if was_lost { SqlError::stale_definition() } else { error });
        }
        self.transaction(|txn| self.end_change(txn, &change, &tables, steps))
            .inspect_err(|_| _ = self.cancel(&change, ids()))
    }

    /// Publishes the change at once if it is valid whatever rows the tables have, and returns `None`. Otherwise makes
    /// the tables read-only, even if they look empty, because a commit under an old definition may still be in flight.
    fn begin_change(
        &self,
        txn: &mut dyn StoreTxn,
        change: &RunningChange,
        steps: &mut dyn ChangeSteps,
    ) -> SqlResult<Option<Vec<TableChange>>> {
        let ChangePlan { mut tables, reads_rows } = steps.plan(txn)?;
        tables.iter().try_for_each(|table| check_not_changing(&table.old))?;
        tables.iter().flat_map(|table| &table.new).try_for_each(check_index_ids)?;
        if !reads_rows && tables.iter().all(|table| table.unfinished_keys().is_empty()) {
            return self.publish(txn, &tables, steps).map(|()| None);
        }
        for table in &mut tables {
            let pending = owner_record(self.instance, &table.old, &table.unfinished_keys());
            let TableChange { old, new } = table;
            change.write_pending_row(txn, old.id, pending)?;
            old.state = TableState::ReadOnly;
            old.version += 1;
            if let Some(new) = new {
                // The new index IDs stay reserved even if the change fails.
                old.next_index_id = old.next_index_id.max(new.next_index_id);
                new.version = old.version + 1;
            }
            write_table(txn, old)?;
        }
        Ok(Some(tables))
    }

    fn end_change(
        &self,
        txn: &mut dyn StoreTxn,
        change: &RunningChange,
        tables: &[TableChange],
        steps: &mut dyn ChangeSteps,
    ) -> SqlResult<()> {
        for TableChange { old, new } in tables {
            change.delete_pending_row(txn, old.id, self.wait)?;
            if new.is_none() {
                let current = self.lock_again(txn, old)?;
                let version = current.version + 1;
                write_table(txn, &TableDef { state: TableState::Public, version, ..current })?;
            }
        }
        self.publish(txn, tables, steps)
    }

    /// Stores the new definitions, and queues the keys that only the old ones use for deletion.
    fn publish(
        &self,
        txn: &mut dyn StoreTxn,
        tables: &[TableChange],
        steps: &mut dyn ChangeSteps,
    ) -> SqlResult<()> {
        for TableChange { old, new } in tables {
            let Some(mut new) = new.clone() else { continue };
            let current = self.lock_again(txn, old)?;
            follow_renamed_parents(old, &current, &mut new);
            keys_only_in(&current, &new).iter().try_for_each(|keys| queue_for_deletion(txn, keys))?;
            steps.adjust(txn, &current, &mut new)?;
            (new.state, new.version) = (TableState::Public, current.version + 1);
            write_table(txn, &new)?;
        }
        steps.finish(txn)
    }

    /// Locks and returns the latest definition of a table of the change. Fails with 1412 if the table is gone, because
    /// an earlier release drops a table without waiting for its change.
    fn lock_again(&self, txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<TableDef> {
        let current = self.lock_definition(txn, &table.database, table.stored_name())?;
        current.filter(|current| current.id == table.id).ok_or_else(SqlError::stale_definition)
    }
}

/// A key has 16 bits for the index ID, so a larger one would share its keys with an earlier index or with the rows.
fn check_index_ids(table: &TableDef) -> SqlResult<()> {
    if table.indexes.iter().all(|index| u16::try_from(index.id).is_ok()) {
        return Ok(());
    }
    let text = format!(
        "Table '{}' has used all of its index IDs. Copy its rows into a table created with CREATE TABLE ... LIKE",
        table.name
    );
    Err(SqlError::new(ER_TOO_MANY_KEYS, text))
}

/// Returns the secondary indexes that `table` has and `other` does not.
pub(crate) fn indexes_only_in<'t>(
    table: &'t TableDef,
    other: &'t TableDef,
) -> impl Iterator<Item = &'t IndexDef> {
    let is_shared = |index: &IndexDef| other.indexes.iter().any(|kept| kept.id == index.id);
    table.indexes.iter().filter(move |index| !index.primary && !is_shared(index))
}

/// Returns the keys that one definition of a table uses and another does not.
fn keys_only_in(table: &TableDef, other: &TableDef) -> Vec<KeysPendingDeletion> {
    let keys = |index| KeysPendingDeletion { table: table.id, index };
    if table.id != other.id {
        return vec![keys(None)];
    }
    indexes_only_in(table, other).map(|index| keys(Some(index.id))).collect()
}

/// Renaming a parent table or its columns also updates the foreign keys of read-only child tables. This repeats such
/// updates, which have turned `old` into `current`, in the new definition.
fn follow_renamed_parents(old: &TableDef, current: &TableDef, new: &mut TableDef) {
    let parent = |key: &ForeignKey| {
        (key.parent_database.clone(), key.parent_table.clone(), key.parent_columns.clone())
    };
    for (before, now) in old.foreign_keys.iter().zip(&current.foreign_keys) {
        let is_kept = |key: &&mut ForeignKey| key.name == before.name && parent(key) == parent(before);
        if let Some(key) = new.foreign_keys.iter_mut().find(is_kept) {
            (key.parent_database, key.parent_table, key.parent_columns) = parent(now);
        }
    }
}
