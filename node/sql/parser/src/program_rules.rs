//! Restrictions on stored programs, which MySQL enforces when a program is created.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::schema::programs::{Trigger, TriggerEvent};
use node_sql_types::sql_mode::SqlMode;

use crate::ast::{Command, DdlCommand, SetAssignment, Statement, Transaction};
use crate::lexer::{Token, TokenKind, tokenize};

/// The kind of stored program that a body belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProgramKind {
    Procedure,
    Function,
    Trigger,
    /// A program statement, such as SIGNAL, that is run outside any stored program.
    #[default]
    Statement,
}

/// The labels that are in scope in a stored program, each with whether it belongs to a loop.
#[derive(Default)]
pub(crate) struct LabelStack(Vec<(String, bool)>);

impl LabelStack {
    pub(crate) fn enter(&mut self, label: Option<&String>, is_loop: bool) -> SqlResult<()> {
        let Some(label) = label else { return Ok(()) };
        if self.0.iter().any(|(other, _)| other == label) {
            return Err(SqlError::sp_label_redefine(label));
        }
        self.0.push((label.clone(), is_loop));
        Ok(())
    }
    pub(crate) fn leave(&mut self, label: Option<&String>) {
        if label.is_some() {
            self.0.pop();
        }
    }
    /// Checks that the label of LEAVE or ITERATE is in scope. ITERATE requires a loop.
    pub(crate) fn check_jump_target(&self, word: &str, label: &str) -> SqlResult<()> {
        match self.0.iter().any(|(other, is_loop)| other == label && (word == "LEAVE" || *is_loop)) {
            true => Ok(()),
            false => Err(SqlError::sp_lilabel_mismatch(word, label)),
        }
    }
}

/// Fails with `code` if a variable, parameter, cursor or condition is declared twice in the same scope.
pub(crate) fn check_unique_declaration<'n>(
    code: u16,
    kind: &str,
    name: &str,
    mut others: impl Iterator<Item = &'n str>,
) -> SqlResult<()> {
    match others.any(|other| other.eq_ignore_ascii_case(name)) {
        true => Err(SqlError::new(code, format!("Duplicate {kind}: {name}"))),
        false => Ok(()),
    }
}

/// Checks a trigger's use of OLD and NEW: an INSERT trigger has no OLD row, a DELETE trigger has no NEW row,
/// and only a BEFORE trigger may assign to NEW.
pub fn check_trigger_row_references(
    trigger: &Trigger,
    sql_mode: SqlMode,
    columns: &[ColumnDef],
) -> SqlResult<()> {
    let (missing, event) = match trigger.event {
        TriggerEvent::Insert => ("OLD", "INSERT"),
        TriggerEvent::Update => ("", ""),
        TriggerEvent::Delete => ("NEW", "DELETE"),
    };
    let all = tokenize(&trigger.body, sql_mode)?;
    let word = |at: usize| match all.get(at).map(|token| &token.tok) {
        Some(TokenKind::Word(word)) => word.to_ascii_uppercase(),
        _ => String::new(),
    };
    let is_op = |at: usize, ops: &[&str]| matches!(all.get(at), Some(Token { tok: TokenKind::Op(op), .. }) if ops.contains(op));
    // Whether the scan is inside a statement such as `SET a = 1, b = 2`.
    let mut in_set = false;
    for at in 0..all.len() {
        let begins =
            at == 0 || is_op(at - 1, &[";"]) || ["BEGIN", "THEN", "ELSE", "DO"].contains(&&*word(at - 1));
        in_set = begins && word(at) == "SET" || in_set && !is_op(at, &[";"]);
        let row = match &all[at].tok {
            TokenKind::Quoted(name) => name.to_ascii_uppercase(),
            _ => word(at),
        };
        if !matches!(row.as_str(), "OLD" | "NEW") || !is_op(at + 1, &["."]) || at > 0 && is_op(at - 1, &["."])
        {
            continue;
        }
        if row == missing {
            return Err(SqlError::trg_no_such_row_in_trg(&row, event));
        }
        if let Some(TokenKind::Word(column) | TokenKind::Quoted(column)) =
            all.get(at + 2).map(|token| &token.tok)
            && !columns.iter().any(|known| known.has_name(column))
        {
            return Err(SqlError::unknown_column(column, &row));
        }
        let target =
            in_set && (is_op(at - 1, &[","]) || word(at - 1) == "SET") && is_op(at + 3, &["=", ":="]);
        if target && (row == "OLD" || !trigger.before) {
            let timing = if row == "OLD" { "" } else { "after " };
            return Err(SqlError::trg_cant_change_row(&row, timing));
        }
    }
    Ok(())
}

/// Checks that this kind of program may contain the statement, whose first keyword is `word`.
pub(crate) fn check_allowed_in_program(
    kind: ProgramKind,
    word: &str,
    statement: &Statement,
) -> SqlResult<()> {
    let routine = |function: bool| if function { "FUNCTION" } else { "PROCEDURE" };
    if let Statement::Command(ready) = statement
        && let Command::Ddl(
            DdlCommand::DropRoutine { function, .. } | DdlCommand::AlterRoutine { function, .. },
        ) = **ready
    {
        return Err(SqlError::sp_no_drop_sp(routine(function)));
    }
    match statement {
        Statement::CreateRoutine { routine: new, .. } => {
            Err(SqlError::sp_no_recursive_create(routine(new.returns.is_some())))
        }
        Statement::CreateTrigger { .. } => Err(SqlError::sp_no_recursive_create("TRIGGER")),
        Statement::Event { event, .. } if event.body.is_some() => Err(SqlError::event_recursion_forbidden()),
        Statement::Command(ready) if matches!(**ready, Command::Unsupported(_)) => Ok(()),
        _ if word == "LOAD" => Err(SqlError::sp_badstatement("LOAD DATA")),
        _ if matches!(word, "USE" | "LOCK" | "UNLOCK" | "CHECK") => Err(SqlError::sp_badstatement(word)),
        _ if kind == ProgramKind::Function => {
            check_allowed_in_function_or_trigger("function", word, statement)
        }
        _ if kind == ProgramKind::Trigger => check_allowed_in_function_or_trigger("trigger", word, statement),
        _ => Ok(()),
    }
}

/// Rejects a statement in a stored function or trigger if it returns a result set, commits or uses dynamic
/// SQL. Such statements are forbidden because functions and triggers run inside another statement.
fn check_allowed_in_function_or_trigger(kind: &str, word: &str, statement: &Statement) -> SqlResult<()> {
    let not_allowed = |construct: &str| Err(SqlError::not_allowed_in_function_or_trigger(construct));
    let results = || Err(SqlError::sp_no_retset(kind));
    let autocommit =
        |part: &SetAssignment| matches!(part, SetAssignment::System { name, .. } if name == "autocommit");
    match statement {
        _ if matches!(word, "FLUSH" | "RESET") => not_allowed(word),
        _ if word == "CHECKSUM" => results(),
        _ if word == "STOP" => Err(SqlError::commit_not_allowed_in_sf_or_trg()),
        Statement::Query(query) if query.into.is_empty() => results(),
        Statement::Show(_)
        | Statement::Explain { .. }
        | Statement::Histograms { .. }
        | Statement::TableMaintenance { .. } => results(),
        Statement::Prepare(..) => not_allowed("Dynamic SQL"),
        Statement::Set(parts) if parts.iter().any(autocommit) => Err(SqlError::sp_cant_set_autocommit()),
        _ if statement.is_committing_ddl() => Err(SqlError::commit_not_allowed_in_sf_or_trg()),
        Statement::Command(ready) => match &**ready {
            Command::Execute { .. } | Command::Deallocate(_) => not_allowed("Dynamic SQL"),
            Command::Transaction(
                Transaction::Begin { .. } | Transaction::Commit { .. } | Transaction::Rollback { .. },
            ) => Err(SqlError::commit_not_allowed_in_sf_or_trg()),
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}
