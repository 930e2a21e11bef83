//! The simulation is known to be able to fail: each mistake that is made on purpose is found, among fewer seeds
//! than continuous integration tries.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use node_core::mistakes::Mistake;
use node_sim::{Plant, Setup, World};

/// How many seeds a planted mistake may survive; `make test` tries 3000 without one.
const SEEDS_MAX: u64 = 1_000;

fn message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}

/// The seed's world with more of the faults that the mistake takes to show: by themselves they are rare.
fn prone_to(plant: Plant, mut setup: Setup) -> Setup {
    setup.plant = plant;
    let faults = &mut setup.faults;
    match plant {
        Plant::Core(Mistake::RepliesBeforeWrite | Mistake::SegmentDroppedEarly) => {
            (faults.blackout, faults.node_crash, faults.slow_disk) = (15, 40, 100);
        }
        Plant::Core(Mistake::RecordSentAgain) => (faults.cut, faults.lost) = (80, 0),
        Plant::Core(Mistake::BaseNotLearnt) => {
            (faults.lost, faults.node_crash, faults.instance_crash) = (15, 40, 25);
        }
        Plant::PromiseLostWithDisk => (faults.lost_disk, faults.instance_crash) = (20, 25),
        Plant::BarrierTrustsLease => setup.schema_changes = true,
        _ => {}
    }
    setup
}

/// The first seed found that fails with the plant, and how.
fn find(plant: Plant) -> Option<(u64, String)> {
    let next = AtomicU64::new(0);
    let found: Mutex<Option<(u64, String)>> = Mutex::new(None);
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= SEEDS_MAX {
                return;
            }
            let setup = prone_to(plant, Setup::random(seed));
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| World::new(seed, setup).run())) {
                next.store(SEEDS_MAX, Ordering::Relaxed);
                let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
                found.get_or_insert((seed, message(&*panic)));
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        scope.spawn(work);
    });
    found.into_inner().unwrap_or_else(PoisonError::into_inner)
}

/// The heartbeat behind bulk and the forgotten lease have scenarios of their own.
const PLANTS: [Plant; 15] = [
    Plant::Core(Mistake::RepliesBeforeWrite),
    Plant::Core(Mistake::SegmentDroppedEarly),
    Plant::Core(Mistake::VersionForgotten),
    Plant::Core(Mistake::SkipMustCommit),
    Plant::Core(Mistake::BaseNotLearnt),
    Plant::Core(Mistake::DecisionForgotten),
    Plant::Core(Mistake::IndexTooFew),
    Plant::Core(Mistake::RecordSentAgain),
    Plant::Core(Mistake::ReadersForgotten),
    Plant::Core(Mistake::OrphansOverlooked),
    Plant::Core(Mistake::HeightsRestart),
    Plant::Core(Mistake::FloorComparedByHeight),
    Plant::Core(Mistake::TombstonePurgedEarly),
    Plant::PromiseLostWithDisk,
    Plant::BarrierTrustsLease,
];

#[test]
fn every_planted_mistake_is_found() {
    let mut survived = Vec::new();
    for plant in PLANTS {
        match find(plant) {
            Some((seed, how)) => println!("{plant:?} is found by seed {seed}: {how}"),
            None => survived.push(plant),
        }
    }
    assert!(survived.is_empty(), "{survived:?} survived {SEEDS_MAX} seeds");
}

/// What is found is the mistake and not the faults.
#[test]
fn without_the_mistakes_such_worlds_do_not_fail() {
    for (plant, seed) in PLANTS.into_iter().flat_map(|plant| (0..20).map(move |seed| (plant, seed))) {
        let (usual, prone) = (Setup::random(seed), prone_to(plant, Setup::random(seed)));
        if (prone.faults, prone.schema_changes) != (usual.faults, usual.schema_changes) {
            println!("faults for {plant:?}, seed {seed}");
            World::new(seed, Setup { plant: Plant::Nothing, ..prone }).run();
        } // The others are worlds of `tests/random.rs`.
    }
}
