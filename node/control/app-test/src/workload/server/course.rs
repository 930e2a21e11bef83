//! The scenarios of a server's test, in order of likely harm, and what it takes to keep each request working.

mod faults;
mod races;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::Server;
use super::replay::{Approach, Replay};
use super::requests::Replayable;
use crate::TestError;
use crate::databases::State;
use crate::http::Meaning;
use crate::judge::coverage::{Gap, Tally};
use crate::judge::finding::Finding;
use crate::judge::verdict::{Doubt, Outcome};
use crate::observation::run::Run;
use crate::plan::label::Label;
use crate::plan::requests::{self, Candidate, Priority, RecordedRequest, Role};
use crate::plan::scenarios::Scenario;
use crate::plan::{RunPlan, Selection, SkipReason};
use crate::report::Progress;
use crate::run::baseline::Baseline;
use crate::run::confirm::Judged;
use crate::run::{Pipeline, Workload, timed};

/// What a request needed to work without a fault again.
#[derive(Clone, Copy, PartialEq)]
enum Remedy {
    Nothing,
    /// The test has closed the server's connections, or has restarted it.
    Recovery,
    /// It now comes from another run of the tests, or is no longer tested.
    Replacement,
}

/// A kind of request is named by its position in `requests` and `replayables`.
pub(super) struct Course<'a, 'p, 'r> {
    pub(super) pipeline: &'a mut Pipeline<'p, 'r>,
    pub(super) server: &'a Server<'a>,
    pub(super) requests: &'a [RecordedRequest],
    pub(super) replayables: &'a [Replayable],
    pub(super) initial: &'a Arc<State>,
    /// The control runs of each kind that can be tested.
    pub(super) baselines: BTreeMap<usize, Baseline<Replay<'a>>>,
    /// The scenarios that have not run yet, each with its kind.
    pub(super) faults: Vec<(usize, Priority, Scenario)>,
    /// The kind at which the faults of the cluster are aimed.
    pub(super) main: Option<usize>,
    pub(super) tallies: BTreeMap<usize, Tally>,
}

impl<'a> Course<'a, '_, '_> {
    pub(super) fn run(&mut self, writers: &[usize], has_replica_reads: bool) -> Result<(), TestError> {
        let mut candidates = requests::candidates(self.requests);
        let mut slow = Vec::new();
        for &kind in writers {
            if !self.prepare(kind, Approach::Reset)? {
                slow.push(kind);
                continue;
            }
            self.test_faults(Priority::Commit)?;
            let is_refusal = |it: &mut Candidate| it.has_refusal && it.kinds[0] == kind;
            for candidate in candidates.extract_if(.., is_refusal) {
                self.test_race(&candidate)?;
            }
            self.test_repetition_and_cluster(kind)?;
        }
        self.test_last_writes()?;
        candidates.retain(|it| {
            it.kinds.iter().all(|kind| !slow.contains(kind)) && self.baselines.contains_key(&it.kinds[0])
        });
        for kind in slow {
            let id = &self.replayables[kind].id;
            let can_restart = self.server.context.options.server.serve.is_some();
            if self.prepare(kind, Approach::Tests(id.clone()))?
                || can_restart && self.prepare(kind, Approach::Restart(id.clone()))?
            {
                self.test_faults(Priority::Commit)?;
                self.test_repetition_and_cluster(kind)?;
            } else {
                self.give_up(kind);
            }
        }
        if has_replica_reads {
            self.test_replica_lag()?;
        }
        candidates.iter().try_for_each(|candidate| self.test_race(candidate))?;
        self.test_last_writes()?;
        for priority in [Priority::Hang, Priority::Write, Priority::Rest] {
            self.test_faults(priority)?;
        }
        let uncompared = self.baselines.values().flat_map(|it| it.controls.expected.uncompared_columns());
        self.pipeline.report.ignored_columns.extend(uncompared);
        Ok(())
    }

    fn test_repetition_and_cluster(&mut self, kind: usize) -> Result<(), TestError> {
        self.test_repetition(kind)?;
        self.test_faults(Priority::IdleConnections)?;
        self.test_faults(Priority::Cluster)
    }

    /// Returns the plan that sends these recorded requests, as the operations from 0 on.
    fn plan_for(&self, requests: &[usize]) -> RunPlan {
        let quiet_time = requests.iter().map(|index| self.replayables[*index].quiet_time).max();
        let operations = Vec::from_iter(0..requests.len());
        RunPlan { quiet_time, records_accesses: true, ..self.server.context.plan(&operations) }
    }

    /// Returns control runs that give the recorded result, if this approach to the request has any.
    fn reproduce(&self, kind: usize, approach: Approach) -> Result<Option<Baseline<Replay<'a>>>, TestError> {
        let (recorded, replayable) = (&self.requests[kind], &self.replayables[kind]);
        let is_like_recording = |run: &Run| {
            let shared = run.changes.changed_tables().intersection(&recorded.tables).count();
            let has_same_answer = run.exits[0].response().is_some_and(|response| {
                response.status == recorded.response.status
                    && response.meaning(&[&recorded.response]) != Meaning::Failure
            });
            has_same_answer && 2 * shared > recorded.tables.len()
        };
        let replay = Replay {
            server: self.server,
            requests: vec![replayable.request.clone()],
            state: if approach == Approach::Reset { &replayable.states[0] } else { self.initial }.clone(),
            approach,
            bookkeeping: replayable.bookkeeping.clone(),
        };
        let learn = || {
            let mut baseline = Baseline::start(replay, self.plan_for(&[kind]))?;
            if is_like_recording(baseline.controls.first()) {
                baseline.add_control()?;
            }
            Ok(baseline.controls.runs.iter().all(is_like_recording).then_some(baseline))
        };
        match learn() {
            Err(TestError::Untestable(_)) => Ok(None),
            result => result,
        }
    }

    /// Plans a request's faults. Returns false if the approach does not reproduce the request.
    fn prepare(&mut self, kind: usize, approach: Approach) -> Result<bool, TestError> {
        if self.pipeline.is_out_of_time() {
            return Ok(false);
        }
        let (repeats_tests, restarts) =
            (approach != Approach::Reset, matches!(approach, Approach::Restart(_)));
        let Some(baseline) = self.reproduce(kind, approach)? else { return Ok(false) };
        let request = &self.requests[kind];
        Progress::Request { name: &request.name, repeats_tests, restarts }.print();
        if !request.is_read && !request.response.is_failure() {
            let role = Role { is_main: *self.main.get_or_insert(kind) == kind, is_slow: restarts };
            let selection = Selection {
                can_switch_over: false,
                can_close_connections: true,
                ..self.server.context.selection()
            };
            let faults =
                requests::faults(selection, baseline.workload.contract(), request, &baseline.controls, role);
            self.faults.extend(faults.into_iter().map(|(priority, scenario)| (kind, priority, scenario)));
        }
        self.baselines.insert(kind, baseline);
        Ok(true)
    }

    fn give_up(&mut self, kind: usize) {
        let gap = if self.pipeline.is_out_of_time() { Gap::OutOfTime } else { Gap::NotRepeatable };
        self.tallies.entry(kind).or_default().add_gap(gap);
        self.baselines.remove(&kind);
    }

    /// Makes a request work without a fault again. An earlier fault may have damaged the server, or a token in the
    /// request may have expired.
    fn restore(&mut self, kind: usize) -> Result<Remedy, TestError> {
        let Some(Baseline { workload, plan, controls, .. }) = self.baselines.get(&kind) else {
            return Ok(Remedy::Nothing);
        };
        let exits = &controls.first().exits;
        let is_refused = match workload.run(plan) {
            Ok(run) if run.exits == *exits => return Ok(Remedy::Nothing),
            Ok(run) => run.exits[0].is_deliberate(),
            Err(TestError::Untestable(_)) => false,
            Err(error) => return Err(error),
        };
        let with_new_token = || self.reproduce(kind, Approach::Tests(self.replayables[kind].id.clone()));
        let mut renewed =
            if is_refused && workload.approach == Approach::Reset { with_new_token()? } else { None };
        if renewed.is_none() {
            match workload.recover(plan, exits) {
                Err(TestError::Untestable(_)) => renewed = with_new_token()?,
                result => return result.map(|()| Remedy::Recovery),
            }
        }
        match renewed {
            Some(baseline) => _ = self.baselines.insert(kind, baseline),
            None => self.give_up(kind),
        }
        Ok(Remedy::Replacement)
    }

    /// Runs a scenario, and makes the server ready for the next one.
    fn test_and_restore(
        &mut self,
        kind: usize,
        test: &impl Fn(&mut Self) -> Result<Judged, TestError>,
    ) -> Result<(Judged, Remedy), TestError> {
        let judged = match self.baselines.contains_key(&kind).then(|| test(self)) {
            None => Judged::without_run(SkipReason::NotRepeatable),
            Some(Err(TestError::Untestable(_))) => Judged::without_run(Doubt::VaryingResponses),
            Some(result) => result?,
        };
        let is_refused = |retry: &Run| !retry.has_succeeded() && retry.changes.changed_tables().is_empty();
        let is_stuck = |run: &Run| run.has_timed_out() || run.retry.as_deref().is_some_and(is_refused);
        let may_be_broken = judged.run.as_ref().is_some_and(is_stuck) || !judged.verdict.is_judged();
        let remedy = if may_be_broken { self.restore(kind)? } else { Remedy::Nothing };
        Ok((judged, remedy))
    }

    /// Runs a scenario. If its request has stopped working, runs it once more, to see whether the fault is the cause.
    fn attempt(
        &mut self,
        kind: usize,
        test: impl Fn(&mut Self) -> Result<Judged, TestError>,
    ) -> Result<(Judged, Duration), TestError> {
        timed(self.pipeline.deadline, || {
            let (first, remedy) = self.test_and_restore(kind, &test)?;
            if remedy == Remedy::Nothing || first.verdict.is_finding() {
                return Ok(first);
            }
            let (mut second, remedy) = self.test_and_restore(kind, &test)?;
            let have_passed = [&first, &second].iter().all(|it| it.verdict.outcome() == Outcome::Passed);
            let has_retry = second.run.as_ref().is_some_and(|run| run.retry.is_some());
            if remedy == Remedy::Recovery && have_passed && has_retry {
                second.verdict = Finding::StaysBroken.into();
            }
            Ok(second)
        })
    }

    fn count(&mut self, kinds: &[usize], label: &Label, judged: &Judged) {
        for kind in kinds {
            self.tallies.entry(*kind).or_default().add(label.fault, &judged.verdict);
        }
    }
}
