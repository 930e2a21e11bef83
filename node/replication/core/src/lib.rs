//! The distributed database's protocol logic as pure state machines, without I/O, clocks, threads or
//! randomness.
//!
//! The protocol is leaderless quorum voting with recovery by ballots. `docs/rfcs/0001-commit-protocol.md`
//! states its rules and the invariants that this crate maintains.
//!
//! | module | responsibility |
//! |---|---|
//! | [`ids`] | identifiers, positions, key versions and version vectors |
//! | [`quorum`] | quorum sizes |
//! | [`acceptor`] | a storage node's votes and promises |
//! | [`coordinator`] | an instance's proposals, and recovery of undecided transactions |
//! | [`instance`] | the instance state machine: writer slot, pending commits and reads |
//! | [`ordering`] | the order in which decided transactions are applied |
//! | [`election`] | writer election in single-master mode |
//! | [`lease`] | the single-master writer's lease for local reads |
//! | [`membership`] | volume formation and disk generations |
//! | [`readmission`] | rejoining after the loss of a disk |
//! | [`catch_up`] | fetching missed transactions from peers |
//! | [`feed`] | streaming decided transactions to subscribers |
//! | [`connected_instances`] | the instances connected to a storage node, and the low-water mark |
//! | [`state_machine`] | the storage state machine: request handling and log writes |
//! | [`locks`] | row locks, lock waits, deadlock detection, and the lock server |
//! | [`locked_keys`] | a transaction's locked keys, writes and read checks |
//! | [`commit_groups`] | merging the transactions on a hot row into one proposal |
//! | [`read_ranges`] | gap locks as part of a proposal |
//! | [`links`] | storage node liveness and the choice of feed source |
//! | [`block_reads`] | routing and retrying block reads |
//! | [`read_index`] | linearizable reads |
//! | [`round_trip`] | timeouts that follow the measured round trip |
//! | [`cache`] | cached blocks of rows with version chains |
//! | [`purge`] | removing tombstones, and rewriting purged keys |
//! | [`storable`] | the row store's limits on keys and values |
//! | [`invariants`] | assertions of the invariants |
//! | [`injected_bugs`] | deliberate protocol violations for tests |
//! | [`wire`] | messages and their encoding |

#![allow(missing_docs, reason = "comments say what names and types do not")]

pub mod acceptor;
mod apply_order;
mod block_reads;
pub mod cache;
mod catch_up;
pub mod commit_groups;
pub mod connected_instances;
pub mod coordinator;
pub mod dead_ranges;
pub mod election;
pub mod feed;
#[cfg(test)]
mod fixtures;
pub mod ids;
pub mod injected_bugs;
pub mod instance;
pub mod invariants;
mod lease;
pub mod liveness;
pub mod locked_keys;
pub mod locks;
pub mod membership;
pub mod parent_checks;
pub mod purge;
pub mod quorum;
mod read_index;
mod read_leases;
pub mod read_ranges;
pub mod readmission;
mod round_trip;
pub mod state_machine;
pub mod storable;
mod storage_links;
pub mod txn;
pub mod wire;
