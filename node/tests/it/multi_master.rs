//! Multi-master clusters, in which all instances accept writes.

use std::sync::{Arc, Barrier};
use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, query_value, rounds, run};
use crate::load::{WriteLoad, assert_no_lost_rows, create_table, median_and_worst};

/// Starts a multi-master cluster with a table that holds one counter.
fn cluster_with_a_counter() -> PlaygroundFixture {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let mut connection = cluster.connect("it-0");
    run(&mut connection, "CREATE TABLE counter (id INT PRIMARY KEY, n BIGINT NOT NULL)");
    run(&mut connection, "INSERT INTO counter VALUES (1, 0)");
    cluster
}

#[test]
fn read_sees_write_just_acknowledged_on_another_instance() {
    let cluster = cluster_with_a_counter();
    let mut connections = ["it-0", "it-1", "it-2"].map(|name| cluster.connect(name));
    for round in 1..=rounds(1_000, 10_000) {
        let write = format!("UPDATE counter SET n = {round} WHERE id = 1");
        run(&mut connections[round % 3], &write);
        let read = query_value(&mut connections[(round + 1) % 3], "SELECT n FROM counter WHERE id = 1");
        assert_eq!(usize::try_from(read).ok(), Some(round), "a stale read");
    }
}

/// An INSERT does not request a read index first, but its result must not reveal that the instance's cache is
/// stale.
#[test]
fn an_insert_sees_what_another_instance_has_just_inserted_or_deleted() {
    let cluster = cluster_with_a_counter();
    let mut connections = ["it-0", "it-1", "it-2"].map(|name| cluster.connect(name));
    for round in 2..rounds(100, 1_000) {
        let insert = format!("INSERT INTO counter VALUES ({round}, {round})");
        run(&mut connections[round % 3], &insert);
        let other = &mut connections[(round + 1) % 3];
        assert_eq!(error_code(&other.query_drop(&insert)), Some(1062), "round {round}");
        run(other, &format!("DELETE FROM counter WHERE id = {round}"));
        run(&mut connections[(round + 2) % 3], &insert);
    }
}

/// One client's part in a race. It gets the race's number and a barrier shared with the other client.
type RaceAction = fn(&mut Conn, usize, &Barrier) -> mysql::Result<()>;

fn race_count() -> usize {
    rounds(200, 1_000)
}

/// Runs the same action many times on two instances, starting both clients together each time. Returns
/// the outcomes.
fn race(cluster: &PlaygroundFixture, act: RaceAction) -> Vec<[RaceOutcome; 2]> {
    race_between(cluster, [act; 2])
}

fn race_between(cluster: &PlaygroundFixture, [first, second]: [RaceAction; 2]) -> Vec<[RaceOutcome; 2]> {
    let start = Arc::new(Barrier::new(2));
    let clients = [("it-0", first), ("it-1", second)].map(|(name, act)| {
        let mut connection = cluster.connect(name);
        let start = Arc::clone(&start);
        std::thread::spawn(move || -> Vec<RaceOutcome> {
            let once = |race| {
                start.wait();
                // Do not panic here, because the other client would wait at the barrier forever.
                RaceOutcome::from_result(&act(&mut connection, race, &start))
            };
            (0..race_count()).map(once).collect()
        })
    });
    let [first, second] = clients.map(|one| one.join().expect("it does not panic"));
    first.into_iter().zip(second).map(|(first, second)| [first, second]).collect()
}

#[derive(Debug, PartialEq)]
enum RaceOutcome {
    Committed,
    /// The transaction failed with error 1213.
    Refused,
    Other(String),
}

impl RaceOutcome {
    fn from_result(result: &mysql::Result<()>) -> RaceOutcome {
        match result {
            Ok(()) => RaceOutcome::Committed,
            refused if error_code(refused) == Some(1213) => RaceOutcome::Refused,
            other => RaceOutcome::Other(format!("{other:?}")),
        }
    }
}

fn committed(races: &[[RaceOutcome; 2]]) -> i64 {
    let all = races.iter().flatten().filter(|one| **one == RaceOutcome::Committed).count();
    i64::try_from(all).expect("few")
}

#[test]
fn exactly_one_of_two_conflicting_transactions_commits() {
    let cluster = cluster_with_a_counter();
    let races = race(&cluster, |connection, _, both_have_changed_it| {
        let changed = connection
            .query_drop("BEGIN")
            .and_then(|()| connection.query_drop("UPDATE counter SET n = n + 1 WHERE id = 1"));
        both_have_changed_it.wait();
        changed.and_then(|()| connection.query_drop("COMMIT"))
    });
    for (number, ends) in races.iter().enumerate() {
        let fair =
            [[RaceOutcome::Committed, RaceOutcome::Refused], [RaceOutcome::Refused, RaceOutcome::Committed]];
        assert!(fair.contains(ends), "duel {number}: {ends:?}");
    }
    let first = races.iter().filter(|[first, _]| *first == RaceOutcome::Committed).count();
    println!("{} duels: it-0 won {first}, it-1 the others", races.len());
    let n = query_value(&mut cluster.connect("it-2"), "SELECT n FROM counter WHERE id = 1");
    assert_eq!(n, committed(&races));
}

/// Both increments may commit, one after the other. An instance retries an autocommit statement after a
/// conflict.
#[test]
fn counter_equals_number_of_acknowledged_increments() {
    let cluster = cluster_with_a_counter();
    let races = race(&cluster, |connection, race, _| {
        if race % 2 == 0 {
            return connection.query_drop("UPDATE counter SET n = n + 1 WHERE id = 1");
        }
        connection.query_drop("BEGIN")?;
        connection.query_drop("UPDATE counter SET n = n + 1 WHERE id = 1")?;
        connection.query_drop("COMMIT")
    });
    let strange: Vec<_> = races
        .iter()
        .enumerate()
        .filter(|(_, ends)| ends.iter().any(|end| matches!(end, RaceOutcome::Other(_))))
        .collect();
    assert!(strange.is_empty(), "{strange:?}");
    let n = query_value(&mut cluster.connect("it-2"), "SELECT n FROM counter WHERE id = 1");
    println!("{} pairs of increments: {n} were acknowledged", races.len());
    assert_eq!(n, committed(&races));
    assert!(committed(&races) >= i64::try_from(races.len()).expect("few") / 2, "most had no winner");
}

/// Runs one statement in autocommit mode, in a transaction, or in a transaction that commits only after the
/// other client's change.
fn once(connection: &mut Conn, race: usize, both: &Barrier, statement: &str) -> mysql::Result<()> {
    if race.is_multiple_of(3) {
        return connection.query_drop(statement);
    }
    let changed = connection.query_drop("BEGIN").and_then(|()| connection.query_drop(statement));
    if race % 3 == 1 {
        both.wait();
    }
    let ended = connection.query_drop(if changed.is_ok() { "COMMIT" } else { "ROLLBACK" });
    changed.and(ended)
}

fn cluster_with_parents() -> PlaygroundFixture {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let mut connection = cluster.connect("it-0");
    run(&mut connection, "CREATE TABLE parent (id INT PRIMARY KEY)");
    for (table, action) in [("child", "RESTRICT"), ("heir", "CASCADE")] {
        let key = format!("FOREIGN KEY (parent) REFERENCES parent (id) ON DELETE {action}");
        run(&mut connection, &format!("CREATE TABLE {table} (id SERIAL, parent INT, {key})"));
    }
    let parents: Vec<String> = (0..race_count()).map(|id| format!("({id})")).collect();
    run(&mut connection, &format!("INSERT INTO parent VALUES {}", parents.join(", ")));
    cluster
}

fn delete_parent(connection: &mut Conn, race: usize, both: &Barrier) -> mysql::Result<()> {
    once(connection, race, both, &format!("DELETE FROM parent WHERE id = {race}"))
}

#[test]
fn concurrent_parent_deletion_leaves_no_orphans() {
    let cluster = cluster_with_parents();
    let insert_child: RaceAction = |connection, race, both| {
        once(connection, race, both, &format!("INSERT INTO child (parent) VALUES ({race})"))
    };
    let races = race_between(&cluster, [insert_child, delete_parent]);
    for (number, ends) in races.iter().enumerate() {
        let lost = |end: &RaceOutcome, code: &str| match end {
            RaceOutcome::Committed => false,
            RaceOutcome::Refused => true,
            RaceOutcome::Other(error) => error.contains(code),
        };
        let fair = match ends {
            [RaceOutcome::Committed, deletion] => lost(deletion, "1451"),
            [child, RaceOutcome::Committed] => lost(child, "1452"),
            _ => false,
        };
        assert!(fair, "duel {number}: {ends:?}");
    }
    let children = races.iter().filter(|[child, _]| *child == RaceOutcome::Committed).count();
    println!("{} duels: the child won {children}, its parent's deletion the others", races.len());

    let mut connection = cluster.connect("it-2");
    run(&mut connection, "DELETE FROM child");
    run(&mut connection, "DELETE FROM parent");
    let parents: Vec<String> = (0..race_count()).map(|id| format!("({id})")).collect();
    run(&mut connection, &format!("INSERT INTO parent VALUES {}", parents.join(", ")));
    let insert_heir: RaceAction = |connection, race, both| {
        once(connection, race, both, &format!("INSERT INTO heir (parent) VALUES ({race})"))
    };
    let races = race_between(&cluster, [insert_heir, delete_parent]);
    assert!(committed(&races) >= i64::try_from(race_count()).expect("few"), "one of the two commits");
    let orphans =
        "SELECT COUNT(*) FROM heir LEFT JOIN parent ON parent.id = heir.parent WHERE parent.id IS NULL";
    assert_eq!(query_value(&mut connection, orphans), 0);
}

#[test]
fn inserting_children_of_one_parent_does_not_conflict() {
    let cluster = cluster_with_parents();
    let races = race(&cluster, |connection, race, both| {
        once(connection, race, both, "INSERT INTO child (parent) VALUES (7)")
    });
    assert_eq!(committed(&races), 2 * i64::try_from(race_count()).expect("few"));
}

/// Runs statements that are separated by semicolons. Each must succeed.
pub(crate) fn run_each(connection: &mut Conn, statements: &str) {
    statements.split("; ").for_each(|statement| run(connection, statement));
}

/// Returns the result of a query that selects one string.
pub(crate) fn query_text(connection: &mut Conn, query: &str) -> String {
    connection.query_first(query).expect("the query succeeds").expect("the query returns a row")
}

fn check_plain_reads_of_a_doomed_transaction(a: &mut Conn, b: &mut Conn) {
    const BY_INDEX: &str =
        "SELECT GROUP_CONCAT(id, '=', n ORDER BY id) FROM job FORCE INDEX (n) WHERE n >= 0";
    run(a, "CREATE TABLE job (id INT PRIMARY KEY, n INT, KEY (n))");
    run(a, "CREATE FUNCTION total() RETURNS INT READS SQL DATA RETURN (SELECT SUM(n) FROM job)");
    run(a, "CREATE PROCEDURE count_jobs() SELECT COUNT(*) INTO @jobs FROM job");
    run(a, "INSERT INTO job VALUES (1, 0), (2, 0)");
    for level in ["READ COMMITTED", "REPEATABLE READ"] {
        run(b, &format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}"));
        for failing in ["COMMIT", "DELETE FROM job WHERE id = 9", "SELECT * FROM job WHERE id = 2 FOR SHARE"]
        {
            run(a, "UPDATE job SET n = 0");
            run_each(b, "BEGIN; UPDATE job SET n = 1 WHERE id = 1");
            run(a, "UPDATE job SET n = 7");
            assert_eq!(query_text(b, BY_INDEX), "1=1,2=0", "{level}");
            run_each(b, "SAVEPOINT s; ROLLBACK TO s; CALL count_jobs()");
            assert_eq!(query_text(b, "SELECT CONCAT(total(), ' of ', @jobs)"), "1 of 2", "{level}");
            assert_eq!(error_code(&b.query_drop(failing)), Some(1213), "{level}: {failing}");
            assert_eq!(query_text(b, BY_INDEX), "1=7,2=7", "the transaction is rolled back");
        }
    }
}

/// Runs `body` with each connection and its position, all at the same time.
pub(crate) fn run_concurrently(writers: &mut [Conn], body: impl Fn(usize, &mut Conn) + Sync) {
    std::thread::scope(|scope| {
        for (number, writer) in writers.iter_mut().enumerate() {
            let body = &body;
            scope.spawn(move || body(number, writer));
        }
    });
}

fn check_children_beside_parent_updates(writers: &mut [Conn; 3]) {
    let [a, b, _] = writers;
    run(a, "CREATE TABLE shop (id INT PRIMARY KEY, code INT UNIQUE, visits INT)");
    let keys = "FOREIGN KEY (shop) REFERENCES shop (id), FOREIGN KEY (code) REFERENCES shop (code)";
    run(a, &format!("CREATE TABLE sale (id SERIAL, shop INT, code INT, {keys})"));
    run(a, "INSERT INTO shop VALUES (1, 1, 0), (2, 2, 0), (3, 3, 0), (4, 4, 0)");
    for (parent, change, error) in [
        (1, "UPDATE shop SET visits = 1", None),
        (2, "UPDATE shop SET code = 20", Some(1213)),
        (3, "UPDATE shop SET id = 30", Some(1213)),
        (4, "DELETE FROM shop", Some(1213)),
    ] {
        run_each(b, &format!("BEGIN; INSERT INTO sale (shop, code) VALUES ({parent}, {parent})"));
        run(a, &format!("{change} WHERE id = {parent}"));
        assert_eq!(error_code(&b.query_drop("COMMIT")), error, "{change}");
    }
    let count = rounds(30, 500);
    run_concurrently(writers, |number, writer| {
        let statement = match number {
            0 => "UPDATE shop SET visits = visits + 1 WHERE id = 1",
            _ => "BEGIN; INSERT INTO sale (shop, code) VALUES (1, 1); COMMIT",
        };
        (0..count).for_each(|_| run_each(writer, statement));
    });
    let totals = "SELECT CONCAT(visits - 1, ' ', (SELECT COUNT(*) - 1 FROM sale)) FROM shop WHERE id = 1";
    assert_eq!(query_text(&mut writers[2], totals), format!("{count} {}", 2 * count));
}

/// The children, and every second update, exceed the size above which a transaction is uploaded before its vote.
fn check_large_insert_beside_parent_updates(writers: &mut [Conn; 3]) {
    let [a, b, _] = writers;
    run(a, "CREATE TABLE product (id INT PRIMARY KEY, stock INT, notes TEXT)");
    run(
        a,
        "CREATE TABLE review (id SERIAL, product INT, body TEXT, FOREIGN KEY (product) REFERENCES product (id))",
    );
    let products: Vec<String> = (1..=50).map(|id| format!("({id}, 0, REPEAT('x', 6000))")).collect();
    run(a, &format!("INSERT INTO product VALUES {}", products.join(", ")));
    let insert = "BEGIN; INSERT INTO review (product, body) SELECT id, notes FROM product";
    // At READ COMMITTED, the SELECT does not lock the parents' columns.
    run(a, "SET transaction_isolation = 'READ-COMMITTED', innodb_lock_wait_timeout = 1");
    std::thread::scope(|scope| {
        let inserts = scope.spawn(|| (0..5).for_each(|_| run_each(a, &format!("{insert}; COMMIT"))));
        while !inserts.is_finished() {
            run_each(b, "UPDATE product SET stock = stock + 1; UPDATE product SET stock = 0 WHERE id = 1");
        }
    });
    assert_eq!(query_value(b, "SELECT COUNT(*) FROM review"), 250);

    run(b, "DELETE FROM review");
    run_each(a, insert);
    run_each(b, "BEGIN; UPDATE product SET stock = stock + 1; DELETE FROM product WHERE id = 7; COMMIT");
    assert_eq!(error_code(&a.query_drop("COMMIT")), Some(1213));
    run(a, "SET transaction_isolation = DEFAULT, innodb_lock_wait_timeout = DEFAULT");
}

#[test]
fn assumptions_of_single_server_applications_hold_on_several_writers() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    let mut writers = ["it-0", "it-1", "it-2"].map(|name| cluster.connect(name));
    let [a, b, _] = &mut writers;
    check_plain_reads_of_a_doomed_transaction(a, b);
    check_children_beside_parent_updates(&mut writers);
    // Until then, proposals have no parent checks (RFC 9).
    cluster.wait_until_purging();
    check_large_insert_beside_parent_updates(&mut writers);
}

/// Kills and restarts an instance while all are under load. Returns each survivor's longest gap between
/// acknowledged writes.
fn kill_under_load(cluster: &PlaygroundFixture, round: usize) -> Vec<Duration> {
    let first_client = u64::try_from(round * 3).expect("few rounds");
    let name = |number: usize| format!("it-{number}");
    let victim = round % 3;
    let loads = WriteLoad::start_on_all_writers(cluster, first_client);
    let survivors = || loads.iter().enumerate().filter(|(number, _)| *number != victim).map(|(_, load)| load);
    loads.iter().for_each(|load| load.wait_for_writes(50));
    cluster.playground(&["kill", &name(victim)]);
    survivors().for_each(|load| load.wait_for_writes(300));
    cluster.playground(&["start", &name(victim)]);
    loads[victim].wait_for_writes(50);
    let mut gaps = Vec::new();
    for (number, load) in loads.into_iter().enumerate() {
        let load_result = load.stop();
        assert_no_lost_rows(cluster, &name((number + 1) % 3), &load_result);
        if number != victim {
            load_result.assert_no_failures(&format!("it-{victim} killed, {}", name(number)));
            gaps.push(load_result.longest_gap(..));
        }
    }
    cluster.wait_until_ready();
    gaps
}

#[test]
fn no_write_on_a_survivor_fails_when_an_instance_is_killed() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    create_table(&mut cluster.connect("it-0"));
    let gaps: Vec<Duration> = (0..rounds(3, 20)).flat_map(|round| kill_under_load(&cluster, round)).collect();
    println!("longest gap between acknowledged writes on a survivor: {}", median_and_worst(gaps));
}
