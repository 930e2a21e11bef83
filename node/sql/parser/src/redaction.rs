//! Redacts passwords from statement text, for logs, the process list and `performance_schema`.
//!
//! Password redaction works on tokens, not on the syntax tree, because a statement that fails to parse may
//! also contain a password.

use std::borrow::Cow;

use node_sql_types::sql_mode::SqlMode;

use crate::identifiers::contains_ignore_case;
use crate::lexer::{Token, TokenKind, tokenize, tokenize_until_error};

const SECRET: &str = "<secret>";
/// Keywords after which `BY 'text'` is not a password.
const NON_PASSWORD_BY_KEYWORDS: [&str; 7] =
    ["ORDER", "GROUP", "PARTITION", "TERMINATED", "ENCLOSED", "ESCAPED", "STARTING"];
/// A string literal that begins with one of these words may be all or part of a statement for PREPARE, so it
/// is searched for passwords too.
const STATEMENT_STARTS: [&str; 7] = ["CREATE", "ALTER", "GRANT", "SET", "CHANGE", "START", "IDENTIFIED"];
/// The procedures that have a password among their arguments.
const SOURCE_PROCEDURES: [&str; 4] = [
    "RDS_SET_EXTERNAL_MASTER",
    "RDS_SET_EXTERNAL_MASTER_WITH_AUTO_POSITION",
    "RDS_SET_EXTERNAL_SOURCE",
    "RDS_SET_EXTERNAL_SOURCE_WITH_AUTO_POSITION",
];
/// The maximum depth to which strings nested in strings are examined. Deeper strings are redacted.
const MAX_STRING_NESTING: usize = 4;

/// Returns the statement with its passwords replaced by `<secret>`.
///
/// An account management statement is truncated at its first password, so that incorrect quoting cannot
/// expose part of the password. In other statements only string literals are replaced, so that a user cannot
/// hide a statement from the logs by including something that looks like a password.
pub fn redact_passwords<'s>(sql: &'s str, sql_mode: SqlMode) -> Cow<'s, str> {
    if !may_have_password(sql) {
        return Cow::Borrowed(sql);
    }
    redact(sql, sql_mode, 0).map_or(Cow::Borrowed(sql), Cow::Owned)
}

/// Returns whether a statement might contain a password. This cheap substring test lets most statements skip
/// the lexer.
fn may_have_password(sql: &str) -> bool {
    let bytes = sql.as_bytes();
    let has = |at: usize, word: &[u8]| {
        bytes.get(at..at + word.len()).is_some_and(|it| it.eq_ignore_ascii_case(word))
    };
    bytes.iter().enumerate().any(|(at, byte)| match byte | 0x20 {
        b'i' => has(at, b"identif"),
        b'p' => has(at, b"password"),
        b'r' => has(at, b"replication") || has(at, b"rds_set_external"),
        b'b' => has(at, b"by'") || has(at, b"by '") || has(at, b"by \""),
        _ => false,
    })
}

/// Returns the redacted text, or `None` if it contains no password.
fn redact(sql: &str, mode: SqlMode, depth: usize) -> Option<String> {
    let all = tokenize(sql, mode).unwrap_or_else(|_| tokenize_until_error(sql, mode));
    // The text from here on could not be tokenized, for example because of an unterminated string.
    let unread = all.last().map_or(0, |end| end.start);
    let rest = sql[unread..].trim_start();
    let truncate_at = first_password_offset(&all, !rest.is_empty());
    let contains_password_statement = |text: &str| {
        let first =
            text.split(|character: char| !character.is_ascii_alphabetic()).find(|word| !word.is_empty());
        let starts =
            first.is_some_and(|first| STATEMENT_STARTS.iter().any(|it| it.eq_ignore_ascii_case(first)));
        (starts || text.trim_start().starts_with("/*"))
            && may_have_password(text)
            && (depth == MAX_STRING_NESTING || redact(text, mode, depth + 1).is_some())
    };
    let (mut output, mut copied, mut hiding) = (String::new(), 0, false);
    for token in all.iter().take_while(|token| truncate_at.is_none_or(|truncate_at| token.end <= truncate_at))
    {
        let TokenKind::Str(text) = &token.tok else { continue };
        // Once a string looks like a statement that sets a password, redact all later strings too, because
        // CONCAT may take the password from any of them.
        hiding = hiding || contains_password_statement(text);
        if hiding {
            output.push_str(&sql[copied..token.start]);
            output.push_str(SECRET);
            copied = token.end;
        }
    }
    let hides_rest = || !rest.is_empty() && (hiding || contains_password_statement(rest));
    match truncate_at.or_else(|| hides_rest().then_some(unread)) {
        Some(truncate_at) => Some(format!("{output}{} {SECRET}", &sql[copied..truncate_at])),
        None => hiding.then(|| output + &sql[copied..]),
    }
}

/// Returns the offset after which the first password appears. `unreadable` means that untokenized text
/// follows the last token.
fn first_password_offset(all: &[Token], unreadable: bool) -> Option<usize> {
    let token = |at: usize| all.get(at).map_or(&TokenKind::End, |token| &token.tok);
    let is = |at: usize, words: &[&str]| token(at).is_any_word(words);
    let is_source_procedure = |at: usize| matches!(token(at), TokenKind::Word(name) | TokenKind::Quoted(name) if contains_ignore_case(name, &SOURCE_PROCEDURES));
    let is_text =
        |at: usize| matches!(token(at), TokenKind::Str(_)) || unreadable && *token(at) == TokenKind::End;
    // In a query or DML statement, PASSWORD is a column name.
    let mut in_dml = false;
    for at in 0..all.len() {
        let after = |word: &str| at > 0 && is(at - 1, &[word]);
        in_dml = *token(at) != TokenKind::Op(";")
            && (in_dml
                || is(at, &["SELECT", "INSERT", "REPLACE", "UPDATE", "DELETE", "LOAD", "TABLE", "SHOW"]));
        let last_visible = if is(at, &["IDENTIFIED"]) && is(at + 1, &["BY"]) {
            at + 1
        } else if is(at, &["IDENTIFIED"])
            && is(at + 1, &["WITH", "VIA"])
            && is(at + 3, &["BY", "AS", "USING"])
        {
            at + 3
        } else if is(at, &["BY"]) && is_text(at + 1) && !NON_PASSWORD_BY_KEYWORDS.into_iter().any(after) {
            at
        } else if in_dml {
            continue;
        } else if is(at, &["IDENTIFIED"]) && !is(at + 1, &["WITH"])
            || is(at, &["MASTER_PASSWORD", "SOURCE_PASSWORD"])
            || is(at, &["REPLICATION"]) && after("SYSTEM")
            || is_source_procedure(at) && *token(at + 1) == TokenKind::Op("(")
            || is(at, &["PASSWORD"])
                && (after("SET") || is_text(at + 1) || *token(at + 1) == TokenKind::Op("="))
        {
            at
        } else {
            continue;
        };
        return Some(all[last_visible].end);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_redacted() {
        for (sql, output) in [
            ("ALTER USER a IDENTIFIED BY 'pw' REPLACE 'old'", "ALTER USER a IDENTIFIED BY <secret>"),
            ("create user a identified/**/by\"pw\", b", "create user a identified/**/by <secret>"),
            ("CREATE USER a IDENTIFIED WITH 'p' AS 0x70", "CREATE USER a IDENTIFIED WITH 'p' AS <secret>"),
            ("/*!80000 ALTER USER a IDENTIFIED BY 'pw' */", "/*!80000 ALTER USER a IDENTIFIED BY <secret>"),
            ("ALTER USER a IDENTIFIED BY 'p'w'", "ALTER USER a IDENTIFIED BY <secret>"),
            ("ALTER USER a IDENTIFIED BY p-w", "ALTER USER a IDENTIFIED BY <secret>"),
            ("ALTER USER a IDENTFIED BY 'pw", "ALTER USER a IDENTFIED BY <secret>"),
            ("ALTER USER a IDENTIFIED 'pw'", "ALTER USER a IDENTIFIED <secret>"),
            (
                "GRANT SELECT ON *.* TO a IDENTIFIED BY 'pw'",
                "GRANT SELECT ON *.* TO a IDENTIFIED BY <secret>",
            ),
            ("SELECT 1; SET PASSWORD FOR a = 'pw'; DO 2", "SELECT 1; SET PASSWORD <secret>"),
            ("CHANGE MASTER TO MASTER_PASSWORD = 'pw'", "CHANGE MASTER TO MASTER_PASSWORD <secret>"),
            ("START REPLICA USER = 'a' PASSWORD = 'pw'", "START REPLICA USER = 'a' PASSWORD <secret>"),
            (
                "CALL mysql.rds_set_external_source('h', 1, 'u', 'pw')",
                "CALL mysql.rds_set_external_source <secret>",
            ),
            ("ALTER SYSTEM REPLICATION x'7077'", "ALTER SYSTEM REPLICATION <secret>"),
            ("PREPARE s FROM 'SET PASSWORD = ''pw'''", "PREPARE s FROM <secret>"),
            ("PREPARE s FROM 'ALTER USER a IDENTIFIED BY ''pw", "PREPARE s FROM <secret>"),
            (
                "SET @s = CONCAT('CREATE USER ', @a, ' IDENTIFIED BY ''', 'pw', '''')",
                "SET @s = CONCAT('CREATE USER ', @a, <secret>, <secret>, <secret>)",
            ),
            ("DELETE FROM t WHERE 'SET PASSWORD' OR a = 1", "DELETE FROM t WHERE <secret> OR a = 1"),
        ] {
            assert_eq!(redact_passwords(sql, SqlMode::default()), output);
        }
    }

    #[test]
    fn other_statements_are_unchanged() {
        for sql in [
            "UPDATE users SET password = 'x' WHERE id = 1",
            "SELECT identified, password FROM t GROUP BY identified WITH ROLLUP ORDER BY 'a'",
            "INSERT INTO t VALUES ('a bird identified by its song')",
            "/* IDENTIFIED BY */ DROP TABLE t",
            "CREATE TABLE t (password TEXT, identified INT)",
            "ALTER USER a PASSWORD EXPIRE",
            "LOAD DATA LOCAL INFILE 'f' INTO TABLE t FIELDS TERMINATED BY ','",
        ] {
            assert_eq!(redact_passwords(sql, SqlMode::default()), sql);
        }
    }
}
