//! Schema changes on one writer that race commits on another, while storage nodes are paused and killed.

use std::collections::BTreeMap;
use std::sync::Barrier;
use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    PlaygroundFixture, TestManifest, error_code, members, name_of, query_value, rounds, run, signal, sleep,
};

const TABLES: &str = "CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE log (id INT PRIMARY KEY);
    CREATE TABLE t (id INT NOT NULL, a INT, v VARCHAR(20), PRIMARY KEY (id), KEY by_v (v))";
const ROWS: &str = "INSERT INTO p VALUES (1), (9); INSERT INTO t VALUES (1, 1, 'one'), (9, 9, 'nine')";
const PARTITIONED: &str =
    "ALTER TABLE t PARTITION BY LIST (id) (PARTITION p0 VALUES IN (1, 9), PARTITION p1 VALUES IN (5, 6))";
const CHILD: &str = "INSERT INTO p VALUES (500); ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (id)";
/// The rows violate most of the constraints that the changes add.
const INSERT: &str = "INSERT INTO t (id, a, v) VALUES (5, 500, 'five'), (6, 500, NULL)";
/// Counts the rows written by `INSERT`.
const INSERTED: &str = "SELECT COUNT(*) FROM t WHERE id IN (5, 6)";

/// A schema change, and the write that it races.
struct SchemaRace {
    prepare: &'static str,
    write: &'static str,
    change: &'static str,
    /// A query, and the number that it must return if both the write and the schema change succeeded.
    expected_if_both_succeed: (&'static str, i64),
}

const fn race(change: &'static str) -> SchemaRace {
    SchemaRace { prepare: "DO 0", write: INSERT, change, expected_if_both_succeed: (INSERTED, 2) }
}

/// Returns a race in which the write and the schema change must not both succeed.
const fn exclusive(change: &'static str) -> SchemaRace {
    SchemaRace { expected_if_both_succeed: ("SELECT 'both have succeeded' IS NULL", 1), ..race(change) }
}

const RACES: [SchemaRace; 25] = [
    SchemaRace {
        expected_if_both_succeed: ("SELECT COUNT(*) FROM t FORCE INDEX (a) WHERE a = 500", 2),
        ..race("ALTER TABLE t ADD KEY (a)")
    },
    SchemaRace {
        expected_if_both_succeed: ("SELECT COUNT(*) FROM t WHERE MATCH (v) AGAINST ('five')", 1),
        ..race("CREATE FULLTEXT INDEX w ON t (v)")
    },
    SchemaRace {
        expected_if_both_succeed: ("SELECT COUNT(*) FROM t WHERE g = 501", 2),
        ..race("ALTER TABLE t ADD g INT AS (a + 1) STORED")
    },
    SchemaRace {
        expected_if_both_succeed: ("SELECT COUNT(*) FROM u WHERE id IN (5, 6)", 2),
        ..race("RENAME TABLE t TO u")
    },
    race("ALTER TABLE t MODIFY a VARCHAR(20)"),
    race("ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (a, id)"),
    race("ALTER TABLE t DROP PRIMARY KEY"),
    race("ALTER TABLE t FORCE"),
    race("ALTER TABLE t ADD b INT DEFAULT 3, DROP KEY by_v"),
    race("ALTER TABLE t DROP COLUMN v"),
    exclusive("ALTER TABLE t ADD UNIQUE (a)"),
    exclusive("ALTER TABLE t MODIFY a TINYINT"),
    exclusive("ALTER TABLE t MODIFY v VARCHAR(20) NOT NULL"),
    exclusive("ALTER TABLE t ADD CHECK (a < 100)"),
    exclusive("ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (id)"),
    exclusive("ALTER TABLE t ADD d DATE NOT NULL"),
    exclusive("ALTER TABLE t PARTITION BY LIST (id) (PARTITION p0 VALUES IN (1, 9))"),
    SchemaRace { expected_if_both_succeed: (INSERTED, 0), ..race("TRUNCATE t") },
    SchemaRace {
        prepare: PARTITIONED,
        expected_if_both_succeed: (INSERTED, 0),
        ..race("ALTER TABLE t DROP PARTITION p1")
    },
    SchemaRace {
        prepare: PARTITIONED,
        expected_if_both_succeed: (INSERTED, 0),
        ..race("ALTER TABLE t TRUNCATE PARTITION p1")
    },
    // As pt-online-schema-change does.
    SchemaRace {
        expected_if_both_succeed: ("SELECT COUNT(*) FROM log WHERE id IN (5, 6)", 2),
        ..race(
            "CREATE TRIGGER copies AFTER INSERT ON t FOR EACH ROW INSERT INTO log VALUES (NEW.id);
             INSERT IGNORE INTO log SELECT id FROM t",
        )
    },
    SchemaRace { prepare: CHILD, ..exclusive("ALTER TABLE p FORCE; DELETE FROM p WHERE id = 500") },
    SchemaRace {
        prepare: "INSERT INTO p VALUES (500); INSERT INTO t VALUES (7, 500, 'seven')",
        write: "DELETE FROM p WHERE id = 500",
        ..exclusive("ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (id)")
    },
    // These two writes are schema changes themselves.
    SchemaRace {
        write: "CREATE TABLE late (id INT)",
        expected_if_both_succeed: (
            "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'race'",
            0,
        ),
        ..race("DROP DATABASE race; DO SLEEP(0.02); CREATE DATABASE race")
    },
    SchemaRace {
        write: "CREATE TABLE c (id INT, FOREIGN KEY (id) REFERENCES p (id))",
        ..exclusive("DROP TABLE p")
    },
];

/// Runs statements until one fails.
fn execute(client: &mut Conn, statements: &str) -> mysql::Result<()> {
    statements.split(';').try_for_each(|statement| client.query_drop(statement))
}

/// The fault injected into a storage node during a race.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StorageFault {
    None,
    Pause(usize),
    Kill(usize),
}

/// Runs one race. Returns whether the write committed and whether the schema change succeeded.
fn run_race(
    cluster: &PlaygroundFixture,
    [changer, writer]: [&mut Conn; 2],
    race: &SchemaRace,
    fault: StorageFault,
    head_start: Duration,
) -> (bool, bool) {
    let in_transaction = !race.write.starts_with("CREATE");
    if in_transaction {
        execute(writer, &format!("BEGIN; {}", race.write)).expect("nothing is in its way yet");
    }
    let victim = match fault {
        StorageFault::None => None,
        StorageFault::Pause(node) | StorageFault::Kill(node) => {
            members(&cluster.status(), "storage").nth(node).cloned()
        }
    };
    let pids: Vec<String> = victim.iter().map(|node| node["pid"].to_string()).collect();
    if let StorageFault::Pause(_) = fault {
        signal("STOP", &pids);
    }
    let start = Barrier::new(3);
    let (written, changed) = std::thread::scope(|scope| {
        let written = scope.spawn(|| {
            start.wait();
            writer.query_drop(if in_transaction { "COMMIT" } else { race.write })
        });
        let changed = scope.spawn(|| {
            start.wait();
            sleep(head_start);
            execute(changer, race.change)
        });
        start.wait();
        if let (StorageFault::Kill(_), Some(node)) = (fault, &victim) {
            cluster.playground(&["kill", &name_of(node)]);
        }
        (written.join().expect("it does not panic"), changed.join().expect("it does not panic"))
    });
    match (fault, &victim) {
        (StorageFault::Kill(_), Some(node)) => {
            cluster.playground(&["start", &name_of(node)]);
            cluster.wait_until_ready();
        }
        _ => signal("CONT", &pids),
    }
    for result in [&written, &changed] {
        // Expected errors: a conflict, a constraint violation, or an object that was dropped or is still
        // referenced.
        let expected = [1213, 1062, 1138, 1264, 1292, 1451, 1452, 1526, 3819, 1049, 1824, 3730];
        assert!(
            result.is_ok() || error_code(result).is_some_and(|code| expected.contains(&code)),
            "{}: {result:?}",
            race.change
        );
    }
    (written.is_ok(), changed.is_ok())
}

fn assert_intact(client: &mut Conn, context: &str) {
    let tables: Vec<String> = client.query("SHOW TABLES").expect("the database exists");
    for table in tables {
        let rows: Vec<(String, String, String, String)> =
            client.query(format!("CHECK TABLE {table}")).expect("it is there");
        assert!(rows.len() == 1 && rows[0].3 == "OK", "{context}: {rows:?}");
    }
}

#[test]
fn schema_change_sees_a_racing_commit_or_makes_it_fail() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let mut clients = ["it-0", "it-1", "it-2"].map(|name| cluster.connect(name));
    let mut outcomes: BTreeMap<(bool, bool), usize> = BTreeMap::new();
    for round in 0..rounds(100, 2_000) {
        // The cycle lengths are coprime, so that the combinations vary.
        let race = &RACES[round % RACES.len()];
        let fault = match round % 7 {
            1 | 4 => StorageFault::Pause(round / 7 % 6),
            6 if round % 3 == 0 => StorageFault::Kill(round / 21 % 6),
            _ => StorageFault::None,
        };
        let head_start =
            Duration::from_micros([0, 0, 0, 200, 500, 500, 1_000, 1_000, 2_000, 5_000, 20_000][round % 11]);
        clients.rotate_left(1);
        let [changer, writer, reader] = &mut clients;
        let rows = if round % 2 == 0 { ROWS } else { "DO 0" };
        let set_up = format!(
            "DROP DATABASE IF EXISTS race; CREATE DATABASE race; USE race; {TABLES}; {rows}; {}",
            race.prepare
        );
        execute(changer, &set_up).expect("nothing else runs");
        run(writer, "USE race");
        let (written, changed) = run_race(&cluster, [changer, writer], race, fault, head_start);
        *outcomes.entry((written, changed)).or_default() += 1;

        let context =
            format!("round {round}, {fault:?}, {}, written {written}, changed {changed}", race.change);
        run(reader, "USE race");
        assert_intact(reader, &context);
        let (query, expected) = match (written, changed) {
            (true, true) => race.expected_if_both_succeed,
            (true, false) if race.write == INSERT => (INSERTED, 2),
            (false, _) if race.write == INSERT && !race.change.starts_with("RENAME") => (INSERTED, 0),
            _ => continue,
        };
        assert_eq!(query_value(reader, query), expected, "{context}");
    }
    println!("races by (the write committed, the change succeeded): {outcomes:?}");
    assert!(outcomes.contains_key(&(true, true)) && outcomes.contains_key(&(true, false)), "{outcomes:?}");
}

#[test]
fn only_one_of_two_writers_that_locked_a_row_commits() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let [mut a, mut b] = ["it-0", "it-1"].map(|name| cluster.connect(name));
    let tables = "CREATE TABLE room (id INT PRIMARY KEY, n INT, name CHAR(5), KEY (name));
        INSERT INTO room VALUES (7, 0, 'seven'), (8, 0, 'eight'); CREATE TABLE booking (id INT PRIMARY KEY, room INT)";
    execute(&mut a, tables).expect("nothing else runs");
    let for_update = "SELECT n FROM room WHERE id = 7 FOR UPDATE";
    let share = "SELECT n FROM room WHERE id = 7 FOR SHARE";
    for (first, second, conflicts) in [
        (for_update, for_update, true),
        (for_update, "SELECT n FROM room WHERE name = 'seven' FOR UPDATE NOWAIT", true),
        ("SELECT n FROM room ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED", for_update, true),
        (for_update, "UPDATE room SET n = n + 1 WHERE id = 7", true),
        ("UPDATE room SET n = n WHERE id = 7", "UPDATE room SET n = n WHERE id = 7", true),
        ("INSERT INTO room (id) VALUES (7) ON DUPLICATE KEY UPDATE id = id", for_update, true),
        (for_update, "SELECT n FROM room WHERE id = 8 FOR UPDATE", false),
        (share, share, false),
        // Rows that an UPDATE has only examined are not written.
        ("UPDATE room SET n = n WHERE n < 0", for_update, false),
    ] {
        execute(&mut a, &format!("DELETE FROM booking; BEGIN; {first}; INSERT INTO booking VALUES (1, 7)"))
            .expect("it is free");
        execute(&mut b, &format!("BEGIN; {second}; INSERT INTO booking VALUES (2, 7)"))
            .expect("it does not wait");
        run(&mut a, "COMMIT");
        assert_eq!(error_code(&b.query_drop("COMMIT")), conflicts.then_some(1213), "{first}; {second}");
        assert_eq!(query_value(&mut a, "SELECT COUNT(*) FROM booking"), if conflicts { 1 } else { 2 });
    }
    assert_eq!(query_value(&mut b, "SELECT SUM(n) FROM room"), 0);
    assert_intact(&mut b, "rows that were written unchanged");
}

#[test]
fn generated_id_exceeds_all_ids_committed_by_any_writer() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let [mut a, mut b] = ["it-0", "it-1"].map(|name| cluster.connect(name));
    run(&mut a, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT)");
    run(&mut b, "INSERT INTO t (v) VALUES (0)");
    run(&mut b, "SET aurora_mm_session_consistency_level = 'INSTANCE_RAW'");
    for (round, insert) in [
        "INSERT INTO t (v) VALUES (0)",
        "INSERT IGNORE INTO t (v) VALUES (0)",
        "REPLACE INTO t (v) VALUES (0)",
        "INSERT INTO t (v) VALUES (0) ON DUPLICATE KEY UPDATE v = 0",
        "INSERT INTO t (v) SELECT 0",
    ]
    .iter()
    .cycle()
    .take(30)
    .enumerate()
    {
        // Insert exactly the ID that the other instance would generate next.
        let taken = b.last_insert_id().max(query_value(&mut a, "SELECT MAX(id) FROM t") as u64) + 16;
        run(&mut a, &format!("INSERT INTO t VALUES ({taken}, 1)"));
        match round % 3 {
            0 => {}
            1 => run(&mut a, &format!("DELETE FROM t WHERE id = {taken}")),
            _ => execute(&mut a, &format!("DELETE FROM t WHERE id = {taken}; ALTER TABLE t FORCE"))
                .expect("it is idle"),
        }
        run(&mut b, insert);
        assert_eq!(b.last_insert_id(), taken + 16, "round {round}: {insert}");
    }
    assert_eq!(query_value(&mut a, "SELECT SUM(v) FROM t"), 10);
}
