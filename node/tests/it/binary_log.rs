//! The binary log in combination with other features. `tests/compat/binary_log` tests it with real clients.

#![cfg(test)]

use std::io::{Read, Write};
use std::net::TcpStream;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::cluster_locks::wait_until_blocked;
use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, run};

pub(crate) const LOG_ON: &str =
    "  parameters: {binlog_format: ROW, gtid_mode: 'ON', borealis_local_write_forwarding: 'ON'}\n";
const WRITE_ROWS: u8 = 30;

type Position = (String, u32);

/// A minimal replication client, which logs in as an account without a password.
struct Dump(TcpStream);

impl Dump {
    fn start(cluster: &PlaygroundFixture, endpoint: &str, (file, offset): &Position, follows: bool) -> Self {
        let port = mysql::Opts::from(cluster.address(endpoint)).get_tcp_port();
        let mut dump = Self(TcpStream::connect(("127.0.0.1", port)).unwrap());
        dump.0.set_read_timeout(Some(DEFAULT_TIMEOUT)).unwrap();
        dump.receive().unwrap();
        dump.send(1, &[&[0, 0x82, 8, 0, 0, 0, 0, 1, 45], &[0; 23], b"cdc\0\0caching_sha2_password\0"]);
        while dump.receive().unwrap()[0] != 0 {}
        dump.send(0, &[b"\x03SET @source_binlog_checksum = 'CRC32'"]);
        dump.receive().unwrap();
        dump.send(
            0,
            &[
                &[0x12],
                &offset.to_le_bytes(),
                &[u8::from(!follows), 0, 9 * u8::from(follows), 0, 0, 0],
                file.as_bytes(),
            ],
        );
        dump
    }

    fn send(&mut self, sequence: u8, parts: &[&[u8]]) {
        let payload = parts.concat();
        self.0.write_all(&[&[payload.len() as u8, 0, 0, sequence], &payload[..]].concat()).unwrap();
    }

    fn receive(&mut self) -> Result<Vec<u8>, u16> {
        let mut header = [0; 4];
        self.0.read_exact(&mut header).unwrap();
        let mut payload = vec![0; u32::from_le_bytes(header) as usize & 0xff_ffff];
        self.0.read_exact(&mut payload).unwrap();
        if payload[0] == 0xff { Err(u16::from_le_bytes([payload[1], payload[2]])) } else { Ok(payload) }
    }

    fn events(mut self) -> Result<Vec<Vec<u8>>, u16> {
        let mut events = Vec::new();
        while let [0, event @ ..] = &self.receive()?[..] {
            events.push(event.to_vec());
        }
        Ok(events)
    }
}

pub(crate) fn read(
    cluster: &PlaygroundFixture,
    endpoint: &str,
    from: &Position,
) -> Result<Vec<Vec<u8>>, u16> {
    Dump::start(cluster, endpoint, from, false).events()
}

/// Returns the values that the events insert into a table with one INT column.
fn inserted(events: &[Vec<u8>]) -> Vec<u32> {
    let rows = events
        .iter()
        .filter(|event| event[4] == WRITE_ROWS)
        .flat_map(|event| event[31..event.len() - 4].chunks(5));
    rows.map(|row| u32::from_le_bytes(row[1..].try_into().unwrap())).collect()
}

/// Waits until the log is open, and returns its end.
pub(crate) fn position(session: &mut Conn) -> Position {
    let status: mysql::Row =
        poll(DEFAULT_TIMEOUT, || session.query_first("SHOW MASTER STATUS").unwrap()).expect("the log opens");
    (status.get(0).unwrap(), status.get(1).unwrap())
}

/// Returns the details of the events of one type.
pub(crate) fn shown(session: &mut Conn, (file, offset): &Position, kind: &str) -> Vec<String> {
    let events: Vec<(String, u64, String, u64, u64, String)> =
        session.query(format!("SHOW BINLOG EVENTS IN '{file}' FROM {offset}")).unwrap();
    events.into_iter().filter(|event| event.2 == kind).map(|event| event.5).collect()
}

fn start(manifest: &TestManifest) -> (PlaygroundFixture, Conn, Position) {
    let cluster = PlaygroundFixture::up(manifest, &[]);
    let mut session = cluster.connect_with_long_timeout(&cluster.write_endpoints()[0]);
    for sql in
        ["CREATE USER cdc", "GRANT REPLICATION SLAVE ON *.* TO cdc", "CREATE TABLE t (id INT PRIMARY KEY)"]
    {
        run(&mut session, sql);
    }
    let start = position(&mut session);
    (cluster, session, start)
}

fn run_all(session: &mut Conn, script: &str) {
    script.split(';').for_each(|sql| run(session, sql));
}

fn small() -> TestManifest {
    TestManifest { extra_spec: LOG_ON, ..TestManifest::small() }
}

#[test]
fn only_commits_are_logged_and_positions_survive_a_failover() {
    let (cluster, mut session, start) = start(&TestManifest { instances: 2, ..small() });
    run_all(
        &mut session,
        "BEGIN; INSERT INTO t VALUES (1); SAVEPOINT s; INSERT INTO t VALUES (90); ROLLBACK TO s",
    );
    assert_eq!(error_code(&session.query_drop("INSERT INTO t VALUES (91), (1)")), Some(1062));
    run_all(
        &mut session,
        "INSERT IGNORE INTO t VALUES (1), (2); COMMIT; BEGIN; INSERT INTO t VALUES (92); ROLLBACK",
    );
    run_all(&mut session, "SET sql_log_bin = 0; INSERT INTO t VALUES (93); SET sql_log_bin = 1");
    session.exec_drop("INSERT INTO t VALUES (?)", (3,)).unwrap();
    run_all(
        &mut cluster.connect(&cluster.replica()),
        "SET aurora_replica_read_consistency = SESSION; INSERT INTO t VALUES (4)",
    );
    for id in [5, 94] {
        run_all(
            &mut cluster.connect("cluster"),
            &format!("XA START '{id}'; INSERT INTO t VALUES ({id}); XA END '{id}'; XA PREPARE '{id}'"),
        );
    }
    let before = read(&cluster, "cluster", &start).unwrap();
    assert_eq!(inserted(&before), [1, 2, 3, 4]);
    assert_eq!(read(&cluster, &cluster.replica(), &start).unwrap(), before);

    let old = cluster.writer();
    cluster.playground(&["kill", &old]);
    cluster.wait_for_another_writer(&old);
    run_all(&mut cluster.connect("cluster"), "XA COMMIT '5'; XA ROLLBACK '94'");
    let after = read(&cluster, "cluster", &start).unwrap();
    assert!(after.starts_with(&before));
    assert_eq!(inserted(&after), [1, 2, 3, 4, 5]);
    assert_eq!(read(&cluster, "cluster", &(start.0, start.1 + 1)), Err(1236));
}

#[test]
fn large_and_grouped_commits_of_several_writers_are_logged_once() {
    let (cluster, mut session, _) = start(&TestManifest { mode: "MultiMaster", instances: 2, ..small() });
    run_all(
        &mut session,
        "CREATE TABLE hot (id INT PRIMARY KEY, n INT); INSERT INTO hot VALUES (0, 0), (1, 0)",
    );
    let (start, writers) = (position(&mut session), cluster.write_endpoints());
    std::thread::scope(|scope| {
        for number in 0..8 {
            let mut session = cluster.connect_with_long_timeout(&writers[number % 2]);
            scope.spawn(move || {
                if number < 2 {
                    let numbers =
                        "WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 199)";
                    run(
                        &mut session,
                        &format!(
                            "INSERT INTO t {numbers} SELECT {number} * 40000 + a.n * 200 + b.n FROM s a, s b"
                        ),
                    );
                }
                (0..200).for_each(|_| {
                    run(&mut session, &format!("UPDATE hot SET n = n + 1 WHERE id = {}", number % 2))
                });
            });
        }
    });
    let events = read(&cluster, &writers[0], &start).unwrap();
    assert!(read(&cluster, &writers[1], &start).unwrap() == events);
    let mut ids = inserted(&events);
    ids.sort_unstable();
    assert!(ids.into_iter().eq(0..80_000));
    for id in [0, 1] {
        let updates = events.iter().filter(|event| event[4] == WRITE_ROWS + 1 && event[33] == id);
        assert!(updates.map(|event| u16::from_le_bytes([event[37], event[38]])).eq(0..800));
    }
}

/// A replica could apply each pair in only one order, and the log does not order concurrent transactions.
#[test]
fn transactions_that_a_replica_cannot_swap_conflict() {
    let (cluster, mut session, _) = start(&TestManifest { mode: "MultiMaster", instances: 2, ..small() });
    run_all(
        &mut session,
        "CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE, k INT, KEY (k));
        CREATE TABLE c (id INT PRIMARY KEY, p INT, u INT, k INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE,
            FOREIGN KEY (u) REFERENCES p (u), FOREIGN KEY (k) REFERENCES p (k))",
    );
    let mut writers = ["it-0", "it-1"].map(|name| cluster.connect_with_long_timeout(name));
    for pair in [
        ["INSERT INTO p (id) VALUES (3); DELETE FROM p WHERE id = 3", "INSERT INTO p (id) VALUES (3)"],
        ["INSERT INTO p VALUES (3, 3, 3); UPDATE p SET u = 4 WHERE id = 3", "INSERT INTO p VALUES (4, 3, 4)"],
        ["REPLACE INTO p VALUES (3, 3, 3), (4, 3, 4)", "INSERT INTO p VALUES (3, 5, 5)"],
        ["SET foreign_key_checks = 0; DELETE FROM p WHERE id = 1", "INSERT INTO c (id, p) VALUES (1, 1)"],
        ["SET foreign_key_checks = 0; INSERT INTO c (id, p) VALUES (1, 1)", "DELETE FROM p WHERE id = 1"],
        ["INSERT INTO c (id, k) VALUES (1, 7)", "DELETE FROM p WHERE id = 2"],
        ["INSERT INTO c (id, u) VALUES (1, 1)", "UPDATE p SET id = 9 WHERE id = 1"],
    ] {
        for first in [0, 1] {
            run_all(&mut session, "DELETE FROM c; DELETE FROM p; INSERT INTO p VALUES (1, 1, 7), (2, 2, 7)");
            for (writer, statements) in writers.iter_mut().zip(pair) {
                run_all(writer, &format!("SET foreign_key_checks = 1; BEGIN; {statements}"));
            }
            run(&mut writers[first], "COMMIT");
            let second = writers[1 - first].query_drop("COMMIT");
            assert_eq!(error_code(&second), Some(1213), "{pair:?}, with {first} first");
        }
    }
    // Children of one parent do not conflict with each other, nor do the deletions of different parents.
    run_all(
        &mut session,
        "DELETE FROM c; DELETE FROM p; INSERT INTO p VALUES (1, 1, 1), (2, 2, 2), (3, 3, 3)",
    );
    for (id, writer) in (1..).zip(&mut writers) {
        run_all(
            writer,
            &format!("BEGIN; INSERT INTO c VALUES ({id}, 3, 3, 3); DELETE FROM p WHERE id = {id}"),
        );
    }
    writers.iter_mut().for_each(|writer| run(writer, "COMMIT"));
}

#[test]
fn deletion_of_a_parent_waits_for_an_unchecked_child() {
    let (cluster, mut session, _) = start(&small());
    run_all(
        &mut session,
        "CREATE TABLE c (id INT PRIMARY KEY, t INT, FOREIGN KEY (t) REFERENCES t (id)); INSERT INTO t VALUES (1);
        SET foreign_key_checks = 0; BEGIN; INSERT INTO c VALUES (1, 1)",
    );
    let mut other = cluster.connect_with_long_timeout("cluster");
    std::thread::scope(|scope| {
        let deletion = scope.spawn(|| error_code(&other.query_drop("DELETE FROM t")));
        let waits = "SELECT COUNT(*) FROM performance_schema.data_lock_waits";
        poll(DEFAULT_TIMEOUT, || (query_value(&mut session, waits) == 1).then_some(())).expect("it waits");
        run(&mut session, "COMMIT");
        assert_eq!(deletion.join().unwrap(), Some(1451));
    });
}

#[test]
fn every_answer_about_the_position_is_exact_or_missing() {
    const EXECUTED: [&str; 5] = [
        "SELECT @@global.gtid_executed",
        "SHOW MASTER STATUS",
        "SHOW GLOBAL VARIABLES LIKE 'gtid_executed'",
        "SHOW VARIABLES WHERE Variable_name = 'gtid_executed'",
        "SELECT variable_value FROM performance_schema.global_variables WHERE variable_name LIKE 'gtid_e%ted'",
    ];
    let (cluster, mut writer, _) = start(&TestManifest { instances: 2, ..small() });
    let mut replica = cluster.connect_with_long_timeout(&cluster.replica());
    let last_column = |session: &mut Conn, sql: &str| {
        let row: Option<mysql::Row> = session.query_first(sql).unwrap();
        row.map(|row| row.get::<String, _>(row.len() - 1).unwrap())
    };
    let before = last_column(&mut writer, EXECUTED[0]).unwrap();
    let (source, mut count) =
        before.rsplit_once('-').map(|(source, n)| (source, n.parse::<u64>().unwrap())).unwrap();
    let mut commit = |writer: &mut Conn| {
        count += 1;
        run(writer, &format!("INSERT INTO t VALUES ({count})"));
        format!("{source}-{count}")
    };
    for sql in EXECUTED {
        let expected = commit(&mut writer);
        assert_eq!(last_column(&mut writer, sql), Some(expected), "{sql}");
    }
    let by_value = "SELECT COUNT(*) FROM performance_schema.session_variables WHERE variable_value = ";
    let sql = format!("{by_value}'{}'", commit(&mut writer));
    assert_eq!(query_value(&mut writer, &sql), 1);
    let awaited = commit(&mut writer);
    assert_eq!(
        query_value(&mut writer, &format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{awaited}', 0.001)")),
        0
    );
    assert_eq!(query_value(&mut replica, &format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{awaited}', 30)")), 0);

    commit(&mut writer);
    let files: Vec<(String, u32, String)> = replica.query("SHOW BINARY LOGS").unwrap();
    assert_eq!(files.last().map(|(file, size, _)| (file.clone(), *size)), Some(position(&mut writer)));
    assert_eq!(error_code(&replica.query_drop(EXECUTED[0])), Some(1235));
    for sql in &EXECUTED[1..] {
        assert_eq!(last_column(&mut replica, sql).unwrap_or_default(), "", "{sql}");
    }

    let purged = last_column(&mut writer, EXECUTED[0]);
    run(&mut writer, "FLUSH BINARY LOGS");
    let (file, _) = position(&mut writer);
    run(&mut writer, &format!("PURGE BINARY LOGS TO '{file}'"));
    assert_eq!(last_column(&mut writer, "SHOW VARIABLES LIKE 'gtid_purged'"), purged);
    poll(DEFAULT_TIMEOUT, || (last_column(&mut replica, "SELECT @@gtid_purged") == purged).then_some(()))
        .expect("the replica learns of the purge");
}

/// This is how gh-ost swaps tables.
#[test]
fn waiting_rename_precedes_the_waiting_writes_of_all_instances() {
    ["it-0", "it-1"].into_iter().for_each(swap_tables_on);
}

fn swap_tables_on(renaming: &str) {
    let (cluster, mut session, _) = start(&TestManifest { mode: "MultiMaster", instances: 2, ..small() });
    run_all(&mut session, "CREATE TABLE ghost LIKE t; LOCK TABLES t WRITE");
    std::thread::scope(|scope| {
        for (instance, sql) in [
            ("it-0", "INSERT INTO t VALUES (1)"),
            ("it-1", "INSERT INTO t VALUES (2)"),
            (renaming, "RENAME TABLE t TO old, ghost TO t"),
        ] {
            let mut client = cluster.connect_with_long_timeout(instance);
            let id = client.connection_id();
            scope.spawn(move || run(&mut client, sql));
            wait_until_blocked(&mut cluster.connect(instance), id);
        }
        run(&mut session, "UNLOCK TABLES");
    });
    assert_eq!(query_value(&mut session, "SELECT COUNT(*) FROM t"), 2);
}

#[test]
fn bound_values_are_logged_like_literals() {
    use mysql::Value::{Date, Double, NULL, Time, UInt};
    let (cluster, mut session, _) = start(&small());
    run(
        &mut session,
        "CREATE TABLE v (a MEDIUMINT, b BIGINT UNSIGNED, c DECIMAL(5,2), d FLOAT, e TIMESTAMP(3), f TIME(1),
        g ENUM('x', 'y'), h BIT(9), i JSON, j CHAR(3) CHARSET latin1, k BLOB, l YEAR)",
    );
    let start = position(&mut session);
    let values = vec![
        "-7".into(),
        UInt(u64::MAX),
        Double(1.005),
        "0.1".into(),
        Date(2024, 2, 29, 23, 59, 59, 999_500),
        Time(true, 1, 2, 3, 4, 50_000),
        2.into(),
        300.into(),
        "[1.50]".into(),
        "é".into(),
        vec![0_u8, 255].into(),
        NULL,
    ];
    session.exec_drop("INSERT INTO v VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", values).unwrap();
    run(
        &mut session,
        "INSERT INTO v VALUES (-7, ~0, 1.01, 0.1, '2024-03-01', '-26:03:04.1', 'y', 300, '[1.5]', 'é', x'00ff', NULL)",
    );
    let events = read(&cluster, "cluster", &start).unwrap();
    let rows: Vec<_> = events
        .iter()
        .filter(|event| event[4] == WRITE_ROWS)
        .map(|event| &event[19..event.len() - 4])
        .collect();
    assert_eq!(rows[0], rows[1]);
}

#[test]
fn schema_changes_are_logged_as_a_replica_must_run_them() {
    let (_cluster, mut session, start) = start(&small());
    run_all(
        &mut session,
        "CREATE TABLE keyed (name CHAR(1) NOT NULL UNIQUE); CREATE TABLE heap (a INT) ENGINE=MyISAM;
        INSERT INTO keyed VALUES ('z'), ('a'); INSERT INTO heap VALUES (1), (2);
        ALTER TABLE keyed ADD id SERIAL; ALTER TABLE heap ADD id SERIAL",
    );
    assert_eq!(query_value(&mut session, "SELECT id FROM keyed WHERE name = 'z'"), 2);
    assert_eq!(error_code(&session.query_drop("ALTER TABLE heap ADD u TEXT DEFAULT (USER())")), Some(3770));
    let statements = shown(&mut session, &start, "Query");
    let ddl: Vec<_> = statements.iter().filter_map(|sql| sql.strip_prefix("use `app`; ")).collect();
    let expected = [
        "CREATE TABLE keyed (name CHAR(1) NOT NULL UNIQUE)",
        "CREATE TABLE heap (a INT) ENGINE=InnoDB",
        "ALTER TABLE keyed ADD id SERIAL",
        "TRUNCATE TABLE `app`.`heap`",
        "ALTER TABLE heap ADD id SERIAL",
    ];
    assert_eq!(ddl, expected);
    assert_eq!(shown(&mut session, &start, "Write_rows").len(), 3);
}

#[test]
fn log_needs_privileges_and_has_no_passwords() {
    let (cluster, mut session, start) = start(&small());
    run_all(&mut session, "CREATE USER u IDENTIFIED BY 'secret1'; ALTER USER u IDENTIFIED BY 'secret2'; SET PASSWORD FOR u = 'secret3';
        PREPARE s FROM 'ALTER USER u IDENTIFIED WITH mysql_native_password BY \"secret4\"'; EXECUTE s");
    let statements = shown(&mut session, &start, "Query");
    assert_eq!(statements.len(), 4);
    assert!(statements.iter().all(|sql| !sql.contains("secret") && sql.contains(" AS ")), "{statements:?}");

    run(&mut session, "REVOKE REPLICATION SLAVE ON *.* FROM cdc");
    assert_eq!(read(&cluster, "cluster", &start), Err(1227));
    let mut user =
        Conn::new(cluster.address("cluster").user(Some("cdc")).pass(Some("")).db_name(None::<&str>)).unwrap();
    for sql in [
        "SHOW BINLOG EVENTS",
        "SHOW MASTER STATUS",
        "SHOW BINARY LOGS",
        "FLUSH BINARY LOGS",
        "PURGE BINARY LOGS TO 'a'",
        "PURGE BINARY LOGS BEFORE NOW()",
        "SET sql_log_bin = 0",
    ] {
        assert_eq!(error_code(&user.query_drop(sql)), Some(1227), "{sql}");
    }
}

#[test]
fn log_brings_mysqls_restrictions() {
    let (cluster, mut admin, start) = start(&small());
    run(&mut admin, "CREATE USER migrator; GRANT ALL ON app.* TO migrator");
    let mut migrator =
        Conn::new(cluster.address("cluster").user(Some("migrator")).pass(None::<&str>)).unwrap();
    let (function, trigger) =
        ("CREATE FUNCTION f() RETURNS INT RETURN 1", "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW DO 1");
    run(&mut admin, "CREATE FUNCTION safe() RETURNS INT NO SQL RETURN 1");
    assert_eq!(error_code(&admin.query_drop(function)), Some(1418));
    assert_eq!(error_code(&admin.query_drop("ALTER FUNCTION safe MODIFIES SQL DATA")), Some(1418));
    assert_eq!(error_code(&migrator.query_drop(trigger)), Some(1419));
    run(&mut admin, "SET GLOBAL log_bin_trust_function_creators = ON");
    run_all(&mut migrator, &format!("{function}; {trigger}"));
    run(&mut admin, "BEGIN");
    assert_eq!(error_code(&admin.query_drop("SET sql_log_bin = 0")), Some(1694));

    let mut first = Dump::start(&cluster, "cluster", &start, true);
    first.receive().unwrap();
    let mut second = Dump::start(&cluster, "cluster", &start, true);
    second.receive().unwrap();
    assert_eq!(first.events(), Err(1236), "the second reader has the same server ID");
}

#[test]
fn stalled_reader_holds_back_neither_writes_nor_retention() {
    const CAP: f64 = 8e6;
    let (cluster, mut session, start) = start(&small());
    run(&mut session, "CREATE TABLE large (body LONGTEXT)");
    let stalled = Dump::start(&cluster, "cluster", &start, true);
    (0..30).for_each(|_| run(&mut session, "INSERT INTO large VALUES (REPEAT('x', 1000000))"));
    let wait_for_size = |is_large| {
        poll(DEFAULT_TIMEOUT, || ((cluster.metric("it-0", "binlog_bytes") > CAP) == is_large).then_some(()))
    };
    wait_for_size(true).expect("the log grows");
    run_all(&mut session, &format!("SET GLOBAL borealis_binlog_max_bytes = {CAP}; INSERT INTO t VALUES (1)"));
    wait_for_size(false).expect("the log is purged");
    assert_eq!(cluster.metric("it-0", "binlog_readers"), 1.0);
    assert_eq!(stalled.events(), Err(1236));
}

#[test]
fn settings_change_files_and_events() {
    let (cluster, mut session, start) = start(&small());
    run_all(&mut session, "SET GLOBAL max_binlog_size = 4096, GLOBAL binlog_row_metadata = FULL");
    (0..30).for_each(|id| run(&mut session, &format!("INSERT INTO t VALUES ({id})")));
    let (events, end) = (read(&cluster, "cluster", &start).unwrap(), position(&mut session));
    assert!(inserted(&events).into_iter().eq(0..30) && end.0 > start.0);
    assert!(
        events.concat().windows(5).any(|bytes| bytes == b"\x04\x03\x02id"),
        "table maps have column names"
    );
    assert_eq!(
        query_value(&mut session, "SELECT GTID_SUBSET(CONCAT(@@server_uuid, ':1-30'), @@gtid_executed)"),
        1
    );
    run(&mut session, "PURGE BINARY LOGS BEFORE NOW() - INTERVAL 1 HOUR");
    assert_eq!(read(&cluster, "cluster", &start).unwrap(), events);
    run(&mut session, &format!("PURGE BINARY LOGS TO '{}'", end.0));
    assert_eq!(read(&cluster, "cluster", &start), Err(1236));
}

/// Asserts that old positions are refused even when the new history has grown past them.
fn assert_new_history(cluster: &PlaygroundFixture, abandoned: &[Position]) -> Position {
    let mut session = cluster.connect("cluster");
    let start = position(&mut session);
    run_all(&mut session, "TRUNCATE t; INSERT INTO t VALUES (7); INSERT INTO t VALUES (8)");
    assert_eq!(inserted(&read(cluster, "cluster", &start).unwrap()), [7, 8]);
    abandoned.iter().for_each(|old| assert_eq!(read(cluster, "cluster", old), Err(1236), "{old:?}"));
    start
}

#[test]
fn positions_of_an_abandoned_history_are_refused() {
    let manifest =
        TestManifest { extra_spec: "  parameters: {binlog_format: ROW}\n  backtrackWindow: 1h\n", ..small() };
    let (cluster, _, start) = start(&manifest);
    let mut abandoned = vec![start];
    cluster.playground(&["snapshot", "early"]);
    cluster.wait_for_restore_point();
    let time = cluster.archive().restorable_ranges().unwrap()[0].1.to_string();
    for command in [&["backtrack", "--to", &time][..], &["restore", "early"], &["restore", "early"]] {
        cluster.playground(command);
        abandoned.push(assert_new_history(&cluster, &abandoned));
    }
    assert_new_history(&cluster.clone_with(&[]), &abandoned);

    for (manifest, is_on) in [(TestManifest::small(), 0), (manifest, 1)] {
        cluster.playground(&["down", "--keep-data"]);
        cluster.replace_manifest(&manifest.yaml());
        cluster.restart();
        assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT @@log_bin"), is_on);
    }
    assert_new_history(&cluster, &abandoned);
}
