//! The foreign keys of all tables, by the table that they reference. A changed table is read again at the next lookup.

use std::collections::HashMap;
use std::sync::Arc;

use node_sql_catalog::catalog::ReferencingForeignKey;
use node_sql_types::schema::TableName;
use node_store_api::row_store::Key;
use node_tables::catalog_rows::definition_key;
use node_tables::definition::TableDef;

pub(super) type ReferencingForeignKeys = Arc<Vec<ReferencingForeignKey>>;

/// The current definition under a catalog key that the index has listed as outdated.
pub(super) struct ReloadedTable {
    pub(super) key: Key,
    pub(super) outdated_at: u64,
    pub(super) table: Option<Arc<TableDef>>,
}

#[derive(Default)]
pub(super) struct ForeignKeyIndex {
    by_parent: HashMap<(String, String), ReferencingForeignKeys>,
    /// The tables that have foreign keys, by catalog key.
    children: HashMap<Key, Arc<TableDef>>,
    /// The definitions that have changed since they were read, with the catalog version of the change.
    outdated: HashMap<Key, u64>,
}

fn parents(table: &TableDef) -> impl Iterator<Item = (String, String)> {
    table.foreign_keys.iter().map(|key| (key.parent_database.clone(), key.parent_table.clone()))
}

/// Replaces the foreign keys that a child table has to one parent.
pub(super) fn replace_child(
    keys: &mut ReferencingForeignKeys,
    parent: &TableName,
    child_key: &Key,
    child: Option<&Arc<TableDef>>,
) {
    let keys = Arc::make_mut(keys);
    keys.retain(|key| definition_key(&key.table) != child_key);
    let Some(table) = child else { return };
    for (key, foreign) in table.foreign_keys.iter().enumerate() {
        if foreign.parent_database == parent.database && foreign.parent_table == parent.table {
            keys.push(ReferencingForeignKey { table: table.clone(), key });
        }
    }
    sort(keys);
}

impl ForeignKeyIndex {
    pub(super) fn new(tables: Vec<Arc<TableDef>>) -> Self {
        let mut index = Self::default();
        for table in tables.into_iter().filter(|table| !table.foreign_keys.is_empty()) {
            for (key, parent) in parents(&table).enumerate() {
                let keys = Arc::make_mut(index.by_parent.entry(parent).or_default());
                keys.push(ReferencingForeignKey { table: table.clone(), key });
            }
            index.children.insert(definition_key(&table), table);
        }
        index.by_parent.values_mut().for_each(|keys| sort(Arc::<Vec<_>>::make_mut(keys)));
        index
    }

    pub(super) fn invalidate(&mut self, key: &Key, version: u64) {
        self.outdated.insert(key.clone(), version);
    }

    /// Returns the references to a table, and the changed definitions that they do not reflect yet.
    pub(super) fn get(&self, parent: &TableDef) -> (ReferencingForeignKeys, Vec<(Key, u64)>) {
        let keys = self.by_parent.get(&(parent.database.clone(), parent.name.clone()));
        let outdated = self.outdated.iter().map(|(key, version)| (key.clone(), *version));
        (keys.cloned().unwrap_or_default(), outdated.collect())
    }

    /// Stores a reloaded definition, unless it has changed again.
    pub(super) fn update(&mut self, ReloadedTable { key, outdated_at, table }: ReloadedTable) {
        if self.outdated.get(&key) != Some(&outdated_at) {
            return;
        }
        self.outdated.remove(&key);
        let (old, new) = (self.children.remove(&key), table.filter(|table| !table.foreign_keys.is_empty()));
        for name in old.iter().chain(&new).flat_map(|table| parents(table)) {
            let mut keys = self.by_parent.remove(&name).unwrap_or_default();
            let parent = TableName { database: name.0.clone(), table: name.1.clone() };
            replace_child(&mut keys, &parent, &key, new.as_ref());
            if !keys.is_empty() {
                self.by_parent.insert(name, keys);
            }
        }
        self.children.extend(new.map(|table| (key, table)));
    }
}

/// The order of the foreign keys decides how cascades run and which constraint an error names.
fn sort(keys: &mut [ReferencingForeignKey]) {
    keys.sort_by(|a, b| (&a.table.database, &a.key().name).cmp(&(&b.table.database, &b.key().name)));
}
