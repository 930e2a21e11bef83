//! Describes rows and their differences.

use std::fmt;

use super::steps::shorten_text;
use crate::http::is_secret_name;
use crate::observation::changes::{CURRENT_UNIX_TIME, Cell, Change, ChangedRow};
use crate::observation::data::Column;
use crate::observation::expected::{Comparison, Difference};

/// A row's texts share the second length, but each gets at least the first.
const TEXT_LENGTHS: [usize; 2] = [40, 300];

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RowCount { table, actual, expected } => {
                write!(f, "{table} has {actual} rows instead of {expected}")
            }
            Self::Sum { column, actual, expected } => {
                write!(f, "{column} adds up to {actual} instead of {expected}")
            }
            Self::OtherRows { table } => write!(f, "{table} has other rows"),
            Self::OtherValues { column } => write!(f, "{column} has other values"),
            Self::OtherColumns { table } => write!(f, "{table} has other columns"),
            Self::MissingTable { table } => write!(f, "{table} is missing"),
            Self::DuplicateReference { column } => write!(f, "{column} refers to one row twice"),
        }
    }
}

pub(super) fn describe_cells(row: &ChangedRow) -> String {
    let length = TEXT_LENGTHS[0].max(TEXT_LENGTHS[1] / row.cells.len().max(1));
    let describe = |(column, cell): &(Column, Cell)| match cell {
        Cell::Value(text) if text == CURRENT_UNIX_TIME => format!("{}=now", column.name),
        Cell::Value(text) if column.is_number() => format!("{}={text}", column.name),
        Cell::Value(_) if is_secret_name(&column.name) => format!("{}=***", column.name),
        Cell::Value(text) => {
            format!("{}='{}'", column.name, shorten_text(text, length).replace(char::is_control, " "))
        }
        Cell::Null | Cell::Unchanged => format!("{}=NULL", column.name),
    };
    Vec::from_iter(row.cells.iter().map(describe)).join(", ")
}

/// Returns a line such as `updated orders (id=1, status='paid')`.
pub(super) fn describe_row(row: &ChangedRow) -> String {
    let verb = match row.change {
        Change::Inserted => "inserted",
        Change::Updated => "updated",
        Change::Deleted => "deleted",
    };
    format!("{verb} {} ({})", row.table, describe_cells(row))
}

pub(super) fn describe_samples(comparison: &Comparison) -> Vec<String> {
    let mut lines = Vec::new();
    for pair in comparison.samples.chunks(2) {
        let texts =
            Vec::from_iter(pair.iter().map(|sample| Vec::from_iter(sample.rows.iter().map(describe_row))));
        // Rows that look the same refer to the rows of another table that differ.
        if texts.first() == texts.get(1) && !lines.is_empty() {
            continue;
        }
        for (sample, texts) in pair.iter().zip(texts) {
            let side = if sample.is_expected { "expected" } else { "found   " };
            lines.extend(texts.iter().map(|text| format!("{side} {text}")));
            lines.extend((sample.omitted > 0).then(|| format!("{side} {} more", sample.omitted)));
        }
    }
    lines
}
