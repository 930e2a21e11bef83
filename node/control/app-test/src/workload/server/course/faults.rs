//! Runs a server's fault scenarios.

use std::sync::Arc;
use std::time::Duration;

use super::Course;
use crate::TestError;
use crate::databases::State;
use crate::judge::finding::Finding;
use crate::judge::operation::{has_retried_deadlock, unretried_deadlock};
use crate::judge::verdict::{Conclusion, Doubt, Verdict};
use crate::observation::run::Run;
use crate::plan::faults::{Fault, REPLICA_LAG, REPLICA_LAG_RULE};
use crate::plan::label::{Label, Requests, Site};
use crate::plan::requests::Priority;
use crate::plan::scenarios::Scenario;
use crate::report::Progress;
use crate::run::confirm::{Judged, Trial, confirm};
use crate::run::faults;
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

impl Course<'_, '_, '_> {
    fn take_faults(&mut self, priority: Priority) -> Vec<(usize, Scenario)> {
        let taken = self.faults.extract_if(.., |(_, own, _)| *own == priority);
        taken.map(|(kind, _, scenario)| (kind, scenario)).collect()
    }

    fn run_fault(&mut self, kind: usize, scenario: &Scenario) -> Result<(Judged, Duration), TestError> {
        if !scenario.label.fault.is_per_transaction() && !self.pipeline.is_out_of_time() {
            Progress::ClusterFault(&scenario.label).print();
            self.restore(kind)?;
        }
        self.attempt(kind, |course| {
            faults::test(course.baselines.get_mut(&kind).expect("an attempt has control runs"), scenario)
        })
    }

    pub(super) fn test_faults(&mut self, priority: Priority) -> Result<(), TestError> {
        for (kind, scenario) in self.take_faults(priority) {
            if self.pipeline.is_selected(&scenario.label) {
                let (judged, took) = self.run_fault(kind, &scenario)?;
                self.count(&[kind], &scenario.label, &judged);
                self.pipeline.record(&scenario.label, judged, took)?;
            }
        }
        Ok(())
    }

    /// These scenarios run together, even with `--only`, because any of them may show that the server retries deadlocks.
    pub(super) fn test_last_writes(&mut self) -> Result<(), TestError> {
        let mut pending = self.faults.iter().filter(|(_, priority, _)| *priority == Priority::LastWrite);
        if !pending.any(|(.., scenario)| self.pipeline.is_selected(&scenario.label)) {
            return Ok(());
        }
        let (mut results, mut example) = (Vec::new(), None);
        for (kind, scenario) in self.take_faults(Priority::LastWrite) {
            let (judged, took) = self.run_fault(kind, &scenario)?;
            if judged.run.as_ref().is_some_and(|run| has_retried_deadlock(&scenario.label, run)) {
                example.get_or_insert(&self.requests[kind].name);
            }
            results.push((kind, scenario.label, judged, took));
        }
        for (kind, label, mut judged, took) in results {
            if let Some((run, example)) = judged.run.as_ref().zip(example)
                && let Some(finding) = unretried_deadlock(&label, &judged.verdict, run, example)
            {
                judged.verdict = finding.into();
            }
            if self.pipeline.is_selected(&label) {
                self.count(&[kind], &label, &judged);
                self.pipeline.record(&label, judged, took)?;
            }
        }
        Ok(())
    }

    pub(super) fn test_replica_lag(&mut self) -> Result<(), TestError> {
        let label = Label {
            requests: Some(Requests::All),
            rule: Some(REPLICA_LAG_RULE.to_owned()),
            ..Label::new(Fault::ReplicaLag, self.server.context.platform.mode(), "", Site::Implied)
        };
        let (server, initial) = (self.server, self.initial);
        let mut trial =
            ReplicaLagTrial { server, initial, last_request: String::new(), is_repetition: false };
        self.pipeline.test(&label, || confirm(&mut trial, true))
    }
}
