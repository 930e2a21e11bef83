//! Runs a server's race scenarios.

use std::sync::Arc;

use super::Course;
use crate::TestError;
use crate::databases::State;
use crate::plan::SkipReason;
use crate::plan::races::{between_conflicts, can_go_first};
use crate::plan::requests::Candidate;
use crate::run::Workload;
use crate::run::confirm::Judged;
use crate::run::races::Races;
use crate::workload::server::replay::{Approach, Replay};

/// How many pairs of the same two kinds are tried until one has a race.
const PAIR_ATTEMPTS: usize = 2;

impl<'a> Course<'a, '_, '_> {
    /// Returns the state in which two different recorded requests have not run, if there is one.
    fn state_before(&self, [earlier, later]: [usize; 2]) -> Result<Option<Arc<State>>, TestError> {
        let [before, after] = &self.replayables[earlier].states;
        let next = &self.replayables[later].states[0];
        if Arc::ptr_eq(after, next) {
            return Ok(Some(before.clone()));
        }
        self.server.databases.save_without(next, [before, after], &self.requests[earlier].tables)
    }

    /// Returns `None` if the requests cannot both work or do not overlap.
    fn race_pair(&self, pair: [usize; 2], replay: Replay<'a>) -> Result<Option<Judged>, TestError> {
        let operations = [0, replay.requests.len() - 1];
        let mut races = Races::new(replay.clone(), self.plan_for(&pair));
        for order in [[operations[1], operations[0]], operations] {
            if !can_go_first(races.learn(&order)?.controls.first()) {
                return Ok(None);
            }
        }
        let mut holds = between_conflicts(replay.contract(), races.serial_runs(operations));
        if matches!(replay.approach, Approach::Restart(_)) {
            holds.truncate(1);
        }
        races.test_until_failure(&holds)
    }

    fn race(&self, Candidate { kinds, pairs, has_other_key, .. }: &Candidate) -> Result<Judged, TestError> {
        for &[earlier, later] in pairs.iter().take(PAIR_ATTEMPTS) {
            let mut replay = self.baselines[&kinds[0]].workload.clone();
            if replay.approach != Approach::Reset && (earlier != later || *has_other_key) {
                return Ok(Judged::without_run(SkipReason::ExpiredRequest));
            }
            if earlier != later {
                let Some(state) = self.state_before([earlier, later])? else { continue };
                replay.state = state;
                replay.requests =
                    [earlier, later].map(|index| self.replayables[index].request.clone()).into();
            } else if *has_other_key {
                replay.requests.extend(replay.requests[0].with_other_idempotency_key().map(Arc::new));
            }
            if let Some(judged) = self.race_pair([earlier, later], replay)? {
                return Ok(judged);
            }
        }
        Ok(Judged::without_run(SkipReason::NoRace))
    }

    pub(super) fn test_race(&mut self, candidate: &Candidate) -> Result<(), TestError> {
        let label = candidate.label(self.server.context.platform.mode(), self.requests);
        if !self.pipeline.is_selected(&label) {
            return Ok(());
        }
        let (judged, took) = self.attempt(candidate.kinds[0], |course| course.race(candidate))?;
        self.count(&candidate.kinds, &label, &judged);
        // A pair without a race is no scenario.
        if judged.verdict.skip_reason() == Some(SkipReason::NoRace)
            && self.server.context.options.only.is_empty()
        {
            return Ok(());
        }
        self.pipeline.record(&label, judged, took)
    }

    /// Races a request with itself. A server discards a repetition with the same idempotency key, which would hide the
    /// races between two clients.
    pub(super) fn test_repetition(&mut self, kind: usize) -> Result<(), TestError> {
        let has_key = self.replayables[kind].request.with_other_idempotency_key().is_some();
        for has_other_key in [false, true] {
            if (has_key || !has_other_key) && self.baselines.contains_key(&kind) {
                self.test_race(&Candidate::of_repetition(kind, has_other_key))?;
            }
        }
        Ok(())
    }
}
