//! Binding of CREATE EVENT and ALTER EVENT.

use node_sql_catalog::plan::{self, EventChange, ScheduleSpec};
use node_sql_parser::ast::{EventSchedule, EventSpec};
use node_sql_parser::parse_program;
use node_sql_parser::program_rules::ProgramKind;
use node_sql_types::accounts::AccountName;
use node_sql_types::error::SqlResult;

use crate::binder::Binder;

impl Binder<'_> {
    pub(crate) fn bind_event(
        &mut self,
        mut event: EventSpec,
        create: Option<bool>,
        schedule: Option<EventSchedule>,
        definer: Option<AccountName>,
    ) -> SqlResult<plan::Statement> {
        for name in [&mut event.name].into_iter().chain(&mut event.rename) {
            self.fill_default_database(&mut name.database)?;
            self.require_database(&name.database)?;
        }
        let sql_mode = self.ctx.session.variables.sql_mode();
        if let Some(body) = &event.body {
            parse_program(body, sql_mode, None, &[], ProgramKind::Procedure, None)?;
        }
        let timing = match schedule {
            None => None,
            Some(EventSchedule::At(at)) => Some(ScheduleSpec::At(self.plan_value_query(&at)?)),
            Some(EventSchedule::Every { amount, unit, starts, ends }) => Some(ScheduleSpec::Every {
                amount: self.plan_value_query(&amount)?,
                unit,
                starts: starts.map(|it| self.plan_value_query(&it)).transpose()?,
                ends: ends.map(|it| self.plan_value_query(&it)).transpose()?,
            }),
        };
        self.output.cacheable = false;
        let (made_with, definer) =
            (self.creation_charsets(&event.name.database)?, self.resolve_definer(definer)?);
        let event =
            EventSpec { creation_context: made_with, definer, sql_mode: sql_mode.to_string(), ..event };
        Ok(plan::Statement::Event(Box::new(EventChange { create, timing, event })))
    }
}
