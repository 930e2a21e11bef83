//! Time zones: so far ahead of UTC, or named ones with their rules.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::LazyLock;

use jiff::Timestamp;
use jiff::civil;
use jiff::tz::{AmbiguousOffset, TimeZone, TimeZoneDatabase};
use node_locks::RwLock;

use crate::temporal::{DateTime, parse_datetime};

/// Zones that somebody has named, by that name. There are some hundreds in all, so they stay.
static NAMED: LazyLock<RwLock<HashMap<String, &'static TimeZone>>> = LazyLock::new(RwLock::default);
/// The same on every machine, whatever is installed there.
static DATABASE: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// `@@time_zone`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zone {
    /// So many seconds ahead of UTC.
    Fixed(i32),
    Named(&'static TimeZone),
}

impl Default for Zone {
    fn default() -> Self {
        Self::UTC
    }
}

impl Zone {
    pub const UTC: Self = Self::Fixed(0);

    /// `SYSTEM` (which is UTC), `+02:00`, `Europe/Berlin`; `None` for what is not known.
    pub fn by_name(name: &str) -> Option<Self> {
        if ["SYSTEM", "UTC", "Etc/UTC"].iter().any(|utc| name.eq_ignore_ascii_case(utc)) {
            return Some(Self::UTC);
        }
        let (sign, rest) = match name.split_at_checked(1)? {
            ("+", rest) => (1, rest),
            ("-", rest) => (-1, rest),
            _ => return Self::with_rules(name),
        };
        let (hours, minutes) = rest.split_once(':')?;
        let (hours, minutes): (i32, i32) = (hours.parse().ok()?, minutes.parse().ok()?);
        let seconds = sign * (hours * 3600 + minutes * 60);
        let valid = (0..=59).contains(&minutes) && (-50_340..=50_400).contains(&seconds) && hours >= 0;
        valid.then_some(Self::Fixed(seconds))
    }

    /// The names of all zones with rules.
    pub fn names() -> Vec<String> {
        DATABASE.available().map(|name| name.to_string()).collect()
    }

    fn with_rules(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        if let Some(known) = NAMED.read().get(&name) {
            return Some(Self::Named(known));
        }
        let zone = DATABASE.get(&name).ok()?;
        Some(Self::Named(NAMED.write().entry(name).or_insert_with(|| Box::leak(Box::new(zone)))))
    }

    /// What clocks show there at a time of UTC.
    pub fn of_utc(self, at: DateTime) -> DateTime {
        match self {
            Self::Fixed(seconds) => at.shifted(seconds),
            Self::Named(zone) => match Timestamp::from_microsecond(at.to_micros()) {
                Ok(moment) => at.shifted(zone.to_offset(moment).seconds()),
                Err(_) => at,
            },
        }
    }

    /// When clocks show this there. Of an hour that comes twice it is the first.
    pub fn to_utc(self, local: DateTime) -> DateTime {
        self.when_shown(local).0
    }

    /// The same, and whether they do. All of an hour that is left out is when it would begin.
    pub fn when_shown(self, local: DateTime) -> (DateTime, bool) {
        let Self::Named(zone) = self else {
            let Self::Fixed(seconds) = self else { return (local, true) };
            return (local.shifted(-seconds), true);
        };
        let small = |number: u32| i8::try_from(number).unwrap_or(0);
        let shown = civil::DateTime::new(
            i16::try_from(local.year).unwrap_or(0),
            small(local.month),
            small(local.day),
            small(local.hour),
            small(local.minute),
            small(local.second),
            i32::try_from(local.micros).unwrap_or(0) * 1000,
        );
        let Ok(shown) = shown else { return (local, true) };
        let moment = zone.to_ambiguous_timestamp(shown);
        let is_shown = !matches!(moment.offset(), AmbiguousOffset::Gap { .. });
        let Ok(moment) = moment.compatible() else { return (local, true) };
        let micros = moment.as_microsecond();
        if is_shown {
            return (DateTime::from_micros(micros), true);
        }
        let after = Timestamp::from_microsecond(micros + 1).ok();
        let change = after.and_then(|after| zone.preceding(after).next());
        let begins = change.map_or(micros, |change| change.timestamp().as_microsecond());
        (DateTime::from_micros(begins + i64::from(local.micros)), false)
    }
}

/// A moment that is written with an offset, `2024-01-05 10:11:12+01:00`, as clocks show it in a session's zone. Any other
/// text stays as it is.
pub fn local(text: Cow<'_, str>, own: impl FnOnce() -> Zone) -> Cow<'_, str> {
    match moment(&text) {
        Some((at, digits)) => Cow::Owned(own().of_utc(at).text(digits)),
        None => text,
    }
}

/// When that is in UTC, and how many digits its seconds have.
fn moment(text: &str) -> Option<(DateTime, u8)> {
    let (shown, offset) = text.split_at_checked(text.len().checked_sub(6)?)?;
    let form = offset.bytes().map(|c| if c.is_ascii_digit() { b'0' } else { c });
    if !(form.clone().eq(*b"+00:00") || form.eq(*b"-00:00")) || offset == "-00:00" {
        return None;
    }
    // Without seconds it would be a part of the time.
    let parts = shown.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty()).count();
    if parts < 6 || !shown.ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let digits = if parts == 6 { 0 } else { shown.len() - shown.rfind('.')? - 1 };
    Some((Zone::by_name(offset)?.to_utc(parse_datetime(shown)?), digits.min(6) as u8))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_zones_follow_their_rules() {
        let berlin = Zone::by_name("Europe/Berlin").expect("a zone");
        let at = |text: &str| parse_datetime(text).expect("a date");
        for (utc, local) in [
            ("2024-01-15 12:00:00", "2024-01-15 13:00:00"),
            ("2024-07-15 12:00:00", "2024-07-15 14:00:00"),
            ("2024-03-31 00:59:59", "2024-03-31 01:59:59"),
            ("2024-03-31 01:00:00", "2024-03-31 03:00:00"),
        ] {
            assert_eq!(berlin.of_utc(at(utc)), at(local));
            assert_eq!(berlin.to_utc(at(local)), at(utc));
        }
        assert_eq!(berlin.to_utc(at("2024-10-27 02:30:00")), at("2024-10-27 00:30:00"));
        assert_eq!(berlin.when_shown(at("2024-03-31 02:30:00")), (at("2024-03-31 01:00:00"), false));
        assert_eq!(Zone::by_name("europe/berlin"), Some(berlin));
        assert_eq!(Zone::by_name("Mars/Olympus"), None);
        assert_eq!(Zone::by_name("-13:59"), Some(Zone::Fixed(-50_340)));
        assert_eq!(Zone::by_name("+15:00"), None);
    }
}
