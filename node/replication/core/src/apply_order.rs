//! Computes the order in which decided transactions are applied.
//!
//! Each stream is applied in sequence, skipping aborted transactions, and a transaction is applied only after
//! its dependencies. Every prefix of the order is therefore causally closed, whichever storage node produced
//! it, and a version vector describes exactly what it contains.
//!
//! Invariant: a position at or below [`TxnApplyOrder::ordered`] is settled. Its outcome is known here and, if it
//! committed, [`TxnApplyOrder::drain`] has returned it.
//!
//! A writer slot's next epoch begins only when the older ones are closed (`Activated`) and fully ordered.
//! Each restart of an instance adds an epoch, so only the newest [`EPOCHS_KEPT`] of those that are durably
//! finished on all storage nodes are kept ([`TxnApplyOrder::forget_old_epochs`]).

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::ids::{Epoch, Seq, StreamPosition, TxnId, TxnOutcome, TxnStreamId, VersionVector, WriterSlot};
use crate::txn::SharedTxn;
use crate::wire::{ChangeFeedItem, RecordedTxnOutcome, wire_struct};

/// The durable record of the decided transactions of one writer slot and epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnStreamState {
    /// All transactions up to this sequence number are decided and have been handed out for applying.
    pub settled: Seq,
    /// The aborted transactions between `forgotten` and `settled`.
    pub aborted: BTreeSet<Seq>,
    /// Transactions up to this sequence number are decided, but their outcomes are no longer remembered.
    pub forgotten: Seq,
    /// The sequence number of the epoch's last transaction, known once a later epoch has started.
    pub last: Option<Seq>,
}
wire_struct!(TxnStreamState { settled, aborted, forgotten, last });

/// A special sequence number for an epoch that has ended on every storage node, and whose individual outcomes
/// are forgotten.
pub(crate) const OVER: Seq = Seq(u64::MAX);
/// Number of finished epochs kept per writer slot, to answer late queries about a transaction's outcome.
const EPOCHS_KEPT: u64 = 16;

#[derive(Default)]
struct OrderedTxnStream {
    state: TxnStreamState,
    /// Decisions that have not been handed out for applying yet, with the bodies of commits if available.
    ahead: BTreeMap<Seq, (TxnOutcome, Option<SharedTxn>)>,
}

/// Puts the decided transactions of all writers into the order in which they are applied.
#[derive(Default)]
pub struct TxnApplyOrder {
    ordered: VersionVector,
    committed: VersionVector,
    streams: BTreeMap<TxnStreamId, OrderedTxnStream>,
    opened: HashMap<WriterSlot, Epoch>,
    /// Per writer slot, the newest epoch that is finished and forgotten.
    over: BTreeMap<WriterSlot, Epoch>,
}

/// Maximum number of aborted transactions remembered per writer slot and epoch. Older outcomes are reported
/// as unknown.
const ABORTED_MAX: usize = 100_000;

impl TxnApplyOrder {
    /// Restores the apply order from a log checkpoint: the decisions of each epoch, and each writer slot's
    /// current epoch.
    pub fn restore(
        streams: Vec<(TxnStreamId, TxnStreamState)>,
        opened: HashMap<WriterSlot, Epoch>,
        ordered: VersionVector,
    ) -> TxnApplyOrder {
        let mut ordering =
            TxnApplyOrder { committed: ordered.clone(), ordered, opened, ..TxnApplyOrder::default() };
        for (id, state) in streams {
            if state.settled == OVER {
                ordering.over.insert(id.writer_slot, id.epoch);
            } else {
                ordering.streams.insert(id, OrderedTxnStream { state, ahead: BTreeMap::new() });
            }
        }
        ordering
    }
    /// Returns the version vector up to which all transactions are decided and have been handed out for
    /// applying.
    pub fn ordered(&self) -> &VersionVector {
        &self.ordered
    }
    /// Returns the highest known committed position per writer slot, including commits that cannot be applied
    /// yet.
    pub fn committed(&self) -> &VersionVector {
        &self.committed
    }
    /// Returns the state that [`TxnApplyOrder::restore`] needs: the decisions of each epoch, and each writer
    /// slot's newest forgotten epoch.
    pub fn checkpoint(&self) -> Vec<(TxnStreamId, TxnStreamState)> {
        let over =
            TxnStreamState { settled: OVER, forgotten: OVER, last: Some(OVER), ..TxnStreamState::default() };
        let known = self.streams().map(|(id, state)| (id, state.clone()));
        known.chain(self.over().map(|id| (id, over.clone()))).collect()
    }
    pub fn streams(&self) -> impl Iterator<Item = (TxnStreamId, &TxnStreamState)> + '_ {
        self.streams.iter().map(|(id, stream)| (*id, &stream.state))
    }
    /// Returns each writer slot's newest finished and forgotten epoch. Earlier epochs are forgotten too.
    pub fn over(&self) -> impl Iterator<Item = TxnStreamId> + '_ {
        self.over.iter().map(|(writer_slot, epoch)| TxnStreamId { writer_slot: *writer_slot, epoch: *epoch })
    }
    fn is_epoch_forgotten(&self, stream: TxnStreamId) -> bool {
        self.over.get(&stream.writer_slot).is_some_and(|over| stream.epoch <= *over)
    }
    /// Discards the outcomes of old, finished epochs. The version vector `everywhere` must be durable in the
    /// row store of every storage node, including this one.
    pub fn forget_old_epochs(&mut self, everywhere: &VersionVector) {
        for (writer_slot, at) in everywhere.iter() {
            let Some(last) = at.epoch.0.checked_sub(EPOCHS_KEPT + 1).map(Epoch) else { continue };
            let old = TxnStreamId { writer_slot, epoch: Epoch(0) }..=TxnStreamId { writer_slot, epoch: last };
            let newest = self.streams.extract_if(old, |_, _| true).last();
            self.over.extend(newest.map(|(id, _)| (writer_slot, id.epoch)));
        }
    }
    /// Returns the decisions that are known but have not been handed out for applying yet.
    pub fn ahead(&self) -> impl Iterator<Item = (TxnId, TxnOutcome, Option<SharedTxn>)> + '_ {
        self.streams.iter().flat_map(|(id, stream)| {
            stream.ahead.iter().map(move |(seq, (outcome, body))| {
                (TxnId { writer_slot: id.writer_slot, epoch: id.epoch, seq: *seq }, *outcome, body.clone())
            })
        })
    }
    /// Returns the number of decisions that are known but have not been handed out for applying yet.
    pub fn unapplied_count(&self) -> usize {
        self.streams.values().map(|stream| stream.ahead.len()).sum()
    }
    pub(crate) fn unapplied_body(&self, txn: TxnId) -> Option<&SharedTxn> {
        self.streams.get(&txn.stream())?.ahead.get(&txn.seq)?.1.as_ref()
    }
    pub fn settled(&self, stream: TxnStreamId) -> Seq {
        if self.is_epoch_forgotten(stream) {
            return OVER;
        }
        self.streams.get(&stream).map_or(Seq(0), |stream| stream.state.settled)
    }
    /// Returns the writer slot's current epoch, or 0 if this node has not seen any epoch start.
    pub fn opened(&self, writer_slot: WriterSlot) -> Epoch {
        self.opened.get(&writer_slot).copied().unwrap_or_default()
    }
    pub fn open_epochs(&self) -> impl Iterator<Item = (WriterSlot, Epoch)> + '_ {
        self.opened.iter().map(|(writer_slot, epoch)| (*writer_slot, *epoch))
    }
    /// Returns whether nothing about the transaction is missing here: its outcome is known and, if it
    /// committed, its body is available or was already handed out for applying.
    pub fn is_complete(&self, txn: TxnId) -> bool {
        let ahead = self.streams.get(&txn.stream()).and_then(|stream| stream.ahead.get(&txn.seq));
        !matches!(ahead, Some((TxnOutcome::Commit, None))) && self.outcome(txn).is_some()
    }
    /// Returns the transaction's outcome, if this node knows that it was decided.
    pub fn outcome(&self, txn: TxnId) -> Option<RecordedTxnOutcome> {
        if self.is_epoch_forgotten(txn.stream()) {
            return Some(RecordedTxnOutcome::Unknown);
        }
        let Some(stream) = self.streams.get(&txn.stream()) else {
            // This node has no record of the transaction's epoch. If a later epoch has started, nothing in
            // the earlier one committed.
            let over = self.opened.get(&txn.writer_slot).is_some_and(|opened| *opened > txn.epoch);
            return over.then_some(RecordedTxnOutcome::Decided(TxnOutcome::Abort));
        };
        if txn.seq <= stream.state.settled {
            return Some(match stream.state.aborted.contains(&txn.seq) {
                _ if txn.seq <= stream.state.forgotten => RecordedTxnOutcome::Unknown,
                true => RecordedTxnOutcome::Decided(TxnOutcome::Abort),
                false => RecordedTxnOutcome::Decided(TxnOutcome::Commit),
            });
        }
        let known = stream.ahead.get(&txn.seq).map(|(outcome, _)| *outcome);
        let over = stream.state.last.is_some_and(|last| txn.seq > last);
        known.or(over.then_some(TxnOutcome::Abort)).map(RecordedTxnOutcome::Decided)
    }
    /// Records a decision. A commit's body may be supplied by a later call. Returns false if the opposite
    /// outcome is already recorded, which is then kept.
    pub fn settle(&mut self, txn: TxnId, outcome: TxnOutcome, body: Option<SharedTxn>) -> bool {
        if self.is_epoch_forgotten(txn.stream()) {
            return true;
        }
        if outcome == TxnOutcome::Commit {
            self.committed.advance(txn.writer_slot, txn.position());
        }
        // A late abort may be the first news of an epoch that its closure omitted. Without an end, that epoch
        // would block the later ones.
        let is_late_abort = outcome == TxnOutcome::Abort && txn.epoch < self.opened(txn.writer_slot);
        let stream = self.streams.entry(txn.stream()).or_insert_with(|| OrderedTxnStream {
            state: TxnStreamState { last: is_late_abort.then_some(txn.seq), ..TxnStreamState::default() },
            ahead: BTreeMap::new(),
        });
        if txn.seq <= stream.state.settled || stream.state.last.is_some_and(|last| txn.seq > last) {
            return true;
        }
        let (known, have) = stream.ahead.entry(txn.seq).or_insert((outcome, None));
        if *known != outcome {
            return false;
        }
        if outcome == TxnOutcome::Commit && have.is_none() {
            *have = body;
        }
        true
    }
    /// Starts a new epoch of a writer slot. Each older epoch ends at its sequence number in `ends` or, if it
    /// is not listed, at the position up to which it is already decided.
    pub fn open_epoch(&mut self, writer_slot: WriterSlot, epoch: Epoch, ends: &[(Epoch, Seq)]) {
        let opened = self.opened.entry(writer_slot).or_default();
        if *opened >= epoch {
            return;
        }
        *opened = epoch;
        for (older, last) in ends {
            let id = TxnStreamId { writer_slot, epoch: *older };
            if self.is_epoch_forgotten(id) {
                continue;
            }
            // An epoch's last sequence number is set only once. A later epoch closure can only repeat
            // transactions that were aborted.
            self.streams.entry(id).or_default().state.last.get_or_insert(*last);
        }
        let begin = TxnStreamId { writer_slot, epoch: Epoch(0) };
        let end = TxnStreamId { writer_slot, epoch };
        for (_, stream) in self.streams.range_mut(begin..end) {
            let last = *stream.state.last.get_or_insert(stream.state.settled);
            // Transactions after the epoch's last sequence number never committed, so drop them.
            stream.ahead.split_off(&Seq(last.0 + 1));
        }
        self.streams.entry(end).or_default();
    }
    /// Returns up to `limit` transactions to fetch from peers: commits whose body is missing, and undecided
    /// transactions that precede decided ones.
    pub fn missing(&self, limit: usize) -> Vec<TxnId> {
        let mut missing = Vec::new();
        for (id, stream) in &self.streams {
            let known_to = stream.ahead.last_key_value().map_or(stream.state.settled, |(seq, _)| *seq);
            let end = stream.state.last.map_or(known_to, |last| last.max(known_to));
            for seq in stream.state.settled.0 + 1..=end.0 {
                if missing.len() >= limit {
                    return missing;
                }
                if let None | Some((TxnOutcome::Commit, None)) = stream.ahead.get(&Seq(seq)) {
                    missing.push(TxnId { writer_slot: id.writer_slot, epoch: id.epoch, seq: Seq(seq) });
                }
            }
        }
        missing
    }
    /// Removes and returns, in order, everything that can be applied now.
    pub fn drain(&mut self) -> Vec<ChangeFeedItem> {
        let mut items = Vec::new();
        let writer_slots: Vec<WriterSlot> = self.opened.keys().copied().collect();
        loop {
            let before = items.len();
            for writer_slot in &writer_slots {
                self.drain_writer_slot(*writer_slot, &mut items);
            }
            if items.len() == before {
                return items;
            }
        }
    }

    fn drain_writer_slot(&mut self, writer_slot: WriterSlot, items: &mut Vec<ChangeFeedItem>) {
        let opened = self.opened.get(&writer_slot).copied().unwrap_or_default();
        let from = self.ordered.get(writer_slot);
        let mut at = from;
        let mut emitted = from;
        loop {
            let id = TxnStreamId { writer_slot, epoch: at.epoch };
            let Some(stream) = self.streams.get_mut(&id) else {
                // Skip epoch 0 and unused epochs.
                let Some(next) = self.next_epoch(id, opened) else { break };
                at = StreamPosition { epoch: next, seq: Seq(0) };
                self.ordered.advance(writer_slot, at);
                continue;
            };
            let next = Seq(stream.state.settled.0 + 1);
            match stream.ahead.get(&next) {
                Some((TxnOutcome::Abort, _)) => {
                    stream.ahead.remove(&next);
                    stream.state.aborted.insert(next);
                    if stream.state.aborted.len() > ABORTED_MAX
                        && let Some(forgotten) = stream.state.aborted.pop_first()
                    {
                        stream.state.forgotten = forgotten;
                    }
                }
                Some((TxnOutcome::Commit, Some(body))) if self.ordered.covers(&body.deps) => {
                    items.push(ChangeFeedItem::Commit(body.clone()));
                    stream.ahead.remove(&next);
                    emitted = StreamPosition { epoch: at.epoch, seq: next };
                }
                Some((TxnOutcome::Commit, _)) => break,
                None => {
                    let ended = stream.state.last.is_some_and(|last| stream.state.settled >= last);
                    let Some(epoch) = self.next_epoch(id, opened).filter(|_| ended) else { break };
                    at = StreamPosition { epoch, seq: Seq(0) };
                    self.ordered.advance(writer_slot, at);
                    continue;
                }
            }
            stream.state.settled = next;
            at.seq = next;
            self.ordered.advance(writer_slot, at);
        }
        if at > emitted {
            items.push(ChangeFeedItem::Advance { writer_slot, to: at });
        }
    }

    fn next_epoch(&self, after: TxnStreamId, opened: Epoch) -> Option<Epoch> {
        let begin = TxnStreamId { writer_slot: after.writer_slot, epoch: Epoch(after.epoch.0 + 1) };
        let end = TxnStreamId { writer_slot: after.writer_slot, epoch: opened };
        (begin <= end).then(|| self.streams.range(begin..=end).next().map(|(id, _)| id.epoch))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_abort_in_an_epoch_that_the_closure_omits_does_not_stop_the_order() {
        let writer_slot = WriterSlot(0);
        let first_of = |epoch| TxnId { writer_slot, epoch: Epoch(epoch), seq: Seq(1) };
        let mut ordering = TxnApplyOrder::default();
        ordering.open_epoch(writer_slot, Epoch(1), &[]);
        ordering.open_epoch(writer_slot, Epoch(3), &[(Epoch(1), Seq(1))]);
        ordering.settle(first_of(2), TxnOutcome::Abort, None);
        ordering.drain();
        assert_eq!(ordering.ordered().get(writer_slot).epoch, Epoch(1));
        ordering.settle(first_of(1), TxnOutcome::Abort, None);
        ordering.settle(first_of(3), TxnOutcome::Abort, None);
        ordering.drain();
        assert_eq!(ordering.ordered().get(writer_slot), first_of(3).position());
    }
}
