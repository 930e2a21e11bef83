//! Each problem has a run that gets it and a similar run that does not. [`script`] explains the notation.

mod script;

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use clap::Parser;
use crds::cluster::ClusterMode;

use self::script::{TOTAL_CHECK, run_script};
use super::*;
use crate::races::judge_threads;
use crate::runner::RunPlan;
use crate::scenarios::Label;
use crate::scheduler::Order;
use crate::{Cluster, Interruption, Platform, TestError, TestOptions};

#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    options: TestOptions,
}

/// Describes temporary clusters. A verdict depends only on finished runs, so it must not open one.
struct ScriptedPlatform(ClusterMode);

impl Platform for ScriptedPlatform {
    fn mode(&self) -> ClusterMode {
        self.0
    }

    fn is_temporary(&self) -> bool {
        true
    }

    fn can_take_down(&self) -> bool {
        true
    }

    fn failover_delay(&self) -> Duration {
        Duration::ZERO
    }

    fn open(&self) -> Result<Box<dyn Cluster + '_>, TestError> {
        panic!("a verdict has started a run")
    }
}

/// A program and the fault with which it is tested.
struct Case {
    fault: Fault,
    /// The script of the runs without faults.
    control: &'static str,
    options: &'static [&'static str],
}

impl Case {
    fn new(fault: Fault, control: &'static str) -> Self {
        Self { fault, control, options: &[] }
    }

    fn learn<'a>(&self, runner: &'a Runner<'a>) -> Baseline<'a> {
        let mut controls =
            (1..).map(|seed| run_script(self.control, seed, !runner.options.checks.is_empty()));
        let is_concurrent = self.fault == Fault::Race;
        let plan = RunPlan { order: is_concurrent.then_some(Order::OldestFirst), ..RunPlan::default() };
        let mut baseline =
            Baseline::new(runner, plan, controls.next().unwrap(), is_concurrent, Instant::now());
        while !baseline.is_complete() {
            baseline.record_control(controls.next().unwrap()).unwrap();
        }
        baseline
    }

    fn verdict(&self, script: &str) -> Verdict {
        let Arguments { options } = Arguments::parse_from([&["test"], self.options, &["--", "app"]].concat());
        let mode = match self.fault {
            Fault::Conflict | Fault::WriterLoss => ClusterMode::MultiMaster,
            _ => ClusterMode::SingleMaster,
        };
        let runner = Runner {
            platform: &ScriptedPlatform(mode),
            options: &options,
            interruption: &Interruption::default(),
            timeout: Duration::ZERO,
            traced_user: None,
            reset: None,
            initial: OnceLock::new(),
            databases: OnceLock::new(),
            server: None,
        };
        let (baseline, run) = (self.learn(&runner), run_script(script, 99, !options.checks.is_empty()));
        let expected = &baseline.expected;
        if self.fault == Fault::Race {
            return judge_threads(&runner, &baseline, expected, &run);
        }
        let writes = baseline.first().trace.commits().next().unwrap().writes;
        // As in a test suite, a program that leaves no data is judged by its assertions.
        let evidence = if expected.is_untouched_by(&baseline.first().changes) {
            Evidence::Assertions
        } else {
            Evidence::Data
        };
        let label = Label::new(self.fault, mode, "", writes, "");
        let scenario = Scenario { label, step: 0, injection: None, evidence, skip_reason: None };
        Judge { runner: &runner, baseline: &baseline, expected, run: &run }.scenario(&scenario)
    }

    /// `expected` is the outcome and any problem, as the JSON report spells them.
    #[track_caller]
    fn assert(&self, script: &str, expected: &str) {
        let verdict = serde_json::to_value(self.verdict(script)).unwrap();
        let names = Vec::from_iter(["outcome", "problem"].iter().filter_map(|key| verdict[key].as_str()));
        assert_eq!(names.join(" "), expected, "{script}: {}", verdict["message"]);
    }
}

#[test]
fn retry_of_a_committed_transaction_is_applied_twice() {
    let case = Case::new(Fault::LostReply, "order commit");
    case.assert("order commit ! @0b order commit", "failed applied-twice");
    case.assert("order commit ! @0b order commit fail", "failed applied-twice");
    case.assert("order commit ! @0b read", "passed");
}

#[test]
fn retry_of_an_increment_by_a_random_amount_is_applied_twice() {
    let case = Case::new(Fault::LostReply, "deposit commit");
    case.assert("deposit commit ! @0b deposit commit", "failed applied-twice");
    case.assert("deposit commit ! @0b read", "passed");
}

#[test]
fn ignored_error_of_a_commit_is_silently_lost() {
    let case = Case::new(Fault::LostCommit, "order commit");
    case.assert("order commit!", "failed silently-lost");
    case.assert("order commit! @0b order commit", "passed");
}

#[test]
fn write_that_depends_on_a_failed_read_is_wrong_data() {
    let case = Case::new(Fault::LostRead, "read write commit");
    case.assert("read! @0b write commit", "failed wrong-data");
    case.assert("read! @0b read write commit", "passed");
}

#[test]
fn error_between_the_commits_of_a_transfer_is_half_applied() {
    let case = Case::new(Fault::LostWrite, "debit commit credit commit");
    case.assert("debit commit credit! fail", "failed half-applied");
    case.assert("debit commit credit! @0b credit commit", "passed");
    case.assert("debit! fail", "error unhandled-error");
}

#[test]
fn broken_invariant_is_a_failed_check() {
    let options = &["--check", TOTAL_CHECK];
    let case = Case { options, ..Case::new(Fault::LostWrite, "debit commit credit commit") };
    case.assert("debit commit credit! fail", "failed failed-check");
    case.assert("debit commit credit! @0b credit commit", "passed");
    case.assert("debit! fail", "error unhandled-error");
}

#[test]
fn test_suite_that_fails_after_a_retry_has_a_failed_assertion() {
    let case = Case::new(Fault::LostReply, "order commit truncate");
    case.assert("order commit ! @0b order commit truncate fail", "failed failed-assertion");
    case.assert("order commit ! @0b order commit truncate", "passed");
    case.assert("order commit ! truncate fail", "error unhandled-error");
}

#[test]
fn lost_update_is_a_race() {
    let case = Case::new(Fault::Race, "read write commit @0b read write commit");
    case.assert("read @0b read write commit @0a write ! commit", "failed race");
    let case = Case::new(Fault::Race, "read credit commit @0b read credit commit");
    case.assert("read @0b read credit commit @0a credit ! commit", "passed");
}

#[test]
fn retry_of_only_the_last_statement_is_a_partial_transaction() {
    let case = Case::new(Fault::Deadlock, "debit credit commit");
    case.assert("debit credit! 1213 credit commit", "failed partial-transaction");
    case.assert("debit credit! 1213 debit credit commit", "passed");
}

#[test]
fn connection_that_is_kept_after_a_read_only_error_goes_to_the_old_writer() {
    let case = Case::new(Fault::Failover, "order commit");
    case.assert("order commit! @0b 1836 1836 fail", "failed old-writer");
    case.assert("order commit! @0b 1290 1290 timeout", "failed old-writer");
    case.assert("order commit! @0b 1836 @0c 1836 fail", "error unhandled-error");
    case.assert("order commit! @0b 1836 @1c order commit", "passed");
}

#[test]
fn program_that_recovers_may_use_the_old_writer_until_it_has_found_the_new_one() {
    let case = Case::new(Fault::Failover, "order commit");
    case.assert("order commit! @1c order commit @0b 1836 1836 1836", "failed old-writer");
    case.assert("order commit! @1c order commit @0b 1836 1836", "passed");
    case.assert("order commit! @0b 1836 1836 1836 @1c order commit", "passed");
}

#[test]
fn endless_wait_for_a_commit_is_a_missing_timeout() {
    let case = Case::new(Fault::Hang, "order commit");
    case.assert("order commit! timeout", "failed missing-timeout");
    case.assert("order commit! abandon timeout", "failed no-recovery");
    case.assert("order commit! abandon @0b order commit", "passed");
}

#[test]
fn trust_in_a_lagging_replica_is_a_stale_read() {
    let case = Case::new(Fault::ReplicaLag, "credit commit fresh-read write commit");
    case.assert("credit commit stale-read write commit", "failed stale-read");
    case.assert("credit commit stale-read fail", "failed stale-read");
    case.assert("credit commit stale-read fresh-read write commit", "passed");
}

#[test]
fn program_that_stays_with_a_dead_writer_has_no_other_writer() {
    let case = Case::new(Fault::WriterLoss, "order commit");
    case.assert("order commit! fail", "failed no-other-writer");
    case.assert("order commit! @1b order commit", "passed");
}

#[test]
fn command_that_never_exits_has_no_recovery() {
    let case = Case::new(Fault::LostWrite, "order commit");
    case.assert("order! timeout", "failed no-recovery");
    case.assert("order! @0b order commit", "passed");
}

#[test]
fn conflict_without_a_retry_is_an_unhandled_error() {
    let case = Case::new(Fault::Conflict, "order commit");
    case.assert("order commit! 1213 fail", "error unhandled-error");
    case.assert("order commit! 1213 order commit", "passed");
}

#[test]
fn run_that_the_fault_does_not_reach_is_not_exercised() {
    Case::new(Fault::LostCommit, "order commit").assert("order commit", "not-exercised");
}

#[test]
fn failed_request_must_leave_nothing_and_work_on_a_retry() {
    let case = Case::new(Fault::LostCommit, "debit order commit =201");
    case.assert("debit order commit! =500 retry debit order commit =201", "passed");
    case.assert("debit order commit! =500 retry =403", "passed");
    case.assert("debit order commit! =500 retry =500", "failed no-recovery");
    case.assert("debit order commit! =500 retry =201", "failed silently-lost");
    case.assert("debit order commit! timeout", "failed no-recovery");
}

#[test]
fn successful_request_must_have_done_its_work_once() {
    let case = Case::new(Fault::LostCommit, "debit order commit =201");
    case.assert("debit order commit! debit order commit =201", "passed");
    case.assert("debit order commit! =201", "failed silently-lost");
    case.assert("debit order commit ! debit order commit =201", "failed applied-twice");
}

#[test]
fn error_after_a_commit_is_failed_but_applied() {
    let case = Case::new(Fault::LostRead, "order commit read =201");
    case.assert("order commit read! =500 retry order commit read =201", "failed failed-but-applied");
    case.assert("order commit read! =500 retry read =201", "error failed-but-applied");
    case.assert("order commit read! read =201", "passed");
}

#[test]
fn request_that_fails_between_its_commits_is_half_applied() {
    let case = Case::new(Fault::LostCommit, "debit commit order commit =200");
    case.assert(
        "debit commit order commit! =500 retry debit commit order commit =200",
        "failed half-applied",
    );
    case.assert("debit commit order commit! =500 retry =409", "failed half-applied");
}

#[test]
fn after_a_lost_reply_only_the_retry_is_judged() {
    let case = Case::new(Fault::LostReply, "debit order commit =201");
    case.assert("debit order commit ! =500 retry debit order commit =201", "failed applied-twice-on-retry");
    case.assert("debit order commit ! =500 retry =200", "passed");
    case.assert("debit order commit ! =500 retry =409", "passed");
}
