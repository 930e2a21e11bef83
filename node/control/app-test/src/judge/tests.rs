//! Each problem has a run that gets it and a similar run that does not. [`script`] explains the notation.

pub(crate) mod script;

use crds::cluster::ClusterMode;

use self::script::{run_script, statement};
use super::coverage::{Coverage, Gap, Tally};
use super::races::{RaceJudge, SerialOrder};
use super::verdict::Conclusion;
use super::*;
use crate::observation::controls::Concurrency;
use crate::observation::expected::CONCURRENT_CONTROLS;
use crate::observation::trace::Polls;
use crate::plan::SkipReason;
use crate::plan::faults::Fault;
use crate::plan::label::{Label, Requests, Site};
use crate::plan::scenarios::{Evidence, Scenario};

/// A workload and the fault with which it is tested.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) fault: Fault,
    /// The script of the runs without faults. If it has a response, the workload is a request.
    pub(crate) control: &'static str,
    pub(crate) has_check: bool,
    pub(crate) has_session: bool,
    pub(crate) has_one_writer: bool,
}

impl Case {
    pub(crate) fn new(fault: Fault, control: &'static str) -> Self {
        Self { fault, control, has_check: false, has_session: false, has_one_writer: true }
    }

    pub(crate) fn learn(&self, script: &str) -> Controls {
        let has_threads = self.fault == Fault::Race && !self.control.contains('/');
        let concurrency = if has_threads { Concurrency::Scheduled } else { Concurrency::Sequential };
        let mut controls = Controls::new(run_script(script, 1, self.has_check), concurrency, &[]);
        (2..=CONCURRENT_CONTROLS as i64)
            .for_each(|seed| controls.add(run_script(script, seed, self.has_check), true));
        controls
    }

    pub(crate) fn label(&self) -> Label {
        let run = run_script(self.control, 1, false);
        let request = Requests::Route {
            name: "POST /pay".to_owned(),
            rival: None,
            tables: run.changes.changed_tables(),
        };
        Label {
            writes: run.trace.commits().next().unwrap().writes.clone(),
            requests: self.control.contains('=').then_some(request),
            ..Label::new(self.fault, ClusterMode::SingleMaster, "", Site::Implied)
        }
    }

    pub(crate) fn judge(&self, script: &str) -> (Verdict, Run) {
        let (controls, run) = (self.learn(self.control), run_script(script, 99, self.has_check));
        let (is_atomic, polls) = (self.control.contains('='), Polls::from([statement("deposit")]));
        let contract = Contract {
            is_repeatable: true,
            resets_data: true,
            is_atomic,
            outlives_run: is_atomic,
            has_session: self.has_session,
            polls: Some(&polls),
            ..Contract::default()
        };
        if self.fault == Fault::Race {
            let alone = self.learn(self.control.split('/').next().unwrap());
            let orders =
                [&controls, &alone].map(|controls| SerialOrder { controls, expected: &controls.expected });
            let judge =
                RaceJudge { contract, orders: orders.into(), run: &run, has_one_writer: self.has_one_writer };
            return (judge.verdict(), run);
        }
        // As in a test suite, a program that leaves no data is judged by its assertions.
        let leaves_nothing = controls.expected.is_untouched_by(&controls.first().changes);
        let evidence = if leaves_nothing { Evidence::Assertions } else { Evidence::Data };
        let scenario =
            Scenario { label: self.label(), step: 0, injection: None, evidence, skip_reason: None };
        (
            Judge { contract, controls: &controls, expected: &controls.expected, run: &run }.fault(&scenario),
            run,
        )
    }

    /// `expected` is the outcome and any problem, as the JSON report spells them.
    #[track_caller]
    fn assert(&self, script: &str, expected: &str) {
        let (verdict, _) = self.judge(script);
        let values = serde_json::json!([verdict.outcome(), verdict.problem()]);
        let names = Vec::from_iter((0..2).filter_map(|index| values[index].as_str()));
        assert_eq!(names.join(" "), expected, "{script}: {:?}", verdict.conclusion);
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
    let case = Case { has_check: true, ..Case::new(Fault::LostWrite, "debit commit credit commit") };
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

#[test]
fn usual_redirect_without_the_work_is_lost_unless_a_session_could_hold_the_error() {
    let case = Case::new(Fault::LostCommit, "order commit =303");
    case.assert("order commit! =303", "failed silently-lost");
    let case = Case { has_session: true, ..case };
    case.assert("order commit! =303", "cannot-judge");
    case.assert("order commit! =500 retry =303", "cannot-judge");
    case.assert("order commit ! order commit =303", "failed applied-twice");
}

#[test]
fn closed_idle_connection_must_not_fail_a_request() {
    let case = Case::new(Fault::IdleDisconnect, "order commit =201");
    case.assert("order commit =201", "passed");
    case.assert("=500 retry order commit =201", "error dead-connection");
    case.assert("=500 retry =500", "failed no-recovery");
}

#[test]
fn later_request_must_not_fail_on_a_connection_to_the_old_writer() {
    let case = Case::new(Fault::Failover, "order commit =201");
    case.assert("order commit! @0b 1836 @1c order commit =201 later @0b 1836 =500", "failed old-writer");
    case.assert("order commit! @0b 1836 @1c order commit =201 later @0d 1836 =500", "passed");
}

#[test]
fn two_commands_must_end_as_in_a_serial_order() {
    let case = Case::new(Fault::Race, "read order commit / read fail");
    case.assert("read / read order commit / order ! commit", "failed race");
    case.assert("read / read order commit / read ! fail", "passed");
    case.assert("read / read fail / read ! fail", "error unhandled-error");
    case.assert("read / read order commit / read ! timeout", "failed no-recovery");
    let case = Case::new(Fault::Race, "read write commit / read write commit");
    case.assert("read / read write commit / write ! commit", "failed race");
    case.assert("read / read write commit / read ! write commit", "passed");
    case.assert("read / read write commit / write! 1213 fail", "error unhandled-error");
    case.assert("read write commit", "not-exercised");
}

#[test]
fn request_that_loses_a_race_may_be_refused_but_must_leave_nothing() {
    let case = Case::new(Fault::Race, "debit order commit =201 / debit order commit =201");
    case.assert("read / debit order commit =201 / debit ! order commit =201", "passed");
    case.assert("read / debit order commit =201 / order! 1062 =409", "passed");
    case.assert("read / debit order commit =201 / order! 1062 =400", "error unhandled-error");
    case.assert("read / debit order commit =201 / order! =500", "error unhandled-error");
    case.assert("debit commit / debit order commit =201 / order! =500", "failed half-applied");
}

#[test]
fn race_does_not_pass_if_the_second_request_starts_only_after_the_first() {
    let case = Case::new(Fault::Race, "read write commit =200 / read write commit =200");
    // The `deposit` is a background worker's poll.
    for rival in ["", "deposit! 1205"] {
        let script = format!("read / {rival} / write ! commit =200 / read write commit =200");
        assert_eq!(case.judge(&script).0.skip_reason(), Some(SkipReason::NoOverlap), "{script}");
    }
}

#[test]
fn request_is_tested_only_if_nothing_is_skipped_and_both_its_faults_and_its_races_have_a_verdict() {
    let (pass, doubt) = (Conclusion::Passed, Conclusion::Doubt(Doubt::VaryingChanges));
    let skip = Conclusion::Skipped;
    for (faults, races, gap) in [
        (vec![doubt.clone(), pass.clone()], vec![skip(SkipReason::NoRace)], None),
        (vec![skip(SkipReason::OneInstance)], vec![pass.clone()], None),
        (vec![doubt.clone()], vec![pass.clone()], Some(Gap::NoVerdict)),
        (vec![pass.clone()], vec![doubt], Some(Gap::NoVerdict)),
        (vec![pass.clone()], vec![pass.clone(), skip(SkipReason::NoOverlap)], Some(Gap::NoOverlap)),
        (vec![pass.clone(), skip(SkipReason::OutOfTime)], vec![pass], Some(Gap::OutOfTime)),
        (vec![], vec![], Some(Gap::NotSelected)),
    ] {
        let mut tally = Tally::default();
        faults.into_iter().for_each(|it| tally.add(Fault::Deadlock, &it.into()));
        races.into_iter().for_each(|it| tally.add(Fault::Race, &it.into()));
        assert_eq!(
            tally.coverage(),
            gap.map_or(Coverage::Tested, |gap| Coverage::Untested { gap, may_write: true })
        );
    }
}

#[test]
fn request_is_untested_if_its_lost_commit_cannot_be_judged() {
    let mut tally = Tally::default();
    tally.add(Fault::Deadlock, &Conclusion::Passed.into());
    tally.add(Fault::LostCommit, &Doubt::MayRecordErrors.into());
    assert_eq!(tally.coverage(), Coverage::Untested { gap: Gap::NoVerdict, may_write: true });
}
