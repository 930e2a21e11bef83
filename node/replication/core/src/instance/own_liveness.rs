//! Reports whether this instance can commit, and gives way to the others if it cannot ([`crate::liveness`]).

use super::{InstanceAction, InstanceStateMachine, ReplyHandleTypes};
use crate::coordinator::Millis;
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::liveness::FAILURE_GRACE_MS;
use crate::quorum::ClusterMode;
use crate::storage_links::HEARTBEAT_MS;
use crate::wire::{ReachableQuorum, Request};

/// How long a replica must have the write quorum that the writer lacks before the writer steps down. A replica can
/// notice the loss of storage nodes one heartbeat later than the writer.
const YIELD_AFTER_MS: Millis = FAILURE_GRACE_MS + HEARTBEAT_MS;

#[derive(Default)]
pub(super) struct OwnLiveness {
    reported: ReachableQuorum,
    /// Since when this instance has lacked a write quorum.
    unable_since: Option<Millis>,
    /// Since when another instance has had one meanwhile.
    replaceable_since: Option<Millis>,
}

impl OwnLiveness {
    /// Returns the report for a new connection, on which the storage node assumes a write quorum.
    pub(super) fn announcement(&self) -> Option<Request> {
        self.unable_since.map(|_| Request::ReachableQuorum(self.reported))
    }

    pub(super) fn has_failed(&self, now: Millis) -> bool {
        self.unable_since.is_some_and(|since| now - since >= FAILURE_GRACE_MS)
    }
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    pub(super) fn poll_liveness(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let (now, own) = (self.now, &mut self.own_liveness);
        let reachable = match self.links.answering_count(now) {
            _ if is_injected(InjectedBug::AliveWithoutQuorum) => ReachableQuorum::Write,
            count if count >= self.config.quorum.write() => ReachableQuorum::Write,
            count if count >= self.config.quorum.read() => ReachableQuorum::Read,
            _ => ReachableQuorum::None,
        };
        let is_unable = reachable != ReachableQuorum::Write;
        let is_replaceable = self.election.observe_instances(!is_unable, now) && is_unable;
        own.unable_since = is_unable.then(|| own.unable_since.unwrap_or(now));
        own.replaceable_since = is_replaceable.then(|| own.replaceable_since.unwrap_or(now));
        let should_yield = own.replaceable_since.is_some_and(|since| now - since >= YIELD_AFTER_MS);
        if std::mem::replace(&mut own.reported, reachable) != reachable {
            out.push(InstanceAction::Broadcast(Request::ReachableQuorum(reachable)));
            self.links.expedite_heartbeat();
            self.send_heartbeat_if_due(out);
        }
        if should_yield
            && self.mode() == ClusterMode::SingleMaster
            && self.writer_state.held_stream().is_some()
        {
            self.lose_writer_slot("it cannot reach a write quorum of storage nodes, and a replica can", out);
            self.links.expedite_heartbeat();
            self.send_heartbeat_if_due(out);
        }
    }
}
