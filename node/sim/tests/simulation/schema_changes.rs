//! Concurrent schema changes, beside writes and a frozen instance, lose no row.

use std::panic::catch_unwind;

use node_core::injected_bugs::{InjectedBug, inject};
use node_core::quorum::ClusterMode;
use node_sim::{SimConfig, SimReport, Simulation};

/// Long enough for the other instances to conclude that one has failed.
const FREEZE_MS: u64 = 3_000;

fn start(seed: u64, instances: usize, mode: ClusterMode) -> Simulation {
    let setup = SimConfig { schema_changes: true, ..SimConfig::fault_free(3, instances, mode) };
    let mut world = Simulation::new(seed, setup);
    world.wait_for_writer(None, 5_000).expect("a writer is elected");
    world
}

fn change_on_one_instance(seed: u64) -> SimReport {
    let mode = if seed.is_multiple_of(2) { ClusterMode::SingleMaster } else { ClusterMode::MultiMaster };
    let mut world = start(seed, 1, mode);
    world.run_for(5_000);
    world.finish()
}

fn freeze_instances(seed: u64) -> SimReport {
    let mut world = start(seed, 2, ClusterMode::MultiMaster);
    for instance in [0, 1] {
        world.run_for(1_000);
        world.pause_instance(instance, FREEZE_MS);
        world.run_for(FREEZE_MS);
    }
    world.run_for(1_000);
    world.finish()
}

#[test]
fn running_change_is_never_rolled_back_without_a_fault() {
    for report in (0..4).map(change_on_one_instance) {
        assert!(report.schema_changes >= 10, "{report:?}");
        assert_eq!(report.schema_rollbacks, 0);
    }
}

#[test]
fn change_that_was_rolled_back_during_a_freeze_is_not_published() {
    let rollbacks: u64 = (0..4).map(|seed| freeze_instances(seed).schema_rollbacks).sum();
    assert!(rollbacks > 0, "no freeze has interrupted a change");
}

#[test]
fn injected_bugs_are_detected() {
    for (bug, scenario) in [
        (InjectedBug::LiveChangeTakenForOrphan, change_on_one_instance as fn(u64) -> SimReport),
        (InjectedBug::ChangeKnownByInstance, freeze_instances),
    ] {
        let fails = |seed: &u64| {
            let _bug = inject(bug);
            let Err(panic) = catch_unwind(|| scenario(*seed)) else { return false };
            // The bugs also leave garbage behind, which is less serious.
            panic.downcast_ref::<String>().is_some_and(|message| message.contains("has lost rows"))
        };
        let seed = (0..200).find(fails).unwrap_or_else(|| panic!("{bug:?} survived"));
        println!("{bug:?} is found by seed {seed}");
        // The same run must pass without the bug.
        scenario(seed);
    }
}
