//! Foreign key enforcement and cascading actions.

use crate::tests::TestServer;

#[test]
fn foreign_keys_are_enforced_and_cascade() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE); INSERT INTO p VALUES (1, 10), (2, 20), (3, 30)",
    );
    client.run(
        "CREATE TABLE c (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE ON UPDATE CASCADE); \
         CREATE TABLE n (id INT PRIMARY KEY, u INT, FOREIGN KEY (u) REFERENCES p (u) ON DELETE SET NULL); \
         CREATE TABLE g (c INT, CONSTRAINT kept FOREIGN KEY (c) REFERENCES c (id))",
    );
    let (code, text) = client.error("INSERT INTO c VALUES (1, 9)");
    assert_eq!(code, 1452);
    assert!(
        text.contains(
            "(`test`.`c`, CONSTRAINT `c_ibfk_1` FOREIGN KEY (`p`) REFERENCES `p` (`id`) ON DELETE CASCADE"
        ),
        "{text}"
    );
    client.run("INSERT INTO c VALUES (1, 1), (2, 1), (3, 2), (4, NULL); INSERT INTO n VALUES (1, 10); INSERT INTO g VALUES (3)");
    assert_eq!(client.error("UPDATE c SET p = 7 WHERE id = 1").0, 1452);
    client.run("UPDATE p SET id = 100 WHERE id = 1");
    assert_eq!(client.rows("SELECT * FROM c"), "1,100 2,100 3,2 4,NULL");
    client.run("DELETE FROM p WHERE id = 100");
    assert_eq!(client.rows("SELECT * FROM c"), "3,2 4,NULL");
    assert_eq!(client.rows("SELECT * FROM n"), "1,NULL");
    // A row that cannot be deleted also protects its ancestors.
    assert_eq!(client.error("DELETE FROM p").0, 1451);
    assert_eq!(client.rows("SELECT COUNT(*) FROM p"), "2");
    assert_eq!(client.error("DROP TABLE c").0, 3730);
    assert_eq!(client.error("TRUNCATE TABLE p").0, 1701);
    assert_eq!(client.error("CREATE TABLE x (a INT, FOREIGN KEY (a) REFERENCES nothing (id))").0, 1824);
    client.run(
        "SET foreign_key_checks = 0; INSERT INTO c VALUES (50, 50); DROP TABLE p; SET foreign_key_checks = 1",
    );
    client.run("DROP TABLE g, c");
    // A row may be its own parent.
    client.run(
        "CREATE TABLE t (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES t (id) ON DELETE CASCADE)",
    );
    client.run("INSERT INTO t VALUES (1, 1), (2, 1), (3, 2); DELETE FROM t WHERE id = 2");
    assert_eq!(client.rows("SELECT id FROM t"), "1");
}

#[test]
fn foreign_keys_follow_renames_and_protect_their_dependencies() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE p (id INT PRIMARY KEY, u INT, UNIQUE KEY u (u)); INSERT INTO p VALUES (1, 10), (2, 20); \
         CREATE TABLE c (id INT PRIMARY KEY, p INT, u INT, FOREIGN KEY (p) REFERENCES p (id), FOREIGN KEY (u) REFERENCES p (u)); \
         CREATE TABLE t (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES t (id)); INSERT INTO t VALUES (1, 1)",
    );
    client.run("RENAME TABLE p TO parents, t TO tree, c TO p");
    client.run("INSERT INTO p VALUES (1, 1, 10); INSERT INTO tree VALUES (2, 1)");
    assert_eq!(client.error("INSERT INTO p VALUES (2, 3, 10)").0, 1452);
    assert_eq!(client.error("INSERT INTO tree VALUES (3, 9)").0, 1452);
    client.run("ALTER TABLE parents RENAME COLUMN id TO number, CHANGE u other INT; ALTER TABLE p CHANGE p parent INT");
    client.run("INSERT INTO p VALUES (2, 2, 20)");
    assert_eq!(client.error("INSERT INTO p VALUES (3, 1, 30)").0, 1452);
    assert_eq!(client.error("DELETE FROM parents").0, 1451);
    // Objects that a foreign key needs cannot be dropped.
    assert_eq!(client.error("ALTER TABLE parents DROP COLUMN other").0, 1829);
    assert_eq!(client.error("ALTER TABLE parents DROP INDEX u").0, 1553);
    assert_eq!(client.error("ALTER TABLE p DROP COLUMN parent").0, 1828);
    assert_eq!(client.error("ALTER TABLE parents DROP PRIMARY KEY").0, 1553);
    client.run(
        "CREATE TABLE g (a INT, b INT, c INT, twice INT AS (a * 2), CONSTRAINT small CHECK (b + c < 10)); INSERT INTO g (a, b) VALUES (1, 1)",
    );
    assert_eq!(client.error("ALTER TABLE g RENAME COLUMN a TO x").0, 3108);
    assert_eq!(client.error("ALTER TABLE g DROP COLUMN b").0, 3959);
    client.run("ALTER TABLE g DROP CHECK small, DROP COLUMN b");
    // Existing rows need parents too.
    client.run("CREATE TABLE late (a INT); INSERT INTO late VALUES (1), (NULL), (9)");
    let add = "ALTER TABLE late ADD CONSTRAINT k FOREIGN KEY (a) REFERENCES parents (number)";
    assert_eq!(client.error(add).0, 1452);
    client.run("INSERT INTO late VALUES (8); DELETE FROM late WHERE a > 7");
    client.run(add);
    assert_eq!(client.error("INSERT INTO late VALUES (9)").0, 1452);
    client.run("CREATE DATABASE other; CREATE TABLE other.o (a INT, FOREIGN KEY (a) REFERENCES test.parents (number))");
    assert_eq!(client.error("DROP DATABASE test").0, 3730);
    client.run("DROP DATABASE other; DROP DATABASE test");
}
