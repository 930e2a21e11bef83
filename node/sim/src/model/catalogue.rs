//! The model checking cases: each injected bug in a small configuration that exposes it, and the production
//! rules in many configurations. `docs/rfcs/0002-model.md` lists the results.

use node_core::quorum::ClusterMode;

use super::barrier::{SEEN_OR_ABORTED, UNACKNOWLEDGED_SEEN, WRITER_ABORTED};
use super::properties::{
    AGREEMENT, ALL_ABORTED, ALL_COMMITTED, ALL_DECIDED, BOTH_COMMIT, EXCLUSIVITY, FAST_COMMIT, NO_ORPHAN,
    NO_REJECT, ONE_OWNER, ORDER, RECOVERED_COMMIT, RECOVERY, SUCCESSOR_COMMITS, TAKEN_OVER,
};
use super::purge::{NO_STALE_WRITE, PURGED_KEY_REWRITTEN, ROWS_MATCH_HISTORY};
use super::reads::{LEASE_EXPIRED, LINEARIZABLE, READER_APPLIED};
use super::rules::{ModelBug, ProtocolRules};
use super::run::{CaseTier, ExpectedResult, ModelCase, ModelKind, SearchBound};
use super::setup::{BaseVersion, ModelSetup, Proposer, QuorumSizes, TxnSet, TxnSpec};
use super::streams::{CAUSAL, DECIDED_OUT_OF_ORDER, LONG_FORK, PREFIX};

use ModelBug::*;
use SearchBound::{Depth, Seconds};

const X: usize = 0;
const Y: usize = 1;
const Z: usize = 2;
/// The first transaction.
const T1: TxnSet = TxnSet(1);

/// Returns all cases, starting with the injected bugs.
pub fn all() -> Vec<ModelCase> {
    let bugs = [voting_bugs(), seal_bugs(), fencing_bugs(), stream_and_read_bugs(), barrier_bugs()].concat();
    let rules = [
        write_cases(),
        six_node_cases(),
        read_check_cases(),
        sealed_key_cases(),
        takeover_cases(),
        other_cases(),
    ]
    .concat();
    [bugs, rules, purge_cases()].concat()
}

// ---- transactions ----

fn txn() -> TxnSpec {
    TxnSpec::default()
}

/// Two transactions that write the same version slot.
fn conflicting_writes() -> Vec<TxnSpec> {
    vec![txn().write(X), txn().write(X)]
}

/// One transaction has a read check on the key that the other writes.
fn checker_and_writer() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X)]
}

/// A read check and a write of the same key, run in sequence by one writer with a lock table.
fn checker_then_writer() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X).after_chosen(T1)]
}

/// Each transaction has a read check on the key that the other writes.
fn write_skew() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().check(Y).write(X)]
}

/// One transaction references a row, and another deletes the row without having seen the reference.
fn child_and_deletion() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().seal_on(X, BaseVersion::Initial)]
}

/// Like `child_and_deletion`, but the row is updated in between.
fn child_change_deletion() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X), txn().seal_on(X, BaseVersion::Of(1))]
}

/// One transaction references a row, and a later one deletes the row together with the reference.
fn child_then_deletion() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().seal_on(X, BaseVersion::Initial).after_chosen(T1)]
}

/// T2 is based on T1.
fn chain() -> Vec<TxnSpec> {
    vec![txn().write(X), txn().write_on(X, BaseVersion::Of(0))]
}

/// T2 is proposed once T1 is aborted.
fn write_after_abort() -> Vec<TxnSpec> {
    vec![txn().write(X), txn().write(X).after_abort(T1)]
}

// ---- volumes ----

fn three_nodes(txns: Vec<TxnSpec>) -> ModelSetup {
    ModelSetup::new(QuorumSizes::production(3, ClusterMode::MultiMaster), txns)
}

fn four_nodes(txns: Vec<TxnSpec>) -> ModelSetup {
    ModelSetup::new(QuorumSizes::custom(4, 3, 3), txns)
}

fn six_nodes_with(txns: Vec<TxnSpec>) -> ModelSetup {
    ModelSetup::new(QuorumSizes::production(6, ClusterMode::MultiMaster), txns)
}

fn single_master(nodes: usize, txns: Vec<TxnSpec>) -> ModelSetup {
    ModelSetup::new(QuorumSizes::production(nodes, ClusterMode::SingleMaster), txns)
}

/// Initial fast votes for two conflicting transactions on six nodes.
const SPLITS: &[&str] = &["AR AR AR RA RA RA", "AR AR AR AR RA RA", "AR AR AR AR AR RA", "AR AR AR AR AR AR"];

// ---- fencers and concurrent recoverers ----

/// An incarnation that acquires epoch 2.
const FIRST_FENCER: Proposer = Proposer::Fencer { writer_slot: 0, epoch: 2, incarnation: 1 };
/// Another incarnation that competes for epoch 2.
const RIVAL_FENCER: Proposer = Proposer::Fencer { writer_slot: 0, epoch: 2, incarnation: 2 };
/// An incarnation that acquires epoch 3.
const NEXT_FENCER: Proposer = Proposer::Fencer { writer_slot: 0, epoch: 3, incarnation: 2 };
/// A reader that recovers the old writer's first transaction.
const READER: Proposer = Proposer::Recoverers(T1);

/// Builds a takeover: the old writer's transactions, then one for each fencing incarnation. All write key X,
/// except that the old writer's second transaction writes Y.
fn takeover(old: usize, proposers: &[Proposer]) -> ModelSetup {
    let mut txns: Vec<TxnSpec> = [X, Y].iter().take(old).map(|key| txn().write(*key).stream(0, 1)).collect();
    for (index, proposer) in proposers.iter().enumerate() {
        let tries: Vec<usize> = (0..proposers.len()).filter(|other| proposers[*other] == *proposer).collect();
        if let Proposer::Fencer { epoch, .. } = proposer
            && tries[0] == index
        {
            txns.push(txn().write(X).stream(0, *epoch).owned_by(tries));
        }
    }
    single_master(3, txns).proposers(proposers)
}

/// Builds two consecutive takeovers. The first of the old writer's two transactions may be unknown to one
/// fencer and settled for the next.
fn two_takeovers() -> ModelSetup {
    let txns = vec![txn().write(X).stream(0, 1), txn().write(Y).stream(0, 1)];
    single_master(3, txns).proposers(&[FIRST_FENCER, NEXT_FENCER])
}

/// The writer of slot 0 has crashed with its transaction on three nodes, while a conflicting transaction from
/// slot 1 still reaches the other nodes.
fn dead_writer_and_rival(proposers: &[Proposer]) -> ModelSetup {
    let txns = vec![txn().write(X).stream(0, 1), txn().write(X).stream(1, 1)];
    six_nodes_with(txns).proposers(proposers).starting_from(&["AR AR AR -- -- --"])
}

// ---- injected bugs: each must be detected ----

/// Sets of properties. A bug counts as detected if it violates any property in its set.
const STUCK: &[&str] = &[RECOVERY];
const CONTRADICTION: &[&str] = &[AGREEMENT, RECOVERY];
const ANY_VIOLATION: &[&str] = &[AGREEMENT, EXCLUSIVITY, RECOVERY];

fn bug_case(
    name: &'static str,
    subject: impl Into<ModelKind>,
    bugs: &[ModelBug],
    properties: &'static [&'static str],
) -> ModelCase {
    let (subject, rules, expect) =
        (subject.into(), ProtocolRules::with(bugs), ExpectedResult::Breaks(properties));
    // Detecting any of these bugs takes at most two seconds.
    ModelCase { name, tier: CaseTier::Quick, subject, rules, bound: Seconds(120), expect }
}

fn voting_bugs() -> Vec<ModelCase> {
    let split = six_nodes_with(conflicting_writes()).starting_from(&SPLITS[..1]).without_recovery();
    let plain_fast_paxos = &[SecondRoundTestsNothing, NoConflictsFirst, NothingReserved];
    let rivals_of_three = || three_nodes(conflicting_writes()).coordinated();
    let rivals_of_four = || four_nodes(conflicting_writes()).coordinated();
    let rivals_of_five = ModelSetup::new(QuorumSizes::custom(5, 3, 4), conflicting_writes()).coordinated();
    let lagging = three_nodes(chain()).coordinated().last_never_rejected();
    let pair_of_three = three_nodes(checker_and_writer()).coordinated();
    let pair_of_four = || four_nodes(checker_and_writer()).coordinated();
    let one_writer = || single_master(3, checker_then_writer());
    // RFC 1's rules, applied to read checks: the second round and conflict-first both test
    // them (K1).
    let like_writes = &[SecondRoundTestsChecks, ConflictsOfChecksFirst];
    let held = &[SecondRoundTestsChecks, ConflictsOfChecksFirst, ChecksHeldUntilQuorumKnows];
    let unknown = || three_nodes(conflicting_writes()).recovering_unknown();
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
            six_nodes_with(conflicting_writes()).coordinated(),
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
            single_master(3, conflicting_writes()),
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

fn seal_bugs() -> Vec<ModelCase> {
    let split = six_nodes_with(child_and_deletion()).starting_from(&SPLITS[..1]);
    let (pair, seen) = (three_nodes(child_and_deletion()), three_nodes(child_then_deletion()).coordinated());
    let changed = three_nodes(child_change_deletion()).coordinated().without_recovery();
    let orphan = &[NO_ORPHAN, RECOVERY];
    vec![
        bug_case(
            "O1 sealed although it is checked, N=3",
            pair.coordinated(),
            &[SealedAlthoughChecked],
            orphan,
        ),
        bug_case("O2 the second round ignores seals, N=6", split, &[SecondRoundIgnoresSeals], orphan),
        bug_case("O3 a seal bars a check that it has seen, N=3", seen, &[SeenChecksMeetSeals], STUCK),
        bug_case("O4 a seal of one version only, N=3", changed, &[SealOfOneVersion], &[NO_ORPHAN]),
    ]
}

fn fencing_bugs() -> Vec<ModelCase> {
    // A fencer's repeated query is a second defence against w1, w6 and w7, so all these cases disable it.
    let alone = |name, proposers: &[Proposer], bug| {
        bug_case(name, takeover(1, proposers), &[PromisesWithoutRecordCounted, bug], ANY_VIOLATION)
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
            takeover(2, &[FIRST_FENCER, READER]),
            &[ClosureTestsLastSettledOnly],
            ANY_VIOLATION,
        ),
        bug_case(
            "two takeovers, the second forgets the first one's aborts",
            two_takeovers(),
            &[OlderClosuresDropped],
            ANY_VIOLATION,
        ),
        alone("w6 closing from a second view", race, ClosureFromSecondView),
        alone("w7 closing does not list what it aborted", &[FIRST_FENCER, READER], ClosureListsCommitsOnly),
        bug_case(
            "two runs are granted one epoch",
            takeover(1, &[FIRST_FENCER, RIVAL_FENCER]),
            &[EpochGrantedToSeveral],
            &[ONE_OWNER],
        ),
        bug_case(
            "a fencer counts nodes that it never told, N=6",
            dead_writer_and_rival(&[FIRST_FENCER]),
            &[PromisesWithoutRecordCounted],
            STUCK,
        ),
    ]
}

fn stream_and_read_bugs() -> Vec<ModelCase> {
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

fn barrier_bugs() -> Vec<ModelCase> {
    let barrier = |name, bug| bug_case(name, ModelKind::Barrier, &[bug], &[SEEN_OR_ABORTED]);
    vec![
        barrier("B1 a schema change trusts its read lease", BarrierTrustsLease),
        barrier("B2 a schema change reads before its vote", BarrierBeforeReadOnly),
        barrier("B3 a barrier without a read quorum", BarrierWithoutQuorum),
    ]
}

// ---- production rules: no property may be violated, and the witnesses must be reachable ----

const USUAL_WITNESSES: &[&str] = &[FAST_COMMIT, RECOVERED_COMMIT, ALL_ABORTED, ALL_DECIDED];
const RECOVERY_WITNESSES: &[&str] = &[RECOVERED_COMMIT, ALL_ABORTED, ALL_DECIDED];
const TAKEOVER_WITNESSES: &[&str] = &[SUCCESSOR_COMMITS, TAKEN_OVER];

fn passing_case(tier: CaseTier, name: &'static str, subject: impl Into<ModelKind>) -> ModelCase {
    let (subject, rules, expect) = (subject.into(), ProtocolRules::default(), ExpectedResult::Holds(&[]));
    ModelCase { name, tier, subject, rules, bound: SearchBound::Exhaustive, expect }
}

fn quick(name: &'static str, subject: impl Into<ModelKind>) -> ModelCase {
    passing_case(CaseTier::Quick, name, subject)
}

fn standard(name: &'static str, subject: impl Into<ModelKind>) -> ModelCase {
    passing_case(CaseTier::Standard, name, subject)
}

fn full(name: &'static str, subject: impl Into<ModelKind>) -> ModelCase {
    passing_case(CaseTier::Full, name, subject)
}

impl ModelCase {
    /// Limits the exploration instead of running it exhaustively.
    fn bounded_by(self, bound: SearchBound) -> ModelCase {
        ModelCase { bound, ..self }
    }
    fn reaches(self, witnesses: &'static [&'static str]) -> ModelCase {
        ModelCase { expect: ExpectedResult::Holds(witnesses), ..self }
    }
    /// Injects a bug that must not violate any property in this case.
    fn with_harmless_bug(self, bug: ModelBug) -> ModelCase {
        ModelCase { rules: ProtocolRules::with(&[bug]), ..self }
    }
}

/// Returns the cases for purging: its injected bugs and its production rules.
fn purge_cases() -> Vec<ModelCase> {
    let stale = |name, bug| bug_case(name, ModelKind::Purging, &[bug], &[NO_STALE_WRITE]);
    let wrong = |name, bug| bug_case(name, ModelKind::Purging, &[bug], &[ROWS_MATCH_HISTORY]);
    let purged = |case: ModelCase| case.with_harmless_bug(SecondRoundFindsNoVersion);
    vec![
        wrong("purge D1 heights begin again", HeightsRestart),
        stale("purge D2 a floor is overtaken by height", FloorOvertakenByHeight),
        stale("purge D3 a floor is held by height", FloorHeldByHeight),
        stale("purge D4 a vote ignores what is purged", PurgedHistoryIgnored),
        wrong("purge D5 a new disk purges while it copies", PurgedWhileCopying),
        stale("purge D6 a copy counts as not purged", CopyCountsAsUnpurged),
        standard("purge: one key, two writers, a new disk", ModelKind::Purging)
            .reaches(&[PURGED_KEY_REWRITTEN]),
        purged(standard(
            "purge: N=3 rivals, versions gone in the second round",
            three_nodes(conflicting_writes()),
        ))
        .reaches(USUAL_WITNESSES),
        purged(standard(
            "purge: N=6 rivals from 3-3, versions gone",
            six_nodes_with(conflicting_writes()).starting_from(&SPLITS[..1]),
        ))
        .reaches(RECOVERY_WITNESSES),
    ]
}

fn write_cases() -> Vec<ModelCase> {
    let one_coordinated = vec![txn().write(X).coordinated(), txn().write(X)];
    let two_keys = || vec![txn().write(X).write(Y), txn().write(Y)];
    let third = vec![txn().write(X), txn().write(X), txn().write_on(X, BaseVersion::Of(0))];
    let across = vec![txn().write(X).write(Y), txn().write(X), txn().write(Y)];
    let after = vec![txn().write(X).write(Y), txn().write_on(X, BaseVersion::Of(0)), txn().write(Y)];
    let five = ModelSetup::new(QuorumSizes::custom(5, 3, 5), conflicting_writes());
    vec![
        standard("N=3 rivals, a recoverer each", three_nodes(conflicting_writes())).reaches(USUAL_WITNESSES),
        standard("N=3 rivals, writers, a recoverer each", three_nodes(conflicting_writes()).coordinated())
            .reaches(USUAL_WITNESSES),
        standard(
            "N=3 rivals, a writer, recoverers race on T1",
            three_nodes(one_coordinated).recoverers(&[2, 0]),
        )
        .reaches(USUAL_WITNESSES),
        full("N=3 rivals, recoverers race on both", three_nodes(conflicting_writes()).recoverers(&[2, 2]))
            .bounded_by(Seconds(120))
            .reaches(USUAL_WITNESSES),
        full(
            "N=3 rivals, writers, recoverers race",
            three_nodes(conflicting_writes()).coordinated().recoverers(&[2, 1]),
        )
        .bounded_by(Seconds(120))
        .reaches(USUAL_WITNESSES),
        quick(
            "N=3 chain T1->T2, T2 never rejected",
            three_nodes(chain()).coordinated().last_never_rejected(),
        )
        .reaches(&[FAST_COMMIT, RECOVERED_COMMIT, ALL_COMMITTED]),
        standard("N=3 two keys T1{x,y} T2{y}", three_nodes(two_keys()).coordinated())
            .bounded_by(Depth(17))
            .reaches(USUAL_WITNESSES),
        full("N=3 two keys T1{x,y} T2{y}, to the end", three_nodes(two_keys()).coordinated())
            .reaches(USUAL_WITNESSES),
        full("N=3 rivals, T3 on T1", three_nodes(third).coordinated())
            .bounded_by(Seconds(120))
            .reaches(&[FAST_COMMIT]),
        full("N=3 T1{x,y} T2{x} T3{y}", three_nodes(across).coordinated())
            .bounded_by(Seconds(120))
            .reaches(&[FAST_COMMIT]),
        full("N=3 T1{x,y} T2{x} on T1, T3{y} stale", three_nodes(after).coordinated())
            .bounded_by(Seconds(120))
            .reaches(&[FAST_COMMIT]),
        full("N=4 rivals, a recoverer each", four_nodes(conflicting_writes())).reaches(USUAL_WITNESSES),
        full(
            "N=4 rivals, recoverers race on T1",
            four_nodes(conflicting_writes()).coordinated().recoverers(&[2, 0]),
        )
        .reaches(USUAL_WITNESSES),
        full("N=4 two keys T1{x,y} T2{y}", four_nodes(two_keys())).reaches(USUAL_WITNESSES),
        full("N=5 Q=3 F=5, rivals", five.coordinated()).bounded_by(Seconds(100)).reaches(&[FAST_COMMIT]),
        quick(
            "N=3 single-master, T2 after T1 is aborted",
            single_master(3, write_after_abort()).coordinated(),
        )
        .reaches(USUAL_WITNESSES),
    ]
}

fn six_node_cases() -> Vec<ModelCase> {
    let open = &["AR AR AR RA RA --", "AR AR AR RA -- --", "AR AR AR -- -- --", "AR AR RA RA -- --"];
    let across = vec![txn().write(X).write(Y), txn().write(X), txn().write(Y)];
    let race = || six_nodes_with(conflicting_writes()).recoverers(&[2, 2]).starting_from(&SPLITS[..1]);
    let all_splits = || six_nodes_with(conflicting_writes()).coordinated().starting_from(SPLITS);
    vec![
        quick("N=6 rivals from 3-3", six_nodes_with(conflicting_writes()).starting_from(&SPLITS[..1]))
            .reaches(RECOVERY_WITNESSES),
        standard("N=6 rivals from 3-3, recoverers race", race()).bounded_by(Depth(13)),
        standard("N=6 rivals from 3-3, 4-2, 5-1, 6-0, writers", all_splits())
            .bounded_by(Depth(10))
            .reaches(&[FAST_COMMIT]),
        standard(
            "N=6 rivals, votes still arriving",
            six_nodes_with(conflicting_writes()).starting_from(open),
        )
        .bounded_by(Depth(11)),
        full("N=6 rivals from 3-3, recoverers race, deeper", race())
            .bounded_by(Seconds(120))
            .reaches(RECOVERY_WITNESSES),
        full("N=6 rivals from splits, writers, deeper", all_splits())
            .bounded_by(Seconds(120))
            .reaches(USUAL_WITNESSES),
        full(
            "N=6 rivals, votes still arriving, deeper",
            six_nodes_with(conflicting_writes()).coordinated().starting_from(open),
        )
        .bounded_by(Seconds(120))
        .reaches(&[RECOVERED_COMMIT]),
        full("N=6 chain", six_nodes_with(chain()).coordinated().last_never_rejected())
            .bounded_by(Seconds(60))
            .reaches(&[FAST_COMMIT]),
        full(
            "N=6 single-master, T2 after T1 is aborted",
            single_master(6, write_after_abort()).coordinated(),
        )
        .bounded_by(Seconds(60))
        .reaches(&[FAST_COMMIT]),
        full(
            "N=6 T1{x,y} T2{x} T3{y} from a split",
            six_nodes_with(across).coordinated().starting_from(&["ARR ARR ARR RAA RAA RAA"]),
        )
        .bounded_by(Seconds(60)),
    ]
}

fn read_check_cases() -> Vec<ModelCase> {
    let pair = || three_nodes(checker_and_writer());
    let one_coordinated = vec![txn().check(X).write(Y).coordinated(), txn().write(X)];
    let readers = vec![txn().check(X).write(Y), txn().check(X).write(Z)];
    let on_base = || vec![txn().write(X), txn().check_on(X, BaseVersion::Of(0)).write(Y)];
    let cycle = vec![txn().check(X).write(Y), txn().check(Y).write(Z), txn().check(Z).write(X)];
    let path = vec![txn().check(X).write(Y), txn().write(X), txn().check(Y).write(Z)];
    let two_and_writer = vec![txn().check(X).write(Y), txn().check(X).write(Z), txn().write(X)];
    let from_four = six_nodes_with(checker_and_writer()).coordinated().starting_from(&["A- A- A- A- -- --"]);
    let from_splits = six_nodes_with(checker_and_writer()).coordinated().starting_from(&SPLITS[..2]);
    vec![
        quick("K3 checker and writer both commit (legal), N=3", pair().coordinated())
            .bounded_by(Depth(14))
            .reaches(&[BOTH_COMMIT]),
        standard("N=3 check against write, a recoverer each", pair()).reaches(&[BOTH_COMMIT]),
        standard("N=3 check against write, a writer", three_nodes(one_coordinated)).reaches(&[BOTH_COMMIT]),
        full("N=3 check against write, writers and recoverers", pair().coordinated()).reaches(&[BOTH_COMMIT]),
        full("N=3 check against write, recoverers race on T1", pair().recoverers(&[2, 1]))
            .reaches(&[BOTH_COMMIT]),
        full("N=3 check against write, recoverers race on T2", pair().recoverers(&[1, 2]))
            .reaches(&[BOTH_COMMIT]),
        full("N=4 check against write", four_nodes(checker_and_writer())).reaches(&[BOTH_COMMIT]),
        full("N=6 check against write, from four nodes", from_four)
            .bounded_by(Depth(13))
            .reaches(&[RECOVERED_COMMIT]),
        standard("N=6 check against write, from splits", from_splits).bounded_by(Depth(11)),
        full("N=3 write skew", three_nodes(write_skew()).coordinated()).reaches(USUAL_WITNESSES),
        standard("N=3 write skew, a recoverer each", three_nodes(write_skew())).reaches(USUAL_WITNESSES),
        standard("N=6 write skew, from 3-3", six_nodes_with(write_skew()).starting_from(&SPLITS[..1]))
            .reaches(RECOVERY_WITNESSES),
        standard("N=3 two checkers of one key", three_nodes(readers).coordinated()).reaches(&[ALL_COMMITTED]),
        standard(
            "N=3 T2 checks what T1 wrote, never rejected",
            three_nodes(on_base()).coordinated().last_never_rejected(),
        )
        .reaches(&[ALL_COMMITTED]),
        full("N=3 the same, bases of checks not learnt", three_nodes(on_base()).coordinated())
            .with_harmless_bug(BasesOfChecksNotLearned)
            .reaches(&[ALL_COMMITTED]),
        full("N=3 two checkers and a writer", three_nodes(two_and_writer))
            .bounded_by(Depth(13))
            .reaches(&[BOTH_COMMIT]),
        full("N=3 three checks in a circle", three_nodes(cycle).coordinated())
            .bounded_by(Depth(11))
            .reaches(&[FAST_COMMIT]),
        full("N=3 path of checks", three_nodes(path).coordinated())
            .bounded_by(Depth(12))
            .reaches(&[FAST_COMMIT]),
        standard("N=3 single-master, T1 checks, then T2 writes", single_master(3, checker_then_writer()))
            .reaches(&[BOTH_COMMIT]),
    ]
}

fn sealed_key_cases() -> Vec<ModelCase> {
    let pair = || three_nodes(child_and_deletion());
    let from_splits = || six_nodes_with(child_and_deletion()).coordinated().starting_from(SPLITS);
    let mut one_coordinated = child_and_deletion();
    one_coordinated[0].coordinator = true;
    let two_children =
        vec![txn().check(X).write(Y), txn().check(X).write(Z), txn().seal_on(X, BaseVersion::Initial)];
    vec![
        standard("N=3 child and deletion, a recoverer each", pair()).reaches(USUAL_WITNESSES),
        standard("N=3 child and deletion, the child's writer", three_nodes(one_coordinated))
            .reaches(USUAL_WITNESSES),
        full("N=3 child and deletion, writers", pair().coordinated()).reaches(USUAL_WITNESSES),
        standard(
            "N=6 child and deletion from 3-3",
            six_nodes_with(child_and_deletion()).starting_from(&SPLITS[..1]),
        )
        .reaches(RECOVERY_WITNESSES),
        standard("N=6 child and deletion from splits, writers", from_splits()).bounded_by(Depth(10)),
        standard("N=3 a deletion that has seen the child", three_nodes(child_then_deletion()))
            .reaches(&[ALL_COMMITTED]),
        full("N=3 the same, with writers", three_nodes(child_then_deletion()).coordinated())
            .reaches(&[ALL_COMMITTED]),
        standard("N=3 child, change, deletion", three_nodes(child_change_deletion())).bounded_by(Depth(12)),
        full("N=3 child, change, deletion, deeper", three_nodes(child_change_deletion()).coordinated())
            .bounded_by(Seconds(120)),
        full("N=3 two children and deletion", three_nodes(two_children))
            .bounded_by(Seconds(120))
            .reaches(&[FAST_COMMIT]),
        full("N=4 child and deletion", four_nodes(child_and_deletion())).reaches(USUAL_WITNESSES),
        full("N=6 child and deletion from splits, writers, deeper", from_splits()).bounded_by(Seconds(120)),
    ]
}

fn takeover_cases() -> Vec<ModelCase> {
    let one = |tier, name, proposers: &[Proposer]| {
        passing_case(tier, name, takeover(1, proposers)).reaches(TAKEOVER_WITNESSES)
    };
    // In single-master mode no conflicting transaction can be forced to commit, so a fencer need not repeat
    // its query. The configurations used for w1 to w7 hold without it.
    let untold = |tier, name, proposers: &[Proposer]| {
        one(tier, name, proposers).with_harmless_bug(PromisesWithoutRecordCounted)
    };
    let two = takeover(2, &[FIRST_FENCER, READER]);
    let rivals_reader = Proposer::Recoverers(TxnSet::of([1]));
    use CaseTier::{Full, Standard};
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
        standard("takeover of two, one fencer, reader above", two.clone())
            .bounded_by(Depth(18))
            .reaches(TAKEOVER_WITNESSES),
        full("takeover of two, one fencer, reader above, to the end", two)
            .bounded_by(Seconds(120))
            .reaches(TAKEOVER_WITNESSES),
        full("takeover of two, epochs 2 and 3", takeover(2, &[FIRST_FENCER, NEXT_FENCER]))
            .bounded_by(Seconds(120))
            .reaches(TAKEOVER_WITNESSES),
        standard("two takeovers of two, epochs 2 and 3", two_takeovers()).reaches(&[TAKEN_OVER]),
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
        standard(
            "N=6 a dead writer's slot is taken, a rival goes on",
            dead_writer_and_rival(&[FIRST_FENCER, rivals_reader]),
        )
        .bounded_by(Depth(11)),
        full("N=6 the same, deeper", dead_writer_and_rival(&[FIRST_FENCER, rivals_reader, READER]))
            .bounded_by(Seconds(120)),
    ]
}

fn other_cases() -> Vec<ModelCase> {
    let unknown = |txns| three_nodes(txns).recovering_unknown();
    vec![
        standard("N=3 rivals, recovering unknown transactions", unknown(conflicting_writes()))
            .reaches(USUAL_WITNESSES),
        full(
            "N=3 rivals, writers, recovering unknown transactions",
            unknown(conflicting_writes()).coordinated().recoverers(&[1, 0]),
        )
        .reaches(USUAL_WITNESSES),
        standard("N=3 chain, recovering unknown transactions", unknown(chain()).coordinated())
            .reaches(&[ALL_COMMITTED]),
        standard("two streams, two subscribers", ModelKind::Streams)
            .reaches(&[LONG_FORK, DECIDED_OUT_OF_ORDER]),
        quick("a reader with leases, a writer", ModelKind::Reads).reaches(&[READER_APPLIED, LEASE_EXPIRED]),
        quick("N=6 a schema change, a writer", ModelKind::Barrier)
            .reaches(&[UNACKNOWLEDGED_SEEN, WRITER_ABORTED]),
    ]
}
