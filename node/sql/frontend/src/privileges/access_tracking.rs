//! Tracks the tables, columns and functions that a statement accesses, and the privileges that each access
//! requires.
//!
//! The binder records accesses as it resolves names, and checks them together at the end. A view records the
//! accesses of its own query separately. An access to a column of a merged view also applies to the
//! underlying column, down to the base table, and is checked for the view's definer or invoker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node_error_codes::{
    ER_COLUMNACCESS_DENIED_ERROR, ER_PROCACCESS_DENIED_ERROR, ER_TABLEACCESS_DENIED_ERROR, ER_VIEW_NO_EXPLAIN,
};
use node_sql_catalog::context::SessionState;
use node_sql_catalog::plan::{AssignmentTarget, SetItem, Statement};
use node_sql_parser::ast::Select;
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_sql_types::schema::programs::ParameterMode;
use node_tables::definition::TableDef;

use super::Principal;
use crate::binder::Binder;
use crate::ddl::views::invalid_view_error;
use crate::system_tables::{self, SystemTableReadPrivileges};

/// The database and name of a table or function.
type ObjectName = (String, String);

/// A table or view, and one of its columns.
pub(crate) type ColumnSource = (ObjectName, String);

/// How a statement uses a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TableUsage {
    Read,
    /// The table is read with `FOR UPDATE`.
    Lock,
    /// The table is a possible target of DML. If nothing is written to it, it counts as read.
    Change,
}

/// The tables, columns and functions that a statement or a view's query accesses.
#[derive(Debug, Default)]
pub(crate) struct AccessedObjects {
    tables: BTreeMap<ObjectName, TableAccess>,
    functions: BTreeSet<ObjectName>,
    /// The target table or view of an INSERT.
    insert_target: Option<ObjectName>,
    /// Whether column reads are currently not recorded, because the client did not request them.
    muted: bool,
    /// For a view that is merged into the outer query: the memory address of its outermost SELECT node, which
    /// identifies that node. `sources` has the source column of each of its select items that is a plain
    /// column.
    outermost: Option<usize>,
    sources: Vec<Option<ColumnSource>>,
}

#[derive(Debug, Default)]
struct TableAccess {
    /// The extra requirements for reading the table, if it is a system table.
    system: Option<SystemTableReadPrivileges>,
    read: bool,
    locked: bool,
    is_write_target: bool,
    /// The privileges required on the table as a whole.
    table_privileges: Privileges,
    columns: BTreeMap<String, Privileges>,
    /// For a view: the accesses of its query, once for each time it was expanded.
    bodies: Vec<ViewAccesses>,
}

#[derive(Debug)]
struct ViewAccesses {
    view: Arc<TableDef>,
    /// The underlying column of each view column, by name.
    sources: BTreeMap<String, ColumnSource>,
    accesses: AccessedObjects,
}

impl TableAccess {
    fn require(&mut self, column: &str, privileges: Privileges) {
        match self.columns.get_mut(column) {
            Some(required) => *required = required.union(privileges),
            None => _ = self.columns.insert(column.to_owned(), privileges),
        }
    }

    fn write_privileges(&self) -> Privileges {
        self.columns
            .values()
            .fold(self.table_privileges, |all, more| all.union(*more))
            .without(Privileges::SELECT)
    }
}

impl AccessedObjects {
    /// Creates an access set for an internally generated query, whose accesses are discarded instead of being
    /// checked.
    pub(crate) fn muted() -> Self {
        Self { muted: true, ..Self::default() }
    }

    /// Creates an access set for a view's query. `merged` is the view's SELECT if the view is merged into the
    /// outer query, and so reads only the columns that the statement uses.
    pub(crate) fn for_view(merged: Option<&Select>) -> Self {
        Self { outermost: merged.map(|select| std::ptr::from_ref(select).addr()), ..Self::default() }
    }

    pub(crate) fn is_recording_disabled(&self) -> bool {
        self.muted
    }

    /// Stops or resumes the recording of column reads, and returns the previous state.
    pub(crate) fn set_recording_disabled(&mut self, muted: bool) -> bool {
        std::mem::replace(&mut self.muted, muted)
    }

    /// Returns whether `select` is the outermost SELECT of a merged view. A plain column in its select list
    /// needs the SELECT privilege only if the statement uses the corresponding view column.
    pub(crate) fn defers_column_reads_of(&self, select: &Select) -> bool {
        self.outermost == Some(std::ptr::from_ref(select).addr())
    }

    pub(crate) fn set_column_sources(&mut self, sources: Vec<Option<ColumnSource>>) {
        self.sources = sources;
    }

    pub(crate) fn record_table(&mut self, table: &TableDef, usage: TableUsage, session: &SessionState) {
        if table
            .temporary
            .as_ref()
            .is_some_and(|stored| session.temporary_tables.values().any(|own| own == stored))
        {
            return;
        }
        let access = self.tables.entry((table.database.clone(), table.name.clone())).or_default();
        if table.id == 0 {
            access.system = system_tables::requirement(&table.database, &table.name);
        }
        access.read |= usage != TableUsage::Change;
        access.locked |= usage == TableUsage::Lock;
        access.is_write_target |= usage == TableUsage::Change;
    }

    /// Attaches the accesses of a view's query to the view, which must have been recorded with
    /// [`Self::record_table`].
    pub(crate) fn record_view<'n>(
        &mut self,
        view: &Arc<TableDef>,
        columns: impl Iterator<Item = &'n str>,
        mut accesses: AccessedObjects,
    ) {
        let sources = columns.zip(std::mem::take(&mut accesses.sources));
        let sources = sources.filter_map(|(column, source)| Some((column.to_owned(), source?))).collect();
        let access = self.tables.entry((view.database.clone(), view.name.clone())).or_default();
        access.bodies.push(ViewAccesses { view: view.clone(), sources, accesses });
    }

    pub(crate) fn record_column_read(&mut self, table: Option<&ObjectName>, column: &str) {
        if !self.muted {
            self.require(table, column, Privileges::SELECT);
        }
    }

    /// Records that privileges are required on a column. Derived and temporary tables have no entry and need
    /// none.
    pub(crate) fn require(&mut self, table: Option<&ObjectName>, column: &str, privileges: Privileges) {
        if let Some(access) = table.and_then(|table| self.tables.get_mut(table)) {
            access.require(column, privileges);
        }
    }

    /// Records that rows are deleted. If `read` is set, the statement also counts as reading the table.
    pub(crate) fn record_delete(&mut self, table: Option<&ObjectName>, read: bool) {
        if let Some(access) = table.and_then(|table| self.tables.get_mut(table)) {
            access.table_privileges = access.table_privileges.union(Privileges::DELETE);
            access.read |= read;
        }
    }

    pub(crate) fn record_insert_target(&mut self, table: &TableDef, session: &SessionState) {
        self.record_table(table, TableUsage::Change, session);
        self.insert_target = Some((table.database.clone(), table.name.clone()));
    }

    pub(crate) fn insert_target(&self) -> Option<ObjectName> {
        self.insert_target.clone()
    }

    pub(crate) fn record_function_call(&mut self, database: &str, name: &str) {
        self.functions.insert((database.to_owned(), name.to_owned()));
    }

    /// Propagates the statement's accesses to a view to the tables in the view's query. Returns whether a
    /// write to the view can reach any of those tables.
    fn propagate_from_view(&mut self, view: &TableAccess, sources: &BTreeMap<String, ColumnSource>) -> bool {
        let changeable = self.tables.values().any(|table| table.is_write_target);
        let mut table_privileges = view.table_privileges;
        for (column, &privileges) in &view.columns {
            let writes = privileges.without(Privileges::SELECT);
            match sources.get(column) {
                Some((table, column)) => {
                    let privileges = if changeable { privileges } else { privileges.without(writes) };
                    self.require(Some(table), column, privileges);
                }
                // This view column is an expression, and the columns that it reads were recorded with the
                // view's query. A write to it cannot be traced to one base column, so it needs the privilege
                // on the whole table.
                None => table_privileges = table_privileges.union(writes),
            }
        }
        for table in self.tables.values_mut().filter(|table| table.is_write_target) {
            table.table_privileges = table.table_privileges.union(table_privileges);
        }
        changeable
    }

    /// Returns whether the account may see every table and view definition that EXPLAIN would reveal.
    fn may_be_explained(&self, principal: &Principal, in_view: bool) -> bool {
        self.tables.iter().all(|((database, table), access)| {
            let granted = principal.privileges.on_any_column(database, table);
            match access.bodies.as_slice() {
                [] => {
                    !in_view
                        || granted.contains(Privileges::SELECT)
                        || system_tables::is_public(database, table)
                }
                bodies => {
                    granted.contains(Privileges::SELECT.union(Privileges::SHOW_VIEW))
                        && bodies.iter().all(|body| body.accesses.may_be_explained(principal, true))
                }
            }
        })
    }
}

impl Principal {
    /// Checks the privileges for all recorded accesses to one table. Required global privileges are checked
    /// against `invoker`, even inside a view that runs with its definer's privileges.
    fn require_table_access(
        &self,
        (database, table): &ObjectName,
        access: &TableAccess,
        invoker: &Principal,
    ) -> SqlResult<()> {
        if self.privileges.is_superuser() && access.system.is_none() {
            return Ok(());
        }
        let name = TableName { database: database.clone(), table: table.clone() };
        let writes = access.write_privileges();
        let public = access.system.is_some_and(|system| system.public);
        self.require_on_any_column(writes, &name)?;
        self.require_on_table(access.table_privileges, &name)?;
        if !public && (access.read || writes.is_empty()) {
            self.require_on_any_column(Privileges::SELECT, &name)?;
        }
        let locks = Privileges::UPDATE.union(Privileges::DELETE).union(Privileges::LOCK_TABLES);
        if access.locked
            && !self.privileges.is_superuser()
            && (public || !self.privileges.on_any_column(database, table).intersects(locks))
        {
            return Err(self.table_denied_error("SELECT with locking clause", table));
        }
        for (column, &required) in &access.columns {
            let required = if public { required.without(Privileges::SELECT) } else { required };
            if let Some(command) =
                required.without(self.privileges.on_column(database, table, column)).names().next()
            {
                return Err(SqlError::columnaccess_denied_error(command, &self.name, column, table));
            }
        }
        let Some(system) = access.system else { return Ok(()) };
        if !system.global.is_empty() {
            invoker.require_global(system.global)?;
        }
        let denied = system.needs_performance_schema
            && self.require_on_database(Privileges::SELECT, "performance_schema").is_err()
            || system.needs_sys_execute && self.require_on_database(Privileges::EXECUTE, "sys").is_err();
        match system_tables::table(database, table) {
            Some(view) if denied => Err(invalid_view_error(&view)),
            _ => Ok(()),
        }
    }
}

impl Binder<'_> {
    /// Checks all accesses that have been recorded for the statement.
    pub(crate) fn authorize_accesses(&mut self, statement: &Statement) -> SqlResult<()> {
        self.record_assigned_trigger_columns(statement)?;
        let accesses = std::mem::take(&mut self.output.accesses);
        if accesses.tables.is_empty() && accesses.functions.is_empty() {
            return Ok(());
        }
        let principal = self.current_principal()?;
        let explainable =
            !matches!(statement, Statement::Explain(_)) || accesses.may_be_explained(&principal, false);
        // The applier repeats what the source has authorized, and may lack the definers of the source's views.
        if principal.account != AccountName::default() {
            self.check_accesses(accesses, &principal, &principal)?;
        }
        if explainable {
            return Ok(());
        }
        Err(SqlError::new(
            ER_VIEW_NO_EXPLAIN,
            "EXPLAIN/SHOW can not be issued; lacking privileges for underlying table",
        ))
    }

    fn check_accesses(
        &self,
        accesses: AccessedObjects,
        principal: &Principal,
        invoker: &Principal,
    ) -> SqlResult<()> {
        // Check the modified tables first, so that an error names the statement's main privilege, such as
        // UPDATE, instead of SELECT.
        let mut tables: Vec<_> = accesses.tables.into_iter().collect();
        tables.sort_by_key(|(_, access)| access.write_privileges().is_empty());
        for (name, mut access) in tables {
            principal.require_table_access(&name, &access, invoker)?;
            let mut unreached = None;
            let mut reached = access.write_privileges().is_empty();
            for ViewAccesses { view, sources, mut accesses } in std::mem::take(&mut access.bodies) {
                reached |= accesses.propagate_from_view(&access, &sources);
                let definer = view.view.as_ref().filter(|view| !view.invoker);
                let definer = definer
                    .map(|view| self.definer_principal(&AccountName::from_definer(&view.definer)))
                    .transpose()?;
                self.check_accesses(accesses, definer.as_ref().unwrap_or(principal), invoker).map_err(
                    |error| {
                        if matches!(
                            error.code,
                            ER_TABLEACCESS_DENIED_ERROR
                                | ER_COLUMNACCESS_DENIED_ERROR
                                | ER_PROCACCESS_DENIED_ERROR
                        ) {
                            invalid_view_error(&view)
                        } else {
                            error
                        }
                    },
                )?;
                unreached = Some(view);
            }
            // Deny access if a write through the view could not be traced to any base table.
            if let Some(view) = unreached.filter(|_| !reached) {
                return Err(invalid_view_error(&view));
            }
        }
        let mut functions = accesses.functions.iter();
        functions.try_for_each(|(database, name)| {
            principal.require_on_routine(Privileges::EXECUTE, database, name, true)
        })
    }

    /// Records an access to a trigger's `NEW.column` or `OLD.column`, which needs the same privileges as the
    /// column itself.
    pub(crate) fn record_trigger_column(&mut self, variable: &str, privilege: Privileges) {
        let (Some(table), Some((_, column))) = (&self.input.trigger_table, variable.split_once('.')) else {
            return;
        };
        let access =
            self.output.accesses.tables.entry((table.database.clone(), table.table.clone())).or_default();
        access.require(column, privilege);
    }

    /// Records the columns of `NEW` that a trigger's statement assigns.
    fn record_assigned_trigger_columns(&mut self, statement: &Statement) -> SqlResult<()> {
        if self.input.trigger_table.is_none() {
            return Ok(());
        }
        let mut targets: Vec<&AssignmentTarget> = Vec::new();
        if let Statement::Set(items) = statement {
            targets.extend(items.iter().filter_map(|item| match item {
                SetItem::Local { target, .. } => Some(target),
                SetItem::Variable { .. } | SetItem::User { .. } | SetItem::Names { .. } => None,
            }));
        } else if let Statement::SelectInto(_, into) = statement {
            targets.extend(into);
        } else if let Statement::CallProcedure(call) = statement
            && let Some(called) = self.ctx.catalog.routine(&call.database, &call.name, false)?
        {
            let arguments = called.routine.parameters.iter().zip(&call.arguments);
            let written = arguments.filter(|(parameter, _)| parameter.mode != ParameterMode::In);
            targets.extend(written.filter_map(|(_, (_, target))| target.as_ref()));
        }
        for local in self
            .input
            .locals
            .clone()
            .iter()
            .filter(|local| targets.contains(&&AssignmentTarget::Local(local.slot)))
        {
            self.record_trigger_column(&local.name, Privileges::UPDATE);
        }
        Ok(())
    }
}
