//! What everybody in the world shares: the time, chance, the network, and the oracle that sees everything.

use std::collections::BTreeMap;

use crate::Random;
use crate::faults::Plant;
use node_core::wire::{Reader, WIRE_OLDEST, WIRE_VERSION, Wire};

use crate::net::{Body, Letter, MS, Micros, Net, Place};
use crate::oracle::Oracle;

pub(crate) struct Context {
    pub(crate) now: Micros,
    pub(crate) random: Random,
    pub(crate) net: Net,
    pub(crate) oracle: Oracle,
    pub(crate) plant: Plant,
    pub(crate) trace: bool,
    /// Whoever starts runs this release or the one before. By a chance of its own: everything else happens as in a world of
    /// one release.
    pub(crate) mixed: Option<Random>,
    /// Which wire version somebody speaks, where it is not the newest.
    pub(crate) versions: BTreeMap<Place, u8>,
    /// A storage node has prepared its disk for purging: nobody starts an earlier release any more.
    pub(crate) prepared: bool,
}

/// A large transaction leaves its changes behind when it becomes bytes, and a message that the peer's version does not have
/// becomes none.
fn as_it_arrives<M: Wire>(message: &M, version: u8) -> Option<M> {
    let bytes = message.in_version(version);
    let read = |bytes| M::get(&mut Reader::of_version(bytes, version)).expect("it was just written");
    (!bytes.is_empty()).then(|| read(bytes))
}

impl Context {
    /// Somebody starts.
    pub(crate) fn starts(&mut self, who: Place) {
        if let Some(random) = &mut self.mixed {
            let version = if random.chance(50) && !self.prepared { WIRE_OLDEST } else { WIRE_VERSION };
            self.note(|| format!("{who:?} speaks wire version {version}"));
            self.versions.insert(who, version);
        }
    }
    pub(crate) fn version(&self, of: Place) -> u8 {
        self.versions.get(&of).copied().unwrap_or(WIRE_VERSION)
    }
    pub(crate) fn send(&mut self, mut letter: Letter) {
        let version = self.version(letter.from.place).min(self.version(letter.to));
        if self.oracle.workload.bulk_bytes.is_some() || version != WIRE_VERSION {
            let body = match &letter.body {
                Body::Request(request) => as_it_arrives(request, version).map(Body::Request),
                Body::Reply(reply) => as_it_arrives(reply, version).map(Body::Reply),
            };
            let Some(body) = body else { return };
            letter.body = body;
        }
        if self.trace {
            let text = format!("{:?} -> {:?} {:?}", letter.from, letter.to, letter.body);
            self.note(|| format!("  {text}"));
        }
        self.net.send(letter, self.now, &mut self.random);
    }
    /// A line of the trace.
    pub(crate) fn note(&self, text: impl FnOnce() -> String) {
        if self.trace {
            println!("{:>8}.{:03} {}", self.now / MS, self.now % MS, text());
        }
    }
}
