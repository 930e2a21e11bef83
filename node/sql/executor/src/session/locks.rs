//! Explicit locks: LOCK TABLES, FLUSH TABLES WITH READ LOCK and LOCK INSTANCE FOR BACKUP.
//!
//! In multi-master mode, the first two hold across instances ([`node_coordination::cluster_locks`]).
//! Otherwise they apply only among the sessions of one instance. A lock on a replica cannot block the writer,
//! so a session with read locks there reads from a single snapshot until it unlocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_coordination::cluster_locks::{ClusterTableLock, TableLockScope, TableLockTarget};
use node_coordination::table_locks::{MetadataLockKey, MetadataLockMode, MetadataLockSet};
use node_error_codes::ER_PARSE_ERROR;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::{Ddl, Statement};
use node_sql_frontend::{TranslateContext, translate_program_statement};
use node_sql_parser::ast::{AlterAction, LockStatement, LockedTable, PartitionChange};
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_tables::definition::TableDef;

use super::Session;
use super::plan_cache::PlanCache;
use crate::connection::with_translate_context;
use crate::rows::with_txn;
use crate::schema::SchemaView;

/// The locks that a session holds until it releases them explicitly.
#[derive(Default)]
pub(super) struct ExplicitLocks {
    tables: Option<MetadataLockSet>,
    changes: Option<MetadataLockSet>,
    definitions: Option<MetadataLockSet>,
    /// The counterparts of `tables` on the other instances of a multi-master cluster.
    cluster_tables: Vec<ClusterTableLock>,
    /// The counterpart of `changes` on the other instances of a multi-master cluster.
    cluster_changes: Option<ClusterTableLock>,
    /// Whether all of the session's reads use one snapshot until it unlocks.
    pub(super) snapshot: bool,
}

impl ExplicitLocks {
    /// Returns whether the session holds LOCK TABLES or FLUSH TABLES WITH READ LOCK.
    pub(super) fn has_table_locks(&self) -> bool {
        self.tables.is_some() || self.changes.is_some()
    }
    /// Returns whether the session holds FLUSH TABLES WITH READ LOCK.
    pub(super) fn has_global_read_lock(&self) -> bool {
        self.changes.is_some()
    }
}

/// The resolved form of LOCK TABLES: the tables that the session may use, and the locks that this requires.
#[derive(Default, PartialEq)]
struct TableLockSet {
    usable: Vec<LockedTable>,
    /// The lock mode of each table, by database and name.
    modes: BTreeMap<(String, String), MetadataLockMode>,
}

impl TableLockSet {
    fn add_table(&mut self, table: &TableDef, mode: MetadataLockMode) -> bool {
        if table.id == 0 || table.temporary.is_some() {
            return false;
        }
        let name = (table.database.clone(), table.name.clone());
        let known = self.modes.get(&name).copied();
        self.modes.insert(name, known.map_or(mode, |known| known.max(mode)));
        known.is_none_or(|known| known < mode)
    }
}

impl Session {
    pub(super) fn execute_lock_statement(&mut self, lock: &LockStatement) -> SqlResult<()> {
        let multi_master = self.context.instance.host.multi_master();
        match lock {
            LockStatement::Tables(tables) => self.lock_tables(tables)?,
            LockStatement::UnlockTables => {
                self.unlock_tables()?;
                self.explicit_locks.changes = None;
                self.explicit_locks.cluster_changes = None;
                self.end_snapshot()?;
            }
            LockStatement::InstanceForBackup if multi_master => {
                return Err(SqlError::unsupported("LOCK INSTANCE FOR BACKUP in a multi-master cluster"));
            }
            LockStatement::GlobalRead => {
                if self.explicit_locks.tables.is_some() {
                    return Err(SqlError::has_locked_tables());
                }
                self.commit()?;
                if self.explicit_locks.changes.is_none() {
                    self.acquire_global_read_lock()?;
                }
                self.begin_snapshot(!self.store.is_writable())?;
            }
            LockStatement::InstanceForBackup => {
                if self.explicit_locks.definitions.is_none() {
                    let holds = self.acquire_locks_if_writer(&[(
                        MetadataLockKey::GLOBAL_DDL,
                        MetadataLockMode::ReadOnly,
                    )])?;
                    self.explicit_locks.definitions = Some(holds);
                }
            }
            LockStatement::UnlockInstance => self.explicit_locks.definitions = None,
        }
        Ok(())
    }

    fn acquire_global_read_lock(&mut self) -> SqlResult<()> {
        let local = match self.context.instance.coordination.cluster_locks.get() {
            Some(cluster) => {
                let mut local = self.engine.acquire_explicit_locks(&[])?;
                let lock = cluster.acquire_tables(TableLockScope::GlobalRead, &mut local, &self.context)?;
                self.explicit_locks.cluster_changes = Some(lock);
                local
            }
            None => {
                self.acquire_locks_if_writer(&[(MetadataLockKey::GLOBAL_WRITE, MetadataLockMode::ReadOnly)])?
            }
        };
        self.explicit_locks.changes = Some(local);
        Ok(())
    }

    /// Acquires the locks of LOCK TABLES on this instance and, in multi-master mode, on all other instances.
    fn acquire_table_locks(
        &self,
        lock_set: &TableLockSet,
    ) -> SqlResult<(MetadataLockSet, Option<ClusterTableLock>)> {
        // Under the session's own global read lock, other instances already cannot write. Queueing behind a
        // WRITE request that waits for the global read lock would deadlock.
        let is_needed = !lock_set.modes.is_empty() && self.explicit_locks.cluster_changes.is_none();
        if let Some(cluster) = self.context.instance.coordination.cluster_locks.get().filter(|_| is_needed) {
            let targets = lock_set.modes.iter().map(|((database, table), mode)| TableLockTarget {
                database: database.clone(),
                table: table.clone(),
                write: *mode == MetadataLockMode::NoReadWrite,
            });
            let mut local = self.engine.acquire_explicit_locks(&[])?;
            let lock = cluster.acquire_tables(
                TableLockScope::Tables(targets.collect()),
                &mut local,
                &self.context,
            )?;
            return Ok((local, Some(lock)));
        }
        let locks: Vec<(MetadataLockKey, MetadataLockMode)> = lock_set
            .modes
            .iter()
            .map(|((database, table), mode)| (MetadataLockKey::table(database, table), *mode))
            .collect();
        Ok((self.acquire_locks_if_writer(&locks)?, None))
    }

    fn lock_tables(&mut self, tables: &[LockedTable]) -> SqlResult<()> {
        let writes = tables.iter().any(|table| table.write);
        self.unlock_tables()?;
        self.commit()?;
        if writes && self.is_read_only() {
            return Err(SqlError::read_only_transaction());
        }
        if writes && self.explicit_locks.changes.is_some() {
            return Err(SqlError::conflicting_read_lock());
        }
        if writes && !self.store.is_writable() {
            return Err(SqlError::read_only_server());
        }
        let mut lock_set = self.resolve_lock_set(tables)?;
        let (holds, cluster_lock) = loop {
            let holds = self.acquire_table_locks(&lock_set)?;
            // A definition may have changed while this session waited for the locks.
            let now = self.resolve_lock_set(tables)?;
            if now == lock_set {
                break holds;
            }
            lock_set = now;
        };
        self.explicit_locks.tables = Some(holds);
        self.explicit_locks.cluster_tables.extend(cluster_lock);
        self.context.session.lock().locked_tables = Some(Arc::new(lock_set.usable));
        self.plans = PlanCache::default();
        let is_local_only =
            self.explicit_locks.cluster_tables.is_empty() && self.explicit_locks.cluster_changes.is_none();
        let others_write =
            !self.store.is_writable() || self.context.instance.host.multi_master() && is_local_only;
        let begun = self.begin_snapshot(others_write && !writes);
        if begun.is_err() {
            self.unlock_tables()?;
        } else {
            self.start_implicit_transaction();
        }
        begun
    }

    /// Acquires locks that outlive the transaction. A replica takes none: it has no writes to block, and its
    /// readers must not block writes after a promotion.
    fn acquire_locks_if_writer(
        &self,
        places: &[(MetadataLockKey, MetadataLockMode)],
    ) -> SqlResult<MetadataLockSet> {
        let locks =
            self.engine.acquire_explicit_locks(if self.store.is_writable() { places } else { &[] })?;
        let killed = self.context.session.lock().kill.flag();
        self.context.instance.host.wait_for_undecided_commits(&killed)?;
        Ok(locks)
    }

    /// Releases the locks of LOCK TABLES and commits the open transaction.
    pub(super) fn unlock_tables(&mut self) -> SqlResult<()> {
        if self.explicit_locks.tables.is_none() {
            return Ok(());
        }
        self.end_snapshot()?;
        self.commit()?;
        self.explicit_locks.cluster_tables.drain(..).for_each(|lock| lock.release(&self.context));
        self.explicit_locks.tables = None;
        self.context.session.lock().locked_tables = None;
        self.plans = PlanCache::default();
        Ok(())
    }

    fn begin_snapshot(&mut self, needed: bool) -> SqlResult<()> {
        self.explicit_locks.snapshot |= needed;
        if needed {
            self.begin_statement()?;
            with_txn(&self.slot, |txn| txn.take_snapshot()).map_err(|error| self.abort_statement(error))?;
        }
        Ok(())
    }

    fn end_snapshot(&mut self) -> SqlResult<()> {
        if std::mem::take(&mut self.explicit_locks.snapshot) { self.end_statement() } else { Ok(()) }
    }

    fn resolve_lock_set(&self, tables: &[LockedTable]) -> SqlResult<TableLockSet> {
        let (view, mut lock_set) = (self.schema_view(), TableLockSet::default());
        for (place, requested) in tables.iter().enumerate() {
            let name = &requested.table;
            if tables[..place].iter().any(|it| it.alias.eq_ignore_ascii_case(&requested.alias)) {
                return Err(SqlError::non_unique_table_alias(&requested.alias));
            }
            self.check_lock_privileges(name)?;
            let Some(table) = view.table(&name.database, &name.table)? else {
                return Err(match view.database(&name.database)? {
                    Some(_) => SqlError::no_such_table(&name.database, &name.table),
                    None => SqlError::unknown_database(&name.database),
                });
            };
            lock_set.usable.push(requested.clone());
            self.add_table_and_dependencies_to_lock_set(&view, &table, requested.write, &mut lock_set)?;
        }
        Ok(lock_set)
    }

    fn check_lock_privileges(&self, name: &TableName) -> SqlResult<()> {
        let rights = self.privileges()?;
        let session = self.context.session.lock();
        let may = rights.on_database(&name.database).contains(Privileges::LOCK_TABLES);
        if name.database == "information_schema" || !(may || rights.is_superuser()) {
            return Err(SqlError::database_denied(session.account.grantee(), &name.database));
        }
        if rights.is_superuser() || rights.on_table(&name.database, &name.table).contains(Privileges::SELECT)
        {
            return Ok(());
        }
        Err(SqlError::command_denied("SELECT", session.account_name_for_errors(), &name.table))
    }

    /// Adds a table to the lock set, with all tables that its view definition, triggers and foreign keys may
    /// use.
    fn add_table_and_dependencies_to_lock_set(
        &self,
        view: &SchemaView,
        table: &Arc<TableDef>,
        write: bool,
        lock_set: &mut TableLockSet,
    ) -> SqlResult<()> {
        let usage = |write| if write { MetadataLockMode::NoReadWrite } else { MetadataLockMode::ReadOnly };
        if !lock_set.add_table(table, usage(write)) {
            return Ok(());
        }
        let mut dependencies: Vec<(Arc<TableDef>, bool)> = Vec::new();
        if table.view.is_some() {
            let quoted = |name: &str| format!("`{}`", name.replace('`', "``"));
            let all = format!("SELECT * FROM {}.{}", quoted(&table.database), quoted(&table.name));
            let read = with_translate_context(&self.context, view, |ctx| {
                node_sql_frontend::translate(&all, &TranslateContext { nested: true, ..*ctx })
            })?;
            dependencies.extend(read.statement.used_tables().into_iter().map(|(table, _)| (table, write)));
        }
        if write {
            // A trigger that no longer parses fails when it runs, and must be droppable under LOCK TABLES.
            let triggers = match view.triggers(table) {
                Err(error) if error.code == ER_PARSE_ERROR => Arc::default(),
                triggers => triggers?,
            };
            for program in triggers.iter() {
                for piece in program.sql_fragments() {
                    let translated = with_translate_context(&self.context, view, |ctx| {
                        translate_program_statement(
                            program,
                            piece,
                            &TranslateContext { nested: true, ..*ctx },
                        )
                    });
                    // Ignore translation errors; they are reported when the trigger runs.
                    dependencies.extend(translated.iter().flat_map(|it| it.statement.used_tables()));
                }
            }
            for key in &table.foreign_keys {
                if let Some(parent) = view.permanent_table(&key.parent_database, &key.parent_table)? {
                    lock_set.add_table(&parent, MetadataLockMode::ReadOnly);
                }
            }
            for child in view.referencing_foreign_keys(table)?.iter() {
                lock_set.add_table(&child.table, usage(child.cascades()));
            }
        }
        for (table, write) in dependencies {
            let name = TableName { database: table.database.clone(), table: table.name.clone() };
            lock_set.usable.push(LockedTable { alias: name.table.clone(), table: name, write });
            self.add_table_and_dependencies_to_lock_set(view, &table, write, lock_set)?;
        }
        Ok(())
    }

    // ---- DDL ----

    /// Under LOCK TABLES, locks the new names of renamed tables on the other instances.
    pub(super) fn lock_new_names_in_cluster(&mut self, ddl: &Ddl) -> SqlResult<()> {
        let is_locked = !self.explicit_locks.cluster_tables.is_empty();
        let Some(cluster) = self.context.instance.coordination.cluster_locks.get().filter(|_| is_locked)
        else {
            return Ok(());
        };
        if !matches!(ddl, Ddl::Rename(_) | Ddl::Alter { .. }) {
            return Ok(());
        }
        let mut targets = Vec::new();
        for TableName { database, table } in ddl_targets(ddl) {
            let is_covered =
                self.explicit_locks.cluster_tables.iter().any(|lock| lock.covers(&database, &table));
            // An existing table is either locked already, temporary, or makes the statement fail.
            if !is_covered && self.schema_view().table(&database, &table)?.is_none() {
                targets.push(TableLockTarget { database, table, write: true });
            }
        }
        if !targets.is_empty() {
            // The DDL statement takes its own metadata locks on this instance.
            let mut local = self.engine.acquire_explicit_locks(&[])?;
            let lock =
                cluster.acquire_tables(TableLockScope::NewNames(targets), &mut local, &self.context)?;
            self.explicit_locks.cluster_tables.push(lock);
        }
        Ok(())
    }

    /// Under LOCK TABLES, allows DDL only on tables that are locked for writing.
    pub(super) fn check_ddl_under_lock_tables(&self, ddl: &Ddl) -> SqlResult<()> {
        let Some(locked) = self.context.session.lock().locked_tables.clone() else { return Ok(()) };
        let of = |name: &TableName| locked.iter().filter(|it| it.table == *name).collect::<Vec<_>>();
        let one = |name: &TableName, write: bool| match &of(name)[..] {
            [] => Err(SqlError::not_locked(&name.table)),
            all if write && !all.iter().any(|it| it.write) => Err(SqlError::locked_for_reading(&name.table)),
            _ => Ok(()),
        };
        match ddl {
            Ddl::CreateDatabase { .. }
            | Ddl::AlterDatabase { .. }
            | Ddl::CopyDatabase { .. }
            | Ddl::ResetDatabase { .. }
            | Ddl::DropDatabase { .. }
            | Ddl::CreateView { .. }
            | Ddl::DropView { .. }
            | Ddl::CreateRoutine { .. }
            | Ddl::AlterRoutine { .. }
            | Ddl::DropRoutine { .. }
            | Ddl::CreateEvent { .. }
            | Ddl::AlterEvent(_)
            | Ddl::DropEvent { .. } => Err(SqlError::has_locked_tables()),
            Ddl::Accounts(_) => Err(SqlError::not_locked("user")),
            Ddl::CreateTable { .. } | Ddl::CreateTableLike { .. } => {
                ddl_targets(ddl).iter().try_for_each(|name| one(name, false))
            }
            Ddl::Rename(pairs) => pairs.iter().try_for_each(|(from, _)| one(from, true)),
            Ddl::Alter { table, .. } => one(table, true),
            Ddl::DropTable { .. }
            | Ddl::Truncate(_)
            | Ddl::CreateTrigger { .. }
            | Ddl::DropTrigger { .. } => ddl_targets(ddl).iter().try_for_each(|name| one(name, true)),
        }
    }

    /// Updates the LOCK TABLES state after DDL has renamed or dropped locked tables.
    pub(super) fn update_locks_after_ddl(&mut self, ddl: &Ddl) -> SqlResult<()> {
        let Some(holds) = &mut self.explicit_locks.tables else { return Ok(()) };
        let renamed: Vec<(&TableName, Option<&TableName>)> = match ddl {
            Ddl::Rename(pairs) => pairs.iter().map(|(from, to)| (from, Some(to))).collect(),
            Ddl::Alter { table, actions, .. } => {
                let to = actions.iter().filter_map(|action| match action {
                    AlterAction::RenameTable(to) => Some((table, Some(to))),
                    _ => None,
                });
                to.collect()
            }
            Ddl::DropTable { tables, .. } => tables.iter().map(|name| (name, None)).collect(),
            _ => return Ok(()),
        };
        // Release the old names, so that sessions waiting for them can proceed.
        renamed
            .iter()
            .for_each(|(from, _)| holds.release_key(MetadataLockKey::table(&from.database, &from.table)));
        let mut session = self.context.session.lock();
        let Some(locked) = session.locked_tables.as_mut().map(Arc::make_mut) else { return Ok(()) };
        let mut now = Vec::new();
        for (from, to) in renamed {
            locked.retain_mut(|it| {
                if it.table != *from {
                    return true;
                }
                let Some(to) = to else { return false };
                if it.alias.eq_ignore_ascii_case(&from.table) {
                    it.alias.clone_from(&to.table);
                }
                it.table = to.clone();
                now.push(MetadataLockKey::table(&to.database, &to.table));
                true
            });
        }
        let none_left = locked.is_empty();
        drop(session);
        if none_left {
            return self.unlock_tables();
        }
        self.plans = PlanCache::default();
        // Acquiring the locks does not block, because the DDL statement still holds them.
        now.into_iter()
            .try_for_each(|place| holds.acquire(place, MetadataLockMode::NoReadWrite, &self.context))
    }

    /// Takes a lock that blocks FLUSH TABLES WITH READ LOCK while this session writes.
    pub(super) fn acquire_global_write_lock(&self) -> SqlResult<MetadataLockSet> {
        self.engine.acquire_explicit_locks(&[(MetadataLockKey::GLOBAL_WRITE, MetadataLockMode::Write)])
    }

    /// Takes the global write lock for a commit, and fails if a switchover has begun since the transaction's writes.
    pub(super) fn acquire_commit_lock(&self) -> SqlResult<MetadataLockSet> {
        let lock = self.acquire_global_write_lock()?;
        if self.engine.has_permanent_writes.get() {
            self.engine.check_not_fenced()?;
        }
        Ok(lock)
    }

    /// Rejects writes to non-temporary tables: 1792 in a READ ONLY transaction, and 1223 under this session's
    /// own FLUSH TABLES WITH READ LOCK.
    pub(super) fn check_writes_allowed(&self, statement: &Statement) -> SqlResult<()> {
        let read_only = self.is_read_only();
        let written = |(table, write): &(Arc<TableDef>, bool)| *write && table.temporary.is_none();
        if !read_only && self.explicit_locks.changes.is_none() || !statement.used_tables().iter().any(written)
        {
            return Ok(());
        }
        Err(if read_only { SqlError::read_only_transaction() } else { SqlError::conflicting_read_lock() })
    }
}

/// Returns the tables and views whose definitions a DDL statement changes.
pub(super) fn ddl_targets(ddl: &Ddl) -> Vec<TableName> {
    let named = |table: &TableDef| TableName { database: table.database.clone(), table: table.name.clone() };
    match ddl {
        Ddl::CreateTable { table, .. } | Ddl::CreateView { view: table, .. } => vec![named(table)],
        Ddl::CreateTableLike { name, .. } | Ddl::Truncate(name) => vec![name.clone()],
        Ddl::CreateTrigger { table, .. } => vec![table.clone()],
        Ddl::DropTable { tables, .. } | Ddl::DropView { views: tables, .. } => tables.clone(),
        Ddl::Rename(pairs) => pairs.iter().flat_map(|(from, to)| [from.clone(), to.clone()]).collect(),
        Ddl::Alter { table, actions, .. } => {
            let renamed = actions.iter().filter_map(|action| match action {
                AlterAction::RenameTable(to) => Some(to.clone()),
                _ => None,
            });
            let exchanged = actions.iter().filter_map(|action| match action {
                AlterAction::Partitions(PartitionChange::Exchange { table, .. }) => Some(table.clone()),
                _ => None,
            });
            exchanged.chain([table.clone()]).chain(renamed).collect()
        }
        _ => Vec::new(),
    }
}
