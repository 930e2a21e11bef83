//! Lets the multi-master writers share voting rounds while several of them are busy (RFC 21).
//!
//! ```text
//! writer ── Propose ─▶ relay ── all writers' proposals, in one frame ─▶ storage nodes
//! writer ◀── Votes ─── relay ◀───────────────────────────────── votes ── storage nodes
//! ```
//!
//! The *relay* is the linked instance with the lowest writer slot. It decides nothing: a proposal keeps its id,
//! the storage nodes vote, and the writer counts the votes. A writer that does not get the votes in time sends
//! the same proposal to the storage nodes itself.
//!
//! This module is the writer's side. `round_packer` is the relay's side, and `distribution` delivers the commits.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::decisions::commit_decision;
use super::round_packer::proposal_of_reply;
use super::{InstanceAction, InstanceStateMachine, ReplyHandleTypes};
use crate::coordinator::Millis;
use crate::ids::{Incarnation, TxnId};
use crate::txn::SharedTxn;
use crate::wire::{InstanceMessage, RelayedVotes, Request};

/// How long a writer sends its proposals directly after a relay has failed it.
const SUSPENSION_MS: Millis = 2_000;
/// The load at which a writer starts sharing rounds, and the load below which it stops. Relaying adds two
/// network hops to a commit, which pays off only if it saves the storage nodes several log writes.
const START_LOAD: u32 = 4 * LOAD_SCALE;
const STOP_LOAD: u32 = 2 * LOAD_SCALE;
/// The load is a fixed-point number with this many units per commit.
const LOAD_SCALE: u32 = 64;
/// Maximum number of other writers' commits that count toward one measurement of the load.
const ARRIVALS_MAX: usize = 16;

/// When an instance's proposals may travel through another instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RoundSharing {
    /// The instance neither uses a relay nor acts as one.
    Never,
    /// The instance uses a relay while the other writers are busy.
    #[default]
    UnderLoad,
    /// The instance uses a relay at any load, so that a simulation with few clients covers relaying.
    Always,
}

/// Measures the load: how many commits the other writers make in the time of two of this writer's votes.
#[derive(Default)]
pub(super) struct LoadEstimator {
    /// When the other writers' latest commits arrived.
    arrivals: VecDeque<Duration>,
    /// The proposal that is being timed, and when it was made.
    sample: Option<(TxnId, Duration)>,
    average: u32,
    is_high: bool,
}

impl LoadEstimator {
    pub(super) fn on_other_commit(&mut self, now: Duration) {
        if self.arrivals.len() == ARRIVALS_MAX {
            self.arrivals.pop_front();
        }
        self.arrivals.push_back(now);
    }
    pub(super) fn on_decided(&mut self, txn: TxnId, now: Duration) {
        let Some((_, proposed)) = self.sample.take_if(|(sampled, _)| *sampled <= txn) else { return };
        // The commits of a shared round arrive together, so use their rate over several rounds.
        let window = 2 * now.saturating_sub(proposed);
        let span = self.arrivals.front().map_or(window, |oldest| now.saturating_sub(*oldest).max(window));
        let arrivals = self.arrivals.len() as u128 * u128::from(LOAD_SCALE);
        let load = (arrivals * window.as_micros() / span.as_micros().max(1)) as u32;
        self.average = (3 * self.average + load) / 4;
        self.is_high = self.average >= if self.is_high { STOP_LOAD } else { START_LOAD };
    }
}

/// One of this instance's proposals that a relay has not answered yet.
struct RelayedProposal {
    relay: Incarnation,
    txn: SharedTxn,
    /// The commits whose decisions were handed to the relay with the proposal.
    committed: Vec<TxnId>,
    deadline: Millis,
}

#[derive(Default)]
pub(super) struct SharedRounds {
    pub(super) policy: RoundSharing,
    pub(super) load: LoadEstimator,
    unanswered: BTreeMap<TxnId, RelayedProposal>,
    suspended_until: Millis,
    /// Number of proposals that were sent through a relay.
    pub(super) relayed: u64,
}

impl SharedRounds {
    pub(super) fn is_busy(&self) -> bool {
        !self.unanswered.is_empty()
    }
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    /// Sends one of this instance's new proposals to a relay, to its own next shared round, or to the storage
    /// nodes.
    pub(super) fn route_proposal(&mut self, txn: SharedTxn, out: &mut Vec<InstanceAction<A>>) {
        self.shared_rounds.load.sample.get_or_insert((txn.id, self.time));
        // A storage node may answer a large transaction with a request for its payload, which only the writer has.
        let may_share = txn.bulk.is_none() && self.shared_rounds.policy != RoundSharing::Never;
        if let Some(relay) = self.choose_relay().filter(|_| may_share) {
            let committed = self.decisions.take_unsent();
            let request = InstanceMessage::Propose { txn: txn.clone(), committed: committed.clone() };
            out.push(InstanceAction::SendToInstance(relay, request));
            let deadline = self.now + 2 * self.coordinator.vote_round_trip.timeout();
            self.shared_rounds.unanswered.insert(txn.id, RelayedProposal { relay, txn, committed, deadline });
            self.shared_rounds.relayed += 1;
        } else if may_share && self.packer.serves_others(self.own_writer_slot()) {
            self.packer.enqueue(None, txn, Vec::new());
        } else {
            out.push(InstanceAction::Broadcast(Request::Propose(txn)));
        }
    }

    fn choose_relay(&self) -> Option<Incarnation> {
        let SharedRounds { policy, load, suspended_until, .. } = &self.shared_rounds;
        if self.now < *suspended_until || !(load.is_high || *policy == RoundSharing::Always) {
            return None;
        }
        let (relay, writer_slot) = self.direct.confirmed().min_by_key(|(_, writer_slot)| *writer_slot)?;
        (writer_slot < self.own_writer_slot()).then_some(relay)
    }

    /// Counts the storage nodes' replies that a relay has passed on.
    pub(super) fn on_relayed_votes(&mut self, votes: RelayedVotes, out: &mut Vec<InstanceAction<A>>) {
        let RelayedVotes { txn, generations, replies, distributed_to } = votes;
        let Some(proposal) = self.shared_rounds.unanswered.remove(&txn) else { return };
        let was_sent = !replies.is_empty();
        // Replies form a quorum only if they were sent under the same disk generations (RFC 5).
        if generations == self.coordinator.generations() {
            self.distribution.expect_report(proposal.relay, &proposal.txn, distributed_to, self.time);
            for (node, reply) in replies {
                if usize::from(node.0) < self.config.quorum.nodes() && proposal_of_reply(&reply) == Some(txn)
                {
                    self.handle_reply(node, reply, out);
                }
            }
        }
        if !was_sent || self.coordinator.lacks_votes(txn) {
            self.send_without_relay(proposal, out);
        }
    }

    /// Sends a proposal and the decisions before it to the storage nodes, which may have them already.
    fn send_without_relay(&mut self, proposal: RelayedProposal, out: &mut Vec<InstanceAction<A>>) {
        self.shared_rounds.suspended_until = self.now + SUSPENSION_MS;
        out.extend(proposal.committed.into_iter().map(commit_decision).map(InstanceAction::Broadcast));
        if self.coordinator.lacks_votes(proposal.txn.id) {
            out.push(InstanceAction::Broadcast(Request::Propose(proposal.txn)));
        }
    }

    /// Sends all proposals that an instance has not answered to the storage nodes.
    pub(super) fn stop_relaying_through(&mut self, relay: Incarnation, out: &mut Vec<InstanceAction<A>>) {
        let failed = self.shared_rounds.unanswered.extract_if(.., |_, proposal| proposal.relay == relay);
        for (_, proposal) in failed.collect::<Vec<_>>() {
            self.send_without_relay(proposal, out);
        }
        self.take_over_distribution(|commit| commit.relay == relay, out);
    }

    pub(super) fn poll_relayed_proposals(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let overdue = self.shared_rounds.unanswered.values().find(|proposal| proposal.deadline <= self.now);
        if let Some(relay) = overdue.map(|proposal| proposal.relay) {
            self.stop_relaying_through(relay, out);
        }
    }
}
