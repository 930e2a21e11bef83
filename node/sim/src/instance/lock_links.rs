//! Simulates an instance's connections to the lock servers, for `borealis_row_locks = CLUSTER`.

use std::sync::Arc;

use node_core::locks::client::TICK_MS;
use node_core::locks::messages::LockRequest;
use node_core::membership::DiskGenerations;
use node_engine::{LockRequestSender, LockServerClient};
use node_locks::{Mutex, runtime};

use super::SimInstance;
use super::threads::{sleep, with_host};
use crate::context::SimContext;
use crate::net::{Envelope, LockMessage, MS, MessageBody, ProcessId};
use crate::storage::storage_id;

#[derive(Default)]
pub(super) struct SimLockLinks {
    /// The number of the open connection to each storage node.
    connections: Vec<Option<u64>>,
    /// The client's unsent requests, each with its storage node.
    outbox: Arc<Mutex<Vec<(usize, LockRequest)>>>,
}

impl SimInstance {
    pub(super) fn start_lock_client(&mut self) {
        self.lock_links.connections = vec![None; self.connections.len()];
        let run = |client: Arc<LockServerClient>| loop {
            for _ in 0..2 {
                with_host(SimInstance::maintain_lock_links);
                sleep(TICK_MS * MS / 2);
            }
            client.tick();
        };
        let start = move |client| runtime::spawn("locks", move || run(client)).expect("it is a coroutine");
        self.engine
            .lock_server
            .get_or_init(|| Arc::new(LockServerClient::new(self.connections.len(), start)))
            .start();
    }

    /// Reconnects, or disconnects if the instance cannot commit.
    fn maintain_lock_links(&mut self, context: &mut SimContext) {
        let has_failed = self.machine.status().has_failed;
        for node in 0..self.lock_links.connections.len() {
            if has_failed {
                self.send_lock_message(node, LockMessage::Close, context);
                self.on_lock_message(node, self.lock_links.connections[node], LockMessage::Close);
            } else if self.lock_links.connections[node].is_none() {
                self.generation += 1;
                self.lock_links.connections[node] = Some(self.generation);
                self.send_lock_message(node, LockMessage::Open, context);
            }
        }
    }

    pub(crate) fn close_lock_links(&self, context: &mut SimContext) {
        (0..self.lock_links.connections.len())
            .for_each(|node| self.send_lock_message(node, LockMessage::Close, context));
    }

    pub(super) fn send_lock_requests(&self, context: &mut SimContext) {
        for (node, request) in self.lock_links.outbox.lock().drain(..) {
            self.send_lock_message(node, LockMessage::Request(request), context);
        }
    }

    fn send_lock_message(&self, node: usize, message: LockMessage, context: &mut SimContext) {
        if let Some(generation) = self.lock_links.connections[node] {
            context.send(Envelope {
                from: self.incarnation_id(),
                to: ProcessId::Node(node),
                generation,
                disk_generations: DiskGenerations::default(),
                body: MessageBody::Lock(message),
            });
        }
    }

    pub(super) fn on_lock_message(&mut self, node: usize, connection: Option<u64>, message: LockMessage) {
        let Some(client) =
            self.engine.lock_server.get().filter(|_| self.lock_links.connections[node] == connection)
        else {
            return;
        };
        if let LockMessage::Reply(reply) = message {
            let outbox = self.lock_links.outbox.clone();
            let sender: LockRequestSender = Box::new(move |request| outbox.lock().push((node, request)));
            client.on_reply(storage_id(node), reply, Some(sender));
        } else {
            self.lock_links.connections[node] = None;
            client.on_disconnected(storage_id(node));
        }
    }
}
