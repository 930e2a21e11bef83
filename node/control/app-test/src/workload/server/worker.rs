//! Runs tasks on one server, and does what it takes to keep each request working.

mod faults;
mod races;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::Server;
use super::copies::Team;
use super::course::{Completion, Course, Need, Preference, Recorded, ScenarioRun};
use super::replay::{Approach, Replay};
use crate::TestError;
use crate::http::Meaning;
use crate::judge::coverage::Gap;
use crate::judge::finding::Finding;
use crate::judge::verdict::{Conclusion, Doubt, Outcome};
use crate::observation::run::Run;
use crate::plan::label::Label;
use crate::plan::pairs::{Candidate, Pairing};
use crate::plan::requests::Priority;
use crate::plan::tasks::{Task, Work};
use crate::plan::{RunPlan, SkipReason};
use crate::report::Progress;
use crate::run::baseline::Baseline;
use crate::run::confirm::Judged;
use crate::run::{Workload, timed};

/// How many kinds are tried until one works after a mere reset.
const PROBES_MAX: usize = 5;
const DISTURBED: &str =
    "the copies of the server disturb each other. Give each $SERVER_COPY its own files and caches.";

/// What a request needed to work without a fault again.
#[derive(Clone, Copy, PartialEq)]
enum Remedy {
    Nothing,
    /// The test has closed the server's connections, or has restarted it.
    Recovery,
    /// It now comes from another run of the tests, or is no longer tested.
    Replacement,
}

pub(super) struct Worker<'w, 'a, 'p, 'r> {
    course: &'w Course<'a, 'p, 'r>,
    recorded: &'w Recorded<'a>,
    team: &'w Team,
    server: &'w Server<'w>,
    /// Only the server that has recorded the requests can repeat the tests.
    is_first: bool,
    /// The control runs of each kind that works here.
    baselines: BTreeMap<usize, Baseline<Replay<'w>>>,
    /// What the current task has come to so far.
    completion: Completion,
    /// Whether the current task must run again, later or on the first server.
    is_postponed: bool,
    /// Whether the other workers can be alone while the current task runs, because it mostly waits.
    is_unobtrusive: bool,
}

impl<'w, 'a, 'p, 'r> Worker<'w, 'a, 'p, 'r> {
    pub(super) fn new(
        course: &'w Course<'a, 'p, 'r>,
        team: &'w Team,
        server: &'w Server<'w>,
        is_first: bool,
    ) -> Self {
        let (recorded, baselines, completion) = (&course.recorded, BTreeMap::new(), Completion::default());
        Self {
            course,
            recorded,
            team,
            server,
            is_first,
            baselines,
            completion,
            is_postponed: false,
            is_unobtrusive: false,
        }
    }

    fn next_task(&self) -> Result<Option<usize>, TestError> {
        let (team, is_first) = (self.team, self.is_first);
        self.server.context.interruption.wait_for(|| {
            if team.has_error.load(Ordering::SeqCst) || !is_first && team.is_dismissed() {
                return Ok(Some(None));
            }
            let (has_copies, knows) = (team.has_copies(), &|kind| self.baselines.contains_key(&kind));
            let task = self.course.take(Preference { is_first, has_copies, knows });
            // A copy may still put a task back.
            Ok((task.is_some() || !is_first || !has_copies).then_some(task))
        })
    }

    pub(super) fn run(&mut self) -> Result<(), TestError> {
        while let Some(index) = self.next_task()? {
            let task = &self.course.tasks[index];
            self.is_unobtrusive = !self.is_first && matches!(task.work, Work::Cluster(_));
            let result = self.run_task(task);
            let mut completion = std::mem::take(&mut self.completion);
            if result.is_err() {
                completion.tally.add_gap(Gap::Unfinished);
            }
            match std::mem::take(&mut self.is_postponed) {
                true => self.course.put_back(index),
                false => self.course.complete(index, completion)?,
            }
            result?;
        }
        self.course.add_ignored_columns(
            self.baselines.values().flat_map(|it| it.controls.expected.uncompared_columns()),
        );
        Ok(())
    }

    fn run_task(&mut self, &Task { kind, ref work, .. }: &Task) -> Result<(), TestError> {
        match work {
            Work::Basic if self.prepare(kind)? => {
                let approach = &self.baselines[&kind].workload.approach;
                let (repeats_tests, restarts) = (approach.repeats_tests(), approach.restarts());
                Progress::Request { name: &self.recorded.requests[kind].name, repeats_tests, restarts }
                    .print();
                self.test_faults(kind, Priority::Commit)?;
                self.test_race(&Candidate::of_kind(kind, Pairing::Itself))?;
                match self.recorded.replayables[kind].request.message.has_idempotency_key() {
                    true => self.test_race(&Candidate::of_kind(kind, Pairing::OtherKey)),
                    false => Ok(()),
                }
            }
            Work::Basic => Ok(()),
            Work::Race(candidate) => self.test_race(candidate),
            Work::Faults(priority) => self.test_faults(kind, *priority),
            Work::Cluster(priority) => self.test_cluster(*priority),
            Work::ReplicaLag => self.test_replica_lag(),
        }
    }

    /// Runs `work` while no other worker needs to be alone. With `is_alone`, the others pause.
    fn take_turn<T>(
        &mut self,
        is_alone: bool,
        work: impl FnOnce(&mut Self) -> Result<T, TestError>,
    ) -> Result<T, TestError> {
        let gate = (!self.is_unobtrusive).then_some(&self.team.gate);
        let _guards =
            gate.map(|gate| if is_alone { (None, Some(gate.write())) } else { (Some(gate.read()), None) });
        if self.is_first && self.team.needs_restart.swap(false, Ordering::SeqCst) {
            self.server.restart()?;
        }
        work(self)
    }

    /// Returns the plan that sends these recorded requests, as the operations from 0 on.
    fn plan_for(&self, requests: &[usize]) -> RunPlan {
        let quiet_time = requests.iter().map(|index| self.recorded.replayables[*index].quiet_time).max();
        let operations = Vec::from_iter(0..requests.len());
        RunPlan { quiet_time, records_accesses: true, ..self.server.context.plan(&operations) }
    }

    /// Returns control runs that give the recorded result, if this approach to the request has any.
    fn reproduce(&self, kind: usize, approach: Approach) -> Result<Option<Baseline<Replay<'w>>>, TestError> {
        let (recorded, replayable) = (&self.recorded.requests[kind], &self.recorded.replayables[kind]);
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
            state: if approach.repeats_tests() { self.recorded.initial } else { &replayable.states[0] }
                .clone(),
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

    pub(super) fn can_reset(&self, kind: usize) -> Result<bool, TestError> {
        Ok(self.reproduce(kind, Approach::Reset)?.is_some())
    }

    /// Returns a kind of request with which a copy of the server can be checked.
    pub(super) fn find_probe(&self) -> Result<Option<usize>, TestError> {
        let mut results = self
            .course
            .faulted_kinds()
            .take(PROBES_MAX)
            .map(|kind| Ok(self.can_reset(kind)?.then_some(kind)));
        results.find_map(Result::transpose).transpose()
    }

    /// Returns the approaches for a request with this need, starting with the fastest.
    fn approaches(&self, kind: usize, need: Need) -> Vec<Approach> {
        let replayable = &self.recorded.replayables[kind];
        match need {
            Need::Nothing | Need::FirstServer if replayable.request.issuers.is_empty() => {
                vec![Approach::Reset]
            }
            Need::Nothing | Need::FirstServer => {
                let renewals =
                    [false, true].map(|needs_earlier_data| Approach::Renewal { needs_earlier_data });
                [Approach::Reset].into_iter().chain(renewals).collect()
            }
            Need::Tests => {
                let (id, can_restart) = (&replayable.id, self.server.context.options.server.serve.is_some());
                let restart = self.recorded.is_costly_to_reach(kind).then_some(Approach::Restart);
                let all = restart
                    .into_iter()
                    .chain([Approach::Tests(id.clone()), Approach::RestartAndTests(id.clone())]);
                all.filter(|approach| can_restart || !approach.restarts()).collect()
            }
            Need::Unknown => Vec::new(),
        }
    }

    /// Keeps the control runs of the first of these approaches that works, and returns whether there is one.
    fn learn(&mut self, kind: usize, approaches: Vec<Approach>) -> Result<bool, TestError> {
        let baseline =
            approaches.into_iter().find_map(|it| self.reproduce(kind, it).transpose()).transpose()?;
        let Some(baseline) = baseline else { return Ok(false) };
        if baseline.workload.approach.repeats_tests() {
            self.course.raise_need(kind, Need::Tests);
        }
        self.baselines.insert(kind, baseline);
        Ok(true)
    }

    /// Notes that a request does not work here with what it was known to need.
    fn give_up(&mut self, kind: usize, need: Need) {
        self.baselines.remove(&kind);
        let next = match need {
            _ if !self.is_first => Need::FirstServer,
            Need::Nothing | Need::FirstServer => Need::Tests,
            Need::Tests | Need::Unknown => Need::Unknown,
        };
        self.course.raise_need(kind, next);
        match next {
            Need::Unknown => self.completion.tally.add_gap(Gap::NotRepeatable),
            _ => self.is_postponed = true,
        }
    }

    /// Makes sure that a request has control runs. If that fails, its task is postponed or has a gap.
    fn prepare(&mut self, kind: usize) -> Result<bool, TestError> {
        if self.is_postponed || self.baselines.contains_key(&kind) {
            return Ok(!self.is_postponed);
        }
        let need = self.course.need(kind);
        let approaches =
            if self.is_first || need == Need::Nothing { self.approaches(kind, need) } else { Vec::new() };
        let mut works = self.take_turn(false, |this| this.learn(kind, approaches.clone()))?;
        if !works && self.is_first && need < Need::Tests && self.team.has_copies() {
            works = self.take_turn(true, |this| this.learn(kind, approaches))?;
        }
        if !works {
            self.give_up(kind, need);
        }
        Ok(works)
    }

    /// Makes a request work without a fault again. An earlier fault may have damaged the server, or a token in the
    /// request may have expired.
    fn restore(&mut self, kind: usize) -> Result<Remedy, TestError> {
        let Some(Baseline { workload, plan, controls, .. }) = self.baselines.get(&kind) else {
            return Ok(Remedy::Nothing);
        };
        let (workload, plan, exits) = (workload.clone(), plan.clone(), controls.first().exits.clone());
        let is_refused = match workload.run(&plan) {
            Ok(run) if run.exits == exits => return Ok(Remedy::Nothing),
            Ok(run) => run.exits[0].is_deliberate(),
            Err(TestError::Untestable(_)) => false,
            Err(error) => return Err(error),
        };
        let need = if workload.approach.repeats_tests() || workload.approach.restarts() {
            Need::Tests
        } else {
            Need::Nothing
        };
        let mut others = self.approaches(kind, need);
        if need == Need::Nothing && self.is_first && !self.recorded.is_costly_to_reach(kind) {
            others.push(Approach::Tests(self.recorded.replayables[kind].id.clone()));
        }
        others.retain(|approach| *approach != workload.approach);
        // A recovery may restart the server, which does not help against a refusal and can end all sessions.
        if is_refused && self.learn(kind, std::mem::take(&mut others))? {
            return Ok(Remedy::Replacement);
        }
        match workload.recover(&plan, &exits) {
            Err(TestError::Untestable(_)) if self.learn(kind, others)? => {}
            Err(TestError::Untestable(_)) => self.give_up(kind, need),
            result => return result.map(|()| Remedy::Recovery),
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
    fn test_with_remedy(
        &mut self,
        kind: usize,
        test: &impl Fn(&mut Self) -> Result<Judged, TestError>,
    ) -> Result<Judged, TestError> {
        let (first, remedy) = self.test_and_restore(kind, test)?;
        if remedy == Remedy::Nothing || first.verdict.is_finding() {
            return Ok(first);
        }
        let (mut second, remedy) = self.test_and_restore(kind, test)?;
        let have_passed = [&first, &second].iter().all(|it| it.verdict.outcome() == Outcome::Passed);
        let has_retry = second.run.as_ref().is_some_and(|run| run.retry.is_some());
        if remedy == Remedy::Recovery && have_passed && has_retry {
            second.verdict = Finding::StaysBroken.into();
        }
        Ok(second)
    }

    /// Runs a scenario. If another copy of the server may have caused its result, runs it again while they pause.
    fn test_undisturbed(
        &mut self,
        kind: usize,
        label: &Label,
        test: &impl Fn(&mut Self) -> Result<Judged, TestError>,
    ) -> Result<Judged, TestError> {
        let has_copies = self.team.has_copies() && !self.is_unobtrusive;
        let judged = self.take_turn(false, |this| this.test_with_remedy(kind, test))?;
        let is_harmful =
            !judged.verdict.is_advice(label) || self.server.context.options.server.fail_on_advice;
        let finding = judged
            .verdict
            .finding_id(label)
            .filter(|id| is_harmful && !self.team.confirmed.lock().contains(id));
        let is_erratic = matches!(
            judged.verdict.conclusion,
            Conclusion::Doubt(Doubt::VaryingResponses | Doubt::VaryingChanges)
                | Conclusion::Skipped(SkipReason::FaultMissed | SkipReason::HoldMissed)
        );
        if !has_copies || self.is_postponed || finding.is_none() && !is_erratic {
            return Ok(judged);
        }
        let alone = self.take_turn(true, |this| this.test_with_remedy(kind, test))?;
        self.team.confirmed.lock().extend(alone.verdict.finding_id(label));
        if finding.is_some() && !alone.verdict.is_finding() && !self.is_postponed {
            self.team.dismiss(DISTURBED);
        }
        Ok(alone)
    }

    /// Runs a scenario of a request that has been prepared, and adds it to the task's results.
    fn test(
        &mut self,
        kind: usize,
        label: &Label,
        test: impl Fn(&mut Self) -> Result<Judged, TestError>,
    ) -> Result<(), TestError> {
        let (judged, took) = timed(self.course.deadline, || self.test_undisturbed(kind, label, &test))?;
        self.completion.tally.add(label.fault, &judged.verdict);
        // A pair without a race is no scenario.
        if judged.verdict.skip_reason() != Some(SkipReason::NoRace)
            || !self.server.context.options.only.is_empty()
        {
            self.completion.scenarios.push(ScenarioRun { label: label.clone(), judged, took });
        }
        Ok(())
    }
}
