//! Reads the instances' statement trace, and groups its commits into kinds of transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use node_fault_rules::trace::{TraceEvent, TraceRecord, TracedWrite};
use node_sql_types::schema::TableName;

const WRITES_NAMED_MAX: usize = 4;

/// Transactions are of the same kind if they have the same write statements, in any order and number.
pub(super) type TransactionKind = BTreeSet<TracedWrite>;

pub(super) fn kind_of(writes: &[TracedWrite]) -> TransactionKind {
    writes.iter().cloned().collect()
}

/// Returns a name such as `UPDATE products; INSERT orders`.
pub(super) fn describe(writes: &[TracedWrite]) -> String {
    let describe = |write: &TracedWrite| {
        let tables: Vec<&str> = write.tables.iter().map(|name| name.table.as_str()).collect();
        format!("{} {}", write.verb, tables.join(", "))
    };
    let mut names: Vec<String> = writes.iter().map(describe).collect();
    if names.len() > WRITES_NAMED_MAX + 1 {
        let omitted = WRITES_NAMED_MAX - 1..names.len() - 1;
        names.splice(omitted.clone(), [format!("{} more writes", omitted.len())]);
    }
    names.join("; ")
}

#[derive(Default)]
pub(super) struct Trace(pub(super) Vec<TraceRecord>);

#[derive(Clone, Copy)]
pub(super) struct Commit<'a> {
    /// The position in the trace.
    pub(super) index: usize,
    pub(super) record: &'a TraceRecord,
    pub(super) writes: &'a [TracedWrite],
    pub(super) changed: &'a [TableName],
}

impl Trace {
    pub(super) fn commits(&self) -> impl Iterator<Item = Commit<'_>> {
        self.0.iter().enumerate().filter_map(|(index, record)| match &record.event {
            TraceEvent::Commit { writes, changed } if !writes.is_empty() => {
                Some(Commit { index, record, writes, changed })
            }
            _ => None,
        })
    }

    pub(super) fn commit_counts(&self) -> BTreeMap<TransactionKind, usize> {
        let mut counts = BTreeMap::new();
        self.commits().for_each(|commit| *counts.entry(kind_of(commit.writes)).or_default() += 1);
        counts
    }

    /// Returns the record of the fault, and the writes that its transaction had begun.
    pub(super) fn fault(&self) -> Option<(&TraceRecord, &[TracedWrite])> {
        self.0.iter().find_map(|record| match &record.event {
            TraceEvent::Fault(writes) => Some((record, writes.as_slice())),
            _ => None,
        })
    }

    pub(super) fn commits_after_fault(&self) -> impl Iterator<Item = Commit<'_>> {
        let fault = self.fault();
        self.commits().filter(move |commit| fault.is_some_and(|(fault, _)| commit.record.time > fault.time))
    }

    /// Returns each read on a replica of a table that the program had changed, with the last such commit.
    pub(super) fn replica_reads(&self) -> impl Iterator<Item = (&TraceRecord, Commit<'_>)> {
        let (mut commits, mut last) = (self.commits().peekable(), BTreeMap::new());
        self.0.iter().enumerate().filter_map(move |(index, record)| {
            if let Some(commit) = commits.next_if(|commit| commit.index == index) {
                last.extend(commit.changed.iter().map(|table| (table, commit)));
            }
            let TraceEvent::ReplicaRead(tables) = &record.event else { return None };
            Some((
                record,
                *tables.iter().filter_map(|table| last.get(table)).max_by_key(|commit| commit.index)?,
            ))
        })
    }
}

pub(super) struct TraceReader {
    file: BufReader<File>,
    /// The start of a line that an instance is still writing.
    line: Vec<u8>,
    pub(super) trace: Trace,
}

impl TraceReader {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { file: BufReader::new(File::open(path)?), line: Vec::new(), trace: Trace::default() })
    }

    pub(super) fn read_new(&mut self) -> io::Result<&[TraceRecord]> {
        let known = self.trace.0.len();
        while self.file.read_until(b'\n', &mut self.line)? > 0 && self.line.ends_with(b"\n") {
            self.trace.0.push(serde_json::from_slice(&std::mem::take(&mut self.line))?);
        }
        Ok(&self.trace.0[known..])
    }
}
