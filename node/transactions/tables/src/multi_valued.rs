//! The entries of multi-valued indexes: `KEY ((CAST(… AS type ARRAY)))`.
//!
//! The index's hidden column holds the JSON array. A row has one index entry for each distinct element.

use node_error_codes::{
    ER_DATA_TOO_LONG, ER_FUNCTIONAL_INDEX_DATA_IS_TOO_LONG, ER_INVALID_JSON_VALUE_FOR_FUNC_INDEX,
    ER_WARN_DATA_OUT_OF_RANGE, ER_WARN_DATA_OUT_OF_RANGE_FUNCTIONAL_INDEX, ER_WRONG_MVI_VALUE,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::{Json, JsonNumber};
use node_sql_types::schema::ColumnDef;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::{ColumnType, Value};
use node_store_api::keys::index_prefix;
use node_store_api::row_store::Key;

use crate::column_conversion::ColumnConverter;
use crate::definition::{IndexDef, TableDef};
use crate::encoding::{IndexEntry, finish_index_entry, push_key};

/// Returns the type in which the elements of `CAST(… AS ty ARRAY)` are compared.
///
/// # Errors
///
/// Error 1235 for a type that MySQL cannot index in this way.
pub fn element_type(ty: &ColumnType) -> SqlResult<ColumnType> {
    let unsupported = |name: &str| Err(SqlError::unsupported(format!("CAST-ing data to array of {name}")));
    match ty {
        ColumnType::Json => unsupported("JSON"),
        ColumnType::Year => unsupported("YEAR"),
        ColumnType::Double { .. } => unsupported("DOUBLE"),
        ColumnType::Float { .. } => unsupported("FLOAT"),
        ColumnType::Binary(length) => Ok(ColumnType::VarBinary(*length)),
        // Trailing spaces are significant.
        &ColumnType::Char { length, collation } => Ok(ColumnType::VarChar { length, collation }),
        other => Ok(other.clone()),
    }
}

/// Returns a row's entries, sorted by key.
///
/// # Errors
///
/// Fails if an element cannot be converted to the indexed type.
pub fn entries(
    table: &TableDef,
    index: &IndexDef,
    row: &[Value],
    row_key: &Key,
) -> SqlResult<Vec<IndexEntry>> {
    let mut keys = vec![index_prefix(table.id, index.id)];
    let mut has_null = false;
    for (part, &ordinal) in index.columns.iter().enumerate() {
        let (column, value) = (&table.columns[ordinal], &row[ordinal]);
        let Some(ty) = &column.array_element else {
            has_null |= value.is_null();
            let prefix = index.prefixes.get(part).copied().flatten();
            keys.iter_mut().for_each(|key| push_key(value, &column.ty, prefix, key));
            continue;
        };
        let parts = element_keys(elements(value, &index.name)?, ty, &index.name)?;
        keys = keys.iter().flat_map(|key| parts.iter().map(|part| [&key[..], part].concat())).collect();
    }
    keys.sort_unstable();
    keys.dedup();
    let unique = index.unique && !has_null;
    let mut entries: Vec<_> = keys.into_iter().map(|key| finish_index_entry(key, unique, row_key)).collect();
    entries.sort_unstable_by(|a, b| a.key.cmp(&b.key));
    Ok(entries)
}

/// Returns the sorted key parts of all elements that equal an element of `candidates`, or `None` if the index cannot
/// tell which rows match.
pub fn search_keys(candidates: &Value, ty: &ColumnType) -> Option<Vec<Vec<u8>>> {
    let elements = elements(candidates, "").ok()?;
    // Equal numbers, such as 1 and 1.0, can differ as text or after rounding.
    let has_one_key = |element: &Json| match (element, ty) {
        (Json::Numeric(number), ColumnType::Int { .. }) => number.as_f64().fract() == 0.0,
        (Json::Numeric(_), _) => matches!(ty, ColumnType::Decimal { .. }),
        _ => true,
    };
    // Every array contains the empty array.
    if elements.is_empty() && !candidates.is_null() || !elements.iter().all(has_one_key) {
        return None;
    }
    let mut keys = element_keys(elements, ty, "").ok()?;
    keys.sort_unstable();
    keys.dedup();
    Some(keys)
}

/// Returns the elements of a JSON array. A scalar counts as an array of one element.
fn elements(array: &Value, index: &str) -> SqlResult<Vec<Json>> {
    if array.is_null() {
        return Ok(Vec::new());
    }
    Ok(match Json::parse_internal(&array.text()).map_err(|_| invalid_value_error(index))? {
        Json::Array(elements) => elements,
        Json::Object(_) => return Err(SqlError::unsupported("CAST-ing JSON OBJECT type to array")),
        scalar => vec![scalar],
    })
}

/// Encodes each element as a key part.
fn element_keys(elements: Vec<Json>, ty: &ColumnType, index: &str) -> SqlResult<Vec<Vec<u8>>> {
    let column = ColumnDef::new(index, ty.clone());
    let encode = |element| {
        let (value, mut key) = (convert_element(element, &column, index)?, Vec::new());
        // Strings are compared by their bytes, whatever the collation of the connection.
        let key_type = if ty.collation().is_some() { &ColumnType::VarBinary(0) } else { ty };
        push_key(&value, key_type, None, &mut key);
        Ok(key)
    };
    elements.into_iter().map(encode).collect()
}

fn convert_element(element: Json, column: &ColumnDef, index: &str) -> SqlResult<Value> {
    let value = match element {
        Json::Null => return Err(invalid_value_error(index)),
        Json::Array(_) | Json::Object(_) => {
            let text =
                format!("Cannot store an array or an object in a scalar key part of the index '{index}'.");
            return Err(SqlError::new(ER_WRONG_MVI_VALUE, text));
        }
        Json::Bool(value) => Value::from(value),
        Json::String(text) => Value::Text(text),
        Json::Numeric(JsonNumber::Double(value)) => Value::Double(value),
        number @ Json::Numeric(_) => Value::Text(number.to_string()),
    };
    // The conversion must not depend on the session, because deleting the row must produce the same keys.
    let mut converter = ColumnConverter {
        strict: true,
        row: 1,
        zone: SqlTimeZone::UTC,
        zero_dates: AllowedZeroDates::from_sql_mode(SqlMode::default()),
        warn: &mut |_, _| {},
    };
    converter.convert(value, column).map_err(|error| match error.code {
        ER_WARN_DATA_OUT_OF_RANGE => SqlError::new(
            ER_WARN_DATA_OUT_OF_RANGE_FUNCTIONAL_INDEX,
            format!("Value is out of range for functional index '{index}' at row 1"),
        ),
        ER_DATA_TOO_LONG => SqlError::new(
            ER_FUNCTIONAL_INDEX_DATA_IS_TOO_LONG,
            format!("Data too long for functional index '{index}'."),
        ),
        _ => invalid_value_error(index),
    })
}

fn invalid_value_error(index: &str) -> SqlError {
    SqlError::new(
        ER_INVALID_JSON_VALUE_FOR_FUNC_INDEX,
        format!("Invalid JSON value for CAST for functional index '{index}'."),
    )
}
