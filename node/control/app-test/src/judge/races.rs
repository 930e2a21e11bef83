//! Judges a race: its exits and its rows must be those of a serial order, or of one operation if the other has failed.
//!
//! A race among threads has one operation, whose control runs cover the orders of its threads.

use hyper::StatusCode;
use node_error_codes::{
    ER_CON_COUNT_ERROR, ER_CONNECT_TO_FOREIGN_DATA_SOURCE, ER_DUP_ENTRY, ER_LOCK_DEADLOCK,
};
use node_fault_rules::trace::Verb;

use super::Judge;
use super::finding::{Finding, RaceAnomaly};
use super::operation::unavailable;
use super::verdict::{Conclusion, Doubt, Verdict};
use crate::http::Meaning;
use crate::observation::changes::Change;
use crate::observation::controls::Controls;
use crate::observation::expected::{Anomaly, Comparison, Expected};
use crate::observation::run::{Exit, Run};
use crate::observation::sql_text::has_select;
use crate::plan::{Contract, SkipReason};

const FORWARDING_ERRORS: [u16; 2] = [ER_CONNECT_TO_FOREIGN_DATA_SOURCE, ER_CON_COUNT_ERROR];

/// The control runs of one order of the operations, and what they allow.
#[derive(Clone, Copy)]
pub(crate) struct SerialOrder<'a> {
    pub(crate) controls: &'a Controls,
    pub(crate) expected: &'a Expected,
}

pub(crate) struct RaceJudge<'a> {
    pub(crate) contract: Contract<'a>,
    /// It must have every order of the run's operations.
    pub(crate) orders: Vec<SerialOrder<'a>>,
    pub(crate) run: &'a Run,
    pub(crate) has_one_writer: bool,
}

/// What an operation's exit in a race says.
struct Answer<'a> {
    exit: &'a Exit,
    /// Whether it is the exit that the operation has if it goes first, and if it goes second.
    resembles: [bool; 2],
    /// Whether it is a failure that the operation has in no position.
    is_new_failure: bool,
}

impl Answer<'_> {
    fn is_unusual(&self) -> bool {
        self.resembles == [false; 2]
    }

    fn fits(&self, position: usize) -> bool {
        self.resembles[position] || self.is_unusual()
    }

    fn may_have_no_effect(&self) -> bool {
        self.is_unusual() || !self.exit.is_success()
    }

    /// A refusal such as 409 is a proper answer to a race, but another one may only pass on an error of the database.
    fn is_error(&self, run: &Run) -> bool {
        let is_refusal = self.exit.response().is_some_and(|response| {
            let has_database_error =
                run.errors().iter().any(|code| [ER_DUP_ENTRY, ER_LOCK_DEADLOCK].contains(code));
            !response.is_server_error() && (response.status == StatusCode::CONFLICT || !has_database_error)
        });
        self.is_new_failure && !is_refusal
    }
}

/// A serial order, compared with the race.
struct Candidate<'a> {
    order: SerialOrder<'a>,
    has_all_operations: bool,
    /// Whether the race's exits are possible in this order.
    fits: bool,
    comparison: Comparison,
}

/// Finds a check that threads have broken in a control run, because they overlap even there.
pub(crate) fn unforced_race(controls: &Controls, check: usize) -> Option<(Finding, &Run)> {
    let is_broken = |run: &&Run| run.checks[check] == Ok(false) && run.before.checks[check] == Ok(true);
    let run = controls.runs.iter().find(is_broken)?;
    (!controls.is_serial()).then_some((Finding::UnforcedRace(check), run))
}

/// Returns whether the rival has run a statement while the first operation was held.
pub(crate) fn has_overlap(contract: Contract<'_>, run: &Run) -> bool {
    let steps =
        run.trace.fault.and_then(|resumed| run.trace.steps.get(run.steps_of_first_operation..resumed));
    steps.unwrap_or_default().iter().any(|step| step.statement().is_some() && !contract.is_poll(step))
}

/// `comparison` is that with the nearest serial order.
fn diagnose(run: &Run, comparison: &Comparison) -> RaceAnomaly {
    let own = run.trace.fault.map(|held| run.trace.since_commit(held)).unwrap_or_default();
    let statements = Vec::from_iter(own.iter().filter_map(|index| run.trace.steps[*index].statement()));
    let has_examined = |table| {
        statements.iter().any(|it| it.tables.contains(table) && (!it.verb.is_write() || has_select(&it.text)))
    };
    let groups = &comparison.groups;
    let inserts_twice =
        groups.iter().any(|(table, change, _)| *change == Change::Inserted && has_examined(table));
    let has_updates = groups.iter().any(|(_, change, _)| *change == Change::Updated);
    let only_inserts = groups.is_empty() && statements.iter().all(|it| it.verb != Verb::Update);
    if inserts_twice && !has_updates || only_inserts {
        RaceAnomaly::CheckThenInsert
    } else if groups.iter().any(|(.., added)| *added > 0) {
        RaceAnomaly::WriteSkew
    } else {
        RaceAnomaly::LostUpdate
    }
}

impl<'a> RaceJudge<'a> {
    /// `sides` are positions in the race, in which the held operation is the first.
    fn order(&self, sides: &[usize]) -> Option<SerialOrder<'a>> {
        let operations = Vec::from_iter(sides.iter().map(|side| self.run.operations[*side]));
        self.orders.iter().copied().find(|order| order.controls.first().operations == operations)
    }

    /// Returns the orders of all the race's operations.
    fn complete_orders(&self) -> &'static [&'static [usize]] {
        if self.run.operations.len() == 1 { &[&[0]] } else { &[&[0, 1], &[1, 0]] }
    }

    fn answers(&self) -> Vec<Answer<'a>> {
        let answer = |(side, exit): (usize, &'a Exit)| {
            let mut answer = Answer { exit, resembles: [false; 2], is_new_failure: true };
            for sides in self.complete_orders() {
                let position = sides.iter().position(|other| *other == side).expect("the order is complete");
                let meaning =
                    self.order(sides).expect("every order has run").controls.meaning(position, exit);
                answer.resembles[position] = meaning == Meaning::Same;
                answer.is_new_failure &= meaning == Meaning::Failure;
            }
            answer
        };
        self.run.exits.iter().enumerate().map(answer).collect()
    }

    /// Returns the sides whose rival may have had no effect.
    fn sole_sides(answers: &[Answer<'_>]) -> Vec<usize> {
        (0..2).filter(|side| answers.len() == 2 && answers[1 - side].may_have_no_effect()).collect()
    }

    /// Returns the operations that must also have run alone before the verdict.
    pub(crate) fn sole_operations(&self) -> Vec<usize> {
        match self.without_comparison() {
            Some(_) => Vec::new(),
            None => {
                Self::sole_sides(&self.answers()).into_iter().map(|side| self.run.operations[side]).collect()
            }
        }
    }

    fn without_comparison(&self) -> Option<Verdict> {
        let run = self.run;
        if run.trace.fault.is_none() {
            let has_threads = self.orders[0].controls.is_concurrent();
            Some(if has_threads { SkipReason::NoOtherThread } else { SkipReason::HoldMissed }.into())
        } else if !self.contract.is_atomic {
            None
        } else if FORWARDING_ERRORS.iter().any(|code| run.errors().contains(code)) {
            Some(Doubt::NotForwarded.into())
        } else {
            unavailable(run).map(Verdict::from)
        }
    }

    /// Returns the order whose rows are most like the race's.
    fn nearest_order(&self, answers: &[Answer<'_>]) -> Candidate<'a> {
        let complete = self.complete_orders().iter().map(|sides| sides.to_vec());
        let orders = complete.chain(Self::sole_sides(answers).into_iter().map(|side| vec![side]));
        let candidates = orders.filter_map(|sides| {
            let order = self.order(&sides)?;
            Some(Candidate {
                order,
                has_all_operations: sides.len() == answers.len(),
                fits: sides.iter().enumerate().all(|(position, side)| answers[*side].fits(position)),
                comparison: order.expected.compare(&self.run.changes, None),
            })
        });
        let distance = |Candidate { has_all_operations, fits, comparison, .. }: &Candidate<'_>| {
            // The work that a failed operation has begun is additional only if it had to be atomic.
            let overstates = comparison.differs() && !has_all_operations && !self.contract.is_atomic;
            (
                comparison.differs(),
                overstates,
                !fits,
                comparison.differences.len(),
                comparison.differing_rows(),
            )
        };
        candidates.min_by_key(distance).expect("there is a serial order")
    }

    pub(crate) fn verdict(&self) -> Verdict {
        if let Some(verdict) = self.without_comparison() {
            return verdict;
        }
        let (run, answers) = (self.run, self.answers());
        let nearest = self.nearest_order(&answers);
        let SerialOrder { controls, expected } = nearest.order;
        let judge = Judge { contract: self.contract, controls, expected, run };
        let is_untouched =
            answers.iter().all(Answer::may_have_no_effect) && expected.is_untouched_by(&run.changes);
        let is_right = !nearest.comparison.differs() || is_untouched;
        // An exit code cannot tell a refusal from an error, so it must fit an order of all operations.
        let has_failed_command = run.exits.iter().any(|exit| matches!(exit, Exit::Failure(_)));
        let has_error = answers.iter().any(|answer| answer.is_error(run))
            || has_failed_command
                && !(nearest.fits && nearest.has_all_operations && !nearest.comparison.differs());
        if let Some(verdict) = self.wrong_result(&judge, &answers, &nearest, is_right, has_error) {
            return verdict;
        }
        let codes = &run.errors() - &controls.first().errors();
        if judge.has_stale_check() {
            Doubt::StaleCheck.into()
        } else if run.has_timed_out() {
            Finding::StuckInRace.into()
        } else if self.contract.is_atomic && !self.has_one_writer && codes.contains(&ER_LOCK_DEADLOCK) {
            Conclusion::Conflict { has_failed: has_error }.into()
        } else if has_error {
            let is_whole =
                if answers.len() > 1 { is_right } else { judge.has_whole_operations(&nearest.comparison) };
            Finding::RaceError { code: codes.first().copied(), is_judged: is_whole || judge.has_invariant() }
                .into()
        } else {
            self.pass_if_visible(&judge, &nearest.comparison)
        }
    }

    /// Finds exits, rows or a check that no serial order gives.
    fn wrong_result(
        &self,
        judge: &Judge<'_>,
        answers: &[Answer<'_>],
        Candidate { fits, comparison, .. }: &Candidate<'_>,
        is_right: bool,
        has_error: bool,
    ) -> Option<Verdict> {
        let (run, anomaly) = (self.run, diagnose(self.run, comparison));
        let are_accepted = answers.iter().all(|answer| answer.resembles[0] && !answer.may_have_no_effect());
        let is_right_repetition = run.operations.first() == run.operations.last() && is_right;
        let may_repeat = self.contract.is_idempotent && is_right_repetition;
        // If the answers differ only in their content, the wrong rows say more.
        let is_in_rows =
            self.contract.is_atomic && !is_right && self.order(&[0, 1])?.controls.first().has_succeeded();
        let may_be_unfinished = !self.contract.is_atomic && !run.has_succeeded();
        let finding = if let Some(check) = judge.failed_check()
            && !self.contract.is_atomic
        {
            Finding::RaceBreaksCheck(anomaly, check)
        } else if !fits && are_accepted && !may_repeat && !is_in_rows {
            let serial_exit = self.order(&[0, 1])?.controls.first().exits[1].clone();
            // Two withdrawals that overwrite each other leave the balance of one.
            match self.contract.is_atomic
                && is_right_repetition
                && !run.changes.updates_amount()
                && judge.failed_check().is_none()
            {
                true => Finding::RepetitionAccepted { serial_exit },
                false => Finding::BothAccepted { anomaly, serial_exit },
            }
        } else if may_be_unfinished && !judge.has_additional_work(comparison) {
            return judge.broken_totals();
        } else if is_right {
            Finding::FailedCheck(judge.failed_check()?)
        } else if has_error && self.contract.is_atomic {
            Finding::HalfAppliedInRace
        } else {
            Finding::NotSerializable(anomaly)
        };
        Some(Verdict::explained(finding, comparison))
    }

    /// A race passes only if it has happened, and could have failed.
    fn pass_if_visible(&self, judge: &Judge<'_>, comparison: &Comparison) -> Verdict {
        let Judge { controls, expected, run, .. } = *judge;
        if self.contract.is_atomic {
            return if has_overlap(self.contract, run) {
                Verdict::matching(comparison)
            } else {
                SkipReason::NoOverlap.into()
            };
        }
        let held = run.trace.fault_step().map(|step| step.session);
        let is_visible = match run.trace.commits_after_fault().find(|it| Some(it.step.session) == held) {
            Some(commit) if controls.is_concurrent() => {
                commit.changed.iter().any(|it| expected.shows_changes_of(it))
            }
            // A refusal shows that the second operation has seen the first.
            _ => expected.shows_changes() || !run.has_succeeded(),
        };
        if run.checks.is_empty() {
            if !controls.is_serial() {
                return Doubt::NoSerialOrder.into();
            } else if let Some(name) = expected.unrepeatable_tables().next() {
                return Doubt::OrderDependentRows(name.table.clone()).into();
            } else if !is_visible {
                return Doubt::InvisibleRace.into();
            }
        }
        judge.pass_if_verified(comparison, Anomaly::Overwrite, |_| true)
    }
}
