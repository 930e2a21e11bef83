//! JSON: merging, comparing and searching whole documents.

use std::borrow::Cow;
use std::fmt;

use node_sql_catalog::context::{Context, Kill};
use node_sql_types::error::SqlError;
use node_sql_types::json::{Json, Map, sorted_members};
use node_sql_types::like::like_matches_until;

use super::json::{
    Mode, Step, arguments_fit, change, document, found, parse_path, same, shown, single_path, value_of,
    written,
};
use super::raw::{Args, Outcome, Stop};
use super::signature::{Function, function};

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("json_array_append(json, json, json, …) json?, of document", |args, _| {
        arguments_fit(args)?;
        let mut document = document(args, 0)?;
        for at in (1..args.len()).step_by(2) {
            let (steps, new) = (single_path(args, at)?, value_of(args, at + 1));
            let Some(old) = found(&document, &steps, args.kill())?.first().copied().cloned() else {
                continue;
            };
            let mut longer = into_items(old);
            longer.push(new);
            change(&mut document, &steps, Json::Array(longer), Mode::Set);
        }
        shown(args, &document)
    }),
    function("json_array_insert(json, json, json, …) json?, of document", |args, _| {
        arguments_fit(args)?;
        let mut document = document(args, 0)?;
        for at in (1..args.len()).step_by(2) {
            let (steps, new) = (single_path(args, at)?, value_of(args, at + 1));
            let Some((place @ (Step::Item(_) | Step::FromLast(_)), around)) = steps.split_last() else {
                return Err(SqlError::invalid_json_path_array_cell().into());
            };
            if let Some(Json::Array(items)) = found(&document, around, args.kill())?.first() {
                let mut items = items.clone();
                let place = place.place(items.len()).unwrap_or(0).min(items.len());
                items.insert(place, new);
                change(&mut document, around, Json::Array(items), Mode::Set);
            }
        }
        shown(args, &document)
    }),
    function("json_contains_path(document, document, document, …) truth?, of document", |args, _| {
        let document = document(args, 0)?;
        let all = one_or_all(args, 1)?;
        let mut there = 0;
        for at in 2..args.len() {
            there += usize::from(!found(&document, &parse_path(&args.text(at)?)?, args.kill())?.is_empty());
        }
        Ok(if all { there + 2 == args.len() } else { there > 0 }.into())
    }),
    function("json_depth(document) int?, of document", |args, _| Ok(depth(&document(args, 0)?).into())),
    function("json_merge json_merge_preserve(json, json, …) json?, of document", |args, _| {
        arguments_fit(args)?;
        let mut all = document(args, 0)?;
        for at in 1..args.len() {
            all = preserve(all, document(args, at)?);
        }
        shown(args, &all)
    }),
    function("json_merge_patch(json, json, …) json?, of document", |args, _| {
        arguments_fit(args)?;
        // NULL until something follows that is no object.
        let mut all = None;
        for at in 0..args.len() {
            all = match (all, document(args, at)) {
                (_, Err(Stop::Null)) => None,
                (_, Err(error)) => return Err(error),
                (None, Ok(Json::Object(_))) if at > 0 => None,
                (None, Ok(with)) => Some(with),
                (Some(all), Ok(with)) => Some(patch(all, with)),
            };
        }
        shown(args, &all.ok_or(Stop::Null)?)
    }),
    function("json_overlaps(document, document) truth?, of document", |args, _| {
        let overlaps = overlaps(&document(args, 0)?, &document(args, 1)?, args.kill());
        args.kill().check()?;
        Ok(overlaps.into())
    }),
    function("json_pretty(document) letters?, of document, in utf8mb4_bin", |args, _| {
        let document = document(args, 0)?;
        written(args, |out| pretty(&document, 0, out))
    }),
    function("json_search(json, json, json, …) json?, of document", search),
    function("json_storage_size(text) int?", |args, _| {
        Ok((document(args, 0)?.to_string().len() as i64).into())
    }),
    function("json_value(document, document) text? 512, of document, in utf8mb4_0900_bin", |args, _| {
        let document = document(args, 0)?;
        match found(&document, &parse_path(&args.text(1)?)?, args.kill())?.as_slice() {
            [Json::String(text)] => Ok(text.as_str().into()),
            [one] if !one.is_null() => Ok(one.to_string().into()),
            _ => Err(Stop::Null),
        }
    }),
];

/// Whether an argument is `all`, not `one`.
fn one_or_all(args: &Args<'_>, at: usize) -> Outcome<bool> {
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

/// Gives up when the statement is killed.
fn overlaps(a: &Json, b: &Json, kill: &Kill) -> bool {
    match (a, b) {
        (Json::Array(a), Json::Array(b)) => {
            a.iter().any(|one| kill.is_set() || b.iter().any(|other| same(one, other)))
        }
        (Json::Object(a), Json::Object(b)) => {
            a.iter().any(|(key, value)| b.get(key).is_some_and(|other| same(value, other)))
        }
        (Json::Array(items), single) | (single, Json::Array(items)) => {
            items.iter().any(|item| same(item, single))
        }
        (a, b) => same(a, b),
    }
}

/// Each member and item on a line of its own.
fn pretty(document: &Json, level: usize, out: &mut impl fmt::Write) -> fmt::Result {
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
        pretty(part, level + 1, out)?;
    }
    write!(out, "\n{indent}{}", ends[1])
}

/// RFC 7396: a member that is null takes the other's away.
fn patch(target: Json, with: Json) -> Json {
    let Json::Object(with) = with else { return with };
    let mut target = if let Json::Object(map) = target { map } else { Map::new() };
    for (key, value) in with {
        let old = target.remove(&key).unwrap_or(Json::Null);
        if !value.is_null() {
            target.insert(key, patch(old, value));
        }
    }
    Json::Object(target)
}

/// Nothing is lost: what is in both becomes an array.
fn preserve(one: Json, other: Json) -> Json {
    match (one, other) {
        (Json::Object(mut one), Json::Object(other)) => {
            for (key, value) in other {
                let merged = match one.remove(&key) {
                    Some(old) => preserve(old, value),
                    None => value,
                };
                one.insert(key, merged);
            }
            Json::Object(one)
        }
        (one, other) => Json::Array(into_items(one).into_iter().chain(into_items(other)).collect()),
    }
}

/// What is no array is one of itself.
fn into_items(value: Json) -> Vec<Json> {
    if let Json::Array(items) = value { items } else { vec![value] }
}

/// JSON_SEARCH(document, one or all, pattern, escape, path, …): the paths to strings that are like the pattern.
fn search(args: &Args<'_>, _: &Context) -> Outcome {
    let document = document(args, 0)?;
    let all = one_or_all(args, 1)?;
    let pattern = args.text(2)?;
    if args.len() > 3 && args.text(3).is_ok_and(|escape| !matches!(&*escape, "" | "\\")) {
        return Err(SqlError::unsupported("JSON_SEARCH with another escape character").into());
    }
    let within = (4..args.len()).map(|at| args.text(at)).collect::<Outcome<Vec<_>>>()?;
    let mut search = Search { args, pattern: &pattern, within: &within, all, found: Vec::new(), bytes: 0 };
    search.visit(&document, &mut "$".to_owned())?;
    match search.found.len() {
        0 => Err(Stop::Null),
        1 => shown(args, &search.found[0]),
        _ => shown(args, &Json::Array(search.found)),
    }
}

struct Search<'a> {
    args: &'a Args<'a>,
    pattern: &'a str,
    /// A result begins with one of these paths, if there are any.
    within: &'a [Cow<'a, str>],
    all: bool,
    found: Vec<Json>,
    /// The length of all paths found.
    bytes: usize,
}

impl Search<'_> {
    fn visit(&mut self, value: &Json, path: &mut String) -> Outcome<()> {
        let (length, kill) = (path.len(), self.args.kill());
        match value {
            _ if !self.all && !self.found.is_empty() => {}
            Json::String(text) => {
                let wanted =
                    self.within.is_empty() || self.within.iter().any(|begin| path.starts_with(&**begin));
                if wanted && like_matches_until(text, self.pattern, Some('\\'), None, || kill.is_set()) {
                    self.bytes += length;
                    self.args.fits("json_search", self.bytes)?;
                    self.found.push(Json::from(path.as_str()));
                }
            }
            Json::Array(items) => {
                for (at, item) in items.iter().enumerate() {
                    path.push_str(&format!("[{at}]"));
                    self.visit(item, path)?;
                    path.truncate(length);
                }
            }
            Json::Object(map) => {
                for (key, inner) in sorted_members(map) {
                    let plain = key.chars().all(|c| c.is_alphanumeric() || c == '_')
                        && !key.starts_with(|c: char| c.is_ascii_digit())
                        && !key.is_empty();
                    let name = if plain { key.clone() } else { Json::from(key.as_str()).to_string() };
                    path.push_str(&format!(".{name}"));
                    self.visit(inner, path)?;
                    path.truncate(length);
                }
            }
            _ => {}
        }
        Ok(kill.check()?)
    }
}
