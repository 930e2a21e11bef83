//! Tests of scheduled events.

use std::time::{Duration, Instant};

use node_sql_types::types::Value;

use crate::events::EventScheduler;
use crate::tests::{TestClient, TestServer};

#[test]
fn create_and_alter_event_set_its_definition() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE EVENT e ON SCHEDULE EVERY 2 HOUR STARTS '2030-01-01 00:00:00' ENDS '2031-01-01' DISABLE DO SELECT 1");
    for (statement, shown) in [
        (
            "",
            "EVERY 2 HOUR STARTS '2030-01-01 00:00:00' ENDS '2031-01-01 00:00:00' ON COMPLETION NOT PRESERVE DISABLE DO SELECT 1",
        ),
        (
            "ALTER EVENT e ON SCHEDULE EVERY '1:30' MINUTE_SECOND STARTS '2030-01-01' ON COMPLETION PRESERVE",
            "EVERY '1:30' MINUTE_SECOND STARTS '2030-01-01 00:00:00' ON COMPLETION PRESERVE DISABLE DO SELECT 1",
        ),
        (
            "ALTER EVENT e ON SCHEDULE AT '2030-01-01' + INTERVAL 1 DAY ENABLE COMMENT 'x' DO BEGIN SELECT 2; END",
            "AT '2030-01-02 00:00:00' ON COMPLETION PRESERVE ENABLE COMMENT 'x' DO BEGIN SELECT 2; END",
        ),
        (
            "ALTER EVENT e ON SCHEDULE AT '2000-01-01'",
            "AT '2000-01-01 00:00:00' ON COMPLETION PRESERVE DISABLE COMMENT 'x' DO BEGIN SELECT 2; END",
        ),
    ] {
        if !statement.is_empty() {
            client.run(statement);
        }
        let text = client.run("SHOW CREATE EVENT e").rows[0][3].text().into_owned();
        assert_eq!(text, format!("CREATE DEFINER=`root`@`%` EVENT `e` ON SCHEDULE {shown}"));
    }
    client.run("SET NAMES latin1");
    client.run("ALTER EVENT e RENAME TO e2");
    let shown = &client.run("SHOW CREATE EVENT e2").rows[0][4..];
    assert_eq!(shown, ["latin1", "latin1_swedish_ci", "utf8mb4_0900_ai_ci"].map(Value::from));
    assert_eq!(
        client.rows("SELECT EVENT_NAME, EVENT_TYPE, STATUS, LAST_EXECUTED FROM information_schema.events"),
        "e2,ONE TIME,DISABLED,NULL"
    );
    for (statement, code) in [
        ("CREATE EVENT e2 ON SCHEDULE EVERY 1 DAY DO SELECT 1", 1537),
        ("CREATE EVENT x ON SCHEDULE EVERY 0 DAY DO SELECT 1", 1542),
        ("CREATE EVENT x ON SCHEDULE EVERY 1 MICROSECOND DO SELECT 1", 1235),
        ("CREATE EVENT x ON SCHEDULE EVERY NULL DAY DO SELECT 1", 1525),
        ("CREATE EVENT x ON SCHEDULE AT 'abc' DO SELECT 1", 1525),
        ("CREATE EVENT x ON SCHEDULE EVERY 1 DAY STARTS '2030-01-01' ENDS '2029-01-01' DO SELECT 1", 1543),
        ("CREATE EVENT nodb.x ON SCHEDULE EVERY 1 DAY DO SELECT 1", 1049),
        (
            "CREATE EVENT x ON SCHEDULE EVERY 1 DAY DO CREATE EVENT y ON SCHEDULE EVERY 1 DAY DO SELECT 1",
            1576,
        ),
        ("CREATE EVENT x ON SCHEDULE EVERY 1 DAY DO SELEC 1", 1064),
        ("ALTER EVENT e2 ON SCHEDULE AT '2000-01-01' ON COMPLETION NOT PRESERVE ENABLE", 1589),
        ("ALTER EVENT e2", 1064),
        ("ALTER EVENT x ENABLE", 1539),
        ("DROP EVENT x", 1539),
        ("SHOW CREATE EVENT x", 1539),
    ] {
        assert_eq!(client.error(statement).0, code, "{statement}");
    }
    for (statement, warning) in [
        ("DROP EVENT IF EXISTS x", "1305,Event x does not exist"),
        (
            "CREATE EVENT IF NOT EXISTS e2 ON SCHEDULE EVERY 1 DAY DO SELECT 1",
            "1537,Event 'e2' already exists",
        ),
        (
            "CREATE EVENT x ON SCHEDULE AT '2000-01-01' DO SELECT 1",
            "1588,Event execution time is in the past and ON COMPLETION NOT PRESERVE is set. The event was dropped immediately after creation.",
        ),
    ] {
        client.run(statement);
        assert_eq!(client.rows("SHOW WARNINGS"), format!("Note,{warning}"));
    }
    client.run("CREATE USER bob");
    let mut bob = server.login("bob", "localhost").expect("an account");
    assert_eq!(bob.error("CREATE EVENT test.x ON SCHEDULE EVERY 1 DAY DO SELECT 1").0, 1044);
    assert_eq!(bob.rows("SELECT * FROM information_schema.events"), "");
    client.run("DROP DATABASE test");
    assert_eq!(client.rows("SELECT * FROM information_schema.events"), "");
}

/// Waits until a query returns the expected rows.
fn wait_for(client: &mut TestClient, query: &str, expected: &str) {
    let end = Instant::now() + Duration::from_secs(60);
    while client.rows(query) != expected {
        assert!(Instant::now() < end, "{query}: {} instead of {expected}", client.rows(query));
        std::thread::yield_now();
    }
}

#[test]
fn event_runs_once_with_several_schedulers() {
    let one = TestServer::new();
    let other = TestServer::with_store(&one.store);
    let mut client = one.client();
    client.run("CREATE TABLE t (who VARCHAR(99), at DATETIME); CREATE USER bob; GRANT EVENT, INSERT ON test.* TO bob");
    client.run("CREATE DEFINER = bob EVENT once ON SCHEDULE AT NOW() + INTERVAL 1 SECOND DO INSERT INTO t VALUES (CURRENT_USER(), NOW())");
    client.run("CREATE DEFINER = bob EVENT refused ON SCHEDULE EVERY 1 SECOND DO DELETE FROM t");
    client.run("CREATE EVENT kept ON SCHEDULE AT NOW() + INTERVAL 1 SECOND ON COMPLETION PRESERVE DO BEGIN INSERT INTO t VALUES (DATABASE(), NOW()); INSERT INTO nosuch VALUES (1); END");
    let _schedulers =
        [&one, &other].map(|server| EventScheduler::start(server.sessions().clone()).expect("a thread"));
    wait_for(&mut client, "SELECT who FROM t ORDER BY who", "bob@% test");
    client.run("CREATE EVENT often ON SCHEDULE EVERY 1 SECOND DO INSERT INTO t VALUES ('often', NOW())");
    wait_for(&mut client, "SELECT COUNT(*) > 1 FROM t WHERE who = 'often'", "1");
    client.run("SET GLOBAL event_scheduler = OFF; DROP EVENT often");
    assert_eq!(client.rows("SELECT COUNT(DISTINCT at) = COUNT(*) FROM t WHERE who = 'often'"), "1");
    assert_eq!(client.rows("SELECT COUNT(*) FROM t WHERE who <> 'often'"), "2");
    assert_eq!(
        client.rows("SELECT EVENT_NAME, STATUS FROM information_schema.events ORDER BY 1"),
        "kept,DISABLED refused,ENABLED"
    );
}
