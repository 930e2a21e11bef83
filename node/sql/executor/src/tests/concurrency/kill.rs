//! KILL ends statements that loop outside of SQLite: in stored programs and in functions.

use std::time::{Duration, Instant};

use crate::tests::{TestClient, TestServer};

/// How soon a killed statement must end. Each would otherwise run for minutes.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);

/// Kills a statement once it holds the named lock `begun`, and returns its error.
fn kill_and_get_error(server: &TestServer, mut client: TestClient, sql: &str) -> u16 {
    let (interrupt, sql) = (client.0.interrupt(), sql.to_owned());
    let statement = std::thread::spawn(move || client.error(&sql).0);
    let mut watcher = server.client();
    while watcher.rows("SELECT IS_FREE_LOCK('begun')") == "1" && !statement.is_finished() {
        std::thread::yield_now();
    }
    interrupt.interrupt();
    let deadline = Instant::now() + KILL_TIMEOUT;
    while !statement.is_finished() {
        assert!(Instant::now() < deadline, "the statement is still running");
        std::thread::yield_now();
    }
    statement.join().expect("the statement fails")
}

#[test]
fn kill_ends_every_loop_of_a_procedure_whatever_its_handlers_do() {
    let server = TestServer::new();
    server.client().run("CREATE PROCEDURE endless() l: LOOP ITERATE l; END LOOP");
    for (handler, body) in [
        ("", "WHILE i < 10 DO SET i = i * 2; END WHILE"),
        ("", "REPEAT BEGIN END; UNTIL FALSE END REPEAT"),
        ("", "l: LOOP ITERATE l; END LOOP"),
        ("DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;", "LOOP DO SLEEP(0.01); END LOOP"),
        ("DECLARE CONTINUE HANDLER FOR 1317 SET i = 1;", "LOOP CALL endless(); END LOOP"),
        ("DECLARE EXIT HANDLER FOR SQLEXCEPTION CALL endless();", "SIGNAL SQLSTATE '45000'"),
    ] {
        let mut client = server.client();
        client.run("DROP PROCEDURE IF EXISTS p");
        client.run(&format!(
            "CREATE PROCEDURE p() BEGIN DECLARE i INT DEFAULT 0; {handler} DO GET_LOCK('begun', 0); {body}; END"
        ));
        assert_eq!(kill_and_get_error(&server, client, "CALL p()"), 1317, "{handler} {body}");
    }
}

#[test]
fn killed_schema_change_leaves_the_table_unchanged_and_writable() {
    let server = TestServer::new();
    let mut other = server.client();
    other.run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, k INT)");
    other.run("INSERT INTO t (k) VALUES (1)");
    for _ in 0..15 {
        other.run("INSERT INTO t (k) SELECT id FROM t");
    }
    let definition = other.rows("SHOW COLUMNS FROM t");
    for action in ["ADD INDEX (k), ADD INDEX (k, id), ADD INDEX (id, k)", "MODIFY k VARCHAR(9)"] {
        let mut client = server.client();
        let interrupt = client.0.interrupt();
        let statement = std::thread::spawn(move || client.error(&format!("ALTER TABLE t {action}")).0);
        // A statement clears earlier interruptions when it starts.
        while !statement.is_finished() {
            interrupt.interrupt();
            std::thread::yield_now();
        }
        assert_eq!(statement.join().expect("the statement fails"), 1317, "{action}");
        assert_eq!(other.rows("SHOW COLUMNS FROM t"), definition);
        other.run("INSERT INTO t (k) VALUES (1)");
    }
}

#[test]
fn the_time_limit_ends_functions_that_take_long_on_one_row() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE FUNCTION endless() RETURNS INT DETERMINISTIC BEGIN l: LOOP ITERATE l; END LOOP; RETURN 1; END");
    client.run(
        "SET @text = REPEAT('a', 1000000), @part = CONCAT(REPEAT('a', 500000), 'b'), \
         @zeros = CONCAT('[', REPEAT('0,', 100000), '1]'), @ones = CONCAT('[', REPEAT('1,', 100000), '1]'), \
         @xml = CONCAT(REPEAT('<a>1', 30000), REPEAT('</a>', 30000))",
    );
    client.run("SET @twos = REPLACE(@ones, '1', '2')");
    for call in [
        "endless()",
        "@text LIKE CONCAT('%', @part)",
        "LOCATE(@part, @text)",
        "JSON_CONTAINS(@zeros, @ones)",
        "JSON_OVERLAPS(@ones, @twos)",
        "JSON_SEARCH(JSON_ARRAY(@text), 'one', CONCAT('%', @part))",
        "JSON_EXTRACT(@zeros, CONCAT('$', REPEAT('**[0]', 1), REPEAT('**[0 to last]', 20000)))",
        "ExtractValue(@xml, 'count(//a[//a[//a]])')",
        "ExtractValue(@xml, '//a > //a')",
        "ExtractValue('<a/>', CONCAT(REPEAT('/a[', 45), '1', REPEAT(']', 45)))",
    ] {
        let begin = Instant::now();
        assert_eq!(client.error(&format!("SELECT /*+ MAX_EXECUTION_TIME(200) */ {call}")).0, 3024, "{call}");
        assert!(begin.elapsed() < KILL_TIMEOUT, "{call}: {:?}", begin.elapsed());
    }
}

#[test]
fn deep_documents_and_long_paths_take_linear_time() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("SET @xml = CONCAT(REPEAT('<a>', 100000), 'x', REPEAT('</a>', 100000))");
    assert_eq!(
        client.rows("SELECT ExtractValue(@xml, '//a'), ExtractValue(@xml, 'count(//a//a)')"),
        "x,99999"
    );
    client.run("SET @json = CONCAT(REPEAT('{\"a\":', 90), '1', REPEAT('}', 90))");
    assert_eq!(client.rows("SELECT JSON_LENGTH(JSON_EXTRACT(@json, CONCAT('$', REPEAT('**.a', 45))))"), "46");
    client.run("SET @path = CONCAT('$', REPEAT('[0]', 200000))");
    assert_eq!(client.rows("SELECT JSON_EXTRACT('1', @path), JSON_SET('1', @path, 2)"), "1,2");
}
