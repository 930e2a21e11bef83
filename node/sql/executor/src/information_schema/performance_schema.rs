//! The `performance_schema` tables and the query logs in `mysql`, built from the data in
//! [`node_sql_catalog::performance_schema`].

use std::collections::BTreeSet;
use std::time::Duration;

use foldhash::HashMap;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::performance_schema::{
    CONSUMERS, DigestSummary, ErrorSummary, InstrumentationSetup, InstrumentedThread, QueryLogEntry,
    RowIoCounts, StatementEvent, StatementTotals,
};
use node_sql_catalog::status::statement_event_names;
use node_sql_types::accounts::Privileges;
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::{DateTime, format_time};
use node_sql_types::types::Value;
use node_tables::definition::{IndexDef, TableDef};

use super::{SchemaObjectFilter, count, matching_tables, row_with_zero_defaults, text};
use crate::access_path::ROWS_BY_HIDDEN_KEY;

type NamedCells = Vec<(&'static str, Value)>;

fn picoseconds(time: Duration) -> Value {
    count(time.as_nanos().saturating_mul(1000))
}

fn yes_or_no(is: bool) -> Value {
    text(if is { "YES" } else { "NO" })
}

/// Returns the rows of a `performance_schema` or query log table, or `None` if this module does not provide
/// that table.
pub(super) fn rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Option<Vec<Vec<Value>>>> {
    let performance = &ctx.instance.performance;
    let statements = &performance.statements;
    let all = |cells: Vec<NamedCells>| {
        Some(cells.into_iter().map(|cells| row_with_zero_defaults(table, cells)).collect())
    };
    let event = |(thread, event): (u64, StatementEvent)| event_cells(thread, &event);
    Ok(match table.name.as_str() {
        "events_statements_current" => {
            let threads = visible_threads(catalog, ctx)?;
            let current = threads.iter().map(|thread| (thread.id, thread.current()));
            all(current.filter(|(_, event)| event.number > 0).map(event).collect())
        }
        "events_statements_history" => {
            let threads = visible_threads(catalog, ctx)?;
            let events = threads
                .iter()
                .flat_map(|thread| thread.history().into_iter().map(|event| (thread.id, event)));
            all(events.map(event).collect())
        }
        "events_statements_history_long" => all(statements.long_history().into_iter().map(event).collect()),
        "events_statements_summary_by_digest" => {
            let time = |micros: i64| text(DateTime::from_micros(micros).format(6));
            all(statements.digests().iter().map(|summary| digest_cells(summary, &time)).collect())
        }
        "events_errors_summary_global_by_error" => all(statements.errors().iter().map(error_cells).collect()),
        name if name.starts_with("events_statements_summary_") => {
            all(summary_by_event_name(name, catalog, ctx)?)
        }
        "accounts" | "users" | "hosts" => all(connection_summary_rows(table, ctx)),
        "session_connect_attrs" | "session_account_connect_attrs" => {
            let own = ctx.session.lock().connection_id;
            let mut threads = visible_threads(catalog, ctx)?;
            threads.retain(|thread| table.name == "session_connect_attrs" || thread.id == own);
            all(threads.iter().flat_map(|thread| connect_attribute_rows(thread)).collect())
        }
        "table_io_waits_summary_by_table" | "objects_summary_global_by_type" => {
            let tables = performance.table_io.lock();
            let stored = matching_tables(catalog, filter, true)?;
            let base = stored.iter().filter(|of| of.id != 0 && of.view.is_none());
            all(base.map(|of| table_io_cells(of, tables.table_counts(of.id).unwrap_or_default())).collect())
        }
        "table_io_waits_summary_by_index_usage" => all(index_usage(catalog, ctx, filter)?),
        "setup_consumers" => {
            let consumer = |(name, _): &(&str, bool)| {
                vec![
                    ("NAME", text(*name)),
                    ("ENABLED", yes_or_no(performance.setup.is_consumer_enabled(name))),
                ]
            };
            all(CONSUMERS.iter().map(consumer).collect())
        }
        "setup_instruments" => all(setup_instruments_rows(&performance.setup)),
        "setup_actors" => {
            let any = ["HOST", "USER", "ROLE"].map(|column| (column, text("%")));
            let on = ["ENABLED", "HISTORY"].map(|column| (column, yes_or_no(true)));
            all(vec![any.into_iter().chain(on).collect()])
        }
        "replication_connection_status"
        | "replication_applier_status"
        | "replication_applier_status_by_worker" => {
            Some(crate::replication::status::performance_schema_rows(table, &ctx.instance)?)
        }
        "setup_objects" => all(setup_objects_rows()),
        "user_variables_by_thread" => {
            let session = ctx.session.lock();
            let mut variables: Vec<_> =
                session.user_variables.iter().map(|(name, it)| (name, &it.value)).collect();
            variables.sort_by_key(|(name, _)| *name);
            let shown = |value: &Value| value.display().map(|text| Value::Bytes(text.into_bytes()));
            let cells = variables.into_iter().map(|(name, value)| {
                vec![
                    ("THREAD_ID", count(session.connection_id)),
                    ("VARIABLE_NAME", text(name)),
                    ("VARIABLE_VALUE", shown(value).unwrap_or(Value::Null)),
                ]
            });
            all(cells.collect())
        }
        "variables_by_thread" => {
            let session = ctx.session.lock();
            let cells = session.variables.list().into_iter().map(|(name, value)| {
                vec![
                    ("THREAD_ID", count(session.connection_id)),
                    ("VARIABLE_NAME", text(name)),
                    ("VARIABLE_VALUE", text(value)),
                ]
            });
            all(cells.collect())
        }
        "general_log" | "slow_log" | "general_log_backup" | "slow_log_backup" => {
            let server = ctx.instance.variables.get("server_id")?;
            let cells = |entry: &QueryLogEntry| {
                let begun = text(DateTime::from_micros(entry.start_time_micros).format(6));
                query_log_cells(entry, &begun, &server)
            };
            all(performance.query_logs.entries(&table.name).iter().map(cells).collect())
        }
        _ => None,
    })
}

/// Returns the row operation counts of each index of each table, and the counts of operations that used no
/// index.
fn index_usage(
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Vec<NamedCells>> {
    let tables = ctx.instance.performance.table_io.lock();
    let stored = matching_tables(catalog, filter, true)?;
    let of_index = |of: &TableDef, position: u8, name: Option<&IndexDef>| {
        let mut cells = table_io_cells(of, tables.index_counts(of.id, position));
        cells.push(("INDEX_NAME", name.map(|index| index.name.as_str()).into()));
        cells
    };
    let mut all = Vec::new();
    for of in stored.iter().filter(|of| tables.table_counts(of.id).is_some()) {
        all.extend(of.indexes.iter().zip(0..).map(|(index, position)| of_index(of, position, Some(index))));
        all.push(of_index(of, ROWS_BY_HIDDEN_KEY, None));
    }
    Ok(all)
}

/// Returns the threads that the session may see. Those of other users require privileges.
fn visible_threads(
    catalog: &dyn Catalog,
    ctx: &SessionContext,
) -> SqlResult<Vec<std::sync::Arc<InstrumentedThread>>> {
    let (own, user, roles) = {
        let session = ctx.session.lock();
        (session.account.clone(), session.user.clone(), session.roles.clone())
    };
    let rights = catalog.effective_privileges(&own, &roles)?;
    let sees_all = rights.global().intersects(Privileges::PROCESS)
        || rights.on_database("performance_schema").contains(Privileges::SELECT);
    let mut threads = ctx.instance.performance.statements.threads();
    threads.retain(|thread| sees_all || thread.user == user);
    Ok(threads)
}

fn event_cells(thread: u64, event: &StatementEvent) -> NamedCells {
    let StatementEvent { outcome, digest, .. } = event;
    let (number, state, message) = match &outcome.error {
        Some((number, state, message)) => {
            (*number, Some(state.as_str()), Some(message.chars().take(128).collect()))
        }
        None => (0, event.duration.map(|_| "00000"), None::<String>),
    };
    let without = u64::from(outcome.full_scans > 0);
    vec![
        ("THREAD_ID", count(thread)),
        ("EVENT_ID", count(event.number)),
        ("END_EVENT_ID", event.duration.map(|_| i64::try_from(event.number).unwrap_or(i64::MAX)).into()),
        ("EVENT_NAME", text(event.name)),
        ("SOURCE", text("")),
        ("TIMER_START", picoseconds(event.start_offset)),
        ("TIMER_END", event.duration.map_or(Value::Null, |took| picoseconds(event.start_offset + took))),
        ("TIMER_WAIT", event.duration.map_or(Value::Null, picoseconds)),
        ("SQL_TEXT", text(&event.text)),
        ("DIGEST", digest.as_ref().map(|digest| digest.hash.to_string()).into()),
        ("DIGEST_TEXT", digest.as_ref().map(|digest| digest.text.clone()).into()),
        ("CURRENT_SCHEMA", event.schema.clone().into()),
        ("MYSQL_ERRNO", Value::Int(number.into())),
        ("RETURNED_SQLSTATE", state.into()),
        ("MESSAGE_TEXT", message.into()),
        ("ERRORS", count(u8::from(outcome.error.is_some()))),
        ("WARNINGS", count(outcome.warnings)),
        ("ROWS_AFFECTED", count(outcome.rows_affected)),
        ("ROWS_SENT", count(outcome.rows_sent)),
        ("ROWS_EXAMINED", count(outcome.rows_examined)),
        ("SELECT_SCAN", count(outcome.full_scans)),
        ("NO_INDEX_USED", count(without)),
        ("NESTING_EVENT_LEVEL", Value::Int(0)),
        ("STATEMENT_ID", count(event.number)),
        ("EXECUTION_ENGINE", text("PRIMARY")),
    ]
}

fn totals_cells(totals: &StatementTotals) -> NamedCells {
    let average = totals.total_time / u32::try_from(totals.count.max(1)).unwrap_or(u32::MAX);
    vec![
        ("COUNT_STAR", count(totals.count)),
        ("SUM_TIMER_WAIT", picoseconds(totals.total_time)),
        ("MIN_TIMER_WAIT", picoseconds(totals.min_time)),
        ("AVG_TIMER_WAIT", picoseconds(average)),
        ("MAX_TIMER_WAIT", picoseconds(totals.max_time)),
        ("SUM_ERRORS", count(totals.errors)),
        ("SUM_WARNINGS", count(totals.warnings)),
        ("SUM_ROWS_AFFECTED", count(totals.rows_affected)),
        ("SUM_ROWS_SENT", count(totals.rows_sent)),
        ("SUM_ROWS_EXAMINED", count(totals.rows_examined)),
        ("SUM_SELECT_SCAN", count(totals.full_scans)),
        ("SUM_NO_INDEX_USED", count(totals.without_index)),
    ]
}

/// Returns the symbolic name (`ER_...`) of an error code.
fn error_name(number: u16) -> Option<&'static str> {
    let mut names = include_str!("errors.txt").lines().filter_map(|line| line.split_once(' '));
    names.find(|(known, _)| known.parse() == Ok(number)).map(|(_, name)| name)
}

fn error_cells((number, error): (&u16, &ErrorSummary)) -> NamedCells {
    let time = |micros: i64| text(DateTime::from_micros(micros).format(0));
    vec![
        ("ERROR_NUMBER", count(*number)),
        ("ERROR_NAME", error_name(*number).into()),
        ("SQL_STATE", text(&error.sqlstate)),
        ("SUM_ERROR_RAISED", count(error.count)),
        ("FIRST_SEEN", time(error.first_seen)),
        ("LAST_SEEN", time(error.last_seen)),
    ]
}

fn digest_cells(summary: &DigestSummary, time: &dyn Fn(i64) -> Value) -> NamedCells {
    let digest = summary.digest.as_ref();
    let (sample, seen, took) = &summary.sample;
    let mut cells = totals_cells(&summary.totals);
    cells.extend([
        ("SCHEMA_NAME", summary.schema.clone().into()),
        ("DIGEST", digest.map(|digest| digest.hash.to_string()).into()),
        ("DIGEST_TEXT", digest.map(|digest| digest.text.clone()).into()),
        ("FIRST_SEEN", time(summary.first_seen)),
        ("LAST_SEEN", time(summary.last_seen)),
        ("QUANTILE_95", picoseconds(summary.quantile(0.95))),
        ("QUANTILE_99", picoseconds(summary.quantile(0.99))),
        ("QUANTILE_999", picoseconds(summary.quantile(0.999))),
        ("QUERY_SAMPLE_TEXT", text(sample)),
        ("QUERY_SAMPLE_SEEN", time(*seen)),
        ("QUERY_SAMPLE_TIMER_WAIT", picoseconds(*took)),
    ]);
    cells
}

/// Returns a statement summary with one row per event name, grouped by thread, account, user or host, or
/// global.
fn summary_by_event_name(
    name: &str,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
) -> SqlResult<Vec<NamedCells>> {
    type StatementTotalsByEventName = HashMap<&'static str, StatementTotals>;
    let statements = &ctx.instance.performance.statements;
    let mut groups: Vec<(NamedCells, StatementTotalsByEventName)> = Vec::new();
    if name.contains("_by_thread_") {
        let threads = visible_threads(catalog, ctx)?;
        groups.extend(threads.iter().map(|thread| (vec![("THREAD_ID", count(thread.id))], thread.totals())));
    } else {
        let mut merged: Vec<((String, String), StatementTotalsByEventName)> = Vec::new();
        for ((user, host), _, totals) in statements.accounts() {
            let key = match name {
                name if name.contains("_by_account_") => (user, host),
                name if name.contains("_by_user_") => (user, String::new()),
                name if name.contains("_by_host_") => (String::new(), host),
                name if name.contains("_global_") => Default::default(),
                _ => return Ok(Vec::new()),
            };
            let at = merged.iter().position(|(known, _)| *known == key).unwrap_or_else(|| {
                merged.push((key, StatementTotalsByEventName::default()));
                merged.len() - 1
            });
            for (event, more) in totals {
                merged[at].1.entry(event).or_default().merge(&more);
            }
        }
        groups.extend(
            merged
                .into_iter()
                .map(|((user, host), totals)| (vec![("USER", text(user)), ("HOST", text(host))], totals)),
        );
    }
    let events: BTreeSet<&str> =
        statement_event_names().chain(["statement/com/Ping", "statement/sql/error"]).collect();
    let of_group = |(group_cells, totals): &(NamedCells, StatementTotalsByEventName)| -> Vec<NamedCells> {
        let of_event = |event: &&'static str| {
            let sums = totals_cells(totals.get(event).unwrap_or(&StatementTotals::default()));
            group_cells.iter().cloned().chain([("EVENT_NAME", text(*event))]).chain(sums).collect()
        };
        events.iter().map(of_event).collect()
    };
    Ok(groups.iter().flat_map(of_group).collect())
}

fn connection_summary_rows(table: &TableDef, ctx: &SessionContext) -> Vec<NamedCells> {
    let mut merged: Vec<((String, String), (u64, u64))> = Vec::new();
    for ((user, host), (now, total), _) in ctx.instance.performance.statements.accounts() {
        let key = match table.name.as_str() {
            "users" => (user, String::new()),
            "hosts" => (String::new(), host),
            _ => (user, host),
        };
        match merged.iter_mut().find(|(known, _)| *known == key) {
            Some((_, sums)) => *sums = (sums.0 + now, sums.1 + total),
            None => merged.push((key, (now, total))),
        }
    }
    let cells = |((user, host), (now, total)): ((String, String), (u64, u64))| {
        vec![
            ("USER", text(user)),
            ("HOST", text(host)),
            ("CURRENT_CONNECTIONS", count(now)),
            ("TOTAL_CONNECTIONS", count(total)),
        ]
    };
    merged.into_iter().map(cells).collect()
}

fn connect_attribute_rows(thread: &InstrumentedThread) -> Vec<NamedCells> {
    let attributes = thread.attributes.lock();
    let cells = attributes.iter().zip(0..).map(|((name, value), position)| {
        vec![
            ("PROCESSLIST_ID", count(thread.id)),
            ("ATTR_NAME", text(name)),
            ("ATTR_VALUE", text(value)),
            ("ORDINAL_POSITION", Value::Int(position)),
        ]
    });
    cells.collect()
}

fn table_io_cells(table: &TableDef, reads: RowIoCounts) -> NamedCells {
    vec![
        ("OBJECT_TYPE", text("TABLE")),
        ("OBJECT_SCHEMA", text(&table.database)),
        ("OBJECT_NAME", text(&table.name)),
        ("COUNT_STAR", count(reads.fetched + reads.written())),
        ("COUNT_READ", count(reads.fetched)),
        ("COUNT_WRITE", count(reads.written())),
        ("COUNT_FETCH", count(reads.fetched)),
        ("COUNT_INSERT", count(reads.inserted)),
        ("COUNT_UPDATE", count(reads.updated)),
        ("COUNT_DELETE", count(reads.deleted)),
    ]
}

fn setup_instruments_rows(switches: &InstrumentationSetup) -> Vec<NamedCells> {
    const OTHERS: &[&str] = &["wait/io/table/sql/handler", "wait/lock/metadata/sql/mdl"];
    let names: BTreeSet<&str> = statement_event_names().chain(OTHERS.iter().copied()).collect();
    let cells = |name: &str| {
        let set =
            |column| switches.get("setup_instruments", name, column).unwrap_or_else(|| "YES".to_owned());
        vec![
            ("NAME", text(name)),
            ("ENABLED", text(set("ENABLED"))),
            ("TIMED", text(set("TIMED"))),
            ("PROPERTIES", text("")),
        ]
    };
    names.into_iter().map(cells).collect()
}

fn setup_objects_rows() -> Vec<NamedCells> {
    let mut all = Vec::new();
    for kind in ["EVENT", "FUNCTION", "PROCEDURE", "TABLE", "TRIGGER"] {
        for (schema, on) in
            [("mysql", false), ("performance_schema", false), ("information_schema", false), ("%", true)]
        {
            all.push(vec![
                ("OBJECT_TYPE", text(kind)),
                ("OBJECT_SCHEMA", text(schema)),
                ("OBJECT_NAME", text("%")),
                ("ENABLED", yes_or_no(on)),
                ("TIMED", yes_or_no(on)),
            ]);
        }
    }
    all
}

fn query_log_cells(entry: &QueryLogEntry, begun: &Value, server: &Value) -> NamedCells {
    let QueryLogEntry {
        user,
        host,
        connection,
        database,
        duration: took,
        rows_sent: sent,
        rows_examined: examined,
        text: sql,
        ..
    } = entry;
    let took = format_time(i64::try_from(took.as_micros()).unwrap_or(i64::MAX), 6);
    vec![
        ("event_time", begun.clone()),
        ("start_time", begun.clone()),
        ("user_host", text(format!("{user}[{user}] @ {host} []"))),
        ("thread_id", count(*connection)),
        ("server_id", server.clone()),
        ("command_type", text("Query")),
        ("argument", Value::Bytes(sql.clone().into_bytes())),
        ("query_time", text(took)),
        ("lock_time", text("00:00:00.000000")),
        ("rows_sent", count(*sent)),
        ("rows_examined", count(*examined)),
        ("db", text(database.clone().unwrap_or_default())),
        ("sql_text", Value::Bytes(sql.clone().into_bytes())),
    ]
}
