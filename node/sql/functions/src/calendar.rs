//! SQL functions for date and time parts, week numbers and day numbers.

use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlError;
use node_sql_types::interval::unit_components;
use node_sql_types::temporal::{
    DateTime, civil_from_days, days_from_civil, days_in_month, parse_datetime_prefix,
};
use node_sql_types::types::Value;

use super::clock::session_locale_names;
use super::date::{days_since_epoch, is_canonical_time, read_datetime, read_datetime_allow_zeros, read_time};
use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("day dayofmonth(date) int? 3", |args, ctx| {
        Ok(i64::from(read_datetime_allow_zeros(args, 0, ctx)?.day).into())
    }),
    function("dayname(date) text? 9", |args, ctx| {
        map_date(args, ctx, |d| session_locale_names(ctx).days[weekday(d)])
    }),
    function("dayofweek(date) int? 2", |args, ctx| map_date(args, ctx, |d| (weekday(d) as i64 + 1) % 7 + 1)),
    function("dayofyear(date) int? 4", |args, ctx| map_date(args, ctx, day_of_year)),
    function("from_days(whole) date?", from_days),
    function("hour(time) int? 4", |args, ctx| map_time(args, ctx, |t| t / 3_600_000_000)),
    function("last_day(date) date?", |args, ctx| {
        map_date(args, ctx, |d| DateTime { day: days_in_month(d.year, d.month), ..d }.format_date())
    }),
    function("makedate(whole, whole) date?", makedate),
    function("microsecond(time) int?", |args, ctx| map_time(args, ctx, |t| t % 1_000_000)),
    function("minute(time) int? 3", |args, ctx| map_time(args, ctx, |t| t / 60_000_000 % 60)),
    function("month(date) int? 3", |args, ctx| {
        Ok(i64::from(read_datetime_allow_zeros(args, 0, ctx)?.month).into())
    }),
    function("monthname(date) text? 9", |args, ctx| {
        map_date(args, ctx, |d| month_name(&session_locale_names(ctx).months, d.month))
    }),
    function("period_add(whole, whole) int", period_add),
    function("period_diff(whole, whole) int", period_diff),
    function("quarter(date) int? 2", |args, ctx| {
        Ok(i64::from(read_datetime_allow_zeros(args, 0, ctx)?.month.div_ceil(3)).into())
    }),
    function("second(time) int? 3", |args, ctx| map_time(args, ctx, |t| t / 1_000_000 % 60)),
    function("to_days(date) int? 8", |args, ctx| {
        map_date(args, ctx, |d| days_since_epoch(d) + DAYS_BEFORE_1970)
    }),
    function("to_seconds(date) int?", |args, ctx| {
        map_date(args, ctx, |d| d.to_micros().div_euclid(1_000_000) + DAYS_BEFORE_1970 * 86_400)
    }),
    function("week(date[, whole]) int? 3", |args, ctx| {
        let mode = match args.len() {
            1 => default_week_mode(ctx),
            _ => args.get(1).int().unwrap_or(0),
        };
        map_date(args, ctx, |d| year_and_week(d, mode).1)
    }),
    function("weekday(date) int? 2", |args, ctx| map_date(args, ctx, |d| weekday(d) as i64)),
    function("weekofyear(date) int? 3", |args, ctx| map_date(args, ctx, |d| year_and_week(d, 3).1)),
    function("year(date) int? 5", |args, ctx| {
        Ok(i64::from(read_datetime_allow_zeros(args, 0, ctx)?.year).into())
    }),
    function("yearweek(date[, whole]) int? 7", |args, ctx| {
        // YEARWEEK never has a week 0.
        let mode = args.get(1).int().unwrap_or(0) | 2;
        map_date(args, ctx, |d| {
            let (year, week) = year_and_week(d, mode);
            year * 100 + week
        })
    }),
];

/// Internal SQL functions that appear only in generated SQLite queries.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("my_extract", extract),
    // Rounds a DATETIME to seconds. One with zero parts is truncated instead, without a warning.
    ("whole_seconds", |args, _| {
        let text = args.text(0)?;
        Ok(parse_datetime_prefix(&text)
            .map_or_else(|| text.split('.').next().into(), |parsed| parsed.value.format(0).into()))
    }),
];

/// The day number of 1970-01-01, as returned by MySQL's TO_DAYS.
const DAYS_BEFORE_1970: i64 = 719_528;

/// Returns a month's name, or an empty string for month 0.
pub(super) fn month_name(names: &[&'static str], month: u32) -> &'static str {
    names.get(month.wrapping_sub(1) as usize).copied().unwrap_or("")
}

fn map_date<T: Into<Value>>(
    args: &Args<'_>,
    ctx: &SessionContext,
    get: impl Fn(DateTime) -> T,
) -> FunctionResult {
    Ok(get(read_datetime(args, 0, ctx)?).into())
}

fn map_time(args: &Args<'_>, ctx: &SessionContext, get: fn(i64) -> i64) -> FunctionResult {
    Ok(Value::Int(get(read_time(args, 0, ctx)?.abs())))
}

/// Returns the day of the week, with Monday as 0.
pub(super) fn weekday(at: DateTime) -> usize {
    // 1970-01-01 was a Thursday.
    (days_since_epoch(at) + 3).rem_euclid(7) as usize
}

pub(super) fn day_of_year(at: DateTime) -> i64 {
    days_since_epoch(at) - days_from_civil(i64::from(at.year), 1, 1) + 1
}

fn default_week_mode(ctx: &SessionContext) -> i64 {
    ctx.session.lock().variables.get_int("default_week_format")
}

/// Returns the year and week number in one of WEEK()'s eight modes. Odd modes start weeks on Monday, and
/// modes with bit 1 set have no week 0. In modes 1, 3, 4 and 6, week 1 is the first with at least four days
/// in the year; otherwise it is the first week that starts in the year.
pub(super) fn year_and_week(at: DateTime, mode: i64) -> (i64, i64) {
    let (monday, from_one) = (mode & 1 != 0, mode & 2 != 0);
    let four_days = monday != (mode & 4 != 0);
    let day = days_since_epoch(at);
    let begins = |year: i64| {
        let first = days_from_civil(year, 1, 1);
        let into_week = (first + if monday { 3 } else { 4 }).rem_euclid(7);
        let in_first = if four_days { into_week <= 3 } else { into_week == 0 };
        if in_first { first - into_week } else { first + 7 - into_week }
    };
    let year = i64::from(at.year);
    let number = |year: i64| (year, (day - begins(year)).div_euclid(7) + 1);
    if day < begins(year) {
        if from_one { number(year - 1) } else { (year, 0) }
    } else if from_one && day >= begins(year + 1) {
        number(year + 1)
    } else {
        number(year)
    }
}

/// Implements EXTRACT as the SQL function `my_extract(unit, value)`. For a composite unit such as DAY_HOUR,
/// the digits of its parts are concatenated.
fn extract(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let unit = args.text(0)?;
    let starts_with_date_part =
        ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY"].iter().any(|day| unit.starts_with(day));
    // A TIME value has no day part, so its hours may exceed 23. A string with only a date is read as a time too.
    let text = args.text(1)?;
    let is_span = unit.starts_with("DAY_")
        && (is_canonical_time(&text)
            || text.trim().len() <= "YYYY-MM-DD".len()
            || parse_datetime_prefix(&text).is_none());
    let (at, time) = if starts_with_date_part && !is_span {
        let at = read_datetime_allow_zeros(args, 1, ctx)?;
        (at, at.time_micros())
    } else {
        (DateTime::default(), read_time(args, 1, ctx)?)
    };
    let clock = time.abs();
    let number =
        unit_components(&unit).ok_or(NullOrError::Null)?.iter().fold(0, |number, (part, _)| match *part {
            "YEAR" => i64::from(at.year),
            "QUARTER" => i64::from(at.month.div_ceil(3)),
            "MONTH" => number * 100 + i64::from(at.month),
            "WEEK" => year_and_week(at, default_week_mode(ctx)).1,
            "DAY" => i64::from(at.day),
            "HOUR" => number * 100 + clock / 3_600_000_000,
            "MINUTE" => number * 100 + clock / 60_000_000 % 60,
            "SECOND" => number * 100 + clock / 1_000_000 % 60,
            _ => number * 1_000_000 + clock % 1_000_000,
        });
    Ok(Value::Int(if time < 0 { -number } else { number }))
}

fn date_from_day_number(days: i64) -> FunctionResult {
    let (year, month, day) = civil_from_days(days);
    let year = u32::try_from(year).ok().filter(|year| *year <= 9999).ok_or(NullOrError::Null)?;
    Ok(DateTime { year, month, day, ..DateTime::default() }.format_date().into())
}

fn from_days(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    match args.int(0)? {
        days @ 366..=3_652_424 => date_from_day_number(days - DAYS_BEFORE_1970),
        _ => Ok("0000-00-00".into()),
    }
}

fn expand_two_digit_year(year: i64) -> i64 {
    match year {
        0..=69 => year + 2000,
        70..=99 => year + 1900,
        _ => year,
    }
}

fn makedate(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (year, day) = (expand_two_digit_year(args.int(0)?), args.int(1)?);
    if !(0..=9999).contains(&year) || !(1..=3_652_424).contains(&day) {
        return Err(NullOrError::Null);
    }
    date_from_day_number(days_from_civil(year, 1, 1) + day - 1)
}

/// Converts a `YYMM` or `YYYYMM` period to a number of months.
fn period_to_months(period: i64) -> Option<i64> {
    let (year, month) = (expand_two_digit_year(period / 100), period % 100);
    (period > 0 && (1..=12).contains(&month)).then(|| year * 12 + month - 1)
}

fn period_add(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (period, more) = (args.int(0)?, args.int(1)?);
    let months = period_to_months(period).and_then(|p| p.checked_add(more));
    let months = months.ok_or_else(|| SqlError::wrong_arguments("period_add"))?;
    Ok(Value::Int(months.div_euclid(12) * 100 + months.rem_euclid(12) + 1))
}

fn period_diff(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (a, b) = (period_to_months(args.int(0)?), period_to_months(args.int(1)?));
    let (a, b) = a.zip(b).ok_or_else(|| SqlError::wrong_arguments("period_diff"))?;
    Ok(Value::Int(a - b))
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_sql_types::temporal::parse_datetime;

    #[test]
    fn weeks_are_numbered_in_all_eight_modes() {
        let at = |text: &str| parse_datetime(text).expect("a date");
        let numbers = |text: &str| (0..8).map(|mode| year_and_week(at(text), mode).1).collect::<Vec<_>>();
        // 2000-01-01 was a Saturday, 2008-02-20 a Wednesday.
        assert_eq!(numbers("2000-01-01"), [0, 0, 52, 52, 0, 0, 52, 52]);
        assert_eq!(numbers("2008-02-20"), [7, 8, 7, 8, 8, 7, 8, 7]);
        assert_eq!(year_and_week(at("2008-12-31"), 3), (2009, 1));
        assert_eq!(year_and_week(at("2008-12-31"), 1), (2008, 53));
        assert_eq!(year_and_week(at("1987-01-01"), 2), (1986, 52));
    }
}
