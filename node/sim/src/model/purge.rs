//! Models the purging of tombstones (RFC 16). Two writers alternately insert and delete one key, on three
//! storage nodes that can purge, lag or be copied at any time.
//!
//! The history of one key is linear, so a version vector is just the number of applied versions. Ballots are
//! covered by `voting`: here a transaction commits once two nodes accept it, and those nodes learn the
//! outcome at once. Rejects and aborts are omitted, because no later step depends on them.

use std::time::Instant;

use stateright::{Model, Property};

use super::injected_bugs::{InjectedProtocolBug, ProtocolRules};
use super::properties::TIME_LEFT;

const NODES: usize = 3;
const WRITERS: usize = 2;
/// Number of versions of the modelled key, which is inserted and deleted twice.
const VERSIONS_MAX: usize = 4;

/// Property D1: a transaction that commits a write has seen the version that it replaces.
pub(crate) const NO_STALE_WRITE: &str = "D1 no stale write";
/// Property D2: a storage node has the row if and only if the last version that it has applied is an insert.
pub(crate) const ROWS_MATCH_HISTORY: &str = "D2 no row lost or back";
/// Witness (a state that must be reachable): a purged key is rewritten, and a node that still had the
/// tombstone applies the write.
pub(crate) const PURGED_KEY_REWRITTEN: &str = "W20 a purged key is written again";

/// Returns whether the row exists in this version. Versions are numbered from 1: odd ones insert the row, and
/// even ones delete it.
fn is_live(version: u8) -> bool {
    version % 2 == 1
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct PurgeModelProposal {
    deps: u8,
    /// The version number (height) of the version that the proposal replaces.
    base: u8,
    floor: bool,
    /// The node that has accepted the proposal.
    holder: usize,
}

/// Progress of the full copy to a replacement disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum FullCopyProgress {
    #[default]
    Member,
    Begun,
    /// A peer's row is in transit.
    Sent(Option<u8>),
    Received,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct PurgeModelNode {
    applied: u8,
    /// The row version that the node stores.
    row: Option<u8>,
    /// Tombstones up to this version may have been purged.
    purged: u8,
    copying: FullCopyProgress,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct PurgeModelState {
    committed: u8,
    /// The height (the version number that the protocol stores) of each version of the key. Index 0 means
    /// "never written".
    heights: [u8; VERSIONS_MAX + 1],
    nodes: [PurgeModelNode; NODES],
    proposals: [Option<PurgeModelProposal>; WRITERS],
    stale_commit: bool,
    disk_replaced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PurgeModelStep {
    /// A first node accepts a proposal.
    Propose(PurgeModelProposal),
    /// A second node accepts the proposal, which commits it.
    Commit {
        writer: usize,
        node: usize,
    },
    Apply(usize),
    Purge(usize),
    /// The first node loses its disk and starts a full copy from this peer.
    BeginCopy(usize),
    /// This peer sends its row.
    SendRow(usize),
    ReceiveRow,
    EndCopy,
}

pub(crate) struct TombstonePurgeModel {
    pub(crate) rules: ProtocolRules,
    pub(crate) deadline: Instant,
}

impl PurgeModelState {
    fn height(&self, version: Option<u8>) -> u8 {
        self.heights[usize::from(version.unwrap_or(0))]
    }
    /// Stores the version unless the node has a higher one.
    fn store(&mut self, node: usize, version: Option<u8>) {
        if self.height(version) > self.height(self.nodes[node].row) {
            self.nodes[node].row = version;
        }
    }
    fn apply(&mut self, node: usize) {
        self.nodes[node].applied += 1;
        self.store(node, Some(self.nodes[node].applied));
    }
    fn proposals_held_by(&self, node: usize) -> impl Iterator<Item = &PurgeModelProposal> {
        self.proposals.iter().flatten().filter(move |proposal| proposal.holder == node)
    }
}

impl TombstonePurgeModel {
    /// Builds a proposal to write the key, choosing its base version as `purge::use_purge_floor_as_base` does. `purged`
    /// means that the writer found no version of the key.
    fn propose(&self, state: &PurgeModelState, deps: u8, purged: bool, holder: usize) -> PurgeModelProposal {
        let floor = purged && !self.rules.has(InjectedProtocolBug::HeightsRestart);
        let base = match purged {
            true if floor => 2 * deps,
            true => 0,
            false => state.height(Some(deps)),
        };
        PurgeModelProposal { deps, base, floor, holder }
    }

    /// Returns whether a storage node accepts the proposal. Models `Acceptor::compute_vote`, and the conflict
    /// rules of `KeyAccess` in `acceptor::claims`.
    fn accepts(&self, state: &PurgeModelState, node: usize, proposal: &PurgeModelProposal) -> bool {
        let PurgeModelNode { row, purged, .. } = state.nodes[node];
        let overtaken = match proposal.floor && !self.rules.has(InjectedProtocolBug::FloorOvertakenByHeight) {
            true => row.is_some_and(|version| version > proposal.deps),
            false => state.height(row) > proposal.base,
        };
        let too_old = proposal.deps < purged && !self.rules.has(InjectedProtocolBug::PurgedHistoryIgnored);
        // A write to a possibly purged key (one based on a floor) conflicts with every other undecided write
        // to that key, because neither transaction has seen the other.
        let floors = !self.rules.has(InjectedProtocolBug::FloorHeldByHeight);
        let rival = |other: &PurgeModelProposal| {
            other.base == proposal.base || floors && (other.floor || proposal.floor)
        };
        !overtaken && !too_old && !state.proposals_held_by(node).any(rival)
    }
}

impl Model for TombstonePurgeModel {
    type State = PurgeModelState;
    type Action = PurgeModelStep;

    fn init_states(&self) -> Vec<PurgeModelState> {
        vec![PurgeModelState::default()]
    }

    fn actions(&self, state: &PurgeModelState, steps: &mut Vec<PurgeModelStep>) {
        let mut offer = |possible: bool, step| steps.extend(possible.then_some(step));
        let members = || (0..NODES).filter(|node| state.nodes[*node].copying == FullCopyProgress::Member);
        for (writer, proposal) in state.proposals.iter().enumerate() {
            match proposal {
                Some(proposal) => {
                    for node in members().filter(|node| *node != proposal.holder) {
                        offer(self.accepts(state, node, proposal), PurgeModelStep::Commit { writer, node });
                    }
                }
                // The writers are interchangeable and idle ones are sorted first, so only the first writer
                // needs to propose.
                None if writer > 0 => {}
                None => {
                    for (deps, node) in
                        (0..=state.committed).flat_map(|deps| members().map(move |node| (deps, node)))
                    {
                        for purged in [false, true].into_iter().filter(|purged| !purged || !is_live(deps)) {
                            let proposal = self.propose(state, deps, purged, node);
                            offer(self.accepts(state, node, &proposal), PurgeModelStep::Propose(proposal));
                        }
                    }
                }
            }
        }
        for (index, node) in state.nodes.iter().enumerate() {
            let may_purge = node.copying == FullCopyProgress::Member
                || self.rules.has(InjectedProtocolBug::PurgedWhileCopying);
            offer(node.applied < state.committed, PurgeModelStep::Apply(index));
            offer(may_purge && node.purged < node.applied, PurgeModelStep::Purge(index));
        }
        let first = state.nodes[0];
        for peer in 1..NODES {
            // Transactions accepted by the lost disk are decided before its replacement votes (RFC 5).
            offer(
                !state.disk_replaced && state.proposals_held_by(0).next().is_none(),
                PurgeModelStep::BeginCopy(peer),
            );
            let level = state.nodes[peer].applied >= first.applied;
            offer(first.copying == FullCopyProgress::Begun && level, PurgeModelStep::SendRow(peer));
        }
        offer(matches!(first.copying, FullCopyProgress::Sent(_)), PurgeModelStep::ReceiveRow);
        offer(
            first.copying == FullCopyProgress::Received && first.applied == state.committed,
            PurgeModelStep::EndCopy,
        );
    }

    fn next_state(&self, last: &PurgeModelState, step: PurgeModelStep) -> Option<PurgeModelState> {
        let mut state = *last;
        match step {
            PurgeModelStep::Propose(proposal) => state.proposals[0] = Some(proposal),
            PurgeModelStep::Commit { writer, node } => {
                let proposal = state.proposals[writer].take()?;
                if proposal.deps != state.committed {
                    return Some(PurgeModelState { stale_commit: true, ..*last });
                }
                state.committed += 1;
                *state.heights.get_mut(usize::from(state.committed))? = proposal.base + 1;
                for node in [proposal.holder, node] {
                    while state.nodes[node].applied < state.committed {
                        state.apply(node);
                    }
                }
            }
            PurgeModelStep::Apply(node) => state.apply(node),
            PurgeModelStep::Purge(node) => {
                let node = &mut state.nodes[node];
                node.purged = node.applied;
                node.row = node.row.filter(|version| is_live(*version) || *version > node.purged);
            }
            PurgeModelStep::BeginCopy(peer) => {
                let applied = state.nodes[peer].applied;
                state.nodes[0] =
                    PurgeModelNode { applied, copying: FullCopyProgress::Begun, ..PurgeModelNode::default() };
                state.disk_replaced = true;
            }
            PurgeModelStep::SendRow(peer) => {
                state.nodes[0].copying = FullCopyProgress::Sent(state.nodes[peer].row)
            }
            PurgeModelStep::ReceiveRow => {
                let FullCopyProgress::Sent(row) = state.nodes[0].copying else { return None };
                state.store(0, row);
                state.nodes[0].copying = FullCopyProgress::Received;
            }
            PurgeModelStep::EndCopy => {
                state.nodes[0].copying = FullCopyProgress::Member;
                if !self.rules.has(InjectedProtocolBug::CopyCountsAsUnpurged) {
                    state.nodes[0].purged = state.nodes[0].applied;
                }
            }
        }
        state.proposals.sort();
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(TIME_LEFT, |model, _| Instant::now() < model.deadline),
            Property::<Self>::always(NO_STALE_WRITE, |_, state| !state.stale_commit),
            Property::<Self>::always(ROWS_MATCH_HISTORY, |_, state| {
                let right = |node: &PurgeModelNode| {
                    node.row.filter(|row| is_live(*row)) == Some(node.applied).filter(|row| is_live(*row))
                };
                state.nodes.iter().filter(|node| node.copying == FullCopyProgress::Member).all(right)
            }),
            Property::<Self>::sometimes(PURGED_KEY_REWRITTEN, |_, state| {
                let kept = |node: &PurgeModelNode| node.purged == 0 && node.row == Some(3);
                state.heights[3] > state.heights[2] + 1 && state.nodes.iter().any(kept)
            }),
        ]
    }
}
