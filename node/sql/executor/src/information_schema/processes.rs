//! The process list, including sessions forwarded from replicas.

use std::collections::HashSet;

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::{ProcessInfo, SessionContext};
use node_sql_catalog::session::forwarding::ForwardedSession;
use node_sql_parser::redaction::redact_passwords;
use node_sql_types::accounts::Privileges;
use node_sql_types::error::SqlResult;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use super::{count, row_from_cells, text};

/// Returns the rows of `performance_schema.threads`, for client connections only.
pub(super) fn threads(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
) -> SqlResult<Vec<Vec<Value>>> {
    const CELLS: [&str; 8] = [
        "PROCESSLIST_ID",
        "PROCESSLIST_USER",
        "PROCESSLIST_HOST",
        "PROCESSLIST_DB",
        "PROCESSLIST_COMMAND",
        "PROCESSLIST_TIME",
        "PROCESSLIST_STATE",
        "PROCESSLIST_INFO",
    ];
    let row = |cells: Vec<Value>, encrypted: &HashSet<u64>| {
        let id = cells[0].text().parse().unwrap_or(0);
        let transport = if encrypted.contains(&id) { "SSL/TLS" } else { "TCP/IP" };
        let thread = ctx.instance.performance.statements.thread(id);
        let is_on = |history| {
            text(if thread.as_ref().is_some_and(|it| it.is_enabled(history)) { "YES" } else { "NO" })
        };
        let own = [("THREAD_ID", cells[0].clone()), ("NAME", "thread/sql/one_connection".into())];
        let kind = [("TYPE", "FOREGROUND".into()), ("INSTRUMENTED", is_on(false)), ("HISTORY", is_on(true))];
        let more = [
            ("EXECUTION_ENGINE", "PRIMARY"),
            ("TELEMETRY_ACTIVE", "NO"),
            ("CONNECTION_TYPE", transport),
            ("RESOURCE_GROUP", "USR_default"),
        ];
        let more = more.map(|(column, value)| (column, text(value)));
        let memory = ["CONTROLLED_MEMORY", "MAX_CONTROLLED_MEMORY", "TOTAL_MEMORY", "MAX_TOTAL_MEMORY"];
        let memory = memory.map(|column| (column, Value::Int(0)));
        // The process list shows a client's host and port, but the `threads` table shows only the host.
        let cells = cells.into_iter().zip(CELLS).map(|(value, name)| match name {
            "PROCESSLIST_HOST" => (name, value.text().rsplit_once(':').map_or("", |(host, _)| host).into()),
            _ => (name, value),
        });
        row_from_cells(table, cells.chain(own).chain(kind).chain(more).chain(memory))
    };
    let encrypted = |process: &ProcessInfo| process.encrypted.then_some(process.id);
    let encrypted: HashSet<u64> = ctx.instance.host.processes().iter().filter_map(encrypted).collect();
    Ok(rows(catalog, ctx, false)?.into_iter().map(|cells| row(cells, &encrypted)).collect())
}

/// Returns the process list. Other users' sessions require the PROCESS privilege. `forwarded` adds Aurora's
/// write forwarding columns.
pub(super) fn rows(
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    forwarded: bool,
) -> SqlResult<Vec<Vec<Value>>> {
    let (own, user, roles) = {
        let session = ctx.session.lock();
        (session.account.clone(), session.user.clone(), session.roles.clone())
    };
    let all = catalog.effective_privileges(&own, &roles)?.global().contains(Privileges::PROCESS);
    let waits = ctx.instance.coordination.table_locks.wait_states();
    let origins = ctx.instance.forwarded_sessions.lock().clone();
    let mut rows = Vec::new();
    for mut process in ctx.instance.host.processes() {
        let origin = origins.get(&process.id);
        if let Some(origin) = origin {
            process.user.clone_from(&origin.user);
            process.host.clone_from(&origin.host);
            process.database.clone_from(&origin.database);
            process.info.clone_from(&origin.sql);
        }
        if !all && process.user != user {
            continue;
        }
        let executes = if matches!(&*process.command, "Query" | "Execute") { "executing" } else { "" };
        let state = waits.get(&process.id).copied().unwrap_or(executes);
        let mut row = vec![
            count(process.id),
            text(process.user),
            text(process.host),
            process.database.into(),
            text(process.command),
            count(process.seconds),
            text(state),
            process.info.map(|sql| redact_passwords(&sql, SqlMode::default()).into_owned()).into(),
        ];
        if forwarded {
            row.push(Value::Int(origin.is_some().into()));
            row.extend(match origin {
                // The source cluster's name is the instance name up to its last hyphen. The source region is
                // NULL, because Borealis has no regions.
                Some(ForwardedSession { source: (instance, session), .. }) => {
                    let cluster = instance.rsplit_once('-').map(|(cluster, _)| cluster.to_owned());
                    [count(*session), text(instance), cluster.into(), Value::Null]
                }
                None => [const { Value::Null }; 4],
            });
        }
        rows.push(row);
    }
    Ok(rows)
}
