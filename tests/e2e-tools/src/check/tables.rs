//! Creates the workload tables before a run, and reads them from every instance afterwards.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use consistency_checker::bank;
use mysql::Conn;
use mysql::prelude::Queryable;

use super::CheckError;
use super::clients::bank::{ACCOUNTS, INITIAL_BALANCE};
use super::clients::hot_rows::COUNTERS;
use super::clients::list_append::{ActiveListPool, parse_elements};
use super::clients::schema;
use super::clients::{freshness, liveness, xa};
use super::cluster::{ClusterEndpoints, Endpoint};
use super::connect::{self, TABLE_SCAN_TIMEOUT};

/// Time limit for creating the tables, and for the instances to converge at the end.
const TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) const TABLES: [&str; 11] = [
    "check_xa",
    "check_probes",
    "check_lists",
    "check_elements",
    "check_accounts",
    "check_transfers",
    "check_ledger",
    "check_lock_log",
    "check_counters",
    "check_jobs",
    "check_job_results",
];

/// Contents of the workload tables at the end of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct FinalTableContents {
    pub(crate) lists: BTreeMap<u32, Vec<u32>>,
    pub(crate) balances: Vec<i64>,
    pub(crate) transfers: Vec<(u64, usize, usize, i64)>,
    pub(crate) ledger: Vec<u64>,
    /// The lock, the position and the ID of each row that a holder of a named lock inserted.
    pub(crate) lock_log: Vec<(u32, u64, u64)>,
    /// The ID and the value of each counter.
    pub(crate) counters: Vec<(u64, u64)>,
    pub(crate) queued_jobs: Vec<u64>,
    /// The ID and the job of each result.
    pub(crate) job_results: Vec<(u64, u64)>,
}

impl FinalTableContents {
    pub(crate) fn bank(&self) -> bank::FinalBalances {
        bank::FinalBalances { balances: self.balances.clone(), transfers: self.transfers.clone() }
    }

    /// Describes the first difference between the two states in each table, with the table's row count in
    /// each state.
    fn describe_difference(&self, other: &Self) -> String {
        let lists: Vec<_> = self.lists.iter().collect();
        let other_lists: Vec<_> = other.lists.iter().collect();
        [
            describe_difference("lists", &lists, &other_lists),
            describe_difference("balances", &self.balances, &other.balances),
            describe_difference("transfers", &self.transfers, &other.transfers),
            describe_difference("ledger", &self.ledger, &other.ledger),
            describe_difference("lock log", &self.lock_log, &other.lock_log),
            describe_difference("counters", &self.counters, &other.counters),
            describe_difference("queued jobs", &self.queued_jobs, &other.queued_jobs),
            describe_difference("job results", &self.job_results, &other.job_results),
        ]
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join("; ")
    }
}

fn describe_difference<T: PartialEq + std::fmt::Debug>(
    what: &str,
    here: &[T],
    there: &[T],
) -> Option<String> {
    let longest = here.len().max(there.len());
    let position = (0..longest).find(|position| here.get(*position) != there.get(*position))?;
    let (one, other) = (here.get(position), there.get(position));
    Some(format!(
        "{what}: {} rows, not {}; row {position} is {one:?}, not {other:?}",
        here.len(),
        there.len()
    ))
}

/// Creates the tables and waits until they are visible on every instance.
pub(crate) fn create_tables(endpoints: &ClusterEndpoints) -> Result<(), CheckError> {
    let mut statements: Vec<String> =
        TABLES.iter().map(|name| format!("DROP TABLE IF EXISTS {name}")).collect();
    statements.extend(ActiveListPool::setup_statements());
    statements.extend(liveness::SETUP.into_iter().chain(xa::SETUP).map(str::to_owned));
    statements.extend(freshness::setup_statements(&endpoints.password));
    let accounts: Vec<String> =
        (0..ACCOUNTS).map(|account| format!("({account}, {INITIAL_BALANCE})")).collect();
    let counters: Vec<String> = (0..COUNTERS).map(|counter| format!("({counter}, 0)")).collect();
    statements.extend([
        "CREATE TABLE check_accounts (id INT PRIMARY KEY, balance BIGINT NOT NULL)".into(),
        "CREATE TABLE check_transfers (id BIGINT PRIMARY KEY, source INT, target INT, amount BIGINT)".into(),
        "CREATE TABLE check_ledger (id BIGINT PRIMARY KEY, client INT, KEY by_client (client))".into(),
        "CREATE TABLE check_lock_log (log INT, place BIGINT, id BIGINT, PRIMARY KEY (log, place, id))".into(),
        "CREATE TABLE check_counters (id INT PRIMARY KEY, n BIGINT NOT NULL)".into(),
        "CREATE TABLE check_jobs (id BIGINT PRIMARY KEY)".into(),
        "CREATE TABLE check_job_results (id BIGINT PRIMARY KEY, job BIGINT NOT NULL)".into(),
        format!("INSERT INTO check_counters VALUES {}", counters.join(", ")),
        format!("INSERT INTO check_accounts VALUES {}", accounts.join(", ")),
    ]);
    let failed = |source| CheckError::Database { what: "create the tables", source };
    // On Kubernetes, an endpoint may be unreachable for a short time after the cluster is Ready.
    let mut conn = retry_until_timeout(|| connect::open(endpoints, &endpoints.writers[0])).map_err(failed)?;
    for statement in statements {
        conn.query_drop(statement).map_err(failed)?;
    }
    for (_, endpoint) in &endpoints.instances {
        retry_until_timeout(|| {
            let mut conn = connect::open(endpoints, endpoint)?;
            let rows: Vec<u64> = conn.query("SELECT id FROM check_accounts")?;
            // The account rows are inserted by the last setup statement, so an instance that has them also
            // has all other tables and rows.
            if rows.len() == ACCOUNTS { Ok(()) } else { Err(rows_missing_error()) }
        })
        .map_err(failed)?;
    }
    Ok(())
}

/// Reads all workload tables from every instance, and retries until the instances agree. The instances may
/// differ at first, because a commit with an unknown outcome can still be applied late.
pub(crate) fn read_final_state(endpoints: &ClusterEndpoints) -> Result<FinalTableContents, CheckError> {
    let failed = |source| CheckError::Database { what: "read the final state", source };
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let first =
            retry_until_timeout(|| read_from_endpoint(endpoints, &endpoints.writers[0])).map_err(failed)?;
        let mut differs = None;
        for (name, endpoint) in &endpoints.instances {
            let there = retry_until_timeout(|| read_from_endpoint(endpoints, endpoint)).map_err(failed)?;
            if there != first {
                differs =
                    Some(format!("{name} returns different rows: {}", there.describe_difference(&first)));
            }
        }
        match differs {
            None => return Ok(first),
            Some(what) if Instant::now() >= deadline => return Err(CheckError::NotConverged { what }),
            Some(_) => std::thread::park_timeout(RETRY_INTERVAL),
        }
    }
}

/// Returns the errors that CHECK TABLE reports.
pub(crate) fn check_tables(endpoints: &ClusterEndpoints) -> Result<Vec<String>, CheckError> {
    let open = || connect::open_with_timeout(endpoints, &endpoints.writers[0], TABLE_SCAN_TIMEOUT);
    retry_until_timeout(|| schema::check_all_tables(&mut open()?))
        .map_err(|source| CheckError::Database { what: "check the tables at the end", source })
}

fn read_from_endpoint(
    endpoints: &ClusterEndpoints,
    endpoint: &Endpoint,
) -> mysql::Result<FinalTableContents> {
    let mut conn = connect::open_with_timeout(endpoints, endpoint, TABLE_SCAN_TIMEOUT)?;
    // This setting makes a replica wait until it has applied all committed transactions before it reads. It
    // has no effect on a writer.
    conn.query_drop("SET SESSION aurora_replica_read_consistency = 'GLOBAL'")?;
    let mut lists = read_single_row_lists(&mut conn)?;
    let rows: Vec<(u32, u32)> =
        conn.query("SELECT list, element FROM check_elements ORDER BY list, place")?;
    for (list, element) in rows {
        lists.entry(list).or_default().push(element);
    }
    let balances = conn.query("SELECT balance FROM check_accounts ORDER BY id")?;
    let transfers = conn.query("SELECT id, source, target, amount FROM check_transfers ORDER BY id")?;
    Ok(FinalTableContents {
        lists,
        balances,
        transfers,
        ledger: conn.query("SELECT id FROM check_ledger ORDER BY id")?,
        lock_log: conn.query("SELECT log, place, id FROM check_lock_log ORDER BY log, place, id")?,
        counters: conn.query("SELECT id, n FROM check_counters ORDER BY id")?,
        queued_jobs: conn.query("SELECT id FROM check_jobs ORDER BY id")?,
        job_results: conn.query("SELECT id, job FROM check_job_results ORDER BY id")?,
    })
}

fn read_single_row_lists(conn: &mut Conn) -> mysql::Result<BTreeMap<u32, Vec<u32>>> {
    let rows: Vec<(u32, String)> = conn.query("SELECT id, elements FROM check_lists ORDER BY id")?;
    Ok(rows.into_iter().map(|(list, text)| (list, parse_elements(&text))).collect())
}

pub(crate) fn retry_until_timeout<T>(mut attempt: impl FnMut() -> mysql::Result<T>) -> mysql::Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => std::thread::park_timeout(RETRY_INTERVAL),
            done => return done,
        }
    }
}

fn rows_missing_error() -> mysql::Error {
    mysql::Error::IoError(std::io::Error::new(std::io::ErrorKind::NotFound, "the rows are not visible yet"))
}
