//! Models a session that acquires a cluster lock (RFC 17) while another instance, the *rival*, appears to have
//! failed. The rival in fact keeps running at any speed, and commits a write that the lock must exclude.
//!
//! This model omits voting and the steps of the barrier. It assumes two properties that other models check:
//! a transaction cannot commit after a row that it checks has changed (P2o), and a barrier makes every earlier
//! commit visible (B1).

use std::time::Instant;

use stateright::{Model, Property};

use super::injected_bugs::{InjectedProtocolBug, ProtocolRules};
use super::properties::TIME_LEFT;

/// L1: if the rival's write commits at all, the new holder saw it when it acquired the lock.
pub(crate) const LOCK_EXCLUDES: &str = "L1 a lock excludes unseen commits";
/// Witness (a state that must be reachable): the new holder has the lock and sees the rival's write.
pub(crate) const EARLIER_COMMIT_SEEN: &str = "W a new lock holder sees an earlier commit";
/// Witness (a state that must be reachable): the storage nodes rejected the rival's write.
pub(crate) const RIVAL_FENCED: &str = "W a lock fences a commit";

/// The role of the instance that appears to have failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockRival {
    /// The instance holds the lock.
    Holder,
    /// The instance is a participant that writes to a table and never acknowledges the table lock.
    Participant,
    /// The instance writes to a table, and may become a participant at any time.
    NonParticipant,
}

/// The changes that the new holder has made to the lock rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct LockRows {
    /// The holder's fence row is deleted, or the table's definition is rewritten and the participant is marked.
    fenced: bool,
    /// The table lock is marked as granted.
    granted: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum RivalCommit {
    #[default]
    Open,
    /// Sent to the storage nodes, with the lock rows that the rival had applied at that time.
    Proposed {
        seen: LockRows,
        as_participant: bool,
    },
    Committed,
    Rejected,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ClusterLockState {
    committed_rows: LockRows,
    /// The lock rows as the rival has applied them.
    rival_rows: LockRows,
    write: RivalCommit,
    is_participant: bool,
    /// Whether the new holder's instance has applied the rival's participant row.
    participant_applied: bool,
    /// Whether the new holder's instance has applied the rival's write.
    write_applied: bool,
    /// Whether the new holder has passed a barrier since its last commit.
    passed_barrier: bool,
    /// Set once the new holder has the lock: true if it saw the rival's write at that time.
    acquired: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterLockStep {
    RivalAppliesRows,
    RivalJoins,
    RivalProposes,
    StorageDecides,
    ApplyParticipantRow,
    ApplyWrite,
    Fence,
    Grant,
    Barrier,
    Acquire,
}

pub(crate) struct ClusterLockModel {
    pub(crate) rival: LockRival,
    pub(crate) rules: ProtocolRules,
    pub(crate) deadline: Instant,
}

impl ClusterLockModel {
    /// Returns whether the competing instance's commit fails because a lock row changed after it was read.
    fn fails_read_check(&self, state: &ClusterLockState, seen: LockRows, as_participant: bool) -> bool {
        let fenced = state.committed_rows.fenced != seen.fenced
            && !self.rules.has(InjectedProtocolBug::LockTakeoverWithoutFence);
        let checks_lock_row = !self.rules.has(InjectedProtocolBug::LockCommitWithoutCheck);
        match self.rival {
            LockRival::Holder => fenced && checks_lock_row,
            // Every write checks its table's definition. A non-participant also checks the table lock queue.
            _ => fenced || !as_participant && checks_lock_row && state.committed_rows != seen,
        }
    }
}

impl Model for ClusterLockModel {
    type State = ClusterLockState;
    type Action = ClusterLockStep;

    fn init_states(&self) -> Vec<ClusterLockState> {
        let is_participant = self.rival != LockRival::NonParticipant;
        vec![ClusterLockState {
            is_participant,
            participant_applied: is_participant,
            ..ClusterLockState::default()
        }]
    }

    fn actions(&self, state: &ClusterLockState, steps: &mut Vec<ClusterLockStep>) {
        let rows = state.committed_rows;
        let must_fence = state.participant_applied && !rows.fenced;
        let is_written = if self.rival == LockRival::Holder { rows.fenced } else { rows.granted };
        let may_propose = state.rival_rows == LockRows::default()
            || self.rules.has(InjectedProtocolBug::LockCommitIgnoresLockRows);
        let may_acquire = is_written
            && (state.passed_barrier || self.rules.has(InjectedProtocolBug::LockTakeoverWithoutBarrier))
            && (!must_fence || self.rules.has(InjectedProtocolBug::LockIgnoresNewParticipants));
        let all = [
            (state.rival_rows != rows, ClusterLockStep::RivalAppliesRows),
            // The participant row commits only if the rival has seen the current table lock queue.
            (!state.is_participant && state.rival_rows == rows, ClusterLockStep::RivalJoins),
            (state.write == RivalCommit::Open && may_propose, ClusterLockStep::RivalProposes),
            (matches!(state.write, RivalCommit::Proposed { .. }), ClusterLockStep::StorageDecides),
            (state.is_participant && !state.participant_applied, ClusterLockStep::ApplyParticipantRow),
            (state.write == RivalCommit::Committed && !state.write_applied, ClusterLockStep::ApplyWrite),
            (must_fence && state.acquired.is_none(), ClusterLockStep::Fence),
            (self.rival != LockRival::Holder && !must_fence && !rows.granted, ClusterLockStep::Grant),
            (is_written && !state.passed_barrier, ClusterLockStep::Barrier),
            (may_acquire && state.acquired.is_none(), ClusterLockStep::Acquire),
        ];
        steps.extend(all.into_iter().filter(|(enabled, _)| *enabled).map(|(_, step)| step));
    }

    fn next_state(&self, last: &ClusterLockState, step: ClusterLockStep) -> Option<ClusterLockState> {
        let mut state = *last;
        match step {
            ClusterLockStep::RivalAppliesRows => state.rival_rows = state.committed_rows,
            ClusterLockStep::RivalJoins => state.is_participant = true,
            ClusterLockStep::RivalProposes => {
                state.write =
                    RivalCommit::Proposed { seen: state.rival_rows, as_participant: state.is_participant };
            }
            ClusterLockStep::StorageDecides => {
                let RivalCommit::Proposed { seen, as_participant } = state.write else { return None };
                let is_stale = self.fails_read_check(last, seen, as_participant);
                state.write = if is_stale { RivalCommit::Rejected } else { RivalCommit::Committed };
            }
            ClusterLockStep::ApplyParticipantRow => state.participant_applied = true,
            ClusterLockStep::ApplyWrite => state.write_applied = true,
            ClusterLockStep::Fence => (state.committed_rows.fenced, state.passed_barrier) = (true, false),
            ClusterLockStep::Grant => (state.committed_rows.granted, state.passed_barrier) = (true, false),
            ClusterLockStep::Barrier => {
                state.passed_barrier = true;
                state.participant_applied = state.is_participant;
                state.write_applied = state.write == RivalCommit::Committed;
            }
            ClusterLockStep::Acquire => state.acquired = Some(state.write_applied),
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(TIME_LEFT, |model, _| Instant::now() < model.deadline),
            Property::<Self>::always(LOCK_EXCLUDES, |_, state| {
                state.write != RivalCommit::Committed || state.acquired != Some(false)
            }),
            Property::<Self>::sometimes(EARLIER_COMMIT_SEEN, |_, state| state.acquired == Some(true)),
            Property::<Self>::sometimes(RIVAL_FENCED, |_, state| state.write == RivalCommit::Rejected),
        ]
    }
}
