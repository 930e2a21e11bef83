//! Describes the causes of write conflicts, for `SHOW WARNINGS`, `BOREALIS_CONFLICTS` and the console.

use std::time::UNIX_EPOCH;

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_types::accounts::Privileges;
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::Value;
use node_store_api::keys::index_of_key;
use node_store_api::row_store::{ConflictKind, Key, WriteConflict};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::Cell;
use node_tables::key_parts::decode_column;

use super::locks::index_with_key;
use super::visibility::MetadataVisibility;
use super::{count, text};

/// A write conflict with the names of what it affected.
#[derive(Clone, Debug)]
pub struct ConflictDescription {
    /// What the engine has logged.
    pub conflict: WriteConflict,
    /// The database and the table, unless the table has been dropped or the conflict is about the catalog.
    pub table: Option<(String, String)>,
    /// The index in which the transactions met.
    pub index: Option<String>,
    /// The key's columns and values, if they are known and the account may read them.
    pub key: Option<String>,
}

/// Describes the conflicts with a number above `after`, as far as the account may see them.
pub(crate) fn describe_conflicts(
    catalog: &dyn Catalog,
    after: u64,
    may_read: impl Fn(&TableDef, &str) -> bool,
) -> SqlResult<Vec<ConflictDescription>> {
    catalog
        .write_conflicts(after)
        .into_iter()
        .map(|conflict| describe(catalog, conflict, &may_read))
        .collect()
}

fn describe(
    catalog: &dyn Catalog,
    conflict: WriteConflict,
    may_read: impl Fn(&TableDef, &str) -> bool,
) -> SqlResult<ConflictDescription> {
    let id = index_of_key(&conflict.key).map(|(table, _)| table).filter(|table| *table != 0);
    let found = id.map_or(Ok(None), |id| catalog.visible_table_by_id(id))?;
    let table = found.as_ref();
    let index = table.and_then(|table| Some((table, index_with_key(table, &conflict.key)?)));
    let key = match index {
        Some((table, index)) if index.columns.iter().all(|at| may_read(table, &table.columns[*at].name)) => {
            describe_key(catalog, table, index, &conflict.key)?
        }
        _ => None,
    };
    Ok(ConflictDescription {
        table: table.map(|table| (table.database.clone(), table.name.clone())),
        index: index.map(|(_, index)| index.name.clone()),
        key,
        conflict,
    })
}

/// Formats a key as `a = 1, b = 2`. A key has only the sort weights of a text, so its value comes from the row.
fn describe_key(
    catalog: &dyn Catalog,
    table: &TableDef,
    index: &IndexDef,
    key: &Key,
) -> SqlResult<Option<String>> {
    let row = catalog.committed_row(table, key)?;
    let value = |column: usize| match (&row, decode_column(table, index, key, column)) {
        (Some(row), _) if !row[column].is_null() => Some(row[column].text().into_owned()),
        (Some(_), _) | (None, Some(Cell::Null)) => Some("NULL".to_owned()),
        (None, Some(Cell::Int(number))) => Some(number.to_string()),
        (None, Some(Cell::Text(text))) => Some(String::from_utf8_lossy(text).into_owned()),
        (None, _) => None,
    };
    let parts = index.columns.iter().map(|at| Some(format!("{} = {}", table.columns[*at].name, value(*at)?)));
    Ok(parts.collect::<Option<Vec<_>>>().map(|parts| parts.join(", ")))
}

fn may_select(visibility: &MetadataVisibility) -> impl Fn(&TableDef, &str) -> bool {
    |table, column| visibility.column_privileges(table, column).contains(Privileges::SELECT)
}

/// Returns the name of the instance with this ordinal. The names in a cluster differ only in the ordinal at their end.
fn instance_name(ctx: &SessionContext, ordinal: u16) -> SqlResult<String> {
    let own = ctx.instance.variables.get("aurora_server_id")?;
    Ok(match own.text().rsplit_once('-') {
        Some((cluster, own)) if own.parse::<u16>().is_ok() => format!("{cluster}-{ordinal}"),
        _ => format!("instance {ordinal}"),
    })
}

/// Returns the rows of `BOREALIS_CONFLICTS`.
pub(super) fn rows(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Vec<Vec<Value>>> {
    let visibility = MetadataVisibility::for_session(catalog, ctx)?;
    let optional = |value: Option<String>| value.map_or(Value::Null, text);
    let row = |ConflictDescription { conflict, table, index, key }| {
        let (database, table) = table.unzip();
        let micros = conflict.at.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64;
        Ok(vec![
            count(conflict.number),
            text(visibility.zone.utc_to_local(DateTime::from_micros(micros)).format(0)),
            count(conflict.connection),
            text(conflict.kind.name().to_uppercase()),
            optional(database),
            optional(table),
            optional(index),
            optional(key),
            optional(conflict.winner.map(|ordinal| instance_name(ctx, ordinal)).transpose()?),
            text(if conflict.single_statement { "YES" } else { "NO" }),
        ])
    };
    describe_conflicts(catalog, 0, may_select(&visibility))?.into_iter().map(row).collect()
}

/// Returns the text of the note that explains the conflict with this number.
pub(crate) fn explain_conflict(
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    number: u64,
) -> SqlResult<Option<String>> {
    let conflicts = catalog.write_conflicts(number - 1);
    let Some(conflict) = conflicts.into_iter().find(|conflict| conflict.number == number) else {
        return Ok(None);
    };
    let visibility = MetadataVisibility::for_session(catalog, ctx)?;
    let ConflictDescription { conflict, table, index, key } =
        describe(catalog, conflict, may_select(&visibility))?;
    let winner = conflict.winner.map(|ordinal| instance_name(ctx, ordinal)).transpose()?;
    let action = match conflict.kind {
        ConflictKind::Row => "changed the same row first",
        ConflictKind::Range => "wrote into a range that this transaction had locked",
        ConflictKind::Reference => "added a reference to a row that this transaction removed",
        ConflictKind::Definition => "changed a definition that this transaction used",
    };
    let details = [
        table.map(|(database, table)| format!("table {database}.{table}")),
        index.map(|index| format!("index {index}")),
        key.map(|key| format!("key ({key})")),
    ];
    let details = details.into_iter().flatten().collect::<Vec<_>>().join(", ");
    let colon = if details.is_empty() { "" } else { ": " };
    Ok(Some(format!(
        "Write conflict: {} {action}{colon}{details}",
        winner.as_deref().unwrap_or("another instance")
    )))
}
