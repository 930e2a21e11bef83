//! Checks point-in-time recovery on a cluster under load whose storage node, writer and archiver fail and
//! recover. For each of several random times, a new cluster is restored to that time, and then the original
//! cluster is backtracked to it under load. Both clusters must contain every transaction acknowledged by
//! then, no partial transactions, and nothing later.

mod verify;

use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use consistency_checker::bank::{FinalBalances, Transfer};
use consistency_checker::{Anomaly, Micros};
use crds::target_time::format_unix_ms;

use self::verify::{SECOND, TIME_INDEX_LAG_MAX, TransfersAroundBacktrack};
use super::clients::bank;
use super::cluster::{ClusterEndpoints, ClusterError, RestorableCluster};
use super::connect::Connector;
use super::context::RunContext;
use super::faults::{FaultAction, FaultKind, FaultTargets, InjectedFault};
use super::random::Random;
use super::{CheckError, print_line, tables};

const CLIENTS: u32 = 4;
const TRANSACTION_INTERVAL: Duration = Duration::from_millis(4);
/// Quiet time between two faults.
const FAULT_INTERVAL: Duration = Duration::from_secs(8);
const ARCHIVE_OUTAGE: Duration = Duration::from_secs(60);
/// Extra time after an outage of the archive in which no target time is chosen, because the archive may not
/// have recorded a restore point yet.
const OUTAGE_MARGIN: Micros = 10 * SECOND;
/// Number of transactions that must commit before a backtrack, and again after it.
const COMMITS_AROUND_BACKTRACK: u64 = 100;
/// How long to wait for the required number of commits before and after a backtrack.
const COMMITS_TIMEOUT: Duration = Duration::from_secs(60);

/// A target time, and the data of the cluster that was restored to it.
struct RestoredBalances {
    target_time: Micros,
    time: String,
    state: FinalBalances,
}

/// Runs the check. Returns true if every restore and backtrack gave the correct data.
pub(super) fn run(cluster: &impl RestorableCluster, seed: u64, count: u32) -> Result<bool, CheckError> {
    print_line(&format!("seed {seed}: {count} restore points"));
    let endpoints = cluster.endpoints().map_err(CheckError::Cluster)?;
    tables::create_tables(&endpoints)?;
    let (restored, transfers) = run_under_load(&endpoints, seed, 0..CLIENTS, |context| {
        restore_at_random_times(cluster, context, count)
    });
    let (mut clean, mut oldest) = (true, 0);
    for (RestoredBalances { target_time, time, state }, number) in restored?.into_iter().zip(1..) {
        let then = verify::outcomes_at(&transfers, target_time, &state);
        let missing = verify::oldest_missing_age(&transfers, target_time, &state);
        oldest = oldest.max(missing);
        let what = format!(
            "{number} of {count}, at {} s: {} transfers",
            target_time / SECOND,
            state.transfers.len()
        );
        clean &= report(&format!("{what} in a restored cluster"), &verify::check_restored(&then, &state));
        // Transfer IDs are derived from client IDs, so each backtrack needs new client IDs to keep the
        // transfer IDs unique.
        let clients = number * CLIENTS..(number + 1) * CLIENTS;
        let (during, later) = run_under_load(&endpoints, seed, clients, |context| {
            backtrack_under_load(cluster, context, &time)
        });
        let interrupted =
            TransfersAroundBacktrack { during: during.map_err(CheckError::Cluster)?, transfers: later };
        let anomalies = verify::check_backtracked(
            &then,
            &state,
            &interrupted,
            &tables::read_final_state(&endpoints)?.bank(),
        );
        let took = (interrupted.during.end - interrupted.during.start) / 1_000;
        clean &= report(&format!("{what} after a backtrack that took {took} ms"), &anomalies);
    }
    let verdict = if clean { "all correct" } else { "NOT all correct" };
    let oldest = oldest / 1_000;
    print_line(&format!(
        "{count} restore points: {verdict}; each has all writes acknowledged more than {oldest} ms before it"
    ));
    Ok(clean)
}

fn report(what: &str, anomalies: &[Anomaly]) -> bool {
    print_line(&format!("{what}, {} anomalies", anomalies.len()));
    anomalies.iter().take(5).for_each(|anomaly| print_line(&format!("  {anomaly}")));
    anomalies.is_empty()
}

/// Runs `work` while clients transfer money. Returns its result and each client's transfers.
fn run_under_load<T>(
    endpoints: &ClusterEndpoints,
    seed: u64,
    clients: Range<u32>,
    work: impl FnOnce(&RunContext) -> T,
) -> (T, Vec<Vec<Transfer>>) {
    let names: Vec<String> = endpoints.instances.iter().map(|(name, _)| name.clone()).collect();
    let context = RunContext::new(seed, clients.end as usize);
    thread::scope(|scope| {
        let client = |number: u32| {
            let connector = Connector::new(&endpoints.writers, endpoints, &context, number as usize);
            let (context, names) = (&context, &names);
            scope.spawn(move || {
                bank::run(number, connector, context, TRANSACTION_INTERVAL, names, false).transfers
            })
        };
        let clients: Vec<_> = clients.map(client).collect();
        let done = work(&context);
        context.finish();
        (done, clients.into_iter().map(|client| client.join().expect("clients do not panic")).collect())
    })
}

/// Injects faults, then restores new clusters to times before, during and after them.
fn restore_at_random_times(
    cluster: &impl RestorableCluster,
    context: &RunContext,
    count: u32,
) -> Result<Vec<RestoredBalances>, CheckError> {
    let begun = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as Micros
        - context.now();
    let time = |target_time| format_unix_ms((begun + target_time) / 1_000);
    // The earliest target time. A cluster restored to an earlier time might not have the workload tables yet.
    let first = context.now() + TIME_INDEX_LAG_MAX;
    let outage = inject_faults(cluster, context).map_err(CheckError::Cluster)?;
    let last = context.now();
    expect_backtrack_rejected(cluster, &time(outage.start.midpoint(outage.end)))
        .map_err(CheckError::Cluster)?;
    let mut random = Random::new(context.seed, CLIENTS.into());
    // One in three target times is after the archive's outage; the others are before it.
    let times = [first..outage.start, outage.end..last, first..outage.start];
    let target_times = times.iter().cycle().map(|time| random.between(time.start, time.end));
    let restore_at_random_times = |(number, target_time)| {
        let time = time(target_time);
        let copy = cluster.restore_to_new_cluster(number, &time).map_err(CheckError::Cluster)?;
        let state = tables::read_final_state(&copy.endpoints().map_err(CheckError::Cluster)?)?.bank();
        copy.remove().map_err(CheckError::Cluster)?;
        print_line(&format!("{:>5} s  {} of {count} clusters restored", context.now() / SECOND, number + 1));
        Ok(RestoredBalances { target_time, time, state })
    };
    (0..count).zip(target_times).map(restore_at_random_times).collect()
}

/// Injects faults into a storage node, the writer and the archive. Returns the time range that cannot be
/// restored because the archive was down.
fn inject_faults<C: RestorableCluster>(
    cluster: &C,
    context: &RunContext,
) -> Result<Range<Micros>, ClusterError> {
    let storage = cluster.topology().storage.iter().take(1).map(|(name, _)| name.clone());
    let (kind, deed) = C::STORAGE_FAULT;
    let strikes = [
        InjectedFault { kind, action: deed, targets: FaultTargets::Named(storage.collect()) },
        InjectedFault {
            kind: FaultKind::KillInstance,
            action: FaultAction::Kill,
            targets: FaultTargets::Writer,
        },
    ];
    for inject_faults in strikes {
        context.wait(FAULT_INTERVAL);
        print_line(&format!("{:>5} s  {}", context.now() / SECOND, inject_faults.kind.name()));
        let affected = cluster.inject_fault(&inject_faults)?;
        cluster.revert_fault(&inject_faults, &affected)?;
    }
    context.wait(FAULT_INTERVAL);
    let from = context.now().saturating_sub(TIME_INDEX_LAG_MAX);
    print_line(&format!("{:>5} s  stopping the archiver", context.now() / SECOND));
    cluster.with_archiver_stopped(|| {
        context.wait(ARCHIVE_OUTAGE);
    })?;
    let outage = from..context.now() + OUTAGE_MARGIN;
    context.wait(Duration::from_micros(OUTAGE_MARGIN) + FAULT_INTERVAL);
    Ok(outage)
}

/// Checks that a backtrack is rejected if its target time lies in a period that the archive did not record.
fn expect_backtrack_rejected(cluster: &impl RestorableCluster, time: &str) -> Result<(), ClusterError> {
    match cluster.backtrack(time) {
        Err(ClusterError::Command { stderr, .. }) if stderr.contains("the nearest restore points are") => {
            print_line(&format!("refused: {stderr}"));
            Ok(())
        }
        Err(error) => Err(error),
        Ok(()) => Err(ClusterError::UnexpectedState {
            what: format!("a backtrack to {time}, when the archiver was down, to be rejected"),
        }),
    }
}

/// Backtracks the cluster under load and waits for more commits. Returns the start and end time of the
/// backtrack.
fn backtrack_under_load(
    cluster: &impl RestorableCluster,
    context: &RunContext,
    time: &str,
) -> Result<Range<Micros>, ClusterError> {
    wait_for_commits(context)?;
    let ordered = context.now();
    cluster.backtrack(time)?;
    let back = context.now();
    wait_for_commits(context).map(|()| ordered..back)
}

/// Waits until a fixed number of further transactions have committed.
fn wait_for_commits(context: &RunContext) -> Result<(), ClusterError> {
    let (enough, end) = (context.counts()[0] + COMMITS_AROUND_BACKTRACK, Instant::now() + COMMITS_TIMEOUT);
    while context.counts()[0] < enough {
        if Instant::now() > end {
            return Err(ClusterError::UnexpectedState {
                what: format!("{COMMITS_AROUND_BACKTRACK} transactions within {COMMITS_TIMEOUT:?}"),
            });
        }
        context.wait(TRANSACTION_INTERVAL);
    }
    Ok(())
}
