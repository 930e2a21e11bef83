//! The binary log, stored as rows of the volume (`docs/rfcs/0024-binary-log.md`).
//!
//! A commit includes its events as an *outbox* entry. *Sequencing* then moves the entries into the pages of a file,
//! which gives them their positions. Every step is an ordinary transaction that rewrites the *head* row, so any
//! writer may run it, and only one of two concurrent steps commits.
//!
//! `node-binlog` has the format of the events, and the engine writes the entries of [`node_store_api::outbox`].
#![allow(missing_docs, reason = "items are documented where their names are not enough")]

mod activation;
mod ancestors;
mod catch_up;
mod head;
mod lineage;
mod origin;
mod progress;
mod reader;
mod recent_commits;
mod retention;
mod sequencer;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use node_binlog::{GtidSet, LogFile, SourceId};
use node_locks::runtime;
use node_sql_types::error::SqlResult;
use node_store_api::log_rows::Index;
use node_store_api::row_store::{Key, RowStore, StoreTxn, TxnOptions};
use sha2::{Digest, Sha256};

pub use activation::{LogSwitch, is_logging};
pub use head::Head;
pub use lineage::{Arrival, Lineage, Provenance};
pub use origin::{CloneOrigin, TransactionFingerprint};
pub use progress::{Progress, add_unlogged_gtids};
pub use reader::LogReader;
pub use recent_commits::CommitMark;
pub use retention::PurgeLimit;

const LOCK_WAIT: Duration = Duration::from_secs(1);
const ATTEMPTS_MAX: u32 = 50;

/// Returns the key that stands for all child rows with one value of a foreign key. `children` is the common prefix
/// of their index entries.
pub fn reference_key(children: &[u8]) -> Key {
    [&Index::References.key(&[])[..], &Sha256::digest(children)[..16]].concat().into()
}

/// Returns a server ID that other servers are unlikely to have. It fits a signed 32-bit integer.
pub fn default_server_id(source: SourceId) -> u32 {
    let folded =
        source.0.to_be_bytes().as_chunks().0.iter().fold(0, |all, word| all ^ u32::from_be_bytes(*word));
    1 << 30 | folded >> 2
}

/// An instance's settings for new files.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogSettings {
    pub source: SourceId,
    pub server_id: u32,
    pub server_version: u32,
    pub file_bytes_max: u64,
    /// The current Unix time.
    pub now: u32,
}

#[derive(Debug, Default)]
pub struct LogMetrics {
    pub bytes: AtomicU64,
    pub readers: AtomicU64,
    pub sent_bytes: AtomicU64,
}

/// Access to the log for one task.
pub struct BinaryLog {
    pub store: Arc<dyn RowStore>,
    pub settings: LogSettings,
    pub killed: Arc<AtomicBool>,
}

/// The values of `gtid_executed` and `gtid_purged`. While GTIDs are off, they have only those of other servers.
#[derive(Default)]
pub struct GtidState {
    pub executed: GtidSet,
    pub purged: GtidSet,
}

/// The extent of an open log.
#[derive(Default)]
pub struct LogStatus {
    pub current: LogFile,
    pub gtids: GtidState,
}

impl BinaryLog {
    fn begin(&self) -> Box<dyn StoreTxn> {
        self.store.begin(TxnOptions {
            lock_wait: LOCK_WAIT,
            killed: self.killed.clone(),
            ..TxnOptions::default()
        })
    }

    /// Runs a transaction, and retries it after a conflict.
    fn transaction<T>(&self, mut body: impl FnMut(&mut dyn StoreTxn) -> SqlResult<T>) -> SqlResult<T> {
        let mut attempt = 0;
        loop {
            let mut txn = self.begin();
            let result = body(&mut *txn).and_then(|value| {
                if txn.has_writes() {
                    txn.commit()?;
                }
                Ok(value)
            });
            match result {
                Err(error) if error.is_conflict() && attempt < ATTEMPTS_MAX => attempt += 1,
                result => return result,
            }
            runtime::park_timeout(Duration::from_micros(runtime::random_u64() % 2_000) * attempt);
        }
    }

    /// Waits until this instance has applied everything that a client may have read elsewhere.
    pub fn catch_up(&self) -> SqlResult<()> {
        self.store.wait_for_acknowledged_commits(&self.killed)?;
        Ok(self.store.wait_for_other_writers(&self.killed)?)
    }

    /// Returns the head if the log is open.
    pub fn head(&self) -> SqlResult<Option<Head>> {
        self.transaction(|txn| Head::read_open(txn, self.settings.source))
    }

    pub fn status(&self) -> SqlResult<Option<LogStatus>> {
        self.transaction(|txn| {
            let Some(head) = Head::read_open(txn, self.settings.source)? else { return Ok(None) };
            let (mut executed, mut purged) = (Progress::read(txn)?.gtids, head.unlogged_gtids.clone());
            if head.current.has_gtids {
                executed = executed.union(&head.own_gtids(self.settings.source));
                let first = head.file(txn, head.first_file)?.unwrap_or_default();
                purged = purged.union(&first.previous_gtids());
            }
            let gtids = GtidState { purged: purged.intersection(&executed), executed };
            Ok(Some(LogStatus { current: head.current, gtids }))
        })
    }

    /// Returns the GTIDs of other servers that this instance has applied.
    pub fn replicated_gtids(&self) -> SqlResult<GtidSet> {
        self.transaction(|txn| Ok(Progress::read(txn)?.gtids))
    }

    /// Returns the GTIDs that a source need not send: `applied`, and those that this volume has assigned under any of its
    /// identities, even if the log is now off.
    pub fn contained_gtids(&self, applied: &GtidSet) -> SqlResult<GtidSet> {
        let own = self.transaction(|txn| Ok(Head::read(txn)?.own_gtids(self.settings.source)))?;
        Ok(applied.union(&own).union(&self.lineage()?.inherited_gtids(applied)))
    }

    /// Returns the retained files, oldest first. There are none if the log is not open.
    pub fn files(&self) -> SqlResult<Vec<LogFile>> {
        self.transaction(|txn| {
            Head::read_open(txn, self.settings.source)?.map_or(Ok(Vec::new()), |head| head.files(txn))
        })
    }
}
