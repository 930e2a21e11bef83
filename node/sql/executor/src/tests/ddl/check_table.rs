//! CHECK TABLE finds corruption left by an earlier release's schema changes, and ALTER TABLE ... FORCE
//! repairs it.

use node_sql_types::types::Value;
use node_store_api::row_store::{Key, ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{decode, table_key};
use node_tables::definition::TableDef;
use node_tables::encoding::{encode_row, hidden_row_key, index_entry, row_key};

use crate::tests::{TestClient, TestServer};

const INTACT: &str = "test.t,check,status,OK";

/// Creates a table `t` with one row, then lets `damage` modify its keys directly.
fn corrupted_table(definition: &str, damage: impl FnOnce(&mut dyn StoreTxn, &TableDef)) -> TestClient {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(&format!(
        "CREATE TABLE t (id INT PRIMARY KEY, {definition}); INSERT INTO t (id, a) VALUES (1, 1)"
    ));
    assert_eq!(client.rows("CHECK TABLE t"), INTACT);
    let mut txn = server.store.begin(TxnOptions::default());
    let row = txn.get(&table_key("test", "t"), ReadMode::Latest).unwrap().unwrap();
    damage(&mut *txn, &decode(&row).unwrap());
    txn.commit().unwrap();
    client
}

fn key_of(table: &TableDef, row: &[Value]) -> Key {
    row_key(table, table.primary().unwrap(), row)
}

/// Adds a row with id 5 without updating secondary indexes or checking constraints.
fn with_row(definition: &str, values: &[Value]) -> TestClient {
    let row = [&[Value::Int(5)], values].concat();
    corrupted_table(definition, |txn, table| txn.put(key_of(table, &row), encode_row(table, &row)).unwrap())
}

fn assert_corrupt(client: &mut TestClient, fault: &str) {
    assert_eq!(
        client.rows("CHECK TABLE t"),
        format!("test.t,check,Warning,{fault} test.t,check,error,Corrupt")
    );
}

fn assert_repaired(client: &mut TestClient) {
    client.run("ALTER TABLE t FORCE");
    assert_eq!(client.rows("CHECK TABLE t"), INTACT);
}

#[test]
fn a_missing_index_entry_is_found_and_rebuilt() {
    let mut client = with_row("a INT, KEY by_a (a)", &[Value::Int(7)]);
    assert_eq!(client.rows("SELECT id FROM t WHERE a = 7"), "");
    assert_corrupt(&mut client, "Index 'by_a' has no entry: row (id = 5)");
    assert_repaired(&mut client);
    assert_eq!(client.rows("SELECT id FROM t WHERE a = 7"), "5");
}

#[test]
fn an_index_entry_without_a_row_is_found_and_removed() {
    let row = [Value::Int(1), Value::Int(9)];
    let mut client = corrupted_table("a INT, KEY by_a (a)", |txn, table| {
        let key = key_of(table, &row);
        txn.put(index_entry(table, &table.indexes[1], &row, &key).key, key).unwrap();
    });
    assert_corrupt(&mut client, "Index 'by_a' has entries that belong to no row: 1");
    assert_repaired(&mut client);
}

#[test]
fn misplaced_row_and_mistyped_values_are_repaired() {
    let row = [Value::Int(5), Value::Int(7)];
    let mut client = corrupted_table("a INT", |txn, table| {
        txn.put(hidden_row_key(table.id, 1), encode_row(table, &row)).unwrap()
    });
    assert_corrupt(&mut client, "Not stored under its primary key: row (id = 5)");
    assert_repaired(&mut client);
    assert_eq!(client.rows("SELECT a FROM t WHERE id = 5"), "7");

    let mut client = with_row("a VARCHAR(5)", &[Value::Int(7)]);
    assert_corrupt(&mut client, "Column 'a' has a value that its type does not allow: row (id = 5)");
    assert_repaired(&mut client);

    let mut client = with_row("a INT, b INT AS (a + 1) STORED", &[Value::Int(7), Value::Null]);
    assert_corrupt(&mut client, "Generated column 'b' differs from its expression: row (id = 5)");
    assert_repaired(&mut client);
    assert_eq!(client.rows("SELECT b FROM t WHERE id = 5"), "8");
}

#[test]
fn row_that_violates_a_constraint_is_reported_and_kept() {
    for (definition, value, fault, code) in [
        (
            "a INT, UNIQUE KEY u (a)",
            Value::Int(1),
            "Unique index 'u' has the same value for another row",
            1062,
        ),
        ("a INT NOT NULL", Value::Null, "Column 'a' is NULL", 1138),
        ("a TINYINT", Value::Int(500), "Column 'a' has a value that its type does not allow", 1264),
        ("a INT, CONSTRAINT c CHECK (a < 5)", Value::Int(9), "Check constraint 'c' is violated", 3819),
    ] {
        let mut client = with_row(definition, &[value]);
        assert_corrupt(&mut client, &format!("{fault}: row (id = 5)"));
        assert_eq!(client.error("ALTER TABLE t FORCE").0, code, "{definition}");
        client.run("UPDATE t SET a = 2 WHERE id = 5");
        assert_repaired(&mut client);
        assert_eq!(client.rows("SELECT * FROM t ORDER BY a"), "1,1 5,2");
    }
}

#[test]
fn a_row_without_its_parent_is_a_warning() {
    let mut client = TestServer::new().client();
    client.run(
        "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1);
         CREATE TABLE t (id INT PRIMARY KEY, a INT, CONSTRAINT f FOREIGN KEY (a) REFERENCES p (id));
         SET foreign_key_checks = 0; INSERT INTO t VALUES (1, 1), (2, NULL), (3, 3), (4, 4)",
    );
    let warning = "test.t,check,Warning,Foreign key 'f' has no parent row: row (id = 3) and 1 more";
    assert_eq!(client.rows("CHECK TABLE t"), format!("{warning} {INTACT}"));
}
