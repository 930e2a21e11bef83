//! The tables that the simulation alters, and the checks of their contents.
//!
//! Each write to a table also goes to a *reference copy*, which no schema change touches. In every snapshot, the
//! table's rows and indexes must match that copy. A table's comment names its copy, and thus follows it through
//! rebuilds and renames.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_core::dead_ranges::DeadRanges;
use node_core::ids::Key;
use node_core::wire::RowVersion;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::{ColumnDef, TableName};
use node_sql_types::types::{ColumnType, Value};
use node_store_api::keys::{ROW_INDEX, index_of_key, index_prefix, prefix_range, table_range};
use node_store_api::log_rows::LOG_TABLE;
use node_store_api::row_store::{KeyRange, ReadMode, StoreTxn};
use node_tables::catalog_rows::{decode, pending_ddl_range, pending_deletions_range, scan_all, table_key};
use node_tables::definition::{FIRST_TABLE_ID, IndexDef, TableDef, TableState};
use node_tables::encoding::{decode_row, encode_row, index_entries, row_key};
use node_tables::fulltext::TokenizerOptions;

pub(super) const TABLES: u64 = 2;
pub(super) const ROWS: u64 = 6;
const REFERENCE_TABLE: u32 = 8;
/// The start of every failure message about lost or wrong rows.
pub(super) const LOSS: &str = "a schema change has lost rows";

type Rows = BTreeMap<Key, Bytes>;

pub(super) fn table_name(number: u64) -> TableName {
    TableName { database: "app".to_owned(), table: format!("t{number}") }
}

/// Returns the definition of a new table with a primary key and one more column.
pub(super) fn new_table(name: &TableName, id: u32) -> TableDef {
    let column = |(id, name)| ColumnDef { id, ..ColumnDef::new(name, ColumnType::BIGINT) };
    TableDef {
        id,
        database: name.database.clone(),
        name: name.table.clone(),
        columns: [(1, "id"), (2, "value")].map(column).to_vec(),
        indexes: vec![IndexDef { columns: vec![0], unique: true, primary: true, ..value_index(ROW_INDEX) }],
        next_column_id: 3,
        next_index_id: 2,
        comment: id.to_string(),
        ..TableDef::default()
    }
}

pub(super) fn value_index(id: u32) -> IndexDef {
    IndexDef {
        id,
        name: format!("k{id}"),
        columns: vec![1],
        prefixes: Vec::new(),
        descending: Vec::new(),
        unique: false,
        primary: false,
        fulltext: false,
        spatial: false,
        ngram: false,
        tokenizer: TokenizerOptions::default(),
        comment: String::new(),
        invisible: false,
        generated: false,
        btree: false,
        indexes_array: false,
    }
}

pub(super) fn primary_key(table: &TableDef, row: &[Value]) -> Key {
    row_key(table, &table.indexes[0], row)
}

/// Returns the keys and values that store a row: the row itself, and its index entries.
pub(super) fn stored_form(table: &TableDef, row: &[Value]) -> Vec<(Key, Bytes)> {
    let key = primary_key(table, row);
    let entries = table.indexes[1..].iter().flat_map(|index| index_entries(table, index, row, &key));
    entries.map(|entry| (entry.key, key.clone())).chain([(key.clone(), encode_row(table, row))]).collect()
}

pub(super) fn insert_row(txn: &mut dyn StoreTxn, table: &TableDef, row: &[Value]) -> SqlResult<()> {
    Ok(stored_form(table, row).into_iter().try_for_each(|(key, value)| txn.put(key, value))?)
}

fn reference_prefix(table: &TableDef) -> Vec<u8> {
    [&index_prefix(REFERENCE_TABLE, ROW_INDEX)[..], table.comment.as_bytes(), &[0]].concat()
}

pub(super) fn reference_key(table: &TableDef, row: u64) -> Key {
    [&reference_prefix(table)[..], &[row as u8]].concat().into()
}

/// Returns the keys and values that a table must have, given the rows of its reference copy.
fn expected_keys(table: &TableDef, reference: impl IntoIterator<Item = (Key, Bytes)>) -> Rows {
    let rows = reference.into_iter().map(|(_, row)| decode_row(table, &row).expect("the row is valid"));
    rows.flat_map(|row| stored_form(table, &row)).collect()
}

/// Asserts that a table matches its reference copy in the transaction's snapshot.
pub(super) fn check_table_in_snapshot(txn: &mut dyn StoreTxn, name: &TableName) -> SqlResult<()> {
    let Some(row) = txn.get(&table_key(&name.database, &name.table), ReadMode::Snapshot)? else {
        return Ok(());
    };
    let table: TableDef = decode(&row)?;
    let reference = scan_all(txn, &prefix_range(reference_prefix(&table)), ReadMode::Snapshot)?;
    let mut found: Rows = scan_all(txn, &table_range(table.id), ReadMode::Snapshot)?.into_iter().collect();
    // Other indexes are being built or deleted.
    found.retain(|key, _| table.indexes.iter().any(|index| index_of_key(key) == Some((table.id, index.id))));
    assert_eq!(
        found,
        expected_keys(&table, reference),
        "{LOSS}: table {} differs from its reference copy",
        table.id
    );
    Ok(())
}

/// Asserts that, after the last rollback and garbage collection, the volume has exactly the keys of the current tables.
pub(crate) fn check_final_tables(versions: &BTreeMap<Key, RowVersion>) {
    let mut dead = DeadRanges::default();
    let mut rows: Rows =
        versions.iter().filter_map(|(key, version)| Some((key.clone(), version.value.clone()?))).collect();
    rows.keys().for_each(|key| dead.add(key));
    rows.retain(|key, _| !dead.contains(key));
    let within = |KeyRange { start, end }| -> Rows {
        let range = rows.range(start..end.expect("the range is bounded"));
        range.map(|(key, value)| (key.clone(), value.clone())).collect()
    };
    assert_eq!(within(pending_ddl_range()), Rows::new(), "a schema change has not ended");
    assert_eq!(within(pending_deletions_range()), Rows::new(), "{LOSS}: live keys are queued for deletion");
    let mut live = Rows::new();
    for name in (0..TABLES).map(table_name) {
        let Some(row) = rows.get(&table_key(&name.database, &name.table)) else { continue };
        let table: TableDef = decode(row).expect("the definition is valid");
        assert_eq!(table.state, TableState::Public, "table {} is not writable", table.id);
        for index in &table.indexes {
            assert!(
                !dead.contains(&index_prefix(table.id, index.id)),
                "{LOSS}: table {} has a dead range",
                table.id
            );
        }
        let expected = expected_keys(&table, within(prefix_range(reference_prefix(&table))));
        let found = within(table_range(table.id));
        assert!(
            expected.iter().all(|(key, value)| found.get(key) == Some(value)),
            "{LOSS}: {found:?} lacks some of {expected:?}"
        );
        live.extend(expected);
    }
    let user_tables =
        KeyRange { start: table_range(FIRST_TABLE_ID).start, end: Some(table_range(LOG_TABLE).start) };
    assert_eq!(within(user_tables), live, "garbage remains");
}
