//! Parsing of CREATE EVENT and ALTER EVENT.

use node_sql_types::accounts::AccountName;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_sql_types::schema::programs::EventStatus;

use super::Parser;
use super::replica_text::Rewrite;
use crate::ast::{EventSchedule, EventSpec, Statement};
use crate::identifiers::check_table_name;

impl Parser<'_> {
    fn parse_event_name(&mut self) -> SqlResult<TableName> {
        let (database, table) = self.parse_program_name()?.into_parts();
        check_table_name(&table)?;
        Ok(TableName { database, table })
    }

    /// Parses the rest of CREATE EVENT or ALTER EVENT.
    pub(super) fn parse_event(&mut self, create: bool, definer: Option<AccountName>) -> SqlResult<Statement> {
        let if_not_exists = create && self.skip_word("IF NOT EXISTS");
        let mut event = Box::new(EventSpec { name: self.parse_event_name()?, ..EventSpec::default() });
        let (mut schedule, begin) = (None, self.start());
        if create || self.is_word_at(1, "SCHEDULE") {
            self.expect_word("ON SCHEDULE")?;
            let first = self.at;
            schedule = Some(self.parse_schedule()?);
            self.rewrite_from(first, Rewrite::Schedule);
        }
        if self.skip_word("ON COMPLETION") {
            event.preserve = Some(!self.skip_word("NOT"));
            self.expect_word("PRESERVE")?;
        }
        if !create && self.skip_word("RENAME TO") {
            event.rename = Some(self.parse_event_name()?);
        }
        event.status = self.skip_one_of(&[
            ("ENABLE", EventStatus::Enabled),
            ("DISABLE ON SLAVE", EventStatus::DisabledOnReplica),
            ("DISABLE ON REPLICA", EventStatus::DisabledOnReplica),
            ("DISABLE", EventStatus::Disabled),
        ]);
        event.comment = self.parse_if_keyword("COMMENT", Self::parse_comment)?;
        if create || self.is_word("DO") {
            self.expect_word("DO")?;
            event.body = Some(self.take_remaining_text()).filter(|body| !body.is_empty());
            self.reject_if(event.body.is_none())?;
        }
        self.reject_if(self.start() == begin)?;
        Ok(Statement::Event { event, create: create.then_some(if_not_exists), schedule, definer })
    }

    fn parse_schedule(&mut self) -> SqlResult<EventSchedule> {
        if self.skip_word("AT") {
            return Ok(EventSchedule::At(self.parse_expr()?));
        }
        let (amount, unit) =
            (self.parse_after_keyword("EVERY", Self::parse_expr)?, self.parse_interval_unit()?);
        if unit.contains("MICROSECOND") {
            return Err(SqlError::unsupported("MICROSECOND"));
        }
        let starts = self.parse_if_keyword("STARTS", Self::parse_expr)?;
        Ok(EventSchedule::Every {
            amount,
            unit,
            starts,
            ends: self.parse_if_keyword("ENDS", Self::parse_expr)?,
        })
    }
}
