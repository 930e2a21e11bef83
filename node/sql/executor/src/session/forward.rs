//! Write forwarding: a replica's session sends statements that it cannot execute to the writer, with the
//! session state that they depend on. After the first forwarded statement, the rest of the transaction also
//! runs on the writer. The writer cannot see the session's temporary tables, so a statement that uses one is
//! never forwarded.

use std::sync::Arc;

use node_error_codes::ER_CONNECT_TO_FOREIGN_DATA_SOURCE;
use node_sql_catalog::context::{SessionState, Warning};
use node_sql_catalog::plan::{Ddl, Query, SetItem, Statement};
use node_sql_catalog::session::forwarding::{
    ForwardRequestError, ForwardedSession, WriteForwarder, WriteForwardingEndpoint,
};
use node_sql_catalog::session::user_variable_type::UserVariableType;
use node_sql_parser::ast::{Transaction, VariableScope, XaStatement};
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::types::{ColumnMeta, Value};
use node_store_api::row_store::{ReadFreshness, StoreError, TxnOptions};

use super::plan_cache::PlanCache;
use super::temporary::changes_only_local_tables;
use super::transactions::Characteristics;
use super::{ResultSink, Session, SessionInterrupt, SessionManager, StatementCompletion};
use crate::connection::BindValues;
use crate::fault_rule_store::FaultRuleStore;
use crate::forward::{
    ForwardRequest, ForwardResponseChunk, ForwardedCondition, ForwardedSessionState, decode_message,
    encode_message,
};
use crate::session::store::is_local_id;

/// The variable that enables write forwarding. The writer does not get it, so it never forwards a statement again.
const READ_CONSISTENCY: &str = "aurora_replica_read_consistency";

/// Starts the request that counts a match of a fault rule. The rule's ID follows, and the response is one byte.
const COUNT_MATCH_PREFIX: &[u8] = b"count fault match ";
/// The request that records the first read on a stale reader. Its response is one byte.
const STALE_READ_REQUEST: &[u8] = b"record stale read";

fn not_forwardable_error() -> SqlError {
    SqlError::unsupported("operation with write forwarding")
}

impl Session {
    /// Returns whether the statement must be forwarded to the writer. Statements that Aurora does not forward
    /// are refused.
    pub(super) fn should_forward(&mut self, statement: &Statement) -> SqlResult<bool> {
        if (self.transaction.is_forwarded || self.is_traced()) && self.context.instance.host.multi_master() {
            return Ok(self.should_forward_for_test(statement));
        }
        if self.transaction.is_forwarded
            && self.store.is_writable()
            && !matches!(statement, Statement::Transaction(_))
        {
            // This instance has been promoted, so the transaction on the old writer is lost.
            (self.transaction.is_forwarded, self.forwarder) = (false, None);
            self.reset_transaction();
            return Err(SqlError::deadlock());
        }
        if self.store.is_writable() || !self.context.session.lock().variables.is_write_forwarding_enabled() {
            return Ok(false);
        }
        // A transaction that is open on the writer may finish after forwarding is switched off.
        if !self.transaction.is_forwarded
            && !self.context.session.lock().variables.is_enabled("borealis_local_write_forwarding")
        {
            return Ok(false);
        }
        if self.must_run_locally(statement)? {
            return Ok(false);
        }
        let refused = match statement {
            Statement::Ddl(_) | Statement::Event(_) | Statement::Locking(_) => true,
            Statement::Xa(command) => !matches!(command, XaStatement::Recover { .. }),
            Statement::Transaction(transaction) => matches!(
                transaction,
                Transaction::Savepoint(_) | Transaction::RollbackTo(_) | Transaction::Release(_)
            ),
            _ => statement.reads_file(),
        };
        if refused {
            return Err(not_forwardable_error());
        }
        let needs_writer = |query: &Query| {
            query.locking
                || query.calls_stored_functions
                || self.transaction.is_forwarded && !query.tables.is_empty()
        };
        Ok(match statement {
            Statement::Insert(_)
            | Statement::Update(_)
            | Statement::Delete(_)
            | Statement::SetRdsConfiguration(_)
            | Statement::CallProcedure(_) => true,
            Statement::Query(query) | Statement::SelectInto(query, _) | Statement::Do(query) => {
                needs_writer(query)
            }
            Statement::Set(items) if items.iter().filter_map(SetItem::query).any(needs_writer) => {
                let is_local = |item: &SetItem| match item {
                    SetItem::Variable { scope, name, is_one_shot, .. } => {
                        *scope == VariableScope::Global || name == READ_CONSISTENCY || *is_one_shot
                    }
                    _ => false,
                };
                if items.iter().any(is_local) {
                    return Err(not_forwardable_error());
                }
                true
            }
            _ => false,
        })
    }

    /// In multi-master mode, a test can move whole transactions to another writer (`docs/rfcs/0031-server-tests.md`).
    fn should_forward_for_test(&mut self, statement: &Statement) -> bool {
        if !self.transaction.is_forwarded {
            let forwarding = self.tracer().forwarding_for(&self.context.session.lock().user);
            let has_local_state = self.slot.lock().txn.is_some()
                || !self.transaction.savepoints.is_empty()
                || self.transaction.branch.is_some()
                || self.explicit_locks.has_table_locks()
                || !self.context.session.lock().temporary_tables.is_empty();
            if forwarding.is_none() || has_local_state {
                return false;
            }
            if std::mem::replace(&mut self.faults.forwarding, forwarding) != forwarding {
                self.forwarder = None;
            }
        }
        matches!(
            statement,
            Statement::CallProcedure(_)
                | Statement::Transaction(
                    Transaction::Savepoint(_) | Transaction::RollbackTo(_) | Transaction::Release(_)
                )
        ) || !statement.reads_file() && statement.used_tables().iter().any(|(table, _)| table.id != 0)
    }

    /// Returns whether the statement uses, or through a stored routine may use, a temporary table of this replica.
    /// Fails if the statement also needs the writer.
    fn must_run_locally(&self, statement: &Statement) -> SqlResult<bool> {
        let is_stored = |id: u32| id != 0 && !is_local_id(id);
        let needs_writer = match statement {
            Statement::Ddl(ddl) if self.is_local_ddl(ddl) => match ddl {
                Ddl::CreateTable { select: Some(select), .. } => {
                    self.transaction.is_forwarded
                        && select.query.tables.iter().any(|used| is_stored(used.table.id))
                }
                _ => false,
            },
            _ if !self.has_local_tables() => return Ok(false),
            Statement::CallProcedure(_) => self.transaction.is_forwarded,
            Statement::Set(items) => {
                let is_local = |query: &Query| {
                    query.calls_stored_functions || query.tables.iter().any(|used| is_local_id(used.table.id))
                };
                let is_shared = |query: &Query| {
                    query.calls_stored_functions || query.tables.iter().any(|used| is_stored(used.table.id))
                };
                let queries = || items.iter().filter_map(SetItem::query);
                if !queries().any(is_local) {
                    return Ok(false);
                }
                self.transaction.is_forwarded && queries().any(is_shared)
            }
            Statement::Query(query) | Statement::SelectInto(query, _) | Statement::Do(query)
                if query.calls_stored_functions =>
            {
                self.transaction.is_forwarded
            }
            _ => {
                let tables = statement.used_tables();
                if !tables.iter().any(|(table, _)| is_local_id(table.id)) {
                    return Ok(false);
                }
                // This replica cannot see the uncommitted rows of a transaction on the writer.
                let needs_writer =
                    |id, is_locked| is_stored(id) && (is_locked || self.transaction.is_forwarded);
                statement.is_update() && !changes_only_local_tables(statement)
                    || tables.iter().any(|(table, is_locked)| needs_writer(table.id, *is_locked))
            }
        };
        if needs_writer { Err(not_forwardable_error()) } else { Ok(true) }
    }

    /// Executes a statement on the writer.
    pub(super) fn forward(
        &mut self,
        sql: &str,
        bound: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let request = self.encode_request(sql, bound)?;
        let (kill, mut end) = (self.context.session.lock().kill.clone(), None);
        let result = loop {
            let is_new = self.forwarder.is_none();
            let result =
                self.forwarder()?.send_request(&request, &kill, &mut |part| match decode_message(part)? {
                    (ForwardResponseChunk::Columns(columns), _) => sink.columns(&columns),
                    (ForwardResponseChunk::Row, values) => sink.row(&values),
                    (ForwardResponseChunk::Done(completion), _) => sink.done(&completion),
                    (ForwardResponseChunk::Out(columns, completion), values) => {
                        sink.out_parameters(&columns, &values, &completion)
                    }
                    (last, values) => {
                        end = Some((last, values));
                        Ok(())
                    }
                });
            match result {
                // The writer closed an idle connection, or the writer has changed. Reconnect and retry.
                Err(ForwardRequestError::Refused(_)) if !is_new && !self.transaction.is_forwarded => {
                    self.forwarder = None
                }
                result => break result,
            }
        };
        match (result, end) {
            (
                Ok(()),
                Some((
                    ForwardResponseChunk::End {
                        error,
                        warnings,
                        warning_count,
                        open,
                        carried: session_state,
                        variables,
                        overrides,
                    },
                    mut values,
                )),
            ) => {
                let settings = values.split_off(session_state.user_variables.len().min(values.len()));
                self.apply_forwarded_state(session_state, values)?;
                if let Some(names) = variables {
                    self.adopt_variables(names.into_iter().zip(settings));
                }
                self.follow_writer_transaction(open, overrides);
                let mut session = self.context.session.lock();
                session.warnings = warnings.into_iter().map(ForwardedCondition::into_warning).collect();
                session.warning_count = warning_count;
                drop(session);
                self.has_forwarded_write = true;
                error.map_or(Ok(()), |error| Err(error.into_error()))
            }
            (result, _) => {
                self.forwarder = None;
                let was_open = std::mem::take(&mut self.transaction.is_forwarded);
                let error = match result {
                    Err(ForwardRequestError::Cancelled(error)) => error,
                    // The connection to the writer is lost, so the writer rolls back the open transaction.
                    // Error 1213 tells the client to retry it.
                    Err(_) if was_open => SqlError::deadlock(),
                    Err(ForwardRequestError::Refused(error)) => error,
                    Err(ForwardRequestError::ConnectionLost(reason)) => {
                        StoreError::OutcomeUnknown { reason }.into()
                    }
                    Ok(()) => {
                        SqlError::internal("the writer's response to a forwarded statement is incomplete")
                    }
                };
                self.reset_transaction();
                Err(error)
            }
        }
    }

    /// Adopts the writer's transaction state, which an error or a stored procedure may have changed.
    fn follow_writer_transaction(&mut self, is_open: bool, overrides: Option<Characteristics>) {
        let was_open = std::mem::replace(&mut self.transaction.is_forwarded, is_open);
        if is_open && !self.keeps_transaction_open() {
            self.start_transaction(None);
        } else if !is_open
            && (was_open || self.transaction.is_explicit || overrides.is_some() || !self.in_transaction())
        {
            self.reset_transaction();
        }
        self.transaction.overrides = overrides.unwrap_or(self.transaction.overrides);
    }

    /// Replaces the session's system variables with those of the session at the other end.
    fn adopt_variables(&mut self, settings: impl Iterator<Item = (String, Value)>) {
        let variables = &mut self.context.session.lock().variables;
        let own = variables
            .overrides()
            .find(|(name, _)| *name == READ_CONSISTENCY)
            .map(|(name, value)| (name.to_owned(), value.clone()));
        if variables.replace_overrides(settings.chain(own)) {
            self.plans = PlanCache::default();
        }
    }

    /// Asks the writer to count a match on this replica, and returns whether the rule fires.
    pub(super) fn count_match_on_writer(&self, id: u64) -> SqlResult<bool> {
        self.ask_writer(&[COUNT_MATCH_PREFIX, &id.to_be_bytes()].concat())
    }

    pub(super) fn record_stale_read_on_writer(&self) -> SqlResult<()> {
        self.ask_writer(STALE_READ_REQUEST).map(drop)
    }

    fn ask_writer(&self, request: &[u8]) -> SqlResult<bool> {
        let mut answer = false;
        let sent = self.connect_to_writer(ReadFreshness::Local)?.send_request(
            request,
            &self.interrupt.kill,
            &mut |response| {
                answer = response == [1];
                Ok(())
            },
        );
        sent.map(|()| answer).map_err(|error| SqlError::internal(format!("{error:?}")))
    }

    fn connect_to_writer(&self, freshness: ReadFreshness) -> SqlResult<Box<dyn WriteForwarder>> {
        let address = WriteForwardingEndpoint::read_current(
            &*self.store,
            TxnOptions { freshness, ..self.txn_options() },
        )?;
        self.context.instance.host.connect_to_writer(
            &address
                .ok_or_else(|| SqlError::new(ER_CONNECT_TO_FOREIGN_DATA_SOURCE, "There is no writer yet"))?,
        )
    }

    fn forwarder(&mut self) -> SqlResult<&mut dyn WriteForwarder> {
        let forwarder = match self.forwarder.take() {
            Some(forwarder) => forwarder,
            None => self.connect_to_writer(ReadFreshness::Global)?,
        };
        Ok(&mut **self.forwarder.insert(forwarder))
    }

    fn encode_request(&self, sql: &str, bound: BindValues<'_>) -> SqlResult<Vec<u8>> {
        let (isolation, read_only) = (self.requested_isolation(), self.is_read_only());
        let session = self.context.session.lock();
        let own = session.variables.overrides().filter(|(name, _)| *name != READ_CONSISTENCY);
        let (variables, own): (Vec<_>, Vec<_>) = own.unzip();
        let (carried, users) = session_state(&session);
        let request = ForwardRequest {
            sql: sql.to_owned(),
            user: session.user.clone(),
            host: session.client_host.clone(),
            roles: session.roles.clone(),
            database: session.database.clone(),
            matched_rows_count: self.found_rows,
            explicit: self.transaction.is_explicit,
            isolation,
            read_only,
            open: self.in_transaction(),
            overrides: Some(self.transaction.overrides),
            parameters: bound.parameters.len(),
            declared_types: bound.declared_types.to_vec(),
            parameter_contexts: bound.forwarded_contexts.to_vec(),
            parameter_names: bound.names.to_vec(),
            variables: variables.into_iter().map(str::to_owned).collect(),
            carried,
            from: (self.context.instance.host.server_id(), session.connection_id),
        };
        encode_message(&request, bound.parameters.iter().chain(own).chain(users))
    }

    fn apply_forwarded_state(
        &self,
        session_state: ForwardedSessionState,
        values: Vec<Value>,
    ) -> SqlResult<()> {
        let mut session = self.context.session.lock();
        (session.last_insert_id, session.row_count) = (session_state.last_insert_id, session_state.row_count);
        session.found_rows = session_state.found_rows;
        session.user_variables.clear();
        for ((name, is_decimal), value) in session_state.user_variables.into_iter().zip(values) {
            let collation = session_state.collations.get(&name).copied();
            session.set_user_variable(&name, value, UserVariableType { is_decimal, collation })?;
        }
        Ok(())
    }

    /// Commits or rolls back the transaction that the writer has open for this session.
    pub(super) fn end_forwarded_transaction(&mut self, statement: &str) -> SqlResult<()> {
        let request = self.encode_request(statement, BindValues::default());
        // This session's transaction has ended, whether or not the writer responds successfully.
        self.transaction.is_forwarded = false;
        let kill = self.context.session.lock().kill.clone();
        let Some(mut forwarder) = self.forwarder.take() else { return Err(SqlError::deadlock()) };
        let mut failed = None;
        let result = forwarder.send_request(&request?, &kill, &mut |part| {
            if let (ForwardResponseChunk::End { error, .. }, _) = decode_message(part)? {
                failed = error.map(ForwardedCondition::into_error);
            }
            Ok(())
        });
        match result {
            Ok(()) => self.forwarder = Some(forwarder),
            // The request never reached the writer, which rolled the transaction back when the connection
            // closed.
            Err(ForwardRequestError::Refused(_)) => return Err(SqlError::deadlock()),
            Err(ForwardRequestError::Cancelled(error)) => return Err(error),
            Err(ForwardRequestError::ConnectionLost(reason)) => {
                return Err(StoreError::OutcomeUnknown { reason }.into());
            }
        }
        self.has_forwarded_write = true;
        failed.map_or(Ok(()), Err)
    }
}

/// Returns the session state to forward, and the values of its user variables.
fn session_state(session: &SessionState) -> (ForwardedSessionState, Vec<&Value>) {
    let of_user =
        session.user_variables.iter().map(|(name, it)| ((name.clone(), it.ty.is_decimal), &it.value));
    let (user_variables, values) = of_user.unzip();
    let collations = session
        .user_variables
        .iter()
        .filter_map(|(name, it)| Some((name.clone(), it.ty.collation?)))
        .collect();
    let (last_insert_id, row_count) = (session.last_insert_id, session.row_count);
    (
        ForwardedSessionState {
            last_insert_id,
            row_count,
            found_rows: session.found_rows,
            user_variables,
            collations,
        },
        values,
    )
}

/// The writer-side session that executes one replica session's forwarded statements.
pub struct ForwardedStatementHandler {
    sessions: Arc<SessionManager>,
    connection_id: u64,
    session: Option<Session>,
}

/// A result sink that encodes results as response chunks.
struct ResponseChunkSink<'a>(&'a mut dyn FnMut(&[u8]) -> SqlResult<()>);

impl ResultSink for ResponseChunkSink<'_> {
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()> {
        (self.0)(&encode_message(&ForwardResponseChunk::Columns(columns.to_vec()), [])?)
    }
    fn row(&mut self, values: &[Value]) -> SqlResult<()> {
        (self.0)(&encode_message(&ForwardResponseChunk::Row, values)?)
    }
    fn done(&mut self, completion: &StatementCompletion) -> SqlResult<()> {
        (self.0)(&encode_message(&ForwardResponseChunk::Done(completion.clone()), [])?)
    }
    fn out_parameters(
        &mut self,
        columns: &[ColumnMeta],
        values: &[Value],
        completion: &StatementCompletion,
    ) -> SqlResult<()> {
        (self.0)(&encode_message(&ForwardResponseChunk::Out(columns.to_vec(), completion.clone()), values)?)
    }
}

impl ForwardedStatementHandler {
    /// Creates the handler for one connection. The session is opened by the first request.
    pub fn new(sessions: Arc<SessionManager>, connection_id: u64) -> Self {
        Self { sessions, connection_id, session: None }
    }
    /// Executes a forwarded request and passes the response chunks to `send`, including any statement error.
    /// `opened` receives the session's interrupt handle when the session is opened.
    pub fn handle_request(
        &mut self,
        request: &[u8],
        opened: impl FnOnce(Arc<SessionInterrupt>),
        send: &mut dyn FnMut(&[u8]) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let rules = FaultRuleStore { store: &*self.sessions.store, instance: &self.sessions.instance };
        if let Some(id) = request.strip_prefix(COUNT_MATCH_PREFIX).and_then(|id| id.try_into().ok()) {
            return send(&[rules.count_match(u64::from_be_bytes(id))?.into()]);
        }
        if request == STALE_READ_REQUEST {
            return send(&[rules
                .update(|rules, _| Ok(std::mem::replace(&mut rules.has_stale_read, true)))?
                .into()]);
        }
        let (request, mut values) = decode_message::<ForwardRequest>(request)?;
        let session = match &mut self.session {
            Some(session) => session,
            none => {
                let session = self.sessions.open(self.connection_id, &request.user, &request.host, None)?;
                opened(session.interrupt());
                none.insert(session)
            }
        };
        let mut own = values.split_off(request.parameters.min(values.len()));
        let users = own.split_off(request.variables.len().min(own.len()));
        session.adopt_replica_state(&request, own, users)?;
        let origin = ForwardedSession {
            user: request.user.clone(),
            host: request.host.clone(),
            database: request.database.clone(),
            sql: Some(request.sql.clone()),
            source: request.from.clone(),
        };
        let forwarded = &self.sessions.instance.forwarded_sessions;
        forwarded.lock().insert(self.connection_id, origin);
        let bound = BindValues {
            names: &request.parameter_names,
            parameters: &values,
            declared_types: &request.declared_types,
            forwarded_contexts: &request.parameter_contexts,
            ..BindValues::default()
        };
        let result = session.run(&request.sql, Some(bound), &mut ResponseChunkSink(send));
        if let Some(origin) = forwarded.lock().get_mut(&self.connection_id) {
            origin.sql = None;
        }
        let error = result
            .err()
            .map(|error| ForwardedCondition::from_warning(&Warning::from_error(WarningLevel::Error, &error)));
        let open = session.in_transaction();
        let end = {
            let state = session.context.session.lock();
            let warnings = state.warnings.iter().map(ForwardedCondition::from_warning).collect();
            let (carried, users) = session_state(&state);
            let warning_count = state.warning_count;
            let (names, settings): (Vec<_>, Vec<_>) =
                state.variables.overrides().map(|(name, value)| (name.to_owned(), value)).unzip();
            encode_message(
                &ForwardResponseChunk::End {
                    error,
                    warnings,
                    warning_count,
                    open,
                    carried,
                    variables: Some(names),
                    overrides: Some(session.transaction.overrides),
                },
                users.into_iter().chain(settings),
            )?
        };
        send(&end)
    }
}

impl Drop for ForwardedStatementHandler {
    fn drop(&mut self) {
        self.sessions.instance.forwarded_sessions.lock().remove(&self.connection_id);
    }
}

impl Session {
    /// On the writer, copies the forwarded state of the replica's session into this session.
    fn adopt_replica_state(
        &mut self,
        request: &ForwardRequest,
        own: Vec<Value>,
        users: Vec<Value>,
    ) -> SqlResult<()> {
        if self.database() != request.database {
            match &request.database {
                Some(name) => self.use_database(name)?,
                None => self.context.session.lock().database = None,
            }
        }
        self.found_rows = request.matched_rows_count;
        self.context.session.lock().roles.clone_from(&request.roles);
        if self.in_transaction() {
            self.pin_characteristics();
        }
        self.adopt_variables(request.variables.iter().cloned().zip(own));
        self.apply_forwarded_state(request.carried.clone(), users)?;
        if !self.in_transaction() {
            self.transaction.overrides = Characteristics {
                isolation: Some(request.isolation),
                ..request.overrides.unwrap_or_default()
            };
            self.transaction.is_implicit = request.open;
            if request.explicit {
                self.start_transaction(Some(request.read_only));
            }
        }
        Ok(())
    }
}
