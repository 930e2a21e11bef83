//! SQL errors as a MySQL client sees them: error number, SQLSTATE and message.

mod messages;

use std::borrow::Cow;
use std::sync::Arc;

use node_error_codes::{
    CR_SERVER_LOST, ER_GET_ERRNO, ER_INVALID_JSON_TEXT, ER_LOCK_DEADLOCK, ER_NOT_SUPPORTED_YET,
    ER_PARSE_ERROR, ER_QUERY_TIMEOUT, ER_RECORD_FILE_FULL, ER_SP_WRONG_NO_OF_ARGS, ER_TABLE_DEF_CHANGED,
    ER_TRUNCATED_WRONG_VALUE, ER_TRUNCATED_WRONG_VALUE_FOR_FIELD,
};

/// An error that is reported to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code} ({sqlstate}): {message}")]
pub struct SqlError {
    /// The MySQL error number.
    pub code: u16,
    /// The five-character SQLSTATE.
    pub sqlstate: Cow<'static, str>,
    pub message: String,
    /// Items set by SIGNAL, under their GET DIAGNOSTICS names.
    pub condition_items: SignalConditionItems,
    /// The error's effect on the statement and transaction.
    pub effect: ErrorTransactionEffect,
    /// For a conflict with another instance, its number in the instance's log of conflicts.
    pub conflict_number: Option<u64>,
}

/// An error's effect on the statement and transaction. It is separate from the error number, because a stored
/// program can SIGNAL any number without causing these effects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ErrorTransactionEffect {
    #[default]
    StatementRolledBack,
    /// The transaction was rolled back because it conflicted with another transaction at commit or would have
    /// deadlocked.
    TransactionRolledBack,
    /// The transaction has ended, but whether it committed is unknown.
    OutcomeUnknown,
    /// A blue/green deployment has refused a write. The instance is still the writer, so it keeps the connection.
    Fenced,
    /// The statement should be retried. The client sees the error only if that is impossible.
    Retry(RetryReason),
}

/// The reason for retrying a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryReason {
    /// The plan was built for another version of a table.
    StalePlan,
    /// A schema change is running on the table with this ID. MySQL would make the statement wait for the
    /// metadata lock.
    TableInDdl(u32),
}

/// The diagnostic items that SIGNAL has set, as pairs of name and value.
pub type SignalConditionItems = Option<Arc<Vec<(&'static str, String)>>>;

pub type SqlResult<T> = Result<T, SqlError>;

/// Truncates a value to 128 bytes for an error message.
fn truncate_for_message(value: &str) -> &str {
    &value[..value.floor_char_boundary(128)]
}

impl SqlError {
    /// Creates an error with the SQLSTATE that belongs to its number.
    pub fn new(code: u16, message: impl Into<String>) -> Self {
        Self {
            code,
            sqlstate: node_error_codes::sqlstate(code).into(),
            message: message.into(),
            condition_items: None,
            effect: ErrorTransactionEffect::default(),
            conflict_number: None,
        }
    }
    /// Error 1064. `near` is the text from the position at which the parser stopped.
    pub fn syntax(near: &str, line: u64) -> Self {
        let near: String = near.chars().take(80).collect();
        Self::new(
            ER_PARSE_ERROR,
            format!(
                "You have an error in your SQL syntax; check the manual that corresponds to your MySQL server version for the right syntax to use near '{near}' at line {line}"
            ),
        )
    }
    /// Error 1366. `kind` is `integer`, `decimal`, `double` or `string`.
    pub fn incorrect_value(kind: &str, value: &str, column: &str, row: usize) -> Self {
        let value = truncate_for_message(value);
        Self::new(
            ER_TRUNCATED_WRONG_VALUE_FOR_FIELD,
            format!("Incorrect {kind} value: '{value}' for column '{column}' at row {row}"),
        )
    }
    /// Error 1292, the counterpart of 1366 for a `date`, `time` or `datetime`.
    pub fn incorrect_temporal(kind: &str, value: &str, column: &str, row: usize) -> Self {
        let value = truncate_for_message(value);
        Self::new(
            ER_TRUNCATED_WRONG_VALUE,
            format!("Incorrect {kind} value: '{value}' for column '{column}' at row {row}"),
        )
    }
    /// Returns whether this is the error for writing to a read-only instance.
    pub fn is_read_only_server(&self) -> bool {
        *self == Self::read_only_server() || *self == Self::read_only_mode()
    }
    /// Error 1290 from a writer that a blue/green deployment has made read-only.
    pub fn fenced() -> Self {
        Self { effect: ErrorTransactionEffect::Fenced, ..Self::read_only_server() }
    }
    /// Not an error that a client receives: the server closes the connection without a reply.
    pub fn disconnect() -> Self {
        Self::new(0, "connection closed by the server")
    }
    /// Returns the code that the client sees, which is 2013 for a lost connection.
    pub fn client_code(&self) -> u16 {
        if self.code == 0 { CR_SERVER_LOST } else { self.code }
    }
    pub fn deadlock() -> Self {
        let error =
            Self::new(ER_LOCK_DEADLOCK, "Deadlock found when trying to get lock; try restarting transaction");
        Self { effect: ErrorTransactionEffect::TransactionRolledBack, ..error }
    }
    /// Error 1412: the plan was built for another version of the table.
    pub fn stale_definition() -> Self {
        let error = Self::new(ER_TABLE_DEF_CHANGED, "Table definition has changed, please retry transaction");
        Self { effect: ErrorTransactionEffect::Retry(RetryReason::StalePlan), ..error }
    }
    /// Error 1205: a schema change on the table outlasted the statement's lock wait.
    pub fn ddl_wait_timeout(table: u32) -> Self {
        Self { effect: ErrorTransactionEffect::Retry(RetryReason::TableInDdl(table)), ..Self::lock_timeout() }
    }
    /// Returns the error for SERIALIZABLE in a multi-master cluster that still includes an earlier release,
    /// whose storage nodes do not check at commit that a scanned key range has gained no rows.
    pub fn not_serializable() -> Self {
        Self::unsupported("SERIALIZABLE in a multi-master cluster until all of its nodes are upgraded")
    }
    /// Error 1318. `routine` holds the routine's type, database and name.
    pub fn wrong_argument_count(routine: [&str; 3], expected: usize, got: usize) -> Self {
        let [kind, database, name] = routine;
        let text = format!("Incorrect number of arguments for {kind} {database}.{name}");
        Self::new(ER_SP_WRONG_NO_OF_ARGS, format!("{text}; expected {expected}, got {got}"))
    }
    /// Error 1114: sorting, grouping or hashing ran out of space for temporary files.
    pub fn temporary_files_full() -> Self {
        let advice = "no space is left for temporary files; select fewer rows, or sort and group by an index";
        Self::new(ER_RECORD_FILE_FULL, format!("The table '/tmp/#sql' is full: {advice}"))
    }
    /// Converts an I/O error on a temporary file.
    pub fn from_temporary_file_error(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::StorageFull => Self::temporary_files_full(),
            _ => Self::internal(format!("I/O error on a temporary file: {error}")),
        }
    }
    /// Adds the table name to the column in an invalid-JSON error (3140), as MySQL does.
    pub fn qualify_json_column(mut self, table: &str) -> Self {
        if self.code == ER_INVALID_JSON_TEXT {
            self.message = self.message.replacen(" for column '", &format!(" for column '{table}."), 1);
        }
        self
    }
    /// Returns whether this error ended the whole transaction.
    pub fn rolls_back_transaction(&self) -> bool {
        matches!(
            self.effect,
            ErrorTransactionEffect::TransactionRolledBack | ErrorTransactionEffect::OutcomeUnknown
        )
    }
    /// Returns whether the transaction was rolled back because of a commit conflict or a deadlock.
    pub fn is_conflict(&self) -> bool {
        self.effect == ErrorTransactionEffect::TransactionRolledBack
    }
    /// Returns whether the same statement may succeed later.
    pub fn is_transient(&self) -> bool {
        node_error_codes::is_transient(self.code)
    }
    /// Returns the reason if the statement should be retried.
    pub fn retry_reason(&self) -> Option<RetryReason> {
        match self.effect {
            ErrorTransactionEffect::Retry(reason) => Some(reason),
            ErrorTransactionEffect::StatementRolledBack
            | ErrorTransactionEffect::Fenced
            | ErrorTransactionEffect::TransactionRolledBack
            | ErrorTransactionEffect::OutcomeUnknown => None,
        }
    }
    /// Returns the same error marked as not retryable, for a statement that has lasting effects or has used
    /// up its attempts.
    pub fn without_retry(self) -> Self {
        let effect =
            if self.retry_reason().is_some() { ErrorTransactionEffect::default() } else { self.effect };
        Self { effect, ..self }
    }
    /// Returns error 1030: the volume has no quorum, or storage has refused a request.
    pub fn volume_unavailable(reason: &str) -> Self {
        Self::new(
            ER_GET_ERRNO,
            format!("Got error 168 - 'the volume is not available: {reason}' from storage engine"),
        )
    }
    /// Returns error 3024 for a transaction that may or may not have committed.
    pub fn commit_outcome_unknown(reason: &str) -> Self {
        let text = "Query execution was interrupted: the outcome of the commit is unknown";
        Self {
            effect: ErrorTransactionEffect::OutcomeUnknown,
            ..Self::new(ER_QUERY_TIMEOUT, format!("{text}: {reason}"))
        }
    }
}

/// The severity of a condition in SHOW WARNINGS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningLevel {
    Note,
    Warning,
    Error,
}

/// The warning code for a value that has no effect.
pub const NO_EFFECT_WARNING: u16 = ER_NOT_SUPPORTED_YET;
