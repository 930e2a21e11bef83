//! Splits an SQL script into statements as the `mysql` client does, and classifies them. This module does no
//! I/O, and its errors never quote the script, which may come from a Secret.

mod classify;
mod encoding;
mod session_state;
mod splitter;

use super::sql::digest;
pub(super) use classify::{DdlRecovery, StatementKind};
pub(super) use encoding::{DecodedScript, decode_script};
use session_state::StateAccess;
pub(super) use session_state::{LostState, plan_replay};
use splitter::{RawStatement, Splitter, Token};

/// A script that cannot be run.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct ParseError {
    line: usize,
    problem: &'static str,
}

#[derive(Debug)]
pub(super) struct Statement<'a> {
    pub(super) text: &'a str,
    /// The line on which the statement starts, counted from 1.
    pub(super) line: usize,
    pub(super) kind: StatementKind,
    /// Hash of this statement and all statements before it.
    pub(super) digest: String,
    /// Whether the statement is `USE`.
    pub(super) selects_database: bool,
    /// The accounts that a `CREATE USER` statement names, as SQL text.
    pub(super) created_accounts: Vec<String>,
    /// The account that the statement names as a definer, as SQL text.
    pub(super) definer: Option<String>,
    pub(super) depends_on_row_count: bool,
    state: StateAccess,
}

/// `server_version`, such as 80039, decides which comments are statements.
pub(super) fn parse(script: &str, server_version: u32) -> Result<Vec<Statement<'_>>, ParseError> {
    let mut splitter = Splitter::new(script.trim_start_matches('\u{feff}'), server_version);
    let mut statements: Vec<Statement<'_>> = Vec::new();
    let mut has_table_locks = false;
    while let Some(RawStatement { text, line, tokens }) = splitter.next_statement()? {
        let kind =
            classify::classify(&tokens, has_table_locks).map_err(|problem| ParseError { line, problem })?;
        has_table_locks = starts_with(&tokens, &["LOCK"])
            || (has_table_locks && kind != StatementKind::Begin && !starts_with(&tokens, &["UNLOCK"]));
        let earlier = statements.last().map_or("", |statement| &statement.digest);
        let digest = digest(&[earlier.as_bytes(), text.as_bytes()]);
        let (selects_database, state) = (tokens[0].is("USE"), StateAccess::of(&tokens, &kind));
        statements.push(Statement {
            text,
            line,
            kind,
            digest,
            selects_database,
            created_accounts: classify::created_accounts(&tokens),
            definer: classify::definer(&tokens),
            depends_on_row_count: classify::depends_on_row_count(&tokens),
            state,
        });
    }
    Ok(statements)
}

fn starts_with(tokens: &[Token<'_>], words: &[&str]) -> bool {
    tokens.len() >= words.len() && tokens.iter().zip(words).all(|(token, word)| token.is(word))
}

fn contains(tokens: &[Token<'_>], word: &str) -> bool {
    tokens.iter().any(|token| token.is(word))
}

#[cfg(test)]
mod tests;
