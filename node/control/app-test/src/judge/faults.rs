//! Judges a run with a fault.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use node_fault_rules::trace::TracedStatement;

use super::Judge;
use super::finding::{Damage, Finding};
use super::operation::{after_idle_disconnect, kept_read_only_connection};
use super::verdict::{Doubt, Verdict};
use crate::observation::expected::{Anomaly, Comparison};
use crate::observation::run::Run;
use crate::observation::sql_text::is_increment_of;
use crate::observation::trace::{ProgramPoint, Writes, kind_of};
use crate::plan::SkipReason;
use crate::plan::faults::{Effect, Fault, REPLICA_LAG};
use crate::plan::scenarios::{Evidence, Scenario};

impl Judge<'_> {
    pub(crate) fn fault(&self, scenario: &Scenario) -> Verdict {
        let (run, fault) = (self.run, scenario.label.fault);
        let hit = match fault.spec().effect {
            Effect::CloseConnections => return after_idle_disconnect(run),
            Effect::ReplicaLag => {
                let mut reads = run.trace.replica_reads();
                let is_stale = reads.any(|(read, commit)| read.time < commit.step.time + REPLICA_LAG);
                // A read of a table that the replica does not have yet fails before it is traced.
                (is_stale || !run.has_succeeded()).then(|| scenario.label.writes.clone())
            }
            _ => run.trace.fault_step().and_then(|step| step.place.as_ref()).map(ProgramPoint::begun_writes),
        };
        if let Some(finding) = kept_read_only_connection(run) {
            return finding.into();
        }
        match hit {
            None if run.has_succeeded() || self.contract.is_atomic => SkipReason::FaultMissed.into(),
            None => Finding::FailedWithoutFault.into(),
            Some(_) if self.contract.is_atomic && fault.is_per_transaction() => self.operation(scenario),
            Some(writes) => self.after_fault(scenario, &writes),
        }
    }

    /// `writes` are those that the interrupted transaction had begun.
    fn after_fault(&self, scenario: &Scenario, writes: &Writes) -> Verdict {
        let (run, fault) = (self.run, scenario.label.fault);
        let tables = Vec::from_iter(scenario.label.writes.iter().flat_map(|write| &write.tables));
        let comparison = self.expected.compare(&run.changes, Some(&tables));
        let explained = |finding: Finding| Verdict::explained(finding, &comparison);
        let wrong_data = if run.has_succeeded() {
            self.wrong_data(fault, &scenario.label.writes, &comparison)
        } else if self.contract.is_atomic {
            // The faults at an operation's commits judge what its failures leave.
            None
        } else if self.has_additional_work(&comparison) {
            Some(explained(Finding::AppliedTwiceBeforeError))
        } else {
            self.broken_totals()
        };
        let wrong_data = wrong_data.or_else(|| self.failed_check().map(Finding::FailedCheck).map(explained));
        let is_otherwise_correct = run.has_succeeded() && (wrong_data.is_none() || self.contract.is_atomic);
        let finding = self
            .missing_timeout(fault)
            .or_else(|| self.partial_transaction(fault, writes).map(explained))
            .or_else(|| self.old_writer(fault, is_otherwise_correct))
            .or(wrong_data)
            .or_else(|| self.no_recovery(fault));
        match finding {
            Some(verdict) => verdict,
            None if !run.has_succeeded() => self.failed_run(scenario, writes, &comparison).into(),
            None if scenario.evidence == Evidence::Nothing => Doubt::NoEvidence.into(),
            None if self.has_stale_check() => Doubt::StaleCheck.into(),
            None => {
                let has_other_commits =
                    run.trace.commit_counts() != self.controls.first().trace.commit_counts();
                self.pass_if_verified(&comparison, Anomaly::Repetition, |table| {
                    has_other_commits && tables.contains(&table)
                })
            }
        }
    }

    fn missing_timeout(&self, fault: Fault) -> Option<Verdict> {
        let has_closed = !self.run.has_timed_out() && !self.contract.outlives_run;
        (fault == Fault::Hang && !has_closed && !self.run.is_fault_abandoned())
            .then(|| Finding::MissingTimeout.into())
    }

    /// Finds the end of the interrupted transaction, committed without its beginning.
    fn partial_transaction(&self, fault: Fault, writes: &[TracedStatement]) -> Option<Finding> {
        if !fault.hits_writes() {
            return None;
        }
        let (first, known) = (writes.first()?, &self.controls.commit_counts);
        let whole = known.keys().filter(|kind| writes.iter().all(|write| kind.contains(write)));
        let fragment = self.run.trace.commits_after_fault().find(|commit| {
            commit.writes.first() == writes.last()
                && !commit.writes.contains(first)
                && whole.clone().any(|kind| commit.writes.iter().all(|write| kind.contains(write)))
                && !known.contains_key(&kind_of(commit.writes))
        })?;
        Some(Finding::PartialTransaction(fragment.writes.clone()))
    }

    /// Finds a connection that stayed in use after a read-only error.
    fn old_writer(&self, fault: Fault, is_otherwise_correct: bool) -> Option<Verdict> {
        if fault != Fault::Failover {
            return None;
        }
        let trace = &self.run.trace;
        let old = trace.fault_step()?.session.instance;
        // An application that recovers may retry on its connection for as long as the endpoint is stale.
        let (start, allowed) = match trace.commit_on_other_instance() {
            Some(commit) if is_otherwise_correct => (commit.index, 2),
            None if is_otherwise_correct && self.contract.is_repeatable => return None,
            _ => (0, 1),
        };
        let mut refusals = BTreeMap::<u64, usize>::new();
        let since = trace.steps[start].time;
        for step in trace.read_only_errors().filter(|step| step.session.instance == old && step.time >= since)
        {
            *refusals.entry(step.session.connection).or_default() += 1;
        }
        let errors = refusals.into_values().max()?;
        (errors > allowed).then(|| Finding::OldWriter { errors }.into())
    }

    fn wrong_data(
        &self,
        fault: Fault,
        writes: &[TracedStatement],
        comparison: &Comparison,
    ) -> Option<Verdict> {
        let (trace, kind) = (&self.run.trace, kind_of(writes));
        let count = trace.commit_counts().get(&kind).copied().unwrap_or(0);
        let usual_count = self.controls.commit_counts.get(&kind).copied().flatten();
        let other_count = usual_count.filter(|usual| self.contract.is_repeatable && *usual != count);
        let (actual, expected) = match other_count {
            Some(usual) => (count, usual),
            None => (trace.commits().count(), self.controls.first().trace.commits().count()),
        };
        let damage = match actual.cmp(&expected) {
            _ if fault == Fault::ReplicaLag => Damage::Stale,
            Ordering::Greater if other_count.is_some() || comparison.has_extra_rows() => Damage::AppliedTwice,
            Ordering::Less => Damage::Lost,
            _ => Damage::Other,
        };
        if comparison.differs() {
            return Some(Verdict::explained(Finding::WrongData(damage), comparison));
        }
        // If the amounts are random, only the number of commits can be compared.
        let adds_varying_amount = |write: &TracedStatement| {
            let mut columns = write.tables.iter().flat_map(|table| self.expected.varying_amounts(table));
            columns.any(|column| is_increment_of(&write.text, column))
        };
        let is_wrong =
            other_count.is_some() && fault.is_per_transaction() && writes.iter().any(adds_varying_amount);
        is_wrong.then(|| Finding::WrongCommitCount { damage, actual, expected }.into())
    }

    fn no_recovery(&self, fault: Fault) -> Option<Verdict> {
        let run = self.run;
        if self.contract.is_repeatable && run.has_succeeded() {
            return None;
        }
        let is_silent = !self.contract.is_repeatable && run.trace.commits_after_fault().next().is_none();
        let finding = match fault {
            Fault::ReplicaLag if !run.has_succeeded() => Finding::FailedOnStaleRead,
            Fault::WriterLoss if run.trace.commit_on_other_instance().is_none() => Finding::NoOtherWriter,
            _ if run.has_timed_out() || self.contract.is_atomic || is_silent && run.trace.fault.is_some() => {
                Finding::NoRecovery
            }
            _ => return None,
        };
        Some(finding.into())
    }

    fn failed_run(
        &self,
        scenario: &Scenario,
        writes: &[TracedStatement],
        comparison: &Comparison,
    ) -> Finding {
        let attempts = |run: &Run| {
            let statements = run.trace.steps.iter().filter_map(|step| step.statement());
            statements.filter(|statement| Some(*statement) == writes.first()).count()
        };
        if scenario.evidence == Evidence::Assertions && attempts(self.run) > attempts(self.controls.first()) {
            return Finding::FailedAssertion;
        }
        let is_judged = self.has_invariant()
            || scenario.evidence == Evidence::Data && self.has_whole_operations(comparison);
        Finding::UnhandledError { is_judged }
    }
}
