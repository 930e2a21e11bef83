//! What a table's definition may be as a whole: MySQL says so when it is made, not with the first row.

use std::sync::Arc;

use node_sql_catalog::catalog::{Check, ColumnDef, Default, TableDef};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, LobKind};

use super::aggregates::Grouping;
use super::ast::{Expr, ExprKind};
use super::functions::{gives_truth, is_changing};
use super::scope::full_name;
use super::{TranslateContext, parse_expression_text, translate_on_row};

/// The longest row, large texts not counted.
const ROW_BYTES_MAX: usize = 65_535;
const COLUMN_COMMENT_MAX: usize = 1024;
const TABLE_COMMENT_MAX: usize = 2048;

/// What an expression of a definition belongs to, and what errors say of it.
enum Owner<'d> {
    Generated(&'d str),
    Default(&'d str),
    Check(&'d str),
}

impl Owner<'_> {
    /// Subqueries and the like.
    fn disallowed(&self) -> SqlError {
        match self {
            Self::Generated(column) => SqlError::generated_column_function_is_not_allowed(column),
            Self::Default(column) => SqlError::default_val_generated_function_is_not_allowed(column),
            Self::Check(check) => SqlError::check_constraint_function_is_not_allowed(check),
        }
    }
    fn changing(&self, function: &str) -> SqlResult<()> {
        Err(match self {
            Self::Generated(column) => {
                SqlError::generated_column_named_function_is_not_allowed(column, function)
            }
            // A default may be another one each time.
            Self::Default(_) => return Ok(()),
            Self::Check(check) => SqlError::check_constraint_named_function_is_not_allowed(check, function),
        })
    }
    fn variable(&self) -> SqlError {
        match self {
            Self::Generated(column) | Self::Default(column) => {
                SqlError::default_val_generated_variables(column)
            }
            Self::Check(check) => SqlError::check_constraint_variables(check),
        }
    }
    fn automatic(&self) -> SqlError {
        match self {
            Self::Generated(column) => SqlError::generated_column_ref_auto_inc(column),
            Self::Default(column) => SqlError::default_val_generated_ref_auto_inc(column),
            Self::Check(check) => SqlError::check_constraint_refers_auto_increment_column(check),
        }
    }
    fn unknown(&self, column: &str) -> SqlError {
        match self {
            Self::Generated(_) => SqlError::unknown_column(column, "generated column function"),
            Self::Default(_) => SqlError::unknown_column(column, "default value expression"),
            Self::Check(check) => SqlError::check_constraint_refers_unknown_column(check, column),
        }
    }
}

pub fn check_definition(table: &TableDef, ctx: &TranslateContext<'_>) -> SqlResult<()> {
    if table.columns.iter().all(|column| column.invisible) {
        return Err(SqlError::table_must_have_a_visible_column());
    }
    check_sizes(table)?;
    let table = Arc::new(table.clone());
    for (place, column) in table.columns.iter().enumerate().filter(|(_, column)| column.of_index().is_none())
    {
        if let Some(generated) = &column.generated {
            if let ExprKind::Row(_) = parse_expression_text(&generated.expression)?.kind {
                return Err(SqlError::generated_column_row_value(&column.name));
            }
            of_one_row(&generated.expression, &table, place, &Owner::Generated(&column.name))?;
            self_contained(&generated.expression, &table, ctx, &Owner::Generated(&column.name))?;
        }
        if let Some(Default::Expression(expression)) = &column.default {
            of_one_row(expression, &table, place, &Owner::Default(&column.name))?;
            self_contained(expression, &table, ctx, &Owner::Default(&column.name))?;
        }
    }
    for Check { name, expression, .. } in &table.checks {
        of_one_row(expression, &table, 0, &Owner::Check(name))?;
        if !is_truth(&parse_expression_text(expression)?) {
            return Err(SqlError::non_boolean_expr_for_check_constraint(name));
        }
        self_contained(expression, &table, ctx, &Owner::Check(name))?;
    }
    Ok(())
}

/// Refuses an expression that reads a table or calls a stored function: it would use the privileges of each writer.
fn self_contained(
    text: &str,
    table: &Arc<TableDef>,
    ctx: &TranslateContext<'_>,
    owner: &Owner<'_>,
) -> SqlResult<()> {
    let query = translate_on_row(text, table, ctx)?;
    if query.calls || !query.tables.is_empty() { Err(owner.disallowed()) } else { Ok(()) }
}

/// Refuses what is longer than MySQL has room for.
fn check_sizes(table: &TableDef) -> SqlResult<()> {
    if table.comment.chars().count() > TABLE_COMMENT_MAX {
        return Err(SqlError::too_long_table_comment(&table.name, TABLE_COMMENT_MAX));
    }
    if let Some(column) = table.columns.iter().find(|c| c.comment.chars().count() > COLUMN_COMMENT_MAX) {
        return Err(SqlError::too_long_field_comment(&column.name, COLUMN_COMMENT_MAX));
    }
    let bytes = |ty: &ColumnType| match ty {
        // One byte says how long a short text is.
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

/// Whether an expression is true or false by its kind, not a number: checks have to be, and documents tell them apart.
pub(super) fn is_truth(expr: &Expr) -> bool {
    use ExprKind::{Between, Bool, Exists, In, InQuery, IsBool, IsNull, Like, Not, Quantified, Regexp};
    match &expr.kind {
        Bool(_) | Not(_) | IsNull(..) | IsBool(..) | In(..) | Between(..) | Like { .. } | Regexp(..) => true,
        InQuery(..) | Exists(_) | Quantified(..) => true,
        ExprKind::Binary(op, ..) => op.is_comparison() || op.is_logical(),
        ExprKind::Function(call) => call.database.is_none() && gives_truth(&call.name),
        _ => false,
    }
}

/// Refuses what is not always the same for a row: subqueries, aggregates, variables, columns of other tables, and those that
/// are not known yet when the column at `place` is computed.
fn of_one_row(expression: &str, table: &TableDef, place: usize, owner: &Owner<'_>) -> SqlResult<()> {
    parse_expression_text(expression)?.flattened().into_iter().try_for_each(|part| match &part.kind {
        _ if part.query().is_some() => Err(owner.disallowed()),
        ExprKind::UserVar(_) | ExprKind::SysVar(..) | ExprKind::Assign(..) => Err(owner.variable()),
        ExprKind::Function(call) if Grouping::of(&call.name).is_some() => Err(SqlError::misused_aggregate()),
        ExprKind::Function(call) if call.database.is_some() => Err(owner.disallowed()),
        ExprKind::Function(call) if is_changing(&call.name, call.args.len()) => owner.changing(&call.name),
        ExprKind::Column { qualifier, name } => match table.column(name) {
            Some(read) if qualifier.last().is_none_or(|of| *of == table.name) => {
                check_known(&table.columns[read], read < place, owner)
            }
            _ => Err(owner.unknown(&full_name(qualifier, name))),
        },
        _ => Ok(()),
    })
}

/// A column is computed after those before it, and before an AUTO_INCREMENT value is known.
fn check_known(read: &ColumnDef, is_before: bool, owner: &Owner<'_>) -> SqlResult<()> {
    let computed = read.generated.is_some();
    match owner {
        _ if read.auto_increment => Err(owner.automatic()),
        _ if is_before => Ok(()),
        Owner::Generated(_) if computed => Err(SqlError::generated_column_non_prior()),
        Owner::Default(column) if computed || matches!(read.default, Some(Default::Expression(_))) => {
            Err(SqlError::default_val_generated_non_prior(column))
        }
        _ => Ok(()),
    }
}

/// Gives checks without a name MySQL's, `t_chk_1` and so on: numbers higher than those of the first ones, which were there.
pub fn name_checks(table: &mut TableDef, there: usize) -> SqlResult<()> {
    let prefix = format!("{}_chk_", table.name);
    let number = |check: &Check| check.name.strip_prefix(&prefix)?.parse::<u32>().ok();
    let mut last = table.checks[..there].iter().filter_map(number).max().unwrap_or(0);
    for check in table.checks[there..].iter_mut().filter(|check| check.name.is_empty()) {
        last += 1;
        check.name = format!("{prefix}{last}");
    }
    for (place, Check { name, .. }) in table.checks.iter().enumerate() {
        if table.checks[..place].iter().any(|other| other.name.eq_ignore_ascii_case(name)) {
            return Err(SqlError::check_constraint_dup_name(name));
        }
    }
    Ok(())
}

pub fn check_auto_increment(table: &TableDef) -> SqlResult<()> {
    let automatic: Vec<usize> =
        (0..table.columns.len()).filter(|n| table.columns[*n].auto_increment).collect();
    let keyed = automatic.iter().all(|n| table.indexes.iter().any(|i| i.columns.first() == Some(n)));
    if automatic.len() > 1 || !keyed {
        return Err(SqlError::wrong_auto_key());
    }
    Ok(())
}
