//! Parsing of stored program bodies: blocks, declarations, flow control, cursors and handlers.

use std::sync::Arc;

use node_error_codes::{ER_SP_DUP_COND, ER_SP_DUP_CURS, ER_SP_DUP_PARAM, ER_SP_DUP_VAR, ER_WRONG_VALUE};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::schema::programs::CreationCharsets;
use node_sql_types::sql_mode::SqlMode;

use super::Parser;
use super::statement::CONDITION_ITEMS;
use crate::ast::Statement;
use crate::column_types::with_collation;
use crate::lexer::{TokenKind, tokenize};
use crate::program_rules::{LabelStack, ProgramKind, check_allowed_in_program, check_unique_declaration};
use crate::stored_program::{
    Block, ConditionHandler, FragmentTarget, HandlerCondition, LocalVariable, ProgramStatement, Signal,
    SqlFragment, StoredProgram,
};

/// The variables, cursors, conditions and labels declared so far in a stored program.
#[derive(Default)]
struct ProgramScope {
    /// The collation of variables that are declared without one.
    collation: Collation,
    variables: Vec<Arc<ColumnDef>>,
    cursors: Vec<SqlFragment>,
    /// The variables in scope, innermost last.
    locals: Vec<LocalVariable>,
    cursor_names: Vec<(String, usize)>,
    conditions: Vec<(String, HandlerCondition)>,
    labels: LabelStack,
    kind: ProgramKind,
    has_return: bool,
}

impl ProgramScope {
    fn declare(&mut self, column: &Arc<ColumnDef>) -> usize {
        let slot = self.variables.len();
        self.variables.push(column.clone());
        self.locals.push(LocalVariable { name: column.name.clone(), slot, column: column.clone() });
        slot
    }
    fn resolve_local(&self, name: &str) -> SqlResult<usize> {
        let found = self.locals.iter().rev().find(|local| local.name.eq_ignore_ascii_case(name));
        found.map(|local| local.slot).ok_or_else(|| SqlError::undeclared_variable(name))
    }
    fn sql_fragment(&self, text: impl Into<String>) -> SqlFragment {
        SqlFragment::new(text.into(), Arc::new(self.locals.clone()))
    }
}

/// Parses the body of a routine or trigger. For a trigger, `parameters` are the columns of OLD and NEW.
pub fn parse_program(
    text: &str,
    sql_mode: SqlMode,
    database: Option<&str>,
    parameters: &[Arc<ColumnDef>],
    kind: ProgramKind,
    charsets: Option<&CreationCharsets>,
) -> SqlResult<StoredProgram> {
    let tokens = tokenize(text, sql_mode)?;
    let mut parser = Parser::new(text, sql_mode, &tokens);
    let mut scope = ProgramScope {
        kind,
        collation: charsets.and_then(|it| it.variables).unwrap_or_default(),
        ..ProgramScope::default()
    };
    for (n, parameter) in parameters.iter().enumerate() {
        let others = parameters[..n].iter().map(|other| other.name.as_str());
        check_unique_declaration(ER_SP_DUP_PARAM, "parameter", &parameter.name, others)?;
        scope.declare(parameter);
    }
    if kind == ProgramKind::Function {
        parser.reject_model_alias()?;
    }
    let body = parser.parse_program_statement(&mut scope)?;
    parser.skip_op(";");
    parser.reject_if(*parser.peek() != TokenKind::End)?;
    Ok(StoredProgram {
        body,
        variables: scope.variables,
        cursors: scope.cursors,
        database: database.map(str::to_owned),
        sql_mode,
        collation: charsets.and_then(|it| Collation::by_name(&it.connection)),
        definer: None,
        definer_roles: Vec::new(),
        definer_error: None,
        trigger_table: None,
        has_return: scope.has_return,
        returns: None,
    })
}

impl Parser<'_> {
    /// Parses semicolon-terminated statements up to one of the keywords in `ends`.
    fn parse_program_statements(
        &mut self,
        ends: &[&str],
        scope: &mut ProgramScope,
    ) -> SqlResult<Vec<ProgramStatement>> {
        let mut steps = Vec::new();
        while !self.is_any_keyword(ends) {
            steps.push(self.parse_program_statement(scope)?);
            self.expect_op(";")?;
        }
        Ok(steps)
    }

    /// Parses an optional `label:`.
    fn parse_label(&mut self) -> Option<String> {
        if !self.is_op_at(1, ":") {
            return None;
        }
        let name = self.try_identifier()?;
        self.advance();
        Some(name.to_ascii_lowercase())
    }

    /// Parses the optional label after END, which must match the opening label.
    fn parse_end_label(&mut self, label: Option<&String>) -> SqlResult<()> {
        match (!self.is_op(";")).then(|| self.try_identifier()).flatten() {
            Some(name) if label.is_none_or(|label| !label.eq_ignore_ascii_case(&name)) => {
                Err(SqlError::sp_label_mismatch(&name))
            }
            _ => Ok(()),
        }
    }

    fn parse_program_statement(&mut self, scope: &mut ProgramScope) -> SqlResult<ProgramStatement> {
        self.nested(|p| p.parse_program_statement_inner(scope))
    }

    fn parse_program_statement_inner(&mut self, scope: &mut ProgramScope) -> SqlResult<ProgramStatement> {
        let label = self.parse_label();
        if self.skip_word("BEGIN") {
            return self.parse_block(label, scope);
        }
        if self.is_any_keyword(&["LOOP", "WHILE"]) || self.is_word("REPEAT") && !self.is_op_at(1, "(") {
            scope.labels.enter(label.as_ref(), true)?;
            let step = self.parse_loop(label.clone(), scope);
            scope.labels.leave(label.as_ref());
            return step;
        }
        self.reject_if(label.is_some())?;
        if self.skip_word("IF") {
            return self.parse_if_statement(scope);
        }
        if self.skip_word("CASE") {
            return self.parse_case_statement(scope);
        }
        if let Some(word) = self.skip_any_keyword(&["LEAVE", "ITERATE"]) {
            let label = self.parse_identifier()?.to_ascii_lowercase();
            scope.labels.check_jump_target(word, &label)?;
            return Ok(if word == "LEAVE" {
                ProgramStatement::Leave(label)
            } else {
                ProgramStatement::Iterate(label)
            });
        }
        if self.skip_word("RETURN") {
            if scope.kind != ProgramKind::Function {
                return Err(SqlError::sp_badreturn());
            }
            scope.has_return = true;
            return Ok(ProgramStatement::Return(
                self.parse_expression_as_query(scope)?.assigned_to(FragmentTarget::Result),
            ));
        }
        if let Some(word) = self.skip_any_keyword(&["OPEN", "CLOSE"]) {
            let cursor = self.parse_cursor_name(scope)?;
            return Ok(if word == "OPEN" {
                ProgramStatement::Open(cursor)
            } else {
                ProgramStatement::Close(cursor)
            });
        }
        if self.skip_word("FETCH") {
            self.skip_word("NEXT");
            self.skip_word("FROM");
            let cursor = self.parse_cursor_name(scope)?;
            self.expect_word("INTO")?;
            let targets = self.parse_list(Self::parse_identifier)?;
            let slots = targets.iter().map(|name| scope.resolve_local(name)).collect::<SqlResult<_>>()?;
            return Ok(ProgramStatement::Fetch(cursor, slots));
        }
        if self.skip_word("SIGNAL") {
            return Ok(ProgramStatement::Signal(self.parse_signal(scope)?));
        }
        if self.skip_word("RESIGNAL") {
            return Ok(ProgramStatement::Resignal(if self.at_end() {
                None
            } else {
                Some(self.parse_signal(scope)?)
            }));
        }
        let start = self.start();
        let word =
            if let TokenKind::Word(word) = self.peek() { word.to_ascii_uppercase() } else { String::new() };
        if word == "SET" {
            self.reject_default_for_local(scope)?;
        }
        let statement = self.parse_any_statement()?;
        check_allowed_in_program(scope.kind, &word, &statement)?;
        let fragment = || scope.sql_fragment(&self.text[start..self.end()]);
        Ok(match statement {
            // Each assignment is a statement: it sees the earlier ones, and a handler continues after it.
            Statement::Set(items) if items.len() > 1 => {
                let body = (0..items.len())
                    .map(|at| ProgramStatement::Sql(fragment().only_assignment(at)))
                    .collect();
                ProgramStatement::Block(Block { body, ..Block::default() })
            }
            _ => ProgramStatement::Sql(fragment()),
        })
    }

    /// Rejects `SET variable = DEFAULT` for a local variable.
    fn reject_default_for_local(&mut self, scope: &ProgramScope) -> SqlResult<()> {
        let rest =
            (1..).take_while(|at| !matches!(self.peek_ahead(*at), TokenKind::End | TokenKind::Op(";")));
        let is_local = |at: &usize| {
            matches!(self.peek_ahead(*at), TokenKind::Word(name) | TokenKind::Quoted(name) if scope.resolve_local(name).is_ok())
                && self.is_op_at(at + 1, "=")
                && self.is_word_at(at + 2, "DEFAULT")
                && !self.is_op_at(at + 3, "(")
        };
        let Some(at) = rest.into_iter().find(is_local) else { return Ok(()) };
        (0..at + 2).for_each(|_| _ = self.advance());
        Err(self.unexpected())
    }

    fn parse_loop(&mut self, label: Option<String>, scope: &mut ProgramScope) -> SqlResult<ProgramStatement> {
        let word = self.skip_any_keyword(&["LOOP", "WHILE", "REPEAT"]).unwrap_or_default();
        let condition = if word == "WHILE" { Some(self.parse_condition_as_query(scope)?) } else { None };
        if condition.is_some() {
            self.expect_word("DO")?;
        }
        let body = self.parse_program_statements(&[if word == "REPEAT" { "UNTIL" } else { "END" }], scope)?;
        let until = self.parse_if_keyword("UNTIL", |p| p.parse_condition_as_query(scope))?;
        self.expect_word("END")?;
        self.expect_word(word)?;
        self.parse_end_label(label.as_ref())?;
        Ok(ProgramStatement::Loop { label, condition, body, until })
    }

    /// Parses an expression and wraps it in a SELECT for later evaluation.
    fn parse_expression_as_query(&mut self, scope: &ProgramScope) -> SqlResult<SqlFragment> {
        Ok(scope.sql_fragment(format!("SELECT {}", self.capture_source(Self::parse_expr)?)))
    }

    fn parse_condition_as_query(&mut self, scope: &ProgramScope) -> SqlResult<SqlFragment> {
        Ok(scope.sql_fragment(format!("SELECT IF({}, 1, 0)", self.capture_source(Self::parse_expr)?)))
    }

    fn parse_cursor_name(&mut self, scope: &ProgramScope) -> SqlResult<usize> {
        let name = self.parse_identifier()?;
        let found = scope.cursor_names.iter().rev().find(|(other, _)| other.eq_ignore_ascii_case(&name));
        found.map(|(_, slot)| *slot).ok_or_else(|| SqlError::sp_cursor_mismatch(&name))
    }

    fn parse_block(
        &mut self,
        label: Option<String>,
        scope: &mut ProgramScope,
    ) -> SqlResult<ProgramStatement> {
        scope.labels.enter(label.as_ref(), false)?;
        let outer_counts = (scope.locals.len(), scope.cursor_names.len(), scope.conditions.len());
        let (mut variables, mut cursors, mut handlers) =
            (Vec::new(), Vec::new(), Vec::<ConditionHandler>::new());
        while self.skip_word("DECLARE") {
            if let Some(word) = self.skip_any_keyword(&["CONTINUE", "EXIT"]) {
                let conditions = self.parse_after_keyword("HANDLER FOR", |p| {
                    p.parse_list(|p| p.parse_handler_condition(scope))
                })?;
                let has_duplicate =
                    (1..conditions.len()).any(|at| conditions[..at].contains(&conditions[at]));
                if has_duplicate
                    || handlers.iter().flat_map(|other| &other.conditions).any(|it| conditions.contains(it))
                {
                    return Err(SqlError::sp_dup_handler());
                }
                // A handler cannot use the labels of enclosing blocks and loops.
                let labels = std::mem::take(&mut scope.labels);
                let step = self.parse_program_statement(scope)?;
                scope.labels = labels;
                handlers.push(ConditionHandler { exits: word == "EXIT", conditions, step });
            } else if self.is_word_at(1, "CURSOR") {
                if !handlers.is_empty() {
                    return Err(SqlError::sp_cursor_after_handler());
                }
                let name = self.parse_identifier()?;
                let others = scope.cursor_names[outer_counts.1..].iter().map(|(other, _)| other.as_str());
                check_unique_declaration(ER_SP_DUP_CURS, "cursor", &name, others)?;
                self.skip_token().expect_word("FOR")?;
                let start = self.start();
                if !self.parse_query()?.into.is_empty() {
                    return Err(SqlError::sp_bad_cursor_select());
                }
                let slot = scope.cursors.len();
                scope.cursors.push(scope.sql_fragment(&self.text[start..self.end()]));
                scope.cursor_names.push((name, slot));
                cursors.push(slot);
            } else if !cursors.is_empty() || !handlers.is_empty() {
                return Err(SqlError::sp_varcond_after_curshndlr());
            } else if self.is_word_at(1, "CONDITION") {
                let name = self.parse_identifier()?;
                let others = scope.conditions[outer_counts.2..].iter().map(|(other, _)| other.as_str());
                check_unique_declaration(ER_SP_DUP_COND, "condition", &name, others)?;
                let condition =
                    self.skip_token().parse_after_keyword("FOR", |p| p.parse_handler_condition(scope))?;
                scope.conditions.push((name, condition));
            } else {
                let all = self.parse_list(Self::parse_identifier)?;
                let (ty, collation) = self.parse_program_type()?;
                let ty = with_collation(ty, collation.resolve_or(scope.collation)?);
                let default = self.parse_if_keyword("DEFAULT", |p| p.parse_expression_as_query(scope))?;
                let default =
                    default.map(|it| it.assigned_to(FragmentTarget::Variable(scope.variables.len())));
                let mut slots = Vec::new();
                for name in all {
                    let others = scope.locals[outer_counts.0..].iter().map(|local| local.name.as_str());
                    check_unique_declaration(ER_SP_DUP_VAR, "variable", &name, others)?;
                    slots.push(scope.declare(&Arc::new(ColumnDef::new(name, ty.clone()))));
                }
                variables.push((slots, default));
            }
            self.expect_op(";")?;
        }
        let body = self.parse_program_statements(&["END"], scope)?;
        self.skip_token().parse_end_label(label.as_ref())?;
        scope.labels.leave(label.as_ref());
        scope.locals.truncate(outer_counts.0);
        scope.cursor_names.truncate(outer_counts.1);
        scope.conditions.truncate(outer_counts.2);
        Ok(ProgramStatement::Block(Block { label, variables, cursors, handlers, body }))
    }

    fn parse_handler_condition(&mut self, scope: &ProgramScope) -> SqlResult<HandlerCondition> {
        if self.skip_word("SQLSTATE") {
            self.skip_word("VALUE");
            let state = self.parse_string()?;
            let well_formed = state.bytes().all(|b| b.is_ascii_uppercase() || b.is_ascii_digit());
            if state.len() != 5 || !well_formed || state.starts_with("00") {
                return Err(SqlError::sp_bad_sqlstate(&state));
            }
            return Ok(HandlerCondition::SqlState(state));
        }
        let (exception, warning) = (HandlerCondition::Exception, HandlerCondition::Warning);
        let kinds =
            [("SQLEXCEPTION", exception), ("SQLWARNING", warning), ("NOT FOUND", HandlerCondition::NotFound)];
        if let Some(kind) = self.skip_one_of(&kinds) {
            return Ok(kind);
        }
        if matches!(self.peek(), TokenKind::Int(_)) {
            return match u16::try_from(self.parse_unsigned()?) {
                Ok(0) => Err(SqlError::new(ER_WRONG_VALUE, "Incorrect CONDITION value: '0'")),
                code => Ok(HandlerCondition::Code(code.unwrap_or(0))),
            };
        }
        let name = self.parse_identifier()?;
        let found = scope.conditions.iter().rev().find(|(other, _)| other.eq_ignore_ascii_case(&name));
        found.map(|(_, it)| it.clone()).ok_or_else(|| SqlError::sp_cond_mismatch(&name))
    }

    fn parse_signal(&mut self, scope: &ProgramScope) -> SqlResult<Signal> {
        let state = match (!self.is_word("SET")).then(|| self.parse_handler_condition(scope)).transpose()? {
            None => None,
            Some(HandlerCondition::SqlState(state)) => Some(state),
            Some(_) => return Err(SqlError::signal_bad_condition_type()),
        };
        let mut items: Vec<(&str, SqlFragment)> = Vec::new();
        self.parse_list_if_keyword("SET", |p| {
            let item = p.expect_any_keyword(&CONDITION_ITEMS[..12])?;
            if items.iter().any(|(other, _)| *other == item) {
                return Err(SqlError::dup_signal_set(item));
            }
            p.expect_op("=")?;
            items.push((
                item,
                scope.sql_fragment(format!(
                    "SELECT {}",
                    p.capture_source(Self::parse_literal_variable_or_name)?
                )),
            ));
            Ok(())
        })?;
        Ok(Signal { state, items })
    }

    fn parse_if_statement(&mut self, scope: &mut ProgramScope) -> SqlResult<ProgramStatement> {
        let mut arms = Vec::new();
        while arms.is_empty() || self.skip_word("ELSEIF") {
            let condition = self.parse_condition_as_query(scope)?;
            self.expect_word("THEN")?;
            arms.push((condition, self.parse_program_statements(&["ELSEIF", "ELSE", "END"], scope)?));
        }
        let otherwise = self.parse_if_keyword("ELSE", |p| p.parse_program_statements(&["END"], scope))?;
        self.expect_word("END IF")?;
        Ok(ProgramStatement::If(arms, otherwise))
    }

    fn parse_case_statement(&mut self, scope: &mut ProgramScope) -> SqlResult<ProgramStatement> {
        let operand = if self.is_word("WHEN") { None } else { Some(self.capture_source(Self::parse_expr)?) };
        let (mut arms, mut tests) = (Vec::new(), Vec::new());
        while self.skip_word("WHEN") {
            tests.push(format!("WHEN ({}) THEN {}", self.capture_source(Self::parse_expr)?, arms.len()));
            self.expect_word("THEN")?;
            arms.push(self.parse_program_statements(&["WHEN", "ELSE", "END"], scope)?);
        }
        let otherwise = self.parse_if_keyword("ELSE", |p| p.parse_program_statements(&["END"], scope))?;
        self.expect_word("END CASE")?;
        let selector = scope
            .sql_fragment(format!("SELECT CASE {} {} END", operand.unwrap_or_default(), tests.join(" ")))
            .assigned_to(FragmentTarget::CaseStatement);
        Ok(ProgramStatement::Case { selector, arms, otherwise })
    }
}
