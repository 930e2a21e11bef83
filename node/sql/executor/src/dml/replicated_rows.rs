//! Applies the row changes of a source. Triggers do not run, because the source has logged their changes. Cascades
//! do, because it has not.

use std::sync::Arc;

use node_error_codes::ER_KEY_NOT_FOUND;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::Value;
use node_store_api::keys::{ROW_INDEX, index_range, key_after};
use node_store_api::row_store::{Key, KeyRange, ReadMode};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::{decode_row, index_entry, row_key};

use super::insert::InsertState;
use super::update::RowUpdate;
use super::{DmlExecutor, references_itself};
use crate::replication::source_table::{RowImage, SourceTable};
use crate::rows::with_txn;

const SCAN_BATCH_ROWS: usize = 64;

impl DmlExecutor<'_> {
    /// Inserts, updates or deletes one row. `last_found` is where a search without a key continues: the rows of an
    /// event are usually in the table's order.
    pub(crate) fn apply_replicated_row(
        &self,
        source: &SourceTable,
        (before, after): (Option<RowImage>, Option<RowImage>),
        last_found: &mut Option<Key>,
    ) -> SqlResult<()> {
        let table = &source.table;
        let Some(before) = before else {
            return self.insert_replicated_row(table, after.unwrap_or_default());
        };
        let missing = || SqlError::new(ER_KEY_NOT_FOUND, format!("Can't find record in '{}'", table.name));
        let key = self.find_replicated_row(table, &before, last_found)?.ok_or_else(missing)?;
        let old = self.read_old_row(table, &key, None)?.ok_or_else(missing)?;
        let Some(after) = after else {
            self.row_writer(table).delete(&key, &old)?;
            return self.apply_referential_actions(table, (&key, &old), None, &[]);
        };
        let mut new: Vec<_> =
            after.into_iter().zip(&old).map(|(new, old)| new.unwrap_or_else(|| old.clone())).collect();
        self.complete_replicated_row(table, &mut new, |position| source.has_column(position))?;
        let change = RowUpdate {
            table,
            columns: &[],
            write_filter: None,
            always_writes: false,
            is_upsert: false,
            ignore: false,
            number: 1,
        };
        self.store_updated_row(&change, (&key, &old), &new)
    }

    fn insert_replicated_row(&self, table: &Arc<TableDef>, image: RowImage) -> SqlResult<()> {
        let (mut row, mut computed, mut missing) = (Vec::with_capacity(image.len()), Vec::new(), Vec::new());
        for (position, (value, column)) in image.into_iter().zip(&table.columns).enumerate() {
            missing.extend(value.is_none().then_some(position));
            if value.is_none() && matches!(column.default, Some(ColumnDefault::Expression(_))) {
                computed.push(position);
            }
            row.push(match value {
                Some(value) => value,
                None if column.generated.is_some() => Value::Null,
                None if column.auto_increment => {
                    self.auto_increment(table, column, None, true, &mut InsertState::default())?
                }
                None => self.default_value(column, 1, false)?,
            });
        }
        for position in computed {
            let value = self.with_row_expressions(table, |rules| {
                rules.map_or(Ok(Value::Null), |rules| rules.evaluate_default(self.engine, position, &row))
            })?;
            row[position] = self.convert_value(value, &table.columns[position], 1, true)?;
        }
        self.complete_replicated_row(table, &mut row, |position| !missing.contains(&position))?;
        // A row may be its own parent through a non-unique index, whose entry is written last.
        let check_parents = |is_late| match references_itself(table) == is_late {
            true => self.check_parents(table, None, &row),
            false => Ok(()),
        };
        self.row_writer(table)
            .insert(&row, &|| check_parents(false))?
            .map_err(|duplicate| duplicate.error)?;
        self.advance_auto_increment(table, &row);
        check_parents(true)
    }

    /// Computes the generated columns and checks the row. A stored column keeps the source's value, which may depend
    /// on settings that the log does not have, such as the time zone.
    fn complete_replicated_row(
        &self,
        table: &Arc<TableDef>,
        row: &mut [Value],
        is_from_source: impl Fn(usize) -> bool,
    ) -> SqlResult<()> {
        let is_computed = |position: usize| {
            table.columns[position]
                .generated
                .as_ref()
                .is_some_and(|by| !by.stored || !is_from_source(position))
        };
        for (position, (column, value)) in table.columns.iter().zip(&*row).enumerate() {
            if value.is_null() && !column.nullable && !is_computed(position) {
                return Err(SqlError::not_null(&column.name));
            }
        }
        self.with_row_expressions(table, |rules| {
            let Some(rules) = rules else { return Ok(()) };
            // The source may have written the row outside strict mode.
            let mut convert = |value, column: &ColumnDef| self.convert_value(value, column, 1, false);
            rules.compute_generated_columns(
                self.engine,
                table,
                row,
                &<[Value]>::to_vec,
                &mut convert,
                is_computed,
            )?;
            rules.check_row(self.engine, row, &<[Value]>::to_vec)
        })
    }

    /// Finds a row by a unique key, or else by all the values of its image.
    fn find_replicated_row(
        &self,
        table: &Arc<TableDef>,
        image: &RowImage,
        last_found: &mut Option<Key>,
    ) -> SqlResult<Option<Key>> {
        let is_usable = |index: &&IndexDef| {
            let has_value = |column: &usize| image[*column].as_ref().is_some_and(|value| !value.is_null());
            (index.primary || index.unique) && index.columns.iter().all(has_value)
        };
        if let Some(index) = table.primary().into_iter().chain(&table.indexes).find(is_usable) {
            let is_in_key = |position| index.columns.contains(&position);
            let values = image.iter().enumerate().map(|(at, value)| value.as_ref().filter(|_| is_in_key(at)));
            let row: Vec<_> = values.map(|value| value.cloned().unwrap_or(Value::Null)).collect();
            if index.primary {
                return Ok(Some(row_key(table, index, &row)));
            }
            let entry = index_entry(table, index, &row, &Key::new());
            return with_txn(&self.engine.slot, |txn| txn.get(&entry.key, ReadMode::Update));
        }
        if image
            .iter()
            .zip(&table.columns)
            .all(|(value, column)| value.is_none() || column.generated.is_some())
        {
            return Ok(None);
        }
        let all = index_range(table.id, ROW_INDEX);
        let middle = last_found.as_ref().map_or_else(|| all.start.clone(), key_after);
        *last_found =
            match self.scan_for_image(table, image, KeyRange { start: middle.clone(), end: all.end })? {
                None => {
                    self.scan_for_image(table, image, KeyRange { start: all.start, end: Some(middle) })?
                }
                found => found,
            };
        Ok(last_found.clone())
    }

    fn scan_for_image(
        &self,
        table: &TableDef,
        image: &RowImage,
        mut range: KeyRange,
    ) -> SqlResult<Option<Key>> {
        loop {
            self.engine.context.session.lock().kill.check()?;
            let rows = with_txn(&self.engine.slot, |txn| {
                txn.scan(&range, false, SCAN_BATCH_ROWS, ReadMode::Latest)
            })?;
            let Some((last, _)) = rows.last() else { return Ok(None) };
            range.start = key_after(last);
            for (key, row) in rows {
                let row = decode_row(table, &row)?;
                // An import computes the generated columns again.
                if image.iter().zip(&row).zip(&table.columns).all(|((wanted, value), column)| {
                    column.generated.is_some() || wanted.as_ref().is_none_or(|wanted| wanted == value)
                }) {
                    return Ok(Some(key));
                }
            }
        }
    }
}
