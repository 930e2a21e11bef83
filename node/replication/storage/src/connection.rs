//! The state of an incoming connection, shared by the storage node's threads.

use node_core::ids::ConnectionId;
use node_core::membership::DiskGenerations;
use node_core::wire::{PeerIdentity, Reply, WriterSlotSet};
use node_locks::Mutex;
use tokio::sync::Notify;

use crate::transport::Sender;

/// An incoming connection whose peer has identified itself.
pub(crate) struct Connection {
    /// Unique within this incarnation of the process.
    pub(crate) id: ConnectionId,
    pub(crate) peer: PeerIdentity,
    /// The negotiated wire version.
    pub(crate) version: u8,
    pub(crate) sender: Sender<Reply>,
    /// The writers that send their commits directly to this peer, so that its feed may delay them.
    pub(crate) direct_writers: Mutex<WriterSlotSet>,
    /// Notified when an archive requests a base backup on this connection.
    pub(crate) backup_requested: Notify,
    /// The disk generation numbers, which increase when a storage node's disk is replaced, that were last
    /// sent to this peer.
    pub(crate) sent_generations: Mutex<DiskGenerations>,
}
