//! Tables of `performance_schema`, and the logs of queries in `mysql`: what [`node_sql_catalog::performance`] has measured.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::catalog::{Catalog, IndexDef, TableDef};
use node_sql_catalog::context::Context;
use node_sql_catalog::performance::{
    CONSUMERS, Event, Logged, Raised, Reads, Summary, Switches, Thread, Totals,
};
use node_sql_catalog::status::statement_events;
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::{DateTime, time_text};
use node_sql_types::types::Value;

use super::{Asked, count, counted_row, tables_asked, text};
use crate::access::ROWS;

type Cells = Vec<(&'static str, Value)>;

fn picoseconds(time: Duration) -> Value {
    count(time.as_nanos().saturating_mul(1000))
}

fn yes(is: bool) -> Value {
    text(if is { "YES" } else { "NO" })
}

/// `None`: no such table is here.
pub(super) fn rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
) -> SqlResult<Option<Vec<Vec<Value>>>> {
    let performance = &ctx.instance.performance;
    let statements = &performance.statements;
    let all = |cells: Vec<Cells>| Some(cells.into_iter().map(|cells| counted_row(table, cells)).collect());
    let event = |(thread, event): (u64, Event)| event_cells(thread, &event);
    Ok(match table.name.as_str() {
        "events_statements_current" => {
            let threads = seen_threads(catalog, ctx)?;
            let current = threads.iter().map(|thread| (thread.id, thread.current()));
            all(current.filter(|(_, event)| event.number > 0).map(event).collect())
        }
        "events_statements_history" => {
            let threads = seen_threads(catalog, ctx)?;
            let events = threads
                .iter()
                .flat_map(|thread| thread.history().into_iter().map(|event| (thread.id, event)));
            all(events.map(event).collect())
        }
        "events_statements_history_long" => all(statements.long_history().into_iter().map(event).collect()),
        "events_statements_summary_by_digest" => {
            let time = |micros: i64| text(DateTime::from_micros(micros).text(6));
            all(statements.digests().iter().map(|summary| digest_cells(summary, &time)).collect())
        }
        "events_errors_summary_global_by_error" => all(statements.errors().iter().map(error_cells).collect()),
        name if name.starts_with("events_statements_summary_") => all(by_event_name(name, catalog, ctx)?),
        "accounts" | "users" | "hosts" => all(connections(table, ctx)),
        "session_connect_attrs" | "session_account_connect_attrs" => {
            let own = ctx.session.lock().connection_id;
            let mut threads = seen_threads(catalog, ctx)?;
            threads.retain(|thread| table.name == "session_connect_attrs" || thread.id == own);
            all(threads.iter().flat_map(|thread| attributes(thread)).collect())
        }
        "table_io_waits_summary_by_table" | "objects_summary_global_by_type" => {
            let tables = performance.tables.lock();
            let stored = tables_asked(catalog, asked, true)?;
            let used = stored.iter().filter_map(|of| Some((of, tables.of(of.id)?)));
            all(used.map(|(of, reads)| table_cells(of, reads)).collect())
        }
        "table_io_waits_summary_by_index_usage" => all(index_usage(catalog, ctx, asked)?),
        "setup_consumers" => {
            let consumer = |(name, _): &(&str, bool)| {
                vec![("NAME", text(*name)), ("ENABLED", yes(performance.switches.consumer(name)))]
            };
            all(CONSUMERS.iter().map(consumer).collect())
        }
        "setup_instruments" => all(instruments(&performance.switches)),
        "setup_actors" => {
            let any = ["HOST", "USER", "ROLE"].map(|column| (column, text("%")));
            let on = ["ENABLED", "HISTORY"].map(|column| (column, yes(true)));
            all(vec![any.into_iter().chain(on).collect()])
        }
        "setup_objects" => all(objects()),
        "user_variables_by_thread" => {
            let session = ctx.session.lock();
            let mut variables: Vec<_> = session.user_variables.iter().collect();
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
            let cells = |entry: &Logged| {
                let begun = text(DateTime::from_micros(entry.begun_micros).text(6));
                logged_cells(entry, &begun, &server)
            };
            all(performance.logs.entries(&table.name).iter().map(cells).collect())
        }
        _ => None,
    })
}

/// What was read by each index of each table, and without one.
fn index_usage(catalog: &dyn Catalog, ctx: &Context, asked: &Asked<'_>) -> SqlResult<Vec<Cells>> {
    let tables = ctx.instance.performance.tables.lock();
    let stored = tables_asked(catalog, asked, true)?;
    let of_index = |of: &TableDef, place: u8, name: Option<&IndexDef>| {
        let mut cells = table_cells(of, tables.of_index(of.id, place));
        cells.push(("INDEX_NAME", name.map(|index| index.name.as_str()).into()));
        cells
    };
    let mut all = Vec::new();
    for of in stored.iter().filter(|of| tables.of(of.id).is_some()) {
        all.extend(of.indexes.iter().zip(0..).map(|(index, place)| of_index(of, place, Some(index))));
        all.push(of_index(of, ROWS, None));
    }
    Ok(all)
}

/// Sessions of others only for whoever may see them.
fn seen_threads(catalog: &dyn Catalog, ctx: &Context) -> SqlResult<Vec<std::sync::Arc<Thread>>> {
    let (own, user, roles) = {
        let session = ctx.session.lock();
        (session.account.clone(), session.user.clone(), session.roles.clone())
    };
    let rights = catalog.rights(&own, &roles)?;
    let sees_all = rights.on_server().has_any(Privileges::PROCESS)
        || rights.on_database("performance_schema").has(Privileges::SELECT);
    let mut threads = ctx.instance.performance.statements.threads();
    threads.retain(|thread| sees_all || thread.user == user);
    Ok(threads)
}

fn event_cells(thread: u64, event: &Event) -> Cells {
    let Event { outcome, digest, .. } = event;
    let (number, state, message) = match &outcome.error {
        Some((number, state, message)) => {
            (*number, Some(state.as_str()), Some(message.chars().take(128).collect()))
        }
        None => (0, event.took.map(|_| "00000"), None::<String>),
    };
    let without = u64::from(outcome.scans > 0);
    vec![
        ("THREAD_ID", count(thread)),
        ("EVENT_ID", count(event.number)),
        ("END_EVENT_ID", event.took.map(|_| i64::try_from(event.number).unwrap_or(i64::MAX)).into()),
        ("EVENT_NAME", text(event.name)),
        ("SOURCE", text("")),
        ("TIMER_START", picoseconds(event.begun)),
        ("TIMER_END", event.took.map_or(Value::Null, |took| picoseconds(event.begun + took))),
        ("TIMER_WAIT", event.took.map_or(Value::Null, picoseconds)),
        ("SQL_TEXT", text(&event.text)),
        ("DIGEST", digest.as_ref().map(|digest| digest.number.to_string()).into()),
        ("DIGEST_TEXT", digest.as_ref().map(|digest| digest.text.clone()).into()),
        ("CURRENT_SCHEMA", event.schema.clone().into()),
        ("MYSQL_ERRNO", Value::Int(number.into())),
        ("RETURNED_SQLSTATE", state.into()),
        ("MESSAGE_TEXT", message.into()),
        ("ERRORS", count(u8::from(outcome.error.is_some()))),
        ("WARNINGS", count(outcome.warnings)),
        ("ROWS_AFFECTED", count(outcome.affected)),
        ("ROWS_SENT", count(outcome.sent)),
        ("ROWS_EXAMINED", count(outcome.examined)),
        ("SELECT_SCAN", count(outcome.scans)),
        ("NO_INDEX_USED", count(without)),
        ("NESTING_EVENT_LEVEL", Value::Int(0)),
        ("STATEMENT_ID", count(event.number)),
        ("EXECUTION_ENGINE", text("PRIMARY")),
    ]
}

fn totals_cells(totals: &Totals) -> Cells {
    let average = totals.took / u32::try_from(totals.count.max(1)).unwrap_or(u32::MAX);
    vec![
        ("COUNT_STAR", count(totals.count)),
        ("SUM_TIMER_WAIT", picoseconds(totals.took)),
        ("MIN_TIMER_WAIT", picoseconds(totals.least)),
        ("AVG_TIMER_WAIT", picoseconds(average)),
        ("MAX_TIMER_WAIT", picoseconds(totals.most)),
        ("SUM_ERRORS", count(totals.errors)),
        ("SUM_WARNINGS", count(totals.warnings)),
        ("SUM_ROWS_AFFECTED", count(totals.affected)),
        ("SUM_ROWS_SENT", count(totals.sent)),
        ("SUM_ROWS_EXAMINED", count(totals.examined)),
        ("SUM_SELECT_SCAN", count(totals.scans)),
        ("SUM_NO_INDEX_USED", count(totals.without_index)),
    ]
}

/// What clients and manuals call the errors that there are.
fn error_name(number: u16) -> Option<&'static str> {
    let mut names = include_str!("errors.txt").lines().filter_map(|line| line.split_once(' '));
    names.find(|(known, _)| known.parse() == Ok(number)).map(|(_, name)| name)
}

fn error_cells((number, error): (&u16, &Raised)) -> Cells {
    let time = |micros: i64| text(DateTime::from_micros(micros).text(0));
    vec![
        ("ERROR_NUMBER", count(*number)),
        ("ERROR_NAME", error_name(*number).into()),
        ("SQL_STATE", text(&error.sqlstate)),
        ("SUM_ERROR_RAISED", count(error.times)),
        ("FIRST_SEEN", time(error.first_seen)),
        ("LAST_SEEN", time(error.last_seen)),
    ]
}

fn digest_cells(summary: &Summary, time: &dyn Fn(i64) -> Value) -> Cells {
    let digest = summary.digest.as_ref();
    let (sample, seen, took) = &summary.sample;
    let mut cells = totals_cells(&summary.totals);
    cells.extend([
        ("SCHEMA_NAME", summary.schema.clone().into()),
        ("DIGEST", digest.map(|digest| digest.number.to_string()).into()),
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

/// By whom: a thread, an account, a user, a host, or everybody; then a row for each kind of statement.
fn by_event_name(name: &str, catalog: &dyn Catalog, ctx: &Context) -> SqlResult<Vec<Cells>> {
    type Of = HashMap<&'static str, Totals>;
    let statements = &ctx.instance.performance.statements;
    let mut groups: Vec<(Cells, Of)> = Vec::new();
    if name.contains("_by_thread_") {
        let threads = seen_threads(catalog, ctx)?;
        groups.extend(threads.iter().map(|thread| (vec![("THREAD_ID", count(thread.id))], thread.totals())));
    } else {
        let mut merged: Vec<((String, String), Of)> = Vec::new();
        for ((user, host), _, totals) in statements.accounts() {
            let key = match name {
                name if name.contains("_by_account_") => (user, host),
                name if name.contains("_by_user_") => (user, String::new()),
                name if name.contains("_by_host_") => (String::new(), host),
                name if name.contains("_global_") => Default::default(),
                _ => return Ok(Vec::new()),
            };
            let at = merged.iter().position(|(known, _)| *known == key).unwrap_or_else(|| {
                merged.push((key, Of::new()));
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
        statement_events().chain(["statement/com/Ping", "statement/sql/error"]).collect();
    let of_group = |(who, totals): &(Cells, Of)| -> Vec<Cells> {
        let of_event = |event: &&'static str| {
            let sums = totals_cells(totals.get(event).unwrap_or(&Totals::default()));
            who.iter().cloned().chain([("EVENT_NAME", text(*event))]).chain(sums).collect()
        };
        events.iter().map(of_event).collect()
    };
    Ok(groups.iter().flat_map(of_group).collect())
}

fn connections(table: &TableDef, ctx: &Context) -> Vec<Cells> {
    let mut merged: Vec<((String, String), (u64, u64))> = Vec::new();
    for ((user, host), (now, ever), _) in ctx.instance.performance.statements.accounts() {
        let key = match table.name.as_str() {
            "users" => (user, String::new()),
            "hosts" => (String::new(), host),
            _ => (user, host),
        };
        match merged.iter_mut().find(|(known, _)| *known == key) {
            Some((_, sums)) => *sums = (sums.0 + now, sums.1 + ever),
            None => merged.push((key, (now, ever))),
        }
    }
    let cells = |((user, host), (now, ever)): ((String, String), (u64, u64))| {
        vec![
            ("USER", text(user)),
            ("HOST", text(host)),
            ("CURRENT_CONNECTIONS", count(now)),
            ("TOTAL_CONNECTIONS", count(ever)),
        ]
    };
    merged.into_iter().map(cells).collect()
}

fn attributes(thread: &Thread) -> Vec<Cells> {
    let attributes = thread.attributes.lock();
    let cells = attributes.iter().zip(0..).map(|((name, value), place)| {
        vec![
            ("PROCESSLIST_ID", count(thread.id)),
            ("ATTR_NAME", text(name)),
            ("ATTR_VALUE", text(value)),
            ("ORDINAL_POSITION", Value::Int(place)),
        ]
    });
    cells.collect()
}

fn table_cells(table: &TableDef, reads: Reads) -> Cells {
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

fn instruments(switches: &Switches) -> Vec<Cells> {
    const OTHERS: &[&str] = &["wait/io/table/sql/handler", "wait/lock/metadata/sql/mdl"];
    let names: BTreeSet<&str> = statement_events().chain(OTHERS.iter().copied()).collect();
    let cells = |name: &str| {
        let set = |column| switches.of("setup_instruments", name, column).unwrap_or_else(|| "YES".to_owned());
        vec![
            ("NAME", text(name)),
            ("ENABLED", text(set("ENABLED"))),
            ("TIMED", text(set("TIMED"))),
            ("PROPERTIES", text("")),
        ]
    };
    names.into_iter().map(cells).collect()
}

fn objects() -> Vec<Cells> {
    let mut all = Vec::new();
    for kind in ["EVENT", "FUNCTION", "PROCEDURE", "TABLE", "TRIGGER"] {
        for (schema, on) in
            [("mysql", false), ("performance_schema", false), ("information_schema", false), ("%", true)]
        {
            all.push(vec![
                ("OBJECT_TYPE", text(kind)),
                ("OBJECT_SCHEMA", text(schema)),
                ("OBJECT_NAME", text("%")),
                ("ENABLED", yes(on)),
                ("TIMED", yes(on)),
            ]);
        }
    }
    all
}

fn logged_cells(entry: &Logged, begun: &Value, server: &Value) -> Cells {
    let Logged { user, host, connection, database, took, sent, examined, text: sql, .. } = entry;
    let took = time_text(i64::try_from(took.as_micros()).unwrap_or(i64::MAX), 6);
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
