//! A failover demo. `demo MANIFEST...` starts each cluster, writes to it, kills an instance under that load,
//! and prints how long writes were interrupted and whether any row was lost.

#[allow(dead_code, reason = "tests use the rest")]
#[path = "../tests/it/harness.rs"]
mod harness;
#[allow(dead_code, reason = "tests use the rest")]
#[path = "../tests/it/load.rs"]
mod load;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use harness::{PlaygroundFixture, sleep};
use load::{WriteLoad, create_table};

/// How long clients write before an instance is killed.
const LOAD_BEFORE_KILL: Duration = Duration::from_secs(2);
const LOAD_AFTER_KILL: Duration = Duration::from_secs(4);

fn main() -> ExitCode {
    let lost: usize = std::env::args().skip(1).map(|manifest| run_demo(&manifest)).sum();
    if lost == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Starts one cluster, runs the demo and stops it. Returns the number of acknowledged rows that were lost.
fn run_demo(manifest: &str) -> usize {
    println!("== {manifest}");
    let began = Instant::now();
    let cluster = PlaygroundFixture::up_exclusive(
        &std::fs::read_to_string(manifest).expect("the manifest is readable"),
    );
    println!("Ready after {:.1} s.", began.elapsed().as_secs_f64());
    let (endpoints, victim) = (cluster.write_endpoints(), cluster.writer());
    create_table(&mut cluster.connect(&endpoints[0]));

    println!("Writing through {} for {LOAD_BEFORE_KILL:?}, then killing {victim} …", endpoints.join(", "));
    let loads = WriteLoad::start_on_all_writers(&cluster, 1);
    sleep(LOAD_BEFORE_KILL);
    cluster.playground(&["kill", &victim]);
    sleep(LOAD_AFTER_KILL);
    let survivor = endpoints
        .iter()
        .find(|endpoint| **endpoint != victim)
        .expect("another instance or the cluster endpoint remains");
    let mut witness = cluster.connect(survivor);
    let mut all_lost = 0;
    println!("  {:<10} {:>8} {:>12} {:>6}", "CONNECTION", "WRITTEN", "LONGEST GAP", "LOST");
    for (endpoint, load) in endpoints.iter().zip(loads) {
        let result = load.stop();
        let (written, lost) = (result.acknowledged.len(), result.lost_rows(&mut witness).len());
        let gap = format!("{} ms", result.longest_gap(..).as_millis());
        let note = if *endpoint == victim { "  (killed)" } else { "" };
        println!("  {endpoint:<10} {written:>8} {gap:>12} {lost:>6}{note}");
        assert!(written > 0, "no write succeeded through {endpoint}");
        all_lost += lost;
    }
    match all_lost {
        0 => println!("Every acknowledged row is there.\n"),
        lost => println!("{lost} acknowledged rows are LOST.\n"),
    }
    all_lost
}
