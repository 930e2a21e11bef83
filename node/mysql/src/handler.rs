//! What the protocol server needs of whoever executes statements.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::auth::Account;
use crate::constants::status;
use crate::error::MysqlError;
use crate::transport::Encryption;
use crate::value::{Column, Parameter, Value};

/// A client that has logged in.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The connection's number (`CONNECTION_ID()`).
    pub id: u32,
    pub user: String,
    /// The client's address without its port; `localhost` for loopback.
    pub host: String,
    pub database: Option<String>,
    /// The collation that the client asked for, by number.
    pub collation: u16,
    /// UPDATE counts rows matched instead of rows changed.
    pub found_rows: bool,
    pub encryption: Option<Encryption>,
    /// What the rest of the connection is compressed by: `zlib` or `zstd`, always at level 1.
    pub compression: Option<&'static str>,
    /// What the client says of itself: names and values.
    pub attributes: Vec<(String, String)>,
}

pub trait Backend: Send + Sync + 'static {
    /// The account of a user who connects from a host, if there is one.
    fn account(&self, user: &str, host: &str) -> Option<Account>;
    /// Whether that is the password of an account that has a salted hash.
    fn has_password(&self, _user: &str, _host: &str, _password: &[u8]) -> bool {
        false
    }
    /// Whether a token lets this user in who has reached the server at that address.
    fn has_token(&self, _user: &str, _reached: Option<SocketAddr>, _token: &[u8]) -> bool {
        false
    }
    /// Somebody did not know the password of an account.
    fn refused(&self, _user: &str, _host: &str) {}
    /// Opens a session, or says what the client is told (1049 for an unknown database) before the connection is closed.
    fn open(&self, info: ConnectionInfo) -> Result<Box<dyn Handler>, MysqlError>;
    /// Whether only encrypted connections are admitted.
    fn requires_tls(&self) -> bool {
        false
    }
    /// Most connections now; one more is accepted, for the administrator.
    fn max_connections(&self) -> usize {
        151
    }
    /// Longest packet, in bytes, of a client that logs in now, and longest parameter.
    fn max_allowed_packet(&self) -> usize {
        64 << 20
    }
    /// How long a login may take.
    fn connect_timeout(&self) -> Duration {
        Duration::from_secs(10)
    }
    /// The answer to COM_STATISTICS.
    fn statistics(&self) -> String {
        String::new()
    }
}

/// A session's state as it is told to the client with every result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionStatus {
    pub autocommit: bool,
    /// A transaction is open. Must be right: some drivers leave COMMIT out without it.
    pub in_transaction: bool,
    /// `NO_BACKSLASH_ESCAPES` is in the `sql_mode`: drivers that escape strings do it by this.
    pub no_backslash_escapes: bool,
}

impl Default for SessionStatus {
    fn default() -> Self {
        Self { autocommit: true, in_transaction: false, no_backslash_escapes: false }
    }
}

impl SessionStatus {
    pub(crate) fn flags(self) -> u16 {
        let autocommit = if self.autocommit { status::AUTOCOMMIT } else { 0 };
        let in_transaction = if self.in_transaction { status::IN_TRANSACTION } else { 0 };
        let no_backslash = if self.no_backslash_escapes { status::NO_BACKSLASH_ESCAPES } else { 0 };
        autocommit | in_transaction | no_backslash
    }
}

/// The end of a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Rows changed; nothing for statements that return rows.
    pub affected_rows: u64,
    /// The first AUTO_INCREMENT value given.
    pub last_insert_id: u64,
    /// How many warnings SHOW WARNINGS would list.
    pub warnings: u16,
    /// `Rows matched: 1  Changed: 1  Warnings: 0` and the like.
    pub info: String,
    pub status: SessionStatus,
}

/// Takes the results of a command, in order: for every statement either [`ResultWriter::ok`], or
/// [`ResultWriter::columns`], any number of [`ResultWriter::row`] and [`ResultWriter::end`].
///
/// Every method fails with an error when the client is gone or the calls make no sense; the handler gives up
/// the statement and returns the error.
pub trait ResultWriter {
    /// A statement without rows has been executed.
    fn ok(&mut self, outcome: &Outcome) -> Result<(), MysqlError>;
    /// A result with rows begins.
    fn columns(&mut self, columns: &[Column<'_>]) -> Result<(), MysqlError>;
    /// One row, with as many values as there are columns.
    fn row(&mut self, values: &[Value<'_>]) -> Result<(), MysqlError>;
    /// The rows are at their end.
    fn end(&mut self, outcome: &Outcome) -> Result<(), MysqlError>;
    /// What a prepared CALL gives back in the places of its parameters, as its last result but [`ResultWriter::ok`].
    fn out_parameters(
        &mut self,
        columns: &[Column<'_>],
        values: &[Value<'_>],
        outcome: &Outcome,
    ) -> Result<(), MysqlError>;
    /// Asks the client for its file of this name, and returns the next part of it: between results only, `None` at the end of
    /// the file. 3948 if the client gives none away.
    fn part_of_file(&mut self, name: &str) -> Result<Option<Bytes>, MysqlError>;
    /// Sets how long the client may pause from now on: while it sends a file, and while it receives results.
    fn set_timeouts(&mut self, read: Duration, write: Duration);
}

/// What is known of a statement before it is executed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prepared<'a> {
    pub parameters: u16,
    /// The columns of its result; empty if it has none.
    pub columns: Vec<Column<'a>>,
}

/// Reaches into a session from other threads.
pub trait Interrupt: Send + Sync {
    /// Ends what the session is doing, soon, with 1317. Called only while it executes a command.
    fn interrupt(&self);
    /// A new command begins: an interruption of an earlier statement is forgotten. Never called together
    /// with [`Interrupt::interrupt`].
    fn rearm(&self);
}

/// A session: executes the commands of one connection, one at a time. It may move to another thread between
/// commands. Dropping it rolls back what is open. Its errors are what the client is told.
pub trait Handler: Send {
    /// COM_QUERY: one statement, or several if the client may send several. Results written before an error stand.
    fn query(&mut self, sql: &[u8], out: &mut dyn ResultWriter) -> Result<(), MysqlError>;
    /// COM_STMT_PREPARE. `id` is new in this connection.
    fn prepare(&mut self, id: u32, sql: &[u8]) -> Result<Prepared<'_>, MysqlError>;
    /// COM_STMT_EXECUTE, with as many values as the statement has parameters; as [`Handler::query`].
    fn execute(
        &mut self,
        id: u32,
        parameters: &[Parameter<'_>],
        out: &mut dyn ResultWriter,
    ) -> Result<(), MysqlError>;
    /// COM_STMT_CLOSE.
    fn close(&mut self, id: u32);
    /// COM_FIELD_LIST: gives the columns of a table whose names match the pattern (empty: all), unless there is no
    /// such table.
    fn fields(
        &mut self,
        table: &str,
        pattern: &str,
        found: &mut dyn FnMut(&Column<'_>),
    ) -> Result<(), MysqlError>;
    /// COM_INIT_DB; 1049 if there is no such database.
    fn init_db(&mut self, database: &str) -> Result<(), MysqlError>;
    /// COM_RESET_CONNECTION: rolls back, forgets variables and statements, keeps the database.
    fn reset(&mut self) -> Result<(), MysqlError>;
    /// COM_CHANGE_USER has authenticated another user: begins anew. After an error the connection is closed.
    fn change_user(&mut self, info: ConnectionInfo) -> Result<(), MysqlError>;
    /// Whether the user may end that connection (COM_PROCESS_KILL).
    fn may_kill(&self, _id: u32) -> bool {
        true
    }
    /// COM_DEBUG: writes into the server's log what it is doing.
    fn debug(&self) -> Result<(), MysqlError> {
        Err(MysqlError::unknown_command())
    }
    /// Whether a query may hold several statements (agreed at login, changed by COM_SET_OPTION).
    fn set_multi_statements(&mut self, allowed: bool);
    /// The session's state now.
    fn status(&self) -> SessionStatus;
    /// The database now, for the process list.
    fn database(&self) -> Option<String>;
    /// `@@wait_timeout`, or `@@interactive_timeout`: how long the connection may be silent.
    fn wait_timeout(&self) -> Duration;
    /// The way to interrupt it; asked once for every login.
    fn interrupt_handle(&self) -> Arc<dyn Interrupt>;
}
