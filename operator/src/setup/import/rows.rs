//! Copies the rows of a table in batches, and computes their checksum. Memory use is bounded by one batch and
//! one row.

use std::time::{Duration, Instant};

use mysql::Conn;
use node_setup::sql::{RawRow, SqlError, execute, for_each_row, quote_name, quote_text};
use xxhash_rust::xxh3::xxh3_64;

use super::journal::ImportJournal;
use super::schema::Table;
use super::verify::{TableChecksum, describe_row, identifying_columns};
use super::{ImportError, failed_to};

/// An INSERT is sent once it has reached this size or number of rows.
const BATCH_BYTES: usize = 1 << 20;
const BATCH_ROWS: i64 = 2000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// The whitespace with which JSON text must start for Borealis to keep its decimals, such as `19.90`, instead of
/// rounding them to doubles. It equals `INTERNAL_JSON_PREFIX` in `node-sql-types`.
const EXACT_JSON_PREFIX: &str = "\r\t\r\t";

/// How a column's values are read and written without loss.
#[derive(Debug)]
pub(super) enum ValueFormat {
    Number,
    Bit,
    /// Read as DOUBLE, because the server prints only six digits of a FLOAT.
    Float,
    /// Text in UTF-8, including dates.
    Text,
    Json,
    /// Bytes in this character set, which may be `binary`.
    Encoded(String),
}

#[derive(Debug)]
pub(super) struct Column {
    pub(super) quoted_name: String,
    pub(super) format: ValueFormat,
    pub(super) is_generated: bool,
    /// Whether the column is part of the primary key.
    pub(super) is_key: bool,
}

impl Column {
    /// The arguments are those of `information_schema.columns`.
    pub(super) fn new(name: &str, data_type: &str, character_set: String) -> Column {
        let format = match (data_type, character_set.as_str()) {
            ("tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "year", _) => {
                ValueFormat::Number
            }
            ("json", _) => ValueFormat::Json,
            ("bit", _) => ValueFormat::Bit,
            ("float" | "double", _) => ValueFormat::Float,
            ("date" | "time" | "datetime" | "timestamp", _) | (_, "utf8mb4" | "utf8mb3" | "utf8") => {
                ValueFormat::Text
            }
            (_, "") => ValueFormat::Encoded("binary".to_owned()),
            _ => ValueFormat::Encoded(character_set),
        };
        Column { quoted_name: quote_name(name), format, is_generated: false, is_key: false }
    }

    pub(super) fn select_expression(&self) -> String {
        match &self.format {
            // The cast keeps the server from converting the text, which can lose characters.
            ValueFormat::Encoded(character_set) if character_set != "binary" => {
                format!("CAST({} AS BINARY)", self.quoted_name)
            }
            ValueFormat::Bit => format!("CAST({} AS UNSIGNED)", self.quoted_name),
            ValueFormat::Float => format!("{} * 1e0", self.quoted_name),
            _ => self.quoted_name.clone(),
        }
    }

    /// Returns a condition that is true for JSON with dates, times or binary values, which its text has as strings.
    fn typed_json_condition(&self) -> String {
        let (name, text) = (&self.quoted_name, format!("CAST({} AS CHAR)", self.quoted_name));
        // Parsing the text also changes long decimals, but the copy keeps those.
        let patterns = [r#""base64:type"#, r#""____-__-__""#, r#":__:__.______""#];
        let has_candidate = patterns.map(|pattern| format!("{text} LIKE '%{pattern}%'")).join(" OR ");
        format!("{name} <> CAST({text} AS JSON) AND ({has_candidate})")
    }

    pub(super) fn hash_value(&self, value: Option<&[u8]>) -> u64 {
        // Servers may print the same floating-point number differently.
        let float = value.filter(|_| matches!(self.format, ValueFormat::Float));
        let float = float.and_then(|text| std::str::from_utf8(text).ok()?.parse().ok()).map(f64::to_le_bytes);
        float.as_ref().map(|bytes| &bytes[..]).or(value).map_or(0, xxh3_64)
    }

    pub(super) fn write_literal(&self, value: Option<&[u8]>, sql: &mut String) {
        let Some(bytes) = value else { return sql.push_str("NULL") };
        let is_number = || bytes.iter().all(|byte| byte.is_ascii_digit() || b".e+-".contains(byte));
        let text = || std::str::from_utf8(bytes).ok();
        match &self.format {
            ValueFormat::Encoded(character_set) => write_hex(character_set, bytes, sql),
            format => match (format, text()) {
                // An exponent makes the literal a DOUBLE, which keeps the sign of zero.
                (ValueFormat::Float, Some(text)) if is_number() && !text.contains('e') => {
                    sql.extend([text, "e0"])
                }
                (ValueFormat::Number | ValueFormat::Bit | ValueFormat::Float, Some(text)) if is_number() => {
                    sql.push_str(text)
                }
                (ValueFormat::Json, Some(text)) => {
                    sql.push_str(&quote_text(&[EXACT_JSON_PREFIX, text].concat()))
                }
                (_, Some(text)) => sql.push_str(&quote_text(text)),
                (_, None) => write_hex("binary", bytes, sql),
            },
        }
    }
}

fn write_hex(character_set: &str, bytes: &[u8], sql: &mut String) {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    sql.reserve(bytes.len() * 2);
    sql.extend(["_", character_set, " X'"]);
    for byte in bytes {
        sql.push(char::from(DIGITS[usize::from(byte >> 4)]));
        sql.push(char::from(DIGITS[usize::from(byte & 15)]));
    }
    sql.push('\'');
}

/// Passes the values of `expressions` for each row to `visit`.
pub(super) fn scan(
    connection: &mut Conn,
    table: &Table,
    expressions: impl Iterator<Item = String>,
    visit: impl FnMut(RawRow) -> Result<(), SqlError>,
) -> Result<(), SqlError> {
    let expressions = expressions.collect::<Vec<_>>().join(", ");
    for_each_row(connection, &format!("SELECT {expressions} FROM {}", table.qualified_name()), visit)
}

/// Copies a table's rows, and returns their checksum in the source.
pub(super) fn copy(
    snapshot: &mut Conn,
    target: &mut Conn,
    table: &Table,
    journal: &mut ImportJournal,
) -> Result<TableChecksum, ImportError> {
    let mut batch = InsertBatch::new(table);
    let mut saved_at = Instant::now();
    let mut send = |batch: InsertBatch<'_>| {
        execute(target, &batch.sql)
            .map_err(failed_to(format!("write to table {}", table.qualified_name())))?;
        journal.progress.rows_copied += batch.rows;
        journal.progress.bytes_copied += batch.value_bytes;
        if saved_at.elapsed() >= PROGRESS_INTERVAL {
            saved_at = Instant::now();
            journal.save(target)?;
        }
        Ok(())
    };
    let mut write_error = None;
    let mut checksum = TableChecksum::new(&table.columns);
    let json_columns = table.columns.iter().filter(|column| matches!(column.format, ValueFormat::Json));
    let mut json_warnings = vec![None; json_columns.clone().count()];
    let conditions = json_columns.clone().map(Column::typed_json_condition);
    let expressions = table.columns.iter().map(Column::select_expression).chain(conditions);
    let scanned = scan(snapshot, table, expressions, |row| {
        let conditions = json_columns.clone().zip(row.iter().skip(table.columns.len()));
        for ((column, is_typed), warning) in conditions.zip(&mut json_warnings) {
            if is_typed.as_deref() == Some(b"1") {
                warning.get_or_insert_with(|| typed_json_warning(table, column, &row));
            }
        }
        checksum.add(&table.columns, &row);
        batch.add(&row);
        if batch.sql.len() >= BATCH_BYTES || batch.rows >= BATCH_ROWS {
            write_error = send(std::mem::replace(&mut batch, InsertBatch::new(table))).err();
        }
        write_error
            .as_ref()
            .map_or(Ok(()), |_| Err(SqlError::UnexpectedResult("rows that cannot be written")))
    });
    write_error.map_or(Ok(()), Err)?;
    scanned.map_err(failed_to(format!("read the source's table {}", table.qualified_name())))?;
    if batch.rows > 0 {
        send(batch)?;
    }
    journal.warnings.extend(json_warnings.into_iter().flatten());
    Ok(checksum)
}

fn typed_json_warning(table: &Table, column: &Column, row: &RawRow) -> String {
    let key = identifying_columns(&table.columns).into_iter().map(|at| (&table.columns[at], &row[at]));
    format!(
        "table {}, column {}, row {}: the dates, times and binary values in JSON became strings",
        table.qualified_name(),
        column.quoted_name,
        describe_row(key)
    )
}

struct InsertBatch<'a> {
    columns: &'a [Column],
    sql: String,
    rows: i64,
    value_bytes: i64,
}

impl<'a> InsertBatch<'a> {
    fn new(table: &'a Table) -> InsertBatch<'a> {
        let stored = table.columns.iter().filter(|column| !column.is_generated);
        let names: Vec<&str> = stored.map(|column| column.quoted_name.as_str()).collect();
        let sql = format!("INSERT INTO {} ({}) VALUES ", table.qualified_name(), names.join(", "));
        InsertBatch { columns: &table.columns, sql, rows: 0, value_bytes: 0 }
    }

    fn add(&mut self, row: &RawRow) {
        self.sql.push_str(if self.rows == 0 { "(" } else { ",(" });
        let stored = self.columns.iter().zip(row).filter(|(column, _)| !column.is_generated);
        for (index, (column, value)) in stored.enumerate() {
            self.sql.extend((index > 0).then_some(','));
            column.write_literal(value.as_deref(), &mut self.sql);
            self.value_bytes += value.as_ref().map_or(0, Vec::len) as i64;
        }
        self.sql.push(')');
        self.rows += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(data_type: &str, character_set: &str) -> Column {
        Column::new("c", data_type, character_set.to_owned())
    }

    #[test]
    fn values_become_literals_of_their_type() {
        for (data_type, character_set, value, expected) in [
            ("decimal", "", &b"-1.50"[..], "-1.50"),
            ("int", "", b"1); DO (1", "'1); DO (1'"),
            ("float", "", b"-0", "-0e0"),
            ("text", "utf8mb4", b"a\\'", r"'a\\'''"),
            ("varchar", "latin1", b"\xe9", "_latin1 X'E9'"),
            ("json", "", b"[19.90]", "'\r\t\r\t[19.90]'"),
            ("geometry", "", b"\x00\x1f", "_binary X'001F'"),
        ] {
            let mut sql = String::new();
            column(data_type, character_set).write_literal(Some(value), &mut sql);
            assert_eq!(sql, expected);
        }
    }
}
