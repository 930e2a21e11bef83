//! The events of a changed row.

use node_binlog::{Change, Column, EventType, Origin, RowChange, TableMap, put_row_image};
use node_sql_frontend::has_generated_primary_key;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::Value;
use node_store_api::row_store::StoreTxn;
use node_tables::definition::TableDef;

use super::unique_time::with_unique_time;
use crate::connection::QueryEngine;
use crate::innodb_limits::check_row;
use crate::rows::with_txn;

/// The hidden columns of functional indexes are not logged.
fn is_logged(column: &ColumnDef) -> bool {
    column.functional_index_expression().is_none()
}

fn table_map(table: &TableDef) -> TableMap<'_> {
    let columns = table.columns.iter().filter(|column| is_logged(column));
    let primary_key = table.primary().into_iter().flat_map(|index| {
        index.columns.iter().enumerate().map(|(part, column)| {
            let prefix = index.prefixes.get(part).copied().flatten().unwrap_or(0);
            [table.columns[..*column].iter().filter(|column| is_logged(column)).count(), prefix as usize]
        })
    });
    TableMap {
        // Clients cache table maps by this ID, so it changes with the definition.
        id: (u64::from(table.id) << 16) + table.version % (1 << 16),
        database: &table.database,
        name: &table.name,
        columns: columns
            .map(|it| Column { name: &it.name, ty: &it.ty, nullable: it.nullable, visible: !it.invisible })
            .collect(),
        primary_key: primary_key.collect(),
        has_generated_key: has_generated_primary_key(table),
    }
}

/// Call this right after the row has been written.
pub(crate) fn log_row(
    engine: &QueryEngine,
    table: &TableDef,
    old: Option<&[Value]>,
    new: Option<&[Value]>,
) -> SqlResult<()> {
    encode_change(engine, table, (old, new), true, |origin, change| {
        with_txn(&engine.slot, |txn| txn.log(origin, change))
    })
}

/// Logs the insertion of a row that a schema change has kept. Its parent row may come later or be missing.
pub(super) fn log_copied_row(
    txn: &mut dyn StoreTxn,
    engine: &QueryEngine,
    table: &TableDef,
    row: &[Value],
) -> SqlResult<()> {
    encode_change(engine, table, (None, Some(row)), false, |origin, change| Ok(txn.log(origin, change)?))
}

fn encode_change(
    engine: &QueryEngine,
    table: &TableDef,
    (old, new): (Option<&[Value]>, Option<&[Value]>),
    may_check_foreign_keys: bool,
    log: impl FnOnce(Origin, &Change<'_>) -> SqlResult<()>,
) -> SqlResult<()> {
    let session = engine.context.session.lock();
    let Some(origin) = super::origin(&session) else { return Ok(()) };
    let checks_foreign_keys = may_check_foreign_keys && session.variables.is_enabled("foreign_key_checks");
    let has_full_metadata = session.variables.get_string("binlog_row_metadata") == "FULL";
    let origin = if session.variables.fixed_time().is_some() { origin } else { with_unique_time(origin) };
    drop(session);
    let has_full_metadata = has_full_metadata || engine.context.instance.variables.logs_column_names();
    new.map_or(Ok(()), |row| check_row(table, row))?;
    let map = table_map(table);
    let mut images = Vec::with_capacity(512);
    for row in old.into_iter().chain(new) {
        let cells = table.columns.iter().zip(row).filter(|(column, _)| is_logged(column));
        put_row_image(&mut images, map.columns.iter().zip(cells.map(|(_, value)| value)))?;
    }
    let kind = match (old, new) {
        (None, _) => EventType::WRITE_ROWS,
        (_, None) => EventType::DELETE_ROWS,
        // The images also tell 0 from -0.
        _ if old == new && images.ends_with(&images[..images.len() / 2]) => return Ok(()),
        _ => EventType::UPDATE_ROWS,
    };
    let (table_map, column_count) = (&map.encode(has_full_metadata), map.columns.len());
    let change =
        Change::Row(RowChange { table_map, column_count, kind, checks_foreign_keys, images: &images });
    log(origin, &change)
}
