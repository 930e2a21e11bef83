//! Blue/green deployments and `spec.replication` in the playground.

#![cfg(test)]

use std::collections::BTreeSet;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use serde_json::{Value, json};

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, borealis_node, error_code, members, name_of, parent_of,
    poll, port_of, query_value, retry_on_cpu_steal, rounds, run, signal, sleep,
};
use crate::replication::{follow, login_of, wait_for_status};

const LOG_ON: &str = "  parameters: {binlog_format: ROW}\n";
const PAUSE_MAX: Duration = Duration::from_secs(10);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
/// Keeps the load small enough for green to follow on a busy host.
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
/// A switchover takes about this long, so a kill within this time can hit any of its steps.
const KILL_DELAY_MS_MAX: u64 = 4_000;

fn manifest(instances: u32) -> TestManifest {
    TestManifest { instances, extra_spec: LOG_ON, ..TestManifest::small() }
}

fn deployment(cluster: &PlaygroundFixture) -> Value {
    serde_json::from_str(&cluster.playground(&["blue-green", "status", "-o", "json"])).unwrap()
}

fn wait_for_state(cluster: &PlaygroundFixture, state: &str) -> Value {
    let found = poll(DEFAULT_TIMEOUT, || Some(deployment(cluster)).filter(|it| it["state"] == state));
    found.unwrap_or_else(|| panic!("not {state}: {}", deployment(cluster)))
}

fn address_of(cluster: &PlaygroundFixture, side: &str) -> OptsBuilder {
    let endpoint = &deployment(cluster)[side]["endpoint"];
    cluster.address("cluster").ip_or_hostname(endpoint["host"].as_str()).tcp_port(port_of(&endpoint["port"]))
}

fn connect_to(cluster: &PlaygroundFixture, side: &str) -> Conn {
    let address = address_of(cluster, side);
    let mut last = String::new();
    let connection =
        poll(DEFAULT_TIMEOUT, || Conn::new(address.clone()).map_err(|e| last = e.to_string()).ok());
    connection.unwrap_or_else(|| panic!("cannot connect to {side}: {last}"))
}

/// Old blue closes its connections when it learns that the switchover has completed.
fn query_old_blue(cluster: &PlaygroundFixture, query: &str) -> mysql::Result<Option<String>> {
    let answer = || {
        let result = connect_to(cluster, "blue").query_first(query);
        (result.is_ok() || error_code(&result) == Some(1290)).then_some(result)
    };
    poll(DEFAULT_TIMEOUT, answer).expect("old blue answers")
}

fn refusal(cluster: &PlaygroundFixture, arguments: &[&str]) -> String {
    let output = cluster.try_playground(arguments);
    assert!(!output.status.success(), "{arguments:?} succeeded");
    String::from_utf8(output.stderr).unwrap()
}

fn text(connection: &mut Conn, query: &str) -> String {
    connection.query_first(query).unwrap().unwrap()
}

fn wait_for_value(connection: &mut Conn, query: &str, value: i64) {
    let is_reached = || (connection.query_first(query).ok()? == Some(value)).then_some(());
    poll(DEFAULT_TIMEOUT, is_reached).unwrap_or_else(|| panic!("{query} is not {value}"));
}

fn random_below(end: u64) -> u64 {
    RandomState::new().hash_one(0) % end
}

/// The IDs of a client's transactions, by what the client was told.
#[derive(Default)]
struct History {
    acknowledged: Vec<(u64, Instant)>,
    refused: Vec<u64>,
    read_only_errors: usize,
}

#[derive(Default)]
struct Load {
    next_id: AtomicU64,
    commits: AtomicU64,
    is_stopped: AtomicBool,
}

/// Ends the load even after a panic, because its scope waits for the clients.
struct StopOnDrop<'a>(&'a Load);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::SeqCst);
    }
}

impl Load {
    fn write_until_stopped(&self, address: &OptsBuilder) -> History {
        let (mut history, mut kept) = (History::default(), None);
        while !self.is_stopped.load(Ordering::SeqCst) {
            sleep(WRITE_INTERVAL);
            let Ok(mut client) = kept.take().map_or_else(|| Conn::new(address.clone()), Ok) else { continue };
            let id = self.next_id.fetch_add(1, Ordering::SeqCst);
            let written = (client.query_drop("BEGIN"))
                .and_then(|()| client.exec_drop("INSERT INTO writes (id) VALUES (?)", (id,)))
                .and_then(|()| client.exec_drop("UPDATE counter SET n = n + ?", (1,)));
            let has_sent_commit = written.is_ok();
            let result = written.and_then(|()| client.query_drop("COMMIT"));
            let is_read_only = error_code(&result) == Some(1290);
            history.read_only_errors += usize::from(is_read_only);
            if result.is_ok() {
                history.acknowledged.push((id, Instant::now()));
                self.commits.fetch_add(1, Ordering::SeqCst);
                kept = Some(client);
            } else if is_read_only || !has_sent_commit {
                history.refused.push(id);
            }
        }
        history
    }

    fn wait_for_commits(&self) {
        let enough = self.commits.load(Ordering::SeqCst) + 10;
        poll(DEFAULT_TIMEOUT, || (self.commits.load(Ordering::SeqCst) >= enough).then_some(()))
            .expect("the public address accepts writes");
    }
}

/// Returns the name and ID of each process that may be killed, except the command.
fn victims(cluster: &PlaygroundFixture) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for side in ["blue", "green"] {
        let name = name_of(&deployment(cluster)[side]);
        let status: Value =
            serde_json::from_str(&cluster.playground(&["status", "-o", "json", "--cluster", &name])).unwrap();
        let writer = members(&status, "instances").find(|one| one["role"] == "writer").unwrap();
        let storage = &status["storage"][random_below(3) as usize]["pid"];
        let supervisor = parent_of(&storage.to_string()).unwrap();
        all.push((format!("{side}'s writer"), writer["pid"].to_string()));
        all.push((format!("a storage node of {side}"), storage.to_string()));
        all.push((format!("{side}'s supervisor"), supervisor));
    }
    all
}

/// Kills a random process during a switchover, and then does what a user would do to complete one.
fn switch_over_with_a_kill(cluster: &PlaygroundFixture, choice: usize) -> String {
    let mut victims = victims(cluster);
    let mut command = borealis_node();
    command.args(["playground", "blue-green", "switchover", "--timeout", "20", "--data-dir"]);
    let mut child = command.arg(cluster.data()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    victims.push(("the command".to_owned(), child.id().to_string()));
    let (name, pid) = victims.swap_remove(choice % victims.len());
    let (kill_time, mut has_exited) = (Duration::from_millis(random_below(KILL_DELAY_MS_MAX)), false);
    // A writer that has exited for its rename leaves an ID that another process may get.
    poll(kill_time, || {
        has_exited = parent_of(&pid).is_none();
        has_exited.then_some(())
    });
    if has_exited {
        let report = deployment(cluster);
        let successor = report[if name.starts_with("blue") { "blue" } else { "green" }]["name"].clone();
        kill_first_instance(cluster, successor.as_str().unwrap());
    } else {
        signal("KILL", &[pid]);
    }
    let completed = poll(RECOVERY_TIMEOUT, || {
        let report = deployment(cluster);
        if report["blue"]["running"] == false || report["green"]["running"] == false {
            cluster.try_playground(&["up", "--detach", "--port", "0"]);
        } else if report["state"] == "SwitchoverCompleted" {
            return Some(());
        } else if report["state"] == "Available" || report["state"] == "SwitchoverFailed" {
            cluster.try_playground(&["blue-green", "switchover", "--timeout", "20"]);
        }
        None
    });
    let _ = child.kill();
    child.wait().unwrap();
    assert!(completed.is_some(), "after killing {name} at {kill_time:?}: {}", deployment(cluster));
    format!("killed {name} at {kill_time:?}")
}

fn kill_first_instance(cluster: &PlaygroundFixture, name: &str) {
    let running = || {
        let output = cluster.try_playground(&["status", "-o", "json", "--cluster", name]);
        let status: Value = serde_json::from_slice(&output.stdout).ok()?;
        members(&status, "instances").find_map(|one| one["pid"].as_u64())
    };
    signal("KILL", &[poll(DEFAULT_TIMEOUT, running).expect("an instance restarts").to_string()]);
}

/// Runs one deployment under load, and returns what the clients of the public address were told.
fn run_deployment(cluster: &PlaygroundFixture, load: &Load, victim: Option<usize>) -> [History; 2] {
    let public = cluster.address("cluster");
    load.is_stopped.store(false, Ordering::SeqCst);
    let (histories, event) = std::thread::scope(|scope| {
        let stop = StopOnDrop(load);
        let clients = [(); 2].map(|()| scope.spawn(|| load.write_until_stopped(&public)));
        cluster.playground(&["blue-green", "create"]);
        // This address leads to green before the switchover, and to old blue after it.
        let other_address = address_of(cluster, "green");
        let other = scope.spawn(move || load.write_until_stopped(&other_address));
        load.wait_for_commits();
        let event = match victim {
            Some(choice) => switch_over_with_a_kill(cluster, choice),
            None => cluster.playground(&["blue-green", "switchover"]).lines().next().unwrap().to_owned(),
        };
        load.wait_for_commits();
        assert_eq!(error_code(&query_old_blue(cluster, "DELETE FROM writes")), Some(1290));
        drop(stop);
        let other = other.join().unwrap();
        assert!(other.acknowledged.is_empty() && other.read_only_errors > 0, "both sides accepted writes");
        (clients.map(|client| client.join().unwrap()), event)
    });
    let mut times: Vec<Instant> = histories.iter().flat_map(|it| &it.acknowledged).map(|it| it.1).collect();
    times.sort();
    let pause = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
    println!("{} writes, longest pause {pause:.1?}: {event}", times.len());
    assert!(victim.is_some() || pause <= PAUSE_MAX, "writes paused for {pause:?}");
    histories
}

#[test]
fn switchovers_under_load_lose_and_repeat_no_write() {
    retry_on_cpu_steal(|| {
        let (cluster, load) = (PlaygroundFixture::up_exclusive(&manifest(2).yaml()), Load::default());
        let mut admin = cluster.connect("cluster");
        // `id` has no unique key, so that a repeated write would show.
        run(&mut admin, "CREATE TABLE writes (n BIGINT AUTO_INCREMENT PRIMARY KEY, id BIGINT)");
        run(&mut admin, "CREATE TABLE counter (id INT PRIMARY KEY, n BIGINT)");
        run(&mut admin, "INSERT INTO counter VALUES (1, 0)");
        let (mut histories, first_victim) = (Vec::new(), random_below(7) as usize);
        for round in 0..rounds(2, 20) {
            let old_volume = text(&mut cluster.connect("cluster"), "SELECT @@server_uuid");
            let victim = (round % 2 == 1).then_some(first_victim + round / 2);
            histories.extend(run_deployment(&cluster, &load, victim));
            cluster.playground(&["blue-green", "delete", "--delete-old"]);
            cluster.wait_until_ready();
            let mut green = cluster.connect("cluster");
            assert_ne!(text(&mut green, "SELECT @@server_uuid"), old_volume);
            let rows: Vec<u64> = green.query("SELECT id FROM writes").unwrap();
            let ids = BTreeSet::from_iter(rows.iter().copied());
            assert_eq!(ids.len(), rows.len(), "a write was repeated");
            assert_eq!(query_value(&mut green, "SELECT n FROM counter"), rows.len() as i64);
            for History { acknowledged, refused, .. } in &histories {
                assert_eq!(acknowledged.iter().find(|it| !ids.contains(&it.0)), None, "a write was lost");
                assert_eq!(refused.iter().find(|id| ids.contains(id)), None, "a refused write exists");
            }
        }
        let names: Vec<String> = members(&cluster.status(), "instances").map(name_of).collect();
        assert_eq!(names, ["it-0", "it-1"]);
        let public = cluster.status()["cluster"].clone();
        cluster.playground(&["down", "--keep-data"]);
        cluster.restart();
        assert_eq!(cluster.status()["cluster"], public);
        cluster.playground(&["snapshot", "last"]);
        cluster.playground(&["down"]);
        let files: Vec<_> = fs::read_dir(cluster.data()).unwrap().map(|it| it.unwrap().file_name()).collect();
        assert_eq!(files, ["snapshots"]);
        assert!(cluster.playground(&["snapshots"]).contains("last"));
    });
}

/// Returns the address that the playground's hosts file has for a name.
fn resolve(cluster: &PlaygroundFixture, name: &str) -> Option<String> {
    let hosts = fs::read_to_string(cluster.data().join("hosts")).unwrap();
    hosts.lines().filter_map(|line| line.split_once("  ")).find(|it| it.1 == name).map(|it| it.0.to_owned())
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs all of 127.0.0.0/8")]
fn upgrade_with_a_schema_change_survives_a_restart_and_moves_the_names() {
    const DOMAIN: [&str; 2] = ["--domain", "borealis.test"];
    let cluster = PlaygroundFixture::up(&manifest(1), &DOMAIN);
    run(&mut cluster.connect("cluster"), "CREATE TABLE t (id INT PRIMARY KEY)");
    let blue_address = resolve(&cluster, "it.cluster-borealis.test").expect("blue has the name");
    let options = [
        "--engine-version=8.4",
        "--parameter=require_secure_transport=OFF",
        "--parameter=max_connections=77",
    ];
    cluster.playground(&[&["blue-green", "create"][..], &options].concat());
    let mut green = connect_to(&cluster, "green");
    assert_eq!(error_code(&green.query_drop("ALTER TABLE t ADD note INT DEFAULT 7")), Some(1290));
    run(&mut green, "CALL mysql.rds_set_read_only(0)");
    run(&mut green, "ALTER TABLE t ADD note INT DEFAULT 7");
    let green_name = name_of(&deployment(&cluster)["green"]);
    let green_instance = format!("{}.borealis.test", green_name.replace("it-green", "it-0-green"));
    let green_names = [format!("{green_name}.cluster-borealis.test"), green_instance];

    cluster.playground(&["down", "--keep-data"]);
    assert_eq!(deployment(&cluster)["green"]["running"], false);
    cluster.playground(&[&["up", "--detach", "--port", "0"][..], &DOMAIN].concat());
    wait_for_state(&cluster, "Available");
    let green_addresses =
        green_names.clone().map(|name| resolve(&cluster, &name).expect("green has the name"));
    let (mut client, mut monitor) = (cluster.connect("cluster"), cluster.connect("cluster"));
    let status = "SELECT MAX(status) FROM mysql.rds_topology";
    assert_eq!(text(&mut monitor, status), "AVAILABLE");
    run(&mut client, "INSERT INTO t VALUES (1)");
    let output = cluster.playground(&["blue-green", "switchover"]);
    assert!(
        output.contains("\nBinary log coordinates in green environment after switchover: file "),
        "{output}"
    );

    let public_names = ["it.cluster-borealis.test", "it-0.borealis.test"];
    assert_eq!(public_names.map(|name| resolve(&cluster, name)), green_addresses.map(Some));
    assert_eq!(green_names.map(|name| resolve(&cluster, &name)), [None, None]);
    assert_eq!(resolve(&cluster, "it-old1.cluster-borealis.test"), Some(blue_address));
    let summary = "SELECT CONCAT_WS(' ', LEFT(VERSION(), 3), @@aurora_server_id, @@max_connections, \
                   @@event_scheduler, (SELECT note FROM t), \
                   (SELECT GROUP_CONCAT(server_id) FROM information_schema.replica_host_status))";
    assert_eq!(text(&mut cluster.connect("cluster"), summary), "8.4 it-0 77 ON 7 it-0");
    wait_for_state(&cluster, "SwitchoverCompleted");
    assert!(text(&mut monitor, status).starts_with("SWITCHOVER_"));
    assert!(client.query_drop("SELECT 1").is_err());
    let old = address_of(&cluster, "blue");
    assert!(refusal(&cluster, &["blue-green", "delete", "--delete-green"]).contains("only old blue"));
    assert!(refusal(&cluster, &["down", "--cluster", "it-old1"]).contains("blue-green delete"));
    cluster.playground(&["blue-green", "delete"]);
    let mut old = Conn::new(old).unwrap();
    assert_eq!(text(&mut old, "SELECT @@aurora_server_id"), "it-0-old1");
    run(&mut old, "INSERT INTO t VALUES (2)");
    cluster.playground(&["down", "--cluster", "it-old1"]);
    assert_eq!(resolve(&cluster, "it-old1.cluster-borealis.test"), None);
    assert!(cluster.data().join("tls/ca.crt").exists() && !cluster.data().join("storage").exists());
    run(&mut cluster.connect("cluster"), "INSERT INTO t VALUES (2, 2)");
    let downgrade = refusal(&cluster, &["blue-green", "create", "--engine-version", "8.0"]);
    assert!(downgrade.contains("cannot be older"), "{downgrade}");
}

#[test]
fn newer_green_gets_exactly_the_changes_that_blue_has_made() {
    let cluster = PlaygroundFixture::up(&manifest(1), &[]);
    let mut admin = cluster.connect("cluster");
    for statement in [
        "SET GLOBAL log_bin_trust_function_creators = 1, GLOBAL event_scheduler = ON",
        "CREATE DATABASE secret",
        "CREATE TABLE secret.s (id INT)",
        "CREATE USER dev IDENTIFIED BY 'secret'",
        "GRANT CREATE, ALTER, DROP, INSERT, CREATE ROUTINE ON app.* TO dev",
        "CREATE TABLE t (n INT, made TIMESTAMP, day DATE AS (DATE(made)) STORED, doc JSON)",
        "SET time_zone = '+05:00'",
        "INSERT INTO t (n, made, doc) VALUES (0, '2020-01-02 01:00', JSON_ARRAY(19.90, 12345678901234567890.1))",
    ] {
        run(&mut admin, statement);
    }
    cluster.playground(&[
        "blue-green",
        "create",
        "--engine-version=8.4",
        "--parameter=require_secure_transport=OFF",
    ]);
    let mut dev = Conn::new(cluster.address("cluster").user(Some("dev")).pass(Some("secret"))).unwrap();
    run(&mut dev, "CREATE TABLE a (id INT)");
    run(&mut dev, "RENAME TABLE a TO b /*!80400 , secret.s TO app.stolen */");
    run(&mut dev, "CREATE PROCEDURE p() DO 1");
    run(&mut admin, "CREATE EVENT once ON SCHEDULE AT NOW() DO DO 1");
    wait_for_value(&mut admin, "SELECT COUNT(*) FROM information_schema.events", 0);
    run(&mut admin, "UPDATE t SET n = 1");

    let mut green = connect_to(&cluster, "green");
    wait_for_value(&mut green, "SELECT n FROM t", 1);
    assert_eq!(
        text(&mut green, "SELECT CONCAT(day, doc) FROM t"),
        "2020-01-02[19.90, 12345678901234567890.1]"
    );
    assert_eq!(query_value(&mut green, "SELECT COUNT(*) FROM secret.s"), 0);
    let mut dev = Conn::new(address_of(&cluster, "green").user(Some("dev")).pass(Some("secret"))).unwrap();
    run(&mut dev, "CALL p()");
}

#[test]
fn blue_stays_writable_after_a_timeout_and_with_broken_replication() {
    let cluster = PlaygroundFixture::up(&manifest(1), &[]);
    run(&mut cluster.connect("cluster"), "CREATE TABLE t (id INT PRIMARY KEY)");
    assert!(refusal(&cluster, &["blue-green", "create", "--parameter", "no_such=1"]).contains("no_such"));
    cluster.playground(&["blue-green", "create"]);
    assert!(refusal(&cluster, &["blue-green", "create"]).contains("already part"));
    // The announcement alone takes longer than this.
    let output = cluster.try_playground(&["blue-green", "switchover", "--timeout", "1"]);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1) && errors.contains("rolled back: the switchover timed out"),
        "{errors}"
    );
    let (mut blue, mut green) = (cluster.connect("cluster"), connect_to(&cluster, "green"));
    run(&mut blue, "INSERT INTO t VALUES (1)");
    wait_for_value(&mut green, "SELECT COUNT(*) FROM t", 1);

    poll(DEFAULT_TIMEOUT, || green.query_drop("CALL mysql.rds_set_read_only(0)").ok()).unwrap();
    run(&mut green, "INSERT INTO t VALUES (2)");
    run(&mut blue, "INSERT INTO t VALUES (2)");
    let report = wait_for_state(&cluster, "InvalidConfiguration");
    assert!(refusal(&cluster, &["blue-green", "switchover"]).contains("error 1062"));
    assert!(refusal(&cluster, &["blue-green", "delete", "--delete-old"]).contains("only green"));
    cluster.playground(&["blue-green", "delete", "--delete-green"]);
    assert!(!fs::exists(report["green"]["dataDir"].as_str().unwrap()).unwrap());
    run(&mut blue, "INSERT INTO t VALUES (3)");
}

#[test]
fn blocked_green_is_named_and_a_gtid_reader_continues_after_the_switchover() {
    let cluster =
        PlaygroundFixture::up(&TestManifest { extra_spec: crate::binary_log::LOG_ON, ..manifest(1) }, &[]);
    let replica = cluster.start_sibling(&TestManifest::small().yaml(), &[]);
    let (mut blue, mut reader) = (cluster.connect("cluster"), replica.connect("cluster"));
    follow(&mut reader, &login_of(&cluster), &json!({ "after_gtids": "" }));
    run(&mut blue, "CREATE TABLE t (n INT); INSERT INTO t VALUES (1)");
    cluster.playground(&["blue-green", "create"]);
    wait_for_value(&mut reader, "SELECT SUM(n) FROM t", 1);
    // The reader gets the later transactions of blue from green's log.
    run(&mut reader, "STOP REPLICA");

    let mut tester = connect_to(&cluster, "green");
    run(&mut tester, "BEGIN; SELECT * FROM t");
    run(&mut blue, "ALTER TABLE t ADD note TEXT; INSERT INTO t (n) VALUES (10)");
    let errors = refusal(&cluster, &["blue-green", "switchover", "--timeout", "4"]);
    let cause =
        format!("applying ALTER TABLE t, and waiting for a lock of connection {}", tester.connection_id());
    assert!(errors.contains(&format!("timed out: green is {cause}")), "{errors}");
    // A fence would have closed this connection.
    run(&mut blue, "INSERT INTO t (n) VALUES (100)");
    run(&mut tester, "ROLLBACK");

    cluster.playground(&["blue-green", "switchover"]);
    run(&mut connect_to(&cluster, "green"), "INSERT INTO t (n) VALUES (1000)");
    run(&mut reader, "START REPLICA");
    wait_for_value(&mut reader, "SELECT SUM(n) FROM t", 1111);
}

#[test]
fn green_stops_before_a_value_lands_in_another_column() {
    let cluster = PlaygroundFixture::up(&manifest(1), &[]);
    let mut blue = cluster.connect("cluster");
    run(&mut blue, "CREATE TABLE t (a INT, b INT)");
    cluster.playground(&["blue-green", "create"]);
    let mut green = connect_to(&cluster, "green");
    run(&mut green, "CALL mysql.rds_set_read_only(0); ALTER TABLE t ADD extra INT AFTER a");
    for (change, row) in [
        ("INSERT INTO t VALUES (1, 2)", "a = 1 AND b = 2"),
        ("ALTER TABLE t ADD c INT; INSERT INTO t VALUES (3, 4, 5)", "a = 3 AND b = 4 AND c = 5"),
    ] {
        run(&mut blue, change);
        wait_for_status(&mut green, "Last_SQL_Errno", "13146");
        run(&mut green, "ALTER TABLE t DROP extra; ALTER TABLE t ADD extra INT");
        run(&mut green, "CALL mysql.rds_start_replication");
        wait_for_value(&mut green, &format!("SELECT COUNT(*) FROM t WHERE {row} AND extra IS NULL"), 1);
    }
}

#[test]
fn deployment_requires_the_binary_log_and_single_master_mode() {
    let multi_master = TestManifest { mode: "MultiMaster", ..TestManifest::small() };
    for (manifest, reason) in [(TestManifest::small(), "binlog_format"), (multi_master, "single-master")] {
        let cluster = PlaygroundFixture::up(&manifest, &[]);
        let errors = refusal(&cluster, &["blue-green", "create"]);
        assert!(errors.contains(reason), "{errors}");
        assert!(refusal(&cluster, &["blue-green", "status"]).contains("there is no deployment"));
    }
}

#[test]
fn manifest_starts_and_ends_replication() {
    let source = PlaygroundFixture::up(&manifest(1), &[]);
    let (mut writer, status) = (source.connect("cluster"), source.status());
    let position: mysql::Row = writer.query_first("SHOW MASTER STATUS").unwrap().unwrap();
    let (file, offset): (String, u64) = (position.get(0).unwrap(), position.get(1).unwrap());
    run(&mut writer, "CREATE TABLE t (id INT PRIMARY KEY)");
    run(&mut writer, "INSERT INTO t VALUES (1)");
    let (plain, port, password) =
        (TestManifest::small().yaml(), &status["cluster"]["port"], &status["credentials"]["password"]);
    let yaml = format!(
        "{plain}  replication: {{host: 127.0.0.1, port: {port}, secretName: source, tls: Required, \
         logFile: {file}, logPosition: {offset}}}\n---\napiVersion: v1\nkind: Secret\nmetadata: {{name: source}}\n\
         stringData: {{username: admin, password: {password}}}\n"
    );
    let replica = source.start_sibling(&yaml, &[]);
    let mut reader = replica.connect("cluster");
    wait_for_value(&mut reader, "SELECT COUNT(*) FROM t", 1);
    replica.wait_for("running replication", |it| it["replication"]["state"] == "Running");
    run(&mut reader, "INSERT INTO t VALUES (2)");
    run(&mut writer, "INSERT INTO t VALUES (2)");
    replica.wait_for("the error", |it| it["replication"]["error"]["code"] == 1062);
    assert!(replica.playground(&["status"]).contains("has stopped: error 1062"));
    replica.playground(&["down", "--keep-data"]);
    replica.replace_manifest(&plain);
    replica.restart();
    let row: Option<mysql::Row> = replica.connect("cluster").query_first("SHOW REPLICA STATUS").unwrap();
    assert!(row.is_none(), "{row:?}");
}

#[test]
fn snapshots_outlast_a_switchover_and_old_blue() {
    let cluster = PlaygroundFixture::up(&manifest(1), &[]);
    let insert = |id: u8| run(&mut cluster.connect("cluster"), &format!("INSERT INTO t VALUES ({id})"));
    let restore = |name: &str| {
        cluster.playground(&["restore", name]);
        // The restored cluster accepts writes, although the snapshot may have been taken during a deployment.
        insert(9);
        text(&mut cluster.connect("cluster"), "SELECT CONCAT(LEFT(VERSION(), 4), GROUP_CONCAT(id)) FROM t")
    };
    let listed = || {
        let listing = serde_json::from_str(&cluster.playground(&["snapshots", "-o", "json"])).unwrap();
        let names = members(&listing, "snapshots").map(name_of);
        Vec::from_iter(names.filter(|name| !name.starts_with("before-restore")))
    };
    run(&mut cluster.connect("cluster"), "CREATE TABLE t (id INT PRIMARY KEY)");
    insert(1);
    cluster.playground(&["snapshot", "before"]);
    let options = ["--engine-version=8.4", "--parameter=require_secure_transport=OFF"];
    cluster.playground(&[&["blue-green", "create"][..], &options].concat());
    insert(2);
    cluster.playground(&["snapshot", "ready"]);
    insert(3);
    cluster.playground(&["blue-green", "switchover"]);
    assert_eq!(listed(), ["before", "ready"]);
    insert(4);
    cluster.playground(&["snapshot", "ready"]);
    assert_eq!(restore("before"), "8.4.1,9");
    assert_eq!(restore("ready@original"), "8.4.1,2,9");
    assert_eq!(deployment(&cluster)["state"], "SwitchoverCompleted");
    cluster.playground(&["blue-green", "delete", "--delete-old"]);

    assert_eq!(listed(), ["before", "ready@original", "ready"]);
    assert!(cluster.playground(&["verify", "--only", "snapshots"]).contains("snapshots/before"));
    assert_eq!(restore("ready@original"), "8.4.1,2,9");
    assert_eq!(restore("ready"), "8.4.1,2,3,4,9");
    cluster.playground(&["snapshots", "before", "--delete"]);
    cluster.playground(&["down"]);
    assert_eq!(listed(), ["ready-old1", "ready"]);
}
