//! Definitions of scheduled events (CREATE EVENT), and the computation of their run times.

use node_sql_types::interval::{Interval, add_intervals, parse_interval};
use node_sql_types::schema::programs::{CreationCharsets, EventStatus, Schedule};
use node_sql_types::temporal::DateTime;
use node_sql_types::time_zone::SqlTimeZone;
use serde::{Deserialize, Serialize};

/// A run of a recurring event is skipped if it is overdue by more than this many seconds.
const MAX_LATENESS_SECS: i64 = 60;

/// A scheduled event, as defined by CREATE EVENT.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventDef {
    pub database: String,
    pub name: String,
    /// The definer, as `user@host`.
    pub definer: String,
    pub body: String,
    /// The `sql_mode` when the event was created.
    pub sql_mode: String,
    pub zone: String,
    pub schedule: Schedule,
    /// ON COMPLETION PRESERVE.
    pub preserve: bool,
    pub status: EventStatus,
    pub comment: String,
    /// Unix time in microseconds.
    pub created: i64,
    pub altered: i64,
    #[serde(default)]
    #[serde(rename = "made_with")]
    pub creation_context: CreationCharsets,
}

impl EventDef {
    fn interval(&self) -> Option<Interval> {
        match &self.schedule {
            Schedule::Every { amount, unit, .. } => parse_interval(amount, unit),
            Schedule::Once(_) => None,
        }
    }

    /// Formats a Unix time in the event's time zone.
    pub fn format_local_time(&self, seconds: i64) -> String {
        let zone = SqlTimeZone::by_name(&self.zone).unwrap_or_default();
        zone.utc_to_local(DateTime::from_micros(seconds.saturating_mul(1_000_000))).format(0)
    }
    /// Returns the interval value of a recurring event, quoted if its unit is composite.
    pub fn interval_value_sql(&self) -> Option<String> {
        match &self.schedule {
            Schedule::Every { amount, unit, .. } if unit.contains('_') => Some(format!("'{amount}'")),
            Schedule::Every { amount, .. } => Some(amount.clone()),
            Schedule::Once(_) => None,
        }
    }

    /// Returns the last scheduled time at or before `now` and the next one after it, where they exist.
    fn previous_and_next_run(&self, now: i64) -> (Option<i64>, Option<i64>) {
        let (starts, ends) = match &self.schedule {
            Schedule::Once(at) if *at <= now => return (Some(*at), None),
            Schedule::Once(at) => return (None, Some(*at)),
            Schedule::Every { starts, ends, .. } => (*starts, ends.unwrap_or(i64::MAX)),
        };
        let Some(span) = self.interval() else { return (None, None) };
        let zone = SqlTimeZone::by_name(&self.zone).unwrap_or_default();
        let first = zone.utc_to_local(DateTime::from_micros(starts.saturating_mul(1_000_000)));
        // Compute each run time from the start time instead of from the previous run, because months vary in
        // length.
        let nth = |count: i64| {
            let at = add_intervals(first, span, count)?;
            Some(zone.local_to_utc(at).to_micros().div_euclid(1_000_000)).filter(|at| *at <= ends)
        };
        let mut count = ((now.min(ends) - starts) / span.approximate_seconds().max(1)).max(0);
        while count > 0 && nth(count).is_none_or(|at| at > now) {
            count -= 1;
        }
        while nth(count + 1).is_some_and(|at| at <= now) {
            count += 1;
        }
        match nth(count) {
            Some(at) if at <= now => (Some(at), nth(count + 1)),
            next => (None, next),
        }
    }

    /// Returns the scheduled time for which the event should run now, if any.
    pub fn due_time(&self, now: i64) -> Option<i64> {
        let due =
            self.previous_and_next_run(now).0.filter(|due| *due >= self.altered.div_euclid(1_000_000))?;
        let in_time = matches!(self.schedule, Schedule::Once(_)) || now - due <= MAX_LATENESS_SECS;
        in_time.then_some(due)
    }

    /// Returns whether the event has no future runs.
    pub fn is_finished(&self, now: i64) -> bool {
        self.previous_and_next_run(now).1.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_sql_types::temporal::parse_datetime;

    fn at(text: &str) -> i64 {
        parse_datetime(text).expect("a time").to_micros() / 1_000_000
    }

    #[test]
    fn recurring_event_follows_the_local_calendar() {
        let event = |amount: &str, unit: &str, zone: &str, starts: &str, ends: Option<&str>| EventDef {
            database: String::new(),
            name: String::new(),
            definer: String::new(),
            body: String::new(),
            sql_mode: String::new(),
            zone: zone.to_owned(),
            schedule: Schedule::Every {
                amount: amount.to_owned(),
                unit: unit.to_owned(),
                starts: at(starts),
                ends: ends.map(at),
            },
            preserve: false,
            status: EventStatus::Enabled,
            comment: String::new(),
            created: 0,
            altered: 0,
            creation_context: CreationCharsets::default(),
        };
        for (event, now, last, next) in [
            (event("1", "MONTH", "SYSTEM", "2024-01-31", None), "2024-03-01", "2024-02-29", "2024-03-31"),
            (
                event("1", "SECOND", "SYSTEM", "2024-01-31", None),
                "2024-03-01",
                "2024-03-01",
                "2024-03-01 00:00:01",
            ),
            // Three o'clock local time, before and after a daylight saving transition.
            (
                event("1", "DAY", "Europe/Berlin", "2024-03-29 02:00:00", None),
                "2024-04-02",
                "2024-04-01 01:00:00",
                "2024-04-02 01:00:00",
            ),
            (
                event("1:30", "MINUTE_SECOND", "SYSTEM", "2024-01-01", None),
                "2024-01-01 00:04:00",
                "2024-01-01 00:03:00",
                "2024-01-01 00:04:30",
            ),
        ] {
            assert_eq!(event.previous_and_next_run(at(now)), (Some(at(last)), Some(at(next))), "{event:?}");
        }
        let ending = event("1", "DAY", "SYSTEM", "2024-01-01", Some("2024-01-03"));
        assert_eq!(ending.previous_and_next_run(at("2024-05-01")), (Some(at("2024-01-03")), None));
        assert_eq!(ending.previous_and_next_run(at("2023-05-01")), (None, Some(at("2024-01-01"))));
        assert!(ending.is_finished(at("2024-01-03")) && !ending.is_finished(at("2024-01-02")));
        assert_eq!(ending.due_time(at("2024-05-01")), None);
    }
}
