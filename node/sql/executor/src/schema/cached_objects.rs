//! The decoded and compiled objects of the catalog, and which of them a changed catalog row invalidates.

use std::collections::HashMap;
use std::sync::Arc;

use node_sql_catalog::accounts::{Accounts, EffectivePrivileges};
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_catalog::schema::stored_program::CompiledRoutine;
use node_sql_parser::stored_program::StoredProgram;
use node_sql_types::accounts::AccountName;
use node_store_api::row_store::Key;
use node_tables::catalog_rows::{CatalogRowKind, all_tables_range, catalog_row_kind, tables_range};
use node_tables::definition::{DatabaseDef, TableDef};

use super::foreign_key_index::ForeignKeyIndex;
use crate::table_damage::TableDamage;

/// The cache starts over after changes in this many databases, because it never learns that a name is out of use.
const CHANGED_DATABASES_MAX: usize = 4096;

/// The databases in which a translation has looked for objects.
#[derive(Debug, Default)]
pub(crate) struct UsedDatabases {
    pub(crate) names: Vec<String>,
    /// Whether it has listed objects of all databases.
    pub(super) has_listed_all: bool,
}

/// Cached catalog objects, valid for one catalog version.
#[derive(Default)]
pub(super) struct CachedCatalogObjects {
    pub(super) version: u64,
    /// The version of the last change that may affect every database.
    emptied_at: u64,
    /// The version of the last change in each database since then.
    changed_at: HashMap<String, u64>,
    pub(super) databases: Option<Vec<DatabaseDef>>,
    /// The table definitions of catalog key ranges, by the start of the range.
    pub(super) table_lists: HashMap<Key, Vec<Arc<TableDef>>>,
    pub(super) routines: HashMap<Key, Arc<CompiledRoutine>>,
    pub(super) foreign_keys: Option<ForeignKeyIndex>,
    /// Compiled triggers by table ID, with the version of the table.
    pub(super) triggers: HashMap<u32, (u64, Arc<Vec<StoredProgram>>)>,
    /// The result of [`TableDamage::find`] by table ID, with the version of the table.
    pub(super) damage: HashMap<u32, (u64, Option<TableDamage>)>,
    pub(super) accounts: Option<Arc<Accounts>>,
    pub(super) events: Option<Arc<Vec<EventDef>>>,
    /// Effective privileges, by account and active roles.
    pub(super) privileges: HashMap<(AccountName, Vec<AccountName>), Arc<EffectivePrivileges>>,
}

impl CachedCatalogObjects {
    pub(super) fn empty(version: u64) -> Self {
        Self { version, emptied_at: version, ..Self::default() }
    }

    /// Discards what depends on a catalog row that has changed in the cache's version.
    pub(super) fn invalidate(&mut self, key: &Key) {
        let database = match catalog_row_kind(key) {
            CatalogRowKind::Database(name) => {
                self.databases = None;
                name
            }
            CatalogRowKind::Table { database } => {
                self.table_lists.remove(&tables_range(database).start);
                self.table_lists.remove(&all_tables_range().start);
                self.foreign_keys.iter_mut().for_each(|index| index.invalidate(key, self.version));
                database
            }
            CatalogRowKind::Routine { database } => {
                self.routines.remove(key);
                database
            }
            CatalogRowKind::Event { database } => {
                self.events = None;
                database
            }
            CatalogRowKind::DeletedKeys { table } => {
                self.triggers.remove(&table);
                self.damage.remove(&table);
                return;
            }
            CatalogRowKind::Bookkeeping => return,
            CatalogRowKind::Global => return *self = Self::empty(self.version),
        };
        self.changed_at.insert(database.to_owned(), self.version);
        if self.changed_at.len() > CHANGED_DATABASES_MAX {
            *self = Self::empty(self.version);
        }
    }

    /// Returns whether lookups in these databases still find what they found at an earlier catalog version.
    pub(super) fn is_unchanged_since(&self, version: u64, used: &UsedDatabases) -> bool {
        let is_unchanged = |name| self.changed_at.get(name).is_none_or(|changed| *changed <= version);
        !used.has_listed_all && self.emptied_at <= version && used.names.iter().all(is_unchanged)
    }
}
