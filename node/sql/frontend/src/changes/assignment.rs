//! Values on their way into columns of other types.

use std::sync::Arc;

use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::convert::number_of_bytes;
use node_sql_types::error::SqlResult;
use node_sql_types::json;
use node_sql_types::types::{ColumnType, Value};

use super::super::ast::{Body, Expr, ExprKind, Item, Query};
use super::super::binder::Binder;
use super::super::forms::integer_literal;
use super::super::select::Selected;
use super::super::sql::{Sql, quote_text, sql};
use super::super::typed::Typed;
use super::super::typing::{Class, class, decimal, fsp, is_numbered, text_length, varchar};

impl Binder<'_> {
    /// The value of an assignment, DEFAULT being the column's.
    pub(super) fn assigned_value(
        &mut self,
        table: &Arc<TableDef>,
        ordinal: usize,
        value: &Expr,
    ) -> SqlResult<Typed> {
        let column = &table.columns[ordinal];
        match value.kind {
            ExprKind::Default(None) => self.default_value(column, &column.ty),
            _ => self.value_given(value, &column.ty),
        }
    }

    /// The value of an expression for a column of this type.
    pub(super) fn value_given(&mut self, value: &Expr, ty: &ColumnType) -> SqlResult<Typed> {
        let given = self.operand(value)?;
        let is_column = given.is_column() || matches!(value.kind, ExprKind::Column { .. });
        Ok(self.dated(given, chooses(value), is_column, ty).given_to(ty))
    }

    /// A date or time for a column of another type: one that was chosen among others is a text, and the digits of a
    /// column's have a time of day.
    fn dated(&self, value: Typed, is_chosen: bool, is_column: bool, ty: &ColumnType) -> Typed {
        let (from, to) = (class(&value.ty), class(ty));
        if !from.is_temporal() || from == to || value.is_literal() {
            return value;
        }
        if is_chosen && (to.is_number() || to.is_temporal()) {
            return Typed::new(value.sql(), varchar(text_length(&value.ty), self.collation));
        }
        if is_column && to == Class::Int && from != Class::Time {
            let moment = ColumnType::DateTime(fsp(&value.ty));
            return Typed::new(value.in_type(&moment), moment).number();
        }
        value
    }

    /// The rows of a query as the columns of a table take them.
    pub(super) fn rows_given_to(&mut self, query: &Query, selected: &Selected, types: &[&ColumnType]) -> Sql {
        let select = match &query.body {
            Body::Select(select) if !select.distinct && select.group_by.is_empty() => Some(select),
            _ => None,
        };
        let is_chosen = |n: usize| select.and_then(|select| select.items.get(n)?.expr()).is_some_and(chooses);
        let alias = self.new_alias("i");
        let (mut same, mut list) = (true, Vec::new());
        for (n, meta) in selected.columns.iter().enumerate() {
            let own = Typed::column(&alias, n, meta);
            let name = own.sql();
            let given = match types.get(n) {
                Some(ty) => self.dated(own, is_chosen(n), !meta.org_name.is_empty(), ty).given_to(ty).sql(),
                None => name.clone(),
            };
            same &= given == name;
            list.push(given);
        }
        match same {
            true => selected.sql.clone(),
            false => sql!("SELECT {} FROM ({}) AS {}", Sql::join(list, ","), &selected.sql, alias),
        }
    }
}

impl Typed {
    /// For a column of another type, where its text would not say all.
    pub(crate) fn given_to(self, ty: &ColumnType) -> Self {
        if let Some(Value::Bytes(bytes)) = self.value()
            && class(ty).is_number()
        {
            if bytes.len() > 8 {
                // More than any integer.
                let text = Value::Text("18446744073709551616".to_owned());
                return Self::literal(text, decimal(20, 0));
            }
            return integer_literal(number_of_bytes(bytes));
        }
        let value = self.exact();
        match (class(&value.ty), class(ty)) {
            (Class::Decimal, _) if matches!(ty, ColumnType::Bit(_) | ColumnType::Year) => {
                value.cast(&ColumnType::BIGINT)
            }
            (Class::Decimal, _) if matches!(ty, ColumnType::Enum { .. } | ColumnType::Set { .. }) => {
                value.cast(&ColumnType::DOUBLE)
            }
            (from, _) if from.is_temporal() && *ty == ColumnType::Year => {
                Self::new(sql!("my_year({})", value.moment()), ColumnType::Year)
            }
            (from, to) if (from.is_temporal() || is_numbered(&value.ty)) && to.is_number() => value.number(),
            // Nothing below zero is rounded to it.
            (Class::Decimal, Class::Int) if ty.is_unsigned() && !value.is_literal() => {
                let own = value.sql();
                let sql = sql!("(CASE WHEN num_sign({}) < 0 THEN '-1' ELSE {} END)", &own, &own);
                value.written_as(sql)
            }
            // Of either kind.
            (Class::Decimal, Class::Date | Class::DateTime) => {
                Self::new(sql!("whole_number({})", value.sql()), ColumnType::Null)
            }
            // Its decimals keep their digits, unlike those of a client's text.
            _ if value.ty == ColumnType::Json && *ty == ColumnType::Json && !value.is_literal() => {
                let sql = sql!("({}||{})", quote_text(json::OWN), value.sql());
                value.written_as(sql)
            }
            // Shorter texts get the digits of a BIT.
            (_, Class::Text | Class::Blob) if ty.is_large() => value.bit_as_bytes(),
            (Class::Date, Class::Time) | (Class::Time, Class::Date) => value.cast(ty),
            (Class::Time, Class::DateTime) => value.cast(&ColumnType::DateTime(fsp(ty))),
            _ => value,
        }
    }

    /// As a column has it then: with its digits.
    pub(super) fn as_column(&self, ty: &ColumnType) -> Sql {
        match class(ty) {
            _ if *ty == ColumnType::Json => self.cast(ty).sql(),
            _ if self.ty == *ty || self.is_parameter() => self.sql(),
            // Of a real number a BIT has what is before the point.
            Class::Int if matches!(ty, ColumnType::Bit(_)) => match class(&self.ty) {
                Class::Double => sql!("CAST({} AS INTEGER)", self.sql()),
                _ => self.sql(),
            },
            Class::Int | Class::Decimal | Class::Date | Class::Time => self.cast(ty).sql(),
            Class::DateTime => self.cast(&ColumnType::DateTime(fsp(ty))).sql(),
            _ => self.in_type(ty),
        }
    }
}

/// Whether the value is one of several, as it is.
fn chooses(value: &Expr) -> bool {
    match &value.kind {
        ExprKind::Case { .. } | ExprKind::Subquery(_) => true,
        ExprKind::Function(call) => matches!(
            call.name.as_str(),
            "if" | "ifnull" | "coalesce" | "nullif" | "greatest" | "least" | "min" | "max"
        ),
        _ => false,
    }
}

/// Hexadecimal literals that a SELECT gives to columns of numbers are ones.
pub(super) fn numbers_for<'t>(items: &mut [Item], types: impl Iterator<Item = &'t ColumnType>) {
    for (item, ty) in items.iter_mut().zip(types) {
        // Nobody has counted the columns of a `*` yet.
        let Item::Expr(expr, _) = item else { return };
        if let ExprKind::Bytes(bytes) = &expr.kind
            && class(ty).is_number()
            && bytes.len() <= 8
        {
            expr.kind = ExprKind::Int(number_of_bytes(bytes));
        }
    }
}
