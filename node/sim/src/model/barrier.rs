//! Models the schema change barrier (RFC 15). One writer runs a transaction under the old table definition,
//! while another instance makes the table read-only and then reads its rows.
//!
//! Voting is covered by the voting model. This model assumes two of its properties: the transaction is not
//! chosen after the new definition (P2o), and it is chosen only once a write quorum has accepted it.

use std::time::Instant;

use stateright::{Model, Property};

use super::properties::TIME_LEFT;
use super::rules::{ModelBug, ProtocolRules};

const NODES: usize = 6;
const WRITE_QUORUM: usize = 4;
const READ_QUORUM: usize = NODES - WRITE_QUORUM + 1;

/// B1: a schema change that has read the rows has seen every transaction that commits under the old definition.
pub(crate) const SEEN_OR_ABORTED: &str = "B1 seen or aborted";
/// Witness: the schema change waited for a commit that has not been acknowledged to any client.
pub(crate) const UNACKNOWLEDGED_SEEN: &str = "W13 an unacknowledged commit is seen";
/// Witness: the schema change has read the rows without the transaction, which is aborted.
pub(crate) const WRITER_ABORTED: &str = "W14 the writer is aborted";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct BarrierState {
    /// Which nodes have accepted the transaction.
    accepted: [bool; NODES],
    /// The transaction's outcome once it is chosen: true for a commit.
    committed: Option<bool>,
    acknowledged: bool,
    /// The instance that changes the schema has learned and applied the outcome.
    applied: bool,
    /// The read-only definition is committed.
    read_only: bool,
    /// Which nodes have responded to the barrier request.
    answered: [bool; NODES],
    reported: bool,
    /// Set once the rows have been read: true if they included the transaction.
    read: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BarrierStep {
    Accept(usize),
    Choose { commit: bool },
    Apply,
    Acknowledge,
    CommitReadOnly,
    Answer(usize),
    ReadRows,
}

pub(crate) struct BarrierModel {
    pub(crate) rules: ProtocolRules,
    pub(crate) deadline: Instant,
}

fn count(nodes: [bool; NODES]) -> usize {
    nodes.into_iter().filter(|node| *node).count()
}

impl BarrierModel {
    fn may_read_rows(&self, state: &BarrierState) -> bool {
        let quorum = READ_QUORUM - usize::from(self.rules.has(ModelBug::BarrierWithoutQuorum));
        let passed = match self.rules.has(ModelBug::BarrierTrustsLease) {
            // A read lease guarantees only this much (R1).
            true => state.applied || !state.acknowledged,
            false => count(state.answered) >= quorum && (state.applied || !state.reported),
        };
        passed && (state.read_only || self.rules.has(ModelBug::BarrierBeforeReadOnly))
    }
}

impl Model for BarrierModel {
    type State = BarrierState;
    type Action = BarrierStep;

    fn init_states(&self) -> Vec<BarrierState> {
        vec![BarrierState::default()]
    }

    fn actions(&self, state: &BarrierState, steps: &mut Vec<BarrierStep>) {
        let asks = state.read_only || self.rules.has(ModelBug::BarrierBeforeReadOnly);
        for node in 0..NODES {
            steps.extend((!state.accepted[node]).then_some(BarrierStep::Accept(node)));
            steps.extend((asks && !state.answered[node]).then_some(BarrierStep::Answer(node)));
        }
        let undecided = state.committed.is_none();
        let may_commit = count(state.accepted) >= WRITE_QUORUM && !state.read_only;
        let all = [
            (undecided && may_commit, BarrierStep::Choose { commit: true }),
            (undecided, BarrierStep::Choose { commit: false }),
            (!undecided && !state.applied, BarrierStep::Apply),
            (state.committed == Some(true) && !state.acknowledged, BarrierStep::Acknowledge),
            (!state.read_only, BarrierStep::CommitReadOnly),
            (state.read.is_none() && self.may_read_rows(state), BarrierStep::ReadRows),
        ];
        steps.extend(all.into_iter().filter(|(enabled, _)| *enabled).map(|(_, step)| step));
    }

    fn next_state(&self, last: &BarrierState, step: BarrierStep) -> Option<BarrierState> {
        let mut state = *last;
        match step {
            BarrierStep::Accept(node) => state.accepted[node] = true,
            BarrierStep::Choose { commit } => state.committed = Some(commit),
            BarrierStep::Apply => state.applied = true,
            BarrierStep::Acknowledge => state.acknowledged = true,
            BarrierStep::CommitReadOnly => state.read_only = true,
            BarrierStep::Answer(node) => {
                state.answered[node] = true;
                state.reported |= state.accepted[node];
            }
            BarrierStep::ReadRows => state.read = Some(state.applied && state.committed == Some(true)),
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(TIME_LEFT, |model, _| Instant::now() < model.deadline),
            Property::<Self>::always(SEEN_OR_ABORTED, |_, state| {
                state.committed != Some(true) || state.read != Some(false)
            }),
            Property::<Self>::sometimes(UNACKNOWLEDGED_SEEN, |_, state| {
                state.read == Some(true) && !state.acknowledged
            }),
            Property::<Self>::sometimes(WRITER_ABORTED, |_, state| {
                state.read == Some(false) && state.committed == Some(false)
            }),
        ]
    }
}
