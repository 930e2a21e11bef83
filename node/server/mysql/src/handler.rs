//! The traits through which the protocol server calls the SQL layer.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::auth::Account;
use crate::constants::status;
use crate::error::MysqlError;
use crate::transport::TlsInfo;
use crate::value::{Column, Parameter, Value};

/// Properties of an authenticated connection.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The connection id (`CONNECTION_ID()`).
    pub id: u32,
    pub user: String,
    /// The client's address without its port; `localhost` for loopback.
    pub host: String,
    pub database: Option<String>,
    /// Id of the collation that the client requested.
    pub collation: u16,
    /// UPDATE counts rows matched instead of rows changed.
    pub found_rows: bool,
    /// Whether OK packets may contain [`SessionChange`]s.
    pub tracks_session: bool,
    pub encryption: Option<TlsInfo>,
    /// Compression algorithm of the connection: `zlib` or `zstd`, always at level 1.
    pub compression: Option<&'static str>,
    /// Connection attributes sent by the client, as name-value pairs.
    pub attributes: Vec<(String, String)>,
}

pub trait Backend: Send + Sync + 'static {
    /// Returns the account that matches `user` connecting from `host`, if any.
    fn account(&self, user: &str, host: &str) -> Option<Account>;
    /// Verifies a plaintext password against the account's salted hash.
    fn verify_password(&self, _user: &str, _host: &str, _password: &[u8]) -> bool {
        false
    }
    /// Verifies the authentication token of a user who connected to the given server address.
    fn verify_token(&self, _user: &str, _server_address: Option<SocketAddr>, _token: &[u8]) -> bool {
        false
    }
    /// Records a failed login.
    fn record_failed_login(&self, _user: &str, _host: &str) {}
    /// Opens a session. An error (such as 1049 for an unknown database) is sent to the client before the
    /// connection is closed.
    fn open(&self, info: ConnectionInfo) -> Result<Box<dyn Handler>, MysqlError>;
    /// Returns whether connections must use TLS.
    fn requires_tls(&self) -> bool {
        false
    }
    /// Returns the current connection limit. One more connection is reserved
    /// ([`Handler::is_connection_admin`]).
    fn max_connections(&self) -> usize {
        151
    }
    /// Returns the maximum size in bytes of a packet or parameter, for new connections.
    fn max_allowed_packet(&self) -> usize {
        64 << 20
    }
    /// Returns the time limit for a login.
    fn connect_timeout(&self) -> Duration {
        Duration::from_secs(10)
    }
    /// Returns the response to COM_STATISTICS.
    fn statistics(&self) -> String {
        String::new()
    }
}

/// Session state that is sent to the client with every result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionStatus {
    pub autocommit: bool,
    /// A transaction is open. This must be accurate: some drivers skip COMMIT if it is not set.
    pub in_transaction: bool,
    pub in_read_only_transaction: bool,
    /// `sql_mode` includes `NO_BACKSLASH_ESCAPES`. Drivers use this flag to decide how to escape strings.
    pub no_backslash_escapes: bool,
}

impl Default for SessionStatus {
    fn default() -> Self {
        Self {
            autocommit: true,
            in_transaction: false,
            in_read_only_transaction: false,
            no_backslash_escapes: false,
        }
    }
}

impl SessionStatus {
    pub(crate) fn flags(self) -> u16 {
        let autocommit = if self.autocommit { status::AUTOCOMMIT } else { 0 };
        let in_transaction = if self.in_transaction { status::IN_TRANSACTION } else { 0 };
        let no_backslash = if self.no_backslash_escapes { status::NO_BACKSLASH_ESCAPES } else { 0 };
        let read_only = if self.in_read_only_transaction { status::IN_READ_ONLY_TRANSACTION } else { 0 };
        autocommit | in_transaction | read_only | no_backslash
    }
}

/// The result of a completed statement, as sent in an OK packet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatementOutcome {
    /// Number of changed rows; 0 for statements that return rows.
    pub affected_rows: u64,
    /// The first AUTO_INCREMENT value that the statement generated.
    pub last_insert_id: u64,
    /// How many warnings SHOW WARNINGS would list.
    pub warnings: u16,
    /// Informational message, such as `Rows matched: 1  Changed: 1  Warnings: 0`.
    pub info: String,
    pub status: SessionStatus,
    pub changes: Vec<SessionChange>,
}

/// A change of session state, for a client that has set `CLIENT_SESSION_TRACK`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionChange {
    Variable(&'static str, String),
    Schema(String),
    /// Any state has changed that a connection pool would have to reset.
    State,
}

/// Receives the results of a command in order. For each statement, call either [`ResultWriter::ok`], or
/// [`ResultWriter::columns`], any number of [`ResultWriter::row`] and [`ResultWriter::end`].
///
/// Every method fails if the client has disconnected or the calls are out of order. The handler must then
/// abort the statement and return the error.
pub trait ResultWriter {
    /// Completes a statement that returns no rows.
    fn ok(&mut self, outcome: &StatementOutcome) -> Result<(), MysqlError>;
    /// Says whether another result follows each result set that starts from now on.
    fn set_more_results(&mut self, has_more: bool);
    /// Starts a result set.
    fn columns(&mut self, columns: &[Column<'_>]) -> Result<(), MysqlError>;
    /// Writes one row, with one value per column.
    fn row(&mut self, values: &[Value<'_>]) -> Result<(), MysqlError>;
    /// Ends the current result set.
    fn end(&mut self, outcome: &StatementOutcome) -> Result<(), MysqlError>;
    /// Writes the OUT parameters of a prepared CALL. This is the last result before the final
    /// [`ResultWriter::ok`].
    fn out_parameters(
        &mut self,
        columns: &[Column<'_>],
        values: &[Value<'_>],
        outcome: &StatementOutcome,
    ) -> Result<(), MysqlError>;
    /// Requests the named file from the client (LOAD DATA LOCAL) and returns its next chunk, or `None` at the
    /// end of the file. May only be called between results. Fails with 3948 if the client does not allow
    /// local files.
    fn read_local_file_chunk(&mut self, name: &str) -> Result<Option<Bytes>, MysqlError>;
    /// Sets the network timeouts for receiving a file from the client and for sending it results.
    fn set_timeouts(&mut self, read: Duration, write: Duration);
}

/// Receives the events of a binary log dump. The methods fail if the client has left or stopped reading.
pub trait EventWriter {
    fn event(&mut self, event: &[u8]) -> Result<(), MysqlError>;
    /// Sends the buffered events.
    fn send_events(&mut self) -> Result<(), MysqlError>;
}

/// Metadata of a prepared statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreparedMetadata<'a> {
    pub parameters: u16,
    /// The result columns; empty if the statement returns no rows.
    pub columns: Vec<Column<'a>>,
}

/// Interrupts a session from another thread.
pub trait Interrupt: Send + Sync {
    /// Asks the session to abort its current command with error 1317. Only called while a command is running.
    fn interrupt(&self);
    /// Clears any earlier interruption when a new command starts. Never called concurrently with
    /// [`Interrupt::interrupt`].
    fn clear_interrupt(&self);
}

/// A session, which executes the commands of one connection one at a time. The session may move to another
/// thread between commands. Dropping the session rolls back any open transaction. The session's errors are
/// sent to the client.
pub trait Handler: Send {
    /// Prepares the session of a new connection, before the login is acknowledged. Like a command, the call
    /// can be interrupted. It is not repeated after COM_CHANGE_USER or COM_RESET_CONNECTION. An error is sent to
    /// the client and closes the connection.
    fn initialize(&mut self) -> Result<(), MysqlError> {
        Ok(())
    }
    /// Handles COM_QUERY: one statement, or several if multi-statements are enabled. Results written before
    /// an error remain valid.
    fn query(&mut self, sql: &[u8], out: &mut dyn ResultWriter) -> Result<(), MysqlError>;
    /// Handles COM_STMT_PREPARE. `id` is not yet in use on this connection.
    fn prepare(&mut self, id: u32, sql: &[u8]) -> Result<PreparedMetadata<'_>, MysqlError>;
    /// Handles COM_STMT_EXECUTE, with one value per parameter. Results are written as in [`Handler::query`].
    fn execute(
        &mut self,
        id: u32,
        parameters: &[Parameter<'_>],
        out: &mut dyn ResultWriter,
    ) -> Result<(), MysqlError>;
    /// Handles COM_STMT_CLOSE.
    fn close(&mut self, id: u32);
    /// Handles COM_FIELD_LIST: reports each column of `table` whose name matches `pattern` (all columns if it
    /// is empty). Fails if the table does not exist.
    fn fields(
        &mut self,
        table: &str,
        pattern: &str,
        on_column: &mut dyn FnMut(&Column<'_>),
    ) -> Result<(), MysqlError>;
    /// Handles COM_INIT_DB. Fails with 1049 if the database does not exist.
    fn init_db(&mut self, database: &str) -> Result<(), MysqlError>;
    /// Handles COM_RESET_CONNECTION: rolls back, resets variables and drops prepared statements. The default
    /// database is kept.
    fn reset(&mut self) -> Result<(), MysqlError>;
    /// Restarts the session after COM_CHANGE_USER has authenticated another user. An error closes the
    /// connection.
    fn change_user(&mut self, info: ConnectionInfo) -> Result<(), MysqlError>;
    /// Returns whether the user may take the connection that is reserved beyond `max_connections`.
    fn is_connection_admin(&self) -> bool {
        false
    }
    /// Returns whether the user may kill the given connection (COM_PROCESS_KILL).
    fn may_kill(&self, _id: u32) -> bool {
        true
    }
    /// Handles COM_REGISTER_SLAVE.
    fn register_replica(&self) -> Result<(), MysqlError> {
        Err(MysqlError::unknown_command())
    }

    /// Handles COM_BINLOG_DUMP or COM_BINLOG_DUMP_GTID. The connection is closed afterwards.
    fn dump_binary_log(
        &mut self,
        _payload: &[u8],
        _by_gtid: bool,
        _out: &mut dyn EventWriter,
    ) -> Result<(), MysqlError> {
        Err(MysqlError::unknown_command())
    }

    /// Handles COM_DEBUG: dumps the server's current activity to its log.
    fn debug(&self) -> Result<(), MysqlError> {
        Err(MysqlError::unknown_command())
    }
    /// Sets whether a query may contain several statements (negotiated at login, changed by COM_SET_OPTION).
    fn set_multi_statements(&mut self, allowed: bool);
    /// Returns the session's current status flags.
    fn status(&self) -> SessionStatus;
    /// Returns the changes that no OK packet has reported yet.
    fn take_changes(&self) -> Vec<SessionChange> {
        Vec::new()
    }
    /// Returns the default database, for the process list.
    fn database(&self) -> Option<String>;
    /// Returns how long the connection may be idle: `@@wait_timeout` or `@@interactive_timeout`.
    fn wait_timeout(&self) -> Duration;
    /// Returns a handle that interrupts this session. Called once per login.
    fn interrupt_handle(&self) -> Arc<dyn Interrupt>;
}
