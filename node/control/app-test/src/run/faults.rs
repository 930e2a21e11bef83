//! Runs fault scenarios.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use node_locks::RwLock;

use super::baseline::Baseline;
use super::confirm::{Judged, REPETITIONS, Trial, confirm};
use super::{Pipeline, Workload, timed};
use crate::TestError;
use crate::judge::Judge;
use crate::judge::finding::Problem;
use crate::judge::verdict::{Doubt, Outcome, Verdict};
use crate::observation::expected::Expected;
use crate::observation::run::{Exit, Run};
use crate::plan::faults::{Effect, Fault, REPLICA_LAG};
use crate::plan::scenarios::{Evidence, Scenario};
use crate::plan::{Action, Injection, RunPlan};

/// Long enough to change a duration in seconds, and short enough for most clients' timeouts.
const DELAY: Duration = Duration::from_millis(1_200);
/// How long an application that works after its responses gets to repair a failure, in the last repetition.
const REPAIR_TIME: Duration = Duration::from_millis(600);

/// Parallel scenarios share their control runs.
type SharedBaseline<'a, W> = RwLock<&'a mut Baseline<W>>;

struct FaultTrial<'a, 'b, W> {
    baseline: &'a SharedBaseline<'b, W>,
    workload: W,
    scenario: &'a Scenario,
    plan: RunPlan,
    control: RunPlan,
    /// The exit of each control run that there was at the start.
    usual: Vec<Exit>,
    /// How many control runs the last verdict had.
    judged_controls: usize,
    /// When the last run began.
    began: Instant,
}

/// Runs up to `jobs` scenarios at a time, and reports them in order.
pub(crate) fn test_all<W: Workload>(
    pipeline: &mut Pipeline<'_, '_>,
    baseline: &mut Baseline<W>,
    scenarios: &[Scenario],
    jobs: usize,
) -> Result<(), TestError> {
    let (baseline, next, deadline) = (RwLock::new(baseline), AtomicUsize::new(0), pipeline.deadline);
    let cancel = |_: &TestError| next.store(scenarios.len(), Ordering::Relaxed);
    let (sender, results) = channel();
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            let (baseline, next, sender) = (&baseline, &next, sender.clone());
            scope.spawn(move || {
                let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
                for (index, scenario) in indexes.map_while(|index| Some((index, scenarios.get(index)?))) {
                    let result = timed(deadline, || test_shared(baseline, scenario)).inspect_err(cancel);
                    _ = sender.send((index, result));
                }
            });
        }
        drop(sender);
        let (mut finished, mut reported) = (BTreeMap::new(), 0);
        for (index, result) in results {
            finished.insert(index, result);
            while let Some(result) = finished.remove(&reported) {
                let (judged, took) = result?;
                pipeline.record(&scenarios[reported].label, judged, took).inspect_err(cancel)?;
                reported += 1;
            }
        }
        Ok(())
    })
}

pub(crate) fn test<W: Workload>(
    baseline: &mut Baseline<W>,
    scenario: &Scenario,
) -> Result<Judged, TestError> {
    test_shared(&RwLock::new(baseline), scenario)
}

fn test_shared<W: Workload>(
    baseline: &SharedBaseline<'_, W>,
    scenario: &Scenario,
) -> Result<Judged, TestError> {
    if let Some(reason) = scenario.skip_reason {
        return Ok(Judged::without_run(reason));
    }
    let known = baseline.read();
    // Such a transaction of a test suite is part of its set-up, and need not survive a fault.
    if scenario.evidence == Evidence::Nothing
        && !known.controls.expected.shows_changes()
        && scenario.label.fault.is_per_transaction()
    {
        return Ok(Judged::without_run(Doubt::NoEvidence));
    }
    let mut trial = FaultTrial {
        baseline,
        workload: known.workload.clone(),
        scenario,
        plan: plan_with_fault(&known, scenario),
        control: known.plan.clone(),
        usual: known.controls.runs.iter().map(|run| run.exits[0].clone()).collect(),
        judged_controls: 0,
        began: Instant::now(),
    };
    drop(known);
    let must_always_recur = trial.workload.confirmation().must_always_recur;
    confirm(&mut trial, must_always_recur)
}

fn plan_with_fault<W: Workload>(baseline: &Baseline<W>, scenario: &Scenario) -> RunPlan {
    let (context, first, fault) =
        (baseline.workload.context(), baseline.controls.first(), scenario.label.fault);
    let replica_lag = if fault.spec().effect == Effect::ReplicaLag { REPLICA_LAG } else { Duration::ZERO };
    // A correct program may wait for the replica after every commit.
    let delay = replica_lag.mul_f64(first.trace.commits().count() as f64)
        + if fault == Fault::Failover { context.platform.failover_delay() } else { Duration::ZERO };
    let recovery_timeout = context.options.recovery_timeout() + delay;
    RunPlan {
        injection: scenario.injection.clone(),
        replica_lag,
        timeout: 3 * first.duration + recovery_timeout,
        recovery_timeout,
        expected_commits: baseline.controls.fewest_commits(),
        retries: context.retries(),
        ..baseline.plan.clone()
    }
}

impl<W: Workload> FaultTrial<'_, '_, W> {
    fn verdict(&self, baseline: &Baseline<W>, expected: &Expected, run: &Run) -> Verdict {
        Judge { contract: self.workload.contract(), controls: &baseline.controls, expected, run }
            .fault(self.scenario)
    }
}

impl<W: Workload> Trial for FaultTrial<'_, '_, W> {
    fn run(&mut self, repetition: usize) -> Result<Run, TestError> {
        let has_new_control = self.judged_controls > self.usual.len();
        if repetition == 1 && self.workload.confirmation().must_always_recur && !has_new_control {
            // This fails if an earlier fault has damaged the application.
            self.baseline.write().add_control()?;
        }
        self.began = Instant::now();
        let mut plan = self.plan.clone();
        if repetition == REPETITIONS {
            plan.quiet_time = plan.quiet_time.map(|time| time.max(REPAIR_TIME));
        }
        self.workload.run_fault(self.scenario.label.fault, plan, &self.control, &self.usual)
    }

    fn judge(&mut self, run: &Run) -> Result<Verdict, TestError> {
        let known = self.baseline.read();
        self.judged_controls = known.controls.runs.len();
        Ok(self.verdict(&known, &known.controls.expected, run))
    }

    fn add_control(&mut self, verdict: &Verdict) -> Result<bool, TestError> {
        let is_needed = |known: &Baseline<W>| {
            verdict.depends_on_controls()
                && self.judged_controls < known.required_controls(&verdict.comparison)
                || verdict.outcome() > Outcome::Passed && known.lacks_control_after(self.began)
        };
        if !is_needed(&self.baseline.read()) {
            return Ok(false);
        }
        let mut known = self.baseline.write();
        // Another job may have added one meanwhile.
        if known.controls.runs.len() == self.judged_controls {
            known.add_control()?;
        }
        Ok(true)
    }

    fn reconsider(&mut self, run: &Run, verdict: Verdict) -> Result<Verdict, TestError> {
        let known = self.baseline.read();
        if let Some(expected) = known.expect_reordered(run, true)? {
            return Ok(self.verdict(&known, &expected, run));
        }
        let may_store_duration = verdict.problem() == Some(Problem::WrongData)
            && !self.workload.contract().is_atomic
            && run.duration > known.controls.runs[1].duration + DELAY / 2;
        let (true, Some(injection)) = (may_store_duration, self.scenario.injection.clone()) else {
            return Ok(verdict);
        };
        let injection = Some(Injection { action: Action::Delay(DELAY), ..injection });
        let delayed = self.workload.run(&RunPlan { injection, ..known.plan.clone() })?;
        let explains = delayed.has_succeeded()
            && !delayed.is_fault_abandoned()
            && !self.verdict(&known, &known.controls.learn_with(&[delayed]), run).is_finding();
        Ok(if explains { Verdict::explained(Doubt::DependsOnTime, &verdict.comparison) } else { verdict })
    }

    fn needs_repetition(&self, verdict: &Verdict) -> bool {
        verdict.depends_on_controls() && !self.baseline.read().confirmed.contains(verdict)
    }

    fn remember(&mut self, confirmed: &Verdict) {
        self.baseline.write().confirmed.insert(confirmed);
    }
}
