//! The catalog as statements see it, with the cache of definitions that an instance's sessions share.

mod builtin;
mod definitions;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use node_locks::RwLock;
use node_sql_catalog::accounts::{Accounts, Privileges, Rights, Who};
use node_sql_catalog::catalog::{Catalog, Child, Counts, DatabaseDef, Routine, TableDef, TableState};
use node_sql_catalog::catalog_rows::{
    accounts_range, all_events_range, all_tables_range, database_key, databases_range, decode, routine_key,
    routines_ranges, scan_all, stamp_of, table_key, tables_range,
};
use node_sql_catalog::context::{Context, Instance};
use node_sql_catalog::encoding::{ROW_INDEX, decode_row, index_range};
use node_sql_catalog::program::{Compiled, Program};
use node_sql_catalog::schedule::Scheduled;
use node_sql_catalog::store::{
    Freshness, Isolation, Key, KeyRange, OpenTransaction, ReadMode, Store, StoreTxn, TxnOptions,
};
use node_sql_frontend::system_tables;
use node_sql_frontend::{compile, compile_trigger};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use serde::Deserialize;

use crate::events::{run_key, time_of_run};
use crate::numbers::largest;
use definitions::Definitions;

/// A database of tables that are computed.
fn computed_database(name: &str) -> Option<DatabaseDef> {
    let name = if name.eq_ignore_ascii_case("information_schema") { "information_schema" } else { name };
    if !system_tables::databases().any(|known| known == name) {
        return None;
    }
    let collation = match name {
        "information_schema" | "mysql" => Collation::by_name("utf8mb3_general_ci"),
        _ => None,
    };
    Some(DatabaseDef { name: name.to_owned(), collation: collation.unwrap_or_default() })
}

type Children = Arc<Vec<Child>>;

/// What was read in a version of the catalog, beside the definitions of tables.
#[derive(Default)]
struct Known {
    version: u64,
    databases: Option<Vec<DatabaseDef>>,
    routines: HashMap<Key, Arc<Compiled>>,
    /// Foreign keys by the table that they name; all of them or none are known.
    children: Option<HashMap<(String, String), Children>>,
    /// By number and version of the table.
    triggers: HashMap<u64, Arc<Vec<Program>>>,
    accounts: Option<Arc<Accounts>>,
    events: Option<Arc<Vec<Scheduled>>>,
    /// Of accounts with these of their roles.
    rights: HashMap<(Who, Vec<Who>), Arc<Rights>>,
}

/// What an instance's sessions know of the catalog together.
pub(crate) struct SchemaCache {
    store: Arc<dyn Store>,
    instance: Arc<Instance>,
    known: RwLock<Known>,
    tables: Definitions,
}

impl SchemaCache {
    pub(crate) fn new(store: Arc<dyn Store>, instance: Arc<Instance>) -> Self {
        Self { store, instance, known: RwLock::default(), tables: Definitions::default() }
    }
    /// To be called once the administrator has changed.
    pub(crate) fn forget_accounts(&self) {
        let mut known = self.known.write();
        known.accounts = None;
        known.rights.clear();
    }
    /// The catalog as somebody sees it who logs in.
    pub(crate) fn view_at_login(self: &Arc<Self>, freshness: Freshness) -> SchemaView {
        SchemaView {
            cache: self.clone(),
            freshness,
            killed: Arc::default(),
            temporary: HashMap::new(),
            account: self.instance.administrator.now().who.clone(),
            roles: Vec::new(),
        }
    }
    /// The catalog as a statement of the session sees it.
    pub(crate) fn view(self: &Arc<Self>, context: &Context) -> SchemaView {
        let session = context.session.lock();
        SchemaView {
            cache: self.clone(),
            freshness: session.variables.consistency(false),
            killed: session.kill.flag(),
            temporary: session.temporary.clone(),
            account: session.account.clone(),
            roles: session.roles.clone(),
        }
    }

    /// Forgets what was known of another version of the catalog than the present one, which it gives.
    fn refresh(&self) -> u64 {
        let version = self.store.catalog_version();
        if self.known.read().version != version {
            let mut known = self.known.write();
            if known.version != version {
                *known = Known { version, ..Known::default() };
                self.tables.forget_temporary();
            }
        }
        version
    }
}

/// The catalog as one statement sees it: computed tables, the cache, and the store behind it.
pub(crate) struct SchemaView {
    cache: Arc<SchemaCache>,
    freshness: Freshness,
    killed: Arc<AtomicBool>,
    /// The session's temporary tables.
    temporary: HashMap<(String, String), String>,
    /// Whose session it is, and its active roles.
    account: Who,
    roles: Vec<Who>,
}

impl SchemaView {
    /// With the tables that temporary ones hide.
    pub(crate) fn of_all_sessions(self) -> Self {
        Self { temporary: HashMap::new(), ..self }
    }

    fn begin(&self, freshness: Freshness) -> SqlResult<Box<dyn StoreTxn>> {
        let mut txn = self.cache.store.begin(TxnOptions {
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

    fn row(&self, key: &Key) -> SqlResult<Option<Bytes>> {
        let row = self.begin(Freshness::Local)?.get(key, ReadMode::Snapshot)?;
        if row.is_none() && self.freshness == Freshness::Global {
            // Another instance may have made it a moment ago.
            return Ok(self.begin(Freshness::Global)?.get(key, ReadMode::Snapshot)?);
        }
        Ok(row)
    }

    fn load<T: for<'a> Deserialize<'a>>(&self, key: &Key) -> SqlResult<Option<T>> {
        self.row(key)?.as_deref().map(decode).transpose()
    }

    fn load_all<T: for<'a> Deserialize<'a>>(&self, range: &KeyRange) -> SqlResult<Vec<T>> {
        let rows = scan_all(&mut *self.begin(self.freshness)?, range, ReadMode::Snapshot)?;
        rows.iter().map(|(_, row)| decode(row)).collect()
    }

    /// The definitions of a range of tables, temporary ones of all sessions included.
    fn definitions(&self, range: &KeyRange) -> SqlResult<Vec<Arc<TableDef>>> {
        let rows = scan_all(&mut *self.begin(self.freshness)?, range, ReadMode::Snapshot)?;
        self.cache.tables.read_all(range, rows)
    }

    /// What the catalog calls a temporary table of the session.
    fn temporary(&self, database: &str, table: &str) -> Option<&String> {
        // Most sessions have none, and this is asked for each table of each statement.
        if self.temporary.is_empty() {
            return None;
        }
        self.temporary.get(&(database.to_owned(), table.to_owned()))
    }

    /// What the catalog says of a name, whether or not the table has its rows.
    fn stored_table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>> {
        let version = self.cache.refresh();
        let key = table_key(database, table);
        if let Some(found) = self.cache.tables.get(&key, version) {
            return Ok(Some(found));
        }
        let Some(row) = self.row(&key)? else { return Ok(None) };
        let found = self.cache.tables.read(&key, &row)?;
        if self.cache.store.catalog_version() == version {
            self.cache.tables.put(key, found.clone(), version);
        }
        Ok(Some(found))
    }

    /// What the session may do: what it has no right to is not listed.
    fn own_rights(&self) -> SqlResult<Arc<Rights>> {
        self.rights(&self.account, &self.roles)
    }

    /// `lasting`: without temporary ones, which hide none then.
    fn tables_of(&self, database: &str, lasting: bool) -> SqlResult<Vec<Arc<TableDef>>> {
        let computed = system_tables::tables(database);
        let rights = self.own_rights()?;
        if !computed.is_empty() {
            let seen = |table: &&Arc<TableDef>| {
                rights.is_all()
                    || system_tables::is_public(&table.database, &table.name)
                    || rights.sees_table(&table.database, &table.name)
            };
            return Ok(computed.iter().filter(seen).cloned().collect());
        }
        let mut all = self.definitions(&tables_range(database))?;
        // Temporary ones of this session hide others; those of other sessions are not seen.
        let own = |stored: &String| self.temporary.values().any(|own| own == stored);
        all.retain(|table| match &table.temporary {
            Some(stored) => !lasting && own(stored),
            None if table.state == TableState::Unfilled => false,
            None => lasting || self.temporary(database, &table.name).is_none(),
        });
        if !self.temporary.is_empty() {
            all.sort_by(|a, b| a.name.cmp(&b.name));
        }
        if !rights.is_all() {
            all.retain(|table| table.temporary.is_some() || rights.sees_table(database, &table.name));
        }
        Ok(all)
    }

    /// Looks up a program's definer, which `check` may refuse. (A change of accounts changes the catalog's version.)
    fn find_definer(
        &self,
        program: &mut Program,
        check: impl FnOnce(&Rights, String) -> Option<SqlError>,
    ) -> SqlResult<()> {
        let Some(definer) = program.definer.as_ref().filter(|definer| **definer != Who::default()) else {
            return Ok(());
        };
        program.refusal = match self.accounts()?.get(definer) {
            Some(account) => {
                program.definer_roles.clone_from(&account.default_roles);
                check(&*self.rights(definer, &account.default_roles)?, definer.grantee())
            }
            None => Some(SqlError::unknown_definer(definer.grantee())),
        };
        Ok(())
    }

    /// The stored routines of every database, whether or not the session may see them.
    fn stored_routines(&self) -> SqlResult<Vec<Routine>> {
        let mut all = Vec::new();
        for database in self.load_all::<DatabaseDef>(&databases_range())? {
            for range in routines_ranges(&database.name) {
                all.extend(self.load_all::<Routine>(&range)?);
            }
        }
        Ok(all)
    }

    /// Lets others know what was read in a version of the catalog.
    fn keep(&self, version: u64, change: impl FnOnce(&mut Known)) {
        let mut known = self.cache.known.write();
        // What was read may already be older than what others have put there.
        if known.version == version && self.cache.store.catalog_version() == version {
            change(&mut known);
        }
    }
}

impl Catalog for SchemaView {
    fn counts(&self, table: &TableDef) -> SqlResult<Counts> {
        if table.id == 0 || table.view.is_some() {
            return Ok(Counts::default());
        }
        let store = &self.cache.store;
        let rows = store.estimate_rows(&index_range(table.id, ROW_INDEX));
        let statistics = self.cache.instance.statistics.of(table, &**store).with_rows(rows);
        let changed_micros = self.cache.instance.performance.tables.lock().changed(table.id);
        let counts = Counts { statistics, next: None, changed_micros };
        let Some(column) = table.auto_increment_column() else { return Ok(counts) };
        store.auto_increment_since(table.id, table.renumbered);
        let last = match store.last_auto_increment(table.id) {
            Some(last) => last.max(table.auto_increment.unwrap_or(1) - 1),
            None => largest(table, column, &mut *self.begin(Freshness::Local)?, ReadMode::Snapshot)?,
        };
        Ok(Counts { next: (last > 0).then(|| last.saturating_add(1)), ..counts })
    }
    fn table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>> {
        self.lasting_table(database, self.temporary(database, table).map_or(table, String::as_str))
    }

    fn lasting_table(&self, database: &str, table: &str) -> SqlResult<Option<Arc<TableDef>>> {
        if let Some(computed) = system_tables::table(database, table) {
            return Ok(Some(computed));
        }
        let found = self.stored_table(database, table)?;
        let is_here = |table: &TableDef| {
            let name = (table.database.clone(), table.name.clone());
            self.cache.instance.filling.lock().contains(&name)
        };
        Ok(found.filter(|table| table.state != TableState::Unfilled || is_here(table)))
    }

    fn tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>> {
        self.tables_of(database, false)
    }

    fn lasting_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>> {
        self.tables_of(database, true)
    }

    fn open_transactions(&self) -> Vec<OpenTransaction> {
        self.cache.store.open_transactions()
    }

    fn row_of(&self, table: &TableDef, key: &Key) -> SqlResult<Option<Vec<Value>>> {
        self.row(key)?.map(|row| decode_row(table, &row)).transpose()
    }

    fn accounts(&self) -> SqlResult<Arc<Accounts>> {
        let version = self.cache.refresh();
        if let Some(accounts) = &self.cache.known.read().accounts {
            return Ok(accounts.clone());
        }
        let administrator = self.cache.instance.administrator.now();
        let accounts = Arc::new(Accounts::new(self.load_all(&accounts_range())?, &administrator));
        self.keep(version, |known| {
            if self.cache.instance.administrator.is_still(&administrator) {
                known.accounts = Some(accounts.clone());
            }
        });
        Ok(accounts)
    }

    fn rights(&self, who: &Who, roles: &[Who]) -> SqlResult<Arc<Rights>> {
        // The instance itself.
        if *who == Who::default() {
            return Ok(Arc::new(Rights::all()));
        }
        let version = self.cache.refresh();
        let key = (who.clone(), roles.to_vec());
        if let Some(rights) = self.cache.known.read().rights.get(&key) {
            return Ok(rights.clone());
        }
        let administrator = self.cache.instance.administrator.now();
        let rights = Arc::new(self.accounts()?.rights(who, roles));
        self.keep(version, |known| {
            if self.cache.instance.administrator.is_still(&administrator) {
                known.rights.insert(key, rights.clone());
            }
        });
        Ok(rights)
    }

    fn routine(&self, database: &str, name: &str, function: bool) -> SqlResult<Option<Arc<Compiled>>> {
        if let Some(builtin) = builtin::routine(database, name, function) {
            return Ok(Some(builtin));
        }
        let version = self.cache.refresh();
        let key = routine_key(database, name, function);
        if let Some(found) = self.cache.known.read().routines.get(&key) {
            return Ok(Some(found.clone()));
        }
        let Some(routine) = self.load::<Routine>(&key)? else { return Ok(None) };
        let mut compiled = compile(routine)?;
        self.find_definer(&mut compiled.program, |rights, definer| {
            let allowed = rights.on_routine(database, name, function).has(Privileges::EXECUTE);
            (!allowed).then(|| SqlError::procaccess_denied_error("execute", definer, database, name))
        })?;
        let compiled = Arc::new(compiled);
        self.keep(version, |known| {
            known.routines.insert(key, compiled.clone());
        });
        Ok(Some(compiled))
    }

    fn routines(&self) -> SqlResult<Vec<Routine>> {
        let mut all = self.stored_routines()?;
        all.extend(system_tables::databases().flat_map(builtin::routines));
        all.sort_by(|a, b| (&a.database, &a.name).cmp(&(&b.database, &b.name)));
        let rights = self.own_rights()?;
        all.retain(|routine| rights.sees_routine(&self.account, routine));
        Ok(all)
    }

    fn all_tables(&self, database: &str) -> SqlResult<Vec<Arc<TableDef>>> {
        self.definitions(&tables_range(database))
    }

    fn definers(&self) -> SqlResult<HashMap<Who, &'static str>> {
        let mut all = HashMap::new();
        let mut add = |definer: &str, kind| _ = all.insert(Who::of_definer(definer), kind);
        for table in self.definitions(&all_tables_range())? {
            table.view.iter().for_each(|view| add(&view.definer, "a view"));
            table.triggers.iter().for_each(|trigger| add(&trigger.definer, "a trigger"));
        }
        self.stored_routines()?.iter().for_each(|routine| add(&routine.definer, "a stored routine"));
        self.events()?.iter().for_each(|event| add(&event.definer, "an event"));
        Ok(all)
    }

    fn events(&self) -> SqlResult<Arc<Vec<Scheduled>>> {
        let version = self.cache.refresh();
        if let Some(events) = &self.cache.known.read().events {
            return Ok(events.clone());
        }
        let events = Arc::new(self.load_all(&all_events_range())?);
        self.keep(version, |known| known.events = Some(events.clone()));
        Ok(events)
    }

    fn last_run(&self, event: &Scheduled) -> SqlResult<Option<i64>> {
        let key = run_key(&event.database, &event.name);
        Ok(self.begin(self.freshness)?.get(&key, ReadMode::Snapshot)?.as_deref().and_then(time_of_run))
    }

    fn triggers(&self, table: &TableDef) -> SqlResult<Arc<Vec<Program>>> {
        let version = self.cache.refresh();
        let stamp = stamp_of(table);
        if let Some(found) = self.cache.known.read().triggers.get(&stamp) {
            return Ok(found.clone());
        }
        let programs = table.triggers.iter().map(|trigger| {
            let mut program = compile_trigger(table, trigger)?;
            self.find_definer(&mut program, |rights, definer| {
                let allowed = rights.on_table(&table.database, &table.name).has(Privileges::TRIGGER);
                (!allowed).then(|| SqlError::command_denied("TRIGGER", definer, &table.name))
            })?;
            Ok(program)
        });
        let programs = Arc::new(programs.collect::<SqlResult<Vec<Program>>>()?);
        self.keep(version, |known| {
            known.triggers.insert(stamp, programs.clone());
        });
        Ok(programs)
    }

    fn children(&self, table: &TableDef) -> SqlResult<Arc<Vec<Child>>> {
        if table.temporary.is_some() {
            return Ok(Arc::default());
        }
        let version = self.cache.refresh();
        let name = (table.database.clone(), table.name.clone());
        if let Some(all) = &self.cache.known.read().children {
            return Ok(all.get(&name).cloned().unwrap_or_default());
        }
        let mut all: HashMap<(String, String), Vec<Child>> = HashMap::new();
        for table in self.definitions(&all_tables_range())? {
            for (key, foreign) in table.foreign_keys.iter().enumerate() {
                let parent = (foreign.parent_database.clone(), foreign.parent_table.clone());
                all.entry(parent).or_default().push(Child { table: table.clone(), key });
            }
        }
        // In this order they are followed, and the first that forbids a change is named.
        all.values_mut().for_each(|keys| {
            keys.sort_by(|a, b| (&a.table.database, &a.key().name).cmp(&(&b.table.database, &b.key().name)));
        });
        let all: HashMap<_, _> = all.into_iter().map(|(name, keys)| (name, Arc::new(keys))).collect();
        let found = all.get(&name).cloned().unwrap_or_default();
        self.keep(version, |known| known.children = Some(all));
        Ok(found)
    }

    fn databases(&self) -> SqlResult<Vec<DatabaseDef>> {
        let version = self.cache.refresh();
        let known = self.cache.known.read().databases.clone();
        let rights = self.own_rights()?;
        let seen = |mut all: Vec<DatabaseDef>| {
            all.retain(|it| rights.is_all() || rights.sees_database(&it.name));
            all
        };
        if let (Some(all), Freshness::Local) = (known, self.freshness) {
            return Ok(seen(all));
        }
        let mut all: Vec<DatabaseDef> = self.load_all(&databases_range())?;
        for name in system_tables::databases() {
            if !all.iter().any(|d| d.name == name) {
                all.extend(computed_database(name));
            }
        }
        all.sort_by(|a, b| a.name.cmp(&b.name));
        self.keep(version, |known| known.databases = Some(all.clone()));
        Ok(seen(all))
    }

    fn database(&self, name: &str) -> SqlResult<Option<DatabaseDef>> {
        match computed_database(name) {
            Some(computed) => Ok(Some(computed)),
            None => self.load(&database_key(name)),
        }
    }
}
