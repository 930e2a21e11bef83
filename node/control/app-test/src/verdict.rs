//! Decides what a program did wrong in a scenario, or why that cannot be decided.

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use node_fault_rules::trace::{TracedStatement, Verb};
use node_sql_types::schema::TableName;
use serde::Serialize;

use crate::baseline::Baseline;
use crate::changes::Change;
use crate::expected::{Anomaly, Comparison, Expected};
use crate::explain;
use crate::runner::{Run, Runner};
use crate::scenarios::{Evidence, Fault, REPLICA_LAG, Scenario};
use crate::sql_text::is_increment_of;
use crate::trace::{ProgramPoint, Writes, describe, kind_of};

const DIFFERENCES_SHOWN_MAX: usize = 3;
const ROWS_SHOWN_MAX: usize = 10;
pub(crate) const NO_EVIDENCE: &str = "Losing this transaction changes neither the compared data nor the exit code. Add a --check or an assertion that depends on it.";

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    Passed,
    Failed,
    /// The program reported the fault with its exit code.
    Error,
    CannotJudge,
    NotExercised,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Problem {
    AppliedTwice,
    AppliedTwiceOnRetry,
    FailedButApplied,
    SilentlyLost,
    WrongData,
    HalfApplied,
    FailedCheck,
    FailedAssertion,
    Race,
    PartialTransaction,
    OldWriter,
    DeadConnection,
    MissingTimeout,
    StaleRead,
    NoOtherWriter,
    NoRecovery,
    UnhandledError,
}

#[derive(Serialize)]
pub(crate) struct Verdict {
    pub(crate) outcome: Outcome,
    pub(crate) problem: Option<Problem>,
    pub(crate) message: String,
    /// Whether the run's data, or the program's assertions, have decided the verdict.
    pub(crate) judged: bool,
    /// The time from the fault to the program's next commit.
    pub(crate) recovery_seconds: Option<f64>,
    /// The remaining fields are empty for a program that has passed.
    pub(crate) rows: Vec<String>,
    pub(crate) after_fault: Vec<String>,
    pub(crate) interleaving: Vec<String>,
    pub(crate) needs_several_writers: Option<bool>,
    pub(crate) fix: Option<String>,
    /// The last lines of the program's output.
    pub(crate) output: Vec<String>,
    /// Whether another control run could clear the program.
    #[serde(skip)]
    pub(crate) depends_on_baseline: bool,
    /// The tables that differ.
    #[serde(skip)]
    pub(crate) tables: BTreeSet<String>,
    #[serde(skip)]
    pub(crate) race: RaceDetails,
}

/// What a race's verdict adds for the report.
#[derive(Default)]
pub(crate) struct RaceDetails {
    /// The unprotected statement, and where the program issues it.
    pub(crate) cause: Option<String>,
    pub(crate) source: Option<String>,
    pub(crate) has_impossible_responses: bool,
    /// Whether the writers have conflicted.
    pub(crate) has_conflict: bool,
}

impl Verdict {
    pub(crate) fn new(outcome: Outcome, message: impl Into<String>) -> Self {
        Self {
            outcome,
            problem: None,
            message: message.into(),
            judged: matches!(outcome, Outcome::Passed | Outcome::Failed),
            recovery_seconds: None,
            rows: Vec::new(),
            after_fault: Vec::new(),
            interleaving: Vec::new(),
            needs_several_writers: None,
            fix: None,
            output: Vec::new(),
            depends_on_baseline: false,
            tables: BTreeSet::new(),
            race: RaceDetails::default(),
        }
    }

    pub(crate) fn failed(problem: Problem, message: String) -> Self {
        Self { problem: Some(problem), ..Self::new(Outcome::Failed, message) }
    }

    pub(crate) fn wrong_data(problem: Problem, label: &str, comparison: &Comparison) -> Self {
        let shown = &comparison.differences[..comparison.differences.len().min(DIFFERENCES_SHOWN_MAX)];
        // A request's label already has a colon, before its response.
        let separator = if label.contains(':') { ", but" } else { ":" };
        let verdict = Self::failed(problem, format!("{label}{separator} {}.", shown.join(", and ")));
        Self { depends_on_baseline: true, ..verdict.with_rows(comparison) }
    }

    /// The verdict for data without a certain difference.
    pub(crate) fn matching(comparison: &Comparison) -> Self {
        if comparison.undecided.is_empty() {
            return Self::new(Outcome::Passed, "");
        }
        let names = Vec::from_iter(comparison.undecided.iter().cloned());
        let text = format!(
            "Only {} differs, which may record an error or an attempt. If that is right, pass --ignore {}",
            names.join(" and "),
            names.join(",")
        );
        Self::new(Outcome::CannotJudge, text).with_rows(comparison)
    }

    /// Withdraws a pass if it would not have shown a lost or repeated update of these columns.
    pub(crate) fn unless_unverified(self, columns: &BTreeSet<String>) -> Self {
        if self.outcome != Outcome::Passed || columns.is_empty() {
            return self;
        }
        let names = Vec::from_iter(columns.iter().cloned());
        let text = format!(
            "A lost or repeated update of {} would not show, because the values vary without faults too. Pass --check, or --ignore {}",
            names.join(" and "),
            names.join(",")
        );
        Self::new(Outcome::CannotJudge, text)
    }

    /// The verdict for a command that has failed without leaving data that is certainly wrong.
    pub(crate) fn error(message: String, judged: bool) -> Self {
        let doubt = " Cannot judge whether it stopped halfway through an operation: pass --check or --retry.";
        let message = message + if judged { "" } else { doubt };
        Self { problem: Some(Problem::UnhandledError), judged, ..Self::new(Outcome::Error, message) }
    }

    pub(crate) fn old_writer(errors: usize) -> Self {
        let text = format!(
            "Writes keep going to the old writer: one connection got {errors} read-only errors. Close a connection after error 1290, 1792 or 1836."
        );
        Self::failed(Problem::OldWriter, text)
    }

    pub(crate) fn with_rows(self, comparison: &Comparison) -> Self {
        let tables = comparison.groups.iter().map(|(name, ..)| name.table.clone()).collect();
        Self { rows: comparison.rows.iter().take(ROWS_SHOWN_MAX).cloned().collect(), tables, ..self }
    }

    pub(crate) fn is_finding(&self) -> bool {
        matches!(self.outcome, Outcome::Failed | Outcome::Error)
    }
}

/// A run and what it is judged against.
pub(crate) struct Judge<'a> {
    pub(crate) runner: &'a Runner<'a>,
    pub(crate) baseline: &'a Baseline<'a>,
    pub(crate) expected: &'a Expected,
    pub(crate) run: &'a Run,
}

impl Judge<'_> {
    pub(crate) fn scenario(&self, scenario: &Scenario) -> Verdict {
        let (run, fault) = (self.run, scenario.label.fault);
        let hit = match fault {
            Fault::ReplicaLag => {
                let is_stale = run
                    .trace
                    .replica_reads()
                    .any(|(read, commit)| read.time < commit.step.time + REPLICA_LAG);
                // A read of a table that the replica does not have yet fails before it is traced.
                (is_stale || !run.has_succeeded()).then(|| scenario.label.writes.clone())
            }
            _ => run.trace.fault_step().and_then(|step| step.place.as_ref()).map(ProgramPoint::begun_writes),
        };
        let Some(writes) = hit else {
            let outcome = if run.has_succeeded() { Outcome::NotExercised } else { Outcome::Error };
            let message = format!("The fault reached no statement, and {}.", self.describe_exit());
            if self.baseline.is_of_requests() {
                return Verdict::new(Outcome::NotExercised, message);
            }
            return Verdict { output: run.last_output(), ..Verdict::new(outcome, message) };
        };
        let mut verdict = match self.baseline.is_of_requests() && fault.is_per_transaction() {
            true => self.request(scenario),
            false => self.after_fault(scenario, &writes),
        };
        if verdict.outcome != Outcome::Passed {
            (verdict.output, verdict.after_fault) = (run.last_output(), explain::after_fault(run));
        }
        let recovery = run.trace.fault_step().zip(run.trace.commits_after_fault().next());
        verdict.recovery_seconds =
            recovery.map(|(fault, commit)| commit.step.time.saturating_sub(fault.time).as_secs_f64());
        verdict
    }

    fn describe_exit(&self) -> String {
        let subject = if self.baseline.is_of_requests() { "request" } else { "command" };
        format!("the {subject} {}", self.run.describe_exit())
    }

    fn after_fault(&self, scenario: &Scenario, writes: &Writes) -> Verdict {
        let (run, fault) = (self.run, scenario.label.fault);
        let tables = Vec::from_iter(scenario.label.writes.iter().flat_map(|write| &write.tables));
        let comparison = self.expected.compare(&run.changes, Some(&tables));
        let wrong_data = match run.has_succeeded() {
            true => self.wrong_data(fault, &scenario.label.writes, &comparison),
            // The faults at a request's commits judge what its failures leave.
            false if self.baseline.is_of_requests() => None,
            false => self.half_applied(&comparison),
        };
        let wrong_data =
            wrong_data.or_else(|| self.failed_check().map(|verdict| verdict.with_rows(&comparison)));
        let problem = self
            .missing_timeout(fault)
            .or_else(|| self.partial_transaction(fault, writes).map(|verdict| verdict.with_rows(&comparison)))
            .or_else(|| {
                self.old_writer(
                    fault,
                    (wrong_data.is_none() || self.baseline.is_of_requests()) && run.has_succeeded(),
                )
            })
            .or(wrong_data)
            .or_else(|| self.no_recovery(fault));
        match problem {
            Some(verdict) => verdict,
            None if !run.has_succeeded() => self.failed_command(scenario, writes, &comparison),
            None if scenario.evidence == Evidence::Nothing => Verdict::new(Outcome::CannotJudge, NO_EVIDENCE),
            None => self.stale_check().unwrap_or_else(|| {
                let has_same_commits =
                    run.trace.commit_counts() == self.baseline.first().trace.commit_counts();
                let unverified = self.unverified_updates(Anomaly::Repetition, |table| {
                    !has_same_commits && tables.contains(&table)
                });
                Verdict::matching(&comparison).unless_unverified(&unverified)
            }),
        }
    }

    /// With a check, the user has said what matters.
    pub(crate) fn unverified_updates(
        &self,
        anomaly: Anomaly,
        is_selected: impl Fn(&TableName) -> bool,
    ) -> BTreeSet<String> {
        self.expected.unverified_updates(anomaly, |table| self.run.checks.is_empty() && is_selected(table))
    }

    /// A check that is false at the start describes the result, so it applies only to a run that has succeeded.
    pub(crate) fn failed_check(&self) -> Option<Verdict> {
        let run = self.run;
        let applies = |index: usize| match run.before.checks[index] == Ok(true) {
            true => true,
            false => run.has_succeeded() && !self.is_invariant(index),
        };
        let mut checks = 0..run.checks.len();
        let index = checks.find(|index| {
            run.checks[*index] != Ok(true) && self.baseline.satisfies(*index) && applies(*index)
        })?;
        let state = run.checks[index]
            .as_ref()
            .map_or_else(|error| format!("fails with {error}"), |_| "is false".to_owned());
        Some(Verdict::failed(
            Problem::FailedCheck,
            format!("The check {state}: {}", self.runner.options.checks[index]),
        ))
    }

    fn is_invariant(&self, check: usize) -> bool {
        self.baseline.first().before.checks[check] == Ok(true)
    }

    /// Finds a check that an earlier scenario has broken on a running cluster.
    pub(crate) fn stale_check(&self) -> Option<Verdict> {
        let is_stale = |index: usize| self.is_invariant(index) && self.run.before.checks[index] != Ok(true);
        let text = "A check was already false before this run. Repair the data, or pass --reset.";
        (0..self.run.checks.len()).any(is_stale).then(|| Verdict::new(Outcome::CannotJudge, text))
    }

    /// Returns whether a check says what a run may leave behind when it stops early.
    pub(crate) fn has_invariant(&self) -> bool {
        (0..self.run.checks.len())
            .any(|index| self.run.before.checks[index] == Ok(true) && self.baseline.satisfies(index))
    }

    fn missing_timeout(&self, fault: Fault) -> Option<Verdict> {
        // On a running cluster, the application's connection outlives the command.
        let has_exited = !self.run.has_timed_out() && self.runner.is_temporary();
        let text = format!(
            "No timeout: after {} s, the program had neither closed the connection nor cancelled the statement.",
            self.runner.options.recovery_timeout().as_secs()
        );
        (fault == Fault::Hang && !has_exited && !self.run.is_fault_abandoned())
            .then(|| Verdict::failed(Problem::MissingTimeout, text))
    }

    /// Finds the end of the interrupted transaction, committed without its beginning.
    fn partial_transaction(&self, fault: Fault, writes: &[TracedStatement]) -> Option<Verdict> {
        let applies = matches!(fault, Fault::Deadlock | Fault::LostWrite | Fault::Restart | Fault::BlueGreen);
        let (first, known) = (writes.first().filter(|_| applies)?, &self.baseline.commit_counts);
        let whole = known.keys().filter(|kind| writes.iter().all(|write| kind.contains(write)));
        let fragment = self.run.trace.commits_after_fault().find(|commit| {
            commit.writes.first() == writes.last()
                && !commit.writes.contains(first)
                && whole.clone().any(|kind| commit.writes.iter().all(|write| kind.contains(write)))
                && !known.contains_key(&kind_of(commit.writes))
        })?;
        let text = format!(
            "Replayed outside its transaction: {} was committed after the earlier writes had been rolled back.",
            describe(fragment.writes)
        );
        Some(Verdict { depends_on_baseline: true, ..Verdict::failed(Problem::PartialTransaction, text) })
    }

    /// Finds a connection that stayed in use after a read-only error.
    fn old_writer(&self, fault: Fault, is_otherwise_correct: bool) -> Option<Verdict> {
        let trace = &self.run.trace;
        let old = trace.fault_step().filter(|_| fault == Fault::Failover)?.session.instance;
        // A program that recovers may retry on its connection for as long as the endpoint is stale.
        let (start, allowed) = match trace.commit_on_other_instance() {
            Some(commit) if is_otherwise_correct => (commit.index, 2),
            None if is_otherwise_correct && self.runner.has_command() => return None,
            _ => (0, 1),
        };
        let mut refusals = BTreeMap::<u64, usize>::new();
        let since = trace.steps[start].time;
        for step in trace.read_only_errors().filter(|step| step.session.instance == old && step.time >= since)
        {
            *refusals.entry(step.session.connection).or_default() += 1;
        }
        refusals.into_values().max().filter(|count| *count > allowed).map(Verdict::old_writer)
    }

    fn wrong_data(
        &self,
        fault: Fault,
        writes: &[TracedStatement],
        comparison: &Comparison,
    ) -> Option<Verdict> {
        let (trace, kind) = (&self.run.trace, kind_of(writes));
        let expected =
            self.baseline.commit_counts.get(&kind).copied().flatten().filter(|_| self.runner.has_command());
        let commits =
            expected.map(|expected| (trace.commit_counts().get(&kind).copied().unwrap_or(0), expected));
        let commits = commits.filter(|(actual, expected)| actual != expected);
        let (actual, expected) =
            commits.unwrap_or((trace.commits().count(), self.baseline.first().trace.commits().count()));
        let (problem, label) = match actual.cmp(&expected) {
            _ if fault == Fault::ReplicaLag => (Problem::StaleRead, "Stale read"),
            Ordering::Greater if commits.is_some() || comparison.has_extra_rows() => {
                (Problem::AppliedTwice, "Applied twice")
            }
            Ordering::Less => (Problem::SilentlyLost, "Silently lost"),
            _ => (Problem::WrongData, "Wrong data"),
        };
        if !comparison.differences.is_empty() {
            return Some(Verdict::wrong_data(problem, label, comparison));
        }
        // If the amounts are random, only the number of commits can be compared.
        let adds_varying_amount = |write: &TracedStatement| {
            let mut columns = write.tables.iter().flat_map(|table| self.expected.varying_amounts(table));
            columns.any(|column| is_increment_of(&write.text, column))
        };
        let is_wrong =
            commits.is_some() && fault.is_per_transaction() && writes.iter().any(adds_varying_amount);
        let text = format!("{label}: the transaction committed {actual} times instead of {expected}.");
        is_wrong.then(|| Verdict { depends_on_baseline: true, ..Verdict::failed(problem, text) })
    }

    /// An error excuses missing work, but neither additional work nor half of a transfer.
    pub(crate) fn half_applied(&self, comparison: &Comparison) -> Option<Verdict> {
        let exit = self.run.describe_exit();
        let mut groups = comparison.groups.iter();
        // A program that stops early may leave rows that it would have deleted later.
        let first = &self.baseline.first().trace;
        let deletes = |table| {
            first
                .steps
                .iter()
                .filter_map(|step| step.statement())
                .any(|it| it.verb == Verb::Delete && it.tables.contains(table))
        };
        if groups.any(|(table, change, added)| {
            *change == Change::Inserted
                && *added > 0
                && !deletes(table)
                && self.expected.shows_changes_of(table)
        }) && !comparison.differences.is_empty()
        {
            return Some(Verdict::wrong_data(
                Problem::AppliedTwice,
                &format!("Applied twice before the command {exit}"),
                comparison,
            ));
        }
        let totals =
            if self.has_invariant() { Vec::new() } else { self.expected.broken_totals(&self.run.changes) };
        let text = format!(
            "Half applied: the command {exit}, and {}. Complete runs keep that total.",
            totals.join(", and ")
        );
        let rows = self.run.changes.describe().into_iter().take(ROWS_SHOWN_MAX).collect();
        (!totals.is_empty()).then(|| Verdict {
            rows,
            depends_on_baseline: true,
            ..Verdict::failed(Problem::HalfApplied, text)
        })
    }

    fn no_recovery(&self, fault: Fault) -> Option<Verdict> {
        let (run, seconds) = (self.run, self.runner.options.recovery_timeout().as_secs());
        let state = match self.runner.has_command() {
            true if run.has_succeeded() => return None,
            true => self.describe_exit(),
            false => format!("the application committed nothing for {seconds} s"),
        };
        let is_stuck = run.has_timed_out()
            || self.baseline.is_of_requests()
            || !self.runner.has_command()
                && run.trace.fault.is_some()
                && run.trace.commits_after_fault().next().is_none();
        let (problem, label) = match fault {
            Fault::ReplicaLag if !run.has_succeeded() => (Problem::StaleRead, "Stale read"),
            Fault::WriterLoss if run.trace.commit_on_other_instance().is_none() => {
                let advice = "Connect to a list of all writers, or to a custom endpoint (spec.endpoints).";
                let text = format!("No move to another writer: {state}. {advice}");
                return Some(Verdict::failed(Problem::NoOtherWriter, text));
            }
            _ if is_stuck => (Problem::NoRecovery, "No recovery"),
            _ => return None,
        };
        Some(Verdict::failed(problem, format!("{label}: {state}.")))
    }

    fn failed_command(
        &self,
        scenario: &Scenario,
        writes: &[TracedStatement],
        comparison: &Comparison,
    ) -> Verdict {
        let (run, control) = (self.run, self.baseline.first());
        let attempts = |run: &Run| {
            run.trace
                .steps
                .iter()
                .filter(|step| step.statement().is_some() && step.statement() == writes.first())
                .count()
        };
        if scenario.evidence == Evidence::Assertions && attempts(run) > attempts(control) {
            let text = format!(
                "An assertion failed: the command retried the transaction, but then {}.",
                run.describe_exit()
            );
            return Verdict::failed(Problem::FailedAssertion, text);
        }
        let label = match scenario.label.fault {
            Fault::Deadlock | Fault::Conflict => "Error 1213 is not handled",
            _ => "The error is not handled",
        };
        let judged = self.has_invariant()
            || scenario.evidence == Evidence::Data && self.has_whole_operations(comparison);
        Verdict::error(format!("{label}: the command {}.", run.describe_exit()), judged)
    }

    /// Returns whether a failed run has done nothing, everything, or the same share of each kind of transaction. The
    /// latter proves nothing for single statements, several of which may form one operation.
    pub(crate) fn has_whole_operations(&self, comparison: &Comparison) -> bool {
        let (counts, expected) =
            (self.run.trace.commit_counts(), self.baseline.first().trace.commit_counts());
        let (done, total): (usize, usize) = (counts.values().sum(), expected.values().sum());
        let has_share =
            |(kind, count): (_, &usize)| counts.get(kind).copied().unwrap_or(0) * total == count * done;
        self.expected.shows_changes()
            && (comparison.differences.is_empty()
                || self.expected.is_untouched_by(&self.run.changes)
                || expected.iter().all(has_share) && done < total && counts.keys().all(|kind| kind.len() > 1))
    }
}
