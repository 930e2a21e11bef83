//! Time zones: fixed UTC offsets and named zones.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::{LazyLock, OnceLock};

use jiff::Timestamp;
use jiff::civil;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone, TimeZoneDatabase};
use node_locks::RwLock;

use crate::temporal::{DateTime, parse_datetime};

/// A cache of the named time zones that have been used. They are never evicted, because only a few hundred
/// exist.
static ZONE_CACHE: LazyLock<RwLock<HashMap<String, &'static TimeZone>>> = LazyLock::new(RwLock::default);
/// The bundled time zone database, so that results do not depend on the host.
static TZ_DATABASE: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// The zone that `SYSTEM` stands for in this process, if it is not UTC.
static SYSTEM_ZONE: OnceLock<TimeZone> = OnceLock::new();

/// Makes `SYSTEM` stand for the zone that a value of the `TZ` environment variable describes. Only the first
/// zone other than UTC that a process sets takes effect. Returns false if the value describes no zone.
pub fn set_system_zone(tz: &str) -> bool {
    let Some(zone) = parse_tz_variable(tz) else { return false };
    // UTC keeps the representation with which TIMESTAMP values need no conversion.
    if zone != TimeZone::UTC {
        SYSTEM_ZONE.get_or_init(|| zone);
    }
    true
}

/// Parses a zone name, the path of a zone file, or a POSIX rule such as `JST-9`.
fn parse_tz_variable(tz: &str) -> Option<TimeZone> {
    let tz = tz.strip_prefix(':').unwrap_or(tz);
    let name = tz.rsplit_once("/zoneinfo/").map_or(tz, |(_, name)| name);
    if ["", "UTC", "UTC0", "Etc/UTC"].contains(&name) {
        return Some(TimeZone::UTC);
    }
    let from_file = || {
        let path = std::path::Path::new(tz);
        let data = (path.is_absolute() && path.is_file()).then(|| std::fs::read(path).ok())??;
        TimeZone::tzif(tz, &data).ok()
    };
    TZ_DATABASE.get(name).ok().or_else(from_file).or_else(|| TimeZone::posix(tz).ok())
}

/// A value of `@@time_zone`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlTimeZone {
    /// A fixed offset, in seconds east of UTC.
    Fixed(i32),
    Named(&'static TimeZone),
}

impl Default for SqlTimeZone {
    fn default() -> Self {
        Self::UTC
    }
}

impl SqlTimeZone {
    pub const UTC: Self = Self::Fixed(0);

    /// Returns the zone that `SYSTEM` stands for: UTC, unless [`set_system_zone`] has chosen another.
    pub fn system() -> Self {
        SYSTEM_ZONE.get().map_or(Self::UTC, Self::Named)
    }

    /// Returns whether the zone has rules, which may repeat an hour.
    pub fn is_named(self) -> bool {
        matches!(self, Self::Named(_))
    }

    /// Returns the abbreviation that is in use now, such as `CEST`.
    pub fn current_abbreviation(self) -> String {
        match self {
            Self::Fixed(0) => "UTC".to_owned(),
            Self::Fixed(seconds) => Offset::from_seconds(seconds).unwrap_or(Offset::UTC).to_string(),
            Self::Named(zone) => zone.to_offset_info(Timestamp::now()).abbreviation().to_owned(),
        }
    }

    /// Parses `SYSTEM`, an offset such as `+02:00`, or a name such as `Europe/Berlin`. Returns
    /// `None` if it is unknown.
    pub fn by_name(name: &str) -> Option<Self> {
        if name.eq_ignore_ascii_case("SYSTEM") {
            return Some(Self::system());
        }
        if ["UTC", "Etc/UTC"].iter().any(|utc| name.eq_ignore_ascii_case(utc)) {
            return Some(Self::UTC);
        }
        let (sign, rest) = match name.split_at_checked(1)? {
            ("+", rest) => (1, rest),
            ("-", rest) => (-1, rest),
            _ => return Self::load_named(name),
        };
        let (hours, minutes) = rest.split_once(':')?;
        let (hours, minutes): (i32, i32) = (hours.parse().ok()?, minutes.parse().ok()?);
        let seconds = sign * (hours * 3600 + minutes * 60);
        let valid = (0..=59).contains(&minutes) && (-50_340..=50_400).contains(&seconds) && hours >= 0;
        valid.then_some(Self::Fixed(seconds))
    }

    /// Returns the names of all zones in the time zone database.
    pub fn names() -> Vec<String> {
        TZ_DATABASE.available().map(|name| name.to_string()).collect()
    }

    fn load_named(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        if let Some(cached) = ZONE_CACHE.read().get(&name) {
            return Some(Self::Named(cached));
        }
        let zone = TZ_DATABASE.get(&name).ok()?;
        Some(Self::Named(ZONE_CACHE.write().entry(name).or_insert_with(|| Box::leak(Box::new(zone)))))
    }

    pub fn utc_to_local(self, at: DateTime) -> DateTime {
        match self {
            Self::Fixed(seconds) => at.add_seconds(seconds),
            Self::Named(zone) => match Timestamp::from_microsecond(at.to_micros()) {
                Ok(timestamp) => at.add_seconds(zone.to_offset(timestamp).seconds()),
                Err(_) => at,
            },
        }
    }

    /// Converts a local time to UTC. An ambiguous time resolves to its first occurrence.
    pub fn local_to_utc(self, local_time: DateTime) -> DateTime {
        self.resolve_local(local_time).0
    }

    /// If a local time occurs twice, returns when the clocks are put back and when it occurs again, in UTC.
    pub fn repetition(self, local_time: DateTime) -> Option<(DateTime, DateTime)> {
        let Self::Named(zone) = self else { return None };
        let first = Timestamp::from_microsecond(self.local_to_utc(local_time).to_micros()).ok()?;
        let change = zone.following(first).next()?;
        let (change, again) =
            (change.timestamp().as_microsecond(), local_time.add_seconds(-change.offset().seconds()));
        (again.to_micros() >= change).then(|| (DateTime::from_micros(change), again))
    }

    /// Converts a local time to UTC and returns whether that local time exists. A time in a daylight saving
    /// gap maps to the transition.
    pub fn resolve_local(self, local_time: DateTime) -> (DateTime, bool) {
        let Self::Named(zone) = self else {
            let Self::Fixed(seconds) = self else { return (local_time, true) };
            return (local_time.add_seconds(-seconds), true);
        };
        let small = |number: u32| i8::try_from(number).unwrap_or(0);
        let civil_time = civil::DateTime::new(
            i16::try_from(local_time.year).unwrap_or(0),
            small(local_time.month),
            small(local_time.day),
            small(local_time.hour),
            small(local_time.minute),
            small(local_time.second),
            i32::try_from(local_time.micros).unwrap_or(0) * 1000,
        );
        let Ok(civil_time) = civil_time else { return (local_time, true) };
        let timestamp = zone.to_ambiguous_timestamp(civil_time);
        let exists = !matches!(timestamp.offset(), AmbiguousOffset::Gap { .. });
        let Ok(timestamp) = timestamp.compatible() else { return (local_time, true) };
        let micros = timestamp.as_microsecond();
        if exists {
            return (DateTime::from_micros(micros), true);
        }
        let after = Timestamp::from_microsecond(micros + 1).ok();
        let change = after.and_then(|after| zone.preceding(after).next());
        let begins = change.map_or(micros, |change| change.timestamp().as_microsecond());
        (DateTime::from_micros(begins + i64::from(local_time.micros)), false)
    }
}

/// Converts a datetime with a UTC offset, such as `2024-01-05 10:11:12+01:00`, to the session's time zone.
/// Any other string is returned unchanged.
pub fn apply_utc_offset(text: Cow<'_, str>, session_zone: impl FnOnce() -> SqlTimeZone) -> Cow<'_, str> {
    match parse_with_offset(&text) {
        Some((at, digits)) => Cow::Owned(session_zone().utc_to_local(at).format(digits)),
        None => text,
    }
}

/// Formats a stored TIMESTAMP for an expression that may copy it: as a local time, or with a UTC offset if that local
/// time means another instant.
pub fn unambiguous_timestamp(stored: &str, fsp: u8, zone: SqlTimeZone) -> String {
    let Some(utc) = parse_datetime(stored) else { return stored.to_owned() };
    let local = zone.utc_to_local(utc);
    let is_unambiguous = matches!(zone, SqlTimeZone::Fixed(_)) || zone.local_to_utc(local) == utc;
    if is_unambiguous { local.format(fsp) } else { format!("{stored}+00:00") }
}

/// Reverses [`unambiguous_timestamp`].
pub fn stored_timestamp(text: &str, fsp: u8, zone: SqlTimeZone) -> String {
    let instant = parse_with_offset(text).map(|(utc, _)| utc);
    let utc = instant.or_else(|| parse_datetime(text).map(|local| zone.local_to_utc(local)));
    utc.map_or_else(|| text.to_owned(), |utc| utc.format(fsp))
}

pub fn has_utc_offset(text: &str) -> bool {
    parse_with_offset(text).is_some()
}

/// Marks a stored TIMESTAMP as an instant. The zero date has no offset.
pub fn with_utc_offset(stored: String) -> String {
    if stored.starts_with("0000") { stored } else { stored + "+00:00" }
}

/// Parses a datetime with a UTC offset. Returns it in UTC, with its number of fractional digits.
pub fn parse_with_offset(text: &str) -> Option<(DateTime, u8)> {
    let (datetime, offset) = text.split_at_checked(text.len().checked_sub(6)?)?;
    let shape = offset.bytes().map(|c| if c.is_ascii_digit() { b'0' } else { c });
    if !(shape.clone().eq(*b"+00:00") || shape.eq(*b"-00:00")) || offset == "-00:00" {
        return None;
    }
    // Require seconds, because otherwise the offset could be part of the time.
    let parts = datetime.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty()).count();
    if parts < 6 || !datetime.ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let digits = if parts == 6 { 0 } else { datetime.len() - datetime.rfind('.')? - 1 };
    Some((SqlTimeZone::by_name(offset)?.local_to_utc(parse_datetime(datetime)?), digits.min(6) as u8))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tz_variable_is_a_name_a_path_or_a_posix_rule() {
        let hours =
            |tz| parse_tz_variable(tz).map(|zone| zone.to_offset(Timestamp::UNIX_EPOCH).seconds() / 3600);
        for tz in ["Asia/Tokyo", ":Asia/Tokyo", "/usr/share/zoneinfo/Asia/Tokyo", "JST-9"] {
            assert_eq!(hours(tz), Some(9), "{tz}");
        }
        assert_eq!([hours(""), hours("UTC"), hours("UTC+3")], [Some(0), Some(0), Some(-3)]);
        assert_eq!([hours("Mars/Olympus"), hours("/")], [None, None]);
    }

    #[test]
    fn named_zones_apply_daylight_saving_rules() {
        let berlin = SqlTimeZone::by_name("Europe/Berlin").expect("a zone");
        let at = |text: &str| parse_datetime(text).expect("a date");
        for (utc, local) in [
            ("2024-01-15 12:00:00", "2024-01-15 13:00:00"),
            ("2024-07-15 12:00:00", "2024-07-15 14:00:00"),
            ("2024-03-31 00:59:59", "2024-03-31 01:59:59"),
            ("2024-03-31 01:00:00", "2024-03-31 03:00:00"),
        ] {
            assert_eq!(berlin.utc_to_local(at(utc)), at(local));
            assert_eq!(berlin.local_to_utc(at(local)), at(utc));
        }
        assert_eq!(berlin.local_to_utc(at("2024-10-27 02:30:00")), at("2024-10-27 00:30:00"));
        assert_eq!(berlin.resolve_local(at("2024-03-31 02:30:00")), (at("2024-03-31 01:00:00"), false));
        let repeated = (at("2024-10-27 01:00:00"), at("2024-10-27 01:30:00"));
        assert_eq!(berlin.repetition(at("2024-10-27 02:30:00")), Some(repeated));
        for once in
            ["2024-10-27 01:59:59", "2024-10-27 03:00:00", "2024-03-31 01:30:00", "2024-03-31 02:30:00"]
        {
            assert_eq!(berlin.repetition(at(once)), None, "{once}");
        }
        assert_eq!(SqlTimeZone::by_name("europe/berlin"), Some(berlin));
        assert_eq!(SqlTimeZone::by_name("Mars/Olympus"), None);
        assert_eq!(SqlTimeZone::by_name("-13:59"), Some(SqlTimeZone::Fixed(-50_340)));
        assert_eq!(SqlTimeZone::by_name("+15:00"), None);
    }
}
