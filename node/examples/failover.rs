//! Measures the write outage that clients see during a fault. `tests/bench/failover.sh` runs it and tabulates the
//! output.
//!
//! ```text
//! failover single MANIFEST ROUNDS            SIGKILL, SIGTERM and SIGSTOP of the writer in turn
//! failover multi MANIFEST ROUNDS             SIGKILL of one of several writers in turn
//! failover servers PORT,PORT,... PID FIRST   SIGKILL of a process, the server on the first port: one round
//! ```
//!
//! Each output line is one observation with these tab-separated fields: the system under test, the fault, the
//! outage in milliseconds, the same measurement for the two seconds before the fault, the number of lost
//! acknowledged rows, and the number of failed writes.
//!
//! With one writer, the outage is the longest time without an acknowledged write at the cluster endpoint
//! after the fault was requested. With several writers, each survivor has a line with its longest gap between
//! two acknowledged writes. The killed writer has a line with dashes, in which only the lost rows matter.
//!
//! FIRST is the ID of the first client, so that several rounds can share one table.

#[allow(dead_code, reason = "tests use the rest")]
#[path = "../tests/it/harness.rs"]
mod harness;
#[allow(dead_code, reason = "tests use the rest")]
#[path = "../tests/it/load.rs"]
mod load;

use std::ops::Range;
use std::time::{Duration, Instant};

use harness::{PlaygroundFixture, server_on, signal, sleep};
use load::{LoadResult, WriteLoad, create_table};
use mysql::{Conn, OptsBuilder};

/// Number of clients that write through the cluster endpoint.
const CLIENTS: u64 = 4;
/// How long the load runs undisturbed before the fault.
const BASELINE_DURATION: Duration = Duration::from_secs(2);
/// The cluster counts as recovered from a fault once each client has this many more acknowledged writes.
const WRITES_AFTER_RECOVERY: usize = 100;
/// A client reconnects if a statement gets no response within this time.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let number = |text: &str| text.parse::<u64>().expect("a number");
    let cluster =
        |manifest| PlaygroundFixture::up_exclusive(&std::fs::read_to_string(manifest).expect("a manifest"));
    match arguments[..] {
        ["single", manifest, rounds] => measure_single_master(&cluster(manifest), number(rounds)),
        ["multi", manifest, rounds] => measure_multi_master(&cluster(manifest), number(rounds)),
        ["servers", ports, pid, first] => measure_external_servers(ports, pid, number(first)),
        _ => panic!("usage: see the head of this file, or tests/bench/failover.sh --help"),
    }
}

fn start(addresses: &[OptsBuilder], first: u64) -> Vec<WriteLoad> {
    let clients = (first..).zip(addresses);
    clients
        .map(|(client, address)| WriteLoad::start_with_timeout(address.clone(), client, STATEMENT_TIMEOUT))
        .collect()
}

/// Lets all clients write undisturbed for a while. Returns the start of that period.
fn run_baseline(loads: &[WriteLoad]) -> Instant {
    loads.iter().for_each(|load| load.wait_for_writes(1));
    let begin = Instant::now();
    sleep(BASELINE_DURATION);
    begin
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}

fn measure_single_master(cluster: &PlaygroundFixture, rounds: u64) {
    let addresses = vec![cluster.address("cluster"); CLIENTS as usize];
    create_table(&mut cluster.connect("cluster"));
    let faults = [("SIGKILL", "kill", "start"), ("SIGTERM", "stop", "start"), ("SIGSTOP", "pause", "resume")];
    // Alternate the fault types, so that a burst of load on the host does not skew only one of them.
    for (number, (signal, fault, repair)) in (0..).zip((0..rounds).flat_map(|_| faults)) {
        let loads = start(&addresses, number * CLIENTS);
        let quiet = run_baseline(&loads);
        let victim = cluster.writer();
        let begin = Instant::now();
        cluster.playground(&[fault, &victim]);
        // The fault has taken effect, so any further writes are served by another instance.
        loads.iter().for_each(|load| load.wait_for_writes(WRITES_AFTER_RECOVERY));
        let end = Instant::now();
        cluster.playground(&[repair, &victim]);
        cluster.wait_for_replica(&victim);
        let mut result = LoadResult::default();
        for one in loads.into_iter().map(WriteLoad::stop) {
            result.acknowledged.extend(one.acknowledged);
            result.failures.extend(one.failures);
        }
        result.acknowledged.sort_unstable();
        let (missing, failed) =
            (result.lost_rows(&mut cluster.connect("cluster")).len(), result.failures.len());
        let recovery = milliseconds(result.longest_outage(&(begin..end)));
        let quiet = milliseconds(result.longest_gap(quiet..begin));
        println!("single-master\t{signal}\t{recovery:.1}\t{quiet:.1}\t{missing}\t{failed}");
        eprintln!("{signal} {}/{rounds}: {recovery:.0} ms", number / 3 + 1);
    }
}

fn measure_multi_master(cluster: &PlaygroundFixture, rounds: u64) {
    let endpoints = cluster.write_endpoints();
    let addresses: Vec<OptsBuilder> = endpoints.iter().map(|endpoint| cluster.address(endpoint)).collect();
    create_table(&mut cluster.connect(&endpoints[0]));
    for round in 0..rounds as usize {
        let victim = round % endpoints.len();
        let loads = start(&addresses, (round * endpoints.len()) as u64);
        let periods =
            run_with_fault(&loads, victim, || drop(cluster.playground(&["kill", &endpoints[victim]])));
        cluster.playground(&["start", &endpoints[victim]]);
        loads[victim].wait_for_writes(WRITES_AFTER_RECOVERY);
        report_survivors("multi-master", &addresses, victim, &periods, loads);
    }
}

fn measure_external_servers(ports: &str, pid: &str, first: u64) {
    let address = |port: &str| {
        let server = server_on(port.parse().expect("a port")).user(Some("root")).db_name(Some("app"));
        // Make reads wait for earlier acknowledged writes; otherwise rows still being replicated would count
        // as lost.
        server.init(vec!["SET SESSION wsrep_sync_wait = 1"])
    };
    let addresses: Vec<OptsBuilder> = ports.split(',').map(address).collect();
    if first == 0 {
        create_table(&mut Conn::new(addresses[0].clone()).expect("the server accepts connections"));
    }
    let loads = start(&addresses, first);
    let periods = run_with_fault(&loads, 0, || signal("KILL", &[pid.to_owned()]));
    report_survivors("galera", &addresses, 0, &periods, loads);
}

/// Runs a baseline period, injects the fault, and waits for writes on every survivor. Returns the baseline
/// and fault periods.
fn run_with_fault(loads: &[WriteLoad], victim: usize, fault: impl FnOnce()) -> [Range<Instant>; 2] {
    let quiet = run_baseline(loads);
    let begin = Instant::now();
    fault();
    let survivors = loads.iter().enumerate().filter(|(client, _)| *client != victim);
    survivors.for_each(|(_, load)| load.wait_for_writes(WRITES_AFTER_RECOVERY));
    // Include delayed effects in the fault period.
    sleep(BASELINE_DURATION);
    [quiet..begin, begin..Instant::now()]
}

fn report_survivors(
    subject: &str,
    addresses: &[OptsBuilder],
    victim: usize,
    periods: &[Range<Instant>; 2],
    loads: Vec<WriteLoad>,
) {
    let result: Vec<LoadResult> = loads.into_iter().map(WriteLoad::stop).collect();
    let witness = addresses[(victim + 1) % addresses.len()].clone();
    let mut witness = Conn::new(witness).expect("the server accepts connections");
    for (client, result) in result.iter().enumerate() {
        let missing = result.lost_rows(&mut witness).len();
        if client == victim {
            println!("{subject}\tSIGKILL\t-\t-\t{missing}\t0");
            continue;
        }
        let [quiet, gap] = periods.clone().map(|during| milliseconds(result.longest_gap(during)));
        println!("{subject}\tSIGKILL\t{gap:.1}\t{quiet:.1}\t{missing}\t{}", result.failures.len());
        eprintln!("{subject}: server {victim} killed, {client}: {gap:.0} ms");
        if let Some(first) = result.failures.first() {
            eprintln!("{subject}: a write on a survivor failed: {first}");
        }
    }
}
