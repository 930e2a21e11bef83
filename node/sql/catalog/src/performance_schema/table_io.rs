//! Counts row reads and writes per table and index, for `performance_schema.table_io_waits…` and UPDATE_TIME.

use foldhash::HashMap;

/// When more than this many tables have I/O counters, all counters are cleared, because most of those tables
/// have probably been dropped.
const MAX_TRACKED_TABLES: usize = 20_000;

/// Numbers of rows read and written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowIoCounts {
    pub fetched: u64,
    pub inserted: u64,
    pub updated: u64,
    pub deleted: u64,
}

impl RowIoCounts {
    pub fn written(&self) -> u64 {
        self.inserted + self.updated + self.deleted
    }
    pub fn plus(self, more: RowIoCounts) -> RowIoCounts {
        RowIoCounts {
            fetched: self.fetched + more.fetched,
            inserted: self.inserted + more.inserted,
            updated: self.updated + more.updated,
            deleted: self.deleted + more.deleted,
        }
    }
}

/// Row I/O of the running statement. A statement touches few tables, so a linear search is cheap.
#[derive(Default)]
pub struct StatementTableIo {
    per_index: Vec<((u32, u8), RowIoCounts)>,
    pub full_scans: u64,
}

impl StatementTableIo {
    /// Adds row counts for a table, accessed through one of its indexes or by a table scan.
    pub fn record(&mut self, table: u32, index: u8, rows: RowIoCounts) {
        match self.per_index.iter_mut().find(|(key, _)| *key == (table, index)) {
            Some((_, so_far)) => *so_far = so_far.plus(rows),
            None => self.per_index.push(((table, index), rows)),
        }
    }
    /// Returns changes to the row counts of tables, with the tables' IDs.
    pub fn row_count_changes(&self) -> impl Iterator<Item = (u32, i64)> {
        let changes = self
            .per_index
            .iter()
            .map(|((table, _), rows)| (*table, rows.inserted as i64 - rows.deleted as i64));
        changes.filter(|(_, change)| *change != 0)
    }

    pub fn rows_examined(&self) -> u64 {
        self.per_index.iter().map(|(_, reads)| reads.fetched).sum()
    }
}

#[derive(Default)]
struct TableIo {
    by_index: HashMap<u8, RowIoCounts>,
    last_modified_micros: Option<i64>,
}

/// Row I/O per table since instance startup or the last TRUNCATE.
#[derive(Default)]
pub struct TableIoStats {
    by_table_id: HashMap<u32, TableIo>,
    /// The total over all tables, which resetting the per-table counters does not affect.
    pub total: RowIoCounts,
}

impl TableIoStats {
    /// Moves the counters of a statement that finished at `now_micros` into the totals.
    pub fn add(&mut self, touched: &mut StatementTableIo, now_micros: i64) {
        if self.by_table_id.len() > MAX_TRACKED_TABLES {
            self.by_table_id.clear();
        }
        for ((table, index), reads) in touched.per_index.drain(..).filter(|((table, _), _)| *table != 0) {
            self.total = self.total.plus(reads);
            let table = self.by_table_id.entry(table).or_default();
            let so_far = table.by_index.entry(index).or_default();
            *so_far = so_far.plus(reads);
            if reads.written() > 0 {
                table.last_modified_micros = Some(now_micros);
            }
        }
        touched.full_scans = 0;
    }
    /// Returns the counts for an index (by its position in the definition) or for table scans.
    pub fn index_counts(&self, table: u32, index: u8) -> RowIoCounts {
        self.by_table_id.get(&table).and_then(|table| table.by_index.get(&index)).copied().unwrap_or_default()
    }
    /// Returns a table's counts, or `None` if it has not been accessed.
    pub fn table_counts(&self, table: u32) -> Option<RowIoCounts> {
        Some(
            self.by_table_id
                .get(&table)?
                .by_index
                .values()
                .fold(RowIoCounts::default(), |all, one| all.plus(*one)),
        )
    }
    /// Returns when a table's rows were last modified, in Unix microseconds.
    pub fn last_modified(&self, table: u32) -> Option<i64> {
        self.by_table_id.get(&table)?.last_modified_micros
    }
    /// Clears the counters but keeps UPDATE_TIME.
    pub fn reset(&mut self) {
        self.by_table_id.values_mut().for_each(|table| table.by_index.clear());
    }
}
