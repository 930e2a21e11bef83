//! Connects a simulated storage node's production lock server to the network.

use std::collections::BTreeSet;

use node_core::ids::{ConnectionId, Incarnation};
use node_core::locks::client::TICK_MS;
use node_core::locks::messages::LockRequest;
use node_core::locks::server::{LockPeer, LockServer};
use node_core::membership::DiskGenerations;

use super::SimStorageNode;
use crate::context::SimContext;
use crate::net::{
    Envelope, IncarnationId, LockMessage, MS, MessageBody, ProcessId, SimEvent, decode_connection_id,
    encode_connection_id,
};

#[derive(Default)]
pub(super) struct SimLockServer {
    server: LockServer,
    connections: BTreeSet<ConnectionId>,
    is_ticking: bool,
}

impl SimStorageNode {
    pub(super) fn on_lock_message(
        &mut self,
        from: IncarnationId,
        generation: u64,
        message: LockMessage,
        context: &mut SimContext,
    ) {
        let ProcessId::Instance(index) = from.process else { return };
        let connection = encode_connection_id(from.process, generation);
        let peer = LockPeer { connection, ordinal: index as u16, incarnation: Incarnation(from.incarnation) };
        let SimLockServer { server, connections, is_ticking } = &mut self.locks;
        match message {
            LockMessage::Open if self.live.is_some() => {
                connections.insert(connection);
                server.on_request(peer, LockRequest::Heartbeat { is_attached: false });
                if !std::mem::replace(is_ticking, true) {
                    self.tick_lock_server(context);
                }
            }
            LockMessage::Request(request) if connections.contains(&connection) => {
                server.on_request(peer, request)
            }
            _ if connections.remove(&connection) => server.on_disconnected(connection),
            _ => self.send_lock_message(connection, LockMessage::Close, context),
        }
        self.send_lock_replies(context);
    }

    pub(super) fn crash_lock_server(&mut self, context: &mut SimContext) {
        for connection in std::mem::take(&mut self.locks).connections {
            self.send_lock_message(connection, LockMessage::Close, context);
        }
    }

    fn tick_lock_server(&mut self, context: &mut SimContext) {
        self.locks.connections.iter().for_each(|connection| self.locks.server.tick(*connection));
        self.send_lock_replies(context);
        context.net.schedule(
            context.now + TICK_MS * MS,
            SimEvent::Node(self.incarnation_id(), Self::tick_lock_server),
        );
    }

    fn send_lock_replies(&mut self, context: &mut SimContext) {
        for (connection, reply) in self.locks.server.take_replies() {
            self.send_lock_message(connection, LockMessage::Reply(reply), context);
        }
    }

    fn send_lock_message(&self, connection: ConnectionId, message: LockMessage, context: &mut SimContext) {
        let (to, generation) = decode_connection_id(connection);
        context.send(Envelope {
            from: self.incarnation_id(),
            to,
            generation,
            disk_generations: DiskGenerations::default(),
            body: MessageBody::Lock(message),
        });
    }
}
