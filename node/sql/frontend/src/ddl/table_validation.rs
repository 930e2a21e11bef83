//! Validates a table definition as a whole. As in MySQL, errors are reported when the table is created, not
//! on the first insert.

use std::sync::Arc;

use node_sql_parser::ast::ExprKind;
use node_sql_parser::functions::AggregateOrWindowKind;
use node_sql_parser::parse_expression_text;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{CheckConstraint, ColumnDef, ColumnDefault};
use node_sql_types::types::{ColumnType, LobKind};
use node_tables::definition::TableDef;

use crate::expression::functions::{CallSignature, is_boolean_expr};
use crate::scope::qualified_name;
use crate::{TranslateContext, translate_row_expression};

/// The maximum row size, excluding the contents of TEXT and BLOB columns.
const ROW_BYTES_MAX: usize = 65_535;
const COLUMN_COMMENT_MAX: usize = 1024;
const TABLE_COMMENT_MAX: usize = 2048;

/// The generated column, default or CHECK constraint that an expression belongs to. The owner determines
/// which errors are reported.
enum DdlExpressionContext<'d> {
    Generated(&'d str),
    Default(&'d str),
    Check(&'d str),
}

impl DdlExpressionContext<'_> {
    /// Returns the error for a subquery or stored function in the expression.
    fn disallowed_function_error(&self) -> SqlError {
        match self {
            Self::Generated(column) => SqlError::generated_column_function_is_not_allowed(column),
            Self::Default(column) => SqlError::default_val_generated_function_is_not_allowed(column),
            Self::Check(check) => SqlError::check_constraint_function_is_not_allowed(check),
        }
    }
    fn check_volatile_function(&self, function: &str) -> SqlResult<()> {
        Err(match self {
            Self::Generated(column) => {
                SqlError::generated_column_named_function_is_not_allowed(column, function)
            }
            // A column's DEFAULT expression may call non-deterministic functions.
            Self::Default(_) => return Ok(()),
            Self::Check(check) => SqlError::check_constraint_named_function_is_not_allowed(check, function),
        })
    }
    fn variable_error(&self) -> SqlError {
        match self {
            Self::Generated(column) | Self::Default(column) => {
                SqlError::default_val_generated_variables(column)
            }
            Self::Check(check) => SqlError::check_constraint_variables(check),
        }
    }
    fn auto_increment_error(&self) -> SqlError {
        match self {
            Self::Generated(column) => SqlError::generated_column_ref_auto_inc(column),
            Self::Default(column) => SqlError::default_val_generated_ref_auto_inc(column),
            Self::Check(check) => SqlError::check_constraint_refers_auto_increment_column(check),
        }
    }
    fn unknown_column_error(&self, column: &str) -> SqlError {
        match self {
            Self::Generated(_) => SqlError::unknown_column(column, "generated column function"),
            Self::Default(_) => SqlError::unknown_column(column, "default value expression"),
            Self::Check(check) => SqlError::check_constraint_refers_unknown_column(check, column),
        }
    }
}

pub fn check_table_definition(table: &TableDef, ctx: &TranslateContext<'_>) -> SqlResult<()> {
    if table.columns.iter().all(|column| column.invisible) {
        return Err(SqlError::table_must_have_a_visible_column());
    }
    check_comment_lengths(table)?;
    let table = Arc::new(table.clone());
    for (position, column) in
        table.columns.iter().enumerate().filter(|(_, column)| column.functional_index_expression().is_none())
    {
        if let Some(generated) = &column.generated {
            if let ExprKind::Row(_) = parse_expression_text(&generated.expression)?.kind {
                return Err(SqlError::generated_column_row_value(&column.name));
            }
            check_depends_only_on_row(
                &generated.expression,
                &table,
                position,
                &DdlExpressionContext::Generated(&column.name),
            )?;
            reject_tables_and_stored_calls(
                &generated.expression,
                &table,
                ctx,
                &DdlExpressionContext::Generated(&column.name),
            )?;
        }
        if let Some(ColumnDefault::Expression(expression)) = &column.default {
            check_depends_only_on_row(
                expression,
                &table,
                position,
                &DdlExpressionContext::Default(&column.name),
            )?;
            reject_tables_and_stored_calls(
                expression,
                &table,
                ctx,
                &DdlExpressionContext::Default(&column.name),
            )?;
        }
    }
    for CheckConstraint { name, expression, .. } in &table.checks {
        check_depends_only_on_row(expression, &table, 0, &DdlExpressionContext::Check(name))?;
        if !is_boolean_expr(&parse_expression_text(expression)?) {
            return Err(SqlError::non_boolean_expr_for_check_constraint(name));
        }
        reject_tables_and_stored_calls(expression, &table, ctx, &DdlExpressionContext::Check(name))?;
    }
    Ok(())
}

/// Rejects an expression that reads a table or calls a stored function, because it would run with the
/// privileges of each user who writes a row.
fn reject_tables_and_stored_calls(
    text: &str,
    table: &Arc<TableDef>,
    ctx: &TranslateContext<'_>,
    owner: &DdlExpressionContext<'_>,
) -> SqlResult<()> {
    let query = translate_row_expression(text, table, ctx)?;
    if query.calls_stored_functions || !query.tables.is_empty() {
        Err(owner.disallowed_function_error())
    } else {
        Ok(())
    }
}

fn check_comment_lengths(table: &TableDef) -> SqlResult<()> {
    if table.comment.chars().count() > TABLE_COMMENT_MAX {
        return Err(SqlError::too_long_table_comment(&table.name, TABLE_COMMENT_MAX));
    }
    if let Some(column) = table.columns.iter().find(|c| c.comment.chars().count() > COLUMN_COMMENT_MAX) {
        return Err(SqlError::too_long_field_comment(&column.name, COLUMN_COMMENT_MAX));
    }
    Ok(())
}

/// Rejects a table whose rows can exceed MySQL's size limit.
pub fn check_row_size(table: &TableDef) -> SqlResult<()> {
    let bytes = |ty: &ColumnType| match ty {
        // A short VARCHAR has a one-byte length prefix.
        ColumnType::VarChar { .. } | ColumnType::VarBinary(_) => {
            let bytes = ty.key_bytes();
            if bytes <= 257 { bytes - 1 } else { bytes }
        }
        ColumnType::Text { kind, .. } | ColumnType::Blob(kind) => match kind {
            LobKind::Tiny => 9,
            LobKind::Normal => 10,
            LobKind::Medium => 11,
            LobKind::Long => 12,
        },
        ColumnType::Json | ColumnType::Geometry { .. } => 12,
        ty => ty.key_bytes(),
    };
    let nullable = table.columns.iter().filter(|column| column.nullable).count();
    let row: usize = table.columns.iter().map(|column| bytes(&column.ty)).sum();
    if row + nullable.div_ceil(8) > ROW_BYTES_MAX {
        return Err(SqlError::too_big_rowsize(ROW_BYTES_MAX));
    }
    Ok(())
}

/// Rejects an expression that is not a deterministic function of the row. It must not use subqueries,
/// aggregates, variables, columns of other tables, or columns that are computed after the column at
/// `position`.
fn check_depends_only_on_row(
    expression: &str,
    table: &TableDef,
    position: usize,
    owner: &DdlExpressionContext<'_>,
) -> SqlResult<()> {
    parse_expression_text(expression)?.subexpressions().into_iter().try_for_each(|part| match &part.kind {
        _ if part.subquery().is_some() => Err(owner.disallowed_function_error()),
        ExprKind::UserVar(_) | ExprKind::SysVar(..) | ExprKind::Assign(..) => Err(owner.variable_error()),
        ExprKind::Function(call) if AggregateOrWindowKind::by_name(&call.name).is_some() => {
            Err(SqlError::misused_aggregate())
        }
        ExprKind::Function(call) if call.database.is_some() => Err(owner.disallowed_function_error()),
        ExprKind::Function(call) if call.is_refused_in_tables() => owner.check_volatile_function(&call.name),
        ExprKind::Column { qualifier, name } => match table.column(name) {
            // An existing table may have been renamed.
            Some(read)
                if table.id != 0
                    || qualifier.last().is_none_or(|qualifier_table| *qualifier_table == table.name) =>
            {
                check_column_computed_earlier(&table.columns[read], read < position, owner)
            }
            _ => Err(owner.unknown_column_error(&qualified_name(qualifier, name))),
        },
        _ => Ok(()),
    })
}

/// Checks that a column used by a generated column or default expression is computed before that expression.
/// Columns are computed in order, and the AUTO_INCREMENT value is generated last.
fn check_column_computed_earlier(
    read: &ColumnDef,
    is_before: bool,
    owner: &DdlExpressionContext<'_>,
) -> SqlResult<()> {
    let computed = read.generated.is_some();
    match owner {
        _ if read.auto_increment => Err(owner.auto_increment_error()),
        _ if is_before => Ok(()),
        DdlExpressionContext::Generated(_) if computed => Err(SqlError::generated_column_non_prior()),
        DdlExpressionContext::Default(column) if computed || crate::default_expression(read).is_some() => {
            Err(SqlError::default_val_generated_non_prior(column))
        }
        _ => Ok(()),
    }
}

/// Names unnamed CHECK constraints as MySQL does (`t_chk_1`, …), continuing after the highest number among
/// the first `existing_count` constraints.
pub fn name_check_constraints(table: &mut TableDef, existing_count: usize) -> SqlResult<()> {
    let prefix = format!("{}_chk_", table.name);
    let number = |check: &CheckConstraint| check.name.strip_prefix(&prefix)?.parse::<u32>().ok();
    let mut last = table.checks[..existing_count].iter().filter_map(number).max().unwrap_or(0);
    for check in table.checks[existing_count..].iter_mut().filter(|check| check.name.is_empty()) {
        last += 1;
        check.name = format!("{prefix}{last}");
    }
    for (position, CheckConstraint { name, .. }) in table.checks.iter().enumerate() {
        if table.checks[..position].iter().any(|other| other.name.eq_ignore_ascii_case(name)) {
            return Err(SqlError::check_constraint_dup_name(name));
        }
    }
    Ok(())
}

pub fn check_auto_increment(table: &TableDef) -> SqlResult<()> {
    let auto_increment_columns: Vec<usize> =
        (0..table.columns.len()).filter(|n| table.columns[*n].auto_increment).collect();
    let keyed =
        auto_increment_columns.iter().all(|n| table.indexes.iter().any(|i| i.columns.first() == Some(n)));
    if auto_increment_columns.len() > 1 || !keyed {
        return Err(SqlError::wrong_auto_key());
    }
    Ok(())
}
