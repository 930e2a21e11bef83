//! Computes the table definition that results from an ALTER TABLE, without reading any data.
//!
//! Column names in the statement refer to the old definition, so two columns can swap names. DROP clauses are
//! applied first, so a new key can reuse the name of a dropped one regardless of the order of the clauses.

use std::collections::HashSet;

use node_error_codes::{ER_CANT_REMOVE_ALL_FIELDS, ER_CONSTRAINT_NOT_FOUND, ER_PK_INDEX_CANT_BE_INVISIBLE};
use node_sql_catalog::schema::indexes::{
    add_index, build_index_def, check_fulltext_columns, check_index_name, column_ordinal,
    duplicate_key_name_error, index_position, no_such_key_error, non_redundant_indexes,
};
use node_sql_frontend::{check_auto_increment, name_check_constraints};
use node_sql_parser::ast::{AlterAction, ColumnPosition};
use node_sql_parser::referenced_column_names;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset};
use node_sql_types::types::ColumnType;
use node_tables::column_conversion::implicit_default;
use node_tables::definition::{IndexDef, TableDef};

use super::alter::{find_check_constraint, set_columns};

/// Returns the table definition that results from applying the ALTER TABLE actions to `old`. [`AlterAction`]
/// says which actions the caller must handle instead.
pub(super) fn apply_alter_actions(old: &TableDef, actions: &[&AlterAction]) -> SqlResult<TableDef> {
    let mut table = old.clone();
    for action in actions {
        apply_drop_action(old, &mut table, action)?;
    }
    let mut columns = table.columns.clone();
    let mut moves: Vec<(u32, &ColumnPosition)> = Vec::new();
    for action in actions {
        let before = |name: &str| {
            let id = old.columns[column_ordinal(old, name)?].id;
            let ordinal = columns.iter().position(|column| column.id == id);
            ordinal.ok_or_else(|| SqlError::unknown_column(name, &old.name))
        };
        match action {
            AlterAction::ModifyColumn { old_name, column, position } => {
                let ordinal = before(old_name)?;
                let existing = &columns[ordinal];
                let keyed = table.primary().is_some_and(|key| {
                    key.columns.iter().any(|column| table.columns[*column].id == existing.id)
                });
                columns[ordinal] = ColumnDef {
                    id: existing.id,
                    backfill_value: existing.backfill_value.clone(),
                    is_computed_on_read: existing.is_computed_on_read,
                    nullable: column.nullable && !keyed,
                    ..column.clone()
                };
                moves.push((columns[ordinal].id, position));
            }
            AlterAction::RenameColumn { old_name, new_name } => {
                let ordinal = before(old_name)?;
                columns[ordinal].name.clone_from(new_name);
            }
            AlterAction::AddColumn(column, position) => {
                let column = ColumnDef {
                    id: table.next_column_id,
                    backfill_value: value_for_existing_rows(column),
                    is_computed_on_read: column.is_virtual(),
                    ..column.clone()
                };
                table.next_column_id += 1;
                moves.push((column.id, position));
                columns.push(column);
            }
            AlterAction::SetDefault { column, default } => {
                let ordinal = before(column)?;
                columns[ordinal].default.clone_from(default);
            }
            AlterAction::SetColumnVisibility { column, invisible } => {
                let ordinal = before(column)?;
                columns[ordinal].invisible = *invisible;
            }
            _ => {}
        }
    }
    if columns.is_empty() {
        let text = "You can't delete all columns with ALTER TABLE; use DROP TABLE instead";
        return Err(SqlError::new(ER_CANT_REMOVE_ALL_FIELDS, text));
    }
    for (id, position) in moves {
        move_column(&mut columns, id, position, &old.name)?;
    }
    for (ordinal, column) in columns.iter().enumerate() {
        if columns[..ordinal].iter().any(|other| other.has_name(&column.name)) {
            return Err(SqlError::duplicate_column(&column.name));
        }
    }
    set_columns(&mut table, columns);
    // MySQL reports a second AUTO_INCREMENT column before a second primary key.
    if table.columns.iter().filter(|column| column.auto_increment).count() > 1 {
        check_auto_increment(&table)?;
    }
    keep_replaced_columns_indexed(old, &mut table, actions);
    rename_indexes(old, &mut table, actions)?;
    let added = actions.iter().filter_map(|action| match action {
        AlterAction::AddIndex(spec) => Some(spec),
        _ => None,
    });
    for spec in non_redundant_indexes(&mut table, added.collect()) {
        let index = build_index_def(&table, spec)?;
        add_index(&mut table, index);
    }
    let check_fulltext = |table: &TableDef| {
        let mut indexes = table.indexes.iter().filter(|index| index.fulltext);
        indexes.try_for_each(|index| check_fulltext_columns(table, &index.columns))
    };
    if check_fulltext(old).is_ok() {
        check_fulltext(&table)?;
    }
    let checks = table.checks.len();
    actions.iter().try_for_each(|action| apply_option_action(old, &mut table, action))?;
    name_check_constraints(&mut table, checks)?;
    check_auto_increment(&table)?;
    Ok(table)
}

/// Returns whether a column is dropped and another is added with the same name.
pub(super) fn is_column_replaced(name: &str, actions: &[&AlterAction]) -> bool {
    let dropped = |action: &&AlterAction| matches!(action, AlterAction::DropColumn { name: other } if other.eq_ignore_ascii_case(name));
    let added = |action: &&AlterAction| matches!(action, AlterAction::AddColumn(column, _) if column.name.eq_ignore_ascii_case(name));
    actions.iter().any(dropped) && actions.iter().any(added)
}

/// Keeps a column in its indexes if the statement drops it and adds another of the same name, because indexes
/// refer to columns by name.
fn keep_replaced_columns_indexed(old: &TableDef, table: &mut TableDef, actions: &[&AlterAction]) {
    for (at, index) in old.indexes.iter().enumerate() {
        let replaced = |column: &usize| is_column_replaced(&old.columns[*column].name, actions);
        let dropped = |action: &&AlterAction| match action {
            AlterAction::DropIndex { name, .. } | AlterAction::DropConstraint { name, .. } => {
                name.eq_ignore_ascii_case(&index.name)
            }
            _ => false,
        };
        if !index.columns.iter().any(replaced) || actions.iter().any(dropped) {
            continue;
        }
        let (mut columns, mut prefixes) = (Vec::new(), Vec::new());
        for (part, column) in index.columns.iter().enumerate() {
            let before = &old.columns[*column];
            let is_whole = |ordinal: &usize| !table.columns[*ordinal].ty.is_lob();
            if let Some(ordinal) = table.columns.iter().position(|column| column.id == before.id) {
                columns.push(ordinal);
                prefixes.push(index.prefixes.get(part).copied().flatten());
            } else if replaced(column)
                && let Some(ordinal) = table.column(&before.name).filter(is_whole)
            {
                columns.push(ordinal);
                prefixes.push(None);
            }
        }
        if !prefixes.iter().any(Option::is_some) {
            prefixes = Vec::new();
        }
        if index.primary {
            columns.iter().for_each(|column| table.columns[*column].nullable = false);
        }
        table.indexes.retain(|other| other.id != index.id);
        if !columns.is_empty() {
            let index = IndexDef { columns, prefixes, descending: Vec::new(), ..index.clone() };
            table.indexes.insert(at.min(table.indexes.len()), index);
        }
    }
}

/// Returns the value that a new column has in existing rows.
fn value_for_existing_rows(column: &ColumnDef) -> Option<String> {
    match &column.default {
        Some(ColumnDefault::Literal(text)) if matches!(column.ty, ColumnType::Timestamp(_)) => {
            Some(apply_utc_offset(text.into(), || SqlTimeZone::UTC).into_owned())
        }
        Some(ColumnDefault::Literal(text)) => Some(match (&column.ty, text.parse::<f32>()) {
            (ColumnType::Float { .. }, Ok(number)) => f64::from(number).to_string(),
            (ColumnType::Binary(length), _) => {
                text.clone() + &"\0".repeat((*length as usize).saturating_sub(text.len()))
            }
            _ => text.clone(),
        }),
        // The statement's time is filled in later, and an expression is evaluated by a rebuild.
        Some(ColumnDefault::CurrentTimestamp | ColumnDefault::Expression(_)) => None,
        Some(ColumnDefault::Null) | None if column.nullable => None,
        Some(ColumnDefault::Null) | None => implicit_default(&column.ty).display(),
    }
}

fn move_column(
    columns: &mut Vec<ColumnDef>,
    id: u32,
    position: &ColumnPosition,
    table: &str,
) -> SqlResult<()> {
    let unknown = |name: &str| SqlError::unknown_column(name, table);
    let from = columns.iter().position(|column| column.id == id).ok_or_else(|| unknown(""))?;
    let column = columns.remove(from);
    let to = match position {
        ColumnPosition::Default => from,
        ColumnPosition::First => 0,
        ColumnPosition::After(name) => {
            let after = columns.iter().position(|other| other.name.eq_ignore_ascii_case(name));
            after.ok_or_else(|| unknown(name))? + 1
        }
    };
    columns.insert(to, column);
    Ok(())
}

fn apply_drop_action(old: &TableDef, table: &mut TableDef, action: &AlterAction) -> SqlResult<()> {
    match action {
        AlterAction::DropColumn { name } => {
            let id = old.columns[old.column(name).ok_or_else(|| no_such_key_error(name))?].id;
            let columns: Vec<ColumnDef> =
                table.columns.iter().filter(|column| column.id != id).cloned().collect();
            set_columns(table, columns);
            // Also drop CHECK constraints that refer only to this column.
            let alone = |text: &str| {
                let columns = referenced_column_names(text)?;
                Ok::<_, SqlError>(
                    !columns.is_empty() && columns.iter().all(|column| column.eq_ignore_ascii_case(name)),
                )
            };
            let mut kept = Vec::new();
            for check in std::mem::take(&mut table.checks) {
                if !alone(&check.expression)? {
                    kept.push(check);
                }
            }
            table.checks = kept;
        }
        AlterAction::DropIndex { name, if_exists } => match index_position(table, name) {
            Some(ordinal) => _ = table.indexes.remove(ordinal),
            // The index may have been dropped together with its columns.
            None if *if_exists || index_position(old, name).is_some() => {}
            None => return Err(no_such_key_error(name)),
        },
        AlterAction::DropForeignKey(name) => {
            let before = table.foreign_keys.len();
            table.foreign_keys.retain(|key| !key.name.eq_ignore_ascii_case(name));
            if table.foreign_keys.len() == before {
                return Err(no_such_key_error(name));
            }
        }
        AlterAction::DropConstraint { name, check } => drop_constraint(table, name, *check)?,
        _ => {}
    }
    Ok(())
}

/// Drops the CHECK constraint, foreign key or unique index with the given name.
fn drop_constraint(table: &mut TableDef, name: &str, check: bool) -> SqlResult<()> {
    if check || table.checks.iter().any(|check| check.name.eq_ignore_ascii_case(name)) {
        find_check_constraint(table, name)?;
        table.checks.retain(|check| !check.name.eq_ignore_ascii_case(name));
        return Ok(());
    }
    if table.foreign_keys.iter().any(|key| key.name.eq_ignore_ascii_case(name)) {
        table.foreign_keys.retain(|key| !key.name.eq_ignore_ascii_case(name));
        return Ok(());
    }
    match index_position(table, name).filter(|ordinal| table.indexes[*ordinal].unique) {
        Some(ordinal) => _ = table.indexes.remove(ordinal),
        None => {
            return Err(SqlError::new(
                ER_CONSTRAINT_NOT_FOUND,
                format!("Constraint '{name}' does not exist."),
            ));
        }
    }
    Ok(())
}

fn missing_key_error(table: &TableDef, name: &str) -> SqlError {
    SqlError::no_such_index(name, &table.name)
}

/// Applies the RENAME INDEX actions, which may swap names.
fn rename_indexes(old: &TableDef, table: &mut TableDef, actions: &[&AlterAction]) -> SqlResult<()> {
    let mut renamed = HashSet::new();
    for action in actions {
        let AlterAction::RenameIndex { old_name, new_name } = action else { continue };
        let id = index_position(old, old_name)
            .map(|ordinal| old.indexes[ordinal].id)
            .filter(|id| renamed.insert(*id));
        let ordinal = table.indexes.iter().position(|index| Some(index.id) == id);
        let ordinal = ordinal.ok_or_else(|| missing_key_error(table, old_name))?;
        check_index_name(new_name)?;
        table.indexes[ordinal].name.clone_from(new_name);
        // A renamed index counts as explicitly created.
        table.indexes[ordinal].generated = false;
    }
    for (ordinal, index) in table.indexes.iter().enumerate() {
        if index_position(table, &index.name) != Some(ordinal) {
            return Err(duplicate_key_name_error(&index.name));
        }
    }
    Ok(())
}

fn apply_option_action(old: &TableDef, table: &mut TableDef, action: &AlterAction) -> SqlResult<()> {
    match action {
        AlterAction::SetIndexVisibility { name, invisible } => {
            let ordinal =
                index_position(table, name).filter(|at| table.indexes[*at].id < old.next_index_id.max(2));
            let ordinal = ordinal.ok_or_else(|| missing_key_error(table, name))?;
            if table.indexes[ordinal].primary && *invisible {
                return Err(SqlError::new(
                    ER_PK_INDEX_CANT_BE_INVISIBLE,
                    "A primary key index cannot be invisible",
                ));
            }
            table.indexes[ordinal].invisible = *invisible;
        }
        AlterAction::AddCheck(check) => table.checks.push(check.clone()),
        AlterAction::EnforceCheck { name, enforced } => {
            find_check_constraint(table, name)?.enforced = *enforced
        }
        AlterAction::AutoIncrement(value) => {
            table.auto_increment = Some(*value);
            *table.auto_increment_resets.get_or_insert(0) += 1;
        }
        AlterAction::Comment(comment) => table.comment.clone_from(comment),
        AlterAction::Collation(collation) => table.collation = *collation,
        AlterAction::Options(options) => {
            for (name, value) in options {
                table.options.retain(|(other, _)| other != name);
                if name == "ENGINE" {
                    table.has_other_engine = !value.is_empty();
                } else if !value.is_empty() {
                    table.options.push((name.clone(), value.clone()));
                }
            }
        }
        _ => {}
    }
    Ok(())
}
