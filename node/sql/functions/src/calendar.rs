//! Parts of dates and times, weeks, and numbers of days.

use node_sql_catalog::context::Context;
use node_sql_types::error::SqlError;
use node_sql_types::interval::units;
use node_sql_types::temporal::{
    DateTime, begin_of_datetime, civil_from_days, days_from_civil, days_in_month,
};
use node_sql_types::types::Value;

use super::clock::names_of_time;
use super::date::{day_number, is_time, read_datetime, read_parts, read_time};
use super::raw::{Args, Outcome, Scalar, Stop};
use super::signature::{Function, function};

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("day dayofmonth(date) int? 3", |args, ctx| Ok(i64::from(read_parts(args, 0, ctx)?.day).into())),
    function("dayname(date) text? 9", |args, ctx| {
        of_date(args, ctx, |d| names_of_time(ctx).days[weekday(d)])
    }),
    function("dayofweek(date) int? 2", |args, ctx| of_date(args, ctx, |d| (weekday(d) as i64 + 1) % 7 + 1)),
    function("dayofyear(date) int? 4", |args, ctx| of_date(args, ctx, day_of_year)),
    function("from_days(whole) date?", from_days),
    function("hour(time) int? 4", |args, ctx| of_time(args, ctx, |t| t / 3_600_000_000)),
    function("last_day(date) date?", |args, ctx| {
        of_date(args, ctx, |d| DateTime { day: days_in_month(d.year, d.month), ..d }.date_text())
    }),
    function("makedate(whole, whole) date?", makedate),
    function("microsecond(time) int?", |args, ctx| of_time(args, ctx, |t| t % 1_000_000)),
    function("minute(time) int? 3", |args, ctx| of_time(args, ctx, |t| t / 60_000_000 % 60)),
    function("month(date) int? 3", |args, ctx| Ok(i64::from(read_parts(args, 0, ctx)?.month).into())),
    function("monthname(date) text? 9", |args, ctx| {
        of_date(args, ctx, |d| of_month(&names_of_time(ctx).months, d.month))
    }),
    function("period_add(whole, whole) int", period_add),
    function("period_diff(whole, whole) int", period_diff),
    function("quarter(date) int? 2", |args, ctx| {
        Ok(i64::from(read_parts(args, 0, ctx)?.month.div_ceil(3)).into())
    }),
    function("second(time) int? 3", |args, ctx| of_time(args, ctx, |t| t / 1_000_000 % 60)),
    function("to_days(date) int? 8", |args, ctx| of_date(args, ctx, |d| day_number(d) + DAYS_BEFORE_1970)),
    function("to_seconds(date) int?", |args, ctx| {
        of_date(args, ctx, |d| d.to_micros().div_euclid(1_000_000) + DAYS_BEFORE_1970 * 86_400)
    }),
    function("week(date[, text]) int? 3", |args, ctx| {
        let mode = match args.len() {
            1 => ctx.session.lock().variables.number("default_week_format"),
            _ => args.get(1).int().unwrap_or(0),
        };
        of_date(args, ctx, |d| week(d, mode).1)
    }),
    function("weekday(date) int? 2", |args, ctx| of_date(args, ctx, |d| weekday(d) as i64)),
    function("weekofyear(date) int? 3", |args, ctx| of_date(args, ctx, |d| week(d, 3).1)),
    function("year(date) int? 5", |args, ctx| Ok(i64::from(read_parts(args, 0, ctx)?.year).into())),
    function("yearweek(date[, text]) int? 7", |args, ctx| {
        // YEARWEEK never has a week 0.
        let mode = args.get(1).int().unwrap_or(0) | 2;
        of_date(args, ctx, |d| {
            let (year, week) = week(d, mode);
            year * 100 + week
        })
    }),
];

/// What the translator asks for beside them.
pub(super) const HELPERS: &[(&str, Scalar)] = &[("my_extract", extract)];

/// TO_DAYS('1970-01-01').
const DAYS_BEFORE_1970: i64 = 719_528;

/// A month's name; none for month 0.
pub(super) fn of_month(names: &[&'static str], month: u32) -> &'static str {
    names.get(month.wrapping_sub(1) as usize).copied().unwrap_or("")
}

fn of_date<T: Into<Value>>(args: &Args<'_>, ctx: &Context, get: impl Fn(DateTime) -> T) -> Outcome {
    Ok(get(read_datetime(args, 0, ctx)?).into())
}

fn of_time(args: &Args<'_>, ctx: &Context, get: fn(i64) -> i64) -> Outcome {
    Ok(Value::Int(get(read_time(args, 0, ctx)?.abs())))
}

/// 0 is Monday.
pub(super) fn weekday(at: DateTime) -> usize {
    // 1970-01-01 was a Thursday.
    (day_number(at) + 3).rem_euclid(7) as usize
}

pub(super) fn day_of_year(at: DateTime) -> i64 {
    day_number(at) - days_from_civil(i64::from(at.year), 1, 1) + 1
}

/// The year that a week belongs to, and its number, in one of WEEK()'s eight modes. Odd modes begin weeks on
/// Monday; modes with bit 1 have no week 0; the first week is one with four days of the year in modes 1, 3, 4
/// and 6, and otherwise the first that begins in the year.
pub(super) fn week(at: DateTime, mode: i64) -> (i64, i64) {
    let (monday, from_one) = (mode & 1 != 0, mode & 2 != 0);
    let four_days = monday != (mode & 4 != 0);
    let day = day_number(at);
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

/// `my_extract(unit, value)`: the digits of a composite unit's parts stand one after another.
fn extract(args: &Args<'_>, ctx: &Context) -> Outcome {
    let unit = args.text(0)?;
    let of_day = ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY"].iter().any(|day| unit.starts_with(day));
    // A time is no part of a day beside one: its hours go on.
    let text = args.text(1)?;
    let is_span = unit.starts_with("DAY_") && (is_time(&text) || begin_of_datetime(&text).is_none());
    let (at, time) = if of_day && !is_span {
        let at = read_parts(args, 1, ctx)?;
        (at, at.time_micros())
    } else {
        (DateTime::default(), read_time(args, 1, ctx)?)
    };
    let clock = time.abs();
    let number = units(&unit).ok_or(Stop::Null)?.iter().fold(0, |number, (part, _)| match *part {
        "YEAR" => i64::from(at.year),
        "QUARTER" => i64::from(at.month.div_ceil(3)),
        "MONTH" => number * 100 + i64::from(at.month),
        "WEEK" => week(at, 0).1,
        "DAY" => i64::from(at.day),
        "HOUR" => number * 100 + clock / 3_600_000_000,
        "MINUTE" => number * 100 + clock / 60_000_000 % 60,
        "SECOND" => number * 100 + clock / 1_000_000 % 60,
        _ => number * 1_000_000 + clock % 1_000_000,
    });
    Ok(Value::Int(if time < 0 { -number } else { number }))
}

fn date_of_days(days: i64) -> Outcome {
    let (year, month, day) = civil_from_days(days);
    let year = u32::try_from(year).ok().filter(|year| *year <= 9999).ok_or(Stop::Null)?;
    Ok(DateTime { year, month, day, ..DateTime::default() }.date_text().into())
}

fn from_days(args: &Args<'_>, _: &Context) -> Outcome {
    match args.int(0)? {
        days @ 366..=3_652_424 => date_of_days(days - DAYS_BEFORE_1970),
        _ => Ok("0000-00-00".into()),
    }
}

/// A year that may be written with two digits.
fn full_year(year: i64) -> i64 {
    match year {
        0..=69 => year + 2000,
        70..=99 => year + 1900,
        _ => year,
    }
}

fn makedate(args: &Args<'_>, _: &Context) -> Outcome {
    let (year, day) = (full_year(args.int(0)?), args.int(1)?);
    if !(0..=9999).contains(&year) || !(1..=3_652_424).contains(&day) {
        return Err(Stop::Null);
    }
    date_of_days(days_from_civil(year, 1, 1) + day - 1)
}

/// `YYMM` or `YYYYMM` in months.
fn period_months(period: i64) -> Option<i64> {
    let (year, month) = (full_year(period / 100), period % 100);
    (period > 0 && (1..=12).contains(&month)).then(|| year * 12 + month - 1)
}

fn period_add(args: &Args<'_>, _: &Context) -> Outcome {
    let (period, more) = (args.int(0)?, args.int(1)?);
    let months = period_months(period).and_then(|p| p.checked_add(more));
    let months = months.ok_or_else(|| SqlError::wrong_arguments("period_add"))?;
    Ok(Value::Int(months.div_euclid(12) * 100 + months.rem_euclid(12) + 1))
}

fn period_diff(args: &Args<'_>, _: &Context) -> Outcome {
    let (a, b) = (period_months(args.int(0)?), period_months(args.int(1)?));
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
        let numbers = |text: &str| (0..8).map(|mode| week(at(text), mode).1).collect::<Vec<_>>();
        // 2000-01-01 was a Saturday, 2008-02-20 a Wednesday.
        assert_eq!(numbers("2000-01-01"), [0, 0, 52, 52, 0, 0, 52, 52]);
        assert_eq!(numbers("2008-02-20"), [7, 8, 7, 8, 8, 7, 8, 7]);
        assert_eq!(week(at("2008-12-31"), 3), (2009, 1));
        assert_eq!(week(at("2008-12-31"), 1), (2008, 53));
        assert_eq!(week(at("1987-01-01"), 2), (1986, 52));
    }
}
