//! Random moments of a cluster that is used, while a storage node, the writer and the archive go and come back. Another cluster
//! begins from each, and then the cluster itself goes back to each, with clients at work: both have what had been acknowledged by
//! then, whole transactions and nothing later.

mod judge;

use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use consistency_checker::bank::{End, Transfer};
use consistency_checker::{Anomaly, Micros};
use crds::moments::shown;

use self::judge::{Interrupted, MARKED, SECOND};
use super::clients::bank;
use super::cluster::{ClusterError, Doors, Past};
use super::connect::Way;
use super::faults::{Deed, FaultKind, Strike, Victims};
use super::random::Random;
use super::shared::Shared;
use super::{CheckError, end, say};

const CLIENTS: u32 = 4;
const PACE: Duration = Duration::from_millis(4);
/// Between two things that happen.
const CALM: Duration = Duration::from_secs(8);
const AWAY: Duration = Duration::from_secs(60);
/// Beside the time without an archive there are moments that no mark is near to.
const UNMARKED: Micros = 10 * SECOND;
/// So many transactions succeed before a way back, and after it.
const BUSY: u64 = 100;
/// How long they may take.
const PATIENCE: Duration = Duration::from_secs(60);

/// A moment, and what a cluster had that began from it.
struct Visited {
    moment: Micros,
    time: String,
    there: End,
}

/// Runs the check; true if every moment is as it was.
pub(super) fn run(cluster: &impl Past, seed: u64, count: u32) -> Result<bool, CheckError> {
    say(&format!("seed {seed}: {count} moments"));
    let doors = cluster.doors().map_err(CheckError::Cluster)?;
    end::set_up(&doors)?;
    let (visited, transfers) = under_load(&doors, seed, 0..CLIENTS, |shared| visit(cluster, shared, count));
    let (mut clean, mut oldest) = (true, 0);
    for (Visited { moment, time, there }, number) in visited?.into_iter().zip(1..) {
        let then = judge::then(&transfers, moment, &there);
        let missing = judge::oldest_missing(&transfers, moment, &there);
        oldest = oldest.max(missing);
        let what =
            format!("{number} of {count}, at {} s: {} transfers", moment / SECOND, there.transfers.len());
        clean &= report(&format!("{what} in a copy"), &judge::copy(&then, &there));
        // Transfers are numbered by their clients.
        let clients = number * CLIENTS..(number + 1) * CLIENTS;
        let (during, later) = under_load(&doors, seed, clients, |shared| go_back(cluster, shared, &time));
        let interrupted = Interrupted { during: during.map_err(CheckError::Cluster)?, transfers: later };
        let anomalies = judge::in_place(&then, &there, &interrupted, &end::read(&doors)?.bank());
        let took = (interrupted.during.end - interrupted.during.start) / 1_000;
        clean &= report(&format!("{what} in place, after {took} ms"), &anomalies);
    }
    let verdict = if clean { "all are as they were" } else { "NOT all are as they were" };
    let oldest = oldest / 1_000;
    say(&format!(
        "{count} moments: {verdict}; none lacks what was acknowledged more than {oldest} ms before it"
    ));
    Ok(clean)
}

fn report(what: &str, anomalies: &[Anomaly]) -> bool {
    say(&format!("{what}, {} anomalies", anomalies.len()));
    anomalies.iter().take(5).for_each(|anomaly| say(&format!("  {anomaly}")));
    anomalies.is_empty()
}

/// Has clients transfer money while something is done. What came of that, and each client's transfers.
fn under_load<T>(
    doors: &Doors,
    seed: u64,
    clients: Range<u32>,
    work: impl FnOnce(&Shared) -> T,
) -> (T, Vec<Vec<Transfer>>) {
    let names: Vec<String> = doors.instances.iter().map(|(name, _)| name.clone()).collect();
    let shared = Shared::new(seed, clients.end as usize);
    thread::scope(|scope| {
        let client = |number: u32| {
            let way = Way::new(&doors.writers, doors, &shared, number as usize);
            let (shared, names) = (&shared, &names);
            scope.spawn(move || bank::run(number, way, shared, PACE, names, false).transfers)
        };
        let clients: Vec<_> = clients.map(client).collect();
        let done = work(&shared);
        shared.end();
        (done, clients.into_iter().map(|client| client.join().expect("clients do not panic")).collect())
    })
}

/// Breaks things, and then has clusters begin from moments before, among and after that.
fn visit(cluster: &impl Past, shared: &Shared, count: u32) -> Result<Vec<Visited>, CheckError> {
    let begun =
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as Micros - shared.now();
    let time = |moment| shown((begun + moment) / 1_000);
    // Before it the tables may be missing.
    let first = shared.now() + MARKED;
    let away = strike(cluster, shared).map_err(CheckError::Cluster)?;
    let last = shared.now();
    refuses(cluster, &time(away.start.midpoint(away.end))).map_err(CheckError::Cluster)?;
    let mut random = Random::new(shared.seed, CLIENTS.into());
    // Each third one is of the time after the archive came back.
    let times = [first..away.start, away.end..last, first..away.start];
    let moments = times.iter().cycle().map(|time| random.between(time.start, time.end));
    let visit = |(number, moment)| {
        let time = time(moment);
        let copy = cluster.copy(number, &time).map_err(CheckError::Cluster)?;
        let there = end::read(&copy.doors().map_err(CheckError::Cluster)?)?.bank();
        copy.remove().map_err(CheckError::Cluster)?;
        say(&format!("{:>5} s  {} of {count} copies", shared.now() / SECOND, number + 1));
        Ok(Visited { moment, time, there })
    };
    (0..count).zip(moments).map(visit).collect()
}

/// What happens to the cluster. When nobody said what was acknowledged.
fn strike<C: Past>(cluster: &C, shared: &Shared) -> Result<Range<Micros>, ClusterError> {
    let storage = cluster.members().storage.iter().take(1).map(|(name, _)| name.clone());
    let (kind, deed) = C::STORAGE_FAULT;
    let strikes = [
        Strike { kind, deed, victims: Victims::Named(storage.collect()) },
        Strike { kind: FaultKind::KillInstance, deed: Deed::Kill, victims: Victims::Writer },
    ];
    for strike in strikes {
        shared.wait(CALM);
        say(&format!("{:>5} s  {}", shared.now() / SECOND, strike.kind.name()));
        let met = cluster.begin(&strike)?;
        cluster.end(&strike, &met)?;
    }
    shared.wait(CALM);
    let from = shared.now().saturating_sub(MARKED);
    say(&format!("{:>5} s  the archive is away", shared.now() / SECOND));
    cluster.without_archive(|| {
        shared.wait(AWAY);
    })?;
    let away = from..shared.now() + UNMARKED;
    shared.wait(Duration::from_micros(UNMARKED) + CALM);
    Ok(away)
}

/// A moment of which nobody knows what had been acknowledged is not given.
fn refuses(cluster: &impl Past, time: &str) -> Result<(), ClusterError> {
    match cluster.go_back(time) {
        Err(ClusterError::Command { said, .. }) if said.contains("the nearest moments are") => {
            say(&format!("refused: {said}"));
            Ok(())
        }
        Err(error) => Err(error),
        Ok(()) => {
            Err(ClusterError::State { what: format!("a refusal of {time}, when the archive was away") })
        }
    }
}

/// Takes the cluster back while clients are at work, and lets them go on. From when until when it went.
fn go_back(cluster: &impl Past, shared: &Shared, time: &str) -> Result<Range<Micros>, ClusterError> {
    busy(shared)?;
    let ordered = shared.now();
    cluster.go_back(time)?;
    let back = shared.now();
    busy(shared).map(|()| ordered..back)
}

/// Waits until more transactions have succeeded.
fn busy(shared: &Shared) -> Result<(), ClusterError> {
    let (enough, end) = (shared.counts()[0] + BUSY, Instant::now() + PATIENCE);
    while shared.counts()[0] < enough {
        if Instant::now() > end {
            return Err(ClusterError::State { what: format!("{BUSY} transactions within {PATIENCE:?}") });
        }
        shared.wait(PACE);
    }
    Ok(())
}
