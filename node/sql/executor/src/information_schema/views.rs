//! The VIEWS, VIEW_TABLE_USAGE and VIEW_ROUTINE_USAGE system tables.

use std::sync::Arc;

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_frontend::system_tables::is_public;
use node_sql_frontend::{ViewDependencies, current_view_columns, view_dependencies};
use node_sql_types::accounts::AccountName;
use node_sql_types::error::{SqlResult, WarningLevel};
use node_sql_types::schema::programs::{View, ViewCheckOption};
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use super::columns::columns;
use super::{MetadataVisibility, SchemaObjectFilter, matching_tables, text};
use crate::connection::with_translate_context;

/// Returns a view with its current columns, or a base table unchanged. Fails with 1356 for an invalid view.
pub(super) fn resolve_view_columns(
    table: &Arc<TableDef>,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
) -> SqlResult<Arc<TableDef>> {
    if table.view.is_none() {
        return Ok(table.clone());
    }
    let columns = with_translate_context(ctx, catalog, |ctx| current_view_columns(table, ctx))?;
    Ok(columns
        .map_or_else(|| table.clone(), |columns| Arc::new(TableDef { columns, ..TableDef::clone(table) })))
}

/// Returns the rows of `information_schema.COLUMNS`.
pub(super) fn column_rows(
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
    viewer: &MetadataVisibility,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for table in matching_tables(catalog, filter, false)? {
        match resolve_view_columns(&table, catalog, ctx) {
            Ok(table) => rows.extend(columns(&table, viewer)),
            Err(invalid) => ctx.session.lock().warn(WarningLevel::Warning, invalid.code, invalid.message),
        }
    }
    Ok(rows)
}

pub(super) fn view_row(table: &TableDef, viewer: &MetadataVisibility) -> Vec<Vec<Value>> {
    let row = |view: &View| {
        vec![
            "def".into(),
            text(&table.database),
            text(&table.name),
            text(if viewer.can_see_view_definition(table) { &view.query } else { "" }),
            view.check.map_or("NONE", ViewCheckOption::name).into(),
            if view.updatable { "YES" } else { "NO" }.into(),
            text(AccountName::from_definer(&view.definer).to_string()),
            if view.invoker { "INVOKER" } else { "DEFINER" }.into(),
            text(&view.creation_context.client),
            text(&view.creation_context.connection),
        ]
    };
    table.view.iter().map(row).collect()
}

/// Returns the tables and views that each view reads directly, or the functions that it calls.
pub(super) fn view_usage_rows(
    catalog: &dyn Catalog,
    filter: &SchemaObjectFilter<'_>,
    viewer: &MetadataVisibility,
    of_functions: bool,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    // In VIEW_TABLE_USAGE, the filtered columns name the table that is used, and not the view.
    let view_filter = |database: &str, name: Option<&str>| !of_functions || filter(database, name);
    for table in matching_tables(catalog, &view_filter, true)?.iter().filter(|table| table.id != 0) {
        let Some(view) = table.view.as_ref().filter(|_| viewer.can_see_view_definition(table)) else {
            continue;
        };
        // Ignore a view that cannot be parsed, so that the other views are still listed.
        let ViewDependencies { tables, functions } =
            view_dependencies(view, &table.database).unwrap_or_default();
        for (database, name) in if of_functions { functions } else { tables } {
            let visible_name = match of_functions {
                true => catalog
                    .routine_definition(&database, &name, true)?
                    .filter(|found| viewer.privileges.can_see_routine(&viewer.account, found))
                    .map(|found| found.name),
                false => catalog
                    .table(&database, &name)?
                    .filter(|_| {
                        is_public(&database, &name) || viewer.privileges.can_see_table(&database, &name)
                    })
                    .map(|found| found.name.clone()),
            };
            let Some(name) = visible_name else { continue };
            let cells: [&str; 6] = ["def", &table.database, &table.name, "def", &database, &name];
            rows.push(cells.map(text).to_vec());
        }
    }
    Ok(rows)
}
