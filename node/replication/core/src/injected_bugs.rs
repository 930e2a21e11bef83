//! Deliberately injected protocol bugs, which prove that the simulation and the model checker detect them.
//!
//! A bug is active only with the `injected-bugs` feature, which the shipped binary does not request, and only
//! while the current thread holds an [`InjectedBugGuard`]. A workspace build that enables the feature for all
//! crates therefore behaves the same.
//!
//! While a bug is active, a failed assertion ([`crate::invariants`]) is recorded and does not panic. One run then
//! shows both whether an assertion would have stopped it, and whether the simulation's own checks detect the bug.

use std::cell::Cell;
use std::fmt;

/// A protocol rule that a test can deliberately violate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// Recovery proposes ABORT even though it found enough accepts that the transaction may have committed in
    /// the fast round.
    SkipMustCommit,
    /// A storage node rejects a proposal that is based on row versions it has not received yet, instead of
    /// recording them as committed.
    BaseNotLearnt,
    /// A storage node asked about a decided transaction answers as if it had never heard of it.
    DecisionForgotten,
    /// A storage node grants the writer slot while the previous writer's lease is still valid.
    LeaseForgotten,
    /// A large transaction's payload is resent from its start to a storage node that is slow to respond.
    PayloadResentFromStart,
    /// A linearizable read accepts one reply fewer than a read quorum.
    ReadQuorumTooSmall,
    /// A storage node sends replies before their state is durable.
    RepliesBeforeWrite,
    /// A key whose tombstone was purged restarts at version number 1 when it is written again.
    HeightsRestart,
    /// A storage node detects conflicts by version number alone, even for a key that may have been purged.
    FloorComparedByHeight,
    /// A tombstone is purged although a snapshot still reads the row that it deleted.
    TombstonePurgedEarly,
    /// The rows of a dead range are removed although a snapshot does not see its marker.
    DeadRangePurgedEarly,
    /// A storage node deletes a log segment once the row store has applied it, even if the applied rows are
    /// not durable yet.
    SegmentDroppedEarly,
    /// A storage node removes versions of rows that a snapshot still reads.
    VersionForgotten,
    /// A writer acknowledges a commit that an instance with a read lease may not have applied.
    ReadersForgotten,
    /// An instance forwards another writer's aborted transaction to the storage nodes as committed.
    AbortForwardedAsCommit,
    /// An instance applies another writer's outcome although the previous one in that writer's stream is missing.
    DirectCommitSkipsGap,
    /// An instance applies a commit that it received directly before the commit's dependencies.
    DirectCommitIgnoresDependencies,
    /// An instance reports a commit as applied as soon as it has received the commit directly.
    ReceivedReportedAsApplied,
    /// An instance does not send the storage nodes an outcome that only instances know.
    DirectOutcomeNotRepeated,
    /// An instance that relays votes omits the read lease holders that the storage nodes reported.
    RelayDropsLeaseHolders,
    /// A relay distributes a transaction as committed although only some storage nodes have accepted it.
    RelayCommitsOnMinority,
    /// A relay reports that the readers have applied a commit as soon as it has sent the commit to them.
    RelayReportsUnappliedCommit,
    /// A transaction is aborted because its keys lie within the key ranges that summarize a large commit.
    SummaryAborts,
    /// A transaction does not check whether a large commit has changed its locked keys.
    SummaryIgnored,
    /// A storage node accepts a transaction that seals a key (for example, deletes a referenced row) without
    /// looking for other transactions' read checks of that key.
    SealIgnored,
    /// A storage node accepts a parent check without looking for a committed deletion or seal of its key.
    ParentRemovalIgnored,
    /// A storage node accepts a transaction without looking for committed writes in its read ranges.
    RangeIgnoresCommits,
    /// A storage node does not compare read ranges with the writes of undecided transactions.
    RangeIgnoresIntents,
    /// A lock server grants a lock without naming the previous holder's commit.
    GrantOmitsCommits,
    /// An instance does not restore its transactions' locks on a new lock server.
    LocksNotRestored,
    /// A new lock server grants locks before all instances have restored theirs.
    NoLockGracePeriod,
    /// A lock server keeps the locks of an instance that sends no heartbeats.
    SilentInstanceKeepsLocks,
    /// An instance keeps using a lock server that does not respond.
    SilentLockServerKept,
    /// A lock server always rolls back the transaction that closes a deadlock, however large it is.
    RequesterIsDeadlockVictim,
    /// A base backup uses the current rows without waiting for a read index.
    CheckpointSkipsReadIndex,
    /// A commit group is proposed before the group whose values it has inherited has committed.
    SuccessorProposedEarly,
    /// A commit group is proposed although the instance has applied a commit that changed one of its keys.
    GroupIgnoresCommits,
    /// A schema change does not wait for in-flight commits while its instance has a read lease.
    BarrierTrustsLease,
    /// A schema change accepts any pending row of its instance as its own.
    ChangeKnownByInstance,
    /// Like `ChangeKnownByInstance`, and a statement that ends also marks other changes of its tables as ended.
    LiveChangeTakenForOrphan,
    /// A SERIALIZABLE transaction without writes does not wait for in-flight commits while it has a read lease.
    ReaderTrustsLease,
    /// A statement without writes responds before the outcome of the commit group that it has read.
    AnswerPrecedesGroup,
    /// A plain read returns the uncommitted value of a commit group.
    PlainReadSeesGroup,
    /// The locks of a commit with an unknown outcome stop protecting it.
    UndecidedCommitUnlocked,
    /// XA ROLLBACK forgets a transaction whose XA PREPARE is undecided.
    UndecidedPrepareForgotten,
    /// An instance that cannot commit reports that it can.
    AliveWithoutQuorum,
    /// The binary log orders transactions without regard to what they have seen.
    LogIgnoresDependencies,
    /// The binary log skips an outbox entry whose commit was overtaken by a later one.
    LogSkipsSlowCommit,
    /// A step of the binary log commits although another one has committed since its snapshot.
    LogHeadNotCompared,
    /// A key that a logged transaction inserts and deletes again takes no part in conflict detection.
    LogIgnoresTransientKeys,
}

thread_local! {
    static ACTIVE_BUG: Cell<Option<InjectedBug>> = const { Cell::new(None) };
    static FIRST_VIOLATION: Cell<Option<String>> = const { Cell::new(None) };
}

/// Keeps an injected bug active on this thread until it is dropped.
#[derive(Debug)]
pub struct InjectedBugGuard(());

/// Activates the bug on this thread.
pub fn inject(bug: InjectedBug) -> InjectedBugGuard {
    ACTIVE_BUG.set(Some(bug));
    FIRST_VIOLATION.set(None);
    InjectedBugGuard(())
}

impl Drop for InjectedBugGuard {
    fn drop(&mut self) {
        ACTIVE_BUG.set(None);
    }
}

/// Returns whether the bug is active on this thread. Always false without the `injected-bugs` feature.
pub fn is_injected(bug: InjectedBug) -> bool {
    cfg!(feature = "injected-bugs") && ACTIVE_BUG.get() == Some(bug)
}

/// Records a failed assertion if a bug is active on this thread. Returns whether one is.
pub(crate) fn record_violation(invariant: fmt::Arguments<'_>) -> bool {
    let is_active = ACTIVE_BUG.get().is_some_and(is_injected);
    if is_active {
        FIRST_VIOLATION.set(FIRST_VIOLATION.take().or_else(|| Some(invariant.to_string())));
    }
    is_active
}

/// Removes and returns the first assertion that has failed on this thread since the last [`inject`].
pub fn take_violation() -> Option<String> {
    FIRST_VIOLATION.take()
}
