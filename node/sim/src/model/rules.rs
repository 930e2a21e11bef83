//! The protocol's rules, as the ways to leave one out or to bend it. None of them ships; the model must find each, but
//! for those that are said to be correct.
//!
//! The names in brackets are those of the counterexamples in `docs/rfcs/0002-model.md`.

/// What is done instead of what ships.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    // ---- votes, ballots ----
    /// Before it accepts COMMIT in a classic ballot (LOCK2) a storage node tests the conflicts of the transaction's
    /// checks too. They were tested by its fast votes: those of its writes are enough (K1).
    SecondRoundTestsChecks,
    /// It tests none (C1).
    SecondRoundTestsNothing,
    /// Before it proposes COMMIT by counting, a recoverer resolves those holders in its view, too, that write a slot the
    /// transaction checks, not only those that write or check one it writes (K2).
    ConflictsOfChecksFirst,
    /// It resolves none (C1, C2).
    NoConflictsFirst,
    /// The slots of a transaction are not reserved where its record is known and its recovery was promised (C1, C2).
    NothingReserved,
    /// One durable reject fewer than X = 2N-Q-F+1 aborts a transaction at once (C4).
    FastAbortOneTooFew,
    /// A storage node that has not heard of a proposal's base rejects it. The proposal certifies that its bases are
    /// committed, so it is to learn them (C5).
    UnknownBasesRejected,
    /// It learns bases of writes, not those of checks: correct, but holds stay longer.
    BasesOfChecksNotLearnt,
    /// A storage node may forget everything of a decided transaction, and not only votes and promises (C6, G3).
    ForgottenOnceDecided,
    /// The same once all nodes know the decision (C6, G3).
    ForgottenOnceAllKnow,
    /// After its patience is over a writer uses its own ballot for a guess. It may propose COMMIT with Q accepts, and
    /// ABORT once these are impossible (C8).
    OwnBallotGuessed,
    /// A recoverer proposes COMMIT if it likes where nothing forces it (C9).
    UnforcedCommit,
    /// A late proposal is voted on after a promise (C9).
    FastVoteAfterPromise,
    /// A committed transaction's checks block writers until a write quorum is known to have learnt the decision, and not
    /// only until the node has (K4).
    ChecksHeldUntilQuorumKnows,

    // ---- sealed keys ----
    /// Before it votes for a transaction that seals a key, a storage node does not look for committed ones that have checked
    /// the key and that the transaction has not seen (O1).
    SealedAlthoughChecked,
    /// In the second round a check does not meet the seal of another transaction, as it does not meet a plain write (O2).
    SecondRoundIgnoresSeals,
    /// It meets also that of a transaction that has seen it (O3).
    SeenChecksMeetSeals,
    /// A seal concerns only those who have checked the version that it replaces, and not older ones (O4).
    SealOfOneVersion,

    // ---- folding ----
    /// A number in a stream of which a write quorum has no record is folded as aborted. It is to be recovered by
    /// ballots, or settled by a closing (G1).
    GapAbortedOnSilence,
    /// Whoever takes over a peer's commit releases its hold without applying its writes (G2).
    AdoptedWithoutApplying,

    // ---- fences ----
    /// A storage node reports to a fencer what it has accepted by its own records only, without what accepted closings
    /// cover (w1).
    FenceReportsOwnRecordsOnly,
    /// What a closing leaves out counts as aborted at each node that has accepted it, before a write quorum has (w2).
    ClosedByOneNode,
    /// A closing is accepted although a transaction it leaves out was promised to a higher ballot (w3).
    ClosingIgnoresPromises,
    /// It is accepted although one that it leaves out is committed (w5).
    ClosingIgnoresCommits,
    /// Of settled ones only the last is looked at for that: what was built at first.
    ClosingTestsLastSettledOnly,
    /// The ABORTs that came with a closing are forgotten when a later one is known to be chosen, and not only once their
    /// outcome is: what was built at first.
    OlderClosingsDropped,
    /// An epoch's owner begins to write when it has sent its closing, before a write quorum has accepted it (w4).
    WritesBeforeClosed,
    /// What a fencer closes may come from another set of promises than what it proposes, so that not all of that is
    /// listed (w6).
    ClosingFromSecondView,
    /// A closing lists only those resolved transactions that committed (w7).
    ClosingListsCommitsOnly,
    /// A node grants one epoch of a seat to anybody with a high enough ballot, not to one run only.
    EpochGrantedToSeveral,
    /// A fencer counts the promise of a node that had no record of a transaction which has to commit by counting: such a
    /// node neither reported who holds its slots nor reserved them. It is to be asked again, with the record, at a higher
    /// ballot. What was built at first.
    UntoldPromisesCounted,

    // ---- purging ----
    /// A key whose tombstone was purged is written at height 1 again (D1).
    HeightsRestart,
    /// A write on a floor is stale only if a higher version is committed (D2).
    FloorOvertakenByHeight,
    /// A write on a floor conflicts only with holders of the same height (D3).
    FloorHeldByHeight,
    /// A node votes for a transaction that has not seen what the node has purged (D4).
    PurgedHistoryIgnored,
    /// A new disk purges before its copy is complete (D5).
    PurgedWhileCopying,
    /// A new disk votes as if its copy had every tombstone (D6).
    CopyCountsAsUnpurged,
    /// The second round finds no committed version, as if each were purged at once. It does no harm: the fast votes that any
    /// COMMIT needs have looked.
    SecondRoundFindsNoVersion,

    // ---- streams ----
    /// A transaction's vector covers the instance's snapshot, but not what a read of the present returned (S1).
    VectorWithoutReads,
    /// A subscriber applies a transaction in its stream's order, but before what its vector covers (S2).
    AppliedBeforeVector,
    /// A client is told that its transaction committed before all earlier ones of the stream are decided (S3).
    AcknowledgedBeforePrefix,

    // ---- reads of the present without a question ----
    /// A lease comes without what the node has accepted, for whose outcome the reader is to wait (R1).
    LeaseWithoutAnswer,
    /// The word of a node that the reader has no lease counts although the node lacks the transaction (R2).
    WordOfWhoLacksIt,
    /// A node that starts again does not know that there may be leases (R3).
    LeasesForgottenAtStart,
    /// A node's clock may end a lease before the reader's does (R4).
    LeaseEndsAtNodeFirst,

    // ---- schema changes ----
    /// A schema change relies on its read lease, which covers acknowledged commits only (B1).
    BarrierTrustsLease,
    /// A schema change reads the rows before the read-only definition is committed (B2).
    BarrierBeforeReadOnly,
    /// The barrier takes the answers of one node fewer than a read quorum (B3).
    BarrierWithoutQuorum,
}

/// The rules of a run: those that ship, but for some mistakes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rules(u64);

impl Rules {
    pub(crate) fn with(mistakes: &[Mistake]) -> Rules {
        Rules(mistakes.iter().fold(0, |all, mistake| all | 1 << *mistake as u32))
    }
    pub(crate) fn has(self, mistake: Mistake) -> bool {
        self.0 >> mistake as u32 & 1 == 1
    }
}
