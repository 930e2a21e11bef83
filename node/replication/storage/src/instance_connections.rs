//! Tracks the instances connected to this storage node, and their connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_core::connected_instances::{ConnectedInstances, DEPARTED_RETENTION_MS};
use node_core::coordinator::Millis;
use node_core::ids::{ConnectionId, VersionVector};
use node_core::wire::PeerIdentity;

use crate::connection::Connection;

pub(crate) struct InstanceConnections {
    pub(crate) registry: ConnectedInstances,
    connections: BTreeMap<ConnectionId, Arc<Connection>>,
}

impl InstanceConnections {
    /// Creates an empty registry. `now` is the time since the node locked its data directory.
    pub(crate) fn new(now: Millis) -> InstanceConnections {
        InstanceConnections {
            registry: ConnectedInstances::new(0, now, DEPARTED_RETENTION_MS),
            connections: BTreeMap::new(),
        }
    }
    pub(crate) fn add_connection(&mut self, connection: &Arc<Connection>, now: Millis) {
        self.registry.on_connected(&connection.peer, connection.id, now);
        self.connections.insert(connection.id, connection.clone());
    }
    /// Removes a connection. `closed_by_peer` is true if the peer closed it or exited.
    pub(crate) fn remove_connection(&mut self, connection: &Connection, closed_by_peer: bool, now: Millis) {
        if let PeerIdentity::Instance { incarnation: run, .. } = connection.peer {
            self.registry.on_disconnected(run, connection.id, closed_by_peer, now);
        }
        self.connections.remove(&connection.id);
    }
    /// Records an instance's applied position and returns the connections of the other instances that must be
    /// notified.
    pub(crate) fn record_applied(
        &mut self,
        by: &Connection,
        applied: &VersionVector,
    ) -> Vec<Arc<Connection>> {
        let PeerIdentity::Instance { incarnation, .. } = by.peer else { return Vec::new() };
        let writers = self.registry.record_applied(incarnation, by.id, applied);
        writers.into_iter().filter_map(|id| self.connection(id)).collect()
    }
    pub(crate) fn connection(&self, id: ConnectionId) -> Option<Arc<Connection>> {
        self.connections.get(&id).cloned()
    }
    pub(crate) fn instance_connections(&self) -> Vec<Arc<Connection>> {
        self.registry.connections().filter_map(|id| self.connection(id)).collect()
    }
}
