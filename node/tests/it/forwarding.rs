//! Write forwarding from a replica to the writer.

use mysql::prelude::Queryable;

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, run};

const NOT_FORWARDED: Option<u16> = Some(1235);

#[test]
fn replica_forwards_writes_when_enabled() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let mut writer = cluster.connect(&cluster.writer());
    run(&mut writer, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(20))");
    run(
        &mut writer,
        "CREATE PROCEDURE add_one (OUT n INT) BEGIN INSERT INTO t (v) VALUES ('p'); SELECT COUNT(*) INTO n FROM t; END",
    );
    let mut replica = cluster.connect_with_long_timeout(&cluster.replica());
    assert_eq!(error_code(&replica.query_drop("INSERT INTO t (v) VALUES ('a')")), Some(1290));

    run(&mut replica, "SET aurora_replica_read_consistency = 'SESSION'");
    for round in 1..=50 {
        replica.exec_drop("INSERT INTO t (v) VALUES (?)", (round.to_string(),)).expect("passed on");
        assert_eq!(replica.last_insert_id(), round);
        assert_eq!(query_value(&mut replica, "SELECT COUNT(*) FROM t"), i64::try_from(round).expect("small"));
    }

    // From its first write on, the whole transaction runs on the writer.
    run(&mut replica, "BEGIN");
    run(&mut replica, "UPDATE t SET v = 'changed' WHERE id = 1");
    let changed = "SELECT COUNT(*) FROM t WHERE v = 'changed'";
    assert_eq!((query_value(&mut replica, changed), query_value(&mut writer, changed)), (1, 0));
    assert_eq!(error_code(&replica.query_drop("SAVEPOINT here")), NOT_FORWARDED);
    run(&mut replica, "ROLLBACK");
    assert_eq!(query_value(&mut replica, changed), 0);

    // Session state is sent to the writer and returned to the replica.
    run(&mut replica, "SET @given = 'mine', sql_mode = ''");
    run(&mut replica, "INSERT INTO t (v) VALUES (CONCAT(@given, REPEAT('.', 30)))");
    let warning: Option<(String, u16, String)> = replica.query_first("SHOW WARNINGS").expect("answered");
    assert_eq!(warning.map(|(_, code, _)| code), Some(1265));
    run(&mut replica, "CALL add_one(@rows)");
    assert_eq!(query_value(&mut replica, "SELECT @rows"), 52);
    assert_eq!(error_code(&replica.query_drop("INSERT INTO t VALUES (1, 'twice')")), Some(1062));
    assert_eq!(error_code(&replica.query_drop("CREATE TABLE u (id INT)")), NOT_FORWARDED);

    // The transaction is lost with the writer, and a new writer is elected soon.
    run(&mut replica, "BEGIN");
    run(&mut replica, "UPDATE t SET v = 'lost'");
    cluster.playground(&["kill", &cluster.writer()]);
    assert_eq!(error_code(&replica.query_drop("UPDATE t SET v = 'lost'")), Some(1213));
    let written = poll(DEFAULT_TIMEOUT, || replica.query_drop("INSERT INTO t (v) VALUES ('again')").ok());
    assert!(written.is_some(), "there is no other writer");
    assert_eq!(query_value(&mut replica, "SELECT COUNT(*) FROM t WHERE v IN ('again', 'lost')"), 1);
}
