//! Purging (RFC 16): one key that two writers create and delete in turn, on three storage nodes that purge, lag and are
//! copied at any time.
//!
//! The history of one key is linear, so a vector is the number of its versions that have been applied. Ballots are left
//! to `voting`: here two fast accepts commit, and the nodes that accepted learn of it at once. Rejects and aborts change
//! nothing that a later step looks at, so they are left out.

use std::time::Instant;

use stateright::{Model, Property};

use super::properties::TIME_LEFT;
use super::rules::{Mistake, Rules};

const NODES: usize = 3;
const WRITERS: usize = 2;
/// Created, deleted, and both once more.
const VERSIONS_MAX: usize = 4;

/// D1: a committed write has seen the version that it follows.
pub(crate) const NO_STALE_WRITE: &str = "D1 no stale write";
/// D2: a member has the row exactly if the history that it has applied says so.
pub(crate) const ROWS_RIGHT: &str = "D2 no row lost or back";
/// Witness: a purged key is written again, and a node that still had its tombstone applies that.
pub(crate) const WRITTEN_AGAIN: &str = "W20 a purged key is written again";

/// Odd versions create the row and even ones delete it. They are numbered from 1.
fn is_live(version: u8) -> bool {
    version % 2 == 1
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Proposal {
    deps: u8,
    /// The height of its base, and whether that is a floor.
    base: u8,
    floor: bool,
    /// The node that has accepted it.
    holder: usize,
}

/// How far the copy of a new disk is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Copying {
    #[default]
    Member,
    Begun,
    /// A peer's answer is on its way: its row.
    Sent(Option<u8>),
    Received,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    applied: u8,
    /// The version that it stores.
    row: Option<u8>,
    /// Tombstones up to here may be gone.
    purged: u8,
    copying: Copying,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct PurgeState {
    committed: u8,
    /// By version; the first entry stands for "never written".
    heights: [u8; VERSIONS_MAX + 1],
    nodes: [Node; NODES],
    proposals: [Option<Proposal>; WRITERS],
    stale_commit: bool,
    disk_replaced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PurgeStep {
    /// A first node accepts a proposal.
    Propose(Proposal),
    /// A second node does.
    Commit {
        writer: usize,
        node: usize,
    },
    Apply(usize),
    Purge(usize),
    /// The first node loses its disk, and begins from the state of this peer.
    BeginCopy(usize),
    /// This peer sends its row.
    SendRow(usize),
    ReceiveRow,
    EndCopy,
}

pub(crate) struct Purging {
    pub(crate) rules: Rules,
    pub(crate) deadline: Instant,
}

impl PurgeState {
    fn height(&self, version: Option<u8>) -> u8 {
        self.heights[usize::from(version.unwrap_or(0))]
    }
    /// Of two versions the higher one stays.
    fn store(&mut self, node: usize, version: Option<u8>) {
        if self.height(version) > self.height(self.nodes[node].row) {
            self.nodes[node].row = version;
        }
    }
    fn apply(&mut self, node: usize) {
        self.nodes[node].applied += 1;
        self.store(node, Some(self.nodes[node].applied));
    }
    fn holders(&self, node: usize) -> impl Iterator<Item = &Proposal> {
        self.proposals.iter().flatten().filter(move |proposal| proposal.holder == node)
    }
}

impl Purging {
    /// `purge::base_on_floor`. `purged`: the writer has found no version of the key.
    fn propose(&self, state: &PurgeState, deps: u8, purged: bool, holder: usize) -> Proposal {
        let floor = purged && !self.rules.has(Mistake::HeightsRestart);
        let base = match purged {
            true if floor => 2 * deps,
            true => 0,
            false => state.height(Some(deps)),
        };
        Proposal { deps, base, floor, holder }
    }

    /// `Acceptor::judge`, and `Claim` in `acceptor::claims`.
    fn accepts(&self, state: &PurgeState, node: usize, proposal: &Proposal) -> bool {
        let Node { row, purged, .. } = state.nodes[node];
        let overtaken = match proposal.floor && !self.rules.has(Mistake::FloorOvertakenByHeight) {
            true => row.is_some_and(|version| version > proposal.deps),
            false => state.height(row) > proposal.base,
        };
        let too_old = proposal.deps < purged && !self.rules.has(Mistake::PurgedHistoryIgnored);
        // Neither of two undecided transactions has seen the other.
        let floors = !self.rules.has(Mistake::FloorHeldByHeight);
        let rival =
            |other: &Proposal| other.base == proposal.base || floors && (other.floor || proposal.floor);
        !overtaken && !too_old && !state.holders(node).any(rival)
    }
}

impl Model for Purging {
    type State = PurgeState;
    type Action = PurgeStep;

    fn init_states(&self) -> Vec<PurgeState> {
        vec![PurgeState::default()]
    }

    fn actions(&self, state: &PurgeState, steps: &mut Vec<PurgeStep>) {
        let mut offer = |possible: bool, step| steps.extend(possible.then_some(step));
        let members = || (0..NODES).filter(|node| state.nodes[*node].copying == Copying::Member);
        for (writer, proposal) in state.proposals.iter().enumerate() {
            match proposal {
                Some(proposal) => {
                    for node in members().filter(|node| *node != proposal.holder) {
                        offer(self.accepts(state, node, proposal), PurgeStep::Commit { writer, node });
                    }
                }
                // The writers are alike, and the idle ones come first.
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
            let may_purge = node.copying == Copying::Member || self.rules.has(Mistake::PurgedWhileCopying);
            offer(node.applied < state.committed, PurgeStep::Apply(index));
            offer(may_purge && node.purged < node.applied, PurgeStep::Purge(index));
        }
        let first = state.nodes[0];
        for peer in 1..NODES {
            // What the lost disk had accepted is decided before its successor votes (RFC 5).
            offer(!state.disk_replaced && state.holders(0).next().is_none(), PurgeStep::BeginCopy(peer));
            let level = state.nodes[peer].applied >= first.applied;
            offer(first.copying == Copying::Begun && level, PurgeStep::SendRow(peer));
        }
        offer(matches!(first.copying, Copying::Sent(_)), PurgeStep::ReceiveRow);
        offer(first.copying == Copying::Received && first.applied == state.committed, PurgeStep::EndCopy);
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
                state.nodes[0] = Node { applied, copying: Copying::Begun, ..Node::default() };
                state.disk_replaced = true;
            }
            PurgeStep::SendRow(peer) => state.nodes[0].copying = Copying::Sent(state.nodes[peer].row),
            PurgeStep::ReceiveRow => {
                let Copying::Sent(row) = state.nodes[0].copying else { return None };
                state.store(0, row);
                state.nodes[0].copying = Copying::Received;
            }
            PurgeStep::EndCopy => {
                state.nodes[0].copying = Copying::Member;
                if !self.rules.has(Mistake::CopyCountsAsUnpurged) {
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
            Property::<Self>::always(ROWS_RIGHT, |_, state| {
                let right = |node: &Node| {
                    node.row.filter(|row| is_live(*row)) == Some(node.applied).filter(|row| is_live(*row))
                };
                state.nodes.iter().filter(|node| node.copying == Copying::Member).all(right)
            }),
            Property::<Self>::sometimes(WRITTEN_AGAIN, |_, state| {
                let kept = |node: &Node| node.purged == 0 && node.row == Some(3);
                state.heights[3] > state.heights[2] + 1 && state.nodes.iter().any(kept)
            }),
        ]
    }
}
