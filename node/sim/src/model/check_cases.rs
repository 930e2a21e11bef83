//! The model checking cases: each injected bug in a small configuration that exposes it, and the production
//! rules in many configurations. `docs/rfcs/0002-model.md` lists the results.

mod ranges;

use node_core::quorum::ClusterMode;

use super::cluster_locks::{EARLIER_COMMIT_SEEN, LOCK_EXCLUDES, LockRival, RIVAL_FENCED};
use super::dead_ranges::{NO_FALSE_REPAIR, OLD_SNAPSHOT_WHOLE, RANGE_RECLAIMED};
use super::injected_bugs::{InjectedProtocolBug, ProtocolRules};
use super::properties::{
    AGREEMENT, ALL_ABORTED, ALL_COMMITTED, ALL_DECIDED, BOTH_COMMIT, EXCLUSIVITY, FAST_COMMIT, NO_ORPHAN,
    NO_REJECT, ONE_OWNER, ORDER, RECOVERED_COMMIT, RECOVERY, SUCCESSOR_COMMITS, TAKEN_OVER,
};
use super::purge::{NO_STALE_WRITE, PURGED_KEY_REWRITTEN, ROWS_MATCH_HISTORY};
use super::read_lease::{LEASE_EXPIRED, LINEARIZABLE, READER_APPLIED};
use super::run::{ExpectedResult, ModelCheckCase, ModelKind, ModelTestTier, StateSpaceBound};
use super::schema_barrier::{SEEN_OR_ABORTED, UNACKNOWLEDGED_SEEN, WRITER_ABORTED};
use super::setup::{BaseVersion, ModelTxnSpec, Proposer, QuorumSizes, TxnSet, VotingModelSetup};
use super::txn_ordering::{CAUSAL, DECIDED_OUT_OF_ORDER, LONG_FORK, PREFIX};

use InjectedProtocolBug::*;
use StateSpaceBound::{Depth, Seconds};

const X: usize = 0;
const Y: usize = 1;
const Z: usize = 2;
/// The first transaction.
const T1: TxnSet = TxnSet(1);

/// Returns all cases, starting with the injected bugs.
pub fn all() -> Vec<ModelCheckCase> {
    let bugs = [
        voting_bug_cases(),
        sealed_key_bug_cases(),
        fencing_bug_cases(),
        ordering_and_lease_bug_cases(),
        schema_barrier_bug_cases(),
    ]
    .concat();
    let rules = [
        write_cases(),
        six_node_cases(),
        read_check_cases(),
        sealed_key_cases(),
        takeover_cases(),
        other_cases(),
    ]
    .concat();
    [bugs, rules, purge_cases(), cluster_lock_cases(), ranges::range_cases()].concat()
}

// ---- transactions ----

fn txn() -> ModelTxnSpec {
    ModelTxnSpec::default()
}

/// Returns two transactions that write the same version of the same key.
fn conflicting_write_txns() -> Vec<ModelTxnSpec> {
    vec![txn().write(X), txn().write(X)]
}

/// Returns two transactions: one requires a key to be unchanged (a read check), and the other writes that
/// key.
fn concurrent_read_check_and_write_txns() -> Vec<ModelTxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X)]
}

/// Returns two transactions that one instance runs in sequence under its row locks: the first requires a key
/// to be unchanged (a read check), and the second writes that key.
fn sequential_read_check_and_write_txns() -> Vec<ModelTxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X).after_chosen(T1)]
}

/// Returns two transactions, each of which requires the key that the other writes to be unchanged.
fn write_skew_txns() -> Vec<ModelTxnSpec> {
    vec![txn().check(X).write(Y), txn().check(Y).write(X)]
}

/// One transaction references a row, and another deletes the row without having seen the reference.
fn concurrent_reference_and_delete_txns() -> Vec<ModelTxnSpec> {
    vec![txn().check(X).write(Y), txn().seal_with_base(X, BaseVersion::Initial)]
}

/// Like `child_and_deletion`, but the row is updated in between.
fn reference_update_delete_txns() -> Vec<ModelTxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X), txn().seal_with_base(X, BaseVersion::Of(1))]
}

/// One transaction references a row, and a later one deletes the row together with the reference.
fn sequential_reference_and_delete_txns() -> Vec<ModelTxnSpec> {
    vec![txn().check(X).write(Y), txn().seal_with_base(X, BaseVersion::Initial).after_chosen(T1)]
}

/// Returns two transactions, of which the second overwrites a version that the first wrote.
fn dependent_txns() -> Vec<ModelTxnSpec> {
    vec![txn().write(X), txn().write_with_base(X, BaseVersion::Of(0))]
}

/// Returns two transactions, of which the second is proposed once the first is aborted.
fn write_after_abort_txns() -> Vec<ModelTxnSpec> {
    vec![txn().write(X), txn().write(X).after_abort(T1)]
}

// ---- volumes ----

fn three_node_setup(txns: Vec<ModelTxnSpec>) -> VotingModelSetup {
    VotingModelSetup::new(QuorumSizes::production(3, ClusterMode::MultiMaster), txns)
}

fn four_node_setup(txns: Vec<ModelTxnSpec>) -> VotingModelSetup {
    VotingModelSetup::new(QuorumSizes::custom(4, 3, 3), txns)
}

fn six_node_setup(txns: Vec<ModelTxnSpec>) -> VotingModelSetup {
    VotingModelSetup::new(QuorumSizes::production(6, ClusterMode::MultiMaster), txns)
}

fn single_master_setup(nodes: usize, txns: Vec<ModelTxnSpec>) -> VotingModelSetup {
    VotingModelSetup::new(QuorumSizes::production(nodes, ClusterMode::SingleMaster), txns)
}

/// Initial first-round votes on two conflicting transactions. Each word is one of six storage nodes, and each
/// letter accepts (`A`) or rejects (`R`) one transaction.
const SPLITS: &[&str] = &["AR AR AR RA RA RA", "AR AR AR AR RA RA", "AR AR AR AR AR RA", "AR AR AR AR AR AR"];

// ---- processes that take over a writer slot (fencers) or recover transactions ----

/// A process that takes over the writer slot with epoch 2.
const FIRST_FENCER: Proposer = Proposer::Fencer { writer_slot: 0, epoch: 2, incarnation: 1 };
/// Another process that competes for the writer slot with epoch 2.
const RIVAL_FENCER: Proposer = Proposer::Fencer { writer_slot: 0, epoch: 2, incarnation: 2 };
/// A process that takes over the writer slot with epoch 3.
const NEXT_FENCER: Proposer = Proposer::Fencer { writer_slot: 0, epoch: 3, incarnation: 2 };
/// A reader that recovers the old writer's first transaction.
const READER: Proposer = Proposer::Recoverers(T1);

/// Builds the setup for a takeover of the writer slot: the old writer's transactions, then one transaction
/// for each process that attempts the takeover. All write key X, except that the old writer's second
/// transaction writes key Y.
fn takeover_setup(old: usize, proposers: &[Proposer]) -> VotingModelSetup {
    let mut txns: Vec<ModelTxnSpec> =
        [X, Y].iter().take(old).map(|key| txn().write(*key).stream(0, 1)).collect();
    for (index, proposer) in proposers.iter().enumerate() {
        let tries: Vec<usize> = (0..proposers.len()).filter(|other| proposers[*other] == *proposer).collect();
        if let Proposer::Fencer { epoch, .. } = proposer
            && tries[0] == index
        {
            txns.push(txn().write(X).stream(0, *epoch).after_takeover_by(tries));
        }
    }
    single_master_setup(3, txns).proposers(proposers)
}

/// Builds the setup for two consecutive takeovers of the writer slot. The first of the old writer's two
/// transactions may be unknown to one new writer and already decided for the next.
fn two_takeovers_setup() -> VotingModelSetup {
    let txns = vec![txn().write(X).stream(0, 1), txn().write(Y).stream(0, 1)];
    single_master_setup(3, txns).proposers(&[FIRST_FENCER, NEXT_FENCER])
}

/// Builds a setup in which the writer of slot 0 has crashed after its transaction reached three storage
/// nodes, while a conflicting transaction from slot 1 still reaches the other nodes.
fn crashed_writer_conflict_setup(proposers: &[Proposer]) -> VotingModelSetup {
    let txns = vec![txn().write(X).stream(0, 1), txn().write(X).stream(1, 1)];
    six_node_setup(txns).proposers(proposers).with_initial_votes(&["AR AR AR -- -- --"])
}

// ---- injected bugs: each must be detected ----

/// Sets of safety properties that injected bugs are expected to violate. A bug counts as detected if it
/// violates any property in its set.
const STUCK: &[&str] = &[RECOVERY];
const CONTRADICTION: &[&str] = &[AGREEMENT, RECOVERY];
const ANY_VIOLATION: &[&str] = &[AGREEMENT, EXCLUSIVITY, RECOVERY];

fn bug_case(
    name: &'static str,
    subject: impl Into<ModelKind>,
    bugs: &[InjectedProtocolBug],
    properties: &'static [&'static str],
) -> ModelCheckCase {
    let (subject, rules, expect) =
        (subject.into(), ProtocolRules::with(bugs), ExpectedResult::Breaks(properties));
    // Detecting any of these bugs takes at most two seconds.
    ModelCheckCase { name, tier: ModelTestTier::Quick, subject, rules, bound: Seconds(120), expect }
}

fn voting_bug_cases() -> Vec<ModelCheckCase> {
    let split = six_node_setup(conflicting_write_txns()).with_initial_votes(&SPLITS[..1]).without_recovery();
    let plain_fast_paxos = &[SecondRoundTestsNothing, NoConflictsFirst, NothingReserved];
    let rivals_of_three = || three_node_setup(conflicting_write_txns()).with_second_round();
    let rivals_of_four = || four_node_setup(conflicting_write_txns()).with_second_round();
    let rivals_of_five =
        VotingModelSetup::new(QuorumSizes::custom(5, 3, 4), conflicting_write_txns()).with_second_round();
    let lagging = three_node_setup(dependent_txns()).with_second_round().last_never_rejected();
    let pair_of_three = three_node_setup(concurrent_read_check_and_write_txns()).with_second_round();
    let pair_of_four = || four_node_setup(concurrent_read_check_and_write_txns()).with_second_round();
    let one_writer = || single_master_setup(3, sequential_read_check_and_write_txns());
    // Treat read checks like writes under RFC 1's rules: test them for conflicts both in the second voting
    // round and before a recovery commits (counterexample K1).
    let like_writes = &[SecondRoundTestsChecks, ConflictsOfChecksFirst];
    let held = &[SecondRoundTestsChecks, ConflictsOfChecksFirst, ChecksHeldUntilQuorumKnows];
    let unknown = || three_node_setup(conflicting_write_txns()).with_unknown_txn_recovery();
    vec![
        bug_case("C1 plain Fast Paxos, N=6 from 3-3", split, plain_fast_paxos, &[EXCLUSIVITY]),
        bug_case(
            "C2 no conflict-first, no reserve, N=4",
            rivals_of_four(),
            &[NoConflictsFirst, NothingReserved],
            STUCK,
        ),
        bug_case("C2 no conflict-first, N=4", rivals_of_four(), &[NoConflictsFirst], STUCK),
        bug_case("C2 no reserve, N=4", rivals_of_four(), &[NothingReserved], STUCK),
        bug_case("C3 N=5, Q=3, F=4", rivals_of_five, &[], STUCK),
        bug_case("C4 X one too low, N=4", rivals_of_four(), &[FastAbortOneTooFew], CONTRADICTION),
        bug_case(
            "C4 X one too low, N=6",
            six_node_setup(conflicting_write_txns()).with_second_round(),
            &[FastAbortOneTooFew],
            CONTRADICTION,
        ),
        bug_case("C5 a lagging node rejects, N=3", lagging, &[UnknownBasesRejected], &[NO_REJECT]),
        bug_case("C6 forgotten once decided, N=3", rivals_of_three(), &[ForgottenOnceDecided], CONTRADICTION),
        bug_case(
            "C6 forgotten once all know, N=3",
            rivals_of_three(),
            &[ForgottenOnceAllKnow],
            CONTRADICTION,
        ),
        bug_case(
            "C7 two unfenced single-master writers, N=3",
            single_master_setup(3, conflicting_write_txns()),
            &[],
            STUCK,
        ),
        bug_case("C8 ballot 1 used for a guess, N=3", rivals_of_three(), &[OwnBallotGuessed], CONTRADICTION),
        bug_case(
            "C9 recoverer chooses COMMIT freely, N=3",
            rivals_of_three(),
            &[UnforcedCommit],
            CONTRADICTION,
        ),
        bug_case(
            "C9 fast vote after a promise, N=3",
            rivals_of_three(),
            &[FastVoteAfterPromise],
            CONTRADICTION,
        ),
        bug_case("K1 checks tested in the second round, N=3", pair_of_three, like_writes, STUCK),
        bug_case("K1 checks tested in the second round, N=4", pair_of_four(), like_writes, STUCK),
        bug_case("K2 conflict-first over checks too, N=4", pair_of_four(), &[ConflictsOfChecksFirst], STUCK),
        bug_case("K4 check held until a quorum knows, single-master", one_writer(), held, STUCK),
        bug_case("K1 checks in the second round, single-master", one_writer(), like_writes, STUCK),
        bug_case(
            "G1 gap folded as aborted on silence, N=3",
            unknown(),
            &[GapAbortedOnSilence],
            ANY_VIOLATION,
        ),
        bug_case(
            "G2 decision taken over without applying, N=3",
            unknown(),
            &[AdoptedWithoutApplying],
            &[EXCLUSIVITY, RECOVERY, ORDER],
        ),
        bug_case(
            "G3 forgotten once decided, recovering unknown, N=3",
            unknown(),
            &[ForgottenOnceDecided],
            CONTRADICTION,
        ),
        bug_case(
            "G3 forgotten once all know, recovering unknown, N=3",
            unknown(),
            &[ForgottenOnceAllKnow],
            CONTRADICTION,
        ),
    ]
}

fn sealed_key_bug_cases() -> Vec<ModelCheckCase> {
    let split = six_node_setup(concurrent_reference_and_delete_txns()).with_initial_votes(&SPLITS[..1]);
    let (pair, seen) = (
        three_node_setup(concurrent_reference_and_delete_txns()),
        three_node_setup(sequential_reference_and_delete_txns()).with_second_round(),
    );
    let changed = three_node_setup(reference_update_delete_txns()).with_second_round().without_recovery();
    let orphan = &[NO_ORPHAN, RECOVERY];
    vec![
        bug_case(
            "O1 sealed although it is checked, N=3",
            pair.with_second_round(),
            &[SealedAlthoughChecked],
            orphan,
        ),
        bug_case("O2 the second round ignores seals, N=6", split, &[SecondRoundIgnoresSeals], orphan),
        bug_case("O3 a seal bars a check that it has seen, N=3", seen, &[SeenChecksMeetSeals], STUCK),
        bug_case("O4 a seal of one version only, N=3", changed, &[SealOfOneVersion], &[NO_ORPHAN]),
    ]
}

fn fencing_bug_cases() -> Vec<ModelCheckCase> {
    // A new writer asks again those nodes that had not received a transaction. That would mask the bugs w1,
    // w6 and w7, so all these cases disable it.
    let alone = |name, proposers: &[Proposer], bug| {
        bug_case(name, takeover_setup(1, proposers), &[PromisesWithoutRecordCounted, bug], ANY_VIOLATION)
    };
    let (race, read_race) = (&[FIRST_FENCER, NEXT_FENCER], &[FIRST_FENCER, READER, NEXT_FENCER]);
    vec![
        alone("w1 fence reports own records only, epochs 2 and 3", race, FenceReportsOwnRecordsOnly),
        alone(
            "w1 fence reports own records only, one run twice",
            &[FIRST_FENCER; 2],
            FenceReportsOwnRecordsOnly,
        ),
        alone("w2 closed after one node's accept", race, ClosedByOneNode),
        alone("w3 closing ignores a higher promise", read_race, ClosureIgnoresPromises),
        alone("w4 owner writes before its closing is chosen", race, WritesBeforeClosed),
        alone("w5 closing ignores commits", read_race, ClosureIgnoresCommits),
        bug_case(
            "w5 closing looks at the last settled one only",
            takeover_setup(2, &[FIRST_FENCER, READER]),
            &[ClosureTestsLastSettledOnly],
            ANY_VIOLATION,
        ),
        bug_case(
            "two takeovers, the second forgets the first one's aborts",
            two_takeovers_setup(),
            &[OlderClosuresDropped],
            ANY_VIOLATION,
        ),
        alone("w6 closing from a second view", race, ClosureFromSecondView),
        alone("w7 closing does not list what it aborted", &[FIRST_FENCER, READER], ClosureListsCommitsOnly),
        bug_case(
            "two runs are granted one epoch",
            takeover_setup(1, &[FIRST_FENCER, RIVAL_FENCER]),
            &[EpochGrantedToSeveral],
            &[ONE_OWNER],
        ),
        bug_case(
            "a fencer counts nodes that it never told, N=6",
            crashed_writer_conflict_setup(&[FIRST_FENCER]),
            &[PromisesWithoutRecordCounted],
            STUCK,
        ),
    ]
}

fn ordering_and_lease_bug_cases() -> Vec<ModelCheckCase> {
    let streams = |name, bug, properties| bug_case(name, ModelKind::Streams, &[bug], properties);
    let reads = |name, bug| bug_case(name, ModelKind::Reads, &[bug], &[LINEARIZABLE]);
    vec![
        streams("S1 vector without linearizable reads", VectorWithoutReads, &[CAUSAL]),
        streams("S2 applied in order of the stream only", AppliedBeforeVector, &[CAUSAL]),
        streams("S3 acknowledged before the prefix is decided", AcknowledgedBeforePrefix, &[PREFIX]),
        reads("R1 a lease without an answer", LeaseWithoutReadIndex),
        reads("R2 the word of who lacks the transaction", NoLeaseReportWithoutTransaction),
        reads("R3 leases forgotten at a start", LeasesForgottenAtStart),
        reads("R4 a node ends a lease first", LeaseEndsAtNodeFirst),
    ]
}

fn cluster_lock_cases() -> Vec<ModelCheckCase> {
    use LockRival::{Holder, NonParticipant, Participant};
    let bug = |name, rival, bug| bug_case(name, ModelKind::ClusterLock(rival), &[bug], &[LOCK_EXCLUDES]);
    let rules = |name, rival| {
        quick_tier_case(name, ModelKind::ClusterLock(rival))
            .expect_reachable(&[EARLIER_COMMIT_SEEN, RIVAL_FENCED])
    };
    vec![
        bug("L1 a lock holder commits without a read check", Holder, LockCommitWithoutCheck),
        bug("L2 a lock is taken over without a barrier", Holder, LockTakeoverWithoutBarrier),
        bug("L3 a lock holder is not fenced", Holder, LockTakeoverWithoutFence),
        bug("L4 an unreachable participant is not fenced", Participant, LockTakeoverWithoutFence),
        bug("L5 a resumed participant ignores a table lock", Participant, LockCommitIgnoresLockRows),
        bug("L6 a non-participant commits without a read check", NonParticipant, LockCommitWithoutCheck),
        bug("L7 a table lock is granted without a barrier", NonParticipant, LockTakeoverWithoutBarrier),
        bug("L8 a table lock ignores a new participant", NonParticipant, LockIgnoresNewParticipants),
        rules("a cluster lock, a paused holder", Holder),
        rules("a table lock, a paused participant", Participant),
        rules("a table lock, an instance that is joining", NonParticipant),
    ]
}

fn schema_barrier_bug_cases() -> Vec<ModelCheckCase> {
    let barrier = |name, bug| bug_case(name, ModelKind::Barrier, &[bug], &[SEEN_OR_ABORTED]);
    vec![
        barrier("B1 a schema change trusts its read lease", BarrierTrustsLease),
        barrier("B2 a schema change reads before its vote", BarrierBeforeReadOnly),
        barrier("B3 a barrier without a read quorum", BarrierWithoutQuorum),
    ]
}

// ---- production rules: no property may be violated, and the expected states (witnesses) must be reachable
// ----

const USUAL_WITNESSES: &[&str] = &[FAST_COMMIT, RECOVERED_COMMIT, ALL_ABORTED, ALL_DECIDED];
const RECOVERY_WITNESSES: &[&str] = &[RECOVERED_COMMIT, ALL_ABORTED, ALL_DECIDED];
const TAKEOVER_WITNESSES: &[&str] = &[SUCCESSOR_COMMITS, TAKEN_OVER];

fn passing_case(tier: ModelTestTier, name: &'static str, subject: impl Into<ModelKind>) -> ModelCheckCase {
    let (subject, rules, expect) = (subject.into(), ProtocolRules::default(), ExpectedResult::Holds(&[]));
    ModelCheckCase { name, tier, subject, rules, bound: StateSpaceBound::Exhaustive, expect }
}

fn quick_tier_case(name: &'static str, subject: impl Into<ModelKind>) -> ModelCheckCase {
    passing_case(ModelTestTier::Quick, name, subject)
}

fn standard_tier_case(name: &'static str, subject: impl Into<ModelKind>) -> ModelCheckCase {
    passing_case(ModelTestTier::Standard, name, subject)
}

fn full_tier_case(name: &'static str, subject: impl Into<ModelKind>) -> ModelCheckCase {
    passing_case(ModelTestTier::Full, name, subject)
}

impl ModelCheckCase {
    /// Limits the exploration instead of running it exhaustively.
    fn bounded_by(self, bound: StateSpaceBound) -> ModelCheckCase {
        ModelCheckCase { bound, ..self }
    }
    fn expect_reachable(self, witnesses: &'static [&'static str]) -> ModelCheckCase {
        ModelCheckCase { expect: ExpectedResult::Holds(witnesses), ..self }
    }
    /// Injects a bug that must not violate any property in this case.
    fn with_harmless_bug(self, bug: InjectedProtocolBug) -> ModelCheckCase {
        ModelCheckCase { rules: ProtocolRules::with(&[bug]), ..self }
    }
}

/// Returns the model checking cases for tombstone purging, both with injected bugs and with the production
/// rules.
fn purge_cases() -> Vec<ModelCheckCase> {
    let stale = |name, bug| bug_case(name, ModelKind::Purging, &[bug], &[NO_STALE_WRITE]);
    let wrong = |name, bug| bug_case(name, ModelKind::Purging, &[bug], &[ROWS_MATCH_HISTORY]);
    let dead = |name, bug, violated| bug_case(name, ModelKind::DeadRange, &[bug], violated);
    let purged = |case: ModelCheckCase| case.with_harmless_bug(SecondRoundFindsNoVersion);
    vec![
        wrong("purge D1 heights begin again", HeightsRestart),
        stale("purge D2 a floor is overtaken by height", FloorOvertakenByHeight),
        stale("purge D3 a floor is held by height", FloorHeldByHeight),
        stale("purge D4 a vote ignores what is purged", PurgedHistoryIgnored),
        wrong("purge D5 a new disk purges while it copies", PurgedWhileCopying),
        stale("purge D6 a copy counts as not purged", CopyCountsAsUnpurged),
        dead("purge D6 a copy lacks a dead range", CopyCountsAsUnpurged, &[OLD_SNAPSHOT_WHOLE]),
        dead("purge D7 a dead range is removed early", DeadRangePurgedWhenApplied, &[OLD_SNAPSHOT_WHOLE]),
        dead("purge D8 a dead range is compared", DeadRangeCompared, &[NO_FALSE_REPAIR]),
        standard_tier_case("purge: a dead range", ModelKind::DeadRange).expect_reachable(&[RANGE_RECLAIMED]),
        standard_tier_case("purge: one key, two writers, a new disk", ModelKind::Purging)
            .expect_reachable(&[PURGED_KEY_REWRITTEN]),
        purged(standard_tier_case(
            "purge: N=3 rivals, versions gone in the second round",
            three_node_setup(conflicting_write_txns()),
        ))
        .expect_reachable(USUAL_WITNESSES),
        purged(standard_tier_case(
            "purge: N=6 rivals from 3-3, versions gone",
            six_node_setup(conflicting_write_txns()).with_initial_votes(&SPLITS[..1]),
        ))
        .expect_reachable(RECOVERY_WITNESSES),
    ]
}

fn write_cases() -> Vec<ModelCheckCase> {
    let one_coordinated = vec![txn().write(X).with_second_round(), txn().write(X)];
    let two_keys = || vec![txn().write(X).write(Y), txn().write(Y)];
    let third = vec![txn().write(X), txn().write(X), txn().write_with_base(X, BaseVersion::Of(0))];
    let across = vec![txn().write(X).write(Y), txn().write(X), txn().write(Y)];
    let after = vec![txn().write(X).write(Y), txn().write_with_base(X, BaseVersion::Of(0)), txn().write(Y)];
    let five = VotingModelSetup::new(QuorumSizes::custom(5, 3, 5), conflicting_write_txns());
    vec![
        standard_tier_case("N=3 rivals, a recoverer each", three_node_setup(conflicting_write_txns()))
            .expect_reachable(USUAL_WITNESSES),
        standard_tier_case(
            "N=3 rivals, writers, a recoverer each",
            three_node_setup(conflicting_write_txns()).with_second_round(),
        )
        .expect_reachable(USUAL_WITNESSES),
        standard_tier_case(
            "N=3 rivals, a writer, recoverers race on T1",
            three_node_setup(one_coordinated).recoverers(&[2, 0]),
        )
        .expect_reachable(USUAL_WITNESSES),
        full_tier_case(
            "N=3 rivals, recoverers race on both",
            three_node_setup(conflicting_write_txns()).recoverers(&[2, 2]),
        )
        .bounded_by(Seconds(120))
        .expect_reachable(USUAL_WITNESSES),
        full_tier_case(
            "N=3 rivals, writers, recoverers race",
            three_node_setup(conflicting_write_txns()).with_second_round().recoverers(&[2, 1]),
        )
        .bounded_by(Seconds(120))
        .expect_reachable(USUAL_WITNESSES),
        quick_tier_case(
            "N=3 chain T1->T2, T2 never rejected",
            three_node_setup(dependent_txns()).with_second_round().last_never_rejected(),
        )
        .expect_reachable(&[FAST_COMMIT, RECOVERED_COMMIT, ALL_COMMITTED]),
        standard_tier_case("N=3 two keys T1{x,y} T2{y}", three_node_setup(two_keys()).with_second_round())
            .bounded_by(Depth(17))
            .expect_reachable(USUAL_WITNESSES),
        full_tier_case(
            "N=3 two keys T1{x,y} T2{y}, to the end",
            three_node_setup(two_keys()).with_second_round(),
        )
        .expect_reachable(USUAL_WITNESSES),
        full_tier_case("N=3 rivals, T3 on T1", three_node_setup(third).with_second_round())
            .bounded_by(Seconds(120))
            .expect_reachable(&[FAST_COMMIT]),
        full_tier_case("N=3 T1{x,y} T2{x} T3{y}", three_node_setup(across).with_second_round())
            .bounded_by(Seconds(120))
            .expect_reachable(&[FAST_COMMIT]),
        full_tier_case("N=3 T1{x,y} T2{x} on T1, T3{y} stale", three_node_setup(after).with_second_round())
            .bounded_by(Seconds(120))
            .expect_reachable(&[FAST_COMMIT]),
        full_tier_case("N=4 rivals, a recoverer each", four_node_setup(conflicting_write_txns()))
            .expect_reachable(USUAL_WITNESSES),
        full_tier_case(
            "N=4 rivals, recoverers race on T1",
            four_node_setup(conflicting_write_txns()).with_second_round().recoverers(&[2, 0]),
        )
        .expect_reachable(USUAL_WITNESSES),
        full_tier_case("N=4 two keys T1{x,y} T2{y}", four_node_setup(two_keys()))
            .expect_reachable(USUAL_WITNESSES),
        full_tier_case("N=5 Q=3 F=5, rivals", five.with_second_round())
            .bounded_by(Seconds(100))
            .expect_reachable(&[FAST_COMMIT]),
        quick_tier_case(
            "N=3 single-master, T2 after T1 is aborted",
            single_master_setup(3, write_after_abort_txns()).with_second_round(),
        )
        .expect_reachable(USUAL_WITNESSES),
    ]
}

fn six_node_cases() -> Vec<ModelCheckCase> {
    let open = &["AR AR AR RA RA --", "AR AR AR RA -- --", "AR AR AR -- -- --", "AR AR RA RA -- --"];
    let across = vec![txn().write(X).write(Y), txn().write(X), txn().write(Y)];
    let race =
        || six_node_setup(conflicting_write_txns()).recoverers(&[2, 2]).with_initial_votes(&SPLITS[..1]);
    let all_splits =
        || six_node_setup(conflicting_write_txns()).with_second_round().with_initial_votes(SPLITS);
    vec![
        quick_tier_case(
            "N=6 rivals from 3-3",
            six_node_setup(conflicting_write_txns()).with_initial_votes(&SPLITS[..1]),
        )
        .expect_reachable(RECOVERY_WITNESSES),
        standard_tier_case("N=6 rivals from 3-3, recoverers race", race()).bounded_by(Depth(13)),
        standard_tier_case("N=6 rivals from 3-3, 4-2, 5-1, 6-0, writers", all_splits())
            .bounded_by(Depth(10))
            .expect_reachable(&[FAST_COMMIT]),
        standard_tier_case(
            "N=6 rivals, votes still arriving",
            six_node_setup(conflicting_write_txns()).with_initial_votes(open),
        )
        .bounded_by(Depth(11)),
        full_tier_case("N=6 rivals from 3-3, recoverers race, deeper", race())
            .bounded_by(Seconds(120))
            .expect_reachable(RECOVERY_WITNESSES),
        full_tier_case("N=6 rivals from splits, writers, deeper", all_splits())
            .bounded_by(Seconds(120))
            .expect_reachable(USUAL_WITNESSES),
        full_tier_case(
            "N=6 rivals, votes still arriving, deeper",
            six_node_setup(conflicting_write_txns()).with_second_round().with_initial_votes(open),
        )
        .bounded_by(Seconds(120))
        .expect_reachable(&[RECOVERED_COMMIT]),
        full_tier_case(
            "N=6 chain",
            six_node_setup(dependent_txns()).with_second_round().last_never_rejected(),
        )
        .bounded_by(Seconds(60))
        .expect_reachable(&[FAST_COMMIT]),
        full_tier_case(
            "N=6 single-master, T2 after T1 is aborted",
            single_master_setup(6, write_after_abort_txns()).with_second_round(),
        )
        .bounded_by(Seconds(60))
        .expect_reachable(&[FAST_COMMIT]),
        full_tier_case(
            "N=6 T1{x,y} T2{x} T3{y} from a split",
            six_node_setup(across).with_second_round().with_initial_votes(&["ARR ARR ARR RAA RAA RAA"]),
        )
        .bounded_by(Seconds(60)),
    ]
}

fn read_check_cases() -> Vec<ModelCheckCase> {
    let pair = || three_node_setup(concurrent_read_check_and_write_txns());
    let one_coordinated = vec![txn().check(X).write(Y).with_second_round(), txn().write(X)];
    let readers = vec![txn().check(X).write(Y), txn().check(X).write(Z)];
    let on_base = || vec![txn().write(X), txn().read_check_with_base(X, BaseVersion::Of(0)).write(Y)];
    let cycle = vec![txn().check(X).write(Y), txn().check(Y).write(Z), txn().check(Z).write(X)];
    let path = vec![txn().check(X).write(Y), txn().write(X), txn().check(Y).write(Z)];
    let two_and_writer = vec![txn().check(X).write(Y), txn().check(X).write(Z), txn().write(X)];
    let from_four = six_node_setup(concurrent_read_check_and_write_txns())
        .with_second_round()
        .with_initial_votes(&["A- A- A- A- -- --"]);
    let from_splits = six_node_setup(concurrent_read_check_and_write_txns())
        .with_second_round()
        .with_initial_votes(&SPLITS[..2]);
    vec![
        quick_tier_case("K3 checker and writer both commit (legal), N=3", pair().with_second_round())
            .bounded_by(Depth(14))
            .expect_reachable(&[BOTH_COMMIT]),
        standard_tier_case("N=3 check against write, a recoverer each", pair())
            .expect_reachable(&[BOTH_COMMIT]),
        standard_tier_case("N=3 check against write, a writer", three_node_setup(one_coordinated))
            .expect_reachable(&[BOTH_COMMIT]),
        full_tier_case("N=3 check against write, writers and recoverers", pair().with_second_round())
            .expect_reachable(&[BOTH_COMMIT]),
        full_tier_case("N=3 check against write, recoverers race on T1", pair().recoverers(&[2, 1]))
            .expect_reachable(&[BOTH_COMMIT]),
        full_tier_case("N=3 check against write, recoverers race on T2", pair().recoverers(&[1, 2]))
            .expect_reachable(&[BOTH_COMMIT]),
        full_tier_case("N=4 check against write", four_node_setup(concurrent_read_check_and_write_txns()))
            .expect_reachable(&[BOTH_COMMIT]),
        full_tier_case("N=6 check against write, from four nodes", from_four)
            .bounded_by(Depth(13))
            .expect_reachable(&[RECOVERED_COMMIT]),
        standard_tier_case("N=6 check against write, from splits", from_splits).bounded_by(Depth(11)),
        full_tier_case("N=3 write skew", three_node_setup(write_skew_txns()).with_second_round())
            .expect_reachable(USUAL_WITNESSES),
        standard_tier_case("N=3 write skew, a recoverer each", three_node_setup(write_skew_txns()))
            .expect_reachable(USUAL_WITNESSES),
        standard_tier_case(
            "N=6 write skew, from 3-3",
            six_node_setup(write_skew_txns()).with_initial_votes(&SPLITS[..1]),
        )
        .expect_reachable(RECOVERY_WITNESSES),
        standard_tier_case("N=3 two checkers of one key", three_node_setup(readers).with_second_round())
            .expect_reachable(&[ALL_COMMITTED]),
        standard_tier_case(
            "N=3 T2 checks what T1 wrote, never rejected",
            three_node_setup(on_base()).with_second_round().last_never_rejected(),
        )
        .expect_reachable(&[ALL_COMMITTED]),
        full_tier_case(
            "N=3 the same, bases of checks not learnt",
            three_node_setup(on_base()).with_second_round(),
        )
        .with_harmless_bug(BasesOfChecksNotLearned)
        .expect_reachable(&[ALL_COMMITTED]),
        full_tier_case("N=3 two checkers and a writer", three_node_setup(two_and_writer))
            .bounded_by(Depth(13))
            .expect_reachable(&[BOTH_COMMIT]),
        full_tier_case("N=3 three checks in a circle", three_node_setup(cycle).with_second_round())
            .bounded_by(Depth(11))
            .expect_reachable(&[FAST_COMMIT]),
        full_tier_case("N=3 path of checks", three_node_setup(path).with_second_round())
            .bounded_by(Depth(12))
            .expect_reachable(&[FAST_COMMIT]),
        standard_tier_case(
            "N=3 single-master, T1 checks, then T2 writes",
            single_master_setup(3, sequential_read_check_and_write_txns()),
        )
        .expect_reachable(&[BOTH_COMMIT]),
    ]
}

fn sealed_key_cases() -> Vec<ModelCheckCase> {
    let pair = || three_node_setup(concurrent_reference_and_delete_txns());
    let from_splits = || {
        six_node_setup(concurrent_reference_and_delete_txns()).with_second_round().with_initial_votes(SPLITS)
    };
    let mut one_coordinated = concurrent_reference_and_delete_txns();
    one_coordinated[0].coordinator = true;
    let two_children =
        vec![txn().check(X).write(Y), txn().check(X).write(Z), txn().seal_with_base(X, BaseVersion::Initial)];
    vec![
        standard_tier_case("N=3 child and deletion, a recoverer each", pair())
            .expect_reachable(USUAL_WITNESSES),
        standard_tier_case("N=3 child and deletion, the child's writer", three_node_setup(one_coordinated))
            .expect_reachable(USUAL_WITNESSES),
        full_tier_case("N=3 child and deletion, writers", pair().with_second_round())
            .expect_reachable(USUAL_WITNESSES),
        standard_tier_case(
            "N=6 child and deletion from 3-3",
            six_node_setup(concurrent_reference_and_delete_txns()).with_initial_votes(&SPLITS[..1]),
        )
        .expect_reachable(RECOVERY_WITNESSES),
        standard_tier_case("N=6 child and deletion from splits, writers", from_splits())
            .bounded_by(Depth(10)),
        standard_tier_case(
            "N=3 a deletion that has seen the child",
            three_node_setup(sequential_reference_and_delete_txns()),
        )
        .expect_reachable(&[ALL_COMMITTED]),
        full_tier_case(
            "N=3 the same, with writers",
            three_node_setup(sequential_reference_and_delete_txns()).with_second_round(),
        )
        .expect_reachable(&[ALL_COMMITTED]),
        standard_tier_case("N=3 child, change, deletion", three_node_setup(reference_update_delete_txns()))
            .bounded_by(Depth(12)),
        full_tier_case(
            "N=3 child, change, deletion, deeper",
            three_node_setup(reference_update_delete_txns()).with_second_round(),
        )
        .bounded_by(Seconds(120)),
        full_tier_case("N=3 two children and deletion", three_node_setup(two_children))
            .bounded_by(Seconds(120))
            .expect_reachable(&[FAST_COMMIT]),
        full_tier_case("N=4 child and deletion", four_node_setup(concurrent_reference_and_delete_txns()))
            .expect_reachable(USUAL_WITNESSES),
        full_tier_case("N=6 child and deletion from splits, writers, deeper", from_splits())
            .bounded_by(Seconds(120)),
    ]
}

fn takeover_cases() -> Vec<ModelCheckCase> {
    let one = |tier, name, proposers: &[Proposer]| {
        passing_case(tier, name, takeover_setup(1, proposers)).expect_reachable(TAKEOVER_WITNESSES)
    };
    // In single-master mode no conflicting transaction can be forced to commit, so a new writer need not ask
    // again those nodes that had not received a transaction. These cases show that the configurations used
    // for the bugs w1 to w7 are correct without that second request.
    let untold = |tier, name, proposers: &[Proposer]| {
        one(tier, name, proposers).with_harmless_bug(PromisesWithoutRecordCounted)
    };
    let two = takeover_setup(2, &[FIRST_FENCER, READER]);
    let rivals_reader = Proposer::Recoverers(TxnSet::of([1]));
    use ModelTestTier::{Full, Standard};
    vec![
        one(Standard, "takeover, runs race for one epoch", &[FIRST_FENCER, RIVAL_FENCER]),
        one(Standard, "takeover, epochs 2 and 3", &[FIRST_FENCER, NEXT_FENCER]),
        one(Standard, "takeover, one run tries twice", &[FIRST_FENCER, FIRST_FENCER]),
        one(Standard, "takeover, one epoch, reader below", &[READER, FIRST_FENCER, RIVAL_FENCER]),
        one(Standard, "takeover, one epoch, reader between", &[FIRST_FENCER, READER, RIVAL_FENCER]),
        one(Standard, "takeover, one epoch, reader above", &[FIRST_FENCER, RIVAL_FENCER, READER]),
        one(Full, "takeover, epochs 2 and 3, reader below", &[READER, FIRST_FENCER, NEXT_FENCER]),
        one(Full, "takeover, epochs 2 and 3, reader between", &[FIRST_FENCER, READER, NEXT_FENCER]),
        one(Standard, "takeover, one fencer, reader above", &[FIRST_FENCER, READER]),
        standard_tier_case("takeover of two, one fencer, reader above", two.clone())
            .bounded_by(Depth(18))
            .expect_reachable(TAKEOVER_WITNESSES),
        full_tier_case("takeover of two, one fencer, reader above, to the end", two)
            .bounded_by(Seconds(120))
            .expect_reachable(TAKEOVER_WITNESSES),
        full_tier_case("takeover of two, epochs 2 and 3", takeover_setup(2, &[FIRST_FENCER, NEXT_FENCER]))
            .bounded_by(Seconds(120))
            .expect_reachable(TAKEOVER_WITNESSES),
        standard_tier_case("two takeovers of two, epochs 2 and 3", two_takeovers_setup())
            .expect_reachable(&[TAKEN_OVER]),
        untold(Standard, "takeover, epochs 2 and 3, untold nodes counted", &[FIRST_FENCER, NEXT_FENCER]),
        untold(
            Standard,
            "takeover, one run tries twice, untold nodes counted",
            &[FIRST_FENCER, FIRST_FENCER],
        ),
        untold(Standard, "takeover, reader above, untold nodes counted", &[FIRST_FENCER, READER]),
        untold(
            Full,
            "takeover, epochs 2 and 3, reader between, untold counted",
            &[FIRST_FENCER, READER, NEXT_FENCER],
        ),
        standard_tier_case(
            "N=6 a dead writer's slot is taken, a rival goes on",
            crashed_writer_conflict_setup(&[FIRST_FENCER, rivals_reader]),
        )
        .bounded_by(Depth(11)),
        full_tier_case(
            "N=6 the same, deeper",
            crashed_writer_conflict_setup(&[FIRST_FENCER, rivals_reader, READER]),
        )
        .bounded_by(Seconds(120)),
    ]
}

fn other_cases() -> Vec<ModelCheckCase> {
    let unknown = |txns| three_node_setup(txns).with_unknown_txn_recovery();
    vec![
        standard_tier_case("N=3 rivals, recovering unknown transactions", unknown(conflicting_write_txns()))
            .expect_reachable(USUAL_WITNESSES),
        full_tier_case(
            "N=3 rivals, writers, recovering unknown transactions",
            unknown(conflicting_write_txns()).with_second_round().recoverers(&[1, 0]),
        )
        .expect_reachable(USUAL_WITNESSES),
        standard_tier_case(
            "N=3 chain, recovering unknown transactions",
            unknown(dependent_txns()).with_second_round(),
        )
        .expect_reachable(&[ALL_COMMITTED]),
        standard_tier_case("two streams, two subscribers", ModelKind::Streams)
            .expect_reachable(&[LONG_FORK, DECIDED_OUT_OF_ORDER]),
        quick_tier_case("a reader with leases, a writer", ModelKind::Reads)
            .expect_reachable(&[READER_APPLIED, LEASE_EXPIRED]),
        quick_tier_case("N=6 a schema change, a writer", ModelKind::Barrier)
            .expect_reachable(&[UNACKNOWLEDGED_SEEN, WRITER_ABORTED]),
    ]
}
