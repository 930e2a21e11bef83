//! Commit groups and turns on hot rows (RFC 20): their effect on the counts, and the bugs that must be detected.

use std::panic::{AssertUnwindSafe, catch_unwind};

use node_core::injected_bugs::{InjectedBug, take_violation};
use node_core::quorum::ClusterMode;
use node_sim::{SimBug, SimConfig, Simulation};

const NODES: usize = 6;

#[derive(Debug)]
struct HotRowCounts {
    commits_per_proposal: f64,
    flushes_per_commit: f64,
    /// Attempts that lost a conflict, per commit. A real session retries them.
    conflicts_per_commit: f64,
    /// The commits of the slowest client, as a fraction of the mean.
    smallest_share: f64,
    /// In simulated time.
    commits_per_second: f64,
}

/// Runs updates of `rows` rows, with `sessions[i]` clients on instance `i`.
fn measure(seed: u64, mode: ClusterMode, sessions: &[usize], rows: u64, updates: usize) -> HotRowCounts {
    let setup = SimConfig::fault_free(NODES, sessions.len(), mode);
    let mut world =
        Simulation::for_sessions(seed, setup, *sessions.iter().max().expect("there are instances"));
    let (before, began) = (world.traffic(), world.now());
    let committed = world.run_contended_updates(sessions, rows, updates);
    let (after, total) = (world.traffic(), committed.iter().sum::<usize>() as f64);
    let slowest = *committed.iter().min().expect("there are clients") as f64;
    let counts = HotRowCounts {
        commits_per_proposal: total * NODES as f64 / (after.proposes - before.proposes) as f64,
        flushes_per_commit: (after.flushes - before.flushes) as f64 / total,
        conflicts_per_commit: updates as f64 / total - 1.0,
        smallest_share: slowest * committed.len() as f64 / total,
        commits_per_second: total * 1e6 / (world.now() - began) as f64,
    };
    println!("{mode:?}, clients {sessions:?}, {rows} rows: {counts:.2?}");
    world.finish_updates();
    counts
}

#[test]
fn single_writer_changes_a_row_many_times_per_round() {
    let counts = measure(1, ClusterMode::SingleMaster, &[32], 1, 1_000);
    assert!(counts.commits_per_proposal > 6.0 && counts.flushes_per_commit < 1.0, "{counts:?}");
    assert!(counts.conflicts_per_commit == 0.0 && counts.smallest_share > 0.9, "{counts:?}");
}

#[test]
fn three_writers_take_turns_on_a_row() {
    for (sessions, commits_per_proposal) in [([11, 11, 10], 6.0), ([10, 1, 1], 3.0), ([1, 1, 1], 0.8)] {
        let counts = measure(1, ClusterMode::MultiMaster, &sessions, 1, 1_000);
        assert!(counts.commits_per_proposal > commits_per_proposal, "{counts:?}");
        assert!(counts.conflicts_per_commit < 0.15 && counts.smallest_share > 0.7, "{counts:?}");
    }
}

/// With several rows, the instance whose turn it is often has no update of that row waiting.
#[test]
fn turns_do_not_stall_writers_of_several_rows() {
    // Without groups and turns, these clients commit about 630 and 1,200 updates per second.
    for (sessions, commits_per_second) in [([1, 1, 1], 500.0), ([4, 4, 4], 950.0)] {
        let rates = [1, 2, 3, 4, 5]
            .map(|seed| measure(seed, ClusterMode::MultiMaster, &sessions, 8, 1_500).commits_per_second);
        assert!(rates.iter().sum::<f64>() / 5.0 > commits_per_second, "{rates:?}");
    }
}

fn run_with_faults(seed: u64, injected_bug: SimBug) -> u64 {
    let setup = SimConfig { hot_rows: true, injected_bug, duration_ms: 500, ..SimConfig::random(seed) };
    Simulation::new(seed, setup).run().merged
}

#[test]
fn groups_survive_faults() {
    let seeds = std::env::var("HOT_ROW_SEEDS").map_or(30, |seeds| seeds.parse().expect("a number of seeds"));
    let merged: u64 = (0..seeds)
        .inspect(|seed| println!("seed {seed}"))
        .map(|seed| run_with_faults(seed, SimBug::None))
        .sum();
    assert!(merged > 100, "only {merged} transactions were merged");
}

#[test]
fn injected_bugs_of_groups_are_detected() {
    for bug in [
        SimBug::Core(InjectedBug::SuccessorProposedEarly),
        SimBug::Core(InjectedBug::GroupIgnoresCommits),
        SimBug::Core(InjectedBug::AnswerPrecedesGroup),
        SimBug::Core(InjectedBug::PlainReadSeesGroup),
    ] {
        let fails = |seed: &u64| catch_unwind(AssertUnwindSafe(|| run_with_faults(*seed, bug))).is_err();
        let seed = (0..200).find(fails).unwrap_or_else(|| panic!("{bug:?} survived"));
        println!("{bug:?} is found by seed {seed}");
        if bug == SimBug::Core(InjectedBug::SuccessorProposedEarly) {
            assert!(take_violation().is_some_and(|invariant| invariant.contains("predecessor")));
        }
    }
}
