//! The instances connected to this node, with their connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_core::coordinator::Millis;
use node_core::ids::{ConnectionId, Vector};
use node_core::instances::{DEPARTED_MS, Instances};
use node_core::wire::Peer;

use crate::connection::Connection;

pub(crate) struct Registry {
    pub(crate) known: Instances,
    connections: BTreeMap<ConnectionId, Arc<Connection>>,
}

impl Registry {
    /// At the node's start, so long after it took its disk.
    pub(crate) fn new(now: Millis) -> Registry {
        Registry { known: Instances::new(0, now, DEPARTED_MS), connections: BTreeMap::new() }
    }
    pub(crate) fn connected(&mut self, connection: &Arc<Connection>, now: Millis) {
        self.known.connected(&connection.peer, connection.id, now);
        if let Peer::Instance { run, .. } = connection.peer {
            self.known.set_version(run, connection.version);
        }
        self.connections.insert(connection.id, connection.clone());
    }
    /// A connection is gone; `ended`: because the other side closed it, or is gone itself.
    pub(crate) fn disconnected(&mut self, connection: &Connection, ended: bool, now: Millis) {
        if let Peer::Instance { run, .. } = connection.peer {
            self.known.disconnected(run, connection.id, ended, now);
        }
        self.connections.remove(&connection.id);
    }
    /// A reader has applied this. Whom to tell, if it says so over its connection.
    pub(crate) fn applied(&mut self, by: &Connection, applied: &Vector) -> Vec<Arc<Connection>> {
        match by.peer {
            Peer::Instance { run, .. } if self.known.applied(run, by.id, applied) => {
                self.instances().into_iter().filter(|other| other.id != by.id).collect()
            }
            Peer::Instance { .. } | Peer::Storage { .. } | Peer::Archive { .. } => Vec::new(),
        }
    }
    pub(crate) fn instances(&self) -> Vec<Arc<Connection>> {
        self.known.connections().filter_map(|id| self.connections.get(&id).cloned()).collect()
    }
}
