//! INSERT and REPLACE, including AUTO_INCREMENT and duplicate key handling.

use std::borrow::Cow;
use std::sync::Arc;

use node_error_codes::{ER_NO_DEFAULT_FOR_FIELD, ER_REPLACE_INACCESSIBLE_ROWS};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::load_data::LoadDataRowReader;
use node_sql_catalog::plan::{
    BindParameterSource, Insert, InsertRow, InsertSource, InsertValue, OnDuplicateKeyUpdate, Query,
};
use node_sql_parser::ast::InsertKind;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::programs::TriggerEvent;
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::{ColumnType, Value};
use node_store_api::row_store::StoreError;
use node_tables::column_conversion::{auto_increment_value, implicit_default, integer_value};
use node_tables::definition::TableDef;

use super::load_data::LoadDataState;
use super::update::RowUpdate;
use super::{
    DmlExecutor, DmlResult, auto_increment_exhausted_error, generated_column_error, has_before_trigger,
    is_same_row, row_in_time_zone,
};
use crate::connection::BindValues;
use crate::found_rows::found_rows;
use crate::rows::{DuplicateKey, RowWriter, with_txn};
use crate::spill::row_buffer::RowBuffer;

impl DmlExecutor<'_> {
    /// Executes an INSERT or REPLACE.
    pub(crate) fn insert(&self, insert: &Insert) -> SqlResult<DmlResult> {
        self.lock_table_definition(&insert.table)?;
        let mut state = InsertState::default();
        match &insert.source {
            InsertSource::Rows(rows) => {
                state.rows = Some(rows.len());
                self.reserve_before_triggers(insert, &mut state)?;
                for row in rows {
                    self.evaluate_and_insert_row(insert, row, self.values, &mut state)?;
                }
            }
            // Materialize the SELECT first, so that it does not see the rows being inserted.
            InsertSource::Select(query) if query.reads_table(&insert.table) => {
                let mut work = RowBuffer::default();
                self.select_inserted_rows(query, &mut |row| work.push(0, &[], row))?;
                let mut tasks = work.into_reader();
                while let Some(task) = tasks.next()? {
                    self.insert_values(insert, task.values.into_iter().map(Some), &mut state)?;
                }
            }
            InsertSource::Select(query) => {
                self.select_inserted_rows(query, &mut |row| {
                    self.insert_values(insert, row.iter().cloned().map(Some), &mut state)
                })?;
            }
            InsertSource::File { format, fields, row } => {
                let allowed = self.engine.context.session.lock().variables.is_enabled("local_infile");
                let file =
                    self.values.file.filter(|_| allowed).ok_or_else(SqlError::local_infile_disabled)?;
                let mut next_part = || file(&format.name);
                self.insert_rows_from_file(
                    insert,
                    LoadDataRowReader::new(format, self.row_limit_bytes, &mut next_part),
                    fields,
                    row,
                    &mut state,
                )?;
            }
        }
        let warnings = self.engine.context.session.lock().warning_count;
        let (number, duplicates) = (state.row_number, state.duplicates);
        let info = match &insert.source {
            InsertSource::Rows(rows) if rows.len() == 1 => String::new(),
            InsertSource::File { .. } => {
                let replaces = insert.kind == InsertKind::Replace;
                let (deleted, skipped) = if replaces { (duplicates, 0) } else { (0, duplicates) };
                format!("Records: {number}  Deleted: {deleted}  Skipped: {skipped}  Warnings: {warnings}")
            }
            _ => format!("Records: {number}  Duplicates: {duplicates}  Warnings: {warnings}"),
        };
        let last_insert_id = state.first_generated.unwrap_or(0);
        Ok(DmlResult { affected: state.affected, last_insert_id, last_value: state.last_value, info })
    }

    /// Runs the query of INSERT … SELECT, which sets FOUND_ROWS().
    fn select_inserted_rows(
        &self,
        query: &Query,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let count = self.engine.query(query, self.values, false, on_row)?;
        self.engine.context.session.lock().found_rows = found_rows(query, self.values, count);
        Ok(())
    }

    pub(super) fn evaluate_and_insert_row(
        &self,
        insert: &Insert,
        row: &InsertRow,
        values: BindValues<'_>,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let evaluated = match &row.expressions {
            Some(query) => self.engine.query_one_row(query, values, false)?,
            None => Vec::new(),
        };
        let given = row.cells.iter().map(|cell| match cell {
            InsertValue::Default => None,
            // A LOAD DATA row may have too few fields.
            InsertValue::Bound(BindParameterSource::Parameter(number))
                if *number >= values.parameters.len() =>
            {
                None
            }
            InsertValue::Bound(bind) => Some(values.resolve(bind).clone()),
            InsertValue::Expression(position) => {
                Some(evaluated.get(*position).cloned().unwrap_or(Value::Null))
            }
        });
        self.insert_values(insert, given, state)
    }

    /// Inserts one row. `values` has an entry for each listed column, with `None` for DEFAULT.
    pub(super) fn insert_values(
        &self,
        insert: &Insert,
        mut values: impl Iterator<Item = Option<Value>>,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let table = &insert.table;
        let strict = self.is_strict(insert.kind == InsertKind::Ignore);
        let mut given: Vec<Option<Value>> = vec![None; table.columns.len()];
        for (&column, value) in insert.columns.iter().zip(values.by_ref()) {
            // Reject a value for a generated column before an AUTO_INCREMENT value is consumed.
            if value.is_some() && table.columns[column].generated.is_some() {
                return Err(generated_column_error(table, &table.columns[column]));
            }
            // DEFAULT is 0 for an AUTO_INCREMENT column, which NO_AUTO_VALUE_ON_ZERO stores.
            let is_zero = table.columns[column].auto_increment && state.file.is_none();
            given[column] = value.or_else(|| is_zero.then_some(Value::Int(0)));
        }
        state.selected = values.flatten().collect();
        state.row_number += 1;
        state.generated = None;
        let (mut row, deferred) = self.build_row(insert, given, strict, state)?;
        self.warn_missing_fields(state);
        self.fire_triggers(table, (TriggerEvent::Insert, true), &[], &mut row, state.row_number)?;
        let mut pending_id = None;
        for (position, given) in deferred {
            let column = &table.columns[position];
            if column.auto_increment {
                let is_given = given.is_some() || row[position] != implicit_default(&column.ty);
                pending_id = Some((position, is_given));
            } else if row[position].is_null() {
                row[position] = self.column_value(insert, position, given, strict, state)?;
            }
        }
        let checked = self.write_row(insert.kind == InsertKind::Ignore, || {
            self.check_and_assign_id(table, &mut row, pending_id, strict, state)
        })?;
        checked.map_or(Ok(()), |()| self.insert_row(insert, row, state))
    }

    /// Checks a new row and generates its AUTO_INCREMENT value. As in MySQL, an invalid row does not consume a value,
    /// unless a check needs it. `pending_id` has the column's position and whether the row has a value for it.
    fn check_and_assign_id(
        &self,
        table: &Arc<TableDef>,
        row: &mut [Value],
        pending_id: Option<(usize, bool)>,
        strict: bool,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let mode = (state.row_number, strict);
        let Some((position, is_given)) = pending_id else { return self.finalize_row(table, row, mode) };
        let column = &table.columns[position];
        let given = is_given.then(|| std::mem::replace(&mut row[position], implicit_default(&column.ty)));
        if self.is_read_by_row_expressions(table, position)? {
            row[position] = self.auto_increment(table, column, given, strict, state)?;
            return self.finalize_row(table, row, mode);
        }
        self.finalize_row(table, row, mode)?;
        row[position] = self.auto_increment(table, column, given, strict, state)?;
        Ok(())
    }

    fn is_read_by_row_expressions(&self, table: &Arc<TableDef>, position: usize) -> SqlResult<bool> {
        self.with_row_expressions(table, |rules| Ok(rules.is_some_and(|rules| rules.reads_column(position))))
    }

    /// Converts the value that a statement supplies for a column, or returns the column's default.
    fn column_value(
        &self,
        insert: &Insert,
        position: usize,
        value: Option<Value>,
        strict: bool,
        state: &InsertState,
    ) -> SqlResult<Value> {
        let (table, column) = (&insert.table, &insert.table.columns[position]);
        match value {
            Some(Value::Null) if self.is_null_current_time(column) => Ok(self.now(&column.ty)),
            // A single-row INSERT of NULL fails outside strict mode too, as in MySQL.
            Some(Value::Null)
                if !column.nullable && is_single_row(insert) && insert.kind != InsertKind::Ignore =>
            {
                Err(SqlError::not_null(&column.name))
            }
            Some(Value::Null)
                if !column.nullable && state.file.as_ref().is_some_and(|it| it.has_field_for(position)) =>
            {
                self.replace_null_field(column, state.row_number, strict)
            }
            Some(value) => {
                let fitted = self.convert_value(value, column, state.row_number, strict);
                fitted.map_err(|error| error.qualify_json_column(&table.name))
            }
            None if state.file.is_some() && column.default.is_none() && !column.nullable => {
                Ok(implicit_default(&column.ty))
            }
            // A missing field is NULL only if that is the default.
            None if state.file.as_ref().is_some_and(|it| it.has_field_for(position))
                && column.default.as_ref().is_some_and(|default| *default != ColumnDefault::Null) =>
            {
                Ok(implicit_default(&column.ty))
            }
            None => self.default_value(column, state.row_number, strict).map_err(|error| {
                let through = insert
                    .write_filter
                    .as_ref()
                    .filter(|it| error.code == ER_NO_DEFAULT_FOR_FIELD && !it.is_partition_list);
                through.map_or(error, |it| {
                    SqlError::no_default_for_view_field(&it.view.database, &it.view.table)
                })
            }),
        }
    }

    /// Builds the row that BEFORE INSERT triggers see, from the supplied values and the column defaults.
    fn build_row(
        &self,
        insert: &Insert,
        given: Vec<Option<Value>>,
        strict: bool,
        state: &mut InsertState,
    ) -> SqlResult<(Vec<Value>, DeferredColumns)> {
        let table = &insert.table;
        let triggered = has_before_trigger(table, TriggerEvent::Insert);
        let mut row = Vec::with_capacity(table.columns.len());
        let (mut computed, mut deferred) = (Vec::new(), Vec::new());
        for (position, (column, value)) in table.columns.iter().zip(given).enumerate() {
            if value.is_none() && matches!(column.default, Some(ColumnDefault::Expression(_))) {
                computed.push(position);
            }
            let is_missing = triggered
                && value
                    .as_ref()
                    .map_or(column.default.is_none() && !insert.columns.contains(&position), Value::is_null);
            row.push(if column.generated.is_some() {
                Value::Null
            } else if column.auto_increment
                && !triggered
                && self.is_read_by_row_expressions(table, position)?
            {
                self.auto_increment(table, column, value, strict, state)?
            } else if column.auto_increment {
                let given = value.filter(|value| !value.is_null());
                deferred.push((position, given.clone()));
                self.convert_value(given.unwrap_or(Value::Int(0)), column, state.row_number, strict)?
            } else if is_missing && !column.nullable {
                deferred.push((position, value));
                Value::Null
            } else {
                self.column_value(insert, position, value, strict, state)?
            });
        }
        for position in computed {
            for earlier in (0..position).filter(|earlier| table.columns[*earlier].generated.is_some()) {
                if self.is_read_by_row_expressions(table, earlier)? {
                    self.precompute_generated_columns(table, &mut row)?;
                    break;
                }
            }
            let shown = row_in_time_zone(table, &row, self.zone).into_owned();
            let value = self.with_row_expressions(table, |rules| match rules {
                Some(rules) => rules.evaluate_default(self.engine, position, &shown),
                None => Ok(Value::Null),
            })?;
            row[position] = self.convert_value(value, &table.columns[position], state.row_number, strict)?;
        }
        Ok((row, deferred))
    }

    /// Enforces NOT NULL, generated columns and CHECK constraints after the BEFORE triggers have run.
    pub(super) fn finalize_row(
        &self,
        table: &Arc<TableDef>,
        row: &mut [Value],
        (number, strict): (usize, bool),
    ) -> SqlResult<()> {
        for (column, value) in table.columns.iter().zip(&mut *row) {
            if value.is_null() && !column.nullable && column.generated.is_none() {
                *value = self.convert_value(Value::Null, column, number, strict)?;
            }
        }
        self.apply_row_expressions(table, row, number, strict)
    }

    pub(super) fn auto_increment(
        &self,
        table: &TableDef,
        column: &ColumnDef,
        value: Option<Value>,
        strict: bool,
        state: &mut InsertState,
    ) -> SqlResult<Value> {
        let row = state.row_number;
        let value = match value {
            None | Some(Value::Null) => Value::Null,
            Some(value) => self.convert_value(value, column, row, strict)?,
        };
        let zero = matches!(value, Value::Int(0)) || value == Value::Double(0.0);
        if !value.is_null() && (!zero || self.no_auto_value_on_zero) {
            return Ok(value);
        }
        if state.reserved == 0 {
            self.reserve_for_remaining_rows(table, column, state.row_number, state)?;
        }
        // As in MySQL, once the counter reaches the maximum of the column's type, that value is generated
        // repeatedly, except for BIGINT UNSIGNED.
        let last = match column.ty {
            ColumnType::Int { kind, unsigned, .. } => kind.range(unsigned).1,
            _ => i128::from(i64::MAX),
        };
        let generated = u64::try_from(last).map_or(state.next, |last| state.next.min(last));
        if generated == u64::MAX {
            return Err(auto_increment_exhausted_error());
        }
        state.next = state.next.saturating_add(state.step);
        state.reserved -= 1;
        state.generated = Some(generated);
        state.is_exhausted = i128::from(generated) >= last;
        self.convert_value(integer_value(generated.into()), column, row, true)
            .map_err(|_| auto_increment_exhausted_error())
    }

    fn reserve_for_remaining_rows(
        &self,
        table: &TableDef,
        column: &ColumnDef,
        row_number: usize,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        if let Some(next) = table.auto_increment {
            // ALTER TABLE may have raised AUTO_INCREMENT after values were first allocated.
            self.store.advance_auto_increment(table.id, next.saturating_sub(1));
        }
        let writer = self.row_writer(table);
        let ordinal = table.auto_increment_column().unwrap_or(0);
        // A test changes the IDs to learn which values derive from them. Small types have none to spare.
        let skipped = self.engine.context.instance.faults.tracer.take_skipped_ids(table.id);
        if skipped > 0 {
            let is_small = matches!(column.ty, ColumnType::Int { kind, .. } if kind.range(false).1 < i128::from(u16::MAX));
            let last = writer.largest_auto_increment(ordinal)?;
            self.store
                .advance_auto_increment(table.id, last.saturating_add(if is_small { 1 } else { skipped }));
        }
        let count = state.next_reservation_size(row_number);
        let at_least = state.explicit;
        let mut last_used = || writer.largest_auto_increment(ordinal).map(|largest| largest.max(at_least));
        let is_only_row = count == 1 && row_number == 1;
        (state.next, state.step) = self.reserve_auto_increment(table, count, is_only_row, &mut last_used)?;
        state.reserved = count;
        Ok(())
    }

    /// Reserves the IDs of several rows before a BEFORE trigger runs. In multi-master mode a reservation takes a
    /// commit, during which other writers would change the rows that the trigger has locked.
    fn reserve_before_triggers(&self, insert: &Insert, state: &mut InsertState) -> SqlResult<()> {
        let table = &insert.table;
        if state.rows > Some(1)
            && self.store.auto_increment_step().0 > 1
            && has_before_trigger(table, TriggerEvent::Insert)
            && let Some(position) = table.auto_increment_column()
            && !insert.columns.contains(&position)
        {
            self.reserve_for_remaining_rows(table, &table.columns[position], 1, state)?;
        }
        Ok(())
    }

    /// Reserves `count` AUTO_INCREMENT values. Returns the first one and the step to the next. `is_only_row` says
    /// that the statement is not known to need any other value.
    fn reserve_auto_increment(
        &self,
        table: &TableDef,
        count: u64,
        is_only_row: bool,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> SqlResult<(u64, u64)> {
        let session = &self.engine.context.session;
        // In multi-master mode, the step is either 1 or the row store's step.
        let (store_step, _) = self.store.auto_increment_step();
        if store_step > 1 {
            // A temporary table has no other writers, so its reservations are free.
            if self.should_reserve_consecutive_ids(is_only_row && table.temporary.is_none()) {
                return Ok((self.reserve_consecutive_ids(table, count, last_used)?, 1));
            }
            self.conflict_with_id_reservations(table)?;
        }
        let table = table.id;
        let (step, offset) = if store_step == 1 { session.lock().variables.auto_increment() } else { (1, 1) };
        // Reserve `count * step` consecutive numbers, which always contain `count` values that fit the
        // session's AUTO_INCREMENT step and offset.
        let mut span = count.saturating_mul(step);
        let start = self.store.reserve_auto_increment(table, span, last_used)?;
        let first = start.saturating_add((offset % step + step - start % step) % step);
        let end = first.saturating_add(span - step).saturating_add(1);
        let unused = start.saturating_add(span).saturating_sub(end);
        if unused > 0 {
            self.store.release_auto_increment(table, end, unused);
            span -= unused;
        }
        let reserved = &mut session.lock().statement.reserved_auto_increment;
        // Limit the list of reservations that is kept for a retry, because triggers may reserve
        // AUTO_INCREMENT values for every row.
        if reserved.len() < RESERVATIONS_MAX {
            reserved.push((table, start, span));
        }
        Ok((first, step * store_step))
    }

    /// Stores a new row, unless it has a duplicate key.
    fn store_new_row(
        &self,
        insert: &Insert,
        row: &[Value],
        state: &mut InsertState,
    ) -> SqlResult<Option<DuplicateKey>> {
        let is_upsert = insert.kind == InsertKind::Replace || insert.on_duplicate.is_some();
        let writer = RowWriter { is_upsert, ..self.row_writer(&insert.table) };
        let check_parents = || self.check_parents(&insert.table, None, row);
        // A row may be its own parent through a non-unique index, whose entry is written last.
        let is_self_referencing = super::references_itself(&insert.table);
        let duplicate =
            match writer.insert(row, &|| if is_self_referencing { Ok(()) } else { check_parents() })? {
                Ok(key) => {
                    self.enforce_view_check_option(insert.write_filter.as_ref(), &key)?;
                    if is_self_referencing {
                        check_parents()?;
                    }
                    return Ok(None);
                }
                Err(duplicate) => duplicate,
            };
        // The generated value was free, so another writer has committed it since. The statement must not
        // update, replace or skip that unrelated row.
        if duplicate.includes_auto_increment
            && state.generated.is_some()
            && !state.is_exhausted
            && with_txn(&self.engine.slot, |txn| Ok(txn.has_other_writers()))?
        {
            let detail = "another transaction has committed a generated AUTO_INCREMENT value";
            return Err(StoreError::conflict(detail).into());
        }
        state.duplicates += 1;
        if insert.on_duplicate.is_some() {
            self.check_row_with_duplicates(insert, row)?;
        }
        if is_upsert { Ok(Some(duplicate)) } else { Err(duplicate.error) }
    }

    fn insert_row(&self, insert: &Insert, mut row: Vec<Value>, state: &mut InsertState) -> SqlResult<()> {
        let (table, ignore) = (&insert.table, insert.kind == InsertKind::Ignore);
        let mut is_in_place = false;
        loop {
            let Some(stored) = self.write_row(ignore, || self.store_new_row(insert, &row, state))? else {
                state.reuse_generated_value();
                return Ok(());
            };
            let Some(duplicate) = stored else { break };
            if let Some(on_duplicate) = &insert.on_duplicate {
                state.reuse_generated_value();
                return self.update_duplicate_row(insert, on_duplicate, &duplicate, &row, state);
            }
            // Another transaction has taken a key while the statement waited for the replaced row.
            if is_in_place && with_txn(&self.engine.slot, |txn| Ok(txn.has_locks_on_all_writers()))? {
                return Err(duplicate.error);
            }
            is_in_place = duplicate.is_last_unique_index && !self.is_deletion_observable(table, state)?;
            if !self.delete_replaced_row(insert, duplicate, &row, is_in_place, state)? {
                break;
            }
            state.affected += 1;
        }
        state.affected += 1;
        state.record_last_value(table, &row);
        if state.generated.is_none()
            && let Some(explicit) = self.advance_auto_increment(table, &row)
        {
            state.record_explicit_value(explicit);
        }
        state.first_generated = state.first_generated.or(state.generated);
        self.fire_triggers(table, (TriggerEvent::Insert, false), &[], &mut row, state.row_number)
    }

    /// Returns whether REPLACE must delete a duplicate. If nothing can observe that, MySQL updates it instead.
    fn is_deletion_observable(&self, table: &TableDef, state: &mut InsertState) -> SqlResult<bool> {
        if let Some(known) = state.is_deletion_observable {
            return Ok(known);
        }
        let is_observable = table.triggers.iter().any(|trigger| trigger.event == TriggerEvent::Delete)
            || !self.catalog.referencing_foreign_keys(table)?.is_empty();
        Ok(*state.is_deletion_observable.insert(is_observable))
    }

    /// Deletes a row that conflicts with the new row of REPLACE. Returns false if it is identical and can stay.
    fn delete_replaced_row(
        &self,
        insert: &Insert,
        duplicate: DuplicateKey,
        row: &[Value],
        is_in_place: bool,
        state: &InsertState,
    ) -> SqlResult<bool> {
        let (table, key) = (&insert.table, &duplicate.row_key);
        let Some(old) = self.read_old_row(table, key, None)? else { return Err(duplicate.error) };
        // When AUTO_INCREMENT is exhausted, its last value repeats. Do not replace the row that has that value.
        if state.generated.is_some()
            && table.auto_increment_column().is_some_and(|column| old[column] == row[column])
        {
            return Err(duplicate.error);
        }
        if let Some(filter) = &insert.replace_filter
            && !self.is_visible(filter, key)?
        {
            let text = "REPLACE cannot be executed as it requires deleting rows that are not in the view";
            return Err(SqlError::new(ER_REPLACE_INACCESSIBLE_ROWS, text));
        }
        let stays = is_in_place && is_same_row(&old, row);
        Ok(!stays && self.delete_row(table, (key, &old), false)?)
    }

    fn update_duplicate_row(
        &self,
        insert: &Insert,
        on_duplicate: &OnDuplicateKeyUpdate,
        duplicate: &DuplicateKey,
        row: &[Value],
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let Some(old) = self.read_old_row(&insert.table, &duplicate.row_key, Some(&on_duplicate.values))?
        else {
            return Err(duplicate.error.clone());
        };

        let (shown, given) = (
            row_in_time_zone(&insert.table, &old, self.zone),
            row_in_time_zone(&insert.table, row, self.zone),
        );
        let given = match state.selected.is_empty() {
            true => given,
            false => Cow::Owned([&*given, &state.selected].concat()),
        };
        let values = BindValues { old: &shown, new: &given, ..self.values };
        let assigned = self.engine.query_one_row(&on_duplicate.values, values, false)?;
        let change = RowUpdate {
            table: &insert.table,
            columns: &on_duplicate.columns,
            write_filter: insert.write_filter.as_ref(),
            always_writes: false,
            is_upsert: true,
            ignore: insert.kind == InsertKind::Ignore,
            number: 1,
        };
        match self.update_row(&change, (&duplicate.row_key, &old), assigned)? {
            Some(new) if is_same_row(&old, &new) => state.affected += u64::from(self.found_rows),
            Some(new) => {
                state.affected += 2;
                state.record_last_value(&insert.table, &new);
                // The update may have taken the value that the next row would get.
                if state.last_value == state.next {
                    state.record_explicit_value(state.last_value);
                }
            }
            None => {}
        }
        Ok(())
    }
}

/// Returns whether the statement is a single-row INSERT ... VALUES.
fn is_single_row(insert: &Insert) -> bool {
    matches!(&insert.source, InsertSource::Rows(rows) if rows.len() == 1)
}

/// Maximum number of AUTO_INCREMENT values that INSERT ... SELECT reserves at a time, as in MySQL.
const RESERVED_MAX: u64 = 65_535;

/// Maximum number of AUTO_INCREMENT reservations remembered in case the statement is retried.
const RESERVATIONS_MAX: usize = 1000;

/// The columns that are completed after the BEFORE triggers, with the values that the statement supplied: the
/// AUTO_INCREMENT column, and NOT NULL columns that a trigger may fill in.
type DeferredColumns = Vec<(usize, Option<Value>)>;

#[derive(Default)]
pub(super) struct InsertState {
    affected: u64,
    duplicates: u64,
    /// The 1-based number of the current row.
    pub(super) row_number: usize,
    /// Total number of rows, if known (it is not for INSERT ... SELECT).
    rows: Option<usize>,
    /// Number of the row for which AUTO_INCREMENT values were first reserved.
    first_reserving: Option<usize>,
    /// Size of the last AUTO_INCREMENT reservation.
    last_reservation: u64,
    /// The next reserved AUTO_INCREMENT value.
    next: u64,
    /// The step between consecutive reserved AUTO_INCREMENT values.
    step: u64,
    reserved: u64,
    /// The largest explicitly specified AUTO_INCREMENT value.
    explicit: u64,
    /// The AUTO_INCREMENT value generated for the current row.
    generated: Option<u64>,
    first_generated: Option<u64>,
    /// Whether the generated value is the maximum of the column's type, which is generated repeatedly.
    is_exhausted: bool,
    /// The AUTO_INCREMENT column of the last row written, or 0. It is reported to the client if no value was
    /// generated.
    last_value: u64,
    /// Whether a trigger or foreign key acts on the rows that REPLACE deletes, once that has been looked up.
    is_deletion_observable: Option<bool>,
    /// Extra columns of the SELECT that only ON DUPLICATE KEY UPDATE uses.
    selected: Vec<Value>,
    /// The field mapping and row state if the statement is LOAD DATA, and otherwise `None`.
    pub(super) file: Option<LoadDataState>,
}

impl InsertState {
    fn record_last_value(&mut self, table: &TableDef, row: &[Value]) {
        if let Some(column) = table.auto_increment_column() {
            self.last_value = match &row[column] {
                // The protocol field is unsigned, so a negative value wraps around.
                Value::Int(number) => number.cast_unsigned(),
                other => auto_increment_value(other).unwrap_or(0),
            };
        }
    }
    fn record_explicit_value(&mut self, value: u64) {
        self.explicit = self.explicit.max(value);
        // Skip the reserved values up to this one.
        if self.reserved > 0 && value >= self.next {
            let skipped = ((value - self.next) / self.step + 1).min(self.reserved);
            self.reserved -= skipped;
            self.next = self.next.saturating_add(skipped * self.step);
        }
    }
    /// Gives back the AUTO_INCREMENT value that was generated for the current row, so that the next row uses
    /// it.
    fn reuse_generated_value(&mut self) {
        if let Some(value) =
            self.generated.take().filter(|value| value.saturating_add(self.step) == self.next)
        {
            self.next = value;
            self.reserved += 1;
        }
    }
    /// Returns how many AUTO_INCREMENT values to reserve. If the statement's row count is known, this is that
    /// count minus the rows processed since the first reservation. Otherwise each reservation is twice as
    /// large as the previous one. Unused values are lost, as in MySQL.
    fn next_reservation_size(&mut self, row_number: usize) -> u64 {
        let doubled = (self.last_reservation * 2).clamp(1, RESERVED_MAX);
        let first = *self.first_reserving.get_or_insert(row_number);
        self.last_reservation = self.rows.map_or(doubled, |rows| (rows - (row_number - first)) as u64);
        self.last_reservation
    }
}
