//! Session support for scheduled events: evaluating their schedules and running their bodies.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use node_error_codes::{
    ER_EVENT_ENDS_BEFORE_STARTS, ER_EVENT_INTERVAL_NOT_POSITIVE_OR_TOO_BIG, ER_WRONG_VALUE,
};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionKind;
use node_sql_catalog::plan::{Ddl, EventChange, Query, ScheduleSpec};
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_parser::ast::EventSpec;
use node_sql_parser::parse_program;
use node_sql_parser::program_rules::ProgramKind;
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::interval::parse_interval;
use node_sql_types::literals::quote_string;
use node_sql_types::schema::programs::Schedule;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::parse_datetime;
use node_store_api::row_store::RowStore;

use super::call::DiscardSink;
use super::{ResultSink, Session, SessionManager};
use crate::connection::BindValues;
use crate::replication::deployment::Deployment;
use crate::schema::SchemaView;

/// The next connection id for an event session. Client connections have smaller ids.
static NEXT_EVENT_CONNECTION_ID: AtomicU64 = AtomicU64::new(1 << 32);

impl SessionManager {
    /// Returns the row store and catalog for the scheduler, if events should run on this instance.
    pub(crate) fn scheduler_context(&self) -> Option<(Arc<dyn RowStore>, SchemaView)> {
        let on = self.instance.variables.get("event_scheduler").ok()?.display()? == "ON";
        let is_suspended = |it: Deployment| it.follows_blue() || !it.accepts_writes();
        let runs = on
            && self.store.is_writable()
            && !Deployment::load(&*self.store, &self.instance).ok()?.is_some_and(is_suspended);
        runs.then(|| (self.store.clone(), self.schema.catalog_view_for_login()))
    }

    /// Opens a session as the event's definer.
    pub(crate) fn open_event_session(&self, event: &EventDef) -> SqlResult<Session> {
        let definer = AccountName::from_definer(&event.definer);
        let accounts = self.schema.catalog_view_for_login().accounts()?;
        let Some(account) = accounts.get(&definer).cloned() else {
            return Err(SqlError::unknown_definer(definer.grantee()));
        };
        let mut session = self.create_session(
            SessionKind::Event,
            NEXT_EVENT_CONNECTION_ID.fetch_add(1, Ordering::Relaxed),
            &definer.user,
            &definer.host,
            account,
        )?;
        if !session.privileges()?.on_database(&event.database).contains(Privileges::EVENT) {
            return Err(SqlError::database_denied(definer.grantee(), &event.database));
        }
        session.use_database(&event.database)?;
        session.activity = Some(self.background.clients.register(&session));
        let set = format!(
            "SET sql_mode = {}, time_zone = {}",
            quote_string(&event.sql_mode),
            quote_string(&event.zone)
        );
        session.query(&set, false, &mut DiscardSink)?;
        Ok(session)
    }
}

impl Session {
    /// Runs the body of an event.
    pub(crate) fn run_event(&mut self, event: &EventDef) -> SqlResult<()> {
        self.set_statement_time();
        let database = Some(event.database.as_str());
        let program = parse_program(
            &event.body,
            SqlMode::from_stored(&event.sql_mode).with_version(self.context.instance.variables.version),
            database,
            &[],
            ProgramKind::Procedure,
            Some(&event.creation_context),
        )?;
        self.run_program(&program, &mut DiscardSink)
    }

    /// Executes CREATE EVENT or ALTER EVENT.
    pub(super) fn change_event(
        &mut self,
        change: &EventChange,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let schedule =
            change.timing.as_ref().map(|timing| self.evaluate_schedule(timing, values)).transpose()?;
        let zone = self.context.session.lock().variables.get("time_zone")?.display().unwrap_or_default();
        let mut event = Box::new(EventSpec { zone, schedule, ..change.event.clone() });
        self.adapt_replicated_event(&mut event, change.create.is_some())?;
        let ddl = match change.create {
            Some(if_not_exists) => Ddl::CreateEvent { event, if_not_exists },
            None => Ddl::AlterEvent(event),
        };
        self.execute_ddl(&ddl, values, sink)
    }

    fn evaluate_schedule(&mut self, timing: &ScheduleSpec, values: BindValues<'_>) -> SqlResult<Schedule> {
        let (starts, ends) = match timing {
            ScheduleSpec::At(at) => return Ok(Schedule::Once(self.evaluate_time("AT", at, values)?)),
            ScheduleSpec::Every { starts, ends, .. } => (starts, ends),
        };
        let ScheduleSpec::Every { amount, unit, .. } = timing else {
            return Err(SqlError::internal("a recurring event has no interval"));
        };
        let amount = self.query_scalar(amount, values)?.display();
        let Some(amount) = amount else {
            return Err(SqlError::new(ER_WRONG_VALUE, "Incorrect INTERVAL value: 'NULL'"));
        };
        if parse_interval(&amount, unit).is_none_or(|span| span.approximate_seconds() <= 0) {
            return Err(SqlError::new(
                ER_EVENT_INTERVAL_NOT_POSITIVE_OR_TOO_BIG,
                "INTERVAL is either not positive or too big",
            ));
        }
        let now = self.context.session.lock().statement.start_micros.div_euclid(1_000_000);
        let starts = starts.as_ref().map_or(Ok(now), |it| self.evaluate_time("STARTS", it, values))?;
        let ends = ends.as_ref().map(|it| self.evaluate_time("ENDS", it, values)).transpose()?;
        if ends.is_some_and(|ends| ends < starts) {
            return Err(SqlError::new(
                ER_EVENT_ENDS_BEFORE_STARTS,
                "ENDS is either invalid or before STARTS",
            ));
        }
        Ok(Schedule::Every { amount, unit: unit.clone(), starts, ends })
    }

    /// Evaluates a time expression to seconds since the Unix epoch.
    pub(super) fn evaluate_time(
        &mut self,
        clause: &str,
        value: &Query,
        values: BindValues<'_>,
    ) -> SqlResult<i64> {
        let text = self.query_scalar(value, values)?.display().unwrap_or_else(|| "NULL".to_owned());
        let Some(local) = parse_datetime(&text) else {
            return Err(SqlError::new(ER_WRONG_VALUE, format!("Incorrect {clause} value: '{text}'")));
        };
        let zone = self.context.session.lock().variables.zone();
        Ok(zone.local_to_utc(local).to_micros().div_euclid(1_000_000))
    }
}
