//! Models recoverers and fencers: what they may propose, given a view. A view is any set of at least Q of the
//! promises that a proposer was sent.

use node_core::ids::TxnOutcome;

use super::node::ballot_of;
use super::rules::ModelBug;
use super::setup::{Ballot, TxnSet};
use super::state::{FastVote, ModelClosure, PromiseSent, VotingState};
use super::voting::{VotingModel, VotingStep};

/// What a view of promises implies for one transaction.
struct ViewEvaluation {
    /// The outcomes that may be proposed.
    values: Vec<TxnOutcome>,
    /// The outcome follows from counting fast votes, so conflicting intents must be resolved before a COMMIT.
    counted: bool,
    /// The transactions that hold those conflicting intents.
    holders: TxnSet,
    /// Every node in the view had the transaction's record.
    all_have_record: bool,
}

impl<const N: usize, const T: usize> VotingModel<N, T> {
    /// Returns the sets of at least Q nodes in `among`. Among nodes in identical states, only the first ones
    /// are used.
    pub(crate) fn views(&self, among: u32, symmetric_nodes: u32) -> impl Iterator<Item = u32> + '_ {
        let fits = move |view: &u32| view & !among == 0 && view & symmetric_nodes & !(view << 1) == 0;
        self.quorums.iter().copied().filter(fits)
    }

    /// Returns the set of nodes whose state equals that of the preceding node.
    pub(crate) fn symmetric_nodes(state: &VotingState<N, T>) -> u32 {
        let same = |node: &usize| state.nodes[*node] == state.nodes[node - 1];
        (1..N).filter(same).fold(0, |set, node| set | 1 << node)
    }

    /// Models `choose` in `node_core::coordinator::recovery`: the highest accepted value, else COMMIT if the
    /// nodes outside the view could have completed a fast commit, else ABORT.
    fn evaluate_view(&self, view: u32, promise: impl Fn(usize) -> PromiseSent) -> ViewEvaluation {
        let promises = (0..N).filter(|node| view >> node & 1 == 1).map(promise);
        let unseen = N - view.count_ones() as usize;
        let mut highest = None;
        let (mut accepts, mut holders, mut all_have_record) = (0, TxnSet::NONE, true);
        for promise in promises {
            // A decision is adopted like an accepted value above all ballots.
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
            None if self.rules.has(ModelBug::UnforcedCommit) => vec![TxnOutcome::Abort, TxnOutcome::Commit],
            None => vec![TxnOutcome::Abort],
        };
        ViewEvaluation { values, counted: highest.is_none(), holders, all_have_record }
    }

    /// The CONFLICT-FIRST rule: a COMMIT that follows from counting waits until every conflicting intent in
    /// the view is decided.
    fn must_wait_for_conflicts(
        &self,
        state: &VotingState<N, T>,
        evaluation: &ViewEvaluation,
        value: TxnOutcome,
    ) -> bool {
        let undecided = |txn: usize| state.chosen[txn].outcome().is_none();
        evaluation.counted && value == TxnOutcome::Commit && evaluation.holders.iter().any(undecided)
    }

    pub(crate) fn recoverer_steps(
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
        for view in self.views(among, Self::symmetric_nodes(state)) {
            self.propose(state, txn, ballot, &self.evaluate_view(view, promise), steps);
        }
    }

    /// Models `look_at_reports`: resolves the transactions that the view's promises list, then closes the old
    /// epochs.
    pub(crate) fn fencer_steps(
        &self,
        state: &VotingState<N, T>,
        proposer: usize,
        steps: &mut Vec<VotingStep>,
    ) {
        let older = self.older[proposer];
        if state.closures[proposer].sent {
            return;
        }
        // A fence promises for all older transactions at once, so any of them shows which nodes have
        // responded.
        let reported =
            |node: usize| older.iter().any(|txn| state.nodes[node].txns[txn].promises[proposer].sent);
        let among = (0..N).filter(|node| reported(*node)).fold(0u32, |set, node| set | 1 << node);
        for view in self.views(among, Self::symmetric_nodes(state)) {
            let closure = self.build_closure(state, proposer, view, steps);
            let step = closure.map(|closure| VotingStep::Close { proposer, closure });
            steps.extend(step.filter(|step| !steps.contains(step)));
        }
    }

    /// Returns the epoch closure for this view, or adds the proposals that must be made first.
    fn build_closure(
        &self,
        state: &VotingState<N, T>,
        proposer: usize,
        view: u32,
        steps: &mut Vec<VotingStep>,
    ) -> Option<ModelClosure> {
        let (older, ballot) = (self.older[proposer], ballot_of(proposer));
        let report = |node: usize, txn: usize| state.nodes[node].txns[txn].promises[proposer];
        let nodes = || (0..N).filter(|node| view >> node & 1 == 1);
        let settled_at = |node: usize| self.settled(|txn| report(node, txn).decided.is_some(), older);
        let settled = nodes().fold(TxnSet::NONE, |settled, node| settled.or(settled_at(node)));
        let mut closure = ModelClosure { sent: true, settled, ..ModelClosure::default() };
        let mut resolved = true;
        for txn in older.minus(settled).iter() {
            let of = |node: usize| report(node, txn);
            let listed = nodes().any(|node| of(node).record || of(node).decided.is_some());
            let proposed = state.proposed[txn][usize::from(ballot)].is_some();
            let remembered = proposed && !self.rules.has(ModelBug::ClosureFromSecondView);
            if !listed && !remembered {
                continue;
            }
            match state.chosen[txn].outcome() {
                Some(TxnOutcome::Commit) => closure.commits = closure.commits.with(txn),
                Some(TxnOutcome::Abort) if self.rules.has(ModelBug::ClosureListsCommitsOnly) => {}
                Some(TxnOutcome::Abort) => closure.aborts = closure.aborts.with(txn),
                None => {
                    resolved = false;
                    if listed && !proposed {
                        self.propose(state, txn, ballot, &self.evaluate_view(view, of), steps);
                    }
                }
            }
        }
        resolved.then_some(closure)
    }

    /// Adds the proposals that the evaluation allows. A fencer's promises count as those of a recovery at the
    /// same ballot (`seed_recovery`), except from nodes that had no record. A recoverer sends the record with
    /// its request.
    fn propose(
        &self,
        state: &VotingState<N, T>,
        txn: usize,
        ballot: Ballot,
        evaluation: &ViewEvaluation,
        steps: &mut Vec<VotingStep>,
    ) {
        for value in &evaluation.values {
            let lacks_record =
                evaluation.counted && *value == TxnOutcome::Commit && !evaluation.all_have_record;
            let asks_again = lacks_record && !self.rules.has(ModelBug::PromisesWithoutRecordCounted);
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
