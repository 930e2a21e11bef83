//! Executes transaction control statements: BEGIN, COMMIT, ROLLBACK, savepoints and SET TRANSACTION.

use node_sql_catalog::plan::{IsolationLevel, Transaction};
use node_sql_types::error::{SqlError, SqlResult};

use super::Session;
use crate::rows::with_txn;

impl Session {
    pub(super) fn execute_transaction_statement(&mut self, transaction: &Transaction) -> SqlResult<()> {
        match transaction {
            Transaction::Begin { read_only, consistent_snapshot } => {
                let next = (self.transaction.next_isolation, self.transaction.next_read_only);
                self.unlock_tables()?;
                self.commit()?;
                (self.transaction.next_isolation, self.transaction.next_read_only) = next;
                self.start_transaction(*read_only);
                if *consistent_snapshot {
                    self.begin_statement()?;
                    let taken = with_txn(&self.slot, |txn| txn.take_snapshot());
                    taken.map_err(|error| self.abort_statement(error))?;
                }
            }
            Transaction::Commit { chain, release: _ } => {
                let next = (self.transaction.next_isolation, self.transaction.read_only);
                self.commit()?;
                if *chain {
                    self.start_chained_transaction(next);
                }
            }
            Transaction::Rollback { chain, release: _ } => {
                if let Some(branch) = &self.transaction.branch {
                    return Err(branch.state_error());
                }
                let next = (self.transaction.next_isolation, self.transaction.read_only);
                self.reset_transaction();
                if *chain {
                    self.start_chained_transaction(next);
                }
            }
            Transaction::Savepoint(name) => self.savepoint(name)?,
            Transaction::RollbackTo(name) => {
                let position = self.savepoint_position(name)?;
                let mark = self.transaction.savepoints[position].1;
                self.transaction.savepoints.truncate(position + 1);
                let txn = &mut self.slot.lock().txn;
                match (mark, txn.as_mut()) {
                    (Some(mark), Some(txn)) => txn.rollback_to(mark),
                    // As in InnoDB, this also releases all row locks and the snapshot.
                    _ => *txn = None,
                }
            }
            Transaction::Release(name) => {
                let position = self.savepoint_position(name)?;
                self.transaction.savepoints.truncate(position);
            }
            Transaction::Set { scope, isolation, read_only } => {
                self.set_transaction(*scope, *isolation, *read_only)?;
            }
        }
        Ok(())
    }

    pub(super) fn start_transaction(&mut self, read_only: Option<bool>) {
        let by_default = self.context.session.lock().variables.read_only();
        self.transaction.is_explicit = true;
        self.transaction.read_only = read_only.or(self.transaction.next_read_only).unwrap_or(by_default);
    }

    /// Starts a transaction with the characteristics of the previous one, for AND CHAIN.
    fn start_chained_transaction(&mut self, (isolation, read_only): (Option<IsolationLevel>, bool)) {
        self.transaction.next_isolation = isolation;
        self.start_transaction(Some(read_only));
    }

    fn savepoint(&mut self, name: &str) -> SqlResult<()> {
        if !self.keeps_transaction_open() {
            return Ok(());
        }
        let has_begun = !self.transaction.is_explicit
            || self.transaction.branch.is_some()
            || self.slot.lock().txn.is_some();
        if has_begun {
            self.begin_statement()?;
        }
        self.transaction.savepoints.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
        let mark = self.slot.lock().txn.as_ref().map(|txn| txn.savepoint());
        self.transaction.savepoints.push((name.to_owned(), mark));
        Ok(())
    }

    fn savepoint_position(&self, name: &str) -> SqlResult<usize> {
        let position =
            self.transaction.savepoints.iter().position(|(other, _)| other.eq_ignore_ascii_case(name));
        position.ok_or_else(|| SqlError::does_not_exist("SAVEPOINT", name))
    }
}
