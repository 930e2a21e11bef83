//! What a view shows today: its tables may have changed since it was made.

use std::sync::Arc;

use node_sql_catalog::catalog::{ColumnDef, TableDef};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};

use super::binder::Binder;
use super::columns::rename;
use super::{TranslateContext, deep};

pub(crate) fn invalid_view(view: &TableDef) -> SqlError {
    let why = "references invalid table(s) or column(s) or function(s) or definer/invoker of view lack rights to use them";
    SqlError::view_invalid(format!("{}.{}", view.database, view.name), why)
}

/// The columns of a stored view by its tables as they are now. `None`: those of the definition count, since it is no such view
/// or its query fails for another reason.
///
/// # Errors
///
/// 1356 if something that it names is gone.
pub fn view_columns(table: &Arc<TableDef>, ctx: &TranslateContext<'_>) -> SqlResult<Option<Vec<ColumnDef>>> {
    let Some(view) = table.view.as_ref().filter(|_| table.id != 0) else { return Ok(None) };
    let ctx = TranslateContext { nested: true, ..*ctx };
    let columns = deep::with_room_for(view.query.len(), || {
        let mut binder = Binder::new(&ctx, "");
        binder.collation = Collation::by_name(&view.made_with.connection).unwrap_or(binder.collation);
        let shown = rename(binder.view_query(table, view, &table.name, false)?.0.columns, &view.columns)?;
        shown.iter().map(|column| binder.selected_column(column)).collect::<SqlResult<Vec<_>>>()
    });
    match columns {
        Err(error) if matches!(error.code, 1054 | 1146 | 1305 | 1356 | 1473) => Err(invalid_view(table)),
        columns => Ok(columns.ok()),
    }
}
