//! Parses dates and times as MySQL does, and formats them canonically.

use node_error_codes::{ER_WARN_DEPRECATED_DATETIME_DELIMITER, ER_WARN_DEPRECATED_SUPERFLUOUS_DELIMITER};

use crate::error::SqlError;
use crate::sql_mode::SqlMode;
use crate::time_zone::SqlTimeZone;

/// A date and time of day, as separate fields. The zero date has year, month and day all 0.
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

pub fn days_in_month(year: u32, month: u32) -> u32 {
    match month {
        2 if year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400)) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Converts a Gregorian date to days since 1970-01-01.
pub fn days_from_civil(year: i64, month: u32, day: u32) -> i64 {
    let y = if month <= 2 { year - 1 } else { year };
    let era = y.div_euclid(400);
    let year_of_era = y.rem_euclid(400);
    let shifted = i64::from((month + 9) % 12);
    let day_of_year = (153 * shifted + 2) / 5 + i64::from(day) - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    era * 146_097 + day_of_era - 719_468
}

/// Converts days since 1970-01-01 to a year, month and day.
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

/// 9999-12-31 23:59:59.999999 in Unix microseconds.
const MAX_DATETIME_MICROS: i64 = 253_402_300_799_999_999;

impl DateTime {
    pub fn add_seconds(self, seconds: i32) -> Self {
        match seconds {
            0 => self,
            seconds => Self::from_micros(self.to_micros() + i64::from(seconds) * 1_000_000),
        }
    }
    /// Converts Unix microseconds to a UTC datetime. A time after the year 9999 becomes the largest datetime.
    pub fn from_micros(micros: i64) -> Self {
        let micros = micros.min(MAX_DATETIME_MICROS);
        let seconds = micros.div_euclid(1_000_000);
        let (year, month, day) = civil_from_days(seconds.div_euclid(86_400));
        let of_day = seconds.rem_euclid(86_400) as u32;
        Self {
            year: year.max(0) as u32,
            month,
            day,
            hour: of_day / 3600,
            minute: of_day / 60 % 60,
            second: of_day % 60,
            micros: micros.rem_euclid(1_000_000) as u32,
        }
    }
    /// Converts to Unix microseconds, interpreting the datetime as UTC.
    pub fn to_micros(self) -> i64 {
        let days = days_from_civil(i64::from(self.year), self.month.max(1), self.day.max(1));
        days * 86_400_000_000 + self.time_micros()
    }
    /// Returns the microseconds since midnight.
    pub fn time_micros(self) -> i64 {
        i64::from(self.hour * 3600 + self.minute * 60 + self.second) * 1_000_000 + i64::from(self.micros)
    }
    /// Returns whether this is a real calendar date and time. Zero dates are not.
    pub fn is_valid(self) -> bool {
        (1..=12).contains(&self.month)
            && (1..=days_in_month(self.year, self.month)).contains(&self.day)
            && self.year <= 9999
            && self.has_valid_time()
    }
    pub fn has_valid_time(self) -> bool {
        self.hour < 24 && self.minute < 60 && self.second < 60
    }
    /// Formats the date as `YYYY-MM-DD`.
    pub fn format_date(self) -> String {
        let mut text = String::with_capacity("YYYY-MM-DD HH:MM:SS.ffffff".len());
        push_padded(&mut text, "", self.year, 4);
        push_padded(&mut text, "-", self.month, 2);
        push_padded(&mut text, "-", self.day, 2);
        text
    }
    /// Formats as `YYYY-MM-DD HH:MM:SS[.f]`, rounded to `fsp` fractional digits.
    pub fn format(self, fsp: u8) -> String {
        let rounded = self.round(fsp);
        let mut text = rounded.format_date();
        push_padded(&mut text, " ", rounded.hour, 2);
        push_padded(&mut text, ":", rounded.minute, 2);
        push_padded(&mut text, ":", rounded.second, 2);
        text + &format_fraction(rounded.micros, fsp)
    }
    /// Rounds to `fsp` fractional digits.
    pub fn round(self, fsp: u8) -> Self {
        let unit = 10_i64.pow(6 - u32::from(fsp.min(6)));
        if unit == 1 || i64::from(self.micros) % unit == 0 {
            return self;
        }
        if !self.is_valid() {
            // A date that does not exist has no next day, so the time is rounded only within the day.
            let time = Self::from_micros((self.time_micros() + unit / 2) / unit * unit);
            let Self { year, month, day, .. } = self;
            return if time.day == 1 { Self { year, month, day, ..time } } else { self };
        }
        Self::from_micros((self.to_micros() + unit / 2).min(MAX_DATETIME_MICROS).div_euclid(unit) * unit)
    }
    /// Returns whether rounding would pass the year 9999, in which case [`Self::round`] truncates.
    pub fn overflows_when_rounded(self, fsp: u8) -> bool {
        self.year == 9999
            && self.to_micros() + 10_i64.pow(6 - u32::from(fsp.min(6))) / 2 > MAX_DATETIME_MICROS
    }
}

/// Appends a separator and a number with at least `width` digits. Imports call this too often for `format!`.
#[inline]
fn push_padded(text: &mut String, separator: &str, number: u32, width: u32) {
    text.push_str(separator);
    let digits = width.max(number.checked_ilog10().unwrap_or(0) + 1);
    text.extend((0..digits).rev().map(|place| char::from(b'0' + (number / 10_u32.pow(place) % 10) as u8)));
}

/// Formats a decimal point and `fsp` digits, or nothing if `fsp` is 0.
fn format_fraction(micros: u32, fsp: u8) -> String {
    let mut text = if fsp == 0 { String::new() } else { format!(".{micros:06}") };
    text.truncate(1 + usize::from(fsp));
    text
}

pub fn expand_two_digit_year(year: u32) -> u32 {
    if year < 70 { year + 2000 } else { year + 1900 }
}

/// Converts fractional digits to microseconds, with rounding.
fn fraction_micros(digits: &[u8]) -> i64 {
    let six = digits.iter().copied().chain(std::iter::repeat(b'0')).take(6);
    let micros = six.fold(0, |all, digit| all * 10 + i64::from(digit - b'0'));
    micros + i64::from(digits.get(6).is_some_and(|next| *next >= b'5'))
}

/// A value parsed from the start of a string, and whether text followed it. MySQL ignores such text with a
/// warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParsedPrefix<T> {
    pub value: T,
    pub has_trailing: bool,
}

impl<T> ParsedPrefix<T> {
    fn new(value: T, rest: &[u8]) -> Self {
        Self { value, has_trailing: !rest.trim_ascii().is_empty() }
    }
    /// Returns the value only if no text followed it.
    pub fn value_if_fully_parsed(self) -> Option<T> {
        (!self.has_trailing).then_some(self.value)
    }
}

fn leading_digit_count(text: &[u8]) -> usize {
    text.iter().take_while(|c| c.is_ascii_digit()).count()
}

/// Which dates outside the calendar are allowed, as controlled by `NO_ZERO_DATE`, `NO_ZERO_IN_DATE` and
/// `ALLOW_INVALID_DATES`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AllowedZeroDates {
    /// Allows `0000-00-00`.
    pub zero_date: bool,
    /// Allows dates with a zero month or day.
    pub zero_in_date: bool,
    /// Allows a day up to 31 that the month does not have.
    pub invalid_day: bool,
}

impl AllowedZeroDates {
    /// Every date that a column can hold.
    pub const ALL: Self = Self { zero_date: true, zero_in_date: true, invalid_day: true };
    /// Zeros in any part of a date, but no day that the month does not have.
    pub const ZEROS: Self = Self { invalid_day: false, ..Self::ALL };

    /// Returns what remains allowed in a TIMESTAMP, which is either a point in time or the zero date.
    pub fn for_timestamp(self) -> Self {
        Self { zero_date: self.zero_date, ..Self::default() }
    }

    pub fn from_sql_mode(sql_mode: SqlMode) -> Self {
        Self {
            zero_date: !sql_mode.contains(SqlMode::NO_ZERO_DATE),
            zero_in_date: !sql_mode.contains(SqlMode::NO_ZERO_IN_DATE),
            invalid_day: sql_mode.contains(SqlMode::ALLOW_INVALID_DATES),
        }
    }
}

/// Parses a date with an optional time, either digits only or with any punctuation between the fields.
/// Returns `None` for other input, including zero dates.
pub fn parse_datetime(text: &str) -> Option<DateTime> {
    parse_datetime_prefix(text)?.value_if_fully_parsed()
}

/// Like [`parse_datetime`], but allows trailing text.
pub fn parse_datetime_prefix(text: &str) -> Option<ParsedPrefix<DateTime>> {
    parse_datetime_fields(text).filter(|parsed| parsed.value.is_valid())
}

/// Pads a numeric date with leading zeros to its full width: `101` means 2000-01-01.
pub fn pad_date_number(number: i64) -> String {
    let width = match number {
        // A number up to 100 is not a valid date even when padded, so it is left as it is.
        ..=100 => 0,
        101..=999_999 => 6,
        1_000_000..=99_999_999 => 8,
        100_000_000..=999_999_999_999 => 12,
        1_000_000_000_000.. => 14,
    };
    format!("{number:0width$}")
}

/// Parses only a date whose month does not have its day, such as `1990-02-30`.
pub fn parse_invalid_date(text: &str) -> Option<DateTime> {
    parse_zero_date(text, AllowedZeroDates { invalid_day: true, ..AllowedZeroDates::default() })
}

/// Parses the zero date, a date with a zero month or day, or a date whose month does not have its day, if
/// `allowed` permits it.
pub fn parse_zero_date(text: &str, allowed: AllowedZeroDates) -> Option<DateTime> {
    if text.trim() == "0" {
        return allowed.zero_date.then(DateTime::default);
    }
    let parsed = parse_datetime_fields(text)?.value_if_fully_parsed()?;
    let DateTime { year, month, day, .. } = parsed;
    let is_allowed = match (year, month, day) {
        (0, 0, 0) => allowed.zero_date,
        (_, 0, _) | (_, _, 0) => allowed.zero_in_date && month <= 12 && day <= 31,
        (..=9999, ..=12, ..=31) => allowed.invalid_day && day > days_in_month(year, month),
        _ => false,
    };
    (is_allowed && parsed.has_valid_time()).then_some(parsed)
}

/// Returns whether a string has plausible date fields, even if that date does not exist.
pub fn has_date_fields(text: &str) -> bool {
    let parts = parse_datetime_fields(text).map(|begin| begin.value);
    parts.is_some_and(|at| at.month <= 12 && at.day <= 31 && at.has_valid_time())
}

/// Parses three to six numeric fields and a fraction, either separated by punctuation or packed as
/// `[YY]YYMMDD[HHMMSS]`.
fn parse_datetime_fields(text: &str) -> Option<ParsedPrefix<DateTime>> {
    let text = text.trim_start().as_bytes();
    let run = text.iter().take_while(|c| c.is_ascii_digit() || **c == b'T').count();
    let packed = matches!(text.get(run), None | Some(b'.'));
    let long_year = matches!(run, 4 | 8 | 14..);
    let (mut parts, mut count, mut year_digits) = ([0_u32; 6], 0, 0);
    // `end` is the offset after the last consumed character.
    let (mut at, mut end) = (0, 0);
    while count < 6 {
        let max_digits = match packed {
            true if count == 0 && long_year => 4,
            true => 2,
            false => usize::MAX,
        };
        let digits = leading_digit_count(&text[at..]).min(max_digits);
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
            // Whitespace is allowed only between the day and the hour.
            if c.is_ascii_whitespace() && count != 3 {
                return None;
            }
            at += 1;
        }
        end = at;
    }
    let mut micros = 0;
    if count == 6 && text.get(at) == Some(&b'.') {
        let digits = leading_digit_count(&text[at + 1..]);
        micros = fraction_micros(&text[at + 1..at + 1 + digits]);
        end = at + 1 + digits;
    }
    (count >= 3).then(|| ParsedPrefix::new(build_datetime(parts, year_digits, micros), &text[end..]))
}

fn build_datetime(
    [year, month, day, hour, minute, second]: [u32; 6],
    year_digits: usize,
    micros: i64,
) -> DateTime {
    let zero = [year, month, day, hour, minute, second] == [0; 6] && micros == 0;
    let year = if year_digits == 2 && !zero { expand_two_digit_year(year) } else { year };
    let at = DateTime { year, month, day, hour, minute, second, micros: 0 };
    match u32::try_from(micros) {
        Ok(micros @ ..1_000_000) => DateTime { micros, ..at },
        // The fraction was rounded up to a full second.
        _ if at.is_valid() => DateTime::from_micros(at.to_micros() + micros),
        _ => at,
    }
}

/// Returns MySQL's deprecation warning for a nonstandard or superfluous delimiter in a datetime string.
pub fn deprecated_delimiter_warning(text: &str, row: usize) -> Option<SqlError> {
    let bytes = text.as_bytes();
    let is_standard = |(at, c): (usize, u8)| bytes.get(at).is_none_or(|own| *own == c);
    let all = [(4, b'-'), (7, b'-'), (10, b' '), (13, b':'), (16, b':')].into_iter().all(is_standard);
    if all && bytes.last().is_some_and(u8::is_ascii_digit) {
        return None;
    }
    // A packed datetime may have a fraction, and has no other delimiters.
    let run = leading_digit_count(bytes);
    if run > 4 && bytes.get(run) == Some(&b'.') {
        return None;
    }
    let warned = |at: usize, instead: Option<char>| {
        let found = char::from(bytes[at]);
        let prefix =
            format!("Delimiter '{found}' in position {at} in datetime value '{text}' at row {row} is");
        Some(match instead {
            Some(instead) => SqlError::new(
                ER_WARN_DEPRECATED_DATETIME_DELIMITER,
                format!("{prefix} deprecated. Prefer the standard '{instead}'."),
            ),
            None => SqlError::new(
                ER_WARN_DEPRECATED_SUPERFLUOUS_DELIMITER,
                format!("{prefix} superfluous and is deprecated. Please remove."),
            ),
        })
    };
    let is_blank = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_whitespace);
    if is_blank(0) {
        return warned(0, None);
    }
    let mut at = 0;
    for expected in ['-', '-', ' ', ':', ':'] {
        at += leading_digit_count(&bytes[at..]);
        let run =
            bytes[at..].iter().take_while(|c| c.is_ascii_punctuation() || c.is_ascii_whitespace()).count();
        match bytes.get(at).copied().map(char::from) {
            Some('T') if expected == ' ' => at += 1,
            _ if run == 0 => return None,
            Some(' ') if at + 1 == bytes.len() => return warned(at, None),
            Some(found) if found != expected => return warned(at, Some(expected)),
            _ if run > 1 => return warned(at + 1, None),
            _ => at += 1,
        }
    }
    at += leading_digit_count(&bytes[at..]);
    if bytes.get(at) == Some(&b'.') {
        at += 1 + leading_digit_count(&bytes[at + 1..]);
    }
    if is_blank(at) { warned(at, None) } else { None }
}

/// Returns whether a string is `0000-00-00`, with or without a time.
pub fn is_zero_date(text: &str) -> bool {
    text.starts_with("0000-00-00")
}

/// Parses a time or duration to microseconds. Accepts `[-][D ]HH[:MM[:SS[.f]]]`, `HHMMSS[.f]`, or a datetime,
/// whose time part is used.
pub fn parse_time(text: &str) -> Option<i64> {
    parse_time_prefix(text)?.value_if_fully_parsed()
}

/// Like [`parse_time`], but allows trailing text.
pub fn parse_time_prefix(text: &str) -> Option<ParsedPrefix<i64>> {
    let text = text.trim_start();
    let rest = text.strip_prefix('-').unwrap_or(text);
    let negative = rest.len() < text.len();
    // In a datetime, the year is not followed by a colon, and a space or T precedes the time.
    if rest.len() >= 12
        && let Some(ParsedPrefix { value, has_trailing }) =
            parse_datetime_fields(rest).filter(|_| has_date_part(rest))
    {
        let zero_date = value.month == 0 || value.day == 0;
        return (value.is_valid() || (zero_date && value.has_valid_time()))
            .then(|| ParsedPrefix { value: value.time_micros(), has_trailing });
    }
    let bytes = rest.as_bytes();
    let number = |from: usize| -> Option<(i64, usize)> {
        let end = from + leading_digit_count(bytes.get(from..)?);
        (end > from).then(|| (rest[from..end].parse().unwrap_or(i64::MAX), end))
    };
    let (first, mut at) = number(0)?;
    let blanks = bytes[at..].iter().take_while(|c| c.is_ascii_whitespace()).count();
    // `parts` holds the days, hours, minutes and seconds.
    let mut parts = [0, first / 10_000, first / 100 % 100, first % 100];
    let mut field = 2;
    if blanks > 0
        && let Some((hours, end)) = number(at + blanks)
    {
        (parts, at) = ([first, hours, 0, 0], end);
    } else if bytes.get(at) == Some(&b':') && number(at + 1).is_some() {
        parts = [0, first, 0, 0];
    } else {
        field = 4;
    }
    while field < 4
        && bytes.get(at) == Some(&b':')
        && let Some((part, end)) = number(at + 1)
    {
        parts[field] = part;
        (at, field) = (end, field + 1);
    }
    let mut micros = 0;
    if bytes.get(at) == Some(&b'.') {
        let digits = leading_digit_count(&bytes[at + 1..]);
        micros = fraction_micros(&bytes[at + 1..at + 1 + digits]);
        at += 1 + digits;
    }
    let [days, hours, minutes, seconds] = parts;
    if minutes > 59 || seconds > 59 {
        return None;
    }
    // Cap the hours far above the TIME range, to avoid overflow.
    let hours = days.saturating_mul(24).saturating_add(hours).min(1_000_000);
    let total = ((hours * 60 + minutes) * 60 + seconds) * 1_000_000 + micros;
    Some(ParsedPrefix::new(if negative { -total } else { total }, &bytes[at..]))
}

/// Returns whether a string has a date before its time, as in `2024-01-01 10:00` or `20240101100000`.
fn has_date_part(text: &str) -> bool {
    let digits = leading_digit_count(text.as_bytes());
    match text.as_bytes().get(digits) {
        None | Some(b'.') => digits >= 12,
        _ => text.trim_end().contains(' ') && !text[digits..].starts_with(' '),
    }
}

/// The largest TIME value, 838:59:59.
pub const MAX_TIME_MICROS: i64 = ((838 * 60 + 59) * 60 + 59) * 1_000_000;

/// Formats microseconds as `[-]HH:MM:SS[.f]`, rounded to `fsp` fractional digits.
pub fn format_time(micros: i64, fsp: u8) -> String {
    let unit = 10_i64.pow(6 - u32::from(fsp.min(6)));
    let magnitude = (micros.abs() + unit / 2) / unit * unit;
    let seconds = magnitude / 1_000_000;
    let sign = if micros < 0 && magnitude > 0 { "-" } else { "" };
    let fraction = format_fraction((magnitude % 1_000_000) as u32, fsp);
    format!("{sign}{:02}:{:02}:{:02}{fraction}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

/// Converts a stored UTC TIMESTAMP to a session's time zone.
pub fn format_timestamp_in_zone(text: &str, fsp: u8, zone: SqlTimeZone) -> String {
    // A zero date is the same in every time zone.
    parse_datetime(text).map_or_else(|| text.to_owned(), |at| zone.utc_to_local(at).format(fsp))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_mysql_date_formats_are_parsed() {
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
            assert_eq!(parse_datetime(text).map(|d| d.format(0)).as_deref(), Some(expected), "{text}");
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
            parse_datetime("2024-01-01 00:00:00.123456").map(|d| d.format(3)).as_deref(),
            Some("2024-01-01 00:00:00.123")
        );
        let begin = parse_datetime_prefix("2024-01-05T07:08:09Z").expect("a date");
        assert_eq!((begin.value.format(0).as_str(), begin.has_trailing), ("2024-01-05 07:08:09", true));
        assert_eq!(
            parse_datetime("2024-12-31 23:59:59.9999999").map(|d| d.format(6)).as_deref(),
            Some("2025-01-01 00:00:00.000000")
        );
    }

    #[test]
    fn times_are_parsed_and_formatted() {
        for (text, expected) in [
            ("1:2:3", "01:02:03"),
            ("-838:59:59", "-838:59:59"),
            ("1 1:00", "25:00:00"),
            ("1 10", "34:00:00"),
            ("-10  1:22:33", "-241:22:33"),
            ("101112", "10:11:12"),
            ("2024-01-01 10:11:12", "10:11:12"),
        ] {
            assert_eq!(parse_time(text).map(|t| format_time(t, 0)).as_deref(), Some(expected), "{text}");
        }
        assert_eq!(parse_time("1:99"), None);
        assert_eq!(
            parse_time_prefix("10:11 or so"),
            Some(ParsedPrefix { value: 36_660_000_000, has_trailing: true })
        );
    }

    #[test]
    fn day_numbers_round_trip_with_dates() {
        for days in (-100_000..100_000).step_by(37) {
            let (y, m, d) = civil_from_days(days);
            assert_eq!(days_from_civil(y, m, d), days);
        }
    }
}
