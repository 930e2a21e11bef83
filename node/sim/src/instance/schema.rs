//! Simulates a table whose index is rebuilt repeatedly while its rows are written, in the same way as
//! `node_sql::ddl` (`docs/rfcs/0015-schema-changes.md`).
//!
//! A writer writes a row together with its entry in the current index, and requires the table definition to
//! be unchanged at commit. A schema change makes the table read-only in one transaction. In a second
//! transaction it waits for in-flight commits (the barrier), reads the rows without locks, builds the other
//! index, and makes that index current.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_core::cache::ReadView;
use node_core::ids::{Height, Key};
use node_core::instance::SessionRequest;
use node_core::locks::LockMode;
use node_core::purge::is_purge_floor_version;
use node_core::quorum::ClusterMode;
use node_core::txn::SharedTxn;

use super::SimInstance;
use super::session::{SessionWait, SimTxn, StatementStopReason, StepResult};
use super::workload::key;
use crate::context::SimContext;
use crate::faults::SimBug;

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

/// Progress of a statement, which is restarted from the beginning after every wait.
#[derive(Default)]
pub(super) struct SchemaStatementProgress {
    /// Whether the session has asked to wait for in-flight commits (the schema change barrier). It continues
    /// only once that request has succeeded.
    barrier_requested: bool,
    definition: Option<SimTableDefinition>,
    rows: u64,
    /// The value for the next index entry.
    value: Option<Bytes>,
}

impl SimInstance {
    pub(super) fn run_schema_statement(
        &mut self,
        txn: &mut SimTxn,
        op: SchemaOp,
        context: &mut SimContext,
    ) -> StepResult {
        let definition = match txn.schema.definition {
            Some(definition) => definition,
            None => {
                let mode =
                    if matches!(op, SchemaOp::Write(_)) { LockMode::Shared } else { LockMode::Exclusive };
                let value = self.lock_and_read(txn, &definition_key(), mode, true, context)?;
                *txn.schema.definition.insert(SimTableDefinition::decode(value.as_ref()))
            }
        };
        let next = match op {
            SchemaOp::Write(row) if definition.change.is_none() => {
                return self.write_row(txn, definition, row, context);
            }
            SchemaOp::Begin(change) => SimTableDefinition { change: Some(change), ..definition },
            SchemaOp::Finish(change) if definition.change == Some(change) => {
                self.await_schema_barrier(txn, context)?;
                self.build_index(txn, 1 - definition.index, context)?;
                SimTableDefinition { index: 1 - definition.index, change: None }
            }
            SchemaOp::Write(_) | SchemaOp::Finish(_) => return Ok(()),
        };
        txn.overlay.insert(definition_key(), Some(next.encode()));
        Ok(())
    }

    fn write_row(
        &mut self,
        txn: &mut SimTxn,
        definition: SimTableDefinition,
        row: u64,
        context: &mut SimContext,
    ) -> StepResult {
        if txn.schema.value.is_none() {
            let value = Bytes::copy_from_slice(&context.now.to_be_bytes());
            self.write(txn, row_key(row), |_| Some(value.clone()), context)?;
            txn.schema.value = Some(value);
        }
        let value = txn.schema.value.clone();
        self.write(txn, entry_key(definition.index, row), |_| value, context)
    }

    /// Waits until every transaction that can still commit under the old table definition has been applied,
    /// like `RowStore::barrier`.
    fn await_schema_barrier(&mut self, txn: &mut SimTxn, context: &mut SimContext) -> StepResult {
        let skipped = context.injected_bug == SimBug::BarrierTrustsLease && self.has_read_lease(context);
        if std::mem::replace(&mut txn.schema.barrier_requested, true)
            || self.engine.mode == ClusterMode::SingleMaster
            || skipped
        {
            return Ok(());
        }
        self.queue_request(SessionRequest::ReadIndex(txn.session), context);
        Err(StatementStopReason::Wait(SessionWait::ReadIndex))
    }

    fn build_index(&mut self, txn: &mut SimTxn, index: u8, context: &mut SimContext) -> StepResult {
        while txn.schema.rows < ROWS {
            let row = txn.schema.rows;
            if txn.schema.value.is_none() {
                let version = self.read_row(txn.session, &row_key(row), ReadView::Newest, context)?;
                txn.schema.value = Some(version.and_then(|version| version.value).unwrap_or_default());
            }
            let value = txn.schema.value.clone();
            self.write(txn, entry_key(index, row), |_| value, context)?;
            (txn.schema.rows, txn.schema.value) = (row + 1, None);
        }
        Ok(())
    }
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
