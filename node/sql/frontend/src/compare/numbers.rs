//! Numbers beside each other, beside texts and beside parameters.

use node_sql_types::types::{ColumnType, Value};

use super::super::binder::Binder;
use super::super::forms::integer_literal;
use super::super::sql::{Sql, sql};
use super::super::typed::{Node, Typed};
use super::super::typing::{Class, class, fsp};
use super::{collated, years};

/// Whether a value is an integer with as many digits as SQLite's have. (What is wide is compared as a double.)
pub(super) fn is_long(value: &Typed) -> bool {
    class(&value.ty) == Class::Int && !value.ty.is_wide()
}

/// A string beside a number.
pub(super) fn beside(value: &Typed, other: &Typed) -> Typed {
    if class(&value.ty).is_number() {
        return value.exact();
    }
    if let Some(text) = value.letters().map(str::trim) {
        if let Ok(value) = text.parse::<i64>() {
            return Typed::literal(Value::Int(value), ColumnType::BIGINT);
        }
        if let Ok(value) = text.parse::<u64>() {
            return integer_literal(value);
        }
        let point = text.trim_start_matches('-').bytes().all(|b| b.is_ascii_digit() || b == b'.');
        if point && class(&other.ty) == Class::Decimal && text.parse::<f64>().is_ok() {
            let ty = ColumnType::Decimal { precision: 65, scale: 30, unsigned: false, zerofill: false };
            return Typed::literal(Value::Text(text.to_owned()), ty);
        }
    }
    if is_long(other) && !other.is_literal() { value.whole_number() } else { value.number() }
}

/// A literal with a point beside an integer: one itself, if nothing but zeros follows.
fn whole_or_double(literal: &Typed) -> Sql {
    if let Some((whole, fraction)) = literal.letters().and_then(|digits| digits.split_once('.'))
        && fraction.bytes().all(|c| c == b'0')
        && let Ok(whole) = whole.parse::<i64>()
    {
        return Typed::literal(Value::Int(whole), ColumnType::BIGINT).sql();
    }
    literal.real()
}

/// An integer as the text that it is as a decimal.
fn as_decimal(value: &Typed) -> Typed {
    match (value.value(), class(&value.ty)) {
        (Some(number @ (Value::Int(_) | Value::UInt(_))), _) => {
            Typed::literal(Value::Text(number.text().into_owned()), value.ty.clone())
        }
        // SQLite takes the collation of a column through a CAST of it.
        (None, Class::Int) => {
            let text = sql!("CAST({} AS TEXT)", value.sql()).collate("dec");
            Typed { node: Node::Computed(text), ..value.clone() }
        }
        _ => value.clone(),
    }
}

impl Binder<'_> {
    pub(super) fn compare_numbers(&self, left: &Typed, right: &Typed) -> (Sql, Sql) {
        let (l, r) = (class(&left.ty), class(&right.ty));
        if let Some(left) = years::as_year(left, right) {
            return (left.sql(), right.sql());
        }
        if let Some(right) = years::as_year(right, left) {
            return (left.sql(), right.sql());
        }
        if l == Class::Int && r == Class::Int {
            // Two columns that may have text bring their collation along.
            let named = !(left.ty.is_wide() && right.ty.is_wide()) || left.is_stored() || right.is_stored();
            return (if named { left.sql() } else { left.sql().collate("dec") }, right.sql());
        }
        let double = l == Class::Double || r == Class::Double;
        // Of wide ones neither is a literal: those are compared as below.
        let wide = left.ty.is_wide() && !right.is_literal() || right.ty.is_wide() && !left.is_literal();
        let inexact = |side: &Typed| side.integer().is_some_and(|value| value.unsigned_abs() > 1 << 53);
        if wide && double || l == Class::Double && inexact(right) || r == Class::Double && inexact(left) {
            return (left.real(), right.real());
        }
        if l != Class::Decimal && r != Class::Decimal {
            return (left.sql(), right.sql());
        }
        if double {
            return (left.real(), right.real());
        }
        // An integer column and a literal with a point: as integers or doubles, so that an index can be used.
        if l == Class::Int && right.is_literal() {
            return (left.sql(), whole_or_double(right));
        }
        if r == Class::Int && left.is_literal() {
            return (whole_or_double(left), right.sql());
        }
        collated(&as_decimal(left), &as_decimal(right), "dec")
    }

    pub(super) fn compare_with_parameter(&self, left: &Typed, right: &Typed) -> (Sql, Sql) {
        let (parameter, other, swapped) =
            if left.is_parameter() { (left, right, true) } else { (right, left, false) };
        let value = parameter.sql();
        let mut typed = other.exact().sql();
        let plain = other.is_stored();
        let value = match class(&other.ty) {
            Class::Int if other.ty.is_wide() => sql!("unsigned_operand({})", value),
            Class::Int | Class::Double if !plain => sql!("CAST({} AS NUMERIC)", value),
            Class::Decimal => {
                if !plain {
                    typed = typed.collate("dec");
                }
                sql!("CAST({} AS TEXT)", value)
            }
            Class::Blob => sql!("CAST({} AS BLOB)", value),
            // A date beside a value that may have a time of day: compared as what the column is, if it can.
            Class::Date => sql!("date_operand({},{})", value, fsp(&other.ty)),
            Class::DateTime => sql!("datetime_operand({},{})", value, fsp(&other.ty)),
            Class::Time => {
                if !plain {
                    typed = typed.collate("time");
                }
                sql!("to_time({},{})", value, fsp(&other.ty))
            }
            Class::Text => {
                let wanted = self.common_collation(&[other]).sqlite_name();
                if other.is_parameter() || other.implied_collation() != Some(wanted) {
                    typed = typed.collate(wanted);
                }
                if plain { value } else { sql!("my_text({})", value) }
            }
            _ => value,
        };
        if swapped { (value, typed) } else { (typed, value) }
    }
}
