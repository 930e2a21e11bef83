//! Reads all tables and evaluates the checks, in one snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use mysql::Conn;
use node_error_codes::{ER_BAD_DB_ERROR, ER_NO_SUCH_TABLE};
use node_setup::sql::{RawRow, SqlError, execute, for_each_row, query, quote_name};
use node_sql_types::schema::TableName;

use crate::sql_text::is_query;

const USER_DATABASES: &str =
    "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'borealis_operator')";

pub(crate) type Tables = BTreeMap<TableName, Table>;
/// The truth of a `--check`, or why it has none.
pub(crate) type CheckResult = Result<bool, String>;

#[derive(Default)]
pub(crate) struct Data {
    pub(crate) tables: Tables,
    pub(crate) checks: Vec<CheckResult>,
}

#[derive(Clone, Default)]
pub(crate) struct Table {
    pub(crate) columns: Vec<Column>,
    pub(crate) rows: Vec<Vec<Option<String>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnKind {
    Integer,
    Fraction,
    Time,
    Text,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: ColumnKind,
    pub(crate) is_auto_increment: bool,
    pub(crate) is_primary: bool,
    pub(crate) is_unique: bool,
    /// Set for a column that is derived from another one. See [`crate::outline`].
    pub(crate) outline_of: Option<usize>,
}

impl Column {
    pub(crate) fn is_number(&self) -> bool {
        matches!(self.kind, ColumnKind::Integer | ColumnKind::Fraction)
    }
}

fn classify(data_type: &str) -> ColumnKind {
    match data_type {
        "tinyint" | "smallint" | "mediumint" | "int" | "bigint" => ColumnKind::Integer,
        "decimal" | "float" | "double" => ColumnKind::Fraction,
        "datetime" | "timestamp" | "date" | "time" => ColumnKind::Time,
        _ => ColumnKind::Text,
    }
}

fn to_text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap_or_else(|error| {
        error.as_bytes().iter().fold("0x".to_owned(), |mut text, byte| {
            _ = write!(text, "{byte:02x}");
            text
        })
    })
}

/// What to read.
#[derive(Clone)]
pub(crate) struct DataRequest {
    /// The default database of the checks.
    pub(crate) database: String,
    pub(crate) checks: Vec<String>,
    /// `None` selects all databases.
    pub(crate) databases: Option<BTreeSet<String>>,
    /// The tables that a run has changed. One that the account cannot read would silently be left out.
    pub(crate) required: BTreeSet<TableName>,
}

pub(crate) fn read(session: &mut Conn, request: &DataRequest) -> Result<Data, SqlError> {
    let DataRequest { database, checks, databases, required } = request;
    for TableName { database, table } in required {
        match execute(
            session,
            &format!("SELECT * FROM {}.{} LIMIT 0", quote_name(database), quote_name(table)),
        ) {
            Ok(()) | Err(SqlError::Server { code: ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE, .. }) => {}
            Err(error) => return Err(error),
        }
    }
    // The program may have dropped the database. A check that needs it then says so.
    _ = execute(session, &format!("USE {}", quote_name(database)));
    execute(session, "START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT")?;
    let tables = read_tables(session, databases.as_ref())?;
    let checks = checks.iter().map(|check| evaluate(session, check)).collect::<Result<_, _>>()?;
    execute(session, "ROLLBACK").map(|()| Data { tables, checks })
}

fn read_tables(session: &mut Conn, databases: Option<&BTreeSet<String>>) -> Result<Tables, SqlError> {
    let select = |columns: &str, view: &str, rest: &str| {
        format!(
            "SELECT table_schema, table_name{columns} FROM information_schema.{view} WHERE {USER_DATABASES} {rest}"
        )
    };
    let names = query(session, &select("", "tables", "AND table_type = 'BASE TABLE'"))?;
    let mut tables: Tables = names
        .into_iter()
        .filter(|[database, _]| databases.is_none_or(|selected| selected.contains(database)))
        .map(|[database, table]| (TableName { database, table }, Table::default()))
        .collect();
    let columns =
        select(", column_name, data_type, extra, column_key", "columns", "ORDER BY ordinal_position");
    for [database, table, name, data_type, extra, key] in query(session, &columns)? {
        if let Some(table) = tables.get_mut(&TableName { database, table }) {
            let (kind, is_auto_increment) = (classify(&data_type), extra.contains("auto_increment"));
            let (is_primary, is_unique) = (key == "PRI", key == "UNI");
            table.columns.push(Column {
                name,
                kind,
                is_auto_increment,
                is_primary,
                is_unique,
                outline_of: None,
            });
        }
    }
    for (TableName { database, table }, Table { columns, rows }) in &mut tables {
        let names: Vec<String> = columns.iter().map(|column| quote_name(&column.name)).collect();
        let statement =
            format!("SELECT {} FROM {}.{}", names.join(", "), quote_name(database), quote_name(table));
        for_each_row(session, &statement, |row| {
            rows.push(row.into_iter().map(|value| value.map(to_text)).collect());
            Ok::<(), SqlError>(())
        })?;
    }
    Ok(tables)
}

/// A check is a query or an expression. Like a condition in SQL, it is not true if its value is NULL.
fn evaluate(session: &mut Conn, check: &str) -> Result<CheckResult, SqlError> {
    let check = check.trim().trim_end_matches(';');
    // The parentheses rule out a second statement, which could end the read-only transaction.
    let statement = format!(
        "SELECT * FROM ({}{check}\n) AS result (value)",
        if is_query(check) { "" } else { "SELECT " }
    );
    let mut rows: Vec<RawRow> = Vec::new();
    let result = for_each_row(session, &statement, |row| {
        rows.extend((rows.len() < 2).then_some(row));
        Ok::<(), SqlError>(())
    });
    Ok(match (result, rows.as_slice()) {
        (Err(error), _) if error.is_transient() => return Err(error),
        (Err(error), _) => Err(error.to_string()),
        (Ok(()), []) => Ok(false),
        (Ok(()), [row]) => match row[0].clone().map(to_text).map(|text| text.parse::<f64>()) {
            None => Ok(false),
            Some(Ok(number)) if number == 0.0 || number == 1.0 => Ok(number == 1.0),
            Some(_) => Err("it must return 1 or 0".to_owned()),
        },
        (Ok(()), _) => Err("it returns several rows".to_owned()),
    })
}
