//! Scripted fault scenarios, each run with several seeds. They are regression tests and commonly asked
//! failure cases.

use node_core::injected_bugs::{self, InjectedBug};
use node_core::quorum::ClusterMode;
use node_core::wire::{WIRE_OLDEST, WIRE_VERSION};
use node_sim::{FaultRates, ProcessId, SimBug, SimConfig, Simulation};

const SEEDS: u64 = 10;

fn world(seed: u64, nodes: usize, instances: usize, mode: ClusterMode) -> Simulation {
    Simulation::new(seed, SimConfig::fault_free(nodes, instances, mode))
}

/// Starts two instances and runs until one of them is writing.
fn with_writer(seed: u64, nodes: usize) -> (Simulation, usize) {
    let mut world = world(seed, nodes, 2, ClusterMode::SingleMaster);
    let writer = world.wait_for_writer(None, 5_000).expect("an instance becomes the writer");
    world.run_for(500);
    (world, writer)
}

/// Asserts that the other instance becomes the writer, runs for `milliseconds`, and then heals and checks the
/// cluster.
fn assert_takeover(mut world: Simulation, writer: usize, milliseconds: u64) {
    assert!(world.wait_for_writer(Some(writer), 6_000).is_some(), "a replica takes over");
    world.run_for(milliseconds);
    world.finish();
}

/// Cuts the power of all three storage nodes and restarts them.
fn lose_power(world: &mut Simulation) {
    (0..3).for_each(|node| world.crash_node(node, true));
    (0..3).for_each(|node| world.start_node(node));
}

#[test]
fn fault_free_run_passes() {
    for seed in 0..SEEDS {
        for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
            let mut world = world(seed, if seed % 2 == 0 { 3 } else { 6 }, 2, mode);
            world.run_for(2_000);
            assert!(world.counts().committed > 0);
            world.finish();
        }
    }
}

fn replace_storage_nodes(world: &mut Simulation, nodes: usize, version: u8) {
    for node in 0..nodes {
        world.crash_node(node, false);
        world.set_wire_version(ProcessId::Node(node), version);
        world.run_for(100);
        world.start_node(node);
        assert!(world.wait_for_commits(5_000), "with {} storage nodes replaced", node + 1);
    }
}

/// Upgrades the storage nodes and then the instances, one at a time. Every second run downgrades the storage
/// nodes again before the last instance is upgraded.
#[test]
fn rolling_upgrade_to_next_wire_version() {
    for seed in 0..SEEDS {
        for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
            println!("seed {seed}, {mode:?}");
            let (nodes, instances) = (if seed % 2 == 0 { 3 } else { 6 }, 3);
            let mut world = Simulation::with_wire_version(
                seed,
                SimConfig::fault_free(nodes, instances, mode),
                WIRE_OLDEST,
            );

            assert!(world.wait_for_commits(5_000), "it begins");
            replace_storage_nodes(&mut world, nodes, WIRE_VERSION);
            let goes_back = seed % 4 >= 2;
            for instance in 0..instances - usize::from(goes_back) {
                world.kill_instance(instance, 100);
                world.set_wire_version(ProcessId::Instance(instance), WIRE_VERSION);
                assert!(world.wait_for_commits(10_000), "with {} instances replaced", instance + 1);
            }
            if goes_back {
                replace_storage_nodes(&mut world, nodes, WIRE_OLDEST);
            }
            world.run_for(1_000);
            assert!(world.is_purging());
            world.finish();
        }
    }
}

/// Two nodes miss more than their peers retain. The third then misses commits that they accept but cannot apply.
#[test]
fn commits_are_fetched_from_nodes_that_cannot_apply_them() {
    for seed in 0..SEEDS {
        for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
            println!("seed {seed}, {mode:?}");
            let mut world = Simulation::new(seed, SimConfig::fault_free(3, 2, mode));
            world.retain_history(5);
            assert!(world.wait_for_commits(5_000), "it begins");
            for node in 0..3 {
                world.crash_node(node, false);
                world.run_for(600);
                world.start_node(node);
                world.run_for(200);
            }
            world.retain_history(usize::MAX);
            world.finish();
        }
    }
}

#[test]
fn isolate_writer_sends_only() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 3);
        world.block_outgoing(ProcessId::Instance(writer));
        assert_takeover(world, writer, 1_000);
    }
}

#[test]
fn isolate_writer_receives_only() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 3);
        world.block_incoming(ProcessId::Instance(writer));
        assert!(world.wait_for_competing_writer(writer, 4_000), "a replica campaigns");
        world.run_for(2_000);
        world.finish();
    }
}

/// The writer reaches three of six nodes, while four nodes grant the writer slot to a replica, which commits.
/// The old writer's lease must prevent stale reads.
#[test]
fn writer_partitioned_from_half_of_six_storage_nodes() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 6);
        for node in 3..6 {
            world.partition(ProcessId::Instance(writer), ProcessId::Node(node));
            world.partition(ProcessId::Node(node), ProcessId::Instance(writer));
        }
        assert!(
            !world.wait_for_competing_writer(writer, 2_000),
            "three nodes renew the lease, so the writer keeps its role until it steps down"
        );
        if seed % 2 == 0 {
            world.partition(ProcessId::Instance(writer), ProcessId::Node(2));
            world.partition(ProcessId::Node(2), ProcessId::Instance(writer));
        }
        assert!(world.wait_for_competing_writer(writer, 10_000), "a replica campaigns");
        world.block_incoming(ProcessId::Instance(writer));
        world.run_for(3_000);
        world.finish();
    }
}

/// A commit that is based on a row read ahead of the feed must wait for its dependencies.
#[test]
fn delayed_messages_preserve_causal_order() {
    for seed in 0..SEEDS {
        let faults = FaultRates { message_delay: 30, partition: 40, ..FaultRates::default() };
        let calm = SimConfig::fault_free(6, 3, ClusterMode::MultiMaster);
        Simulation::new(seed, SimConfig { faults, duration_ms: 2_000, ..calm }).run();
    }
}

/// All nodes lose an abort that the writer has also forgotten, so decisions must be resent.
#[test]
fn all_storage_nodes_lose_their_latest_decisions() {
    for seed in 0..SEEDS {
        let faults = FaultRates { message_loss: 5, blackout: 20, ..FaultRates::default() };
        let calm = SimConfig::fault_free(3, 2, ClusterMode::MultiMaster);
        Simulation::new(seed, SimConfig { faults, duration_ms: 3_000, ..calm }).run();
    }
}

#[test]
fn pause_the_writer_until_it_is_replaced() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 6);
        world.pause_instance(writer, 4_000);
        assert_takeover(world, writer, 3_000);
    }
}

#[test]
fn kill_the_writer_while_a_node_has_a_full_disk() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 3);
        world.fill_disk(seed as usize % 3);
        world.run_for(300);
        world.kill_instance(writer, 500);
        assert_takeover(world, writer, 1_000);
    }
}

#[test]
fn all_storage_nodes_lose_power_repeatedly() {
    for seed in 0..SEEDS {
        let mut world = world(seed, 3, 2, ClusterMode::MultiMaster);
        for _ in 0..4 {
            world.run_for(700);
            lose_power(&mut world);
        }
        world.finish();
    }
}

#[test]
fn two_of_six_disks_are_lost_under_load() {
    for seed in 0..SEEDS {
        let mut world = world(seed, 6, 3, ClusterMode::MultiMaster);
        world.run_for(1_000);
        world.replace_disk(1);
        world.run_for(1_000);
        world.replace_disk(4);
        world.run_for(1_000);
        world.finish();
    }
}

/// The storage nodes crash during an instance's handshake, and the instance reads their greetings later. It
/// must then see the disconnects; otherwise it would wait forever for responses.
#[test]
fn storage_nodes_die_while_an_instance_connects() {
    for seed in 0..SEEDS {
        for after in 1..6 {
            let mut world = world(seed, 3, 2, ClusterMode::MultiMaster);
            world.run_for(500);
            world.kill_instance(1, 100);
            world.run_for(100 + after);
            world.pause_instance(1, 1_000);
            world.run_for(10);
            lose_power(&mut world);
            world.run_for(100);
            world.finish();
        }
    }
}

/// One proposal reaches no storage node, a later one reaches one node, and the writer crashes. The chosen
/// epoch closure must abort the unknown transaction; otherwise the stream would block all writes forever.
#[test]
fn writer_crashes_with_proposal_that_reached_no_node() {
    for (seed, lost) in (20..20 + SEEDS).chain([31]).flat_map(|seed| [5, 10, 15, 20].map(|lost| (seed, lost)))
    {
        let (mut world, writer) = with_writer(seed, 3);
        for node in 0..3 {
            world.drop_messages(
                ProcessId::Instance(writer),
                ProcessId::Node(node),
                if node == 0 { lost } else { 50 },
            );
        }
        world.run_for(45);
        world.kill_instance(writer, 500);
        assert_takeover(world, writer, 1_000);
    }
}

/// The storage nodes lose their connections to the writer without it noticing. They must honour its lease;
/// otherwise a replica would take over while the old writer still serves reads.
#[test]
fn lease_is_honoured_after_writer_disconnects() {
    for seed in 0..SEEDS {
        for nodes in [3, 6] {
            disconnect_writer(seed, nodes);
        }
    }
}

fn disconnect_writer(seed: u64, nodes: usize) {
    let (mut world, writer) = with_writer(seed, nodes);
    world.block_incoming(ProcessId::Instance(writer));
    world.disconnect_at_storage_nodes(writer);
    assert_takeover(world, writer, 1_000);
}

/// Storage nodes that ignore the lease of a disconnected writer must be detected.
#[test]
fn forgotten_lease_is_detected() {
    let _mistake = injected_bugs::inject(InjectedBug::LeaseForgotten);
    // About one seed in eight exposes the bug.
    let found = (0..10 * SEEDS).any(|seed| std::panic::catch_unwind(|| disconnect_writer(seed, 6)).is_err());
    assert!(found, "it survived");
    assert!(injected_bugs::take_violation().is_some_and(|invariant| invariant.contains("lease")));
}

/// Half of the nodes grant the writer's lease, and the only one of them that a replica can reach restarts. It
/// must honour the leases that it may have granted before the restart.
#[test]
fn restarted_storage_node_honours_earlier_leases() {
    // The writer's sessions spend some of the time waiting for commits, and only read in between.
    for (seed, after) in (0..SEEDS).flat_map(|seed| (0..6).map(move |step| (seed, 1_700 + 300 * step))) {
        let (mut world, writer) = with_writer(seed, 6);
        let cuts = [(writer, 3..6), (1 - writer, 0..2)];
        for (instance, node) in cuts.into_iter().flat_map(|(one, nodes)| nodes.map(move |node| (one, node))) {
            world.partition(ProcessId::Instance(instance), ProcessId::Node(node));
            world.partition(ProcessId::Node(node), ProcessId::Instance(instance));
        }
        world.run_for(after);
        for (near, far) in (0..2).flat_map(|near| (2..6).map(move |far| (near, far))) {
            world.partition(ProcessId::Node(far), ProcessId::Node(near));
        }
        world.partition(ProcessId::Node(2), ProcessId::Instance(writer));
        world.crash_node(2, false);
        world.start_node(2);
        assert!(world.wait_for_competing_writer(writer, 6_000), "a replica campaigns");
        world.run_for(2_000);
        world.finish();
    }
}

/// All processes repeatedly wait for the CPU for longer than a commit normally takes. Recovery timeouts and
/// back-off must scale accordingly; otherwise competing recoverers keep preempting each other's ballots.
#[test]
fn cpu_starvation_does_not_trigger_needless_recovery() {
    for longest in [20, 100, 300] {
        let (mut committed, mut ballots) = (0, 0);
        for seed in 0..SEEDS {
            let mut world = world(seed, 6, 3, ClusterMode::MultiMaster);
            world.run_for(2_000);
            let before = world.counts();
            world.starve_cpu_everywhere(10_000, longest);
            world.run_for(10_000);
            committed += world.counts().committed - before.committed;
            ballots += world.counts().ballots - before.ballots;
            world.finish();
        }
        println!("waiting up to {longest} ms: {committed} transactions, {ballots} ballots");
        // Without adaptive timeouts, there is one ballot for every second commit.
        assert!(committed > 100 && 50 * ballots < committed);
    }
}

/// Sends large transactions over slow links. The writer must keep its role, because heartbeats do not queue
/// behind bulk data.
fn write_bulk_over_slow_links(seed: u64, injected_bug: SimBug) {
    let setup = SimConfig {
        injected_bug,
        fragment_bytes: Some(64),
        ..SimConfig::fault_free(3, 2, ClusterMode::SingleMaster)
    };
    let mut world = Simulation::new(seed, setup);
    let writer = world.wait_for_writer(None, 5_000).expect("an instance becomes the writer");
    world.slow_links(ProcessId::Instance(writer), 10_000, 4_000);
    world.run_for(10_000);
    assert_eq!(world.counts().writer_slots_acquired, 1, "the writer keeps its role");
    world.finish();
}

#[test]
fn writer_keeps_its_role_while_bulk_data_saturates_links() {
    (0..SEEDS).for_each(|seed| write_bulk_over_slow_links(seed, SimBug::None));
}

/// Heartbeats that queue behind bulk data must make the same scenario fail.
#[test]
fn heartbeat_queued_behind_bulk_data_is_detected() {
    let write = |seed| write_bulk_over_slow_links(seed, SimBug::HeartbeatBehindBulk);
    let found = (0..SEEDS).any(|seed| std::panic::catch_unwind(|| write(seed)).is_err());
    assert!(found, "it survived {SEEDS} seeds");
}

/// All instances crash while the storage nodes have large undecided transactions. The next instance to start
/// must resolve them and then write.
#[test]
fn volume_with_large_undecided_transactions_recovers_quickly() {
    for seed in 0..3 * SEEDS {
        let setup =
            SimConfig { fragment_bytes: Some(64), ..SimConfig::fault_free(6, 2, ClusterMode::SingleMaster) };
        let mut world = Simulation::new(seed, setup);
        world.wait_for_writer(None, 5_000).expect("an instance becomes the writer");
        world.run_for(500);
        // The writer's only session may be idle for seconds within a transaction.
        let undecided = (0..5_000).any(|_| {
            world.run_for(1);
            world.max_undecided_txns() > 0
        });
        assert!(undecided, "it writes");
        (0..2).for_each(|instance| world.kill_instance(instance, 100));
        assert!(world.wait_for_writer(None, 2_000).is_some(), "the volume is opened");
        assert!(world.wait_for_commits(1_000), "and written");
        world.finish();
    }
}

/// Payloads of hundreds to thousands of fragments, which correspond to tens to hundreds of megabytes in
/// production. A storage node restarts in the middle of one, and then the writer crashes.
#[test]
fn payloads_with_thousands_of_fragments_do_not_block_progress() {
    for seed in 0..SEEDS {
        let setup =
            SimConfig { fragment_bytes: Some(1), ..SimConfig::fault_free(6, 2, ClusterMode::SingleMaster) };
        let mut world = Simulation::new(seed, setup);
        let writer = world.wait_for_writer(None, 5_000).expect("an instance becomes the writer");
        world.run_for(1_000);
        world.crash_node(0, false);
        world.start_node(0);
        world.run_for(1_000);
        world.kill_instance(writer, 100);
        assert!(
            world.wait_for_writer(Some(writer), 2_000).is_some(),
            "another instance soon becomes the writer"
        );
        assert!(world.wait_for_commits(2_000));
        world.finish();
    }
}

/// A key that the row store rejects must never commit; otherwise every storage node would crash on it after
/// each restart.
#[test]
fn transaction_that_cannot_be_applied_never_commits() {
    for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
        for piece in [None, Some(200)] {
            let mut refused = 0;
            for seed in 0..SEEDS {
                let mut world = Simulation::new(
                    seed,
                    SimConfig {
                        invalid_keys: true,
                        fragment_bytes: piece,
                        ..SimConfig::fault_free(3, 2, mode)
                    },
                );
                world.run_for(2_000);
                refused += world.finish().conflicts;
            }
            assert!(refused > 0, "{mode:?} {piece:?}");
        }
    }
}
