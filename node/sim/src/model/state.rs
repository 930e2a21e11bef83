//! The state of the voting model: each node's durable state, and every message ever sent.
//!
//! Messages are never removed. This covers loss, delay, reordering and duplication, as well as arbitrarily
//! slow or crashed writers, recoverers and nodes. A restart is modelled as slowness. A message is kept only
//! as far as it can still have an effect: a vote forever, and a promise until its ballot is used.

use std::hash::{Hash, Hasher};

use node_core::ids::TxnOutcome;

use super::setup::{BALLOTS, Ballot, FIRST_PROPOSER, KEYS, PROPOSERS, TxnSet};

/// A storage node's durable vote in the first (fast) round of a commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum FastVote {
    /// The node has not voted yet.
    #[default]
    None,
    Accept,
    Reject,
}

/// A promise that has been sent to its proposer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SentPromise {
    /// Whether the promise has been sent.
    pub(crate) sent: bool,
    /// The node's first-round (fast) vote.
    pub(crate) vote: FastVote,
    /// The highest accepted ballot, and its value.
    pub(crate) accepted: Option<(Ballot, TxnOutcome)>,
    /// The decision, if the node knows it.
    pub(crate) decided: Option<TxnOutcome>,
    /// Whether the node had received the transaction's proposal.
    pub(crate) record: bool,
    /// Conflicting transactions that have write intents on the node.
    pub(crate) holders: TxnSet,
}

/// What one node knows of one transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeTxnState {
    /// The node's fast vote, which is dropped once the transaction is decided.
    pub(crate) vote: FastVote,
    /// The highest promised ballot.
    pub(crate) promised: Ballot,
    /// The highest accepted classic ballot, and its value.
    pub(crate) accepted: Option<(Ballot, TxnOutcome)>,
    /// The decision, once known.
    pub(crate) decided: Option<TxnOutcome>,
    /// Whether the node has received the transaction's proposal, which lists its writes and read checks.
    pub(crate) record: bool,
    /// Whether the transaction is committed and the node knows its read checks. Only set if another
    /// transaction deletes (seals) one of the checked keys.
    pub(crate) checks_known: bool,
    /// Whether the node knows that a write quorum knows the decision. Only used with the injected bug
    /// `ChecksHeldUntilQuorumKnows`.
    pub(crate) known_by_quorum: bool,
    /// Whether the node has sent a first-round vote that accepts the transaction.
    pub(crate) sent_accept: bool,
    /// Whether the node has sent a first-round vote that rejects the transaction.
    pub(crate) sent_reject: bool,
    /// The `Accepted` messages that the node has sent, one bit per ballot.
    pub(crate) sent_accepted: u8,
    /// The promises that the node has sent, by proposer.
    pub(crate) promises: [SentPromise; PROPOSERS],
}

fn pack_outcome(outcome: Option<TxnOutcome>) -> u64 {
    match outcome {
        None => 0,
        Some(TxnOutcome::Commit) => 1,
        Some(TxnOutcome::Abort) => 2,
    }
}

fn pack_accepted(accepted: Option<(Ballot, TxnOutcome)>) -> u64 {
    accepted.map_or(0, |(ballot, value)| u64::from(ballot) << 2 | pack_outcome(Some(value)))
}

impl SentPromise {
    /// Packs the promise into 15 bits.
    fn packed(&self) -> u64 {
        u64::from(self.sent)
            | (self.vote as u64) << 1
            | pack_accepted(self.accepted) << 3
            | pack_outcome(self.decided) << 8
            | u64::from(self.record) << 10
            | u64::from(self.holders.0) << 11
    }
}

impl NodeTxnState {
    /// Packs all fields except the promises into the low 25 bits.
    fn packed(&self) -> u64 {
        (self.vote as u64)
            | u64::from(self.promised) << 2
            | pack_accepted(self.accepted) << 5
            | pack_outcome(self.decided) << 10
            | u64::from(self.record) << 12
            | u64::from(self.known_by_quorum) << 13
            | u64::from(self.sent_accept) << 14
            | u64::from(self.sent_reject) << 15
            | u64::from(self.sent_accepted) << 16
            | u64::from(self.checks_known) << 24
    }
    /// Returns whether the transaction has a write intent on this node.
    pub(crate) fn has_intent(&self) -> bool {
        self.decided.is_none()
            && (self.vote == FastVote::Accept || matches!(self.accepted, Some((_, TxnOutcome::Commit))))
    }
    /// Returns whether the node knows anything about the transaction.
    pub(crate) fn is_known(&self) -> bool {
        self.record || self.vote != FastVote::None || self.promised > 0 || self.accepted.is_some()
    }
}

// Hash the state packed into two machine words. Hashing it field by field would take a third of the run time.
impl Hash for NodeTxnState {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let [first, second, third] = &self.promises;
        state.write_u64(self.packed() | first.packed() << 32);
        state.write_u64(second.packed() | third.packed() << 32);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct AcceptorState<const T: usize> {
    pub(crate) txns: [NodeTxnState; T],
    /// The highest committed version known, by key.
    pub(crate) latest: [u8; KEYS],
    /// The ballot of the last writer takeover (fence) that the node granted, or 0 if there is none.
    pub(crate) fence: Ballot,
    /// The proposers whose epoch closures the node has accepted, as a bit mask.
    pub(crate) closures: u8,
}

/// An epoch closure: a new writer's final list of the old epochs' transactions and their outcomes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ModelEpochClosure {
    /// Whether the new writer has sent this epoch closure to the storage nodes.
    pub(crate) sent: bool,
    /// Transactions listed as committed.
    pub(crate) commits: TxnSet,
    /// Transactions listed as aborted.
    pub(crate) aborts: TxnSet,
    /// Transactions that are not listed because one of the responding storage nodes already knew their
    /// outcomes.
    pub(crate) settled: TxnSet,
}

/// The outcomes chosen for a transaction, recorded as soon as a quorum exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ChosenOutcomes {
    pub(crate) commit: bool,
    pub(crate) abort: bool,
}

impl ChosenOutcomes {
    pub(crate) fn outcome(self) -> Option<TxnOutcome> {
        match (self.commit, self.abort) {
            (true, _) => Some(TxnOutcome::Commit),
            (false, true) => Some(TxnOutcome::Abort),
            (false, false) => None,
        }
    }
    pub(crate) fn has(self, outcome: TxnOutcome) -> bool {
        match outcome {
            TxnOutcome::Commit => self.commit,
            TxnOutcome::Abort => self.abort,
        }
    }
    pub(crate) fn add(&mut self, outcome: TxnOutcome) {
        match outcome {
            TxnOutcome::Commit => self.commit = true,
            TxnOutcome::Abort => self.abort = true,
        }
    }
}

/// A state of the model with N nodes and T transactions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct VotingState<const N: usize, const T: usize> {
    /// The nodes, sorted because they are interchangeable.
    pub(crate) nodes: [AcceptorState<T>; N],
    /// Values proposed, by transaction and classic ballot.
    pub(crate) proposed: [[Option<TxnOutcome>; BALLOTS]; T],
    pub(crate) chosen: [ChosenOutcomes; T],
    /// Transactions that committed after another commit had made them stale.
    pub(crate) out_of_order: TxnSet,
    /// Transactions that have at some point been decided on every node.
    pub(crate) decided_everywhere: TxnSet,
    /// Each proposer's epoch closure, its final list of the old epochs' transactions.
    pub(crate) closures: [ModelEpochClosure; PROPOSERS],
}

impl<const N: usize, const T: usize> VotingState<N, T> {
    pub(crate) fn empty() -> VotingState<N, T> {
        let node =
            AcceptorState { txns: [NodeTxnState::default(); T], latest: [0; KEYS], fence: 0, closures: 0 };
        VotingState {
            nodes: [node; N],
            proposed: [[None; BALLOTS]; T],
            chosen: [ChosenOutcomes::default(); T],
            out_of_order: TxnSet::NONE,
            decided_everywhere: TxnSet::NONE,
            closures: [ModelEpochClosure::default(); PROPOSERS],
        }
    }
    pub(crate) fn count(&self, condition: impl Fn(&AcceptorState<T>) -> bool) -> usize {
        self.nodes.iter().filter(|node| condition(node)).count()
    }
    /// Returns the state with the first two transactions swapped, for setups in which they are symmetric.
    pub(crate) fn swapped(&self) -> VotingState<N, T> {
        let mut other = *self;
        other.proposed.swap(0, 1);
        other.chosen.swap(0, 1);
        other.out_of_order = other.out_of_order.swapped();
        other.decided_everywhere = other.decided_everywhere.swapped();
        for node in &mut other.nodes {
            node.txns.swap(0, 1);
            for promise in node.txns.iter_mut().flat_map(|txn| &mut txn.promises) {
                promise.holders = promise.holders.swapped();
            }
        }
        other.nodes.sort_unstable();
        other
    }
}

impl<const N: usize, const T: usize> std::fmt::Debug for VotingState<N, T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for txn in 0..T {
            let proposed: Vec<String> = (1..BALLOTS)
                .filter_map(|ballot| self.proposed[txn][ballot].map(|value| format!("{value:?}@{ballot}")))
                .collect();
            write!(f, "\n  txn {txn} chosen {:?} proposed {proposed:?}", self.chosen[txn])?;
        }
        for (index, closure) in self.closures.iter().enumerate().filter(|(_, closure)| closure.sent) {
            write!(f, "\n  closing@{} {closure:?}", FIRST_PROPOSER + index as u8)?;
        }
        for (index, node) in self.nodes.iter().enumerate() {
            write!(
                f,
                "\n  node {index} latest {:?} fence {} closings {:b}",
                node.latest, node.fence, node.closures
            )?;
            for (txn, at) in node.txns.iter().enumerate() {
                write!(f, "\n    txn {txn} {at:?}")?;
            }
        }
        Ok(())
    }
}
