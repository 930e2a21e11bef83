//! INSERT, UPDATE and DELETE: what is read before rows are changed.

mod assignment;
mod update;

use std::sync::Arc;

use node_sql_catalog::accounts::{Privileges, Who};
use node_sql_catalog::catalog::{CheckOption, Default, TableDef};
use node_sql_catalog::convert::implicit_default;
use node_sql_catalog::plan::{
    Access, Bind, Cell, Delete, DeleteTarget, Insert, InsertKind, InsertRow, InsertSource, OnDuplicate,
    Query, Statement, TableName, Through,
};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

use super::aggregates::has_aggregate;
use super::ast::{
    self, Assignment, Body, ChangedRows, Expr, ExprKind, FileValues, InsertStatement, InsertValues, Into,
    Item, Name, Select, TableRef,
};
use super::binder::{Binder, ChangedTable, DuplicateRow};
use super::forms::integer_literal;
use super::privileges::Accesses;
use super::scope::{AliasUse, Base, Scope, ScopeColumn, ScopeTable, Source, full_name, table_matches};
use super::select::Wanted;
use super::sql::{Sql, sql};
use super::typed::Typed;
use super::typing::{Class, class};
use assignment::numbers_for;

impl Binder<'_> {
    /// INSERT and REPLACE.
    pub(crate) fn insert(&mut self, insert: &InsertStatement) -> SqlResult<Statement> {
        self.use_lock(&insert.table, &insert.table.name, true)?;
        let named = self.table_for("INSERT", &insert.table)?;
        self.accesses.insert_into(&named, self.ctx.session);
        let view = named.view.is_some().then(|| named.clone());
        let (table, through, columns) = match named.view {
            Some(_) => {
                let (table, through) = self.table_behind(&named, insert.columns.as_deref())?;
                let columns = match &insert.columns {
                    Some(_) => insert_columns(&table, insert.columns.as_deref())?,
                    None => named.columns.iter().filter_map(|column| table.column(&column.name)).collect(),
                };
                (table, Some(through), columns)
            }
            None => {
                let columns = insert_columns(&named, insert.columns.as_deref())?;
                let through = self.through_partitions(&named, &insert.partitions)?;
                (named, through, columns)
            }
        };
        self.record_insert(insert.kind, &table, &columns);
        // What an INSERT reads must stay as it is until it commits, as InnoDB's shared locks have it.
        self.access = Access::Source;
        let mut all_columns = columns.clone();
        let mut selected = Vec::new();
        let source = match &insert.source {
            InsertValues::Rows(rows) => {
                if rows.iter().all(Vec::is_empty) && insert.columns.is_none() {
                    all_columns.clear();
                }
                let (id, alias, view) = (table.id, insert.table.name.clone(), view.clone());
                self.changed = vec![ChangedTable { id, alias, view, statement: "INSERT" }];
                InsertSource::Rows(self.insert_rows(rows, &table, &all_columns)?)
            }
            InsertValues::Query(query) => {
                let more = columns_of_select(insert, &table);
                self.check_named(insert, query, &table, &more)?;
                let mut query = query.clone();
                if let Body::Select(select) = &mut query.body {
                    numbers_for(&mut select.items, columns.iter().map(|column| &table.columns[*column].ty));
                    select.items.extend(more.iter().map(|column| Item::Expr(column.clone(), None)));
                }
                // Quotients come with all their digits, unless the rows are stored first.
                let as_read = |select: &Select| !select.distinct && select.group_by.is_empty();
                let exact = matches!(&query.body, Body::Select(select) if as_read(select));
                let all_digits = exact && query.with.queries.is_empty();
                let mut rows = self.query(&query, Wanted { all_digits, ..Wanted::default() })?;
                if rows.columns.len() != columns.len() + more.len() {
                    return Err(SqlError::column_count(1));
                }
                let types: Vec<&ColumnType> = columns.iter().map(|c| &table.columns[*c].ty).collect();
                let sql = self.rows_given_to(&query, &rows, &types);
                let types = rows.columns.split_off(columns.len()).into_iter().map(|meta| meta.ty);
                selected = more.into_iter().zip(types).collect();
                InsertSource::Select(self.finish(&sql, rows.columns))
            }
            InsertValues::File(file) if !file.local => return Err(SqlError::no_server_files()),
            InsertValues::File(file) => {
                let (fields, row) = self.row_of_file(file, &table, &columns)?;
                InsertSource::File { format: Box::new(file.format.clone()), fields, row }
            }
        };
        let on_duplicate = self.on_duplicate(insert, &table, &all_columns, selected)?;
        // Those of a table behind a view may have had the view's names until here.
        let table = if view.is_some() { self.as_stored(&table)? } else { table };
        let (kind, columns) = (insert.kind, all_columns);
        Ok(Statement::Insert(Insert { table, kind, columns, source, on_duplicate, through }))
    }

    /// Records the privileges that an INSERT into these columns needs. An empty list needs them all.
    fn record_insert(&mut self, kind: InsertKind, table: &TableDef, columns: &[usize]) {
        let target = self.accesses.inserted();
        for (ordinal, column) in table.columns.iter().enumerate() {
            // Columns that a view does not show have no name.
            if columns.contains(&ordinal) || columns.is_empty() && !column.name.is_empty() {
                self.accesses.require(target.as_ref(), &column.name, Privileges::INSERT);
            }
        }
        if kind == InsertKind::Replace {
            self.accesses.delete(target.as_ref(), false);
        }
    }

    /// ON DUPLICATE KEY UPDATE names no columns of a grouped SELECT or a UNION, and none that the table has too.
    fn check_named(
        &mut self,
        insert: &InsertStatement,
        query: &ast::Query,
        table: &TableDef,
        more: &[Expr],
    ) -> SqlResult<()> {
        let grouped = |item: &Item| item.expr().is_some_and(has_aggregate);
        let from = match &query.body {
            Body::Select(select) if select.group_by.is_empty() && !select.items.iter().any(grouped) => {
                select.from.as_ref()
            }
            _ => None,
        };
        let Some(from) = from.filter(|_| !insert.on_duplicate.is_empty()) else {
            return match more.first().map(|column| &column.kind) {
                Some(ExprKind::Column { qualifier, name }) => {
                    Err(SqlError::unknown_column(full_name(qualifier, name), "field list"))
                }
                _ => Ok(()),
            };
        };
        let scope = self.scope_of(from)?;
        let twin = named_on_duplicate(insert).filter(|(_, qualifier, name)| {
            qualifier.last().is_none_or(|of| *of == table.name)
                && table.column(name).is_some()
                && !matches!(scope.find_column(qualifier, name), Ok(None))
        });
        let twin = twin.last().map(|(_, qualifier, name)| full_name(qualifier, name));
        twin.map_or(Ok(()), |name| Err(SqlError::ambiguous_column(&name, "field list")))
    }

    /// How many fields a row of a file has, and what becomes of them.
    fn row_of_file(
        &mut self,
        file: &FileValues,
        table: &Arc<TableDef>,
        columns: &[usize],
    ) -> SqlResult<(Vec<Option<usize>>, InsertRow)> {
        let name = |column: &usize| table.columns[*column].name.as_str();
        self.fields = match &file.fields {
            Some(fields) => fields.clone(),
            None => columns.iter().map(|column| Into::Local(Vec::new(), name(column).to_owned())).collect(),
        };
        let mut row = Vec::with_capacity(columns.len());
        for column in columns.iter().map(name) {
            let set = file.set.iter().rev().find(|assignment| assignment.column.eq_ignore_ascii_case(column));
            row.push(set.map_or_else(|| Expr::column(column), |assignment| assignment.value.clone()));
        }
        let row = self.insert_row(&row, table, columns)?;
        let column = |field: Into| match field {
            Into::Local(_, name) => table.column(&name),
            Into::User(_) | Into::File => None,
        };
        Ok((std::mem::take(&mut self.fields).into_iter().map(column).collect(), row))
    }

    /// The field of the file that a name stands for.
    pub(crate) fn field(&self, kind: &ExprKind) -> Option<usize> {
        self.fields.iter().position(|field| match (field, kind) {
            (Into::User(field), ExprKind::UserVar(name)) => field == name,
            (Into::Local(_, field), ExprKind::Column { name, .. }) => field.eq_ignore_ascii_case(name),
            _ => false,
        })
    }

    fn as_stored(&self, table: &TableDef) -> SqlResult<Arc<TableDef>> {
        let found = self.ctx.catalog.table(&table.database, &table.name)?;
        found.ok_or_else(|| SqlError::no_such_table(&table.database, &table.name))
    }

    /// The table that rows go to that are inserted into a view. Its columns have the names that the view gives them; what
    /// the view does not show has none.
    fn table_behind(
        &mut self,
        view: &Arc<TableDef>,
        names: Option<&[String]>,
    ) -> SqlResult<(Arc<TableDef>, Through)> {
        let full_name = format!("{}.{}", view.database, view.name);
        let scope = self.scope_of(&named_table(view))?;
        let reached = &scope.tables[0];
        let columns: Option<Vec<(usize, usize)>> = reached.columns.iter().map(|column| column.base).collect();
        let updatable = view.view.as_ref().is_some_and(|view| view.updatable);
        let given = |column: &&ScopeColumn| {
            names.is_none_or(|names| names.iter().any(|name| name.eq_ignore_ascii_case(&column.name)))
        };
        let fixed = reached.columns.iter().filter(given).find(|column| column.base.is_none());
        if let Some(fixed) = fixed.filter(|_| updatable) {
            return Err(SqlError::not_updatable(&fixed.name));
        }
        let Some(columns) = columns.filter(|columns| updatable && !has_twins(columns)) else {
            return Err(SqlError::non_insertable_table(&view.name));
        };
        if names.is_none() && reached.bases.len() > 1 {
            return Err(SqlError::view_no_insert_field_list(&full_name));
        }
        let mut chosen = reached.columns.iter().filter(given).filter_map(|column| column.base);
        let (at, _) = chosen.next().unwrap_or((0, 0));
        if chosen.any(|(other, _)| other != at) {
            return Err(SqlError::view_multiupdate(&full_name));
        }
        let mut table = (*reached.bases[at].table).clone();
        for column in &mut table.columns {
            column.name.clear();
        }
        for (column, (base, ordinal)) in reached.columns.iter().zip(columns) {
            if base == at {
                table.columns[ordinal].name.clone_from(&column.name);
            }
        }
        let through = self.through(&scope, 0, at)?.ok_or_else(|| SqlError::internal("no view"))?;
        Ok((Arc::new(table), through))
    }

    /// What is known of a change through a view: of the rows of one of the tables behind it.
    fn through(&mut self, scope: &Scope, at: usize, base: usize) -> SqlResult<Option<Through>> {
        let reached = &scope.tables[at];
        let table = &reached.bases[base].table;
        let Some(view) = &reached.view else { return self.through_partitions(table, &reached.partitions) };
        // Functions in the conditions run with the privileges of the view's definer.
        let definer =
            view.view.as_ref().filter(|view| !view.invoker).map(|view| Who::of_definer(&view.definer));
        let outer = self.definer.clone();
        self.definer = definer.or_else(|| outer.clone());
        let id = table.id;
        let mut checks = Vec::new();
        for checked in &reached.checked {
            self.local_check = checked.view.as_ref().and_then(|view| view.check) == Some(CheckOption::Local);
            checks.extend(self.look_at(&named_table(checked), id)?);
            self.local_check = false;
        }
        self.definer = outer;
        Ok(Some(Through { view: TableName::of(view), checks, partitions: false }))
    }

    /// The same of a change of rows of some partitions.
    fn through_partitions(&mut self, table: &TableDef, partitions: &[String]) -> SqlResult<Option<Through>> {
        if partitions.is_empty() {
            return Ok(None);
        }
        let name = Name { database: Some(table.database.clone()), name: table.name.clone() };
        let some = TableRef::Table { name, alias: None, partitions: partitions.to_vec(), hints: Vec::new() };
        let checks = self.look_at(&some, table.id)?.into_iter().collect();
        Ok(Some(Through { view: TableName::of(table), checks, partitions: true }))
    }

    /// Gives a row if the one of the table with the number that has a key ([`Bind::Old`] 0) is among those that are shown.
    fn look_at(&mut self, shown: &TableRef, id: u32) -> SqlResult<Option<Query>> {
        let tables = std::mem::take(&mut self.tables);
        let accesses = std::mem::replace(&mut self.accesses, Accesses::muted());
        self.scopes.push(Scope { changes_all: true, ..Scope::new() });
        let from = self.tables_clause(shown, None)?;
        let scope = self.scopes.pop().unwrap_or_default();
        let query = scope.tables[0].bases.iter().find(|base| base.table.id == id).map(|base| {
            let sql = sql!("SELECT 1 FROM {} WHERE {} = {}", from, &base.key, Sql::bound(Bind::Old(0)));
            self.finish(&sql, Vec::new())
        });
        (self.tables, self.accesses) = (tables, accesses);
        Ok(query)
    }

    fn insert_rows(
        &mut self,
        rows: &[Vec<Expr>],
        table: &Arc<TableDef>,
        columns: &[usize],
    ) -> SqlResult<Vec<InsertRow>> {
        let width = columns.len();
        let mut result = Vec::with_capacity(rows.len());
        for (n, row) in rows.iter().enumerate() {
            result.push(match row.len() {
                0 if width > 0 => InsertRow { cells: vec![Cell::Default; width], expressions: None },
                length if length == width => self.insert_row(row, table, columns)?,
                _ => return Err(SqlError::column_count(n + 1)),
            });
        }
        Ok(result)
    }

    fn insert_row(&mut self, row: &[Expr], table: &Arc<TableDef>, columns: &[usize]) -> SqlResult<InsertRow> {
        let named = self.fields.is_empty() && row.iter().any(names_columns);
        if named {
            let scope = self.new_row(table)?;
            self.scopes.push(scope);
        }
        let mut cells = Vec::with_capacity(row.len());
        let (mut list, mut metas) = (Vec::new(), Vec::new());
        for (expr, &column) in row.iter().zip(columns) {
            let ty = &table.columns[column].ty;
            if expr.kind == ExprKind::Default(None) {
                cells.push(Cell::Default);
                continue;
            }
            if !named && let Some(bind) = self.direct(&expr.kind, ty) {
                cells.push(Cell::Bind(bind));
                continue;
            }
            if has_aggregate(expr) {
                return Err(SqlError::misused_aggregate());
            }
            let given = self.value_given(expr, ty)?;
            if named {
                // Values further right see it.
                self.scope_mut().tables[0].columns[column].sql = given.as_column(ty);
            }
            if let Some(value) = given.value() {
                cells.push(Cell::Bind(Bind::Constant(value.clone())));
                continue;
            }
            cells.push(Cell::Expression(list.len()));
            list.push(given.sql());
            metas.push(ColumnMeta::expression("", given.ty));
        }
        if named {
            self.scopes.pop();
        }
        let expressions =
            (!list.is_empty()).then(|| self.finish(&sql!("SELECT {}", Sql::join(list, ",")), metas));
        Ok(InsertRow { cells, expressions })
    }

    /// Most cells are literals: they take no way through SQLite.
    fn direct(&self, kind: &ExprKind, ty: &ColumnType) -> Option<Bind> {
        if let Some(field) = self.field(kind) {
            return Some(Bind::Parameter(field));
        }
        Some(Bind::Constant(match kind {
            ExprKind::Param(n) => return Some(Bind::Parameter(*n)),
            ExprKind::Str(text) if class(ty) == Class::Blob => Value::Bytes(self.as_sent(text)),
            ExprKind::Str(text) => Value::Text(text.clone()),
            ExprKind::Null => Value::Null,
            ExprKind::Using(text, charset) | ExprKind::Introduced(text, charset) if charset == "binary" => {
                match &text.kind {
                    ExprKind::Str(text) => Value::Bytes(self.as_sent(text)),
                    ExprKind::Bytes(bytes) => Value::Bytes(bytes.clone()),
                    _ => return None,
                }
            }
            _ => return None,
        }))
    }

    /// A row before it is given any value: columns stand for their defaults.
    fn new_row(&mut self, table: &Arc<TableDef>) -> SqlResult<Scope> {
        let mut reached = ScopeTable::stored(table, &table.name, "", true);
        reached.source = self.accesses.inserted();
        for (shown, column) in reached.columns.iter_mut().zip(&table.columns) {
            let value = match &column.default {
                None | Some(Default::Expression(_)) if column.nullable => {
                    Typed::literal(Value::Null, ColumnType::Null)
                }
                None | Some(Default::Expression(_)) => {
                    Typed::literal(implicit_default(&column.ty), column.ty.clone())
                }
                Some(_) => self.default_value(column, &column.ty)?,
            };
            (shown.sql, shown.source) = (value.sql(), Source::Computed);
        }
        let mut scope = Scope::new();
        scope.push(reached);
        Ok(scope)
    }

    /// The bytes of a literal as the client has written them.
    pub(super) fn as_sent(&self, text: &str) -> Vec<u8> {
        match self.ctx.session.variables.charsets().0 {
            Some(charset) => charset.encode(text).into_owned(),
            None => text.as_bytes().to_vec(),
        }
    }

    fn on_duplicate(
        &mut self,
        insert: &InsertStatement,
        table: &Arc<TableDef>,
        columns: &[usize],
        selected: Vec<(Expr, ColumnType)>,
    ) -> SqlResult<Option<Box<OnDuplicate>>> {
        if insert.on_duplicate.is_empty() {
            return Ok(None);
        }
        let (alias, alias_columns) = insert.row_alias.clone().unzip();
        self.duplicate = Some(DuplicateRow {
            table: table.clone(),
            alias,
            alias_columns: alias_columns.unwrap_or_default(),
            insert_columns: columns.to_vec(),
            assigned: Vec::new(),
            selected,
        });
        self.scopes.push(Scope::new());
        let (mut ordinals, mut list, mut metas) = (Vec::new(), Vec::new(), Vec::new());
        for Assignment { column: name, value, .. } in &insert.on_duplicate {
            let ordinal = table.column(name).ok_or_else(|| SqlError::unknown_column(name, "field list"))?;
            let target = self.accesses.inserted();
            self.accesses.require(target.as_ref(), &table.columns[ordinal].name, Privileges::UPDATE);
            // A generated column is what it is anyway.
            if table.columns[ordinal].generated.is_some() && value.kind == ExprKind::Default(None) {
                continue;
            }
            // NULL counts on in a new row; in one that is there it is 0.
            let counts = table.columns[ordinal].auto_increment;
            let given = match value.kind {
                ExprKind::Default(None) if counts => integer_literal(0),
                _ => self.assigned_value(table, ordinal, value)?,
            };
            let given = match counts && given.nullable {
                true => Typed::new(sql!("ifnull({},0)", given.sql()), given.ty),
                false => given,
            };
            list.push(given.sql());
            metas.push(ColumnMeta::expression(name.clone(), given.ty.clone()));
            ordinals.push(ordinal);
            let ty = &table.columns[ordinal].ty;
            let column = Typed::new(given.as_column(ty), ty.clone());
            if let Some(row) = &mut self.duplicate {
                row.assigned.push((ordinal, column.with_coercibility(Coercibility::Implicit)));
            }
        }
        self.scopes.pop();
        self.duplicate = None;
        if list.is_empty() {
            list.push(Sql::from(1));
            metas.push(ColumnMeta::expression("1", ColumnType::BIGINT));
        }
        let values = self.finish(&sql!("SELECT {}", Sql::join(list, ",")), metas);
        Ok(Some(Box::new(OnDuplicate { columns: ordinals, values })))
    }

    /// From here on no subquery reads what the statement changes, as far as that has been named.
    pub(super) fn note_changed(&mut self) {
        let scope = self.scope();
        if scope.statement.is_empty() {
            return;
        }
        let tables = scope.changed.iter().filter_map(|at| scope.tables.get(*at));
        let changed = tables.flat_map(|reached| {
            reached.bases.iter().map(|base| ChangedTable {
                id: base.table.id,
                alias: reached.alias.clone(),
                view: reached.view.clone(),
                statement: scope.statement,
            })
        });
        self.changed = changed.collect();
    }

    /// `FROM … WHERE … ORDER BY … LIMIT …`. The tables stay in scope; those in the places `changed` are read for
    /// update.
    fn changed_rows(
        &mut self,
        rows: &ChangedRows,
        changed: Vec<usize>,
        statement: &'static str,
    ) -> SqlResult<Sql> {
        self.access = Access::Source;
        self.scopes.push(Scope { changed, statement, ..Scope::new() });
        let from = self.tables_clause(&rows.tables, None)?;
        self.note_changed();
        self.enter("where clause", AliasUse::No);
        let filter = rows.filter.as_ref().map(|filter| self.filter(filter)).transpose()?;
        self.enter("order clause", AliasUse::No);
        let order = Sql::clause("ORDER BY", Some(&self.order_terms(&rows.order_by)?));
        let sql = sql!(" FROM {}{}{}", from, Sql::clause("WHERE", filter.as_ref()), order);
        let limit = self.limit(rows.limit.as_ref())?;
        if !rows.assigns || rows.order_by.is_empty() {
            return Ok(sql!("{}{}", sql, limit.clause()));
        }
        // There is one table: its key is read like a column.
        if let Some(table) = self.scope_mut().tables.first_mut() {
            let key = table.bases.first().map(|base| base.key.clone()).unwrap_or_default();
            let column = ScopeColumn::new("", key_meta().ty, key, Source::Computed);
            table.columns.push(ScopeColumn { invisible: true, ..column });
        }
        let rows = self.read_first(&sql, &limit);
        if let Some(table) = self.scope_mut().tables.first_mut()
            && let Some(key) = table.columns.pop()
        {
            table.bases.iter_mut().take(1).for_each(|base| base.key = key.sql.clone());
        }
        Ok(rows)
    }

    /// With `sql_safe_updates`, the changed tables, whose rows must be found by an index; 1175 without any condition.
    fn keyed(&self, rows: &ChangedRows, scope: &Scope) -> SqlResult<Vec<String>> {
        if rows.limit.is_some() || self.ctx.session.variables.number("sql_safe_updates") == 0 {
            return Ok(Vec::new());
        }
        if rows.filter.is_none() && matches!(rows.tables, TableRef::Table { .. }) {
            return Err(SqlError::safe_update());
        }
        Ok(scope.changed.iter().map(|at| scope.tables[*at].sql.clone()).collect())
    }

    /// The scope that the tables make, of which nothing else is kept: to know which of them are changed.
    pub(crate) fn scope_of(&mut self, tables: &TableRef) -> SqlResult<Scope> {
        let used = self.tables.clone();
        self.scopes.push(Scope { changes_all: true, ..Scope::new() });
        let looks = std::mem::replace(&mut self.looks, true);
        let found = self.tables_clause(tables, None);
        self.looks = looks;
        found?;
        self.tables = used;
        Ok(self.scopes.pop().unwrap_or_default())
    }

    /// DELETE.
    pub(crate) fn delete(&mut self, rows: &ChangedRows, names: &[Name]) -> SqlResult<Statement> {
        let with = self.with_clause(&rows.with)?;
        self.refuse_view(&rows.tables, "DELETE")?;
        let changed = self.delete_targets(&rows.tables, names)?;
        let from = self.changed_rows(rows, changed.clone(), "DELETE")?;
        self.changed.clear();
        let scope = self.scopes.pop().unwrap_or_default();
        let keyed = self.keyed(rows, &scope)?;
        let (mut list, mut targets) = (Vec::new(), Vec::new());
        for at in &changed {
            let reached = &scope.tables[*at];
            let Base { table, key } = match reached.bases.as_slice() {
                [base] => base.clone(),
                [] => return Err(SqlError::non_updatable_table(&reached.alias, "DELETE")),
                _ => {
                    let database = reached.database.as_deref().unwrap_or_default();
                    return Err(SqlError::view_delete_merge_view(format!("{database}.{}", reached.alias)));
                }
            };
            // The multi-table form also needs SELECT.
            self.accesses.delete(reached.source.as_ref(), !names.is_empty());
            targets.push(DeleteTarget { table, key: list.len(), through: None });
            list.push(key);
        }
        self.locking = true;
        let metas = list.iter().map(|_| key_meta()).collect();
        let mut select = self.finish(&sql!("{}SELECT {}{}", with, Sql::join(list, ","), from), metas);
        select.keyed = keyed;
        for (target, at) in targets.iter_mut().zip(changed) {
            // A row that goes need not be one that stays in sight.
            let seen = self.through(&scope, at, 0)?;
            target.through = seen.map(|through| Through { checks: Vec::new(), ..through });
        }
        Ok(Statement::Delete(Delete { select, targets, ignore: rows.ignore }))
    }

    fn delete_targets(&mut self, tables: &TableRef, names: &[Name]) -> SqlResult<Vec<usize>> {
        if names.is_empty() {
            return Ok(vec![0]);
        }
        let scope = self.scope_of(tables)?;
        let mut targets = Vec::new();
        for name in names {
            let qualifier: Vec<String> = name.database.iter().chain([&name.name]).cloned().collect();
            let Some(at) = scope.tables.iter().position(|t| table_matches(t, &qualifier)) else {
                return Err(SqlError::new(1109, format!("Unknown table '{}' in MULTI DELETE", name.name)));
            };
            if !targets.contains(&at) {
                targets.push(at);
            }
        }
        Ok(targets)
    }

    /// The query that a change begins with, for EXPLAIN.
    pub(crate) fn explained(&mut self, statement: Statement) -> SqlResult<Query> {
        match statement {
            Statement::Query(query) | Statement::SelectInto(query, _) => Ok(query),
            Statement::Update(update) => Ok(update.select),
            Statement::Delete(delete) => Ok(delete.select),
            Statement::Insert(Insert { source, .. }) => match source {
                InsertSource::Select(query) => Ok(query),
                InsertSource::Rows(_) => {
                    Ok(self.finish(&sql!("SELECT 1"), vec![ColumnMeta::expression("1", ColumnType::BIGINT)]))
                }
                InsertSource::File { .. } => Err(SqlError::unsupported("EXPLAIN of LOAD DATA")),
            },
            _ => Err(SqlError::unsupported("EXPLAIN of this statement")),
        }
    }
}

/// The columns in the values of ON DUPLICATE KEY UPDATE, each with its qualifier and name.
fn named_on_duplicate(insert: &InsertStatement) -> impl Iterator<Item = (&Expr, &[String], &str)> {
    insert.on_duplicate.iter().flat_map(|it| it.value.flattened()).filter_map(|part| match &part.kind {
        ExprKind::Column { qualifier, name } => Some((part, &**qualifier, &**name)),
        _ => None,
    })
}

/// What ON DUPLICATE KEY UPDATE names of the tables that the rows come from.
fn columns_of_select(insert: &InsertStatement, table: &TableDef) -> Vec<Expr> {
    let mut found: Vec<Expr> = Vec::new();
    for (column, qualifier, name) in named_on_duplicate(insert) {
        let own = match (qualifier.last(), &insert.row_alias) {
            (Some(of), Some((alias, _))) if of.eq_ignore_ascii_case(alias) => true,
            (Some(of), _) => *of == insert.table.name,
            (None, Some((_, names))) if names.iter().any(|other| other.eq_ignore_ascii_case(name)) => true,
            (None, _) => table.column(name).is_some(),
        };
        if !own && !found.contains(column) {
            found.push(column.clone());
        }
    }
    found
}

pub(crate) fn named_table(table: &TableDef) -> TableRef {
    TableRef::of(Name { database: Some(table.database.clone()), name: table.name.clone() })
}

fn has_twins(columns: &[(usize, usize)]) -> bool {
    (1..columns.len()).any(|at| columns[..at].contains(&columns[at]))
}

/// Whether columns or their defaults are named in it.
pub(crate) fn names_columns(expr: &Expr) -> bool {
    expr.has(|part| matches!(part.kind, ExprKind::Column { .. } | ExprKind::Default(Some(_))))
}

fn key_meta() -> ColumnMeta {
    ColumnMeta::expression("_k", ColumnType::Blob(node_sql_types::types::LobKind::Long))
}

fn insert_columns(table: &TableDef, names: Option<&[String]>) -> SqlResult<Vec<usize>> {
    let Some(names) = names else {
        return Ok((0..table.columns.len()).filter(|column| !table.columns[*column].invisible).collect());
    };
    let mut columns = Vec::with_capacity(names.len());
    for name in names {
        let ordinal = table.column(name).ok_or_else(|| SqlError::unknown_column(name, "field list"))?;
        if columns.contains(&ordinal) {
            return Err(SqlError::field_specified_twice(name));
        }
        columns.push(ordinal);
    }
    Ok(columns)
}
