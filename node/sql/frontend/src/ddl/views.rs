//! Recomputes a view's columns, because its underlying tables may have changed since it was created.

use std::sync::Arc;

use node_error_codes::{
    ER_BAD_FIELD_ERROR, ER_NO_SUCH_TABLE, ER_SP_DOES_NOT_EXIST, ER_TOO_HIGH_LEVEL_OF_NESTING_FOR_SELECT,
    ER_VIEW_INVALID,
};
use node_sql_parser::stack_guard;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_tables::definition::TableDef;

use super::columns::apply_column_names;
use crate::TranslateContext;
use crate::binder::Binder;

pub(crate) fn invalid_view_error(view: &TableDef) -> SqlError {
    let reason = "references invalid table(s) or column(s) or function(s) or definer/invoker of view lack rights to use them";
    SqlError::view_invalid(format!("{}.{}", view.database, view.name), reason)
}

/// Returns a view's columns based on the current table definitions. Returns `None` if the columns stored in
/// the catalog should be used instead: the table is not a user-defined view, or its query fails with an error
/// other than a missing object.
///
/// # Errors
///
/// 1356 if the view references an object that no longer exists.
pub fn current_view_columns(
    table: &Arc<TableDef>,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Option<Vec<ColumnDef>>> {
    let Some(view) = table.view.as_ref().filter(|_| table.id != 0) else { return Ok(None) };
    let ctx = TranslateContext { nested: true, ..*ctx };
    let columns = stack_guard::with_stack_for_statement(view.query.len(), || {
        let mut binder = Binder::new(&ctx, "");
        binder.input.collation =
            Collation::by_name(&view.creation_context.connection).unwrap_or(binder.input.collation);
        let result_columns = apply_column_names(
            binder.bind_view_query(table, view, &table.name, false, None)?.0.columns,
            &view.columns,
        )?;
        result_columns
            .iter()
            .map(|column| binder.column_def_from_result(column))
            .collect::<SqlResult<Vec<_>>>()
    });
    match columns {
        Err(error)
            if matches!(
                error.code,
                ER_BAD_FIELD_ERROR
                    | ER_NO_SUCH_TABLE
                    | ER_SP_DOES_NOT_EXIST
                    | ER_VIEW_INVALID
                    | ER_TOO_HIGH_LEVEL_OF_NESTING_FOR_SELECT
            ) =>
        {
            Err(invalid_view_error(table))
        }
        columns => Ok(columns.ok()),
    }
}
