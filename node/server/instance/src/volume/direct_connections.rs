//! The volume thread's open connections to the other instances, and their send buffers.

use std::collections::BTreeMap;

use bytes::BytesMut;
use node_core::ids::Incarnation;
use node_core::instance::DirectLinkEvent;
use node_core::wire::{InstanceMessage, Wire, WireWriter};
use node_storage::transport::Sender;

use super::direct_links::DirectConnectionEvent;

/// Messages to an instance are dropped while this much waits to be sent to it. The instance is then frozen or
/// unreachable, and gets the commits from the storage nodes later.
pub(super) const UNSENT_BYTES_MAX: usize = 8 << 20;

struct DirectConnection {
    number: u64,
    /// The negotiated wire version.
    version: u8,
    sender: Sender<InstanceMessage>,
    out: BytesMut,
}

#[derive(Default)]
pub(super) struct DirectConnections(BTreeMap<Incarnation, DirectConnection>);

impl DirectConnections {
    fn is_current(&self, instance: Incarnation, number: u64) -> bool {
        self.0.get(&instance).is_some_and(|connection| connection.number == number)
    }
    /// Records the event, and returns the resulting events for the state machine.
    pub(super) fn on_event(&mut self, event: DirectConnectionEvent) -> Vec<DirectLinkEvent> {
        match event {
            DirectConnectionEvent::Listening(address) => vec![DirectLinkEvent::Listening(address)],
            DirectConnectionEvent::Up { instance, writer_slot, connection: number, sender } => {
                let version = sender.version();
                let connection = DirectConnection { number, version, sender, out: BytesMut::new() };
                self.0.insert(instance, connection);
                vec![DirectLinkEvent::Up(instance, writer_slot)]
            }
            DirectConnectionEvent::Messages { instance, connection, messages }
                if self.is_current(instance, connection) =>
            {
                messages.into_iter().map(|message| DirectLinkEvent::Message(instance, message)).collect()
            }
            DirectConnectionEvent::Down { instance, connection } if self.is_current(instance, connection) => {
                self.0.remove(&instance);
                vec![DirectLinkEvent::Down(instance)]
            }
            DirectConnectionEvent::Messages { .. } | DirectConnectionEvent::Down { .. } => Vec::new(),
        }
    }
    pub(super) fn queue(&mut self, to: Incarnation, message: &InstanceMessage) {
        if let Some(connection) = self.0.get_mut(&to) {
            message.put(&mut WireWriter::with_version(&mut connection.out, connection.version));
        }
    }
    /// Sends the queued messages, in one frame per instance. Returns the number of frames.
    pub(super) fn send_queued(&mut self) -> u64 {
        let mut frames = 0;
        for connection in self.0.values_mut().filter(|connection| !connection.out.is_empty()) {
            let bytes = connection.out.split();
            if connection.sender.queued_bytes() < UNSENT_BYTES_MAX {
                // Ignore a send error: the connection's own task reports that it has closed.
                let _ = connection.sender.send_encoded(connection.version, &bytes);
                frames += 1;
            }
        }
        frames
    }
}
