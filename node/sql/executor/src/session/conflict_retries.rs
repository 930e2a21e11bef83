//! Retries of the autocommit statements that lose a write conflict: DML, queries that call stored functions, and the
//! subqueries of SET and IF.
//!
//! An attempt is repeated only if it has left no trace. Its rows are held back from the client, and its user
//! variables, warnings, `LAST_INSERT_ID()` and named locks are restored.

use std::cell::Cell;

use node_sql_catalog::plan::Query;
use node_sql_catalog::session::named_locks::NamedLockChanges;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use super::Session;
use crate::connection::BindValues;
use crate::virtual_table::SourceReads;

/// A larger result is sent before its statement commits, so the statement is not retried.
const HELD_BYTES_MAX: usize = 1 << 20;

/// Who receives the rows of a query.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RowReceiver {
    Client,
    /// The receiver may fail at the second row, which must then undo the statement.
    Variables,
}

fn row_bytes(row: &[Value]) -> usize {
    let heap_bytes = |value: &Value| match value {
        Value::Text(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Null | Value::Int(_) | Value::UInt(_) | Value::Double(_) => 0,
    };
    size_of_val(row) + row.iter().map(heap_bytes).sum::<usize>()
}

impl Session {
    /// Returns how often the next statement may be retried after a conflict.
    pub(super) fn conflict_retries(&self) -> u32 {
        if self.keeps_transaction_open() {
            0
        } else {
            self.context.session.lock().variables.autocommit_retries()
        }
    }

    /// Runs `attempt`, and repeats it after a conflict up to `retries` times while `can_retry` holds.
    pub(super) fn with_conflict_retries<T>(
        &mut self,
        retries: u32,
        can_retry: &dyn Fn() -> bool,
        attempt: &mut dyn FnMut(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<T> {
        if retries == 0 {
            return attempt(self);
        }
        let writes = if self.faults.is_observed { self.faults.writes.clone() } else { Vec::new() };
        let characteristics = self.transaction.overrides;
        let (warnings, counters, rand_states, rand_seeds) = {
            let mut session = self.context.session.lock();
            // An earlier part of the statement, such as another assignment of SET, may have committed already.
            session.begin_retry_scope();
            session.statement.named_lock_changes = Some(NamedLockChanges::default());
            let counters =
                (session.warning_count, session.last_insert_id, session.statement.last_insert_id_expr);
            (session.warnings.clone(), counters, session.statement.rand_states.clone(), session.rand_seeds)
        };
        let mut retries_left = retries;
        let result = loop {
            let result = attempt(self);
            let is_conflict = result.as_ref().is_err_and(SqlError::is_conflict) && !self.faults.has_failed;
            if !(is_conflict && retries_left > 0 && can_retry() && self.context.undo_named_lock_changes()) {
                break result;
            }
            retries_left -= 1;
            self.faults.writes.clone_from(&writes);
            self.transaction.overrides = characteristics;
            let session = &mut *self.context.session.lock();
            session.reset_for_retry();
            session.warnings.clone_from(&warnings);
            (session.warning_count, session.last_insert_id, session.statement.last_insert_id_expr) = counters;
            session.statement.rand_states.clone_from(&rand_states);
            session.rand_seeds = rand_seeds;
        };
        let mut session = self.context.session.lock();
        session.end_retry_scope();
        session.statement.named_lock_changes = None;
        result
    }

    /// Like [`Self::run_query`], but retries a query whose stored functions or implicit locks lose a conflict.
    pub(super) fn run_query_with_retries(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        receiver: RowReceiver,
        on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        let may_conflict =
            query.calls_stored_functions || self.slot.lock().source_reads == SourceReads::Locked;
        let retries = if may_conflict { self.conflict_retries() } else { 0 };
        let interrupt = self.interrupt.clone();
        let (mut held, is_holding) = (Vec::<Vec<Value>>::new(), Cell::new(retries > 0));
        let result = self.with_conflict_retries(retries, &|| is_holding.get(), &mut |session| {
            held.clear();
            let mut held_bytes = 0;
            session.run_query(query, values, &mut |row| {
                // If a query is killed during SLEEP(), the current row is still returned only if the query reads
                // no tables.
                if receiver == RowReceiver::Client && !query.tables.is_empty() {
                    interrupt.kill.check()?;
                }
                if is_holding.get() {
                    held_bytes += row_bytes(row);
                    if held.is_empty() || receiver == RowReceiver::Client && held_bytes <= HELD_BYTES_MAX {
                        held.push(row.to_vec());
                        return Ok(());
                    }
                    is_holding.set(false);
                    held.drain(..).try_for_each(|row| on_row(&row))?;
                }
                on_row(row)
            })
        });
        // As in MySQL, the rows that precede an error are delivered, unless the statement is going to be retried.
        if !result.as_ref().is_err_and(|error| error.is_conflict() || error.retry_reason().is_some()) {
            held.iter().try_for_each(|row| on_row(row))?;
        }
        result
    }
}
