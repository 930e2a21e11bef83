//! What views are made of: VIEWS, VIEW_TABLE_USAGE and VIEW_ROUTINE_USAGE.

use std::sync::Arc;

use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog::{Catalog, CheckOption, TableDef, View};
use node_sql_catalog::context::{Context, Level};
use node_sql_frontend::system_tables::is_public;
use node_sql_frontend::{Mentions, mentions, view_columns};
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;

use super::columns::columns;
use super::{Asked, Viewer, tables_asked, text};
use crate::connection::with_translation;

/// A table as it is, or a view with the columns that it shows now; 1356 if it can show none.
pub(super) fn present(
    table: &Arc<TableDef>,
    catalog: &dyn Catalog,
    ctx: &Context,
) -> SqlResult<Arc<TableDef>> {
    if table.view.is_none() {
        return Ok(table.clone());
    }
    let columns = with_translation(ctx, catalog, |ctx| view_columns(table, ctx))?;
    Ok(columns
        .map_or_else(|| table.clone(), |columns| Arc::new(TableDef { columns, ..TableDef::clone(table) })))
}

/// The rows of COLUMNS.
pub(super) fn present_columns(
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
    viewer: &Viewer,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for table in tables_asked(catalog, asked, false)? {
        match present(&table, catalog, ctx) {
            Ok(table) => rows.extend(columns(&table, viewer)),
            Err(invalid) => ctx.session.lock().warn(Level::Warning, invalid.code, invalid.message),
        }
    }
    Ok(rows)
}

pub(super) fn view_row(table: &TableDef, viewer: &Viewer) -> Vec<Vec<Value>> {
    let row = |view: &View| {
        vec![
            "def".into(),
            text(&table.database),
            text(&table.name),
            text(if viewer.sees_view_definition(table) { &view.query } else { "" }),
            view.check.map_or("NONE", CheckOption::name).into(),
            if view.updatable { "YES" } else { "NO" }.into(),
            text(Who::of_definer(&view.definer).to_string()),
            if view.invoker { "INVOKER" } else { "DEFINER" }.into(),
            text(&view.made_with.client),
            text(&view.made_with.connection),
        ]
    };
    table.view.iter().map(row).collect()
}

/// The tables and views that each view reads itself, or the functions that it calls.
pub(super) fn usage(
    catalog: &dyn Catalog,
    asked: &Asked<'_>,
    viewer: &Viewer,
    of_functions: bool,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for table in tables_asked(catalog, asked, true)?.iter().filter(|table| table.id != 0) {
        let Some(view) = table.view.as_ref().filter(|_| viewer.sees_view_definition(table)) else { continue };
        // One that cannot be read hides no others.
        let Mentions { tables, functions } = mentions(view, &table.database).unwrap_or_default();
        for (database, name) in if of_functions { functions } else { tables } {
            let there = match of_functions {
                true => catalog
                    .routine(&database, &name, true)?
                    .filter(|found| viewer.rights.sees_routine(&viewer.account, &found.routine))
                    .map(|found| found.routine.name.clone()),
                false => catalog
                    .table(&database, &name)?
                    .filter(|_| is_public(&database, &name) || viewer.rights.sees_table(&database, &name))
                    .map(|found| found.name.clone()),
            };
            let Some(name) = there else { continue };
            let cells: [&str; 6] = ["def", &table.database, &table.name, "def", &database, &name];
            rows.push(cells.map(text).to_vec());
        }
    }
    Ok(rows)
}
