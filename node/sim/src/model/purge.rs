//! Models the purging of tombstones (RFC 16). Two writers alternately insert and delete one key, on three
//! storage nodes that can purge, lag or be copied at any time.
//!
//! The history of one key is linear, so a version vector is just the number of applied versions. Ballots are
//! covered by `voting`: here a transaction commits once two nodes accept it, and those nodes learn the
//! outcome at once. Rejects and aborts are omitted, because no later step depends on them.

use std::time::Instant;

use stateright::{Model, Property};

use super::properties::TIME_LEFT;
use super::rules::{ModelBug, ProtocolRules};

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
pub(crate) struct PurgeProposal {
    deps: u8,
    /// The version number (height) of the version that the proposal replaces.
    base: u8,
    floor: bool,
    /// The node that has accepted the proposal.
    holder: usize,
}

/// Progress of the full copy to a replacement disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum CopyProgress {
    #[default]
    Member,
    Begun,
    /// A peer's row is in transit.
    Sent(Option<u8>),
    Received,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct PurgeNode {
    applied: u8,
    /// The row version that the node stores.
    row: Option<u8>,
    /// Tombstones up to this version may have been purged.
    purged: u8,
    copying: CopyProgress,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct PurgeState {
    committed: u8,
    /// The height (the version number that the protocol stores) of each version of the key. Index 0 means
    /// "never written".
    heights: [u8; VERSIONS_MAX + 1],
    nodes: [PurgeNode; NODES],
    proposals: [Option<PurgeProposal>; WRITERS],
    stale_commit: bool,
    disk_replaced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PurgeStep {
    /// A first node accepts a proposal.
    Propose(PurgeProposal),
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

impl PurgeState {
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
    fn holders(&self, node: usize) -> impl Iterator<Item = &PurgeProposal> {
        self.proposals.iter().flatten().filter(move |proposal| proposal.holder == node)
    }
}

impl TombstonePurgeModel {
    /// Builds a proposal to write the key, choosing its base version as `purge::base_on_floor` does. `purged`
    /// means that the writer found no version of the key.
    fn propose(&self, state: &PurgeState, deps: u8, purged: bool, holder: usize) -> PurgeProposal {
        let floor = purged && !self.rules.has(ModelBug::HeightsRestart);
        let base = match purged {
            true if floor => 2 * deps,
            true => 0,
            false => state.height(Some(deps)),
        };
        PurgeProposal { deps, base, floor, holder }
    }

    /// Returns whether a storage node accepts the proposal. Models `Acceptor::compute_vote`, and the conflict
    /// rules of `KeyClaim` in `acceptor::claims`.
    fn accepts(&self, state: &PurgeState, node: usize, proposal: &PurgeProposal) -> bool {
        let PurgeNode { row, purged, .. } = state.nodes[node];
        let overtaken = match proposal.floor && !self.rules.has(ModelBug::FloorOvertakenByHeight) {
            true => row.is_some_and(|version| version > proposal.deps),
            false => state.height(row) > proposal.base,
        };
        let too_old = proposal.deps < purged && !self.rules.has(ModelBug::PurgedHistoryIgnored);
        // A write to a possibly purged key (one based on a floor) conflicts with every other undecided write
        // to that key, because neither transaction has seen the other.
        let floors = !self.rules.has(ModelBug::FloorHeldByHeight);
        let rival =
            |other: &PurgeProposal| other.base == proposal.base || floors && (other.floor || proposal.floor);
        !overtaken && !too_old && !state.holders(node).any(rival)
    }
}

impl Model for TombstonePurgeModel {
    type State = PurgeState;
    type Action = PurgeStep;

    fn init_states(&self) -> Vec<PurgeState> {
        vec![PurgeState::default()]
    }

    fn actions(&self, state: &PurgeState, steps: &mut Vec<PurgeStep>) {
        let mut offer = |possible: bool, step| steps.extend(possible.then_some(step));
        let members = || (0..NODES).filter(|node| state.nodes[*node].copying == CopyProgress::Member);
        for (writer, proposal) in state.proposals.iter().enumerate() {
            match proposal {
                Some(proposal) => {
                    for node in members().filter(|node| *node != proposal.holder) {
                        offer(self.accepts(state, node, proposal), PurgeStep::Commit { writer, node });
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
                            offer(self.accepts(state, node, &proposal), PurgeStep::Propose(proposal));
                        }
                    }
                }
            }
        }
        for (index, node) in state.nodes.iter().enumerate() {
            let may_purge =
                node.copying == CopyProgress::Member || self.rules.has(ModelBug::PurgedWhileCopying);
            offer(node.applied < state.committed, PurgeStep::Apply(index));
            offer(may_purge && node.purged < node.applied, PurgeStep::Purge(index));
        }
        let first = state.nodes[0];
        for peer in 1..NODES {
            // Transactions accepted by the lost disk are decided before its replacement votes (RFC 5).
            offer(!state.disk_replaced && state.holders(0).next().is_none(), PurgeStep::BeginCopy(peer));
            let level = state.nodes[peer].applied >= first.applied;
            offer(first.copying == CopyProgress::Begun && level, PurgeStep::SendRow(peer));
        }
        offer(matches!(first.copying, CopyProgress::Sent(_)), PurgeStep::ReceiveRow);
        offer(
            first.copying == CopyProgress::Received && first.applied == state.committed,
            PurgeStep::EndCopy,
        );
    }

    fn next_state(&self, last: &PurgeState, step: PurgeStep) -> Option<PurgeState> {
        let mut state = *last;
        match step {
            PurgeStep::Propose(proposal) => state.proposals[0] = Some(proposal),
            PurgeStep::Commit { writer, node } => {
                let proposal = state.proposals[writer].take()?;
                if proposal.deps != state.committed {
                    return Some(PurgeState { stale_commit: true, ..*last });
                }
                state.committed += 1;
                *state.heights.get_mut(usize::from(state.committed))? = proposal.base + 1;
                for node in [proposal.holder, node] {
                    while state.nodes[node].applied < state.committed {
                        state.apply(node);
                    }
                }
            }
            PurgeStep::Apply(node) => state.apply(node),
            PurgeStep::Purge(node) => {
                let node = &mut state.nodes[node];
                node.purged = node.applied;
                node.row = node.row.filter(|version| is_live(*version) || *version > node.purged);
            }
            PurgeStep::BeginCopy(peer) => {
                let applied = state.nodes[peer].applied;
                state.nodes[0] = PurgeNode { applied, copying: CopyProgress::Begun, ..PurgeNode::default() };
                state.disk_replaced = true;
            }
            PurgeStep::SendRow(peer) => state.nodes[0].copying = CopyProgress::Sent(state.nodes[peer].row),
            PurgeStep::ReceiveRow => {
                let CopyProgress::Sent(row) = state.nodes[0].copying else { return None };
                state.store(0, row);
                state.nodes[0].copying = CopyProgress::Received;
            }
            PurgeStep::EndCopy => {
                state.nodes[0].copying = CopyProgress::Member;
                if !self.rules.has(ModelBug::CopyCountsAsUnpurged) {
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
                let right = |node: &PurgeNode| {
                    node.row.filter(|row| is_live(*row)) == Some(node.applied).filter(|row| is_live(*row))
                };
                state.nodes.iter().filter(|node| node.copying == CopyProgress::Member).all(right)
            }),
            Property::<Self>::sometimes(PURGED_KEY_REWRITTEN, |_, state| {
                let kept = |node: &PurgeNode| node.purged == 0 && node.row == Some(3);
                state.heights[3] > state.heights[2] + 1 && state.nodes.iter().any(kept)
            }),
        ]
    }
}
