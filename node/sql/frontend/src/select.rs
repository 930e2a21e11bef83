//! SELECT: its clauses, and what stands around it.

mod items;
mod order;
mod rollup;
mod union;

use node_sql_types::coercibility::Coercibility;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, IntKind, Value};

use super::aggregates::{Grouping, collate_suffix, has_aggregate};
use super::ast::{Body, Expr, ExprKind, Limit, Query, Select, TableRef};
use super::binder::{Binder, Exposed};
use super::deep::with_room_for;
use super::factors::factored;
use super::scope::{AliasUse, Scope, ScopeColumn, ScopeTable, Source};
use super::sql::{Sql, sql};
use super::typed::Typed;
pub(crate) use items::SelectItem;

/// A translated query.
#[derive(Debug, Default)]
pub(crate) struct Selected {
    /// Its columns are named `c0`, `c1`, …
    pub(crate) sql: Sql,
    pub(crate) columns: Vec<ColumnMeta>,
    /// Decimals have more digits than their columns say.
    pub(crate) all_digits: bool,
    /// There is one row, whatever its tables have.
    pub(crate) one_row: bool,
    /// It is read as a part of the query around it.
    pub(crate) merged: bool,
    pub(crate) depends: Depends,
    pub(crate) exposed: Option<Exposed>,
    /// Of a step of a recursion: its rows are made from those of the step before.
    pub(crate) follows: bool,
}

/// What somebody wants of a query beside its rows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wanted {
    /// Decimals with all digits that they have.
    pub(crate) all_digits: bool,
    /// The stored tables behind a view, whose rows are changed.
    pub(crate) bases: bool,
    /// All rows, whatever its condition says.
    pub(crate) unfiltered: bool,
    /// It is a derived table's: which of its columns depend on others.
    pub(crate) dependencies: bool,
    /// It is a subquery that stands for one value.
    pub(crate) scalar: bool,
}

/// Which columns of a derived table have one value wherever others have.
pub(crate) type Depends = Vec<(Vec<usize>, Vec<usize>)>;

/// What stands around a SELECT.
#[derive(Clone, Copy, Default)]
pub(super) struct Around<'a> {
    pub(super) wanted: Wanted,
    /// The query whose only SELECT it is.
    pub(super) query: Option<&'a Query>,
    /// Part of a UNION: results are compared.
    pub(super) compared: bool,
    pub(super) recursion: Option<Recursion<'a>>,
    /// With ROLLUP: by how many of its terms rows are grouped.
    pub(super) kept: Option<usize>,
}

/// A SELECT is the recursive part of a common table expression.
#[derive(Clone, Copy)]
pub(super) struct Recursion<'a> {
    /// The expression's name in SQLite's SQL.
    pub(super) named_query: &'a str,
    /// Its columns: those of its first part.
    pub(super) columns: &'a [ColumnMeta],
}

/// LIMIT.
#[derive(Default)]
pub(super) struct Rows {
    count: Option<Sql>,
    offset: Option<Sql>,
}

impl Rows {
    /// ` LIMIT count OFFSET offset`, if there is one.
    pub(super) fn clause(&self) -> Sql {
        match (&self.count, &self.offset) {
            (None, _) => Sql::default(),
            (Some(count), None) => sql!(" LIMIT {}", count),
            (Some(count), Some(offset)) => sql!(" LIMIT {} OFFSET {}", count, offset),
        }
    }
}

/// The clauses of a SELECT but its list.
struct Clauses {
    from: Sql,
    filter: Option<Sql>,
    group: Sql,
    having: Option<Sql>,
    order: Sql,
    rows: Rows,
    /// Rows are to be read in this order before the list assigns variables.
    in_order: bool,
    /// Nothing is done with the rows but to read them.
    rows_as_read: bool,
    /// The only aggregates are in HAVING.
    only_having: bool,
}

impl Selected {
    pub(crate) fn of(sql: Sql, columns: Vec<ColumnMeta>) -> Self {
        Self { sql, columns, ..Self::default() }
    }
}

impl Binder<'_> {
    /// A query within an expression.
    pub(crate) fn subquery(&mut self, query: &Query) -> SqlResult<Selected> {
        self.subquery_for(query, Wanted::default())
    }

    pub(crate) fn subquery_for(&mut self, query: &Query, wanted: Wanted) -> SqlResult<Selected> {
        no_into(query)?;
        let (aggregate, duplicate) = (std::mem::take(&mut self.in_aggregate), self.duplicate.take());
        let selected = self.nested_query(wanted.scalar, |binder| binder.query(query, wanted))?;
        (self.in_aggregate, self.duplicate) = (aggregate, duplicate);
        Ok(selected)
    }

    /// The query of a derived table, view or common table expression.
    pub(crate) fn derived_query(&mut self, query: &Query, wanted: Wanted) -> SqlResult<Selected> {
        // It is read before anything changes.
        let changed = std::mem::take(&mut self.changed);
        let selected = self.merged_query(query, wanted)?;
        self.changed = changed;
        Ok(selected)
    }

    /// The same of a view that is as good as a part of the query around it.
    pub(crate) fn merged_query(&mut self, query: &Query, wanted: Wanted) -> SqlResult<Selected> {
        let dependencies = simple(&query.body).is_some_and(|select| !select.rollup);
        let uses = self.assignments.uses;
        let selected = self.subquery_for(query, Wanted { dependencies, ..wanted })?;
        // The rows reach the outer query's assignments in this query's order.
        let ordered = !self.assignments.names.is_empty() && is_ordered(query) && !wanted.bases;
        if self.assignments.uses == uses && !ordered {
            return Ok(selected);
        }
        // A query around this one must keep the order too.
        self.assignments.uses += 1;
        Ok(Selected { sql: self.materialized(&selected.sql), ..selected })
    }

    /// A whole query.
    pub(crate) fn query(&mut self, query: &Query, wanted: Wanted) -> SqlResult<Selected> {
        with_room_for(self.text.len(), || self.query_with(query, wanted))
    }

    fn query_with(&mut self, query: &Query, wanted: Wanted) -> SqlResult<Selected> {
        let named = self.named.len();
        let with = self.with_clause(&query.with)?;
        let selected = self.query_body(query, wanted)?;
        self.named.truncate(named);
        Ok(Selected { sql: sql!("{}{}", with, selected.sql), ..selected })
    }

    fn query_body(&mut self, query: &Query, wanted: Wanted) -> SqlResult<Selected> {
        if query.locking.is_some() {
            self.locking = true;
        }
        if let Body::Select(select) = &query.body {
            return self.select(select, Around { wanted, query: Some(query), ..Around::default() });
        }
        // What stands in parentheses keeps its order for the LIMIT behind them.
        if let Body::Nested(inner) = &query.body
            && query.order_by.is_empty()
            && inner.limit.is_none()
            && !inner.order_by.is_empty()
            && query.limit.is_some()
        {
            return self.query(&Query { limit: query.limit.clone(), ..(**inner).clone() }, wanted);
        }
        if query.order_by.is_empty() && query.limit.is_none() {
            return self.body(&query.body, false, wanted);
        }
        // A SELECT in parentheses is as good as one without.
        if let Body::Nested(inner) = &query.body
            && let Body::Select(_) = &inner.body
            && inner.order_by.is_empty()
            && inner.limit.is_none()
        {
            let (order_by, limit) = (query.order_by.clone(), query.limit.clone());
            let locking = query.locking.clone().or_else(|| inner.locking.clone());
            return self.query(&Query { order_by, limit, locking, ..(**inner).clone() }, wanted);
        }
        let selected = self.body(&query.body, false, Wanted::default())?;
        self.ordered_union(selected, query)
    }

    pub(super) fn limit(&mut self, limit: Option<&Limit>) -> SqlResult<Rows> {
        let Some(limit) = limit else { return Ok(Rows::default()) };
        let mut number = |expr: &Expr| -> SqlResult<Sql> {
            let value = match &expr.kind {
                ExprKind::Int(n) => {
                    let n = i64::try_from(*n).unwrap_or(i64::MAX);
                    Typed::literal(Value::Int(n), ColumnType::BIGINT)
                }
                ExprKind::Column { qualifier, name } if self.local(qualifier, name).is_none() => {
                    return Err(SqlError::undeclared(name));
                }
                _ => self.expr(expr)?,
            };
            let sql = value.sql();
            // A number, a parameter, or a variable of a program: that may be NULL.
            if !sql.is_bound() {
                return Err(SqlError::syntax(&self.written(expr), 1));
            }
            Ok(if value.is_literal() { sql } else { sql!("ifnull({},0)", sql) })
        };
        let count = Some(number(&limit.count)?);
        Ok(Rows { count, offset: limit.offset.as_ref().map(number).transpose()? })
    }

    pub(super) fn select(&mut self, select: &Select, around: Around<'_>) -> SqlResult<Selected> {
        if select.rollup && around.kept.is_none() {
            return self.with_rollup(select, around.query);
        }
        self.scopes.push(Scope::new());
        let selected = self.select_in_scope(select, around)?;
        let aggregates = self.scopes.pop().is_some_and(|scope| scope.aggregates);
        let one_row = select.from.is_none() || (select.group_by.is_empty() && aggregates);
        Ok(Selected { one_row, ..selected })
    }

    /// Whether a table of the SELECT, and only one, has a column of that name.
    pub(crate) fn is_column(&self, name: &str) -> bool {
        let scope = self.scope();
        let shown = scope.shown.iter().filter(|place| scope.name_of(**place).eq_ignore_ascii_case(name));
        shown.count() == 1
    }

    /// The innermost scope goes on to another clause.
    pub(crate) fn enter(&mut self, place: &'static str, alias_use: AliasUse) {
        let scope = self.scope_mut();
        (scope.place, scope.alias_use) = (place, alias_use);
    }

    fn select_in_scope(&mut self, select: &Select, around: Around<'_>) -> SqlResult<Selected> {
        let wanted = around.wanted;
        self.scope_mut().changes_all = wanted.bases;
        let locking = around.query.and_then(|q| q.locking.as_ref());
        let from = select.from.as_ref().map(|from| self.locked_tables(from, locking)).transpose()?;
        let from = Sql::clause("FROM", from.as_ref());
        self.enter("where clause", AliasUse::No);
        let filter = select.filter.as_ref().filter(|_| !wanted.unfiltered).map(factored);
        let filter = self.where_clause(select.from.as_ref(), filter.as_deref())?;
        let filter = match (filter, self.for_each_outer_row(select)) {
            (Some(filter), Some(correlated)) => Some(sql!("({}) AND {}", filter, correlated)),
            (filter, correlated) => filter.or(correlated),
        };
        self.note_grouped(select)?;
        self.enter("field list", AliasUse::No);
        let outer = self.rolled.clone();
        let keys = match around.kept {
            Some(kept) => self.roll_up(select, kept)?,
            None => Vec::new(),
        };
        self.named_windows(select)?;
        let items = self.items_of_groups(select)?;
        let clauses = self.clauses(select, around, &items, from, filter)?;
        let merged = clauses.is_merged() && select.from.is_some();
        let depends =
            if wanted.dependencies { self.depends(around.query, select, &items) } else { Vec::new() };
        let mut columns = self.columns_of(select, around, &items, &clauses)?;
        if clauses.in_order && around.recursion.is_none() {
            let sql = self.assigned_in_order(select, &clauses)?;
            return Ok(Selected { depends, merged, ..Selected::of(sql, columns) });
        }
        let (mut list, all_digits) = self.list(select, around, &items, &clauses);
        for (n, (key, gone)) in keys.iter().enumerate() {
            list.push(sql!("{} AS k{},{} AS g{}", key.sql(), n, u8::from(*gone), n));
            columns.push(key.meta(String::new()));
        }
        self.rolled = outer;
        let exposed = (wanted.bases && clauses.rows_as_read).then(|| self.bases_behind(&items, &mut list));
        let level = around.recursion.map(|recursion| self.next_level(recursion.named_query));
        let follows = matches!(level, Some(Some(_)));
        // What follows from no row is no recursion, and ends by itself.
        list.extend(level.map(|level| level.unwrap_or_else(|| sql!("'1' AS level"))));
        let word = if select.distinct { "SELECT DISTINCT" } else { "SELECT" };
        let sql = sql!("{} {}{}", word, Sql::join(list, ","), clauses.sql());
        Ok(Selected { all_digits, merged, depends, exposed, follows, ..Selected::of(sql, columns) })
    }

    /// The condition of WHERE, with what follows from it.
    fn where_clause(&mut self, from: Option<&TableRef>, filter: Option<&Expr>) -> SqlResult<Option<Sql>> {
        let written = filter.map(|filter| self.filter(filter)).transpose()?;
        let Some(from @ TableRef::Join { .. }) = from else { return Ok(written) };
        let concluded = self.conclusions(from, filter)?;
        Ok(match (written, concluded.is_empty()) {
            (written, true) => written,
            (None, false) => Some(Sql::join(concluded, " AND ")),
            (Some(written), false) => Some(sql!("({}) AND {}", written, Sql::join(concluded, " AND "))),
        })
    }

    /// What follows the list. (WHERE and FROM have been read before it.)
    fn clauses(
        &mut self,
        select: &Select,
        around: Around<'_>,
        items: &[SelectItem],
        from: Sql,
        mut filter: Option<Sql>,
    ) -> SqlResult<Clauses> {
        self.enter("group statement", AliasUse::AfterColumns);
        let kept = around.kept.unwrap_or(select.group_by.len());
        let group = self.group_by(&select.group_by[..kept], select.group_by.len() > kept, items)?;
        let aggregates = self.has_aggregates();
        self.enter("having clause", AliasUse::BeforeColumns);
        let mut having = select.having.as_ref().map(|h| self.having(select, h)).transpose()?;
        self.check_having(select, items)?;
        // SQLite has a group of no rows only where the list has an aggregate.
        let only_having = group.is_empty() && having.is_some() && !aggregates && self.has_aggregates();
        self.enter("order clause", AliasUse::AfterColumns);
        let rows_as_read = group.is_empty()
            && having.is_none()
            && select.windows.is_empty()
            && !select.distinct
            && !self.has_aggregates();
        let (order, in_order) = self.select_order(select, around, items, !group.is_empty(), rows_as_read)?;
        if around.kept.is_none_or(|kept| kept == select.group_by.len()) {
            self.check_groups(select, items)?;
        }
        if group.is_empty()
            && !self.has_aggregates()
            && let Some(having) = having.take()
        {
            // Without grouping HAVING is a WHERE that knows aliases.
            filter = Some(match filter {
                Some(filter) => sql!("({}) AND ({})", filter, having),
                None => having,
            });
        }
        let rows = self.limit(around.query.and_then(|q| q.limit.as_ref()))?;
        Ok(Clauses { from, filter, group, having, order, rows, in_order, rows_as_read, only_having })
    }

    /// What is known of the columns.
    fn columns_of(
        &mut self,
        select: &Select,
        around: Around<'_>,
        items: &[SelectItem],
        clauses: &Clauses,
    ) -> SqlResult<Vec<ColumnMeta>> {
        let derives = around.wanted.dependencies;
        let mut columns: Vec<ColumnMeta> = items.iter().map(|item| item.meta.clone()).collect();
        // The result of an aggregate is stored, and holds to its collation like a column.
        let is_aggregate = |expr: &Expr| matches!(&expr.kind, ExprKind::Function(call) if call.over.is_none() && Grouping::of(&call.name).is_some());
        for (meta, item) in columns.iter_mut().zip(items).filter(|_| derives) {
            if item.expr.as_ref().is_some_and(is_aggregate) {
                meta.coercibility = meta.coercibility.map(|own| own.min(Coercibility::Implicit));
            }
        }
        let order_by = around.query.map(|q| q.order_by.as_slice()).unwrap_or_default();
        // Those are a join of several tables in MySQL, which is sorted in a table of its own.
        let of_system = || self.scope().tables.iter().any(is_of_system);
        let is_sorted = !order_by.is_empty() || !select.group_by.is_empty();
        let is_table = derives && !(clauses.is_merged() && select.from.is_some());
        if around.kept.is_none() && (is_table || is_sorted && of_system() || self.is_stored(select, items)?) {
            columns.iter_mut().zip(items).for_each(|(meta, item)| store_column(meta, item, is_table));
        }
        let stored = clauses.stores(select, around, items);
        for (meta, item) in columns.iter_mut().zip(items).filter(|_| stored) {
            // What is chosen among BITs is a number there.
            if let (ColumnType::Bit(_), Some(stored_type)) = (&meta.ty, &item.value.stored_type)
                && item.place.is_none()
            {
                meta.ty = stored_type.clone();
            }
        }
        let one_table = self.scope().tables.len() == 1;
        for item in order_by.iter().filter(|_| select.distinct && one_table && !derives) {
            let place = self.item_place(&item.expr, items, "order clause")?;
            // What DISTINCT sorts a table by is stored as a number.
            if let Some(meta) = place.and_then(|place| columns.get_mut(place - 1))
                && let ColumnType::Bit(_) = meta.ty
            {
                meta.ty = ColumnType::BIGINT_UNSIGNED;
            }
        }
        Ok(columns)
    }

    /// The list, and whether decimals have more digits in it than their columns say.
    fn list(
        &mut self,
        select: &Select,
        around: Around<'_>,
        items: &[SelectItem],
        clauses: &Clauses,
    ) -> (Vec<Sql>, bool) {
        let derives = around.wanted.dependencies;
        let compared = around.compared || select.distinct;
        let shown = around.query.is_some() && self.scopes.len() == 1 && !derives;
        // What is stored first has the digits that are shown.
        let exact =
            around.wanted.all_digits && !select.distinct && !items.iter().any(SelectItem::is_of_window);
        let stored = clauses.stores(select, around, items);
        let mut list = Vec::with_capacity(items.len());
        for (n, SelectItem { value, .. }) in items.iter().enumerate() {
            let sql = match around.recursion.and_then(|recursion| recursion.columns.get(n)) {
                Some(column) => value.in_column(column),
                None if exact => value.exact().sql(),
                // What IF and CASE choose comes to the client as it is.
                None if shown && value.ty.has_blank_member() => value.text(),
                None if (shown || derives) && !stored => value.with_own_digits(),
                None => value.sql(),
            };
            let sql =
                if clauses.only_having && n == 0 { sql!("iif(count(*) < 0,NULL,{})", sql) } else { sql };
            let suffix = if compared { collate_suffix(value) } else { Sql::default() };
            list.push(sql!("{}{} AS c{}", sql, suffix, n));
        }
        (list, exact && items.iter().any(|item| item.value.has_more_digits()))
    }

    /// The SQL of a SELECT whose list assigns variables in the order of its rows.
    fn assigned_in_order(&mut self, select: &Select, clauses: &Clauses) -> SqlResult<Sql> {
        let filter = Sql::clause("WHERE", clauses.filter.as_ref());
        let from = self.read_first(&sql!("{}{}{}", &clauses.from, filter, &clauses.order), &clauses.rows);
        self.enter("field list", AliasUse::No);
        let items = self.items(select)?;
        let each = |(n, item): (usize, &SelectItem)| sql!("{} AS c{}", item.value.sql(), n);
        Ok(sql!("SELECT {}{}", Sql::join(items.iter().enumerate().map(each), ","), from))
    }

    /// Makes a table of its own of what is read, in its order: what is evaluated after that, above all assignments to
    /// variables, happens in this order.
    pub(super) fn read_first(&mut self, read: &Sql, rows: &Rows) -> Sql {
        let alias = self.new_alias("o");
        let mut list = Vec::new();
        for table in &mut self.scope_mut().tables {
            for column in &mut table.columns {
                let name = format!("k{}", list.len());
                list.push(sql!("{} AS {}", &column.sql, &name));
                // What SQLite compares it with is said each time.
                (column.sql, column.source) = (sql!("{}.{}", &alias, name), Source::Computed);
            }
        }
        // With an OFFSET SQLite makes no one query of the two.
        let limit = match rows {
            Rows { count: None, .. } => Sql::text(" LIMIT -1 OFFSET 0"),
            Rows { offset: None, .. } => sql!("{} OFFSET 0", rows.clause()),
            _ => rows.clause(),
        };
        sql!(" FROM (SELECT {}{}{}) AS {}", Sql::join(list, ","), read, limit, alias)
    }

    /// What a view shows of stored tables; their keys are put into its list.
    fn bases_behind(&self, items: &[SelectItem], list: &mut Vec<Sql>) -> Exposed {
        let (mut exposed, mut places) = (Exposed::default(), Vec::new());
        for table in &self.scope().tables {
            let first = exposed.bases.len();
            for base in &table.bases {
                list.push(sql!("{} AS b{}", &base.key, exposed.bases.len()));
                exposed.bases.push(base.table.clone());
            }
            let place = |column: &ScopeColumn| {
                column.base.map(|(base, ordinal)| (column.sql.clone(), (first + base, ordinal)))
            };
            places.extend(table.columns.iter().filter_map(place));
            exposed.checked.extend(table.checked.iter().cloned());
        }
        let place_of = |item: &SelectItem| {
            let sql = item.value.sql();
            places.iter().find(|(column, _)| *column == sql)
        };
        exposed.columns = items.iter().map(|item| place_of(item).map(|(_, place)| *place)).collect();
        exposed
    }

    /// Here a column that rows are grouped by comes before an alias of its name.
    fn having(&mut self, select: &Select, condition: &Expr) -> SqlResult<Sql> {
        let columns: Vec<&String> = select
            .group_by
            .iter()
            .filter_map(|term| match &term.expr.kind {
                ExprKind::Column { name, .. } if self.column_of(&term.expr).is_some() => Some(name),
                _ => None,
            })
            .collect();
        let scope = self.scope_mut();
        let aliases = scope.aliases.clone();
        scope.aliases.retain(|(alias, _)| !columns.iter().any(|name| name.eq_ignore_ascii_case(alias)));
        let condition = self.condition(condition)?;
        self.scope_mut().aliases = aliases;
        Ok(condition)
    }

    pub(super) fn has_aggregates(&self) -> bool {
        self.scope().aggregates
    }
}

impl Clauses {
    fn sql(&self) -> Sql {
        sql!(
            "{}{}{}{}{}{}",
            &self.from,
            Sql::clause("WHERE", self.filter.as_ref()),
            Sql::clause("GROUP BY", Some(&self.group)),
            Sql::clause("HAVING", self.having.as_ref()),
            &self.order,
            self.rows.clause(),
        )
    }

    /// Whether a query around it reads its tables itself.
    fn is_merged(&self) -> bool {
        self.rows_as_read && self.rows.count.is_none()
    }

    /// Whether results are rows of a table first; of a derived table only if that is more than its query's rows.
    fn stores(&self, select: &Select, around: Around<'_>, items: &[SelectItem]) -> bool {
        around.compared
            || select.distinct
            || around.wanted.dependencies && !self.is_merged()
            || !self.group.is_empty()
            || items.iter().any(SelectItem::is_of_window)
    }
}

/// Whether it is one of those that tell what there is.
fn is_of_system(table: &ScopeTable) -> bool {
    table.table.as_ref().is_some_and(|table| table.id == 0 && table.database == "information_schema")
}

/// A short integer that is computed for each row is an INT in a table, and to clients then; in a derived table (`is_table`)
/// one that is written there, too. A system table's column is what its definition says.
fn store_column(meta: &mut ColumnMeta, item: &SelectItem, is_table: bool) {
    if let (true, Some(stored_type)) = (item.value.is_stored(), &meta.stored_type) {
        meta.ty = stored_type.clone();
    }
    let computed = !item.value.is_stored() && (is_table || !item.value.is_literal());
    if let (ColumnType::Int { kind: kind @ IntKind::Big, .. }, Some(..10)) = (&mut meta.ty, meta.length)
        && computed
        && !item.expr.as_ref().is_some_and(has_aggregate)
    {
        *kind = IntKind::Int;
    }
}

/// Whether a query has ORDER BY, perhaps within parentheses.
fn is_ordered(query: &Query) -> bool {
    !query.order_by.is_empty() || matches!(&query.body, Body::Nested(inner) if is_ordered(inner))
}

/// A SELECT, perhaps in parentheses.
pub(super) fn simple(body: &Body) -> Option<&Select> {
    match body {
        Body::Select(select) => Some(select),
        Body::Nested(query)
            if query.with.queries.is_empty() && query.order_by.is_empty() && query.limit.is_none() =>
        {
            simple(&query.body)
        }
        Body::Nested(_) | Body::Values(_) | Body::Set { .. } => None,
    }
}

/// Only a whole statement gives variables values.
pub(crate) fn no_into(query: &Query) -> SqlResult<()> {
    if query.into.is_empty() { Ok(()) } else { Err(SqlError::misplaced_into()) }
}
