//! Refuses the tables and rows that Borealis could store, but that would stop a MySQL replica.

use node_sql_frontend::CallSignature;
use node_sql_functions::Property;
use node_sql_parser::ast::AlterAction;
use node_sql_parser::referenced_column_names;
use node_sql_types::charset::Charset;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, ColumnDefault, ForeignKey};
use node_sql_types::types::{ColumnType, Value};
use node_store_api::keys::{ROW_INDEX, index_range};
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::definition::TableDef;

use super::definition_change::{DefinitionChange, find_call};

/// InnoDB needs room for two records on a page.
const RECORD_BYTES_LIMIT: usize = 8126;
/// A longer value can be moved out of its record, which then holds a pointer and a length.
const INLINE_BYTES_MAX: usize = 40;
const POINTER_BYTES: usize = 22;
const COLUMNS_MAX: usize = 1017;
const INDEXES_MAX: usize = 64;

pub(super) fn check_definition(
    change: &DefinitionChange,
    actions: &[AlterAction],
    txn: &mut dyn StoreTxn,
) -> SqlResult<()> {
    // A replica cannot have a table that was already beyond InnoDB's limits.
    if change.old.as_deref().is_none_or(|old| check_innodb_limits(old).is_ok()) {
        check_innodb_limits(&change.new)?;
    }
    if change.old.as_deref().is_none_or(|old| check_referential_actions(old).is_ok()) {
        check_referential_actions(&change.new)?;
    }
    if let Some(name) = find_call(change.new_defaults(), |call| call.has(Property::NotInDefaults))? {
        let text = format!("A default value expression cannot call {name}() while the binary log is on");
        return Err(SqlError::new(3770, text));
    }
    let defaults = actions.iter().filter_map(|action| match action {
        AlterAction::AddColumn(column, _) | AlterAction::ModifyColumn { column, .. } => {
            column.default.as_ref()
        }
        AlterAction::SetDefault { default, .. } => default.as_ref(),
        _ => None,
    });
    let expressions = defaults.filter_map(|default| match default {
        ColumnDefault::Expression(text) => Some(text.as_str()),
        _ => None,
    });
    let adds_column = actions.iter().any(|action| matches!(action, AlterAction::AddColumn(..)));
    if adds_column && find_call(expressions, |call| call.has(Property::UnsafeForReplicas))?.is_some() {
        return Err(SqlError::binlog_unsafe_system_function());
    }
    // MySQL has no implicit default for the existing rows.
    let adds_required_geometry = actions.iter().any(|action| {
        matches!(action, AlterAction::AddColumn(column, _)
            if is_geometry(column) && !column.nullable && column.default.is_none() && column.generated.is_none())
    });
    let rows = index_range(change.new.id, ROW_INDEX);
    if adds_required_geometry && !txn.scan(&rows, false, 1, ReadMode::Latest)?.is_empty() {
        return Err(SqlError::new(1138, "Invalid use of NULL value"));
    }
    Ok(())
}

/// MySQL allows no CHECK constraint on a column that a foreign key's action assigns to.
fn check_referential_actions(table: &TableDef) -> SqlResult<()> {
    let assigns =
        |key: &&ForeignKey| key.on_delete == "SET NULL" || ["SET NULL", "CASCADE"].contains(&&*key.on_update);
    for key in table.foreign_keys.iter().filter(assigns) {
        for check in &table.checks {
            let used = referenced_column_names(&check.expression)?;
            if let Some(column) =
                key.columns.iter().find(|own| used.iter().any(|name| name.eq_ignore_ascii_case(own)))
            {
                let text = format!(
                    "Column '{column}' cannot be used in a check constraint '{}': needed in a foreign key constraint '{}' referential action.",
                    check.name, key.name
                );
                return Err(SqlError::new(3823, text));
            }
        }
    }
    Ok(())
}

/// Refuses CONVERT TO CHARACTER SET if it changes the bytes of ENUM or SET members, which MySQL leaves as they are.
pub(super) fn check_charset_conversion(change: &DefinitionChange) -> SqlResult<()> {
    for (before, column) in change.columns() {
        let (Some(before), ColumnType::Enum { labels, .. } | ColumnType::Set { labels, .. }) =
            (before, &column.ty)
        else {
            continue;
        };
        if charset(&before.ty) != charset(&column.ty) && !labels.iter().all(|label| label.is_ascii()) {
            let what =
                format!("converting the non-ASCII members of '{}' while the binary log is on", column.name);
            return Err(SqlError::unsupported(what));
        }
    }
    Ok(())
}

/// Returns `None` for UTF-8 and for types without a character set.
fn charset(ty: &ColumnType) -> Option<Charset> {
    Charset::by_name(ty.collation()?.info().charset)
}

fn is_geometry(column: &ColumnDef) -> bool {
    matches!(column.ty, ColumnType::Geometry { .. })
}

fn check_innodb_limits(table: &TableDef) -> SqlResult<()> {
    if table.columns.len() > COLUMNS_MAX {
        return Err(SqlError::new(1117, "Too many columns"));
    }
    if table.indexes.len() > INDEXES_MAX {
        return Err(SqlError::new(1069, format!("Too many keys specified; max {INDEXES_MAX} keys allowed")));
    }
    if table.partitioning.is_some()
        && (table.indexes.iter().any(|index| index.fulltext) || table.columns.iter().any(is_geometry))
    {
        let what = "a partitioned table with a FULLTEXT index or a spatial column while the binary log is on";
        return Err(SqlError::unsupported(what));
    }
    check_record(table, |_, column| {
        fixed_bytes(&column.ty).unwrap_or_else(|| max_bytes(&column.ty).min(INLINE_BYTES_MAX) + 1)
    })
}

/// Fails with 1118 if the row does not fit in a record of the DYNAMIC format.
pub(super) fn check_row(table: &TableDef, row: &[Value]) -> SqlResult<()> {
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
    check_record(table, largest).or_else(|_| {
        check_record(table, |position, column| match &row[position] {
            Value::Null => 0,
            value => field_bytes(position, &column.ty, value_bytes(&column.ty, value)),
        })
    })
}

fn check_record(table: &TableDef, field_bytes: impl Fn(usize, &ColumnDef) -> usize) -> SqlResult<()> {
    let stored = || table.columns.iter().enumerate().filter(|(_, column)| !column.is_virtual());
    // The record header, the transaction ID and the undo pointer.
    let header = 18 + stored().filter(|(_, column)| column.nullable).count().div_ceil(8);
    let row_id = if table.primary().is_none() { 6 } else { 0 };
    let document_id = if table.indexes.iter().any(|index| index.fulltext) { 8 } else { 0 };
    let fields: usize = stored().map(|(position, column)| field_bytes(position, column)).sum();
    if header + row_id + document_id + fields < RECORD_BYTES_LIMIT {
        return Ok(());
    }
    let text = format!(
        "Row size too large (> {RECORD_BYTES_LIMIT}) for table '{}' while the binary log is on. Changing some columns to TEXT or BLOB may help.",
        table.name
    );
    Err(SqlError::new(1118, text))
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
