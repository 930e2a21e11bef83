//! Stored programs: the statements that only they have.

use std::sync::Arc;

use node_sql_catalog::catalog::ColumnDef;
use node_sql_catalog::program::{Block, Condition, Handler, Local, Piece, Program, Signal, Step};
use node_sql_types::error::{SqlError, SqlResult};

use super::lexer::{LexMode, Tok, tokens};
use super::parse_statement::CONDITION_ITEMS;
use super::parser::Parser;
use super::program_rules::{Labels, ProgramKind, check_statement, declared_once};

/// What is known while a program is parsed.
#[derive(Default)]
struct Names {
    variables: Vec<Arc<ColumnDef>>,
    cursors: Vec<Piece>,
    /// In reach, the innermost last.
    locals: Vec<Local>,
    cursor_names: Vec<(String, usize)>,
    conditions: Vec<(String, Condition)>,
    labels: Labels,
    kind: ProgramKind,
    returns: bool,
}

impl Names {
    fn declare(&mut self, column: &Arc<ColumnDef>) -> usize {
        let place = self.variables.len();
        self.variables.push(column.clone());
        self.locals.push(Local { name: column.name.clone(), place, column: column.clone() });
        place
    }
    fn local(&self, name: &str) -> SqlResult<usize> {
        let found = self.locals.iter().rev().find(|local| local.name.eq_ignore_ascii_case(name));
        found.map(|local| local.place).ok_or_else(|| SqlError::undeclared(name))
    }
    fn piece(&self, text: impl Into<String>) -> Piece {
        Piece::new(text.into(), Arc::new(self.locals.clone()))
    }
}

/// Parses the body of a routine with its parameters, or of a trigger, to which the columns of OLD and NEW are such.
pub fn parse_program(
    text: &str,
    sql_mode: &str,
    database: Option<&str>,
    parameters: &[Arc<ColumnDef>],
    kind: ProgramKind,
) -> SqlResult<Program> {
    let mode = LexMode::of(sql_mode);
    let tokens = tokens(text, mode)?;
    let mut parser = Parser::new(text, mode, &tokens);
    let mut names = Names { kind, ..Names::default() };
    for (n, parameter) in parameters.iter().enumerate() {
        let others = parameters[..n].iter().map(|other| other.name.as_str());
        declared_once(1330, "parameter", &parameter.name, others)?;
        names.declare(parameter);
    }
    let body = parser.program_step(&mut names)?;
    parser.skip_op(";");
    parser.refuse_if(*parser.peek() != Tok::End)?;
    Ok(Program {
        body,
        variables: names.variables,
        cursors: names.cursors,
        database: database.map(str::to_owned),
        sql_mode: sql_mode.to_owned(),
        definer: None,
        definer_roles: Vec::new(),
        refusal: None,
        trigger_table: None,
        returns: names.returns,
    })
}

impl Parser<'_> {
    /// Statements up to one of the words, each with its semicolon.
    fn program_steps(&mut self, ends: &[&str], names: &mut Names) -> SqlResult<Vec<Step>> {
        let mut steps = Vec::new();
        while !self.is_any(ends) {
            steps.push(self.program_step(names)?);
            self.expect_op(";")?;
        }
        Ok(steps)
    }

    /// `label:`, if there is one.
    fn label(&mut self) -> Option<String> {
        if !self.is_op_at(1, ":") {
            return None;
        }
        let name = self.try_identifier()?;
        self.advance();
        Some(name.to_ascii_lowercase())
    }

    /// The label again, behind END.
    fn end_label(&mut self, label: Option<&String>) -> SqlResult<()> {
        match (!self.is_op(";")).then(|| self.try_identifier()).flatten() {
            Some(name) if label.is_none_or(|label| !label.eq_ignore_ascii_case(&name)) => {
                Err(SqlError::sp_label_mismatch(&name))
            }
            _ => Ok(()),
        }
    }

    fn program_step(&mut self, names: &mut Names) -> SqlResult<Step> {
        self.nested(|p| p.program_step_inside(names))
    }

    fn program_step_inside(&mut self, names: &mut Names) -> SqlResult<Step> {
        let label = self.label();
        if self.skip_word("BEGIN") {
            return self.program_block(label, names);
        }
        if self.is_any(&["LOOP", "WHILE"]) || self.is_word("REPEAT") && !self.is_op_at(1, "(") {
            names.labels.enter(label.as_ref(), true)?;
            let step = self.program_loop(label.clone(), names);
            names.labels.leave(label.as_ref());
            return step;
        }
        self.refuse_if(label.is_some())?;
        if self.skip_word("IF") {
            return self.program_if(names);
        }
        if self.skip_word("CASE") {
            return self.program_case(names);
        }
        if let Some(word) = self.skip_any(&["LEAVE", "ITERATE"]) {
            let label = self.identifier()?.to_ascii_lowercase();
            names.labels.check(word, &label)?;
            return Ok(if word == "LEAVE" { Step::Leave(label) } else { Step::Iterate(label) });
        }
        if self.skip_word("RETURN") {
            if names.kind != ProgramKind::Function {
                return Err(SqlError::sp_badreturn());
            }
            names.returns = true;
            return Ok(Step::Return(self.expression_piece(names)?));
        }
        if let Some(word) = self.skip_any(&["OPEN", "CLOSE"]) {
            let cursor = self.cursor(names)?;
            return Ok(if word == "OPEN" { Step::Open(cursor) } else { Step::Close(cursor) });
        }
        if self.skip_word("FETCH") {
            self.skip_word("NEXT");
            self.skip_word("FROM");
            let cursor = self.cursor(names)?;
            self.expect_word("INTO")?;
            let targets = self.list(Self::identifier)?;
            let places = targets.iter().map(|name| names.local(name)).collect::<SqlResult<_>>()?;
            return Ok(Step::Fetch(cursor, places));
        }
        if self.skip_word("SIGNAL") {
            return Ok(Step::Signal(self.signal(names)?));
        }
        if self.skip_word("RESIGNAL") {
            return Ok(Step::Resignal(if self.at_end() { None } else { Some(self.signal(names)?) }));
        }
        let start = self.start();
        let word = if let Tok::Word(word) = self.peek() { word.to_ascii_uppercase() } else { String::new() };
        if word == "SET" {
            self.refuse_default(names)?;
        }
        let statement = self.statement()?;
        check_statement(names.kind, &word, &statement)?;
        Ok(Step::Sql(names.piece(&self.text[start..self.end()])))
    }

    /// A variable of a program has no DEFAULT that SET could give it.
    fn refuse_default(&mut self, names: &Names) -> SqlResult<()> {
        let rest = (1..).take_while(|at| !matches!(self.peek_ahead(*at), Tok::End | Tok::Op(";")));
        let is_local = |at: &usize| {
            matches!(self.peek_ahead(*at), Tok::Word(name) | Tok::Quoted(name) if names.local(name).is_ok())
                && self.is_op_at(at + 1, "=")
                && self.is_word_at(at + 2, "DEFAULT")
                && !self.is_op_at(at + 3, "(")
        };
        let Some(at) = rest.into_iter().find(is_local) else { return Ok(()) };
        (0..at + 2).for_each(|_| _ = self.advance());
        Err(self.unexpected())
    }

    fn program_loop(&mut self, label: Option<String>, names: &mut Names) -> SqlResult<Step> {
        let word = self.skip_any(&["LOOP", "WHILE", "REPEAT"]).unwrap_or_default();
        let condition = if word == "WHILE" { Some(self.expression_piece(names)?) } else { None };
        if condition.is_some() {
            self.expect_word("DO")?;
        }
        let body = self.program_steps(&[if word == "REPEAT" { "UNTIL" } else { "END" }], names)?;
        let until = self.after("UNTIL", |p| p.expression_piece(names))?;
        self.expect_word("END")?;
        self.expect_word(word)?;
        self.end_label(label.as_ref())?;
        Ok(Step::Loop { label, condition, body, until })
    }

    /// An expression as a query of its own.
    fn expression_piece(&mut self, names: &Names) -> SqlResult<Piece> {
        Ok(names.piece(format!("SELECT {}", self.written(Self::expr)?)))
    }

    fn cursor(&mut self, names: &Names) -> SqlResult<usize> {
        let name = self.identifier()?;
        let found = names.cursor_names.iter().rev().find(|(other, _)| other.eq_ignore_ascii_case(&name));
        found.map(|(_, place)| *place).ok_or_else(|| SqlError::sp_cursor_mismatch(&name))
    }

    fn program_block(&mut self, label: Option<String>, names: &mut Names) -> SqlResult<Step> {
        names.labels.enter(label.as_ref(), false)?;
        let reach = (names.locals.len(), names.cursor_names.len(), names.conditions.len());
        let (mut variables, mut cursors, mut handlers) = (Vec::new(), Vec::new(), Vec::<Handler>::new());
        while self.skip_word("DECLARE") {
            if let Some(word) = self.skip_any(&["CONTINUE", "EXIT"]) {
                let conditions = self.following("HANDLER FOR", |p| p.list(|p| p.condition(names)))?;
                let twice = (1..conditions.len()).any(|at| conditions[..at].contains(&conditions[at]));
                if twice
                    || handlers.iter().flat_map(|other| &other.conditions).any(|it| conditions.contains(it))
                {
                    return Err(SqlError::sp_dup_handler());
                }
                // It may leave no loop around the block.
                let labels = std::mem::take(&mut names.labels);
                let step = self.program_step(names)?;
                names.labels = labels;
                handlers.push(Handler { exits: word == "EXIT", conditions, step });
            } else if self.is_word_at(1, "CURSOR") {
                if !handlers.is_empty() {
                    return Err(SqlError::sp_cursor_after_handler());
                }
                let name = self.identifier()?;
                let others = names.cursor_names[reach.1..].iter().map(|(other, _)| other.as_str());
                declared_once(1333, "cursor", &name, others)?;
                self.behind().expect_word("FOR")?;
                let start = self.start();
                if !self.query()?.into.is_empty() {
                    return Err(SqlError::sp_bad_cursor_select());
                }
                let place = names.cursors.len();
                names.cursors.push(names.piece(&self.text[start..self.end()]));
                names.cursor_names.push((name, place));
                cursors.push(place);
            } else if !cursors.is_empty() || !handlers.is_empty() {
                return Err(SqlError::sp_varcond_after_curshndlr());
            } else if self.is_word_at(1, "CONDITION") {
                let name = self.identifier()?;
                let others = names.conditions[reach.2..].iter().map(|(other, _)| other.as_str());
                declared_once(1332, "condition", &name, others)?;
                let condition = self.behind().following("FOR", |p| p.condition(names))?;
                names.conditions.push((name, condition));
            } else {
                let all = self.list(Self::identifier)?;
                let ty = self.program_type()?;
                let default = self.after("DEFAULT", |p| p.expression_piece(names))?;
                let mut places = Vec::new();
                for name in all {
                    let others = names.locals[reach.0..].iter().map(|local| local.name.as_str());
                    declared_once(1331, "variable", &name, others)?;
                    places.push(names.declare(&Arc::new(ColumnDef::new(name, ty.clone()))));
                }
                variables.push((places, default));
            }
            self.expect_op(";")?;
        }
        let body = self.program_steps(&["END"], names)?;
        self.behind().end_label(label.as_ref())?;
        names.labels.leave(label.as_ref());
        names.locals.truncate(reach.0);
        names.cursor_names.truncate(reach.1);
        names.conditions.truncate(reach.2);
        Ok(Step::Block(Block { label, variables, cursors, handlers, body }))
    }

    fn condition(&mut self, names: &Names) -> SqlResult<Condition> {
        if self.skip_word("SQLSTATE") {
            self.skip_word("VALUE");
            let state = self.string()?;
            let well_formed = state.bytes().all(|b| b.is_ascii_uppercase() || b.is_ascii_digit());
            if state.len() != 5 || !well_formed || state.starts_with("00") {
                return Err(SqlError::sp_bad_sqlstate(&state));
            }
            return Ok(Condition::State(state));
        }
        let (exception, warning) = (Condition::Exception, Condition::Warning);
        let kinds =
            [("SQLEXCEPTION", exception), ("SQLWARNING", warning), ("NOT FOUND", Condition::NotFound)];
        if let Some(kind) = self.one_of(&kinds) {
            return Ok(kind);
        }
        if matches!(self.peek(), Tok::Int(_)) {
            return match u16::try_from(self.unsigned()?) {
                Ok(0) => Err(SqlError::new(1525, "Incorrect CONDITION value: '0'")),
                code => Ok(Condition::Code(code.unwrap_or(0))),
            };
        }
        let name = self.identifier()?;
        let found = names.conditions.iter().rev().find(|(other, _)| other.eq_ignore_ascii_case(&name));
        found.map(|(_, it)| it.clone()).ok_or_else(|| SqlError::sp_cond_mismatch(&name))
    }

    fn signal(&mut self, names: &Names) -> SqlResult<Signal> {
        let state = match (!self.is_word("SET")).then(|| self.condition(names)).transpose()? {
            None => None,
            Some(Condition::State(state)) => Some(state),
            Some(_) => return Err(SqlError::signal_bad_condition_type()),
        };
        let mut items: Vec<(&str, Piece)> = Vec::new();
        self.list_after("SET", |p| {
            let item = p.expect_any(&CONDITION_ITEMS[..12])?;
            if items.iter().any(|(other, _)| *other == item) {
                return Err(SqlError::dup_signal_set(item));
            }
            p.expect_op("=")?;
            items.push((item, names.piece(format!("SELECT {}", p.written(Self::plain_value)?))));
            Ok(())
        })?;
        Ok(Signal { state, items })
    }

    fn program_if(&mut self, names: &mut Names) -> SqlResult<Step> {
        let mut arms = Vec::new();
        while arms.is_empty() || self.skip_word("ELSEIF") {
            let condition = self.expression_piece(names)?;
            self.expect_word("THEN")?;
            arms.push((condition, self.program_steps(&["ELSEIF", "ELSE", "END"], names)?));
        }
        let otherwise = self.after("ELSE", |p| p.program_steps(&["END"], names))?;
        self.expect_word("END IF")?;
        Ok(Step::If(arms, otherwise))
    }

    fn program_case(&mut self, names: &mut Names) -> SqlResult<Step> {
        let operand = if self.is_word("WHEN") { None } else { Some(self.written(Self::expr)?) };
        let mut arms = Vec::new();
        while self.skip_word("WHEN") {
            let when = self.written(Self::expr)?;
            let condition = names.piece(match &operand {
                Some(operand) => format!("SELECT ({operand}) = ({when})"),
                None => format!("SELECT {when}"),
            });
            self.expect_word("THEN")?;
            arms.push((condition, self.program_steps(&["WHEN", "ELSE", "END"], names)?));
        }
        let otherwise = self.after("ELSE", |p| p.program_steps(&["END"], names))?;
        self.expect_word("END CASE")?;
        Ok(Step::Case(arms, otherwise))
    }
}
