//! Binding of the FROM clause: tables, views, joins and derived tables.

use std::borrow::Cow;
use std::sync::Arc;

use node_error_codes::{ER_BAD_FIELD_ERROR, ER_NO_SUCH_TABLE, ER_SP_DOES_NOT_EXIST, ER_UNKNOWN_TABLE};
use node_sql_catalog::plan::{ExplainTable, TableAccess};
use node_sql_catalog::schema::partitions::predicate_for_names;
use node_sql_parser::ast::{
    BinaryOp, Expr, ExprKind, IndexHint, JoinCondition, JoinKind, JsonTableSpec, LockWaitPolicy,
    LockingClause, QualifiedName, Query, QueryBody, Select, SelectListItem, Statement, TableRef, TableRefId,
};
use node_sql_parser::{parse_expression_text, parse_view};
use node_sql_types::accounts::AccountName;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::programs::View;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_tables::definition::{IndexDef, TableDef};

use super::select::{BoundQuery, SelectOptions};
use crate::binder::Binder;
use crate::clause::Clause;
use crate::ddl::columns::apply_column_names;
use crate::ddl::views::invalid_view_error;
use crate::expression::aggregates::has_aggregate;
use crate::expression::functions::json::document_argument;
use crate::expression::type_rules::{TypeClass, type_class};
use crate::expression::typed_expr::TypedExpr;
use crate::expression::windows::find_window_function;
use crate::mode::{BindMode, TargetTable};
use crate::privileges::{AccessedObjects, TableUsage};
use crate::scope::{BaseTable, ColumnOrigin, Scope, ScopeTable, SelectAliasPriority};
use crate::sql::{Sql, sql};

const MAX_VIEW_DEPTH: usize = 63;

/// Returns the locking clause that applies to a table. As in MySQL, more than one is an error.
fn locking_clause_of<'a>(table: &str, clauses: &'a [LockingClause]) -> SqlResult<Option<&'a LockingClause>> {
    let mut matching = clauses.iter().filter(|clause| clause.applies_to(table));
    match (matching.next(), matching.next()) {
        (clause, None) => Ok(clause),
        _ => Err(SqlError::duplicate_table_lock(table)),
    }
}

impl Binder<'_> {
    /// Binds a FROM clause, and checks that FOR UPDATE OF lists only its tables.
    pub(crate) fn bind_from_with_locking(
        &mut self,
        from: &TableRef,
        locking: &[LockingClause],
    ) -> SqlResult<Sql> {
        let sql = self.bind_from(from, locking)?;
        let unknown = |name: &&String| !self.scope().tables.iter().any(|table| table.alias == **name);
        match locking.iter().flat_map(|clause| &clause.tables).find(unknown) {
            None => Ok(sql),
            Some(name) => Err(SqlError::unresolved_table_lock(name)),
        }
    }

    /// Returns the SQL of a FROM clause, and adds its tables to the innermost scope.
    pub(crate) fn bind_from(&mut self, from: &TableRef, locking: &[LockingClause]) -> SqlResult<Sql> {
        match from {
            TableRef::Table { name, alias, partitions, hints, id } => {
                let sql = self.bind_table_reference(name, *id, alias.as_deref(), partitions, locking)?;
                self.check_index_hints(hints)?;
                Ok(sql)
            }
            TableRef::Derived { query, alias, columns, lateral: true } => {
                self.bind_lateral(query, alias, columns)
            }
            TableRef::Derived { query, alias, columns, lateral: false } => {
                // A derived table cannot see the other tables of its FROM clause.
                let scopes = std::mem::take(&mut self.scopes);
                self.scopes = scopes[..scopes.len().saturating_sub(1)].to_vec();
                let selected = self.bind_derived_query(query, SelectOptions::default())?;
                self.scopes = scopes;
                let metas = apply_column_names(selected.columns, columns)?;
                let name = self.new_alias("t");
                let table = ScopeTable::derived(alias, &name, &metas).with_utc_columns(&selected.utc_columns);
                let (depends, defined_names) = (selected.column_dependencies, selected.merged);
                self.add_table(ScopeTable {
                    dependencies: depends,
                    uses_declared_names: defined_names,
                    ..table
                })?;
                Ok(self.hoist_if_variable_initializer(alias, sql!("({}) AS {}", selected.sql, name)))
            }
            TableRef::JsonTable { document, rows, alias } => self.bind_json_table(document, rows, alias),
            TableRef::Join { left, right, kind, condition } => self
                .bind_join_hoisting_initializers(from, |binder| {
                    binder.bind_join(left, right, *kind, condition, locking)
                }),
        }
    }

    /// Checks that the indexes named in hints exist, although the planner ignores hints.
    fn check_index_hints(&self, hints: &[IndexHint]) -> SqlResult<()> {
        let Some(scope_table) = self.scope().tables.last() else { return Ok(()) };
        let indexes = scope_table.table.as_ref().map(|table| table.indexes.as_slice()).unwrap_or_default();
        // A prefix of the index name is accepted.
        let is = |index: &IndexDef, name: &str| {
            index.name.get(..name.len()).is_some_and(|begin| begin.eq_ignore_ascii_case(name))
        };
        let mut named = hints.iter().flat_map(|hint| &hint.indexes);
        match named.find(|name| !indexes.iter().any(|index| is(index, name))) {
            Some(name) => Err(SqlError::no_such_index(name, &scope_table.alias)),
            None => Ok(()),
        }
    }

    /// Binds a LATERAL derived table, which depends on a row of the preceding tables. SQLite allows this only
    /// for table-valued functions, so the rows are passed through a JSON array.
    fn bind_lateral(&mut self, query: &Query, alias: &str, columns: &[String]) -> SqlResult<Sql> {
        self.enter_clause(Clause::From, SelectAliasPriority::No);
        let selected = self.bind_derived_query(query, SelectOptions::default())?;
        let metas = apply_column_names(selected.columns, columns)?;
        let (rows, name) = (self.new_alias("t"), self.new_alias("t"));
        let mut table = ScopeTable::derived(alias, &name, &metas);
        let mut cells = Vec::new();
        for (n, column) in table.columns.iter_mut().enumerate() {
            let (cell, value) = (sql!("{}.c{}", &rows, n), json_row_element(&name, n));
            let (shown, cell) = match type_class(&column.ty) {
                TypeClass::Blob => {
                    (sql!("unhex({})", value), sql!("iif({} IS NULL,NULL,hex({}))", &cell, &cell))
                }
                // Concatenate an empty string to drop SQLite's JSON subtype, so that the value is embedded in
                // the JSON array as a string.
                TypeClass::Text => (value, sql!("({}||'')", cell)),
                TypeClass::Double => (sql!("CAST({} AS REAL)", value), cell),
                _ => (value, cell),
            };
            (column.sql, column.source) = (shown, ColumnOrigin::Computed);
            cells.push(cell);
        }
        self.add_table(table)?;
        let row = sql!("json_group_array(json_row({}))", Sql::join(cells, ","));
        Ok(sql!("json_each((SELECT {} FROM ({}) AS {})) AS {}", row, selected.sql, rows, name))
    }

    /// Binds JSON_TABLE, whose document may reference the preceding tables.
    fn bind_json_table(&mut self, document: &Expr, rows: &JsonTableSpec, alias: &str) -> SqlResult<Sql> {
        self.enter_clause(Clause::TableFunction, SelectAliasPriority::No);
        let first = self.scope().tables.len() <= self.scope().hidden_prefix.0;
        let unknown = |error: SqlError| match &document.kind {
            ExprKind::Column { qualifier, .. }
                if first && error.code == ER_BAD_FIELD_ERROR && !qualifier.is_empty() =>
            {
                let table = qualifier.join(".");
                SqlError::new(
                    ER_UNKNOWN_TABLE,
                    format!("Unknown table '{table}' in a table function argument"),
                )
            }
            _ => error,
        };
        let document = document_argument("json_table", 0, &self.bind_expr(document).map_err(unknown)?);
        let name = self.new_alias("t");
        let metas: Vec<ColumnMeta> = rows
            .columns()
            .into_iter()
            .map(|(name, ty)| ColumnMeta::expression(name.to_owned(), ty.clone()))
            .collect();
        let metas = apply_column_names(metas, &[])?;
        let mut table = ScopeTable::derived(alias, &name, &metas);
        for (n, column) in table.columns.iter_mut().enumerate() {
            (column.sql, column.source) = (json_row_element(&name, n), ColumnOrigin::Computed);
            if type_class(&column.ty) == TypeClass::Blob {
                column.sql = sql!("CAST({} AS BLOB)", &column.sql);
            }
        }
        self.add_table(table)?;
        let rows = serde_json::to_string(rows).map_err(SqlError::internal)?;
        let rows = TypedExpr::literal(Value::Text(rows), ColumnType::Json).sql();
        Ok(sql!("json_each(json_rows({},{})) AS {}", document, rows, name))
    }

    fn add_table(&mut self, table: ScopeTable) -> SqlResult<()> {
        let scope = self.scope();
        let database = |t: &ScopeTable| t.table.as_ref().map(|d| d.database.clone());
        let is_duplicate = scope.tables.iter().any(|t| {
            t.alias == table.alias
                && (t.database.is_none() || table.database.is_none() || database(t) == database(&table))
        });
        if is_duplicate && !table.alias.is_empty() {
            return Err(SqlError::non_unique_table_alias(&table.alias));
        }
        if let Some(shown) = &mut self.output.explain_tables {
            let (sql, alias) = (table.sql.clone(), table.alias.clone());
            shown.push(ExplainTable { sql, alias, definition: table.table.clone() });
        }
        self.scope_mut().push(table);
        Ok(())
    }

    fn bind_table_reference(
        &mut self,
        name: &QualifiedName,
        id: TableRefId,
        alias: Option<&str>,
        partitions: &[String],
        locking: &[LockingClause],
    ) -> SqlResult<Sql> {
        let visible_name = alias.unwrap_or(&name.name);
        let sql_name = self.new_alias("t");
        if let Some(position) = self.find_cte(name) {
            let named = &mut self.ctes[position];
            named.reference_count += 1;
            named.tables.iter().for_each(|table| self.output.add_table(table.clone()));
            let sql = named.sql.clone();
            let table = ScopeTable::derived(visible_name, &sql_name, &named.columns)
                .with_utc_columns(&named.utc_columns);
            let depends = named.dependencies.clone();
            self.add_table(ScopeTable { cte_name: Some(sql.clone()), dependencies: depends, ..table })?;
            return Ok(sql!("{} AS {}", sql, sql_name));
        }
        let scope = self.scope();
        let changed = scope.all_are_targets || scope.targets.contains(&scope.tables.len());
        let command = if changed && !scope.statement.is_empty() { scope.statement } else { "SELECT" };
        let locking = locking_clause_of(visible_name, locking)?;
        let usage = match locking {
            _ if changed => TableUsage::Change,
            // As in MySQL, locking the rows of a view needs only the SELECT privilege on its base tables.
            Some(locking) if !locking.share && self.mode().view_depth == 0 => TableUsage::Lock,
            _ => TableUsage::Read,
        };
        let access = match locking {
            _ if changed => TableAccess::Update,
            Some(locking) => match locking.wait_policy {
                LockWaitPolicy::Wait if locking.share => TableAccess::Share,
                LockWaitPolicy::Wait => TableAccess::Update,
                LockWaitPolicy::NoWait if locking.share => TableAccess::ShareNoWait,
                LockWaitPolicy::NoWait => TableAccess::NoWait,
                LockWaitPolicy::SkipLocked if locking.share => TableAccess::ShareSkipLocked,
                LockWaitPolicy::SkipLocked => TableAccess::SkipLocked,
            },
            None => self.mode().access,
        };
        self.check_table_lock(name, visible_name, id, access.is_exclusive())?;
        let table = self.resolve_visible_table(command, name)?;
        self.output.accesses.record_table(&table, usage, self.ctx.session);
        if !partitions.is_empty() && table.partitioning.is_none() {
            return Err(SqlError::partition_clause_on_nonpartitioned());
        }
        if let Some(view) = &table.view {
            return self.bind_view_reference(&table, view, visible_name, &sql_name, changed, locking);
        }
        self.reject_read_of_modified_table(&table, visible_name)?;
        let sql = self.register_table_use(&table, access, &sql_name);
        // Whether the subquery of an expression such as `IF EXISTS (…)` locks its rows is decided at execution.
        let may_lock =
            matches!(&self.scopes[..], [outer, own] if outer.tables.is_empty() && own.tables.is_empty());
        if table.id != 0 && partitions.is_empty() && (changed || locking.is_some() || may_lock) {
            self.scope_mut().locked_tables.push(sql_name.clone());
        }
        let scope_table = ScopeTable::stored(&table, visible_name, &sql_name, alias.is_none());
        let sql = match partitions {
            [] => sql,
            _ => self.filter_by_partitions(&scope_table, &sql, partitions)?,
        };
        self.add_table(ScopeTable { partitions: partitions.to_vec(), ..scope_table })?;
        for (position, column) in table.columns.iter().enumerate() {
            if let Some(expression) = column.functional_index_expression() {
                let expression = parse_expression_text(expression)?;
                self.indexed_expressions.push((expression, sql_name.clone(), position));
            }
        }
        Ok(sql)
    }

    /// Appends an always-true test of each locked table's row key to a WHERE condition. SQLite evaluates it last,
    /// which tells the scan that the row has matched. It also keeps SQLite from skipping an unused outer join.
    pub(crate) fn add_match_markers(&self, filter: Option<Sql>) -> Option<Sql> {
        let scope = self.scope();
        if scope.locked_tables.is_empty()
            || scope.has_nested_join
            || filter.is_none() && scope.tables.len() == 1
        {
            return filter;
        }
        let markers = scope.locked_tables.iter().map(|alias| sql!("{}._k IS NOT x''", alias));
        Some(Sql::join(filter.into_iter().chain(markers), " AND "))
    }

    /// Fails if a subquery reads a table that the statement modifies. INSERT allows this under a different
    /// alias.
    fn reject_read_of_modified_table(&self, table: &TableDef, visible_name: &str) -> SqlResult<()> {
        let is_changed = |changed: &&TargetTable| {
            changed.id == table.id
                && (changed.statement != "INSERT"
                    || changed.view.is_some()
                    || changed.alias.eq_ignore_ascii_case(visible_name))
        };
        let Some(changed) = self.mode().target_tables.as_deref().unwrap_or_default().iter().find(is_changed)
        else {
            return Ok(());
        };
        let TargetTable { alias, view, statement, .. } = changed;
        let by = match (view, &self.mode().outermost_view) {
            (Some(one), Some((_, other))) if one.id == other.id => None,
            (_, Some((read, _))) => Some(read),
            (Some(_), None) => Some(alias),
            (None, None) => None,
        };
        Err(match by {
            Some(by) => SqlError::view_prevent_update(by, statement, alias),
            None => SqlError::update_table_used(alias),
        })
    }

    /// Restricts a table to the rows of the listed partitions.
    fn filter_by_partitions(
        &mut self,
        scope_table: &ScopeTable,
        sql: &Sql,
        partitions: &[String],
    ) -> SqlResult<Sql> {
        let Some((table, all)) =
            scope_table.table.as_ref().and_then(|table| Some((table, table.partitioning.as_ref()?)))
        else {
            return Ok(sql.clone());
        };
        let condition = predicate_for_names(all, table, partitions)?;
        // Bind the partition condition with only the table's own columns in scope.
        let (scopes, locals) = (std::mem::take(&mut self.scopes), std::mem::take(&mut self.input.locals));
        let mut own = Scope::new();
        own.push(scope_table.clone());
        self.scopes.push(own);
        let muted = self.output.accesses.set_recording_disabled(true);
        let filter = self.bind_condition(&parse_expression_text(&condition)?);
        self.output.accesses.set_recording_disabled(muted);
        (self.scopes, self.input.locals) = (scopes, locals);
        let name = &scope_table.sql;
        Ok(sql!("(SELECT {}.*,{}._k FROM {} WHERE {}) AS {}", name, name, sql, filter?, name))
    }

    /// Binds a view's query in the context in which the view was created. Also returns the accesses of that
    /// query. `locking` is the outer query's locking clause, which applies to the tables in the view's FROM
    /// clause.
    pub(crate) fn bind_view_query(
        &mut self,
        table: &Arc<TableDef>,
        view: &View,
        visible_name: &str,
        changed: bool,
        locking: Option<&LockingClause>,
    ) -> SqlResult<(BoundQuery, AccessedObjects)> {
        // Check for KILL, because expanding nested views takes exponential time if each view references the
        // next one twice.
        self.ctx.session.kill.check()?;
        // Limit the nesting depth, because replacing a view can create a cycle of views.
        if self.mode().view_depth == MAX_VIEW_DEPTH {
            return Err(SqlError::too_high_level_of_nesting());
        }
        let statement = parse_view(view)?;
        let Statement::Query(mut query) = statement else { return Err(invalid_view_error(table)) };
        let merged = !view.temptable && is_mergeable(&query);
        // As in MySQL, a view that must be materialized is read without locks.
        if let Some(locking) = locking.filter(|_| table.id != 0 && merged) {
            query.locking = vec![LockingClause { tables: Vec::new(), ..locking.clone() }];
        }
        let (scopes, named) = (std::mem::take(&mut self.scopes), std::mem::take(&mut self.ctes));
        let text = std::mem::replace(&mut self.input.text, Cow::Owned(view.query.clone()));
        let collation = self.input.collation;
        self.input.collation = Collation::by_name(&view.creation_context.connection)
            .filter(|_| table.id != 0)
            .unwrap_or(collation);
        let list = match &query.body {
            // A view's ORDER BY may read select items that the statement does not use, so in such a view all
            // items count as read.
            QueryBody::Select(select) if merged && query.order_by.is_empty() => Some(&**select),
            _ => None,
        };
        let accesses = std::mem::replace(&mut self.output.accesses, AccessedObjects::for_view(list));
        let row_scope = self.row_scope.take();
        let locals = std::mem::take(&mut self.input.locals);
        // A LOCAL CHECK OPTION ignores the conditions of underlying views that have no CHECK OPTION.
        let options = SelectOptions {
            unfiltered: self.mode().local_check && self.mode().view_depth > 0 && view.check.is_none(),
            materialized: !merged,
            expose_bases: changed
                && !view.temptable
                && may_be_updatable(&query)
                && !where_subquery_reads_own_table(&query.body),
            ..SelectOptions::default()
        };
        let selected =
            self.with_mode(self.mode_inside_view(table, view, visible_name), |binder| match merged {
                true => binder.bind_merged_query(&query, options),
                false => binder.bind_derived_query(&query, options),
            });
        (self.scopes, self.row_scope, self.ctes) = (scopes, row_scope, named);
        (self.input.text, self.input.locals, self.input.collation) = (text, locals, collation);
        let accesses = std::mem::replace(&mut self.output.accesses, accesses);
        Ok((selected?, accesses))
    }

    fn mode_inside_view(&self, table: &Arc<TableDef>, view: &View, visible_name: &str) -> BindMode {
        let outer = self.mode().without_rollup();
        BindMode {
            database: Some(view.database.clone()),
            definer: if view.invoker {
                outer.definer
            } else {
                Some(AccountName::from_definer(&view.definer))
            },
            view_depth: outer.view_depth + 1,
            outermost_view: outer.outermost_view.or_else(|| Some((visible_name.to_owned(), table.clone()))),
            ..outer
        }
    }

    /// Binds a view in FROM as a derived table.
    fn bind_view_reference(
        &mut self,
        table: &Arc<TableDef>,
        view: &View,
        visible_name: &str,
        sql_name: &str,
        changed: bool,
        locking: Option<&LockingClause>,
    ) -> SqlResult<Sql> {
        let (selected, accesses) = self
            .bind_view_query(table, view, visible_name, changed, locking)
            .map_err(|error| match error.code {
                ER_BAD_FIELD_ERROR | ER_NO_SUCH_TABLE | ER_SP_DOES_NOT_EXIST => invalid_view_error(table),
                _ => error,
            })?;
        let metas = apply_column_names(selected.columns, &view.columns)?;
        self.output.accesses.record_view(table, metas.iter().map(|meta| meta.name.as_str()), accesses);
        // Record the view as a dependency, so that replacing it invalidates the plan.
        self.register_table_use(table, TableAccess::Snapshot, sql_name);
        let database = Some(table.database.clone());
        let source = Some((table.database.clone(), table.name.clone()));
        let mut scope_table = ScopeTable {
            database,
            source,
            dependencies: selected.column_dependencies,
            uses_declared_names: selected.merged,
            ..ScopeTable::derived(visible_name, sql_name, &metas).with_utc_columns(&selected.utc_columns)
        };
        // Views in `sys` report their declared column types, even for a column that is always NULL because
        // Borealis does not collect that metric.
        for (column, defined) in scope_table.columns.iter_mut().zip(&table.columns).filter(|_| table.id == 0)
        {
            if column.ty == ColumnType::Null || column.ty.storage_class() == defined.ty.storage_class() {
                (column.ty, column.nullable, column.stored_type) =
                    (defined.ty.clone(), defined.nullable, None);
            }
        }
        for (column, meta) in scope_table.columns.iter_mut().zip(&metas).filter(|_| table.id != 0) {
            column.origin_flags = (!meta.org_table.is_empty() && selected.merged).then_some(meta.flags);
        }
        if changed {
            scope_table.view = Some(table.clone());
        }
        if let Some(exposed) = selected.base_mapping {
            let base = |(n, table)| BaseTable { table, key: sql!("{}.b{}", sql_name, n) };
            scope_table.bases = exposed.bases.into_iter().enumerate().map(base).collect();
            scope_table.columns.iter_mut().zip(exposed.columns).for_each(|(column, base)| column.base = base);
            scope_table
                .columns
                .iter_mut()
                .zip(exposed.operands)
                .for_each(|(column, read)| column.operands = read);
            scope_table.check_option_views = exposed.check_option_views;
            scope_table.check_option_views.extend(view.check.map(|_| table.clone()));
        }
        self.add_table(scope_table)?;
        Ok(sql!("({}) AS {}", selected.sql, sql_name))
    }

    fn bind_join(
        &mut self,
        left: &TableRef,
        right: &TableRef,
        kind: JoinKind,
        condition: &JoinCondition,
        locking: &[LockingClause],
    ) -> SqlResult<Sql> {
        // The current number of tables and of visible columns in the scope.
        let count = |binder: &Self| (binder.scope().tables.len(), binder.scope().visible_columns.len());
        let begin = count(self);
        let left_sql = self.bind_from(left, locking)?;
        let middle = count(self);
        // The right side of a RIGHT JOIN cannot reference the preceding tables.
        let outside = self.scope().hidden_prefix;
        if kind == JoinKind::Right {
            self.scope_mut().hidden_prefix = middle;
        }
        let uses = self.assignments.uses;
        let right_sql = self.bind_from(right, locking)?;
        let join = self.inner_join_operator(uses);
        self.scope_mut().hidden_prefix = outside;
        let end = count(self);
        let outer = match kind {
            JoinKind::Inner => 0..0,
            JoinKind::Left => middle.0..end.0,
            JoinKind::Right => begin.0..middle.0,
        };
        for table in &mut self.scope_mut().tables[outer] {
            table.is_optional = true;
            table.columns.iter_mut().for_each(|c| c.nullable = true);
        }
        let is_join = |table: &TableRef| matches!(table, TableRef::Join { .. });
        self.scope_mut().has_nested_join |= is_join(right) || kind == JoinKind::Right && is_join(left);
        self.scope_mut().clause = Clause::On;
        let names = match condition {
            JoinCondition::Using(names) => names.clone(),
            JoinCondition::Natural => self.natural_join_columns(begin.1, middle.1),
            JoinCondition::On(_) | JoinCondition::None => Vec::new(),
        };
        let on = match (condition, kind) {
            (JoinCondition::On(expr), _) => {
                self.scope_mut().hidden_prefix = begin;
                let condition =
                    self.with_mode(self.mode_with_target_tables(), |binder| binder.bind_filter(expr))?;
                self.scope_mut().hidden_prefix = outside;
                sql!(" ON {}", condition)
            }
            _ if !names.is_empty() => {
                sql!(" ON {}", self.merge_using_columns(&names, begin.1, middle.1, kind == JoinKind::Right)?)
            }
            (_, JoinKind::Inner) => Sql::default(),
            (_, JoinKind::Left) => Sql::text(" ON 1"),
            // In a RIGHT JOIN, the columns of the right table come first.
            (_, JoinKind::Right) => {
                self.merge_using_columns(&[], begin.1, middle.1, true)?;
                Sql::text(" ON 1")
            }
        };
        let group = |table: &TableRef, sql: Sql| {
            if is_join(table) { sql!("({})", sql) } else { sql }
        };
        Ok(match kind {
            JoinKind::Inner if right_sql.is_empty() => left_sql,
            JoinKind::Inner if on.is_empty() && has_only_inner_joins(right) => {
                sql!("{} {} {}", left_sql, join, right_sql)
            }
            // SQLite hides row keys inside a parenthesized join, and DML needs them. Flatten the join and
            // attach the condition to a dummy one-row table.
            JoinKind::Inner if matches!(right, TableRef::Join { .. }) && has_only_inner_joins(right) => {
                sql!("{} {} {} JOIN (SELECT 1) AS {}{}", left_sql, join, right_sql, self.new_alias("t"), on)
            }
            JoinKind::Inner => sql!("{} {} {}{}", left_sql, join, group(right, right_sql), on),
            JoinKind::Left => sql!("{} LEFT JOIN {}{}", left_sql, group(right, right_sql), on),
            // SQLite does not support RIGHT JOIN on virtual tables, so swap the sides.
            JoinKind::Right => sql!("{} LEFT JOIN {}{}", group(right, right_sql), group(left, left_sql), on),
        })
    }

    /// Returns the column names common to both sides of a join, whose visible columns start at `begin` and
    /// `middle`.
    fn natural_join_columns(&self, begin: usize, middle: usize) -> Vec<String> {
        let scope = self.scope();
        let names = |column_refs: &[(usize, usize)]| -> Vec<String> {
            let visible =
                column_refs.iter().filter(|(table, column)| !scope.tables[*table].columns[*column].invisible);
            visible.map(|column_ref| scope.column_name(*column_ref).to_owned()).collect()
        };
        let rights = names(&scope.visible_columns[middle..]);
        let mut common: Vec<String> = Vec::new();
        for name in names(&scope.visible_columns[begin..middle]) {
            let is = |other: &String| other.eq_ignore_ascii_case(&name);
            if rights.iter().any(is) && !common.iter().any(is) {
                common.push(name);
            }
        }
        common
    }

    /// Returns the condition `a.x = b.x AND …` for a USING or NATURAL join. The visible columns of its two
    /// sides start at `begin` and `middle`. Only one column of each joined pair stays visible. The common
    /// columns come first, followed by the other columns of the left table (the right table in a RIGHT JOIN).
    fn merge_using_columns(
        &mut self,
        names: &[String],
        begin: usize,
        middle: usize,
        from_right: bool,
    ) -> SqlResult<Sql> {
        let mut tests = Vec::new();
        let mut hidden = Vec::new();
        for name in names {
            let missing = || SqlError::unknown_column(name, Clause::From);
            let scope = self.scope();
            let l = scope.find_unqualified_column(begin..middle, name)?.ok_or_else(missing)?;
            let r = scope
                .find_unqualified_column(middle..scope.visible_columns.len(), name)?
                .ok_or_else(missing)?;
            let column = |(table, column): (usize, usize)| scope.tables[table].column(column);
            let (left, right) = (column(l), column(r));
            tests.push(self.compare_values(BinaryOp::Equal, &left, &right)?.sql());
            hidden.push(if from_right { l } else { r });
        }
        let scope = self.scope_mut();
        let mut second = scope.visible_columns.split_off(middle);
        let mut first = scope.visible_columns.split_off(begin);
        if from_right {
            std::mem::swap(&mut first, &mut second);
        }
        second.retain(|column_ref| !hidden.contains(column_ref));
        let is_common = |column_ref: &(usize, usize)| {
            names.iter().any(|name| name.eq_ignore_ascii_case(scope.column_name(*column_ref)))
        };
        let (common, others): (Vec<_>, Vec<_>) = first.into_iter().partition(is_common);
        scope.visible_columns.extend(common.into_iter().chain(others).chain(second));
        Ok(Sql::join(tests, " AND "))
    }
}

/// Extracts one column from a row that `json_each` returns as a JSON array.
fn json_row_element(rows: &str, index: usize) -> Sql {
    sql!("json_extract({}.value,'$[{}]')", rows, index)
}

/// Returns whether a view's query can be merged into the outer query.
fn is_mergeable(query: &Query) -> bool {
    let groups = |item: &SelectListItem| item.expr().is_some_and(has_aggregate);
    may_be_updatable(query)
        && matches!(&query.body, QueryBody::Select(select)
            if !select.distinct && select.group_by.is_empty() && select.having.is_none() && !select.items.iter().any(groups))
}

/// Returns whether the query's FROM clause has a LEFT or RIGHT JOIN.
pub(crate) fn has_outer_join(body: &QueryBody) -> bool {
    matches!(body, QueryBody::Select(select) if !select.from.as_ref().is_none_or(has_only_inner_joins))
}

/// Returns whether a subquery in WHERE reads a table of the query's own FROM clause. A view with such a
/// subquery is not updatable.
pub(crate) fn where_subquery_reads_own_table(body: &QueryBody) -> bool {
    fn collect_table_names<'a>(table: &'a TableRef, all: &mut Vec<&'a str>) {
        match table {
            TableRef::Table { name, .. } => all.push(&name.name),
            TableRef::Join { left, right, .. } => {
                [left, right].into_iter().for_each(|one| collect_table_names(one, all))
            }
            _ => {}
        }
    }
    fn tables(body: &QueryBody) -> Vec<&str> {
        let mut all = Vec::new();
        if let QueryBody::Select(select) = body {
            select.from.iter().for_each(|from| collect_table_names(from, &mut all));
        }
        all
    }
    let QueryBody::Select(select) = body else { return false };
    let own = tables(body);
    let reads = |query: &Query| tables(&query.body).iter().any(|name| own.contains(name));
    select.filter.as_ref().is_some_and(|filter| filter.contains(|expr| expr.subquery().is_some_and(reads)))
}

/// Returns whether a view's query could be updatable: a single SELECT with FROM, and without WITH, LIMIT,
/// ROLLUP or window functions.
pub(crate) fn may_be_updatable(query: &Query) -> bool {
    let has_window = |select: &Select| select.exprs().any(|expr| find_window_function(expr).is_some());
    let is_plain = query.with.queries.is_empty() && query.limit.is_none();
    is_plain
        && matches!(&query.body, QueryBody::Select(select) if select.from.is_some() && !select.rollup && !has_window(select))
}

/// Returns whether a FROM element has no outer join, so that its tables can be joined in any order.
fn has_only_inner_joins(table: &TableRef) -> bool {
    match table {
        TableRef::Join { left, right, kind, .. } => {
            *kind == JoinKind::Inner && has_only_inner_joins(left) && has_only_inner_joins(right)
        }
        _ => true,
    }
}
