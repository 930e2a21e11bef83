//! Binding of queries and of the clauses of SELECT.

mod items;
mod limit;
mod merged_writes;
mod order;
mod rollup;
mod rollup_windows;
mod side_effects;
mod union;

use node_sql_parser::ast::{Expr, ExprKind, LockingClause, Query, QueryBody, Select, TableRef};
use node_sql_parser::functions::AggregateOrWindowKind;
use node_sql_parser::stack_guard::with_stack_for_statement;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, IntKind};

use self::limit::LimitClause;
use self::side_effects::EvaluatedRows;
use super::or_factoring::factor_disjunctions;
use crate::binder::{Binder, ViewBaseTableMapping};
use crate::clause::Clause;
use crate::expression::aggregates::{collate_suffix, has_aggregate};
use crate::expression::returns_at_most_one_row;
use crate::expression::timestamps::SelectedUtcColumn;
use crate::expression::type_rules::as_query_column;
use crate::expression::typed_expr::TypedExpr;
use crate::expression::volatility::VolatileCalls;
use crate::mode::BindMode;
use crate::scope::{Scope, ScopeColumn, ScopeTable, SelectAliasPriority};
use crate::sql::{Sql, sql};

pub(crate) use items::BoundSelectItem;

/// Begins the alias of a subquery that only makes SQLite sort the rows before it evaluates a select list. MySQL has no
/// such subquery, so EXPLAIN leaves it out.
pub const SORTED_ROWS_ALIAS: &str = "o";

/// A query after binding: its SQLite SQL and result metadata.
#[derive(Debug, Default)]
pub(crate) struct BoundQuery {
    /// The generated SQL, whose columns are named `c0`, `c1`, …
    pub(crate) sql: Sql,
    pub(crate) columns: Vec<ColumnMeta>,
    /// Whether decimal results may have a higher scale than their column types declare.
    pub(crate) unrounded: bool,
    /// Whether the query returns at most one row, regardless of the table contents.
    pub(crate) single_row: bool,
    /// Whether MySQL would merge the query into the outer query instead of materializing it.
    pub(crate) merged: bool,
    pub(crate) column_dependencies: ColumnDependencies,
    pub(crate) base_mapping: Option<ViewBaseTableMapping>,
    pub(crate) utc_columns: Vec<SelectedUtcColumn>,
    /// For a recursive member: whether it reads the rows of the previous iteration.
    pub(crate) reads_recursive_cte: bool,
}

/// Options for binding a query.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SelectOptions {
    /// Return decimals with all their internal digits, without rounding them for display.
    pub(crate) unrounded: bool,
    /// The rows are inserted, so return the TIMESTAMP columns of tables with an offset if they could be ambiguous.
    pub(crate) inserted: bool,
    /// If the query is merged, also select the UTC values of the TIMESTAMP columns that could be ambiguous.
    pub(crate) expose_utc: bool,
    /// Also select the row keys of the base tables, for DML through a view.
    pub(crate) expose_bases: bool,
    /// Ignore the WHERE clause.
    pub(crate) unfiltered: bool,
    /// The query is a derived table, so compute the functional dependencies among its columns.
    pub(crate) dependencies: bool,
    /// The query is a scalar subquery.
    pub(crate) scalar: bool,
    /// The query is a view that is never merged.
    pub(crate) materialized: bool,
}

/// The functional dependencies of a derived table, as pairs of determinant and dependent column indexes.
pub(crate) type ColumnDependencies = Vec<(Vec<usize>, Vec<usize>)>;

/// The context in which a SELECT is bound.
#[derive(Clone, Copy, Default)]
pub(crate) struct SelectContext<'a> {
    pub(crate) options: SelectOptions,
    /// The enclosing query, if this SELECT is its entire body.
    pub(crate) query: Option<&'a Query>,
    pub(crate) locking: &'a [LockingClause],
    /// Whether a set operation compares the result rows, so that columns need explicit collations.
    pub(crate) compared: bool,
    pub(crate) recursion: Option<RecursiveMember<'a>>,
    /// With ROLLUP: the number of GROUP BY terms used at this level.
    pub(crate) rollup_level: Option<usize>,
    /// With ROLLUP: the number of select items, at the end of the list, that come from ORDER BY.
    pub(crate) sort_key_count: usize,
}

/// Describes the CTE of which a SELECT is a recursive member.
#[derive(Clone, Copy)]
pub(crate) struct RecursiveMember<'a> {
    /// The CTE's name in the generated SQL.
    pub(crate) cte_name: &'a str,
    /// The CTE's columns, as determined by its anchor.
    pub(crate) columns: &'a [ColumnMeta],
}

/// The bound clauses of a SELECT, except for the select list.
struct BoundClauses {
    from: Sql,
    filter: Option<Sql>,
    group: Sql,
    having: Option<Sql>,
    order: Sql,
    limit: LimitClause,
    evaluated_rows: EvaluatedRows,
    /// Whether the query has no grouping, aggregates, HAVING, WINDOW clause or DISTINCT.
    is_plain_scan: bool,
    aggregates_only_in_having: bool,
}

impl BoundQuery {
    pub(crate) fn new(sql: Sql, columns: Vec<ColumnMeta>) -> Self {
        Self { sql, columns, ..Self::default() }
    }
}

/// Moves the locking clause that follows a set operation, such as UNION, to the last SELECT, as MySQL does.
fn move_locking_to_last_operand(query: &Query) -> Query {
    let mut query = query.clone();
    let mut last = &mut query.body;
    while let QueryBody::Set { right, .. } = last {
        last = right;
    }
    *last = QueryBody::Nested(Box::new(Query {
        locking: std::mem::take(&mut query.locking),
        ..Query::from_body(last.clone()).without_parentheses().clone()
    }));
    query
}

impl Binder<'_> {
    /// Binds the subquery of IN, ANY or ALL. Its quotients keep all their digits, like those of the other operand,
    /// unless MySQL stores them in a temporary table.
    pub(crate) fn bind_compared_subquery(&mut self, query: &Query) -> SqlResult<BoundQuery> {
        self.bind_semijoin_subquery(query, false)
    }

    /// Like [`Self::bind_compared_subquery`], with [`SelectOptions::expose_utc`].
    pub(crate) fn bind_semijoin_subquery(
        &mut self,
        query: &Query,
        expose_utc: bool,
    ) -> SqlResult<BoundQuery> {
        let unrounded = matches!(&query.body, QueryBody::Select(select) if select.group_by.is_empty());
        self.bind_subquery_with_options(
            query,
            SelectOptions { unrounded, expose_utc: expose_utc && unrounded, ..SelectOptions::default() },
        )
    }

    /// Binds a subquery of an expression.
    pub(crate) fn bind_subquery(&mut self, query: &Query) -> SqlResult<BoundQuery> {
        self.bind_subquery_with_options(query, SelectOptions::default())
    }

    pub(crate) fn bind_subquery_with_options(
        &mut self,
        query: &Query,
        options: SelectOptions,
    ) -> SqlResult<BoundQuery> {
        reject_into(query)?;
        let outer = self.mode().clone();
        // An aggregate reads the rows before ROLLUP sets their columns to NULL.
        let mode =
            BindMode { in_aggregate: false, rollup: outer.rollup.filter(|_| !outer.in_aggregate), ..outer };
        self.with_mode(mode, |binder| {
            binder.bind_nested_query(options.scalar, |binder| binder.bind_query(query, options))
        })
    }

    /// Binds the query of a derived table, view or common table expression.
    pub(crate) fn bind_derived_query(
        &mut self,
        query: &Query,
        options: SelectOptions,
    ) -> SqlResult<BoundQuery> {
        // A derived table is materialized before any row changes, so it may read the target tables.
        let mode = BindMode { target_tables: None, ..self.mode().clone() };
        self.with_mode(mode, |binder| binder.bind_merged_query(query, options))
    }

    /// Binds the query of a view that is merged into the outer query.
    pub(crate) fn bind_merged_query(
        &mut self,
        query: &Query,
        options: SelectOptions,
    ) -> SqlResult<BoundQuery> {
        let dependencies = as_simple_select(&query.body).is_some_and(|select| !select.rollup);
        let (uses, calls) = (self.assignments.uses, self.volatility.calls);
        let selected = self.bind_subquery_with_options(
            query,
            SelectOptions { dependencies, expose_utc: dependencies && !options.materialized, ..options },
        )?;
        // The outer query's user variable assignments must see the rows in the order of this query's ORDER
        // BY.
        let ordered = !self.assignments.names.is_empty() && has_order_by(query) && !options.expose_bases;
        if self.assignments.uses == uses && !ordered {
            // SQLite would merge more queries than MySQL does, and repeat their volatile expressions.
            let is_stored = self.volatility.calls > calls && !selected.merged && !options.expose_bases;
            return Ok(if is_stored {
                BoundQuery { sql: self.materialize(&selected.sql), ..selected }
            } else {
                selected
            });
        }
        // Count the ordered subquery as a use of a user variable, so that enclosing queries preserve its row
        // order too.
        self.assignments.uses += 1;
        Ok(BoundQuery { sql: self.materialize(&selected.sql), ..selected })
    }

    pub(crate) fn bind_query(&mut self, query: &Query, options: SelectOptions) -> SqlResult<BoundQuery> {
        with_stack_for_statement(self.input.text.len(), || self.bind_query_with_ctes(query, options))
    }

    fn bind_query_with_ctes(&mut self, query: &Query, options: SelectOptions) -> SqlResult<BoundQuery> {
        let (named, merged_writes) = (self.ctes.len(), self.volatility.merged_writes);
        let with = self.bind_with_clause(&query.with)?;
        let selected = self.bind_query_after_ctes(query, options)?;
        self.check_merged_writes(query, merged_writes)?;
        if !selected.merged {
            self.volatility.merged_writes = merged_writes;
        }
        self.ctes.truncate(named);
        Ok(BoundQuery { sql: sql!("{}{}", with, selected.sql).hide_volatile(), ..selected })
    }

    fn bind_query_after_ctes(&mut self, query: &Query, options: SelectOptions) -> SqlResult<BoundQuery> {
        if !query.locking.is_empty() {
            self.output.locking = true;
            if let QueryBody::Set { .. } = &query.body {
                return self.bind_query_after_ctes(&move_locking_to_last_operand(query), options);
            }
        }
        if let QueryBody::Select(select) = &query.body {
            return self.bind_select(
                select,
                SelectContext {
                    options,
                    query: Some(query),
                    locking: &query.locking,
                    ..SelectContext::default()
                },
            );
        }
        // A parenthesized query's ORDER BY applies to a LIMIT that follows the parentheses.
        if let QueryBody::Nested(inner) = &query.body
            && query.order_by.is_empty()
            && inner.limit.is_none()
            && !inner.order_by.is_empty()
            && query.limit.is_some()
        {
            return self.bind_query(&Query { limit: query.limit.clone(), ..(**inner).clone() }, options);
        }
        if query.order_by.is_empty() && query.limit.is_none() {
            return self.bind_query_body(&query.body, false, options);
        }
        // Parentheses around a single SELECT can be dropped.
        if let QueryBody::Nested(inner) = &query.body
            && let QueryBody::Select(_) = &inner.body
            && inner.order_by.is_empty()
            && inner.limit.is_none()
        {
            let (order_by, limit) = (query.order_by.clone(), query.limit.clone());
            let locking = if query.locking.is_empty() { &inner.locking } else { &query.locking }.clone();
            return self.bind_query(&Query { order_by, limit, locking, ..(**inner).clone() }, options);
        }
        let selected = self.bind_query_body(&query.body, false, SelectOptions::default())?;
        self.bind_outer_order_and_limit(selected, query)
    }

    pub(crate) fn bind_select(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
    ) -> SqlResult<BoundQuery> {
        if select.rollup && context.rollup_level.is_none() {
            return self.bind_rollup(select, context.query);
        }
        self.scopes.push(Scope::new());
        let mut selected = self.bind_select_in_scope(select, context)?;
        let aggregates = self.scopes.pop().is_some_and(|scope| scope.has_aggregates);
        let one_row = select.from.is_none() || (select.group_by.is_empty() && aggregates);
        let is_constant = context.query.map_or(one_row, |query| returns_at_most_one_row(query, one_row));
        selected.columns.iter_mut().for_each(|column| column.is_constant |= is_constant);
        Ok(BoundQuery { single_row: one_row, ..selected })
    }

    /// Returns whether exactly one table of the current SELECT has a column with this name.
    pub(crate) fn is_unambiguous_column(&self, name: &str) -> bool {
        let scope = self.scope();
        let matching = scope
            .visible_columns
            .iter()
            .filter(|position| scope.column_name(**position).eq_ignore_ascii_case(name));
        matching.count() == 1
    }

    /// Records which clause of the innermost query is being bound, and whether that clause can reference
    /// select-list aliases.
    pub(crate) fn enter_clause(&mut self, clause: Clause, alias_use: SelectAliasPriority) {
        let scope = self.scope_mut();
        (scope.clause, scope.alias_lookup) = (clause, alias_use);
    }

    fn bind_select_in_scope(&mut self, select: &Select, context: SelectContext<'_>) -> SqlResult<BoundQuery> {
        let (options, earlier) = (context.options, self.volatility);
        self.scope_mut().all_are_targets = options.expose_bases;
        let from = select
            .from
            .as_ref()
            .map(|from| self.bind_from_with_locking(from, context.locking))
            .transpose()?;
        let from = Sql::clause("FROM", from.as_ref());
        self.enter_clause(Clause::Where, SelectAliasPriority::No);
        let filter = select.filter.as_ref().filter(|_| !options.unfiltered).map(factor_disjunctions);
        let filter = self.bind_where_clause(
            select.from.as_ref(),
            filter.as_deref(),
            context.query.is_some_and(|query| query.limit.is_some()),
        )?;

        let filter = self.add_scan_hint(select, context, filter)?;
        let filter = self.add_match_markers(filter);
        self.record_group_expressions(select)?;
        self.enter_clause(Clause::SelectList, SelectAliasPriority::No);
        let Some(grouped) = context.rollup_level else {
            return self.bind_select_output(select, context, (from, filter), &[], earlier);
        };
        let (mode, keys) = self.plan_rollup_level(select, grouped)?;
        self.with_mode(mode, |binder| {
            binder.bind_select_output(select, context, (from, filter), &keys, earlier)
        })
    }

    /// Binds everything after FROM and WHERE. `keys` are the sort keys of a ROLLUP level, and `earlier` counts the
    /// volatile calls before the SELECT.
    fn bind_select_output(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
        (from, filter): (Sql, Option<Sql>),
        keys: &[(TypedExpr, bool)],
        earlier: VolatileCalls,
    ) -> SqlResult<BoundQuery> {
        let options = context.options;
        self.bind_named_windows(select)?;
        let mut items = self.bind_grouped_select_list(select, context)?;
        let saving = self.save_volatile_aliases(select, &mut items)?;
        let mut clauses = self.bind_trailing_clauses(select, context, &items, from, filter)?;
        if !saving.is_empty() {
            clauses.having =
                clauses.having.map(|having| sql!("last_of({},{})", Sql::join(saving, ","), having));
        }

        if let Some(correlated) = self.correlation_condition(select, earlier) {
            clauses.filter = Some(Sql::join(clauses.filter.into_iter().chain([correlated]), " AND "));
        }
        let merged = clauses.is_mergeable() && select.from.is_some();
        self.volatility.merged_writes +=
            usize::from(merged && options.dependencies && self.has_writing_item(&items));
        let column_dependencies = if options.dependencies {
            self.derived_table_dependencies(context.query, select, &items)
        } else {
            Vec::new()
        };
        let mut columns = self.result_metadata(select, context, &items, &clauses)?;
        if clauses.evaluated_rows == EvaluatedRows::Returned
            && let Some((sql, unrounded)) =
                self.select_from_sorted_rows(select, context, (&items, &clauses), &mut columns)?
        {
            return Ok(BoundQuery {
                unrounded,
                column_dependencies,
                merged,
                ..BoundQuery::new(sql, columns)
            });
        }
        let (list, unrounded) = self.select_list_sql(select, context, &items, &clauses, &mut columns);
        let mut list = name_columns(list);
        for (n, (key, is_rolled_up)) in keys.iter().enumerate() {
            list.push(sql!("{} AS k{},{} AS g{}", key.sql(), n, u8::from(*is_rolled_up), n));
            columns.push(key.result_metadata(String::new()));
        }
        let base_mapping = (options.expose_bases && clauses.is_plain_scan)
            .then(|| self.map_view_to_base_tables(&items, &mut list));
        let utc_columns =
            match options.expose_utc && merged && !items.iter().any(BoundSelectItem::has_window_function) {
                true => self.select_utc_columns(&items, &mut list),
                false => Vec::new(),
            };
        let level = context.recursion.map(|recursion| self.next_level(recursion.cte_name));
        let reads_recursive_cte = matches!(level, Some(Some(_)));
        // A SELECT in a recursive CTE that does not read the CTE is not recursive, so its iteration counter
        // is always 1.
        list.extend(level.map(|level| level.unwrap_or_else(|| sql!("'1' AS level"))));
        let word = if select.distinct { "SELECT DISTINCT" } else { "SELECT" };
        let head = sql!("{} {}", word, Sql::join(list, ","));
        let sql = match clauses.evaluated_rows {
            EvaluatedRows::Sorted => self.limit_after_full_sort(&head, &clauses),
            _ => sql!("{}{}{}", head, clauses.without_limit(), clauses.limit.clause()),
        };
        Ok(BoundQuery {
            unrounded,
            merged,
            column_dependencies,
            base_mapping,
            utc_columns,
            reads_recursive_cte,
            ..BoundQuery::new(sql, columns)
        })
    }

    /// Binds the WHERE clause, and adds the transitive equalities that it implies.
    fn bind_where_clause(
        &mut self,
        from: Option<&TableRef>,
        filter: Option<&Expr>,
        has_limit: bool,
    ) -> SqlResult<Option<Sql>> {
        let written = filter.map(|filter| self.bind_where_condition(filter, has_limit)).transpose()?;
        let Some(from @ TableRef::Join { .. }) = from else { return Ok(written) };
        let inferred = self.infer_equalities(from, filter)?;
        Ok(match (written, inferred.is_empty()) {
            (written, true) => written,
            (None, false) => Some(Sql::join(inferred, " AND ")),
            (Some(written), false) => Some(sql!("({}) AND {}", written, Sql::join(inferred, " AND "))),
        })
    }

    /// Binds GROUP BY, HAVING, ORDER BY and LIMIT. FROM and WHERE are bound before the select list and passed
    /// in.
    fn bind_trailing_clauses(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
        items: &[BoundSelectItem],
        from: Sql,
        mut filter: Option<Sql>,
    ) -> SqlResult<BoundClauses> {
        self.enter_clause(Clause::GroupBy, SelectAliasPriority::AfterColumns);
        let rollup_level = context.rollup_level.unwrap_or(select.group_by.len());
        let group = self.bind_group_by(
            &select.group_by[..rollup_level],
            select.group_by.len() > rollup_level,
            items,
        )?;
        let aggregates = self.has_aggregates();
        self.enter_clause(Clause::Having, SelectAliasPriority::BeforeColumns);
        let mut having = select.having.as_ref().map(|h| self.bind_having(select, h)).transpose()?;
        self.check_having(select, items)?;
        // SQLite treats a query without GROUP BY as aggregated only if its select list has an aggregate.
        let aggregates_only_in_having =
            group.is_empty() && having.is_some() && !aggregates && self.has_aggregates();
        self.enter_clause(Clause::OrderBy, SelectAliasPriority::AfterColumns);
        let is_plain_scan = group.is_empty()
            && having.is_none()
            && select.windows.is_empty()
            && !select.distinct
            && !self.has_aggregates();
        let evaluated_rows = self.choose_evaluated_rows(select, context, items, is_plain_scan)?;
        let by_position = evaluated_rows != EvaluatedRows::Returned;
        let order =
            self.bind_select_order(select, context, items, (!group.is_empty(), is_plain_scan), by_position)?;
        if context.rollup_level.is_none_or(|rollup_level| rollup_level == select.group_by.len()) {
            self.check_only_full_group_by(select, items)?;
        }
        if group.is_empty()
            && !self.has_aggregates()
            && let Some(having) = having.take()
        {
            // Without grouping, HAVING is a WHERE clause that can use aliases.
            filter = Some(match filter {
                Some(filter) => sql!("({}) AND ({})", filter, having),
                None => having,
            });
        }
        let rows = self.bind_limit(context.query.and_then(|q| q.limit.as_ref()))?;
        Ok(BoundClauses {
            from,
            filter,
            group,
            having,
            order,
            limit: rows,
            evaluated_rows,
            is_plain_scan,
            aggregates_only_in_having,
        })
    }

    /// Returns the metadata of the result columns.
    fn result_metadata(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
        items: &[BoundSelectItem],
        clauses: &BoundClauses,
    ) -> SqlResult<Vec<ColumnMeta>> {
        let is_derived = context.options.dependencies;
        let mut columns: Vec<ColumnMeta> = items.iter().map(|item| item.meta.clone()).collect();
        // MySQL stores an aggregate's result in a temporary table, so the result has the collation
        // coercibility of a column.
        let is_aggregate = |expr: &Expr| matches!(&expr.kind, ExprKind::Function(call) if call.over.is_none() && AggregateOrWindowKind::by_name(&call.name).is_some());
        for (meta, item) in columns.iter_mut().zip(items).filter(|_| is_derived) {
            if item.expr.as_ref().is_some_and(is_aggregate) {
                meta.coercibility = meta.coercibility.map(|own| own.min(Coercibility::Implicit));
            }
        }
        let order_by = context.query.map(|q| q.order_by.as_slice()).unwrap_or_default();
        // In MySQL, `information_schema` tables are joins, so sorting them uses a temporary table.
        let reads_information_schema = || self.scope().tables.iter().any(is_information_schema_table);
        let is_sorted = !order_by.is_empty() || !select.group_by.is_empty();
        let is_table = is_derived && !(clauses.is_mergeable() && select.from.is_some());
        if context.rollup_level.is_none()
            && (is_table
                || is_sorted && reads_information_schema()
                || self.uses_temporary_table(select, items)?)
        {
            columns
                .iter_mut()
                .zip(items)
                .for_each(|(meta, item)| apply_materialized_type(meta, item, is_table));
        }
        let stored = clauses.materializes_rows(select, context, items);
        for (meta, item) in columns.iter_mut().zip(items).filter(|_| stored) {
            // A conditional expression over BIT values is materialized as an integer.
            if let (ColumnType::Bit(_), Some(stored_type)) = (&meta.ty, &item.value.stored_type)
                && item.column_ref.is_none()
            {
                meta.ty = stored_type.clone();
            }
        }
        let one_table = self.scope().tables.len() == 1;
        for item in order_by.iter().filter(|_| select.distinct && one_table && !is_derived) {
            let position = self.find_select_item_position(&item.expr, items, Clause::OrderBy)?;
            // With DISTINCT, a BIT column in ORDER BY is materialized as an integer.
            if let Some(meta) = position.and_then(|position| columns.get_mut(position - 1))
                && let ColumnType::Bit(_) = meta.ty
            {
                meta.ty = ColumnType::BIGINT_UNSIGNED;
            }
        }
        Ok(columns)
    }

    /// Returns the SQL of the select list, and whether its decimals may exceed their declared scale.
    fn select_list_sql(
        &mut self,
        select: &Select,
        context: SelectContext<'_>,
        items: &[BoundSelectItem],
        clauses: &BoundClauses,
        columns: &mut [ColumnMeta],
    ) -> (Vec<Sql>, bool) {
        let is_derived = context.options.dependencies;
        let compared = context.compared || select.distinct;
        let is_client_result = context.query.is_some() && self.scopes.len() == 1 && !is_derived;
        // Materialized decimals are rounded to their display scale.
        let exact = context.options.unrounded
            && !select.distinct
            && !items.iter().any(BoundSelectItem::has_window_function);
        let stored = clauses.materializes_rows(select, context, items);
        let is_constant = |value: &TypedExpr| value.constant || value.is_parameter();
        let is_one_distinct_row = select.distinct && items.iter().all(|item| is_constant(&item.value));
        let is_merged = is_derived && !stored && !context.options.materialized && select.from.is_some();
        let needs_aggregate = clauses.aggregates_only_in_having && !self.scope().reads_sorted_rows;
        let mut list = Vec::with_capacity(items.len());
        for (n, BoundSelectItem { value, .. }) in items.iter().enumerate() {
            columns[n].is_constant = is_merged && is_constant(value) || is_one_distinct_row;
            let sql = match context.recursion.and_then(|recursion| recursion.columns.get(n)) {
                Some(column) => value.coerce_to_anchor_column(column),
                None if context.options.inserted
                    && let Some(instant) = self.timestamp_with_offset(value) =>
                {
                    instant
                }
                None if exact => value.unrounded().sql(),
                None if is_merged && value.has_hidden_digits() => {
                    columns[n].is_unrounded = true;
                    value.unrounded().sql()
                }
                // ENUM and SET values are sent in their display form, and IF and CASE with the scale of the
                // selected branch.
                None if is_client_result && value.ty.has_empty_string_member() => value.as_string(),
                None if (is_client_result || is_derived) && !stored => value.sql_with_branch_scale(),
                None => value.sql(),
            };
            let sql = if needs_aggregate && n == 0 { sql!("iif(count(*) < 0,NULL,{})", sql) } else { sql };
            list.push(if compared {
                sql!("{}{}", sql, collate_suffix(value))
            } else {
                as_query_column(sql, &value.ty)
            });
        }
        (list, exact && items.iter().any(|item| item.value.has_extended_scale()))
    }

    /// Maps a view's columns to its base tables, and appends their row keys to the select list.
    fn map_view_to_base_tables(
        &self,
        items: &[BoundSelectItem],
        list: &mut Vec<Sql>,
    ) -> ViewBaseTableMapping {
        let (mut base_mapping, mut base_columns) = (ViewBaseTableMapping::default(), Vec::new());
        for table in &self.scope().tables {
            let first = base_mapping.bases.len();
            for base in &table.bases {
                list.push(sql!("{} AS b{}", &base.key, base_mapping.bases.len()));
                base_mapping.bases.push(base.table.clone());
            }
            let position = |column: &ScopeColumn| {
                column.base.map(|(base, ordinal)| (column.sql.clone(), (first + base, ordinal)))
            };
            base_columns.extend(table.columns.iter().filter_map(position));
            base_mapping.check_option_views.extend(table.check_option_views.iter().cloned());
        }
        let find_base = |item: &BoundSelectItem| {
            let sql = item.value.sql();
            base_columns.iter().find(|(column, _)| *column == sql)
        };
        base_mapping.columns =
            items.iter().map(|item| find_base(item).map(|(_, position)| *position)).collect();
        base_mapping.operands = items.iter().map(|item| self.base_operands(item)).collect();
        base_mapping
    }

    /// Returns the base columns from which a view's column is computed.
    fn base_operands(&self, item: &BoundSelectItem) -> Vec<(usize, usize)> {
        let (tables, mut read) = (&self.scope().tables, Vec::from_iter(item.column_ref));
        item.expr.iter().for_each(|expr| expr.walk(&mut |part| read.extend(self.find_column_ref(part))));
        let operands = |(table, column): (usize, usize)| {
            let first: usize = tables[..table].iter().map(|table| table.bases.len()).sum();
            let column = &tables[table].columns[column];
            let own = column.base.iter().filter(|_| item.column_ref.is_none());
            own.chain(&column.operands).map(move |(base, ordinal)| (first + base, *ordinal))
        };
        read.into_iter().flat_map(operands).collect()
    }

    /// Binds HAVING, where a GROUP BY column takes precedence over an alias with the same name.
    fn bind_having(&mut self, select: &Select, condition: &Expr) -> SqlResult<Sql> {
        let columns: Vec<&String> = select
            .group_by
            .iter()
            .filter_map(|term| match &term.expr.kind {
                ExprKind::Column { name, .. } if self.find_column_ref(&term.expr).is_some() => Some(name),
                _ => None,
            })
            .collect();
        let scope = self.scope_mut();
        let aliases = scope.aliases.clone();
        scope.aliases.retain(|(alias, _)| !columns.iter().any(|name| name.eq_ignore_ascii_case(alias)));
        let condition = self.bind_condition(condition)?;
        self.scope_mut().aliases = aliases;
        Ok(condition)
    }

    pub(crate) fn has_aggregates(&self) -> bool {
        self.scope().has_aggregates
    }
}

impl BoundClauses {
    fn without_limit(&self) -> Sql {
        sql!(
            "{}{}{}{}{}",
            &self.from,
            Sql::clause("WHERE", self.filter.as_ref()),
            Sql::clause("GROUP BY", Some(&self.group)),
            Sql::clause("HAVING", self.having.as_ref()),
            &self.order,
        )
    }

    /// Returns whether MySQL could merge this query into an outer query.
    fn is_mergeable(&self) -> bool {
        self.is_plain_scan && self.limit.is_absent()
    }

    /// Returns whether MySQL would write the results to a temporary table. A derived table is materialized
    /// only if it cannot be merged.
    fn materializes_rows(
        &self,
        select: &Select,
        context: SelectContext<'_>,
        items: &[BoundSelectItem],
    ) -> bool {
        context.compared
            || select.distinct
            || context.options.dependencies && !self.is_mergeable()
            || !self.group.is_empty()
            || items.iter().any(BoundSelectItem::has_window_function)
    }
}

fn name_columns(list: Vec<Sql>) -> Vec<Sql> {
    list.into_iter().enumerate().map(|(n, value)| sql!("{} AS c{}", value, n)).collect()
}

fn is_information_schema_table(table: &ScopeTable) -> bool {
    table.table.as_ref().is_some_and(|table| table.id == 0 && table.database == "information_schema")
}

/// Changes a result column's type to the type that it would have in MySQL's temporary table. A computed
/// BIGINT shorter than ten characters becomes INT; so does a literal if the query is a derived table
/// (`is_table`). A system table's column gets its declared type.
fn apply_materialized_type(meta: &mut ColumnMeta, item: &BoundSelectItem, is_table: bool) {
    if let (true, Some(stored_type)) = (item.value.is_table_column(), &meta.stored_type) {
        meta.ty = stored_type.clone();
    }
    let computed = !item.value.is_table_column() && (is_table || !item.value.is_literal());
    if let (ColumnType::Int { kind: kind @ IntKind::Big, .. }, Some(..10)) = (&mut meta.ty, meta.length)
        && computed
        && !item.expr.as_ref().is_some_and(has_aggregate)
    {
        *kind = IntKind::Int;
    }
}

/// Returns whether a query has ORDER BY, possibly inside parentheses.
fn has_order_by(query: &Query) -> bool {
    !query.order_by.is_empty() || matches!(&query.body, QueryBody::Nested(inner) if has_order_by(inner))
}

/// Returns the SELECT if the body is a single one, possibly in parentheses.
pub(crate) fn as_simple_select(body: &QueryBody) -> Option<&Select> {
    match body {
        QueryBody::Select(select) => Some(select),
        QueryBody::Nested(query)
            if query.with.queries.is_empty() && query.order_by.is_empty() && query.limit.is_none() =>
        {
            as_simple_select(&query.body)
        }
        QueryBody::Nested(_) | QueryBody::Values(_) | QueryBody::Set { .. } => None,
    }
}

/// Rejects INTO in a subquery; only a top-level query may have it.
pub(crate) fn reject_into(query: &Query) -> SqlResult<()> {
    if query.into.is_empty() { Ok(()) } else { Err(SqlError::misplaced_into()) }
}
