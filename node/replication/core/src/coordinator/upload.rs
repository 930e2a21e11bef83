//! Uploads bulk payloads to the storage nodes in fragments, ahead of the transactions that reference them.
//!
//! Each node acknowledges how many bytes it has ([`Reply::Held`]). At most [`WINDOW_FRAGMENTS`]
//! unacknowledged fragments are in flight to a node across all payloads, and the payload with the least
//! progress goes first. Uploads therefore never fill a connection, and they resume where they stopped when a
//! node reconnects.
//!
//! [`Reply::Held`]: crate::wire::Reply::Held

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::{Coordinator, CoordinatorAction, Millis, NodeSet, RESEND_MS, iter_nodes};
use crate::ids::{BulkPayloadId, Incarnation, StorageId, TxnId, TxnOutcome, VersionVector};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::membership::NODES_MAX;
use crate::txn::{BulkPayload, BulkPayloadRef, Txn, Write};
use crate::wire::Request;

pub const FRAGMENT_BYTES: usize = 128 << 10;
/// Maximum number of unacknowledged fragments per node.
const WINDOW_FRAGMENTS: u64 = 8;

/// Progress of one payload's upload to one node.
#[derive(Clone, Copy, Default)]
struct NodeUploadProgress {
    acked: u64,
    sent: u64,
    /// Whether the node has been asked how many bytes it has stored and has not answered yet. No fragments
    /// are sent until it does.
    probing: bool,
    /// Whether the node refused the payload. Its acknowledgements then refer to fragments sent earlier, and
    /// are ignored until it is asked for its stored length again.
    refused: bool,
    /// Time of the last message to or from the node.
    at: Millis,
}

impl NodeUploadProgress {
    /// Returns the upload state of a node that has just been asked how many bytes it has stored.
    fn probing(now: Millis) -> NodeUploadProgress {
        NodeUploadProgress { probing: true, at: now, ..NodeUploadProgress::default() }
    }
}

struct PayloadUpload {
    bytes: Bytes,
    /// The ticket, dependencies, payload reference and writes of the transaction, until it is proposed.
    proposal: Option<(u64, VersionVector, Arc<BulkPayloadRef>, Vec<Write>)>,
    /// The transaction id, once proposed.
    txn: Option<TxnId>,
    outcome: Option<TxnOutcome>,
    nodes: [NodeUploadProgress; NODES_MAX],
    /// The most bytes that each node has ever acknowledged. An acknowledgement counts as progress only if it
    /// exceeds this.
    max_acked: [u64; NODES_MAX],
}

impl PayloadUpload {
    fn total(&self) -> u64 {
        self.bytes.len() as u64
    }
    /// Returns the nodes that have the complete payload.
    fn complete_nodes(&self) -> NodeSet {
        let mut complete = NodeSet::default();
        for (node, progress) in (0..).map(StorageId).zip(&self.nodes) {
            if progress.acked >= self.total() {
                complete.add(node);
            }
        }
        complete
    }
}

/// An instance's in-progress bulk payload uploads.
pub(super) struct PayloadUploads {
    next: BulkPayloadId,
    fragment_bytes: usize,
    payloads: BTreeMap<BulkPayloadId, PayloadUpload>,
}

impl PayloadUploads {
    pub(super) fn new(incarnation: Incarnation, fragment_bytes: usize) -> PayloadUploads {
        PayloadUploads {
            next: BulkPayloadId { incarnation, number: 1 },
            fragment_bytes,
            payloads: BTreeMap::new(),
        }
    }
    /// Returns the number of transactions that wait for their upload before being proposed.
    pub(super) fn unproposed_count(&self) -> usize {
        self.payloads.values().filter(|upload| upload.proposal.is_some()).count()
    }
    /// Describes each upload's progress for the log.
    pub(super) fn describe(&self) -> Vec<String> {
        let one = |(record, upload): (&BulkPayloadId, &PayloadUpload)| {
            let acked = upload.nodes.map(|node| node.acked * 100 / upload.total().max(1));
            format!("payload {} ({} MiB): {acked:?} % per node", record.number, upload.total() >> 20)
        };
        self.payloads.iter().map(one).collect()
    }
    pub(super) fn begin(&mut self, ticket: u64, deps: VersionVector, record: BulkPayload) {
        let BulkPayload { bytes, ranges, writes } = record;
        let bulk = BulkPayloadRef { record: self.next, bytes: bytes.len() as u64, ranges };
        let proposal = Some((ticket, deps, Arc::new(bulk), writes));
        let (nodes, max_acked) = Default::default();
        let upload = PayloadUpload { bytes, proposal, txn: None, outcome: None, nodes, max_acked };
        self.payloads.insert(self.next, upload);
        self.next.number += 1;
    }
    /// Cancels the upload for `ticket` if its transaction has not been proposed yet. Returns whether it was
    /// cancelled.
    pub(super) fn abandon(&mut self, ticket: u64, out: &mut Vec<CoordinatorAction>) -> bool {
        let waits = |upload: &PayloadUpload| upload.proposal.as_ref().is_some_and(|(of, ..)| *of == ticket);
        let found = self.payloads.iter().find(|(_, upload)| waits(upload)).map(|(record, _)| *record);
        found.into_iter().for_each(|record| self.discard(record, out));
        found.is_some()
    }
    /// Records the transaction's outcome if it has an upload.
    pub(super) fn on_decided(&mut self, txn: TxnId, outcome: TxnOutcome) {
        if let Some(upload) = self.payloads.values_mut().find(|upload| upload.txn == Some(txn)) {
            upload.outcome = Some(outcome);
        }
    }
    fn discard(&mut self, record: BulkPayloadId, out: &mut Vec<CoordinatorAction>) {
        self.payloads.remove(&record);
        out.push(CoordinatorAction::Broadcast(Request::Forget(record)));
    }
    /// Asks a node how many bytes of each payload it has.
    pub(super) fn probe_node(&mut self, node: StorageId, now: Millis, out: &mut Vec<CoordinatorAction>) {
        for (record, upload) in &mut self.payloads {
            upload.nodes[usize::from(node.0)] = NodeUploadProgress::probing(now);
            out.push(CoordinatorAction::Send(node, probe_request(*record, upload.total())));
        }
    }
    /// Resets the node's progress, because fragments in flight to it are lost.
    pub(super) fn node_down(&mut self, node: StorageId) {
        for upload in self.payloads.values_mut() {
            upload.nodes[usize::from(node.0)] = NodeUploadProgress::default();
        }
    }
    /// Handles a node that cannot vote because it lacks a large transaction's payload. If the node had
    /// acknowledged the whole payload, it is asked again how much it has.
    pub(super) fn on_payload_missing(
        &mut self,
        node: StorageId,
        record: BulkPayloadId,
        now: Millis,
        out: &mut Vec<CoordinatorAction>,
    ) {
        let Some(upload) = self.payloads.get_mut(&record) else { return };
        let total = upload.total();
        let progress = &mut upload.nodes[usize::from(node.0)];
        if progress.acked >= total {
            *progress = NodeUploadProgress::probing(now);
            out.push(CoordinatorAction::Send(node, probe_request(record, total)));
        }
    }
    /// Pauses the upload to a node that refuses the payload. The node is probed again later.
    pub(super) fn on_refused(&mut self, node: StorageId, record: BulkPayloadId, now: Millis) {
        if let Some(upload) = self.payloads.get_mut(&record) {
            upload.nodes[usize::from(node.0)] =
                NodeUploadProgress { refused: true, at: now, ..NodeUploadProgress::default() };
        }
    }
    /// Sends payload fragments to the node until its limit of unacknowledged fragments is reached.
    fn send_fragments_up_to_window(
        &mut self,
        node: StorageId,
        now: Millis,
        out: &mut Vec<CoordinatorAction>,
    ) {
        let (index, fragment_bytes) = (usize::from(node.0), self.fragment_bytes as u64);
        let in_flight =
            |upload: &PayloadUpload| upload.nodes[index].sent.saturating_sub(upload.nodes[index].acked);
        let mut window_left =
            (WINDOW_FRAGMENTS * fragment_bytes).saturating_sub(self.payloads.values().map(in_flight).sum());
        while window_left >= fragment_bytes {
            let unsent = |upload: &PayloadUpload| {
                let NodeUploadProgress { probing, refused, sent, .. } = upload.nodes[index];
                !probing && !refused && sent < upload.total()
            };
            let next = self.payloads.iter_mut().filter(|(_, upload)| unsent(upload));
            let next = next.min_by_key(|(_, upload)| upload.nodes[index].sent);
            let Some((record, upload)) = next else { return };
            let total = upload.total();
            let from = upload.nodes[index].sent;
            let to = (from + fragment_bytes).min(total);
            let bytes = upload.bytes.slice(from as usize..to as usize);
            out.push(CoordinatorAction::Send(node, Request::Piece { record: *record, total, from, bytes }));
            (upload.nodes[index].sent, upload.nodes[index].at) = (to, now);
            window_left -= to - from;
        }
    }
}

/// Returns an empty fragment, which asks a node how many bytes of the payload it has.
fn probe_request(record: BulkPayloadId, total: u64) -> Request {
    Request::Piece { record, total, from: 0, bytes: Bytes::new() }
}

impl Coordinator {
    /// Handles a node's acknowledgement that it has the payload's first `upto` bytes.
    pub(super) fn on_upload_acked(&mut self, node: StorageId, record: BulkPayloadId, upto: u64) {
        let now = self.now;
        let Some(upload) = self.uploads.payloads.get_mut(&record) else { return };
        let total = upload.total();
        let progress = &mut upload.nodes[usize::from(node.0)];
        if progress.refused {
            return;
        }
        progress.at = now;
        let before = progress.acked;
        if std::mem::take(&mut progress.probing) {
            (progress.acked, progress.sent) = (upto, upto);
        } else {
            progress.acked = progress.acked.max(upto);
            progress.sent = progress.sent.max(upto);
        }
        let complete = before < total && progress.acked >= total;
        let max_acked = &mut upload.max_acked[usize::from(node.0)];
        if upto > std::mem::replace(max_acked, upto.max(*max_acked))
            && let Some((ticket, ..)) = &upload.proposal
        {
            self.out.push(CoordinatorAction::UploadProgress(*ticket));
        }
        // Resend the proposal, because the node could not vote without the payload.
        let open = upload.txn.filter(|_| complete).and_then(|txn| self.open.get(&txn));
        self.out.extend(
            open.and_then(|open| open.request()).map(|request| CoordinatorAction::Send(node, request)),
        );
        self.poll_uploads();
    }

    /// Sends more fragments, proposes transactions whose payload is on enough nodes, and drops finished
    /// uploads.
    pub(super) fn poll_uploads(&mut self) {
        let (now, up) = (self.now, self.up);
        let payloads: Vec<BulkPayloadId> = self.uploads.payloads.keys().copied().collect();
        for record in payloads {
            self.probe_stalled_nodes(record);
            let upload = &self.uploads.payloads[&record];
            let complete = upload.complete_nodes();
            let missing = up.difference(complete).len();
            let enough =
                complete.len() >= self.quorum.fast() || missing == 0 && complete.len() >= self.quorum.write();
            if upload.proposal.is_some() && (enough || self.closure.is_none()) {
                self.propose_uploaded(record);
            } else if upload.outcome == Some(TxnOutcome::Abort) {
                self.uploads.discard(record, &mut self.out);
            } else if upload.outcome == Some(TxnOutcome::Commit) && missing == 0 {
                // The upload can end now: nodes that are disconnected will fetch the payload from their
                // peers.
                self.uploads.payloads.remove(&record);
            }
        }
        iter_nodes(up).for_each(|node| self.uploads.send_fragments_up_to_window(node, now, &mut self.out));
    }

    fn propose_uploaded(&mut self, record: BulkPayloadId) {
        let upload = self.uploads.payloads.get_mut(&record);
        let Some((ticket, deps, bulk, writes)) = upload.and_then(|upload| upload.proposal.take()) else {
            return;
        };
        let txn = Txn { id: TxnId::default(), deps, writes, checks: Vec::new(), bulk: Some(bulk) };
        let proposed = self.propose_now(ticket, txn);
        match (proposed, self.uploads.payloads.get_mut(&record)) {
            (Some(txn), Some(upload)) => upload.txn = Some(txn),
            (_, _) => self.uploads.discard(record, &mut self.out),
        }
    }

    /// Asks unresponsive nodes how much of the payload they have, because a message may have been lost, or a
    /// node that refused the payload may now accept it.
    fn probe_stalled_nodes(&mut self, record: BulkPayloadId) {
        let now = self.now;
        let Some(upload) = self.uploads.payloads.get_mut(&record) else { return };
        let total = upload.total();
        for node in iter_nodes(self.up) {
            let progress = &mut upload.nodes[usize::from(node.0)];
            let waits = progress.probing || progress.refused || progress.sent > progress.acked;
            if waits && now.saturating_sub(progress.at) >= 2 * RESEND_MS {
                if is_injected(InjectedBug::PayloadResentFromStart) {
                    *progress = NodeUploadProgress { at: now, ..NodeUploadProgress::default() };
                    continue;
                }
                (progress.probing, progress.refused, progress.at) = (true, false, now);
                self.out.push(CoordinatorAction::Send(node, probe_request(record, total)));
            }
        }
    }
}
