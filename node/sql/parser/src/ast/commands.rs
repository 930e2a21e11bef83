//! The syntax tree of commands: statements that contain no query or expression to translate.

use std::sync::Arc;

use node_sql_types::accounts::Privileges;
use node_sql_types::faults::InjectedFault;
use node_sql_types::isolation::IsolationLevel;
use node_sql_types::schema::TableName;
use node_sql_types::schema::programs::RoutineCharacteristics;

use crate::ast::{AccountChange, HandlerStatement, RoleSelection, Show, XaStatement};
use crate::stored_program::StoredProgram;

/// A statement that needs no name resolution, except for the session's default database and account.
#[derive(Clone, Debug)]
pub enum Command {
    Ddl(DdlCommand),
    /// Transaction control: BEGIN, COMMIT and related statements.
    Transaction(Transaction),
    Xa(XaStatement),
    Use(String),
    Show(Show),
    /// `EXECUTE name USING @a, @b`. All names are lowercase, and variable names omit the `@`.
    Execute {
        name: String,
        using: Vec<String>,
    },
    /// `DEALLOCATE PREPARE name`.
    Deallocate(String),
    SetRole(RoleSelection),
    /// SIGNAL or RESIGNAL used outside a stored program.
    Program(Arc<StoredProgram>),
    /// Aurora's `ALTER SYSTEM …` fault injection.
    InjectFault(InjectedFault),
    /// LOCK TABLES and related statements.
    Locking(LockStatement),
    Handler(HandlerStatement),
    /// FLUSH or RESET. The user needs at least one privilege from each of the listed sets.
    Flush {
        required_privileges: Vec<Privileges>,
        clears_login_cache: bool,
        binary_log: Option<LogCommand>,
    },
    /// `PURGE BINARY LOGS TO 'file'`.
    PurgeLogsTo(String),
    /// A statement that a stored program may contain, but that fails with error 1235 when it runs.
    Unsupported(&'static str),
    /// A statement without an effect, such as one that consists only of a comment.
    NoOp,
}

/// A schema or account change that does not depend on an existing definition.
#[derive(Clone, Debug)]
pub enum DdlCommand {
    DropDatabase {
        name: String,
        if_exists: bool,
    },
    /// DROP TABLE. With `temporary`, only temporary tables are dropped.
    DropTable {
        tables: Vec<TableName>,
        if_exists: bool,
        temporary: bool,
    },
    DropView {
        views: Vec<TableName>,
        if_exists: bool,
    },
    /// ALTER PROCEDURE, ALTER FUNCTION.
    AlterRoutine {
        database: String,
        name: String,
        function: bool,
        characteristics: RoutineCharacteristics,
    },
    /// DROP PROCEDURE, DROP FUNCTION.
    DropRoutine {
        database: String,
        name: String,
        function: bool,
        if_exists: bool,
    },
    DropTrigger {
        database: String,
        name: String,
        if_exists: bool,
    },
    DropEvent {
        name: TableName,
        if_exists: bool,
    },
    Truncate(TableName),
    /// RENAME TABLE.
    Rename(Vec<(TableName, TableName)>),
    /// CREATE USER and other account management statements.
    Accounts(AccountChange),
}

/// What FLUSH or RESET does to the binary log.
#[derive(Clone, Copy, Debug)]
pub enum LogCommand {
    Rotate,
    Reset,
}

/// A statement that acquires or releases explicit session-level locks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockStatement {
    Tables(Vec<LockedTable>),
    UnlockTables,
    /// `FLUSH TABLES WITH READ LOCK`: blocks all writes.
    GlobalRead,
    /// `LOCK INSTANCE FOR BACKUP`: blocks schema changes.
    InstanceForBackup,
    UnlockInstance,
}

/// A table locked with LOCK TABLES.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockedTable {
    pub table: TableName,
    /// The name by which the session's statements must refer to the table.
    pub alias: String,
    pub write: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transaction {
    /// BEGIN, START TRANSACTION.
    Begin {
        read_only: Option<bool>,
        consistent_snapshot: bool,
    },
    Commit {
        chain: bool,
        release: bool,
    },
    Rollback {
        chain: bool,
        release: bool,
    },
    Savepoint(String),
    /// ROLLBACK TO SAVEPOINT.
    RollbackTo(String),
    /// RELEASE SAVEPOINT.
    Release(String),
    /// SET [SESSION | GLOBAL] TRANSACTION …. Without a scope it applies to the next transaction only.
    Set {
        scope: Option<VariableScope>,
        isolation: Option<IsolationLevel>,
        read_only: Option<bool>,
    },
}

/// The scope of a system variable assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VariableScope {
    /// Applies to the current session.
    Session,
    /// Applies to new sessions on this instance.
    Global,
}
