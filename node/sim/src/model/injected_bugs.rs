//! Bugs that can be injected into the model by omitting or weakening a rule of the protocol. The model must
//! detect each of them, except those marked as harmless.
//!
//! The labels in parentheses refer to the counterexamples in `docs/rfcs/0002-model.md`.

/// A deviation from the production protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InjectedProtocolBug {
    // ---- votes, ballots ----
    /// Before accepting COMMIT in a classic Paxos ballot (rule LOCK2), a storage node tests the transaction's
    /// read checks for conflicts as well as its writes. Testing the writes is sufficient, because the
    /// first-round votes have tested the read checks (counterexample K1).
    SecondRoundTestsChecks,
    /// A storage node tests no conflicts before accepting COMMIT in a classic Paxos ballot (counterexample
    /// C1).
    SecondRoundTestsNothing,
    /// Before proposing COMMIT on the basis of first-round votes, a recoverer also resolves conflicts on keys
    /// that the transaction only reads, instead of just on those that it writes (counterexample K2).
    ConflictsOfChecksFirst,
    /// A recoverer proposes COMMIT without first deciding the conflicting transactions (counterexamples C1,
    /// C2).
    NoConflictsFirst,
    /// A node that has received a transaction and has made a promise to its recoverer does not reserve the
    /// key versions that the transaction writes (counterexamples C1, C2).
    NothingReserved,
    /// A transaction is aborted in one round with one reject too few. The correct number is 2N-Q-F+1, for N
    /// nodes, write quorum Q and fast quorum F (counterexample C4).
    FastAbortOneTooFew,
    /// A storage node rejects a proposal that replaces a version unknown to the node. The node should learn
    /// that version instead, because the proposal proves that it is committed (counterexample C5).
    UnknownBasesRejected,
    /// A node learns from a proposal that the versions it overwrites are committed, but not that the versions
    /// it only reads are. This is harmless, but write intents are held longer.
    BasesOfChecksNotLearned,
    /// A storage node may forget a decided transaction entirely, instead of only its votes and promises
    /// (counterexamples C6, G3).
    ForgottenOnceDecided,
    /// A storage node may forget a transaction entirely once all nodes know the decision (counterexamples C6,
    /// G3).
    ForgottenOnceAllKnow,
    /// After a timeout, a writer guesses which outcome to propose in its own ballot. It should propose COMMIT
    /// only if a write quorum has accepted, and ABORT only once that is impossible (counterexample C8).
    OwnBallotGuessed,
    /// A recoverer may propose COMMIT although the promises show that the transaction cannot have committed
    /// already (counterexample C9).
    UnforcedCommit,
    /// A node casts a first-round vote on a late proposal after it has made a promise for that transaction
    /// (counterexample C9).
    FastVoteAfterPromise,
    /// A committed transaction's read checks block writers until a write quorum is known to have the
    /// decision, instead of until this node has it (counterexample K4).
    ChecksHeldUntilQuorumKnows,

    // ---- deletions of referenced rows (sealed keys) ----
    /// A storage node votes for a transaction that deletes (seals) a row without looking for committed
    /// references to the row that the transaction has not seen (counterexample O1).
    SealedAlthoughChecked,
    /// In the second voting round, a reference to a row (a read check) does not conflict with another
    /// transaction's deletion of that row, as if the deletion were a plain write (counterexample O2).
    SecondRoundIgnoresSeals,
    /// A reference to a row (a read check) conflicts with the row's deletion even if the deleting transaction
    /// has seen the reference (counterexample O3).
    SeenChecksMeetSeals,
    /// A row's deletion conflicts only with references (read checks) to the version that it replaces, not to
    /// older versions (counterexample O4).
    SealOfOneVersion,

    // ---- settling missed transactions ----
    /// A transaction that a write quorum of nodes has never received is treated as aborted. It should instead
    /// be recovered with a ballot, or decided when a new writer closes its epoch (counterexample G1).
    GapAbortedOnSilence,
    /// A node that learns of a commit from a peer releases the write intent without applying the writes
    /// (counterexample G2).
    AdoptedWithoutApplying,

    // ---- fences ----
    /// A storage node reports to a new writer only the transactions that it has received itself. It omits the
    /// aborts implied by the epoch closures of earlier takeovers (counterexample w1).
    FenceReportsOwnRecordsOnly,
    /// Transactions that an epoch closure omits count as aborted as soon as one node, instead of a write
    /// quorum, has accepted the closure (counterexample w2).
    ClosedByOneNode,
    /// A node accepts an epoch closure although it has promised a higher ballot for a transaction that the
    /// closure implicitly aborts (counterexample w3).
    ClosureIgnoresPromises,
    /// A node accepts an epoch closure although a transaction that the closure implicitly aborts is committed
    /// (counterexample w5).
    ClosureIgnoresCommits,
    /// When a node tests whether an epoch closure would abort a committed transaction, it examines only the
    /// last of its settled transactions.
    ClosureTestsLastSettledOnly,
    /// The aborts that an epoch closure implies are forgotten once a later closure is known to be chosen.
    /// They should be kept until the outcome of each transaction is known.
    OlderClosuresDropped,
    /// A new writer starts writing as soon as it has sent the closure of the old epochs, before a write
    /// quorum has accepted that closure (counterexample w4).
    WritesBeforeClosed,
    /// A new writer builds its epoch closure from a different set of promises than it used to recover
    /// transactions, so some recovered transactions are not listed (counterexample w6).
    ClosureFromSecondView,
    /// An epoch closure lists only those recovered transactions that committed, and omits the aborted ones
    /// (counterexample w7).
    ClosureListsCommitsOnly,
    /// A node grants a writer slot's epoch to any proposer with a high enough ballot, instead of to one
    /// process only.
    EpochGrantedToSeveral,
    /// When first-round votes force a transaction to commit, a new writer counts the promise of a node that
    /// never received the transaction. Such a node has neither reported conflicting write intents nor
    /// reserved the transaction's key versions. The node should be sent the transaction and asked again at a
    /// higher ballot.
    PromisesWithoutRecordCounted,

    // ---- purging ----
    /// A key whose tombstone was purged starts again at version number 1 (counterexample D1).
    HeightsRestart,
    /// A write to a possibly purged key counts as stale only if a higher version number is committed, instead
    /// of any version that the writer has not seen (counterexample D2).
    FloorOvertakenByHeight,
    /// A write to a possibly purged key conflicts only with undecided writes of the same version number,
    /// instead of with all undecided writes to the key (counterexample D3).
    FloorHeldByHeight,
    /// A node votes for a transaction that has not seen the deletions whose tombstones the node has purged
    /// (counterexample D4).
    PurgedHistoryIgnored,
    /// A node with a new disk purges tombstones before it has finished copying the rows from its peers
    /// (counterexample D5).
    PurgedWhileCopying,
    /// A node with a new disk votes as if the rows that it copied from its peers included every tombstone
    /// (counterexample D6).
    CopyCountsAsUnpurged,
    /// A node removes the rows of a dead range as soon as it has applied the marker (counterexample D7).
    DeadRangePurgedWhenApplied,
    /// The scrubber compares dead ranges (counterexample D8).
    DeadRangeCompared,
    /// In the second voting round, nodes find no committed version of any key, as if all versions were purged
    /// at once. This is harmless, because every COMMIT needs first-round votes, which have already checked
    /// the versions.
    SecondRoundFindsNoVersion,

    // ---- ordering of transactions ----
    /// A transaction's dependency vector covers the instance's snapshot, but not the results of its
    /// linearizable reads (counterexample S1).
    VectorWithoutReads,
    /// An instance applies each writer's transactions in order, but does not wait for their dependencies on
    /// other writers (counterexample S2).
    AppliedBeforeVector,
    /// A commit is acknowledged before all earlier transactions of the same writer are decided
    /// (counterexample S3).
    AcknowledgedBeforePrefix,

    // ---- linearizable reads under a lease ----
    /// A read lease is granted without the list of accepted transactions whose outcome the reader must wait
    /// for (counterexample R1).
    LeaseWithoutReadIndex,
    /// The writer counts a node's report that the reader has no lease, although that node has not accepted
    /// the transaction (counterexample R2).
    NoLeaseReportWithoutTransaction,
    /// A restarted node forgets that it may have granted read leases (counterexample R3).
    LeasesForgottenAtStart,
    /// A read lease may expire on the storage node's clock before it expires on the reader's (counterexample
    /// R4).
    LeaseEndsAtNodeFirst,

    // ---- read ranges ----
    /// A node accepts a transaction although a write into its read range has committed (counterexample Q1).
    RangeIgnoresCommits,
    /// A node accepts a write into the read range of an undecided transaction that it has accepted
    /// (counterexample Q2).
    WriteIgnoresRanges,

    // ---- schema changes ----
    /// A schema change relies on its read lease instead of waiting for in-flight commits, although the lease
    /// covers only acknowledged commits (counterexample B1).
    BarrierTrustsLease,
    /// A schema change reads the table's rows before the definition that makes the table read-only is
    /// committed (counterexample B2).
    BarrierBeforeReadOnly,
    /// When a schema change asks the storage nodes for in-flight commits, it waits for one response fewer
    /// than a read quorum (counterexample B3).
    BarrierWithoutQuorum,

    // ---- cluster locks ----
    /// A commit lacks the read check that lets another instance fence it (counterexamples L1, L6).
    LockCommitWithoutCheck,
    /// A session takes a lock without waiting for in-flight commits (counterexamples L2, L7).
    LockTakeoverWithoutBarrier,
    /// A session takes a lock without changing the row that the unreachable instance's commits check
    /// (counterexamples L3, L4).
    LockTakeoverWithoutFence,
    /// An instance commits without looking at the lock rows that it has applied (counterexample L5).
    LockCommitIgnoresLockRows,
    /// A session does not read the participant rows again after its barrier (counterexample L8).
    LockIgnoresNewParticipants,
}

/// The rules for one model run: the production rules, modified by a set of injected bugs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProtocolRules(u64);

impl ProtocolRules {
    pub(crate) fn with(bugs: &[InjectedProtocolBug]) -> ProtocolRules {
        ProtocolRules(bugs.iter().fold(0, |all, bug| all | 1 << *bug as u32))
    }
    pub(crate) fn has(self, bug: InjectedProtocolBug) -> bool {
        self.0 >> bug as u32 & 1 == 1
    }
}
