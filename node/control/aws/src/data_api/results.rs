//! Converts statement results to Data API responses. Column types are reported with their JDBC names and
//! numeric codes.

use std::fmt::Write;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use mysql::consts::{ColumnFlags, ColumnType};
use mysql::prelude::Queryable;
use mysql::{Column, Conn, Row, Value as Sent};
use serde::Deserialize;
use serde_json::{Value, json};

use super::connection::{WriterLogin, to_api_error};
use crate::error::ApiError;

/// Maximum size of `records` as JSON. `formattedRecords` has a separate limit.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const FORMATTED_BYTES_MAX: usize = 10 << 20;
/// MySQL's ID of the `binary` character set.
const BINARY_CHARSET_ID: u16 = 63;
/// Maximum size of a utf8mb4 character. MySQL reports a string column's length as its number of characters
/// times this value.
const MAX_BYTES_PER_CHAR: u32 = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum RecordsFormat {
    #[default]
    None,
    Json,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ResultSetOptions {
    #[serde(default)]
    decimal_return_type: DecimalReturnType,
    #[serde(default)]
    long_return_type: LongReturnType,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum DecimalReturnType {
    #[default]
    String,
    DoubleOrLong,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum LongReturnType {
    #[default]
    Long,
    String,
}

/// The client's options for how rows are returned.
#[derive(Clone, Copy)]
pub(super) struct ResultOptions {
    pub(super) metadata: bool,
    pub(super) format: RecordsFormat,
    pub(super) options: ResultSetOptions,
}

/// The result of a statement that changes rows.
pub(super) struct UpdateResult {
    rows: u64,
    /// Generated AUTO_INCREMENT values.
    pub(super) generated: Vec<Value>,
}

/// A statement's result metadata: everything except its rows.
struct StatementSummary {
    columns: Vec<Column>,
    rows: u64,
    first_key: u64,
    info: String,
}

/// Runs a statement and passes the rows of its first result set to `on_row`. An error from `on_row` aborts
/// the statement.
fn run_statement(
    connection: &mut Conn,
    sql: &str,
    login: &WriterLogin,
    mut on_row: impl FnMut(&[Column], &Row) -> Result<(), ApiError>,
) -> Result<StatementSummary, ApiError> {
    let id = connection.connection_id();
    let mut result = connection.query_iter(sql).map_err(|error| to_api_error(&error))?;
    let summary = StatementSummary {
        columns: result.columns().as_ref().to_vec(),
        rows: result.affected_rows(),
        first_key: result.last_insert_id().unwrap_or(0),
        info: result.info_str().into_owned(),
    };
    let mut first = true;
    while let Some(rows) = result.iter() {
        for row in rows {
            let row = row.map_err(|error| to_api_error(&error))?;
            if first && let Err(fault) = on_row(&summary.columns, &row) {
                // Kill the query, or the server would still send all remaining rows.
                login.kill_query(id);
                return Err(fault);
            }
        }
        first = false;
    }
    Ok(summary)
}

/// Runs a statement that must not return a result set.
pub(super) fn execute_update(
    connection: &mut Conn,
    sql: &str,
    login: &WriterLogin,
) -> Result<UpdateResult, ApiError> {
    let summary = run_statement(connection, sql, login, |_, _| Ok(()))?;
    if !summary.columns.is_empty() {
        return Err(ApiError::new(
            "BadRequestException",
            "A batch cannot contain a statement that returns a result set",
        ));
    }
    to_update_result(connection, &summary)
}

fn to_update_result(connection: &mut Conn, summary: &StatementSummary) -> Result<UpdateResult, ApiError> {
    let StatementSummary { rows, first_key, .. } = *summary;
    if first_key == 0 {
        return Ok(UpdateResult { rows, generated: Vec::new() });
    }
    // A multi-row INSERT reports `Records: 3  Duplicates: 0  Warnings: 0`. Parse the number of rows from that
    // text, because each inserted row has its own generated key.
    let info = summary.info.strip_prefix("Records:").unwrap_or_default();
    let mut numbers = info.split_whitespace().filter_map(|word| word.parse::<u64>().ok());
    let (records, duplicates) = (numbers.next().unwrap_or(1), numbers.next().unwrap_or(0));
    let count = if duplicates == 0 { records } else { 1 };
    if count == 1 && i64::try_from(first_key).is_ok() {
        return Ok(UpdateResult { rows, generated: vec![encode_key(first_key)] });
    }
    // If a statement generates no key, the server reports the last explicit key, as an unsigned number even if it
    // is negative. Only a generated key changes `LAST_INSERT_ID()`.
    let session = connection.query_first_opt("SELECT LAST_INSERT_ID(), @@auto_increment_increment LIMIT 1");
    let generated = match session.map_err(|error| to_api_error(&error))?.and_then(Result::ok) {
        Some::<(u64, u64)>((last_insert_id, step)) if last_insert_id == first_key => {
            let keys = std::iter::successors(Some(first_key), |key| key.checked_add(step));
            (0..count).zip(keys).map(|(_, key)| encode_key(key)).collect()
        }
        _ => Vec::new(),
    };
    Ok(UpdateResult { rows, generated })
}

/// Encodes a generated key. `longValue` is signed, so a larger key is a string, as in a result set.
fn encode_key(key: u64) -> Value {
    match i64::try_from(key) {
        Ok(key) => json!({"longValue": key}),
        Err(_) => json!({"stringValue": key.to_string()}),
    }
}

/// Runs a statement and builds the `ExecuteStatement` response.
pub(super) fn execute_statement(
    connection: &mut Conn,
    sql: &str,
    result_options: &ResultOptions,
    login: &WriterLogin,
) -> Result<Value, ApiError> {
    let as_json = result_options.format == RecordsFormat::Json;
    let max_bytes = if as_json { FORMATTED_BYTES_MAX } else { RESPONSE_BYTES_MAX };
    let (mut records, mut formatted, mut bytes) = (Vec::new(), String::new(), 0);
    let summary = run_statement(connection, sql, login, |columns, row| {
        let values = (0..columns.len()).map(|index| row.as_ref(index).unwrap_or(&Sent::NULL));
        let fields = columns
            .iter()
            .zip(values)
            .map(|(column, value)| encode_field(column, value, result_options.options));
        if as_json {
            append_json_row(&mut formatted, columns, fields)?;
            bytes = formatted.len();
        } else {
            let record: Value = fields.map(|(kind, value)| json!({kind: value})).collect();
            bytes += record.to_string().len() + ",".len();
            records.push(record);
        }
        if bytes > max_bytes {
            return Err(unsupported_result_error(
                "Database returned more than the allowed response size limit",
            ));
        }
        Ok(())
    })?;
    if summary.columns.is_empty() {
        let UpdateResult { rows, generated } = to_update_result(connection, &summary)?;
        return Ok(json!({"numberOfRecordsUpdated": rows, "generatedFields": generated}));
    }
    if as_json {
        return Ok(json!({"numberOfRecordsUpdated": 0, "formattedRecords": format!("[{formatted}]")}));
    }
    let mut response = json!({"numberOfRecordsUpdated": 0, "records": records});
    if result_options.metadata {
        response["columnMetadata"] = summary.columns.iter().map(column_metadata).collect();
    }
    Ok(response)
}

/// Appends a row as a JSON object, whose members are in the order of the columns.
fn append_json_row(
    text: &mut String,
    columns: &[Column],
    fields: impl Iterator<Item = (&'static str, Value)>,
) -> Result<(), ApiError> {
    if text.is_empty() {
        let mut labels: Vec<_> = columns.iter().map(Column::name_ref).collect();
        labels.sort_unstable();
        if labels.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(unsupported_result_error(
                "The result set contains duplicate column names, so it cannot be formatted as JSON",
            ));
        }
    } else {
        text.push(',');
    }
    let mut before = '{';
    for (column, (kind, value)) in columns.iter().zip(fields) {
        let value = if kind == "isNull" { Value::Null } else { value };
        write!(text, "{before}{}:{value}", Value::from(column.name_str()))
            .expect("writing to a string cannot fail");
        before = ',';
    }
    text.push('}');
    Ok(())
}

/// Returns the Data API's field name for a value's type, such as `longValue`, and the value as JSON.
fn encode_field(column: &Column, value: &Sent, options: ResultSetOptions) -> (&'static str, Value) {
    let Sent::Bytes(bytes) = value else { return ("isNull", true.into()) };
    let text = String::from_utf8_lossy(bytes);
    let as_text = || ("stringValue", Value::from(text.as_ref()));
    let as_long = || text.parse::<i64>().map_or_else(|_| as_text(), |number| ("longValue", number.into()));
    let as_double =
        || text.parse::<f64>().map_or_else(|_| as_text(), |number| ("doubleValue", number.into()));
    match FieldKind::from_column(column) {
        FieldKind::Boolean => ("booleanValue", Value::from(!matches!(bytes[..], [0 | b'0']))),
        FieldKind::Long if options.long_return_type == LongReturnType::String => as_text(),
        FieldKind::Long => as_long(),
        FieldKind::Double => as_double(),
        FieldKind::Decimal if options.decimal_return_type == DecimalReturnType::String => as_text(),
        FieldKind::Decimal if column.decimals() == 0 => as_long(),
        FieldKind::Decimal => as_double(),
        FieldKind::Bytes => ("blobValue", BASE64_STANDARD.encode(bytes).into()),
        FieldKind::Year => ("stringValue", format!("{text}-01-01").into()),
        FieldKind::Text => as_text(),
    }
}

enum FieldKind {
    Boolean,
    Long,
    Double,
    Decimal,
    Bytes,
    /// A YEAR column, which JDBC reads as the date of January 1.
    Year,
    Text,
}

impl FieldKind {
    fn from_column(column: &Column) -> FieldKind {
        use ColumnType::*;
        let (one, has) = (column.column_length() == 1, |flag| column.flags().contains(flag));
        match column.column_type() {
            MYSQL_TYPE_TINY if one && !has(ColumnFlags::UNSIGNED_FLAG) => FieldKind::Boolean,
            MYSQL_TYPE_BIT if one => FieldKind::Boolean,
            // The result of the function YEAR() has the type, but not the flag.
            MYSQL_TYPE_YEAR if has(ColumnFlags::ZEROFILL_FLAG) => FieldKind::Year,
            MYSQL_TYPE_TINY | MYSQL_TYPE_SHORT | MYSQL_TYPE_INT24 | MYSQL_TYPE_LONG | MYSQL_TYPE_LONGLONG
            | MYSQL_TYPE_YEAR => FieldKind::Long,
            MYSQL_TYPE_FLOAT | MYSQL_TYPE_DOUBLE => FieldKind::Double,
            MYSQL_TYPE_DECIMAL | MYSQL_TYPE_NEWDECIMAL => FieldKind::Decimal,
            MYSQL_TYPE_BIT | MYSQL_TYPE_GEOMETRY => FieldKind::Bytes,
            kind if is_string(kind) && column.character_set() == BINARY_CHARSET_ID => FieldKind::Bytes,
            _ => FieldKind::Text,
        }
    }
}

fn is_string(kind: ColumnType) -> bool {
    use ColumnType::*;
    matches!(
        kind,
        MYSQL_TYPE_STRING
            | MYSQL_TYPE_VAR_STRING
            | MYSQL_TYPE_VARCHAR
            | MYSQL_TYPE_TINY_BLOB
            | MYSQL_TYPE_BLOB
            | MYSQL_TYPE_MEDIUM_BLOB
            | MYSQL_TYPE_LONG_BLOB
    )
}

/// Returns a column's JDBC type number and its type name.
fn jdbc_type(column: &Column) -> (i32, &'static str) {
    use ColumnType::*;
    let binary = column.character_set() == BINARY_CHARSET_ID;
    let field = FieldKind::from_column(column);
    match column.column_type() {
        _ if matches!(field, FieldKind::Boolean) => (-7, "BIT"),
        _ if matches!(field, FieldKind::Year) => (91, "YEAR"),
        MYSQL_TYPE_BIT => (-3, "BIT"),
        MYSQL_TYPE_TINY => (-6, "TINYINT"),
        MYSQL_TYPE_SHORT => (5, "SMALLINT"),
        MYSQL_TYPE_INT24 => (4, "MEDIUMINT"),
        MYSQL_TYPE_LONG => (4, "INT"),
        MYSQL_TYPE_LONGLONG => (-5, "BIGINT"),
        MYSQL_TYPE_YEAR => (5, "YEAR"),
        MYSQL_TYPE_FLOAT => (7, "FLOAT"),
        MYSQL_TYPE_DOUBLE => (8, "DOUBLE"),
        MYSQL_TYPE_DECIMAL | MYSQL_TYPE_NEWDECIMAL => (3, "DECIMAL"),
        MYSQL_TYPE_DATE | MYSQL_TYPE_NEWDATE => (91, "DATE"),
        MYSQL_TYPE_TIME => (92, "TIME"),
        MYSQL_TYPE_DATETIME => (93, "DATETIME"),
        MYSQL_TYPE_TIMESTAMP => (93, "TIMESTAMP"),
        MYSQL_TYPE_JSON => (-1, "JSON"),
        MYSQL_TYPE_GEOMETRY => (-2, "GEOMETRY"),
        MYSQL_TYPE_STRING if binary => (-2, "BINARY"),
        MYSQL_TYPE_STRING => (1, "CHAR"),
        MYSQL_TYPE_VAR_STRING | MYSQL_TYPE_VARCHAR if binary => (-3, "VARBINARY"),
        kind if !is_string(kind) => (12, "VARCHAR"),
        MYSQL_TYPE_VAR_STRING | MYSQL_TYPE_VARCHAR => (12, "VARCHAR"),
        _ if binary => (-4, "BLOB"),
        _ => (-1, "TEXT"),
    }
}

/// Builds a column's entry in `columnMetadata`.
fn column_metadata(column: &Column) -> Value {
    let (number, type_name) = jdbc_type(column);
    let has = |flag| column.flags().contains(flag);
    let is_number =
        matches!(FieldKind::from_column(column), FieldKind::Long | FieldKind::Double | FieldKind::Decimal);
    let signed = is_number && !has(ColumnFlags::UNSIGNED_FLAG);
    let length = column.column_length();
    let precision = match FieldKind::from_column(column) {
        // Precision excludes the sign and the decimal point.
        FieldKind::Long | FieldKind::Decimal => {
            length.saturating_sub(signed.into()).saturating_sub((column.decimals() > 0).into())
        }
        FieldKind::Text if is_string(column.column_type()) => length / MAX_BYTES_PER_CHAR,
        _ => length,
    };
    let label = column.name_str();
    let name = if column.org_name_ref().is_empty() { label.clone() } else { column.org_name_str() };
    json!({
        "name": name,
        "label": label,
        "type": number,
        "typeName": if is_number && !signed { format!("{type_name} UNSIGNED") } else { type_name.to_owned() },
        "precision": precision,
        "scale": if matches!(FieldKind::from_column(column), FieldKind::Decimal) { column.decimals() } else { 0 },
        "nullable": i32::from(!has(ColumnFlags::NOT_NULL_FLAG)),
        "isSigned": signed,
        "isAutoIncrement": has(ColumnFlags::AUTO_INCREMENT_FLAG),
        "isCaseSensitive": is_string(column.column_type()) && has(ColumnFlags::BINARY_FLAG),
        "isCurrency": false,
        "schemaName": "",
        "tableName": column.org_table_str(),
        "arrayBaseColumnType": 0,
    })
}

fn unsupported_result_error(message: &str) -> ApiError {
    ApiError::new("UnsupportedResultException", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format_field(column: &Column, value: &str, options: ResultSetOptions) -> String {
        let (kind, value) = encode_field(column, &Sent::from(value), options);
        format!("{kind} {value}")
    }

    #[test]
    fn field_type_follows_column_type() {
        use ColumnType::*;
        let plain = ResultSetOptions::default();
        let other = ResultSetOptions {
            decimal_return_type: DecimalReturnType::DoubleOrLong,
            long_return_type: LongReturnType::String,
        };
        let of = |kind, length| Column::new(kind).with_column_length(length).with_character_set(45);
        let bytes = of(MYSQL_TYPE_BLOB, 9).with_character_set(BINARY_CHARSET_ID);
        for (column, value, usual, otherwise) in [
            (of(MYSQL_TYPE_LONGLONG, 20), "-5", "longValue -5", "stringValue \"-5\""),
            (
                of(MYSQL_TYPE_LONGLONG, 20),
                "18446744073709551615",
                "stringValue \"18446744073709551615\"",
                "stringValue \"18446744073709551615\"",
            ),
            (of(MYSQL_TYPE_TINY, 1), "1", "booleanValue true", "booleanValue true"),
            (
                of(MYSQL_TYPE_TINY, 1).with_flags(ColumnFlags::UNSIGNED_FLAG),
                "2",
                "longValue 2",
                "stringValue \"2\"",
            ),
            (
                of(MYSQL_TYPE_YEAR, 4).with_flags(ColumnFlags::ZEROFILL_FLAG),
                "2020",
                "stringValue \"2020-01-01\"",
                "stringValue \"2020-01-01\"",
            ),
            (of(MYSQL_TYPE_YEAR, 4), "2020", "longValue 2020", "stringValue \"2020\""),
            (of(MYSQL_TYPE_TINY, 4), "1", "longValue 1", "stringValue \"1\""),
            (of(MYSQL_TYPE_BIT, 1), "\0", "booleanValue false", "booleanValue false"),
            (of(MYSQL_TYPE_DOUBLE, 22), "1.5", "doubleValue 1.5", "doubleValue 1.5"),
            (
                of(MYSQL_TYPE_NEWDECIMAL, 12).with_decimals(2),
                "1.50",
                "stringValue \"1.50\"",
                "doubleValue 1.5",
            ),
            (of(MYSQL_TYPE_NEWDECIMAL, 12), "7", "stringValue \"7\"", "longValue 7"),
            (bytes, "ab", "blobValue \"YWI=\"", "blobValue \"YWI=\""),
            (of(MYSQL_TYPE_BLOB, 9), "ab", "stringValue \"ab\"", "stringValue \"ab\""),
        ] {
            assert_eq!(
                (format_field(&column, value, plain), format_field(&column, value, other)),
                (usual.into(), otherwise.into())
            );
        }
    }

    #[test]
    fn json_rows_keep_column_order_and_reject_duplicate_names() {
        let column = |name: &str| Column::new(ColumnType::MYSQL_TYPE_LONG).with_name(name.as_bytes());
        let (columns, mut text) = ([column("b"), column("a\"")], String::new());
        for _ in 0..2 {
            let fields = [("longValue", json!(1)), ("isNull", json!(true))];
            append_json_row(&mut text, &columns, fields.into_iter()).expect("they differ");
        }
        assert_eq!(text, r#"{"b":1,"a\"":null},{"b":1,"a\"":null}"#);
        let same = append_json_row(&mut String::new(), &[column("a"), column("a")], std::iter::empty());
        assert_eq!(same.expect_err("equal names").code, "UnsupportedResultException");
    }
}
