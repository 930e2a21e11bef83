//! The translator's state: parameters, tables, scopes; and columns by their names.

use std::borrow::Cow;
use std::sync::Arc;

use node_sql_catalog::accounts::{Privileges, Who};
use node_sql_catalog::catalog::{DatabaseDef, TableDef};
use node_sql_catalog::plan::{
    Access, Bind, LockedTable, PARAMETERS_MAX, Query, ShownTable, TableName, TableUse,
};
use node_sql_catalog::program::Local;
use node_sql_functions::Operand;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::ZeroDates;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

use super::TranslateContext;
use super::aggregates::has_aggregate;
use super::ast::{Expr, ExprKind, Into, Name};
use super::deep::Chain;
use super::grouping::{first_of_group, has_full_groups};
use super::privileges::Accesses;
use super::scope::{AliasUse, Scope, full_name};
use super::select::Depends;
use super::sql::{Sql, quote, sql};
use super::typed::{Node, Typed};
use super::typing::{Class, class};
use super::user_variables::Assignments;
use super::windows::function_of_window;

/// A common table expression that can be named.
#[derive(Clone, Debug)]
pub(crate) struct NamedQuery {
    pub(crate) name: String,
    pub(crate) sql: String,
    pub(crate) columns: Vec<ColumnMeta>,
    pub(crate) depends: Depends,
    /// How often it has been read.
    pub(crate) read: usize,
}

/// What is changed through a view.
#[derive(Clone, Debug, Default)]
pub(crate) struct Exposed {
    /// Stored tables: their keys are the columns `b0`, `b1`, … of the view's query.
    pub(crate) bases: Vec<Arc<TableDef>>,
    /// For each column of the view, which base has it, and its ordinal there.
    pub(crate) columns: Vec<Option<(usize, usize)>>,
    /// Views below it with a CHECK OPTION.
    pub(crate) checked: Vec<Arc<TableDef>>,
}

/// The terms of GROUP BY in one of the SELECTs that ROLLUP makes.
#[derive(Clone)]
pub(crate) struct Rolled {
    /// Those that are NULL, with their SQL.
    pub(crate) gone: Vec<(Expr, Sql)>,
    pub(crate) kept: Vec<Expr>,
}

/// ON DUPLICATE KEY UPDATE: what columns and VALUES() stand for.
#[derive(Clone, Debug, Default)]
pub(crate) struct DuplicateRow {
    pub table: Arc<TableDef>,
    pub(crate) alias: Option<String>,
    pub(crate) alias_columns: Vec<String>,
    /// The columns of the statement, in order, for `alias_columns`.
    pub(crate) insert_columns: Vec<usize>,
    /// SQL of columns assigned further left.
    pub(crate) assigned: Vec<(usize, Typed)>,
    /// Columns of the SELECT that rows come from: they follow those of the new row.
    pub(crate) selected: Vec<(Expr, ColumnType)>,
}

/// Translates one statement. After an error it is not used any more.
pub(crate) struct Binder<'a> {
    pub(crate) ctx: &'a TranslateContext<'a>,
    /// What names of result columns are taken from.
    pub(crate) text: Cow<'a, str>,
    /// In a view: the default database that it was made with.
    pub(crate) database: Option<Option<String>>,
    /// Variables of the stored program that the statement is in.
    pub(crate) locals: Arc<Vec<Local>>,
    /// In a view or program: whose rights count.
    pub(crate) definer: Option<Who>,
    /// In a trigger: the table that it is on.
    pub(crate) trigger_table: Option<TableName>,
    /// What the statement uses, for [`Binder::authorize_accesses`].
    pub(crate) accesses: Accesses,
    /// Expressions that an index is on, each with the alias of its table and the name of its column.
    pub(crate) indexed: Vec<(Expr, String, String)>,
    /// It calls stored functions.
    pub(crate) calls: bool,
    /// Views within views.
    pub(crate) view_depth: usize,
    /// What of a view's own rows a LOCAL CHECK OPTION looks at: views below it have no conditions then.
    pub(crate) local_check: bool,
    pub(crate) chain: Chain,
    pub(crate) assignments: Assignments,
    pub tables: Vec<TableUse>,
    pub(crate) scopes: Vec<Scope>,
    /// What is around an expression that stands in no query.
    pub(crate) outside: Scope,
    pub(crate) named: Vec<NamedQuery>,
    /// How tables of FROM are read now.
    pub(crate) access: Access,
    pub(crate) locking: bool,
    pub(crate) cacheable: bool,
    /// See [`Translated::typed_by_parameters`].
    ///
    /// [`Translated::typed_by_parameters`]: node_sql_catalog::plan::Translated::typed_by_parameters
    pub(crate) typed_by_parameters: bool,
    pub(crate) in_aggregate: bool,
    /// The scopes whose columns were named since this was last cleared, a bit for each.
    pub(crate) reached: u64,
    /// ONLY_FULL_GROUP_BY.
    pub(crate) full_groups: bool,
    /// In a SELECT of GROUP BY … WITH ROLLUP.
    pub(crate) rolled: Option<Rolled>,
    pub(crate) duplicate: Option<DuplicateRow>,
    /// The first text that had to be a number and is none.
    pub(crate) no_number: Option<String>,
    /// In EXPLAIN: the tables so far.
    pub(crate) explains: Option<Vec<ShownTable>>,
    /// In LOAD DATA: the names that the fields of a row have.
    pub(crate) fields: Vec<Into>,
    pub(crate) changed: Vec<ChangedTable>,
    /// The outermost view that is being read, and its alias.
    pub(crate) view_read: Option<(String, Arc<TableDef>)>,
    /// Collation of literals.
    pub(crate) collation: Collation,
    /// Which of the session's locked tables the statement has used: each may be once.
    locks_used: Vec<usize>,
    /// It looks at tables to know what they are, whatever is locked.
    pub(crate) looks: bool,
    next_alias: usize,
    /// Calls of RAND(n) with a constant.
    pub(crate) random_calls: i64,
    /// Those of the expression that is being translated.
    pub(crate) operands: Vec<Operand>,
}

/// A table that the statement changes: what its subqueries must not read.
#[derive(Clone)]
pub(crate) struct ChangedTable {
    pub(crate) id: u32,
    pub(crate) alias: String,
    /// The view that it is changed through.
    pub(crate) view: Option<Arc<TableDef>>,
    pub(crate) statement: &'static str,
}

impl<'a> Binder<'a> {
    pub(crate) fn new(ctx: &'a TranslateContext<'a>, text: &'a str) -> Self {
        Self {
            ctx,
            text: Cow::Borrowed(text),
            database: None,
            locals: Arc::default(),
            definer: None,
            trigger_table: None,
            accesses: Accesses::default(),
            indexed: Vec::new(),
            calls: false,
            view_depth: 0,
            local_check: false,
            tables: Vec::new(),
            scopes: Vec::new(),
            outside: Scope::new(),
            named: Vec::new(),
            access: Access::Snapshot,
            locking: false,
            cacheable: true,
            typed_by_parameters: false,
            no_number: None,
            explains: None,
            fields: Vec::new(),
            changed: Vec::new(),
            view_read: None,
            in_aggregate: false,
            reached: 0,
            full_groups: has_full_groups(ctx.session.variables.sql_mode()),
            rolled: None,
            duplicate: None,
            collation: ctx.session.variables.connection_collation(),
            locks_used: Vec::new(),
            looks: false,
            chain: Chain::default(),
            assignments: Assignments::default(),
            next_alias: 0,
            random_calls: 0,
            operands: Vec::new(),
        }
    }

    /// The innermost query.
    pub(crate) fn scope(&self) -> &Scope {
        self.scopes.last().unwrap_or(&self.outside)
    }
    pub(crate) fn scope_mut(&mut self) -> &mut Scope {
        self.scopes.last_mut().unwrap_or(&mut self.outside)
    }

    /// Which dates that are none of the calendar the session has.
    pub(crate) fn zero_dates(&self) -> ZeroDates {
        ZeroDates::of(self.ctx.session.variables.sql_mode())
    }

    /// A new alias for SQLite.
    pub(crate) fn new_alias(&mut self, prefix: &str) -> String {
        self.next_alias += 1;
        format!("{prefix}{}", self.next_alias - 1)
    }

    /// A text that is made of literals is as good as one: MySQL reads it before there are rows.
    pub(crate) fn known(&self, value: &Typed) -> Typed {
        if !value.constant || value.is_literal() || class(&value.ty) != Class::Text {
            return value.clone();
        }
        let written = sql!("SELECT {}", value.sql()).write(usize::MAX);
        let constant = |bind| match bind {
            Bind::Constant(value) => value,
            _ => Value::Null,
        };
        let binds: Vec<Value> = written.binds.into_iter().map(constant).collect();
        let Some(known @ (Value::Text(_) | Value::Null)) = (self.ctx.constant)(&written.text, &binds) else {
            return value.clone();
        };
        let mut literal =
            Typed::literal(known.clone(), value.ty.clone()).with_coercibility(value.coercibility);
        // Functions of dates and times still read what they would have.
        if value.has_moment() {
            let (text, date, time) = (literal.sql(), value.moment(), value.time());
            literal.node = Node::Moment { text, date, time, known: Some(known) };
        }
        literal
    }

    /// Finishes a query made by this binder.
    pub(crate) fn finish(&mut self, sql: &Sql, columns: Vec<ColumnMeta>) -> Query {
        let written = sql.write(PARAMETERS_MAX);
        if let Some(text) = written.no_number {
            self.no_number.get_or_insert_with(|| text.to_string());
        }
        let (tables, locking) = (std::mem::take(&mut self.tables), self.locking);
        Query {
            sql: written.text,
            binds: written.binds,
            columns,
            tables,
            locking,
            page: None,
            calls: self.calls,
            time_limit: None,
            keyed: Vec::new(),
            examined_max: None,
            beside: Vec::new(),
        }
    }

    /// The database of a name: its own or the session's.
    ///
    /// # Errors
    ///
    /// 1046 if there is none.
    pub(crate) fn database_of(&self, said: Option<&str>) -> SqlResult<String> {
        let default = self.database.as_ref().unwrap_or(&self.ctx.session.database);
        match (said, default) {
            (Some(database), _) => Ok(canonical_database(database)),
            (None, Some(database)) => Ok(database.clone()),
            (None, None) => Err(SqlError::no_database_selected()),
        }
    }

    /// What there is of a database.
    ///
    /// # Errors
    ///
    /// 1049.
    pub(crate) fn known_database(&self, name: &str) -> SqlResult<DatabaseDef> {
        self.ctx.catalog.database(name)?.ok_or_else(|| SqlError::unknown_database(name))
    }

    /// After LOCK TABLES a statement may use what is locked, by the name that was said there.
    ///
    /// # Errors
    ///
    /// 1100 and 1099.
    pub(crate) fn use_lock(&mut self, name: &Name, alias: &str, write: bool) -> SqlResult<()> {
        let session = self.ctx.session;
        let Some(locked) = session.locked.as_ref().filter(|_| !self.ctx.nested && !self.looks) else {
            return Ok(());
        };
        let name = self.table_name(name)?;
        if matches!(&*name.database, "information_schema" | "performance_schema")
            || session.temporary.contains_key(&(name.database.clone(), name.table.clone()))
        {
            return Ok(());
        }
        // What is behind a view is locked with it.
        let behind_view = self.view_depth > 0;
        let free = |(place, it): &(usize, &LockedTable)| {
            it.table == name
                && (behind_view || it.alias.eq_ignore_ascii_case(alias) && !self.locks_used.contains(place))
        };
        let found = locked.iter().enumerate().filter(free).max_by_key(|(_, it)| behind_view && it.write);
        match found {
            None => Err(SqlError::not_locked(alias)),
            Some((_, it)) if write && !it.write => Err(SqlError::locked_for_reading(alias)),
            Some((place, _)) => {
                self.locks_used.push(place);
                Ok(())
            }
        }
    }

    /// A table whose rows the statement uses. `command` is what an account without any privilege on it is denied.
    pub(crate) fn table_for(&self, command: &str, name: &Name) -> SqlResult<Arc<TableDef>> {
        self.refuse_hidden_table(command, &self.database_of(name.database.as_deref())?, &name.name)?;
        self.table(name)
    }

    /// A table that must be there.
    pub(crate) fn table(&self, name: &Name) -> SqlResult<Arc<TableDef>> {
        let database = self.database_of(name.database.as_deref())?;
        let found = match self.view_depth {
            0 => self.ctx.catalog.table(&database, &name.name)?,
            _ => self.ctx.catalog.lasting_table(&database, &name.name)?,
        };
        if let Some(table) = found {
            return Ok(table);
        }
        self.known_database(&database)?;
        if database == "information_schema" {
            return Err(SqlError::new(
                1109,
                format!("Unknown table '{}' in information_schema", name.name.to_ascii_uppercase()),
            ));
        }
        Err(SqlError::no_such_table(&database, &name.name))
    }

    /// `"db.t" AS t0`, with the module noted.
    pub(crate) fn use_table(&mut self, table: &Arc<TableDef>, access: Access, alias: &str) -> Sql {
        let access = if table.id == 0 { Access::Snapshot } else { access };
        let table_use = TableUse { table: table.clone(), access };
        let module = table_use.module();
        if !self.tables.iter().any(|t| t.access == access && t.module() == module) {
            self.tables.push(table_use);
        }
        sql!("{} AS {}", quote(&module), alias)
    }

    /// A column by its name, innermost scope first.
    pub(crate) fn resolve(&mut self, qualifier: &[String], name: &str) -> SqlResult<Typed> {
        // A variable of a program comes before a column of its name.
        if let Some(local) = self.local(qualifier, name) {
            self.record_trigger_column(&local.name, Privileges::SELECT);
            let value = Typed::new(Sql::bound(Bind::Local(local.place)), local.column.ty.clone());
            return Ok(value.with_coercibility(Coercibility::Implicit));
        }
        if let Some(value) = self.duplicate_column(qualifier, name)? {
            return Ok(value);
        }
        for at in (0..self.scopes.len()).rev() {
            let scope = &self.scopes[at];
            let alias_use = match qualifier {
                // A subquery in the list may name what stands to its left.
                [] if at + 1 < self.scopes.len() && scope.place == "field list" => AliasUse::AfterColumns,
                [] => scope.alias_use,
                _ => AliasUse::No,
            };
            if alias_use == AliasUse::BeforeColumns
                && let Some(value) = self.resolve_alias(at, name)?
            {
                return Ok(value);
            }
            let scope = &self.scopes[at];
            if let Some(place @ (table, column)) = scope.find_column(qualifier, name)? {
                let table = &scope.tables[table];
                self.accesses.column(table.source.as_ref(), &table.columns[column].name);
                let mut value = table.column(column);
                let is_first = !self.in_aggregate && scope.arbitrary.contains(&place);
                if let (Node::Stored(_, meta), false) = (&mut value.node, table.defined_names) {
                    meta.name = name.to_owned();
                }
                self.reached |= 1 << at.min(63);
                let within = at + 1 < self.scopes.len();
                self.scopes[at].see(place, within);
                return Ok(if is_first { first_of_group(value) } else { value });
            }
            if alias_use == AliasUse::AfterColumns
                && let Some(value) = self.resolve_alias(at, name)?
            {
                return Ok(value);
            }
        }
        let place = self.scope().window_clause.unwrap_or(self.scope().place);
        let around = self.scopes.iter().rev().skip(1).filter(|scope| scope.place == "field list");
        if qualifier.is_empty()
            && around.flat_map(|scope| &scope.ahead).any(|alias| alias.eq_ignore_ascii_case(name))
        {
            let text = format!("Reference '{name}' not supported (forward reference in item list)");
            return Err(SqlError::new(1247, text));
        }
        Err(SqlError::unknown_column(full_name(qualifier, name), place))
    }

    /// A variable of the stored program: `name`, or `NEW.name` and `OLD.name` in a trigger.
    pub(crate) fn local(&self, qualifier: &[String], name: &str) -> Option<Local> {
        let is = |local: &&Local| match qualifier {
            [] => local.name.eq_ignore_ascii_case(name),
            [row] => local.name.split_once('.').is_some_and(|(of, column)| {
                of.eq_ignore_ascii_case(row) && column.eq_ignore_ascii_case(name)
            }),
            _ => false,
        };
        self.locals.iter().rev().find(is).cloned()
    }

    fn resolve_alias(&mut self, at: usize, name: &str) -> SqlResult<Option<Typed>> {
        let found = self.scopes[at].aliases.iter().find(|a| a.0.eq_ignore_ascii_case(name));
        let Some(expr) = found.map(|a| a.1.clone()) else { return Ok(None) };
        let scope = &self.scopes[at];
        let other = |(alias, other): &(String, Expr)| alias.eq_ignore_ascii_case(name) && *other != expr;
        if matches!(scope.place, "having clause" | "order clause") && scope.aliases.iter().any(other) {
            return Err(SqlError::ambiguous_column(name, scope.place));
        }
        if at + 1 < self.scopes.len() && self.scopes[at].place == "field list" && has_aggregate(&expr) {
            let text = format!("Reference '{name}' not supported (reference to group function)");
            return Err(SqlError::new(1247, text));
        }
        if self.scopes[at].place == "having clause" && function_of_window(&expr).is_some() {
            let why = "of an expression containing a window function in this context.'";
            return Err(SqlError::window_invalid_window_func_alias_use(name, why));
        }
        // It means what it meant in the list.
        let inner = self.scopes.split_off(at + 1);
        let alias_use = std::mem::replace(&mut self.scopes[at].alias_use, AliasUse::No);
        let seen = self.scopes[at].seen.len();
        let value = self.expr(&expr)?;
        self.scopes[at].seen.truncate(seen);
        self.scopes[at].alias_use = alias_use;
        self.scopes.extend(inner);
        Ok(Some(value))
    }

    /// In ON DUPLICATE KEY UPDATE: a column of the row that is there, or of the new row by its alias.
    fn duplicate_column(&mut self, qualifier: &[String], name: &str) -> SqlResult<Option<Typed>> {
        let Some(row) = &self.duplicate else { return Ok(None) };
        if !self.scope().tables.is_empty() {
            return Ok(None);
        }
        let named = Expr::of(ExprKind::Column { qualifier: qualifier.to_vec(), name: name.to_owned() });
        if let Some(place) = row.selected.iter().position(|(column, _)| *column == named) {
            let (ty, place) = (row.selected[place].1.clone(), row.table.columns.len() + place);
            let value = Typed::new(Sql::bound(Bind::New(place)), ty);
            return Ok(Some(value.with_coercibility(Coercibility::Implicit)));
        }
        let of_new = matches!((qualifier, &row.alias), ([q], Some(alias)) if q.eq_ignore_ascii_case(alias));
        if of_new || qualifier.is_empty() {
            let renamed = row.alias_columns.iter().position(|c| c.eq_ignore_ascii_case(name));
            if let Some(place) = renamed.and_then(|n| row.insert_columns.get(n).copied()) {
                return Ok(Some(self.duplicate_value(place, true)));
            }
        }
        let Some(ordinal) = row.table.column(name) else { return Ok(None) };
        if of_new {
            // It has no others than the statement names.
            let given = row.insert_columns.contains(&ordinal);
            return Ok(given.then(|| self.duplicate_value(ordinal, true)));
        }
        if qualifier.last().is_some_and(|q| *q != row.table.name) {
            return Ok(None);
        }
        Ok(Some(self.duplicate_value(ordinal, false)))
    }

    /// A column of the old or of the new row.
    pub(crate) fn duplicate_value(&mut self, ordinal: usize, new: bool) -> Typed {
        let Some(row) = &self.duplicate else { return Typed::null(ColumnType::Null) };
        self.accesses.column(self.accesses.inserted().as_ref(), &row.table.columns[ordinal].name);
        if !new && let Some((_, value)) = row.assigned.iter().rev().find(|a| a.0 == ordinal) {
            return value.clone();
        }
        let bind = if new { Bind::New(ordinal) } else { Bind::Old(ordinal) };
        Typed::new(Sql::bound(bind), row.table.columns[ordinal].ty.clone())
            .with_coercibility(Coercibility::Implicit)
    }

    /// The text of an expression as the client wrote it.
    pub(crate) fn written(&self, expr: &Expr) -> String {
        if let ExprKind::Function(call) = &expr.kind
            && call.name == "name_const"
            && let Some(Expr { kind: ExprKind::Str(name), .. }) = call.args.first()
        {
            return name.clone();
        }
        self.text.get(expr.start..expr.end).unwrap_or_default().trim().to_owned()
    }
}

/// `information_schema` in any case of letters.
pub(crate) fn canonical_database(name: &str) -> String {
    for known in ["information_schema", "performance_schema"] {
        if name.eq_ignore_ascii_case(known) {
            return known.to_owned();
        }
    }
    name.to_owned()
}
