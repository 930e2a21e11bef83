//! SQL errors as a MySQL client sees them: error number, SQLSTATE and message.

mod messages;

use std::borrow::Cow;
use std::sync::Arc;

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

/// Returns MySQL's SQLSTATE for an error number, defaulting to `HY000`.
fn sqlstate_for_code(code: u16) -> &'static str {
    match code {
        1249 | 1261 | 1262 | 1265 | 1642 => "01000",
        1329 | 1643 => "02000",
        1040 => "08004",
        1047 | 1053 => "08S01",
        1314 | 1336 | 1415 | 1845 | 1846 => "0A000",
        1645 => "0K000",
        3004 => "0Z002",
        1339 => "20000",
        1222 | 1241 | 1242 => "21000",
        1136 => "21S01",
        1406 => "22001",
        1264 | 1690 | 3669 => "22003",
        1138 | 1263 => "22004",
        1292 | 1367 => "22007",
        1365 => "22012",
        3156 => "22018",
        3140 | 3141 | 3144 | 3146 | 3157 | 3158 => "22032",
        3665 => "22035",
        3666 => "2203F",
        1048 | 1052 | 1062 | 1169 | 1216 | 1217 | 1451 | 1452 | 1557 => "23000",
        1325 | 1326 => "24000",
        1179 => "25000",
        1568 => "25001",
        1792 => "25006",
        1045 => "28000",
        1303 => "2F003",
        1321 => "2F005",
        1758 => "35000",
        1046 => "3D000",
        1213 => "40001",
        1044 | 1049 | 1055 | 1056 | 1057 | 1059 | 1061 | 1063 | 1064 | 1065 | 1066 | 1067 | 1068 | 1069
        | 1070 | 1071 | 1072 | 1073 | 1074 | 1075 | 1083 | 1090 | 1091 | 1101 | 1102 | 1103 | 1104 | 1106
        | 1107 | 1110 | 1112 | 1113 | 1115 | 1118 | 1120 | 1121 | 1131 | 1132 | 1133 | 1139 | 1140 | 1141
        | 1142 | 1143 | 1144 | 1145 | 1147 | 1149 | 1162 | 1163 | 1164 | 1166 | 1167 | 1170 | 1171 | 1172
        | 1173 | 1176 | 1177 | 1178 | 1203 | 1211 | 1226 | 1227 | 1230 | 1231 | 1232 | 1234 | 1235 | 1239
        | 1248 | 1250 | 1252 | 1253 | 1280 | 1281 | 1286 | 1304 | 1305 | 1308 | 1309 | 1310 | 1313 | 1318
        | 1319 | 1320 | 1322 | 1323 | 1324 | 1327 | 1337 | 1338 | 1370 | 1403 | 1407 | 1410 | 1413 | 1414
        | 1425 | 1426 | 1427 | 1439 | 1458 | 1582 | 1583 | 1630 | 1641 | 1701 | 3057 | 3143 | 3149 | 3152
        | 3153 | 3154 | 3165 | 3667 | 3948 => "42000",
        1050 => "42S01",
        1051 | 1109 | 1146 => "42S02",
        1060 => "42S21",
        1054 | 1247 => "42S22",
        1644 => "45000",
        1317 => "70100",
        1402 => "XA100",
        1614 => "XA102",
        1401 => "XAE03",
        1397 => "XAE04",
        1398 => "XAE05",
        1399 => "XAE07",
        1440 => "XAE08",
        1400 => "XAE09",
        _ => "HY000",
    }
}

/// Truncates a value to 128 bytes for an error message.
fn truncate_for_message(value: &str) -> &str {
    &value[..value.floor_char_boundary(128)]
}

impl SqlError {
    /// Creates an error with the SQLSTATE that belongs to its number.
    pub fn new(code: u16, message: impl Into<String>) -> Self {
        Self {
            code,
            sqlstate: sqlstate_for_code(code).into(),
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
            1064,
            format!(
                "You have an error in your SQL syntax; check the manual that corresponds to your MySQL server version for the right syntax to use near '{near}' at line {line}"
            ),
        )
    }
    /// Error 1366. `kind` is `integer`, `decimal`, `double` or `string`.
    pub fn incorrect_value(kind: &str, value: &str, column: &str, row: usize) -> Self {
        let value = truncate_for_message(value);
        Self::new(1366, format!("Incorrect {kind} value: '{value}' for column '{column}' at row {row}"))
    }
    /// Error 1292, the counterpart of 1366 for a `date`, `time` or `datetime`.
    pub fn incorrect_temporal(kind: &str, value: &str, column: &str, row: usize) -> Self {
        let value = truncate_for_message(value);
        Self::new(1292, format!("Incorrect {kind} value: '{value}' for column '{column}' at row {row}"))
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
        if self.code == 0 { 2013 } else { self.code }
    }
    pub fn deadlock() -> Self {
        let error = Self::new(1213, "Deadlock found when trying to get lock; try restarting transaction");
        Self { effect: ErrorTransactionEffect::TransactionRolledBack, ..error }
    }
    /// Error 1412: the plan was built for another version of the table.
    pub fn stale_definition() -> Self {
        let error = Self::new(1412, "Table definition has changed, please retry transaction");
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
        Self::new(1318, format!("{text}; expected {expected}, got {got}"))
    }
    /// Error 1114: sorting, grouping or hashing ran out of space for temporary files.
    pub fn temporary_files_full() -> Self {
        let advice = "no space is left for temporary files; select fewer rows, or sort and group by an index";
        Self::new(1114, format!("The table '/tmp/#sql' is full: {advice}"))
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
        if self.code == 3140 {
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
            1030,
            format!("Got error 168 - 'the volume is not available: {reason}' from storage engine"),
        )
    }
    /// Returns error 3024 for a transaction that may or may not have committed.
    pub fn commit_outcome_unknown(reason: &str) -> Self {
        let text = "Query execution was interrupted: the outcome of the commit is unknown";
        Self {
            effect: ErrorTransactionEffect::OutcomeUnknown,
            ..Self::new(3024, format!("{text}: {reason}"))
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
pub const NO_EFFECT_WARNING: u16 = 1235;
