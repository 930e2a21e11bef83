//! Execution of INSERT, REPLACE, UPDATE and DELETE. SQLite finds the rows, and this module applies the
//! changes.

mod check_option;
mod consecutive_ids;
mod insert;
mod load_data;
mod replicated_rows;
mod update;

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use node_coordination::table_locks::MetadataLockMode;
use node_error_codes::{
    ER_AUTOINC_READ_FAILED, ER_BAD_NULL_ERROR, ER_CHECK_CONSTRAINT_VIOLATED, ER_DUP_ENTRY,
    ER_NO_PARTITION_FOR_GIVEN_VALUE, ER_NO_REFERENCED_ROW_2, ER_NON_DEFAULT_VALUE_FOR_GENERATED_COLUMN,
    ER_ROW_DOES_NOT_MATCH_GIVEN_PARTITION_SET, ER_ROW_IS_REFERENCED_2, ER_VIEW_CHECK_FAILED,
    ER_XA_TEMP_TABLE,
};
use node_schema_change::check_definition_at_commit;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionState;
use node_sql_catalog::plan::{BindParameterSource, Query, Statement, ViewOrPartitionChecks};
use node_sql_parser::ast::InsertKind;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::schema::programs::{Trigger, TriggerEvent};
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::{AllowedZeroDates, DateTime};
use node_sql_types::time_zone::{SqlTimeZone, unambiguous_timestamp, with_utc_offset};
use node_sql_types::types::{ColumnType, Value};
use node_store_api::row_store::{HIDDEN_ROW_COUNTER_FLAG, Key, LockWait, RowStore};
use node_tables::column_conversion::{
    ColumnConverter, auto_increment_value, convert_silently, implicit_default, invalid_enum_value,
    parse_default_literal,
};
use node_tables::definition::{TableDef, TableState};

use crate::connection::{BindValues, QueryEngine};
use crate::ddl::check_not_template_of_caller;
use crate::interpreter::{is_in_stored_program, run};
use crate::row_expressions::RowExpressions;
use crate::rows::{RowWriter, with_txn};
use crate::schema::SchemaView;
use crate::stored_programs::FunctionOrTriggerRunner;

/// The result of a DML statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DmlResult {
    /// Affected rows, as MySQL counts them.
    pub(crate) affected: u64,
    /// The first generated AUTO_INCREMENT value, or 0.
    pub(crate) last_insert_id: u64,
    /// The AUTO_INCREMENT column of the last row written, or 0. Reported to the client if no value was
    /// generated.
    pub(crate) last_value: u64,
    /// The info text of the OK packet.
    pub(crate) info: String,
}

impl DmlResult {
    /// Sets what `LAST_INSERT_ID()` and `ROW_COUNT()` return in later statements.
    pub(crate) fn record(&self, session: &mut SessionState) {
        if self.last_insert_id > 0 {
            session.last_insert_id = self.last_insert_id;
        }
        session.row_count = i64::try_from(self.affected).unwrap_or(i64::MAX);
    }
}

/// Executes one DML statement.
pub(crate) struct DmlExecutor<'a> {
    pub(crate) engine: &'a QueryEngine,
    pub(crate) store: &'a Arc<dyn RowStore>,
    pub(crate) values: BindValues<'a>,
    pub(crate) wait: LockWait,
    /// Whether the session's `sql_mode` is strict.
    pub(crate) strict: bool,
    pub(crate) has_strict_caller: bool,
    /// Maximum size in bytes of a row in a LOAD DATA file.
    pub(crate) row_limit_bytes: usize,
    /// `sql_mode` includes `NO_AUTO_VALUE_ON_ZERO`.
    pub(crate) no_auto_value_on_zero: bool,
    /// Matched rows count as affected (the client's CLIENT_FOUND_ROWS).
    pub(crate) found_rows: bool,
    /// Whether the transaction continues after the statement.
    pub(crate) in_transaction: bool,
    /// The session's `foreign_key_checks` setting.
    pub(crate) foreign_key_checks: bool,
    /// The session's time zone.
    pub(crate) zone: SqlTimeZone,
    pub(crate) zeros: AllowedZeroDates,
    /// The catalog, for translating default expressions and finding stored programs.
    pub(crate) catalog: &'a SchemaView,
    /// Cached generated columns and CHECK constraints of the modified tables, by table id.
    pub(crate) rules: RefCell<HashMap<u32, Option<Rc<RowExpressions>>>>,
}

impl<'a> DmlExecutor<'a> {
    /// Creates an executor configured from the session's variables.
    pub(crate) fn new(engine: &'a QueryEngine, catalog: &'a SchemaView, values: BindValues<'a>) -> Self {
        let session = engine.context.session.lock();
        let variables = &session.variables;
        let sql_mode = variables.sql_mode();
        Self {
            engine,
            store: &engine.store,
            values,
            wait: LockWait::UpTo(variables.lock_wait_timeout()),
            strict: variables.is_strict(),
            has_strict_caller: session.statement.has_strict_caller,
            row_limit_bytes: variables.transaction_limit().bytes(),
            no_auto_value_on_zero: sql_mode.contains(SqlMode::NO_AUTO_VALUE_ON_ZERO),
            found_rows: false,
            in_transaction: true,
            foreign_key_checks: variables.get_int("foreign_key_checks") != 0,
            zone: variables.zone(),
            zeros: AllowedZeroDates::from_sql_mode(sql_mode),
            catalog,
            rules: RefCell::default(),
        }
    }

    /// Returns whether an invalid value is an error.
    fn is_strict(&self, ignore: bool) -> bool {
        self.strict && (!ignore || self.has_strict_caller)
    }

    /// Executes an INSERT, UPDATE or DELETE.
    pub(crate) fn execute(&self, statement: &Statement) -> SqlResult<DmlResult> {
        let ignore = match statement {
            Statement::Insert(insert) => insert.kind == InsertKind::Ignore,
            Statement::Update(update) => update.ignore,
            Statement::Delete(delete) => delete.ignore,
            _ => return Err(SqlError::internal("expected an INSERT, UPDATE or DELETE statement")),
        };
        let session = &self.engine.context.session;
        let outer = {
            let mut session = session.lock();
            let ignores = std::mem::replace(&mut session.statement.ignore_errors, ignore);
            (std::mem::replace(&mut session.statement.strict_dml, self.is_strict(ignore)), ignores)
        };
        // A trigger cannot change a table that the statement reads.
        let _using =
            self.engine.mark_tables_in_use(statement.used_tables().iter().map(|(table, _)| table.id));
        let changed = match statement {
            Statement::Insert(insert) => self.insert(insert),
            Statement::Update(update) => self.update(update),
            Statement::Delete(delete) => self.delete(delete),
            _ => Ok(DmlResult::default()),
        };
        let mut session = session.lock();
        (session.statement.strict_dml, session.statement.ignore_errors) = outer;
        match session.statement.error.take() {
            // If the session has recorded an error, report that one: it is the root cause of the error that
            // execution returned.
            Some(error) => Err(error),
            None => changed,
        }
    }

    /// Computes the generated columns for a trigger or a default. They are computed again, and checked, afterwards.
    fn precompute_generated_columns(&self, table: &Arc<TableDef>, row: &mut [Value]) -> SqlResult<()> {
        self.with_row_expressions(table, |rules| {
            let Some(rules) = rules else { return Ok(()) };
            let shown = |row: &[Value]| row_in_time_zone(table, row, self.zone).into_owned();
            let mut fit = |value, column: &ColumnDef| convert_silently(value, column, self.zone);
            rules.compute_generated_columns(self.engine, table, row, &shown, &mut fit, |_| true)
        })
    }

    /// Runs the table's triggers for an event on one row. BEFORE triggers may modify `new`.
    fn fire_triggers(
        &self,
        table: &Arc<TableDef>,
        (event, before): (TriggerEvent, bool),
        old: &[Value],
        new: &mut [Value],
        number: usize,
    ) -> SqlResult<()> {
        let fires = |trigger: &Trigger| trigger.event == event && trigger.before == before;
        if !table.triggers.iter().any(fires) {
            return Ok(());
        }
        if before && event != TriggerEvent::Delete {
            self.precompute_generated_columns(table, new)?;
        }
        let programs = self.catalog.triggers(table)?;
        let _using = self.engine.mark_tables_in_use(std::iter::once(table.id));
        for (trigger, program) in table.triggers.iter().zip(programs.iter()).filter(|(t, _)| fires(t)) {
            let rows = [(TriggerEvent::Insert, old), (TriggerEvent::Delete, &*new)];
            // An INSERT has no old row, a DELETE no new one.
            let rows = rows.into_iter().filter(|(without, _)| *without != trigger.event);
            let mut locals: Vec<Value> = rows.flat_map(|(_, row)| trigger_variables(table, row)).collect();
            let mut runner = FunctionOrTriggerRunner::new(self.engine, self.catalog);
            run(program, &mut locals, &mut runner)?;
            // MySQL discards the warnings of a trigger.
            self.engine.context.session.lock().clear_warnings();
            drop(runner);
            if before && event != TriggerEvent::Delete {
                let first = if event == TriggerEvent::Update { table.columns.len() } else { 0 };
                let given: Vec<Value> = trigger_variables(table, new).collect();
                for (position, column) in table.columns.iter().enumerate() {
                    let value = std::mem::replace(&mut locals[first + position], Value::Null);
                    if value.is_null() {
                        // NOT NULL is checked after all triggers have run.
                        new[position] = value;
                    } else if value != given[position] {
                        // Zero dates follow the `sql_mode` of the trigger.
                        let zeros = AllowedZeroDates::from_sql_mode(program.sql_mode);
                        new[position] =
                            self.convert_value_with_zero_dates(zeros, value, column, number, self.strict)?;
                    }
                }
            }
        }
        Ok(())
    }

    pub(crate) fn row_writer<'b>(&self, table: &'b TableDef) -> RowWriter<'b>
    where
        'a: 'b,
    {
        RowWriter {
            store: &**self.store,
            slot: &self.engine.slot,
            table,
            wait: self.wait,
            is_upsert: false,
            logged_by: table.is_logged.then_some(self.engine),
        }
    }

    /// Locks a table against schema changes, and ensures that the transaction commits only if the table still
    /// has the definition that the statement was planned with.
    pub(crate) fn lock_table_definition(&self, table: &TableDef) -> SqlResult<()> {
        if table.id == 0 {
            let account = self.engine.context.session.lock().account_name_for_errors();
            return Err(SqlError::database_denied(&account, &table.database));
        }
        if table.temporary.is_some() && self.engine.slot.lock().is_xa_branch {
            let text =
                "Temporary tables cannot be accessed inside XA transactions when xa_detach_on_prepare=ON";
            return Err(SqlError::new(ER_XA_TEMP_TABLE, text));
        }
        if table.temporary.is_none() {
            self.engine.check_not_fenced()?;
            check_not_template_of_caller(self.catalog, &table.database)?;
            self.engine.has_permanent_writes.set(true);
        }
        self.engine.lock_table(table, MetadataLockMode::Write)?;
        self.store.reset_auto_increment_if_altered(table.id, table.auto_increment_resets);
        if table.primary().is_none() && table.temporary.is_none() {
            // RESET DATABASE can restore rows whose numbers are above this instance's counter.
            self.store.reset_auto_increment_if_altered(
                table.id | HIDDEN_ROW_COUNTER_FLAG,
                table.auto_increment_resets,
            );
        }
        self.check_definition_at_commit(
            table,
            table.state == TableState::ReadOnly || table.needs_index_rebuild(),
        )
    }

    /// Makes the commit conditional on the table's definition being unchanged. If `wait` is set, instead
    /// returns an error that makes the statement wait for the running schema change and then retry. Fails with
    /// 1194 if the table is damaged.
    pub(crate) fn check_definition_at_commit(&self, table: &TableDef, wait: bool) -> SqlResult<()> {
        // The keys of a replaced definition look damaged too, so the definition is verified afterwards.
        let damage = self.catalog.table_damage(table)?;
        with_txn(&self.engine.slot, |txn| Ok(check_definition_at_commit(txn, table, wait)))??;
        damage.map_or(Ok(()), |damage| Err(damage.to_error(table)))
    }

    fn warn(&self, error: SqlError) {
        self.engine.context.session.lock().warn(WarningLevel::Warning, error.code, error.message);
    }

    /// Returns `error` in strict mode. Otherwise raises it as a warning and returns `fallback`.
    fn fail_or_warn(&self, error: SqlError, strict: bool, fallback: Value) -> SqlResult<Value> {
        if strict {
            return Err(error);
        }
        self.warn(error);
        Ok(fallback)
    }

    /// Converts a value to a column's type. NULL in a NOT NULL column is an error in strict mode, and
    /// otherwise becomes the implicit default.
    pub(crate) fn convert_value(
        &self,
        value: Value,
        column: &ColumnDef,
        row: usize,
        strict: bool,
    ) -> SqlResult<Value> {
        self.convert_value_with_zero_dates(self.zeros, value, column, row, strict)
    }

    fn convert_value_with_zero_dates(
        &self,
        zeros: AllowedZeroDates,
        value: Value,
        column: &ColumnDef,
        row: usize,
        strict: bool,
    ) -> SqlResult<Value> {
        if value.is_null() {
            if column.nullable {
                return Ok(Value::Null);
            }
            if self.is_null_current_time(column) {
                return Ok(self.now(&column.ty));
            }
            return self.fail_or_warn(SqlError::not_null(&column.name), strict, null_replacement(column));
        }
        let mut warn = |level, error: SqlError| {
            self.engine.context.session.lock().warn(level, error.code, error.message);
        };
        ColumnConverter { strict, row, zone: self.zone, zero_dates: zeros, warn: &mut warn }
            .convert(value, column)
    }

    /// Converts the value that an UPDATE assigns to a column. NULL is not yet rejected for a NOT NULL column
    /// if a BEFORE UPDATE trigger may replace it.
    fn convert_assignment(
        &self,
        table: &TableDef,
        column: usize,
        value: Value,
        (row, strict): (usize, bool),
    ) -> SqlResult<Value> {
        if value.is_null() && has_before_trigger(table, TriggerEvent::Update) {
            return Ok(value);
        }
        let fitted = self.convert_value(value, &table.columns[column], row, strict);
        fitted.map_err(|error| error.qualify_json_column(&table.name))
    }

    /// Returns whether assigning NULL to a NOT NULL column stores the current time.
    fn is_null_current_time(&self, column: &ColumnDef) -> bool {
        matches!(column.ty, ColumnType::Timestamp(_))
            && !column.nullable
            && column.generated.is_none()
            && !self.engine.context.session.lock().variables.is_enabled("explicit_defaults_for_timestamp")
    }

    /// Returns the statement's start time as a value of type `ty`.
    fn now(&self, ty: &ColumnType) -> Value {
        current_time(ty, self.engine.context.session.lock().statement.start_micros, self.zone)
    }

    /// Returns the default value for a column that the row omits.
    fn default_value(&self, column: &ColumnDef, row: usize, strict: bool) -> SqlResult<Value> {
        match &column.default {
            Some(ColumnDefault::Literal(text)) => {
                self.convert_value(parse_default_literal(text, &column.ty), column, row, strict)
            }
            Some(ColumnDefault::CurrentTimestamp) => Ok(self.now(&column.ty)),
            // Default expressions may refer to other columns, so they are evaluated later.
            Some(ColumnDefault::Expression(_)) => Ok(Value::Null),
            Some(ColumnDefault::Null) if column.nullable => Ok(Value::Null),
            // A NOT NULL ENUM defaults to its first label, even in strict mode.
            None if matches!(column.ty, ColumnType::Enum { .. }) && !column.nullable => {
                Ok(implicit_default(&column.ty))
            }
            Some(ColumnDefault::Null) | None => {
                let fallback = if column.nullable { Value::Null } else { implicit_default(&column.ty) };
                self.fail_or_warn(SqlError::no_default(&column.name), strict, fallback)
            }
        }
    }

    /// Checks and writes one row, which a failure leaves unchanged. The changes of its triggers are not part of this.
    /// With IGNORE, a constraint violation becomes a warning, and `None` is returned.
    fn write_row<T>(&self, ignore: bool, body: impl FnOnce() -> SqlResult<T>) -> SqlResult<Option<T>> {
        // The caller rolls back the whole statement in this case.
        if !ignore && !is_in_stored_program() {
            return body().map(Some);
        }
        let mark = with_txn(&self.engine.slot, |txn| Ok(txn.savepoint()))?;
        body().map(Some).or_else(|error| {
            with_txn(&self.engine.slot, |txn| {
                txn.rollback_to(mark);
                Ok(())
            })?;
            if !ignore
                || !matches!(
                    error.code,
                    ER_BAD_NULL_ERROR
                        | ER_DUP_ENTRY
                        | ER_VIEW_CHECK_FAILED
                        | ER_ROW_IS_REFERENCED_2
                        | ER_NO_REFERENCED_ROW_2
                        | ER_NO_PARTITION_FOR_GIVEN_VALUE
                        | ER_ROW_DOES_NOT_MATCH_GIVEN_PARTITION_SET
                        | ER_CHECK_CONSTRAINT_VIOLATED
                )
            {
                return Err(error);
            }
            self.warn(error);
            Ok(None)
        })
    }

    /// Computes the row's generated columns and evaluates its CHECK constraints.
    pub(crate) fn apply_row_expressions(
        &self,
        table: &Arc<TableDef>,
        row: &mut [Value],
        number: usize,
        strict: bool,
    ) -> SqlResult<()> {
        self.with_row_expressions(table, |rules| {
            let Some(rules) = rules else { return Ok(()) };
            let shown = |row: &[Value]| row_in_time_zone(table, row, self.zone).into_owned();
            let mut fit = |value, column: &ColumnDef| self.convert_value(value, column, number, strict);
            rules.apply(self.engine, table, row, &shown, &mut fit)
        })
    }

    fn with_row_expressions<T>(
        &self,
        table: &Arc<TableDef>,
        body: impl FnOnce(Option<&RowExpressions>) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let cached = self.rules.borrow().get(&table.id).cloned();
        let rules = match cached {
            Some(rules) => rules,
            None => {
                let rules = RowExpressions::for_table(table, self.engine, self.catalog)?.map(Rc::new);
                self.rules.borrow_mut().insert(table.id, rules.clone());
                rules
            }
        };
        body(rules.as_deref())
    }

    /// Computes the virtual columns of `row` that a query reads as old values, and fails if one of them does.
    fn compute_columns_read_by(
        &self,
        query: &Query,
        table: &Arc<TableDef>,
        row: &mut [Value],
    ) -> SqlResult<()> {
        self.with_row_expressions(table, |rules| {
            query.binds.iter().try_for_each(|bind| match (bind, rules) {
                (BindParameterSource::Old(at), Some(rules)) if table.columns[*at].is_computed_on_read => {
                    rules.virtual_columns.compute(self.engine, *at, row)
                }
                _ => Ok(()),
            })
        })
    }

    /// Locks a row that the statement changes, and returns its latest version with all virtual columns.
    /// `reader` is a query that will read its values.
    fn read_old_row(
        &self,
        table: &Arc<TableDef>,
        key: &Key,
        reader: Option<&Query>,
    ) -> SqlResult<Option<Vec<Value>>> {
        let Some(mut row) = self.row_writer(table).read(key)? else { return Ok(None) };
        if table.computes_columns_on_read() {
            let computed = self.with_row_expressions(table, |rules| {
                Ok(rules.map_or(Ok(()), |rules| rules.virtual_columns.compute_all(self.engine, &mut row)))
            })?;
            // A row for which an expression fails can still be corrected or deleted, unless the value is read or
            // logged. A replica would stop at the expression.
            if !table.triggers.is_empty() || table.is_logged {
                computed?;
            } else if let (Err(_), Some(reader)) = (computed, reader) {
                self.compute_columns_read_by(reader, table, &mut row)?;
            }
        }
        Ok(Some(row))
    }

    /// Runs one of the queries of [`ViewOrPartitionChecks`] for a stored row.
    fn is_visible(&self, check: &Query, key: &Key) -> SqlResult<bool> {
        let values = BindValues { old: &[Value::Bytes(key.to_vec())], ..self.values };
        Ok(self.engine.query(check, values, false, &mut |_| Ok(()))? > 0)
    }

    /// Enforces WITH CHECK OPTION: a row written through a view must be visible in that view.
    fn enforce_view_check_option(&self, through: Option<&ViewOrPartitionChecks>, key: &Key) -> SqlResult<()> {
        let Some(ViewOrPartitionChecks { view, checks, is_partition_list: partitions }) = through else {
            return Ok(());
        };
        for check in checks {
            let shown = self.is_visible(check, key)?;
            if !shown && *partitions {
                return Err(SqlError::new(
                    ER_ROW_DOES_NOT_MATCH_GIVEN_PARTITION_SET,
                    "Found a row not matching the given partition set",
                ));
            }
            if !shown {
                let text = format!("CHECK OPTION failed '{}.{}'", view.database, view.table);
                return Err(SqlError::new(ER_VIEW_CHECK_FAILED, text));
            }
        }
        Ok(())
    }

    /// Advances the AUTO_INCREMENT counter past the value in a written row, and returns that value. Rejected
    /// rows do not advance the counter.
    fn advance_auto_increment(&self, table: &TableDef, row: &[Value]) -> Option<u64> {
        let value = auto_increment_value(&row[table.auto_increment_column()?])?;
        self.store.advance_auto_increment(table.id, value);
        Some(value)
    }

    /// Applies ON UPDATE CURRENT_TIMESTAMP to the columns that the statement does not assign.
    fn apply_on_update_timestamps(&self, table: &TableDef, assigned: &[usize], row: &mut [Value]) {
        for (position, column) in table.columns.iter().enumerate() {
            if column.on_update_now && !assigned.contains(&position) {
                row[position] = self.now(&column.ty);
            }
        }
    }
}

/// Returns a stored row as the variables of OLD or NEW, in which a TIMESTAMP is an instant.
fn trigger_variables(table: &TableDef, row: &[Value]) -> impl Iterator<Item = Value> {
    table.columns.iter().zip(row).map(|(column, value)| match (&column.ty, value.clone()) {
        (ColumnType::Timestamp(_), Value::Text(utc)) => Value::Text(with_utc_offset(utc)),
        (_, value) => value,
    })
}

/// Converts the TIMESTAMP columns of a stored row to the session's time zone, as [`unambiguous_timestamp`] does.
pub(crate) fn row_in_time_zone<'r>(
    table: &TableDef,
    row: &'r [Value],
    zone: SqlTimeZone,
) -> Cow<'r, [Value]> {
    let is_timestamp = |column: &ColumnDef| matches!(column.ty, ColumnType::Timestamp(_));
    if zone == SqlTimeZone::UTC || !table.columns.iter().any(is_timestamp) {
        return Cow::Borrowed(row);
    }
    let mut row = row.to_vec();
    for (column, value) in table.columns.iter().zip(&mut row).filter(|(column, _)| is_timestamp(column)) {
        if let Value::Text(text) = value {
            *text = unambiguous_timestamp(text, column.ty.decimals(), zone);
        }
    }
    Cow::Owned(row)
}

/// Converts microseconds since the Unix epoch to a value of type `ty` in the given time zone.
pub(crate) fn current_time(ty: &ColumnType, micros: i64, zone: SqlTimeZone) -> Value {
    let zone = if matches!(ty, ColumnType::Timestamp(_)) { SqlTimeZone::UTC } else { zone };
    let now = zone.utc_to_local(DateTime::from_micros(micros));
    let fsp = ty.decimals();
    // MySQL truncates the fraction of the current time instead of rounding it.
    let unit = 10_u32.pow(6 - u32::from(fsp.min(6)));
    let now = DateTime { micros: now.micros / unit * unit, ..now };
    Value::Text(if matches!(ty, ColumnType::Date) { now.format_date() } else { now.format(fsp) })
}

fn references_itself(table: &TableDef) -> bool {
    table.foreign_keys.iter().any(|key| key.parent_table == table.name)
}

fn has_before_trigger(table: &TableDef, event: TriggerEvent) -> bool {
    table.triggers.iter().any(|trigger| trigger.before && trigger.event == event)
}

/// Returns error 3105: a value was specified for a generated column.
fn generated_column_error(table: &TableDef, column: &ColumnDef) -> SqlError {
    let (column, table) = (&column.name, &table.name);
    let text =
        format!("The value specified for generated column '{column}' in table '{table}' is not allowed.");
    SqlError::new(ER_NON_DEFAULT_VALUE_FOR_GENERATED_COLUMN, text)
}

/// Returns the value that replaces NULL in a NOT NULL column outside strict mode.
pub(crate) fn null_replacement(column: &ColumnDef) -> Value {
    match column.ty {
        // NULL becomes the ENUM's empty error value. The first label is used only as the default for an
        // omitted column.
        ColumnType::Enum { ref labels, .. } => invalid_enum_value(labels).into(),
        _ => implicit_default(&column.ty),
    }
}

/// Returns error 1467: the AUTO_INCREMENT range is exhausted.
fn auto_increment_exhausted_error() -> SqlError {
    SqlError::new(ER_AUTOINC_READ_FAILED, "Failed to read auto-increment value from storage engine")
}

/// Returns whether two rows are stored identically. Zero and negative zero are not.
fn is_same_row(old: &[Value], new: &[Value]) -> bool {
    old.iter().zip(new).all(|pair| match pair {
        (Value::Double(old), Value::Double(new)) => old.to_bits() == new.to_bits(),
        (old, new) => old == new,
    })
}
