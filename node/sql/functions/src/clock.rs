//! SQL functions for the current date and time. All except SYSDATE() return the statement's start time.

use std::time::{SystemTime, UNIX_EPOCH};

use node_sql_catalog::context::SessionContext;
use node_sql_types::locales::{self, LocaleNames};
use node_sql_types::temporal::{DateTime, format_time};
use node_sql_types::time_zone::SqlTimeZone;

use super::date::precision_arg;
use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("my_curdate", |_, ctx| Ok(local_now(ctx).format_date().into())),
    ("my_curtime", |args, ctx| time_result(local_now(ctx), precision_arg(args, 0))),
    ("my_now", |args, ctx| datetime_result(local_now(ctx), precision_arg(args, 0))),
    ("my_utc_date", |_, ctx| Ok(utc_now(ctx).format_date().into())),
    ("my_utc_time", |args, ctx| time_result(utc_now(ctx), precision_arg(args, 0))),
    ("my_utc_timestamp", |args, ctx| datetime_result(utc_now(ctx), precision_arg(args, 0))),
];

/// Truncates a datetime to `fsp` fractional digits. It is not rounded, so that the current time is never
/// reported as a future time.
fn truncate_to_precision(mut at: DateTime, fsp: u8) -> DateTime {
    let unit = 10_u32.pow(6 - u32::from(fsp));
    at.micros = at.micros / unit * unit;
    at
}

fn datetime_result(at: DateTime, fsp: u8) -> FunctionResult {
    Ok(truncate_to_precision(at, fsp).format(fsp).into())
}

fn time_result(at: DateTime, fsp: u8) -> FunctionResult {
    Ok(format_time(truncate_to_precision(at, fsp).time_micros(), fsp).into())
}

fn utc_now(ctx: &SessionContext) -> DateTime {
    DateTime::from_micros(ctx.session.lock().statement.start_micros)
}

pub(super) fn session_zone(ctx: &SessionContext) -> SqlTimeZone {
    ctx.session.lock().variables.zone()
}

/// Returns the statement's start time in the session time zone.
pub(super) fn local_now(ctx: &SessionContext) -> DateTime {
    session_zone(ctx).utc_to_local(utc_now(ctx))
}

/// SYSDATE(), which returns the time of the call.
pub(super) fn sysdate(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let micros = i64::try_from(since.as_micros()).unwrap_or(i64::MAX / 2);
    datetime_result(session_zone(ctx).utc_to_local(DateTime::from_micros(micros)), precision_arg(args, 0))
}

/// Returns the month and day names for the session's `lc_time_names`.
pub(super) fn session_locale_names(ctx: &SessionContext) -> &'static LocaleNames {
    let chosen = ctx.session.lock().variables.get("lc_time_names");
    locales::locale_names(&chosen.map(|name| name.text().into_owned()).unwrap_or_default())
}
