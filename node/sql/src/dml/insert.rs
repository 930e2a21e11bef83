//! INSERT and REPLACE, including AUTO_INCREMENT and duplicate key handling.

use std::borrow::Cow;
use std::sync::Arc;

use node_sql_catalog::catalog::{Catalog, ColumnDef, ColumnDefault, TableDef, TriggerEvent};
use node_sql_catalog::column_conversion::{auto_increment_value, implicit_default, integer_value};
use node_sql_catalog::load_data::LoadDataRowReader;
use node_sql_catalog::plan::{
    BindParameterSource, Insert, InsertKind, InsertRow, InsertSource, InsertValue, OnDuplicateKeyUpdate,
};
use node_sql_catalog::storage::row_store::StoreError;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};

use super::load_data::LoadDataState;
use super::{
    DmlExecutor, DmlResult, auto_increment_exhausted_error, generated_column_error, has_before_trigger,
    is_same_row, row_in_time_zone,
};
use crate::connection::BindValues;
use crate::rows::{DuplicateKey, RowWriter, with_txn};
use crate::spill::row_buffer::RowBuffer;

impl DmlExecutor<'_> {
    /// Executes an INSERT or REPLACE.
    pub(crate) fn insert(&self, insert: &Insert) -> SqlResult<DmlResult> {
        self.lock_table_definition(&insert.table)?;
        let _using = self.engine.mark_tables_in_use(std::iter::once(insert.table.id));
        let mut state = InsertState::default();
        match &insert.source {
            InsertSource::Rows(rows) => {
                state.rows = Some(rows.len());
                for row in rows {
                    self.evaluate_and_insert_row(insert, row, self.values, &mut state)?;
                }
            }
            // Materialize the SELECT first, so that it does not see the rows being inserted.
            InsertSource::Select(query) if query.reads_table(&insert.table) => {
                let mut work = RowBuffer::default();
                self.engine.query(query, self.values, false, &mut |row| work.push(0, &[], row))?;
                let mut tasks = work.into_reader();
                while let Some(task) = tasks.next()? {
                    self.insert_values(insert, task.values.into_iter().map(Some), &mut state)?;
                }
            }
            InsertSource::Select(query) => {
                self.engine.query(query, self.values, false, &mut |row| {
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
        let strict = self.strict && insert.kind != InsertKind::Ignore;
        let mut given: Vec<Option<Value>> = vec![None; table.columns.len()];
        for (&column, value) in insert.columns.iter().zip(values.by_ref()) {
            // Reject a value for a generated column before an AUTO_INCREMENT value is consumed.
            if value.is_some() && table.columns[column].generated.is_some() {
                return Err(generated_column_error(table, &table.columns[column]));
            }
            given[column] = value;
        }
        state.selected = values.flatten().collect();
        state.row_number += 1;
        state.generated = None;
        let (mut row, automatic) = self.build_row(insert, given, strict, state)?;
        self.warn_missing_fields(state);
        let affected = state.affected;
        let kept = self.apply_with_ignore(insert.kind == InsertKind::Ignore, || {
            self.fire_triggers(table, (TriggerEvent::Insert, true), &[], &mut row, state.row_number)?;
            if let Some((position, missing)) = automatic {
                let column = &table.columns[position];
                let value = std::mem::replace(&mut row[position], Value::Null);
                let value = (!missing || value != implicit_default(&column.ty)).then_some(value);
                row[position] = self.auto_increment(table, column, value, strict, state)?;
            }
            self.finalize_row(table, &mut row, (state.row_number, strict))?;
            self.insert_row(insert, row, state)
        });
        if kept?.is_none() {
            state.affected = affected;
        }
        Ok(())
    }

    /// Builds the row to insert from the supplied values and the column defaults. If the table has BEFORE
    /// INSERT triggers, the AUTO_INCREMENT value is generated only after they have run, because they may fill
    /// in missing values.
    pub(super) fn build_row(
        &self,
        insert: &Insert,
        given: Vec<Option<Value>>,
        strict: bool,
        state: &mut InsertState,
    ) -> SqlResult<PendingInsertRow> {
        let table = &insert.table;
        let triggered = has_before_trigger(table, TriggerEvent::Insert);
        let mut row = Vec::with_capacity(table.columns.len());
        let (mut computed, mut automatic) = (Vec::new(), None);
        for (position, (column, value)) in table.columns.iter().zip(given).enumerate() {
            if value.is_none() && matches!(column.default, Some(ColumnDefault::Expression(_))) {
                computed.push(position);
            }
            if column.generated.is_some() {
                row.push(Value::Null);
                continue;
            }
            if column.auto_increment && triggered {
                let given = value.filter(|value| !value.is_null());
                automatic = Some((position, given.is_none()));
                row.push(match given {
                    Some(value) => self.convert_value(value, column, state.row_number, strict)?,
                    None => implicit_default(&column.ty),
                });
                continue;
            }
            if column.auto_increment {
                row.push(self.auto_increment(table, column, value, strict, state)?);
                continue;
            }
            let missing = match &value {
                Some(value) => value.is_null(),
                None => column.default.is_none(),
            };
            if triggered && missing && !column.nullable {
                row.push(Value::Null);
                continue;
            }
            row.push(match value {
                Some(Value::Null) if self.is_null_current_time(column) => self.now(&column.ty),
                // A single-row INSERT of NULL fails outside strict mode too, as in MySQL.
                Some(Value::Null)
                    if !column.nullable && is_single_row(insert) && insert.kind != InsertKind::Ignore =>
                {
                    return Err(SqlError::not_null(&column.name));
                }
                Some(Value::Null)
                    if !column.nullable
                        && state.file.as_ref().is_some_and(|it| it.has_field_for(position)) =>
                {
                    self.replace_null_field(column, state.row_number, strict)?
                }
                Some(value) => {
                    let fitted = self.convert_value(value, column, state.row_number, strict);
                    fitted.map_err(|error| error.qualify_json_column(&table.name))?
                }
                None if state.file.is_some() && column.default.is_none() && !column.nullable => {
                    implicit_default(&column.ty)
                }
                None => self.default_value(column, state.row_number, strict).map_err(|error| {
                    let through =
                        insert.write_filter.as_ref().filter(|it| error.code == 1364 && !it.is_partition_list);
                    through.map_or(error, |it| {
                        SqlError::no_default_for_view_field(&it.view.database, &it.view.table)
                    })
                })?,
            });
        }
        for position in computed {
            let shown = row_in_time_zone(table, &row, self.zone).into_owned();
            let value = self.with_row_expressions(table, |rules| match rules {
                Some(rules) => rules.evaluate_default(self.engine, position, &shown),
                None => Ok(Value::Null),
            })?;
            row[position] = self.convert_value(value, &table.columns[position], state.row_number, strict)?;
        }
        Ok((row, automatic))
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
            if let Some(next) = table.auto_increment {
                // ALTER TABLE may have raised AUTO_INCREMENT after values were first allocated.
                self.store.advance_auto_increment(table.id, next.saturating_sub(1));
            }
            let writer = self.row_writer(table);
            let ordinal = table.auto_increment_column().unwrap_or(0);
            let count = state.next_reservation_size();
            let at_least = state.explicit;
            let mut last_used =
                || writer.largest_auto_increment(ordinal).map(|largest| largest.max(at_least));
            (state.next, state.step) = self.reserve_auto_increment(table, count, &mut last_used)?;
            state.reserved = count;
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

    /// Reserves `count` AUTO_INCREMENT values. Returns the first one and the step to the next.
    fn reserve_auto_increment(
        &self,
        table: &TableDef,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> SqlResult<(u64, u64)> {
        let session = &self.engine.context.session;
        // In multi-master mode, the step is either 1 or the row store's step.
        let (store_step, _) = self.store.auto_increment_step();
        if store_step > 1 {
            if self.should_reserve_consecutive_ids(count)? {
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

    pub(super) fn insert_row(
        &self,
        insert: &Insert,
        row: Vec<Value>,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let is_upsert = insert.kind == InsertKind::Replace || insert.on_duplicate.is_some();
        let writer = RowWriter { is_upsert, ..self.row_writer(&insert.table) };
        let check_parents = || self.check_parents(&insert.table, None, &row);
        // A row may be its own parent through a non-unique index, whose entry is written last.
        let is_self_referencing = super::references_itself(&insert.table);
        let mut inserted = None;
        loop {
            let duplicate =
                writer.insert(&row, &|| if is_self_referencing { Ok(()) } else { check_parents() })?;
            let Err(duplicate) = duplicate.map(|key| inserted = Some(key)) else {
                self.enforce_view_check_option(insert.write_filter.as_ref(), &inserted.unwrap_or_default())?;
                state.affected += 1;
                state.record_last_value(&insert.table, &row);
                if is_self_referencing {
                    check_parents()?;
                }
                if state.generated.is_none()
                    && let Some(explicit) = self.advance_auto_increment(&insert.table, &row)
                {
                    state.record_explicit_value(explicit);
                }
                self.fire_triggers(
                    &insert.table,
                    (TriggerEvent::Insert, false),
                    &[],
                    &mut row.clone(),
                    state.row_number,
                )?;
                if state.first_generated.is_none() {
                    state.first_generated = state.generated;
                }
                return Ok(());
            };
            // The generated value was free, so another writer has committed it since. The statement must not
            // update, replace or skip that unrelated row.
            if duplicate.includes_auto_increment
                && state.generated.is_some()
                && !state.is_exhausted
                && with_txn(&self.engine.slot, |txn| Ok(txn.has_other_writers()))?
            {
                let detail = "another transaction has committed a generated AUTO_INCREMENT value".to_owned();
                return Err(StoreError::Conflict { detail }.into());
            }
            state.duplicates += 1;
            if insert.kind != InsertKind::Replace {
                state.reuse_generated_value();
            }
            if let Some(on_duplicate) = &insert.on_duplicate {
                return self.update_duplicate_row(insert, on_duplicate, &writer, &duplicate, &row, state);
            }
            match insert.kind {
                InsertKind::Insert | InsertKind::Ignore => return Err(duplicate.error),
                InsertKind::Replace => {
                    let Some(old) = self.read_old_row(&insert.table, &duplicate.row_key, None)? else {
                        return Err(duplicate.error);
                    };
                    // When AUTO_INCREMENT is exhausted, its last value repeats. Do not replace the row that
                    // has that value.
                    let counter = insert.table.auto_increment_column();
                    if state.generated.is_some() && counter.is_some_and(|column| old[column] == row[column]) {
                        return Err(duplicate.error);
                    }
                    // MySQL replaces the row in place only if nothing can observe a deletion.
                    if is_same_row(&old, &row)
                        && insert.table.triggers.is_empty()
                        && duplicate.is_last_unique_index
                        && self.catalog.referencing_foreign_keys(&insert.table)?.is_empty()
                    {
                        state.affected += 1;
                        return Ok(());
                    }
                    self.fire_triggers(
                        &insert.table,
                        (TriggerEvent::Delete, true),
                        &old,
                        &mut [],
                        state.row_number,
                    )?;
                    writer.delete(&duplicate.row_key, &old)?;
                    self.apply_referential_actions(&insert.table, (&duplicate.row_key, &old), None, 0)?;
                    self.fire_triggers(
                        &insert.table,
                        (TriggerEvent::Delete, false),
                        &old,
                        &mut [],
                        state.row_number,
                    )?;
                    state.affected += 1;
                }
            }
        }
    }

    fn update_duplicate_row(
        &self,
        insert: &Insert,
        on_duplicate: &OnDuplicateKeyUpdate,
        writer: &RowWriter<'_>,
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
        let strict = self.strict && insert.kind != InsertKind::Ignore;
        let mut new = old.clone();
        for (&column, value) in on_duplicate.columns.iter().zip(assigned) {
            new[column] = self.convert_assignment(&insert.table, column, value, (1, strict))?;
        }
        if !is_same_row(&old, &new) {
            self.apply_on_update_timestamps(&insert.table, &on_duplicate.columns, &mut new);
        }
        self.fire_triggers(&insert.table, (TriggerEvent::Update, true), &old, &mut new, 1)?;
        self.finalize_row(&insert.table, &mut new, (1, strict))?;
        if is_same_row(&old, &new) {
            state.affected += u64::from(self.found_rows);
            return self.fire_triggers(&insert.table, (TriggerEvent::Update, false), &old, &mut new, 1);
        }
        let key = writer.update(&duplicate.row_key, &old, &new)?.map_err(|other| other.error)?;
        self.advance_auto_increment(&insert.table, &new);
        self.enforce_view_check_option(insert.write_filter.as_ref(), &key)?;
        state.affected += 2;
        state.record_last_value(&insert.table, &new);
        self.check_parents(&insert.table, Some(&old), &new)?;
        self.apply_referential_actions(&insert.table, (&duplicate.row_key, &old), Some(&new), 0)?;
        self.fire_triggers(&insert.table, (TriggerEvent::Update, false), &old, &mut new, 1)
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

/// A row to insert. If its AUTO_INCREMENT value is generated only after the BEFORE triggers, the second
/// element holds that column's position and whether the statement omitted the column.
type PendingInsertRow = (Vec<Value>, Option<(usize, bool)>);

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
        // Discard the reserved AUTO_INCREMENT values if they may now be below the explicitly inserted value.
        if value >= self.next {
            self.reserved = 0;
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
    fn next_reservation_size(&mut self) -> u64 {
        let doubled = (self.last_reservation * 2).clamp(1, RESERVED_MAX);
        let first = *self.first_reserving.get_or_insert(self.row_number);
        self.last_reservation = self.rows.map_or(doubled, |rows| (rows - (self.row_number - first)) as u64);
        self.last_reservation
    }
}
