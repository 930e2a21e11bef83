//! Execution of UPDATE and DELETE.

use std::cell::Cell;
use std::collections::HashSet;
use std::sync::Arc;

use node_sql_catalog::plan::{Delete, Query, Update, ViewOrPartitionChecks};
use node_sql_types::error::SqlResult;
use node_sql_types::schema::programs::TriggerEvent;
use node_sql_types::types::Value;
use node_store_api::row_store::Key;
use node_tables::definition::TableDef;

use super::{
    DmlExecutor, DmlResult, generated_column_error, has_before_trigger, is_same_row, references_itself,
};
use crate::rows::{ForeignKeySteps, RowWriter};
use crate::spill::row_buffer::{BufferedRow, RowBuffer};
use crate::virtual_table::DmlSearch;

/// A table that an UPDATE or DELETE changes. See `UpdateTarget` for the fields.
struct Target<'a> {
    table: &'a TableDef,
    key: usize,
    assignments: &'a [(usize, usize)],
}

impl Target<'_> {
    /// Returns whether changing a row may move its entry in an index, where a scan could find it again.
    fn may_move_row_in(&self, index: u8) -> bool {
        let table = self.table;
        let may_change = |position: &usize| {
            let column = &table.columns[*position];
            column.on_update_now
                || column.generated.is_some()
                || self.assignments.iter().any(|(assigned, _)| assigned == position)
        };
        let mut keys = table.indexes.get(usize::from(index)).into_iter().chain(table.primary());
        !self.assignments.is_empty()
            && (has_before_trigger(table, TriggerEvent::Update)
                || references_itself(table)
                || keys.any(|key| key.columns.iter().any(may_change)))
    }
}

/// How UPDATE or ON DUPLICATE KEY UPDATE changes a row.
pub(super) struct RowUpdate<'a> {
    pub(super) table: &'a Arc<TableDef>,
    /// The assigned columns.
    pub(super) columns: &'a [usize],
    pub(super) write_filter: Option<&'a ViewOrPartitionChecks>,
    /// MySQL cannot compare the rows if it has not read an assigned column. It then writes a new version, which the
    /// transaction's snapshot sees.
    pub(super) always_writes: bool,
    pub(super) is_upsert: bool,
    pub(super) ignore: bool,
    /// The row's number in messages.
    pub(super) number: usize,
}

impl DmlExecutor<'_> {
    /// Calls `change` for each row that an UPDATE or DELETE selects, and returns their number. As in MySQL, a
    /// single-table statement changes each row before it reads the next, unless that could affect its search.
    fn for_each_target_row(
        &self,
        select: &Query,
        targets: &[Target<'_>],
        mut search: DmlSearch,
        change: &mut dyn FnMut(BufferedRow) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        let swap = |search: &mut DmlSearch| std::mem::swap(&mut self.engine.slot.lock().search, search);
        let several = targets.len() > 1 || select.tables.len() > 1;
        let mut is_buffering = several;
        search.requires_index = !select.require_index_tables.is_empty();
        search.tables = targets.iter().map(|target| target.table.id).collect();
        swap(&mut search);
        // As in MySQL, one table is changed after the other, which matters for foreign keys between them.
        let mut buffers: Vec<_> = targets.iter().map(|_| RowBuffer::default()).collect();
        let (mut count, mut scanned_index) = (0, None);
        // The set of rows already seen cannot grow without bound: the rows are locked, so they count towards
        // the transaction size limit.
        let mut seen = HashSet::new();
        let found = self.engine.query(select, self.values, false, &mut |cells| {
            for (position, target) in targets.iter().enumerate() {
                let Some(Value::Bytes(key)) = cells.get(target.key) else { continue };
                // A join may return a row several times; change it only once.
                if several && !seen.insert((position, Key::copy_from_slice(key))) {
                    continue;
                }
                count += 1;
                let values = target.assignments.iter().map(|&(_, from)| &cells[from]);
                let index = self.engine.slot.lock().search.index;
                is_buffering |= scanned_index.replace(index) != Some(index) && target.may_move_row_in(index);
                if is_buffering {
                    buffers[position].push(position, key, values)?;
                    continue;
                }
                swap(&mut search);
                let changed = change(BufferedRow {
                    target: position,
                    key: Key::copy_from_slice(key),
                    values: values.cloned().collect(),
                });
                swap(&mut search);
                changed?;
            }
            Ok(())
        });
        swap(&mut search);
        found?;
        for mut rows in buffers.into_iter().map(RowBuffer::into_reader) {
            while let Some(row) = rows.next()? {
                change(row)?;
            }
        }
        Ok(count)
    }

    /// Executes an UPDATE.
    pub(crate) fn update(&self, update: &Update) -> SqlResult<DmlResult> {
        for target in &update.targets {
            self.lock_table_definition(&target.table)?;
            let column = |(position, _): &(usize, usize)| &target.table.columns[*position];
            if let Some(column) = target.assignments.iter().map(column).find(|c| c.generated.is_some()) {
                return Err(generated_column_error(&target.table, column));
            }
        }
        let targets: Vec<_> = update
            .targets
            .iter()
            .map(|target| Target { table: &target.table, key: target.key, assignments: &target.assignments })
            .collect();
        let search = DmlSearch { is_update: true, ..DmlSearch::default() };

        let columns: Vec<Vec<usize>> = targets
            .iter()
            .map(|target| target.assignments.iter().map(|(column, _)| *column).collect())
            .collect();
        let (mut number, mut changed) = (0, 0);
        let matched = self.for_each_target_row(&update.select, &targets, search, &mut |row| {
            number += 1;
            let target = &update.targets[row.target];
            let Some(old) = self.read_old_row(&target.table, &row.key, None)? else { return Ok(()) };
            let change = RowUpdate {
                table: &target.table,
                columns: &columns[row.target],
                write_filter: target.write_filter.as_ref(),
                always_writes: target.has_unread_column && self.in_transaction,
                is_upsert: false,
                ignore: update.ignore,
                number,
            };
            let new = self.update_row(&change, (&row.key, &old), row.values)?;
            changed += u64::from(new.is_some_and(|new| !is_same_row(&old, &new)));
            Ok(())
        })?;
        let mut session = self.engine.context.session.lock();
        session.found_rows = matched;
        let warnings = session.warning_count;
        Ok(DmlResult {
            affected: if self.found_rows { matched } else { changed },
            info: format!("Rows matched: {matched}  Changed: {changed}  Warnings: {warnings}"),
            ..DmlResult::default()
        })
    }

    /// Updates one row, and returns its new values unless IGNORE skips it. Triggers run even if nothing changes.
    pub(super) fn update_row(
        &self,
        change: &RowUpdate<'_>,
        (key, old): (&Key, &[Value]),
        values: Vec<Value>,
    ) -> SqlResult<Option<Vec<Value>>> {
        let RowUpdate { table, columns, ignore, number, .. } = *change;
        let strict = self.is_strict(ignore);
        let mut new = old.to_vec();
        for (&column, value) in columns.iter().zip(values) {
            new[column] = self.convert_assignment(table, column, value, (number, strict))?;
        }
        if !is_same_row(old, &new) {
            self.apply_on_update_timestamps(table, columns, &mut new);
        }
        self.fire_triggers(table, (TriggerEvent::Update, true), old, &mut new, number)?;
        let written = self.write_row(ignore, || {
            self.finalize_row(table, &mut new, (number, strict))?;
            self.store_updated_row(change, (key, old), &new)
        })?;
        if written.is_none() {
            return Ok(None);
        }
        self.fire_triggers(table, (TriggerEvent::Update, false), old, &mut new, number)?;
        Ok(Some(new))
    }

    pub(super) fn store_updated_row(
        &self,
        change: &RowUpdate<'_>,
        (key, old): (&Key, &[Value]),
        new: &[Value],
    ) -> SqlResult<()> {
        let table = change.table;
        let writer = RowWriter { is_upsert: change.is_upsert, ..self.row_writer(table) };
        if is_same_row(old, new) {
            if change.always_writes {
                writer.update(key, old, new)?.map_err(|duplicate| duplicate.error)?;
            }
            return Ok(());
        }
        let check_parents = || self.check_parents(table, Some(old), new);
        // A row may be its own parent through a non-unique index, whose entry is written last.
        let check_early = || if references_itself(table) { Ok(()) } else { check_parents() };
        // InnoDB handles the children of an old key before it inserts the new one.
        let are_children_handled = Cell::new(false);
        let handle_children = || match are_children_handled.replace(true) {
            true => Ok(()),
            false => self.apply_referential_actions(table, (key, old), Some(new), &[]),
        };
        let steps = ForeignKeySteps { after_key_removal: &handle_children, check_parents: &check_early };
        let new_key = writer.update_with_foreign_keys(key, old, new, steps)?.or_else(|duplicate| {
            handle_children()?;
            Err(duplicate.error)
        })?;
        if references_itself(table) {
            check_parents()?;
        }
        self.enforce_view_check_option(change.write_filter, &new_key)?;
        handle_children()?;
        self.advance_auto_increment(table, new);
        Ok(())
    }

    /// Deletes one row, and returns false if IGNORE skips it.
    pub(super) fn delete_row(
        &self,
        table: &Arc<TableDef>,
        (key, old): (&Key, &[Value]),
        ignore: bool,
    ) -> SqlResult<bool> {
        self.fire_triggers(table, (TriggerEvent::Delete, true), old, &mut [], 1)?;
        let deleted = self.write_row(ignore, || {
            self.row_writer(table).delete(key, old)?;
            self.apply_referential_actions(table, (key, old), None, &[])
        })?;
        if deleted.is_some() {
            self.fire_triggers(table, (TriggerEvent::Delete, false), old, &mut [], 1)?;
        }
        Ok(deleted.is_some())
    }

    /// Executes a DELETE.
    pub(crate) fn delete(&self, delete: &Delete) -> SqlResult<DmlResult> {
        for target in &delete.targets {
            self.lock_table_definition(&target.table)?;
        }
        let targets: Vec<_> = delete
            .targets
            .iter()
            .map(|target| Target { table: &target.table, key: target.key, assignments: &[] })
            .collect();
        let mut affected = 0;
        self.for_each_target_row(
            &delete.select,
            &targets,
            DmlSearch::default(),
            &mut |BufferedRow { target, key, .. }| {
                let table = &delete.targets[target].table;
                let Some(old) = self.read_old_row(table, &key, None)? else { return Ok(()) };
                affected += u64::from(self.delete_row(table, (&key, &old), delete.ignore)?);
                Ok(())
            },
        )?;
        Ok(DmlResult { affected, ..DmlResult::default() })
    }
}
