//! What each kind of statement requires, besides the privileges on the tables, columns and functions that it uses.
//!
//! A statement is checked before its names are resolved, so that an error does not reveal what exists. The matches have no
//! wildcard arm: a new kind of statement does not compile until it is listed here.
#![deny(clippy::wildcard_enum_match_arm)]

use node_sql_catalog::accounts::{Privileges, Who};
use node_sql_catalog::plan::{
    AlterAction, Ddl, EventSpec, Handler, Lock, PartitionChange, SetItem, Show, Statement, TableName,
    Transaction,
};
use node_sql_catalog::xa::Xa;
use node_sql_types::error::{SqlError, SqlResult};

use super::variables::{SET_GLOBAL, required_to_set};
use super::{Actor, defined_name};
use crate::ast::{AlterItem, Name, ShowWhat, Statement as Ast};
use crate::binder::{Binder, canonical_database};
use crate::system_tables;

const PERFORMANCE_SCHEMA: &str = "performance_schema";
const SELECT_AND_INSERT: Privileges = Privileges::SELECT.and(Privileges::INSERT);
/// A renamed table needs these under its old name, and under its new one.
const RENAME_FROM: Privileges = Privileges::ALTER.and(Privileges::DROP);
const RENAME_TO: Privileges = Privileges::CREATE.and(Privileges::INSERT);

/// The refusal of a plan that only the binder makes, should the parser ever produce one: it would escape its checks.
fn unchecked() -> SqlResult<()> {
    Err(SqlError::internal("a statement has no privilege check"))
}

/// Whether a table of `performance_schema` has no history or totals that TRUNCATE could reset.
fn is_read_only(TableName { database, table }: &TableName) -> bool {
    let resets = table.starts_with("events_")
        || table.starts_with("status_by_")
        || table.contains("_summary_")
        || matches!(
            table.as_str(),
            "accounts" | "hosts" | "users" | "host_cache" | "prepared_statements_instances"
        );
    database == PERFORMANCE_SCHEMA && !resets
}

impl Binder<'_> {
    /// Checks a parsed statement.
    pub(crate) fn authorize(&self, statement: &Ast) -> SqlResult<()> {
        let actor = || self.actor();
        match statement {
            // These need privileges only on what they use, which `authorize_accesses` checks.
            Ast::Query(_) | Ast::Insert(_) | Ast::Update(..) | Ast::Delete(..) | Ast::Do(_) => Ok(()),
            Ast::Diagnostics { .. } => Ok(()),
            // The prepared text is checked when it is translated.
            Ast::Prepare(..) => Ok(()),
            // The session checks the connection's owner, once the id has been evaluated.
            Ast::Kill { .. } => Ok(()),
            // Only the binder can tell system variables from those of a program: see `authorize_resolved`.
            Ast::Set(_) => Ok(()),
            // See `authorize_ready`.
            Ast::Ready(_) => Ok(()),
            Ast::Grant { routine, on, .. } => self.refuse_hidden_grant(*routine, on),
            Ast::Explain(_, inner) => self.authorize(inner),
            Ast::Restricted { needs, statement } => {
                needs.iter().try_for_each(|any| actor()?.server(*any))?;
                self.authorize(statement)
            }
            Ast::Show(show) => self.authorize_show_query(&actor()?, &show.what),
            Ast::Call(name, _) => {
                let TableName { database, table: name } = self.table_name(name)?;
                actor()?.routine(Privileges::EXECUTE, &database, &name, false)
            }
            Ast::CreateDatabase { name, .. } => actor()?.database(Privileges::CREATE, name),
            Ast::AlterDatabase(name, _) => {
                actor()?.database(Privileges::ALTER, &self.database_of(name.as_deref())?)
            }
            Ast::CreateTable(create) => {
                let fills = if create.select.is_some() { Privileges::INSERT } else { Privileges::NONE };
                self.authorize_create_table(&create.name, create.temporary, fills)
            }
            Ast::CreateTableLike { name, like, temporary, .. } => {
                self.authorize_create_table(name, *temporary, Privileges::NONE)?;
                self.unless_temporary(like, |like| actor()?.some_column(Privileges::SELECT, like))
            }
            Ast::AlterTable(name, items) => {
                self.unless_temporary(name, |name| self.authorize_alter(name, items))
            }
            Ast::ChangeIndex(name, _) => {
                self.unless_temporary(name, |name| actor()?.table(Privileges::INDEX, name))
            }
            Ast::CreateView(create) => {
                let (actor, name) = (actor()?, self.table_name(&create.name)?);
                actor.table(Privileges::CREATE_VIEW, &name)?;
                if create.replace { actor.table(Privileges::DROP, &name) } else { Ok(()) }
            }
            Ast::CreateRoutine { routine, .. } => {
                let database = Some(routine.database.as_str()).filter(|said| !said.is_empty());
                actor()?.database(Privileges::CREATE_ROUTINE, &self.database_of(database)?)
            }
            Ast::CreateTrigger { table, .. } => actor()?.table(Privileges::TRIGGER, &self.table_name(table)?),
            Ast::Event { event, create, .. } => self.authorize_event(&actor()?, event, create.is_some()),
            Ast::Checksum { tables, .. } => tables.iter().try_for_each(|name| {
                self.unless_temporary(name, |name| {
                    match system_tables::is_public(&name.database, &name.table) {
                        true => Ok(()),
                        false => actor()?.some_column(Privileges::SELECT, name),
                    }
                })
            }),
            Ast::Histograms { table, .. } => {
                self.unless_temporary(table, |name| actor()?.some_column(SELECT_AND_INSERT, name))
            }
            Ast::TableMaintenance { operation, tables, .. } => tables.iter().try_for_each(|name| {
                self.unless_temporary(name, |name| match operation.as_str() {
                    "check" => actor()?.inspect(name),
                    _ => actor()?.some_column(SELECT_AND_INSERT, name),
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
                    required_to_set(*scope, name).map_or(Ok(()), |any| self.actor()?.server(any))?;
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
            let parent = TableName { database: key.parent_database.clone(), table: key.parent_table.clone() };
            self.actor()?.table(Privileges::REFERENCES, &parent)
        })
    }

    /// Checks a statement that the parser has planned, once its names have their databases.
    pub(crate) fn authorize_ready(&self, statement: &Statement) -> SqlResult<()> {
        let actor = || self.actor();
        match statement {
            Statement::Ddl(ddl) => self.authorize_ddl(&actor()?, ddl),
            Statement::Show(show) => self.authorize_show(show),
            Statement::Transaction(Transaction::Set { scope, .. }) => {
                let required = scope.and_then(|scope| required_to_set(scope, "transaction_isolation"));
                required.map_or(Ok(()), |any| actor()?.server(any))
            }
            Statement::Transaction(
                Transaction::Begin { .. }
                | Transaction::Commit { .. }
                | Transaction::Rollback { .. }
                | Transaction::Savepoint(_)
                | Transaction::RollbackTo(_)
                | Transaction::Release(_),
            ) => Ok(()),
            Statement::Fail(_) => actor()?.server(SET_GLOBAL),
            Statement::Flush { needs, .. } => needs.iter().try_for_each(|any| actor()?.server(*any)),
            Statement::Lock(Lock::Changes) => {
                actor()?.server(Privileges::RELOAD.and(Privileges::FLUSH_TABLES))
            }
            Statement::Lock(Lock::Definitions | Lock::NoDefinitions) => {
                actor()?.server(Privileges::BACKUP_ADMIN)
            }
            Statement::Lock(Lock::NoTables) => Ok(()),
            Statement::Lock(Lock::Tables(tables))
                if tables.iter().any(|it| it.table.database == PERFORMANCE_SCHEMA) =>
            {
                let actor = actor()?;
                if actor.rights.is_all() { Ok(()) } else { Err(actor.database_denied(PERFORMANCE_SCHEMA)) }
            }
            // The session checks these when it runs them: LOCK TABLES and SELECT on each table, XA_RECOVER_ADMIN, a
            // privilege in the database, and that the roles have been granted.
            Statement::Lock(Lock::Tables(_))
            | Statement::Xa(Xa::Recover { .. })
            | Statement::Use(_)
            | Statement::SetRole(_) => Ok(()),
            Statement::Xa(
                Xa::Start(..) | Xa::End { .. } | Xa::Prepare(_) | Xa::Commit { .. } | Xa::Rollback(_),
            ) => Ok(()),
            // These translate other statements, which are checked then.
            Statement::Execute { .. }
            | Statement::Program(_)
            | Statement::Handler(Handler::Open { .. } | Handler::Read(_)) => Ok(()),
            Statement::Handler(Handler::Close(_)) | Statement::Deallocate(_) | Statement::Nothing => Ok(()),
            Statement::Query(_)
            | Statement::SelectInto(..)
            | Statement::Call(_)
            | Statement::Explain(_)
            | Statement::Insert(_)
            | Statement::Update(_)
            | Statement::Delete(_)
            | Statement::Event(_)
            | Statement::Set(_)
            | Statement::Prepare { .. }
            | Statement::Do(_)
            | Statement::Kill { .. }
            | Statement::Measured(_)
            | Statement::Histograms(_)
            | Statement::Checksum(_)
            | Statement::Diagnostics(_) => unchecked(),
        }
    }

    fn authorize_ddl(&self, actor: &Actor, ddl: &Ddl) -> SqlResult<()> {
        let drop = |name: &TableName| match self.is_temporary(&name.database, &name.table) {
            true => Ok(()),
            false => actor.table(Privileges::DROP, name),
        };
        match ddl {
            Ddl::DropDatabase { name, .. } => actor.database(Privileges::DROP, name),
            Ddl::DropTable { temporary: true, .. } => Ok(()),
            Ddl::DropTable { tables, .. } => tables.iter().try_for_each(drop),
            Ddl::Truncate(name) if !actor.rights.is_all() && is_read_only(&defined_name(name)) => {
                Err(actor.table_denied("DROP", &name.table))
            }
            Ddl::Truncate(name) => drop(name),
            Ddl::DropView { views, .. } => {
                views.iter().try_for_each(|name| self.authorize_drop_view(actor, name))
            }
            Ddl::Rename(pairs) => pairs.iter().try_for_each(|(from, to)| {
                actor.table(RENAME_FROM, from)?;
                actor.table(RENAME_TO, to)
            }),
            Ddl::AlterRoutine { database, name, function, .. }
            | Ddl::DropRoutine { database, name, function, .. } => {
                actor.routine(Privileges::ALTER_ROUTINE, database, name, *function)?;
                let found = self.ctx.catalog.routine(database, name, *function)?;
                self.protect_definer(actor, found.as_ref().map(|found| found.routine.definer.as_str()))
            }
            Ddl::DropTrigger { database, name, .. } => match self.trigger(database, name)? {
                Some(table) => actor.table(Privileges::TRIGGER, &table),
                None => Ok(()),
            },
            Ddl::DropEvent { name, .. } => {
                self.authorize_event(actor, &EventSpec { name: name.clone(), ..EventSpec::default() }, false)
            }
            Ddl::Accounts(change) => self.authorize_accounts(actor, change),
            Ddl::CreateDatabase { .. }
            | Ddl::AlterDatabase { .. }
            | Ddl::CreateTable { .. }
            | Ddl::CreateTableLike { .. }
            | Ddl::CreateView { .. }
            | Ddl::CreateRoutine { .. }
            | Ddl::CreateTrigger { .. }
            | Ddl::CreateEvent { .. }
            | Ddl::AlterEvent(_)
            | Ddl::Alter { .. } => unchecked(),
        }
    }

    /// Most of these are queries of system tables, whose rows are filtered by the account's privileges.
    fn authorize_show_query(&self, actor: &Actor, what: &ShowWhat) -> SqlResult<()> {
        match what {
            ShowWhat::Tables(database, _) => actor.list_tables(&self.database_of(database.as_deref())?),
            ShowWhat::OfDatabase(database, _, _, required) => {
                let database = self.database_of(database.as_deref())?;
                actor.list_tables(&database)?;
                if database == "information_schema" { Ok(()) } else { actor.database(*required, &database) }
            }
            ShowWhat::Columns(name, _) | ShowWhat::Index(name) => {
                self.unless_temporary(name, |name| actor.inspect(name))
            }
            ShowWhat::CreateTable(name, true) => {
                actor.some_column(Privileges::SELECT.and(Privileges::SHOW_VIEW), &self.table_name(name)?)
            }
            ShowWhat::CreateTable(name, false) => self.unless_temporary(name, |name| {
                let TableName { database, table } = &defined_name(name);
                let granted = actor.rights.on_table(database, table);
                let any = if database == PERFORMANCE_SCHEMA {
                    Privileges::SELECT
                } else {
                    Privileges::of_level('t')
                };
                if !granted.has_any(any) && !system_tables::is_public(database, table) {
                    return Err(actor.table_denied("SHOW", table));
                }
                match self.ctx.catalog.table(database, table)? {
                    Some(found) if found.view.is_some() => actor.table(Privileges::SHOW_VIEW, name),
                    Some(_) | None => Ok(()),
                }
            }),
            ShowWhat::BinaryLogs => actor.server(Privileges::SUPER.and(Privileges::REPLICATION_CLIENT)),
            // See `authorize_show`.
            ShowWhat::Computed(_) => Ok(()),
            ShowWhat::Query(..) => Ok(()),
        }
    }

    fn authorize_show(&self, show: &Show) -> SqlResult<()> {
        let actor = self.actor()?;
        let other = |who: &Option<Who>| who.as_ref().is_some_and(|who| *who != actor.account);
        match show {
            Show::CreateDatabase { name, .. } if canonical_database(name) == "information_schema" => {
                actor.server(Privileges::of_level('d')).map_err(|_| actor.database_denied(name))
            }
            Show::CreateDatabase { name, .. } => actor.in_database(name),
            Show::CreateProgram { kind: "EVENT", database, .. } => {
                actor.database(Privileges::EVENT, database)
            }
            Show::CreateProgram { kind: "TRIGGER", database, name } => match self.trigger(database, name)? {
                Some(table) if actor.table(Privileges::TRIGGER, &table).is_err() => {
                    Err(SqlError::specific_access_denied_error("TRIGGER"))
                }
                Some(_) => Ok(()),
                None => Err(SqlError::no_such_trigger()),
            },
            Show::CreateProgram { kind, database, name } => {
                // The body is left out for accounts that may only see the routine.
                match self.ctx.catalog.routine(database, name, *kind == "FUNCTION")? {
                    Some(found) if actor.rights.sees_routine(&actor.account, &found.routine) => Ok(()),
                    Some(_) | None => Err(SqlError::does_not_exist(kind, name)),
                }
            }
            Show::Grants { who, .. } if other(who) => actor.table(
                Privileges::SELECT,
                &TableName { database: "mysql".to_owned(), table: "user".to_owned() },
            ),
            Show::CreateUser { who } if other(who) => actor.database(Privileges::SELECT, "mysql"),
            Show::Grants { .. } | Show::CreateUser { .. } => Ok(()),
            Show::InnodbStatus => actor.server(Privileges::PROCESS),
            Show::Empty(_, any) => actor.server(*any),
            // The session's own state, and facts about the server that are no secret.
            Show::Warnings { .. }
            | Show::WarningCount { .. }
            | Show::Profiles
            | Show::Volume
            | Show::Help(_)
            | Show::Rows { .. } => Ok(()),
            Show::CreateTable { .. } | Show::Maintenance { .. } => unchecked(),
        }
    }

    fn unless_temporary(
        &self,
        name: &Name,
        check: impl FnOnce(&TableName) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let name = self.table_name(name)?;
        if self.is_temporary(&name.database, &name.table) { Ok(()) } else { check(&name) }
    }

    fn authorize_create_table(&self, name: &Name, temporary: bool, more: Privileges) -> SqlResult<()> {
        let (actor, name) = (self.actor()?, self.table_name(name)?);
        match temporary {
            true => actor.database(Privileges::CREATE_TEMPORARY_TABLES, &name.database),
            false => actor.table(Privileges::CREATE.and(more), &name),
        }
    }

    fn authorize_alter(&self, table: &TableName, items: &[AlterItem]) -> SqlResult<()> {
        let actor = self.actor()?;
        if let [AlterItem::Action(AlterAction::Partitions(PartitionChange::Truncate(_)))] = items {
            return actor.table(Privileges::DROP, table);
        }
        actor.table(Privileges::ALTER, table)?;
        items.iter().try_for_each(|item| match item {
            AlterItem::Rename(to) => {
                actor.table(RENAME_FROM, table)?;
                actor.table(RENAME_TO, &self.table_name(to)?)
            }
            AlterItem::Action(AlterAction::Partitions(
                PartitionChange::Drop(_) | PartitionChange::Truncate(_),
            )) => actor.table(Privileges::DROP, table),
            AlterItem::AddColumn(..)
            | AlterItem::Modify(..)
            | AlterItem::AddForeignKey(_)
            | AlterItem::Options(_)
            | AlterItem::Convert(_)
            | AlterItem::OrderBy(_)
            | AlterItem::Action(_) => Ok(()),
        })
    }

    fn authorize_drop_view(&self, actor: &Actor, name: &TableName) -> SqlResult<()> {
        actor.table(Privileges::DROP, name)?;
        let found = self.ctx.catalog.lasting_table(&name.database, &name.table)?;
        self.protect_definer(
            actor,
            found.as_ref().and_then(|found| Some(found.view.as_ref()?.definer.as_str())),
        )
    }

    fn authorize_event(&self, actor: &Actor, event: &EventSpec, creates: bool) -> SqlResult<()> {
        let database =
            |name: &TableName| self.database_of(Some(name.database.as_str()).filter(|it| !it.is_empty()));
        for name in [&event.name].into_iter().chain(&event.rename) {
            actor.database(Privileges::EVENT, &database(name)?)?;
        }
        if creates {
            return Ok(());
        }
        let (events, database, name) =
            (self.ctx.catalog.events()?, database(&event.name)?, event.name.table.to_lowercase());
        let found = events.iter().find(|it| it.database == database && it.name.to_lowercase() == name);
        self.protect_definer(actor, found.map(|found| found.definer.as_str()))
    }

    /// The table of a trigger, whether or not the account may see it.
    fn trigger(&self, database: &str, name: &str) -> SqlResult<Option<TableName>> {
        let tables = self.ctx.catalog.all_tables(database)?;
        let found = tables.iter().find(|table| table.triggers.iter().any(|trigger| trigger.name == name));
        Ok(found.map(|table| TableName::of(table)))
    }
}
