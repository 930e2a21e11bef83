//! Schema changes that overlap have the same result as if one had followed the other.

use std::thread;
use std::time::{Duration, Instant};

use node_store_api::keys::table_range;
use node_store_api::row_store::{ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{
    KeysPendingDeletion, decode, encode, pending_deletion_key, table_key, write_table,
};
use node_tables::definition::TableDef;

use super::crashes::dump_database;
use crate::testing::interrupt;
use crate::tests::TestServer;

const SETUP: &str = "
    CREATE TABLE p (id INT PRIMARY KEY, v INT);
    CREATE TABLE c (id INT PRIMARY KEY, p INT, CONSTRAINT f FOREIGN KEY (p) REFERENCES p (id));
    CREATE TABLE r (id INT PRIMARY KEY, v BIGINT) PARTITION BY RANGE (id)
        (PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN (3));
    INSERT INTO p VALUES (1, 1), (2, 2); INSERT INTO c VALUES (1, 1); INSERT INTO r VALUES (1, 1), (2, 2)";

/// A statement, and what another instance does while the first is frozen.
const RACES: [(&str, &str); 8] = [
    ("ALTER TABLE p MODIFY v VARCHAR(9)", "UPDATE p SET v = 7 WHERE id = 1"),
    ("ALTER TABLE p ADD UNIQUE KEY (v)", "INSERT INTO p VALUES (3, 3)"),
    ("RENAME TABLE p TO q", "ALTER TABLE c FORCE; INSERT INTO c VALUES (2, 2)"),
    ("ALTER TABLE c FORCE", "RENAME TABLE p TO q"),
    ("ALTER TABLE r FORCE", "DROP TABLE r; CREATE TABLE r (n INT); INSERT INTO r VALUES (5)"),
    (
        "ALTER TABLE r DROP PARTITION a",
        "ALTER TABLE r ADD PARTITION (PARTITION c VALUES LESS THAN (9)); INSERT INTO r VALUES (8, 8)",
    ),
    ("ALTER TABLE p MODIFY v BIGINT", "ALTER TABLE p MODIFY v DECIMAL(9, 2)"),
    (
        "ALTER TABLE p CONVERT TO CHARACTER SET latin1",
        "ALTER TABLE p ADD s CHAR(1) CHARACTER SET utf8mb4 DEFAULT 'é'",
    ),
];

fn new_server() -> TestServer {
    let server = TestServer::new();
    server.client().run(SETUP);
    server
}

fn in_transaction<T>(server: &TestServer, body: impl FnOnce(&mut dyn StoreTxn) -> T) -> T {
    let mut txn =
        server.store.begin(TxnOptions { lock_wait: Duration::from_secs(20), ..TxnOptions::default() });
    let value = body(&mut *txn);
    txn.commit().expect("there is no concurrent writer");
    value
}

fn definition(server: &TestServer, name: &str) -> TableDef {
    let row = in_transaction(server, |txn| txn.get(&table_key("test", name), ReadMode::Latest));
    decode(&row.expect("a store in memory").expect("the table exists")).expect("a definition")
}

fn wait_for_waiters(server: &TestServer, count: usize) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while server.sessions().metadata_lock_waiters() < count {
        assert!(Instant::now() < deadline, "{count} statements wait for a metadata lock");
        thread::yield_now();
    }
}

#[test]
fn change_is_serializable_wherever_its_instance_freezes() {
    for (statement, other) in RACES {
        let serial_results = [[statement, other], [other, statement]].map(|order| {
            let mut client = new_server().client();
            client.run(&order.join(";"));
            dump_database(&mut client)
        });
        for point in 0.. {
            let server = new_server();
            let (mut client, mut other_client) =
                (server.client(), TestServer::with_store(&server.store).client());
            if interrupt(point, move || drop(other_client.run(other)), || client.run(statement)).is_none() {
                assert!(point > 0, "{statement} runs transactions");
                break;
            }
            let result = dump_database(&mut client);
            assert!(
                serial_results.contains(&result),
                "{statement} at {point}:\n{result}\n{serial_results:#?}"
            );
        }
    }
}

#[test]
fn rebuilds_and_new_foreign_keys_queue_and_keep_all_rows() {
    let server = TestServer::new();
    let mut client = server.client();
    let rows: Vec<String> = (1..=60).map(|id| format!("({id})")).collect();
    for table in ["a", "b", "c0", "c1", "c2"] {
        client.run(&format!(
            "CREATE TABLE {table} (id INT PRIMARY KEY); INSERT INTO {table} VALUES {}",
            rows.join(",")
        ));
    }
    let rebuilds = ["a", "b"].map(|parent| format!("ALTER TABLE {parent} FORCE"));
    let keys = ["c0", "c1", "c2"].map(|child| {
        format!(
            "ALTER TABLE {child} ADD CONSTRAINT {child}a FOREIGN KEY (id) REFERENCES a (id),
                ADD CONSTRAINT {child}b FOREIGN KEY (id) REFERENCES b (id);
             ALTER TABLE {child} DROP FOREIGN KEY {child}a, DROP FOREIGN KEY {child}b"
        )
    });
    thread::scope(|scope| {
        for statement in rebuilds.iter().chain(&keys) {
            let mut client = server.client();
            scope.spawn(move || (0..15).for_each(|_| drop(client.run(statement))));
        }
    });
    assert_eq!(client.rows("SELECT COUNT(*) FROM a UNION ALL SELECT COUNT(*) FROM b"), "60 60");
}

#[test]
fn queued_statements_are_planned_for_the_table_that_they_get() {
    let server = new_server();
    let mut holder = server.client();
    holder.run("BEGIN; SELECT * FROM c");
    thread::scope(|scope| {
        for _ in 0..8 {
            let mut client = server.client();
            scope.spawn(move || client.run("ALTER TABLE c ADD FOREIGN KEY (id) REFERENCES p (id)"));
        }
        wait_for_waiters(&server, 8);
        holder.run("COMMIT");
    });
    let names = "SELECT COUNT(DISTINCT constraint_name) FROM information_schema.referential_constraints";
    assert_eq!(holder.rows(names), "9");
}

#[test]
fn deadlock_through_the_definition_of_a_related_table_aborts_the_transaction() {
    let server = new_server();
    let (mut writer, mut changer) = (server.client(), server.client());
    // The insert depends on the definition of `p`, which the new foreign key must update.
    writer.run("CREATE TABLE s (id INT PRIMARY KEY); BEGIN; INSERT INTO c VALUES (2, 2)");
    thread::scope(|scope| {
        scope.spawn(|| changer.run("ALTER TABLE s ADD FOREIGN KEY (id) REFERENCES p (id)"));
        wait_for_waiters(&server, 1);
        assert_eq!(writer.error("INSERT INTO s VALUES (1)").0, 1213);
    });
    assert_eq!(writer.rows("SELECT * FROM c"), "1,1");
}

#[test]
fn rename_that_waits_for_one_child_makes_changes_of_another_queue() {
    let server = new_server();
    let (mut writer, mut renamer, mut dropper) = (server.client(), server.client(), server.client());
    writer.run("CREATE TABLE b (id INT, FOREIGN KEY (id) REFERENCES p (id)); BEGIN; DELETE FROM c");
    thread::scope(|scope| {
        scope.spawn(|| renamer.run("RENAME TABLE p TO q"));
        wait_for_waiters(&server, 1);
        scope.spawn(|| dropper.run("DROP TABLE b"));
        wait_for_waiters(&server, 2);
        assert_eq!(writer.error("SELECT * FROM b").0, 1213);
    });
    assert_eq!(writer.rows("SHOW TABLES"), "c q r");
}

#[test]
fn constraint_name_that_is_taken_during_a_rebuild_is_refused() {
    let (statement, other) =
        ("ALTER TABLE p ADD CONSTRAINT k CHECK (v > 0)", "ALTER TABLE c ADD CONSTRAINT k CHECK (id > 0)");
    for point in 0.. {
        let server = new_server();
        let (mut client, mut other_client) = (server.client(), server.client());
        if interrupt(point, move || drop(other_client.try_run(other)), || client.try_run(statement)).is_none()
        {
            break;
        }
        assert_eq!(
            client.rows("SELECT COUNT(*) FROM information_schema.check_constraints"),
            "1",
            "at {point}"
        );
    }
}

#[test]
fn rebuild_keeps_a_renamed_column_in_a_reference_to_its_own_table() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES t (id))");
    client.run("INSERT INTO t VALUES (1, NULL); ALTER TABLE t RENAME COLUMN id TO k, FORCE");
    assert!(client.rows("SHOW CREATE TABLE t").contains("REFERENCES `t` (`k`)"));
    assert_eq!(client.error("INSERT INTO t VALUES (2, 9)").0, 1452);
}

#[test]
fn garbage_collection_spares_a_live_table_that_an_earlier_release_has_queued() {
    let server = new_server();
    let (mut client, keys) =
        (server.client(), KeysPendingDeletion { table: definition(&server, "p").id, index: None });
    let entry = encode(1, &keys).expect("it can be written");
    in_transaction(&server, |txn| txn.put(pending_deletion_key(keys.table, None), entry)).expect("a put");
    server.sessions().start_takeover_cleanup().expect("a thread").join().expect("no panic");
    assert_eq!(client.rows("SELECT * FROM p"), "1,1 2,2");
    client.run("ALTER TABLE p FORCE");
    server.store.wait_for(&table_range(keys.table), 0);
    assert_eq!(client.rows("SELECT * FROM p"), "1,1 2,2");
}

#[test]
fn index_id_is_never_reused() {
    let server = new_server();
    let table = definition(&server, "p");
    let table = TableDef { next_index_id: u16::MAX.into(), version: table.version + 1, ..table };
    in_transaction(&server, |txn| write_table(txn, &table)).expect("a put");
    let mut client = server.client();
    client.run("CREATE INDEX last ON p (v)");
    assert_eq!(client.error("CREATE INDEX more ON p (v, id)").0, 1069);
    assert_eq!(client.rows("SELECT id FROM p FORCE INDEX (last) WHERE v = 2"), "2");
}
