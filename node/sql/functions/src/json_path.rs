//! Parses and evaluates JSON paths.

use std::collections::HashSet;

use node_sql_catalog::context::KillSignal;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::{Json, JsonObject, sorted_members};

use super::sqlite_binding::{Args, FunctionResult};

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

pub(super) fn try_parse_path(path: &str) -> Option<Vec<JsonPathLeg>> {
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
    /// Returns whether the leg is `[0]` or `[last]`, which select the value itself unless it is an array.
    pub(super) fn selects_non_array(&self) -> bool {
        matches!(self, Self::Index(0) | Self::FromLast(0))
    }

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

fn member_values(object: &JsonObject) -> impl Iterator<Item = &Json> {
    sorted_members(object).into_iter().map(|(_, value)| value)
}

fn push_children<'d>(value: &'d Json, step: &JsonPathLeg, matches: &mut Vec<&'d Json>) {
    // For array indexing, a non-array is treated as a one-element array.
    let items = value.items();
    match (step, value) {
        (JsonPathLeg::Member(name), Json::Object(map)) => matches.extend(map.get(name)),
        (JsonPathLeg::AnyMember, Json::Object(map)) => matches.extend(member_values(map)),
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
        Json::Object(map) => member_values(map).for_each(|inner| push_descendants(inner, visited, matches)),
        Json::Array(items) => items.iter().for_each(|inner| push_descendants(inner, visited, matches)),
        _ => {}
    }
}

pub(super) fn path_selects_one_value(steps: &[JsonPathLeg]) -> bool {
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
