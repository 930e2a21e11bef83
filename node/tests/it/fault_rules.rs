//! Fault rules, as applications with several sessions and bound parameters experience them.

use std::sync::Barrier;
use std::time::Duration;

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, run};

const HITS: &str = "SELECT COALESCE(SUM(HITS), 0) FROM information_schema.BOREALIS_FAULTS";
const ROWS: &str = "SELECT COUNT(*) FROM orders";
const END: &str = "ALTER SYSTEM END SIMULATION";

fn start(manifest: TestManifest) -> (PlaygroundFixture, Conn) {
    let cluster = PlaygroundFixture::up(&TestManifest { storage: 3, ..manifest }, &[]);
    let mut admin = cluster.connect(&cluster.writer());
    run(&mut admin, "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, n INT)");
    run(&mut admin, "CREATE TABLE stock (id INT PRIMARY KEY, n INT)");
    run(&mut admin, "INSERT INTO stock VALUES (1, 0)");
    (cluster, admin)
}

/// Replaces all rules with one, and empties `orders`.
fn simulate(admin: &mut Conn, rule: &str) {
    for statement in [END, "DELETE FROM orders", &format!("ALTER SYSTEM SIMULATE {rule}")] {
        run(admin, statement);
    }
}

/// Returns 0 for success, and 2013 for a lost connection.
fn code<T>(result: &mysql::Result<T>) -> u16 {
    if result.is_ok() { 0 } else { error_code(result).unwrap_or(2013) }
}

fn order(client: &mut Conn) -> u16 {
    code(&client.exec_drop("INSERT INTO orders (n) VALUES (?)", (1,)))
}

/// Checks the error and the surviving rows for each rule, with and without a transaction.
fn check_effects(admin: &mut Conn, connect: impl Fn() -> Conn) {
    for (rule, expected, rows) in [
        ("ERROR 1213 BEFORE WRITE", 1213, 0),
        ("ERROR 1213 BEFORE COMMIT", 1213, 0),
        ("ERROR 1030 BEFORE COMMIT", 1030, 0),
        ("ERROR 1836 BEFORE COMMIT", 1836, 0),
        ("ERROR 3024 AFTER COMMIT", 3024, 1),
        ("DISCONNECT BEFORE WRITE", 2013, 0),
        ("DISCONNECT BEFORE COMMIT", 2013, 0),
        ("DISCONNECT AFTER COMMIT", 2013, 1),
    ] {
        simulate(admin, &format!("{rule} ON orders TIMES 2"));
        assert_eq!((order(&mut connect()), query_value(admin, ROWS)), (expected, rows), "{rule}");
        let mut client = connect();
        run(admin, "UPDATE stock SET n = 0");
        run(&mut client, "BEGIN");
        run(&mut client, "UPDATE stock SET n = n + 1");
        assert_eq!(order(&mut client).max(code(&client.query_drop("COMMIT"))), expected, "{rule}");
        assert_eq!(query_value(admin, "SELECT n FROM stock FOR UPDATE"), rows, "{rule}");
        assert_eq!(
            (order(&mut connect()), query_value(admin, ROWS), query_value(admin, HITS)),
            (0, 2 * rows + 1, 2),
            "{rule}"
        );
    }
}

#[test]
fn clauses_select_statements_and_bad_rules_are_refused() {
    let (cluster, mut admin) = start(TestManifest::small());
    check_effects(&mut admin, || cluster.connect("cluster"));
    run(&mut admin, "CREATE USER web; GRANT ALL ON app.* TO web");
    let mut web =
        Conn::new(cluster.address("cluster").user(Some("web")).pass(Some(""))).expect("web logs in");
    let mut other = cluster.connect("cluster");
    simulate(&mut admin, "ERROR 1205 BEFORE WRITE LIKE 'insert%' FOR USER 'web' SKIP 1 TIMES 2");
    run(&mut web, "BEGIN; UPDATE stock SET n = 5");
    assert_eq!((order(&mut other), [(); 4].map(|()| order(&mut web))), (0, [0, 1205, 1205, 0]));
    run(&mut web, "COMMIT");
    assert_eq!(query_value(&mut admin, ROWS), 3, "1205 rolls back only its statement");
    let recovered = "SELECT ERRORS FROM information_schema.BOREALIS_USER_ERRORS WHERE USER = 'web' AND RECOVERY_MILLISECONDS >= 0";
    assert_eq!(query_value(&mut admin, recovered), 2);
    for statement in [END, "ALTER SYSTEM SIMULATE HANG BEFORE READ", HITS] {
        assert_eq!(code(&web.query_drop(statement)), 1227, "{statement}");
    }
    for (rule, expected) in [
        ("HANG BEFORE READ ON missing", 1146),
        ("HANG BEFORE READ FOR USER 'nobody'", 1105),
        ("HANG BEFORE READ TIMES 0", 1105),
        ("ERROR 1213 AFTER COMMIT", 1105),
        ("ERROR 66749 BEFORE READ", 1105),
        ("FAILOVER BEFORE READ", 1105),
        ("HANG", 1064),
    ] {
        assert_eq!(code(&admin.query_drop(format!("ALTER SYSTEM SIMULATE {rule}"))), expected, "{rule}");
    }

    run(
        &mut admin,
        "CREATE PROCEDURE place() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0; INSERT INTO orders VALUES (); INSERT INTO orders VALUES (); END",
    );
    simulate(&mut admin, "DISCONNECT BEFORE WRITE ON orders");
    assert_eq!(order(&mut cluster.clone_with(&[]).connect("cluster")), 0, "a clone has no rules");
    assert_eq!((code(&web.query_drop("CALL place()")), query_value(&mut admin, ROWS)), (2013, 0));

    simulate(&mut admin, "DISCONNECT BEFORE WRITE TIMES 9");
    cluster.playground(&["snapshot", "with-rule"]);
    cluster.playground(&["restore", "with-rule"]);
    assert_eq!(order(&mut cluster.connect("cluster")), 0, "a restored cluster has no rules");
}

#[test]
fn hang_and_zero_downtime_restart_keep_the_connection() {
    let (cluster, mut admin) = start(TestManifest::small());
    let mut client = cluster.connect("cluster");
    simulate(&mut admin, "HANG BEFORE COMMIT ON orders");
    std::thread::scope(|scope| {
        let hung = scope.spawn(|| order(&mut client));
        poll(DEFAULT_TIMEOUT, || (query_value(&mut admin, HITS) == 1).then_some(())).expect("the rule fires");
        assert!(query_value(&mut admin, ROWS) == 0 && !hung.is_finished());
        run(&mut admin, END);
        assert_eq!(hung.join().expect("no panic"), 0);
    });
    simulate(&mut admin, "HANG BEFORE WRITE TIMES 9 FOR INTERVAL 1 SECOND");
    assert_eq!(order(&mut client), 0);
    assert_eq!(
        query_value(&mut admin, "SELECT STATE = 'EXPIRED' FROM information_schema.BOREALIS_FAULTS"),
        1
    );

    let mut with_lock = cluster.connect("cluster");
    run(&mut with_lock, "DO GET_LOCK('job', 0)");
    simulate(&mut admin, "ZERO DOWNTIME RESTART BEFORE COMMIT");
    run(&mut client, "SET SESSION wait_timeout = 77; BEGIN");
    assert_eq!([order(&mut client), code(&client.query_drop("COMMIT")), order(&mut client)], [0, 1105, 1243]);
    assert_eq!((query_value(&mut client, "SELECT @@wait_timeout"), query_value(&mut client, ROWS)), (77, 0));
    assert_eq!(code(&with_lock.query_drop("DO 0")), 2013);
}

#[test]
fn rules_reach_replicas_and_survive_a_failover() {
    let extra_spec = "  realism: {auroraFailures: true, auroraDefaults: true}\n";
    let (cluster, mut admin) =
        start(TestManifest { instances: 2, extra_spec, ..TestManifest::single_master() });
    check_effects(&mut admin, || {
        let mut client = cluster.connect("reader");
        run(&mut client, "SET aurora_replica_read_consistency = 'GLOBAL'");
        client
    });
    let mut reader = cluster.connect("reader");
    simulate(&mut admin, "ERROR 1615 BEFORE READ ON orders");
    assert_eq!(
        [code(&reader.query_drop(ROWS)), code(&reader.query_drop(ROWS)), order(&mut reader)],
        [1615, 0, 1836]
    );
    assert_eq!(query_value(&mut reader, "SELECT @@innodb_read_only AND NOT @@read_only"), 1);
    assert_eq!(query_value(&mut admin, "SELECT LENGTH(@@sql_mode)"), 0);
    assert_eq!(code(&admin.query_drop("SET GLOBAL wait_timeout = 5")), 1227);
    assert_eq!(code(&admin.query_drop("ALTER TABLE stock MODIFY n INT NOT NULL, ALGORITHM = INPLACE")), 1846);
    assert_eq!(query_value(&mut admin, "SELECT COUNT(*) FROM mysql.ro_replica_status"), 2);

    simulate(&mut admin, "100 PERCENT READ REPLICA FAILURE FOR INTERVAL 1 HOUR");
    assert_eq!((order(&mut admin), query_value(&mut reader, ROWS)), (0, 0));
    run(&mut admin, END);
    assert_eq!(query_value(&mut reader, ROWS), 1);

    simulate(&mut admin, "FAILOVER AFTER COMMIT ON orders TIMES 2");
    for _ in 0..2 {
        let old = cluster.writer();
        assert_eq!(order(&mut cluster.connect(&old)), 2013);
        cluster.wait_for_another_writer(&old);
        assert_eq!(code(&reader.query_drop("DO 0")), 2013, "the promoted replica restarts");
        cluster.wait_for_replica(&old);
    }
    let mut client = cluster.connect("cluster");
    assert_eq!(
        (order(&mut client), query_value(&mut client, ROWS), query_value(&mut client, HITS)),
        (0, 3, 2)
    );
}

#[test]
fn several_writers_share_the_hits() {
    let (cluster, mut admin) = start(TestManifest::multi_master());
    check_effects(&mut admin, || cluster.connect("it-2"));
    simulate(&mut admin, "ERROR 1030 BEFORE COMMIT ON orders SKIP 3 TIMES 10");
    let failures: usize = std::thread::scope(|scope| {
        let clients = [0, 0, 1, 1, 2, 2].map(|number| cluster.connect(&format!("it-{number}")));
        let threads =
            clients.map(|mut client| scope.spawn(move || (0..5).filter(|_| order(&mut client) != 0).count()));
        threads.map(|thread| thread.join().expect("no panic")).iter().sum()
    });
    assert_eq!((failures, query_value(&mut admin, ROWS), query_value(&mut admin, HITS)), (10, 20, 10));
}

#[test]
fn hung_statements_do_not_lock_out_the_administrator() {
    let extra_spec = "  parameters: {max_connections: 4}\n";
    let (cluster, mut admin) = start(TestManifest { extra_spec, ..TestManifest::small() });
    run(&mut admin, "CREATE USER web; GRANT ALL ON app.* TO web");
    let web = || cluster.address("cluster").user(Some("web")).pass(Some(""));
    let connect = |address: OptsBuilder| {
        poll(DEFAULT_TIMEOUT, || Conn::new(address.clone()).ok()).expect("a connection becomes free")
    };
    simulate(&mut admin, "HANG BEFORE COMMIT ON orders TIMES 100");
    for hits in 1..=6 {
        let mut impatient = connect(web().read_timeout(Some(Duration::from_millis(200))));
        assert_eq!(code(&impatient.query_drop("INSERT INTO orders VALUES ()")), 2013);
        poll(DEFAULT_TIMEOUT, || (query_value(&mut admin, HITS) == hits).then_some(()))
            .expect("the rule fires");
    }
    let _idle = [(); 3].map(|()| connect(web()));
    assert_eq!(code(&Conn::new(web())), 1040);
    let _reserved =
        Conn::new(cluster.address("cluster")).expect("the last connection is the administrator's");
    assert_eq!(code(&Conn::new(cluster.address("cluster"))), 1040);

    assert_eq!(query_value(&mut admin, ROWS), 0);
    cluster.playground(&["end-simulation"]);
    assert_eq!(query_value(&mut admin, "SELECT COUNT(*) FROM information_schema.BOREALIS_FAULTS"), 0);
    poll(DEFAULT_TIMEOUT, || (query_value(&mut admin, ROWS) == 6).then_some(()))
        .expect("the statements continue without their clients");
}

#[test]
fn concurrent_sessions_do_not_share_a_failover_or_a_crash() {
    let (cluster, _) = start(TestManifest { instances: 2, ..TestManifest::single_master() });
    for action in ["FAILOVER", "CRASH"] {
        let old = cluster.writer();
        simulate(&mut cluster.connect(&old), &format!("{action} BEFORE COMMIT ON orders TIMES 8"));
        let clients = [(); 8].map(|()| cluster.connect(&old));
        let ready = Barrier::new(clients.len());
        std::thread::scope(|scope| {
            for mut client in clients {
                run(&mut client, "BEGIN; INSERT INTO orders VALUES ()");
                let ready = &ready;
                scope.spawn(move || {
                    ready.wait();
                    code(&client.query_drop("COMMIT"))
                });
            }
        });
        let hits = poll(DEFAULT_TIMEOUT, || {
            Conn::new(cluster.address("cluster")).ok()?.query_first::<(String, u64), _>(END).ok()?
        });
        assert_eq!(hits.map(|(_, hits)| hits), Some(1), "{action}");
        cluster.wait_until_ready();
    }
}
