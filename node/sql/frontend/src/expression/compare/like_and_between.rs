//! Binding of LIKE and BETWEEN.

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal;
use node_sql_types::types::{ColumnType, Value};

use super::dates::{invalid_date_as_zero, is_date};
use super::numbers::as_numeric_operand;
use super::years::treat_year_as_integer;
use crate::binder::Binder;
use crate::expression::binary_strings::unify_charsets;
use crate::expression::type_rules::{TypeClass, type_class};
use crate::expression::typed_expr::TypedExpr;
use crate::mode::Usage;
use crate::sql::{Sql, quote_text, sql};

/// Returns whether a bound is a computed date, or a literal that parses as a date.
fn is_date_bound(bound: &TypedExpr) -> bool {
    match bound.literal_value() {
        Some(Value::Int(digits)) => *digits == 0 || temporal::parse_datetime(&digits.to_string()).is_some(),
        Some(Value::Text(text)) => temporal::parse_datetime(text).is_some(),
        _ => is_date(bound) && !bound.is_column(),
    }
}

impl Binder<'_> {
    pub(crate) fn bind_between(
        &mut self,
        value: &Expr,
        low: &Expr,
        high: &Expr,
        not: bool,
    ) -> SqlResult<TypedExpr> {
        if low == high && matches!(low.kind, ExprKind::Str(_)) {
            let same = self.bind_comparison(BinaryOp::Equal, value, low, Usage::Value)?;
            let other = sql!("(NOT {})", same.sql());
            return Ok(if not { same.with_sql(other) } else { same });
        }
        let mut all = [self.bind_expr(value)?, self.bind_expr(low)?, self.bind_expr(high)?];
        let numbers = all.iter().any(|value| type_class(&value.ty).is_number());
        // BETWEEN compares JSON values as text, so the JSON number 10 is not between the JSON numbers 9 and 11.
        for json in all.iter_mut().filter(|value| value.ty == ColumnType::Json) {
            *json = if numbers { json.as_number() } else { json.json_as_text() };
        }
        // If numbers are mixed with strings or dates, all operands are compared as numbers. `'10' BETWEEN 9 AND '11'`
        // is true.
        let is_text = |value: &TypedExpr| matches!(type_class(&value.ty), TypeClass::Text | TypeClass::Blob);
        let texts = all.iter().any(|value| is_text(value) || type_class(&value.ty).is_temporal());
        let is_date_column = is_date(&all[0]) && all[0].is_table_column();
        if texts && numbers && !(is_date_column && all[1..].iter().all(is_date_bound)) {
            if !is_date_column {
                [value, low, high].into_iter().for_each(|operand| self.keep_sent_dates(operand));
            }
            // A bound that is a date still gets as many digits as the column has.
            let ty = if all[0].ty == ColumnType::Date { ColumnType::Date } else { ColumnType::DateTime(6) };
            let is_converted = |bound: &&mut TypedExpr| {
                is_date_column
                    && (bound.constant || bound.is_parameter())
                    && is_date_bound(bound)
                    && type_class(&bound.ty) != TypeClass::DateTime
                    && bound.literal_value() != Some(&Value::Int(0))
            };
            all[1..].iter_mut().filter(is_converted).for_each(|bound| *bound = bound.cast(&ty));
            // The bounds of an integer column keep digits that a double would lose.
            let column = Some(all[0].clone())
                .filter(|first| first.is_table_column() && matches!(first.ty, ColumnType::Int { .. }));
            for value in &mut all {
                let exact = column
                    .as_ref()
                    .filter(|_| is_text(value) && !value.is_column())
                    .map(|column| as_numeric_operand(value, column));
                *value = TypedExpr {
                    constant: value.constant,
                    ..exact.unwrap_or_else(|| value.as_fractional_number())
                };
            }
        } else if type_class(&all[0].ty).is_temporal() {
            self.require_common_collation(&all, "between", true)?;
        }
        // One floating-point operand makes both comparisons floating-point, unless a column is searched.
        if !all[0].is_table_column() && all.iter().any(|value| type_class(&value.ty) == TypeClass::Double) {
            for exact in
                all.iter_mut().filter(|value| type_class(&value.ty).is_number() && !value.is_table_column())
            {
                *exact = TypedExpr {
                    nullable: exact.nullable,
                    ..TypedExpr::new(exact.as_real(), ColumnType::DOUBLE)
                };
            }
        }
        if all[0].ty != ColumnType::Year {
            all.iter_mut().for_each(treat_year_as_integer);
        }
        self.binary_operands_as_strings(&mut all);
        self.unify_operand_collations(&mut all, "between")?;
        self.unify_temporal_operands(&mut all);
        let [value, low, high] = all;
        let [low, high] = [&low, &high].map(|bound| invalid_date_as_zero(bound, &value, self.zero_dates()));
        let (l1, least) = self.coerce_for_comparison(&value, &low)?;
        let (l2, most) = self.coerce_for_comparison(&value, &high)?;
        let prefix = if not { "NOT " } else { "" };
        let sql = match l1 == l2 {
            true => sql!("({} {}BETWEEN {} AND {})", l1, prefix, least, most),
            false => sql!("({}({} >= {} AND {} <= {}))", prefix, l1, least, l2, most),
        };
        let mut test = TypedExpr::new(sql, ColumnType::BIGINT);
        test.nullable = value.nullable || low.nullable || high.nullable;
        Ok(test)
    }

    fn no_backslash_escapes(&self) -> bool {
        self.ctx.session.variables.no_backslash_escapes()
    }

    /// Binds the ESCAPE character of LIKE. `None` means the default, a backslash.
    fn bind_like_escape(&mut self, escape: Option<&Expr>) -> SqlResult<Option<Sql>> {
        let Some(escape) = escape else { return Ok(self.no_backslash_escapes().then(|| Sql::text("''"))) };
        let value = self.bind_expr(escape)?;
        // With NO_BACKSLASH_ESCAPES, the escape character must not be empty.
        let least = usize::from(self.no_backslash_escapes());
        if value.string_literal().is_some_and(|text| !(least..=1).contains(&text.chars().count())) {
            return Err(SqlError::wrong_arguments("ESCAPE"));
        }
        Ok(Some(value.sql()))
    }

    pub(crate) fn bind_like(
        &mut self,
        value: &Expr,
        pattern: &Expr,
        escape: Option<&Expr>,
        not: bool,
    ) -> SqlResult<TypedExpr> {
        let value = self.bind_expr(value)?.bit_as_bytes();
        let has_bound_prefix = value.is_table_column() && self.is_bound_prefix_pattern(pattern);
        let mut operands = [value, self.bind_expr(pattern)?.bit_as_bytes()];
        unify_charsets(&mut operands);
        let [value, pattern] = operands;
        let binary = type_class(&value.ty) == TypeClass::Blob || type_class(&pattern.ty) == TypeClass::Blob;
        let common = self.require_common_collation(&[&value, &pattern], "like", !binary)?;
        let collation = if binary { "BINARY" } else { common.sqlite_name() };
        let literal_escape = match escape.map(|escape| &escape.kind) {
            None => Some(""),
            Some(ExprKind::Str(escape)) => Some(escape.as_str()),
            Some(_) => None,
        };
        let escape = self.bind_like_escape(escape)?;
        let text = value.as_string();
        let mode = quote_text(if binary { "bytes" } else { collation });
        let backslash = || Sql::text("'\\'");
        let escaped = escape.clone().unwrap_or_else(backslash);
        let mut sql = sql!("my_like({},{},{},{})", &text, pattern.as_string(), escaped, mode);
        if not {
            sql = sql!("(NOT {})", sql);
        } else if escape.is_none()
            && value.is_column()
            && type_class(&value.ty) == TypeClass::Text
            && (pattern.is_literal() || pattern.is_parameter())
            && self.output.tables.iter().any(|used| used.table.id == 0)
        {
            // This always-true condition passes the pattern to the scan of a system table.
            sql = sql!("({} AND {} IS NOT ifnull(CAST({} AS BLOB),x''))", sql, &text, pattern.sql());
        } else if let Some(escape) = literal_escape
            && type_class(&value.ty) == TypeClass::Text
            && value.implied_collation() == Some(collation)
        {
            // Add a range condition on the LIKE pattern's constant prefix, so that an index can be used.
            let constant = |text: &str| TypedExpr::literal(text.into(), ColumnType::varchar(26)).sql();
            // In some collations, all supplementary characters have the weight of the last one.
            let padding = "\u{10FFFF}".repeat(32);
            let bounds = match pattern.string_literal().map(|pattern| common.like_prefix(pattern, escape)) {
                Some("") => None,
                Some(prefix) => Some((constant(prefix), constant(&[prefix, &padding].concat()))),
                None => has_bound_prefix.then(|| {
                    let prefix = sql!(
                        "like_prefix({},{},{})",
                        pattern.sql(),
                        usize::from(common.info().id),
                        constant(escape)
                    );
                    (prefix.clone(), sql!("({} || {})", prefix, constant(&padding)))
                }),
            };
            if let Some((low, high)) = bounds {
                sql = sql!("({} >= {} AND {} < {} AND {})", &text, low, &text, high, sql);
            }
        }
        let mut test = TypedExpr::new(sql, ColumnType::BIGINT);
        test.nullable = value.nullable || pattern.nullable;
        Ok(test)
    }
}
