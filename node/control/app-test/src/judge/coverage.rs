//! Decides whether a recorded request has been tested.

use super::verdict::{Conclusion, Doubt, Verdict};
use crate::plan::SkipReason;
use crate::plan::faults::Fault;

/// Why a request is untested, or tested only in part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Gap {
    /// The proxy cannot send it again, for this reason.
    Obstacle(&'static str),
    NoResponse,
    StreamedResponse,
    TooManyKinds,
    /// Its only writes are to tables that are taken for bookkeeping.
    OnlyBookkeeping,
    /// The tests have since dropped or altered a table that it has changed.
    AlteredTable,
    /// It writes through DDL, XA PREPARE, or a stored function of a statement that is not a write.
    IndirectWrite,
    /// It has changed nothing in time, but the server has answered 202 or has written soon after.
    LateWrite,
    NotRepeatable,
    OutOfTime,
    /// The time has sufficed for its commit faults and its race with itself.
    OnlyBasic,
    TooManyTransactions,
    NoOverlap,
    AmbiguousRedirect,
    NoVerdict,
    /// `--scenarios` or `--only` has left it no scenario.
    NotSelected,
    OtherShard,
    /// The test has ended early.
    Unfinished,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coverage {
    Tested,
    /// The time has not sufficed, but what is missing has passed in an earlier test, with the same statements.
    TestedEarlier,
    /// It has changed no data, apart from bookkeeping.
    ReadOnly,
    Untested {
        gap: Gap,
        may_write: bool,
    },
}

impl Coverage {
    /// Returns whether it is a writing request that is untested although the user has asked for its test.
    pub(crate) fn is_missing(self) -> bool {
        matches!(self, Self::Untested { gap, may_write: true } if !matches!(gap, Gap::NotSelected | Gap::OtherShard))
    }
}

/// What the scenarios of one kind of writing request have come to.
#[derive(Clone, Copy, Default)]
pub(crate) struct Tally {
    gap: Option<Gap>,
    /// Whether any of its faults has a verdict, if it has any.
    faults: Option<bool>,
    /// The same for its races.
    races: Option<bool>,
    /// Whether an earlier test replaces some of them.
    pub(crate) relies_on_history: bool,
}

impl Tally {
    pub(crate) fn add_gap(&mut self, gap: Gap) {
        self.gap.get_or_insert(gap);
    }

    pub(crate) fn gap(self) -> Option<Gap> {
        self.gap
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.gap = self.gap.or(other.gap);
        (self.faults, self.races) = (self.faults.max(other.faults), self.races.max(other.races));
    }

    pub(crate) fn add(&mut self, fault: Fault, verdict: &Verdict) {
        let has_verdict = match verdict.conclusion {
            Conclusion::Skipped(SkipReason::OutOfTime) => return self.add_gap(Gap::OutOfTime),
            Conclusion::Skipped(SkipReason::NotRepeatable) => return self.add_gap(Gap::NotRepeatable),
            Conclusion::Skipped(SkipReason::TooManyTransactions) => {
                return self.add_gap(Gap::TooManyTransactions);
            }
            Conclusion::Skipped(SkipReason::NoOverlap) => return self.add_gap(Gap::NoOverlap),
            Conclusion::Doubt(Doubt::AmbiguousRedirect) => return self.add_gap(Gap::AmbiguousRedirect),
            // Only this fault shows whether the request notices a lost commit.
            Conclusion::Doubt(ref doubt) if fault == Fault::LostCommit && *doubt != Doubt::NoEvidence => {
                return self.add_gap(Gap::NoVerdict);
            }
            // The serial runs have shown that no interleaving differs from them.
            Conclusion::Skipped(SkipReason::NoRace) => true,
            Conclusion::Skipped(
                SkipReason::FaultMissed | SkipReason::HoldMissed | SkipReason::ExpiredRequest,
            )
            | Conclusion::Doubt(_) => false,
            // The fault cannot happen in this cluster.
            Conclusion::Skipped(_) => return,
            Conclusion::Passed | Conclusion::Conflict { .. } | Conclusion::Finding(_) => true,
        };
        let class = if fault == Fault::Race { &mut self.races } else { &mut self.faults };
        *class = Some(has_verdict || *class == Some(true));
    }

    pub(crate) fn coverage(self) -> Coverage {
        let gap = match (self.gap, self.faults, self.races) {
            (Some(gap), ..) => gap,
            _ if self.relies_on_history => return Coverage::TestedEarlier,
            (_, None, None) => Gap::NotSelected,
            (_, Some(false), _) | (_, _, Some(false)) => Gap::NoVerdict,
            _ => return Coverage::Tested,
        };
        Coverage::Untested { gap, may_write: true }
    }
}
