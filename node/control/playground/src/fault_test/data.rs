//! Summarizes all tables, independently of the order of their rows.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use mysql::Conn;
use node_setup::sql::{SqlError, for_each_row, query, quote_name};
use node_sql_types::schema::TableName;

const USER_DATABASES: &str =
    "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'borealis_operator')";
/// Words in the names of columns that a correct retry may change.
const RETRY_WORDS: [&str; 6] = ["attempt", "attempts", "retry", "retries", "tries", "version"];

pub(super) type Data = BTreeMap<TableName, TableSummary>;

#[derive(Default, PartialEq)]
pub(super) struct TableSummary {
    pub(super) rows: u64,
    pub(super) columns: BTreeMap<String, ColumnSummary>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum ColumnKind {
    Number,
    Other,
    /// A time, a generated ID or a count of attempts, which a correct retry may change.
    Incidental,
}

#[derive(PartialEq)]
pub(super) struct ColumnSummary {
    pub(super) kind: ColumnKind,
    pub(super) nulls: u64,
    pub(super) checksum: u64,
    pub(super) sum: f64,
}

/// Returns whether a name in snake case or camel case contains one of the words.
pub(super) fn has_word(name: &str, words: &[&str]) -> bool {
    let mut separated = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && separated.ends_with(char::is_lowercase) {
            separated.push('_');
        }
        separated.push(letter);
    }
    separated.to_lowercase().split('_').any(|word| words.contains(&word))
}

fn classify(name: &str, data_type: &str, is_generated_id: bool) -> ColumnKind {
    let is_integer = ["tinyint", "smallint", "mediumint", "int", "bigint"].contains(&data_type);
    match data_type {
        "datetime" | "timestamp" => ColumnKind::Incidental,
        // A rollback leaves a gap in AUTO_INCREMENT values, and so in the columns that refer to them.
        _ if is_integer && (is_generated_id || has_word(name, &["id"]) || has_word(name, &RETRY_WORDS)) => {
            ColumnKind::Incidental
        }
        "decimal" | "float" | "double" => ColumnKind::Number,
        _ if is_integer => ColumnKind::Number,
        _ => ColumnKind::Other,
    }
}

pub(super) fn summarize(session: &mut Conn) -> Result<Data, SqlError> {
    let select = |columns: &str, view: &str, condition: &str| {
        format!(
            "SELECT table_schema, table_name{columns} FROM information_schema.{view} WHERE {USER_DATABASES} AND {condition}"
        )
    };
    let tables = query(session, &select("", "tables", "table_type = 'BASE TABLE'"))?;
    let mut data: Data = tables
        .into_iter()
        .map(|[database, table]| (TableName { database, table }, TableSummary::default()))
        .collect();
    let foreign_keys = query::<3>(
        session,
        &select(", column_name", "key_column_usage", "referenced_table_name IS NOT NULL"),
    )?;
    for [database, table, name, data_type, extra] in
        query(session, &select(", column_name, data_type, extra", "columns", "TRUE"))?
    {
        let is_generated_id = extra.contains("auto_increment")
            || foreign_keys.iter().any(|key| key.each_ref() == [&database, &table, &name]);
        if let Some(summary) = data.get_mut(&TableName { database, table }) {
            let kind = classify(&name, &data_type, is_generated_id);
            summary.columns.insert(name, ColumnSummary { kind, nulls: 0, checksum: 0, sum: 0.0 });
        }
    }
    for (TableName { database, table }, summary) in &mut data {
        let columns: Vec<String> = summary.columns.keys().map(|name| quote_name(name)).collect();
        let statement =
            format!("SELECT {} FROM {}.{}", columns.join(", "), quote_name(database), quote_name(table));
        for_each_row(session, &statement, |row| {
            summary.rows += 1;
            summary.columns.values_mut().zip(row).for_each(|(column, value)| column.add(value.as_deref()));
            Ok::<(), SqlError>(())
        })?;
    }
    Ok(data)
}

impl ColumnSummary {
    fn add(&mut self, value: Option<&[u8]>) {
        self.checksum =
            self.checksum.wrapping_add(BuildHasherDefault::<DefaultHasher>::default().hash_one(value));
        match value {
            None => self.nulls += 1,
            Some(text) if self.kind == ColumnKind::Number => {
                self.sum += String::from_utf8_lossy(text).parse().unwrap_or(0.0)
            }
            Some(_) => {}
        }
    }
}
