//! What the control runs agree on, and how a run with a fault differs from it.

use std::collections::{BTreeMap, BTreeSet};

use node_fault_rules::trace::TracedWrite;
use node_sql_types::schema::TableName;

use super::TestError;
use super::data::{ColumnKind, ColumnSummary, Data, has_word};
use super::runner::Run;
use super::trace::{TransactionKind, kind_of};

/// Words in the names of tables to which a correct program may add a row for each attempt.
const LOG_WORDS: [&str; 8] = ["attempt", "attempts", "audit", "errors", "log", "logs", "session", "sessions"];

type ColumnName = (TableName, String);

pub(super) struct Baseline<'a> {
    pub(super) first: Run,
    pub(super) runs: usize,
    ignored: &'a [String],
    /// Every kind of transaction that a control run has committed, with its count if that was always the same.
    pub(super) commit_counts: BTreeMap<TransactionKind, Option<usize>>,
    varying_values: BTreeSet<ColumnName>,
    varying_nulls: BTreeSet<ColumnName>,
}

fn is_named(argument: &str, TableName { database, table }: &TableName, column: Option<&str>) -> bool {
    let name = column.map_or_else(|| table.clone(), |column| format!("{table}.{column}"));
    argument.eq_ignore_ascii_case(&name) || argument.eq_ignore_ascii_case(&format!("{database}.{name}"))
}

fn columns(data: &Data) -> impl Iterator<Item = (ColumnName, &ColumnSummary)> {
    data.iter().flat_map(|(table, summary)| {
        summary.columns.iter().map(|(name, column)| ((table.clone(), name.clone()), column))
    })
}

fn find<'a>(data: &'a Data, (table, column): &ColumnName) -> Option<&'a ColumnSummary> {
    data.get(table)?.columns.get(column)
}

impl<'a> Baseline<'a> {
    pub(super) fn new(first: Run, ignored: &'a [String]) -> Result<Self, TestError> {
        first.require_success("without any fault, the command")?;
        if first.trace.commits().next().is_none() {
            let text = "nothing was exercised, because the command committed no write. It must connect to $DATABASE_URL, and must not roll back every transaction";
            return Err(TestError::Untestable(text.to_owned()));
        }
        let exists = |name: &str| {
            columns(&first.data).any(|((table, column), _)| {
                is_named(name, &table, None) || is_named(name, &table, Some(&column))
            })
        };
        if let Some(name) = ignored.iter().find(|name| !exists(name)) {
            return Err(TestError::Untestable(format!("--ignore {name} names no table and no TABLE.COLUMN")));
        }
        let commit_counts =
            first.trace.commit_counts().into_iter().map(|(kind, count)| (kind, Some(count))).collect();
        Ok(Self {
            first,
            runs: 1,
            ignored,
            commit_counts,
            varying_values: BTreeSet::new(),
            varying_nulls: BTreeSet::new(),
        })
    }

    pub(super) fn add(&mut self, control: Run) -> Result<(), TestError> {
        control.require_success(
            "the command is not repeatable: it succeeded once, but on the same initial data it",
        )?;
        if let Some((TableName { table, .. }, expected, actual)) =
            self.different_row_counts(&control.data).next()
        {
            return Err(TestError::Untestable(format!(
                "the command is not repeatable: without faults, it left {expected} rows in {table} in one run and {actual} in another. Make it do the same work in every run, or pass --ignore {table}"
            )));
        }
        for (name, expected) in columns(&self.first.data) {
            let actual = find(&control.data, &name);
            self.varying_nulls
                .extend(actual.is_none_or(|it| it.nulls != expected.nulls).then(|| name.clone()));
            self.varying_values
                .extend(actual.is_none_or(|it| it.checksum != expected.checksum).then_some(name));
        }
        let mut counts = control.trace.commit_counts();
        for (kind, count) in &mut self.commit_counts {
            *count = counts.remove(kind).filter(|again| Some(*again) == *count);
        }
        self.commit_counts.extend(counts.into_keys().map(|kind| (kind, None)));
        self.runs += 1;
        Ok(())
    }

    fn is_ignored(&self, table: &TableName, column: Option<&str>) -> bool {
        self.ignored.iter().any(|name| is_named(name, table, None) || is_named(name, table, column))
    }

    fn compares_values(&self, name: &ColumnName, column: &ColumnSummary) -> bool {
        column.kind != ColumnKind::Incidental
            && !self.varying_values.contains(name)
            && !self.is_ignored(&name.0, Some(&name.1))
    }

    /// Returns the columns that the program changes, but whose values are not compared.
    pub(super) fn ignored_columns(&self, initial: &Data) -> Vec<String> {
        let ignored = columns(&self.first.data).filter(|(name, column)| {
            find(initial, name) != Some(column) && !self.compares_values(name, column)
        });
        ignored.map(|((table, column), _)| format!("{}.{column}", table.table)).collect()
    }

    fn different_row_counts(&self, data: &Data) -> impl Iterator<Item = (&TableName, u64, u64)> {
        let counts =
            self.first.data.iter().map(|(table, expected)| {
                (table, expected.rows, data.get(table).map_or(0, |actual| actual.rows))
            });
        counts.filter(|(table, expected, actual)| expected != actual && !self.is_ignored(table, None))
    }

    /// Describes how the data differs after a fault in a transaction with these writes.
    pub(super) fn differences(&self, run: &Run, writes: &[TracedWrite], initial: &Data) -> Vec<String> {
        let (mut differences, mut resized) = (Vec::new(), BTreeSet::new());
        let has_fault = run.trace.fault().is_some();
        for (table, expected, actual) in self.different_row_counts(&run.data) {
            resized.insert(table);
            let is_otherwise_unused =
                initial.get(table).map_or(expected == 0, |before| *before == self.first.data[table])
                    && !self.commit_counts.keys().flatten().any(|write| write.tables.contains(table));
            let records_faults = has_fault && (is_otherwise_unused || has_word(&table.table, &LOG_WORDS));
            if actual < expected || !records_faults || writes.iter().any(|write| write.tables.contains(table))
            {
                differences.push(format!("{} has {actual} rows instead of {expected}", table.table));
            }
        }
        // After the same commits, text most likely differs because it contains a generated ID or an error message.
        let only_numbers = has_fault && run.trace.commit_counts() == self.first.trace.commit_counts();
        for (name, expected) in columns(&self.first.data) {
            let is_skipped = resized.contains(&name.0)
                || self.is_ignored(&name.0, Some(&name.1))
                || only_numbers && expected.kind != ColumnKind::Number;
            let Some(actual) = find(&run.data, &name).filter(|_| !is_skipped) else { continue };
            let label = format!("{}.{}", name.0.table, name.1);
            if actual.nulls != expected.nulls && !self.varying_nulls.contains(&name) {
                differences
                    .push(format!("{label} is NULL in {} rows instead of {}", actual.nulls, expected.nulls));
            } else if actual.checksum != expected.checksum && self.compares_values(&name, expected) {
                differences.push(match [actual.sum, expected.sum].map(|sum| (sum * 1e6).round() / 1e6) {
                    [actual, expected] if actual != expected => {
                        format!("{label} adds up to {actual} instead of {expected}")
                    }
                    _ => format!("{label} has other values"),
                });
            }
        }
        differences
    }

    /// Returns how often a kind of transaction has committed in a run, and how often in every control run.
    pub(super) fn compare_commits(&self, run: &Run, writes: &[TracedWrite]) -> Option<(usize, usize)> {
        let kind = kind_of(writes);
        Some((run.trace.commit_counts().get(&kind).copied().unwrap_or(0), (*self.commit_counts.get(&kind)?)?))
    }

    /// Returns whether a write adds to a column whose values vary, so that only the number of commits can be compared.
    pub(super) fn adds_varying_amount(&self, write: &TracedWrite) -> bool {
        columns(&self.first.data)
            .filter(|(name, column)| column.kind == ColumnKind::Number && self.varying_values.contains(name))
            .any(|((table, column), _)| {
                let adds =
                    ["+", "-"].iter().any(|sign| write.statement.contains(&format!("{column} {sign} ")));
                adds && write.tables.contains(&table) && !self.is_ignored(&table, Some(&column))
            })
    }
}
