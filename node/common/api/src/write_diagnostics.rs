//! The responses that describe individual writes: traces and conflicts.

use serde::{Deserialize, Serialize};

use crate::WriterSlotPosition;

/// The trace of one write's commit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriteTrace {
    /// The write's position in the ordered sequence of its writer's transactions.
    pub position: WriterSlotPosition,
    /// When the write was sent to the storage nodes for their votes, in milliseconds since the Unix epoch.
    pub begun: f64,
    /// Number of rows and index entries that the write changes.
    pub rows: usize,
    /// Size of the changed rows and index entries.
    pub bytes: usize,
    /// The storage nodes' votes that arrived before the write was committed or aborted, in order of arrival.
    pub votes: Vec<WriteVote>,
    /// Milliseconds from sending the write to the storage nodes until it was committed or aborted.
    pub decided: f64,
    /// True if the write committed, false if it lost a conflict.
    pub committed: bool,
}

/// A storage node's vote on a traced write.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WriteVote {
    /// The storage node's index.
    pub storage: u8,
    /// Milliseconds from sending the write until this storage node's vote arrived.
    pub after: f64,
    /// Whether the storage node accepted the write and made it durable.
    pub accepted: bool,
}

/// A transaction that was aborted because another instance changed one of its rows first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Conflict {
    /// The conflict's sequence number on its instance, starting at 1.
    pub number: u64,
    /// When the conflict occurred, in milliseconds since the Unix epoch.
    pub at: f64,
    /// The table, as `database.table`.
    pub table: String,
    /// The index in which the transactions met.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<String>,
    /// The key in that index, as far as it can be displayed.
    pub row: String,
    /// What the transactions had in common: `row`, `range`, `reference` or `definition`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cause: String,
    /// The writer slot number of the instance that won the conflict, once it is known. In multi-master mode
    /// this is the instance's ordinal.
    pub winner: Option<u16>,
    /// Whether the transaction was a single statement that is retried automatically. The application sees an
    /// error only if the retry fails too.
    pub again: bool,
}
