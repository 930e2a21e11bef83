//! Refuses a text with several statements before any of them runs. The driver always lets the server run them all.
//!
//! The body of a stored program contains semicolons, and only a parser can tell where the body ends. The server
//! decides such cases: `PREPARE` runs nothing, and reports a syntax error at the start of a second statement.

use mysql::prelude::Queryable;
use mysql::{Conn, Error, MySqlError, Value};
use node_error_codes::{ER_PARSE_ERROR, ER_UNSUPPORTED_PS};

use super::connection::to_api_error;
use super::statement::tokens;
use crate::error::ApiError;

/// Number of characters after a semicolon that a syntax error must quote to refer to that semicolon.
const QUOTED_CHARS: usize = 20;
/// Maximum number of semicolons at which the server is asked whether the first statement ends. If it ends at a
/// later one, the client gets the syntax error.
const MAX_PROBES: usize = 16;

/// Fails if the text has more than one statement.
pub(super) fn require_single_statement(connection: &mut Conn, sql: &str) -> Result<(), ApiError> {
    let no_backslash_escapes = connection.no_backslash_escape();
    let semicolons = inner_semicolons(sql, no_backslash_escapes);
    if semicolons.is_empty() {
        return Ok(());
    }
    let refusal = ApiError::new("ValidationException", "Multistatements aren't supported.");
    if !may_define_stored_program(sql, no_backslash_escapes) {
        return Err(refusal);
    }
    let Some(error) = find_syntax_error(connection, sql)? else { return Ok(()) };
    let is_quoted = |at: &usize| {
        error.message.contains(&sql[at + 1..].trim().chars().take(QUOTED_CHARS).collect::<String>())
    };
    for at in semicolons.into_iter().filter(is_quoted).take(MAX_PROBES) {
        if find_syntax_error(connection, &sql[..at])?.is_none() {
            return Err(refusal);
        }
    }
    Err(to_api_error(&Error::MySqlError(error)))
}

/// Returns the offsets of the semicolons that are followed by more SQL.
fn inner_semicolons(sql: &str, no_backslash_escapes: bool) -> Vec<usize> {
    if !sql.contains(';') {
        return Vec::new();
    }
    let (mut semicolons, mut inner_count) = (Vec::new(), 0);
    for (at, token) in tokens(sql, no_backslash_escapes) {
        if token == ";" {
            semicolons.push(at);
        } else {
            inner_count = semicolons.len();
        }
    }
    semicolons.truncate(inner_count);
    semicolons
}

/// Returns whether the first word is CREATE or ALTER. The word may be in a comment such as `/*!50003 CREATE */`.
fn may_define_stored_program(sql: &str, no_backslash_escapes: bool) -> bool {
    let first_word =
        tokens(sql, no_backslash_escapes).find(|(_, token)| token.starts_with(char::is_alphabetic));
    let starts_with = |keyword: &&str| {
        let word = first_word.and_then(|(at, _)| sql.get(at..at + keyword.len()));
        word.is_some_and(|word| word.eq_ignore_ascii_case(keyword))
    };
    ["CREATE", "ALTER"].iter().any(starts_with)
}

/// Has the server parse a text as one statement, without running it.
fn find_syntax_error(connection: &mut Conn, sql: &str) -> Result<Option<MySqlError>, ApiError> {
    let literal = Value::from(sql).as_sql(connection.no_backslash_escape());
    let prepared = connection.query_drop(format!("PREPARE data_api_syntax_check FROM {literal}"));
    match prepared.and_then(|()| connection.query_drop("DEALLOCATE PREPARE data_api_syntax_check")) {
        Ok(()) => Ok(None),
        Err(Error::MySqlError(error)) if error.code == ER_UNSUPPORTED_PS => Ok(None),
        Err(Error::MySqlError(error)) if error.code == ER_PARSE_ERROR => Ok(Some(error)),
        Err(error) => Err(to_api_error(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_semicolons_before_more_sql_count() {
        for (sql, expected) in [
            ("SELECT 1; SELECT 2;", vec![8]),
            ("SELECT ';' ; -- the end; really", vec![]),
            ("SELECT 1;; /* ; */", vec![]),
            ("SELECT 1; /*! DO 2 */", vec![8]),
            (r"SELECT '\'; DO 2", vec![]),
        ] {
            assert_eq!(inner_semicolons(sql, false), expected, "{sql}");
        }
        assert_eq!(inner_semicolons(r"SELECT '\'; DO 2", true), [10]);
    }

    #[test]
    fn definition_is_recognised_after_comments() {
        for sql in ["create trigger", "-- why\n ALTER EVENT", "/* a */ /*!50003 CREATE*/ PROCEDURE"] {
            assert!(may_define_stored_program(sql, false), "{sql}");
        }
        for sql in ["SELECT 'CREATE'", "/* CREATE */ DO 1", "é", ""] {
            assert!(!may_define_stored_program(sql, false), "{sql}");
        }
    }
}
