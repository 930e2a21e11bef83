//! Whether a statement is allowed: known once it is translated, so that a plan that is kept costs no look at grants.
//! (GRANT and REVOKE change the catalog, for which no older plan holds.)

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node_sql_definitions::accounts::{Account, Grant, Level, Privileges, Rights, Who};
use node_sql_definitions::catalog::{TableDef, View};
use node_sql_definitions::plan::{
    AccountChange, AccountSpec, AlterAction, Ddl, Insert, InsertKind, Lock, Measured, Scope, SetItem, Show,
    Statement, TableName, Through,
};
use node_sql_values::error::{SqlError, SqlResult};

use super::ast::Name;
use super::binder::Binder;

type Names = (String, String);

/// What a statement reads.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    /// Tables and views, with the columns that are looked at.
    tables: BTreeMap<Names, BTreeSet<String>>,
    /// Functions that are called.
    functions: BTreeSet<Names>,
}

impl Reads {
    /// Computed tables are everybody's, but for those of `mysql`; temporary ones are the session's own.
    pub(crate) fn table(&mut self, table: &TableDef) {
        let free = table.temporary.is_some() || (table.id == 0 && table.database != "mysql");
        if !free {
            self.tables.entry((table.database.clone(), table.name.clone())).or_default();
        }
    }
    pub(crate) fn column(&mut self, table: Option<&Names>, column: &str) {
        if let Some(columns) = table.and_then(|table| self.tables.get_mut(table))
            && !columns.contains(column)
        {
            columns.insert(column.to_owned());
        }
    }
    pub(crate) fn function(&mut self, database: &str, name: &str) {
        self.functions.insert((database.to_owned(), name.to_owned()));
    }
}

/// Who a statement is carried out for.
pub(crate) struct Actor {
    rights: Arc<Rights>,
    /// `'bob'@'localhost'`.
    name: String,
}

impl Actor {
    pub(crate) fn sees_table(&self, database: &str, table: &str) -> bool {
        self.rights.is_all() || self.rights.sees_table(database, table)
    }
    pub(crate) fn table_denied(&self, command: &str, table: &str) -> SqlError {
        SqlError::command_denied(command, &self.name, table)
    }
    fn database_denied(&self, database: &str) -> SqlError {
        SqlError::database_denied(&self.name, database)
    }
    /// For the whole server, any one of these.
    fn server(&self, any: Privileges) -> SqlResult<()> {
        if self.rights.on_server().has_any(any) {
            return Ok(());
        }
        let names: Vec<&str> = any.names().collect();
        Err(SqlError::specific_access_denied_error(names.join(" or ")))
    }
    fn database(&self, privilege: Privileges, database: &str) -> SqlResult<()> {
        let allowed = self.rights.on_database(database).has(privilege);
        if allowed { Ok(()) } else { Err(self.database_denied(database)) }
    }
    fn table(&self, privilege: Privileges, database: &str, table: &str) -> SqlResult<()> {
        if self.rights.on_table(database, table).has(privilege) {
            return Ok(());
        }
        let command = privilege.names().next().unwrap_or("GRANT");
        Err(self.table_denied(command, table))
    }
    fn named(&self, privilege: Privileges, name: &TableName) -> SqlResult<()> {
        self.table(privilege, &name.database, &name.table)
    }
    /// A change of these columns of a table.
    fn changes(&self, privilege: Privileges, table: &TableDef, ordinals: &[usize]) -> SqlResult<()> {
        let columns = ordinals.iter().map(|ordinal| table.columns[*ordinal].name.as_str());
        self.columns(privilege, &table.database, &table.name, columns)
    }
    /// ALTER TABLE: who may make indexes may do so here.
    fn alter(&self, table: &TableName, actions: &[AlterAction]) -> SqlResult<()> {
        let of_index =
            |action: &AlterAction| matches!(action, AlterAction::AddIndex(_) | AlterAction::DropIndex { .. });
        let enough = self.rights.on_table(&table.database, &table.table).has(Privileges::INDEX);
        if !(enough && actions.iter().all(of_index)) {
            self.named(Privileges::ALTER, table)?;
        }
        actions.iter().try_for_each(|action| match action {
            AlterAction::AddForeignKey(key) => {
                self.table(Privileges::REFERENCES, &key.parent_database, &key.parent_table)
            }
            AlterAction::RenameTable(to) => self.named(Privileges::CREATE, to),
            _ => Ok(()),
        })
    }
    fn columns<'n>(
        &self,
        privilege: Privileges,
        database: &str,
        table: &str,
        mut columns: impl Iterator<Item = &'n str>,
    ) -> SqlResult<()> {
        let command = privilege.names().next().unwrap_or_default();
        if !self.rights.on_some_column(database, table).has(privilege) {
            return Err(self.table_denied(command, table));
        }
        let denied = columns.find(|column| !self.rights.on_column(database, table, column).has(privilege));
        denied.map_or(Ok(()), |column| {
            Err(SqlError::columnaccess_denied_error(command, &self.name, column, table))
        })
    }
    fn routine(&self, privilege: Privileges, database: &str, name: &str, function: bool) -> SqlResult<()> {
        if self.rights.on_routine(database, name, function).has(privilege) {
            return Ok(());
        }
        let command = if privilege == Privileges::EXECUTE { "execute" } else { "alter routine" };
        Err(SqlError::procaccess_denied_error(command, &self.name, database, name))
    }
    /// Whether it may pass these on.
    fn grant(&self, Grant { on, privileges }: &Grant) -> SqlResult<()> {
        let wanted = privileges.and(Privileges::GRANT);
        let has = match on {
            Level::Server => self.rights.on_server(),
            Level::Database(database) => self.rights.on_database(database),
            Level::Table(database, table) => self.rights.on_table(database, table),
            Level::Column(database, table, column) => self.rights.on_column(database, table, column),
            Level::Routine(database, name, function) => self.rights.on_routine(database, name, *function),
        };
        match on {
            _ if has.has(wanted) => Ok(()),
            Level::Server => Err(SqlError::access_denied_error(&self.name)),
            Level::Database(database) => Err(self.database_denied(database)),
            Level::Table(_, table) | Level::Column(_, table, _) => Err(self.table_denied("GRANT", table)),
            Level::Routine(database, name, function) => self.routine(wanted, database, name, *function),
        }
    }
}

impl Binder<'_> {
    /// Who the statement is for: the session, or the definer of what it is in.
    pub(crate) fn actor(&self) -> SqlResult<Actor> {
        let session = self.ctx.session;
        let Some(definer) = &self.definer else {
            let rights = self.ctx.catalog.rights(&session.account, &session.roles)?;
            return Ok(Actor { rights, name: session.who() });
        };
        let accounts = self.ctx.catalog.accounts()?;
        let Some(Account { default_roles, .. }) = accounts.get(definer) else {
            return Err(SqlError::unknown_definer(definer.grantee()));
        };
        Ok(Actor { rights: self.ctx.catalog.rights(definer, default_roles)?, name: definer.grantee() })
    }

    /// An error unless the tables and functions may be read; of those that are `changed`, only columns count.
    pub(crate) fn authorize_reads(&self, reads: &Reads, changed: &[&TableDef]) -> SqlResult<()> {
        if reads.tables.is_empty() && reads.functions.is_empty() {
            return Ok(());
        }
        let actor = self.actor()?;
        if actor.rights.is_all() {
            return Ok(());
        }
        for ((database, table), columns) in &reads.tables {
            let is_changed = changed.iter().any(|it| it.database == *database && it.name == *table);
            if !is_changed || !columns.is_empty() {
                actor.columns(Privileges::SELECT, database, table, columns.iter().map(String::as_str))?;
            }
        }
        for (database, name) in &reads.functions {
            actor.routine(Privileges::EXECUTE, database, name, true)?;
        }
        Ok(())
    }

    /// An error unless the statement is allowed.
    pub(crate) fn authorize(&self, statement: &Statement) -> SqlResult<()> {
        let changed: Vec<&TableDef> = match statement {
            Statement::Update(update) => update.targets.iter().map(|target| &*target.table).collect(),
            Statement::Delete(delete) => delete.targets.iter().map(|target| &*target.table).collect(),
            _ => Vec::new(),
        };
        self.authorize_reads(&self.reads, &changed)?;
        let asks = match statement {
            Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Call(_) => true,
            Statement::Ddl(_) | Statement::Fail(_) | Statement::Lock(_) | Statement::Flush { .. } => true,
            Statement::Event(_) | Statement::Measured(_) => true,
            Statement::Show(show) => {
                matches!(show, Show::CreateTable { .. } | Show::Grants { who: Some(_), .. })
            }
            Statement::Set(items) => {
                items.iter().any(|item| matches!(item, SetItem::Variable { scope: Scope::Global, .. }))
            }
            _ => false,
        };
        if !asks {
            return Ok(());
        }
        let actor = self.actor()?;
        if actor.rights.is_all() {
            return Ok(());
        }
        let temporary = |table: &TableDef| table.temporary.is_some();
        match statement {
            Statement::Insert(Insert { through: Some(Through { view, .. }), .. }) => {
                actor.named(Privileges::INSERT, view)
            }
            Statement::Insert(Insert { table, kind, columns, on_duplicate, .. }) if !temporary(table) => {
                actor.changes(Privileges::INSERT, table, columns)?;
                if *kind == InsertKind::Replace {
                    actor.table(Privileges::DELETE, &table.database, &table.name)?;
                }
                on_duplicate.iter().try_for_each(|it| actor.changes(Privileges::UPDATE, table, &it.columns))
            }
            Statement::Update(update) => update.targets.iter().try_for_each(|it| match &it.through {
                _ if temporary(&it.table) => Ok(()),
                Some(Through { view, .. }) => actor.named(Privileges::UPDATE, view),
                None => {
                    let ordinals: Vec<usize> = it.assignments.iter().map(|(ordinal, _)| *ordinal).collect();
                    actor.changes(Privileges::UPDATE, &it.table, &ordinals)
                }
            }),
            Statement::Delete(delete) => delete.targets.iter().try_for_each(|it| match &it.through {
                _ if temporary(&it.table) => Ok(()),
                Some(Through { view, .. }) => actor.named(Privileges::DELETE, view),
                None => actor.table(Privileges::DELETE, &it.table.database, &it.table.name),
            }),
            Statement::Call(call) => actor.routine(Privileges::EXECUTE, &call.database, &call.name, false),
            Statement::Set(_) | Statement::Fail(_) => {
                actor.server(Privileges::SUPER.and(Privileges::SYSTEM_VARIABLES_ADMIN))
            }
            Statement::Show(Show::CreateTable { database, table, .. })
                if !actor.sees_table(database, table) =>
            {
                Err(actor.table_denied("SHOW", table))
            }
            Statement::Show(Show::Grants { who: Some(who), .. }) if *who != self.ctx.session.account => {
                actor.database(Privileges::SELECT, "mysql")
            }
            Statement::Ddl(ddl) => self.ddl_allowed(&actor, ddl),
            Statement::Event(change) => {
                let event = &change.event;
                actor.database(Privileges::EVENT, &event.name.database)?;
                event.rename.iter().try_for_each(|to| actor.database(Privileges::EVENT, &to.database))
            }
            Statement::Measured(Measured::Set { table, .. }) => {
                actor.table(Privileges::UPDATE, "performance_schema", table)
            }
            Statement::Measured(Measured::Forget { database, table }) => {
                actor.table(Privileges::DROP, database, table)
            }
            Statement::Measured(Measured::Rotate { log }) => actor.table(Privileges::DROP, "mysql", log),
            Statement::Lock(Lock::Changes) => actor.server(Privileges::RELOAD.and(Privileges::FLUSH_TABLES)),
            Statement::Lock(Lock::Definitions | Lock::NoDefinitions) => {
                actor.server(Privileges::BACKUP_ADMIN)
            }
            Statement::Flush { needs, .. } if *needs != Privileges::NONE => actor.server(*needs),
            _ => Ok(()),
        }
    }

    fn ddl_allowed(&self, actor: &Actor, ddl: &Ddl) -> SqlResult<()> {
        let own = |name: &TableName| {
            self.ctx.session.temporary.contains_key(&(name.database.clone(), name.table.clone()))
        };
        match ddl {
            Ddl::CreateDatabase { name, .. } => actor.database(Privileges::CREATE, name),
            Ddl::AlterDatabase { name, .. } => actor.database(Privileges::ALTER, name),
            Ddl::DropDatabase { name, .. } => actor.database(Privileges::DROP, name),
            Ddl::CreateTable { table, temporary: true, .. } => {
                actor.database(Privileges::CREATE_TEMPORARY_TABLES, &table.database)
            }
            Ddl::CreateTable { table, select, .. } => {
                actor.table(Privileges::CREATE, &table.database, &table.name)?;
                if select.is_some() {
                    actor.table(Privileges::INSERT, &table.database, &table.name)?;
                }
                table.foreign_keys.iter().try_for_each(|key| {
                    actor.table(Privileges::REFERENCES, &key.parent_database, &key.parent_table)
                })
            }
            Ddl::CreateTableLike { name, like, temporary, .. } => {
                if !own(like) {
                    actor.named(Privileges::SELECT, like)?;
                }
                match temporary {
                    true => actor.database(Privileges::CREATE_TEMPORARY_TABLES, &name.database),
                    false => actor.named(Privileges::CREATE, name),
                }
            }
            Ddl::DropTable { tables, temporary, .. } => {
                let mut tables = tables.iter().filter(|name| !temporary && !own(name));
                tables.try_for_each(|name| actor.named(Privileges::DROP, name))
            }
            Ddl::DropView { views, .. } => {
                views.iter().try_for_each(|name| actor.named(Privileges::DROP, name))
            }
            Ddl::CreateView { view, replace } => {
                actor.table(Privileges::CREATE_VIEW, &view.database, &view.name)?;
                if *replace { actor.table(Privileges::DROP, &view.database, &view.name) } else { Ok(()) }
            }
            Ddl::CreateRoutine { routine, .. } => {
                actor.database(Privileges::CREATE_ROUTINE, &routine.database)
            }
            Ddl::AlterRoutine { database, name, function, .. }
            | Ddl::DropRoutine { database, name, function, .. } => {
                actor.routine(Privileges::ALTER_ROUTINE, database, name, *function)
            }
            // CREATE and ALTER ask when they are translated.
            Ddl::CreateEvent { .. } | Ddl::AlterEvent(_) => Ok(()),
            Ddl::DropEvent { name, .. } => actor.database(Privileges::EVENT, &name.database),
            Ddl::CreateTrigger { table, .. } => actor.named(Privileges::TRIGGER, table),
            Ddl::DropTrigger { database, .. } => actor.database(Privileges::TRIGGER, database),
            Ddl::Truncate(table) | Ddl::Alter { table, .. } if own(table) => Ok(()),
            Ddl::Truncate(name) => actor.named(Privileges::DROP, name),
            Ddl::Rename(pairs) => pairs.iter().try_for_each(|(from, to)| {
                actor.named(Privileges::ALTER, from)?;
                actor.named(Privileges::DROP, from)?;
                actor.named(Privileges::CREATE, to)?;
                actor.named(Privileges::INSERT, to)
            }),
            Ddl::Alter { table, actions } => actor.alter(table, actions),
            Ddl::Accounts(change) => self.accounts_allowed(actor, change),
        }
    }

    fn accounts_allowed(&self, actor: &Actor, change: &AccountChange) -> SqlResult<()> {
        let own = |who: &Who| *who == self.ctx.session.account;
        let roles = Privileges::CREATE_USER.and(Privileges::CREATE_ROLE);
        // Everybody may change the own password, and nothing else.
        let own_password = |account: &AccountSpec| {
            let AccountSpec { who, credential, replaces, .. } = account.clone();
            own(&who) && *account == AccountSpec { who, credential, replaces, ..AccountSpec::default() }
        };
        match change {
            AccountChange::Create { role: true, .. } => actor.server(roles),
            AccountChange::Drop { role: true, .. } => {
                actor.server(Privileges::CREATE_USER.and(Privileges::DROP_ROLE))
            }
            AccountChange::Alter { accounts, .. } if accounts.iter().all(own_password) => Ok(()),
            AccountChange::DefaultRoles { to, .. } if to.iter().all(own) => Ok(()),
            AccountChange::Grant { grants, .. } | AccountChange::Revoke { grants, .. } => {
                grants.iter().try_for_each(|grant| actor.grant(grant))
            }
            AccountChange::GrantRoles { roles, .. } | AccountChange::RevokeRoles { roles, .. } => {
                let accounts = self.ctx.catalog.accounts()?;
                let account = accounts.get(&self.ctx.session.account);
                let admin = |role: &Who| account.is_some_and(|it| it.roles.contains(&(role.clone(), true)));
                if roles.iter().all(admin) {
                    return Ok(());
                }
                actor.server(Privileges::SUPER.and(Privileges::ROLE_ADMIN))
            }
            AccountChange::Create { .. }
            | AccountChange::Alter { .. }
            | AccountChange::Drop { .. }
            | AccountChange::Rename(_)
            | AccountChange::RevokeAll(_)
            | AccountChange::DefaultRoles { .. } => actor.server(Privileges::CREATE_USER),
        }
    }

    /// Whoever defines a view must be allowed to change what is changed through it.
    pub(crate) fn definer_may_change(&mut self, view: &View, table: &TableDef) -> SqlResult<()> {
        if view.invoker {
            return Ok(());
        }
        let outer = self.definer.replace(Who::of_definer(&view.definer));
        let actor = self.actor();
        self.definer = outer;
        let changes = Privileges::INSERT.and(Privileges::UPDATE).and(Privileges::DELETE);
        let actor = actor?;
        if actor.rights.is_all() || actor.rights.on_table(&table.database, &table.name).has_any(changes) {
            return Ok(());
        }
        Err(actor.table_denied("UPDATE", &table.name))
    }

    /// `user@host` of whoever defines a view or program: another one only for those who may.
    pub(crate) fn definer_of(&self, given: Option<Who>) -> SqlResult<String> {
        let own = &self.ctx.session.account;
        if let Some(given) = given.filter(|given| given != own) {
            self.actor()?.server(Privileges::SUPER.and(Privileges::SET_USER_ID))?;
            return Ok(given.to_string());
        }
        Ok(own.to_string())
    }

    /// What GRANT and REVOKE are about.
    pub(crate) fn grants(
        &self,
        privileges: Vec<(Option<Privileges>, Vec<String>)>,
        routine: Option<bool>,
        on: &Name,
        option: bool,
    ) -> SqlResult<Vec<Grant>> {
        let database = || self.database_of(on.database.as_deref());
        let level = match (routine, on.database.as_deref(), on.name.as_str()) {
            (Some(function), ..) => Level::Routine(database()?, on.name.clone(), function),
            (None, Some(""), "") => Level::Server,
            (None, Some(""), _) => return Err(SqlError::syntax(&on.name, 1)),
            (None, _, "") => Level::Database(database()?),
            (None, ..) => Level::Table(database()?, on.name.clone()),
        };
        let possible = Privileges::of_level(level.letter()).and(Privileges::GRANT);
        let mut own = if option { Privileges::GRANT } else { Privileges::NONE };
        let mut grants = Vec::new();
        for (privilege, columns) in privileges {
            let privilege = privilege.unwrap_or_else(|| Privileges::of_level(level.letter()));
            if !possible.has(privilege) {
                return Err(match &level {
                    Level::Database(_) => SqlError::wrong_usage("DB GRANT", "GLOBAL PRIVILEGES"),
                    _ => SqlError::illegal_grant_for_table(),
                });
            }
            if columns.is_empty() {
                own = own.and(privilege);
            }
            for column in columns {
                let (Level::Table(database, table), true) =
                    (&level, Privileges::of_level('c').has(privilege))
                else {
                    return Err(SqlError::wrong_usage("COLUMN GRANT", "GLOBAL PRIVILEGES"));
                };
                let found = self.ctx.catalog.table(database, table)?;
                if found.is_some_and(|found| found.column(&column).is_none()) {
                    return Err(SqlError::unknown_column(&column, table));
                }
                let on = Level::Column(database.clone(), table.clone(), column);
                grants.push(Grant { on, privileges: privilege });
            }
        }
        if let Level::Table(database, table) = &level
            && !own.has(Privileges::CREATE)
            && self.ctx.catalog.table(database, table)?.is_none()
        {
            return Err(SqlError::no_such_table(database, table));
        }
        if !own.is_empty() || grants.is_empty() {
            grants.push(Grant { on: level, privileges: own });
        }
        Ok(grants)
    }
}
