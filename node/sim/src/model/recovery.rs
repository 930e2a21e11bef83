//! Models what a process may propose when it recovers a transaction (a recoverer) or takes over a writer slot
//! (a fencer). Its choice depends on its *view*: any subset of the promises sent to it that comes from at
//! least a write quorum of nodes.

use node_core::ids::TxnOutcome;

use super::injected_bugs::InjectedProtocolBug;
use super::node::ballot_of;
use super::setup::{Ballot, TxnSet};
use super::state::{FastVote, ModelEpochClosure, SentPromise, VotingState};
use super::voting::{VotingModel, VotingStep};

/// What the promises from a quorum of storage nodes imply for one transaction.
struct PromiseEvaluation {
    /// The outcomes that may be proposed.
    values: Vec<TxnOutcome>,
    /// Whether the outcome was derived by counting first-round votes. If so, conflicting transactions must be
    /// decided before COMMIT is proposed.
    counted: bool,
    /// The conflicting transactions for which the promises report write intents.
    holders: TxnSet,
    /// Whether every node that sent one of the promises had received the transaction's proposal.
    all_have_record: bool,
}

impl<const N: usize, const T: usize> VotingModel<N, T> {
    /// Returns the subsets of the nodes in `among` that contain at least a write quorum. Of nodes in
    /// identical states, only the first ones are used, because the others would give equivalent results.
    pub(crate) fn quorum_subsets(&self, among: u32, symmetric_nodes: u32) -> impl Iterator<Item = u32> + '_ {
        let fits = move |view: &u32| view & !among == 0 && view & symmetric_nodes & !(view << 1) == 0;
        self.quorums.iter().copied().filter(fits)
    }

    /// Returns the set of nodes whose state equals that of the preceding node.
    pub(crate) fn symmetric_nodes(state: &VotingState<N, T>) -> u32 {
        let same = |node: &usize| state.nodes[*node] == state.nodes[node - 1];
        (1..N).filter(same).fold(0, |set, node| set | 1 << node)
    }

    /// Determines which outcome may be proposed, given the promises from the nodes in `view`: the value
    /// accepted at the highest ballot, else COMMIT if the other nodes' votes could have completed a one-round
    /// commit, else ABORT. Models `choose_value` in `node_core::coordinator::recovery`.
    fn evaluate_promises(&self, view: u32, promise: impl Fn(usize) -> SentPromise) -> PromiseEvaluation {
        let promises = (0..N).filter(|node| view >> node & 1 == 1).map(promise);
        let unseen = N - view.count_ones() as usize;
        let mut highest = None;
        let (mut accepts, mut holders, mut all_have_record) = (0, TxnSet::NONE, true);
        for promise in promises {
            // A known decision is treated as a value accepted at a ballot higher than all others.
            let value = promise.decided.map(|value| (Ballot::MAX, value));
            highest = highest.max(value).max(promise.accepted);
            accepts += usize::from(promise.vote == FastVote::Accept);
            holders = holders.or(promise.holders);
            all_have_record &= promise.record;
        }
        let must_commit = accepts + unseen >= self.setup.sizes.fast;
        let values = match highest {
            Some((_, value)) => vec![value],
            None if must_commit => vec![TxnOutcome::Commit],
            None if self.rules.has(InjectedProtocolBug::UnforcedCommit) => {
                vec![TxnOutcome::Abort, TxnOutcome::Commit]
            }
            None => vec![TxnOutcome::Abort],
        };
        PromiseEvaluation { values, counted: highest.is_none(), holders, all_have_record }
    }

    /// Returns whether a COMMIT derived by counting first-round votes must wait until every conflicting
    /// transaction that the promises report is decided (the CONFLICT-FIRST rule).
    fn must_wait_for_conflicts(
        &self,
        state: &VotingState<N, T>,
        evaluation: &PromiseEvaluation,
        value: TxnOutcome,
    ) -> bool {
        let undecided = |txn: usize| state.chosen[txn].outcome().is_none();
        evaluation.counted && value == TxnOutcome::Commit && evaluation.holders.iter().any(undecided)
    }

    pub(crate) fn add_recovery_steps(
        &self,
        state: &VotingState<N, T>,
        txn: usize,
        ballot: Ballot,
        steps: &mut Vec<VotingStep>,
    ) {
        if state.proposed[txn][usize::from(ballot)].is_some() {
            return;
        }
        let proposer = super::node::proposer_of(ballot);
        let promise = |node: usize| state.nodes[node].txns[txn].promises[proposer];
        let among = (0..N).filter(|node| promise(*node).sent).fold(0u32, |set, node| set | 1 << node);
        if (among.count_ones() as usize) < self.setup.sizes.write {
            return;
        }
        for view in self.quorum_subsets(among, Self::symmetric_nodes(state)) {
            self.propose(state, txn, ballot, &self.evaluate_promises(view, promise), steps);
        }
    }

    /// Adds the steps of a process that takes over a writer slot: it decides the transactions that the
    /// promises report, and then closes the old epochs. Models `evaluate_fence_reports`.
    pub(crate) fn add_takeover_steps(
        &self,
        state: &VotingState<N, T>,
        proposer: usize,
        steps: &mut Vec<VotingStep>,
    ) {
        let older = self.older[proposer];
        if state.closures[proposer].sent {
            return;
        }
        // A node that grants a fence makes a promise for all of the old epochs' transactions at once, so any
        // one of them shows which nodes have responded.
        let reported =
            |node: usize| older.iter().any(|txn| state.nodes[node].txns[txn].promises[proposer].sent);
        let among = (0..N).filter(|node| reported(*node)).fold(0u32, |set, node| set | 1 << node);
        for view in self.quorum_subsets(among, Self::symmetric_nodes(state)) {
            let closure = self.build_epoch_closure(state, proposer, view, steps);
            let step = closure.map(|closure| VotingStep::Close { proposer, closure });
            steps.extend(step.filter(|step| !steps.contains(step)));
        }
    }

    /// Returns the epoch closure (the final list of the old epochs' transactions) that follows from this set
    /// of promises, or adds the proposals that must be made first.
    fn build_epoch_closure(
        &self,
        state: &VotingState<N, T>,
        proposer: usize,
        view: u32,
        steps: &mut Vec<VotingStep>,
    ) -> Option<ModelEpochClosure> {
        let (older, ballot) = (self.older[proposer], ballot_of(proposer));
        let report = |node: usize, txn: usize| state.nodes[node].txns[txn].promises[proposer];
        let nodes = || (0..N).filter(|node| view >> node & 1 == 1);
        let settled_at = |node: usize| self.settled(|txn| report(node, txn).decided.is_some(), older);
        let settled = nodes().fold(TxnSet::NONE, |settled, node| settled.or(settled_at(node)));
        let mut closure = ModelEpochClosure { sent: true, settled, ..ModelEpochClosure::default() };
        let mut resolved = true;
        for txn in older.minus(settled).iter() {
            let of = |node: usize| report(node, txn);
            let listed = nodes().any(|node| of(node).record || of(node).decided.is_some());
            let proposed = state.proposed[txn][usize::from(ballot)].is_some();
            let remembered = proposed && !self.rules.has(InjectedProtocolBug::ClosureFromSecondView);
            if !listed && !remembered {
                continue;
            }
            match state.chosen[txn].outcome() {
                Some(TxnOutcome::Commit) => closure.commits = closure.commits.with(txn),
                Some(TxnOutcome::Abort) if self.rules.has(InjectedProtocolBug::ClosureListsCommitsOnly) => {}
                Some(TxnOutcome::Abort) => closure.aborts = closure.aborts.with(txn),
                None => {
                    resolved = false;
                    if listed && !proposed {
                        self.propose(state, txn, ballot, &self.evaluate_promises(view, of), steps);
                    }
                }
            }
        }
        resolved.then_some(closure)
    }

    /// Adds a step for each outcome that the evaluated promises allow proposing. Promises made to a fence
    /// count as promises to a recovery at the same ballot (`start_recovery_from_fence`), except those from
    /// nodes that had not received the transaction. That exception does not affect a recoverer, which sends
    /// the transaction with its request.
    fn propose(
        &self,
        state: &VotingState<N, T>,
        txn: usize,
        ballot: Ballot,
        evaluation: &PromiseEvaluation,
        steps: &mut Vec<VotingStep>,
    ) {
        for value in &evaluation.values {
            let lacks_record =
                evaluation.counted && *value == TxnOutcome::Commit && !evaluation.all_have_record;
            let asks_again =
                lacks_record && !self.rules.has(InjectedProtocolBug::PromisesWithoutRecordCounted);
            let step = VotingStep::Propose { txn, ballot, value: *value };
            if !asks_again
                && !self.must_wait_for_conflicts(state, evaluation, *value)
                && !steps.contains(&step)
            {
                steps.push(step);
            }
        }
    }
}
