//! Decides whether a script can continue in a new session. `USE`, `PREPARE` and `SET` with constant values are
//! replayed. Temporary tables and computed variables are lost, so the rest of the script must not need them.

use std::collections::{BTreeMap, BTreeSet};

use super::classify::{qualified_name, skip_if_not_exists};
use super::splitter::{Token, TokenKind};
use super::{Statement, StatementKind, starts_with};

const SCOPES: &[&str] = &["SESSION", "LOCAL", "GLOBAL", "PERSIST", "PERSIST_ONLY"];

/// The names of the session state that a statement may use: user variables with their `@`, system variables with
/// their `@@`, temporary tables and prepared statements.
#[derive(Debug, Default)]
pub(super) struct StateAccess {
    reads: BTreeSet<String>,
    writes: BTreeSet<String>,
}

impl StateAccess {
    pub(super) fn of(tokens: &[Token<'_>], kind: &StatementKind) -> StateAccess {
        let mut access = StateAccess::default();
        if starts_with(tokens, &["DROP", "TEMPORARY"]) {
            return access;
        }
        let is_set = tokens[0].is("SET") && !matches!(kind, StatementKind::Ddl(_));
        let defined = if starts_with(tokens, &["CREATE", "TEMPORARY", "TABLE"]) {
            qualified_name(skip_if_not_exists(&tokens[3..])).and_then(<[_]>::last)
        } else {
            tokens.get(1).filter(|_| tokens[0].is("PREPARE"))
        };
        let (mut depth, mut in_into_list) = (0_usize, false);
        let mut scope = "";
        for (at, token) in tokens.iter().enumerate().skip(1) {
            let (previous, next) = (tokens[at - 1], tokens.get(at + 1));
            let is_variable = token.kind == TokenKind::UserVariable;
            depth = (depth + usize::from(token.is("("))).saturating_sub(usize::from(token.is(")")));
            in_into_list = token.is("INTO") || (in_into_list && (is_variable || token.is(",")));
            let is_set_target =
                is_set && depth == 0 && (at == 1 || previous.is(",") || previous.is_any(SCOPES));
            let is_assigned = in_into_list || next.is_some_and(|next| next.is(":="));
            // A procedure's argument can be an output, and the body of a stored program runs later.
            let may_be_assigned = tokens[0].is("CALL")
                || (matches!(kind, StatementKind::Ddl(_)) && next.is_some_and(|next| next.is("=")));
            if is_set_target && token.is_any(SCOPES) {
                // A scope keyword also applies to the later assignments of its statement.
                scope = token.text;
            } else if is_set_target && !is_variable {
                access.writes.insert(system_variable_name(token, scope));
            } else if token.kind == TokenKind::SystemVariable {
                access.reads.insert(system_variable_name(token, scope));
            } else if is_variable && (is_set_target || is_assigned) {
                access.writes.insert(token.name());
            } else if is_name(token) {
                access.reads.insert(token.name());
                access.writes.extend((is_variable && may_be_assigned).then(|| token.name()));
            }
        }
        if let Some(name) = defined.map(Token::name) {
            access.reads.remove(&name);
            access.writes.insert(name);
        }
        access
    }
}

/// Returns `@@name` or `@@global.name` for any spelling of a variable. `scope` applies to a name without `@@`.
fn system_variable_name(token: &Token<'_>, scope: &str) -> String {
    let text = token.name();
    let (scope, name) = match text.strip_prefix("@@") {
        Some(rest) => rest.split_once('.').unwrap_or(("", rest)),
        None => (scope, text.as_str()),
    };
    let is_session = ["", "session", "local"].iter().any(|word| scope.eq_ignore_ascii_case(word));
    if is_session { format!("@@{name}") } else { format!("@@global.{name}") }
}

fn is_name(token: &Token<'_>) -> bool {
    match token.kind {
        TokenKind::UserVariable => true,
        TokenKind::Word => !token.text.bytes().all(|byte| byte.is_ascii_digit()),
        TokenKind::Quoted => !token.text.starts_with('\''),
        TokenKind::SystemVariable | TokenKind::Symbol => false,
    }
}

/// A statement that needs session state which cannot be restored.
#[derive(Debug, PartialEq, Eq)]
pub struct LostState {
    pub(crate) set_on_line: usize,
    pub(crate) used_on_line: usize,
}

/// Returns the statements that a new session repeats before it continues after the first `done` statements, or the
/// first use of lost state.
pub(crate) fn plan_replay<'s, 'a>(
    statements: &'s [Statement<'a>],
    done: usize,
) -> Result<Vec<&'s Statement<'a>>, LostState> {
    let (mut lost, mut replayed) = (BTreeMap::<&str, usize>::new(), Vec::new());
    let is_setting = |name: &str| name.starts_with("@@");
    for (index, statement @ Statement { line, kind, state, .. }) in statements.iter().enumerate() {
        // Any statement may depend on a system variable without naming it, so these must be restored first.
        let needs_settings = if index < done {
            *kind == StatementKind::Prepare
        } else {
            !state.writes.iter().any(|name| is_setting(name) && lost.contains_key(name.as_str()))
        };
        let lost_setting =
            lost.iter().find(|(name, _)| needs_settings && is_setting(name)).map(|(_, line)| line);
        let lost_input =
            state.reads.iter().find_map(|name| lost.get(name.as_str())).or(lost_setting).copied();
        if index >= done
            && let Some(set_on_line) = lost_input
        {
            return Err(LostState { set_on_line, used_on_line: *line });
        }
        // The name in USE is a database, even if a lost temporary table has the same name.
        let is_replayed =
            index < done && kind.is_replayed() && (lost_input.is_none() || statement.selects_database);
        replayed.extend(is_replayed.then_some(statement));
        for name in &state.writes {
            if index < done && !is_replayed {
                lost.insert(name, *line);
            } else if !matches!(kind, StatementKind::Ddl(_)) {
                lost.remove(name.as_str());
            }
        }
    }
    Ok(replayed)
}

impl StatementKind {
    /// Returns whether a new session repeats the statement before the script continues.
    fn is_replayed(&self) -> bool {
        matches!(self, StatementKind::Session | StatementKind::SetAutocommit | StatementKind::Prepare)
    }
}
