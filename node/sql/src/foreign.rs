//! Foreign keys: a row's parents must be there, and what becomes of its children when it goes.
//!
//! Whoever writes a child locks its parent's row against changes, and whoever changes a parent has that row locked: so
//! neither misses the other. Against other instances the first is a check of the commit, and the second seals the row: one of
//! the two fails.

use std::sync::Arc;

use node_sql_catalog::catalog::{Catalog, Child, ForeignKey, IndexDef, TableDef, TableState, places};
use node_sql_catalog::catalog_rows::after as after_key;
use node_sql_catalog::encoding::{ROW_INDEX, decode_row, index_prefix, prefix_range, push_key};
use node_sql_catalog::store::{Key, ReadMode, StoreError, StoreTxn};
use node_sql_catalog::table_locks::Use;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quoted;
use node_sql_types::types::Value;

use crate::change::Change;
use crate::rows::with_txn;

/// Cascades within cascades at most, as in MySQL.
const CASCADES_MAX: usize = 15;
/// Children read at a time.
const BATCH: usize = 256;

/// `` (`db`.`child`, CONSTRAINT `name` FOREIGN KEY (…) REFERENCES `parent` (…)) ``
fn described(table: &TableDef, key: &ForeignKey) -> String {
    let list = |names: &[String]| names.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(", ");
    let (database, child, name) = (quoted(&table.database), quoted(&table.name), quoted(&key.name));
    let (columns, parent, referenced) =
        (list(&key.columns), quoted(&key.parent_table), list(&key.parent_columns));
    let mut text = format!(
        "({database}.{child}, CONSTRAINT {name} FOREIGN KEY ({columns}) REFERENCES {parent} ({referenced})"
    );
    for (event, action) in [("DELETE", &key.on_delete), ("UPDATE", &key.on_update)] {
        if action != "NO ACTION" {
            text.push_str(&format!(" ON {event} {action}"));
        }
    }
    text + ")"
}

pub(crate) fn no_parent(table: &TableDef, key: &ForeignKey) -> SqlError {
    let text =
        format!("Cannot add or update a child row: a foreign key constraint fails {}", described(table, key));
    SqlError::new(1452, text)
}

fn has_children(child: &Child) -> SqlError {
    let why = described(&child.table, child.key());
    SqlError::new(1451, format!("Cannot delete or update a parent row: a foreign key constraint fails {why}"))
}

/// An index that begins with these columns, in this order.
pub(crate) fn index_of<'t>(table: &'t TableDef, columns: &[usize]) -> Option<&'t IndexDef> {
    table.indexes.iter().find(|index| index.serves(columns))
}

/// The keys of an index that begin with these values.
fn keys_with(table: &TableDef, index: &IndexDef, values: &[Value]) -> Vec<u8> {
    let id = if index.primary { ROW_INDEX } else { index.id };
    let mut key = index_prefix(table.id, id);
    for (value, column) in values.iter().zip(&index.columns) {
        push_key(value, &table.columns[*column].ty, None, &mut key);
    }
    key
}

/// Whether a table has a row with these values in the columns that an index begins with. Locked, it stays until the
/// transaction ends.
pub(crate) fn has_parent(
    txn: &mut dyn StoreTxn,
    parent: &TableDef,
    index: &IndexDef,
    values: &[Value],
    mode: ReadMode,
) -> Result<bool, StoreError> {
    let range = prefix_range(keys_with(parent, index, values));
    let locks = mode == ReadMode::Share;
    let mut found = txn.scan(&range, false, 1, if locks { ReadMode::Present } else { mode })?;
    if found.is_empty() && locks {
        // Somebody may have inserted it and not committed yet.
        found = txn.scan(&range, false, 1, ReadMode::Keep)?;
    }
    let Some((entry, row)) = found.into_iter().next() else { return Ok(false) };
    // Its entry too: the parent may get another key.
    if !index.primary && txn.get(&entry, mode)?.is_none() {
        return Ok(false);
    }
    let row_key = if index.primary { entry } else { row };
    let there = txn.get(&row_key, mode)?.is_some();
    if locks {
        txn.check(&row_key)?;
    }
    Ok(there)
}

impl Change<'_> {
    /// Makes sure that a row's parents are there, and stay until the transaction ends. `old`: what the row was before.
    pub(crate) fn check_parents(
        &self,
        table: &Arc<TableDef>,
        old: Option<&[Value]>,
        new: &[Value],
    ) -> SqlResult<()> {
        if !self.foreign_keys {
            return Ok(());
        }
        for key in &table.foreign_keys {
            let columns = places(table, &key.columns);
            let values: Vec<Value> = columns.iter().map(|column| new[*column].clone()).collect();
            let same = old.is_some_and(|old| columns.iter().all(|column| old[*column] == new[*column]));
            if same || values.iter().any(Value::is_null) {
                continue;
            }
            let missing = || no_parent(table, key);
            let parent = self.catalog.table(&key.parent_database, &key.parent_table)?.ok_or_else(missing)?;
            self.engine.hold(&parent, Use::Read)?;
            let index = index_of(&parent, &places(&parent, &key.parent_columns)).ok_or_else(missing)?;
            // The parent's rows may be getting new keys. Another writer that deletes one afterwards seals the new key, which
            // this transaction has not checked, so it has to commit before the change begins or after it has ended.
            let moves = parent.state == TableState::ReadOnly
                && with_txn(&self.engine.slot, |txn| Ok(txn.has_other_writers()))?;
            self.depend_on(&parent, moves || !parent.is_current(index))?;
            let found =
                with_txn(&self.engine.slot, |txn| has_parent(txn, &parent, index, &values, ReadMode::Share))?;
            if !found {
                return Err(missing());
            }
        }
        Ok(())
    }

    /// Does to the children of a row what their foreign keys say. `new`: what the row becomes; nothing if it is deleted.
    pub(crate) fn follow_children(
        &self,
        table: &Arc<TableDef>,
        (row_key, old): (&Key, &[Value]),
        new: Option<&[Value]>,
        depth: usize,
    ) -> SqlResult<()> {
        if !self.foreign_keys {
            return Ok(());
        }
        for child in self.catalog.children(table)?.iter() {
            let key = child.key();
            let parents = places(table, &key.parent_columns);
            let before: Vec<Value> = parents.iter().map(|column| old[*column].clone()).collect();
            let after: Option<Vec<Value>> = new.map(|new| parents.iter().map(|c| new[*c].clone()).collect());
            if before.iter().any(Value::is_null) || after.as_ref() == Some(&before) {
                continue;
            }
            with_txn(&self.engine.slot, |txn| txn.seal(row_key))?;
            let action = if new.is_some() { &key.on_update } else { &key.on_delete };
            self.follow(child, action, &before, after.as_deref(), depth)?;
        }
        Ok(())
    }

    fn follow(
        &self,
        child: &Child,
        action: &str,
        before: &[Value],
        after: Option<&[Value]>,
        depth: usize,
    ) -> SqlResult<()> {
        let table = &child.table;
        self.engine.hold(table, Use::Read)?;
        let columns = places(table, &child.key().columns);
        let Some(index) = index_of(table, &columns) else { return Err(has_children(child)) };
        self.depend_on(table, !table.is_current(index))?;
        let mut rest = prefix_range(keys_with(table, index, before));
        loop {
            let found = with_txn(&self.engine.slot, |txn| txn.scan(&rest, false, BATCH, ReadMode::Present))?;
            // What has been changed is not looked through again.
            if let Some((last, _)) = found.last() {
                rest.start = after_key(last);
            }
            let rows = found.into_iter().map(|(entry, row)| if index.primary { entry } else { row });
            let rows: Vec<Key> = rows.collect();
            if rows.is_empty() {
                return Ok(());
            }
            if !matches!(action, "CASCADE" | "SET NULL") {
                return Err(has_children(child));
            }
            if depth >= CASCADES_MAX {
                let text = format!("Foreign key cascade delete/update exceeds max depth of {CASCADES_MAX}.");
                return Err(SqlError::new(3008, text));
            }
            self.pin(table)?;
            let writer = self.writer(table);
            for row_key in rows {
                let row = with_txn(&self.engine.slot, |txn| txn.get(&row_key, ReadMode::Update))?;
                let Some(row) = row else { continue };
                let old = decode_row(table, &row)?;
                if action == "CASCADE" && after.is_none() {
                    // First: it may be its own child.
                    writer.delete(&row_key, &old)?;
                    self.follow_children(table, (&row_key, &old), None, depth + 1)?;
                    continue;
                }
                let mut new = old.clone();
                for (place, column) in columns.iter().enumerate() {
                    new[*column] = match (action, after) {
                        ("CASCADE", Some(after)) => {
                            self.fit(after[place].clone(), &table.columns[*column], 1, true)?
                        }
                        _ => Value::Null,
                    };
                }
                self.complete(table, &mut new, 1, true)?;
                writer.update(&row_key, &old, &new)?.map_err(|duplicate| duplicate.error)?;
                self.follow_children(table, (&row_key, &old), Some(&new), depth + 1)?;
            }
        }
    }
}
