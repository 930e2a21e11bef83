//! What ALTER TABLE makes of a definition, nothing stored being looked at.
//!
//! Names mean what they mean before: columns may take each other's. What is dropped goes first, so a new key may have the
//! name of an old one, wherever it stands in the statement.

use node_sql_catalog::catalog::{ColumnDef, Default as ColumnDefault, IndexDef, TableDef};
use node_sql_catalog::convert::implicit_default;
use node_sql_catalog::indexes::{
    check_index_name, column_place, duplicate_key_name, index_place, make_index, needed_indexes, no_such_key,
    publish,
};
use node_sql_catalog::plan::{AlterAction, Position};
use node_sql_frontend::{check_auto_increment, columns_of_expression, name_checks};
use node_sql_types::error::{SqlError, SqlResult};

use super::alter::{check_named, set_columns};

/// The definition after all of the actions; see [`AlterAction`] for those that are carried out elsewhere.
pub(super) fn redefined(old: &TableDef, actions: &[&AlterAction]) -> SqlResult<TableDef> {
    let mut table = old.clone();
    for action in actions {
        drop_parts(old, &mut table, action)?;
    }
    let mut columns = table.columns.clone();
    let mut places: Vec<(u32, &Position)> = Vec::new();
    for action in actions {
        let before = |name: &str| {
            let id = old.columns[column_place(old, name)?].id;
            let place = columns.iter().position(|column| column.id == id);
            place.ok_or_else(|| SqlError::unknown_column(name, &old.name))
        };
        match action {
            AlterAction::ModifyColumn { old_name, column, position } => {
                let place = before(old_name)?;
                let is = &columns[place];
                let keyed = table
                    .primary()
                    .is_some_and(|key| key.columns.iter().any(|column| table.columns[*column].id == is.id));
                columns[place] = ColumnDef {
                    id: is.id,
                    added_with: is.added_with.clone(),
                    nullable: column.nullable && !keyed,
                    ..column.clone()
                };
                places.push((columns[place].id, position));
            }
            AlterAction::RenameColumn { old_name, new_name } => {
                let place = before(old_name)?;
                columns[place].name.clone_from(new_name);
            }
            AlterAction::AddColumn(column, position) => {
                let column = ColumnDef {
                    id: table.next_column_id,
                    added_with: value_before(column),
                    ..column.clone()
                };
                table.next_column_id += 1;
                places.push((column.id, position));
                columns.push(column);
            }
            AlterAction::SetDefault { column, default } => {
                let place = before(column)?;
                columns[place].default.clone_from(default);
            }
            _ => {}
        }
    }
    if columns.is_empty() {
        let text = "You can't delete all columns with ALTER TABLE; use DROP TABLE instead";
        return Err(SqlError::new(1090, text));
    }
    for (id, position) in places {
        move_column(&mut columns, id, position, &old.name)?;
    }
    for (place, column) in columns.iter().enumerate() {
        if columns[..place].iter().any(|other| other.name.eq_ignore_ascii_case(&column.name)) {
            return Err(SqlError::duplicate_column(&column.name));
        }
    }
    set_columns(&mut table, columns);
    keep_indexes(old, &mut table, actions);
    rename_indexes(old, &mut table, actions)?;
    let added = actions.iter().filter_map(|action| match action {
        AlterAction::AddIndex(spec) => Some(spec),
        _ => None,
    });
    for spec in needed_indexes(&mut table, added.collect()) {
        let index = make_index(&table, spec)?;
        publish(&mut table, index);
    }
    let checks = table.checks.len();
    actions.iter().try_for_each(|action| add_parts(&mut table, action))?;
    name_checks(&mut table, checks)?;
    check_auto_increment(&table)?;
    Ok(table)
}

/// Whether a column is dropped and another of its name added.
pub(super) fn is_replaced(name: &str, actions: &[&AlterAction]) -> bool {
    let dropped = |action: &&AlterAction| matches!(action, AlterAction::DropColumn { name: other } if other.eq_ignore_ascii_case(name));
    let added = |action: &&AlterAction| matches!(action, AlterAction::AddColumn(column, _) if column.name.eq_ignore_ascii_case(name));
    actions.iter().any(dropped) && actions.iter().any(added)
}

/// Indexes have columns by their names: one that is replaced stays in them.
fn keep_indexes(old: &TableDef, table: &mut TableDef, actions: &[&AlterAction]) {
    for (at, index) in old.indexes.iter().enumerate() {
        let replaced = |column: &usize| is_replaced(&old.columns[*column].name, actions);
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
            let is_whole = |place: &usize| !table.columns[*place].ty.is_large();
            if let Some(place) = table.columns.iter().position(|column| column.id == before.id) {
                columns.push(place);
                prefixes.push(index.prefixes.get(part).copied().flatten());
            } else if replaced(column)
                && let Some(place) = table.column(&before.name).filter(is_whole)
            {
                columns.push(place);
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

/// What a column is in rows that are there already.
fn value_before(column: &ColumnDef) -> Option<String> {
    match &column.default {
        Some(ColumnDefault::Literal(text)) => Some(text.clone()),
        // There are no rows, or they are stored anew.
        Some(ColumnDefault::CurrentTimestamp | ColumnDefault::Expression(_)) => None,
        Some(ColumnDefault::Null) | None if column.nullable => None,
        Some(ColumnDefault::Null) | None => implicit_default(&column.ty).display(),
    }
}

fn move_column(columns: &mut Vec<ColumnDef>, id: u32, position: &Position, table: &str) -> SqlResult<()> {
    let unknown = |name: &str| SqlError::unknown_column(name, table);
    let from = columns.iter().position(|column| column.id == id).ok_or_else(|| unknown(""))?;
    let column = columns.remove(from);
    let to = match position {
        Position::Default => from,
        Position::First => 0,
        Position::After(name) => {
            let after = columns.iter().position(|other| other.name.eq_ignore_ascii_case(name));
            after.ok_or_else(|| unknown(name))? + 1
        }
    };
    columns.insert(to, column);
    Ok(())
}

fn drop_parts(old: &TableDef, table: &mut TableDef, action: &AlterAction) -> SqlResult<()> {
    match action {
        AlterAction::DropColumn { name } => {
            let id = old.columns[old.column(name).ok_or_else(|| no_such_key(name))?].id;
            let columns: Vec<ColumnDef> =
                table.columns.iter().filter(|column| column.id != id).cloned().collect();
            set_columns(table, columns);
            // A check of this column alone goes with it.
            let alone = |text: &str| {
                let columns = columns_of_expression(text)?;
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
        AlterAction::DropIndex { name, if_exists } => match index_place(table, name) {
            Some(place) => _ = table.indexes.remove(place),
            // It may have gone with its columns.
            None if *if_exists || index_place(old, name).is_some() => {}
            None => return Err(no_such_key(name)),
        },
        AlterAction::DropForeignKey(name) => {
            let before = table.foreign_keys.len();
            table.foreign_keys.retain(|key| !key.name.eq_ignore_ascii_case(name));
            if table.foreign_keys.len() == before {
                return Err(no_such_key(name));
            }
        }
        AlterAction::DropConstraint { name, check } => drop_constraint(table, name, *check)?,
        _ => {}
    }
    Ok(())
}

/// DROP CONSTRAINT drops whatever has the name.
fn drop_constraint(table: &mut TableDef, name: &str, check: bool) -> SqlResult<()> {
    if check || table.checks.iter().any(|check| check.name.eq_ignore_ascii_case(name)) {
        check_named(table, name)?;
        table.checks.retain(|check| !check.name.eq_ignore_ascii_case(name));
        return Ok(());
    }
    if table.foreign_keys.iter().any(|key| key.name.eq_ignore_ascii_case(name)) {
        table.foreign_keys.retain(|key| !key.name.eq_ignore_ascii_case(name));
        return Ok(());
    }
    match index_place(table, name).filter(|place| table.indexes[*place].unique) {
        Some(place) => _ = table.indexes.remove(place),
        None => return Err(SqlError::new(3940, format!("Constraint '{name}' does not exist."))),
    }
    Ok(())
}

fn missing_key(table: &TableDef, name: &str) -> SqlError {
    SqlError::no_such_index(name, &table.name)
}

/// Indexes may take each other's names.
fn rename_indexes(old: &TableDef, table: &mut TableDef, actions: &[&AlterAction]) -> SqlResult<()> {
    for action in actions {
        let AlterAction::RenameIndex { old_name, new_name } = action else { continue };
        let id = index_place(old, old_name).map(|place| old.indexes[place].id);
        let place = table.indexes.iter().position(|index| Some(index.id) == id);
        let place = place.ok_or_else(|| missing_key(table, old_name))?;
        check_index_name(new_name)?;
        table.indexes[place].name.clone_from(new_name);
        // Who names it wants it.
        table.indexes[place].generated = false;
    }
    for (place, index) in table.indexes.iter().enumerate() {
        if index_place(table, &index.name) != Some(place) {
            return Err(duplicate_key_name(&index.name));
        }
    }
    Ok(())
}

fn add_parts(table: &mut TableDef, action: &AlterAction) -> SqlResult<()> {
    match action {
        AlterAction::HideIndex { name, invisible } => {
            let place = index_place(table, name).ok_or_else(|| missing_key(table, name))?;
            if table.indexes[place].primary && *invisible {
                return Err(SqlError::new(3522, "A primary key index cannot be invisible"));
            }
            table.indexes[place].invisible = *invisible;
        }
        AlterAction::AddCheck(check) => table.checks.push(check.clone()),
        AlterAction::EnforceCheck { name, enforced } => check_named(table, name)?.enforced = *enforced,
        AlterAction::AutoIncrement(value) => {
            table.auto_increment = Some(*value);
            *table.renumbered.get_or_insert(0) += 1;
        }
        AlterAction::Comment(comment) => table.comment.clone_from(comment),
        AlterAction::Collation(collation) => table.collation = *collation,
        AlterAction::Options(options) => {
            for (name, value) in options {
                table.options.retain(|(other, _)| other != name);
                if !value.is_empty() {
                    table.options.push((name.clone(), value.clone()));
                }
            }
        }
        _ => {}
    }
    Ok(())
}
