//! XA: a session's branch, from its beginning until it is prepared. From then on it is the store's, and anybody's to end.

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::store::TxnOptions;
use node_sql_catalog::xa::{Branch, Joining, State, Xa, Xid, rolled_back, unknown_xid, wrong_state};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::hex_text;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

use super::{ResultSink, Session};

impl Session {
    pub(super) fn xa(&mut self, command: &Xa) -> SqlResult<()> {
        match command {
            Xa::Start(xid, joining) => self.start_branch(xid, *joining),
            Xa::End { suspend: true, .. } => Err(invalid()),
            Xa::End { xid, .. } => {
                let branch = self.branch_in(State::Active, xid)?;
                branch.state = State::Idle;
                branch.rolled_back().map_or(Ok(()), Err)
            }
            Xa::Prepare(xid) => {
                self.branch_in(State::Idle, xid)?;
                self.prepare_branch(xid)
            }
            Xa::Commit { xid, one_phase } => match self.own_branch(xid) {
                None => self.end_prepared(xid, true),
                Some(branch) => {
                    if let Some(error) = branch.rolled_back() {
                        self.leave_branch();
                        self.forget_transaction();
                        return Err(error);
                    }
                    if branch.state != State::Idle || !one_phase {
                        return Err(branch.refuses());
                    }
                    self.leave_branch();
                    self.commit().map_err(outcome)
                }
            },
            Xa::Rollback(xid) => match self.own_branch(xid) {
                None => self.end_prepared(xid, false),
                Some(branch) if branch.state == State::Active => Err(branch.refuses()),
                Some(_) => {
                    self.leave_branch();
                    self.forget_transaction();
                    Ok(())
                }
            },
            // Gives rows: see `recover`.
            Xa::Recover { .. } => Ok(()),
        }
    }

    fn start_branch(&mut self, xid: &Xid, joining: Joining) -> SqlResult<()> {
        match &mut self.branch {
            Some(branch) if branch.state == State::Idle && joining == Joining::Resume => {
                if branch.xid != *xid {
                    return Err(unknown_xid());
                }
                branch.state = State::Active;
                return Ok(());
            }
            _ if joining != Joining::New => return Err(invalid()),
            Some(branch) => return Err(branch.refuses()),
            None => {}
        }
        if self.context.instance.host.multi_master() {
            // Another instance could change what is prepared.
            return Err(SqlError::unsupported("XA transactions in a multi-master cluster"));
        }
        if self.in_transaction() {
            return Err(SqlError::new(1400, "XAER_OUTSIDE: Some work is done outside global transaction"));
        }
        let taken = || SqlError::new(1440, "XAER_DUPID: The XID already exists");
        if !self.context.instance.branches.lock().insert(xid.clone()) {
            return Err(taken());
        }
        self.branch = Some(Branch { xid: xid.clone(), state: State::Active, lost: None });
        let prepared = self.store.prepared(self.options());
        if !matches!(&prepared, Ok(names) if names.iter().all(|name| **name != *xid.to_bytes())) {
            self.leave_branch();
            return Err(prepared.map_or_else(SqlError::from, |_| taken()));
        }
        self.start(None);
        self.slot.lock().is_branch = true;
        Ok(())
    }

    fn own_branch(&mut self, xid: &Xid) -> Option<&mut Branch> {
        self.branch.as_mut().filter(|branch| branch.xid == *xid)
    }

    fn branch_in(&mut self, state: State, xid: &Xid) -> SqlResult<&mut Branch> {
        match &mut self.branch {
            None => Err(wrong_state("NON-EXISTING")),
            Some(branch) if branch.state != state => Err(branch.refuses()),
            Some(branch) if branch.xid != *xid => Err(unknown_xid()),
            Some(branch) => Ok(branch),
        }
    }

    /// The session's transaction is an ordinary one from here on.
    pub(super) fn leave_branch(&mut self) {
        if let Some(branch) = self.branch.take() {
            self.context.instance.branches.lock().remove(&branch.xid);
            self.slot.lock().is_branch = false;
        }
    }

    fn prepare_branch(&mut self, xid: &Xid) -> SqlResult<()> {
        let options = self.options();
        let txn = self.slot.lock().txn.take().unwrap_or_else(|| self.store.begin(options));
        let prepared = txn.prepare(&xid.to_bytes()).map_err(SqlError::from);
        self.leave_branch();
        self.forget_transaction();
        prepared.map_err(outcome)
    }

    fn end_prepared(&mut self, xid: &Xid, commit: bool) -> SqlResult<()> {
        if let Some(branch) = &self.branch {
            return Err(branch.refuses());
        }
        if self.in_transaction() {
            return Err(wrong_state("NON-EXISTING"));
        }
        if !self.store.writable() {
            return Err(SqlError::read_only_server());
        }
        let options = TxnOptions { read_only: false, ..self.options() };
        match self.store.end_prepared(&xid.to_bytes(), commit, options)? {
            true => Ok(()),
            false => Err(unknown_xid()),
        }
    }

    /// XA RECOVER.
    pub(super) fn recover(&mut self, hex: bool, sink: &mut dyn ResultSink) -> SqlResult<()> {
        if !self.rights()?.on_server().has(Privileges::XA_RECOVER_ADMIN) {
            let text = "XAER_RMERR: Fatal error occurred in the transaction branch - check your data for consistency";
            return Err(SqlError::new(1401, text));
        }
        let prepared = self.store.prepared(self.options())?;
        let number = |name| ColumnMeta::expression(name, ColumnType::INT);
        let data = ColumnMeta::expression("data", ColumnType::varchar(258));
        sink.columns(&[number("formatID"), number("gtrid_length"), number("bqual_length"), data])?;
        for xid in prepared.iter().filter_map(|name| Xid::from_bytes(name)) {
            let data = [&xid.global[..], &xid.branch].concat();
            let data = match hex {
                true => format!("0x{}", hex_text(&data)),
                false => String::from_utf8_lossy(&data).into_owned(),
            };
            let length = |part: &[u8]| Value::Int(part.len() as i64);
            let format = Value::Int(xid.format.into());
            sink.row(&[format, length(&xid.global), length(&xid.branch), Value::Text(data)])?;
        }
        sink.done(&self.completion())
    }
}

/// A conflict has rolled the branch back. Of an outcome that is not known nothing else may be said.
fn outcome(error: SqlError) -> SqlError {
    if error.code == 1213 { rolled_back() } else { error }
}

fn invalid() -> SqlError {
    SqlError::new(1398, "XAER_INVAL: Invalid arguments (or unsupported command)")
}
