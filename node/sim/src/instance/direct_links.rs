//! Simulates an instance's direct connections to the other instances.
//!
//! Their messages are unordered, and a lost message does not break the connection, so the state machine must
//! notice a failed link without help. An envelope's `generation` is the incarnation that it is addressed to.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use node_core::ids::{Incarnation, WriterSlot};
use node_core::instance::{DialTarget, DirectLinkEvent, InstanceEvent};
use node_core::membership::DiskGenerations;
use node_core::wire::{InstanceAddress, InstanceMessage};

use super::SimInstance;
use crate::context::SimContext;
use crate::net::{Envelope, IncarnationId, MS, MessageBody, Micros, ProcessId, SimEvent};

/// Interval between attempts to connect to another instance.
const DIAL_INTERVAL: Micros = 100 * MS;

#[derive(Default)]
pub(super) struct SimDirectLinks {
    pub(super) targets: Vec<DialTarget>,
    /// The connected instances.
    connected: BTreeMap<Incarnation, IncarnationId>,
    next_dial_at: Micros,
}

impl SimInstance {
    /// Starts accepting connections. The address's port is the instance's index.
    pub(super) fn listen(&mut self, context: &mut SimContext) {
        let socket = SocketAddr::from((Ipv4Addr::LOCALHOST, self.index as u16));
        let address = InstanceAddress { socket, token: self.incarnation };
        self.step(InstanceEvent::DirectLink(DirectLinkEvent::Listening(address)), context);
    }

    /// Starts the handshake with every instance that this one must connect to.
    pub(super) fn dial(&mut self, context: &mut SimContext) {
        if context.now < self.direct.next_dial_at {
            return;
        }
        self.direct.next_dial_at = context.now + DIAL_INTERVAL;
        let is_missing = |target: &&DialTarget| !self.direct.connected.contains_key(&target.incarnation);
        for DialTarget { incarnation, address, .. } in self.direct.targets.iter().filter(is_missing) {
            let process = ProcessId::Instance(usize::from(address.socket.port()));
            self.send_hello(IncarnationId { process, incarnation: incarnation.0 }, address.token, context);
        }
    }

    fn send_hello(&self, to: IncarnationId, token: u64, context: &mut SimContext) {
        let (incarnation, writer_slot) = (Incarnation(self.incarnation), WriterSlot(self.index as u16));
        self.send_envelope(to, InstanceMessage::Hello { incarnation, writer_slot, token }, context);
    }

    pub(super) fn send_to_instance(
        &self,
        to: Incarnation,
        message: InstanceMessage,
        context: &mut SimContext,
    ) {
        if let Some(to) = self.direct.connected.get(&to) {
            self.send_envelope(*to, message, context);
        }
    }

    fn send_envelope(&self, to: IncarnationId, message: InstanceMessage, context: &mut SimContext) {
        context.send(Envelope {
            from: self.incarnation_id(),
            to: to.process,
            generation: to.incarnation,
            disk_generations: DiskGenerations::default(),
            body: MessageBody::Instance(message),
        });
    }

    pub(super) fn receive_from_instance(&mut self, envelope: Envelope, context: &mut SimContext) {
        let Envelope { from, generation, body: MessageBody::Instance(message), .. } = envelope else {
            return;
        };
        let sender = Incarnation(from.incarnation);
        let event = match message {
            InstanceMessage::Hello { writer_slot, token, .. } if generation == self.incarnation => {
                if token == self.incarnation {
                    self.send_hello(from, token, context);
                }
                self.direct.connected.insert(sender, from);
                DirectLinkEvent::Up(sender, writer_slot)
            }
            message if generation == self.incarnation && self.direct.connected.contains_key(&sender) => {
                DirectLinkEvent::Message(sender, message)
            }
            // The message has overtaken the response to this instance's `Hello`, which TCP would prevent.
            _ if generation == self.incarnation
                && self.direct.targets.iter().any(|one| one.incarnation == sender) =>
            {
                return;
            }
            // The connection does not exist on this side, so the sender's side is reset.
            _ => {
                let reset = SimEvent::DirectLinkDown { instance: from, other: Incarnation(generation) };
                return context.net.schedule(context.now + MS, reset);
            }
        };
        self.step(InstanceEvent::DirectLink(event), context);
        self.schedule_tick_soon(context);
    }

    pub(crate) fn on_direct_link_down(&mut self, other: Incarnation, context: &mut SimContext) {
        if self.direct.connected.remove(&other).is_some() {
            self.step(InstanceEvent::DirectLink(DirectLinkEvent::Down(other)), context);
            self.schedule_tick_soon(context);
        }
    }

    /// Breaks all of this instance's direct connections. The other side notices once no partition prevents that.
    pub(crate) fn break_direct_links(&self, context: &mut SimContext) {
        let (own, now) = (self.incarnation_id(), context.now);
        for (incarnation, other) in &self.direct.connected {
            context.net.schedule(now, SimEvent::DirectLinkDown { instance: own, other: *incarnation });
            let reachable_at = context.net.partitioned_until(own.process, other.process, now).unwrap_or(now);
            let event = SimEvent::DirectLinkDown { instance: *other, other: Incarnation(own.incarnation) };
            context.net.schedule(reachable_at + context.random.below(4 * MS), event);
        }
    }
}
