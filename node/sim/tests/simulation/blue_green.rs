//! Runs the steps of a blue/green switchover under random faults, and proves that the checks detect faulty steps.
//!
//! The functions of [`node_api::blue_green`] are the production code. The servers and the controller's I/O are only a
//! model, so this does not show that a real server fences its writes or replicates correctly.

mod cluster;
mod world;

use node_api::blue_green::{DeploymentObservation, DeploymentRecord, Phase, Side, Step, next_step};
use node_api::replication::{ApplierTask, ReplicationState, ReplicationStatus};

use self::cluster::{Applier, DEPLOYMENT_ID, ModelCluster};
use self::world::{Outcome, Protocol, Violation, run};

const SEEDS: u64 = 1_000;
const PRODUCTION: Protocol =
    Protocol { next_step, may_precede: DeploymentRecord::may_precede, reads_log_first: false };

fn run_all(has_faults: bool) -> Vec<Outcome> {
    let run =
        |seed| run(seed, PRODUCTION, has_faults).unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
    (0..SEEDS).map(run).collect()
}

#[test]
fn switchover_without_faults_completes_or_is_rolled_back() {
    let outcomes = run_all(false);
    assert!(outcomes.iter().all(|it| it.is_completed || it.is_removed));
    assert!(outcomes.iter().any(|it| it.is_completed && it.attempts > 1), "a short timeout rolls back");
}

#[test]
fn switchover_under_faults_keeps_one_writable_side_and_every_write() {
    let outcomes = run_all(true);
    let count = |is_counted: fn(&Outcome) -> bool| outcomes.iter().filter(|it| is_counted(it)).count();
    let counts = [
        ("completed during the faults", count(|it| it.was_promoted_under_faults)),
        ("completed after a rollback", count(|it| it.is_completed && it.attempts > 1)),
        ("lifted a fence", count(|it| it.lifted_fences > 0)),
        ("refused a stale record", count(|it| it.stale_records > 0)),
        ("removed before a switchover completed", count(|it| it.is_removed && !it.is_completed)),
    ];
    println!("of {SEEDS} runs: {counts:?}");
    assert!(counts.iter().all(|(_, runs)| *runs >= 20), "{counts:?}");
}

/// Returns blue's next record, after both sides have been in a phase for a minute. Green reports no lag.
fn next_record(
    phase: Phase,
    missing_writes: u64,
    change: fn(&mut ReplicationStatus),
) -> Option<DeploymentRecord> {
    let [mut blue, mut green] = ModelCluster::pair();
    blue.writes = 20;
    let applied = blue.writes - missing_writes;
    green.applier = Some(Applier { state: ReplicationState::Running, applied, ..Applier::default() });
    let [blue, mut green] = [(blue, Side::Blue), (green, Side::Green)].map(|(cluster, side)| {
        let mut observed = cluster.observe();
        let changed_ms = observed.now_ms - 60_000;
        observed.deployment =
            observed.deployment.map(|it| DeploymentRecord { side, phase, changed_ms, ..it });
        observed
    });
    green.replication.iter_mut().for_each(change);
    let (id, blue, green) = (DEPLOYMENT_ID.to_owned(), Some(blue), Some(green));
    match next_step(&DeploymentObservation { id, blue, green, ..DeploymentObservation::default() }) {
        Step::Store(record) => Some(*record),
        _ => None,
    }
}

#[test]
fn blue_is_fenced_only_while_green_can_catch_up() {
    let migrate =
        |green: &mut ReplicationStatus| green.task = Some(ApplierTask::Statement("ALTER TABLE t".into()));
    let block = |green: &mut ReplicationStatus| {
        (green.task, green.blocked_by) = (Some(ApplierTask::Rows("app.t".into())), vec![9]);
    };
    assert_eq!(next_record(Phase::Initiated, 0, |_| {}).map(|it| it.phase), Some(Phase::Fenced));
    assert_eq!(next_record(Phase::Initiated, 1, |_| {}), None);
    assert_eq!(next_record(Phase::Initiated, 0, migrate), None);
    assert_eq!(next_record(Phase::Initiated, 0, block), None);
    assert_eq!(next_record(Phase::Fenced, 1, migrate), None);
    let failure = next_record(Phase::Fenced, 1, block).and_then(|it| it.failure);
    let expected = "green is applying changes to app.t, and waiting for a lock of connection 9";
    assert_eq!(failure.as_deref(), Some(expected));
}

fn decide_without_the_whole_log(observed: &DeploymentObservation) -> Step {
    let mut observed = observed.clone();
    observed.blue.iter_mut().for_each(|blue| blue.log_end = Some(Default::default()));
    next_step(&observed)
}

fn promote_before_the_decision(observed: &DeploymentObservation) -> Step {
    match (next_step(observed), observed.side(Side::Green)) {
        (Step::Store(next), Some((_, green))) if (next.side, next.phase) == (Side::Blue, Phase::Decided) => {
            Step::Store(Box::new(DeploymentRecord { phase: Phase::Decided, ..green.clone() }))
        }
        (step, _) => step,
    }
}

fn promote_before_the_names_move(observed: &DeploymentObservation) -> Step {
    next_step(&DeploymentObservation { has_moved_endpoints: true, ..observed.clone() })
}

/// A removal can reach blue after its rollback, but before green has followed.
fn wait_for_a_removed_blue(observed: &DeploymentObservation) -> Step {
    match observed.blue.as_ref().is_some_and(|blue| blue.deployment.is_none()) {
        true => Step::Wait,
        false => next_step(observed),
    }
}

fn ignore_the_revision(stored: &DeploymentRecord, next: &DeploymentRecord) -> bool {
    stored.may_precede(&DeploymentRecord { revision: stored.revision, ..next.clone() })
}

#[test]
fn every_faulty_step_is_detected() {
    let with_steps = |next_step| Protocol { next_step, ..PRODUCTION };
    for (name, protocol, expected) in [
        ("early decision", with_steps(decide_without_the_whole_log), Violation::LostWrite),
        ("early promotion", with_steps(promote_before_the_decision), Violation::TwoWritableSides),
        ("names not moved", with_steps(promote_before_the_names_move), Violation::WrongNames),
        ("abandoned green", with_steps(wait_for_a_removed_blue), Violation::NoProgress),
        (
            "no revision",
            Protocol { may_precede: ignore_the_revision, ..PRODUCTION },
            Violation::FalseRollback,
        ),
        ("log read first", Protocol { reads_log_first: true, ..PRODUCTION }, Violation::LostWrite),
    ] {
        let seed = (0..SEEDS).find(|seed| run(*seed, protocol, true).err() == Some(expected));
        println!("{name}: {expected:?} with seed {seed:?}");
        assert!(seed.is_some(), "{name} survived {SEEDS} seeds");
    }
}
