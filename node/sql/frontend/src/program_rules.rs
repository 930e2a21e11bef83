//! What a stored program may not do: MySQL says so when the program is made.

use node_sql_catalog::catalog::{Event, TableDef, Trigger};
use node_sql_catalog::plan::{self, Ddl, Transaction};
use node_sql_types::error::{SqlError, SqlResult};

use super::ast::{SetPart, Statement};
use super::lexer::{LexMode, Tok, Token, tokens};

/// What a program is the body of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProgramKind {
    Procedure,
    Function,
    Trigger,
    /// A statement of programs that stands alone.
    #[default]
    Statement,
}

/// Labels in reach, and whether each is a loop's.
#[derive(Default)]
pub(super) struct Labels(Vec<(String, bool)>);

impl Labels {
    pub(super) fn enter(&mut self, label: Option<&String>, of_loop: bool) -> SqlResult<()> {
        let Some(label) = label else { return Ok(()) };
        if self.0.iter().any(|(other, _)| other == label) {
            return Err(SqlError::sp_label_redefine(label));
        }
        self.0.push((label.clone(), of_loop));
        Ok(())
    }
    pub(super) fn leave(&mut self, label: Option<&String>) {
        if label.is_some() {
            self.0.pop();
        }
    }
    /// The label of LEAVE or ITERATE.
    pub(super) fn check(&self, word: &str, label: &str) -> SqlResult<()> {
        match self.0.iter().any(|(other, of_loop)| other == label && (word == "LEAVE" || *of_loop)) {
            true => Ok(()),
            false => Err(SqlError::sp_lilabel_mismatch(word, label)),
        }
    }
}

/// One thing of a kind has one name in a block, or a routine.
pub(super) fn declared_once<'n>(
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

/// What a trigger says of the rows that it has: an INSERT has no old one, a DELETE no new one, and only a trigger before the
/// event changes the new one.
pub(super) fn check_trigger_rows(trigger: &Trigger, sql_mode: &str, table: &TableDef) -> SqlResult<()> {
    let (missing, event) = match trigger.event {
        Event::Insert => ("OLD", "INSERT"),
        Event::Update => ("", ""),
        Event::Delete => ("NEW", "DELETE"),
    };
    let all = tokens(&trigger.body, LexMode::of(sql_mode))?;
    let word = |at: usize| match all.get(at).map(|token| &token.tok) {
        Some(Tok::Word(word)) => word.to_ascii_uppercase(),
        _ => String::new(),
    };
    let is_op = |at: usize, ops: &[&str]| matches!(all.get(at), Some(Token { tok: Tok::Op(op), .. }) if ops.contains(op));
    // Within `SET a = 1, b = 2`.
    let mut sets = false;
    for at in 0..all.len() {
        let begins =
            at == 0 || is_op(at - 1, &[";"]) || ["BEGIN", "THEN", "ELSE", "DO"].contains(&&*word(at - 1));
        sets = begins && word(at) == "SET" || sets && !is_op(at, &[";"]);
        let row = word(at);
        if !matches!(row.as_str(), "OLD" | "NEW") || !is_op(at + 1, &["."]) || at > 0 && is_op(at - 1, &["."])
        {
            continue;
        }
        if row == missing {
            return Err(SqlError::trg_no_such_row_in_trg(&row, event));
        }
        if let Some(Tok::Word(column) | Tok::Quoted(column)) = all.get(at + 2).map(|token| &token.tok)
            && table.column(column).is_none()
        {
            return Err(SqlError::unknown_column(column, &row));
        }
        let target = sets && (is_op(at - 1, &[","]) || word(at - 1) == "SET") && is_op(at + 3, &["=", ":="]);
        if target && (row == "OLD" || !trigger.before) {
            let of = if row == "OLD" { "" } else { "after " };
            return Err(SqlError::trg_cant_change_row(&row, of));
        }
    }
    Ok(())
}

/// Whether a program of the kind may have the statement, which begins with `word`.
pub(super) fn check_statement(kind: ProgramKind, word: &str, statement: &Statement) -> SqlResult<()> {
    let routine = |function: bool| if function { "FUNCTION" } else { "PROCEDURE" };
    if let Statement::Ready(ready) = statement
        && let plan::Statement::Ddl(Ddl::DropRoutine { function, .. } | Ddl::AlterRoutine { function, .. }) =
            **ready
    {
        return Err(SqlError::sp_no_drop_sp(routine(function)));
    }
    match statement {
        Statement::CreateRoutine { routine: new, .. } => {
            Err(SqlError::sp_no_recursive_create(routine(new.returns.is_some())))
        }
        Statement::CreateTrigger { .. } => Err(SqlError::sp_no_recursive_create("TRIGGER")),
        Statement::Event { event, .. } if event.body.is_some() => Err(SqlError::event_recursion_forbidden()),
        _ if word == "LOAD" => Err(SqlError::sp_badstatement("LOAD DATA")),
        _ if matches!(word, "USE" | "LOCK" | "UNLOCK" | "CHECK") => Err(SqlError::sp_badstatement(word)),
        _ if kind == ProgramKind::Function => check_within("function", word, statement),
        _ if kind == ProgramKind::Trigger => check_within("trigger", word, statement),
        _ => Ok(()),
    }
}

/// Functions and triggers are a part of a statement.
fn check_within(kind: &str, word: &str, statement: &Statement) -> SqlResult<()> {
    let not_allowed = |what: &str| Err(SqlError::not_within(what));
    let results = || Err(SqlError::sp_no_retset(kind));
    let autocommit = |part: &SetPart| matches!(part, SetPart::System(_, name, _) if name == "autocommit");
    match statement {
        _ if matches!(word, "FLUSH" | "RESET") => not_allowed(word),
        _ if word == "CHECKSUM" => results(),
        _ if word == "STOP" => Err(SqlError::commit_not_allowed_in_sf_or_trg()),
        Statement::Query(query) if query.into.is_empty() => results(),
        Statement::Show(_) | Statement::Explain(..) | Statement::TableMaintenance { .. } => results(),
        Statement::Prepare(..) => not_allowed("Dynamic SQL"),
        Statement::Set(parts) if parts.iter().any(autocommit) => Err(SqlError::sp_cant_set_autocommit()),
        Statement::CreateTable(create) if create.temporary => Ok(()),
        Statement::CreateTableLike { temporary: true, .. } => Ok(()),
        Statement::Grant { .. }
        | Statement::Event { .. }
        | Statement::AlterDatabase(..)
        | Statement::CreateDatabase { .. }
        | Statement::CreateTable(_)
        | Statement::CreateTableLike { .. }
        | Statement::CreateView(_)
        | Statement::ChangeIndex(..)
        | Statement::AlterTable(..) => Err(SqlError::commit_not_allowed_in_sf_or_trg()),
        Statement::Ready(ready) => match &**ready {
            plan::Statement::Ddl(Ddl::DropTable { temporary: true, .. }) => Ok(()),
            plan::Statement::Execute { .. } | plan::Statement::Deallocate(_) => not_allowed("Dynamic SQL"),
            plan::Statement::Transaction(
                Transaction::Begin { .. } | Transaction::Commit { .. } | Transaction::Rollback { .. },
            )
            | plan::Statement::Ddl(_) => Err(SqlError::commit_not_allowed_in_sf_or_trg()),
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}
