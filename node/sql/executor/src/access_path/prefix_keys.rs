//! Search keys for indexes on a prefix of a column, such as `KEY (slug(191))`. SQLite checks each row again.

use node_sql_types::types::{ColumnType, StorageClass, Value};
use node_tables::encoding::push_key;

/// The number of characters that one non-ASCII character is assumed to equal at most, as `ß` equals `ss`.
const EXPANSION_MAX: usize = 4;

/// Returns whether prefixes sort like their values. Contractions and secondary weights prevent that.
pub(super) fn prefixes_keep_order(ty: &ColumnType) -> bool {
    const SINGLE_LEVEL: [&str; 6] =
        ["_bin", "_general_ci", "_unicode_ci", "_unicode_520_ci", "utf8mb4_0900_ai_ci", "latin1_swedish_ci"];
    ty.collation().is_none_or(|collation| SINGLE_LEVEL.iter().any(|end| collation.info().name.ends_with(end)))
}

/// Returns the smallest and the largest key part that a row can have if it equals `value`.
pub(super) fn possible_keys(value: &Value, ty: &ColumnType, length: Option<u32>) -> [Vec<u8>; 2] {
    let encode = |value: &Value, length| {
        let mut key = Vec::new();
        push_key(value, ty, length, &mut key);
        key
    };
    let key = match (value, length) {
        (Value::Text(text), Some(_)) if ty.storage_class() == StorageClass::Blob => {
            encode(&Value::Bytes(text.clone().into_bytes()), length)
        }
        (Value::Text(text), Some(length)) if prefixes_keep_order(ty) => {
            let mut expanded = 0;
            let certain = text.chars().take_while(|c| {
                expanded += if c.is_ascii() { 1 } else { EXPANSION_MAX };
                expanded <= length as usize
            });
            let mut keys =
                [Some(certain.count() as u32), Some(length), None].map(|length| encode(value, length));
            keys.sort();
            let [first, _, last] = keys;
            return [first, last];
        }
        _ => encode(value, length),
    };
    [key.clone(), key]
}
