//! Dependencies between definitions. Foreign keys follow renamed tables and columns, and anything that a
//! foreign key, generated column or CHECK constraint needs cannot be dropped.

use std::sync::Arc;

use node_error_codes::{
    ER_DEPENDENT_BY_CHECK_CONSTRAINT, ER_DEPENDENT_BY_FUNCTIONAL_INDEX, ER_DEPENDENT_BY_GENERATED_COLUMN,
    ER_DEPENDENT_BY_PARTITION_FUNC, ER_DROP_INDEX_FK, ER_FK_CANNOT_OPEN_PARENT,
    ER_FK_CANNOT_USE_VIRTUAL_COLUMN, ER_FK_COLUMN_CANNOT_DROP, ER_FK_COLUMN_CANNOT_DROP_CHILD,
    ER_FK_COLUMN_NOT_NULL, ER_FK_INCOMPATIBLE_COLUMNS, ER_FK_NO_COLUMN_PARENT, ER_FK_NO_INDEX_PARENT,
    ER_FK_NO_UNIQUE_INDEX_PARENT, ER_WRONG_FK_DEF, ER_WRONG_FK_OPTION_FOR_GENERATED_COLUMN,
};
use node_schema_change::RowBatches;
use node_sql_catalog::catalog::ReferencingForeignKey;
use node_sql_catalog::schema::partitions::partitioning_columns;
use node_sql_frontend::{ConstraintNames, find_unique_key, is_restricted_key, missing_unique_key_error};
use node_sql_parser::ast::AlterAction;
use node_sql_parser::identifiers::check_identifier_length;
use node_sql_parser::referenced_column_names;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ForeignKey;
use node_sql_types::schema::partitions::Partitioning;
use node_sql_types::types::ColumnType;
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::catalog_rows::{all_tables_range, decode, definition_key, matches_table_version, scan_all};
use node_tables::definition::{IndexDef, TableDef, column_ordinals};
use node_tables::encoding::decode_row;

use super::alter_algorithm::column_with_id;
use super::{DdlExecutor, write_table};
use crate::foreign_keys::{find_supporting_index, has_parent, missing_parent_error};

/// Maps column names from a table's old definition to its new one.
struct ColumnRenameMap<'t> {
    old: &'t TableDef,
    new: &'t TableDef,
}

impl ColumnRenameMap<'_> {
    /// Returns a column's new name, or `None` if it was dropped.
    fn new_name(&self, name: &str) -> Option<String> {
        let before = &self.old.columns[self.old.column(name)?];
        Some(self.new.columns.iter().find(|column| column.id == before.id)?.name.clone())
    }

    /// Updates the column names on one side of a foreign key.
    fn rename_columns(&self, columns: &mut [String], refusal: impl Fn(&str) -> SqlError) -> SqlResult<()> {
        for column in columns {
            match self.new_name(column) {
                Some(name) => *column = name,
                // The column never existed, which is possible if the foreign key was created with
                // `foreign_key_checks` off.
                None if self.old.column(column).is_none() => {}
                None => return Err(refusal(column)),
            }
        }
        Ok(())
    }

    /// Returns whether a column of the new definition had another type.
    fn has_new_type(&self, name: &str) -> bool {
        let Some(column) = self.new.column(name).map(|at| &self.new.columns[at]) else { return false };
        column_with_id(self.old, column.id).is_some_and(|before| before.ty != column.ty)
    }

    /// If a schema change leaves a foreign key's columns without a supporting index, returns the index that
    /// supported them before.
    fn dropped_supporting_index(&self, before: &[String], now: &[String]) -> Option<&IndexDef> {
        let lost = find_supporting_index(self.new, &column_ordinals(self.new, now)).is_none();
        lost.then(|| find_supporting_index(self.old, &column_ordinals(self.old, before))).flatten()
    }
}

impl ColumnRenameMap<'_> {
    /// Rejects dropping or renaming a column that a generated column or CHECK constraint uses. Their
    /// expressions are stored as text and are not rewritten.
    fn check_expression_dependencies(&self) -> SqlResult<()> {
        let moved = |text: &str| {
            let missing = |column: &String| {
                self.old.column(column).is_some()
                    && !self.new_name(column).is_some_and(|now| now.eq_ignore_ascii_case(column))
            };
            Ok::<_, SqlError>(referenced_column_names(text)?.into_iter().find(missing))
        };
        for column in &self.new.columns {
            let before = self.old.columns.iter().find(|before| before.id == column.id);
            let Some(by) = before.and_then(|before| before.generated.as_ref()) else { continue };
            if column.generated.as_ref() != Some(by) {
                continue;
            }
            if let Some(missing) = moved(&by.expression)? {
                return Err(match column.functional_index_expression() {
                    None => SqlError::new(
                        ER_DEPENDENT_BY_GENERATED_COLUMN,
                        format!("Column '{missing}' has a generated column dependency."),
                    ),
                    Some(_) => SqlError::new(
                        ER_DEPENDENT_BY_FUNCTIONAL_INDEX,
                        format!(
                            "Column '{missing}' has a functional index dependency and cannot be dropped or renamed."
                        ),
                    ),
                });
            }
        }
        for check in self.new.checks.iter().filter(|check| self.old.checks.contains(check)) {
            if let Some(missing) = moved(&check.expression)? {
                let text = format!(
                    "Check constraint '{}' uses column '{missing}', hence column cannot be dropped or renamed.",
                    check.name
                );
                return Err(SqlError::new(ER_DEPENDENT_BY_CHECK_CONSTRAINT, text));
            }
        }
        Ok(())
    }
}

pub(super) fn references_table(key: &ForeignKey, table: &TableDef) -> bool {
    key.parent_database == table.database && key.parent_table == table.name
}

/// Returns whether an ALTER TABLE gives one of the columns another name.
pub(crate) fn renames_any_column(actions: &[AlterAction], columns: &[String]) -> bool {
    actions.iter().any(|action| {
        let (old_name, new_name) = match action {
            AlterAction::RenameColumn { old_name, new_name } => (old_name, new_name),
            AlterAction::ModifyColumn { old_name, column, .. } => (old_name, &column.name),
            _ => return false,
        };
        !old_name.eq_ignore_ascii_case(new_name)
            && columns.iter().any(|name| name.eq_ignore_ascii_case(old_name))
    })
}

pub(super) fn index_needed_by_foreign_key_error(index: &IndexDef) -> SqlError {
    let text = format!("Cannot drop index '{}': needed in a foreign key constraint", index.name);
    SqlError::new(ER_DROP_INDEX_FK, text)
}

/// Returns whether two column types may be joined by a foreign key.
fn are_types_compatible(one: &ColumnType, other: &ColumnType, compares_collations: bool) -> bool {
    use ColumnType as T;
    match (one, other) {
        (T::Int { kind, unsigned, .. }, T::Int { kind: other, unsigned: sign, .. }) => {
            (kind, unsigned) == (other, sign)
        }
        (T::Char { collation, .. } | T::VarChar { collation, .. }, T::Char { .. } | T::VarChar { .. }) => {
            !compares_collations || other.collation() == Some(*collation)
        }
        (T::Binary(_) | T::VarBinary(_), T::Binary(_) | T::VarBinary(_))
        | (T::DateTime(_) | T::Timestamp(_), T::DateTime(_) | T::Timestamp(_)) => true,
        _ => std::mem::discriminant(one) == std::mem::discriminant(other),
    }
}

/// Returns whether two ENUM or SET types number their common members differently. MySQL's foreign keys compare the
/// numbers, and those of Borealis compare the members.
fn has_other_member_order(one: &ColumnType, other: &ColumnType) -> bool {
    use ColumnType::{Enum, Set};
    match (one, other) {
        (
            Enum { labels, .. } | Set { labels, .. },
            Enum { labels: others, .. } | Set { labels: others, .. },
        ) => labels.iter().zip(others).any(|(label, other)| label != other),
        _ => false,
    }
}

/// Fails with 3780 if the referencing and referenced columns have incompatible types.
fn check_types(child: &TableDef, key: &ForeignKey, parent: &TableDef) -> SqlResult<()> {
    compare_types(child, key, parent, true)
}

fn compare_types(
    child: &TableDef,
    key: &ForeignKey,
    parent: &TableDef,
    compares_collations: bool,
) -> SqlResult<()> {
    for (column, referenced) in key.columns.iter().zip(&key.parent_columns) {
        let (Some(own), Some(other)) = (child.column(column), parent.column(referenced)) else { continue };
        let (own, other) = (&child.columns[own].ty, &parent.columns[other].ty);
        let is_logged = child.is_logged || parent.is_logged;
        if !are_types_compatible(own, other, compares_collations)
            || is_logged && has_other_member_order(own, other)
        {
            let text = format!(
                "Referencing column '{column}' and referenced column '{referenced}' in foreign key constraint '{}' are incompatible.",
                key.name
            );
            return Err(SqlError::new(ER_FK_INCOMPATIBLE_COLUMNS, text));
        }
    }
    Ok(())
}

/// Validates a foreign key against its own table.
fn validate_foreign_key(table: &TableDef, key: &ForeignKey) -> SqlResult<()> {
    if key.columns.len() != key.parent_columns.len() {
        let generated = key.name.starts_with(&format!("{}_ibfk_", table.name));
        let name = if generated { "foreign key without name" } else { &key.name };
        let text = format!(
            "Incorrect foreign key definition for '{name}': Key reference and table reference don't match"
        );
        return Err(SqlError::new(ER_WRONG_FK_DEF, text));
    }
    for name in &key.columns {
        let Some(position) = table.column(name) else {
            return Err(SqlError::unknown_key_column(name));
        };
        let column = &table.columns[position];
        let clauses = [("DELETE", &key.on_delete), ("UPDATE", &key.on_update)];
        if let Some(generated) = &column.generated {
            if !generated.stored {
                let text = format!(
                    "Foreign key '{}' uses virtual column '{name}' which is not supported.",
                    key.name
                );
                return Err(SqlError::new(ER_FK_CANNOT_USE_VIRTUAL_COLUMN, text));
            }
            let sets = |(event, action): &(&str, &String)| {
                *action == "SET NULL" || *event == "UPDATE" && *action == "CASCADE"
            };
            if let Some((event, action)) = clauses.into_iter().find(sets) {
                let text = format!(
                    "Cannot define foreign key with ON {event} {action} clause on a generated column."
                );
                return Err(SqlError::new(ER_WRONG_FK_OPTION_FOR_GENERATED_COLUMN, text));
            }
        }
    }
    check_nullable(table, key)
}

/// Fails with 1830 if a SET NULL action applies to a NOT NULL column.
fn check_nullable(table: &TableDef, key: &ForeignKey) -> SqlResult<()> {
    let sets = [&key.on_delete, &key.on_update].into_iter().any(|action| action == "SET NULL");
    let fixed = |name: &&String| table.column(name).is_some_and(|position| !table.columns[position].nullable);
    match key.columns.iter().find(fixed).filter(|_| sets) {
        Some(name) => {
            let text = format!(
                "Column '{name}' cannot be NOT NULL: needed in a foreign key constraint '{}' SET NULL",
                key.name
            );
            Err(SqlError::new(ER_FK_COLUMN_NOT_NULL, text))
        }
        None => Ok(()),
    }
}

/// Rejects cascading actions on the base columns of a stored generated column.
pub(super) fn check_cascades(table: &TableDef, key: &ForeignKey) -> SqlResult<()> {
    if ![&key.on_delete, &key.on_update]
        .iter()
        .any(|action| ["CASCADE", "SET NULL"].contains(&action.as_str()))
    {
        return Ok(());
    }
    for generated in table.columns.iter().filter_map(|column| column.generated.as_ref()) {
        let columns = referenced_column_names(&generated.expression)?;
        let of_key = |column: &String| key.columns.iter().any(|own| own.eq_ignore_ascii_case(column));
        if generated.stored && columns.iter().any(of_key) {
            return Err(SqlError::cannot_add_foreign_key());
        }
    }
    Ok(())
}

fn missing_in_parent_error(code: u16, what: &str, key: &ForeignKey) -> SqlError {
    let ForeignKey { name, parent_table, .. } = key;
    SqlError::new(
        code,
        format!(
            "Failed to add the foreign key constraint. Missing {what} for constraint '{name}' in the referenced table '{parent_table}'"
        ),
    )
}

impl DdlExecutor<'_> {
    /// Applies the rule of MySQL 8.4 that a foreign key must reference a whole unique key.
    fn check_unique_parent_key(&self, key: &ForeignKey, parent: &TableDef) -> SqlResult<()> {
        match is_restricted_key(key, parent, &self.engine.context.session.lock().variables) {
            true => Err(missing_in_parent_error(ER_FK_NO_UNIQUE_INDEX_PARENT, "unique key", key)),
            false => Ok(()),
        }
    }

    /// MySQL 8.4 applies that rule to the existing keys whenever their parent table changes, and reports a dropped
    /// index even if there never was one.
    pub(super) fn check_existing_unique_parent_keys(&self, old: &TableDef, new: &TableDef) -> SqlResult<()> {
        let children = self.children_of(old)?;
        let own = new.foreign_keys.iter().filter(|key| references_table(key, old));
        for key in children.iter().map(ReferencingForeignKey::key).chain(own) {
            let mut renamed = key.clone();
            ColumnRenameMap { old, new }
                .rename_columns(&mut renamed.parent_columns, |name| SqlError::unknown_key_column(name))?;
            self.check_unique_parent_key(&renamed, new).map_err(|_| {
                find_unique_key(old, &key.parent_columns)
                    .map_or_else(missing_unique_key_error, index_needed_by_foreign_key_error)
            })?;
        }
        Ok(())
    }

    /// Checks the foreign keys that were created before their parent table, as happens when a dump is loaded.
    pub(super) fn check_earlier_references(&self, parent: &TableDef) -> SqlResult<()> {
        for reference in self.children_of(parent)? {
            self.check_parent(&reference.table, reference.key(), parent)?;
        }
        Ok(())
    }

    /// Checks that the referenced columns exist, have suitable types, and have an index.
    fn check_parent(&self, child: &TableDef, key: &ForeignKey, parent: &TableDef) -> SqlResult<()> {
        if let Some(missing) = key.parent_columns.iter().find(|column| parent.column(column).is_none()) {
            return Err(missing_in_parent_error(ER_FK_NO_COLUMN_PARENT, &format!("column '{missing}'"), key));
        }
        check_types(child, key, parent)?;
        self.check_unique_parent_key(key, parent)?;
        match find_supporting_index(parent, &column_ordinals(parent, &key.parent_columns)) {
            Some(_) => Ok(()),
            None => Err(missing_in_parent_error(ER_FK_NO_INDEX_PARENT, "index", key)),
        }
    }

    /// Validates a foreign key and locks its parent table. Returns `None` for a self-reference, or for a
    /// missing parent while `foreign_key_checks` is off.
    pub(super) fn lock_parent_table(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &TableDef,
        key: &ForeignKey,
    ) -> SqlResult<Option<TableDef>> {
        validate_foreign_key(table, key)?;
        check_cascades(table, key)?;
        let own = key.parent_database == table.database && key.parent_table == table.name;
        let other = match own {
            true => None,
            false => self.catalog_session().lock_definition(txn, &key.parent_database, &key.parent_table)?,
        };
        let parent = match &other {
            Some(parent) => parent,
            None if own => table,
            None if !self.foreign_key_checks => return Ok(None),
            None => {
                let text = format!("Failed to open the referenced table '{}'", key.parent_table);
                return Err(SqlError::new(ER_FK_CANNOT_OPEN_PARENT, text));
            }
        };
        self.check_parent(table, key, parent)?;
        Ok(other)
    }

    /// Checks the types on both sides of an existing foreign key. Without `foreign_key_checks`, the tables can be
    /// converted to another collation one after the other. A key that an earlier release has left with incompatible
    /// types then also allows changes to other columns.
    fn check_changed_types(
        &self,
        (child, key, parent): (&TableDef, &ForeignKey, &TableDef),
        has_new_types: bool,
    ) -> SqlResult<()> {
        let is_thorough = self.foreign_key_checks;
        if is_thorough || has_new_types { compare_types(child, key, parent, is_thorough) } else { Ok(()) }
    }

    /// Validates a new foreign key before the statement's algorithm is chosen, so that MySQL's error comes first.
    pub(super) fn check_new_key(&self, table: &TableDef, key: &ForeignKey) -> SqlResult<()> {
        validate_foreign_key(table, key)?;
        let other = self.catalog.permanent_table(&key.parent_database, &key.parent_table)?;
        let parent = if references_table(key, table) { Some(table) } else { other.as_deref() };
        parent
            .filter(|parent| parent.view.is_none())
            .map_or(Ok(()), |parent| self.check_parent(table, key, parent))
    }

    /// Validates the foreign keys of other tables against a new definition, before any row is copied.
    pub(super) fn check_referencing_tables(&self, old: &TableDef, new: &TableDef) -> SqlResult<()> {
        self.children_of(old)?
            .iter()
            .try_for_each(|child| self.updated_child(&child.table, old, new).map(drop))
    }

    /// Fails if another table has taken the name of a new constraint while the change was running.
    pub(super) fn check_new_constraint_names(&self, old: &TableDef, new: &TableDef) -> SqlResult<()> {
        let added = ConstraintNames::of_table(new).without(&ConstraintNames::of_table(old));
        if added.is_empty() || new.temporary.is_some() {
            return Ok(());
        }
        let tables = self.catalog.permanent_tables(&new.database)?;
        tables.iter().filter(|other| other.id != old.id).try_for_each(|other| added.check_unused_by(other))
    }

    /// Updates and validates a table's own constraints after its definition has changed.
    pub(super) fn update_own_constraints(&self, old: &TableDef, new: &mut TableDef) -> SqlResult<()> {
        for check in &mut new.checks {
            rename_generated_constraint(&mut check.name, "chk", &old.name, &new.name)?;
        }
        let mut keys = new.foreign_keys.clone();
        let renamed = ColumnRenameMap { old, new };
        for key in &mut keys {
            let (name, before) = (key.name.clone(), key.clone());
            let needed = |column: &str| {
                let text =
                    format!("Cannot drop column '{column}': needed in a foreign key constraint '{name}'");
                SqlError::new(ER_FK_COLUMN_CANNOT_DROP, text)
            };
            renamed.rename_columns(&mut key.columns, needed)?;
            let mut lost = renamed.dropped_supporting_index(&before.columns, &key.columns);
            if references_table(key, old) {
                renamed.rename_columns(&mut key.parent_columns, needed)?;
                key.parent_database.clone_from(&new.database);
                key.parent_table.clone_from(&new.name);
                lost = lost.or(renamed.dropped_supporting_index(&before.parent_columns, &key.parent_columns));
            }
            if let Some(index) = lost {
                return Err(index_needed_by_foreign_key_error(index));
            }
            rename_generated_constraint(&mut key.name, "ibfk", &old.name, &new.name)?;
        }
        renamed.check_expression_dependencies()?;
        let stays =
            |column: &str| renamed.new_name(column).is_some_and(|now| now.eq_ignore_ascii_case(column));
        if let Some(partitioning) = &old.partitioning
            && new.partitioning.is_some()
            && let Some(column) =
                columns_used_by_partitioning(partitioning, old)?.iter().find(|column| !stays(column))
        {
            let text = format!(
                "Column '{column}' has a partitioning function dependency and cannot be dropped or renamed."
            );
            return Err(SqlError::new(ER_DEPENDENT_BY_PARTITION_FUNC, text));
        }
        new.foreign_keys = keys;
        let renamed = ColumnRenameMap { old, new };
        for key in &new.foreign_keys {
            check_nullable(new, key)?;
            let parent = self.catalog.permanent_table(&key.parent_database, &key.parent_table)?;
            let own = references_table(key, new);
            if let Some(parent) = parent.as_deref().filter(|_| !own).or(own.then_some(&*new)) {
                let mut columns = key.columns.iter().chain(key.parent_columns.iter().filter(|_| own));
                self.check_changed_types((new, key, parent), columns.any(|name| renamed.has_new_type(name)))?;
            }
        }
        self.normalize_partitions(new)
    }

    /// Returns the foreign keys to a table whose definition the statement has locked and not written yet.
    pub(super) fn children_of_locked_table(
        &self,
        table: &TableDef,
    ) -> SqlResult<Arc<Vec<ReferencingForeignKey>>> {
        // A new child table increments its parent's version. The lock can return that version before snapshots, and
        // thus the catalog cache, include the child.
        let key = definition_key(table);
        let row = self.catalog_session().transaction(|txn| Ok(txn.get(&key, ReadMode::Snapshot)?))?;
        if !row.is_some_and(|row| matches_table_version(&row, table)) {
            return Err(SqlError::ddl_wait_timeout(table.id));
        }
        self.catalog.referencing_foreign_keys(table)
    }

    /// Updates the foreign keys of other tables that reference a changed table. The changed table is locked,
    /// so no new foreign key to it can be added concurrently.
    pub(super) fn update_referencing_tables(
        &self,
        txn: &mut dyn StoreTxn,
        old: &TableDef,
        new: &TableDef,
    ) -> SqlResult<()> {
        // A multi-table RENAME may have created references that the catalog cache does not show yet.
        let renamed = (&old.database, &old.name) != (&new.database, &new.name);
        if old.temporary.is_some() || !renamed && self.children_of_locked_table(old)?.is_empty() {
            return Ok(());
        }
        let quoted_name = serde_json::to_vec(&old.name).map_err(SqlError::internal)?;
        let mentions = memchr::memmem::Finder::new(&quoted_name);
        let is_child = |table: &TableDef| {
            ![old.id, new.id].contains(&table.id)
                && table.foreign_keys.iter().any(|key| references_table(key, old))
        };
        for (_, row) in scan_all(txn, &all_tables_range(), ReadMode::Latest)? {
            if mentions.find(&row).is_none() {
                continue;
            }
            let child: TableDef = decode(&row)?;
            if !is_child(&child) || self.updated_child(&child, old, new)?.is_none() {
                continue;
            }
            // The child may have been rebuilt or dropped since the scan, which takes no locks.
            let locked = self.catalog_session().lock_definition(txn, &child.database, child.stored_name())?;
            let locked = locked.filter(is_child).ok_or_else(|| SqlError::ddl_wait_timeout(child.id))?;
            if let Some(updated) = self.updated_child(&locked, old, new)? {
                write_table(txn, &updated)?;
            }
        }
        Ok(())
    }

    /// Validates a child table's foreign keys against the new definition of its parent. Returns the child's next
    /// definition if the keys must change.
    fn updated_child(
        &self,
        unchanged: &TableDef,
        old: &TableDef,
        new: &TableDef,
    ) -> SqlResult<Option<TableDef>> {
        let mut child = TableDef { version: unchanged.version + 1, ..unchanged.clone() };
        let renamed = ColumnRenameMap { old, new };
        let name = &unchanged.name;
        for key in child.foreign_keys.iter_mut().filter(|key| references_table(key, old)) {
            let (constraint, columns) = (key.name.clone(), key.parent_columns.clone());
            renamed.rename_columns(&mut key.parent_columns, |column| {
                    let text = format!(
                        "Cannot drop column '{column}': needed in a foreign key constraint '{constraint}' of table '{name}'"
                    );
                    SqlError::new(ER_FK_COLUMN_CANNOT_DROP_CHILD, text)
                })?;
            if let Some(index) = renamed.dropped_supporting_index(&columns, &key.parent_columns) {
                return Err(index_needed_by_foreign_key_error(index));
            }
            let has_new_types = key.parent_columns.iter().any(|name| renamed.has_new_type(name));
            self.check_changed_types((unchanged, key, new), has_new_types)?;
            key.parent_database.clone_from(&new.database);
            key.parent_table.clone_from(&new.name);
            if old.table_name() != new.table_name() {
                self.check_unique_parent_key(key, new)?;
            } else if let Some(index) = find_unique_key(old, &columns) {
                self.check_unique_parent_key(key, new)
                    .map_err(|_| index_needed_by_foreign_key_error(index))?;
            }
        }
        Ok((child.foreign_keys != unchanged.foreign_keys).then_some(child))
    }

    /// Checks that every existing row has a parent row for a new foreign key. Both tables must be read-only.
    pub(super) fn validate_existing_rows(
        &mut self,
        table: &TableDef,
        key: &ForeignKey,
        parent: &TableDef,
    ) -> SqlResult<()> {
        let missing = || missing_parent_error(table, key);
        let index = find_supporting_index(parent, &column_ordinals(parent, &key.parent_columns))
            .ok_or_else(missing)?;
        let columns = column_ordinals(table, &key.columns);
        let mut position = RowBatches::of_table(table.id);
        while let Some(rows) = self.catalog_session().read_batch(&mut position)? {
            self.transaction(|_, txn| {
                for (_, row) in &rows {
                    let row = decode_row(table, row)?;
                    let values: Vec<_> = columns.iter().map(|column| row[*column].clone()).collect();
                    let orphan = !values.iter().any(|value| value.is_null())
                        && !has_parent(txn, parent, index, &values, ReadMode::Latest)?;
                    if orphan {
                        return Err(missing());
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// Updates an automatically generated constraint name after a table rename. Fails with 1059 if it becomes too
/// long.
fn rename_generated_constraint(name: &mut String, kind: &str, old: &str, new: &str) -> SqlResult<()> {
    if old != new
        && let Some(number) = name.strip_prefix(&format!("{old}_{kind}_"))
    {
        *name = format!("{new}_{kind}_{number}");
        check_identifier_length(name)?;
    }
    Ok(())
}

/// Returns the columns that the partitioning uses.
fn columns_used_by_partitioning(partitioning: &Partitioning, table: &TableDef) -> SqlResult<Vec<String>> {
    let mut all = Vec::new();
    for rule in std::iter::once(&partitioning.rule).chain(&partitioning.subpartition_rule) {
        all.extend(match &rule.expression {
            Some(expression) => referenced_column_names(expression)?,
            None => partitioning_columns(rule, table),
        });
    }
    Ok(all)
}
