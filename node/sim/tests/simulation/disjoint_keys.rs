//! Without faults, transactions that share no key always commit, whatever their size.

use std::panic::{AssertUnwindSafe, catch_unwind};

use node_core::injected_bugs::InjectedBug;
use node_core::quorum::ClusterMode;
use node_sim::{SimBug, SimConfig, SimReport, Simulation};

const SEEDS: u64 = 40;

fn config(seed: u64, injected_bug: SimBug) -> SimConfig {
    SimConfig {
        disjoint_keys: true,
        injected_bug,
        // In every second run, all transactions are large.
        fragment_bytes: seed.is_multiple_of(2).then_some(200),
        duration_ms: 1_000,
        ..SimConfig::fault_free(6, 2 + seed as usize % 3, ClusterMode::MultiMaster)
    }
}

fn run(seed: u64, injected_bug: SimBug) -> SimReport {
    Simulation::new(seed, config(seed, injected_bug)).run()
}

#[test]
fn updates_of_parents_reject_no_child() {
    for seed in 0..SEEDS {
        let setup = SimConfig { shared_parents: true, ..config(seed, SimBug::None) };
        assert_eq!(Simulation::new(seed, setup).run().rejected, 0, "seed {seed}");
    }
}

#[test]
fn transactions_with_disjoint_keys_commit() {
    let reports = (0..SEEDS).inspect(|seed| println!("seed {seed}")).map(|seed| run(seed, SimBug::None));
    let written: u64 = reports.map(|report| report.written).sum();
    assert!(written > 1_000, "only {written} transactions have written");
}

#[test]
fn abort_by_a_summary_is_detected() {
    let bug = SimBug::Core(InjectedBug::SummaryAborts);
    let panic = (0..SEEDS).find_map(|seed| catch_unwind(AssertUnwindSafe(|| run(seed, bug))).err());
    let message = panic.expect("the bug is detected").downcast::<String>().expect("a formatted message");
    assert!(message.contains("shares no row"), "{message}");
}
