//! Implicit type conversions.

use node_sql_catalog::parameters::ParameterType;
use node_sql_types::types::{ColumnType, Value};

use crate::tests::{TestClient, TestServer};

/// Opens a session with a table `t` that has columns of several types, including NULLs.
fn client(server: &TestServer) -> TestClient {
    let mut client = server.client();
    client.run("SET sql_mode = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO'");
    client.run("CREATE TABLE t (id INT PRIMARY KEY, n DECIMAL(8,2), c VARCHAR(9), d DATE, h TIME, e ENUM('z', 'a'), y YEAR)");
    client.run("INSERT INTO t VALUES (1, 1.5, 'a', '2024-02-29', '10:20:30', 'z', 2000), (2, 3, 'x', NULL, NULL, 'a', NULL), (3, NULL, '', NULL, NULL, NULL, NULL)");
    client
}

#[test]
fn numbers_are_rounded_and_shifted_according_to_their_type() {
    let server = TestServer::new();
    let mut client = client(&server);
    for (sql, value) in [
        ("ROUND(2.5), ROUND(2.5e0), CAST(2.5e0 AS SIGNED)", "3,2,2"),
        ("HEX(1.5), BIN(99.99), BIT_COUNT(2.5), CONV('', 10, 16)", "2,1100011,2,NULL"),
        ("HEX(REVERSE(x'ff00')), HEX(LPAD(x'ff', 3, x'00')), HEX(REPEAT(x'fe', 2))", "00FF,0000FF,FEFE"),
        ("LTRIM(x'2061') = x'61', SOUNDEX('February'), CEILING(~0)", "1,F600,18446744073709551615"),
        ("CONCAT(PI()), PI() * 2", "3.141593,6.283185307179586"),
        ("1 << -1, 1 >> -1, DATE'2024-02-29' & -1", "0,0,20240229"),
        ("-7 % CAST(3 AS UNSIGNED), MOD(7, -3)", "-1,1"),
        ("STR_TO_DATE('24', '%Y-%m-%d'), ADDTIME('1', 1)", "2024-00-00,00:00:02"),
    ] {
        assert_eq!(client.rows(&format!("SELECT {sql}")), value, "{sql}");
    }
    assert_eq!(client.error("SELECT -1 * y FROM t").0, 1690);
    client.run("CREATE TABLE f (f FLOAT)");
    client.run("INSERT INTO f VALUES (16777216)");
    assert_eq!(client.rows("SELECT CONCAT(f) FROM f"), "16777200");
}

#[test]
fn quotient_keeps_more_precision_than_it_displays() {
    let server = TestServer::new();
    let mut client = client(&server);
    for (sql, value) in [
        ("1 / 3 * 100, 2 / 3 * 3, -(1 / 3) * 3, 5 / 9 * 1.80", "33.3333,2.0000,-1.0000,1.000000"),
        ("IFNULL(1 / 3, 0) * 100, CASE WHEN 1 THEN 1 / 3 ELSE 0 END * 100", "33.3333,33.3333"),
        ("ROUND(1 / 3, 6), ROUND(1.5, 3), FLOOR(2 / 3 * 3), CONCAT(1 / 3)", "0.3333,1.5,1,0.3333"),
        ("AVG(id / 7) * 7, SUM(id / 3), MAX(id / 3) * 3 FROM t", "2.00000000,2.0000,3.0000"),
    ] {
        assert_eq!(client.rows(&format!("SELECT {sql}")), value, "{sql}");
    }
    let prepared = client.execute("SELECT 1 / ? * 100", &[Value::Int(3)]).expect("a row");
    assert_eq!(prepared.rows[0][0].text(), "33.3333");
    client.run("CREATE TABLE u (n DECIMAL(20,10))");
    client.run("INSERT INTO u VALUES (1 / 3)");
    assert_eq!(client.rows("SELECT n FROM u"), "0.3333333330");
    assert_eq!(
        client.rows("SELECT COUNT(*) FROM u WHERE n / 1000000"),
        "1",
        "it is not zero, whatever it shows"
    );
}

#[test]
fn parameter_takes_the_type_of_its_value_without_context() {
    let server = TestServer::new();
    let mut client = server.client();
    let given = [Value::Double(9.0), Value::Int(10)];
    let mut gives = |sql: &str, parameters: &[Value]| {
        let answer = client.execute(sql, parameters).expect("a row");
        (answer.columns[0].ty.clone(), crate::tests::text_of(&answer.rows))
    };
    assert_eq!(gives("SELECT ? > ?", &given).1, "0", "they are numbers");
    assert_eq!(gives("SELECT ? IN (?, 10)", &given).1, "0");
    assert_eq!(gives("SELECT ?", &given), (ColumnType::DOUBLE, "9".to_owned()));
    assert_eq!(gives("SELECT ?", &["9".into()]).1, "9");
    assert_eq!(gives("SELECT ?", &given[1..]), (ColumnType::BIGINT, "10".to_owned()));
    assert_eq!(gives("SELECT COALESCE(?, 2)", &[Value::Null]), gives("SELECT COALESCE(NULL, 2)", &[]));
}

#[test]
fn bound_time_has_no_date() {
    let server = TestServer::new();
    let mut client = server.client();
    for (sql, expected) in [
        ("SELECT CAST(? AS CHAR)", "10:20:30"),
        ("SELECT CONCAT(?)", "10:20:30.000000"),
        ("SELECT ? UNION SELECT '10:20:30'", "10:20:30"),
        ("SELECT HOUR(?)", "10"),
        ("SELECT DATE_ADD(?, INTERVAL 1 MINUTE)", "NULL"),
    ] {
        let answer = client.execute_typed(sql, &["10:20:30".into()], &[ParameterType::Time]).expect(sql);
        assert_eq!(crate::tests::text_of(&answer.rows), expected, "{sql}");
    }
}

#[test]
fn negative_auto_increment_is_reported_as_unsigned() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT)");
    let told = client.run("INSERT INTO t VALUES (-999)").done[0].last_insert_id;
    assert_eq!(told.cast_signed(), -999);
}

#[test]
fn typed_parameters_are_converted_for_their_columns() {
    let mut client = TestServer::new().client();
    client.run("SET timestamp = 1578200000");
    for (column, value, ty, stored) in [
        ("INT", "2020-01-02", ParameterType::Date, "20200102"),
        ("TIME", "2020-01-02", ParameterType::Date, "00:00:00"),
        ("DATETIME", "10:11:12", ParameterType::Time, "2020-01-05 10:11:12"),
        ("DATE", "10:11:12", ParameterType::Time, "2020-01-05"),
        ("TEXT", "1.5E-7", ParameterType::Decimal, "0.00000015"),
    ] {
        client.run(&format!("DROP TABLE IF EXISTS t; CREATE TABLE t (c {column})"));
        for sql in ["INSERT INTO t VALUES (?)", "UPDATE t SET c = ?"] {
            client.execute_typed(sql, &[value.into()], &[ty]).expect(sql);
            assert_eq!(client.rows("SELECT c FROM t"), stored, "{column}: {sql}");
        }
    }
}

#[test]
fn bound_nan_does_not_silently_become_null() {
    let mut client = TestServer::new().client();
    client.run(
        "SET sql_mode = 'STRICT_TRANS_TABLES'; CREATE TABLE t (x DOUBLE, n INT); INSERT INTO t VALUES (1, 1)",
    );
    for (sql, code) in [
        ("INSERT INTO t (x) VALUES (?)", Some(1264)),
        ("UPDATE t SET x = ?", Some(1264)),
        ("UPDATE t SET x = x + ?", Some(1690)),
        ("UPDATE t SET n = ?", None),
        ("DELETE FROM t WHERE x <= ?", None),
    ] {
        let result = client.execute_typed(sql, &[Value::Double(f64::NAN)], &[]);
        assert_eq!(result.err().map(|error| error.code), code, "{sql}");
    }
    assert_eq!(client.rows("SELECT * FROM t"), "1,0");
    let sql = "SELECT JSON_ARRAY(?, ?)";
    let answer = client.execute_typed(sql, &[f64::INFINITY, f64::NAN].map(Value::Double), &[]).expect(sql);
    assert_eq!(crate::tests::text_of(&answer.rows), "[0.0, 0.0]");
}

#[test]
fn binary_column_gets_the_bytes_that_a_latin1_client_sent() {
    let mut client = TestServer::new().client();
    client.run(
        "CREATE TABLE t (b BLOB); CREATE PROCEDURE p(x BLOB) INSERT INTO t VALUES (x); SET NAMES latin1",
    );
    for value in ["é".into(), Value::Bytes(vec![0xe9])] {
        for sql in [
            "INSERT INTO t VALUES (?)",
            "INSERT INTO t VALUES (CONCAT(?, ''))",
            "CALL p(?)",
            "UPDATE t SET b = ?",
        ] {
            client.execute_typed(sql, std::slice::from_ref(&value), &[]).expect(sql);
            assert_eq!(client.rows("SELECT DISTINCT HEX(b), b = 'é' FROM t"), "E9,1", "{sql}");
        }
    }
}

#[test]
fn binary_parameter_is_compared_in_the_collation_of_a_text_column() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (s VARCHAR(9)); INSERT INTO t VALUES ('ABC'); SET @b = _binary'abc'");
    client.run("PREPARE s FROM 'SELECT s = ?, UPPER(?) FROM t'");
    assert_eq!(client.rows("EXECUTE s USING @b, @b"), "1,ABC");
    let sql = "SELECT s, ? FROM t LIMIT ?";
    for first in ["a".into(), Value::Int(1)] {
        assert_eq!(client.execute(sql, &[first, Value::Bytes(b"1".to_vec())]).expect(sql).rows.len(), 1);
    }
}

#[test]
fn bound_limit_is_an_unsigned_integer() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (n INT PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3)");
    for (sql, rows_at_largest) in [
        ("SELECT n FROM t ORDER BY n LIMIT ?", 3),
        ("SELECT n FROM t ORDER BY n LIMIT 1, ?", 2),
        ("SELECT n FROM t ORDER BY n LIMIT 2 OFFSET ?", 0),
        ("SELECT SQL_CALC_FOUND_ROWS n FROM t LIMIT ?", 3),
        ("SELECT * FROM (SELECT n FROM t LIMIT ?) d", 3),
        ("SELECT n FROM t UNION SELECT 4 LIMIT ?", 4),
        ("UPDATE t SET n = n + 3 LIMIT ?", 0),
        ("DELETE FROM t LIMIT ?", 0),
    ] {
        for negative in [Value::Int(-1), "-1".into(), Value::Double(-1.0)] {
            let code = client.execute(sql, &[negative]).err().map(|error| error.code);
            assert_eq!(code, Some(1690), "{sql}");
        }
        assert_eq!(client.rows("SELECT COUNT(*) FROM t"), "3", "{sql}");
        assert_eq!(
            client.execute(sql, &[Value::UInt(u64::MAX)]).expect(sql).rows.len(),
            rows_at_largest,
            "{sql}"
        );
    }
    assert_eq!(client.rows("SELECT COUNT(*) FROM t"), "0");
}

#[test]
fn local_variable_in_a_limit_is_read_as_unsigned() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (n INT PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3)");
    for option in ["", "SQL_CALC_FOUND_ROWS"] {
        client.run(&format!(
            "CREATE PROCEDURE page (skipped BIGINT, size BIGINT UNSIGNED) SELECT {option} n FROM t LIMIT skipped, size"
        ));
        for (arguments, rows) in [("1, 1", 1), ("-1, 2", 0), ("1, 18446744073709551615", 2), ("NULL, 2", 2)] {
            assert_eq!(
                client.run(&format!("CALL page({arguments})")).rows.len(),
                rows,
                "{option} {arguments}"
            );
        }
        client.run("DROP PROCEDURE page");
    }
}

#[test]
fn parameter_that_keeps_its_own_type_does_not_retype_the_others() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (ms DATETIME(3)); INSERT INTO t VALUES ('2024-01-15 10:20:30.25')");
    let sql = "SELECT NULLIF(?, LEAST(?, ?)) < ms FROM t";
    let values = ["2024-01-15", "2024-01-15", "2024-01-15 10:20:30"].map(Value::from);
    let types = [ParameterType::Date, ParameterType::Text, ParameterType::DateTime];
    assert_eq!(client.execute_typed(sql, &values, &types).expect(sql).rows, [[Value::Null]]);
}
