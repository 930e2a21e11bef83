//! A model of the commit protocol. The model checker (stateright) explores every interleaving of a small
//! volume, whereas [`crate::Simulation`] samples interleavings of a large one.
//!
//! The model covers the rules of `docs/rfcs/0001-commit-protocol.md` as implemented by `node_core::acceptor`,
//! `coordinator` and `ordering`. `docs/rfcs/0002-model.md` lists what is covered and what is only argued.
//! Change the model first when you change a rule.
//!
//! - `rules`: the bugs that can be injected by omitting or weakening a rule.
//! - `setup`: quorums, transactions, recoverers and fencers.
//! - `state`, `node`, `voting`, `recovery`, `properties`: votes, ballots, read checks, fences and folding.
//! - `streams`: ordering, version vectors and acknowledgement.
//! - `reads`: linearizable reads under a lease.
//! - `barrier`: schema changes.
//! - `cluster_locks`: taking a lock from an instance that appears to have failed.
//! - `purge`: removing tombstones and rewriting purged keys.
//! - `dead_ranges`: removing the rows of dropped tables.
//! - [`catalogue`]: the cases to check.
//! - [`run`]: runs a case.

pub mod check_cases;
mod cluster_locks;
mod dead_ranges;
mod injected_bugs;
mod node;
mod properties;
mod purge;
mod read_lease;
mod recovery;
pub mod run;
mod schema_barrier;
mod setup;
mod state;
mod txn_ordering;
mod voting;
