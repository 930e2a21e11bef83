//! Snapshots, clones and the way back.

use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

use mysql::prelude::Queryable;
use node_base_backup::Seed;

use crate::harness::{Cluster, Manifest, borealis_node, code, members, run, value};
use crate::load::{Load, Seen, create_table};

const ROWS: &str = "SELECT COUNT(*) FROM journal";

/// What was acknowledged before that moment.
fn before(seen: &Seen, moment: Instant) -> Seen {
    let acknowledged = seen.acknowledged.iter().filter(|(at, _)| *at < moment).copied().collect();
    Seen { acknowledged, failures: Vec::new() }
}

#[test]
fn a_clone_has_all_that_was_acknowledged_and_then_both_write_on_alone() {
    let cluster = Cluster::up(&Manifest { instances: 2, ..Manifest::small() }, &[]);
    let mut client = cluster.connect("cluster");
    create_table(&mut client);
    run(&mut client, "CREATE TABLE ticks (id INT AUTO_INCREMENT PRIMARY KEY, made VARCHAR(60))");
    run(
        &mut client,
        "CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks (made) VALUES (UUID())",
    );
    let load = Load::start(cluster.address("cluster"), 1);
    load.wait_for_more(300);
    let asked = Instant::now();
    let clone = cluster.clone_with(&[]);
    println!("a clone was there after {:?}", asked.elapsed());
    let ticks = "SELECT COUNT(*) FROM ticks";
    let (mut cloned, ticked) = (clone.connect("cluster"), value(&mut clone.connect("cluster"), ticks));
    let others = Load::start(clone.address("cluster"), 2);
    others.wait_for_more(300);
    load.wait_for_more(300);
    // What a replica passes on reaches the clone's own writer.
    let mut replica = clone.connect(&clone.replica());
    run(&mut replica, "SET aurora_replica_read_consistency = 'SESSION'");
    run(&mut replica, "INSERT INTO journal VALUES (9, 'by a replica')");
    let (seen, seen_there) = (load.stop(), others.stop());
    seen.none_failed("a clone is made");
    seen_there.none_failed("the clone writes");

    let acknowledged = before(&seen, asked);
    assert!(acknowledged.acknowledged.len() >= 300);
    assert!(acknowledged.lost(&mut cloned).is_empty());
    assert!(seen.lost(&mut client).is_empty() && seen_there.lost(&mut cloned).is_empty());
    assert_eq!(value(&mut client, &format!("{ROWS} WHERE id > 2000000 OR id = 9")), 0, "the clone's rows");
    assert_eq!(value(&mut cloned, &format!("{ROWS} WHERE id = 9")), 1);
    let last = seen.acknowledged.last().expect("there are many").1;
    assert_eq!(value(&mut cloned, &format!("{ROWS} WHERE id = {last}")), 0, "the source's rows");
    assert_eq!(value(&mut cloned, ticks), ticked, "nobody has asked the clone for events");
    assert!(cluster.playground(&["snapshots"]).contains("no snapshots"), "it has cleaned up");
    // The source is no part of it.
    cluster.playground(&["down"]);
    clone.playground(&["lose-disk", "it-storage-1"]);
    clone.wait_until_ready();
    assert!(seen_there.lost(&mut clone.connect("cluster")).is_empty());
}

#[test]
fn a_cluster_goes_back_to_a_snapshot_and_forwards_again() {
    let cluster = Cluster::up(&Manifest::small(), &[]);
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
    assert!(refused(&["restore", "tuesday"]).contains("there is no snapshot tuesday: the names are monday"));
    run(&mut client, "DROP TABLE journal");
    // The snapshot knows nothing of these epochs.
    for _ in 0..3 {
        cluster.playground(&["kill", "it-0"]);
        cluster.playground(&["start", "it-0"]);
        cluster.wait_until_ready();
    }
    let port = cluster.status()["cluster"]["port"].clone();
    println!("{}", cluster.playground(&["restore", "monday"]));
    assert_eq!(cluster.status()["cluster"]["port"], port);
    assert_eq!(value(&mut cluster.connect("cluster"), ROWS), 1);
    run(&mut cluster.connect("cluster"), "INSERT INTO journal VALUES (3, 'another way')");
    cluster.playground(&["restore", "before-restore-1"]);
    let gone = cluster.connect("cluster").query_drop(ROWS);
    assert!(gone.expect_err("it was dropped").to_string().contains("1146"));
    // What is in use elsewhere can be removed.
    cluster.playground(&["restore", "monday"]);
    cluster.playground(&["snapshots", "monday", "--delete"]);
    cluster.playground(&["kill", "it-storage-0"]);
    cluster.playground(&["start", "it-storage-0"]);
    cluster.wait_until_ready();
    assert_eq!(value(&mut cluster.connect("cluster"), ROWS), 1);
}

#[test]
fn the_way_back_mends_a_cluster_however_it_was_broken() {
    let cluster = Cluster::up(&Manifest { storage: 3, ..Manifest::small() }, &["--cuttable"]);
    create_table(&mut cluster.connect("cluster"));
    run(&mut cluster.connect("cluster"), "INSERT INTO journal VALUES (1, 'kept')");
    cluster.playground(&["snapshot", "monday"]);
    let breaks: [(&[[&str; 2]], bool); 4] = [
        (&[["cut", "it-storage-0"], ["cut", "it-0"]], true),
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
            let (before, refused) = (storage(), cluster.try_playground(&["restore", "monday"]));
            let said = String::from_utf8_lossy(&refused.stderr);
            assert!(!refused.status.success() && said.contains("--force"), "{orders:?}: {said}");
            assert_eq!(storage(), before, "{orders:?}: storage nodes are left as they are");
        }
        let said = cluster.playground(&["restore", "monday", "--force"]);
        assert_eq!(said.contains("undoes that"), can_be_kept, "{orders:?}: {said}");
        assert_eq!(value(&mut cluster.connect("cluster"), ROWS), 1, "{orders:?}");
    }
}

#[test]
fn a_file_begins_a_cluster_of_another_shape_and_a_damaged_one_begins_none() {
    let cluster = Cluster::up(&Manifest::small(), &[]);
    let mut client = cluster.connect("cluster");
    create_table(&mut client);
    run(&mut client, "INSERT INTO journal VALUES (1, 'shared')");
    let file = cluster.data().with_file_name("it.snapshot");
    let file = file.to_str().expect("temporary paths are text");
    cluster.playground(&["snapshot", "--output", file]);
    let twice = cluster.try_playground(&["snapshot", "--output", file]);
    assert!(String::from_utf8_lossy(&twice.stderr).contains("is there already"));

    let other = Manifest { mode: "MultiMaster", instances: 2, ..Manifest::small() };
    let begun = cluster.beside(&other.yaml(), &["--seed", file]);
    assert_eq!(value(&mut begun.connect("it-1"), ROWS), 1);
    run(&mut begun.connect("it-0"), "INSERT INTO journal VALUES (2, 'there')");
    assert_eq!(value(&mut begun.connect("it-1"), ROWS), 2);
    assert_eq!(value(&mut client, ROWS), 1);

    let mut bytes = std::fs::read(file).expect("it is there");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(file, bytes).expect("written");
    let none = begun.data().with_file_name("none");
    let output = crate::harness::playground(&none, &["up", "--seed", file, "--port", "0", "--detach"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("damaged"), "{said}");
    assert!(!none.join("storage/it-storage-0").exists());
}

#[test]
fn an_interrupted_clone_can_be_retried_and_never_writes_to_its_source() {
    let cluster = Cluster::up(&Manifest::small(), &[]);
    let mut client = cluster.connect("cluster");
    create_table(&mut client);
    run(&mut client, "INSERT INTO journal VALUES (1, 'kept')");
    cluster.playground(&["snapshot", "ready"]);
    let snapshot = Seed::open(&cluster.data().join("snapshots/ready")).expect("it was made");
    let clone = cluster.stopped_beside();
    // This is what a clone leaves that is interrupted before its first start.
    let interrupt = || {
        for disk in ["storage/it-storage-0", "storage.new/it-storage-1"] {
            snapshot.place(&clone.data().join(disk).join("seed")).expect("placed");
        }
        std::fs::write(clone.data().join("lock"), "").expect("written");
    };
    interrupt();
    // The manifest comes through a pipe, which can be read only once.
    let mut retry = borealis_node();
    retry.args(["playground", "clone", "--snapshot", "ready", "--port", "0", "-f", "/dev/stdin"]);
    retry.arg("--data-dir").arg(cluster.data()).arg("--to").arg(clone.data());
    let mut retry = retry.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("it starts");
    retry.stdin.take().expect("a pipe").write_all(Manifest::small().yaml().as_bytes()).expect("it reads");
    assert!(retry.wait().expect("it ends").success());
    assert_eq!(value(&mut clone.connect("cluster"), ROWS), 1);
    snapshot.verify().expect("the source's files are intact");

    // A new, empty cluster in that directory does not inherit the leftovers.
    clone.playground(&["down"]);
    interrupt();
    clone.playground(&["down"]);
    assert!(!clone.data().exists(), "`down` removes the leftovers");
    interrupt();
    clone.up_again();
    assert_eq!(code(&clone.connect("cluster").query_drop(ROWS)), Some(1146));
}

/// Flips a bit in the middle of the largest table below `dir`. Returns its path within `dir`.
fn damage_largest_table(dir: &Path) -> String {
    let entries =
        |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let tables = entries(dir.join("rows/keyspaces/1/tables"));
    let table =
        tables.max_by_key(|path| path.metadata().expect("it exists").len()).expect("there are tables");
    let file = std::fs::File::options().read(true).write(true).open(&table).expect("it opens");
    let (middle, mut byte) = (file.metadata().expect("it exists").len() / 2, [0]);
    file.read_exact_at(&mut byte, middle).expect("read");
    file.write_all_at(&[byte[0] ^ 1], middle).expect("written");
    table.strip_prefix(dir).expect("it is below").display().to_string()
}

#[test]
fn a_damaged_disk_spoils_no_snapshot_and_a_damaged_snapshot_replaces_no_disk() {
    let cluster = Cluster::up(&Manifest::small(), &[]);
    cluster.playground(&["snapshot", "empty"]);
    let mut client = cluster.connect("cluster");
    run(&mut client, "CREATE TABLE blobs (id INT PRIMARY KEY, content BLOB)");
    run(
        &mut client,
        "INSERT INTO blobs WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500) \
         SELECT i, RANDOM_BYTES(1000) FROM n",
    );
    // A snapshot makes the first node write its rows to tables.
    cluster.playground(&["snapshot", "spoiled"]);
    let table = damage_largest_table(&cluster.storage_dir("it-storage-0"));
    let refused = |arguments: &[&str], file: &str| {
        let output = cluster.try_playground(arguments);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(file) && said.contains("damaged"), "{said}");
    };
    let (pids, clone) = (cluster.pids(), cluster.stopped_beside());
    refused(&["restore", "spoiled"], &table);
    refused(
        &["clone", "--snapshot", "spoiled", "--port", "0", "--to", &clone.data().to_string_lossy()],
        &table,
    );
    assert_eq!(cluster.pids(), pids, "nothing has stopped");

    cluster.playground(&["restore", "empty"]);
    cluster.playground(&["restore", "before-restore-1"]);
    let bytes = "SELECT SUM(LENGTH(content)) FROM blobs";
    assert_eq!(value(&mut cluster.connect("cluster"), bytes), 500_000);

    // After a restore all disks share their tables, so no node has a good copy.
    let table = damage_largest_table(&cluster.storage_dir("it-storage-0"));
    refused(&["snapshot", "none"], &format!("it-storage-2/{table}"));
    assert!(!cluster.data().join("snapshots/.none").exists());
}

#[test]
fn an_exported_file_has_live_rows_only() {
    let cluster = Cluster::up(&Manifest { mode: "MultiMaster", ..Manifest::small() }, &[]);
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
    cluster.playground(&["snapshot", "--output", file]);
    let content = String::from_utf8_lossy(&std::fs::read(file).expect("it is there")).into_owned();
    assert!(content.contains("kept@here") && !content.contains("@secret"));

    let begun = cluster.beside(&Manifest::small().yaml(), &["--seed", file]);
    let mut there = begun.connect("cluster");
    run(&mut there, "INSERT INTO people (mail) VALUES ('deleted@secret'), ('masked@secret')");
    assert_eq!(value(&mut there, "SELECT COUNT(*) FROM people WHERE id > 3"), 2, "no id is reused");
    assert_eq!(value(&mut there, "SELECT id FROM people WHERE mail = 'x'"), 2);
    assert_eq!(code(&there.query_drop("INSERT INTO people (mail) VALUES ('kept@here')")), Some(1062));
}
