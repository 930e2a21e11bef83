//! Bugs that can be injected into the model by omitting or weakening a rule of the protocol. The model must
//! detect each of them, except those marked as harmless.
//!
//! The labels in parentheses refer to the counterexamples in `docs/rfcs/0002-model.md`.

/// A deviation from the production protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ModelBug {
    // ---- votes, ballots ----
    /// Before accepting COMMIT in a classic ballot (LOCK2), a storage node also tests the conflicts of read
    /// checks. The fast votes have tested those, so testing the writes is sufficient (K1).
    SecondRoundTestsChecks,
    /// A storage node tests no conflicts before accepting COMMIT in a classic ballot (C1).
    SecondRoundTestsNothing,
    /// Before proposing COMMIT by counting, a recoverer also resolves intents on version slots that the
    /// transaction only checks, instead of just those that it writes (K2).
    ConflictsOfChecksFirst,
    /// A recoverer resolves no conflicting intents before proposing COMMIT (C1, C2).
    NoConflictsFirst,
    /// A node that has a transaction's record and has promised its recovery does not reserve its version
    /// slots (C1, C2).
    NothingReserved,
    /// A transaction is aborted at once with one durable reject fewer than X = 2N-Q-F+1 (C4).
    FastAbortOneTooFew,
    /// A storage node rejects a proposal whose base it does not know. It should learn the base instead,
    /// because the proposal certifies that it is committed (C5).
    UnknownBasesRejected,
    /// A node learns the bases of writes but not of read checks. This is harmless, but intents are held
    /// longer.
    BasesOfChecksNotLearned,
    /// A storage node may forget a decided transaction entirely, instead of only its votes and promises (C6,
    /// G3).
    ForgottenOnceDecided,
    /// A storage node may forget a transaction entirely once all nodes know the decision (C6, G3).
    ForgottenOnceAllKnow,
    /// After a timeout, a writer proposes a guess in its own ballot. It should propose COMMIT only with Q
    /// accepts, and ABORT only once those are impossible (C8).
    OwnBallotGuessed,
    /// A recoverer may propose COMMIT although nothing forces it (C9).
    UnforcedCommit,
    /// A node votes on a late proposal after it has made a promise (C9).
    FastVoteAfterPromise,
    /// A committed transaction's read checks block writers until a write quorum is known to have the
    /// decision, instead of until this node has it (K4).
    ChecksHeldUntilQuorumKnows,

    // ---- sealed keys ----
    /// A storage node votes for a transaction that seals a key without looking for committed read checks on
    /// the key that the transaction has not seen (O1).
    SealedAlthoughChecked,
    /// In the second round, a read check does not conflict with another transaction's seal, as if that were a
    /// plain write (O2).
    SecondRoundIgnoresSeals,
    /// A read check also conflicts with the seal of a transaction that has seen it (O3).
    SeenChecksMeetSeals,
    /// A seal conflicts only with read checks of the version that it replaces, not of older versions (O4).
    SealOfOneVersion,

    // ---- folding ----
    /// A sequence number of which a write quorum has no record is folded as aborted. It should be recovered
    /// by ballots or settled by an epoch closure (G1).
    GapAbortedOnSilence,
    /// A node that adopts a peer's commit releases the write intent without applying the writes (G2).
    AdoptedWithoutApplying,

    // ---- fences ----
    /// A storage node's report to a fencer covers only its own records, and omits the aborts implied by
    /// accepted epoch closures (w1).
    FenceReportsOwnRecordsOnly,
    /// Transactions omitted from a closure count as aborted as soon as one node has accepted it, instead of a
    /// write quorum (w2).
    ClosedByOneNode,
    /// A closure is accepted although a transaction that it omits was promised to a higher ballot (w3).
    ClosureIgnoresPromises,
    /// A closure is accepted although a transaction that it omits is committed (w5).
    ClosureIgnoresCommits,
    /// When a node tests whether a closure omits a commit, it examines only the last of the settled
    /// transactions.
    ClosureTestsLastSettledOnly,
    /// The ABORTs implied by a closure are forgotten once a later closure is known to be chosen, instead of
    /// once their own outcome is known.
    OlderClosuresDropped,
    /// An epoch's owner starts writing after sending its closure, before a write quorum has accepted it (w4).
    WritesBeforeClosed,
    /// A fencer builds its closure from a different set of promises than its proposals, so some proposed
    /// transactions are not listed (w6).
    ClosureFromSecondView,
    /// A closure lists only the resolved transactions that committed (w7).
    ClosureListsCommitsOnly,
    /// A node grants an epoch to any proposer with a high enough ballot, instead of to one incarnation only.
    EpochGrantedToSeveral,
    /// For a transaction that must commit by counting, a fencer counts the promise of a node that had no
    /// record of it. Such a node has neither reported conflicting intents nor reserved the version slots. It
    /// should be asked again, with the record, at a higher ballot.
    PromisesWithoutRecordCounted,

    // ---- purging ----
    /// A key whose tombstone was purged is written at height 1 again (D1).
    HeightsRestart,
    /// A write on a floor is stale only if a higher version is committed (D2).
    FloorOvertakenByHeight,
    /// A write on a floor conflicts only with intents of the same height (D3).
    FloorHeldByHeight,
    /// A node votes for a transaction that has not seen what the node has purged (D4).
    PurgedHistoryIgnored,
    /// A new disk purges before its copy is complete (D5).
    PurgedWhileCopying,
    /// A new disk votes as if its copy had every tombstone (D6).
    CopyCountsAsUnpurged,
    /// The second round finds no committed version, as if every version were purged at once. This is
    /// harmless, because the fast votes that any COMMIT needs have checked the versions.
    SecondRoundFindsNoVersion,

    // ---- streams ----
    /// A transaction's dependency vector covers the instance's snapshot, but not the results of its
    /// linearizable reads (S1).
    VectorWithoutReads,
    /// A subscriber applies a transaction in stream order, but before its dependencies (S2).
    AppliedBeforeVector,
    /// A commit is acknowledged before all earlier transactions of its stream are decided (S3).
    AcknowledgedBeforePrefix,

    // ---- linearizable reads under a lease ----
    /// A lease is granted without the list of accepted transactions whose outcome the reader must wait for
    /// (R1).
    LeaseWithoutReadIndex,
    /// A node's report that the reader has no lease counts although the node lacks the transaction (R2).
    NoLeaseReportWithoutTransaction,
    /// A restarted node forgets that it may have granted leases (R3).
    LeasesForgottenAtStart,
    /// A lease may expire on the node's clock before it expires on the reader's (R4).
    LeaseEndsAtNodeFirst,

    // ---- schema changes ----
    /// A schema change relies on its read lease, which covers acknowledged commits only (B1).
    BarrierTrustsLease,
    /// A schema change reads the rows before the read-only definition is committed (B2).
    BarrierBeforeReadOnly,
    /// The barrier waits for one response fewer than a read quorum (B3).
    BarrierWithoutQuorum,
}

/// The rules for one model run: the production rules, modified by a set of injected bugs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProtocolRules(u64);

impl ProtocolRules {
    pub(crate) fn with(bugs: &[ModelBug]) -> ProtocolRules {
        ProtocolRules(bugs.iter().fold(0, |all, bug| all | 1 << *bug as u32))
    }
    pub(crate) fn has(self, bug: ModelBug) -> bool {
        self.0 >> bug as u32 & 1 == 1
    }
}
