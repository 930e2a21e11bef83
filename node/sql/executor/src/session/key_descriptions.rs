//! Describes stored keys for people, for example in the list of write conflicts.

use bytes::Bytes;
use node_sql_catalog::catalog::Catalog;
use node_sql_types::error::SqlResult;
use node_store_api::keys::index_prefix;
use node_store_api::row_store::Key;
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::decode_row;

use super::SessionManager;

impl SessionManager {
    /// Returns the name of the table that a key belongs to, and a description of its row.
    pub fn describe_key(&self, key: &Key, value: Option<&Bytes>) -> SqlResult<Option<(String, String)>> {
        let view = self.schema.catalog_view_for_login();
        for database in view.databases()? {
            for table in view.tables(&database.name)? {
                if key.starts_with(&table.id.to_be_bytes()) {
                    let name = format!("{}.{}", database.name, table.name);
                    return Ok(Some((name, describe_row(&table, key, value)?)));
                }
            }
        }
        Ok(None)
    }
}

/// Describes a row by its primary key, or an index entry by its index.
fn describe_row(table: &TableDef, key: &Key, value: Option<&Bytes>) -> SqlResult<String> {
    let of = |index: &&IndexDef| key.starts_with(&index_prefix(table.id, index.id));
    if let Some(index) = table.indexes.iter().filter(|index| !index.primary).find(of) {
        return Ok(format!("an entry of the key {}", index.name));
    }
    let (Some(value), Some(primary)) = (value, table.indexes.iter().find(|index| index.primary)) else {
        return Ok("a row".to_owned());
    };
    let row = decode_row(table, value)?;
    let column = |at: &usize| format!("{} = {}", table.columns[*at].name, row[*at].text());
    Ok(primary.columns.iter().map(column).collect::<Vec<_>>().join(", "))
}
