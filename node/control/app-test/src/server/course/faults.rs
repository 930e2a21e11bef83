//! Runs a server's fault scenarios.

use std::time::Duration;

use node_locks::RwLock;

use super::Course;
use crate::TestError;
use crate::faults::test_scenario;
use crate::output::print_notice;
use crate::runner::{Exit, Run, RunPlan};
use crate::scenarios::{Fault, Label, REPLICA_LAG, REPLICA_LAG_RULE, Scenario};
use crate::server::plan::Priority;
use crate::server::recording;
use crate::server::verdict::unavailable;
use crate::session::timed;
use crate::trace::{Writes, kind_of};
use crate::verdict::{Outcome, Problem, Verdict};

/// How often a client repeats a request after the pool's connections have been closed.
const DEAD_CONNECTION_RETRIES: usize = 8;

type Timed = ((Verdict, Option<Run>), Duration);

/// Returns whether the server itself has repeated the transaction that the fault has rolled back.
fn has_retried(scenario: &Scenario, run: &Run) -> bool {
    let mut commits =
        run.trace.commits_after_fault().filter(|commit| commit.index < run.steps_before_settling);
    scenario.label.fault == Fault::Deadlock
        && run.has_succeeded()
        && commits.any(|commit| kind_of(commit.writes) == kind_of(&scenario.label.writes))
}

impl Course<'_, '_> {
    fn take_faults(&mut self, priority: Priority) -> Vec<(usize, Scenario)> {
        let taken = self.faults.extract_if(.., |(_, own, _)| *own == priority);
        let all = Vec::from_iter(taken.map(|(kind, _, scenario)| (kind, scenario)));
        all.into_iter().filter(|(_, scenario)| self.test.is_selected(&scenario.label)).collect()
    }

    fn run_fault(&mut self, kind: usize, scenario: &Scenario) -> Result<Timed, TestError> {
        if !scenario.label.fault.is_per_transaction() && !self.test.is_out_of_time() {
            print_notice(&format!("Testing a fault of the cluster: {}.", scenario.label.title));
            self.restore(kind)?;
        }
        self.attempt(kind, |course| {
            let baseline = RwLock::new(course.baselines.get_mut(&kind).expect("an attempt has control runs"));
            test_scenario(course.runner, &baseline, scenario)
        })
    }

    pub(super) fn test_faults(&mut self, priority: Priority) -> Result<(), TestError> {
        for (kind, scenario) in self.take_faults(priority) {
            let result = self.run_fault(kind, &scenario)?;
            self.record(&scenario.label, result)?;
        }
        Ok(())
    }

    /// A clean failure after a deadlock is correct, unless the server shows elsewhere that it means to retry.
    pub(super) fn test_last_writes(&mut self) -> Result<(), TestError> {
        let (mut results, mut example) = (Vec::new(), None);
        let is_wanted = self
            .faults
            .iter()
            .any(|(_, own, it)| *own == Priority::LastWrite && self.test.is_selected(&it.label));
        for (kind, _, scenario) in
            Vec::from_iter(self.faults.extract_if(.., |(_, own, _)| *own == Priority::LastWrite && is_wanted))
        {
            let result = self.run_fault(kind, &scenario)?;
            if result.0.1.as_ref().is_some_and(|run| has_retried(&scenario, run)) {
                example = example.or(scenario.label.request.clone());
            }
            results.push((scenario.label, result));
        }
        for (label, ((mut verdict, run), took)) in results {
            let failure = run.as_ref().map(|run| &run.exits[0]).filter(|exit| exit.is_transient());
            if let Some((exit, example)) = failure
                .zip(example.as_ref())
                .filter(|_| verdict.outcome == Outcome::Passed && label.fault == Fault::Deadlock)
            {
                let text = format!(
                    "Deadlock not retried: it {}, although the server retries one in {example}.",
                    exit.describe()
                );
                verdict = Verdict::error(text, true);
            }
            if self.test.is_selected(&label) {
                self.record(&label, ((verdict, run), took))?;
            }
        }
        Ok(())
    }

    /// Returns the label of a scenario that has no statement, if it is selected.
    fn label_of(&self, fault: Fault, request: &str) -> Option<Label> {
        let label =
            Label::new(fault, self.runner.platform.mode(), "", &Writes::default(), "").for_request(request);
        (self.runner.options.selects(fault) && self.test.is_selected(&label)).then_some(label)
    }

    /// A failover also closes the idle connections, which a pool must not hand out.
    pub(super) fn test_idle_disconnect(&mut self, kind: usize) -> Result<(), TestError> {
        let Some(label) = self.label_of(Fault::IdleDisconnect, self.subjects[kind].name()) else {
            return Ok(());
        };
        let result = self.attempt(kind, |course| {
            let (runner, control) = (course.runner, course.baselines[&kind].plan.clone());
            let disconnect = |retries| {
                course.server.recover(runner, &control, &course.baselines[&kind].first().exits)?;
                runner.run(&RunPlan { closes_connections: true, retries, ..control.clone() })
            };
            let first = disconnect(0)?;
            if first.has_succeeded() {
                return Ok((Verdict::new(Outcome::Passed, ""), Some(first)));
            }
            let (answer, repeated) = (first.describe_exit(), disconnect(DEAD_CONNECTION_RETRIES)?);
            let verdict = unavailable(&repeated).unwrap_or_else(|| match repeated.has_succeeded() {
                true => Verdict {
                    fix: Some("Make the pool check a connection before it hands it out.".to_owned()),
                    problem: Some(Problem::DeadConnection),
                    ..Verdict::error(
                        format!("Dead connection: it {answer}, although the database was available."),
                        true,
                    )
                },
                false => Verdict::failed(
                    Problem::NoRecovery,
                    format!("No recovery: it {answer}, and {DEAD_CONNECTION_RETRIES} retries failed too."),
                ),
            });
            course.server.reconnect(runner)?;
            course.server.recover(runner, &control, &course.baselines[&kind].first().exits)?;
            Ok((Verdict { output: first.last_output(), ..verdict }, Some(first)))
        })?;
        self.record(&label, result)
    }

    /// A stale read involves two requests, so the tests themselves judge it.
    pub(super) fn test_replica_lag(&mut self) -> Result<(), TestError> {
        let Some(label) = self.label_of(Fault::ReplicaLag, "The tests") else { return Ok(()) };
        let repeat = |lag| {
            self.server.databases.reset(self.initial)?;
            recording::repeat(self.runner, self.server, lag)
        };
        let (result, took) = timed(self.test.deadline(), || {
            let (exit, last, output) = repeat(REPLICA_LAG)?;
            let verdict = if exit == Exit::Success {
                Verdict::new(Outcome::Passed, "")
            } else if repeat(Duration::ZERO)?.0 != Exit::Success || repeat(REPLICA_LAG)?.0 == Exit::Success {
                Verdict::new(Outcome::CannotJudge, "The tests do not give the same result twice.")
            } else {
                let text =
                    format!("Stale read: the tests {} after {}.", exit.describe(), last.unwrap_or_default());
                Verdict { output, ..Verdict::failed(Problem::StaleRead, text) }
            };
            Ok((verdict, None))
        });
        self.record(&Label { rule: Some(REPLICA_LAG_RULE.to_owned()), ..label }, (result?, took))
    }
}
