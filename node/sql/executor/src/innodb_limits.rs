//! InnoDB's limits on tables and rows. Borealis could store more, but production would not.

use node_error_codes::{ER_TOO_BIG_ROWSIZE, ER_TOO_MANY_FIELDS, ER_TOO_MANY_KEYS};
use node_sql_types::charset::Charset;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::{ColumnType, Value};
use node_tables::definition::TableDef;

/// InnoDB needs room for two records on a page.
const RECORD_BYTES_LIMIT: usize = 8126;
/// A longer value can be moved out of its record, which then holds a pointer and a length.
const INLINE_BYTES_MAX: usize = 40;
const POINTER_BYTES: usize = 22;
/// The COMPACT and REDUNDANT formats keep this much of a long value in its record.
const PREFIX_BYTES: usize = 768;
const COLUMNS_MAX: usize = 1017;
const INDEXES_MAX: usize = 64;
/// The warning that replaces error 1118 without `innodb_strict_mode`.
pub(crate) const RECORD_TOO_LARGE_WARNING: u16 = 139;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowFormat {
    Dynamic,
    Compact,
    Redundant,
    Compressed,
}

impl RowFormat {
    pub(crate) fn of(table: &TableDef) -> Self {
        match table.options.iter().find(|(name, _)| name == "ROW_FORMAT").map(|(_, value)| &**value) {
            Some("COMPACT") => Self::Compact,
            Some("REDUNDANT") => Self::Redundant,
            Some("COMPRESSED") => Self::Compressed,
            _ => Self::Dynamic,
        }
    }

    fn keeps_prefixes(self) -> bool {
        matches!(self, Self::Compact | Self::Redundant)
    }
}

pub(crate) fn check_counts(table: &TableDef) -> SqlResult<()> {
    if table.columns.len() > COLUMNS_MAX {
        return Err(SqlError::new(ER_TOO_MANY_FIELDS, "Too many columns"));
    }
    if table.indexes.len() > INDEXES_MAX {
        return Err(SqlError::new(
            ER_TOO_MANY_KEYS,
            format!("Too many keys specified; max {INDEXES_MAX} keys allowed"),
        ));
    }
    Ok(())
}

/// Fails with 1118 if a row of the table may not fit in a record.
pub(crate) fn check_record_size(table: &TableDef, format: RowFormat) -> SqlResult<()> {
    let inline_bytes_max = if format.keeps_prefixes() { PREFIX_BYTES + 20 } else { INLINE_BYTES_MAX };
    check_record(table, format, |_, column| {
        fixed_bytes(&column.ty).unwrap_or_else(|| {
            let bytes = if column.ty.is_lob() {
                inline_bytes_max
            } else {
                max_bytes(&column.ty).min(inline_bytes_max)
            };
            // The REDUNDANT format has the lengths in its header.
            bytes + if format == RowFormat::Redundant { 0 } else { 1 + usize::from(bytes > 255) }
        })
    })
}

/// Fails with 1118 if the row does not fit in a record of the DYNAMIC format.
pub(crate) fn check_row(table: &TableDef, row: &[Value]) -> SqlResult<()> {
    let field_bytes = |position: usize, ty: &ColumnType, length: usize| {
        let is_long_type = max_bytes(ty) > 255;
        let is_in_key = || table.primary().is_some_and(|key| key.columns.contains(&position));
        fixed_bytes(ty).unwrap_or_else(|| match is_long_type && length > INLINE_BYTES_MAX && !is_in_key() {
            true => POINTER_BYTES,
            false => length + 1 + usize::from(is_long_type && length > 127),
        })
    };
    // Few tables are wide enough to need a look at the values.
    let largest = |position, column: &ColumnDef| {
        field_bytes(position, &column.ty, max_bytes(&column.ty)).max(INLINE_BYTES_MAX + 1)
    };
    check_record(table, RowFormat::Dynamic, largest).or_else(|_| {
        check_record(table, RowFormat::Dynamic, |position, column| match &row[position] {
            Value::Null => 0,
            value => field_bytes(position, &column.ty, value_bytes(&column.ty, value)),
        })
    })
}

fn check_record(
    table: &TableDef,
    format: RowFormat,
    field_bytes: impl Fn(usize, &ColumnDef) -> usize,
) -> SqlResult<()> {
    let stored = || table.columns.iter().enumerate().filter(|(_, column)| !column.is_virtual());
    // The record header, the transaction ID and the undo pointer.
    let compact_header = 18 + stored().filter(|(_, column)| column.nullable).count().div_ceil(8);
    let (header, limit) = match format {
        RowFormat::Dynamic | RowFormat::Compact => (compact_header, RECORD_BYTES_LIMIT),
        RowFormat::Redundant => (23 + 2 * stored().count(), RECORD_BYTES_LIMIT - 3),
        RowFormat::Compressed => (compact_header + 60 + 2 * stored().count(), RECORD_BYTES_LIMIT),
    };
    let row_id = if table.primary().is_none() { 6 } else { 0 };
    let document_id = if table.indexes.iter().any(|index| index.fulltext) { 8 } else { 0 };
    let fields: usize = stored().map(|(position, column)| field_bytes(position, column)).sum();
    if header + row_id + document_id + fields < limit {
        return Ok(());
    }
    let (advice, prefix) = match format.keeps_prefixes() {
        true => (" or using ROW_FORMAT=DYNAMIC or ROW_FORMAT=COMPRESSED", PREFIX_BYTES),
        false => ("", 0),
    };
    let text = format!(
        "Row size too large (> {limit}). Changing some columns to TEXT or BLOB{advice} may help. In current row format, BLOB prefix of {prefix} bytes is stored inline."
    );
    Err(SqlError::new(ER_TOO_BIG_ROWSIZE, text))
}

/// Returns `None` for UTF-8 and for types without a character set.
pub(crate) fn charset(ty: &ColumnType) -> Option<Charset> {
    Charset::by_name(ty.collation()?.info().charset)
}

/// Returns the size of a type that InnoDB stores without a length.
fn fixed_bytes(ty: &ColumnType) -> Option<usize> {
    match ty {
        ColumnType::Char { collation, .. } => {
            let is_fixed_width =
                collation.max_char_bytes() == 1 || matches!(collation.info().charset, "ucs2" | "utf32");
            Some(ty.key_bytes()).filter(|bytes| is_fixed_width && *bytes < 768)
        }
        ColumnType::VarChar { .. } | ColumnType::VarBinary(_) => None,
        ColumnType::Set { .. } if ty.key_bytes() > 4 => Some(8),
        _ => (!ty.is_lob()).then(|| ty.key_bytes()),
    }
}

/// Returns the most bytes that a value has, or that a key has of a TEXT or BLOB value.
fn max_bytes(ty: &ColumnType) -> usize {
    let has_length = matches!(ty, ColumnType::VarChar { .. } | ColumnType::VarBinary(_));
    ty.key_bytes() - if has_length { 2 } else { 0 }
}

fn value_bytes(ty: &ColumnType, value: &Value) -> usize {
    let bytes = match (value, charset(ty)) {
        (Value::Text(text), Some(charset)) => charset.encode(text).len(),
        (Value::Text(text), None) => text.len(),
        (Value::Bytes(bytes), _) => bytes.len(),
        _ => 0,
    };
    match ty {
        // CHAR is padded to at least one byte for each character.
        ColumnType::Char { length, .. } => bytes.max(*length as usize),
        _ => bytes,
    }
}
