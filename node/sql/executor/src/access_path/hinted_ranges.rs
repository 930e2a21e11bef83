//! Computes the ranges of an index that can hold the rows which satisfy a [`RangeHint`].

use node_sql_catalog::plan::scan_hints::{RangeCondition, RangeHint};
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, Value};
use node_store_api::keys::prefix_range;
use node_store_api::row_store::KeyRange;
use node_tables::definition::TableDef;

use super::{AccessPath, KeyOrRange, ScanConstraintValue, keys_and_ranges_to_read, usable_indexes};

/// Sorted, disjoint ranges of the first part of an index.
pub(crate) struct HintedRanges {
    pub(crate) index: u8,
    pub(crate) ranges: Vec<KeyRange>,
    /// Whether each range has one value, which is not NULL.
    pub(crate) are_lookups: bool,
}

/// Returns the ranges of each index that the hint limits.
pub(crate) fn hinted_ranges(table: &TableDef, hint: &RangeHint, zone: SqlTimeZone) -> Vec<HintedRanges> {
    usable_indexes(table)
        .filter(|(_, index)| index.prefix_length(0).is_none())
        .filter_map(|(position, index)| {
            RangeBuilder { table, index: position, column: index.columns[0], values: &hint.values, zone }
                .build(&hint.condition)
        })
        .collect()
}

struct RangeBuilder<'a> {
    table: &'a TableDef,
    index: u8,
    column: usize,
    values: &'a [Value],
    zone: SqlTimeZone,
}

impl RangeBuilder<'_> {
    /// Returns `None` if the condition does not limit the index.
    fn build(&self, condition: &RangeCondition) -> Option<HintedRanges> {
        let path = AccessPath { index: self.index, ..AccessPath::default() };
        let bound = |or_equal| if or_equal { 1 } else { 2 };
        let null_path = AccessPath { equal: 1, null_mask: 1, ..path };
        match *condition {
            RangeCondition::And(ref parts) => {
                parts.iter().filter_map(|part| self.build(part)).reduce(HintedRanges::intersection)
            }
            RangeCondition::Or(ref parts) => {
                parts.iter().try_fold(self.empty(), |all, part| Some(all.union(self.build(part)?)))
            }
            RangeCondition::Constant { value } => (self.values[value] != Value::Int(1)).then(|| self.empty()),
            // In a NOT NULL column, IS NULL can match the zero date.
            RangeCondition::IsNull { column } | RangeCondition::IsNotNull { column }
                if !self.table.columns[column].nullable =>
            {
                None
            }
            RangeCondition::IsNull { column } => self.search(column, null_path, &Value::Null),
            RangeCondition::IsNotNull { column } => {
                let after_nulls = self.search(column, null_path, &Value::Null)?.ranges.pop()?.end?;
                let mut whole = self.search(column, path, &Value::Null)?;
                whole.ranges.first_mut()?.start = after_nulls;
                Some(whole)
            }
            RangeCondition::Equal { column, value } => {
                self.search(column, AccessPath { equal: 1, ..path }, &self.values[value])
            }
            RangeCondition::Less { column, value, or_equal } => {
                self.search(column, AccessPath { high: bound(or_equal), ..path }, &self.values[value])
            }
            RangeCondition::Greater { column, value, or_equal } => {
                self.search(column, AccessPath { low: bound(or_equal), ..path }, &self.values[value])
            }
        }
    }

    fn empty(&self) -> HintedRanges {
        HintedRanges { index: self.index, ranges: Vec::new(), are_lookups: true }
    }

    /// Returns what an access path with one argument reads, if `column` is the index's first part.
    fn search(&self, column: usize, mut path: AccessPath, value: &Value) -> Option<HintedRanges> {
        // With daylight saving time, local times do not have the order of the stored instants.
        let is_reordered = matches!(self.table.columns[column].ty, ColumnType::Timestamp(_))
            && !matches!(self.zone, SqlTimeZone::Fixed(_));
        if column != self.column || is_reordered && !value.is_null() {
            return None;
        }
        let spans = keys_and_ranges_to_read(
            self.table,
            &mut path,
            &[ScanConstraintValue::One(value.clone())],
            self.zone,
        );
        let ranges = spans.into_iter().map(|span| match span {
            KeyOrRange::Point(key) => prefix_range(key.to_vec()),
            KeyOrRange::Range(range) | KeyOrRange::Groups(range, _) => range,
        });
        Some(HintedRanges {
            index: self.index,
            ranges: ranges.collect(),
            are_lookups: path.equal == 1 && path.null_mask == 0,
        })
    }
}

impl HintedRanges {
    fn intersection(self, other: Self) -> Self {
        let ranges =
            self.ranges.iter().flat_map(|one| other.ranges.iter().filter_map(|it| one.intersection(it)));
        Self { ranges: ranges.collect(), are_lookups: self.are_lookups || other.are_lookups, ..self }
    }

    fn union(mut self, other: Self) -> Self {
        self.ranges.extend(other.ranges);
        self.ranges.sort_by(|one, other| one.start.cmp(&other.start));
        self.ranges.dedup_by(|later, earlier| {
            let overlaps = earlier.end.as_ref().is_none_or(|end| later.start < *end);
            if overlaps {
                earlier.end = earlier.end.take().zip(later.end.take()).map(|(one, other)| one.max(other));
            }
            overlaps
        });
        Self { are_lookups: self.are_lookups && other.are_lookups, ..self }
    }
}
