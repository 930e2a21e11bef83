//! The in-memory hash table of a hash join. It stores only the columns that the statement reads.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, Hasher};

use foldhash::fast::RandomState;
use node_locks::memory_budget::MemoryReservation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::parse_datetime;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, Value};
use node_store_api::keys::KEY_PREFIX_LEN;
use node_tables::definition::TableDef;
use node_tables::encoding::{Cell, ColumnOffsets, cell_at, cell_bytes, push_key, push_values};

use crate::access_path::{AccessPath, HashJoinKey, push_equality_key};

/// Maximum size of a hash table, regardless of available memory.
const BYTES_MAX: usize = 1 << 30;
/// Marks the end of a hash chain.
const END_OF_CHAIN: u32 = u32::MAX;
/// Marks a column that is not stored.
const NOT_STORED: u32 = u32::MAX;
/// Size of a row header: the offset of the next row in the chain, the length of the join key and the length
/// of the row key. The header is followed by the column offsets, the join key, the row key and the column
/// values.
const ROW_HEADER_BYTES: usize = 12;

/// A hasher for keys that are already hashes.
#[derive(Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, _: &[u8]) {}
    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

/// The rows of a table, hashed by their join key.
pub(super) struct JoinHashTable {
    join_key: HashJoinKey,
    path: AccessPath,
    zone: SqlTimeZone,
    /// For each table column, its position among the stored columns.
    column_slots: Vec<u32>,
    stored_columns: usize,
    rows: Vec<u8>,
    /// Offsets of the first and last row of each hash chain.
    chains: HashMap<u64, (u32, u32), BuildHasherDefault<IdentityHasher>>,
    hash: RandomState,
    /// The encoded join key being inserted or probed.
    probe_key: Vec<u8>,
    located: ColumnOffsets,
    at: u32,
    memory: MemoryReservation,
}

impl JoinHashTable {
    pub(super) fn new(table: &TableDef, join_key: HashJoinKey, path: AccessPath, zone: SqlTimeZone) -> Self {
        let mut stored_columns = 0;
        let place = |column| {
            let place = if join_key.uses_column(column) { stored_columns } else { NOT_STORED };
            stored_columns += u32::from(join_key.uses_column(column));
            place
        };
        let places = (0..table.columns.len()).map(place).collect();
        Self {
            join_key,
            path,
            zone,
            column_slots: places,
            stored_columns: stored_columns as usize,
            rows: Vec::new(),
            chains: HashMap::default(),
            hash: RandomState::default(),
            probe_key: Vec::new(),
            located: ColumnOffsets::default(),
            at: END_OF_CHAIN,
            memory: MemoryReservation::default(),
        }
    }

    /// Inserts a row. `before` holds the values of columns that were added after the row was written.
    pub(super) fn insert(
        &mut self,
        table: &TableDef,
        before: &[Value],
        (key, row): (&[u8], &[u8]),
    ) -> SqlResult<()> {
        let damaged = || SqlError::internal("a stored row is corrupt");
        self.probe_key.clear();
        self.located.reset(table.columns.len());
        for &(column, place) in &self.join_key.key_columns {
            let value = match self.located.find(&table.columns, row, column)? {
                0 => before[column].clone(),
                offset => cell_at(row, offset).ok_or_else(damaged)?.to_value(),
            };
            if value.is_null() {
                // NULL never matches in a join.
                return Ok(());
            }
            let ty = &table.columns[column].ty;
            // A local time in a repeated hour equals both instants, although an index finds only the first.
            let is_local = place >= usize::from(self.path.equal) && !self.path.is_utc(place);
            let value = match ty {
                ColumnType::Timestamp(fsp) if is_local && self.zone.is_named() => {
                    let first = parse_datetime(&value.text())
                        .map(|utc| self.zone.local_to_utc(self.zone.utc_to_local(utc)));
                    first.map_or(value, |first| Value::Text(first.format(*fsp)))
                }
                _ => value,
            };
            push_key(&value, ty, None, &mut self.probe_key);
        }
        let start = self.rows.len();
        let here = u32::try_from(start).unwrap_or(END_OF_CHAIN);
        let own = key.get(KEY_PREFIX_LEN..).unwrap_or_default();
        let own = if own == self.probe_key { &[] } else { own };
        for number in [END_OF_CHAIN, self.probe_key.len() as u32, own.len() as u32] {
            self.rows.extend_from_slice(&number.to_le_bytes());
        }
        let places = self.rows.len();
        self.rows.resize(places + 4 * self.stored_columns, 0);
        self.rows.extend_from_slice(&self.probe_key);
        self.rows.extend_from_slice(own);
        for (column, &place) in
            self.column_slots.iter().enumerate().filter(|(_, place)| **place != NOT_STORED)
        {
            let at = places + 4 * place as usize;
            let cell = (self.rows.len() - start) as u32;
            self.rows[at..at + 4].copy_from_slice(&cell.to_le_bytes());
            match self.located.find(&table.columns, row, column)? {
                0 => push_values([&before[column]], &mut self.rows),
                offset => self.rows.extend_from_slice(cell_bytes(row, offset).ok_or_else(damaged)?),
            }
        }
        let last = self.chains.entry(self.hash.hash_one(&self.probe_key[..])).or_insert((here, END_OF_CHAIN));
        let before = std::mem::replace(&mut last.1, here);
        if before != END_OF_CHAIN {
            self.rows[before as usize..][..4].copy_from_slice(&here.to_le_bytes());
        }
        Ok(())
    }

    /// Reserves memory for the table's current size. Returns false if not enough is available.
    pub(super) fn try_reserve_memory(&mut self) -> bool {
        let chains = self.chains.capacity() * std::mem::size_of::<(u64, u32, u32, u8)>();
        // The row buffer and the chain map are copied when they grow, so reserve 50% extra.
        let bytes = (self.rows.capacity() + chains) / 2 * 3;
        bytes < BYTES_MAX && self.memory.try_reserve_optional(bytes)
    }

    fn read_u32(&self, at: usize) -> u32 {
        let bytes = self.rows.get(at..at + 4).and_then(|bytes| bytes.try_into().ok());
        bytes.map_or(END_OF_CHAIN, u32::from_le_bytes)
    }

    fn join_key_at(&self, row: usize) -> &[u8] {
        let start = row + ROW_HEADER_BYTES + 4 * self.stored_columns;
        &self.rows[start..start + self.read_u32(row + 4) as usize]
    }

    /// Moves the hash table's cursor to the first row that matches the scan's arguments.
    pub(super) fn probe(&mut self, table: &TableDef, argument: &dyn Fn(usize) -> Value) {
        self.probe_key.clear();
        self.at = END_OF_CHAIN;
        for &(column, place) in &self.join_key.key_columns {
            let ty = &table.columns[column].ty;
            let zone = if self.path.is_utc(place) { SqlTimeZone::UTC } else { self.zone };
            if !push_equality_key(&argument(place), (ty, zone), false, &mut self.probe_key) {
                return;
            }
        }
        self.at =
            self.chains.get(&self.hash.hash_one(&self.probe_key[..])).map_or(END_OF_CHAIN, |chain| chain.0);
        self.skip_collisions();
    }

    /// Skips rows that have the same hash but a different key.
    fn skip_collisions(&mut self) {
        while self.at != END_OF_CHAIN && self.join_key_at(self.at as usize) != self.probe_key {
            self.at = self.read_u32(self.at as usize);
        }
    }

    pub(super) fn at_end(&self) -> bool {
        self.at == END_OF_CHAIN
    }

    pub(super) fn advance(&mut self) {
        self.at = self.read_u32(self.at as usize);
        self.skip_collisions();
    }

    /// Returns a column of the current row, or `None` if the column is not stored.
    pub(super) fn cell(&self, column: usize) -> Option<Cell<'_>> {
        let place = *self.column_slots.get(column).filter(|place| **place != NOT_STORED)?;
        let row = self.at as usize;
        cell_at(&self.rows, self.at + self.read_u32(row + ROW_HEADER_BYTES + 4 * place as usize))
    }

    /// Returns the key of the current row, without the table's key prefix.
    pub(super) fn key(&self) -> &[u8] {
        let row = self.at as usize;
        let probe_key = self.join_key_at(row);
        let start = row + ROW_HEADER_BYTES + 4 * self.stored_columns + probe_key.len();
        match self.read_u32(row + 8) as usize {
            0 => probe_key,
            length => &self.rows[start..start + length],
        }
    }
}
