//! Models a dead key range (RFC 16). One row is written and its range is then marked, on three storage nodes that
//! can lag, flush, crash, purge or be copied at any time.
//!
//! The history is linear, so a version vector is just the number of applied transactions.

use std::time::Instant;

use stateright::{Model, Property};

use super::injected_bugs::InjectedProtocolBug::{
    CopyCountsAsUnpurged, DeadRangeCompared, DeadRangePurgedWhenApplied,
};
use super::injected_bugs::ProtocolRules;
use super::properties::TIME_LEFT;

const NODES: usize = 3;
const ROW_WRITTEN: u8 = 1;
const RANGE_MARKED: u8 = 2;

/// Property D3: a node that serves a snapshot from before the marker has the row.
pub(crate) const OLD_SNAPSHOT_WHOLE: &str = "D3 a snapshot before the marker has the row";
/// Property D4: the nodes that compare the range agree, so the scrubber repairs nothing.
pub(crate) const NO_FALSE_REPAIR: &str = "D4 no false repair";
/// Witness (a state that must be reachable): every node has removed the row.
pub(crate) const RANGE_RECLAIMED: &str = "W21 a dead range is reclaimed";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct DeadRangeNode {
    applied: u8,
    durable: u8,
    /// The node refuses older snapshots.
    horizon: u8,
    has_row: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeadRangeStep {
    Apply,
    Flush,
    Crash,
    RaiseHorizon,
    Compact,
    CopyFrom(usize),
}

pub(crate) struct DeadRangeModel {
    pub(crate) rules: ProtocolRules,
    pub(crate) deadline: Instant,
}

impl DeadRangeModel {
    fn is_dead(&self, node: &DeadRangeNode) -> bool {
        RANGE_MARKED == if self.rules.has(DeadRangePurgedWhenApplied) { node.applied } else { node.horizon }
    }
}

impl Model for DeadRangeModel {
    type State = [DeadRangeNode; NODES];
    type Action = (usize, DeadRangeStep);

    fn init_states(&self) -> Vec<Self::State> {
        vec![Default::default()]
    }

    fn actions(&self, _: &Self::State, steps: &mut Vec<Self::Action>) {
        use DeadRangeStep::{Apply, Compact, CopyFrom, Crash, Flush, RaiseHorizon};
        for node in 0..NODES {
            let copies = (0..NODES).filter(|peer| *peer != node).map(CopyFrom);
            steps.extend(
                [Apply, Flush, Crash, RaiseHorizon, Compact]
                    .into_iter()
                    .chain(copies)
                    .map(|step| (node, step)),
            );
        }
    }

    fn next_state(&self, last: &Self::State, (index, step): Self::Action) -> Option<Self::State> {
        let mut state = *last;
        let node = &mut state[index];
        match step {
            DeadRangeStep::Apply => {
                node.applied = RANGE_MARKED.min(node.applied + 1);
                node.has_row |= node.applied == ROW_WRITTEN;
            }
            DeadRangeStep::Flush => node.durable = node.applied,
            DeadRangeStep::Crash => {
                node.applied = node.durable;
                node.has_row &= node.applied >= ROW_WRITTEN;
            }
            DeadRangeStep::RaiseHorizon => node.horizon = node.durable.min(node.horizon + 1),
            DeadRangeStep::Compact => node.has_row &= !self.is_dead(node),
            DeadRangeStep::CopyFrom(peer) => {
                let DeadRangeNode { applied, has_row, .. } = last[peer];
                let horizon = if self.rules.has(CopyCountsAsUnpurged) { 0 } else { applied };
                *node = DeadRangeNode {
                    applied,
                    durable: applied,
                    horizon,
                    has_row: has_row && !self.is_dead(&last[peer]),
                };
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(TIME_LEFT, |model, _| Instant::now() < model.deadline),
            Property::<Self>::always(OLD_SNAPSHOT_WHOLE, |_, nodes| {
                nodes.iter().all(|node| node.has_row || !(node.horizon..=node.applied).contains(&ROW_WRITTEN))
            }),
            Property::<Self>::always(NO_FALSE_REPAIR, |model, nodes| {
                let compares = |node: &&DeadRangeNode| {
                    node.applied == RANGE_MARKED
                        && (!model.is_dead(node) || model.rules.has(DeadRangeCompared))
                };
                [true, false]
                    .iter()
                    .any(|has_row| nodes.iter().filter(compares).all(|node| node.has_row == *has_row))
            }),
            Property::<Self>::sometimes(RANGE_RECLAIMED, |_, nodes| {
                nodes.iter().all(|node| node.applied == RANGE_MARKED && !node.has_row)
            }),
        ]
    }
}
