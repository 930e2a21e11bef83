//! Models a storage node: how it votes, accepts outcomes, makes promises, learns decisions and fences old
//! writers. Each rule's comment names the function of `node_core::acceptor` that it models.

use node_core::ids::TxnOutcome;

use super::injected_bugs::InjectedProtocolBug;
use super::setup::{Ballot, FIRST_PROPOSER, KEYS, Proposer, TxnRelations, TxnSet};
use super::state::{AcceptorState, FastVote, ModelEpochClosure, NodeTxnState, SentPromise, VotingState};
use super::voting::VotingModel;

/// Returns the index of the proposer that owns this ballot.
pub(crate) fn proposer_of(ballot: Ballot) -> usize {
    usize::from(ballot - FIRST_PROPOSER)
}

/// Returns the ballot of the proposer at this index.
pub(crate) fn ballot_of(proposer: usize) -> Ballot {
    FIRST_PROPOSER + proposer as Ballot
}

impl<const N: usize, const T: usize> VotingModel<N, T> {
    /// Records a transaction's outcome on the node, and drops its votes, promises and write intent. Models
    /// `Acceptor::decide`.
    pub(crate) fn decide(&self, node: &mut AcceptorState<T>, txn: usize, outcome: TxnOutcome) {
        let sealed = !self.sealed_by[txn].is_empty();
        let at = &mut node.txns[txn];
        at.decided = Some(outcome);
        // A node that never received the transaction's proposal does not know its read checks.
        at.checks_known |= sealed && at.record && outcome == TxnOutcome::Commit;
        (at.vote, at.promised, at.accepted, at.record) = (FastVote::None, 0, None, false);
        if outcome == TxnOutcome::Commit {
            self.record_committed_versions(node, txn);
        }
    }

    /// Raises the node's latest known version of each key that the transaction writes. Models
    /// `Acceptor::record_committed_versions`.
    fn record_committed_versions(&self, node: &mut AcceptorState<T>, txn: usize) {
        for key in 0..KEYS {
            node.latest[key] = node.latest[key].max(self.relations[txn].height[key]);
        }
    }

    /// Returns whether the node knows all of the transaction's writes.
    pub(crate) fn is_applied(&self, node: &AcceptorState<T>, txn: usize) -> bool {
        (0..KEYS).all(|key| node.latest[key] >= self.relations[txn].height[key])
    }

    /// Lets the node learn that the versions which a transaction builds on (its bases) are committed, as any
    /// proposal or accept request implies. If the node never received the transaction that wrote a base, it
    /// learns only the versions of the keys concerned. Models `Acceptor::mark_base_writers_committed`.
    fn mark_base_writers_committed(&self, node: &mut AcceptorState<T>, txn: usize) {
        for base in self.relations[txn].bases.iter() {
            if self.rules.has(InjectedProtocolBug::BasesOfChecksNotLearned)
                && !self.writes_same_key(txn, base)
            {
                continue;
            }
            if node.txns[base].decided.is_none() {
                if node.txns[base].record {
                    self.decide(node, base, TxnOutcome::Commit);
                } else {
                    let at = &mut node.txns[base];
                    at.decided = Some(TxnOutcome::Commit);
                    (at.promised, at.accepted) = (0, None);
                }
            }
            for key in 0..KEYS {
                let height = self.relations[base].height[key];
                let (writes, checks) = (self.relations[txn].height[key], self.relations[txn].checked[key]);
                if height > 0 && (writes > 0 || checks > 0) {
                    node.latest[key] = node.latest[key].max(height);
                }
            }
        }
    }

    fn writes_same_key(&self, txn: usize, base: usize) -> bool {
        let heights = |other: usize| &self.relations[other].height;
        (0..KEYS).any(|key| heights(base)[key] > 0 && heights(txn)[key] > 0)
    }

    /// Returns the conflicting transactions among `of` that have write intents on this node.
    pub(crate) fn intent_holders(&self, node: &AcceptorState<T>, txn: usize, of: TxnSet) -> TxnSet {
        let holds = |other: &usize| {
            let at = &node.txns[*other];
            at.has_intent()
                || self.rules.has(InjectedProtocolBug::ChecksHeldUntilQuorumKnows)
                    && at.decided == Some(TxnOutcome::Commit)
                    && !at.known_by_quorum
                    && !self.relations[txn].stale_after.contains(*other)
        };
        let ignored = match self.rules.has(InjectedProtocolBug::WriteIgnoresRanges) {
            true => self.relations[txn].range_readers,
            false => TxnSet::NONE,
        };
        TxnSet::of(of.minus(ignored).iter().filter(holds))
    }

    /// Returns whether another transaction has already committed a key version that this transaction writes.
    /// Models the test of writes in `Acceptor::has_stale_base_version`.
    fn has_stale_writes(&self, node: &AcceptorState<T>, txn: usize) -> bool {
        let height = &self.relations[txn].height;
        (0..KEYS).any(|key| height[key] != 0 && node.latest[key] >= height[key])
    }

    fn has_stale_read_checks(&self, node: &AcceptorState<T>, txn: usize) -> bool {
        let checked = &self.relations[txn].checked;
        let in_range = |key: usize| {
            self.setup.txns[txn].range[key] && !self.rules.has(InjectedProtocolBug::RangeIgnoresCommits)
        };
        (0..KEYS).any(|key| {
            checked[key] != 0 && node.latest[key] >= checked[key] || in_range(key) && node.latest[key] > 0
        })
    }

    /// Returns whether the transaction deletes (seals) a row that is referenced by a committed transaction
    /// which it has not seen. Models `Acceptor::violates_seal`.
    fn violates_seal(&self, node: &AcceptorState<T>, txn: usize) -> bool {
        !self.rules.has(InjectedProtocolBug::SealedAlthoughChecked)
            && self.seal_conflicts(txn).iter().any(|other| node.txns[other].checks_known)
    }

    /// Returns the transactions that must not commit together with this one, because they reference (have a
    /// read check on) a row that this one deletes (seals).
    fn seal_conflicts(&self, txn: usize) -> TxnSet {
        let TxnRelations { checkers, conflicts_of_writes, .. } = self.relations[txn];
        match self.rules.has(InjectedProtocolBug::SealOfOneVersion) {
            true => checkers.and(conflicts_of_writes),
            false => checkers,
        }
    }

    /// Returns the transactions whose conflicts with this one are tested in every voting round: conflicts on
    /// the keys that it writes, and conflicts between a row's deletion and a reference to that row.
    pub(crate) fn conflicts_in_every_round(&self, txn: usize) -> TxnSet {
        let by_seals = |other: &usize| {
            let seen = self.rules.has(InjectedProtocolBug::SeenChecksMeetSeals)
                && self.relations[*other].seen_checkers.contains(txn);
            seen || self.seal_conflicts(*other).contains(txn)
        };
        let sealed = match self.rules.has(InjectedProtocolBug::SecondRoundIgnoresSeals) {
            true => TxnSet::NONE,
            false => TxnSet::of((0..T).filter(by_seals)),
        };
        self.relations[txn].conflicts_of_writes.or(self.seal_conflicts(txn)).or(sealed)
    }

    fn lacks_base_versions(&self, node: &AcceptorState<T>, txn: usize) -> bool {
        (0..KEYS).any(|key| node.latest[key] + 1 < self.relations[txn].height[key])
    }

    /// Returns whether the node casts a first-round (fast) vote when the proposal arrives.
    pub(crate) fn may_vote(&self, at: &NodeTxnState) -> bool {
        let promised = at.promised > 0 && !self.rules.has(InjectedProtocolBug::FastVoteAfterPromise);
        at.vote == FastVote::None && !promised && at.decided.is_none()
    }

    /// Casts the node's first-round vote on a proposal. Models `Acceptor::propose` and
    /// `Acceptor::compute_vote`.
    pub(crate) fn vote(&self, node: &mut AcceptorState<T>, txn: usize) {
        let reject_unknown = self.rules.has(InjectedProtocolBug::UnknownBasesRejected);
        if !reject_unknown {
            self.mark_base_writers_committed(node, txn);
        }
        let conflicts = self.relations[txn].conflicts.or(self.conflicts_in_every_round(txn));
        let reserved = |other: usize| {
            let at = &node.txns[other];
            at.decided.is_none() && at.promised >= FIRST_PROPOSER && at.record
        };
        let rejected = self.has_stale_writes(node, txn)
            || self.has_stale_read_checks(node, txn)
            || self.violates_seal(node, txn)
            || reject_unknown && self.lacks_base_versions(node, txn)
            || !self.intent_holders(node, txn, conflicts).is_empty()
            || !self.rules.has(InjectedProtocolBug::NothingReserved) && conflicts.iter().any(reserved);
        let at = &mut node.txns[txn];
        at.record = true;
        if rejected {
            (at.vote, at.sent_reject) = (FastVote::Reject, true);
        } else {
            (at.vote, at.sent_accept) = (FastVote::Accept, true);
        }
    }

    /// Returns whether the node may accept COMMIT in a classic Paxos ballot (rule LOCK2 of the commit
    /// protocol). The node must already have learned the versions that the transaction builds on.
    pub(crate) fn may_accept_commit(&self, node: &AcceptorState<T>, txn: usize) -> bool {
        if self.rules.has(InjectedProtocolBug::SecondRoundTestsNothing) {
            return true;
        }
        let checks_too = self.rules.has(InjectedProtocolBug::SecondRoundTestsChecks);
        let lasting = self.conflicts_in_every_round(txn);
        let tested = if checks_too { self.relations[txn].conflicts } else { lasting };
        let stale = self.has_stale_writes(node, txn) || checks_too && self.has_stale_read_checks(node, txn);
        let stale = stale && !self.rules.has(InjectedProtocolBug::SecondRoundFindsNoVersion);
        !stale && self.intent_holders(node, txn, tested).is_empty()
    }

    /// Returns the node's state after it has learned the versions that the transaction builds on. A request
    /// to accept COMMIT is evaluated against that state.
    pub(crate) fn with_bases_learned(&self, node: &AcceptorState<T>, txn: usize) -> AcceptorState<T> {
        let mut node = *node;
        self.mark_base_writers_committed(&mut node, txn);
        node
    }

    /// Accepts an outcome at a ballot, which must not be lower than the promised ballot. Models
    /// `Acceptor::accept`.
    pub(crate) fn accept(&self, node: &mut AcceptorState<T>, txn: usize, ballot: Ballot, value: TxnOutcome) {
        if value == TxnOutcome::Commit {
            *node = self.with_bases_learned(node, txn);
            if node.txns[txn].decided.is_some() || !self.may_accept_commit(node, txn) {
                return;
            }
        }
        let at = &mut node.txns[txn];
        at.promised = ballot;
        at.accepted = Some((ballot, value));
        at.record = true;
        at.sent_accepted |= 1 << ballot;
    }

    /// Builds the node's promise: its report about one transaction to a process that recovers the transaction
    /// or takes over its writer slot. Models `Acceptor::build_promise`.
    pub(crate) fn promise(&self, node: &AcceptorState<T>, txn: usize) -> SentPromise {
        let at = &node.txns[txn];
        // Conflicting intents can only be reported if the node knows the transaction's keys.
        let of = if at.record { self.conflicts_to_resolve_first(txn) } else { TxnSet::NONE };
        SentPromise {
            sent: true,
            vote: at.vote,
            accepted: at.accepted,
            decided: at.decided,
            record: at.record,
            holders: self.intent_holders(node, txn, of),
        }
    }

    /// Handles a recoverer's Paxos prepare request. The node is assumed to receive the transaction's proposal
    /// too, because the recoverer sends it along, or repeats the request as soon as it has the proposal.
    /// Models `Acceptor::prepare`.
    pub(crate) fn prepare(&self, node: &mut AcceptorState<T>, txn: usize, ballot: Ballot, open: bool) {
        node.txns[txn].record = true;
        if open {
            node.txns[txn].promises[proposer_of(ballot)] = self.promise(node, txn);
        }
        node.txns[txn].promised = ballot;
    }

    /// Returns whether the node grants the writer slot's epoch to this process. It does so if its last grant
    /// was for an older epoch or to the same process.
    fn grants_epoch(&self, node: &AcceptorState<T>, proposer: usize) -> bool {
        if node.fence == 0 {
            return true;
        }
        let (
            Proposer::Fencer { epoch, incarnation: run, .. },
            Proposer::Fencer { epoch: granted, incarnation: to, .. },
        ) = (self.setup.proposers[proposer], self.setup.proposers[proposer_of(node.fence)])
        else {
            return false;
        };
        epoch > granted
            || epoch == granted && (run == to || self.rules.has(InjectedProtocolBug::EpochGrantedToSeveral))
    }

    /// Returns whether the node grants a `fence` request.
    pub(crate) fn may_fence(&self, node: &AcceptorState<T>, proposer: usize) -> bool {
        let ballot = ballot_of(proposer);
        let promised = |txn: usize| node.txns[txn].promised;
        node.fence < ballot
            && self.grants_epoch(node, proposer)
            && self.older[proposer].iter().all(|txn| promised(txn) <= ballot)
    }

    /// Makes a storage node reject every transaction of a previous writer, including transactions that the
    /// node has not received yet. Models `Acceptor::fence`.
    pub(crate) fn fence(&self, state: &mut VotingState<N, T>, index: usize, proposer: usize) {
        let ballot = ballot_of(proposer);
        let before = state.nodes[index];
        for txn in self.older[proposer].iter() {
            let mut report = self.promise(&before, txn);
            if self.rules.has(InjectedProtocolBug::FenceReportsOwnRecordsOnly) {
                report.accepted =
                    report.accepted.filter(|(at, _)| !self.is_accepted_via_closure(state, txn, *at));
            }
            let at = &mut state.nodes[index].txns[txn];
            if !state.closures[proposer].sent {
                at.promises[proposer] = report;
            }
            if at.decided.is_none() {
                at.promised = ballot;
            }
        }
        state.nodes[index].fence = ballot;
    }

    /// Returns whether the outcome accepted at this ballot came from an epoch closure, the new writer's final
    /// list of the old epochs' transactions.
    pub(crate) fn is_accepted_via_closure(
        &self,
        state: &VotingState<N, T>,
        txn: usize,
        ballot: Ballot,
    ) -> bool {
        ballot >= FIRST_PROPOSER
            && matches!(self.setup.proposers[proposer_of(ballot)], Proposer::Fencer { .. })
            && state.proposed[txn][usize::from(ballot)].is_none()
    }

    /// Returns the old epochs' transactions that the epoch closure (the new writer's final list of them)
    /// neither lists nor treats as already decided. A node that accepts the closure accepts ABORT for them.
    pub(crate) fn omitted_by_closure(&self, closure: &ModelEpochClosure, proposer: usize) -> TxnSet {
        self.older[proposer].minus(closure.commits.or(closure.aborts).or(closure.settled))
    }

    /// Returns the transactions of the set that are settled: decided, along with all earlier ones in their
    /// stream.
    pub(crate) fn settled(&self, decided: impl Fn(usize) -> bool, of: TxnSet) -> TxnSet {
        let mut settled = TxnSet::NONE;
        for txn in of.iter() {
            if decided(txn) && self.relations[txn].earlier.minus(settled).is_empty() {
                settled = settled.with(txn);
            }
        }
        settled
    }

    /// Returns whether the node accepts the epoch closure, the new writer's final list of the old epochs'
    /// transactions.
    pub(crate) fn may_accept_epoch_closure(
        &self,
        node: &AcceptorState<T>,
        closure: &ModelEpochClosure,
        proposer: usize,
    ) -> bool {
        let ballot = ballot_of(proposer);
        let omitted_by_closure = self.omitted_by_closure(closure, proposer);
        let promises = self.rules.has(InjectedProtocolBug::ClosureIgnoresPromises)
            || omitted_by_closure.iter().all(|txn| node.txns[txn].promised <= ballot);
        let committed = |txn: usize| node.txns[txn].decided == Some(TxnOutcome::Commit);
        let commits = if self.rules.has(InjectedProtocolBug::ClosureTestsLastSettledOnly) {
            let settled = self.settled(|txn| node.txns[txn].decided.is_some(), self.older[proposer]);
            let is_last =
                |txn: &usize| !settled.iter().any(|other| self.relations[other].earlier.contains(*txn));
            !settled.iter().filter(is_last).any(|txn| omitted_by_closure.contains(txn))
                && !omitted_by_closure.minus(settled).iter().any(committed)
        } else {
            self.rules.has(InjectedProtocolBug::ClosureIgnoresCommits)
                || !omitted_by_closure.iter().any(committed)
        };
        let granted = node.fence == ballot || self.grants_epoch(node, proposer);
        closure.sent
            && node.closures >> proposer & 1 == 0
            && node.fence <= ballot
            && granted
            && promises
            && commits
    }

    /// Accepts an epoch closure: the outcomes that it lists become decisions, and the node accepts ABORT for
    /// the old epochs' other transactions. Models the acceptor's handling of an `Activate` request.
    pub(crate) fn accept_epoch_closure(
        &self,
        node: &mut AcceptorState<T>,
        closure: &ModelEpochClosure,
        proposer: usize,
    ) {
        let ballot = ballot_of(proposer);
        for txn in closure.commits.iter() {
            self.decide(node, txn, TxnOutcome::Commit);
        }
        for txn in closure.aborts.iter() {
            self.decide(node, txn, TxnOutcome::Abort);
        }
        for txn in self.omitted_by_closure(closure, proposer).iter() {
            let at = &mut node.txns[txn];
            at.sent_accepted |= 1 << ballot;
            if at.decided.is_none() {
                at.promised = at.promised.max(ballot);
                at.accepted = at.accepted.max(Some((ballot, TxnOutcome::Abort)));
            }
        }
        node.closures |= 1 << proposer;
        node.fence = ballot;
        // The promised ballot also applies to the old epochs' transactions that the closure lists or that are
        // already settled on this node.
        for txn in self.older[proposer].iter() {
            let at = &mut node.txns[txn];
            if at.decided.is_none() {
                at.promised = at.promised.max(ballot);
            }
        }
    }
}
