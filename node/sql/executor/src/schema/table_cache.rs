//! A cache of decoded table definitions, keyed by their catalog rows.
//!
//! An entry read at the current catalog version is valid as it is. An older entry is reused if its row is
//! unchanged, so altering one table does not force all others to be decoded again.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use node_locks::RwLock;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{Key, KeyRange};
use node_tables::catalog_rows::{decode, matches_table_version};
use node_tables::definition::TableDef;

struct CachedTable {
    table: Arc<TableDef>,
    /// The catalog version at which the entry is known to be valid.
    version: Option<u64>,
}

#[derive(Default)]
pub(super) struct TableDefinitionCache {
    by_row: RwLock<BTreeMap<Key, CachedTable>>,
}

impl TableDefinitionCache {
    /// Returns a definition that is known to be valid at this catalog version.
    pub(super) fn get(&self, key: &Key, version: u64) -> Option<Arc<TableDef>> {
        let all = self.by_row.read();
        all.get(key).filter(|found| found.version == Some(version)).map(|found| found.table.clone())
    }

    /// Decodes a catalog row, reusing the cached definition if the row is unchanged.
    pub(super) fn read(&self, key: &Key, row: &[u8]) -> SqlResult<Arc<TableDef>> {
        let cached = self.by_row.read().get(key).map(|found| found.table.clone());
        match cached.filter(|table| matches_table_version(row, table)) {
            Some(table) => Ok(table),
            None => decode(row).map(Arc::new),
        }
    }

    /// Caches a definition as valid at the given catalog version.
    pub(super) fn put(&self, key: Key, table: Arc<TableDef>, version: u64) {
        self.by_row.write().insert(key, CachedTable { table, version: Some(version) });
    }

    /// Decodes all table definitions in a catalog key range, and evicts cached definitions in that range that
    /// no longer exist.
    pub(super) fn read_all(
        &self,
        range: &KeyRange,
        rows: Vec<(Key, Bytes)>,
    ) -> SqlResult<Vec<Arc<TableDef>>> {
        // Decode before taking the write lock, so that readers do not wait.
        let tables = rows.iter().map(|(key, row)| self.read(key, row)).collect::<SqlResult<Vec<_>>>()?;
        let mut all = self.by_row.write();
        let mut before = all.split_off(&range.start);
        let mut beyond = range.end.as_ref().map(|end| before.split_off(end)).unwrap_or_default();
        for ((key, _), table) in rows.into_iter().zip(&tables) {
            let same = before.remove(&key).filter(|found| Arc::ptr_eq(&found.table, table));
            all.insert(key, same.unwrap_or_else(|| CachedTable { table: table.clone(), version: None }));
        }
        all.append(&mut beyond);
        Ok(tables)
    }

    /// Evicts the definitions under changed catalog keys.
    pub(super) fn evict(&self, keys: &[Key]) {
        let mut all = self.by_row.write();
        keys.iter().for_each(|key| _ = all.remove(key));
    }

    /// Evicts the definitions of temporary tables, which would otherwise stay cached until all definitions
    /// are next read.
    pub(super) fn evict_temporary_tables(&self) {
        self.by_row.write().retain(|_, found| found.table.temporary.is_none());
    }
}
