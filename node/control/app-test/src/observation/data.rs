//! Reads all tables and evaluates the checks, in one snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::Arc;

use mysql::Conn;
use node_error_codes::{ER_BAD_DB_ERROR, ER_BAD_FIELD_ERROR, ER_NO_SUCH_TABLE};
use node_setup::sql::{RawRow, SqlError, execute, for_each_row, query, quote_name, quote_text};
use node_sql_types::schema::TableName;

use crate::observation::sql_text::is_query;

const SYSTEM_DATABASES: &str =
    "('mysql', 'sys', 'information_schema', 'performance_schema', 'borealis_operator')";

pub(crate) type Tables = BTreeMap<TableName, Arc<Table>>;
pub(crate) type StoredRow = Vec<Option<String>>;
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
    pub(crate) rows: Vec<StoredRow>,
}

impl Table {
    /// Returns a row's primary key, or the whole row if the table has none.
    pub(crate) fn key_of(&self, row: &StoredRow) -> StoredRow {
        let has_key = self.columns.iter().any(|column| column.is_primary);
        row.iter()
            .zip(&self.columns)
            .filter(|(_, it)| it.is_primary || !has_key)
            .map(|(value, _)| value.clone())
            .collect()
    }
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
    /// Whether its type is the one that MySQL uses for a boolean.
    pub(crate) is_flag: bool,
    pub(crate) is_auto_increment: bool,
    pub(crate) is_primary: bool,
    pub(crate) is_unique: bool,
    pub(crate) is_generated: bool,
    /// Set for a column that is derived from another one. See [`crate::observation::outline`].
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

pub(crate) fn quote_table(TableName { database, table }: &TableName) -> String {
    format!("{}.{}", quote_name(database), quote_name(table))
}

pub(crate) fn list_databases(session: &mut Conn) -> Result<Vec<String>, SqlError> {
    let select = format!(
        "SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN {SYSTEM_DATABASES}"
    );
    Ok(query(session, &select)?.into_iter().map(|[name]| name).collect())
}

pub(crate) fn read(session: &mut Conn, request: &DataRequest) -> Result<Data, SqlError> {
    for name in &request.required {
        match execute(session, &format!("SELECT * FROM {} LIMIT 0", quote_table(name))) {
            Ok(()) | Err(SqlError::Server { code: ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE, .. }) => {}
            Err(error) => return Err(error),
        }
    }
    in_snapshot(session, request, |session| {
        let mut tables = Tables::new();
        for database in list_databases(session)? {
            if request.databases.as_ref().is_none_or(|selected| selected.contains(&database)) {
                read_database(session, &database, &mut tables)?;
            }
        }
        Ok(tables)
    })
}

/// Reads the tables in `written`, and shares the others with `before`.
pub(crate) fn read_again(
    session: &mut Conn,
    request: &DataRequest,
    before: &Tables,
    written: &BTreeSet<TableName>,
) -> Result<Data, SqlError> {
    in_snapshot(session, request, |session| {
        let mut tables = before.clone();
        for (name, table) in before.iter().filter(|(name, _)| written.contains(name)) {
            match read_rows(session, name, &table.columns) {
                Ok(table) => _ = tables.insert(name.clone(), table),
                // The request has dropped or altered it.
                Err(SqlError::Server { code: ER_NO_SUCH_TABLE | ER_BAD_FIELD_ERROR, .. }) => {
                    _ = tables.remove(name)
                }
                Err(error) => return Err(error),
            }
        }
        Ok(tables)
    })
}

fn in_snapshot(
    session: &mut Conn,
    request: &DataRequest,
    read: impl FnOnce(&mut Conn) -> Result<Tables, SqlError>,
) -> Result<Data, SqlError> {
    // The program may have dropped the database. A check that needs it then says so.
    _ = execute(session, &format!("USE {}", quote_name(&request.database)));
    execute(session, "START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT")?;
    let tables = read(session)?;
    let checks = request.checks.iter().map(|check| evaluate(session, check)).collect::<Result<_, _>>()?;
    execute(session, "ROLLBACK").map(|()| Data { tables, checks })
}

fn read_database(session: &mut Conn, database: &str, tables: &mut Tables) -> Result<(), SqlError> {
    let select = |columns: &str, view: &str, rest: &str| {
        format!(
            "SELECT table_name{columns} FROM information_schema.{view} WHERE table_schema = {} {rest}",
            quote_text(database)
        )
    };
    let names = query(session, &select("", "tables", "AND table_type = 'BASE TABLE'"))?;
    let mut columns: BTreeMap<String, Vec<Column>> =
        names.into_iter().map(|[table]| (table, Vec::new())).collect();
    let all = select(
        ", column_name, data_type, column_type, extra, column_key",
        "columns",
        "ORDER BY ordinal_position",
    );
    for [table, name, data_type, column_type, extra, key] in query(session, &all)? {
        let column = Column {
            name,
            kind: classify(&data_type),
            is_flag: column_type.starts_with("tinyint(1)"),
            is_auto_increment: extra.contains("auto_increment"),
            is_primary: key == "PRI",
            is_unique: key == "UNI",
            is_generated: extra.contains(" GENERATED"),
            outline_of: None,
        };
        columns.entry(table).and_modify(|columns| columns.push(column));
    }
    for (table, columns) in columns {
        let name = TableName { database: database.to_owned(), table };
        tables.insert(name.clone(), read_rows(session, &name, &columns)?);
    }
    Ok(())
}

pub(crate) fn read_rows(
    session: &mut Conn,
    name: &TableName,
    columns: &[Column],
) -> Result<Arc<Table>, SqlError> {
    let (names, mut rows) =
        (Vec::from_iter(columns.iter().map(|column| quote_name(&column.name))), Vec::new());
    for_each_row(session, &format!("SELECT {} FROM {}", names.join(", "), quote_table(name)), |row| {
        rows.push(row.into_iter().map(|value| value.map(to_text)).collect());
        Ok::<(), SqlError>(())
    })?;
    Ok(Arc::new(Table { columns: columns.to_vec(), rows }))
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
