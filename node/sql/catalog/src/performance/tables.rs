//! How often rows of tables were read and changed, and by which index: for `performance_schema.table_io_waits…` and
//! UPDATE_TIME.

use std::collections::HashMap;

/// Tables more than that are forgotten together: most of them are gone.
const TABLES_MAX: usize = 20_000;

/// How rows were changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reads {
    pub fetched: u64,
    pub inserted: u64,
    pub updated: u64,
    pub deleted: u64,
}

impl Reads {
    pub fn written(&self) -> u64 {
        self.inserted + self.updated + self.deleted
    }
    pub fn with(self, more: Reads) -> Reads {
        Reads {
            fetched: self.fetched + more.fetched,
            inserted: self.inserted + more.inserted,
            updated: self.updated + more.updated,
            deleted: self.deleted + more.deleted,
        }
    }
}

/// What the statement under way has read and written: few tables, so that looking for one costs next to nothing.
#[derive(Default)]
pub struct Touched {
    all: Vec<((u32, u8), Reads)>,
    /// Scans of whole tables.
    pub scans: u64,
}

impl Touched {
    /// Counts rows of a table, read by one of its indexes or in the order of the rows.
    pub fn count(&mut self, table: u32, index: u8, rows: Reads) {
        match self.all.iter_mut().find(|(place, _)| *place == (table, index)) {
            Some((_, so_far)) => *so_far = so_far.with(rows),
            None => self.all.push(((table, index), rows)),
        }
    }
    pub fn examined(&self) -> u64 {
        self.all.iter().map(|(_, reads)| reads.fetched).sum()
    }
}

#[derive(Default)]
struct Table {
    by_index: HashMap<u8, Reads>,
    changed_micros: Option<i64>,
}

/// All tables by their numbers, since the instance has begun or somebody has truncated this.
#[derive(Default)]
pub struct Tables {
    by_number: HashMap<u32, Table>,
    /// Of all tables, whatever has been forgotten of each.
    pub total: Reads,
}

impl Tables {
    /// Takes in what a statement has done that ended at a time, and leaves nothing of it there.
    pub fn add(&mut self, touched: &mut Touched, now_micros: i64) {
        if self.by_number.len() > TABLES_MAX {
            self.by_number.clear();
        }
        for ((table, index), reads) in touched.all.drain(..).filter(|((table, _), _)| *table != 0) {
            self.total = self.total.with(reads);
            let table = self.by_number.entry(table).or_default();
            let so_far = table.by_index.entry(index).or_default();
            *so_far = so_far.with(reads);
            if reads.written() > 0 {
                table.changed_micros = Some(now_micros);
            }
        }
        touched.scans = 0;
    }
    /// Of an index, by its place in the definition, or of the rows.
    pub fn of_index(&self, table: u32, index: u8) -> Reads {
        self.by_number.get(&table).and_then(|table| table.by_index.get(&index)).copied().unwrap_or_default()
    }
    /// Of a table; `None`: nobody has used it.
    pub fn of(&self, table: u32) -> Option<Reads> {
        Some(self.by_number.get(&table)?.by_index.values().fold(Reads::default(), |all, one| all.with(*one)))
    }
    /// When its rows were changed last: microseconds since 1970.
    pub fn changed(&self, table: u32) -> Option<i64> {
        self.by_number.get(&table)?.changed_micros
    }
    /// UPDATE_TIME stays.
    pub fn forget(&mut self) {
        self.by_number.values_mut().for_each(|table| table.by_index.clear());
    }
}
