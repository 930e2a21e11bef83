//! Infers the column type that an expression gets in a table or view, which can differ from the type in which
//! it is computed.
//!
//! MySQL chooses this type from the value's maximum length and nullability, both of which are derived from
//! the expression's operands and function.

use node_sql_functions::{MaxResultLength, Nullability, OperandInfo, Property, ResultMetadata};
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, FunctionCall, QueryBody};
use node_sql_parser::functions::AggregateOrWindowKind;
use node_sql_types::collation::Collation;
use node_sql_types::types::{ColumnType, IntKind, LobKind};

use super::functions::{CallSignature, max_result_chars};
use super::type_rules::{TypeClass, precision_and_scale, type_class};
use super::typed_expr::{TypedExpr, TypedExprKind};

impl TypedExpr {
    /// Returns the properties that an enclosing expression needs to derive its own length and nullability.
    pub(crate) fn operand_properties(&self) -> OperandInfo {
        let (precision, scale) = precision_and_scale(&self.ty);
        let max_chars = self.max_chars();
        let digits = match (self.integer_literal(), self.length) {
            (Some(_), _) => max_chars - 1,
            (None, Some(length)) if type_class(&self.ty) == TypeClass::Int => {
                length - u32::from(!self.ty.is_unsigned()).min(length)
            }
            _ if matches!(self.ty, ColumnType::Int { kind: IntKind::Big, .. }) => 19,
            _ => u32::from(precision - scale),
        };
        OperandInfo {
            characters: max_chars,
            digits,
            nullable: self.nullable,
            max_char_bytes: match type_class(&self.ty) {
                TypeClass::Blob | TypeClass::Date | TypeClass::Time | TypeClass::DateTime => 1,
                _ => self.collation().map_or(4, Collation::max_char_bytes),
            },
            constant: self.constant,
            literal: match &self.node {
                TypedExprKind::Literal(bind) => Some(bind.clone()),
                _ => None,
            },
        }
    }
}

/// Returns whether an expression is built only from literals.
pub(crate) fn is_constant(expr: &Expr, operands: &[OperandInfo]) -> bool {
    let can_be_constant = match &expr.kind {
        ExprKind::Column { .. }
        | ExprKind::UserVar(_)
        | ExprKind::SysVar(..)
        | ExprKind::Assign(..)
        | ExprKind::Param(_)
        | ExprKind::Exists(_)
        | ExprKind::InQuery(..)
        | ExprKind::Quantified(..)
        | ExprKind::Match(..)
        | ExprKind::Values(_)
        | ExprKind::Default(_) => false,
        ExprKind::Subquery(query) => {
            query.with.queries.is_empty()
                && matches!(&query.body, QueryBody::Select(select) if select.from.is_none())
        }
        ExprKind::Function(call) => {
            call.database.is_none() && AggregateOrWindowKind::by_name(&call.name).is_none()
        }
        _ => true,
    };
    can_be_constant && operands.iter().all(|operand| operand.constant)
}

/// The display length of a BIGINT function result.
const BIGINT_DISPLAY_CHARS: u32 = 21;
/// The display length of an INT. Longer integer results need a BIGINT.
const INT_DISPLAY_CHARS: u32 = 11;
/// String results up to this length are reported to clients as VARCHAR instead of TEXT.
const MAX_VARCHAR_RESULT_CHARS: u32 = 16_383;
/// String results longer than this become TEXT columns when they are stored.
pub(crate) const MAX_VARCHAR_COLUMN_CHARS: u32 = 512;

/// Derives an expression's nullability, its maximum length and the type that it gets as a table column from
/// its operands.
pub(crate) fn infer_result_properties(
    expr: &Expr,
    value: &mut TypedExpr,
    operands: &[OperandInfo],
    strict: bool,
) {
    if let ExprKind::Column { .. } | ExprKind::Subquery(_) | ExprKind::Param(_) = expr.kind {
        return;
    }
    // The expression's column type is already known, for example from a stored function's RETURNS clause.
    if value.stored_type.is_some() {
        return;
    }
    let call = match &expr.kind {
        ExprKind::Function(call) => Some(&**call),
        _ => None,
    };
    // The length of GROUP_CONCAT comes from `group_concat_max_len`.
    let is_group_concat = call.is_some_and(|call| call.name == "group_concat");
    if !value.is_literal() {
        let any = operands.iter().any(|operand| operand.nullable);
        match nullability(expr) {
            Nullability::Always => {}
            Nullability::Never => value.nullable = false,
            Nullability::IfAnyArgNullable => value.nullable = any,
        }
        if !is_group_concat {
            value.length = length(expr, value, operands);
        }
    }
    if let Some(length) =
        value.length.filter(|length| *length <= MAX_VARCHAR_RESULT_CHARS && !is_group_concat)
    {
        match value.ty {
            ColumnType::Text { collation, .. } => value.ty = ColumnType::VarChar { length, collation },
            ColumnType::Blob(_) => value.ty = ColumnType::VarBinary(length),
            _ => {}
        }
    }
    value.nullable |= strict && builds_new_string(expr, value) || is_temporal_cast(expr);
    value.stored_type = materialized_type(call, value);
}

/// Returns whether the expression constructs a string. In strict mode such a result is nullable, because it
/// may be too long.
fn builds_new_string(expr: &Expr, value: &TypedExpr) -> bool {
    let is_text = matches!(type_class(&value.ty), TypeClass::Text | TypeClass::Blob);
    is_text
        && match &expr.kind {
            ExprKind::Cast(..) | ExprKind::Using(..) | ExprKind::Collate(..) => true,
            ExprKind::Function(call) => !call.has(Property::NeverTooLong),
            _ => false,
        }
}

fn declared_metadata(call: &FunctionCall) -> ResultMetadata {
    call.signature().map_or(ResultMetadata::UNKNOWN, |signature| signature.metadata)
}

fn is_temporal_cast(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Cast(_, ColumnType::Date | ColumnType::Time(_) | ColumnType::DateTime(_)))
}

/// Returns how the result's nullability depends on its operands. For [`Nullability::Always`], the nullability
/// that the binder has set is kept.
fn nullability(expr: &Expr) -> Nullability {
    match &expr.kind {
        ExprKind::Not(_)
        | ExprKind::Negate(_)
        | ExprKind::BitNot(_)
        | ExprKind::In(..)
        | ExprKind::Between(..)
        | ExprKind::Like { .. }
        | ExprKind::Collate(..) => Nullability::IfAnyArgNullable,
        ExprKind::Binary(op, ..) => match op {
            BinaryOp::Divide | BinaryOp::IntegerDivide | BinaryOp::Modulo | BinaryOp::NullSafeEqual => {
                Nullability::Always
            }
            _ => Nullability::IfAnyArgNullable,
        },
        ExprKind::Function(call) if call.over.is_none() => declared_metadata(call).nullable,
        _ => Nullability::Always,
    }
}

/// Returns the maximum length of a result in characters, where it is known more precisely than from the type.
fn length(expr: &Expr, value: &TypedExpr, operands: &[OperandInfo]) -> Option<u32> {
    let is_integer = type_class(&value.ty) == TypeClass::Int;
    if let ExprKind::Function(call) = &expr.kind {
        return max_call_length(call, value, operands);
    }
    if !is_integer {
        return None;
    }
    let longest = || operands.iter().map(|operand| operand.characters).max();
    let sign = u32::from(!value.ty.is_unsigned());
    let digits = || operands.iter().map(|operand| operand.digits);
    Some(match &expr.kind {
        ExprKind::Binary(op, ..) if op.is_comparison() || op.is_logical() => 1,
        ExprKind::Not(_)
        | ExprKind::IsNull(..)
        | ExprKind::IsBool(..)
        | ExprKind::In(..)
        | ExprKind::InQuery(..)
        | ExprKind::Quantified(..)
        | ExprKind::Between(..)
        | ExprKind::Like { .. }
        | ExprKind::Regexp(..)
        | ExprKind::Exists(_) => 1,
        ExprKind::Binary(BinaryOp::Add | BinaryOp::Subtract, ..) => digits().max()?.saturating_add(1 + sign),
        ExprKind::Binary(BinaryOp::Multiply, ..) => digits().fold(sign, u32::saturating_add),
        ExprKind::Binary(BinaryOp::Modulo, ..) => longest()?,
        ExprKind::Binary(BinaryOp::IntegerDivide, ..) => operands.first()?.characters,
        ExprKind::Negate(_) => operands.first()?.characters,
        ExprKind::Case { .. } => longest()?,
        _ => return None,
    })
}

fn max_call_length(call: &FunctionCall, value: &TypedExpr, operands: &[OperandInfo]) -> Option<u32> {
    let is_integer = type_class(&value.ty) == TypeClass::Int;
    let windowed = call.over.is_some();
    match declared_metadata(call).length {
        _ if is_integer && windowed => Some(BIGINT_DISPLAY_CHARS),
        MaxResultLength::Explicit => value.length,
        MaxResultLength::Digits(digits) if is_integer => Some(digits),
        MaxResultLength::IntegerFn(length) if is_integer => length(operands),
        MaxResultLength::TextFn(length) if !is_integer => max_result_chars(length, operands),
        _ => is_integer.then_some(BIGINT_DISPLAY_CHARS),
    }
}

/// Returns the type of a column that stores this result, or `None` to use the value's own type.
fn materialized_type(call: Option<&FunctionCall>, value: &TypedExpr) -> Option<ColumnType> {
    if value.is_table_column() {
        return None;
    }
    let length = value.max_chars();
    Some(match &value.ty {
        ColumnType::Int { unsigned, .. } => {
            let has = |property| call.is_some_and(|call| call.has(property));
            if has(Property::KeepsSmallIntegers)
                && !matches!(value.ty, ColumnType::Int { kind: IntKind::Big, .. })
            {
                return None;
            }
            let limit = if value.is_literal() { INT_DISPLAY_CHARS - 2 } else { INT_DISPLAY_CHARS };
            let big = length > limit || has(Property::KeepsBigint);
            let kind = if big { IntKind::Big } else { IntKind::Int };
            ColumnType::Int { kind, unsigned: *unsigned, width: None }
        }
        ColumnType::Char { collation, .. } | ColumnType::VarChar { collation, .. } => match length {
            0 => ColumnType::Char { length: 0, collation: *collation },
            1..=MAX_VARCHAR_COLUMN_CHARS => ColumnType::VarChar { length, collation: *collation },
            _ => {
                let bytes = u64::from(length) * u64::from(collation.max_char_bytes());
                ColumnType::Text { kind: LobKind::for_length(bytes), collation: *collation }
            }
        },
        ColumnType::Text { collation, .. }
            if value.length.is_some() && length <= MAX_VARCHAR_COLUMN_CHARS =>
        {
            ColumnType::VarChar { length, collation: *collation }
        }
        ColumnType::Binary(_) | ColumnType::VarBinary(_) if length > MAX_VARCHAR_COLUMN_CHARS => {
            ColumnType::Blob(LobKind::for_length(length.into()))
        }
        ColumnType::Binary(_) | ColumnType::VarBinary(_) => ColumnType::VarBinary(length),
        ColumnType::Blob(_) if value.length.is_some() && length <= MAX_VARCHAR_COLUMN_CHARS => {
            ColumnType::VarBinary(length)
        }
        _ => return None,
    })
}
