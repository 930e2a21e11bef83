//! Tests checkpoints under random faults. Each checkpoint must contain what was decided up to its version
//! vector, and another simulation must be able to bootstrap from it. `CUTS=N` sets the number of runs.

use node_core::injected_bugs::InjectedBug;
use node_core::quorum::ClusterMode;
use node_sim::{SimBug, SimConfig, Simulation, VolumeCheckpoint};

fn run_count() -> u64 {
    std::env::var("CUTS").ok().and_then(|text| text.parse().ok()).unwrap_or(150)
}

/// Runs the simulation for this seed with checkpoint requests, and returns the last checkpoint.
fn take_checkpoint(number: u64) -> Option<VolumeCheckpoint> {
    Simulation::new(number, SimConfig { checkpoints: true, ..SimConfig::random(number) })
        .run_with_checkpoint()
        .1
}

#[test]
fn volume_bootstrapped_from_checkpoint_has_acknowledged_writes() {
    let (mut begun, mut written) = (0, 0);
    for number in 0..run_count() {
        let Some(cut) = take_checkpoint(number) else { continue };
        // The new cluster has a random size and mode, and faults are injected from the start.
        let setup = SimConfig { checkpoints: true, ..SimConfig::random(number ^ 0xc10e) };
        println!("world {number}: {setup:?}");
        let (report, next) = Simulation::from_checkpoint(number, setup, cut).run_with_checkpoint();
        (begun, written) = (begun + 1, written + report.written);
        // A clone of a clone.
        if let Some(next) = next.filter(|_| number % 4 == 0) {
            Simulation::from_checkpoint(number, SimConfig::random(number), next).run();
        }
    }
    println!("{begun} worlds begun from cuts, {written} transactions in them");
    assert!(begun * 2 > run_count(), "most runs produce a checkpoint");
}

#[test]
fn binary_log_is_replayed_on_the_rows_of_a_checkpoint() {
    assert_log_is_replayed(false);
}

#[test]
fn binary_log_is_opened_and_replayed_on_a_checkpoint_that_has_tables() {
    assert_log_is_replayed(true);
}

fn assert_log_is_replayed(schema_changes: bool) {
    let replay = |seed: u64, injected_bug| {
        let setup = SimConfig {
            binary_log: true,
            duration_ms: 1_000,
            ..SimConfig::fault_free(3, 3, ClusterMode::MultiMaster)
        };
        let source = Simulation::new(seed, SimConfig { checkpoints: true, schema_changes, ..setup });
        let Some(checkpoint) = source.run_with_checkpoint().1 else { return Ok(()) };
        let clone =
            || _ = Simulation::from_checkpoint(seed, SimConfig { injected_bug, ..setup }, checkpoint).run();
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(clone))
            .map_err(|panic| panic.downcast_ref::<String>().cloned().unwrap_or_default())
    };
    let bug = SimBug::Core(InjectedBug::LogIgnoresTransientKeys);
    let (found, error) = (0..100)
        .find_map(|seed| Some((seed, replay(seed, bug).err()?)))
        .expect("the injected bug is detected");
    println!("{bug:?} is found by seed {found}: {error}");
    assert!(error.contains("duplicate"), "{error}");
    assert_eq!(replay(found, SimBug::None), Ok(()));
}

#[test]
fn premature_checkpoint_is_detected() {
    let plant = SimBug::Core(InjectedBug::CheckpointSkipsReadIndex);
    let lacks = |number| {
        let setup = SimConfig { injected_bug: plant, checkpoints: true, ..SimConfig::random(number) };
        std::panic::catch_unwind(|| drop(Simulation::new(number, setup).run_with_checkpoint())).is_err()
    };
    let found = (0..200).find(|number| lacks(*number));
    println!("found by world {found:?}");
    assert!(found.is_some());
}

#[test]
fn disk_without_base_backup_prevents_volume_from_forming() {
    let cut = (0..50).find_map(take_checkpoint).expect("the run produces a checkpoint");
    let setup = SimConfig::fault_free(3, 1, ClusterMode::SingleMaster);
    let mut world = Simulation::from_checkpoint(1, setup, cut);
    world.replace_disk(2);
    assert_eq!(world.wait_for_writer(None, 5_000), None, "it would be a member without any row");
}
