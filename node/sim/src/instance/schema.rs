//! A table with an index that is rebuilt again and again while its rows are written, as `node_sql::ddl` does it
//! (`docs/rfcs/0015-schema-changes.md`).
//!
//! A writer checks the definition, and writes a row together with its entry in the current index. A schema change makes the
//! table read-only in one transaction. In a second one it passes the barrier, reads the rows without locks, writes the other
//! index, and makes that the current one.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_core::cache::View;
use node_core::ids::{Height, Key};
use node_core::instance::Ask;
use node_core::locks::LockMode;
use node_core::purge::is_floor;
use node_core::quorum::Mode;
use node_core::txn::SharedTxn;

use super::Instance;
use super::session::{State, Stepped, Stop, Txn};
use super::workload::key;
use crate::context::Context;
use crate::faults::Plant;

pub(super) const ROWS: u64 = 6;

/// A statement on the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SchemaOp {
    Write(u64),
    /// Makes the table read-only for the change with this number, also if an earlier change has not ended.
    Begin(u32),
    /// Ends the change with this number, unless another one has taken its place.
    Finish(u32),
}

#[derive(Clone, Copy, Debug, Default)]
struct Definition {
    /// Which of the two indexes is the current one.
    index: u8,
    /// The change for which the table is read-only.
    change: Option<u32>,
}

impl Definition {
    fn decode(value: Option<&Bytes>) -> Definition {
        let Some((index, change)) = value.and_then(|value| value.split_first()) else {
            return Definition::default();
        };
        Definition { index: *index, change: change.try_into().ok().map(u32::from_be_bytes) }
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

/// How far a statement has come. It runs again from its beginning after every wait.
#[derive(Default)]
pub(super) struct SchemaProgress {
    /// The barrier has been asked for. The session goes on only when that request has succeeded.
    asked: bool,
    definition: Option<Definition>,
    rows: u64,
    /// The value for the next index entry.
    value: Option<Bytes>,
}

impl Instance {
    pub(super) fn schema_statement(&mut self, txn: &mut Txn, op: SchemaOp, context: &mut Context) -> Stepped {
        let definition = match txn.schema.definition {
            Some(definition) => definition,
            None => {
                let mode =
                    if matches!(op, SchemaOp::Write(_)) { LockMode::Shared } else { LockMode::Exclusive };
                let value = self.hold(txn, &definition_key(), mode, true, context)?;
                *txn.schema.definition.insert(Definition::decode(value.as_ref()))
            }
        };
        let next = match op {
            SchemaOp::Write(row) if definition.change.is_none() => {
                return self.write_row(txn, definition, row, context);
            }
            SchemaOp::Begin(change) => Definition { change: Some(change), ..definition },
            SchemaOp::Finish(change) if definition.change == Some(change) => {
                self.barrier(txn, context)?;
                self.build_index(txn, 1 - definition.index, context)?;
                Definition { index: 1 - definition.index, change: None }
            }
            SchemaOp::Write(_) | SchemaOp::Finish(_) => return Ok(()),
        };
        txn.overlay.insert(definition_key(), Some(next.encode()));
        Ok(())
    }

    fn write_row(
        &mut self,
        txn: &mut Txn,
        definition: Definition,
        row: u64,
        context: &mut Context,
    ) -> Stepped {
        if txn.schema.value.is_none() {
            let value = Bytes::copy_from_slice(&context.now.to_be_bytes());
            self.write(txn, row_key(row), |_| Some(value.clone()), context)?;
            txn.schema.value = Some(value);
        }
        let value = txn.schema.value.clone();
        self.write(txn, entry_key(definition.index, row), |_| value, context)
    }

    /// As `Store::barrier`.
    fn barrier(&mut self, txn: &mut Txn, context: &mut Context) -> Stepped {
        let skipped = context.plant == Plant::BarrierTrustsLease && self.has_present(context);
        if std::mem::replace(&mut txn.schema.asked, true) || self.engine.mode == Mode::SingleMaster || skipped
        {
            return Ok(());
        }
        self.ask(Ask::Present(txn.session), context);
        Err(Stop::Wait(State::Present))
    }

    fn build_index(&mut self, txn: &mut Txn, index: u8, context: &mut Context) -> Stepped {
        while txn.schema.rows < ROWS {
            let row = txn.schema.rows;
            if txn.schema.value.is_none() {
                let version = self.point(txn.session, &row_key(row), View::Newest, context)?;
                txn.schema.value = Some(version.and_then(|version| version.value).unwrap_or_default());
            }
            let value = txn.schema.value.clone();
            self.write(txn, entry_key(index, row), |_| value, context)?;
            (txn.schema.rows, txn.schema.value) = (row + 1, None);
        }
        Ok(())
    }
}

/// Every index that was built has the rows as they were written under all earlier definitions. Returns how many were built.
pub(crate) fn check_indexes<'t>(committed: impl Iterator<Item = &'t SharedTxn> + Clone) -> u64 {
    let definition = definition_key();
    // The versions of each row, with the definition that each was written under.
    let mut rows: BTreeMap<&Key, BTreeMap<Height, (Height, &Option<Bytes>)>> = BTreeMap::new();
    for txn in committed.clone() {
        let Some(check) = txn.checks.iter().find(|check| check.key == definition) else { continue };
        // The definition is never deleted, so a floor stands for the time before it was first written.
        let under = if is_floor(check.base) { Height(0) } else { check.height() };
        for write in &txn.writes {
            rows.entry(&write.key).or_default().insert(write.height(), (under, &write.value));
        }
    }
    let mut built = 0;
    for txn in committed {
        let written = |key: &Key| txn.writes.iter().find(|write| write.key == *key);
        let Some(change) = written(&definition) else { continue };
        let Definition { index, change: None } = Definition::decode(change.value.as_ref()) else { continue };
        built += 1;
        for row in 0..ROWS {
            let mut versions =
                rows.get(&row_key(row)).into_iter().flat_map(|versions| versions.values().rev());
            let Some((_, value)) = versions.find(|(under, _)| *under < change.height()) else { continue };
            let entry = written(&entry_key(index, row)).map(|entry| &entry.value);
            assert_eq!(entry, Some(*value), "the index that {} has built disagrees with row {row}", txn.id);
        }
    }
    built
}
