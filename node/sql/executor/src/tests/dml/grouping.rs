//! Grouped queries: which columns they may select, and aggregates of an outer query.

use crate::tests::TestServer;

#[test]
fn grouped_query_may_select_functionally_dependent_columns() {
    let server = TestServer::new();
    let mut client = server.client();
    client
        .run("CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT NOT NULL, c INT NOT NULL, UNIQUE KEY (b, c))");
    client.run("CREATE TABLE u (id INT PRIMARY KEY, t INT, name VARCHAR(9))");
    client.run("CREATE VIEW v AS SELECT id AS number, a * 2 AS twice, b FROM t");
    for allowed in [
        "SELECT id, a, COUNT(*) FROM t GROUP BY id",
        "SELECT a + b, MAX(c) FROM t GROUP BY a + b ORDER BY a + b",
        "SELECT YEAR(a) AS y, COUNT(*) FROM t GROUP BY y HAVING y > 1 ORDER BY y DESC",
        "SELECT a FROM t GROUP BY c, b",
        "SELECT a FROM t WHERE b = 2 GROUP BY c",
        "SELECT a, SUM(b) FROM t WHERE a = 1",
        "SELECT t.a, u.name, COUNT(*) FROM u JOIN t ON t.id = u.t GROUP BY u.id",
        "SELECT u.name, t.a FROM u LEFT JOIN t ON t.id = u.t GROUP BY u.id",
        "SELECT t.id, u.name FROM t JOIN u USING (id) GROUP BY t.id",
        "SELECT number, twice, SUM(b) FROM v GROUP BY number",
        "SELECT d.id, d.a FROM (SELECT * FROM t) AS d GROUP BY d.id",
        "SELECT d.a, d.n FROM (SELECT a, COUNT(*) AS n FROM t GROUP BY a) AS d GROUP BY d.a",
        "WITH d AS (SELECT id, a FROM t) SELECT id, a FROM d GROUP BY id",
        "SELECT ANY_VALUE(a), b FROM t GROUP BY b",
        "SELECT id, (SELECT name FROM u WHERE u.t = t.a LIMIT 1) FROM t GROUP BY id",
        "SELECT (SELECT name FROM u WHERE u.t = t.a LIMIT 1) AS name, COUNT(*) FROM t GROUP BY 1",
        "SELECT EXISTS (SELECT 1 FROM u WHERE u.t = t.a) AS has, COUNT(*) FROM t GROUP BY has ORDER BY has",
        "SELECT a, COUNT(*) OVER () FROM t GROUP BY a",
    ] {
        client.run(allowed);
    }
    for (refused, code) in [
        ("SELECT DISTINCT id FROM t ORDER BY a", 3065),
        ("SELECT a, b FROM t GROUP BY b", 1055),
        ("SELECT * FROM t GROUP BY a", 1055),
        ("SELECT a FROM t GROUP BY a ORDER BY b", 1055),
        ("SELECT (SELECT t.a) FROM t GROUP BY b", 1055),
        (
            "SELECT (SELECT name FROM u WHERE u.t = t.a) FROM t GROUP BY (SELECT name FROM u WHERE u.t = t.a)",
            1055,
        ),
        ("SELECT t.a FROM u LEFT JOIN t ON t.b = u.t GROUP BY t.b", 1055),
        ("SELECT twice FROM v GROUP BY b", 1055),
        ("SELECT a, SUM(b) FROM t", 1140),
        ("SELECT DISTINCT a FROM t ORDER BY b", 3065),
        ("SELECT COUNT(*) FROM t GROUP BY a HAVING b > 1", 1054),
    ] {
        assert_eq!(client.error(refused).0, code, "{refused}");
    }
    assert_eq!(
        client.error("SELECT b, a FROM t GROUP BY b").1,
        "Expression #2 of SELECT list is not in GROUP BY clause and contains nonaggregated column 'test.t.a' which is not functionally dependent on columns in GROUP BY clause; this is incompatible with sql_mode=only_full_group_by"
    );
}
