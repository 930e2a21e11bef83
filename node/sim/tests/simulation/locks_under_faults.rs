//! Locks must keep protecting during an outage, and a faulty instance must not stall the others.

use std::panic::catch_unwind;

use node_core::injected_bugs::{InjectedBug, inject};
use node_core::quorum::ClusterMode;
use node_sim::{ProcessId, SimConfig, Simulation};

const NODES: usize = 6;
const STALL_MAX_MS: u64 = 4_000;

fn seeds(default: u64) -> impl Iterator<Item = u64> {
    let count =
        std::env::var("LOCK_SEEDS").map_or(default, |count| count.parse().expect("a number of seeds"));
    (0..count).inspect(|seed| println!("seed {seed}"))
}

/// Returns a busy cluster and one of its writers. The seed selects the mode and the lock setting.
fn start(seed: u64) -> (Simulation, usize) {
    let mode = if seed.is_multiple_of(3) { ClusterMode::SingleMaster } else { ClusterMode::MultiMaster };
    let setup = SimConfig {
        counters: true,
        schema_changes: true,
        cluster_row_locks: seed % 3 == 1,
        ..SimConfig::fault_free(NODES, 3, mode)
    };
    let mut world = Simulation::new(seed, setup);
    let writer = world.wait_for_writer(None, 5_000).expect("a writer is elected");
    world.run_for(1_000);
    (world, writer)
}

fn lose_the_write_quorum(seed: u64) {
    let (mut world, _) = start(seed);
    if seed.is_multiple_of(3) {
        (0..NODES / 2).for_each(|node| world.pause_node(node, 4_600));
        world.run_for(6_000);
    } else {
        (0..NODES).for_each(|node| world.crash_node(node, false));
        world.run_for(2_500);
    }
    assert!(world.finish().increments > 0);
}

fn fail_one_instance(seed: u64) {
    let (mut world, index) = start(seed);
    let instance = ProcessId::Instance(index);
    match seed % 5 {
        0 => world.kill_instance(index, 6_000),
        1 => world.pause_instance(index, 6_000),
        2 => world.block_incoming(instance),
        3 => world.block_outgoing(instance),
        _ => (0..NODES / 2).for_each(|node| world.partition(ProcessId::Node(node), instance)),
    }
    let stall = world.longest_stall(index, 5_000);
    println!("the longest stall took {stall} ms");
    assert!(stall <= STALL_MAX_MS);
    world.finish();
}

#[test]
fn locks_protect_during_an_outage() {
    seeds(12).for_each(lose_the_write_quorum);
}

#[test]
fn healthy_writers_continue_after_any_fault_of_an_instance() {
    seeds(30).for_each(fail_one_instance);
}

#[test]
fn injected_bugs_are_detected() {
    for (bug, scenario) in [
        (InjectedBug::UndecidedCommitUnlocked, lose_the_write_quorum as fn(u64)),
        (InjectedBug::UndecidedPrepareForgotten, lose_the_write_quorum),
        (InjectedBug::AliveWithoutQuorum, fail_one_instance),
    ] {
        let fails = |seed: &u64| {
            let _bug = inject(bug);
            catch_unwind(|| scenario(*seed)).is_err()
        };
        let seed = (0..200).find(fails).unwrap_or_else(|| panic!("{bug:?} survived"));
        println!("{bug:?} is found by seed {seed}");
        // The same run must pass without the bug.
        scenario(seed);
    }
}

#[test]
fn a_seed_determines_the_whole_run() {
    for seed in seeds(20) {
        let run = || {
            Simulation::new(
                seed,
                SimConfig { counters: true, mixed_versions: false, ..SimConfig::random(seed) },
            )
            .run()
        };
        assert_eq!(run(), run());
    }
}
