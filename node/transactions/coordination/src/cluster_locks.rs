//! Named locks and table locks that hold across the instances of a multi-master cluster
//! (`docs/rfcs/0017-cluster-locks.md`).
//!
//! Lock queues are rows in the volume, and ordinary transactions change them. Two rules make the locks safe
//! when an instance is wrongly believed to have failed:
//!
//! - Every commit of a lock holder has a read check on its instance's *fence row*.
//! - Another instance removes a holder only after the fence row has changed, and after a barrier.
//!
//! KILL reaches other instances through the same rows. Row locks are not handled here. Single-master clusters do not use this module.

mod agent;
mod kill;
mod listing;
mod named;
mod queue;
mod rows;
mod schema_changes;
mod tables;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use node_core::liveness::InstanceHealth;
use node_error_codes::ER_ERROR_DURING_COMMIT;
use node_locks::Mutex;
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::lock_rows::{fence_key, participant_key, table_queue_key};
use node_store_api::lock_watch::LockRowWatches;
use node_store_api::row_store::{Isolation, Key, ReadFreshness, ReadMode, RowStore, StoreTxn, TxnOptions};

use self::queue::{LockQueue, LockRequest};
use self::rows::{FenceRow, ParticipantRow, lock_row, read_checked, read_row};
use crate::ClusterHost;
use crate::table_locks::MetadataLockSet;

pub use self::agent::ClusterLockAgent;
pub use self::kill::{KillOutcome, KillRequest};
pub use self::named::named_lock_deadlock;
pub use self::queue::{TableLockScope, TableLockTarget};
pub use self::tables::ClusterTableLock;

/// How often a waiting session checks for KILL and for failed instances.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a change of a lock row is retried after write conflicts.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(60);

/// Identifies an instance process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct InstanceProcess {
    /// The instance's ordinal, which is also its writer slot.
    pub ordinal: u16,
    /// The random ID of the process.
    pub incarnation: u64,
}

/// Reports which instance processes can commit.
pub trait FailureDetector: Send + Sync + 'static {
    /// A wrong result can cost a session its locks, but never gives a lock to two sessions.
    fn health(&self, incarnation: u64) -> InstanceHealth;
}

/// The cluster locks of one session.
#[derive(Default)]
pub struct SessionClusterLocks {
    /// The fence token of each lock request of the session.
    fence_tokens: Arc<Mutex<Vec<u64>>>,
    /// The named locks that the session holds, each with its recursion count. They are released in name order, which
    /// keeps the simulation repeatable.
    named: Mutex<BTreeMap<String, (RequestGuard, u64)>>,
}

/// An instance's access to the cluster's locks.
pub struct ClusterLocks {
    store: Arc<dyn RowStore>,
    host: Arc<dyn ClusterHost>,
    detector: Box<dyn FailureDetector>,
    watches: Arc<LockRowWatches>,
    process: InstanceProcess,
    /// The fence token and connection ID of each request of this instance's sessions, by request ID.
    active_requests: Mutex<HashMap<u64, (u64, u64)>>,
    /// The queue key and ID of each request that its session could not remove. The agent removes them.
    abandoned_requests: Mutex<Vec<(Key, u64)>>,
    /// Set when a session fails to remove a request, until the agent has removed all abandoned requests.
    is_release_failing: AtomicBool,
    /// The IDs of other instances' table lock requests for which this instance holds metadata locks.
    mirrored_requests: Mutex<BTreeSet<u64>>,

    /// A version of the table lock rows at which this instance was a participant and no table lock existed.
    unlocked_version: AtomicU64,
    /// The decoded table lock rows, with their version.
    table_state: Mutex<Option<(u64, Arc<tables::TableLockState>)>>,
}

/// Returns the error for a session whose locks another instance has revoked.
fn locks_lost() -> SqlError {
    let text = "This session's locks were released because its instance was unreachable. Reconnect and acquire the locks again";
    SqlError::new(ER_ERROR_DURING_COMMIT, text)
}

impl ClusterLocks {
    /// Creates the cluster locks of an instance. Table locks also need a running [`ClusterLockAgent`].
    pub fn new(
        store: Arc<dyn RowStore>,
        host: Arc<dyn ClusterHost>,
        detector: Box<dyn FailureDetector>,
        watches: Arc<LockRowWatches>,
        process: InstanceProcess,
    ) -> Self {
        Self {
            store,
            host,
            detector,
            watches,
            process,
            active_requests: Mutex::default(),
            abandoned_requests: Mutex::default(),
            is_release_failing: AtomicBool::new(false),
            mirrored_requests: Mutex::default(),

            unlocked_version: AtomicU64::new(u64::MAX),
            table_state: Mutex::default(),
        }
    }

    /// Makes a session's commit respect the cluster's locks. Call this just before committing a transaction
    /// that has writes. `metadata_locks` is any lock set of the session.
    ///
    /// # Errors
    ///
    /// Error 1180 if the session's locks were revoked, and 1213 if another instance locked one of the
    /// transaction's tables while this instance was unreachable.
    pub fn guard_commit(
        &self,
        txn: &mut dyn StoreTxn,
        session: &SessionClusterLocks,
        metadata_locks: &MetadataLockSet,
    ) -> SqlResult<()> {
        let tokens = session.fence_tokens.lock().clone();
        if !tokens.is_empty() {
            let fence: Option<FenceRow> = read_checked(txn, &fence_key(self.process.ordinal))?;
            if fence.is_none_or(|fence| tokens.iter().any(|token| *token != fence.token)) {
                return Err(locks_lost());
            }
        }
        self.check_table_locks(txn, metadata_locks)
    }

    fn begin(&self, freshness: ReadFreshness, killed: &Arc<AtomicBool>) -> SqlResult<Box<dyn StoreTxn>> {
        let mut txn = self.store.begin(TxnOptions {
            isolation: Isolation::ReadCommitted,
            freshness,
            lock_wait: UPDATE_TIMEOUT,
            killed: killed.clone(),
            ..TxnOptions::default()
        });
        txn.begin_statement()?;
        Ok(txn)
    }

    /// Runs a transaction on lock rows, and retries it after write conflicts.
    fn update<T>(
        &self,
        killed: &Arc<AtomicBool>,
        mut body: impl FnMut(&mut dyn StoreTxn) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let deadline = runtime::now() + UPDATE_TIMEOUT;
        loop {
            let mut txn = self.begin(ReadFreshness::Global, killed)?;
            match body(&mut *txn).and_then(|value| Ok(txn.commit().map(|()| value)?)) {
                Err(error) if error.is_conflict() && runtime::now() < deadline => {}
                Err(error) if error.is_conflict() => return Err(SqlError::lock_timeout()),
                result => return result,
            }
        }
    }

    /// Writes this process's participant row, which acknowledges the mirrored table locks. Also creates the fence
    /// row if necessary, which revokes the locks of the instance's previous process.
    fn register(&self, killed: &Arc<AtomicBool>) -> SqlResult<()> {
        let (process, token) = (self.process, runtime::random_u64());
        self.update(killed, |txn| {
            let key = participant_key(process.ordinal);
            let participant: Option<ParticipantRow> = lock_row(txn, &key)?;
            if participant.is_none_or(|participant| participant.process != process) {
                // A new participant must have seen every table lock that was granted before it joined.
                read_checked::<LockQueue>(txn, &table_queue_key())?;
            }
            let acknowledged = self.mirrored_requests.lock().clone();
            rows::write_row(txn, key, &ParticipantRow { process, acknowledged })?;
            let key = fence_key(process.ordinal);
            let fence: Option<FenceRow> = read_row(txn, &key, ReadMode::Latest)?;
            if fence.is_none_or(|fence| fence.process != process) {
                rows::write_row(txn, key, &FenceRow { process, token })?;
            }
            Ok(())
        })
    }

    /// Returns this process's fence token, and creates the fence row if it is missing.
    fn fence_token(&self, killed: &Arc<AtomicBool>) -> SqlResult<u64> {
        loop {
            let mut txn = self.begin(ReadFreshness::Global, killed)?;
            match read_row::<FenceRow>(&mut *txn, &fence_key(self.process.ordinal), ReadMode::Snapshot)? {
                Some(fence) if fence.process == self.process => return Ok(fence.token),
                _ => self.register(killed)?,
            }
        }
    }

    /// Appends a request to a queue. With `only_if_empty`, returns `None` instead if the queue has requests.
    fn enqueue(
        self: &Arc<Self>,
        key: &Key,
        request: LockRequest,
        only_if_empty: bool,
        (session, killed): (&SessionClusterLocks, &Arc<AtomicBool>),
    ) -> SqlResult<Option<RequestGuard>> {
        let appended = self.update(killed, |txn| {
            let mut queue = LockQueue::lock(txn, key)?;
            if only_if_empty && !queue.requests.is_empty() {
                return Ok(false);
            }
            queue.requests.push(request.clone());
            queue.write(txn, key).map(|()| true)
        });
        // After an error the request may still commit.
        if !appended.inspect_err(|_| self.abandoned_requests.lock().push((key.clone(), request.id)))? {
            return Ok(None);
        }
        session.fence_tokens.lock().push(request.fence_token);
        self.active_requests.lock().insert(request.id, (request.fence_token, request.connection));
        let session_tokens = session.fence_tokens.clone();
        Ok(Some(RequestGuard { locks: self.clone(), key: key.clone(), request, session_tokens }))
    }

    fn remove_requests(&self, key: &Key, matches: impl Fn(&LockRequest) -> bool) -> SqlResult<()> {
        // KILL must not interrupt the release of a lock.
        self.update(&Arc::default(), |txn| {
            let mut queue = LockQueue::lock(txn, key)?;
            let count = queue.requests.len();
            queue.requests.retain(|request| !matches(request));
            if queue.requests.len() == count { Ok(()) } else { queue.write(txn, key) }
        })
    }

    fn health(&self, process: InstanceProcess) -> InstanceHealth {
        if process == self.process {
            InstanceHealth::Alive
        } else {
            self.detector.health(process.incarnation)
        }
    }

    /// Returns the health of a request's instance. A revoked request counts as failed. `txn` must be the
    /// transaction that read the request.
    fn request_health(&self, txn: &mut dyn StoreTxn, request: &LockRequest) -> SqlResult<InstanceHealth> {
        let fence: Option<FenceRow> = read_row(txn, &fence_key(request.process.ordinal), ReadMode::Snapshot)?;
        let is_valid = fence.is_some_and(|fence| fence.token == request.fence_token);
        Ok(if is_valid { self.health(request.process) } else { InstanceHealth::Failed })
    }

    /// Fences the instance of a failed request, and removes that instance's requests from a queue.
    fn evict(&self, key: &Key, failed: &LockRequest, killed: &Arc<AtomicBool>) -> SqlResult<()> {
        let fence_key = fence_key(failed.process.ordinal);
        self.update(killed, |txn| {
            let fence: Option<FenceRow> = lock_row(txn, &fence_key)?;
            if fence.is_some_and(|fence| fence.token == failed.fence_token) {
                txn.delete(fence_key.clone())?;
            }
            Ok(())
        })?;
        // The holder's last commits may be decided but not yet applied here. After the barrier, the removal
        // depends on them, so every instance applies them before it sees the next holder.
        self.store.wait_for_other_writers(killed)?;
        self.remove_requests(key, |request| request.fence_token == failed.fence_token)
    }
}

/// A session's request in a lock queue. Dropping the guard removes the request, which releases the lock.
struct RequestGuard {
    locks: Arc<ClusterLocks>,
    key: Key,
    request: LockRequest,
    session_tokens: Arc<Mutex<Vec<u64>>>,
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let (locks, id) = (&self.locks, self.request.id);
        locks.active_requests.lock().remove(&id);
        {
            let mut tokens = self.session_tokens.lock();
            if let Some(position) = tokens.iter().position(|token| *token == self.request.fence_token) {
                tokens.swap_remove(position);
            }
        }
        // While earlier removals are failing, another attempt would only block the session.
        let is_failing = locks.is_release_failing.load(Ordering::Relaxed);
        if is_failing || locks.remove_requests(&self.key, |request| request.id == id).is_err() {
            locks.is_release_failing.store(true, Ordering::Relaxed);
            locks.abandoned_requests.lock().push((self.key.clone(), id));
        }
    }
}
