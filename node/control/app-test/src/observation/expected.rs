//! Learns from the runs without faults what a correct run must change.
//!
//! A property is expected if all those runs have it. They differ in their time, their generated IDs and the order of
//! their threads, so whatever depends on these is not expected.

mod compare;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use node_sql_types::schema::TableName;

pub(crate) use self::compare::{Comparison, Difference};
use crate::observation::changes::{Cell, Change, Changes, Row, TableChanges};
use crate::observation::data::{Column, ColumnKind};

/// A number that depends on the order of the threads is expected to repeat if it has at most this many outcomes.
const OUTCOMES_MAX: usize = 2;
/// How many runs of a concurrent program decide that. Fewer could agree by chance.
pub(crate) const CONCURRENT_CONTROLS: usize = 8;

#[derive(Clone, Copy)]
pub(crate) struct Learning<'a> {
    /// The values of `--ignore`.
    pub(crate) ignored: &'a [String],
    /// Whether the runs had different generated IDs.
    pub(crate) ids_vary: bool,
    pub(crate) is_concurrent: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Precision {
    Value,
    /// Only whether the cell is NULL, unchanged or has a value.
    Presence,
    Nothing,
}

/// What is expected of a column whose value in a given row varies.
enum Aggregate {
    Nothing,
    /// All its values, in any order, are one of these lists.
    Values(BTreeSet<Vec<Cell>>),
    /// These rows, with the column's value appended, are present. A table of settings may have one varying row.
    Rows(Vec<Row>),
}

struct Group {
    precisions: Vec<Precision>,
    aggregates: Vec<Aggregate>,
}

struct ExpectedTable {
    has_stable_count: bool,
    stable_sums: Vec<bool>,
    /// By [`Change`]. `None` if these rows cannot be compared.
    groups: [Option<Group>; 3],
}

/// How an update can go wrong.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Anomaly {
    /// Another transaction overwrites it.
    Overwrite,
    /// Its whole transaction is lost or repeated. For a transfer, that keeps the sum.
    Repetition,
}

impl ExpectedTable {
    fn shows_update(&self, first: &TableChanges, column: usize, anomaly: Anomaly) -> bool {
        let is_expected = |group: &Group| {
            group.precisions[column] == Precision::Value
                || matches!(group.aggregates[column], Aggregate::Values(_))
        };
        self.stable_sums[column] && (anomaly == Anomaly::Overwrite || first.added_sums[column] != 0.0)
            || self.groups[Change::Updated as usize].as_ref().is_some_and(is_expected)
    }
}

type ColumnId = (TableName, usize);

/// A column that contains the generated keys of another one.
struct Reference {
    from: ColumnId,
    key: ColumnId,
    /// The columns that identify a row of the key's table in every run.
    identity: Vec<usize>,
    /// Whether no two rows refer to the same one.
    is_distinct: bool,
}

pub(crate) struct Expected {
    first: Changes,
    /// The same, with each reference replaced by the row that it refers to.
    resolved: Changes,
    /// Omits the tables that are ignored, or that do not have the same columns in all runs.
    tables: BTreeMap<TableName, ExpectedTable>,
    references: Vec<Reference>,
    /// Every table that any run had.
    known_tables: BTreeSet<TableName>,
    ignored: Vec<String>,
    ids_vary: bool,
}

pub(crate) fn is_named(
    argument: &str,
    TableName { database, table }: &TableName,
    column: Option<&str>,
) -> bool {
    let name = column.map_or_else(|| table.clone(), |column| format!("{table}.{column}"));
    argument.eq_ignore_ascii_case(&name) || argument.eq_ignore_ascii_case(&format!("{database}.{name}"))
}

fn all_equal<T: PartialEq>(values: impl IntoIterator<Item = T>) -> bool {
    let mut values = values.into_iter();
    values.next().is_none_or(|first| values.all(|other| other == first))
}

fn sorted<T: Ord>(values: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut values = Vec::from_iter(values);
    values.sort();
    values
}

fn project(row: &Row, precisions: &[Precision]) -> Row {
    let reduce = |(cell, precision): (&Cell, &Precision)| match (precision, cell) {
        (Precision::Nothing, _) => Cell::Unchanged,
        (Precision::Presence, Cell::Value(_)) => Cell::Value(String::new()),
        _ => cell.clone(),
    };
    row.iter().zip(precisions).map(reduce).collect()
}

fn values_of(rows: &[Row], column: usize) -> Vec<Cell> {
    sorted(rows.iter().map(|row| row[column].clone()))
}

fn rows_with_value(rows: &[Row], precisions: &[Precision], column: usize) -> Vec<Row> {
    rows.iter().map(|row| [project(row, precisions), vec![row[column].clone()]].concat()).collect()
}

impl Learning<'_> {
    fn is_ignored(&self, table: &TableName, column: Option<&Column>) -> bool {
        self.ignored.iter().any(|name| is_named(name, table, column.map(|column| column.name.as_str())))
    }

    /// A rollback leaves a gap in the generated IDs, which no run without faults has shown.
    fn is_unverified_id(&self, column: &Column) -> bool {
        column.is_auto_increment && !self.ids_vary
    }

    fn tables(&self, controls: &[&Changes]) -> BTreeMap<TableName, ExpectedTable> {
        let learn = |name: &TableName| {
            let runs: Vec<&TableChanges> =
                controls.iter().map(|run| run.0.get(name)).collect::<Option<_>>()?;
            let is_comparable =
                !self.is_ignored(name, None) && all_equal(runs.iter().map(|run| &run.columns));
            is_comparable.then(|| (name.clone(), self.table(name, &runs)))
        };
        controls[0].0.keys().filter_map(learn).collect()
    }

    fn table(&self, name: &TableName, runs: &[&TableChanges]) -> ExpectedTable {
        let has_stable_sum = |(index, column): (usize, &Column)| {
            column.is_number()
                && !self.is_ignored(name, Some(column))
                && !self.is_unverified_id(column)
                && all_equal(runs.iter().map(|run| run.added_sums[index]))
        };
        ExpectedTable {
            has_stable_count: all_equal(runs.iter().map(|run| run.added_rows())),
            stable_sums: runs[0].columns.iter().enumerate().map(has_stable_sum).collect(),
            groups: Change::ALL.map(|change| self.group(name, change, runs)),
        }
    }

    fn group(&self, name: &TableName, change: Change, runs: &[&TableChanges]) -> Option<Group> {
        let (columns, runs) = (&runs[0].columns, Vec::from_iter(runs.iter().map(|run| run.rows(change))));
        if !all_equal(runs.iter().map(|rows| rows.len())) {
            return None;
        }
        let mut precisions = vec![Precision::Nothing; columns.len()];
        let mut order =
            Vec::from_iter((0..columns.len()).filter(|index| !self.is_ignored(name, Some(&columns[*index]))));
        order.sort_by_key(|index| (!columns[*index].is_primary, !columns[*index].is_unique));
        for &index in &order {
            if columns[index].outline_of.is_some_and(|source| precisions[source] == Precision::Value) {
                continue;
            }
            let is_generated = change == Change::Inserted && self.is_unverified_id(&columns[index]);
            let candidates = [Precision::Value, Precision::Presence, Precision::Nothing];
            for precision in candidates.into_iter().skip(usize::from(is_generated)) {
                precisions[index] = precision;
                if all_equal(runs.iter().map(|rows| sorted(rows.iter().map(|row| project(row, &precisions)))))
                {
                    break;
                }
            }
        }
        // A program that adds to random rows may pick one twice, so only the sums can be compared.
        let picks_rows =
            order.iter().any(|index| columns[*index].is_primary && precisions[*index] != Precision::Value);
        let adds = |index: &usize| {
            let column = &columns[*index];
            column.is_number()
                && !column.is_primary
                && runs[0].iter().any(|row| row[*index] != Cell::Unchanged)
        };
        if change == Change::Updated && picks_rows && !self.is_concurrent && order.iter().any(adds) {
            return None;
        }
        let aggregate = |(index, column): (usize, &Column)| match precisions[index] {
            Precision::Value => Aggregate::Nothing,
            _ if !order.contains(&index) || column.outline_of.is_some() || self.is_unverified_id(column) => {
                Aggregate::Nothing
            }
            _ => self.aggregate(&runs, &precisions, index, column),
        };
        Some(Group { aggregates: columns.iter().enumerate().map(aggregate).collect(), precisions })
    }

    fn aggregate(
        &self,
        runs: &[&[Row]],
        precisions: &[Precision],
        index: usize,
        column: &Column,
    ) -> Aggregate {
        let mut outcomes = BTreeMap::<Vec<Cell>, usize>::new();
        runs.iter().for_each(|rows| *outcomes.entry(values_of(rows, index)).or_default() += 1);
        // An outcome that has occurred only once suggests that there are more.
        let are_complete = runs.len() < CONCURRENT_CONTROLS || outcomes.values().all(|count| *count > 1);
        let depends_on_order = self.is_concurrent && column.is_number() && !column.is_primary;
        if outcomes.len() == 1 || depends_on_order && outcomes.len() <= OUTCOMES_MAX && are_complete {
            return Aggregate::Values(outcomes.into_keys().collect());
        }
        if column.kind != ColumnKind::Text {
            return Aggregate::Nothing;
        }
        let sets = runs.iter().map(|rows| BTreeSet::from_iter(rows_with_value(rows, precisions, index)));
        let common = sets.reduce(|common, other| &common & &other).unwrap_or_default();
        let rows = BTreeSet::from_iter(runs[0].iter().map(|row| project(row, precisions)));
        match rows.len() == runs[0].len() && 2 * common.len() >= rows.len() {
            true => Aggregate::Rows(common.into_iter().collect()),
            false => Aggregate::Nothing,
        }
    }
}

impl Reference {
    fn cells<'a>(&self, changes: &'a Changes) -> impl Iterator<Item = &'a Cell> {
        let (table, column) = (changes.0.get(&self.from.0), self.from.1);
        table.into_iter().flat_map(|table| table.rows.iter().flatten()).filter_map(move |row| row.get(column))
    }

    /// Maps each generated key to the identity of its row.
    fn targets(&self, changes: &Changes) -> BTreeMap<Cell, Cell> {
        let rows = changes.0.get(&self.key.0).map_or(&[][..], |table| table.rows(Change::Inserted));
        let target = |row: &Row| {
            let identity = Vec::from_iter(self.identity.iter().map(|index| row.get(*index)));
            let key = row.get(self.key.1).filter(|key| **key != Cell::Null)?;
            Some((key.clone(), Cell::Value(format!("{} {identity:?}", self.key.0.table))))
        };
        rows.iter().filter_map(target).collect()
    }

    fn has_distinct_targets(&self, changes: &Changes) -> bool {
        let (targets, mut seen) = (self.targets(changes), BTreeSet::new());
        self.cells(changes).filter(|cell| targets.contains_key(cell)).all(|cell| seen.insert(cell))
    }

    /// Returns whether the column has the same contents in all runs, once its keys are replaced by their rows.
    fn explains(&self, controls: &[&Changes]) -> bool {
        let resolve = |changes: &&Changes| {
            let targets = self.targets(changes);
            let is_used = self.cells(changes).any(|cell| targets.contains_key(cell));
            is_used.then(|| sorted(self.cells(changes).map(|cell| targets.get(cell).unwrap_or(cell).clone())))
        };
        resolve(&controls[0]).is_some() && all_equal(controls.iter().map(resolve))
    }
}

fn find_references(controls: &[&Changes], learning: Learning<'_>) -> Vec<Reference> {
    let tables = &learning.tables(controls);
    let varying = |changes: &'static [Change]| {
        tables.iter().flat_map(move |(name, table)| {
            let varies = move |index: &usize| {
                let mut groups = changes.iter().filter_map(|change| table.groups[*change as usize].as_ref());
                groups.any(|group| group.precisions[*index] != Precision::Value)
            };
            let columns = &controls[0].0[name].columns;
            (0..columns.len()).filter(varies).map(move |index| ((name.clone(), index), &columns[index]))
        })
    };
    let is_key =
        |(_, column): &(ColumnId, &Column)| column.is_auto_increment || column.is_primary || column.is_unique;
    let keys = Vec::from_iter(varying(&[Change::Inserted]).filter(is_key).map(|(key, _)| key));
    let identity = |table: &TableName| {
        let precisions =
            tables[table].groups[Change::Inserted as usize].iter().flat_map(|group| &group.precisions);
        let doubtful = compare::doubtful_columns(&controls[0].0[table], learning.ids_vary);
        let stable = precisions.enumerate().filter(|(_, precision)| **precision == Precision::Value);
        stable.map(|(index, _)| index).filter(|index| !doubtful.contains(index)).collect()
    };
    let explain = |(from, _): (ColumnId, &Column)| {
        let mut candidates = keys.iter().filter(|key| **key != from).map(|key| Reference {
            from: from.clone(),
            key: key.clone(),
            identity: identity(&key.0),
            is_distinct: false,
        });
        let reference = candidates.find(|reference| reference.explains(controls))?;
        Some(Reference {
            is_distinct: controls.iter().all(|run| reference.has_distinct_targets(run)),
            ..reference
        })
    };
    let sources = varying(&[Change::Inserted, Change::Updated]);
    sources
        .filter(|(_, column)| {
            !column.is_auto_increment && column.kind != ColumnKind::Time && column.outline_of.is_none()
        })
        .filter_map(explain)
        .collect()
}

fn resolve(changes: &Changes, references: &[Reference]) -> Changes {
    let mut resolved = changes.clone();
    for reference in references {
        let (targets, table) = (reference.targets(changes), resolved.0.get_mut(&reference.from.0));
        let rows = table.into_iter().flat_map(|table| table.rows.iter_mut().flatten());
        for cell in rows.filter_map(|row| row.get_mut(reference.from.1)) {
            if let Some(target) = targets.get(cell) {
                cell.clone_from(target);
            }
        }
    }
    resolved
}

impl Expected {
    /// `controls` must not be empty.
    pub(crate) fn learn(controls: &[&Changes], learning: Learning<'_>) -> Self {
        let references = find_references(controls, learning);
        let mut resolved: Vec<Changes> = controls.iter().map(|run| resolve(run, &references)).collect();
        Self {
            first: controls[0].clone(),
            tables: learning.tables(&Vec::from_iter(&resolved)),
            resolved: resolved.swap_remove(0),
            references,
            known_tables: controls.iter().flat_map(|run| run.0.keys().cloned()).collect(),
            ignored: learning.ignored.to_vec(),
            ids_vary: learning.ids_vary,
        }
    }

    /// Returns whether a run that did not change this table would differ.
    pub(crate) fn shows_changes_of(&self, name: &TableName) -> bool {
        self.tables.get(name).is_some_and(|table| {
            let first = &self.resolved.0[name];
            let has_rows = |change: &Change| {
                let group = table.groups[*change as usize].as_ref();
                group.is_some_and(|group| {
                    !compare::compared_rows(first, *change, &group.precisions).is_empty()
                })
            };
            let has_sum =
                table.stable_sums.iter().zip(&first.added_sums).any(|(stable, sum)| *stable && *sum != 0.0);
            Change::ALL.iter().any(has_rows) || has_sum
        })
    }

    pub(crate) fn shows_changes(&self) -> bool {
        self.tables.keys().any(|name| self.shows_changes_of(name))
    }

    /// Returns the tables in which the runs have left different numbers of rows.
    pub(crate) fn unrepeatable_tables(&self) -> impl Iterator<Item = &TableName> {
        self.tables.iter().filter(|(_, table)| !table.has_stable_count).map(|(name, _)| name)
    }

    /// Returns the numeric columns in which a lost or repeated addition would not show, unless they are ignored.
    pub(crate) fn varying_amounts(&self, name: &TableName) -> Vec<&str> {
        let Some(table) = self.tables.get(name) else { return Vec::new() };
        let is_varying = |(index, column): &(usize, &Column)| {
            column.is_number()
                && !self.ignored.iter().any(|it| is_named(it, name, Some(&column.name)))
                && !table.shows_update(&self.first.0[name], *index, Anomaly::Repetition)
        };
        let columns = self.first.0[name].columns.iter().enumerate();
        columns.filter(is_varying).map(|(_, column)| column.name.as_str()).collect()
    }

    /// Returns the columns that the program updates to values of which nothing is expected, unless they are ignored.
    /// A lost or repeated update of such a column is invisible.
    pub(crate) fn unverified_updates(
        &self,
        anomaly: Anomaly,
        is_selected: impl Fn(&TableName) -> bool,
    ) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for (name, table) in self.tables.iter().filter(|(name, _)| is_selected(name)) {
            let first = &self.resolved.0[name];
            let has_value = |index: usize| {
                first
                    .rows(Change::Updated)
                    .iter()
                    .any(|row| matches!(&row[index], Cell::Value(text) if !text.is_empty()))
            };
            let is_compared = |index: usize| has_value(index) && table.shows_update(first, index, anomaly);
            for (index, column) in
                first.columns.iter().enumerate().filter(|(_, it)| !it.is_primary && it.outline_of.is_none())
            {
                let outline = first.columns.iter().position(|other| other.outline_of == Some(index));
                let is_ignored = self.ignored.iter().any(|it| is_named(it, name, Some(&column.name)));
                if has_value(index) && !is_ignored && !is_compared(index) && !outline.is_some_and(is_compared)
                {
                    names.insert(format!("{}.{}", name.table, column.name));
                }
            }
        }
        names
    }

    /// Returns the columns that the program changes, but whose values are not compared row by row.
    pub(crate) fn uncompared_columns(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for (name, first) in &self.first.0 {
            for change in Change::ALL {
                let group = self.tables.get(name).and_then(|table| table.groups[change as usize].as_ref());
                let is_uncompared = |(index, column): &(usize, &Column)| {
                    column.outline_of.is_none()
                        && first.rows(change).iter().any(|row| row[*index] != Cell::Unchanged)
                        && group.is_none_or(|group| group.precisions[*index] != Precision::Value)
                };
                let columns = first.columns.iter().enumerate().filter(is_uncompared);
                names.extend(columns.map(|(_, column)| format!("{}.{}", name.table, column.name)));
            }
        }
        names
    }
}
