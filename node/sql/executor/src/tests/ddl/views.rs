//! Tests of views, especially updatable ones, and of JSON documents as tables.

use crate::tests::TestServer;

#[test]
fn updates_through_a_view_affect_only_its_visible_rows() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT DEFAULT 7); INSERT INTO t VALUES (1, 1, 1), (2, 2, 2)");
    client.run("CREATE VIEW v AS SELECT id AS n, a AS x, a + b AS s FROM t WHERE a < 10");
    client.run("UPDATE v SET x = x + 1 WHERE s = 4");
    assert_eq!(client.rows("SELECT id, a FROM t"), "1,1 2,3");
    assert_eq!(client.error("UPDATE v SET s = 1").0, 1348);
    assert_eq!(client.error("INSERT INTO v VALUES (3, 3, 3)").0, 1348);
    assert_eq!(client.affected("DELETE FROM v WHERE n = 1"), 1);
    // A view on a view, without the computed column.
    client.run("CREATE VIEW w AS SELECT n, x FROM v WHERE n > 0");
    client.run("INSERT INTO w VALUES (4, 4); INSERT INTO w (x, n) VALUES (50, 5)");
    assert_eq!(client.rows("SELECT * FROM t"), "2,3,2 4,4,7 5,50,7");
    assert_eq!(client.rows("SELECT * FROM w"), "2,3 4,4");
    client.run("INSERT INTO w VALUES (4, 4) ON DUPLICATE KEY UPDATE x = x + VALUES(x)");
    assert_eq!(client.rows("SELECT a FROM t WHERE id = 4"), "8");
    client.run("CREATE VIEW totals AS SELECT SUM(a) AS total FROM t");
    assert_eq!(client.error("UPDATE totals SET total = 1").0, 1288);
    assert_eq!(client.error("DELETE FROM totals").0, 1288);
    let updatable =
        "SELECT table_name, is_updatable FROM information_schema.views WHERE table_schema = 'test'";
    assert_eq!(client.rows(updatable), "totals,NO v,YES w,YES");
}

#[test]
fn view_keeps_the_columns_it_was_created_with() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT, b VARCHAR(5)); CREATE TABLE u (a INT); INSERT INTO t VALUES (1, 'x')");
    client.run(
        "CREATE VIEW v AS SELECT *, a+1 AS more FROM t WHERE b != 'y' AND a IN (SELECT 1) ORDER BY more",
    );
    client.run("ALTER TABLE t ADD COLUMN c INT");
    assert_eq!(client.rows("SELECT * FROM v"), "1,x,2");
    let shown = client.rows("SHOW CREATE VIEW v");
    let query = "select `t`.`a` AS `a`,`t`.`b` AS `b`,(`t`.`a` + 1) AS `more` from `t` \
                 where ((`t`.`b` <> 'y') and `t`.`a` in (select 1)) order by `more`";
    assert!(shown.contains(query), "{shown}");
    client.run("CREATE VIEW j AS SELECT x.a, COUNT(*) FROM t AS x LEFT JOIN u ON u.a = x.a GROUP BY x.a");
    let query = "select `x`.`a` AS `a`,count(0) AS `COUNT(*)` from (`t` `x` left join `u` on((`u`.`a` = `x`.`a`))) \
                 group by `x`.`a`";
    let shown = client.rows("SHOW CREATE VIEW j");
    assert!(shown.contains(query), "{shown}");
    assert_eq!(client.rows("SELECT * FROM j"), "1,1");
    // If two columns have the same name, the one without an alias is renamed.
    client.run("CREATE VIEW twins AS SELECT a, 'a' FROM t");
    assert_eq!(client.rows("SELECT a, Name_exp_a FROM twins"), "1,a");
    assert_eq!(client.error("CREATE VIEW w AS SELECT a, b AS a FROM t").0, 1060);
}

#[test]
fn insert_works_through_views_with_all_required_columns() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT PRIMARY KEY, b INT NOT NULL); CREATE VIEW v AS SELECT a FROM t");
    client.run("CREATE VIEW w AS SELECT * FROM t WHERE a > (SELECT MIN(a) FROM t)");
    assert_eq!(client.error("INSERT INTO v VALUES (1)").0, 1423);
    assert_eq!(client.error("INSERT INTO v VALUES ((SELECT MAX(a) FROM t))").0, 1443);
    assert_eq!(client.error("INSERT INTO w VALUES (1, 2)").0, 1471);
    assert_eq!(client.error("UPDATE w SET b = 1").0, 1288);
    let updatable =
        "SELECT TABLE_NAME, IS_UPDATABLE FROM information_schema.views WHERE TABLE_SCHEMA = DATABASE()";
    assert_eq!(client.rows(updatable), "v,YES w,NO");
}

#[test]
fn views_nest_as_deep_as_in_mysql() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE VIEW v1 AS SELECT 1 AS a");
    for depth in 2..=64 {
        client.run(&format!("CREATE VIEW v{depth} AS SELECT a FROM v{}", depth - 1));
    }
    assert_eq!(client.rows("SELECT a FROM v63"), "1");
    assert_eq!(client.error("SELECT a FROM v64").0, 1473);
}
