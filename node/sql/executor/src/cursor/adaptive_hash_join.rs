//! Adaptive hash join. SQLite restarts the scan of a join's inner table for every outer row. Once the
//! restarts have cost as much as a full scan, the table is loaded into a [hash table](super::hash_table). A
//! join therefore costs at most twice the optimum, whatever the planner estimated.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::Value;
use node_store_api::keys::{ROW_INDEX, index_prefix, index_range, key_after};
use node_store_api::row_store::{Key, ReadMode};
use node_tables::encoding::Cell;

use super::hash_table::JoinHashTable;
use super::{FIRST_BATCH_ROWS, TableScan, next_batch_size};
use crate::access_path::{AccessPath, HashJoinKey};
use crate::virtual_table::utc_column_source;

/// Cost of restarting a scan, in scanned rows.
const RESTART_COST: usize = 4;
/// Cost of fetching the row of an index entry, in scanned rows.
const INDEX_FETCH_COST: usize = 4;
/// How many times more such a fetch costs if the table is not cached.
const UNCACHED_FETCH_FACTOR: usize = 10;
/// Cost of reading a row and copying it into the hash table, in scanned rows.
const HASH_BUILD_COST: usize = 2;
/// The accumulated cost of scan restarts at which building a hash table is first considered.
const FIRST_CHECK_COST: usize = 16 * RESTART_COST;

/// Identifies a scan by the number of its access path and the address of its plan's label string. This
/// distinguishes the scans that SQLite runs on one table for the branches of an OR.
pub(crate) type ScanId = (i32, usize);

/// The state that decides when a repeatedly restarted scan switches to a hash join.
pub(super) struct AdaptiveHashJoinState {
    plan: ScanId,
    starts: usize,
    /// The accumulated cost of scan restarts at which to reconsider building a hash table.
    next_check_cost: usize,
    hash_table: HashTableState,
}

enum HashTableState {
    NotBuilt,
    Built(Box<JoinHashTable>),
    /// No hash table can be built, because there is not enough memory or the scan has no join key.
    Unavailable,
}

impl TableScan {
    /// Decides whether this restart of the scan [probes the hash table](TableScan::probe_hash_table), and
    /// builds the hash table once that is cheaper than further restarts. `label` returns the access plan's
    /// label, and `stopped` returns whether the statement has been killed.
    pub(crate) fn should_use_hash_table(
        &mut self,
        plan: ScanId,
        label: &dyn Fn() -> String,
        stopped: &dyn Fn() -> bool,
    ) -> SqlResult<bool> {
        self.uses_hash_table = false;
        // Building the hash table locks every row, which only a full scan would do anyway.
        let may_read_all_rows =
            self.mode == ReadMode::Snapshot || self.mode == ReadMode::Share && self.path.is_full_scan();
        if !std::mem::replace(&mut self.started, true) || !may_read_all_rows {
            return Ok(false);
        }
        let begin = || {
            Box::new(AdaptiveHashJoinState {
                plan,
                starts: 0,
                next_check_cost: FIRST_CHECK_COST,
                hash_table: HashTableState::NotBuilt,
            })
        };
        let repeated = self.adaptive_hash_join.get_or_insert_with(begin);
        if repeated.plan != plan {
            return Ok(false);
        }
        match &repeated.hash_table {
            HashTableState::Built(_) => self.uses_hash_table = true,
            HashTableState::Unavailable => {}
            HashTableState::NotBuilt => {
                repeated.starts += 1;
                let path = self.module.path(plan.0);
                let index = self.module.table.indexes.get(usize::from(path.index));
                let row = if !path.is_index_only && index.is_some_and(|index| !index.primary) {
                    INDEX_FETCH_COST
                } else {
                    1
                };
                let spent = repeated.starts * RESTART_COST + self.read * row;
                if spent < repeated.next_check_cost {
                    return Ok(false);
                }
                let build_cost = self.module.estimated_rows().saturating_mul(HASH_BUILD_COST);
                let uncached_limit = build_cost / UNCACHED_FETCH_FACTOR;
                let may_be_uncached =
                    row == INDEX_FETCH_COST && (spent < uncached_limit || !self.module.is_cached());
                repeated.next_check_cost = if may_be_uncached { uncached_limit } else { build_cost };
                if spent >= repeated.next_check_cost {
                    let found = self.build_hash_table(path, &label(), stopped)?;
                    self.uses_hash_table = matches!(found, HashTableState::Built(_));
                    if let Some(repeated) = &mut self.adaptive_hash_join {
                        repeated.hash_table = found;
                    }
                }
            }
        }
        Ok(self.uses_hash_table)
    }

    fn build_hash_table(
        &mut self,
        path: AccessPath,
        label: &str,
        stopped: &dyn Fn() -> bool,
    ) -> SqlResult<HashTableState> {
        let module = self.module.clone();
        let table = &*module.table;
        let Some(joined) = HashJoinKey::from_plan_label(label) else {
            return Ok(HashTableState::Unavailable);
        };
        let mut gathered = JoinHashTable::new(table, joined, path, self.zone);
        let mut slot = module.slot.lock();
        let txn =
            slot.txn.as_mut().ok_or_else(|| SqlError::internal("a table was read outside a transaction"))?;
        let (mut range, mut batch) = (index_range(table.id, ROW_INDEX), FIRST_BATCH_ROWS);
        loop {
            let rows = txn.scan(&range, path.descending, batch, self.mode)?;
            for (key, row) in &rows {
                gathered.insert(table, &module.missing_column_values, (key, row))?;
            }
            if !gathered.try_reserve_memory() || stopped() {
                return Ok(HashTableState::Unavailable);
            }
            match rows.last() {
                Some((last, _)) if rows.len() >= batch => match path.descending {
                    true => range.end = Some(last.clone()),
                    false => range.start = key_after(last),
                },
                _ => break,
            }
            batch = next_batch_size(batch, &rows);
        }
        Ok(HashTableState::Built(Box::new(gathered)))
    }

    pub(super) fn hash_table_mut(&mut self) -> Option<&mut JoinHashTable> {
        match &mut self.adaptive_hash_join.as_mut()?.hash_table {
            HashTableState::Built(rows) => Some(rows),
            HashTableState::NotBuilt | HashTableState::Unavailable => None,
        }
    }

    pub(super) fn is_probe_exhausted(&self) -> bool {
        match self.adaptive_hash_join.as_ref().map(|repeated| &repeated.hash_table) {
            Some(HashTableState::Built(gathered)) => gathered.at_end(),
            _ => true,
        }
    }

    /// Starts a probe of the hash table with the scan's arguments.
    pub(crate) fn probe_hash_table(&mut self, argument: &dyn Fn(usize) -> Value) {
        let TableScan { module, adaptive_hash_join: repeated, .. } = self;
        if let Some(HashTableState::Built(gathered)) =
            repeated.as_mut().map(|repeated| &mut repeated.hash_table)
        {
            gathered.probe(&module.table, argument);
        }
    }

    /// Returns a cell of the current row while the scan is probing the hash table.
    pub(super) fn hash_table_cell(&mut self, column: usize) -> SqlResult<Cell<'_>> {
        let (source, zone) = utc_column_source(&self.module.table, column)
            .map_or((column, self.zone), |source| (source, SqlTimeZone::UTC));
        let Some(gathered) = self.hash_table_mut() else { return Ok(Cell::Null) };
        if gathered.cell(source).is_none() {
            // The hash table lacks this column, so fetch the full row. SQLite sometimes reads columns that it
            // did not report as used, especially the row key.
            let tail = gathered.key().to_vec();
            let key = Key::from([index_prefix(self.module.table.id, ROW_INDEX), tail].concat());
            self.rows = vec![(key.clone(), super::fetch_row(&self.module, &key, self.mode)?)];
            (self.at, self.is_located) = (0, false);
            return self.stored_cell(column);
        }
        let TableScan { adaptive_hash_join: repeated, module, in_zone, .. } = self;
        let Some(HashTableState::Built(gathered)) = repeated.as_ref().map(|repeated| &repeated.hash_table)
        else {
            return Ok(Cell::Null);
        };
        Ok(super::cell_in_time_zone(
            gathered.cell(source).unwrap_or(Cell::Null),
            &module.table.columns[source].ty,
            zone,
            in_zone,
        ))
    }
}
