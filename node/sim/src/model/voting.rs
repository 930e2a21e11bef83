//! Models the commit protocol as a state machine of storage nodes, writers, and the processes that recover
//! transactions (recoverers) or take over a writer slot (fencers).

use std::time::Instant;

use node_core::ids::TxnOutcome;
use stateright::{Model, Property};

use super::injected_bugs::{InjectedProtocolBug, ProtocolRules};
use super::node::{ballot_of, proposer_of};
use super::setup::{
    BALLOTS, Ballot, FIRST_PROPOSER, PROPOSERS, Proposer, TxnRelations, TxnSet, VotingModelSetup,
};
use super::state::{FastVote, ModelEpochClosure, NodeTxnState, VotingState};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VotingStep {
    /// The proposal reaches the node, which votes.
    Vote { node: usize, txn: usize },
    /// The storage node learns the transaction's chosen outcome.
    Learn { node: usize, txn: usize },
    /// A recoverer's prepare request reaches the node, which promises.
    Prepare { node: usize, txn: usize, ballot: Ballot },
    /// The owner of the ballot proposes the value.
    Propose { txn: usize, ballot: Ballot, value: TxnOutcome },
    /// The value proposed at the ballot reaches the node.
    Accept { node: usize, txn: usize, ballot: Ballot },
    /// A request to take over a writer slot reaches the node, which promises to reject the older epochs.
    Fence { node: usize, proposer: usize },
    /// A new writer sends its epoch closure, the final list of the old epochs' transactions.
    Close { proposer: usize, closure: ModelEpochClosure },
    /// A new writer's final list of the old epochs' transactions reaches the node, which accepts it.
    Activate { node: usize, proposer: usize },
    /// The node forgets the transaction ([`InjectedProtocolBug::ForgottenOnceDecided`],
    /// [`InjectedProtocolBug::ForgottenOnceAllKnow`]).
    Forget { node: usize, txn: usize },
    /// The node treats a transaction that it never received as aborted ([`InjectedProtocolBug::GapAbortedOnSilence`]).
    Fold { node: usize, txn: usize },
    /// The node learns of a commit from a peer without applying its writes
    /// ([`InjectedProtocolBug::AdoptedWithoutApplying`]).
    Adopt { node: usize, txn: usize },
    /// The node learns that the proposer's epoch closure is chosen, and forgets older closures
    /// ([`InjectedProtocolBug::OlderClosuresDropped`]).
    LearnClosureChosen { node: usize, proposer: usize },
    /// The node learns that a write quorum knows the decision ([`InjectedProtocolBug::ChecksHeldUntilQuorumKnows`]).
    LearnQuorumKnows { node: usize, txn: usize },
}

/// The voting model for one setup and one set of rules.
pub(crate) struct VotingModel<const N: usize, const T: usize> {
    pub(crate) setup: VotingModelSetup,
    pub(crate) rules: ProtocolRules,
    pub(crate) relations: [TxnRelations; T],
    /// For each proposer that takes over a writer slot, the transactions of that slot's older epochs.
    pub(crate) older: [TxnSet; PROPOSERS],
    /// For each transaction, the transactions that have not seen it and that delete (seal) a row which it
    /// references.
    pub(crate) sealed_by: [TxnSet; T],
    /// All sets of nodes that contain at least a write quorum, as bit masks.
    pub(crate) quorums: Vec<u32>,
    /// The first two transactions are symmetric, so states that differ only by swapping them are merged.
    interchangeable: bool,
    /// Time at which the exploration stops.
    pub(crate) deadline: Instant,
}

impl<const N: usize, const T: usize> VotingModel<N, T> {
    pub(crate) fn new(setup: VotingModelSetup, rules: ProtocolRules, deadline: Instant) -> VotingModel<N, T> {
        assert_eq!(
            (setup.sizes.nodes, setup.txns.len()),
            (N, T),
            "the setup does not match the model's size"
        );
        assert!(setup.proposers.len() <= PROPOSERS, "at most {PROPOSERS} proposers");
        let relations = TxnRelations::compute(&setup.txns);
        let mut older = [TxnSet::NONE; PROPOSERS];
        for (index, proposer) in setup.proposers.iter().enumerate() {
            if let Proposer::Fencer { writer_slot, epoch, .. } = proposer {
                let covered = |txn: &usize| {
                    setup.txns[*txn].writer_slot == *writer_slot && setup.txns[*txn].epoch < *epoch
                };
                older[index] = TxnSet::of((0..T).filter(covered));
            }
        }
        let alike = |proposer: &Proposer| match proposer {
            Proposer::Recoverers(txns) => txns.contains(0) == txns.contains(1),
            Proposer::Fencer { .. } => false,
        };
        let interchangeable = T == 2 && setup.txns[0] == setup.txns[1] && setup.proposers.iter().all(alike);
        let quorums = (0..1u32 << N).filter(|set| set.count_ones() as usize >= setup.sizes.write).collect();
        let relations: [TxnRelations; T] = std::array::from_fn(|txn| relations[txn]);
        let sealed_by = |txn: usize| (0..T).filter(move |other| relations[*other].checkers.contains(txn));
        let sealed_by = std::array::from_fn(|txn| TxnSet::of(sealed_by(txn)));
        VotingModel { setup, rules, relations, older, sealed_by, quorums, interchangeable, deadline }
    }

    /// Returns the conflicting transactions that a recoverer must decide before it may commit this
    /// transaction.
    pub(crate) fn conflicts_to_resolve_first(&self, txn: usize) -> TxnSet {
        if self.rules.has(InjectedProtocolBug::NoConflictsFirst) {
            TxnSet::NONE
        } else if self.rules.has(InjectedProtocolBug::ConflictsOfChecksFirst) {
            self.relations[txn].conflicts
        } else {
            self.conflicts_in_every_round(txn)
        }
    }

    /// Returns whether the proposer has completed its takeover: a write quorum has accepted its closure of
    /// the old epochs.
    pub(crate) fn has_completed_takeover(&self, state: &VotingState<N, T>, proposer: usize) -> bool {
        state.closures[proposer].sent
            && state.count(|node| node.closures >> proposer & 1 == 1) >= self.setup.sizes.write
    }

    /// Returns whether the preconditions for proposing the transaction are met.
    fn is_proposed(&self, state: &VotingState<N, T>, txn: usize) -> bool {
        let spec = &self.setup.txns[txn];
        let chosen = |txn: usize| state.chosen[txn];
        self.relations[txn].bases.iter().all(|base| chosen(base).commit)
            && spec.after_abort.iter().all(|other| chosen(other).abort)
            && spec.after_chosen.iter().all(|other| chosen(other).outcome().is_some())
            && (spec.owners.is_empty()
                || spec.owners.iter().any(|owner| self.may_new_writer_propose(state, *owner, txn)))
    }

    /// Returns whether a new writer may propose the transaction. It writes only once its takeover is
    /// complete, and only on top of commits that it knows.
    fn may_new_writer_propose(&self, state: &VotingState<N, T>, owner: usize, txn: usize) -> bool {
        let closure = &state.closures[owner];
        let open = match self.rules.has(InjectedProtocolBug::WritesBeforeClosed) {
            true => closure.sent,
            false => self.has_completed_takeover(state, owner),
        };
        let filled = |other: usize| {
            closure.commits.contains(other) || closure.settled.contains(other) && state.chosen[other].commit
        };
        let rivals = self.relations[txn].stale_after.and(self.older[owner]);
        open && !rivals.minus(self.relations[txn].bases).iter().any(filled)
    }

    /// Returns whether the node has the same state as the preceding one, so that its steps can be skipped.
    fn is_symmetric_duplicate(state: &VotingState<N, T>, node: usize) -> bool {
        node > 0 && state.nodes[node] == state.nodes[node - 1]
    }

    fn add_storage_node_steps(&self, state: &VotingState<N, T>, node: usize, steps: &mut Vec<VotingStep>) {
        for txn in 0..T {
            let at = &state.nodes[node].txns[txn];
            if self.may_vote(at) && self.is_proposed(state, txn) {
                steps.push(VotingStep::Vote { node, txn });
            }
            let chosen = state.chosen[txn];
            let contradiction = chosen.commit && chosen.abort;
            // A node that inferred the commit from a later transaction's proposal may still lack this
            // transaction's writes.
            let incomplete =
                at.decided == Some(TxnOutcome::Commit) && !self.is_applied(&state.nodes[node], txn);
            if chosen.outcome().is_some() && !contradiction && (at.decided.is_none() || incomplete) {
                steps.push(VotingStep::Learn { node, txn });
            }
            if at.decided.is_none() {
                self.add_ballot_steps(state, node, txn, steps);
            }
            self.add_injected_bug_steps(state, node, txn, steps);
        }
        for (proposer, kind) in self.setup.proposers.iter().enumerate() {
            if matches!(kind, Proposer::Fencer { .. }) {
                if self.may_fence(&state.nodes[node], proposer) {
                    steps.push(VotingStep::Fence { node, proposer });
                }
                if self.may_accept_epoch_closure(&state.nodes[node], &state.closures[proposer], proposer) {
                    steps.push(VotingStep::Activate { node, proposer });
                }
                if self.rules.has(InjectedProtocolBug::OlderClosuresDropped)
                    && self.has_completed_takeover(state, proposer)
                {
                    steps.push(VotingStep::LearnClosureChosen { node, proposer });
                }
            }
        }
    }

    fn add_ballot_steps(
        &self,
        state: &VotingState<N, T>,
        node: usize,
        txn: usize,
        steps: &mut Vec<VotingStep>,
    ) {
        let at = &state.nodes[node].txns[txn];
        // Recovery of a transaction can start once some node knows the transaction.
        let known = |at: &NodeTxnState| at.vote != FastVote::None || at.record;
        for (proposer, kind) in self.setup.proposers.iter().enumerate() {
            let ballot = ballot_of(proposer);
            if matches!(kind, Proposer::Recoverers(txns) if txns.contains(txn))
                && at.promised < ballot
                && (self.setup.recover_unknown || state.nodes.iter().any(|node| known(&node.txns[txn])))
            {
                steps.push(VotingStep::Prepare { node, txn, ballot });
            }
        }
        for ballot in 1..BALLOTS as Ballot {
            let accepted = at.accepted.map_or(0, |(ballot, _)| ballot);
            if state.proposed[txn][usize::from(ballot)].is_some()
                && at.promised <= ballot
                && accepted != ballot
            {
                steps.push(VotingStep::Accept { node, txn, ballot });
            }
        }
    }

    /// Adds the steps that exist only with an injected bug.
    fn add_injected_bug_steps(
        &self,
        state: &VotingState<N, T>,
        node: usize,
        txn: usize,
        steps: &mut Vec<VotingStep>,
    ) {
        let at = &state.nodes[node].txns[txn];
        let may_forget = self.rules.has(InjectedProtocolBug::ForgottenOnceDecided)
            || self.rules.has(InjectedProtocolBug::ForgottenOnceAllKnow)
                && state.decided_everywhere.contains(txn);
        if may_forget && at.decided.is_some() {
            steps.push(VotingStep::Forget { node, txn });
        }
        let silent = |at: &NodeTxnState| !at.is_known() && at.decided.is_none();
        if self.rules.has(InjectedProtocolBug::GapAbortedOnSilence)
            && silent(at)
            && state.count(|node| silent(&node.txns[txn])) >= self.setup.sizes.write
        {
            steps.push(VotingStep::Fold { node, txn });
        }
        let committed = |at: &NodeTxnState| at.decided == Some(TxnOutcome::Commit);
        if self.rules.has(InjectedProtocolBug::AdoptedWithoutApplying)
            && at.decided.is_none()
            && state.nodes.iter().any(|node| committed(&node.txns[txn]))
        {
            steps.push(VotingStep::Adopt { node, txn });
        }
        if self.rules.has(InjectedProtocolBug::ChecksHeldUntilQuorumKnows)
            && at.decided.is_some()
            && !at.known_by_quorum
            && state.chosen[txn].commit
            && state.count(|node| node.txns[txn].decided.is_some()) >= self.setup.sizes.write
        {
            steps.push(VotingStep::LearnQuorumKnows { node, txn });
        }
    }

    /// Adds the steps of the writer's second voting round, as in `tally_votes`. The model counts all votes
    /// sent, because votes that the writer has not received yet do not change what it may do.
    fn add_writer_steps(&self, state: &VotingState<N, T>, txn: usize, steps: &mut Vec<VotingStep>) {
        if !self.setup.txns[txn].coordinator || state.proposed[txn][1].is_some() {
            return;
        }
        let sizes = self.setup.sizes;
        let accepts = state.count(|node| node.txns[txn].sent_accept);
        let rejects = state.count(|node| node.txns[txn].sent_reject);
        let guess = self.rules.has(InjectedProtocolBug::OwnBallotGuessed) && accepts + rejects > 0;
        if accepts >= sizes.write && sizes.fast > sizes.write || guess {
            steps.push(VotingStep::Propose { txn, ballot: 1, value: TxnOutcome::Commit });
        }
        let impossible = sizes.nodes - rejects < sizes.write;
        if rejects > sizes.nodes - sizes.fast && impossible || guess {
            steps.push(VotingStep::Propose { txn, ballot: 1, value: TxnOutcome::Abort });
        }
    }

    /// Records newly chosen values, drops messages that no longer matter, and canonicalizes the state.
    fn normalize(&self, state: &mut VotingState<N, T>) {
        let before = state.chosen;
        for txn in 0..T {
            if self.rules.has(InjectedProtocolBug::ForgottenOnceAllKnow)
                && state.nodes.iter().all(|node| node.txns[txn].decided.is_some())
            {
                state.decided_everywhere = state.decided_everywhere.with(txn);
            }
            self.tally_fast_votes(state, txn);
            for ballot in 1..BALLOTS as Ballot {
                self.tally_accepted_outcomes(state, txn, ballot);
            }
        }
        for txn in (0..T).filter(|txn| state.chosen[*txn].commit && !before[*txn].commit) {
            if self.relations[txn].stale_after.iter().any(|other| before[other].commit) {
                state.out_of_order = state.out_of_order.with(txn);
            }
        }
        state.nodes.sort_unstable();
        if self.interchangeable {
            let swapped = state.swapped();
            if swapped < *state {
                *state = swapped;
            }
        }
    }

    fn tally_fast_votes(&self, state: &mut VotingState<N, T>, txn: usize) {
        let sizes = self.setup.sizes;
        if state.count(|node| node.txns[txn].sent_accept) >= sizes.fast {
            state.chosen[txn].commit = true;
        }
        let missing = usize::from(self.rules.has(InjectedProtocolBug::FastAbortOneTooFew));
        let rejects = state.count(|node| node.txns[txn].sent_reject);
        if sizes.fast_abort.is_some_and(|enough| rejects + missing >= enough) {
            state.chosen[txn].abort = true;
        }
    }

    fn tally_accepted_outcomes(&self, state: &mut VotingState<N, T>, txn: usize, ballot: Ballot) {
        let proposed = state.proposed[txn][usize::from(ballot)];
        let closure = ballot
            .checked_sub(FIRST_PROPOSER)
            .map(usize::from)
            .filter(|proposer| state.closures[*proposer].sent && self.older[*proposer].contains(txn));
        let Some(value) = proposed.or(closure.map(|_| TxnOutcome::Abort)) else { return };
        let by_one = self.rules.has(InjectedProtocolBug::ClosedByOneNode) && proposed.is_none();
        let need = if by_one { 1 } else { self.setup.sizes.write };
        if state.count(|node| node.txns[txn].sent_accepted >> ballot & 1 == 1) >= need {
            state.chosen[txn].add(value);
        }
        let chosen = state.chosen[txn].has(value);
        let fenced = ballot >= FIRST_PROPOSER && !self.older[proposer_of(ballot)].is_empty();
        for at in state.nodes.iter_mut().map(|node| &mut node.txns[txn]) {
            // Drop the messages that can have no further effect: promises for a ballot that has been used,
            // and accepts of a value that is already chosen.
            if ballot >= FIRST_PROPOSER && (closure.is_some() || !fenced) {
                at.promises[proposer_of(ballot)] = Default::default();
            }
            if chosen {
                at.sent_accepted &= !(1 << ballot);
            }
        }
    }

    fn parse_initial_state(&self, text: &str) -> VotingState<N, T> {
        let mut state = VotingState::empty();
        for (node, votes) in state.nodes.iter_mut().zip(text.split(' ')) {
            for (at, vote) in node.txns.iter_mut().zip(votes.chars()) {
                match vote {
                    'A' => (at.vote, at.sent_accept, at.record) = (FastVote::Accept, true, true),
                    'R' => (at.vote, at.sent_reject, at.record) = (FastVote::Reject, true, true),
                    '-' => {}
                    other => panic!("an initial vote must be A, R or -, not {other}"),
                }
            }
        }
        self.normalize(&mut state);
        state
    }
}

impl<const N: usize, const T: usize> Model for VotingModel<N, T> {
    type State = VotingState<N, T>;
    type Action = VotingStep;

    fn init_states(&self) -> Vec<VotingState<N, T>> {
        if self.setup.starts.is_empty() {
            return vec![VotingState::empty()];
        }
        self.setup.starts.iter().map(|text| self.parse_initial_state(text)).collect()
    }

    fn actions(&self, state: &VotingState<N, T>, steps: &mut Vec<VotingStep>) {
        for node in (0..N).filter(|node| !Self::is_symmetric_duplicate(state, *node)) {
            self.add_storage_node_steps(state, node, steps);
        }
        for txn in 0..T {
            self.add_writer_steps(state, txn, steps);
        }
        for (proposer, kind) in self.setup.proposers.iter().enumerate() {
            match kind {
                Proposer::Recoverers(txns) => {
                    for txn in txns.iter().filter(|txn| *txn < T) {
                        self.add_recovery_steps(state, txn, ballot_of(proposer), steps);
                    }
                }
                Proposer::Fencer { .. } => self.add_takeover_steps(state, proposer, steps),
            }
        }
    }

    fn next_state(&self, last: &VotingState<N, T>, step: VotingStep) -> Option<VotingState<N, T>> {
        let mut state = *last;
        match step {
            VotingStep::Vote { node, txn } => self.vote(&mut state.nodes[node], txn),
            VotingStep::Learn { node, txn } => {
                let outcome = state.chosen[txn].outcome()?;
                self.decide(&mut state.nodes[node], txn, outcome);
            }
            VotingStep::Prepare { node, txn, ballot } => {
                let open = state.proposed[txn][usize::from(ballot)].is_none();
                self.prepare(&mut state.nodes[node], txn, ballot, open);
            }
            VotingStep::Propose { txn, ballot, value } => {
                state.proposed[txn][usize::from(ballot)] = Some(value)
            }
            VotingStep::Accept { node, txn, ballot } => {
                let value = state.proposed[txn][usize::from(ballot)]?;
                self.accept(&mut state.nodes[node], txn, ballot, value);
            }
            VotingStep::Fence { node, proposer } => self.fence(&mut state, node, proposer),
            VotingStep::Close { proposer, closure } => state.closures[proposer] = closure,
            VotingStep::Activate { node, proposer } => {
                let closure = state.closures[proposer];
                self.accept_epoch_closure(&mut state.nodes[node], &closure, proposer);
            }
            VotingStep::Forget { node, txn } => {
                let at = &mut state.nodes[node].txns[txn];
                *at = NodeTxnState {
                    sent_accept: at.sent_accept,
                    sent_reject: at.sent_reject,
                    sent_accepted: at.sent_accepted,
                    promises: at.promises,
                    ..NodeTxnState::default()
                };
            }
            VotingStep::Fold { node, txn } => self.decide(&mut state.nodes[node], txn, TxnOutcome::Abort),
            VotingStep::Adopt { node, txn } => {
                let at = &mut state.nodes[node].txns[txn];
                at.decided = Some(TxnOutcome::Commit);
                (at.vote, at.promised, at.accepted, at.record) = (FastVote::None, 0, None, false);
            }
            VotingStep::LearnClosureChosen { node, proposer } => {
                for txn in state.closures[proposer].settled.iter() {
                    let accepted = last.nodes[node].txns[txn].accepted;
                    let own =
                        accepted.filter(|(ballot, _)| !self.is_accepted_via_closure(last, txn, *ballot));
                    state.nodes[node].txns[txn].accepted = own;
                }
            }
            VotingStep::LearnQuorumKnows { node, txn } => state.nodes[node].txns[txn].known_by_quorum = true,
        }
        self.normalize(&mut state);
        (state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        self.applicable_properties()
    }
}
