//! Enforces ONLY_FULL_GROUP_BY: every non-aggregated column of a grouped query must have a single value in
//! each group.
//!
//! Functional dependencies are derived from unique keys, from equalities in WHERE and ON, and from derived
//! tables and views. Where MySQL's analysis is more precise (NULL-complemented rows of outer joins), this
//! check accepts more queries, never fewer.

use std::collections::HashSet;
use std::ops::Range;

use node_sql_parser::ast::{
    BinaryOp, Expr, ExprKind, JoinCondition, JoinKind, OrderItem, Query, Select, SelectListItem, TableRef,
};
use node_sql_parser::referenced_column_names;
use node_sql_types::error::{SqlError, SqlResult};

use super::select::{BoundSelectItem, ColumnDependencies};
use crate::binder::Binder;
use crate::clause::Clause;
use crate::expression::aggregates::{has_aggregate, has_aggregate_or_window};
use crate::expression::typed_expr::{TypedExpr, TypedExprKind};
use crate::scope::{ColumnRef, Scope, ScopeTable, SelectAliasPriority, UnaggregatedColumnUse};
use crate::sql::sql;

/// Rows that agree on the `determinants` also agree on the `dependents`.
struct FunctionalDependency {
    determinants: Vec<ColumnRef>,
    dependents: Vec<ColumnRef>,
}

/// Returns a column's value from the first row of its group, as MySQL does without ONLY_FULL_GROUP_BY.
pub(crate) fn first_value_in_group(value: TypedExpr) -> TypedExpr {
    // Wrap the aggregate in a subquery, because it could not appear directly in another subquery's WHERE
    // clause.
    let sql = sql!("(SELECT my_any_value({}))", value.sql());
    TypedExpr { node: TypedExprKind::Subquery { sql, reads_tables: false }, ..value }
}

/// Returns the given columns and all columns that functionally depend on them.
fn dependency_closure(
    determined: impl IntoIterator<Item = ColumnRef>,
    dependencies: &[FunctionalDependency],
) -> HashSet<ColumnRef> {
    let mut determined: HashSet<ColumnRef> = determined.into_iter().collect();
    loop {
        let before = determined.len();
        for dependency in dependencies {
            if dependency.determinants.iter().all(|column| determined.contains(column)) {
                determined.extend(&dependency.dependents);
            }
        }
        if determined.len() == before {
            return determined;
        }
    }
}

impl Binder<'_> {
    /// Resolves a GROUP BY term to a select item, by position or alias, or else to itself. Returns `None` for
    /// a position that refers to `*`.
    pub(crate) fn resolve_group_term<'e>(&self, select: &'e Select, term: &'e Expr) -> Option<&'e Expr> {
        let item = match &term.kind {
            ExprKind::Int(n) => {
                let width = |item: &SelectListItem| match item {
                    SelectListItem::Star(qualifier) => self.scope().expand_star(qualifier).len(),
                    SelectListItem::Expr(..) => 1,
                };
                let mut columns = select.items.iter().flat_map(|item| std::iter::repeat_n(item, width(item)));
                usize::try_from(*n).ok().and_then(|n| columns.nth(n.checked_sub(1)?))
            }
            ExprKind::Column { qualifier, name }
                if qualifier.is_empty() && !self.is_unambiguous_column(name) =>
            {
                let named = |item: &&SelectListItem| match item {
                    SelectListItem::Expr(_, Some(alias)) => alias.eq_ignore_ascii_case(name),
                    SelectListItem::Expr(Expr { kind: ExprKind::Column { name: column, .. }, .. }, None) => {
                        column.eq_ignore_ascii_case(name)
                    }
                    _ => false,
                };
                select.items.iter().find(named)
            }
            _ => None,
        };
        match item {
            Some(SelectListItem::Expr(expr, _)) => Some(expr),
            Some(SelectListItem::Star(_)) => None,
            None => Some(term),
        }
    }

    /// Returns whether GROUP BY refers to this select item, which is an expression other than a plain column.
    /// If so, the columns inside the item need not be in GROUP BY.
    pub(crate) fn is_grouped_by(&self, select: &Select, item: &Expr) -> bool {
        let names = |term: &OrderItem| {
            self.resolve_group_term(select, &term.expr).is_some_and(|named| std::ptr::eq(named, item))
        };
        !matches!(item.kind, ExprKind::Column { .. }) && select.group_by.iter().any(names)
    }

    /// Records the GROUP BY terms that are not plain columns, so that the select list may repeat them.
    pub(crate) fn record_group_expressions(&mut self, select: &Select) -> SqlResult<()> {
        let terms = select.group_by.iter().filter_map(|term| self.resolve_group_term(select, &term.expr));
        let written = |term: &Expr| select.group_by.iter().any(|by| by.expr == *term);
        let misused = |term: &&Expr| has_aggregate(term) || has_aggregate_or_window(term) && !written(term);
        if let Some(term) = terms.clone().find(misused) {
            let select_item = select.items.iter().find(|item| item.expr() == Some(term));
            let select_item = select_item.map(|item| item.alias().unwrap_or_else(|| self.source_text(term)));
            return Err(match select_item {
                Some(name) => SqlError::wrong_group_field(&name),
                None => SqlError::misused_aggregate(),
            });
        }
        let terms: Vec<&Expr> = terms.filter(|term| !matches!(term.kind, ExprKind::Column { .. })).collect();
        if terms.is_empty() {
            return Ok(());
        }
        let alias = |item: &SelectListItem| item.alias().zip(item.expr().cloned());
        self.scope_mut().aliases = select.items.iter().filter_map(alias).collect();
        self.enter_clause(Clause::GroupBy, SelectAliasPriority::AfterColumns);
        for term in terms {
            let value = self.bind_expr(term)?;
            // Two subqueries are never considered the same expression.
            if !value.is_literal() && !value.is_parameter() && !term.has_subquery() {
                self.scope_mut().group_expressions.push(value.sql());
            }
        }
        Ok(())
    }

    /// Binds an expression. If it matches a GROUP BY term, the columns inside it are exempt from the
    /// ONLY_FULL_GROUP_BY check.
    pub(crate) fn bind_groupable_expr(&mut self, expr: &Expr) -> SqlResult<TypedExpr> {
        let use_count = self.scope().column_uses.len();
        let value = self.bind_expr(expr)?;
        let scope = self.scope_mut();
        if scope.column_uses.len() > use_count
            && !scope.group_expressions.is_empty()
            && scope.group_expressions.contains(&value.sql())
        {
            scope.column_uses.truncate(use_count);
        }
        Ok(value)
    }

    /// Returns the GROUP BY terms that are plain columns.
    fn group_columns(&self, select: &Select, items: &[BoundSelectItem]) -> Vec<ColumnRef> {
        let column_ref = |term: &Expr| match (self.resolve_group_term(select, term), &term.kind) {
            (Some(expr), _) => self.find_column_ref(expr),
            (None, ExprKind::Int(n)) => {
                items.get((*n as usize).wrapping_sub(1)).and_then(|item| item.column_ref)
            }
            _ => None,
        };
        select.group_by.iter().filter_map(|term| column_ref(&term.expr)).collect()
    }

    /// Returns the column of the innermost query that the expression refers to, if it is a column reference.
    pub(crate) fn find_column_ref(&self, expr: &Expr) -> Option<ColumnRef> {
        match &expr.kind {
            ExprKind::Column { qualifier, name } if self.find_local_variable(qualifier, name).is_none() => {
                self.scope().find_column(qualifier, name).ok().flatten()
            }
            _ => None,
        }
    }

    /// Returns whether every name in the expression is a column of one of these tables of the innermost query.
    pub(crate) fn reads_only_tables(&self, expr: &Expr, tables: Range<usize>) -> bool {
        !expr.contains(|part| {
            part.column_name().is_some()
                && self.find_column_ref(part).is_none_or(|(table, _)| !tables.contains(&table))
        })
    }

    fn referenced_columns(&self, expr: &Expr) -> Vec<ColumnRef> {
        let mut columns = Vec::new();
        expr.walk(&mut |part| columns.extend(self.find_column_ref(part)));
        columns
    }

    fn functional_dependencies(&self, select: &Select) -> Vec<FunctionalDependency> {
        let mut all = Vec::new();
        for (at, table) in self.scope().tables.iter().enumerate() {
            let column_refs = |columns: &[usize]| columns.iter().map(|column| (at, *column)).collect();
            for key in unique_keys(table) {
                all.push(FunctionalDependency {
                    determinants: column_refs(key),
                    dependents: (0..table.columns.len()).map(|c| (at, c)).collect(),
                });
            }
            let determined = |(determinants, dependents): &(Vec<usize>, Vec<usize>)| FunctionalDependency {
                determinants: column_refs(determinants),
                dependents: column_refs(dependents),
            };
            all.extend(
                table.dependencies.iter().chain(&generated_column_dependencies(table)).map(determined),
            );
        }
        if let Some(from) = &select.from {
            self.add_join_dependencies(from, 0, &mut all);
        }
        if let Some(filter) = &select.filter {
            self.add_condition_dependencies(filter, None, &mut all);
        }
        all
    }

    /// Adds the dependencies implied by the conditions of a join whose first table has index `begin`. Returns
    /// the index after its last table.
    fn add_join_dependencies(
        &self,
        from: &TableRef,
        begin: usize,
        all: &mut Vec<FunctionalDependency>,
    ) -> usize {
        let TableRef::Join { left, right, kind, condition } = from else { return begin + 1 };
        let middle = self.add_join_dependencies(left, begin, all);
        let end = self.add_join_dependencies(right, middle, all);
        let outer = match kind {
            JoinKind::Inner => None,
            JoinKind::Left => Some(middle..end),
            JoinKind::Right => Some(begin..middle),
        };
        let named = |tables: Range<usize>, name: &str| {
            let tables = &self.scope().tables[tables];
            let column =
                |table: &ScopeTable| table.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name));
            tables.iter().enumerate().find_map(|(at, table)| Some((at, column(table)?)))
        };
        let names = match condition {
            JoinCondition::On(condition) => {
                self.add_condition_dependencies(condition, outer, all);
                return end;
            }
            JoinCondition::None => return end,
            JoinCondition::Using(names) => names.clone(),
            JoinCondition::Natural => {
                let tables = &self.scope().tables[begin..middle];
                tables.iter().flat_map(|table| &table.columns).map(|column| column.name.clone()).collect()
            }
        };
        for name in names {
            let left = named(begin..middle, &name).map(|(at, column)| (begin + at, column));
            let right = named(middle..end, &name).map(|(at, column)| (middle + at, column));
            let (Some(left), Some(right)) = (left, right) else { continue };
            if *kind != JoinKind::Right {
                all.push(FunctionalDependency { determinants: vec![left], dependents: vec![right] });
            }
            if *kind != JoinKind::Left {
                all.push(FunctionalDependency { determinants: vec![right], dependents: vec![left] });
            }
        }
        end
    }

    /// Adds the functional dependencies implied by the equalities in a condition. In the ON clause of an
    /// outer join, only columns of the nullable tables (`outer`) become dependent, and they depend on all
    /// other columns in the condition.
    fn add_condition_dependencies(
        &self,
        condition: &Expr,
        outer: Option<Range<usize>>,
        all: &mut Vec<FunctionalDependency>,
    ) {
        let is_outer =
            |column_ref: &ColumnRef| outer.as_ref().is_none_or(|outer| outer.contains(&column_ref.0));
        let mut others = self.referenced_columns(condition);
        others.retain(|column_ref| !is_outer(column_ref));
        for part in condition.split_operands(BinaryOp::And) {
            match &part.kind {
                ExprKind::Binary(BinaryOp::Equal | BinaryOp::NullSafeEqual, left, right) => {
                    for (column, value) in [(left, right), (right, left)] {
                        if let Some(column) = self.find_column_ref(column).filter(is_outer) {
                            let mut determinants = self.referenced_columns(value);
                            determinants.extend(&others);
                            all.push(FunctionalDependency { determinants, dependents: vec![column] });
                        }
                    }
                }
                ExprKind::IsNull(column, false) => {
                    let column = self.find_column_ref(column).filter(is_outer);
                    all.extend(column.map(|column| FunctionalDependency {
                        determinants: others.clone(),
                        dependents: vec![column],
                    }));
                }
                _ => {}
            }
        }
    }

    /// Returns the selected columns that can have several values in a group.
    /// MySQL takes them from the group's first row, whereas in a query with MIN or MAX, SQLite takes them
    /// from the row with the minimum or maximum.
    pub(crate) fn nondeterministic_columns(
        &self,
        select: &Select,
        order_by: &[OrderItem],
        items: &[BoundSelectItem],
    ) -> Vec<ColumnRef> {
        let scope = self.scope();
        let allows_them = !self.input.only_full_group_by
            || scope.column_uses.iter().any(|column_use| column_use.is_any_value);
        // In a subquery, the aggregate may belong to an outer query.
        let is_grouped = !select.group_by.is_empty() || scope.has_aggregates || self.scopes.len() == 1;
        let mut exprs = items
            .iter()
            .filter_map(|item| item.expr.as_ref())
            .chain(&select.having)
            .chain(order_by.iter().map(|term| &term.expr));
        if !allows_them || !is_grouped || !exprs.any(has_min_or_max) {
            return Vec::new();
        }
        let determined =
            dependency_closure(self.group_columns(select, items), &self.functional_dependencies(select));
        let mut found: Vec<ColumnRef> =
            scope.column_uses.iter().map(|column_use| column_use.column).collect();
        found.retain(|column| !determined.contains(column));
        found
    }

    /// Fails with 1054 if HAVING references a column that is in neither the select list nor GROUP BY.
    pub(crate) fn check_having(&self, select: &Select, items: &[BoundSelectItem]) -> SqlResult<()> {
        let scope = self.scope();
        let mut having_use = scope
            .column_uses
            .iter()
            .filter(|having_use| {
                having_use.clause == Clause::Having && !having_use.in_subquery && !having_use.is_any_value
            })
            .peekable();
        if having_use.peek().is_none() {
            return Ok(());
        }
        let groups = self.group_columns(select, items);
        let is_visible =
            |column| groups.contains(&column) || items.iter().any(|item| item.column_ref == Some(column));
        match having_use.find(|having_use| !is_visible(having_use.column)) {
            Some(UnaggregatedColumnUse { column, .. }) => {
                Err(SqlError::unknown_column(scope.column_name(*column), Clause::Having))
            }
            None => Ok(()),
        }
    }

    /// Reports violations of ONLY_FULL_GROUP_BY (errors 1055, 1140 and 3065), if that mode is on.
    pub(crate) fn check_only_full_group_by(
        &self,
        select: &Select,
        items: &[BoundSelectItem],
    ) -> SqlResult<()> {
        let (scope, grouped) = (self.scope(), !select.group_by.is_empty());
        let is_enforced =
            self.input.only_full_group_by && (grouped || scope.has_aggregates || select.distinct);
        if !is_enforced || scope.column_uses.is_empty() {
            return Ok(());
        }
        // ROLLUP sets grouping columns to NULL, so nothing is functionally dependent on them.
        let dependencies = if select.rollup { Vec::new() } else { self.functional_dependencies(select) };
        let missing = |determined: HashSet<ColumnRef>, clauses: &[Clause]| {
            scope.column_uses.iter().find(|column_use| {
                clauses.contains(&column_use.clause)
                    && !column_use.is_any_value
                    && !determined.contains(&column_use.column)
            })
        };
        if select.distinct {
            let shown = items.iter().filter_map(|item| item.column_ref).collect();
            if let Some(column_use) = missing(shown, &[Clause::OrderBy]) {
                let (number, name) =
                    (column_use.item_number, qualified_column_name(scope, column_use.column));
                return Err(SqlError::field_in_order_not_select(number, &name));
            }
        }
        if !grouped && !scope.has_aggregates {
            return Ok(());
        }
        // An aggregate query without GROUP BY returns only one row, so its ORDER BY is not checked.
        let clauses = [Clause::SelectList, Clause::Having, Clause::OrderBy];
        let determined = dependency_closure(self.group_columns(select, items), &dependencies);
        let Some(column_use) = missing(determined, &clauses[..if grouped { 3 } else { 2 }]) else {
            return Ok(());
        };
        let name = qualified_column_name(scope, column_use.column);
        let (number, clause) = match column_use.clause {
            Clause::SelectList => (column_use.item_number, "SELECT list"),
            Clause::Having => (1, "HAVING clause"),
            _ => (column_use.item_number, "ORDER BY clause"),
        };
        Err(if grouped {
            SqlError::wrong_field_with_group(number, clause, &name)
        } else {
            SqlError::mix_of_group_func_and_fields(number, clause, &name)
        })
    }

    /// Returns the functional dependencies among the result columns of a derived table.
    pub(crate) fn derived_table_dependencies(
        &self,
        query: Option<&Query>,
        select: &Select,
        items: &[BoundSelectItem],
    ) -> ColumnDependencies {
        let scope = self.scope();
        let dependencies = self.functional_dependencies(select);
        let opaque: Vec<bool> =
            items.iter().map(|item| item.expr.as_ref().is_some_and(has_aggregate)).collect();
        let shown = |determined: HashSet<ColumnRef>| -> Vec<usize> {
            let mut hidden = opaque.clone();
            for column_use in
                scope.column_uses.iter().filter(|column_use| column_use.clause == Clause::SelectList)
            {
                if let Some(hidden) = hidden.get_mut(column_use.item_number.wrapping_sub(1)) {
                    *hidden |= !determined.contains(&column_use.column);
                }
            }
            (0..items.len()).filter(|at| !hidden[*at]).collect()
        };
        let item_of = |column: &ColumnRef| items.iter().position(|item| item.column_ref == Some(*column));
        let constant = shown(dependency_closure([], &dependencies));
        let limited = query.is_some_and(|query| query.limit.is_some());
        let grouped = scope.has_aggregates || !select.group_by.is_empty();
        // In a materialized derived table, MySQL does not treat a constant column as constant, but only as
        // functionally dependent on each of the other columns.
        let mut all = match select.from.is_none() || select.distinct || limited || grouped {
            true => (0..items.len()).map(|at| (vec![at], constant.clone())).collect(),
            false => vec![(Vec::new(), constant)],
        };
        for (at, item) in items.iter().enumerate() {
            all.extend(
                item.column_ref.map(|column| (vec![at], shown(dependency_closure([column], &dependencies)))),
            );
        }
        for dependency in dependencies.iter().filter(|dependency| dependency.determinants.len() > 1) {
            let determinants: Option<Vec<usize>> = dependency.determinants.iter().map(item_of).collect();
            all.extend(determinants.map(|determinants| {
                (
                    determinants,
                    shown(dependency_closure(dependency.determinants.iter().copied(), &dependencies)),
                )
            }));
        }
        if !select.group_by.is_empty() {
            let term = |term: &Expr| match &term.kind {
                ExprKind::Int(n) => (*n as usize).checked_sub(1),
                _ => {
                    let grouped = self.resolve_group_term(select, term)?;
                    let same = |item: &BoundSelectItem| item.expr.as_ref() == Some(grouped);
                    items.iter().position(same).or_else(|| item_of(&self.find_column_ref(grouped)?))
                }
            };
            let groups: Option<Vec<usize>> = select.group_by.iter().map(|item| term(&item.expr)).collect();
            all.extend(groups.map(|groups| (groups, (0..items.len()).collect())));
        }
        all.retain(|(determinants, dependents)| {
            dependents.iter().any(|column| !determinants.contains(column))
        });
        all
    }
}

/// A generated column depends on the columns that its expression reads.
fn generated_column_dependencies(table: &ScopeTable) -> ColumnDependencies {
    let Some(table) = &table.table else { return ColumnDependencies::new() };
    let dependency = |position: usize| {
        let names = referenced_column_names(&table.columns[position].generated.as_ref()?.expression).ok()?;
        Some((names.iter().map(|name| table.column(name)).collect::<Option<_>>()?, vec![position]))
    };
    (0..table.columns.len()).filter_map(dependency).collect()
}

fn has_min_or_max(expr: &Expr) -> bool {
    expr.contains_call(|call| call.over.is_none() && matches!(&*call.name, "min" | "max"))
}

/// Returns the columns of each unique index that is NOT NULL and has no prefixes.
pub(crate) fn unique_keys(table: &ScopeTable) -> impl Iterator<Item = &[usize]> {
    table.table.iter().filter(|table| table.view.is_none()).flat_map(|table| {
        let has_no_prefix = |prefixes: &[Option<u32>]| prefixes.iter().all(Option::is_none);
        let unique_keys = table.indexes.iter().filter(move |index| {
            let never_null = index.columns.iter().all(|column| !table.columns[*column].nullable);
            index.unique && has_no_prefix(&index.prefixes) && never_null
        });
        unique_keys.map(|index| index.columns.as_slice())
    })
}

/// Formats a column as `database.table.column` for error messages.
fn qualified_column_name(scope: &Scope, column: ColumnRef) -> String {
    let table = &scope.tables[column.0];
    let database = table.source.as_ref().map(|(database, _)| format!("{database}."));
    format!("{}{}.{}", database.unwrap_or_default(), table.alias, scope.column_name(column))
}
