//! Storage node disks that are full, contain deleted rows, or have a newer format version.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, borealis_node, error_code, members, name_of, poll,
    query_value, run,
};
use crate::load::create_table;
use crate::tmpfs::Tmpfs;

/// Moves a stopped storage node's files to a small tmpfs. Returns `None` if one cannot be mounted.
pub(super) fn move_to_small_disk(path: &Path, mebibytes: u32) -> Option<Tmpfs> {
    let moved = path.with_extension("aside");
    std::fs::rename(path, &moved).expect("the node is stopped");
    let disk = Tmpfs::mount(path, mebibytes)?;
    // Sparse files stay sparse.
    let mut copy = Command::new("cp");
    let copied = copy.args(["-a", "--sparse=always"]).arg(moved.join(".")).arg(path).status();
    assert!(copied.expect("cp starts").success(), "the files do not fit");
    std::fs::remove_dir_all(moved).expect("copied");
    Some(disk)
}

/// A write must fail within this time, however many storage nodes have full disks.
const WRITE_FAILURE_TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn full_disks_fail_writes_quickly_allow_reads_and_recover() {
    let manifest = TestManifest { instances: 2, storage: 3, ..TestManifest::single_master() };
    let cluster = PlaygroundFixture::up(&manifest, &[]);
    create_table(&mut cluster.connect("cluster"));
    let mut connection = cluster.connect("cluster");
    (1..=50).for_each(|id| run(&mut connection, &format!("INSERT INTO journal VALUES ({id}, 'before')")));
    let names: Vec<String> = members(&cluster.status(), "storage").map(name_of).collect();
    let mut disks = Vec::new();
    for name in &names[1..] {
        cluster.playground(&["stop", name]);
        let Some(disk) = move_to_small_disk(&cluster.storage_dir(name), 96) else { return };
        disks.push(disk);
        cluster.playground(&["start", name]);
        cluster.wait_until_ready();
    }
    run(&mut connection, "INSERT INTO journal VALUES (51, 'on small disks')");
    disks.iter().for_each(Tmpfs::fill);
    cluster.wait_for("two full disks", |state| {
        members(state, "storage").filter(|one| one["state"] == "unready").count() == 2
    });

    for id in 1000..1005 {
        let started = Instant::now();
        let result = connection.query_drop(format!("INSERT INTO journal VALUES ({id}, 'no room')"));
        let took = started.elapsed();
        let text = result.as_ref().expect_err("two of three disks are full").to_string();
        println!("after {took:?}: {text}");
        assert!(took < WRITE_FAILURE_TIMEOUT, "{took:?}: {text}");
        assert_eq!(error_code(&result), Some(1030), "{text}");
        for part in ["storage node", "disk is full", "free some"] {
            assert!(text.contains(part), "{part:?} is not in {text:?}");
        }
        // Linearizable reads still work, on the writer and on a replica.
        assert_eq!(query_value(&mut connection, "SELECT COUNT(*) FROM journal"), 51);
        assert_eq!(query_value(&mut cluster.connect("reader"), "SELECT COUNT(*) FROM journal"), 51);
    }

    disks.iter().for_each(Tmpfs::empty);
    let mut id = 2000;
    let again = poll(DEFAULT_TIMEOUT, || {
        id += 1;
        connection.query_drop(format!("INSERT INTO journal VALUES ({id}, 'room again')")).ok()
    });
    assert!(again.is_some(), "no write worked after there was space");
    cluster.wait_until_ready();
    let one = format!("SELECT COUNT(*) FROM journal WHERE id BETWEEN 1000 AND 1999 OR id = {id}");
    assert_eq!(query_value(&mut connection, &one), 1, "a refused row is there, or the new one is not");
    assert_eq!(query_value(&mut connection, "SELECT COUNT(*) FROM journal WHERE id <= 51"), 51);
}

/// Runs a command on a path, and returns the first number in the last line of its output.
fn number(command: &[&str], path: &Path) -> u64 {
    let output = Command::new(command[0]).args(&command[1..]).arg(path).output().expect("it starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let number = text.lines().last().and_then(|line| line.split_whitespace().next()?.parse().ok());
    number.unwrap_or_else(|| panic!("{command:?} says {text:?}"))
}

#[test]
fn drop_and_truncate_work_on_full_disks_and_reclaim_space() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut connection = cluster.connect("cluster");
    let names: Vec<String> = members(&cluster.status(), "storage").map(name_of).collect();
    let dirs: Vec<PathBuf> = names[1..].iter().map(|name| cluster.storage_dir(name)).collect();
    let mut disks = Vec::new();
    for (name, dir) in names[1..].iter().zip(&dirs) {
        cluster.playground(&["stop", name]);
        // Large enough for the usual reserve of 64 MiB.
        let Some(disk) = move_to_small_disk(dir, 640) else { return };
        disks.push(disk);
        cluster.playground(&["start", name]);
        cluster.wait_until_ready();
    }
    cluster.wait_until_purging();
    for (table, rows) in [("kept", 1), ("dropped", 100), ("truncated", 100)] {
        run(&mut connection, &format!("CREATE TABLE {table} (id INT PRIMARY KEY AUTO_INCREMENT, v BLOB)"));
        let values = vec!["(RANDOM_BYTES(1000))"; 100].join(",");
        (0..rows).for_each(|_| run(&mut connection, &format!("INSERT INTO {table} (v) VALUES {values}")));
    }
    let used = |dir: &PathBuf| number(&["du", "-sm"], &dir.join("rows/keyspaces"));
    for (dir, name) in dirs.iter().zip(&names[1..]) {
        assert!(
            poll(DEFAULT_TIMEOUT, || (used(dir) >= 20).then_some(())).is_some(),
            "the rows are not flushed"
        );
        let ballast = number(&["df", "--output=avail", "--block-size=1048576"], dir) - 36;
        let mut fallocate = Command::new("fallocate");
        let filled = fallocate.args(["-l", &format!("{ballast}MiB")]).arg(dir.join("ballast")).status();
        assert!(filled.expect("fallocate starts").success());
        cluster.wait_for("a full disk", |state| {
            members(state, "storage").any(|one| name_of(one) == *name && one["state"] == "unready")
        });
        // The first full node misses this commit, and must fetch it before it can apply the deletions.
        let inserted = connection.query_drop("INSERT INTO truncated (v) VALUES ('more')");
        assert_eq!(error_code(&inserted), (*name == names[2]).then_some(1030));
    }

    run(&mut connection, "DROP TABLE dropped");
    run(&mut connection, "TRUNCATE TABLE truncated");
    // Up to 12 MiB of transaction records and 4 MiB of deleted rows are too little to start a compaction.
    for dir in &dirs {
        assert!(
            poll(3 * DEFAULT_TIMEOUT, || (used(dir) <= 16).then_some(())).is_some(),
            "{} MiB stay",
            used(dir)
        );
    }
    assert_eq!(query_value(&mut connection, "SELECT COUNT(*) FROM kept"), 100);
    assert_eq!(query_value(&mut connection, "SELECT COUNT(*) FROM truncated"), 0);
}

#[test]
fn two_writers_that_insert_and_delete_the_same_purged_keys_never_both_succeed() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { instances: 2, storage: 3, ..TestManifest::multi_master() },
        &[],
    );
    let names: Vec<String> = members(&cluster.status(), "instances").map(name_of).collect();
    run(&mut cluster.connect(&names[0]), "CREATE TABLE tokens (id INT PRIMARY KEY, owner INT, KEY (owner))");
    cluster.wait_until_purging();
    // Returns the number of rows that a writer inserted minus those that it deleted.
    let balance = |owner: usize| {
        let (mut connection, mut rows) = (cluster.connect(&names[owner]), 0);
        for round in 0..300 {
            let id = round / 2 % 3;
            let (statement, sign) = match (round + round / 7) % 2 {
                0 => (format!("INSERT INTO tokens VALUES ({id}, {owner})"), 1),
                _ => (format!("DELETE FROM tokens WHERE id = {id}"), -1),
            };
            let result = connection.query_drop(statement);
            assert!(matches!(error_code(&result), None | Some(1062 | 1213)), "{result:?}");
            rows += if result.is_ok() { sign * connection.affected_rows() as i64 } else { 0 };
        }
        rows
    };
    let rows = std::thread::scope(|scope| {
        let other = scope.spawn(|| balance(1));
        balance(0) + other.join().expect("no panic")
    });
    // The second instance reads from the storage nodes after this.
    cluster.playground(&["stop", &names[1]]);
    cluster.playground(&["start", &names[1]]);
    cluster.wait_until_ready();
    for (name, index) in names.iter().flat_map(|name| [(name, "PRIMARY"), (name, "owner")]) {
        let count = format!("SELECT COUNT(*) FROM tokens FORCE INDEX ({index}) WHERE owner >= 0");
        assert_eq!(query_value(&mut cluster.connect(name), &count), rows, "{name}, {index}");
    }
}

fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).expect("a directory").flatten() {
        let path = entry.path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.push((path.clone(), std::fs::read(&path).expect("a file")));
        }
    }
    found.sort();
    found
}

#[test]
fn storage_node_rejects_newer_disk_format_without_modifying_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // Simulate a future format version. The envelope around it never changes.
    let volume = "{\"content\": {\"format\": 99, \"cluster\": \"it\"}, \"crc32c\": 215732597}\n";
    std::fs::write(dir.path().join("volume.json"), volume).expect("written");
    std::fs::create_dir(dir.path().join("log")).expect("a directory");
    std::fs::write(dir.path().join("log/spare-0000000000000001-new.log"), "x").expect("written");
    let before = files(dir.path());
    let mut node = borealis_node();
    node.args(["storage", "--cluster", "it", "--mode", "single-master", "--id", "0", "--nodes", "3"]);
    node.args(["--peers", "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3", "--listen", "127.0.0.1:0"]);
    node.args(["--http", "127.0.0.1:0", "--data-dir"]).arg(dir.path());
    let output = node.output().expect("the binary starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    for part in ["volume.json", "format 99", "formats up to", "run that version or a newer one"] {
        assert!(said.contains(part), "{part:?} is not in {said}");
    }
    assert_eq!(files(dir.path()), before);
}
