//! Copies and compares the stored keys of two tables that have the same definition, without decoding them.

use std::cmp::Ordering;

use bytes::Bytes;
use node_schema_change::CatalogSession;
use node_sql_types::error::SqlResult;
use node_store_api::keys::{ROW_INDEX, index_of_key, key_after, table_range};
use node_store_api::row_store::{Key, KeyRange, ReadMode, StoreTxn};
use node_tables::definition::TableDef;

const BATCH_KEYS: usize = 256;
/// The length of the table ID at the start of a key.
const TABLE_ID_LEN: usize = size_of::<u32>();

/// Reads a table's rows, index entries and used AUTO_INCREMENT values in key order.
struct KeyScan<'a> {
    table: &'a TableDef,
    mode: ReadMode,
    rest: Option<KeyRange>,
    /// In reverse order.
    batch: Vec<(Key, Bytes)>,
}

impl<'a> KeyScan<'a> {
    fn new(table: &'a TableDef, mode: ReadMode) -> Self {
        Self { table, mode, rest: Some(table_range(table.id)), batch: Vec::new() }
    }

    fn next(
        &mut self,
        txn: &mut dyn StoreTxn,
        session: &CatalogSession<'_>,
    ) -> SqlResult<Option<(Key, Bytes)>> {
        while self.batch.is_empty()
            && let Some(range) = self.rest.take()
        {
            session.check_not_killed()?;
            self.batch = txn.scan(&range, false, BATCH_KEYS, self.mode)?;
            self.rest =
                self.batch.get(BATCH_KEYS - 1).map(|(last, _)| KeyRange { start: key_after(last), ..range });
            // This skips the statistics, and the indexes that are being built or have been dropped.
            let is_live =
                |index| index <= ROW_INDEX || self.table.indexes.iter().any(|live| live.id == index);
            self.batch.retain(|(key, _)| index_of_key(key).is_some_and(|(_, index)| is_live(index)));
            self.batch.reverse();
        }
        Ok(self.batch.pop())
    }
}

/// Returns whether the key's value is the key of a row.
fn is_index_entry(key: &Key) -> bool {
    index_of_key(key).is_some_and(|(_, index)| index > ROW_INDEX)
}

fn without_table_id(key: &[u8]) -> &[u8] {
    key.get(TABLE_ID_LEN..).unwrap_or_default()
}

fn move_to_table(table: u32, (key, value): &(Key, Bytes)) -> (Key, Bytes) {
    let moved = |key: &Key| Key::from([&table.to_be_bytes(), without_table_id(key)].concat());
    (moved(key), if is_index_entry(key) { moved(value) } else { value.clone() })
}

/// Makes a locked table equal to the model, and returns whether that has written a key.
pub(super) fn write_difference(
    txn: &mut dyn StoreTxn,
    table: &TableDef,
    (source, model): (&mut dyn StoreTxn, &TableDef),
    session: &CatalogSession<'_>,
) -> SqlResult<bool> {
    let (mut own, mut wanted) =
        (KeyScan::new(table, ReadMode::Latest), KeyScan::new(model, ReadMode::Snapshot));
    let (mut left, mut right) = (own.next(txn, session)?, wanted.next(source, session)?);
    loop {
        let (order, is_same) = match (&left, &right) {
            (None, None) => return Ok(txn.has_written_table(table.id)),
            (Some(_), None) => (Ordering::Less, false),
            (None, Some(_)) => (Ordering::Greater, false),
            (Some((key, value)), Some((other_key, other))) => {
                let is_same = match is_index_entry(key) {
                    true => without_table_id(value) == without_table_id(other),
                    false => value == other,
                };
                (without_table_id(key).cmp(without_table_id(other_key)), is_same)
            }
        };
        match (order, &left, &right) {
            (Ordering::Equal, ..) if is_same => {}
            (Ordering::Less, Some((key, _)), _) => txn.delete(key.clone())?,
            (_, _, entry) => {
                entry
                    .iter()
                    .map(|entry| move_to_table(table.id, entry))
                    .try_for_each(|(key, value)| txn.put(key, value))?;
            }
        }
        if order.is_le() {
            left = own.next(txn, session)?;
        }
        if order.is_ge() {
            right = wanted.next(source, session)?;
        }
    }
}

/// Fills the new tables of one transaction.
#[derive(Default)]
pub(super) struct Loader {
    bytes: usize,
}

impl Loader {
    /// Copies the model's keys into a table with an unused ID, and returns whether there were any.
    pub(super) fn copy(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: u32,
        (source, model): (&mut dyn StoreTxn, &TableDef),
        session: &CatalogSession<'_>,
    ) -> SqlResult<bool> {
        let (mut scan, bytes_before) = (KeyScan::new(model, ReadMode::Snapshot), self.bytes);
        let unlocked_max = session.limits.index_load_bytes.min(session.options.limit.bytes());
        while let Some(entry) = scan.next(source, session)? {
            let (key, value) = move_to_table(table, &entry);
            self.bytes += key.len() + value.len();
            // A load is faster, but does not count towards the limits on a transaction's memory.
            match self.bytes <= unlocked_max {
                true => txn.load(&mut std::iter::once((key, value)))?,
                false => txn.put(key, value)?,
            }
        }
        Ok(self.bytes > bytes_before)
    }
}
