//! Changes of the catalog.
//!
//! A definition is a row of its own, so CREATE, DROP and ALTER are transactions on those rows; statements that
//! change rows *check* their table's definition, so they commit before a change of it or not at all. One that commits just
//! before may not have reached this instance yet: [`Definer::barrier`] waits for it (`docs/rfcs/0015-schema-changes.md`).
//!
//! What takes long is not one transaction, but ends with one that makes all of it true ([`long_change`]). Keys that nobody
//! can reach any more (of a dropped table or index) are named by a *garbage* row and deleted in batches, by a thread,
//! after the definition has changed.

mod accounts;
mod algorithm;
mod alter;
mod check;
mod events;
mod long_change;
mod partitions;
mod programs;
mod rebuild;
mod redefine;
mod references;
mod replicas;
mod upgrade;

use std::cell::RefCell;
use std::sync::Arc;

use bytes::Bytes;
use node_sql_catalog::accounts::Account;
use node_sql_catalog::catalog::{Catalog, Child, DatabaseDef, ForeignKey, TableDef, TableState, WEIGHTS};
use node_sql_catalog::catalog_rows::{
    Garbage, Pending, after, all_tables_range, database_key, decode, definition_key, encode, encode_as,
    events_range, garbage_key, garbage_range, next_table_id_key, pending_key, routines_ranges, scan_all,
    stamp_of, table_key, tables_range, temporaries_range, temporary_key,
};
use node_sql_catalog::context::Host;
use node_sql_catalog::encoding::{index_range, table_range};
use node_sql_catalog::forms;
use node_sql_catalog::plan::{Ddl, TableName};
use node_sql_catalog::schedule::Scheduled;
use node_sql_catalog::store::{Key, LockWait, ReadMode, Store, StoreError, StoreTxn, TxnOptions};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::zone::Zone;

use crate::connection::Engine;
use crate::events::run_key;
pub(crate) use accounts::chosen;

/// Keys read or deleted, or index entries written, in one transaction.
const BATCH: usize = 2_000;
/// A sweep deletes keys of about so many bytes at once. A full disk refuses a large transaction, even one that deletes.
const SWEPT_KEY_BYTES_MAX: usize = 128 << 10;
/// Entries of a new index that are sorted in memory and written in order: keys in a random order would each
/// need another part of the index cached.
const SORT_BYTES: usize = 8 << 20;
/// How often a change of the catalog that lost a vote is tried again.
const RETRIES: u32 = 20;
const DEADLOCK: u16 = 1213;
/// Ids of the first table; smaller ones are the catalog's.
const FIRST_TABLE_ID: u32 = 16;

/// Carries out changes of the catalog.
pub(crate) struct Definer<'a> {
    pub(crate) store: &'a Arc<dyn Store>,
    pub(crate) options: TxnOptions,
    pub(crate) wait: LockWait,
    /// This instance.
    pub(crate) host: &'a dyn Host,
    pub(crate) administrator: &'a Account,
    /// What IF EXISTS and the like have passed over.
    pub(crate) notes: Vec<SqlError>,
    /// Of indexes that are there twice, and of values that did not fit where rows were stored anew.
    pub(crate) warnings: RefCell<Vec<SqlError>>,
    /// Strict `sql_mode`.
    pub(crate) strict: bool,
    /// `foreign_key_checks`.
    pub(crate) foreign_keys: bool,
    /// When the statement began: microseconds since 1970 (UTC).
    pub(crate) now_micros: i64,
    /// The session's time zone.
    pub(crate) zone: Zone,
    /// What evaluates defaults, generated columns and checks, with the catalog as it was.
    pub(crate) engine: &'a Engine,
    pub(crate) catalog: &'a dyn Catalog,
    /// The table that is made is temporary: what the catalog is to call it.
    pub(crate) temporary: Option<String>,
    /// There are keys to be deleted.
    pub(crate) garbage: bool,
    /// Numbers of the tables that it is at a long change of.
    pub(crate) changing: Vec<u32>,
}

impl Definer<'_> {
    /// Carries one out. Returns the number of affected rows.
    pub(crate) fn run(&mut self, ddl: &Ddl) -> SqlResult<u64> {
        let affected = self.apply(ddl)?;
        // The client's next statement may rely on it: a tool that creates triggers and then copies the table must find
        // every row that was written without them.
        if matches!(
            ddl,
            Ddl::Alter { .. } | Ddl::Rename(_) | Ddl::CreateTrigger { .. } | Ddl::DropTrigger { .. }
        ) {
            self.store.barrier(&self.options.killed).map_err(|error| {
                let reason =
                    format!("the change is committed, but earlier commits may not be visible yet: {error}");
                StoreError::OutcomeUnknown { reason }
            })?;
        }
        Ok(affected)
    }

    /// After a definition has been written: waits until every transaction that committed under the old one is visible here.
    fn barrier(&self) -> SqlResult<()> {
        Ok(self.store.barrier(&self.options.killed)?)
    }

    fn apply(&mut self, ddl: &Ddl) -> SqlResult<u64> {
        match ddl {
            Ddl::CreateDatabase { name, if_not_exists, collation } => {
                self.create_database(name, *if_not_exists, *collation)?;
                return Ok(1);
            }
            Ddl::AlterDatabase { name, collation } => {
                self.transaction(|definer, txn| {
                    let key = database_key(name);
                    let row =
                        txn.lock(&key, definer.wait)?.ok_or_else(|| SqlError::unknown_database(name))?;
                    let changed = DatabaseDef { collation: *collation, ..decode(&row)? };
                    definer.refuse_unread(changed.form())?;
                    Ok(txn.put(key, encode_as(changed.form(), 1, &changed)?)?)
                })?;
                return Ok(1);
            }
            Ddl::Accounts(change) => self.change_accounts(change)?,
            Ddl::DropDatabase { name, if_exists } => return self.drop_database(name, *if_exists),
            // Who calls this fills it.
            Ddl::CreateTable { table, if_not_exists, select, .. } => {
                if self.create_table((**table).clone(), *if_not_exists, select.is_some())? {
                    self.warn_of_twins(&[], table);
                }
            }
            Ddl::CreateTableLike { name, like, if_not_exists, temporary } => {
                let key = table_key(&like.database, &like.table);
                let model = self.transaction(|_, txn| definition(txn.get(&key, ReadMode::Present)?, like))?;
                let mut table = TableDef {
                    database: name.database.clone(),
                    name: name.table.clone(),
                    auto_increment: None,
                    foreign_keys: Vec::new(),
                    ..model
                };
                if !temporary {
                    // Names of checks are those of one table in a database.
                    table.checks.sort_by(|a, b| a.name.cmp(&b.name));
                    for (place, check) in table.checks.iter_mut().enumerate() {
                        check.name = format!("{}_chk_{}", name.table, place + 1);
                    }
                }
                self.create_table(table, *if_not_exists, false)?;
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
            Ddl::CreateTrigger { table, trigger, beside, if_not_exists } => {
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
            Ddl::Alter { table, actions } => return self.alter(table, actions),
        }
        Ok(0)
    }

    /// An error, unless IF EXISTS or IF NOT EXISTS makes a note of it.
    fn pass_over(&mut self, error: SqlError, allowed: bool) -> SqlResult<()> {
        if !allowed {
            return Err(error);
        }
        self.notes.push(error);
        Ok(())
    }

    /// Runs a transaction on the catalog; again if another one won.
    pub(crate) fn transaction<T>(
        &mut self,
        mut body: impl FnMut(&mut Self, &mut dyn StoreTxn) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let mut tries = 0;
        loop {
            let mut txn = self.store.begin(self.options.clone());
            let begun = txn.begin_statement().map_err(SqlError::from);
            let result = match begun.and_then(|()| body(self, &mut *txn)) {
                Ok(value) if txn.has_writes() => txn.commit().map(|()| value).map_err(SqlError::from),
                other => other,
            };
            match result {
                Err(error) if error.code == DEADLOCK && tries < RETRIES => tries += 1,
                result => return result,
            }
        }
    }

    // ---- databases ----

    fn create_database(&mut self, name: &str, if_not_exists: bool, collation: Collation) -> SqlResult<()> {
        let exists = self.transaction(|definer, txn| {
            let key = database_key(name);
            if txn.lock(&key, definer.wait)?.is_some() {
                return Ok(true);
            }
            let database = DatabaseDef { name: name.to_owned(), collation };
            definer.refuse_unread(database.form())?;
            txn.put(key, encode_as(database.form(), 1, &database)?)?;
            Ok(false)
        })?;
        if exists { self.pass_over(SqlError::database_exists(name), if_not_exists) } else { Ok(()) }
    }

    fn drop_database(&mut self, name: &str, if_exists: bool) -> SqlResult<u64> {
        let dropped = self.transaction(|definer, txn| {
            let key = database_key(name);
            if txn.lock(&key, definer.wait)?.is_none() {
                return Ok(None);
            }
            // Creating an object checks its database's row. The seal makes one of the two fail.
            txn.delete(key.clone())?;
            txn.seal(&key)?;
            let tables = scan_all(txn, &tables_range(name), ReadMode::Update)?;
            if definer.foreign_keys {
                refuse_children_elsewhere(txn, name)?;
            }
            for (key, row) in &tables {
                let table: TableDef = decode(row)?;
                discard(txn, table.id, None)?;
                txn.delete(key.clone())?;
            }
            for (key, row) in scan_all(txn, &events_range(name), ReadMode::Update)? {
                txn.delete(run_key(name, &decode::<Scheduled>(&row)?.name))?;
                txn.delete(key)?;
            }
            for range in routines_ranges(name) {
                for (key, _) in scan_all(txn, &range, ReadMode::Update)? {
                    txn.delete(key)?;
                }
            }
            Ok(Some(tables.len() as u64))
        })?;
        match dropped {
            None => self.pass_over(SqlError::no_database_to_drop(name), if_exists)?,
            Some(_) => self.garbage = true,
        }
        Ok(dropped.unwrap_or(0))
    }

    // ---- tables ----

    /// False if it is there already. One that is to be filled goes again if this instance dies before
    /// its rows are committed.
    fn create_table(&mut self, mut table: TableDef, if_not_exists: bool, filled: bool) -> SqlResult<bool> {
        table.temporary.clone_from(&self.temporary);
        self.settle_partitions(&mut table)?;
        let exists = self.transaction(|definer, txn| {
            let mut table = table.clone();
            let database = database_key(&table.database);
            if txn.get(&database, ReadMode::Share)?.is_none() {
                return Err(SqlError::unknown_database(&table.database));
            }
            if let Some(row) = txn.lock(&definition_key(&table), definer.wait)? {
                refuse_unfilled(&decode(&row)?)?;
                return Ok(true);
            }
            for key in table.foreign_keys.clone() {
                definer.refer_to_parent(txn, &table, &key)?;
            }
            definer.refuse_unread(table.form())?;
            number_parts(&mut table);
            table.id = definer.next_table_id(txn)?;
            table.version = 1;
            table.state = TableState::Public;
            table.created = u64::try_from(definer.now_micros / 1_000_000).unwrap_or(0);
            table.weights = WEIGHTS;
            if let Some(stored) = &table.temporary {
                let owned = definer.pending(&table, &[Garbage { table: table.id, index: None }]);
                txn.put(temporary_key(&table.database, stored), encode(1, &owned)?)?;
            } else if filled {
                let unfilled = Pending { made: true, ..definer.pending(&table, &[]) };
                txn.put(pending_key(table.id), encode(1, &unfilled)?)?;
                if definer.host.all_read(forms::UNFILLED_TABLES) {
                    table.state = TableState::Unfilled;
                }
            }
            write_table(txn, &table)?;
            Ok(false)
        })?;
        if exists {
            self.pass_over(SqlError::table_exists(&table.name), if_not_exists)?;
        }
        Ok(!exists)
    }

    /// 1235 for a definition that an instance of an earlier release could not read.
    fn refuse_unread(&self, form: u8) -> SqlResult<()> {
        if self.host.all_read(form) {
            return Ok(());
        }
        Err(SqlError::unsupported("new types and collations before all instances have been upgraded"))
    }

    /// A view has a number, though no rows: it tells its definitions apart.
    fn create_view(&mut self, view: &TableDef, replace: bool) -> SqlResult<()> {
        self.transaction(|definer, txn| {
            let key = table_key(&view.database, &view.name);
            if let Some(row) = txn.lock(&key, definer.wait)? {
                if !replace {
                    return Err(SqlError::table_exists(&view.name));
                }
                if decode::<TableDef>(&row)?.view.is_none() {
                    return Err(SqlError::wrong_kind(&view.database, &view.name, "VIEW"));
                }
            }
            let mut view = view.clone();
            view.id = definer.next_table_id(txn)?;
            view.version = 1;
            view.created = u64::try_from(definer.now_micros / 1_000_000).unwrap_or(0);
            write_table(txn, &view)
        })
    }

    fn next_table_id(&mut self, txn: &mut dyn StoreTxn) -> SqlResult<u32> {
        let key = next_table_id_key();
        let row = txn.lock(&key, self.wait)?;
        let next = match row.as_deref().map(<[u8; 4]>::try_from) {
            None => FIRST_TABLE_ID,
            Some(Ok(bytes)) => u32::from_be_bytes(bytes),
            Some(Err(_)) => return Err(SqlError::internal("a catalog row is damaged")),
        };
        txn.put(key, Bytes::copy_from_slice(&(next + 1).to_be_bytes()))?;
        Ok(next)
    }

    /// Drops all of them, or none if one is missing (without IF EXISTS).
    fn drop_tables(&mut self, tables: &[TableName], if_exists: bool, views: bool) -> SqlResult<()> {
        let missing = self.transaction(|definer, txn| {
            let (mut found, mut missing) = (Vec::new(), Vec::new());
            for name in tables {
                let key = table_key(&name.database, &name.table);
                let table: Option<TableDef> =
                    txn.lock(&key, definer.wait)?.map(|row| decode(&row)).transpose()?;
                match table {
                    Some(table) if table.view.is_some() == views => {
                        refuse_unfilled(&table)?;
                        found.push((key, table));
                    }
                    Some(_) if views => {
                        return Err(SqlError::wrong_kind(&name.database, &name.table, "VIEW"));
                    }
                    Some(_) | None => missing.push(format!("{}.{}", name.database, name.table)),
                }
            }
            let locked: Vec<&TableDef> = found.iter().map(|(_, table)| table).collect();
            if let Some((child, key)) = definer.other_child(&locked)? {
                let key = &child.foreign_keys[key];
                return Err(referenced(&key.parent_table, &child, key));
            }
            if missing.is_empty() || if_exists {
                for (key, table) in found {
                    discard(txn, table.id, None)?;
                    txn.delete(key)?;
                    if let Some(stored) = &table.temporary {
                        txn.delete(temporary_key(&table.database, stored))?;
                    }
                }
            }
            Ok(missing)
        })?;
        if !missing.is_empty() {
            self.pass_over(SqlError::unknown_table(missing.join(",")), if_exists)?;
        }
        self.garbage = true;
        Ok(())
    }

    /// The table goes on under a new id, so that nothing waits for its old rows to be deleted.
    fn truncate(&mut self, name: &TableName) -> SqlResult<()> {
        self.transaction(|definer, txn| {
            let mut table = definer.lock_table(txn, name)?;
            if let Some((child, key)) = definer.other_child(&[&table])? {
                let (database, table, key) = (&child.database, &child.name, &child.foreign_keys[key].name);
                let text = format!(
                    "Cannot truncate a table referenced in a foreign key constraint (`{database}`.`{table}`, CONSTRAINT `{key}`)"
                );
                return Err(SqlError::new(1701, text));
            }
            definer.refuse_pending(&table)?;
            discard(txn, table.id, None)?;
            table.id = definer.next_table_id(txn)?;
            table.auto_increment = None;
            table.version += 1;
            write_table(txn, &table)
        })?;
        self.garbage = true;
        Ok(())
    }

    /// Renames tables, all or none: what one pair gives up another may take.
    fn rename(&mut self, pairs: &[(TableName, TableName)]) -> SqlResult<()> {
        self.transaction(|definer, txn| {
            for (from, to) in pairs {
                // Views have names, too.
                let row = txn.lock(&table_key(&from.database, &from.table), definer.wait)?;
                let old = definition(row, from)?;
                if old.temporary.is_some() {
                    return Err(SqlError::no_such_table(&from.database, &from.table));
                }
                definer.refuse_pending(&old)?;
                let mut table = old.clone();
                definer.take_name(txn, &mut table, to)?;
                table.version += 1;
                definer.keep_own_references(&old, &mut table)?;
                write_table(txn, &table)?;
                definer.keep_children(txn, &old, &table)?;
            }
            Ok(())
        })
    }

    /// Gives a table another name, which must be free. Its definition is still to be written.
    fn take_name(&mut self, txn: &mut dyn StoreTxn, table: &mut TableDef, to: &TableName) -> SqlResult<()> {
        if txn.get(&database_key(&to.database), ReadMode::Share)?.is_none() {
            return Err(SqlError::unknown_database(&to.database));
        }
        if table.temporary.is_none() && txn.lock(&table_key(&to.database, &to.table), self.wait)?.is_some() {
            return Err(SqlError::table_exists(&to.table));
        }
        if table.database != to.database && !table.triggers.is_empty() {
            return Err(SqlError::trigger_elsewhere());
        }
        if table.database != to.database && table.view.is_some() {
            let (from, to) = (&table.database, &to.database);
            let text = format!("Changing schema from '{from}' to '{to}' is not allowed.");
            return Err(SqlError::new(1450, text));
        }
        txn.delete(definition_key(table))?;
        if let Some(stored) = table.temporary.clone() {
            let row = txn.get(&temporary_key(&table.database, &stored), ReadMode::Present)?;
            if let Some(row) = row {
                let owned = Pending { database: to.database.clone(), ..decode(&row)? };
                txn.delete(temporary_key(&table.database, &stored))?;
                txn.put(temporary_key(&to.database, &stored), encode(1, &owned)?)?;
            }
        }
        table.database.clone_from(&to.database);
        table.name.clone_from(&to.table);
        Ok(())
    }

    /// Makes sure that a foreign key has a parent, and that whoever writes that now hears of its new child.
    fn refer_to_parent(
        &mut self,
        txn: &mut dyn StoreTxn,
        table: &TableDef,
        key: &ForeignKey,
    ) -> SqlResult<()> {
        if let Some(mut parent) = self.parent_of(txn, table, key)? {
            parent.version += 1;
            write_table(txn, &parent)?;
        }
        Ok(())
    }

    /// Another table that refers to one of them, and its key that does. Their definitions must be locked: adding a foreign
    /// key writes the parent's.
    fn other_child(&self, tables: &[&TableDef]) -> SqlResult<Option<(Arc<TableDef>, usize)>> {
        if !self.foreign_keys {
            return Ok(None);
        }
        for table in tables {
            let goes = |child: &Child| tables.iter().any(|table| table.id == child.table.id);
            let children = self.catalog.children(table)?;
            // The oldest is named.
            let oldest = children.iter().filter(|child| !goes(child)).min_by_key(|child| child.table.id);
            if let Some(child) = oldest {
                return Ok(Some((child.table.clone(), child.key)));
            }
        }
        Ok(None)
    }

    /// The definition as it is now, locked.
    fn lock_table(&mut self, txn: &mut dyn StoreTxn, name: &TableName) -> SqlResult<TableDef> {
        let table = definition(txn.lock(&table_key(&name.database, &name.table), self.wait)?, name)?;
        match table.view {
            Some(_) => Err(SqlError::wrong_kind(&name.database, &name.table, "BASE TABLE")),
            None => Ok(table),
        }
    }

    // ---- keys that nobody reaches any more ----

    /// Deletes what garbage rows name, in batches. Several may do it at once.
    pub(crate) fn sweep(&mut self) -> SqlResult<()> {
        self.discard_abandoned()?;
        let rows = self.transaction(|_, txn| scan_all(txn, &garbage_range(), ReadMode::Present))?;
        if !rows.is_empty() {
            // Keys that were committed just before the table or index was dropped have to be deleted too.
            self.barrier()?;
        }
        for (key, row) in rows {
            let garbage: Garbage = decode(&row)?;
            self.sweep_one(&key, &garbage)?;
        }
        Ok(())
    }

    /// Drops the temporary tables of instances that have died.
    fn discard_abandoned(&mut self) -> SqlResult<()> {
        let rows = self.transaction(|_, txn| scan_all(txn, &temporaries_range(), ReadMode::Present))?;
        for (key, row) in rows {
            let owned: Pending = decode(&row)?;
            if !self.abandoned(&owned) {
                continue;
            }
            self.transaction(|definer, txn| {
                let definition = table_key(&owned.database, &owned.table);
                if let Some(row) = txn.lock(&definition, definer.wait)? {
                    discard(txn, decode::<TableDef>(&row)?.id, None)?;
                    txn.delete(definition)?;
                }
                Ok(txn.delete(key.clone())?)
            })?;
        }
        Ok(())
    }

    fn sweep_one(&mut self, key: &Key, garbage: &Garbage) -> SqlResult<()> {
        let mut range = match garbage.index {
            None => table_range(garbage.table),
            Some(index) => index_range(garbage.table, index),
        };
        loop {
            let next = self.transaction(|_, txn| {
                let rows = txn.scan(&range, false, BATCH, ReadMode::Present)?;
                let mut bytes = 0;
                for (key, _) in &rows {
                    txn.delete(key.clone())?;
                    bytes += key.len();
                    if bytes >= SWEPT_KEY_BYTES_MAX {
                        return Ok(Some(after(key)));
                    }
                }
                Ok(rows.last().filter(|_| rows.len() == BATCH).map(|(last, _)| after(last)))
            })?;
            let Some(next) = next else { break };
            range.start = next;
        }
        self.transaction(|_, txn| Ok(txn.delete(key.clone())?))
    }
}

fn referenced(parent: &str, child: &TableDef, key: &ForeignKey) -> SqlError {
    let text = format!(
        "Cannot drop table '{parent}' referenced by a foreign key constraint '{}' on table '{}'.",
        key.name, child.name
    );
    SqlError::new(3730, text)
}

/// 3730 for a database whose tables those of others refer to.
fn refuse_children_elsewhere(txn: &mut dyn StoreTxn, database: &str) -> SqlResult<()> {
    for (_, row) in scan_all(txn, &all_tables_range(), ReadMode::Present)? {
        let child: TableDef = decode(&row)?;
        let refers = child.foreign_keys.iter().find(|key| key.parent_database == database);
        if let Some(key) = refers.filter(|_| child.database != database) {
            return Err(referenced(&key.parent_table, &child, key));
        }
    }
    Ok(())
}

/// Has the statement wait until it is known whether there will be such a table.
fn refuse_unfilled(table: &TableDef) -> SqlResult<()> {
    if table.state == TableState::Unfilled { Err(SqlError::being_changed(table.id)) } else { Ok(()) }
}

/// What a table's row says; 1146 without one.
fn definition(row: Option<Bytes>, name: &TableName) -> SqlResult<TableDef> {
    decode(&row.ok_or_else(|| SqlError::no_such_table(&name.database, &name.table))?)
}

pub(crate) fn write_table(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<()> {
    Ok(txn.put(definition_key(table), encode_as(table.form(), stamp_of(table), table)?)?)
}

/// Names keys as garbage: of a whole table, or of one index.
fn discard(txn: &mut dyn StoreTxn, table: u32, index: Option<u32>) -> SqlResult<()> {
    Ok(txn.put(garbage_key(table, index), encode(1, &Garbage { table, index })?)?)
}

/// Gives the columns and indexes of a new table their numbers.
fn number_parts(table: &mut TableDef) {
    for (place, column) in table.columns.iter_mut().enumerate() {
        column.id = u32::try_from(place).unwrap_or(u32::MAX) + 1;
        column.added_with = None;
    }
    table.next_column_id = u32::try_from(table.columns.len()).unwrap_or(u32::MAX) + 1;
    table.indexes.sort_by_key(|index| !index.primary);
    // 1 is the primary key's, also where there is none.
    table.next_index_id = if table.primary().is_some() { 1 } else { 2 };
    for index in &mut table.indexes {
        index.id = table.next_index_id;
        table.next_index_id += 1;
    }
}
