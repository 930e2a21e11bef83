//! The tests of the simulation and the model. They share one executable, which is quicker to build than several.

mod archive;
mod blue_green;
mod checkpoints;
mod commit_cost;
mod disjoint_keys;
mod hot_rows;
mod injected_bugs;
mod lock_service;
mod locks_under_faults;
mod model;
mod random;
mod scenarios;
mod schema_changes;

/// With glibc's allocator, allocation takes a sixth of the simulation's CPU time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
