//! Judges a request after a fault. It must have done all of its work or none, and its response must say which.

use std::cmp::Ordering;

use node_fault_rules::trace::TracedStatement;
use node_sql_types::schema::TableName;

use crate::baseline::Baseline;
use crate::expected::Comparison;
use crate::http::Meaning;
use crate::runner::{Exit, Run};
use crate::scenarios::{Fault, Scenario};
use crate::summary::list;
use crate::trace::{Commit, kind_of};
use crate::verdict::{Judge, Outcome, Problem, Verdict};

/// How much of its work a request has done.
#[derive(Clone, Copy, PartialEq)]
enum Extent {
    Nothing,
    Part,
    All,
}

impl Baseline<'_> {
    /// Compares an answer with those that the program at this position gets in the control runs.
    pub(crate) fn meaning(&self, position: usize, exit: &Exit) -> Meaning {
        let usual = Vec::from_iter(self.runs.iter().filter_map(|run| run.exits[position].response()));
        exit.response().map_or(Meaning::Failure, |response| response.meaning(&usual))
    }
}

/// The verdict for a request that gets no answer because its server hangs or exits.
pub(super) fn unavailable(run: &Run) -> Option<Verdict> {
    let exit = run.exits.iter().find(|exit| matches!(exit, Exit::Timeout | Exit::Crash(_)))?;
    Some(match exit {
        Exit::Crash(text) => Verdict::failed(Problem::NoRecovery, format!("Crash: the server {text}.")),
        _ => Verdict::failed(
            Problem::NoRecovery,
            format!("No recovery: the request got no response for {} s.", run.duration.as_secs()),
        ),
    })
}

impl Judge<'_> {
    fn extent(&self, run: &Run, comparison: &Comparison) -> Extent {
        match run.changes.changed_tables().iter().any(|table| self.expected.shows_changes_of(table)) {
            _ if comparison.differences.is_empty() && self.expected.shows_changes() => Extent::All,
            true => Extent::Part,
            false => Extent::Nothing,
        }
    }

    /// Returns whether the run has committed the request's largest transaction.
    fn has_main_commit(&self) -> bool {
        let control = self.baseline.first();
        let (tables, commits) = (control.changes.changed_tables(), control.trace.commits());
        let size = |commit: &Commit<'_>| {
            (commit.changed.iter().filter(|it| tables.contains(it)).count(), commit.writes.len())
        };
        let own = commits.filter(|commit| commit.index < control.steps_before_settling);
        own.max_by_key(size)
            .is_none_or(|main| self.run.trace.commit_counts().contains_key(&kind_of(main.writes)))
    }

    pub(crate) fn request(&self, scenario: &Scenario) -> Verdict {
        let (run, writes) = (self.run, &scenario.label.writes);
        if let Some(verdict) = unavailable(run).or_else(|| unavailable(run.retry.as_ref()?)) {
            return Verdict { depends_on_baseline: true, ..verdict };
        }
        let tables = Vec::from_iter(writes.iter().flat_map(|write| &write.tables));
        let compare = |run: &Run| self.expected.compare(&run.changes, Some(&tables));
        let comparison = compare(run);
        let verdict =
            match (self.baseline.meaning(0, &run.exits[0]), self.extent(run, &comparison), &run.retry) {
                (Meaning::Failure, extent, Some(retry)) => {
                    self.failed_request(scenario.label.fault, (extent, &comparison), retry, &compare(retry))
                }
                (_, Extent::All, _) | (Meaning::Other | Meaning::Failure, Extent::Nothing, _) => {
                    Verdict::matching(&comparison)
                }
                _ => self.successful_request(writes, &comparison),
            };
        match self.failed_check().filter(|_| verdict.outcome != Outcome::Failed) {
            Some(failed) => failed.with_rows(&comparison),
            None => verdict,
        }
    }

    /// Judges a request that has reported no failure, but has not done exactly its work.
    fn successful_request(&self, writes: &[TracedStatement], comparison: &Comparison) -> Verdict {
        if comparison.differences.is_empty() {
            return Verdict::new(
                Outcome::CannotJudge,
                "The request's changes vary without faults too. Pass --check.",
            );
        }
        let is_own = |table: &TableName| writes.iter().any(|write| write.tables.contains(table));
        if let Some(queue) =
            comparison.longer_queue().filter(|it| !is_own(it) && self.runner.options.server.settle.is_none())
        {
            let text = format!(
                "It has added a row to {}, which may repair the failure. Pass --settle to run such jobs.",
                queue.table
            );
            return Verdict { depends_on_baseline: true, ..Verdict::new(Outcome::CannotJudge, text) };
        }
        let commits = |run: &Run| run.trace.commit_counts().get(&kind_of(writes)).copied().unwrap_or(0);
        let (problem, label) = match commits(self.run).cmp(&commits(self.baseline.first())) {
            Ordering::Greater if !comparison.has_missing_rows() => (Problem::AppliedTwice, "Applied twice"),
            order if order.is_lt() || comparison.has_missing_rows() => {
                (Problem::SilentlyLost, "Succeeded but lost")
            }
            _ if comparison.has_extra_rows() => (Problem::AppliedTwice, "Applied twice"),
            _ => (Problem::WrongData, "Wrong data"),
        };
        Verdict::wrong_data(problem, &format!("{label}: it {}", self.run.exits[0].describe()), comparison)
    }

    fn failed_request(
        &self,
        fault: Fault,
        (extent, comparison): (Extent, &Comparison),
        retry: &Run,
        retried: &Comparison,
    ) -> Verdict {
        let (answer, second_answer) = (self.run.exits[0].describe(), retry.exits[0].describe());
        let is_complete = self.extent(retry, retried) == Extent::All;
        let is_refused = !retry.has_succeeded() && !retry.exits[0].is_transient();
        let is_repeated = !is_refused && (retried.has_extra_rows() || extent == Extent::All && !is_complete);
        let failed = |problem, text| Verdict { depends_on_baseline: true, ..Verdict::failed(problem, text) };
        let verdict = match extent {
            Extent::Nothing if is_complete => Verdict::matching(retried),
            Extent::Nothing
                if self.baseline.meaning(0, &retry.exits[0]) == Meaning::Same
                    && !retried.differences.is_empty() =>
            {
                let label = format!("Succeeded but lost on a retry: it {answer}, then {second_answer}");
                Verdict::wrong_data(Problem::SilentlyLost, &label, retried)
            }
            Extent::Nothing if retry.exits[0].is_transient() => failed(
                Problem::NoRecovery,
                format!("No recovery: it {answer}, and three retries failed too."),
            ),
            // The first attempt may have used up a nonce.
            Extent::Nothing => Verdict::matching(comparison),
            // The server cannot know whether a commit without a reply has succeeded, so its error is honest. And a
            // row that is created on first use, before the main work, does no harm if the retry uses it.
            _ if is_complete && (fault == Fault::LostReply || !self.has_main_commit()) => {
                Verdict::matching(retried)
            }
            _ if fault == Fault::LostReply && is_repeated => {
                let label =
                    format!("Applied twice on a retry: it {answer} after its commit, then {second_answer}");
                Verdict::wrong_data(Problem::AppliedTwiceOnRetry, &label, retried)
            }
            // What a server does when it refuses the retry, such as revoking a token, is its own choice.
            Extent::All if fault == Fault::LostReply => Verdict::matching(comparison),
            Extent::Part => {
                let changed =
                    Vec::from_iter(self.run.changes.changed_tables().into_iter().map(|name| name.table));
                let label = format!(
                    "Half applied: it {answer} and changed {}",
                    list(changed.iter().map(String::as_str))
                );
                Verdict::wrong_data(Problem::HalfApplied, &label, comparison)
            }
            Extent::All => {
                let repeats = if is_repeated { " A retry applies it twice." } else { "" };
                failed(
                    Problem::FailedButApplied,
                    format!(
                        "Failed but applied: it {answer}, although all of its work is committed.{repeats}"
                    ),
                )
            }
        };
        // A client that repeats the request gets the right data, but one that believes the error does not.
        match is_complete && verdict.is_finding() {
            true => Verdict {
                outcome: Outcome::Error,
                message: verdict.message + " After a retry, the data is right.",
                ..verdict
            },
            false => verdict,
        }
    }
}
