//! Compares a run's changes with the expected ones.

use std::collections::{BTreeMap, BTreeSet};

use node_sql_types::schema::TableName;

use super::{
    Aggregate, Expected, ExpectedTable, Precision, is_named, project, resolve, rows_with_value, values_of,
};
use crate::observation::changes::{Cell, Change, ChangedRow, Changes, Row, TableChanges, round};
use crate::observation::data::{Column, ColumnKind};
use crate::observation::sql_text::words_of;

const ROWS_SHOWN_MAX: usize = 3;
/// Words in the names of tables and columns that a correct retry may change. No experiment can tell a second attempt
/// from a second payment, so such a name leaves the difference undecided.
const LOG_WORDS: [&str; 8] = ["attempt", "attempts", "audit", "errors", "log", "logs", "session", "sessions"];
const QUEUE_WORDS: [&str; 7] = ["job", "jobs", "queue", "queues", "outbox", "task", "tasks"];
const RETRY_WORDS: [&str; 6] = ["attempt", "attempts", "retry", "retries", "tries", "version"];

/// A column's name includes its table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Difference {
    RowCount { table: String, actual: isize, expected: isize },
    Sum { column: String, actual: f64, expected: f64 },
    OtherRows { table: String },
    OtherValues { column: String },
    OtherColumns { table: String },
    MissingTable { table: String },
    DuplicateReference { column: String },
}

/// Some of the rows of one table that only the control runs have, or only the judged run.
#[derive(Clone, Debug)]
pub(crate) struct RowSample {
    table: String,
    pub(crate) is_expected: bool,
    pub(crate) rows: Vec<ChangedRow>,
    pub(crate) omitted: usize,
}

#[derive(Clone, Default)]
pub(crate) struct Comparison {
    pub(crate) differences: Vec<Difference>,
    /// Each expected sample is followed by the one that was found instead.
    pub(crate) samples: Vec<RowSample>,
    /// The tables and columns that differ in a way that a correct program's error handling could explain.
    pub(crate) undecided: BTreeSet<String>,
    /// The differing groups of rows, with the number of rows that the run has in addition.
    pub(crate) groups: Vec<(TableName, Change, isize)>,
}

impl Comparison {
    pub(crate) fn differs(&self) -> bool {
        !self.differences.is_empty()
    }

    pub(crate) fn differs_only_in_values(&self) -> bool {
        self.differs() && self.groups.iter().all(|(.., added)| *added == 0)
    }

    pub(crate) fn differing_rows(&self) -> usize {
        self.samples.iter().map(|sample| sample.rows.len() + sample.omitted).sum()
    }

    /// Puts the differences and the rows into the order of these tables. The first that a run writes tends to be the cause.
    pub(crate) fn sort_by_tables(&mut self, tables: &[&str]) {
        let rank = |name: &str| {
            tables.iter().position(|table| name.split('.').next() == Some(table)).unwrap_or(tables.len())
        };
        self.samples.sort_by_key(|sample| rank(&sample.table));
        self.differences.sort_by_key(|difference| match difference {
            Difference::RowCount { table, .. } => (false, rank(table)),
            Difference::Sum { column: name, .. }
            | Difference::OtherValues { column: name }
            | Difference::DuplicateReference { column: name }
            | Difference::OtherRows { table: name }
            | Difference::OtherColumns { table: name }
            | Difference::MissingTable { table: name } => (true, rank(name)),
        });
    }

    pub(crate) fn tables(&self) -> BTreeSet<String> {
        self.groups.iter().map(|(name, ..)| name.table.clone()).collect()
    }

    /// Returns a table with additional rows whose name suggests queued work.
    pub(crate) fn longer_queue(&self) -> Option<&TableName> {
        let mut longer =
            self.groups.iter().filter(|(_, change, added)| *change == Change::Inserted && *added > 0);
        longer.find(|(name, ..)| has_word(&name.table, &QUEUE_WORDS)).map(|(name, ..)| name)
    }

    pub(crate) fn has_missing_rows(&self) -> bool {
        self.groups.iter().any(|(.., added)| *added < 0)
    }

    pub(crate) fn has_extra_rows(&self) -> bool {
        self.groups.iter().any(|(_, change, added)| *change == Change::Inserted && *added > 0)
    }
}

/// Returns whether a name in snake case or camel case contains one of the words.
fn has_word(name: &str, words: &[&str]) -> bool {
    words_of(name).iter().any(|word| words.contains(&word.as_str()))
}

/// Returns the columns that may count attempts, and those for a text or a time that no run without faults sets.
pub(super) fn doubtful_columns(table: &TableChanges, ids_vary: bool) -> BTreeSet<usize> {
    let is_doubtful = |(index, column): &(usize, &Column)| match column.kind {
        _ if column.is_primary => false,
        ColumnKind::Integer => {
            has_word(&column.name, &RETRY_WORDS) || !ids_vary && has_word(&column.name, &["id"])
        }
        ColumnKind::Fraction => false,
        ColumnKind::Text | ColumnKind::Time => table.rows.iter().flatten().all(
            |row| !matches!(&row[column.outline_of.unwrap_or(*index)], Cell::Value(text) if !text.is_empty()),
        ),
    };
    table.columns.iter().enumerate().filter(is_doubtful).map(|(index, _)| index).collect()
}

/// Returns each row's position and compared cells. An update of no compared column does not count.
pub(super) fn compared_rows(
    table: &TableChanges,
    change: Change,
    precisions: &[Precision],
) -> Vec<(usize, Row)> {
    let rows = table.rows(change).iter().map(|row| project(row, precisions)).enumerate();
    let has_changed = |row: &Row| {
        row.iter().zip(&table.columns).any(|(cell, it)| !it.is_primary && *cell != Cell::Unchanged)
    };
    rows.filter(|(_, row)| change != Change::Updated || has_changed(row)).collect()
}

/// Returns the positions of the rows that have no partner among the others.
fn unmatched(rows: &[(usize, Row)], others: &[(usize, Row)]) -> Vec<usize> {
    let mut counts = BTreeMap::<&Row, usize>::new();
    others.iter().for_each(|(_, row)| *counts.entry(row).or_default() += 1);
    let mut has_partner =
        |row| counts.get_mut(row).filter(|count| **count > 0).map(|count| *count -= 1).is_some();
    rows.iter().filter(|(_, row)| !has_partner(row)).map(|(index, _)| *index).collect()
}

/// Returns the names of the columns that tell the missing rows from the additional ones, or none if a side is empty.
fn differing_columns(
    runs: [&TableChanges; 2],
    change: Change,
    positions: [&[usize]; 2],
    precisions: &[Precision],
    known: Option<usize>,
) -> BTreeSet<String> {
    let rows = [0, 1].map(|side| {
        Vec::from_iter(positions[side].iter().map(|it| project(&runs[side].rows(change)[*it], precisions)))
    });
    let values = |side: usize, index: usize| BTreeSet::from_iter(rows[side].iter().map(|row| &row[index]));
    let differing =
        (0..precisions.len()).filter(|index| known == Some(*index) || values(0, *index) != values(1, *index));
    differing
        .filter(|_| rows.iter().all(|side| !side.is_empty()))
        .map(|index| runs[0].columns[index].name.clone())
        .collect()
}

/// One table in the first run without faults and in the judged run, each as stored and with resolved references.
struct TablePair<'a> {
    name: &'a TableName,
    model: &'a ExpectedTable,
    expected: [&'a TableChanges; 2],
    actual: [&'a TableChanges; 2],
}

impl TablePair<'_> {
    fn label(&self, index: usize) -> String {
        format!("{}.{}", self.name.table, self.expected[0].columns[index].name)
    }

    fn compare(&self, skipped: &BTreeSet<usize>) -> Comparison {
        let (expected, actual, mut result) = (self.expected[1], self.actual[1], Comparison::default());
        if self.model.has_stable_count && expected.added_rows() != actual.added_rows() {
            let [actual, expected] =
                [actual, expected].map(|run| actual.initial_rows.cast_signed() + run.added_rows());
            result.differences.push(Difference::RowCount {
                table: self.name.table.clone(),
                actual,
                expected,
            });
        } else {
            for index in (0..expected.columns.len())
                .filter(|index| self.model.stable_sums[*index] && !skipped.contains(index))
            {
                if expected.added_sums[index] != actual.added_sums[index] {
                    let [actual, expected] = [actual, expected]
                        .map(|run| round(actual.initial_sums[index] + run.added_sums[index]));
                    result.differences.push(Difference::Sum { column: self.label(index), actual, expected });
                }
            }
        }
        for change in Change::ALL {
            if let Some(difference) = self.compare_group(change, skipped, &mut result) {
                let added =
                    actual.rows(change).len().cast_signed() - expected.rows(change).len().cast_signed();
                result.groups.push((self.name.clone(), change, added));
                result.differences.extend(result.differences.is_empty().then_some(difference));
            }
        }
        result
    }

    fn compare_group(
        &self,
        change: Change,
        skipped: &BTreeSet<usize>,
        result: &mut Comparison,
    ) -> Option<Difference> {
        let group = self.model.groups[change as usize].as_ref()?;
        let mut precisions = group.precisions.clone();
        skipped.iter().for_each(|index| precisions[*index] = Precision::Nothing);
        let [expected, actual] =
            [self.expected[1], self.actual[1]].map(|run| compared_rows(run, change, &precisions));
        let (mut missing, mut extra) = (unmatched(&expected, &actual), unmatched(&actual, &expected));
        let actual_rows = self.actual[1].rows(change);
        let violates = |index: &usize| match &group.aggregates[*index] {
            Aggregate::Nothing => false,
            Aggregate::Values(outcomes) => !outcomes.contains(&values_of(actual_rows, *index)),
            Aggregate::Rows(rows) => {
                let present = BTreeSet::from_iter(rows_with_value(actual_rows, &group.precisions, *index));
                skipped.is_empty() && !rows.iter().all(|row| present.contains(row))
            }
        };
        let mut columns = (0..precisions.len()).filter(|index| !skipped.contains(index));
        let column = if missing.is_empty() && extra.is_empty() {
            let column = columns.find(violates).filter(|_| actual_rows.len() == actual.len())?;
            let cells = |run: &TableChanges| {
                Vec::from_iter(run.rows(change).iter().map(|row| vec![row[column].clone()]).enumerate())
            };
            let [expected, actual] = [self.expected[1], self.actual[1]].map(cells);
            (missing, extra) = (unmatched(&expected, &actual), unmatched(&actual, &expected));
            Some(column)
        } else {
            let values = |rows: &[(usize, Row)], index: usize| {
                super::sorted(rows.iter().map(|(_, row)| row[index].clone()))
            };
            columns.find(|index| {
                expected.len() == actual.len() && values(&expected, *index) != values(&actual, *index)
            })
        };
        let differing = differing_columns(
            [self.expected[1], self.actual[1]],
            change,
            [&missing, &extra],
            &precisions,
            column,
        );
        for (is_expected, run, positions) in
            [(true, self.expected[0], missing), (false, self.actual[0], extra)]
        {
            let to_row = |index: &usize| {
                let mut row = run.changed_row(self.name, change, &run.rows(change)[*index]);
                row.cells
                    .retain(|(it, _)| differing.is_empty() || it.is_primary || differing.contains(&it.name));
                row
            };
            let rows = positions.iter().take(ROWS_SHOWN_MAX).map(to_row).collect();
            let omitted = positions.len().saturating_sub(ROWS_SHOWN_MAX);
            result.samples.push(RowSample { table: self.name.table.clone(), is_expected, rows, omitted });
        }
        Some(match column {
            Some(index) => Difference::OtherValues { column: self.label(index) },
            None => Difference::OtherRows { table: self.name.table.clone() },
        })
    }

    /// Returns whether the run has only added rows, to a table that may record errors or attempts.
    fn may_log_faults(&self, result: &Comparison) -> bool {
        let is_unused = self.expected[0].rows.iter().all(Vec::is_empty);
        (is_unused || has_word(&self.name.table, &LOG_WORDS))
            && result.groups.iter().all(|(_, change, added)| *change == Change::Inserted && *added > 0)
            && !result.groups.is_empty()
    }
}

impl Expected {
    /// `fault_tables` are the tables of the transaction that had a fault, or `None` if there was no fault.
    pub(crate) fn compare(&self, changes: &Changes, fault_tables: Option<&[&TableName]>) -> Comparison {
        let (resolved, mut total) = (resolve(changes, &self.references), Comparison::default());
        for (name, model) in &self.tables {
            let Some(actual) =
                changes.0.get(name).filter(|actual| actual.columns == self.first.0[name].columns)
            else {
                let table = name.table.clone();
                total.differences.push(match changes.0.contains_key(name) {
                    true => Difference::OtherColumns { table },
                    false => Difference::MissingTable { table },
                });
                continue;
            };
            let (expected, actual) =
                ([&self.first.0[name], &self.resolved.0[name]], [actual, &resolved.0[name]]);
            let pair = TablePair { name, model, expected, actual };
            let mut result = pair.compare(&BTreeSet::new());
            if result.differences.is_empty() {
                continue;
            }
            if fault_tables.is_some_and(|tables| !tables.contains(&name)) && pair.may_log_faults(&result) {
                total.undecided.insert(name.table.clone());
                result.differences.clear();
            }
            let mut doubtful = doubtful_columns(expected[0], self.ids_vary);
            // A retry only raises a count of attempts.
            doubtful.retain(|index| {
                !model.stable_sums[*index]
                    || actual[0].added_sums[*index] >= expected[0].added_sums[*index]
                    || !has_word(&expected[0].columns[*index].name, &RETRY_WORDS)
            });
            if !result.differences.is_empty() && !doubtful.is_empty() {
                let certain = pair.compare(&doubtful);
                if certain.differences.is_empty() {
                    let differs = |index: &&usize| {
                        !pair.compare(&(&doubtful - &BTreeSet::from([**index]))).differences.is_empty()
                    };
                    total.undecided.extend(doubtful.iter().filter(differs).map(|index| pair.label(*index)));
                    total.undecided.extend(total.undecided.is_empty().then(|| name.table.clone()));
                }
                result.differences = certain.differences;
            }
            total.differences.extend(result.differences);
            total.samples.extend(result.samples);
            total.groups.extend(result.groups);
        }
        for reference in
            self.references.iter().filter(|it| it.is_distinct && !it.has_distinct_targets(changes))
        {
            let (table, column) = &reference.from;
            if total.groups.iter().all(|(other, ..)| other != table) {
                let column = format!("{}.{}", table.table, self.first.0[table].columns[*column].name);
                total.differences.push(Difference::DuplicateReference { column });
            }
        }
        // Missing or additional rows are the cause of many other differences.
        total.differences.sort_by_key(|difference| !matches!(difference, Difference::RowCount { .. }));
        let is_new = |name: &&TableName| {
            !self.known_tables.contains(name) && !self.ignored.iter().any(|it| is_named(it, name, None))
        };
        total.undecided.extend(changes.0.keys().filter(is_new).map(|name| name.table.clone()));
        total
    }

    /// Returns whether a run has changed nothing that is compared.
    pub(crate) fn is_untouched_by(&self, changes: &Changes) -> bool {
        let is_ignored = |name: &TableName| self.ignored.iter().any(|it| is_named(it, name, None));
        changes.0.iter().all(|(name, table)| is_ignored(name) || table.rows.iter().all(Vec::is_empty))
    }

    /// Returns each sum that the program's updates normally keep, but that this run has changed.
    pub(crate) fn broken_totals(&self, changes: &Changes) -> Vec<Difference> {
        let mut broken = Vec::new();
        for (name, model) in &self.tables {
            let expected = &self.first.0[name];
            let Some(actual) = changes.0.get(name).filter(|actual| actual.columns == expected.columns) else {
                continue;
            };
            for (index, column) in
                expected.columns.iter().enumerate().filter(|(_, column)| !column.is_primary)
            {
                let moves = expected.rows(Change::Updated).iter().any(|row| row[index] != Cell::Unchanged);
                if moves
                    && model.stable_sums[index]
                    && expected.added_sums[index] == 0.0
                    && actual.added_sums[index] != 0.0
                {
                    let [actual, expected] = [actual.added_sums[index], 0.0]
                        .map(|added| round(actual.initial_sums[index] + added));
                    let column = format!("{}.{}", name.table, column.name);
                    broken.push(Difference::Sum { column, actual, expected });
                }
            }
        }
        broken
    }
}
