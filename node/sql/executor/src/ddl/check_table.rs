//! CHECK TABLE: verifies that a table's rows match its definition and that its indexes match its rows.
//!
//! The check reads one snapshot and takes no locks. For each kind of problem it reports the first affected
//! row and the total count. It also reports what an earlier release has left: old collation weights, and live keys
//! that are scheduled for deletion.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use node_error_codes::ER_NO_PARTITION_FOR_GIVEN_VALUE;
use node_sql_parser::referenced_column_names;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::{ColumnDef, TableName};
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::types::{ColumnType, StorageClass, Value};
use node_store_api::keys::{ROW_INDEX, index_range, key_after};
use node_store_api::row_store::{Isolation, Key, KeyRange, ReadMode, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{decode, table_key};
use node_tables::column_conversion::{ColumnConverter, invalid_enum_value};
use node_tables::definition::{IndexDef, TableDef, column_ordinals};
use node_tables::encoding::{decode_row, index_entries, row_key};

use super::collation_weights::text_links;
use super::upgrade::LEGACY_WEIGHTS_WARNING;
use super::{DdlExecutor, decode_table_definition};
use crate::dml::row_in_time_zone;
use crate::foreign_keys::{find_supporting_index, has_parent};
use crate::row_expressions::RowExpressions;
use crate::table_damage::TableDamage;

/// Number of keys read per scan.
const BATCH: usize = 256;

/// The problems found in one table, by description, each with its row count and first row.
#[derive(Default)]
struct CheckTableFindings(BTreeMap<String, (u64, String)>);

impl CheckTableFindings {
    fn add(&mut self, description: String, table: &TableDef, row: &[Value]) {
        self.0.entry(description).or_insert_with(|| (0, describe_row(table, row))).0 += 1;
    }

    fn messages(self) -> impl Iterator<Item = String> {
        self.0.into_iter().map(|(description, (count, first))| match count {
            1 => format!("{description}: row ({first})"),
            _ => format!("{description}: row ({first}) and {} more", count - 1),
        })
    }
}

/// The result of CHECK TABLE for one table.
pub(crate) struct CheckTableReport {
    pub(crate) corruption: Vec<String>,
    /// Problems that are not corruption: old weights, and rows without a parent row, which `foreign_key_checks = 0`
    /// allows.
    pub(crate) warnings: Vec<String>,
    /// If a foreign key links the table to one with other weights, the one of them that must be rebuilt.
    pub(crate) needs_rebuild: Option<TableName>,
}

impl CheckTableReport {
    /// Starts a report with the problems that the catalog shows.
    fn from_catalog(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<Self> {
        let corruption = TableDamage::find(txn, table)?.iter().map(TableDamage::describe).collect();
        let mut report = Self { corruption, warnings: Vec::new(), needs_rebuild: None };
        if table.has_legacy_weights() {
            report.warnings.push(LEGACY_WEIGHTS_WARNING.to_owned());
        }
        for link in text_links(txn, table, ReadMode::Snapshot)?.iter().filter(|link| link.is_mixed(table)) {
            report.warnings.push(format!(
                "Foreign key '{}' links it to table '{}.{}', which has other collation weights",
                link.key.name, link.other.database, link.other.name
            ));
            report.needs_rebuild = Some(link.legacy_side(table).table_name());
        }
        Ok(report)
    }
}

impl DdlExecutor<'_> {
    pub(crate) fn check_table(&self, name: &TableName) -> SqlResult<CheckTableReport> {
        let options =
            TxnOptions { isolation: Isolation::RepeatableRead, read_only: true, ..self.options.clone() };
        let mut txn = self.store.begin(options);
        txn.begin_statement()?;
        let txn = &mut *txn;
        let table = Arc::new(decode_table_definition(
            txn.get(&table_key(&name.database, &name.table), ReadMode::Snapshot)?,
            name,
        )?);
        let mut report = CheckTableReport::from_catalog(txn, &table)?;
        let rules = RowExpressions::for_table(&table, self.engine, self.catalog)?;
        let comparable = comparable_generated_columns(&table)?;
        // Skip indexes in an older release's sort order; they are not used until they are rebuilt.
        let indexes =
            table.indexes.iter().filter(|index| !index.primary && table.has_current_sort_order(index));
        let mut indexes: Vec<(&IndexDef, u64)> = indexes.map(|index| (index, 0)).collect();
        let parents = resolve_foreign_keys(txn, &table)?;
        let (mut findings, mut orphans) = (CheckTableFindings::default(), CheckTableFindings::default());
        let mut rest = Some(index_range(table.id, ROW_INDEX));
        while let Some(rows) = self.next_batch(txn, &mut rest)? {
            for (key, bytes) in rows {
                let mut row = decode_row(&table, &bytes)?;
                if let Some(rules) = &rules {
                    rules.virtual_columns.compute_all(self.engine, &mut row)?;
                }
                let mut found = check_columns(&table, &key, &row);
                found.extend(
                    rules
                        .as_ref()
                        .and_then(|rules| self.check_row_expressions(&table, rules, &comparable, &row)),
                );
                for (index, entries) in &mut indexes {
                    found.extend(check_index_entries(txn, &table, index, (&key, &row), entries)?);
                }
                found.into_iter().for_each(|fault| findings.add(fault, &table, &row));
                for parent in &parents {
                    if parent.is_parent_missing(txn, &row)? {
                        orphans.add(
                            format!("Foreign key '{}' has no parent row", parent.constraint),
                            &table,
                            &row,
                        );
                    }
                }
            }
        }
        report.corruption.extend(findings.messages());
        report.warnings.extend(orphans.messages());
        for (index, expected) in indexes {
            let (mut rest, mut stored) = (Some(index_range(table.id, index.id)), 0);
            while let Some(entries) = self.next_batch(txn, &mut rest)? {
                stored += entries.len() as u64;
            }
            if stored > expected {
                report.corruption.push(format!(
                    "Index '{}' has entries that belong to no row: {}",
                    index.name,
                    stored - expected
                ));
            }
        }
        Ok(report)
    }

    fn next_batch(
        &self,
        txn: &mut dyn StoreTxn,
        rest: &mut Option<KeyRange>,
    ) -> SqlResult<Option<Vec<(Key, Bytes)>>> {
        self.check_not_killed()?;
        let Some(range) = rest.take() else { return Ok(None) };
        let rows = txn.scan(&range, false, BATCH, ReadMode::Snapshot)?;
        *rest = rows
            .last()
            .filter(|_| rows.len() == BATCH)
            .map(|(last, _)| KeyRange { start: key_after(last), ..range });
        Ok(Some(rows))
    }

    /// Reports a violated CHECK constraint, a row without a partition, or a generated column that differs
    /// from its expression.
    fn check_row_expressions(
        &self,
        table: &TableDef,
        rules: &RowExpressions,
        comparable: &[usize],
        row: &[Value],
    ) -> Option<String> {
        let mut computed = row.to_vec();
        let shown = |row: &[Value]| row_in_time_zone(table, row, self.zone).into_owned();
        let mut fit = |value, column: &ColumnDef| {
            ColumnConverter {
                strict: false,
                row: 1,
                zone: self.zone,
                zero_dates: AllowedZeroDates::ALL,
                warn: &mut |_, _| {},
            }
            .convert(value, column)
        };
        if let Err(error) = rules.apply(self.engine, table, &mut computed, &shown, &mut fit) {
            return Some(match error.code {
                // MySQL's message includes the value, but all such rows count as one kind of problem.
                ER_NO_PARTITION_FOR_GIVEN_VALUE => "The table has no partition".to_owned(),
                _ => error.message.trim_end_matches('.').to_owned(),
            });
        }
        let differs = comparable
            .iter()
            .find(|position| computed[**position] != row[**position] && !computed[**position].is_null())?;
        Some(format!("Generated column '{}' differs from its expression", table.columns[*differs].name))
    }
}

/// Returns the generated columns whose values do not depend on the time zone of the session that wrote the
/// row.
fn comparable_generated_columns(table: &TableDef) -> SqlResult<Vec<usize>> {
    let mut zoned: Vec<bool> =
        table.columns.iter().map(|column| matches!(column.ty, ColumnType::Timestamp(_))).collect();
    let mut comparable = Vec::new();
    for (position, column) in table.columns.iter().enumerate() {
        let Some(generated) = &column.generated else { continue };
        let sources = referenced_column_names(&generated.expression)?;
        zoned[position] |= sources.iter().filter_map(|name| table.column(name)).any(|source| zoned[source]);
        if !zoned[position] {
            comparable.push(position);
        }
    }
    Ok(comparable)
}

fn check_columns(table: &TableDef, key: &Key, row: &[Value]) -> Vec<String> {
    let mut findings = Vec::new();
    for (column, value) in table.columns.iter().zip(row) {
        if value.is_null() && !column.nullable {
            findings.push(format!("Column '{}' is NULL", column.name));
        } else if !is_valid_for_type(value, &column.ty) {
            findings.push(format!("Column '{}' has a value that its type does not allow", column.name));
        }
    }
    if table
        .primary()
        .is_some_and(|primary| table.has_current_sort_order(primary) && row_key(table, primary, row) != *key)
    {
        findings.push("Not stored under its primary key".to_owned());
    }
    findings
}

/// Looks up the row's entries in an index and adds the number of correct ones to `entries`.
fn check_index_entries(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    index: &IndexDef,
    (key, row): (&Key, &[Value]),
    entries: &mut u64,
) -> SqlResult<Option<String>> {
    let mut fault = None;
    for entry in index_entries(table, index, row, key) {
        match txn.get(&entry.key, ReadMode::Snapshot)? {
            Some(target) if target == *key => *entries += 1,
            Some(_) if entry.unique => {
                fault = Some(format!("Unique index '{}' has the same value for another row", index.name))
            }
            _ => fault = Some(format!("Index '{}' has no entry", index.name)),
        }
    }
    Ok(fault)
}

/// A foreign key, resolved to its parent table and index.
struct ResolvedForeignKey {
    constraint: String,
    /// The referencing columns of the child table.
    columns: Vec<usize>,
    table: TableDef,
    index: IndexDef,
}

impl ResolvedForeignKey {
    fn is_parent_missing(&self, txn: &mut dyn StoreTxn, row: &[Value]) -> SqlResult<bool> {
        let values: Vec<Value> = self.columns.iter().map(|column| row[*column].clone()).collect();
        Ok(!values.iter().any(Value::is_null)
            && !has_parent(txn, &self.table, &self.index, &values, ReadMode::Snapshot)?)
    }
}

/// Resolves a table's foreign keys, skipping those whose parent does not exist or has no usable index.
fn resolve_foreign_keys(txn: &mut dyn StoreTxn, child: &TableDef) -> SqlResult<Vec<ResolvedForeignKey>> {
    let mut parents = Vec::new();
    for key in &child.foreign_keys {
        let Some(row) = txn.get(&table_key(&key.parent_database, &key.parent_table), ReadMode::Snapshot)?
        else {
            continue;
        };
        let table: TableDef = decode(&row)?;
        let index = find_supporting_index(&table, &column_ordinals(&table, &key.parent_columns))
            .filter(|index| table.has_current_sort_order(index));
        if let Some(index) = index.cloned() {
            parents.push(ResolvedForeignKey {
                constraint: key.name.clone(),
                columns: column_ordinals(child, &key.columns),
                table,
                index,
            });
        }
    }
    Ok(parents)
}

/// Formats the row's primary key, or its first columns, for a message.
pub(super) fn describe_row(table: &TableDef, row: &[Value]) -> String {
    const COLUMNS_MAX: usize = 4;
    const CHARACTERS_MAX: usize = 40;
    let columns = table.primary().map_or_else(|| (0..row.len()).collect(), |primary| primary.columns.clone());
    let shown = |position: &usize| {
        let value: String =
            row[*position].display().as_deref().unwrap_or("NULL").chars().take(CHARACTERS_MAX).collect();
        format!("{} = {value}", table.columns[*position].name)
    };
    columns.iter().take(COLUMNS_MAX).map(shown).collect::<Vec<_>>().join(", ")
}

/// Returns whether a column of type `ty` can hold the value. Returns true when in doubt, so that CHECK TABLE
/// reports only values that ALTER TABLE ... FORCE would convert.
pub(super) fn is_valid_for_type(value: &Value, ty: &ColumnType) -> bool {
    match (ty, value) {
        (_, Value::Null) => true,
        (ColumnType::Int { kind, unsigned, .. }, _) => {
            let (low, high) = kind.range(*unsigned);
            let number = match value {
                Value::Int(number) => Some(i128::from(*number)),
                Value::UInt(number) => Some(i128::from(*number)),
                Value::Text(digits) if ty.can_exceed_i64() => {
                    digits.parse().ok().filter(|number| *number > i128::from(i64::MAX))
                }
                _ => None,
            };
            number.is_some_and(|number| (low..=high).contains(&number))
        }
        (ColumnType::Char { length, .. } | ColumnType::VarChar { length, .. }, Value::Text(text)) => {
            text.len() <= *length as usize || text.chars().count() <= *length as usize
        }
        (ColumnType::Binary(length) | ColumnType::VarBinary(length), Value::Bytes(bytes)) => {
            bytes.len() <= *length as usize
        }
        (ColumnType::Enum { labels, .. }, Value::Text(text)) => {
            labels.contains(text) || text == invalid_enum_value(labels)
        }
        (ColumnType::Decimal { precision, scale, .. }, Value::Text(text)) => {
            let integer_part = text.split('.').next().unwrap_or_default().trim_start_matches(['-', '0']);
            integer_part.bytes().all(|digit| digit.is_ascii_digit())
                && integer_part.len() <= usize::from(precision.saturating_sub(*scale))
        }
        _ => match ty.storage_class() {
            StorageClass::Integer => ty.can_exceed_i64() || matches!(value, Value::Int(_) | Value::UInt(_)),
            StorageClass::Real => matches!(value, Value::Double(_)),
            StorageClass::Decimal | StorageClass::Text => matches!(value, Value::Text(_)),
            StorageClass::Blob => matches!(value, Value::Bytes(_)),
        },
    }
}
