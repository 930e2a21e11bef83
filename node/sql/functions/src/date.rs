//! Dates and times: casts, sums and differences, and Unix time.

use std::borrow::Cow;

use node_sql_catalog::context::{Context, Level};
use node_sql_catalog::encoding::Cell;
use node_sql_types::error::SqlError;
use node_sql_types::interval::{Span, composite, micros, shifted, units};
use node_sql_types::numeric_order::leading_double;
use node_sql_types::temporal::{
    Begin, DateTime, MAX_TIME_MICROS, ZeroDates, begin_of_datetime, begin_of_time, date_digits,
    days_from_civil, odd_delimiter, parse_datetime, parse_time, parse_zero_date, time_text,
};
use node_sql_types::types::Value;
use node_sql_types::zone::{Zone, local};

use super::clock::{local_now, names_of_time, zone};
use super::format::date_text;
use super::number::{decimal_text, parse_decimal, rescale};
use super::raw::{Args, Outcome, Scalar, Stop};
use super::signature::{Function, function};
use super::text::weights;

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("date(date) date?", |args, ctx| Ok(read_shown(args, ctx)?.date_text().into())),
    function("datediff(date, date) int? 9", |args, ctx| {
        let day = |n: usize| read_datetime(args, n, ctx).map(|d| d.to_micros().div_euclid(DAY));
        let (a, b) = (day(0), day(1));
        Ok(Value::Int(a? - b?))
    }),
    function("time_to_sec(time) int? 10", |args, ctx| Ok(Value::Int(read_time(args, 0, ctx)? / SECOND))),
];

/// What the translator asks for beside them.
pub(super) const HELPERS: &[(&str, Scalar)] = &[
    ("add_time", add_time),
    ("convert_tz", convert_tz),
    ("date_number", |args, _| {
        let text = args.text(0)?;
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let number = whole.parse().map_err(|_| Stop::Null)?;
        let digits = date_digits(number);
        if number == 0 && fraction.bytes().any(|digit| digit != b'0') {
            return Ok(format!("00000000000000.{fraction}").into());
        }
        let timed = digits.len() > 8 && !fraction.is_empty();
        Ok(if timed { format!("{digits}.{fraction}").into() } else { Value::Int(number) })
    }),
    ("date_operand", |args, ctx| {
        // What a DATE is compared with: a date if there is no time of day, so that an index can be used.
        operand(args, ctx, "DATE", |d| if d.time_micros() == 0 { d.date_text() } else { d.text(6) })
    }),
    ("datetime_operand", |args, ctx| {
        // What a DATETIME is compared with: with as many digits, or with all if it has more.
        let fsp = digits(args, 1);
        let fits = |d: DateTime| d.round(fsp).micros == d.micros;
        operand(args, ctx, "DATETIME", |d| d.text(if fits(d) { fsp } else { 6 }))
    }),
    // What is beside a date: a text that is none counts as the zero date.
    ("datetime_or_zero", |args, ctx| {
        args.text(0)?;
        Ok(read_shown(args, ctx).unwrap_or_default().text(6).into())
    }),
    ("extreme_date", extreme_date),
    // The same as a number: 0 for what is no date.
    ("extreme_date_number", |args, ctx| {
        let digits = |date: String| date.replace(|c: char| !c.is_ascii_digit() && c != '.', "");
        Ok(extreme_of(&compared(args)?, args, ctx).map_or(0.0, |date| leading_double(&digits(date))).into())
    }),
    ("from_unixtime", from_unixtime),
    ("maketime", maketime),
    ("my_date_add", date_add),
    // A decimal for a column of dates: without a fraction it is a number.
    ("whole_number", |args, _| {
        let text = args.text(0)?;
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        Ok(match whole.parse() {
            Ok(number) if fraction.bytes().all(|digit| digit == b'0') => Value::Int(number),
            // Only seconds have one.
            Ok(0..=99_999_999) => leading_double(&text).into(),
            _ => text.into_owned().into(),
        })
    }),
    // A date as a text, for what reads times from texts: it begins at midnight.
    ("at_midnight", |args, _| {
        let text = args.text(0)?;
        let is_date = text.len() == 10 && text.contains('-') && parse_datetime(&text).is_some();
        Ok(if is_date { format!("{text} 00:00:00") } else { text.into_owned() }.into())
    }),
    // A time of day as one of today; anything else as it is.
    ("of_today", |args, ctx| {
        let text = args.text(0)?;
        if !is_time(&text) {
            return Ok(text.into_owned().into());
        }
        let digits = text.split_once('.').map_or(0, |(_, digits)| digits.len().min(6) as u8);
        let (time, now) = (parse_time(&text).ok_or(Stop::Null)?, local_now(ctx));
        Ok(DateTime::from_micros(now.to_micros() - now.time_micros() + time).text(digits).into())
    }),
    ("sec_to_time", |args, _| {
        let micros = match args.get(0) {
            Cell::Int(value) => value.saturating_mul(SECOND),
            other => micros_of(other)?,
        };
        time(micros, digits(args, 1))
    }),
    ("temporal_number", temporal_number),
    ("time_diff", time_diff),
    ("timestamp_diff", timestamp_diff),
    ("to_year", |args, _| {
        Ok(match args.int(0)? {
            year @ 1..=69 => Value::Int(year + 2000),
            year @ 70..=99 => Value::Int(year + 1900),
            year @ (0 | 1901..=2155) => Value::Int(year),
            _ => Value::Null,
        })
    }),
    // What is beside a time: the same.
    ("time_or_zero", |args, ctx| {
        args.text(0)?;
        time(read_time(args, 0, ctx).unwrap_or_default(), digits(args, 1))
    }),
    ("to_datetime", |args, ctx| Ok(read_shown(args, ctx)?.text(digits(args, 1)).into())),
    ("to_time", |args, ctx| time(read_time(args, 0, ctx)?, digits(args, 1))),
    ("unix_timestamp", unix_timestamp),
];

const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;

/// `[-]HH:MM:SS[.f]`: the canonical text of a TIME.
pub(super) fn is_time(text: &str) -> bool {
    let text = text.strip_prefix('-').unwrap_or(text);
    let colons = text.bytes().filter(|c| *c == b':').count();
    let hours = text.find(':').unwrap_or(0);
    colons == 2
        && (2..=3).contains(&hours)
        && text.bytes().all(|c| c.is_ascii_digit() || c == b':' || c == b'.')
}

/// A date with a time of day; a date alone is read as a time where that is wanted (`2024-02-29` is 00:20:24).
fn dated(text: &str) -> Option<DateTime> {
    parse_datetime(text).filter(|_| text.trim().len() > 10 && !is_time(text))
}

/// What a text begins with, with a warning if more follows; NULL and a warning if it begins with nothing of the kind.
fn or_warn<T>(read: Option<Begin<T>>, kind: &str, text: &str, ctx: &Context) -> Outcome<T> {
    let how = match read {
        Some(Begin { value, cut: false }) => return Ok(value),
        Some(_) => "Truncated incorrect",
        None => "Incorrect",
    };
    ctx.session.lock().warn(Level::Warning, 1292, format!("{how} {kind} value: '{text}'"));
    read.map(|begin| begin.value).ok_or(Stop::Null)
}

/// An argument as text, without the offset that a moment may end with; a number as long as one of a date.
fn dated_text<'a>(args: &Args<'a>, at: usize, ctx: &Context) -> Outcome<Cow<'a, str>> {
    match args.get(at) {
        Cell::Int(number) => Ok(Cow::Owned(date_digits(number))),
        _ => Ok(local(args.text(at)?, || zone(ctx))),
    }
}

/// Reads a date with or without a time.
pub(super) fn read_datetime(args: &Args<'_>, at: usize, ctx: &Context) -> Outcome<DateTime> {
    let text = dated_text(args, at, ctx)?;
    let read = or_warn(begin_of_datetime(&text), "datetime", &args.text(at)?, ctx)?;
    if let Some(odd) = odd_delimiter(&text, 1).filter(|_| matches!(args.get(at), Cell::Text(_))) {
        ctx.session.lock().warn(Level::Warning, odd.code, odd.message);
    }
    Ok(read)
}

/// The same for what only looks at the parts of a date: those may be zero.
pub(super) fn read_parts(args: &Args<'_>, at: usize, ctx: &Context) -> Outcome<DateTime> {
    match parse_zero_date(&args.text(at)?, ZeroDates::ALL) {
        Some(zero) => Ok(zero),
        None => read_datetime(args, at, ctx),
    }
}

/// A date that results from another: one with zeros only where the session has such.
fn read_shown(args: &Args<'_>, ctx: &Context) -> Outcome<DateTime> {
    let text = match args.get(0) {
        Cell::Int(number @ 1..) => Cow::Owned(date_digits(number)),
        _ => args.text(0)?,
    };
    // Only the number 0 is a date.
    let written = matches!(args.get(0), Cell::Text(_)) && text.trim() == "0";
    match parse_zero_date(&text, ZeroDates::ALL) {
        Some(_) if written => or_warn(None, "datetime", &text, ctx),
        Some(zero) => {
            let allowed = ZeroDates::of(ctx.session.lock().variables.sql_mode());
            let read = parse_zero_date(&text, allowed).map(|_| Begin { value: zero, cut: false });
            or_warn(read, "datetime", &text, ctx)
        }
        None => read_datetime(args, 0, ctx),
    }
}

/// Reads a time of day or span in microseconds.
pub(super) fn read_time(args: &Args<'_>, at: usize, ctx: &Context) -> Outcome<i64> {
    let text = match args.get(at) {
        // More than the digits of any date.
        Cell::Double(number) if number.abs() >= 1e14 => return Err(Stop::Null),
        Cell::Double(number) => Cow::Owned(number.to_string()),
        _ => local(args.text(at)?, || zone(ctx)),
    };
    let micros = or_warn(begin_of_time(&text), "time", &text, ctx)?;
    if micros.abs() > MAX_TIME_MICROS && matches!(args.get(at), Cell::Int(_) | Cell::Double(_)) {
        return Err(Stop::Null);
    }
    Ok(micros.clamp(-MAX_TIME_MICROS, MAX_TIME_MICROS))
}

/// An argument that says how many digits of a second are wanted.
pub(super) fn digits(args: &Args<'_>, at: usize) -> u8 {
    args.get(at).int().unwrap_or(0).clamp(0, 6) as u8
}

/// A TIME: the nearest there is.
fn time(micros: i64, fsp: u8) -> Outcome {
    Ok(time_text(micros.clamp(-MAX_TIME_MICROS, MAX_TIME_MICROS), fsp).into())
}

fn operand(args: &Args<'_>, ctx: &Context, kind: &str, show: impl Fn(DateTime) -> String) -> Outcome {
    let text = local(args.text(0)?, || zone(ctx));
    match parse_datetime(&text).or_else(|| parse_zero_date(&text, ZeroDates::ALL)) {
        Some(parsed) => Ok(show(parsed).into()),
        None => Err(SqlError::new(1525, format!("Incorrect {kind} value: '{text}'")).into()),
    }
}

/// A date or time as a number: its digits.
fn temporal_number(args: &Args<'_>, _: &Context) -> Outcome {
    let text = args.text(0)?;
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let digits: String = whole.chars().filter(char::is_ascii_digit).collect();
    let number = digits.parse::<i64>().unwrap_or(0);
    let sign = if whole.starts_with('-') { "-" } else { "" };
    Ok(match (fraction, sign) {
        ("", "") => Value::Int(number),
        ("", _) => Value::Int(-number),
        _ => Value::Text(format!("{sign}{number}.{fraction}")),
    })
}

/// A number of seconds, as microseconds.
fn micros_of(arg: Cell<'_>) -> Outcome<i64> {
    let rounded = |seconds: f64| (seconds * 1e6).round() as i64;
    let micros = match arg {
        Cell::Int(value) => value.checked_mul(SECOND),
        Cell::Double(value) => Some(rounded(value)),
        other => match other.text().as_deref().and_then(parse_decimal) {
            Some((value, scale)) => rescale(value, scale, 6).and_then(|value| i64::try_from(value).ok()),
            None => other.double().map(rounded),
        },
    };
    micros.ok_or(Stop::Null)
}

fn span_of(amount: Cell<'_>, unit: &str) -> Option<Span> {
    let units = units(unit)?;
    // What is beyond a BIGINT is below zero.
    let amount = match amount {
        Cell::Text(digits) => {
            let large = std::str::from_utf8(digits).ok().and_then(|digits| digits.parse::<u64>().ok());
            large.map_or(amount, |number| Cell::Int(number as i64))
        }
        _ => amount,
    };
    let [(_, one)] = units else { return composite(&amount.text()?, units) };
    if unit == "SECOND" {
        // What is less than a microsecond is cut.
        let exact = amount.text().as_deref().and_then(parse_decimal).filter(|(_, scale)| *scale > 6);
        let cut = |(value, scale)| i64::try_from(value / 10_i128.checked_pow(scale - 6)?).ok();
        return Some(micros(exact.and_then(cut).map_or_else(|| micros_of(amount).ok(), Some)?));
    }
    let count = amount.int()?;
    Some(Span { months: count.checked_mul(one.months)?, micros: count.checked_mul(one.micros)? })
}

/// `my_date_add(base, amount, unit, sign, kind)`: the kind is what the translator knows of the result.
fn date_add(args: &Args<'_>, ctx: &Context) -> Outcome {
    let base = local(args.text(0)?, || zone(ctx));
    let (unit, sign, kind) = (args.text(2)?, args.int(3)?, args.text(4)?);
    if args.get(1) == Cell::Null {
        return Err(Stop::Null);
    }
    let Some(span) = span_of(args.get(1), &unit) else { return overflow(ctx) };
    let span = Span { months: span.months.saturating_mul(sign), micros: span.micros.saturating_mul(sign) };
    if let Some(fsp) = kind.strip_prefix('t') {
        return time(read_time(args, 0, ctx)?.saturating_add(span.micros), fsp.parse().unwrap_or(0));
    }
    let at = match &*kind {
        // A time of day in a string is none of today.
        "s" | "S" => or_warn(begin_of_datetime(&dated_text(args, 0, ctx)?), "datetime", &base, ctx)?,
        _ => read_datetime(args, 0, ctx)?,
    };
    let Some(moved) = shifted(at, span) else { return overflow(ctx) };
    Ok(Value::Text(match &*kind {
        "d" => moved.date_text(),
        "s" if base.trim().len() <= 10 && moved.time_micros() == 0 => moved.date_text(),
        "s" | "S" => moved.text(if moved.micros == 0 { 0 } else { 6 }),
        fsp => moved.text(fsp.parse().unwrap_or(0)),
    }))
}

fn overflow(ctx: &Context) -> Outcome {
    ctx.session.lock().warn(Level::Warning, 1441, "Datetime function: datetime field overflow");
    Err(Stop::Null)
}

/// The date that one without a month or day stands for, where MySQL computes with it.
fn before_first(zero: DateTime) -> Option<DateTime> {
    let first = DateTime { month: zero.month.max(1), day: zero.day.max(1), ..zero };
    let before = i64::from(zero.month == 0) * 31 + i64::from(zero.day == 0);
    (zero.year > 0).then(|| DateTime::from_micros(first.to_micros() - before * DAY))
}

/// `add_time(a, b, sign, digits)`.
fn add_time(args: &Args<'_>, ctx: &Context) -> Outcome {
    let (text, sign) = (args.text(0)?, args.int(2)?);
    // The first is read first: a wrong one is an error, whatever the second is.
    let at = match parse_zero_date(&text, ZeroDates::ALL).filter(|_| text.len() > 10 && !is_time(&text)) {
        Some(zero) => Some(before_first(zero).ok_or(Stop::Null)?),
        None => dated(&text),
    };
    let from = if at.is_none() { read_time(args, 0, ctx)? } else { 0 };
    if dated(&args.text(1)?).is_some() {
        return Err(Stop::Null);
    }
    let more = read_time(args, 1, ctx)? * sign;
    // NULL: those that there are.
    let fsp = |micros: i64| match args.get(3) {
        Cell::Null if micros % SECOND == 0 => 0,
        Cell::Null => 6,
        _ => digits(args, 3),
    };
    match at {
        None => time(from + more, fsp(from + more)),
        Some(at) => shifted(at, micros(more))
            .map_or_else(|| overflow(ctx), |moved| Ok(moved.text(fsp(i64::from(moved.micros))).into())),
    }
}

/// `time_diff(a, b, digits)`: of two times or of two dates with times.
fn time_diff(args: &Args<'_>, ctx: &Context) -> Outcome {
    let difference = match (dated(&args.text(0)?), dated(&args.text(1)?)) {
        (Some(a), Some(b)) => a.to_micros() - b.to_micros(),
        (None, None) => {
            let (a, b) = (read_time(args, 0, ctx), read_time(args, 1, ctx));
            a? - b?
        }
        _ => return Err(Stop::Null),
    };
    time(difference, digits(args, 2))
}

/// Whole months from `a` to `b`.
fn months_between(a: DateTime, b: DateTime) -> i64 {
    if b.to_micros() < a.to_micros() {
        return -months_between(b, a);
    }
    let months = |d: DateTime| i64::from(d.year) * 12 + i64::from(d.month);
    let rest = |d: DateTime| (d.day, d.time_micros());
    months(b) - months(a) - i64::from(rest(b) < rest(a))
}

/// `timestamp_diff(unit, a, b)`: from `a` to `b`.
fn timestamp_diff(args: &Args<'_>, ctx: &Context) -> Outcome {
    let unit = args.text(0)?;
    let (a, b) = (read_datetime(args, 1, ctx), read_datetime(args, 2, ctx));
    let (a, b) = (a?, b?);
    Ok(Value::Int(match units(&unit).ok_or(Stop::Null)? {
        [(_, one)] if one.months > 0 => months_between(a, b) / one.months,
        [(_, one)] => (b.to_micros() - a.to_micros()) / one.micros,
        _ => b.to_micros() - a.to_micros(),
    }))
}

/// UNIX_TIMESTAMP(): the arguments are in the session's time zone.
fn unix_timestamp(args: &Args<'_>, ctx: &Context) -> Outcome {
    if args.is_empty() {
        return Ok(Value::Int(ctx.session.lock().statement_micros.div_euclid(SECOND)));
    }
    let text = dated_text(args, 0, ctx)?;
    let Ok(at) = read_datetime(args, 0, ctx) else { return Ok(Value::Int(0)) };
    let micros = zone(ctx).to_utc(at).to_micros().max(0);
    match text.rsplit_once('.') {
        Some((whole, fraction)) if (whole.contains(':') || whole.len() > 8) && !fraction.is_empty() => {
            let scale = fraction.len().min(6) as u32;
            let value = rescale(i128::from(micros), 6, scale).unwrap_or(0);
            Ok(decimal_text(value, scale).into())
        }
        _ => Ok(Value::Int(micros / SECOND)),
    }
}

/// FROM_UNIXTIME(): with all six digits, which the caller cuts, or in a format.
fn from_unixtime(args: &Args<'_>, ctx: &Context) -> Outcome {
    let micros = micros_of(args.get(0))?;
    // 3001-01-18 23:59:59 is MySQL's end of Unix time.
    if !(0..=32_536_771_199 * SECOND + 999_999).contains(&micros) {
        return Err(Stop::Null);
    }
    let at = zone(ctx).of_utc(DateTime::from_micros(micros));
    Ok(if args.len() > 1 { date_text(at, &args.text(1)?, names_of_time(ctx)) } else { at.text(6) }.into())
}

/// `extreme_date('max' | 'min', digits, collation, a, b, …)`: GREATEST or LEAST where some are dates. Others say one too, or
/// come before all that do; if such a one is what is looked for, all are compared as texts. NULL digits: dates without a time.
fn extreme_date(args: &Args<'_>, ctx: &Context) -> Outcome {
    let greatest = args.text(0)? == "max";
    let texts = compared(args)?;
    if let Some(date) = extreme_of(&texts, args, ctx) {
        return Ok(date.into());
    }
    let collation = args.text(2)?;
    let by_weight = texts.into_iter().map(|text| (weights(text.as_bytes(), &collation), text));
    let found = if greatest { by_weight.max() } else { by_weight.min() };
    Ok(found.map(|(_, text)| text.into_owned()).into())
}

fn compared<'a>(args: &Args<'a>) -> Outcome<Vec<Cow<'a, str>>> {
    (3..args.len()).map(|at| args.text(at)).collect()
}

/// The date that is looked for, if it is one.
fn extreme_of(texts: &[Cow<'_, str>], args: &Args<'_>, ctx: &Context) -> Option<String> {
    let kind = if args.get(1) == Cell::Null { "date" } else { "datetime" };
    let dates = texts.iter().map(|text| {
        let whole = begin_of_datetime(text).map(|begin| begin.value);
        let at = whole.or_else(|| parse_zero_date(text, ZeroDates::ALL));
        if at.is_none() {
            ctx.session.lock().warn(Level::Warning, 1292, format!("Incorrect {kind} value: '{text}'"));
        }
        at
    });
    let rank = |date: &Option<DateTime>| date.map(|at| (at.year, at.month, at.day, at.time_micros()));
    let found = if args.text(0).ok()? == "max" { dates.max_by_key(rank) } else { dates.min_by_key(rank) };
    let at = found??;
    Some(if args.get(1) == Cell::Null { at.date_text() } else { at.text(digits(args, 1)) })
}

fn maketime(args: &Args<'_>, _: &Context) -> Outcome {
    let (hour, minute, second) = (args.int(0)?, args.int(1)?, micros_of(args.get(2))?);
    if !(0..60).contains(&minute) || !(0..60 * SECOND).contains(&second) {
        return Err(Stop::Null);
    }
    let rest = minute * 60 * SECOND + second;
    let hours = hour.clamp(-1000, 1000) * 3600 * SECOND;
    time(if hour < 0 { hours - rest } else { hours + rest }, digits(args, 3))
}

fn convert_tz(args: &Args<'_>, ctx: &Context) -> Outcome {
    let zone = |n: usize| Zone::by_name(&args.text(n)?).ok_or(Stop::Null);
    let (from, to) = (zone(1)?, zone(2)?);
    let at = read_datetime(args, 0, ctx)?;
    let later = to.of_utc(from.to_utc(at)).to_micros() - at.to_micros();
    let moved = shifted(at, micros(later));
    Ok(moved.map(|d| d.text(if d.micros == 0 { 0 } else { 6 })).into())
}

/// Days since 1970 of a date.
pub(super) fn day_number(at: DateTime) -> i64 {
    days_from_civil(i64::from(at.year), at.month, at.day)
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_sql_types::interval::months;

    fn at(text: &str) -> DateTime {
        parse_datetime(text).expect("a date")
    }

    #[test]
    fn months_are_added_within_the_calendar() {
        let moved = |from: &str, span: Span| shifted(at(from), span).map(DateTime::date_text);
        assert_eq!(moved("2024-01-31", months(1)).as_deref(), Some("2024-02-29"));
        assert_eq!(moved("2024-02-29", months(12)).as_deref(), Some("2025-02-28"));
        assert_eq!(moved("9999-12-31", months(1)), None);
        assert_eq!(moved("9999-12-31", micros(DAY)), None);
    }

    #[test]
    fn composite_units_are_read_from_the_right() {
        let read = |text: &str, unit: &str| span_of(Cell::Text(text.as_bytes()), unit);
        assert_eq!(read("1:30", "HOUR_MINUTE"), Some(micros(5400 * SECOND)));
        assert_eq!(read("30", "HOUR_MINUTE"), Some(micros(1800 * SECOND)));
        assert_eq!(read("1.5", "SECOND_MICROSECOND"), Some(micros(1_500_000)));
        assert_eq!(read("-1-2", "YEAR_MONTH"), Some(months(-14)));
        assert_eq!(read("1:2:3", "HOUR_MINUTE"), None);
    }

    #[test]
    fn whole_months_between_dates_look_at_the_day_and_the_time() {
        assert_eq!(months_between(at("2024-01-31"), at("2024-02-29")), 0);
        assert_eq!(months_between(at("2024-01-15"), at("2024-02-15")), 1);
        assert_eq!(months_between(at("2024-01-15 00:00:01"), at("2024-02-15")), 0);
        assert_eq!(months_between(at("2024-02-15"), at("2024-01-15")), -1);
    }
}
