//! Chooses the requests that race with each other.

use std::collections::BTreeMap;

use crds::cluster::ClusterMode;
use node_fault_rules::trace::Verb;

use super::faults::Fault;
use super::label::{Label, Requests, Rival, Site};
use super::requests::RecordedRequest;
use crate::observation::accesses::Footprint;
use crate::observation::trace::Step;

/// With how many kinds a request races although it has written nothing that they read.
const ONE_WAY_RIVALS_MAX: usize = 3;

/// Where a race's second request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pairing {
    Itself,
    /// A copy with another idempotency key. A server discards a mere repetition, which would hide a race.
    OtherKey,
    /// A copy with the credentials of another recorded request.
    OtherUser,
    /// A copy with the values of another recorded request.
    OtherValues,
    /// A copy that also changes a field of the response. An update that writes the whole row would undo that.
    OtherField,
    /// The tests expect the later request to be refused because of the earlier one.
    Refusal,
    /// Each writes what the other reads.
    Mutual,
    /// One changes what the other reads twice, and may then write back.
    OneWay,
}

/// Two kinds of request, with the positions of the recorded pairs that can race.
#[derive(Clone)]
pub(crate) struct Candidate {
    pub(crate) kinds: [usize; 2],
    pub(crate) pairs: Vec<[usize; 2]>,
    pub(crate) pairing: Pairing,
}

/// Returns whether `reader` has a place for a hold between its reads of what `writer` updates or deletes.
fn overwrites(writer: &RecordedRequest, reader: &RecordedRequest, reads: &Footprint<'_>) -> bool {
    let is_change =
        |_, step: &Step| step.statement().is_some_and(|it| matches!(it.verb, Verb::Update | Verb::Delete));
    !reads.pauses(&reader.trace, &[&Footprint::new(&writer.trace, is_change, &writer.tables)]).is_empty()
}

/// Returns the refusals first, and then the requests that were closest in the tests.
pub(crate) fn candidates(requests: &[RecordedRequest]) -> Vec<Candidate> {
    let footprints = Vec::from_iter(requests.iter().map(RecordedRequest::footprint));
    // It also returns the kind whose limit the pair counts against.
    let classify = |[earlier, later]: [usize; 2]| {
        let [one, other] = [earlier, later].map(|index| &requests[index]);
        let (is_repeated, response) = (one.name == other.name, &other.response);
        // A refused request has not shown what it would write. A repeated one may be refused without an error.
        let is_refused =
            response.is_failure() && !response.is_server_error() || is_repeated && other.tables.is_empty();
        let are_writes = !one.is_read && !other.is_read && !other.tables.is_empty();
        let may_be_refusal = is_refused && (is_repeated || !one.is_read);
        let affects = |from: usize, to: usize| {
            (are_writes || may_be_refusal) && footprints[from].affects(&footprints[to])
        };
        match [affects(earlier, later), affects(later, earlier)] {
            [true, _] if may_be_refusal => Some((Pairing::Refusal, other.kind)),
            _ if !are_writes => None,
            [true, true] => Some((Pairing::Mutual, other.kind)),
            [true, false] => {
                overwrites(one, other, &footprints[later]).then_some((Pairing::OneWay, other.kind))
            }
            [false, true] => {
                overwrites(other, one, &footprints[earlier]).then_some((Pairing::OneWay, one.kind))
            }
            [false, false] => None,
        }
    };
    let writers = (0..requests.len()).filter(|index| !requests[*index].tables.is_empty());
    let all = writers.flat_map(|earlier| (earlier + 1..requests.len()).map(move |later| [earlier, later]));
    let mut pairs = Vec::from_iter(all.filter_map(|pair| Some((pair, classify(pair)?))));
    pairs.sort_by_key(|&([earlier, later], (pairing, _))| {
        (
            !requests[later].response.is_failure(),
            pairing,
            requests[earlier].name != requests[later].name,
            later - earlier,
        )
    });
    let (mut candidates, mut one_way_rivals) = (Vec::<Candidate>::new(), BTreeMap::<usize, usize>::new());
    for (pair, (pairing, reader)) in pairs {
        let kinds = pair.map(|index| requests[index].kind);
        if let Some(known) = candidates.iter_mut().find(|known| known.kinds == kinds) {
            known.pairs.push(pair);
            continue;
        }
        let rivals = one_way_rivals.entry(reader).or_default();
        *rivals += usize::from(pairing == Pairing::OneWay);
        if pairing != Pairing::OneWay || *rivals <= ONE_WAY_RIVALS_MAX {
            candidates.push(Candidate { kinds, pairs: vec![pair], pairing });
        }
    }
    candidates
}

impl Candidate {
    /// Races a request with a copy of it.
    pub(crate) fn of_kind(kind: usize, pairing: Pairing) -> Self {
        Self { kinds: [kind; 2], pairs: vec![[kind; 2]], pairing }
    }

    pub(crate) fn label(&self, mode: ClusterMode, requests: &[RecordedRequest]) -> Label {
        let [one, other] = self.pairs[0].map(|index| &requests[index]);
        let (rival, identity) = match self.pairing {
            Pairing::Itself => (Rival::Itself, String::new()),
            Pairing::OtherKey => (Rival::OtherKey, "other key".to_owned()),
            Pairing::OtherUser => (Rival::OtherUser, "other user".to_owned()),
            Pairing::OtherValues => (Rival::OtherValues, "other values".to_owned()),
            Pairing::OtherField => (Rival::OtherField, "other field".to_owned()),
            Pairing::Refusal | Pairing::Mutual | Pairing::OneWay => {
                (Rival::Route(other.name.clone()), other.identity())
            }
        };
        let tables = &one.tables | &other.tables;
        let requests = Some(Requests::Route { name: one.name.clone(), rival: Some(rival), tables });
        Label { requests, ..Label::new(Fault::Race, mode, &(one.identity() + &identity), Site::Implied) }
    }
}
