//! DATE_FORMAT, TIME_FORMAT, STR_TO_DATE and GET_FORMAT.

use std::fmt::Write as _;

use node_error_codes::ER_WRONG_VALUE_FOR_TYPE;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::WarningLevel;
use node_sql_types::locales::{LocaleNames, locale_names};
use node_sql_types::temporal::{
    AllowedZeroDates, DateTime, civil_from_days, days_from_civil, expand_two_digit_year, format_time,
    parse_zero_date,
};

use super::calendar::{day_of_year, month_name, weekday, year_and_week};
use super::clock::session_locale_names;
use super::date::{precision_arg, read_datetime_allow_zeros, read_time};
use super::signature::{BuiltinFunction, Operands, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("date_format(date, text) text? 255", |args, ctx| {
        let (format, at) = (args.text(1)?, read_datetime_allow_zeros(args, 0, ctx)?);
        let has = |all: [&str; 2]| all.iter().any(|name| format.contains(name));
        // A zero date has no month or weekday name.
        if format.is_empty() || at.month == 0 && (has(["%M", "%b"]) || (at.year == 0 && has(["%W", "%a"]))) {
            return Err(NullOrError::Null);
        }
        Ok(format_datetime(at, &format, session_locale_names(ctx)).into())
    })
    .length(max_formatted_length),
    function("format_bytes(real) text? 17", |args, _| {
        let value = args.double(0)?;
        Ok(format_with_unit(value, &BYTE_UNITS)
            .unwrap_or_else(|| format!("{:>4} bytes", value as i64))
            .into())
    }),
    function("format_pico_time(real) text? 17", |args, _| {
        let value = args.double(0)?;
        Ok(format_with_unit(value, &PICOSECOND_UNITS)
            .unwrap_or_else(|| format!("{:>3} ps", value as i64))
            .into())
    }),
    function("time_format(time, text) text? 255", time_format).length(max_formatted_length),
];

/// Internal date formatting functions that the MySQL-to-SQLite translator calls in the SQL that it generates.
pub(super) const HELPERS: &[(&str, ScalarFn)] =
    &[("get_format", get_format), ("my_str_to_date", str_to_date)];

/// Returns the maximum result length of DATE_FORMAT or a similar function whose format is a literal.
pub fn max_formatted_length(operands: &Operands<'_>) -> Option<u64> {
    let mut length = 0;
    let mut chars = operands.literal_string(1)?.chars();
    while let Some(ch) = chars.next() {
        length += match ch {
            '%' => match chars.next() {
                Some('M' | 'W') => 64,
                Some('a' | 'b') => 32,
                Some('r') => 11,
                Some('T') => 8,
                Some('H' | 'k') => 7,
                Some('f') => 6,
                Some('D' | 'Y' | 'x' | 'X') => 4,
                Some('j') => 3,
                Some(ch) if "uUvVymdhiIlpSsce".contains(ch) => 2,
                _ => 1,
            },
            _ => 1,
        };
    }
    Some(length)
}

/// Units of data size and the number of bytes in each, largest first.
const BYTE_UNITS: [(&str, f64); 6] = [
    ("EiB", (1_u64 << 60) as f64),
    ("PiB", (1_u64 << 50) as f64),
    ("TiB", (1_u64 << 40) as f64),
    ("GiB", (1_u64 << 30) as f64),
    ("MiB", (1_u64 << 20) as f64),
    ("KiB", (1_u64 << 10) as f64),
];
const PICOSECOND_UNITS: [(&str, f64); 7] =
    [("d", 86_400e12), ("h", 3_600e12), ("min", 60e12), ("s", 1e12), ("ms", 1e9), ("us", 1e6), ("ns", 1e3)];

/// Formats a value in the largest unit that fits. Returns `None` if it is below the smallest unit.
fn format_with_unit(value: f64, units: &[(&str, f64)]) -> Option<String> {
    let (unit, size) = units.iter().find(|(_, size)| value.abs() >= *size)?;
    Some(format!("{:.2} {unit}", value / size))
}

fn time_format(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let format = args.text(1)?;
    let time = read_time(args, 0, ctx)?;
    let needs_date = |specifier: &str| specifier.starts_with(|c| "MbWawDjUuVvXx".contains(c));
    if format.is_empty() || format.replace("%%", "").split('%').skip(1).any(needs_date) {
        return Err(NullOrError::Null);
    }
    let of_day = DateTime::from_micros(time.abs() % 3_600_000_000);
    let clock = DateTime { hour: (time.abs() / 3_600_000_000) as u32, ..of_day };
    let sign = if time < 0 { "-" } else { "" };
    // TIME_FORMAT prints date specifiers as zeros.
    Ok(expand_format(sign, &format, clock, |specifier| match specifier {
        'Y' => Some("0000".to_owned()),
        'c' | 'e' => Some("0".to_owned()),
        'd' | 'm' | 'y' => Some("00".to_owned()),
        _ => None,
    })
    .into())
}

/// Expands a date or time format string, and prefixes the result with `sign`. Specifiers that
/// `date_specifier` does not handle are treated as time specifiers.
fn expand_format(
    sign: &str,
    format: &str,
    at: DateTime,
    date_specifier: impl Fn(char) -> Option<String>,
) -> String {
    let (mut out, mut chars) = (sign.to_owned(), format.chars());
    while let Some(c) = chars.next() {
        match if c == '%' { chars.next() } else { None } {
            None => out.push(c),
            Some(specifier) => match date_specifier(specifier) {
                Some(text) => out.push_str(&text),
                None => push_time_specifier(at, specifier, &mut out),
            },
        }
    }
    out
}

/// Writes the value of a time specifier. An unknown specifier is written literally.
fn push_time_specifier(at: DateTime, specifier: char, out: &mut String) {
    let DateTime { hour, minute, second, micros, .. } = at;
    let hour12 = (hour + 11) % 12 + 1;
    let meridiem = if hour % 24 < 12 { "AM" } else { "PM" };
    // Writing to a `String` cannot fail.
    let _ = match specifier {
        'f' => write!(out, "{micros:06}"),
        'H' => write!(out, "{hour:02}"),
        'h' | 'I' => write!(out, "{hour12:02}"),
        'i' => write!(out, "{minute:02}"),
        'k' => write!(out, "{hour}"),
        'l' => write!(out, "{hour12}"),
        'p' => write!(out, "{meridiem}"),
        'r' => write!(out, "{hour12:02}:{minute:02}:{second:02} {meridiem}"),
        'S' | 's' => write!(out, "{second:02}"),
        'T' => write!(out, "{hour:02}:{minute:02}:{second:02}"),
        _ => out.write_char(specifier),
    };
}

fn ordinal_suffix(day: u32) -> &'static str {
    match (day % 100, day % 10) {
        (11..=13, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    }
}

/// Formats a datetime with a DATE_FORMAT format string.
pub(super) fn format_datetime(at: DateTime, format: &str, names: &LocaleNames) -> String {
    expand_format("", format, at, |specifier| {
        let of_week = |mode: i64| year_and_week(at, mode);
        Some(match specifier {
            'a' => names.short_days[weekday(at)].to_owned(),
            'b' => month_name(&names.short_months, at.month).to_owned(),
            'c' => at.month.to_string(),
            'D' => format!("{}{}", at.day, ordinal_suffix(at.day)),
            'd' => format!("{:02}", at.day),
            'e' => at.day.to_string(),
            'j' if at.year == 0 && at.month == 0 => "000".to_owned(),
            'j' => format!("{:03}", day_of_year(at)),
            'M' => month_name(&names.months, at.month).to_owned(),
            'm' => format!("{:02}", at.month),
            'U' => format!("{:02}", of_week(0).1),
            'u' => format!("{:02}", of_week(1).1),
            'V' => format!("{:02}", of_week(2).1),
            'v' => format!("{:02}", of_week(3).1),
            'W' => names.days[weekday(at)].to_owned(),
            'w' => ((weekday(at) + 1) % 7).to_string(),
            'X' => format!("{:04}", of_week(2).0),
            'x' => format!("{:04}", of_week(3).0),
            'Y' => format!("{:04}", at.year),
            'y' => format!("{:02}", at.year % 100),
            _ => return None,
        })
    })
}

fn get_format(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (kind, standard) = (args.text(0)?.to_ascii_uppercase(), args.text(1)?.to_ascii_uppercase());
    let format = match (kind.as_str(), standard.as_str()) {
        ("DATE", "USA") => "%m.%d.%Y",
        ("DATE", "JIS" | "ISO") => "%Y-%m-%d",
        ("DATE", "EUR") => "%d.%m.%Y",
        ("DATE", "INTERNAL") => "%Y%m%d",
        ("TIME", "USA") => "%h:%i:%s %p",
        ("TIME", "JIS" | "ISO") => "%H:%i:%s",
        ("TIME", "EUR") => "%H.%i.%s",
        ("TIME", "INTERNAL") => "%H%i%s",
        (_, "USA" | "EUR") => "%Y-%m-%d %H.%i.%s",
        (_, "JIS" | "ISO") => "%Y-%m-%d %H:%i:%s",
        (_, "INTERNAL") => "%Y%m%d%H%i%s",
        _ => return Err(NullOrError::Null),
    };
    Ok(format.into())
}

/// The fields that STR_TO_DATE has parsed so far.
#[derive(Default)]
struct DateFormatParser {
    at: DateTime,
    afternoon: Option<bool>,
    day_of_year: Option<u32>,
    week: Option<ParsedWeek>,
    /// The year from `%X` or `%x`, and whether its weeks start on Sunday.
    year_of_week: Option<(u32, bool)>,
    /// The day of the week, with Monday as 0.
    weekday: Option<u32>,
}

/// A week number that STR_TO_DATE has parsed, and the week numbering rules of its format specifier.
#[derive(Clone, Copy)]
struct ParsedWeek {
    number: u32,
    /// True for `%U` and `%V`; otherwise weeks start on Monday.
    from_sunday: bool,
    /// True for `%V` and `%v`, which number weeks within the week's year rather than the calendar year.
    strict: bool,
}

/// Consumes up to `max_digits` digits.
fn take_number(text: &mut &str, max_digits: usize) -> Option<u32> {
    let length = text.bytes().take(max_digits).take_while(u8::is_ascii_digit).count();
    let (digits, rest) = text.split_at(length);
    *text = rest;
    digits.parse().ok()
}

/// Consumes a word, and returns the index of the only name that starts with it, ignoring case.
fn take_name(text: &mut &str, names: &[&str]) -> Option<usize> {
    let (word, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_alphabetic).count());
    *text = rest;
    let mut found = (0..names.len())
        .filter(|at| names[*at].get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word)));
    found.next().filter(|_| found.next().is_none())
}

impl DateFormatParser {
    fn parse_specifier(&mut self, c: char, text: &mut &str) -> Option<()> {
        let english = locale_names("");
        match c {
            'Y' => {
                let before = text.len();
                let year = take_number(text, 4)?;
                self.at.year = if before - text.len() <= 2 { expand_two_digit_year(year) } else { year };
            }
            'y' => self.at.year = expand_two_digit_year(take_number(text, 2)?),
            'm' | 'c' => self.at.month = take_number(text, 2)?,
            'd' | 'e' => self.at.day = take_number(text, 2)?,
            'D' => {
                self.at.day = take_number(text, 2)?;
                *text = text.get(2..)?;
            }
            'H' | 'k' => self.at.hour = take_number(text, 2)?,
            'h' | 'I' | 'l' => {
                self.at.hour = take_number(text, 2).filter(|hour| (1..=12).contains(hour))?;
                self.afternoon.get_or_insert(false);
            }
            'i' => self.at.minute = take_number(text, 2)?,
            'S' | 's' => self.at.second = take_number(text, 2)?,
            'f' => {
                let before = text.len();
                let number = take_number(text, 6)?;
                let missing = 6 - (before - text.len()) as u32;
                self.at.micros = number * 10_u32.pow(missing);
            }
            'p' => {
                let (mut word, rest) = text.split_at_checked(2)?;
                // AM or PM must follow an hour of the 12-hour clock.
                *self.afternoon.as_mut()? =
                    take_name(&mut word, &["AM", "PM"]).filter(|_| word.is_empty())? == 1;
                *text = rest;
            }
            '#' => *text = text.trim_start_matches(|c: char| c.is_ascii_digit()),
            '.' => *text = text.trim_start_matches(|c: char| c.is_ascii_punctuation()),
            '@' => *text = text.trim_start_matches(char::is_alphabetic),
            'M' => self.at.month = take_name(text, &english.months)? as u32 + 1,
            'b' => self.at.month = take_name(text, &english.short_months)? as u32 + 1,
            'W' => self.weekday = Some(take_name(text, &english.days)? as u32),
            'a' => self.weekday = Some(take_name(text, &english.short_days)? as u32),
            'w' => self.weekday = Some((take_number(text, 1).filter(|day| *day < 7)? + 6) % 7),
            'U' | 'u' | 'V' | 'v' => {
                let number = take_number(text, 2).filter(|week| *week <= 53)?;
                let (from_sunday, strict) = (matches!(c, 'U' | 'V'), matches!(c, 'V' | 'v'));
                self.week = Some(ParsedWeek { number, from_sunday, strict });
            }
            'X' | 'x' => self.year_of_week = Some((take_number(text, 4)?, c == 'X')),
            'j' => self.day_of_year = Some(take_number(text, 3)?),
            'T' => self.parse_format("%H:%i:%s", text)?,
            'r' => self.parse_format("%h:%i:%s %p", text)?,
            '%' => *text = text.strip_prefix('%')?,
            _ => return None,
        }
        Some(())
    }
    fn parse_format(&mut self, format: &str, text: &mut &str) -> Option<()> {
        let mut chars = format.chars();
        while let Some(c) = chars.next() {
            // If the input ends early, the remaining fields stay zero.
            if text.is_empty() {
                break;
            }
            if c == '%' {
                let specifier = chars.next()?;
                if specifier != '%' {
                    *text = text.trim_start();
                    if text.is_empty() {
                        break;
                    }
                }
                self.parse_specifier(specifier, text)?;
            } else if c.is_whitespace() {
                *text = text.trim_start();
            } else {
                *text = text.trim_start().strip_prefix(c)?;
            }
        }
        Some(())
    }
    fn finish(mut self) -> Option<DateTime> {
        if let Some(afternoon) = self.afternoon {
            self.at.hour = self.at.hour % 12 + if afternoon { 12 } else { 0 };
        }
        if let Some(day) = self.day_of_year.filter(|d| *d > 0) {
            let (year, month, day) =
                civil_from_days(days_from_civil(i64::from(self.at.year), 1, 1) + i64::from(day) - 1);
            (self.at.year, self.at.month, self.at.day) = (year as u32, month, day);
        }
        if let (Some(week), Some(weekday)) = (self.week, self.weekday) {
            (self.at.year, self.at.month, self.at.day) = self.date_from_week(week, weekday)?;
        }
        self.at.has_valid_time().then_some(self.at)
    }
    /// Computes the year, month and day from a week and weekday. `%V` requires `%X` and `%v` requires `%x`;
    /// other week specifiers allow neither.
    fn date_from_week(&self, week: ParsedWeek, day: u32) -> Option<(u32, u32, u32)> {
        let year = match (week.strict, self.year_of_week) {
            (true, Some((year, from_sunday))) if from_sunday == week.from_sunday => year,
            (false, None) => self.at.year,
            _ => return None,
        };
        let first = DateTime { year, month: 1, day: 1, ..DateTime::default() };
        let begin = (weekday(first) as i64 + i64::from(week.from_sunday)) % 7;
        // If weeks start on Sunday, week 1 contains the year's first Sunday. If they start on Monday, week 1
        // is the first week that has most of its days in the year.
        let starts_in_week_one = if week.from_sunday { begin == 0 } else { begin <= 3 };
        let within = (i64::from(day) + i64::from(week.from_sunday)) % 7;
        let days = days_from_civil(i64::from(year), 1, 1) - begin + if starts_in_week_one { 0 } else { 7 };
        let (year, month, day) = civil_from_days(days + (i64::from(week.number) - 1) * 7 + within);
        Some((u32::try_from(year).ok()?, month, day))
    }
}

/// Implements STR_TO_DATE as `my_str_to_date(text, format, kind, digits)`. `kind` is `d`, `t` or `dt` for a
/// DATE, TIME or DATETIME result.
fn str_to_date(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (text, format, kind) = (args.text(0)?, args.text(1)?, args.text(2)?);
    let mut read = DateFormatParser::default();
    let mut rest = &*text;
    let found = read.parse_format(&format, &mut rest).and_then(|()| read.finish());
    let zeros = AllowedZeroDates::from_sql_mode(ctx.session.lock().variables.sql_mode());
    let is_date = |at: &DateTime| at.is_valid() || parse_zero_date(&at.format(0), zeros).is_some();
    let Some(at) = found.filter(|at| kind == "t" && at.day <= 31 || is_date(at)) else {
        let text = format!("Incorrect datetime value: '{text}' for function str_to_date");
        ctx.session.lock().warn(WarningLevel::Warning, ER_WRONG_VALUE_FOR_TYPE, text);
        return Err(NullOrError::Null);
    };
    let (kind, shown) = match &*kind {
        "t" => (
            "time",
            format_time(
                i64::from(at.day) * super::date::MICROS_PER_DAY + at.time_micros(),
                precision_arg(args, 3),
            ),
        ),
        "d" => ("date", at.format_date()),
        _ => ("datetime", at.format(precision_arg(args, 3))),
    };
    if !rest.trim().is_empty() {
        super::warn_truncated(ctx, kind, &text);
    }
    Ok(shown.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_sql_types::temporal::parse_datetime;

    #[test]
    fn date_format_matches_mysql_documentation() {
        let english = node_sql_types::locales::find_locale("en_US").expect("the first").1;
        let at = parse_datetime("2009-10-04 22:23:00").expect("a date");
        assert_eq!(format_datetime(at, "%W %M %Y", english), "Sunday October 2009");
        assert_eq!(format_datetime(at, "%H:%i:%s", english), "22:23:00");
        let at = parse_datetime("1900-10-04 22:23:00").expect("a date");
        assert_eq!(format_datetime(at, "%D %y %a %d %m %b %j", english), "4th 00 Thu 04 10 Oct 277");
        let at = parse_datetime("1997-10-04 22:23:00").expect("a date");
        assert_eq!(
            format_datetime(at, "%H %k %I %r %T %S %w", english),
            "22 22 10 10:23:00 PM 22:23:00 00 6"
        );
        let at = parse_datetime("1999-01-01").expect("a date");
        assert_eq!(format_datetime(at, "%X %V %z%%", english), "1998 52 z%");
    }

    #[test]
    fn str_to_date_parses_format_specifiers() {
        let read = |text: &str, format: &str| {
            let (mut read, mut rest) = (DateFormatParser::default(), text);
            read.parse_format(format, &mut rest).and_then(|()| read.finish()).map(|d| d.format(0))
        };
        assert_eq!(read("01,5,2013", "%d,%m,%Y").as_deref(), Some("2013-05-01 00:00:00"));
        assert_eq!(read("May 1, 2013", "%M %d,%Y").as_deref(), Some("2013-05-01 00:00:00"));
        assert_eq!(
            read("2024-02-29 09:30:17 PM", "%Y-%m-%d %h:%i:%s %p").as_deref(),
            Some("2024-02-29 21:30:17")
        );
        assert_eq!(read("2024 060", "%Y %j").as_deref(), Some("2024-02-29 00:00:00"));
        assert_eq!(read("201918 Sunday", "%X%V %W").as_deref(), Some("2019-05-05 00:00:00"));
        assert_eq!(read("2019-19-1", "%x-%v-%w").as_deref(), Some("2019-05-06 00:00:00"));
        assert_eq!(read("201918 Sunday", "%Y%V %W"), None);
        assert_eq!(read("abc", "%Y"), None);
    }
}
