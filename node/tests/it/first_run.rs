//! The commands that a new user tries first, with what they print.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::harness::{
    ClusterPermit, DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, borealis_node, members, playground,
    poll, signal,
};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn run_with_input(command: &mut Command, input: &str) -> Output {
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");
    child.wait_with_output().expect("it exits")
}

#[test]
fn failovers_and_outages_are_reported() {
    let cluster = PlaygroundFixture::up(&TestManifest { instances: 2, ..TestManifest::small() }, &[]);
    let (old, new) = (cluster.writer(), cluster.replica());
    let sql = |statement| cluster.playground(&["connect", "--", "-Nse", statement]);
    sql("CREATE TABLE t (id INT PRIMARY KEY)");
    assert!(cluster.playground(&["status"]).starts_with(&format!("Healthy: {old} is the writer.")));

    let printed = cluster.playground(&["kill", "writer"]);
    let expected = format!("Killed the writer {old}.\n{new} is the new writer. The failover took ");
    assert!(printed.starts_with(&expected), "{printed}");
    assert_eq!(sql("INSERT INTO t VALUES (1); SELECT @@aurora_server_id").trim(), new);
    let status = cluster.printed_status();
    assert_eq!(status["health"]["state"], "degraded");
    assert_eq!(status["targets"]["cluster"][0], new.as_str());
    assert!(members(&status, "storage").all(|node| node["http"].is_u64()));

    cluster.playground(&["start", &old]);
    cluster.wait_until_ready();
    assert!(cluster.playground(&["failover"]).contains(&format!("{old} is the new writer.")));

    let wait_for_log = |words| {
        let logged = || cluster.playground(&["logs", &old]).contains(words).then_some(());
        assert!(poll(DEFAULT_TIMEOUT, logged).is_some(), "{words}");
    };
    cluster.playground(&["kill", "it-storage-1", "zone-3"]);
    assert!(cluster.playground(&["status"]).starts_with("Unavailable: writes fail because 1 of 3 storage"));
    wait_for_log("write quorum lost");
    cluster.playground(&["start", "it-storage-1", "zone-3"]);
    wait_for_log("write quorum restored");
}

#[test]
fn rds_api_refuses_the_options_of_a_restore() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    for option in ["--from-snapshot=saved", "--from-store", "--take-over-store"] {
        let output = playground(&data, &["up", "--aws", "0", "--detach", option]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains("cannot be used with"), "{option}: {said}");
        assert!(!data.exists(), "{option} has created the directory");
    }
}

#[test]
fn snapshot_commands_do_not_mistake_a_format_or_a_verb_for_a_name() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let json = |words| serde_json::from_str::<Value>(&cluster.playground(words)).expect("it prints JSON");
    assert_eq!(cluster.try_playground(&["snapshot", "list"]).status.code(), Some(2));
    assert_eq!(json(&["snapshot", "--output", "json"])["name"], "snapshot-1");
    let listing = json(&["snapshots", "-o", "json"]);
    assert!(members(&listing, "snapshots").map(|snapshot| &snapshot["name"]).eq(["snapshot-1"]), "{listing}");
}

#[test]
fn first_scheduled_snapshot_follows_the_start_and_overridden_realism_is_reported() {
    let extra_spec =
        "  parameters: {max_connections: 50}\n  backup:\n    snapshots: {schedule: '0 3 * * *'}\n";
    let cluster = PlaygroundFixture::up(&TestManifest { extra_spec, ..TestManifest::small() }, &[]);
    let printed = cluster.playground(&["realism", "aurora"]);
    assert!(printed.contains("because the parameter max_connections is set to 50"), "{printed}");
    assert!(cluster.playground(&["resume", "it-0"]).contains("it-0 is not paused"));
    // The regular check of the schedule comes after 20 s.
    let listed = || cluster.playground(&["snapshots"]).starts_with("NAME").then_some(());
    assert!(poll(Duration::from_secs(15), listed).is_some());
}

/// A home directory for playgrounds without `--data-dir`.
struct Home(tempfile::TempDir);

impl Home {
    fn playground(&self, arguments: &[&str]) -> Command {
        let mut command = borealis_node();
        command.env("HOME", self.0.path()).arg("playground").args(arguments);
        for name in ["XDG_DATA_HOME", "BOREALIS_PLAYGROUND_DIR", "BOREALIS_LOG"] {
            command.env_remove(name);
        }
        command
    }

    fn run(&self, arguments: &[&str], input: &str) -> String {
        let output = run_with_input(&mut self.playground(arguments), input);
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        text(&output.stdout)
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        let _ = self.playground(&["down", "--keep-data"]).output();
    }
}

#[test]
fn second_cluster_starts_after_ctrl_c_and_the_first_keeps_its_data() {
    let _permit = ClusterPermit::acquire(1);
    let home = Home(tempfile::tempdir().expect("a temporary directory"));
    let first = TestManifest::small().yaml();
    let second =
        TestManifest { mode: "MultiMaster", ..TestManifest::small() }.yaml().replace("name: it", "name: two");
    let detached = ["up", "-f", "-", "--port", "0", "--detach"];

    let mut up = home.playground(&detached[..5]);
    let mut up =
        up.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    up.stdin.take().expect("a pipe").write_all(first.as_bytes()).expect("it reads");
    let (mut stdout, mut printed) = (BufReader::new(up.stdout.take().expect("a pipe")), String::new());
    stdout.read_line(&mut printed).expect("it prints");
    assert!(printed.starts_with("Ready after"), "{:?}", up.wait_with_output());
    home.run(&["connect"], "CREATE TABLE kept (id INT PRIMARY KEY); INSERT INTO kept VALUES (7);");
    let refused = run_with_input(&mut home.playground(&detached), &second);
    assert!(text(&refused.stderr).contains("already running"), "{refused:?}");
    signal("INT", &[up.id().to_string()]);
    stdout.read_to_string(&mut printed).expect("it prints");
    let output = up.wait_with_output().expect("it exits");
    assert!(output.status.success() && printed.contains("The data is kept in"), "{printed}");
    let progress = text(&output.stderr);
    assert!(progress.starts_with("Starting cluster it...") && !progress.contains("::"), "{progress}");

    home.run(&detached, &second);
    assert!(home.run(&["status"], "").contains("two-0"));
    let listing: Value =
        serde_json::from_str(&home.run(&["list", "-o", "json"], "")).expect("it prints JSON");
    assert!(members(&listing, "playgrounds").map(|one| &one["running"]).eq(&[false, true]), "{listing}");
    let refused = home.playground(&["kill", "writer"]).output().expect("it starts");
    assert!(text(&refused.stderr).contains("Name one of them: two-0"), "{refused:?}");
    home.run(&["down"], "");
    assert!(!home.playground(&["down"]).output().expect("it starts").status.success());

    home.run(&detached, &first);
    assert_eq!(home.run(&["connect", "--", "-Ns"], "SELECT id FROM kept"), "7\n");
}

#[test]
fn up_fails_and_stops_everything_when_the_instances_exit() {
    let _permit = ClusterPermit::acquire(1);
    let home = Home(tempfile::tempdir().expect("a temporary directory"));
    // An instance rejects a cache this small.
    let arguments = ["up", "-f", "-", "--port", "0", "--cache-bytes", "1", "--detach"];
    for arguments in [&arguments[..], &arguments[..7]] {
        let output = run_with_input(&mut home.playground(arguments), &TestManifest::small().yaml());
        assert!(text(&output.stderr).contains("the instances exit at startup"), "{output:?}");
        assert_eq!(output.status.code(), Some(1));
        let run_dir = home.0.path().join(".local/share/borealis/playground/run");
        let left: Vec<_> = run_dir.read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, ["faults"], "no PID file is left");
    }
}

#[test]
fn manifests_are_checked_without_starting_a_cluster() {
    let validate = |extra_spec| {
        let manifest = TestManifest { extra_spec, ..TestManifest::small() }.yaml();
        let output = run_with_input(borealis_node().args(["playground", "validate", "-f", "-"]), &manifest);
        (output.status.code(), text(&output.stderr))
    };
    assert_eq!(validate(""), (Some(0), String::new()));
    let (code, error) = validate("  parameters:\n    max_conections: 200\n");
    assert!(code == Some(2) && error.contains("max_conections: unknown parameter"), "{error}");
    let (code, warning) = validate("  deleteVolumes: true\n");
    assert!(
        code == Some(0) && warning.contains("spec.deleteVolumes applies only on Kubernetes"),
        "{warning}"
    );
    for name in ["single-master", "multi-master", "multi-master-one-host"] {
        let example = format!("{}/../examples/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
        let output = playground(Path::new("unused"), &["validate", "-f", &example]);
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }
}

#[test]
fn bash_completes_the_options_of_a_playground_command() {
    let output = borealis_node().args(["completion", "bash"]).output().expect("the binary starts");
    let press_tab = r#"COMP_WORDS=(borealis-node playground up --from-sn) COMP_CWORD=3
        function=$(complete -p borealis-node | sed 's/.*-F //; s/ .*//')
        "$function" borealis-node --from-sn up; echo "${COMPREPLY[@]}""#;
    let completed =
        run_with_input(&mut Command::new("bash"), &format!("{}\n{press_tab}", text(&output.stdout)));
    assert_eq!(text(&completed.stdout), "--from-snapshot\n", "{completed:?}");
}
