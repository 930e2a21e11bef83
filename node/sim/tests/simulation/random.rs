//! Runs the simulation with many seeds (`make sim SEEDS=N`), or reproduces one seed (`make sim SEED=x`).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use node_sim::{SimConfig, SimReport, Simulation};

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

struct SeedResults {
    total: SimReport,
    failed: Vec<u64>,
    last_progress_at: Instant,
}

/// Every fifth seed also runs on one storage node, as a temporary cluster has.
fn run_seed(seed: u64, trace: bool) -> SimReport {
    let setup = SimConfig { trace, ..SimConfig::random(seed) };
    let mut report = Simulation::new(seed, setup).run();
    if seed.is_multiple_of(5) {
        report += Simulation::new(seed, SimConfig { nodes: 1, trace, ..SimConfig::random(seed) }).run();
    }
    report
}

#[test]
fn acknowledged_writes_survive_and_rejected_writes_never_appear() {
    if let Some(seed) = number("SEED") {
        println!("{:#?}", SimConfig::random(seed));
        let report = run_seed(seed, number("SIM_TRACE").is_some());
        println!("seed {seed}: {report:?}");
        return;
    }
    let seeds = number("SEEDS").unwrap_or(200);
    let first = number("FIRST_SEED").unwrap_or(0);
    let started = Instant::now();
    let next = AtomicU64::new(0);
    let tally = Mutex::new(SeedResults {
        total: SimReport::default(),
        failed: Vec::new(),
        last_progress_at: started,
    });
    let work = || {
        loop {
            let done = next.fetch_add(1, Ordering::Relaxed);
            if done >= seeds {
                return;
            }
            let seed = first + done;
            let result = catch_unwind(AssertUnwindSafe(|| run_seed(seed, false)));
            let mut tally = tally.lock().expect("the mutex is not poisoned");
            match result {
                Ok(report) => tally.total += report,
                Err(_) => {
                    println!("seed {seed} failed");
                    tally.failed.push(seed);
                }
            }
            if tally.last_progress_at.elapsed() > Duration::from_secs(10) {
                tally.last_progress_at = Instant::now();
                println!("{done} of {seeds} seeds, {} failed", tally.failed.len());
            }
        }
    };
    std::thread::scope(|scope| {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        for _ in 0..threads {
            scope.spawn(work);
        }
    });
    let tally = tally.into_inner().expect("the mutex is not poisoned");
    let seconds = started.elapsed().as_secs_f64();
    println!("{:?}", tally.total);
    println!("{seconds:.1} s, {:.0} seeds/s", seeds as f64 / seconds);
    println!("{seeds} seeds, {} failed", tally.failed.len());
    assert!(tally.failed.is_empty(), "replay with make sim SEED=<seed>: {:?}", tally.failed);
}
