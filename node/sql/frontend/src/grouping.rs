//! ONLY_FULL_GROUP_BY: what a grouped query shows outside of aggregates must have one value in each group.
//!
//! Columns depend on others by keys, by what WHERE and ON say to be equal, and as derived tables and views say of
//! theirs. Where MySQL looks closer (whether NULLs of an outer join agree), more is allowed here, never less.

use std::collections::HashSet;
use std::ops::Range;

use node_sql_types::error::{SqlError, SqlResult};

use super::aggregates::{has_aggregate, looks_at_rows};
use super::ast::{
    BinaryOp, Expr, ExprKind, Item, JoinCondition, JoinKind, OrderItem, Query, Select, TableRef,
};
use super::binder::Binder;
use super::scope::{AliasUse, Place, Scope, ScopeTable, Seen};
use super::select::{Depends, SelectItem};
use super::sql::sql;
use super::typed::{Node, Typed};

/// Wherever the first columns have one value, the second ones have.
struct Dependency {
    of: Vec<Place>,
    gives: Vec<Place>,
}

pub(crate) fn has_full_groups(sql_mode: &str) -> bool {
    sql_mode.split(',').any(|mode| mode == "ONLY_FULL_GROUP_BY")
}

/// A column with several values in a group: without the mode the first row's is shown.
pub(crate) fn first_of_group(value: Typed) -> Typed {
    // A subquery could not name the aggregate in its WHERE.
    let sql = sql!("(SELECT my_any_value({}))", value.sql());
    Typed { node: Node::Query { sql, reads: false }, ..value }
}

/// What depends on the columns.
fn closure(known: impl IntoIterator<Item = Place>, dependencies: &[Dependency]) -> HashSet<Place> {
    let mut known: HashSet<Place> = known.into_iter().collect();
    loop {
        let before = known.len();
        for dependency in dependencies {
            if dependency.of.iter().all(|column| known.contains(column)) {
                known.extend(&dependency.gives);
            }
        }
        if known.len() == before {
            return known;
        }
    }
}

impl Binder<'_> {
    /// What a term of GROUP BY means: an item of the list, by its number or alias, or itself. `None`: a column of `*`.
    pub(crate) fn grouped_by<'e>(&self, select: &'e Select, term: &'e Expr) -> Option<&'e Expr> {
        let item = match &term.kind {
            ExprKind::Int(n) => usize::try_from(*n).ok().and_then(|n| select.items.get(n.wrapping_sub(1))),
            ExprKind::Column { qualifier, name } if qualifier.is_empty() && !self.is_column(name) => {
                let named = |item: &&Item| match item {
                    Item::Expr(_, Some(alias)) => alias.eq_ignore_ascii_case(name),
                    Item::Expr(Expr { kind: ExprKind::Column { name: column, .. }, .. }, None) => {
                        column.eq_ignore_ascii_case(name)
                    }
                    _ => false,
                };
                select.items.iter().find(named)
            }
            _ => None,
        };
        match item {
            Some(Item::Expr(expr, _)) => Some(expr),
            Some(Item::Star(_)) => None,
            None => Some(term),
        }
    }

    /// Whether GROUP BY names an item of the list that is no column: what is in it need not have one value by itself.
    pub(crate) fn is_grouped_by(&self, select: &Select, item: &Expr) -> bool {
        let names = |term: &OrderItem| {
            self.grouped_by(select, &term.expr).is_some_and(|named| std::ptr::eq(named, item))
        };
        !matches!(item.kind, ExprKind::Column { .. }) && select.group_by.iter().any(names)
    }

    /// Notes what rows are grouped by that is no column: the same may stand in the list.
    pub(crate) fn note_grouped(&mut self, select: &Select) -> SqlResult<()> {
        let terms = select.group_by.iter().filter_map(|term| self.grouped_by(select, &term.expr));
        let written = |term: &Expr| select.group_by.iter().any(|by| by.expr == *term);
        let misused = |term: &&Expr| has_aggregate(term) || looks_at_rows(term) && !written(term);
        if let Some(term) = terms.clone().find(misused) {
            let shown = select.items.iter().find(|item| item.expr() == Some(term));
            let shown = shown.map(|item| item.alias().unwrap_or_else(|| self.written(term)));
            return Err(match shown {
                Some(name) => SqlError::wrong_group_field(&name),
                None => SqlError::misused_aggregate(),
            });
        }
        let terms: Vec<&Expr> = terms.filter(|term| !matches!(term.kind, ExprKind::Column { .. })).collect();
        if terms.is_empty() {
            return Ok(());
        }
        let alias = |item: &Item| item.alias().zip(item.expr().cloned());
        self.scope_mut().aliases = select.items.iter().filter_map(alias).collect();
        self.enter("group statement", AliasUse::AfterColumns);
        for term in terms {
            let value = self.expr(term)?;
            // No subquery is the same as another one.
            if !value.is_literal() && !value.is_parameter() && !term.has(|part| part.query().is_some()) {
                self.scope_mut().grouped.push(value.sql());
            }
        }
        Ok(())
    }

    /// An expression that rows may be grouped by as a whole: then the columns in it need not have one value by themselves.
    pub(crate) fn grouped_or_not(&mut self, expr: &Expr) -> SqlResult<Typed> {
        let seen = self.scope().seen.len();
        let value = self.expr(expr)?;
        let scope = self.scope_mut();
        if scope.seen.len() > seen && !scope.grouped.is_empty() && scope.grouped.contains(&value.sql()) {
            scope.seen.truncate(seen);
        }
        Ok(value)
    }

    /// The columns by which rows are grouped.
    fn group_columns(&self, select: &Select, items: &[SelectItem]) -> Vec<Place> {
        let place = |term: &Expr| match (self.grouped_by(select, term), &term.kind) {
            (Some(expr), _) => self.column_of(expr),
            (None, ExprKind::Int(n)) => items.get((*n as usize).wrapping_sub(1)).and_then(|item| item.place),
            _ => None,
        };
        select.group_by.iter().filter_map(|term| place(&term.expr)).collect()
    }

    /// The place of a column of the innermost query.
    pub(crate) fn column_of(&self, expr: &Expr) -> Option<Place> {
        match &expr.kind {
            ExprKind::Column { qualifier, name } if self.local(qualifier, name).is_none() => {
                self.scope().find_column(qualifier, name).ok().flatten()
            }
            _ => None,
        }
    }

    fn columns_within(&self, expr: &Expr) -> Vec<Place> {
        let mut columns = Vec::new();
        expr.each(&mut |part| columns.extend(self.column_of(part)));
        columns
    }

    fn dependencies(&self, select: &Select) -> Vec<Dependency> {
        let mut all = Vec::new();
        for (at, table) in self.scope().tables.iter().enumerate() {
            let places = |columns: &[usize]| columns.iter().map(|column| (at, *column)).collect();
            for key in keys(table) {
                all.push(Dependency {
                    of: places(key),
                    gives: (0..table.columns.len()).map(|c| (at, c)).collect(),
                });
            }
            let known =
                |(of, gives): &(Vec<usize>, Vec<usize>)| Dependency { of: places(of), gives: places(gives) };
            all.extend(table.depends.iter().map(known));
        }
        if let Some(from) = &select.from {
            self.equal_by_joins(from, 0, &mut all);
        }
        if let Some(filter) = &select.filter {
            self.equal_by(filter, None, &mut all);
        }
        all
    }

    /// What joins say of the tables from the place `begin` on; gives the place behind them.
    fn equal_by_joins(&self, from: &TableRef, begin: usize, all: &mut Vec<Dependency>) -> usize {
        let TableRef::Join { left, right, kind, condition } = from else { return begin + 1 };
        let middle = self.equal_by_joins(left, begin, all);
        let end = self.equal_by_joins(right, middle, all);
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
                self.equal_by(condition, outer, all);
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
                all.push(Dependency { of: vec![left], gives: vec![right] });
            }
            if *kind != JoinKind::Left {
                all.push(Dependency { of: vec![right], gives: vec![left] });
            }
        }
        end
    }

    /// What a condition says to be equal. In the ON of an outer join it holds only for the tables in `outer`, whose rows
    /// are there or not as all other columns in it have it.
    fn equal_by(&self, condition: &Expr, outer: Option<Range<usize>>, all: &mut Vec<Dependency>) {
        let is_outer = |place: &Place| outer.as_ref().is_none_or(|outer| outer.contains(&place.0));
        let mut others = self.columns_within(condition);
        others.retain(|place| !is_outer(place));
        for part in condition.parts(BinaryOp::And) {
            match &part.kind {
                ExprKind::Binary(BinaryOp::Equal | BinaryOp::NullSafeEqual, left, right) => {
                    for (column, value) in [(left, right), (right, left)] {
                        if let Some(column) = self.column_of(column).filter(is_outer) {
                            let mut of = self.columns_within(value);
                            of.extend(&others);
                            all.push(Dependency { of, gives: vec![column] });
                        }
                    }
                }
                ExprKind::IsNull(column, false) => {
                    let column = self.column_of(column).filter(is_outer);
                    all.extend(column.map(|column| Dependency { of: others.clone(), gives: vec![column] }));
                }
                _ => {}
            }
        }
    }

    /// Without the mode: the columns of the list with several values in a group. Next to MIN and MAX SQLite would show
    /// them of the row that has those.
    pub(crate) fn arbitrary(&self, select: &Select, items: &[SelectItem]) -> Vec<Place> {
        let scope = self.scope();
        let extreme = |item: &SelectItem| item.expr.as_ref().is_some_and(has_extreme);
        if self.full_groups || select.group_by.is_empty() || !scope.aggregates || !items.iter().any(extreme) {
            return Vec::new();
        }
        let known = closure(self.group_columns(select, items), &self.dependencies(select));
        let mut found: Vec<Place> = scope.seen.iter().map(|seen| seen.column).collect();
        found.retain(|column| !known.contains(column));
        found
    }

    /// 1054: HAVING knows the columns of the list and those that rows are grouped by.
    pub(crate) fn check_having(&self, select: &Select, items: &[SelectItem]) -> SqlResult<()> {
        let scope = self.scope();
        let mut seen =
            scope.seen.iter().filter(|seen| seen.clause == "having clause" && !seen.within).peekable();
        if seen.peek().is_none() {
            return Ok(());
        }
        let groups = self.group_columns(select, items);
        let is_known =
            |column| groups.contains(&column) || items.iter().any(|item| item.place == Some(column));
        match seen.find(|seen| !is_known(seen.column)) {
            Some(Seen { column, .. }) => {
                Err(SqlError::unknown_column(scope.name_of(*column), "having clause"))
            }
            None => Ok(()),
        }
    }

    /// 1055, 1140 and 3065, if the mode asks for it.
    pub(crate) fn check_groups(&self, select: &Select, items: &[SelectItem]) -> SqlResult<()> {
        let (scope, grouped) = (self.scope(), !select.group_by.is_empty());
        let asked = self.full_groups && (grouped || scope.aggregates || select.distinct);
        if !asked || scope.seen.is_empty() {
            return Ok(());
        }
        // ROLLUP makes what rows are grouped by NULL: then nothing depends on it.
        let dependencies = if select.rollup { Vec::new() } else { self.dependencies(select) };
        let missing = |known: HashSet<Place>, clauses: &[&str]| {
            scope.seen.iter().find(|seen| clauses.contains(&seen.clause) && !known.contains(&seen.column))
        };
        if select.distinct {
            let shown = items.iter().filter_map(|item| item.place).collect();
            if let Some(seen) = missing(shown, &["order clause"]) {
                let (number, name) = (seen.number, column_name(scope, seen.column));
                return Err(SqlError::field_in_order_not_select(number, &name));
            }
        }
        if !grouped && !scope.aggregates {
            return Ok(());
        }
        // A single row needs no order.
        let clauses = ["field list", "having clause", "order clause"];
        let known = closure(self.group_columns(select, items), &dependencies);
        let Some(seen) = missing(known, &clauses[..if grouped { 3 } else { 2 }]) else { return Ok(()) };
        let name = column_name(scope, seen.column);
        let (number, clause) = match seen.clause {
            "field list" => (seen.number, "SELECT list"),
            "having clause" => (1, "HAVING clause"),
            _ => (seen.number, "ORDER BY clause"),
        };
        Err(if grouped {
            SqlError::wrong_field_with_group(number, clause, &name)
        } else {
            SqlError::mix_of_group_func_and_fields(number, clause, &name)
        })
    }

    /// Which columns of a derived table depend on others of its columns.
    pub(crate) fn depends(&self, query: Option<&Query>, select: &Select, items: &[SelectItem]) -> Depends {
        let scope = self.scope();
        let dependencies = self.dependencies(select);
        let opaque: Vec<bool> =
            items.iter().map(|item| item.expr.as_ref().is_some_and(has_aggregate)).collect();
        let shown = |known: HashSet<Place>| -> Vec<usize> {
            let mut hidden = opaque.clone();
            for seen in scope.seen.iter().filter(|seen| seen.clause == "field list") {
                if let Some(hidden) = hidden.get_mut(seen.number.wrapping_sub(1)) {
                    *hidden |= !known.contains(&seen.column);
                }
            }
            (0..items.len()).filter(|at| !hidden[*at]).collect()
        };
        let item_of = |column: &Place| items.iter().position(|item| item.place == Some(*column));
        let constant = shown(closure([], &dependencies));
        let limited = query.is_some_and(|query| query.limit.is_some());
        let grouped = scope.aggregates || !select.group_by.is_empty();
        // Of rows that are stored MySQL does not know what is constant, but that it depends on anything else.
        let mut all = match select.from.is_none() || select.distinct || limited || grouped {
            true => (0..items.len()).map(|at| (vec![at], constant.clone())).collect(),
            false => vec![(Vec::new(), constant)],
        };
        for (at, item) in items.iter().enumerate() {
            all.extend(item.place.map(|column| (vec![at], shown(closure([column], &dependencies)))));
        }
        for dependency in dependencies.iter().filter(|dependency| dependency.of.len() > 1) {
            let of: Option<Vec<usize>> = dependency.of.iter().map(item_of).collect();
            all.extend(of.map(|of| (of, shown(closure(dependency.of.iter().copied(), &dependencies)))));
        }
        if !select.group_by.is_empty() {
            let term = |term: &Expr| match &term.kind {
                ExprKind::Int(n) => (*n as usize).checked_sub(1),
                _ => {
                    let grouped = self.grouped_by(select, term)?;
                    let same = |item: &SelectItem| item.expr.as_ref() == Some(grouped);
                    items.iter().position(same).or_else(|| item_of(&self.column_of(grouped)?))
                }
            };
            let groups: Option<Vec<usize>> = select.group_by.iter().map(|item| term(&item.expr)).collect();
            all.extend(groups.map(|groups| (groups, (0..items.len()).collect())));
        }
        all.retain(|(of, gives)| gives.iter().any(|column| !of.contains(column)));
        all
    }
}

/// Whether MIN or MAX stands in an expression.
fn has_extreme(expr: &Expr) -> bool {
    expr.calls(|call| matches!(&*call.name, "min" | "max"))
}

/// The keys that no two rows share, by their columns.
pub(super) fn keys(table: &ScopeTable) -> impl Iterator<Item = &[usize]> {
    table.table.iter().filter(|table| table.view.is_none()).flat_map(|table| {
        let whole = |prefixes: &[Option<u32>]| prefixes.iter().all(Option::is_none);
        let keys = table.indexes.iter().filter(move |index| {
            let never_null = index.columns.iter().all(|column| !table.columns[*column].nullable);
            index.unique && whole(&index.prefixes) && never_null
        });
        keys.map(|index| index.columns.as_slice())
    })
}

/// A column's name with all that stands before it.
fn column_name(scope: &Scope, column: Place) -> String {
    let table = &scope.tables[column.0];
    let database = table.source.as_ref().map(|(database, _)| format!("{database}."));
    format!("{}{}.{}", database.unwrap_or_default(), table.alias, scope.name_of(column))
}
