//! Statements as a whole.

use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog::{Routine, Trigger, check_length};
use node_sql_catalog::plan::{
    AccountChange, AlterAction, Bind, Call, Ddl, Diagnostics, Explained, Lock, Measured, Page, Query,
    RoleChoice, SetItem, SetValue, Show, Statement, TableName, Target,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, Value};

use super::ast::{
    AlterItem, Body, CollationSpec, Expr, ExprKind, Into, Item, Limit, Name, Query as AstQuery, Select,
    SetPart, Statement as Ast,
};
use super::binder::Binder;
use super::columns::{check_database_name, check_name, check_table_name};
use super::lexer::LexMode;
use super::measured::forget;
use super::parser::parse;
use super::program_rules::check_trigger_rows;
use super::scope::Scope;
use super::select::Wanted;
use super::sql::{Sql, sql};

/// Most columns of a row of SQLite's, unless it was built to have more.
const COLUMNS_MAX: usize = 2_000;

/// Nothing but `SELECT e, e, …`.
fn expressions(items: &[Item]) -> AstQuery {
    AstQuery::of(Body::Select(Box::new(Select { items: items.to_vec(), ..Select::default() })))
}

impl Binder<'_> {
    /// In strict mode a statement that changes rows takes no `'1bad'` for 1.
    fn with_numbers(&self, planned: Statement, ignore: bool) -> SqlResult<Statement> {
        let refused = self.no_number.as_ref().filter(|_| !ignore && self.ctx.session.variables.strict());
        refused.map_or(Ok(planned), |text| Err(SqlError::truncated_wrong_value(text)))
    }

    /// Plans a parsed statement, if it is allowed.
    pub(crate) fn plan(&mut self, statement: Ast) -> SqlResult<Statement> {
        self.authorize(&statement)?;
        let planned = self.statement(statement)?;
        self.authorize_resolved(&planned)?;
        self.authorize_accesses(&planned)?;
        Ok(planned)
    }

    fn statement(&mut self, statement: Ast) -> SqlResult<Statement> {
        Ok(match statement {
            Ast::Query(query) => self.selected(*query)?,
            Ast::Insert(insert) => {
                self.insert(&insert).and_then(|it| self.with_numbers(it, insert.ignore))?
            }
            Ast::Update(rows, assignments) => match self.switch(&rows, &assignments)? {
                Some(measured) => measured,
                None => self.update(&rows, &assignments).and_then(|it| self.with_numbers(it, rows.ignore))?,
            },
            Ast::Delete(rows, names) => {
                self.delete(&rows, &names).and_then(|it| self.with_numbers(it, rows.ignore))?
            }
            Ast::Explain(form, inner) => {
                self.explains = Some(Vec::new());
                let query = self.statement(*inner).and_then(|planned| self.explained(planned))?;
                let tables = self.explains.take().unwrap_or_default();
                Statement::Explain(Explained { query, form, tables })
            }
            Ast::Set(parts) => {
                self.cacheable = false;
                Statement::Set(parts.into_iter().map(|p| self.set_item(p)).collect::<SqlResult<_>>()?)
            }
            Ast::Show(show) => self.show(show)?,
            Ast::Prepare(name, text) => Statement::Prepare { name, text: self.value_query(&text)? },
            Ast::Kill { connection, id } => Statement::Kill { connection, id: self.value_query(&id)? },
            Ast::Do(expressions) => Statement::Do(self.expression_query(&expressions)?),
            Ast::Event { event, create, when, definer } => self.event(*event, create, when, definer)?,
            Ast::Checksum { tables, quick } => self.checksum(&tables, quick)?,
            Ast::Histograms { table, columns, buckets } => self.histograms(&table, columns, buckets)?,
            Ast::TableMaintenance { operation, tables, partitions } => {
                self.maintenance(&operation, &tables, partitions.as_deref())?
            }
            Ast::Ready(ready) => self.ready(*ready)?,
            Ast::Grant { privileges, routine, on, accounts, option, revoke } => {
                let grants = self.grants(privileges, routine, &on, option)?;
                self.ready(Statement::Ddl(Ddl::Accounts(match revoke {
                    true => AccountChange::Revoke { grants, from: accounts },
                    false => AccountChange::Grant { grants, to: accounts },
                })))?
            }
            Ast::AlterDatabase(name, collation) => Statement::Ddl(self.alter_database(name, &collation)?),
            Ast::CreateDatabase { name, if_not_exists, collation } => {
                check_database_name(&name)?;
                let collation = collation.resolve()?.unwrap_or(self.ctx.session.variables.server_collation());
                Statement::Ddl(Ddl::CreateDatabase { name, if_not_exists, collation })
            }
            Ast::CreateTable(create) => Statement::Ddl(self.create_table(*create)?),
            Ast::CreateTableLike { name, like, if_not_exists, temporary } => {
                Statement::Ddl(self.create_table_like(&name, &like, if_not_exists, temporary)?)
            }
            Ast::CreateView(create) => Statement::Ddl(self.create_view(*create)?),
            Ast::Call(name, arguments) => Statement::Call(self.procedure_call(name, arguments)?),
            Ast::CreateRoutine { routine, if_not_exists, definer } => {
                let routine = self.new_routine(routine, definer)?;
                Statement::Ddl(Ddl::CreateRoutine { routine, if_not_exists })
            }
            Ast::Diagnostics { stacked, condition, items } => {
                let condition = condition.map(|number| self.value_query(&number)).transpose()?;
                let items = items.into_iter().map(|(into, item)| Ok((self.target(into)?, item)));
                let items = items.collect::<SqlResult<_>>()?;
                Statement::Diagnostics(Diagnostics { stacked, condition, items })
            }
            Ast::CreateTrigger { name, table, trigger, beside, if_not_exists, definer } => {
                let (table, trigger) = self.new_trigger(name, &table, *trigger, definer)?;
                Statement::Ddl(Ddl::CreateTrigger { table, trigger, beside, if_not_exists })
            }
            Ast::AlterTable(table, items) => self.altered_table(&table, items)?,
            Ast::ChangeIndex(table, item) => self.altered_table(&table, vec![item])?,
            Ast::Restricted { statement, .. } => self.statement(*statement)?,
        })
    }

    /// Gives what a statement names the database that it means.
    pub(crate) fn settle(&self, database: &mut String) -> SqlResult<()> {
        *database = self.database_of(Some(&**database).filter(|said| !said.is_empty()))?;
        Ok(())
    }

    /// What the parser planned, once it has the session's database and account where it names none, if it is allowed.
    pub(super) fn ready(&mut self, mut planned: Statement) -> SqlResult<Statement> {
        self.settle_all(&mut planned)?;
        self.authorize_ready(&planned)?;
        Ok(match &mut planned {
            Statement::Show(Show::CreateDatabase { name, .. }) => {
                *name = self.known_database(name)?.name;
                planned
            }
            Statement::Ddl(Ddl::Truncate(name)) => forget(name).unwrap_or(planned),
            Statement::Ddl(Ddl::Rename(pairs)) => {
                Measured::rotation(pairs).map_or(planned, Statement::Measured)
            }
            _ => planned,
        })
    }

    fn settle_all(&mut self, planned: &mut Statement) -> SqlResult<()> {
        match planned {
            Statement::Lock(Lock::Tables(locked)) => {
                locked.iter_mut().try_for_each(|it| self.settle(&mut it.table.database))?;
            }
            Statement::Ddl(Ddl::DropTable { tables: names, .. } | Ddl::DropView { views: names, .. }) => {
                names.iter_mut().try_for_each(|name| self.settle(&mut name.database))?
            }
            Statement::Ddl(
                Ddl::AlterRoutine { database, .. }
                | Ddl::DropRoutine { database, .. }
                | Ddl::DropTrigger { database, .. }
                | Ddl::DropEvent { name: TableName { database, .. }, .. },
            )
            | Statement::Show(Show::CreateProgram { database, .. }) => self.settle(database)?,
            Statement::Ddl(Ddl::Truncate(name)) => self.settle(&mut name.database)?,
            Statement::Ddl(Ddl::Rename(pairs)) => {
                for name in pairs.iter_mut().flat_map(|(from, to)| [from, to]) {
                    self.settle(&mut name.database)?;
                }
            }
            Statement::Ddl(Ddl::Accounts(change)) => {
                if let AccountChange::DefaultRoles { roles: RoleChoice::Default, .. } = change {
                    return Err(SqlError::syntax("DEFAULT", 1));
                }
                // In a definer's program, `ALTER USER USER()` must not change the definer's password.
                let session = self.ctx.session;
                let login = session.login.as_ref().filter(|_| matches!(change, AccountChange::Alter { .. }));
                self.cacheable = false;
                change.each_account(&mut |who| {
                    if *who == Who::default() {
                        who.clone_from(login.unwrap_or(&session.account));
                    }
                });
            }
            _ => {}
        }
        Ok(())
    }

    /// SELECT, perhaps INTO variables.
    fn selected(&mut self, mut query: AstQuery) -> SqlResult<Statement> {
        let page = self.page_of(&mut query);
        let variables = &self.ctx.session.variables;
        let limited = variables.number("sql_big_selects") == 0;
        let examined_max = limited.then(|| variables.number("max_join_size").unsigned_abs());
        let planned = Query { page, examined_max, ..self.whole_query(&query)? };
        if query.into.is_empty() {
            return Ok(Statement::Query(planned));
        }
        if query.into == [Into::File] {
            return Err(SqlError::no_server_files());
        }
        if planned.columns.len() != query.into.len() {
            return Err(SqlError::wrong_number_of_columns_in_select());
        }
        let targets = query.into.into_iter().map(|into| self.target(into));
        Ok(Statement::SelectInto(planned, targets.collect::<SqlResult<_>>()?))
    }

    fn altered_table(&mut self, table: &Name, items: Vec<AlterItem>) -> SqlResult<Statement> {
        let computed = self.table(table)?.id == 0;
        let changes = |action: &AlterAction| !matches!(action, AlterAction::Nothing);
        Ok(match self.alter_table(table, items)? {
            // Dumps of all databases say DISABLE KEYS of them.
            Ddl::Alter { actions, .. } if computed && !actions.iter().any(changes) => Statement::Nothing,
            ddl => Statement::Ddl(ddl),
        })
    }

    fn alter_database(&self, name: Option<String>, collation: &CollationSpec) -> SqlResult<Ddl> {
        name.as_deref().map_or(Ok(()), check_database_name)?;
        let name = self.database_of(name.as_deref())?;
        let known = self.known_database(&name)?;
        let collation = collation.resolve()?.unwrap_or(known.collation);
        Ok(Ddl::AlterDatabase { name, collation })
    }

    fn create_table_like(
        &self,
        name: &Name,
        like: &Name,
        if_not_exists: bool,
        temporary: bool,
    ) -> SqlResult<Ddl> {
        let (name, model) = (self.table_name(name)?, self.table(like)?);
        check_table_name(&name.table)?;
        if model.view.is_some() || model.id == 0 {
            return Err(SqlError::wrong_kind(&model.database, &model.name, "BASE TABLE"));
        }
        let like = TableName::of(&model);
        if name == like && !if_not_exists && (temporary || model.temporary.is_none()) {
            return Err(SqlError::not_unique(&like.table));
        }
        Ok(Ddl::CreateTableLike { name, like, if_not_exists, temporary })
    }

    fn procedure_call(&mut self, name: Name, arguments: Vec<Expr>) -> SqlResult<Call> {
        let database = self.database_of(name.database.as_deref())?;
        let argument = |value: Expr| -> SqlResult<(Query, Option<Target>)> {
            let target = match &value.kind {
                ExprKind::UserVar(name) => Some(Target::User(name.clone())),
                ExprKind::Param(number) => Some(Target::Parameter(*number)),
                ExprKind::Column { qualifier, name } => {
                    self.local(qualifier, name).map(|local| Target::Local(local.place))
                }
                _ => None,
            };
            Ok((self.value_query(&value)?, target))
        };
        let arguments = arguments.into_iter().map(argument).collect::<SqlResult<_>>()?;
        self.cacheable = false;
        Ok(Call { database, name: name.name, arguments })
    }

    /// A procedure or function whose body has been read once.
    fn new_routine(&self, mut routine: Box<Routine>, definer: Option<Who>) -> SqlResult<Box<Routine>> {
        self.settle(&mut routine.database)?;
        check_name(&routine.name, SqlError::sp_wrong_name)?;
        routine.sql_mode = self.ctx.session.variables.sql_mode().to_owned();
        (routine.definer, routine.made_with) =
            (self.definer_of(definer)?, self.made_with(&routine.database)?);
        super::programs::compile((*routine).clone())?;
        Ok(routine)
    }

    /// The same of a trigger, with the table that it is on.
    fn new_trigger(
        &self,
        name: Name,
        table: &Name,
        trigger: Trigger,
        definer: Option<Who>,
    ) -> SqlResult<(TableName, Box<Trigger>)> {
        let on = self.table(table)?;
        check_length(&name.name)?;
        if on.view.is_some() {
            return Err(SqlError::wrong_kind(&on.database, &on.name, "BASE TABLE"));
        }
        if on.temporary.is_some() {
            return Err(SqlError::trg_on_view_or_temp_table(&on.name));
        }
        if name.database.as_ref().is_some_and(|database| *database != on.database) {
            return Err(SqlError::trigger_elsewhere());
        }
        let sql_mode = self.ctx.session.variables.sql_mode().to_owned();
        check_trigger_rows(&trigger, &sql_mode, &on)?;
        let (definer, made_with) = (self.definer_of(definer)?, self.made_with(&on.database)?);
        let trigger = Trigger { name: name.name, sql_mode, definer, made_with, ..trigger };
        super::programs::compile_trigger(&on, &trigger)?;
        Ok((TableName::of(&on), Box::new(trigger)))
    }

    fn target(&self, into: Into) -> SqlResult<Target> {
        match into {
            Into::File => Err(SqlError::no_server_files()),
            Into::User(name) => Ok(Target::User(name)),
            Into::Local(qualifier, name) => match self.local(&qualifier, &name) {
                Some(local) => Ok(Target::Local(local.place)),
                None => Err(SqlError::undeclared(&name)),
            },
        }
    }

    /// Takes the LIMIT from a query that counts all rows, and gives one to a query without, as `sql_select_limit` says.
    fn page_of(&mut self, query: &mut AstQuery) -> Option<Page> {
        let Some(limit) = &query.limit else {
            let most = self.ctx.session.variables.number("sql_select_limit");
            if most < i64::MAX {
                let count = Expr::of(ExprKind::Int(most.unsigned_abs()));
                query.limit = Some(Limit { count, offset: None });
            }
            return None;
        };
        if !matches!(&query.body, Body::Select(select) if select.counts_all) {
            return None;
        }
        // The grammar has nothing else there.
        let bind = |value: &Expr| match value.kind {
            ExprKind::Param(number) => Bind::Parameter(number),
            ExprKind::Int(number) => Bind::Constant(Value::UInt(number)),
            _ => Bind::Constant(Value::UInt(u64::MAX)),
        };
        let page = Page { count: bind(&limit.count), offset: limit.offset.as_ref().map(bind) };
        query.limit = None;
        Some(page)
    }

    pub(crate) fn whole_query(&mut self, query: &AstQuery) -> SqlResult<Query> {
        if let Body::Select(select) = &query.body
            && select.items.len() > COLUMNS_MAX
            && *query == (AstQuery { into: query.into.clone(), ..expressions(&select.items) })
        {
            return self.side_by_side(&select.items);
        }
        let selected = self.query(query, Wanted::default())?;
        Ok(self.finish(&selected.sql, selected.columns))
    }

    /// A query that is written here, in MySQL's SQL.
    pub(super) fn own_query(&mut self, sql: &str) -> SqlResult<Query> {
        match parse(sql, LexMode::default())?.0 {
            Ast::Query(query) => self.whole_query(&query),
            _ => Err(SqlError::internal("no query")),
        }
    }

    /// A SELECT of more expressions than SQLite has columns.
    fn side_by_side(&mut self, items: &[Item]) -> SqlResult<Query> {
        let parts = items.chunks(COLUMNS_MAX).map(|items| self.whole_query(&expressions(items)));
        let mut parts = parts.collect::<SqlResult<Vec<_>>>()?;
        let mut whole = parts.remove(0);
        for part in &parts {
            whole.columns.extend_from_slice(&part.columns);
            whole.tables.extend_from_slice(&part.tables);
            whole.calls |= part.calls;
        }
        Ok(Query { beside: parts, ..whole })
    }

    pub(super) fn value_query(&mut self, expr: &Expr) -> SqlResult<Query> {
        self.expression_query(std::slice::from_ref(expr))
    }

    /// `SELECT e, e, …`.
    pub(super) fn expression_query(&mut self, expressions: &[Expr]) -> SqlResult<Query> {
        self.scopes.push(Scope::new());
        let (mut list, mut columns) = (Vec::new(), Vec::new());
        for expr in expressions {
            let value = self.expr(expr)?;
            list.push(value.sql());
            columns.push(ColumnMeta::expression(self.written(expr), value.ty));
        }
        self.scopes.pop();
        Ok(self.finish(&sql!("SELECT {}", Sql::join(list, ",")), columns))
    }

    fn set_item(&mut self, part: SetPart) -> SqlResult<SetItem> {
        Ok(match part {
            SetPart::Names(spec, literals) => {
                if spec.charset.is_some() {
                    spec.resolve()?;
                }
                SetItem::Names { charset: spec.charset, collation: spec.collation, literals }
            }
            SetPart::User(name, value) => {
                // A bare word is a column here, and there is none.
                let word = matches!(value.kind, ExprKind::Column { .. });
                let value = if word { self.local_value(value) } else { self.set_value(value) };
                SetItem::User { name, value: value? }
            }
            SetPart::System(scope, name, value) => {
                let (qualifier, last) = match name.split_once('.') {
                    Some((row, column)) => (vec![row.to_owned()], column),
                    None => (Vec::new(), name.as_str()),
                };
                if let Some(local) = self.local(&qualifier, last) {
                    let value = match value {
                        None => SetValue::Default,
                        // A bare word is a value to a system variable only.
                        Some(Expr { kind: ExprKind::Str(word), start, end })
                            if self.text.get(start..end) == Some(&word) =>
                        {
                            self.local_value(Expr { start, end, ..Expr::column(&word) })?
                        }
                        Some(value) => self.local_value(value)?,
                    };
                    return Ok(SetItem::Local { target: Target::Local(local.place), value });
                }
                let value = value.map_or(Ok(SetValue::Default), |value| self.set_value(value))?;
                SetItem::Variable { scope, name, value }
            }
        })
    }

    fn local_value(&mut self, value: Expr) -> SqlResult<SetValue> {
        Ok(SetValue::Expression(Box::new(self.value_query(&value)?)))
    }

    fn set_value(&mut self, value: Expr) -> SqlResult<SetValue> {
        Ok(SetValue::Constant(match value.kind {
            ExprKind::Str(text) => Value::Text(text),
            ExprKind::Null => Value::Null,
            ExprKind::Bool(value) => Value::Int(i64::from(value)),
            ExprKind::Int(value) if i64::try_from(value).is_ok() => Value::Int(value as i64),
            ExprKind::Column { qualifier, name } if qualifier.is_empty() => Value::Text(name),
            _ => return self.local_value(value),
        }))
    }
}
