//! Optimizer hints (`SELECT /*+ … */`). Only the execution time limit has an effect; the planner ignores all
//! other hints.

use std::time::Duration;

use node_sql_types::error::{NO_EFFECT_WARNING, SqlError};

use super::Parser;
use crate::ast::{QueryBody, Statement};
use crate::lexer::{TokenKind, tokenize};

impl Parser<'_> {
    /// Reads the hints that directly follow the previous token, and returns the first time limit among them.
    pub(crate) fn parse_time_limit_hint(&mut self) -> Option<Duration> {
        // Optimizer hints are comments, so they are in the gap between two tokens, which holds only
        // whitespace and comments.
        let gap = &self.text[self.end()..self.start()];
        let (hints, _) = gap.trim_start().strip_prefix("/*+")?.split_once("*/")?;
        let tokens = tokenize(hints, self.mode).ok()?;
        let tokens: Vec<&TokenKind> = tokens.iter().map(|token| &token.tok).collect();
        let is = |word: &str, name: &str| word.eq_ignore_ascii_case(name);
        let mut limit = None;
        for hint in tokens.split(|tok| **tok == TokenKind::Op(")")) {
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
