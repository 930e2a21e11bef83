//! DATE_FORMAT, TIME_FORMAT, STR_TO_DATE and GET_FORMAT.

use std::fmt::Write as _;

use node_sql_catalog::context::{Context, Level};
use node_sql_types::locales::{Names, names};
use node_sql_types::temporal::{
    DateTime, ZeroDates, civil_from_days, days_from_civil, parse_zero_date, time_text, two_digit_year,
};

use super::calendar::{day_of_year, of_month, week, weekday};
use super::clock::names_of_time;
use super::date::{digits, read_parts, read_time};
use super::raw::{Args, Outcome, Scalar, Stop};
use super::signature::{Function, Operands, function};

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("date_format(date, text) text? 255", |args, ctx| {
        let (format, at) = (args.text(1)?, read_parts(args, 0, ctx)?);
        let has = |all: [&str; 2]| all.iter().any(|name| format.contains(name));
        // No month, and no day of a week, has the name.
        if at.month == 0 && (has(["%M", "%b"]) || (at.year == 0 && has(["%W", "%a"]))) {
            return Err(Stop::Null);
        }
        Ok(date_text(at, &format, names_of_time(ctx)).into())
    })
    .length(formatted),
    function("format_bytes(text) text? 17", |args, _| {
        let value = args.double(0)?;
        Ok(in_units(value, &BYTES).unwrap_or_else(|| format!("{value:>4} bytes")).into())
    }),
    function("format_pico_time(text) text? 17", |args, _| {
        let value = args.double(0)?;
        Ok(in_units(value, &PICOSECONDS).unwrap_or_else(|| format!("{value:>3} ps")).into())
    }),
    function("time_format(time, text) text? 255", time_format).length(formatted),
];

/// What the translator asks for beside them.
pub(super) const HELPERS: &[(&str, Scalar)] = &[("get_format", get_format), ("my_str_to_date", str_to_date)];

/// DATE_FORMAT and the like: characters of a date in a format that is written there.
pub fn formatted(operands: &Operands<'_>) -> Option<u64> {
    let mut length = 0;
    let mut letters = operands.text(1)?.chars();
    while let Some(letter) = letters.next() {
        length += match letter {
            '%' => match letters.next() {
                Some('M' | 'W') => 64,
                Some('a' | 'b') => 32,
                Some('r') => 11,
                Some('T') => 8,
                Some('H' | 'k') => 7,
                Some('f') => 6,
                Some('D' | 'Y' | 'x' | 'X') => 4,
                Some('j') => 3,
                Some(letter) if "uUvVymdhiIlpSsce".contains(letter) => 2,
                _ => 1,
            },
            _ => 1,
        };
    }
    Some(length)
}

/// Units and what they are of the smallest, the largest first.
const BYTES: [(&str, f64); 6] = [
    ("EiB", (1_u64 << 60) as f64),
    ("PiB", (1_u64 << 50) as f64),
    ("TiB", (1_u64 << 40) as f64),
    ("GiB", (1_u64 << 30) as f64),
    ("MiB", (1_u64 << 20) as f64),
    ("KiB", (1_u64 << 10) as f64),
];
const PICOSECONDS: [(&str, f64); 7] =
    [("d", 86_400e12), ("h", 3_600e12), ("min", 60e12), ("s", 1e12), ("ms", 1e9), ("us", 1e6), ("ns", 1e3)];

/// `None`: it is less than the least of them.
fn in_units(value: f64, units: &[(&str, f64)]) -> Option<String> {
    let (unit, size) = units.iter().find(|(_, size)| value.abs() >= *size)?;
    Some(format!("{:.2} {unit}", value / size))
}

fn time_format(args: &Args<'_>, ctx: &Context) -> Outcome {
    let format = args.text(1)?;
    let time = read_time(args, 0, ctx)?;
    let of_day = DateTime::from_micros(time.abs() % 3_600_000_000);
    let clock = DateTime { hour: (time.abs() / 3_600_000_000) as u32, ..of_day };
    let sign = if time < 0 { "-" } else { "" };
    // Parts of a date are zeros of a time.
    Ok(filled(sign, &format, clock, |specifier| match specifier {
        'Y' => Some("0000".to_owned()),
        'c' | 'e' => Some("0".to_owned()),
        'd' | 'm' | 'y' => Some("00".to_owned()),
        _ => None,
    })
    .into())
}

/// A format behind a sign, with what its specifiers stand for: a part of the date, or else of the time of day.
fn filled(sign: &str, format: &str, at: DateTime, of_date: impl Fn(char) -> Option<String>) -> String {
    let (mut out, mut chars) = (sign.to_owned(), format.chars());
    while let Some(c) = chars.next() {
        match if c == '%' { chars.next() } else { None } {
            None => out.push(c),
            Some(specifier) => match of_date(specifier) {
                Some(text) => out.push_str(&text),
                None => push_clock(at, specifier, &mut out),
            },
        }
    }
    out
}

/// Writes a part of the time of day; a specifier that is not known stands for itself.
fn push_clock(at: DateTime, specifier: char, out: &mut String) {
    let DateTime { hour, minute, second, micros, .. } = at;
    let half = (hour + 11) % 12 + 1;
    let side = if hour % 24 < 12 { "AM" } else { "PM" };
    // Writing to a string does not fail.
    let _ = match specifier {
        'f' => write!(out, "{micros:06}"),
        'H' => write!(out, "{hour:02}"),
        'h' | 'I' => write!(out, "{half:02}"),
        'i' => write!(out, "{minute:02}"),
        'k' => write!(out, "{hour}"),
        'l' => write!(out, "{half}"),
        'p' => write!(out, "{side}"),
        'r' => write!(out, "{half:02}:{minute:02}:{second:02} {side}"),
        'S' | 's' => write!(out, "{second:02}"),
        'T' => write!(out, "{hour:02}:{minute:02}:{second:02}"),
        _ => out.write_char(specifier),
    };
}

fn ordinal(day: u32) -> &'static str {
    match (day % 100, day % 10) {
        (11..=13, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    }
}

/// A date in a format.
pub(super) fn date_text(at: DateTime, format: &str, names: &Names) -> String {
    filled("", format, at, |specifier| {
        let of_week = |mode: i64| week(at, mode);
        Some(match specifier {
            'a' => names.short_days[weekday(at)].to_owned(),
            'b' => of_month(&names.short_months, at.month).to_owned(),
            'c' => at.month.to_string(),
            'D' => format!("{}{}", at.day, ordinal(at.day)),
            'd' => format!("{:02}", at.day),
            'e' => at.day.to_string(),
            'j' => format!("{:03}", day_of_year(at)),
            'M' => of_month(&names.months, at.month).to_owned(),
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

fn get_format(args: &Args<'_>, _: &Context) -> Outcome {
    let (kind, place) = (args.text(0)?.to_ascii_uppercase(), args.text(1)?.to_ascii_uppercase());
    let format = match (kind.as_str(), place.as_str()) {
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
        _ => return Err(Stop::Null),
    };
    Ok(format.into())
}

/// What STR_TO_DATE has read so far.
#[derive(Default)]
struct Read {
    at: DateTime,
    afternoon: Option<bool>,
    day_of_year: Option<u32>,
    week: Option<Week>,
    /// The year that `%X` and `%x` give a week, and whether weeks begin on Sundays there.
    year_of_week: Option<(u32, bool)>,
    /// From Monday on.
    weekday: Option<u32>,
}

/// A week of a year.
#[derive(Clone, Copy)]
struct Week {
    number: u32,
    /// `%U` and `%V`: otherwise on Mondays.
    from_sunday: bool,
    /// `%V` and `%v`: of the year that the week has, not the day.
    strict: bool,
}

/// Takes up to so many digits.
fn take_number(text: &mut &str, most: usize) -> Option<u32> {
    let length = text.bytes().take(most).take_while(u8::is_ascii_digit).count();
    let (digits, rest) = text.split_at(length);
    *text = rest;
    digits.parse().ok()
}

/// Takes one of several names.
fn take_name(text: &mut &str, names: &[&str]) -> Option<usize> {
    let begins = |name: &&str| text.get(..name.len()).is_some_and(|begin| begin.eq_ignore_ascii_case(name));
    let found = names.iter().position(begins)?;
    *text = text.get(names[found].len()..)?;
    Some(found)
}

impl Read {
    fn specifier(&mut self, c: char, text: &mut &str) -> Option<()> {
        let english = names("");
        match c {
            'Y' => {
                let before = text.len();
                let year = take_number(text, 4)?;
                self.at.year = if before - text.len() <= 2 { two_digit_year(year) } else { year };
            }
            'y' => self.at.year = two_digit_year(take_number(text, 2)?),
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
            'p' => self.afternoon = Some(take_name(text, &["AM", "PM"])? == 1),
            'M' => self.at.month = take_name(text, &english.months)? as u32 + 1,
            'b' => self.at.month = take_name(text, &english.short_months)? as u32 + 1,
            'W' => self.weekday = Some(take_name(text, &english.days)? as u32),
            'a' => self.weekday = Some(take_name(text, &english.short_days)? as u32),
            'w' => self.weekday = Some((take_number(text, 1).filter(|day| *day < 7)? + 6) % 7),
            'U' | 'u' | 'V' | 'v' => {
                let number = take_number(text, 2).filter(|week| *week <= 53)?;
                let (from_sunday, strict) = (matches!(c, 'U' | 'V'), matches!(c, 'V' | 'v'));
                self.week = Some(Week { number, from_sunday, strict });
            }
            'X' | 'x' => self.year_of_week = Some((take_number(text, 4)?, c == 'X')),
            'j' => self.day_of_year = Some(take_number(text, 3)?),
            'T' => self.all("%H:%i:%s", text)?,
            'r' => self.all("%h:%i:%s %p", text)?,
            '%' => *text = text.strip_prefix('%')?,
            _ => return None,
        }
        Some(())
    }
    fn all(&mut self, format: &str, text: &mut &str) -> Option<()> {
        let mut chars = format.chars();
        while let Some(c) = chars.next() {
            // What the text ends before stays zero.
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
                self.specifier(specifier, text)?;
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
            let (_, month, day) =
                civil_from_days(days_from_civil(i64::from(self.at.year), 1, 1) + i64::from(day) - 1);
            (self.at.month, self.at.day) = (month, day);
        }
        if let (Some(week), Some(weekday)) = (self.week, self.weekday) {
            (self.at.year, self.at.month, self.at.day) = self.day_of_week(week, weekday)?;
        }
        self.at.has_valid_time().then_some(self.at)
    }
    /// Year, month and day. A week of `%V` needs the year of `%X`, and that one no other.
    fn day_of_week(&self, week: Week, day: u32) -> Option<(u32, u32, u32)> {
        let year = match (week.strict, self.year_of_week) {
            (true, Some((year, from_sunday))) if from_sunday == week.from_sunday => year,
            (false, None) => self.at.year,
            _ => return None,
        };
        let first = DateTime { year, month: 1, day: 1, ..DateTime::default() };
        let begin = (weekday(first) as i64 + i64::from(week.from_sunday)) % 7;
        // The first week is the one with the first Sunday, or with most of its days in the year.
        let whole = if week.from_sunday { begin == 0 } else { begin <= 3 };
        let within = (i64::from(day) + i64::from(week.from_sunday)) % 7;
        let days = days_from_civil(i64::from(year), 1, 1) - begin + if whole { 0 } else { 7 };
        let (year, month, day) = civil_from_days(days + (i64::from(week.number) - 1) * 7 + within);
        Some((u32::try_from(year).ok()?, month, day))
    }
}

/// `my_str_to_date(text, format, 'd' | 't' | 'dt', digits)`.
fn str_to_date(args: &Args<'_>, ctx: &Context) -> Outcome {
    let (text, format, kind) = (args.text(0)?, args.text(1)?, args.text(2)?);
    let mut read = Read::default();
    let mut rest = &*text;
    let found = read.all(&format, &mut rest).and_then(|()| read.finish());
    let zeros = ZeroDates::of(ctx.session.lock().variables.sql_mode());
    let is_date = |at: &DateTime| at.is_valid() || parse_zero_date(&at.text(0), zeros).is_some();
    let Some(at) = found.filter(|at| kind == "t" || is_date(at)) else {
        let text = format!("Incorrect datetime value: '{text}' for function str_to_date");
        ctx.session.lock().warn(Level::Warning, 1411, text);
        return Err(Stop::Null);
    };
    let (kind, shown) = match &*kind {
        "t" => ("time", time_text(at.time_micros(), digits(args, 3))),
        "d" => ("date", at.date_text()),
        _ => ("datetime", at.text(digits(args, 3))),
    };
    if !rest.trim().is_empty() {
        super::warn_of_cut(ctx, kind, &text);
    }
    Ok(shown.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_sql_types::temporal::parse_datetime;

    #[test]
    fn dates_are_formatted_as_mysql_documents() {
        let english = node_sql_types::locales::locale("en_US").expect("the first").1;
        let at = parse_datetime("2009-10-04 22:23:00").expect("a date");
        assert_eq!(date_text(at, "%W %M %Y", english), "Sunday October 2009");
        assert_eq!(date_text(at, "%H:%i:%s", english), "22:23:00");
        let at = parse_datetime("1900-10-04 22:23:00").expect("a date");
        assert_eq!(date_text(at, "%D %y %a %d %m %b %j", english), "4th 00 Thu 04 10 Oct 277");
        let at = parse_datetime("1997-10-04 22:23:00").expect("a date");
        assert_eq!(date_text(at, "%H %k %I %r %T %S %w", english), "22 22 10 10:23:00 PM 22:23:00 00 6");
        let at = parse_datetime("1999-01-01").expect("a date");
        assert_eq!(date_text(at, "%X %V %z%%", english), "1998 52 z%");
    }

    #[test]
    fn dates_are_read_in_a_format() {
        let read = |text: &str, format: &str| {
            let (mut read, mut rest) = (Read::default(), text);
            read.all(format, &mut rest).and_then(|()| read.finish()).map(|d| d.text(0))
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
