//! The privileges that each kind of statement requires, in addition to those on the tables, columns and
//! functions that it uses.
//!
//! A statement is checked before its names are resolved, so that an error does not reveal which objects
//! exist. The matches have no wildcard arm, so a new kind of statement does not compile until it is listed
//! here.
#![deny(clippy::wildcard_enum_match_arm)]

use node_sql_catalog::plan::{BinaryLogChange, Ddl, SetItem, Statement};
use node_sql_parser::ast::{
    AlterAction, AlterItem, EventSpec, HandlerStatement, LockStatement, PartitionChange, QualifiedName,
    ReplicationRequest, Show, ShowBinaryLog, ShowKind, Statement as Ast, Transaction, XaStatement,
};
use node_sql_parser::identifiers::canonical_database;
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;

use super::variables::{SET_GLOBAL, can_inject_faults, privileges_required_to_set};
use super::{Principal, canonical_table_name};
use crate::binder::Binder;
use crate::system_tables;

const PERFORMANCE_SCHEMA: &str = "performance_schema";
const SELECT_AND_INSERT: Privileges = Privileges::SELECT.union(Privileges::INSERT);
/// The privileges required on a renamed table's old name. `RENAME_TO` has those for its new name.
const RENAME_FROM: Privileges = Privileges::ALTER.union(Privileges::DROP);
const RENAME_TO: Privileges = Privileges::CREATE.union(Privileges::INSERT);

/// Returns the error for a kind of plan that only the binder should build. If the parser ever built one
/// directly, the plan would bypass the binder's privilege checks.
fn missing_privilege_check_error() -> SqlResult<()> {
    Err(SqlError::internal("no privilege check is defined for this kind of statement"))
}

/// Returns whether this is a `performance_schema` table that cannot be truncated, because it has no history
/// or totals to reset.
fn is_non_truncatable_table(TableName { database, table }: &TableName) -> bool {
    let is_resettable = table.starts_with("events_")
        || table.starts_with("status_by_")
        || table.contains("_summary_")
        || matches!(
            table.as_str(),
            "accounts" | "hosts" | "users" | "host_cache" | "prepared_statements_instances"
        );
    database == PERFORMANCE_SCHEMA && !is_resettable
}

impl Binder<'_> {
    /// Checks the privileges for a parsed statement, before name resolution.
    pub(crate) fn authorize(&self, statement: &Ast) -> SqlResult<()> {
        let principal = || self.current_principal();
        match statement {
            // These statements need privileges only on the tables, columns and functions that they use, which
            // `authorize_accesses` checks.
            Ast::Query(_) | Ast::Insert(_) | Ast::Update(..) | Ast::Delete(..) | Ast::Do(_) => Ok(()),
            Ast::Diagnostics { .. } => Ok(()),
            // The statement in PREPARE is checked for privileges when that statement is translated.
            Ast::Prepare(..) => Ok(()),
            // For KILL, the session checks who owns the target connection, once the connection ID has been
            // evaluated.
            Ast::Kill { .. } => Ok(()),
            Ast::Replication(ReplicationRequest::Reset) => principal()?.require_global(Privileges::RELOAD),
            Ast::Replication(_) => {
                principal()?.require_global(Privileges::SUPER.union(Privileges::REPLICATION_SLAVE_ADMIN))
            }
            Ast::PurgeLogsBefore(_) => principal()?.require_global(BinaryLogChange::PURGE_PRIVILEGES),
            // Only the binder can tell system variables from local variables; see `authorize_resolved`.
            Ast::Set(_) => Ok(()),
            // A plan that the parser built directly is checked by `authorize_command_plan`.
            Ast::Command(_) => Ok(()),
            Ast::Grant { routine, on, .. } => self.check_grant_target_visible(*routine, on),
            Ast::Explain { statement, .. } => self.authorize(statement),
            Ast::Restricted { required: required_sets, statement } => {
                required_sets.iter().try_for_each(|any| principal()?.require_global(*any))?;
                self.authorize(statement)
            }
            Ast::Show(show) => self.authorize_show_query(&principal()?, &show.kind),
            Ast::Call(name, _) => {
                let TableName { database, table: name } = self.resolve_table_name(name)?;
                principal()?.require_on_routine(Privileges::EXECUTE, &database, &name, false)
            }
            Ast::CreateDatabase { name, .. } => principal()?.require_on_database(Privileges::CREATE, name),
            // The binder checks the privileges on the template and for its stored programs.
            Ast::CopyDatabase { name, .. } => {
                principal()?.require_on_database(Privileges::CREATE.union(Privileges::INSERT), name)
            }
            Ast::ResetDatabase { name, .. } => {
                let privileges = Privileges::DROP.union(Privileges::CREATE).union(Privileges::INSERT);
                principal()?.require_on_database(privileges, name)
            }
            Ast::AlterDatabase(name, _) => {
                principal()?.require_on_database(Privileges::ALTER, &self.resolve_database(name.as_deref())?)
            }
            Ast::CreateTable(create) => {
                let insert_privilege =
                    if create.select.is_some() { Privileges::INSERT } else { Privileges::NONE };
                self.authorize_create_table(&create.name, create.temporary, insert_privilege)
            }
            Ast::CreateTableLike { name, like, temporary, .. } => {
                self.authorize_create_table(name, *temporary, Privileges::NONE)?;
                self.authorize_unless_temporary(like, |like| {
                    principal()?.require_on_any_column(Privileges::SELECT, like)
                })
            }
            Ast::AlterTable(name, items) => {
                self.authorize_unless_temporary(name, |name| self.authorize_alter(name, items))
            }
            Ast::ChangeIndex(name, _) => self.authorize_unless_temporary(name, |name| {
                principal()?.require_on_table(Privileges::INDEX, name)
            }),
            Ast::CreateView(create) => {
                let (principal, name) = (principal()?, self.resolve_table_name(&create.name)?);
                principal.require_on_table(Privileges::CREATE_VIEW, &name)?;
                if create.replace { principal.require_on_table(Privileges::DROP, &name) } else { Ok(()) }
            }
            Ast::CreateRoutine { routine, .. } => {
                let database = Some(routine.database.as_str()).filter(|name_given| !name_given.is_empty());
                principal()?
                    .require_on_database(Privileges::CREATE_ROUTINE, &self.resolve_database(database)?)
            }
            Ast::CreateTrigger { table, .. } => {
                principal()?.require_on_table(Privileges::TRIGGER, &self.resolve_table_name(table)?)
            }
            Ast::Event { event, create, .. } => self.authorize_event(&principal()?, event, create.is_some()),
            Ast::Checksum { tables, .. } => tables.iter().try_for_each(|name| {
                self.authorize_unless_temporary(name, |name| {
                    match system_tables::is_public(&name.database, &name.table) {
                        true => Ok(()),
                        false => principal()?.require_on_any_column(Privileges::SELECT, name),
                    }
                })
            }),
            Ast::Histograms { table, .. } => self.authorize_unless_temporary(table, |name| {
                principal()?.require_on_any_column(SELECT_AND_INSERT, name)
            }),
            Ast::TableMaintenance { operation, tables, .. } => tables.iter().try_for_each(|name| {
                self.authorize_unless_temporary(name, |name| match operation.as_str() {
                    "check" => principal()?.require_inspect_table(name),
                    _ => principal()?.require_on_any_column(SELECT_AND_INSERT, name),
                })
            }),
        }
    }

    /// Checks the parts of a statement that are known only after it has been bound: variables and foreign keys.
    pub(crate) fn authorize_resolved(&self, statement: &Statement) -> SqlResult<()> {
        let mut keys = Vec::new();
        if let Statement::Set(items) = statement {
            for item in items {
                if let SetItem::Variable { scope, name, .. } = item {
                    privileges_required_to_set(*scope, name)
                        .map_or(Ok(()), |any| self.current_principal()?.require_global(any))?;
                }
            }
        } else if let Statement::Ddl(Ddl::CreateTable { table, .. }) = statement {
            keys.extend(&table.foreign_keys);
        } else if let Statement::Ddl(Ddl::Alter { actions, .. }) = statement {
            for action in actions {
                if let AlterAction::AddForeignKey(key) = action {
                    keys.push(key);
                }
            }
        }
        keys.into_iter().try_for_each(|key| {
            self.current_principal()?.require_on_table(Privileges::REFERENCES, &TableName::of_parent(key))
        })
    }

    /// Checks a plan built by the parser, after the default database has been filled in.
    pub(crate) fn authorize_command_plan(&self, statement: &Statement) -> SqlResult<()> {
        let principal = || self.current_principal();
        match statement {
            Statement::Ddl(ddl) => self.authorize_ddl(&principal()?, ddl),
            Statement::Show(show) => self.authorize_show(show),
            Statement::Transaction(Transaction::Set { scope, .. }) => {
                let required =
                    scope.and_then(|scope| privileges_required_to_set(scope, "transaction_isolation"));
                required.map_or(Ok(()), |any| principal()?.require_global(any))
            }
            Statement::Transaction(
                Transaction::Begin { .. }
                | Transaction::Commit { .. }
                | Transaction::Rollback { .. }
                | Transaction::Savepoint(_)
                | Transaction::RollbackTo(_)
                | Transaction::Release(_),
            ) => Ok(()),
            Statement::Unsupported(feature) => Err(SqlError::unsupported(*feature)),
            Statement::InjectFault(fault) => {
                let principal = principal()?;
                let owns =
                    |name| principal.privileges.on_database(name).contains(Privileges::valid_at_level('d'));
                let is_temporary = self.ctx.session.variables.is_enabled("borealis_temporary_cluster");
                if can_inject_faults(&principal.privileges) || is_temporary && fault.scope().is_some_and(owns)
                {
                    return Ok(());
                }
                principal.require_global(SET_GLOBAL)
            }
            Statement::Flush { required_privileges: required_sets, .. } => {
                required_sets.iter().try_for_each(|any| principal()?.require_global(*any))
            }
            Statement::Locking(LockStatement::GlobalRead) => {
                principal()?.require_global(Privileges::RELOAD.union(Privileges::FLUSH_TABLES))
            }
            Statement::Locking(LockStatement::InstanceForBackup | LockStatement::UnlockInstance) => {
                principal()?.require_global(Privileges::BACKUP_ADMIN)
            }
            Statement::Locking(LockStatement::UnlockTables) => Ok(()),
            Statement::Locking(LockStatement::Tables(tables))
                if tables.iter().any(|it| it.table.database == PERFORMANCE_SCHEMA) =>
            {
                let principal = principal()?;
                if principal.privileges.is_superuser() {
                    Ok(())
                } else {
                    Err(principal.database_denied_error(PERFORMANCE_SCHEMA))
                }
            }
            // The session checks the requirements of these statements when it executes them: LOCK TABLES and
            // SELECT on each locked table, XA_RECOVER_ADMIN for XA RECOVER, any privilege in the database for
            // USE, and that the roles have been granted for SET ROLE.
            Statement::Locking(LockStatement::Tables(_))
            | Statement::Xa(XaStatement::Recover { .. })
            | Statement::Use(_)
            | Statement::SetRole(_) => Ok(()),
            Statement::Xa(
                XaStatement::Start(..)
                | XaStatement::End { .. }
                | XaStatement::Prepare(_)
                | XaStatement::Commit { .. }
                | XaStatement::Rollback(_),
            ) => Ok(()),
            // These statements translate other statements, which are checked at that point.
            Statement::Execute { .. }
            | Statement::Program(_)
            | Statement::Handler(HandlerStatement::Open { .. } | HandlerStatement::Read(_)) => Ok(()),
            Statement::Handler(HandlerStatement::Close(_)) | Statement::Deallocate(_) | Statement::NoOp => {
                Ok(())
            }
            Statement::Query(_)
            | Statement::SelectInto(..)
            | Statement::CallProcedure(_)
            | Statement::Explain(_)
            | Statement::Insert(_)
            | Statement::Update(_)
            | Statement::Delete(_)
            | Statement::Event(_)
            | Statement::Set(_)
            | Statement::Prepare { .. }
            | Statement::Do(_)
            | Statement::Kill { .. }
            | Statement::Instrumentation(_)
            | Statement::SetRdsConfiguration(_)
            | Statement::Replication(_)
            | Statement::Histograms(_)
            | Statement::Checksum(_)
            | Statement::GetDiagnostics(_) => missing_privilege_check_error(),
        }
    }

    fn authorize_ddl(&self, principal: &Principal, ddl: &Ddl) -> SqlResult<()> {
        let drop = |name: &TableName| match self.is_temporary(&name.database, &name.table) {
            true => Ok(()),
            false => principal.require_on_table(Privileges::DROP, name),
        };
        match ddl {
            Ddl::DropDatabase { name, .. } => principal.require_on_database(Privileges::DROP, name),
            Ddl::DropTable { temporary: true, .. } => Ok(()),
            Ddl::DropTable { tables, .. } => tables.iter().try_for_each(drop),
            Ddl::Truncate(name)
                if !principal.privileges.is_superuser()
                    && is_non_truncatable_table(&canonical_table_name(name)) =>
            {
                Err(principal.table_denied_error("DROP", &name.table))
            }
            Ddl::Truncate(name) => drop(name),
            Ddl::DropView { views, .. } => {
                views.iter().try_for_each(|name| self.authorize_drop_view(principal, name))
            }
            Ddl::Rename(pairs) => pairs.iter().try_for_each(|(from, to)| {
                principal.require_on_table(RENAME_FROM, from)?;
                principal.require_on_table(RENAME_TO, to)
            }),
            Ddl::AlterRoutine { database, name, function, .. }
            | Ddl::DropRoutine { database, name, function, .. } => {
                principal.require_on_routine(Privileges::ALTER_ROUTINE, database, name, *function)?;
                let found = self.ctx.catalog.routine_definition(database, name, *function)?;
                self.authorize_definer_object_change(
                    principal,
                    found.as_ref().map(|found| found.definer.as_str()),
                )
            }
            Ddl::DropTrigger { database, name, .. } => match self.find_trigger_table(database, name)? {
                Some(table) => principal.require_on_table(Privileges::TRIGGER, &table),
                None => Ok(()),
            },
            Ddl::DropEvent { name, .. } => self.authorize_event(
                principal,
                &EventSpec { name: name.clone(), ..EventSpec::default() },
                false,
            ),
            Ddl::Accounts(change) => self.authorize_accounts(principal, change),
            Ddl::CreateDatabase { .. }
            | Ddl::CopyDatabase { .. }
            | Ddl::ResetDatabase { .. }
            | Ddl::AlterDatabase { .. }
            | Ddl::CreateTable { .. }
            | Ddl::CreateTableLike { .. }
            | Ddl::CreateView { .. }
            | Ddl::CreateRoutine { .. }
            | Ddl::CreateTrigger { .. }
            | Ddl::CreateEvent { .. }
            | Ddl::AlterEvent(_)
            | Ddl::Alter { .. } => missing_privilege_check_error(),
        }
    }

    /// Checks a SHOW statement. Most are queries on system tables, whose rows are filtered by the account's
    /// privileges.
    fn authorize_show_query(&self, principal: &Principal, show_kind: &ShowKind) -> SqlResult<()> {
        match show_kind {
            ShowKind::Tables(database, _) => {
                principal.require_list_tables(&self.resolve_database(database.as_deref())?)
            }
            ShowKind::DatabaseQuery(database, _, _, required) => {
                let database = self.resolve_database(database.as_deref())?;
                principal.require_list_tables(&database)?;
                if database == "information_schema" {
                    Ok(())
                } else {
                    principal.require_on_database(*required, &database)
                }
            }
            ShowKind::Columns(name, _) | ShowKind::Index(name) => {
                self.authorize_unless_temporary(name, |name| principal.require_inspect_table(name))
            }
            ShowKind::CreateTable(name, true) => principal.require_on_any_column(
                Privileges::SELECT.union(Privileges::SHOW_VIEW),
                &self.resolve_table_name(name)?,
            ),
            ShowKind::CreateTable(name, false) => self.authorize_unless_temporary(name, |name| {
                let TableName { database, table } = &canonical_table_name(name);
                let granted = principal.privileges.on_table(database, table);
                let any = if database == PERFORMANCE_SCHEMA {
                    Privileges::SELECT
                } else {
                    Privileges::valid_at_level('t')
                };
                if !granted.intersects(any) && !system_tables::is_public(database, table) {
                    return Err(principal.table_denied_error("SHOW", table));
                }
                match self.ctx.catalog.table(database, table)? {
                    Some(found) if found.view.is_some() => {
                        principal.require_on_table(Privileges::SHOW_VIEW, name)
                    }
                    Some(_) | None => Ok(()),
                }
            }),
            // The privileges for these SHOW statements are checked by `authorize_show`.
            ShowKind::Computed(_) => Ok(()),
            ShowKind::Query(..) => Ok(()),
        }
    }

    fn authorize_show(&self, show: &Show) -> SqlResult<()> {
        let principal = self.current_principal()?;
        let other = |account: &Option<AccountName>| {
            account.as_ref().is_some_and(|account| *account != principal.account)
        };
        match show {
            Show::CreateDatabase { name, .. } if canonical_database(name) == "information_schema" => {
                principal
                    .require_global(Privileges::valid_at_level('d'))
                    .map_err(|_| principal.database_denied_error(name))
            }
            Show::CreateDatabase { name, .. } => principal.require_any_in_database(name),
            Show::CreateProgram { kind: "EVENT", database, .. } => {
                principal.require_on_database(Privileges::EVENT, database)
            }
            Show::CreateProgram { kind: "TRIGGER", database, name } => {
                match self.find_trigger_table(database, name)? {
                    Some(table) if principal.require_on_table(Privileges::TRIGGER, &table).is_err() => {
                        Err(SqlError::specific_access_denied_error("TRIGGER"))
                    }
                    Some(_) => Ok(()),
                    None => Err(SqlError::no_such_trigger()),
                }
            }
            Show::CreateProgram { kind, database, name } => {
                // An account that may see the routine but not its definition gets a result without the
                // routine's body.
                match self.ctx.catalog.routine_definition(database, name, *kind == "FUNCTION")? {
                    Some(found) if principal.privileges.can_see_routine(&principal.account, &found) => Ok(()),
                    Some(_) | None => Err(SqlError::does_not_exist(kind, name)),
                }
            }
            Show::Grants { account, .. } if other(account) => principal.require_on_table(
                Privileges::SELECT,
                &TableName { database: "mysql".to_owned(), table: "user".to_owned() },
            ),
            Show::CreateUser { account } if other(account) => {
                principal.require_on_database(Privileges::SELECT, "mysql")
            }
            Show::Grants { .. } | Show::CreateUser { .. } => Ok(()),
            Show::InnodbStatus => principal.require_global(Privileges::PROCESS),
            Show::BinaryLog(ShowBinaryLog::Events { .. }) => {
                principal.require_global(Privileges::REPLICATION_SLAVE)
            }
            Show::BinaryLog(_) | Show::ReplicaStatus(_) => {
                principal.require_global(Privileges::SUPER.union(Privileges::REPLICATION_CLIENT))
            }
            Show::Empty(_, any) => principal.require_global(*any),
            // These SHOW statements need no privilege, because they show only the session's own state or
            // public information about the server.
            Show::Warnings { .. }
            | Show::WarningCount { .. }
            | Show::Profiles
            | Show::Volume
            | Show::Help(_)
            | Show::Rows { .. } => Ok(()),
            Show::CreateTable { .. } | Show::Maintenance { .. } => missing_privilege_check_error(),
        }
    }

    fn authorize_unless_temporary(
        &self,
        name: &QualifiedName,
        check: impl FnOnce(&TableName) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let name = self.resolve_table_name(name)?;
        if self.is_temporary(&name.database, &name.table) { Ok(()) } else { check(&name) }
    }

    fn authorize_create_table(
        &self,
        name: &QualifiedName,
        temporary: bool,
        additional: Privileges,
    ) -> SqlResult<()> {
        let (principal, name) = (self.current_principal()?, self.resolve_table_name(name)?);
        match temporary {
            true => principal.require_on_database(Privileges::CREATE_TEMPORARY_TABLES, &name.database),
            false => principal.require_on_table(Privileges::CREATE.union(additional), &name),
        }
    }

    fn authorize_alter(&self, table: &TableName, items: &[AlterItem]) -> SqlResult<()> {
        let principal = self.current_principal()?;
        if let [AlterItem::Action(AlterAction::Partitions(PartitionChange::Truncate(_)))] = items {
            return principal.require_on_table(Privileges::DROP, table);
        }
        principal.require_on_table(Privileges::ALTER, table)?;
        items.iter().try_for_each(|item| match item {
            AlterItem::Rename(to) => {
                principal.require_on_table(RENAME_FROM, table)?;
                principal.require_on_table(RENAME_TO, &self.resolve_table_name(to)?)
            }
            AlterItem::Action(AlterAction::Partitions(
                PartitionChange::Drop(_) | PartitionChange::Truncate(_),
            )) => principal.require_on_table(Privileges::DROP, table),
            AlterItem::Action(AlterAction::Partitions(PartitionChange::Exchange {
                table: other, ..
            })) => {
                let required = RENAME_FROM.union(RENAME_TO);
                principal.require_on_table(required, table)?;
                principal.require_on_table(required, &self.resolve_exchanged_table(other)?)
            }
            AlterItem::AddColumn(..)
            | AlterItem::Modify(..)
            | AlterItem::AddForeignKey(_)
            | AlterItem::Options(_)
            | AlterItem::Convert(_)
            | AlterItem::OrderBy(_)
            | AlterItem::SetDefault(..)
            | AlterItem::Action(_) => Ok(()),
        })
    }

    fn authorize_drop_view(&self, principal: &Principal, name: &TableName) -> SqlResult<()> {
        principal.require_on_table(Privileges::DROP, name)?;
        let found = self.ctx.catalog.permanent_table(&name.database, &name.table)?;
        self.authorize_definer_object_change(
            principal,
            found.as_ref().and_then(|found| Some(found.view.as_ref()?.definer.as_str())),
        )
    }

    fn authorize_event(&self, principal: &Principal, event: &EventSpec, creates: bool) -> SqlResult<()> {
        let database = |name: &TableName| {
            self.resolve_database(Some(name.database.as_str()).filter(|it| !it.is_empty()))
        };
        for name in [&event.name].into_iter().chain(&event.rename) {
            principal.require_on_database(Privileges::EVENT, &database(name)?)?;
        }
        if creates {
            return Ok(());
        }
        let (events, database, name) =
            (self.ctx.catalog.events()?, database(&event.name)?, event.name.table.to_lowercase());
        let found = events.iter().find(|it| it.database == database && it.name.to_lowercase() == name);
        self.authorize_definer_object_change(principal, found.map(|found| found.definer.as_str()))
    }

    /// Returns the table of a trigger, whether or not the account may see it.
    fn find_trigger_table(&self, database: &str, name: &str) -> SqlResult<Option<TableName>> {
        let tables = self.ctx.catalog.all_tables(database)?;
        let found = tables.iter().find(|table| table.triggers.iter().any(|trigger| trigger.name == name));
        Ok(found.map(|table| table.table_name()))
    }
}
