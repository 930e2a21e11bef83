//! INSERT and REPLACE: rows that are new, and what becomes of those that are there already.

use std::borrow::Cow;
use std::sync::Arc;

use node_sql_catalog::catalog::{ColumnDef, Default as ColumnDefault, Event, TableDef};
use node_sql_catalog::convert::{counted, implicit_default, integer_value};
use node_sql_catalog::load::FileRows;
use node_sql_catalog::plan::{Bind, Cell, Insert, InsertKind, InsertRow, InsertSource, OnDuplicate};
use node_sql_catalog::store::StoreError;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};

use super::file::FromFile;
use super::{Change, Changed, generated_value, has_trigger_before, read_failed, shown_row};
use crate::connection::BindValues;
use crate::rows::{Duplicate, RowWriter};
use crate::spill::work::Work;

impl Change<'_> {
    /// INSERT and REPLACE.
    pub(crate) fn insert(&self, insert: &Insert) -> SqlResult<Changed> {
        self.pin(&insert.table)?;
        let _using = self.engine.using(std::iter::once(insert.table.id));
        let mut state = InsertState::default();
        match &insert.source {
            InsertSource::Rows(rows) => {
                state.rows = Some(rows.len());
                for row in rows {
                    self.insert_cells(insert, row, self.values, &mut state)?;
                }
            }
            // It must not find what it has inserted itself.
            InsertSource::Select(query) if query.reads(&insert.table) => {
                let mut work = Work::default();
                self.engine.query(query, self.values, false, &mut |row| work.push(0, &[], row))?;
                let mut tasks = work.into_tasks();
                while let Some(task) = tasks.next()? {
                    self.insert_given(insert, task.values.into_iter().map(Some), &mut state)?;
                }
            }
            InsertSource::Select(query) => {
                self.engine.query(query, self.values, false, &mut |row| {
                    self.insert_given(insert, row.iter().cloned().map(Some), &mut state)
                })?;
            }
            InsertSource::File { format, fields, row } => {
                let allowed = self.engine.context.session.lock().variables.is_on("local_infile");
                let file = self.values.file.filter(|_| allowed).ok_or_else(SqlError::no_local_files)?;
                let mut next_part = || file(&format.name);
                self.insert_file(
                    insert,
                    FileRows::new(format, self.limit, &mut next_part),
                    fields,
                    row,
                    &mut state,
                )?;
            }
        }
        let warnings = self.engine.context.session.lock().warning_count;
        let (number, duplicates) = (state.number, state.duplicates);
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
        Ok(Changed { affected: state.affected, last_insert_id, last_value: state.last_value, info })
    }

    pub(super) fn insert_cells(
        &self,
        insert: &Insert,
        row: &InsertRow,
        values: BindValues<'_>,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let evaluated = match &row.expressions {
            Some(query) => self.engine.one_row(query, values, false)?,
            None => Vec::new(),
        };
        let given = row.cells.iter().map(|cell| match cell {
            Cell::Default => None,
            // A row of a file may end too early.
            Cell::Bind(Bind::Parameter(number)) if *number >= values.parameters.len() => None,
            Cell::Bind(bind) => Some(values.of(bind).clone()),
            Cell::Expression(place) => Some(evaluated.get(*place).cloned().unwrap_or(Value::Null)),
        });
        self.insert_given(insert, given, state)
    }

    /// Inserts a row of the values that the statement gives: one for each of its columns, None where it says
    /// DEFAULT.
    pub(super) fn insert_given(
        &self,
        insert: &Insert,
        mut values: impl Iterator<Item = Option<Value>>,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let table = &insert.table;
        let strict = self.strict && insert.kind != InsertKind::Ignore;
        let mut given: Vec<Option<Value>> = vec![None; table.columns.len()];
        for (&column, value) in insert.columns.iter().zip(values.by_ref()) {
            // Before an AUTO_INCREMENT value is lost.
            if value.is_some() && table.columns[column].generated.is_some() {
                return Err(generated_value(table, &table.columns[column]));
            }
            given[column] = value;
        }
        state.selected = values.flatten().collect();
        state.number += 1;
        state.generated = None;
        let (mut row, automatic) = self.given_row(insert, given, strict, state)?;
        self.warn_of_missing(state);
        let affected = state.affected;
        let kept = self.unless_ignored(insert.kind == InsertKind::Ignore, || {
            self.fire(table, (Event::Insert, true), &[], &mut row, state.number)?;
            if let Some((place, missing)) = automatic {
                let column = &table.columns[place];
                let value = std::mem::replace(&mut row[place], Value::Null);
                let value = (!missing || value != implicit_default(&column.ty)).then_some(value);
                row[place] = self.auto_increment(table, column, value, strict, state)?;
            }
            self.settle(table, &mut row, (state.number, strict))?;
            self.insert_row(insert, row, state)
        });
        if kept?.is_none() {
            state.affected = affected;
        }
        Ok(())
    }

    /// The row as the statement gives it. Triggers may give what is missing: so an AUTO_INCREMENT value is made after them.
    pub(super) fn given_row(
        &self,
        insert: &Insert,
        given: Vec<Option<Value>>,
        strict: bool,
        state: &mut InsertState,
    ) -> SqlResult<GivenRow> {
        let table = &insert.table;
        let triggered = has_trigger_before(table, Event::Insert);
        let mut row = Vec::with_capacity(table.columns.len());
        let (mut computed, mut automatic) = (Vec::new(), None);
        for (place, (column, value)) in table.columns.iter().zip(given).enumerate() {
            if value.is_none() && matches!(column.default, Some(ColumnDefault::Expression(_))) {
                computed.push(place);
            }
            if column.generated.is_some() {
                row.push(Value::Null);
                continue;
            }
            if column.auto_increment && triggered {
                let given = value.filter(|value| !value.is_null());
                automatic = Some((place, given.is_none()));
                row.push(match given {
                    Some(value) => self.fit(value, column, state.number, strict)?,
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
                // A single-row INSERT of NULL fails outside strict mode too, as in MySQL.
                Some(Value::Null)
                    if !column.nullable && is_single(insert) && insert.kind != InsertKind::Ignore =>
                {
                    return Err(SqlError::not_null(&column.name));
                }
                Some(Value::Null)
                    if !column.nullable && state.file.as_ref().is_some_and(|it| it.has_field_of(place)) =>
                {
                    self.null_in_file(column, state.number, strict)?
                }
                Some(value) => {
                    let fitted = self.fit(value, column, state.number, strict);
                    fitted.map_err(|error| error.of_table(&table.name))?
                }
                None if state.file.is_some() && column.default.is_none() && !column.nullable => {
                    implicit_default(&column.ty)
                }
                None => self.default_of(column, state.number, strict).map_err(|error| {
                    let through = insert.through.as_ref().filter(|it| error.code == 1364 && !it.partitions);
                    through.map_or(error, |it| SqlError::no_default_behind(&it.view.database, &it.view.table))
                })?,
            });
        }
        for place in computed {
            let shown = shown_row(table, &row, self.zone).into_owned();
            let value = self.with_rules(table, |rules| match rules {
                Some(rules) => rules.default_of(self.engine, place, &shown),
                None => Ok(Value::Null),
            })?;
            row[place] = self.fit(value, &table.columns[place], state.number, strict)?;
        }
        Ok((row, automatic))
    }

    /// What the table says of a row once the triggers before it are through.
    pub(super) fn settle(
        &self,
        table: &Arc<TableDef>,
        row: &mut [Value],
        (number, strict): (usize, bool),
    ) -> SqlResult<()> {
        for (column, value) in table.columns.iter().zip(&mut *row) {
            if value.is_null() && !column.nullable && column.generated.is_none() {
                *value = self.fit(Value::Null, column, number, strict)?;
            }
        }
        self.complete(table, row, number, strict)
    }

    pub(super) fn auto_increment(
        &self,
        table: &TableDef,
        column: &ColumnDef,
        value: Option<Value>,
        strict: bool,
        state: &mut InsertState,
    ) -> SqlResult<Value> {
        let row = state.number;
        let value = match value {
            None | Some(Value::Null) => Value::Null,
            Some(value) => self.fit(value, column, row, strict)?,
        };
        let zero = matches!(value, Value::Int(0)) || value == Value::Double(0.0);
        if !value.is_null() && (!zero || self.zero_is_a_value) {
            return Ok(value);
        }
        if state.reserved == 0 {
            if let Some(next) = table.auto_increment {
                // ALTER TABLE may have said so after the first values were given out.
                self.store.auto_increment_at_least(table.id, next.saturating_sub(1));
            }
            let writer = self.writer(table);
            let ordinal = table.auto_increment_column().unwrap_or(0);
            let count = state.reservation();
            let at_least = state.explicit;
            let mut last_used = || writer.largest(ordinal).map(|largest| largest.max(at_least));
            (state.next, state.step) = self.reserve_ids(table.id, count, &mut last_used)?;
            state.reserved = count;
        }
        // The last value there is comes again and again, but for that of BIGINT UNSIGNED.
        let last = match column.ty {
            ColumnType::Int { kind, unsigned, .. } => kind.range(unsigned).1,
            _ => i128::from(i64::MAX),
        };
        let generated = u64::try_from(last).map_or(state.next, |last| state.next.min(last));
        if generated == u64::MAX {
            return Err(read_failed());
        }
        state.next = state.next.saturating_add(state.step);
        state.reserved -= 1;
        state.generated = Some(generated);
        self.fit(integer_value(generated.into()), column, row, true).map_err(|_| read_failed())
    }

    /// Reserves `count` AUTO_INCREMENT values. Returns the first one and the step to the next.
    fn reserve_ids(
        &self,
        table: u32,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> SqlResult<(u64, u64)> {
        let session = &self.engine.context.session;
        // In multi-master mode the store has the step, and sessions cannot change it.
        let (store_step, _) = self.store.auto_increment_step();
        let (step, offset) = if store_step == 1 { session.lock().variables.auto_increment() } else { (1, 1) };
        // Any `count * step` consecutive numbers contain `count` values of the session's series.
        let mut span = count.saturating_mul(step);
        let start = self.store.auto_increment(table, span, last_used)?;
        let first = start.saturating_add((offset % step + step - start % step) % step);
        let end = first.saturating_add(span - step).saturating_add(1);
        let unused = start.saturating_add(span).saturating_sub(end);
        if unused > 0 {
            self.store.auto_increment_back(table, end, unused);
            span -= unused;
        }
        let reserved = &mut session.lock().reserved;
        // Triggers may reserve some for every row.
        if reserved.len() < RESERVATIONS_KEPT {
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
        let writer = self.writer(&insert.table);
        let mut inserted = None;
        loop {
            let duplicate = writer.insert(&row)?;
            let Err(duplicate) = duplicate.map(|key| inserted = Some(key)) else {
                self.check_views(insert.through.as_ref(), &inserted.unwrap_or_default())?;
                state.affected += 1;
                state.note_value(&insert.table, &row);
                self.check_parents(&insert.table, None, &row)?;
                if state.generated.is_none()
                    && let Some(explicit) = self.count_on(&insert.table, &row)
                {
                    state.note_explicit(explicit);
                }
                self.fire(&insert.table, (Event::Insert, false), &[], &mut row.clone(), state.number)?;
                if state.first_generated.is_none() {
                    state.first_generated = state.generated;
                }
                return Ok(());
            };
            state.duplicates += 1;
            if insert.kind != InsertKind::Replace {
                state.give_back();
            }
            if let Some(on_duplicate) = &insert.on_duplicate {
                return self.update_duplicate(insert, on_duplicate, &writer, &duplicate, &row, state);
            }
            match insert.kind {
                InsertKind::Insert | InsertKind::Ignore => return Err(duplicate.error),
                InsertKind::Replace => {
                    let Some(old) = writer.read(&duplicate.row_key)? else { return Err(duplicate.error) };
                    // Once all values are used up the last one comes again: that row is none to be replaced.
                    let counter = insert.table.auto_increment_column();
                    if state.generated.is_some() && counter.is_some_and(|column| old[column] == row[column]) {
                        return Err(duplicate.error);
                    }
                    if old == row && insert.table.triggers.is_empty() {
                        state.affected += 1;
                        return Ok(());
                    }
                    self.fire(&insert.table, (Event::Delete, true), &old, &mut [], state.number)?;
                    writer.delete(&duplicate.row_key, &old)?;
                    self.follow_children(&insert.table, (&duplicate.row_key, &old), None, 0)?;
                    self.fire(&insert.table, (Event::Delete, false), &old, &mut [], state.number)?;
                    state.affected += 1;
                }
            }
        }
    }

    fn update_duplicate(
        &self,
        insert: &Insert,
        on_duplicate: &OnDuplicate,
        writer: &RowWriter<'_>,
        duplicate: &Duplicate,
        row: &[Value],
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let Some(old) = writer.read(&duplicate.row_key)? else { return Err(duplicate.error.clone()) };
        let (shown, given) =
            (shown_row(&insert.table, &old, self.zone), shown_row(&insert.table, row, self.zone));
        let given = match state.selected.is_empty() {
            true => given,
            false => Cow::Owned([&*given, &state.selected].concat()),
        };
        let values = BindValues { old: &shown, new: &given, ..self.values };
        let assigned = self.engine.one_row(&on_duplicate.values, values, false)?;
        let strict = self.strict && insert.kind != InsertKind::Ignore;
        let mut new = old.clone();
        for (&column, value) in on_duplicate.columns.iter().zip(assigned) {
            new[column] = self.assigned(&insert.table, column, value, (1, strict))?;
        }
        if new != old {
            self.touch(&insert.table, &on_duplicate.columns, &mut new);
        }
        self.fire(&insert.table, (Event::Update, true), &old, &mut new, 1)?;
        self.settle(&insert.table, &mut new, (1, strict))?;
        if new == old {
            state.affected += u64::from(self.found_rows);
            return self.fire(&insert.table, (Event::Update, false), &old, &mut new, 1);
        }
        let key = writer.update(&duplicate.row_key, &old, &new)?.map_err(|other| other.error)?;
        self.count_on(&insert.table, &new);
        self.check_views(insert.through.as_ref(), &key)?;
        state.affected += 2;
        state.note_value(&insert.table, &new);
        self.check_parents(&insert.table, Some(&old), &new)?;
        self.follow_children(&insert.table, (&duplicate.row_key, &old), Some(&new), 0)?;
        self.fire(&insert.table, (Event::Update, false), &old, &mut new, 1)
    }
}

/// Whether it is an INSERT of one row of VALUES.
fn is_single(insert: &Insert) -> bool {
    matches!(&insert.source, InsertSource::Rows(rows) if rows.len() == 1)
}

/// AUTO_INCREMENT values that an INSERT … SELECT reserves at most at a time, as in MySQL.
const RESERVED_MAX: u64 = 65_535;

/// Of a statement, in case that it begins again.
const RESERVATIONS_KEPT: usize = 1000;

/// A row, the place of an AUTO_INCREMENT value that is still to be made, and whether the statement gives none.
type GivenRow = (Vec<Value>, Option<(usize, bool)>);

#[derive(Default)]
pub(super) struct InsertState {
    affected: u64,
    duplicates: u64,
    /// The current row, from 1.
    pub(super) number: usize,
    /// How many there are; not known of a SELECT.
    rows: Option<usize>,
    /// The row that AUTO_INCREMENT values were first reserved for.
    first_reserving: Option<usize>,
    /// How many were reserved last.
    last_reservation: u64,
    /// The next AUTO_INCREMENT value of those reserved.
    next: u64,
    /// The distance between reserved values.
    step: u64,
    reserved: u64,
    /// The largest value given explicitly.
    explicit: u64,
    /// The value made for the current row.
    generated: Option<u64>,
    first_generated: Option<u64>,
    /// See [`Changed::last_value`].
    last_value: u64,
    /// What the SELECT gives for ON DUPLICATE KEY UPDATE only.
    selected: Vec<Value>,
    /// LOAD DATA.
    pub(super) file: Option<FromFile>,
}

impl InsertState {
    fn note_value(&mut self, table: &TableDef, row: &[Value]) {
        if let Some(column) = table.auto_increment_column() {
            self.last_value = match &row[column] {
                // One below zero is told as the protocol has it: without its sign.
                Value::Int(number) => number.cast_unsigned(),
                other => counted(other).unwrap_or(0),
            };
        }
    }
    fn note_explicit(&mut self, value: u64) {
        self.explicit = self.explicit.max(value);
        // Values reserved for this statement may now be below it.
        if value >= self.next {
            self.reserved = 0;
        }
    }
    /// The next row gets the value that was made for this one.
    fn give_back(&mut self) {
        if let Some(value) =
            self.generated.take().filter(|value| value.saturating_add(self.step) == self.next)
        {
            self.next = value;
            self.reserved += 1;
        }
    }
    /// How many AUTO_INCREMENT values to reserve: as many as the statement has rows, less those that have come since it first
    /// did, or twice as many each time. What is left over of those is lost, as in MySQL.
    fn reservation(&mut self) -> u64 {
        let doubled = (self.last_reservation * 2).clamp(1, RESERVED_MAX);
        let first = *self.first_reserving.get_or_insert(self.number);
        self.last_reservation = self.rows.map_or(doubled, |rows| (rows - (self.number - first)) as u64);
        self.last_reservation
    }
}
