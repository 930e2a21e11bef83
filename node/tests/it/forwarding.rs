//! Write forwarding from a replica to the writer.

use mysql::Conn;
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
    poll(DEFAULT_TIMEOUT, || replica.query_drop("SHOW CREATE PROCEDURE add_one").ok())
        .expect("the replica has the schema");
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

    run(&mut replica, "CALL mysql.rds_set_configuration('binlog retention hours', 72)");
    check_temporary_tables_stay_on_the_replica(&mut replica, &mut writer);
    let uuid = server_uuid(&mut writer);
    assert_eq!(server_uuid(&mut replica), uuid);

    run(&mut replica, "SET GLOBAL borealis_local_write_forwarding = OFF");
    assert_eq!(error_code(&replica.query_drop("DELETE FROM t")), Some(1290));
    run(&mut replica, "SET GLOBAL borealis_local_write_forwarding = ON");

    // The transaction is lost with the writer, and a new writer is elected soon.
    run(&mut replica, "BEGIN");
    run(&mut replica, "UPDATE t SET v = 'lost'");
    cluster.playground(&["kill", &cluster.writer()]);
    assert_eq!(error_code(&replica.query_drop("UPDATE t SET v = 'lost'")), Some(1213));
    let written = poll(DEFAULT_TIMEOUT, || replica.query_drop("INSERT INTO t (v) VALUES ('again')").ok());
    assert!(written.is_some(), "there is no other writer");
    assert_eq!(query_value(&mut replica, "SELECT COUNT(*) FROM t WHERE v IN ('again', 'lost')"), 1);

    assert_eq!(query_value(&mut replica, "SELECT COUNT(*) FROM picked"), 3);
    let mut promoted = cluster.connect(&cluster.writer());
    assert_eq!(query_value(&mut promoted, "SELECT value + 0 FROM mysql.rds_configuration"), 72);
    assert_eq!(server_uuid(&mut promoted), uuid);
}

pub(crate) fn server_uuid(connection: &mut Conn) -> String {
    connection.query_first("SELECT @@server_uuid").expect("answered").expect("one row")
}

/// Leaves the temporary table `picked` with three rows.
fn check_temporary_tables_stay_on_the_replica(replica: &mut Conn, writer: &mut Conn) {
    run(replica, "CREATE TEMPORARY TABLE picked (PRIMARY KEY (id)) AS SELECT id, v FROM t WHERE id <= 2");
    run(replica, "UPDATE picked JOIN t USING (id) SET picked.v = CONCAT(t.v, '!')");
    run(replica, "ALTER TABLE picked ADD KEY (v)");
    assert_eq!(query_value(replica, "SELECT id FROM picked WHERE v = '2!'"), 2);
    assert_eq!(error_code(&replica.query_drop("INSERT INTO t (v) SELECT v FROM picked")), NOT_FORWARDED);

    // One transaction changes the temporary table here and a real table on the writer.
    for (end, expected) in [("ROLLBACK", 0), ("COMMIT", 1)] {
        run(replica, "BEGIN");
        run(replica, "UPDATE t SET v = 'both' WHERE id = 3");
        run(replica, "INSERT INTO picked VALUES (3, 'both')");
        assert_eq!(error_code(&replica.query_drop("SELECT * FROM picked JOIN t USING (id)")), NOT_FORWARDED);
        run(replica, end);
        assert_eq!(query_value(replica, "SELECT COUNT(*) FROM picked WHERE v = 'both'"), expected);
        assert_eq!(query_value(writer, "SELECT COUNT(*) FROM t WHERE v = 'both'"), expected);
    }
}
