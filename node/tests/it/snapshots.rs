//! Snapshots, clones and restores.

use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

use mysql::prelude::Queryable;
use node_base_backup::BaseBackup;

use crate::forwarding::server_uuid;
use crate::harness::{PlaygroundFixture, TestManifest, borealis_node, error_code, members, query_value, run};
use crate::load::{LoadResult, WriteLoad, create_table};

const ROWS: &str = "SELECT COUNT(*) FROM journal";

/// Returns the writes that were acknowledged before `cutoff`.
fn acknowledged_before(load_result: &LoadResult, cutoff: Instant) -> LoadResult {
    let acknowledged = load_result.acknowledged.iter().filter(|(at, _)| *at < cutoff).copied().collect();
    LoadResult { acknowledged, failures: Vec::new() }
}

#[test]
fn clone_has_all_acknowledged_writes_and_is_independent() {
    let cluster = PlaygroundFixture::up(&TestManifest { instances: 2, ..TestManifest::small() }, &[]);
    let mut client = cluster.connect("cluster");
    create_table(&mut client);
    run(&mut client, "CREATE TABLE ticks (id INT AUTO_INCREMENT PRIMARY KEY, made VARCHAR(60))");
    run(
        &mut client,
        "CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks (made) VALUES (UUID())",
    );
    let load = WriteLoad::start(cluster.address("cluster"), 1);
    load.wait_for_writes(300);
    let asked = Instant::now();
    let clone = cluster.clone_with(&[]);
    println!("a clone was there after {:?}", asked.elapsed());
    let ticks = "SELECT COUNT(*) FROM ticks";
    let (mut cloned, ticked) = (clone.connect("cluster"), query_value(&mut clone.connect("cluster"), ticks));
    let others = WriteLoad::start(clone.address("cluster"), 2);
    others.wait_for_writes(300);
    load.wait_for_writes(300);
    assert_ne!(server_uuid(&mut cloned), server_uuid(&mut client));
    // Writes forwarded by the clone's replica reach the clone's own writer.
    let mut replica = clone.connect(&clone.replica());
    run(&mut replica, "SET aurora_replica_read_consistency = 'SESSION'");
    run(&mut replica, "INSERT INTO journal VALUES (9, 'by a replica')");
    let (load_result, seen_there) = (load.stop(), others.stop());
    load_result.assert_no_failures("a clone is made");
    seen_there.assert_no_failures("the clone writes");

    let acknowledged = acknowledged_before(&load_result, asked);
    assert!(acknowledged.acknowledged.len() >= 300);
    assert!(acknowledged.lost_rows(&mut cloned).is_empty());
    assert!(load_result.lost_rows(&mut client).is_empty() && seen_there.lost_rows(&mut cloned).is_empty());
    assert_eq!(
        query_value(&mut client, &format!("{ROWS} WHERE id > 2000000 OR id = 9")),
        0,
        "the clone's rows"
    );
    assert_eq!(query_value(&mut cloned, &format!("{ROWS} WHERE id = 9")), 1);
    let last = load_result.acknowledged.last().expect("there are many").1;
    assert_eq!(query_value(&mut cloned, &format!("{ROWS} WHERE id = {last}")), 0, "the source's rows");
    assert_eq!(query_value(&mut cloned, ticks), ticked, "the event scheduler is disabled in the clone");
    assert!(cluster.playground(&["snapshots"]).contains("no snapshots"), "it has cleaned up");
    // The clone does not depend on its source.
    cluster.playground(&["down"]);
    clone.playground(&["lose-disk", "it-storage-1"]);
    clone.wait_until_ready();
    assert!(seen_there.lost_rows(&mut clone.connect("cluster")).is_empty());
}

#[test]
fn restore_to_snapshot_is_reversible() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut client = cluster.connect("cluster");
    create_table(&mut client);
    run(&mut client, "INSERT INTO journal VALUES (1, 'kept')");
    cluster.playground(&["snapshot", "monday"]);
    run(&mut client, "INSERT INTO journal VALUES (2, 'late')");
    let refused = |arguments: &[&str]| {
        let output = cluster.try_playground(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    assert!(
        refused(&["restore", "tuesday"]).contains("snapshot tuesday not found. Available snapshots: monday")
    );
    run(&mut client, "DROP TABLE journal");
    // The snapshot predates these epochs.
    for _ in 0..3 {
        cluster.playground(&["kill", "it-0"]);
        cluster.playground(&["start", "it-0"]);
        cluster.wait_until_ready();
    }
    let port = cluster.status()["cluster"]["port"].clone();
    println!("{}", cluster.playground(&["restore", "monday"]));
    assert_eq!(cluster.status()["cluster"]["port"], port);
    assert_eq!(query_value(&mut cluster.connect("cluster"), ROWS), 1);
    run(&mut cluster.connect("cluster"), "INSERT INTO journal VALUES (3, 'another way')");
    cluster.playground(&["restore", "before-restore-1"]);
    let gone = cluster.connect("cluster").query_drop(ROWS);
    assert!(gone.expect_err("it was dropped").to_string().contains("1146"));
    // A snapshot can be deleted while its data is in use elsewhere.
    cluster.playground(&["restore", "monday"]);
    cluster.playground(&["snapshots", "monday", "--delete"]);
    cluster.playground(&["kill", "it-storage-0"]);
    cluster.playground(&["start", "it-storage-0"]);
    cluster.wait_until_ready();
    assert_eq!(query_value(&mut cluster.connect("cluster"), ROWS), 1);
}

#[test]
fn restore_repairs_a_broken_cluster() {
    let cluster =
        PlaygroundFixture::up(&TestManifest { storage: 3, ..TestManifest::small() }, &["--partitionable"]);
    create_table(&mut cluster.connect("cluster"));
    run(&mut cluster.connect("cluster"), "INSERT INTO journal VALUES (1, 'kept')");
    cluster.playground(&["snapshot", "monday"]);
    let breaks: [(&[[&str; 2]], bool); 4] = [
        (&[["partition", "it-storage-0"], ["partition", "it-0"]], true),
        (&[["pause", "it-storage-1"], ["kill", "it-0"]], true),
        (&[["kill", "it-storage-0"], ["kill", "it-storage-2"]], false),
        (&[["kill", "it-storage-0"], ["lose-disk", "it-storage-1"], ["lose-disk", "it-storage-0"]], false),
    ];
    for (orders, can_be_kept) in breaks {
        run(&mut cluster.connect("cluster"), "INSERT INTO journal VALUES (2, 'late')");
        orders.iter().for_each(|order| drop(cluster.playground(order)));
        if !can_be_kept {
            let storage =
                || members(&cluster.status(), "storage").map(|one| one["pid"].clone()).collect::<Vec<_>>();
            let (acknowledged_before, refused) = (storage(), cluster.try_playground(&["restore", "monday"]));
            let said = String::from_utf8_lossy(&refused.stderr);
            assert!(!refused.status.success() && said.contains("--force"), "{orders:?}: {said}");
            assert_eq!(storage(), acknowledged_before, "{orders:?}: storage nodes are left as they are");
        }
        let said = cluster.playground(&["restore", "monday", "--force"]);
        assert_eq!(said.contains("To undo this"), can_be_kept, "{orders:?}: {said}");
        assert_eq!(query_value(&mut cluster.connect("cluster"), ROWS), 1, "{orders:?}");
    }
}

#[test]
fn snapshot_file_bootstraps_other_topology_unless_damaged() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut client = cluster.connect("cluster");
    create_table(&mut client);
    run(&mut client, "INSERT INTO journal VALUES (1, 'shared')");
    let file = cluster.data().with_file_name("it.snapshot");
    let file = file.to_str().expect("temporary paths are text");
    cluster.playground(&["snapshot", "--export", file]);
    let twice = cluster.try_playground(&["snapshot", "--export", file]);
    assert!(String::from_utf8_lossy(&twice.stderr).contains("already exists"));

    let other = TestManifest { mode: "MultiMaster", instances: 2, ..TestManifest::small() };
    let begun = cluster.start_sibling(&other.yaml(), &["--from-snapshot", file]);
    assert_eq!(query_value(&mut begun.connect("it-1"), ROWS), 1);
    run(&mut begun.connect("it-0"), "INSERT INTO journal VALUES (2, 'there')");
    assert_eq!(query_value(&mut begun.connect("it-1"), ROWS), 2);
    assert_eq!(query_value(&mut client, ROWS), 1);

    let mut bytes = std::fs::read(file).expect("it is there");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(file, bytes).expect("written");
    let none = begun.data().with_file_name("none");
    let output =
        crate::harness::playground(&none, &["up", "--from-snapshot", file, "--port", "0", "--detach"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("damaged"), "{said}");
    assert!(!none.join("storage/it-storage-0").exists());
}

#[test]
fn an_interrupted_clone_can_be_retried_and_never_writes_to_its_source() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut client = cluster.connect("cluster");
    create_table(&mut client);
    run(&mut client, "INSERT INTO journal VALUES (1, 'kept')");
    cluster.playground(&["snapshot", "ready"]);
    let snapshot = BaseBackup::open(&cluster.data().join("snapshots/ready")).expect("it was made");
    let clone = cluster.prepare_sibling();
    // Recreate the state of a clone that was interrupted before its first start.
    let interrupt = || {
        for disk in ["storage/it-storage-0", "storage.new/it-storage-1"] {
            snapshot.copy_to(&clone.data().join(disk).join("seed")).expect("placed");
        }
        std::fs::write(clone.data().join("lock"), "").expect("written");
    };
    interrupt();
    // The manifest comes through a pipe, which can be read only once.
    let mut retry = borealis_node();
    retry.args(["playground", "clone", "--snapshot", "ready", "--port", "0", "-f", "/dev/stdin"]);
    retry.arg("--data-dir").arg(cluster.data()).arg("--to").arg(clone.data());
    let mut retry = retry.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("it starts");
    retry.stdin.take().expect("a pipe").write_all(TestManifest::small().yaml().as_bytes()).expect("it reads");
    assert!(retry.wait().expect("it ends").success());
    assert_eq!(query_value(&mut clone.connect("cluster"), ROWS), 1);
    snapshot.verify().expect("the source's files are intact");

    // A new, empty cluster in that directory does not inherit the leftovers.
    clone.playground(&["down"]);
    interrupt();
    clone.playground(&["down"]);
    assert!(!clone.data().exists(), "`down` removes the leftovers");
    interrupt();
    clone.restart();
    assert_eq!(error_code(&clone.connect("cluster").query_drop(ROWS)), Some(1146));
}

/// Flips a bit in the middle of the largest table below `dir`. Returns its path within `dir`.
fn damage_largest_table(dir: &Path) -> String {
    let entries =
        |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let tables = entries(dir.join("rows/keyspaces")).flat_map(|keyspace| entries(keyspace.join("tables")));
    let table =
        tables.max_by_key(|path| path.metadata().expect("it exists").len()).expect("there are tables");
    let file = std::fs::File::options().read(true).write(true).open(&table).expect("it opens");
    let (middle, mut byte) = (file.metadata().expect("it exists").len() / 2, [0]);
    file.read_exact_at(&mut byte, middle).expect("read");
    file.write_all_at(&[byte[0] ^ 1], middle).expect("written");
    table.strip_prefix(dir).expect("it is below").display().to_string()
}

#[test]
fn corruption_does_not_spread_between_disks_and_snapshots() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    cluster.playground(&["snapshot", "empty"]);
    let mut client = cluster.connect("cluster");
    run(&mut client, "CREATE TABLE blobs (id INT PRIMARY KEY, content BLOB)");
    run(
        &mut client,
        "INSERT INTO blobs WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500) \
         SELECT i, RANDOM_BYTES(1000) FROM n",
    );
    // Taking a snapshot makes the first node flush its rows to sorted tables.
    cluster.playground(&["snapshot", "spoiled"]);
    let table = damage_largest_table(&cluster.storage_dir("it-storage-0"));
    let refused = |arguments: &[&str], file: &str| {
        let output = cluster.try_playground(arguments);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(file) && said.contains("damaged"), "{said}");
    };
    let (pids, clone) = (cluster.pids(), cluster.prepare_sibling());
    refused(&["restore", "spoiled"], &table);
    refused(
        &["clone", "--snapshot", "spoiled", "--port", "0", "--to", &clone.data().to_string_lossy()],
        &table,
    );
    assert_eq!(cluster.pids(), pids, "nothing has stopped");

    cluster.playground(&["restore", "empty"]);
    cluster.playground(&["restore", "before-restore-1"]);
    let bytes = "SELECT SUM(LENGTH(content)) FROM blobs";
    assert_eq!(query_value(&mut cluster.connect("cluster"), bytes), 500_000);

    // After a restore all disks share their tables, so no node has a good copy.
    let table = damage_largest_table(&cluster.storage_dir("it-storage-0"));
    refused(&["snapshot", "none"], &format!("it-storage-2/{table}"));
    assert!(!cluster.data().join("snapshots/.none").exists());
}

#[test]
fn an_exported_file_has_live_rows_only() {
    let cluster = PlaygroundFixture::up(&TestManifest { mode: "MultiMaster", ..TestManifest::small() }, &[]);
    let mut client = cluster.connect("it-0");
    for statement in [
        "CREATE TABLE people (id INT AUTO_INCREMENT PRIMARY KEY, mail VARBINARY(50) UNIQUE, note TEXT)",
        "INSERT INTO people VALUES (1, 'kept@here', 'column@secret'), (2, 'masked@secret', ''), (3, 'deleted@secret', '')",
        "CREATE TABLE cards (number VARCHAR(50))",
        "INSERT INTO cards VALUES ('dropped@secret')",
        "CREATE TEMPORARY TABLE scratch SELECT * FROM cards",
    ] {
        run(&mut client, statement);
    }
    // The old values are in sorted tables from now on.
    cluster.playground(&["snapshot", "before"]);
    for statement in [
        "UPDATE people SET mail = 'x' WHERE id = 2",
        "DELETE FROM people WHERE id = 3",
        "ALTER TABLE people DROP COLUMN note",
        "DROP TABLE cards",
    ] {
        run(&mut client, statement);
    }
    let file = cluster.data().with_file_name("shared.snapshot");
    let file = file.to_str().expect("temporary paths are text");
    cluster.playground(&["snapshot", "--export", file]);
    let content = String::from_utf8_lossy(&std::fs::read(file).expect("it is there")).into_owned();
    assert!(content.contains("kept@here") && !content.contains("@secret"));

    let begun = cluster.start_sibling(&TestManifest::small().yaml(), &["--from-snapshot", file]);
    let mut there = begun.connect("cluster");
    run(&mut there, "INSERT INTO people (mail) VALUES ('deleted@secret'), ('masked@secret')");
    assert_eq!(query_value(&mut there, "SELECT COUNT(*) FROM people WHERE id > 3"), 2, "no id is reused");
    assert_eq!(query_value(&mut there, "SELECT id FROM people WHERE mail = 'x'"), 2);
    assert_eq!(error_code(&there.query_drop("INSERT INTO people (mail) VALUES ('kept@here')")), Some(1062));
}
