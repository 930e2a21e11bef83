//! Which rows a locking read locks, and in which mode.

use crate::tests::{TestClient, TestServer};

fn create_jobs(client: &mut TestClient) {
    client.run("CREATE TABLE job (id INT PRIMARY KEY, state INT NOT NULL DEFAULT 0)");
    client.run("INSERT INTO job (id) VALUES (1), (2), (3), (4)");
}

/// Returns the IDs of the jobs that no other transaction has locked.
fn unlocked_jobs(client: &mut TestClient) -> String {
    client.rows("SELECT id FROM job FOR UPDATE SKIP LOCKED")
}

#[test]
fn limit_with_an_unindexed_filter_locks_no_later_rows() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    create_jobs(&mut a);
    for statement in [
        "SELECT id FROM job WHERE state = 0 ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED",
        "SELECT id FROM job WHERE state = 0 ORDER BY id LIMIT 2 FOR UPDATE NOWAIT",
        "SELECT id FROM job WHERE state = 0 ORDER BY id LIMIT 2 FOR UPDATE",
        "SELECT id FROM job WHERE state = 0 ORDER BY id LIMIT 2 FOR SHARE",
        "UPDATE job SET state = 1 WHERE state = 0 ORDER BY id LIMIT 2",
        "DELETE FROM job WHERE state = 0 ORDER BY id LIMIT 2",
    ] {
        a.run(&format!("BEGIN; {statement}"));
        assert_eq!(unlocked_jobs(&mut b), "3 4", "{statement}");
        a.run("ROLLBACK");
    }
}

#[test]
fn long_scan_with_a_limit_locks_no_later_rows() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE job (id INT PRIMARY KEY, state INT NOT NULL)");
    let rows: Vec<String> = (1..=200).map(|id| format!("({id}, {})", id / 190)).collect();
    a.run(&format!("INSERT INTO job VALUES {}", rows.join(", ")));
    for last in 190..200 {
        a.run(&format!(
            "BEGIN; SELECT id FROM job WHERE state = 1 ORDER BY id LIMIT {} FOR UPDATE",
            last - 189
        ));
        assert_eq!(
            b.rows("SELECT id FROM job ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"),
            (last + 1).to_string()
        );
        a.run("ROLLBACK");
    }
}

#[test]
fn limited_change_of_a_small_table_reads_the_index_that_gives_its_order() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE job (id INT PRIMARY KEY, priority INT, state INT, KEY (priority))");
    a.run("INSERT INTO job VALUES (1, 2, 0), (2, 2, 0), (3, 1, 0), (4, 3, 0); ANALYZE TABLE job");
    for change in ["UPDATE job SET state = 1", "DELETE FROM job"] {
        a.run(&format!("BEGIN; {change} WHERE state = 0 ORDER BY priority LIMIT 1"));
        assert_eq!(unlocked_jobs(&mut b), "1 2 4", "{change}");
        a.run("ROLLBACK");
    }
}

#[test]
fn batch_after_an_id_locks_no_earlier_rows_with_its_index_value() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE job (id INT PRIMARY KEY, state INT, note INT, KEY (state))");
    let rows: Vec<String> = (1..=200).map(|id| format!("({id}, {}, 0)", id % 20)).collect();
    a.run(&format!("INSERT INTO job VALUES {}; ANALYZE TABLE job; BEGIN", rows.join(", ")));
    assert_eq!(
        a.rows("SELECT id FROM job WHERE state = 0 AND id > 100 ORDER BY id LIMIT 2 FOR UPDATE"),
        "120 140"
    );
    a.run("UPDATE job SET note = 1 WHERE state = 0 AND id > 180");
    assert_eq!(
        b.rows("SELECT id FROM job WHERE state = 0 FOR UPDATE SKIP LOCKED"),
        "20 40 60 80 100 160 180"
    );
}

#[test]
fn locking_read_uses_an_index_that_excludes_few_rows() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE job (id INT PRIMARY KEY, state INT, KEY (state))");
    let rows: Vec<String> = (1..=200).map(|id| format!("({id}, {})", id % 2)).collect();
    a.run(&format!("INSERT INTO job VALUES {}; ANALYZE TABLE job", rows.join(", ")));
    a.run("BEGIN; SELECT * FROM job WHERE state = 0 FOR UPDATE");
    assert_eq!(b.rows("SELECT COUNT(*) FROM job FOR UPDATE SKIP LOCKED"), "100");
}

#[test]
fn locking_clause_applies_to_views_and_to_the_last_select_of_a_union() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    create_jobs(&mut a);
    a.run("CREATE VIEW plain AS SELECT * FROM job; CREATE VIEW nested AS SELECT * FROM plain");
    a.run("CREATE ALGORITHM = TEMPTABLE VIEW copied AS SELECT * FROM job");
    a.run("CREATE VIEW grouped AS SELECT state FROM job GROUP BY state");
    for (query, unlocked) in [
        ("SELECT * FROM plain WHERE id = 1 FOR UPDATE", "2 3 4"),
        ("SELECT * FROM nested n WHERE id = 2 FOR SHARE OF n", "1 3 4"),
        ("SELECT * FROM copied FOR UPDATE", "1 2 3 4"),
        ("SELECT * FROM grouped FOR UPDATE", "1 2 3 4"),
        ("SELECT state FROM job WHERE id = 1 GROUP BY state WITH ROLLUP FOR UPDATE", "2 3 4"),
        ("(SELECT 1) UNION (SELECT id FROM job WHERE id = 2) FOR UPDATE", "1 3 4"),
        ("SELECT id FROM job WHERE id = 1 UNION SELECT id FROM job WHERE id = 2 FOR UPDATE", "1 3 4"),
    ] {
        a.run(&format!("BEGIN; {query}"));
        assert_eq!(unlocked_jobs(&mut b), unlocked, "{query}");
        a.run("ROLLBACK");
    }
}

#[test]
fn each_locking_clause_applies_to_its_own_tables() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    create_jobs(&mut a);
    a.run(
        "BEGIN; SELECT 1 FROM job x, job y, job z WHERE x.id = 1 AND y.id = 2 AND z.id = 3 \
         FOR UPDATE OF x FOR SHARE OF y",
    );
    assert_eq!(unlocked_jobs(&mut b), "3 4");
    assert_eq!(b.rows("SELECT id FROM job FOR SHARE SKIP LOCKED"), "2 3 4");
}

#[test]
fn nowait_and_skip_locked_conflict_only_with_incompatible_locks() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    create_jobs(&mut a);
    a.run("BEGIN; SELECT * FROM job WHERE id = 1 FOR SHARE; DELETE FROM job WHERE id = 2");
    assert_eq!(b.rows("SELECT id FROM job FOR SHARE SKIP LOCKED"), "1 3 4");
    assert_eq!(b.rows("SELECT id FROM job WHERE id = 1 FOR SHARE NOWAIT"), "1");
    assert_eq!(b.error("SELECT id FROM job WHERE id = 2 FOR SHARE NOWAIT").0, 3572);
    // A missing row has only a gap lock, and gap locks do not conflict with each other.
    a.run("SELECT * FROM job WHERE id = 9 FOR UPDATE");
    assert_eq!(b.rows("SELECT id FROM job WHERE id = 9 FOR UPDATE NOWAIT"), "");
}

#[test]
fn selective_conditions_do_not_lock_the_whole_table() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id BIGINT UNSIGNED PRIMARY KEY, price DECIMAL(6, 2) UNIQUE, s CHAR(3) UNIQUE, n INT)");
    let rows: Vec<String> = (100..200).map(|id| format!("({id}, {id}, {id}, 0)")).collect();
    a.run(&format!("INSERT INTO t VALUES {}", rows.join(", ")));
    for (statement, value) in [
        ("UPDATE t SET n = 1 WHERE id = ?", "150e0"),
        ("UPDATE t SET n = 1 WHERE price = ?", "150e0"),
        ("UPDATE t SET n = 1 WHERE id = 150 OR ? IS NULL", "1"),
        ("UPDATE t SET n = 1 WHERE (? = 'all' OR s = '150') AND (NULL IS NULL OR id = NULL)", "'one'"),
        ("DELETE FROM t WHERE NOT id <> ?", "150"),
        ("UPDATE t SET n = 1 WHERE 150 IS NULL OR id = ?", "150"),
        ("UPDATE t LEFT JOIN t AS u ON u.id = t.id SET t.n = 1 WHERE u.s = ?", "'150'"),
        ("SELECT * FROM t WHERE s LIKE ? ESCAPE '!' FOR UPDATE", "'150%'"),
        ("SELECT * FROM t WHERE s LIKE CONCAT(?, '%') FOR UPDATE", "'150'"),
        ("SELECT MIN(id) FROM t WHERE id >= ? FOR UPDATE", "150"),
    ] {
        a.run(&format!(
            "PREPARE s FROM \"{statement}\"; SET @value = {value}; BEGIN; EXECUTE s USING @value"
        ));
        assert_eq!(
            b.rows("SELECT COUNT(n), SUM(id = 150) FROM t FOR UPDATE SKIP LOCKED"),
            "99,0",
            "{statement}"
        );
        a.run("ROLLBACK");
    }
}

#[test]
fn negated_conditions_lock_only_their_index_ranges() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id INT PRIMARY KEY, flag BOOL, day DATE, n INT, KEY (flag), KEY (day))");
    let rows: Vec<String> =
        (1..=200).map(|id| format!("({id}, id < 3, IF(flag, 20200109 - id, NULL), 0)")).collect();
    a.run(&format!("INSERT INTO t VALUES {}; ANALYZE TABLE t; CREATE TABLE archive LIKE t", rows.join(", ")));
    for condition in [
        "flag",
        "flag <> 0",
        "flag NOT IN (0, 5)",
        "day IS NOT NULL",
        "NOT day > '2021-01-01'",
        "id NOT BETWEEN 3 AND 300",
    ] {
        for statement in [
            "SELECT * FROM t WHERE @ ORDER BY id FOR UPDATE",
            "UPDATE t SET n = 1 WHERE @",
            "INSERT INTO archive SELECT * FROM t WHERE @",
        ] {
            let sql = statement.replace('@', condition);
            a.run(&format!("BEGIN; {sql}"));
            // A scan may also lock the row that ends its range.
            assert_eq!(
                b.rows("SELECT SUM(id < 3), SUM(id > 3) FROM t FOR UPDATE SKIP LOCKED"),
                "0,197",
                "{sql}"
            );
            a.run("ROLLBACK");
        }
    }
}

#[test]
fn limit_makes_a_negated_condition_use_a_large_range() {
    let server = TestServer::new();
    let (mut a, mut b) = (server.client(), server.client());
    a.run("CREATE TABLE t (id INT PRIMARY KEY, pending BOOL, n INT, KEY (pending))");
    let rows: Vec<String> = (1..=200).map(|id| format!("({id}, id > 100, 0)")).collect();
    a.run(&format!("INSERT INTO t VALUES {}; ANALYZE TABLE t; SET @zero = 0", rows.join(", ")));
    for statement in [
        "SELECT * FROM t WHERE pending <> ? LIMIT 3 FOR UPDATE",
        "UPDATE t SET pending = 2 WHERE pending <> ? LIMIT 3",
        "DELETE FROM t WHERE pending <> ? LIMIT 3",
    ] {
        a.run(&format!("PREPARE s FROM '{statement}'; BEGIN; EXECUTE s USING @zero"));
        assert_eq!(b.rows("SELECT COUNT(n) FROM t FOR UPDATE SKIP LOCKED"), "197", "{statement}");
        a.run("ROLLBACK");
    }
}

#[test]
fn workers_with_an_optional_filter_take_one_job_each() {
    let server = TestServer::new();
    let mut workers = [server.client(), server.client()];
    create_jobs(&mut workers[0]);
    workers[0].run("ALTER TABLE job ADD KEY (state); UPDATE job SET state = id % 2");
    let next =
        "SELECT id FROM job WHERE ? IS NULL OR state = ? ORDER BY id DESC LIMIT 1 FOR UPDATE SKIP LOCKED";
    for (worker, job) in workers.iter_mut().zip(["3", "1"]) {
        worker.run(&format!("PREPARE s FROM '{next}'; SET @state = 1; BEGIN"));
        assert_eq!(worker.rows("EXECUTE s USING @state, @state"), job);
    }
    assert_eq!(unlocked_jobs(&mut server.client()), "2 4");
}
