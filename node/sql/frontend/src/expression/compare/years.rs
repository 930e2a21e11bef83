//! Comparison of YEAR values with numbers and dates.

use node_sql_types::temporal;
use node_sql_types::types::{ColumnType, Value};

use super::dates::is_date;
use crate::expression::typed_expr::TypedExpr;
use crate::sql::sql;

/// Converts a constant that is compared with a YEAR column to a year, expanding two-digit values.
pub(super) fn as_year(constant: &TypedExpr, other: &TypedExpr) -> Option<TypedExpr> {
    if other.ty != ColumnType::Year || !other.is_column() {
        return None;
    }
    let number = match constant.literal_value() {
        Some(Value::Int(number)) => *number as f64,
        Some(Value::Double(number)) => *number,
        Some(Value::Text(digits)) => digits.parse().ok()?,
        None if constant.constant && other.is_table_column() => {
            let number = constant.as_real();
            return Some(TypedExpr::new(
                sql!("coalesce(to_year({}),{})", &number, &number),
                ColumnType::BIGINT,
            ));
        }
        _ => return None,
    };
    let digits = Some(number.round()).filter(|digits| (1.0..100.0).contains(digits))?;
    let year = temporal::expand_two_digit_year(digits as u32);
    Some(TypedExpr::literal(Value::Int(year.into()), ColumnType::BIGINT))
}

/// Extracts the year from a constant date that is compared with a YEAR column.
pub(super) fn year_of_date(date: &TypedExpr, other: &TypedExpr) -> Option<TypedExpr> {
    if !is_date(date) || !date.constant || other.ty != ColumnType::Year || !other.is_table_column() {
        return None;
    }
    Some(TypedExpr::new(sql!("my_year({})", date.sql()), ColumnType::BIGINT))
}

/// Changes a YEAR operand to INT, for comparisons in which two-digit numbers are not expanded to years. For 2024,
/// `y = 24` is true, but `y IN (24, 25)` is false.
pub(super) fn treat_year_as_integer(value: &mut TypedExpr) {
    if value.ty == ColumnType::Year {
        value.ty = ColumnType::INT;
    }
}
