//! Evaluation order for statements that assign user variables (`@n := @n + 1`).
//!
//! SQLite assumes that expressions have no side effects: it merges derived tables into the outer query, drops
//! their unread columns and their ORDER BY, and evaluates a condition or subquery only once if it references
//! no column. MySQL does none of this in a statement that assigns variables, and applications rely on that to
//! number rows.

use node_sql_parser::ast::{Expr, ExprKind, JoinCondition, JoinKind, QueryBody, Select, TableRef};
use node_sql_types::error::SqlResult;

use super::volatility::VolatileCalls;
use crate::binder::Binder;
use crate::clause::Clause;
use crate::sql::{Sql, sql};

/// The binder's state for the user variables that the statement assigns.
#[derive(Default)]
pub(crate) struct VariableAssignments {
    /// The variables that are assigned anywhere in the statement, in lower case.
    pub(crate) names: Vec<String>,
    /// The number of reads and assignments of these variables bound so far.
    pub(crate) uses: usize,
    /// If the current SELECT is a scalar subquery: the index of the outermost enclosing query for each of
    /// whose rows it must be evaluated.
    outer_scopes_from: Option<usize>,
    /// The derived tables in the current FROM clause that initialize user variables, such as `(SELECT @n :=
    /// 0)`.
    initializers: Option<VariableInitializers>,
}

/// Derived tables that initialize user variables, such as `(SELECT @n := 0)`. MySQL evaluates them before it
/// reads other tables, so they are moved to the front of the join.
struct VariableInitializers {
    aliases: Vec<String>,
    /// The SQL of the variable-initializing derived tables that have been bound so far.
    tables: Vec<Sql>,
}

/// Returns the aliases of the derived tables like `(SELECT @n := 0)` that can be moved to the front of the
/// join: the first table, and those that are joined to all preceding tables without a condition.
fn hoistable_variable_initializers(from: &TableRef) -> Vec<String> {
    match from {
        TableRef::Join { left, right, kind: kind @ (JoinKind::Inner | JoinKind::Left), condition } => {
            let mut aliases = hoistable_variable_initializers(left);
            if let (JoinKind::Inner, JoinCondition::None, TableRef::Derived { .. }) =
                (kind, condition, &**right)
            {
                aliases.extend(hoistable_variable_initializers(right));
            }
            aliases
        }
        TableRef::Derived { query, alias, lateral: false, .. } if matches!(&query.body, QueryBody::Select(select) if select.assigns_variables && select.from.is_none()) =>
        {
            vec![alias.clone()]
        }
        _ => Vec::new(),
    }
}

impl VariableAssignments {
    fn is_used_by(&self, expr: &Expr) -> bool {
        expr.contains(|part| match &part.kind {
            ExprKind::UserVar(name) | ExprKind::Assign(name, _) => self.names.contains(name),
            _ => false,
        })
    }
}

impl Binder<'_> {
    /// Counts a read or an assignment of a user variable. Returns dummy arguments for the SQL function that
    /// accesses the variable. The dummy arguments make SQLite call the function for each joined row, and
    /// therefore after derived tables such as `(SELECT @n := 0)` have initialized the variable.
    pub(crate) fn record_variable_use(&mut self, name: &str) -> Sql {
        if !self.assignments.names.iter().any(|assigned| assigned == name) {
            return Sql::default();
        }
        self.assignments.uses += 1;
        match self.scope().clause {
            Clause::Where => {
                self.row_dependency_arguments(self.scopes.len().saturating_sub(1)..self.scopes.len())
            }
            _ => Sql::default(),
        }
    }

    /// Translates a scalar subquery (`scalar`) or any other query within the statement.
    pub(crate) fn bind_nested_query<T>(
        &mut self,
        scalar: bool,
        translate: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let before = self.assignments.outer_scopes_from;
        let innermost = self.scopes.len().saturating_sub(1);
        self.assignments.outer_scopes_from = scalar.then(|| before.unwrap_or(innermost));
        let initializers = self.assignments.initializers.take();
        let translated = translate(self);
        (self.assignments.outer_scopes_from, self.assignments.initializers) = (before, initializers);
        translated
    }

    /// Binds a join, and moves the derived tables that initialize user variables to its front.
    pub(crate) fn bind_join_hoisting_initializers(
        &mut self,
        join: &TableRef,
        translate: impl FnOnce(&mut Self) -> SqlResult<Sql>,
    ) -> SqlResult<Sql> {
        let outermost = !self.assignments.names.is_empty() && self.assignments.initializers.is_none();
        let aliases = if outermost { hoistable_variable_initializers(join) } else { Vec::new() };
        if aliases.is_empty() {
            return translate(self);
        }
        self.assignments.initializers = Some(VariableInitializers { aliases, tables: Vec::new() });
        let rest = translate(self)?;
        let tables = self.assignments.initializers.take().into_iter().flat_map(|it| it.tables);
        Ok(Sql::join(tables.chain([rest]), " CROSS JOIN "))
    }

    /// Returns the SQL to emit at a derived table's position in the join. A table that initializes user
    /// variables is moved to the front of the join, and at most a placeholder remains here.
    pub(crate) fn hoist_if_variable_initializer(&mut self, alias: &str, table: Sql) -> Sql {
        let moves =
            |initializers: &&mut VariableInitializers| initializers.aliases.iter().any(|it| it == alias);
        let Some(initializers) = self.assignments.initializers.as_mut().filter(moves) else { return table };
        initializers.tables.push(table);
        // The first table of a join cannot be omitted, so leave a one-row placeholder.
        if self.scope().tables.len() == 1 {
            sql!("(SELECT 1) AS {}", self.new_alias("t"))
        } else {
            Sql::default()
        }
    }

    /// Returns the SQLite operator for an inner join. `uses` is the count of user variable uses before the
    /// right side was bound. If the right side uses variables, CROSS JOIN stops SQLite from reading it before
    /// the derived tables that initialize them.
    pub(crate) fn inner_join_operator(&self, uses: usize) -> &'static str {
        if self.assignments.initializers.is_some() && self.assignments.uses > uses {
            "CROSS JOIN"
        } else {
            "JOIN"
        }
    }

    /// Returns an always-true condition on the outer tables if a subquery is volatile or uses a variable that the
    /// statement assigns. The condition makes the subquery correlated, so that SQLite evaluates it for each row.
    pub(crate) fn correlation_condition(&self, select: &Select, earlier: VolatileCalls) -> Option<Sql> {
        let from = self.assignments.outer_scopes_from?;
        let uses = || {
            !self.assignments.names.is_empty() && select.exprs().any(|expr| self.assignments.is_used_by(expr))
        };
        let end = self.scopes.len().saturating_sub(1);
        let start = if self.volatility.builtin_calls > earlier.builtin_calls || uses() {
            from
        } else if select.from.is_none() && self.volatility.calls > earlier.calls {
            // MySQL treats a subquery without tables as an expression of the enclosing query.
            (from..end).rfind(|at| !self.scopes[*at].tables.is_empty())?
        } else {
            return None;
        };
        Some(sql!("last_of(1{},1)", self.row_dependency_arguments(start..end)))
    }

    /// Returns dummy function arguments that reference each table in these scopes, so that SQLite evaluates
    /// the function for each row. Each argument is preceded by a comma.
    pub(super) fn row_dependency_arguments(&self, scopes: std::ops::Range<usize>) -> Sql {
        let tables = self.scopes.get(scopes).into_iter().flatten().flat_map(|scope| &scope.tables);
        let columns = tables.filter_map(|table| table.columns.first());
        Sql::join(columns.map(|column| sql!(",{} IS NULL", &column.sql)), "")
    }

    /// Wraps a query so that it is evaluated once, with all its columns and in its own order.
    pub(crate) fn materialize(&mut self, query: &Sql) -> Sql {
        let name = self.new_alias("w");
        sql!("WITH {} AS MATERIALIZED ({}) SELECT * FROM {}", &name, query, &name)
    }
}
