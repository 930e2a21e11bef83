//! Models the schema change barrier (RFC 15), at which a schema change waits for in-flight commits. One
//! writer runs a transaction under the old table definition, while another instance makes the table read-only
//! and then reads its rows.
//!
//! This model omits voting, and assumes two properties that the voting model checks: the transaction cannot
//! commit after the new definition has committed (property P2o), and it commits only once a write quorum has
//! accepted it.

use std::time::Instant;

use stateright::{Model, Property};

use super::injected_bugs::{InjectedProtocolBug, ProtocolRules};
use super::properties::TIME_LEFT;

const NODES: usize = 6;
const WRITE_QUORUM: usize = 4;
const READ_QUORUM: usize = NODES - WRITE_QUORUM + 1;

/// B1: a schema change that has read the rows has seen every transaction that commits under the old definition.
pub(crate) const SEEN_OR_ABORTED: &str = "B1 seen or aborted";
/// Witness (a state that must be reachable): the schema change waited for a commit that has not been
/// acknowledged to any client.
pub(crate) const UNACKNOWLEDGED_SEEN: &str = "W13 an unacknowledged commit is seen";
/// Witness (a state that must be reachable): the schema change has read the rows without the writer's
/// changes, and the writer's transaction is aborted.
pub(crate) const WRITER_ABORTED: &str = "W14 the writer is aborted";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct SchemaBarrierState {
    /// Which nodes have accepted the transaction.
    accepted: [bool; NODES],
    /// The transaction's outcome once it is chosen: true for a commit.
    committed: Option<bool>,
    acknowledged: bool,
    /// The instance that changes the schema has learned and applied the outcome.
    applied: bool,
    /// Whether the table definition that makes the table read-only is committed.
    read_only: bool,
    /// Which storage nodes have responded to the schema change's request for their undecided transactions.
    answered: [bool; NODES],
    reported: bool,
    /// Set once the schema change has read the table's rows: true if they included the transaction's changes.
    read: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SchemaBarrierStep {
    Accept(usize),
    Choose { commit: bool },
    Apply,
    Acknowledge,
    CommitReadOnly,
    Answer(usize),
    ReadRows,
}

pub(crate) struct SchemaBarrierModel {
    pub(crate) rules: ProtocolRules,
    pub(crate) deadline: Instant,
}

fn count(nodes: [bool; NODES]) -> usize {
    nodes.into_iter().filter(|node| *node).count()
}

impl SchemaBarrierModel {
    fn may_read_rows(&self, state: &SchemaBarrierState) -> bool {
        let quorum = READ_QUORUM - usize::from(self.rules.has(InjectedProtocolBug::BarrierWithoutQuorum));
        let passed = match self.rules.has(InjectedProtocolBug::BarrierTrustsLease) {
            // A read lease guarantees only that acknowledged commits have been applied (property R1).
            true => state.applied || !state.acknowledged,
            false => count(state.answered) >= quorum && (state.applied || !state.reported),
        };
        passed && (state.read_only || self.rules.has(InjectedProtocolBug::BarrierBeforeReadOnly))
    }
}

impl Model for SchemaBarrierModel {
    type State = SchemaBarrierState;
    type Action = SchemaBarrierStep;

    fn init_states(&self) -> Vec<SchemaBarrierState> {
        vec![SchemaBarrierState::default()]
    }

    fn actions(&self, state: &SchemaBarrierState, steps: &mut Vec<SchemaBarrierStep>) {
        let asks = state.read_only || self.rules.has(InjectedProtocolBug::BarrierBeforeReadOnly);
        for node in 0..NODES {
            steps.extend((!state.accepted[node]).then_some(SchemaBarrierStep::Accept(node)));
            steps.extend((asks && !state.answered[node]).then_some(SchemaBarrierStep::Answer(node)));
        }
        let undecided = state.committed.is_none();
        let may_commit = count(state.accepted) >= WRITE_QUORUM && !state.read_only;
        let all = [
            (undecided && may_commit, SchemaBarrierStep::Choose { commit: true }),
            (undecided, SchemaBarrierStep::Choose { commit: false }),
            (!undecided && !state.applied, SchemaBarrierStep::Apply),
            (state.committed == Some(true) && !state.acknowledged, SchemaBarrierStep::Acknowledge),
            (!state.read_only, SchemaBarrierStep::CommitReadOnly),
            (state.read.is_none() && self.may_read_rows(state), SchemaBarrierStep::ReadRows),
        ];
        steps.extend(all.into_iter().filter(|(enabled, _)| *enabled).map(|(_, step)| step));
    }

    fn next_state(&self, last: &SchemaBarrierState, step: SchemaBarrierStep) -> Option<SchemaBarrierState> {
        let mut state = *last;
        match step {
            SchemaBarrierStep::Accept(node) => state.accepted[node] = true,
            SchemaBarrierStep::Choose { commit } => state.committed = Some(commit),
            SchemaBarrierStep::Apply => state.applied = true,
            SchemaBarrierStep::Acknowledge => state.acknowledged = true,
            SchemaBarrierStep::CommitReadOnly => state.read_only = true,
            SchemaBarrierStep::Answer(node) => {
                state.answered[node] = true;
                state.reported |= state.accepted[node];
            }
            SchemaBarrierStep::ReadRows => state.read = Some(state.applied && state.committed == Some(true)),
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
