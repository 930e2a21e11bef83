//! The direct connections between multi-master instances: which instances to dial, and which connections are
//! known to work (RFC 21).
//!
//! A link is *confirmed* once the other instance has answered a ping. While a link is confirmed, both sides
//! let the slower path through the storage nodes rest. Any sign that a commit was delayed makes the link
//! unconfirmed until the next ping is answered. Messages are sent on every link, confirmed or not.
//!
//! The state of a link affects only latency and the number of messages, and never safety.

use std::collections::BTreeMap;

use super::{InstanceAction, InstanceStateMachine, ReplyHandleTypes};
use crate::coordinator::Millis;
use crate::ids::{Incarnation, TxnId, TxnOutcome, WriterSlot};
use crate::invariants::debug_assert_invariant;
use crate::quorum::ClusterMode;
use crate::txn::SharedTxn;
use crate::wire::{InstanceAddress, InstanceInfo, InstanceMessage, Request, WriterSlotSet};

/// Minimum interval between pings on one link. It also limits how often a link changes its state.
const PING_INTERVAL_MS: Millis = 100;
/// Maximum number of commits per link that are reported once they are applied. The feed reports further ones.
const UNAPPLIED_MAX: usize = 1_024;

/// Another instance that this instance must connect to. Of each pair, the higher ordinal connects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DialTarget {
    pub incarnation: Incarnation,
    pub name: String,
    pub address: InstanceAddress,
}

/// An event on the direct connections to the other instances.
#[derive(Debug)]
pub enum DirectLinkEvent {
    /// This instance accepts connections at this address. An instance without an address uses no direct links.
    Listening(InstanceAddress),
    /// The handshake with the instance that uses this writer slot is complete.
    Up(Incarnation, WriterSlot),
    /// The connection to the instance was lost.
    Down(Incarnation),
    /// The instance has sent a message.
    Message(Incarnation, InstanceMessage),
}

struct DirectLink {
    writer_slot: WriterSlot,
    /// The number of the ping whose response confirms the link, or `None` if the link is confirmed.
    awaited_ping: Option<u64>,
    next_ping_at: Millis,
    /// Whether the other instance has commits that are applied here but not yet reported to it.
    has_unreported: bool,
    /// The commits that the other instance has sent, until they are applied here.
    unapplied: Vec<TxnId>,
}

#[derive(Default)]
pub(super) struct DirectLinks {
    address: Option<InstanceAddress>,
    targets: BTreeMap<Incarnation, DialTarget>,
    links: BTreeMap<Incarnation, DirectLink>,
    pings: u64,
    /// The writers with confirmed links, as last sent to the storage nodes.
    announced: Option<WriterSlotSet>,
}

impl DirectLinks {
    /// Returns the instances whose links are confirmed, with their writer slots.
    pub(super) fn confirmed(&self) -> impl Iterator<Item = (Incarnation, WriterSlot)> + '_ {
        let confirmed = self.links.iter().filter(|(_, link)| link.awaited_ping.is_none());
        confirmed.map(|(instance, link)| (*instance, link.writer_slot))
    }
    pub(super) fn is_connected(&self, instance: Incarnation) -> bool {
        self.links.contains_key(&instance)
    }
    pub(super) fn confirmed_writers(&self) -> WriterSlotSet {
        self.confirmed().map(|(_, writer_slot)| writer_slot).collect()
    }
    /// Schedules a report of the applied position to the instances that use the writer slot.
    pub(super) fn mark_unreported(&mut self, writer_slot: WriterSlot) {
        self.links.values_mut().for_each(|link| link.has_unreported |= link.writer_slot == writer_slot);
    }
    /// Returns the request that tells a storage node this instance's address and its confirmed links.
    pub(super) fn announcement(&self) -> Option<Request> {
        Some(Request::DirectLinks { address: self.address?, writers: self.announced? })
    }
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    pub(super) fn handle_direct_link_event(
        &mut self,
        event: DirectLinkEvent,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        match event {
            // Only different multi-master writers exchange commits.
            _ if self.mode() == ClusterMode::SingleMaster => {}
            DirectLinkEvent::Up(_, writer_slot) if writer_slot == self.own_writer_slot() => {}
            DirectLinkEvent::Listening(address) => self.direct.address = Some(address),
            DirectLinkEvent::Up(instance, writer_slot) => {
                self.unconfirm_link(instance);
                self.direct.pings += 1;
                let awaited_ping = Some(self.direct.pings);
                let link = DirectLink {
                    writer_slot,
                    awaited_ping,
                    next_ping_at: 0,
                    has_unreported: true,
                    unapplied: Vec::new(),
                };
                self.direct.links.insert(instance, link);
            }
            DirectLinkEvent::Down(instance) => {
                self.unconfirm_link(instance);
                self.direct.links.remove(&instance);
                self.stop_relaying_through(instance, out);
            }
            DirectLinkEvent::Message(instance, message) => {
                self.handle_instance_message(instance, message, out)
            }
        }
    }

    fn handle_instance_message(
        &mut self,
        from: Incarnation,
        message: InstanceMessage,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        let own_slot = self.own_writer_slot();
        let Some(link) = self.direct.links.get_mut(&from) else { return };
        let sender_slot = link.writer_slot;
        match message {
            InstanceMessage::Ping(number) => {
                out.push(InstanceAction::SendToInstance(from, InstanceMessage::Pong(number)));
            }
            InstanceMessage::Pong(number) => {
                if link.awaited_ping.take_if(|awaited| *awaited == number).is_some() {
                    self.decisions.set_direct(from, true, self.time);
                }
            }
            InstanceMessage::Committed(txn) if txn.id.writer_slot == sender_slot => {
                self.on_direct_commit(from, txn);
            }
            InstanceMessage::RelayedCommit(txn) if txn.id.writer_slot != own_slot => {
                self.on_direct_commit(from, txn);
            }
            InstanceMessage::AppliedBy { txn, readers } => self.on_distributed(txn, &readers, out),
            InstanceMessage::Aborted(txn) if txn.writer_slot == sender_slot => {
                self.on_direct_outcome(txn, None);
            }
            InstanceMessage::Applied(applied) => {
                self.awaiting_readers.applied(from, &applied);
                self.acknowledge_visible_commits(out);
            }
            InstanceMessage::Propose { txn, committed } if txn.id.writer_slot == sender_slot => {
                self.on_relay_request(from, txn, committed, out);
            }
            InstanceMessage::Votes(votes) => self.on_relayed_votes(votes, out),
            // The SQL threads exchange these.
            InstanceMessage::SkipIds { .. } | InstanceMessage::SkippedIds { .. } => {}
            // Apart from a relay, an instance speaks only for its own writer slot.
            InstanceMessage::Hello { .. }
            | InstanceMessage::Committed(_)
            | InstanceMessage::RelayedCommit(_)
            | InstanceMessage::Aborted(_)
            | InstanceMessage::Propose { .. } => {}
        }
    }

    /// Handles another writer's commit. The instance that has sent it is told when it has been applied.
    fn on_direct_commit(&mut self, from: Incarnation, txn: SharedTxn) {
        if let Some(link) =
            self.direct.links.get_mut(&from).filter(|link| link.unapplied.len() < UNAPPLIED_MAX)
        {
            link.unapplied.push(txn.id);
        }
        self.shared_rounds.load.on_other_commit(self.time);
        self.on_direct_outcome(txn.id, Some(txn));
    }

    /// Sends the outcome of one of this instance's transactions to the linked instances that `is_recipient` selects.
    pub(super) fn send_outcome_directly(
        &self,
        txn: &SharedTxn,
        outcome: TxnOutcome,
        is_recipient: impl Fn(WriterSlot) -> bool,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        let message = || match outcome {
            TxnOutcome::Commit => InstanceMessage::Committed(txn.clone()),
            TxnOutcome::Abort => InstanceMessage::Aborted(txn.id),
        };
        let links = self.direct.links.iter().filter(|(_, link)| is_recipient(link.writer_slot));
        out.extend(links.map(|(to, _)| InstanceAction::SendToInstance(*to, message())));
    }

    /// Returns to the path through the storage nodes for one instance, until that instance answers a ping.
    pub(super) fn unconfirm_link(&mut self, instance: Incarnation) {
        let confirmed = self.direct.links.get_mut(&instance).filter(|link| link.awaited_ping.is_none());
        let Some(link) = confirmed else { return };
        self.direct.pings += 1;
        link.awaited_ping = Some(self.direct.pings);
        // The last direct report may have been lost.
        self.applied_unreported = true;
        self.decisions.set_direct(instance, false, self.time);
    }

    /// Unconfirms the links to the instances that match the condition.
    pub(super) fn unconfirm_links(&mut self, condition: impl Fn(&Self, Incarnation, WriterSlot) -> bool) {
        let matching = self.direct.confirmed().filter(|(instance, slot)| condition(self, *instance, *slot));
        for (instance, _) in matching.collect::<Vec<_>>() {
            self.unconfirm_link(instance);
        }
    }

    /// Unconfirms the link to a writer, because one of its transactions did not arrive directly in time.
    pub(super) fn unconfirm_writer(&mut self, writer_slot: WriterSlot) {
        self.unconfirm_links(|_, _, linked_slot| linked_slot == writer_slot);
    }

    /// Records the addresses in one storage node's topology, and forgets the instances that have left.
    pub(super) fn update_dial_targets(
        &mut self,
        reported: Vec<DialTarget>,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        if self.direct.address.is_none() {
            return;
        }
        let mut targets = self.direct.targets.clone();
        targets.extend(reported.into_iter().map(|target| (target.incarnation, target)));
        targets.retain(|instance, _| self.election.instance(*instance).is_some_and(|info| info.connected));
        if targets != self.direct.targets {
            out.push(InstanceAction::Dial(targets.values().cloned().collect()));
            self.direct.targets = targets;
        }
    }

    /// Sends the pings, the reports of the applied position, and the announcement that are due.
    pub(super) fn poll_direct_links(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let applied = self.direct_commits.reportable(&self.applied);
        debug_assert_invariant!(
            self.applied.covers(&applied),
            "an instance reports only what it has applied: {applied} at {}",
            self.applied
        );
        for (instance, link) in &mut self.direct.links {
            let has_applied = link.unapplied.extract_if(.., |txn| applied.sees(*txn)).count() > 0;
            if std::mem::take(&mut link.has_unreported) || has_applied {
                out.push(InstanceAction::SendToInstance(
                    *instance,
                    InstanceMessage::Applied(applied.clone()),
                ));
            }
            if let Some(number) = link.awaited_ping.filter(|_| self.now >= link.next_ping_at) {
                link.next_ping_at = self.now + PING_INTERVAL_MS;
                out.push(InstanceAction::SendToInstance(*instance, InstanceMessage::Ping(number)));
            }
        }
        let writers = self.direct.confirmed_writers();
        if self.direct.address.is_some() && self.direct.announced.replace(writers) != Some(writers) {
            out.extend(self.direct.announcement().map(InstanceAction::Broadcast));
        }
    }
}

/// Returns the instances in a topology that an instance with this ordinal must connect to.
pub(super) fn dial_targets(instances: &[InstanceInfo], ordinal: u16) -> Vec<DialTarget> {
    let target = |info: &InstanceInfo| {
        let address = info.address.filter(|_| info.ordinal < ordinal)?;
        Some(DialTarget { incarnation: info.incarnation, name: info.name.clone(), address })
    };
    instances.iter().filter_map(target).collect()
}
