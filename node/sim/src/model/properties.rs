//! The model's safety properties, which must hold in every state, and its witnesses, which must be reachable
//! to show that a case is not vacuous.

use std::time::Instant;

use node_core::ids::TxnOutcome;
use stateright::Property;

use super::injected_bugs::InjectedProtocolBug;
use super::setup::{Proposer, TxnSet};
use super::state::{AcceptorState, ChosenOutcomes, FastVote, VotingState};
use super::voting::VotingModel;

/// P1: a transaction is never both committed and aborted.
pub(crate) const AGREEMENT: &str = "P1 agreement";
/// P2: at most one of two mutually exclusive transactions commits.
pub(crate) const EXCLUSIVITY: &str = "P2 exclusivity";
/// Property P2o: a transaction that requires a key to be unchanged (a read check) never commits after a write
/// that changes the key.
pub(crate) const ORDER: &str = "P2o order";
/// P3: every read quorum reports every commit, on each of its keys.
pub(crate) const READ_QUORUM_SEES_COMMIT: &str = "P3 read";
/// Property P4: as long as any write quorum of nodes is alive, a recoverer that runs alone decides every
/// transaction, frees all locks and contradicts no earlier decision.
pub(crate) const RECOVERY: &str = "P4 recovery";
/// P5: a transaction that references a row never commits together with a deletion of the row that has not
/// seen it.
pub(crate) const NO_ORPHAN: &str = "P5 no orphan";
/// Property P6: a proposal that builds on committed versions and has no conflicts is never rejected.
pub(crate) const NO_REJECT: &str = "P6 no reject";
/// Property E1: at most one process becomes the writer for each epoch of a writer slot.
pub(crate) const ONE_OWNER: &str = "E1 one owner";

/// A pseudo-property that fails when the time limit is reached, because stateright's own timeout does not
/// stop a single-threaded run.
pub(crate) const TIME_LEFT: &str = "time is left";

/// Witness (a state that must be reachable): a transaction commits in one round trip.
pub(crate) const FAST_COMMIT: &str = "W1 fast commit";
/// Witness (a state that must be reachable): a transaction commits through recovery alone.
pub(crate) const RECOVERED_COMMIT: &str = "W2 recovered commit";
/// Witness (a state that must be reachable): all transactions are aborted.
pub(crate) const ALL_ABORTED: &str = "W3 all aborted";
/// Witness (a state that must be reachable): all transactions are decided, and at least one is committed.
pub(crate) const ALL_DECIDED: &str = "W4 all decided";
/// Witness (a state that must be reachable): a transaction that requires a key to be unchanged and a
/// transaction that changes the key both commit. This is case K3 of RFC 2.
pub(crate) const BOTH_COMMIT: &str = "W5 checker and writer commit";
/// Witness (a state that must be reachable): all transactions are committed.
pub(crate) const ALL_COMMITTED: &str = "W6 all committed";
/// Witness (a state that must be reachable): a new writer has taken over the writer slot and has committed a
/// transaction.
pub(crate) const SUCCESSOR_COMMITS: &str = "W7 successor commits";
/// Witness (a state that must be reachable): the old writer committed, and its writer slot was then taken
/// over.
pub(crate) const TAKEN_OVER: &str = "W8 commit, then taken";

impl<const N: usize, const T: usize> VotingModel<N, T> {
    /// Returns the properties that apply to this setup: first the safety properties, then the states that
    /// must be reachable (witnesses).
    pub(crate) fn applicable_properties(&self) -> Vec<Property<Self>> {
        let setup = &self.setup;
        let fenced = setup.proposers.iter().any(|proposer| matches!(proposer, Proposer::Fencer { .. }));
        let applies = |property: &Property<Self>| match property.name {
            RECOVERY => !setup.without_recovery,
            NO_REJECT => setup.last_never_rejected,
            ONE_OWNER | SUCCESSOR_COMMITS | TAKEN_OVER => fenced,
            _ => true,
        };
        Self::all_properties().into_iter().filter(applies).collect()
    }

    fn all_properties() -> [Property<Self>; 17] {
        [
            Property::<Self>::always(TIME_LEFT, |model, _| Instant::now() < model.deadline),
            Property::<Self>::always(AGREEMENT, |_, state| {
                state.chosen.iter().all(|chosen| !(chosen.commit && chosen.abort))
            }),
            Property::<Self>::always(EXCLUSIVITY, |model, state| {
                !commits_conflicting_txns(model, &state.chosen)
            }),
            Property::<Self>::always(ORDER, |_, state| state.out_of_order.is_empty()),
            Property::<Self>::always(READ_QUORUM_SEES_COMMIT, are_commits_readable),
            Property::<Self>::always(RECOVERY, |model, state| find_recovery_failure(model, state).is_none()),
            Property::<Self>::always(NO_ORPHAN, |model, state| !commits_orphan_row(model, &state.chosen)),
            Property::<Self>::always(NO_REJECT, |_, state| {
                state.nodes.iter().all(|node| !node.txns[T - 1].sent_reject)
            }),
            Property::<Self>::always(ONE_OWNER, |model, state| {
                let open: Vec<Proposer> = (0..model.setup.proposers.len())
                    .filter(|proposer| model.has_completed_takeover(state, *proposer))
                    .map(|proposer| model.setup.proposers[proposer])
                    .collect();
                open.iter().all(|one| !open.iter().any(|other| claim_same_epoch(*one, *other)))
            }),
            Property::<Self>::sometimes(FAST_COMMIT, |model, state| {
                let fast =
                    |txn: usize| state.count(|node| node.txns[txn].sent_accept) >= model.setup.sizes.fast;
                (0..T).any(fast)
            }),
            Property::<Self>::sometimes(RECOVERED_COMMIT, |model, state| {
                let slow =
                    |txn: usize| state.count(|node| node.txns[txn].sent_accept) < model.setup.sizes.fast;
                (0..T).any(|txn| state.chosen[txn].commit && state.proposed[txn][1].is_none() && slow(txn))
            }),
            Property::<Self>::sometimes(ALL_ABORTED, |_, state| {
                state.chosen.iter().all(|chosen| chosen.abort)
            }),
            Property::<Self>::sometimes(ALL_DECIDED, |_, state| {
                let decided = state.chosen.iter().all(|chosen| chosen.outcome().is_some());
                decided && state.chosen.iter().any(|chosen| chosen.commit)
            }),
            Property::<Self>::sometimes(BOTH_COMMIT, |model, state| {
                let claim_same_epoch =
                    |txn: usize| model.relations[txn].conflicts.minus(model.relations[txn].excludes);
                let both = |txn: usize| claim_same_epoch(txn).iter().any(|other| state.chosen[other].commit);
                (0..T).any(|txn| state.chosen[txn].commit && both(txn))
            }),
            Property::<Self>::sometimes(ALL_COMMITTED, |_, state| {
                state.chosen.iter().all(|chosen| chosen.commit)
            }),
            Property::<Self>::sometimes(SUCCESSOR_COMMITS, |model, state| {
                let by_owner = |txn: &usize| !model.setup.txns[*txn].owners.is_empty();
                (0..T).filter(by_owner).any(|txn| state.chosen[txn].commit)
            }),
            Property::<Self>::sometimes(TAKEN_OVER, |model, state| {
                let taken = |proposer: usize| {
                    model.has_completed_takeover(state, proposer)
                        && model.older[proposer].iter().any(|txn| state.chosen[txn].commit)
                };
                (0..model.setup.proposers.len()).any(taken)
            }),
        ]
    }
}

/// Returns whether two different incarnations claim the same epoch.
fn claim_same_epoch(one: Proposer, other: Proposer) -> bool {
    match (one, other) {
        (
            Proposer::Fencer { writer_slot, epoch, incarnation: run },
            Proposer::Fencer { writer_slot: other_writer_slot, epoch: other_epoch, incarnation: other_run },
        ) => writer_slot == other_writer_slot && epoch == other_epoch && run != other_run,
        _ => false,
    }
}

fn commits_conflicting_txns<const N: usize, const T: usize>(
    model: &VotingModel<N, T>,
    chosen: &[ChosenOutcomes; T],
) -> bool {
    let committed = |txn: usize| chosen[txn].commit;
    (0..T).any(|txn| committed(txn) && model.relations[txn].excludes.iter().any(committed))
}

fn commits_orphan_row<const N: usize, const T: usize>(
    model: &VotingModel<N, T>,
    chosen: &[ChosenOutcomes; T],
) -> bool {
    let committed = |txn: usize| chosen[txn].commit;
    (0..T).any(|txn| committed(txn) && model.relations[txn].checkers.iter().any(committed))
}

/// Returns whether every read quorum reports every commit (property P3). A read quorum can miss a commit only
/// if that many nodes fail to report it.
fn are_commits_readable<const N: usize, const T: usize>(
    model: &VotingModel<N, T>,
    state: &VotingState<N, T>,
) -> bool {
    let shows = |node: &AcceptorState<T>, txn: usize, height: u8, key: usize| {
        let at = &node.txns[txn];
        at.vote == FastVote::Accept
            || matches!(at.accepted, Some((_, TxnOutcome::Commit)))
            || at.decided == Some(TxnOutcome::Commit)
            || node.latest[key] >= height
    };
    (0..T).filter(|txn| state.chosen[*txn].commit).all(|txn| {
        let mut heights = model.relations[txn].height.iter().enumerate().filter(|(_, height)| **height > 0);
        heights.all(|(key, height)| {
            state.count(|node| !shows(node, txn, *height, key)) < model.setup.sizes.read()
        })
    })
}

/// Checks that recovery succeeds with any write quorum of live nodes (property P4). Returns a set of live
/// nodes with which it fails, and the reason.
pub(crate) fn find_recovery_failure<const N: usize, const T: usize>(
    model: &VotingModel<N, T>,
    state: &VotingState<N, T>,
) -> Option<(u32, &'static str)> {
    let all = (1 << N) - 1;
    let fails = |alive: u32| recover_all(model, state, alive).err().map(|what| (alive, what));
    model.quorum_subsets(all, VotingModel::<N, T>::symmetric_nodes(state)).find_map(fails)
}

/// Recovers all transactions with the highest ballot and no competing proposer, using only the nodes in
/// `alive`.
fn recover_all<const N: usize, const T: usize>(
    model: &VotingModel<N, T>,
    state: &VotingState<N, T>,
    alive: u32,
) -> Result<(), &'static str> {
    let mut nodes = state.nodes;
    let mut live = 0;
    for node in (0..N).filter(|node| alive >> node & 1 == 1) {
        nodes[live] = state.nodes[node];
        live += 1;
    }
    let nodes = &mut nodes[..live];
    let mut chosen = state.chosen;
    let mut open = TxnSet::NONE;
    for (txn, chosen) in chosen.iter().enumerate() {
        let undecided =
            |node: &AcceptorState<T>| node.txns[txn].decided.is_none() && node.txns[txn].is_known();
        let blocks_writers = |node: &AcceptorState<T>| {
            model.rules.has(InjectedProtocolBug::ChecksHeldUntilQuorumKnows)
                && node.txns[txn].decided == Some(TxnOutcome::Commit)
        };
        if nodes.iter().any(|node| undecided(node) || blocks_writers(node)) {
            open = open.with(txn);
        }
        let forgotten =
            nodes.iter().all(|node| node.txns[txn].decided.is_none() && !node.txns[txn].is_known());
        if forgotten && chosen.commit {
            return Err("a commit unknown to every live node");
        }
    }
    while !open.is_empty() {
        let Some((txn, outcome)) = open.iter().find_map(|txn| Some((txn, recover(model, nodes, txn)?)))
        else {
            return Err("stuck");
        };
        chosen[txn].add(outcome);
        if chosen[txn].commit && chosen[txn].abort {
            return Err("contradiction");
        }
        for node in nodes.iter_mut() {
            model.decide(node, txn, outcome);
            node.txns[txn].known_by_quorum = true;
        }
        open = open.minus(TxnSet::of([txn]));
    }
    check_recovered_history(model, state, &chosen)
}

fn check_recovered_history<const N: usize, const T: usize>(
    model: &VotingModel<N, T>,
    state: &VotingState<N, T>,
    chosen: &[ChosenOutcomes; T],
) -> Result<(), &'static str> {
    if commits_conflicting_txns(model, chosen) {
        return Err("two commits in one version slot");
    }
    if commits_orphan_row(model, chosen) {
        return Err("a child without its parent");
    }
    let new = |txn: &usize| chosen[*txn].commit && !state.chosen[*txn].commit;
    for txn in (0..T).filter(new) {
        if model.relations[txn].stale_after.iter().any(|other| state.chosen[other].commit) {
            return Err("a read check committed after the conflicting write");
        }
    }
    Ok(())
}

/// Returns the outcome that the recoverer reaches for this transaction, or `None` if others must be resolved
/// first.
fn recover<const N: usize, const T: usize>(
    model: &VotingModel<N, T>,
    nodes: &[AcceptorState<T>],
    txn: usize,
) -> Option<TxnOutcome> {
    if let Some(decided) = nodes.iter().find_map(|node| node.txns[txn].decided) {
        return Some(decided);
    }
    let highest = nodes.iter().filter_map(|node| node.txns[txn].accepted).max();
    let accepts = nodes.iter().filter(|node| node.txns[txn].vote == FastVote::Accept).count();
    let value = match highest {
        Some((_, value)) => value,
        None if accepts + (N - nodes.len()) >= model.setup.sizes.fast => TxnOutcome::Commit,
        None => TxnOutcome::Abort,
    };
    if value == TxnOutcome::Abort {
        return Some(TxnOutcome::Abort);
    }
    let first = model.conflicts_to_resolve_first(txn);
    if highest.is_none() && nodes.iter().any(|node| !model.intent_holders(node, txn, first).is_empty()) {
        return None;
    }
    let accepting = |node: &&AcceptorState<T>| {
        model.rules.has(InjectedProtocolBug::SecondRoundTestsNothing) || {
            let node = model.with_bases_learned(node, txn);
            node.txns[txn].decided.is_some() || model.may_accept_commit(&node, txn)
        }
    };
    (nodes.iter().filter(accepting).count() >= model.setup.sizes.write).then_some(TxnOutcome::Commit)
}
