//! Execution of UPDATE and DELETE.

use std::collections::HashSet;

use node_sql_catalog::catalog::TriggerEvent;
use node_sql_catalog::plan::{Delete, IsolationLevel, Query, Update, UpdateTarget};
use node_sql_catalog::storage::row_store::{Key, ReadMode};
use node_sql_types::error::{RetryReason, SqlResult};
use node_sql_types::types::Value;

use super::{DmlExecutor, DmlResult, generated_column_error};
use crate::rows::with_txn;
use crate::spill::row_buffer::{BufferedRow, RowBuffer};

impl DmlExecutor<'_> {
    /// Collects the rows that an UPDATE or DELETE will change. For each target table, the caller passes the
    /// result column that holds the row key, and the table's assignments.
    fn collect_target_rows(
        &self,
        select: &Query,
        tables: Vec<u32>,
        targets: Vec<(usize, &[(usize, usize)])>,
    ) -> SqlResult<RowBuffer> {
        let outer = std::mem::replace(&mut self.engine.slot.lock().searched, tables);
        let mut work = RowBuffer::default();
        // The set of rows already seen cannot grow without bound: the rows are locked, so they count towards
        // the transaction size limit.
        let mut seen = HashSet::new();
        let several = targets.len() > 1 || select.tables.len() > 1;
        let found = self.engine.query(select, self.values, false, &mut |cells| {
            for (position, &(key, assignments)) in targets.iter().enumerate() {
                let Some(Value::Bytes(key)) = cells.get(key) else { continue };
                // A join may return a row several times; change it only once.
                if several && !seen.insert((position, Key::copy_from_slice(key))) {
                    continue;
                }
                work.push(position, key, assignments.iter().map(|&(_, from)| &cells[from]))?;
            }
            Ok(())
        });
        self.engine.slot.lock().searched = outer;
        found.map(|_| work)
    }

    /// Executes an UPDATE. Under READ COMMITTED it searches without locks, like InnoDB's semi-consistent
    /// read, so it does not wait for rows that do not match. If a matched row changes before it is locked,
    /// the search is repeated with locks.
    pub(crate) fn update(&self, update: &Update) -> SqlResult<DmlResult> {
        let slot = &self.engine.slot;
        let isolation = slot.lock().isolation;
        if matches!(isolation, IsolationLevel::RepeatableRead | IsolationLevel::Serializable) {
            return self.update_rows(update, ReadMode::Update);
        }
        let mark = with_txn(slot, |txn| Ok(txn.savepoint()))?;
        match self.update_rows(update, ReadMode::LockIfUnchanged) {
            Err(error) if error.retry_reason() == Some(RetryReason::RowChanged) => {
                with_txn(slot, |txn| {
                    txn.rollback_to(mark);
                    Ok(())
                })?;
                self.engine.context.session.lock().reset_for_retry();
                self.update_rows(update, ReadMode::Update)
            }
            result => result,
        }
    }

    pub(super) fn update_rows(&self, update: &Update, mode: ReadMode) -> SqlResult<DmlResult> {
        for target in &update.targets {
            self.lock_table_definition(&target.table)?;
            let column = |(position, _): &(usize, usize)| &target.table.columns[*position];
            if let Some(column) = target.assignments.iter().map(column).find(|c| c.generated.is_some()) {
                return Err(generated_column_error(&target.table, column));
            }
        }
        let targets = update.targets.iter().map(|target| (target.key, &target.assignments[..])).collect();
        let tables = update.targets.iter().map(|target| target.table.id).collect();
        let work = match mode {
            ReadMode::LockIfUnchanged => {
                self.engine.slot.lock().semi_consistent_read = true;
                let work = self.collect_target_rows(&update.select, tables, targets);
                self.engine.slot.lock().semi_consistent_read = false;
                work?
            }
            _ => self.collect_target_rows(&update.select, tables, targets)?,
        };
        let strict = self.strict && !update.ignore;
        let matched = work.count();
        let (mut number, mut changed) = (0, 0);
        let mut tasks = work.into_reader();
        while let Some(BufferedRow { target, key, values }) = tasks.next()? {
            number += 1;
            let target = &update.targets[target];
            let row = self.apply_with_ignore(update.ignore, || {
                self.update_row(target, &key, values, mode, number, strict)
            });
            changed += u64::from(row? == Some(true));
        }
        let warnings = self.engine.context.session.lock().warning_count;
        Ok(DmlResult {
            affected: if self.found_rows { matched } else { changed },
            info: format!("Rows matched: {matched}  Changed: {changed}  Warnings: {warnings}"),
            ..DmlResult::default()
        })
    }

    /// Updates one row and returns whether it changed. Triggers run either way.
    pub(super) fn update_row(
        &self,
        target: &UpdateTarget,
        key: &Key,
        values: Vec<Value>,
        mode: ReadMode,
        number: usize,
        strict: bool,
    ) -> SqlResult<bool> {
        let table = &target.table;
        let writer = self.row_writer(table);
        let Some(old) = writer.read_with_mode(key, mode)? else { return Ok(false) };
        let mut new = old.clone();
        for (&(column, _), value) in target.assignments.iter().zip(values) {
            new[column] = self.convert_assignment(table, column, value, (number, strict))?;
        }
        if new != old {
            let assigned: Vec<usize> = target.assignments.iter().map(|a| a.0).collect();
            self.apply_on_update_timestamps(table, &assigned, &mut new);
        }
        self.fire_triggers(table, (TriggerEvent::Update, true), &old, &mut new, number)?;
        self.finalize_row(table, &mut new, (number, strict))?;
        let changes = new != old;
        if changes {
            let new_key = writer.update(key, &old, &new)?.map_err(|duplicate| duplicate.error)?;
            self.advance_auto_increment(table, &new);
            self.enforce_view_check_option(target.write_filter.as_ref(), &new_key)?;
            self.check_parents(table, Some(&old), &new)?;
            self.apply_referential_actions(table, (key, &old), Some(&new), 0)?;
        }
        self.fire_triggers(table, (TriggerEvent::Update, false), &old, &mut new, number)?;
        Ok(changes)
    }

    /// Executes a DELETE.
    pub(crate) fn delete(&self, delete: &Delete) -> SqlResult<DmlResult> {
        for target in &delete.targets {
            self.lock_table_definition(&target.table)?;
        }
        let targets = delete.targets.iter().map(|target| (target.key, &[][..])).collect();
        let tables = delete.targets.iter().map(|target| target.table.id).collect();
        let mut tasks = self.collect_target_rows(&delete.select, tables, targets)?.into_reader();
        let mut affected = 0;
        while let Some(BufferedRow { target, key, .. }) = tasks.next()? {
            let table = &delete.targets[target].table;
            let writer = self.row_writer(table);
            let Some(old) = writer.read(&key)? else { continue };
            let deleted = self.apply_with_ignore(delete.ignore, || {
                self.fire_triggers(table, (TriggerEvent::Delete, true), &old, &mut [], 1)?;
                writer.delete(&key, &old)?;
                self.apply_referential_actions(table, (&key, &old), None, 0)?;
                self.fire_triggers(table, (TriggerEvent::Delete, false), &old, &mut [], 1)
            });
            affected += u64::from(deleted?.is_some());
        }
        Ok(DmlResult { affected, ..DmlResult::default() })
    }
}
