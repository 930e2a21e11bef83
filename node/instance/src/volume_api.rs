//! The boundary between the engine and the thread that talks to storage nodes.
//!
//! The engine calls [`Volume`] from SQL threads, and every call may block the caller. The volume thread in
//! turn tells the engine what has been decided: see [`crate::engine::Engine`], whose `apply`, `reset`,
//! `set_seat` and `fence` belong to it. Neither side calls the other while it holds a lock of its own.

use std::sync::atomic::AtomicBool;

use node_core::ids::TxnId;
use node_core::wire::{Block, ReadBlock};
use node_sql::store::StoreError;

pub use node_core::coordinator::Proposal;
pub use node_core::instance::CommitError;

/// The volume as the engine sees it. Every method but `lease_valid` may block.
pub trait Volume: Send + Sync + 'static {
    /// Reads a block from a storage node. The answer covers at least one row, however large.
    fn read_block(&self, request: ReadBlock) -> Result<Block, StoreError>;
    /// Proposes a transaction and waits for its outcome. When this returns `Ok`, `Engine::apply` has
    /// already been called with the transaction. It has changes, and no key is both written and checked.
    fn commit(&self, proposal: Proposal) -> Result<TxnId, CommitError>;
    /// Returns once the engine has applied every commit acknowledged anywhere before this call, or `killed` is set.
    fn read_index(&self, killed: &AtomicBool) -> Result<(), StoreError>;
    /// Returns once the engine has applied every transaction that was committed before this call, acknowledged or not.
    /// Unlike [`Volume::read_index`] it always asks a read quorum: a read lease covers acknowledged commits only.
    fn barrier(&self, killed: &AtomicBool) -> Result<(), StoreError>;
    /// Single-master writer: whether reads may be served now, because no other writer can have committed.
    /// Asked after a snapshot has been taken. True for replicas and in multi-master mode.
    fn lease_valid(&self) -> bool;
}
