//! Every decision of the distributed database, as pure code: no IO, no clock, no threads, no randomness.
//!
//! The protocol is leaderless quorum voting with recovery by ballots; `docs/rfcs/0001-commit-protocol.md`
//! states its rules and the invariants that this crate keeps. Each module decides one thing:
//!
//! | module | decides |
//! |---|---|
//! | [`ids`] | names of things: streams, positions, versions, vectors |
//! | [`quorum`] | how many answers are enough |
//! | [`acceptor`] | a storage node's votes and promises |
//! | [`coordinator`] | an instance's proposals and the recovery of anybody's transactions |
//! | [`instance`] | all of an instance's side together: its seat, who waits for which commit and which read |
//! | [`ordering`] | in which order decided transactions are applied |
//! | [`election`] | who becomes the writer, and when |
//! | [`lease`] | until when the writer may serve reads by itself |
//! | [`membership`] | how a volume forms, and which disk stands behind a storage node's number |
//! | [`join`] | how a disk that lost its votes comes back as a new one |
//! | [`catch_up`] | what a storage node fetches from which peer, and when it is too far behind |
//! | [`feed`] | what a subscriber to the decided history is sent |
//! | [`instances`] | what a storage node tells of the instances, and the oldest snapshot they read |
//! | [`keeper`] | what a storage node does with what it is asked, and when its log is written |
//! | [`locks`] | local row locks, waits and deadlocks |
//! | [`held`] | what a transaction that has locked keys writes and checks |
//! | [`links`] | which storage nodes are there, and which one the feed comes from |
//! | [`blocks`] | which storage node is asked for rows, and which next |
//! | [`present`] | what a reader must have applied to see the present |
//! | [`cache`] | blocks of rows with version chains |
//! | [`purge`] | when tombstones are removed, and how a purged key is written again |
//! | [`storable`] | which keys and values the row store takes |
//! | [`mistakes`] | nothing: breaks a rule where a test asks for it |
//! | [`wire`] | messages as bytes |

#![allow(missing_docs, reason = "comments say what names and types do not")]

pub mod acceptor;
mod blocks;
pub mod cache;
mod catch_up;
pub mod coordinator;
pub mod election;
pub mod feed;
#[cfg(test)]
mod fixtures;
pub mod held;
pub mod ids;
pub mod instance;
pub mod instances;
pub mod join;
pub mod keeper;
mod lease;
mod links;
pub mod locks;
pub mod membership;
pub mod mistakes;
mod ordering;
mod present;
pub mod purge;
pub mod quorum;
mod readers;
pub mod storable;
pub mod txn;
pub mod wire;
