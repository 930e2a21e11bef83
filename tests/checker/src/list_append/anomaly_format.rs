//! Formats anomalies and transactions as text for debugging.

use std::fmt::Write;

use super::{History, Isolation, ListAction, Transaction};
use crate::Micros;
use crate::graph::Dependency;

/// Only this many trailing elements of a long list are printed.
const PRINTED_ELEMENTS_MAX: usize = 6;

pub(super) fn describe_anomaly(history: &History, what: &str, involved: &[usize]) -> String {
    let mut text = what.to_owned();
    for number in involved {
        let line = transaction(history, *number, &history.transactions[*number]);
        write!(text, "\n    {line}").expect("writing to a string cannot fail");
    }
    text
}

pub(super) fn describe_dependency(dependency: Dependency) -> String {
    match dependency {
        Dependency::WriteWrite(list) => format!("wrote list {list} before"),
        Dependency::WriteRead(list) => format!("wrote what was read of list {list} by"),
        Dependency::ReadWrite(list) => format!("did not see in list {list} what was written by"),
        Dependency::RealTime => "had ended before the start of".to_owned(),
        Dependency::Session => "on the same connection before".to_owned(),
        Dependency::SameTransaction => "before".to_owned(),
        Dependency::Unchanged(list) => format!("wrote list {list}, unchanged in the"),
    }
}

fn transaction(history: &History, number: usize, transaction: &Transaction) -> String {
    let Transaction {
        client,
        connection,
        instance: place,
        began,
        ended,
        outcome,
        isolation,
        fresh,
        operations,
    } = transaction;
    let place = history.instances.get(*place).map_or("?", String::as_str);
    let isolation = match isolation {
        Isolation::ReadCommitted => ", READ COMMITTED",
        Isolation::RepeatableRead => "",
        Isolation::Serializable => ", SERIALIZABLE",
        Isolation::Snapshot => ", snapshot isolation",
    };
    let stale = if *fresh { "" } else { ", may be stale" };
    let mut text = format!(
        "T{number} client {client} connection {connection} on {place}, {} to {} s, {outcome:?}{isolation}{stale}:",
        format_seconds(*began),
        format_seconds(*ended)
    );
    for operation in operations {
        let done = match &operation.action {
            ListAction::Append { list, element } => format!("append({list}, {element})"),
            ListAction::Read { list, elements, locking } => {
                let shown = &elements[elements.len().saturating_sub(PRINTED_ELEMENTS_MAX)..];
                let more = if shown.len() < elements.len() { "… " } else { "" };
                let shown: Vec<String> = shown.iter().map(u32::to_string).collect();
                let how = if *locking { "lock" } else { "read" };
                format!("{how}({list}) = {} [{more}{}]", elements.len(), shown.join(" "))
            }
        };
        write!(text, " {}+{} {done};", format_seconds(operation.began), operation.ended - operation.began)
            .expect("writing to a string cannot fail");
    }
    text
}

fn format_seconds(micros: Micros) -> String {
    format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000)
}
