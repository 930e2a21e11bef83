//! The statements that isolate tests, and the kinds of reader.

use mysql::Conn;
use mysql::prelude::Queryable;

use super::{BackgroundRun, COUNT_ROWS, RunFixture, connect};
use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, run};

const OWNER: [&str; 6] =
    ["--env", "MYSQL_USER=shop", "--env", "MYSQL_PASSWORD=b", "--env", "MYSQL_DATABASE=app"];
const BEGIN_TEST: &str = "ALTER SYSTEM BEGIN TEST";
const END_TEST: &str = "ALTER SYSTEM END TEST";

fn run_all(session: &mut Conn, statements: &str) {
    statements.split("; ").for_each(|statement| run(session, statement));
}

fn start(fixture: &RunFixture, options: &[&str]) -> BackgroundRun {
    fixture.start(&[&["--init", "init.sql"], options].concat(), "true")
}

#[test]
fn owner_of_a_database_isolates_its_tests_and_no_others() {
    let fixture = RunFixture::new(1);
    // The view's definer is the administrator.
    fixture.write("view.sql", "CREATE VIEW v AS SELECT * FROM t; CREATE DATABASE other; CREATE EVENT kept ON SCHEDULE EVERY 1 DAY DO DO 1");
    let mut running = start(&fixture, &[&OWNER[..], &["--init", "view.sql"]].concat());
    let (mut hooks, mut app) = (running.connect("DATABASE_URL"), running.connect("DATABASE_URL"));
    let begin = hooks.prep(BEGIN_TEST).expect("it can be prepared");
    for change in [
        "INSERT INTO t VALUES (2); CREATE TABLE new (n INT); CREATE EVENT added ON SCHEDULE EVERY 1 DAY DO DO 1",
        "TRUNCATE t; ALTER TABLE t ADD m INT",
    ] {
        hooks.exec_drop(&begin, ()).expect("the owner may begin a test");
        run_all(&mut app, change);
        run_all(&mut hooks, "ALTER SYSTEM SIMULATE ERROR 1213 BEFORE READ ON t; ALTER SYSTEM BEGIN TEST");
        assert_eq!(query_value(&mut app, "SELECT SUM(n) FROM v"), 1);
        assert_eq!(
            query_value(
                &mut app,
                "SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'app'"
            ),
            2
        );
        assert_eq!(query_value(&mut app, "SELECT COUNT(*) FROM information_schema.events"), 1);
    }
    run_all(&mut hooks, "INSERT INTO t VALUES (2); ALTER SYSTEM SAVE BASELINE");
    run(&mut app, "DROP DATABASE app");
    run(&mut hooks, BEGIN_TEST);
    run(&mut app, "USE app");
    assert_eq!(query_value(&mut app, COUNT_ROWS), 2);

    run(&mut hooks, "ALTER SYSTEM SIMULATE ERROR 1213 BEFORE COMMIT IN DATABASE app");
    let unfired = hooks.query_drop(END_TEST).expect_err("the rule has not fired");
    assert!(
        unfired.to_string().contains("never fired, so the test did not exercise it: ERROR 1213"),
        "{unfired}"
    );
    run(&mut hooks, "ALTER SYSTEM SIMULATE ERROR 1213 BEFORE COMMIT IN DATABASE app");
    assert_eq!(error_code(&app.query_drop("DELETE FROM t")), Some(1213));
    run(&mut hooks, END_TEST);

    for denied in
        ["BEGIN TEST IN DATABASE other", "SIMULATE ERROR 1213 BEFORE COMMIT", "END SIMULATION", "CRASH"]
    {
        assert_eq!(error_code(&hooks.query_drop(format!("ALTER SYSTEM {denied}"))), Some(1227), "{denied}");
    }
    assert_eq!(error_code(&hooks.query_drop("SELECT * FROM borealis_baseline_app.t")), Some(1142));
    running.stop();
}

#[test]
fn new_test_closes_what_the_last_one_left_on_any_writer() {
    for mode in ["single-master", "multi-master"] {
        let fixture = RunFixture::new(1);
        let mut running = start(&fixture, &["--mode", mode]);
        let urls = running.variable("DATABASE_WRITER_URLS");
        let last_writer = urls.rsplit(',').next().expect("a writer");
        let [mut hooks, mut idle, mut other] =
            [urls.split(',').next().expect("a writer"), last_writer, last_writer].map(connect);
        run_all(
            &mut other,
            "CREATE DATABASE other FROM TEMPLATE app; USE other; BEGIN; INSERT INTO t VALUES (2)",
        );
        run(&mut hooks, BEGIN_TEST);
        for leftover in [
            "BEGIN",
            "INSERT INTO t VALUES (2); BEGIN; UPDATE t SET n = n + 10",
            "USE other; BEGIN; DELETE FROM app.t",
            "INSERT INTO t VALUES (2); LOCK TABLES t WRITE",
            "DO GET_LOCK('job', 0)",
            "CREATE TEMPORARY TABLE t (n INT)",
            "USE other; CREATE TEMPORARY TABLE app.t (n INT)",
        ] {
            let mut leaked = connect(last_writer);
            run_all(&mut leaked, leftover);
            run(&mut hooks, BEGIN_TEST);
            assert_eq!(hooks.warnings(), 1, "{mode}: {leftover}");
            assert!(leaked.query_drop("COMMIT").is_err(), "{mode}: {leftover}");
            assert_eq!(query_value(&mut idle, "SELECT SUM(n) FROM t FOR UPDATE"), 1, "{mode}: {leftover}");

            run_all(&mut hooks, leftover);
            run_all(&mut hooks, "ALTER SYSTEM BEGIN TEST IN DATABASE app; USE app; COMMIT");
            assert_eq!(query_value(&mut hooks, "SELECT SUM(n) FROM t"), 1, "{mode}: own {leftover}");
            assert_eq!(query_value(&mut idle, "SELECT GET_LOCK('job', 10) + RELEASE_LOCK('job')"), 2);
        }
        let mut slow = connect(last_writer);
        let insert = std::thread::spawn(move || slow.query_drop("INSERT INTO t SELECT 2 + SLEEP(600)"));
        let is_running = "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'INSERT%'";
        poll(DEFAULT_TIMEOUT, || (query_value(&mut idle, is_running) == 1).then_some(())).expect("it runs");
        run(&mut hooks, BEGIN_TEST);
        assert!(insert.join().expect("no panic").is_err());
        let event = "BEGIN DO GET_LOCK('event', 0); LOOP INSERT INTO t SELECT MAX(n) + 1 FROM t; DO SLEEP(0.01); END LOOP; END";
        run(&mut hooks, &format!("CREATE EVENT e ON SCHEDULE AT NOW() DO {event}"));
        poll(DEFAULT_TIMEOUT, || (query_value(&mut idle, COUNT_ROWS) > 1).then_some(())).expect("it runs");
        run(&mut hooks, BEGIN_TEST);
        assert_eq!(query_value(&mut idle, "SELECT GET_LOCK('event', 10)"), 1, "{mode}");
        run(&mut other, "COMMIT");
        assert_eq!([&mut idle, &mut other].map(|session| query_value(session, COUNT_ROWS)), [1, 2]);
        running.stop();
    }
}

#[test]
fn other_clusters_need_the_usual_privileges_and_a_baseline() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut admin = cluster.connect("cluster");
    run_all(&mut admin, "CREATE TABLE t (n INT); CREATE USER shop; GRANT ALL ON app.* TO shop");
    let mut owner =
        Conn::new(cluster.address("cluster").user(Some("shop")).pass(None::<String>).db_name(Some("app")))
            .expect("a session");
    assert_eq!(error_code(&owner.query_drop(BEGIN_TEST)), Some(1227));
    for refused in [BEGIN_TEST, "ALTER SYSTEM HOLD READER"] {
        assert_eq!(error_code(&admin.query_drop(refused)), Some(1105), "{refused}");
    }
    run_all(&mut admin, "ALTER SYSTEM SAVE BASELINE; INSERT INTO t VALUES (1); ALTER SYSTEM BEGIN TEST");
    assert_eq!(query_value(&mut owner, COUNT_ROWS), 0);
}

#[test]
fn fresh_reader_sees_every_commit_and_can_be_held() {
    let fixture = RunFixture::new(1);
    let mut running = start(&fixture, &[]);
    let (mut writer, mut reader) = (running.connect("DATABASE_URL"), running.connect("DATABASE_READER_URL"));
    // The lag would make a live reader miss every row.
    run_all(&mut reader, "SET GLOBAL borealis_replica_lag_milliseconds = 20");
    run(&mut writer, BEGIN_TEST);
    for rows in 2..20 {
        run(&mut writer, &format!("INSERT INTO t VALUES ({rows})"));
        assert_eq!(
            reader.exec_first("SELECT COUNT(*) FROM t WHERE n > ?", (0,)).expect("it reads"),
            Some(rows)
        );
    }
    assert_eq!(error_code(&reader.query_drop("DELETE FROM t")), Some(1290));
    run_all(&mut writer, "ALTER SYSTEM HOLD READER; DELETE FROM t WHERE n > 5");
    assert_eq!(query_value(&mut reader, COUNT_ROWS), 19);
    run(&mut writer, "ALTER SYSTEM RELEASE READER");
    assert_eq!(query_value(&mut reader, COUNT_ROWS), 5);

    for leftover in
        ["BEGIN; SELECT * FROM t; SAVEPOINT s", "COMMIT; ALTER SYSTEM SIMULATE STALE READS IN DATABASE app"]
    {
        run(&mut writer, "INSERT INTO t VALUES (100)");
        run_all(&mut reader, leftover);
        run_all(&mut writer, "ALTER SYSTEM HOLD READER; ALTER SYSTEM BEGIN TEST; DELETE FROM t");
        assert_eq!(query_value(&mut reader, COUNT_ROWS), 0, "{leftover}");
    }
    run_all(&mut writer, "BEGIN; INSERT INTO t VALUES (1); ALTER SYSTEM SYNC READER; ROLLBACK");
    assert_eq!(query_value(&mut reader, COUNT_ROWS), 1);
    running.stop();
}

#[test]
fn stale_reader_has_the_fixtures_and_no_write_of_the_test() {
    let fixture = RunFixture::new(1);
    fixture.write("other.sql", "CREATE DATABASE other FROM TEMPLATE app; CREATE VIEW v AS SELECT n FROM t");
    let mut running = start(&fixture, &["--reader", "stale", "--init", "other.sql"]);
    let (mut writer, mut reader) = (running.connect("DATABASE_URL"), running.connect("DATABASE_READER_URL"));
    let sums = "SELECT (SELECT SUM(n) FROM v WHERE n > 0) + 100 * (SELECT SUM(other.t.n) FROM other.t)";
    run_all(&mut writer, "INSERT INTO t VALUES (8); INSERT INTO other.t VALUES (8)");
    assert_eq!(query_value(&mut reader, sums), 101);
    run_all(
        &mut writer,
        "DELETE FROM t WHERE n = 8; ALTER SYSTEM BEGIN TEST; INSERT INTO t VALUES (2); ALTER SYSTEM SYNC READER",
    );
    for change in [
        "INSERT INTO t VALUES (4)",
        "ALTER TABLE t ADD m INT, ADD INDEX (n, m)",
        "TRUNCATE t; INSERT INTO t (n) VALUES (4)",
        "DROP TABLE t; CREATE TABLE t (n BIGINT); INSERT INTO t VALUES (4)",
    ] {
        run_all(&mut writer, change);
        assert_eq!(query_value(&mut reader, sums), 103, "{change}");
    }
    run_all(&mut writer, "CREATE DATABASE new; CREATE TABLE new.t (n INT, KEY (n)) SELECT 1 AS n");
    assert_eq!(query_value(&mut reader, "SELECT COUNT(*) FROM new.t WHERE n = 1"), 0);

    for fault in ["FAILOVER", "CRASH"] {
        run(&mut running.connect("DATABASE_URL"), &format!("ALTER SYSTEM SIMULATE {fault} AFTER COMMIT"));
        assert!(writer.query_drop("INSERT INTO t VALUES (4)").is_err());
        // A crashed writer may return before the replica replaces it.
        if fault == "FAILOVER" {
            poll(DEFAULT_TIMEOUT, || reader.ping().err())
                .expect("the promoted replica closes the connection");
        }
        (writer, reader) = (running.connect("DATABASE_URL"), running.connect("DATABASE_READER_URL"));
        assert_eq!(query_value(&mut reader, sums), 103, "{fault}");
    }
    assert_eq!(query_value(&mut writer, COUNT_ROWS), 3);
    run(&mut writer, BEGIN_TEST);
    assert_eq!(query_value(&mut reader, sums), 101);
    run(&mut reader, "SET aurora_replica_read_consistency = 'GLOBAL'");
    assert_eq!(query_value(&mut reader, sums), 901);

    let mut leaked = running.connect("DATABASE_READER_URL");
    run_all(&mut leaked, "CREATE TEMPORARY TABLE own (n INT); BEGIN; SELECT * FROM t");
    run(&mut writer, BEGIN_TEST);
    assert_eq!(error_code(&leaked.query_drop(COUNT_ROWS)), Some(1412));
    run(&mut leaked, "ROLLBACK");
    assert_eq!(query_value(&mut leaked, COUNT_ROWS), 1);
    running.stop();
}

#[test]
fn stale_run_without_a_read_is_no_success() {
    let fixture = RunFixture::new(1);
    for (program, expected) in [("true", 125), ("false", 1)] {
        let (code, _, errors) = fixture.finish(&["--stale-reader"], &[program]);
        assert!(
            code == expected && errors.contains("nothing read from the stale reader"),
            "{code}: {errors}"
        );
    }
}
