//! Finds and decodes the columns in an encoded key.

use node_sql_types::types::{ColumnType, StorageClass};
use node_store_api::keys::KEY_PREFIX_LEN;

use super::encoding::Cell;
use crate::definition::{IndexDef, TableDef};

/// Returns the end offset of the key column that starts at `at`; see [`crate::encoding::push_key`].
pub fn key_column_end_offset(key: &[u8], at: usize, ty: &ColumnType) -> Option<usize> {
    let (null, body) = (*key.get(at)? == 0, at + 1);
    let ended_by =
        |end: u8, from: usize| Some(from + key.get(from..)?.iter().position(|byte| *byte == end)? + 1);
    let end = match ty.storage_class() {
        _ if null => body,
        StorageClass::Integer | StorageClass::Real => body + 8,
        StorageClass::Text if matches!(ty, ColumnType::Time(_)) => body + 8,
        StorageClass::Decimal => match key.get(body)? {
            0 => ended_by(0xff, body + 3)?,
            1 => body + 1,
            _ => ended_by(0, body + 3)?,
        },
        StorageClass::Text | StorageClass::Blob => {
            let mut end = ended_by(0, body)?;
            while key.get(end) == Some(&0xff) {
                end = ended_by(0, end + 1)?;
            }
            end + 1
        }
    };
    (end <= key.len()).then_some(end)
}

/// Returns the length of the key's prefix that holds these leading columns.
pub fn prefix_len(table: &TableDef, key: &[u8], mut columns: impl Iterator<Item = usize>) -> Option<usize> {
    columns.try_fold(KEY_PREFIX_LEN, |at, column| key_column_end_offset(key, at, &table.columns[column].ty))
}

/// Returns whether keys hold the values of this type themselves, and not only their sort order.
pub fn is_decodable(ty: &ColumnType) -> bool {
    matches!(
        ty,
        ColumnType::Int { .. } | ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_)
    )
}

/// Decodes a column from a key of `index`. Returns `None` if the value must be read from the row.
pub fn decode_column<'k>(
    table: &TableDef,
    index: &IndexDef,
    key: &'k [u8],
    column: usize,
) -> Option<Cell<'k>> {
    let ty = Some(&table.columns[column].ty).filter(|ty| is_decodable(ty))?;
    let part = index.columns.iter().position(|it| *it == column)?;
    let start = prefix_len(table, key, index.columns[..part].iter().copied())?;
    match (ty, &key[start..key_column_end_offset(key, start, ty)?]) {
        (_, [0]) => Some(Cell::Null),
        (ColumnType::Int { .. }, [1, bytes @ ..]) => {
            Some(Cell::Int(i64::from_be_bytes(bytes.try_into().ok()?) ^ i64::MIN))
        }
        (_, [1, text @ .., 0, 0]) => Some(Cell::Text(text)),
        _ => None,
    }
}
