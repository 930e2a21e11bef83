//! Proves that the simulation can fail: each injected bug must be detected within fewer seeds than CI runs.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use node_core::injected_bugs::InjectedBug;
use node_sim::{SimBug, SimConfig, Simulation};

/// Number of seeds within which an injected bug must be detected. CI runs 2000 seeds without one.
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
        ) => setup.binary_log = !setup.mixed_versions,
        _ => {}
    }
    setup
}

/// Returns the first seed found to fail with the bug, and its panic message.
fn find_failing_seed(bug: SimBug) -> Option<(u64, String)> {
    let next = AtomicU64::new(0);
    let found: Mutex<Option<(u64, String)>> = Mutex::new(None);
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= SEEDS_MAX {
                return;
            }
            let setup = config_exposing(bug, SimConfig::random(seed));
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| Simulation::new(seed, setup).run())) {
                next.store(SEEDS_MAX, Ordering::Relaxed);
                let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
                found.get_or_insert((seed, message(&*panic)));
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        scope.spawn(work);
    });
    found.into_inner().unwrap_or_else(PoisonError::into_inner)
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

#[test]
fn every_injected_bug_is_detected() {
    let mut survived = Vec::new();
    for bug in INJECTED_BUGS {
        match find_failing_seed(bug) {
            Some((seed, how)) => println!("{bug:?} is found by seed {seed}: {how}"),
            None => survived.push(bug),
        }
    }
    assert!(survived.is_empty(), "{survived:?} survived {SEEDS_MAX} seeds");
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
