//! Write forwarding: a replica's session has the writer carry out what it cannot, with everything that the statement may
//! depend on. A transaction goes there as a whole with its first such statement.

use std::sync::Arc;

use node_sql_catalog::context::{Level, SessionState, Warning};
use node_sql_catalog::door::{Door, Forwarder, Origin, Unanswered};
use node_sql_catalog::plan::{Statement, Transaction};
use node_sql_catalog::store::StoreError;
use node_sql_catalog::xa::Xa;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, Value};

use super::cache::Plans;
use super::{Completion, ResultSink, Session, SessionInterrupt, Sessions};
use crate::forward::{Carried, Order, Part, Raised, message, read};

impl Session {
    /// Whether the writer has to carry the statement out. What it would not take from a replica is refused, as Aurora does.
    pub(super) fn is_forwarded(&mut self, statement: &Statement) -> SqlResult<bool> {
        if self.away && self.store.writable() && !matches!(statement, Statement::Transaction(_)) {
            // This instance has been promoted: what was open at the writer before it is lost.
            (self.away, self.forwarder) = (false, None);
            self.forget_transaction();
            return Err(SqlError::deadlock());
        }
        if self.store.writable() || !self.context.session.lock().variables.forwards() {
            return Ok(false);
        }
        let refused = match statement {
            Statement::Ddl(_) | Statement::Event(_) | Statement::Lock(_) => true,
            Statement::Xa(command) => !matches!(command, Xa::Recover { .. }),
            Statement::Transaction(transaction) => matches!(
                transaction,
                Transaction::Savepoint(_) | Transaction::RollbackTo(_) | Transaction::Release(_)
            ),
            _ => statement.reads_file(),
        };
        if refused {
            return Err(SqlError::unsupported("operation with write forwarding"));
        }
        Ok(match statement {
            Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Call(_) => true,
            Statement::Query(query) | Statement::SelectInto(query, _) | Statement::Do(query) => {
                query.locking || query.calls || self.away && !query.tables.is_empty()
            }
            _ => false,
        })
    }

    /// Has the writer carry a statement out.
    pub(super) fn forward(
        &mut self,
        sql: &str,
        parameters: &[Value],
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let order = self.order(sql, parameters)?;
        let (kill, mut end) = (self.context.session.lock().kill.clone(), None);
        let answered = loop {
            let is_new = self.forwarder.is_none();
            let answered = self.forwarder()?.ask(&order, &kill, &mut |part| match read(part)? {
                (Part::Columns(columns), _) => sink.columns(&columns),
                (Part::Row, values) => sink.row(&values),
                (Part::Done(completion), _) => sink.done(&completion),
                (Part::Out(columns, completion), values) => {
                    sink.out_parameters(&columns, &values, &completion)
                }
                (last, values) => {
                    end = Some((last, values));
                    Ok(())
                }
            });
            match answered {
                // The writer has ended an old connection, or there is another writer.
                Err(Unanswered::Refused(_)) if !is_new && !self.away => self.forwarder = None,
                answered => break answered,
            }
        };
        match (answered, end) {
            (Ok(()), Some((Part::End { error, warnings, warning_count, open, carried }, values))) => {
                self.take_back(carried, values)?;
                let open = open && self.holds_transaction();
                let held = std::mem::replace(&mut self.away, open);
                let mut session = self.context.session.lock();
                session.warnings = warnings.into_iter().map(Raised::warning).collect();
                session.warning_count = warning_count;
                drop(session);
                self.wrote = true;
                let Some(error) = error.map(Raised::error) else { return Ok(()) };
                // An error may have ended the transaction there.
                if held && !self.away {
                    self.forget_transaction();
                }
                Err(error)
            }
            (answered, _) => {
                self.forwarder = None;
                let held = std::mem::take(&mut self.away);
                let error = match answered {
                    Err(Unanswered::Ended(error)) => error,
                    // What was not committed yet is rolled back.
                    Err(_) if held => SqlError::deadlock(),
                    Err(Unanswered::Refused(error)) => error,
                    Err(Unanswered::Lost(reason)) => StoreError::OutcomeUnknown { reason }.into(),
                    Ok(()) => SqlError::internal("the writer's answer has no end"),
                };
                self.forget_transaction();
                Err(error)
            }
        }
    }

    fn forwarder(&mut self) -> SqlResult<&mut dyn Forwarder> {
        let forwarder = match self.forwarder.take() {
            Some(forwarder) => forwarder,
            None => {
                let door = Door::of_writer(&*self.store, self.options())?;
                let door = door.ok_or_else(|| SqlError::new(1429, "There is no writer yet"))?;
                self.context.instance.host.forwarder(&door)?
            }
        };
        Ok(&mut **self.forwarder.insert(forwarder))
    }

    fn order(&self, sql: &str, parameters: &[Value]) -> SqlResult<Vec<u8>> {
        let session = self.context.session.lock();
        // Whoever carries it out does not pass it on once more.
        let own = session.variables.own().filter(|(name, _)| *name != "aurora_replica_read_consistency");
        let (variables, own): (Vec<_>, Vec<_>) = own.unzip();
        let (carried, users) = carried(&session);
        let order = Order {
            sql: sql.to_owned(),
            user: session.user.clone(),
            host: session.client_host.clone(),
            roles: session.roles.clone(),
            database: session.database.clone(),
            matched_rows_count: self.found_rows,
            explicit: self.explicit,
            isolation: self.next_isolation.unwrap_or_else(|| session.variables.isolation()),
            read_only: self.read_only,
            parameters: parameters.len(),
            variables: variables.into_iter().map(str::to_owned).collect(),
            carried,
            from: (self.context.instance.host.server_id(), session.connection_id),
        };
        message(&order, parameters.iter().chain(own).chain(users))
    }

    fn take_back(&self, carried: Carried, values: Vec<Value>) -> SqlResult<()> {
        let mut session = self.context.session.lock();
        (session.last_insert_id, session.row_count) = (carried.last_insert_id, carried.row_count);
        session.found_rows = carried.found_rows;
        session.user_variables.clear();
        session.decimal_variables.clear();
        for ((name, decimal), value) in carried.user_variables.into_iter().zip(values) {
            session.set_user_variable(&name, value, decimal)?;
        }
        Ok(())
    }

    /// Ends the transaction that the writer has open for this session.
    pub(super) fn end_forwarded(&mut self, how: &str) -> SqlResult<()> {
        let order = self.order(how, &[]);
        // Whatever comes of it, it is over here.
        self.away = false;
        let kill = self.context.session.lock().kill.clone();
        let Some(mut forwarder) = self.forwarder.take() else { return Err(SqlError::deadlock()) };
        let mut failed = None;
        let answered = forwarder.ask(&order?, &kill, &mut |part| {
            if let (Part::End { error, .. }, _) = read(part)? {
                failed = error.map(Raised::error);
            }
            Ok(())
        });
        match answered {
            Ok(()) => self.forwarder = Some(forwarder),
            // It never got there, and what was open has ended with the connection.
            Err(Unanswered::Refused(_)) => return Err(SqlError::deadlock()),
            Err(Unanswered::Ended(error)) => return Err(error),
            Err(Unanswered::Lost(reason)) => return Err(StoreError::OutcomeUnknown { reason }.into()),
        }
        self.wrote = true;
        failed.map_or(Ok(()), Err)
    }
}

/// What goes with a session, and the values of its user variables.
fn carried(session: &SessionState) -> (Carried, Vec<&Value>) {
    let decimal = |name: &String| session.decimal_variables.contains(name);
    let of_user = session.user_variables.iter().map(|(name, value)| ((name.clone(), decimal(name)), value));
    let (user_variables, values) = of_user.unzip();
    let (last_insert_id, row_count) = (session.last_insert_id, session.row_count);
    (Carried { last_insert_id, row_count, found_rows: session.found_rows, user_variables }, values)
}

/// The writer's part of a replica's session.
pub struct Deputy {
    sessions: Arc<Sessions>,
    number: u64,
    session: Option<Session>,
}

/// Turns what a client would get into parts of an answer.
struct Parts<'a>(&'a mut dyn FnMut(&[u8]) -> SqlResult<()>);

impl ResultSink for Parts<'_> {
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()> {
        (self.0)(&message(&Part::Columns(columns.to_vec()), [])?)
    }
    fn row(&mut self, values: &[Value]) -> SqlResult<()> {
        (self.0)(&message(&Part::Row, values)?)
    }
    fn done(&mut self, completion: &Completion) -> SqlResult<()> {
        (self.0)(&message(&Part::Done(completion.clone()), [])?)
    }
    fn out_parameters(
        &mut self,
        columns: &[ColumnMeta],
        values: &[Value],
        completion: &Completion,
    ) -> SqlResult<()> {
        (self.0)(&message(&Part::Out(columns.to_vec(), completion.clone()), values)?)
    }
}

impl Deputy {
    /// Its session is opened with the first order; `number` is its connection's.
    pub fn new(sessions: Arc<Sessions>, number: u64) -> Self {
        Self { sessions, number, session: None }
    }
    /// Carries an order out, and gives the parts of the answer. A statement's error is one of them. `opened` gets what ends
    /// a statement of the session, once there is one.
    pub fn carry_out(
        &mut self,
        order: &[u8],
        opened: impl FnOnce(Arc<SessionInterrupt>),
        give: &mut dyn FnMut(&[u8]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let (order, mut values) = read::<Order>(order)?;
        let session = match &mut self.session {
            Some(session) => session,
            none => {
                let session = self.sessions.open(self.number, &order.user, &order.host, None)?;
                opened(session.interrupt());
                none.insert(session)
            }
        };
        let mut own = values.split_off(order.parameters.min(values.len()));
        let users = own.split_off(order.variables.len().min(own.len()));
        session.step_in(&order, own, users)?;
        let origin = Origin {
            user: order.user.clone(),
            host: order.host.clone(),
            database: order.database.clone(),
            sql: Some(order.sql.clone()),
            from: order.from.clone(),
        };
        let forwarded = &self.sessions.instance.forwarded;
        forwarded.lock().insert(self.number, origin);
        let result = session.run(&order.sql, &values, &mut Parts(give));
        if let Some(origin) = forwarded.lock().get_mut(&self.number) {
            origin.sql = None;
        }
        let error = result.err().map(|error| Raised::of(&Warning::of(Level::Error, &error)));
        let open = session.in_transaction();
        let end = {
            let state = session.context.session.lock();
            let warnings = state.warnings.iter().map(Raised::of).collect();
            let (carried, users) = carried(&state);
            let warning_count = state.warning_count;
            message(&Part::End { error, warnings, warning_count, open, carried }, users)?
        };
        give(&end)
    }
}

impl Drop for Deputy {
    fn drop(&mut self) {
        self.sessions.instance.forwarded.lock().remove(&self.number);
    }
}

impl Session {
    /// Takes the place of a replica's session.
    fn step_in(&mut self, order: &Order, own: Vec<Value>, users: Vec<Value>) -> SqlResult<()> {
        if self.database() != order.database {
            match &order.database {
                Some(name) => self.use_database(name)?,
                None => self.context.session.lock().database = None,
            }
        }
        self.found_rows = order.matched_rows_count;
        {
            let mut session = self.context.session.lock();
            session.roles.clone_from(&order.roles);
            if session.variables.adopt(order.variables.iter().cloned().zip(own)) {
                self.plans = Plans::default();
            }
        }
        self.take_back(order.carried.clone(), users)?;
        if !self.in_transaction() {
            self.next_isolation = Some(order.isolation);
            if order.explicit {
                self.start(Some(order.read_only));
            }
        }
        Ok(())
    }
}
