//! A cluster that follows another one. `tests/compat/binary_log/inbound.py` has the tests with MySQL as the source.

mod lineage;

use std::sync::atomic::{AtomicBool, Ordering};

use mysql::prelude::Queryable;
use mysql::{Conn, Opts, Row};
use serde_json::{Value, json};

use crate::binary_log::position;
use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, rounds, run,
};
use crate::variables::result;

const LOGGED: &str = "  parameters:\n    binlog_format: ROW\n    gtid_mode: \"ON\"\n";

fn manifest(instances: u32) -> TestManifest {
    TestManifest { instances, extra_spec: LOGGED, ..TestManifest::small() }
}

pub(crate) fn login_of(source: &PlaygroundFixture) -> Value {
    let login = Opts::from(source.address("cluster"));
    json!({
        "host": "127.0.0.1", "port": login.get_tcp_port(), "user": login.get_user(), "password": login.get_pass(),
        "tls": "Required",
    })
}

pub(crate) fn follow(target: &mut Conn, connection: &Value, start: &Value) {
    let command = json!({ "set_source": { "connection": connection, "start": start } });
    run(target, "STOP REPLICA");
    target.exec_drop("ALTER SYSTEM REPLICATION ?", (command.to_string(),)).expect("the source is valid");
    run(target, "START REPLICA");
}

fn status(target: &mut Conn, column: &str) -> String {
    let row: Row = target.query_first("SHOW REPLICA STATUS").expect("the status").expect("a source");
    row.get::<Option<String>, _>(column).expect("the column").unwrap_or_else(|| "NULL".to_owned())
}

pub(crate) fn wait_for_status(target: &mut Conn, column: &str, expected: &str) {
    let found = poll(DEFAULT_TIMEOUT, || (status(target, column) == expected).then_some(()));
    let errors = ["Last_SQL_Error", "Last_IO_Error"].map(|column| status(target, column));
    assert!(found.is_some(), "{column} is {}, not {expected}: {errors:?}", status(target, column));
}

/// The table has no key, so a repeated transaction would cause no error.
fn require_equal_rows(source: &PlaygroundFixture, target: &PlaygroundFixture) {
    let (mut source, mut target) = (source.connect("cluster"), target.connect("cluster"));
    let end: Row = source.query_first("SHOW MASTER STATUS").expect("the position").expect("a log");
    wait_for_status(&mut target, "Exec_Source_Log_Pos", &end.get::<String, _>("Position").expect("a number"));
    let [expected, found] = [source, target].map(|mut connection| {
        connection.query::<(u32, u32), _>("SELECT session, n FROM t ORDER BY 1, 2").expect("the rows")
    });
    assert!(!expected.is_empty() && found == expected, "{} rows instead of {}", found.len(), expected.len());
}

/// Runs `body` while four sessions insert rows, and one of them also changes the schema.
fn under_load<T>(source: &PlaygroundFixture, body: impl FnOnce() -> T) -> T {
    let (stop, address) = (AtomicBool::new(false), source.address("cluster"));
    let write = |session: u32| {
        let mut connection = None;
        for n in (0..100_000).take_while(|_| !stop.load(Ordering::Relaxed)) {
            connection = connection.or_else(|| Conn::new(address.clone()).ok());
            let result = connection.as_mut().map(|connection| match (session, n % 50) {
                (0, 0) => connection.query_drop(format!("CREATE TABLE t{n} SELECT 1 AS id")),
                _ => connection.exec_drop("INSERT INTO t VALUES (?, ?)", (session, n)),
            });
            connection = connection.filter(|_| matches!(result, Some(Ok(()))));
        }
    };
    std::thread::scope(|scope| {
        (0..4).for_each(|session| _ = scope.spawn(move || write(session)));
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(body));
        stop.store(true, Ordering::Relaxed);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn wait_for_more_rows(cluster: &PlaygroundFixture) {
    let mut connection = cluster.connect("cluster");
    let mut count = || query_value(&mut connection, "SELECT COUNT(*) FROM t");
    let goal = count() + 100;
    poll(DEFAULT_TIMEOUT, || (count() >= goal).then_some(())).expect("rows arrive");
}

#[test]
fn clone_of_a_busy_cluster_applies_each_transaction_once_across_failovers() {
    let source = PlaygroundFixture::up(&manifest(2), &[]);
    run(&mut source.connect("cluster"), "CREATE TABLE t (session INT, n INT)");
    let target = under_load(&source, || {
        wait_for_more_rows(&source);
        let target = source.clone_with(&[]);
        follow(&mut target.connect("cluster"), &login_of(&source), &json!("clone_origin"));
        for cluster in [&target, &source].into_iter().cycle().take(rounds(2, 20)) {
            wait_for_more_rows(&target);
            let writer = cluster.writer();
            cluster.playground(&["kill", "writer"]);
            cluster.playground(&["start", &writer]);
            cluster.wait_until_ready();
        }
        target
    });
    require_equal_rows(&source, &target);

    // A copy of a replica has its position, but does not replicate until it is told to.
    let copy = target.clone_with(&[]);
    assert_eq!(status(&mut copy.connect("cluster"), "Replica_SQL_Running"), "No");
    run(&mut source.connect("cluster"), "INSERT INTO t VALUES (9, 9)");
    run(&mut copy.connect("cluster"), "CALL mysql.rds_start_replication");
    require_equal_rows(&source, &copy);
}

#[test]
fn source_is_verified_and_changed_only_by_permitted_accounts() {
    let source = PlaygroundFixture::up(&manifest(1), &[]);
    let target = source.start_sibling(&manifest(1).yaml(), &[]);
    let (mut admin, mut login) = (target.connect("cluster"), login_of(&source));
    run(&mut source.connect("cluster"), "CREATE TABLE t SELECT 1 AS session, 1 AS n");
    let (from_start, ca) = (json!({ "after_gtids": "" }), |cluster: &PlaygroundFixture| {
        json!(std::fs::read_to_string(cluster.data().join("tls/ca.crt")).expect("the CA"))
    });
    assert_eq!(error_code(&admin.query_drop("START REPLICA")), Some(1200));

    (login["tls"], login["ca"]) = (json!("VerifyIdentity"), ca(&target));
    follow(&mut admin, &login, &from_start);
    wait_for_status(&mut admin, "Last_IO_Errno", "2003");
    assert_eq!(status(&mut admin, "Replica_IO_Running"), "Connecting");
    login["ca"] = ca(&source);
    follow(&mut admin, &login, &from_start);
    require_equal_rows(&source, &target);

    assert_eq!(error_code(&admin.query_drop("CALL mysql.rds_reset_external_source")), Some(3081));
    assert_eq!(error_code(&admin.query_drop("CALL mysql.rds_skip_repl_error")), Some(1105));
    run(&mut admin, "CREATE USER app IDENTIFIED BY 'secret'");
    run(&mut admin, "GRANT ALL ON app.* TO app");
    let mut app =
        Conn::new(target.address("cluster").user(Some("app")).pass(Some("secret"))).expect("a login");
    assert_eq!(error_code(&app.query_drop("CALL mysql.rds_stop_replication")), Some(1370));
    assert_eq!(error_code(&app.query_drop("ALTER SYSTEM REPLICATION '\"stop\"'")), Some(1227));

    // A cluster cannot be its own source.
    follow(&mut admin, &login_of(&target), &from_start);
    wait_for_status(&mut admin, "Last_IO_Errno", "13117");
    run(&mut admin, "RESET REPLICA ALL");
    assert!(admin.query::<Row, _>("SHOW REPLICA STATUS").expect("the status").is_empty());
}

#[test]
fn earlier_position_is_adopted_at_once_and_repeats_no_transaction() {
    let source = PlaygroundFixture::up(&manifest(1), &[]);
    let target = source.start_sibling(&manifest(1).yaml(), &[]);
    let (mut writer, mut admin) = (source.connect("cluster"), target.connect("cluster"));
    let start: Row = writer.query_first("SHOW MASTER STATUS").expect("the position").expect("a log");
    let (file, position): (String, u64) = (start.get(0).expect("a file"), start.get(1).expect("a position"));
    run(&mut writer, "CREATE TABLE t (session INT, n INT)");
    run(&mut writer, "INSERT INTO t VALUES (1, 1)");
    for _ in 0..5 {
        follow(
            &mut admin,
            &login_of(&source),
            &json!({ "coordinates": { "file": file, "position": position } }),
        );
        require_equal_rows(&source, &target);
    }
}

#[test]
fn variables_limit_the_size_of_events_and_allow_other_types() {
    let source = PlaygroundFixture::up(&manifest(1), &[]);
    let target = source.start_sibling(&manifest(1).yaml(), &[]);
    let (mut writer, mut admin) = (source.connect("cluster"), target.connect("cluster"));
    run(&mut writer, "CREATE TABLE t (session INT, n INT, body TEXT) SELECT 1 AS session, 1 AS n");
    run(&mut admin, "SET GLOBAL replica_max_allowed_packet = 10240");
    follow(&mut admin, &login_of(&source), &json!({ "after_gtids": "" }));
    require_equal_rows(&source, &target);

    run(&mut admin, "ALTER TABLE t MODIFY n BIGINT");
    run(&mut writer, "INSERT INTO t (session, n, body) VALUES (2, 2, REPEAT('x', 20000))");
    wait_for_status(&mut admin, "Last_SQL_Errno", "13146");
    run(&mut admin, "SET GLOBAL replica_type_conversions = ALL_NON_LOSSY");
    run(&mut admin, "START REPLICA");
    wait_for_status(&mut admin, "Last_IO_Errno", "1153");
    run(&mut admin, "SET GLOBAL replica_max_allowed_packet = DEFAULT");
    run(&mut admin, "START REPLICA");
    require_equal_rows(&source, &target);
}

fn follow_from_now(target: &PlaygroundFixture, source: &PlaygroundFixture) {
    let (file, position) = position(&mut source.connect("cluster"));
    let start = json!({ "coordinates": { "file": file, "position": position } });
    follow(&mut target.connect("cluster"), &login_of(source), &start);
}

/// Both clusters have the same `@@server_id`.
#[test]
fn change_does_not_return_to_the_cluster_that_has_made_it() {
    for extra_spec in [LOGGED, "  parameters: {binlog_format: ROW}\n"] {
        let manifest = TestManifest { extra_spec, ..manifest(1) };
        let one = PlaygroundFixture::up(&manifest, &[]);
        let other = one.start_sibling(&manifest.yaml(), &[]);
        follow_from_now(&one, &other);
        follow_from_now(&other, &one);
        run(&mut one.connect("cluster"), "CREATE TABLE t SELECT 1 AS session, 1 AS n");
        require_equal_rows(&one, &other);
        run(&mut other.connect("cluster"), "INSERT INTO t VALUES (2, 2)");
        for (source, target) in [(&other, &one), (&one, &other), (&other, &one)] {
            require_equal_rows(source, target);
            assert_eq!(
                query_value(&mut target.connect("cluster"), "SELECT COUNT(*) FROM t"),
                2,
                "{extra_spec}"
            );
        }
    }
}

#[test]
fn forgetting_logged_gtids_starts_a_new_log() {
    let source = PlaygroundFixture::up(&manifest(1), &[]);
    let [middle, last] = [(); 2].map(|()| source.start_sibling(&manifest(1).yaml(), &[]));
    follow_from_now(&middle, &source);
    follow_from_now(&last, &middle);
    run(&mut source.connect("cluster"), "CREATE TABLE t SELECT 1 AS session, 1 AS n");
    require_equal_rows(&source, &middle);
    require_equal_rows(&middle, &last);

    let mut admin = middle.connect("cluster");
    let (file, _) = position(&mut admin);
    run(&mut admin, "STOP REPLICA; CALL mysql.rds_gtid_purged('')");
    assert_ne!(position(&mut admin).0, file);
    assert_eq!(result(&mut admin, "SELECT @@gtid_executed = @@gtid_purged"), "1");
    wait_for_status(&mut last.connect("cluster"), "Last_IO_Errno", "13114");
}

#[test]
fn blocked_replica_shows_its_lag_and_what_it_waits_for() {
    let source = PlaygroundFixture::up(&manifest(1), &[]);
    let target = source.start_sibling(&manifest(1).yaml(), &[]);
    let (mut writer, mut admin, mut holder) =
        (source.connect("cluster"), target.connect("cluster"), target.connect("cluster"));
    follow_from_now(&target, &source);
    run(&mut writer, "CREATE TABLE t (session INT PRIMARY KEY, n INT) SELECT 1 AS session, 1 AS n");
    require_equal_rows(&source, &target);
    for (lock, change, task) in [
        ("SELECT * FROM t", "ALTER TABLE t ADD note TEXT", "ALTER TABLE t"),
        ("SELECT * FROM t FOR UPDATE", "UPDATE t SET n = 2", "changes to app.t"),
    ] {
        wait_for_status(&mut admin, "Seconds_Behind_Source", "0");
        run(&mut holder, &format!("BEGIN; {lock}"));
        run(&mut writer, change);
        let ((file, end), gtids) = (position(&mut writer), result(&mut writer, "SELECT @@gtid_executed"));
        let last = format!("{}:{}", &gtids[..36], gtids.rsplit(['-', ':']).next().expect("a number"));
        let state = format!(
            "Replica is applying {task}, and waiting for a lock of connection {}",
            holder.connection_id()
        );
        wait_for_status(&mut admin, "Replica_SQL_Running_State", &state);
        wait_for_status(&mut admin, "Read_Source_Log_Pos", &end.to_string());
        let waits = |seconds: f32| {
            format!(
                "SELECT SOURCE_POS_WAIT('{file}', {end}, {seconds}), WAIT_FOR_EXECUTED_GTID_SET('{last}', {seconds})"
            )
        };
        assert_eq!(result(&mut admin, &waits(0.5)), "-1,1");
        assert!(status(&mut admin, "Seconds_Behind_Source").parse::<u64>().expect("a lag") >= 1);
        assert_ne!(status(&mut admin, "Exec_Source_Log_Pos"), end.to_string());
        let worker = |columns| {
            format!("SELECT {columns} FROM performance_schema.replication_applier_status_by_worker")
        };
        let applying = worker(
            "applying_transaction, \
             TIMESTAMPDIFF(SECOND, applying_transaction_original_commit_timestamp, NOW(6)) BETWEEN 1 AND 600",
        );
        assert_eq!(result(&mut admin, &applying), format!("{last},1"));
        run(&mut holder, "ROLLBACK");
        assert_eq!(result(&mut admin, &waits(30.0)), "0,0");
        wait_for_status(&mut admin, "Seconds_Behind_Source", "0");
        let applied = worker("applying_transaction, last_applied_transaction");
        assert_eq!(result(&mut admin, &applied), format!(",{last}"));
    }
    let waits = "SELECT SOURCE_POS_WAIT('mysql-bin-changelog.2', 4, 0.1), SOURCE_POS_WAIT('mysql-bin-changelog.x', 4)";
    assert_eq!(result(&mut admin, waits), "-1,NULL");
    let states = "SELECT receiver.service_state, applier.service_state FROM performance_schema.replication_connection_status \
                  AS receiver, performance_schema.replication_applier_status_by_worker AS applier";
    assert_eq!(result(&mut admin, states), "ON,ON");
    // The applier notices these commands only after a delay, and its old connection says nothing about the new source.
    let mut wrong_login = login_of(&source);
    wrong_login["password"] = json!("wrong");
    let (file, end) = position(&mut writer);
    follow(&mut admin, &wrong_login, &json!({ "coordinates": { "file": file, "position": end } }));
    assert_eq!(result(&mut admin, states), "CONNECTING,ON");
    assert_eq!(status(&mut admin, "Seconds_Behind_Source"), "NULL");
    run(&mut admin, "STOP REPLICA");
    assert_eq!(result(&mut admin, states), "OFF,OFF");
    assert_eq!(result(&mut admin, "SELECT MASTER_POS_WAIT('mysql-bin-changelog.000001', 4)"), "NULL");
    assert_eq!(result(&mut admin, "START REPLICA IO_THREAD"), "1235");
    for setting in ["replica_exec_mode = IDEMPOTENT", "sql_slave_skip_counter = 1"] {
        assert_eq!(result(&mut admin, &format!("SET GLOBAL {setting}")), "1235");
    }
}

#[test]
fn gtids_of_a_dump_are_stored_by_mysqls_rules_in_both_modes() {
    const DUMPED: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
    let set = |session: &mut Conn, value: String| {
        error_code(&session.exec_drop("SET @@GLOBAL.GTID_PURGED = ?", (value,)))
    };
    let multi_master = TestManifest { extra_spec: "", ..TestManifest::multi_master() };
    for (manifest, writer, other) in [(multi_master, "it-0", "it-1"), (manifest(2), "cluster", "reader")] {
        let cluster = PlaygroundFixture::up(&manifest, &[]);
        let mut session = cluster.connect(writer);
        assert_eq!(set(&mut session, format!("+{DUMPED}:1-5")), None);
        assert_eq!(set(&mut session, format!("+{DUMPED}:5-6")), Some(3546));
        assert_eq!(set(&mut session, format!("{DUMPED}:2-9")), Some(3546));
        let own = result(&mut session, "SELECT @@server_uuid");
        assert_eq!(set(&mut session, format!("+{own}:999")), Some(3546));
        assert_eq!(set(&mut session, "+nonsense".to_owned()), Some(1772));
        run(&mut session, "BEGIN");
        assert_eq!(set(&mut session, format!("+{DUMPED}:6")), Some(1766));
        run(&mut session, "ROLLBACK");
        assert_eq!(set(&mut session, format!("{DUMPED}:1-9")), None);
        let mut reader = cluster.connect(other);
        let wait = format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{DUMPED}:1-9', 30); SELECT @@gtid_purged");
        assert_eq!(result(&mut reader, &wait), format!("{DUMPED}:1-9"));
        if other == "reader" {
            assert_eq!(set(&mut reader, format!("+{DUMPED}:10")), Some(1290));
            // A replica that lacks the dump cannot get it from the log.
            let replica = cluster.start_sibling(&TestManifest::small().yaml(), &[]);
            let mut admin = replica.connect("cluster");
            follow(&mut admin, &login_of(&cluster), &json!({ "after_gtids": "" }));
            wait_for_status(&mut admin, "Last_IO_Errno", "13114");
            run(&mut session, "CALL mysql.rds_gtid_purged('')");
            assert_eq!(result(&mut session, "SELECT @@gtid_purged"), "");
        }
    }
}

#[test]
fn replica_on_8_4_gets_the_exact_definitions() {
    let source = PlaygroundFixture::up(&manifest(1), &[]);
    let extra_spec = "  engineVersion: \"8.4\"\n  parameters:\n    require_secure_transport: \"OFF\"\n";
    let target = source.start_sibling(&TestManifest { extra_spec, ..manifest(1) }.yaml(), &[]);
    let (mut writer, mut admin) = (source.connect("cluster"), target.connect("cluster"));
    follow(&mut admin, &login_of(&source), &json!({ "after_gtids": "" }));
    for sql in [
        "SET GLOBAL log_bin_trust_function_creators = ON",
        "CREATE TABLE t (session INT, n INT, KEY (n)) ROW_FORMAT=COMPRESSED KEY_BLOCK_SIZE=4",
        "CREATE TABLE copy LIKE t",
        "CREATE TABLE child (n INT, FOREIGN KEY (n) REFERENCES t (n))",
        "ALTER TABLE t ADD body TEXT, COMPRESSION='zlib'",
        "SET sql_generate_invisible_primary_key = ON; CREATE TABLE heap (n INT)",
        "CREATE FUNCTION f() RETURNS INT MODIFIES SQL DATA RETURN 1",
        "ALTER FUNCTION f CONTAINS SQL",
        "INSERT INTO t (session, n) VALUES (1, 1)",
    ] {
        run(&mut writer, sql);
    }
    require_equal_rows(&source, &target);
    for object in ["TABLE t", "TABLE copy", "TABLE child", "TABLE heap", "FUNCTION f"] {
        let [expected, found] = [&mut writer, &mut admin].map(|connection| {
            connection.query::<Row, _>(format!("SHOW CREATE {object}")).expect("the definition")
        });
        assert_eq!(found, expected);
    }
}
