//! Schema changes are atomic if the writer crashes, and the next change succeeds.

use crate::tests::{TestClient, TestServer};

/// The initial schema: tables with rows, including a child table and one to swap in by RENAME.
const SETUP: &str = "
    CREATE TABLE p (id INT PRIMARY KEY, name VARCHAR(20), UNIQUE KEY (name));
    CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a INT, v VARCHAR(20) NOT NULL, KEY (a), KEY (v, a));
    CREATE TABLE c (id INT PRIMARY KEY, t INT, FOREIGN KEY (t) REFERENCES t (id));
    CREATE TABLE n (id INT PRIMARY KEY);
    INSERT INTO p VALUES (0, 'zero'), (1, 'one'), (2, 'two'), (3, 'three');
    INSERT INTO t (a, v) VALUES (1, 'a'), (2, 'b'), (3, 'c'), (3, 'd'), (NULL, 'e');
    INSERT INTO c VALUES (1, 1), (2, 2); INSERT INTO n VALUES (7)";

const CHANGES: [&str; 22] = [
    "ALTER TABLE t ADD KEY x (a), ADD COLUMN z INT DEFAULT 5, MODIFY v VARCHAR(200)",
    "ALTER TABLE t ADD COLUMN z INT DEFAULT 5, ADD UNIQUE KEY u (v), DROP KEY a, RENAME COLUMN a TO b",
    "ALTER TABLE t MODIFY a BIGINT, MODIFY v VARBINARY(40), ADD KEY x (v)",
    "ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (id), ADD COLUMN z INT",
    "ALTER TABLE t ADD COLUMN z INT DEFAULT 1, ADD FOREIGN KEY (z) REFERENCES p (id), RENAME u",
    "ALTER TABLE t ADD FULLTEXT KEY f (v)",
    "ALTER TABLE n DROP PRIMARY KEY, ADD COLUMN k INT AUTO_INCREMENT PRIMARY KEY FIRST",
    "ALTER TABLE n PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN MAXVALUE)",
    "ALTER TABLE t ADD CHECK (v <> ''), COMMENT 'x'",
    "ALTER TABLE t FORCE, COMMENT 'x'",
    "CREATE UNIQUE INDEX u ON t (v)",
    "CREATE INDEX f ON t ((a + 1))",
    "DROP INDEX a ON t",
    "RENAME TABLE t TO old, n TO t",
    "TRUNCATE TABLE c",
    "DROP TABLE c, n, p",
    "CREATE TABLE s (KEY (v)) SELECT id, v FROM t",
    "CREATE TABLE s LIKE t",
    "CREATE TABLE s (id INT, FOREIGN KEY (id) REFERENCES t (id))",
    "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.a = 1",
    "CREATE VIEW w AS SELECT a FROM t",
    "DROP DATABASE test",
];

/// Dumps all visible state, reading each table directly and through each index.
pub(super) fn dump_database(client: &mut TestClient) -> String {
    let mut all = client.rows("SELECT trigger_name FROM information_schema.triggers");
    let tables = client.rows("SELECT table_name FROM information_schema.tables WHERE table_schema = 'test'");
    for table in tables.split_whitespace() {
        let shown = client.rows(&format!("SHOW CREATE TABLE test.{table}"));
        let rows = client.rows(&format!("SELECT * FROM test.{table} ORDER BY 1"));
        all += &format!("{shown}\n{rows}\n");
        let keys = format!(
            "SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_schema = 'test' AND table_name = '{table}' AND index_type = 'BTREE'"
        );
        for key in client.rows(&keys).split_whitespace() {
            let count = client.rows(&format!("SELECT COUNT(*) FROM test.{table} FORCE INDEX (`{key}`)"));
            all += &format!("{key}: {count}\n");
        }
    }
    all
}

#[test]
fn schema_change_is_atomic_at_every_crash_point() {
    for change in CHANGES {
        let server = TestServer::new();
        server.client().run(SETUP);
        let before = dump_database(&mut server.client());
        server.client().run(change);
        let after = dump_database(&mut TestClient(
            server.sessions().open(1, "root", "localhost", None).expect("a session"),
        ));
        assert_ne!(before, after, "{change} changes something");
        let mut commits = 0;
        loop {
            let server = TestServer::new();
            let mut client = server.client();
            client.run(SETUP);
            server.store.crash_after(Some(commits));
            let died = client.try_run(change).is_err();
            server.store.crash_after(None);
            let next = TestServer::with_store(&server.store);
            next.sessions().start_takeover_cleanup().expect("a thread").join().expect("no panic");
            let mut other =
                TestClient(next.sessions().open(1, "root", "localhost", None).expect("a session"));
            let now = dump_database(&mut other);
            assert!(
                now == after || died && now == before,
                "{change} after {commits} commits:\n{now}\n{before}\n{after}"
            );
            for table in
                ["p", "t", "c"].into_iter().filter(|table| now.contains(&format!("CREATE TABLE `{table}`")))
            {
                other.run(&format!("ALTER TABLE test.{table} ADD COLUMN next INT, ADD KEY next (next)"));
            }
            if !died {
                break;
            }
            commits += 1;
        }
        assert!(commits > 0, "{change} writes something");
    }
}

#[test]
fn auto_increment_value_is_not_reused_by_a_new_writer() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a INT); INSERT INTO t (a) VALUES (1), (2), (3)",
    );
    let next = |expected: &str| {
        server.store.reset_auto_increment();
        let mut client = TestServer::with_store(&server.store).client();
        assert!(client.rows("SHOW CREATE TABLE t").contains(&format!("AUTO_INCREMENT={expected} ")));
        client.run("INSERT INTO t (a) VALUES (9)");
        assert_eq!(client.rows("SELECT LAST_INSERT_ID()"), expected);
    };
    client.run("DELETE FROM t WHERE id = 3");
    next("4");
    client.run("UPDATE t SET id = -id WHERE id = 4");
    next("5");
    client.run("BEGIN; INSERT INTO t VALUES (20, 1); DELETE FROM t WHERE id >= 5; COMMIT");
    next("21");
    client.run("DELETE FROM t ORDER BY id DESC");
    next("22");
    client.run("DELETE FROM t; ALTER TABLE t FORCE");
    next("23");
    client.run("DELETE FROM t; ALTER TABLE t MODIFY a BIGINT, ADD KEY (a)");
    next("24");
    client.run("DELETE FROM t; ALTER TABLE t AUTO_INCREMENT = 10");
    next("10");
    client.run("TRUNCATE TABLE t");
    server.store.reset_auto_increment();
    client.run("INSERT INTO t (a) VALUES (1)");
    assert_eq!(client.rows("SELECT id FROM t"), "1");
}
