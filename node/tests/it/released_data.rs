//! Data stored by each earlier release must give the same query results as in that release, from the first
//! statement on. For each release, `node/tests/released` has a volume, the SQL that created it, queries and
//! their expected results. `make volume` adds the next release.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use mysql::prelude::Queryable;
use mysql::{Conn, Row};

use crate::binary_log;
use crate::harness::{
    BACKTRACK_WINDOW, DEFAULT_TIMEOUT, PlaygroundFixture, members, poll, port_of, query_value, run,
};
use crate::prerequisites::are_installed;

const RELEASES: [&str; 7] = ["f42e9e9", "07946d1", "4134f1c", "b1a5f53", "352d208", "953ef06", "2c793b6"];
/// Builds for which a snapshot file exists.
const SNAPSHOTS: [&str; 6] = ["70af592", "4134f1c", "b1a5f53", "352d208", "953ef06", "2c793b6"];
/// Releases whose volume comes with an archive and with a snapshot named `loaded`.
const WITH_HISTORY: [&str; 5] = ["4134f1c", "b1a5f53", "352d208", "953ef06", "2c793b6"];

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)
}

fn text_of(name: &str) -> String {
    // The expected results contain binary data.
    String::from_utf8_lossy(&std::fs::read(file(name)).expect("it is in the repository")).into_owned()
}

fn start_from_release(release: &str) -> PlaygroundFixture {
    PlaygroundFixture::from_data_archive(&text_of("stored.yaml"), &file(&format!("{release}.tar.xz")))
}

/// Runs a query file with the `mysql` client and returns its output.
fn run_queries(cluster: &PlaygroundFixture, instance: &str, query_file: &str) -> String {
    let state = cluster.status();
    let one = members(&state, "instances").find(|one| one["name"] == instance).expect("it is there");
    let text = |key: &str| state["credentials"][key].as_str().expect("it has credentials").to_owned();
    let output = Command::new("mysql")
        .args(["--no-defaults", "--force", "--default-character-set=utf8mb4", "--host=127.0.0.1"])
        .arg(format!("--port={}", port_of(&one["port"])))
        .arg(format!("--user={}", text("user")))
        .env("MYSQL_PWD", text("password"))
        .stdin(std::fs::File::open(file(query_file)).expect("it is in the repository"))
        .stderr(Stdio::inherit())
        .output();
    String::from_utf8_lossy(&output.expect("the mysql client is installed").stdout).into_owned()
}

/// Removes the next AUTO_INCREMENT values, because earlier releases did not store which values they had
/// allocated.
fn strip_auto_increment(text: &str) -> String {
    let rest = |part: &str| part.trim_start_matches(|c: char| c.is_ascii_digit()).to_owned();
    text.split("AUTO_INCREMENT=").map(rest).collect::<Vec<_>>().join("AUTO_INCREMENT=")
}

fn assert_expected_results(cluster: &PlaygroundFixture, release: &str, instance: &str) {
    let expected = strip_auto_increment(&text_of(&format!("{release}.answers")));
    let found = strip_auto_increment(&run_queries(cluster, instance, &format!("{release}.ask.sql")));
    for (line_index, (expected, found)) in expected.lines().zip(found.lines()).enumerate() {
        assert_eq!(expected, found, "{release} on {instance}, line {}", line_index + 1);
    }
    assert_eq!(expected.lines().count(), found.lines().count(), "{release} on {instance}");
}

#[test]
fn volumes_of_every_release_give_correct_results_on_every_instance() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    for release in RELEASES {
        let cluster = start_from_release(release);
        let writer = cluster.writer();
        assert_expected_results(&cluster, release, &writer);
        assert_expected_results(&cluster, release, &cluster.replica());
        let mut client = cluster.connect("cluster");
        let twice = client.query_drop("INSERT INTO kept.many VALUES (9999, 'TEXT 000130', 1)");
        let error = twice.expect_err("a UNIQUE key has it").to_string();
        assert!(error.contains("1062"), "{error}");
        let done = || cluster.http(&writer, "/v1/status").contains("\"outdated_tables\":0").then_some(());
        assert!(poll(DEFAULT_TIMEOUT, done).is_some(), "all tables of {release} are eventually rewritten");
        assert_expected_results(&cluster, release, &writer);
    }
}

#[test]
fn released_view_stored_as_source_text_reports_its_tables() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    let cluster = start_from_release("07946d1");
    let used =
        "SELECT TABLE_NAME FROM information_schema.VIEW_TABLE_USAGE WHERE VIEW_NAME = 'of_two' ORDER BY 1";
    let used: Vec<String> = cluster.connect("cluster").query(used).expect("the catalog can be read");
    assert_eq!(used, ["child", "parent"]);
}

#[test]
fn released_unique_multi_valued_index_and_json_schema_check_are_enforced() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    let cluster = start_from_release("b1a5f53");
    let mut client = cluster.connect("cluster");
    for (statement, code) in [
        ("INSERT INTO kept.tagged VALUES (3, '[4, 2]')", "1062"),
        ("INSERT INTO kept.checked VALUES (2, '{}')", "3819"),
    ] {
        let error = client.query_drop(statement).expect_err("the row violates a constraint").to_string();
        assert!(error.contains(code), "{statement}: {error}");
    }
    run(&mut client, "INSERT INTO kept.tagged VALUES (3, '[4, 5]')");
    assert_eq!(query_value(&mut client, "SELECT id FROM kept.tagged WHERE 5 MEMBER OF (tags)"), 3);
}

#[test]
fn released_replication_source_and_dual_password_are_kept() {
    if !are_installed(&["xz"]) {
        return;
    }
    let manifest = text_of("stored-with-binary-log.yaml");
    let cluster = PlaygroundFixture::from_data_archive(&manifest, &file("953ef06.tar.xz"));
    let status: Option<Row> = cluster.connect("cluster").query_first("SHOW REPLICA STATUS").expect("it runs");
    let status = status.expect("the source is still set");
    for (column, expected) in [
        ("Source_Host", "127.0.0.1"),
        ("Source_Port", "1"),
        ("Source_User", "replica"),
        ("Relay_Source_Log_File", "binlog.000042"),
        ("Exec_Source_Log_Pos", "157"),
        ("Source_Log_File", "binlog.000042"),
        ("Read_Source_Log_Pos", "157"),
        ("Replica_IO_Running", "No"),
        ("Replica_SQL_Running", "No"),
    ] {
        assert_eq!(status.get::<String, _>(column).as_deref(), Some(expected), "{column}");
    }
    for (password, is_valid) in [("Secret-3", true), ("Secret-4", true), ("Secret-5", false)] {
        let login =
            cluster.address("cluster").user(Some("rotating")).pass(Some(password)).db_name(None::<&str>);
        assert_eq!(Conn::new(login).is_ok(), is_valid, "{password}");
    }
}

#[test]
fn released_copy_equals_its_template_after_a_reset() {
    if !are_installed(&["xz"]) {
        return;
    }
    let from_snapshot =
        || PlaygroundFixture::from_snapshot(&text_of("stored.yaml"), &file("2c793b6.snapshot.xz"));
    for cluster in [start_from_release("2c793b6"), from_snapshot()] {
        let mut client = cluster.connect("cluster");
        let contents = |client: &mut Conn, database: &str| {
            ["customers", "orders", "untouched", "buyers"].map(|table| {
                let rows: Vec<Row> =
                    client.query(format!("SELECT * FROM {database}.{table} ORDER BY 1")).expect("it exists");
                rows.into_iter().map(Row::unwrap).collect::<Vec<_>>()
            })
        };
        let template = contents(&mut client, "origin");
        assert_ne!(contents(&mut client, "changed_copy"), template);
        for copy in ["changed_copy", "reset_copy"] {
            run(&mut client, &format!("RESET DATABASE {copy}"));
            assert_eq!(contents(&mut client, copy), template, "{copy}");
        }
        run(&mut client, "INSERT INTO changed_copy.customers (name) VALUES ('third')");
        assert_eq!(query_value(&mut client, "SELECT MAX(id) FROM changed_copy.customers"), 3);
        assert_eq!(contents(&mut client, "origin"), template);
    }
}

#[test]
fn snapshot_of_earlier_build_gives_the_same_results() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    for build in SNAPSHOTS {
        let snapshot = file(&format!("{build}.snapshot.xz"));
        let cluster = PlaygroundFixture::from_snapshot(&text_of("stored.yaml"), &snapshot);
        assert_expected_results(&cluster, build, &cluster.writer());
        assert_expected_results(&cluster, build, &cluster.replica());
    }
}

#[test]
fn clone_of_released_volume_gives_the_same_results() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    for release in [RELEASES[0], RELEASES[RELEASES.len() - 1]] {
        let clone = start_from_release(release).clone_with(&[]);
        assert_expected_results(&clone, release, &clone.writer());
    }
}

#[test]
fn released_volume_backtracks_to_earliest_restorable_time() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    for release in RELEASES.into_iter().filter(|release| !WITH_HISTORY.contains(release)) {
        let cluster = PlaygroundFixture::from_data_archive(
            &(text_of("stored.yaml") + BACKTRACK_WINDOW),
            &file(&format!("{release}.tar.xz")),
        );
        cluster.wait_for_restore_point();
        run(&mut cluster.connect("cluster"), "DROP DATABASE kept");
        // The tables may not have been rewritten in the new format by that time.
        let (first, _) = cluster.archive().restorable_ranges().expect("it reads")[0];
        cluster.playground(&["backtrack", "--to", &first.to_string()]);
        assert_expected_results(&cluster, release, &cluster.writer());
        assert_expected_results(&cluster, release, &cluster.replica());
    }
}

#[test]
fn a_released_snapshot_and_a_released_archive_are_restored() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    for release in WITH_HISTORY {
        // This manifest has no backtrack window, which would prune the old history at once.
        let cluster = start_from_release(release);
        let (_, last) =
            *cluster.archive().restorable_ranges().expect("it reads").last().expect("it has history");
        for way_back in [&["restore", "loaded"][..], &["backtrack", "--to", &last.to_string()]] {
            run(&mut cluster.connect("cluster"), "DROP DATABASE kept");
            cluster.playground(way_back);
            assert_expected_results(&cluster, release, &cluster.writer());
            assert_expected_results(&cluster, release, &cluster.replica());
        }
    }
}

#[test]
fn export_of_released_volume_gives_the_same_results() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    for release in [RELEASES[0]].into_iter().chain(WITH_HISTORY) {
        let cluster = start_from_release(release);
        let exported = cluster.data().with_file_name("exported");
        let exported = exported.to_str().expect("temporary paths are text");
        cluster.playground(&["snapshot", "--export", exported]);
        let begun = cluster.start_sibling(&text_of("stored.yaml"), &["--from-snapshot", exported]);
        assert_expected_results(&begun, release, &begun.writer());
    }
}

#[test]
fn writer_crash_during_volume_upgrade_leaves_data_correct() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    let release = RELEASES[0];
    let cluster = start_from_release(release);
    for _ in 0..3 {
        cluster.wait_until_ready();
        let writer = cluster.writer();
        cluster.playground(&["kill", &writer]);
        cluster.wait_for_another_writer(&writer);
        cluster.playground(&["start", &writer]);
        assert_expected_results(&cluster, release, &cluster.writer());
    }
    let mut client = cluster.connect("cluster");
    run(&mut client, "UPDATE kept.words SET w = CONCAT(w, '!') WHERE w = 'ANGSTROM'");
    assert_eq!(query_value(&mut client, "SELECT n FROM kept.words WHERE w = 'Ångström!'"), 2);
    run(&mut client, "ALTER TABLE kept.many ADD COLUMN c INT, ADD KEY (a, b)");
    assert_eq!(
        query_value(&mut client, "SELECT COUNT(*) FROM kept.many FORCE INDEX (a_2) WHERE a LIKE 'text%'"),
        3600
    );
}

/// Returns the position at the start of a new file. The writer would soon close a released file itself, for its age.
fn start_new_log_file(client: &mut Conn) -> (String, u32) {
    binary_log::position(client);
    run(client, "FLUSH BINARY LOGS");
    binary_log::position(client)
}

#[test]
fn binary_log_can_be_turned_on_for_every_release() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    for release in RELEASES {
        let cluster = PlaygroundFixture::from_data_archive(
            &(text_of("stored.yaml") + binary_log::LOG_ON),
            &file(&format!("{release}.tar.xz")),
        );
        let (mut client, writer) = (cluster.connect("cluster"), cluster.writer());
        let start = start_new_log_file(&mut client);
        let is_upgraded =
            || cluster.http(&writer, "/v1/status").contains("\"outdated_tables\":0").then_some(());
        poll(DEFAULT_TIMEOUT, is_upgraded).expect("all tables are rewritten");
        assert_expected_results(&cluster, release, &writer);
        run(&mut client, "DELETE FROM kept.many LIMIT 1");
        let tables = binary_log::shown(&mut client, &start, "Table_map");
        assert!(matches!(&tables[..], [table] if table.ends_with("(kept.many)")), "{release}: {tables:?}");
    }
}

#[test]
fn released_binary_log_stays_readable_and_is_continued() {
    if !are_installed(&["xz"]) {
        return;
    }
    const FILE: &str = "mysql-bin-changelog.000001";
    let cluster = PlaygroundFixture::from_data_archive(
        &text_of("stored-with-binary-log.yaml"),
        &file("352d208.tar.xz"),
    );
    let mut client = cluster.connect("cluster");
    let end = start_new_log_file(&mut client);
    run(&mut client, "CREATE USER cdc");
    run(&mut client, "GRANT REPLICATION SLAVE ON *.* TO cdc");
    let next = binary_log::shown(&mut client, &end, "Gtid");
    let expected = text_of("352d208.events");
    let expected: Vec<&str> = expected.lines().collect();
    for endpoint in ["cluster".to_owned(), cluster.replica()] {
        let events: Vec<(String, u64, String, u64, u32, String)> = cluster
            .connect(&endpoint)
            .query(format!("SHOW BINLOG EVENTS IN '{FILE}'"))
            .expect("the file exists");
        assert!(events.len() >= expected.len(), "{} events on {endpoint}", events.len());
        for ((file, start, kind, server, end, info), expected) in events.iter().zip(&expected) {
            // The expected events have the escapes of the `mysql` client.
            let info = info.replace('\\', "\\\\").replace('\n', "\\n");
            assert_eq!(format!("{file}\t{start}\t{kind}\t{server}\t{end}\t{info}"), *expected);
        }
    }
    let sent = binary_log::read(&cluster, "cluster", &(FILE.to_owned(), 4)).expect("the log is sent");
    // A dump begins with a rotation. Each event's header has its end position.
    let ends = sent[1..].iter().map(|event| u32::from_le_bytes(event[13..17].try_into().expect("4 bytes")));
    let expected_ends = expected.iter().map(|line| line.split('\t').nth(4).expect("a column").parse::<u32>());
    assert!(ends.map(Ok).take(expected.len()).eq(expected_ends));
    assert!(next[0].ends_with("24043ce2-530e-8000-8000-0000000029fb:73'"), "{next:?}");
}

#[test]
fn tables_left_in_need_of_repair_are_in_the_status_until_they_are_repaired() {
    if !are_installed(&["xz"]) {
        return;
    }
    let cluster =
        PlaygroundFixture::from_snapshot(&text_of("stored.yaml"), &file("352d208-mixed.snapshot.xz"));
    cluster.wait_for("a warning", |status| status["table_warnings"].is_array());
    assert_eq!(cluster.printed_status()["health"]["state"], "degraded");
    let warning = "Table 'app.menu' needs repair.";
    assert!(cluster.playground(&["status"]).contains(warning));
    assert!(cluster.http(&cluster.writer(), "/v1/status").contains(warning));
    let mut client = cluster.connect("cluster");
    run(&mut client, "DELETE FROM menu WHERE emoji = '🍣'");
    run(&mut client, "ALTER TABLE menu FORCE");
    assert_eq!(
        query_value(&mut client, "SELECT SUM(reactions.id) FROM menu JOIN reactions USING (emoji)"),
        2 + 3
    );
    cluster.wait_for("no warning", |_| cluster.printed_status()["health"]["state"] == "healthy");
}

#[test]
fn every_release_can_move_to_version_8_4() {
    if !are_installed(&["mysql", "xz"]) {
        return;
    }
    for release in RELEASES {
        let manifest = text_of("stored.yaml")
            + "  engineVersion: '8.4'\n  parameters: {require_secure_transport: 'OFF'}\n";
        let cluster = PlaygroundFixture::from_data_archive(&manifest, &file(&format!("{release}.tar.xz")));
        assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT VERSION() LIKE '8.4.%'"), 1);
        assert_expected_results(&cluster, release, &cluster.writer());
    }
}
