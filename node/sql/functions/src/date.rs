//! SQL functions for date and time casts, arithmetic and Unix time.

use std::borrow::Cow;

use node_error_codes::ER_TRUNCATED_WRONG_VALUE;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::{SqlError, WarningLevel};
use node_sql_types::interval::{Interval, add_interval, micros, parse_composite_interval, unit_components};
use node_sql_types::numeric_order::parse_leading_double;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::{
    AllowedZeroDates, DateTime, MAX_TIME_MICROS, ParsedPrefix, days_from_civil, deprecated_delimiter_warning,
    format_time, pad_date_number, parse_datetime, parse_datetime_prefix, parse_invalid_date, parse_time,
    parse_time_prefix, parse_zero_date,
};
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset, stored_timestamp};
use node_sql_types::types::Value;
use node_tables::encoding::Cell;

use super::clock::{local_now, session_locale_names, session_zone};
use super::date_format::format_datetime;
use super::number::{decimal_text, parse_decimal, rescale};
use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};
use super::string::collation_weights;

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("date(date:date) date?", |args, ctx| {
        Ok(read_datetime_per_sql_mode(args, ctx)?.format_date().into())
    }),
    function("datediff(date, date) int? 9", |args, ctx| {
        let day = |n: usize| read_datetime(args, n, ctx).map(|d| d.to_micros().div_euclid(MICROS_PER_DAY));
        let (a, b) = (day(0), day(1));
        Ok(Value::Int(a? - b?))
    }),
    function("time_to_sec(time:time) int? 10", |args, ctx| {
        Ok(Value::Int(read_time(args, 0, ctx)? / MICROS_PER_SECOND))
    }),
];

/// Internal date and time functions that the MySQL-to-SQLite translator calls in the SQL that it generates.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("add_time", add_time),
    ("convert_tz", convert_tz),
    ("date_number", |args, _| {
        let text = args.text(0)?;
        let (integer_part, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let number = integer_part.parse().map_err(|_| NullOrError::Null)?;
        let digits = pad_date_number(number);
        if number == 0 && fraction.bytes().any(|digit| digit != b'0') {
            return Ok((!text.starts_with('-')).then(|| format!("00000000000000.{fraction}")).into());
        }
        let timed = digits.len() > 8 && !fraction.is_empty();
        Ok(if timed { format!("{digits}.{fraction}").into() } else { Value::Int(number) })
    }),
    ("shorten_datetime", |args, _| {
        // Cuts a DATETIME(6) to the length of a column's values if that drops only zeros. Otherwise it already sorts
        // correctly among them.
        let text = args.text(0)?;
        let parts = usize::try_from(args.int(1)?).ok().and_then(|length| text.split_at_checked(length));
        let exact = parts.filter(|(_, rest)| !rest.contains(|c| matches!(c, '1'..='9')));
        Ok(exact.map_or(&*text, |(short, _)| short).into())
    }),
    ("date_operand", |args, ctx| {
        // Converts a value for comparison with a DATE. Midnight becomes a plain date, so that an index can be
        // used.
        date_comparison_operand(args, ctx, "date", |d| {
            if d.time_micros() == 0 { d.format_date() } else { d.format(6) }
        })
    }),
    ("datetime_operand", |args, ctx| {
        // Converts a value for comparison with a DATETIME, using the column's precision unless that would
        // lose digits.
        let fsp = precision_arg(args, 1);
        let fits = |d: DateTime| d.round(fsp).micros == d.micros;
        date_comparison_operand(args, ctx, "datetime", |d| d.format(if fits(d) { fsp } else { 6 }))
    }),
    // Converts a value to a datetime, for an expression that combines it with a date. An invalid string
    // becomes the zero date.
    ("datetime_or_zero", |args, ctx| {
        args.text(0)?;
        Ok(read_datetime_per_sql_mode(args, ctx).unwrap_or_default().format(6).into())
    }),
    ("extreme_date", extreme_date),
    // Like `extreme_date`, but returns a number, or 0 if the result is not a date.
    ("extreme_date_number", |args, ctx| {
        let digits = |date: String| date.replace(|c: char| !c.is_ascii_digit() && c != '.', "");
        Ok(greatest_or_least_date(&greatest_least_operands(args)?, args, ctx)
            .map_or(0.0, |date| parse_leading_double(&digits(date)))
            .into())
    }),
    ("from_unixtime", from_unixtime),
    ("maketime", maketime),
    ("my_date_add", date_add),
    // Converts a decimal so that it can be read as a date. A decimal without a fraction becomes an integer.
    ("whole_number", |args, _| {
        let text = args.text(0)?;
        let (integer_part, fraction) = text.split_once('.').unwrap_or((&text, ""));
        Ok(match integer_part.parse() {
            Ok(number) if fraction.bytes().all(|digit| digit == b'0') => Value::Int(number),
            // A number that is read as a date may have a fraction only if its digits include the seconds.
            Ok(0..=99_999_999) => parse_leading_double(&text).into(),
            _ => text.into_owned().into(),
        })
    }),
    // Appends midnight to a date string, for functions that parse a time from a string.
    ("at_midnight", |args, _| {
        let text = args.text(0)?;
        let is_date = text.len() == 10 && text.contains('-') && parse_datetime(&text).is_some();
        Ok(if is_date { format!("{text} 00:00:00") } else { text.into_owned() }.into())
    }),
    // Combines a time of day with today's date, and returns any other value unchanged.
    ("of_today", |args, ctx| {
        let text = args.text(0)?;
        if !is_canonical_time(&text) {
            return Ok(text.into_owned().into());
        }
        let digits = text.split_once('.').map_or(0, |(_, digits)| digits.len().min(6) as u8);
        let (time, now) = (parse_time(&text).ok_or(NullOrError::Null)?, local_now(ctx));
        Ok(DateTime::from_micros(now.to_micros() - now.time_micros() + time).format(digits).into())
    }),
    ("sec_to_time", |args, ctx| {
        let micros = match args.get(0) {
            Cell::Int(value) => value.saturating_mul(MICROS_PER_SECOND),
            other => seconds_to_micros(other)?,
        };
        time_value(ctx, micros, precision_arg(args, 1))
    }),
    ("temporal_number", temporal_number),
    ("time_between_dates", time_between_dates),
    ("time_diff", time_diff),
    // Validates a decimal that is read as a time. Its text would be clamped instead.
    ("time_number", |args, ctx| {
        check_time_number(&args.text(0)?, ctx)?;
        Ok(args.get(0).to_value())
    }),
    ("timestamp_diff", timestamp_diff),
    // Returns the digits with which a string starts, for a cast to YEAR.
    ("year_digits", |args, ctx| {
        let text = args.text(0)?;
        let rest = text.trim().trim_start_matches('+');
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
        if digits.is_empty() || digits != rest {
            super::warn_truncated(ctx, "YEAR", &text);
        }
        Ok(digits.parse().ok().map(|year| Value::Int(if year == 0 { 2000 } else { year })).into())
    }),
    ("to_year", |args, _| {
        Ok(match args.int(0)? {
            year @ 1..=69 => Value::Int(year + 2000),
            year @ 70..=99 => Value::Int(year + 1900),
            year @ (0 | 1901..=2155) => Value::Int(year),
            _ => Value::Null,
        })
    }),
    // Reads a bound string for which a date column is searched. Trailing text and days such as February 31 pass.
    ("searched_datetime", |args, ctx| {
        let text = apply_utc_offset(args.text(0)?, || session_zone(ctx));
        let prefix = parse_datetime_prefix(&text).map(|prefix| prefix.value);
        let parsed = prefix.or_else(|| parse_invalid_date(&text));
        Ok(parsed.map_or_else(|| read_datetime_per_sql_mode(args, ctx), Ok)?.format(6).into())
    }),
    // Converts a value to a TIME, for an expression that combines it with a TIME. An invalid string becomes
    // 00:00:00.
    ("time_or_zero", |args, ctx| {
        args.text(0)?;
        time_value(ctx, read_time(args, 0, ctx).unwrap_or_default(), precision_arg(args, 1))
    }),
    // Converts an item of CASE or IN to a TIME. As in MySQL, an invalid string becomes -1 microsecond.
    ("listed_time", |args, ctx| {
        args.text(0)?;
        time_value(ctx, read_time(args, 0, ctx).unwrap_or(-1), 6)
    }),
    ("to_datetime", |args, ctx| {
        let (at, digits) = (read_datetime_per_sql_mode(args, ctx)?, precision_arg(args, 1));
        // Rounding up to the next second is date arithmetic, which needs a complete date.
        if (at.month == 0 || at.day == 0) && at.round(digits).second != at.second
            || at.overflows_when_rounded(digits)
        {
            return warn_overflow(ctx);
        }
        Ok(at.format(digits).into())
    }),
    ("timestamp_to_local", |args, ctx| {
        Ok(apply_utc_offset(args.text(0)?, || session_zone(ctx)).into_owned().into())
    }),
    ("timestamp_to_utc", |args, ctx| {
        Ok(stored_timestamp(&args.text(0)?, precision_arg(args, 1), session_zone(ctx)).into())
    }),
    ("to_time", |args, ctx| time_value(ctx, read_time(args, 0, ctx)?, precision_arg(args, 1))),
    ("unix_timestamp", unix_timestamp),
];

const MICROS_PER_SECOND: i64 = 1_000_000;
pub(super) const MICROS_PER_DAY: i64 = 86_400 * MICROS_PER_SECOND;

/// Returns whether a string has the canonical TIME format, `[-]HH:MM:SS[.f]`.
pub(super) fn is_canonical_time(text: &str) -> bool {
    let text = text.strip_prefix('-').unwrap_or(text);
    let colons = text.bytes().filter(|c| *c == b':').count();
    let hours = text.find(':').unwrap_or(0);
    colons == 2
        && (2..=3).contains(&hours)
        && text.bytes().all(|c| c.is_ascii_digit() || c == b':' || c == b'.')
}

/// Parses a datetime only if it includes a time of day. Where a time is expected, a bare date is read as a
/// time (`2024-02-29` is 00:20:24).
fn parse_datetime_with_time(text: &str) -> Option<DateTime> {
    parse_datetime(text).filter(|_| text.trim().len() > 10 && !is_canonical_time(text))
}

/// Like `parse_datetime_with_time`, but for an argument, which may be an allowed invalid date.
fn datetime_with_time_arg(
    args: &Args<'_>,
    at: usize,
    ctx: &SessionContext,
) -> FunctionResult<Option<DateTime>> {
    let text = apply_utc_offset(args.text(at)?, || session_zone(ctx));
    let invalid = || parse_allowed_invalid_date(args.get(at), &text, ctx).filter(|_| text.trim().len() > 10);
    Ok(parse_datetime_with_time(&text).or_else(invalid))
}

/// Returns the parsed value, with a warning if trailing characters were ignored. If parsing failed, warns and
/// returns NULL.
fn value_or_warn<T>(
    read: Option<ParsedPrefix<T>>,
    kind: &str,
    text: &str,
    ctx: &SessionContext,
) -> FunctionResult<T> {
    let how = match read {
        Some(ParsedPrefix { value, has_trailing: false }) => return Ok(value),
        Some(_) => "Truncated incorrect",
        None => "Incorrect",
    };
    ctx.session.lock().warn(
        WarningLevel::Warning,
        ER_TRUNCATED_WRONG_VALUE,
        format!("{how} {kind} value: '{text}'"),
    );
    read.map(|begin| begin.value).ok_or(NullOrError::Null)
}

/// Returns an argument as a datetime string. A value with a UTC offset is converted to the session time zone,
/// and a number is padded with zeros to the length of a date.
fn datetime_arg_text<'a>(args: &Args<'a>, at: usize, ctx: &SessionContext) -> FunctionResult<Cow<'a, str>> {
    match args.get(at) {
        Cell::Int(number) => Ok(Cow::Owned(pad_date_number(number))),
        _ => Ok(apply_utc_offset(args.text(at)?, || session_zone(ctx))),
    }
}

/// Parses an argument such as `1990-02-30`, if `ALLOW_INVALID_DATES` is on or the value comes from a date
/// column. The translator passes the values of date columns as blobs, and all other strings as text.
fn parse_allowed_invalid_date(arg: Cell<'_>, text: &str, ctx: &SessionContext) -> Option<DateTime> {
    parse_invalid_date(text).filter(|_| {
        matches!(arg, Cell::Bytes(_))
            || ctx.session.lock().variables.sql_mode().contains(SqlMode::ALLOW_INVALID_DATES)
    })
}

/// Parses the start of a date argument, whose text is `text`.
fn parse_date_arg(arg: Cell<'_>, text: &str, ctx: &SessionContext) -> Option<ParsedPrefix<DateTime>> {
    parse_datetime_prefix(text).or_else(|| {
        parse_allowed_invalid_date(arg, text, ctx).map(|value| ParsedPrefix { value, has_trailing: false })
    })
}

/// Reads an argument as a date, with or without a time of day.
pub(super) fn read_datetime(args: &Args<'_>, at: usize, ctx: &SessionContext) -> FunctionResult<DateTime> {
    let text = datetime_arg_text(args, at, ctx)?;
    let read = value_or_warn(parse_date_arg(args.get(at), &text, ctx), "datetime", &args.text(at)?, ctx)?;
    if let Some(odd) =
        deprecated_delimiter_warning(&text, 1).filter(|_| matches!(args.get(at), Cell::Text(_)))
    {
        ctx.session.lock().warn(WarningLevel::Warning, odd.code, odd.message);
    }
    Ok(read)
}

/// Like `read_datetime`, but accepts a zero year, month or day, for functions that only extract parts of a
/// date.
pub(super) fn read_datetime_allow_zeros(
    args: &Args<'_>,
    at: usize,
    ctx: &SessionContext,
) -> FunctionResult<DateTime> {
    let text = datetime_arg_text(args, at, ctx)?;
    // The number 0 is the zero date, but the string is not.
    match parse_zero_date(&text, AllowedZeroDates::ZEROS)
        .filter(|_| text != "0" || !matches!(args.get(at), Cell::Text(_)))
    {
        Some(zero) => Ok(zero),
        None => read_datetime(args, at, ctx),
    }
}

/// Reads a date that will be returned to the client. A zero year, month or day is accepted only if `sql_mode`
/// allows it.
fn read_datetime_per_sql_mode(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult<DateTime> {
    let text = match args.get(0) {
        Cell::Int(number @ 1..) => Cow::Owned(pad_date_number(number)),
        _ => args.text(0)?,
    };
    // The number 0 is the zero date, but the string '0' is invalid.
    let is_zero_string = matches!(args.get(0), Cell::Text(_)) && text.trim() == "0";
    match parse_zero_date(&text, AllowedZeroDates::ZEROS) {
        Some(_) if is_zero_string => value_or_warn(None, "datetime", &text, ctx),
        Some(zero) => {
            let allowed = AllowedZeroDates::from_sql_mode(ctx.session.lock().variables.sql_mode());
            let read =
                parse_zero_date(&text, allowed).map(|_| ParsedPrefix { value: zero, has_trailing: false });
            value_or_warn(read, "datetime", &text, ctx)
        }
        None => read_datetime(args, 0, ctx),
    }
}

/// Reads a time of day or a duration, in microseconds.
pub(super) fn read_time(args: &Args<'_>, at: usize, ctx: &SessionContext) -> FunctionResult<i64> {
    let text = match args.get(at) {
        Cell::Double(number) => Cow::Owned(number.to_string()),
        _ => apply_utc_offset(args.text(at)?, || session_zone(ctx)),
    };
    if matches!(args.get(at), Cell::Int(_) | Cell::Double(_)) {
        check_time_number(&text, ctx)?;
    }
    let parsed = parse_time_prefix(&text).or_else(|| {
        let value = parse_allowed_invalid_date(args.get(at), &text, ctx)?.time_micros();
        Some(ParsedPrefix { value, has_trailing: false })
    });
    let micros = value_or_warn(parsed, "time", &text, ctx)?;
    Ok(clamp_time(micros, ctx))
}

/// Warns and returns NULL if a number exceeds 838:59:59 and is not a datetime.
fn check_time_number(digits: &str, ctx: &SessionContext) -> FunctionResult<()> {
    let number = parse_leading_double(digits);
    let is_datetime =
        || (1e10..1e14).contains(&number) && parse_datetime(&pad_date_number(number as i64)).is_some();
    if number.abs() < 8_385_960.0 || is_datetime() {
        return Ok(());
    }
    super::warn_truncated(ctx, "time", digits);
    Err(NullOrError::Null)
}

/// Limits a time to the range of TIME, with a warning.
fn clamp_time(micros: i64, ctx: &SessionContext) -> i64 {
    let clamped = micros.clamp(-MAX_TIME_MICROS, MAX_TIME_MICROS);
    if clamped != micros {
        super::warn_truncated(ctx, "time", &format_time(micros.clamp(i64::MIN / 2, i64::MAX / 2), 0));
    }
    clamped
}

/// Reads a fractional seconds precision argument, clamped to 0–6.
pub(super) fn precision_arg(args: &Args<'_>, at: usize) -> u8 {
    args.get(at).int().unwrap_or(0).clamp(0, 6) as u8
}

/// Formats a TIME result, clamped to the valid range.
fn time_value(ctx: &SessionContext, micros: i64, fsp: u8) -> FunctionResult {
    Ok(format_time(clamp_time(micros, ctx), fsp).into())
}

fn date_comparison_operand(
    args: &Args<'_>,
    ctx: &SessionContext,
    kind: &str,
    show: impl Fn(DateTime) -> String,
) -> FunctionResult {
    let text = apply_utc_offset(args.text(0)?, || session_zone(ctx));
    let parsed = parse_datetime(&text).or_else(|| parse_zero_date(&text, AllowedZeroDates::ZEROS));
    match parsed.or_else(|| parse_allowed_invalid_date(args.get(0), &text, ctx)) {
        Some(parsed) => Ok(show(parsed).into()),
        // Unlike an invalid literal, an invalid parameter causes only a warning.
        None => {
            super::warn_truncated(ctx, kind, &text);
            Ok(show(parse_datetime_prefix(&text).map(|prefix| prefix.value).unwrap_or_default()).into())
        }
    }
}

/// Converts a date or time to the number formed by its digits.
fn temporal_number(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let text = args.text(0)?;
    let (integer_part, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let digits: String = integer_part.chars().filter(char::is_ascii_digit).collect();
    let number = digits.parse::<i64>().unwrap_or(0);
    let sign = if integer_part.starts_with('-') { "-" } else { "" };
    Ok(match (fraction, sign) {
        ("", "") => Value::Int(number),
        ("", _) => Value::Int(-number),
        _ => Value::Text(format!("{sign}{number}.{fraction}")),
    })
}

fn seconds_to_micros(arg: Cell<'_>) -> FunctionResult<i64> {
    let rounded = |seconds: f64| (seconds * 1e6).round() as i64;
    let micros = match arg {
        Cell::Int(value) => value.checked_mul(MICROS_PER_SECOND),
        other => match other.text().as_deref().and_then(parse_decimal) {
            Some((value, scale)) => rescale(value, scale, 6)
                .and_then(|value| i64::try_from(value).ok())
                .or_else(|| other.double().map(rounded)),
            None => other.double().map(rounded),
        },
    };
    micros.ok_or(NullOrError::Null)
}

fn interval_from_arg(amount: Cell<'_>, unit: &str) -> Option<Interval> {
    let units = unit_components(unit)?;
    // Values above the BIGINT range wrap to negative numbers.
    let amount = match amount {
        Cell::Text(digits) => {
            let large = std::str::from_utf8(digits).ok().and_then(|digits| digits.parse::<u64>().ok());
            large.map_or(amount, |number| Cell::Int(number as i64))
        }
        _ => amount,
    };
    let [(_, one)] = units else { return parse_composite_interval(&amount.text()?, units) };
    if unit == "SECOND" {
        // Digits below one microsecond are truncated.
        let exact = amount.text().as_deref().and_then(parse_decimal).filter(|(_, scale)| *scale > 6);
        let cut = |(value, scale)| i64::try_from(value / 10_i128.checked_pow(scale - 6)?).ok();
        return Some(micros(exact.and_then(cut).map_or_else(|| seconds_to_micros(amount).ok(), Some)?));
    }
    let count = amount.int()?;
    Some(Interval { months: count.checked_mul(one.months)?, micros: count.checked_mul(one.micros)? })
}

/// Implements DATE_ADD and DATE_SUB as `my_date_add(base, amount, unit, sign, kind)`, where `kind` is the
/// result type that was inferred when the statement was translated.
fn date_add(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let base = apply_utc_offset(args.text(0)?, || session_zone(ctx));
    let (unit, sign, kind) = (args.text(2)?, args.int(3)?, args.text(4)?);
    if args.get(1) == Cell::Null {
        return Err(NullOrError::Null);
    }
    let Some(span) = interval_from_arg(args.get(1), &unit) else { return warn_overflow(ctx) };
    let span =
        Interval { months: span.months.saturating_mul(sign), micros: span.micros.saturating_mul(sign) };
    if let Some(fsp) = kind.strip_prefix('t') {
        let moved = read_time(args, 0, ctx)?.saturating_add(span.micros);
        if moved.saturating_abs() > MAX_TIME_MICROS {
            return warn_overflow(ctx);
        }
        return time_value(ctx, moved, fsp.parse().unwrap_or(0));
    }
    let at = match &*kind {
        // A string that holds only a time is not combined with today's date.
        "s" | "S" => {
            let parsed = parse_date_arg(args.get(0), &datetime_arg_text(args, 0, ctx)?, ctx);
            value_or_warn(parsed, "datetime", &base, ctx)?
        }
        _ => read_datetime(args, 0, ctx)?,
    };
    let Some(moved) = add_interval(at, span) else { return warn_overflow(ctx) };
    Ok(Value::Text(match &*kind {
        "d" => moved.format_date(),
        "s" if base.trim().len() <= 10 && moved.time_micros() == 0 => moved.format_date(),
        "s" | "S" => moved.format(if moved.micros == 0 { 0 } else { 6 }),
        fsp => moved.format(fsp.parse().unwrap_or(0)),
    }))
}

fn warn_overflow(ctx: &SessionContext) -> FunctionResult {
    let error = SqlError::datetime_overflow();
    ctx.session.lock().warn(WarningLevel::Warning, error.code, error.message);
    Err(NullOrError::Null)
}

/// Converts a date with a zero month or day to the real date that MySQL uses in arithmetic.
fn normalize_zero_parts(zero: DateTime) -> Option<DateTime> {
    let first = DateTime { month: zero.month.max(1), day: zero.day.max(1), ..zero };
    let before = i64::from(zero.month == 0) * 31 + i64::from(zero.day == 0);
    (zero.year > 0).then(|| DateTime::from_micros(first.to_micros() - before * MICROS_PER_DAY))
}

/// Parses a datetime with zero parts, unless the text is short enough to be a time.
fn parse_zero_datetime(text: &str) -> Option<DateTime> {
    let whole_seconds = text.split_once('.').map_or(text, |(whole, _)| whole);
    parse_zero_date(text, AllowedZeroDates::ZEROS).filter(|_| whole_seconds.len() > "34 23:59:59".len())
}

/// Implements ADDTIME and SUBTIME as `add_time(a, b, sign, digits)`, where `digits` is the fractional seconds
/// precision of the result.
fn add_time(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (text, sign) = (args.text(0)?, args.int(2)?);
    // Parse `a` before `b`, so that an invalid `a` is reported whatever the value of `b`.
    let at = match parse_zero_datetime(&text) {
        Some(zero) => Some(normalize_zero_parts(zero).ok_or(NullOrError::Null)?),
        None => datetime_with_time_arg(args, 0, ctx)?,
    };
    let from = if at.is_none() { read_time(args, 0, ctx)? } else { 0 };
    if parse_datetime_with_time(&args.text(1)?).is_some() {
        return Err(NullOrError::Null);
    }
    let more = read_time(args, 1, ctx)? * sign;
    // If the precision argument is NULL, the result shows fractional seconds only when they are nonzero.
    let fsp = |micros: i64| match args.get(3) {
        Cell::Null if micros % MICROS_PER_SECOND == 0 => 0,
        Cell::Null => 6,
        _ => precision_arg(args, 3),
    };
    match at {
        None => time_value(ctx, from + more, fsp(from + more)),
        Some(at) => add_interval(at, micros(more)).map_or_else(
            || warn_overflow(ctx),
            |moved| Ok(moved.format(fsp(i64::from(moved.micros))).into()),
        ),
    }
}

/// `time_between_dates(a, b, digits)`: the difference between two dates or two datetimes, and NULL for one of each.
fn time_between_dates(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let read = |at| -> FunctionResult<(i64, bool)> {
        let date = read_datetime_allow_zeros(args, at, ctx)?;
        let has_time = date.time_micros() != 0 || args.text(at)?.trim().len() > "YYYY-MM-DD".len();
        Ok((date_for_difference(date).to_micros(), has_time))
    };
    let ((a, a_has_time), (b, b_has_time)) = (read(0)?, read(1)?);
    if a_has_time != b_has_time {
        return Err(NullOrError::Null);
    }
    time_value(ctx, a - b, precision_arg(args, 2))
}

/// Like [`normalize_zero_parts`], but the year 0 is allowed.
fn date_for_difference(date: DateTime) -> DateTime {
    normalize_zero_parts(date).unwrap_or(DateTime { month: date.month.max(1), day: date.day.max(1), ..date })
}

/// `time_diff(a, b, digits)`: the difference between two times or two datetimes.
fn time_diff(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let datetime = |at| -> FunctionResult<Option<DateTime>> {
        let text = args.text(at)?;
        match parse_zero_datetime(&text) {
            Some(zero) => Ok(Some(date_for_difference(zero))),
            None => datetime_with_time_arg(args, at, ctx),
        }
    };
    let difference = match (datetime(0)?, datetime(1)?) {
        (Some(a), Some(b)) => a.to_micros() - b.to_micros(),
        (None, None) => {
            let (a, b) = (read_time(args, 0, ctx), read_time(args, 1, ctx));
            a? - b?
        }
        _ => return Err(NullOrError::Null),
    };
    time_value(ctx, difference, precision_arg(args, 2))
}

/// Returns the number of complete months from `a` to `b`.
fn months_between(a: DateTime, b: DateTime) -> i64 {
    if b.to_micros() < a.to_micros() {
        return -months_between(b, a);
    }
    let months = |d: DateTime| i64::from(d.year) * 12 + i64::from(d.month);
    let rest = |d: DateTime| (d.day, d.time_micros());
    months(b) - months(a) - i64::from(rest(b) < rest(a))
}

/// `timestamp_diff(unit, a, b)`: the number of units from `a` to `b`.
fn timestamp_diff(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let unit = args.text(0)?;
    let (a, b) = (read_datetime(args, 1, ctx), read_datetime(args, 2, ctx));
    let (a, b) = (a?, b?);
    Ok(Value::Int(match unit_components(&unit).ok_or(NullOrError::Null)? {
        [(_, one)] if one.months > 0 => months_between(a, b) / one.months,
        [(_, one)] => (b.to_micros() - a.to_micros()) / one.micros,
        _ => b.to_micros() - a.to_micros(),
    }))
}

/// MySQL's Unix time ends before 3001-01-19.
const UNIX_TIME_END: i64 = 32_536_771_200;
/// Outside this range, UNIX_TIMESTAMP returns 0 and CONVERT_TZ returns its argument.
const CONVERTIBLE_MICROS: std::ops::Range<i64> = MICROS_PER_SECOND..UNIX_TIME_END * MICROS_PER_SECOND;

/// UNIX_TIMESTAMP(). The argument is in the session's time zone, or in UTC if a second argument follows.
fn unix_timestamp(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    if args.is_empty() {
        return Ok(Value::Int(ctx.session.lock().statement.start_micros.div_euclid(MICROS_PER_SECOND)));
    }
    let text = datetime_arg_text(args, 0, ctx)?;
    let Some(at) = read_datetime(args, 0, ctx).ok().filter(|at| at.is_valid()) else {
        return Ok(Value::Int(0));
    };
    let utc = if args.len() > 1 { at } else { session_zone(ctx).local_to_utc(at) };
    let micros = Some(utc.to_micros()).filter(|micros| CONVERTIBLE_MICROS.contains(micros)).unwrap_or(0);
    match text.rsplit_once('.') {
        Some((integer_part, fraction))
            if (integer_part.contains(':') || integer_part.len() > 8) && !fraction.is_empty() =>
        {
            let scale = fraction.len().min(6) as u32;
            let value = rescale(i128::from(micros), 6, scale).unwrap_or(0);
            Ok(decimal_text(value, scale).into())
        }
        _ => Ok(Value::Int(micros / MICROS_PER_SECOND)),
    }
}

/// FROM_UNIXTIME(). Without a format it returns six fractional digits, which the caller truncates.
fn from_unixtime(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let micros = seconds_to_micros(args.get(0))?;
    // The largest Unix time that MySQL accepts is 3001-01-18 23:59:59.
    if !(0..UNIX_TIME_END * MICROS_PER_SECOND).contains(&micros) {
        return Err(NullOrError::Null);
    }
    let at = session_zone(ctx).utc_to_local(DateTime::from_micros(micros));
    Ok(if args.len() > 1 {
        format_datetime(at, &args.text(1)?, session_locale_names(ctx))
    } else {
        at.format(6)
    }
    .into())
}

/// Implements GREATEST and LEAST where some arguments are dates, as `extreme_date('max' | 'min', digits,
/// collation, a, b, …)`. The other arguments are parsed as dates, and invalid dates sort first. If the
/// winning argument is not a valid date, all arguments are compared as strings instead. The result is a DATE
/// if the precision `digits` is NULL.
fn extreme_date(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let greatest = args.text(0)? == "max";
    let texts = greatest_least_operands(args)?;
    if let Some(date) = greatest_or_least_date(&texts, args, ctx) {
        return Ok(date.into());
    }
    let collation = args.text(2)?;
    let by_weight = texts.into_iter().map(|text| (collation_weights(text.as_bytes(), &collation), text));
    let found = if greatest { by_weight.max() } else { by_weight.min() };
    Ok(found.map(|(_, text)| text.into_owned()).into())
}

fn greatest_least_operands<'a>(args: &Args<'a>) -> FunctionResult<Vec<Cow<'a, str>>> {
    (3..args.len()).map(|at| args.text(at)).collect()
}

/// Returns the greatest or least argument, or `None` if that argument is not a valid date.
fn greatest_or_least_date(texts: &[Cow<'_, str>], args: &Args<'_>, ctx: &SessionContext) -> Option<String> {
    let kind = if args.get(1) == Cell::Null { "date" } else { "datetime" };
    let dates = texts.iter().map(|text| {
        let integer_part = parse_date_arg(Cell::Null, text, ctx).map(|begin| begin.value);
        let at =
            integer_part.or_else(|| parse_zero_date(text, AllowedZeroDates::ZEROS)).filter(|_| text != "0");
        if at.is_none() {
            ctx.session.lock().warn(
                WarningLevel::Warning,
                ER_TRUNCATED_WRONG_VALUE,
                format!("Incorrect {kind} value: '{text}'"),
            );
        }
        at
    });
    let rank = |date: &Option<DateTime>| date.map(|at| (at.year, at.month, at.day, at.time_micros()));
    let found = if args.text(0).ok()? == "max" { dates.max_by_key(rank) } else { dates.min_by_key(rank) };
    let at = found?.filter(|at| *at != DateTime::default())?;
    Some(if args.get(1) == Cell::Null { at.format_date() } else { at.format(precision_arg(args, 1)) })
}

fn maketime(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (hour, minute, second) = (args.int(0)?, args.int(1)?, seconds_to_micros(args.get(2))?);
    if !(0..60).contains(&minute) || !(0..60 * MICROS_PER_SECOND).contains(&second) {
        return Err(NullOrError::Null);
    }
    let rest = minute * 60 * MICROS_PER_SECOND + second;
    let hours = hour.clamp(-1000, 1000) * 3600 * MICROS_PER_SECOND;
    time_value(ctx, if hour < 0 { hours - rest } else { hours + rest }, precision_arg(args, 3))
}

fn convert_tz(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let zone = |n: usize| SqlTimeZone::by_name(&args.text(n)?).ok_or(NullOrError::Null);
    let (from, to) = (zone(1)?, zone(2)?);
    let at = read_datetime(args, 0, ctx)?;
    let utc = from.local_to_utc(at);
    let later = if CONVERTIBLE_MICROS.contains(&utc.to_micros()) {
        to.utc_to_local(utc).to_micros() - at.to_micros()
    } else {
        0
    };
    let moved = add_interval(at, micros(later));
    Ok(moved.map(|d| d.format(if d.micros == 0 { 0 } else { 6 })).into())
}

/// Returns the number of days since 1970-01-01.
pub(super) fn days_since_epoch(at: DateTime) -> i64 {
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
    fn adding_months_clamps_to_month_end() {
        let moved = |from: &str, span: Interval| add_interval(at(from), span).map(DateTime::format_date);
        assert_eq!(moved("2024-01-31", months(1)).as_deref(), Some("2024-02-29"));
        assert_eq!(moved("2024-02-29", months(12)).as_deref(), Some("2025-02-28"));
        assert_eq!(moved("9999-12-31", months(1)), None);
        assert_eq!(moved("9999-12-31", micros(MICROS_PER_DAY)), None);
    }

    #[test]
    fn composite_interval_parts_are_right_aligned() {
        let read = |text: &str, unit: &str| interval_from_arg(Cell::Text(text.as_bytes()), unit);
        assert_eq!(read("1:30", "HOUR_MINUTE"), Some(micros(5400 * MICROS_PER_SECOND)));
        assert_eq!(read("30", "HOUR_MINUTE"), Some(micros(1800 * MICROS_PER_SECOND)));
        assert_eq!(read("1.5", "SECOND_MICROSECOND"), Some(micros(1_500_000)));
        assert_eq!(read("-1-2", "YEAR_MONTH"), Some(months(-14)));
        assert_eq!(read("1:2:3", "HOUR_MINUTE"), None);
    }

    #[test]
    fn months_between_considers_day_and_time() {
        assert_eq!(months_between(at("2024-01-31"), at("2024-02-29")), 0);
        assert_eq!(months_between(at("2024-01-15"), at("2024-02-15")), 1);
        assert_eq!(months_between(at("2024-01-15 00:00:01"), at("2024-02-15")), 0);
        assert_eq!(months_between(at("2024-02-15"), at("2024-01-15")), -1);
    }
}
