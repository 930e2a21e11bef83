//! Scans that are started again and again, as SQLite does with the inner tables of a join: once that has cost as much as
//! reading the whole table would, the table is read and its rows are [gathered](super::gathered). So a join costs twice as much
//! as it had to at most, whatever the plan expected.

use bytes::Bytes;
use node_sql_catalog::catalog_rows::after;
use node_sql_catalog::encoding::{Cell, ROW_INDEX, index_prefix, index_range};
use node_sql_catalog::store::{Key, ReadMode};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use super::gathered::Gathered;
use super::{Cursor, FIRST_BATCH, next_batch};
use crate::access::{AccessPath, Joined};

/// What a start costs, in rows of a scan.
const START: usize = 4;
/// What following an index entry to its row costs, in the same.
const FOLLOWED: usize = 4;
/// What gathering a row costs, in the same: it is read, and copied.
const GATHERED: usize = 2;
/// Starts that cost less are not worth a thought.
const FIRST_LOOK: usize = 16 * START;

/// The bits of its path, and where its label is: that tells apart what several sides of an OR ask of one table.
pub(crate) type Plan = (i32, usize);

/// What is known of a scan that has been started before.
pub(super) struct Repeated {
    plan: Plan,
    starts: usize,
    /// When to look how large the table is.
    look: usize,
    found: Found,
}

enum Found {
    Nothing,
    Rows(Box<Gathered>),
    /// There is no memory for them, or nothing that they could be found by.
    Never,
}

impl Cursor {
    /// A scan is to be started: whether its rows are [looked up](Cursor::look_up). `label`: what the plan says beside the
    /// path. `stopped`: whether somebody has ended the statement.
    pub(crate) fn looks_up(
        &mut self,
        plan: Plan,
        label: &dyn Fn() -> String,
        stopped: &dyn Fn() -> bool,
    ) -> SqlResult<bool> {
        self.gathers = false;
        if !std::mem::replace(&mut self.started, true) || self.mode != ReadMode::Snapshot {
            return Ok(false);
        }
        let begin = || Box::new(Repeated { plan, starts: 0, look: FIRST_LOOK, found: Found::Nothing });
        let repeated = self.repeated.get_or_insert_with(begin);
        if repeated.plan != plan {
            return Ok(false);
        }
        match &repeated.found {
            Found::Rows(_) => self.gathers = true,
            Found::Never => {}
            Found::Nothing => {
                repeated.starts += 1;
                let path = AccessPath::from_bits(plan.0);
                let index = self.module.table.indexes.get(usize::from(path.index));
                let row = if index.is_some_and(|index| !index.primary) { FOLLOWED } else { 1 };
                let spent = repeated.starts * START + self.read * row;
                if spent < repeated.look {
                    return Ok(false);
                }
                repeated.look = (self.module.table_rows().saturating_mul(GATHERED)).max(spent / 2);
                if spent >= repeated.look {
                    let found = self.gather(path, &label(), stopped)?;
                    self.gathers = matches!(found, Found::Rows(_));
                    if let Some(repeated) = &mut self.repeated {
                        repeated.found = found;
                    }
                }
            }
        }
        Ok(self.gathers)
    }

    fn gather(&mut self, path: AccessPath, label: &str, stopped: &dyn Fn() -> bool) -> SqlResult<Found> {
        let module = self.module.clone();
        let table = &*module.table;
        let Some(joined) = Joined::read(label) else { return Ok(Found::Never) };
        let mut gathered = Gathered::new(table, joined);
        let mut slot = module.slot.lock();
        let txn =
            slot.txn.as_mut().ok_or_else(|| SqlError::internal("a table is read outside a transaction"))?;
        let (mut range, mut batch) = (index_range(table.id, ROW_INDEX), FIRST_BATCH);
        loop {
            let rows = txn.scan(&range, path.descending, batch, ReadMode::Snapshot)?;
            for (key, row) in &rows {
                gathered.put(table, &module.before, (key, row))?;
            }
            if !gathered.has_room() || stopped() {
                return Ok(Found::Never);
            }
            match rows.last() {
                Some((last, _)) if rows.len() >= batch => match path.descending {
                    true => range.end = Some(last.clone()),
                    false => range.start = after(last),
                },
                _ => break,
            }
            batch = next_batch(batch, &rows);
        }
        Ok(Found::Rows(Box::new(gathered)))
    }

    pub(super) fn gathered(&mut self) -> Option<&mut Gathered> {
        match &mut self.repeated.as_mut()?.found {
            Found::Rows(rows) => Some(rows),
            Found::Nothing | Found::Never => None,
        }
    }

    pub(super) fn is_past_gathered(&self) -> bool {
        match self.repeated.as_ref().map(|repeated| &repeated.found) {
            Some(Found::Rows(gathered)) => gathered.at_end(),
            _ => true,
        }
    }

    /// Starts among the gathered rows, with the arguments of a scan.
    pub(crate) fn look_up(&mut self, argument: &dyn Fn(usize) -> Value) {
        let Cursor { module, repeated, zone, .. } = self;
        if let Some(Found::Rows(gathered)) = repeated.as_mut().map(|repeated| &mut repeated.found) {
            gathered.find(&module.table, *zone, argument);
        }
    }

    /// What [`Cursor::cell`] gives of a gathered row.
    pub(super) fn gathered_cell(&mut self, column: usize) -> SqlResult<Cell<'_>> {
        let Some(gathered) = self.gathered() else { return Ok(Cell::Null) };
        if gathered.cell(column).is_none() {
            // SQLite also reads what it has not said that it would, the key above all.
            let tail = gathered.key().to_vec();
            self.rows = vec![self.whole_row(&tail)?];
            (self.at, self.is_located) = (0, false);
            return self.stored_cell(column);
        }
        let zone = self.zone;
        let Cursor { repeated, module, in_zone, .. } = self;
        let Some(Found::Rows(gathered)) = repeated.as_ref().map(|repeated| &repeated.found) else {
            return Ok(Cell::Null);
        };
        Ok(super::in_session(
            gathered.cell(column).unwrap_or(Cell::Null),
            &module.table.columns[column].ty,
            zone,
            in_zone,
        ))
    }

    fn whole_row(&self, tail: &[u8]) -> SqlResult<(Key, Bytes)> {
        let mut key = index_prefix(self.module.table.id, ROW_INDEX);
        key.extend_from_slice(tail);
        let key = Key::from(key);
        let mut slot = self.module.slot.lock();
        let row = slot.txn.as_mut().map(|txn| txn.get(&key, ReadMode::Snapshot)).transpose()?;
        let row = row.flatten().ok_or_else(|| SqlError::internal("a gathered row is gone"))?;
        Ok((key, row))
    }
}
