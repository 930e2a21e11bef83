//! Computed tables: `information_schema`, and the few of `performance_schema` and `mysql` that clients read.
//! They are queried like any other table; their rows are made when a query scans them.

mod accounts;
mod columns;
mod constraints;
mod dictionary;
mod events;
mod innodb;
mod locks;
mod performance;
mod processes;
mod programs;
mod tables;
mod viewer;
mod views;

use std::sync::Arc;

use node_sql_catalog::catalog::{Catalog, Check, ColumnDef, Counts, TableDef};
use node_sql_catalog::context::Context;
use node_sql_catalog::fulltext::STOP_WORDS;
use node_sql_catalog::status;
use node_sql_geometry::System;
use node_sql_types::charset::OTHERS;
use node_sql_types::collation::COLLATIONS;
use node_sql_types::error::SqlResult;
use node_sql_types::keywords::keywords;
use node_sql_types::temporal::{DateTime, in_zone};
use node_sql_types::types::{ColumnType, Storage, Value};
use node_sql_types::zone::Zone;

use accounts::{granted, privileges, role_rows, seen_accounts, seen_attributes};
use columns::{escaped_expression, geometry_columns, statistics};
use constraints::{key_column_usage, referential_constraints, table_constraints};
pub(crate) use innodb::status as innodb_status;
pub(crate) use programs::{event_name, moment, surroundings};
use programs::{parameter_rows, routine_row, trigger_rows};
use tables::{partitions, sizes};
pub(crate) use viewer::Viewer;
use views::{present_columns, usage, view_row};

const IS: &str = "information_schema";

/// `sys.sys_config`, as it is at first.
const SYS_SETTINGS: [(&str, Option<&str>); 6] = [
    ("diagnostics.allow_i_s_tables", Some("OFF")),
    ("diagnostics.include_raw", Some("OFF")),
    ("ps_thread_trx_info.max_length", Some("65535")),
    ("statement_performance_analyzer.limit", Some("100")),
    ("statement_performance_analyzer.view", None),
    ("statement_truncate_len", Some("64")),
];

/// A row of a computed table out of the cells that have something to tell, by their columns.
pub(crate) fn row_of<'n>(table: &TableDef, cells: impl IntoIterator<Item = (&'n str, Value)>) -> Vec<Value> {
    let mut row = vec![Value::Null; table.columns.len()];
    for (name, value) in cells {
        if let Some(place) = table.column(name) {
            row[place] = value;
        }
    }
    row
}

/// The same; counters that nobody counts are 0.
fn counted_row<'n>(table: &TableDef, cells: impl IntoIterator<Item = (&'n str, Value)>) -> Vec<Value> {
    let mut row = row_of(table, cells);
    for (value, column) in row.iter_mut().zip(&table.columns) {
        if value.is_null() && !column.nullable && column.ty.storage() == Storage::Integer {
            *value = Value::Int(0);
        }
    }
    row
}

fn text(value: impl Into<String>) -> Value {
    Value::Text(value.into())
}

fn count(value: impl TryInto<i64>) -> Value {
    Value::Int(value.try_into().unwrap_or(i64::MAX))
}

/// The rows of a computed table, with its times as the session has them.
///
/// # Errors
///
/// Those of reading the catalog.
pub(crate) fn rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = in_utc(table, catalog, ctx, asked)?;
    let zone = ctx.session.lock().variables.zone();
    let is_moment =
        |column: &ColumnDef| matches!(column.ty, ColumnType::Timestamp(_)) || column.name == "UPDATE_TIME";
    if zone != Zone::UTC && table.columns.iter().any(is_moment) {
        for row in &mut rows {
            for (value, column) in row.iter_mut().zip(&table.columns).filter(|(_, column)| is_moment(column))
            {
                if let Value::Text(moment) = value {
                    *moment = in_zone(moment, column.ty.decimals(), zone);
                }
            }
        }
    }
    Ok(rows)
}

fn in_utc(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    if matches!(table.database.as_str(), "performance_schema" | "mysql")
        && let Some(rows) = performance::rows(table, catalog, ctx, asked)?
    {
        return Ok(rows);
    }
    for rows in [about_definitions, about_accounts, about_server] {
        if let Some(rows) = rows(table, catalog, ctx, asked)? {
            return Ok(rows);
        }
    }
    // What this server has none of, and what an idle one has none of.
    Ok(Vec::new())
}

fn about_definitions(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
) -> SqlResult<Option<Vec<Vec<Value>>>> {
    let viewer = &Viewer::of(catalog, ctx)?;
    Ok(Some(match table.name.as_str() {
        "COLUMNS" => present_columns(catalog, ctx, asked, viewer)?,
        "KEY_COLUMN_USAGE" => {
            per_table(catalog, asked, |table| viewer.of_columns(table, 6, key_column_usage(table)))?
        }
        "REFERENTIAL_CONSTRAINTS" => per_table(catalog, asked, referential_constraints)?,
        "SCHEMATA" => schemata(catalog)?,
        "STATISTICS" => per_counted_table(catalog, asked, false, statistics)?,
        "PARTITIONS" => per_counted_table(catalog, asked, true, partitions)?,
        "TABLES" => tables::rows(table, catalog, ctx, asked)?,
        "CHECK_CONSTRAINTS" => per_table(catalog, asked, |table| {
            let row = |check: &Check| {
                vec![
                    "def".into(),
                    text(&table.database),
                    text(&check.name),
                    text(escaped_expression(&check.expression)),
                ]
            };
            table.checks.iter().map(row).collect()
        })?,
        "COLUMN_STATISTICS" => per_table(catalog, asked, |table| {
            let is_there = |(column, _): &&(String, String)| table.column(column).is_some();
            let row = |(column, histogram): &(String, String)| {
                vec![text(&table.database), text(&table.name), text(column), text(histogram)]
            };
            table.histograms.iter().filter(is_there).map(row).collect()
        })?,
        "INNODB_TABLES"
        | "INNODB_TABLESPACES"
        | "INNODB_TABLESPACES_BRIEF"
        | "INNODB_TABLESTATS"
        | "INNODB_DATAFILES"
        | "FILES"
        | "innodb_table_stats" => per_stored_table(catalog, asked, |stored| {
            Ok(vec![innodb::table_row(table, stored, catalog.counts(stored)?)])
        })?,
        "innodb_index_stats" => per_stored_table(catalog, asked, |stored| {
            Ok(innodb::index_rows(table, stored, catalog.counts(stored)?))
        })?,
        "INNODB_COLUMNS" | "INNODB_INDEXES" | "INNODB_FIELDS" | "INNODB_FOREIGN" | "INNODB_FOREIGN_COLS" => {
            per_stored_table(catalog, asked, |stored| Ok(dictionary::rows(table, stored)))?
        }
        "TABLE_CONSTRAINTS" => per_table(catalog, asked, table_constraints)?,
        "VIEWS" => per_table(catalog, asked, |table| view_row(table, viewer))?,
        "VIEW_TABLE_USAGE" => usage(catalog, asked, viewer, false)?,
        "VIEW_ROUTINE_USAGE" => usage(catalog, asked, viewer, true)?,
        "ST_GEOMETRY_COLUMNS" => {
            per_table(catalog, asked, |table| viewer.of_columns(table, 3, geometry_columns(table)))?
        }
        "TRIGGERS" => per_table(catalog, asked, |table| {
            if viewer.sees_triggers(table) { trigger_rows(table) } else { Vec::new() }
        })?,
        "EVENTS" => events::rows(catalog, ctx)?,
        "ROUTINES" => catalog.routines()?.iter().map(|routine| routine_row(routine, viewer)).collect(),
        "PARAMETERS" => catalog.routines()?.iter().flat_map(parameter_rows).collect(),
        "TABLES_EXTENSIONS" => per_table(catalog, asked, |table| {
            vec![vec!["def".into(), text(&table.database), text(&table.name)]]
        })?,
        "COLUMNS_EXTENSIONS" => present_columns(catalog, ctx, asked, viewer)?
            .into_iter()
            .map(|row| row.into_iter().take(4).collect())
            .collect(),
        "SCHEMATA_EXTENSIONS" => {
            let row = |row: Vec<Value>| row.into_iter().take(2).chain(["".into()]).collect();
            schemata(catalog)?.into_iter().map(row).collect()
        }
        "TABLE_CONSTRAINTS_EXTENSIONS" => per_table(catalog, asked, |table| {
            let row = |row: Vec<Value>| [0, 1, 2, 4].map(|place| row[place].clone()).to_vec();
            table_constraints(table).into_iter().map(row).collect()
        })?,
        _ => return Ok(None),
    }))
}

fn about_accounts(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &Context,
    _: &Asked<'_>,
) -> SqlResult<Option<Vec<Vec<Value>>>> {
    Ok(Some(match table.name.as_str() {
        "USER_PRIVILEGES" | "SCHEMA_PRIVILEGES" | "TABLE_PRIVILEGES" | "COLUMN_PRIVILEGES" => {
            let accounts = seen_accounts(catalog, ctx)?;
            accounts.iter().flat_map(|account| privileges(account, table.name.chars().next())).collect()
        }
        "USER_ATTRIBUTES" | "global_grants" | "tables_priv" | "columns_priv" | "procs_priv" | "user"
        | "db" => {
            let accounts = match table.name.as_str() {
                "USER_ATTRIBUTES" => seen_attributes(catalog, ctx)?,
                _ => catalog.accounts()?.iter().cloned().collect(),
            };
            accounts.iter().flat_map(|account| granted(table, account)).collect()
        }
        "ENABLED_ROLES" => {
            let roles = ctx.session.lock().roles.clone();
            roles
                .iter()
                .map(|role| vec![text(&role.user), text(&role.host), "NO".into(), "NO".into()])
                .collect()
        }
        "role_edges" | "default_roles" => {
            let accounts = catalog.accounts()?;
            accounts.iter().flat_map(|account| role_rows(account, table.name == "default_roles")).collect()
        }
        _ => return Ok(None),
    }))
}

fn about_server(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
) -> SqlResult<Option<Vec<Vec<Value>>>> {
    Ok(Some(match table.name.as_str() {
        "CHARACTER_SETS" => character_sets(),
        "COLLATIONS" => collations(),
        "COLLATION_CHARACTER_SET_APPLICABILITY" => {
            COLLATIONS.iter().map(|c| vec![text(c.name), text(c.charset)]).collect()
        }
        "INNODB_FT_DEFAULT_STOPWORD" => STOP_WORDS.iter().map(|word| vec![text(*word)]).collect(),
        "KEYWORDS" => keywords()
            .into_iter()
            .map(|(word, reserved)| vec![text(word), count(u8::from(reserved))])
            .collect(),
        "ENGINES" => vec![vec![
            "InnoDB".into(),
            "DEFAULT".into(),
            "Rows in the cluster's shared volume, with transactions and row-level locking".into(),
            "YES".into(),
            "YES".into(),
            "YES".into(),
        ]],
        "PROCESSLIST" => processes::rows(catalog, ctx, false)?,
        "AURORA_FORWARDING_PROCESSLIST" => processes::rows(catalog, ctx, true)?,
        "REPLICA_HOST_STATUS" => replica_host_status(ctx),
        "INNODB_CMP" | "INNODB_CMP_RESET" | "INNODB_CMPMEM" | "INNODB_CMPMEM_RESET" => {
            innodb::compression(table)
        }
        "INNODB_BUFFER_POOL_STATS" => vec![innodb::pool(table, ctx)],
        "INNODB_METRICS" => innodb::metrics(table, ctx),
        "INNODB_TRX" => locks::transactions(table, catalog, ctx)?,
        "data_locks" => locks::held(table, catalog)?,
        "data_lock_waits" => locks::waits(table, catalog)?,
        "global_variables" => named(ctx.instance.variables.list()),
        "session_variables" => named(ctx.session.lock().variables.list()),
        // Statements are counted in tables of their own: SHOW STATUS has both.
        "global_status" | "session_status" => {
            let mut all = status::list(ctx, table.name == "session_status");
            all.retain(|(name, _)| !name.starts_with("Com_"));
            named(all)
        }
        "!global_status" => named(status::list(ctx, false)),
        "!session_status" => named(status::list(ctx, true)),
        "version" if table.database == "sys" => {
            vec![vec!["2.1.2".into(), ctx.instance.variables.get("version")?]]
        }
        "sys_config" => {
            let row = |(name, value): (&str, Option<&str>)| {
                vec![text(name), value.into(), moment(ctx.instance.performance.began_seconds), Value::Null]
            };
            SYS_SETTINGS.map(row).to_vec()
        }
        "variables_info" => {
            let row = |(name, _)| vec![text(name), "COMPILED".into(), "".into()];
            ctx.session.lock().variables.list().into_iter().map(row).collect()
        }
        "PROFILING" => ctx.session.lock().profiles.steps(),
        "metadata_locks" | "!open_tables" => held_tables(table, catalog, ctx, asked)?,
        "processlist" if table.database == "performance_schema" => {
            let engine = |row: Vec<Value>| row.into_iter().chain(["PRIMARY".into()]).collect();
            processes::rows(catalog, ctx, false)?.into_iter().map(engine).collect()
        }
        "threads" => processes::threads(table, catalog, ctx)?,
        "PLUGINS" => plugins(table),
        "help_topic" | "help_category" => crate::help::rows(table),
        "time_zone_name" => {
            Zone::names().into_iter().zip(1..).map(|(name, id)| vec![text(name), Value::Int(id)]).collect()
        }
        "ST_SPATIAL_REFERENCE_SYSTEMS" => reference_systems(table),
        _ => return Ok(None),
    }))
}

/// `performance_schema.metadata_locks`, of tables only.
fn held_tables(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for held in tables_asked(catalog, asked, false)?.iter().filter(|table| table.id != 0) {
        for kind in ctx.instance.tables.holds(&held.database, &held.name) {
            let of =
                [("OBJECT_TYPE", "TABLE"), ("OBJECT_SCHEMA", &held.database), ("OBJECT_NAME", &held.name)];
            let how = [("LOCK_TYPE", kind), ("LOCK_DURATION", "TRANSACTION"), ("LOCK_STATUS", "GRANTED")];
            rows.push(row_of(table, of.into_iter().chain(how).map(|(name, told)| (name, text(told)))));
        }
    }
    Ok(rows)
}

fn plugins(table: &TableDef) -> Vec<Vec<Value>> {
    let all = [
        ("mysql_native_password", "AUTHENTICATION", "Passwords by a digest of SHA-1"),
        ("caching_sha2_password", "AUTHENTICATION", "Passwords by a digest of SHA-256"),
        ("InnoDB", "STORAGE ENGINE", "Rows in the cluster's shared volume"),
        ("ngram", "FTPARSER", "Words of two letters"),
    ];
    let row = |(name, kind, about)| {
        let told = [
            ("PLUGIN_NAME", name),
            ("PLUGIN_VERSION", "1.0"),
            ("PLUGIN_STATUS", "ACTIVE"),
            ("PLUGIN_TYPE", kind),
            ("PLUGIN_TYPE_VERSION", "1.0"),
            ("PLUGIN_AUTHOR", "Borealis"),
            // Clients show it, or end where there is none.
            ("PLUGIN_DESCRIPTION", about),
            ("PLUGIN_LICENSE", "Apache-2.0"),
            ("LOAD_OPTION", "FORCE"),
        ];
        row_of(table, told.map(|(name, told)| (name, text(told))))
    };
    all.map(row).to_vec()
}

fn named(values: Vec<(impl Into<String>, String)>) -> Vec<Vec<Value>> {
    values.into_iter().map(|(n, v)| vec![text(n), text(v)]).collect()
}

/// Whether a query is about a database, or about a table in it.
pub(crate) type Asked<'a> = dyn Fn(&str, Option<&str>) -> bool + 'a;

/// The tables of databases, computed ones included; `lasting`: no temporary ones.
fn tables_asked(catalog: &dyn Catalog, asked: &Asked<'_>, lasting: bool) -> SqlResult<Vec<Arc<TableDef>>> {
    let mut all = Vec::new();
    for database in catalog.databases()?.iter().filter(|database| asked(&database.name, None)) {
        let tables = match lasting {
            true => catalog.lasting_tables(&database.name)?,
            false => catalog.tables(&database.name)?,
        };
        all.extend(tables.into_iter().filter(|table| asked(&database.name, Some(&table.name))));
    }
    Ok(all)
}

fn per_table(
    catalog: &dyn Catalog,
    asked: &Asked<'_>,
    make: impl Fn(&TableDef) -> Vec<Vec<Value>>,
) -> SqlResult<Vec<Vec<Value>>> {
    Ok(tables_asked(catalog, asked, false)?.iter().flat_map(|table| make(table)).collect())
}

/// The same of tables that have rows of their own.
fn per_stored_table(
    catalog: &dyn Catalog,
    asked: &Asked<'_>,
    make: impl Fn(&TableDef) -> SqlResult<Vec<Vec<Value>>>,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut all = Vec::new();
    for table in
        tables_asked(catalog, asked, true)?.iter().filter(|table| table.id != 0 && table.view.is_none())
    {
        all.extend(make(table)?);
    }
    Ok(all)
}

/// The same of what tells how many rows a table has.
fn per_counted_table(
    catalog: &dyn Catalog,
    asked: &Asked<'_>,
    lasting: bool,
    make: fn(&TableDef, Counts) -> Vec<Vec<Value>>,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut all = Vec::new();
    for table in tables_asked(catalog, asked, lasting)? {
        all.extend(make(&table, catalog.counts(&table)?));
    }
    Ok(all)
}

fn character_sets() -> Vec<Vec<Value>> {
    let described = |charset: &str| match charset {
        "utf8mb4" => ("UTF-8 Unicode", 4),
        "utf8mb3" => ("UTF-8 Unicode", 3),
        "ascii" => ("US ASCII", 1),
        "binary" => ("Binary pseudo charset", 1),
        other => {
            let found = OTHERS.iter().find(|(name, ..)| *name == other);
            found.map_or(("", 1), |(_, _, description, length)| (*description, *length))
        }
    };
    let defaults = COLLATIONS.iter().filter(|c| c.default);
    defaults
        .map(|c| {
            let (description, length) = described(c.charset);
            vec![text(c.charset), text(c.name), text(description), Value::Int(length)]
        })
        .collect()
}

fn collations() -> Vec<Vec<Value>> {
    COLLATIONS
        .iter()
        .map(|c| {
            vec![
                text(c.name),
                text(c.charset),
                Value::Int(i64::from(c.id)),
                text(if c.default { "Yes" } else { "" }),
                "Yes".into(),
                Value::Int(i64::from(c.sort_length)),
                text(if c.comparison.pads() { "PAD SPACE" } else { "NO PAD" }),
            ]
        })
        .collect()
}

fn replica_host_status(ctx: &Context) -> Vec<Vec<Value>> {
    let zone = ctx.session.lock().variables.zone();
    let rows = ctx.instance.host.replicas().into_iter().map(|r| {
        let lsn = count(r.highest_lsn_received);
        let lag_micros = (r.replica_lag_ms.max(0.0) * 1000.0) as i64;
        let writer = r.session_id == "MASTER_SESSION_ID";
        vec![
            text(r.server_id),
            text(r.session_id),
            Value::Int(0),
            Value::Int(0),
            Value::Int(0),
            Value::Double(r.cpu),
            lsn.clone(),
            lsn.clone(),
            Value::Int(0),
            Value::Null,
            text(zone.of_utc(DateTime::from_micros(r.last_update_micros)).text(6)),
            Value::Int(if writer { 0 } else { lag_micros }),
            Value::Double(r.replica_lag_ms),
            Value::Double(0.0),
            lsn.clone(),
            Value::Int(1),
            Value::Int(0),
            Value::Int(0),
            lsn.clone(),
            lsn,
            Value::Int(0),
            Value::Int(0),
            Value::Int(0),
            Value::Int(1),
            Value::Null,
        ]
    });
    rows.collect()
}

fn schemata(catalog: &dyn Catalog) -> SqlResult<Vec<Vec<Value>>> {
    let rows = catalog.databases()?.into_iter().map(|d| {
        let info = d.collation.info();
        vec!["def".into(), text(d.name), text(info.charset), text(info.name), Value::Null, "NO".into()]
    });
    Ok(rows.collect())
}

/// `st_spatial_reference_systems`.
fn reference_systems(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |system: System| {
        let number = Value::Int(system.srid.into());
        let told = [("SRS_NAME", text(system.name)), ("SRS_ID", number.clone())];
        let of = [("ORGANIZATION", "EPSG".into()), ("ORGANIZATION_COORDSYS_ID", number)];
        row_of(table, told.into_iter().chain(of.into_iter().filter(|_| system.srid != 0)))
    };
    System::all().map(row).collect()
}
