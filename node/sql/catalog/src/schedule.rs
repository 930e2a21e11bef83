//! When an event runs.

use node_sql_types::interval::{Span, later, span_of_text};
use node_sql_types::temporal::DateTime;
use node_sql_types::zone::Zone;
use serde::{Deserialize, Serialize};

use crate::catalog::MadeWith;

/// How late a recurring event may run.
const LATE_MAX: i64 = 60;

/// When an event runs, in seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Schedule {
    /// AT.
    Once(i64),
    /// EVERY `amount` `unit`, as they were written.
    Every { amount: String, unit: String, starts: i64, ends: Option<i64> },
}

/// ENABLE, DISABLE, DISABLE ON SLAVE.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    Enabled,
    Disabled,
    /// On a server that replicates it, which none is here.
    Elsewhere,
}

/// CREATE EVENT.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scheduled {
    pub database: String,
    pub name: String,
    /// Who made it: `user@host`.
    pub definer: String,
    pub body: String,
    /// The `sql_mode` and the `time_zone` that it was written with.
    pub sql_mode: String,
    pub zone: String,
    pub schedule: Schedule,
    /// ON COMPLETION PRESERVE.
    pub preserve: bool,
    pub status: Status,
    pub comment: String,
    /// Microseconds since 1970.
    pub created: i64,
    pub altered: i64,
    #[serde(default)]
    pub made_with: MadeWith,
}

impl Scheduled {
    fn span(&self) -> Option<Span> {
        match &self.schedule {
            Schedule::Every { amount, unit, .. } => span_of_text(amount, unit),
            Schedule::Once(_) => None,
        }
    }

    /// A time as clocks show it where the event was made.
    pub fn shown(&self, seconds: i64) -> String {
        let zone = Zone::by_name(&self.zone).unwrap_or_default();
        zone.of_utc(DateTime::from_micros(seconds.saturating_mul(1_000_000))).text(0)
    }
    /// How many of its unit lie between two times, as it is shown.
    pub fn amount(&self) -> Option<String> {
        match &self.schedule {
            Schedule::Every { amount, unit, .. } if unit.contains('_') => Some(format!("'{amount}'")),
            Schedule::Every { amount, .. } => Some(amount.clone()),
            Schedule::Once(_) => None,
        }
    }

    /// When it has last been due by a time, and when it is next; nothing where there is no such time.
    fn around(&self, now: i64) -> (Option<i64>, Option<i64>) {
        let (starts, ends) = match &self.schedule {
            Schedule::Once(at) if *at <= now => return (Some(*at), None),
            Schedule::Once(at) => return (None, Some(*at)),
            Schedule::Every { starts, ends, .. } => (*starts, ends.unwrap_or(i64::MAX)),
        };
        let Some(span) = self.span() else { return (None, None) };
        let zone = Zone::by_name(&self.zone).unwrap_or_default();
        let first = zone.of_utc(DateTime::from_micros(starts.saturating_mul(1_000_000)));
        // Counted from the beginning: months are of different lengths.
        let nth = |count: i64| {
            let at = later(first, span, count)?;
            Some(zone.to_utc(at).to_micros().div_euclid(1_000_000)).filter(|at| *at <= ends)
        };
        let mut count = ((now.min(ends) - starts) / span.seconds().max(1)).max(0);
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

    /// The time that it is to run for now, if there is one.
    pub fn due(&self, now: i64) -> Option<i64> {
        let due = self.around(now).0.filter(|due| *due >= self.altered.div_euclid(1_000_000))?;
        let in_time = matches!(self.schedule, Schedule::Once(_)) || now - due <= LATE_MAX;
        in_time.then_some(due)
    }

    /// Whether it never runs again.
    pub fn is_over(&self, now: i64) -> bool {
        self.around(now).1.is_none()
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
    fn a_recurring_event_keeps_to_its_calendar() {
        let event = |amount: &str, unit: &str, zone: &str, starts: &str, ends: Option<&str>| Scheduled {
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
            status: Status::Enabled,
            comment: String::new(),
            created: 0,
            altered: 0,
            made_with: MadeWith::default(),
        };
        for (event, now, last, next) in [
            (event("1", "MONTH", "SYSTEM", "2024-01-31", None), "2024-03-01", "2024-02-29", "2024-03-31"),
            (
                event("1", "SECOND", "SYSTEM", "2024-01-31", None),
                "2024-03-01",
                "2024-03-01",
                "2024-03-01 00:00:01",
            ),
            // Three o'clock there, before and after the clocks change.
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
            assert_eq!(event.around(at(now)), (Some(at(last)), Some(at(next))), "{event:?}");
        }
        let ending = event("1", "DAY", "SYSTEM", "2024-01-01", Some("2024-01-03"));
        assert_eq!(ending.around(at("2024-05-01")), (Some(at("2024-01-03")), None));
        assert_eq!(ending.around(at("2023-05-01")), (None, Some(at("2024-01-01"))));
        assert!(ending.is_over(at("2024-01-03")) && !ending.is_over(at("2024-01-02")));
        assert_eq!(ending.due(at("2024-05-01")), None);
    }
}
