//! LIKE and BETWEEN.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal;
use node_sql_types::types::{ColumnType, Value};

use super::super::ast::{BinaryOp, Expr, ExprKind};
use super::super::binder::Binder;
use super::super::sql::{Sql, quote_text, sql};
use super::super::typed::Typed;
use super::super::typing::{Class, class};
use super::dates::{beside_date, is_date};
use super::years::plain_year;

/// Whether what a column of dates is compared with is written there, and dates all of it.
fn all_say_dates([value, others @ ..]: &[Typed; 3]) -> bool {
    let says_date = |other: &Typed| match other.value() {
        Some(Value::Int(digits)) => temporal::parse_datetime(&digits.to_string()).is_some(),
        Some(Value::Text(text)) => temporal::parse_datetime(text).is_some(),
        _ => false,
    };
    is_date(value) && value.is_stored() && others.iter().all(says_date)
}

impl Binder<'_> {
    /// `x BETWEEN a AND b`.
    pub(crate) fn between(&mut self, value: &Expr, low: &Expr, high: &Expr, not: bool) -> SqlResult<Typed> {
        if low == high && matches!(low.kind, ExprKind::Str(_)) {
            let same = self.comparison(BinaryOp::Equal, value, low)?;
            let other = sql!("(NOT {})", same.sql());
            return Ok(if not { same.written_as(other) } else { same });
        }
        let mut all = [
            self.operand_beside(value, &[low, high])?,
            self.operand_beside(low, &[value, high])?,
            self.operand_beside(high, &[value, low])?,
        ];
        // All are numbers if one is and another is a text.
        let is_text = |value: &Typed| {
            matches!(class(&value.ty), Class::Text | Class::Blob) && value.ty != ColumnType::Json
        };
        let texts = all.iter().any(|value| is_text(value) || class(&value.ty).is_temporal());
        let numbers = all.iter().any(|value| class(&value.ty).is_number());
        if texts && numbers && !all_say_dates(&all) {
            for value in all.iter_mut().filter(|value| !value.is_parameter()) {
                *value = Typed { constant: value.constant, ..value.number() };
            }
        } else if class(&all[0].ty).is_temporal() {
            self.agreed_collation(&all, "between", true)?;
        }
        // Of what functions have made of texts it reads the text.
        for value in all.iter_mut().filter(|value| is_text(value) && value.has_moment()) {
            *value = value.clone().written_as(value.sql());
        }
        if all[0].ty != ColumnType::Year {
            all.iter_mut().for_each(plain_year);
        }
        self.read_bytes(&mut all);
        self.hold_to_one(&mut all, "between")?;
        self.hold_to_dates(&mut all);
        let [value, low, high] = all;
        let (low, high) = (beside_date(&low, &value), beside_date(&high, &value));
        let (l1, least) = self.comparable(&value, &low)?;
        let (l2, most) = self.comparable(&value, &high)?;
        let prefix = if not { "NOT " } else { "" };
        let sql = match l1 == l2 {
            true => sql!("({} {}BETWEEN {} AND {})", l1, prefix, least, most),
            false => sql!("({}({} >= {} AND {} <= {}))", prefix, l1, least, l2, most),
        };
        let mut test = Typed::new(sql, ColumnType::BIGINT);
        test.nullable = value.nullable || low.nullable || high.nullable;
        Ok(test)
    }

    fn no_backslash(&self) -> bool {
        self.ctx.session.variables.no_backslash_escapes()
    }

    /// What stands before a `%` or `_` that is none; `None`: a backslash.
    fn escape(&mut self, escape: Option<&Expr>) -> SqlResult<Option<Sql>> {
        let Some(escape) = escape else { return Ok(self.no_backslash().then(|| Sql::text("''"))) };
        let value = self.expr(escape)?;
        // Without backslashes in texts there has to be one.
        let least = usize::from(self.no_backslash());
        if value.letters().is_some_and(|text| !(least..=1).contains(&text.chars().count())) {
            return Err(SqlError::wrong_arguments("ESCAPE"));
        }
        Ok(Some(value.sql()))
    }

    /// LIKE.
    pub(crate) fn like(
        &mut self,
        value: &Expr,
        pattern: &Expr,
        escape: Option<&Expr>,
        not: bool,
    ) -> SqlResult<Typed> {
        let (value, pattern) = (self.operand(value)?.bit_as_bytes(), self.operand(pattern)?.bit_as_bytes());
        let binary = class(&value.ty) == Class::Blob || class(&pattern.ty) == Class::Blob;
        let wanted = self.agreed_collation(&[&value, &pattern], "like", !binary)?.sqlite_name();
        let collation = if binary { "BINARY" } else { wanted };
        let escape = self.escape(escape)?;
        let text = value.text();
        let how = quote_text(if binary { "bytes" } else { collation });
        let backslash = || Sql::text("'\\'");
        let escaped = escape.clone().unwrap_or_else(backslash);
        let mut sql = sql!("my_like({},{},{},{})", &text, pattern.text(), escaped, how);
        if not {
            sql = sql!("(NOT {})", sql);
        } else if let (Some(letters), None, Class::Text) = (pattern.letters(), escape, class(&value.ty))
            && value.implied_collation() == Some(collation)
        {
            // A fixed beginning lets an index be used.
            let fixed: String = letters.chars().take_while(|c| !matches!(c, '%' | '_' | '\\')).collect();
            if !fixed.is_empty() && fixed.chars().all(char::is_alphanumeric) {
                let constant =
                    |text: String| Typed::literal(Value::Text(text), ColumnType::varchar(26)).sql();
                let (low, high) = (constant(fixed.clone()), constant(format!("{fixed}\u{10FFFF}")));
                sql = sql!("({} >= {} AND {} < {} AND {})", &text, low, &text, high, sql);
            }
        }
        let mut test = Typed::new(sql, ColumnType::BIGINT);
        test.nullable = value.nullable || pattern.nullable;
        Ok(test)
    }
}
