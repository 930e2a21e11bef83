//! The rows of the store that the catalog is: their keys, and what they hold.
//!
//! All are under table id 0, the fifth byte saying what they are. Values begin with eight bytes that
//! change with every change of the row, so that a statement can see at a glance whether its plan still fits.

use bytes::Bytes;
use node_sql_types::error::{SqlError, SqlResult};
use serde::{Deserialize, Serialize};

use crate::accounts::Who;
use crate::catalog::TableDef;
use crate::encoding::prefix_range;
use crate::forms;
use crate::store::{Key, KeyRange, ReadMode, StoreTxn};

const KIND_NEXT_TABLE_ID: u8 = 1;
const KIND_DATABASE: u8 = 2;
const KIND_TABLE: u8 = 3;
const KIND_GARBAGE: u8 = 4;
const KIND_PENDING: u8 = 5;
const KIND_PROCEDURE: u8 = 6;
const KIND_FUNCTION: u8 = 7;
const KIND_TEMPORARY: u8 = 8;
const KIND_ACCOUNT: u8 = 9;
const KIND_EVENT: u8 = 10;
const KIND_FAULT: u8 = 13;
const KIND_DOOR: u8 = 14;

/// Rows read from the catalog at a time.
const BATCH: usize = 200;

fn key_of(kind: u8, rest: &[&[u8]]) -> Key {
    // Names hold no NUL.
    [&[0, 0, 0, 0, kind], rest.join(&0).as_slice()].concat().into()
}

fn range_of(kind: u8, rest: &[&[u8]]) -> KeyRange {
    prefix_range(key_of(kind, rest).to_vec())
}

/// The row that gives out table ids.
pub fn next_table_id_key() -> Key {
    key_of(KIND_NEXT_TABLE_ID, &[])
}
pub fn database_key(name: &str) -> Key {
    key_of(KIND_DATABASE, &[name.as_bytes()])
}
pub fn table_key(database: &str, table: &str) -> Key {
    key_of(KIND_TABLE, &[database.as_bytes(), table.as_bytes()])
}
/// The row of a definition.
pub fn definition_key(table: &TableDef) -> Key {
    table_key(&table.database, table.stored_name())
}
/// The row saying whose a temporary table is.
pub fn temporary_key(database: &str, stored: &str) -> Key {
    key_of(KIND_TEMPORARY, &[database.as_bytes(), stored.as_bytes()])
}
/// Every such row.
pub fn temporaries_range() -> KeyRange {
    range_of(KIND_TEMPORARY, &[])
}
/// The rows of a database's tables.
pub fn tables_range(database: &str) -> KeyRange {
    range_of(KIND_TABLE, &[database.as_bytes(), b""])
}
/// The rows of every table.
pub fn all_tables_range() -> KeyRange {
    range_of(KIND_TABLE, &[])
}
/// Every such row.
pub fn databases_range() -> KeyRange {
    range_of(KIND_DATABASE, &[])
}
/// The row saying that keys are to be deleted: of a whole table, or of one index.
pub fn garbage_key(table: u32, index: Option<u32>) -> Key {
    key_of(KIND_GARBAGE, &[&table.to_be_bytes(), &index.unwrap_or(0).to_be_bytes()])
}
/// Every such row.
pub fn garbage_range() -> KeyRange {
    range_of(KIND_GARBAGE, &[])
}
/// The row saying that a long change of a table is under way.
pub fn pending_key(table: u32) -> Key {
    key_of(KIND_PENDING, &[&table.to_be_bytes()])
}
/// Every such row.
pub fn pending_range() -> KeyRange {
    range_of(KIND_PENDING, &[])
}

/// The row of an account.
pub fn account_key(who: &Who) -> Key {
    key_of(KIND_ACCOUNT, &[who.user.as_bytes(), who.host.as_bytes()])
}
/// Every such row.
pub fn accounts_range() -> KeyRange {
    range_of(KIND_ACCOUNT, &[])
}

/// The row that orders a fault of replicas.
pub fn fault_key() -> Key {
    key_of(KIND_FAULT, &[])
}

/// The row that says where the writer takes orders.
pub fn door_key() -> Key {
    key_of(KIND_DOOR, &[])
}

/// The row of a procedure or function, whose names are the same in any case of letters.
pub fn routine_key(database: &str, name: &str, function: bool) -> Key {
    let kind = if function { KIND_FUNCTION } else { KIND_PROCEDURE };
    key_of(kind, &[database.as_bytes(), name.to_lowercase().as_bytes()])
}
/// The rows of a database's procedures, and of its functions.
pub fn routines_ranges(database: &str) -> [KeyRange; 2] {
    [KIND_PROCEDURE, KIND_FUNCTION].map(|kind| range_of(kind, &[database.as_bytes(), b""]))
}

/// The row of an event, whose name is the same in any case of letters.
pub fn event_key(database: &str, name: &str) -> Key {
    key_of(KIND_EVENT, &[database.as_bytes(), name.to_lowercase().as_bytes()])
}
/// Every such row.
pub fn all_events_range() -> KeyRange {
    range_of(KIND_EVENT, &[])
}
/// The rows of a database's events.
pub fn events_range(database: &str) -> KeyRange {
    range_of(KIND_EVENT, &[database.as_bytes(), b""])
}

/// Keys to be deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Garbage {
    pub table: u32,
    /// Of one index, or of all.
    pub index: Option<u32>,
}

impl Garbage {
    /// No keys at all.
    pub const NONE: Garbage = Garbage { table: 0, index: Some(0) };
}

/// A long change under way: what to undo if whoever does it is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pending {
    pub database: String,
    pub table: String,
    /// Which instance is at it.
    pub owner: String,
    /// [`crate::context::Host::reign`] of it.
    #[serde(default)]
    pub run: u64,
    /// What it has written so far.
    pub unfinished: Garbage,
    /// And what else.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more: Vec<Garbage>,
    /// The table has come with it, and is to go with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub made: bool,
}

impl Pending {
    pub fn unfinished(&self) -> impl Iterator<Item = &Garbage> {
        std::iter::once(&self.unfinished).chain(&self.more).filter(|one| **one != Garbage::NONE)
    }
}

/// Set in the byte that names a form; no JSON begins with it.
const FORM: u8 = 0x80;

/// A catalog row's value in the first form: a stamp and JSON.
pub fn encode<T: Serialize>(stamp: u64, value: &T) -> SqlResult<Bytes> {
    encode_as(forms::FIRST, stamp, value)
}

/// The same in any form ([`forms`]), which all instances must read.
pub fn encode_as<T: Serialize>(form: u8, stamp: u64, value: &T) -> SqlResult<Bytes> {
    let mut bytes = stamp.to_be_bytes().to_vec();
    if form > forms::FIRST {
        bytes.push(FORM | form);
    }
    serde_json::to_writer(&mut bytes, value).map_err(SqlError::internal)?;
    Ok(bytes.into())
}

/// What stands before a catalog row's value; 0 where there is nothing.
pub(crate) fn stamp(bytes: &[u8]) -> u64 {
    bytes.first_chunk().map_or(0, |stamp| u64::from_be_bytes(*stamp))
}

/// Reads a catalog row.
pub fn decode<T: for<'a> Deserialize<'a>>(bytes: &[u8]) -> SqlResult<T> {
    let body = bytes.get(8..).ok_or_else(|| SqlError::internal("a catalog row is damaged"))?;
    let text = match body {
        [form, text @ ..] if form & FORM != 0 => {
            forms::check(form & !FORM)?;
            text
        }
        text => text,
    };
    serde_json::from_slice(text).map_err(SqlError::internal)
}

/// What a definition's row begins with: changes whenever it does.
pub fn stamp_of(table: &TableDef) -> u64 {
    (u64::from(table.id) << 32) | (table.version & 0xffff_ffff)
}

/// True if the row is that definition's.
pub fn is_row_of(bytes: &[u8], table: &TableDef) -> bool {
    bytes.get(..8) == Some(stamp_of(table).to_be_bytes().as_slice())
}

/// All rows of a range, in batches.
pub fn scan_all(txn: &mut dyn StoreTxn, range: &KeyRange, mode: ReadMode) -> SqlResult<Vec<(Key, Bytes)>> {
    let mut all: Vec<(Key, Bytes)> = Vec::new();
    let mut rest = range.clone();
    loop {
        let rows = txn.scan(&rest, false, BATCH, mode)?;
        let done = rows.len() < BATCH;
        all.extend(rows);
        if done {
            return Ok(all);
        }
        if let Some((last, _)) = all.last() {
            rest.start = after(last);
        }
    }
}

/// The first key above a key.
pub fn after(key: &Key) -> Key {
    let mut next = Vec::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.push(0);
    next.into()
}
