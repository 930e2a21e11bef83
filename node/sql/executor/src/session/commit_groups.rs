//! Keeps the results of a statement from its client until the uncommitted rows that the statement has read are
//! committed (`docs/rfcs/0020-hot-rows.md`).

use node_sql_types::error::{SqlError, SqlResult};

use super::Session;

impl Session {
    /// Ends an autocommit statement that may have read the rows of a commit group. If the statement has not
    /// been confirmed by a commit, the session gets back its user variables and this `last_insert_id`.
    pub(super) fn end_grouped_statement(&mut self, last_insert_id: u64) -> SqlResult<()> {
        let confirmed = match self.slot.lock().txn.as_mut() {
            Some(txn) if !txn.has_writes() => txn.confirm_reads_and_roll_back(),
            _ => Ok(()),
        };
        let ended = match confirmed {
            Ok(()) => self.end_statement(),
            Err(error) => Err(self.abort_statement(error.into())),
        };
        ended.inspect_err(|_| self.restore_session_values(last_insert_id))
    }

    /// Returns the error to report for a failed statement. An error that depends on the rows of a commit group,
    /// such as a duplicate key, is valid only if that group commits.
    pub(super) fn confirm_statement_error(&self, error: SqlError, last_insert_id: u64) -> SqlError {
        let confirmed = self.slot.lock().txn.as_mut().map(|txn| txn.confirm_reads_and_roll_back());
        let Some(Err(group_error)) = confirmed else { return error };
        self.restore_session_values(last_insert_id);
        group_error.into()
    }

    fn restore_session_values(&self, last_insert_id: u64) {
        let mut session = self.context.session.lock();
        session.reset_for_retry();
        (session.last_insert_id, session.statement.last_insert_id_expr) = (last_insert_id, None);
    }
}
