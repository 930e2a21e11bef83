//! Models linearizable reads under a lease (RFC 8), with one reader, one writer and one transaction.
//!
//! A storage node grants a lease whenever it tells the reader which transactions to wait for (the read
//! index). The writer acknowledges the commit once the reader has applied the transaction, or once a write
//! quorum of the nodes that accepted the transaction report that the reader has no lease.

use std::time::Instant;

use stateright::{Model, Property};

use super::injected_bugs::{InjectedProtocolBug, ProtocolRules};
use super::properties::TIME_LEFT;

const NODES: usize = 3;
/// Size of both the read quorum and the write quorum.
const QUORUM: usize = 2;

/// R1: a local read under a lease sees every acknowledged write.
pub(crate) const LINEARIZABLE: &str = "R1 acknowledged is seen";
/// Witness (a state that must be reachable): the transaction is acknowledged because the reader has applied
/// it.
pub(crate) const READER_APPLIED: &str = "W11 the reader has it";
/// Witness (a state that must be reachable): the transaction is acknowledged before the reader has applied
/// it, because the reader has no lease.
pub(crate) const LEASE_EXPIRED: &str = "W12 the lease is over";

/// A storage node, its message in flight, and what the reader and writer know about it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ReadLeaseModelNode {
    /// The node has accepted the transaction.
    accepted: bool,
    /// Whether the node assumes that the reader may still hold a lease from it.
    granted: bool,
    /// Set while a response that grants a lease is in flight: true if the response tells the reader to wait
    /// for the transaction.
    response: Option<bool>,
    /// The reader relies on this node's lease.
    leased: bool,
    /// The writer has learned that the reader has no lease from this node.
    reported_no_lease: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ReadLeaseState {
    nodes: [ReadLeaseModelNode; NODES],
    /// The reader waits for the transaction before it reads.
    awaited: bool,
    applied: bool,
    /// The writer knows that the reader has applied the transaction.
    apply_reported: bool,
    acknowledged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadLeaseStep {
    /// The reader's read index request reaches a node.
    RequestLease(usize),
    /// The node's response reaches the reader.
    ReceiveLease(usize),
    /// The lease expires at the reader, and a response still in flight arrives too late.
    ExpireAtReader(usize),
    /// The lease expires at the node.
    ExpireAtNode(usize),
    /// The node restarts.
    Restart(usize),
    /// The node accepts the transaction.
    Accept(usize),
    /// The node reports to the writer that the reader has no lease.
    ReportNoLease(usize),
    /// The reader applies the transaction.
    Apply,
    /// The reader reports to the writer that it has applied the transaction.
    ReportApplied,
    /// The writer acknowledges the commit to its client.
    Acknowledge,
}

pub(crate) struct ReadLeaseModel {
    pub(crate) rules: ProtocolRules,
    pub(crate) deadline: Instant,
}

impl ReadLeaseState {
    fn count(&self, is: impl Fn(&ReadLeaseModelNode) -> bool) -> usize {
        self.nodes.iter().filter(|node| is(node)).count()
    }
    fn committed(&self) -> bool {
        self.count(|node| node.accepted) >= QUORUM
    }
    fn can_read_locally(&self) -> bool {
        self.count(|node| node.leased) >= QUORUM && (self.applied || !self.awaited)
    }
}

impl Model for ReadLeaseModel {
    type State = ReadLeaseState;
    type Action = ReadLeaseStep;

    fn init_states(&self) -> Vec<ReadLeaseState> {
        vec![ReadLeaseState::default()]
    }

    fn actions(&self, state: &ReadLeaseState, steps: &mut Vec<ReadLeaseStep>) {
        for (index, node) in state.nodes.iter().enumerate() {
            let counts = node.leased || node.response.is_some();
            let may_end = !counts || self.rules.has(InjectedProtocolBug::LeaseEndsAtNodeFirst);
            let may_say =
                node.accepted || self.rules.has(InjectedProtocolBug::NoLeaseReportWithoutTransaction);
            let each = [
                (node.response.is_none(), ReadLeaseStep::RequestLease(index)),
                (node.response.is_some(), ReadLeaseStep::ReceiveLease(index)),
                (counts, ReadLeaseStep::ExpireAtReader(index)),
                (node.granted && may_end, ReadLeaseStep::ExpireAtNode(index)),
                (node.granted, ReadLeaseStep::Restart(index)),
                (!node.accepted, ReadLeaseStep::Accept(index)),
                (!node.granted && may_say, ReadLeaseStep::ReportNoLease(index)),
            ];
            steps.extend(each.into_iter().filter(|(can, _)| *can).map(|(_, step)| step));
        }
        let clear = state.count(|node| node.reported_no_lease) >= QUORUM;
        let all = [
            (state.committed() && !state.applied, ReadLeaseStep::Apply),
            (state.applied && !state.apply_reported, ReadLeaseStep::ReportApplied),
            (
                state.committed() && !state.acknowledged && (state.apply_reported || clear),
                ReadLeaseStep::Acknowledge,
            ),
        ];
        steps.extend(all.into_iter().filter(|(can, _)| *can).map(|(_, step)| step));
    }

    fn next_state(&self, last: &ReadLeaseState, step: ReadLeaseStep) -> Option<ReadLeaseState> {
        let mut state = *last;
        match step {
            ReadLeaseStep::RequestLease(index) => {
                let node = &mut state.nodes[index];
                node.granted = true;
                node.response =
                    Some(node.accepted && !self.rules.has(InjectedProtocolBug::LeaseWithoutReadIndex));
            }
            ReadLeaseStep::ReceiveLease(index) => {
                let node = &mut state.nodes[index];
                node.leased = true;
                state.awaited |= node.response.take()?;
            }
            ReadLeaseStep::ExpireAtReader(index) => {
                (state.nodes[index].leased, state.nodes[index].response) = (false, None);
            }
            ReadLeaseStep::ExpireAtNode(index) => state.nodes[index].granted = false,
            ReadLeaseStep::Restart(index) => {
                state.nodes[index].granted = !self.rules.has(InjectedProtocolBug::LeasesForgottenAtStart)
            }
            ReadLeaseStep::Accept(index) => state.nodes[index].accepted = true,
            ReadLeaseStep::ReportNoLease(index) => state.nodes[index].reported_no_lease = true,
            ReadLeaseStep::Apply => state.applied = true,
            ReadLeaseStep::ReportApplied => state.apply_reported = true,
            ReadLeaseStep::Acknowledge => state.acknowledged = true,
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(TIME_LEFT, |model, _| Instant::now() < model.deadline),
            Property::<Self>::always(LINEARIZABLE, |_, state| {
                !state.acknowledged || state.applied || !state.can_read_locally()
            }),
            Property::<Self>::sometimes(READER_APPLIED, |_, state| {
                state.acknowledged && state.apply_reported && state.can_read_locally()
            }),
            Property::<Self>::sometimes(LEASE_EXPIRED, |_, state| state.acknowledged && !state.applied),
        ]
    }
}
