//! Compares the copy of a table with its source, and finds the columns and a row that differ.
//!
//! The servers may return rows in different orders, and a table may not fit in memory. All comparisons therefore use
//! sums of hashes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mysql::Conn;
use node_setup::sql::{RawRow, SqlError, quote_text};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::rows::{Column, ValueFormat, scan};
use super::schema::Table;

/// The search for a row divides the table into this many buckets, and keeps the rows of one bucket in memory.
const BUCKETS: u64 = 1 << 16;
/// Limits that keep a message short enough for the cluster's status.
const COLUMNS_SHOWN_MAX: usize = 3;
const VALUE_BYTES_SHOWN_MAX: usize = 40;
/// Interval at which one connection is kept from timing out while the other reads a table.
const PING_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TableChecksum {
    pub(super) rows: u64,
    /// The sum of the rows' hashes, without their generated columns.
    copied_sum: u64,
    /// The sum of the rows' hashes, with all columns.
    complete_sum: u64,
    column_sums: Vec<u64>,
}

fn combine(hash: u64, next: u64) -> u64 {
    xxh3_64_with_seed(&next.to_le_bytes(), hash)
}

impl TableChecksum {
    pub(super) fn new(columns: &[Column]) -> TableChecksum {
        TableChecksum { column_sums: vec![0; columns.len()], ..TableChecksum::default() }
    }

    pub(super) fn add(&mut self, columns: &[Column], row: &RawRow) {
        let (mut copied, mut generated) = (0, 0);
        for ((column, value), sum) in columns.iter().zip(row).zip(&mut self.column_sums) {
            let hash = column.hash_value(value.as_deref());
            *sum = sum.wrapping_add(hash);
            let row_hash = if column.is_generated { &mut generated } else { &mut copied };
            *row_hash = combine(*row_hash, hash);
        }
        self.rows += 1;
        self.copied_sum = self.copied_sum.wrapping_add(copied);
        self.complete_sum = self.complete_sum.wrapping_add(combine(copied, generated));
    }
}

#[derive(Debug)]
pub(super) struct TableDifference {
    /// Whether all copied values are equal, so that only values which the cluster has computed differ.
    pub(super) is_only_generated: bool,
    pub(super) description: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TableVersion {
    Source,
    Copy,
}

/// Reads the columns with these indexes from one version of the table, and passes each row to the last argument.
type ReadRows<'a> = dyn FnMut(TableVersion, &[usize], &mut dyn FnMut(&RawRow)) -> Result<(), SqlError> + 'a;

/// Reads the copy back. The source's snapshot is read again only to find a row that differs.
pub(super) fn compare(
    snapshot: &mut Conn,
    target: &mut Conn,
    table: &Table,
    original: &TableChecksum,
) -> Result<Option<TableDifference>, SqlError> {
    find_difference(&table.columns, original, &mut |version, indexes, visit| {
        let (reading, idle) = match version {
            TableVersion::Source => (&mut *snapshot, &mut *target),
            TableVersion::Copy => (&mut *target, &mut *snapshot),
        };
        let mut pinged_at = Instant::now();
        scan(reading, table, indexes.iter().map(|at| table.columns[*at].select_expression()), |row| {
            if pinged_at.elapsed() >= PING_INTERVAL {
                // A lost connection is reported when it is needed.
                let _ = idle.ping();
                pinged_at = Instant::now();
            }
            visit(&row);
            Ok(())
        })
    })
}

fn find_difference(
    columns: &[Column],
    original: &TableChecksum,
    read: &mut ReadRows<'_>,
) -> Result<Option<TableDifference>, SqlError> {
    let (all, mut copy) = (Vec::from_iter(0..columns.len()), TableChecksum::new(columns));
    read(TableVersion::Copy, &all, &mut |row| copy.add(columns, row))?;
    if copy == *original {
        return Ok(None);
    }
    let is_only_generated = (copy.rows, copy.copied_sum) == (original.rows, original.copied_sum);
    let mut differing = all.clone();
    differing.retain(|at| {
        columns[*at].is_generated == is_only_generated && copy.column_sums[*at] != original.column_sums[*at]
    });
    let (subject, compared, others) = match &differing[..] {
        _ if copy.rows != original.rows => {
            (format!("{} rows instead of {}", copy.rows, original.rows), &all[..], &[][..])
        }
        [] => ("values exchanged between rows".to_owned(), &all[..], &[][..]),
        [first, others @ ..] => (format!("column {}", columns[*first].quoted_name), &differing[..1], others),
    };
    let row = find_row(columns, compared, read).unwrap_or_else(|error| format!("unknown ({error})"));
    let mut description = format!("{subject}, row {row}");
    for at in others {
        description += &format!(", also column {}", columns[*at].quoted_name);
    }
    Ok(Some(TableDifference { is_only_generated, description }))
}

/// Describes a row whose `compared` columns differ. The first pass finds a bucket, and the second a row in it.
fn find_row(columns: &[Column], compared: &[usize], read: &mut ReadRows<'_>) -> Result<String, SqlError> {
    const SIGNS: [(TableVersion, i64); 2] = [(TableVersion::Source, 1), (TableVersion::Copy, -1)];
    let key = identifying_columns(columns);
    let selected = [&key[..], compared].concat();
    let hash_row = |row: &RawRow| {
        selected.iter().zip(row).map(|(at, value)| columns[*at].hash_value(value.as_deref())).fold(0, combine)
    };
    // Each bucket has the source's number of rows and sum of hashes, minus those of the copy.
    let mut buckets = BTreeMap::<u64, (i64, i64)>::new();
    for (version, sign) in SIGNS {
        read(version, &selected, &mut |row| {
            let hash = hash_row(row);
            let (count, sum) = buckets.entry(hash % BUCKETS).or_default();
            (*count, *sum) = (*count + sign, sum.wrapping_add(hash.cast_signed().wrapping_mul(sign)));
        })?;
    }
    // The highest count selects a row of the source, which the user can look up.
    let bucket =
        buckets.into_iter().filter(|(_, balance)| *balance != (0, 0)).max_by_key(|(_, balance)| *balance);
    let mut rows = BTreeMap::<u64, (i64, String)>::new();
    for (version, sign) in SIGNS {
        read(version, &selected, &mut |row| {
            let hash = hash_row(row);
            if bucket.is_some_and(|(bucket, _)| bucket == hash % BUCKETS) {
                let values = key.iter().map(|at| &columns[*at]).zip(row);
                rows.entry(hash).or_insert_with(|| (0, describe_row(values))).0 += sign;
            }
        })?;
    }
    let row = rows.into_values().filter(|(count, _)| *count != 0).max();
    row.map(|(_, description)| description).ok_or(SqlError::UnexpectedResult("other rows than before"))
}

/// Returns the indexes of the primary key's columns, or of the first columns of a table without one.
pub(super) fn identifying_columns(columns: &[Column]) -> Vec<usize> {
    let key: Vec<usize> = (0..columns.len()).filter(|at| columns[*at].is_key).collect();
    if key.is_empty() { (0..columns.len().min(COLUMNS_SHOWN_MAX)).collect() } else { key }
}

pub(super) fn describe_row<'a>(values: impl Iterator<Item = (&'a Column, &'a Option<Vec<u8>>)>) -> String {
    let describe = |(column, value): (&Column, &Option<Vec<u8>>)| {
        let shown = value.as_deref().map(|bytes| &bytes[..bytes.len().min(VALUE_BYTES_SHOWN_MAX)]);
        let mut text = format!("{} = ", column.quoted_name);
        match (&column.format, shown) {
            (ValueFormat::Text | ValueFormat::Json, Some(bytes)) => {
                text += &quote_text(&String::from_utf8_lossy(bytes))
            }
            _ => column.write_literal(shown, &mut text),
        }
        text.extend((shown != value.as_deref()).then_some('…'));
        text
    };
    format!("({})", values.map(describe).collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares rows of `id`, `note`, `price` and the generated `day`, whose values are separated by commas.
    fn difference(has_key: bool, source: &[&str], copy: &[&str]) -> Option<(bool, String)> {
        let column = |name, data_type| Column::new(name, data_type, "utf8mb4".to_owned());
        let columns = [
            Column { is_key: has_key, ..column("id", "int") },
            column("note", "text"),
            column("price", "double"),
            Column { is_generated: true, ..column("day", "int") },
        ];
        let parse = |row: &&str| -> RawRow {
            row.split(',').map(|text| (text != "NULL").then(|| text.into())).collect()
        };
        let mut original = TableChecksum::new(&columns);
        source.iter().for_each(|row| original.add(&columns, &parse(row)));
        let found = find_difference(&columns, &original, &mut |version, indexes, visit| {
            let rows = if version == TableVersion::Source { source } else { copy };
            for row in rows.iter().map(parse) {
                visit(&indexes.iter().map(|at| row[*at].clone()).collect());
            }
            Ok(())
        });
        found.unwrap().map(|found| (found.is_only_generated, found.description))
    }

    #[test]
    fn order_and_float_spelling_are_no_difference() {
        assert_eq!(difference(true, &["1,a,1e3,5", "2,,1,5"], &["2,,1,5", "1,a,1000,5"]), None);
    }

    #[test]
    fn difference_names_its_column_and_row() {
        let source = ["1,a,1,5", "2,,1,5"];
        for (copy, is_only_generated, expected) in [
            (&["1,a,1,6", "2,NULL,1,5"][..], false, "column `note`, row (`id` = 2)"),
            (&["1,b,1,5", "2,,2,5"], false, "column `note`, row (`id` = 1), also column `price`"),
            (&["1,a,1,5", "3,,1,5"], false, "column `id`, row (`id` = 2)"),
            (&["1,a,1,5", "2,,1,6"], true, "column `day`, row (`id` = 2)"),
            (&["2,,1,5"], false, "1 rows instead of 2, row (`id` = 1)"),
            (&["1,a,1,5", "2,,1,5", "3,,1,5"], false, "3 rows instead of 2, row (`id` = 3)"),
        ] {
            assert_eq!(difference(true, &source, copy), Some((is_only_generated, expected.to_owned())));
        }
        assert!(matches!(difference(true, &source, &["1,,1,5", "2,a,1,5"]), Some((false, _))));
    }

    #[test]
    fn row_without_a_key_is_named_by_its_first_values() {
        let (_, description) = difference(false, &["1,a,NULL,5"; 2], &["1,a,NULL,5", "1,b,NULL,5"]).unwrap();
        assert_eq!(description, "column `note`, row (`id` = 1, `note` = 'a', `price` = NULL)");
    }
}
