//! Describes conditions for which SQLite uses no index, such as `a <> 1`, `NOT a > 1` and `? IS NULL OR a = ?`, so that
//! a locking scan does not lock the whole table. See [`node_sql_catalog::plan::scan_hints::RangeHint`].

use node_sql_catalog::parameters::ParameterBinding;
use node_sql_catalog::plan::TableAccess;
use node_sql_catalog::plan::scan_hints::RangeCondition;
use node_sql_functions::{ReturnType, Volatility};
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::scan_hints::is_literal_or_parameter;
use crate::binder::Binder;
use crate::expression::functions::CallSignature;
use crate::expression::type_rules::{TypeClass, is_enum_or_set, type_class};
use crate::sql::{Sql, quote_text, sql};

/// The values are arguments of one SQL function. Further comparisons are left out.
const VALUES_MAX: usize = 100;

/// Returns whether an expression is the statement's date, with or without its time, such as `NOW()`.
fn is_clock(expr: &Expr) -> bool {
    let ExprKind::Function(call) = &expr.kind else { return false };
    call.volatility() == Some(Volatility::Clock)
        && call
            .signature()
            .is_some_and(|it| matches!(it.return_type, ReturnType::Date | ReturnType::DateTime))
}

impl Binder<'_> {
    /// Appends a hint for each locked table to `bound`, which is the translation of the WHERE condition `filter`.
    pub(super) fn add_range_hints(&mut self, filter: &Expr, mut bound: Sql) -> SqlResult<Sql> {
        // Only the condition itself may report an invalid literal.
        let invalid_number = self.output.invalid_number.take();
        for table in 0..self.scope().tables.len() {
            if !self.needs_range_hint(table, filter) {
                continue;
            }

            let mut builder = HintBuilder { binder: self, table, values: Vec::new() };
            if let Some(condition) = builder.implied_by(filter, true) {
                let condition = serde_json::to_string(&condition).map_err(SqlError::internal)?;
                let fields =
                    Sql::join(builder.values.into_iter().chain([quote_text(&condition).into()]), ",");
                bound = sql!("{} AND {}._k > scan_hint({})", bound, &self.scope().tables[table].sql, fields);
            }
        }
        self.output.invalid_number = invalid_number;
        Ok(bound)
    }

    fn needs_range_hint(&self, table: usize, filter: &Expr) -> bool {
        let (scope, source) = (self.scope(), &self.scope().tables[table]);
        let is_indexed = |column: (usize, usize)| column.0 == table && self.leads_index(column);
        let uses_index = |part: &Expr| self.restriction(part).is_some_and(|(column, _)| is_indexed(column));
        (scope.locked_tables.contains(&source.sql) || self.mode().access == TableAccess::DmlSource)
            && source.partitions.is_empty()
            && !source.is_optional
            && !scope.has_nested_join
            && !filter.split_operands(BinaryOp::And).into_iter().any(uses_index)
            && filter.contains(|part| self.find_column_ref(part).is_some_and(is_indexed))
    }
}

/// Its methods return `None` if an expression implies nothing about the table's indexed columns.
struct HintBuilder<'b, 'c> {
    binder: &'b mut Binder<'c>,
    table: usize,
    values: Vec<Sql>,
}

impl HintBuilder<'_, '_> {
    /// Returns a condition that holds for each row for which `expr` has the value `truth`.
    fn implied_by(&mut self, expr: &Expr, truth: bool) -> Option<RangeCondition> {
        use BinaryOp::{And, Equal, GreaterEqual, LessEqual, NotEqual, Or};
        match &expr.kind {
            ExprKind::Not(inner) => self.implied_by(inner, !truth),

            ExprKind::Binary(op @ (And | Or), ..) => {
                let parts = expr.split_operands(*op).into_iter().map(|part| self.implied_by(part, truth));
                if (*op == And) != truth {
                    return parts.collect::<Option<_>>().map(RangeCondition::Or);
                }
                let known: Vec<_> = parts.flatten().collect();
                (!known.is_empty()).then_some(RangeCondition::And(known))
            }
            _ if self.is_constant_test(expr) => {
                let test = self.binder.bind_condition(expr).ok()?;
                let value = self.add_value(sql!("({}) IS {}", test, if truth { "TRUE" } else { "FALSE" }))?;
                Some(RangeCondition::Constant { value })
            }
            ExprKind::IsNull(inner, not) => {
                let (column, _) = self.indexed_column(inner)?;
                Some(if truth == *not {
                    RangeCondition::IsNotNull { column }
                } else {
                    RangeCondition::IsNull { column }
                })
            }
            ExprKind::Binary(op, value, column) if self.is_constant(value) => {
                self.compare(column, with_swapped_operands(*op), value, truth)
            }
            ExprKind::Binary(op, column, value) => self.compare(column, *op, value, truth),
            // All values determine the type of these comparisons, so none can be left out.
            ExprKind::Between(column, low, high, not) => {
                let is_inside = truth != *not;
                let parts = vec![
                    self.compare(column, GreaterEqual, low, is_inside)?,
                    self.compare(column, LessEqual, high, is_inside)?,
                ];
                Some(if is_inside { RangeCondition::And(parts) } else { RangeCondition::Or(parts) })
            }
            ExprKind::In(column, values, not) => {
                let is_listed = truth != *not;
                let parts = values
                    .iter()
                    .map(|value| self.compare(column, Equal, value, is_listed))
                    .collect::<Option<_>>()?;
                Some(if is_listed { RangeCondition::Or(parts) } else { RangeCondition::And(parts) })
            }
            _ if matches!(self.indexed_column(expr)?.1, ColumnType::Int { .. } | ColumnType::Bit(_)) => {
                self.compare(expr, NotEqual, &Expr { kind: ExprKind::Int(0), ..*expr }, truth)
            }
            _ => None,
        }
    }

    fn compare(&mut self, column: &Expr, op: BinaryOp, value: &Expr, truth: bool) -> Option<RangeCondition> {
        use BinaryOp::{Equal, Greater, GreaterEqual, Less, LessEqual, NotEqual};
        let (column, _) = self.indexed_column(column).filter(|_| self.is_constant(value))?;
        if !matches!(op, Equal | NotEqual | Less | LessEqual | Greater | GreaterEqual) {
            return None;
        }
        let (stored, value) =
            (self.binder.scope().tables[self.table].column(column), self.binder.bind_expr(value).ok()?);
        // IN and BETWEEN convert these values differently from a comparison.
        if stored.ty == ColumnType::Year
            || type_class(&stored.ty).is_temporal() && type_class(&value.ty).is_number()
        {
            return None;
        }
        let (left, right) = self.binder.coerce_for_comparison(&stored, &value).ok()?;
        // The index does not have the order of a converted column.
        if left != stored.sql()
            || right.may_call_function() && !compares_without_warnings(&stored.ty, &value.ty)
        {
            return None;
        }
        let value = self.add_value(right)?;
        let or_equal = matches!(op, Equal | LessEqual | GreaterEqual) == truth;
        let less = RangeCondition::Less { column, value, or_equal };
        let greater = RangeCondition::Greater { column, value, or_equal };
        Some(match op {
            Equal | NotEqual if or_equal => RangeCondition::Equal { column, value },
            // MySQL uses no ranges for these types.
            _ if is_enum_or_set(&stored.ty) => return None,
            Equal | NotEqual => RangeCondition::Or(vec![less, greater]),
            _ if matches!(op, Less | LessEqual) == truth => less,
            _ => greater,
        })
    }

    fn add_value(&mut self, value: Sql) -> Option<usize> {
        (self.values.len() < VALUES_MAX).then(|| {
            self.values.push(value);
            self.values.len() - 1
        })
    }

    fn indexed_column(&self, expr: &Expr) -> Option<(usize, &ColumnType)> {
        let (table, column) = self.binder.find_column_ref(expr)?;
        (table == self.table && self.binder.leads_index((table, column)))
            .then(|| (column, &self.binder.scope().tables[table].columns[column].ty))
    }

    /// Recognizes the switch of an optional filter, such as `? IS NULL` or `? = 'all'`.
    fn is_constant_test(&mut self, expr: &Expr) -> bool {
        let mut type_of =
            |value: &Expr| Some(self.is_constant(value).then(|| self.binder.bind_expr(value))?.ok()?.ty);
        match &expr.kind {
            ExprKind::IsNull(value, _) => type_of(value).is_some(),
            ExprKind::Binary(BinaryOp::Equal | BinaryOp::NotEqual, left, right) => type_of(left)
                .zip(type_of(right))
                .is_some_and(|(left, right)| compares_without_warnings(&left, &right)),
            _ => type_of(expr).is_some_and(|ty| type_class(&ty).is_number()),
        }
    }

    /// Returns whether an expression has one value throughout the statement, and computing it raises no warning.
    fn is_constant(&self, expr: &Expr) -> bool {
        match &expr.kind {
            ExprKind::Null => true,
            ExprKind::Param(number) => {
                !matches!(self.binder.parameter_binding(*number), ParameterBinding::CastTo(_))
            }
            ExprKind::Negate(inner) => matches!(inner.kind, ExprKind::Int(_) | ExprKind::Decimal(_)),
            ExprKind::Column { qualifier, name } => {
                self.binder.find_local_variable(qualifier, name).is_some()
            }
            ExprKind::DateAdd(date, interval, _) => {
                is_clock(date) && matches!(interval.amount.kind, ExprKind::Int(_))
            }
            _ => is_clock(expr) || is_literal_or_parameter(expr),
        }
    }
}

fn with_swapped_operands(op: BinaryOp) -> BinaryOp {
    match op {
        BinaryOp::Less => BinaryOp::Greater,
        BinaryOp::LessEqual => BinaryOp::GreaterEqual,
        BinaryOp::Greater => BinaryOp::Less,
        BinaryOp::GreaterEqual => BinaryOp::LessEqual,
        other => other,
    }
}

/// A hint is evaluated even where the condition would be skipped, and in a strict statement a warning is an error.
fn compares_without_warnings(one: &ColumnType, other: &ColumnType) -> bool {
    let (one, other) = (type_class(one), type_class(other));
    one == other
        || other == TypeClass::Null
        || one.is_number() && other.is_number()
        || one.is_temporal() && other.is_temporal()
}
