//! Optimizer hints (`SELECT /*+ … */`). Only the execution time limit and `SET_VAR` have an effect; the planner
//! ignores all other hints.

use std::time::Duration;

use node_sql_types::error::{NO_EFFECT_WARNING, SqlError};
use node_sql_types::sql_mode::SqlMode;

use super::Parser;
use crate::ast::{QueryBody, Statement};
use crate::lexer::{TokenKind, tokenize};

/// The variables that `SET_VAR` changes for one statement. MySQL's others only tune its optimizer and buffers.
const HINTED_VARIABLES: &[&str] = &[
    "auto_increment_increment",
    "auto_increment_offset",
    "cte_max_recursion_depth",
    "div_precision_increment",
    "foreign_key_checks",
    "group_concat_max_len",
    "lock_wait_timeout",
    "max_error_count",
    "max_join_size",
    "sql_auto_is_null",
    "sql_big_selects",
    "sql_mode",
    "sql_safe_updates",
    "sql_select_limit",
    "time_zone",
    "timestamp",
    "unique_checks",
    "updatable_views_with_limit",
];

fn find_hinted_variable(name: &str) -> Option<&'static str> {
    HINTED_VARIABLES.iter().copied().find(|known| known.eq_ignore_ascii_case(name))
}

/// Returns the tokens of the hints in the gap between two tokens, which holds only whitespace and comments.
fn tokenize_hints(gap: &str, mode: SqlMode) -> Option<Vec<TokenKind>> {
    let (hints, _) = gap.trim_start().strip_prefix("/*+")?.split_once("*/")?;
    Some(tokenize(hints, mode).ok()?.into_iter().map(|token| token.tok).collect())
}

/// Expands a number with a suffix, such as `16M`.
fn expand_size_suffix(word: &str) -> Option<String> {
    let digits = word.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let power =
        ["K", "M", "G"].iter().position(|suffix| suffix.eq_ignore_ascii_case(&word[digits.len()..]))?;
    Some(digits.parse::<u64>().ok()?.saturating_mul(1024 << (10 * power)).to_string())
}

/// Returns the variables that a statement's `SET_VAR` hints assign, each with its first value. The hints in the
/// definition of a view or a stored program do not apply to the statement that creates it.
pub fn variable_hints(text: &str, mode: SqlMode) -> Vec<(&'static str, String)> {
    let mut assignments = Vec::new();
    let Some(tokens) = text.contains("/*+").then(|| tokenize(text, mode).ok()).flatten() else {
        return assignments;
    };
    if matches!(&tokens[..], [first, second, ..]
        if first.tok.is_any_word(&["CREATE", "ALTER"]) && !second.tok.is_any_word(&["TABLE", "TEMPORARY"]))
    {
        return assignments;
    }
    let gaps = tokens
        .windows(2)
        .filter(|pair| pair[0].tok.is_any_word(&["SELECT", "INSERT", "REPLACE", "UPDATE", "DELETE"]));
    for hints in gaps.filter_map(|pair| tokenize_hints(text.get(pair[0].end..pair[1].start)?, mode)) {
        for hint in hints.split(|token| *token == TokenKind::Op(")")) {
            let [
                TokenKind::Word(hint),
                TokenKind::Op("("),
                TokenKind::Word(name) | TokenKind::Quoted(name),
                TokenKind::Op("="),
                value,
            ] = hint
            else {
                continue;
            };
            let value = match value {
                TokenKind::Word(word) => expand_size_suffix(word).unwrap_or_else(|| word.clone()),
                TokenKind::Str(text)
                | TokenKind::Quoted(text)
                | TokenKind::Int(text)
                | TokenKind::Decimal(text) => text.clone(),
                _ => continue,
            };
            if let Some(name) = find_hinted_variable(name).filter(|_| hint.eq_ignore_ascii_case("SET_VAR"))
                && assignments.iter().all(|(assigned, _)| *assigned != name)
            {
                assignments.push((name, value));
            }
        }
    }
    assignments
}

impl Parser<'_> {
    /// Reads the hints that directly follow the previous token, and returns the first time limit among them.
    pub(crate) fn parse_time_limit_hint(&mut self) -> Option<Duration> {
        let tokens = tokenize_hints(&self.text[self.end()..self.start()], self.mode)?;
        let is = |word: &str, name: &str| word.eq_ignore_ascii_case(name);
        let mut limit = None;
        for hint in tokens.split(|tok| *tok == TokenKind::Op(")")) {
            let milliseconds = match hint {
                [TokenKind::Word(name), TokenKind::Op("("), TokenKind::Int(digits)]
                    if is(name, "MAX_EXECUTION_TIME") =>
                {
                    digits
                }
                [
                    TokenKind::Word(name),
                    TokenKind::Op("("),
                    TokenKind::Word(variable),
                    TokenKind::Op("="),
                    value @ ..,
                ] if is(name, "SET_VAR") => {
                    match value {
                        [TokenKind::Int(digits)] if is(variable, "max_execution_time") => digits,
                        [_] if find_hinted_variable(variable).is_some() => continue,
                        _ => {
                            let text =
                                format!("The hint SET_VAR({variable}) has no effect: use a SET statement");
                            let warning = SqlError::new(NO_EFFECT_WARNING, text);
                            // The parser may backtrack and read a hint twice, so avoid duplicate warnings.
                            if !self.hint_warnings.contains(&warning) {
                                self.hint_warnings.push(warning);
                            }
                            continue;
                        }
                    }
                }
                _ => continue,
            };
            limit = limit.or(milliseconds.parse().ok().map(Duration::from_millis));
        }
        limit
    }
}

/// Returns the time limit hint of a query's first SELECT, which applies to the whole statement. A hint of 0
/// leaves the session's limit in effect.
pub fn statement_time_limit(statement: &Statement) -> Option<Duration> {
    let Statement::Query(query) = statement else { return None };
    let mut body = &query.body;
    loop {
        body = match body {
            QueryBody::Select(select) => return select.time_limit.filter(|limit| !limit.is_zero()),
            QueryBody::Set { left, .. } => left,
            QueryBody::Nested(query) => &query.body,
            QueryBody::Values(_) => return None,
        };
    }
}
