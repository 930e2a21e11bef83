//! `playground test` on temporary and on running clusters. `make suites SUITE=bugs` checks its verdicts on larger programs.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;
use node_fault_rules::trace::{TRACE_VERSION, TraceCommand, TraceRequest};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::harness::{
    ClusterPermit, DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, borealis_node, members, name_of, poll,
    processes_in, query_value, run, signal,
};

struct Outcome {
    code: Option<i32>,
    report: Value,
    junit: String,
}

/// Tests a shell script, and checks that no file or process remains.
fn test(options: &[&str], script: &str) -> Outcome {
    let (_permit, dir) = (ClusterPermit::acquire(1), tempfile::tempdir().expect("a temporary directory"));
    let temporary = dir.path().join("tmp");
    fs::create_dir(&temporary).expect("a new directory");
    fs::write(dir.path().join("init.sql"), "CREATE TABLE t (n INT)").expect("a new file");
    let script = format!(r#"sql() {{ "$0" playground connect -- --skip-reconnect -e "$1"; }}; {script}"#);
    let mut command = borealis_node();
    command
        .args(["playground", "test", "--init", "init.sql", "-o", "json", "--junit", "junit.xml"])
        .args(options);
    command.args(["--", "sh", "-c", &script]).arg(borealis_node().get_program());
    let output =
        command.current_dir(&dir).env("TMPDIR", &temporary).stdin(Stdio::null()).output().expect("it starts");
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    let left = processes_in(dir.path());
    signal("KILL", &left);
    assert_eq!((left.len(), fs::read_dir(temporary).expect("it exists").count()), (0, 0));
    Outcome {
        code: output.status.code(),
        report: serde_json::from_slice(&output.stdout).expect("a JSON report"),
        junit: fs::read_to_string(dir.path().join("junit.xml")).expect("a JUnit report"),
    }
}

#[test]
fn report_has_the_transaction_the_problem_and_the_rule() {
    let options = ["--scenarios", "deadlock,lost-reply,replica-lag"];
    let Outcome { code, report, junit } =
        test(&options, "sql 'INSERT INTO t VALUES (1)' || sql 'INSERT INTO t VALUES (1)'");
    let outcomes: Vec<&Value> = members(&report, "scenarios").map(|one| &one["outcome"]).collect();
    assert_eq!(outcomes, ["passed", "failed", "not-exercised"]);
    assert_eq!(
        ["transaction", "problem", "rule"].map(|key| &report["scenarios"][1][key]),
        ["INSERT t", "applied-twice", "ALTER SYSTEM SIMULATE DISCONNECT AFTER COMMIT ON `app`.`t`"]
    );
    assert!(code == Some(1) && junit.contains(r#"tests="3" failures="1" errors="0" skipped="1""#), "{junit}");
}

#[test]
fn blue_green_scenario_finds_a_write_that_is_not_retried() {
    let write = "sql 'INSERT INTO t VALUES (1)'";
    for (script, outcome) in
        [(format!("until {write}; do sleep 0.2; done"), "passed"), (format!("{write} || true"), "failed")]
    {
        let Outcome { report, .. } = test(&["--scenarios", "blue-green"], &script);
        assert_eq!(report["scenarios"][0]["outcome"], outcome, "{report}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs util-linux")]
fn untestable_commands_end_with_a_message() {
    for (timeout, script, expected, message) in [
        ("1", "setsid sleep 600 & sleep 600", 2, "was still running after"),
        ("60", "kill -INT $PPID; sleep 600", 130, "interrupted"),
        ("60", "echo login with $MYSQL_PWD failed; exit 3", 2, "login with *** failed"),
        ("60", "sql 'BEGIN; INSERT INTO t VALUES (1); ROLLBACK'", 2, "committed no write"),
        ("60", "echo 'INSERT INTO t VALUES (1);' >>grows.sql; sql 'source grows.sql'", 2, "not repeatable"),
    ] {
        let Outcome { code, report, junit } = test(&["--timeout", timeout], script);
        assert!(
            code == Some(expected)
                && report["error"].to_string().contains(message)
                && junit.contains(message),
            "{code:?}: {report}"
        );
    }
}

/// A running cluster that has opted in, with two accounts of 100 and 0.
struct Running {
    cluster: PlaygroundFixture,
    dir: TempDir,
}

const RESET: &str = "UPDATE accounts SET balance = IF(id = 1, 100, 0); DELETE FROM t";

impl Running {
    fn start(manifest: TestManifest) -> Self {
        Self::with_instances(2, manifest)
    }

    fn with_instances(instances: u32, manifest: TestManifest) -> Self {
        let yaml = TestManifest { storage: 3, instances, ..manifest };
        let running = Self {
            cluster: PlaygroundFixture::up(&yaml, &[]),
            dir: tempfile::tempdir().expect("a directory"),
        };
        let mut admin = running.admin();
        run(&mut admin, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT, KEY (n))");
        run(&mut admin, "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT)");
        run(&mut admin, "INSERT INTO accounts VALUES (1, 100), (2, 0)");
        running
    }

    fn opted_in(manifest: TestManifest) -> Self {
        let running = Self::start(manifest);
        running.on_each_instance("SET GLOBAL borealis_application_tests = ON");
        running
    }

    fn on_each_instance(&self, statement: &str) {
        let status = self.cluster.status();
        members(&status, "instances")
            .for_each(|one| run(&mut self.cluster.connect(&name_of(one)), statement));
    }

    fn admin(&self) -> Conn {
        self.cluster.connect(&self.cluster.writer())
    }

    /// Tests a shell script as `user`. All scripts can call `sh sql STATEMENTS`.
    fn command(&self, user: &str, options: &[&str], script: &str) -> Command {
        let status = self.cluster.status();
        self.command_through(members(&status, "instances"), user, options, script)
    }

    fn command_through<'a>(
        &self,
        endpoints: impl IntoIterator<Item = &'a Value>,
        user: &str,
        options: &[&str],
        script: &str,
    ) -> Command {
        let (status, sql) = (self.cluster.status(), self.dir.path().join("sql"));
        let client = r#"exec mysql --no-defaults --comments --skip-reconnect -N -h "$MYSQL_HOST" -u "$MYSQL_USER" -e "$1" "$MYSQL_DATABASE""#;
        fs::write(&sql, client).expect("a new file");
        let mut command = borealis_node();
        command.args(["playground", "test", "-o", "json"]).args(options);
        for endpoint in endpoints {
            command.args(["--url", &format!("mysql://{user}@127.0.0.1:{}/app", endpoint["port"])]);
        }
        command.env("MYSQL_PWD", status["credentials"]["password"].as_str().expect("a password"));
        command
            .args(["--", "sh", "-c", script])
            .current_dir(&self.dir)
            .env("TMPDIR", self.dir.path())
            .stdin(Stdio::null());
        command
    }

    /// Returns the exit code, each scenario's problem or else its outcome, and the report.
    fn test(&self, options: &str, script: &str) -> (Option<i32>, String, Value) {
        let options = Vec::from_iter(options.split(" | "));
        let output = self.command("admin", &options, script).output().expect("it starts");
        eprintln!("{}", String::from_utf8_lossy(&output.stderr));
        let report: Value = serde_json::from_slice(&output.stdout).expect("a JSON report");
        let results = members(&report, "scenarios")
            .filter_map(|one| one["problem"].as_str().or(one["outcome"].as_str()));
        (output.status.code(), Vec::from_iter(results).join(" "), report)
    }
}

#[test]
fn running_cluster_needs_its_consent_and_the_privilege() {
    let running = Running::start(TestManifest::single_master());
    let refusal = |user| {
        let output =
            running.command(user, &["--reset", "touch was-reset"], "true").output().expect("it starts");
        assert!(
            output.status.code() == Some(2) && !running.dir.path().join("was-reset").exists(),
            "{output:?}"
        );
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    assert!(refusal("admin").contains("has not opted in"));
    let request = TraceRequest::Poll { acknowledged: 0, wait: Duration::ZERO };
    let command = serde_json::to_string(&TraceCommand { version: TRACE_VERSION, token: 1, request });
    let attach = format!("ALTER SYSTEM TRACE '{}'", command.expect("it is JSON"));
    assert!(
        running
            .admin()
            .query_drop(attach)
            .expect_err("it is refused")
            .to_string()
            .contains("borealis_application_tests")
    );
    running.on_each_instance("SET GLOBAL borealis_application_tests = ON");
    let password = running.cluster.status()["credentials"]["password"].clone();
    run(
        &mut running.admin(),
        &format!(
            "CREATE USER web IDENTIFIED BY {password}; GRANT ALL ON app.* TO web; GRANT PROCESS ON *.* TO web"
        ),
    );
    assert!(refusal("web").contains("1227"));
}

#[test]
fn cluster_and_reader_endpoints_suffice_although_a_pool_prefers_one_replica() {
    let running = Running::with_instances(3, TestManifest::single_master());
    running.on_each_instance("SET GLOBAL borealis_application_tests = ON");
    let (status, replica) = (running.cluster.status(), running.cluster.replica());
    let mut pool = Vec::from_iter((0..12).map(|_| running.cluster.connect("reader")));
    pool.retain_mut(|it| query_value(it, &format!("SELECT @@aurora_server_id = '{replica}'")) == 1);
    assert!(!pool.is_empty());
    let insert = "sh sql 'INSERT INTO t (n) VALUES (1)'";
    let endpoints = [&status["cluster"], &status["reader"]];
    let script = format!("{insert} || {insert}");
    let output = running.command_through(endpoints, "admin", &["--scenarios=lost-reply"], &script).output();
    let report: Value = serde_json::from_slice(&output.expect("it starts").stdout).expect("a JSON report");
    assert_eq!(report["scenarios"][0]["problem"], "applied-twice", "{report}");
}

#[test]
fn finding_on_a_running_cluster_can_be_kept_selected_and_accepted() {
    let running = Running::opted_in(TestManifest::single_master());
    let script = r#"pay() { sh sql "UPDATE accounts SET balance = balance + 5 WHERE id = 1 /*file='pay.py%3A7'*/"; }; pay || pay"#;
    let (code, results, report) = running.test("--scenarios=lost-commit,lost-reply | --keep=kept", script);
    assert_eq!((code, results.as_str()), (Some(1), "passed applied-twice"));
    let finding = &report["scenarios"][1];
    assert_eq!(finding["source"], "pay.py:7");
    assert_eq!(
        finding["rows"],
        json!([
            "expected updated accounts (id=1, balance=+5)",
            "found    updated accounts (id=1, balance=+10)"
        ])
    );
    let (dir, id) = (running.dir.path(), finding["id"].as_str().expect("an ID"));
    assert!(
        fs::read_to_string(dir.join("kept").join(id).join("output.log"))
            .expect("it is kept")
            .contains("ERROR")
    );
    fs::write(dir.join("accepted"), format!("\u{feff}# Known\r\n{id} applied-twice  # pay\r\n"))
        .expect("a new file");
    let (code, results, report) = running.test(&format!("--only={id} | --accepted=accepted"), script);
    assert_eq!(
        (code, results.as_str(), &report["scenarios"][0]["accepted"]),
        (Some(0), "applied-twice", &json!(true))
    );
}

#[test]
fn error_excuses_missing_work_but_not_half_of_it() {
    let running = Running::opted_in(TestManifest::single_master());
    let options = format!("--scenarios=lost-write | --allow-errors | --reset=sh sql '{RESET}'");
    let (debit, credit) = (
        "UPDATE accounts SET balance = balance - 5 WHERE id = 1",
        "UPDATE accounts SET balance = balance + 5 WHERE id = 2",
    );
    let script = format!("sh sql '{debit}; {credit}; INSERT INTO t (n) VALUES (5)'");
    let (code, results, report) = running.test(&options, &script);
    assert_eq!((code, results.as_str()), (Some(1), "unhandled-error unhandled-error half-applied"));
    assert_eq!(Vec::from_iter(members(&report, "scenarios").map(|one| &one["judged"])), [false, true, true]);
    let check = "--check=SELECT balance = (SELECT COALESCE(SUM(n), 0) FROM t) FROM accounts WHERE id = 2";
    let (code, results, _) = running
        .test(&format!("{options} | {check}"), &format!("sh sql '{credit}; INSERT INTO t (n) VALUES (5)'"));
    assert_eq!((code, results.as_str()), (Some(1), "failed-check unhandled-error"));
    let (code, results, _) =
        running.test(&format!("{options} | --retry"), &format!("sh sql 'BEGIN; {debit}; {credit}; COMMIT'"));
    assert_eq!((code, results.as_str()), (Some(0), "passed passed"));
}

#[test]
fn race_across_writers_is_found_unless_they_share_their_locks() {
    let running = Running::opted_in(TestManifest::multi_master());
    // Only the lock protects the insert, and its own transaction writes nothing.
    let insert = "sh sql 'SET TRANSACTION ISOLATION LEVEL READ COMMITTED; \
                  INSERT INTO t (n) SELECT 7 WHERE NOT EXISTS (SELECT 1 FROM t WHERE n = 7)'";
    fs::write(running.dir.path().join("insert"), insert).expect("a new file");
    let book = r"sh sql 'BEGIN; SELECT id FROM accounts WHERE id = 1 FOR UPDATE; \! sh insert'";
    let options = format!("--scenarios=race | --race={book} | --reset=sh sql '{RESET}'");
    let (code, results, report) = running.test(&options, book);
    assert_eq!((code, results.as_str()), (Some(1), "passed race"));
    let steps = members(&report["scenarios"][1], "interleaving").filter_map(|line| line.as_str()?.get(..1));
    assert_eq!(String::from_iter(steps), "ABBA");
    running.on_each_instance("SET GLOBAL borealis_row_locks = CLUSTER");
    assert_eq!(running.test(&options, book).1, "passed passed");
}

#[test]
fn killed_test_releases_the_statement_that_it_holds() {
    let running = Running::opted_in(TestManifest::single_master());
    // The fourth run is the scenario. Its commit hangs, and its client has no timeout.
    let script = "echo >>runs; sh sql \"INSERT INTO t (n) VALUES ($(wc -l <runs))\"";
    let mut command = running.command("admin", &["--scenarios=hang", "--recovery-timeout=600"], script);
    let (mut test, mut admin) = (command.stdout(Stdio::null()).spawn().expect("it starts"), running.admin());
    let held =
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE 'INSERT%(4)' AND TIME >= 1";
    let is_held = poll(DEFAULT_TIMEOUT, || (query_value(&mut admin, held) == 1).then_some(())).is_some();
    test.kill().and_then(|()| test.wait()).expect("it ends");
    let has_committed = || (query_value(&mut admin, "SELECT COUNT(*) FROM t WHERE n = 4") == 1).then_some(());
    assert!(is_held && poll(Duration::from_secs(5), has_committed).is_some());
}
