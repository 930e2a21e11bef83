//! YEAR beside numbers.

use node_sql_types::temporal;
use node_sql_types::types::{ColumnType, Value};

use super::super::sql::sql;
use super::super::typed::Typed;
use super::dates::is_date;

/// A number that is the same for all rows, beside a YEAR: it is one, and may have two digits.
pub(super) fn as_year(constant: &Typed, other: &Typed) -> Option<Typed> {
    if other.ty != ColumnType::Year {
        return None;
    }
    let number = match constant.value() {
        Some(Value::Int(number)) => *number as f64,
        Some(Value::Double(number)) => *number,
        Some(Value::Text(digits)) => digits.parse().ok()?,
        None if constant.constant && other.is_stored() => {
            let number = constant.real();
            return Some(Typed::new(sql!("coalesce(to_year({}),{})", &number, &number), ColumnType::BIGINT));
        }
        _ => return None,
    };
    let digits = Some(number.round()).filter(|digits| (1.0..100.0).contains(digits))?;
    let year = temporal::two_digit_year(digits as u32);
    Some(Typed::literal(Value::Int(year.into()), ColumnType::BIGINT))
}

/// The same of a date: its year.
pub(super) fn of_date(date: &Typed, other: &Typed) -> Option<Typed> {
    if !is_date(date) || !date.constant || other.ty != ColumnType::Year || !other.is_stored() {
        return None;
    }
    Some(Typed::new(sql!("my_year({})", date.sql()), ColumnType::BIGINT))
}

/// Where a number beside a YEAR is not one, and does not have two digits.
pub(super) fn plain_year(value: &mut Typed) {
    if value.ty == ColumnType::Year {
        value.ty = ColumnType::INT;
    }
}
