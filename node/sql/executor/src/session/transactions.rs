//! Executes transaction control statements: BEGIN, COMMIT, ROLLBACK, savepoints and SET TRANSACTION.

use node_sql_catalog::session::xa::XaBranch;
use node_sql_parser::ast::Transaction;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::isolation::IsolationLevel;
use node_store_api::row_store::Savepoint;
use serde::{Deserialize, Serialize};

use super::Session;
use crate::rows::with_txn;

/// Values that override `@@transaction_isolation` and `@@transaction_read_only` until the transaction ends.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Characteristics {
    pub(super) isolation: Option<IsolationLevel>,
    pub(super) read_only: Option<bool>,
}

/// The characteristics and progress of a session's open or next transaction.
#[derive(Default)]
pub(super) struct TransactionState {
    /// The transaction was started with BEGIN.
    pub(super) is_explicit: bool,
    /// Autocommit is off, and the transaction is open even if the row store has none.
    pub(super) is_implicit: bool,
    pub(super) savepoints: Vec<NamedSavepoint>,
    pub(super) overrides: Characteristics,
    /// The XA transaction branch, after XA START.
    pub(super) branch: Option<XaBranch>,
    /// The catalog's version when the open transaction began.
    pub(super) catalog_at_begin: u64,
    /// The open transaction runs on the writer, through write forwarding.
    pub(super) is_forwarded: bool,
}

impl TransactionState {
    /// Call this when the row store's transaction ends before the session's.
    pub(super) fn forget_savepoint_positions(&mut self) {
        self.savepoints.iter_mut().for_each(|savepoint| savepoint.position = None);
    }

    pub(super) fn end(&mut self) {
        (self.is_explicit, self.is_implicit) = (false, false);
        self.overrides = Characteristics::default();
        self.savepoints.clear();
    }
}

pub(super) struct NamedSavepoint {
    name: String,
    /// `None` if the transaction had not yet used a table.
    position: Option<Savepoint>,
    metadata_lock_count: usize,
}

impl Session {
    pub(super) fn execute_transaction_statement(&mut self, transaction: &Transaction) -> SqlResult<()> {
        match transaction {
            Transaction::Begin { read_only, consistent_snapshot } => {
                self.restart_transaction(Self::commit, *read_only)?;
                if *consistent_snapshot {
                    self.begin_statement()?;
                    let taken = with_txn(&self.slot, |txn| txn.take_snapshot());
                    taken.map_err(|error| self.abort_statement(error))?;
                }
            }
            Transaction::Commit { chain, release } | Transaction::Rollback { chain, release } => {
                let end = if matches!(transaction, Transaction::Commit { .. }) {
                    Self::commit
                } else {
                    Self::roll_back
                };
                if *chain {
                    self.restart_transaction(end, None)?;
                } else {
                    end(self)?;
                }
                if *release {
                    // A session that kills itself still sends the statement's response.
                    let connection = self.context.session.lock().connection_id;
                    self.context.instance.host.kill(connection, true);
                }
            }
            Transaction::Savepoint(name) => self.savepoint(name)?,
            Transaction::RollbackTo(name) => self.roll_back_to(name)?,
            Transaction::Release(name) => {
                let index = self.savepoint_index(name)?;
                self.transaction.savepoints.truncate(index);
            }
            Transaction::Set { scope, isolation, read_only } => {
                self.set_transaction(*scope, *isolation, *read_only)?;
            }
        }
        Ok(())
    }

    pub(super) fn start_transaction(&mut self, read_only: Option<bool>) {
        self.transaction.is_explicit = true;
        self.transaction.overrides.read_only = read_only.or(self.transaction.overrides.read_only);
        self.pin_characteristics();
    }

    /// Opens the transaction if autocommit is off, for a statement that uses a table but none of its rows.
    pub(super) fn start_implicit_transaction(&mut self) {
        self.transaction.is_implicit = !self.autocommit();
    }

    pub(super) fn requested_isolation(&self) -> IsolationLevel {
        self.transaction
            .overrides
            .isolation
            .unwrap_or_else(|| self.context.session.lock().variables.isolation())
    }

    /// Makes the transaction's isolation level and access mode independent of the session's variables.
    pub(super) fn pin_characteristics(&mut self) {
        self.transaction.overrides.isolation = Some(self.requested_isolation());
        self.transaction.overrides.read_only = Some(self.is_read_only());
    }

    /// Ends the transaction with `end`, and passes its isolation level and access mode on to the next one.
    pub(super) fn keep_characteristics(
        &mut self,
        end: impl FnOnce(&mut Self) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let characteristics = self.transaction.overrides;
        end(self)?;
        self.transaction.overrides = characteristics;
        Ok(())
    }

    /// Executes BEGIN or AND CHAIN. Both also end LOCK TABLES.
    fn restart_transaction(
        &mut self,
        end: fn(&mut Self) -> SqlResult<()>,
        read_only: Option<bool>,
    ) -> SqlResult<()> {
        self.keep_characteristics(|session| end(session).and_then(|()| session.unlock_tables()))?;
        self.start_transaction(read_only);
        Ok(())
    }

    fn roll_back(&mut self) -> SqlResult<()> {
        if let Some(branch) = &self.transaction.branch {
            return Err(branch.state_error());
        }
        // ROLLBACK TO may already have ended the row store's transaction, which otherwise reports this.
        if self.slot.lock().txn.is_none() {
            self.trace_rollback();
        }
        self.reset_transaction();
        Ok(())
    }

    fn savepoint(&mut self, name: &str) -> SqlResult<()> {
        if !self.keeps_transaction_open() {
            return Ok(());
        }
        if self.transaction.branch.is_some() || self.slot.lock().txn.is_some() {
            self.begin_statement()?;
        }
        self.transaction.savepoints.retain(|other| !other.name.eq_ignore_ascii_case(name));
        self.transaction.savepoints.push(NamedSavepoint {
            name: name.to_owned(),
            position: self.slot.lock().txn.as_ref().map(|txn| txn.savepoint()),
            metadata_lock_count: self.engine.metadata_lock_count(),
        });
        Ok(())
    }

    fn roll_back_to(&mut self, name: &str) -> SqlResult<()> {
        let index = self.savepoint_index(name)?;
        self.transaction.savepoints.truncate(index + 1);
        if self.in_transaction() {
            self.start_implicit_transaction();
        }
        let savepoint = &self.transaction.savepoints[index];
        let has_locks = {
            let txn = &mut self.slot.lock().txn;
            match (savepoint.position, txn.as_mut()) {
                (Some(position), Some(txn)) => txn.rollback_to(position),
                // As in InnoDB, this also releases all row locks and the snapshot.
                _ => *txn = None,
            }
            txn.as_ref().is_some_and(|txn| txn.may_hold_locks())
        };
        // mysqldump relies on this, so that it blocks schema changes only on the table that it is reading.
        if !has_locks {
            self.engine.release_metadata_locks_after(savepoint.metadata_lock_count);
        }
        Ok(())
    }

    fn savepoint_index(&self, name: &str) -> SqlResult<usize> {
        let index =
            self.transaction.savepoints.iter().position(|other| other.name.eq_ignore_ascii_case(name));
        index.ok_or_else(|| SqlError::does_not_exist("SAVEPOINT", name))
    }
}
