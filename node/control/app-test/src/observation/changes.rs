//! The rows that a run has inserted, updated and deleted.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use jiff::Timestamp;
use node_sql_types::schema::TableName;

use crate::observation::data::{Column, ColumnKind, StoredRow, Table, Tables};
use crate::observation::outline::outline;

/// Replaces the current time in a numeric column of a request's changes.
pub(crate) const CURRENT_UNIX_TIME: &str = "1000000000";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    Inserted,
    Updated,
    Deleted,
}

impl Change {
    pub(crate) const ALL: [Self; 3] = [Self::Inserted, Self::Updated, Self::Deleted];
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cell {
    Null,
    /// An update has left this column alone. Primary keys always have their value.
    Unchanged,
    Value(String),
}

pub(crate) type Row = Vec<Cell>;

/// A row with the names of its table and its columns. It lacks the cells that an update has left alone.
#[derive(Clone, Debug)]
pub(crate) struct ChangedRow {
    pub(crate) table: String,
    pub(crate) change: Change,
    pub(crate) cells: Vec<(Column, Cell)>,
}

impl ChangedRow {
    pub(crate) fn into_key(mut self) -> Self {
        self.cells.retain(|(column, _)| column.is_primary);
        self
    }
}

#[derive(Clone)]
pub(crate) struct TableChanges {
    pub(crate) columns: Vec<Column>,
    /// By [`Change`].
    pub(crate) rows: [Vec<Row>; 3],
    /// The number of rows and each column's sum before the run.
    pub(crate) initial_rows: usize,
    pub(crate) initial_sums: Vec<f64>,
    pub(crate) added_sums: Vec<f64>,
}

/// Has every table that exists after the run.
#[derive(Clone, Default)]
pub(crate) struct Changes(pub(crate) BTreeMap<TableName, TableChanges>);

fn number(value: &Option<String>) -> f64 {
    value.as_ref().and_then(|text| text.parse().ok()).unwrap_or(0.0)
}

/// Hides the rounding errors of binary floating point.
pub(crate) fn round(number: f64) -> f64 {
    (number * 1e6).round() / 1e6 + 0.0
}

fn to_cell(value: &Option<String>) -> Cell {
    value.clone().map_or(Cell::Null, Cell::Value)
}

impl Changes {
    /// With `is_relative`, an updated number appears as its difference, because the runs start from different data.
    pub(crate) fn between(before: &Tables, after: &Tables, is_relative: bool, run_start: Timestamp) -> Self {
        let compare = |(name, table): (&TableName, &std::sync::Arc<Table>)| {
            let old = before.get(name).filter(|old| old.columns == table.columns);
            let changes = TableChanges::between(old.map_or(&[], |old| &old.rows), table, is_relative);
            (name.clone(), changes.with_outlines(run_start))
        };
        Self(after.iter().map(compare).collect())
    }

    pub(crate) fn changed_tables(&self) -> BTreeSet<TableName> {
        let changed = self.0.iter().filter(|(_, table)| table.rows.iter().any(|rows| !rows.is_empty()));
        changed.map(|(name, _)| name.clone()).collect()
    }

    /// Returns whether an update has changed a number that may be a count, a stock or a balance.
    pub(crate) fn updates_amount(&self) -> bool {
        let is_amount = |(column, cell): &(Column, Cell)| {
            let is_reference =
                column.is_primary || ["_id", "Id", "_by"].iter().any(|end| column.name.ends_with(end));
            column.is_number()
                && !column.is_flag
                && !is_reference
                && *cell != Cell::Value(CURRENT_UNIX_TIME.to_owned())
        };
        self.rows().iter().any(|row| row.change == Change::Updated && row.cells.iter().any(is_amount))
    }

    pub(crate) fn rows(&self) -> Vec<ChangedRow> {
        let groups = self.0.iter().flat_map(|table| Change::ALL.map(|change| (table, change)));
        let rows = groups.flat_map(|((name, table), change)| {
            table.rows(change).iter().map(move |row| table.changed_row(name, change, row))
        });
        rows.collect()
    }
}

impl TableChanges {
    fn between(before: &[StoredRow], table: &Table, is_relative: bool) -> Self {
        let initial_sum = |index: usize| before.iter().map(|row| number(&row[index])).sum();
        let (columns, initial_rows, key) = (&table.columns, before.len(), |row: &_| table.key_of(row));
        let initial_sums = (0..columns.len()).map(initial_sum).collect();
        let (before, after) = if std::ptr::eq(before, &table.rows[..]) {
            (&[][..], &[][..])
        } else {
            (before, &table.rows[..])
        };
        let mut old_rows = HashMap::<StoredRow, Vec<&StoredRow>>::new();
        before.iter().for_each(|row| old_rows.entry(key(row)).or_default().push(row));
        let (mut rows, mut added_sums) = (<[Vec<Row>; 3]>::default(), vec![0.0; columns.len()]);
        let mut add = |row: &StoredRow, sign: f64| {
            added_sums.iter_mut().zip(row).for_each(|(sum, value)| *sum += sign * number(value));
        };
        let updated_cell = |(column, (old, new)): (&Column, (&Option<String>, &Option<String>))| match new {
            _ if column.is_primary => to_cell(new),
            _ if old == new => Cell::Unchanged,
            Some(_) if is_relative && column.is_number() => {
                Cell::Value(format!("{:+}", round(number(new) - number(old))))
            }
            _ => to_cell(new),
        };
        for new in after {
            match old_rows.get_mut(&key(new)).and_then(Vec::pop) {
                Some(old) if old == new => continue,
                Some(old) => {
                    add(old, -1.0);
                    rows[Change::Updated as usize]
                        .push(columns.iter().zip(old.iter().zip(new)).map(updated_cell).collect());
                }
                None => rows[Change::Inserted as usize].push(new.iter().map(to_cell).collect()),
            }
            add(new, 1.0);
        }
        for old in old_rows.into_values().flatten() {
            add(old, -1.0);
            rows[Change::Deleted as usize].push(old.iter().map(to_cell).collect());
        }
        rows[Change::Deleted as usize].sort();
        Self {
            columns: columns.clone(),
            rows,
            initial_rows,
            initial_sums,
            added_sums: added_sums.into_iter().map(round).collect(),
        }
    }

    /// Appends a derived column for each text and time.
    fn with_outlines(mut self, run_start: Timestamp) -> Self {
        for (index, Column { name, kind, is_primary, .. }) in self.columns.clone().into_iter().enumerate() {
            if is_primary || !matches!(kind, ColumnKind::Text | ColumnKind::Time) {
                continue;
            }
            for row in self.rows.iter_mut().flatten() {
                row.push(match &row[index] {
                    Cell::Value(value) => Cell::Value(outline(kind, value, run_start)),
                    other => other.clone(),
                });
            }
            let (is_auto_increment, is_unique, outline_of) = (false, false, Some(index));
            self.columns.push(Column {
                name,
                kind,
                is_auto_increment,
                is_primary,
                is_unique,
                is_generated: false,
                is_flag: false,
                outline_of,
            });
            self.initial_sums.push(0.0);
            self.added_sums.push(0.0);
        }
        self
    }

    pub(crate) fn rows(&self, change: Change) -> &[Row] {
        &self.rows[change as usize]
    }

    pub(crate) fn added_rows(&self) -> isize {
        self.rows(Change::Inserted).len().cast_signed() - self.rows(Change::Deleted).len().cast_signed()
    }

    pub(crate) fn changed_row(&self, name: &TableName, change: Change, row: &Row) -> ChangedRow {
        let cells = self.columns.iter().cloned().zip(row.iter().cloned());
        let cells = cells.filter(|(column, cell)| column.outline_of.is_none() && *cell != Cell::Unchanged);
        ChangedRow { table: name.table.clone(), change, cells: cells.collect() }
    }
}
