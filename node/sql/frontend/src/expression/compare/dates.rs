//! Comparison of temporal values with each other, with strings and with numbers.

use std::borrow::Cow;

use node_error_codes::ER_WRONG_VALUE;
use node_sql_parser::ast::{Expr, ExprKind};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::{self, AllowedZeroDates};
use node_sql_types::time_zone::apply_utc_offset;
use node_sql_types::types::{ColumnType, Value};

use crate::binder::Binder;
use crate::expression::type_rules::{TypeClass, fsp, type_class};
use crate::expression::typed_expr::{TypedExpr, TypedExprKind};
use crate::sql::{Sql, sql};

pub(crate) fn is_date(value: &TypedExpr) -> bool {
    matches!(type_class(&value.ty), TypeClass::Date | TypeClass::DateTime)
}

/// Returns whether a constant string is converted to the value's type before they are compared.
pub(super) fn converts_constants(value: &TypedExpr) -> bool {
    is_date(value) || is_time_column(value)
}

fn is_time_column(value: &TypedExpr) -> bool {
    type_class(&value.ty) == TypeClass::Time && value.is_table_column()
}

fn is_text(value: &TypedExpr) -> bool {
    type_class(&value.ty) == TypeClass::Text && value.ty != ColumnType::Json
}

/// Returns whether the value is a string literal that parses as a TIME.
fn is_time_literal(value: &TypedExpr) -> bool {
    value.string_literal().is_some_and(|text| temporal::parse_time(text).is_some())
}

/// Replaces an invalid date literal by `0000-00-00` when it is one of several strings compared with a date,
/// as in an IN list. In a comparison of only two operands, the invalid literal is an error instead.
pub(crate) fn invalid_date_as_zero(
    text: &TypedExpr,
    date: &TypedExpr,
    allowed: AllowedZeroDates,
) -> TypedExpr {
    let zero = match date.ty {
        ColumnType::Date => temporal::DateTime::default().format_date(),
        ColumnType::DateTime(digits) | ColumnType::Timestamp(digits) => {
            temporal::DateTime::default().format(digits)
        }
        _ => return text.clone(),
    };
    let allowed = AllowedZeroDates { invalid_day: allowed.invalid_day, ..AllowedZeroDates::ZEROS };
    match text.string_literal() {
        Some(written)
            if type_class(&text.ty) == TypeClass::Text
                && temporal::parse_datetime_prefix(written).is_none()
                && temporal::parse_zero_date(written, allowed).is_none() =>
        {
            TypedExpr::literal(Value::Text(zero), date.ty.clone())
        }
        _ => text.clone(),
    }
}

fn string_literal_sql(text: String) -> Sql {
    TypedExpr::literal(Value::Text(text), ColumnType::varchar(26)).sql()
}

fn compare_dates(left: &TypedExpr, right: &TypedExpr) -> (Sql, Sql) {
    if type_class(&left.ty) == type_class(&right.ty) && fsp(&left.ty) == fsp(&right.ty) {
        return (left.sql(), right.sql());
    }
    let digits = fsp(&left.ty).max(fsp(&right.ty));
    // When a DATETIME literal is compared with a TIME column, only its time part is used.
    // `t = TIMESTAMP'2020-01-01 00:20:24'` is true for the TIME `00:20:24`.
    let is_datetime = |one: &TypedExpr| type_class(&one.ty) == TypeClass::DateTime && one.is_literal();
    if is_time_column(left) && is_datetime(right) || is_time_column(right) && is_datetime(left) {
        let time = |side: &TypedExpr| sql!("to_time({},{})", side.sql(), digits);
        return (time(left).collate("time"), time(right));
    }
    if is_date(left) && is_date(right) && !left.is_column() && right.is_table_column() {
        let (right, left) = compare_dates(right, left);
        return (left, right);
    }
    if is_date(left) && is_date(right) && left.is_table_column() && !right.is_column() {
        return compare_with_full_datetime(left, right.coerce_to(&ColumnType::DateTime(6)));
    }
    let ty = ColumnType::DateTime(digits);
    (left.coerce_to(&ty), right.coerce_to(&ty))
}

/// Compares a date with a DATETIME(6). A column stays unchanged, so that its index can be used.
fn compare_with_full_datetime(date: &TypedExpr, datetime: Sql) -> (Sql, Sql) {
    if !date.is_table_column() {
        return (date.coerce_to(&ColumnType::DateTime(6)), datetime);
    }
    let zero = temporal::DateTime::default();
    let stored = if date.ty == ColumnType::Date { zero.format_date() } else { zero.format(fsp(&date.ty)) };
    (date.sql(), sql!("shorten_datetime({},{})", datetime, stored.len()))
}

impl Binder<'_> {
    /// Returns whether a name refers to a stored program's variable, or to a constant column of a derived table.
    fn names_constant(&self, qualifier: &[String], name: &str) -> bool {
        let is_constant = self.scopes.iter().rev().find_map(|scope| {
            let (table, column) = scope.find_column(qualifier, name).ok()??;
            Some(scope.tables[table].columns[column].is_constant)
        });
        is_constant == Some(true) || self.find_local_variable(qualifier, name).is_some()
    }

    /// Drops the time of day from a string that is compared with a DATE, if both operands reference columns. If the
    /// column `s` holds `'2024-01-31 10:00:00'`, `d = s` is true for that day, but not with the same string as a
    /// literal.
    pub(super) fn truncate_string_to_date(
        &self,
        written: [&Expr; 2],
        left: TypedExpr,
        right: TypedExpr,
    ) -> (TypedExpr, TypedExpr) {
        let day = |text: &TypedExpr| {
            TypedExpr::new(sql!("substr(datetime_or_zero({}),1,10)", text.as_datetime()), ColumnType::Date)
        };

        let references_columns = |written: &Expr| {
            written.contains(|part| match &part.kind {
                ExprKind::Column { qualifier, name } => !self.names_constant(qualifier, name),
                _ => false,
            })
        };
        // MySQL's join optimizer adds this conversion, and a single-table UPDATE or DELETE bypasses it.
        let is_single_table_change = !self.scope().targets.is_empty() && self.scope().tables.len() == 1;
        let is_converted = written.into_iter().all(references_columns) && !is_single_table_change;
        let is_string = |value: &TypedExpr| is_text(value) || value.is_binary_string();
        let is_read_as_string = |value: &TypedExpr| {
            !is_converted
                && is_text(value)
                && matches!(
                    value.node,
                    TypedExprKind::TemporalString { folded: None, .. } | TypedExprKind::Conditional(_)
                )
        };
        match (&left.ty, &right.ty) {
            // Without that conversion, MySQL parses the string form.
            _ if is_date(&left) && is_read_as_string(&right) => (left, right.clone().with_sql(right.sql())),
            _ if is_date(&right) && is_read_as_string(&left) => (left.clone().with_sql(left.sql()), right),
            _ if !is_converted => (left, right),
            (ColumnType::Date, _) if is_string(&right) => {
                let right = day(&right);
                (left, right)
            }
            (_, ColumnType::Date) if is_string(&left) => (day(&left), right),
            _ => (left, right),
        }
    }

    pub(super) fn compare_temporal(&mut self, left: &TypedExpr, right: &TypedExpr) -> SqlResult<(Sql, Sql)> {
        let (l, r) = (type_class(&left.ty), type_class(&right.ty));
        if !l.is_temporal() {
            let (r, l) = self.compare_temporal(right, left)?;
            return Ok((l, r));
        }
        if (l, r) == (TypeClass::Time, TypeClass::Text) && !(left.is_column() && is_time_literal(right)) {
            // A string is compared as a TIME only if it is a literal and the other operand is a column. `t = '0:20:24'`
            // matches `00:20:24`, but `t = CONCAT(n, ':20:24')` with `n = 0` does not.
            let left = self.as_connection_string(left);
            return self.coerce_operands(&left, right);
        }
        if l == TypeClass::Time && (r == TypeClass::Time || r == TypeClass::Text) {
            let digits = fsp(&left.ty).max(fsp(&right.ty));
            let ty = ColumnType::Time(digits);
            let other = match r {
                TypeClass::Time => right.coerce_to(&ty),
                _ => sql!("time_or_zero({},{})", right.sql(), digits),
            };
            let implied = fsp(&left.ty) == digits && left.is_table_column();
            let time = left.coerce_to(&ty);
            return Ok((if implied { time } else { time.collate("time") }, other));
        }
        match r {
            TypeClass::Text => self.compare_date_with_string(left, right),
            TypeClass::Int if right.ty == ColumnType::Year && is_date(left) => {
                let start = sql!("(number_text({},4,0) || '-00-00 00:00:00.000000')", right.sql());
                Ok(compare_with_full_datetime(left, start))
            }
            TypeClass::Date | TypeClass::DateTime | TypeClass::Time => Ok(compare_dates(left, right)),
            _ => {
                let allows_invalid = self.zero_dates().invalid_day;
                let parse = |digits: String| {
                    let invalid = || temporal::parse_invalid_date(&digits).filter(|_| allows_invalid);
                    temporal::parse_datetime(&digits).or_else(invalid)
                };
                let folded = || {
                    let constant =
                        right.constant && r == TypeClass::Int && is_date(left) && left.is_table_column();
                    let text = TypedExpr { constant, ..right.cast(&ColumnType::varchar(20)) };
                    self.fold_string_constant(&text).string_literal().map(str::to_owned)
                };
                match right.integer_literal().map(|digits| digits.to_string()).or_else(folded).and_then(parse)
                {
                    Some(parsed) => {
                        let text = TypedExpr::literal(Value::Text(parsed.format(0)), ColumnType::varchar(19));
                        self.compare_date_with_string(left, &text)
                    }
                    None => Ok(self.compare_numbers(&left.as_fractional_number(), &right.as_number())),
                }
            }
        }
    }

    fn compare_date_with_string(&mut self, left: &TypedExpr, right: &TypedExpr) -> SqlResult<(Sql, Sql)> {
        let digits = fsp(&left.ty);
        let date = type_class(&left.ty) == TypeClass::Date;
        let Some(text) = right.string_literal() else {
            let right = sql!("datetime_or_zero({})", right.as_datetime());
            return Ok(compare_with_full_datetime(left, right));
        };
        let zeros = self.zero_dates();
        let local = self.shift_to_session_time_zone(text);
        let text = &*local;
        let parsed = temporal::parse_datetime(text)
            .or_else(|| temporal::parse_zero_date(text, zeros))
            .or_else(|| Some(temporal::parse_datetime_prefix(text)?.value));
        let Some(parsed) = parsed else {
            let kind = match left.ty {
                ColumnType::Date => "DATE",
                ColumnType::Timestamp(_) => "TIMESTAMP",
                _ => "DATETIME",
            };
            return Err(SqlError::new(ER_WRONG_VALUE, format!("Incorrect {kind} value: '{text}'")));
        };
        let midnight = parsed.hour == 0 && parsed.minute == 0 && parsed.second == 0 && parsed.micros == 0;
        if date && midnight {
            return Ok((left.sql(), string_literal_sql(parsed.format_date())));
        }
        if !date && parsed.round(digits).micros == parsed.micros {
            return Ok((left.sql(), string_literal_sql(parsed.format(digits))));
        }
        Ok(compare_with_full_datetime(left, string_literal_sql(parsed.format(6))))
    }

    /// Converts a datetime literal that ends in a time zone offset to the session's time zone.
    pub(crate) fn shift_to_session_time_zone<'t>(&mut self, text: &'t str) -> Cow<'t, str> {
        let local = apply_utc_offset(Cow::Borrowed(text), || self.ctx.session.variables.zone());
        // A converted literal depends on the session's time zone, so the plan cannot be cached.
        self.output.cacheable &= matches!(local, Cow::Borrowed(_));
        local
    }

    /// Folds a constant string operand into a literal if the other operand is a date or a TIME column.
    pub(crate) fn fold_date_operands(&self, left: TypedExpr, right: TypedExpr) -> (TypedExpr, TypedExpr) {
        match (converts_constants(&left), converts_constants(&right)) {
            (true, _) => {
                let right = self.fold_string_constant(&right);
                (left, right)
            }
            (_, true) => (self.fold_string_constant(&left), right),
            _ => (left, right),
        }
    }

    /// Converts the first of several compared operands. A string compared with dates becomes a date
    /// (`0000-00-00` if invalid), and a TIME compared with strings that are not times becomes a string.
    pub(super) fn unify_temporal_operands(&self, all: &mut [TypedExpr]) {
        let has_dates = all.iter().any(is_date);
        let Some((value, others)) = all.split_first_mut() else { return };
        if is_time_column(value) {
            others.iter_mut().for_each(|other| *other = self.fold_string_constant(other));
        }
        // Beside a number, strings are compared with a TIME as times. `t IN ('0:20:24', 5)` matches `00:20:24`, but
        // `t IN ('0:20:24', 'x')` does not.
        if type_class(&value.ty) == TypeClass::Time
            && others.iter().any(|other| type_class(&other.ty).is_number())
        {
            for text in others.iter_mut().filter(|other| is_text(other) && !other.is_column()) {
                *text = TypedExpr::new(sql!("time_or_zero({},6)", text.sql()), ColumnType::Time(6));
            }
        }
        let texts = others.iter().any(|other| is_text(other) && (has_dates || !is_time_literal(other)));
        let has_cast_time =
            has_dates && others.iter().any(|other| matches!(other.node, TypedExprKind::CastParameter { .. }));
        if type_class(&value.ty) == TypeClass::Time && (texts || has_cast_time) {
            let datetime = ColumnType::DateTime(6);
            *value = match has_dates {
                true => TypedExpr::new(value.coerce_to(&datetime), datetime),
                false => self.as_connection_string(value),
            };
        }
        if !is_text(value) || !others.iter().any(is_date) {
            return;
        }
        // Leave a valid date literal as it is if all other operands are dates, so that an index can be used.
        let is_date_literal =
            value.string_literal().is_some_and(|text| temporal::parse_datetime_prefix(text).is_some());
        if !is_date_literal || others.iter().any(is_text) {
            *value = TypedExpr::new(sql!("datetime_or_zero({})", value.sql()), ColumnType::DateTime(6));
        }
    }

    /// Converts binary strings to character strings if another operand is a date.
    pub(super) fn binary_operands_as_strings(&self, all: &mut [TypedExpr]) {
        let others = |value: &TypedExpr| type_class(&value.ty).is_number() || value.ty == ColumnType::Json;
        if !all.iter().any(is_date) || all.iter().any(others) {
            return;
        }
        for bytes in
            all.iter_mut().filter(|value| type_class(&value.ty) == TypeClass::Blob && !value.is_literal())
        {
            *bytes = self.binary_as_string(bytes);
        }
    }
}
