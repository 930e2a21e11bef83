//! The statement trace from which `playground test` learns what a program did. It contains no row values.

use std::fs::File;
use std::io::Write;
use std::sync::LazyLock;
use std::time::Duration;

use node_sql_types::schema::TableName;
use serde::{Deserialize, Serialize};

/// The environment variable that names an existing file. All instances append to it, one JSON object per line.
pub const TRACE_FILE_VARIABLE: &str = "BOREALIS_TEST_TRACE";

static TRACE_FILE: LazyLock<Option<File>> = LazyLock::new(|| {
    let path = std::env::var_os(TRACE_FILE_VARIABLE)?;
    Some(File::options().append(true).open(path).expect("the test has created its trace file"))
});

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TracedWrite {
    /// The client's statement, without its values.
    pub statement: String,
    /// INSERT, UPDATE or DELETE.
    pub verb: String,
    pub tables: Vec<TableName>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TraceEvent {
    /// A write is about to start.
    Write(TracedWrite),
    ReplicaRead(Vec<TableName>),
    /// `changed` lists the tables of `writes` in which rows have changed.
    Commit {
        writes: Vec<TracedWrite>,
        changed: Vec<TableName>,
    },
    /// A rule fires in a transaction that has begun these writes.
    Fault(Vec<TracedWrite>),
    Error(u16),
    /// The client of a hung statement has closed its connection or cancelled the statement.
    HangAbandoned,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TraceRecord {
    /// Unix time.
    pub time: Duration,
    pub instance: String,
    pub connection: u64,
    pub event: TraceEvent,
}

pub fn is_enabled() -> bool {
    TRACE_FILE.is_some()
}

pub fn append(instance: String, connection: u64, event: TraceEvent) {
    let Some(mut file) = TRACE_FILE.as_ref() else { return };
    let record = TraceRecord { time: super::unix_time(), instance, connection, event };
    let line = serde_json::to_string(&record).expect("a record serializes to JSON") + "\n";
    file.write_all(line.as_bytes()).expect("an incomplete trace would falsify the test");
}
