//! The system tables about fault rules and about the errors that users have received.

use node_fault_rules::rules::StoredRule;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::Value;
use node_tables::catalog_rows::fault_rules_key;

use super::{count, text};
use crate::schema::SchemaView;

pub(crate) fn rules(view: &SchemaView, ctx: &SessionContext) -> SqlResult<Vec<Vec<Value>>> {
    let zone = ctx.session.lock().variables.zone();
    let row = |stored: &StoredRule| {
        let state = match stored.is_active() {
            true => "ACTIVE",
            false if stored.hits() == stored.rule.times => "FIRED",
            false => "EXPIRED",
        };
        let expiry = DateTime::from_micros(i64::try_from(stored.expires_at.as_micros()).unwrap_or(i64::MAX));
        vec![
            text(stored.rule.to_string()),
            count(stored.hits()),
            text(state),
            text(zone.utc_to_local(expiry).format(0)),
        ]
    };
    Ok(ctx.instance.own_fault_rules(view.load_current(&fault_rules_key())?)?.rules.iter().map(row).collect())
}

pub(super) fn user_errors(ctx: &SessionContext) -> Vec<Vec<Value>> {
    let rows = ctx.instance.faults.user_errors.list().into_iter().map(|(user, errors)| {
        let codes: Vec<String> =
            errors.counts.iter().map(|(code, count)| format!("{code} ({count})")).collect();
        let recovery = errors.last_recovery.filter(|_| errors.interrupted_since.is_none());
        vec![
            text(user),
            count(errors.counts.values().sum::<u64>()),
            text(codes.join(", ")),
            recovery.map_or(Value::Null, |time| Value::Double(time.as_millis() as f64)),
        ]
    });
    rows.collect()
}
