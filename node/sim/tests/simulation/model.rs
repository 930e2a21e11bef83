//! Checks the model of the commit protocol. Run it with `make model`, or with `make model FULL=1` for the
//! larger configurations.
//!
//! - `MODEL=standard` or `MODEL=full` selects the tier. By default, only the quick cases run.
//! - `ONLY=words` runs the cases whose name contains these words, regardless of tier, and prints their
//!   traces.
//! - `CASE_TIMEOUT=seconds` sets the timeout after which a case fails.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use node_sim::model::check_cases;
use node_sim::model::run::{ModelCheckCase, ModelCheckReport, ModelTestTier, run};

fn name_filter() -> String {
    std::env::var("ONLY").unwrap_or_default()
}

fn selected_cases() -> Vec<ModelCheckCase> {
    let only = name_filter();
    let tier = match std::env::var("MODEL").unwrap_or_default().as_str() {
        "" => ModelTestTier::Quick,
        "standard" => ModelTestTier::Standard,
        "full" => ModelTestTier::Full,
        other => panic!("MODEL must be standard or full, not {other:?}"),
    };
    let chosen =
        |case: &ModelCheckCase| if only.is_empty() { case.tier <= tier } else { case.name.contains(&only) };
    check_cases::all().into_iter().filter(chosen).collect()
}

/// Returns the time limit for one case.
fn case_timeout() -> Duration {
    const DEFAULT_SECONDS: u64 = 600;
    let text = std::env::var("CASE_TIMEOUT").unwrap_or_default();
    let seconds = if text.is_empty() {
        DEFAULT_SECONDS
    } else {
        text.parse().expect("`CASE_TIMEOUT` must be a number of seconds")
    };
    Duration::from_secs(seconds)
}

/// Runs the cases on two threads, each case on one of them, and prints each report as it comes.
fn run_all(cases: &[ModelCheckCase]) -> Vec<ModelCheckReport> {
    let threads = thread::available_parallelism().map_or(1, usize::from).min(2);
    let next = AtomicUsize::new(0);
    let (send, reports) = mpsc::channel();
    thread::scope(|scope| {
        for _ in 0..threads {
            let (send, next) = (send.clone(), &next);
            scope.spawn(move || {
                while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
                    send.send(run(case, case_timeout())).expect("the receiver outlives the scope");
                }
            });
        }
        drop(send);
        reports.iter().inspect(|report| println!("{}", report.line)).collect()
    })
}

#[test]
fn the_rules_hold_and_every_injected_bug_is_detected() {
    let cases = selected_cases();
    let reports = run_all(&cases);
    let failed: Vec<&ModelCheckReport> =
        reports.iter().filter(|report| report.describe_failure.is_some()).collect();
    for report in &reports {
        if report.describe_failure.is_some() || !name_filter().is_empty() {
            println!("\n{}: {:?}\n{}", report.name, report.witnessed, report.trace);
        }
    }
    println!("{} models, {} failed", reports.len(), failed.len());
    assert!(failed.is_empty(), "{:?}", failed.iter().map(|report| report.name).collect::<Vec<_>>());
}

#[test]
fn names_in_the_catalogue_are_unique() {
    let mut names: Vec<&str> = check_cases::all().iter().map(|case| case.name).collect();
    let all = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), all);
}
