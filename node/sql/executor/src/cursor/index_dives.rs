//! Chooses the index of a locking read when it starts. The choice decides which rows are locked. Like MySQL, the scan
//! first counts the rows in the ranges that it could read.

use node_sql_catalog::plan::scan_hints::RangeHint;
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;
use node_store_api::row_store::{KeyRange, ReadMode};
use node_tables::encoding::{decode_row, index_entry};

use super::locking_reads::LockingScan;
use super::{MAX_BATCH_ROWS, TableScan};
use crate::access_path::{
    AccessPath, HintedRanges, KeyOrRange, OrderingIndex, ScanConstraintValue, hinted_ranges,
};
use crate::rows::with_txn;

/// As in MySQL, another index is cheaper than a full scan for about this many rows plus a quarter of the table.
const RANGE_ROWS_MIN: usize = 6;
/// Bounds the cost of counting.
const RANGE_ROWS_MAX: usize = 10_000;

impl TableScan {
    /// Returns the ranges that a full scan reads instead, according to the hint among its arguments.
    pub(super) fn choose_hinted_ranges(
        &self,
        arguments: &[ScanConstraintValue],
    ) -> SqlResult<Option<HintedRanges>> {
        let (ReadMode::Share | ReadMode::Update, [ScanConstraintValue::One(Value::Bytes(hint)), ..]) =
            (self.mode, arguments)
        else {
            return Ok(None);
        };
        let Some(hint) = RangeHint::unpack(hint) else { return Ok(None) };
        let mut candidates = hinted_ranges(&self.module.table, &hint, self.zone);
        // MySQL's SELECT avoids a sort of ranges, which would lock the rows beyond its LIMIT.
        if self.may_end_early && !self.locking.is_dml_target {
            candidates.retain(|it| !self.needs_sorting(it));
        }
        if let [only] = &candidates[..]
            && self.always_beats_full_scan(only)
        {
            return Ok(candidates.pop());
        }
        let (mut best, mut limit) =
            (None, (RANGE_ROWS_MIN + self.module.estimated_rows() / 4).min(RANGE_ROWS_MAX));
        for candidate in candidates {
            let rows = self.count_rows(&candidate.ranges, limit)?;
            let fits_in_memory = rows <= MAX_BATCH_ROWS || !self.needs_sorting(&candidate);
            if rows < limit && fits_in_memory || best.is_none() && self.always_beats_full_scan(&candidate) {
                (best, limit) = (Some(candidate), rows);
            }
        }
        Ok(best)
    }

    /// With a LIMIT, MySQL prefers ranges of any size, even in another index.
    fn always_beats_full_scan(&self, found: &HintedRanges) -> bool {
        found.index == self.path.index || self.may_end_early && !self.needs_sorting(found)
    }

    /// Returns whether the rows in these ranges lack the order that SQLite expects from the scan.
    fn needs_sorting(&self, found: &HintedRanges) -> bool {
        if !self.path.is_ordered || found.index == self.path.index {
            return false;
        }
        let table = &self.module.table;
        let [planned, index] = [self.path.index, found.index].map(|at| &table.indexes[usize::from(at)]);
        let orders_equal_values = index.unique && index.columns.len() == 1
            || table.sorted_key_parts(index).skip(1).eq(table.sorted_key_parts(planned));
        !(found.are_lookups && found.ranges.len() <= 1 && orders_equal_values)
    }

    pub(super) fn start_in_ranges(&mut self, found: HintedRanges) -> SqlResult<()> {
        let sorts_rows = self.needs_sorting(&found);
        let (planned, HintedRanges { index, mut ranges, are_lookups }) = (self.path, found);
        let bound = u8::from(!are_lookups);
        self.path = AccessPath {
            index,
            equal: u8::from(are_lookups),
            list_mask: u8::from(are_lookups && ranges.len() > 1),
            low: bound,
            high: bound,
            descending: planned.descending && !sorts_rows,
            is_covering: planned.is_covering && index == planned.index,
            is_index_only: false,
            needs_sort: planned.needs_sort || sorts_rows,
            ..planned
        };
        {
            let mut slot = self.module.slot.lock();
            slot.touched.full_scans -= 1;
            self.locking = LockingScan::new(&mut slot, &self.module, self.path);
        }
        if self.path.descending {
            ranges.reverse();
        }
        let definition = &self.module.table.indexes[usize::from(index)];
        let are_row_keys = definition.primary && self.path.is_unique_lookup(definition);
        self.spans = ranges
            .into_iter()
            .map(|range| if are_row_keys { KeyOrRange::Point(range.start) } else { KeyOrRange::Range(range) })
            .collect();
        match sorts_rows {
            true => self.fetch_sorted(OrderingIndex { index: planned.index, descending: planned.descending }),
            false => self.fetch_batch(),
        }
    }

    /// Starts a read with ORDER BY and LIMIT on a small table. If its ranges have several rows, it reads the index that
    /// gives the order instead.
    pub(super) fn start_with_index_dive(&mut self, ordering: OrderingIndex) -> SqlResult<()> {
        if self.has_several_rows()? {
            let OrderingIndex { index, descending } = ordering;
            let reports_matches = self.path.reports_matches;
            return self
                .start(AccessPath { index, descending, reports_matches, ..AccessPath::default() }, &[]);
        }
        // More rows can enter the range before it is locked, so they must be sorted.
        self.fetch_sorted(ordering)
    }

    /// Reads all remaining rows as one batch.
    fn fetch_sorted(&mut self, ordering: OrderingIndex) -> SqlResult<()> {
        let table = self.module.table.clone();
        let (index, mut sorted) = (&table.indexes[usize::from(ordering.index)], Vec::new());
        while !self.spans.is_empty() {
            self.fetch_batch()?;
            for (key, row) in self.rows.drain(..) {
                let position = match index.primary {
                    true => key.clone(),
                    false => index_entry(&table, index, &decode_row(&table, &row)?, &key).key,
                };
                sorted.push((position, key, row));
            }
        }
        sorted.sort_unstable();
        self.rows.extend(sorted.into_iter().map(|(_, key, row)| (key, row)));
        if ordering.descending {
            self.rows.reverse();
        }
        Ok(())
    }

    /// Counts up to `limit` keys, without locks.
    fn count_rows(&self, ranges: &[KeyRange], limit: usize) -> SqlResult<usize> {
        with_txn(&self.module.slot, |txn| {
            ranges.iter().try_fold(0, |count, range| {
                Ok(match limit - count {
                    0 => count,
                    rest => count + txn.scan(range, false, rest, ReadMode::Latest)?.len(),
                })
            })
        })
    }

    /// As in InnoDB's estimate, each range counts as at least one row.
    fn has_several_rows(&self) -> SqlResult<bool> {
        match self.spans.front() {
            Some(KeyOrRange::Range(range)) if self.spans.len() == 1 => {
                Ok(self.count_rows(std::slice::from_ref(range), 2)? > 1)
            }
            _ => Ok(self.spans.len() > 1),
        }
    }
}
