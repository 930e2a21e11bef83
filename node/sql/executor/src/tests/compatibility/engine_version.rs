//! The behaviour that `borealis_engine_version` changes. The error codes are those of MySQL 8.0.33 and 8.4.2.

use crate::tests::{TestClient, TestServer};

fn upgrade(server: &TestServer) -> TestServer {
    server.with_parameters(&[("borealis_engine_version", "8.4")])
}

fn code(client: &mut TestClient, sql: &str) -> u16 {
    client.try_run(sql).err().map_or(0, |error| error.code)
}

#[test]
fn each_version_has_its_own_syntax_and_variables() {
    let mut clients = [TestServer::new(), upgrade(&TestServer::new())].map(|server| server.client());
    for (sql, expected) in [
        ("CREATE TABLE t (a INT)", [0, 0]),
        ("SHOW MASTER STATUS", [0, 1064]),
        ("SHOW BINARY LOG STATUS", [1064, 0]),
        ("SHOW SLAVE STATUS", [0, 1064]),
        ("RESET SLAVE", [0, 1064]),
        ("FLUSH HOSTS", [0, 1064]),
        ("LOCK TABLES t LOW_PRIORITY WRITE; UNLOCK TABLES", [0, 1064]),
        ("SELECT 1 AS qualify", [0, 1064]),
        ("CREATE PROCEDURE p() SELECT 1 AS parallel", [0, 1064]),
        ("SELECT 1 AS master_bind", [1064, 0]),
        ("SELECT 1 /*!80400 + missing */", [0, 1054]),
        ("CREATE TABLE f (id DOUBLE AUTO_INCREMENT PRIMARY KEY)", [0, 1063]),
        ("SELECT @@have_ssl", [0, 1193]),
        ("SET restrict_fk_on_non_standard_key = OFF", [1193, 0]),
        ("SELECT * FROM information_schema.tablespaces", [0, 1109]),
        ("EXPLAIN INTO @plan SELECT 1", [1064, 6006]),
        ("EXPLAIN FORMAT=JSON INTO @plan SELECT 1", [1064, 0]),
        ("CREATE VIEW v AS SELECT a, COUNT(*) FROM t GROUP BY ROLLUP (a)", [1064, 0]),
    ] {
        assert_eq!(clients.each_mut().map(|client| code(client, sql)), expected, "{sql}");
    }
    let [_, new] = &mut clients;
    new.run("INSERT INTO t VALUES (1), (2)");
    assert_eq!(new.rows("SELECT VERSION(), JSON_VALID(@plan), COUNT(*) FROM v"), "8.4.7,1,3");
}

#[test]
fn foreign_keys_need_a_unique_key() {
    let mut client = upgrade(&TestServer::new()).client();
    for (sql, expected) in [
        ("CREATE TABLE p (a INT, b INT, UNIQUE (a, b), UNIQUE u (b), KEY (b))", 0),
        ("CREATE TABLE c (a INT, FOREIGN KEY (a) REFERENCES p (a))", 6125),
        ("CREATE TABLE c (a INT, FOREIGN KEY (a) REFERENCES p (b))", 0),
        ("ALTER TABLE c ADD FOREIGN KEY (a) REFERENCES p (a)", 6125),
        ("ALTER TABLE p DROP KEY u", 1553),
        ("SET foreign_key_checks = 0; CREATE TABLE early (a INT, FOREIGN KEY (a) REFERENCES late (a))", 0),
        ("CREATE TABLE late (a INT, KEY (a))", 6125),
        ("SET restrict_fk_on_non_standard_key = OFF; CREATE TABLE late (a INT, KEY (a))", 0),
        ("SET restrict_fk_on_non_standard_key = ON; ALTER TABLE early ADD b INT", 0),
    ] {
        assert_eq!(code(&mut client, sql), expected, "{sql}");
    }
}

#[test]
fn parent_of_an_existing_key_without_a_unique_key_cannot_change() {
    let old = TestServer::new();
    old.client().run(
        "CREATE TABLE p (id INT PRIMARY KEY, code INT, KEY (code)); \
         CREATE TABLE c (code INT, FOREIGN KEY (code) REFERENCES p (code)); \
         CREATE TABLE tree (id INT, v INT, up INT, PRIMARY KEY (id, v), FOREIGN KEY (up) REFERENCES tree (id))",
    );
    let mut client = upgrade(&old).client();
    assert!(client.rows("OPTIMIZE TABLE p").ends_with("Operation failed"));
    for (sql, expected) in [
        ("ALTER TABLE p ADD size INT", 1553),
        ("ALTER TABLE p COMMENT 'a', RENAME TO q", 1553),
        ("CREATE INDEX i ON p (id, code)", 1553),
        ("ALTER TABLE p RENAME TO q", 6125),
        ("RENAME TABLE p TO q", 6125),
        ("ALTER TABLE p DISABLE KEYS", 0),
        ("ALTER TABLE c ADD size INT, RENAME TO d", 0),
        ("ALTER TABLE tree ADD size INT", 1553),
        ("RENAME TABLE tree TO bush", 0),
        ("ALTER TABLE bush DROP FOREIGN KEY bush_ibfk_1", 0),
        ("SET restrict_fk_on_non_standard_key = OFF; ALTER TABLE p ADD size INT", 0),
        ("SET restrict_fk_on_non_standard_key = ON; ALTER TABLE p ADD UNIQUE (code)", 0),
        ("ALTER TABLE p RENAME COLUMN code TO label; RENAME TABLE p TO q", 0),
    ] {
        assert_eq!(code(&mut client, sql), expected, "{sql}");
    }
}

#[test]
fn objects_that_no_longer_parse_can_be_shown_and_dropped() {
    let old = TestServer::new();
    let mut client = old.client();
    for sql in [
        "CREATE TABLE t (manual INT)",
        "CREATE PROCEDURE p() SELECT manual FROM t",
        "CREATE FUNCTION f(manual INT) RETURNS INT RETURN manual",
        "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW DO (SELECT 1 AS manual)",
        "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM t WHERE manual",
        "CREATE VIEW v AS SELECT f(manual) AS manual FROM t",
    ] {
        client.run(sql);
    }
    let mut client = upgrade(&old).client();
    assert_eq!(code(&mut client, "CALL p()"), 1064);
    assert_eq!(client.rows("SELECT specific_name FROM information_schema.view_routine_usage"), "f");
    client.run("ALTER PROCEDURE p COMMENT 'broken'; ALTER EVENT e COMMENT 'broken'; SHOW TABLE STATUS; SHOW TRIGGERS");
    for object in ["VIEW v", "PROCEDURE p", "FUNCTION f", "EVENT e", "TRIGGER g"] {
        assert!(client.rows(&format!("SHOW CREATE {object}")).contains("manual"), "{object}");
        if object == "TRIGGER g" {
            client.run("LOCK TABLES t WRITE");
        }
        client.run(&format!("DROP {object}"));
        assert_ne!(code(&mut client, &format!("SHOW CREATE {object}")), 0, "{object}");
    }
}

#[test]
fn upgrade_keeps_definitions_and_replaces_set_user_id() {
    let old = TestServer::new();
    old.client().run(
        "CREATE TABLE t (manual INT CHECK (manual > 0), twice INT AS (manual * 2));
        CREATE VIEW v AS SELECT manual, twice FROM t;
        CREATE TRIGGER broken BEFORE INSERT ON t FOR EACH ROW DO (SELECT 1 AS manual);
        CREATE USER u; GRANT SET_USER_ID, CREATE VIEW ON *.* TO u",
    );
    let new = upgrade(&old);
    let (mut admin, mut user) = (new.client(), new.login("u", "localhost").unwrap());
    assert_eq!(code(&mut admin, "INSERT INTO t (`manual`) VALUES (2)"), 1064);
    admin.run("DROP TRIGGER broken; INSERT INTO t (`manual`) VALUES (2); ALTER TABLE t ADD c INT");
    assert_eq!(admin.rows("SELECT * FROM v"), "2,4");

    assert!(user.rows("SHOW GRANTS").contains("GRANT ALLOW_NONEXISTENT_DEFINER,SET_ANY_DEFINER ON"));
    admin.run("CREATE DATABASE d; CREATE USER other; REVOKE ALLOW_NONEXISTENT_DEFINER ON *.* FROM u");
    let codes = ["nobody", "other"]
        .map(|definer| code(&mut user, &format!("CREATE DEFINER = {definer} VIEW d.w AS SELECT 1")));
    assert_eq!(codes, [1227, 0]);
    assert_eq!(code(&mut user, "FLUSH PRIVILEGES"), 1227);
    admin.run("GRANT FLUSH_PRIVILEGES ON *.* TO u");
    user.run("FLUSH PRIVILEGES");
}

#[test]
fn prechecks_list_what_the_upgrade_refuses_or_breaks() {
    let server = TestServer::new().with_parameters(&[("expire_logs_days", "3")]);
    let mut client = server.client();
    assert_eq!(server.sessions().upgrade_refusal(), Ok(None));
    for sql in [
        "CREATE TABLE f (id DOUBLE AUTO_INCREMENT PRIMARY KEY, manual INT, KEY (manual))",
        "CREATE TABLE c (n INT, CONSTRAINT loose FOREIGN KEY (n) REFERENCES f (manual))",
        "CREATE TABLE gone (n INT); CREATE VIEW orphan AS SELECT n FROM gone; DROP TABLE gone",
        "CREATE VIEW fine AS SELECT manual FROM f",
        "CREATE PROCEDURE p() SELECT manual FROM f",
        "CREATE PROCEDURE tls() SELECT @@version, @@global.have_ssl",
        "CREATE PROCEDURE quoted() SELECT `manual` FROM f",
        "CREATE TRIGGER g BEFORE INSERT ON c FOR EACH ROW SET @n = (SELECT MAX(manual) FROM f)",
        "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO SHOW SLAVE STATUS",
        "CREATE USER old IDENTIFIED WITH mysql_native_password BY 'x', mysql_router1 IDENTIFIED WITH mysql_native_password BY 'x'",
    ] {
        client.run(sql);
    }
    let query = "SELECT LEVEL, CHECK_ID, OBJECT_NAME FROM information_schema.BOREALIS_UPGRADE_PRECHECKS";
    let found: Vec<String> = client
        .run(query)
        .rows
        .iter()
        .map(|row| row.iter().map(|it| it.text()).collect::<Vec<_>>().join(" "))
        .collect();
    let expected = [
        "Error checkTableCommand test.orphan",
        "Error columnDefinition test.f.id",
        "Error deprecatedRouterAuthMethod 'mysql_router1'@'%'",
        "Warning authMethodUsage 'old'@'%'",
        "Warning borealisRemovedVariable expire_logs_days",
        "Warning borealisRemovedVariable test.tls",
        "Warning borealisSyntax test.e",
        "Warning borealisSyntax test.g",
        "Warning borealisSyntax test.p",
        "Warning foreignKeyReferences test.loose",
        "Notice borealisChangedDefault require_secure_transport",
        "Notice invalidPrivileges 'root'@'%'",
    ];
    assert_eq!(found, expected);
    let refusal = server.sessions().upgrade_refusal().expect("the checks run");
    assert!(refusal.is_some_and(|reason| reason.contains("test.orphan and 2 more")));
    assert_eq!(server.login("old", "localhost").expect("it exists").error(query).0, 1227);
}
