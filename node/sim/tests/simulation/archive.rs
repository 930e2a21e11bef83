//! Tests point-in-time recovery under random faults. A base backup and the later history must give what had
//! been decided at a random time, and another simulation must be able to continue from there. `MOMENTS=N`
//! sets the number of runs, and `SEED=x` the first one.

use node_sim::{SimBug, SimConfig, SimReport, Simulation, VolumeCheckpoint};

fn run_count() -> u64 {
    std::env::var("MOMENTS").ok().and_then(|text| text.parse().ok()).unwrap_or(200)
}

fn run_and_restore(number: u64, injected_bug: SimBug) -> (SimReport, Option<VolumeCheckpoint>) {
    Simulation::new(number, SimConfig { injected_bug, archive: true, ..SimConfig::random(number) })
        .run_and_restore()
}

#[test]
fn point_in_time_restore_has_acknowledged_writes_and_can_bootstrap() {
    let mut reached = 0;
    let first = std::env::var("SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(0);
    for number in first..first + run_count() {
        println!("world {number}");
        let (_, Some(then)) = run_and_restore(number, SimBug::None) else { continue };
        reached += 1;
        if number % 4 == 0 {
            Simulation::from_checkpoint(number, SimConfig::random(number ^ 0xbac), then).run();
        }
    }
    println!("{reached} of {} runs had a restorable time", run_count());
    assert!(reached * 3 > run_count() * 2);
}

#[test]
fn unnoticed_archive_gap_is_detected() {
    let wrong =
        |number| std::panic::catch_unwind(|| drop(run_and_restore(number, SimBug::GapUnnoticed))).is_err();
    let found = (0..300).find(|number| wrong(*number));
    println!("found by world {found:?}");
    assert!(found.is_some());
}
