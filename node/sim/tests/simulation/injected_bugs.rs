//! Proves that the simulation can fail: its checks must detect each injected bug without the help of assertions.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use node_core::injected_bugs::{InjectedBug, take_violation};
use node_core::invariants::VIOLATION_PREFIX;
use node_sim::{SimBug, SimConfig, Simulation};

/// Number of seeds within which an injected bug must be detected. Every CI run has only 500 seeds without one, and a
/// part of `.ci/long_checks.toml` has more.
const SEEDS_MAX: u64 = 1_000;

fn message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}

/// Raises the rates of the faults that expose the bug, which are otherwise rare.
fn config_exposing(bug: SimBug, mut setup: SimConfig) -> SimConfig {
    setup.injected_bug = bug;
    let faults = &mut setup.faults;
    match bug {
        SimBug::Core(InjectedBug::RepliesBeforeWrite | InjectedBug::SegmentDroppedEarly) => {
            (faults.blackout, faults.node_crash, faults.slow_disk) = (15, 40, 100);
        }
        SimBug::Core(InjectedBug::PayloadResentFromStart) => {
            (faults.partition, faults.message_loss) = (80, 0)
        }
        SimBug::Core(InjectedBug::BaseNotLearnt) => {
            (faults.message_loss, faults.node_crash, faults.instance_crash) = (15, 40, 25);
        }
        SimBug::PromiseLostWithDisk => (faults.lost_disk, faults.instance_crash) = (20, 25),
        SimBug::Core(InjectedBug::BarrierTrustsLease | InjectedBug::DeadRangePurgedEarly) => {
            setup.schema_changes = true;
        }
        SimBug::Core(
            InjectedBug::LogIgnoresDependencies
            | InjectedBug::LogSkipsSlowCommit
            | InjectedBug::LogHeadNotCompared
            | InjectedBug::LogIgnoresTransientKeys,
        ) => setup.binary_log = true,
        _ => {}
    }
    setup
}

/// The lowest seeds that expose a bug, each with its message.
#[derive(Debug, Default)]
struct Detection {
    /// A failure of the oracle, the final checks or the consistency checker.
    by_checks: Option<(u64, String)>,
    /// An assertion of `node-core` that failed before that. With an injected bug, it does not stop the run.
    by_assertion: Option<(u64, String)>,
}

/// Runs seeds in ascending order until the simulation's checks detect the bug.
fn detect(bug: SimBug) -> Detection {
    let next = AtomicU64::new(0);
    let (failures, violations) = (Mutex::new(BTreeMap::new()), Mutex::new(BTreeMap::new()));
    let record = |messages: &Mutex<BTreeMap<u64, String>>, seed, message| {
        messages.lock().expect("the mutex is not poisoned").insert(seed, message);
    };
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= SEEDS_MAX {
                return;
            }
            let setup = config_exposing(bug, SimConfig::random(seed));
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| Simulation::new(seed, setup).run())) {
                next.store(SEEDS_MAX, Ordering::Relaxed);
                record(&failures, seed, message(&*panic));
            }
            if let Some(violation) = take_violation() {
                record(&violations, seed, violation);
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        scope.spawn(work);
    });
    // Every seed below a failing one has finished, so the result does not depend on the threads' speed.
    let [by_checks, by_assertion] = [failures, violations]
        .map(|messages| messages.into_inner().expect("the mutex is not poisoned").pop_first());
    let is_first = |(seed, _): &(u64, String)| by_checks.as_ref().is_none_or(|(failed, _)| seed <= failed);
    Detection { by_assertion: by_assertion.filter(is_first), by_checks }
}

/// The bugs that random runs must detect. Heartbeats behind bulk data and the forgotten lease have their own
/// scenarios.
const INJECTED_BUGS: [SimBug; 31] = [
    SimBug::Core(InjectedBug::RepliesBeforeWrite),
    SimBug::Core(InjectedBug::SegmentDroppedEarly),
    SimBug::Core(InjectedBug::VersionForgotten),
    SimBug::Core(InjectedBug::SkipMustCommit),
    SimBug::Core(InjectedBug::BaseNotLearnt),
    SimBug::Core(InjectedBug::DecisionForgotten),
    SimBug::Core(InjectedBug::ReadQuorumTooSmall),
    SimBug::Core(InjectedBug::PayloadResentFromStart),
    SimBug::Core(InjectedBug::ReadersForgotten),
    SimBug::Core(InjectedBug::SealIgnored),
    SimBug::Core(InjectedBug::ParentRemovalIgnored),
    SimBug::Core(InjectedBug::HeightsRestart),
    SimBug::Core(InjectedBug::FloorComparedByHeight),
    SimBug::Core(InjectedBug::TombstonePurgedEarly),
    SimBug::Core(InjectedBug::DeadRangePurgedEarly),
    SimBug::PromiseLostWithDisk,
    SimBug::Core(InjectedBug::BarrierTrustsLease),
    SimBug::Core(InjectedBug::RangeIgnoresCommits),
    SimBug::Core(InjectedBug::RangeIgnoresIntents),
    SimBug::Core(InjectedBug::ReaderTrustsLease),
    SimBug::Core(InjectedBug::DirectCommitSkipsGap),
    SimBug::Core(InjectedBug::DirectCommitIgnoresDependencies),
    SimBug::Core(InjectedBug::ReceivedReportedAsApplied),
    SimBug::Core(InjectedBug::RelayDropsLeaseHolders),
    SimBug::Core(InjectedBug::RelayCommitsOnMinority),
    SimBug::Core(InjectedBug::RelayReportsUnappliedCommit),
    SimBug::Core(InjectedBug::SummaryIgnored),
    SimBug::Core(InjectedBug::LogIgnoresDependencies),
    SimBug::Core(InjectedBug::LogSkipsSlowCommit),
    SimBug::Core(InjectedBug::LogHeadNotCompared),
    SimBug::Core(InjectedBug::LogIgnoresTransientKeys),
];

/// The bugs that an assertion of `node-core` must stop before the simulation's checks do.
const STOPPED_BY_ASSERTIONS: [InjectedBug; 13] = [
    InjectedBug::RepliesBeforeWrite,
    InjectedBug::SegmentDroppedEarly,
    InjectedBug::SkipMustCommit,
    InjectedBug::BaseNotLearnt,
    InjectedBug::DecisionForgotten,
    InjectedBug::ReadQuorumTooSmall,
    InjectedBug::ReadersForgotten,
    InjectedBug::FloorComparedByHeight,
    InjectedBug::DirectCommitSkipsGap,
    InjectedBug::DirectCommitIgnoresDependencies,
    InjectedBug::ReceivedReportedAsApplied,
    InjectedBug::RelayCommitsOnMinority,
    InjectedBug::RelayReportsUnappliedCommit,
];

#[test]
fn every_injected_bug_is_detected() {
    let (mut survived, mut stopped) = (Vec::new(), Vec::new());
    for bug in INJECTED_BUGS {
        let Detection { by_checks, by_assertion } = detect(bug);
        if let Some((seed, invariant)) = by_assertion {
            println!("{bug:?} is stopped by an assertion in seed {seed}: {invariant}");
            stopped.push(bug);
        }
        // Assertions still panic during a bug of the simulation itself, which says nothing about the checks.
        match by_checks.filter(|(_, how)| !how.starts_with(VIOLATION_PREFIX)) {
            Some((seed, how)) => println!("{bug:?} is found by seed {seed}: {how}"),
            None => survived.push(bug),
        }
    }
    println!("assertions stop {} of {} bugs before the checks do", stopped.len(), INJECTED_BUGS.len());
    assert!(survived.is_empty(), "{survived:?} survived {SEEDS_MAX} seeds");
    let mut missed = STOPPED_BY_ASSERTIONS.to_vec();
    missed.retain(|bug| !stopped.contains(&SimBug::Core(*bug)));
    assert!(missed.is_empty(), "no assertion stopped {missed:?}");
}

/// Verifies that the failures come from the injected bugs and not from the raised fault rates.
#[test]
fn same_faults_pass_without_injected_bugs() {
    for (bug, seed) in INJECTED_BUGS.into_iter().flat_map(|bug| (0..20).map(move |seed| (bug, seed))) {
        let (usual, prone) = (SimConfig::random(seed), config_exposing(bug, SimConfig::random(seed)));
        if (prone.faults, prone.schema_changes, prone.binary_log)
            != (usual.faults, usual.schema_changes, usual.binary_log)
        {
            println!("faults for {bug:?}, seed {seed}");
            Simulation::new(seed, SimConfig { injected_bug: SimBug::None, ..prone }).run();
        } // The other configurations are covered by `tests/random.rs`.
    }
}
