//! What a session keeps others from: LOCK TABLES, FLUSH TABLES WITH READ LOCK, LOCK INSTANCE FOR BACKUP.
//!
//! Locks hold between the sessions of one instance. Where others may write all the same (on a replica, and in multi-master
//! mode), whoever has locked tables for reading reads one snapshot of them until it gives them up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::catalog::{Catalog, TableDef};
use node_sql_catalog::plan::{
    AlterAction, Ddl, InsertSource, Lock, LockedTable, Query, Statement, TableName,
};
use node_sql_catalog::table_locks::{Holds, Place, Use};
use node_sql_frontend::{TranslateContext, translate_piece};
use node_sql_types::error::{SqlError, SqlResult};

use super::Session;
use super::cache::Plans;
use crate::connection::with_translation;
use crate::rows::with_txn;
use crate::schema::SchemaView;

/// What a session has locked until it says otherwise.
#[derive(Default)]
pub(super) struct Locked {
    tables: Option<Holds>,
    changes: Option<Holds>,
    definitions: Option<Holds>,
    /// All that is read comes from one snapshot.
    pub(super) snapshot: bool,
}

/// What LOCK TABLES means: what the session may use, and what has to be locked for it.
#[derive(Default, PartialEq)]
struct Meant {
    usable: Vec<LockedTable>,
    /// By database and name.
    places: BTreeMap<(String, String), Use>,
}

impl Meant {
    fn lock(&mut self, table: &TableDef, wanted: Use) -> bool {
        if table.id == 0 || table.temporary.is_some() {
            return false;
        }
        let name = (table.database.clone(), table.name.clone());
        let known = self.places.get(&name).copied();
        self.places.insert(name, known.map_or(wanted, |known| known.max(wanted)));
        known.is_none_or(|known| known < wanted)
    }
}

impl Session {
    pub(super) fn lock(&mut self, lock: &Lock) -> SqlResult<()> {
        let multi_master = self.context.instance.host.multi_master();
        match lock {
            Lock::Tables(tables) => self.lock_tables(tables)?,
            Lock::NoTables => {
                self.unlock_tables()?;
                self.kept.changes = None;
                self.end_snapshot()?;
            }
            Lock::Changes if multi_master => {
                let text = "FLUSH TABLES WITH READ LOCK in a multi-master cluster";
                return Err(SqlError::unsupported(text));
            }
            Lock::Definitions if multi_master => {
                return Err(SqlError::unsupported("LOCK INSTANCE FOR BACKUP in a multi-master cluster"));
            }
            Lock::Changes => {
                if self.kept.tables.is_some() {
                    return Err(SqlError::has_locked_tables());
                }
                self.commit()?;
                if self.kept.changes.is_none() {
                    self.kept.changes = Some(self.keep(&[(Place::CHANGES, Use::Keep)])?);
                }
                self.begin_snapshot(!self.store.writable())?;
            }
            Lock::Definitions => {
                if self.kept.definitions.is_none() {
                    let holds = self.keep(&[(Place::DEFINITIONS, Use::Keep)])?;
                    self.kept.definitions = Some(holds);
                }
            }
            Lock::NoDefinitions => self.kept.definitions = None,
        }
        Ok(())
    }

    fn lock_tables(&mut self, tables: &[LockedTable]) -> SqlResult<()> {
        let writes = tables.iter().any(|table| table.write);
        self.unlock_tables()?;
        self.commit()?;
        if writes && self.is_read_only() {
            return Err(SqlError::read_only_transaction());
        }
        if writes && self.kept.changes.is_some() {
            return Err(SqlError::conflicting_read_lock());
        }
        if writes && !self.store.writable() {
            return Err(SqlError::read_only_server());
        }
        let mut meant = self.meant(tables)?;
        let holds = loop {
            let place =
                |((database, table), used): (&(String, String), &Use)| (Place::table(database, table), *used);
            let places: Vec<(Place, Use)> = meant.places.iter().map(place).collect();
            let holds = self.keep(&places)?;
            // Somebody may have changed a definition while this waited.
            let now = self.meant(tables)?;
            if now == meant {
                break holds;
            }
            meant = now;
        };
        self.kept.tables = Some(holds);
        self.context.session.lock().locked = Some(Arc::new(meant.usable));
        self.plans = Plans::default();
        let others_write = !self.store.writable() || self.context.instance.host.multi_master();
        let begun = self.begin_snapshot(others_write && !writes);
        if begun.is_err() {
            self.unlock_tables()?;
        }
        begun
    }

    /// On a replica there is nobody to keep from anything, and should it become the writer nobody is to wait for who has
    /// read there.
    fn keep(&self, places: &[(Place, Use)]) -> SqlResult<Holds> {
        self.engine.hold_beside(if self.store.writable() { places } else { &[] })
    }

    /// Ends LOCK TABLES, and with it the open transaction.
    pub(super) fn unlock_tables(&mut self) -> SqlResult<()> {
        if self.kept.tables.is_none() {
            return Ok(());
        }
        self.end_snapshot()?;
        self.commit()?;
        self.kept.tables = None;
        self.context.session.lock().locked = None;
        self.plans = Plans::default();
        Ok(())
    }

    fn begin_snapshot(&mut self, wanted: bool) -> SqlResult<()> {
        self.kept.snapshot |= wanted;
        if wanted {
            self.begin_statement()?;
            with_txn(&self.slot, |txn| txn.take_snapshot()).map_err(|error| self.failed(error))?;
        }
        Ok(())
    }

    fn end_snapshot(&mut self) -> SqlResult<()> {
        if std::mem::take(&mut self.kept.snapshot) { self.end_statement() } else { Ok(()) }
    }

    fn meant(&self, tables: &[LockedTable]) -> SqlResult<Meant> {
        let (view, mut meant) = (self.view(), Meant::default());
        for (place, asked) in tables.iter().enumerate() {
            let name = &asked.table;
            if tables[..place].iter().any(|it| it.alias.eq_ignore_ascii_case(&asked.alias)) {
                return Err(SqlError::not_unique(&asked.alias));
            }
            self.may_lock(name)?;
            let Some(table) = view.table(&name.database, &name.table)? else {
                return Err(match view.database(&name.database)? {
                    Some(_) => SqlError::no_such_table(&name.database, &name.table),
                    None => SqlError::unknown_database(&name.database),
                });
            };
            meant.usable.push(asked.clone());
            self.lock_with(&view, &table, asked.write, &mut meant)?;
        }
        Ok(meant)
    }

    fn may_lock(&self, name: &TableName) -> SqlResult<()> {
        let rights = self.rights()?;
        let session = self.context.session.lock();
        let may = rights.on_database(&name.database).has(Privileges::LOCK_TABLES);
        if name.database == "information_schema" || !(may || rights.is_all()) {
            return Err(SqlError::database_denied(session.account.grantee(), &name.database));
        }
        if rights.is_all() || rights.on_table(&name.database, &name.table).has(Privileges::SELECT) {
            return Ok(());
        }
        Err(SqlError::command_denied("SELECT", session.who(), &name.table))
    }

    /// Locks a table with all that a statement on it may read and change beside it.
    fn lock_with(
        &self,
        view: &SchemaView,
        table: &Arc<TableDef>,
        write: bool,
        meant: &mut Meant,
    ) -> SqlResult<()> {
        let usage = |write| if write { Use::Lock } else { Use::Keep };
        if !meant.lock(table, usage(write)) {
            return Ok(());
        }
        let mut beside: Vec<(Arc<TableDef>, bool)> = Vec::new();
        if table.view.is_some() {
            let quoted = |name: &str| format!("`{}`", name.replace('`', "``"));
            let all = format!("SELECT * FROM {}.{}", quoted(&table.database), quoted(&table.name));
            let read = with_translation(&self.context, view, |ctx| {
                node_sql_frontend::translate(&all, &TranslateContext { nested: true, ..*ctx })
            })?;
            beside.extend(used_by(&read.statement).into_iter().map(|(table, _)| (table, write)));
        }
        if write {
            for program in view.triggers(table)?.iter() {
                for piece in program.pieces() {
                    let translated = with_translation(&self.context, view, |ctx| {
                        translate_piece(program, piece, &TranslateContext { nested: true, ..*ctx })
                    });
                    // What fails here will when it runs.
                    beside.extend(translated.iter().flat_map(|it| used_by(&it.statement)));
                }
            }
            for key in &table.foreign_keys {
                if let Some(parent) = view.table(&key.parent_database, &key.parent_table)? {
                    meant.lock(&parent, Use::Keep);
                }
            }
            for child in view.children(table)?.iter() {
                meant.lock(&child.table, usage(child.follows()));
            }
        }
        for (table, write) in beside {
            let name = TableName { database: table.database.clone(), table: table.name.clone() };
            meant.usable.push(LockedTable { alias: name.table.clone(), table: name, write });
            self.lock_with(view, &table, write, meant)?;
        }
        Ok(())
    }

    // ---- changes of definitions ----

    /// Waits until nobody uses what is about to change, and keeps everybody from it meanwhile.
    pub(super) fn hold_definitions(&mut self, ddl: &Ddl) -> SqlResult<Holds> {
        if self.kept.changes.is_some() {
            return Err(SqlError::conflicting_read_lock());
        }
        let mut all = changed_by(ddl);
        if let Ddl::DropDatabase { name, .. } = ddl {
            let name_of =
                |table: Arc<TableDef>| TableName { database: name.clone(), table: table.name.clone() };
            all.extend(self.view().tables(name)?.into_iter().map(name_of));
            let filling = self.context.instance.filling.lock().clone();
            let own = filling.into_iter().filter(|(database, _)| database == name);
            all.extend(own.map(|(database, table)| TableName { database, table }));
        }
        // As MySQL does: who locks the same tables waits for the same one first.
        let names: BTreeSet<(&str, &str)> = all.iter().map(|it| (&*it.database, &*it.table)).collect();
        let mut places = vec![(Place::CHANGES, Use::Write), (Place::DEFINITIONS, Use::Write)];
        places.extend(names.into_iter().map(|(database, table)| (Place::table(database, table), Use::Alone)));
        let mut holds = self.engine.hold_beside(&places)?;
        if matches!(ddl, Ddl::Alter { .. }) {
            // It can be read while it is stored anew.
            holds.relax(Use::Alone, Use::Alter);
        }
        Ok(holds)
    }

    /// After LOCK TABLES only what is locked for writing may change.
    pub(super) fn refuse_unless_locked(&self, ddl: &Ddl) -> SqlResult<()> {
        let Some(locked) = self.context.session.lock().locked.clone() else { return Ok(()) };
        let of = |name: &TableName| locked.iter().filter(|it| it.table == *name).collect::<Vec<_>>();
        let one = |name: &TableName, write: bool| match &of(name)[..] {
            [] => Err(SqlError::not_locked(&name.table)),
            all if write && !all.iter().any(|it| it.write) => Err(SqlError::locked_for_reading(&name.table)),
            _ => Ok(()),
        };
        match ddl {
            Ddl::CreateDatabase { .. }
            | Ddl::AlterDatabase { .. }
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
                changed_by(ddl).iter().try_for_each(|name| one(name, false))
            }
            Ddl::Rename(pairs) => pairs.iter().try_for_each(|(from, _)| one(from, true)),
            Ddl::Alter { table, .. } => one(table, true),
            Ddl::DropTable { .. }
            | Ddl::Truncate(_)
            | Ddl::CreateTrigger { .. }
            | Ddl::DropTrigger { .. } => changed_by(ddl).iter().try_for_each(|name| one(name, true)),
        }
    }

    /// After a change of definitions: what is locked may have another name, or be gone.
    pub(super) fn follow_locked(&mut self, ddl: &Ddl) -> SqlResult<()> {
        let Some(holds) = &mut self.kept.tables else { return Ok(()) };
        let renamed: Vec<(&TableName, Option<&TableName>)> = match ddl {
            Ddl::Rename(pairs) => pairs.iter().map(|(from, to)| (from, Some(to))).collect(),
            Ddl::Alter { table, actions } => {
                let to = actions.iter().filter_map(|action| match action {
                    AlterAction::RenameTable(to) => Some((table, Some(to))),
                    _ => None,
                });
                to.collect()
            }
            Ddl::DropTable { tables, .. } => tables.iter().map(|name| (name, None)).collect(),
            _ => return Ok(()),
        };
        // Who waits for one that is gone goes on with its next.
        renamed.iter().for_each(|(from, _)| holds.give_up_one(Place::table(&from.database, &from.table)));
        let mut session = self.context.session.lock();
        let Some(locked) = session.locked.as_mut().map(Arc::make_mut) else { return Ok(()) };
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
                now.push(Place::table(&to.database, &to.table));
                true
            });
        }
        let none_left = locked.is_empty();
        drop(session);
        if none_left {
            return self.unlock_tables();
        }
        self.plans = Plans::default();
        // The statement still holds them.
        now.into_iter().try_for_each(|place| holds.take(place, Use::Lock, &self.context))
    }

    /// Keeps FLUSH TABLES WITH READ LOCK waiting while something changes.
    pub(super) fn changing(&self) -> SqlResult<Holds> {
        self.engine.hold_beside(&[(Place::CHANGES, Use::Write)])
    }

    /// 1792 in a READ ONLY transaction, 1223 after this session's own FLUSH TABLES WITH READ LOCK, but for
    /// temporary tables.
    pub(super) fn refuse_locked_changes(&self, statement: &Statement) -> SqlResult<()> {
        let read_only = self.is_read_only();
        let written = |(table, write): &(Arc<TableDef>, bool)| *write && table.temporary.is_none();
        if !read_only && self.kept.changes.is_none() || !used_by(statement).iter().any(written) {
            return Ok(());
        }
        Err(if read_only { SqlError::read_only_transaction() } else { SqlError::conflicting_read_lock() })
    }
}

/// The tables that a statement names, and whether it changes them.
fn used_by(statement: &Statement) -> Vec<(Arc<TableDef>, bool)> {
    let of = |query: &Query| {
        let each = query.tables.iter().map(|used| (used.table.clone(), used.access.changes()));
        each.collect::<Vec<_>>()
    };
    match statement {
        Statement::Query(query) | Statement::SelectInto(query, _) | Statement::Do(query) => of(query),
        Statement::Insert(insert) => {
            let mut all = vec![(insert.table.clone(), true)];
            match &insert.source {
                InsertSource::Select(query) => all.extend(of(query)),
                InsertSource::Rows(rows) => {
                    all.extend(rows.iter().filter_map(|row| row.expressions.as_ref()).flat_map(of));
                }
                InsertSource::File { .. } => {}
            }
            all
        }
        Statement::Update(update) => of(&update.select),
        Statement::Delete(delete) => of(&delete.select),
        _ => Vec::new(),
    }
}

/// The tables and views whose definitions a statement changes.
fn changed_by(ddl: &Ddl) -> Vec<TableName> {
    let named = |table: &TableDef| TableName { database: table.database.clone(), table: table.name.clone() };
    match ddl {
        Ddl::CreateTable { table, .. } | Ddl::CreateView { view: table, .. } => vec![named(table)],
        Ddl::CreateTableLike { name, .. } | Ddl::Truncate(name) => vec![name.clone()],
        Ddl::CreateTrigger { table, .. } => vec![table.clone()],
        Ddl::DropTable { tables, .. } | Ddl::DropView { views: tables, .. } => tables.clone(),
        Ddl::Rename(pairs) => pairs.iter().flat_map(|(from, to)| [from.clone(), to.clone()]).collect(),
        Ddl::Alter { table, actions } => {
            let renamed = actions.iter().filter_map(|action| match action {
                AlterAction::RenameTable(to) => Some(to.clone()),
                _ => None,
            });
            std::iter::once(table.clone()).chain(renamed).collect()
        }
        _ => Vec::new(),
    }
}
