//! Keys and value encoding of the catalog's rows in the row store.
//!
//! All catalog keys have table ID 0, and their fifth byte is the row kind. Each value starts with an
//! eight-byte version stamp that changes whenever the row does, so a statement can cheaply check whether its
//! plan is still valid.

use bytes::Bytes;
use node_sql_types::accounts::AccountName;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::{key_after, prefix_range};
use node_store_api::row_store::{Key, KeyRange, ReadMode, StoreTxn};
use serde::{Deserialize, Serialize};

use crate::definition::TableDef;
use crate::format_versions;

const KIND_NEXT_TABLE_ID: u8 = 1;
const KIND_DATABASE: u8 = 2;
const KIND_TABLE: u8 = 3;
const KIND_GARBAGE: u8 = node_core::txn::PENDING_DELETION_PREFIX[4];
const KIND_PENDING: u8 = 5;
const KIND_PROCEDURE: u8 = 6;
const KIND_FUNCTION: u8 = 7;
const KIND_TEMPORARY: u8 = 8;
const KIND_ACCOUNT: u8 = 9;
const KIND_EVENT: u8 = 10;
const KIND_FAULT: u8 = 13;
const KIND_FORWARDING_ENDPOINT: u8 = 14;
const KIND_RDS_CONFIGURATION: u8 = 20;
const KIND_VOLUME_SETTINGS: u8 = 21;
const KIND_FAULT_RULES: u8 = 22;
const KIND_DEAD_RANGE: u8 = node_core::dead_ranges::MARKER_PREFIX[4];
const KIND_BINARY_LOG: u8 = 24;

const SCAN_BATCH_ROWS: usize = 200;

fn catalog_key(kind: u8, rest: &[&[u8]]) -> Key {
    // NUL is a safe separator because names cannot contain it.
    [&[0, 0, 0, 0, kind], rest.join(&0).as_slice()].concat().into()
}

fn catalog_range(kind: u8, rest: &[&[u8]]) -> KeyRange {
    prefix_range(catalog_key(kind, rest).to_vec())
}

/// The table that a catalog row belongs to.
pub enum CatalogRowOwner<'a> {
    /// The table's stored name, without its database.
    Name(&'a [u8]),
    Id(u32),
}

/// Returns the table that a key belongs to, if the key is a catalog row about one table.
pub fn catalog_row_owner(key: &[u8]) -> Option<CatalogRowOwner<'_>> {
    match key {
        [0, 0, 0, 0, KIND_TABLE | KIND_TEMPORARY, names @ ..] => {
            names.splitn(2, |byte| *byte == 0).nth(1).map(CatalogRowOwner::Name)
        }
        [0, 0, 0, 0, KIND_GARBAGE | KIND_PENDING, rest @ ..] => {
            rest.first_chunk().map(|id| CatalogRowOwner::Id(u32::from_be_bytes(*id)))
        }
        _ => None,
    }
}

/// What a change of a catalog row can affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatalogRowKind<'a> {
    Database(&'a str),
    /// A table or a view.
    Table {
        database: &'a str,
    },
    Routine {
        database: &'a str,
    },
    Event {
        database: &'a str,
    },
    /// Keys of this table are scheduled for deletion, or are dead.
    DeletedKeys {
        table: u32,
    },
    /// No definition or plan depends on the row.
    Bookkeeping,
    /// Anything may depend on the row, as on an account.
    Global,
}

/// Classifies a catalog key. A kind that is not listed counts as global.
pub fn catalog_row_kind(key: &[u8]) -> CatalogRowKind<'_> {
    let [0, 0, 0, 0, kind, rest @ ..] = key else { return CatalogRowKind::Global };
    let database = rest.split(|byte| *byte == 0).next().and_then(|name| str::from_utf8(name).ok());
    match (*kind, database, rest.first_chunk()) {
        (KIND_DATABASE, Some(name), _) => CatalogRowKind::Database(name),
        (KIND_TABLE, Some(database), _) => CatalogRowKind::Table { database },
        (KIND_PROCEDURE | KIND_FUNCTION, Some(database), _) => CatalogRowKind::Routine { database },
        (KIND_EVENT, Some(database), _) => CatalogRowKind::Event { database },
        (KIND_GARBAGE | KIND_DEAD_RANGE, _, Some(id)) => {
            CatalogRowKind::DeletedKeys { table: u32::from_be_bytes(*id) }
        }
        (KIND_NEXT_TABLE_ID | KIND_PENDING | KIND_TEMPORARY | KIND_FAULT_RULES, ..) => {
            CatalogRowKind::Bookkeeping
        }
        _ => CatalogRowKind::Global,
    }
}

/// Returns the key of the table ID counter.
pub fn next_table_id_key() -> Key {
    catalog_key(KIND_NEXT_TABLE_ID, &[])
}
pub fn database_key(name: &str) -> Key {
    catalog_key(KIND_DATABASE, &[name.as_bytes()])
}
pub fn table_key(database: &str, table: &str) -> Key {
    catalog_key(KIND_TABLE, &[database.as_bytes(), table.as_bytes()])
}
/// Returns the key under which a table's definition is stored.
pub fn definition_key(table: &TableDef) -> Key {
    table_key(&table.database, table.stored_name())
}
/// Returns the key of the catalog row that records the owner of a temporary table.
pub fn temporary_table_key(database: &str, stored: &str) -> Key {
    catalog_key(KIND_TEMPORARY, &[database.as_bytes(), stored.as_bytes()])
}
/// Returns the key range of the catalog rows that record the owners of temporary tables.
pub fn temporary_tables_range() -> KeyRange {
    catalog_range(KIND_TEMPORARY, &[])
}
/// Returns the key range of one database's table definitions.
pub fn tables_range(database: &str) -> KeyRange {
    catalog_range(KIND_TABLE, &[database.as_bytes(), b""])
}
/// Returns the key range of all table definitions.
pub fn all_tables_range() -> KeyRange {
    catalog_range(KIND_TABLE, &[])
}
/// Returns the key range of all database definitions.
pub fn databases_range() -> KeyRange {
    catalog_range(KIND_DATABASE, &[])
}
/// Returns the key of the row that schedules a dropped table's or index's keys for deletion.
pub fn pending_deletion_key(table: u32, index: Option<u32>) -> Key {
    catalog_key(KIND_GARBAGE, &[&table.to_be_bytes(), &index.unwrap_or(0).to_be_bytes()])
}
/// Returns the key range of the catalog rows that schedule dropped tables and indexes for deletion
/// ([`KeysPendingDeletion`]).
pub fn pending_deletions_range() -> KeyRange {
    catalog_range(KIND_GARBAGE, &[])
}
/// Returns the key of the row that marks a schema change in progress on a table.
pub fn pending_ddl_key(table: u32) -> Key {
    catalog_key(KIND_PENDING, &[&table.to_be_bytes()])
}
/// Returns the key range of the catalog rows that mark schema changes in progress ([`PendingDdl`]).
pub fn pending_ddl_range() -> KeyRange {
    catalog_range(KIND_PENDING, &[])
}

pub fn account_key(account: &AccountName) -> Key {
    catalog_key(KIND_ACCOUNT, &[account.user.as_bytes(), account.host.as_bytes()])
}
pub fn accounts_range() -> KeyRange {
    catalog_range(KIND_ACCOUNT, &[])
}

/// Returns the key of the row that requests a simulated replica failure.
pub fn replica_fault_key() -> Key {
    catalog_key(KIND_FAULT, &[])
}

/// Returns the key of the `node_binlog_store::LogSwitch`.
pub fn binary_log_key() -> Key {
    catalog_key(KIND_BINARY_LOG, &[])
}

pub fn fault_rules_key() -> Key {
    catalog_key(KIND_FAULT_RULES, &[])
}
/// Returns the key of the row that holds the writer's write-forwarding endpoint.
pub fn forwarding_endpoint_key() -> Key {
    catalog_key(KIND_FORWARDING_ENDPOINT, &[])
}

/// Returns the key of the row that holds the settings of `mysql.rds_configuration`.
pub fn rds_configuration_key() -> Key {
    catalog_key(KIND_RDS_CONFIGURATION, &[])
}

/// Returns the key of the row that holds the [`node_sql_types::name_case::VolumeSettings`].
pub fn volume_settings_key() -> Key {
    catalog_key(KIND_VOLUME_SETTINGS, &[])
}

/// Returns the key of the row that holds the cluster's parameters and promotion tiers.
pub fn cluster_settings_key() -> Key {
    catalog_key(KIND_VOLUME_SETTINGS, &[b"cluster"])
}

/// Returns the key of the row that holds the engine version of the newest writer.
pub fn engine_version_key() -> Key {
    catalog_key(KIND_VOLUME_SETTINGS, &[b"engine"])
}

/// Returns the key of the row that holds the source of inbound replication, with its password.
pub fn replication_source_key() -> Key {
    catalog_key(KIND_VOLUME_SETTINGS, &[b"source"])
}

/// Returns the key of the row that holds the cluster's part in a blue/green deployment.
pub fn deployment_key() -> Key {
    catalog_key(KIND_VOLUME_SETTINGS, &[b"deployment"])
}

/// Returns the key of a stored procedure or function. Routine names are case-insensitive.
pub fn routine_key(database: &str, name: &str, function: bool) -> Key {
    let kind = if function { KIND_FUNCTION } else { KIND_PROCEDURE };
    catalog_key(kind, &[database.as_bytes(), name.to_lowercase().as_bytes()])
}
/// Returns the key ranges of a database's procedures and functions.
pub fn routines_ranges(database: &str) -> [KeyRange; 2] {
    [KIND_PROCEDURE, KIND_FUNCTION].map(|kind| catalog_range(kind, &[database.as_bytes(), b""]))
}

/// Returns the key of an event. Event names are case-insensitive.
pub fn event_key(database: &str, name: &str) -> Key {
    catalog_key(KIND_EVENT, &[database.as_bytes(), name.to_lowercase().as_bytes()])
}
pub fn all_events_range() -> KeyRange {
    catalog_range(KIND_EVENT, &[])
}
/// Returns the key range of one database's events.
pub fn events_range(database: &str) -> KeyRange {
    catalog_range(KIND_EVENT, &[database.as_bytes(), b""])
}

/// The keys of a table or index that are scheduled for deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeysPendingDeletion {
    pub table: u32,
    /// The index to delete; `None` means the whole table.
    pub index: Option<u32>,
}

impl KeysPendingDeletion {
    /// A placeholder that covers no keys.
    pub const NONE: KeysPendingDeletion = KeysPendingDeletion { table: 0, index: Some(0) };
}

/// A multi-transaction schema change in progress. Records what to undo if the instance running it fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingDdl {
    pub database: String,
    pub table: String,
    /// The instance that runs the schema change.
    pub owner: String,
    /// Identifies the period in the writer role during which `owner` ran the schema change
    /// (`node_coordination::ClusterHost::writer_term`).
    #[serde(default)]
    #[serde(rename = "run")]
    pub writer_term: u64,
    /// A random number that identifies the schema change. It is 0 in the rows of releases before 0.3.0.
    #[serde(default)]
    pub change_id: u64,
    /// The table or index that the schema change has partly written. Its keys are deleted on rollback.
    pub unfinished: KeysPendingDeletion,
    /// Other partly written tables or indexes, whose keys are also deleted on rollback.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "more")]
    pub more_unfinished: Vec<KeysPendingDeletion>,
    /// The schema change created the table, so a rollback drops it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "made")]
    pub created_table: bool,
}

impl PendingDdl {
    pub fn unfinished(&self) -> impl Iterator<Item = &KeysPendingDeletion> {
        std::iter::once(&self.unfinished)
            .chain(&self.more_unfinished)
            .filter(|one| **one != KeysPendingDeletion::NONE)
    }
}

/// A bit that is set in a catalog value's format version byte. It distinguishes that byte from the start of
/// the JSON in a value that has no version byte.
const FORMAT_VERSION_FLAG: u8 = 0x80;

/// Encodes a catalog value in the initial format: a version stamp followed by JSON.
pub fn encode<T: Serialize>(stamp: u64, value: &T) -> SqlResult<Bytes> {
    encode_with_format(format_versions::INITIAL, stamp, value)
}

/// Encodes a catalog value in the given format version, which all instances must be able to read.
pub fn encode_with_format<T: Serialize>(format_version: u8, stamp: u64, value: &T) -> SqlResult<Bytes> {
    let mut bytes = stamp.to_be_bytes().to_vec();
    if format_version > format_versions::INITIAL {
        bytes.push(FORMAT_VERSION_FLAG | format_version);
    }
    serde_json::to_writer(&mut bytes, value).map_err(SqlError::internal)?;
    Ok(bytes.into())
}

/// Returns the version stamp of a catalog value, or 0 if the value is too short.
pub fn stamp(bytes: &[u8]) -> u64 {
    bytes.first_chunk().map_or(0, |stamp| u64::from_be_bytes(*stamp))
}

/// Decodes a catalog value, rejecting unsupported format versions.
pub fn decode<T: for<'a> Deserialize<'a>>(bytes: &[u8]) -> SqlResult<T> {
    let body = bytes.get(8..).ok_or_else(|| {
        SqlError::internal("a catalog row is corrupt: it is shorter than its 8-byte header")
    })?;
    let text = match body {
        [format_version, text @ ..] if format_version & FORMAT_VERSION_FLAG != 0 => {
            format_versions::check_supported(format_version & !FORMAT_VERSION_FLAG)?;
            text
        }
        text => text,
    };
    serde_json::from_slice(text).map_err(SqlError::internal)
}

/// Returns the version stamp of a table definition, which changes whenever the definition does.
pub fn table_version_stamp(table: &TableDef) -> u64 {
    (u64::from(table.id) << 32) | (table.version & 0xffff_ffff)
}

/// Returns the ID of the table whose definition a catalog value holds, without decoding it.
pub fn stored_table_id(bytes: &[u8]) -> u32 {
    (stamp(bytes) >> 32) as u32
}

pub fn write_table(txn: &mut dyn StoreTxn, table: &TableDef) -> SqlResult<()> {
    Ok(txn.put(
        definition_key(table),
        encode_with_format(table.format_version(), table_version_stamp(table), table)?,
    )?)
}

/// Returns whether a catalog value holds this version of the table definition.
pub fn matches_table_version(bytes: &[u8], table: &TableDef) -> bool {
    bytes.get(..8) == Some(table_version_stamp(table).to_be_bytes().as_slice())
}

/// Reads all rows in a key range, in batches.
pub fn scan_all(txn: &mut dyn StoreTxn, range: &KeyRange, mode: ReadMode) -> SqlResult<Vec<(Key, Bytes)>> {
    let mut all: Vec<(Key, Bytes)> = Vec::new();
    let mut rest = range.clone();
    loop {
        let rows = txn.scan(&rest, false, SCAN_BATCH_ROWS, mode)?;
        let done = rows.len() < SCAN_BATCH_ROWS;
        all.extend(rows);
        if done {
            return Ok(all);
        }
        if let Some((last, _)) = all.last() {
            rest.start = key_after(last);
        }
    }
}
