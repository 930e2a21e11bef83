//! Events, as sessions know them: what a statement says of one, and how one runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use node_sql_catalog::accounts::{Privileges, Who};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::{Ddl, EventChange, EventSpec, Query, Timing};
use node_sql_catalog::schedule::{Schedule, Scheduled};
use node_sql_catalog::store::{Freshness, Store};
use node_sql_frontend::{ProgramKind, parse_program};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::interval::span_of_text;
use node_sql_types::literals::text;
use node_sql_types::temporal::parse_datetime;

use super::call::Silent;
use super::{ResultSink, Session, Sessions};
use crate::connection::BindValues;
use crate::schema::SchemaView;

/// Connections have smaller numbers.
static NEXT: AtomicU64 = AtomicU64::new(1 << 32);

impl Sessions {
    /// What events need, if they run here now.
    pub(crate) fn for_events(&self) -> Option<(Arc<dyn Store>, SchemaView)> {
        let on = self.instance.variables.get("event_scheduler").ok()?.display()? == "ON";
        let runs = on && self.store.writable();
        runs.then(|| (self.store.clone(), self.schema.view_at_login(Freshness::Local)))
    }

    /// A session of an event's definer.
    pub(crate) fn open_event(&self, event: &Scheduled) -> SqlResult<Session> {
        let who = Who::of_definer(&event.definer);
        let accounts = self.schema.view_at_login(Freshness::Local).accounts()?;
        let Some(account) = accounts.get(&who).cloned() else {
            return Err(SqlError::unknown_definer(who.grantee()));
        };
        let mut session = self.begin(NEXT.fetch_add(1, Ordering::Relaxed), &who.user, &who.host, account)?;
        if !session.rights()?.on_database(&event.database).has(Privileges::EVENT) {
            return Err(SqlError::database_denied(who.grantee(), &event.database));
        }
        session.use_database(&event.database)?;
        let set = format!("SET sql_mode = {}, time_zone = {}", text(&event.sql_mode), text(&event.zone));
        session.query(&set, false, &mut Silent)?;
        Ok(session)
    }
}

impl Session {
    /// Runs what an event does.
    pub(crate) fn run_event(&mut self, event: &Scheduled) -> SqlResult<()> {
        self.begin_clock();
        let database = Some(event.database.as_str());
        let program = parse_program(&event.body, &event.sql_mode, database, &[], ProgramKind::Procedure)?;
        self.run_program(&program, &mut Silent)
    }

    /// CREATE EVENT and ALTER EVENT.
    pub(super) fn change_event(
        &mut self,
        change: &EventChange,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let schedule = change.timing.as_ref().map(|timing| self.schedule(timing, values)).transpose()?;
        let zone = self.context.session.lock().variables.get("time_zone")?.display().unwrap_or_default();
        let event = Box::new(EventSpec { zone, schedule, ..change.event.clone() });
        let ddl = match change.create {
            Some(if_not_exists) => Ddl::CreateEvent { event, if_not_exists },
            None => Ddl::AlterEvent(event),
        };
        self.define(&ddl, values, sink)
    }

    fn schedule(&mut self, timing: &Timing, values: BindValues<'_>) -> SqlResult<Schedule> {
        let (starts, ends) = match timing {
            Timing::At(at) => return Ok(Schedule::Once(self.moment("AT", at, values)?)),
            Timing::Every { starts, ends, .. } => (starts, ends),
        };
        let Timing::Every { amount, unit, .. } = timing else {
            return Err(SqlError::internal("no interval"));
        };
        let amount = self.one_value(amount, values)?.display();
        let Some(amount) = amount else {
            return Err(SqlError::new(1525, "Incorrect INTERVAL value: 'NULL'"));
        };
        if span_of_text(&amount, unit).is_none_or(|span| span.seconds() <= 0) {
            return Err(SqlError::new(1542, "INTERVAL is either not positive or too big"));
        }
        let now = self.context.session.lock().statement_micros.div_euclid(1_000_000);
        let starts = starts.as_ref().map_or(Ok(now), |it| self.moment("STARTS", it, values))?;
        let ends = ends.as_ref().map(|it| self.moment("ENDS", it, values)).transpose()?;
        if ends.is_some_and(|ends| ends < starts) {
            return Err(SqlError::new(1543, "ENDS is either invalid or before STARTS"));
        }
        Ok(Schedule::Every { amount, unit: unit.clone(), starts, ends })
    }

    /// A time that a statement names, in seconds since 1970.
    fn moment(&mut self, clause: &str, value: &Query, values: BindValues<'_>) -> SqlResult<i64> {
        let text = self.one_value(value, values)?.display().unwrap_or_else(|| "NULL".to_owned());
        let Some(local) = parse_datetime(&text) else {
            return Err(SqlError::new(1525, format!("Incorrect {clause} value: '{text}'")));
        };
        let zone = self.context.session.lock().variables.zone();
        Ok(zone.to_utc(local).to_micros().div_euclid(1_000_000))
    }
}
