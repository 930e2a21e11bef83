//! The command phase of an authenticated connection: command dispatch and prepared statements.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use node_error_codes::{
    ER_KILL_DENIED_ERROR, ER_NO_SUCH_THREAD, ER_STMT_HAS_NO_OPEN_CURSOR, ER_WRONG_ARGUMENTS,
};

use crate::codec::{MalformedPacket, PayloadReader};
use crate::constants::{Command, capability, column_flag, column_type, status};
use crate::encode::{write_column, write_end, write_error, write_ok};
use crate::error::MysqlError;
use crate::handler::{ConnectionInfo, Handler, StatementOutcome};
use crate::packet::PacketWriter;
use crate::prepared_statement::{ParameterError, PreparedStatement};
use crate::responder::{ClientInput, Responder, RowFormat};
use crate::server_context::ServerContext;
use crate::value::Column;

/// What the connection does after a command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PostCommandAction {
    /// Read the next command.
    Command,
    /// Close the connection: the client sent COM_QUIT, or the protocol is out of sync.
    Close,
    /// Authenticate again for COM_CHANGE_USER, with this payload.
    ChangeUser(Bytes),
}

/// An authenticated client with its session and prepared statements.
pub(crate) struct Client {
    pub(crate) handler: Box<dyn Handler>,
    pub(crate) capabilities: u32,
    statements: HashMap<u32, PreparedStatement>,
    last_statement: u32,
}

impl Client {
    pub(crate) fn new(mut handler: Box<dyn Handler>, capabilities: u32) -> Self {
        handler.set_multi_statements(capabilities & capability::MULTI_STATEMENTS != 0);
        Self { handler, capabilities, statements: HashMap::new(), last_statement: 0 }
    }

    /// Switches the session to another user and drops the prepared statements.
    pub(crate) fn change_user(&mut self, info: ConnectionInfo) -> Result<(), MysqlError> {
        self.handler.change_user(info)?;
        self.statements.clear();
        self.handler.set_multi_statements(self.capabilities & capability::MULTI_STATEMENTS != 0);
        Ok(())
    }

    /// Executes one command. Any part of the response that has not been sent yet is left in `out`.
    pub(crate) fn handle_command(
        &mut self,
        mut payload: Bytes,
        shared: &ServerContext,
        incoming: ClientInput<'_>,
        out: &mut PacketWriter,
    ) -> PostCommandAction {
        let Some(&number) = payload.first() else {
            write_error(out, &MysqlError::malformed());
            return PostCommandAction::Close;
        };
        let Some((command, name)) = Command::from_code(number) else {
            write_error(out, &MysqlError::unknown_command());
            return PostCommandAction::Command;
        };
        payload.advance(1);
        let entry = Arc::clone(&incoming.transport.entry);
        entry.begin_command(name, self.statement_text(command, &payload));
        let next = self.dispatch(command, payload, shared, incoming, out);
        entry.end_command(self.handler.as_ref());
        next.unwrap_or_else(|MalformedPacket| {
            write_error(out, &MysqlError::malformed());
            PostCommandAction::Close
        })
    }

    /// Returns the SQL text that a command executes, if any.
    fn statement_text(&self, command: Command, body: &Bytes) -> Option<Bytes> {
        match command {
            Command::Query => Some(body.clone()),
            Command::StmtExecute => {
                let id = self.statement_id(PayloadReader::new(body).u32().ok()?);
                Some(self.statements.get(&id)?.sql.clone())
            }
            _ => None,
        }
    }

    fn dispatch(
        &mut self,
        command: Command,
        body: Bytes,
        shared: &ServerContext,
        incoming: ClientInput<'_>,
        out: &mut PacketWriter,
    ) -> Result<PostCommandAction, MalformedPacket> {
        match command {
            Command::Quit => return Ok(PostCommandAction::Close),
            Command::ChangeUser => return Ok(PostCommandAction::ChangeUser(body)),
            Command::Query => {
                let mut responder = Responder::new(out, incoming, self.capabilities, RowFormat::Text);
                let result = self.handler.query(&body, &mut responder);
                return Ok(responder.finish(result).0);
            }
            Command::Refresh => {
                let statement = refresh_flags_to_flush_sql(body.first().copied().ok_or(MalformedPacket)?);
                let mut responder = Responder::new(out, incoming, self.capabilities, RowFormat::Text);
                let result = self.handler.query(statement.as_bytes(), &mut responder);
                return Ok(responder.finish(result).0);
            }
            Command::RegisterReplica => self.write_ok_or_error(self.handler.register_replica(), out),
            Command::BinlogDump | Command::BinlogDumpGtid => {
                return Ok(self.dump(command, &body, incoming, out));
            }
            Command::StmtExecute => return self.execute(&body, incoming, out),
            Command::StmtFetch => self.fetch_cursor_rows(&body, out)?,
            Command::StmtPrepare => self.prepare(&body, out),
            // The protocol defines no response to COM_STMT_SEND_LONG_DATA; errors are reported when the
            // statement is next executed.
            Command::StmtSendLongData => {
                let mut reader = PayloadReader::new(&body);
                let (id, parameter) = (self.statement_id(reader.u32()?), reader.u16()?);
                if let Some(statement) = self.statements.get_mut(&id) {
                    statement.add_long_data(parameter, reader.rest(), shared.backend.max_allowed_packet());
                }
            }
            Command::StmtClose => {
                let id = self.statement_id(PayloadReader::new(&body).u32()?);
                if self.statements.remove(&id).is_some() {
                    self.handler.close(id);
                }
            }
            Command::StmtReset => {
                let id = self.statement_id(PayloadReader::new(&body).u32()?);
                let result = match self.statements.get_mut(&id) {
                    Some(statement) => {
                        statement.clear_long_data();
                        statement.cursor = None;
                        Ok(())
                    }
                    None => Err(MysqlError::unknown_statement(id, "mysqld_stmt_reset")),
                };
                self.write_ok_or_error(result, out);
            }
            Command::InitDb => {
                let result = self.handler.init_db(&String::from_utf8_lossy(&body));
                self.write_ok_or_error(result, out);
            }
            Command::FieldList => self.handle_field_list(&body, out)?,
            Command::Ping => self.write_ok_or_error(Ok(()), out),
            Command::Statistics => {
                let line = shared.backend.statistics();
                out.packet(|payload| payload.extend_from_slice(line.as_bytes()));
            }
            Command::ProcessKill => {
                let id = PayloadReader::new(&body).u32()?;
                if !self.handler.may_kill(id) {
                    write_error(
                        out,
                        &MysqlError::new(ER_KILL_DENIED_ERROR, format!("You are not owner of thread {id}")),
                    );
                    return Ok(PostCommandAction::Command);
                }
                let found = shared.registry.kill_connection(id);
                let unknown = || MysqlError::new(ER_NO_SUCH_THREAD, format!("Unknown thread id: {id}"));
                self.write_ok_or_error(found.then_some(()).ok_or_else(unknown), out);
            }
            Command::Debug => match self.handler.debug() {
                Ok(()) => write_end(out, self.capabilities, &self.current_statement_outcome(), 0),
                Err(error) => write_error(out, &error),
            },
            Command::SetOption => match PayloadReader::new(&body).u16()? {
                option @ (0 | 1) => {
                    self.handler.set_multi_statements(option == 0);
                    write_end(out, self.capabilities, &self.current_statement_outcome(), 0);
                }
                _ => write_error(out, &MysqlError::unknown_command()),
            },
            Command::ResetConnection => {
                self.statements.clear();
                let result = self.handler.reset();
                self.write_ok_or_error(result, out);
            }
        }
        Ok(PostCommandAction::Command)
    }

    fn dump(
        &mut self,
        command: Command,
        body: &[u8],
        incoming: ClientInput<'_>,
        out: &mut PacketWriter,
    ) -> PostCommandAction {
        let mut responder = Responder::new(out, incoming, self.capabilities, RowFormat::Text);
        match self.handler.dump_binary_log(body, matches!(command, Command::BinlogDumpGtid), &mut responder) {
            Ok(()) => write_end(out, self.capabilities, &self.current_statement_outcome(), 0),
            failed => _ = responder.finish(failed),
        }
        PostCommandAction::Close
    }

    fn current_statement_outcome(&self) -> StatementOutcome {
        StatementOutcome { status: self.handler.status(), ..StatementOutcome::default() }
    }

    /// Writes an OK or ERR packet for `result`.
    fn write_ok_or_error(&self, result: Result<(), MysqlError>, out: &mut PacketWriter) {
        match result {
            Ok(()) => {
                let changes = self.handler.take_changes();
                write_ok(out, &StatementOutcome { changes, ..self.current_statement_outcome() }, 0);
            }
            Err(error) => write_error(out, &error),
        }
    }

    fn prepare(&mut self, sql: &[u8], out: &mut PacketWriter) {
        self.last_statement = self.last_statement.wrapping_add(1).max(1);
        let id = self.last_statement;
        let outcome = self.current_statement_outcome();
        let prepared = match self.handler.prepare(id, sql) {
            Ok(prepared) => prepared,
            Err(error) => return write_error(out, &error),
        };
        let parameters = prepared.parameters;
        out.packet(|payload| {
            payload.push(0);
            payload.extend_from_slice(&id.to_le_bytes());
            payload.extend_from_slice(&(prepared.columns.len() as u16).to_le_bytes());
            payload.extend_from_slice(&parameters.to_le_bytes());
            payload.extend_from_slice(&[0, 0, 0]);
        });
        let (kind, flags) = (column_type::VAR_STRING, column_flag::BINARY);
        let parameter = Column { name: "?", kind, collation: 63, flags, ..Column::default() };
        let parameter_columns = vec![parameter; usize::from(parameters)];
        for columns in [&parameter_columns, &prepared.columns] {
            for column in columns {
                write_column(out, column, false);
            }
            if !columns.is_empty() && self.capabilities & capability::DEPRECATE_EOF == 0 {
                write_end(out, self.capabilities, &outcome, 0);
            }
        }
        let has_rows = !prepared.columns.is_empty();
        drop(prepared);
        let mut statement = PreparedStatement::new(parameters);
        statement.has_rows = has_rows;
        statement.sql = Bytes::copy_from_slice(sql);
        self.statements.insert(id, statement);
    }

    fn execute(
        &mut self,
        body: &[u8],
        incoming: ClientInput<'_>,
        out: &mut PacketWriter,
    ) -> Result<PostCommandAction, MalformedPacket> {
        let mut reader = PayloadReader::new(body);
        let id = self.statement_id(reader.u32()?);
        let flags = reader.u8()?;
        let _iterations = reader.u32()?;
        let Some(statement) = self.statements.get_mut(&id) else {
            write_error(out, &MysqlError::unknown_statement(id, "mysqld_stmt_execute"));
            return Ok(PostCommandAction::Command);
        };
        statement.cursor = None;
        let wrong_arguments = |what: &str| {
            MysqlError::new(ER_WRONG_ARGUMENTS, format!("Incorrect arguments to mysqld_stmt_{what}"))
        };
        if statement.long_data_rejected {
            statement.clear_long_data();
            write_error(out, &wrong_arguments("send_long_data"));
            return Ok(PostCommandAction::Command);
        }
        // Cursors are read-only and cover a single result set, so CALL returns its results immediately.
        let format =
            if flags & 1 != 0 && statement.has_rows { RowFormat::ServerCursor } else { RowFormat::Binary };
        let parameters = match statement.bind(reader.rest()) {
            Ok(parameters) => parameters,
            Err(ParameterError::Malformed) => return Err(MalformedPacket),
            Err(ParameterError::Unbound) => {
                write_error(out, &wrong_arguments("execute"));
                return Ok(PostCommandAction::Command);
            }
        };
        let mut responder = Responder::new(out, incoming, self.capabilities, format);
        let result = self.handler.execute(id, &parameters, &mut responder);
        let (next, cursor) = responder.finish(result);
        statement.clear_long_data();
        statement.cursor = cursor;
        Ok(next)
    }

    fn fetch_cursor_rows(&mut self, body: &[u8], out: &mut PacketWriter) -> Result<(), MalformedPacket> {
        let mut reader = PayloadReader::new(body);
        let (id, count) = (self.statement_id(reader.u32()?), reader.u32()?);
        let outcome = self.current_statement_outcome();
        let Some(statement) = self.statements.get_mut(&id) else {
            write_error(out, &MysqlError::unknown_statement(id, "mysqld_stmt_fetch"));
            return Ok(());
        };
        let Some(cursor) = &mut statement.cursor else {
            let text = format!("The statement ({id}) has no open cursor.");
            write_error(out, &MysqlError::new(ER_STMT_HAS_NO_OPEN_CURSOR, text));
            return Ok(());
        };
        for row in cursor.rows.drain(..cursor.rows.len().min(count as usize)) {
            out.packet(|payload| payload.extend_from_slice(&row));
        }
        let mut extra = status::CURSOR_EXISTS;
        if cursor.rows.is_empty() {
            extra = status::LAST_ROW_SENT;
            statement.cursor = None;
        }
        write_end(out, self.capabilities, &outcome, extra);
        Ok(())
    }

    /// Resolves a statement id. MariaDB clients send -1 for the most recently prepared statement.
    fn statement_id(&self, id: u32) -> u32 {
        if id == u32::MAX { self.last_statement } else { id }
    }

    fn handle_field_list(&mut self, body: &[u8], out: &mut PacketWriter) -> Result<(), MalformedPacket> {
        let mut reader = PayloadReader::new(body);
        let table = String::from_utf8_lossy(reader.nul_terminated()?).into_owned();
        let pattern = String::from_utf8_lossy(reader.rest()).into_owned();
        // An unknown table is detected before any column has been written.
        match self.handler.fields(&table, &pattern, &mut |column| write_column(out, column, true)) {
            Ok(()) => write_end(out, self.capabilities, &self.current_statement_outcome(), 0),
            Err(error) => write_error(out, &error),
        }
        Ok(())
    }
}

/// Returns the FLUSH statement equivalent to the option bits of COM_REFRESH.
fn refresh_flags_to_flush_sql(bits: u8) -> String {
    const OPTIONS: [(u8, &str); 4] = [(1, "PRIVILEGES"), (2, "LOGS"), (8, "HOSTS"), (16, "STATUS")];
    let requested: Vec<&str> =
        OPTIONS.iter().filter(|(bit, _)| bits & bit != 0).map(|(_, name)| *name).collect();
    if requested.is_empty() { "FLUSH TABLES".to_owned() } else { format!("FLUSH {}", requested.join(", ")) }
}
