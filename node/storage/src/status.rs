//! What a storage node tells people and metrics about itself.

use std::sync::atomic::{AtomicU64, Ordering};

use node_core::ids::{StorageId, Vector};
use node_core::wire::{InstanceInfo, Membership, SeatInfo};

use crate::scrub::ScrubStatus;

/// A storage node's standing at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageStatus {
    pub id: StorageId,
    /// Its standing in the volume; it votes only as a member.
    pub membership: Membership,
    /// How many disks had its number before: grows with each readmission.
    pub generation: u64,
    /// Why it does not vote at present, for a person.
    pub refusing: Option<String>,
    /// Everything up to here was decided and ordered.
    pub ordered: Vector,
    /// Everything up to here is in the rows.
    pub applied: Vector,
    pub seats: Vec<SeatInfo>,
    /// Instances connected here, and those that left a moment ago.
    pub instances: Vec<InstanceInfo>,
    /// Undecided transactions with a record here.
    pub undecided: usize,
    /// Requests waiting for the storage thread.
    pub requests_queued: usize,
    /// Decided items waiting for the rows.
    pub rows_queued: usize,
    /// True while the rows cannot be written for want of room; they are read as they are.
    pub rows_waiting: bool,
    /// True once all nodes run a release that purges deleted rows, and this one has begun to.
    pub purging: bool,
    /// What was committed and the rows do not take, a sentence for each; everything else is there.
    pub set_aside: Vec<String>,
    /// Bytes of the accept log on disk.
    pub log_bytes: u64,
    /// Bytes of bulk records on disk: what large transactions wrote.
    pub record_bytes: u64,
    /// Other storage nodes this one is connected to.
    pub peers_connected: usize,
    pub scrub: ScrubStatus,
    pub counters: Counters,
}

impl StorageStatus {
    /// True if the node votes and is up to its task.
    pub fn ready(&self) -> bool {
        matches!(self.membership, Membership::Member(_)) && self.refusing.is_none()
    }
}

/// Declares what is counted, with what metrics say of it.
macro_rules! counters {
    ($($name:ident: $help:literal,)*) => {
        /// Counted since the start.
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
            /// Each with its name and what metrics say of it.
            pub fn list(&self) -> Vec<(&'static str, &'static str, u64)> {
                vec![$((stringify!($name), $help, self.$name),)*]
            }
        }
    };
}
counters! {
    requests: "Requests of the commit protocol handled",
    votes: "Votes given",
    accepts: "Votes that accepted",
    log_writes: "Durable writes to the accept log",
    log_bytes: "Bytes written to the accept log",
    rows_transactions: "Transactions applied to the rows",
    blocks: "Blocks of rows read",
    fetched: "Transactions fetched from other storage nodes",
    readmissions: "Times the node came back with a new disk",
    copied_bytes: "Bytes of rows copied from other storage nodes by a new disk",
    rows_reopened: "Times the rows were opened again after a full disk",
    scrub_passes: "Passes of the search for damage completed",
    scrub_bytes: "Bytes read again and compared",
    scrub_log_damaged: "Damaged segments of the accept log, replaced",
    scrub_tables_damaged: "Damaged files of rows",
    scrub_ranges: "Ranges of rows compared with other storage nodes",
    scrub_ranges_skipped: "Ranges that too few could compare",
    scrub_ranges_wrong: "Ranges that differed here from the majority",
    scrub_ranges_wrong_elsewhere: "Ranges that differed at another storage node from the majority",
    scrub_ranges_undecided: "Ranges without a majority",
    scrub_rows_repaired: "Rows rewritten from the majority's",
}

pub(crate) fn count(counter: &AtomicU64, by: u64) {
    counter.fetch_add(by, Ordering::Relaxed);
}
