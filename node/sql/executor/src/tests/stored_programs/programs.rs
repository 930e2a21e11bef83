//! Stored procedures, functions and triggers.

use crate::tests::TestServer;

#[test]
fn procedure_supports_variables_loops_and_out_parameters() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, v INT)");
    client.run(
        "CREATE PROCEDURE fill(IN amount INT, OUT total INT) BEGIN \
           DECLARE n INT DEFAULT 0; \
           again: LOOP \
             SET n = n + 1; \
             IF n > amount THEN LEAVE again; END IF; \
             IF n % 2 = 0 THEN ITERATE again; ELSE INSERT INTO t VALUES (n, n * 10); END IF; \
           END LOOP; \
           WHILE n > 0 DO SET n = n - 1; END WHILE; \
           REPEAT SET n = n + 1; UNTIL n >= 3 END REPEAT; \
           SELECT SUM(v) + n INTO total FROM t; \
         END; SELECT 1",
    );
    client.run("CALL fill(5, @total)");
    assert_eq!(client.rows("SELECT * FROM t"), "1,10 3,30 5,50");
    assert_eq!(client.rows("SELECT @total"), "93");
    assert_eq!(client.error("CALL fill(1)").0, 1318);
    assert_eq!(client.error("CALL fill(1, 2)").0, 1414);
    assert_eq!(client.error("CALL nothing()").0, 1305);
    client.run("CREATE PROCEDURE shown() SELECT id FROM t WHERE id > 1 ORDER BY id");
    assert_eq!(client.rows("CALL shown()"), "3 5");
    assert!(client.rows("SHOW CREATE PROCEDURE shown").contains("SELECT id FROM t WHERE id > 1 ORDER BY id"));
    client.run("DROP PROCEDURE shown");
    assert_eq!(client.error("CALL shown()").0, 1305);
}

#[test]
fn resignal_adds_its_condition_after_the_handled_one() {
    let server = TestServer::new();
    let mut client = server.client();
    let handler = "DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN SELECT 1; RESIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'x'; END";
    client.run(&format!("CREATE PROCEDURE p() BEGIN {handler}; DROP TABLE t; END"));
    assert_eq!(client.error("CALL p()").0, 1644);
    assert_eq!(client.rows("SHOW WARNINGS"), "Error,1051,Unknown table 'test.t' Error,1644,x");
}
