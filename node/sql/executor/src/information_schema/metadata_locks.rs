//! `performance_schema.metadata_locks`, and the table behind SHOW OPEN TABLES.

use node_coordination::lock_listing::{ListedLock, LockedObject};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use super::{SchemaObjectFilter, count, matching_tables, row_from_cells, text};

/// Returns a row for each lock that a session holds or waits for.
pub(super) fn metadata_lock_rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    Ok(list_locks(catalog, ctx, filter)?.iter().map(|lock| lock_row(table, lock)).collect())
}

/// Returns a row for each granted lock on a table that passes the filter.
pub(super) fn open_table_rows(
    table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    let is_open_table = |lock: &&ListedLock| match &lock.object {
        LockedObject::Table(database, name) => lock.granted && filter(database, Some(name)),
        LockedObject::Global | LockedObject::Named(_) => false,
    };
    Ok(list_locks(catalog, ctx, filter)?
        .iter()
        .filter(is_open_table)
        .map(|lock| lock_row(table, lock))
        .collect())
}

fn list_locks(
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Vec<ListedLock>> {
    let tables = matching_tables(catalog, filter, false)?;
    let stored = tables.iter().filter(|table| table.id != 0);
    ctx.list_locks(stored.map(|table| (table.database.as_str(), table.name.as_str())))
}

fn lock_row(table: &TableDef, lock: &ListedLock) -> Vec<Value> {
    let (object_type, schema, name, duration) = match &lock.object {
        LockedObject::Global => ("GLOBAL", Value::Null, Value::Null, "EXPLICIT"),
        LockedObject::Table(database, name) => ("TABLE", text(database), text(name), "TRANSACTION"),
        LockedObject::Named(name) => ("USER LEVEL LOCK", Value::Null, text(name), "EXPLICIT"),
    };
    let cells = [
        ("OBJECT_TYPE", text(object_type)),
        ("OBJECT_SCHEMA", schema),
        ("OBJECT_NAME", name),
        ("LOCK_TYPE", text(lock.lock_type())),
        ("LOCK_DURATION", text(duration)),
        ("LOCK_STATUS", text(if lock.granted { "GRANTED" } else { "PENDING" })),
        ("OWNER_THREAD_ID", count(lock.connection)),
    ];
    row_from_cells(table, cells)
}
