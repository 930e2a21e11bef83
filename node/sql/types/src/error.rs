//! Errors as a MySQL client sees them: a code, an SQLSTATE and MySQL's own words.

mod messages;

use std::borrow::Cow;
use std::sync::Arc;

/// An error a client is told about.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code} ({sqlstate}): {message}")]
pub struct SqlError {
    /// MySQL's error number.
    pub code: u16,
    /// The five characters of SQLSTATE.
    pub sqlstate: Cow<'static, str>,
    /// MySQL's text.
    pub message: String,
    /// What a SIGNAL has said of it, by the names that GET DIAGNOSTICS has.
    pub given: Given,
    /// What follows from it.
    pub then: Then,
}

/// What follows from an error, beside what clients are told. A program may signal any code, and none of these.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Then {
    /// The statement is undone.
    #[default]
    StatementUndone,
    /// The transaction has been rolled back: it has lost a vote, or would have waited for ever.
    TransactionLost,
    /// The transaction has ended, nobody knows how.
    OutcomeUnknown,
    /// The statement begins again. The error is what a client is told if it cannot.
    Again(Again),
}

/// Why a statement may begin again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Again {
    /// The plan was made for another version of a table.
    Planned,
    /// Somebody changes the table of this number. MySQL has the statement wait for its metadata lock.
    Free(u32),
    /// A row has changed since it was read: the rows are to be locked while they are looked for.
    Locking,
}

/// Items of a condition with their values.
pub type Given = Option<Arc<Vec<(&'static str, String)>>>;

/// What statements return.
pub type SqlResult<T> = Result<T, SqlError>;

/// The SQLSTATE that MySQL gives with an error number (`HY000` for those without one of their own).
fn sqlstate_of(code: u16) -> &'static str {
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
        3140 | 3141 | 3146 | 3157 | 3158 => "22032",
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

/// A value as errors show it.
fn shortened(value: &str) -> &str {
    &value[..value.floor_char_boundary(128)]
}

impl SqlError {
    /// Any error by its number.
    pub fn new(code: u16, message: impl Into<String>) -> Self {
        Self {
            code,
            sqlstate: sqlstate_of(code).into(),
            message: message.into(),
            given: None,
            then: Then::default(),
        }
    }
    /// 1064: `near` is the text from where the parser stopped.
    pub fn syntax(near: &str, line: u64) -> Self {
        let near: String = near.chars().take(80).collect();
        Self::new(
            1064,
            format!(
                "You have an error in your SQL syntax; check the manual that corresponds to your MySQL server version for the right syntax to use near '{near}' at line {line}"
            ),
        )
    }
    /// 1366; `kind` is MySQL's word: `integer`, `decimal`, `double`, `string`.
    pub fn incorrect_value(kind: &str, value: &str, column: &str, row: usize) -> Self {
        let value = shortened(value);
        Self::new(1366, format!("Incorrect {kind} value: '{value}' for column '{column}' at row {row}"))
    }
    /// 1292: as 1366 for dates and times (`date`, `time`, `datetime`).
    pub fn incorrect_temporal(kind: &str, value: &str, column: &str, row: usize) -> Self {
        let value = shortened(value);
        Self::new(1292, format!("Incorrect {kind} value: '{value}' for column '{column}' at row {row}"))
    }
    /// Whether it is that the instance may not write.
    pub fn is_read_only_server(&self) -> bool {
        *self == Self::read_only_server()
    }
    pub fn deadlock() -> Self {
        let error = Self::new(1213, "Deadlock found when trying to get lock; try restarting transaction");
        Self { then: Then::TransactionLost, ..error }
    }
    /// 1412: the plan was made for another version of the table.
    pub fn stale_definition() -> Self {
        let error = Self::new(1412, "Table definition has changed, please retry transaction");
        Self { then: Then::Again(Again::Planned), ..error }
    }
    /// 1205: the table of that number is being changed for longer than a statement waits.
    pub fn being_changed(table: u32) -> Self {
        Self { then: Then::Again(Again::Free(table)), ..Self::lock_timeout() }
    }
    /// Whether a range is empty is not voted on.
    pub fn not_serializable() -> Self {
        Self::unsupported("SERIALIZABLE in a multi-master cluster")
    }
    /// 1318; `routine`: what kind it is, its database and name.
    pub fn wrong_argument_count(routine: [&str; 3], expected: usize, got: usize) -> Self {
        let [kind, database, name] = routine;
        let text = format!("Incorrect number of arguments for {kind} {database}.{name}");
        Self::new(1318, format!("{text}; expected {expected}, got {got}"))
    }
    /// 1114: what statements sort, group or gather is more than there is room for.
    pub fn temporary_files_full() -> Self {
        let advice = "temporary files have no more room; select less, or sort and group by an index";
        Self::new(1114, format!("The table '/tmp/#sql' is full: {advice}"))
    }
    /// What went wrong with a temporary file.
    pub fn temporary_file(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::StorageFull => Self::temporary_files_full(),
            _ => Self::internal(format!("a temporary file failed: {error}")),
        }
    }
    /// Of a document that is none MySQL names the column with its table.
    pub fn of_table(mut self, table: &str) -> Self {
        if self.code == 3140 {
            self.message = self.message.replacen(" for column '", &format!(" for column '{table}."), 1);
        }
        self
    }
    /// True if the whole transaction was rolled back with this error.
    pub fn rolls_back_transaction(&self) -> bool {
        matches!(self.then, Then::TransactionLost | Then::OutcomeUnknown)
    }
    /// Whether the transaction has lost a vote, or was in somebody's way.
    pub fn is_lost(&self) -> bool {
        self.then == Then::TransactionLost
    }
    /// Why the statement is to begin again, if it is.
    pub fn again(&self) -> Option<Again> {
        match self.then {
            Then::Again(why) => Some(why),
            Then::StatementUndone | Then::TransactionLost | Then::OutcomeUnknown => None,
        }
    }
    /// The same where the statement cannot begin again: what it has done stays, or it has tried often enough.
    pub fn for_good(self) -> Self {
        let then = if self.again().is_some() { Then::default() } else { self.then };
        Self { then, ..self }
    }
}
