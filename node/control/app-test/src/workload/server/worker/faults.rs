//! Runs a server's fault scenarios.

use std::sync::Arc;
use std::time::Duration;

use super::Worker;
use crate::TestError;
use crate::databases::State;
use crate::judge::finding::Finding;
use crate::judge::verdict::{Conclusion, Doubt, Verdict};
use crate::observation::run::Run;
use crate::plan::faults::{Fault, REPLICA_LAG, REPLICA_LAG_RULE};
use crate::plan::label::{Label, Requests, Site};
use crate::plan::requests::{self, Priority, Role};
use crate::plan::{Selection, SkipReason};
use crate::report::Progress;
use crate::run::confirm::{Judged, Trial, confirm};
use crate::run::{Workload, faults, timed};
use crate::workload::server::course::{Need, ScenarioRun};
use crate::workload::server::{Server, recording};

/// A stale read involves two requests, so the tests themselves judge it.
struct ReplicaLagTrial<'a> {
    server: &'a Server<'a>,
    initial: &'a Arc<State>,
    last_request: String,
    is_repetition: bool,
}

impl ReplicaLagTrial<'_> {
    fn run_tests(&self, lag: Duration) -> Result<(Run, String), TestError> {
        self.server.databases.reset(self.initial)?;
        recording::repeat(self.server, lag)
    }
}

impl Trial for ReplicaLagTrial<'_> {
    fn run(&mut self, repetition: usize) -> Result<Run, TestError> {
        let (run, last_request) = self.run_tests(REPLICA_LAG)?;
        self.last_request = last_request;
        self.is_repetition = repetition > 0;
        Ok(run)
    }

    fn judge(&mut self, run: &Run) -> Result<Verdict, TestError> {
        Ok(match run.has_succeeded() {
            true if self.is_repetition => Doubt::VaryingTests.into(),
            true => Conclusion::Passed.into(),
            false => Finding::TestsFailOnStaleRead { last_request: self.last_request.clone() }.into(),
        })
    }

    fn reconsider(&mut self, _: &Run, verdict: Verdict) -> Result<Verdict, TestError> {
        let needs_lag = self.is_repetition || self.run_tests(Duration::ZERO)?.0.has_succeeded();
        Ok(if needs_lag { verdict } else { Doubt::VaryingTests.into() })
    }

    fn needs_repetition(&self, _: &Verdict) -> bool {
        true
    }
}

impl Worker<'_, '_, '_, '_> {
    /// With `--only`, any deadlock at a last write may show that the server retries deadlocks.
    fn is_needed(&self, label: &Label, priority: Priority) -> bool {
        let (context, prefix) = (self.server.context, Fault::Deadlock.name());
        let is_example = priority == Priority::LastWrite && label.fault == Fault::Deadlock;
        context.is_selected(label)
            || is_example && context.options.only.iter().any(|id| id.starts_with(&prefix))
    }

    fn test_prepared_faults(
        &mut self,
        kind: usize,
        priority: Priority,
        is_main: bool,
    ) -> Result<(), TestError> {
        let (baseline, request) = (&self.baselines[&kind], &self.recorded.requests[kind]);
        let role = Role { is_main, is_slow: baseline.workload.approach.restarts() };
        let selection = Selection {
            can_switch_over: false,
            can_close_connections: true,
            ..self.server.context.selection()
        };
        let mut all =
            requests::faults(selection, baseline.workload.contract(), request, &baseline.controls, role);
        all.retain(|(own, scenario)| *own == priority && self.is_needed(&scenario.label, priority));
        for (_, scenario) in all {
            if self.is_postponed {
                break;
            }
            if !scenario.label.fault.is_per_transaction() && !self.course.is_out_of_time() {
                Progress::ClusterFault(&scenario.label).print();
                self.take_turn(false, |this| this.restore(kind))?;
            }
            self.test(kind, &scenario.label, |this| {
                faults::test(this.baselines.get_mut(&kind).expect("a scenario has control runs"), &scenario)
            })?;
        }
        Ok(())
    }

    fn tests_faults(&self) -> bool {
        self.server.context.options.scenarios != [Fault::Race]
    }

    pub(super) fn test_faults(&mut self, kind: usize, priority: Priority) -> Result<(), TestError> {
        if self.tests_faults() && self.recorded.requests[kind].gets_faults() && self.prepare(kind)? {
            self.test_prepared_faults(kind, priority, self.course.faulted_kinds().next() == Some(kind))?;
        }
        Ok(())
    }

    /// Aims a fault of the cluster at the request that changes the most tables, among those that are the simplest to send.
    pub(super) fn test_cluster(&mut self, priority: Priority) -> Result<(), TestError> {
        let need = |kind: &usize| {
            Some(self.course.need(*kind)).filter(|need| !self.is_first || *need > Need::FirstServer)
        };
        let Some(kind) = self.course.faulted_kinds().min_by_key(need).filter(|_| self.tests_faults()) else {
            return Ok(());
        };
        if self.prepare(kind)? {
            return self.test_prepared_faults(kind, priority, true);
        }
        // Its own tasks report that this request does not work.
        self.completion.tally = Default::default();
        self.is_postponed |= self.course.faulted_kinds().any(|kind| self.course.need(kind) < Need::Unknown);
        Ok(())
    }

    pub(super) fn test_replica_lag(&mut self) -> Result<(), TestError> {
        let label = Label {
            requests: Some(Requests::All),
            rule: Some(REPLICA_LAG_RULE.to_owned()),
            ..Label::new(Fault::ReplicaLag, self.server.context.platform.mode(), "", Site::Implied)
        };
        if !self.server.context.is_selected(&label) {
            return Ok(());
        }
        let (server, initial) = (self.server, self.recorded.initial);
        let mut trial =
            ReplicaLagTrial { server, initial, last_request: String::new(), is_repetition: false };
        let (judged, took) = timed(self.course.deadline, || match self.recorded.have_tests_failed {
            true => Ok(Judged::without_run(SkipReason::FailingTests)),
            false => self.take_turn(true, |_| confirm(&mut trial, true)),
        })?;
        self.completion.scenarios.push(ScenarioRun { label, judged, took });
        Ok(())
    }
}
