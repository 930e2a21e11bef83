use node_sql_parser::credentials::Credential;

use crate::tests::TestServer;

fn server() -> TestServer {
    let server = TestServer::new();
    let mut root = server.client();
    root.run("CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT)");
    root.run("CREATE TABLE other (id INT PRIMARY KEY)");
    root.run("INSERT INTO t VALUES (1, 2, 3)");
    root.run("CREATE USER bob IDENTIFIED BY 'first'");
    server
}

#[test]
fn statements_set_and_change_passwords() {
    let server = server();
    let mut root = server.client();
    let known =
        |user: &str| server.sessions().account(user, "localhost").and_then(|account| account.credential.sha2);
    assert_eq!(known("bob"), Credential::new("first").sha2);
    root.run("ALTER USER bob IDENTIFIED BY 'second'");
    assert_eq!(known("bob"), Credential::new("second").sha2);
    let mut bob = server.login("bob", "10.0.0.1").expect("an account");
    bob.run("SET PASSWORD = 'third'");
    assert_eq!(known("bob"), Credential::new("third").sha2);
    assert_eq!(bob.error("ALTER USER bob IDENTIFIED BY 'x' REPLACE 'wrong'").0, 3892);
    assert_eq!(bob.error("ALTER USER root IDENTIFIED BY 'mine'").0, 1227);
    // This includes the administrator, whose account no statement created.
    root.run("ALTER USER CURRENT_USER() IDENTIFIED BY 'changed'");
    assert_eq!(known("root"), Credential::new("changed").sha2);
    assert_eq!(known("eve"), None);
    assert_eq!(root.error("CREATE USER bob").0, 1396);
    assert_eq!(root.error("DROP USER root").0, 1396);
    root.run("RENAME USER bob TO bert@localhost");
    assert_eq!((known("bob"), known("bert")), (None, Credential::new("third").sha2));
    root.run("DROP USER bert@localhost");
    assert_eq!(known("bert"), None);
}

#[test]
fn only_granted_privileges_are_allowed() {
    let server = server();
    let mut root = server.client();
    let mut bob = server.login("bob", "localhost").expect("an account");
    assert_eq!(bob.error("SELECT * FROM test.t").0, 1142);
    assert_eq!(bob.error("SELECT * FROM test.nosuch").0, 1142);
    assert_eq!(bob.error("USE test").0, 1044);
    assert_eq!(bob.rows("SHOW DATABASES"), "information_schema performance_schema");
    root.run("GRANT SELECT ON test.t TO bob");
    assert_eq!(bob.rows("SELECT a FROM test.t"), "2");
    bob.run("USE test");
    assert_eq!(bob.rows("SHOW TABLES"), "t");
    for (statement, code) in [
        ("SELECT * FROM other", 1142),
        ("INSERT INTO t VALUES (2, 2, 2)", 1142),
        ("UPDATE t SET a = 1", 1142),
        ("DELETE FROM t", 1142),
        ("REPLACE INTO t VALUES (1, 1, 1)", 1142),
        ("CREATE TABLE n (a INT)", 1142),
        ("CREATE TABLE n AS SELECT * FROM t", 1142),
        ("DROP TABLE t", 1142),
        ("ALTER TABLE t ADD c INT", 1142),
        ("CREATE INDEX i ON t (a)", 1142),
        ("TRUNCATE t", 1142),
        ("RENAME TABLE t TO u", 1142),
        ("CREATE VIEW v AS SELECT * FROM t", 1142),
        ("CREATE PROCEDURE p() SELECT 1", 1044),
        ("CREATE DATABASE d", 1044),
        ("DROP DATABASE test", 1044),
        ("CREATE USER eve", 1227),
        ("GRANT SELECT ON test.t TO bob", 1142),
        ("SET GLOBAL max_connections = 1", 1227),
        ("SHOW GRANTS FOR root", 1142),
        ("SELECT * FROM mysql.user", 1142),
        ("SHOW CREATE TABLE other", 1142),
    ] {
        assert_eq!(bob.error(statement).0, code, "{statement}");
    }
    root.run("GRANT ALL ON test.* TO bob WITH GRANT OPTION");
    bob.run("INSERT INTO t VALUES (2, 2, 2)");
    bob.run("CREATE TABLE n AS SELECT * FROM t");
    bob.run("GRANT SELECT ON other TO bob");
    root.run("REVOKE ALL, GRANT OPTION FROM bob");
    // Cached plans are invalidated.
    assert_eq!(bob.error("INSERT INTO t VALUES (2, 2, 2)").0, 1142);
}

#[test]
fn column_privileges_are_enforced() {
    let server = server();
    let mut root = server.client();
    root.run("GRANT SELECT (id, a), UPDATE (b) ON test.t TO bob");
    let mut bob = server.login("bob", "localhost").expect("an account");
    bob.run("USE test");
    assert_eq!(bob.rows("SELECT a FROM t WHERE id = 1"), "2");
    assert_eq!(bob.error("SELECT * FROM t").0, 1143);
    assert_eq!(bob.error("SELECT a FROM t WHERE b = 3").0, 1143);
    assert_eq!(bob.affected("UPDATE t SET b = 4 WHERE id = 1"), 1);
    assert_eq!(bob.error("UPDATE t SET a = 4").0, 1143);
    assert_eq!(bob.error("UPDATE t SET b = b + 1").0, 1143);
    assert_eq!(
        bob.rows("SHOW GRANTS"),
        "GRANT USAGE ON *.* TO `bob`@`%` GRANT SELECT (`a`, `id`), UPDATE (`b`) ON `test`.`t` TO `bob`@`%`"
    );
}

#[test]
fn role_applies_only_when_active() {
    let server = server();
    let mut root = server.client();
    root.run("CREATE ROLE reader, writer");
    root.run("GRANT SELECT ON test.* TO reader");
    root.run("GRANT INSERT ON test.* TO writer");
    root.run("GRANT reader, writer TO bob");
    let mut bob = server.login("bob", "localhost").expect("an account");
    assert_eq!(bob.error("SELECT * FROM test.t").0, 1142);
    bob.run("SET ROLE reader");
    assert_eq!(bob.rows("SELECT a FROM test.t"), "2");
    assert_eq!(bob.rows("SELECT CURRENT_ROLE(), CURRENT_USER(), USER()"), "`reader`@`%`,bob@%,bob@localhost");
    assert_eq!(bob.error("INSERT INTO test.t VALUES (2, 2, 2)").0, 1142);
    assert_eq!(bob.error("SET ROLE nosuch").0, 3530);
    bob.run("SET DEFAULT ROLE ALL TO bob");
    let mut again = server.login("bob", "localhost").expect("an account");
    again.run("INSERT INTO test.t VALUES (2, 2, 2)");
    root.run("DROP ROLE writer");
    assert_eq!(again.error("INSERT INTO test.t VALUES (3, 2, 2)").0, 1142);
}

#[test]
fn views_and_programs_use_their_definers_privileges() {
    let server = server();
    let mut root = server.client();
    root.run("CREATE VIEW v AS SELECT a FROM t");
    root.run("CREATE SQL SECURITY INVOKER VIEW mine AS SELECT a FROM t");
    root.run("CREATE PROCEDURE p() INSERT INTO t VALUES (9, 9, 9)");
    root.run("CREATE PROCEDURE own() SQL SECURITY INVOKER DELETE FROM t");
    root.run("CREATE FUNCTION f() RETURNS INT RETURN (SELECT MAX(a) FROM t)");
    root.run("GRANT SELECT ON test.v TO bob");
    root.run("GRANT SELECT ON test.mine TO bob");
    let mut bob = server.login("bob", "localhost").expect("an account");
    bob.run("USE test");
    assert_eq!(bob.rows("SELECT * FROM v"), "2");
    assert_eq!(bob.error("SELECT * FROM mine").0, 1356);
    assert_eq!(bob.error("CALL p()").0, 1370);
    assert_eq!(bob.error("SELECT f()").0, 1370);
    root.run("GRANT EXECUTE ON test.* TO bob");
    bob.run("CALL p()");
    assert_eq!(bob.rows("SELECT f()"), "9");
    assert_eq!(bob.error("CALL own()").0, 1142);
    root.run("CALL own()");
    assert_eq!(bob.error("CALL own()").0, 1142, "what others may do is not kept for bob");
    // Without its definer, the object cannot be used.
    root.run("CREATE USER eve");
    root.run("CREATE DEFINER = eve VIEW hers AS SELECT 1 AS a");
    root.run("CREATE DEFINER = eve PROCEDURE q() DELETE FROM t");
    assert_eq!(root.error("CALL q()").0, 1370);
    root.run("GRANT EXECUTE ON test.* TO eve");
    assert_eq!(root.error("CALL q()").0, 1142);
    root.run("DROP USER eve");
    assert_eq!(root.error("CALL q()").0, 1449);
    assert!(root.rows("SHOW CREATE PROCEDURE q").contains("DEFINER=`eve`@`%`"));
}

#[test]
fn show_output_recreates_the_account() {
    let server = server();
    let mut root = server.client();
    root.run("ALTER USER bob REQUIRE SSL ACCOUNT LOCK COMMENT 'the builder'");
    root.run("GRANT SELECT, CREATE TEMPORARY TABLES ON test.* TO bob");
    root.run("GRANT PROCESS, BACKUP_ADMIN ON *.* TO bob");
    let shown = root.rows("SHOW CREATE USER bob");
    let grants: Vec<String> =
        root.run("SHOW GRANTS FOR bob").rows.iter().map(|row| row[0].text().into_owned()).collect();
    assert_eq!(
        grants,
        [
            "GRANT PROCESS ON *.* TO `bob`@`%`",
            "GRANT BACKUP_ADMIN ON *.* TO `bob`@`%`",
            "GRANT SELECT, CREATE TEMPORARY TABLES ON `test`.* TO `bob`@`%`",
        ]
    );
    let before = server.sessions().account("bob", "localhost").expect("there");
    root.run("DROP USER bob");
    root.run(&shown);
    grants.iter().for_each(|grant| _ = root.run(grant));
    let after = server.sessions().account("bob", "localhost").expect("there");
    assert_eq!((before.credential.salted, before.locked), (after.credential.salted, after.locked));
    assert_eq!((before.requires_tls, before.attribute), (after.requires_tls, after.attribute));
    assert_eq!(before.grants.len(), after.grants.len());
    assert_eq!(
        root.rows(
            "SELECT Host, Select_priv, Process_priv, account_locked FROM mysql.user WHERE User = 'bob'"
        ),
        "%,N,Y,Y"
    );
    assert_eq!(
        root.rows(
            "SELECT PRIVILEGE_TYPE FROM information_schema.schema_privileges WHERE GRANTEE = \"'bob'@'%'\""
        ),
        "SELECT CREATE TEMPORARY TABLES"
    );
    assert_eq!(root.error("GRANT PROCESS ON test.* TO bob").0, 1221);
    assert_eq!(root.error("GRANT SELECT ON test.t TO ghost").0, 1410);
    assert_eq!(root.error("REVOKE INSERT ON test.t FROM bob").0, 1147);
    assert_eq!(root.error("GRANT NONSENSE ON *.* TO bob").0, 1064);
}
