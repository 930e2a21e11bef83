//! Comparisons: which form and collation both sides take.

mod dates;
mod membership;
mod numbers;
mod patterns;
mod rows;
mod years;

use node_sql_types::coercibility::Coercibility;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};

use super::ast::{BinaryOp, Expr, ExprKind};
use super::binder::Binder;
use super::collations::illegal_mix;
use super::print::operator;
use super::sql::{Sql, sql};
use super::typed::Typed;
use super::typing::{Class, class, is_numbered, text_length, varchar};
pub(crate) use dates::{beside_date, is_date};
use membership::gives_a_row;
use years::plain_year;

impl Binder<'_> {
    /// The SQL of both sides, ready to be compared by any of SQLite's operators; the left side carries the
    /// collation where one must be named.
    pub(crate) fn comparable(&mut self, left: &Typed, right: &Typed) -> SqlResult<(Sql, Sql)> {
        let (l, r) = self.operands_of(left, right)?;
        if l.last_collation().is_some() || !(l.collates() || r.collates()) {
            return Ok((l, r));
        }
        // One that is named anywhere within an operand would count for all of it.
        let implied = || left.implied_collation().or_else(|| right.implied_collation());
        let own = r.last_collation().or_else(implied).unwrap_or("BINARY");
        Ok((l.collate(own), r))
    }

    fn operands_of(&mut self, left: &Typed, right: &Typed) -> SqlResult<(Sql, Sql)> {
        if left.has_more_digits() || right.has_more_digits() {
            // With all digits that a quotient has.
            return self.operands_of(&left.exact(), &right.exact());
        }
        let (l, r) = (class(&left.ty), class(&right.ty));
        if [left, right].iter().any(|side| side.ty == ColumnType::Json)
            && l != Class::Null
            && r != Class::Null
        {
            return Ok((left.json_weight(), right.json_weight()));
        }
        if left.is_parameter() || right.is_parameter() {
            return Ok(self.compare_with_parameter(left, right));
        }
        if let Some(other) = self.read_beside(right, left) {
            return self.operands_of(left, &other);
        }
        if let Some(other) = self.read_beside(left, right) {
            return self.operands_of(&other, right);
        }
        match (l, r) {
            (Class::Null, _) | (_, Class::Null) => Ok((left.sql(), right.sql())),
            (Class::Text, Class::Text) => {
                let wanted = self.common_collation(&[left, right]).sqlite_name();
                Ok(collated(left, right, wanted))
            }
            (Class::Blob, _) | (_, Class::Blob) if !l.is_number() && !r.is_number() => {
                Ok((as_blob(left), as_blob(right)))
            }
            (Class::Int, Class::Text) | (Class::Text, Class::Int)
                if [left, right].iter().any(|b| is_numbered(&b.ty)) =>
            {
                Ok((left.number().sql(), right.number().sql()))
            }
            // With all digits, not with those that are shown.
            _ if l.is_number() && r.is_number() => Ok(self.compare_numbers(left, right)),
            _ if l.is_temporal() || r.is_temporal() => self.compare_temporal(left, right),
            _ => {
                let (left, right) = (numbers::beside(left, right), numbers::beside(right, left));
                Ok(self.compare_numbers(&left, &right))
            }
        }
    }

    /// What an operand is read as because of the one that it stands beside, if that is something else than itself.
    fn read_beside(&self, value: &Typed, other: &Typed) -> Option<Typed> {
        if let Some(text) = written_text(value, other) {
            return Some(text);
        }
        if value.is_of_nulls() {
            let text = Typed::new(value.sql(), varchar(1, self.collation));
            return Some(text.with_coercibility(Coercibility::Numeric));
        }
        if let Some(year) = years::of_date(value, other) {
            return Some(year);
        }
        let bytes = class(&value.ty) == Class::Blob && !value.is_literal();
        (bytes && is_date(other)).then(|| self.text_of_bytes(value))
    }

    fn text_of_bytes(&self, bytes: &Typed) -> Typed {
        Typed::new(sql!("my_text({})", bytes.sql()), varchar(text_length(&bytes.ty), self.collation))
            .with_coercibility(Coercibility::Numeric)
    }

    /// `left op right` for operands or rows.
    pub(crate) fn comparison(&mut self, op: BinaryOp, left: &Expr, right: &Expr) -> SqlResult<Typed> {
        match (&left.kind, &right.kind) {
            (ExprKind::Row(l), ExprKind::Row(r)) if l.len() == r.len() => {
                return self.compare_rows(op, l.len(), &mut |binder, op, at| {
                    binder.comparison(op, &l[at], &r[at]).map(|test| test.sql())
                });
            }
            (ExprKind::Row(_) | ExprKind::Subquery(_), ExprKind::Row(_) | ExprKind::Subquery(_))
                if gives_a_row(left) || gives_a_row(right) =>
            {
                return self.compare_with_row_query(op, left, right);
            }
            (ExprKind::Row(items), _) => return Err(SqlError::operand_columns(items.len())),
            _ => {}
        }
        let (mut one, mut other) =
            (self.operand_beside(left, &[right])?, self.operand_beside(right, &[left])?);
        if let Some(document) = beside_document(right, &one) {
            other = document;
        } else if let Some(document) = beside_document(left, &other) {
            one = document;
        }
        let (one, other) = self.read_before_rows(one, other);
        let (one, other) = dates::read_as_days([left, right], one, other);
        self.compare_values(op, &one, &other)
    }

    /// `left op right` of values.
    pub(crate) fn compare_values(&mut self, op: BinaryOp, left: &Typed, right: &Typed) -> SqlResult<Typed> {
        self.check_texts(&[left, right], operator(op))?;
        self.compare_freely(op, left, right)
    }

    /// 1267 for texts, or one and a NULL, that hold to no collation together.
    fn check_texts(&self, sides: &[&Typed; 2], operation: &str) -> SqlResult<()> {
        let classes = sides.map(|side| class(&side.ty));
        let is_binary = |side: &&Typed| class(&side.ty) == Class::Blob && !side.is_literal();
        if classes.contains(&Class::Text)
            && sides.iter().any(|side| side.coercibility == Coercibility::None)
            && sides.iter().any(|side| is_binary(side) && !side.is_of_nulls())
        {
            return Err(illegal_mix(sides, operation));
        }
        if classes.contains(&Class::Text) && classes.iter().all(|c| matches!(c, Class::Text | Class::Null)) {
            self.agreed_collation(sides, operation, true)?;
        }
        Ok(())
    }

    /// The same where texts may hold to different collations.
    pub(crate) fn compare_freely(&mut self, op: BinaryOp, left: &Typed, right: &Typed) -> SqlResult<Typed> {
        if op != BinaryOp::NullSafeEqual && (self.is_null_anyway(left) || self.is_null_anyway(right)) {
            return Ok(Typed::null(ColumnType::BIGINT));
        }
        let (l, r) = self.comparable(left, right)?;
        let sign = if op == BinaryOp::NullSafeEqual { "IS" } else { operator(op) };
        let mut test = Typed::new(sql!("({} {} {})", l, sign, r), ColumnType::BIGINT);
        test.nullable = op != BinaryOp::NullSafeEqual && (left.nullable || right.nullable);
        Ok(test)
    }

    /// What is beside a NULL is not looked at. But an aggregate makes one row of many.
    fn is_null_anyway(&self, value: &Typed) -> bool {
        value.is_null_literal() && !self.has_aggregates()
    }

    /// Of several operands that are compared with the first one, that with the lowest coercibility says for all of them how;
    /// one that is binary makes all so. A YEAR is a plain number here, but in BETWEEN.
    pub(crate) fn hold_to_one(&self, all: &mut [Typed], operation: &str) -> SqlResult<()> {
        if operation != "between" {
            all.iter_mut().for_each(plain_year);
        }
        let is = |value: &Typed, wanted: Class| {
            class(&value.ty) == wanted && value.ty != ColumnType::Json && !value.is_parameter()
        };
        let Some((first, others)) = all.split_first() else { return Ok(()) };
        let texts = others.iter().any(|value| is(value, Class::Text));
        let binary = |value: &Typed| is(value, Class::Blob) && !value.is_literal() && !value.is_of_nulls();
        if is(first, Class::Text) && others.iter().any(binary) || binary(first) && texts {
            let before = all.iter().position(binary).unwrap_or(0);
            self.agreed_collation(&all[..before], operation, true)?;
            if all.iter().any(|b| is(b, Class::Text) && b.coercibility == Coercibility::None) {
                return Err(illegal_mix(all, operation));
            }
            for text in all.iter_mut().filter(|value| is(value, Class::Text)) {
                let ty = ColumnType::VarBinary(text_length(&text.ty));
                *text = Typed { nullable: text.nullable, ..Typed::new(as_blob(text), ty) };
            }
            return Ok(());
        }
        if !texts || !(is(first, Class::Text) || class(&first.ty) == Class::Null || first.is_of_nulls()) {
            return Ok(());
        }
        let collation = self.agreed_collation(all, operation, true)?;
        let lowest = all.iter().filter(|b| is(b, Class::Text)).map(|text| text.coercibility).min();
        let other = first.collation().is_some_and(|own| own != collation);
        let Some(lowest) =
            lowest.filter(|held| is(first, Class::Text) && (other || *held == Coercibility::Explicit))
        else {
            return Ok(());
        };
        let ty = varchar(text_length(&first.ty), collation);
        all[0] = Typed { ty, coercibility: lowest, ..all[0].clone().computed() };
        Ok(())
    }
}

impl Typed {
    /// What orders as MySQL orders documents; what is no JSON counts as a scalar in one.
    pub(crate) fn json_weight(&self) -> Sql {
        let sql = match class(&self.ty) {
            Class::Decimal => sql!("CAST({} AS REAL)", self.sql()),
            _ => self.sql(),
        };
        match self.ty {
            ColumnType::Json => sql!("json_weight({})", sql),
            _ => sql!("scalar_weight({})", sql),
        }
    }
}

/// Two texts in this collation of SQLite's.
fn collated(left: &Typed, right: &Typed, wanted: &'static str) -> (Sql, Sql) {
    // SQLite asks the left side first, and there a column of a derived table has an answer too, but the wrong one.
    let plain = left.is_literal() || left.is_parameter();
    let of_right = || right.implied_collation().filter(|_| plain);
    let implied = left.implied_collation().or_else(of_right).unwrap_or("BINARY");
    // An index finds any member of an ENUM but ''.
    let is_found = |side: &Typed, other: &Typed| {
        let named = other.letters().is_some_and(|text| !text.is_empty());
        named && matches!(side.ty, ColumnType::Enum { .. })
    };
    let shown = |side: &Typed, other: &Typed| side.ty.has_blank_member() && !is_found(side, other);
    let form = |side: &Typed, other: &Typed| if shown(side, other) { side.text() } else { side.sql() };
    let (l, r) = (form(left, right), form(right, left));
    // What is made of a column has no collation of its own.
    (if implied != wanted || shown(left, right) { l.collate(wanted) } else { l }, r)
}

fn as_blob(value: &Typed) -> Sql {
    match (class(&value.ty), value.letters()) {
        // Also one that is binary because all of the connection is.
        (_, Some(text)) => {
            Typed::literal(Value::Bytes(text.as_bytes().to_vec()), ColumnType::VarBinary(0)).sql()
        }
        (Class::Blob, _) => value.sql(),
        _ => sql!("my_bytes({})", value.bytes()),
    }
}

/// The text that a hexadecimal literal is beside one of a column.
fn written_text(bytes: &Typed, beside: &Typed) -> Option<Typed> {
    let Some(Value::Bytes(bytes)) = bytes.value() else { return None };
    let collation = beside.collation().filter(|own| own.info().charset.starts_with("utf8"))?;
    if class(&beside.ty) != Class::Text || beside.coercibility > Coercibility::Implicit {
        return None;
    }
    let text = String::from_utf8(bytes.clone()).ok()?;
    let ty = varchar(u32::try_from(text.chars().count()).unwrap_or(u32::MAX), collation);
    Some(Typed::literal(Value::Text(text), ty))
}

/// Conditions that one word joins: of many both halves are put together, because SQLite's trees may not be high.
fn joined(mut conditions: Vec<Sql>, word: &'static str) -> Sql {
    if conditions.len() <= 16 {
        return Sql::join(conditions, word);
    }
    let second = conditions.split_off(conditions.len() / 2);
    sql!("({}){}({})", joined(conditions, word), word, joined(second, word))
}

/// TRUE is 1, but beside a document it is one.
pub(crate) fn beside_document(expr: &Expr, other: &Typed) -> Option<Typed> {
    match expr.kind {
        ExprKind::Bool(value) if other.ty == ColumnType::Json => {
            Some(Typed::literal(Value::Text(value.to_string()), ColumnType::Json))
        }
        _ => None,
    }
}
