//! Aggregates of JSON values.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_int;

use node_sql_catalog::context::SessionContext;
use node_sql_catalog::session::memory_reservation;
use node_sql_types::error::SqlResult;
use node_sql_types::json::Json;

use super::json::{document, json_sort_key, json_value_arg, member_name_arg};
use super::result_limits::result_too_large_error;
use super::sqlite_binding::{Aggregate, AggregateFactory, Args, FunctionResult, NullOrError};

pub(super) const AGGREGATES: &[(&str, c_int, AggregateFactory)] = &[
    ("json_max", 1, || Box::new(JsonMinMax { greatest: true, best: None })),
    ("json_min", 1, || Box::new(JsonMinMax { greatest: false, best: None })),
    ("json_group_array", 1, || Box::<JsonArrayAgg>::default()),
    ("json_group_object", 2, || Box::<JsonObjectAgg>::default()),
];

/// The number of bytes that JSON_ARRAYAGG or JSON_OBJECTAGG has added to its result so far.
#[derive(Default)]
struct JsonAggregateSize(usize);

impl JsonAggregateSize {
    fn of_row(args: &Args<'_>) -> usize {
        args.string_lengths().sum::<usize>() + size_of::<Json>()
    }

    fn remove(&mut self, args: &Args<'_>) {
        self.0 = self.0.saturating_sub(Self::of_row(args));
    }

    /// Counts the size of a row's arguments plus a per-element overhead, and fails if the aggregate's result
    /// exceeds its size limit.
    fn add(&mut self, args: &Args<'_>, function: &str) -> SqlResult<()> {
        self.0 += Self::of_row(args);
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

/// Holds the text of each element.
#[derive(Default)]
struct JsonArrayAgg(VecDeque<String>, JsonAggregateSize);

impl Aggregate for JsonArrayAgg {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        self.1.add(args, "json_arrayagg")?;
        self.0.push_back(json_value_arg(args, 0).to_string());
        Ok(())
    }
    fn inverse(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        self.1.remove(args);
        self.0.pop_front();
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        enclose('[', self.0.make_contiguous(), ']')
    }
}

/// Holds each row's name and value, because a window frame can have a name several times.
#[derive(Default)]
struct JsonObjectAgg(VecDeque<(String, Json)>, JsonAggregateSize);

impl Aggregate for JsonObjectAgg {
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        let name = member_name_arg(args, 0)?;
        self.1.add(args, "json_objectagg")?;
        self.0.push_back((name, json_value_arg(args, 1)));
        Ok(())
    }
    fn inverse(&mut self, args: &Args<'_>) -> FunctionResult<()> {
        self.1.remove(args);
        self.0.pop_front();
        Ok(())
    }
    fn finish(&mut self, _: &SessionContext) -> FunctionResult {
        let mut members = BTreeMap::new();
        members.extend(self.0.iter().map(|(name, value)| ((name.len(), name.as_str()), value)));
        let members = members.into_iter().map(|((_, name), value)| format!("{}: {value}", Json::from(name)));
        enclose('{', &members.collect::<Vec<_>>(), '}')
    }
}

fn enclose(open: char, parts: &[String], close: char) -> FunctionResult {
    if parts.is_empty() {
        Err(NullOrError::Null)
    } else {
        Ok(format!("{open}{}{close}", parts.join(", ")).into())
    }
}
