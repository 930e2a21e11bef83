//! Table rebuilds. The rows are copied in batches to a new table id while the old table stays readable, and
//! the copy then replaces it.

mod charset_differences;
mod mysql_equivalence;
mod row_order;

use std::sync::Arc;

use node_error_codes::ER_INVALID_USE_OF_NULL;
use node_sql_catalog::plan::Query;
use node_sql_parser::ast::SortColumn;
use node_sql_types::charset::Charset;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::{AllowedZeroDates, format_timestamp_in_zone, parse_datetime_prefix};
use node_sql_types::types::{ColumnType, StorageClass, Value};
use node_tables::column_conversion::{
    ColumnConverter, auto_increment_value, implicit_default, integer_value, parse_default_literal,
};
use node_tables::definition::TableDef;
use node_tables::encoding::decode_row;

use self::mysql_equivalence::RebuildComparison;
use self::row_order::RemainingRows;
pub(super) use self::row_order::requested_order;
use super::DdlExecutor;
use super::check_table::is_valid_for_type;
use crate::dml::{current_time, row_in_time_zone};
use crate::row_expressions::{RowExpressions, evaluate_on_row};
use crate::rows::RowWriter;
use crate::virtual_table::SharedTxnState;

/// Maximum number of conversion warnings kept during a table rebuild, which is the most that SHOW WARNINGS
/// returns.
const WARNINGS_MAX: usize = 1024;

impl DdlExecutor<'_> {
    /// Copies a table's rows to the id of `new`, converting them to that definition, and returns the row
    /// count. `zeros` says which zero dates are allowed.
    pub(super) fn copy_rows(
        &mut self,
        old: &TableDef,
        new: &TableDef,
        zeros: AllowedZeroDates,
        order: &[SortColumn],
    ) -> SqlResult<u64> {
        // Match columns by id, which survives a rename.
        let source = |column: &ColumnDef| old.columns.iter().position(|before| before.id == column.id);
        let sources: Vec<Option<usize>> = new.columns.iter().map(source).collect();
        let (old, new) = (&Arc::new(old.clone()), &Arc::new(new.clone()));
        let type_changes = new
            .columns
            .iter()
            .map(|column| self.plan_type_change(old, column))
            .collect::<SqlResult<Vec<_>>>()?;
        let rules = RowExpressions::for_table(new, self.engine, self.catalog)?;
        let mut remaining = RemainingRows::new(&self.catalog_session(), (old, new), order)?;
        let (mut number, mut comparison) = (0, RebuildComparison::new(old, new, &sources, self.strict));
        let zero_is_a_value = {
            let session = self.engine.context.session.lock();
            session.variables.sql_mode().contains(SqlMode::NO_AUTO_VALUE_ON_ZERO)
        };
        let mut largest = new.auto_increment.map_or(0, |next| i128::from(next.saturating_sub(1)));
        while let Some(rows) = remaining.read_batch(&self.catalog_session())? {
            let mut converted = Vec::with_capacity(rows.len());
            for (_, row) in rows {
                number += 1;
                let (row, warnings) = (decode_row(old, &row)?, self.warnings.borrow().len());
                let convert = |position: usize, column, type_change: &Option<Query>| {
                    let (value, mode) = (&row[position], (number, zeros));
                    match type_change {
                        Some(query) => self.coerce_changed_value(
                            evaluate_on_row(self.engine, query, &row_in_time_zone(old, &row, self.zone))?,
                            column,
                            mode,
                        ),
                        None => self.convert_column_value(&old.columns[position], column, value, mode),
                    }
                };
                let columns = new.columns.iter().zip(&sources).zip(&type_changes);
                let cells = columns.map(|((column, source), type_change)| match source {
                    Some(position) if column.auto_increment && !old.columns[*position].auto_increment => {
                        let before = &row[*position];
                        let value = if before.is_null() {
                            Value::Int(0)
                        } else {
                            convert(*position, column, type_change)?
                        };
                        let is_missing = before.is_null() || value == Value::Int(0) && !zero_is_a_value;
                        let value = if is_missing {
                            self.coerce_value(integer_value(largest + 1), column, (number, zeros))?
                        } else {
                            value
                        };
                        largest = largest.max(auto_increment_value(&value).unwrap_or(0).into());
                        Ok(value)
                    }
                    // Generated columns are computed below.
                    Some(_) if column.generated.is_some() => Ok(Value::Null),
                    Some(position) => convert(*position, column, type_change),
                    None if column.auto_increment => {
                        self.coerce_value(integer_value(largest + number as i128), column, (number, zeros))
                    }
                    None if column.generated.is_some() => Ok(Value::Null),
                    None => self.new_column_value(column, number),
                });
                let mut cells = cells.collect::<SqlResult<Vec<Value>>>()?;
                if let Some(rules) = &rules {
                    let shown = |row: &[Value]| row_in_time_zone(new, row, self.zone).into_owned();
                    let mut fit =
                        |value, column: &ColumnDef| self.coerce_value(value, column, (number, zeros));
                    for (position, column) in
                        new.columns.iter().enumerate().filter(|(position, _)| sources[*position].is_none())
                    {
                        if let Some(ColumnDefault::Expression(_)) = column.default {
                            cells[position] =
                                fit(rules.evaluate_default(self.engine, position, &shown(&cells))?, column)?;
                        }
                    }
                    rules.apply(self.engine, new, &mut cells, &shown, &mut fit)?;
                }
                comparison.add_row(&row, &cells, self.warnings.borrow().len() > warnings);
                self.warnings.borrow_mut().truncate(WARNINGS_MAX);
                converted.push(cells);
            }
            self.write_rows(new, &converted)?;
        }
        if let Some(logged) = &mut self.logged {
            logged.copied_rows = Some(comparison.verdict());
        }
        Ok(number as u64)
    }

    fn convert_column_value(
        &self,
        before: &ColumnDef,
        column: &ColumnDef,
        value: &Value,
        (row, zeros): (usize, AllowedZeroDates),
    ) -> SqlResult<Value> {
        if value.is_null() {
            return if column.nullable { Ok(Value::Null) } else { self.replace_null(column) };
        }
        let dated =
            matches!(column.ty, ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_));
        let may_be_refused =
            dated && zeros != AllowedZeroDates::ALL && parse_datetime_prefix(&value.text()).is_none();
        if before.ty == column.ty && !may_be_refused && is_valid_for_type(value, &column.ty) {
            return Ok(value.clone());
        }

        let value = match (&before.ty, value) {
            (ColumnType::Timestamp(fsp), Value::Text(text)) => {
                Value::Text(format_timestamp_in_zone(text, *fsp, self.zone))
            }
            // Converting to a binary type keeps the string's bytes in its old character set.
            (ty, Value::Text(text)) if column.ty.storage_class() == StorageClass::Blob => {
                let charset = ty.collation().and_then(|own| Charset::by_name(own.info().charset));
                charset
                    .map_or_else(|| value.clone(), |charset| Value::Bytes(charset.encode(text).into_owned()))
            }
            _ => value.clone(),
        };
        self.coerce_changed_value(value, column, (row, zeros))
    }

    /// Unlike INSERT, ALTER TABLE reads a string as a number for a BIT column.
    fn coerce_changed_value(
        &self,
        mut value: Value,
        column: &ColumnDef,
        mode: (usize, AllowedZeroDates),
    ) -> SqlResult<Value> {
        if matches!(column.ty, ColumnType::Bit(_))
            && matches!(value, Value::Text(_) | Value::Bytes(_) | Value::Double(_))
        {
            value =
                self.coerce_value(value, &ColumnDef::new(&column.name, ColumnType::BIGINT_UNSIGNED), mode)?;
        }
        self.coerce_value(value, column, mode)
    }

    fn coerce_value(
        &self,
        value: Value,
        column: &ColumnDef,
        (row, zeros): (usize, AllowedZeroDates),
    ) -> SqlResult<Value> {
        if value.is_null() && !column.nullable {
            return self.replace_null(column);
        }
        let mut warn = |level, error| match level {
            WarningLevel::Note => {}
            _ => self.warnings.borrow_mut().push(error),
        };
        ColumnConverter { strict: self.strict, row, zone: self.zone, zero_dates: zeros, warn: &mut warn }
            .convert(value, column)
    }

    fn replace_null(&self, column: &ColumnDef) -> SqlResult<Value> {
        if matches!(column.ty, ColumnType::Timestamp(_))
            && !self.engine.context.session.lock().variables.is_enabled("explicit_defaults_for_timestamp")
        {
            return Ok(current_time(&column.ty, self.now_micros, self.zone));
        }
        let error = SqlError::new(ER_INVALID_USE_OF_NULL, "Invalid use of NULL value");
        if self.strict {
            return Err(error);
        }
        self.warnings.borrow_mut().push(error);
        Ok(implicit_default(&column.ty))
    }

    /// Returns the value of a new column for existing rows.
    fn new_column_value(&self, column: &ColumnDef, row: usize) -> SqlResult<Value> {
        let value = match &column.default {
            Some(ColumnDefault::Literal(text)) => parse_default_literal(text, &column.ty),
            Some(ColumnDefault::CurrentTimestamp) => {
                return Ok(current_time(&column.ty, self.now_micros, self.zone));
            }
            // The expression may refer to other columns, so it is evaluated when the row is complete.
            Some(ColumnDefault::Expression(_)) => return Ok(Value::Null),
            Some(ColumnDefault::Null) | None if column.nullable => return Ok(Value::Null),
            Some(ColumnDefault::Null) | None => return Ok(implicit_default(&column.ty)),
        };
        self.coerce_value(value, column, (row, AllowedZeroDates::ALL))
    }

    pub(super) fn write_rows(&mut self, table: &TableDef, rows: &[Vec<Value>]) -> SqlResult<()> {
        self.catalog_session().owned_transaction(|txn| {
            let slot = SharedTxnState::default();
            slot.lock().txn = Some(txn);
            let writer = RowWriter {
                store: &**self.store,
                slot: &slot,
                table,
                wait: self.wait,
                is_upsert: true,
                logged_by: None,
            };
            let write =
                |row: &Vec<Value>| writer.insert(row, &|| Ok(()))?.map(drop).map_err(|found| found.error);
            rows.iter().try_for_each(write)?;
            let txn = slot.lock().txn.take().ok_or_else(|| SqlError::internal("no open transaction"))?;
            Ok((txn, ()))
        })
    }
}
