//! Features for monitoring, dumps and administration: instrumentation, histograms and Aurora's stored
//! procedures.

use crate::tests::TestServer;

#[test]
fn statements_are_counted_by_type() {
    let server = TestServer::new();
    let mut client = server.client();
    client
        .run("CREATE TABLE t (id INT PRIMARY KEY, a INT, KEY by_a (a)); INSERT INTO t VALUES (1, 1), (2, 2)");
    client.run("SELECT * FROM t WHERE a = 2; SELECT *  FROM t WHERE a = 3 /* again */; SELECT a FROM t");
    assert_eq!(client.error("SELECT b FROM t").0, 1054);
    let of =
        "FROM performance_schema.events_statements_summary_by_digest WHERE DIGEST_TEXT LIKE '%FROM `t`%'";
    let told = client.rows(&format!("SELECT COUNT_STAR, SUM_ERRORS, SUM_ROWS_SENT, SUM_NO_INDEX_USED, DIGEST_TEXT {of} ORDER BY DIGEST_TEXT"));
    assert_eq!(
        told,
        "2,0,1,0,SELECT * FROM `t` WHERE `a` = ? 1,0,2,1,SELECT `a` FROM `t` 1,1,0,0,SELECT `b` FROM `t`"
    );
    let io = "SELECT INDEX_NAME, COUNT_FETCH > 0, COUNT_INSERT FROM performance_schema.table_io_waits_summary_by_index_usage WHERE OBJECT_NAME = 't'";
    assert_eq!(client.rows(io), "PRIMARY,1,0 by_a,1,0 NULL,0,2");
    assert_eq!(
        client.rows("SELECT ERROR_NAME, SUM_ERROR_RAISED FROM performance_schema.events_errors_summary_global_by_error"),
        "ER_BAD_FIELD_ERROR,1"
    );
    let deadlocks = "SELECT COUNT, TYPE FROM information_schema.innodb_metrics WHERE name = 'lock_deadlocks'";
    assert_eq!(client.rows(deadlocks), "0,counter");
    client.run("TRUNCATE performance_schema.events_statements_summary_by_digest");
    client
        .run("UPDATE performance_schema.setup_consumers SET enabled = 'NO' WHERE name = 'statements_digest'");
    client.run("SELECT a FROM t");
    assert_eq!(client.rows(&format!("SELECT COUNT(*) {of}")), "0");
}

#[test]
fn sys_views_have_their_declared_columns() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, KEY one (a), KEY two (a, b)); SELECT * FROM t",
    );
    let views = client.run("SELECT TABLE_NAME FROM information_schema.views WHERE TABLE_SCHEMA = 'sys'").rows;
    assert!(views.len() > 30);
    for view in views {
        let view = view[0].text();
        let shown: Vec<String> = client
            .run(&format!("SELECT * FROM sys.`{view}`"))
            .columns
            .into_iter()
            .map(|it| it.name)
            .collect();
        let said = format!(
            "SELECT COLUMN_NAME FROM information_schema.columns WHERE TABLE_SCHEMA = 'sys' AND TABLE_NAME = '{view}' ORDER BY ORDINAL_POSITION"
        );
        assert_eq!(client.rows(&said), shown.join(" "), "{view}");
    }
    let redundant = "SELECT redundant_index_name, dominant_index_name FROM sys.schema_redundant_indexes";
    assert_eq!(client.rows(redundant), "one,two");
    assert_eq!(
        client.rows("SELECT sys.format_time(3501), sys.version_major(), sys.quote_identifier('a`b')"),
        "3.5 ns,8,`a``b`"
    );
}

#[test]
fn queries_are_logged_into_tables() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("SET GLOBAL log_output = 'table'; SET GLOBAL general_log = 1");
    client.run("SELECT 'logged'; SET GLOBAL general_log = 0; SELECT 'not logged'");
    let log = "SELECT CONVERT(argument USING utf8mb4) FROM mysql.general_log";
    assert_eq!(client.rows(log), "SELECT 'logged'  SET GLOBAL general_log = 0");
    client.run("SET GLOBAL slow_query_log = 1; SET long_query_time = 0; SELECT 'slow'; SET GLOBAL slow_query_log = 0");
    assert!(
        client
            .rows("SELECT rows_sent, CONVERT(sql_text USING utf8mb4) FROM mysql.slow_log")
            .contains("1, SELECT 'slow'")
    );
    client.run("CALL mysql.rds_rotate_slow_log()");
    assert_eq!(
        client.rows("SELECT (SELECT COUNT(*) FROM mysql.slow_log), COUNT(*) > 1 FROM mysql.slow_log_backup"),
        "0,1"
    );
    assert_eq!(client.error("SET GLOBAL log_output = 'PRINTER'").0, 1231);
}

#[test]
fn histograms_are_created_shown_and_dropped() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, a INT, b VARCHAR(9)); INSERT INTO t VALUES (1, 5, 'x'), (2, 5, NULL), (3, 7, 'y'), (4, 9, 'y')");
    let made = client.rows("ANALYZE TABLE t UPDATE HISTOGRAM ON b, a, id WITH 2 BUCKETS");
    assert!(
        made.contains("created for column 'a'.")
            && made.contains("The column 'id' is covered by a single-part unique index.")
    );
    let shown = "SELECT COLUMN_NAME, JSON_EXTRACT(HISTOGRAM, '$.buckets'), JSON_EXTRACT(HISTOGRAM, '$.\"null-values\"') FROM information_schema.COLUMN_STATISTICS ORDER BY 1";
    assert_eq!(
        client.rows(shown),
        "a,[[5, 5, 0.5, 1], [7, 9, 1.0, 2]],0.0 b,[[\"base64:type254:eA==\", 0.25], [\"base64:type254:eQ==\", 0.75]],0.25"
    );
    let gone = "test.t,histogram,status,Histogram statistics removed for column 'a'.";
    assert_eq!(client.rows("ANALYZE TABLE t DROP HISTOGRAM ON a"), gone);
    assert_eq!(client.rows("SELECT COLUMN_NAME FROM information_schema.COLUMN_STATISTICS"), "b");
}

#[test]
fn account_resource_limits_are_shown_and_enforced() {
    let server = TestServer::new();
    let mut root = server.client();
    root.run("CREATE USER watcher IDENTIFIED BY 'x' WITH MAX_USER_CONNECTIONS 1 MAX_QUERIES_PER_HOUR 2 PASSWORD EXPIRE INTERVAL 90 DAY FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 2");
    let shown = root.rows("SHOW CREATE USER watcher");
    for part in [
        "REQUIRE NONE WITH MAX_QUERIES_PER_HOUR 2 MAX_USER_CONNECTIONS 1 PASSWORD EXPIRE INTERVAL 90 DAY",
        " FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 2",
    ] {
        assert!(shown.contains(part), "{shown}");
    }
    let mut watcher = server.login("watcher", "localhost").expect("the first");
    assert_eq!(server.login("watcher", "localhost").map(drop).expect_err("one is all").code, 1226);
    watcher.run("SELECT 1; SELECT 2");
    assert_eq!(watcher.error("SELECT 3").0, 1226);
    drop(watcher);
    assert!(server.login("watcher", "localhost").is_ok());
    // An account with IAM authentication behaves like any other.
    root.run(
        "CREATE USER app IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'; GRANT SELECT ON test.* TO app",
    );
    assert_eq!(
        root.rows("SELECT plugin, authentication_string FROM mysql.user WHERE user = 'app'"),
        "AWSAuthenticationPlugin,RDS"
    );
    assert!(root.rows("SHOW CREATE USER app").contains("IDENTIFIED WITH 'AWSAuthenticationPlugin' AS 'RDS'"));
    assert_eq!(root.error("SHOW CREATE USER ghost").0, 1396);
}

#[test]
fn programs_with_a_dropped_definer_do_not_run() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT); INSERT INTO t VALUES (1)");
    client
        .run("CREATE DEFINER = legacy@'10.%' TRIGGER keep BEFORE DELETE ON t FOR EACH ROW SET @seen = OLD.a");
    let missing = "The user specified as a definer ('legacy'@'10.%') does not exist";
    assert_eq!(client.error("DELETE FROM t"), (1449, missing.to_owned()));
    client.run("CREATE USER legacy@'10.%'");
    assert_eq!(client.error("DELETE FROM t").0, 1142);
    client.run("GRANT SELECT, TRIGGER ON t TO legacy@'10.%'");
    assert_eq!(client.affected("DELETE FROM t"), 1);
}

#[test]
fn aurora_has_procedures_to_end_sessions() {
    let server = TestServer::new();
    let mut client = server.client();
    assert_eq!(client.error("CALL mysql.rds_kill(999)"), (1094, "Unknown thread id: 999".to_owned()));
    assert_eq!(client.error("KILL QUERY 998 + 1").0, 1094);
    client.run("CALL mysql.rds_set_configuration('binlog retention hours', 24)");
    assert_eq!(client.run("CALL mysql.rds_show_configuration").rows[0][1].text(), "24");
    assert_eq!(
        client.rows("SELECT COUNT(*) > 3 FROM information_schema.routines WHERE routine_schema = 'mysql'"),
        "1"
    );
}
