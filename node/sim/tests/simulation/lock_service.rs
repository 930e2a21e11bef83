//! Simulates the lock server's protocol, and proves that the simulation detects injected bugs.

use std::panic::catch_unwind;

use node_core::injected_bugs::InjectedBug;
use node_sim::{LockFaults, LockSimReport, LockSimulation};

const SEEDS: u64 = 100;

/// Runs all seeds. The simulation itself panics if a run violates a property.
fn run_all(faults: LockFaults) -> Vec<LockSimReport> {
    let run = |seed| {
        catch_unwind(|| LockSimulation::new(seed, faults).run(None))
            .unwrap_or_else(|_| panic!("seed {seed} failed with the faults {faults:?}"))
    };
    (0..SEEDS).map(run).collect()
}

#[test]
fn only_deadlocks_roll_back_transactions_even_during_a_failover() {
    for faults in [LockFaults::None, LockFaults::Failover] {
        let reports = run_all(faults);
        assert!(reports.iter().all(|report| report.commits > 30 && report.conflicts == 0));
        assert!(reports.iter().any(|report| report.deadlocks > 0));
    }
}

#[test]
fn every_transaction_ends_under_faults_and_with_two_lock_servers() {
    let reports = run_all(LockFaults::Random);
    assert!(reports.iter().any(|report| report.split_steps > 100 && report.conflicts > 0));
}

#[test]
fn every_injected_lock_bug_is_detected() {
    for (bug, faults) in [
        (InjectedBug::GrantOmitsCommits, LockFaults::None),
        (InjectedBug::RequesterIsDeadlockVictim, LockFaults::None),
        (InjectedBug::LocksNotRestored, LockFaults::Failover),
        (InjectedBug::NoLockGracePeriod, LockFaults::Failover),
        (InjectedBug::SilentInstanceKeepsLocks, LockFaults::Random),
        (InjectedBug::SilentLockServerKept, LockFaults::Random),
    ] {
        let fails = |seed| catch_unwind(|| LockSimulation::new(seed, faults).run(Some(bug))).is_err();
        assert!((0..SEEDS).any(fails), "{bug:?} survived {SEEDS} seeds");
    }
}
