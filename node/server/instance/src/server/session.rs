//! Executes a client connection's MySQL protocol commands in a SQL session.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_error_codes::{ER_NEW_ABORTING_CONNECTION, ER_PS_MANY_PARAM, ER_UNKNOWN_STMT_HANDLER};
use node_mysql::{
    Column, ConnectionInfo, EventWriter, Handler, Interrupt, MysqlError, Parameter, PreparedMetadata,
    ResultWriter, SessionChange, SessionStatus, StatementOutcome,
};
use node_sql::session::{
    ChangeTracker, EventSink, ResultSink, Session, SessionInterrupt, SessionManager, StatementCompletion,
};
use node_sql_catalog::context::ProcessInfo;
use node_sql_types::charset::Charset;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, Value};

use super::backend::{DiscardingResultSink, to_mysql_error};
use super::values::{
    column_charsets, column_definition, declared_type, from_protocol_value, to_protocol_value,
};
use crate::role::ClientSessionGuard;
use crate::stats::StatementStats;

pub(super) struct SqlHandler {
    sessions: Arc<SessionManager>,
    stats: Arc<StatementStats>,
    session: Session,
    tracker: Option<ChangeTracker>,
    /// Whether the instance was a writer when the client connected.
    writable: bool,
    interrupt: Arc<CurrentSessionInterrupt>,
    info: ConnectionInfo,
    multi_statements: bool,
    /// Prepared statements, by protocol statement id.
    statements: HashMap<u32, PreparedStatementHandle>,
    /// Keeps the cluster from pausing while the session is open.
    _activity: Option<ClientSessionGuard>,
}

struct PreparedStatementHandle {
    handle: u64,
    columns: Vec<ColumnMeta>,
}

/// Interrupts the connection's current session, which COM_CHANGE_USER can replace.
struct CurrentSessionInterrupt(node_locks::Mutex<Arc<SessionInterrupt>>);

impl Interrupt for CurrentSessionInterrupt {
    fn interrupt(&self) {
        self.0.lock().interrupt();
    }
    fn clear_interrupt(&self) {
        self.0.lock().clear();
    }
}

impl SqlHandler {
    pub(super) fn open(
        sessions: Arc<SessionManager>,
        stats: Arc<StatementStats>,
        info: ConnectionInfo,
        activity: Option<ClientSessionGuard>,
    ) -> SqlResult<Self> {
        let session = open_session(&sessions, &info)?;
        let interrupt = Arc::new(CurrentSessionInterrupt(node_locks::Mutex::new(session.interrupt())));
        Ok(Self {
            writable: sessions.writable(),
            sessions,
            stats,
            tracker: info.tracks_session.then(|| session.change_tracker()),
            session,
            interrupt,
            info,
            multi_statements: false,
            statements: HashMap::new(),
            _activity: activity,
        })
    }

    /// Runs a client's statement, sends its results, and records its duration and error.
    fn run_statement(
        &mut self,
        out: &mut dyn ResultWriter,
        run: impl FnOnce(&mut Session, &mut dyn ResultSink) -> SqlResult<()>,
    ) -> Result<(), MysqlError> {
        let started = Instant::now();
        let mut sink = ClientResultSink::new(out, &self.session, self.tracker.as_ref(), self.writable);
        let result = run(&mut self.session, &mut sink);
        self.stats.latency.record(started.elapsed(), 1);
        sink.writable &= !self.session.has_simulated_error();
        sink.finish(result.inspect_err(|error| self.stats.record_error(error.client_code())))
    }

    /// Replaces the session with a new one. The old session's transaction is rolled back.
    fn replace_session(&mut self, info: ConnectionInfo) -> Result<(), MysqlError> {
        self.session = open_session(&self.sessions, &info).map_err(to_mysql_error)?;
        *self.interrupt.0.lock() = self.session.interrupt();
        self.tracker = info.tracks_session.then(|| self.session.change_tracker());
        self.info = info;
        self.statements.clear();
        Ok(())
    }
}

fn open_session(sessions: &SessionManager, info: &ConnectionInfo) -> SqlResult<Session> {
    let mut session = sessions.open(info.id.into(), &info.user, &info.host, info.database.as_deref())?;
    session.set_found_rows(info.found_rows);
    session.negotiate_collation(info.collation);
    session.set_attributes(info.attributes.clone());
    let encryption = info.encryption.as_ref().map(|it| (it.version.to_owned(), it.cipher.clone()));
    session.set_transport(encryption, info.compression);
    Ok(session)
}

/// Writes SQL results to the client.
struct ClientResultSink<'a> {
    out: &'a mut dyn ResultWriter,
    tracker: Option<&'a ChangeTracker>,
    /// The collation id reported for result strings, and its maximum bytes per character.
    collation: (u16, u32),
    /// The character set for strings, if it is not UTF-8.
    charset: Option<Charset>,
    /// The character sets of the current result set's columns; empty if no column needs a conversion.
    column_charsets: Vec<Option<Charset>>,
    /// Whether a result set is being written.
    in_result_set: bool,
    /// The protocol error that stopped the output. It takes precedence over the resulting SQL error.
    protocol_error: Option<MysqlError>,
    /// Whether the instance was a writer when the client connected.
    writable: bool,
}

impl<'a> ClientResultSink<'a> {
    fn new(
        out: &'a mut dyn ResultWriter,
        session: &Session,
        tracker: Option<&'a ChangeTracker>,
        writable: bool,
    ) -> Self {
        Self {
            out,
            tracker,
            collation: session.results_collation(),
            charset: session.charsets().1,
            column_charsets: Vec::new(),
            in_result_set: false,
            protocol_error: None,
            writable,
        }
    }
    fn capture_protocol_error(&mut self, result: Result<(), MysqlError>) -> SqlResult<()> {
        result.map_err(|error| {
            let sql = SqlError::new(error.code, error.message.clone());
            self.protocol_error = Some(error);
            sql
        })
    }
    fn finish(self, result: SqlResult<()>) -> Result<(), MysqlError> {
        match (self.protocol_error, result) {
            (Some(error), _) => Err(error),
            // This instance is no longer the writer. Disconnect, because a client that only gets a read-only
            // error may not reconnect.
            (None, Err(error)) if self.writable && error.is_read_only_server() => {
                Err(MysqlError::disconnect())
            }
            (None, result) => result.map_err(to_mysql_error),
        }
    }
}

/// Calls `write` with a row whose strings are converted to the character sets of their columns.
fn with_encoded_strings<T>(
    values: &[Value],
    charsets: &[Option<Charset>],
    write: impl FnOnce(&[node_mysql::Value<'_>]) -> T,
) -> T {
    let texts: Vec<Option<Cow<'_, [u8]>>> = values
        .iter()
        .enumerate()
        .map(|(position, value)| match (value, charsets.get(position)) {
            (Value::Text(text), Some(Some(charset))) => Some(charset.encode(text)),
            _ => None,
        })
        .collect();
    let encoded = values.iter().zip(&texts).map(|(value, text)| match text {
        Some(text) => node_mysql::Value::Bytes(text),
        None => to_protocol_value(value),
    });
    write(&encoded.collect::<Vec<_>>())
}

fn take_changes(tracker: Option<&ChangeTracker>) -> Vec<SessionChange> {
    let Some(changes) = tracker.and_then(|take| take()) else { return Vec::new() };
    let variables = changes.variables.into_iter().map(|(name, value)| SessionChange::Variable(name, value));
    variables
        .chain(changes.database.map(SessionChange::Schema))
        .chain(changes.has_state_changed.then_some(SessionChange::State))
        .collect()
}

fn outcome(completion: &StatementCompletion) -> StatementOutcome {
    StatementOutcome {
        affected_rows: completion.affected_rows,
        last_insert_id: completion.last_insert_id,
        warnings: completion.warnings,
        info: completion.info.clone(),
        changes: Vec::new(),
        status: SessionStatus {
            autocommit: completion.autocommit,
            in_transaction: completion.in_transaction,
            in_read_only_transaction: completion.in_read_only_transaction,
            no_backslash_escapes: completion.no_backslash_escapes,
        },
    }
}

impl ResultSink for ClientResultSink<'_> {
    fn set_timeouts(&mut self, read: Duration, write: Duration) {
        self.out.set_timeouts(read, write);
    }
    fn set_more_results(&mut self, has_more: bool) {
        self.out.set_more_results(has_more);
    }
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()> {
        let described: Vec<Column<'_>> =
            columns.iter().map(|meta| column_definition(meta, self.collation)).collect();
        self.column_charsets = column_charsets(columns, self.collation.0, self.charset);
        self.in_result_set = true;
        let result = self.out.columns(&described);
        self.capture_protocol_error(result)
    }
    fn row(&mut self, values: &[Value]) -> SqlResult<()> {
        if !self.column_charsets.is_empty() {
            let result = with_encoded_strings(values, &self.column_charsets, |all| self.out.row(all));
            return self.capture_protocol_error(result);
        }
        // Avoid a heap allocation for rows with at most this many columns, which is the common case.
        const NARROW: usize = 16;
        let result = if values.len() <= NARROW {
            let mut all = [node_mysql::Value::Null; NARROW];
            for (to, value) in all.iter_mut().zip(values) {
                *to = to_protocol_value(value);
            }
            self.out.row(&all[..values.len()])
        } else {
            let all: Vec<node_mysql::Value<'_>> = values.iter().map(to_protocol_value).collect();
            self.out.row(&all)
        };
        self.capture_protocol_error(result)
    }
    fn out_parameters(
        &mut self,
        columns: &[ColumnMeta],
        values: &[Value],
        completion: &StatementCompletion,
    ) -> SqlResult<()> {
        let described: Vec<Column<'_>> =
            columns.iter().map(|meta| column_definition(meta, self.collation)).collect();
        let charsets = column_charsets(columns, self.collation.0, self.charset);
        let result = with_encoded_strings(values, &charsets, |all| {
            self.out.out_parameters(&described, all, &outcome(completion))
        });
        self.capture_protocol_error(result)
    }
    fn done(&mut self, completion: &StatementCompletion) -> SqlResult<()> {
        let outcome = outcome(completion);
        let result = if std::mem::take(&mut self.in_result_set) {
            self.out.end(&outcome)
        } else {
            self.out.ok(&StatementOutcome { changes: take_changes(self.tracker), ..outcome })
        };
        self.capture_protocol_error(result)
    }
    fn read_local_file_chunk(&mut self, name: &str) -> SqlResult<Option<Vec<u8>>> {
        match self.out.read_local_file_chunk(name) {
            Ok(part) => Ok(part.map(Into::into)),
            Err(error) => self.capture_protocol_error(Err(error)).map(|()| None),
        }
    }
}

struct ClientEventSink<'a>(&'a mut dyn EventWriter);

impl EventSink for ClientEventSink<'_> {
    fn event(&mut self, event: &[u8]) -> SqlResult<()> {
        self.0.event(event).map_err(|_| SqlError::disconnect())
    }

    fn flush(&mut self) -> SqlResult<()> {
        self.0.send_events().map_err(|_| SqlError::disconnect())
    }
}

impl Handler for SqlHandler {
    fn initialize(&mut self) -> Result<(), MysqlError> {
        self.session.run_init_connect(&mut DiscardingResultSink).map_err(|error| {
            let ConnectionInfo { id, user, host, database, .. } = &self.info;
            // The client gets no details, because it did not write the statements.
            tracing::warn!(connection = id, user, host, %error, "init_connect failed; closing the connection");
            let database = database.as_deref().unwrap_or("unconnected");
            let text = format!(
                "Aborted connection {id} to db: '{database}' user: '{user}' host: '{host}' (init_connect command failed)"
            );
            MysqlError::new(ER_NEW_ABORTING_CONNECTION, text)
        })
    }

    fn query(&mut self, sql: &[u8], out: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        let sql = self.session.decode_statement(sql);
        let multi_statements = self.multi_statements;
        self.run_statement(out, |session, sink| session.query(&sql, multi_statements, sink))
    }

    fn prepare(&mut self, id: u32, sql: &[u8]) -> Result<PreparedMetadata<'_>, MysqlError> {
        let sql = self.session.decode_statement(sql);
        let prepared = self.session.prepare(&sql).inspect_err(|error| self.stats.record_error(error.code));
        let prepared = prepared.map_err(to_mysql_error)?;
        let Ok(parameters) = u16::try_from(prepared.parameters) else {
            self.session.close(prepared.handle);
            return Err(MysqlError::new(
                ER_PS_MANY_PARAM,
                "Prepared statement contains too many placeholders",
            ));
        };
        let statement = PreparedStatementHandle { handle: prepared.handle, columns: prepared.columns };
        self.statements.insert(id, statement);
        let collation = self.session.results_collation();
        let columns = &self.statements[&id].columns;
        Ok(PreparedMetadata {
            parameters,
            columns: columns.iter().map(|meta| column_definition(meta, collation)).collect(),
        })
    }

    fn execute(
        &mut self,
        id: u32,
        parameters: &[Parameter<'_>],
        out: &mut dyn ResultWriter,
    ) -> Result<(), MysqlError> {
        let Some(statement) = self.statements.get(&id) else {
            return Err(MysqlError::new(
                ER_UNKNOWN_STMT_HANDLER,
                format!("Unknown prepared statement handler ({id})"),
            ));
        };
        let (client, _) = self.session.charsets();
        let values: Vec<Value> =
            parameters.iter().map(|parameter| from_protocol_value(parameter, client)).collect();
        let handle = statement.handle;
        let types: Vec<_> = parameters.iter().map(declared_type).collect();
        self.run_statement(out, |session, sink| session.execute(handle, &values, &types, sink))
    }

    fn close(&mut self, id: u32) {
        if let Some(statement) = self.statements.remove(&id) {
            self.session.close(statement.handle);
        }
    }

    fn fields(
        &mut self,
        table: &str,
        pattern: &str,
        found: &mut dyn FnMut(&Column<'_>),
    ) -> Result<(), MysqlError> {
        let columns = self.session.table_columns(table).map_err(to_mysql_error)?;
        let collation = self.session.results_collation();
        for meta in columns.iter().filter(|meta| matches_pattern(pattern, &meta.name)) {
            found(&column_definition(meta, collation));
        }
        Ok(())
    }

    fn init_db(&mut self, database: &str) -> Result<(), MysqlError> {
        self.session.use_database(database).map_err(to_mysql_error)
    }

    fn reset(&mut self) -> Result<(), MysqlError> {
        let info = ConnectionInfo { database: self.session.database(), ..self.info.clone() };
        self.replace_session(info)
    }

    fn change_user(&mut self, info: ConnectionInfo) -> Result<(), MysqlError> {
        self.replace_session(info)
    }

    fn register_replica(&self) -> Result<(), MysqlError> {
        self.session.authorize_replica().map_err(to_mysql_error)
    }

    fn dump_binary_log(
        &mut self,
        payload: &[u8],
        by_gtid: bool,
        out: &mut dyn EventWriter,
    ) -> Result<(), MysqlError> {
        self.session.dump_binary_log(payload, by_gtid, &mut ClientEventSink(out)).map_err(to_mysql_error)
    }

    fn set_multi_statements(&mut self, allowed: bool) {
        self.multi_statements = allowed;
    }

    fn is_connection_admin(&self) -> bool {
        self.session.is_connection_admin().unwrap_or(false)
    }

    fn may_kill(&self, id: u32) -> bool {
        self.session.may_kill(id.into())
    }

    fn debug(&self) -> Result<(), MysqlError> {
        // Omit the statements, which may contain passwords.
        for ProcessInfo { id, user, host, command, seconds, .. } in
            self.session.debug_process_list().map_err(to_mysql_error)?
        {
            tracing::info!(
                connection = id,
                user,
                host,
                command,
                seconds,
                "connection status requested by COM_DEBUG"
            );
        }
        Ok(())
    }

    fn status(&self) -> SessionStatus {
        SessionStatus {
            autocommit: self.session.autocommit(),
            in_transaction: self.session.in_transaction(),
            in_read_only_transaction: self.session.in_read_only_transaction(),
            no_backslash_escapes: self.session.no_backslash_escapes(),
        }
    }

    fn take_changes(&self) -> Vec<SessionChange> {
        take_changes(self.tracker.as_ref())
    }

    fn database(&self) -> Option<String> {
        self.session.database()
    }

    fn wait_timeout(&self) -> Duration {
        self.session.wait_timeout()
    }

    fn interrupt_handle(&self) -> Arc<dyn Interrupt> {
        Arc::clone(&self.interrupt) as Arc<dyn Interrupt>
    }
}

/// Matches a case-insensitive LIKE pattern with `%` and `_`, for COM_FIELD_LIST.
fn matches_pattern(pattern: &str, name: &str) -> bool {
    fn matches(pattern: &[char], name: &[char]) -> bool {
        match pattern.split_first() {
            None => name.is_empty(),
            Some(('%', rest)) => (0..=name.len()).any(|at| matches(rest, &name[at..])),
            Some(('_', rest)) => !name.is_empty() && matches(rest, &name[1..]),
            Some((first, rest)) => name.first() == Some(first) && matches(rest, &name[1..]),
        }
    }
    let fold = |text: &str| text.chars().flat_map(char::to_lowercase).take(64).collect::<Vec<_>>();
    // Names have at most 64 characters, and consecutive `%` are equivalent to one.
    let mut pattern = fold(pattern);
    pattern.dedup_by(|a, b| *a == '%' && *b == '%');
    pattern.is_empty() || pattern.iter().filter(|c| **c == '%').count() > 3 || matches(&pattern, &fold(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_list_is_filtered_by_a_like_pattern() {
        assert!(matches_pattern("", "id"));
        assert!(matches_pattern("%", "id"));
        assert!(matches_pattern("I_", "id"));
        assert!(matches_pattern("i%d", "id"));
        assert!(!matches_pattern("k%", "id"));
    }
}
