//! The present: of the statement, except SYSDATE().

use std::time::{SystemTime, UNIX_EPOCH};

use node_sql_catalog::context::Context;
use node_sql_types::locales::{self, Names};
use node_sql_types::temporal::{DateTime, time_text};
use node_sql_types::zone::Zone;

use super::date::digits;
use super::raw::{Args, Outcome, Scalar};

pub(super) const HELPERS: &[(&str, Scalar)] = &[
    ("my_curdate", |_, ctx| Ok(local_now(ctx).date_text().into())),
    ("my_curtime", |args, ctx| time_of_day(local_now(ctx), digits(args, 0))),
    ("my_now", |args, ctx| date_and_time(local_now(ctx), digits(args, 0))),
    ("my_utc_date", |_, ctx| Ok(utc_now(ctx).date_text().into())),
    ("my_utc_time", |args, ctx| time_of_day(utc_now(ctx), digits(args, 0))),
    ("my_utc_timestamp", |args, ctx| date_and_time(utc_now(ctx), digits(args, 0))),
];

/// Clocks are cut to their digits, not rounded: they never show a time to come.
fn truncated(mut at: DateTime, fsp: u8) -> DateTime {
    let unit = 10_u32.pow(6 - u32::from(fsp));
    at.micros = at.micros / unit * unit;
    at
}

fn date_and_time(at: DateTime, fsp: u8) -> Outcome {
    Ok(truncated(at, fsp).text(fsp).into())
}

fn time_of_day(at: DateTime, fsp: u8) -> Outcome {
    Ok(time_text(truncated(at, fsp).time_micros(), fsp).into())
}

fn utc_now(ctx: &Context) -> DateTime {
    DateTime::from_micros(ctx.session.lock().statement_micros)
}

pub(super) fn zone(ctx: &Context) -> Zone {
    ctx.session.lock().variables.zone()
}

/// When the statement began, in the session's time zone.
pub(super) fn local_now(ctx: &Context) -> DateTime {
    zone(ctx).of_utc(utc_now(ctx))
}

/// SYSDATE(): the time of the call itself.
pub(super) fn sysdate(args: &Args<'_>, ctx: &Context) -> Outcome {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let micros = i64::try_from(since.as_micros()).unwrap_or(i64::MAX / 2);
    date_and_time(zone(ctx).of_utc(DateTime::from_micros(micros)), digits(args, 0))
}

/// What months and days are called in the session.
pub(super) fn names_of_time(ctx: &Context) -> &'static Names {
    let chosen = ctx.session.lock().variables.get("lc_time_names");
    locales::names(&chosen.map(|name| name.text().into_owned()).unwrap_or_default())
}
