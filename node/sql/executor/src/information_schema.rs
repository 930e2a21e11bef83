//! System tables: `information_schema`, and the tables of `performance_schema` and `mysql` that clients read.
//! They are queried like other tables, and their rows are computed when a query scans them.

mod accounts;
mod columns;
pub(crate) mod conflicts;
mod constraints;
mod events;
pub(crate) mod faults;
mod innodb;
mod innodb_dictionary;
mod locks;
mod metadata_locks;
mod performance_schema;
mod processes;
mod programs;
mod tables;
pub(crate) mod upgrade_prechecks;
mod views;
mod visibility;

use std::sync::Arc;

use node_sql_catalog::accounts::Account;
use node_sql_catalog::catalog::{Catalog, TableStats};
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::status;
use node_sql_types::collation::COLLATIONS;
use node_sql_types::error::SqlResult;
use node_sql_types::keywords::keywords;
use node_sql_types::schema::{CheckConstraint, ColumnDef};
use node_sql_types::spatial_reference::SpatialReferenceSystem;
use node_sql_types::temporal::{DateTime, format_timestamp_in_zone};
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, StorageClass, Value};
use node_tables::definition::TableDef;
use node_tables::fulltext::STOP_WORDS;

use accounts::{accounts_with_visible_attributes, grant_table_rows, privileges, role_rows, visible_accounts};
use columns::{escaped_expression, geometry_columns, statistics};
use constraints::{key_column_usage, referential_constraints, table_constraints};
use programs::{parameter_rows, routine_row, trigger_rows};
use tables::{partitions, size_estimate_cells};
use views::{column_rows, view_row, view_usage_rows};

pub(crate) use innodb::status as innodb_status;
pub(crate) use programs::{charset_cells, datetime_from_seconds, event_name};
pub(crate) use visibility::MetadataVisibility;

const INFORMATION_SCHEMA: &str = "information_schema";

/// The default contents of `sys.sys_config`.
const SYS_SETTINGS: [(&str, Option<&str>); 6] = [
    ("diagnostics.allow_i_s_tables", Some("OFF")),
    ("diagnostics.include_raw", Some("OFF")),
    ("ps_thread_trx_info.max_length", Some("65535")),
    ("statement_performance_analyzer.limit", Some("100")),
    ("statement_performance_analyzer.view", None),
    ("statement_truncate_len", Some("64")),
];

/// Builds a system table row from named cells. Other columns are NULL.
pub(crate) fn row_from_cells<'n>(
    table: &TableDef,
    cells: impl IntoIterator<Item = (&'n str, Value)>,
) -> Vec<Value> {
    let mut row = vec![Value::Null; table.columns.len()];
    for (name, value) in cells {
        if let Some(position) = table.column(name) {
            row[position] = value;
        }
    }
    row
}

/// Like `row_from_cells`, but missing NOT NULL integer columns are 0.
fn row_with_zero_defaults<'n>(
    table: &TableDef,
    cells: impl IntoIterator<Item = (&'n str, Value)>,
) -> Vec<Value> {
    let mut row = row_from_cells(table, cells);
    for (value, column) in row.iter_mut().zip(&table.columns) {
        if value.is_null() && !column.nullable && column.ty.storage_class() == StorageClass::Integer {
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

/// Computes the rows of a system table, with timestamps in the session's time zone.
///
/// # Errors
///
/// Fails if the catalog cannot be read.
pub(crate) fn rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = rows_in_utc(table, catalog, ctx, filter)?;
    let zone = ctx.session.lock().variables.zone();
    let is_timestamp =
        |column: &ColumnDef| matches!(column.ty, ColumnType::Timestamp(_)) || column.name == "UPDATE_TIME";
    if zone != SqlTimeZone::UTC && table.columns.iter().any(is_timestamp) {
        for row in &mut rows {
            for (value, column) in
                row.iter_mut().zip(&table.columns).filter(|(_, column)| is_timestamp(column))
            {
                if let Value::Text(timestamp) = value {
                    *timestamp = format_timestamp_in_zone(timestamp, column.ty.decimals(), zone);
                }
            }
        }
    }
    Ok(rows)
}

fn rows_in_utc(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    if matches!(table.database.as_str(), "performance_schema" | "mysql")
        && let Some(rows) = performance_schema::rows(table, catalog, ctx, filter)?
    {
        return Ok(rows);
    }
    for rows in [schema_object_rows, account_rows, server_table_rows] {
        if let Some(rows) = rows(table, catalog, ctx, filter)? {
            return Ok(rows);
        }
    }
    // All other system tables are empty, either because Borealis lacks the feature or because they would also
    // be empty on an idle MySQL server.
    Ok(Vec::new())
}

fn schema_object_rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Option<Vec<Vec<Value>>>> {
    let viewer = &MetadataVisibility::for_session(catalog, ctx)?;
    Ok(Some(match table.name.as_str() {
        "COLUMNS" => column_rows(catalog, ctx, filter, viewer)?,
        "KEY_COLUMN_USAGE" => collect_rows_per_table(catalog, filter, |table| {
            viewer.retain_visible_columns(table, 6, key_column_usage(table))
        })?,
        "REFERENTIAL_CONSTRAINTS" => collect_rows_per_table(catalog, filter, referential_constraints)?,
        "SCHEMATA" => schemata(catalog)?,
        "STATISTICS" => collect_rows_per_table_with_stats(catalog, filter, false, statistics)?,
        "PARTITIONS" => collect_rows_per_table_with_stats(catalog, filter, true, partitions)?,
        "TABLES" => tables::rows(table, catalog, ctx, filter)?,
        "CHECK_CONSTRAINTS" => collect_rows_per_table(catalog, filter, |table| {
            let row = |check: &CheckConstraint| {
                vec![
                    "def".into(),
                    text(&table.database),
                    text(&check.name),
                    text(escaped_expression(&check.expression)),
                ]
            };
            table.checks.iter().map(row).collect()
        })?,
        "COLUMN_STATISTICS" => collect_rows_per_table(catalog, filter, |table| {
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
        | "innodb_table_stats" => collect_rows_per_base_table(catalog, filter, |stored| {
            Ok(vec![innodb::table_row(table, stored, catalog.table_stats(stored)?)])
        })?,
        "innodb_index_stats" => collect_rows_per_base_table(catalog, filter, |stored| {
            Ok(innodb::index_rows(table, stored, catalog.table_stats(stored)?))
        })?,
        "INNODB_COLUMNS" | "INNODB_INDEXES" | "INNODB_FIELDS" | "INNODB_FOREIGN" | "INNODB_FOREIGN_COLS" => {
            collect_rows_per_base_table(catalog, filter, |stored| Ok(innodb_dictionary::rows(table, stored)))?
        }
        "TABLE_CONSTRAINTS" => collect_rows_per_table(catalog, filter, table_constraints)?,
        "VIEWS" => collect_rows_per_table(catalog, filter, |table| view_row(table, viewer))?,
        "VIEW_TABLE_USAGE" => view_usage_rows(catalog, filter, viewer, false)?,
        "VIEW_ROUTINE_USAGE" => view_usage_rows(catalog, filter, viewer, true)?,
        "ST_GEOMETRY_COLUMNS" => collect_rows_per_table(catalog, filter, |table| {
            viewer.retain_visible_columns(table, 3, geometry_columns(table))
        })?,
        "TRIGGERS" => collect_rows_per_table(catalog, filter, |table| {
            if viewer.can_see_triggers(table) { trigger_rows(table) } else { Vec::new() }
        })?,
        "EVENTS" => events::rows(catalog, ctx)?,
        "ROUTINES" => catalog.routines()?.iter().map(|routine| routine_row(routine, viewer)).collect(),
        "PARAMETERS" => catalog.routines()?.iter().flat_map(parameter_rows).collect(),
        "TABLES_EXTENSIONS" => collect_rows_per_table(catalog, filter, |table| {
            vec![vec!["def".into(), text(&table.database), text(&table.name)]]
        })?,
        "COLUMNS_EXTENSIONS" => column_rows(catalog, ctx, filter, viewer)?
            .into_iter()
            .map(|row| row.into_iter().take(4).collect())
            .collect(),
        "SCHEMATA_EXTENSIONS" => {
            let row = |row: Vec<Value>| row.into_iter().take(2).chain(["".into()]).collect();
            schemata(catalog)?.into_iter().map(row).collect()
        }
        "TABLE_CONSTRAINTS_EXTENSIONS" => collect_rows_per_table(catalog, filter, |table| {
            let row = |row: Vec<Value>| [0, 1, 2, 4].map(|position| row[position].clone()).to_vec();
            table_constraints(table).into_iter().map(row).collect()
        })?,
        _ => return Ok(None),
    }))
}

fn account_rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    _: &SchemaObjectFilter<'_>,
) -> SqlResult<Option<Vec<Vec<Value>>>> {
    let shown = |account: &Account| account.clone().in_version(ctx.instance.variables.version);
    Ok(Some(match table.name.as_str() {
        "USER_PRIVILEGES" | "SCHEMA_PRIVILEGES" | "TABLE_PRIVILEGES" | "COLUMN_PRIVILEGES" => {
            let accounts = visible_accounts(catalog, ctx)?;
            accounts
                .iter()
                .flat_map(|account| privileges(&shown(account), table.name.chars().next()))
                .collect()
        }
        "USER_ATTRIBUTES" | "global_grants" | "tables_priv" | "columns_priv" | "procs_priv" | "user"
        | "db" => {
            let accounts = match table.name.as_str() {
                "USER_ATTRIBUTES" => accounts_with_visible_attributes(catalog, ctx)?,
                _ => catalog.accounts()?.iter().cloned().collect(),
            };
            accounts.iter().flat_map(|account| grant_table_rows(table, &shown(account))).collect()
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

fn server_table_rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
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
            "Stores rows in the cluster's shared volume; supports transactions and row-level locking".into(),
            "YES".into(),
            "YES".into(),
            "YES".into(),
        ]],
        "PROCESSLIST" => processes::rows(catalog, ctx, false)?,
        "AURORA_FORWARDING_PROCESSLIST" => processes::rows(catalog, ctx, true)?,
        "REPLICA_HOST_STATUS" => replica_host_status(ctx),
        "ro_replica_status" => ctx
            .instance
            .host
            .replicas()
            .into_iter()
            .map(|r| vec![text(r.server_id), text(r.session_id), Value::Double(r.replica_lag_ms)])
            .collect(),
        "BOREALIS_CONFLICTS" => conflicts::rows(catalog, ctx)?,
        "BOREALIS_UPGRADE_PRECHECKS" => upgrade_prechecks::rows(catalog, ctx)?,
        "BOREALIS_USER_ERRORS" => faults::user_errors(ctx),
        "INNODB_CMP" | "INNODB_CMP_RESET" | "INNODB_CMPMEM" | "INNODB_CMPMEM_RESET" => {
            innodb::compression_rows(table)
        }
        "INNODB_BUFFER_POOL_STATS" => vec![innodb::buffer_pool_row(table, ctx)],
        "INNODB_METRICS" => innodb::metrics(table, ctx),
        "INNODB_TRX" => locks::transactions(table, catalog, ctx)?,
        "data_locks" => locks::data_lock_rows(table, catalog)?,
        "data_lock_waits" => locks::lock_wait_rows(table, catalog)?,
        "global_variables" => name_value_rows(ctx.instance.variables.list()),
        "session_variables" => name_value_rows(ctx.session.lock().variables.list()),
        // The `Com_` counters appear in SHOW STATUS, but not in the `global_status` and `session_status`
        // tables.
        "global_status" | "session_status" => {
            let mut all = status::show_status(ctx, table.name == "session_status");
            all.retain(|(name, _)| !name.starts_with("Com_"));
            name_value_rows(all)
        }
        "!global_status" => name_value_rows(status::show_status(ctx, false)),
        "!session_status" => name_value_rows(status::show_status(ctx, true)),
        "version" if table.database == "sys" => {
            vec![vec!["2.1.2".into(), ctx.instance.variables.get("version")?]]
        }
        "sys_config" => {
            let row = |(name, value): (&str, Option<&str>)| {
                vec![
                    text(name),
                    value.into(),
                    datetime_from_seconds(ctx.instance.performance.start_time_secs),
                    Value::Null,
                ]
            };
            SYS_SETTINGS.map(row).to_vec()
        }
        "variables_info" => {
            let row = |(name, _)| vec![text(name), "COMPILED".into(), "".into()];
            ctx.session.lock().variables.list().into_iter().map(row).collect()
        }
        "PROFILING" => ctx.session.lock().profiles.profiling_rows(),
        "metadata_locks" => metadata_locks::metadata_lock_rows(table, catalog, ctx, filter)?,
        "!open_tables" => metadata_locks::open_table_rows(table, catalog, ctx, filter)?,
        "processlist" if table.database == "performance_schema" => {
            let engine = |row: Vec<Value>| row.into_iter().chain(["PRIMARY".into()]).collect();
            processes::rows(catalog, ctx, false)?.into_iter().map(engine).collect()
        }
        "threads" => processes::threads(table, catalog, ctx)?,
        "PLUGINS" => plugins(table),
        "help_topic" | "help_category" => crate::help::rows(table),
        "time_zone_name" => SqlTimeZone::names()
            .into_iter()
            .zip(1..)
            .map(|(name, id)| vec![text(name), Value::Int(id)])
            .collect(),
        "ST_SPATIAL_REFERENCE_SYSTEMS" => spatial_reference_rows(table),
        _ => return Ok(None),
    }))
}

fn plugins(table: &TableDef) -> Vec<Vec<Value>> {
    let all = [
        ("mysql_native_password", "AUTHENTICATION", "SHA-1 challenge-response authentication"),
        ("caching_sha2_password", "AUTHENTICATION", "SHA-256 challenge-response authentication"),
        ("InnoDB", "STORAGE ENGINE", "Stores rows in the cluster's shared volume"),
        ("ngram", "FTPARSER", "Full-text parser that splits text into bigrams"),
    ];
    let row = |(name, kind, about)| {
        let values = [
            ("PLUGIN_NAME", name),
            ("PLUGIN_VERSION", "1.0"),
            ("PLUGIN_STATUS", "ACTIVE"),
            ("PLUGIN_TYPE", kind),
            ("PLUGIN_TYPE_VERSION", "1.0"),
            ("PLUGIN_AUTHOR", "Borealis"),
            // Some clients fail if the description is NULL.
            ("PLUGIN_DESCRIPTION", about),
            ("PLUGIN_LICENSE", "Apache-2.0"),
            ("LOAD_OPTION", "FORCE"),
        ];
        row_from_cells(table, values.map(|(name, values)| (name, text(values))))
    };
    all.map(row).to_vec()
}

fn name_value_rows(values: Vec<(impl Into<String>, String)>) -> Vec<Vec<Value>> {
    values.into_iter().map(|(n, v)| vec![text(n), text(v)]).collect()
}

/// A predicate that says whether a query on a system table may need the rows that describe a database, or a
/// table in that database.
pub(crate) type SchemaObjectFilter<'a> = dyn Fn(&str, Option<&str>) -> bool + 'a;

/// Returns the tables that pass the filter, including system tables. `permanent_only` excludes temporary
/// tables.
fn matching_tables(
    catalog: &dyn Catalog,
    filter: &SchemaObjectFilter<'_>,
    permanent_only: bool,
) -> SqlResult<Vec<Arc<TableDef>>> {
    let mut all = Vec::new();
    for database in catalog.databases()?.iter().filter(|database| filter(&database.name, None)) {
        let tables = match permanent_only {
            true => catalog.permanent_tables(&database.name)?,
            false => catalog.tables(&database.name)?,
        };
        all.extend(tables.into_iter().filter(|table| filter(&database.name, Some(&table.name))));
    }
    Ok(all)
}

fn collect_rows_per_table(
    catalog: &dyn Catalog,
    filter: &SchemaObjectFilter<'_>,
    make: impl Fn(&TableDef) -> Vec<Vec<Value>>,
) -> SqlResult<Vec<Vec<Value>>> {
    Ok(matching_tables(catalog, filter, false)?.iter().flat_map(|table| make(table)).collect())
}

/// Collects rows for each matching base table.
fn collect_rows_per_base_table(
    catalog: &dyn Catalog,
    filter: &SchemaObjectFilter<'_>,
    make: impl Fn(&TableDef) -> SqlResult<Vec<Vec<Value>>>,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut all = Vec::new();
    for table in
        matching_tables(catalog, filter, true)?.iter().filter(|table| table.id != 0 && table.view.is_none())
    {
        all.extend(make(table)?);
    }
    Ok(all)
}

/// Collects rows for each matching table, passing its row statistics.
fn collect_rows_per_table_with_stats(
    catalog: &dyn Catalog,
    filter: &SchemaObjectFilter<'_>,
    permanent_only: bool,
    make: fn(&TableDef, TableStats) -> Vec<Vec<Value>>,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut all = Vec::new();
    for table in matching_tables(catalog, filter, permanent_only)? {
        all.extend(make(&table, catalog.table_stats(&table)?));
    }
    Ok(all)
}

fn character_sets() -> Vec<Vec<Value>> {
    let defaults = COLLATIONS.iter().filter(|c| c.default);
    defaults
        .map(|c| {
            vec![
                text(c.charset),
                text(c.name),
                text(c.charset_description),
                Value::Int(c.max_char_bytes.into()),
            ]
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
                text(if c.comparison.ignores_trailing_spaces() { "PAD SPACE" } else { "NO PAD" }),
            ]
        })
        .collect()
}

fn replica_host_status(ctx: &SessionContext) -> Vec<Vec<Value>> {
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
            text(zone.utc_to_local(DateTime::from_micros(r.last_update_micros)).format(6)),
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

/// Returns the rows of `st_spatial_reference_systems`.
fn spatial_reference_rows(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |system: SpatialReferenceSystem| {
        let number = Value::Int(system.srid.into());
        let values = [("SRS_NAME", text(system.name)), ("SRS_ID", number.clone())];
        let of = [("ORGANIZATION", "EPSG".into()), ("ORGANIZATION_COORDSYS_ID", number)];
        row_from_cells(table, values.into_iter().chain(of.into_iter().filter(|_| system.srid != 0)))
    };
    SpatialReferenceSystem::all().map(row).collect()
}
