//! Foreign key enforcement: parent checks and referential actions.
//!
//! Writing a child row takes a shared lock on its parent row, and changing a parent row takes an exclusive
//! lock, so on one instance these operations are serialized. Locks do not reach other instances. There, the
//! child's transaction requires the parent row to still exist at commit (a read check), and the parent's
//! transaction marks its write as conflicting with such checks (a seal), so one of the two commits fails.
//!
//! A replica repeats the checks and actions in the binary log's order. Where no single parent row orders a new child
//! and the removal of its key, both transactions therefore use a [`reference_key`] in the same way.
//!
//! A child row belongs to the parent row that it equals under the parent's collation weights. If release 0.2.0 has given
//! the child table other weights, its index cannot find those rows, so the table is scanned.

use std::sync::Arc;

use node_binlog_store::reference_key;
use node_coordination::table_locks::MetadataLockMode;
use node_error_codes::{ER_FK_DEPTH_EXCEEDED, ER_NO_REFERENCED_ROW_2, ER_ROW_IS_REFERENCED_2};
use node_sql_catalog::catalog::{Catalog, ReferencingForeignKey};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quote_identifier;
use node_sql_types::schema::ForeignKey;
use node_sql_types::types::{ColumnType, Value};
use node_store_api::keys::{ROW_INDEX, index_prefix, index_range, key_after as after_key, prefix_range};
use node_store_api::row_store::{GapLockKind, Key, KeyRange, ReadMode, StoreError, StoreTxn};
use node_tables::definition::{IndexDef, TableDef, TableState, column_ordinals};
use node_tables::encoding::{decode_row, push_key};

use crate::dml::DmlExecutor;
use crate::rows::RowWriter;
use crate::rows::with_txn;
use crate::virtual_table::SharedTxnState;

/// Maximum depth of cascading actions, as in MySQL.
const CASCADES_MAX: usize = 15;
/// Number of rows read at a time from a child table whose index cannot be used.
const SCAN_BATCH_ROWS: usize = 32;

/// Formats a foreign key for an error message: `` (`db`.`child`, CONSTRAINT `name` FOREIGN KEY (…) REFERENCES
/// `parent` (…)) ``.
fn describe_foreign_key(table: &TableDef, key: &ForeignKey) -> String {
    let list =
        |names: &[String]| names.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ");
    let (database, child, name) =
        (quote_identifier(&table.database), quote_identifier(&table.name), quote_identifier(&key.name));
    let (columns, parent, referenced) =
        (list(&key.columns), quote_identifier(&key.parent_table), list(&key.parent_columns));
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

pub(crate) fn missing_parent_error(table: &TableDef, key: &ForeignKey) -> SqlError {
    let text = format!(
        "Cannot add or update a child row: a foreign key constraint fails {}",
        describe_foreign_key(table, key)
    );
    SqlError::new(ER_NO_REFERENCED_ROW_2, text)
}

fn row_referenced_error(child: &ReferencingForeignKey) -> SqlError {
    let why = describe_foreign_key(&child.table, child.key());
    SqlError::new(
        ER_ROW_IS_REFERENCED_2,
        format!("Cannot delete or update a parent row: a foreign key constraint fails {why}"),
    )
}

/// Refuses ENUM and SET values that the other table's columns number differently. MySQL's foreign keys compare the
/// numbers, and those of Borealis compare the members.
fn check_member_numbers(
    values: &[Value],
    (table, columns): (&TableDef, &[usize]),
    (other, other_columns): (&TableDef, &[usize]),
) -> SqlResult<()> {
    use ColumnType::{Enum, Set};
    for ((value, column), other_column) in values.iter().zip(columns).zip(other_columns) {
        let ty = &table.columns[*column].ty;
        let (
            Enum { labels, .. } | Set { labels, .. },
            Enum { labels: others, .. } | Set { labels: others, .. },
        ) = (ty, &other.columns[*other_column].ty)
        else {
            continue;
        };
        let differs = |member: &str| {
            let at = labels.iter().position(|label| label == member);
            at.is_some_and(|at| match others.get(at) {
                Some(other) => other != member,
                None => others.iter().any(|other| other == member),
            })
        };
        let text = value.text();
        if !value.is_null()
            && if matches!(ty, Set { .. }) { text.split(',').any(differs) } else { differs(&text) }
        {
            return Err(SqlError::unsupported(format!(
                "a foreign key between `{}` and `{}`, whose columns have the value '{text}' at different positions",
                table.name, other.name
            )));
        }
    }
    Ok(())
}

/// Returns an index that starts with these columns, in this order.
pub(crate) fn find_supporting_index<'t>(table: &'t TableDef, columns: &[usize]) -> Option<&'t IndexDef> {
    table.indexes.iter().find(|index| index.supports_foreign_key(columns))
}

/// Returns the key prefix of the index entries that start with these values.
pub(crate) fn index_key_prefix(table: &TableDef, index: &IndexDef, values: &[Value]) -> Vec<u8> {
    let id = if index.primary { ROW_INDEX } else { index.id };
    let mut key = index_prefix(table.id, id);
    for (value, column) in values.iter().zip(&index.columns) {
        push_key(value, &table.columns[*column].ty, None, &mut key);
    }
    key
}

/// Encodes values so that they are equal exactly if these columns of `table` would take them for equal.
pub(crate) fn comparison_key<'v>(
    table: &TableDef,
    columns: &[usize],
    values: impl IntoIterator<Item = &'v Value>,
) -> Vec<u8> {
    let mut key = Vec::new();
    for (value, column) in values.into_iter().zip(columns) {
        push_key(value, &table.columns[*column].ty, None, &mut key);
    }
    key
}

/// Returns whether `parent` has a row with these values in the leading columns of `index`. A locking read
/// protects the row until the transaction ends.
pub(crate) fn has_parent(
    txn: &mut dyn StoreTxn,
    parent: &TableDef,
    index: &IndexDef,
    values: &[Value],
    mode: ReadMode,
) -> Result<bool, StoreError> {
    let range = prefix_range(index_key_prefix(parent, index, values));
    let locks = mode == ReadMode::Share;
    let mut found = txn.scan(&range, false, 1, if locks { ReadMode::Latest } else { mode })?;
    if found.is_empty() && locks {
        // Wait for another transaction that may have inserted the parent but not committed yet.
        found = txn.scan(&range, false, 1, ReadMode::GapLock)?;
    }
    let Some((entry, row)) = found.into_iter().next() else {
        if locks {
            txn.lock_gap(&range.start, GapLockKind::SearchEnd)?;
        }
        return Ok(false);
    };
    // Lock the index entry too, because the parent's key may be updated.
    if !index.primary && txn.get(&entry, mode)?.is_none() {
        return Ok(false);
    }
    let row_key = if index.primary { entry } else { row };
    if locks { txn.lock_parent(&row_key) } else { Ok(txn.get(&row_key, mode)?.is_some()) }
}

/// Orders a new child row in the binary log with every transaction that searches for the children with its values.
fn lock_reference(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    columns: &[usize],
    values: &[Value],
) -> Result<(), StoreError> {
    match find_supporting_index(table, columns).filter(|_| table.is_logged) {
        Some(index) => txn.add_read_check(&reference_key(&index_key_prefix(table, index, values))),
        None => Ok(()),
    }
}

/// Makes the removal of a parent's values conflict with a child that another writer adds for them.
fn seal_parent(
    txn: &mut dyn StoreTxn,
    (parent, row_key): (&TableDef, &Key),
    child: &ReferencingForeignKey,
    values: &[Value],
) -> Result<(), StoreError> {
    let children = txn.has_other_writers().then(|| children_range(parent, child, values));
    txn.seal(row_key, children)
}

/// Returns the keys among which the children of a parent with these values are found. A NULL has no children.
fn children_range(parent: &TableDef, child: &ReferencingForeignKey, values: &[Value]) -> KeyRange {
    if values.iter().any(Value::is_null) {
        return KeyRange { start: Key::new(), end: Some(Key::new()) };
    }
    let columns = column_ordinals(&child.table, &child.key().columns);
    match find_supporting_index(&child.table, &columns) {
        Some(index) => ChildSearch::new(child, (index, &columns), parent, values).range,
        None => index_range(child.table.id, ROW_INDEX),
    }
}

/// The search for the children of one parent row.
struct ChildSearch<'t> {
    table: &'t TableDef,
    /// The referencing columns.
    columns: &'t [usize],
    /// The index that finds the children, or `None` if its weights differ from the parent's.
    index: Option<&'t IndexDef>,
    /// The table and columns whose types decide which values are equal.
    compared_as: (&'t TableDef, Vec<usize>),
    /// The [`comparison_key`] of the parent row.
    parent_key: Vec<u8>,
    range: KeyRange,
    /// The unprocessed part of `range`.
    rest: KeyRange,
}

impl<'t> ChildSearch<'t> {
    fn new(
        child: &'t ReferencingForeignKey,
        (index, columns): (&'t IndexDef, &'t [usize]),
        parent: &'t TableDef,
        values: &[Value],
    ) -> Self {
        let (table, key) = (&*child.table, child.key());
        let is_mixed = table.has_mixed_weights(key, parent);
        let (compared_as, range) = match is_mixed {
            true => {
                ((parent, column_ordinals(parent, &key.parent_columns)), index_range(table.id, ROW_INDEX))
            }
            false => ((table, columns.to_vec()), prefix_range(index_key_prefix(table, index, values))),
        };
        let parent_key = comparison_key(compared_as.0, &compared_as.1, values);
        let index = (!is_mixed).then_some(index);
        Self { table, columns, index, compared_as, parent_key, rest: range.clone(), range }
    }

    fn is_child(&self, row: &[Value]) -> bool {
        let (table, columns) = &self.compared_as;
        comparison_key(table, columns, self.columns.iter().map(|column| &row[*column])) == self.parent_key
    }

    /// Locks the next child, and returns its row key. It waits for a transaction that is deleting the child or moving
    /// it to another parent.
    fn lock_next(&mut self, slot: &SharedTxnState) -> SqlResult<Option<Key>> {
        let Some(index) = self.index else { return self.lock_next_by_scan(slot) };
        with_txn(slot, |txn| {
            while let Some((entry, _)) = txn.scan(&self.rest, false, 1, ReadMode::Latest)?.pop() {
                if let Some(value) = txn.get(&entry, ReadMode::Share)? {
                    self.rest.start = after_key(&entry);
                    return Ok(Some(if index.primary { entry } else { value }));
                }
                // The child may only have received another primary key, which can sort before the old one.
                self.rest.start = self.range.start.clone();
            }
            txn.lock_gap(&self.rest.start, GapLockKind::SearchEnd).map(|()| None)
        })
    }

    /// Locks only the children. No gap lock is needed, because a new child must lock the parent row.
    fn lock_next_by_scan(&mut self, slot: &SharedTxnState) -> SqlResult<Option<Key>> {
        loop {
            let rows = with_txn(slot, |txn| txn.scan(&self.rest, false, SCAN_BATCH_ROWS, ReadMode::Latest))?;
            if rows.is_empty() {
                return Ok(None);
            }
            for (key, row) in rows {
                self.rest.start = after_key(&key);
                if !self.is_child(&decode_row(self.table, &row)?) {
                    continue;
                }
                let Some(locked) = with_txn(slot, |txn| txn.get(&key, ReadMode::Share))? else {
                    // As above, the child may have moved to an earlier key.
                    self.rest.start = self.range.start.clone();
                    break;
                };
                if self.is_child(&decode_row(self.table, &locked)?) {
                    return Ok(Some(key));
                }
            }
        }
    }
}

impl DmlExecutor<'_> {
    /// Checks that a row's parents exist, and locks them until the transaction ends. `old` is the row before
    /// an update.
    pub(crate) fn check_parents(
        &self,
        table: &Arc<TableDef>,
        old: Option<&[Value]>,
        new: &[Value],
    ) -> SqlResult<()> {
        self.check_parents_by(table.foreign_keys.iter(), table, old, new)
    }

    fn check_parents_by<'k>(
        &self,
        keys: impl Iterator<Item = &'k ForeignKey>,
        table: &Arc<TableDef>,
        old: Option<&[Value]>,
        new: &[Value],
    ) -> SqlResult<()> {
        if !self.foreign_key_checks && !table.is_logged {
            return Ok(());
        }
        // A new primary key gives the row new entries in all indexes, so every foreign key is checked again.
        let primary_key = table.primary().map_or(&[][..], |primary| &primary.columns);
        for key in keys {
            let columns = column_ordinals(table, &key.columns);
            let values: Vec<Value> = columns.iter().map(|column| new[*column].clone()).collect();
            let same = old.is_some_and(|old| {
                columns.iter().chain(primary_key).all(|column| old[*column] == new[*column])
            });
            if same || values.iter().any(Value::is_null) {
                continue;
            }
            if !self.foreign_key_checks {
                with_txn(&self.engine.slot, |txn| lock_reference(txn, table, &columns, &values))?;
                continue;
            }
            let missing = || missing_parent_error(table, key);
            let parent =
                self.catalog.permanent_table(&key.parent_database, &key.parent_table)?.ok_or_else(missing)?;
            self.engine.lock_table(&parent, MetadataLockMode::Read)?;
            let referenced = column_ordinals(&parent, &key.parent_columns);
            let index = find_supporting_index(&parent, &referenced).ok_or_else(missing)?;
            check_member_numbers(&values, (table, &columns), (&parent, &referenced))?;
            // A rebuild of the parent table gives its rows new keys. This transaction checks only the old
            // key, so it would not conflict with another writer that deletes the parent row under the new
            // key. It must therefore commit before the rebuild begins, or wait until the rebuild has ended.
            // The same holds for a rebuild that changes the weights, because it validates the children again.
            let moves = parent.state == TableState::ReadOnly
                && (table.depends_on_legacy_weights(key, &parent)
                    || with_txn(&self.engine.slot, |txn| Ok(txn.has_other_writers()))?);
            self.check_definition_at_commit(&parent, moves || !parent.has_current_sort_order(index))?;
            let found =
                with_txn(&self.engine.slot, |txn| has_parent(txn, &parent, index, &values, ReadMode::Share))?;
            if !found {
                return Err(missing());
            }
            // The removal of any other parent with these values affects the child too.
            if !index.unique || index.columns.len() > columns.len() {
                with_txn(&self.engine.slot, |txn| lock_reference(txn, table, &columns, &values))?;
            }
        }
        Ok(())
    }

    /// Applies the referential actions to a row's children. `new` is the updated row, or `None` for a delete.
    /// `ancestors` has the changes that cascaded to this one: the ID of an updated table, or `None` for a delete.
    pub(crate) fn apply_referential_actions(
        &self,
        table: &Arc<TableDef>,
        (row_key, old): (&Key, &[Value]),
        new: Option<&[Value]>,
        ancestors: &[Option<u32>],
    ) -> SqlResult<()> {
        if !self.foreign_key_checks && !table.is_logged {
            return Ok(());
        }
        for child in self.catalog.referencing_foreign_keys(table)?.iter() {
            let key = child.key();
            let parents = column_ordinals(table, &key.parent_columns);
            let before: Vec<Value> = parents.iter().map(|column| old[*column].clone()).collect();
            let after: Option<Vec<Value>> = new.map(|new| parents.iter().map(|c| new[*c].clone()).collect());
            if after.as_ref() == Some(&before) {
                let primary_key = table.primary().map_or(&[][..], |primary| &primary.columns);
                let moves =
                    new.is_some_and(|new| primary_key.iter().any(|column| old[*column] != new[*column]));
                with_txn(&self.engine.slot, |txn| {
                    txn.note_parent_update();
                    // A later deletion seals the row's new key, which a concurrent child has not checked.
                    if moves { seal_parent(txn, (table, row_key), child, &before) } else { Ok(()) }
                })?;
                continue;
            }
            if before.iter().any(Value::is_null) {
                continue;
            }
            with_txn(&self.engine.slot, |txn| seal_parent(txn, (table, row_key), child, &before))?;
            // Without checks, the seal only keeps a concurrent child from following this change in the binary log.
            if !self.foreign_key_checks {
                continue;
            }
            let referencing = column_ordinals(&child.table, &key.columns);
            let cascaded = after.iter().filter(|_| key.on_update == "CASCADE");
            for values in cascaded.chain([&before]) {
                check_member_numbers(values, (table, &parents), (&child.table, &referencing))?;
            }
            let action = if new.is_some() { &key.on_update } else { &key.on_delete };
            // InnoDB still finds a deleted row as its own child.
            if new.is_none()
                && child.table.id == table.id
                && !is_cascading(action)
                && table.primary().is_some_and(|primary| primary.columns == parents)
                && column_ordinals(table, &key.columns).iter().map(|column| &old[*column]).eq(&before)
            {
                return Err(row_referenced_error(child));
            }
            let ancestors = [ancestors, &[new.map(|_| table.id)]].concat();
            self.apply_referential_action((table, child), action, &before, after.as_deref(), &ancestors)?;
        }
        Ok(())
    }

    fn apply_referential_action(
        &self,
        (parent, child): (&TableDef, &ReferencingForeignKey),
        action: &str,
        before: &[Value],
        after: Option<&[Value]>,
        ancestors: &[Option<u32>],
    ) -> SqlResult<()> {
        let table = &child.table;
        self.engine.lock_table(table, MetadataLockMode::Read)?;
        let columns = column_ordinals(table, &child.key().columns);
        let Some(index) = find_supporting_index(table, &columns) else {
            return Err(row_referenced_error(child));
        };
        self.check_definition_at_commit(table, !table.has_current_sort_order(index))?;
        let mut children = ChildSearch::new(child, (index, &columns), parent, before);
        if table.is_logged {
            let key = reference_key(&index_key_prefix(table, index, before));
            with_txn(&self.engine.slot, |txn| {
                txn.delete(key.clone())?;
                txn.seal(&key, Some(children.range.clone()))
            })?;
        }
        while let Some(row_key) = children.lock_next(&self.engine.slot)? {
            // InnoDB refuses to update a table twice in one cascade.
            if !is_cascading(action) || ancestors.contains(&Some(table.id)) {
                return Err(row_referenced_error(child));
            }
            if ancestors.len() >= CASCADES_MAX {
                let text = format!("Foreign key cascade delete/update exceeds max depth of {CASCADES_MAX}.");
                return Err(SqlError::new(ER_FK_DEPTH_EXCEEDED, text));
            }
            self.lock_table_definition(table)?;
            // As in MySQL, cascades are not logged, because a replica repeats them.
            let writer = RowWriter { logged_by: None, ..self.row_writer(table) };

            let row = with_txn(&self.engine.slot, |txn| txn.get(&row_key, ReadMode::Update))?;
            let Some(row) = row else { continue };
            let old = decode_row(table, &row)?;
            // Locks do not reach other instances, where the row may have moved to another parent.
            if !children.is_child(&old) {
                continue;
            }
            if action == "CASCADE" && after.is_none() {
                // Delete before cascading, because the row may be its own child.
                writer.delete(&row_key, &old)?;
                self.apply_referential_actions(table, (&row_key, &old), None, ancestors)?;
                continue;
            }
            let mut new = old.clone();
            for (position, column) in columns.iter().enumerate() {
                new[*column] = match (action, after) {
                    // A stored TIMESTAMP is already in UTC.
                    ("CASCADE", Some(after))
                        if matches!(table.columns[*column].ty, ColumnType::Timestamp(_))
                            && !after[position].is_null() =>
                    {
                        after[position].clone()
                    }
                    ("CASCADE", Some(after)) => self
                        .convert_value(after[position].clone(), &table.columns[*column], 1, true)
                        .map_err(|_| row_referenced_error(child))?,
                    _ => Value::Null,
                };
            }
            self.apply_row_expressions(table, &mut new, 1, true)?;
            writer.update(&row_key, &old, &new)?.map_err(|duplicate| duplicate.error)?;
            if let Some(after) = after.filter(|_| action == "CASCADE") {
                with_txn(&self.engine.slot, |txn| lock_reference(txn, table, &columns, after))?;
            }
            // The parent from which the change cascades may not have its new key yet.
            let others = table.foreign_keys.iter().filter(|other| *other != child.key());
            self.check_parents_by(others, table, Some(&old), &new)?;
            self.apply_referential_actions(table, (&row_key, &old), Some(&new), ancestors)?;
        }
        Ok(())
    }
}

fn is_cascading(action: &str) -> bool {
    matches!(action, "CASCADE" | "SET NULL")
}
