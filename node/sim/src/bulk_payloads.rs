//! Simulates how a storage node stores bulk payloads: the writes of large transactions, which are uploaded in
//! fragments before the commit. `node-storage` keeps them in files.
//!
//! Only complete payloads survive a crash.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use node_core::ids::{BulkPayloadId, VersionVector};
use node_core::storable;
use node_core::txn::SharedTxn;
use node_core::wire::{ChangeFeedItem, Wire, WireReader};

struct SimBulkPayload {
    total: u64,
    bytes: Vec<u8>,
}

impl SimBulkPayload {
    fn is_complete(&self) -> bool {
        self.bytes.len() as u64 == self.total
    }
}

#[derive(Default)]
pub(crate) struct SimBulkPayloadStore(BTreeMap<BulkPayloadId, SimBulkPayload>);

impl SimBulkPayloadStore {
    /// Appends a fragment to a large transaction's data if it starts where the stored bytes end. Returns how
    /// many bytes are now stored.
    pub(crate) fn append_fragment(
        &mut self,
        record: BulkPayloadId,
        total: u64,
        from: u64,
        bytes: &Bytes,
    ) -> u64 {
        let entry = self.0.entry(record).or_insert(SimBulkPayload { total, bytes: Vec::new() });
        let have = entry.bytes.len() as u64;
        if from <= have && from + bytes.len() as u64 > have {
            entry.bytes.extend_from_slice(&bytes[(have - from) as usize..]);
        }
        entry.bytes.len() as u64
    }
    pub(crate) fn stored_bytes(&self, record: BulkPayloadId) -> u64 {
        self.0.get(&record).map_or(0, |record| record.bytes.len() as u64)
    }
    /// Returns whether the row store can hold every write of this large transaction.
    pub(crate) fn is_storable(&self, record: BulkPayloadId) -> bool {
        self.0.get(&record).is_none_or(|record| {
            let writes = Vec::get(&mut WireReader::new(Bytes::copy_from_slice(&record.bytes)));
            storable::are_storable(&writes.expect("the payload is the one that was sent"))
        })
    }
    pub(crate) fn remove(&mut self, record: BulkPayloadId) {
        self.0.remove(&record);
    }
    pub(crate) fn crash(&mut self) {
        self.0.retain(|_, record| record.is_complete());
    }
    /// Returns the transaction with its writes attached if it is a large one, whose writes are stored
    /// separately. Other transactions are returned unchanged. Returns `None` if the writes are missing.
    pub(crate) fn with_payload(&self, txn: &SharedTxn) -> Option<SharedTxn> {
        let Some(bulk) = txn.bulk.as_ref().filter(|_| txn.writes.is_empty()) else {
            return Some(txn.clone());
        };
        let record = self.0.get(&bulk.record).filter(|record| record.is_complete())?;
        let complete = txn
            .with_payload(Bytes::copy_from_slice(&record.bytes))
            .expect("the payload is the one that was sent");
        Some(Arc::new(complete))
    }
    /// Attaches the separately stored writes to each large transaction in `items`, so that it can be applied
    /// to the row store.
    pub(crate) fn attach_payloads(
        &self,
        items: Vec<ChangeFeedItem>,
        applied: &VersionVector,
    ) -> Vec<ChangeFeedItem> {
        let fill =
            |item| match item {
                ChangeFeedItem::Commit(txn) if !applied.sees(txn.id) => {
                    let complete = self.with_payload(&txn);
                    ChangeFeedItem::Commit(complete.unwrap_or_else(|| {
                        panic!("a node has ordered {} but lacks its bulk payload", txn.id)
                    }))
                }
                item => item,
            };
        items.into_iter().map(fill).collect()
    }
    /// Returns the total length and one fragment of a large transaction's data, if all of that data is
    /// stored.
    pub(crate) fn read_fragment(
        &self,
        record: BulkPayloadId,
        from: u64,
        bytes_max: usize,
    ) -> Option<(u64, Bytes)> {
        let record = self.0.get(&record).filter(|record| record.is_complete())?;
        let rest = record.bytes.get(from as usize..)?;
        Some((record.total, Bytes::copy_from_slice(&rest[..rest.len().min(bytes_max)])))
    }
}
