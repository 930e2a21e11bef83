//! Many autocommit clients on one row, in both modes: exact results, shared proposals and fair shares.

use std::sync::atomic::{AtomicUsize, Ordering};

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, query_value, run};

const CLIENTS: usize = 24;
const INCREMENTS: usize = 1_200;
const STATEMENTS: usize = 150;
const TABLES: &str = "
    CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL);
    CREATE TABLE stock (id INT PRIMARY KEY, n INT NOT NULL, UNIQUE KEY (n));
    CREATE TABLE sale (n INT PRIMARY KEY, stock INT NOT NULL, FOREIGN KEY (stock) REFERENCES stock (id));
    CREATE TABLE ticket (id INT PRIMARY KEY);
    INSERT INTO t VALUES (1, 0);
    INSERT INTO stock VALUES (1, 100)";
const TRIGGER: &str =
    "CREATE TRIGGER sold AFTER UPDATE ON stock FOR EACH ROW INSERT INTO sale VALUES (OLD.n, OLD.id)";

/// Lets the clients run `count` steps in total, and returns each client's results.
fn race<T: Send>(
    clients: &mut [Conn],
    count: usize,
    step: impl Fn(&mut Conn, usize) -> T + Sync,
) -> Vec<Vec<T>> {
    let next = AtomicUsize::new(0);
    let work = |client: &mut Conn| {
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        numbers.take_while(|number| *number < count).map(|number| step(client, number)).collect()
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = clients.iter_mut().map(|client| scope.spawn(|| work(client))).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    })
}

/// Runs a statement until it does not lose a conflict, and counts the conflicts.
fn run_counting_conflicts(client: &mut Conn, statement: &str, conflicts: &AtomicUsize) -> mysql::Result<()> {
    loop {
        let result = client.query_drop(statement);
        if error_code(&result) != Some(1213) {
            return result;
        }
        conflicts.fetch_add(1, Ordering::Relaxed);
    }
}

/// Returns the sum of a status variable over the writers.
fn status_total(writers: &mut [Conn], name: &str) -> usize {
    let read = |writer: &mut Conn| {
        let row: Option<(String, usize)> =
            writer.query_first(format!("SHOW GLOBAL STATUS LIKE '{name}'")).expect("the query succeeds");
        row.expect("the variable exists").1
    };
    writers.iter_mut().map(read).sum()
}

fn increments_share_proposals(writers: &mut [Conn], clients: &mut [Conn], condition: &str) {
    run(&mut writers[0], "UPDATE t SET n = 0");
    let counters = ["Borealis_commits", "Innodb_log_writes"];
    let (before, conflicts) = (counters.map(|name| status_total(writers, name)), AtomicUsize::new(0));
    let values = race(clients, INCREMENTS, |client, _| {
        let increment = format!("UPDATE t SET n = LAST_INSERT_ID(n + 1) WHERE {condition}");
        run_counting_conflicts(client, &increment, &conflicts).expect("the update succeeds");
        client.last_insert_id()
    });
    let [commits, proposals] = [0, 1].map(|index| status_total(writers, counters[index]) - before[index]);
    let (slowest, conflicts) = (values.iter().map(Vec::len).min().unwrap_or(0), conflicts.into_inner());
    let counts =
        format!("{commits} commits, {proposals} proposals, {conflicts} conflicts, slowest {slowest}");
    println!("{} writers, {condition}: {counts}", writers.len());
    let mut values = values.concat();
    values.sort_unstable();
    assert!(values.into_iter().eq(1..=INCREMENTS as u64), "every client gets its own value");
    assert_eq!(query_value(&mut writers[0], "SELECT n FROM t"), INCREMENTS as i64);
    // The limits leave a margin for a busy host. The simulation has the tight limits.
    assert!(commits >= INCREMENTS && 3 * proposals <= 2 * commits, "{counts}");
    assert!(conflicts <= INCREMENTS / 100 && slowest >= INCREMENTS / CLIENTS / 4, "{counts}");
}

/// Row counts and duplicate keys depend on uncommitted rows here, beside indexes, a trigger and a foreign key.
fn results_are_exact(clients: &mut [Conn]) {
    let conflicts = AtomicUsize::new(0);
    let sold = race(clients, STATEMENTS, |client, _| {
        let sell = "UPDATE stock SET n = n - 1 WHERE id = 1 AND n > 0";
        run_counting_conflicts(client, sell, &conflicts).expect("the update succeeds");
        client.affected_rows()
    });
    assert_eq!(sold.concat().iter().sum::<u64>(), 100);
    assert_eq!(query_value(&mut clients[0], "SELECT COUNT(*) FROM sale"), 100);
    assert_eq!(query_value(&mut clients[0], "SELECT SUM(n + 1) FROM stock FORCE INDEX (n) WHERE n >= 0"), 1);

    let inserted = race(clients, STATEMENTS, |client, number| {
        let insert = format!("INSERT INTO ticket VALUES ({})", number / 10);
        let result = run_counting_conflicts(client, &insert, &conflicts);
        assert!(result.is_ok() || error_code(&result) == Some(1062), "{result:?}");
        let visible = query_value(client, &format!("SELECT COUNT(*) FROM ticket WHERE id = {}", number / 10));
        assert_eq!(visible, 1, "a duplicate key is reported only for a committed row");
        usize::from(result.is_ok())
    });
    assert_eq!(inserted.concat().iter().sum::<usize>(), STATEMENTS / 10);

    let statements = [
        "INSERT INTO t VALUES (2, 1) ON DUPLICATE KEY UPDATE n = n + 1",
        "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; UPDATE t SET n = n + 1 WHERE id > 1",
        "UPDATE t SET n = n + 1 WHERE id > 1",
        "BEGIN; UPDATE t SET n = n + 1 WHERE id = 2; COMMIT",
    ];
    run(&mut clients[0], "INSERT INTO t VALUES (2, 0)");
    race(clients, STATEMENTS, |client, number| {
        let statement = statements[number % statements.len()];
        loop {
            let result = statement.split("; ").try_for_each(|part| client.query_drop(part));
            if error_code(&result) != Some(1213) {
                return result.expect("the statement succeeds");
            }
        }
    });
    assert_eq!(query_value(&mut clients[0], "SELECT n FROM t WHERE id = 2"), STATEMENTS as i64);
}

fn check_hot_rows(cluster: &PlaygroundFixture, names: &[String]) {
    let mut writers: Vec<Conn> = names.iter().map(|name| cluster.connect(name)).collect();
    run(&mut writers[0], TABLES);
    run(&mut writers[0], TRIGGER);
    let mut clients: Vec<Conn> =
        names.iter().cycle().take(CLIENTS).map(|name| cluster.connect(name)).collect();
    // The second statement scans the table, so it has a read range.
    for condition in ["id = 1", "n >= 0"] {
        increments_share_proposals(&mut writers, &mut clients, condition);
    }
    results_are_exact(&mut clients);
}

#[test]
fn single_writer_merges_the_updates_of_a_hot_row() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    check_hot_rows(&cluster, &[cluster.writer()]);
}

#[test]
fn three_writers_take_turns_on_a_hot_row() {
    let cluster = PlaygroundFixture::up(&TestManifest::multi_master(), &[]);
    check_hot_rows(&cluster, &["it-0", "it-1", "it-2"].map(str::to_owned));
}
