//! `CREATE DATABASE … FROM TEMPLATE` and `RESET DATABASE` (`docs/rfcs/0030-test-databases.md`).
//!
//! Both make a database equal to a snapshot of its template, in one transaction. A table that has the template's
//! definition gets only the rows that differ. Any other table is copied under a new ID.

mod definitions;
mod origins;
mod renaming;
mod rows;
mod test_state;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use node_binlog_store::is_logging;
use node_coordination::table_locks::MetadataLockMode;
use node_error_codes::ER_FK_CANNOT_DROP_PARENT;
use node_locks::Mutex;
use node_schema_change::{check_not_changing, drop_table};
use node_sql_catalog::plan::Template;
use node_sql_types::error::{NO_EFFECT_WARNING, SqlError, SqlResult};
use node_sql_types::schema::programs::Routine;
use node_store_api::changes::TableChanges;
use node_store_api::row_store::{Isolation, ReadMode, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{
    database_key, decode, encode, encode_with_format, routine_key, routines_ranges, scan_all, stamp,
    table_key, table_version_stamp, tables_range, write_table,
};
use node_tables::definition::{TableDef, TableState};

use super::{DdlExecutor, drop_events};
use definitions::DefinitionCopier;
pub(crate) use origins::{StoredDatabase, check_not_template_of_caller};
pub(crate) use renaming::rename_templates;
pub(crate) use test_state::{TestCopy, TestState};

/// The instance forgets all copies when it knows this many, because other instances may have dropped them.
const KNOWN_COPIES_MAX: usize = 1024;

type Tables = BTreeMap<String, Arc<TableDef>>;

/// Identifies the contents of a table on this instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TableVersion {
    definition: u64,
    changes: TableChanges,
    /// The instance's AUTO_INCREMENT counter, which a transaction advances even if it rolls back.
    counter: Option<u64>,
}

/// The versions at which the tables of a copy and of its template were equal, by table name.
type EqualVersions = HashMap<String, (TableVersion, TableVersion)>;

/// What this instance remembers of each copy. It only saves work: a table that is not listed is compared.
#[derive(Default)]
pub(crate) struct KnownCopies(Mutex<HashMap<String, Arc<EqualVersions>>>);

impl KnownCopies {
    fn get(&self, database: &str) -> Arc<EqualVersions> {
        self.0.lock().get(database).cloned().unwrap_or_default()
    }

    fn set(&self, database: &str, versions: EqualVersions) {
        let mut all = self.0.lock();
        if all.len() >= KNOWN_COPIES_MAX {
            all.clear();
        }
        all.insert(database.to_owned(), Arc::new(versions));
    }
}

/// A consistent state of the template.
struct TemplateSnapshot {
    txn: Box<dyn StoreTxn>,
    database: StoredDatabase,
    tables: Tables,
    routines: Vec<Routine>,
    /// The versions from before the snapshot. They are still current only if the snapshot has all their changes.
    earlier_versions: HashMap<String, TableVersion>,
}

/// The tables of the copy that a reset has locked.
#[derive(Default)]
struct LockedTables {
    /// The definitions by name, or `None` where the copy has none.
    tables: BTreeMap<String, Option<Arc<TableDef>>>,
    /// The tables that gain or lose a child table.
    parents: BTreeSet<String>,
}

impl DdlExecutor<'_> {
    pub(super) fn copy_database(
        &mut self,
        name: &str,
        template: &Template,
        if_not_exists: bool,
    ) -> SqlResult<()> {
        let versions = self.transaction(|executor, txn| {
            executor.check_templates_allowed(txn)?;
            if txn.lock(&database_key(name), executor.wait)?.is_some() {
                return Ok(None);
            }
            executor.synchronize(txn, name, None, template).map(Some)
        })?;
        let Some(versions) = versions else {
            return self.error_or_add_note(SqlError::database_exists(name), if_not_exists);
        };
        self.known_copies.set(name, versions);
        if self.catalog.events()?.iter().any(|event| event.database == template.name) {
            let text = format!("The events of '{}' were not copied", template.name);
            self.warnings.borrow_mut().push(SqlError::new(NO_EFFECT_WARNING, text));
        }
        Ok(())
    }

    pub(super) fn reset_database(
        &mut self,
        name: &str,
        template: &Template,
        is_explicit: bool,
    ) -> SqlResult<()> {
        let versions = self.transaction(|executor, txn| {
            executor.check_templates_allowed(txn)?;
            let database = StoredDatabase::read(txn, name, ReadMode::Update)?;
            // The statement was authorized for this template.
            let database =
                database.filter(|it| is_explicit || it.definition.template.as_ref() == Some(&template.name));
            let database = database.ok_or_else(SqlError::stale_definition)?;
            if !is_explicit {
                drop_events(txn, name)?;
            }
            executor.synchronize(txn, name, Some(&database), template)
        })?;
        self.known_copies.set(name, versions);
        Ok(())
    }

    fn check_templates_allowed(&self, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        if is_logging(txn)? {
            return Err(SqlError::unsupported("template databases while the binary log is on"));
        }
        Ok(())
    }

    /// Makes a database, whose catalog row is locked, equal to its template. The result holds once `txn` commits.
    fn synchronize(
        &mut self,
        txn: &mut dyn StoreTxn,
        name: &str,
        current: Option<&StoredDatabase>,
        template: &Template,
    ) -> SqlResult<EqualVersions> {
        self.store.wait_for_acknowledged_commits(&self.options.killed)?;
        let mut source = self.read_template(&template.name)?;
        let version = self.engine.context.instance.variables.version;
        let copier = DefinitionCopier::new(template, name, &source.tables, &source.routines, version);
        let database = source.database.copied_to(name, current);
        if current != Some(&database) {
            txn.put(
                database_key(name),
                encode_with_format(database.definition.format_version(), 1, &database)?,
            )?;
        }
        let routines = source.routines.iter().map(|routine| copier.routine(routine));
        replace_routines(txn, name, routines.collect::<SqlResult<_>>()?)?;

        let mut equal = EqualVersions::clone(&self.known_copies.get(name));
        let LockedTables { tables: locked, parents } =
            self.lock_changed_tables(txn, name, (&source.tables, &copier), &equal)?;
        equal.retain(|table, _| source.tables.contains_key(table) && !locked.contains_key(table));
        let mut record = |table: &str, version| {
            equal.extend(source.earlier_versions.get(table).map(|of| (table.to_owned(), (version, *of))));
        };
        let mut missing = Vec::new();
        for (table, current) in locked {
            let model = source.tables.get(&table);
            let wanted = model
                .map(|model| copier.table(model, self.store.last_auto_increment(model.id)))
                .transpose()?;
            match (current, model.zip(wanted)) {
                (Some(current), Some((model, wanted))) if definitions::is_same(&current, &wanted) => {
                    let is_parent = parents.contains(&table);
                    record(
                        &table,
                        self.reset_rows(txn, &current, (&mut *source.txn, model), &wanted, is_parent)?,
                    );
                }
                (current, wanted) => {
                    current.iter().try_for_each(|table| drop_table(txn, table))?;
                    self.has_garbage |= current.is_some();
                    missing.extend(wanted);
                }
            }
        }
        // This comes last, because the lock on the counter of table IDs stops DDL in all databases.
        let mut loader = rows::Loader::default();
        for (model, mut table) in missing {
            (table.id, table.version, table.created) = (self.next_table_id(txn)?, 1, self.now_seconds());
            let mut version = self.table_version(&table);
            if loader.copy(txn, table.id, (&mut *source.txn, model), &self.catalog_session())? {
                version.changes = version.changes.after_commit();
            }
            write_table(txn, &table)?;
            record(&table.name, version);
        }
        Ok(equal)
    }

    fn read_template(&self, name: &str) -> SqlResult<TemplateSnapshot> {
        let tables = self.catalog.all_tables(name)?;
        let earlier_versions =
            tables.iter().map(|table| (table.name.clone(), self.table_version(table))).collect();
        let isolation = Isolation::RepeatableRead;
        let mut txn = self.store.begin(TxnOptions { isolation, read_only: true, ..self.options.clone() });
        txn.begin_statement()?;
        let database = StoredDatabase::read(&mut *txn, name, ReadMode::Snapshot)?;
        let database = database.ok_or_else(|| SqlError::unknown_database(name))?;
        let mut tables = self.read_tables(&mut *txn, name, ReadMode::Snapshot)?;
        tables.retain(|_, table| table.state != TableState::Unfilled);
        let routines = read_routines(&mut *txn, name, ReadMode::Snapshot)?;
        Ok(TemplateSnapshot { txn, database, tables, routines, earlier_versions })
    }

    /// Returns the permanent tables and views of a database, and decodes only those that are not cached.
    fn read_tables(&self, txn: &mut dyn StoreTxn, database: &str, mode: ReadMode) -> SqlResult<Tables> {
        let cached = self.catalog.all_tables(database)?;
        let cached: HashMap<u64, _> =
            cached.into_iter().map(|table| (table_version_stamp(&table), table)).collect();
        let mut tables = Tables::new();
        for (_, row) in scan_all(txn, &tables_range(database), mode)? {
            let table = cached.get(&stamp(&row)).cloned().map_or_else(|| decode(&row).map(Arc::new), Ok)?;
            if table.temporary.is_none() {
                tables.insert(table.name.clone(), table);
            }
        }
        Ok(tables)
    }

    /// Returns the largest AUTO_INCREMENT value that this instance has given out or seen since the last renumbering.
    fn counter(&self, table: &TableDef) -> Option<u64> {
        self.store.peek_auto_increment(table.id)?;
        self.store.reset_auto_increment_if_altered(table.id, table.auto_increment_resets);
        self.store.peek_auto_increment(table.id)
    }

    fn table_version(&self, table: &TableDef) -> TableVersion {
        let changes = self.store.changes().table_changes(table.id);
        TableVersion { definition: table_version_stamp(table), changes, counter: self.counter(table) }
    }

    /// Locks the definitions of the tables that may differ from the template's, and of the parents of those that will be
    /// created or dropped. That waits for their open writers, whose commits can change further tables, so it repeats
    /// until it finds no more.
    fn lock_changed_tables(
        &self,
        txn: &mut dyn StoreTxn,
        database: &str,
        (template, copier): (&Tables, &DefinitionCopier<'_>),
        equal: &EqualVersions,
    ) -> SqlResult<LockedTables> {
        let mut locked = LockedTables::default();
        loop {
            let tables = self.read_tables(txn, database, ReadMode::Latest)?;
            let is_equal = |name: &String| match (equal.get(name), tables.get(name), template.get(name)) {
                (Some(known), Some(copy), Some(model)) => {
                    *known == (self.table_version(copy), self.table_version(model))
                }
                _ => false,
            };
            let names = tables.keys().chain(template.keys());
            let is_needed = |name: &String| locked.parents.contains(name) || !is_equal(name);
            let changed: BTreeSet<_> =
                names.filter(|name| !locked.tables.contains_key(*name) && is_needed(name)).collect();
            if changed.is_empty() {
                return Ok(locked);
            }
            for table in changed.iter().filter_map(|name| tables.get(*name)) {
                self.engine.lock_table(table, MetadataLockMode::Write)?;
            }
            for name in changed {
                let current = self.lock_for_reset(txn, database, name)?;
                let child = template.get(name).filter(|model| !model.foreign_keys.is_empty());
                let wanted = child.map(|model| copier.table(model, None)).transpose()?;
                if !current
                    .as_ref()
                    .zip(wanted.as_ref())
                    .is_some_and(|(old, new)| definitions::is_same(old, new))
                {
                    let keys = current.iter().chain(&wanted).flat_map(|table| &table.foreign_keys);
                    let own = keys.filter(|key| key.parent_database == database);
                    locked.parents.extend(own.map(|key| key.parent_table.clone()));
                }
                locked.tables.insert(name.clone(), current.map(Arc::new));
            }
        }
    }

    fn lock_for_reset(
        &self,
        txn: &mut dyn StoreTxn,
        database: &str,
        name: &str,
    ) -> SqlResult<Option<TableDef>> {
        let Some(table) = self.catalog_session().lock_definition(txn, database, name)? else {
            return Ok(None);
        };
        check_not_changing(&table)?;
        if txn.has_other_writers() {
            // Of this transaction and one that uses the table on another instance, only one can now commit.
            write_table(txn, &table)?;
            txn.seal(&table_key(database, name), None)?;
        }
        let children = self.children_of_locked_table(&table)?;
        if let Some(child) = children.iter().find(|child| child.table.database != database) {
            let text = format!(
                "Cannot reset database '{database}', because '{}.{}' has a foreign key to its table '{name}'",
                child.table.database, child.table.name
            );
            return Err(SqlError::new(ER_FK_CANNOT_DROP_PARENT, text));
        }
        Ok(Some(table))
    }

    /// Writes the keys in which a table differs from the template's, and returns its version after the commit.
    /// A table whose children change gets a new version in any case, so that its writers notice them.
    fn reset_rows(
        &self,
        txn: &mut dyn StoreTxn,
        current: &TableDef,
        source: (&mut dyn StoreTxn, &TableDef),
        wanted: &TableDef,
        has_other_children: bool,
    ) -> SqlResult<TableVersion> {
        let version = self.table_version(current);
        let has_written = rows::write_difference(txn, current, source, &self.catalog_session())?;
        let has_same_counter = version.counter.is_none() && current.auto_increment == wanted.auto_increment;
        if !has_written && has_same_counter && !has_other_children {
            return Ok(version);
        }
        // Every instance discards its counters for the table.
        let table = TableDef {
            version: current.version + 1,
            auto_increment: wanted.auto_increment,
            auto_increment_resets: Some(current.auto_increment_resets.unwrap_or(0) + 1),
            ..current.clone()
        };
        write_table(txn, &table)?;
        let changes = if has_written { version.changes.after_commit() } else { version.changes };
        Ok(TableVersion { definition: table_version_stamp(&table), changes, counter: None })
    }
}

fn read_routines(txn: &mut dyn StoreTxn, database: &str, mode: ReadMode) -> SqlResult<Vec<Routine>> {
    let mut routines = Vec::new();
    for range in routines_ranges(database) {
        for (_, row) in scan_all(txn, &range, mode)? {
            routines.push(decode(&row)?);
        }
    }
    Ok(routines)
}

fn replace_routines(txn: &mut dyn StoreTxn, database: &str, wanted: Vec<Routine>) -> SqlResult<()> {
    let current = read_routines(txn, database, ReadMode::Latest)?;
    if current == wanted {
        return Ok(());
    }
    let key = |routine: &Routine| routine_key(database, &routine.name, routine.returns.is_some());
    current.iter().try_for_each(|routine| txn.delete(key(routine)))?;
    wanted.iter().try_for_each(|routine| Ok(txn.put(key(routine), encode(1, routine)?)?))
}
