//! A deterministic simulation of `node-core`: storage nodes, instances, clients and an unreliable network,
//! all driven by one seed.
//!
//! `docs/rfcs/0003-simulation.md` describes what is simulated and checked. The production code of `node-core`
//! makes all decisions, and [`storage`] and [`instance`] replace the I/O layers around it. [`net`], [`disk`]
//! and [`rows`] inject failures. The [`oracle`] checks every step, and [`consistency_checker`] checks what
//! the clients saw.
//!
//! The crate also contains a [`model`] of the same protocol, which explores every interleaving of a small
//! configuration.

#![allow(missing_docs, reason = "items are documented where names and types are not enough")]

mod archive;
mod bulk_payloads;
mod checkpoints;
mod context;
mod disk;
mod faults;
mod instance;
mod lock_service;
pub mod model;
mod net;
mod oracle;
mod random;
mod rows;
mod storage;
mod traffic;
mod world;

pub use checkpoints::VolumeCheckpoint;
pub use faults::{FaultRates, SimBug};
pub use lock_service::{LockFaults, LockSimReport, LockSimulation};
pub use net::ProcessId;
pub use oracle::SimReport;
pub use random::Random;
pub use traffic::TrafficCounts;
pub use world::{SimConfig, Simulation, UpdateClient};
