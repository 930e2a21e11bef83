//! Runs a server's race scenarios.

use std::sync::Arc;

use super::Course;
use crate::TestError;
use crate::scenarios::{Fault, Label};
use crate::server::Start;
use crate::server::plan::{Candidate, PAIR_ATTEMPTS};
use crate::server::races::Pair;
use crate::session::Tested;
use crate::trace::Writes;
use crate::verdict::{Outcome, Verdict};

const NO_RACE: &str = "The requests have no statements between which a race could happen.";

impl Course<'_, '_> {
    /// Returns the state in which two recorded requests have not run, if there is one.
    fn start_of(&self, [earlier, later]: [usize; 2], start: Start) -> Result<Option<Start>, TestError> {
        let ([before, after], next) =
            (&self.subjects[earlier].exchange.states, &self.subjects[later].exchange.states[0]);
        let state = if earlier == later {
            Some(start.state.clone())
        } else if Arc::ptr_eq(after, next) {
            Some(before.clone())
        } else {
            self.server.databases.save_without(next, [before, after], &self.subjects[earlier].tables)?
        };
        Ok(state.map(|state| Start { state, ..start }))
    }

    fn race(&self, Candidate { kinds, pairs, has_other_key, .. }: &Candidate) -> Tested {
        let start = self.baselines[&kinds[0]].plan.start.clone().expect("a request has a start");
        if start.goal.is_some() && (pairs[0][0] != pairs[0][1] || *has_other_key) {
            return Ok((Verdict::new(Outcome::NotExercised, "The recorded request has expired."), None));
        }
        for &pair in pairs.iter().take(PAIR_ATTEMPTS) {
            let Some(start) = self.start_of(pair, start.clone())? else { continue };
            let mut plan = self.plan_for(&pair.map(|index| &self.subjects[index]), start);
            if let Some(rival) = self.subjects[pair[1]].with_other_key.as_ref().filter(|_| *has_other_key) {
                plan.programs[1] = rival;
            }
            if let Some((verdict, run)) = Pair::new(self.runner, plan).test()? {
                return Ok((verdict, Some(run)));
            }
        }
        Ok((Verdict::new(Outcome::NotExercised, NO_RACE), None))
    }

    pub(super) fn test_race(&mut self, candidate: &Candidate) -> Result<(), TestError> {
        let [earlier, later] = candidate.pairs[0];
        let [one, other] = [earlier, later].map(|index| &self.subjects[index]);
        let (rival, identity) = match other.name() {
            _ if candidate.has_other_key => ("another idempotency key", "other key"),
            _ if earlier == later => ("itself", ""),
            name if name == one.name() => ("a later one", other.identity.as_str()),
            name => (name, other.identity.as_str()),
        };
        let label = Label::new(
            Fault::Race,
            self.runner.platform.mode(),
            &(one.identity.clone() + identity),
            &Writes::default(),
            "",
        );
        let label =
            Label { title: "Race".to_owned(), ..label.for_request(&format!("{} with {rival}", one.name())) };
        if !self.runner.options.selects(Fault::Race) || !self.test.is_selected(&label) {
            return Ok(());
        }
        let result = self.attempt(candidate.kinds[0], |course| course.race(candidate))?;
        // A pair without a race is no scenario.
        if result.0.0.message != NO_RACE || !self.runner.options.only.is_empty() {
            self.record(&label, result)
        } else {
            Ok(())
        }
    }

    /// Races a request with itself. A server discards a repetition with the same idempotency key, which would hide the
    /// races between two clients.
    pub(super) fn test_repetition(&mut self, kind: usize) -> Result<(), TestError> {
        for has_other_key in [false, true] {
            let is_possible = !has_other_key || self.subjects[kind].with_other_key.is_some();
            if is_possible && self.baselines.contains_key(&kind) {
                let pairs = vec![[kind; 2]];
                self.test_race(&Candidate { kinds: [kind; 2], pairs, has_refusal: false, has_other_key })?;
            }
        }
        Ok(())
    }
}
