//! The implicit defaults of TIMESTAMP columns when `explicit_defaults_for_timestamp` is OFF.
//!
//! These defaults apply to NOT NULL columns that a statement defines without a default. If such a column is the
//! table's first TIMESTAMP column and has no ON UPDATE clause, it gets DEFAULT CURRENT_TIMESTAMP and ON UPDATE
//! CURRENT_TIMESTAMP. Otherwise it defaults to the zero date.

use node_sql_parser::ast::{AlterAction, ColumnPosition};
use node_sql_types::error::SqlResult;
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::ColumnType;
use node_tables::definition::TableDef;

use crate::binder::Binder;

fn is_timestamp(column: &ColumnDef) -> bool {
    matches!(column.ty, ColumnType::Timestamp(_))
}

impl Binder<'_> {
    pub(super) fn has_implicit_timestamp_defaults(&self) -> bool {
        !self.ctx.session.variables.is_enabled("explicit_defaults_for_timestamp")
    }

    /// Adds the implicit defaults to the columns of CREATE TABLE.
    pub(super) fn add_timestamp_defaults(&self, columns: &mut [ColumnDef]) -> SqlResult<()> {
        if !self.has_implicit_timestamp_defaults() {
            return Ok(());
        }
        let mut timestamps = columns.iter_mut().filter(|column| is_timestamp(column)).enumerate();
        timestamps.try_for_each(|(position, column)| self.add_timestamp_default(column, position == 0))
    }

    /// Adds the implicit defaults to the columns that ALTER TABLE adds or modifies.
    pub(super) fn add_altered_timestamp_defaults(
        &self,
        table: &TableDef,
        actions: &mut [AlterAction],
    ) -> SqlResult<()> {
        if !self.has_implicit_timestamp_defaults() {
            return Ok(());
        }
        let first = first_timestamp_after(table, actions);
        for action in actions {
            if let AlterAction::AddColumn(column, _) | AlterAction::ModifyColumn { column, .. } = action
                && is_timestamp(column)
            {
                let is_first = first.as_ref() == Some(&column.name);
                self.add_timestamp_default(column, is_first)?;
            }
        }
        Ok(())
    }

    fn add_timestamp_default(&self, column: &mut ColumnDef, is_first: bool) -> SqlResult<()> {
        if column.nullable || column.default.is_some() || column.generated.is_some() {
            return Ok(());
        }
        if is_first && !column.on_update_now {
            (column.default, column.on_update_now) = (Some(ColumnDefault::CurrentTimestamp), true);
        } else {
            column.default = Some(ColumnDefault::Literal("0000-00-00 00:00:00".to_owned()));
            column.default = self.normalize_default(column)?;
        }
        Ok(())
    }
}

/// Returns the name of the table's first TIMESTAMP column after the actions. Unknown column names are ignored
/// here, because the execution of the statement reports them.
fn first_timestamp_after(table: &TableDef, actions: &[AlterAction]) -> Option<String> {
    let mut columns: Vec<&ColumnDef> = table.columns.iter().collect();
    let find =
        |columns: &[&ColumnDef], name: &str| columns.iter().position(|it| it.name.eq_ignore_ascii_case(name));
    for action in actions {
        let (old_name, new) = match action {
            AlterAction::DropColumn { name } => (Some(name), None),
            AlterAction::AddColumn(column, position) => (None, Some((column, position))),
            AlterAction::ModifyColumn { old_name, column, position } => {
                (Some(old_name), Some((column, position)))
            }
            _ => continue,
        };
        let before = old_name.and_then(|name| find(&columns, name));
        if let Some(before) = before {
            columns.remove(before);
        }
        let Some((column, position)) = new else { continue };
        let at = match position {
            ColumnPosition::Default => before,
            ColumnPosition::First => Some(0),
            ColumnPosition::After(name) => find(&columns, name).map(|at| at + 1),
        };
        columns.insert(at.unwrap_or(columns.len()), column);
    }
    columns.into_iter().find(|column| is_timestamp(column)).map(|column| column.name.clone())
}
