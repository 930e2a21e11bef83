//! The primary key that `sql_generate_invisible_primary_key` adds to a new table.
//!
//! As in MySQL, only its column's name and type identify such a key, so it keeps its rules in a restored dump.

use node_error_codes::{
    ER_DROP_PK_COLUMN_TO_DROP_GIPK, ER_GIPK_COLUMN_ALTER_NOT_ALLOWED, ER_GIPK_COLUMN_EXISTS,
    ER_GIPK_FAILED_AUTOINC_COLUMN_EXISTS,
};
use node_sql_parser::ast::{AlterAction, ColumnPosition, IndexSpec, PartitionChange};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::ColumnType;
use node_tables::definition::TableDef;

use super::drops_index;
use crate::binder::Binder;

const COLUMN_NAME: &str = "my_row_id";

fn is_key_column(column: &ColumnDef) -> bool {
    column.has_name(COLUMN_NAME)
        && column.ty == ColumnType::BIGINT_UNSIGNED
        && column.auto_increment
        && column.invisible
}

/// Returns whether the table has a generated invisible primary key.
pub fn has_generated_primary_key(table: &TableDef) -> bool {
    table.primary().is_some_and(|key| key.columns == [0]) && is_key_column(&table.columns[0])
}

impl Binder<'_> {
    fn generates_primary_keys(&self) -> bool {
        self.ctx.session.variables.is_enabled("sql_generate_invisible_primary_key")
    }

    /// Adds the key before all columns of a new table that needs one, and returns whether it did.
    pub(super) fn add_generated_primary_key(
        &self,
        table: &mut TableDef,
        indexes: &mut Vec<IndexSpec>,
    ) -> SqlResult<bool> {
        if !self.generates_primary_keys() || indexes.iter().any(|index| index.primary) {
            return Ok(false);
        }
        let refuse = |code, what: &str| {
            Err(SqlError::new(
                code,
                format!("Failed to generate invisible primary key. {what} already exists."),
            ))
        };
        if table.column(COLUMN_NAME).is_some() {
            return refuse(ER_GIPK_COLUMN_EXISTS, &format!("Column '{COLUMN_NAME}'"));
        }
        if table.auto_increment_column().is_some() {
            return refuse(ER_GIPK_FAILED_AUTOINC_COLUMN_EXISTS, "Auto-increment column");
        }
        if table.partitioning.is_some() {
            return Err(SqlError::unsupported("generating invisible primary key for the partitioned tables"));
        }
        let column = ColumnDef::not_null(COLUMN_NAME, ColumnType::BIGINT_UNSIGNED);
        table.columns.insert(0, ColumnDef { auto_increment: true, invisible: true, ..column });
        let (name, columns) = (Some("PRIMARY".to_owned()), vec![(COLUMN_NAME.to_owned(), None)]);
        indexes.insert(0, IndexSpec { name, columns, primary: true, unique: true, ..IndexSpec::default() });
        Ok(true)
    }

    /// Refuses the changes that such a key does not allow, and keeps its column first.
    pub(super) fn protect_generated_primary_key(
        &self,
        table: &TableDef,
        actions: &mut [AlterAction],
    ) -> SqlResult<()> {
        let drops_column = |at: &usize| {
            let name = &table.columns[*at].name;
            actions.iter().any(|it| matches!(it, AlterAction::DropColumn { name: other } if other.eq_ignore_ascii_case(name)))
        };
        let Some(key) = table.primary() else { return Ok(()) };
        let (drops_key, drops_columns) =
            (drops_index(actions, "PRIMARY"), key.columns.iter().all(drops_column));
        let adds_key = actions.iter().any(|it| matches!(it, AlterAction::AddIndex(index) if index.primary));
        if self.generates_primary_keys() && (drops_key || drops_columns) && !adds_key {
            return Err(SqlError::unsupported(
                "existing primary key drop without adding a new primary key. In @@sql_generate_invisible_primary_key=ON \
                 mode table should have a primary key. Please add a new primary key to be able to drop existing primary key.",
            ));
        }
        if !has_generated_primary_key(table) || drops_columns {
            return Ok(());
        }
        if drops_key {
            let text = "Please drop primary key column to be able to drop generated invisible primary key.";
            return Err(SqlError::new(ER_DROP_PK_COLUMN_TO_DROP_GIPK, text));
        }
        actions.iter_mut().try_for_each(keep_key_column)
    }
}

fn keep_key_column(action: &mut AlterAction) -> SqlResult<()> {
    let is_altered = match action {
        AlterAction::RenameColumn { old_name, .. } => old_name.eq_ignore_ascii_case(COLUMN_NAME),
        AlterAction::ModifyColumn { old_name, column, position }
            if old_name.eq_ignore_ascii_case(COLUMN_NAME) =>
        {
            !is_key_column(&ColumnDef { invisible: true, ..column.clone() })
                || matches!(position, ColumnPosition::After(_))
        }
        AlterAction::AddColumn(_, position @ ColumnPosition::First)
        | AlterAction::ModifyColumn { position: position @ ColumnPosition::First, .. } => {
            *position = ColumnPosition::After(COLUMN_NAME.to_owned());
            false
        }
        AlterAction::Partitions(PartitionChange::Repartition(_)) => {
            return Err(SqlError::unsupported("partitioning table with generated invisible primary key"));
        }
        _ => false,
    };
    let text = format!("Altering generated invisible primary key column '{COLUMN_NAME}' is not allowed.");
    if is_altered { Err(SqlError::new(ER_GIPK_COLUMN_ALTER_NOT_ALLOWED, text)) } else { Ok(()) }
}
