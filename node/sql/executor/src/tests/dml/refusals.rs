//! Statements that fail with error 1235 where they would give another result than on MySQL.

use crate::tests::TestServer;

#[test]
fn found_rows_is_refused_after_an_offset_that_leaves_no_rows() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)");
    assert_eq!(client.rows("SELECT id FROM t LIMIT 5, 1"), "");
    assert_eq!(client.error("SELECT FOUND_ROWS()").0, 1235);
    assert_eq!(client.rows("SELECT SQL_CALC_FOUND_ROWS id FROM t LIMIT 5, 1"), "");
    assert_eq!(client.rows("SELECT FOUND_ROWS()"), "2");
}

#[test]
fn foreign_key_refuses_only_the_members_that_have_other_positions() {
    let mut client = TestServer::new().client();
    client.run(
        "CREATE TABLE p (size ENUM('s', 'm', 'l') PRIMARY KEY); INSERT INTO p VALUES ('s'), ('m'), ('l')",
    );
    client.run(
        "CREATE TABLE c (size ENUM('s', 'l'), FOREIGN KEY (size) REFERENCES p (size) ON DELETE CASCADE)",
    );
    client.run("INSERT INTO c VALUES ('s'), (NULL)");
    assert_eq!(client.error("INSERT INTO c VALUES ('l')").0, 1235);
    client.run("SET foreign_key_checks = 0; INSERT INTO c VALUES ('l'); SET foreign_key_checks = 1");
    for size in ["m", "l"] {
        assert_eq!(client.error(&format!("DELETE FROM p WHERE size = '{size}'")).0, 1235, "{size}");
    }
    client.run("DELETE FROM p WHERE size = 's'");
    assert_eq!(client.rows("SELECT size FROM c WHERE size IS NOT NULL"), "l");
    client.run("SET foreign_key_checks = 0; ALTER TABLE c MODIFY size ENUM('s', 'm', 'l')");
    client.run("SET foreign_key_checks = 1; DELETE FROM p WHERE size = 'l'");
    assert_eq!(client.rows("SELECT size FROM c WHERE size IS NOT NULL"), "");
}

#[test]
fn update_of_a_view_refuses_to_read_an_outdated_computed_column() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (price INT, tax INT, total INT); INSERT INTO t VALUES (1, 5, 0)");
    client.run("CREATE VIEW v AS SELECT *, price * 2 AS doubled, tax + 1 AS raised FROM t");
    client.run("CREATE VIEW w AS SELECT * FROM v");
    for view in ["v", "w"] {
        assert_eq!(client.error(&format!("UPDATE {view} SET price = 4, total = doubled")).0, 1235, "{view}");
    }
    client.run("UPDATE w SET total = doubled, price = 4, tax = raised");
    assert_eq!(client.rows("SELECT * FROM t"), "4,6,2");
}

#[test]
fn sorted_limit_is_refused_on_a_merged_table_whose_columns_write() {
    let mut client = TestServer::new().client();
    client.run(
        "CREATE TABLE t (id INT, n INT); INSERT INTO t VALUES (1, 2), (2, 1); CREATE TABLE claims (id INT)",
    );
    client.run("CREATE FUNCTION claim(x INT) RETURNS INT BEGIN INSERT INTO claims VALUES (x); RETURN x; END");
    client.run("CREATE FUNCTION twice(x INT) RETURNS INT RETURN x * 2");
    client.run("CREATE VIEW claimed AS SELECT claim(id), n FROM t");
    for query in [
        "SELECT * FROM claimed ORDER BY n LIMIT 1",
        "SELECT SQL_CALC_FOUND_ROWS * FROM claimed LIMIT 1",
        "WITH d AS (SELECT GET_LOCK(id, 0), n FROM t) SELECT * FROM d ORDER BY n LIMIT 1",
    ] {
        assert_eq!(client.error(query).0, 1235, "{query}");
    }
    assert_eq!(client.rows("SELECT * FROM (SELECT twice(id), n FROM t) AS d ORDER BY n LIMIT 1"), "4,1");
    let limited = "SELECT claim(id), n FROM t ORDER BY n LIMIT 1";
    assert_eq!(client.rows(&format!("SELECT * FROM ({limited}) AS d ORDER BY n LIMIT 1")), "2,1");
    assert_eq!(client.rows("SELECT id FROM claims"), "2");
}
