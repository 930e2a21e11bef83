//! Connects the production engine to the simulated instance's state machine.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use node_core::ids::{TxnId, VersionVector};
use node_core::instance::{ReplyHandleTypes, SessionRequest};
use node_core::txn::{BulkPayload, Write, estimated_encoded_size};
use node_core::wire::{BlockRequest, RowBlock};
use node_engine::{CommitError, Proposal, Volume};
use node_locks::Oneshot;
use node_store_api::row_store::StoreError;

use super::threads::with_host;
use super::workload::invalid_key;

/// Reads return this much less than the engine requests, so that the small tables have several blocks.
const BLOCK_SIZE_DIVISOR: u32 = 32;

pub(super) struct SimReplyHandles;

impl ReplyHandleTypes for SimReplyHandles {
    type Commit = Arc<Oneshot<Result<TxnId, CommitError>>>;
    type ReadIndex = Arc<Oneshot<Result<VersionVector, String>>>;
    type BlockRead = Arc<Oneshot<Result<Vec<RowBlock>, String>>>;
    /// Whether the instance steps down permanently.
    type StepDown = bool;
}

pub(super) struct SimVolume {
    /// The client session that uses this handle, or `None` for the instance's own transactions.
    pub(super) session: Option<usize>,
}

fn call<T>(build: impl FnOnce(Arc<Oneshot<T>>) -> SessionRequest<SimReplyHandles>) -> T {
    let response = Arc::new(Oneshot::default());
    let request = build(response.clone());
    with_host(|instance, context| instance.queue_request(request, context));
    response.recv()
}

impl Volume for SimVolume {
    fn read_blocks(&self, mut request: BlockRequest) -> Result<Vec<RowBlock>, StoreError> {
        request.bytes_max /= BLOCK_SIZE_DIVISOR;
        request.more.iter_mut().for_each(|range| range.bytes_max /= BLOCK_SIZE_DIVISOR);
        with_host(|_, context| context.oracle.counts.fetches += 1);
        call(|response| SessionRequest::BlockRead(request, response))
            .map_err(|reason| StoreError::Unavailable { reason })
    }

    fn commit(&self, mut proposal: Proposal) -> Result<TxnId, CommitError> {
        let session = self.session;
        let proposal = with_host(move |instance, context| {
            let (oracle, bulk_bytes) = (&context.oracle, context.oracle.workload.bulk_bytes);
            oracle.check_proposed_bases(&proposal);
            if let Some(txn) = session.and_then(|session| instance.sessions[session].txn.as_ref()) {
                txn.absent_rows.iter().for_each(|key| oracle.check_no_phantom(key, &proposal.deps));
                if txn.writes_invalid_key {
                    let key = invalid_key(bulk_bytes.is_some());
                    proposal.writes.push(Write { key, base: None, value: Some(Bytes::new()) });
                    proposal.writes.sort_by(|a, b| a.key.cmp(&b.key));
                }
            }
            if bulk_bytes
                .is_some_and(|(min, _)| estimated_encoded_size(&proposal.writes, &proposal.checks) > min)
            {
                proposal.bulk = Some(BulkPayload::new(&proposal.writes, &proposal.checks));
                (proposal.writes, proposal.checks) = (Vec::new(), Vec::new());
            }
            proposal
        });
        let result = call(|response| SessionRequest::Commit(proposal, response));
        if matches!(result, Err(CommitError::Conflict(_))) {
            with_host(|_, context| context.oracle.counts.rejected += 1);
        }
        result
    }

    fn count_merged_commits(&self, count: usize, _latency: std::time::Duration) {
        with_host(move |_, context| context.oracle.counts.merged += count as u64);
    }

    fn read_index(&self, killed: &AtomicBool) -> Result<(), StoreError> {
        if with_host(|instance, context| instance.has_read_lease(context)) {
            Ok(())
        } else {
            self.barrier(killed)
        }
    }

    fn barrier(&self, _killed: &AtomicBool) -> Result<(), StoreError> {
        call(SessionRequest::ReadIndex).map(drop).map_err(|reason| StoreError::Unavailable { reason })
    }

    fn is_lease_valid(&self) -> bool {
        with_host(|instance, context| instance.is_lease_valid(context))
    }
}
