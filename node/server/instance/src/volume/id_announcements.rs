//! Tells the other multi-master writers of reserved AUTO_INCREMENT values, and collects their responses (RFC 32).
//!
//! A session sends its request and waits on its own thread. The volume thread answers the other instances'
//! requests. A missing response can cause a conflict, but never two rows with one generated value.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use node_core::ids::{Incarnation, WriterSlot};
use node_core::wire::{InstanceMessage, ReservedIds};
use node_engine::Engine;
use node_locks::{Condvar, Mutex};
use node_storage::transport::Sender;
use node_store_api::row_store::WriterIds;

use super::direct_connections::UNSENT_BYTES_MAX;
use super::direct_links::DirectConnectionEvent;

/// The first wire version with [`InstanceMessage::SkipIds`].
const SKIP_IDS_WIRE_VERSION: u8 = 10;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

struct AnnouncementLink {
    connection: u64,
    writer_slot: WriterSlot,
    sender: Sender<InstanceMessage>,
    /// Whether a response has timed out. No session waits for the instance until it responds again.
    is_overdue: bool,
}

#[derive(Default)]
struct PendingAnnouncement {
    awaited: Vec<Incarnation>,
    responses: Vec<WriterIds>,
}

#[derive(Default)]
struct AnnouncementState {
    links: BTreeMap<Incarnation, AnnouncementLink>,
    /// One entry for each waiting session, by request number.
    pending: BTreeMap<u64, PendingAnnouncement>,
    requests: u64,
}

#[derive(Default)]
pub(super) struct IdAnnouncements {
    state: Mutex<AnnouncementState>,
    responded: Condvar,
}

impl IdAnnouncements {
    /// Sends the reservation to every linked instance, and returns the responses of the writers among them.
    pub(super) fn announce(&self, reserved: ReservedIds) -> Vec<WriterIds> {
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let mut state = self.state.lock();
        state.requests += 1;
        let request = state.requests;
        let message = InstanceMessage::SkipIds { request, reserved };
        let mut awaited = Vec::new();
        for (instance, link) in &state.links {
            let is_sent = link.sender.queued_bytes() < UNSENT_BYTES_MAX && link.sender.send(&message).is_ok();
            awaited.extend((is_sent && !link.is_overdue).then_some(*instance));
        }
        state.pending.insert(request, PendingAnnouncement { awaited, responses: Vec::new() });
        while !state.pending[&request].awaited.is_empty() && Instant::now() < deadline {
            state = self.responded.wait_until(state, deadline).0;
        }
        let PendingAnnouncement { awaited, responses } = state.pending.remove(&request).unwrap_or_default();
        for (instance, link) in &mut state.links {
            link.is_overdue |= awaited.contains(instance);
        }
        responses
    }

    pub(super) fn on_event(&self, event: &DirectConnectionEvent, engine: &Engine) {
        match event {
            DirectConnectionEvent::Listening(_) => {}
            &DirectConnectionEvent::Up { instance, writer_slot, connection, ref sender } => {
                if sender.version() >= SKIP_IDS_WIRE_VERSION {
                    let link = AnnouncementLink {
                        connection,
                        writer_slot,
                        sender: sender.clone(),
                        is_overdue: false,
                    };
                    self.state.lock().links.insert(instance, link);
                }
            }
            DirectConnectionEvent::Messages { instance, messages, .. } => {
                messages.iter().for_each(|message| self.on_message(*instance, message, engine));
            }
            DirectConnectionEvent::Down { instance, connection } => {
                let mut state = self.state.lock();
                if state.links.get(instance).is_some_and(|link| link.connection == *connection) {
                    state.links.remove(instance);
                    state
                        .pending
                        .values_mut()
                        .for_each(|pending| pending.awaited.retain(|other| other != instance));
                    self.responded.notify_all();
                }
            }
        }
    }

    fn on_message(&self, instance: Incarnation, message: &InstanceMessage, engine: &Engine) {
        match *message {
            InstanceMessage::SkipIds { request, reserved } => {
                let response =
                    InstanceMessage::SkippedIds { request, used: engine.skip_reserved_ids(reserved) };
                if let Some(link) = self.state.lock().links.get(&instance) {
                    // Ignore a send error: the connection's own task reports that it has closed.
                    let _ = link.sender.send(&response);
                }
            }
            InstanceMessage::SkippedIds { request, used } => {
                let state = &mut *self.state.lock();
                let Some(link) = state.links.get_mut(&instance) else { return };
                link.is_overdue = false;
                let Some(pending) = state.pending.get_mut(&request) else { return };
                pending.responses.extend(used.map(|used| WriterIds {
                    instance,
                    writer_slot: link.writer_slot,
                    used,
                }));
                pending.awaited.retain(|other| *other != instance);
                if pending.awaited.is_empty() {
                    self.responded.notify_all();
                }
            }
            _ => {}
        }
    }
}
