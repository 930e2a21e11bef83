//! Removes one request's changes from a copy of a later state.

use mysql::Conn;
use node_setup::sql::{SqlError, execute, query, query_row, quote_name, quote_text};
use node_sql_types::schema::TableName;

use super::original::StoredProgram;
use crate::observation::data::{Column, quote_table};

/// Removes from `current` the difference between `before` and `after`. The table's triggers are dropped meanwhile,
/// because the application has not run these statements, and a trigger may write to any database.
pub(super) fn undo(session: &mut Conn, columns: &[Column], tables: [&TableName; 3]) -> Result<(), SqlError> {
    let TableName { database, table } = tables[0];
    let select = format!(
        "SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = {} AND event_object_table = {} ORDER BY action_order",
        quote_text(database),
        quote_text(table)
    );
    let mut triggers = Vec::new();
    for [name] in query(session, &select)? {
        let name = format!("{}.{}", quote_name(database), quote_name(&name));
        let [_, sql_mode, statement, _, collation] =
            query_row(session, &format!("SHOW CREATE TRIGGER {name}"))?;
        execute(session, &format!("DROP TRIGGER {name}"))?;
        triggers.push(StoredProgram { statement, sql_mode, collation, time_zone: None });
    }
    undo_statements(columns, tables.map(quote_table)).iter().try_for_each(|it| execute(session, it))?;
    triggers.iter().try_for_each(|trigger| trigger.create(session, database))
}

/// Returns the statements that remove from `current` the difference between `before` and `after`, column by column.
fn undo_statements(columns: &[Column], [current, before, after]: [String; 3]) -> Vec<String> {
    let has_key = columns.iter().any(|column| column.is_primary);
    let stored = columns.iter().filter(|column| !column.is_generated);
    let (keys, values): (Vec<_>, Vec<_>) = stored.clone().partition(|column| column.is_primary || !has_key);
    let [all, keys, values] = [stored.collect(), keys, values]
        .map(|it| Vec::from_iter(it.iter().map(|column| quote_name(&column.name))));
    let is_same = |one: &str, other: &str| {
        Vec::from_iter(keys.iter().map(|key| format!("{one}.{key} <=> {other}.{key}"))).join(" AND ")
    };
    let is_in =
        |table: &str, row: &str| format!("EXISTS (SELECT 1 FROM {table} o WHERE {})", is_same("o", row));
    let (columns, assignments) =
        (all.join(", "), values.iter().map(|it| format!("c.{it} = IF(a.{it} <=> b.{it}, c.{it}, b.{it})")));
    let update = format!(
        "UPDATE {current} c JOIN {before} b ON {} JOIN {after} a ON {} SET {}",
        is_same("b", "c"),
        is_same("a", "c"),
        Vec::from_iter(assignments).join(", ")
    );
    let delete = format!(
        "DELETE FROM {current} WHERE {} AND NOT {}",
        is_in(&after, &current),
        is_in(&before, &current)
    );
    let insert = format!(
        "INSERT IGNORE INTO {current} ({columns}) SELECT {columns} FROM {before} b WHERE NOT {}",
        is_in(&after, "b")
    );
    [Some(delete), (!values.is_empty()).then_some(update), Some(insert)].into_iter().flatten().collect()
}
