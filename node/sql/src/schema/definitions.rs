//! Definitions of tables as they were read last, by the rows that they are in.
//!
//! One that was read in the present version of the catalog holds as it is. Any other does if its row is still the same, so
//! that a change of one table lets nobody decode all the others again.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use node_locks::RwLock;
use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::catalog_rows::{decode, is_row_of};
use node_sql_catalog::store::{Key, KeyRange};
use node_sql_types::error::SqlResult;

struct Definition {
    table: Arc<TableDef>,
    /// The version of the catalog in which its row is known to say so.
    version: Option<u64>,
}

#[derive(Default)]
pub(super) struct Definitions {
    by_row: RwLock<BTreeMap<Key, Definition>>,
}

impl Definitions {
    /// A definition that needs no look at its row in this version of the catalog.
    pub(super) fn get(&self, key: &Key, version: u64) -> Option<Arc<TableDef>> {
        let all = self.by_row.read();
        all.get(key).filter(|found| found.version == Some(version)).map(|found| found.table.clone())
    }

    /// What a row says.
    pub(super) fn read(&self, key: &Key, row: &[u8]) -> SqlResult<Arc<TableDef>> {
        let known = self.by_row.read().get(key).map(|found| found.table.clone());
        match known.filter(|table| is_row_of(row, table)) {
            Some(table) => Ok(table),
            None => decode(row).map(Arc::new),
        }
    }

    /// Keeps what a row has said in a version of the catalog.
    pub(super) fn put(&self, key: Key, table: Arc<TableDef>, version: u64) {
        self.by_row.write().insert(key, Definition { table, version: Some(version) });
    }

    /// What all rows of a range say; whatever else was there is gone.
    pub(super) fn read_all(
        &self,
        range: &KeyRange,
        rows: Vec<(Key, Bytes)>,
    ) -> SqlResult<Vec<Arc<TableDef>>> {
        // Nobody waits while they are decoded.
        let tables = rows.iter().map(|(key, row)| self.read(key, row)).collect::<SqlResult<Vec<_>>>()?;
        let mut all = self.by_row.write();
        let mut before = all.split_off(&range.start);
        let mut beyond = range.end.as_ref().map(|end| before.split_off(end)).unwrap_or_default();
        for ((key, _), table) in rows.into_iter().zip(&tables) {
            let same = before.remove(&key).filter(|found| Arc::ptr_eq(&found.table, table));
            all.insert(key, same.unwrap_or_else(|| Definition { table: table.clone(), version: None }));
        }
        all.append(&mut beyond);
        Ok(tables)
    }

    /// Temporary tables come and go without anybody reading all rows.
    pub(super) fn forget_temporary(&self) {
        self.by_row.write().retain(|_, found| found.table.temporary.is_none());
    }
}
