//! Compares JSON values with dates and times.
//!
//! In MySQL, a document can hold a date or time, which is greater than every other JSON value. Borealis stores it as
//! a string. A string in exactly its format may therefore be either, and is refused where that decides the result.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::Json;
use node_sql_types::types::Value;

use super::json::{document, json_sort_key};
use super::sqlite_binding::{NullOrError, ScalarFn};

/// The first byte of a sort key that follows those of all documents.
const TEMPORAL_RANK: u8 = 6;

pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("temporal_weight", |args, _| Ok(Value::Bytes(temporal_key(&args.text(0)?).ok_or(NullOrError::Null)?))),
    // `json_weight_beside_temporal(document, value)`
    ("json_weight_beside_temporal", |args, _| {
        let (document, value) = (document(args, 0)?, args.text(1).ok().and_then(|text| temporal_key(&text)));
        refuse_if_ambiguous(&document, |key| value.is_some_and(|value| key >= value))?;
        Ok(Value::Bytes(json_sort_key(&document)))
    }),
    // `temporal_member_of(array, value)`
    ("temporal_member_of", |args, _| {
        let (array, value) = (document(args, 0)?, temporal_key(&args.text(1)?));
        array.items().iter().try_for_each(|item| refuse_if_ambiguous(item, |key| Some(key) == value))?;
        Ok(false.into())
    }),
];

/// Fails if a value may be a date or time, and would then give another result than a string.
fn refuse_if_ambiguous(value: &Json, differs: impl FnOnce(Vec<u8>) -> bool) -> SqlResult<()> {
    match value {
        Json::String(text) if temporal_key(text).is_some_and(differs) => Err(SqlError::unsupported(format!(
            "comparing the JSON value {value} with a date or time. Extract it with ->> instead"
        ))),
        _ => Ok(()),
    }
}

/// Returns the sort key of a date or time in the format that it has in a document. Dates sort before times, and times
/// before datetimes.
fn temporal_key(text: &str) -> Option<Vec<u8>> {
    let (is_negative, digits) = text.strip_prefix('-').map_or((false, text), |digits| (true, digits));
    let format: String = digits.chars().take(27).map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    match format.as_str() {
        "0000-00-00" if !is_negative => Some([&[TEMPORAL_RANK, 0], text.as_bytes()].concat()),
        "00:00:00.000000" | "000:00:00.000000" => {
            let number: i64 = text.replace([':', '.'], "").parse().ok()?;
            Some([&[TEMPORAL_RANK, 1][..], &(number ^ i64::MIN).to_be_bytes()].concat())
        }
        "0000-00-00 00:00:00.000000" if !is_negative => Some([&[TEMPORAL_RANK, 2], text.as_bytes()].concat()),
        _ => None,
    }
}
