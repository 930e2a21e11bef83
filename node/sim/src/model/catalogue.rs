//! The list of what is run: every planted mistake in a small world in which it shows, and the shipped rules in many.
//! `docs/rfcs/0002-model.md` has the table of what came out.

use node_core::quorum::Mode;

use super::barrier::{SEEN_OR_ABORTED, UNACKNOWLEDGED_SEEN, WRITER_ABORTED};
use super::properties::{
    AGREEMENT, ALL_ABORTED, ALL_COMMITTED, ALL_DECIDED, BOTH_COMMIT, EXCLUSIVITY, FAST_COMMIT, NO_ORPHAN,
    NO_REJECT, ONE_OWNER, ORDER, RECOVERED_COMMIT, RECOVERY, SUCCEEDED, TAKEN_OVER,
};
use super::purge::{NO_STALE_WRITE, ROWS_RIGHT, WRITTEN_AGAIN};
use super::reads::{LAPSED, PRESENT, TOLD};
use super::rules::{Mistake, Rules};
use super::run::{Bound, Case, Expect, Subject, Tier};
use super::setup::{Base, Proposer, Setup, Sizes, TxnSet, TxnSpec};
use super::streams::{CAUSAL, LONG_FORK, OVERTAKEN, PREFIX};

use Bound::{Depth, Seconds};
use Mistake::*;

const X: usize = 0;
const Y: usize = 1;
const Z: usize = 2;
/// The first transaction.
const T1: TxnSet = TxnSet(1);

/// Everything, mistakes first.
pub fn all() -> Vec<Case> {
    let mistakes = [votes(), seals(), fences(), streams_and_reads(), barriers()].concat();
    let rules = [writes(), six_nodes(), checks(), sealed_keys(), takeovers(), others()].concat();
    [mistakes, rules, purging()].concat()
}

// ---- transactions ----

fn txn() -> TxnSpec {
    TxnSpec::default()
}

/// Two that write one slot.
fn rivals() -> Vec<TxnSpec> {
    vec![txn().write(X), txn().write(X)]
}

/// One that checks what the other writes.
fn checker_and_writer() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X)]
}

/// The same by one writer with a lock table: one after the other.
fn checker_then_writer() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X).after_chosen(T1)]
}

/// Each checks what the other writes.
fn write_skew() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().check(Y).write(X)]
}

/// One that refers to a row, and one that deletes it without having seen that.
fn child_and_deletion() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().seal_on(X, Base::Initial)]
}

/// The same, but the row is changed in between.
fn child_change_deletion() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().write(X), txn().seal_on(X, Base::Of(1))]
}

/// One that refers to a row, and one that deletes it together with what refers to it.
fn child_then_deletion() -> Vec<TxnSpec> {
    vec![txn().check(X).write(Y), txn().seal_on(X, Base::Initial).after_chosen(T1)]
}

/// T2 is based on T1.
fn chain() -> Vec<TxnSpec> {
    vec![txn().write(X), txn().write_on(X, Base::Of(0))]
}

/// T2 is proposed once T1 is aborted.
fn handed_over() -> Vec<TxnSpec> {
    vec![txn().write(X), txn().write(X).after_abort(T1)]
}

// ---- volumes ----

fn three(txns: Vec<TxnSpec>) -> Setup {
    Setup::new(Sizes::shipped(3, Mode::MultiMaster), txns)
}

fn four(txns: Vec<TxnSpec>) -> Setup {
    Setup::new(Sizes::other(4, 3, 3), txns)
}

fn six(txns: Vec<TxnSpec>) -> Setup {
    Setup::new(Sizes::shipped(6, Mode::MultiMaster), txns)
}

fn single_master(nodes: usize, txns: Vec<TxnSpec>) -> Setup {
    Setup::new(Sizes::shipped(nodes, Mode::SingleMaster), txns)
}

/// Fast votes for two rivals on six nodes.
const SPLITS: &[&str] = &["AR AR AR RA RA RA", "AR AR AR AR RA RA", "AR AR AR AR AR RA", "AR AR AR AR AR AR"];

// ---- who takes a seat, and who recovers meanwhile ----

/// A run that takes epoch 2.
const FIRST: Proposer = Proposer::Fencer { seat: 0, epoch: 2, run: 1 };
/// Another that wants the same epoch.
const RIVAL: Proposer = Proposer::Fencer { seat: 0, epoch: 2, run: 2 };
/// One that takes the next epoch.
const NEXT: Proposer = Proposer::Fencer { seat: 0, epoch: 3, run: 2 };
/// A reader that has the old writer's first transaction decided.
const READER: Proposer = Proposer::Recoverers(T1);

/// A takeover: the old writer's transactions, then one of each fencing run, all on key X except the old
/// writer's second, which is on Y.
fn takeover(old: usize, proposers: &[Proposer]) -> Setup {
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

/// One takeover after another: of the old writer's two transactions the first may be unknown to one fencer and
/// settled for the next.
fn two_takeovers() -> Setup {
    let txns = vec![txn().write(X).stream(0, 1), txn().write(Y).stream(0, 1)];
    single_master(3, txns).proposers(&[FIRST, NEXT])
}

/// Seat 0's writer died with its transaction on three nodes; seat 1's rival still comes to the others.
fn dead_writer_and_rival(proposers: &[Proposer]) -> Setup {
    let txns = vec![txn().write(X).stream(0, 1), txn().write(X).stream(1, 1)];
    six(txns).proposers(proposers).from(&["AR AR AR -- -- --"])
}

// ---- planted mistakes: each must be found ----

/// What a mistake is found as, by any of these.
const STUCK: &[&str] = &[RECOVERY];
const CONTRADICTION: &[&str] = &[AGREEMENT, RECOVERY];
const HARM: &[&str] = &[AGREEMENT, EXCLUSIVITY, RECOVERY];

fn found(
    name: &'static str,
    subject: impl Into<Subject>,
    mistakes: &[Mistake],
    properties: &'static [&'static str],
) -> Case {
    let (subject, rules, expect) = (subject.into(), Rules::with(mistakes), Expect::Breaks(properties));
    // Those that are found take two seconds at most.
    Case { name, tier: Tier::Quick, subject, rules, bound: Seconds(20), expect }
}

fn votes() -> Vec<Case> {
    let split = six(rivals()).from(&SPLITS[..1]).without_recovery();
    let plain_fast_paxos = &[SecondRoundTestsNothing, NoConflictsFirst, NothingReserved];
    let rivals_of_three = || three(rivals()).coordinated();
    let rivals_of_four = || four(rivals()).coordinated();
    let rivals_of_five = Setup::new(Sizes::other(5, 3, 4), rivals()).coordinated();
    let lagging = three(chain()).coordinated().last_never_rejected();
    let pair_of_three = three(checker_and_writer()).coordinated();
    let pair_of_four = || four(checker_and_writer()).coordinated();
    let one_writer = || single_master(3, checker_then_writer());
    // Part one's rules for checks: the second round and conflict-first see them (K1).
    let like_writes = &[SecondRoundTestsChecks, ConflictsOfChecksFirst];
    let held = &[SecondRoundTestsChecks, ConflictsOfChecksFirst, ChecksHeldUntilQuorumKnows];
    let unknown = || three(rivals()).recovering_unknown();
    vec![
        found("C1 plain Fast Paxos, N=6 from 3-3", split, plain_fast_paxos, &[EXCLUSIVITY]),
        found(
            "C2 no conflict-first, no reserve, N=4",
            rivals_of_four(),
            &[NoConflictsFirst, NothingReserved],
            STUCK,
        ),
        found("C2 no conflict-first, N=4", rivals_of_four(), &[NoConflictsFirst], STUCK),
        found("C2 no reserve, N=4", rivals_of_four(), &[NothingReserved], STUCK),
        found("C3 N=5, Q=3, F=4", rivals_of_five, &[], STUCK),
        found("C4 X one too low, N=4", rivals_of_four(), &[FastAbortOneTooFew], CONTRADICTION),
        found("C4 X one too low, N=6", six(rivals()).coordinated(), &[FastAbortOneTooFew], CONTRADICTION),
        found("C5 a lagging node rejects, N=3", lagging, &[UnknownBasesRejected], &[NO_REJECT]),
        found("C6 forgotten once decided, N=3", rivals_of_three(), &[ForgottenOnceDecided], CONTRADICTION),
        found("C6 forgotten once all know, N=3", rivals_of_three(), &[ForgottenOnceAllKnow], CONTRADICTION),
        found("C7 two unfenced single-master writers, N=3", single_master(3, rivals()), &[], STUCK),
        found("C8 ballot 1 used for a guess, N=3", rivals_of_three(), &[OwnBallotGuessed], CONTRADICTION),
        found("C9 recoverer chooses COMMIT freely, N=3", rivals_of_three(), &[UnforcedCommit], CONTRADICTION),
        found("C9 fast vote after a promise, N=3", rivals_of_three(), &[FastVoteAfterPromise], CONTRADICTION),
        found("K1 checks tested in the second round, N=3", pair_of_three, like_writes, STUCK),
        found("K1 checks tested in the second round, N=4", pair_of_four(), like_writes, STUCK),
        found("K2 conflict-first over checks too, N=4", pair_of_four(), &[ConflictsOfChecksFirst], STUCK),
        found("K4 check held until a quorum knows, single-master", one_writer(), held, STUCK),
        found("K1 checks in the second round, single-master", one_writer(), like_writes, STUCK),
        found("G1 gap folded as aborted on silence, N=3", unknown(), &[GapAbortedOnSilence], HARM),
        found(
            "G2 decision taken over without applying, N=3",
            unknown(),
            &[AdoptedWithoutApplying],
            &[EXCLUSIVITY, RECOVERY, ORDER],
        ),
        found(
            "G3 forgotten once decided, recovering unknown, N=3",
            unknown(),
            &[ForgottenOnceDecided],
            CONTRADICTION,
        ),
        found(
            "G3 forgotten once all know, recovering unknown, N=3",
            unknown(),
            &[ForgottenOnceAllKnow],
            CONTRADICTION,
        ),
    ]
}

fn seals() -> Vec<Case> {
    let split = six(child_and_deletion()).from(&SPLITS[..1]);
    let (pair, seen) = (three(child_and_deletion()), three(child_then_deletion()).coordinated());
    let changed = three(child_change_deletion()).coordinated().without_recovery();
    let orphan = &[NO_ORPHAN, RECOVERY];
    vec![
        found("O1 sealed although it is checked, N=3", pair.coordinated(), &[SealedAlthoughChecked], orphan),
        found("O2 the second round ignores seals, N=6", split, &[SecondRoundIgnoresSeals], orphan),
        found("O3 a seal bars a check that it has seen, N=3", seen, &[SeenChecksMeetSeals], STUCK),
        found("O4 a seal of one version only, N=3", changed, &[SealOfOneVersion], &[NO_ORPHAN]),
    ]
}

fn fences() -> Vec<Case> {
    // That a fencer asks again is a second line of defence against w1, w6 and w7: all are looked at without it.
    let alone = |name, proposers: &[Proposer], mistake| {
        found(name, takeover(1, proposers), &[UntoldPromisesCounted, mistake], HARM)
    };
    let (race, read_race) = (&[FIRST, NEXT], &[FIRST, READER, NEXT]);
    vec![
        alone("w1 fence reports own records only, epochs 2 and 3", race, FenceReportsOwnRecordsOnly),
        alone("w1 fence reports own records only, one run twice", &[FIRST; 2], FenceReportsOwnRecordsOnly),
        alone("w2 closed after one node's accept", race, ClosedByOneNode),
        alone("w3 closing ignores a higher promise", read_race, ClosingIgnoresPromises),
        alone("w4 owner writes before its closing is chosen", race, WritesBeforeClosed),
        alone("w5 closing ignores commits", read_race, ClosingIgnoresCommits),
        found(
            "w5 closing looks at the last settled one only",
            takeover(2, &[FIRST, READER]),
            &[ClosingTestsLastSettledOnly],
            HARM,
        ),
        found(
            "two takeovers, the second forgets the first one's aborts",
            two_takeovers(),
            &[OlderClosingsDropped],
            HARM,
        ),
        alone("w6 closing from a second view", race, ClosingFromSecondView),
        alone("w7 closing does not list what it aborted", &[FIRST, READER], ClosingListsCommitsOnly),
        found(
            "two runs are granted one epoch",
            takeover(1, &[FIRST, RIVAL]),
            &[EpochGrantedToSeveral],
            &[ONE_OWNER],
        ),
        found(
            "a fencer counts nodes that it never told, N=6",
            dead_writer_and_rival(&[FIRST]),
            &[UntoldPromisesCounted],
            STUCK,
        ),
    ]
}

fn streams_and_reads() -> Vec<Case> {
    let streams = |name, mistake, properties| found(name, Subject::Streams, &[mistake], properties);
    let reads = |name, mistake| found(name, Subject::Reads, &[mistake], &[PRESENT]);
    vec![
        streams("S1 vector without reads of the present", VectorWithoutReads, &[CAUSAL]),
        streams("S2 applied in order of the stream only", AppliedBeforeVector, &[CAUSAL]),
        streams("S3 acknowledged before the prefix is decided", AcknowledgedBeforePrefix, &[PREFIX]),
        reads("R1 a lease without an answer", LeaseWithoutAnswer),
        reads("R2 the word of who lacks the transaction", WordOfWhoLacksIt),
        reads("R3 leases forgotten at a start", LeasesForgottenAtStart),
        reads("R4 a node ends a lease first", LeaseEndsAtNodeFirst),
    ]
}

fn barriers() -> Vec<Case> {
    let barrier = |name, mistake| found(name, Subject::Barrier, &[mistake], &[SEEN_OR_ABORTED]);
    vec![
        barrier("B1 a schema change trusts its read lease", BarrierTrustsLease),
        barrier("B2 a schema change reads before its vote", BarrierBeforeReadOnly),
        barrier("B3 a barrier without a read quorum", BarrierWithoutQuorum),
    ]
}

// ---- the rules that ship: nothing may be found, and the witnesses must be reachable ----

const USUAL: &[&str] = &[FAST_COMMIT, RECOVERED_COMMIT, ALL_ABORTED, ALL_DECIDED];
const RECOVERED: &[&str] = &[RECOVERED_COMMIT, ALL_ABORTED, ALL_DECIDED];
const TAKEN: &[&str] = &[SUCCEEDED, TAKEN_OVER];

fn holds(tier: Tier, name: &'static str, subject: impl Into<Subject>) -> Case {
    let (subject, rules, expect) = (subject.into(), Rules::default(), Expect::Holds(&[]));
    Case { name, tier, subject, rules, bound: Bound::Exhaustive, expect }
}

fn quick(name: &'static str, subject: impl Into<Subject>) -> Case {
    holds(Tier::Quick, name, subject)
}

fn standard(name: &'static str, subject: impl Into<Subject>) -> Case {
    holds(Tier::Standard, name, subject)
}

fn full(name: &'static str, subject: impl Into<Subject>) -> Case {
    holds(Tier::Full, name, subject)
}

impl Case {
    /// Not to the end, but so far.
    fn to(self, bound: Bound) -> Case {
        Case { bound, ..self }
    }
    fn reaches(self, witnesses: &'static [&'static str]) -> Case {
        Case { expect: Expect::Holds(witnesses), ..self }
    }
    /// With a mistake that does no harm here.
    fn despite(self, mistake: Mistake) -> Case {
        Case { rules: Rules::with(&[mistake]), ..self }
    }
}

/// The mistakes of purging, and its rules.
fn purging() -> Vec<Case> {
    let stale = |name, mistake| found(name, Subject::Purging, &[mistake], &[NO_STALE_WRITE]);
    let wrong = |name, mistake| found(name, Subject::Purging, &[mistake], &[ROWS_RIGHT]);
    let purged = |case: Case| case.despite(SecondRoundFindsNoVersion);
    vec![
        wrong("purge D1 heights begin again", HeightsRestart),
        stale("purge D2 a floor is overtaken by height", FloorOvertakenByHeight),
        stale("purge D3 a floor is held by height", FloorHeldByHeight),
        stale("purge D4 a vote ignores what is purged", PurgedHistoryIgnored),
        wrong("purge D5 a new disk purges while it copies", PurgedWhileCopying),
        stale("purge D6 a copy counts as not purged", CopyCountsAsUnpurged),
        standard("purge: one key, two writers, a new disk", Subject::Purging).reaches(&[WRITTEN_AGAIN]),
        purged(standard("purge: N=3 rivals, versions gone in the second round", three(rivals())))
            .reaches(USUAL),
        purged(standard("purge: N=6 rivals from 3-3, versions gone", six(rivals()).from(&SPLITS[..1])))
            .reaches(RECOVERED),
    ]
}

fn writes() -> Vec<Case> {
    let one_coordinated = vec![txn().write(X).coordinated(), txn().write(X)];
    let two_keys = || vec![txn().write(X).write(Y), txn().write(Y)];
    let third = vec![txn().write(X), txn().write(X), txn().write_on(X, Base::Of(0))];
    let across = vec![txn().write(X).write(Y), txn().write(X), txn().write(Y)];
    let after = vec![txn().write(X).write(Y), txn().write_on(X, Base::Of(0)), txn().write(Y)];
    let five = Setup::new(Sizes::other(5, 3, 5), rivals());
    vec![
        standard("N=3 rivals, a recoverer each", three(rivals())).reaches(USUAL),
        standard("N=3 rivals, writers, a recoverer each", three(rivals()).coordinated()).reaches(USUAL),
        standard("N=3 rivals, a writer, recoverers race on T1", three(one_coordinated).recoverers(&[2, 0]))
            .reaches(USUAL),
        full("N=3 rivals, recoverers race on both", three(rivals()).recoverers(&[2, 2]))
            .to(Seconds(120))
            .reaches(USUAL),
        full("N=3 rivals, writers, recoverers race", three(rivals()).coordinated().recoverers(&[2, 1]))
            .to(Seconds(120))
            .reaches(USUAL),
        quick("N=3 chain T1->T2, T2 never rejected", three(chain()).coordinated().last_never_rejected())
            .reaches(&[FAST_COMMIT, RECOVERED_COMMIT, ALL_COMMITTED]),
        standard("N=3 two keys T1{x,y} T2{y}", three(two_keys()).coordinated()).to(Depth(17)).reaches(USUAL),
        full("N=3 two keys T1{x,y} T2{y}, to the end", three(two_keys()).coordinated()).reaches(USUAL),
        full("N=3 rivals, T3 on T1", three(third).coordinated()).to(Seconds(120)).reaches(&[FAST_COMMIT]),
        full("N=3 T1{x,y} T2{x} T3{y}", three(across).coordinated()).to(Seconds(120)).reaches(&[FAST_COMMIT]),
        full("N=3 T1{x,y} T2{x} on T1, T3{y} stale", three(after).coordinated())
            .to(Seconds(120))
            .reaches(&[FAST_COMMIT]),
        full("N=4 rivals, a recoverer each", four(rivals())).reaches(USUAL),
        full("N=4 rivals, recoverers race on T1", four(rivals()).coordinated().recoverers(&[2, 0]))
            .reaches(USUAL),
        full("N=4 two keys T1{x,y} T2{y}", four(two_keys())).reaches(USUAL),
        full("N=5 Q=3 F=5, rivals", five.coordinated()).to(Seconds(100)).reaches(&[FAST_COMMIT]),
        quick("N=3 single-master, T2 after T1 is aborted", single_master(3, handed_over()).coordinated())
            .reaches(USUAL),
    ]
}

fn six_nodes() -> Vec<Case> {
    let open = &["AR AR AR RA RA --", "AR AR AR RA -- --", "AR AR AR -- -- --", "AR AR RA RA -- --"];
    let across = vec![txn().write(X).write(Y), txn().write(X), txn().write(Y)];
    let race = || six(rivals()).recoverers(&[2, 2]).from(&SPLITS[..1]);
    let all_splits = || six(rivals()).coordinated().from(SPLITS);
    vec![
        quick("N=6 rivals from 3-3", six(rivals()).from(&SPLITS[..1])).reaches(RECOVERED),
        standard("N=6 rivals from 3-3, recoverers race", race()).to(Depth(13)),
        standard("N=6 rivals from 3-3, 4-2, 5-1, 6-0, writers", all_splits())
            .to(Depth(10))
            .reaches(&[FAST_COMMIT]),
        standard("N=6 rivals, votes still arriving", six(rivals()).from(open)).to(Depth(11)),
        full("N=6 rivals from 3-3, recoverers race, deeper", race()).to(Seconds(120)).reaches(RECOVERED),
        full("N=6 rivals from splits, writers, deeper", all_splits()).to(Seconds(120)).reaches(USUAL),
        full("N=6 rivals, votes still arriving, deeper", six(rivals()).coordinated().from(open))
            .to(Seconds(120))
            .reaches(&[RECOVERED_COMMIT]),
        full("N=6 chain", six(chain()).coordinated().last_never_rejected())
            .to(Seconds(60))
            .reaches(&[FAST_COMMIT]),
        full("N=6 single-master, T2 after T1 is aborted", single_master(6, handed_over()).coordinated())
            .to(Seconds(60))
            .reaches(&[FAST_COMMIT]),
        full(
            "N=6 T1{x,y} T2{x} T3{y} from a split",
            six(across).coordinated().from(&["ARR ARR ARR RAA RAA RAA"]),
        )
        .to(Seconds(60)),
    ]
}

fn checks() -> Vec<Case> {
    let pair = || three(checker_and_writer());
    let one_coordinated = vec![txn().check(X).write(Y).coordinated(), txn().write(X)];
    let readers = vec![txn().check(X).write(Y), txn().check(X).write(Z)];
    let on_base = || vec![txn().write(X), txn().check_on(X, Base::Of(0)).write(Y)];
    let cycle = vec![txn().check(X).write(Y), txn().check(Y).write(Z), txn().check(Z).write(X)];
    let path = vec![txn().check(X).write(Y), txn().write(X), txn().check(Y).write(Z)];
    let two_and_writer = vec![txn().check(X).write(Y), txn().check(X).write(Z), txn().write(X)];
    let from_four = six(checker_and_writer()).coordinated().from(&["A- A- A- A- -- --"]);
    let from_splits = six(checker_and_writer()).coordinated().from(&SPLITS[..2]);
    vec![
        quick("K3 checker and writer both commit (legal), N=3", pair().coordinated())
            .to(Depth(14))
            .reaches(&[BOTH_COMMIT]),
        standard("N=3 check against write, a recoverer each", pair()).reaches(&[BOTH_COMMIT]),
        standard("N=3 check against write, a writer", three(one_coordinated)).reaches(&[BOTH_COMMIT]),
        full("N=3 check against write, writers and recoverers", pair().coordinated()).reaches(&[BOTH_COMMIT]),
        full("N=3 check against write, recoverers race on T1", pair().recoverers(&[2, 1]))
            .reaches(&[BOTH_COMMIT]),
        full("N=3 check against write, recoverers race on T2", pair().recoverers(&[1, 2]))
            .reaches(&[BOTH_COMMIT]),
        full("N=4 check against write", four(checker_and_writer())).reaches(&[BOTH_COMMIT]),
        full("N=6 check against write, from four nodes", from_four)
            .to(Depth(13))
            .reaches(&[RECOVERED_COMMIT]),
        standard("N=6 check against write, from splits", from_splits).to(Depth(11)),
        full("N=3 write skew", three(write_skew()).coordinated()).reaches(USUAL),
        standard("N=3 write skew, a recoverer each", three(write_skew())).reaches(USUAL),
        standard("N=6 write skew, from 3-3", six(write_skew()).from(&SPLITS[..1])).reaches(RECOVERED),
        standard("N=3 two checkers of one key", three(readers).coordinated()).reaches(&[ALL_COMMITTED]),
        standard(
            "N=3 T2 checks what T1 wrote, never rejected",
            three(on_base()).coordinated().last_never_rejected(),
        )
        .reaches(&[ALL_COMMITTED]),
        full("N=3 the same, bases of checks not learnt", three(on_base()).coordinated())
            .despite(BasesOfChecksNotLearnt)
            .reaches(&[ALL_COMMITTED]),
        full("N=3 two checkers and a writer", three(two_and_writer)).to(Depth(13)).reaches(&[BOTH_COMMIT]),
        full("N=3 three checks in a circle", three(cycle).coordinated())
            .to(Depth(11))
            .reaches(&[FAST_COMMIT]),
        full("N=3 path of checks", three(path).coordinated()).to(Depth(12)).reaches(&[FAST_COMMIT]),
        standard("N=3 single-master, T1 checks, then T2 writes", single_master(3, checker_then_writer()))
            .reaches(&[BOTH_COMMIT]),
    ]
}

fn sealed_keys() -> Vec<Case> {
    let pair = || three(child_and_deletion());
    let from_splits = || six(child_and_deletion()).coordinated().from(SPLITS);
    let mut one_coordinated = child_and_deletion();
    one_coordinated[0].coordinator = true;
    let two_children =
        vec![txn().check(X).write(Y), txn().check(X).write(Z), txn().seal_on(X, Base::Initial)];
    vec![
        standard("N=3 child and deletion, a recoverer each", pair()).reaches(USUAL),
        standard("N=3 child and deletion, the child's writer", three(one_coordinated)).reaches(USUAL),
        full("N=3 child and deletion, writers", pair().coordinated()).reaches(USUAL),
        standard("N=6 child and deletion from 3-3", six(child_and_deletion()).from(&SPLITS[..1]))
            .reaches(RECOVERED),
        standard("N=6 child and deletion from splits, writers", from_splits()).to(Depth(10)),
        standard("N=3 a deletion that has seen the child", three(child_then_deletion()))
            .reaches(&[ALL_COMMITTED]),
        full("N=3 the same, with writers", three(child_then_deletion()).coordinated())
            .reaches(&[ALL_COMMITTED]),
        standard("N=3 child, change, deletion", three(child_change_deletion())).to(Depth(12)),
        full("N=3 child, change, deletion, deeper", three(child_change_deletion()).coordinated())
            .to(Seconds(120)),
        full("N=3 two children and deletion", three(two_children)).to(Seconds(120)).reaches(&[FAST_COMMIT]),
        full("N=4 child and deletion", four(child_and_deletion())).reaches(USUAL),
        full("N=6 child and deletion from splits, writers, deeper", from_splits()).to(Seconds(120)),
    ]
}

fn takeovers() -> Vec<Case> {
    let one = |tier, name, proposers: &[Proposer]| holds(tier, name, takeover(1, proposers)).reaches(TAKEN);
    // In single-master mode no rival can become due to commit, so that a fencer asks again is not needed there:
    // the worlds in which w1 to w7 are planted hold without it.
    let untold =
        |tier, name, proposers: &[Proposer]| one(tier, name, proposers).despite(UntoldPromisesCounted);
    let two = takeover(2, &[FIRST, READER]);
    let rivals_reader = Proposer::Recoverers(TxnSet::of([1]));
    use Tier::{Full, Standard};
    vec![
        one(Standard, "takeover, runs race for one epoch", &[FIRST, RIVAL]),
        one(Standard, "takeover, epochs 2 and 3", &[FIRST, NEXT]),
        one(Standard, "takeover, one run tries twice", &[FIRST, FIRST]),
        one(Standard, "takeover, one epoch, reader below", &[READER, FIRST, RIVAL]),
        one(Standard, "takeover, one epoch, reader between", &[FIRST, READER, RIVAL]),
        one(Standard, "takeover, one epoch, reader above", &[FIRST, RIVAL, READER]),
        one(Full, "takeover, epochs 2 and 3, reader below", &[READER, FIRST, NEXT]),
        one(Full, "takeover, epochs 2 and 3, reader between", &[FIRST, READER, NEXT]),
        one(Standard, "takeover, one fencer, reader above", &[FIRST, READER]),
        standard("takeover of two, one fencer, reader above", two.clone()).to(Depth(18)).reaches(TAKEN),
        full("takeover of two, one fencer, reader above, to the end", two).to(Seconds(120)).reaches(TAKEN),
        full("takeover of two, epochs 2 and 3", takeover(2, &[FIRST, NEXT])).to(Seconds(120)).reaches(TAKEN),
        standard("two takeovers of two, epochs 2 and 3", two_takeovers()).reaches(&[TAKEN_OVER]),
        untold(Standard, "takeover, epochs 2 and 3, untold nodes counted", &[FIRST, NEXT]),
        untold(Standard, "takeover, one run tries twice, untold nodes counted", &[FIRST, FIRST]),
        untold(Standard, "takeover, reader above, untold nodes counted", &[FIRST, READER]),
        untold(Full, "takeover, epochs 2 and 3, reader between, untold counted", &[FIRST, READER, NEXT]),
        standard(
            "N=6 a dead writer's seat is taken, a rival goes on",
            dead_writer_and_rival(&[FIRST, rivals_reader]),
        )
        .to(Depth(11)),
        full("N=6 the same, deeper", dead_writer_and_rival(&[FIRST, rivals_reader, READER])).to(Seconds(120)),
    ]
}

fn others() -> Vec<Case> {
    let unknown = |txns| three(txns).recovering_unknown();
    vec![
        standard("N=3 rivals, recovering what nobody has", unknown(rivals())).reaches(USUAL),
        full(
            "N=3 rivals, writers, recovering what nobody has",
            unknown(rivals()).coordinated().recoverers(&[1, 0]),
        )
        .reaches(USUAL),
        standard("N=3 chain, recovering what nobody has", unknown(chain()).coordinated())
            .reaches(&[ALL_COMMITTED]),
        standard("two streams, two subscribers", Subject::Streams).reaches(&[LONG_FORK, OVERTAKEN]),
        quick("a reader with leases, a writer", Subject::Reads).reaches(&[TOLD, LAPSED]),
        quick("N=6 a schema change, a writer", Subject::Barrier)
            .reaches(&[UNACKNOWLEDGED_SEEN, WRITER_ABORTED]),
    ]
}
