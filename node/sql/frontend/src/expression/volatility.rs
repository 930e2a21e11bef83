//! Evaluates volatile expressions as often as MySQL does. An expression is *volatile* if it has side effects or
//! returns a new value each time, like `UUID()`, `@n := @n + 1` or a stored function.
//!
//! Translation may repeat an operand's SQL, as for each WHEN of a CASE. The copies of a volatile operand therefore
//! share one saved value. SQLite in turn evaluates an expression without columns only once, so a volatile one gets
//! dummy references to the current rows.

use std::collections::BTreeSet;

use node_sql_functions::Volatility;
use node_sql_parser::ast::QueryBody;
use node_sql_parser::ast::{Expr, ExprKind, FunctionCall};
use node_sql_parser::functions::AggregateOrWindowKind;

use super::functions::CallSignature;
use super::typed_expr::{TypedExpr, TypedExprKind};
use crate::binder::Binder;
use crate::clause::Clause;
use crate::sql::{Sql, sql};

#[derive(Clone, Copy, Default)]
pub(crate) struct VolatileCalls {
    /// The number of volatile calls and assignments bound so far.
    pub(crate) calls: usize,
    /// The number of calls of volatile built-in functions, for which MySQL repeats even an uncorrelated subquery.
    pub(crate) builtin_calls: usize,
    /// The number of calls of DETERMINISTIC stored functions, whose results an index lookup may use.
    pub(super) deterministic_calls: usize,
    /// The number of merged views and derived tables whose columns write rows or take locks.
    pub(crate) merged_writes: usize,
    /// The number of slots allocated for saved values.
    slots: usize,
}

impl VolatileCalls {
    pub(super) fn nondeterministic_calls(&self) -> usize {
        self.calls.saturating_sub(self.deterministic_calls)
    }

    pub(super) fn new_slot(&mut self) -> usize {
        self.slots += 1;
        self.slots
    }
}

fn is_volatile_builtin(call: &FunctionCall) -> bool {
    call.volatility() == Some(Volatility::Volatile)
}

/// Returns whether an expression calls `LAST_INSERT_ID(expr)`.
pub(crate) fn sets_last_insert_id(expr: &Expr) -> bool {
    expr.contains_call(|call| call.name == "last_insert_id" && !call.args.is_empty())
}

/// Returns whether an expression calls a stored function, other than in a subquery that reads tables.
pub(crate) fn calls_stored_function(expr: &Expr) -> bool {
    expr.contains(|part| match (&part.kind, part.subquery().map(|query| &query.body)) {
        (ExprKind::Function(call), _) => !call.is_builtin(),
        (_, Some(QueryBody::Select(select))) => {
            select.from.is_none() && select.exprs().any(calls_stored_function)
        }
        _ => false,
    })
}

impl TypedExpr {
    pub(crate) fn is_volatile(&self) -> bool {
        !self.is_literal() && self.sql().is_volatile()
    }

    /// Wraps the SQL of the unrounded value.
    pub(crate) fn wrap(mut self, wrap: impl FnOnce(Sql) -> Sql) -> Self {
        let wrapped = wrap(self.unrounded().sql());
        match &mut self.node {
            TypedExprKind::Subquery { sql, .. } | TypedExprKind::SelectedOperand(sql) => *sql = wrapped,
            node => *node = TypedExprKind::Computed(wrapped),
        }
        self
    }
}

impl Binder<'_> {
    /// Completes the binding of an expression. `earlier_calls` is the count of volatile calls before it was bound.
    pub(super) fn evaluate_as_mysql(
        &mut self,
        expr: &Expr,
        mut value: TypedExpr,
        earlier_calls: usize,
    ) -> TypedExpr {
        let call = if let ExprKind::Function(call) = &expr.kind { Some(&**call) } else { None };
        if call.is_some_and(is_volatile_builtin) {
            self.volatility.builtin_calls += 1;
            value = value.wrap(|sql| self.call_for_each_row(sql));
        }
        let is_source = call.is_some_and(|call| is_volatile_builtin(call) || !call.is_builtin())
            || matches!(expr.kind, ExprKind::Assign(..));
        self.volatility.calls += usize::from(is_source);
        if self.volatility.calls == earlier_calls {
            return value;
        }
        // An aggregate's operand is evaluated for each row, however often the result is used.
        if call.is_some_and(|call| AggregateOrWindowKind::by_name(&call.name).is_some()) {
            return value.wrap(Sql::hide_volatile);
        }
        let repeated = repeated_volatile_operands(&value.sql());
        if repeated.is_empty() && !is_source && expr.subquery().is_none() {
            return value;
        }
        // MySQL itself evaluates the first argument of NULLIF twice, unless it is a cached subquery.
        let is_repeated_by_mysql = call.is_some_and(|call| {
            call.name == "nullif"
                && (call.args[0].subquery().is_none() || calls_stored_function(&call.args[0]))
        });
        let shares_values = !repeated.is_empty() && !is_repeated_by_mysql;
        let number = self.volatility.new_slot();
        value
            .wrap(|sql| if shares_values { share_values(&sql, &repeated) } else { sql }.mark_volatile(number))
    }

    /// Makes SQLite evaluate a call in a condition for each joined row, instead of once for an index lookup.
    pub(super) fn call_for_each_row(&self, call: Sql) -> Sql {
        match self.scope().clause {
            Clause::Where => sql!("last_of(1{},{})", self.current_row_arguments(), call),
            _ => call,
        }
    }

    /// Returns the arguments that make a call depend on the rows of the innermost query.
    pub(super) fn current_row_arguments(&self) -> Sql {
        self.row_dependency_arguments(self.scopes.len().saturating_sub(1)..self.scopes.len())
    }

    /// Builds an expression that may reorder its operands, but evaluates the volatile ones from left to right.
    pub(super) fn evaluate_in_order(
        &mut self,
        mut operands: Vec<Sql>,
        build: impl FnOnce(Vec<Sql>) -> Sql,
    ) -> Sql {
        let mut steps = Vec::new();
        for operand in operands.iter_mut().filter(|operand| operand.is_volatile()) {
            let slot = self.volatility.new_slot();
            steps.push(sql!("keep({},{})", slot, std::mem::replace(operand, sql!("kept({})", slot))));
        }
        if steps.is_empty() {
            build(operands)
        } else {
            sql!("last_of({},{})", Sql::join(steps, ","), build(operands))
        }
    }

    /// Returns an assigned value, and the expression through which later assignments of the same row read it.
    pub(crate) fn split_assigned_value(&mut self, value: TypedExpr) -> (TypedExpr, TypedExpr) {
        if !value.is_volatile() {
            return (value.clone(), value);
        }
        let slot = self.volatility.new_slot();
        let repeated = repeated_volatile_operands(&value.sql());
        let saved = value.clone().wrap(|_| sql!("kept({})", slot));
        (value.wrap(|sql| sql!("keep({},{})", slot, share_values(&sql, &repeated))), saved)
    }
}

fn repeated_volatile_operands(sql: &Sql) -> BTreeSet<usize> {
    let (mut seen, mut repeated) = (BTreeSet::new(), BTreeSet::new());
    sql.map_volatile(&mut |number, operand| {
        if !seen.insert(number) {
            repeated.insert(number);
        }
        operand.clone()
    });
    repeated
}

/// Rewrites an expression so that each repeated operand is evaluated at most once, where it is first needed.
fn share_values(sql: &Sql, repeated: &BTreeSet<usize>) -> Sql {
    let shared = sql.map_volatile(&mut |slot, operand| match repeated.contains(&slot) {
        true => sql!("iif(is_kept({}),kept({}),keep({},{}))", slot, slot, slot, operand),
        false => operand.clone(),
    });
    let resets = repeated.iter().map(|slot| sql!("forget({})", *slot));
    sql!("last_of({})", Sql::join(resets.chain([shared]), ","))
}
