//! CHECK TABLE: whether a table's rows agree with its definition, and its indexes with its rows.
//!
//! The check reads one snapshot and takes no locks. It reports the first row with each kind of fault, and how many there are.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_sql_catalog::catalog::{ColumnDef, IndexDef, TableDef, places};
use node_sql_catalog::catalog_rows::{after, decode, table_key};
use node_sql_catalog::convert::{Conversion, no_member};
use node_sql_catalog::encoding::{ROW_INDEX, decode_row, index_entries, index_range, row_key};
use node_sql_catalog::plan::TableName;
use node_sql_catalog::store::{Isolation, Key, KeyRange, ReadMode, StoreTxn, TxnOptions};
use node_sql_frontend::columns_of_expression;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::ZeroDates;
use node_sql_types::types::{ColumnType, Storage, Value};

use super::{Definer, definition};
use crate::change::shown_row;
use crate::foreign::{has_parent, index_of};
use crate::row_rules::RowRules;

/// Keys read at a time.
const BATCH: usize = 256;

/// The faults of one table, by description: how many rows have each, and the first of them.
#[derive(Default)]
struct Faults(BTreeMap<String, (u64, String)>);

impl Faults {
    fn add(&mut self, description: String, table: &TableDef, row: &[Value]) {
        self.0.entry(description).or_insert_with(|| (0, identify(table, row))).0 += 1;
    }

    fn messages(self) -> impl Iterator<Item = String> {
        self.0.into_iter().map(|(description, (count, first))| match count {
            1 => format!("{description}: row ({first})"),
            _ => format!("{description}: row ({first}) and {} more", count - 1),
        })
    }
}

/// What CHECK TABLE has found.
pub(crate) struct CheckReport {
    pub(crate) corruption: Vec<String>,
    /// Rows without a parent. They are not corruption: `foreign_key_checks = 0` allows them.
    pub(crate) orphans: Vec<String>,
}

impl Definer<'_> {
    pub(crate) fn check_table(&self, name: &TableName) -> SqlResult<CheckReport> {
        let options =
            TxnOptions { isolation: Isolation::RepeatableRead, read_only: true, ..self.options.clone() };
        let mut txn = self.store.begin(options);
        txn.begin_statement()?;
        let txn = &mut *txn;
        let table = Arc::new(definition(
            txn.get(&table_key(&name.database, &name.table), ReadMode::Snapshot)?,
            name,
        )?);
        let rules = RowRules::of(&table, self.engine, self.catalog)?;
        let comparable = comparable_generated_columns(&table)?;
        // An index that a release has sorted in another order is not used until it has been rebuilt.
        let indexes = table.indexes.iter().filter(|index| !index.primary && table.is_current(index));
        let mut indexes: Vec<(&IndexDef, u64)> = indexes.map(|index| (index, 0)).collect();
        let parents = parents_of(txn, &table)?;
        let (mut faults, mut orphans) = (Faults::default(), Faults::default());
        let mut rest = Some(index_range(table.id, ROW_INDEX));
        while let Some(rows) = self.next_batch(txn, &mut rest)? {
            for (key, bytes) in rows {
                let row = decode_row(&table, &bytes)?;
                let mut found = column_faults(&table, &key, &row);
                found.extend(
                    rules.as_ref().and_then(|rules| self.rule_fault(&table, rules, &comparable, &row)),
                );
                for (index, entries) in &mut indexes {
                    found.extend(index_fault(txn, &table, index, (&key, &row), entries)?);
                }
                found.into_iter().for_each(|fault| faults.add(fault, &table, &row));
                for parent in &parents {
                    if parent.is_missing(txn, &row)? {
                        orphans.add(
                            format!("Foreign key '{}' has no parent row", parent.constraint),
                            &table,
                            &row,
                        );
                    }
                }
            }
        }
        let mut corruption: Vec<String> = faults.messages().collect();
        for (index, expected) in indexes {
            let (mut rest, mut stored) = (Some(index_range(table.id, index.id)), 0);
            while let Some(entries) = self.next_batch(txn, &mut rest)? {
                stored += entries.len() as u64;
            }
            if stored > expected {
                corruption.push(format!(
                    "Index '{}' has entries that belong to no row: {}",
                    index.name,
                    stored - expected
                ));
            }
        }
        Ok(CheckReport { corruption, orphans: orphans.messages().collect() })
    }

    fn next_batch(
        &self,
        txn: &mut dyn StoreTxn,
        rest: &mut Option<KeyRange>,
    ) -> SqlResult<Option<Vec<(Key, Bytes)>>> {
        if self.options.killed.load(Ordering::Relaxed) {
            return Err(SqlError::interrupted());
        }
        let Some(range) = rest.take() else { return Ok(None) };
        let rows = txn.scan(&range, false, BATCH, ReadMode::Snapshot)?;
        *rest = rows
            .last()
            .filter(|_| rows.len() == BATCH)
            .map(|(last, _)| KeyRange { start: after(last), ..range });
        Ok(Some(rows))
    }

    /// A violated CHECK constraint, a row without a partition, or a generated column with another value than its expression.
    fn rule_fault(
        &self,
        table: &TableDef,
        rules: &RowRules,
        comparable: &[usize],
        row: &[Value],
    ) -> Option<String> {
        let mut computed = row.to_vec();
        let shown = |row: &[Value]| shown_row(table, row, self.zone).into_owned();
        let mut fit = |value, column: &ColumnDef| {
            Conversion { strict: false, row: 1, zone: self.zone, zeros: ZeroDates::ALL, warn: &mut |_, _| {} }
                .convert(value, column)
        };
        if let Err(error) = rules.apply(self.engine, table, &mut computed, &shown, &mut fit) {
            return Some(match error.code {
                NO_PARTITION => "The table has no partition".to_owned(),
                _ => error.message.trim_end_matches('.').to_owned(),
            });
        }
        let differs = comparable
            .iter()
            .find(|place| computed[**place] != row[**place] && !computed[**place].is_null())?;
        Some(format!("Generated column '{}' differs from its expression", table.columns[*differs].name))
    }
}

/// This error names the row's value, and faults are counted by their description.
const NO_PARTITION: u16 = 1526;

/// Generated columns whose values do not depend on the time zone of the session that wrote the row.
fn comparable_generated_columns(table: &TableDef) -> SqlResult<Vec<usize>> {
    let mut zoned: Vec<bool> =
        table.columns.iter().map(|column| matches!(column.ty, ColumnType::Timestamp(_))).collect();
    let mut comparable = Vec::new();
    for (place, column) in table.columns.iter().enumerate() {
        let Some(generated) = &column.generated else { continue };
        let sources = columns_of_expression(&generated.expression)?;
        zoned[place] |= sources.iter().filter_map(|name| table.column(name)).any(|source| zoned[source]);
        if !zoned[place] {
            comparable.push(place);
        }
    }
    Ok(comparable)
}

fn column_faults(table: &TableDef, key: &Key, row: &[Value]) -> Vec<String> {
    let mut faults = Vec::new();
    for (column, value) in table.columns.iter().zip(row) {
        if value.is_null() && !column.nullable {
            faults.push(format!("Column '{}' is NULL", column.name));
        } else if !has_type(value, &column.ty) {
            faults.push(format!("Column '{}' has a value that its type does not allow", column.name));
        }
    }
    if table
        .primary()
        .is_some_and(|primary| table.is_current(primary) && row_key(table, primary, row) != *key)
    {
        faults.push("Not stored under its primary key".to_owned());
    }
    faults
}

/// Looks up the row's entries in an index, and counts those that are right in `entries`.
fn index_fault(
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

/// The table that a foreign key refers to.
struct Parent {
    constraint: String,
    /// The child's columns.
    columns: Vec<usize>,
    table: TableDef,
    index: IndexDef,
}

impl Parent {
    fn is_missing(&self, txn: &mut dyn StoreTxn, row: &[Value]) -> SqlResult<bool> {
        let values: Vec<Value> = self.columns.iter().map(|column| row[*column].clone()).collect();
        Ok(!values.iter().any(Value::is_null)
            && !has_parent(txn, &self.table, &self.index, &values, ReadMode::Snapshot)?)
    }
}

/// Parents that do not exist, or have no usable index, are left out.
fn parents_of(txn: &mut dyn StoreTxn, child: &TableDef) -> SqlResult<Vec<Parent>> {
    let mut parents = Vec::new();
    for key in &child.foreign_keys {
        let Some(row) = txn.get(&table_key(&key.parent_database, &key.parent_table), ReadMode::Snapshot)?
        else {
            continue;
        };
        let table: TableDef = decode(&row)?;
        let index =
            index_of(&table, &places(&table, &key.parent_columns)).filter(|index| table.is_current(index));
        if let Some(index) = index.cloned() {
            parents.push(Parent {
                constraint: key.name.clone(),
                columns: places(child, &key.columns),
                table,
                index,
            });
        }
    }
    Ok(parents)
}

/// The row's primary key, or its first columns, short enough for a message.
fn identify(table: &TableDef, row: &[Value]) -> String {
    const COLUMNS_MAX: usize = 4;
    const CHARACTERS_MAX: usize = 40;
    let columns = table.primary().map_or_else(|| (0..row.len()).collect(), |primary| primary.columns.clone());
    let shown = |place: &usize| {
        let value: String =
            row[*place].display().as_deref().unwrap_or("NULL").chars().take(CHARACTERS_MAX).collect();
        format!("{} = {value}", table.columns[*place].name)
    };
    columns.iter().take(COLUMNS_MAX).map(shown).collect::<Vec<_>>().join(", ")
}

/// Whether a column of this type can have stored the value. When in doubt it can: ALTER TABLE … FORCE converts the others.
pub(super) fn has_type(value: &Value, ty: &ColumnType) -> bool {
    match (ty, value) {
        (_, Value::Null) => true,
        (ColumnType::Int { kind, unsigned, .. }, _) => {
            let (low, high) = kind.range(*unsigned);
            let number = match value {
                Value::Int(number) => Some(i128::from(*number)),
                Value::UInt(number) => Some(i128::from(*number)),
                Value::Text(digits) if ty.is_wide() => {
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
            labels.contains(text) || text == no_member(labels)
        }
        (ColumnType::Decimal { precision, scale, .. }, Value::Text(text)) => {
            let whole = text.split('.').next().unwrap_or_default().trim_start_matches(['-', '0']);
            whole.bytes().all(|digit| digit.is_ascii_digit())
                && whole.len() <= usize::from(precision.saturating_sub(*scale))
        }
        _ => match ty.storage() {
            Storage::Integer => ty.is_wide() || matches!(value, Value::Int(_) | Value::UInt(_)),
            Storage::Real => matches!(value, Value::Double(_)),
            Storage::Decimal | Storage::Text => matches!(value, Value::Text(_)),
            Storage::Blob => matches!(value, Value::Bytes(_)),
        },
    }
}
