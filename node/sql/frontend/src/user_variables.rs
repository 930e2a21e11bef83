//! User variables that a statement assigns (`@n := @n + 1`).
//!
//! SQLite assumes that expressions have no side effects: it merges derived tables into the outer query, drops their unread
//! columns and their ORDER BY, and evaluates a condition or a subquery once if it names no column. MySQL does none of this in
//! a statement that assigns variables, and applications rely on that to number rows.

use node_sql_types::error::SqlResult;

use super::ast::{Body, Expr, ExprKind, JoinCondition, JoinKind, Select, TableRef};
use super::binder::Binder;
use super::sql::{Sql, sql};

/// What the binder knows about the assignments of its statement.
#[derive(Default)]
pub(crate) struct Assignments {
    /// The variables that are assigned anywhere in the statement, in lower case.
    pub(crate) names: Vec<String>,
    /// How many reads and assignments of them have been translated so far.
    pub(crate) uses: usize,
    /// The SELECT being translated is a scalar subquery of the scopes from this one on.
    outer_scopes_from: Option<usize>,
    /// Of the FROM clause being translated, if it has any.
    initializers: Option<Initializers>,
}

/// Derived tables such as `(SELECT @n := 0)`. MySQL evaluates them before it reads other tables, so they move to the front of
/// the join.
struct Initializers {
    aliases: Vec<String>,
    /// The SQL of those that have been translated.
    tables: Vec<Sql>,
}

/// The aliases of the initializers that can move: the first table, and those that are joined to all before them without a
/// condition.
fn movable_initializers(from: &TableRef) -> Vec<String> {
    match from {
        TableRef::Join { left, right, kind: kind @ (JoinKind::Inner | JoinKind::Left), condition } => {
            let mut aliases = movable_initializers(left);
            if let (JoinKind::Inner, JoinCondition::None, TableRef::Derived { .. }) =
                (kind, condition, &**right)
            {
                aliases.extend(movable_initializers(right));
            }
            aliases
        }
        TableRef::Derived { query, alias, lateral: false, .. } if matches!(&query.body, Body::Select(select) if select.assigns && select.from.is_none()) =>
        {
            vec![alias.clone()]
        }
        _ => Vec::new(),
    }
}

impl Assignments {
    fn is_used_by(&self, expr: &Expr) -> bool {
        expr.has(|part| match &part.kind {
            ExprKind::UserVar(name) | ExprKind::Assign(name, _) => self.names.contains(name),
            _ => false,
        })
    }
}

impl Binder<'_> {
    /// Counts a read or an assignment of a variable. Returns extra arguments for its function that make SQLite evaluate it
    /// for each joined row, and so after the tables that initialize variables, such as `(SELECT @n := 0)`.
    pub(crate) fn use_variable(&mut self, name: &str) -> Sql {
        if !self.assignments.names.iter().any(|assigned| assigned == name) {
            return Sql::default();
        }
        self.assignments.uses += 1;
        match self.scope().place {
            "where clause" => self.row_arguments(self.scopes.len().saturating_sub(1)..self.scopes.len()),
            _ => Sql::default(),
        }
    }

    /// Translates a scalar subquery (`scalar`) or any other query within the statement.
    pub(crate) fn nested_query<T>(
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

    /// Translates a join, with its initializers in front.
    pub(crate) fn after_initializers(
        &mut self,
        join: &TableRef,
        translate: impl FnOnce(&mut Self) -> SqlResult<Sql>,
    ) -> SqlResult<Sql> {
        let outermost = !self.assignments.names.is_empty() && self.assignments.initializers.is_none();
        let aliases = if outermost { movable_initializers(join) } else { Vec::new() };
        if aliases.is_empty() {
            return translate(self);
        }
        self.assignments.initializers = Some(Initializers { aliases, tables: Vec::new() });
        let rest = translate(self)?;
        let tables = self.assignments.initializers.take().into_iter().flat_map(|it| it.tables);
        Ok(Sql::join(tables.chain([rest]), " CROSS JOIN "))
    }

    /// What stands in the place of a derived table: itself, or nothing if it moves to the front.
    pub(crate) fn place_derived(&mut self, alias: &str, table: Sql) -> Sql {
        let moves = |initializers: &&mut Initializers| initializers.aliases.iter().any(|it| it == alias);
        let Some(initializers) = self.assignments.initializers.as_mut().filter(moves) else { return table };
        initializers.tables.push(table);
        // A join needs its first table.
        if self.scope().tables.len() == 1 {
            sql!("(SELECT 1) AS {}", self.new_alias("t"))
        } else {
            Sql::default()
        }
    }

    /// The operator of an inner join. If its right side has used variables since `uses`, CROSS JOIN keeps SQLite from
    /// reading it before the initializers.
    pub(crate) fn inner_join(&self, uses: usize) -> &'static str {
        if self.assignments.initializers.is_some() && self.assignments.uses > uses {
            "CROSS JOIN"
        } else {
            "JOIN"
        }
    }

    /// A condition that is always true and makes a scalar subquery correlated, if the subquery uses an assigned variable.
    pub(crate) fn for_each_outer_row(&self, select: &Select) -> Option<Sql> {
        let from = self.assignments.outer_scopes_from.filter(|_| !self.assignments.names.is_empty())?;
        let uses = select.exprs().any(|expr| self.assignments.is_used_by(expr));
        uses.then(|| sql!("last_of(1{},1)", self.row_arguments(from..self.scopes.len().saturating_sub(1))))
    }

    /// A column of each table of these scopes, each after a comma.
    fn row_arguments(&self, scopes: std::ops::Range<usize>) -> Sql {
        let tables = self.scopes.get(scopes).into_iter().flatten().flat_map(|scope| &scope.tables);
        let columns = tables.filter_map(|table| table.columns.first());
        Sql::join(columns.map(|column| sql!(",{} IS NULL", &column.sql)), "")
    }

    /// The rows of a query, computed once, with all columns and in the query's order.
    pub(crate) fn materialized(&mut self, query: &Sql) -> Sql {
        let name = self.new_alias("w");
        sql!("WITH {} AS MATERIALIZED ({}) SELECT * FROM {}", &name, query, &name)
    }
}
