//! The wording of verdicts. No code reads these texts.

use std::collections::BTreeSet;

use node_error_codes::{ER_DUP_ENTRY, ER_LOCK_DEADLOCK};

use super::interleaving::rows_written_by_both;
use super::titles::list;
use crate::TestOptions;
use crate::judge::coverage::Gap;
use crate::judge::finding::{Damage, Finding, RaceAnomaly};
use crate::judge::verdict::{Conclusion, Doubt, Verdict};
use crate::observation::expected::Difference;
use crate::observation::run::{Exit, Run};
use crate::observation::trace::describe;
use crate::plan::SkipReason;
use crate::plan::faults::Fault;
use crate::plan::label::Label;

const DIFFERENCES_SHOWN_MAX: usize = 3;
const RIGHT_ANSWER: &str =
    "Choose the answer by the number of rows that the write has changed, not by an earlier read.";

/// A verdict with everything that its wording mentions.
pub(super) struct Messages<'a> {
    pub(super) options: &'a TestOptions,
    pub(super) label: &'a Label,
    pub(super) verdict: &'a Verdict,
    pub(super) run: Option<&'a Run>,
}

pub(super) fn describe_gap(gap: Gap) -> &'static str {
    match gap {
        Gap::Obstacle(reason) => reason,
        Gap::NoResponse => "it got no response before the next request",
        Gap::StreamedResponse => "its response is a stream or has over 8 MiB",
        Gap::TooManyKinds => "the tests have too many kinds of request",
        Gap::OnlyBookkeeping => {
            "its writes are taken for bookkeeping. Pass --compare or --ignore with their tables"
        }
        Gap::AlteredTable => "the tests later drop or alter a table that it changes",
        Gap::IndirectWrite => "it writes through DDL, XA or a stored function, where no fault can be placed",
        Gap::LateWrite => {
            "it may write long after its response. Pass --settle with a command that waits for that"
        }
        Gap::NotRepeatable => "it gives another result when it is sent again, even after the earlier tests",
        Gap::OutOfTime => "--time-limit was reached",
        Gap::OnlyBasic => "--time-limit was reached after its commit faults and its race with itself",
        Gap::OtherShard => "it belongs to another --shard",
        Gap::TooManyTransactions => "it has more kinds of transaction than --max-transactions",
        Gap::NoOverlap => "the server did not handle two requests at once",
        Gap::AmbiguousRedirect => "it redirects in the same way after a failure",
        Gap::NoVerdict => "its faults or its races have no verdict",
        Gap::NotSelected => "--scenarios or --only leaves it no scenario",
        Gap::Unfinished => "the test ended early",
    }
}

fn name_anomaly(anomaly: RaceAnomaly) -> &'static str {
    match anomaly {
        RaceAnomaly::CheckThenInsert => "Check, then insert",
        RaceAnomaly::WriteSkew => "Write skew",
        RaceAnomaly::LostUpdate => "Lost update",
    }
}

fn join(differences: &[Difference]) -> String {
    Vec::from_iter(differences.iter().map(Difference::to_string)).join(", and ")
}

/// Returns the names for a sentence, and for `--ignore`.
fn name_columns(names: &BTreeSet<String>) -> (String, String) {
    let names = Vec::from_iter(names.iter().map(String::as_str));
    (names.join(" and "), names.join(","))
}

impl Messages<'_> {
    fn run(&self) -> &Run {
        self.run.expect("a verdict about a run has that run")
    }

    fn is_about_request(&self) -> bool {
        self.label.requests.is_some()
    }

    fn describe_exit(&self) -> String {
        format!("the {} {}", if self.is_about_request() { "request" } else { "command" }, self.run().exit())
    }

    /// A run that has succeeded can only have failed to commit.
    fn describe_state(&self) -> String {
        match self.run().has_succeeded() {
            true => format!(
                "the application committed nothing for {} s",
                self.options.recovery_timeout().as_secs()
            ),
            false => self.describe_exit(),
        }
    }

    fn retry_exit(&self) -> &Exit {
        self.run().retry.as_deref().unwrap_or(self.run()).exit()
    }

    fn describe_answers(&self) -> String {
        let exits = &self.run().exits;
        format!("A {}, and B {}", exits[0], exits[1])
    }

    fn differences(&self) -> String {
        let all = &self.verdict.comparison.differences;
        join(&all[..all.len().min(DIFFERENCES_SHOWN_MAX)])
    }

    fn describe_check(&self, check: usize) -> String {
        let state = match &self.run().checks[check] {
            Ok(_) => "is false".to_owned(),
            Err(error) => format!("fails with {error}"),
        };
        format!("The check {state}: {}", self.options.checks[check])
    }

    pub(super) fn message(&self) -> String {
        match &self.verdict.conclusion {
            Conclusion::Passed => String::new(),
            Conclusion::Conflict { has_failed } => {
                let rows = rows_written_by_both(self.run());
                let rows = if rows.is_empty() { String::new() } else { format!(" at {}", list(rows)) };
                let result = if *has_failed { "one fails" } else { "the server handles it" };
                format!("On two writers they conflict{rows}, and {result}.")
            }
            Conclusion::Finding(finding) => {
                let suffix = match finding {
                    _ if self.verdict.is_repaired => " After a retry, the data is right.",
                    Finding::UnhandledError { is_judged: false }
                    | Finding::RaceError { is_judged: false, .. } => {
                        " Cannot judge whether it stopped halfway through an operation: pass --check or --retry."
                    }
                    _ => "",
                };
                format!("{}{}{suffix}", self.headline(finding), self.explain(finding))
            }
            Conclusion::Doubt(doubt) => self.describe_doubt(doubt),
            Conclusion::Skipped(reason) => self.describe_skip(*reason),
        }
    }

    /// Returns the start of a finding's message, which also names it in a summary.
    pub(super) fn headline(&self, finding: &Finding) -> String {
        let text = match finding {
            Finding::WrongData(damage) | Finding::WrongCommitCount { damage, .. } => match damage {
                Damage::AppliedTwice => "Applied twice",
                Damage::Lost if self.is_about_request() => "Succeeded but lost",
                Damage::Lost => "Silently lost",
                Damage::Stale => "Stale read",
                Damage::Other => "Wrong data",
            },
            Finding::AppliedTwiceBeforeError => "Applied twice",
            Finding::BrokenTotals(_) | Finding::HalfApplied => "Half applied",
            Finding::FailedCheck(check) if self.run().checks[*check].is_ok() => "The check is false",
            Finding::FailedCheck(_) => "The check fails",
            Finding::FailedAssertion => "An assertion failed",
            Finding::PartialTransaction(_) => "Replayed outside its transaction",
            Finding::OldWriter { .. } => "Writes keep going to the old writer",
            Finding::MissingTimeout => "No timeout",
            Finding::FailedOnStaleRead | Finding::TestsFailOnStaleRead { .. } => "Stale read",
            Finding::NoOtherWriter => "No move to another writer",
            Finding::NoRecovery
            | Finding::NoResponse
            | Finding::RetriesFailed { .. }
            | Finding::StaysBroken
            | Finding::StuckInRace => "No recovery",
            Finding::UnhandledError { .. } => match self.label.fault {
                Fault::Deadlock | Fault::Conflict => "Error 1213 is not handled",
                _ => "The error is not handled",
            },
            Finding::FailedWithoutFault => "The fault reached no statement",
            Finding::Crash => "Crash",
            Finding::LostOnRetry => "Succeeded but lost on a retry",
            Finding::AppliedTwiceOnRetry { .. } => "Applied twice on a retry",
            Finding::FailedButApplied { .. } => "Failed but applied",
            Finding::DeadlockNotRetried { .. } => "Deadlock not retried",
            Finding::DeadConnection => "Dead connection",
            Finding::BothAccepted { .. } if self.is_about_request() => "Both accepted",
            Finding::RepetitionAccepted { .. } => "A double click is accepted twice",
            Finding::NotSerializable(anomaly)
            | Finding::BothAccepted { anomaly, .. }
            | Finding::RaceBreaksCheck(anomaly, _) => name_anomaly(*anomaly),
            Finding::UnforcedRace(_) => "The threads overlapped without any fault",
            Finding::HalfAppliedInRace => "Half applied in a race",
            Finding::RaceError { .. } if !self.is_about_request() => "The race is not handled",
            Finding::RaceError { code: Some(code), .. } => {
                return format!("A race fails a request after error {code}");
            }
            Finding::RaceError { code: None, .. } => "A race fails a request",
        };
        text.to_owned()
    }

    /// Returns the rest of a finding's message.
    fn explain(&self, finding: &Finding) -> String {
        let (run, differences) = (self.run(), self.differences());
        let (exit, retry) = (run.exit(), self.retry_exit());
        match finding {
            Finding::WrongData(_) if self.is_about_request() => format!(": it {exit}, but {differences}."),
            Finding::WrongData(_) => format!(": {differences}."),
            Finding::WrongCommitCount { actual, expected, .. } => {
                format!(": the transaction committed {actual} times instead of {expected}.")
            }
            Finding::AppliedTwiceBeforeError => format!(" before the command {exit}: {differences}."),
            Finding::BrokenTotals(totals) => {
                format!(": the command {exit}, and {}. Complete runs keep that total.", join(totals))
            }
            Finding::FailedCheck(check) => {
                let error = run.checks[*check].as_ref().err().map(|error| format!(" with {error}"));
                format!("{}: {}", error.unwrap_or_default(), self.options.checks[*check])
            }
            Finding::FailedAssertion => format!(": the command retried the transaction, but then {exit}."),
            Finding::PartialTransaction(writes) => {
                format!(": {} was committed after the earlier writes had been rolled back.", describe(writes))
            }
            Finding::OldWriter { errors } => format!(
                ": one connection got {errors} read-only errors. Close a connection after error 1290, 1792 or 1836."
            ),
            Finding::MissingTimeout => format!(
                ": after {} s, the program had neither closed the connection nor cancelled the statement.",
                self.options.recovery_timeout().as_secs()
            ),
            Finding::FailedOnStaleRead | Finding::NoRecovery | Finding::UnhandledError { .. } => {
                format!(": {}.", self.describe_state())
            }
            Finding::NoOtherWriter => format!(
                ": {}. Connect to a list of all writers, or to a custom endpoint (spec.endpoints).",
                self.describe_state()
            ),
            Finding::FailedWithoutFault => format!(", and {}.", self.describe_exit()),
            Finding::Crash | Finding::NoResponse => self.explain_unavailable(),
            Finding::LostOnRetry => format!(": it {exit}, then {retry}, but {differences}."),
            Finding::RetriesFailed { retries } => format!(": it {exit}, and {retries} retries failed too."),
            Finding::AppliedTwiceOnRetry { .. } => {
                format!(": it {exit} after its commit, then {retry}, but {differences}.")
            }
            Finding::HalfApplied => {
                let changed = list(run.changes.changed_tables().into_iter().map(|name| name.table));
                format!(": it {exit} and changed {changed}, but {differences}.")
            }
            Finding::FailedButApplied { is_repeated_by_retry } => {
                let repeats = if *is_repeated_by_retry { " A retry applies it twice." } else { "" };
                format!(": it {exit}, although all of its work is committed.{repeats}")
            }
            Finding::DeadlockNotRetried { example } => {
                format!(": it {exit}, although the server retries one in {example}.")
            }
            Finding::DeadConnection => format!(": it {exit}, although the database was available."),
            Finding::StaysBroken => {
                format!(": after the fault, the server still {retry} to requests without one.")
            }
            Finding::TestsFailOnStaleRead { last_request } => {
                format!(": the tests {exit} after {last_request}.")
            }
            Finding::BothAccepted { serial_exit, .. } if self.is_about_request() => {
                let content = if *serial_exit == run.exits[1] { " with other content" } else { "" };
                let answers = self.describe_answers();
                format!(": {answers}, as if each came first. In a serial order, B {serial_exit}{content}.")
            }
            Finding::RepetitionAccepted { serial_exit } => {
                let content = if *serial_exit == run.exits[1] { " with other content" } else { "" };
                format!(
                    ": {}. In a serial order, B {serial_exit}{content}. The data is right.",
                    self.describe_answers()
                )
            }
            Finding::BothAccepted { .. } if differences.is_empty() => {
                ": both commands succeeded, but in a serial order the second one fails.".to_owned()
            }
            Finding::NotSerializable(_) if self.is_about_request() => {
                format!(", which no serial order gives: {}, but {differences}.", self.describe_answers())
            }
            Finding::NotSerializable(_) | Finding::BothAccepted { .. } => {
                format!(", which no serial order gives: {differences}.")
            }
            Finding::RaceBreaksCheck(_, check) => format!(". {}", self.describe_check(*check)),
            Finding::UnforcedRace(check) => {
                format!(", and the check is false: {}", self.options.checks[*check])
            }
            Finding::HalfAppliedInRace => format!(": {}, but {differences}.", self.describe_answers()),
            Finding::RaceError { .. } if self.is_about_request() => {
                format!(": {}. The data is right.", self.describe_answers())
            }
            Finding::RaceError { .. } | Finding::StuckInRace => {
                format!(": the command {exit}, which it does in no serial order.")
            }
        }
    }

    fn explain_unavailable(&self) -> String {
        let exits = self.run().exits.iter().chain([self.retry_exit()]);
        let mut texts = exits.filter_map(|exit| match exit {
            Exit::Crash(exit) => Some(format!(": the server {exit}.")),
            Exit::Timeout(time) => Some(format!(": the request got no response for {} s.", time.as_secs())),
            _ => None,
        });
        texts.next().unwrap_or_default()
    }

    pub(super) fn fix(&self) -> Option<String> {
        let text = match self.verdict.finding()? {
            // Without a duplicate row, a key or a repeated value has already kept the data right.
            Finding::RepetitionAccepted { .. } => RIGHT_ANSWER,
            Finding::BothAccepted { anomaly: RaceAnomaly::CheckThenInsert, .. }
                if !self.verdict.comparison.differs() =>
            {
                RIGHT_ANSWER
            }
            Finding::AppliedTwiceOnRetry { has_idempotency_key: false } => {
                "If clients retry, accept an idempotency key, and store it in the same transaction."
            }
            Finding::AppliedTwiceOnRetry { has_idempotency_key: true } => {
                "Store the request's idempotency key in the same transaction as its work."
            }
            Finding::MissingTimeout => "Give the database connections a read timeout.",
            Finding::NotSerializable(anomaly)
            | Finding::BothAccepted { anomaly, .. }
            | Finding::RaceBreaksCheck(anomaly, _) => match anomaly {
                RaceAnomaly::CheckThenInsert => {
                    "Add a unique key and handle error 1062, or check with SELECT … FOR UPDATE in the same transaction and retry error 1213."
                }
                RaceAnomaly::WriteSkew => {
                    "Lock what the decision depends on with SELECT … FOR UPDATE, in the same transaction as the write."
                }
                RaceAnomaly::LostUpdate => {
                    "Read with SELECT … FOR UPDATE in the same transaction, or compute the new value in the UPDATE."
                }
            },
            Finding::RaceError { code, .. } if self.is_about_request() => match *code {
                Some(ER_LOCK_DEADLOCK) => {
                    "Retry the whole transaction after error 1213, or take the locks in one order."
                }
                Some(ER_DUP_ENTRY) => {
                    "After error 1062, use the row that the other request has inserted, or refuse."
                }
                _ => "Give the request that loses the race the answer that it would get afterwards.",
            },
            Finding::RaceError { .. } | Finding::StuckInRace => {
                "Retry the whole transaction after error 1213, and handle error 1062."
            }
            Finding::DeadConnection => "Make the pool check a connection before it hands it out.",
            _ => return None,
        };
        Some(match self.verdict.needs_several_writers {
            Some(true) => {
                format!(
                    "{text} Or set borealis_row_locks = CLUSTER, so that the writers wait for each other's locks."
                )
            }
            _ => text.to_owned(),
        })
    }

    fn describe_doubt(&self, doubt: &Doubt) -> String {
        let text = match doubt {
            Doubt::NoEvidence => {
                "Losing this transaction changes neither the compared data nor the exit code. Add a --check or an assertion that depends on it."
            }
            Doubt::MayRecordErrors => {
                let (names, option) = name_columns(&self.verdict.comparison.undecided);
                &format!(
                    "Only {names} differs, which may record an error or an attempt. If that is right, pass --ignore {option}"
                )
            }
            Doubt::UnverifiedUpdates(columns) => {
                let (names, option) = name_columns(columns);
                &format!(
                    "A lost or repeated update of {names} would not show, because the values vary without faults too. Pass --check, or --ignore {option}"
                )
            }
            Doubt::StaleCheck => {
                "A check was already false before this run. Repair the data, or pass --reset."
            }
            Doubt::DependsOnTime => &format!(
                "{}. A mere delay changes this too. If it is a duration, pass --ignore.",
                self.differences()
            ),
            Doubt::VaryingChanges => "The request's changes vary without faults too. Pass --check.",
            Doubt::QueuedRepair(table) => &format!(
                "It has added a row to {table}, which may repair the failure. Pass --settle to run such jobs."
            ),
            Doubt::AmbiguousRedirect => {
                "It did none of its work, and redirected as after a success. The next page may show an error from the session. Redirect elsewhere after a failure, or answer with an error."
            }
            Doubt::VaryingResponses => "The runs without a fault give different responses.",
            Doubt::VaryingTests => "The tests do not give the same result twice.",
            Doubt::NoSerialOrder => {
                "The threads wait for each other within a transaction, so no serial order is known. Pass --check."
            }
            Doubt::OrderDependentRows(table) => {
                &format!("The number of rows in {table} depends on the order of the threads. Pass --check.")
            }
            Doubt::InvisibleRace => "The race leaves no data that can be compared. Pass --check.",
            Doubt::NotForwarded => "A transaction could not be moved to another writer.",
        };
        text.to_owned()
    }

    fn describe_skip(&self, reason: SkipReason) -> String {
        let text = match reason {
            SkipReason::TooManyTransactions => "Raise --max-transactions to test it.",
            SkipReason::OtherMode => "This fault does not occur in this mode.",
            SkipReason::OneInstance => "The cluster has only one instance.",
            SkipReason::NoReplicaRead => "The command reads nothing from a replica.",
            SkipReason::NoOwnWriteOnReplica => "The command reads none of its changes from a replica.",
            SkipReason::CannotTakeDown => "With --url, the test cannot remove a replica.",
            SkipReason::CannotSwitchOver if self.is_about_request() => "A server's test has no switchover.",
            SkipReason::CannotSwitchOver => {
                "A switchover is not supported on a running cluster. Use `playground test` without --url."
            }
            SkipReason::OutOfTime => "Skipped, because --time-limit was reached.",
            SkipReason::FaultMissed => {
                &format!("The fault reached no statement, and {}.", self.describe_exit())
            }
            SkipReason::NotRepeatable => &format!("Untested, because {}.", describe_gap(Gap::NotRepeatable)),
            SkipReason::NoThreads => {
                "The command has no transactions that run at the same time. Name another command with --race."
            }
            SkipReason::UnschedulableThreads => {
                "The command fails or times out if its sessions run one at a time. Name two commands with --race."
            }
            SkipReason::NoOtherThread => "No other session ran while this one was held.",
            SkipReason::NoRace => "The requests have no statements between which a race could happen.",
            SkipReason::HoldMissed if self.is_about_request() => "The request did not reach its pause.",
            SkipReason::HoldMissed => {
                "The command did not reach this statement, or gave it up before the other one had run."
            }
            SkipReason::NoOverlap => {
                "The server did not start the second request while the first was held. Give it a second worker."
            }
            SkipReason::FailingTests => "Only the tests could judge it, and they fail without a fault too.",
            SkipReason::ExpiredRequest => "The recorded request has expired.",
        };
        text.to_owned()
    }
}
