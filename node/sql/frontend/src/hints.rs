//! Optimizer hints (`SELECT /*+ … */`). Only the time limit changes what an application gets; plans do without the others.

use std::time::Duration;

use node_sql_catalog::variables::NO_EFFECT;
use node_sql_types::error::SqlError;

use super::ast::{Body, Statement};
use super::lexer::{Tok, tokens};
use super::parser::Parser;

impl Parser<'_> {
    /// Reads the hints that directly follow the previous token, and returns the first time limit among them.
    pub(crate) fn hinted_time_limit(&mut self) -> Option<Duration> {
        // Between two tokens there are only blanks and comments.
        let gap = &self.text[self.end()..self.start()];
        let (hints, _) = gap.trim_start().strip_prefix("/*+")?.split_once("*/")?;
        let tokens = tokens(hints, self.mode).ok()?;
        let tokens: Vec<&Tok> = tokens.iter().map(|token| &token.tok).collect();
        let is = |word: &str, name: &str| word.eq_ignore_ascii_case(name);
        let mut limit = None;
        for hint in tokens.split(|tok| **tok == Tok::Op(")")) {
            let milliseconds = match hint {
                [Tok::Word(name), Tok::Op("("), Tok::Int(digits)] if is(name, "MAX_EXECUTION_TIME") => digits,
                [Tok::Word(name), Tok::Op("("), Tok::Word(variable), Tok::Op("="), value @ ..]
                    if is(name, "SET_VAR") =>
                {
                    match value {
                        [Tok::Int(digits)] if is(variable, "max_execution_time") => digits,
                        _ => {
                            let text =
                                format!("The hint SET_VAR({variable}) has no effect: use a SET statement");
                            let warning = SqlError::new(NO_EFFECT, text);
                            // The parser may read a query twice.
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

/// The hint of a query's first SELECT, which applies to the whole statement. With 0 the session's limit applies.
pub(crate) fn time_limit(statement: &Statement) -> Option<Duration> {
    let Statement::Query(query) = statement else { return None };
    let mut body = &query.body;
    loop {
        body = match body {
            Body::Select(select) => return select.time_limit.filter(|limit| !limit.is_zero()),
            Body::Set { left, .. } => left,
            Body::Nested(query) => &query.body,
            Body::Values(_) => return None,
        };
    }
}
