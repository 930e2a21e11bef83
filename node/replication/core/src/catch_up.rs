//! Catch-up: finds the decided transactions that a storage node missed and fetches them from peers.
//!
//! Storage nodes periodically exchange how far each stream is settled. A transaction counts as missed if a
//! peer had settled it in its previous status and it is still unsettled here, so transactions that are merely
//! in transit are not fetched. One request is in flight at a time, and a peer that had nothing useful is
//! skipped for a while.
//!
//! A lagging node still votes, so a commit can exist only on nodes that cannot apply it. A node therefore also asks
//! each member in turn for the transactions that stay missing although no peer is ahead.
//!
//! A large transaction's bulk payload is fetched separately, in fragments, before the transaction can be
//! used.
//!
//! If none of the members that are ahead can help, the missed history no longer exists. The node then
//! deliberately discards its promises and rejoins as a new disk (`docs/rfcs/0005-readmission.md`), but only
//! while the other nodes can operate without it.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::acceptor::Acceptor;
use crate::apply_order::{OVER, TxnApplyOrder};
use crate::coordinator::Millis;
use crate::ids::{
    BulkPayloadId, Epoch, Seq, StorageId, TxnId, TxnOutcome, TxnStreamId, VersionVector, WriterSlot,
};
use crate::txn::{SharedTxn, estimated_encoded_size};
use crate::wire::{EpochClosure, Membership, RecordedTxnOutcome, Reply, Request};

pub(crate) const FETCH_MAX: usize = 1000;
/// A request to a peer is abandoned after this time.
pub(crate) const RESPONSE_TIMEOUT_MS: Millis = 3_000;
/// How long a peer that had nothing useful is skipped.
pub(crate) const PEER_BACKOFF_MS: Millis = 5_000;
/// How long catch-up must have been impossible before a lagging node discards its state.
pub(crate) const BEHIND_MIN_MS: Millis = 2_000;
/// How often a node checks for transactions that stay missing.
const GAP_CHECK_INTERVAL_MS: Millis = 500;
/// Approximate size limit of a reply with transactions that are not applied yet.
const UNAPPLIED_BYTES_MAX: usize = 4 << 20;

const _: () =
    assert!(BEHIND_MIN_MS < PEER_BACKOFF_MS, "the peer backoff must outlast the wait before a full copy");

/// A request and the peer to send it to.
pub(crate) type PeerRequest = (StorageId, Request);
/// For each writer slot and epoch, the sequence number up to which all decisions are known.
pub(crate) type SettledPositions = Vec<(WriterSlot, Epoch, Seq)>;

#[derive(Clone, Default)]
struct PeerProgress {
    membership: Option<Membership>,
    settled: SettledPositions,
    /// The version vector up to which the peer's row store is durable.
    durable: VersionVector,
    /// How far the peer knew all decisions in its previous status report. This node catches up to these
    /// positions.
    target: SettledPositions,
    backoff_until: Option<Millis>,
}

impl PeerProgress {
    fn is_member(&self) -> bool {
        matches!(self.membership, Some(Membership::Member(_)))
    }
    fn is_backed_off(&self, now: Millis) -> bool {
        self.backoff_until.is_some_and(|until| until > now)
    }
}

struct InFlightFetch {
    peer: StorageId,
    id: u64,
    requested: Vec<TxnId>,
    until: Millis,
}

/// An in-flight request for one fragment of a large transaction's payload.
struct PayloadFetch {
    record: BulkPayloadId,
    peer: StorageId,
    until: Millis,
}

/// The progress of the other storage nodes, and this node's in-flight requests to them.
pub(crate) struct CatchUpTracker {
    own: StorageId,
    peers: Vec<PeerProgress>,
    in_flight: Option<InFlightFetch>,
    pull: Option<PayloadFetch>,
    /// When peers first failed to supply the missed transactions.
    behind_since: Option<Millis>,
    /// The transactions that were missing at the last check for gaps.
    gaps: Vec<TxnId>,
    next_gap_check: Millis,
    next_id: u64,
}

impl CatchUpTracker {
    /// Creates the state for node `own` in a volume of `nodes` storage nodes.
    pub(crate) fn new(own: StorageId, nodes: usize) -> CatchUpTracker {
        let peers = vec![PeerProgress::default(); nodes];
        CatchUpTracker {
            own,
            peers,
            in_flight: None,
            pull: None,
            behind_since: None,
            gaps: Vec::new(),
            next_gap_check: 0,
            next_id: 1,
        }
    }
    /// Records a peer's membership and progress.
    pub(crate) fn on_peer_status(
        &mut self,
        peer: StorageId,
        membership: Membership,
        settled: SettledPositions,
        durable: VersionVector,
    ) {
        if let Some(view) = self.peers.get_mut(usize::from(peer.0)) {
            view.membership = Some(membership);
            view.durable = durable;
            view.target = std::mem::replace(&mut view.settled, settled);
        }
    }
    pub(crate) fn on_peer_down(&mut self, peer: StorageId) {
        if let Some(view) = self.peers.get_mut(usize::from(peer.0)) {
            *view = PeerProgress::default();
        }
        self.in_flight.take_if(|in_flight| in_flight.peer == peer);
        self.on_payload_request_failed(peer);
    }
    /// Forgets which peers lacked the missed transactions, because a full copy needs only later ones.
    pub(crate) fn on_copy_started(&mut self) {
        self.peers.iter_mut().for_each(|view| view.backoff_until = None);
        (self.in_flight, self.behind_since) = (None, None);
    }
    pub(crate) fn memberships(&self) -> Vec<Option<Membership>> {
        let others = self.peers.iter().enumerate().filter(|(id, _)| *id != usize::from(self.own.0));
        others.map(|(_, view)| view.membership).collect()
    }
    /// Returns whether all peers that are empty or still forming the volume have the same initial data as
    /// this node, that is, their row stores start at the version vector `begin`.
    pub(crate) fn peers_share_initial_data(&self, begin: &VersionVector) -> bool {
        let forms = |view: &&PeerProgress| {
            matches!(view.membership, Some(Membership::Empty | Membership::Forming(_)))
        };
        self.peers.iter().filter(forms).all(|view| view.durable == *begin)
    }
    pub(crate) fn members(&self) -> Vec<StorageId> {
        self.peer_progress().filter(|(_, view)| view.is_member()).map(|(peer, _)| peer).collect()
    }
    /// Returns the version vector up to which rows are durable on every storage node, or `None` unless all
    /// nodes are voting members. `own` is this node's durable position.
    pub(crate) fn durable_on_all_nodes(&self, own: &VersionVector) -> Option<VersionVector> {
        let all = self.member_progress().count() + 1 == self.peers.len();
        all.then(|| self.member_progress().fold(own.clone(), |low, view| low.meet(&view.durable)))
    }
    /// Returns the node in `among` that knows the most decisions. Only each writer slot's newest epoch
    /// counts, because old epochs are forgotten.
    pub(crate) fn most_advanced_peer(&self, among: &[StorageId]) -> Option<StorageId> {
        let settled = |node: &StorageId| {
            let view = self.peers.get(usize::from(node.0));
            let mut newest: BTreeMap<WriterSlot, (Epoch, Seq)> = BTreeMap::new();
            for (writer_slot, epoch, seq) in view.iter().flat_map(|view| &view.settled) {
                let position = newest.entry(*writer_slot).or_default();
                *position = (*position).max((*epoch, *seq));
            }
            let each = newest.values().map(|(epoch, seq)| u128::from(epoch.0) << 64 | u128::from(seq.0));
            each.sum::<u128>()
        };
        among.iter().copied().max_by_key(settled)
    }
    /// Returns a request for a large transaction's payload from offset `from`. The same peer is used as long
    /// as it responds; otherwise the next peer is tried.
    pub(crate) fn next_payload_request(
        &mut self,
        record: BulkPayloadId,
        from: u64,
        now: Millis,
    ) -> Option<PeerRequest> {
        let before = self.pull.take_if(|pull| pull.record != record || pull.until <= now);
        if self.pull.is_some() {
            return None;
        }
        let members = self.members();
        let after = before.map(|pull| pull.peer);
        let next = members.iter().find(|member| after.is_none_or(|after| **member > after));
        let peer = *next.or(members.first())?;
        self.pull = Some(PayloadFetch { record, peer, until: now + RESPONSE_TIMEOUT_MS });
        Some((peer, Request::Pull { record, from }))
    }
    /// Requests the next fragment from the same peer after a fragment was stored.
    pub(crate) fn on_fragment_stored(
        &mut self,
        record: BulkPayloadId,
        from: u64,
        now: Millis,
    ) -> Option<PeerRequest> {
        let pull = self.pull.as_mut().filter(|pull| pull.record == record)?;
        pull.until = now + RESPONSE_TIMEOUT_MS;
        Some((pull.peer, Request::Pull { record, from }))
    }
    /// Makes the next payload request go to another peer, because this one lacks the payload or has
    /// disconnected.
    pub(crate) fn on_payload_request_failed(&mut self, peer: StorageId) {
        if let Some(pull) = self.pull.as_mut().filter(|pull| pull.peer == peer) {
            pull.until = 0;
        }
    }
    pub(crate) fn next_fetch(&mut self, ordering: &TxnApplyOrder, now: Millis) -> Option<PeerRequest> {
        if self.in_flight.as_ref().is_some_and(|in_flight| in_flight.until > now) {
            return None;
        }
        self.in_flight = None;
        let mut missing = None;
        let usable = |(_, view): &(StorageId, &PeerProgress)| view.is_member() && !view.is_backed_off(now);
        let request = |(peer, view): (StorageId, &PeerProgress)| {
            let txns = txns_to_fetch(&view.target, ordering, &mut missing);
            (!txns.is_empty()).then_some((peer, txns))
        };
        let found = self.peer_progress().filter(usable).find_map(request);
        let Some((peer, txns)) = found else { return self.next_gap_fetch(ordering, now) };
        let id = self.next_id;
        self.next_id += 1;
        self.in_flight =
            Some(InFlightFetch { peer, id, requested: txns.clone(), until: now + RESPONSE_TIMEOUT_MS });
        Some((peer, Request::Fetch { id, txns }))
    }
    /// Asks the next member for transactions that it may hold without having applied them. An empty reply says
    /// nothing about its history, so the request is not tracked.
    fn next_gap_fetch(&mut self, ordering: &TxnApplyOrder, now: Millis) -> Option<PeerRequest> {
        if now < self.next_gap_check {
            return None;
        }
        self.next_gap_check = now + GAP_CHECK_INTERVAL_MS;
        let mut txns = std::mem::replace(&mut self.gaps, ordering.missing(FETCH_MAX));
        txns.retain(|txn| !ordering.is_complete(*txn));
        let (members, id) = (self.members(), self.next_id);
        if txns.is_empty() || members.is_empty() {
            return None;
        }
        self.next_id += 1;
        Some((members[id as usize % members.len()], Request::Fetch { id, txns }))
    }
    /// Handles a fetch response with known outcomes and the bodies of commits. Commits without a body are
    /// ignored. Returns the decisions for the acceptor, and whether the peer had none of the requested
    /// transactions.
    pub(crate) fn on_fetched(
        &mut self,
        peer: StorageId,
        id: u64,
        known_outcomes: Vec<(TxnId, TxnOutcome)>,
        bodies: Vec<SharedTxn>,
        now: Millis,
    ) -> (Vec<Request>, bool) {
        let mut bodies: HashMap<TxnId, SharedTxn> = bodies.into_iter().map(|body| (body.id, body)).collect();
        let mut useful = known_outcomes;
        useful.retain(|(txn, outcome)| *outcome == TxnOutcome::Abort || bodies.contains_key(txn));
        let ours = |in_flight: &mut InFlightFetch| in_flight.peer == peer && in_flight.id == id;
        let answered = self.in_flight.take_if(ours);
        let unhelpful =
            answered.is_some_and(|fetch| !useful.iter().any(|(txn, _)| fetch.requested.contains(txn)));
        if unhelpful && let Some(view) = self.peers.get_mut(usize::from(peer.0)) {
            view.backoff_until = Some(now + PEER_BACKOFF_MS);
            self.behind_since.get_or_insert(now);
        }
        let decide = |(txn, outcome)| Request::Decide { txn, outcome, body: bodies.remove(&txn) };
        (useful.into_iter().map(decide).collect(), unhelpful)
    }
    /// Returns whether this node must discard its data and copy all rows from a peer: no peer has been able
    /// to supply the missed transactions for some time, and the volume can operate without this node. Call
    /// this in every batch, because it also detects when a peer can help again.
    pub(crate) fn needs_full_copy(&mut self, ordering: &TxnApplyOrder, now: Millis) -> bool {
        let Some(since) = self.behind_since else { return false };
        if !self.no_peer_has_missed_txns(ordering, now) {
            self.behind_since = None;
            return false;
        }
        now.saturating_sub(since) >= BEHIND_MIN_MS && self.may_rejoin_with_full_copy()
    }
    /// Returns whether every member that is ahead of this node has failed to supply the missed transactions.
    fn no_peer_has_missed_txns(&self, ordering: &TxnApplyOrder, now: Millis) -> bool {
        let mut missing = None;
        let ahead = |view: &&PeerProgress| !txns_to_fetch(&view.target, ordering, &mut missing).is_empty();
        let ahead: Vec<&PeerProgress> = self.member_progress().filter(ahead).collect();
        !ahead.is_empty() && ahead.iter().all(|view| view.is_backed_off(now))
    }
    /// Returns whether this node may discard its promises and rejoin with a full copy. All other nodes must
    /// be members, which leaves a write quorum and one spare. No lower-numbered node may be lagging too,
    /// because nodes leave one at a time, lowest first.
    fn may_rejoin_with_full_copy(&self) -> bool {
        let behind = |view: &PeerProgress| {
            let has = |writer_slot, epoch| {
                let found = view.settled.iter().find(|(of, at, _)| *of == writer_slot && *at == epoch);
                let old = || view.settled.iter().any(|(of, at, _)| *of == writer_slot && *at > epoch);
                found.map_or_else(|| if old() { OVER } else { Seq(0) }, |(_, _, seq)| *seq)
            };
            let short =
                |(writer_slot, epoch, seq): &(WriterSlot, Epoch, Seq)| has(*writer_slot, *epoch) < *seq;
            self.member_progress().any(|other| other.target.iter().any(short))
        };
        let lower = self.peers.iter().take(usize::from(self.own.0));
        self.member_progress().count() + 1 == self.peers.len() && !lower.into_iter().any(behind)
    }
    fn peer_progress(&self) -> impl Iterator<Item = (StorageId, &PeerProgress)> {
        (0..).map(StorageId).zip(&self.peers)
    }
    fn member_progress(&self) -> impl Iterator<Item = &PeerProgress> {
        self.peers.iter().filter(|view| view.is_member())
    }
}

/// Returns the transactions whose decision the peer knows and this node lacks, oldest first. `missing` caches
/// this node's missing transactions across peers, and is filled only if a peer is ahead.
fn txns_to_fetch(
    target: &[(WriterSlot, Epoch, Seq)],
    ordering: &TxnApplyOrder,
    missing: &mut Option<BTreeSet<TxnId>>,
) -> Vec<TxnId> {
    let mut txns_to_fetch = Vec::new();
    for (writer_slot, epoch, settled) in target {
        let ours = ordering.settled(TxnStreamId { writer_slot: *writer_slot, epoch: *epoch });
        if ours >= *settled {
            continue;
        }
        // Missing transactions are those with an unknown decision before a known one, and commits whose body
        // is not here.
        let missing = missing.get_or_insert_with(|| ordering.missing(FETCH_MAX).into_iter().collect());
        for seq in ours.0 + 1..=settled.0 {
            if txns_to_fetch.len() >= FETCH_MAX {
                return txns_to_fetch;
            }
            let txn = TxnId { writer_slot: *writer_slot, epoch: *epoch, seq: Seq(seq) };
            if ordering.outcome(txn).is_none() || missing.contains(&txn) {
                txns_to_fetch.push(txn);
            }
        }
    }
    txns_to_fetch
}

// ---- replies to peers ----

/// Builds this node's status reply to a peer, including any epoch closures that the peer has missed.
/// Transactions beyond `applied` are not reported yet: their bodies cannot be read from the row store, so a
/// peer that tried to fetch them would conclude that they are lost.
pub(crate) fn build_status_reply(
    acceptor: &Acceptor,
    applied: &VersionVector,
    durable: &VersionVector,
    membership: Membership,
    peer_state: &[(WriterSlot, Epoch, Seq)],
) -> Reply {
    let knows = |closure: &EpochClosure| {
        peer_state
            .iter()
            .any(|(writer_slot, epoch, _)| *writer_slot == closure.writer_slot && *epoch >= closure.epoch)
    };
    let closures = acceptor.closures().filter(|closure| !knows(closure)).cloned().collect();
    let settled = clamp_to_applied(acceptor.settled_positions(), applied);
    Reply::StatusIs {
        membership,
        settled,
        durable: durable.clone(),
        writer_slots: acceptor.writer_slots(),
        closures,
    }
}

/// Lowers each position in `settled` to at most what the row store has applied.
fn clamp_to_applied(mut settled: SettledPositions, applied: &VersionVector) -> SettledPositions {
    for (writer_slot, epoch, seq) in &mut settled {
        let at = applied.get(*writer_slot);
        *seq = match (*epoch).cmp(&at.epoch) {
            std::cmp::Ordering::Less => *seq,
            std::cmp::Ordering::Equal => at.seq.min(*seq),
            std::cmp::Ordering::Greater => Seq(0),
        };
    }
    settled
}

/// Returns the locally known outcomes of the transactions that a peer requested.
pub(crate) fn known_outcomes(ordering: &TxnApplyOrder, txns: &[TxnId]) -> Vec<(TxnId, TxnOutcome)> {
    let outcome = |txn: &TxnId| match ordering.outcome(*txn)? {
        RecordedTxnOutcome::Decided(outcome) => Some((*txn, outcome)),
        RecordedTxnOutcome::Unknown => None,
    };
    txns.iter().filter_map(outcome).collect()
}

/// Returns the requested commits that wait here for an earlier transaction, and so are not in the row store.
pub(crate) fn unapplied_bodies(ordering: &TxnApplyOrder, txns: &[TxnId]) -> Vec<SharedTxn> {
    let mut bytes = 0;
    let fits = |body: &&SharedTxn| {
        let has_room = bytes < UNAPPLIED_BYTES_MAX;
        bytes += estimated_encoded_size(&body.writes, &body.checks);
        has_room
    };
    txns.iter().filter_map(|txn| ordering.unapplied_body(*txn)).take_while(fits).cloned().collect()
}

/// Returns whether this node trusts a peer's records of finished epochs (epoch closures). The peer must be a
/// member of this node's volume. `follows` is set if this node is still rejoining that volume but already
/// applies its decisions.
pub(crate) fn accepts_closures_from(own: Membership, follows: bool, peer_state: Membership) -> bool {
    match (own, peer_state) {
        (Membership::Member(own), Membership::Member(peer_state)) => own == peer_state,
        (Membership::Lost(_), Membership::Member(_)) => follows,
        _ => false,
    }
}

#[cfg(test)]
mod tests;
