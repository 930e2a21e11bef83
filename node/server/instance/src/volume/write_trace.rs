//! Traces the storage nodes' votes and the commit decision of individual writes on request, and records when
//! replicated transactions were applied. With no request pending, tracing costs one flag check per commit.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use node_core::ids::{StorageId, StreamPosition, TxnId, WriterSlot};
use node_core::txn::Txn;
use node_core::wire::ChangeFeedItem;
use tokio::sync::oneshot;

/// A new trace may replace a running one whose write has neither committed nor aborted within this time.
const TRACE_TIMEOUT: Duration = Duration::from_secs(30);
/// How many timestamps of recently applied transactions are kept.
const APPLY_TIMES_MAX: usize = 1024;

/// The votes and decision of one traced write.
#[derive(Clone, Debug)]
pub struct WriteTrace {
    pub txn: TxnId,
    /// When the write was proposed.
    pub begun: SystemTime,
    pub rows: usize,
    pub bytes: usize,
    /// For each vote on the write: the storage node, the latency, and whether the node accepted the write.
    pub votes: Vec<(StorageId, Duration, bool)>,
    /// Time from the proposal to the decision.
    pub decided_after: Duration,
    pub committed: bool,
}

/// The subscribers waiting for a write trace, and the times at which recent transactions were applied. Shared
/// with the volume thread.
#[derive(Debug, Default)]
pub(super) struct WriteTraceRegistry {
    requested: AtomicBool,
    waiting: Mutex<Vec<oneshot::Sender<WriteTrace>>>,
    apply_times: Mutex<VecDeque<(SystemTime, WriterSlot, StreamPosition)>>,
}

impl WriteTraceRegistry {
    /// Returns a receiver for the trace of this instance's next write.
    pub(super) fn subscribe(&self) -> oneshot::Receiver<WriteTrace> {
        let (sender, receiver) = oneshot::channel();
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.retain(|one| !one.is_closed());
        waiting.push(sender);
        self.requested.store(true, Ordering::Relaxed);
        receiver
    }

    /// Returns whether a subscriber is waiting for a trace.
    pub(super) fn is_requested(&self) -> bool {
        self.requested.load(Ordering::Relaxed)
            && self.waiting.lock().unwrap_or_else(PoisonError::into_inner).iter().any(|one| !one.is_closed())
    }

    /// Returns when this instance applied one writer's transactions up to `position`, or `None` if that was
    /// too long ago or has not happened yet.
    pub(super) fn apply_time(&self, writer_slot: WriterSlot, position: StreamPosition) -> Option<SystemTime> {
        let apply_times = self.apply_times.lock().unwrap_or_else(PoisonError::into_inner);
        let first = apply_times.iter().position(|(_, of, to)| *of == writer_slot && *to >= position)?;
        // If the oldest recorded entry already includes the position, the position may have been applied at
        // any earlier time, so the time is unknown.
        (first > 0).then(|| apply_times[first].0)
    }

    pub(super) fn record_applied(&self, items: &[ChangeFeedItem]) {
        let Some((writer_slot, to)) = items.last().map(ChangeFeedItem::end_position) else { return };
        let mut apply_times = self.apply_times.lock().unwrap_or_else(PoisonError::into_inner);
        if apply_times.len() == APPLY_TIMES_MAX {
            apply_times.pop_front();
        }
        apply_times.push_back((SystemTime::now(), writer_slot, to));
    }

    fn publish(&self, trace: &WriteTrace) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        self.requested.store(false, Ordering::Relaxed);
        for one in waiting.drain(..) {
            // The subscriber may have gone away.
            let _ = one.send(trace.clone());
        }
    }
}

/// The volume thread's state for the write being traced.
#[derive(Debug, Default)]
pub(super) struct WriteTracer {
    current: Option<(Instant, WriteTrace)>,
}

impl WriteTracer {
    /// Starts tracing a proposal if a trace was requested and none is running.
    pub(super) fn on_proposed(&mut self, registry: &WriteTraceRegistry, txn: &Txn) {
        if !registry.requested.load(Ordering::Relaxed)
            || self.current.as_ref().is_some_and(|(begun, _)| begun.elapsed() < TRACE_TIMEOUT)
        {
            return;
        }
        let bytes = txn
            .writes
            .iter()
            .map(|write| write.key.len() + write.value.as_ref().map_or(0, |value| value.len()));
        let trace = WriteTrace {
            txn: txn.id,
            begun: SystemTime::now(),
            rows: txn.writes.len(),
            bytes: bytes.sum(),
            votes: Vec::new(),
            decided_after: Duration::ZERO,
            committed: false,
        };
        self.current = Some((Instant::now(), trace));
    }

    pub(super) fn on_vote(&mut self, node: StorageId, txn: TxnId, accepted: bool) {
        if let Some((begun, trace)) = self.current.as_mut().filter(|(_, trace)| trace.txn == txn) {
            trace.votes.push((node, begun.elapsed(), accepted));
        }
    }

    /// Publishes the trace. Votes that arrive after the decision are not included.
    pub(super) fn on_decided(&mut self, registry: &WriteTraceRegistry, txn: TxnId, committed: bool) {
        if let Some((begun, mut trace)) = self.current.take_if(|(_, trace)| trace.txn == txn) {
            (trace.decided_after, trace.committed) = (begun.elapsed(), committed);
            registry.publish(&trace);
        }
    }
}
