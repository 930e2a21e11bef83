//! Gap locks and SERIALIZABLE across the three writers of a multi-master cluster.

use std::sync::Barrier;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, members, name_of, query_value, run};

const WRITERS: [&str; 3] = ["it-0", "it-1", "it-2"];
const TABLES: &str = "
    CREATE TABLE booking (id INT PRIMARY KEY, room INT NOT NULL, ticket INT, note MEDIUMTEXT,
                          KEY (room), UNIQUE KEY (ticket));
    CREATE TABLE log (id INT PRIMARY KEY AUTO_INCREMENT, note MEDIUMTEXT)";
/// A value that makes its transaction a large one.
const LARGE_NOTE: &str = "REPEAT('x', 300000)";

/// Isolation levels, each with a query that must keep other writers from booking room 7.
const SEARCHES: [(&str, &str); 6] = [
    ("REPEATABLE READ", "SELECT COUNT(*) FROM booking WHERE id BETWEEN 10 AND 19 FOR UPDATE"),
    ("REPEATABLE READ", "SELECT COUNT(*) FROM booking WHERE id IN (10, 11, 12) FOR SHARE"),
    ("REPEATABLE READ", "SELECT COUNT(*) FROM booking FORCE INDEX (room) WHERE room = 7 FOR SHARE"),
    (
        "REPEATABLE READ",
        "SELECT COUNT(*) FROM booking FORCE INDEX (ticket) WHERE ticket IN (10, 11, 12) FOR UPDATE",
    ),
    ("SERIALIZABLE", "SELECT COUNT(*) FROM booking FORCE INDEX (room) WHERE room = 7"),
    ("SERIALIZABLE", "SELECT COUNT(*) FROM booking IGNORE INDEX (room) WHERE room = 7"),
];

fn begin(session: &mut Conn, level: &str) {
    run(session, &format!("SET TRANSACTION ISOLATION LEVEL {level}; BEGIN"));
}

/// Commits on all writers at once, and returns how many commits succeeded.
fn commit_together(sessions: &mut [Conn]) -> usize {
    let start = Barrier::new(sessions.len());
    let commit = |session: &mut Conn| {
        start.wait();
        let result = session.query_drop("COMMIT");
        assert!(result.is_ok() || error_code(&result) == Some(1213), "{result:?}");
        result.is_ok()
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = sessions.iter_mut().map(|session| scope.spawn(|| commit(session))).collect();
        threads.into_iter().map(|thread| usize::from(thread.join().expect("no panic"))).sum()
    })
}

/// Lets every writer find the room free and book it, and asserts that exactly one booking commits.
fn race_for_one_room(sessions: &mut [Conn], (level, search): (&str, &str), note: &str) {
    run(&mut sessions[0], "DELETE FROM booking");
    for (id, session) in (10..).zip(sessions.iter_mut()) {
        begin(session, level);
        assert_eq!(query_value(session, search), 0, "{search}");
        run(session, &format!("INSERT INTO booking VALUES ({id}, 7, {id}, {note})"));
    }
    assert_eq!(commit_together(sessions), 1, "{search} at {level}");
    assert_eq!(query_value(&mut sessions[0], "SELECT COUNT(*) FROM booking"), 1, "{search} at {level}");
}

/// Autocommit statements lock ranges too. The losers run again, and then find the row.
fn insert_if_absent_inserts_once(sessions: &mut [Conn]) {
    const ROOMS: i64 = 20;
    run(&mut sessions[0], "DELETE FROM booking");
    let start = &Barrier::new(sessions.len());
    let insert = "INSERT INTO booking (id, room) SELECT ?, ? FROM DUAL \
                  WHERE NOT EXISTS (SELECT 1 FROM booking WHERE room = ?)";
    let book = |writer: i64, session: &mut Conn| -> Vec<_> {
        let book_room = |room| {
            start.wait();
            session.exec_drop(insert, (writer * ROOMS + room, room, room)).err()
        };
        (0..ROOMS).filter_map(book_room).collect()
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..)
            .zip(sessions.iter_mut())
            .map(|(writer, session)| scope.spawn(move || book(writer, session)))
            .collect();
        let errors: Vec<_> =
            threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect();
        assert!(errors.is_empty(), "{errors:?}");
    });
    assert_eq!(query_value(&mut sessions[0], "SELECT COUNT(*) FROM booking"), ROOMS);
}

/// Writers that lock different ranges all commit, also beside a large transaction.
fn disjoint_ranges_do_not_conflict(sessions: &mut [Conn]) {
    for level in ["REPEATABLE READ", "SERIALIZABLE"] {
        run(&mut sessions[0], "DELETE FROM booking");
        for (room, session) in (1..).zip(sessions.iter_mut()) {
            begin(session, level);
            let search =
                format!("SELECT COUNT(*) FROM booking FORCE INDEX (room) WHERE room = {room} FOR UPDATE");
            assert_eq!(query_value(session, &search), 0);
            let note = if room == 1 { LARGE_NOTE } else { "NULL" };
            run(session, &format!("INSERT INTO booking VALUES ({room}, {room}, NULL, {note})"));
        }
        assert_eq!(commit_together(sessions), sessions.len(), "{level}");
    }
}

/// At SERIALIZABLE, a transaction fails if what it has read changes, even if it writes nothing or has read a
/// row only as a duplicate.
fn every_serializable_read_is_validated(reader: &mut Conn, writer: &mut Conn) {
    run(writer, "DELETE FROM booking");
    // At this level, only COMMIT waits for the commits of other instances.
    run(reader, "SET aurora_mm_session_consistency_level = 'INSTANCE_RAW'");
    for (read, write) in [
        ("SELECT * FROM booking WHERE room = 7", "INSERT INTO booking (id, room) VALUES (1, 7)"),
        ("SELECT * FROM booking WHERE id = 1", "UPDATE booking SET room = 8 WHERE id = 1"),
        (
            "INSERT IGNORE INTO booking (id, room) VALUES (1, 7); INSERT INTO log () VALUES ()",
            "DELETE FROM booking",
        ),
    ] {
        begin(reader, "SERIALIZABLE");
        run(reader, read);
        run(writer, write);
        assert_eq!(error_code(&reader.query_drop("COMMIT")), Some(1213), "{read}");
    }
    run(
        reader,
        "SET aurora_mm_session_consistency_level = DEFAULT; SET transaction_isolation = 'SERIALIZABLE'",
    );
    assert_eq!(query_value(reader, "SELECT COUNT(*) FROM log"), 0);
    run(
        reader,
        "START TRANSACTION READ ONLY; SELECT * FROM booking; COMMIT; SET transaction_isolation = DEFAULT",
    );
}

/// A rebuild gives the rows new keys, which the gap locks on the old keys do not cover.
fn table_rebuild_dooms_a_range_reader(reader: &mut Conn, writer: &mut Conn) {
    run(reader, "BEGIN; SELECT * FROM booking WHERE id > 5 FOR SHARE; INSERT INTO log () VALUES ()");
    run(writer, "ALTER TABLE booking MODIFY id BIGINT; INSERT INTO booking (id, room) VALUES (6, 7)");
    assert_eq!(error_code(&reader.query_drop("COMMIT")), Some(1213));
}

#[test]
fn three_writers_cannot_overbook_a_room() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let mut sessions = WRITERS.map(|name| cluster.connect(name));
    run(&mut sessions[0], TABLES);
    for search in SEARCHES {
        race_for_one_room(&mut sessions, search, "NULL");
    }
    race_for_one_room(&mut sessions, SEARCHES[2], LARGE_NOTE);
    insert_if_absent_inserts_once(&mut sessions);
    disjoint_ranges_do_not_conflict(&mut sessions);
    let [reader, writer, _] = &mut sessions;
    every_serializable_read_is_validated(reader, writer);
    table_rebuild_dooms_a_range_reader(reader, writer);

    // With five storage nodes, a split vote is decided in a second round or by recovery.
    let node = name_of(members(&cluster.status(), "storage").next().expect("there are six"));
    cluster.playground(&["kill", &node]);
    race_for_one_room(&mut sessions, SEARCHES[4], "NULL");
    disjoint_ranges_do_not_conflict(&mut sessions);
}
