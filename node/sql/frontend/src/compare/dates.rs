//! Dates and times beside each other and beside what says one.

use std::borrow::Cow;

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal;
use node_sql_types::types::{ColumnType, Value};
use node_sql_types::zone::local;

use super::super::ast::Expr;
use super::super::binder::Binder;
use super::super::changes::names_columns;
use super::super::sql::{Sql, sql};
use super::super::typed::Typed;
use super::super::typing::{Class, class, fsp};

pub(crate) fn is_date(value: &Typed) -> bool {
    matches!(class(&value.ty), Class::Date | Class::DateTime)
}

fn is_text(value: &Typed) -> bool {
    class(&value.ty) == Class::Text && value.ty != ColumnType::Json
}

/// A text that is written there and says a time.
fn is_written_time(value: &Typed) -> bool {
    value.letters().is_some_and(|text| temporal::parse_time(text).is_some())
}

/// One of several texts beside a date: one that is none counts as `0000-00-00`, where a single one is an error.
pub(crate) fn beside_date(text: &Typed, date: &Typed) -> Typed {
    let zero = match date.ty {
        ColumnType::Date => temporal::DateTime::default().date_text(),
        ColumnType::DateTime(digits) | ColumnType::Timestamp(digits) => {
            temporal::DateTime::default().text(digits)
        }
        _ => return text.clone(),
    };
    match text.letters() {
        Some(written)
            if class(&text.ty) == Class::Text
                && temporal::begin_of_datetime(written).is_none()
                && temporal::parse_zero_date(written, temporal::ZeroDates::ALL).is_none() =>
        {
            Typed::literal(Value::Text(zero), date.ty.clone())
        }
        _ => text.clone(),
    }
}

/// Where a date and a text are compared that both differ from row to row, the text's time of day does not count.
pub(super) fn read_as_days(written: [&Expr; 2], left: Typed, right: Typed) -> (Typed, Typed) {
    let day =
        |text: &Typed| Typed::new(sql!("substr(datetime_or_zero({}),1,10)", text.moment()), ColumnType::Date);
    match (&left.ty, &right.ty) {
        _ if !written.into_iter().all(names_columns) => (left, right),
        (ColumnType::Date, _) if is_text(&right) => {
            let right = day(&right);
            (left, right)
        }
        (_, ColumnType::Date) if is_text(&left) => (day(&left), right),
        _ => (left, right),
    }
}

fn constant_text(text: String) -> Sql {
    Typed::literal(Value::Text(text), ColumnType::varchar(26)).sql()
}

fn compare_dates(left: &Typed, right: &Typed) -> (Sql, Sql) {
    if class(&left.ty) == class(&right.ty) && fsp(&left.ty) == fsp(&right.ty) {
        return (left.sql(), right.sql());
    }
    let digits = fsp(&left.ty).max(fsp(&right.ty));
    // Of a moment that is written beside a column of times only the time counts.
    let is_time = |one: &Typed| class(&one.ty) == Class::Time && one.is_stored();
    let is_moment = |one: &Typed| class(&one.ty) == Class::DateTime && one.is_literal();
    if is_time(left) && is_moment(right) || is_time(right) && is_moment(left) {
        let time = |side: &Typed| sql!("to_time({},{})", side.sql(), digits);
        return (time(left).collate("time"), time(right));
    }
    let ty = ColumnType::DateTime(digits);
    (left.in_type(&ty), right.in_type(&ty))
}

impl Binder<'_> {
    pub(super) fn compare_temporal(&mut self, left: &Typed, right: &Typed) -> SqlResult<(Sql, Sql)> {
        let (l, r) = (class(&left.ty), class(&right.ty));
        if !l.is_temporal() {
            let (r, l) = self.compare_temporal(right, left)?;
            return Ok((l, r));
        }
        if (l, r) == (Class::Time, Class::Text) && !(left.is_column() && is_written_time(right)) {
            // Only what is written beside a column is read as a time.
            let left = self.as_letters(left);
            return self.operands_of(&left, right);
        }
        if l == Class::Time && (r == Class::Time || r == Class::Text) {
            let digits = fsp(&left.ty).max(fsp(&right.ty));
            let ty = ColumnType::Time(digits);
            let other = match r {
                Class::Time => right.in_type(&ty),
                _ => sql!("time_or_zero({},{})", right.sql(), digits),
            };
            let implied = fsp(&left.ty) == digits && left.is_stored();
            let time = left.in_type(&ty);
            return Ok((if implied { time } else { time.collate("time") }, other));
        }
        match r {
            Class::Text => self.compare_with_text(left, right),
            Class::Date | Class::DateTime | Class::Time => Ok(compare_dates(left, right)),
            _ => match right.integer().and_then(|digits| temporal::parse_datetime(&digits.to_string())) {
                Some(parsed) => {
                    let text = Typed::literal(Value::Text(parsed.text(0)), ColumnType::varchar(19));
                    self.compare_with_text(left, &text)
                }
                None => Ok(self.compare_numbers(&left.number(), &right.number())),
            },
        }
    }

    /// A date beside a text.
    fn compare_with_text(&mut self, left: &Typed, right: &Typed) -> SqlResult<(Sql, Sql)> {
        let digits = fsp(&left.ty);
        let date = class(&left.ty) == Class::Date;
        let Some(text) = right.letters() else {
            let right = sql!("datetime_or_zero({})", right.moment());
            return Ok((left.in_type(&ColumnType::DateTime(6)), right));
        };
        let zeros = self.zero_dates();
        let local = self.local_text(text);
        let text = &*local;
        let parsed = temporal::parse_datetime(text)
            .or_else(|| temporal::parse_zero_date(text, zeros))
            .or_else(|| Some(temporal::begin_of_datetime(text)?.value));
        let Some(parsed) = parsed else {
            let kind = match left.ty {
                ColumnType::Date => "DATE",
                ColumnType::Timestamp(_) => "TIMESTAMP",
                _ => "DATETIME",
            };
            return Err(SqlError::new(1525, format!("Incorrect {kind} value: '{text}'")));
        };
        let midnight = parsed.hour == 0 && parsed.minute == 0 && parsed.second == 0 && parsed.micros == 0;
        if date && midnight {
            return Ok((left.sql(), constant_text(parsed.date_text())));
        }
        if !date && parsed.round(digits).micros == parsed.micros {
            return Ok((left.sql(), constant_text(parsed.text(digits))));
        }
        Ok((left.in_type(&ColumnType::DateTime(6)), constant_text(parsed.text(6))))
    }

    /// The text of a moment without the offset that it may end with.
    pub(crate) fn local_text<'t>(&mut self, text: &'t str) -> Cow<'t, str> {
        let local = local(Cow::Borrowed(text), || self.ctx.session.variables.zone());
        // It holds in this time zone only.
        self.cacheable &= matches!(local, Cow::Borrowed(_));
        local
    }

    /// A text beside a date is read before there are rows, if it is made of literals.
    pub(crate) fn read_before_rows(&self, left: Typed, right: Typed) -> (Typed, Typed) {
        match (is_date(&left), is_date(&right)) {
            (true, _) => {
                let right = self.known(&right);
                (left, right)
            }
            (_, true) => (self.known(&left), right),
            _ => (left, right),
        }
    }

    /// Of several operands that are compared with the first one: texts among dates are dates, if only `0000-00-00`, and a
    /// time among texts that are none is a text.
    pub(super) fn hold_to_dates(&self, all: &mut [Typed]) {
        let is_text = |value: &Typed| is_text(value) && !value.is_parameter();
        let dated = all.iter().any(is_date);
        let Some((value, others)) = all.split_first_mut() else { return };
        let texts = others.iter().any(|other| is_text(other) && (dated || !is_written_time(other)));
        if class(&value.ty) == Class::Time && texts {
            let moment = ColumnType::DateTime(6);
            *value = match dated {
                true => Typed::new(value.in_type(&moment), moment),
                false => self.as_letters(value),
            };
        }
        if !is_text(value) || !others.iter().any(is_date) {
            return;
        }
        // Beside nothing but dates a text that is one is compared so that an index can be used.
        let known = value.letters().is_some_and(|text| temporal::begin_of_datetime(text).is_some());
        if !known || others.iter().any(is_text) {
            *value = Typed::new(sql!("datetime_or_zero({})", value.moment()), ColumnType::DateTime(6));
        }
    }

    /// Of several operands: beside dates, binary strings are texts.
    pub(super) fn read_bytes(&self, all: &mut [Typed]) {
        let others = |value: &Typed| class(&value.ty).is_number() || value.ty == ColumnType::Json;
        if !all.iter().any(is_date) || all.iter().any(others) {
            return;
        }
        for bytes in all.iter_mut().filter(|value| class(&value.ty) == Class::Blob && !value.is_literal()) {
            *bytes = self.text_of_bytes(bytes);
        }
    }
}
