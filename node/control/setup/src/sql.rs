//! Runs SQL text on a connection, and quotes names and values for it.

use std::mem::ManuallyDrop;

use mysql::prelude::Queryable;
use mysql::{Conn, Row, Value};
use node_error_codes::{CR_SERVER_LOST, ER_BAD_DB_ERROR, ER_NO_SUCH_TABLE};
use sha2::{Digest, Sha256};

/// Why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SqlError {
    #[error("error {code}: {message}")]
    Server { code: u16, message: String },
    #[error("the connection failed: {0}")]
    Connection(String),
    #[error("the server returned {0}")]
    UnexpectedResult(&'static str),
}

impl From<mysql::Error> for SqlError {
    fn from(error: mysql::Error) -> SqlError {
        match error {
            mysql::Error::MySqlError(error) => SqlError::Server { code: error.code, message: error.message },
            // rustls explains at length that the peer sent no close_notify.
            error if error.to_string().contains("close_notify") => {
                SqlError::Connection("the server closed it".to_owned())
            }
            mysql::Error::IoError(error) => SqlError::Connection(error.to_string()),
            mysql::Error::CodecError(error) => SqlError::Connection(error.to_string()),
            mysql::Error::DriverError(error) => SqlError::Connection(error.to_string()),
            other => SqlError::Connection(other.to_string()),
        }
    }
}

impl SqlError {
    /// Returns whether the statement may have taken effect.
    pub fn has_unknown_outcome(&self) -> bool {
        self.client_code().is_some_and(node_error_codes::has_unknown_outcome)
    }

    /// Returns whether a retry may succeed.
    pub fn is_transient(&self) -> bool {
        self.client_code().is_some_and(node_error_codes::is_transient)
    }

    fn client_code(&self) -> Option<u16> {
        match self {
            SqlError::Server { code, .. } => Some(*code),
            SqlError::Connection(_) => Some(CR_SERVER_LOST),
            SqlError::UnexpectedResult(_) => None,
        }
    }

    /// Removes the server's message, which can quote the statement.
    pub fn redacted(self) -> SqlError {
        match self {
            SqlError::Server { code, .. } => SqlError::Server {
                code,
                message: "the message is hidden because it may quote a Secret".to_owned(),
            },
            other => other,
        }
    }
}

/// The values of a row as the server sent them; `None` is NULL.
pub type RawRow = Vec<Option<Vec<u8>>>;

/// Runs a statement and passes each row to `visit`. Unlike the driver's `query_drop`, this function also
/// reports an error that follows the first result. If `visit` fails, the connection must be closed.
pub fn for_each_row<E: From<SqlError>>(
    connection: &mut Conn,
    statement: &str,
    mut visit: impl FnMut(RawRow) -> Result<(), E>,
) -> Result<(), E> {
    // Dropping a result would read all its remaining rows, which can be most of a large table.
    let mut results = ManuallyDrop::new(connection.query_iter(statement).map_err(SqlError::from)?);
    while let Some(rows) = results.iter() {
        for row in &mut *ManuallyDrop::new(rows) {
            visit(raw_row(row.map_err(SqlError::from)?))?;
        }
    }
    Ok(())
}

fn raw_row(row: Row) -> RawRow {
    // The text protocol has only byte strings and NULL.
    let bytes = |value| if let Some(Value::Bytes(bytes)) = value { Some(bytes) } else { None };
    row.unwrap_raw().into_iter().map(bytes).collect()
}

pub fn execute(connection: &mut Conn, statement: &str) -> Result<(), SqlError> {
    for_each_row(connection, statement, |_| Ok(()))
}

/// Returns the first `N` columns of each row as text. NULL becomes an empty string.
pub fn query<const N: usize>(connection: &mut Conn, statement: &str) -> Result<Vec<[String; N]>, SqlError> {
    let mut rows = Vec::new();
    for_each_row(connection, statement, |row| {
        let values = row.into_iter().take(N).map(|value| String::from_utf8(value.unwrap_or_default()));
        let values: Result<Vec<String>, _> = values.collect();
        let values = values.map_err(|_| SqlError::UnexpectedResult("text that is not UTF-8"))?;
        rows.push(values.try_into().map_err(|_| SqlError::UnexpectedResult("too few columns"))?);
        Ok::<(), SqlError>(())
    })?;
    Ok(rows)
}

/// Like [`query`], for a statement that returns one row.
pub fn query_row<const N: usize>(connection: &mut Conn, statement: &str) -> Result<[String; N], SqlError> {
    query(connection, statement)?.pop().ok_or(SqlError::UnexpectedResult("no row"))
}

/// Returns all values of a result, each followed by a line break.
pub fn query_bytes(connection: &mut Conn, statement: &str) -> Result<Vec<u8>, SqlError> {
    let mut bytes = Vec::new();
    for_each_row(connection, statement, |row| {
        for value in row {
            bytes.extend(value.unwrap_or_default());
            bytes.push(b'\n');
        }
        Ok::<(), SqlError>(())
    })?;
    Ok(bytes)
}

/// Waits briefly for a named lock, which the server releases when the session ends. Returns whether the
/// session got it.
pub fn try_lock(connection: &mut Conn, name: &str) -> Result<bool, SqlError> {
    let [result] = query_row(connection, &format!("SELECT GET_LOCK({}, 5)", quote_text(name)))?;
    Ok(result == "1")
}

/// Creates a table in the operator's database unless it exists. `table` includes the database.
pub fn ensure_journal_table(connection: &mut Conn, table: &str, columns: &str) -> Result<(), SqlError> {
    match execute(connection, &format!("SELECT 1 FROM {table} LIMIT 0")) {
        Err(SqlError::Server { code: ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE, .. }) => {}
        other => return other,
    }
    execute(connection, &format!("CREATE DATABASE IF NOT EXISTS {}", crds::setup::JOURNAL_DATABASE))?;
    execute(connection, &format!("CREATE TABLE IF NOT EXISTS {table} ({columns}) COLLATE utf8mb4_bin"))
}

pub fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns a string literal for a session without the SQL mode `NO_BACKSLASH_ESCAPES`.
pub fn quote_text(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''").replace('\0', "\\0"))
}

/// Returns the SHA-256 hash of a list of byte strings, in hexadecimal.
pub fn digest(parts: &[&[u8]]) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Removes the table option `AUTO_INCREMENT=N` from a table's definition, because inserts change it.
pub fn without_auto_increment(definition: &str) -> String {
    match definition.split_once(" AUTO_INCREMENT=") {
        Some((before, after)) => {
            format!("{before}{}", after.trim_start_matches(|char: char| char.is_ascii_digit()))
        }
        None => definition.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_backslashes_cannot_end_a_literal() {
        assert_eq!(quote_text("a'b\\'\0"), r"'a''b\\''\0'");
        assert_eq!(quote_name("a`b"), "`a``b`");
    }

    #[test]
    fn redacted_error_keeps_only_the_code() {
        let error =
            SqlError::Server { code: 1064, message: "near 'private'".to_owned() }.redacted().to_string();
        assert!(error.contains("1064") && !error.contains("private"), "{error}");
    }
}
