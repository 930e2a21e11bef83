//! Character sets and collations, with the results of MySQL 8.0.

use crate::tests::TestServer;

#[test]
fn string_has_the_bytes_of_its_character_set() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE t (a VARCHAR(9) CHARACTER SET latin1, b VARCHAR(9)); INSERT INTO t VALUES ('é€', 'é€')",
    );
    for (expression, answer) in [
        ("LENGTH(a), LENGTH(b), CHAR_LENGTH(a), ASCII(a)", "2,5,2,233"),
        (
            "HEX(a), HEX(UPPER(a)), HEX(CAST(a AS BINARY)), HEX(CONVERT(a USING utf8mb4))",
            "E980,C980,E980,C3A9E282AC",
        ),
        ("a = b, HEX(CONCAT(a, b)), COLLATION(CONCAT(a, b))", "1,C3A9E282ACC3A9E282AC,utf8mb4_0900_ai_ci"),
        ("MD5(a), TO_BASE64(a)", "c17ca5490b95aa07bb32d9127125086f,6YA="),
        (
            "_latin1'é', _latin1 x'E9', CONVERT(x'FF8F' USING utf8mb4), CONVERT('日' USING latin1)",
            "Ã©,é,NULL,?",
        ),
    ] {
        assert_eq!(client.rows(&format!("SELECT {expression} FROM t")), answer, "{expression}");
    }
    client.run("INSERT INTO t (a) VALUES (x'E9')");
    assert_eq!(client.rows("SELECT a FROM t WHERE b IS NULL"), "é");
    assert_eq!(client.error("INSERT INTO t (a) VALUES ('日')").0, 1366);
    assert_eq!(client.error("SELECT _utf8mb4 x'616263FF'").0, 1300);
}

#[test]
fn invalid_string_is_reported_from_its_first_bad_byte() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a VARCHAR(20))");
    let error = client.error("INSERT INTO t VALUES (0x41ff42434445464748)").1;
    assert_eq!(error, "Incorrect string value: '\\xFFBCDEF...' for column 'a' at row 1");
}
