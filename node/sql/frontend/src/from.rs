//! FROM: tables, joins, derived tables.

use std::borrow::Cow;
use std::sync::Arc;

use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog::{IndexDef, TableDef, View};
use node_sql_catalog::plan::{Access, ShownTable};
use node_sql_functions::JsonRows;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

use super::aggregates::has_aggregate;
use super::ast::{
    BinaryOp, Body, Expr, ExprKind, IndexHint, Item, JoinCondition, JoinKind, Locking, Name, Query,
    Statement, TableRef, Taken,
};
use super::binder::{Binder, ChangedTable};
use super::columns::rename;
use super::lexer::LexMode;
use super::privileges::{Accesses, Usage};
use super::scope::{AliasUse, Base, Scope, ScopeTable, Source};
use super::select::{Selected, Wanted};
use super::sql::{Sql, sql};
use super::typed::Typed;
use super::typing::{Class, class};
use super::views::invalid_view;
use super::{parse_expression_text, parser};

/// Views within views at most.
const VIEWS_MAX: usize = 63;

impl Binder<'_> {
    /// The SQL of FROM; FOR UPDATE OF names tables of it.
    pub(crate) fn locked_tables(&mut self, from: &TableRef, locking: Option<&Locking>) -> SqlResult<Sql> {
        let sql = self.tables_clause(from, locking)?;
        let unknown = |name: &&String| !self.scope().tables.iter().any(|table| table.alias == **name);
        match locking.and_then(|locking| locking.of.iter().find(unknown)) {
            None => Ok(sql),
            Some(name) => Err(SqlError::unresolved_table_lock(name)),
        }
    }

    /// The SQL of FROM; its tables come into the innermost scope.
    pub(crate) fn tables_clause(&mut self, from: &TableRef, locking: Option<&Locking>) -> SqlResult<Sql> {
        match from {
            TableRef::Table { name, alias, partitions, hints } => {
                let sql = self.table_reference(name, alias.as_deref(), partitions, locking)?;
                self.check_hints(hints)?;
                Ok(sql)
            }
            TableRef::Derived { query, alias, columns, lateral: true } => self.lateral(query, alias, columns),
            TableRef::Derived { query, alias, columns, lateral: false } => {
                // What is derived sees nothing of the tables beside it.
                let scopes = std::mem::take(&mut self.scopes);
                self.scopes = scopes[..scopes.len().saturating_sub(1)].to_vec();
                let selected = self.derived_query(query, Wanted::default())?;
                self.scopes = scopes;
                let metas = rename(selected.columns, columns)?;
                let name = self.new_alias("t");
                let table = ScopeTable::derived(alias, &name, &metas);
                let (depends, defined_names) = (selected.depends, selected.merged);
                self.add_table(ScopeTable { depends, defined_names, ..table })?;
                Ok(self.place_derived(alias, sql!("({}) AS {}", selected.sql, name)))
            }
            TableRef::JsonTable { document, rows, alias } => self.json_table(document, rows, alias),
            TableRef::Join { left, right, kind, condition } => {
                self.after_initializers(from, |binder| binder.join(left, right, *kind, condition, locking))
            }
        }
    }

    /// Indexes that hints name must be there, though the planner does without hints.
    fn check_hints(&self, hints: &[IndexHint]) -> SqlResult<()> {
        let Some(reached) = self.scope().tables.last() else { return Ok(()) };
        let indexes = reached.table.as_ref().map(|table| table.indexes.as_slice()).unwrap_or_default();
        // The beginning of a name is enough.
        let is = |index: &IndexDef, name: &str| {
            index.name.get(..name.len()).is_some_and(|begin| begin.eq_ignore_ascii_case(name))
        };
        let mut named = hints.iter().flat_map(|hint| &hint.indexes);
        match named.find(|name| !indexes.iter().any(|index| is(index, name))) {
            Some(name) => Err(SqlError::no_such_index(name, &reached.alias)),
            None => Ok(()),
        }
    }

    /// LATERAL: what it gives depends on a row of the tables before it. SQLite has nothing like it but functions that make
    /// rows of a document.
    fn lateral(&mut self, query: &Query, alias: &str, columns: &[String]) -> SqlResult<Sql> {
        self.enter("from clause", AliasUse::No);
        let selected = self.derived_query(query, Wanted::default())?;
        let metas = rename(selected.columns, columns)?;
        let (rows, name) = (self.new_alias("t"), self.new_alias("t"));
        let mut table = ScopeTable::derived(alias, &name, &metas);
        let mut cells = Vec::new();
        for (n, column) in table.columns.iter_mut().enumerate() {
            let (cell, value) = (sql!("{}.c{}", &rows, n), value_in_row(&name, n));
            let (shown, cell) = match class(&column.ty) {
                Class::Blob => (sql!("unhex({})", value), sql!("iif({} IS NULL,NULL,hex({}))", &cell, &cell)),
                // No document within the document.
                Class::Text => (value, sql!("({}||'')", cell)),
                Class::Double => (sql!("CAST({} AS REAL)", value), cell),
                _ => (value, cell),
            };
            (column.sql, column.source) = (shown, Source::Computed);
            cells.push(cell);
        }
        self.add_table(table)?;
        let row = sql!("json_group_array(json_row({}))", Sql::join(cells, ","));
        Ok(sql!("json_each((SELECT {} FROM ({}) AS {})) AS {}", row, selected.sql, rows, name))
    }

    /// JSON_TABLE: its document may come from the tables before it.
    fn json_table(&mut self, document: &Expr, rows: &JsonRows, alias: &str) -> SqlResult<Sql> {
        self.enter("a table function argument", AliasUse::No);
        let first = self.scope().tables.len() <= self.scope().beyond.0;
        let unknown = |error: SqlError| match &document.kind {
            ExprKind::Column { qualifier, .. } if first && error.code == 1054 && !qualifier.is_empty() => {
                let table = qualifier.join(".");
                SqlError::new(1109, format!("Unknown table '{table}' in a table function argument"))
            }
            _ => error,
        };
        let document = self.expr(document).map_err(unknown)?;
        let document = match document.ty {
            ColumnType::Json => sql!("as_json({})", document.sql()),
            _ => document.sql(),
        };
        let name = self.new_alias("t");
        let metas: Vec<ColumnMeta> = rows
            .columns()
            .into_iter()
            .map(|(name, ty)| ColumnMeta::expression(name.to_owned(), ty.clone()))
            .collect();
        let metas = rename(metas, &[])?;
        let mut table = ScopeTable::derived(alias, &name, &metas);
        for (n, column) in table.columns.iter_mut().enumerate() {
            (column.sql, column.source) = (value_in_row(&name, n), Source::Computed);
        }
        self.add_table(table)?;
        let rows = serde_json::to_string(rows).map_err(SqlError::internal)?;
        let rows = Typed::literal(Value::Text(rows), ColumnType::Json).sql();
        Ok(sql!("json_each(json_rows({},{})) AS {}", document, rows, name))
    }

    fn add_table(&mut self, table: ScopeTable) -> SqlResult<()> {
        let scope = self.scope();
        let database = |t: &ScopeTable| t.table.as_ref().map(|d| d.database.clone());
        let twice = scope.tables.iter().any(|t| {
            t.alias == table.alias
                && (t.database.is_none() || table.database.is_none() || database(t) == database(&table))
        });
        if twice && !table.alias.is_empty() {
            return Err(SqlError::not_unique(&table.alias));
        }
        if let Some(shown) = &mut self.explains {
            let (sql, alias) = (table.sql.clone(), table.alias.clone());
            shown.push(ShownTable { sql, alias, definition: table.table.clone() });
        }
        self.scope_mut().push(table);
        Ok(())
    }

    fn table_reference(
        &mut self,
        name: &Name,
        alias: Option<&str>,
        partitions: &[String],
        locking: Option<&Locking>,
    ) -> SqlResult<Sql> {
        let shown = alias.unwrap_or(&name.name);
        let sql_name = self.new_alias("t");
        if name.database.is_none()
            && let Some(named) = self.named.iter_mut().rev().find(|n| n.name.eq_ignore_ascii_case(&name.name))
        {
            named.read += 1;
            let sql = named.sql.clone();
            let (table, depends) =
                (ScopeTable::derived(shown, &sql_name, &named.columns), named.depends.clone());
            self.add_table(ScopeTable { named_query: Some(sql.clone()), depends, ..table })?;
            return Ok(sql!("{} AS {}", sql, sql_name));
        }
        let scope = self.scope();
        let changed = scope.changes_all || scope.changed.contains(&scope.tables.len());
        let command = if changed && !scope.statement.is_empty() { scope.statement } else { "SELECT" };
        let locking =
            locking.filter(|locking| locking.of.is_empty() || locking.of.iter().any(|o| o == shown));
        let usage = match locking {
            _ if changed => Usage::Change,
            Some(locking) if !locking.share => Usage::Lock,
            _ => Usage::Read,
        };
        let access = match locking {
            _ if changed => Access::Update,
            Some(locking) => match locking.taken {
                Taken::IsAwaited if locking.share => Access::Share,
                Taken::IsAwaited => Access::Update,
                Taken::Fails => Access::NoWait,
                Taken::IsSkipped => Access::SkipLocked,
            },
            None => self.access,
        };
        self.use_lock(name, shown, access.changes())?;
        let table = self.table_for(command, name)?;
        self.accesses.table(&table, usage, self.ctx.session);
        if !partitions.is_empty() && table.partitioning.is_none() {
            return Err(SqlError::partition_clause_on_nonpartitioned());
        }
        if let Some(view) = &table.view {
            return self.view_reference(&table, view, shown, &sql_name, changed);
        }
        self.refuse_changed(&table, shown)?;
        let sql = self.use_table(&table, access, &sql_name);
        let reached = ScopeTable::stored(&table, shown, &sql_name, alias.is_none());
        let sql = match partitions {
            [] => sql,
            _ => self.of_partitions(&reached, &sql, partitions)?,
        };
        self.add_table(ScopeTable { partitions: partitions.to_vec(), ..reached })?;
        for column in &table.columns {
            if let Some(expression) = column.of_index() {
                let expression = parse_expression_text(expression)?;
                self.indexed.push((expression, shown.to_owned(), column.name.clone()));
            }
        }
        Ok(sql)
    }

    /// A subquery reads what the statement changes. INSERT lets it, under another name.
    fn refuse_changed(&self, table: &TableDef, shown: &str) -> SqlResult<()> {
        let is_changed = |changed: &&ChangedTable| {
            changed.id == table.id
                && (changed.statement != "INSERT"
                    || changed.view.is_some()
                    || changed.alias.eq_ignore_ascii_case(shown))
        };
        let Some(changed) = self.changed.iter().find(is_changed) else { return Ok(()) };
        let ChangedTable { alias, view, statement, .. } = changed;
        let by = match (view, &self.view_read) {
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

    /// The rows of some partitions of a table.
    fn of_partitions(&mut self, reached: &ScopeTable, sql: &Sql, partitions: &[String]) -> SqlResult<Sql> {
        let Some((table, all)) =
            reached.table.as_ref().and_then(|table| Some((table, table.partitioning.as_ref()?)))
        else {
            return Ok(sql.clone());
        };
        let condition = all.condition_of(table, partitions)?;
        // The rule knows the table's columns, and nothing of the statement.
        let (scopes, locals) = (std::mem::take(&mut self.scopes), std::mem::take(&mut self.locals));
        let mut own = Scope::new();
        own.push(reached.clone());
        self.scopes.push(own);
        let muted = self.accesses.mute(true);
        let filter = self.condition(&parse_expression_text(&condition)?);
        self.accesses.mute(muted);
        (self.scopes, self.locals) = (scopes, locals);
        let name = &reached.sql;
        Ok(sql!("(SELECT {}.*,{}._k FROM {} WHERE {}) AS {}", name, name, sql, filter?, name))
    }

    /// A view's query, which sees what it saw when it was made, and what that query uses.
    pub(crate) fn view_query(
        &mut self,
        table: &Arc<TableDef>,
        view: &View,
        shown: &str,
        changed: bool,
    ) -> SqlResult<(Selected, Accesses)> {
        // Views that each read the one below twice take exponential time.
        self.ctx.session.kill.check()?;
        // A view may have been replaced by one that shows it.
        if self.view_depth == VIEWS_MAX {
            return Err(SqlError::too_high_level_of_nesting());
        }
        let (statement, _) = parser::parse(&view.query, LexMode::of(&view.sql_mode))?;
        let Statement::Query(query) = statement else { return Err(invalid_view(table)) };
        let (scopes, named) = (std::mem::take(&mut self.scopes), std::mem::take(&mut self.named));
        let text = std::mem::replace(&mut self.text, Cow::Owned(view.query.clone()));
        let database = self.database.replace(view.database.clone());
        let merged = !view.temptable && is_merged(&query);
        let list = match &query.body {
            // ORDER BY reads an item whether or not the statement does.
            Body::Select(select) if merged && query.order_by.is_empty() => Some(&**select),
            _ => None,
        };
        let accesses = std::mem::replace(&mut self.accesses, Accesses::of_view(list));
        let locals = std::mem::take(&mut self.locals);
        let definer = match view.invoker {
            true => self.definer.clone(),
            false => self.definer.replace(Who::of_definer(&view.definer)),
        };
        // Conditions below a view with a LOCAL CHECK OPTION do not count for it.
        let wanted = Wanted {
            unfiltered: self.local_check && self.view_depth > 0 && view.check.is_none(),
            bases: changed && !view.temptable && may_be_changed(&query) && !reads_itself(&query.body),
            ..Wanted::default()
        };
        self.view_depth += 1;
        let outermost = self.view_read.is_none();
        self.view_read.get_or_insert_with(|| (shown.to_owned(), table.clone()));
        let selected = match merged {
            true => self.merged_query(&query, wanted),
            false => self.derived_query(&query, wanted),
        };
        if outermost {
            self.view_read = None;
        }
        self.view_depth -= 1;
        (self.scopes, self.named, self.text, self.database) = (scopes, named, text, database);
        (self.locals, self.definer) = (locals, definer);
        let accesses = std::mem::replace(&mut self.accesses, accesses);
        Ok((selected?, accesses))
    }

    /// A view is a derived table.
    fn view_reference(
        &mut self,
        table: &Arc<TableDef>,
        view: &View,
        shown: &str,
        sql_name: &str,
        changed: bool,
    ) -> SqlResult<Sql> {
        let (selected, accesses) =
            self.view_query(table, view, shown, changed).map_err(|error| match error.code {
                1054 | 1146 | 1305 => invalid_view(table),
                _ => error,
            })?;
        let metas = rename(selected.columns, &view.columns)?;
        self.accesses.view(table, metas.iter().map(|meta| meta.name.as_str()), accesses);
        // Whoever replaces the view makes the plan stale.
        self.use_table(table, Access::Snapshot, sql_name);
        let database = Some(table.database.clone());
        let source = Some((table.database.clone(), table.name.clone()));
        let mut reached = ScopeTable {
            database,
            source,
            depends: selected.depends,
            defined_names: selected.merged,
            ..ScopeTable::derived(shown, sql_name, &metas)
        };
        // Those of `sys` are said to have types that what they show need not have: NULL for what nobody measures.
        for (column, defined) in reached.columns.iter_mut().zip(&table.columns).filter(|_| table.id == 0) {
            if column.ty == ColumnType::Null || column.ty.storage() == defined.ty.storage() {
                (column.ty, column.nullable, column.stored_type) =
                    (defined.ty.clone(), defined.nullable, None);
            }
        }
        for (column, meta) in reached.columns.iter_mut().zip(&metas).filter(|_| table.id != 0) {
            column.origin_flags = (!meta.org_table.is_empty() && selected.merged).then_some(meta.flags);
        }
        if changed {
            reached.view = Some(table.clone());
        }
        if let Some(exposed) = selected.exposed {
            let base = |(n, table)| Base { table, key: sql!("{}.b{}", sql_name, n) };
            reached.bases = exposed.bases.into_iter().enumerate().map(base).collect();
            reached.columns.iter_mut().zip(exposed.columns).for_each(|(column, base)| column.base = base);
            reached.checked = exposed.checked;
            reached.checked.extend(view.check.map(|_| table.clone()));
        }
        self.add_table(reached)?;
        Ok(sql!("({}) AS {}", selected.sql, sql_name))
    }

    fn join(
        &mut self,
        left: &TableRef,
        right: &TableRef,
        kind: JoinKind,
        condition: &JoinCondition,
        locking: Option<&Locking>,
    ) -> SqlResult<Sql> {
        // How many tables and shown columns there are.
        let count = |binder: &Self| (binder.scope().tables.len(), binder.scope().shown.len());
        let begin = count(self);
        let left_sql = self.tables_clause(left, locking)?;
        let middle = count(self);
        // What every row is shown of comes from no other table.
        let outside = self.scope().beyond;
        if kind == JoinKind::Right {
            self.scope_mut().beyond = middle;
        }
        let uses = self.assignments.uses;
        let right_sql = self.tables_clause(right, locking)?;
        let join = self.inner_join(uses);
        self.scope_mut().beyond = outside;
        let end = count(self);
        let outer = match kind {
            JoinKind::Inner => 0..0,
            JoinKind::Left => middle.0..end.0,
            JoinKind::Right => begin.0..middle.0,
        };
        for table in &mut self.scope_mut().tables[outer] {
            table.columns.iter_mut().for_each(|c| c.nullable = true);
        }
        self.scope_mut().place = "on clause";
        let names = match condition {
            JoinCondition::Using(names) => names.clone(),
            JoinCondition::Natural => self.common_names(begin.1, middle.1),
            JoinCondition::On(_) | JoinCondition::None => Vec::new(),
        };
        let on = match (condition, kind) {
            (JoinCondition::On(expr), _) => {
                self.scope_mut().beyond = begin;
                let changed = self.changed.clone();
                self.note_changed();
                let condition = self.filter(expr)?;
                self.changed = changed;
                self.scope_mut().beyond = outside;
                sql!(" ON {}", condition)
            }
            _ if !names.is_empty() => {
                sql!(" ON {}", self.merge(&names, begin.1, middle.1, kind == JoinKind::Right)?)
            }
            (_, JoinKind::Inner) => Sql::default(),
            (_, JoinKind::Left) => Sql::text(" ON 1"),
            // What has every row is shown first.
            (_, JoinKind::Right) => {
                self.merge(&[], begin.1, middle.1, true)?;
                Sql::text(" ON 1")
            }
        };
        let group = |table: &TableRef, sql: Sql| {
            if matches!(table, TableRef::Join { .. }) { sql!("({})", sql) } else { sql }
        };
        Ok(match kind {
            JoinKind::Inner if right_sql.is_empty() => left_sql,
            JoinKind::Inner if on.is_empty() && is_inner(right) => {
                sql!("{} {} {}", left_sql, join, right_sql)
            }
            // In parentheses SQLite hides the keys of rows, which changes need. One table of one row takes the condition.
            JoinKind::Inner if matches!(right, TableRef::Join { .. }) && is_inner(right) => {
                sql!("{} {} {} JOIN (SELECT 1) AS {}{}", left_sql, join, right_sql, self.new_alias("t"), on)
            }
            JoinKind::Inner => sql!("{} {} {}{}", left_sql, join, group(right, right_sql), on),
            JoinKind::Left => sql!("{} LEFT JOIN {}{}", left_sql, group(right, right_sql), on),
            // SQLite cannot join virtual tables to the right: the sides change places.
            JoinKind::Right => sql!("{} LEFT JOIN {}{}", group(right, right_sql), group(left, left_sql), on),
        })
    }

    /// The names that columns shown from `begin` and from `middle` on have in common.
    fn common_names(&self, begin: usize, middle: usize) -> Vec<String> {
        let scope = self.scope();
        let names = |places: &[(usize, usize)]| -> Vec<String> {
            let seen =
                places.iter().filter(|(table, column)| !scope.tables[*table].columns[*column].invisible);
            seen.map(|place| scope.name_of(*place).to_owned()).collect()
        };
        let rights = names(&scope.shown[middle..]);
        let mut common: Vec<String> = Vec::new();
        for name in names(&scope.shown[begin..middle]) {
            let is = |other: &String| other.eq_ignore_ascii_case(&name);
            if rights.iter().any(is) && !common.iter().any(is) {
                common.push(name);
            }
        }
        common
    }

    /// `a.x = b.x AND …` for USING and NATURAL, of the columns shown from `begin` and from `middle` on. Of each two one
    /// is shown then: those come first, then the others of the side that has every row.
    fn merge(&mut self, names: &[String], begin: usize, middle: usize, from_right: bool) -> SqlResult<Sql> {
        let mut tests = Vec::new();
        let mut hidden = Vec::new();
        for name in names {
            let missing = || SqlError::unknown_column(name, "from clause");
            let scope = self.scope();
            let l = scope.find_shown(begin..middle, name)?.ok_or_else(missing)?;
            let r = scope.find_shown(middle..scope.shown.len(), name)?.ok_or_else(missing)?;
            let column = |(table, column): (usize, usize)| scope.tables[table].column(column);
            let (left, right) = (column(l), column(r));
            tests.push(self.compare_values(BinaryOp::Equal, &left, &right)?.sql());
            hidden.push(if from_right { l } else { r });
        }
        let scope = self.scope_mut();
        let mut second = scope.shown.split_off(middle);
        let mut first = scope.shown.split_off(begin);
        if from_right {
            std::mem::swap(&mut first, &mut second);
        }
        second.retain(|place| !hidden.contains(place));
        let is_common = |place: &(usize, usize)| {
            names.iter().any(|name| name.eq_ignore_ascii_case(scope.name_of(*place)))
        };
        let (common, others): (Vec<_>, Vec<_>) = first.into_iter().partition(is_common);
        scope.shown.extend(common.into_iter().chain(others).chain(second));
        Ok(Sql::join(tests, " AND "))
    }
}

/// A value of a row that `json_each` gives as a document.
fn value_in_row(rows: &str, place: usize) -> Sql {
    sql!("json_extract({}.value,'$[{}]')", rows, place)
}

/// Whether a view's query is read as a part of the one around it.
fn is_merged(query: &Query) -> bool {
    let groups = |item: &Item| item.expr().is_some_and(has_aggregate);
    may_be_changed(query)
        && matches!(&query.body, Body::Select(select)
            if !select.distinct && select.group_by.is_empty() && select.having.is_none() && !select.items.iter().any(groups))
}

/// Whether a view's own tables are joined by a LEFT or RIGHT JOIN.
pub(crate) fn joins_outward(body: &Body) -> bool {
    matches!(body, Body::Select(select) if !select.from.as_ref().is_none_or(is_inner))
}

/// Whether the condition of a query looks at a table of its FROM once more: then a view of it is only read.
pub(crate) fn reads_itself(body: &Body) -> bool {
    fn names<'a>(table: &'a TableRef, all: &mut Vec<&'a str>) {
        match table {
            TableRef::Table { name, .. } => all.push(&name.name),
            TableRef::Join { left, right, .. } => [left, right].into_iter().for_each(|one| names(one, all)),
            _ => {}
        }
    }
    fn tables(body: &Body) -> Vec<&str> {
        let mut all = Vec::new();
        if let Body::Select(select) = body {
            select.from.iter().for_each(|from| names(from, &mut all));
        }
        all
    }
    let Body::Select(select) = body else { return false };
    let own = tables(body);
    let reads = |query: &Query| tables(&query.body).iter().any(|name| own.contains(name));
    select.filter.as_ref().is_some_and(|filter| filter.has(|expr| expr.query().is_some_and(reads)))
}

/// Whether the query of a view may show rows as they are stored, as far as what stands around its SELECT tells.
pub(crate) fn may_be_changed(query: &Query) -> bool {
    let whole = query.with.queries.is_empty() && query.limit.is_none();
    whole && matches!(&query.body, Body::Select(select) if select.from.is_some() && !select.rollup)
}

/// Whether it has no outer join: then it does not matter which tables are joined first.
fn is_inner(table: &TableRef) -> bool {
    match table {
        TableRef::Join { left, right, kind, .. } => {
            *kind == JoinKind::Inner && is_inner(left) && is_inner(right)
        }
        _ => true,
    }
}
