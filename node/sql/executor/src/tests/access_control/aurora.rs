//! Aurora's roles, its procedures, and its syntax for other AWS services.

use node_sql_catalog::accounts::Account;
use node_sql_types::accounts::AccountName;
use node_store_api::row_store::{RowStore, TxnOptions};
use node_tables::catalog_rows::{account_key, encode};

use crate::tests::{TestClient, TestServer};

fn login(server: &TestServer, user: &str) -> TestClient {
    server.login(user, "localhost").expect("the account exists")
}

#[test]
fn roles_exist_and_can_be_granted() {
    let server = TestServer::new();
    let mut root = server.client();
    let roles = "SELECT COUNT(*) FROM mysql.user WHERE account_locked = 'Y' AND password_expired = 'Y'";
    assert_eq!(root.rows(roles), "7");
    root.run("CREATE USER ops, app; GRANT rds_superuser_role, AWS_LOAD_S3_ACCESS TO ops");
    let mut ops = login(&server, "ops");
    assert_eq!(ops.error("CREATE DATABASE d").0, 1044);
    ops.run("SET ROLE ALL; CREATE DATABASE d; GRANT SELECT ON d.* TO app");
    ops.run("GRANT rds_superuser_role, AWS_BEDROCK_ACCESS TO app");
    for sql in [
        "SET GLOBAL max_connections = 10",
        "ALTER USER root IDENTIFIED BY 'x'",
        "GRANT root TO ops",
        "GRANT 'mysql.session'@localhost TO ops",
    ] {
        assert_eq!(ops.error(sql).0, 1227, "{sql}");
    }
    for sql in [
        "DROP ROLE AWS_LAMBDA_ACCESS",
        "RENAME USER rds_superuser_role TO x",
        "CREATE ROLE AWS_LAMBDA_ACCESS",
    ] {
        assert_eq!(root.error(sql).0, 1396, "{sql}");
    }
}

#[test]
fn roles_give_account_managers_no_new_privileges() {
    let server = TestServer::new();
    server
        .client()
        .run("CREATE USER m; GRANT CREATE USER, ROLE_ADMIN, SET_USER_ID, CREATE ROUTINE ON *.* TO m");
    let mut manager = login(&server, "m");
    for (sql, code) in [
        ("ALTER USER rds_superuser_role IDENTIFIED BY 'x' ACCOUNT UNLOCK", 1227),
        ("RENAME USER rds_superuser_role TO mine", 1227),
        ("GRANT m TO AWS_LAMBDA_ACCESS", 1227),
        ("GRANT rds_superuser_role TO m", 1045),
        ("CREATE USER other DEFAULT ROLE rds_superuser_role", 1045),
        ("CREATE DEFINER = rds_superuser_role PROCEDURE test.p() DO 1", 1045),
    ] {
        assert_eq!(manager.error(sql).0, code, "{sql}");
    }
    manager.run("GRANT AWS_LAMBDA_ACCESS TO m");
}

#[test]
fn account_of_an_earlier_release_keeps_the_name_of_a_role() {
    let server = TestServer::new();
    let account = Account { name: AccountName::new("rds_superuser_role", "%"), ..Account::default() };
    let mut txn = server.store.begin(TxnOptions::default());
    txn.put(account_key(&account.name), encode(1, &account).expect("it encodes")).expect("written");
    txn.commit().expect("committed");
    let mut root = server.client();
    let grants = "SHOW GRANTS FOR rds_superuser_role";
    assert_eq!(root.rows(grants), "GRANT USAGE ON *.* TO `rds_superuser_role`@`%`");
    root.run("CREATE USER app; GRANT rds_superuser_role TO app; DROP USER rds_superuser_role");
    assert!(root.rows(grants).contains("CREATE USER"));
    assert_eq!(root.rows("SHOW GRANTS FOR app"), "GRANT USAGE ON *.* TO `app`@`%`");
}

#[test]
fn configuration_is_stored_in_the_volume() {
    let server = TestServer::new();
    server.client().run("CREATE USER app, guest; GRANT EXECUTE ON mysql.* TO app");
    let set = |hours: &str| format!("CALL mysql.rds_set_configuration('binlog retention hours', {hours})");
    let mut app = login(&server, "app");
    assert!(app.rows("CALL mysql.rds_show_configuration").starts_with("binlog retention hours,NULL,"));
    app.run(&set("144"));
    assert!(app.rows("SHOW WARNINGS").contains("no effect"));
    assert_eq!((app.error(&set("2161")).0, app.error(&set("-1")).0), (1231, 1231));
    assert_eq!(app.error("CALL mysql.rds_set_configuration(NULL, 1)").0, 1644);
    assert_eq!(app.error("UPDATE mysql.rds_configuration SET value = 1").0, 1142);
    assert_eq!(login(&server, "guest").error(&set("1")).0, 1370);

    let mut next_writer = TestServer::with_store(&server.store).client();
    assert_eq!(next_writer.rows("SELECT value FROM mysql.rds_configuration"), "144");
    next_writer.run(&set("NULL"));
    assert_eq!(next_writer.rows("SELECT value FROM mysql.rds_configuration"), "NULL");
    server.store.set_writable(false);
    assert_eq!(app.error(&set("1")).0, 1290);
}

#[test]
fn unsupported_aurora_syntax_fails_with_1235_when_it_runs() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT); CREATE USER app");
    for sql in [
        "LOAD DATA FROM S3 's3://bucket/a.csv' INTO TABLE t FIELDS TERMINATED BY ',' IGNORE 1 LINES",
        "LOAD DATA S3 PREFIX 's3://bucket/a' REPLACE INTO TABLE t",
        "LOAD XML FROM S3 FILE 's3://bucket/a.xml' INTO TABLE t",
        "SELECT * FROM t INTO OUTFILE S3 's3://bucket/a' FORMAT CSV HEADER OVERWRITE ON",
        "SELECT a, a INTO OUTFILE S3 's3://b/a' LINES TERMINATED BY ';' MANIFEST ON ENCRYPTION SSE_KMS 'k' FROM t",
        "SELECT lambda_sync('arn', '{}')",
        "DO LAMBDA_ASYNC('arn', '{}')",
        "SELECT aws_comprehend_detect_sentiment('good', 'en')",
        "CALL mysql.lambda_async('arn', '{}')",
        "CALL mysql.rds_start_replication_until('log.1', 4)",
    ] {
        assert_eq!(client.error(sql).0, 1235, "{sql}");
        client.run(&format!("CREATE PROCEDURE p() BEGIN {sql}; END"));
        assert_eq!(client.error("CALL p()").0, 1235, "{sql}");
        client.run("DROP PROCEDURE p");
    }
    for sql in [
        "CREATE FUNCTION f(a INT) RETURNS INT ALIAS aws_sagemaker_invoke_endpoint ENDPOINT NAME 'e'",
        "CREATE FUNCTION f(a TEXT) RETURNS TEXT ALIAS AWS_BEDROCK_INVOKE_MODEL MODEL ID 'm'",
        "GRANT SELECT, LOAD FROM S3 ON *.* TO app",
        "REVOKE INVOKE LAMBDA ON *.* FROM app",
    ] {
        assert_eq!(client.error(sql).0, 1235, "{sql}");
    }
    assert_eq!(client.error("SELECT 1 INTO OUTFILE S3 's3://bucket/a' FORMAT PDF").0, 1064);
    assert_eq!(client.error("CALL mysql.rds_no_such_procedure").0, 1305);
    assert_eq!(client.rows("SELECT COUNT(*) FROM mysql.aurora_s3_load_history"), "0");
}

#[test]
fn aurora_defaults_limit_users_to_the_privileges_of_the_master_user() {
    let server = TestServer::new().with_parameters(&[("borealis_allow_set_global", "OFF")]);
    let client_of = |task: &str| {
        let mut client = server.client();
        client.0.set_attributes(vec![("borealis_internal".to_owned(), task.to_owned())]);
        client
    };
    client_of("setup")
        .run("CREATE USER app, other; GRANT ALL ON *.* TO other WITH GRANT OPTION; SET sql_log_bin = 0");
    for mut client in [server.client(), login(&server, "other"), client_of(node_mysql_client::INIT_SQL_TASK)]
    {
        for (sql, code) in [
            ("SET sql_log_bin = 0", 1227),
            ("LOCK INSTANCE FOR BACKUP", 1227),
            ("GRANT ALL ON *.* TO app", 1045),
        ] {
            assert_eq!(client.error(sql).0, code, "{sql}");
        }
        client
            .run("GRANT ALL ON test.* TO app; GRANT rds_superuser_role TO app; ALTER SYSTEM END SIMULATION");
        client.run("CREATE DEFINER = root VIEW test.v AS SELECT 1; DROP VIEW test.v");
        client.run("CALL mysql.rds_set_configuration('binlog retention hours', 24)");
    }
    assert_eq!(login(&server, "app").error("ALTER SYSTEM END SIMULATION").0, 1227);
}

#[test]
fn stored_functions_follow_the_rules_for_system_variables() {
    let mut client = TestServer::new().with_parameters(&[("borealis_allow_set_global", "OFF")]).client();
    for (assignment, code) in
        [("GLOBAL wait_timeout = 5", 1227), ("aurora_replica_read_consistency = 'GLOBAL'", 1568)]
    {
        client.run(&format!("CREATE FUNCTION f{code}() RETURNS INT BEGIN SET {assignment}; RETURN 1; END"));
        assert_eq!(client.error(&format!("SELECT f{code}()")).0, code);
    }
}
