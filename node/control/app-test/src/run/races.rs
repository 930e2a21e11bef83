//! Forces races: one session is held while the other threads of its operation, or another operation, run.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;

use super::Workload;
use super::baseline::Baseline;
use super::confirm::{Confirmed, Judged, Trial, confirm};
use crate::TestError;
use crate::judge::races::{RaceJudge, SerialOrder, has_overlap};
use crate::judge::verdict::{Conclusion, Outcome, Verdict};
use crate::observation::run::Run;
use crate::observation::schedule::Order;
use crate::plan::races::Hold;
use crate::plan::{Action, Injection, RunPlan, SkipReason};

/// A rival that waits for a named lock shows no statement. It gets twice its usual time, and this much more.
const RIVAL_TIME_MARGIN: Duration = Duration::from_millis(500);
/// How long a rival that has not started in that time gets in another run, because the host may be busy.
const SLOW_RIVAL_TIME: Duration = Duration::from_secs(2);

/// The races of one workload, and the serial orders that they are compared with.
pub(crate) struct Races<W> {
    workload: W,
    /// The plan of a serial run, apart from its operations.
    plan: RunPlan,
    orders: Vec<Baseline<W>>,
    confirmed: Confirmed,
}

struct RaceTrial<'a, W> {
    races: &'a mut Races<W>,
    hold: &'a Hold,
    has_one_writer: bool,
    /// The result of an earlier hold. One that is no worse will be discarded, and needs no confirmation.
    worst: Option<&'a Verdict>,
    /// When the last run began.
    began: Instant,
}

fn is_worse(verdict: &Verdict, other: Option<&Verdict>) -> bool {
    let severity = |verdict: &Verdict| {
        let is_notable = matches!(
            verdict.conclusion,
            Conclusion::Conflict { .. } | Conclusion::Skipped(SkipReason::NoOverlap)
        );
        (verdict.outcome(), is_notable)
    };
    other.is_none_or(|other| severity(verdict) > severity(other))
}

impl<W: Workload> Races<W> {
    pub(crate) fn new(workload: W, plan: RunPlan) -> Self {
        Self { workload, plan, orders: Vec::new(), confirmed: Confirmed::default() }
    }

    /// The control runs of a program with threads are its serial orders.
    pub(crate) fn among_threads(baseline: Baseline<W>) -> Self {
        let races = Self::new(baseline.workload.clone(), baseline.plan.clone());
        Self { orders: vec![baseline], ..races }
    }

    /// Returns the baseline of [`Self::among_threads`], with the control runs that the races have added.
    pub(crate) fn into_baseline(mut self) -> Baseline<W> {
        self.orders.swap_remove(0)
    }

    fn known(&self, operations: &[usize]) -> Option<&Baseline<W>> {
        self.orders.iter().find(|baseline| baseline.plan.operations == operations)
    }

    /// Runs the operations one after another, unless they have run in this order. They may fail, if they always do.
    pub(crate) fn learn(&mut self, operations: &[usize]) -> Result<&Baseline<W>, TestError> {
        if self.known(operations).is_none() {
            let plan = RunPlan { operations: operations.to_vec(), ..self.plan.clone() };
            let mut baseline = Baseline::start(self.workload.clone(), plan)?;
            while baseline.controls.runs.len() < self.workload.confirmation().initial_controls
                && !baseline.controls.first().has_timed_out()
            {
                baseline.add_control()?;
            }
            self.orders.push(baseline);
        }
        Ok(self.serial(operations))
    }

    fn serial(&self, operations: &[usize]) -> &Baseline<W> {
        self.known(operations).expect("the order has run")
    }

    /// Returns a run of each order. Both must have been learned.
    pub(crate) fn serial_runs(&self, [one, other]: [usize; 2]) -> [&Run; 2] {
        [[one, other], [other, one]].map(|order| self.serial(&order).controls.first())
    }

    fn is_multi_master(&self) -> bool {
        self.workload.context().platform.mode() == ClusterMode::MultiMaster
    }

    fn trial(
        &mut self,
        hold: &Hold,
        has_one_writer: bool,
        worst: Option<&Verdict>,
    ) -> Result<Judged, TestError> {
        let must_always_recur = self.workload.confirmation().must_always_recur;
        confirm(
            &mut RaceTrial { races: self, hold, has_one_writer, worst, began: Instant::now() },
            must_always_recur,
        )
    }

    /// Tries one hold on the writers that the application chooses. After a finding, it also tries one writer.
    pub(crate) fn test(&mut self, hold: &Hold) -> Result<Judged, TestError> {
        let mut judged = self.trial(hold, false, None)?;
        if !judged.verdict.is_finding() {
            return Ok(judged);
        }
        let steps = judged.run.iter().flat_map(|run| &run.trace.steps).filter(|step| step.place.is_some());
        let writers = BTreeSet::from_iter(steps.map(|step| step.session.instance));
        judged.verdict.needs_several_writers = if !self.is_multi_master() || writers.len() < 2 {
            Some(false)
        } else if self.workload.contract().outlives_run {
            // An application that is already running does not take its writers from the test.
            None
        } else {
            let other = self.trial(hold, true, None)?.verdict;
            other.is_judged().then_some(other.problem() != judged.verdict.problem())
        };
        Ok(judged)
    }

    /// Tries each hold on one writer and then on two, until one fails. Returns the worst result.
    pub(crate) fn test_until_failure(&mut self, holds: &[Hold]) -> Result<Option<Judged>, TestError> {
        let placements: &[bool] = if self.is_multi_master() { &[true, false] } else { &[true] };
        let mut worst = None::<Judged>;
        for &has_one_writer in placements {
            for hold in holds {
                let earlier = worst.as_ref().map(|worst| &worst.verdict);
                if earlier.is_some_and(|verdict| verdict.outcome() == Outcome::Failed) {
                    return Ok(worst);
                }
                let mut judged = self.trial(hold, has_one_writer, earlier)?;
                judged.verdict.needs_several_writers = judged.verdict.is_finding().then_some(!has_one_writer);
                if is_worse(&judged.verdict, earlier) {
                    worst = Some(judged);
                }
            }
        }
        Ok(worst)
    }
}

impl<W: Workload> RaceTrial<'_, W> {
    fn judge_with<'a>(&'a self, orders: Vec<SerialOrder<'a>>, run: &'a Run) -> RaceJudge<'a> {
        RaceJudge {
            contract: self.races.workload.contract(),
            orders,
            run,
            has_one_writer: self.has_one_writer,
        }
    }

    fn orders(&self) -> Vec<SerialOrder<'_>> {
        let all = self.races.orders.iter().map(|baseline| &baseline.controls);
        all.map(|controls| SerialOrder { controls, expected: &controls.expected }).collect()
    }

    /// `step` is a position in the serial run of `order`.
    fn run_operations(&self, order: [usize; 2], step: usize, plan: &RunPlan) -> Result<Run, TestError> {
        let (workload, baseline) = (&self.races.workload, self.races.serial(&order));
        let serial = baseline.controls.first();
        let race = |margin: Duration| {
            let injection = Injection {
                place: serial.trace.steps[step].place.clone().expect("a hold has a place"),
                ordinal: serial.trace.ordinal(step),
                action: Action::Race { rival: order[1], time: 2 * serial.duration + margin },
            };
            workload.run(&RunPlan {
                operations: vec![order[0]],
                injection: Some(injection),
                timeout: 5 * serial.duration + margin + workload.confirmation().stall_time,
                records_accesses: true,
                ..plan.clone()
            })
        };
        let mut run = race(RIVAL_TIME_MARGIN)?;
        let contract = workload.contract();
        let is_known_serial = self.worst.and_then(Verdict::skip_reason) == Some(SkipReason::NoOverlap);
        let is_missed = run.trace.fault.is_some() && !run.has_timed_out() && !has_overlap(contract, &run);
        if contract.is_atomic && is_missed && !is_known_serial {
            run = race(SLOW_RIVAL_TIME)?;
        }
        if run.has_timed_out() {
            workload.recover(&baseline.plan, &serial.exits)?;
        }
        Ok(run)
    }
}

impl<W: Workload> Trial for RaceTrial<'_, W> {
    fn run(&mut self, _repetition: usize) -> Result<Run, TestError> {
        self.began = Instant::now();
        let Races { workload, plan, orders, .. } = &*self.races;
        let retries = workload.context().retries();
        let plan = RunPlan { has_one_writer: self.has_one_writer, retries, ..plan.clone() };
        match self.hold {
            Hold::Operation { order, step } => self.run_operations(*order, *step, &plan),
            Hold::Thread(preemption) => {
                let timeout = 3 * orders[0].controls.first().duration + workload.confirmation().stall_time;
                let plan = RunPlan { preemption: Some(preemption.clone()), timeout, ..plan };
                let run = workload.run(&plan)?;
                match run.trace.fault {
                    Some(_) => Ok(run),
                    None => workload.run(&RunPlan { order: Some(Order::NewestFirst), ..plan }),
                }
            }
        }
    }

    fn judge(&mut self, run: &Run) -> Result<Verdict, TestError> {
        for operation in self.judge_with(self.orders(), run).sole_operations() {
            self.races.learn(&[operation])?;
        }
        Ok(self.judge_with(self.orders(), run).verdict())
    }

    fn add_control(&mut self, verdict: &Verdict) -> Result<bool, TestError> {
        // One control run cannot show which values are generated, and two writers generate different IDs.
        let is_premature =
            self.races.workload.confirmation().initial_controls < 2 && verdict.outcome() > Outcome::Passed;
        if !(verdict.depends_on_controls() || is_premature) || !is_worse(verdict, self.worst) {
            return Ok(false);
        }
        let incomplete = self.races.orders.iter_mut().filter(|it| {
            it.controls.runs.len() < it.required_controls(&verdict.comparison)
                || it.lacks_control_after(self.began)
        });
        match incomplete.min_by_key(|baseline| baseline.controls.runs.len()) {
            Some(baseline) => baseline.add_control().map(|()| true),
            None => Ok(false),
        }
    }

    fn reconsider(&mut self, run: &Run, verdict: Verdict) -> Result<Verdict, TestError> {
        let baseline = &self.races.orders[0];
        let Some(expected) = baseline.expect_reordered(run, run.schedule.was_blocked)? else {
            return Ok(verdict);
        };
        Ok(self
            .judge_with(vec![SerialOrder { controls: &baseline.controls, expected: &expected }], run)
            .verdict())
    }

    fn needs_repetition(&self, verdict: &Verdict) -> bool {
        is_worse(verdict, self.worst) && !self.races.confirmed.contains(verdict)
    }

    fn remember(&mut self, confirmed: &Verdict) {
        self.races.confirmed.insert(confirmed);
    }
}
