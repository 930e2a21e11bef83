//! Limits on the frames, log flushes and simulated time that a multi-master commit takes, with three
//! instances and six storage nodes.

use node_core::injected_bugs::{self, InjectedBug};
use node_core::quorum::ClusterMode;
use node_sim::{ProcessId, SimConfig, Simulation, UpdateClient};

const NODES: usize = 6;
const INSTANCES: usize = 3;
const UPDATES: usize = 200;
const LONE_CLIENT: [UpdateClient; 1] = [UpdateClient { instance: 0, row: 0 }];
const RIVALS: [UpdateClient; 3] = [
    UpdateClient { instance: 0, row: 0 },
    UpdateClient { instance: 1, row: 0 },
    UpdateClient { instance: 2, row: 0 },
];

/// Returns eight clients that update different rows through the given instances.
fn eight_clients(instances: &[usize]) -> Vec<UpdateClient> {
    (0..8)
        .zip(instances.iter().cycle())
        .map(|(row, instance)| UpdateClient { instance: *instance, row })
        .collect()
}

fn cluster(seed: u64) -> Simulation {
    Simulation::for_updates(seed, NODES, INSTANCES)
}

/// Averages per committed update.
#[derive(Debug)]
struct UpdateCost {
    /// Frames beyond those that an idle cluster sends in the same time.
    frames: f64,
    flushes: f64,
    proposals: f64,
    /// The mean latency of all updates, including those that lost a conflict.
    latency_ms: f64,
}

/// Measures the updates that `run` performs. `run` returns their latencies.
fn measure(mut world: Simulation, run: impl FnOnce(&mut Simulation) -> Vec<u64>) -> UpdateCost {
    let idle = world.traffic();
    world.run_for(1_000);
    let (before, committed, began) = (world.traffic(), world.counts().committed, world.now());
    let latencies = run(&mut world);
    let after = world.traffic();
    let idle_frames = (before.frames - idle.frames) as f64 * (world.now() - began) as f64 / 1e6;
    let committed = (world.counts().committed - committed) as f64;
    world.finish_updates();
    let cost = UpdateCost {
        frames: ((after.frames - before.frames) as f64 - idle_frames) / committed,
        flushes: (after.flushes - before.flushes) as f64 / committed,
        proposals: (after.proposes - before.proposes) as f64 / NODES as f64 / committed,
        latency_ms: latencies.iter().sum::<u64>() as f64 / latencies.len() as f64 / 1e3,
    };
    println!("{cost:.2?}");
    cost
}

#[test]
fn lone_update_takes_sixteen_frames_and_six_flushes() {
    let cost = measure(cluster(1), |world| world.run_updates(&LONE_CLIENT, UPDATES));
    assert!(cost.frames.round() <= 16.0 && cost.flushes <= 6.0, "{cost:?}");
    assert!(cost.proposals <= 1.0 && cost.latency_ms < 2.9, "{cost:?}");
}

/// Each update depends on the previous one, whose writer has not yet sent the decision to every storage node.
#[test]
fn client_that_changes_instances_does_not_wait_for_delayed_decisions() {
    let cost = measure(cluster(2), |world| {
        let client = |turn: usize| UpdateClient { instance: turn % INSTANCES, row: (turn % 5) as u64 };
        (0..UPDATES).flat_map(|turn| world.run_updates(&[client(turn)], 1)).collect()
    });
    assert!(cost.frames < 18.0 && cost.latency_ms < 2.9, "{cost:?}");
}

#[test]
fn concurrent_writers_take_no_more_frames_per_update() {
    let clients = [0, 1, 2].map(|instance| UpdateClient { instance, row: instance as u64 });
    let cost = measure(cluster(3), |world| world.run_updates(&clients, UPDATES));
    assert!(cost.frames < 19.0 && cost.flushes < 5.8, "{cost:?}");
}

#[test]
fn eight_clients_on_three_writers_share_rounds() {
    let cost = measure(cluster(9), |world| world.run_updates(&eight_clients(&[0, 1, 2]), 4 * UPDATES));
    assert!(cost.flushes <= 1.5 && cost.frames <= 5.0, "{cost:?}");
}

/// Returns the frames for one update on each writer, and the frames per second of the idle cluster.
fn frames_with_writers(writers: usize) -> (f64, f64) {
    let mut world =
        Simulation::for_sessions(16, SimConfig::fault_free(NODES, writers, ClusterMode::MultiMaster), 4);
    let before = world.traffic().frames;
    world.run_for(1_000);
    let idle = (world.traffic().frames - before) as f64;
    let clients: Vec<_> =
        (0..writers).map(|instance| UpdateClient { instance, row: instance as u64 }).collect();
    (measure(world, |world| world.run_updates(&clients, 4 * UPDATES)).frames * clients.len() as f64, idle)
}

#[test]
fn frames_grow_linearly_with_the_writers() {
    let ((round, idle), (larger_round, larger_idle)) = (frames_with_writers(8), frames_with_writers(16));
    println!("per round: {round:.0} and {larger_round:.0}; idle: {idle} and {larger_idle}");
    assert!(larger_round < 2.3 * round && larger_idle < 2.3 * idle);
}

/// Each direction of the direct link between a writer and a reader fails silently in turn.
#[test]
fn partition_between_instances_delays_at_most_two_commits() {
    let mut world = cluster(10);
    for (from, to) in [(0, 1), (1, 0)] {
        world.drop_messages(ProcessId::Instance(from), ProcessId::Instance(to), 1_000);
        let latencies = world.run_updates(&LONE_CLIENT, UPDATES);
        let delayed: Vec<u64> = latencies.into_iter().filter(|latency| *latency > 6_000).collect();
        assert!(
            (1..=2).contains(&delayed.len()) && delayed.iter().all(|latency| *latency < 30_000),
            "{delayed:?}"
        );
        world.run_for(1_000);
    }
    let cost = measure(world, |world| world.run_updates(&LONE_CLIENT, UPDATES));
    assert!(cost.frames.round() <= 16.0, "the link is not used again: {cost:?}");
}

/// Instance 0 relays the proposals of the other two. Only a frozen instance's read lease may delay them long.
#[test]
fn failed_relay_delays_commits_only_briefly() {
    type Fault = fn(&mut Simulation);
    let isolate_from_storage: Fault = |world| {
        (0..NODES).for_each(|node| world.drop_messages(ProcessId::Instance(0), ProcessId::Node(node), 1_000));
    };
    let faults: [(Fault, u64); 4] = [
        (|world| world.kill_instance(0, 1_000), 30),
        (isolate_from_storage, 50),
        (|world| world.pause_node(5, 1_000), 30),
        (|world| world.pause_instance(0, 1_000), 450),
    ];
    let (mut world, clients) = (cluster(11), eight_clients(&[1, 2]));
    for (number, (fault, limit_ms)) in faults.into_iter().enumerate() {
        let relayed = world.counts().relayed;
        world.run_updates(&clients, UPDATES / 2);
        assert!(world.counts().relayed > relayed, "no round was shared before fault {number}");
        fault(&mut world);
        let longest = world.run_updates(&clients, UPDATES / 2).into_iter().max().unwrap_or_default();
        println!("fault {number}: {longest} µs");
        assert!(longest < limit_ms * 1_000, "fault {number}: {longest} µs");
        world.run_for(3_000);
    }
    world.finish_updates();
}

/// The writer exits after the other instances have applied its commit, and before any storage node has
/// learnt the decision.
#[test]
fn decision_that_only_instances_know_reaches_the_storage_nodes() {
    let undecided_after_crash = |seed| {
        let mut world = cluster(seed);
        world.run_updates(&LONE_CLIENT, 20);
        world.kill_instance(0, 60_000);
        world.run_for(1_000);
        world.max_undecided_txns()
    };
    assert_eq!((12..15).map(undecided_after_crash).max(), Some(0));
    let _bug = injected_bugs::inject(InjectedBug::DirectOutcomeNotRepeated);
    assert_eq!((12..15).map(undecided_after_crash).max(), Some(1));
}

#[test]
fn every_storage_node_learns_the_last_decision_promptly() {
    let mut world = cluster(4);
    for _ in 0..20 {
        world.run_updates(&LONE_CLIENT, 1);
        world.run_for(13);
        assert_eq!(world.max_undecided_txns(), 0);
    }
    world.finish_updates();
}

/// Every process waits up to 20 ms for the CPU after each step, so a round takes longer than the shortest
/// timeouts.
#[test]
fn slow_host_does_not_cause_extra_rounds() {
    let cost = measure(cluster(5), |world| {
        world.starve_cpu_everywhere(60_000, 20);
        world.run_updates(&LONE_CLIENT, UPDATES / 2)
    });
    assert!(cost.flushes < 8.0, "{cost:?}");
}

/// Three of the six storage nodes supply a feed. The pauses begin at different steps of a commit.
#[test]
fn frozen_storage_node_delays_commits_only_briefly() {
    let mut world = cluster(6);
    let mut longest = Vec::new();
    for node in (0..NODES).cycle().take(2 * NODES) {
        world.pause_node(node, 1_000);
        longest.extend(world.run_updates(&LONE_CLIENT, 10).into_iter().max());
        world.run_for(1_500);
    }
    println!("{longest:?}");
    assert!(longest.iter().all(|latency| *latency < 30_000), "{longest:?}");
    world.finish_updates();
}

#[test]
fn losers_of_a_conflict_do_not_repeat_a_stale_proposal() {
    let seeds = [7, 8];
    let costs = seeds.map(|seed| measure(cluster(seed), |world| world.run_updates(&RIVALS, 2 * UPDATES)));
    let proposals = costs.iter().map(|cost| cost.proposals).sum::<f64>() / seeds.len() as f64;
    // Losers that retry without waiting for the winner need about 3.6 proposals for each commit.
    assert!(proposals < 3.0, "{costs:?}");
}

/// Forwarding a decision is safe only for a transaction that the feed has delivered as committed.
#[test]
fn abort_forwarded_as_commit_is_detected() {
    let mut world = cluster(7);
    let _bug = injected_bugs::inject(InjectedBug::AbortForwardedAsCommit);
    let run = std::panic::AssertUnwindSafe(|| world.run_updates(&RIVALS, UPDATES));
    let panic = std::panic::catch_unwind(run).expect_err("the oracle detects the bug");
    let message = panic.downcast_ref::<String>().expect("the panic has a formatted message");
    assert!(message.contains("the decision of"), "{message}");
}
