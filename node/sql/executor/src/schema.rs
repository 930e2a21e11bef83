//! The catalog as statements see it, backed by a cache that all sessions of an instance share.

mod builtin_routines;
mod cached_objects;
mod foreign_key_index;
pub(crate) mod rds_configuration;
mod substitutes;
mod table_cache;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use node_locks::{Mutex, RwLock};
use node_sql_catalog::accounts::builtin::builtin_definer;
use node_sql_catalog::accounts::{Accounts, EffectivePrivileges};
use node_sql_catalog::catalog::{Catalog, ReferencingForeignKey, TableStats};
use node_sql_catalog::context::{InstanceState, SessionContext};
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_catalog::schema::statistics::TableStatistics;
use node_sql_catalog::schema::stored_program::CompiledRoutine;
use node_sql_catalog::schema::stored_statistics::{MIN_STORED_ROWS, count_small_table};
use node_sql_frontend::{compile_routine, compile_trigger, system_tables};
use node_sql_parser::stored_program::StoredProgram;
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::programs::Routine;
use node_sql_types::types::Value;
use node_store_api::keys::{ROW_INDEX, index_range, is_row_key};
use node_store_api::row_store::{
    Isolation, Key, KeyRange, OpenTransaction, ReadFreshness, ReadMode, RowStore, StoreTxn, TxnOptions,
    WriteConflict,
};
use node_tables::catalog_rows::{
    accounts_range, all_events_range, all_tables_range, database_key, databases_range, decode, routine_key,
    routines_ranges, scan_all, table_key, tables_range,
};
use node_tables::definition::{DatabaseDef, TableDef, TableState};
use node_tables::encoding::decode_row;
use serde::Deserialize;

use crate::auto_increment::largest_used_value;
use crate::ddl::KnownCopies;
use crate::events::{decode_last_run, last_run_key};
use crate::session::store::is_local_name;
use crate::table_damage::TableDamage;
use cached_objects::CachedCatalogObjects;
use foreign_key_index::{ForeignKeyIndex, ReferencingForeignKeys, ReloadedTable, replace_child};
use substitutes::follows_tests;
use table_cache::TableDefinitionCache;

pub(crate) use builtin_routines::is_unsupported_procedure;
pub(crate) use cached_objects::UsedDatabases;

/// Returns the definition of a system database, if `name` is one.
fn system_database(name: &str) -> Option<DatabaseDef> {
    let name = if name.eq_ignore_ascii_case("information_schema") { "information_schema" } else { name };
    if !system_tables::databases().any(|cached| cached == name) {
        return None;
    }
    let collation = match name {
        "information_schema" | "mysql" => Collation::by_name("utf8mb3_general_ci"),
        _ => None,
    };
    Some(DatabaseDef { name: name.to_owned(), collation: collation.unwrap_or_default(), template: None })
}

/// The catalog cache shared by all sessions of an instance.
pub(crate) struct SchemaCache {
    store: Arc<dyn RowStore>,
    instance: Arc<InstanceState>,
    cached: RwLock<CachedCatalogObjects>,
    tables: TableDefinitionCache,
    pub(crate) known_copies: KnownCopies,
}

impl SchemaCache {
    pub(crate) fn new(store: Arc<dyn RowStore>, instance: Arc<InstanceState>) -> Self {
        let (tables, known_copies) = Default::default();
        Self { store, instance, cached: RwLock::default(), tables, known_copies }
    }
    /// Clears the cached accounts and privileges. Call this after the administrator account changes.
    pub(crate) fn invalidate_accounts(&self) {
        let mut cached = self.cached.write();
        cached.accounts = None;
        cached.privileges.clear();
    }
    /// Returns a catalog view for use before a session exists, such as during login.
    pub(crate) fn catalog_view_for_login(self: &Arc<Self>) -> SchemaView {
        SchemaView {
            cache: self.clone(),
            has_used_stored_objects: AtomicBool::new(false),
            used_databases: None,
            freshness: ReadFreshness::Local,
            killed: Arc::default(),
            temporary_table_name: HashMap::new(),
            local_store: None,
            account: self.instance.administrator.current().name.clone(),
            roles: Vec::new(),
            is_management: true,
            follows_tests: false,
            cluster_row_locks: false,
        }
    }
    /// Returns the catalog view for a statement of the session.
    pub(crate) fn view(self: &Arc<Self>, context: &SessionContext) -> SchemaView {
        let session = context.session.lock();
        SchemaView {
            cache: self.clone(),
            has_used_stored_objects: AtomicBool::new(false),
            used_databases: None,
            freshness: context.instance.read_freshness(&session, false),
            follows_tests: follows_tests(&context.instance, &session),
            killed: session.kill.flag(),
            temporary_table_name: session.temporary_tables.clone(),
            local_store: session.local_store.clone(),
            account: session.account.clone(),
            roles: session.roles.clone(),
            is_management: session.is_management,
            cluster_row_locks: context.instance.variables.has_cluster_row_locks(),
        }
    }

    /// Returns whether lookups in these databases still find what they found at an earlier catalog version.
    pub(crate) fn is_unchanged_since(&self, version: u64, used: &UsedDatabases) -> bool {
        self.refresh();
        self.cached.read().is_unchanged_since(version, used)
    }

    /// Returns the current catalog version, and discards the cached objects that have changed up to it.
    fn refresh(&self) -> u64 {
        let version = self.store.catalog_version();
        if self.cached.read().version >= version {
            return version;
        }
        let mut cached = self.cached.write();
        if cached.version < version {
            if let Some(keys) = self.store.changes().changed_catalog_keys(cached.version, version) {
                cached.version = version;
                keys.iter().for_each(|key| cached.invalidate(key));
                self.tables.evict(&keys);
            } else {
                *cached = CachedCatalogObjects::empty(version);
                self.tables.evict_temporary_tables();
            }
        }
        version
    }
}

/// The catalog as one statement sees it: system tables, the cache and the row store behind it.
pub(crate) struct SchemaView {
    cache: Arc<SchemaCache>,
    has_used_stored_objects: AtomicBool,
    /// Set for a view with which a cached plan is made.
    used_databases: Option<Mutex<UsedDatabases>>,
    freshness: ReadFreshness,
    killed: Arc<AtomicBool>,
    /// The session's temporary tables.
    temporary_table_name: HashMap<(String, String), String>,
    /// The session's own row store, if the session keeps temporary tables in memory.
    local_store: Option<Arc<dyn RowStore>>,
    /// The session's account and active roles.
    account: AccountName,
    roles: Vec<AccountName>,
    is_management: bool,
    /// See [`follows_tests`].
    follows_tests: bool,
    /// Whether lock listings include the transactions of other instances.
    cluster_row_locks: bool,
}

impl SchemaView {
    /// Returns whether a lookup has involved a table, a view, a routine or the grant tables.
    pub(crate) fn has_used_stored_objects(&self) -> bool {
        self.has_used_stored_objects.load(Ordering::Relaxed)
    }

    /// Returns a view that records in which databases it looks for objects.
    pub(crate) fn recording_databases(self) -> Self {
        Self { used_databases: Some(Mutex::default()), ..self }
    }

    /// Returns what [`Self::recording_databases`] has recorded.
    pub(crate) fn take_used_databases(&self) -> UsedDatabases {
        self.used_databases.as_ref().map(|used| std::mem::take(&mut *used.lock())).unwrap_or_default()
    }

    fn note_database(&self, name: &str) {
        if let Some(mut used) = self.used_databases.as_ref().map(Mutex::lock)
            && !used.names.iter().any(|known| known == name)
        {
            used.names.push(name.to_owned());
        }
    }

    fn note_all_databases(&self) {
        self.used_databases.iter().for_each(|used| used.lock().has_listed_all = true);
    }

    /// Returns a view without the session's temporary tables, so that the tables they shadow are visible.
    pub(crate) fn without_temporary_tables(self) -> Self {
        Self { temporary_table_name: HashMap::new(), ..self }
    }

    /// Reads a catalog row, bypassing the cache.
    pub(crate) fn load_current<T: for<'a> Deserialize<'a>>(&self, key: &Key) -> SqlResult<Option<T>> {
        self.begin(self.freshness)?.get(key, ReadMode::Snapshot)?.as_deref().map(decode).transpose()
    }

    fn store(&self) -> &Arc<dyn RowStore> {
        self.local_store.as_ref().unwrap_or(&self.cache.store)
    }

    fn begin(&self, freshness: ReadFreshness) -> SqlResult<Box<dyn StoreTxn>> {
        let mut txn = self.store().begin(TxnOptions {
            isolation: Isolation::ReadCommitted,
            freshness,
            read_only: true,
            lock_wait: Duration::from_secs(1),
            killed: self.killed.clone(),
            ..TxnOptions::default()
        });
        txn.begin_statement()?;
        Ok(txn)
    }

    fn read_catalog_row(&self, key: &Key) -> SqlResult<Option<Bytes>> {
        let row = self.begin(ReadFreshness::Local)?.get(key, ReadMode::Snapshot)?;
        if row.is_none() && self.freshness == ReadFreshness::Global {
            // Another instance may have just created this catalog row, so look again with a cluster-wide
            // up-to-date read.
            return Ok(self.begin(ReadFreshness::Global)?.get(key, ReadMode::Snapshot)?);
        }
        Ok(row)
    }

    pub(crate) fn load<T: for<'a> Deserialize<'a>>(&self, key: &Key) -> SqlResult<Option<T>> {
        self.read_catalog_row(key)?.as_deref().map(decode).transpose()
    }

    fn load_all<T: for<'a> Deserialize<'a>>(&self, range: &KeyRange) -> SqlResult<Vec<T>> {
        let rows = scan_all(&mut *self.begin(self.freshness)?, range, ReadMode::Snapshot)?;
        rows.iter().map(|(_, row)| decode(row)).collect()
    }

    /// Returns the table definitions in a key range, including the temporary tables of all sessions.
    fn load_table_definitions(&self, range: &KeyRange) -> SqlResult<Vec<Arc<TableDef>>> {
        let version = self.cache.refresh();
        let mut txn = self.begin(self.freshness)?;
        // Taking the snapshot may apply other instances' changes to the catalog.
        txn.take_snapshot()?;
        self.cache.refresh();
        if let Some(tables) = self.cache.cached.read().table_lists.get(&range.start) {
            return Ok(tables.clone());
        }
        let tables = self.cache.tables.read_all(range, scan_all(&mut *txn, range, ReadMode::Snapshot)?)?;
        self.update_cache(version, |cached| {
            _ = cached.table_lists.insert(range.start.clone(), tables.clone())
        });
        Ok(tables)
    }

    pub(crate) fn permanent_table_by_id(&self, id: u32) -> SqlResult<Option<Arc<TableDef>>> {
        self.note_all_databases();
        Ok(self
            .load_table_definitions(&all_tables_range())?
            .into_iter()
            .find(|table| table.id == id && table.temporary.is_none() && table.view.is_none()))
    }

    pub(crate) fn table_damage(&self, table: &TableDef) -> SqlResult<Option<TableDamage>> {
        if table.temporary.is_some() {
            return Ok(None);
        }
        let version = self.cache.refresh();
        if let Some((table_version, found)) = self.cache.cached.read().damage.get(&table.id)
            && *table_version == table.version
        {
            return Ok(found.clone());
        }
        let damage = TableDamage::find(&mut *self.begin(ReadFreshness::Local)?, table)?;
        self.update_cache(version, |cached| {
            _ = cached.damage.insert(table.id, (table.version, damage.clone()))
        });
        Ok(damage)
    }

    /// Returns the internal catalog name of one of the session's temporary tables.
    fn temporary_table_name(&self, database: &str, table: &str) -> Option<&String> {
        // Fast path: most sessions have no temporary tables, and this runs for every table of every
        // statement.
        if self.temporary_table_name.is_empty() {
            return None;
        }
        self.temporary_table_name.get(&(database.to_owned(), table.to_owned()))
    }

    /// Returns the stored definition of a table, even if CREATE TABLE ... SELECT is still filling it.
    fn stored_table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>> {
        let version = self.cache.refresh();
        self.has_used_stored_objects.store(true, Ordering::Relaxed);
        let key = table_key(database, table);
        if is_local_name(table) {
            // Other sessions use the same name, so the definition must stay out of the shared cache.
            return Ok(self.load(&key)?.map(Arc::new));
        }
        if let Some(found) = self.cache.tables.get(&key, version) {
            return Ok(Some(found));
        }
        let Some(row) = self.read_catalog_row(&key)? else { return Ok(None) };
        let found = self.cache.tables.read(&key, &row)?;
        if self.cache.store.catalog_version() == version {
            self.cache.tables.put(key, found.clone(), version);
        }
        Ok(Some(found))
    }

    /// Returns the session's privileges, which decide which objects are listed.
    fn session_privileges(&self) -> SqlResult<Arc<EffectivePrivileges>> {
        self.effective_privileges(&self.account, &self.roles)
    }

    /// Returns the tables of a database that the session may see. `permanent_only` ignores temporary tables.
    fn visible_tables(&self, database: &str, permanent_only: bool) -> SqlResult<Vec<Arc<TableDef>>> {
        self.note_database(database);
        let computed = system_tables::tables(database);
        let rights = self.session_privileges()?;
        if !computed.is_empty() {
            let visible = |table: &&Arc<TableDef>| {
                rights.is_superuser()
                    || system_tables::is_public(&table.database, &table.name)
                    || rights.can_see_table(&table.database, &table.name)
            };
            return Ok(computed.iter().filter(visible).cloned().collect());
        }
        let mut all = self.load_table_definitions(&tables_range(database))?;
        for (_, stored) in self.temporary_table_name.iter().filter(|(name, _)| name.0 == database) {
            if is_local_name(stored) {
                all.extend(self.stored_table(database, stored)?);
            }
        }
        // This session's temporary tables shadow permanent ones; those of other sessions are hidden.
        let own = |stored: &String| self.temporary_table_name.values().any(|own| own == stored);
        all.retain(|table| match &table.temporary {
            Some(stored) => !permanent_only && own(stored),
            None if table.state == TableState::Unfilled => false,
            None => permanent_only || self.temporary_table_name(database, &table.name).is_none(),
        });
        if !self.temporary_table_name.is_empty() {
            all.sort_by(|a, b| a.name.cmp(&b.name));
        }
        if !rights.is_superuser() {
            all.retain(|table| table.temporary.is_some() || rights.can_see_table(database, &table.name));
        }
        Ok(all)
    }

    /// Looks up the definer account of a stored program, and stores in `program` any error that `check` finds
    /// in the definer's privileges. The result can be cached, because account changes bump the catalog
    /// version.
    fn resolve_definer(
        &self,
        program: &mut StoredProgram,
        check: impl FnOnce(&EffectivePrivileges, String) -> Option<SqlError>,
    ) -> SqlResult<()> {
        let Some(definer) = program.definer.as_ref().filter(|definer| **definer != AccountName::default())
        else {
            return Ok(());
        };
        program.definer_error = match self.accounts()?.get(definer) {
            Some(account) => {
                program.definer_roles.clone_from(&account.default_roles);
                check(&*self.effective_privileges(definer, &account.default_roles)?, definer.grantee())
            }
            None => Some(SqlError::unknown_definer(definer.grantee())),
        };
        Ok(())
    }

    /// Returns the stored routines of all databases, regardless of the session's privileges.
    fn stored_routines(&self) -> SqlResult<Vec<Routine>> {
        self.note_all_databases();
        let mut all = Vec::new();
        for database in self.load_all::<DatabaseDef>(&databases_range())? {
            all.extend(self.all_routines(&database.name)?);
        }
        Ok(all)
    }

    fn load_referencing_foreign_keys(&self, parent: &TableDef) -> SqlResult<ReferencingForeignKeys> {
        let version = self.cache.refresh();
        let cached = self.cache.cached.read().foreign_keys.as_ref().map(|index| index.get(parent));
        let Some((mut keys, outdated)) = cached else {
            let index = ForeignKeyIndex::new(self.load_table_definitions(&all_tables_range())?);
            let (keys, _) = index.get(parent);
            self.update_cache(version, |cached| cached.foreign_keys = Some(index));
            return Ok(keys);
        };
        if outdated.is_empty() {
            return Ok(keys);
        }
        let (mut txn, name, mut reloaded) =
            (self.begin(ReadFreshness::Local)?, parent.table_name(), Vec::new());
        txn.prefetch(&mut outdated.iter().map(|(key, _)| key))?;
        for (key, outdated_at) in outdated {
            let row = txn.get(&key, ReadMode::Snapshot)?;
            let table = row.map(|row| self.cache.tables.read(&key, &row)).transpose()?;
            replace_child(&mut keys, &name, &key, table.as_ref());
            reloaded.push(ReloadedTable { key, outdated_at, table });
        }
        if let Some(index) = &mut self.cache.cached.write().foreign_keys {
            reloaded.into_iter().for_each(|table| index.update(table));
        }
        Ok(keys)
    }

    /// Updates the shared cache with data that was read at catalog version `version`.
    fn update_cache(&self, version: u64, change: impl FnOnce(&mut CachedCatalogObjects)) {
        let mut cached = self.cache.cached.write();
        // Skip the update if the catalog has changed since the data was read.
        if cached.version == version && self.cache.store.catalog_version() == version {
            change(&mut cached);
        }
    }
}

impl Catalog for SchemaView {
    fn planner_statistics(&self, table: &TableDef) -> Arc<TableStatistics> {
        self.cache.instance.statistics.get(table, &**self.store())
    }
    fn table_stats(&self, table: &TableDef) -> SqlResult<TableStats> {
        if table.id == 0 || table.view.is_some() {
            return Ok(TableStats::default());
        }
        let store = self.store();
        let (range, statistics) = (index_range(table.id, ROW_INDEX), self.planner_statistics(table));
        let mut rows = store.estimate_rows(&range);
        if !statistics.is_from_storage() && rows < Some(MIN_STORED_ROWS) && !store.is_cached(&range) {
            rows = Some(count_small_table(table.id, &mut *self.begin(ReadFreshness::Local)?, &self.killed)?);
        }
        let statistics = statistics.with_rows(rows);
        let changed_micros = self.cache.instance.performance.table_io.lock().last_modified(table.id);
        let counts =
            TableStats { statistics, next_auto_increment: None, last_modified_micros: changed_micros };
        let Some(column) = table.auto_increment_column() else { return Ok(counts) };
        store.reset_auto_increment_if_altered(table.id, table.auto_increment_resets);
        let last = match store.last_auto_increment(table.id) {
            Some(last) => last.max(table.auto_increment.unwrap_or(1) - 1),
            None => largest_used_value(
                table,
                column,
                &mut *self.begin(ReadFreshness::Local)?,
                ReadMode::Snapshot,
            )?,
        };
        Ok(TableStats { next_auto_increment: (last > 0).then(|| last.saturating_add(1)), ..counts })
    }
    fn table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>> {
        self.permanent_table(
            database,
            self.temporary_table_name(database, table).map_or(table, String::as_str),
        )
    }

    fn visible_table_by_id(&self, id: u32) -> SqlResult<Option<Arc<TableDef>>> {
        let rights = self.session_privileges()?;
        Ok(self.permanent_table_by_id(id)?.filter(|table| {
            table.state != TableState::Unfilled
                && (rights.is_superuser() || rights.can_see_table(&table.database, &table.name))
        }))
    }

    fn permanent_table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>> {
        self.note_database(database);
        if let Some(computed) = system_tables::table(database, table) {
            if computed.database == "mysql" {
                self.has_used_stored_objects.store(true, Ordering::Relaxed);
            }
            return Ok(Some(computed));
        }
        let found = self.stored_table(database, table)?;
        if self.follows_tests && !is_local_name(table) && self.is_reader_held(database)? {
            return self.substitute(database, table, found);
        }
        let is_here = |table: &TableDef| {
            let name = (table.database.clone(), table.name.clone());
            self.cache.instance.tables_being_filled.lock().contains(&name)
        };
        Ok(found.filter(|table| table.state != TableState::Unfilled || is_here(table)))
    }

    fn tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>> {
        self.visible_tables(database, false)
    }

    fn permanent_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>> {
        self.visible_tables(database, true)
    }

    fn open_transactions(&self) -> Vec<OpenTransaction> {
        let store = &self.cache.store;
        if self.cluster_row_locks { store.open_transactions_in_cluster() } else { store.open_transactions() }
    }

    fn write_conflicts(&self, after: u64) -> Vec<WriteConflict> {
        self.cache.store.conflicts(after)
    }

    fn committed_row(&self, table: &TableDef, key: &Key) -> SqlResult<Option<Vec<Value>>> {
        let row = match self.read_catalog_row(key)? {
            Some(row_key) if !is_row_key(key) => self.read_catalog_row(&row_key)?,
            row => row,
        };
        row.map(|row| decode_row(table, &row)).transpose()
    }

    fn accounts(&self) -> SqlResult<Arc<Accounts>> {
        let version = self.cache.refresh();
        if let Some(accounts) = &self.cache.cached.read().accounts {
            return Ok(accounts.clone());
        }
        let administrator = self.cache.instance.administrator.current();
        // A statement that needs fresh accounts has already waited for them.
        let rows = scan_all(&mut *self.begin(ReadFreshness::Local)?, &accounts_range(), ReadMode::Snapshot)?;
        let stored = rows.iter().map(|(_, row)| decode(row)).collect::<SqlResult<_>>()?;
        let accounts = Arc::new(Accounts::new(stored, &administrator));
        self.update_cache(version, |cached| {
            if self.cache.instance.administrator.is_current(&administrator) {
                cached.accounts = Some(accounts.clone());
            }
        });
        Ok(accounts)
    }

    fn effective_privileges(
        &self,
        who: &AccountName,
        roles: &[AccountName],
    ) -> SqlResult<Arc<EffectivePrivileges>> {
        // The default account is the instance itself, which has all privileges.
        if *who == AccountName::default() {
            return Ok(Arc::new(EffectivePrivileges::all()));
        }
        let is_limited = !self.is_management
            && self.cache.instance.variables.get("borealis_allow_set_global")? == Value::Int(0)
            && *who != builtin_definer();
        let limit = |rights: Arc<EffectivePrivileges>| match is_limited {
            true => Arc::new(rights.limited_as_on_aurora()),
            false => rights,
        };
        let version = self.cache.refresh();
        let key = (who.clone(), roles.to_vec());
        if let Some(rights) = self.cache.cached.read().privileges.get(&key) {
            return Ok(limit(rights.clone()));
        }
        let administrator = self.cache.instance.administrator.current();
        let rights = Arc::new(self.accounts()?.effective_privileges(who, roles));
        self.update_cache(version, |cached| {
            if self.cache.instance.administrator.is_current(&administrator) {
                cached.privileges.insert(key, rights.clone());
            }
        });
        Ok(limit(rights))
    }

    fn routine_definition(&self, database: &str, name: &str, function: bool) -> SqlResult<Option<Routine>> {
        self.note_database(database);
        if let Some(builtin) = builtin_routines::routine(database, name, function) {
            return Ok(Some(builtin.routine.clone()));
        }
        self.has_used_stored_objects.store(true, Ordering::Relaxed);
        self.load(&routine_key(database, name, function))
    }

    fn routine(&self, database: &str, name: &str, function: bool) -> SqlResult<Option<Arc<CompiledRoutine>>> {
        self.note_database(database);
        if let Some(builtin_routines) = builtin_routines::routine(database, name, function) {
            return Ok(Some(builtin_routines));
        }
        let version = self.cache.refresh();
        self.has_used_stored_objects.store(true, Ordering::Relaxed);
        let key = routine_key(database, name, function);
        if let Some(found) = self.cache.cached.read().routines.get(&key) {
            return Ok(Some(found.clone()));
        }
        let Some(routine) = self.load::<Routine>(&key)? else { return Ok(None) };
        let mut compiled = compile_routine(routine, self.cache.instance.variables.version)?;
        self.resolve_definer(&mut compiled.program, |rights, definer| {
            let allowed = rights.on_routine(database, name, function).contains(Privileges::EXECUTE);
            (!allowed).then(|| SqlError::procaccess_denied_error("execute", definer, database, name))
        })?;
        let compiled = Arc::new(compiled);
        self.update_cache(version, |cached| {
            cached.routines.insert(key, compiled.clone());
        });
        Ok(Some(compiled))
    }

    fn routines(&self) -> SqlResult<Vec<Routine>> {
        let mut all = self.stored_routines()?;
        all.extend(system_tables::databases().flat_map(builtin_routines::routines));
        all.sort_by(|a, b| (&a.database, &a.name).cmp(&(&b.database, &b.name)));
        let rights = self.session_privileges()?;
        all.retain(|routine| rights.can_see_routine(&self.account, routine));
        Ok(all)
    }

    fn all_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>> {
        self.note_database(database);
        self.load_table_definitions(&tables_range(database))
    }

    fn all_routines(&self, database: &str) -> SqlResult<Vec<Routine>> {
        self.note_database(database);
        let [procedures, functions] = routines_ranges(database).map(|range| self.load_all(&range));
        Ok([procedures?, functions?].concat())
    }

    fn definers(&self) -> SqlResult<HashMap<AccountName, &'static str>> {
        self.note_all_databases();
        let mut all = HashMap::new();
        let mut add = |definer: &str, kind| _ = all.insert(AccountName::from_definer(definer), kind);
        for table in self.load_table_definitions(&all_tables_range())? {
            table.view.iter().for_each(|view| add(&view.definer, "a view"));
            table.triggers.iter().for_each(|trigger| add(&trigger.definer, "a trigger"));
        }
        self.stored_routines()?.iter().for_each(|routine| add(&routine.definer, "a stored routine"));
        self.events()?.iter().for_each(|event| add(&event.definer, "an event"));
        Ok(all)
    }

    fn events(&self) -> SqlResult<Arc<Vec<EventDef>>> {
        self.note_all_databases();
        let version = self.cache.refresh();
        if let Some(events) = &self.cache.cached.read().events {
            return Ok(events.clone());
        }
        let events = Arc::new(self.load_all(&all_events_range())?);
        self.update_cache(version, |cached| cached.events = Some(events.clone()));
        Ok(events)
    }

    fn last_run(&self, event: &EventDef) -> SqlResult<Option<i64>> {
        let key = last_run_key(&event.database, &event.name);
        Ok(self.begin(self.freshness)?.get(&key, ReadMode::Snapshot)?.as_deref().and_then(decode_last_run))
    }

    fn triggers(&self, table: &TableDef) -> SqlResult<Arc<Vec<StoredProgram>>> {
        if table.temporary.is_some() {
            return Ok(Arc::default());
        }
        let version = self.cache.refresh();
        if let Some((table_version, found)) = self.cache.cached.read().triggers.get(&table.id)
            && *table_version == table.version
        {
            return Ok(found.clone());
        }
        let programs = table.triggers.iter().map(|trigger| {
            let mut program = compile_trigger(table, trigger, self.cache.instance.variables.version)?;
            self.resolve_definer(&mut program, |rights, definer| {
                let allowed = rights.on_table(&table.database, &table.name).contains(Privileges::TRIGGER);
                (!allowed).then(|| SqlError::command_denied("TRIGGER", definer, &table.name))
            })?;
            Ok(program)
        });
        let programs = Arc::new(programs.collect::<SqlResult<Vec<StoredProgram>>>()?);
        self.update_cache(version, |cached| {
            cached.triggers.insert(table.id, (table.version, programs.clone()));
        });
        Ok(programs)
    }

    fn referencing_foreign_keys(&self, table: &TableDef) -> SqlResult<Arc<Vec<ReferencingForeignKey>>> {
        if table.temporary.is_some() {
            return Ok(Arc::default());
        }
        let keys = self.load_referencing_foreign_keys(table)?;
        keys.iter().for_each(|key| self.note_database(&key.table.database));
        Ok(keys)
    }

    fn databases(&self) -> SqlResult<Vec<DatabaseDef>> {
        self.note_all_databases();
        let version = self.cache.refresh();
        let cached = self.cache.cached.read().databases.clone();
        let rights = self.session_privileges()?;
        let visible = |mut all: Vec<DatabaseDef>| {
            all.retain(|it| rights.is_superuser() || rights.can_see_database(&it.name));
            all
        };
        if let (Some(all), ReadFreshness::Local) = (cached, self.freshness) {
            return Ok(visible(all));
        }
        let mut all: Vec<DatabaseDef> = self.load_all(&databases_range())?;
        for name in system_tables::databases() {
            if !all.iter().any(|d| d.name == name) {
                all.extend(system_database(name));
            }
        }
        all.sort_by(|a, b| a.name.cmp(&b.name));
        self.update_cache(version, |cached| cached.databases = Some(all.clone()));
        Ok(visible(all))
    }

    fn database(&self, name: &str) -> SqlResult<Option<DatabaseDef>> {
        self.note_database(name);
        match system_database(name) {
            Some(computed) => Ok(Some(computed)),
            None => self.load(&database_key(name)),
        }
    }
}
