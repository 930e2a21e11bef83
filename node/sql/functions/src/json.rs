//! JSON functions. Documents are passed as text in MySQL's format, and a SQLite subtype
//! distinguishes them from strings between function calls.

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use node_error_codes::{ER_INVALID_JSON_TEXT_IN_PARAM, ER_WRONG_PARAMCOUNT_TO_NATIVE_FCT};
use node_sql_catalog::context::{KillSignal, SessionContext};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::{Json, JsonNumber, JsonObject, JsonParseError, TOO_DEEP, sorted_members};
use node_sql_types::types::Value;
use node_tables::encoding::Cell;
use serde_json::value::RawValue;

use super::hashing::base64;
use super::json_path::{
    JsonPathLeg, find_by_path, parse_path, path_selects_one_value, single_target_path_arg, try_parse_path,
};
use super::result_limits::{DEFAULT_PACKET_BYTES, MIN_PACKET_BYTES};
use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("json_array([json, …]) json?", |args, _| {
        check_argument_size(args)?;
        json_result(args, &array_of_arguments(args))
    }),
    function("json_contains(document, document[, text]) truth?", |args, _| {
        match (document(args, 0), document(args, 1)) {
            // Invalid JSON is an error even if the other argument is NULL.
            (Err(NullOrError::Null), Err(error)) => Err(error),
            (target, candidate) if args.len() > 2 => {
                let (target, candidate, path) = (target?, candidate?, single_target_path_arg(args, 2)?);
                let part =
                    *find_by_path(&target, &path, args.kill_signal())?.first().ok_or(NullOrError::Null)?;
                Ok(json_contains(part, &candidate, args.kill_signal())?.into())
            }
            (target, candidate) => Ok(json_contains(&target?, &candidate?, args.kill_signal())?.into()),
        }
    }),
    function("json_extract(document, json, …) json?", json_extract),
    function("json_insert(document, json, json, …) json?", |args, _| {
        json_modify(args, JsonModifyMode::Insert)
    }),
    function("json_keys(document[, json]) json?", |args, _| {
        let Json::Object(map) = document_at_path(args, |_| Err(SqlError::invalid_json_path_wildcard()))?
        else {
            return Err(NullOrError::Null);
        };
        json_result(
            args,
            &Json::Array(sorted_members(&map).into_iter().map(|(key, _)| key.as_str().into()).collect()),
        )
    }),
    function("json_length(document[, text]) int?", |args, _| {
        Ok(Value::Int(match document_at_path(args, |count| Ok(Json::Array(vec![Json::Null; count])))? {
            Json::Array(items) => items.len() as i64,
            Json::Object(map) => map.len() as i64,
            _ => 1,
        }))
    }),
    function("json_object([json, …]) json?", json_object),
    function("json_quote(text) letters?, in utf8mb4_bin", |args, _| {
        let text = args.text(0)?;
        // An escaped control character takes up to six bytes.
        args.check_memory_limit(
            text.len() + 5 * text.bytes().filter(|byte| *byte < b' ' && !b"\n\r\t".contains(byte)).count(),
        )?;
        Ok(Json::from(&*text).to_string().into())
    })
    .length(|it| Some(it.max_chars(0) * 6 + 2)),
    function("json_remove(document, json, …) json?", json_remove),
    function("json_replace(document, json, json, …) json?", |args, _| {
        json_modify(args, JsonModifyMode::Replace)
    }),
    function("json_set(document, json, json, …) json?", |args, _| json_modify(args, JsonModifyMode::Set)),
    function("json_type(document) text? 17, in utf8mb4_bin", |args, _| {
        Ok(type_name(&document(args, 0)?).into())
    }),
    function("json_unquote(text) letters?, in utf8mb4_bin", |args, _| {
        let text = args.text(0)?;
        let quoted = text.starts_with('"') && text.ends_with('"');
        Ok(match quoted.then(|| Json::parse(&text)) {
            Some(Ok(Json::String(inner))) => inner.into(),
            _ => text.into_owned().into(),
        })
    })
    .length(|it| Some(it.max_chars(0))),
    function("json_valid(text) truth?", |args, _| Ok(Json::parse(&args.text(0)?).is_ok().into())),
    // Implements `value MEMBER OF (array)` as `member_of(array, value)`.
    function("member_of(document, json) truth?", |args, _| {
        let (array, value) = (document(args, 0)?, json_value_arg(args, 1));
        if value.is_null() && !args.is_json(1) {
            return Err(NullOrError::Null);
        }
        let is = |item: &Json| json_equals(item, &value);
        Ok(array.items().iter().any(is).into())
    }),
];

/// Internal JSON functions that the MySQL-to-SQLite translator calls in the SQL that it generates.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    // `invalid_document(function, position, value)`: an argument has a type that cannot hold a document.
    ("invalid_document", |args, _| Err(SqlError::invalid_type_for_json(args.int(1)?, args.text(0)?).into())),
    // A binary string is an error unless it is NULL.
    ("binary_document", |args, _| args.bytes(0).and_then(|_| Err(SqlError::invalid_json_charset().into()))),
    ("json_weight", |args, _| Ok(Value::Bytes(json_sort_key(&document(args, 0)?)))),
    // The truth value of a document: MySQL compares it with the JSON number 0, so even `false` is true.
    ("json_holds", |args, _| {
        Ok(match document(args, 0)? {
            Json::Numeric(number) => (number.as_f64() != 0.0).into(),
            _ => true.into(),
        })
    }),
    // `json_bytes(type number, bytes)`: MySQL's JSON representation of a binary value.
    ("json_bytes", |args, _| Ok(format!("base64:type{}:{}", args.int(0)?, base64(&args.bytes(1)?)).into())),
    ("scalar_weight", |args, _| match args.get(0) {
        Cell::Null => Err(NullOrError::Null),
        _ => Ok(Value::Bytes(json_sort_key(&json_value_arg(args, 0)))),
    }),
];

/// Internal SQL functions that return a JSON document.
pub(super) const JSON_RESULT_HELPERS: &[(&str, ScalarFn)] = &[
    // Marks a string as JSON, such as a JSON column's value or the digits of a DECIMAL.
    ("as_json", |args, _| Ok(args.text(0)?.into_owned().into())),
    ("json", |args, _| Ok(document(args, 0)?.to_string().into())),
    // CAST(value AS JSON)
    ("json_made_of", |args, _| match args.get(0) {
        Cell::Null => Err(NullOrError::Null),
        _ => Ok(json_value_arg(args, 0).to_string().into()),
    }),
    // Packs a row of a LATERAL derived table into a JSON array. `max_allowed_packet` does not limit its size.
    ("json_row", |args, _| Ok(array_of_arguments(args).to_string().into())),
    ("json_truth", |args, _| Ok(if args.int(0)? == 0 { "false" } else { "true" }.into())),
];

/// Returns a key that sorts documents as MySQL does: null, numbers, strings, objects (fewer members first),
/// arrays, booleans.
pub(super) fn json_sort_key(document: &Json) -> Vec<u8> {
    let mut out = Vec::new();
    match document {
        Json::Null => out.push(0),
        Json::Numeric(number) => {
            out.push(1);
            let double = number.as_f64() + 0.0;
            let bits = double.to_bits();
            let ordered = if double < 0.0 { !bits } else { bits | 1 << 63 };
            out.extend(ordered.to_be_bytes());
            // Append the part of a large integer that the double cannot represent.
            let rest = number.as_integer().map_or(0, |integer| integer - double as i128);
            out.extend((rest as i64 ^ i64::MIN).to_be_bytes());
        }
        Json::String(text) => {
            out.push(2);
            out.extend(text.as_bytes());
        }
        Json::Object(members) => {
            out.push(3);
            out.extend((members.len() as u32).to_be_bytes());
            for (name, value) in sorted_members(members) {
                push_nested_key(name.as_bytes(), &mut out);
                push_nested_key(&json_sort_key(value), &mut out);
            }
        }
        Json::Array(items) => {
            out.push(4);
            items.iter().for_each(|item| push_nested_key(&json_sort_key(item), &mut out));
        }
        Json::Bool(value) => out.extend([5, u8::from(*value)]),
    }
    out
}

/// Appends a part of a sort key. Each byte is copied unchanged except 0, and the part ends with `[0, 1]`.
fn push_nested_key(key: &[u8], out: &mut Vec<u8>) {
    out.push(1);
    key.iter().for_each(|byte| match byte {
        0 => out.extend([0, 0xff]),
        byte => out.push(*byte),
    });
    out.extend([0, 1]);
}

/// Serializes a function's JSON result, subject to `max_allowed_packet`. A result that is no longer than the
/// longest argument is always allowed, because MySQL passes documents between functions without serializing
/// them.
pub(super) fn json_result(args: &Args<'_>, document: &Json) -> FunctionResult {
    write_with_size_limit(args, |out| write!(out, "{document}"))
}

/// A string writer that fails at the size limit of [`json_result`].
pub(super) struct SizeLimitedWriter<'a> {
    text: String,
    /// The size limit in bytes. It is looked up only once the text exceeds the smallest possible
    /// `max_allowed_packet`.
    limit: Option<usize>,
    args: &'a Args<'a>,
}

impl fmt::Write for SizeLimitedWriter<'_> {
    fn write_str(&mut self, chunk: &str) -> fmt::Result {
        let (length, args) = (self.text.len() + chunk.len(), self.args);
        if length > MIN_PACKET_BYTES
            && length
                > *self.limit.get_or_insert_with(|| args.max_allowed_packet().max(args.max_string_length()))
        {
            return Err(fmt::Error);
        }
        self.text.push_str(chunk);
        Ok(())
    }
}

pub(super) fn write_with_size_limit(
    args: &Args<'_>,
    write: impl FnOnce(&mut SizeLimitedWriter<'_>) -> fmt::Result,
) -> FunctionResult {
    let mut out = SizeLimitedWriter { text: String::new(), limit: None, args };
    match write(&mut out) {
        Ok(()) => Ok(out.text.into()),
        Err(fmt::Error) => Err(args.warn_too_large(args.name(), args.max_allowed_packet())),
    }
}

/// Refuses to build a document from arguments whose total size is far above the result limit.
pub(super) fn check_argument_size(args: &Args<'_>) -> FunctionResult<()> {
    let bytes: usize = args.string_lengths().sum();
    if args.len() > 1 && bytes > 2 * DEFAULT_PACKET_BYTES { args.check_memory_limit(bytes) } else { Ok(()) }
}

fn array_of_arguments(args: &Args<'_>) -> Json {
    Json::Array((0..args.len()).map(|n| json_value_arg(args, n)).collect())
}

/// Parses an argument as a JSON document.
pub(super) fn document(args: &Args<'_>, at: usize) -> FunctionResult<Json> {
    args.kill_signal().check()?;
    let text = args.text(at)?;
    let read = if args.is_json(at) { Json::parse_internal(&text) } else { Json::parse(&text) };
    read.map_err(|JsonParseError { reason, offset: position }| {
        if reason == TOO_DEEP {
            return SqlError::json_document_too_deep().into();
        }
        let argument = at + 1;
        let text = format!(
            "Invalid JSON text in argument {argument} to function json: \"{reason}\" at position {position}."
        );
        SqlError::new(ER_INVALID_JSON_TEXT_IN_PARAM, text).into()
    })
}

/// Converts an argument to a JSON value for insertion into a document.
pub(super) fn json_value_arg(args: &Args<'_>, at: usize) -> Json {
    match args.get(at) {
        Cell::Null => Json::Null,
        Cell::Int(value) => value.into(),
        Cell::Double(value) if !value.is_finite() => 0.0.into(),
        Cell::Double(value) => value.into(),
        Cell::Text(bytes) | Cell::Bytes(bytes) => {
            let text = String::from_utf8_lossy(bytes);
            let document = if args.is_json(at) { Json::parse_internal(&text).ok() } else { None };
            document.unwrap_or_else(|| Json::from(&*text))
        }
    }
}

/// Reads an argument as an object key, which must not be NULL.
pub(super) fn member_name_arg(args: &Args<'_>, at: usize) -> SqlResult<String> {
    args.text(at).map(String::from).map_err(|_| SqlError::json_document_null_key())
}

/// Fails unless the arguments from `first` on come in pairs.
fn check_pairs(args: &Args<'_>, first: usize) -> SqlResult<()> {
    if (args.len() - first).is_multiple_of(2) {
        return Ok(());
    }
    let name = args.name().to_ascii_uppercase();
    Err(SqlError::new(
        ER_WRONG_PARAMCOUNT_TO_NATIVE_FCT,
        format!("Incorrect parameter count in the call to native function '{name}'"),
    ))
}

fn json_object(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    check_pairs(args, 0)?;
    check_argument_size(args)?;
    let mut map = JsonObject::new();
    for at in (0..args.len()).step_by(2) {
        map.insert(member_name_arg(args, at)?, json_value_arg(args, at + 1));
    }
    json_result(args, &Json::Object(map))
}

/// Parses only the value at a path like `$.a.b`, which is much faster than building the whole document. Returns `None`
/// for another kind of path, or an object with an escape in a key.
fn parse_member(document: &str, path: &str) -> Option<FunctionResult<Json>> {
    let mut text = document;
    for leg in try_parse_path(path)?.iter() {
        let JsonPathLeg::Member(name) = leg else { return None };
        let members: BTreeMap<&str, &RawValue> = serde_json::from_str(text).ok()?;
        let Some(member) = members.get(name.as_str()) else { return Some(Err(NullOrError::Null)) };
        text = member.get();
    }
    Json::parse_internal(text).ok().map(Ok)
}

fn json_extract(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    if args.len() == 2
        && args.is_json(0)
        && let Some(member) = parse_member(&args.text(0)?, &args.text(1)?)
    {
        return json_result(args, &member?);
    }
    let document = document(args, 0)?;
    let mut all = Vec::new();
    let mut single = args.len() == 2;
    for at in 1..args.len() {
        let steps = parse_path(&args.text(at)?)?;
        single &= path_selects_one_value(&steps);
        all.extend(find_by_path(&document, &steps, args.kill_signal())?);
        // Each value takes at least a byte of the result.
        args.check_packet_limit("json_extract", all.len().saturating_sub(args.max_string_length()))?;
    }
    match all.as_slice() {
        [] => Err(NullOrError::Null),
        [only] if single => json_result(args, only),
        [first, others @ ..] => write_with_size_limit(args, |out| {
            write!(out, "[{first}")?;
            others.iter().try_for_each(|value| write!(out, ", {value}"))?;
            out.write_char(']')
        }),
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum JsonModifyMode {
    Set,
    Insert,
    Replace,
}

pub(super) fn modify_at_path(target: &mut Json, steps: &[JsonPathLeg], new: Json, mode: JsonModifyMode) {
    let Some((step, rest)) = steps.split_first() else {
        if mode != JsonModifyMode::Insert {
            *target = new;
        }
        return;
    };
    let adds = rest.is_empty() && mode != JsonModifyMode::Replace;
    match (step, target) {
        (JsonPathLeg::Member(name), Json::Object(map)) => match map.get_mut(name) {
            Some(inner) => modify_at_path(inner, rest, new, mode),
            None if adds => _ = map.insert(name.clone(), new),
            None => {}
        },
        (JsonPathLeg::Index(_) | JsonPathLeg::FromLast(_), Json::Array(items)) => {
            let Some(at) = step.resolve_index(items.len()) else {
                if adds {
                    items.insert(0, new);
                }
                return;
            };
            match items.get_mut(at) {
                Some(inner) => modify_at_path(inner, rest, new, mode),
                None if adds => items.push(new),
                None => {}
            }
        }
        (JsonPathLeg::Index(0) | JsonPathLeg::FromLast(0), other) => {
            // On a value that is not an array, `[0]` and `[last]` select the value itself. Skip all such path
            // legs at once, because recursing for each one could overflow the stack.
            let no_op_legs = rest.iter().take_while(|step| step.selects_non_array());
            modify_at_path(other, &rest[no_op_legs.count()..], new, mode);
        }
        (JsonPathLeg::FromLast(_), other) if adds => *other = Json::Array(vec![new, std::mem::take(other)]),
        (JsonPathLeg::Index(_), other) if adds => *other = Json::Array(vec![std::mem::take(other), new]),
        _ => {}
    }
}

fn json_modify(args: &Args<'_>, mode: JsonModifyMode) -> FunctionResult {
    check_pairs(args, 1)?;
    check_argument_size(args)?;
    let mut document = document(args, 0)?;
    for at in (1..args.len()).step_by(2) {
        modify_at_path(&mut document, &single_target_path_arg(args, at)?, json_value_arg(args, at + 1), mode);
    }
    json_result(args, &document)
}

/// Returns true if the path selects `target` itself, which the caller must then remove.
fn remove_at_path(target: &mut Json, steps: &[JsonPathLeg]) -> bool {
    let is_array = matches!(target, Json::Array(_));
    let Some(first) = steps.iter().position(|step| is_array || !step.selects_non_array()) else {
        return true;
    };
    let selects = |inner: &mut Json| remove_at_path(inner, &steps[first + 1..]);
    match (&steps[first], target) {
        (JsonPathLeg::Member(name), Json::Object(map)) => {
            let is_selected = map.get_mut(name).is_some_and(selects);
            if is_selected {
                map.remove(name);
            }
        }
        (step, Json::Array(items)) => {
            if let Some(at) = step.resolve_index(items.len())
                && items.get_mut(at).is_some_and(selects)
            {
                items.remove(at);
            }
        }
        _ => {}
    }
    false
}

fn json_remove(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let mut document = document(args, 0)?;
    for at in 1..args.len() {
        let steps = single_target_path_arg(args, at)?;
        if steps.is_empty() {
            return Err(SqlError::json_vacuous_path().into());
        }
        remove_at_path(&mut document, &steps);
    }
    json_result(args, &document)
}

pub(super) fn json_equals(a: &Json, b: &Json) -> bool {
    match (a, b) {
        (Json::Object(a), Json::Object(b)) => {
            a.len() == b.len()
                && a.iter().all(|(name, value)| b.get(name).is_some_and(|other| json_equals(value, other)))
        }
        (Json::Array(a), Json::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| json_equals(a, b))
        }
        (Json::Numeric(x), Json::Numeric(y)) => {
            x.as_f64() == y.as_f64() && json_sort_key(a) == json_sort_key(b)
        }
        (a, b) => a == b,
    }
}

fn json_contains(target: &Json, candidate: &Json, kill: &KillSignal) -> SqlResult<bool> {
    let result = contains_recursive(target, candidate, kill);
    kill.check().map(|()| result)
}

/// Implements JSON_CONTAINS. Returns false early if the statement is killed.
fn contains_recursive(target: &Json, candidate: &Json, kill: &KillSignal) -> bool {
    let holds = |target, candidate| contains_recursive(target, candidate, kill);
    match (target, candidate) {
        _ if kill.is_set() => false,
        (Json::Object(a), Json::Object(b)) => b.iter().all(|(k, v)| a.get(k).is_some_and(|t| holds(t, v))),
        (Json::Array(a), Json::Array(b)) => b.iter().all(|v| a.iter().any(|t| holds(t, v))),
        (Json::Array(a), single) => a.iter().any(|t| holds(t, single)),
        (a, b) => json_equals(a, b),
    }
}

/// Returns the document, or the value selected by the optional path in the second argument.
/// `on_wildcard` gets the number of values that a path with a wildcard selects.
fn document_at_path(args: &Args<'_>, on_wildcard: fn(usize) -> SqlResult<Json>) -> FunctionResult<Json> {
    let document = document(args, 0)?;
    if args.len() < 2 {
        return Ok(document);
    }
    let path = parse_path(&args.text(1)?)?;
    match find_by_path(&document, &path, args.kill_signal())?[..] {
        [] => Err(NullOrError::Null),
        [only] if path_selects_one_value(&path) => Ok(only.clone()),
        ref all => Ok(on_wildcard(all.len())?),
    }
}

fn type_name(value: &Json) -> &'static str {
    match value {
        Json::Null => "NULL",
        Json::Bool(_) => "BOOLEAN",
        Json::Numeric(JsonNumber::Int(_)) => "INTEGER",
        Json::Numeric(JsonNumber::UInt(_)) => "UNSIGNED INTEGER",
        Json::Numeric(JsonNumber::Double(_)) => "DOUBLE",
        Json::Numeric(JsonNumber::Decimal(_)) => "DECIMAL",
        Json::String(_) => "STRING",
        Json::Array(_) => "ARRAY",
        Json::Object(_) => "OBJECT",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_select_members_elements_and_descendants() {
        let document = Json::parse(r#"{"a": [1, {"b": 2}], "b": 3, "x y": 4}"#).expect("a document");
        let found = |path: &str| {
            let found = find_by_path(&document, &parse_path(path).expect("a path"), &KillSignal::default())
                .expect("not killed");
            found.into_iter().map(Json::to_string).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(found("$.a[0]"), "1");
        assert_eq!(found("$.a[last].b"), "2");
        assert_eq!(found("$**.b"), "3 2");
        assert_eq!(found("$.\"x y\""), "4");
        assert_eq!(found("$.a[*]"), "1 {\"b\": 2}");
        assert_eq!(found("$.b[0]"), "3");
        for wrong in ["a", "$.", "$[x]", "$**", "$.a["] {
            assert!(parse_path(wrong).is_err(), "{wrong}");
        }
    }
}
