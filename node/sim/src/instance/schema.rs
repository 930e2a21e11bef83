//! Simulates a table whose index is rebuilt repeatedly while its rows are written, in the same way as
//! `node_sql::ddl` (`docs/rfcs/0015-schema-changes.md`).
//!
//! A writer writes a row together with its entry in the current index, and requires the table definition to
//! be unchanged at commit. A schema change makes the table read-only in one transaction. In a second
//! transaction it waits for in-flight commits (the barrier), reads the rows without locks, builds the other
//! index, and makes that index current.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_core::ids::{Height, Key};
use node_core::purge::is_purge_floor_version;
use node_core::txn::SharedTxn;
use node_locks::runtime;
use node_sql_catalog::storage::row_store::{ReadMode, RowStore, StoreError, StoreTxn};

use super::workload::key;

pub(super) const ROWS: u64 = 6;

/// A statement on the table whose index is rebuilt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SchemaOp {
    Write(u64),
    /// Starts the schema change with this number by making the table read-only, even if an earlier schema
    /// change is unfinished.
    Begin(u32),
    /// Finishes the schema change with this number, unless another one has superseded it.
    Finish(u32),
}

#[derive(Clone, Copy, Debug, Default)]
struct SimTableDefinition {
    /// Which of the two indexes is the current one.
    index: u8,
    /// The number of the schema change that has made the table read-only, if any.
    change: Option<u32>,
}

impl SimTableDefinition {
    fn decode(value: Option<&Bytes>) -> SimTableDefinition {
        let Some((index, change)) = value.and_then(|value| value.split_first()) else {
            return SimTableDefinition::default();
        };
        SimTableDefinition { index: *index, change: change.try_into().ok().map(u32::from_be_bytes) }
    }
    fn encode(self) -> Bytes {
        [self.index].into_iter().chain(self.change.into_iter().flat_map(u32::to_be_bytes)).collect()
    }
}

fn definition_key() -> Key {
    key(b'd', 0)
}
fn row_key(row: u64) -> Key {
    key(b'r', row)
}
fn entry_key(index: u8, row: u64) -> Key {
    key(b'e', u64::from(index) * ROWS + row)
}
pub(super) fn keys() -> impl Iterator<Item = Key> {
    (0..ROWS).flat_map(|row| [row_key(row), entry_key(0, row), entry_key(1, row)]).chain([definition_key()])
}

pub(super) fn run(op: SchemaOp, txn: &mut dyn StoreTxn, store: &dyn RowStore) -> Result<(), StoreError> {
    let mode = if matches!(op, SchemaOp::Write(_)) { ReadMode::Share } else { ReadMode::Update };
    let definition = SimTableDefinition::decode(txn.get(&definition_key(), mode)?.as_ref());
    let next = match op {
        SchemaOp::Write(row) if definition.change.is_none() => {
            let value = Bytes::copy_from_slice(&runtime::random_u64().to_be_bytes());
            txn.put(row_key(row), value.clone())?;
            return txn.put(entry_key(definition.index, row), value);
        }
        SchemaOp::Begin(change) => SimTableDefinition { change: Some(change), ..definition },
        SchemaOp::Finish(change) if definition.change == Some(change) => {
            store.wait_for_other_writers(&false.into())?;
            for row in 0..ROWS {
                let value = txn.get(&row_key(row), ReadMode::Latest)?;
                txn.put(entry_key(1 - definition.index, row), value.unwrap_or_default())?;
            }
            SimTableDefinition { index: 1 - definition.index, change: None }
        }
        SchemaOp::Write(_) | SchemaOp::Finish(_) => return Ok(()),
    };
    txn.put(definition_key(), next.encode())
}

/// Asserts that every rebuilt index contains the rows written under all earlier definitions. Returns the
/// number of index builds.
pub(crate) fn check_indexes<'t>(committed: impl Iterator<Item = &'t SharedTxn> + Clone) -> u64 {
    let definition = definition_key();
    // The versions of each row, with the table definition under which each was written.
    let mut rows: BTreeMap<&Key, BTreeMap<Height, (Height, &Option<Bytes>)>> = BTreeMap::new();
    for txn in committed.clone() {
        let Some(check) = txn.checks.iter().find(|check| check.key == definition) else { continue };
        // A floor is a placeholder base version for a key that was not found. The table definition is never
        // deleted, so here it means that the definition had not been written yet.
        let definition_height = if is_purge_floor_version(check.base) { Height(0) } else { check.height() };
        for write in &txn.writes {
            rows.entry(&write.key).or_default().insert(write.height(), (definition_height, &write.value));
        }
    }
    let mut built = 0;
    for txn in committed {
        let written = |key: &Key| txn.writes.iter().find(|write| write.key == *key);
        let Some(change) = written(&definition) else { continue };
        let SimTableDefinition { index, change: None } = SimTableDefinition::decode(change.value.as_ref())
        else {
            continue;
        };
        built += 1;
        for row in 0..ROWS {
            let mut versions =
                rows.get(&row_key(row)).into_iter().flat_map(|versions| versions.values().rev());
            let Some((_, value)) =
                versions.find(|(definition_height, _)| *definition_height < change.height())
            else {
                continue;
            };
            let entry = written(&entry_key(index, row)).map(|entry| &entry.value);
            assert_eq!(entry, Some(*value), "the index built by {} disagrees with row {row}", txn.id);
        }
    }
    built
}
