//! The binder's entry point, which dispatches on the kind of statement.

use node_sql_catalog::plan::{
    AssignmentTarget, BinaryLogChange, BindParameterSource, CallStatement, Ddl, ExplainStatement,
    GetDiagnostics, InstrumentationChange, LimitOffset, Query, SetItem, SetValue, Statement,
};
use node_sql_parser::ast::{
    AccountChange, AlterAction, AlterItem, CollationSpec, Expr, ExprKind, IntoTarget, Limit, LockStatement,
    QualifiedName, Query as AstQuery, QueryBody, ReplicationRequest, RoleSelection, Select, SelectListItem,
    SetAssignment, Show, Statement as Ast, VariablePrefix,
};
use node_sql_parser::column_types::with_collation;
use node_sql_parser::identifiers::{
    check_database_name, check_identifier_length, check_name, check_table_name,
};
use node_sql_parser::parse;
use node_sql_parser::program_rules::check_trigger_row_references;
use node_sql_types::accounts::AccountName;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::{FaultRule, InjectedFault};
use node_sql_types::schema::TableName;
use node_sql_types::schema::programs::{Routine, Trigger};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

use super::binder::Binder;
use super::performance_schema::plan_system_table_truncate;
use super::scope::Scope;
use super::sql::{Sql, sql};
use crate::query::select::SelectOptions;

/// SQLite's default limit on the number of result columns.
const SQLITE_MAX_COLUMNS: usize = 2_000;

/// Builds the syntax tree of `SELECT e, e, …` with no other clauses.
fn select_without_from(items: &[SelectListItem]) -> AstQuery {
    AstQuery::from_body(QueryBody::Select(Box::new(Select { items: items.to_vec(), ..Select::default() })))
}

impl Binder<'_> {
    /// In strict mode, rejects DML with a condition such as `id = '1bad'`, even if no row is read.
    fn check_invalid_numbers(&self, planned: Statement, ignore: bool) -> SqlResult<Statement> {
        let invalid =
            self.output.invalid_number.as_ref().filter(|_| !ignore && self.ctx.session.variables.is_strict());
        invalid.map_or(Ok(planned), |text| Err(SqlError::truncated_wrong_value(text)))
    }

    /// Checks the privileges for a parsed statement and builds its plan.
    pub(crate) fn plan_statement(&mut self, statement: Ast) -> SqlResult<Statement> {
        self.authorize(&statement)?;
        let planned = self.bind_statement(statement)?;
        self.authorize_resolved(&planned)?;
        self.authorize_accesses(&planned)?;
        Ok(planned)
    }

    fn bind_statement(&mut self, statement: Ast) -> SqlResult<Statement> {
        Ok(match statement {
            Ast::Query(query) => self.bind_select_statement(*query)?,
            Ast::Insert(insert) => {
                self.bind_insert(&insert).and_then(|it| self.check_invalid_numbers(it, insert.ignore))?
            }
            Ast::Update(rows, assignments) => {
                if let Some(planned) = self.bind_setup_table_update(&rows, &assignments)? {
                    planned
                } else if let Some(planned) = self.bind_rds_configuration_update(&rows, &assignments)? {
                    planned
                } else {
                    let planned = self.bind_update(&rows, &assignments)?;
                    self.check_invalid_numbers(planned, rows.ignore)?
                }
            }
            Ast::Delete(rows, names) => {
                self.bind_delete(&rows, &names).and_then(|it| self.check_invalid_numbers(it, rows.ignore))?
            }
            Ast::Explain { format, into, statement: inner } => {
                self.output.explain_tables = Some(Vec::new());
                let query = self.bind_statement(*inner).and_then(|planned| self.query_to_explain(planned))?;
                let tables = self.output.explain_tables.take().unwrap_or_default();
                Statement::Explain(ExplainStatement { query, format, tables, into })
            }
            Ast::Set(parts) => {
                self.output.cacheable = false;
                Statement::Set(parts.into_iter().map(|p| self.bind_set_item(p)).collect::<SqlResult<_>>()?)
            }
            Ast::Show(show) => self.bind_show(show)?,
            Ast::Prepare(name, text) => Statement::Prepare { name, text: self.plan_value_query(&text)? },
            Ast::Replication(request) => Statement::Replication(match request {
                ReplicationRequest::Start => ReplicationRequest::Start,
                ReplicationRequest::Stop => ReplicationRequest::Stop,
                ReplicationRequest::Reset => ReplicationRequest::Reset,
                ReplicationRequest::Json(command) => {
                    ReplicationRequest::Json(self.plan_value_query(&command)?)
                }
            }),
            Ast::Kill { connection, id } => Statement::Kill { connection, id: self.plan_value_query(&id)? },
            Ast::PurgeLogsBefore(time) => {
                BinaryLogChange::PurgeBefore(self.plan_value_query(&time)?.into()).into_purge()
            }
            Ast::Do(select_without_from) => Statement::Do(self.plan_expression_query(&select_without_from)?),
            Ast::Event { event, create, schedule: when, definer } => {
                self.bind_event(*event, create, when, definer)?
            }
            Ast::Checksum { tables, quick } => self.bind_checksum(&tables, quick)?,
            Ast::Histograms { table, columns, buckets } => self.bind_histograms(&table, columns, buckets)?,
            Ast::TableMaintenance { operation, tables, partitions } => {
                self.bind_table_maintenance(&operation, &tables, partitions.as_deref())?
            }
            Ast::Command(command) => self.finish_command_plan((*command).into())?,
            Ast::Grant { privileges, routine, on, accounts, grant_option: option, revoke, if_exists } => {
                let grants = self.resolve_grants(privileges, routine, &on, option, revoke)?;
                self.finish_command_plan(Statement::Ddl(Ddl::Accounts(match revoke {
                    true => AccountChange::Revoke { grants, from: accounts, if_exists },
                    false => AccountChange::Grant { grants, to: accounts },
                })))?
            }
            Ast::AlterDatabase(name, collation) => {
                Statement::Ddl(self.bind_alter_database(name, &collation)?)
            }
            Ast::CreateDatabase { name, if_not_exists, collation } => {
                check_database_name(&name)?;
                let collation = collation.resolve()?.unwrap_or(self.ctx.session.variables.server_collation());
                Statement::Ddl(Ddl::CreateDatabase { name, if_not_exists, collation })
            }
            Ast::CopyDatabase { name, template, if_not_exists } => {
                Statement::Ddl(self.bind_copy_database(name, &template, if_not_exists)?)
            }
            Ast::ResetDatabase { name, template } => {
                Statement::Ddl(self.bind_reset_database(name, template)?)
            }
            Ast::CreateTable(create) => Statement::Ddl(self.bind_create_table(*create)?),
            Ast::CreateTableLike { name, like, if_not_exists, temporary } => {
                Statement::Ddl(self.bind_create_table_like(&name, &like, if_not_exists, temporary)?)
            }
            Ast::CreateView(create) => Statement::Ddl(self.bind_create_view(*create)?),
            Ast::Call(name, arguments) => {
                Statement::CallProcedure(self.bind_procedure_call(name, arguments)?)
            }
            Ast::CreateRoutine { routine, collations, if_not_exists, definer } => {
                let routine = self.bind_new_routine(routine, &collations, definer)?;
                Statement::Ddl(Ddl::CreateRoutine { routine, if_not_exists })
            }
            Ast::Diagnostics { stacked, condition, items } => {
                let condition = condition.map(|number| self.plan_value_query(&number)).transpose()?;
                let items = items.into_iter().map(|(into, item)| Ok((self.resolve_into_target(into)?, item)));
                let items = items.collect::<SqlResult<_>>()?;
                Statement::GetDiagnostics(GetDiagnostics { stacked, condition, items })
            }
            Ast::CreateTrigger { name, table, trigger, ordering: beside, if_not_exists, definer } => {
                let (table, trigger) = self.bind_new_trigger(name, &table, *trigger, definer)?;
                Statement::Ddl(Ddl::CreateTrigger { table, trigger, order: beside, if_not_exists })
            }
            Ast::AlterTable(table, items) | Ast::ChangeIndex(table, items) => {
                self.bind_alter_table_statement(&table, items)?
            }
            Ast::Restricted { statement, .. } => self.bind_statement(*statement)?,
        })
    }

    /// Replaces an empty database name by the default database.
    pub(crate) fn fill_default_database(&self, database: &mut String) -> SqlResult<()> {
        *database = self.resolve_database(Some(&**database).filter(|name_given| !name_given.is_empty()))?;
        Ok(())
    }

    /// Completes the plan of a command: fills in the session's database and account, and checks
    /// privileges.
    pub(super) fn finish_command_plan(&mut self, mut planned: Statement) -> SqlResult<Statement> {
        self.fill_session_defaults(&mut planned)?;
        self.authorize_command_plan(&planned)?;
        Ok(match &mut planned {
            Statement::Show(Show::CreateDatabase { name, .. }) => {
                *name = self.require_database(name)?.name;
                planned
            }
            Statement::Ddl(Ddl::Truncate(name)) => plan_system_table_truncate(name).unwrap_or(planned),
            Statement::Ddl(Ddl::Rename(pairs)) => {
                InstrumentationChange::from_rename(pairs).map_or(planned, Statement::Instrumentation)
            }
            _ => planned,
        })
    }

    fn fill_session_defaults(&mut self, planned: &mut Statement) -> SqlResult<()> {
        match planned {
            Statement::Locking(LockStatement::Tables(locked)) => {
                locked.iter_mut().try_for_each(|it| self.fill_default_database(&mut it.table.database))?;
            }
            Statement::Ddl(Ddl::DropTable { tables: names, .. } | Ddl::DropView { views: names, .. }) => {
                names.iter_mut().try_for_each(|name| self.fill_default_database(&mut name.database))?
            }
            Statement::Ddl(
                Ddl::AlterRoutine { database, .. }
                | Ddl::DropRoutine { database, .. }
                | Ddl::DropTrigger { database, .. }
                | Ddl::DropEvent { name: TableName { database, .. }, .. },
            )
            | Statement::InjectFault(InjectedFault::Test { database, .. })
            | Statement::Show(Show::CreateProgram { database, .. }) => {
                self.fill_default_database(database)?
            }
            Statement::InjectFault(InjectedFault::Rule(FaultRule { table: Some(name), .. }))
            | Statement::Ddl(Ddl::Truncate(name)) => self.fill_default_database(&mut name.database)?,
            Statement::Ddl(Ddl::Rename(pairs)) => {
                for name in pairs.iter_mut().flat_map(|(from, to)| [from, to]) {
                    self.fill_default_database(&mut name.database)?;
                }
            }
            Statement::Ddl(Ddl::Accounts(change)) => {
                if let AccountChange::DefaultRoles { roles: RoleSelection::Default, .. } = change {
                    return Err(SqlError::syntax("DEFAULT", 1));
                }
                // In a stored program that runs with its definer's privileges, `ALTER USER USER()` must not
                // change the definer's password.
                let session = self.ctx.session;
                let login = session.login.as_ref().filter(|_| matches!(change, AccountChange::Alter { .. }));
                self.output.cacheable = false;
                change.for_each_account(&mut |account| {
                    if *account == AccountName::default() {
                        account.clone_from(login.unwrap_or(&session.account));
                    }
                });
            }
            _ => {}
        }
        Ok(())
    }

    /// Binds a top-level SELECT, with or without INTO.
    fn bind_select_statement(&mut self, mut query: AstQuery) -> SqlResult<Statement> {
        let select_limit = self.ctx.session.variables.get_int("sql_select_limit");
        if query.limit.is_none() && select_limit < i64::MAX && self.input.is_client_statement {
            let count = Expr::synthetic(ExprKind::Int(select_limit.unsigned_abs()));
            query.limit = Some(Limit { count, offset: None });
        }
        let (page, offset) = self.extract_counted_limit(&mut query)?;
        let variables = &self.ctx.session.variables;
        let limited = variables.get_int("sql_big_selects") == 0;
        let examined_max = limited.then(|| variables.get_int("max_join_size").unsigned_abs());
        let planned = Query { page, offset, max_examined_rows: examined_max, ..self.plan_query(&query)? };
        if query.into.is_empty() {
            return Ok(Statement::Query(planned));
        }
        let is_export = matches!(query.into[..], [IntoTarget::File | IntoTarget::S3]);
        if !is_export && planned.columns.len() != query.into.len() {
            return Err(SqlError::wrong_number_of_columns_in_select());
        }
        let targets = query.into.into_iter().map(|into| self.resolve_into_target(into));
        Ok(Statement::SelectInto(planned, targets.collect::<SqlResult<_>>()?))
    }

    fn bind_alter_table_statement(
        &mut self,
        table: &QualifiedName,
        items: Vec<AlterItem>,
    ) -> SqlResult<Statement> {
        let is_system_table = self.resolve_table(table)?.id == 0;
        let changes = |action: &AlterAction| !matches!(action, AlterAction::NoOp);
        Ok(match self.bind_alter_table(table, items)? {
            // Ignore an ALTER TABLE that changes nothing in a system table, because the output of `mysqldump
            // --all-databases` runs DISABLE KEYS on system tables.
            Ddl::Alter { actions, .. } if is_system_table && !actions.iter().any(changes) => Statement::NoOp,
            ddl => Statement::Ddl(ddl),
        })
    }

    fn bind_alter_database(&self, name: Option<String>, collation: &CollationSpec) -> SqlResult<Ddl> {
        name.as_deref().map_or(Ok(()), check_database_name)?;
        let name = self.resolve_database(name.as_deref())?;
        let known = self.require_database(&name)?;
        let collation = collation.resolve()?.unwrap_or(known.collation);
        Ok(Ddl::AlterDatabase { name, collation })
    }

    fn bind_create_table_like(
        &self,
        name: &QualifiedName,
        like: &QualifiedName,
        if_not_exists: bool,
        temporary: bool,
    ) -> SqlResult<Ddl> {
        let (name, source_table) = (self.resolve_table_name(name)?, self.resolve_table(like)?);
        check_table_name(&name.table)?;
        if source_table.view.is_some() || source_table.id == 0 {
            return Err(SqlError::wrong_object_type(
                &source_table.database,
                &source_table.name,
                "BASE TABLE",
            ));
        }
        let like = source_table.table_name();
        if name == like && !if_not_exists && (temporary || source_table.temporary.is_none()) {
            return Err(SqlError::non_unique_table_alias(&like.table));
        }
        Ok(Ddl::CreateTableLike { name, like, if_not_exists, temporary })
    }

    fn bind_procedure_call(&mut self, name: QualifiedName, arguments: Vec<Expr>) -> SqlResult<CallStatement> {
        let database = self.resolve_database(name.database.as_deref())?;
        // The call itself reports a missing procedure, after the privilege check.
        let called = self.ctx.catalog.routine(&database, &name.name, false).ok().flatten();
        let mut types =
            called.iter().flat_map(|called| &called.routine.parameters).map(|parameter| &parameter.ty);
        let argument = |value: Expr| -> SqlResult<(Query, Option<AssignmentTarget>)> {
            let target = match &value.kind {
                ExprKind::UserVar(name) => Some(AssignmentTarget::User(name.clone())),
                ExprKind::Param(number) => Some(AssignmentTarget::Parameter(*number)),
                ExprKind::Column { qualifier, name } => {
                    self.find_local_variable(qualifier, name).map(|local| AssignmentTarget::Local(local.slot))
                }
                _ => None,
            };
            Ok((self.plan_assigned_value(&value, types.next().unwrap_or(&ColumnType::Null))?, target))
        };
        let arguments = arguments.into_iter().map(argument).collect::<SqlResult<_>>()?;
        self.output.cacheable = false;
        Ok(CallStatement { database, name: name.name, arguments })
    }

    /// Completes the definition of a new procedure or function, and validates its body.
    fn bind_new_routine(
        &self,
        mut routine: Box<Routine>,
        collations: &[CollationSpec],
        definer: Option<AccountName>,
    ) -> SqlResult<Box<Routine>> {
        self.fill_default_database(&mut routine.database)?;
        check_name(&routine.name, SqlError::sp_wrong_name)?;
        routine.sql_mode = self.ctx.session.variables.sql_mode().to_string();
        (routine.definer, routine.creation_context) =
            (self.resolve_definer(definer)?, self.creation_charsets(&routine.database)?);
        let default = routine.creation_context.variables.unwrap_or_default();
        let types =
            routine.parameters.iter_mut().map(|parameter| &mut parameter.ty).chain(&mut routine.returns);
        for (ty, collation) in types.zip(collations) {
            *ty = with_collation(ty.clone(), collation.resolve_or(default)?);
        }
        crate::ddl::stored_programs::compile_routine((*routine).clone(), self.engine_version())?;
        Ok(routine)
    }

    /// Completes the definition of a new trigger and validates its body. Also returns the trigger's table.
    fn bind_new_trigger(
        &self,
        name: QualifiedName,
        table: &QualifiedName,
        trigger: Trigger,
        definer: Option<AccountName>,
    ) -> SqlResult<(TableName, Box<Trigger>)> {
        let on = self.resolve_table(table)?;
        check_identifier_length(&name.name)?;
        if on.view.is_some() {
            return Err(SqlError::wrong_object_type(&on.database, &on.name, "BASE TABLE"));
        }
        if on.temporary.is_some() {
            return Err(SqlError::trg_on_view_or_temp_table(&on.name));
        }
        if name.database.as_ref().is_some_and(|database| *database != on.database) {
            return Err(SqlError::trigger_in_wrong_schema());
        }
        let sql_mode = self.ctx.session.variables.sql_mode();
        check_trigger_row_references(&trigger, sql_mode, &on.columns)?;
        let (definer, made_with) = (self.resolve_definer(definer)?, self.creation_charsets(&on.database)?);
        let trigger = Trigger {
            name: name.name,
            sql_mode: sql_mode.to_string(),
            definer,
            creation_context: made_with,
            ..trigger
        };
        crate::ddl::stored_programs::compile_trigger(&on, &trigger, self.engine_version())?;
        Ok((on.table_name(), Box::new(trigger)))
    }

    fn resolve_into_target(&self, into: IntoTarget) -> SqlResult<AssignmentTarget> {
        match into {
            IntoTarget::File => Err(SqlError::secure_file_priv_denied()),
            IntoTarget::S3 => Err(SqlError::unsupported("SELECT INTO OUTFILE S3")),
            IntoTarget::User(name) => Ok(AssignmentTarget::User(name)),
            IntoTarget::Local(qualifier, name) => match self.find_local_variable(&qualifier, &name) {
                Some(local) => Ok(AssignmentTarget::Local(local.slot)),
                None => Err(SqlError::undeclared_variable(&name)),
            },
        }
    }

    /// Returns [`Query::page`] and [`Query::offset`]. The LIMIT of a query with SQL_CALC_FOUND_ROWS is removed, so that
    /// the executor can count all rows before applying it.
    pub(crate) fn extract_counted_limit(
        &mut self,
        query: &mut AstQuery,
    ) -> SqlResult<(Option<LimitOffset>, Option<BindParameterSource>)> {
        let bind = |value: &Expr| match &value.kind {
            ExprKind::Param(number) => Ok(BindParameterSource::Parameter(*number)),
            ExprKind::Int(number) => Ok(BindParameterSource::Constant(Value::UInt(*number))),
            ExprKind::Column { qualifier, name } => self
                .find_local_variable(qualifier, name)
                .map(|local| BindParameterSource::Local(local.slot))
                .ok_or_else(|| SqlError::undeclared_variable(name)),
            _ => Err(SqlError::syntax(&self.source_text(value), 1)),
        };
        let Some(limit) = query.limit.take_if(|_| calculates_found_rows(&query.body)) else {
            let offset = query.without_parentheses().limit.as_ref().and_then(|limit| limit.offset.as_ref());
            return Ok((None, offset.map(bind).transpose()?));
        };
        let page =
            LimitOffset { count: bind(&limit.count)?, offset: limit.offset.as_ref().map(bind).transpose()? };
        self.parameters.note_limit(&limit);
        self.input.page = matches!(query.body, QueryBody::Select(_)).then_some(limit);
        Ok((Some(page), None))
    }

    pub(crate) fn plan_query(&mut self, query: &AstQuery) -> SqlResult<Query> {
        if let QueryBody::Select(select) = &query.body
            && select.items.len() > SQLITE_MAX_COLUMNS
            && *query == (AstQuery { into: query.into.clone(), ..select_without_from(&select.items) })
        {
            return self.plan_wide_select(&select.items);
        }
        if !query.into.is_empty() || self.input.assigned_type.is_some() {
            return self.plan_assigned_row(query);
        }
        let selected = self.bind_query(query, SelectOptions::default())?;
        Ok(self.finish_query(&selected.sql, selected.columns))
    }

    /// Plans an internally generated query that is written in MySQL syntax.
    pub(super) fn plan_internal_query(&mut self, sql: &str) -> SqlResult<Query> {
        match parse(sql, SqlMode::default())?.0 {
            Ast::Query(query) => self.plan_query(&query),
            _ => Err(SqlError::internal("an internally generated statement is not a query")),
        }
    }

    /// Plans a SELECT that exceeds SQLite's column limit as several queries whose results are concatenated
    /// into one row.
    fn plan_wide_select(&mut self, items: &[SelectListItem]) -> SqlResult<Query> {
        let parts =
            items.chunks(SQLITE_MAX_COLUMNS).map(|items| self.plan_query(&select_without_from(items)));
        let mut parts = parts.collect::<SqlResult<Vec<_>>>()?;
        let mut combined = parts.remove(0);
        for part in &parts {
            combined.columns.extend_from_slice(&part.columns);
            combined.tables.extend_from_slice(&part.tables);
            combined.calls_stored_functions |= part.calls_stored_functions;
        }
        Ok(Query { overflow_queries: parts, ..combined })
    }

    pub(super) fn plan_value_query(&mut self, expr: &Expr) -> SqlResult<Query> {
        self.plan_expression_query(std::slice::from_ref(expr))
    }

    /// Plans `SELECT e, e, …`.
    pub(super) fn plan_expression_query(&mut self, exprs: &[Expr]) -> SqlResult<Query> {
        self.scopes.push(Scope::new());
        let (mut list, mut columns) = (Vec::new(), Vec::new());
        for expr in exprs {
            let value = self.bind_expr(expr)?;
            list.push(value.sql());
            columns.push(ColumnMeta::expression(self.source_text(expr), value.ty));
        }
        self.scopes.pop();
        Ok(self.finish_query(&sql!("SELECT {}", Sql::join(list, ",")), columns))
    }

    fn bind_set_item(&mut self, part: SetAssignment) -> SqlResult<SetItem> {
        Ok(match part {
            SetAssignment::Names(spec, literals) => {
                if spec.charset.is_some() {
                    spec.resolve()?;
                }
                SetItem::Names { charset: spec.charset, collation: spec.collation, literals }
            }
            SetAssignment::User(name, value) => {
                // In an assignment to a user variable, an unquoted word is a column or local variable, not a
                // string.
                let word = matches!(value.kind, ExprKind::Column { .. });
                let value = if word {
                    self.bind_set_expression(value, &ColumnType::Null)
                } else {
                    self.bind_set_value(value)
                };
                SetItem::User { name, value: value? }
            }
            SetAssignment::System { scope, prefix, name, value } => {
                let (qualifier, last) = match name.split_once('.') {
                    Some((row, column)) => (vec![row.to_owned()], column),
                    None => (Vec::new(), name.as_str()),
                };
                if let Some(local) =
                    self.find_local_variable(&qualifier, last).filter(|_| prefix == VariablePrefix::None)
                {
                    let value = match value {
                        None => SetValue::Default,
                        Some(value) => self.bind_set_expression(value, &local.column.ty)?,
                    };
                    return Ok(SetItem::Local { target: AssignmentTarget::Local(local.slot), value });
                }
                let value = value.map_or(Ok(SetValue::Default), |value| self.bind_set_value(value))?;
                let is_one_shot = prefix == VariablePrefix::AtSigns
                    && matches!(&*name, "transaction_isolation" | "transaction_read_only");
                SetItem::Variable {
                    scope,
                    name,
                    value,
                    is_one_shot,
                    persists_only: prefix == VariablePrefix::PersistOnly,
                }
            }
        })
    }

    fn bind_set_expression(&mut self, value: Expr, ty: &ColumnType) -> SqlResult<SetValue> {
        Ok(SetValue::Expression(Box::new(self.plan_assigned_value(&value, ty)?)))
    }

    fn bind_set_value(&mut self, value: Expr) -> SqlResult<SetValue> {
        Ok(SetValue::Constant(match value.kind {
            ExprKind::Str(text) => Value::Text(text),
            ExprKind::Null => Value::Null,
            ExprKind::Bool(value) => Value::Int(i64::from(value)),
            ExprKind::Int(value) if i64::try_from(value).is_ok() => Value::Int(value as i64),
            ExprKind::Column { qualifier, name }
                if qualifier.is_empty() && self.find_local_variable(&[], &name).is_none() =>
            {
                Value::Text(name)
            }
            _ => return self.bind_set_expression(value, &ColumnType::Null),
        }))
    }
}

/// Returns whether the first SELECT has SQL_CALC_FOUND_ROWS.
fn calculates_found_rows(body: &QueryBody) -> bool {
    match body {
        QueryBody::Select(select) => select.calc_found_rows,
        QueryBody::Set { left, .. } => calculates_found_rows(left),
        QueryBody::Nested(query) => calculates_found_rows(&query.body),
        QueryBody::Values(_) => false,
    }
}
