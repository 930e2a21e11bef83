//! A storage node's interaction with its peers: catch-up, forming a volume, leaving it, and readmission.

use super::{StorageAction, StorageLogEvent, StorageNodeAccess, StorageStateMachine};
use crate::acceptor;
use crate::catch_up;
use crate::coordinator::Millis;
use crate::ids::{BulkPayloadId, StorageId};
use crate::invariants::assert_invariant;
use crate::membership::{self, DiskGeneration};
use crate::purge::PurgeStage;
use crate::read_index;
use crate::readmission::{self, FullCopyStartState, Readmission, ReadmissionContext};
use crate::wire::{Membership, Reply, Request};

/// The intervals of a node without peers: while it forms the volume, until it purges, and afterwards.
const FORMING_INTERVAL_MS: Millis = 2;
const ACTIVATING_INTERVAL_MS: Millis = 200;
const IDLE_INTERVAL_MS: Millis = 3_000;

impl StorageStateMachine {
    /// Handles a reply from another storage node, or its announcement that a disk was replaced.
    pub fn handle_peer_reply(
        &mut self,
        peer: StorageId,
        reply: Reply,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        let reply = match self.join.is_some() {
            true => self
                .with_readmission(node, out, |join, context| join.handle_reply(peer, reply, context))
                .flatten(),
            false => Some(reply),
        };
        let Some(reply) = reply else { return };
        match reply {
            Reply::Generations(generations) if self.is_member() && self.log.failed.is_none() => {
                self.run_acceptor(None, Request::Generations(generations), node, out);
            }
            Reply::StatusIs { membership, settled, durable, closures, writer_slots: _ } => {
                self.catch_up.on_peer_status(peer, membership, settled, durable);
                self.forget_durable_epochs();
                if let (Membership::Member(own), Membership::Member(peer_volume)) =
                    (self.disk.membership, membership)
                    && own != peer_volume
                {
                    out.push(StorageAction::Notice(StorageLogEvent::ForeignVolume(peer)));
                }
                if catch_up::accepts_closures_from(self.disk.membership, self.is_following(), membership) {
                    for closure in closures {
                        self.run_acceptor(None, Request::Activated(closure), node, out);
                    }
                }
            }
            Reply::PurgeStatus(status) => self.on_purge_status(peer, status, node, out),
            Reply::Fetched { id, known, bodies } => {
                let (decisions, unhelpful) = self.catch_up.on_fetched(peer, id, known, bodies, self.now);
                if unhelpful {
                    out.push(StorageAction::Notice(StorageLogEvent::PeerLacksHistory(peer)));
                }
                if self.is_member() || self.is_following() {
                    out.push(StorageAction::Notice(StorageLogEvent::Fetched(decisions.len())));
                    for decision in decisions {
                        self.run_acceptor(None, decision, node, out);
                    }
                }
            }
            Reply::Index { id, committed, pending, .. } => {
                self.checkpoints.on_reply(
                    peer,
                    id,
                    &read_index::reported_vector(committed, &pending, None),
                    self.now,
                );
            }
            Reply::Piece { record, total, from, bytes } => {
                out.push(StorageAction::StoreFragment { record, total, from, bytes });
            }
            Reply::Unheld { record, .. } => {
                self.acceptor.record_payload_miss(record);
                self.catch_up.on_payload_request_failed(peer);
            }
            _ => {}
        }
    }
    fn forget_durable_epochs(&mut self) {
        if let Some(everywhere) = self.catch_up.durable_on_all_nodes(&self.durable)
            && self.is_member()
        {
            self.acceptor.ordering.forget_old_epochs(&everywhere);
        }
    }
    /// If this is the volume's only node, does at intervals what other nodes do when a peer reports its status.
    pub(super) fn maintain_without_peers(
        &mut self,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        if self.maintenance_due.is_some_and(|due| due <= self.now) {
            self.forget_durable_epochs();
            self.advance_purge_stage(node, out);
            let interval = match self.purge_status().stage {
                _ if !self.is_member() => FORMING_INTERVAL_MS,
                PurgeStage::Inactive | PurgeStage::Prepared => ACTIVATING_INTERVAL_MS,
                PurgeStage::Active => IDLE_INTERVAL_MS,
            };
            self.maintenance_due = Some(self.now + interval);
        }
    }
    /// Handles the loss of the connection to another storage node.
    pub fn peer_down(
        &mut self,
        peer: StorageId,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        self.catch_up.on_peer_down(peer);
        self.purge_peers.set(peer, None);
        self.with_readmission(node, out, |join, context| join.peer_down(peer, context));
    }
    /// Requests the next fragment of a large transaction's payload, after its first `upto` bytes were stored.
    pub fn on_fragment_stored(
        &mut self,
        record: BulkPayloadId,
        upto: u64,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        if let Some((peer, next)) = self.catch_up.on_fragment_stored(record, upto, self.now)
            && self.acceptor.missing_payload(node.rows()).is_some_and(|(missing, _)| missing == record)
        {
            out.push(StorageAction::SendToPeer(peer, next));
        }
    }

    /// Requests missed transactions or payloads from a peer, one request at a time.
    pub(super) fn fetch_missed_txns(
        &mut self,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        // Do not fetch what cannot be stored. A node with too many undecided transactions still fetches,
        // because it needs their decisions.
        // A full node fetches into its reserve: transactions are applied in order, so without the last few that it
        // refused, it could not apply the deletions that free its space.
        let has_space = self.write_error.is_none() || self.space.reserve_available;
        let takes = self.is_following() || self.is_member() && has_space;
        if self.log.failed.is_some() || !takes {
            return;
        }
        let request = match self.acceptor.missing_payload(node.rows()) {
            // Fetch the payloads of large transactions first, because those transactions cannot be applied
            // without them.
            Some((record, held)) => self.catch_up.next_payload_request(record, held, self.now),
            None => self.catch_up.next_fetch(self.acceptor.ordering(), self.now),
        };
        out.extend(request.map(|(peer, request)| StorageAction::SendToPeer(peer, request)));
    }

    // ---- membership ----

    /// Returns the next membership change while the volume is forming, based on the peers' states.
    pub(super) fn next_formation_step(&self) -> Option<StorageAction> {
        let own = self.disk.membership;
        if let Membership::Member(_) | Membership::Lost(_) = own {
            return None;
        }
        let (others, alike) =
            (self.catch_up.memberships(), self.catch_up.peers_share_initial_data(&self.durable));
        let next = membership::next_membership(own, self.disk.id, &others, alike, self.disk.random_id)?;
        Some(StorageAction::PersistMembership(next, self.disk.generation))
    }
    /// Handles the completion of [`StorageAction::PersistMembership`].
    pub fn on_membership_persisted(
        &mut self,
        membership: Membership,
        generation: DiskGeneration,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        assert_invariant!(
            !matches!(
                (self.disk.membership, membership),
                (Membership::Empty | Membership::Lost(_), Membership::Member(_))
            ),
            "an empty or damaged disk becomes a member only by forming a volume or by readmission"
        );
        self.disk.membership = membership;
        let joins =
            self.with_readmission(node, out, |join, context| join.on_generation_durable(generation, context));
        if let (None, Membership::Lost(_)) = (joins, membership) {
            self.join = Some(self.begin_readmission());
        }
    }
    /// Returns the action that makes this node leave the volume and rejoin as a new disk, if necessary. That
    /// is the case if another disk has replaced this one, or if no peer has the transactions that this node
    /// missed and the volume can operate without it.
    pub(super) fn leave_if_required(&mut self) -> Option<StorageAction> {
        let behind = self.catch_up.needs_full_copy(self.acceptor.ordering(), self.now);
        let Membership::Member(volume) = self.disk.membership else { return None };
        let current = self.acceptor.generations().get(self.disk.id);
        let reason = if current != self.disk.generation {
            format!(
                "this disk is obsolete, because a newer disk (number {}) has replaced it as storage node {}",
                current.number, self.disk.id.0
            )
        } else if behind {
            assert_invariant!(
                self.catch_up.members().len() >= self.acceptor.quorum.write(),
                "a lagging node gives up its promises only while the other members are a write quorum"
            );
            "the other storage nodes no longer have the transactions that this node missed".to_owned()
        } else {
            return None;
        };
        Some(StorageAction::Leave { membership: Membership::Lost(volume), reason })
    }

    // ---- readmission ----

    /// Returns whether this node is being readmitted and already accepts decisions, although it does not
    /// vote.
    fn is_following(&self) -> bool {
        self.join.as_ref().is_some_and(Readmission::is_following)
    }
    pub(super) fn begin_readmission(&self) -> Readmission {
        let (quorum, limits) = (self.acceptor.quorum, self.limits.join);
        Readmission::new(
            self.disk.id,
            quorum,
            self.disk.incarnation,
            self.disk.generation,
            self.disk.random_id,
            limits,
        )
    }
    /// Calls `act` on the readmission in progress, if any, and handles the actions that it produces.
    pub(super) fn with_readmission<R>(
        &mut self,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
        act: impl FnOnce(&mut Readmission, ReadmissionContext) -> R,
    ) -> Option<R> {
        let join = self.join.as_mut()?;
        let context = ReadmissionContext {
            now: self.now,
            ordering: self.acceptor.ordering(),
            peers: &self.catch_up,
            applied: &self.applied,
            released: self.unlogged.is_empty(),
        };
        let result = act(join, context);
        for action in std::mem::take(&mut join.out) {
            match action {
                readmission::ReadmissionAction::Node(action) => out.push(action),
                readmission::ReadmissionAction::StartCopy(begin) => self.begin_copy(*begin, node, out),
                readmission::ReadmissionAction::ApplyDecision(request) => {
                    self.run_acceptor(None, request, node, out)
                }
            }
        }
        Some(result)
    }
    fn begin_copy(
        &mut self,
        begin: FullCopyStartState,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        out.push(StorageAction::Notice(StorageLogEvent::CopyStarted(begin.from)));
        self.applied = begin.checkpoint.ordered.clone();
        out.push(StorageAction::ResetRows(self.applied.clone()));
        self.discard_pending();
        self.catch_up.on_copy_started();
        let mut actions = Vec::new();
        self.acceptor.install_peer_checkpoint(begin, node.rows(), &mut actions);
        for action in actions {
            if let acceptor::AcceptorAction::Feed(items) = action {
                self.publish_decided(items, out);
            }
        }
        out.push(StorageAction::SetWriterEpoch(self.writer_epoch()));
        out.push(StorageAction::WriterSlotsChanged);
    }
    /// Discards the buffered log records and decided transactions that have not reached the log or the row
    /// store.
    fn discard_pending(&mut self) {
        self.log.clear();
        self.unlogged.clear();
        self.logged.clear();
    }
    /// Handles the completion of [`StorageAction::FinishCopy`].
    pub fn on_copy_durable(&mut self, node: &mut dyn StorageNodeAccess, out: &mut Vec<StorageAction>) {
        self.with_readmission(node, out, Readmission::on_rows_durable);
    }
    /// Handles the completion of [`StorageAction::Readmit`]. `segment` is the new log's segment.
    pub fn on_readmitted(&mut self, membership: Membership, generation: DiskGeneration, segment: u64) {
        (self.disk.membership, self.disk.generation, self.disk.damage) = (membership, generation, None);
        self.join = None;
        self.discard_pending();
        self.log.segments = [(segment, self.acceptor.ordering().ordered().clone())].into();
    }
}
