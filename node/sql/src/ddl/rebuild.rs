//! Changes of a table after which its rows are stored in another way: it is written anew under another number, in batches,
//! while the old one can be read, and then takes its place.

use std::sync::Arc;

use node_sql_catalog::catalog::{ColumnDef, Default as ColumnDefault, TableDef};
use node_sql_catalog::catalog_rows::{after, table_key};
use node_sql_catalog::context::Level;
use node_sql_catalog::convert::{Conversion, default_literal, implicit_default};
use node_sql_catalog::encoding::{ROW_INDEX, decode_row, index_range};
use node_sql_catalog::plan::TableName;
use node_sql_catalog::store::{Key, KeyRange, ReadMode};
use node_sql_types::charset::Charset;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::{ZeroDates, begin_of_datetime, in_zone};
use node_sql_types::types::{ColumnType, Storage, Value};

use super::check::has_type;
use super::{BATCH, DEADLOCK, Definer, RETRIES, definition};
use crate::change::{current_time, shown_row};
use crate::row_rules::RowRules;
use crate::rows::RowWriter;
use crate::table::SharedSlot;

/// Rows read or written at once have about so many bytes at most.
const BATCH_BYTES: usize = 4 << 20;
/// More are not kept: a session shows no more.
const WARNINGS_MAX: usize = 1024;

impl Definer<'_> {
    /// The definition as it is.
    pub(super) fn table_now(&mut self, name: &TableName) -> SqlResult<TableDef> {
        let key = table_key(&name.database, &name.table);
        self.transaction(|_, txn| definition(txn.get(&key, ReadMode::Present)?, name))
    }

    /// Writes a table's rows as another definition of it has them, under that one's number. Returns how many there are.
    /// `zeros`: the dates that they may have.
    pub(super) fn copy(&mut self, old: &TableDef, new: &TableDef, zeros: ZeroDates) -> SqlResult<u64> {
        // Columns keep their ids.
        let source = |column: &ColumnDef| old.columns.iter().position(|before| before.id == column.id);
        let sources: Vec<Option<usize>> = new.columns.iter().map(source).collect();
        let new = &Arc::new(new.clone());
        let rules = RowRules::of(new, self.engine, self.catalog)?;
        let (mut rest, mut batch, mut number) = (index_range(old.id, ROW_INDEX), 16, 0);
        let zero_is_a_value = {
            let session = self.engine.context.session.lock();
            session.variables.sql_mode().contains("NO_AUTO_VALUE_ON_ZERO")
        };
        let mut largest = 0;
        while let Some(rows) = self.some_rows(&mut rest, &mut batch)? {
            let mut converted = Vec::with_capacity(rows.len());
            for (_, row) in rows {
                number += 1;
                let row = decode_row(old, &row)?;
                let cells = new.columns.iter().zip(&sources).map(|(column, source)| match source {
                    Some(place) if column.auto_increment && !old.columns[*place].auto_increment => {
                        let before = &row[*place];
                        let value = match before {
                            Value::Null => Value::Int(0),
                            _ => self.converted(&old.columns[*place], column, before, (number, zeros))?,
                        };
                        let is_missing = before.is_null() || value == Value::Int(0) && !zero_is_a_value;
                        let value = if is_missing { Value::Int(largest + 1) } else { value };
                        if let Value::Int(value) = value {
                            largest = largest.max(value);
                        }
                        Ok(value)
                    }
                    // It is computed below.
                    Some(_) if column.generated.is_some() => Ok(Value::Null),
                    Some(place) => {
                        self.converted(&old.columns[*place], column, &row[*place], (number, zeros))
                    }
                    None if column.auto_increment => Ok(Value::Int(number as i64)),
                    None if column.generated.is_some() => Ok(Value::Null),
                    None => self.default_for(column, number),
                });
                let mut cells = cells.collect::<SqlResult<Vec<Value>>>()?;
                if let Some(rules) = &rules {
                    let shown = |row: &[Value]| shown_row(new, row, self.zone).into_owned();
                    let mut fit = |value, column: &ColumnDef| self.fitted(value, column, (number, zeros));
                    rules.apply(self.engine, new, &mut cells, &shown, &mut fit)?;
                }
                converted.push(cells);
            }
            self.write_rows(new, &converted)?;
        }
        Ok(number as u64)
    }

    /// The next rows of a range, fewer if they are long; `None` at its end.
    pub(super) fn some_rows(
        &mut self,
        rest: &mut KeyRange,
        batch: &mut usize,
    ) -> SqlResult<Option<Vec<(Key, bytes::Bytes)>>> {
        let rows = self.transaction(|_, txn| Ok(txn.scan(rest, false, *batch, ReadMode::Present)?))?;
        let Some((last, _)) = rows.last() else { return Ok(None) };
        rest.start = after(last);
        let bytes: usize = rows.iter().map(|(_, row)| row.len()).sum();
        let fit = BATCH_BYTES * rows.len() / bytes.max(1);
        *batch = (*batch * 4).min(fit).clamp(1, BATCH);
        Ok(Some(rows))
    }

    fn converted(
        &self,
        before: &ColumnDef,
        column: &ColumnDef,
        value: &Value,
        (row, zeros): (usize, ZeroDates),
    ) -> SqlResult<Value> {
        if value.is_null() {
            return if column.nullable { Ok(Value::Null) } else { self.instead_of_null(column) };
        }
        let dated =
            matches!(column.ty, ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_));
        let may_be_refused = dated && zeros != ZeroDates::ALL && begin_of_datetime(&value.text()).is_none();
        if before.ty == column.ty && !may_be_refused && has_type(value, &column.ty) {
            return Ok(value.clone());
        }
        let value = match (&before.ty, value) {
            (ColumnType::Timestamp(fsp), Value::Text(text)) => Value::Text(in_zone(text, *fsp, self.zone)),
            // The bytes that the text had.
            (ty, Value::Text(text)) if column.ty.storage() == Storage::Blob => {
                let charset = ty.collation().and_then(|own| Charset::by_name(own.info().charset));
                charset
                    .map_or_else(|| value.clone(), |charset| Value::Bytes(charset.encode(text).into_owned()))
            }
            _ => value.clone(),
        };
        self.fitted(value, column, (row, zeros))
    }

    fn fitted(&self, value: Value, column: &ColumnDef, (row, zeros): (usize, ZeroDates)) -> SqlResult<Value> {
        if value.is_null() && !column.nullable {
            return self.instead_of_null(column);
        }
        let mut warn = |level, error| match level {
            Level::Note => {}
            _ => self.note_misfit(error),
        };
        Conversion { strict: self.strict, row, zone: self.zone, zeros, warn: &mut warn }
            .convert(value, column)
    }

    fn note_misfit(&self, error: SqlError) {
        let mut warnings = self.warnings.borrow_mut();
        if warnings.len() < WARNINGS_MAX {
            warnings.push(error);
        }
    }

    fn instead_of_null(&self, column: &ColumnDef) -> SqlResult<Value> {
        let error = SqlError::new(1138, "Invalid use of NULL value");
        if self.strict {
            return Err(error);
        }
        self.note_misfit(error);
        Ok(implicit_default(&column.ty))
    }

    /// What a new column is in rows that are there.
    fn default_for(&self, column: &ColumnDef, row: usize) -> SqlResult<Value> {
        let value = match &column.default {
            Some(ColumnDefault::Literal(text)) => default_literal(text, &column.ty),
            Some(ColumnDefault::CurrentTimestamp) => {
                return Ok(current_time(&column.ty, self.now_micros, self.zone));
            }
            Some(ColumnDefault::Expression(text)) => self.engine.evaluate(text, self.catalog)?,
            Some(ColumnDefault::Null) | None if column.nullable => return Ok(Value::Null),
            Some(ColumnDefault::Null) | None => return Ok(implicit_default(&column.ty)),
        };
        self.fitted(value, column, (row, ZeroDates::ALL))
    }

    fn write_rows(&mut self, table: &TableDef, rows: &[Vec<Value>]) -> SqlResult<()> {
        let mut tries = 0;
        loop {
            let slot = SharedSlot::default();
            let mut txn = self.store.begin(self.options.clone());
            txn.begin_statement()?;
            slot.lock().txn = Some(txn);
            let writer = RowWriter { store: &**self.store, slot: &slot, table, wait: self.wait };
            let write = |row: &Vec<Value>| writer.insert(row)?.map(drop).map_err(|found| found.error);
            let written = rows.iter().try_for_each(write);
            let txn = slot.lock().txn.take();
            let result = match (written, txn) {
                (Ok(()), Some(txn)) => txn.commit().map_err(SqlError::from),
                (written, _) => written,
            };
            match result {
                Err(error) if error.code == DEADLOCK && tries < RETRIES => tries += 1,
                result => return result,
            }
        }
    }
}
