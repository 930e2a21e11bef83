//! Separates a request's own work from what a server writes on the side.

use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use node_sql_types::schema::TableName;

use crate::observation::changes::{CURRENT_UNIX_TIME, Cell, Change, Changes};
use crate::observation::data::{Column, Table, Tables};
use crate::observation::expected::is_named;

/// How far the server's clock may differ.
const CLOCK_MARGIN_SECONDS: i64 = 2;
/// A local time differs from UTC by a multiple of the first value, and by at most the second.
const ZONE_SECONDS: [i64; 2] = [15 * 60, 14 * 3_600];

/// Tables and columns whose changes are not compared.
#[derive(Clone, Default)]
pub(super) struct Bookkeeping {
    tables: BTreeSet<TableName>,
    columns: BTreeSet<(TableName, String)>,
    /// The tables of `--compare`, in which a refreshed time is a change too.
    compared: BTreeSet<TableName>,
    knows_only_utc: bool,
}

fn is_current_time(value: &str, period: &RangeInclusive<Timestamp>, knows_only_utc: bool) -> bool {
    let (start, end) =
        (period.start().as_second() - CLOCK_MARGIN_SECONDS, period.end().as_second() + CLOCK_MARGIN_SECONDS);
    let is_unix_time = |number: f64| {
        [1.0, 1e3, 1e6, 1e9].iter().any(|unit| (start..=end).contains(&((number / unit) as i64)))
    };
    let local = value.trim_end_matches('Z').parse().or_else(|_| DateTime::strptime("%Y%m%d%H%M%S", value));
    let local = local
        .ok()
        .filter(|_| value.len() > "2027-01-01".len())
        .and_then(|time| time.to_zoned_datetime(TimeZone::UTC).ok());
    value.parse().is_ok_and(is_unix_time)
        || local.map(|time| time.timestamp().as_second() - start).is_some_and(|offset| {
            let zone = if knows_only_utc { 0 } else { ZONE_SECONDS[1] };
            offset.abs() <= zone + end - start && offset.rem_euclid(ZONE_SECONDS[0]) <= end - start
        })
}

impl Bookkeeping {
    /// Hides only what is certainly no work. The current time of another zone may also be an expiry in one hour.
    pub(super) fn certain(tables: &Tables, ignored: &[String]) -> Self {
        let mut bookkeeping = Self { knows_only_utc: true, ..Self::default() };
        bookkeeping.adjust(tables, &[], ignored);
        bookkeeping
    }

    /// Adds the tables into which a read-only request or an idle server has inserted, and the columns that it has updated.
    pub(super) fn add(&mut self, changes: &Changes) {
        for (name, table) in &changes.0 {
            self.tables.extend((!table.rows(Change::Inserted).is_empty()).then(|| name.clone()));
            for row in table.rows(Change::Updated) {
                let updated = table
                    .columns
                    .iter()
                    .zip(row)
                    .filter(|(column, cell)| !column.is_primary && **cell != Cell::Unchanged);
                self.columns.extend(updated.map(|(column, _)| (name.clone(), column.name.clone())));
            }
        }
    }

    /// Applies `--compare` and `--ignore`.
    pub(super) fn adjust(&mut self, tables: &Tables, compared: &[String], ignored: &[String]) {
        let is_listed =
            |list: &[String], table, column| list.iter().any(|name| is_named(name, table, column));
        for (name, table) in tables {
            if is_listed(compared, name, None) {
                self.compared.insert(name.clone());
                self.tables.remove(name);
                self.columns.retain(|(table, _)| table != name);
            }
            self.tables.extend(is_listed(ignored, name, None).then(|| name.clone()));
            let columns = table.columns.iter().filter(|column| is_listed(ignored, name, Some(&column.name)));
            self.columns.extend(columns.map(|column| (name.clone(), column.name.clone())));
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        let columns = self.columns.iter().filter(|(table, _)| !self.tables.contains(table));
        let columns = columns.map(|(table, column)| format!("{}.{column}", table.table));
        self.tables.iter().map(|name| name.table.clone()).chain(columns)
    }

    /// Returns `after` without the changes of bookkeeping, and without the updates that only refresh a time.
    pub(super) fn remove(
        &self,
        before: &Tables,
        mut after: Tables,
        period: RangeInclusive<Timestamp>,
    ) -> Tables {
        for (name, table) in &mut after {
            let Some(old) =
                before.get(name).filter(|old| !Arc::ptr_eq(old, table) && old.columns == table.columns)
            else {
                continue;
            };
            if self.tables.contains(name) {
                *table = old.clone();
                continue;
            }
            let old_rows: HashMap<_, _> = old.rows.iter().map(|row| (old.key_of(row), row)).collect();
            let Table { columns, rows } = Arc::make_mut(table);
            let is_ignored = |column: &Column| self.columns.contains(&(name.clone(), column.name.clone()));
            for row in rows {
                let old_row = old_rows.get(&old.key_of(row));
                for (index, (column, value)) in columns.iter().zip(row).enumerate() {
                    let old_value = old_row.map(|row| &row[index]);
                    if old_value == Some(value) || column.is_primary {
                        continue;
                    }
                    let had_time = old_value
                        .and_then(Option::as_ref)
                        .is_some_and(|old| old.contains(|it| matches!(it, '1'..='9')));
                    let is_now =
                        value.as_ref().is_some_and(|it| is_current_time(it, &period, self.knows_only_utc));
                    let is_refreshed = is_now && had_time && !self.compared.contains(name);
                    match old_value {
                        Some(old) if is_ignored(column) || is_refreshed => value.clone_from(old),
                        _ if is_now => {
                            *value =
                                Some(if column.is_number() { CURRENT_UNIX_TIME } else { "now" }.to_owned())
                        }
                        _ => {}
                    }
                }
            }
        }
        after
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn current_time_is_recognized_in_any_unit_and_zone() {
        let start: Timestamp = "2027-01-02T10:07:30Z".parse().unwrap();
        let seconds = start.as_second();
        for (value, expected) in [
            ("2027-01-02 10:07:31.250000", true),
            ("2027-01-02 15:37:30", true),
            ("20270102100730", true),
            (&seconds.to_string(), true),
            (&format!("{seconds}123"), true),
            ("2027-01-02 10:00:00", false),
            ("2027-01-03 10:07:30", false),
            ("2027-01-02", false),
            (&(seconds + 3_600).to_string(), false),
        ] {
            assert_eq!(is_current_time(value, &(start..=start), false), expected, "{value}");
            let is_utc = expected && value != "2027-01-02 15:37:30";
            assert_eq!(is_current_time(value, &(start..=start), true), is_utc, "{value}");
        }
    }
}
