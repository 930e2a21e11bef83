//! Decides what an application did wrong in finished runs, or why that cannot be decided. It runs nothing, and has no
//! wording.
//!
//! [`faults`] has the rules for a run with many operations, [`operation`] those for one that must be atomic, and
//! [`races`] compares a run with serial orders. [`coverage`] decides whether a request has been tested.

pub(crate) mod coverage;
pub(crate) mod faults;
pub(crate) mod finding;
pub(crate) mod operation;
pub(crate) mod races;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod verdict;

use node_fault_rules::trace::Verb;
use node_sql_types::schema::TableName;

use self::finding::Finding;
use self::verdict::{Doubt, Verdict};
use crate::observation::changes::Change;
use crate::observation::controls::Controls;
use crate::observation::expected::{Anomaly, Comparison, Expected};
use crate::observation::run::Run;
use crate::observation::trace::Step;
use crate::plan::Contract;

/// A run and what it is judged against.
pub(crate) struct Judge<'a> {
    pub(crate) contract: Contract<'a>,
    pub(crate) controls: &'a Controls,
    /// Usually that of the control runs. It allows more once further correct runs are known.
    pub(crate) expected: &'a Expected,
    pub(crate) run: &'a Run,
}

impl Judge<'_> {
    /// A check that is false at the start describes the result, so it applies only to a run that has succeeded.
    fn failed_check(&self) -> Option<usize> {
        let run = self.run;
        let applies = |index: usize| {
            run.before.checks[index] == Ok(true) || run.has_succeeded() && !self.is_invariant(index)
        };
        (0..run.checks.len()).find(|index| {
            run.checks[*index] != Ok(true) && self.controls.satisfies(*index) && applies(*index)
        })
    }

    fn is_invariant(&self, check: usize) -> bool {
        self.controls.first().before.checks[check] == Ok(true)
    }

    /// Returns whether an earlier scenario has broken a check on a running cluster.
    fn has_stale_check(&self) -> bool {
        (0..self.run.checks.len())
            .any(|index| self.is_invariant(index) && self.run.before.checks[index] != Ok(true))
    }

    /// Returns whether a check says what a run may leave behind when it stops early.
    fn has_invariant(&self) -> bool {
        (0..self.run.checks.len())
            .any(|index| self.run.before.checks[index] == Ok(true) && self.controls.satisfies(index))
    }

    /// The verdict for data without a certain difference. It is no pass if a lost or repeated update would not have
    /// shown, unless the user has said with a check what matters.
    fn pass_if_verified(
        &self,
        comparison: &Comparison,
        anomaly: Anomaly,
        is_selected: impl Fn(&TableName) -> bool,
    ) -> Verdict {
        let columns = self.expected.unverified_updates(anomaly, is_selected);
        if columns.is_empty() || !self.run.checks.is_empty() || !comparison.undecided.is_empty() {
            return Verdict::matching(comparison);
        }
        Doubt::UnverifiedUpdates(columns).into()
    }

    /// Returns whether a failed run has rows that no complete run has. An error excuses only missing work.
    fn has_additional_work(&self, comparison: &Comparison) -> bool {
        // A program that stops early may leave rows that it would have deleted later.
        let deletes = |table| {
            let mut statements = self.controls.first().trace.steps.iter().filter_map(Step::statement);
            statements.any(|it| it.verb == Verb::Delete && it.tables.contains(table))
        };
        comparison.differs()
            && comparison.groups.iter().any(|(table, change, added)| {
                *change == Change::Inserted
                    && *added > 0
                    && !deletes(table)
                    && self.expected.shows_changes_of(table)
            })
    }

    /// Finds half of a transfer, which an error does not excuse either.
    fn broken_totals(&self) -> Option<Verdict> {
        let totals = self.expected.broken_totals(&self.run.changes);
        (!totals.is_empty() && !self.has_invariant()).then(|| Finding::BrokenTotals(totals).into())
    }

    /// Returns whether a failed run has done nothing, everything, or the same share of each kind of transaction. The
    /// latter proves nothing for single statements, several of which may form one operation.
    fn has_whole_operations(&self, comparison: &Comparison) -> bool {
        let counts = self.run.trace.commit_counts();
        let expected = self.controls.first().trace.commit_counts();
        let (done, total): (usize, usize) = (counts.values().sum(), expected.values().sum());
        let has_share =
            |(kind, count): (_, &usize)| counts.get(kind).copied().unwrap_or(0) * total == count * done;
        self.expected.shows_changes()
            && (!comparison.differs()
                || self.expected.is_untouched_by(&self.run.changes)
                || expected.iter().all(has_share) && done < total && counts.keys().all(|kind| kind.len() > 1))
    }
}
