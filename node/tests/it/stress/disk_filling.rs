//! Fills small disks through SQL, and frees them through SQL alone. `SEED=n` repeats one run.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;

use super::disk::move_to_small_disk;
use crate::harness::{
    PlaygroundFixture, TestManifest, error_code, members, name_of, poll, query_value, run, sleep,
};
use crate::tmpfs::Tmpfs;

const SEEDS: u64 = 20;
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
/// Each value is a part of this many random bytes.
const POOL_BYTES: u64 = 600_000;
/// A transaction of this size carries its rows in the proposal.
const SMALL_TXN_BYTES: u64 = 100_000;

struct Xorshift(u64);

impl Xorshift {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[(self.next() >> 32) as usize % choices.len()]
    }
}

#[derive(Debug)]
struct FillPlan {
    seed: u64,
    mode: &'static str,
    has_binary_log: bool,
    disk_mebibytes: u32,
    /// The primary key's type, and its value for the row `n` of the batch `@batch`.
    key: (&'static str, &'static str),
    index: &'static str,
    row_bytes: u64,
    txn_bytes: u64,
    sessions: usize,
    /// A statement that runs on the full disk while a snapshot is open. It changes no value, and may be refused.
    meanwhile: &'static str,
    restarts: bool,
    remedy: &'static str,
}

impl FillPlan {
    fn new(seed: u64) -> FillPlan {
        let mut random = Xorshift(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
        FillPlan {
            seed,
            mode: random.pick(&["SingleMaster", "MultiMaster"]),
            has_binary_log: random.pick(&[false, false, true]),
            disk_mebibytes: random.pick(&[96, 96, 112, 144]),
            key: random.pick(&[
                ("BIGINT", "@batch * 100000 + n"),
                ("BINARY(16)", "UNHEX(MD5(CONCAT(@batch, '-', n)))"),
                ("VARBINARY(1024)", "REPEAT(MD5(CONCAT(@batch, '-', n)), 32)"),
            ]),
            index: random.pick(&["", ", KEY (n)"]),
            row_bytes: random.pick(&[2_000, 9_000, 50_000, 500_000]),
            txn_bytes: [SMALL_TXN_BYTES, 1 << 20, 4 << 20, 18 << 20, 200_000][seed as usize % 5],
            sessions: random.pick(&[1, 2, 4]),
            meanwhile: random.pick(&[
                "DO 0",
                "ALTER TABLE big ADD KEY (v(700))",
                "UPDATE big SET touched = 1 LIMIT 5",
                "CREATE TABLE more (id INT PRIMARY KEY)",
            ]),
            restarts: random.pick(&[false, true]),
            remedy: random.pick(&["DROP TABLE big", "TRUNCATE TABLE big"]),
        }
    }

    fn connect(&self, cluster: &PlaygroundFixture) -> Conn {
        let endpoint = cluster.write_endpoints().remove(0);
        drop(cluster.connect(&endpoint));
        let mut connection = cluster.connect_with_long_timeout(&endpoint);
        let mut random = Xorshift(self.seed | 1 << 40);
        let pool: Vec<u8> = (0..POOL_BYTES / 8).flat_map(|_| random.next().to_le_bytes()).collect();
        connection.exec_drop("SET @pool = CAST(? AS BINARY)", (pool,)).expect("a variable");
        connection
    }

    /// Returns the number of rows if the batch was acknowledged, or `None` if a full disk refused it.
    fn insert(&self, connection: &mut Conn, table: &str, batch: u64, bytes: u64) -> Option<u64> {
        let (key, length) = (self.key.1, self.row_bytes.min(bytes));
        run(connection, &format!("SET @batch = {batch}"));
        let result = connection.query_drop(format!(
            "INSERT INTO {table} SELECT {key}, @batch, n, 0, SUBSTRING(@pool, 1 + n * 7, {length}) FROM numbers WHERE n < {}",
            bytes / length
        ));
        match result {
            Ok(()) => Some(bytes / length),
            Err(ref error) => {
                assert!(
                    error_code(&result) == Some(1030) && error.to_string().contains("disk is full"),
                    "{error}"
                );
                None
            }
        }
    }

    /// Inserts until the disks refuse even small transactions. Returns the row counts of the acknowledged batches.
    fn fill(&self, cluster: &PlaygroundFixture) -> BTreeMap<u64, u64> {
        let next_batch = AtomicU64::new(0);
        let session = || {
            let (mut connection, mut batches) = (self.connect(cluster), Vec::new());
            // The later rounds take the space that the nodes have reclaimed meanwhile.
            for bytes in [self.txn_bytes, SMALL_TXN_BYTES, SMALL_TXN_BYTES, SMALL_TXN_BYTES] {
                batches.extend(std::iter::from_fn(|| {
                    let batch = next_batch.fetch_add(1, Ordering::Relaxed);
                    Some((batch, self.insert(&mut connection, "big", batch, bytes)?))
                }));
                sleep(Duration::from_secs(2));
            }
            batches
        };
        std::thread::scope(|scope| {
            let sessions: Vec<_> = (0..self.sessions).map(|_| scope.spawn(session)).collect();
            sessions.into_iter().flat_map(|session| session.join().expect("no panic")).collect()
        })
    }

    fn create_tables(&self, connection: &mut Conn) {
        run(connection, "CREATE TABLE numbers (n INT PRIMARY KEY)");
        let count = self.txn_bytes.max(2 << 20) / self.row_bytes.min(SMALL_TXN_BYTES);
        let numbers: Vec<String> = (0..count).map(|n| format!("({n})")).collect();
        run(connection, &format!("INSERT INTO numbers VALUES {}", numbers.join(",")));
        let (key, index) = (self.key.0, self.index);
        for table in ["big", "kept"] {
            let columns = format!("id {key} PRIMARY KEY, batch INT, n INT, touched INT, v MEDIUMBLOB{index}");
            run(connection, &format!("CREATE TABLE {table} ({columns})"));
        }
    }

    /// Starts a cluster on small disks. Returns `None` if they cannot be mounted.
    fn start(&self) -> Option<(PlaygroundFixture, Vec<Tmpfs>)> {
        let extra_spec = if self.has_binary_log { "  parameters: {binlog_format: ROW}\n" } else { "" };
        let cluster = PlaygroundFixture::up(
            &TestManifest { mode: self.mode, extra_spec, ..TestManifest::small() },
            &[],
        );
        let mut disks = Vec::new();
        for name in members(&cluster.status(), "storage").map(name_of) {
            cluster.playground(&["stop", &name]);
            disks.push(move_to_small_disk(&cluster.storage_dir(&name), self.disk_mebibytes)?);
            cluster.playground(&["start", &name]);
            cluster.wait_until_ready();
        }
        cluster.wait_until_purging();
        Some((cluster, disks))
    }

    fn check(&self) {
        let Some((cluster, _disks)) = self.start() else { return };
        let mut connection = self.connect(&cluster);
        self.create_tables(&mut connection);
        let mut kept =
            BTreeMap::from([(0, self.insert(&mut connection, "kept", 0, 1 << 20).expect("it fits"))]);

        let acknowledged = self.fill(&cluster);
        let stored = query_value(&mut connection, "SELECT COALESCE(SUM(LENGTH(v)), 0) FROM big") >> 20;
        assert!(stored >= 8, "the disks took only {stored} MiB");
        let mut reader = self.connect(&cluster);
        run(&mut reader, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
        let result = connection.query_drop(self.meanwhile);
        assert!(result.is_ok() || error_code(&result) == Some(1030), "{result:?}");
        drop(reader);
        if self.restarts {
            // The instance comes last, so that its cache is empty.
            let status = cluster.status();
            for name in members(&status, "storage").chain(members(&status, "instances")).map(name_of) {
                cluster.playground(&["stop", &name]);
                cluster.playground(&["start", &name]);
            }
            connection = self.connect(&cluster);
        }
        let pids = cluster.pids();
        assert_eq!(intact_rows(&mut connection, "big"), acknowledged);
        assert_eq!(intact_rows(&mut connection, "kept"), kept);

        run(&mut connection, self.remedy);
        for batch in 1..=2 {
            let inserted = poll(RECOVERY_TIMEOUT, || self.insert(&mut connection, "kept", batch, 2 << 20));
            kept.insert(batch, inserted.expect("writes do not resume"));
        }
        assert_eq!(intact_rows(&mut connection, "kept"), kept);
        cluster.wait_until_ready_within(RECOVERY_TIMEOUT);
        assert_eq!(cluster.pids(), pids, "a process has restarted");
        println!("seed {} recovered after {stored} MiB in {} transactions", self.seed, acknowledged.len());
    }
}

/// Counts the rows of each batch that have the right value.
fn intact_rows(connection: &mut Conn, table: &str) -> BTreeMap<u64, u64> {
    let query = format!(
        "SELECT batch, SUM(v = SUBSTRING(@pool, 1 + n * 7, GREATEST(LENGTH(v), 1))) FROM {table} GROUP BY batch"
    );
    connection.query(query).expect("reads continue").into_iter().collect()
}

#[test]
fn disks_filled_through_sql_recover_through_sql() {
    let only = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok());
    let (next, last) = (AtomicU64::new(only.unwrap_or(1)), only.unwrap_or(SEEDS));
    let run_seeds = || {
        let seeds =
            std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|seed| *seed <= last);
        let has_failed = |seed: &u64| {
            let plan = FillPlan::new(*seed);
            println!("{plan:?}");
            std::panic::catch_unwind(|| plan.check()).is_err()
        };
        seeds.filter(has_failed).collect::<Vec<_>>()
    };
    // A run mostly waits, for refusals and for reclamation.
    let failed: Vec<u64> = std::thread::scope(|scope| {
        [(); 3]
            .map(|()| scope.spawn(run_seeds))
            .into_iter()
            .flat_map(|runs| runs.join().expect("no panic"))
            .collect()
    });
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

#[test]
fn drop_works_after_other_statements_have_used_their_part_of_the_reserve() {
    let plan = FillPlan { mode: "MultiMaster", has_binary_log: true, disk_mebibytes: 96, ..FillPlan::new(5) };
    let Some((cluster, _disks)) = plan.start() else { return };
    let mut connection = plan.connect(&cluster);
    plan.create_tables(&mut connection);
    plan.insert(&mut connection, "kept", 0, SMALL_TXN_BYTES).expect("it fits");
    plan.fill(&cluster);
    let (comment, mut refusals) = ("x".repeat(60_000), 0);
    for number in 0.. {
        let result = connection.query_drop(format!("CREATE PROCEDURE p{number}() COMMENT '{comment}' DO 0"));
        assert!(matches!(error_code(&result), None | Some(1030)), "{result:?}");
        refusals += usize::from(result.is_err());
        if refusals == 5 {
            break;
        }
    }
    run(&mut connection, "TRUNCATE TABLE kept");
    run(&mut connection, "DROP TABLE big");
    let inserted = poll(RECOVERY_TIMEOUT, || plan.insert(&mut connection, "kept", 1, 1 << 20));
    assert_eq!(intact_rows(&mut connection, "kept"), [(1, inserted.expect("writes do not resume"))].into());
}
