//! Pending locks in `performance_schema.metadata_locks`.

use std::thread;
use std::time::{Duration, Instant};

use crate::tests::{TestClient, TestServer};

fn wait_for_rows(client: &mut TestClient, sql: &str, expected: &str) {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let rows = client.rows(sql);
        if rows == expected {
            return;
        }
        assert!(Instant::now() < deadline, "{sql}: {rows}");
        thread::yield_now();
    }
}

/// The steps are those of gh-ost's cut-over, which unlocks only after it sees the rename wait for the table.
#[test]
fn waiting_rename_is_listed_with_the_lock_that_blocks_it() {
    let server = TestServer::new();
    let (mut locker, mut renamer, mut monitor) = (server.client(), server.client(), server.client());
    let (locker_id, renamer_id) =
        (locker.rows("SELECT CONNECTION_ID()"), renamer.rows("SELECT CONNECTION_ID()"));
    locker.run("CREATE TABLE t (a INT); CREATE TABLE _t_gho (b INT); CREATE TABLE _t_del (a INT)");
    locker.run("LOCK TABLES t WRITE, _t_del WRITE");
    let rename = thread::spawn(move || drop(renamer.run("RENAME TABLE t TO _t_del, _t_gho TO t")));
    let locks_on = |table: &str| {
        format!(
            "SELECT lock_type, lock_status, owner_thread_id FROM performance_schema.metadata_locks \
             WHERE object_type = 'TABLE' AND object_schema = 'test' AND object_name = '{table}' ORDER BY 2"
        )
    };
    let blocked = format!("SHARED_NO_READ_WRITE,GRANTED,{locker_id} EXCLUSIVE,PENDING,{renamer_id}");
    wait_for_rows(&mut monitor, &locks_on("_t_del"), &blocked);
    locker.run("DROP TABLE _t_del");
    wait_for_rows(&mut monitor, &locks_on("t"), &blocked);
    for view in ["schema_table_lock_waits", "x$schema_table_lock_waits"] {
        let waits = format!("SELECT object_name, waiting_pid, sql_kill_blocking_connection FROM sys.{view}");
        assert_eq!(monitor.rows(&waits), format!("t,{renamer_id},KILL {locker_id}"));
    }
    locker.run("UNLOCK TABLES");
    rename.join().expect("the rename succeeds");
    assert_eq!(monitor.rows(&locks_on("t")), "");
}
