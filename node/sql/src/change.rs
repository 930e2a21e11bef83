//! INSERT, REPLACE, UPDATE and DELETE: rows read through SQLite, changes applied here.

mod file;
mod insert;
mod update;

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use node_sql_catalog::catalog::{
    Catalog, ColumnDef, Default as ColumnDefault, Event, TableDef, TableState, Trigger,
};
use node_sql_catalog::catalog_rows::{definition_key, is_row_of};
use node_sql_catalog::context::Level;
use node_sql_catalog::convert::{Conversion, counted, default_literal, implicit_default, no_member};
use node_sql_catalog::plan::{InsertKind, Statement, Through};
use node_sql_catalog::store::{Key, LockWait, ReadMode, Store};
use node_sql_catalog::table_locks::Use;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::{DateTime, ZeroDates, in_zone};
use node_sql_types::types::{ColumnType, Value};
use node_sql_types::zone::Zone;

use crate::connection::{BindValues, Engine};
use crate::interpreter::run;
use crate::row_rules::RowRules;
use crate::rows::{RowWriter, with_txn};
use crate::schema::SchemaView;
use crate::stored_programs::NestedRunner;

/// What a change did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Changed {
    /// Affected rows, as MySQL counts them.
    pub(crate) affected: u64,
    /// The first AUTO_INCREMENT value made, or 0.
    pub(crate) last_insert_id: u64,
    /// The AUTO_INCREMENT column of the last row written, or 0: what clients are told if none was made.
    pub(crate) last_value: u64,
    /// The text of the OK packet.
    pub(crate) info: String,
}

/// A statement that changes rows, under way.
pub(crate) struct Change<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) store: &'a Arc<dyn Store>,
    pub(crate) values: BindValues<'a>,
    pub(crate) wait: LockWait,
    /// Strict `sql_mode`.
    pub(crate) strict: bool,
    /// The longest row of a file.
    pub(crate) limit: usize,
    /// `NO_AUTO_VALUE_ON_ZERO`.
    pub(crate) zero_is_a_value: bool,
    /// Matched rows count as affected (the client's CLIENT_FOUND_ROWS).
    pub(crate) found_rows: bool,
    /// `foreign_key_checks`.
    pub(crate) foreign_keys: bool,
    /// The session's time zone.
    pub(crate) zone: Zone,
    pub(crate) zeros: ZeroDates,
    /// What defaults that are expressions are translated with, and programs found in.
    pub(crate) catalog: &'a SchemaView,
    /// Generated columns and checks of the tables changed, by their numbers.
    pub(crate) rules: RefCell<HashMap<u32, Option<Rc<RowRules>>>>,
}

impl<'a> Change<'a> {
    /// As the session's variables say.
    pub(crate) fn new(engine: &'a Engine, catalog: &'a SchemaView, values: BindValues<'a>) -> Self {
        let session = engine.context.session.lock();
        let variables = &session.variables;
        let sql_mode = variables.sql_mode();
        Self {
            engine,
            store: &engine.store,
            values,
            wait: LockWait::Up(variables.lock_wait_timeout()),
            strict: variables.strict(),
            limit: variables.transaction_limit().bytes(),
            zero_is_a_value: sql_mode.contains("NO_AUTO_VALUE_ON_ZERO"),
            found_rows: false,
            foreign_keys: variables.number("foreign_key_checks") != 0,
            zone: variables.zone(),
            zeros: ZeroDates::of(sql_mode),
            catalog,
            rules: RefCell::default(),
        }
    }

    /// INSERT, UPDATE or DELETE.
    pub(crate) fn carry_out(&self, statement: &Statement) -> SqlResult<Changed> {
        let ignore = match statement {
            Statement::Insert(insert) => insert.kind == InsertKind::Ignore,
            Statement::Update(update) => update.ignore,
            Statement::Delete(delete) => delete.ignore,
            _ => return Err(SqlError::internal("not a change")),
        };
        let session = &self.engine.context.session;
        let around = {
            let mut session = session.lock();
            let ignores = std::mem::replace(&mut session.ignores, ignore);
            (std::mem::replace(&mut session.strict_change, self.strict && !ignore), ignores)
        };
        let changed = match statement {
            Statement::Insert(insert) => self.insert(insert),
            Statement::Update(update) => self.update(update),
            Statement::Delete(delete) => self.delete(delete),
            _ => Ok(Changed::default()),
        };
        let mut session = session.lock();
        (session.strict_change, session.ignores) = around;
        match session.error.take() {
            // What stopped it is the first; what it led to came later.
            Some(error) => Err(error),
            None => changed,
        }
    }

    /// Runs the triggers of an event on a row. Those before it may change what it becomes.
    fn fire(
        &self,
        table: &Arc<TableDef>,
        (event, before): (Event, bool),
        old: &[Value],
        new: &mut [Value],
        number: usize,
    ) -> SqlResult<()> {
        let fires = |trigger: &Trigger| trigger.event == event && trigger.before == before;
        if !table.triggers.iter().any(fires) {
            return Ok(());
        }
        if before && event != Event::Delete && table.columns.iter().any(|column| column.generated.is_some()) {
            self.with_rules(table, |rules| {
                let Some(rules) = rules else { return Ok(()) };
                let shown = |row: &[Value]| shown_row(table, row, self.zone).into_owned();
                let mut fit = |value, column: &ColumnDef| self.fit(value, column, number, self.strict);
                rules.generate(self.engine, table, new, &shown, &mut fit)
            })?;
        }
        let programs = self.catalog.triggers(table)?;
        let _using = self.engine.using(std::iter::once(table.id));
        for (trigger, program) in table.triggers.iter().zip(programs.iter()).filter(|(t, _)| fires(t)) {
            let rows = [(Event::Insert, old), (Event::Delete, &*new)];
            // An INSERT has no old row, a DELETE no new one.
            let rows = rows.into_iter().filter(|(without, _)| *without != trigger.event);
            let mut locals: Vec<Value> =
                rows.flat_map(|(_, row)| shown_row(table, row, self.zone).into_owned()).collect();
            // What a trigger computes for itself is never too strict: its own changes are strict where they are made.
            let session = &self.engine.context.session;
            let around = std::mem::replace(&mut session.lock().strict_change, false);
            let ran = run(program, &mut locals, &mut NestedRunner::new(self.engine, self.catalog));
            session.lock().strict_change = around;
            ran?;
            if before && event != Event::Delete {
                let first = if event == Event::Update { table.columns.len() } else { 0 };
                let given = shown_row(table, new, self.zone).into_owned();
                for (place, column) in table.columns.iter().enumerate() {
                    let value = std::mem::replace(&mut locals[first + place], Value::Null);
                    if value.is_null() {
                        // Whether it may be is looked at when all triggers are through.
                        new[place] = value;
                    } else if value != given[place] {
                        // Dates with zeros are what the trigger takes for such.
                        let zeros = ZeroDates::of(&trigger.sql_mode);
                        new[place] = self.fit_with(zeros, value, column, number, self.strict)?;
                    }
                }
            }
        }
        Ok(())
    }

    pub(crate) fn writer<'b>(&self, table: &'b TableDef) -> RowWriter<'b>
    where
        'a: 'b,
    {
        RowWriter { store: &**self.store, slot: &self.engine.slot, table, wait: self.wait }
    }

    /// Makes sure that the table is what the plan takes it for, until the transaction commits.
    pub(crate) fn pin(&self, table: &TableDef) -> SqlResult<()> {
        if table.id == 0 {
            let who = self.engine.context.session.lock().who();
            return Err(SqlError::database_denied(&who, &table.database));
        }
        if table.temporary.is_some() && self.engine.slot.lock().is_branch {
            let text =
                "Temporary tables cannot be accessed inside XA transactions when xa_detach_on_prepare=ON";
            return Err(SqlError::new(4091, text));
        }
        self.engine.hold(table, Use::Write)?;
        self.store.auto_increment_since(table.id, table.renumbered);
        self.depend_on(table, table.state == TableState::ReadOnly || table.is_outdated())
    }

    /// Makes the commit depend on a table's definition staying as the plan has it. With `wait` the statement begins again
    /// once the change of the table that is under way has ended.
    pub(crate) fn depend_on(&self, table: &TableDef, wait: bool) -> SqlResult<()> {
        let key = definition_key(table);
        let row = with_txn(&self.engine.slot, |txn| txn.get(&key, ReadMode::Present))?;
        if !row.is_some_and(|row| is_row_of(&row, table)) {
            return Err(SqlError::stale_definition());
        }
        if wait {
            return Err(SqlError::being_changed(table.id));
        }
        with_txn(&self.engine.slot, |txn| txn.check(&key))
    }

    fn warn(&self, error: SqlError) {
        self.engine.context.session.lock().warn(Level::Warning, error.code, error.message);
    }

    /// An error, or a warning and what is taken instead.
    fn misfit(&self, error: SqlError, strict: bool, instead: Value) -> SqlResult<Value> {
        if strict {
            return Err(error);
        }
        self.warn(error);
        Ok(instead)
    }

    /// Converts a value for a column; NULL where it must not be is an error or the implicit default.
    pub(crate) fn fit(&self, value: Value, column: &ColumnDef, row: usize, strict: bool) -> SqlResult<Value> {
        self.fit_with(self.zeros, value, column, row, strict)
    }

    fn fit_with(
        &self,
        zeros: ZeroDates,
        value: Value,
        column: &ColumnDef,
        row: usize,
        strict: bool,
    ) -> SqlResult<Value> {
        if value.is_null() {
            if column.nullable {
                return Ok(Value::Null);
            }
            return self.misfit(SqlError::not_null(&column.name), strict, instead_of_null(column));
        }
        let mut warn = |level, error: SqlError| {
            self.engine.context.session.lock().warn(level, error.code, error.message);
        };
        Conversion { strict, row, zone: self.zone, zeros, warn: &mut warn }.convert(value, column)
    }

    /// What an assignment gives a column. NULL may be another value once the triggers are through.
    fn assigned(
        &self,
        table: &TableDef,
        column: usize,
        value: Value,
        (row, strict): (usize, bool),
    ) -> SqlResult<Value> {
        if value.is_null() && has_trigger_before(table, Event::Update) {
            return Ok(value);
        }
        let fitted = self.fit(value, &table.columns[column], row, strict);
        fitted.map_err(|error| error.of_table(&table.name))
    }

    /// The statement's time in a column's type.
    fn now(&self, ty: &ColumnType) -> Value {
        current_time(ty, self.engine.context.session.lock().statement_micros, self.zone)
    }

    /// A column's default for a row that does not give it.
    fn default_of(&self, column: &ColumnDef, row: usize, strict: bool) -> SqlResult<Value> {
        match &column.default {
            Some(ColumnDefault::Literal(text)) => {
                self.fit(default_literal(text, &column.ty), column, row, strict)
            }
            Some(ColumnDefault::CurrentTimestamp) => Ok(self.now(&column.ty)),
            // It may need the other columns: see `expressions`.
            Some(ColumnDefault::Expression(_)) => Ok(Value::Null),
            Some(ColumnDefault::Null) if column.nullable => Ok(Value::Null),
            // The first label, in strict mode too.
            None if matches!(column.ty, ColumnType::Enum { .. }) && !column.nullable => {
                Ok(implicit_default(&column.ty))
            }
            Some(ColumnDefault::Null) | None => {
                let instead = if column.nullable { Value::Null } else { implicit_default(&column.ty) };
                self.misfit(SqlError::no_default(&column.name), strict, instead)
            }
        }
    }

    /// Carries out what becomes of a row. IGNORE makes a warning of what forbids it, as if it had not been tried.
    fn unless_ignored<T>(&self, ignore: bool, body: impl FnOnce() -> SqlResult<T>) -> SqlResult<Option<T>> {
        if !ignore {
            return body().map(Some);
        }
        let mark = with_txn(&self.engine.slot, |txn| Ok(txn.mark()))?;
        match body() {
            Err(error) if matches!(error.code, 1048 | 1062 | 1369 | 1451 | 1452 | 1526 | 1748 | 3819) => {
                with_txn(&self.engine.slot, |txn| {
                    txn.rollback_to(mark);
                    Ok(())
                })?;
                self.warn(error);
                Ok(None)
            }
            done => done.map(Some),
        }
    }

    /// Computes what the table's definition says of the row, and makes sure that it may be as it is.
    pub(crate) fn complete(
        &self,
        table: &Arc<TableDef>,
        row: &mut [Value],
        number: usize,
        strict: bool,
    ) -> SqlResult<()> {
        self.with_rules(table, |rules| {
            let Some(rules) = rules else { return Ok(()) };
            let shown = |row: &[Value]| shown_row(table, row, self.zone).into_owned();
            let mut fit = |value, column: &ColumnDef| self.fit(value, column, number, strict);
            rules.apply(self.engine, table, row, &shown, &mut fit)
        })
    }

    fn with_rules<T>(
        &self,
        table: &Arc<TableDef>,
        body: impl FnOnce(Option<&RowRules>) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let known = self.rules.borrow().get(&table.id).cloned();
        let rules = match known {
            Some(rules) => rules,
            None => {
                let rules = RowRules::of(table, self.engine, self.catalog)?.map(Rc::new);
                self.rules.borrow_mut().insert(table.id, rules.clone());
                rules
            }
        };
        body(rules.as_deref())
    }

    /// WITH CHECK OPTION: a row that is written through a view must be one that it shows.
    fn check_views(&self, through: Option<&Through>, key: &Key) -> SqlResult<()> {
        let Some(Through { view, checks, partitions }) = through else { return Ok(()) };
        let key = [Value::Bytes(key.to_vec())];
        for check in checks {
            let mut shown = false;
            let values = BindValues { old: &key, ..self.values };
            self.engine.query(check, values, false, &mut |_| {
                shown = true;
                Ok(())
            })?;
            if !shown && *partitions {
                return Err(SqlError::new(1748, "Found a row not matching the given partition set"));
            }
            if !shown {
                let text = format!("CHECK OPTION failed '{}.{}'", view.database, view.table);
                return Err(SqlError::new(1369, text));
            }
        }
        Ok(())
    }

    /// AUTO_INCREMENT goes on above the value that a row has been written with, which is given back. A row that was refused
    /// does not move it.
    fn count_on(&self, table: &TableDef, row: &[Value]) -> Option<u64> {
        let value = counted(&row[table.auto_increment_column()?])?;
        self.store.auto_increment_at_least(table.id, value);
        Some(value)
    }

    /// ON UPDATE CURRENT_TIMESTAMP, for columns that are not assigned.
    fn touch(&self, table: &TableDef, assigned: &[usize], row: &mut [Value]) {
        for (place, column) in table.columns.iter().enumerate() {
            if column.on_update_now && !assigned.contains(&place) {
                row[place] = self.now(&column.ty);
            }
        }
    }
}

/// A stored row as statements see it in a session's time zone.
pub(crate) fn shown_row<'r>(table: &TableDef, row: &'r [Value], zone: Zone) -> Cow<'r, [Value]> {
    let is_timestamp = |column: &ColumnDef| matches!(column.ty, ColumnType::Timestamp(_));
    if zone == Zone::UTC || !table.columns.iter().any(is_timestamp) {
        return Cow::Borrowed(row);
    }
    let mut row = row.to_vec();
    for (column, value) in table.columns.iter().zip(&mut row).filter(|(column, _)| is_timestamp(column)) {
        if let Value::Text(text) = value {
            *text = in_zone(text, column.ty.decimals(), zone);
        }
    }
    Cow::Owned(row)
}

/// A point in time, in microseconds since 1970 (UTC), as a column's type has it in a zone.
pub(crate) fn current_time(ty: &ColumnType, micros: i64, zone: Zone) -> Value {
    let zone = if matches!(ty, ColumnType::Timestamp(_)) { Zone::UTC } else { zone };
    let now = zone.of_utc(DateTime::from_micros(micros));
    let fsp = ty.decimals();
    // MySQL cuts the fraction of the current time, it does not round it.
    let unit = 10_u32.pow(6 - u32::from(fsp.min(6)));
    let now = DateTime { micros: now.micros / unit * unit, ..now };
    Value::Text(if matches!(ty, ColumnType::Date) { now.date_text() } else { now.text(fsp) })
}

fn has_trigger_before(table: &TableDef, event: Event) -> bool {
    table.triggers.iter().any(|trigger| trigger.before && trigger.event == event)
}

/// 3105: a value for a column that is computed.
fn generated_value(table: &TableDef, column: &ColumnDef) -> SqlError {
    let (column, table) = (&column.name, &table.name);
    let text =
        format!("The value specified for generated column '{column}' in table '{table}' is not allowed.");
    SqlError::new(3105, text)
}

/// What a column without NULL gets for it where that is no error.
fn instead_of_null(column: &ColumnDef) -> Value {
    match column.ty {
        // Not the first label, which is for what is not given.
        ColumnType::Enum { ref labels, .. } => no_member(labels).into(),
        _ => implicit_default(&column.ty),
    }
}

/// 1467: AUTO_INCREMENT has run out.
fn read_failed() -> SqlError {
    SqlError::new(1467, "Failed to read auto-increment value from storage engine")
}
