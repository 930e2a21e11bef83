//! Collects the holders and waiters of locks from all instances, for `GET /v1/locks`.
//!
//! The data comes from `performance_schema`, over one SQL connection to each instance. The instances are
//! queried only on request, and all browsers share each result for a short time.

use std::collections::{BTreeMap, BTreeSet};

use crds::cluster::ClusterMode;
use node_api::NodeStatus;
use serde::Serialize;

use crate::cluster_view::ClusterView;
use crate::instance_queries::{InstanceQueries, InstanceSession, SqlRow};
use crate::sessions::{ConsoleLogin, ROWS_MAX};

/// Row locks are not listed if an instance has more than this many, because listing a lock reads its row.
const ROW_LOCKS_MAX: u64 = 5_000;
/// Connection IDs advance in steps of this size, starting at the instance's ordinal plus 1.
const CONNECTION_ID_STEP: u32 = 16;

const SUMMARY_SQL: &str = "SELECT @@GLOBAL.borealis_row_locks, COALESCE(SUM(trx_lock_structs), 0) FROM information_schema.innodb_trx";
// The next two queries return the columns that `parse_request` expects. Locks with waiters come first, so that
// they stay within the limit on rows.
/// Leaves out the table locks of ordinary statements, unless a session waits for the table or has locked it.
const METADATA_LOCKS_SQL: &str = "SELECT * FROM (SELECT OBJECT_TYPE, CONCAT_WS('.', OBJECT_SCHEMA, OBJECT_NAME), \
    NULL AS locked_row, '' AS key_hash, LOCK_TYPE, LOCK_STATUS, OWNER_THREAD_ID, \
    MAX(LOCK_STATUS = 'PENDING') OVER (PARTITION BY OBJECT_TYPE, OBJECT_SCHEMA, OBJECT_NAME) AS awaited \
    FROM performance_schema.metadata_locks) AS locks \
    WHERE awaited OR LOCK_TYPE NOT IN ('SHARED_READ', 'SHARED_WRITE', 'INTENTION_EXCLUSIVE') ORDER BY awaited DESC";
const ROW_LOCKS_SQL: &str = "SELECT LOCK_TYPE, CONCAT_WS('.', OBJECT_SCHEMA, OBJECT_NAME), \
    CONCAT_WS(' ', INDEX_NAME, LOCK_DATA), SUBSTRING_INDEX(ENGINE_LOCK_ID, ':', -1), LOCK_MODE, LOCK_STATUS, THREAD_ID, \
    MAX(LOCK_STATUS = 'WAITING') OVER (PARTITION BY SUBSTRING_INDEX(ENGINE_LOCK_ID, ':', -1)) AS awaited \
    FROM performance_schema.data_locks WHERE LOCK_TYPE = 'RECORD' AND THREAD_ID <> 0 ORDER BY awaited DESC";

/// Body of the response to `GET /v1/locks`.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct LockReport {
    /// The locks, starting with those that a session waits for.
    locks: Vec<LockEntry>,
    /// The value of `borealis_row_locks` on each instance that responded.
    row_locks: BTreeMap<String, String>,
    /// The instances whose locks could not be read.
    unavailable: Vec<String>,
    /// Whether locks were left out because there are too many.
    truncated: bool,
}

#[derive(Clone, Debug, Serialize)]
struct LockEntry {
    #[serde(flatten)]
    target: LockTarget,
    holders: BTreeSet<LockSession>,
    waiters: BTreeSet<LockSession>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct LockTarget {
    kind: LockKind,
    /// The name of a named lock, or the database and the name of a table.
    name: String,
    /// For a row lock: the index, followed by the primary key's values if they are known.
    row: Option<String>,
    /// Distinguishes row locks whose key values are not known.
    #[serde(skip)]
    key_hash: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum LockKind {
    Global,
    Named,
    Table,
    Row,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct LockSession {
    /// `None` if the connection ID does not show the instance, as for a scheduled event.
    instance: Option<String>,
    connection: u64,
    mode: String,
}

/// What one instance reported.
#[derive(Default)]
struct InstanceLocks {
    row_lock_scope: String,
    rows: Vec<SqlRow>,
    truncated: bool,
}

/// Queries the instances for their locks.
#[derive(Default)]
pub(crate) struct LockMonitor(InstanceQueries<InstanceLocks>);

impl LockMonitor {
    pub(crate) async fn report(&mut self, cluster: &ClusterView, login: &ConsoleLogin) -> LockReport {
        let (mut report, mut entries) = (LockReport::default(), BTreeMap::new());
        for (name, locks) in self.0.run(cluster, login, query_instance).await {
            let Some(locks) = locks else {
                report.unavailable.push(name.clone());
                continue;
            };
            // In multi-master mode, an instance also lists sessions of other instances.
            let instance_of = |connection| match cluster.mode {
                ClusterMode::SingleMaster => Some(name.clone()),
                ClusterMode::MultiMaster => find_instance_of_connection(cluster, connection),
            };
            for (target, session, granted) in
                locks.rows.iter().filter_map(|row| parse_request(row, instance_of))
            {
                let entry = entries.entry(target.clone()).or_insert_with(|| LockEntry {
                    target,
                    holders: BTreeSet::new(),
                    waiters: BTreeSet::new(),
                });
                let sessions = if granted { &mut entry.holders } else { &mut entry.waiters };
                sessions.insert(session);
            }
            report.row_locks.insert(name.clone(), locks.row_lock_scope.clone());
            report.truncated |= locks.truncated;
        }
        report.locks = entries.into_values().collect();
        report.locks.sort_by_key(|entry| entry.waiters.is_empty());

        report
    }
}

async fn query_instance(session: InstanceSession) -> Option<InstanceLocks> {
    let mut summary = session.query(SUMMARY_SQL).await?.pop()?.into_iter().flatten();
    let (row_lock_scope, row_lock_count) = (summary.next()?, summary.next()?.parse::<u64>().ok()?);
    let mut rows = session.query(METADATA_LOCKS_SQL).await?;
    let mut truncated = rows.len() == ROWS_MAX || row_lock_count > ROW_LOCKS_MAX;
    if (1..=ROW_LOCKS_MAX).contains(&row_lock_count) {
        let row_locks = session.query(ROW_LOCKS_SQL).await?;
        truncated |= row_locks.len() == ROWS_MAX;
        rows.extend(row_locks);
    }
    Some(InstanceLocks { row_lock_scope, rows, truncated })
}

/// Returns the target and the session of a lock request, and whether the request is granted.
fn parse_request(
    row: &[Option<String>],
    instance_of: impl Fn(u64) -> Option<String>,
) -> Option<(LockTarget, LockSession, bool)> {
    let [Some(kind), Some(name), locked_row, Some(key_hash), Some(mode), Some(status), Some(connection), ..] =
        row
    else {
        return None;
    };
    let kind = match kind.as_str() {
        "GLOBAL" => LockKind::Global,
        "USER LEVEL LOCK" => LockKind::Named,
        "TABLE" => LockKind::Table,
        "RECORD" => LockKind::Row,
        _ => return None,
    };
    let connection = connection.parse().ok()?;
    let target = LockTarget { kind, name: name.clone(), row: locked_row.clone(), key_hash: key_hash.clone() };
    let session = LockSession { instance: instance_of(connection), connection, mode: mode.clone() };
    Some((target, session, status == "GRANTED"))
}

fn find_instance_of_connection(cluster: &ClusterView, connection: u64) -> Option<String> {
    let ordinal = u32::try_from(connection).ok()?.checked_sub(1)? % CONNECTION_ID_STEP;
    let node = cluster.nodes.iter().find(
        |node| matches!(&node.status, Some(NodeStatus::Instance(status)) if u32::from(status.ordinal) == ordinal),
    );
    node.map(|node| node.name.clone())
}
