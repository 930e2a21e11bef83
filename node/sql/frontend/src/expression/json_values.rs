//! Conversions between JSON values and other SQL values.

use node_sql_parser::ast::{Expr, ExprKind};
use node_sql_types::error::SqlResult;
use node_sql_types::types::{ColumnType, LobKind, Value};

use super::functions::is_boolean_expr;
use super::type_rules::{TypeClass, type_class};
use super::typed_expr::{TypedExpr, TypedExprKind};
use crate::binder::Binder;
use crate::sql::{Sql, sql};

impl TypedExpr {
    /// Returns whether this is a JSON value that is certain to be valid, because it does not come from a parameter.
    pub(crate) fn is_valid_json(&self) -> bool {
        self.ty == ColumnType::Json && self.as_document() == self.sql()
    }

    /// Returns the SQL of a JSON value as a document. A parameter is parsed only here, and not when it is displayed.
    pub(crate) fn as_document(&self) -> Sql {
        match &self.node {
            TypedExprKind::Parameter(_) => sql!("json({})", self.sql()),
            TypedExprKind::SelectedJson { document, .. } => document.clone(),
            TypedExprKind::Conditional(choice) => choice.convert_branches(Self::as_document),
            _ => self.sql(),
        }
    }

    /// Returns whether a JSON value is converted to a number or date by its JSON type. COALESCE parses its text
    /// instead, so that `"2"` and `true` are 0.
    pub(super) fn converts_as_json(&self) -> bool {
        self.is_valid_json() && !matches!(self.node, TypedExprKind::SelectedJson { .. })
    }

    /// Converts a JSON value to its text, for an operation that does not compare JSON values. If the operation needs a
    /// number, the JSON type still decides: for the JSON value `true`, `FIELD(j, 1)` is 1, although the string `'true'`
    /// would be 0. Other values are unchanged.
    pub(super) fn json_as_text(&self) -> Self {
        let (ColumnType::Json, Some(collation)) = (&self.ty, self.ty.text_collation()) else {
            return self.clone();
        };
        let node = TypedExprKind::StringWithNumber(self.sql(), Box::new(self.as_number()));
        Self { node, ty: ColumnType::Text { kind: LobKind::Long, collation }, ..self.clone() }
    }

    /// Returns the SQL of a string or time as the content of a JSON string. Other values are unchanged.
    pub(super) fn as_json_string(&self) -> Sql {
        match type_class(&self.ty) {
            // Times in JSON always have six fractional digits.
            TypeClass::Time => self.coerce_to(&ColumnType::Time(6)),
            TypeClass::DateTime => self.coerce_to(&ColumnType::DateTime(6)),
            // A string that is computed from a JSON value must lose SQLite's JSON subtype.
            TypeClass::Text if !self.is_table_column() && !self.is_literal() && !self.is_parameter() => {
                sql!("({}||'')", self.sql())
            }
            _ => self.sql(),
        }
    }

    /// Returns the keys by which two values are compared as JSON.
    pub(super) fn json_comparison_keys(&self, other: &Self) -> (Sql, Sql) {
        let key = |one: &Self, other: &Self| match [one, other].map(|it| type_class(&it.ty).is_temporal()) {
            [true, _] => sql!("temporal_weight({})", one.as_json_string()),
            [_, true] if one.ty == ColumnType::Json => {
                sql!("json_weight_beside_temporal(as_json({}),{})", one.as_document(), other.as_json_string())
            }
            _ => one.json_sort_key(),
        };
        (key(self, other), key(other, self))
    }

    /// If one value is JSON and the other a date or time, returns keys that can be computed in different queries. The
    /// JSON value is then refused if it may be any date or time.
    pub(super) fn separate_json_keys(&self, other: &Self) -> Option<(Sql, Sql)> {
        if self.ty != ColumnType::Json && other.ty == ColumnType::Json {
            return other.separate_json_keys(self).map(|(right, left)| (left, right));
        }
        let earliest = Self::literal(Value::Text("0000-00-00".to_owned()), ColumnType::Date);
        (self.ty == ColumnType::Json && type_class(&other.ty).is_temporal())
            .then(|| (self.json_comparison_keys(&earliest).0, self.json_comparison_keys(other).1))
    }

    /// Returns a key that sorts in MySQL's JSON order. A non-JSON value is treated as a JSON scalar.
    pub(crate) fn json_sort_key(&self) -> Sql {
        match type_class(&self.ty) {
            _ if self.ty == ColumnType::Json => sql!("json_weight({})", self.as_document()),
            // These numbers can be text in SQLite, and have more digits than a double.
            class if class == TypeClass::Decimal || self.ty.can_exceed_i64() => {
                sql!("json_weight(CAST({} AS TEXT))", self.sql())
            }
            _ => sql!("scalar_weight({})", self.as_json_string()),
        }
    }
}

impl Binder<'_> {
    /// Undoes the cast of a date or time to JSON, which makes it a string, if it is compared with JSON or another one.
    pub(super) fn keep_temporals_cast_to_json(
        &mut self,
        operands: &mut [TypedExpr; 2],
        written: [&Expr; 2],
    ) -> SqlResult<()> {
        for (at, expr) in written.into_iter().enumerate() {
            let other = &operands[1 - at].ty;
            if let ExprKind::Cast(inner, ColumnType::Json) = &expr.kind
                && (*other == ColumnType::Json || type_class(other).is_temporal())
                && !inner.has_subquery()
            {
                let value = self.bind_expr(inner)?;
                if type_class(&value.ty).is_temporal() {
                    operands[at] = value;
                }
            }
        }
        Ok(())
    }
}

/// If one of the compared operands is JSON, converts the booleans among them to JSON booleans instead of 1 or 0.
pub(crate) fn booleans_as_json<'e>(operands: &mut [TypedExpr], written: impl IntoIterator<Item = &'e Expr>) {
    if !operands.iter().any(|operand| operand.ty == ColumnType::Json) {
        return;
    }
    for (operand, written) in operands.iter_mut().zip(written).filter(|(_, written)| is_boolean_expr(written))
    {
        *operand = match written.kind {
            ExprKind::Bool(value) => TypedExpr::literal(Value::Text(value.to_string()), ColumnType::Json),
            _ => TypedExpr::new(
                sql!("(CASE {} WHEN 1 THEN 'true' WHEN 0 THEN 'false' END)", operand.sql()),
                ColumnType::Json,
            ),
        };
    }
}
