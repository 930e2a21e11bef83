//! Rows of a table in memory, found by what some of their columns equal. They hold only the columns that the statement
//! reads.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, Hasher};

use foldhash::fast::RandomState;
use node_locks::large::Held;
use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::encoding::{Cell, Located, PREFIX, cell_at, cell_bytes, push_key, push_values};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_sql_types::zone::Zone;

use crate::access::{Joined, push_equal};

/// Larger tables are not gathered, however much memory there is.
const BYTES_MAX: usize = 1 << 30;
/// No row.
const END: u32 = u32::MAX;
/// Of a column that is not kept.
const NOWHERE: u32 = u32::MAX;
/// A row begins with the place of the next one of the same hash, the length of what it is found by, and that of its key.
/// Then come the places of its columns within it, what it is found by, its key, and the columns.
const HEAD: usize = 12;

/// Hashes are what it is asked with.
#[derive(Default)]
struct AsItIs(u64);

impl Hasher for AsItIs {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, _: &[u8]) {}
    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

/// See the module.
pub(super) struct Gathered {
    joined: Joined,
    /// Where each column of the table is among those kept.
    places: Vec<u32>,
    kept: usize,
    rows: Vec<u8>,
    /// The first and the last row of each hash.
    chains: HashMap<u64, (u32, u32), BuildHasherDefault<AsItIs>>,
    hash: RandomState,
    /// What is looked for.
    asked: Vec<u8>,
    located: Located,
    at: u32,
    memory: Held,
}

impl Gathered {
    pub(super) fn new(table: &TableDef, joined: Joined) -> Self {
        let mut kept = 0;
        let place = |column| {
            let place = if joined.uses(column) { kept } else { NOWHERE };
            kept += u32::from(joined.uses(column));
            place
        };
        let places = (0..table.columns.len()).map(place).collect();
        Self {
            joined,
            places,
            kept: kept as usize,
            rows: Vec::new(),
            chains: HashMap::default(),
            hash: RandomState::default(),
            asked: Vec::new(),
            located: Located::default(),
            at: END,
            memory: Held::default(),
        }
    }

    /// Adds a row. `before`: what its columns are that it is older than.
    pub(super) fn put(
        &mut self,
        table: &TableDef,
        before: &[Value],
        (key, row): (&[u8], &[u8]),
    ) -> SqlResult<()> {
        let damaged = || SqlError::internal("a stored row is damaged");
        self.asked.clear();
        self.located.begin(table.columns.len());
        for &(column, _) in &self.joined.by {
            let value = match self.located.find(&table.columns, row, column)? {
                0 => before[column].clone(),
                offset => cell_at(row, offset).ok_or_else(damaged)?.value(),
            };
            if value.is_null() {
                // It equals nothing.
                return Ok(());
            }
            push_key(&value, &table.columns[column].ty, None, &mut self.asked);
        }
        let start = self.rows.len();
        let here = u32::try_from(start).unwrap_or(END);
        let own = key.get(PREFIX..).unwrap_or_default();
        let own = if own == self.asked { &[] } else { own };
        for number in [END, self.asked.len() as u32, own.len() as u32] {
            self.rows.extend_from_slice(&number.to_le_bytes());
        }
        let places = self.rows.len();
        self.rows.resize(places + 4 * self.kept, 0);
        self.rows.extend_from_slice(&self.asked);
        self.rows.extend_from_slice(own);
        for (column, &place) in self.places.iter().enumerate().filter(|(_, place)| **place != NOWHERE) {
            let at = places + 4 * place as usize;
            let cell = (self.rows.len() - start) as u32;
            self.rows[at..at + 4].copy_from_slice(&cell.to_le_bytes());
            match self.located.find(&table.columns, row, column)? {
                0 => push_values([&before[column]], &mut self.rows),
                offset => self.rows.extend_from_slice(cell_bytes(row, offset).ok_or_else(damaged)?),
            }
        }
        let last = self.chains.entry(self.hash.hash_one(&self.asked[..])).or_insert((here, END));
        let before = std::mem::replace(&mut last.1, here);
        if before != END {
            self.rows[before as usize..][..4].copy_from_slice(&here.to_le_bytes());
        }
        Ok(())
    }

    /// Whether there is memory for what has been gathered.
    pub(super) fn has_room(&mut self) -> bool {
        let chains = self.chains.capacity() * std::mem::size_of::<(u64, u32, u32, u8)>();
        // Both grow by being copied.
        let bytes = (self.rows.capacity() + chains) / 2 * 3;
        bytes < BYTES_MAX && self.memory.spare(bytes)
    }

    fn number(&self, at: usize) -> u32 {
        let bytes = self.rows.get(at..at + 4).and_then(|bytes| bytes.try_into().ok());
        bytes.map_or(END, u32::from_le_bytes)
    }

    fn asked_at(&self, row: usize) -> &[u8] {
        let start = row + HEAD + 4 * self.kept;
        &self.rows[start..start + self.number(row + 4) as usize]
    }

    /// Looks for the rows with the arguments of a scan.
    pub(super) fn find(&mut self, table: &TableDef, zone: Zone, argument: &dyn Fn(usize) -> Value) {
        self.asked.clear();
        self.at = END;
        for &(column, place) in &self.joined.by {
            let ty = &table.columns[column].ty;
            if !push_equal(&argument(place), (ty, zone), false, &mut self.asked) {
                return;
            }
        }
        self.at = self.chains.get(&self.hash.hash_one(&self.asked[..])).map_or(END, |chain| chain.0);
        self.skip_others();
    }

    /// Others may have the same hash.
    fn skip_others(&mut self) {
        while self.at != END && self.asked_at(self.at as usize) != self.asked {
            self.at = self.number(self.at as usize);
        }
    }

    pub(super) fn at_end(&self) -> bool {
        self.at == END
    }

    pub(super) fn advance(&mut self) {
        self.at = self.number(self.at as usize);
        self.skip_others();
    }

    /// A column of the row that it is at; `None` if it is not kept.
    pub(super) fn cell(&self, column: usize) -> Option<Cell<'_>> {
        let place = *self.places.get(column).filter(|place| **place != NOWHERE)?;
        let row = self.at as usize;
        cell_at(&self.rows, self.at + self.number(row + HEAD + 4 * place as usize))
    }

    /// The key of that row, without what all keys of the table begin with.
    pub(super) fn key(&self) -> &[u8] {
        let row = self.at as usize;
        let asked = self.asked_at(row);
        let start = row + HEAD + 4 * self.kept + asked.len();
        match self.number(row + 8) as usize {
            0 => asked,
            length => &self.rows[start..start + length],
        }
    }
}
