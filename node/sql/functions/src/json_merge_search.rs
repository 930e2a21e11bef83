//! SQL functions that merge, compare and search JSON documents.

use std::collections::HashSet;
use std::fmt;

use node_sql_catalog::context::{KillSignal, SessionContext};
use node_sql_types::error::SqlError;
use node_sql_types::json::{Json, JsonObject, sorted_members};
use node_sql_types::like::like_matches_cancellable;

use super::json::{
    JsonModifyMode, check_argument_size, document, json_equals, json_result, json_value_arg, modify_at_path,
    write_with_size_limit,
};
use super::json_path::{JsonPathLeg, find_by_path, parse_path, single_target_path_arg};
use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};
use super::string::like_rule;

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("json_array_append(document, json, json, …) json?", |args, _| {
        check_argument_size(args)?;
        let mut document = document(args, 0)?;
        for at in (1..args.len()).step_by(2) {
            let (steps, new) = (single_target_path_arg(args, at)?, json_value_arg(args, at + 1));
            let Some(old) = find_by_path(&document, &steps, args.kill_signal())?.first().copied().cloned()
            else {
                continue;
            };
            let mut longer = into_array_elements(old);
            longer.push(new);
            modify_at_path(&mut document, &steps, Json::Array(longer), JsonModifyMode::Set);
        }
        json_result(args, &document)
    }),
    function("json_array_insert(document, json, json, …) json?", |args, _| {
        check_argument_size(args)?;
        let mut document = document(args, 0)?;
        for at in (1..args.len()).step_by(2) {
            let (steps, new) = (single_target_path_arg(args, at)?, json_value_arg(args, at + 1));
            let Some((position @ (JsonPathLeg::Index(_) | JsonPathLeg::FromLast(_)), parent_path)) =
                steps.split_last()
            else {
                return Err(SqlError::invalid_json_path_array_cell().into());
            };
            if let Some(Json::Array(items)) =
                find_by_path(&document, parent_path, args.kill_signal())?.first()
            {
                let mut items = items.clone();
                let position = position.resolve_index(items.len()).unwrap_or(0).min(items.len());
                items.insert(position, new);
                modify_at_path(&mut document, parent_path, Json::Array(items), JsonModifyMode::Set);
            }
        }
        json_result(args, &document)
    }),
    function("json_contains_path(document, text, text, …) truth?", |args, _| {
        let document = document(args, 0)?;
        let all = parse_one_or_all(args, 1)?;
        for at in 2..args.len() {
            if find_by_path(&document, &parse_path(&args.text(at)?)?, args.kill_signal())?.is_empty() == all {
                return Ok((!all).into());
            }
        }
        Ok(all.into())
    }),
    function("json_depth(document) int?", |args, _| Ok(depth(&document(args, 0)?).into())),
    function("json_merge json_merge_preserve(document, document, …) json?", |args, _| {
        check_argument_size(args)?;
        let mut all = document(args, 0)?;
        for at in 1..args.len() {
            all = merge_preserve(all, document(args, at)?);
        }
        json_result(args, &all)
    }),
    function("json_merge_patch(document, document, …) json?", |args, _| {
        check_argument_size(args)?;
        // After a NULL argument the result stays NULL until a non-object argument replaces it.
        let mut all = None;
        for at in 0..args.len() {
            all = match (all, document(args, at)) {
                (_, Err(NullOrError::Null)) => None,
                (_, Err(error)) => return Err(error),
                (None, Ok(Json::Object(_))) if at > 0 => None,
                (None, Ok(with)) => Some(with),
                (Some(all), Ok(with)) => Some(merge_patch(all, with)),
            };
        }
        json_result(args, &all.ok_or(NullOrError::Null)?)
    }),
    function("json_overlaps(document, document) truth?", |args, _| {
        let overlaps = overlaps(&document(args, 0)?, &document(args, 1)?, args.kill_signal());
        args.kill_signal().check()?;
        Ok(overlaps.into())
    }),
    function("json_pretty(document) letters?, in utf8mb4_bin", |args, _| {
        let document = document(args, 0)?;
        write_with_size_limit(args, |out| write_pretty(&document, 0, out))
    }),
    function("json_storage_size(document) int?", |args, _| {
        Ok((node_binlog::encode_document(&document(args, 0)?).len() as i64).into())
    }),
];

pub(super) const JSON_RESULT_HELPERS: &[(&str, ScalarFn)] = &[("my_json_search", json_search)];

/// Parses a `one` or `all` argument. Returns true for `all`.
fn parse_one_or_all(args: &Args<'_>, at: usize) -> FunctionResult<bool> {
    match args.text(at)?.to_ascii_lowercase().as_str() {
        "one" => Ok(false),
        "all" => Ok(true),
        _ => Err(SqlError::json_bad_one_or_all_arg().into()),
    }
}

fn depth(document: &Json) -> i64 {
    let below = match document {
        Json::Array(items) => items.iter().map(depth).max(),
        Json::Object(map) => map.values().map(depth).max(),
        _ => None,
    };
    1 + below.unwrap_or(0)
}

/// Implements JSON_OVERLAPS. Returns early if the statement is killed.
fn overlaps(a: &Json, b: &Json, kill: &KillSignal) -> bool {
    match (a, b) {
        (Json::Array(a), Json::Array(b)) => {
            a.iter().any(|one| kill.is_set() || b.iter().any(|other| json_equals(one, other)))
        }
        (Json::Object(a), Json::Object(b)) => {
            a.iter().any(|(key, value)| b.get(key).is_some_and(|other| json_equals(value, other)))
        }
        (Json::Array(items), single) | (single, Json::Array(items)) => {
            items.iter().any(|item| json_equals(item, single))
        }
        (a, b) => json_equals(a, b),
    }
}

/// Writes a document with each member or element on its own line.
fn write_pretty(document: &Json, level: usize, out: &mut impl fmt::Write) -> fmt::Result {
    let (ends, parts): (_, Vec<(String, &Json)>) = match document {
        Json::Array(items) if !items.is_empty() => {
            (["[", "]"], items.iter().map(|item| (String::new(), item)).collect())
        }
        Json::Object(map) if !map.is_empty() => {
            let name = |key: &String| format!("{}: ", Json::from(key.as_str()));
            (["{", "}"], sorted_members(map).into_iter().map(|(key, value)| (name(key), value)).collect())
        }
        other => return write!(out, "{other}"),
    };
    out.write_str(ends[0])?;
    let indent = "  ".repeat(level);
    for (at, (name, part)) in parts.into_iter().enumerate() {
        write!(out, "{}\n{indent}  {name}", if at > 0 { "," } else { "" })?;
        write_pretty(part, level + 1, out)?;
    }
    write!(out, "\n{indent}{}", ends[1])
}

/// Applies an RFC 7396 merge patch, in which a null member deletes the target's member.
fn merge_patch(target: Json, with: Json) -> Json {
    let Json::Object(with) = with else { return with };
    let mut target = if let Json::Object(map) = target { map } else { JsonObject::new() };
    for (key, value) in with {
        let old = target.remove(&key).unwrap_or(Json::Null);
        if !value.is_null() {
            target.insert(key, merge_patch(old, value));
        }
    }
    Json::Object(target)
}

/// Merges two documents without losing values. Values under the same key are combined into an array.
fn merge_preserve(one: Json, other: Json) -> Json {
    match (one, other) {
        (Json::Object(mut one), Json::Object(other)) => {
            for (key, value) in other {
                let merged = match one.remove(&key) {
                    Some(old) => merge_preserve(old, value),
                    None => value,
                };
                one.insert(key, merged);
            }
            Json::Object(one)
        }
        (one, other) => {
            Json::Array(into_array_elements(one).into_iter().chain(into_array_elements(other)).collect())
        }
    }
}

/// Returns an array's elements, or wraps any other value as a single element.
fn into_array_elements(value: Json) -> Vec<Json> {
    if let Json::Array(items) = value { items } else { vec![value] }
}

/// `my_json_search(document, collation, one or all, pattern[, escape, path, …])`: returns the paths of strings that
/// match a LIKE pattern.
fn json_search(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let document = document(args, 0)?;
    let (rule, all, pattern) = (like_rule(&args.text(1)?), parse_one_or_all(args, 2)?, args.text(3)?);
    let escape = match args.get(4).text().filter(|escape| !escape.is_empty()) {
        Some(escape) => escape.parse().map_err(|_| SqlError::wrong_arguments("ESCAPE"))?,
        None => '\\',
    };
    let kill = args.kill_signal();
    let is_match =
        &|text: &str| like_matches_cancellable(text, &pattern, Some(escape), rule, || kill.is_set());
    let mut searcher = JsonSearch {
        args,
        is_match,
        roots: HashSet::new(),
        found: HashSet::new(),
        all,
        matches: Vec::new(),
        matched_bytes: 0,
    };
    if args.len() <= 5 {
        searcher.visit(&document, &mut "$".to_owned(), true)?;
    }
    for at in 5..args.len() {
        let roots = find_by_path(&document, &parse_path(&args.text(at)?)?, kill)?;
        searcher.roots = roots.into_iter().map(std::ptr::from_ref).collect();
        searcher.visit(&document, &mut "$".to_owned(), false)?;
    }
    match searcher.matches.len() {
        0 => Err(NullOrError::Null),
        1 => json_result(args, &searcher.matches[0]),
        _ => json_result(args, &Json::Array(searcher.matches)),
    }
}

struct JsonSearch<'a> {
    args: &'a Args<'a>,
    is_match: &'a dyn Fn(&str) -> bool,
    /// The values that the current path argument selects.
    roots: HashSet<*const Json>,
    found: HashSet<*const Json>,
    all: bool,
    matches: Vec<Json>,
    /// The total length of the matched paths.
    matched_bytes: usize,
}

impl JsonSearch<'_> {
    fn visit(&mut self, value: &Json, path: &mut String, is_below_root: bool) -> FunctionResult<()> {
        let in_scope = is_below_root || self.roots.contains(&std::ptr::from_ref(value));
        let (length, kill) = (path.len(), self.args.kill_signal());
        match value {
            _ if !self.all && !self.matches.is_empty() => {}
            Json::String(text) if in_scope && (self.is_match)(text) && self.found.insert(value) => {
                self.matched_bytes += length;
                self.args.check_packet_limit("json_search", self.matched_bytes)?;
                self.matches.push(Json::from(path.as_str()));
            }
            Json::Array(items) => {
                for (at, item) in items.iter().enumerate() {
                    path.push_str(&format!("[{at}]"));
                    self.visit(item, path, in_scope)?;
                    path.truncate(length);
                }
            }
            Json::Object(map) => {
                for (key, inner) in sorted_members(map) {
                    let plain = key.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '$'))
                        && !key.starts_with(|c: char| c.is_ascii_digit())
                        && !key.is_empty();
                    let name = if plain { key.clone() } else { Json::from(key.as_str()).to_string() };
                    path.push_str(&format!(".{name}"));
                    self.visit(inner, path, in_scope)?;
                    path.truncate(length);
                }
            }
            _ => {}
        }
        Ok(kill.check()?)
    }
}
