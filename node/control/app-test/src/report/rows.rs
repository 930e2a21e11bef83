//! Describes rows and their differences.

use std::fmt;

use super::steps::shorten_text;
use crate::http::is_secret_name;
use crate::observation::changes::{Cell, Change, ChangedRow};
use crate::observation::data::Column;
use crate::observation::expected::{Comparison, Difference};

const VALUE_SHOWN_MAX: usize = 40;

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
    let describe = |(column, cell): &(Column, Cell)| match cell {
        Cell::Value(text) if column.is_number() => format!("{}={text}", column.name),
        Cell::Value(_) if is_secret_name(&column.name) => format!("{}=***", column.name),
        Cell::Value(text) => {
            format!(
                "{}='{}'",
                column.name,
                shorten_text(text, VALUE_SHOWN_MAX).replace(char::is_control, " ")
            )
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
    for sample in &comparison.samples {
        let side = if sample.is_expected { "expected" } else { "found   " };
        lines.extend(sample.rows.iter().map(|row| format!("{side} {}", describe_row(row))));
        lines.extend((sample.omitted > 0).then(|| format!("{side} {} more", sample.omitted)));
    }
    lines
}
