//! The tables, columns and functions that a statement uses, and the privileges that each use requires.
//!
//! The binder records uses as it resolves names, and they are checked together at the end. A view keeps the uses of its own
//! query. What a statement does to a column of a merged view also applies to the column behind it, for the view's definer or
//! invoker, down to the base table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node_sql_catalog::accounts::{Privileges, Who};
use node_sql_catalog::catalog::{Mode, TableDef};
use node_sql_catalog::context::SessionState;
use node_sql_catalog::plan::{SetItem, Statement, TableName, Target};
use node_sql_types::error::{SqlError, SqlResult};

use super::Actor;
use crate::ast::Select;
use crate::binder::Binder;
use crate::system_tables::{self, Requirement};
use crate::views::invalid_view;

/// A database, and a table or function in it.
type Names = (String, String);

/// A table or view, and one of its columns.
pub(crate) type ColumnSource = (Names, String);

/// How a statement names a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    Read,
    /// `FOR UPDATE`.
    Lock,
    /// As a possible target of a change. If nothing is written to it in the end, it counts as read.
    Change,
}

/// What a statement, or the query of a view, uses.
#[derive(Debug, Default)]
pub(crate) struct Accesses {
    tables: BTreeMap<Names, TableAccess>,
    functions: BTreeSet<Names>,
    /// The table or view that INSERT names.
    inserted: Option<Names>,
    /// The names being resolved are not the client's reads.
    muted: bool,
    /// In a merged view: the address of its outermost SELECT, and the source of each item that is a plain column.
    outermost: Option<usize>,
    sources: Vec<Option<ColumnSource>>,
}

#[derive(Debug, Default)]
struct TableAccess {
    /// What a system table requires of its readers.
    system: Option<Requirement>,
    read: bool,
    locked: bool,
    changeable: bool,
    /// Required on the whole table.
    whole: Privileges,
    columns: BTreeMap<String, Privileges>,
    /// Of a view: its query, once for each time that it was translated.
    bodies: Vec<ViewBody>,
}

#[derive(Debug)]
struct ViewBody {
    view: Arc<TableDef>,
    /// By the names of the view's columns.
    sources: BTreeMap<String, ColumnSource>,
    accesses: Accesses,
}

impl TableAccess {
    fn require(&mut self, column: &str, privileges: Privileges) {
        match self.columns.get_mut(column) {
            Some(required) => *required = required.and(privileges),
            None => _ = self.columns.insert(column.to_owned(), privileges),
        }
    }

    fn writes(&self) -> Privileges {
        self.columns.values().fold(self.whole, |all, more| all.and(*more)).without(Privileges::SELECT)
    }
}

impl Accesses {
    /// For a query that the translator writes itself, and whose uses are then discarded.
    pub(crate) fn muted() -> Self {
        Self { muted: true, ..Self::default() }
    }

    /// For the query of a view; `merged` is its SELECT if only the columns that the statement uses are read.
    pub(crate) fn of_view(merged: Option<&Select>) -> Self {
        Self { outermost: merged.map(|select| std::ptr::from_ref(select).addr()), ..Self::default() }
    }

    pub(crate) fn is_muted(&self) -> bool {
        self.muted
    }

    /// Returns the previous state.
    pub(crate) fn mute(&mut self, muted: bool) -> bool {
        std::mem::replace(&mut self.muted, muted)
    }

    /// Whether the plain columns in this SELECT's list are read only when the view's columns are.
    pub(crate) fn defers_items_of(&self, select: &Select) -> bool {
        self.outermost == Some(std::ptr::from_ref(select).addr())
    }

    pub(crate) fn set_sources(&mut self, sources: Vec<Option<ColumnSource>>) {
        self.sources = sources;
    }

    pub(crate) fn table(&mut self, table: &TableDef, usage: Usage, session: &SessionState) {
        if table.temporary.as_ref().is_some_and(|stored| session.temporary.values().any(|own| own == stored))
        {
            return;
        }
        let access = self.tables.entry((table.database.clone(), table.name.clone())).or_default();
        if table.id == 0 {
            access.system = system_tables::requirement(&table.database, &table.name);
        }
        access.read |= usage != Usage::Change;
        access.locked |= usage == Usage::Lock;
        access.changeable |= usage == Usage::Change;
    }

    /// Attaches the uses of a view's query to the view, which has been recorded with [`Self::table`].
    pub(crate) fn view<'n>(
        &mut self,
        view: &Arc<TableDef>,
        columns: impl Iterator<Item = &'n str>,
        mut accesses: Accesses,
    ) {
        let sources = columns.zip(std::mem::take(&mut accesses.sources));
        let sources = sources.filter_map(|(column, source)| Some((column.to_owned(), source?))).collect();
        let access = self.tables.entry((view.database.clone(), view.name.clone())).or_default();
        access.bodies.push(ViewBody { view: view.clone(), sources, accesses });
    }

    /// A column is read.
    pub(crate) fn column(&mut self, table: Option<&Names>, column: &str) {
        if !self.muted {
            self.require(table, column, Privileges::SELECT);
        }
    }

    /// Derived and temporary tables have no entry, and need no privilege.
    pub(crate) fn require(&mut self, table: Option<&Names>, column: &str, privileges: Privileges) {
        if let Some(access) = table.and_then(|table| self.tables.get_mut(table)) {
            access.require(column, privileges);
        }
    }

    /// Rows are deleted; `read`: the statement also counts as reading the table.
    pub(crate) fn delete(&mut self, table: Option<&Names>, read: bool) {
        if let Some(access) = table.and_then(|table| self.tables.get_mut(table)) {
            access.whole = access.whole.and(Privileges::DELETE);
            access.read |= read;
        }
    }

    pub(crate) fn insert_into(&mut self, table: &TableDef, session: &SessionState) {
        self.table(table, Usage::Change, session);
        self.inserted = Some((table.database.clone(), table.name.clone()));
    }

    /// The table or view that INSERT names.
    pub(crate) fn inserted(&self) -> Option<Names> {
        self.inserted.clone()
    }

    pub(crate) fn function(&mut self, database: &str, name: &str) {
        self.functions.insert((database.to_owned(), name.to_owned()));
    }

    /// Applies what is done to a view to the tables in its query. Returns whether a change can reach any of them.
    fn inherit(&mut self, view: &TableAccess, sources: &BTreeMap<String, ColumnSource>) -> bool {
        let changeable = self.tables.values().any(|table| table.changeable);
        let mut whole = view.whole;
        for (column, &privileges) in &view.columns {
            let writes = privileges.without(Privileges::SELECT);
            match sources.get(column) {
                Some((table, column)) => {
                    let privileges = if changeable { privileges } else { privileges.without(writes) };
                    self.require(Some(table), column, privileges);
                }
                // Its reads were recorded with the view's query. It is not known which column a write reaches.
                None => whole = whole.and(writes),
            }
        }
        for table in self.tables.values_mut().filter(|table| table.changeable) {
            table.whole = table.whole.and(whole);
        }
        changeable
    }

    /// Whether the account may see every table and view definition that EXPLAIN would reveal.
    fn may_be_explained(&self, actor: &Actor, in_view: bool) -> bool {
        self.tables.iter().all(|((database, table), access)| {
            let granted = actor.rights.on_some_column(database, table);
            match access.bodies.as_slice() {
                [] => {
                    !in_view || granted.has(Privileges::SELECT) || system_tables::is_public(database, table)
                }
                bodies => {
                    granted.has(Privileges::SELECT.and(Privileges::SHOW_VIEW))
                        && bodies.iter().all(|body| body.accesses.may_be_explained(actor, true))
                }
            }
        })
    }
}

impl Actor {
    /// `invoker` runs the statement: no view lends it a global privilege.
    fn access(&self, (database, table): &Names, access: &TableAccess, invoker: &Actor) -> SqlResult<()> {
        if self.rights.is_all() && access.system.is_none() {
            return Ok(());
        }
        let name = TableName { database: database.clone(), table: table.clone() };
        let writes = access.writes();
        let public = access.system.is_some_and(|system| system.public);
        self.some_column(writes, &name)?;
        self.table(access.whole, &name)?;
        if !public && (access.read || writes.is_empty()) {
            self.some_column(Privileges::SELECT, &name)?;
        }
        let locks = Privileges::UPDATE.and(Privileges::DELETE).and(Privileges::LOCK_TABLES);
        if access.locked
            && !self.rights.is_all()
            && (public || !self.rights.on_some_column(database, table).has_any(locks))
        {
            return Err(self.table_denied("SELECT with locking clause", table));
        }
        for (column, &required) in &access.columns {
            let required = if public { required.without(Privileges::SELECT) } else { required };
            if let Some(command) =
                required.without(self.rights.on_column(database, table, column)).names().next()
            {
                return Err(SqlError::columnaccess_denied_error(command, &self.name, column, table));
            }
        }
        let Some(system) = access.system else { return Ok(()) };
        if !system.global.is_empty() {
            invoker.server(system.global)?;
        }
        let denied = system.instruments && self.database(Privileges::SELECT, "performance_schema").is_err()
            || system.functions && self.database(Privileges::EXECUTE, "sys").is_err();
        match system_tables::table(database, table) {
            Some(view) if denied => Err(invalid_view(&view)),
            _ => Ok(()),
        }
    }
}

impl Binder<'_> {
    /// Checks everything that has been recorded for the statement.
    pub(crate) fn authorize_accesses(&mut self, statement: &Statement) -> SqlResult<()> {
        self.record_assigned_rows(statement)?;
        let accesses = std::mem::take(&mut self.accesses);
        if accesses.tables.is_empty() && accesses.functions.is_empty() {
            return Ok(());
        }
        let actor = self.actor()?;
        let explainable =
            !matches!(statement, Statement::Explain(_)) || accesses.may_be_explained(&actor, false);
        self.check(accesses, &actor, &actor)?;
        if explainable {
            return Ok(());
        }
        Err(SqlError::new(1345, "EXPLAIN/SHOW can not be issued; lacking privileges for underlying table"))
    }

    fn check(&self, accesses: Accesses, actor: &Actor, invoker: &Actor) -> SqlResult<()> {
        // Changes first, so that the error names the statement's own privilege.
        let mut tables: Vec<_> = accesses.tables.into_iter().collect();
        tables.sort_by_key(|(_, access)| access.writes().is_empty());
        for (name, mut access) in tables {
            actor.access(&name, &access, invoker)?;
            let mut unreached = None;
            let mut reached = access.writes().is_empty();
            for ViewBody { view, sources, mut accesses } in std::mem::take(&mut access.bodies) {
                reached |= accesses.inherit(&access, &sources);
                let definer = view.view.as_ref().filter(|view| !view.invoker);
                let definer =
                    definer.map(|view| self.definer_actor(&Who::of_definer(&view.definer))).transpose()?;
                self.check(accesses, definer.as_ref().unwrap_or(actor), invoker).map_err(|error| {
                    if matches!(error.code, 1142 | 1143 | 1370) { invalid_view(&view) } else { error }
                })?;
                unreached = Some(view);
            }
            // A change whose base table was not checked is refused.
            if let Some(view) = unreached.filter(|_| !reached) {
                return Err(invalid_view(&view));
            }
        }
        let mut functions = accesses.functions.iter();
        functions.try_for_each(|(database, name)| actor.routine(Privileges::EXECUTE, database, name, true))
    }

    /// A trigger's `NEW.column` and `OLD.column` need the same privileges as the column itself.
    pub(crate) fn record_trigger_column(&mut self, variable: &str, privilege: Privileges) {
        let (Some(table), Some((_, column))) = (&self.trigger_table, variable.split_once('.')) else {
            return;
        };
        let access = self.accesses.tables.entry((table.database.clone(), table.table.clone())).or_default();
        access.require(column, privilege);
    }

    /// Records the columns of `NEW` that a trigger's statement assigns.
    fn record_assigned_rows(&mut self, statement: &Statement) -> SqlResult<()> {
        if self.trigger_table.is_none() {
            return Ok(());
        }
        let mut targets: Vec<&Target> = Vec::new();
        if let Statement::Set(items) = statement {
            targets.extend(items.iter().filter_map(|item| match item {
                SetItem::Local { target, .. } => Some(target),
                SetItem::Variable { .. } | SetItem::User { .. } | SetItem::Names { .. } => None,
            }));
        } else if let Statement::SelectInto(_, into) = statement {
            targets.extend(into);
        } else if let Statement::Call(call) = statement
            && let Some(called) = self.ctx.catalog.routine(&call.database, &call.name, false)?
        {
            let arguments = called.routine.parameters.iter().zip(&call.arguments);
            let written = arguments.filter(|(parameter, _)| parameter.mode != Mode::In);
            targets.extend(written.filter_map(|(_, (_, target))| target.as_ref()));
        }
        for local in self.locals.clone().iter().filter(|local| targets.contains(&&Target::Local(local.place)))
        {
            self.record_trigger_column(&local.name, Privileges::UPDATE);
        }
        Ok(())
    }
}
