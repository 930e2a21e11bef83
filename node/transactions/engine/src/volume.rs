//! The interface between the engine and the volume thread.
//!
//! The engine calls [`Volume`] from SQL threads, and those calls may block. The volume thread delivers
//! decisions and role changes through the `apply`, `reset`, `set_writer_slot` and `fence` methods of
//! [`crate::Engine`]. Neither side calls the other while holding one of its own locks.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use node_core::ids::TxnId;
use node_core::wire::{BlockRequest, ReservedIds, RowBlock};
use node_store_api::row_store::{StoreError, WriterIds};

pub use node_core::coordinator::Proposal;
pub use node_core::instance::CommitError;

/// The engine's interface to the volume. Every method except `is_lease_valid` may block.
pub trait Volume: Send + Sync + 'static {
    /// Reads blocks (contiguous ranges of rows) from a storage node, for the first of the request's ranges and
    /// possibly for the following ones. Each block covers at least one row, however large.
    fn read_blocks(&self, request: BlockRequest) -> Result<Vec<RowBlock>, StoreError>;
    /// Proposes a transaction and waits for its outcome. When this returns `Ok`, `Engine::apply` has already
    /// been called with the transaction. The proposal must contain at least one write.
    fn commit(&self, proposal: Proposal) -> Result<TxnId, CommitError>;
    /// Adds to the statistics that a committed proposal, which took `latency`, carried `count` more transactions.
    fn count_merged_commits(&self, _count: usize, _latency: Duration) {}
    /// Calls `Engine::skip_reserved_ids` on the other instances, and returns the results that arrive in time.
    fn announce_reserved_ids(&self, _reserved: ReservedIds) -> Vec<WriterIds> {
        Vec::new()
    }
    /// Returns once the engine has applied every commit acknowledged anywhere before this call, or `killed` is set.
    fn read_index(&self, killed: &AtomicBool) -> Result<(), StoreError>;
    /// Returns once the engine has applied every transaction that was committed before this call,
    /// acknowledged or not. Unlike [`Volume::read_index`], it always queries a read quorum of storage nodes,
    /// because a read lease guarantees only that acknowledged commits are visible.
    fn barrier(&self, killed: &AtomicBool) -> Result<(), StoreError>;
    /// Returns whether the single-master writer's lease is valid, which proves that no other writer can have
    /// committed. Call this after taking a snapshot. It is always true for replicas and in multi-master mode.
    fn is_lease_valid(&self) -> bool;
}
