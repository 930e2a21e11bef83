//! Refuses the tables that Borealis could store, but that would stop a MySQL replica.

use node_error_codes::{ER_DEFAULT_VAL_GENERATED_NAMED_FUNCTION_IS_NOT_ALLOWED, ER_INVALID_USE_OF_NULL};
use node_sql_frontend::CallSignature;
use node_sql_functions::Property;
use node_sql_parser::ast::AlterAction;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::ColumnType;
use node_store_api::keys::{ROW_INDEX, index_range};
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::definition::TableDef;

use super::definition_change::{DefinitionChange, find_call};
use crate::innodb_limits::{RowFormat, charset, check_record_size};

pub(super) fn check_definition(
    change: &DefinitionChange,
    actions: &[AlterAction],
    txn: &mut dyn StoreTxn,
) -> SqlResult<()> {
    // A replica cannot have a table that was already beyond InnoDB's limits.
    if change.old.as_deref().is_none_or(|old| check_innodb_limits(old).is_ok()) {
        check_innodb_limits(&change.new)?;
    }
    if let Some(name) = find_call(change.new_defaults(), |call| call.has(Property::NotInDefaults))? {
        let text = format!("A default value expression cannot call {name}() while the binary log is on");
        return Err(SqlError::new(ER_DEFAULT_VAL_GENERATED_NAMED_FUNCTION_IS_NOT_ALLOWED, text));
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
        return Err(SqlError::new(ER_INVALID_USE_OF_NULL, "Invalid use of NULL value"));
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

fn is_geometry(column: &ColumnDef) -> bool {
    matches!(column.ty, ColumnType::Geometry { .. })
}

fn check_innodb_limits(table: &TableDef) -> SqlResult<()> {
    if table.partitioning.is_some()
        && (table.indexes.iter().any(|index| index.fulltext) || table.columns.iter().any(is_geometry))
    {
        let what = "a partitioned table with a FULLTEXT index or a spatial column while the binary log is on";
        return Err(SqlError::unsupported(what));
    }
    // The log has neither the row format nor `innodb_strict_mode`.
    check_record_size(table, RowFormat::Dynamic)
}
