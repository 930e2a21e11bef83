//! Runs a server's race scenarios.

use std::sync::Arc;

use super::Worker;
use crate::TestError;
use crate::databases::State;
use crate::http::Request;
use crate::plan::pairs::{Candidate, Pairing};
use crate::plan::races::{between_conflicts, can_go_first};
use crate::plan::{RunPlan, SkipReason};
use crate::run::Workload;
use crate::run::confirm::Judged;
use crate::run::races::Races;
use crate::workload::server::clients::{SentRequest, join_issuers};
use crate::workload::server::course::Need;
use crate::workload::server::replay::Replay;

/// How many pairs of the same two kinds are tried until one has a race.
const PAIR_ATTEMPTS: usize = 2;
/// How many clients, requests of the same route and fields are tried until a generated rival has a race.
const CLIENT_ATTEMPTS: usize = 3;
const VALUE_ATTEMPTS: usize = 3;
const FIELD_ATTEMPTS: usize = 8;

/// A request that the tests have not sent.
struct GeneratedRival<'a> {
    request: SentRequest,
    /// The data before a later request, if the rival may need something that the tests have created until then.
    later_state: Option<&'a Arc<State>>,
}

impl<'w> Worker<'w, '_, '_, '_> {
    /// Returns a later state as it would be if the request at `earlier` had not run, if that is possible.
    fn state_without(&self, earlier: usize, later: &Arc<State>) -> Result<Option<Arc<State>>, TestError> {
        let [before, after] = &self.recorded.replayables[earlier].states;
        if Arc::ptr_eq(after, later) {
            return Ok(Some(before.clone()));
        }
        self.server.databases.save_without(later, [before, after], &self.recorded.requests[earlier].tables)
    }

    /// Returns `None` if the requests cannot both work or do not overlap.
    fn race_pair(&self, pair: [usize; 2], replay: &Replay<'w>) -> Result<Option<Judged>, TestError> {
        let operations = [0, replay.requests.len() - 1];
        let mut races = Races::new(replay.clone(), self.plan_for(&pair));
        for order in [[operations[1], operations[0]], operations] {
            if !can_go_first(races.learn(&order)?.controls.first()) {
                return Ok(None);
            }
        }
        let mut holds = between_conflicts(replay.contract(), races.serial_runs(operations));
        if replay.approach.restarts() {
            holds.truncate(1);
        }
        races.test_until_failure(&holds)
    }

    fn race_recorded(
        &self,
        pairs: &[[usize; 2]],
        mut replay: Replay<'w>,
    ) -> Result<Option<Judged>, TestError> {
        for &[earlier, later] in pairs.iter().take(PAIR_ATTEMPTS) {
            let Some(state) = self.state_without(earlier, &self.recorded.replayables[later].states[0])?
            else {
                continue;
            };
            replay.state = state;
            replay.requests =
                [earlier, later].map(|index| self.recorded.replayables[index].request.clone()).into();
            if let Some(judged) = self.race_pair([earlier, later], &replay)? {
                return Ok(Some(judged));
            }
        }
        Ok(None)
    }

    fn generate(&self, kind: usize, pairing: Pairing) -> Vec<GeneratedRival<'w>> {
        let (requests, replayables) = (self.recorded.requests, self.recorded.replayables);
        let own = &replayables[kind].request;
        let to_rival = |message: Request, source: &SentRequest, later_state| {
            let issuers = join_issuers(own.issuers.iter().chain(&source.issuers));
            GeneratedRival { request: SentRequest { message: Arc::new(message), issuers }, later_state }
        };
        match pairing {
            Pairing::OtherKey => {
                Vec::from_iter(own.message.with_other_idempotency_key().map(|it| to_rival(it, own, None)))
            }
            Pairing::OtherUser => {
                let clients = self.recorded.clients.others(&own.message, kind).into_iter();
                let rivals = clients.filter_map(|client| {
                    let message = own.message.with_credentials_of(&client.request.message)?;
                    Some(to_rival(
                        message,
                        &client.request,
                        (client.position > kind).then_some(&client.state),
                    ))
                });
                rivals.take(CLIENT_ATTEMPTS).collect()
            }
            Pairing::OtherField if requests[kind].updates_rows() => {
                let messages = own.message.with_fields_of(&requests[kind].response);
                messages.take(FIELD_ATTEMPTS).map(|message| to_rival(message, own, None)).collect()
            }
            Pairing::OtherValues => {
                let is_similar = |index: &usize| {
                    *index != kind
                        && requests[*index].name == requests[kind].name
                        && !requests[*index].tables.is_empty()
                };
                let mut others = Vec::from_iter((0..requests.len()).filter(is_similar));
                others.sort_by_key(|index| index.abs_diff(kind));
                let rivals = others.into_iter().flat_map(|index| {
                    let other = &replayables[index].request;
                    // The path may name only a part of a row, such as one entry of a stored list.
                    let shares_row = own.message.target() != other.message.target()
                        && requests[kind].writes_rows_of(&requests[index]);
                    let whole =
                        shares_row.then(|| GeneratedRival { request: other.clone(), later_state: None });
                    let variants = own.message.with_values_of(&other.message).into_iter();
                    whole.into_iter().chain(variants.map(|message| to_rival(message, own, None)))
                });
                rivals.take(VALUE_ATTEMPTS).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns `None` unless the second request works alone. Otherwise, returns whether it changes other data than the first.
    fn try_alone(&self, kind: usize, replay: &Replay<'_>) -> Result<Option<bool>, TestError> {
        let baseline = &self.baselines[&kind];
        let run = replay.run(&RunPlan { operations: vec![1], ..baseline.plan.clone() })?;
        let works = run.exits == baseline.controls.first().exits && !run.changes.changed_tables().is_empty();
        let comparison = baseline.controls.expected.compare(&run.changes, None);
        Ok(works.then(|| comparison.differs() || !comparison.undecided.is_empty()))
    }

    fn race_generated(
        &self,
        kind: usize,
        pairing: Pairing,
        own: &Replay<'w>,
    ) -> Result<Option<Judged>, TestError> {
        for GeneratedRival { request, later_state } in self.generate(kind, pairing) {
            // A rival that does the same as the request repeats its race with itself, unless a session's lock has hidden that.
            let is_other_client =
                pairing == Pairing::OtherKey || pairing == Pairing::OtherUser && request.message.has_cookie();
            let mut replay = own.clone();
            replay.requests.push(request);
            let mut differs = self.try_alone(kind, &replay)?;
            if let (None, Some(later)) = (differs, later_state)
                && let Some(state) = self.state_without(kind, later)?
            {
                replay.state = state;
                differs = self.try_alone(kind, &replay)?.map(|_| true);
            }
            if differs.is_some_and(|differs| differs || is_other_client)
                && let Some(judged) = self.race_pair([kind; 2], &replay)?
            {
                return Ok(Some(judged));
            }
        }
        Ok(None)
    }

    fn race(
        &self,
        &Candidate { kinds: [kind, _], ref pairs, pairing }: &Candidate,
    ) -> Result<Judged, TestError> {
        let replay = &self.baselines[&kind].workload;
        let judged = match pairing {
            Pairing::Itself => self.race_pair([kind; 2], replay)?,
            _ if replay.approach.repeats_tests() => {
                return Ok(Judged::without_run(SkipReason::ExpiredRequest));
            }
            Pairing::OtherKey | Pairing::OtherUser | Pairing::OtherValues | Pairing::OtherField => {
                self.race_generated(kind, pairing, replay)?
            }
            Pairing::Refusal | Pairing::Mutual | Pairing::OneWay => {
                self.race_recorded(pairs, replay.clone())?
            }
        };
        Ok(judged.unwrap_or(Judged::without_run(SkipReason::NoRace)))
    }

    pub(super) fn test_race(&mut self, candidate: &Candidate) -> Result<(), TestError> {
        let (kind, label) = (
            candidate.kinds[0],
            candidate.label(self.server.context.platform.mode(), self.recorded.requests),
        );
        let is_possible = match candidate.pairing {
            Pairing::Itself | Pairing::OtherKey => true,
            // The tests can supply only one fresh request at a time.
            _ if candidate.kinds.iter().any(|kind| self.course.need(*kind) >= Need::Tests) => false,
            pairing @ (Pairing::OtherUser | Pairing::OtherValues | Pairing::OtherField) => {
                !self.generate(kind, pairing).is_empty()
            }
            Pairing::Refusal | Pairing::Mutual | Pairing::OneWay => true,
        };
        if is_possible && self.server.context.is_selected(&label) && self.prepare(kind)? {
            self.test(kind, &label, |this| this.race(candidate))?;
        }
        Ok(())
    }
}
