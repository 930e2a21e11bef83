//! Comparison of numbers with each other, with strings and with parameters.

use node_sql_types::types::{ColumnType, Value};

use super::{apply_collation, years};
use crate::binder::Binder;
use crate::expression::coerce::integer_literal;
use crate::expression::type_rules::{TypeClass, fsp, type_class};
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
    if fits_sqlite_integer(other) && !other.is_literal() {
        value.as_exact_number()
    } else {
        value.as_number()
    }
}

/// Converts a decimal literal for comparison with an integer: to an integer if its fraction is zero,
/// otherwise to a double.
fn as_integer_or_double(literal: &TypedExpr) -> Sql {
    if let Some((integer_part, fraction)) = literal.string_literal().and_then(|digits| digits.split_once('.'))
        && fraction.bytes().all(|c| c == b'0')
        && let Ok(integer_part) = integer_part.parse::<i64>()
    {
        return TypedExpr::literal(Value::Int(integer_part), ColumnType::BIGINT).sql();
    }
    literal.as_real()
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

impl Binder<'_> {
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
        let double = l == TypeClass::Double || r == TypeClass::Double;
        // Exclude comparisons between a literal and an integer that can exceed the signed 64-bit range; they
        // are handled below.
        let wide = left.ty.can_exceed_i64() && !right.is_literal()
            || right.ty.can_exceed_i64() && !left.is_literal();
        let inexact =
            |side: &TypedExpr| side.integer_literal().is_some_and(|value| value.unsigned_abs() > 1 << 53);
        if wide && double
            || l == TypeClass::Double && inexact(right)
            || r == TypeClass::Double && inexact(left)
        {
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
        if l == TypeClass::Int && right.is_literal() {
            return (left.sql(), as_integer_or_double(right));
        }
        if r == TypeClass::Int && left.is_literal() {
            return (as_integer_or_double(left), right.sql());
        }
        apply_collation(&as_decimal(left), &as_decimal(right), "dec")
    }

    pub(super) fn compare_with_parameter(&self, left: &TypedExpr, right: &TypedExpr) -> (Sql, Sql) {
        let (parameter, other, swapped) =
            if left.is_parameter() { (left, right, true) } else { (right, left, false) };
        let value = parameter.sql();
        let mut typed = other.unrounded().sql();
        let plain = other.is_table_column();
        let value = match type_class(&other.ty) {
            TypeClass::Int if other.ty.can_exceed_i64() => sql!("unsigned_operand({})", value),
            TypeClass::Int | TypeClass::Double if !plain => sql!("CAST({} AS NUMERIC)", value),
            TypeClass::Decimal => {
                if !plain {
                    typed = typed.collate("dec");
                }
                sql!("CAST({} AS TEXT)", value)
            }
            TypeClass::Blob => sql!("CAST({} AS BLOB)", value),
            // The parameter may include a time of day. Convert it to the column's type where possible.
            TypeClass::Date => sql!("date_operand({},{})", value, fsp(&other.ty)),
            TypeClass::DateTime => sql!("datetime_operand({},{})", value, fsp(&other.ty)),
            TypeClass::Time => {
                if !plain {
                    typed = typed.collate("time");
                }
                sql!("to_time({},{})", value, fsp(&other.ty))
            }
            TypeClass::Text => {
                let required = self.common_collation(&[other]).sqlite_name();
                if other.is_parameter() || other.implied_collation() != Some(required) {
                    typed = typed.collate(required);
                }
                if plain { value } else { sql!("my_text({})", value) }
            }
            _ => value,
        };
        if swapped { (value, typed) } else { (typed, value) }
    }
}
