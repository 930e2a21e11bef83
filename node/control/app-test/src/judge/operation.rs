//! Judges an atomic operation after a fault. It must have done all of its work or none, and its exit must say which.

use std::cmp::Ordering;

use node_fault_rules::trace::TracedStatement;
use node_sql_types::schema::TableName;

use super::Judge;
use super::finding::{Damage, Finding};
use super::verdict::{Conclusion, Doubt, Outcome, Verdict};
use crate::http::Meaning;
use crate::observation::expected::Comparison;
use crate::observation::run::{Exit, Run};
use crate::observation::trace::{Commit, kind_of};
use crate::plan::faults::Fault;
use crate::plan::label::Label;
use crate::plan::scenarios::Scenario;

/// How often a client repeats an operation that has failed without an effect. A pool may have several dead connections.
pub(crate) const RETRIES_AFTER_CLEAN_FAILURE: usize = 3;
/// How often it does so after all of the pool's connections have been closed.
pub(crate) const RETRIES_AFTER_IDLE_DISCONNECT: usize = 8;

/// How much of its work an operation has done.
#[derive(Clone, Copy, PartialEq)]
enum Extent {
    Nothing,
    Part,
    All,
}

/// Finds an operation that gets no answer because its server hangs or exits.
pub(super) fn unavailable(run: &Run) -> Option<Finding> {
    run.exits.iter().find_map(|exit| match exit {
        Exit::Crash(_) => Some(Finding::Crash),
        Exit::Timeout(_) => Some(Finding::NoResponse),
        _ => None,
    })
}

/// If the run has failed, its retry has met closed connections too.
pub(super) fn after_idle_disconnect(run: &Run) -> Verdict {
    let Some(retry) = &run.retry else { return Conclusion::Passed.into() };
    let finding = match retry.has_succeeded() {
        true => Finding::DeadConnection,
        false => Finding::RetriesFailed { retries: RETRIES_AFTER_IDLE_DISCONNECT },
    };
    unavailable(retry).unwrap_or(finding).into()
}

/// Finds a later run that fails on a connection that had already got a read-only error.
pub(crate) fn kept_read_only_connection(run: &Run) -> Option<Finding> {
    let sessions = |run: &Run| Vec::from_iter(run.trace.read_only_errors().map(|step| step.session));
    let mut refused = sessions(run);
    for later in &run.later {
        let known = sessions(later).into_iter().find(|session| refused.contains(session));
        refused.extend(sessions(later));
        if let Some(session) = known
            && !later.has_succeeded()
        {
            return Some(Finding::OldWriter { errors: refused.iter().filter(|it| **it == session).count() });
        }
    }
    None
}

/// Returns whether the application itself has repeated the transaction that a deadlock has rolled back.
pub(crate) fn has_retried_deadlock(label: &Label, run: &Run) -> bool {
    let mut commits =
        run.trace.commits_after_fault().filter(|commit| commit.index < run.steps_before_settling);
    label.fault == Fault::Deadlock
        && run.has_succeeded()
        && commits.any(|commit| kind_of(commit.writes) == kind_of(&label.writes))
}

/// A clean failure after a deadlock is correct, unless the application shows in `example` that it means to retry.
pub(crate) fn unretried_deadlock(
    label: &Label,
    verdict: &Verdict,
    run: &Run,
    example: &str,
) -> Option<Finding> {
    (label.fault == Fault::Deadlock && verdict.outcome() == Outcome::Passed && run.exits[0].is_transient())
        .then(|| Finding::DeadlockNotRetried { example: example.to_owned() })
}

impl Judge<'_> {
    fn extent(&self, run: &Run, comparison: &Comparison) -> Extent {
        if !comparison.differs() && self.expected.shows_changes() {
            Extent::All
        } else if run.changes.changed_tables().iter().any(|table| self.expected.shows_changes_of(table)) {
            Extent::Part
        } else {
            Extent::Nothing
        }
    }

    /// Returns whether the run has committed the operation's largest transaction.
    fn has_main_commit(&self) -> bool {
        let control = self.controls.first();
        let tables = control.changes.changed_tables();
        let size = |commit: &Commit<'_>| {
            (commit.changed.iter().filter(|it| tables.contains(it)).count(), commit.writes.len())
        };
        let own = control.trace.commits().filter(|commit| commit.index < control.steps_before_settling);
        own.max_by_key(size)
            .is_none_or(|main| self.run.trace.commit_counts().contains_key(&kind_of(main.writes)))
    }

    /// Returns whether the answer is a redirect whose target may show an error from the client's session.
    fn may_defer_error(&self, exit: &Exit) -> bool {
        exit.response().is_some_and(|it| it.is_redirect() && (self.contract.has_session || it.sets_cookie()))
    }

    pub(super) fn operation(&self, scenario: &Scenario) -> Verdict {
        let (run, writes) = (self.run, &scenario.label.writes);
        if let Some(finding) = unavailable(run).or_else(|| unavailable(run.retry.as_ref()?)) {
            return finding.into();
        }
        let tables = Vec::from_iter(writes.iter().flat_map(|write| &write.tables));
        let compare = |run: &Run| self.expected.compare(&run.changes, Some(&tables));
        let comparison = compare(run);
        let extent = self.extent(run, &comparison);
        let verdict = match (self.controls.meaning(0, &run.exits[0]), extent, &run.retry) {
            (Meaning::Failure, _, Some(retry)) => {
                self.failed_operation(scenario.label.fault, &comparison, retry, &compare(retry))
            }
            (_, Extent::All, _) | (Meaning::Other | Meaning::Failure, Extent::Nothing, _) => {
                Verdict::matching(&comparison)
            }
            (_, Extent::Nothing, _) if self.may_defer_error(&run.exits[0]) => Doubt::AmbiguousRedirect.into(),
            _ => self.successful_operation(writes, &comparison),
        };
        match self.failed_check() {
            Some(check)
                if verdict.outcome() != Outcome::Failed
                    || verdict.finding().is_some_and(Finding::is_harmless) =>
            {
                Verdict::explained(Finding::FailedCheck(check), &comparison)
            }
            _ => verdict,
        }
    }

    /// Judges an operation that has reported no failure, but has not done exactly its work.
    fn successful_operation(&self, writes: &[TracedStatement], comparison: &Comparison) -> Verdict {
        if !comparison.differs() {
            return Doubt::VaryingChanges.into();
        }
        let is_own = |table: &TableName| writes.iter().any(|write| write.tables.contains(table));
        if let Some(queue) = comparison.longer_queue()
            && !is_own(queue)
            && !self.contract.runs_jobs
        {
            return Doubt::QueuedRepair(queue.table.clone()).into();
        }
        let commits = |run: &Run| run.trace.commit_counts().get(&kind_of(writes)).copied().unwrap_or(0);
        let damage = match commits(self.run).cmp(&commits(self.controls.first())) {
            _ if comparison.has_missing_rows() => Damage::Lost,
            Ordering::Less => Damage::Lost,
            Ordering::Greater => Damage::AppliedTwice,
            Ordering::Equal if comparison.has_extra_rows() => Damage::AppliedTwice,
            Ordering::Equal => Damage::Other,
        };
        Verdict::explained(Finding::WrongData(damage), comparison)
    }

    fn failed_operation(
        &self,
        fault: Fault,
        comparison: &Comparison,
        retry: &Run,
        retried: &Comparison,
    ) -> Verdict {
        let extent = self.extent(self.run, comparison);
        let is_complete = self.extent(retry, retried) == Extent::All;
        let is_refused = !retry.has_succeeded() && !retry.exits[0].is_transient();
        let is_repeated = !is_refused && (retried.has_extra_rows() || extent == Extent::All && !is_complete);
        let verdict = match extent {
            Extent::Nothing if is_complete => Verdict::matching(retried),
            Extent::Nothing
                if self.controls.meaning(0, &retry.exits[0]) == Meaning::Same && retried.differs() =>
            {
                match self.may_defer_error(&retry.exits[0]) && self.extent(retry, retried) == Extent::Nothing
                {
                    true => Doubt::AmbiguousRedirect.into(),
                    false => Verdict::explained(Finding::LostOnRetry, retried),
                }
            }
            Extent::Nothing if retry.exits[0].is_transient() => {
                Finding::RetriesFailed { retries: RETRIES_AFTER_CLEAN_FAILURE }.into()
            }
            // The first attempt may have used up a nonce.
            Extent::Nothing => Verdict::matching(comparison),
            // The server cannot know whether a commit without a reply has succeeded, so its error is honest. And a
            // row that is created on first use, before the main work, does no harm if the retry uses it.
            _ if is_complete && (fault == Fault::LostReply || !self.has_main_commit()) => {
                Verdict::matching(retried)
            }
            _ if fault == Fault::LostReply && is_repeated => Verdict::explained(
                Finding::AppliedTwiceOnRetry { has_idempotency_key: self.contract.has_idempotency_key },
                retried,
            ),
            // What a server does when it refuses the retry, such as revoking a token, is its own choice.
            Extent::All if fault == Fault::LostReply => Verdict::matching(comparison),
            Extent::Part => Verdict::explained(Finding::HalfApplied, comparison),
            Extent::All => Finding::FailedButApplied { is_repeated_by_retry: is_repeated }.into(),
        };
        // A client that repeats the operation gets the right data, but one that believes the error does not.
        Verdict { is_repaired: is_complete && verdict.is_finding(), ..verdict }
    }
}
