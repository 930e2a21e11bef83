//! JSON functions and path evaluation. Documents are passed as text in MySQL's format, and a SQLite subtype
//! distinguishes them from strings between function calls.

use std::collections::{BTreeMap, HashSet};
use std::ffi::c_int;
use std::fmt::{self, Write};

use node_sql_catalog::context::WarningLevel;
use node_sql_catalog::context::{KillSignal, SessionContext};
use node_sql_catalog::session::memory_reservation;
use node_sql_catalog::storage::encoding::Cell;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::{Json, JsonNumber, JsonObject, JsonParseError, TOO_DEEP, sorted_members};
use node_sql_types::numeric_order::parse_leading_double;
use node_sql_types::temporal::{parse_datetime_prefix, parse_time_prefix};
use node_sql_types::types::Value;
use serde_json::value::RawValue;

use super::hashing::base64;
use super::result_limits::{DEFAULT_PACKET_BYTES, MIN_PACKET_BYTES, result_too_large_error};
use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Aggregate, AggregateFactory, Args, FunctionResult, NullOrError, ScalarFn};

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("json_array([json, …]) json?", |args, _| {
        check_argument_size(args)?;
        json_result(args, &array_of_arguments(args))
    }),
    function("json_contains(document, document[, document]) truth?, of document", |args, _| {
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
    function("json_extract(json, json, …) json?, of document", json_extract),
    function("json_insert(json, json, json, …) json?, of document", |args, _| {
        json_modify(args, JsonModifyMode::Insert)
    }),
    function("json_keys(json[, json]) json?, of document", |args, _| {
        let Json::Object(map) = document_at_path(args)? else { return Err(NullOrError::Null) };
        json_result(
            args,
            &Json::Array(sorted_members(&map).into_iter().map(|(key, _)| key.as_str().into()).collect()),
        )
    }),
    function("json_length(document[, document]) int?, of document", |args, _| {
        Ok(Value::Int(match document_at_path(args)? {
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
    function("json_remove(json, json, …) json?, of document", json_remove),
    function("json_replace(json, json, json, …) json?, of document", |args, _| {
        json_modify(args, JsonModifyMode::Replace)
    }),
    function("json_set(json, json, json, …) json?, of document", |args, _| {
        json_modify(args, JsonModifyMode::Set)
    }),
    function("json_type(document) text? 17, of document, in utf8mb4_bin", |args, _| {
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
    function("member_of(json, json) truth?", |args, _| {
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
    ("json_weight", |args, _| Ok(Value::Bytes(json_sort_key(&document(args, 0)?)))),
    // The truth value of a document: true unless it is false or zero.
    ("json_holds", |args, _| {
        Ok(match document(args, 0)? {
            Json::Bool(truth) => truth.into(),
            Json::Numeric(number) => (number.as_f64() != 0.0).into(),
            _ => true.into(),
        })
    }),
    // Returns a JSON scalar as a string that can then be converted to a number. Null, arrays and objects
    // yield `0`.
    ("json_scalar", |args, _| {
        Ok(match document(args, 0)? {
            Json::Bool(truth) => u8::from(truth).to_string().into(),
            Json::String(text) => text.into(),
            number @ Json::Numeric(_) => number.to_string().into(),
            _ => "0".into(),
        })
    }),
    ("json_for_column", json_for_column),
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

pub(super) const AGGREGATES: &[(&str, c_int, AggregateFactory)] = &[
    ("json_max", 1, || Box::new(JsonMinMax { greatest: true, best: None })),
    ("json_min", 1, || Box::new(JsonMinMax { greatest: false, best: None })),
    ("json_group_array", 1, || Box::new(JsonArrayAgg(Vec::new(), JsonAggregateSize(0)))),
    ("json_group_object", 2, || Box::new(JsonObjectAgg(JsonObject::new(), JsonAggregateSize(0)))),
];

/// Returns a key that sorts documents as MySQL does: null, numbers, strings, objects (fewer members first),
/// arrays, booleans.
fn json_sort_key(document: &Json) -> Vec<u8> {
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
            out.extend(document.to_string().as_bytes());
        }
        Json::Array(items) => {
            out.push(4);
            for item in items {
                out.push(1);
                // Escape zero bytes in an element's sort key, because a zero byte terminates the element.
                json_sort_key(item).iter().for_each(|byte| match byte {
                    0 => out.extend([0, 0xff]),
                    byte => out.push(*byte),
                });
                out.extend([0, 1]);
            }
        }
        Json::Bool(value) => out.extend([5, u8::from(*value)]),
    }
    out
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
        SqlError::new(3141, text).into()
    })
}

/// Converts an argument to a JSON value for insertion into a document.
pub(super) fn json_value_arg(args: &Args<'_>, at: usize) -> Json {
    match args.get(at) {
        Cell::Null => Json::Null,
        Cell::Int(value) => value.into(),
        Cell::Double(value) => value.into(),
        Cell::Text(bytes) | Cell::Bytes(bytes) => {
            let text = String::from_utf8_lossy(bytes);
            let document = if args.is_json(at) { Json::parse_internal(&text).ok() } else { None };
            document.unwrap_or_else(|| Json::from(&*text))
        }
    }
}

/// Reads an argument as an object key, which must not be NULL.
fn member_name_arg(args: &Args<'_>, at: usize) -> SqlResult<String> {
    args.text(at).map(String::from).map_err(|_| SqlError::json_document_null_key())
}

fn json_object(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    if args.len() % 2 == 1 {
        let text = "Incorrect parameter count in the call to native function 'JSON_OBJECT'";
        return Err(SqlError::new(1582, text).into());
    }
    check_argument_size(args)?;
    let mut map = JsonObject::new();
    for at in (0..args.len()).step_by(2) {
        map.insert(member_name_arg(args, at)?, json_value_arg(args, at + 1));
    }
    json_result(args, &Json::Object(map))
}

/// One leg (step) of a JSON path, such as `.name` or `[3]`.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum JsonPathLeg {
    Member(String),
    AnyMember,
    Index(usize),
    /// An index counted from the end; 0 is the last element.
    FromLast(usize),
    /// `[a to b]`: the first and last index.
    Range(Box<[JsonPathLeg; 2]>),
    AnyIndex,
    /// `**`: the value and all its descendants.
    Descendants,
}

pub(super) fn parse_path(path: &str) -> SqlResult<Vec<JsonPathLeg>> {
    try_parse_path(path).ok_or_else(|| SqlError::invalid_json_path(path))
}

fn try_parse_path(path: &str) -> Option<Vec<JsonPathLeg>> {
    let mut rest = path.trim().strip_prefix('$')?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        rest = rest.trim_start();
        let (step, after) = if let Some(after) = rest.strip_prefix("**") {
            (JsonPathLeg::Descendants, after)
        } else if let Some(after) = rest.strip_prefix('.') {
            parse_member_leg(after.trim_start())?
        } else {
            let (inside, after) = rest.strip_prefix('[')?.split_once(']')?;
            match (inside.trim(), inside.split_once(" to ")) {
                ("*", _) => (JsonPathLeg::AnyIndex, after),
                (_, Some((first, last))) => (
                    JsonPathLeg::Range(Box::new([parse_array_index(first)?, parse_array_index(last)?])),
                    after,
                ),
                (one, None) => (parse_array_index(one)?, after),
            }
        };
        steps.push(step);
        rest = after;
    }
    if steps.last() == Some(&JsonPathLeg::Descendants) { None } else { Some(steps) }
}

/// Parses `*`, `name` or `"name"`, and returns the remaining input.
fn parse_member_leg(text: &str) -> Option<(JsonPathLeg, &str)> {
    if let Some(after) = text.strip_prefix('*') {
        return Some((JsonPathLeg::AnyMember, after));
    }
    if text.starts_with('"') {
        return Json::parse_string_prefix(text)
            .map(|(name, length)| (JsonPathLeg::Member(name), &text[length..]));
    }
    let (name, after) = text.split_at(text.find(['.', '[', '*', ' ']).unwrap_or(text.len()));
    (!name.is_empty()).then(|| (JsonPathLeg::Member(name.to_owned()), after))
}

/// Parses an array index: `3`, `last` or `last-3`.
fn parse_array_index(text: &str) -> Option<JsonPathLeg> {
    let position = |digits: &str| digits.trim().parse::<u32>().ok().map(|position| position as usize);
    Some(match text.trim().strip_prefix("last") {
        Some("") => JsonPathLeg::FromLast(0),
        Some(back) => JsonPathLeg::FromLast(position(back.trim().strip_prefix('-')?)?),
        None => JsonPathLeg::Index(position(text)?),
    })
}

impl JsonPathLeg {
    /// Returns the index that this leg selects in an array of `length` elements. It may be out of bounds.
    pub(super) fn resolve_index(&self, length: usize) -> Option<usize> {
        match self {
            Self::Index(at) => Some(*at),
            Self::FromLast(back) => length.checked_sub(back + 1),
            _ => None,
        }
    }
}

/// Returns the values that a JSON path selects, without duplicates. Each leg of the path takes time and
/// memory linear in the document size, no matter how many `**` wildcards precede that leg.
pub(super) fn find_by_path<'d>(
    document: &'d Json,
    path: &[JsonPathLeg],
    kill: &KillSignal,
) -> SqlResult<Vec<&'d Json>> {
    let (mut values, mut next) = (vec![document], Vec::new());
    for step in path {
        kill.check()?;
        let mut visited = HashSet::new();
        for value in &values {
            match step {
                JsonPathLeg::Descendants => push_descendants(value, &mut visited, &mut next),
                step => push_children(value, step, &mut next),
            }
        }
        // Remove duplicates: after `**`, the leg `[0]` selects a scalar twice, once as an element of its
        // array and once as itself.
        if values.len() > 1
            && matches!(step, JsonPathLeg::Index(_) | JsonPathLeg::FromLast(_) | JsonPathLeg::Range(_))
        {
            next.retain(|value| visited.insert(std::ptr::from_ref(*value)));
        }
        std::mem::swap(&mut values, &mut next);
        next.clear();
    }
    Ok(values)
}

fn push_children<'d>(value: &'d Json, step: &JsonPathLeg, matches: &mut Vec<&'d Json>) {
    // For array indexing, a non-array is treated as a one-element array.
    let items = value.items();
    match (step, value) {
        (JsonPathLeg::Member(name), Json::Object(map)) => matches.extend(map.get(name)),
        (JsonPathLeg::AnyMember, Json::Object(map)) => matches.extend(map.values()),
        (JsonPathLeg::AnyIndex, Json::Array(_)) => matches.extend(items),
        (JsonPathLeg::Range(ends), _) => {
            let [first, last] = &**ends;
            // A range that starts before the array's first element starts at the first element.
            let first = first.resolve_index(items.len()).unwrap_or(0);
            let last = last.resolve_index(items.len()).map_or(0, |last| (last + 1).min(items.len()));
            matches.extend(items.get(first..last).into_iter().flatten());
        }
        _ => matches.extend(step.resolve_index(items.len()).and_then(|at| items.get(at))),
    }
}

/// Appends a value and all its descendants, skipping those already `visited`.
fn push_descendants<'d>(value: &'d Json, visited: &mut HashSet<*const Json>, matches: &mut Vec<&'d Json>) {
    if !visited.insert(value) {
        return;
    }
    matches.push(value);
    match value {
        Json::Object(map) => map.values().for_each(|inner| push_descendants(inner, visited, matches)),
        Json::Array(items) => items.iter().for_each(|inner| push_descendants(inner, visited, matches)),
        _ => {}
    }
}

fn path_selects_one_value(steps: &[JsonPathLeg]) -> bool {
    !steps.iter().any(|s| {
        matches!(
            s,
            JsonPathLeg::AnyMember | JsonPathLeg::AnyIndex | JsonPathLeg::Range(_) | JsonPathLeg::Descendants
        )
    })
}

/// Parses a path argument that must not contain wildcards or ranges.
pub(super) fn single_target_path_arg(args: &Args<'_>, at: usize) -> FunctionResult<Vec<JsonPathLeg>> {
    args.kill_signal().check()?;
    let steps = parse_path(&args.text(at)?)?;
    if path_selects_one_value(&steps) {
        Ok(steps)
    } else {
        Err(SqlError::invalid_json_path_wildcard().into())
    }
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
    let (mut all, mut visited) = (Vec::new(), HashSet::new());
    let mut single = args.len() == 2;
    for at in 1..args.len() {
        let steps = parse_path(&args.text(at)?)?;
        single &= path_selects_one_value(&steps);
        let values = find_by_path(&document, &steps, args.kill_signal())?.into_iter();
        all.extend(values.filter(|value| args.len() == 2 || visited.insert(std::ptr::from_ref(*value))));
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
            let Some(at) = step.resolve_index(items.len()) else { return };
            match items.get_mut(at) {
                Some(inner) => modify_at_path(inner, rest, new, mode),
                None if adds => items.push(new),
                None => {}
            }
        }
        (JsonPathLeg::Index(0) | JsonPathLeg::FromLast(0), other) => {
            // On a value that is not an array, `[0]` and `[last]` select the value itself. Skip all such path
            // legs at once, because recursing for each one could overflow the stack.
            let no_op_legs = rest
                .iter()
                .take_while(|step| matches!(step, JsonPathLeg::Index(0) | JsonPathLeg::FromLast(0)));
            modify_at_path(other, &rest[no_op_legs.count()..], new, mode);
        }
        (JsonPathLeg::Index(_), other) if adds => *other = Json::Array(vec![std::mem::take(other), new]),
        _ => {}
    }
}

fn json_modify(args: &Args<'_>, mode: JsonModifyMode) -> FunctionResult {
    check_argument_size(args)?;
    let mut document = document(args, 0)?;
    for at in (1..args.len()).step_by(2) {
        modify_at_path(&mut document, &single_target_path_arg(args, at)?, json_value_arg(args, at + 1), mode);
    }
    json_result(args, &document)
}

fn remove_at_path(target: &mut Json, steps: &[JsonPathLeg]) {
    let Some((step, rest)) = steps.split_first() else { return };
    match (step, target) {
        (JsonPathLeg::Member(name), Json::Object(map)) if rest.is_empty() => _ = map.remove(name),
        (JsonPathLeg::Member(name), Json::Object(map)) => {
            map.get_mut(name).into_iter().for_each(|inner| remove_at_path(inner, rest))
        }
        (_, Json::Array(items)) => match step.resolve_index(items.len()).filter(|at| *at < items.len()) {
            Some(at) if rest.is_empty() => _ = items.remove(at),
            Some(at) => remove_at_path(&mut items[at], rest),
            None => {}
        },
        _ => {}
    }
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

/// `json_for_column(document, kind)`: converts a JSON scalar for a numeric or temporal column.
fn json_for_column(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let kind = args.text(1)?;
    let is_number = matches!(&*kind, "INTEGER" | "DECIMAL" | "DOUBLE");
    let (value, is_valid) = match document(args, 0)? {
        Json::Bool(truth) if is_number => (truth.into(), true),
        Json::Numeric(JsonNumber::Double(number)) if is_number => (Value::Double(number), true),
        number @ Json::Numeric(_) if is_number => (number.to_string().into(), true),
        Json::String(text) if kind == "INTEGER" => match text.trim_start().parse::<i128>() {
            Ok(_) => (text.into(), true),
            Err(_) => (Value::Double(parse_leading_double(&text).trunc()), false),
        },
        Json::String(text) if is_number => match text.trim_start().parse::<f64>() {
            Ok(_) => (text.into(), true),
            Err(_) => (Value::Double(parse_leading_double(&text)), false),
        },
        Json::String(text)
            if parse_datetime_prefix(&text).is_some() || parse_time_prefix(&text).is_some() =>
        {
            (text.into(), true)
        }
        _ => (Value::Int(0), false),
    };
    if !is_valid {
        ctx.session.lock().warn(
            WarningLevel::Warning,
            3156,
            format!("Invalid JSON value for CAST to {kind}"),
        );
    }
    Ok(value)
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
fn document_at_path(args: &Args<'_>) -> FunctionResult<Json> {
    let document = document(args, 0)?;
    if args.len() < 2 {
        return Ok(document);
    }
    find_by_path(&document, &parse_path(&args.text(1)?)?, args.kill_signal())?
        .first()
        .copied()
        .cloned()
        .ok_or(NullOrError::Null)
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

/// The number of bytes that JSON_ARRAYAGG or JSON_OBJECTAGG has added to its result so far.
struct JsonAggregateSize(usize);

impl JsonAggregateSize {
    /// Counts the size of a row's arguments plus a per-element overhead, and fails if the aggregate's result
    /// exceeds its size limit.
    fn add(&mut self, args: &Args<'_>, function: &str) -> SqlResult<()> {
        self.0 += args.string_lengths().sum::<usize>() + size_of::<Json>();
        match args.exceeded_aggregate_limit(self.0) {
            Some(limit) => Err(result_too_large_error(function, limit)),
            None => memory_reservation::reserve_memory(self.0),
        }
    }
}

/// MIN or MAX of JSON values. Holds the best document so far with its sort key.
struct JsonMinMax {
    greatest: bool,
    best: Option<(Vec<u8>, String)>,
}

impl Aggregate for JsonMinMax {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        let sort_key = json_sort_key(&document(args, 0)?);
        if self.best.as_ref().is_none_or(|(best, _)| (sort_key > *best) == self.greatest && sort_key != *best)
        {
            self.best = Some((sort_key, args.text(0)?.into_owned()));
        }
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        Ok(self.best.as_ref().map(|(_, text)| text.clone()).into())
    }
}

struct JsonArrayAgg(Vec<Json>, JsonAggregateSize);

impl Aggregate for JsonArrayAgg {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        self.1.add(args, "json_arrayagg")?;
        self.0.push(json_value_arg(args, 0));
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        let items = std::mem::take(&mut self.0);
        if items.is_empty() { Err(NullOrError::Null) } else { Ok(Json::Array(items).to_string().into()) }
    }
}

struct JsonObjectAgg(JsonObject, JsonAggregateSize);

impl Aggregate for JsonObjectAgg {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        let name = member_name_arg(args, 0)?;
        self.1.add(args, "json_objectagg")?;
        self.0.insert(name, json_value_arg(args, 1));
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        let map = std::mem::take(&mut self.0);
        if map.is_empty() { Err(NullOrError::Null) } else { Ok(Json::Object(map).to_string().into()) }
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
