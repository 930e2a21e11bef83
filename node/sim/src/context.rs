//! State shared by all simulated processes: the clock, the random generator, the network and the oracle.

use std::collections::BTreeMap;

use crate::Random;
use crate::faults::SimBug;
use node_core::instance::RoundSharing;
use node_core::wire::{WIRE_OLDEST, WIRE_VERSION, Wire, WireReader};

use crate::net::{Envelope, MS, MessageBody, Micros, ProcessId, SimNetwork};
use crate::oracle::Oracle;
use crate::traffic::TrafficCounter;

pub(crate) struct SimContext {
    pub(crate) now: Micros,
    pub(crate) random: Random,
    pub(crate) net: SimNetwork,
    pub(crate) traffic: TrafficCounter,
    pub(crate) oracle: Oracle,
    pub(crate) injected_bug: SimBug,
    pub(crate) round_sharing: RoundSharing,
    pub(crate) trace: bool,
    /// If set, each process randomly starts with either this release or the previous one. The choice uses
    /// this separate random generator, so that the rest of the run is the same as with a single release.
    pub(crate) mixed_versions: Option<Random>,
    /// The wire protocol version of each process. A process without an entry uses the newest version.
    pub(crate) versions: BTreeMap<ProcessId, u8>,
}

/// Encodes and decodes a message, as sending it would. This removes a large transaction's writes, which
/// travel separately. Returns `None` if the wire protocol version does not support the message.
fn encode_and_decode<M: Wire>(message: &M, version: u8) -> Option<M> {
    let bytes = message.encode_for_version(version);
    let read =
        |bytes| M::get(&mut WireReader::with_version(bytes, version)).expect("the message was just encoded");
    (!bytes.is_empty()).then(|| read(bytes))
}

impl SimContext {
    /// Picks the wire version of a process that is starting.
    pub(crate) fn choose_wire_version(&mut self, process: ProcessId) {
        if let Some(random) = &mut self.mixed_versions {
            let version = if random.chance(50) { WIRE_OLDEST } else { WIRE_VERSION };
            self.log(|| format!("{process:?} speaks wire version {version}"));
            self.versions.insert(process, version);
        }
    }
    pub(crate) fn version(&self, process: ProcessId) -> u8 {
        self.versions.get(&process).copied().unwrap_or(WIRE_VERSION)
    }
    pub(crate) fn send(&mut self, mut envelope: Envelope) {
        let version = self.version(envelope.from.process).min(self.version(envelope.to));
        if self.oracle.workload.bulk_bytes.is_some() || version != WIRE_VERSION {
            let body = match &envelope.body {
                MessageBody::Lock(_) => Some(envelope.body),
                MessageBody::Request(request) => {
                    encode_and_decode(request, version).map(MessageBody::Request)
                }
                MessageBody::Reply(reply) => encode_and_decode(reply, version).map(MessageBody::Reply),
                MessageBody::Instance(message) => {
                    encode_and_decode(message, version).map(MessageBody::Instance)
                }
            };
            let Some(body) = body else { return };
            envelope.body = body;
        }
        if self.trace {
            let text = format!("{:?} -> {:?} {:?}", envelope.from, envelope.to, envelope.body);
            self.log(|| format!("  {text}"));
        }
        self.traffic.count_message(&envelope, self.now);
        self.net.send(envelope, self.now, &mut self.random);
    }
    /// Prints a trace line if tracing is enabled.
    pub(crate) fn log(&self, text: impl FnOnce() -> String) {
        if self.trace {
            println!("{:>8}.{:03} {}", self.now / MS, self.now % MS, text());
        }
    }
}
