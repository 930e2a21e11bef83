//! The weekly maintenance window in which the operator may start an automatic upgrade.

const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const WEEK_MINUTES: u16 = 7 * 24 * 60;

/// A weekly time range in UTC. If its end is before its start, it wraps into the next week.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaintenanceWindow {
    /// Start of the window, in minutes since Monday 00:00.
    from: u16,
    until: u16,
}

impl MaintenanceWindow {
    /// Parses a window such as `sun:03:00-sun:04:00`.
    pub fn parse(text: &str) -> Option<MaintenanceWindow> {
        let (from, until) = text.split_once('-')?;
        Some(MaintenanceWindow { from: parse_minute_of_week(from)?, until: parse_minute_of_week(until)? })
    }

    /// Returns whether a time, in seconds since the Unix epoch, falls within the window.
    pub fn contains(&self, unix_seconds: i64) -> bool {
        // The Unix epoch was a Thursday.
        let minutes = unix_seconds.div_euclid(60) + 3 * 24 * 60;
        let now = u16::try_from(minutes.rem_euclid(i64::from(WEEK_MINUTES)))
            .expect("the minutes of a week fit in u16");
        let since = |then: u16| (now + WEEK_MINUTES - then) % WEEK_MINUTES;
        since(self.from) < (self.until + WEEK_MINUTES - self.from) % WEEK_MINUTES
    }
}

/// Parses a time such as `sun:03:00` into minutes since Monday 00:00.
fn parse_minute_of_week(text: &str) -> Option<u16> {
    let mut parts = text.split(':');
    let (day, hour, minute) = (parts.next()?, parts.next()?, parts.next()?);
    let day = u16::try_from(DAYS.iter().position(|known| *known == day)?).ok()?;
    let number = |digits: &str, limit: u16| {
        let number = (digits.len() == 2 && digits.bytes().all(|byte| byte.is_ascii_digit()))
            .then(|| digits.parse::<u16>().ok())??;
        (number < limit).then_some(number)
    };
    let (hour, minute) = (number(hour, 24)?, number(minute, 60)?);
    parts.next().is_none().then_some((day * 24 + hour) * 60 + minute)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sunday, 2026-12-27, at midnight.
    const SUNDAY: i64 = 1_798_329_600;

    #[test]
    fn window_bounds_have_minute_precision() {
        let window = MaintenanceWindow::parse("sun:03:00-sun:04:30").expect("it is a window");
        let at = |hour: i64, parse_minute_of_week: i64, second: i64| {
            window.contains(SUNDAY + (hour * 60 + parse_minute_of_week) * 60 + second)
        };
        assert_eq!(
            [at(2, 59, 59), at(3, 0, 0), at(4, 29, 59), at(4, 30, 0), at(27, 0, 0)],
            [false, true, true, false, false]
        );
    }

    #[test]
    fn window_can_wrap_into_next_week() {
        let window = MaintenanceWindow::parse("sun:23:00-mon:01:00").expect("it is a window");
        let at = |hour: i64| window.contains(SUNDAY + hour * 3600);
        assert_eq!([at(22), at(23), at(24), at(25)], [false, true, true, false]);
    }

    #[test]
    fn malformed_window_is_rejected() {
        for text in ["", "sun:03:00", "sun:24:00-mon:01:00", "sun:3:00-sun:4:00", "Sun:03:00-Sun:04:00"] {
            assert_eq!(MaintenanceWindow::parse(text), None, "{text}");
        }
    }
}
