//! The result of a scenario.

use std::collections::BTreeSet;

use serde::Serialize;

use super::finding::{Finding, FindingId, Problem};
use crate::observation::expected::Comparison;
use crate::plan::SkipReason;
use crate::plan::label::Label;

/// Ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    NotExercised,
    Passed,
    CannotJudge,
    /// The application has reported the fault.
    Error,
    Failed,
}

/// Why the evidence does not decide.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Doubt {
    /// Losing the transaction would change nothing that is compared.
    NoEvidence,
    /// Only the comparison's undecided tables and columns differ.
    MayRecordErrors,
    UnverifiedUpdates(BTreeSet<String>),
    /// A check was false before the run.
    StaleCheck,
    /// A delay without a fault changes the same data.
    DependsOnTime,
    VaryingChanges,
    /// The run has added a row to this table, which may be a job that repairs the failure.
    QueuedRepair(String),
    /// The usual redirect may lead to a page that shows an error.
    AmbiguousRedirect,
    VaryingResponses,
    VaryingTests,
    NoSerialOrder,
    /// The number of rows in this table depends on the order of the threads.
    OrderDependentRows(String),
    /// The race leaves no data that can be compared.
    InvisibleRace,
    NotForwarded,
}

#[derive(Clone, Debug)]
pub(crate) enum Conclusion {
    Passed,
    /// Two writers have conflicted and left the data right. That is no bug, but limits how writes can be split.
    Conflict {
        has_failed: bool,
    },
    Finding(Finding),
    Doubt(Doubt),
    Skipped(SkipReason),
}

#[derive(Clone)]
pub(crate) struct Verdict {
    pub(crate) conclusion: Conclusion,
    /// It is empty unless the differing rows explain the conclusion.
    pub(crate) comparison: Comparison,
    /// Whether the client's retry has made the data right.
    pub(crate) is_repaired: bool,
    /// Set for the finding of a race, if it is known.
    pub(crate) needs_several_writers: Option<bool>,
}

impl From<Conclusion> for Verdict {
    fn from(conclusion: Conclusion) -> Self {
        Self {
            conclusion,
            comparison: Comparison::default(),
            is_repaired: false,
            needs_several_writers: None,
        }
    }
}

impl From<Finding> for Verdict {
    fn from(finding: Finding) -> Self {
        Conclusion::Finding(finding).into()
    }
}

impl From<Doubt> for Verdict {
    fn from(doubt: Doubt) -> Self {
        Conclusion::Doubt(doubt).into()
    }
}

impl From<SkipReason> for Verdict {
    fn from(reason: SkipReason) -> Self {
        Conclusion::Skipped(reason).into()
    }
}

impl Verdict {
    pub(crate) fn explained(conclusion: impl Into<Self>, comparison: &Comparison) -> Self {
        Self { comparison: comparison.clone(), ..conclusion.into() }
    }

    /// The verdict for data without a certain difference.
    pub(super) fn matching(comparison: &Comparison) -> Self {
        match comparison.undecided.is_empty() {
            true => Conclusion::Passed.into(),
            false => Self::explained(Doubt::MayRecordErrors, comparison),
        }
    }

    pub(crate) fn finding(&self) -> Option<&Finding> {
        if let Conclusion::Finding(finding) = &self.conclusion { Some(finding) } else { None }
    }

    pub(crate) fn is_finding(&self) -> bool {
        self.finding().is_some()
    }

    /// Returns whether it is a finding about a request that fails a test only with `--fail-on-advice`.
    pub(crate) fn is_advice(&self, label: &Label) -> bool {
        label.requests.is_some() && self.finding().is_some_and(Finding::is_harmless)
    }

    pub(crate) fn skip_reason(&self) -> Option<SkipReason> {
        if let Conclusion::Skipped(reason) = self.conclusion { Some(reason) } else { None }
    }

    pub(crate) fn problem(&self) -> Option<Problem> {
        self.finding()?.problem()
    }

    pub(crate) fn outcome(&self) -> Outcome {
        match &self.conclusion {
            Conclusion::Passed | Conclusion::Conflict { .. } => Outcome::Passed,
            Conclusion::Finding(finding) if finding.is_reported_error() || self.is_repaired => Outcome::Error,
            Conclusion::Finding(_) => Outcome::Failed,
            Conclusion::Doubt(_) => Outcome::CannotJudge,
            Conclusion::Skipped(_) => Outcome::NotExercised,
        }
    }

    /// Returns whether the run's data, or the application's assertions, have decided the verdict.
    pub(crate) fn is_judged(&self) -> bool {
        self.finding().map_or(self.outcome() == Outcome::Passed, Finding::is_judged)
    }

    /// Returns whether another control run could change it.
    pub(crate) fn depends_on_controls(&self) -> bool {
        matches!(self.conclusion, Conclusion::Doubt(Doubt::QueuedRepair(_)))
            || self.finding().is_some_and(Finding::may_be_chance)
    }

    pub(crate) fn finding_id(&self, label: &Label) -> Option<FindingId> {
        Some(FindingId::new(label, self.finding()?, self.outcome() == Outcome::Error))
    }
}
