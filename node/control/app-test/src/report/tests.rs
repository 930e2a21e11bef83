//! Pins the message of each kind of finding, the identities and the exit codes. The runs are the judge's scripts.

use clap::Parser;
use crds::cluster::ClusterMode;

use super::*;
use crate::judge::coverage::{Coverage, Gap};
use crate::judge::finding::Finding;
use crate::judge::operation::{has_retried_deadlock, unretried_deadlock};
use crate::judge::races::unforced_race;
use crate::judge::tests::Case;
use crate::judge::tests::script::{TOTAL_CHECK, run_script, table_name};
use crate::judge::verdict::Conclusion;
use crate::observation::controls::Concurrency;
use crate::plan::faults::Fault::{self, *};
use crate::plan::label::{Requests, Rival, Site};

#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    options: TestOptions,
}

fn options(words: &[&str]) -> TestOptions {
    Arguments::parse_from([&["test", "--check", TOTAL_CHECK], words, &["--", "app"]].concat()).options
}

fn message(case: Case, verdict: Verdict, run: &Run) -> String {
    ScenarioResult::new(&options(&[]), &case.label(), verdict, Some(run), Duration::ZERO).message
}

/// Each line has a fault, the script of the control runs, the script with the fault, and the message.
#[track_caller]
fn assert_messages(table: &'static str, configure: impl Fn(Case) -> Case) {
    for line in table.trim().lines() {
        let [fault, control, script, expected] = Vec::from_iter(line.trim().split(" | "))[..] else {
            panic!("{line} must have four columns");
        };
        let case = configure(Case::new(clap::ValueEnum::from_str(fault, false).unwrap(), control));
        let (verdict, run) = case.judge(script);
        assert_eq!(message(case, verdict, &run), expected, "{script}");
    }
}

#[test]
fn findings_of_a_program_have_these_messages() {
    let table = "
        lost-reply | order commit | order commit ! @0b order commit | Applied twice: orders has 2 rows instead of 1.
        lost-reply | order commit | order commit ! @0b order commit fail | Applied twice before the command exited with 1: orders has 2 rows instead of 1.
        lost-reply | deposit commit | deposit commit ! @0b deposit commit | Applied twice: the transaction committed 2 times instead of 1.
        lost-commit | order commit | order commit! | Silently lost: orders has 0 rows instead of 1.
        lost-read | read write commit | read! @0b write commit | Wrong data: accounts.balance adds up to 110 instead of 160.
        lost-write | debit commit credit commit | debit commit credit! fail | Half applied: the command exited with 1, and accounts.balance adds up to 140 instead of 150. Complete runs keep that total.
        lost-write | order commit debit commit | order commit debit! fail | The error is not handled: the command exited with 1. Cannot judge whether it stopped halfway through an operation: pass --check or --retry.
        conflict | order commit | order commit! 1213 fail | Error 1213 is not handled: the command exited with 1.
        lost-reply | order commit truncate | order commit ! @0b order commit truncate fail | An assertion failed: the command retried the transaction, but then exited with 1.
        deadlock | debit credit commit | debit credit! 1213 credit commit | Replayed outside its transaction: UPDATE accounts was committed after the earlier writes had been rolled back.
        failover | order commit | order commit! @0b 1836 1836 fail | Writes keep going to the old writer: one connection got 2 read-only errors. Close a connection after error 1290, 1792 or 1836.
        hang | order commit | order commit! timeout | No timeout: after 35 s, the program had neither closed the connection nor cancelled the statement.
        replica-lag | credit commit fresh-read write commit | credit commit stale-read write commit | Stale read: accounts.balance adds up to 160 instead of 170.
        replica-lag | credit commit fresh-read | credit commit stale-read fail | Stale read: the command exited with 1.
        writer-loss | order commit | order commit! fail | No move to another writer: the command exited with 1. Connect to a list of all writers, or to a custom endpoint (spec.endpoints).
        lost-write | order commit | order! timeout | No recovery: the command was still running after 9 s.
        lost-write | order commit | fail | The fault reached no statement, and the command exited with 1.
        race | read write commit @0b read write commit | read @0b read write commit @0a write ! commit | Lost update, which no serial order gives: accounts.balance adds up to 160 instead of 170.
        race | read order commit / read fail | read / read order commit / order ! commit | Write skew, which no serial order gives: orders has 2 rows instead of 1.
        race | read write commit / read fail | read / read write commit / write ! commit | Lost update: both commands succeeded, but in a serial order the second one fails.
        race | order commit / order commit | read / order commit / order! 1213 fail | The race is not handled: the command exited with 1, which it does in no serial order.
        race | order commit / order commit | read / order commit / order! timeout | No recovery: the command was still running after 9 s, which it does in no serial order.";
    assert_messages(table, |case| case);
    let table = "
        lost-write | debit commit credit commit | debit commit credit! fail | The check is false: SELECT SUM(balance) = 150 FROM accounts
        race | debit read write commit / debit read write commit | debit read / debit read write commit / write ! commit | Lost update. The check is false: SELECT SUM(balance) = 150 FROM accounts";
    assert_messages(table, |case| Case { has_check: true, ..case });
}

#[test]
fn findings_of_a_request_have_these_messages() {
    let table = "
        lost-commit | order commit =201 | order commit! =201 | Succeeded but lost: it answered 201, but orders has 0 rows instead of 1.
        lost-commit | order commit =201 | order commit! =500 retry =201 | Succeeded but lost on a retry: it answered 500, then answered 201, but orders has 0 rows instead of 1.
        lost-commit | order commit =201 | order commit! =500 retry =500 | No recovery: it answered 500, and 3 retries failed too.
        lost-commit | order commit =201 | order commit! timeout | No recovery: the request got no response for 9 s.
        lost-commit | order commit =201 | order commit! =500 retry crash | Crash: the server exited with 1.
        lost-reply | order commit =201 | order commit ! =500 retry order commit =201 | Applied twice on a retry: it answered 500 after its commit, then answered 201, but orders has 2 rows instead of 1.
        lost-commit | debit commit order commit =200 | debit commit order commit! =500 retry =409 | Half applied: it answered 500 and changed accounts, but orders has 0 rows instead of 1.
        lost-read | order commit read =201 | order commit read! =500 retry order commit =201 | Failed but applied: it answered 500, although all of its work is committed. A retry applies it twice.
        lost-read | order commit read =201 | order commit read! =500 retry =201 | Failed but applied: it answered 500, although all of its work is committed. After a retry, the data is right.
        idle-disconnect | order commit =201 | =500 retry order commit =201 | Dead connection: it answered 500, although the database was available.
        race | read order commit =201 / read =409 | read / read order commit =201 / order ! commit =201 | Both accepted: A answered 201, and B answered 201, as if each came first. In a serial order, B answered 409.
        race | read write commit =200 / read write commit =200 | read / read write commit =200 / write ! commit =200 | Lost update, which no serial order gives: A answered 200, and B answered 200, but accounts.balance adds up to 160 instead of 170.
        race | debit order commit =201 / debit order commit =201 | debit commit / debit order commit =201 / order! =500 | Half applied in a race: A answered 500, and B answered 201, but orders has 1 rows instead of 2.
        race | order commit =201 / order commit =201 | read / order commit =201 / order! 1213 =500 | A race fails a request after error 1213: A answered 500, and B answered 201. The data is right.";
    assert_messages(table, |case| case);
    let table = "
        race | order commit =201 / order commit =201 | read / order commit =201 / order! 1213 =500 | On two writers they conflict, and one fails.";
    assert_messages(table, |case| Case { has_one_writer: false, ..case });
}

#[test]
fn findings_that_need_several_scenarios_have_these_messages() {
    let case = Case::new(Deadlock, "order commit =201");
    let (verdict, failed) = case.judge("order! 1213 =500 retry order commit =201");
    let (_, retried) = case.judge("order! 1213 order commit =201");
    assert_eq!([&failed, &retried].map(|run| has_retried_deadlock(&case.label(), run)), [false, true]);
    let finding = unretried_deadlock(&case.label(), &verdict, &failed, "POST /cart").unwrap();
    let text = "Deadlock not retried: it answered 500, although the server retries one in POST /cart.";
    assert_eq!(message(case, finding.into(), &failed), text);

    let text = "No recovery: after the fault, the server still answered 503 to requests without one.";
    assert_eq!(message(case, Finding::StaysBroken.into(), &run_script("=500 retry =503", 1, false)), text);
    let finding = Finding::TestsFailOnStaleRead { last_request: "GET /cart".to_owned() };
    let text = "Stale read: the tests exited with 1 after GET /cart.";
    assert_eq!(message(case, finding.into(), &run_script("fail", 1, false)), text);

    let case = Case { has_check: true, ..Case::new(Race, "debit commit") };
    let mut controls = case.learn(case.control);
    assert!(unforced_race(&controls, 0).is_none());
    controls.concurrency = Concurrency::Free;
    let (finding, run) = unforced_race(&controls, 0).unwrap();
    let text = format!("The threads overlapped without any fault, and the check is false: {TOTAL_CHECK}");
    assert_eq!(message(case, finding.into(), run), text);
}

fn label(fault: Fault, place: &str, [name, rival, table]: [&str; 3]) -> Label {
    let rival = (!rival.is_empty()).then(|| Rival::Route(rival.to_owned()));
    let requests = Some(Requests::Route { name: name.to_owned(), rival, tables: [table_name(table)].into() });
    Label { requests, ..Label::new(fault, ClusterMode::SingleMaster, place, Site::Implied) }
}

#[test]
fn identity_depends_on_the_routes_the_problem_and_the_tables() {
    let id = |finding: Finding, fault, place, names| {
        Verdict::from(finding).finding_id(&label(fault, place, names))
    };
    let known = id(Finding::HalfApplied, LostCommit, "", ["POST /a", "", "orders"]);
    assert_eq!(known, id(Finding::HalfApplied, Deadlock, "elsewhere", ["POST /a", "", "orders"]));
    assert_ne!(known, id(Finding::HalfApplied, LostCommit, "", ["POST /b", "", "orders"]));
    assert_ne!(known, id(Finding::HalfApplied, LostCommit, "", ["POST /a", "", "carts"]));
    assert_ne!(known, id(Finding::LostOnRetry, LostCommit, "", ["POST /a", "", "orders"]));
    let race = |place, names| id(Finding::HalfAppliedInRace, Race, place, names);
    assert_eq!(race("a", ["POST /a", "POST /b", "orders"]), race("b", ["POST /b", "POST /a", "orders"]));
    let hang = |names| id(Finding::MissingTimeout, Hang, "", names);
    assert_eq!(hang(["POST /a", "", "orders"]), hang(["POST /b", "", "carts"]));
}

/// Returns the exit code of a server's test with one pass, these lost requests, and a request with this coverage.
fn exit_code(words: &[&str], lost: &[(&str, &str)], coverage: Coverage) -> u8 {
    let options = options(&[&["--serve", "server"], words].concat());
    let (mut report, case) = (Report::new(&options).unwrap(), Case::new(LostCommit, "order commit =201"));
    report.read_accepted().unwrap();
    let lost = lost.iter().map(|(name, place)| (*name, *place, "order commit! =201"));
    for (name, place, script) in lost.chain([("POST /ok", "ok", "order commit! order commit =201")]) {
        let (verdict, run) = case.judge(script);
        report.add(&label(LostCommit, place, [name, "", "orders"]), verdict, Some(&run), Duration::ZERO);
    }
    report.server.get_or_insert_default().add_requests(ClusterMode::SingleMaster, "POST /c", coverage, 1);
    report.conclude().and_then(|()| report.exit_status()).map_or_else(|error| error.exit_code(), |()| 0)
}

#[test]
fn untested_writing_request_has_its_own_exit_code() {
    let untested = |gap, may_write| Coverage::Untested { gap, may_write };
    assert_eq!(exit_code(&[], &[], untested(Gap::OutOfTime, true)), 3);
    assert_eq!(exit_code(&["--allow-untested"], &[], untested(Gap::OutOfTime, true)), 0);
    assert_eq!(exit_code(&[], &[("POST /a", "")], untested(Gap::OutOfTime, true)), 1);
    assert_eq!(exit_code(&[], &[], untested(Gap::StreamedResponse, false)), 0);
    assert_eq!(exit_code(&[], &[], untested(Gap::NotSelected, true)), 0);
}

#[test]
fn scenario_that_a_limit_skips_is_no_success() {
    let (passed, skipped) = (label(LostCommit, "a", [""; 3]), label(LostCommit, "b", [""; 3]));
    let exit_code = |words: &[&str], reason: SkipReason| {
        let options = options(words);
        let mut report = Report::new(&options).unwrap();
        report.server = options.has_server().then(ServerSummary::default);
        report.add(&passed, Conclusion::Passed.into(), None, Duration::ZERO);
        report.add(&skipped, reason.into(), None, Duration::ZERO);
        report.conclude().and_then(|()| report.exit_status()).map_or_else(|error| error.exit_code(), |()| 0)
    };
    assert_eq!(exit_code(&[], SkipReason::OutOfTime), 3);
    assert_eq!(exit_code(&["--allow-untested"], SkipReason::OutOfTime), 0);
    assert_eq!(exit_code(&[], SkipReason::TooManyTransactions), 3);
    assert_eq!(exit_code(&[], SkipReason::NoThreads), 0);
    let selection = ["--serve", "server", "--only", &passed.id, "--only", &skipped.id];
    assert_eq!(exit_code(&selection, SkipReason::OutOfTime), 3);
}

#[test]
fn written_file_accepts_the_same_findings_and_no_others() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    assert_eq!(
        exit_code(&["--write-accepted", path], &[("POST /a", "x"), ("POST /a", "y")], Coverage::Tested),
        1
    );
    let text = std::fs::read_to_string(path).unwrap();
    assert_eq!(text, "request-521c61c9 silently-lost  # POST /a: Succeeded but lost\n");
    assert_eq!(exit_code(&["--accepted", path], &[("POST /a", "z")], Coverage::Tested), 0);
    assert_eq!(exit_code(&["--accepted", path], &[("POST /a", "x"), ("POST /b", "y")], Coverage::Tested), 1);

    std::fs::write(path, label(LostCommit, "y", ["", "", ""]).id + " silently-lost").unwrap();
    assert_eq!(exit_code(&["--accepted", path], &[("POST /a", "x"), ("POST /a", "y")], Coverage::Tested), 0);
}
