//! Judges a race: its responses and its rows must be those of a serial order, or of one request if the other has failed.

use std::collections::BTreeSet;

use hyper::StatusCode;
use node_error_codes::{
    ER_CON_COUNT_ERROR, ER_CONNECT_TO_FOREIGN_DATA_SOURCE, ER_DUP_ENTRY, ER_LOCK_DEADLOCK,
};
use node_fault_rules::trace::TraceEvent;

use super::Pair;
use crate::TestError;
use crate::baseline::Baseline;
use crate::deciding_steps::rows_written_by_both;
use crate::expected::Comparison;
use crate::http::Meaning;
use crate::races::diagnose;
use crate::runner::{Exit, Run};
use crate::server::verdict::unavailable;
use crate::summary::list;
use crate::verdict::{Judge, Outcome, Problem, Verdict};

const FORWARDING_ERRORS: [u16; 2] = [ER_CONNECT_TO_FOREIGN_DATA_SOURCE, ER_CON_COUNT_ERROR];

fn errors(run: &Run) -> BTreeSet<u16> {
    let error =
        |event: &TraceEvent| if let TraceEvent::Finished { error, .. } = event { *error } else { None };
    run.trace.steps.iter().filter_map(|step| error(&step.event)).collect()
}

/// What a request's response in a race says.
struct Answer<'a> {
    exit: &'a Exit,
    /// Whether it is the response that the request gets if it goes first, and if it goes second.
    resembles: [bool; 2],
    /// Whether it is a failure that the request gets in neither position.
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
    fn is_server_error(&self, run: &Run) -> bool {
        let has_database_error =
            || errors(run).iter().any(|code| [ER_DUP_ENTRY, ER_LOCK_DEADLOCK].contains(code));
        let is_conflict =
            self.exit.response().is_some_and(|response| response.status == StatusCode::CONFLICT);
        self.is_new_failure && (self.exit.is_transient() || !is_conflict && has_database_error())
    }
}

fn describe_answers(run: &Run) -> String {
    format!("A {}, and B {}", run.exits[0].describe(), run.exits[1].describe())
}

impl<'a> Pair<'a> {
    pub(super) fn judge(
        &mut self,
        held: usize,
        has_one_writer: bool,
        run: &Run,
    ) -> Result<Verdict, TestError> {
        if run.trace.fault.is_none() || run.exits.len() < 2 {
            return Ok(Verdict::new(Outcome::NotExercised, "The request did not reach its pause."));
        }
        if FORWARDING_ERRORS.iter().any(|code| errors(run).contains(code)) {
            return Ok(Verdict::new(
                Outcome::CannotJudge,
                "A transaction could not be moved to another writer.",
            ));
        }
        if let Some(verdict) = unavailable(run) {
            return Ok(verdict);
        }
        let answers = [0, 1].map(|request| {
            let exit = &run.exits[usize::from(request != held)];
            let meanings = [self.serial(request).meaning(0, exit), self.serial(1 - request).meaning(1, exit)];
            Answer {
                exit,
                resembles: meanings.map(|meaning| meaning == Meaning::Same),
                is_new_failure: meanings == [Meaning::Failure; 2],
            }
        });
        for request in (0..2).filter(|request| answers[1 - request].may_have_no_effect()) {
            self.learn(&[request])?;
        }
        let (baseline, fits, comparison) = self.nearest_order(&answers, run);
        let (anomaly, fix) = diagnose(run, &comparison);
        let has_server_error = answers.iter().any(|answer| answer.is_server_error(run));
        let is_untouched =
            answers.iter().all(Answer::may_have_no_effect) && run.changes.changed_tables().is_empty();
        let is_right = comparison.differences.is_empty() || is_untouched;
        let [one, other] = self.requests();
        let may_repeat = std::ptr::eq(one, other) && one.is_idempotent_write() && is_right;
        let are_accepted = answers.iter().all(|answer| answer.resembles[0] && !answer.may_have_no_effect());
        let verdict = if !fits && are_accepted && !may_repeat {
            self.both_accepted(held, run).with_rows(&comparison)
        } else if !is_right && has_server_error {
            let label = format!("Half applied in a race: {}", describe_answers(run));
            return Ok(Verdict::wrong_data(Problem::HalfApplied, &label, &comparison));
        } else if !is_right {
            let label = format!("{anomaly}, which no serial order gives: {}", describe_answers(run));
            Verdict::wrong_data(Problem::Race, &label, &comparison)
        } else if let Some(verdict) =
            (Judge { runner: self.runner, baseline, expected: &baseline.expected, run }).failed_check()
        {
            verdict
        } else {
            let codes = &errors(run) - &errors(baseline.first());
            return Ok(match has_server_error {
                _ if !has_one_writer && codes.contains(&ER_LOCK_DEADLOCK) => conflict(run, has_server_error),
                true => unhandled_error(run, codes.first().copied()),
                false => without_overlap(run).unwrap_or_else(|| Verdict::matching(&comparison)),
            });
        };
        Ok(Verdict { fix: Some(fix.to_owned()), ..verdict })
    }

    /// Returns the order whose rows are most like the race's, and whether the responses fit it.
    fn nearest_order(&self, answers: &[Answer<'_>; 2], run: &Run) -> (&Baseline<'a>, bool, Comparison) {
        let orders = [&[0, 1][..], &[1, 0], &[0], &[1]].into_iter();
        let possible = orders.filter(|order| order.len() == 2 || answers[1 - order[0]].may_have_no_effect());
        let outcomes = possible.filter_map(|order| {
            let fits = order.iter().enumerate().all(|(position, request)| answers[*request].fits(position));
            self.known(order).map(|baseline| (baseline, fits, baseline.expected.compare(&run.changes, None)))
        });
        let distance = |(_, fits, Comparison { differences, rows, .. }): &(_, bool, Comparison)| {
            (!differences.is_empty(), !fits, differences.len(), rows.len())
        };
        outcomes.min_by_key(distance).expect("there is a serial order")
    }

    fn both_accepted(&self, held: usize, run: &Run) -> Verdict {
        let second = &self.serial(held).first().exits[1];
        let content = if *second == run.exits[1] { " with other content" } else { "" };
        let text = format!(
            "Both accepted: {}, as if each came first. In a serial order, B {}{content}.",
            describe_answers(run),
            second.describe()
        );
        let mut verdict = Verdict::failed(Problem::Race, text);
        verdict.race.has_impossible_responses = true;
        verdict
    }
}

/// A conflict between writers is no bug, but it limits how an application can split its writes.
fn conflict(run: &Run, has_failed: bool) -> Verdict {
    let rows = rows_written_by_both(run);
    let rows = if rows.is_empty() {
        String::new()
    } else {
        format!(" at {}", list(rows.iter().map(String::as_str)))
    };
    let result = if has_failed { "one fails" } else { "the server handles it" };
    let mut verdict =
        Verdict::new(Outcome::Passed, format!("On two writers they conflict{rows}, and {result}."));
    verdict.race.has_conflict = true;
    verdict
}

fn unhandled_error(run: &Run, code: Option<u16>) -> Verdict {
    let cause = code.map(|code| format!(" after error {code}")).unwrap_or_default();
    let fix = match code {
        Some(ER_LOCK_DEADLOCK) => {
            "Retry the whole transaction after error 1213, or take the locks in one order."
        }
        Some(ER_DUP_ENTRY) => "After error 1062, use the row that the other request has inserted, or refuse.",
        _ => "Give the request that loses the race the answer that it would get afterwards.",
    };
    let text = format!("A race fails a request{cause}: {}. The data is right.", describe_answers(run));
    Verdict { fix: Some(fix.to_owned()), ..Verdict::error(text, true) }
}

fn without_overlap(run: &Run) -> Option<Verdict> {
    let of_rival = run.trace.steps.get(run.steps_of_first_program..run.trace.fault?)?;
    let text =
        "The server did not start the second request while the first was held. Give it a second worker.";
    of_rival.iter().all(|step| step.place.is_none()).then(|| Verdict::new(Outcome::NotExercised, text))
}
