//! The simulation of Aurora's behaviour (`spec.realism`), as an application experiences it.

use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder, Pool, PoolConstraints, PoolOpts};

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, instance, poll, query_value, run,
};

/// Returns a connection pool with one connection and health checks.
fn pool(cluster: &PlaygroundFixture) -> Pool {
    let one = PoolConstraints::new(1, 1).expect("it is possible");
    let options = OptsBuilder::from_opts(cluster.address("cluster"))
        .pool_opts(PoolOpts::default().with_constraints(one).with_check_health(true));
    Pool::new(options).expect("it connects")
}

/// Returns the instance that the cluster endpoint routes to.
fn cluster_endpoint_target(cluster: &PlaygroundFixture) -> Option<String> {
    let mut connection = Conn::new(cluster.address("cluster")).ok()?;
    connection.query_first("SELECT @@aurora_server_id").ok()?
}

#[test]
fn pool_stays_on_old_writer_while_the_endpoint_is_stale() {
    const STALE: Duration = Duration::from_secs(8);
    let more = "  realism:\n    staleEndpointSeconds: 8\n";
    let cluster = PlaygroundFixture::up(
        &TestManifest { instances: 2, storage: 3, extra_spec: more, ..TestManifest::single_master() },
        &[],
    );
    let (old, pool) = (cluster.writer(), pool(&cluster));
    run(&mut cluster.connect("cluster"), "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY)");
    let write = || pool.get_conn().and_then(|mut one| one.query_drop("INSERT INTO orders VALUES ()"));
    write().expect("it is the writer");
    let mut written = 1;

    let begin = Instant::now();
    cluster.playground(&["failover"]);
    let mut refused = || {
        let answer = write();
        written += i64::from(answer.is_ok());
        (error_code(&answer) == Some(1290)).then_some(())
    };
    poll(DEFAULT_TIMEOUT, &mut refused).expect("the pool has connected again");
    cluster.wait_for_another_writer(&old);
    cluster.wait_for_replica(&old);
    // A client that connected during the switchover has lost its connection again.
    poll(DEFAULT_TIMEOUT, refused).expect("the pool has connected again");
    assert_eq!(cluster_endpoint_target(&cluster).as_deref(), Some(old.as_str()));
    run(&mut cluster.connect(&cluster.writer()), "INSERT INTO orders VALUES ()");

    poll(DEFAULT_TIMEOUT, || cluster_endpoint_target(&cluster).filter(|name| *name != old))
        .expect("the endpoint follows");
    assert!(begin.elapsed() >= STALE, "{:?}", begin.elapsed());
    assert_eq!(error_code(&write()), Some(1290), "its connection works, so it looks nowhere else");
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT COUNT(*) FROM orders"), written + 1);
}

#[test]
fn failover_time_replica_lag_and_limits_can_be_changed_at_runtime() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { instances: 2, storage: 3, ..TestManifest::single_master() },
        &[],
    );
    let refused = cluster.try_playground(&["realism", "replicaLagMilliseconds=10001"]);
    assert!(
        !refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("between 0 and 10000")
    );
    let wanted = ["replicaLagMilliseconds=700", "minFailoverSeconds=3", "instanceClass=db.t3.small"];
    let said = cluster.playground(&[&["realism"], &wanted[..]].concat());
    assert!(said.contains("maxFailoverSeconds=3"), "{said}");
    assert_eq!(cluster.playground(&["realism"]), said);

    let (old, replica) = (cluster.writer(), cluster.replica());
    let (mut writer, mut reader) = (cluster.connect("cluster"), cluster.connect(&replica));
    assert_eq!(query_value(&mut writer, "SELECT @@max_connections"), 45);
    run(&mut writer, "CREATE TABLE t (id INT PRIMARY KEY)");
    let lag = "SELECT ROUND(REPLICA_LAG_IN_MILLISECONDS) FROM information_schema.replica_host_status \
               WHERE SESSION_ID <> 'MASTER_SESSION_ID'";
    poll(DEFAULT_TIMEOUT, || (700..2_000).contains(&query_value(&mut writer, lag)).then_some(()))
        .expect("it is told");
    let begin = Instant::now();
    run(&mut writer, "INSERT INTO t VALUES (1)");
    let count = "SELECT COUNT(*) FROM t";
    poll(DEFAULT_TIMEOUT, || reader.query_first::<i64, _>(count).ok().flatten().filter(|rows| *rows == 1))
        .expect("it arrives");
    assert!(begin.elapsed() >= Duration::from_millis(700), "{:?}", begin.elapsed());

    // Writes that have not reached the lagging replica yet are not lost.
    run(&mut writer, "INSERT INTO t VALUES (2)");
    let begin = Instant::now();
    cluster.playground(&["kill", &old]);
    cluster.wait_for_another_writer(&old);
    assert!(begin.elapsed() >= Duration::from_secs(3), "{:?}", begin.elapsed());
    assert_eq!(query_value(&mut cluster.connect("cluster"), count), 2);
    assert!(cluster.playground(&["realism", "off"]).starts_with("off"));
    cluster.playground(&["start", &old]);
    cluster.wait_until_ready();
    let status = cluster.status();
    assert_eq!(instance(&status, &old)["role"], "reader");
    assert_eq!(query_value(&mut cluster.connect(&old), "SELECT @@borealis_replica_lag_milliseconds"), 0);
}
