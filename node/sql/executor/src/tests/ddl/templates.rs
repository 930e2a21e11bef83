//! Tests of template databases, and of the cache that keeps one database's DDL away from the others.

use node_store_api::row_store::StoreError;

use crate::tests::{TestClient, TestServer};

/// Returns a session in `work`, a copy of `test`.
fn copy_of(server: &TestServer, schema: &str) -> TestClient {
    let mut client = server.client();
    client.run(schema);
    client.run("CREATE DATABASE work FROM TEMPLATE test; USE work");
    client
}

const SHOP: &str = "CREATE TABLE a (id INT AUTO_INCREMENT PRIMARY KEY, n INT UNIQUE); \
    CREATE TABLE b (a INT, FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE); \
    INSERT INTO a (n) VALUES (1), (2); INSERT INTO b VALUES (1), (2)";

#[test]
fn a_reset_restores_rows_and_counters_and_follows_the_template() {
    let server = TestServer::new();
    let mut client = copy_of(&server, SHOP);
    for change in
        ["DELETE FROM a", "INSERT INTO a (n) VALUES (7)", "BEGIN; INSERT INTO a (n) VALUES (7); ROLLBACK"]
    {
        client.run(change);
        client.run("RESET DATABASE work; INSERT INTO a (n) VALUES (3); INSERT INTO b VALUES (3)");
        assert_eq!([client.rows("TABLE a"), client.rows("TABLE b")], ["1,1 2,2 3,3", "1 2 3"], "{change}");
        assert_eq!(client.rows("TABLE test.b"), "1 2");
        client.run("RESET DATABASE work");
    }
    client.run("INSERT INTO test.b VALUES (1); ALTER TABLE test.a ADD c INT DEFAULT 5; RESET DATABASE work");
    assert_eq!([client.rows("TABLE a"), client.rows("TABLE b")], ["1,1,5 2,2,5", "1 2 1"]);
    assert_eq!(client.error("INSERT INTO b VALUES (9)").0, 1452);
}

#[test]
fn a_reset_that_names_its_template_returns_any_database_to_any_copy() {
    let server = TestServer::new();
    let mut client = copy_of(&server, SHOP);
    client.run("USE test; CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM b");
    client.run("DELETE FROM a WHERE id = 1; CREATE DATABASE later FROM TEMPLATE test; DELETE FROM a");
    for (template, rows) in [("work", "1 2"), ("later", "2"), ("work", "1 2"), ("work", "1 2")] {
        client.run(&format!("RESET DATABASE test FROM TEMPLATE {template}"));
        assert_eq!(client.rows("TABLE b"), rows);
    }
    assert_eq!(client.rows("SELECT event_schema FROM information_schema.events"), "test");
    for (rest, code) in
        [("", 1105), ("FROM TEMPLATE test", 1105), ("FROM TEMPLATE mysql", 1235), ("FROM TEMPLATE no", 1049)]
    {
        assert_eq!(client.error(&format!("RESET DATABASE test {rest}")).0, code, "{rest}");
    }
}

#[test]
fn the_reads_of_a_reset_do_not_depend_on_the_unchanged_tables() {
    let reads = |tables: usize| {
        let server = TestServer::new();
        let table =
            |n| format!("CREATE TABLE t{n} (id INT AUTO_INCREMENT PRIMARY KEY); INSERT INTO t{n} VALUES ();");
        let mut client = copy_of(&server, &(0..tables).map(table).collect::<String>());
        // The first statement that looks for foreign keys reads each new definition.
        client.run("DELETE FROM t0");
        let mut reset = |table: &str| {
            client.run(&format!("INSERT INTO {table} VALUES ()"));
            let before = server.store.reads();
            client.run("RESET DATABASE work");
            server.store.reads() - before
        };
        [reset("t0"), reset("t1")]
    };
    assert_eq!(reads(40), reads(2));
}

#[test]
fn a_failed_reset_changes_nothing_and_can_be_repeated() {
    let server = TestServer::new();
    let mut client = copy_of(&server, SHOP);
    client.run("DELETE FROM a WHERE id = 1");
    server.store.inject_conflicts(1);
    // No table is dropped before the failure, because the garbage collector's commit could get it.
    client.run("RESET DATABASE work; DELETE FROM a WHERE id = 2; CREATE TABLE c (n INT)");
    server.store.fail_next_commit(StoreError::Unavailable { reason: "no quorum".to_owned() }, false);
    assert_eq!(client.error("RESET DATABASE work").0, 1030);
    assert_eq!(client.rows("TABLE b"), "1");

    let mut other = server.client();
    other.run("BEGIN; INSERT INTO work.b VALUES (1)");
    assert_eq!(client.error("SET lock_wait_timeout = 1; RESET DATABASE work").0, 1205);
    other.run("COMMIT");
    client.run("RESET DATABASE work");
    assert_eq!([client.rows("SHOW TABLES"), client.rows("TABLE b")], ["a b", "1 2"]);
}

#[test]
fn a_reset_that_adds_a_foreign_key_waits_for_the_writers_of_its_parent() {
    let server = TestServer::new();
    let (mut client, mut other) = (copy_of(&server, SHOP), server.client());
    for change in ["DROP TABLE b", "ALTER TABLE b DROP FOREIGN KEY b_ibfk_1"] {
        client.run(change);
        other.run("BEGIN; DELETE FROM work.a");
        assert_eq!(client.error("SET lock_wait_timeout = 1; RESET DATABASE work").0, 1205, "{change}");
        other.run("ROLLBACK");
        client.run("RESET DATABASE work");
        other.run("DELETE FROM work.a");
        assert_eq!(client.rows("SELECT COUNT(*) FROM b"), "0", "{change}");
        client.run("RESET DATABASE work");
    }
}

#[test]
fn stored_sql_refers_to_the_copy_even_if_a_table_has_the_name_of_the_template() {
    let server = TestServer::new();
    let mut client = copy_of(
        &server,
        "CREATE TABLE test (id INT, n INT); INSERT INTO test VALUES (1, 2); CREATE DATABASE other; \
         CREATE FUNCTION f() RETURNS INT RETURN (SELECT MAX(test.id) FROM test.test); \
         CREATE VIEW v AS SELECT test.id, test.test.n, test.f() AS f, 'test.test' AS s FROM test.test; \
         CREATE VIEW other.v AS SELECT id FROM test",
    );
    client.run("UPDATE test SET id = 5, n = 6; CREATE DATABASE outer_copy FROM TEMPLATE other");
    assert_eq!(client.rows("TABLE v"), "5,6,5,test.test");
    assert_eq!(client.rows("TABLE test.v"), "1,2,1,test.test");
    assert_eq!(client.rows("TABLE outer_copy.v"), "1");

    client.run("ALTER TABLE test.test ADD test INT");
    assert!(client.error("RESET DATABASE work").1.contains("test can be the database or a table"));
}

#[test]
fn the_dynamic_sql_of_a_copy_never_reaches_its_template() {
    let server = TestServer::new();
    let run = "(sql_text TEXT) BEGIN SET @text = sql_text; PREPARE s FROM @text; EXECUTE s; END";
    let mut client = server.client();
    client.run("CREATE TABLE t (note TEXT); INSERT INTO t VALUES ('seed'); CREATE DATABASE tools");
    client.run(&format!("CREATE PROCEDURE run {run}"));
    client.run(&format!("CREATE PROCEDURE tools.run {run}"));
    client.run("CREATE PROCEDURE delegate(sql_text TEXT) CALL tools.run(sql_text)");
    client.run("CREATE PROCEDURE execute_prepared() EXECUTE s");
    client.run("CREATE DATABASE work FROM TEMPLATE test; CREATE DATABASE later FROM TEMPLATE work");
    client.run("CREATE DATABASE adopted; RESET DATABASE adopted FROM TEMPLATE test");
    client.run("ALTER DATABASE adopted COLLATE utf8mb4_bin");
    for (copy, call) in [
        ("adopted", "run('DELETE FROM test.t')"),
        ("work", "run(CONCAT('DELETE FROM te', 'st.', 't'))"),
        ("work", "run('TRUNCATE `test` . `t`')"),
        ("work", "run('/*!50000 DELETE test FROM test.t AS test */')"),
        ("work", "delegate('DELETE FROM test.t')"),
        ("work", "run('CALL tools.run(''DELETE FROM test.t'')')"),
        ("later", "run('DELETE FROM test.t')"),
        ("later", "run('DELETE FROM work.t')"),
    ] {
        client.run(&format!("CALL {copy}.{call}"));
        assert_eq!(
            [client.rows(&format!("TABLE {copy}.t")), client.rows("TABLE test.t")],
            ["", "seed"],
            "{call}"
        );
        client.run(&format!("INSERT INTO {copy}.t TABLE test.t"));
    }
    client.run("CALL work.run('UPDATE test.t SET note = ''test.example.com''')");
    client.run("CALL work.run('SELECT note INTO @note FROM test.t')");
    assert_eq!(client.rows("SELECT @note"), "test.example.com");
    assert_eq!(client.error("PREPARE s FROM 'DELETE FROM test.t'; CALL work.execute_prepared()").0, 1235);
    client.run("DROP DATABASE work; CALL later.run('DROP DATABASE IF EXISTS test')");
    assert_eq!(client.rows("TABLE test.t"), "seed");

    // A database that returns to an earlier state is still the one that its strings name.
    client.run("CREATE DATABASE saved FROM TEMPLATE test; RESET DATABASE test FROM TEMPLATE saved");
    client.run("CALL test.run('INSERT INTO saved.t TABLE test.t')");
    assert_eq!([client.rows("TABLE test.t"), client.rows("TABLE saved.t")], ["seed", "seed seed"]);
}

#[test]
fn a_program_of_a_copy_cannot_change_its_template_through_a_third_database() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (note TEXT); INSERT INTO t VALUES ('seed'); CREATE DATABASE tools");
    client.run("CREATE VIEW tools.v AS TABLE test.t; CREATE TABLE tools.log (n INT); CREATE TABLE tools.watched (n INT)");
    client.run("CREATE TRIGGER tools.purge AFTER INSERT ON tools.watched FOR EACH ROW DELETE FROM test.t");
    client.run("CREATE PROCEDURE tools.empty_table() TRUNCATE test.t; CREATE PROCEDURE tools.drop_all() DROP DATABASE test");
    let bodies = [
        "DELETE FROM tools.v",
        "INSERT INTO tools.watched VALUES (1)",
        "CALL tools.empty_table()",
        "CALL tools.drop_all()",
    ];
    for (number, body) in bodies.iter().enumerate() {
        client.run(&format!("CREATE PROCEDURE p{number}() {body}"));
    }
    client.run("CREATE PROCEDURE log_call() INSERT INTO tools.log VALUES (1); CREATE DATABASE work FROM TEMPLATE test");
    for (number, body) in bodies.iter().enumerate() {
        assert_eq!(client.error(&format!("CALL work.p{number}()")).0, 1235, "{body}");
    }
    client.run("CALL work.log_call()");
    assert_eq!([client.rows("TABLE test.t"), client.rows("TABLE tools.log")], ["seed", "1"]);
    client.run("CALL test.p0()");
    assert_eq!(client.rows("TABLE test.t"), "");
}

#[test]
fn what_would_affect_another_database_is_refused() {
    let server = TestServer::new();
    let mut client = copy_of(&server, SHOP);
    client.run("CREATE DATABASE other; CREATE TABLE other.c (a INT, FOREIGN KEY (a) REFERENCES work.a (id))");
    for (statement, code) in [
        ("RESET DATABASE work", 3730),
        ("CREATE DATABASE c FROM TEMPLATE other", 1235),
        ("RESET DATABASE test", 1105),
        ("RESET DATABASE mysql", 1105),
        ("RESET DATABASE missing", 1049),
        ("CREATE DATABASE c FROM TEMPLATE missing", 1049),
        ("CREATE DATABASE c FROM TEMPLATE mysql", 1235),
        ("CREATE DATABASE other FROM TEMPLATE test", 1007),
    ] {
        assert_eq!(client.error(statement).0, code, "{statement}");
    }
    client.run("CREATE DATABASE IF NOT EXISTS other FROM TEMPLATE test");
    assert_eq!(client.rows("SHOW TABLES FROM other"), "c");
    assert_eq!(client.error("DROP DATABASE other; DROP DATABASE test; RESET DATABASE work").0, 1049);
    assert_eq!(client.rows("TABLE b"), "1 2");
}

#[test]
fn an_account_copies_only_what_it_could_dump_and_load() {
    let server = TestServer::new();
    let mut admin = server.client();
    admin.run("CREATE TABLE t (n INT); CREATE USER web");
    let mut web = server.login("web", "localhost").expect("a session");
    let mut needs = |statement: &str, grants: &[&str]| {
        for grant in grants {
            assert!(matches!(web.error(statement).0, 1044 | 1227), "{statement} without {grant}");
            server.client().run(&format!("GRANT {grant} TO web"));
        }
        web.run(statement);
    };
    let create = ["CREATE ON work.*", "INSERT ON work.*", "SELECT ON test.t", "SELECT ON test.*"];
    needs("CREATE DATABASE work FROM TEMPLATE test", &create);
    needs("RESET DATABASE work", &["DROP ON work.*"]);
    admin.run("REVOKE CREATE, INSERT ON work.* FROM web");
    needs("RESET DATABASE work", &create[..2]);
    admin.run("CREATE VIEW v AS TABLE t");
    let view = ["SHOW VIEW ON test.*", "CREATE VIEW ON work.*", "SET_USER_ID ON *.*", "SYSTEM_USER ON *.*"];
    needs("RESET DATABASE work", &view);
    admin.run("CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 1");
    needs("RESET DATABASE work", &["TRIGGER ON test.*", "TRIGGER ON work.*"]);
    admin.run("CREATE PROCEDURE p() DO 1");
    needs("RESET DATABASE work", &["CREATE ROUTINE ON work.*", "SHOW_ROUTINE ON *.*"]);
}

#[test]
fn ddl_in_another_database_causes_no_reads_of_definitions_for_a_cached_query() {
    let server = TestServer::new();
    let (mut client, mut other) = (copy_of(&server, SHOP), server.client());
    let mut reads = || {
        let before = server.store.reads();
        client.run("SELECT n FROM a JOIN b ON id = b.a");
        server.store.reads() - before
    };
    // After any change of the catalog, a session also reads the fault rules.
    let (_, cached) = (reads(), reads() + 1);
    other.run("ALTER TABLE a ADD c INT");
    assert_eq!(reads(), cached);
    other.run("ALTER TABLE work.a ADD c INT");
    assert!(reads() > cached);
}

#[test]
fn cached_plans_follow_foreign_keys_and_views_across_databases() {
    let server = TestServer::new();
    let (mut client, mut other) = (copy_of(&server, SHOP), server.client());
    let delete = "DELETE FROM a WHERE id = 1";
    client.run(&format!("BEGIN; {delete}; ROLLBACK"));
    other.run("CREATE TABLE c (a INT, FOREIGN KEY (a) REFERENCES work.a (id)); INSERT INTO c VALUES (1)");
    assert_eq!(client.error(delete).0, 1451);
    other.run("RENAME TABLE c TO d");
    assert!(client.error(delete).1.contains("`test`.`d`"));
    other.run("DROP TABLE d");
    assert_eq!(client.affected(delete), 1);

    other.run("CREATE VIEW v AS SELECT 1 AS n; CREATE VIEW work.v AS SELECT n FROM v");
    assert_eq!(client.rows("TABLE v"), "1");
    other.run("ALTER VIEW v AS SELECT 2 AS n");
    assert_eq!(client.rows("TABLE v"), "2");
}
