//! JSON. Documents are text in MySQL's form; a subtype tells them from strings between two functions.

use std::collections::HashSet;
use std::ffi::c_int;
use std::fmt::{self, Write};

use node_sql_catalog::context::{Context, Kill};
use node_sql_catalog::encoding::Cell;
use node_sql_catalog::large;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::{Json, Map, Number, TOO_DEEP, Wrong, sorted_members};
use node_sql_types::types::Value;

use super::digest::base64;
use super::packet::{PACKET_BYTES_DEFAULT, PACKET_BYTES_MIN, too_large};
use super::raw::{Aggregate, Args, MakeAggregate, Outcome, Scalar, Stop};
use super::signature::{Function, function};

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("json_array([json, …]) json?", |args, _| {
        arguments_fit(args)?;
        shown(args, &array_of_arguments(args))
    }),
    function("json_contains(document, document[, document]) truth?, of document", |args, _| {
        match (document(args, 0), document(args, 1)) {
            // Text that is no document is an error even beside NULL.
            (Err(Stop::Null), Err(error)) => Err(error),
            (target, candidate) if args.len() > 2 => {
                let (target, candidate, path) = (target?, candidate?, single_path(args, 2)?);
                let part = *found(&target, &path, args.kill())?.first().ok_or(Stop::Null)?;
                Ok(contains(part, &candidate, args.kill())?.into())
            }
            (target, candidate) => Ok(contains(&target?, &candidate?, args.kill())?.into()),
        }
    }),
    function("json_extract(json, json, …) json?, of document", extract),
    function("json_insert(json, json, json, …) json?, of document", |args, _| modify(args, Mode::Insert)),
    function("json_keys(json[, json]) json?, of document", |args, _| {
        let Json::Object(map) = part(args)? else { return Err(Stop::Null) };
        shown(
            args,
            &Json::Array(sorted_members(&map).into_iter().map(|(key, _)| key.as_str().into()).collect()),
        )
    }),
    function("json_length(document[, document]) int?, of document", |args, _| {
        Ok(Value::Int(match part(args)? {
            Json::Array(items) => items.len() as i64,
            Json::Object(map) => map.len() as i64,
            _ => 1,
        }))
    }),
    function("json_object([json, …]) json?", object),
    function("json_quote(text) letters?, in utf8mb4_bin", |args, _| {
        let text = args.text(0)?;
        // A control character takes up to six bytes.
        args.fits_in_memory(
            text.len() + 5 * text.bytes().filter(|byte| *byte < b' ' && !b"\n\r\t".contains(byte)).count(),
        )?;
        Ok(Json::from(&*text).to_string().into())
    })
    .length(|it| Some(it.characters(0) * 6 + 2)),
    function("json_remove(json, json, …) json?, of document", remove),
    function("json_replace(json, json, json, …) json?, of document", |args, _| modify(args, Mode::Replace)),
    function("json_set(json, json, json, …) json?, of document", |args, _| modify(args, Mode::Set)),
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
    .length(|it| Some(it.characters(0))),
    function("json_valid(text) truth?", |args, _| Ok(Json::parse(&args.text(0)?).is_ok().into())),
    // `member_of(array, value)`
    function("member_of(json, json) truth?", |args, _| {
        let (array, value) = (document(args, 0)?, value_of(args, 1));
        if value.is_null() && !args.is_json(1) {
            return Err(Stop::Null);
        }
        let is = |item: &Json| same(item, &value);
        Ok(array.items().iter().any(is).into())
    }),
];

/// What the translator asks for beside them.
pub(super) const HELPERS: &[(&str, Scalar)] = &[
    ("json_weight", |args, _| Ok(Value::Bytes(weight(&document(args, 0)?)))),
    // What a document is as a condition: anything but false and zero.
    ("json_holds", |args, _| {
        Ok(match document(args, 0)? {
            Json::Bool(truth) => truth.into(),
            Json::Number(number) => (number.as_f64() != 0.0).into(),
            _ => true.into(),
        })
    }),
    // What counts of one as a number.
    ("json_scalar", |args, _| {
        Ok(match document(args, 0)? {
            Json::Bool(truth) => u8::from(truth).to_string().into(),
            Json::String(text) => text.into(),
            number @ Json::Number(_) => number.to_string().into(),
            _ => "0".into(),
        })
    }),
    // `json_bytes(number of the type, bytes)`: as documents have them
    ("json_bytes", |args, _| Ok(format!("base64:type{}:{}", args.int(0)?, base64(&args.bytes(1)?)).into())),
    ("scalar_weight", |args, _| match args.get(0) {
        Cell::Null => Err(Stop::Null),
        _ => Ok(Value::Bytes(weight(&value_of(args, 0)))),
    }),
];

/// The same, that give a document.
pub(super) const DOCUMENTS: &[(&str, Scalar)] = &[
    // A text that is a document: that of a column, or the digits of a DECIMAL.
    ("as_json", |args, _| Ok(args.text(0)?.into_owned().into())),
    ("json", |args, _| Ok(document(args, 0)?.to_string().into())),
    // CAST(value AS JSON)
    ("json_made_of", |args, _| match args.get(0) {
        Cell::Null => Err(Stop::Null),
        _ => Ok(value_of(args, 0).to_string().into()),
    }),
    // A row of a LATERAL table, which `max_allowed_packet` does not limit.
    ("json_row", |args, _| Ok(array_of_arguments(args).to_string().into())),
    ("json_truth", |args, _| Ok(if args.int(0)? == 0 { "false" } else { "true" }.into())),
];

pub(super) const AGGREGATES: &[(&str, c_int, MakeAggregate)] = &[
    ("json_max", 1, || Box::new(Extreme { greatest: true, held: None })),
    ("json_min", 1, || Box::new(Extreme { greatest: false, held: None })),
    ("json_group_array", 1, || Box::new(GroupArray(Vec::new(), Gathered(0)))),
    ("json_group_object", 2, || Box::new(GroupObject(Map::new(), Gathered(0)))),
];

/// Bytes that order as MySQL orders documents: null, numbers, strings, objects (those with fewer members first),
/// arrays, booleans.
fn weight(document: &Json) -> Vec<u8> {
    let mut out = Vec::new();
    match document {
        Json::Null => out.push(0),
        Json::Number(number) => {
            out.push(1);
            let double = number.as_f64() + 0.0;
            let bits = double.to_bits();
            let ordered = if double < 0.0 { !bits } else { bits | 1 << 63 };
            out.extend(ordered.to_be_bytes());
            // What a double cannot hold of a large integer.
            let rest = number.as_integer().map_or(0, |whole| whole - double as i128);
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
                // Zeros inside are told from the end.
                weight(item).iter().for_each(|byte| match byte {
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

/// The text of a function's result. It may always be as long as an argument, because MySQL passes documents between
/// functions without making texts of them.
pub(super) fn shown(args: &Args<'_>, document: &Json) -> Outcome {
    written(args, |out| write!(out, "{document}"))
}

/// A text that stops growing at the limit of [`shown`].
pub(super) struct LimitedText<'a> {
    text: String,
    /// Looked up once the text is longer than the least packet.
    limit: Option<usize>,
    args: &'a Args<'a>,
}

impl fmt::Write for LimitedText<'_> {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        let (length, args) = (self.text.len() + part.len(), self.args);
        if length > PACKET_BYTES_MIN
            && length > *self.limit.get_or_insert_with(|| args.packet_bytes().max(args.longest()))
        {
            return Err(fmt::Error);
        }
        self.text.push_str(part);
        Ok(())
    }
}

pub(super) fn written(args: &Args<'_>, write: impl FnOnce(&mut LimitedText<'_>) -> fmt::Result) -> Outcome {
    let mut out = LimitedText { text: String::new(), limit: None, args };
    match write(&mut out) {
        Ok(()) => Ok(out.text.into()),
        Err(fmt::Error) => Err(args.overflow(args.name(), args.packet_bytes())),
    }
}

/// Refuses to build a document of arguments that together are far larger than any result may be.
pub(super) fn arguments_fit(args: &Args<'_>) -> Outcome<()> {
    let bytes: usize = args.lengths().sum();
    if args.len() > 1 && bytes > 2 * PACKET_BYTES_DEFAULT { args.fits_in_memory(bytes) } else { Ok(()) }
}

fn array_of_arguments(args: &Args<'_>) -> Json {
    Json::Array((0..args.len()).map(|n| value_of(args, n)).collect())
}

/// An argument that is a document.
pub(super) fn document(args: &Args<'_>, at: usize) -> Outcome<Json> {
    args.kill().check()?;
    let text = args.text(at)?;
    let read = if args.is_json(at) { Json::parse_own(&text) } else { Json::parse(&text) };
    read.map_err(|Wrong { why, at: place }| {
        if why == TOO_DEEP {
            return SqlError::json_document_too_deep().into();
        }
        let argument = at + 1;
        let text = format!(
            "Invalid JSON text in argument {argument} to function json: \"{why}\" at position {place}."
        );
        SqlError::new(3141, text).into()
    })
}

/// An argument that becomes a part of a document.
pub(super) fn value_of(args: &Args<'_>, at: usize) -> Json {
    match args.get(at) {
        Cell::Null => Json::Null,
        Cell::Int(value) => value.into(),
        Cell::Double(value) => value.into(),
        Cell::Text(bytes) | Cell::Bytes(bytes) => {
            let text = String::from_utf8_lossy(bytes);
            let document = if args.is_json(at) { Json::parse_own(&text).ok() } else { None };
            document.unwrap_or_else(|| Json::from(&*text))
        }
    }
}

/// An argument that is the name of a member.
fn key(args: &Args<'_>, at: usize) -> SqlResult<String> {
    args.text(at).map(String::from).map_err(|_| SqlError::json_document_null_key())
}

fn object(args: &Args<'_>, _: &Context) -> Outcome {
    if args.len() % 2 == 1 {
        let text = "Incorrect parameter count in the call to native function 'JSON_OBJECT'";
        return Err(SqlError::new(1582, text).into());
    }
    arguments_fit(args)?;
    let mut map = Map::new();
    for at in (0..args.len()).step_by(2) {
        map.insert(key(args, at)?, value_of(args, at + 1));
    }
    shown(args, &Json::Object(map))
}

/// A step of a path.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    Member(String),
    AnyMember,
    Item(usize),
    /// From the end: 0 is the last.
    FromLast(usize),
    /// `[a to b]`: the first and last, each an item.
    Range(Box<[Step; 2]>),
    AnyItem,
    /// `**`: this and everything below.
    Below,
}

pub(super) fn parse_path(path: &str) -> SqlResult<Vec<Step>> {
    read_path(path).ok_or_else(|| SqlError::invalid_json_path(path))
}

fn read_path(path: &str) -> Option<Vec<Step>> {
    let mut rest = path.trim().strip_prefix('$')?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        rest = rest.trim_start();
        let (step, after) = if let Some(after) = rest.strip_prefix("**") {
            (Step::Below, after)
        } else if let Some(after) = rest.strip_prefix('.') {
            read_member(after.trim_start())?
        } else {
            let (inside, after) = rest.strip_prefix('[')?.split_once(']')?;
            match (inside.trim(), inside.split_once(" to ")) {
                ("*", _) => (Step::AnyItem, after),
                (_, Some((first, last))) => {
                    (Step::Range(Box::new([read_item(first)?, read_item(last)?])), after)
                }
                (one, None) => (read_item(one)?, after),
            }
        };
        steps.push(step);
        rest = after;
    }
    if steps.last() == Some(&Step::Below) { None } else { Some(steps) }
}

/// `*`, `name` or `"name"`, and what follows it.
fn read_member(text: &str) -> Option<(Step, &str)> {
    if let Some(after) = text.strip_prefix('*') {
        return Some((Step::AnyMember, after));
    }
    if text.starts_with('"') {
        return Json::quoted_name(text).map(|(name, length)| (Step::Member(name), &text[length..]));
    }
    let (name, after) = text.split_at(text.find(['.', '[', '*', ' ']).unwrap_or(text.len()));
    (!name.is_empty()).then(|| (Step::Member(name.to_owned()), after))
}

/// `3`, `last` or `last-3`.
fn read_item(text: &str) -> Option<Step> {
    let place = |digits: &str| digits.trim().parse::<u32>().ok().map(|place| place as usize);
    Some(match text.trim().strip_prefix("last") {
        Some("") => Step::FromLast(0),
        Some(back) => Step::FromLast(place(back.trim().strip_prefix('-')?)?),
        None => Step::Item(place(text)?),
    })
}

impl Step {
    /// Which of so many items the step names, whether it is there or not.
    pub(super) fn place(&self, length: usize) -> Option<usize> {
        match self {
            Self::Item(at) => Some(*at),
            Self::FromLast(back) => length.checked_sub(back + 1),
            _ => None,
        }
    }
}

/// What a path leads to, each value once. A step takes time and memory linear in the document, however many `**` precede it.
pub(super) fn found<'d>(document: &'d Json, path: &[Step], kill: &Kill) -> SqlResult<Vec<&'d Json>> {
    let (mut values, mut next) = (vec![document], Vec::new());
    for step in path {
        kill.check()?;
        let mut seen = HashSet::new();
        for value in &values {
            match step {
                Step::Below => push_descendants(value, &mut seen, &mut next),
                step => push_children(value, step, &mut next),
            }
        }
        // After `**`, `[0]` reaches a scalar both from its array and from itself.
        if values.len() > 1 && matches!(step, Step::Item(_) | Step::FromLast(_) | Step::Range(_)) {
            next.retain(|value| seen.insert(std::ptr::from_ref(*value)));
        }
        std::mem::swap(&mut values, &mut next);
        next.clear();
    }
    Ok(values)
}

fn push_children<'d>(value: &'d Json, step: &Step, found: &mut Vec<&'d Json>) {
    // For a step to an item, what is no array is an array of itself.
    let items = value.items();
    match (step, value) {
        (Step::Member(name), Json::Object(map)) => found.extend(map.get(name)),
        (Step::AnyMember, Json::Object(map)) => found.extend(map.values()),
        (Step::AnyItem, Json::Array(_)) => found.extend(items),
        (Step::Range(ends), _) => {
            let [first, last] = &**ends;
            // One before the first is the first.
            let first = first.place(items.len()).unwrap_or(0);
            let last = last.place(items.len()).map_or(0, |last| (last + 1).min(items.len()));
            found.extend(items.get(first..last).into_iter().flatten());
        }
        _ => found.extend(step.place(items.len()).and_then(|at| items.get(at))),
    }
}

/// A value and everything in it, unless it has been `seen`.
fn push_descendants<'d>(value: &'d Json, seen: &mut HashSet<*const Json>, found: &mut Vec<&'d Json>) {
    if !seen.insert(value) {
        return;
    }
    found.push(value);
    match value {
        Json::Object(map) => map.values().for_each(|inner| push_descendants(inner, seen, found)),
        Json::Array(items) => items.iter().for_each(|inner| push_descendants(inner, seen, found)),
        _ => {}
    }
}

fn is_single(steps: &[Step]) -> bool {
    !steps.iter().any(|s| matches!(s, Step::AnyMember | Step::AnyItem | Step::Range(_) | Step::Below))
}

/// The path in an argument, which must lead to one place.
pub(super) fn single_path(args: &Args<'_>, at: usize) -> Outcome<Vec<Step>> {
    args.kill().check()?;
    let steps = parse_path(&args.text(at)?)?;
    if is_single(&steps) { Ok(steps) } else { Err(SqlError::invalid_json_path_wildcard().into()) }
}

fn extract(args: &Args<'_>, _: &Context) -> Outcome {
    let document = document(args, 0)?;
    let (mut all, mut seen) = (Vec::new(), HashSet::new());
    let mut single = args.len() == 2;
    for at in 1..args.len() {
        let steps = parse_path(&args.text(at)?)?;
        single &= is_single(&steps);
        let values = found(&document, &steps, args.kill())?.into_iter();
        all.extend(values.filter(|value| args.len() == 2 || seen.insert(std::ptr::from_ref(*value))));
    }
    match all.as_slice() {
        [] => Err(Stop::Null),
        [only] if single => shown(args, only),
        [first, others @ ..] => written(args, |out| {
            write!(out, "[{first}")?;
            others.iter().try_for_each(|value| write!(out, ", {value}"))?;
            out.write_char(']')
        }),
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Mode {
    Set,
    Insert,
    Replace,
}

pub(super) fn change(target: &mut Json, steps: &[Step], new: Json, mode: Mode) {
    let Some((step, rest)) = steps.split_first() else {
        if mode != Mode::Insert {
            *target = new;
        }
        return;
    };
    let adds = rest.is_empty() && mode != Mode::Replace;
    match (step, target) {
        (Step::Member(name), Json::Object(map)) => match map.get_mut(name) {
            Some(inner) => change(inner, rest, new, mode),
            None if adds => _ = map.insert(name.clone(), new),
            None => {}
        },
        (Step::Item(_) | Step::FromLast(_), Json::Array(items)) => {
            let Some(at) = step.place(items.len()) else { return };
            match items.get_mut(at) {
                Some(inner) => change(inner, rest, new, mode),
                None if adds => items.push(new),
                None => {}
            }
        }
        (Step::Item(0) | Step::FromLast(0), other) => {
            // All such steps stay at this value. One recursion for each could overflow the stack.
            let same = rest.iter().take_while(|step| matches!(step, Step::Item(0) | Step::FromLast(0)));
            change(other, &rest[same.count()..], new, mode);
        }
        (Step::Item(_), other) if adds => *other = Json::Array(vec![std::mem::take(other), new]),
        _ => {}
    }
}

fn modify(args: &Args<'_>, mode: Mode) -> Outcome {
    arguments_fit(args)?;
    let mut document = document(args, 0)?;
    for at in (1..args.len()).step_by(2) {
        change(&mut document, &single_path(args, at)?, value_of(args, at + 1), mode);
    }
    shown(args, &document)
}

fn take_away(target: &mut Json, steps: &[Step]) {
    let Some((step, rest)) = steps.split_first() else { return };
    match (step, target) {
        (Step::Member(name), Json::Object(map)) if rest.is_empty() => _ = map.remove(name),
        (Step::Member(name), Json::Object(map)) => {
            map.get_mut(name).into_iter().for_each(|inner| take_away(inner, rest))
        }
        (_, Json::Array(items)) => match step.place(items.len()).filter(|at| *at < items.len()) {
            Some(at) if rest.is_empty() => _ = items.remove(at),
            Some(at) => take_away(&mut items[at], rest),
            None => {}
        },
        _ => {}
    }
}

fn remove(args: &Args<'_>, _: &Context) -> Outcome {
    let mut document = document(args, 0)?;
    for at in 1..args.len() {
        let steps = single_path(args, at)?;
        if steps.is_empty() {
            return Err(SqlError::json_vacuous_path().into());
        }
        take_away(&mut document, &steps);
    }
    shown(args, &document)
}

/// Whether two documents are equal.
pub(super) fn same(a: &Json, b: &Json) -> bool {
    match (a, b) {
        (Json::Object(a), Json::Object(b)) => {
            a.len() == b.len()
                && a.iter().all(|(key, value)| b.get(key).is_some_and(|other| same(value, other)))
        }
        (Json::Array(a), Json::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(a, b)),
        (Json::Number(a), Json::Number(b)) => a.as_f64() == b.as_f64(),
        (a, b) => a == b,
    }
}

fn contains(target: &Json, candidate: &Json, kill: &Kill) -> SqlResult<bool> {
    let holds = holds(target, candidate, kill);
    kill.check().map(|()| holds)
}

/// Gives up with false when the statement is killed.
fn holds(target: &Json, candidate: &Json, kill: &Kill) -> bool {
    let holds = |target, candidate| holds(target, candidate, kill);
    match (target, candidate) {
        _ if kill.is_set() => false,
        (Json::Object(a), Json::Object(b)) => b.iter().all(|(k, v)| a.get(k).is_some_and(|t| holds(t, v))),
        (Json::Array(a), Json::Array(b)) => b.iter().all(|v| a.iter().any(|t| holds(t, v))),
        (Json::Array(a), single) => a.iter().any(|t| holds(t, single)),
        (a, b) => same(a, b),
    }
}

/// The document, or what a path in the second argument leads to.
fn part(args: &Args<'_>) -> Outcome<Json> {
    let document = document(args, 0)?;
    if args.len() < 2 {
        return Ok(document);
    }
    found(&document, &parse_path(&args.text(1)?)?, args.kill())?.first().copied().cloned().ok_or(Stop::Null)
}

fn type_name(value: &Json) -> &'static str {
    match value {
        Json::Null => "NULL",
        Json::Bool(_) => "BOOLEAN",
        Json::Number(Number::Int(_)) => "INTEGER",
        Json::Number(Number::UInt(_)) => "UNSIGNED INTEGER",
        Json::Number(Number::Double(_)) => "DOUBLE",
        Json::Number(Number::Decimal(_)) => "DECIMAL",
        Json::String(_) => "STRING",
        Json::Array(_) => "ARRAY",
        Json::Object(_) => "OBJECT",
    }
}

/// Bytes that an aggregate has put into its document.
struct Gathered(usize);

impl Gathered {
    /// Counts the arguments of a row, and the memory of an item around them.
    fn add(&mut self, args: &Args<'_>, function: &str) -> SqlResult<()> {
        self.0 += args.lengths().sum::<usize>() + size_of::<Json>();
        match args.exceeded_by_aggregate(self.0) {
            Some(most) => Err(too_large(function, most)),
            None => large::hold(self.0),
        }
    }
}

/// The least or greatest document, with its weight.
struct Extreme {
    greatest: bool,
    held: Option<(Vec<u8>, String)>,
}

impl Aggregate for Extreme {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        let weight = weight(&document(args, 0)?);
        if self.held.as_ref().is_none_or(|(held, _)| (weight > *held) == self.greatest && weight != *held) {
            self.held = Some((weight, args.text(0)?.into_owned()));
        }
        Ok(())
    }
    fn finish(&mut self, _: &Context) -> Outcome {
        Ok(self.held.as_ref().map(|(_, text)| text.clone()).into())
    }
}

struct GroupArray(Vec<Json>, Gathered);

impl Aggregate for GroupArray {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        self.1.add(args, "json_arrayagg")?;
        self.0.push(value_of(args, 0));
        Ok(())
    }
    fn finish(&mut self, _: &Context) -> Outcome {
        let items = std::mem::take(&mut self.0);
        if items.is_empty() { Err(Stop::Null) } else { Ok(Json::Array(items).to_string().into()) }
    }
}

struct GroupObject(Map, Gathered);

impl Aggregate for GroupObject {
    fn step(&mut self, args: &Args<'_>) -> Outcome<()> {
        let key = key(args, 0)?;
        self.1.add(args, "json_objectagg")?;
        self.0.insert(key, value_of(args, 1));
        Ok(())
    }
    fn finish(&mut self, _: &Context) -> Outcome {
        let map = std::mem::take(&mut self.0);
        if map.is_empty() { Err(Stop::Null) } else { Ok(Json::Object(map).to_string().into()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lead_to_members_items_and_everything_below() {
        let document = Json::parse(r#"{"a": [1, {"b": 2}], "b": 3, "x y": 4}"#).expect("a document");
        let found = |path: &str| {
            let found =
                found(&document, &parse_path(path).expect("a path"), &Kill::default()).expect("not killed");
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
