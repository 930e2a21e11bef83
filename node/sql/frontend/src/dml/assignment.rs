//! Coercion of values that are assigned to columns of a different type.

use std::sync::Arc;

use node_sql_functions::{Property, json_conversion_kind};
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, Query, QueryBody, SelectListItem};
use node_sql_types::charset::first_unrepresentable;
use node_sql_types::error::SqlResult;
use node_sql_types::json;
use node_sql_types::literals::u64_from_be_bytes;
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::{ColumnType, Value};
use node_tables::column_conversion::implicit_default;
use node_tables::definition::TableDef;

use super::super::binder::Binder;
use super::super::sql::{Sql, quote_text, sql};
use crate::expression::aggregates::has_aggregate;
use crate::expression::coerce::integer_literal;
use crate::expression::functions::CallSignature;
use crate::expression::parameters::parameter_type;
use crate::expression::type_rules::{
    TypeClass, decimal, fsp, is_enum_or_set, max_char_length, type_class, varchar,
};
use crate::expression::typed_expr::TypedExpr;
use crate::query::select::{BoundQuery, SelectOptions};

impl Binder<'_> {
    /// Binds the right-hand side of an assignment. DEFAULT means the column's default.
    pub(super) fn bind_assigned_value(
        &mut self,
        table: &Arc<TableDef>,
        ordinal: usize,
        value: &Expr,
    ) -> SqlResult<TypedExpr> {
        let column = &table.columns[ordinal];
        match value.kind {
            ExprKind::Default(None) if column.default.is_none() => {
                let implicit = if column.nullable { Value::Null } else { implicit_default(&column.ty) };
                let implicit = TypedExpr::literal(implicit, column.ty.clone()).sql();
                Ok(TypedExpr::new(
                    sql!("last_of(report_missing_default({}),{})", quote_text(&column.name), implicit),
                    column.ty.clone(),
                ))
            }
            ExprKind::Default(None) => self.bind_column_default(column, &column.ty),
            _ => self.bind_value_for_column(value, column),
        }
    }

    /// Binds an expression and coerces it for a column.
    pub(super) fn bind_value_for_column(&mut self, value: &Expr, column: &ColumnDef) -> SqlResult<TypedExpr> {
        let ty = &column.ty;
        let assigned = match value.kind {
            ExprKind::Param(number) => self.bind_assigned_parameter(number, ty),
            _ => {
                self.expect_type(value, parameter_type(ty));
                self.bind_expr(value)?
            }
        };
        if let Some(instant) = self.copy_timestamp(&assigned, ty) {
            return Ok(instant);
        }
        if self.may_exceed_client_charset(&value.kind, ty) {
            let checked = sql!("utf8mb3_text({},{})", assigned.sql(), quote_text(&column.name));
            return Ok(assigned.with_sql(checked));
        }
        Ok(self.coerce_assigned(assigned, value, ty))
    }

    /// Coerces a value for a column, or for a stored program's variable or parameter.
    pub(crate) fn coerce_assigned(&self, value: TypedExpr, written: &Expr, ty: &ColumnType) -> TypedExpr {
        let is_column = value.is_column() || matches!(written.kind, ExprKind::Column { .. });
        self.coerce_by_source(value, returns_operand_unchanged(written), is_column, ty)
            .coerce_for_assignment(ty)
    }

    /// Returns whether a value for a string column may have four-byte characters although the client has declared
    /// `utf8mb3`.
    pub(super) fn may_exceed_client_charset(&self, value: &ExprKind, ty: &ColumnType) -> bool {
        self.input.collation.info().charset == "utf8mb3"
            && self.is_client_text()
            && type_class(ty) == TypeClass::Text
            && *ty != ColumnType::Json
            && match value {
                ExprKind::Str(text) => first_unrepresentable("utf8mb3", text).is_some(),
                other => matches!(other, ExprKind::Param(_)),
            }
    }

    /// Applies the conversions that depend on where an assigned value comes from. For the DATE column `d` with
    /// 2024-01-31, `SET n = COALESCE(d)` parses the string and stores 2024, whereas `SET n = d` stores 20240131000000.
    fn coerce_by_source(
        &self,
        value: TypedExpr,
        is_chosen: bool,
        is_column: bool,
        ty: &ColumnType,
    ) -> TypedExpr {
        let (from, to) = (type_class(&value.ty), type_class(ty));
        // TEXT and BLOB columns get another column's number as it is displayed.
        if is_column
            && matches!(ty, ColumnType::Text { .. } | ColumnType::Blob(_))
            && (from == TypeClass::Double || value.ty.is_zerofill())
        {
            return TypedExpr::new(value.coerce_to(ty), ty.clone());
        }
        if !from.is_temporal() || from == to || value.is_literal() {
            return value;
        }
        if is_chosen && (to.is_number() || to.is_temporal()) {
            return TypedExpr::new(value.sql(), varchar(max_char_length(&value.ty), self.input.collation));
        }
        if is_column && to == TypeClass::Int && from != TypeClass::Time {
            let datetime = ColumnType::DateTime(fsp(&value.ty));
            return TypedExpr::new(value.coerce_to(&datetime), datetime);
        }
        value
    }

    /// Coerces the result columns of a query to the types of the target columns.
    pub(crate) fn coerce_rows_for_assignment(
        &mut self,
        query: &Query,
        selected: &mut BoundQuery,
        types: &[&ColumnType],
    ) -> Sql {
        let select = match &query.body {
            QueryBody::Select(select) if !select.distinct && select.group_by.is_empty() => Some(select),
            _ => None,
        };
        let is_chosen = |n: usize| {
            select.and_then(|select| select.items.get(n)?.expr()).is_some_and(returns_operand_unchanged)
        };
        let alias = self.new_alias("i");
        let (mut same, mut list) = (true, Vec::new());
        for (n, meta) in selected.columns.iter_mut().enumerate() {
            let original = TypedExpr::derived_column(&alias, n, meta);
            let name = original.sql();
            let is_copied = types.get(n).is_none_or(|ty| **ty == original.ty);
            let original = if is_copied { original } else { self.timestamp_without_offset(original) };
            let assigned = match types.get(n) {
                Some(ty) => self
                    .coerce_by_source(original, is_chosen(n), !meta.org_name.is_empty(), ty)
                    .coerce_for_assignment(ty),
                None => original,
            };
            if assigned.sql() != name {
                same = false;
                meta.ty = assigned.ty.clone();
            }
            list.push(assigned.sql());
        }
        match same {
            true => selected.sql.clone(),
            false => {
                // A conversion may repeat its operand.
                let rows = if self.volatility.calls > 0 {
                    self.materialize(&selected.sql)
                } else {
                    selected.sql.clone()
                };
                sql!("SELECT {} FROM ({}) AS {}", Sql::join(list, ","), rows, alias)
            }
        }
    }
}

impl TypedExpr {
    /// Coerces the value for a column of type `ty`, in the cases where converting its string form would give
    /// a different result.
    pub(crate) fn coerce_for_assignment(self, ty: &ColumnType) -> Self {
        if let Some(Value::Bytes(bytes)) = self.literal_value()
            && type_class(ty).is_number()
        {
            if bytes.len() > 8 {
                // A hexadecimal literal of more than eight bytes is too large for any integer type.
                // Substitute 2^64, which is also out of range.
                let text = Value::Text("18446744073709551616".to_owned());
                return Self::literal(text, decimal(20, 0));
            }
            return integer_literal(u64_from_be_bytes(bytes));
        }
        let value = self.unrounded();
        if value.is_valid_json()
            && !matches!(ty, ColumnType::Bit(_))
            && let Some(kind) = json_conversion_kind(ty)
        {
            // A number may be exact or a double, so it has no static type.
            let converted =
                if type_class(ty).is_number() { ColumnType::Null } else { ColumnType::varchar(255) };
            return Self::new(sql!("json_for_column({},'{}')", value.sql(), kind), converted);
        }
        match (type_class(&value.ty), type_class(ty)) {
            (TypeClass::Decimal, _) if matches!(ty, ColumnType::Bit(_) | ColumnType::Year) => {
                value.cast(&ColumnType::BIGINT)
            }
            (TypeClass::Decimal, _) if matches!(ty, ColumnType::Enum { .. } | ColumnType::Set { .. }) => {
                value.cast(&ColumnType::DOUBLE)
            }
            // A TIME column is read as a number, so `SET year_column = time_column` stores 2024 for `00:20:24`.
            (TypeClass::Time, _) if value.is_column() && *ty == ColumnType::Year => value.as_number(),
            (from, _) if from.is_temporal() && *ty == ColumnType::Year => {
                Self::new(sql!("my_year({})", value.as_datetime()), ColumnType::Year)
            }
            (from, TypeClass::Int) if from.is_temporal() => {
                value.rounded_to_seconds().unwrap_or(value).as_number()
            }
            (from, to) if (from.is_temporal() || is_enum_or_set(&value.ty)) && to.is_number() => {
                value.as_number()
            }
            // For an unsigned column, a negative fraction must cause an out-of-range error instead of being
            // rounded to 0.
            (TypeClass::Decimal, TypeClass::Int) if ty.is_unsigned() && !value.is_literal() => {
                let sql = sql!("for_unsigned({})", value.sql());
                value.with_sql(sql)
            }
            // `whole_number` returns either an integer or a real, so the expression has no static type.
            (TypeClass::Decimal, TypeClass::Date | TypeClass::DateTime) => {
                Self::new(sql!("whole_number({})", value.sql()), ColumnType::Null)
            }
            // Prefix the JSON value to mark it as generated by the server. Its decimal numbers then keep
            // their exact digits, unlike those in JSON text from a client.
            _ if value.ty == ColumnType::Json && *ty == ColumnType::Json && !value.is_literal() => {
                let sql = sql!("({}||{})", quote_text(json::INTERNAL_JSON_PREFIX), value.as_document());
                value.with_sql(sql)
            }
            // A binary string gets the bytes of the value in its own character set.
            (TypeClass::Text, TypeClass::Blob) if value.needs_encoding() || is_enum_or_set(&value.ty) => {
                Self::new(value.coerce_to(ty), ty.clone())
            }
            // TEXT and BLOB columns get the bytes of a BIT value; shorter string types get its decimal
            // digits.
            (_, TypeClass::Text | TypeClass::Blob) if ty.is_lob() => value.bit_as_bytes(),
            (TypeClass::Date, TypeClass::Time) | (TypeClass::Time, TypeClass::Date) => value.cast(ty),
            (TypeClass::Time, TypeClass::DateTime) => value.cast(&ColumnType::DateTime(fsp(ty))),
            _ => value,
        }
    }

    /// Returns the value as a column would store it.
    pub(crate) fn as_stored_in_column(&self, column: &ColumnDef) -> Sql {
        let ty = &column.ty;
        match type_class(ty) {
            _ if *ty == ColumnType::Json => self.cast(ty).sql(),
            class if self.ty == *ty && (class.is_temporal() || self.is_table_column()) => self.sql(),
            TypeClass::Time => self.cast(ty).sql(),
            TypeClass::Date => self.cast(&ColumnType::DateTime(0)).cast(ty).sql(),
            TypeClass::DateTime => self.cast(&ColumnType::DateTime(fsp(ty))).sql(),
            _ => sql!("as_stored({},{})", self.sql(), column_argument(column)),
        }
    }
}

/// Encodes a column's definition as the argument of an SQL function.
pub(crate) fn column_argument(column: &ColumnDef) -> Sql {
    quote_text(&serde_json::to_string(column).unwrap_or_default()).into()
}

/// Returns the options for the query of INSERT … SELECT or CREATE TABLE … SELECT.
pub(crate) fn inserted_query_options(query: &Query) -> SelectOptions {
    let inserted = matches!(&query.body, QueryBody::Select(select) if !select.rollup);
    SelectOptions { unrounded: keeps_quotient_digits(query), inserted, ..SelectOptions::default() }
}

/// Returns whether INSERT … SELECT stores all digits of a quotient. MySQL's temporary table for DISTINCT or GROUP BY
/// rounds them, except that arithmetic on aggregates is computed afterwards.
fn keeps_quotient_digits(query: &Query) -> bool {
    let QueryBody::Select(select) = &query.body else { return false };
    let is_rounded = |expr: &Expr| {
        let is_computed_later = matches!(expr.kind, ExprKind::Binary(..)) && has_aggregate(expr);
        !is_computed_later
            && expr.contains(|part| matches!(part.kind, ExprKind::Binary(BinaryOp::Divide, ..)))
    };
    !select.distinct
        && (select.group_by.is_empty() || !select.items.iter().filter_map(|item| item.expr()).any(is_rounded))
}

/// Returns whether an expression yields one of several values unchanged, as CASE, COALESCE and MAX do.
fn returns_operand_unchanged(value: &Expr) -> bool {
    match &value.kind {
        ExprKind::Case { .. } | ExprKind::Subquery(_) => true,
        ExprKind::Function(call) => call.has(Property::SelectsArgument),
        _ => false,
    }
}

/// Converts hexadecimal literals in a select list to integers where the target column is numeric.
pub(crate) fn convert_hex_literals<'t>(
    items: &mut [SelectListItem],
    types: impl Iterator<Item = &'t ColumnType>,
) {
    for (item, ty) in items.iter_mut().zip(types) {
        // The number of columns in `*` is not known yet, so the select items after it cannot be matched to
        // their target columns.
        let SelectListItem::Expr(expr, _) = item else { return };
        if let ExprKind::Bytes(bytes) = &expr.kind
            && type_class(ty).is_number()
            && bytes.len() <= 8
        {
            expr.kind = ExprKind::Int(u64_from_be_bytes(bytes));
        }
    }
}
