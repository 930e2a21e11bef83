//! XA transactions. A branch belongs to its session until it is prepared; after that the row store holds it,
//! and any session can commit or roll it back.

use node_error_codes::{ER_LOCK_DEADLOCK, ER_XAER_DUPID, ER_XAER_INVAL, ER_XAER_OUTSIDE, ER_XAER_RMERR};
use node_sql_catalog::session::xa::{
    XaBranch, XaState, rolled_back_error, unknown_xid_error, wrong_state_error,
};
use node_sql_parser::ast::{XaStartMode, XaStatement, Xid};
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::upper_hex;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_store_api::row_store::TxnOptions;

use super::{ResultSink, Session};

impl Session {
    pub(super) fn execute_xa(&mut self, command: &XaStatement) -> SqlResult<()> {
        match command {
            XaStatement::Start(xid, joining) => self.start_xa_branch(xid, *joining),
            XaStatement::End { suspend: true, .. } => Err(invalid_arguments_error()),
            XaStatement::End { xid, .. } => {
                let branch = self.xa_branch_in_state(XaState::Active, xid)?;
                branch.state = XaState::Idle;
                branch.check_rolled_back().map_or(Ok(()), Err)
            }
            XaStatement::Prepare(xid) => {
                self.xa_branch_in_state(XaState::Idle, xid)?;
                self.prepare_xa_branch(xid)
            }
            XaStatement::Commit { xid, one_phase } => match self.xa_branch_with_id(xid) {
                None => self.finish_prepared_xa(xid, true),
                Some(branch) => {
                    if let Some(error) = branch.check_rolled_back() {
                        self.detach_xa_branch();
                        self.reset_transaction();
                        return Err(error);
                    }
                    if branch.state != XaState::Idle || !one_phase {
                        return Err(branch.state_error());
                    }
                    self.detach_xa_branch();
                    self.commit().map_err(to_xa_error)
                }
            },
            XaStatement::Rollback(xid) => match self.xa_branch_with_id(xid) {
                None => self.finish_prepared_xa(xid, false),
                Some(branch) if branch.state == XaState::Active => Err(branch.state_error()),
                Some(_) => {
                    self.detach_xa_branch();
                    self.reset_transaction();
                    Ok(())
                }
            },
            // XA RECOVER returns rows, so `xa_recover` handles it.
            XaStatement::Recover { .. } => Ok(()),
        }
    }

    fn start_xa_branch(&mut self, xid: &Xid, joining: XaStartMode) -> SqlResult<()> {
        match &mut self.transaction.branch {
            Some(branch) if branch.state == XaState::Idle && joining == XaStartMode::Resume => {
                if branch.xid != *xid {
                    return Err(unknown_xid_error());
                }
                branch.state = XaState::Active;
                return Ok(());
            }
            _ if joining != XaStartMode::New => return Err(invalid_arguments_error()),
            Some(branch) => return Err(branch.state_error()),
            None => {}
        }
        if self.context.instance.host.multi_master() {
            // In multi-master mode, another instance could modify the rows of a prepared XA transaction.
            return Err(SqlError::unsupported("XA transactions in a multi-master cluster"));
        }
        if self.in_transaction() || self.context.session.lock().locked_tables.is_some() {
            return Err(SqlError::new(
                ER_XAER_OUTSIDE,
                "XAER_OUTSIDE: Some work is done outside global transaction",
            ));
        }
        let taken = || SqlError::new(ER_XAER_DUPID, "XAER_DUPID: The XID already exists");
        if !self.context.instance.active_xids.lock().insert(xid.clone()) {
            return Err(taken());
        }
        self.transaction.branch =
            Some(XaBranch { xid: xid.clone(), state: XaState::Active, rollback_cause: None });
        let prepared = self.store.prepared_transactions(self.txn_options());
        if !matches!(&prepared, Ok(names) if names.iter().all(|name| **name != *xid.to_bytes())) {
            self.detach_xa_branch();
            return Err(prepared.map_or_else(SqlError::from, |_| taken()));
        }
        self.start_transaction(None);
        self.slot.lock().is_xa_branch = true;
        Ok(())
    }

    fn xa_branch_with_id(&mut self, xid: &Xid) -> Option<&mut XaBranch> {
        self.transaction.branch.as_mut().filter(|branch| branch.xid == *xid)
    }

    fn xa_branch_in_state(&mut self, state: XaState, xid: &Xid) -> SqlResult<&mut XaBranch> {
        match &mut self.transaction.branch {
            None => Err(wrong_state_error("NON-EXISTING")),
            Some(branch) if branch.state != state => Err(branch.state_error()),
            Some(branch) if branch.xid != *xid => Err(unknown_xid_error()),
            Some(branch) => Ok(branch),
        }
    }

    /// Detaches the XA branch, leaving an ordinary transaction.
    pub(super) fn detach_xa_branch(&mut self) {
        if let Some(branch) = self.transaction.branch.take() {
            self.context.instance.active_xids.lock().remove(&branch.xid);
            self.slot.lock().is_xa_branch = false;
        }
    }

    fn prepare_xa_branch(&mut self, xid: &Xid) -> SqlResult<()> {
        let written = self.faults.writes.iter().flat_map(|write| write.tables.iter().cloned());
        self.trace_indirect_write(&Vec::from_iter(written));
        let options = self.txn_options();
        let prepared = self.acquire_commit_lock().and_then(|_lock| {
            let txn = self.slot.lock().txn.take().unwrap_or_else(|| self.store.begin(options));
            Ok(txn.prepare(&xid.to_bytes())?)
        });
        self.detach_xa_branch();
        self.reset_transaction();
        prepared.map_err(to_xa_error)
    }

    fn finish_prepared_xa(&mut self, xid: &Xid, commit: bool) -> SqlResult<()> {
        if let Some(branch) = &self.transaction.branch {
            return Err(branch.state_error());
        }
        if self.in_transaction() {
            return Err(wrong_state_error("NON-EXISTING"));
        }
        if !self.store.is_writable() {
            return Err(SqlError::read_only_server());
        }
        if commit {
            self.engine.check_not_fenced()?;
        }
        let options = TxnOptions { read_only: false, ..self.txn_options() };
        match self.store.finish_prepared(&xid.to_bytes(), commit, options)? {
            true => Ok(()),
            false => Err(unknown_xid_error()),
        }
    }

    /// Executes XA RECOVER.
    pub(super) fn xa_recover(&mut self, hex: bool, sink: &mut dyn ResultSink) -> SqlResult<()> {
        if !self.privileges()?.global().contains(Privileges::XA_RECOVER_ADMIN) {
            let text = "XAER_RMERR: Fatal error occurred in the transaction branch - check your data for consistency";
            return Err(SqlError::new(ER_XAER_RMERR, text));
        }
        let prepared = self.store.prepared_transactions(self.txn_options())?;
        let number = |name| ColumnMeta::expression(name, ColumnType::INT);
        let data = ColumnMeta::expression("data", ColumnType::varchar(258));
        sink.columns(&[number("formatID"), number("gtrid_length"), number("bqual_length"), data])?;
        for xid in prepared.iter().filter_map(|name| Xid::from_bytes(name)) {
            let data = [&xid.gtrid[..], &xid.bqual].concat();
            let data = match hex {
                true => format!("0x{}", upper_hex(&data)),
                false => String::from_utf8_lossy(&data).into_owned(),
            };
            let length = |part: &[u8]| Value::Int(part.len() as i64);
            let format = Value::Int(xid.format_id.into());
            sink.row(&[format, length(&xid.gtrid), length(&xid.bqual), Value::Text(data)])?;
        }
        sink.done(&self.completion())
    }
}

/// Converts a transaction conflict to the XA error for a rolled-back branch. Other errors, such as an unknown
/// commit outcome, must pass through unchanged.
fn to_xa_error(error: SqlError) -> SqlError {
    if error.code == ER_LOCK_DEADLOCK { rolled_back_error() } else { error }
}

fn invalid_arguments_error() -> SqlError {
    SqlError::new(ER_XAER_INVAL, "XAER_INVAL: Invalid arguments (or unsupported command)")
}
