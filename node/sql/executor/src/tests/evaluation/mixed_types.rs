//! Operands of mixed types, with the results of MySQL 8.0.33. These cases were found by random testing.

use crate::tests::{TestClient, TestServer};

fn assert_results(client: &mut TestClient, all: &[(&str, &str)]) {
    for (expressions, answer) in all {
        assert_eq!(client.rows(&format!("SELECT {expressions} FROM t")), *answer, "{expressions}");
    }
}

/// Creates one row with several types, in a collation that differs from the connection's.
fn one_row(server: &TestServer) -> TestClient {
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT, c VARCHAR(20), long_text TEXT, bin VARBINARY(20), d DATE, ms DATETIME(3), tm TIME, yr YEAR, bits BIT(8)) COLLATE utf8mb4_general_ci");
    client.run("INSERT INTO t VALUES (1, 'a', 'Abc', 'é', '2024-02-29', '2024-01-15 10:20:30.25', '10:20:30', 2012, 65)");
    client
}

#[test]
fn binary_strings_mixed_with_strings_and_dates() {
    let server = TestServer::new();
    let mut client = one_row(&server);
    assert_results(
        &mut client,
        &[
            ("LPAD(bin, 0, 1) > 'a', 'a' < REPEAT(bin, 0), RIGHT(c, 0) = RPAD(bin, 0, c)", "0,0,1"),
            ("'a' <= MAKE_SET(-1, 'Abc', SOUNDEX(NULL))", "1"),
            ("bin < d, bin > d, CAST('20240229' AS BINARY) = d", "1,0,1"),
            ("HEX(GROUP_CONCAT(x'ff', bin)), HEX(GROUP_CONCAT(bits))", "FFC3A9,41"),
            ("GROUP_CONCAT(bits ORDER BY 1), LEAST(REPEAT(QUOTE(NULL), 2), 'a')", "65,a"),
        ],
    );
    for mixed in [
        "bin NOT IN (c, IF(1, c, CAST(1 AS CHAR)))",
        "d NOT BETWEEN CAST(1 AS CHAR) AND c",
        "TRIM(NULL) IN (CAST(1 AS CHAR), c)",
    ] {
        assert_eq!(client.error(&format!("SELECT {mixed} FROM t")).0, 1270, "{mixed}");
    }
}

#[test]
fn dates_assigned_to_numeric_columns() {
    let server = TestServer::new();
    let mut client = one_row(&server);
    client.run("CREATE TABLE n (big BIGINT, n DECIMAL(20,2))");
    client.run("INSERT INTO n SELECT d, d FROM t");
    client.run("INSERT INTO n SELECT DATE(d), ms FROM t");
    client.run("UPDATE n JOIN t SET n.big = t.d WHERE n.big = 20240229");
    assert_eq!(client.rows("SELECT * FROM n"), "20240229000000,20240229.00 20240229000000,20240115102030.25");
    for chosen in ["IF(1, d, d)", "GREATEST(d, d)", "(SELECT MAX(d) FROM t AS o)", "COALESCE(d, ms)"] {
        assert_eq!(client.error(&format!("UPDATE n JOIN t SET n.big = {chosen}")).0, 1265, "{chosen}");
    }
    assert_eq!(client.error("UPDATE t SET id = d").0, 1264);
    assert_eq!(client.error("UPDATE t SET tm = GREATEST(d, d)").0, 1292);
}

/// MySQL's cache of constants makes these conditions false in WHERE, although they are true in the select list.
#[test]
fn conditions_read_the_number_of_a_string_as_the_select_list_does() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE weekdays (n INT); INSERT INTO weekdays VALUES (2)");
    for condition in ["n IN (DAYNAME('2024-01-31'), 7)", "n BETWEEN 0 AND DAYNAME('2024-01-31')"] {
        assert_eq!(client.rows(&format!("SELECT {condition} FROM weekdays WHERE {condition}")), "1");
    }
}
