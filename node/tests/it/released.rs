//! What each release has stored is answered as by that release, from the first statement on. `node/tests/released` has a
//! volume of each, what made it, questions and the right answers; `make volume` adds the next one.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use mysql::prelude::Queryable;

use crate::harness::{Cluster, DEADLINE, WINDOW, members, poll, port_of, run, value};

const RELEASES: [&str; 3] = ["f42e9e9", "07946d1", "4134f1c"];
/// Builds of which there is a snapshot.
const SNAPSHOTS: [&str; 2] = ["70af592", "4134f1c"];
/// Releases whose volume comes with an archive and with a snapshot named `loaded`.
const WITH_HISTORY: [&str; 1] = ["4134f1c"];

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)
}

fn text_of(name: &str) -> String {
    // Blobs are among the answers.
    String::from_utf8_lossy(&std::fs::read(file(name)).expect("it is in the repository")).into_owned()
}

fn cluster_of(release: &str) -> Cluster {
    Cluster::on_files(&text_of("stored.yaml"), &file(&format!("{release}.tar.xz")))
}

/// What the mysql client prints.
fn answers(cluster: &Cluster, instance: &str, questions: &str) -> String {
    let state = cluster.status();
    let one = members(&state, "instances").find(|one| one["name"] == instance).expect("it is there");
    let text = |key: &str| state["credentials"][key].as_str().expect("it has credentials").to_owned();
    let output = Command::new("mysql")
        .args(["--no-defaults", "--force", "--default-character-set=utf8mb4", "--host=127.0.0.1"])
        .arg(format!("--port={}", port_of(&one["port"])))
        .arg(format!("--user={}", text("user")))
        .env("MYSQL_PWD", text("password"))
        .stdin(std::fs::File::open(file(questions)).expect("it is in the repository"))
        .stderr(Stdio::inherit())
        .output();
    String::from_utf8_lossy(&output.expect("the mysql client is installed").stdout).into_owned()
}

/// Without the next AUTO_INCREMENT values: those releases did not store which they had given out.
fn without_numbers(text: &str) -> String {
    let rest = |part: &str| part.trim_start_matches(|c: char| c.is_ascii_digit()).to_owned();
    text.split("AUTO_INCREMENT=").map(rest).collect::<Vec<_>>().join("AUTO_INCREMENT=")
}

fn is_answered_rightly(cluster: &Cluster, release: &str, instance: &str) {
    let expected = without_numbers(&text_of(&format!("{release}.answers")));
    let found = without_numbers(&answers(cluster, instance, &format!("{release}.ask.sql")));
    for (place, (expected, found)) in expected.lines().zip(found.lines()).enumerate() {
        assert_eq!(expected, found, "{release} on {instance}, line {}", place + 1);
    }
    assert_eq!(expected.lines().count(), found.lines().count(), "{release} on {instance}");
}

#[test]
fn volumes_of_every_release_are_answered_rightly_at_once_on_every_instance() {
    for release in RELEASES {
        let cluster = cluster_of(release);
        let writer = cluster.writer();
        is_answered_rightly(&cluster, release, &writer);
        is_answered_rightly(&cluster, release, &cluster.replica());
        let mut client = cluster.connect("cluster");
        let twice = client.query_drop("INSERT INTO kept.many VALUES (9999, 'TEXT 000130', 1)");
        let error = twice.expect_err("a UNIQUE key has it").to_string();
        assert!(error.contains("1062"), "{error}");
        let done = || cluster.http(&writer, "/v1/status").contains("\"outdated_tables\":0").then_some(());
        assert!(poll(DEADLINE, done).is_some(), "all of {release} is stored anew in the end");
        is_answered_rightly(&cluster, release, &writer);
    }
}

#[test]
fn a_released_view_which_is_kept_as_it_was_typed_names_its_tables() {
    let cluster = cluster_of("07946d1");
    let used =
        "SELECT TABLE_NAME FROM information_schema.VIEW_TABLE_USAGE WHERE VIEW_NAME = 'of_two' ORDER BY 1";
    let used: Vec<String> = cluster.connect("cluster").query(used).expect("the catalog can be read");
    assert_eq!(used, ["child", "parent"]);
}

#[test]
fn a_cluster_that_begins_from_a_snapshot_of_an_earlier_build_answers_as_that() {
    for build in SNAPSHOTS {
        let snapshot = file(&format!("{build}.snapshot.xz"));
        let cluster = Cluster::from_snapshot(&text_of("stored.yaml"), &snapshot);
        is_answered_rightly(&cluster, build, &cluster.writer());
        is_answered_rightly(&cluster, build, &cluster.replica());
    }
}

#[test]
fn a_clone_of_a_released_volume_answers_as_that() {
    let release = RELEASES[0];
    let clone = cluster_of(release).clone_with(&[]);
    is_answered_rightly(&clone, release, &clone.writer());
}

#[test]
fn a_released_volume_goes_back_to_its_first_moment_and_answers_as_then() {
    for release in RELEASES.into_iter().filter(|release| !WITH_HISTORY.contains(release)) {
        let cluster =
            Cluster::on_files(&(text_of("stored.yaml") + WINDOW), &file(&format!("{release}.tar.xz")));
        cluster.marked();
        run(&mut cluster.connect("cluster"), "DROP DATABASE kept");
        // Its tables may not have been stored anew by then.
        let (first, _) = cluster.archive().spans().expect("it reads")[0];
        cluster.playground(&["backtrack", "--to", &first.to_string()]);
        is_answered_rightly(&cluster, release, &cluster.writer());
        is_answered_rightly(&cluster, release, &cluster.replica());
    }
}

#[test]
fn a_released_snapshot_and_a_released_archive_are_restored() {
    for release in WITH_HISTORY {
        // This manifest has no backtrack window, which would prune the old history at once.
        let cluster = cluster_of(release);
        let (_, last) = *cluster.archive().spans().expect("it reads").last().expect("it has history");
        for way_back in [&["restore", "loaded"][..], &["backtrack", "--to", &last.to_string()]] {
            run(&mut cluster.connect("cluster"), "DROP DATABASE kept");
            cluster.playground(way_back);
            is_answered_rightly(&cluster, release, &cluster.writer());
            is_answered_rightly(&cluster, release, &cluster.replica());
        }
    }
}

#[test]
fn an_export_of_a_released_volume_answers_as_that() {
    for release in [RELEASES[0], WITH_HISTORY[0]] {
        let cluster = cluster_of(release);
        let exported = cluster.data().with_file_name("exported");
        let exported = exported.to_str().expect("temporary paths are text");
        cluster.playground(&["snapshot", "--output", exported]);
        let begun = cluster.beside(&text_of("stored.yaml"), &["--seed", exported]);
        is_answered_rightly(&begun, release, &begun.writer());
    }
}

#[test]
fn a_writer_that_dies_while_it_brings_an_old_volume_up_to_date_leaves_nothing_wrong() {
    let release = RELEASES[0];
    let cluster = cluster_of(release);
    for _ in 0..3 {
        // While the other one is still starting, whoever was killed may write again itself.
        cluster.wait_until_ready();
        let writer = cluster.writer();
        cluster.playground(&["kill", &writer]);
        cluster.playground(&["start", &writer]);
        cluster.wait_for_another_writer(&writer);
        is_answered_rightly(&cluster, release, &cluster.writer());
    }
    let mut client = cluster.connect("cluster");
    run(&mut client, "UPDATE kept.words SET w = CONCAT(w, '!') WHERE w = 'ANGSTROM'");
    assert_eq!(value(&mut client, "SELECT n FROM kept.words WHERE w = 'Ångström!'"), 2);
    run(&mut client, "ALTER TABLE kept.many ADD COLUMN c INT, ADD KEY (a, b)");
    assert_eq!(
        value(&mut client, "SELECT COUNT(*) FROM kept.many FORCE INDEX (a_2) WHERE a LIKE 'text%'"),
        3600
    );
}
