//! Runs this node's lock server ([`node_core::locks::server`]) for the instances that connect to it.
//!
//! Each instance uses a dedicated connection for locks. The connection's task handles the requests, so lock
//! requests do not queue behind proposals.

use std::collections::HashMap;
use std::time::Duration;

use node_core::ids::ConnectionId;
use node_core::locks::client::TICK_MS;
use node_core::locks::messages::LockRequest;
use node_core::locks::server::{LockPeer, LockServer};
use node_core::wire::{Reply, Request};
use node_locks::Mutex;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::transport::{Receiver, Sender};

#[derive(Default)]
struct LockServiceState {
    server: LockServer,
    senders: HashMap<ConnectionId, Sender<Reply>>,
}

/// The lock server and the connections of its instances.
#[derive(Default)]
pub(crate) struct LockService(Mutex<LockServiceState>);

impl LockService {
    /// Serves one instance's connection until the connection closes or the node stops.
    pub(crate) async fn serve(
        &self,
        peer: LockPeer,
        sender: Sender<Reply>,
        mut receiver: Receiver<Request>,
        stop: &CancellationToken,
    ) {
        self.0.lock().senders.insert(peer.connection, sender);
        // The first reply tells the instance the negotiated wire version.
        self.update(|server| server.on_request(peer, LockRequest::Heartbeat { is_attached: false }));
        let mut ticks = tokio::time::interval(Duration::from_millis(TICK_MS));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let requests = tokio::select! {
                biased;
                () = stop.cancelled() => break,
                _ = ticks.tick() => {
                    self.update(|server| server.tick(peer.connection));
                    continue;
                }
                requests = receiver.recv() => requests,
            };
            let Ok(Some(requests)) = requests else { break };
            self.update(|server| {
                for request in requests {
                    if let Request::Locks(request) = request {
                        server.on_request(peer, request);
                    }
                }
            });
        }
        self.0.lock().senders.remove(&peer.connection);
        // A stopping node must not pass the locks on, because their holders restore them on the next server.
        if !stop.is_cancelled() {
            self.update(|server| server.on_disconnected(peer.connection));
        }
    }

    /// Calls the lock server and sends its replies.
    fn update(&self, call: impl FnOnce(&mut LockServer)) {
        let mut state = self.0.lock();
        call(&mut state.server);
        for (connection, reply) in state.server.take_replies() {
            if let Some(sender) = state.senders.get(&connection) {
                // If the connection is closed, its task releases the instance's locks.
                let _ = sender.send(&Reply::Locks(reply));
            }
        }
    }
}
