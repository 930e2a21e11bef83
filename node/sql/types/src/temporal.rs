//! Dates and times as MySQL reads them, in canonical text.

use crate::error::SqlError;
use crate::zone::Zone;

/// A date (of year, month and day zero: none) and a time of day, taken apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DateTime {
    pub year: u32,
    pub month: u32,
    pub day: u32,
    pub hour: u32,
    pub minute: u32,
    pub second: u32,
    pub micros: u32,
}

/// Days in a month.
pub fn days_in_month(year: u32, month: u32) -> u32 {
    match month {
        2 if year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400)) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Days since 1970-01-01 of a date of the Gregorian calendar.
pub fn days_from_civil(year: i64, month: u32, day: u32) -> i64 {
    let y = if month <= 2 { year - 1 } else { year };
    let era = y.div_euclid(400);
    let year_of_era = y.rem_euclid(400);
    let shifted = i64::from((month + 9) % 12);
    let day_of_year = (153 * shifted + 2) / 5 + i64::from(day) - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    era * 146_097 + day_of_era - 719_468
}

/// The date of a number of days since 1970-01-01.
pub fn civil_from_days(days: i64) -> (i64, u32, u32) {
    let z = days + 719_468;
    let era = z.div_euclid(146_097);
    let day_of_era = z.rem_euclid(146_097);
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted = (5 * day_of_year + 2) / 153;
    let day = (day_of_year - (153 * shifted + 2) / 5 + 1) as u32;
    let month = if shifted < 10 { shifted + 3 } else { shifted - 9 } as u32;
    (year_of_era + era * 400 + i64::from(month <= 2), month, day)
}

impl DateTime {
    /// So many seconds later.
    pub fn shifted(self, seconds: i32) -> Self {
        match seconds {
            0 => self,
            seconds => Self::from_micros(self.to_micros() + i64::from(seconds) * 1_000_000),
        }
    }
    /// Of microseconds since 1970 (UTC).
    pub fn from_micros(micros: i64) -> Self {
        let seconds = micros.div_euclid(1_000_000);
        let (year, month, day) = civil_from_days(seconds.div_euclid(86_400));
        let of_day = seconds.rem_euclid(86_400) as u32;
        Self {
            year: year.clamp(0, 9999) as u32,
            month,
            day,
            hour: of_day / 3600,
            minute: of_day / 60 % 60,
            second: of_day % 60,
            micros: micros.rem_euclid(1_000_000) as u32,
        }
    }
    /// Microseconds since 1970, the time being UTC.
    pub fn to_micros(self) -> i64 {
        let days = days_from_civil(i64::from(self.year), self.month.max(1), self.day.max(1));
        days * 86_400_000_000 + self.time_micros()
    }
    /// Microseconds since midnight.
    pub fn time_micros(self) -> i64 {
        i64::from(self.hour * 3600 + self.minute * 60 + self.second) * 1_000_000 + i64::from(self.micros)
    }
    /// True if it is a day of the calendar, not a zero date.
    pub fn is_valid(self) -> bool {
        (1..=12).contains(&self.month)
            && (1..=days_in_month(self.year, self.month)).contains(&self.day)
            && self.year <= 9999
            && self.has_valid_time()
    }
    pub fn has_valid_time(self) -> bool {
        self.hour < 24 && self.minute < 60 && self.second < 60
    }
    /// `YYYY-MM-DD`.
    pub fn date_text(self) -> String {
        format!("{:04}-{:02}-{:02}", self.year, self.month, self.day)
    }
    /// `YYYY-MM-DD HH:MM:SS[.f]`, the fraction rounded.
    pub fn text(self, fsp: u8) -> String {
        let rounded = self.round(fsp);
        let Self { hour, minute, second, micros, .. } = rounded;
        let fraction = fraction_text(micros, fsp);
        format!("{} {hour:02}:{minute:02}:{second:02}{fraction}", rounded.date_text())
    }
    /// Rounded to so many digits of a second.
    pub fn round(self, fsp: u8) -> Self {
        let unit = 10_i64.pow(6 - u32::from(fsp.min(6)));
        if unit == 1 || i64::from(self.micros) % unit == 0 || !self.is_valid() {
            return self;
        }
        Self::from_micros((self.to_micros() + unit / 2).div_euclid(unit) * unit)
    }
}

/// Nothing, or a point and so many digits.
fn fraction_text(micros: u32, fsp: u8) -> String {
    let mut text = if fsp == 0 { String::new() } else { format!(".{micros:06}") };
    text.truncate(1 + usize::from(fsp));
    text
}

pub fn two_digit_year(year: u32) -> u32 {
    if year < 70 { year + 2000 } else { year + 1900 }
}

/// Digits after a point as microseconds, rounded.
fn fraction_micros(digits: &[u8]) -> i64 {
    let six = digits.iter().copied().chain(std::iter::repeat(b'0')).take(6);
    let micros = six.fold(0, |all, digit| all * 10 + i64::from(digit - b'0'));
    micros + i64::from(digits.get(6).is_some_and(|next| *next >= b'5'))
}

/// What a text begins with, and whether more follows, which MySQL leaves out with a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Begin<T> {
    pub value: T,
    pub cut: bool,
}

impl<T> Begin<T> {
    fn of(value: T, rest: &[u8]) -> Self {
        Self { value, cut: !rest.trim_ascii().is_empty() }
    }
    /// The value, if the text is nothing else.
    pub fn whole(self) -> Option<T> {
        (!self.cut).then_some(self.value)
    }
}

fn run_of_digits(text: &[u8]) -> usize {
    text.iter().take_while(|c| c.is_ascii_digit()).count()
}

/// Which dates that are none of the calendar there may be: what `NO_ZERO_DATE` and `NO_ZERO_IN_DATE` forbid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ZeroDates {
    /// `0000-00-00`.
    pub whole: bool,
    /// Those without a month or a day.
    pub parts: bool,
}

impl ZeroDates {
    pub const ALL: Self = Self { whole: true, parts: true };

    /// What an `sql_mode` allows.
    pub fn of(sql_mode: &str) -> Self {
        let has = |name: &str| sql_mode.split(',').any(|one| one == name);
        Self { whole: !has("NO_ZERO_DATE"), parts: !has("NO_ZERO_IN_DATE") }
    }
}

/// Reads a date with or without a time: any punctuation between the parts, or digits only. None for anything
/// else, zero dates included.
pub fn parse_datetime(text: &str) -> Option<DateTime> {
    begin_of_datetime(text)?.whole()
}

/// The same for what may go on with something else.
pub fn begin_of_datetime(text: &str) -> Option<Begin<DateTime>> {
    begin_of_parts(text).filter(|parsed| parsed.value.is_valid())
}

/// A number as the digits of a date, all of them: `101` is the first of January 2000.
pub fn date_digits(number: i64) -> String {
    let width = match number {
        // There is no month 0.
        ..=100 => 0,
        101..=999_999 => 6,
        1_000_000..=99_999_999 => 8,
        100_000_000..=999_999_999_999 => 12,
        1_000_000_000_000.. => 14,
    };
    format!("{number:0width$}")
}

/// Reads a date without a month, without a day or without anything, as far as there may be such.
pub fn parse_zero_date(text: &str, allowed: ZeroDates) -> Option<DateTime> {
    if text.trim() == "0" {
        return allowed.whole.then(DateTime::default);
    }
    let parsed = begin_of_parts(text)?.whole()?;
    let DateTime { year, month, day, .. } = parsed;
    let may_be = match (year, month, day) {
        (0, 0, 0) => allowed.whole,
        (_, 0, _) | (_, _, 0) => allowed.parts && month <= 12 && day <= 31,
        _ => false,
    };
    (may_be && parsed.has_valid_time()).then_some(parsed)
}

/// Whether a text has the parts of a date, which may be none of the calendar.
pub fn has_parts(text: &str) -> bool {
    let parts = begin_of_parts(text).map(|begin| begin.value);
    parts.is_some_and(|at| at.month <= 12 && at.day <= 31 && at.has_valid_time())
}

/// Up to six numbers and a fraction, the first three of which must be there: with punctuation between them, or
/// `[YY]YYMMDD[HHMMSS]`.
fn begin_of_parts(text: &str) -> Option<Begin<DateTime>> {
    let text = text.trim_start().as_bytes();
    let run = text.iter().take_while(|c| c.is_ascii_digit() || **c == b'T').count();
    let packed = matches!(text.get(run), None | Some(b'.'));
    let long_year = matches!(run, 4 | 8 | 14..);
    let (mut parts, mut count, mut year_digits) = ([0_u32; 6], 0, 0);
    // `end` is behind the last character that says something.
    let (mut at, mut end) = (0, 0);
    while count < 6 {
        let most = match packed {
            true if count == 0 && long_year => 4,
            true => 2,
            false => usize::MAX,
        };
        let digits = run_of_digits(&text[at..]).min(most);
        if digits == 0 {
            break;
        }
        let number = std::str::from_utf8(&text[at..at + digits]).ok()?;
        parts[count] = number.parse::<u32>().ok().filter(|part| *part <= 999_999)?;
        if count == 0 {
            year_digits = if packed && !long_year { 2 } else { digits };
        }
        (at, count) = (at + digits, count + 1);
        end = at;
        if count == 6 {
            break;
        }
        if count == 3 && text.get(at) == Some(&b'T') {
            at += 1;
            continue;
        }
        while let Some(c) = text.get(at).filter(|c| c.is_ascii_punctuation() || c.is_ascii_whitespace()) {
            // Blanks are between the day and the hour only.
            if c.is_ascii_whitespace() && count != 3 {
                return None;
            }
            at += 1;
        }
        end = at;
    }
    let mut micros = 0;
    if count == 6 && text.get(at) == Some(&b'.') {
        let digits = run_of_digits(&text[at + 1..]);
        micros = fraction_micros(&text[at + 1..at + 1 + digits]);
        end = at + 1 + digits;
    }
    (count >= 3).then(|| Begin::of(datetime(parts, year_digits, micros), &text[end..]))
}

fn datetime([year, month, day, hour, minute, second]: [u32; 6], year_digits: usize, micros: i64) -> DateTime {
    let zero = [year, month, day, hour, minute, second] == [0; 6] && micros == 0;
    let year = if year_digits == 2 && !zero { two_digit_year(year) } else { year };
    let at = DateTime { year, month, day, hour, minute, second, micros: 0 };
    match u32::try_from(micros) {
        Ok(micros @ ..1_000_000) => DateTime { micros, ..at },
        // A fraction that was rounded up to a second.
        _ if at.is_valid() => DateTime::from_micros(at.to_micros() + micros),
        _ => at,
    }
}

/// What MySQL says of characters between the parts of a date that it takes, but not for ever.
pub fn odd_delimiter(text: &str, row: usize) -> Option<SqlError> {
    let bytes = text.as_bytes();
    let usual = |(at, c): (usize, u8)| bytes.get(at).is_none_or(|own| *own == c);
    let all = [(4, b'-'), (7, b'-'), (10, b' '), (13, b':'), (16, b':')].into_iter().all(usual);
    if all && bytes.last().is_some_and(u8::is_ascii_digit) {
        return None;
    }
    // Digits without punctuation may have a fraction.
    let run = run_of_digits(bytes);
    if run > 4 && bytes.get(run) == Some(&b'.') {
        return None;
    }
    let warned = |at: usize, instead: Option<char>| {
        let found = char::from(bytes[at]);
        let what = format!("Delimiter '{found}' in position {at} in datetime value '{text}' at row {row} is");
        Some(match instead {
            Some(instead) => {
                SqlError::new(4095, format!("{what} deprecated. Prefer the standard '{instead}'."))
            }
            None => SqlError::new(4096, format!("{what} superfluous and is deprecated. Please remove.")),
        })
    };
    let is_blank = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_whitespace);
    if is_blank(0) {
        return warned(0, None);
    }
    let mut at = 0;
    for wanted in ['-', '-', ' ', ':', ':'] {
        at += run_of_digits(&bytes[at..]);
        let run =
            bytes[at..].iter().take_while(|c| c.is_ascii_punctuation() || c.is_ascii_whitespace()).count();
        match bytes.get(at).copied().map(char::from) {
            Some('T') if wanted == ' ' => at += 1,
            _ if run == 0 => return None,
            Some(' ') if at + 1 == bytes.len() => return warned(at, None),
            Some(found) if found != wanted => return warned(at, Some(wanted)),
            _ if run > 1 => return warned(at + 1, None),
            _ => at += 1,
        }
    }
    at += run_of_digits(&bytes[at..]);
    if bytes.get(at) == Some(&b'.') {
        at += 1 + run_of_digits(&bytes[at + 1..]);
    }
    if is_blank(at) { warned(at, None) } else { None }
}

/// True for `0000-00-00` with or without a time.
pub fn is_zero_date(text: &str) -> bool {
    text.starts_with("0000-00-00")
}

/// A time of day or span: reads `[-][D ]HH[:MM[:SS[.f]]]`, `HHMMSS[.f]` and the time of a date with a time;
/// microseconds.
pub fn parse_time(text: &str) -> Option<i64> {
    begin_of_time(text)?.whole()
}

/// The same for what may go on with something else.
pub fn begin_of_time(text: &str) -> Option<Begin<i64>> {
    let text = text.trim_start();
    let rest = text.strip_prefix('-').unwrap_or(text);
    let negative = rest.len() < text.len();
    // A date has something else than a colon behind its year, and a blank or T before the time.
    if rest.len() >= 12
        && let Some(Begin { value, cut }) = begin_of_parts(rest).filter(|_| has_date(rest))
    {
        let zero_date = value.month == 0 || value.day == 0;
        return (value.is_valid() || (zero_date && value.has_valid_time()))
            .then(|| Begin { value: value.time_micros(), cut });
    }
    let bytes = rest.as_bytes();
    let number = |from: usize| -> Option<(i64, usize)> {
        let end = from + run_of_digits(bytes.get(from..)?);
        (end > from).then(|| (rest[from..end].parse().unwrap_or(i64::MAX), end))
    };
    let (first, mut at) = number(0)?;
    let blanks = bytes[at..].iter().take_while(|c| c.is_ascii_whitespace()).count();
    // Days, hours, minutes and seconds.
    let mut parts = [0, first / 10_000, first / 100 % 100, first % 100];
    let mut place = 2;
    if blanks > 0
        && let Some((hours, end)) = number(at + blanks)
    {
        (parts, at) = ([first, hours, 0, 0], end);
    } else if bytes.get(at) == Some(&b':') && number(at + 1).is_some() {
        parts = [0, first, 0, 0];
    } else {
        place = 4;
    }
    while place < 4
        && bytes.get(at) == Some(&b':')
        && let Some((part, end)) = number(at + 1)
    {
        parts[place] = part;
        (at, place) = (end, place + 1);
    }
    let mut micros = 0;
    if bytes.get(at) == Some(&b'.') {
        let digits = run_of_digits(&bytes[at + 1..]);
        micros = fraction_micros(&bytes[at + 1..at + 1 + digits]);
        at += 1 + digits;
    }
    let [days, hours, minutes, seconds] = parts;
    if minutes > 59 || seconds > 59 {
        return None;
    }
    // Far beyond the largest, whatever was written.
    let hours = days.saturating_mul(24).saturating_add(hours).min(1_000_000);
    let total = ((hours * 60 + minutes) * 60 + seconds) * 1_000_000 + micros;
    Some(Begin::of(if negative { -total } else { total }, &bytes[at..]))
}

/// Whether a text that a date can be read from has one before its time: `2024-01-01 10:00`, `20240101100000`.
fn has_date(text: &str) -> bool {
    let digits = run_of_digits(text.as_bytes());
    match text.as_bytes().get(digits) {
        None | Some(b'.') => digits >= 12,
        _ => text.trim_end().contains(' ') && !text[digits..].starts_with(' '),
    }
}

/// The largest TIME.
pub const MAX_TIME_MICROS: i64 = ((838 * 60 + 59) * 60 + 59) * 1_000_000;

/// `[-]HH:MM:SS[.f]` of microseconds, the fraction rounded.
pub fn time_text(micros: i64, fsp: u8) -> String {
    let unit = 10_i64.pow(6 - u32::from(fsp.min(6)));
    let magnitude = (micros.abs() + unit / 2) / unit * unit;
    let seconds = magnitude / 1_000_000;
    let sign = if micros < 0 && magnitude > 0 { "-" } else { "" };
    let fraction = fraction_text((magnitude % 1_000_000) as u32, fsp);
    format!("{sign}{:02}:{:02}:{:02}{fraction}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

/// A TIMESTAMP as a session sees it in its time zone.
pub fn in_zone(text: &str, fsp: u8, zone: Zone) -> String {
    // A zero date is one everywhere.
    parse_datetime(text).map_or_else(|| text.to_owned(), |at| zone.of_utc(at).text(fsp))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_read_in_every_form_of_mysql() {
        for (text, expected) in [
            ("2024-02-29", "2024-02-29 00:00:00"),
            ("24-1-5", "2024-01-05 00:00:00"),
            ("20240105", "2024-01-05 00:00:00"),
            ("2024-01-05 7:08:09", "2024-01-05 07:08:09"),
            ("20240105T070809", "2024-01-05 07:08:09"),
            ("20240105070809", "2024-01-05 07:08:09"),
            ("2024.01.05", "2024-01-05 00:00:00"),
            ("2024-12-31 23:59:59.6", "2025-01-01 00:00:00"),
        ] {
            assert_eq!(parse_datetime(text).map(|d| d.text(0)).as_deref(), Some(expected), "{text}");
        }
        for wrong in [
            "",
            "abc",
            "2024-02-30",
            "2024-13-01",
            "0000-00-00",
            "2024-01-01 25:00:00",
            "2024-01",
            "2024-01-01x",
            "2024-01-05T07:08:09Z",
        ] {
            assert_eq!(parse_datetime(wrong), None, "{wrong}");
        }
        assert_eq!(
            parse_datetime("2024-01-01 00:00:00.123456").map(|d| d.text(3)).as_deref(),
            Some("2024-01-01 00:00:00.123")
        );
        let begin = begin_of_datetime("2024-01-05T07:08:09Z").expect("a date");
        assert_eq!((begin.value.text(0).as_str(), begin.cut), ("2024-01-05 07:08:09", true));
        assert_eq!(
            parse_datetime("2024-12-31 23:59:59.9999999").map(|d| d.text(6)).as_deref(),
            Some("2025-01-01 00:00:00.000000")
        );
    }

    #[test]
    fn times_are_read_and_written() {
        for (text, expected) in [
            ("1:2:3", "01:02:03"),
            ("-838:59:59", "-838:59:59"),
            ("1 1:00", "25:00:00"),
            ("1 10", "34:00:00"),
            ("-10  1:22:33", "-241:22:33"),
            ("101112", "10:11:12"),
            ("2024-01-01 10:11:12", "10:11:12"),
        ] {
            assert_eq!(parse_time(text).map(|t| time_text(t, 0)).as_deref(), Some(expected), "{text}");
        }
        assert_eq!(parse_time("1:99"), None);
        assert_eq!(begin_of_time("10:11 or so"), Some(Begin { value: 36_660_000_000, cut: true }));
    }

    #[test]
    fn days_and_dates_agree() {
        for days in (-100_000..100_000).step_by(37) {
            let (y, m, d) = civil_from_days(days);
            assert_eq!(days_from_civil(y, m, d), days);
        }
    }
}
