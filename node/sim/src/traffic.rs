//! Counts the work that commits cause: network frames, log flushes and voting rounds.

use std::collections::BTreeMap;

use node_core::wire::{Reply, Request};

use crate::net::{Envelope, MessageBody, Micros, ProcessId, is_bulk};

/// Totals for all processes of a simulation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrafficCounts {
    /// Frames to and from instances. The messages that a process sends to one peer at the same
    /// time share a frame, except that bulk data has its own frames. Heartbeats and the other periodic messages
    /// are not counted.
    pub frames: u64,
    /// Durable writes to the accept logs.
    pub flushes: u64,
    /// `Propose` messages. A proposal has one for each storage node.
    pub proposes: u64,
}

#[derive(Default)]
pub(crate) struct TrafficCounter {
    pub(crate) counts: TrafficCounts,
    /// When the last frame was sent, by sender, receiver and whether the frame has bulk data.
    last_frame: BTreeMap<(ProcessId, ProcessId, bool), Micros>,
}

impl TrafficCounter {
    pub(crate) fn count_message(&mut self, envelope: &Envelope, now: Micros) {
        let (from, to) = (envelope.from.process, envelope.to);
        if matches!((from, to), (ProcessId::Node(_), ProcessId::Node(_))) || is_periodic(&envelope.body) {
            return;
        }
        let previous = self.last_frame.insert((from, to, is_bulk(&envelope.body)), now);
        self.counts.frames += u64::from(previous != Some(now));
        self.counts.proposes += u64::from(matches!(envelope.body, MessageBody::Request(Request::Propose(_))));
    }
}

fn is_periodic(body: &MessageBody) -> bool {
    match body {
        MessageBody::Lock(_) | MessageBody::Instance(_) => false,
        MessageBody::Request(request) => matches!(request, Request::Heartbeat { .. }),
        // A feed message without items only reports the low-water mark.
        MessageBody::Reply(Reply::Feed { items, .. }) => items.is_empty(),
        MessageBody::Reply(reply) => {
            matches!(reply, Reply::Beat { .. } | Reply::Purging | Reply::Topology { .. })
        }
    }
}
