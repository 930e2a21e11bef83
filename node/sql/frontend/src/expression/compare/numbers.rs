//! Comparison of numbers with each other and with strings.

use node_sql_types::types::{ColumnType, IntKind, Value};

use super::{apply_collation, years};
use crate::binder::Binder;
use crate::expression::coerce::integer_literal;
use crate::expression::type_rules::{TypeClass, type_class};
use crate::expression::typed_expr::{TypedExpr, TypedExprKind};
use crate::sql::{Sql, sql};

/// Returns whether the value is an integer that fits SQLite's signed 64 bits. Wider integers are compared
/// with strings as doubles.
pub(super) fn fits_sqlite_integer(value: &TypedExpr) -> bool {
    type_class(&value.ty) == TypeClass::Int && !value.ty.can_exceed_i64()
}

/// Converts a value to a number for comparison with the number `other`.
pub(super) fn as_numeric_operand(value: &TypedExpr, other: &TypedExpr) -> TypedExpr {
    if type_class(&value.ty).is_number() {
        return value.unrounded();
    }
    if let Some(text) = value.string_literal().map(str::trim) {
        if let Ok(value) = text.parse::<i64>() {
            return TypedExpr::literal(Value::Int(value), ColumnType::BIGINT);
        }
        if let Ok(value) = text.parse::<u64>() {
            return integer_literal(value);
        }
        let point = text.trim_start_matches('-').bytes().all(|b| b.is_ascii_digit() || b == b'.');
        if point && type_class(&other.ty) == TypeClass::Decimal && text.parse::<f64>().is_ok() {
            let ty = ColumnType::Decimal { precision: 65, scale: 30, unsigned: false, zerofill: false };
            return TypedExpr::literal(Value::Text(text.to_owned()), ty);
        }
    }
    if other.ty.can_exceed_i64()
        && other.is_table_column()
        && !value.is_column()
        && !value.numeric_value_differs_from_text()
    {
        // MySQL converts a string that is constant during the statement to the column's type.
        return TypedExpr::new(sql!("unsigned_num({})", value.sql()), other.ty.clone());
    }
    if fits_sqlite_integer(other) && !other.is_literal() {
        value.as_exact_number()
    } else {
        value.as_number()
    }
}

/// Converts a decimal literal for comparison with an integer: to an integer if its fraction is zero,
/// otherwise to a double.
fn as_integer_or_double(literal: &TypedExpr) -> Sql {
    integral_value(literal).map_or_else(
        || literal.as_real(),
        |integer| TypedExpr::literal(Value::Int(integer), ColumnType::BIGINT).sql(),
    )
}

/// Returns the value of a decimal literal whose fraction is zero.
fn integral_value(literal: &TypedExpr) -> Option<i64> {
    let (integer_part, fraction) = literal.string_literal()?.split_once('.')?;
    integer_part.parse().ok().filter(|_| fraction.bytes().all(|c| c == b'0'))
}

/// Converts an integer to the text representation that DECIMAL values have in SQLite.
fn as_decimal(value: &TypedExpr) -> TypedExpr {
    match (value.literal_value(), type_class(&value.ty)) {
        (Some(number @ (Value::Int(_) | Value::UInt(_))), _) => {
            TypedExpr::literal(Value::Text(number.text().into_owned()), value.ty.clone())
        }
        // SQLite propagates a column's collation through CAST, so override it.
        (None, TypeClass::Int) => {
            let text = sql!("CAST({} AS TEXT)", value.sql()).collate("dec");
            TypedExpr { node: TypedExprKind::Computed(text), ..value.clone() }
        }
        _ => value.clone(),
    }
}

/// Returns whether an integer must be converted for a comparison with a double. Otherwise SQLite compares them exactly,
/// and can use an index on the integer.
fn is_rounded_to_double(integer: &TypedExpr, double: &TypedExpr) -> bool {
    if type_class(&double.ty) != TypeClass::Double {
        return false;
    }
    if let Some(value) = integer.integer_literal() {
        return value.unsigned_abs() > 1 << 53;
    }
    if integer.ty.can_exceed_i64() {
        // Integers above `i64::MAX` are text in SQLite, which sorts after every double.
        let is_small =
            matches!(double.literal_value(), Some(Value::Double(number)) if *number < i64::MAX as f64);
        return !is_small;
    }
    // A conditional expression may return a BIGINT that it has rounded itself.
    let is_selected =
        matches!(double.node, TypedExprKind::Conditional(_) | TypedExprKind::SelectedOperand(_));
    matches!(integer.ty, ColumnType::Int { kind: IntKind::Big, .. })
        && (double.is_column() || is_selected && !double.constant)
}

/// Converts a bound or literal double for a comparison that leaves `column` unchanged, so that an index can be used.
fn double_for_column(double: &TypedExpr, column: &TypedExpr) -> Option<Sql> {
    if type_class(&double.ty) != TypeClass::Double
        || !(double.is_parameter() || double.is_literal())
        || !column.is_table_column()
    {
        return None;
    }
    match &column.ty {
        // Decimals of up to 15 digits have the same order as their doubles.
        ColumnType::Decimal { precision: ..=15, .. } => Some(sql!("my_text({})", double.sql())),
        ty if ty.can_exceed_i64() && double.is_parameter() => {
            Some(sql!("unsigned_operand({})", double.sql()))
        }
        _ => None,
    }
}

impl Binder<'_> {
    /// MySQL converts a string that a condition compares with a column while it plans the statement. Elsewhere, an
    /// invalid number is reported only if it is evaluated.
    pub(super) fn record_invalid_number(&mut self, text: &TypedExpr, column: &TypedExpr) {
        if let Some(written) = text.string_literal()
            && column.is_table_column()
            && self.scope().clause.selects_rows()
            && !text.as_number().is_literal()
        {
            self.output.invalid_number.get_or_insert_with(|| written.to_owned());
        }
    }

    pub(super) fn compare_numbers(&self, left: &TypedExpr, right: &TypedExpr) -> (Sql, Sql) {
        let (l, r) = (type_class(&left.ty), type_class(&right.ty));
        if let Some(left) = years::as_year(left, right) {
            return (left.sql(), right.sql());
        }
        if let Some(right) = years::as_year(right, left) {
            return (left.sql(), right.sql());
        }
        if l == TypeClass::Int && r == TypeClass::Int {
            // Integers that can exceed the signed 64-bit range may be stored as text. Comparing them needs an
            // explicit collation unless a column supplies it.
            let named = !(left.ty.can_exceed_i64() && right.ty.can_exceed_i64())
                || left.is_table_column()
                || right.is_table_column();
            return (if named { left.sql() } else { left.sql().collate("dec") }, right.sql());
        }
        if let Some(right) = double_for_column(right, left) {
            return (left.sql(), right);
        }
        if let Some(left) = double_for_column(left, right) {
            return (left, right.sql());
        }
        let double = l == TypeClass::Double || r == TypeClass::Double;
        if is_rounded_to_double(left, right) || is_rounded_to_double(right, left) {
            return (left.as_real(), right.as_real());
        }
        if l != TypeClass::Decimal && r != TypeClass::Decimal {
            return (left.sql(), right.sql());
        }
        if double {
            return (left.as_real(), right.as_real());
        }
        // Compare an integer column with a decimal literal as integers or doubles, so that an index can be
        // used.
        // A double must represent the literal closely enough to order it among the integers.
        let is_short = |side: &TypedExpr| {
            side.string_literal().is_some_and(|digits| digits.len() <= 15 || integral_value(side).is_some())
        };
        if l == TypeClass::Int && is_short(right) {
            return (left.sql(), as_integer_or_double(right));
        }
        if r == TypeClass::Int && is_short(left) {
            return (as_integer_or_double(left), right.sql());
        }
        apply_collation(&as_decimal(left), &as_decimal(right), "dec")
    }
}
