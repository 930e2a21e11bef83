//! information_schema.EVENTS.

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::Context;
use node_sql_catalog::schedule::{Schedule, Scheduled, Status};
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::Value;
use node_sql_types::zone::Zone;

use super::{Viewer, surroundings, text};

pub(super) fn rows(catalog: &dyn Catalog, ctx: &Context) -> SqlResult<Vec<Vec<Value>>> {
    let rights = Viewer::of(catalog, ctx)?.rights;
    let zone = ctx.session.lock().variables.zone();
    let server = ctx.instance.variables.get("server_id")?;
    let events = catalog.events()?;
    let seen = events.iter().filter(|it| rights.on_database(&it.database).has(Privileges::EVENT));
    seen.map(|event| Ok(row(event, catalog.last_run(event)?, zone, server.clone()))).collect()
}

fn row(event: &Scheduled, last_run: Option<i64>, zone: Zone, server: Value) -> Vec<Value> {
    let at = |seconds: Option<i64>| seconds.map(|seconds| event.shown(seconds)).into();
    let here = |micros: i64| text(zone.of_utc(DateTime::from_micros(micros)).text(0));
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
        event.amount().into(),
        unit.into(),
        text(&event.sql_mode),
        at(starts),
        at(ends),
        text(match event.status {
            Status::Enabled => "ENABLED",
            Status::Disabled => "DISABLED",
            Status::Elsewhere => "SLAVESIDE_DISABLED",
        }),
        text(if event.preserve { "PRESERVE" } else { "NOT PRESERVE" }),
        here(event.created),
        here(event.altered),
        at(last_run),
        text(&event.comment),
        server,
    ];
    row.extend(surroundings(&event.made_with));
    row
}
