//! Where a clone has branched from its source's log.
//!
//! A clone has the rows of its source's log up to the head that it has copied, and those of the copied outbox. The
//! source logs these entries later, among others that the clone lacks, so a position alone is not enough.

use node_binlog::{GtidSet, SourceId};
use node_sql_types::error::SqlResult;
use node_store_api::log_rows::{Index, corrupt_row};
use node_store_api::outbox::Entry;
use node_store_api::row_store::{LockWait, ReadMode, StoreTxn};
use node_tables::catalog_rows::{decode, encode, scan_all};
use serde::{Deserialize, Serialize};

use super::{BinaryLog, Head};

/// What the first events of a transaction say about it. Transactions with equal fingerprints come from one session,
/// so a clone has the earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionFingerprint {
    pub micros: u64,
    pub connection: u32,
    pub size: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CloneOrigin {
    /// The volume that this row describes. A copy of the row on another volume does not count.
    clone: SourceId,
    pub source: SourceId,
    pub file: u32,
    pub position: u64,
    /// The transactions after the position that the clone has.
    pub included: Vec<TransactionFingerprint>,
    /// The source's own GTIDs up to the position, or `None` if its transactions were anonymous.
    #[serde(default)]
    pub gtids: Option<GtidSet>,
}

/// Returns the origin of this volume, or of one from which it was copied.
pub(crate) fn read_origin(txn: &mut dyn StoreTxn) -> SqlResult<Option<CloneOrigin>> {
    txn.get(&Index::Origin.key(&[]), ReadMode::Snapshot)?.as_deref().map(decode).transpose()
}

/// Returns the transactions in the outbox.
pub(crate) fn read_unsequenced(txn: &mut dyn StoreTxn) -> SqlResult<Vec<TransactionFingerprint>> {
    let mut all = Vec::new();
    for row in scan_all(txn, &Index::Outbox.range(&[], u64::MAX), ReadMode::Snapshot)? {
        let header = Entry::decode(row).map_err(corrupt_row)?.record.header;
        let (micros, connection) = (header.origin.micros, header.origin.connection);
        all.push(TransactionFingerprint { micros, connection, size: header.size });
    }
    Ok(all)
}

impl BinaryLog {
    /// Returns `None` unless this volume was copied from one with an open log, and has started its own history.
    pub fn origin(&self, txn: &mut dyn StoreTxn) -> SqlResult<Option<CloneOrigin>> {
        Ok(read_origin(txn)?.filter(|origin| origin.clone == self.settings.source))
    }

    /// Lets the readers of a clone's source continue here by GTIDs. A new history otherwise refuses them, because it
    /// starts with a purged GTID of its own. The source's GTIDs must be recorded as applied instead.
    pub fn continue_history_of_origin(&self, txn: &mut dyn StoreTxn, wait: LockWait) -> SqlResult<()> {
        let is_unused = |head: &Head| {
            let file = &head.current;
            head.is_open
                && (file.source, file.number) == (self.settings.source, head.first_file)
                && (file.first_gtid, file.transactions) == (2, 0)
        };
        let Some(mut head) = Head::lock_latest(txn, wait)?.filter(is_unused) else { return Ok(()) };
        // The first events of a file depend on its first GTID, so the file gets another name.
        head.first_file += 1;
        (head.current.number, head.current.first_gtid) = (head.first_file, 1);
        head.write(txn)
    }

    /// Call this with the locked head, before it or the outbox changes.
    pub(crate) fn record_origin(&self, txn: &mut dyn StoreTxn, head: &Head) -> SqlResult<()> {
        let (clone, file) = (self.settings.source, &head.current);
        if !head.is_open || file.source == clone || self.origin(txn)?.is_some() {
            return Ok(());
        }
        let origin = CloneOrigin {
            clone,
            source: file.source,
            file: file.number,
            position: file.end_of_transactions(),
            included: read_unsequenced(txn)?,
            gtids: file.has_gtids.then(|| head.own_gtids(file.source)),
        };
        Ok(txn.put(Index::Origin.key(&[]), encode(0, &origin)?)?)
    }
}
