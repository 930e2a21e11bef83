//! A client's session: the protocol's commands carried out by SQL.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use node_mysql::{
    Column, ConnectionInfo, Handler, Interrupt, MysqlError, Outcome, Parameter, Prepared, ResultWriter,
    SessionStatus,
};
use node_sql::charset::Charset;
use node_sql::context::ProcessInfo;
use node_sql::error::{SqlError, SqlResult};
use node_sql::session::{Completion, ResultSink, Session, SessionInterrupt, Sessions};
use node_sql::translate::statement_text;
use node_sql::types::{ColumnMeta, Value};

use super::backend::to_mysql;
use super::values::{column, from_client, to_client};

pub(super) struct SqlHandler {
    sessions: Arc<Sessions>,
    session: Session,
    /// Whether the instance could write when the client came.
    writable: bool,
    interrupt: Arc<SwitchedInterrupt>,
    info: ConnectionInfo,
    multi_statements: bool,
    /// Columns of prepared statements, by the protocol's number.
    statements: HashMap<u32, Statement>,
}

struct Statement {
    handle: u64,
    columns: Vec<ColumnMeta>,
}

/// Interrupts whichever session the connection has now: COM_CHANGE_USER gives it another one.
struct SwitchedInterrupt(node_locks::Mutex<Arc<SessionInterrupt>>);

impl Interrupt for SwitchedInterrupt {
    fn interrupt(&self) {
        self.0.lock().interrupt();
    }
    fn rearm(&self) {
        self.0.lock().clear();
    }
}

impl SqlHandler {
    pub(super) fn open(sessions: Arc<Sessions>, info: ConnectionInfo) -> SqlResult<Self> {
        let session = open_session(&sessions, &info)?;
        let interrupt = Arc::new(SwitchedInterrupt(node_locks::Mutex::new(session.interrupt())));
        Ok(Self {
            writable: sessions.writable(),
            sessions,
            session,
            interrupt,
            info,
            multi_statements: false,
            statements: HashMap::new(),
        })
    }

    /// A new session in the place of the old one, whose transaction is rolled back.
    fn replace(&mut self, info: ConnectionInfo) -> Result<(), MysqlError> {
        self.session = open_session(&self.sessions, &info).map_err(to_mysql)?;
        *self.interrupt.0.lock() = self.session.interrupt();
        self.info = info;
        self.statements.clear();
        Ok(())
    }
}

fn open_session(sessions: &Sessions, info: &ConnectionInfo) -> SqlResult<Session> {
    let mut session = sessions.open(info.id.into(), &info.user, &info.host, info.database.as_deref())?;
    session.set_found_rows(info.found_rows);
    session.set_collation(info.collation);
    session.set_attributes(info.attributes.clone());
    let encryption = info.encryption.as_ref().map(|it| (it.version.to_owned(), it.cipher.clone()));
    session.set_transport(encryption, info.compression);
    Ok(session)
}

/// Passes results on to the client.
struct Sink<'a> {
    out: &'a mut dyn ResultWriter,
    /// See [`Session::results_collation`].
    collation: (u16, u32),
    /// What texts are sent in, if not in UTF-8.
    charset: Option<Charset>,
    /// Whether a result with rows is under way.
    rows: bool,
    /// What the protocol said when it took no more: not an error of SQL's.
    refused: Option<MysqlError>,
    /// See [`SqlHandler`].
    writable: bool,
}

impl<'a> Sink<'a> {
    fn new(out: &'a mut dyn ResultWriter, session: &Session, writable: bool) -> Self {
        Self {
            out,
            collation: session.results_collation(),
            charset: session.charsets().1,
            rows: false,
            refused: None,
            writable,
        }
    }
    /// A row for a client that speaks no UTF-8.
    fn row_in(&mut self, charset: Charset, values: &[Value]) -> SqlResult<()> {
        let texts: Vec<Option<Cow<'_, [u8]>>> = values
            .iter()
            .map(|value| match value {
                Value::Text(text) => Some(charset.encode(text)),
                _ => None,
            })
            .collect();
        let mut all = Vec::with_capacity(values.len());
        for (value, text) in values.iter().zip(&texts) {
            all.push(match text {
                Some(text) => node_mysql::Value::Bytes(text),
                None => to_client(value),
            });
        }
        let result = self.out.row(&all);
        self.pass(result)
    }
    fn pass(&mut self, result: Result<(), MysqlError>) -> SqlResult<()> {
        result.map_err(|error| {
            let sql = SqlError::new(error.code, error.message.clone());
            self.refused = Some(error);
            sql
        })
    }
    fn finish(self, result: SqlResult<()>) -> Result<(), MysqlError> {
        match (self.refused, result) {
            (Some(error), _) => Err(error),
            // The writer has been replaced: who is told that it reads only may stay here.
            (None, Err(error)) if self.writable && error.is_read_only_server() => Err(MysqlError::hang_up()),
            (None, result) => result.map_err(to_mysql),
        }
    }
}

fn outcome(completion: &Completion) -> Outcome {
    Outcome {
        affected_rows: completion.affected_rows,
        last_insert_id: completion.last_insert_id,
        warnings: completion.warnings,
        info: completion.info.clone(),
        status: SessionStatus {
            autocommit: completion.autocommit,
            in_transaction: completion.in_transaction,
            no_backslash_escapes: completion.no_backslash_escapes,
        },
    }
}

impl ResultSink for Sink<'_> {
    fn set_timeouts(&mut self, read: Duration, write: Duration) {
        self.out.set_timeouts(read, write);
    }
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()> {
        let described: Vec<Column<'_>> = columns.iter().map(|meta| column(meta, self.collation)).collect();
        self.rows = true;
        let result = self.out.columns(&described);
        self.pass(result)
    }
    fn row(&mut self, values: &[Value]) -> SqlResult<()> {
        if let Some(charset) = self.charset {
            return self.row_in(charset, values);
        }
        // Most rows are narrow: no allocation for them.
        const NARROW: usize = 16;
        let result = if values.len() <= NARROW {
            let mut all = [node_mysql::Value::Null; NARROW];
            for (to, value) in all.iter_mut().zip(values) {
                *to = to_client(value);
            }
            self.out.row(&all[..values.len()])
        } else {
            let all: Vec<node_mysql::Value<'_>> = values.iter().map(to_client).collect();
            self.out.row(&all)
        };
        self.pass(result)
    }
    fn out_parameters(
        &mut self,
        columns: &[ColumnMeta],
        values: &[Value],
        completion: &Completion,
    ) -> SqlResult<()> {
        let described: Vec<Column<'_>> = columns.iter().map(|meta| column(meta, self.collation)).collect();
        let text = |value: &Value| match (value, self.charset) {
            (Value::Text(text), Some(charset)) => Some(charset.encode(text).into_owned()),
            _ => None,
        };
        let texts: Vec<Option<Vec<u8>>> = values.iter().map(text).collect();
        let mut all = Vec::with_capacity(values.len());
        for (value, text) in values.iter().zip(&texts) {
            all.push(match text {
                Some(text) => node_mysql::Value::Bytes(text),
                None => to_client(value),
            });
        }
        let result = self.out.out_parameters(&described, &all, &outcome(completion));
        self.pass(result)
    }
    fn done(&mut self, completion: &Completion) -> SqlResult<()> {
        let outcome = outcome(completion);
        let result =
            if std::mem::take(&mut self.rows) { self.out.end(&outcome) } else { self.out.ok(&outcome) };
        self.pass(result)
    }
    fn part_of_file(&mut self, name: &str) -> SqlResult<Option<Vec<u8>>> {
        match self.out.part_of_file(name) {
            Ok(part) => Ok(part.map(Into::into)),
            Err(error) => self.pass(Err(error)).map(|()| None),
        }
    }
}

impl Handler for SqlHandler {
    fn query(&mut self, sql: &[u8], out: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        let (client, _) = self.session.charsets();
        let sql = client.map_or_else(|| statement_text(sql), |charset| charset.decode(sql));
        let mut sink = Sink::new(out, &self.session, self.writable);
        let result = self.session.query(&sql, self.multi_statements, &mut sink);
        sink.finish(result)
    }

    fn prepare(&mut self, id: u32, sql: &[u8]) -> Result<Prepared<'_>, MysqlError> {
        let (client, _) = self.session.charsets();
        let sql = client.map_or_else(|| statement_text(sql), |charset| charset.decode(sql));
        let prepared = self.session.prepare(&sql).map_err(to_mysql)?;
        let too_many =
            |_| MysqlError::new(1390, "HY000", "Prepared statement contains too many placeholders");
        let parameters = u16::try_from(prepared.parameters).map_err(too_many)?;
        let statement = Statement { handle: prepared.handle, columns: prepared.columns };
        self.statements.insert(id, statement);
        let collation = self.session.results_collation();
        let columns = &self.statements[&id].columns;
        Ok(Prepared { parameters, columns: columns.iter().map(|meta| column(meta, collation)).collect() })
    }

    fn execute(
        &mut self,
        id: u32,
        parameters: &[Parameter<'_>],
        out: &mut dyn ResultWriter,
    ) -> Result<(), MysqlError> {
        let Some(statement) = self.statements.get(&id) else {
            return Err(MysqlError::new(1243, "HY000", format!("Unknown prepared statement handler ({id})")));
        };
        let (client, _) = self.session.charsets();
        let values: Vec<Value> = parameters.iter().map(|parameter| from_client(parameter, client)).collect();
        let mut sink = Sink::new(out, &self.session, self.writable);
        let result = self.session.execute(statement.handle, &values, &mut sink);
        sink.finish(result)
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
        let columns = self.session.columns_of(table).map_err(to_mysql)?;
        let collation = self.session.results_collation();
        for meta in columns.iter().filter(|meta| matches_pattern(pattern, &meta.name)) {
            found(&column(meta, collation));
        }
        Ok(())
    }

    fn init_db(&mut self, database: &str) -> Result<(), MysqlError> {
        self.session.use_database(database).map_err(to_mysql)
    }

    fn reset(&mut self) -> Result<(), MysqlError> {
        let info = ConnectionInfo { database: self.session.database(), ..self.info.clone() };
        self.replace(info)
    }

    fn change_user(&mut self, info: ConnectionInfo) -> Result<(), MysqlError> {
        self.replace(info)
    }

    fn set_multi_statements(&mut self, allowed: bool) {
        self.multi_statements = allowed;
    }

    fn may_kill(&self, id: u32) -> bool {
        self.session.may_kill(id.into())
    }

    fn debug(&self) -> Result<(), MysqlError> {
        // Without their statements, which may have passwords in them.
        for ProcessInfo { id, user, host, command, seconds, .. } in self.session.debug().map_err(to_mysql)? {
            tracing::info!(connection = id, user, host, command, seconds, "asked what connections do");
        }
        Ok(())
    }

    fn status(&self) -> SessionStatus {
        SessionStatus {
            autocommit: self.session.autocommit(),
            in_transaction: self.session.in_transaction(),
            no_backslash_escapes: self.session.no_backslash_escapes(),
        }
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

/// LIKE for COM_FIELD_LIST, without regard to case: `%` and `_`.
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
    // Names have 64 characters at most, and a pattern's runs of `%` say no more than one.
    let mut pattern = fold(pattern);
    pattern.dedup_by(|a, b| *a == '%' && *b == '%');
    pattern.is_empty() || pattern.iter().filter(|c| **c == '%').count() > 3 || matches(&pattern, &fold(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_lists_are_narrowed_by_a_pattern() {
        assert!(matches_pattern("", "id"));
        assert!(matches_pattern("%", "id"));
        assert!(matches_pattern("I_", "id"));
        assert!(matches_pattern("i%d", "id"));
        assert!(!matches_pattern("k%", "id"));
    }
}
