//! MySQL's rules for the columns that a foreign key uses.

use node_error_codes::{
    ER_CHECK_CONSTRAINT_CLAUSE_USING_FK_REFER_ACTION_COLUMN, ER_FK_COLUMN_CANNOT_CHANGE,
    ER_FK_COLUMN_CANNOT_CHANGE_CHILD,
};
use node_sql_catalog::catalog::ReferencingForeignKey;
use node_sql_parser::referenced_column_names;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ForeignKey;
use node_tables::definition::{IndexDef, TableDef, column_ordinals};

use super::DdlExecutor;
use super::alter_algorithm::{
    FOREIGN_KEY_RENAME_REASON, TypeChange, column_with_id, type_change, unsupported_clause_error,
};
use super::foreign_keys::{index_needed_by_foreign_key_error, references_table};

impl DdlExecutor<'_> {
    /// Returns the foreign keys of other tables that reference this one.
    pub(super) fn children_of(&self, table: &TableDef) -> SqlResult<Vec<ReferencingForeignKey>> {
        if table.temporary.is_some() {
            return Ok(Vec::new());
        }
        let children = self.catalog.referencing_foreign_keys(table)?;
        Ok(children.iter().filter(|child| child.table.id != table.id).cloned().collect())
    }

    /// Refuses to rename the columns of a foreign key, or to change their values, while MySQL copies the table.
    pub(super) fn check_key_columns_in_copy(&self, old: &TableDef, new: &TableDef) -> SqlResult<()> {
        let check = |key: &ForeignKey, columns: &[String], child: Option<&TableDef>| {
            for before in columns.iter().filter_map(|name| Some(&old.columns[old.column(name)?])) {
                let Some(after) = column_with_id(new, before.id) else { continue };
                if !before.has_name(&after.name) {
                    let reason = Some(FOREIGN_KEY_RENAME_REASON);
                    return Err(unsupported_clause_error("ALGORITHM=COPY", reason, "ALGORITHM=INPLACE"));
                }
                let changes_values = type_change(before, after, true) == TypeChange::Copy
                    || before.nullable && !after.nullable;
                if changes_values && self.foreign_key_checks {
                    return Err(cannot_change_error(&before.name, key, child));
                }
            }
            Ok(())
        };
        for child in self.children_of(old)? {
            check(child.key(), &child.key().parent_columns, Some(&child.table))?;
        }
        // The new definition lacks the keys that the statement drops.
        for key in new.foreign_keys.iter().filter(|key| references_table(key, old)) {
            check(key, &key.parent_columns, Some(old))?;
        }
        new.foreign_keys.iter().try_for_each(|key| check(key, &key.columns, None))
    }
}

/// MySQL drops a foreign key's implicit index for a FULLTEXT index on the same columns, and then misses it.
pub(super) fn check_added_fulltext_indexes(old: &TableDef, new: &TableDef) -> SqlResult<()> {
    let is_added = |index: &&IndexDef| index.fulltext && old.indexes.iter().all(|other| other.id != index.id);
    let is_needed = |index: &&IndexDef| {
        index.generated
            && new.foreign_keys.iter().any(|key| column_ordinals(new, &key.columns) == index.columns)
    };
    let is_replaced = |index: &&IndexDef| {
        new.indexes.iter().filter(is_added).any(|added| added.columns.starts_with(&index.columns))
    };
    new.indexes
        .iter()
        .filter(is_needed)
        .find(is_replaced)
        .map_or(Ok(()), |index| Err(index_needed_by_foreign_key_error(index)))
}

/// `child` is the table that has the key, if the column is a referenced one.
fn cannot_change_error(column: &str, key: &ForeignKey, child: Option<&TableDef>) -> SqlError {
    let text = format!("Cannot change column '{column}': used in a foreign key constraint '{}'", key.name);
    match child {
        Some(child) => SqlError::new(
            ER_FK_COLUMN_CANNOT_CHANGE_CHILD,
            format!("{text} of table '{}.{}'", child.database, child.name),
        ),
        None => SqlError::new(ER_FK_COLUMN_CANNOT_CHANGE, text),
    }
}

/// Fails with 3823 if a CHECK constraint uses a column that the key's actions assign to.
pub(super) fn check_constraints_allow_actions(table: &TableDef, key: &ForeignKey) -> SqlResult<()> {
    if key.on_delete != "SET NULL" && !["SET NULL", "CASCADE"].contains(&&*key.on_update) {
        return Ok(());
    }
    for check in &table.checks {
        let used = referenced_column_names(&check.expression)?;
        if let Some(column) =
            key.columns.iter().find(|own| used.iter().any(|name| name.eq_ignore_ascii_case(own)))
        {
            let text = format!(
                "Column '{column}' cannot be used in a check constraint '{}': needed in a foreign key constraint '{}' referential action.",
                check.name, key.name
            );
            return Err(SqlError::new(ER_CHECK_CONSTRAINT_CLAUSE_USING_FK_REFER_ACTION_COLUMN, text));
        }
    }
    Ok(())
}
