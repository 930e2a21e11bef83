//! Table definitions and their upgrade and caching.

use std::sync::Arc;

use node_sql_catalog::catalog::Catalog;
use node_store_api::row_store::{ReadMode, RowStore, TxnOptions};
use node_tables::catalog_rows::{decode, encode, table_key};
use node_tables::definition::TableDef;

use crate::tests::TestServer;

#[test]
fn strings_sorted_by_an_earlier_release_are_sorted_again() {
    let server = TestServer::new();
    let store = server.store.clone();
    let mut client = server.client();
    client
        .run("CREATE TABLE t (id INT PRIMARY KEY, name VARCHAR(9), KEY (name), CHECK (id > 1) NOT ENFORCED) SELECT 1 AS id, 'ё' AS name");
    let key = table_key("test", "t");
    let definition = || {
        let mut txn = store.begin(TxnOptions::default());
        decode::<TableDef>(&txn.get(&key, ReadMode::Latest).expect("readable").expect("there"))
            .expect("whole")
    };
    let new = definition();
    assert!(!new.needs_index_rebuild());
    let mut old = TableDef { collation_version: 0, ..new.clone() };
    // The row has passed the constraint only as the earlier release evaluated it.
    old.checks[0].enforced = true;
    let mut txn = store.begin(TxnOptions::default());
    txn.put(key.clone(), encode(2, &old).expect("whole")).expect("free");
    txn.commit().expect("committed");
    assert!(definition().needs_index_rebuild());
    server.sessions().start_takeover_cleanup().expect("a thread").join().expect("no panic");
    assert!(!definition().needs_index_rebuild());
    assert_ne!(definition().id, new.id);
    assert_eq!(server.client().rows("SELECT * FROM t WHERE name = 'е'"), "1,ё");
    assert_eq!(client.error("INSERT INTO t VALUES (0, NULL)").0, 3819);
}

#[test]
fn only_changed_definitions_are_reloaded() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE a (x INT); CREATE TABLE b (x INT); CREATE TABLE c (x INT)");
    let before = client.0.schema_view().tables("test").expect("tables");
    client.run("ALTER TABLE b ADD y INT; DROP TABLE c");
    let after = client.0.schema_view().tables("test").expect("tables");
    assert!(Arc::ptr_eq(&before[0], &after[0]));
    assert_eq!(
        client.rows("SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'test'"),
        "3"
    );
}
