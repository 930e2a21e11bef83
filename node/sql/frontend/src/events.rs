//! CREATE EVENT, ALTER EVENT and DROP EVENT.

use node_sql_catalog::accounts::Who;
use node_sql_catalog::plan::{self, EventChange, EventSpec, Timing};
use node_sql_catalog::schedule::Status;
use node_sql_types::error::{SqlError, SqlResult};

use super::ast::{Expr, Statement};
use super::binder::Binder;
use super::parser::Parser;

/// When an event is to run.
#[derive(Clone, Debug)]
pub(crate) enum When {
    At(Expr),
    Every { amount: Expr, unit: String, starts: Option<Expr>, ends: Option<Expr> },
}

impl Parser<'_> {
    /// What follows CREATE EVENT, or ALTER EVENT.
    pub(super) fn event(&mut self, create: bool, definer: Option<Who>) -> SqlResult<Statement> {
        let if_not_exists = create && self.skip_word("IF NOT EXISTS");
        let mut event = Box::new(EventSpec { name: self.table_name()?, ..EventSpec::default() });
        let (mut when, begin) = (None, self.start());
        if create || self.is_word_at(1, "SCHEDULE") {
            when = Some(self.following("ON SCHEDULE", Self::schedule)?);
        }
        if self.skip_word("ON COMPLETION") {
            event.preserve = Some(!self.skip_word("NOT"));
            self.expect_word("PRESERVE")?;
        }
        if !create && self.skip_word("RENAME TO") {
            event.rename = Some(self.table_name()?);
        }
        event.status = self.one_of(&[
            ("ENABLE", Status::Enabled),
            ("DISABLE ON SLAVE", Status::Elsewhere),
            ("DISABLE ON REPLICA", Status::Elsewhere),
            ("DISABLE", Status::Disabled),
        ]);
        event.comment = self.after("COMMENT", Self::comment)?;
        if create || self.is_word("DO") {
            self.expect_word("DO")?;
            event.body = Some(self.rest_of_text()).filter(|body| !body.is_empty());
            self.refuse_if(event.body.is_none())?;
        }
        self.refuse_if(self.start() == begin)?;
        Ok(Statement::Event { event, create: create.then_some(if_not_exists), when, definer })
    }

    fn schedule(&mut self) -> SqlResult<When> {
        if self.skip_word("AT") {
            return Ok(When::At(self.expr()?));
        }
        let (amount, unit) = (self.following("EVERY", Self::expr)?, self.unit()?);
        if unit.contains("MICROSECOND") {
            return Err(SqlError::unsupported("MICROSECOND"));
        }
        let starts = self.after("STARTS", Self::expr)?;
        Ok(When::Every { amount, unit, starts, ends: self.after("ENDS", Self::expr)? })
    }
}

impl Binder<'_> {
    pub(super) fn event(
        &mut self,
        mut event: EventSpec,
        create: Option<bool>,
        when: Option<When>,
        definer: Option<Who>,
    ) -> SqlResult<plan::Statement> {
        for name in [&mut event.name].into_iter().chain(&mut event.rename) {
            self.settle(&mut name.database)?;
            self.known_database(&name.database)?;
        }
        let sql_mode = self.ctx.session.variables.sql_mode();
        if let Some(body) = &event.body {
            super::parse_program(body, sql_mode, None, &[], super::ProgramKind::Procedure)?;
        }
        let timing = match when {
            None => None,
            Some(When::At(at)) => Some(Timing::At(self.value_query(&at)?)),
            Some(When::Every { amount, unit, starts, ends }) => Some(Timing::Every {
                amount: self.value_query(&amount)?,
                unit,
                starts: starts.map(|it| self.value_query(&it)).transpose()?,
                ends: ends.map(|it| self.value_query(&it)).transpose()?,
            }),
        };
        self.cacheable = false;
        let (made_with, definer) = (self.made_with(&event.name.database)?, self.definer_of(definer)?);
        let event = EventSpec { made_with, definer, sql_mode: sql_mode.to_owned(), ..event };
        Ok(plan::Statement::Event(Box::new(EventChange { create, timing, event })))
    }
}
