//! The reports and the clean-up of `playground test`. `make bugs-test` checks its verdicts on larger programs.

use std::fs;
use std::process::Stdio;

use serde_json::Value;

use crate::harness::{ClusterPermit, borealis_node, members, signal};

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
    let processes = fs::read_dir("/proc").expect("Linux has it").flatten();
    let left = processes
        .filter(|process| fs::read_link(process.path().join("cwd")).is_ok_and(|cwd| cwd == dir.path()));
    let left: Vec<String> = left.map(|process| process.file_name().to_string_lossy().into_owned()).collect();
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
fn untestable_commands_end_with_a_message() {
    for (timeout, script, expected, message) in [
        ("1", "setsid sleep 600 & sleep 600", 2, "was still running after"),
        ("60", "kill -INT $PPID; sleep 600", 130, "interrupted"),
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
