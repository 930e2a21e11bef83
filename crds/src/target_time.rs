//! Parses and formats the target times of backtracks and point-in-time restores.

use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use node_api::parse_duration;

/// A target time as entered by the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetTime {
    /// A duration before now.
    Ago(Duration),
    /// An absolute time.
    At(Timestamp),
}

impl FromStr for TargetTime {
    type Err = String;
    fn from_str(text: &str) -> Result<TargetTime, String> {
        let text = text.trim();
        let utc = || text.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::UTC).ok();
        let time = text.parse().ok().or_else(|| utc().map(|time| time.timestamp()));
        time.map(TargetTime::At).or_else(|| parse_duration(text).map(TargetTime::Ago)).ok_or_else(|| {
            "must be a duration before now, such as 90s, 5m or 2h, or a UTC time, such as 2026-12-24T08:30:00Z or '2026-12-24 08:30:00'"
                .to_owned()
        })
    }
}

impl TargetTime {
    /// Returns the target time in milliseconds since the Unix epoch.
    pub fn to_unix_ms(self) -> u64 {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        match self {
            TargetTime::Ago(duration) => {
                u64::try_from(now.saturating_sub(duration).as_millis()).unwrap_or(u64::MAX)
            }
            TargetTime::At(time) => u64::try_from(time.as_millisecond()).unwrap_or(0),
        }
    }
}

/// Formats milliseconds since the Unix epoch as a UTC time that [`TargetTime`] can parse.
pub fn format_unix_ms(milliseconds: u64) -> String {
    let time = Timestamp::from_millisecond(i64::try_from(milliseconds).unwrap_or(i64::MAX));
    time.unwrap_or_default().strftime("%Y-%m-%dT%H:%M:%S%.3fZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_relative_and_absolute_times() {
        let parse_duration = |seconds| Ok(TargetTime::Ago(Duration::from_secs(seconds)));
        assert_eq!(
            ["90s", "5m", "1h30m", "2d"].map(str::parse::<TargetTime>),
            [parse_duration(90), parse_duration(300), parse_duration(5_400), parse_duration(172_800)]
        );
        let time: TargetTime = "2026-12-24T08:30:00Z".parse().expect("a time");
        assert_eq!(time.to_unix_ms(), 1_798_101_000_000);
        for same in ["2026-12-24 08:30:00", "2026-12-24T09:30:00+01:00", &format_unix_ms(time.to_unix_ms())] {
            assert_eq!(same.parse(), Ok(time), "{same}");
        }
        for wrong in ["", "5", "m", "5 m", "yesterday", "5x", "-5m", "99999999999999999999h"] {
            assert!(wrong.parse::<TargetTime>().is_err(), "{wrong}");
        }
    }
}
