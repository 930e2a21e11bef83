//! The commit protocol as a model: every interleaving of a small volume is visited (stateright), instead of
//! some of a large one as in [`crate::World`].
//!
//! What is modelled is the rules of `docs/rfcs/0001-commit-protocol.md`, as `node_core::acceptor`,
//! `coordinator` and `ordering` follow them; `docs/rfcs/0002-model.md` says what was covered and measured,
//! and what is only argued. A change of a rule begins here.
//!
//! - `rules`: every way to leave one out or to bend it.
//! - `setup`: quorums, transactions, who recovers and fences.
//! - `state`, `node`, `voting`, `recovery`, `properties`: votes, ballots, checks, fences, folding.
//! - `streams`: order, vectors, acknowledgement. `reads`: of the present, without a question. `barrier`: schema changes.
//! - `purge`: tombstones that are removed, and keys that are written again.
//! - [`catalogue`]: what is run; [`run`]: running it.

mod barrier;
pub mod catalogue;
mod node;
mod properties;
mod purge;
mod reads;
mod recovery;
mod rules;
pub mod run;
mod setup;
mod state;
mod streams;
mod voting;
