//! Binding of INSERT, UPDATE and DELETE: plans the queries that find the affected rows and compute their new
//! values.

pub(crate) mod assignment;
mod load_data;
mod update;
pub(crate) mod upsert;

use std::sync::Arc;

use node_error_codes::ER_UNKNOWN_TABLE;
use node_sql_catalog::plan::{
    BindParameterSource, Delete, DeleteTarget, Insert, InsertRow, InsertSource, InsertValue, Query,
    Statement, ViewOrPartitionChecks,
};
use node_sql_parser::ast::{
    Expr, ExprKind, InsertKind, InsertStatement, InsertValues, QualifiedName, QueryBody, RowSelectionClauses,
    SelectListItem, TableRef,
};
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::programs::ViewCheckOption;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_tables::column_conversion::implicit_default;
use node_tables::definition::TableDef;

use super::binder::Binder;
use super::privileges::AccessedObjects;
use super::scope::{
    BaseTable, ColumnOrigin, Scope, ScopeColumn, ScopeTable, SelectAliasPriority, table_matches,
};
use super::sql::{Sql, sql};
use crate::clause::Clause;
use crate::expression::aggregates::has_aggregate;
use crate::expression::type_rules::{TypeClass, type_class};
use crate::expression::typed_expr::TypedExpr;
use crate::mode::{BindMode, TargetTable};
use crate::query::or_factoring::factor_disjunctions;
use assignment::convert_hex_literals;

impl Binder<'_> {
    /// Binds INSERT or REPLACE.
    pub(crate) fn bind_insert(&mut self, insert: &InsertStatement) -> SqlResult<Statement> {
        self.check_table_lock(&insert.table, &insert.table.name, Default::default(), true)?;
        let named = self.resolve_visible_table("INSERT", &insert.table)?;
        self.output.accesses.record_insert_target(&named, self.ctx.session);
        let view = named.view.is_some().then(|| named.clone());
        let mut replace_filter = None;
        let (table, through, mut columns) = match named.view {
            Some(_) => {
                let (table, through) = self.resolve_insert_base_table(&named, insert.columns.as_deref())?;
                if insert.kind == InsertKind::Replace {
                    replace_filter =
                        self.plan_row_in_view_check(&table_ref_for(&named), table.id)?.map(Box::new);
                }
                let columns = match &insert.columns {
                    Some(_) => resolve_insert_columns(&table, insert.columns.as_deref())?,
                    None => named.columns.iter().filter_map(|column| table.column(&column.name)).collect(),
                };
                (table, Some(through), columns)
            }
            None => {
                let columns = resolve_insert_columns(&named, insert.columns.as_deref())?;
                let through = self.plan_partition_checks(&named, &insert.partitions)?;
                (named, through, columns)
            }
        };
        self.record_insert_privileges(insert.kind, &table, &columns);
        let mut mode = self.mode().for_dml_source();
        if let InsertValues::Rows(rows) = &insert.source {
            if rows.iter().all(Vec::is_empty) && insert.columns.is_none() {
                columns.clear();
            }
            let (id, alias, view) = (table.id, insert.table.name.clone(), view.clone());
            mode.target_tables = Some([TargetTable { id, alias, view, statement: "INSERT" }].into());
        }
        let (on_duplicate, source) = self.with_mode(mode, |binder| -> SqlResult<_> {
            let (on_duplicate, source_columns) = binder.bind_on_duplicate(insert, &table, &columns)?;
            Ok((on_duplicate, binder.bind_insert_source(&insert.source, &table, &columns, &source_columns)?))
        })?;

        // For an INSERT into a view, the columns of `table` were renamed to the view's column names, so
        // reload the base table's real definition.
        let table = if view.is_some() { self.reload_table_definition(&table)? } else { table };
        Ok(Statement::Insert(Insert {
            table,
            kind: insert.kind,
            columns,
            source,
            on_duplicate,
            replace_filter,
            write_filter: through,
        }))
    }

    /// Binds the rows to insert. A query also returns `source_columns`, for ON DUPLICATE KEY UPDATE.
    fn bind_insert_source(
        &mut self,
        source: &InsertValues,
        table: &Arc<TableDef>,
        columns: &[usize],
        source_columns: &[Expr],
    ) -> SqlResult<InsertSource> {
        Ok(match source {
            InsertValues::Rows(rows) => InsertSource::Rows(self.bind_insert_rows(rows, table, columns)?),
            InsertValues::Query(query) => {
                let mut query = query.without_parentheses().clone();
                if let QueryBody::Select(select) = &mut query.body {
                    convert_hex_literals(
                        &mut select.items,
                        columns.iter().map(|column| &table.columns[*column].ty),
                    );
                    select.items.extend(
                        source_columns.iter().map(|column| SelectListItem::Expr(column.clone(), None)),
                    );
                }
                let (page, offset) = self.extract_counted_limit(&mut query)?;
                let mut rows = self.bind_query(&query, assignment::inserted_query_options(&query))?;
                if rows.columns.len() != columns.len() + source_columns.len() {
                    return Err(SqlError::column_count(1));
                }
                let types: Vec<&ColumnType> = columns.iter().map(|c| &table.columns[*c].ty).collect();
                let sql = self.coerce_rows_for_assignment(&query, &mut rows, &types);
                rows.columns.truncate(columns.len());
                InsertSource::Select(Query { page, offset, ..self.finish_query(&sql, rows.columns) })
            }
            InsertValues::File(file) if !file.local => return Err(SqlError::secure_file_priv_denied()),
            InsertValues::File(file) => {
                let (fields, row) = self.bind_load_data_row(file, table, columns)?;
                InsertSource::File { format: Box::new(file.format.clone()), fields, row }
            }
        })
    }

    /// Records the privileges that an INSERT into these columns needs. An empty column list means all
    /// columns.
    fn record_insert_privileges(&mut self, kind: InsertKind, table: &TableDef, columns: &[usize]) {
        let target = self.output.accesses.insert_target();
        for (ordinal, column) in table.columns.iter().enumerate() {
            // Columns that the view does not expose have an empty name.
            if columns.contains(&ordinal) || columns.is_empty() && !column.name.is_empty() {
                self.output.accesses.require(target.as_ref(), &column.name, Privileges::INSERT);
            }
        }
        if kind == InsertKind::Replace {
            self.output.accesses.record_delete(target.as_ref(), false);
        }
    }

    fn reload_table_definition(&self, table: &TableDef) -> SqlResult<Arc<TableDef>> {
        let found = self.ctx.catalog.table(&table.database, &table.name)?;
        found.ok_or_else(|| SqlError::no_such_table(&table.database, &table.name))
    }

    /// Returns the base table that receives rows inserted into a view. Its columns are renamed to the view's
    /// column names, and those that the view does not expose get an empty name.
    fn resolve_insert_base_table(
        &mut self,
        view: &Arc<TableDef>,
        names: Option<&[String]>,
    ) -> SqlResult<(Arc<TableDef>, ViewOrPartitionChecks)> {
        let full_name = format!("{}.{}", view.database, view.name);
        let scope = self.resolve_table_scope(&table_ref_for(view))?;
        let scope_table = &scope.tables[0];
        let columns: Option<Vec<(usize, usize)>> =
            scope_table.columns.iter().map(|column| column.base).collect();
        let updatable = view.view.as_ref().is_some_and(|view| view.updatable);
        let is_listed = |column: &&ScopeColumn| {
            names.is_none_or(|names| names.iter().any(|name| name.eq_ignore_ascii_case(&column.name)))
        };
        let fixed = scope_table.columns.iter().filter(is_listed).find(|column| column.base.is_none());
        if let Some(fixed) = fixed.filter(|_| updatable) {
            return Err(SqlError::not_updatable(&fixed.name));
        }
        let Some(columns) = columns.filter(|columns| updatable && !has_duplicates(columns)) else {
            return Err(SqlError::non_insertable_table(&view.name));
        };
        if names.is_none() && scope_table.bases.len() > 1 {
            return Err(SqlError::view_no_insert_field_list(&full_name));
        }
        let mut chosen = scope_table.columns.iter().filter(is_listed).filter_map(|column| column.base);
        let (at, _) = chosen.next().unwrap_or((0, 0));
        if chosen.any(|(other, _)| other != at) {
            return Err(SqlError::view_multiupdate(&full_name));
        }
        let mut table = (*scope_table.bases[at].table).clone();
        for column in &mut table.columns {
            column.name.clear();
        }
        for (column, (base, ordinal)) in scope_table.columns.iter().zip(columns) {
            if base == at {
                table.columns[ordinal].name.clone_from(&column.name);
            }
        }
        let through = self
            .plan_view_checks(&scope, 0, at)?
            .ok_or_else(|| SqlError::internal("the target of an INSERT into a view is not a view"))?;
        Ok((Arc::new(table), through))
    }

    /// Plans the checks that a row must pass when one base table is modified through a view WITH CHECK OPTION
    /// or through a PARTITION clause.
    fn plan_view_checks(
        &mut self,
        scope: &Scope,
        at: usize,
        base: usize,
    ) -> SqlResult<Option<ViewOrPartitionChecks>> {
        let scope_table = &scope.tables[at];
        let table = &scope_table.bases[base].table;
        let Some(view) = &scope_table.view else {
            return self.plan_partition_checks(table, &scope_table.partitions);
        };
        // Functions in the conditions run with the privileges of the view's definer.
        let definer = view
            .view
            .as_ref()
            .filter(|view| !view.invoker)
            .map(|view| AccountName::from_definer(&view.definer));
        let definer = definer.or_else(|| self.mode().definer.clone());
        let mut checks = Vec::new();
        for checked in &scope_table.check_option_views {
            let local_check =
                checked.view.as_ref().and_then(|view| view.check) == Some(ViewCheckOption::Local);
            let mode = BindMode { definer: definer.clone(), local_check, ..self.mode().clone() };
            let checked = table_ref_for(checked);
            checks.extend(self.with_mode(mode, |binder| binder.plan_row_in_view_check(&checked, table.id))?);
        }
        Ok(Some(ViewOrPartitionChecks { view: view.table_name(), checks, is_partition_list: false }))
    }

    /// Plans the check that a modified row belongs to one of the listed partitions.
    fn plan_partition_checks(
        &mut self,
        table: &TableDef,
        partitions: &[String],
    ) -> SqlResult<Option<ViewOrPartitionChecks>> {
        if partitions.is_empty() {
            return Ok(None);
        }
        let name = QualifiedName { database: Some(table.database.clone()), name: table.name.clone() };
        let some = TableRef::Table {
            name,
            alias: None,
            partitions: partitions.to_vec(),
            hints: Vec::new(),
            id: Default::default(),
        };
        let checks = self.plan_row_in_view_check(&some, table.id)?.into_iter().collect();
        Ok(Some(ViewOrPartitionChecks { view: table.table_name(), checks, is_partition_list: true }))
    }

    /// Plans a query that tests whether a modified row is visible through `table_ref`, such as a view. The
    /// query returns a row if so. The modified row belongs to table `id`, and its key is passed as
    /// `BindParameterSource::Old(0)`.
    fn plan_row_in_view_check(&mut self, table_ref: &TableRef, id: u32) -> SqlResult<Option<Query>> {
        let tables = std::mem::take(&mut self.output.tables);
        let accesses = std::mem::replace(&mut self.output.accesses, AccessedObjects::muted());
        self.scopes.push(Scope { all_are_targets: true, ..Scope::new() });
        let from = self.bind_from(table_ref, &[])?;
        let scope = self.scopes.pop().unwrap_or_default();
        let query = scope.tables[0].bases.iter().find(|base| base.table.id == id).map(|base| {
            let sql = sql!(
                "SELECT 1 FROM {} WHERE {} = {}",
                from,
                &base.key,
                Sql::from_bind(BindParameterSource::Old(0))
            );
            self.finish_query(&sql, Vec::new())
        });
        (self.output.tables, self.output.accesses) = (tables, accesses);
        Ok(query)
    }

    fn bind_insert_rows(
        &mut self,
        rows: &[Vec<Expr>],
        table: &Arc<TableDef>,
        columns: &[usize],
    ) -> SqlResult<Vec<InsertRow>> {
        let width = columns.len();
        let mut result = Vec::with_capacity(rows.len());
        for (n, row) in rows.iter().enumerate() {
            result.push(match row.len() {
                0 if width > 0 => InsertRow { cells: vec![InsertValue::Default; width], expressions: None },
                length if length == width => self.bind_insert_row(row, table, columns)?,
                _ => return Err(SqlError::column_count(n + 1)),
            });
        }
        Ok(result)
    }

    fn bind_insert_row(
        &mut self,
        row: &[Expr],
        table: &Arc<TableDef>,
        columns: &[usize],
    ) -> SqlResult<InsertRow> {
        let may_read_row = row.iter().any(|expr| references_columns(expr) || expr.has_subquery());
        let scope = may_read_row.then(|| self.default_row_scope(table)).transpose()?;
        self.bind_row_in_scope(row, table, columns, scope)
    }

    /// Binds the values of a new row from left to right. `scope` has the columns' values before that, if they are read.
    fn bind_row_in_scope(
        &mut self,
        row: &[Expr],
        table: &Arc<TableDef>,
        columns: &[usize],
        scope: Option<Scope>,
    ) -> SqlResult<InsertRow> {
        let named = scope.is_some();
        self.scopes.extend(scope);
        let mut cells = Vec::with_capacity(row.len());
        let (mut list, mut metas) = (Vec::new(), Vec::new());
        for (expr, &column) in row.iter().zip(columns) {
            let ty = &table.columns[column].ty;
            if expr.kind == ExprKind::Default(None) {
                cells.push(InsertValue::Default);
                continue;
            }
            let direct = self.bind_literal_or_parameter(&expr.kind, ty);
            if !named && let Some(bind) = direct {
                cells.push(InsertValue::Bound(bind));
                continue;
            }
            if has_aggregate(expr) {
                return Err(SqlError::misused_aggregate());
            }
            let assigned = self.bind_value_for_column(expr, &table.columns[column])?;
            let (assigned, saved) = self.split_assigned_value(assigned);
            if named {
                // Later expressions in the same VALUES row may reference the value assigned to this column.
                self.scope_mut().tables[0].columns[column].sql =
                    saved.as_stored_in_column(&table.columns[column]);
            }
            if let Some(bind) =
                direct.or_else(|| assigned.literal_value().cloned().map(BindParameterSource::Constant))
            {
                cells.push(InsertValue::Bound(bind));
                continue;
            }
            cells.push(InsertValue::Expression(list.len()));
            list.push(assigned.sql());
            metas.push(ColumnMeta::expression("", assigned.ty));
        }
        if named {
            self.scopes.pop();
        }
        let expressions =
            (!list.is_empty()).then(|| self.finish_query(&sql!("SELECT {}", Sql::join(list, ",")), metas));
        Ok(InsertRow { cells, expressions })
    }

    /// Binds an inserted literal or parameter directly, so that SQLite need not evaluate it. Most inserted
    /// values are of this kind.
    fn bind_literal_or_parameter(&mut self, kind: &ExprKind, ty: &ColumnType) -> Option<BindParameterSource> {
        Some(BindParameterSource::Constant(match kind {
            _ if self.may_exceed_client_charset(kind, ty) => return None,
            // The value must be encoded in the character set in which it was sent.
            ExprKind::Param(_)
                if type_class(ty) == TypeClass::Blob && self.ctx.session.variables.charsets().0.is_some() =>
            {
                return None;
            }
            ExprKind::Param(n) if self.temporal_parameter_for(*n, ty).is_some() => return None,
            ExprKind::Param(n) => {
                self.note_assigned_parameter(*n, ty);
                return Some(BindParameterSource::Parameter(*n));
            }
            ExprKind::Str(text) if type_class(ty) == TypeClass::Blob => {
                Value::Bytes(self.encode_in_client_charset(text))
            }
            ExprKind::Str(text) => Value::Text(self.convert_literal(text)),
            ExprKind::Null => Value::Null,
            ExprKind::Using(text, charset) | ExprKind::Introduced(text, charset) if charset == "binary" => {
                match &text.kind {
                    ExprKind::Str(text) => Value::Bytes(self.encode_in_client_charset(text)),
                    ExprKind::Bytes(bytes) => Value::Bytes(bytes.clone()),
                    _ => return None,
                }
            }
            _ => return None,
        }))
    }

    /// Builds the scope of a row to which no value has been assigned yet: each column evaluates to its
    /// default.
    fn default_row_scope(&mut self, table: &Arc<TableDef>) -> SqlResult<Scope> {
        let mut scope_table = ScopeTable::stored(table, &table.name, "", true);
        scope_table.source = self.output.accesses.insert_target();
        for (scope_column, column) in scope_table.columns.iter_mut().zip(&table.columns) {
            let value = match &column.default {
                Some(_) if crate::default_expression(column).is_none() => {
                    self.bind_column_default(column, &column.ty)?
                }
                _ if column.nullable => TypedExpr::literal(Value::Null, ColumnType::Null),
                _ => TypedExpr::literal(implicit_default(&column.ty), column.ty.clone()),
            };
            (scope_column.sql, scope_column.source) = (value.sql(), ColumnOrigin::Computed);
        }
        let mut scope = Scope::new();
        scope.push(scope_table);
        Ok(scope)
    }

    /// Returns the bytes of a string literal as the client sent them.
    pub(super) fn encode_in_client_charset(&self, text: &str) -> Vec<u8> {
        match self.ctx.session.variables.charsets().0 {
            Some(charset) => charset.encode(text).into_owned(),
            None => text.as_bytes().to_vec(),
        }
    }

    /// Returns the mode in which subqueries are not allowed to read the target tables that have been bound so far.
    pub(super) fn mode_with_target_tables(&self) -> BindMode {
        let scope = self.scope();
        if scope.statement.is_empty() {
            return self.mode().clone();
        }
        let tables = scope.targets.iter().filter_map(|at| scope.tables.get(*at));
        let changed = tables.flat_map(|scope_table| {
            scope_table.bases.iter().map(|base| TargetTable {
                id: base.table.id,
                alias: scope_table.alias.clone(),
                view: scope_table.view.clone(),
                statement: scope.statement,
            })
        });
        BindMode { target_tables: Some(changed.collect()), ..self.mode().clone() }
    }

    /// Binds `FROM … WHERE … ORDER BY … LIMIT …`, and then calls `bind_values`. The tables stay in scope, and those at
    /// the indexes in `changed` are read for update. With `sorts_first`, the values are evaluated after ORDER BY and
    /// LIMIT.
    fn bind_dml_clauses<T>(
        &mut self,
        rows: &RowSelectionClauses,
        changed: Vec<usize>,
        statement: &'static str,
        sorts_first: bool,
        bind_values: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<(Sql, T)> {
        self.scopes.push(Scope { targets: changed, statement, ..Scope::new() });
        let from =
            self.with_mode(self.mode().for_dml_source(), |binder| binder.bind_from(&rows.tables, &[]))?;
        self.with_mode(self.mode_with_target_tables().for_dml_source(), |binder| {
            Ok((binder.bind_row_selection(rows, &from, sorts_first)?, bind_values(binder)?))
        })
    }

    fn bind_row_selection(
        &mut self,
        rows: &RowSelectionClauses,
        from: &Sql,
        sorts_first: bool,
    ) -> SqlResult<Sql> {
        self.enter_clause(Clause::Where, SelectAliasPriority::No);
        let filter = rows
            .filter
            .as_ref()
            .map(|filter| self.bind_where_condition(&factor_disjunctions(filter), rows.limit.is_some()))
            .transpose()?;
        let filter = self.add_match_markers(filter);
        self.enter_clause(Clause::OrderBy, SelectAliasPriority::No);
        if let Some(position) = rows.order_by.iter().find(|term| matches!(term.expr.kind, ExprKind::Int(_))) {
            return Err(SqlError::unknown_column(self.source_text(&position.expr), Clause::OrderBy));
        }
        let order = Sql::clause("ORDER BY", Some(&self.bind_order_terms(&rows.order_by)?));
        let sql = sql!(" FROM {}{}{}", from, Sql::clause("WHERE", filter.as_ref()), order);
        let limit = self.bind_limit(rows.limit.as_ref())?;
        if !sorts_first || rows.order_by.is_empty() {
            return Ok(sql!("{}{}", sql, limit.clause()));
        }
        // A statement with ORDER BY has only one table. Pass its row key through the sorting subquery as a
        // hidden column.
        if let Some(table) = self.scope_mut().tables.first_mut() {
            let key = table.bases.first().map(|base| base.key.clone()).unwrap_or_default();
            let column = ScopeColumn::new("", row_key_meta().ty, key, ColumnOrigin::Computed);
            table.columns.push(ScopeColumn { invisible: true, ..column });
        }
        let rows = self.wrap_in_ordered_subquery(&sql, &limit);
        if let Some(table) = self.scope_mut().tables.first_mut()
            && let Some(key) = table.columns.pop()
        {
            table.bases.iter_mut().take(1).for_each(|base| base.key = key.sql.clone());
        }
        Ok(rows)
    }

    /// Under `sql_safe_updates`, returns the target tables, whose rows must be found through an index. Fails
    /// with 1175 if there is no condition at all.
    fn tables_checked_by_safe_updates(
        &self,
        rows: &RowSelectionClauses,
        scope: &Scope,
    ) -> SqlResult<Vec<String>> {
        if rows.limit.is_some() || self.ctx.session.variables.get_int("sql_safe_updates") == 0 {
            return Ok(Vec::new());
        }
        if rows.filter.is_none() && matches!(rows.tables, TableRef::Table { .. }) {
            return Err(SqlError::safe_update());
        }
        Ok(scope.targets.iter().map(|at| scope.tables[*at].sql.clone()).collect())
    }

    /// Resolves a FROM clause only to obtain its scope, for example to find the target tables. The generated
    /// SQL is discarded.
    pub(crate) fn resolve_table_scope(&mut self, tables: &TableRef) -> SqlResult<Scope> {
        let used = self.output.tables.clone();
        self.scopes.push(Scope { all_are_targets: true, ..Scope::new() });
        self.with_mode(self.mode().for_metadata(), |binder| binder.bind_from(tables, &[]))?;
        self.output.tables = used;
        Ok(self.scopes.pop().unwrap_or_default())
    }

    pub(crate) fn bind_delete(
        &mut self,
        rows: &RowSelectionClauses,
        names: &[QualifiedName],
    ) -> SqlResult<Statement> {
        let with = self.bind_with_clause(&rows.with)?;
        self.check_view_is_updatable(&rows.tables, "DELETE")?;
        let mut changed = self.resolve_delete_targets(&rows.tables, names)?;
        let (from, ()) = self.bind_dml_clauses(rows, changed.clone(), "DELETE", false, |_| Ok(()))?;
        if changed.len() > 1 {
            self.sort_delete_targets(rows, &mut changed);
        }
        let scope = self.scopes.pop().unwrap_or_default();
        let keyed = self.tables_checked_by_safe_updates(rows, &scope)?;
        let (mut list, mut targets) = (Vec::new(), Vec::new());
        for at in &changed {
            let scope_table = &scope.tables[*at];
            let BaseTable { table, key } = match scope_table.bases.as_slice() {
                [base] => base.clone(),
                [] => return Err(SqlError::non_updatable_table(&scope_table.alias, "DELETE")),
                _ => {
                    let database = scope_table.database.as_deref().unwrap_or_default();
                    return Err(SqlError::view_delete_merge_view(format!(
                        "{database}.{}",
                        scope_table.alias
                    )));
                }
            };
            // A multi-table DELETE also needs the SELECT privilege.
            self.output.accesses.record_delete(scope_table.source.as_ref(), !names.is_empty());
            targets.push(DeleteTarget { table, key: list.len(), write_filter: None });
            list.push(key);
        }
        self.output.locking = true;
        let metas = list.iter().map(|_| row_key_meta()).collect();
        let mut select = self.finish_query(&sql!("{}SELECT {}{}", with, Sql::join(list, ","), from), metas);
        select.require_index_tables = keyed;
        for (target, at) in targets.iter_mut().zip(changed) {
            // CHECK OPTION does not apply to deleted rows.
            let mode = self.mode().for_dml_source();
            let view_checks = self.with_mode(mode, |binder| binder.plan_view_checks(&scope, at, 0))?;
            target.write_filter =
                view_checks.map(|through| ViewOrPartitionChecks { checks: Vec::new(), ..through });
        }
        Ok(Statement::Delete(Delete { select, targets, ignore: rows.ignore }))
    }

    fn resolve_delete_targets(
        &mut self,
        tables: &TableRef,
        names: &[QualifiedName],
    ) -> SqlResult<Vec<usize>> {
        if names.is_empty() {
            return Ok(vec![0]);
        }
        let scope = self.resolve_table_scope(tables)?;
        let mut targets = Vec::new();
        for name in names {
            let qualifier: Vec<String> = name.database.iter().chain([&name.name]).cloned().collect();
            let only_match = |qualifier: &[String]| {
                let mut matches =
                    (0..scope.tables.len()).filter(|at| table_matches(&scope.tables[*at], qualifier));
                matches.next().filter(|_| matches.next().is_none())
            };
            // Of two tables with the same name, an unqualified target means the one in the current database.
            let in_current_database =
                || only_match(&[self.resolve_database(name.database.as_deref()).ok()?, name.name.clone()]);
            let Some(at) = only_match(&qualifier).or_else(in_current_database) else {
                return Err(SqlError::new(
                    ER_UNKNOWN_TABLE,
                    format!("Unknown table '{}' in MULTI DELETE", name.name),
                ));
            };
            if !targets.contains(&at) {
                targets.push(at);
            }
        }
        Ok(targets)
    }

    /// Returns the query that EXPLAIN shows for a statement. For DML, this is the query that finds the rows.
    pub(crate) fn query_to_explain(&mut self, statement: Statement) -> SqlResult<Query> {
        match statement {
            Statement::Query(query) | Statement::SelectInto(query, _) => Ok(query),
            Statement::Update(update) => Ok(update.select),
            Statement::Delete(delete) => Ok(delete.select),
            Statement::Insert(Insert { source, .. }) => match source {
                InsertSource::Select(query) => Ok(query),
                InsertSource::Rows(_) => Ok(self
                    .finish_query(&sql!("SELECT 1"), vec![ColumnMeta::expression("1", ColumnType::BIGINT)])),
                InsertSource::File { .. } => Err(SqlError::unsupported("EXPLAIN of LOAD DATA")),
            },
            _ => Err(SqlError::unsupported(
                "EXPLAIN of statements other than SELECT, INSERT, REPLACE, UPDATE and DELETE",
            )),
        }
    }
}

pub(crate) fn table_ref_for(table: &TableDef) -> TableRef {
    TableRef::from_name(QualifiedName { database: Some(table.database.clone()), name: table.name.clone() })
}

fn has_duplicates(columns: &[(usize, usize)]) -> bool {
    (1..columns.len()).any(|at| columns[..at].contains(&columns[at]))
}

/// Returns whether an expression references a column or `DEFAULT(column)`.
pub(crate) fn references_columns(expr: &Expr) -> bool {
    expr.contains(|part| matches!(part.kind, ExprKind::Column { .. } | ExprKind::Default(Some(_))))
}

fn row_key_meta() -> ColumnMeta {
    ColumnMeta::expression("_k", ColumnType::Blob(node_sql_types::types::LobKind::Long))
}

fn resolve_insert_columns(table: &TableDef, names: Option<&[String]>) -> SqlResult<Vec<usize>> {
    let Some(names) = names else {
        return Ok((0..table.columns.len()).filter(|column| !table.columns[*column].invisible).collect());
    };
    let mut columns = Vec::with_capacity(names.len());
    for name in names {
        let ordinal = table.column(name).ok_or_else(|| SqlError::unknown_column(name, Clause::SelectList))?;
        if columns.contains(&ordinal) {
            return Err(SqlError::field_specified_twice(name));
        }
        columns.push(ordinal);
    }
    Ok(columns)
}
