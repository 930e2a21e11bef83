//! Execution of DDL statements.
//!
//! Each definition of a table or other object is a catalog row, so CREATE, DROP and ALTER are transactions on those
//! rows. This module validates statements and computes definitions. [`node_schema_change`] makes the changes safe
//! beside writes, other changes and failures.

mod accounts;
mod alter;
mod alter_algorithm;
mod altered_definition;
mod check_table;
mod collation_weights;
mod events;
mod exchange_partition;
mod foreign_keys;
mod key_columns;
mod partitions;
mod rebuild;
mod recovery;
mod replica_metadata;
mod stored_programs;
mod templates;
mod type_change;
mod upgrade;
mod volume_settings;

use std::cell::RefCell;
use std::sync::Arc;

use node_binlog_store::is_logging;
use node_error_codes::{ER_FK_CANNOT_DROP_PARENT, ER_FORBID_SCHEMA_CHANGE, ER_TRUNCATE_ILLEGAL_FK};
use node_schema_change::{
    BatchLimits, CatalogSession, ChangeClaim, RunningChange, check_not_changing, decode_table_definition,
    drop_table, truncate_table,
};
use node_sql_catalog::accounts::Account;
use node_sql_catalog::catalog::{Catalog, ReferencingForeignKey};
use node_sql_catalog::context::SessionHost;
use node_sql_catalog::plan::Ddl;
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ForeignKey, TableName};
use node_sql_types::time_zone::SqlTimeZone;
use node_store_api::row_store::{LockWait, ReadMode, RowStore, StoreError, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{
    PendingDdl, all_tables_range, database_key, decode, definition_key, encode, encode_with_format,
    events_range, routines_ranges, scan_all, table_key, tables_range, temporary_table_key, write_table,
};
use node_tables::definition::{DatabaseDef, TableDef, TableState};

use crate::binary_log::LoggedDdl;
use crate::connection::QueryEngine;
use crate::events::last_run_key;
use crate::innodb_limits::{RECORD_TOO_LARGE_WARNING, RowFormat, check_counts, check_record_size};
use crate::session::store::SessionStore;

pub(crate) use accounts::resolve_roles;
pub(crate) use foreign_keys::renames_any_column;
pub(crate) use templates::{
    KnownCopies, StoredDatabase, TestCopy, TestState, check_not_template_of_caller, rename_templates,
};
pub(crate) use upgrade::{TableSurvey, stored_name};

/// Executes DDL statements against the catalog.
pub(crate) struct DdlExecutor<'a> {
    pub(crate) store: &'a Arc<dyn RowStore>,
    pub(crate) options: TxnOptions,
    pub(crate) wait: LockWait,
    /// The session's `lock_wait_timeout`.
    pub(crate) definition_wait: LockWait,
    /// The instance that runs the statement.
    pub(crate) host: &'a dyn SessionHost,
    pub(crate) administrator: &'a Account,
    /// Errors that IF EXISTS or IF NOT EXISTS turned into notes.
    pub(crate) notes: Vec<SqlError>,
    /// Warnings about duplicate indexes, and about values that did not fit during a table rebuild.
    pub(crate) warnings: RefCell<Vec<SqlError>>,
    /// Whether the session's `sql_mode` is strict.
    pub(crate) strict: bool,
    /// The session's `foreign_key_checks` setting.
    pub(crate) foreign_key_checks: bool,
    /// Start time of the statement, in microseconds since the Unix epoch.
    pub(crate) now_micros: i64,
    /// The session's time zone.
    pub(crate) zone: SqlTimeZone,
    /// Evaluates defaults, generated columns and CHECK constraints, using the catalog from before the
    /// statement.
    pub(crate) engine: &'a QueryEngine,
    pub(crate) catalog: &'a dyn Catalog,
    pub(crate) known_copies: &'a KnownCopies,
    /// When creating a temporary table: its internal name in the catalog.
    pub(crate) temporary: Option<String>,
    /// Whether the statement changes a temporary table that the session keeps in memory.
    pub(crate) is_local: bool,
    /// Whether the statement has left keys of a dropped table or index for garbage collection.
    pub(crate) has_garbage: bool,
    /// Ids of the tables on which this statement is running a multi-transaction schema change.
    pub(crate) changing_tables: Vec<u32>,
    /// The change that the statement is preparing, on which each of its transactions depends.
    pub(crate) claim: Option<ChangeClaim>,
    /// For CREATE TABLE ... SELECT: the change that inserts the rows.
    pub(crate) filled_by: Option<Arc<RunningChange>>,
    pub(crate) logged: Option<LoggedDdl>,
}

impl<'a> DdlExecutor<'a> {
    /// Returns the statement's access to the schema change protocol.
    pub(crate) fn catalog_session(&self) -> CatalogSession<'a> {
        CatalogSession {
            store: &**self.store,
            instance: &self.engine.context.instance.coordination,
            locks: self.engine,
            options: self.options.clone(),
            wait: self.wait,
            definition_wait: self.definition_wait,
            limits: BatchLimits::default(),
            claim: self.claim.clone(),
        }
    }

    /// Executes a DDL statement and returns the number of affected rows.
    pub(crate) fn run(&mut self, ddl: &Ddl) -> SqlResult<u64> {
        let affected = self.apply(ddl)?;
        // Wait until all commits that used the old definition are visible, because the client's next
        // statement may depend on them. For example, a tool that creates triggers and then copies the table
        // must find every row that was written before the triggers existed.
        if matches!(
            ddl,
            Ddl::Alter { .. } | Ddl::Rename(_) | Ddl::CreateTrigger { .. } | Ddl::DropTrigger { .. }
        ) {
            self.store.wait_for_other_writers(&self.options.killed).map_err(|error| {
                let reason =
                    format!("the change is committed, but earlier commits may not be visible yet: {error}");
                StoreError::OutcomeUnknown { reason }
            })?;
        }
        Ok(affected)
    }

    fn apply(&mut self, ddl: &Ddl) -> SqlResult<u64> {
        match ddl {
            Ddl::CreateDatabase { name, if_not_exists, collation } => {
                self.create_database(name, *if_not_exists, *collation)?;
                return Ok(1);
            }
            Ddl::CopyDatabase { name, template, if_not_exists } => {
                self.copy_database(name, template, *if_not_exists)?;
                return Ok(1);
            }
            Ddl::ResetDatabase { name, template, is_explicit } => {
                self.reset_database(name, template, *is_explicit)?
            }
            Ddl::AlterDatabase { name, collation } => {
                self.final_transaction(|executor, txn| {
                    let key = database_key(name);
                    let row =
                        txn.lock(&key, executor.wait)?.ok_or_else(|| SqlError::unknown_database(name))?;
                    let mut changed: StoredDatabase = decode(&row)?;
                    changed.definition.collation = *collation;
                    let format = changed.definition.format_version();
                    executor.require_format_support(format)?;
                    Ok(txn.put(key, encode_with_format(format, 1, &changed)?)?)
                })?;
                return Ok(1);
            }
            Ddl::Accounts(change) => self.change_accounts(change)?,
            Ddl::DropDatabase { name, if_exists } => return self.drop_database(name, *if_exists),
            // For CREATE TABLE ... SELECT, the caller inserts the rows.
            Ddl::CreateTable { table, if_not_exists, .. } => {
                if self.create_table((**table).clone(), *if_not_exists)? {
                    self.warn_duplicate_indexes(&[], table);
                }
            }
            Ddl::CreateTableLike { name, like, if_not_exists, temporary } => {
                let model = self.read_definition(like)?;
                let mut table = TableDef {
                    database: name.database.clone(),
                    name: name.table.clone(),
                    auto_increment: None,
                    foreign_keys: Vec::new(),
                    triggers: Vec::new(),
                    ..model
                };
                if !temporary {
                    // CHECK constraint names must be unique within a database.
                    table.checks.sort_by(|a, b| a.name.cmp(&b.name));
                    for (position, check) in table.checks.iter_mut().enumerate() {
                        check.name = format!("{}_chk_{}", name.table, position + 1);
                    }
                }
                self.create_table(table, *if_not_exists)?;
            }
            Ddl::DropTable { tables, if_exists, temporary: _ } => {
                self.drop_tables(tables, *if_exists, false)?
            }
            Ddl::CreateView { view, replace } => self.create_view(view, *replace)?,
            Ddl::DropView { views, if_exists } => self.drop_tables(views, *if_exists, true)?,
            Ddl::CreateRoutine { routine, if_not_exists } => self.create_routine(routine, *if_not_exists)?,
            Ddl::AlterRoutine { database, name, function, characteristics } => {
                self.alter_routine(database, name, *function, characteristics)?
            }
            Ddl::DropRoutine { database, name, function, if_exists } => {
                self.drop_routine(database, name, *function, *if_exists)?;
            }
            Ddl::CreateTrigger { table, trigger, order: beside, if_not_exists } => {
                self.create_trigger(table, trigger, beside.as_ref(), *if_not_exists)?;
            }
            Ddl::DropTrigger { database, name, if_exists } => {
                self.drop_trigger(database, name, *if_exists)?
            }
            Ddl::CreateEvent { event, if_not_exists } => self.create_event(event, *if_not_exists)?,
            Ddl::AlterEvent(event) => self.alter_event(event)?,
            Ddl::DropEvent { name, if_exists } => self.drop_event(name, *if_exists)?,
            Ddl::Truncate(name) => self.truncate(name)?,
            Ddl::Rename(pairs) => self.rename(pairs)?,
            Ddl::Alter { table, actions, planned_stamp } => {
                return self.alter(table, actions, *planned_stamp);
            }
        }
        Ok(0)
    }

    /// Returns `error`, or records it as a note if IF EXISTS or IF NOT EXISTS allows that.
    fn error_or_add_note(&mut self, error: SqlError, allowed: bool) -> SqlResult<()> {
        if !allowed {
            return Err(error);
        }
        self.notes.push(error);
        Ok(())
    }

    /// Runs a catalog transaction, retrying on conflict.
    pub(crate) fn transaction<T>(
        &mut self,
        mut body: impl FnMut(&mut Self, &mut dyn StoreTxn) -> SqlResult<T>,
    ) -> SqlResult<T> {
        self.catalog_session().transaction(|txn| body(self, txn))
    }

    /// Runs the transaction in which the statement takes effect, and which therefore logs it.
    fn final_transaction<T>(
        &mut self,
        mut body: impl FnMut(&mut Self, &mut dyn StoreTxn) -> SqlResult<T>,
    ) -> SqlResult<T> {
        self.transaction(|executor, txn| {
            let value = body(executor, txn)?;
            executor.log_statement(txn).map(|()| value)
        })
    }

    fn log_statement(&self, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        self.logged.as_ref().map_or(Ok(()), |statement| statement.log(txn, self.engine))
    }

    /// Lets KILL stop a statement between two batches of rows.
    fn check_not_killed(&self) -> SqlResult<()> {
        self.catalog_session().check_not_killed()
    }

    // ---- databases ----

    fn create_database(&mut self, name: &str, if_not_exists: bool, collation: Collation) -> SqlResult<()> {
        let exists = self.final_transaction(|executor, txn| {
            let key = database_key(name);
            if txn.lock(&key, executor.wait)?.is_some() {
                return Ok(true);
            }
            let database = DatabaseDef { name: name.to_owned(), collation, template: None };
            executor.require_format_support(database.format_version())?;
            txn.put(key, encode_with_format(database.format_version(), 1, &database)?)?;
            Ok(false)
        })?;
        if exists { self.error_or_add_note(SqlError::database_exists(name), if_not_exists) } else { Ok(()) }
    }

    fn drop_database(&mut self, name: &str, if_exists: bool) -> SqlResult<u64> {
        let dropped = self.final_transaction(|executor, txn| {
            let key = database_key(name);
            if txn.lock(&key, executor.wait)?.is_none() {
                return Ok(None);
            }
            // A transaction that creates an object requires its database's catalog row to be unchanged at
            // commit. Sealing the row makes this DROP DATABASE conflict with such a transaction on another
            // instance, so only one of them commits.
            txn.delete(key.clone())?;
            txn.seal(&key, None)?;
            let tables = scan_all(txn, &tables_range(name), ReadMode::Update)?;
            if executor.foreign_key_checks {
                reject_external_references(txn, name)?;
            }
            for (key, row) in &tables {
                let table: TableDef = decode(row)?;
                drop_table(txn, &table)?;
                if table.is_logged {
                    txn.seal(key, None)?;
                }
            }
            drop_events(txn, name)?;
            for range in routines_ranges(name) {
                for (key, _) in scan_all(txn, &range, ReadMode::Update)? {
                    txn.delete(key)?;
                }
            }
            Ok(Some(tables.len() as u64))
        })?;
        match dropped {
            None => self.error_or_add_note(SqlError::no_database_to_drop(name), if_exists)?,
            Some(_) => self.has_garbage = true,
        }
        Ok(dropped.unwrap_or(0))
    }

    // ---- tables ----

    /// Creates a table, or returns false if it already exists.
    fn create_table(&mut self, mut table: TableDef, if_not_exists: bool) -> SqlResult<bool> {
        table.temporary.clone_from(&self.temporary);
        self.normalize_partitions(&mut table)?;
        let exists = self.final_transaction(|executor, txn| {
            let mut table = table.clone();
            let database = database_key(&table.database);
            if txn.get(&database, ReadMode::Share)?.is_none() {
                return Err(SqlError::unknown_database(&table.database));
            }
            // Locking an existing definition would wait for the table's writers.
            let key = definition_key(&table);
            let existing = match txn.get(&key, ReadMode::Latest)? {
                None => txn.lock(&key, executor.wait)?,
                found => found,
            };
            if let Some(row) = existing {
                wait_if_table_being_populated(&decode(&row)?)?;
                return Ok(true);
            }
            // The rules for replicas, including those for foreign keys, depend on this flag.
            table.is_logged = table.temporary.is_none() && is_logging(txn)?;
            for key in table.foreign_keys.clone() {
                executor.register_with_parent_table(txn, &table, &key)?;
                key_columns::check_constraints_allow_actions(&table, &key)?;
            }
            executor.check_earlier_references(&table)?;
            executor.check_innodb_limits(None, &table)?;
            executor.apply_session_settings(&mut table)?;
            executor.choose_weights(txn, (None, &mut table), true, &[])?;
            executor.require_format_support(table.format_version())?;
            assign_column_and_index_ids(&mut table);
            table.id = executor.next_table_id(txn)?;
            table.created = u64::try_from(executor.now_micros / 1_000_000).unwrap_or(0);
            executor.catalog_session().create_table(txn, table, executor.filled_by.as_deref())?;
            Ok(false)
        })?;
        if exists {
            self.error_or_add_note(SqlError::table_exists(&table.name), if_not_exists)?;
        }
        Ok(!exists)
    }

    /// Refuses a definition that InnoDB cannot store, unless the table was already beyond the same limit.
    fn check_innodb_limits(&self, old: Option<&TableDef>, new: &TableDef) -> SqlResult<()> {
        if old.is_none_or(|old| check_counts(old).is_ok()) {
            check_counts(new)?;
        }
        let check = |table| check_record_size(table, RowFormat::of(table));
        let (Err(error), true) = (check(new), old.is_none_or(|old| check(old).is_ok())) else {
            return Ok(());
        };
        if self.engine.context.session.lock().variables.is_enabled("innodb_strict_mode") {
            return Err(error);
        }
        // The transaction may be a retry.
        let mut warnings = self.warnings.borrow_mut();
        warnings.retain(|warning| warning.code != RECORD_TOO_LARGE_WARNING);
        warnings.push(SqlError::new(RECORD_TOO_LARGE_WARNING, error.message));
        Ok(())
    }

    /// Fails with 1235 if some instance runs a release that cannot read this format version.
    fn require_format_support(&self, format_version: u8) -> SqlResult<()> {
        if self.host.all_instances_support_format(format_version)? {
            return Ok(());
        }
        Err(SqlError::unsupported("new types and collations before all instances have been upgraded"))
    }

    /// Creates or replaces a view. A view has no rows, but gets a table id so that a replaced view can be
    /// told from its predecessor.
    fn create_view(&mut self, view: &TableDef, replace: bool) -> SqlResult<()> {
        self.final_transaction(|executor, txn| {
            let key = table_key(&view.database, &view.name);
            if let Some(row) = txn.lock(&key, executor.wait)? {
                if !replace {
                    return Err(SqlError::table_exists(&view.name));
                }
                if decode::<TableDef>(&row)?.view.is_none() {
                    return Err(SqlError::wrong_object_type(&view.database, &view.name, "VIEW"));
                }
            }
            let mut view = view.clone();
            view.id = executor.next_table_id(txn)?;
            view.version = 1;
            view.created = u64::try_from(executor.now_micros / 1_000_000).unwrap_or(0);
            write_table(txn, &view)
        })
    }

    fn next_table_id(&mut self, txn: &mut dyn StoreTxn) -> SqlResult<u32> {
        if self.is_local {
            return Ok(SessionStore::allocate_table_id());
        }
        self.catalog_session().allocate_table_id(txn)
    }

    /// Drops all the tables, or none if one is missing and IF EXISTS is not given.
    fn drop_tables(&mut self, tables: &[TableName], if_exists: bool, views: bool) -> SqlResult<()> {
        let missing = self.final_transaction(|executor, txn| {
            let (mut found, mut missing) = (Vec::new(), Vec::new());
            for name in tables {
                match executor.catalog_session().lock_definition(txn, &name.database, &name.table)? {
                    Some(table) if table.view.is_some() == views => found.push(table),
                    Some(_) if views => {
                        return Err(SqlError::wrong_object_type(&name.database, &name.table, "VIEW"));
                    }
                    Some(_) | None => missing.push(format!("{}.{}", name.database, name.table)),
                }
            }
            let locked: Vec<&TableDef> = found.iter().collect();
            if let Some((child, key)) = executor.find_referencing_table(&locked)? {
                let key = &child.foreign_keys[key];
                return Err(referenced_table_error(&key.parent_table, &child, key));
            }
            if missing.is_empty() || if_exists {
                found.iter().try_for_each(|table| drop_table(txn, table))?;
            }
            Ok(missing)
        })?;
        if !missing.is_empty() {
            self.error_or_add_note(SqlError::unknown_table(missing.join(",")), if_exists)?;
        }
        self.has_garbage = true;
        Ok(())
    }

    fn truncate(&mut self, name: &TableName) -> SqlResult<()> {
        self.final_transaction(|executor, txn| {
            let table = executor.lock_table(txn, name)?;
            if let Some((child, key)) = executor.find_referencing_table(&[&table])? {
                let (database, table, key) = (&child.database, &child.name, &child.foreign_keys[key].name);
                let text = format!(
                    "Cannot truncate a table referenced in a foreign key constraint (`{database}`.`{table}`, CONSTRAINT `{key}`)"
                );
                return Err(SqlError::new(ER_TRUNCATE_ILLEGAL_FK, text));
            }
            let new_id = executor.next_table_id(txn)?;
            let mut empty = table.clone();
            executor.choose_weights(txn, (Some(&table), &mut empty), true, &[])?;
            truncate_table(txn, empty, new_id)
        })?;
        self.has_garbage = true;
        Ok(())
    }

    /// Renames tables atomically. As in `RENAME TABLE a TO b, c TO a`, a later rename may reuse a name that
    /// an earlier one has freed.
    fn rename(&mut self, pairs: &[(TableName, TableName)]) -> SqlResult<()> {
        self.final_transaction(|executor, txn| {
            for (from, to) in pairs {
                // RENAME TABLE also renames views.
                let old = executor.catalog_session().lock_definition(txn, &from.database, &from.table)?;
                let old = old.filter(|table| table.temporary.is_none());
                let old = old.ok_or_else(|| SqlError::no_such_table(&from.database, &from.table))?;
                check_not_changing(&old)?;
                let mut table = old.clone();
                executor.assign_table_name(txn, &mut table, to)?;
                table.version += 1;
                executor.update_own_constraints(&old, &mut table)?;
                write_table(txn, &table)?;
                executor.update_referencing_tables(txn, &old, &table)?;
            }
            Ok(())
        })
    }

    /// Moves a table to a new name, which must be unused. The caller must then write the definition.
    fn assign_table_name(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &mut TableDef,
        to: &TableName,
    ) -> SqlResult<()> {
        if txn.get(&database_key(&to.database), ReadMode::Share)?.is_none() {
            return Err(SqlError::unknown_database(&to.database));
        }
        if table.temporary.is_none()
            && self.catalog_session().lock_definition(txn, &to.database, &to.table)?.is_some()
        {
            return Err(SqlError::table_exists(&to.table));
        }
        if table.database != to.database && !table.triggers.is_empty() {
            return Err(SqlError::trigger_in_wrong_schema());
        }
        if table.database != to.database && table.view.is_some() {
            let (from, to) = (&table.database, &to.database);
            let text = format!("Changing schema from '{from}' to '{to}' is not allowed.");
            return Err(SqlError::new(ER_FORBID_SCHEMA_CHANGE, text));
        }
        txn.delete(definition_key(table))?;
        if let Some(stored) = table.temporary.clone() {
            let row = txn.get(&temporary_table_key(&table.database, &stored), ReadMode::Latest)?;
            if let Some(row) = row {
                let owned = PendingDdl { database: to.database.clone(), ..decode(&row)? };
                txn.delete(temporary_table_key(&table.database, &stored))?;
                txn.put(temporary_table_key(&to.database, &stored), encode(1, &owned)?)?;
            }
        }
        table.database.clone_from(&to.database);
        table.name.clone_from(&to.table);
        collation_weights::check_weights_under_new_name(txn, table)
    }

    /// Checks that a foreign key's parent table exists, and increments the version of the parent's definition
    /// so that concurrent writers notice the new child table.
    fn register_with_parent_table(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &TableDef,
        key: &ForeignKey,
    ) -> SqlResult<()> {
        if let Some(mut parent) = self.lock_parent_table(txn, table, key)? {
            parent.version += 1;
            write_table(txn, &parent)?;
        }
        Ok(())
    }

    /// Finds another table that has a foreign key to one of `tables`, and the position of that key. The
    /// caller must have locked the definitions of `tables`, which prevents new references, because adding a
    /// foreign key writes the parent table's definition.
    fn find_referencing_table(&self, tables: &[&TableDef]) -> SqlResult<Option<(Arc<TableDef>, usize)>> {
        if !self.foreign_key_checks {
            return Ok(None);
        }
        for table in tables {
            let is_included =
                |child: &ReferencingForeignKey| tables.iter().any(|table| table.id == child.table.id);
            let children = self.children_of_locked_table(table)?;
            // Report the oldest referencing table.
            let oldest =
                children.iter().filter(|child| !is_included(child)).min_by_key(|child| child.table.id);
            if let Some(child) = oldest {
                return Ok(Some((child.table.clone(), child.key)));
            }
        }
        Ok(None)
    }

    fn lock_table(&self, txn: &mut dyn StoreTxn, name: &TableName) -> SqlResult<TableDef> {
        self.catalog_session().lock_table(txn, name)
    }

    fn read_definition(&self, name: &TableName) -> SqlResult<TableDef> {
        self.catalog_session().read_definition(name)
    }
}

fn drop_events(txn: &mut dyn StoreTxn, database: &str) -> SqlResult<()> {
    for (key, row) in scan_all(txn, &events_range(database), ReadMode::Update)? {
        txn.delete(last_run_key(database, &decode::<EventDef>(&row)?.name))?;
        txn.delete(key)?;
    }
    Ok(())
}

fn referenced_table_error(parent: &str, child: &TableDef, key: &ForeignKey) -> SqlError {
    let text = format!(
        "Cannot drop table '{parent}' referenced by a foreign key constraint '{}' on table '{}'.",
        key.name, child.name
    );
    SqlError::new(ER_FK_CANNOT_DROP_PARENT, text)
}

/// Fails with 3730 if a table in another database references a table in `database`.
fn reject_external_references(txn: &mut dyn StoreTxn, database: &str) -> SqlResult<()> {
    for (_, row) in scan_all(txn, &all_tables_range(), ReadMode::Latest)? {
        let child: TableDef = decode(&row)?;
        let refers = child.foreign_keys.iter().find(|key| key.parent_database == database);
        if let Some(key) = refers.filter(|_| child.database != database) {
            return Err(referenced_table_error(&key.parent_table, &child, key));
        }
    }
    Ok(())
}

/// Makes the statement wait if the table is still being filled by CREATE TABLE ... SELECT.
fn wait_if_table_being_populated(table: &TableDef) -> SqlResult<()> {
    if table.state == TableState::Unfilled { Err(SqlError::ddl_wait_timeout(table.id)) } else { Ok(()) }
}

/// Assigns ids to the columns and indexes of a new table.
fn assign_column_and_index_ids(table: &mut TableDef) {
    for (position, column) in table.columns.iter_mut().enumerate() {
        column.id = u32::try_from(position).unwrap_or(u32::MAX) + 1;
        column.backfill_value = None;
        column.is_computed_on_read = false;
    }
    table.next_column_id = u32::try_from(table.columns.len()).unwrap_or(u32::MAX) + 1;
    table.indexes.sort_by_key(|index| !index.primary);
    // Index id 1 is reserved for the primary key, even if the table has none.
    table.next_index_id = if table.primary().is_some() { 1 } else { 2 };
    for index in &mut table.indexes {
        index.id = table.next_index_id;
        table.next_index_id += 1;
    }
}
