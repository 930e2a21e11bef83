//! Tests the engine over an in-memory volume: transactions, locks, snapshots, caching, and two concurrent
//! instances.

#![allow(clippy::disallowed_methods, reason = "these tests run on native threads")]

mod binary_log;
mod cache;
mod conflicts;
mod fake_volume;
mod hot_rows;
mod locks;
mod parent_locks;
mod prepared;
mod ranges;
mod transactions;
