//! A database for each test: copies of a template, their reset, and faults that stay in one database.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use mysql::prelude::Queryable;
use mysql::{Conn, Row};

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, XorShift, error_code, poll, query_value, rounds, run,
};

const SCHEMA: &[&str] = &[
    "CREATE DATABASE model; USE model",
    "CREATE TABLE users (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(40) UNIQUE, tags JSON, bio TEXT, \
     KEY ((CAST(tags AS UNSIGNED ARRAY))), FULLTEXT (bio))",
    "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, user INT, n INT, twice INT AS (2 * n), KEY (twice), \
     FOREIGN KEY (user) REFERENCES users (id) ON DELETE CASCADE)",
    "CREATE TABLE audit (n INT, KEY (n))",
    "CREATE TABLE parts (id INT PRIMARY KEY, n INT) PARTITION BY HASH (id) PARTITIONS 2",
    "CREATE TRIGGER ordered AFTER INSERT ON orders FOR EACH ROW INSERT INTO model.audit VALUES (NEW.n)",
    "CREATE VIEW totals AS SELECT user, SUM(n) AS total FROM orders GROUP BY user",
    "CREATE PROCEDURE place(amount INT) INSERT INTO model.orders (user, n) VALUES (1, amount)",
    "INSERT INTO users VALUES (1, 'ann', '[1, 2]', 'likes green apples'), (2, 'bob', '[2]', 'likes pears'), (3, 'cy', NULL, NULL)",
    "INSERT INTO orders (id, user, n) VALUES (1, 1, 10), (2, 2, 20), (3, 2, 30), (9, 3, 0); DELETE FROM orders WHERE id = 9",
    "INSERT INTO parts WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 600) SELECT i, i FROM s",
];

/// What tests do to their databases. `#` stands for a small number.
const CHANGES: &[&str] = &[
    "INSERT INTO users (name, tags, bio) VALUES ('user#', '[#]', 'writes chapter#')",
    "UPDATE users SET name = 'renamed#', tags = '[#, 7]', bio = 'changed text' WHERE id = #",
    "DELETE FROM users WHERE id = #",
    "CALL place(#)",
    "BEGIN; CALL place(#); UPDATE users SET bio = 'waits' WHERE id = 1; COMMIT",
    "UPDATE orders SET n = n + #",
    "DELETE FROM audit",
    "INSERT INTO audit VALUES (#)",
    "DELETE FROM parts WHERE id % 7 = #",
    "INSERT INTO parts VALUES (-#, 0)",
    "TRUNCATE audit",
    "ALTER TABLE orders ADD COLUMN c# INT DEFAULT #",
    "ALTER TABLE parts ADD KEY k# (n)",
    "ALTER TABLE orders AUTO_INCREMENT = #00",
    "RENAME TABLE audit TO old, parts TO audit, old TO parts",
    "CREATE TABLE extra# (user INT, FOREIGN KEY (user) REFERENCES users (id))",
    "DROP TABLE orders",
    "DROP TRIGGER ordered",
    "CREATE OR REPLACE VIEW totals AS SELECT # AS total",
    "DROP PROCEDURE place",
    "CREATE FUNCTION f#() RETURNS INT RETURN #",
    "CREATE EVENT e# ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM audit",
    "ALTER DATABASE COLLATE utf8mb4_bin",
];

fn start(manifest: TestManifest) -> PlaygroundFixture {
    let cluster = PlaygroundFixture::up(&TestManifest { instances: 2, storage: 3, ..manifest }, &[]);
    let mut admin = cluster.connect(&cluster.writer());
    SCHEMA.iter().for_each(|statement| run(&mut admin, statement));
    cluster
}

fn copy(cluster: &PlaygroundFixture, endpoint: &str, name: &str) -> Conn {
    let mut client = cluster.connect(endpoint);
    run(&mut client, &format!("CREATE DATABASE IF NOT EXISTS {name} FROM TEMPLATE model; USE {name}"));
    client
}

/// Returns a database's definitions and rows, with the template's name in place of its own, after CHECK TABLE.
fn dump(client: &mut Conn, database: &str) -> mysql::Result<Vec<String>> {
    let mut queries = vec![
        format!("SHOW CREATE DATABASE {database}"),
        format!(
            "SELECT trigger_name, action_statement FROM information_schema.triggers WHERE trigger_schema = '{database}'"
        ),
        format!(
            "SELECT routine_name, routine_definition FROM information_schema.routines WHERE routine_schema = '{database}'"
        ),
        format!("SELECT event_name FROM information_schema.events WHERE event_schema = '{database}'"),
    ];
    client.query_drop(format!("USE {database}"))?;
    for table in client.query::<String, _>("SHOW TABLES")? {
        let (.., message): (String, String, String, String) =
            client.query_first(format!("CHECK TABLE {table}"))?.expect("a result");
        assert_eq!(message, "OK", "{database}.{table}");
        queries.extend([format!("SHOW CREATE TABLE {table}"), format!("SELECT * FROM {table}")]);
    }
    let mut lines = Vec::new();
    for query in queries {
        for row in client.query::<Row, _>(query)? {
            let values: Vec<_> = row.unwrap().iter().map(|value| value.as_sql(true)).collect();
            lines.push(values.join(",").replace(database, "model").replace("`model`", "model"));
        }
    }
    Ok(lines)
}

/// Repeats an action on new connections until no fault or conflict interrupts it.
fn retry<T>(
    cluster: &PlaygroundFixture,
    random: &mut XorShift,
    action: impl Fn(&mut Conn) -> mysql::Result<T>,
) -> T {
    let (endpoints, mut last) = (cluster.write_endpoints(), String::new());
    let result = poll(2 * DEFAULT_TIMEOUT, || {
        let address = cluster.address(&endpoints[random.below(endpoints.len())]);
        let result = Conn::new(address).and_then(|mut client| action(&mut client));
        let is_expected = |code| matches!(code, 1030 | 1053 | 1213 | 1290 | 1412 | 3024);
        assert!(error_code(&result).is_none_or(is_expected), "{:?}", result.err());
        result.map_err(|error| last = error.to_string()).ok()
    });
    result.unwrap_or_else(|| panic!("no attempt succeeded: {last}"))
}

/// Runs random changes and resets. Errors are expected, because other sessions do the same.
fn disturb(cluster: &PlaygroundFixture, database: &str, seed: u64) {
    let (mut random, endpoints) =
        (XorShift((seed + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)), cluster.write_endpoints());
    let address = cluster.address(&endpoints[random.below(endpoints.len())]).db_name(Some(database));
    let Ok(mut client) = Conn::new(address) else { return };
    run_or_ignore(&mut client, "SET lock_wait_timeout = 2, innodb_lock_wait_timeout = 2");
    for _ in 0..8 {
        let statement = match random.below(6) {
            0 => format!("RESET DATABASE {database}"),
            1..=3 => CHANGES[random.below(10)].to_owned(),
            _ => CHANGES[random.below(CHANGES.len())].to_owned(),
        };
        run_or_ignore(&mut client, &statement.replace('#', &(1 + random.below(4)).to_string()));
    }
}

fn run_or_ignore(client: &mut Conn, statement: &str) {
    if client.query_drop(statement).is_err() {
        _ = client.query_drop("ROLLBACK");
    }
}

fn check_random_resets(manifest: TestManifest) {
    let (cluster, mut random) = (start(manifest), XorShift(1));
    let mut neighbour = copy(&cluster, &cluster.writer(), "neighbour");
    run(&mut neighbour, "CALL place(5); CREATE TABLE own (n INT)");
    let before = ["model", "neighbour"].map(|name| dump(&mut neighbour, name).expect("a dump"));
    for name in ["first_copy", "second_copy"] {
        copy(&cluster, &cluster.writer(), name);
    }
    // A multi-master instance does not know the values that a failed insert has taken on another one.
    let comparable = |lines: Vec<String>| -> Vec<String> {
        let is_kept = |word: &&str| manifest.mode == "SingleMaster" || !word.starts_with("AUTO_INCREMENT=");
        lines.iter().map(|line| line.split(' ').filter(is_kept).collect::<Vec<_>>().join(" ")).collect()
    };
    for round in 0..rounds(8, 200) as u64 {
        let victim = (round % 4 == 1).then(|| cluster.writer());
        thread::scope(|scope| {
            for (session, name) in (0..).zip(["first_copy", "first_copy", "first_copy", "second_copy"]) {
                let cluster = &cluster;
                scope.spawn(move || disturb(cluster, name, 4 * round + session));
            }
            victim.iter().for_each(|victim| _ = cluster.playground(&["kill", victim]));
        });
        if let Some(victim) = victim {
            cluster.playground(&["start", &victim]);
            cluster.wait_until_ready();
        }
        for name in ["first_copy", "second_copy"] {
            retry(&cluster, &mut random, |client| client.query_drop(format!("RESET DATABASE {name}")));
            let found = retry(&cluster, &mut random, |client| dump(client, name));
            assert_eq!(comparable(found), comparable(before[0].clone()), "{name} in round {round}");
        }
    }
    let after = ["model", "neighbour"].map(|name| retry(&cluster, &mut random, |client| dump(client, name)));
    assert_eq!(after.map(comparable), before.map(comparable));
}

#[test]
fn a_reset_equals_the_template_after_random_changes_and_kills() {
    check_random_resets(TestManifest::single_master());
}

#[test]
fn a_reset_equals_the_template_after_random_changes_and_kills_with_two_writers() {
    check_random_resets(TestManifest::multi_master());
}

#[test]
fn resets_beside_another_writer_leave_no_orphan_and_no_stale_counter() {
    let cluster = start(TestManifest::multi_master());
    let [mut admin, mut client] = ["it-0", "it-1"].map(|endpoint| copy(&cluster, endpoint, "work"));
    run(&mut admin, "DELETE FROM audit");
    run(&mut client, "INSERT INTO audit VALUES (1)");
    run(&mut admin, "RESET DATABASE work");
    run(&mut client, "INSERT INTO audit VALUES (1), (2), (3), (4)");
    assert_eq!(query_value(&mut client, "SELECT COUNT(*) FROM audit"), 8);

    let is_done = AtomicBool::new(false);
    let orphans = "SELECT COUNT(*) FROM orders WHERE user NOT IN (SELECT id FROM users)";
    let found = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                run_or_ignore(&mut client, "INSERT INTO orders (user, n) VALUES (50, 1)");
            }
        });
        let found: mysql::Result<Vec<Option<i64>>> = (0..rounds(200, 1000))
            .map(|_| {
                run_or_ignore(&mut admin, "INSERT INTO users (id) VALUES (50)");
                run_or_ignore(&mut admin, "RESET DATABASE work");
                admin.query_first(orphans)
            })
            .collect();
        is_done.store(true, Ordering::Relaxed);
        found
    });
    assert!(found.expect("the counts").iter().all(|count| *count == Some(0)));
}

#[test]
fn a_reset_that_recreates_a_child_conflicts_with_another_writer_of_its_parent() {
    let cluster = start(TestManifest::multi_master());
    let [mut admin, mut client] = ["it-0", "it-1"].map(|endpoint| copy(&cluster, endpoint, "work"));
    run(&mut admin, "DROP TABLE orders");
    run(&mut client, "BEGIN; DELETE FROM users");
    run(&mut admin, "RESET DATABASE work");
    assert!(matches!(error_code(&client.query_drop("COMMIT")), Some(1213 | 1412)));
    assert_eq!(query_value(&mut client, "SELECT COUNT(*) FROM orders JOIN users ON user = users.id"), 3);
}

#[test]
fn rules_and_stale_reads_stay_in_their_database() {
    let cluster = start(TestManifest::single_master());
    let [mut left, mut right] = ["a", "b"].map(|name| copy(&cluster, "cluster", name));
    let mut admin = cluster.connect("cluster");
    let place = |client: &mut Conn| error_code(&client.exec_drop("INSERT INTO orders (n) VALUES (?)", (1,)));
    run(&mut admin, "ALTER SYSTEM SIMULATE ERROR 1213 BEFORE COMMIT IN DATABASE a TIMES 9");
    assert_eq!([place(&mut left), place(&mut right)], [Some(1213), None]);
    run(&mut admin, "ALTER SYSTEM SIMULATE ERROR 1205 BEFORE WRITE ON b.orders");
    let ended: Vec<(String, u64)> =
        admin.query("ALTER SYSTEM END SIMULATION IN DATABASE a").expect("the rules");
    assert_eq!(ended, [("ERROR 1213 BEFORE COMMIT IN DATABASE `a` TIMES 9".to_owned(), 1)]);
    assert_eq!([place(&mut left), place(&mut right)], [None, Some(1205)]);

    let (replica, hold) = (cluster.replica(), "ALTER SYSTEM SIMULATE STALE READS IN DATABASE a");
    let mut reader = cluster.connect(&replica);
    for (statement, on_replica, code) in [
        (hold, false, 1105),
        ("ALTER SYSTEM SIMULATE STALE READS IN DATABASE missing", true, 1049),
        ("ALTER SYSTEM SIMULATE HANG BEFORE READ IN DATABASE missing", false, 1049),
        ("ALTER SYSTEM END SIMULATION IN DATABASE missing", false, 1049),
    ] {
        let client = if on_replica { &mut reader } else { &mut admin };
        assert_eq!(error_code(&client.query_drop(statement)), Some(code), "{statement}");
    }
    let count = |reader: &mut Conn, name: &str| -> Option<i64> {
        reader.exec_first(format!("SELECT COUNT(*) FROM {name}.orders WHERE n = ?"), (1,)).expect("a count")
    };
    for written in 1..20 {
        run(&mut reader, hold);
        assert_eq!([place(&mut left), place(&mut right)], [None, None]);
        run(&mut reader, "ALTER SYSTEM END STALE READS IN DATABASE b");
        assert_eq!([count(&mut reader, "a"), count(&mut reader, "b")], [Some(written), Some(written + 1)]);
    }
    run(&mut reader, "SET aurora_replica_read_consistency = 'GLOBAL'");
    assert_eq!(count(&mut reader, "a"), Some(20));
    let mut reader = cluster.connect(&replica);
    run(&mut reader, "ALTER SYSTEM END STALE READS IN DATABASE a");
    assert_eq!(count(&mut reader, "a"), Some(20));

    run(&mut reader, &format!("{hold} FOR INTERVAL 1 SECOND"));
    assert_eq!(place(&mut left), None);
    poll(DEFAULT_TIMEOUT, || (count(&mut reader, "a") == Some(21)).then_some(())).expect("the view expires");
    run(&mut reader, hold);
    assert_eq!(place(&mut left), None);
    cluster.playground(&["failover"]);
    assert_eq!(count(&mut cluster.connect(&replica), "a"), Some(22), "a writer has no stale reads");
}

#[test]
fn templates_are_refused_while_the_binary_log_is_on() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { extra_spec: crate::binary_log::LOG_ON, ..TestManifest::small() },
        &[],
    );
    let result = cluster.connect("cluster").query_drop("CREATE DATABASE work FROM TEMPLATE app");
    assert!(result.is_err_and(|error| error.to_string().contains("while the binary log is on")));
}
