//! The `information_schema.EVENTS` table.

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_types::accounts::Privileges;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::programs::{EventStatus, Schedule};
use node_sql_types::temporal::DateTime;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::Value;

use super::{MetadataVisibility, charset_cells, text};

pub(super) fn rows(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Vec<Vec<Value>>> {
    let rights = MetadataVisibility::for_session(catalog, ctx)?.privileges;
    let zone = ctx.session.lock().variables.zone();
    let server = ctx.instance.variables.get("server_id")?;
    let events = catalog.events()?;
    let visible = events.iter().filter(|it| rights.on_database(&it.database).contains(Privileges::EVENT));
    visible.map(|event| Ok(row(event, catalog.last_run(event)?, zone, server.clone()))).collect()
}

fn row(event: &EventDef, last_run: Option<i64>, zone: SqlTimeZone, server: Value) -> Vec<Value> {
    let at = |seconds: Option<i64>| seconds.map(|seconds| event.format_local_time(seconds)).into();
    let here = |micros: i64| text(zone.utc_to_local(DateTime::from_micros(micros)).format(0));
    let (kind, once, unit, starts, ends) = match &event.schedule {
        Schedule::Once(time) => ("ONE TIME", Some(*time), None, None, None),
        Schedule::Every { unit, starts, ends, .. } => {
            ("RECURRING", None, Some(unit.clone()), Some(*starts), *ends)
        }
    };
    let mut row = vec![
        "def".into(),
        text(&event.database),
        text(&event.name),
        text(&event.definer),
        text(&event.zone),
        "SQL".into(),
        text(&event.body),
        kind.into(),
        at(once),
        event.interval_value_sql().into(),
        unit.into(),
        text(&event.sql_mode),
        at(starts),
        at(ends),
        text(match event.status {
            EventStatus::Enabled => "ENABLED",
            EventStatus::Disabled => "DISABLED",
            EventStatus::DisabledOnReplica => "SLAVESIDE_DISABLED",
        }),
        text(if event.preserve { "PRESERVE" } else { "NOT PRESERVE" }),
        here(event.created),
        here(event.altered),
        at(last_run),
        text(&event.comment),
        server,
    ];
    row.extend(charset_cells(&event.creation_context));
    row
}
