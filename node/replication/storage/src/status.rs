//! The status and metrics that a storage node reports.

use std::sync::atomic::{AtomicU64, Ordering};

use node_core::ids::{StorageId, VersionVector};
use node_core::wire::{InstanceInfo, Membership, WriterSlotInfo};

use crate::scrub::ScrubStatus;

/// A snapshot of a storage node's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageStatus {
    pub id: StorageId,
    /// The node's membership in the volume. Only a member votes.
    pub membership: Membership,
    /// The disk generation, which increases each time this storage node rejoins the volume as a new disk.
    pub generation: u64,
    /// A human-readable reason why the node is currently not voting, if it is not.
    pub refusing: Option<String>,
    /// The position up to which transactions are decided and ordered.
    pub ordered: VersionVector,
    /// The position up to which transactions are applied to the row store.
    pub applied: VersionVector,
    pub writer_slots: Vec<WriterSlotInfo>,
    /// The instances that are connected or have recently disconnected.
    pub instances: Vec<InstanceInfo>,
    /// Number of undecided transactions that this node knows of.
    pub undecided: usize,
    /// Number of requests queued for the driver.
    pub requests_queued: usize,
    /// Number of decided transactions waiting to be applied to the row store.
    pub rows_queued: usize,
    /// True while the row store is unwritable because the disk is full. Reads continue.
    pub rows_waiting: bool,
    /// True once all nodes run a release that purges deleted rows and this node has started purging.
    pub purging: bool,
    /// One message for each committed write that the row store could not store.
    pub quarantined: Vec<String>,
    /// Bytes of the accept log on disk.
    pub log_bytes: u64,
    /// Bytes on disk of the files that hold the changes of large transactions.
    pub bulk_payload_bytes: u64,
    /// Number of other storage nodes that this node is connected to.
    pub peers_connected: usize,
    pub scrub: ScrubStatus,
    pub counters: Counters,
}

impl StorageStatus {
    /// Returns whether the node is a member and is voting.
    pub fn is_ready(&self) -> bool {
        matches!(self.membership, Membership::Member(_)) && self.refusing.is_none()
    }
}

/// Declares the counters with their metric help texts.
macro_rules! counters {
    ($($name:ident: $help:literal,)*) => {
        /// Counters since the process started.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Counters<Number = u64> {
            $(#[doc = $help] pub $name: Number,)*
        }
        impl Counters<AtomicU64> {
            pub(crate) fn now(&self) -> Counters {
                Counters { $($name: self.$name.load(Ordering::Relaxed),)* }
            }
        }
        impl Counters {
            /// Returns each counter's name, help text and value.
            pub fn list(&self) -> Vec<(&'static str, &'static str, u64)> {
                vec![$((stringify!($name), $help, self.$name),)*]
            }
        }
    };
}
counters! {
    requests: "Commit protocol requests that this storage node has handled",
    votes: "Requests to commit a transaction that this storage node has accepted or rejected",
    accepts: "Requests to commit a transaction that this storage node has accepted",
    log_writes: "Writes to the storage node's write-ahead log that were flushed to disk",
    log_bytes: "Bytes written to the storage node's write-ahead log",
    rows_transactions: "Transactions applied to the storage node's table data",
    blocks: "Blocks of rows read by instances",
    fetched: "Transactions fetched from other storage nodes",
    readmissions: "Times this storage node was rebuilt from the other storage nodes after losing its data",
    copied_bytes: "Bytes of rows copied from other storage nodes to rebuild this node",
    rows_reopened: "Times the storage node reopened its data files after the disk was full",
    scrub_passes: "Completed passes of the background integrity check (scrubbing)",
    scrub_bytes: "Bytes verified by the background integrity check",
    scrub_log_damaged: "Damaged write-ahead log files that the background integrity check found and replaced",
    scrub_tables_damaged: "Damaged data files that the background integrity check found",
    scrub_ranges: "Key ranges that the background integrity check compared with other storage nodes",
    scrub_ranges_skipped: "Key ranges that the background integrity check skipped because too few storage nodes could compare them",
    scrub_ranges_wrong: "Key ranges in which this storage node's rows differed from those of most storage nodes",
    scrub_ranges_wrong_elsewhere: "Key ranges in which another storage node's rows differed from those of most storage nodes",
    scrub_ranges_undecided: "Key ranges in which the storage nodes' rows differed and no version had a majority",
    scrub_rows_repaired: "Rows that the background integrity check repaired by copying them from other storage nodes",
}

pub(crate) fn add_to_counter(counter: &AtomicU64, by: u64) {
    counter.fetch_add(by, Ordering::Relaxed);
}
