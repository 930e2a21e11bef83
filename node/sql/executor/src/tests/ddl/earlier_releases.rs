//! Tables that an earlier release has left with old or mixed collation weights, or with live keys that are scheduled
//! for deletion.

use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::dead_ranges::marker_key;
use node_store_api::keys::{index_prefix, table_range};
use node_store_api::row_store::{Key, ReadMode, RowStore, TxnOptions};
use node_tables::catalog_rows::{
    KeysPendingDeletion, decode, encode, pending_deletion_key, table_key, write_table,
};
use node_tables::definition::TableDef;
use node_tables::export_filter::DroppedDataFilter;
use node_tables::format_versions::UNICODE_WEIGHTS;

use crate::tests::{TestClient, TestServer};

/// In this type, two emoji differ only under the old weights.
const GENERAL_TEXT: &str = "VARCHAR(4) COLLATE utf8mb4_general_ci";

/// Runs `sql` as a release before the Unicode weights, and returns an upgraded server on the same data.
fn upgraded_after(sql: &str) -> TestServer {
    let old = TestServer::with_peer_format(UNICODE_WEIGHTS - 1);
    old.client().run(sql);
    TestServer::with_store(&old.store)
}

/// A parent that cannot get the current weights, and its child.
fn emoji_family(actions: &str) -> TestServer {
    upgraded_after(&format!(
        "CREATE TABLE p (e {GENERAL_TEXT} PRIMARY KEY); INSERT INTO p VALUES ('🍣'), ('🍺'), ('a');
         CREATE TABLE c (id INT PRIMARY KEY, e {GENERAL_TEXT}, CONSTRAINT f FOREIGN KEY (e) REFERENCES p (e) {actions});
         INSERT INTO c VALUES (1, '🍣'), (2, '🍺'), (3, '🍺'), (4, 'A'), (5, NULL)"
    ))
}

fn definition(server: &TestServer, name: &str) -> TableDef {
    let mut txn = server.store.begin(TxnOptions::default());
    decode(&txn.get(&table_key("test", name), ReadMode::Latest).unwrap().unwrap()).unwrap()
}

/// Returns those of the tables that have the old weights.
fn legacy(server: &TestServer, names: &str) -> String {
    let names = names.split(' ').filter(|name| definition(server, name).has_legacy_weights());
    names.collect::<Vec<_>>().join(" ")
}

/// Upgrades `table` without regard to the foreign keys of `child`, as release 0.2.0 did.
fn upgrade_alone(server: &TestServer, table: &str, child: &str) {
    let replace_keys = |foreign_keys| {
        let old = definition(server, child);
        let mut txn = server.store.begin(TxnOptions::default());
        write_table(&mut *txn, &TableDef { foreign_keys, version: old.version + 1, ..old.clone() }).unwrap();
        txn.commit().unwrap();
        old.foreign_keys
    };
    let keys = replace_keys(Vec::new());
    server.client().run(&format!("ALTER TABLE {table} FORCE"));
    replace_keys(keys);
}

fn take_over(server: &TestServer) {
    server.sessions().start_takeover_cleanup().unwrap().join().unwrap();
}

/// Waits until the status names exactly these tables.
fn assert_status_names(server: &TestServer, expected: &[&str]) {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let warnings = server.sessions().table_warnings();
        if warnings.iter().map(|warning| warning.split('\'').nth(1).unwrap()).eq(expected.iter().copied()) {
            return;
        }
        assert!(Instant::now() < deadline, "{warnings:?} instead of {expected:?}");
        std::thread::park_timeout(Duration::from_millis(10));
    }
}

fn check_result(client: &mut TestClient, table: &str) -> String {
    client.run(&format!("CHECK TABLE {table}")).rows.last().unwrap()[3].text().into_owned()
}

#[test]
fn linked_tables_are_upgraded_together_or_not_at_all() {
    let server = upgraded_after(&format!(
        "CREATE TABLE p (id INT PRIMARY KEY, e {GENERAL_TEXT} UNIQUE); INSERT INTO p VALUES (1, '🍣'), (2, '🍺');
         CREATE TABLE c (e {GENERAL_TEXT}, n CHAR(1) PRIMARY KEY, FOREIGN KEY (e) REFERENCES p (e) ON DELETE CASCADE);
         CREATE TABLE g (n CHAR(1), FOREIGN KEY (n) REFERENCES c (n) ON DELETE CASCADE);
         CREATE TABLE by_id (id INT, n CHAR(1) UNIQUE, FOREIGN KEY (id) REFERENCES p (id));
         INSERT INTO c VALUES ('🍣', 's'), ('🍺', 'b'); INSERT INTO g VALUES ('s'), ('b')"
    ));
    let mut client = server.client();
    take_over(&server);
    assert_eq!(legacy(&server, "p c g by_id"), "p c g");
    assert_status_names(&server, &["test.c", "test.g", "test.p"]);
    assert!(client.rows("CHECK TABLE g").contains("Warning,It compares text by an earlier release's"));
    for table in ["p", "c", "g"] {
        assert_eq!(client.error(&format!("ALTER TABLE {table} FORCE")).0, 1062);
    }
    client.run(
        "ALTER TABLE c ADD x INT DEFAULT (1 + 1); ALTER TABLE c RENAME COLUMN n TO m, FORCE;
         TRUNCATE g; INSERT INTO g VALUES ('s'), ('b'); DELETE FROM p WHERE id = 1",
    );
    assert_eq!(legacy(&server, "p c g"), "p c g");
    assert_eq!(client.rows("SELECT m, n FROM c, g"), "b,b");
    client.run("ALTER TABLE g FORCE");
    assert_eq!(legacy(&server, "p c g"), "");
    assert_eq!(client.rows("SELECT id, m, n FROM p, c, g WHERE p.e = '🍣'"), "2,b,b");
    assert_eq!(client.rows("CHECK TABLE g"), "test.g,check,status,OK");
    assert_status_names(&server, &[]);
}

#[test]
fn crash_leaves_linked_tables_with_the_same_weights() {
    for commits in 0.. {
        let server = emoji_family("");
        server.client().run("DELETE FROM c WHERE e = '🍺'; DELETE FROM p WHERE e = '🍺'");
        server.store.crash_after(Some(commits));
        let is_done = server.client().try_run("ALTER TABLE p FORCE").is_ok();
        assert!(["p c", ""].contains(&&*legacy(&server, "p c")), "after {commits} commits");
        server.store.crash_after(None);
        let next = TestServer::with_store(&server.store);
        take_over(&next);
        assert_eq!(legacy(&next, "p c"), "");
        assert_eq!(next.client().rows("SELECT id FROM p JOIN c USING (e) ORDER BY id"), "1 4");
        if is_done {
            break;
        }
    }
}

#[test]
fn upgrade_never_takes_a_row_from_its_parent() {
    // Only the old weights ignore a combining accent in this collation.
    for child in ["c", "p"] {
        let server = upgraded_after(&format!(
            "CREATE TABLE p (id INT PRIMARY KEY, n {GENERAL_TEXT} UNIQUE, r {GENERAL_TEXT}); CREATE TABLE c LIKE p;
             ALTER TABLE {child} ADD FOREIGN KEY (r) REFERENCES p (n);
             INSERT INTO p VALUES (1, 'e', NULL); INSERT INTO {child} VALUES (2, NULL, 'e\u{301}');
             SET foreign_key_checks = 0; INSERT INTO {child} VALUES (3, NULL, 'x')"
        ));
        take_over(&server);
        assert_eq!(legacy(&server, "p"), "p");
        let mut client = server.client();
        let (code, message) = client.error("ALTER TABLE p FORCE");
        assert!(code == 1452 && message.contains("row (id = 2)"), "{message}");
        assert_eq!(client.error("DELETE FROM p WHERE id = 1").0, 1451);
        client.run(&format!("UPDATE {child} SET r = 'E' WHERE id = 2; ALTER TABLE p FORCE"));
        assert_eq!(legacy(&server, "p c"), "");
    }
}

#[test]
fn new_foreign_key_never_links_different_weights() {
    let server = emoji_family("");
    let mut client = server.client();
    client.run(&format!(
        "CREATE TABLE created (e {GENERAL_TEXT}, FOREIGN KEY (e) REFERENCES p (e));
         CREATE TABLE unindexed (e {GENERAL_TEXT}); ALTER TABLE unindexed ADD FOREIGN KEY (e) REFERENCES p (e);
         CREATE TABLE fresh (e {GENERAL_TEXT} PRIMARY KEY)"
    ));
    assert_eq!(legacy(&server, "created unindexed fresh"), "created unindexed");
    for checks in [1, 0] {
        client.run(&format!("SET foreign_key_checks = {checks}"));
        for sql in [
            "ALTER TABLE fresh ADD FOREIGN KEY (e) REFERENCES p (e)",
            "ALTER TABLE fresh ADD FOREIGN KEY (e) REFERENCES p (e), FORCE",
            "ALTER TABLE c ADD FOREIGN KEY (e) REFERENCES fresh (e)",
            &format!(
                "CREATE TABLE two (e {GENERAL_TEXT}, FOREIGN KEY (e) REFERENCES p (e), FOREIGN KEY (e) REFERENCES fresh (e))"
            ),
        ] {
            assert_eq!(client.error(sql).0, 3780, "{sql}");
        }
    }
    // The children now wait for a parent, as they do while a dump is loaded.
    client.run("DROP TABLE p");
    assert_eq!(client.error("RENAME TABLE fresh TO p").0, 3780);
    assert_eq!(client.error("ALTER TABLE fresh RENAME TO p").0, 3780);
    client.run("CREATE TABLE p LIKE fresh");
    assert_eq!(legacy(&server, "p c"), "p c");
}

#[test]
fn truncation_upgrades_a_table_without_links() {
    let server = upgraded_after(&format!(
        "CREATE TABLE t (e {GENERAL_TEXT} UNIQUE); INSERT INTO t VALUES ('🍣'), ('🍺')"
    ));
    assert_eq!(server.client().error("TRUNCATE t; INSERT INTO t VALUES ('🍣'), ('🍺')").0, 1062);
}

#[test]
fn actions_reach_only_the_own_children_of_a_parent_with_old_weights() {
    for (actions, change, expected) in [
        ("ON DELETE CASCADE", "DELETE FROM p WHERE e = '🍣'", "2,🍺 3,🍺 4,A 5,NULL"),
        ("ON DELETE CASCADE", "DELETE FROM p WHERE e <> '🍣'", "1,🍣 5,NULL"),
        ("ON DELETE SET NULL", "DELETE FROM p WHERE e = '🍺'", "1,🍣 2,NULL 3,NULL 4,A 5,NULL"),
        ("ON UPDATE CASCADE", "UPDATE p SET e = 'x' WHERE e = '🍣'", "1,x 2,🍺 3,🍺 4,A 5,NULL"),
        ("", "DELETE FROM c WHERE id = 1; DELETE FROM p WHERE e = '🍣'", "2,🍺 3,🍺 4,A 5,NULL"),
    ] {
        let server = emoji_family(actions);
        upgrade_alone(&server, "c", "c");
        let mut client = server.client();
        assert_eq!(client.error("INSERT INTO c VALUES (6, '🍕')").0, 1452);
        client.run(change);
        assert_eq!(client.rows("SELECT * FROM c ORDER BY id"), expected, "{actions}: {change}");
    }
}

#[test]
fn actions_reach_all_children_with_old_weights() {
    let server = upgraded_after(&format!(
        "CREATE TABLE p (e {GENERAL_TEXT} PRIMARY KEY); INSERT INTO p VALUES ('🍣'), ('a');
         CREATE TABLE c (id INT, e {GENERAL_TEXT}, FOREIGN KEY (e) REFERENCES p (e) ON DELETE CASCADE)"
    ));
    upgrade_alone(&server, "p", "c");
    let mut client = server.client();
    client.run(
        "INSERT INTO c WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100)
         SELECT i, IF(i % 40 = 0, '🍺', 'a') FROM n",
    );
    assert_eq!(client.error("UPDATE p SET e = 'x' WHERE e = '🍣'").0, 1451);
    client.run("DELETE FROM p WHERE e = '🍣'");
    assert_eq!(client.rows("SELECT e, COUNT(*) FROM c GROUP BY e"), "a,98");
    take_over(&server);
    assert_eq!(legacy(&server, "p c"), "");
}

#[test]
fn mixed_weights_are_reported_until_they_are_repaired() {
    let server = emoji_family("ON UPDATE CASCADE");
    upgrade_alone(&server, "c", "c");
    take_over(&server);
    assert_status_names(&server, &["test.p"]);
    let mut client = server.client();
    client.run(
        "ALTER TABLE c FORCE; ALTER TABLE c ADD x INT; ALTER TABLE p ADD x INT; RENAME TABLE p TO q, q TO p",
    );
    for table in ["p", "c"] {
        assert!(client.rows(&format!("CHECK TABLE {table}")).contains("Foreign key 'f' links it to table"));
        let advice = "Table rebuild required. Please do \"ALTER TABLE `test`.`p` FORCE\"";
        assert_eq!(check_result(&mut client, table), advice);
    }
    client.run("UPDATE p SET e = 'beer' WHERE e = '🍺'; ALTER TABLE p FORCE");
    assert_eq!(client.rows("CHECK TABLE p, c"), "test.p,check,status,OK test.c,check,status,OK");
    assert_eq!(client.rows("SELECT p.e FROM p JOIN c USING (e) ORDER BY id"), "🍣 beer beer a");
    assert_status_names(&server, &[]);
}

#[test]
fn comparison_of_mixed_weights_depends_on_neither_side_nor_index() {
    let server = emoji_family("");
    upgrade_alone(&server, "c", "c");
    let mut client = server.client();
    client.run(&format!(
        "CREATE TABLE plain (e {GENERAL_TEXT}); INSERT INTO plain SELECT e FROM c;
         CREATE TABLE one (e {GENERAL_TEXT} PRIMARY KEY); INSERT INTO one VALUES ('🍕')"
    ));
    for old in ["p", "(SELECT e FROM p IGNORE INDEX (PRIMARY) LIMIT 9)"] {
        for new in ["c", "plain", "(SELECT CONCAT(e) AS e FROM c)"] {
            for (x, y) in [(old, new), (new, old)] {
                for join in ["JOIN", "STRAIGHT_JOIN"] {
                    for (condition, expected) in [
                        ("x.e = y.e", "4"),
                        ("x.e <=> y.e", "4"),
                        ("x.e <> y.e", "8"),
                        ("x.e >= y.e AND x.e <= y.e", "4"),
                        ("x.e BETWEEN y.e AND y.e", "4"),
                        ("x.e IN (y.e, 'none')", "4"),
                        ("(x.e, 1) = (y.e, 1)", "4"),
                        ("COALESCE(x.e, y.e) = COALESCE(y.e, x.e) AND x.e <> '' AND y.e <> ''", "4"),
                        ("x.e LIKE y.e", "4"),
                        ("STRCMP(x.e, y.e) = 0", "4"),
                        ("CASE x.e WHEN y.e THEN 1 END", "4"),
                    ] {
                        let sql = format!("SELECT COUNT(*) FROM {x} x {join} {y} y ON {condition}");
                        assert_eq!(client.rows(&sql), expected, "{sql}");
                    }
                }
                let sql = format!("SELECT COUNT(*) FROM (SELECT e FROM {x} x UNION SELECT e FROM {y} y) u");
                assert_eq!(client.rows(&sql), "4", "{sql}");
            }
        }
    }
    for sql in [
        "p WHERE e IN (SELECT e FROM one)",
        "one WHERE e IN (SELECT e FROM p)",
        "one WHERE e = ANY (SELECT e FROM p)",
        "one WHERE EXISTS (SELECT * FROM p WHERE one.e = p.e)",
        "one WHERE e = (SELECT MAX(e) FROM p)",
        "one JOIN p USING (e)",
        "(SELECT e FROM one INTERSECT SELECT e FROM p) u",
        "(SELECT e FROM p INTERSECT SELECT e FROM one) u",
    ] {
        assert_eq!(client.rows(&format!("SELECT COUNT(*) FROM {sql}")), "0", "{sql}");
    }
    // Equality is not transitive across weights.
    assert_eq!(client.rows("SELECT COUNT(*) FROM p, c, one WHERE p.e = c.e AND c.e = one.e"), "3");
    assert_eq!(client.rows("SELECT COUNT(*) FROM p, c WHERE c.e = p.e AND c.e = '🍕'"), "3");
}

/// Returns the catalog rows that schedule the table's rows, or its first secondary index, for deletion.
fn deletions(table: &TableDef) -> [(Key, Bytes); 4] {
    let pending = |index| {
        (
            pending_deletion_key(table.id, index),
            encode(1, &KeysPendingDeletion { table: table.id, index }).unwrap(),
        )
    };
    let index = table.indexes[1].id;
    [
        (marker_key(&table_range(table.id).start), Bytes::new()),
        pending(None),
        (marker_key(&index_prefix(table.id, index)), Bytes::new()),
        pending(Some(index)),
    ]
}

fn put(server: &TestServer, (key, value): (Key, Bytes)) {
    let mut txn = server.store.begin(TxnOptions::default());
    txn.put(key, value).unwrap();
    txn.commit().unwrap();
}

#[test]
fn table_with_keys_scheduled_for_deletion_refuses_writes_until_it_is_rebuilt() {
    let repair = |kind: usize| {
        let server = TestServer::new();
        let mut client = server.client();
        client.run(
            "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1), (2);
             CREATE TABLE t (id INT PRIMARY KEY, p INT, KEY by_p (p), FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE);
             CREATE TABLE c (t INT, FOREIGN KEY (t) REFERENCES t (id)); INSERT INTO t VALUES (1, 1), (2, 2)",
        );
        put(&server, deletions(&definition(&server, "t"))[kind].clone());
        take_over(&server);
        assert_status_names(&server, &["test.t"]);
        let keys = if kind < 2 { "its rows" } else { "its index 'by_p'" };
        assert!(client.rows("CHECK TABLE t").contains(&format!("scheduled {keys} for deletion")));
        assert_eq!(check_result(&mut client, "t"), "Corrupt");
        for sql in [
            "INSERT IGNORE INTO t VALUES (3, 1)",
            "UPDATE t SET p = 2",
            "DELETE FROM t",
            "DELETE IGNORE FROM p",
            "INSERT IGNORE INTO c VALUES (1)",
        ] {
            assert_eq!(client.error(sql).0, 1194, "{sql}");
        }
        client.run("ALTER TABLE t FORCE; INSERT INTO t VALUES (3, 1); DELETE FROM p WHERE id = 2");
        assert_eq!(client.rows("SELECT id FROM t WHERE p > 0 ORDER BY id"), "1 3");
        assert_eq!(client.rows("CHECK TABLE t"), "test.t,check,status,OK");
        assert_status_names(&server, &[]);
    };
    std::thread::scope(|scope| (0..4).for_each(|kind| _ = scope.spawn(move || repair(kind))));
}

#[test]
fn marker_of_a_dropped_index_is_no_damage() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, a INT, KEY (a))");
    let marker = deletions(&definition(&server, "t"))[2].clone();
    client.run("ALTER TABLE t DROP INDEX a; ALTER TABLE t ADD INDEX (a)");
    put(&server, marker);
    assert_eq!(client.rows("INSERT INTO t VALUES (1, 1); CHECK TABLE t"), "test.t,check,status,OK");
}

#[test]
fn neither_an_upgrade_nor_an_export_hides_damage() {
    let server = emoji_family("");
    server.client().run("DELETE FROM c WHERE e = '🍺'; DELETE FROM p WHERE e = '🍺'");
    let table = definition(&server, "c");
    let [rows, _, index, _] = deletions(&table);
    let mut export = DroppedDataFilter::default();
    export.filter(&table_key("test", "c"), encode(1, &table).unwrap()).unwrap();
    for (key, value) in [rows.clone(), index] {
        assert!(export.filter(&key, value).unwrap().is_some());
    }
    put(&server, rows);
    take_over(&server);
    server.client().run("ALTER TABLE p FORCE");
    assert_eq!(check_result(&mut server.client(), "c"), "Corrupt");
    server.client().run("ALTER TABLE c FORCE");
    assert_eq!(legacy(&server, "p c"), "");
}
